//! A software implementation of the x86 80-bit `long double`.
//!
//! INCRBYFLOAT uses this type, and its rounding is visible to clients: 5.6 + 5000 gives
//! 5005.60000000000000009.

use std::cmp::Ordering;

use num_bigint::BigUint;

/// The mantissa width in bits.
const MANTISSA_BITS: u64 = 64;
/// The range of binary exponents, including subnormals.
const EXPONENT_RANGE: std::ops::Range<i64> = -16_445..16_384;

/// Inputs of this length or more are rejected, as in Redis.
const INPUT_LEN_LIMIT: usize = 5 * 1_024;

/// A finite value equal to `mantissa * 2^exponent`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LongDouble {
    is_negative: bool,
    mantissa: u64,
    exponent: i64,
}

/// The result of parsing a `long double`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParsedLongDouble {
    Finite(LongDouble),
    Infinite,
}

impl LongDouble {
    pub const ZERO: LongDouble = LongDouble { is_negative: false, mantissa: 0, exponent: 0 };
    pub const MAX: LongDouble = LongDouble {
        is_negative: false,
        mantissa: u64::MAX,
        exponent: EXPONENT_RANGE.end - MANTISSA_BITS as i64,
    };

    /// Parses a number. The whole input must be valid.
    #[must_use]
    pub fn parse(text: &[u8]) -> Option<ParsedLongDouble> {
        if text.len() >= INPUT_LEN_LIMIT {
            return None;
        }
        if let Some((is_negative, mantissa, exponent)) = super::float::split_hexadecimal(text) {
            let number = LongDouble::rounded(is_negative, &mantissa.into(), exponent.into())?;
            return Some(ParsedLongDouble::Finite(number));
        }

        // Rust's float syntax is close enough to C's to validate the input; only the range differs.
        let text = std::str::from_utf8(text).ok()?;
        if text.parse::<f64>().ok()?.is_nan() {
            return None;
        }

        // Apart from NaN, only infinity is written without digits.
        if !text.contains(|c: char| c.is_ascii_digit()) {
            return Some(ParsedLongDouble::Infinite);
        }
        LongDouble::parse_decimal(text).map(ParsedLongDouble::Finite)
    }

    /// Converts a well-formed decimal number. Returns `None` if it is out of range.
    fn parse_decimal(text: &str) -> Option<LongDouble> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let is_negative = mantissa.starts_with('-');
        let fraction_len = mantissa.split_once('.').map_or(0, |(_, fraction)| fraction.len());

        let digits: Vec<u8> = mantissa.bytes().filter(u8::is_ascii_digit).collect();
        let number = BigUint::parse_bytes(&digits, 10)?;
        if number == BigUint::ZERO {
            return Some(LongDouble { is_negative, ..LongDouble::ZERO });
        }

