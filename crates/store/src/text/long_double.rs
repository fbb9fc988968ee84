//! A software implementation of the x86 80-bit `long double`.
//!
//! INCRBYFLOAT uses this type, and its rounding is visible to clients: 5.6 + 5000 gives
//! 5005.60000000000000009.

use std::cmp::Ordering;

use num_bigint::BigUint;

/// The mantissa width in bits.
const MANTISSA: u64 = 64;
/// The range of binary exponents, including subnormals.
const EXPONENTS: std::ops::Range<i64> = -16_445..16_384;

/// Inputs of this length or more are rejected, as in Redis.
const LONGEST: usize = 5 * 1_024;

/// A finite value equal to `mantissa * 2^exponent`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LongDouble {
    is_negative: bool,
    mantissa: u64,
    exponent: i64,
}

/// The result of parsing a `long double`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LongDoubleText {
    Finite(LongDouble),
    Infinite,
}

impl LongDouble {
    pub(crate) const ZERO: LongDouble = LongDouble { is_negative: false, mantissa: 0, exponent: 0 };
    pub(crate) const MAX: LongDouble = LongDouble {
        is_negative: false,
        mantissa: u64::MAX,
        exponent: EXPONENTS.end - MANTISSA as i64,
    };

    /// Parses a number. The whole input must be valid.
    #[must_use]
    pub fn parse(text: &[u8]) -> Option<LongDoubleText> {
        let text = std::str::from_utf8(text).ok().filter(|text| text.len() < LONGEST)?;
        if let Some((is_negative, mantissa, exponent)) = super::float::hexadecimal(text.as_bytes())
        {
            let number = LongDouble::rounded(is_negative, &mantissa.into(), exponent.into());
            return number.map(LongDoubleText::Finite);
        }
        // Rust's float syntax is close enough to C's to validate the input; only the range differs.
        if text.parse::<f64>().ok()?.is_nan() {
            return None;
        }
        if !text.contains(|c: char| c.is_ascii_digit()) {
            return Some(LongDoubleText::Infinite);
        }
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let is_negative = mantissa.starts_with('-');
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits: Vec<u8> =
            whole.bytes().chain(fraction.bytes()).filter(u8::is_ascii_digit).collect();
        let number = BigUint::parse_bytes(&digits, 10)?;
        if number == BigUint::ZERO {
            return Some(LongDoubleText::Finite(LongDouble { is_negative, ..LongDouble::ZERO }));
        }
        let power = exponent.parse::<i64>().ok()?.checked_sub(fraction.len() as i64)?;
        // Given the limit on the input length, an exponent of 20,000 or more is always out of
        // range.
        let scale = BigUint::from(10_u8)
            .pow(u32::try_from(power.unsigned_abs()).ok().filter(|it| *it < 20_000)?);
        let number = match power {
            0.. => LongDouble::rounded(is_negative, &(number * scale), 0),
            _ => {
                // Shift far enough that the quotient has more bits than the mantissa.
                let shift = (scale.bits() + MANTISSA + 2).saturating_sub(number.bits());
                let numerator = number << shift;
                let quotient = &numerator / &scale;
                let is_exact = &quotient * &scale == numerator;
                // Append a sticky bit for the discarded remainder.
                let quotient = (quotient << 1_u8) + u8::from(!is_exact);
                LongDouble::rounded(is_negative, &quotient, -(shift as i64) - 1)
            }
        };
        number.map(LongDoubleText::Finite)
    }

