//! The spellings of a double that each release accepts. They differ because releases have replaced
//! `strtod` with different faster parsers.

use sim_core::text::float;
use sim_core::{ByRelease, Release, Since};

/// The spellings that are valid in addition to decimal numbers and infinity.
#[derive(Debug, Clone, Copy)]
pub(super) struct FloatSyntax(u8);

const HEXADECIMAL: u8 = 1;
const LEADING_SPACE: u8 = 2;
/// The empty string, which counts as 0.
const EMPTY: u8 = 4;
/// A number that overflows to infinity or underflows to 0.
const OUT_OF_RANGE: u8 = 8;
/// A number followed by a NUL byte, after which anything is ignored.
const C_STRING: u8 = 16;
const STRTOD: u8 = HEXADECIMAL | LEADING_SPACE | EMPTY;

const NUMBER_SYNTAX: ByRelease<u8> = ByRelease(HEXADECIMAL, &[(Since::valkey(9, 1), 0)]);
const BOUND_SYNTAX: ByRelease<u8> = ByRelease(
    STRTOD,
    &[(Since::redis(8, 0), EMPTY), (Since::redis(8, 8), STRTOD), (Since::valkey(9, 1), EMPTY)],
);
const SORT_WEIGHT_SYNTAX: ByRelease<u8> = ByRelease(
    STRTOD | C_STRING,
    &[
        (Since::redis(8, 0), EMPTY | OUT_OF_RANGE | C_STRING),
        (Since::redis(8, 8), HEXADECIMAL),
        (Since::valkey(9, 1), C_STRING),
    ],
);

impl FloatSyntax {
    /// The syntax of scores, weights, coordinates and distances.
    pub(super) fn number(release: Release) -> FloatSyntax {
        FloatSyntax(NUMBER_SYNTAX.get(release))
    }

    /// The syntax of the bounds of a score range.
    pub(super) fn bound(release: Release) -> FloatSyntax {
        FloatSyntax(BOUND_SYNTAX.get(release) | OUT_OF_RANGE)
    }

    /// The syntax of the values that SORT compares.
    pub(super) fn sort_weight(release: Release) -> FloatSyntax {
        FloatSyntax(SORT_WEIGHT_SYNTAX.get(release))
    }

    fn allows(self, spelling: u8) -> bool {
        self.0 & spelling != 0
    }

    /// Parses a double. Returns `None` if this syntax does not allow its spelling.
    pub(super) fn parse(self, mut text: &[u8]) -> Option<f64> {
        if self.allows(C_STRING)
            && let Some(nul) = text.iter().position(|&byte| byte == 0)
        {
            text = &text[..nul];
        }
        if text.is_empty() {
            return if self.allows(EMPTY) { Some(0.0) } else { None };
        }
        if self.allows(LEADING_SPACE) {
            text = text.trim_ascii_start();
        }

        let decimal =
            if self.allows(OUT_OF_RANGE) { float::parse_lax(text) } else { float::parse(text) };
        if decimal.is_some() || !self.allows(HEXADECIMAL) {
            return decimal;
        }

        float::parse_hexadecimal(text)
            .filter(|number| number.is_finite() || self.allows(OUT_OF_RANGE))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::Version;

    #[test]
    fn sort_weights_end_at_a_nul_byte_except_in_redis_8_10() {
        for (version, expected) in [
            ("redis-7.0", [Some(0.0), Some(2.0)]),
            ("redis-8.2", [Some(0.0), Some(2.0)]),
            ("redis-8.10", [None, None]),
            ("valkey-8.1", [Some(0.0), Some(2.0)]),
            ("valkey-9.1", [None, Some(2.0)]),
        ] {
            let syntax =
                FloatSyntax::sort_weight(Version::resolve(version).unwrap().version.release());
            assert_eq!([syntax.parse(b"\0a"), syntax.parse(b"2\0a")], expected, "{version}");
        }
    }
}
