//! Loitsch's Grisu2 algorithm, with which Redis 7.2 and later format doubles.
//!
//! Its digits always round-trip, but they are not always the shortest or the closest: 5e22 becomes
//! 4.9999999999999996e22. Rust's own formatting therefore differs from a real server's.

use std::sync::LazyLock;

use num_bigint::BigUint;

/// The decimal exponent of the first cached power of ten, and the distance between two of them.
const FIRST_POWER: i32 = -348;
const POWER_STEP: i32 = 8;

/// The cached powers of ten, each as a rounded 64-bit mantissa and a binary exponent.
static POWERS: LazyLock<Vec<(u64, i32)>> = LazyLock::new(|| {
    /// A scale that leaves more than 64 bits of the smallest power.
    const SHIFT: u64 = 1_300;
    let power = |exponent: i32| {
        let one = BigUint::from(1_u8) << SHIFT;
        let ten = BigUint::from(10_u8).pow(exponent.unsigned_abs());
        let scaled = if exponent < 0 { one / ten } else { one * ten };
        let surplus = scaled.bits() - 64;
        let mantissa = (&scaled >> surplus).iter_u64_digits().next().unwrap_or(0);
        (mantissa + u64::from(scaled.bit(surplus - 1)), surplus as i32 - SHIFT as i32)
    };
    (0..87).map(|index| power(FIRST_POWER + index * POWER_STEP)).collect()
});

/// Returns the power of ten that brings a binary exponent into the range -60 to -32, with its
/// decimal exponent. Two powers can qualify, so the search starts where the real one does.
fn cached_power(exponent: i32) -> ((u64, i32), i32) {
    let estimate = (-f64::from(exponent + 87) * std::f64::consts::LOG10_2) as i32;
    let mut index = (estimate - FIRST_POWER) / POWER_STEP;
    loop {
        let power = POWERS[index as usize];
        match exponent + power.1 + 64 {
            ..-60 => index += 1,
            -31.. => index -= 1,
            _ => return (power, FIRST_POWER + index * POWER_STEP),
        }
    }
}

/// Converts the magnitude of a finite, nonzero number to `digits * 10^exponent`.
pub(super) fn decimal(number: f64) -> (u64, i32) {
    const HIDDEN_BIT: u64 = 1 << 52;
    let bits = number.abs().to_bits();
    let (mantissa, exponent) = match (bits >> 52) as i32 {
        0 => (bits, -1_074),
        biased => (bits & (HIDDEN_BIT - 1) | HIDDEN_BIT, biased - 1_075),
    };
    // The number and the midpoints to its neighbours, in quarters of the last place.
    let below = if mantissa == HIDDEN_BIT { 1 } else { 2 };
    let points = [4 * mantissa - below, 4 * mantissa, 4 * mantissa + 2];
    let zeros = points[2].leading_zeros();
    let exponent = exponent - 2 - zeros as i32;
    let ((factor, factor_exponent), power) = cached_power(exponent);
    let [lower, value, upper] =
        points.map(|point| (u128::from(point << zeros) * u128::from(factor) + (1 << 63)) >> 64);
    // Narrow the interval by the possible rounding error.
    let (lower, upper) = (lower + 1, upper - 1);
    let (mut width, mut excess) = (upper - lower, upper - value);

    // Take digits from the upper bound until the rest is within the interval.
    let one = 1_u128 << -(exponent + factor_exponent + 64);
    let (mut digits, mut rest, mut unit, mut place) = (0, upper, one * 10_u128.pow(10), 10);
    loop {
        if place > 0 {
            unit /= 10;
        } else {
            (rest, width, excess) = (10 * rest, 10 * width, 10 * excess);
        }
        place -= 1;
        digits = 10 * digits + (rest / unit) as u64;
        rest %= unit;
        if rest < width || rest == width && place >= 0 {
            break;
        }
    }
    // Move the last digit towards the number itself.
    while rest < excess
        && width - rest >= unit
        && (rest + unit < excess || excess - rest > rest + unit - excess)
    {
        digits -= 1;
        rest += unit;
    }
    (digits, place - power)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_extremes_have_a_cached_power() {
        assert_eq!(decimal(5e-324), (5, -324));
        assert_eq!(decimal(f64::MAX), (17_976_931_348_623_157, 292));
    }

    proptest! {
        #[test]
        fn digits_round_trip(bits in 1..f64::INFINITY.to_bits()) {
            let (digits, exponent) = decimal(f64::from_bits(bits));
            prop_assert_eq!(format!("{digits}e{exponent}").parse(), Ok(f64::from_bits(bits)));
        }
    }
}