    /// Rounds `bits * 2^exponent` to nearest, ties to even. Returns `None` if the result is out of
    /// range.
    fn rounded(is_negative: bool, bits: &BigUint, exponent: i64) -> Option<LongDouble> {
        let surplus = bits.bits().saturating_sub(MANTISSA);
        let mut kept = bits >> surplus;
        let mut exponent = exponent + surplus as i64;
        if surplus > 0 {
            let rest = bits - (&kept << surplus);
            let half = BigUint::from(1_u8) << (surplus - 1);
            if rest > half || (rest == half && kept.bit(0)) {
                kept += 1_u8;
            }
            if kept.bits() > MANTISSA {
                kept >>= 1_u8;
                exponent += 1;
            }
        }
        let is_in_range = EXPONENTS.contains(&(exponent + kept.bits() as i64 - 1));
        let mantissa = kept.iter_u64_digits().next().unwrap_or(0);
        (mantissa == 0 || is_in_range).then_some(LongDouble { is_negative, mantissa, exponent })
    }

    /// Returns the sum, or `None` on overflow.
    #[must_use]
    pub fn plus(self, other: LongDouble) -> Option<LongDouble> {
        if self.mantissa == 0 || other.mantissa == 0 {
            return Some(if self.mantissa == 0 { other } else { self });
        }
        let exponent = self.exponent.min(other.exponent);
        let bits = |it: LongDouble| BigUint::from(it.mantissa) << (it.exponent - exponent) as u64;
        let (one, two) = (bits(self), bits(other));
        let (is_negative, sum) = match self.is_negative == other.is_negative {
            true => (self.is_negative, one + two),
            false if one >= two => (self.is_negative, one - two),
            false => (other.is_negative, two - one),
        };
        LongDouble::rounded(is_negative, &sum, exponent)
    }

    pub(crate) fn negated(self) -> LongDouble {
        LongDouble { is_negative: !self.is_negative, ..self }
    }

    /// Compares two values numerically. Equal values can have different representations.
    pub(crate) fn compare(self, other: LongDouble) -> Ordering {
        // The difference only overflows if the signs differ.
        match self.plus(other.negated()).unwrap_or(self) {
            LongDouble { mantissa: 0, .. } => Ordering::Equal,
            LongDouble { is_negative: true, .. } => Ordering::Less,
            _ => Ordering::Greater,
        }
    }

    /// Formats the number with up to 17 decimal places.
    #[must_use]
    pub fn print(self) -> String {
        const DECIMALS: usize = 17;
        let scaled = BigUint::from(self.mantissa) * BigUint::from(10_u8).pow(DECIMALS as u32);
        let scaled = match u64::try_from(self.exponent) {
            Ok(exponent) => scaled << exponent,
            Err(_) => {
                let shift = self.exponent.unsigned_abs();
                let whole = &scaled >> shift;
                let rest = scaled - (&whole << shift);
                let half = BigUint::from(1_u8) << (shift - 1);
                let rounds_up = rest > half || (rest == half && whole.bit(0));
                whole + u8::from(rounds_up)
            }
        };
        let digits = format!("{:0>width$}", scaled.to_string(), width = DECIMALS + 1);
        let (whole, fraction) = digits.split_at(digits.len() - DECIMALS);
        let number = format!("{whole}.{fraction}");
        let number = super::float::without_zeros(&number);
        let sign = if self.is_negative && number != "0" { "-" } else { "" };
        format!("{sign}{number}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(text: &str) -> LongDouble {
        match LongDouble::parse(text.as_bytes()) {
            Some(LongDoubleText::Finite(number)) => number,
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
            let found = number(one).plus(number(other)).map(LongDouble::print);
            assert_eq!(found.as_deref(), Some(sum), "{one} + {other}");
        }
    }

    #[test]
    fn out_of_range_values_are_rejected() {
        let parse = |text: &str| LongDouble::parse(text.as_bytes());
        assert!(number("1e4000").print().starts_with("99999999999999999999654638730996"));
        assert_eq!(number("1e-4000").print(), "0");
        for text in ["1e5000", "1e-5000", "nan", "", " 1", "1 ", "x", "1e99999999999999999999"] {
            assert_eq!(parse(text), None, "{text}");
        }
        assert_eq!(parse("-inf"), Some(LongDoubleText::Infinite));
        let great = number("1.1e4932");
        assert_eq!(great.plus(great), None);
    }
}
