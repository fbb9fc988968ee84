//! Floating-point parsing and formatting that match Redis.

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
    let mut mantissa = text.iter().take_while(|byte| !byte.eq_ignore_ascii_case(&b'e'));
    let is_out_of_range = match number {
        _ if number.is_infinite() => text.iter().any(u8::is_ascii_digit),
        0.0 => mantissa.any(|digit| matches!(digit, b'1'..=b'9')),
        _ => false,
    };
    (!is_out_of_range).then_some(number)
}

/// Formats a number like `%.17g`.
#[must_use]
pub fn general(number: f64) -> String {
    const DIGITS: i32 = 17;
    if !number.is_finite() || number == 0.0 {
        return number.to_string();
    }
    let scientific = format!("{number:.16e}");
    let (digits, exponent) = split(&scientific);
    if (-4..DIGITS).contains(&exponent) {
        let decimals = (DIGITS - 1 - exponent) as usize;
        return without_zeros(&format!("{number:.decimals$}")).to_owned();
    }
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{}e{sign}{:02}", without_zeros(digits), exponent.abs())
}

/// Formats a number with the fewest digits that round-trip, as Redis 7.2 and later do.
#[must_use]
pub fn shortest(number: f64) -> String {
    /// Integral values up to this magnitude are printed as integers.
    const WHOLE: f64 = (1_u64 << 62) as f64;
    if !number.is_finite() {
        return number.to_string();
    }
    if number.abs() <= WHOLE && number.trunc() == number {
        return (number as i64).to_string();
    }
    let scientific = format!("{number:e}");
    let (mantissa, exponent) = split(&scientific);
    let digits = mantissa.bytes().filter(u8::is_ascii_digit).count() as i32;
    // The number of digits after the decimal point in plain notation.
    let decimals = digits - 1 - exponent;
    let is_plain = match decimals {
        ..=0 => exponent.abs() < digits + 7,
        _ => decimals < 7 || exponent.abs() < 4,
    };
    if is_plain {
        return number.to_string();
    }
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{mantissa}e{sign}{}", exponent.abs())
}

/// Splits scientific notation into the mantissa and the exponent.
fn split(scientific: &str) -> (&str, i32) {
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((scientific, ""));
    (mantissa, exponent.parse().unwrap_or(0))
}

/// Strips trailing zeros, and then a trailing point, from a decimal fraction.
pub fn without_zeros(text: &str) -> &str {
    match text.contains('.') {
        true => text.trim_end_matches('0').trim_end_matches('.'),
        false => text,
    }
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
            (-0.0, "-0", "0"),
        ] {
            assert_eq!(general(number), old);
            assert_eq!(shortest(number), new);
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
