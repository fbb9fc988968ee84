//! Parses seed ranges, written as an inclusive range such as `0..999` or as a single seed.

#![warn(missing_docs)]

use std::ops::RangeInclusive;
use std::str::FromStr;

use sim_core::Seed;

/// A non-empty, inclusive range of seeds: `Seeds::new(0..=99)?`, or `"0..99".parse()?`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seeds {
    first: u64,
    last: u64,
}

/// The error for an invalid seed range.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{problem}; {hint}")]
pub struct BadSeeds {
    problem: String,
    hint: String,
}

impl Seeds {
    /// Returns the seeds in a range.
    ///
    /// # Errors
    /// Returns an error if the range is empty, or longer than [`Seeds::COUNT_MAX`].
    pub fn new(range: RangeInclusive<u64>) -> Result<Seeds, BadSeeds> {
        let (first, last) = range.into_inner();
        if first > last {
            return invalid_seeds(
                format!("{first} is greater than {last}"),
                format!("did you mean `{last}..{first}`?"),
            );
        }
        if last - first >= Seeds::COUNT_MAX {
            return invalid_seeds("too many seeds", format!("at most {}", Seeds::COUNT_MAX));
        }
        Ok(Seeds { first, last })
    }

    /// Returns the seeds from 0 to `last`, inclusive.
    #[must_use]
    pub const fn up_to(last: Seed) -> Seeds {
        Seeds { first: 0, last: last.0 }
    }

    /// The maximum number of seeds in a range. A larger sweep would take days and exhaust memory.
    pub const COUNT_MAX: u64 = 10_000_000;

    /// Returns the first seed.
    #[must_use]
    pub fn first(self) -> Seed {
        Seed(self.first)
    }

    /// Returns at most the first `count` seeds, or `None` if `count` is 0.
    #[must_use]
    pub fn first_few(self, count: usize) -> Option<Seeds> {
        let last = count.min(self.count()).checked_sub(1)?;
        Some(Seeds { last: self.at(last).0, ..self })
    }

    /// Returns the last seed.
    #[must_use]
    pub fn last(self) -> Seed {
        Seed(self.last)
    }

    /// Returns the number of seeds, which is at least one.
    #[must_use]
    pub fn count(self) -> usize {
        (self.last - self.first) as usize + 1
    }

    /// Returns the seed at a zero-based index.
    #[must_use]
    pub fn at(self, index: usize) -> Seed {
        Seed(self.first + index as u64)
    }
}

impl From<Seed> for Seeds {
    fn from(seed: Seed) -> Seeds {
        Seeds { first: seed.0, last: seed.0 }
    }
}

fn invalid_seeds<T>(problem: impl Into<String>, hint: impl Into<String>) -> Result<T, BadSeeds> {
    Err(BadSeeds { problem: problem.into(), hint: hint.into() })
}

fn parse_seed(text: &str) -> Result<u64, BadSeeds> {
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    match text.parse() {
        Ok(number) if is_number => Ok(number),
        _ if is_number => invalid_seeds(
            format!("`{text}` is too large"),
            format!("the largest seed is {}", u64::MAX),
        ),
        _ if text.is_empty() => {
            invalid_seeds("a seed is missing", "expected an inclusive range such as `0..999`")
        }
        _ => invalid_seeds(
            format!("`{text}` is not a seed"),
            "expected an inclusive range such as `0..999`",
        ),
    }
}

impl FromStr for Seeds {
    type Err = BadSeeds;

    fn from_str(text: &str) -> Result<Seeds, BadSeeds> {
        let (first, last) = text.split_once("..").unwrap_or((text, text));
        Seeds::new(parse_seed(first)?..=parse_seed(last)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_range_of_seeds_includes_both_ends() {
        let seeds: Seeds = "0..999".parse().unwrap();
        assert_eq!((seeds.first(), seeds.last(), seeds.count()), (Seed(0), Seed(999), 1_000));
        assert_eq!("7".parse::<Seeds>().unwrap().count(), 1);
        assert_eq!(seeds.first_few(3), "0..2".parse().ok());
        assert_eq!((seeds.first_few(0), seeds.first_few(2_000)), (None, Some(seeds)));
        let end = u64::MAX;
        let seeds: Seeds = format!("{}..{end}", end - 2).parse().unwrap();
        assert_eq!((seeds.count(), seeds.at(2)), (3, Seed(end)));
    }

    #[test]
    fn invalid_ranges_have_helpful_errors() {
        let error = |text: &str| text.parse::<Seeds>().unwrap_err().to_string();
        assert_eq!(error(""), "a seed is missing; expected an inclusive range such as `0..999`");
        assert_eq!(error("3.."), error(".."));
        assert_eq!(error("..3"), error(""));
        assert_eq!(error("9..3"), "9 is greater than 3; did you mean `3..9`?");
        assert_eq!(
            error("0..=9"),
            "`=9` is not a seed; expected an inclusive range such as `0..999`"
        );
        assert_eq!(
            error("-1..3"),
            "`-1` is not a seed; expected an inclusive range such as `0..999`"
        );
        assert_eq!(
            error("0..18446744073709551616"),
            "`18446744073709551616` is too large; the largest seed is 18446744073709551615"
        );
        assert_eq!(error("0..18446744073709551615"), "too many seeds; at most 10000000");
        assert_eq!("0..9999999".parse::<Seeds>().unwrap().count(), 10_000_000);
    }

    proptest! {
        #[test]
        fn parsing_seeds_never_panics(text in "[0-9.=+ -]{0,24}") {
            let _ = text.parse::<Seeds>().map(Seeds::count);
        }
    }
}
