//! Loitsch's Grisu2 algorithm, with which Redis 7.2 and later format doubles.
//!
//! Its digits always round-trip, but they are not always the shortest or the closest: 5e22 becomes
//! 4.9999999999999996e22. Rust's own formatting therefore differs from a real server's.

use std::sync::LazyLock;

use num_bigint::BigUint;

/// The decimal exponent of the first cached power of ten, and the distance between two of them.
const FIRST_POWER: i32 = -348;
const POWER_STEP: i32 = 8;

/// The implicit leading bit of a double's mantissa.
const HIDDEN_BIT: u64 = 1 << 52;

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

/// Converts the magnitude of a finite, nonzero number to `digits * 10^exponent` with Grisu2.
pub(super) fn to_decimal(number: f64) -> (u64, i32) {
    let (mantissa, exponent) = decompose(number);

    // The number and the midpoints to its neighbours, in quarters of the last place. Below a power
    // of two, the neighbour is half as far away.
    let value = 4 * mantissa;
    let lower = if mantissa == HIDDEN_BIT { value - 1 } else { value - 2 };
    let upper = value + 2;
    let exponent = exponent - 2;

    // Normalise the three points to 64 bits, and scale them by a power of ten.
    let shift = upper.leading_zeros();
    let exponent = exponent - shift as i32;
    let ((factor, factor_exponent), power) = cached_power(exponent);
    let lower = multiply_high(lower << shift, factor);
    let value = multiply_high(value << shift, factor);
    let upper = multiply_high(upper << shift, factor);
    let fraction_bits = -(exponent + factor_exponent + 64);

    // Narrow the interval by the possible rounding error.
    let (digits, place) = generate_digits(lower + 1, value, upper - 1, fraction_bits);
    (digits, place - power)
}

/// Splits the magnitude of an IEEE 754 double into `mantissa * 2^exponent`.
fn decompose(number: f64) -> (u64, i32) {
    let bits = number.abs().to_bits();
    let fraction = bits & (HIDDEN_BIT - 1);
    match (bits >> 52) as i32 {
        // A subnormal number has no hidden bit.
        0 => (fraction, -1_074),
        biased_exponent => (fraction | HIDDEN_BIT, biased_exponent - 1_075),
    }
}

/// Returns the upper 64 bits of a product, rounded to nearest.
fn multiply_high(left: u64, right: u64) -> u128 {
    (u128::from(left) * u128::from(right) + (1 << 63)) >> 64
}

/// Finds a short decimal `digits * 10^place` between `lower` and `upper` that is close to `value`.
/// All three are fixed-point numbers with `fraction_bits` bits after the point. This is the digit
/// generation and rounding step of Grisu2.
fn generate_digits(lower: u128, value: u128, upper: u128, fraction_bits: i32) -> (u64, i32) {
    // The distances from `upper` down to the lower bound, to the value and to the digits so far.
    let mut to_lower = upper - lower;
    let mut to_value = upper - value;
    let mut remainder = upper;

    // The integer part has at most ten digits. `unit` is the weight of the current place.
    let mut digits = 0;
    let mut place = 10;
    let mut unit = (1_u128 << fraction_bits) * 10_u128.pow(10);

    // Take digits from the upper bound until the result is within the interval.
    loop {
        if place > 0 {
            unit /= 10;
        } else {
            // After the point, dividing the unit would be inexact, so scale everything else up.
            remainder *= 10;
            to_lower *= 10;
            to_value *= 10;
        }
        place -= 1;
        digits = 10 * digits + (remainder / unit) as u64;
        remainder %= unit;

        // The lower bound itself only counts while still in the integer part.
        let is_within_interval = remainder < to_lower || (remainder == to_lower && place >= 0);
        if is_within_interval {
            break;
        }
    }

    // Lower the last digit while that stays within the interval and gets closer to the value.
    while remainder + unit <= to_lower
        && to_value.abs_diff(remainder + unit) < to_value.abs_diff(remainder)
    {
        digits -= 1;
        remainder += unit;
    }
    (digits, place)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_extremes_have_a_cached_power() {
        assert_eq!(to_decimal(5e-324), (5, -324));
        assert_eq!(to_decimal(f64::MAX), (17_976_931_348_623_157, 292));
    }

    proptest! {
        #[test]
        fn digits_round_trip(bits in 1..f64::INFINITY.to_bits()) {
            let (digits, exponent) = to_decimal(f64::from_bits(bits));
            prop_assert_eq!(format!("{digits}e{exponent}").parse(), Ok(f64::from_bits(bits)));
        }
    }
}
