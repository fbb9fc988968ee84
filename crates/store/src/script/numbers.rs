//! C-compatible number formatting and conversion, and the generator behind `math.random`.

/// Formats a number like C's `%.*g` with `digits` significant digits.
pub(super) fn format_g(number: f64, digits: usize) -> String {
    if number.is_nan() {
        return "-nan".to_owned();
    }
    if number.is_infinite() {
        return if number > 0.0 { "inf" } else { "-inf" }.to_owned();
    }

    let digits = digits.max(1);
    // Most numbers in scripts are small integers, which are much faster to format. Ten digits fit
    // any `i32`. Zero is excluded because the cast would lose the sign of -0.
    if digits >= 10 && number != 0.0 && f64::from(number as i32) == number {
        return (number as i32).to_string();
    }

    // `%g` chooses the notation by the exponent that the number has after rounding.
    let scientific = format!("{number:.*e}", digits - 1);
    // Rust always writes the exponent.
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or_default();
    if exponent < -4 || exponent >= digits as i32 {
        let sign = if exponent < 0 { '-' } else { '+' };
        return format!("{}e{sign}{:02}", trim_trailing_zeros(mantissa), exponent.abs());
    }

    let places = usize::try_from(digits as i32 - 1 - exponent).unwrap_or_default();
    trim_trailing_zeros(&format!("{number:.places$}")).to_owned()
}

fn trim_trailing_zeros(number: &str) -> &str {
    if number.contains('.') { number.trim_end_matches('0').trim_end_matches('.') } else { number }
}

/// Converts a float to an integer like x86 does: out-of-range values and NaN become `i64::MIN`.
pub(super) fn truncate_to_i64(number: f64) -> i64 {
    const LIMIT: f64 = 9_223_372_036_854_775_808.0;
    if (-LIMIT..LIMIT).contains(&number) { number as i64 } else { i64::MIN }
}

/// The `rand48` generator behind `math.random`. It outputs the top 31 of its 48 bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScriptRandom(pub u64);

impl ScriptRandom {
    /// Returns the state after `math.randomseed(seed)`.
    pub fn seeded(seed: i64) -> ScriptRandom {
        ScriptRandom((seed as u64 & 0xFFFF_FFFF) << 16 | 0x330E)
    }

    /// Returns a random number in `[0, 1)`.
    pub(super) fn next(&mut self) -> f64 {
        const MAX: u64 = i32::MAX as u64;
        self.0 = self.0.wrapping_mul(0x5_DEEC_E66D).wrapping_add(0xB) & 0xFFFF_FFFF_FFFF;
        ((self.0 >> 17) % MAX) as f64 / MAX as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn general_matches_printf() {
        for (number, digits, text) in [
            (1.5, 17, "1.5"),
            (0.1, 17, "0.10000000000000001"),
            (12_345_678_901_234_567.0, 17, "12345678901234568"),
            (1e20, 14, "1e+20"),
            (1e14, 14, "1e+14"),
            (1e13, 14, "10000000000000"),
            (0.0001, 14, "0.0001"),
            (0.00001234, 14, "1.234e-05"),
            (0.0, 14, "0"),
            (-2.0, 14, "-2"),
            (9.999_999_999_999_999, 14, "10"),
        ] {
            assert_eq!(format_g(number, digits), text);
        }
    }

    #[test]
    fn out_of_range_truncates_to_i64_min() {
        assert_eq!((truncate_to_i64(-3.99), truncate_to_i64(1e300)), (-3, i64::MIN));
        assert_eq!(truncate_to_i64(f64::NAN), i64::MIN);
    }
}
