//! The spellings of a double that each release accepts. They differ because releases have replaced
//! `strtod` with different faster parsers.

use crate::rules::version::Release;
use crate::rules::{ByRelease, Since};
use crate::text::float;

/// The spellings that are valid in addition to decimal numbers and infinity.
#[derive(Debug, Clone, Copy)]
pub(super) struct FloatSyntax(u8);

const HEXADECIMAL: u8 = 1;
const LEADING_SPACE: u8 = 2;
/// The empty string, which counts as 0.
const EMPTY: u8 = 4;
/// A number that overflows to infinity or underflows to 0.
const OUT_OF_RANGE: u8 = 8;
const STRTOD: u8 = HEXADECIMAL | LEADING_SPACE | EMPTY;

const NUMBERS: ByRelease<u8> = ByRelease(HEXADECIMAL, &[(Since::valkey(9, 1), 0)]);
const BOUNDS: ByRelease<u8> = ByRelease(
    STRTOD,
    &[(Since::redis(8, 0), EMPTY), (Since::redis(8, 10), STRTOD), (Since::valkey(9, 1), EMPTY)],
);
const SORT_WEIGHTS: ByRelease<u8> = ByRelease(
    STRTOD,
    &[
        (Since::redis(8, 0), EMPTY | OUT_OF_RANGE),
        (Since::redis(8, 10), HEXADECIMAL),
        (Since::valkey(9, 1), 0),
    ],
);

impl FloatSyntax {
    /// The syntax of scores, weights, coordinates and distances.
    pub(super) fn number(release: Release) -> FloatSyntax {
        FloatSyntax(NUMBERS.get(release))
    }

    /// The syntax of the bounds of a score range.
    pub(super) fn bound(release: Release) -> FloatSyntax {
        FloatSyntax(BOUNDS.get(release) | OUT_OF_RANGE)
    }

    /// The syntax of the values that SORT compares.
    pub(super) fn sort_weight(release: Release) -> FloatSyntax {
        FloatSyntax(SORT_WEIGHTS.get(release))
    }

    pub(super) fn parse(self, text: &[u8]) -> Option<f64> {
        let allows = |spelling: u8| self.0 & spelling != 0;
        if text.is_empty() {
            return allows(EMPTY).then_some(0.0);
        }
        let text = if allows(LEADING_SPACE) { text.trim_ascii_start() } else { text };
        let decimal =
            if allows(OUT_OF_RANGE) { float::parse_lax(text) } else { float::parse(text) };
        decimal.or_else(|| {
            let is_valid = |number: &f64| number.is_finite() || allows(OUT_OF_RANGE);
            float::parse_hexadecimal(text).filter(|number| allows(HEXADECIMAL) && is_valid(number))
        })
    }
}