        let power = exponent.parse::<i64>().ok()?.checked_sub(fraction_len as i64)?;
        LongDouble::from_decimal(is_negative, number, power)
    }

    /// Rounds `number * 10^power`. Returns `None` if the result is out of range.
    fn from_decimal(is_negative: bool, number: BigUint, power: i64) -> Option<LongDouble> {
        // Given the limit on the input length, such an exponent is always out of range.
        if power.unsigned_abs() >= 20_000 {
            return None;
        }

        let scale = BigUint::from(10_u8).pow(power.unsigned_abs() as u32);
        if power >= 0 {
            return LongDouble::rounded(is_negative, &(number * scale), 0);
        }

        // Shift far enough that the quotient has more bits than the mantissa.
        let shift = (scale.bits() + MANTISSA_BITS + 2).saturating_sub(number.bits());
        let numerator = number << shift;
        let quotient = &numerator / &scale;

        // Append a sticky bit, so that rounding accounts for the discarded remainder.
        let is_exact = &quotient * &scale == numerator;
        let quotient = (quotient << 1_u8) + u8::from(!is_exact);
        LongDouble::rounded(is_negative, &quotient, -(shift as i64) - 1)
    }

    /// Rounds `bits * 2^exponent` to nearest, ties to even. Returns `None` if the result is out of
    /// range.
    fn rounded(is_negative: bool, bits: &BigUint, exponent: i64) -> Option<LongDouble> {
        let surplus = bits.bits().saturating_sub(MANTISSA_BITS);
        let mut kept = shift_right_rounded(bits, surplus);
        let mut exponent = exponent + surplus as i64;

        // Rounding up can carry into an extra bit.
        if kept.bits() > MANTISSA_BITS {
            kept >>= 1_u8;
            exponent += 1;
        }

        let mantissa = kept.iter_u64_digits().next().unwrap_or(0);
        let top_bit_exponent = exponent + kept.bits() as i64 - 1;
        if mantissa != 0 && !EXPONENT_RANGE.contains(&top_bit_exponent) {
            return None;
        }
        Some(LongDouble { is_negative, mantissa, exponent })
    }

    /// Returns the sum, or `None` on overflow.
    #[must_use]
    pub fn checked_add(self, other: LongDouble) -> Option<LongDouble> {
        if self.mantissa == 0 {
            return Some(other);
        }
        if other.mantissa == 0 {
            return Some(self);
        }

        // Align both magnitudes to the smaller exponent, so that the sum is exact before rounding.
        let exponent = self.exponent.min(other.exponent);
        let left = BigUint::from(self.mantissa) << (self.exponent - exponent) as u64;
        let right = BigUint::from(other.mantissa) << (other.exponent - exponent) as u64;

        if self.is_negative == other.is_negative {
            LongDouble::rounded(self.is_negative, &(left + right), exponent)
        } else if left >= right {
            LongDouble::rounded(self.is_negative, &(left - right), exponent)
        } else {
            LongDouble::rounded(other.is_negative, &(right - left), exponent)
        }
    }

    pub fn negated(self) -> LongDouble {
        LongDouble { is_negative: !self.is_negative, ..self }
    }

    /// Compares two values numerically. Equal values can have different representations.
    pub fn compare(self, other: LongDouble) -> Ordering {
        // The difference only overflows if the signs differ.
        match self.checked_add(other.negated()).unwrap_or(self) {
            LongDouble { mantissa: 0, .. } => Ordering::Equal,
            LongDouble { is_negative: true, .. } => Ordering::Less,
            _ => Ordering::Greater,
        }
    }

    /// Formats the number with up to 17 decimal places.
    #[must_use]
    pub fn format(self) -> String {
        const DECIMALS: usize = 17;

        // Compute the magnitude in units of the last decimal place.
        let scaled = BigUint::from(self.mantissa) * BigUint::from(10_u8).pow(DECIMALS as u32);
        let shift = self.exponent.unsigned_abs();
        let units =
            if self.exponent >= 0 { scaled << shift } else { shift_right_rounded(&scaled, shift) };

        let digits = format!("{:0>width$}", units.to_string(), width = DECIMALS + 1);
        let (whole, fraction) = digits.split_at(digits.len() - DECIMALS);
        let padded = format!("{whole}.{fraction}");
        let number = super::float::trim_trailing_zeros(&padded);
        let sign = if self.is_negative && number != "0" { "-" } else { "" };
        format!("{sign}{number}")
    }
}

/// Divides by `2^shift`, rounding to nearest, ties to even.
fn shift_right_rounded(number: &BigUint, shift: u64) -> BigUint {
    if shift == 0 {
        return number.clone();
    }

    let quotient = number >> shift;
    let remainder = number - (&quotient << shift);
    let half = BigUint::from(1_u8) << (shift - 1);
    let rounds_up = remainder > half || (remainder == half && quotient.bit(0));
    quotient + u8::from(rounds_up)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(text: &str) -> LongDouble {
        match LongDouble::parse(text.as_bytes()) {
            Some(ParsedLongDouble::Finite(number)) => number,
            other => panic!("{text}: {other:?}"),
        }
    }

    #[test]
    fn sums_match_redis() {
        for (one, other, sum) in [
            ("10.50", "0.1", "10.6"),
            ("5.6", "5.0e3", "5005.60000000000000009"),
            ("5005.60000000000000009", "1e-18", "5005.60000000000000009"),
            ("1e30", "1", "1000000000000000000024696061952"),
            ("123456789012345678901234567890", "0.1", "123456789012345678899921813504"),
            ("0.1", "0.2", "0.3"),
            ("-1", "1", "0"),
            ("0", "-0.00000000000000000001", "0"),
            ("-1.5", "0.25", "-1.25"),
            ("3", "-10", "-7"),
            ("0.1", "0", "0.1"),
        ] {
            let found = number(one).checked_add(number(other)).map(LongDouble::format);
            assert_eq!(found.as_deref(), Some(sum), "{one} + {other}");
        }
    }

    #[test]
    fn out_of_range_values_are_rejected() {
        let parse = |text: &str| LongDouble::parse(text.as_bytes());
        assert!(number("1e4000").format().starts_with("99999999999999999999654638730996"));
        assert_eq!(number("1e-4000").format(), "0");
        for text in ["1e5000", "1e-5000", "nan", "", " 1", "1 ", "x", "1e99999999999999999999"] {
            assert_eq!(parse(text), None, "{text}");
        }
        assert_eq!(parse("-inf"), Some(ParsedLongDouble::Infinite));
        let great = number("1.1e4932");
        assert_eq!(great.checked_add(great), None);
    }
}
