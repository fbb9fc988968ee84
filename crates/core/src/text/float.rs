//! Floating-point parsing and formatting that match Redis.

/// Integral values up to this magnitude are stored and printed as integers.
pub const INTEGRAL_MAX: f64 = (1_u64 << 62) as f64;

/// Parses a range bound like `strtod`. Overflow gives infinity, and NaN is rejected.
#[must_use]
pub fn parse_lax(text: &[u8]) -> Option<f64> {
    let number: f64 = std::str::from_utf8(text).ok()?.parse().ok()?;
    (!number.is_nan()).then_some(number)
}

/// Parses a float for storage, rejecting NaN and values that overflow or underflow.
#[must_use]
pub fn parse(text: &[u8]) -> Option<f64> {
    let number = parse_lax(text)?;

    // Infinity and zero are only valid if the text spells them out.
    let mut mantissa = text.iter().take_while(|byte| !byte.eq_ignore_ascii_case(&b'e'));
    let overflowed = number.is_infinite() && text.iter().any(u8::is_ascii_digit);
    let underflowed = number == 0.0 && mantissa.any(|digit| matches!(digit, b'1'..=b'9'));
    if overflowed || underflowed {
        return None;
    }
    Some(number)
}

/// Splits a hexadecimal float such as `-0x1.8p3` into its sign (true if negative), mantissa and
/// binary exponent. The mantissa must fit into 64 bits.
pub(crate) fn split_hexadecimal(text: &[u8]) -> Option<(bool, u64, i32)> {
    let text = std::str::from_utf8(text).ok()?;
    let is_negative = text.starts_with('-');
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let number = unsigned.strip_prefix('0')?.strip_prefix(['x', 'X'])?;
    let (mantissa, exponent) = number.split_once(['p', 'P']).unwrap_or((number, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));

    let digits = [whole, fraction].concat();
    // `from_str_radix` would accept a plus sign here.
    if digits.starts_with('+') {
        return None;
    }
    let mantissa = u64::from_str_radix(&digits, 16).ok()?;

    // Each digit after the point lowers the exponent by four bits.
    let exponent = i32::from(exponent.parse::<i16>().ok()?);
    let fraction_digits = i32::from(u16::try_from(fraction.len()).ok()?);
    Some((is_negative, mantissa, exponent - 4 * fraction_digits))
}

/// Parses a hexadecimal float. Overflow gives infinity.
pub fn parse_hexadecimal(text: &[u8]) -> Option<f64> {
    let (is_negative, mantissa, exponent) = split_hexadecimal(text)?;
    let factor = if exponent < 0 { 0.5 } else { 2.0 };
    let magnitude = (0..exponent.abs()).fold(mantissa as f64, |number, _| number * factor);
    Some(if is_negative { -magnitude } else { magnitude })
}

/// Formats a number like `%.17g`.
#[must_use]
pub fn format_g17(number: f64) -> String {
    const DIGITS: i32 = 17;
    if !number.is_finite() || number == 0.0 {
        return number.to_string();
    }
    let scientific = format!("{number:.16e}");
    let (digits, exponent) = split_scientific(&scientific);
    if (-4..DIGITS).contains(&exponent) {
        let decimals = (DIGITS - 1 - exponent) as usize;
        return trim_trailing_zeros(&format!("{number:.decimals$}")).to_owned();
    }
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{}e{sign}{:02}", trim_trailing_zeros(digits), exponent.abs())
}

/// Formats a number with few digits that round-trip, as Redis 7.2 and later do.
#[must_use]
pub fn format_shortest(number: f64) -> String {
    if !number.is_finite() || number == 0.0 {
        return number.to_string();
    }
    let prints_as_integer = number.abs() <= INTEGRAL_MAX && number.trunc() == number;
    if prints_as_integer {
        return (number as i64).to_string();
    }

    // The magnitude is `digits * 10^power`. `exponent` is for scientific notation.
    let (digits, power) = super::grisu::to_decimal(number);
    let digits = digits.to_string();
    let exponent = digits.len() as i32 + power - 1;
    let places = power.unsigned_abs() as usize;
    let sign = if number < 0.0 { "-" } else { "" };

    // An integer with at most seven trailing zeros is written out.
    if (0..8).contains(&power) {
        return format!("{sign}{digits}{}", "0".repeat(places));
    }

    // So is a fraction with at most six decimal places, or with a small exponent.
    if power < 0 && (places < 7 || exponent.abs() < 4) {
        let padded = format!("{digits:0>width$}", width = places + 1);
        let (whole, fraction) = padded.split_at(padded.len() - places);
        return format!("{sign}{whole}.{fraction}");
    }

    let (first_digit, fraction) = digits.split_at(1);
    let point = if fraction.is_empty() { "" } else { "." };
    format!("{sign}{first_digit}{point}{fraction}e{exponent:+}")
}

/// Splits scientific notation into the mantissa and the exponent.
fn split_scientific(scientific: &str) -> (&str, i32) {
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((scientific, ""));
    (mantissa, exponent.parse().unwrap_or(0))
}

/// Strips trailing zeros, and then a trailing point, from a decimal fraction.
pub fn trim_trailing_zeros(text: &str) -> &str {
    if !text.contains('.') {
        return text;
    }
    text.trim_end_matches('0').trim_end_matches('.')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formatting_matches_redis() {
        for (number, old, new) in [
            (1.1, "1.1000000000000001", "1.1"),
            (3.0, "3", "3"),
            (1e17, "1e+17", "100000000000000000"),
            (12_345_678_901_234_567_890.0, "1.2345678901234567e+19", "12345678901234567000"),
            (1e21, "1e+21", "1e+21"),
            (0.00001, "1.0000000000000001e-05", "0.00001"),
            (0.000_123_456, "0.00012345600000000001", "1.23456e-4"),
            (1e-7, "9.9999999999999995e-08", "1e-7"),
            (12_345.678_901_234, "12345.678901234", "1.2345678901234e+4"),
            (12_345.678_9, "12345.678900000001", "12345.6789"),
            (1_234_567_890.123_45, "1234567890.12345", "1234567890.12345"),
            (5e-324, "4.9406564584124654e-324", "5e-324"),
            (-1.5e300, "-1.5000000000000001e+300", "-1.5e+300"),
            (f64::NEG_INFINITY, "-inf", "-inf"),
            (5e22, "4.9999999999999996e+22", "49999999999999996000000"),
            (-0.0, "-0", "-0"),
        ] {
            assert_eq!(format_g17(number), old);
            assert_eq!(format_shortest(number), new);
        }
    }

    #[test]
    fn only_lax_parsing_accepts_out_of_range() {
        for text in ["1e400", "-1e400", "1e-400"] {
            assert_eq!(parse(text.as_bytes()), None, "{text}");
            assert!(parse_lax(text.as_bytes()).is_some(), "{text}");
        }
        for text in ["nan", "", " 1", "1 ", "1x", "."] {
            assert_eq!(parse_lax(text.as_bytes()), None, "{text}");
        }
        for (text, number) in [("+1", 1.0), ("Inf", f64::INFINITY), ("0e0", 0.0), ("-.5e1", -5.0)] {
            assert_eq!(parse(text.as_bytes()), Some(number), "{text}");
        }
    }
}
