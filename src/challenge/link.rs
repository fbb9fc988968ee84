//! Shareable challenge links, which encode a challenge name and a step count to beat.

use std::fmt;
use std::str::FromStr;

use thiserror::Error;

use crate::challenge::{Challenge, ChallengeError};

/// The version of the link format. Increment this whenever the meaning of a link changes.
const LINK_VERSION: u32 = 1;
/// The largest step count accepted in a link.
const STEPS_MAX: usize = 1_000;

/// A parsed challenge link. The text form is `VERSION.NAME[.STEPS]`, for example `1.lost-write.3`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChallengeLink {
    pub challenge: String,
    /// The number of steps in the sender's solution, or `None` if the link does not include a
    /// score.
    pub(crate) steps: Option<usize>,
}

/// An error from parsing a challenge link.
#[derive(Debug, Error)]
pub enum ParseLinkError {
    #[error("this link was created by a newer version of the simulator")]
    NewerVersion,
    #[error("this challenge link is incomplete or invalid")]
    Malformed,
    #[error(transparent)]
    InvalidChallenge(#[from] ChallengeError),
}

impl ParseLinkError {
    /// Returns a suggestion for fixing the error.
    #[must_use]
    pub(crate) fn hint(&self) -> String {
        match self {
            ParseLinkError::NewerVersion => "open it with a newer playground".to_owned(),
            ParseLinkError::Malformed => "ask for the link again and copy all of it".to_owned(),
            ParseLinkError::InvalidChallenge(error) => error.hint(),
        }
    }
}

impl fmt::Display for ChallengeLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{LINK_VERSION}.{}", self.challenge)?;
        self.steps.map_or(Ok(()), |steps| write!(f, ".{steps}"))
    }
}

impl FromStr for ChallengeLink {
    type Err = ParseLinkError;

    fn from_str(text: &str) -> Result<ChallengeLink, ParseLinkError> {
        let (version, rest) = text.split_once('.').unwrap_or((text, ""));
        match version.parse() {
            Ok(LINK_VERSION) => {}
            Ok(version) if version > LINK_VERSION => return Err(ParseLinkError::NewerVersion),
            _ => return Err(ParseLinkError::Malformed),
        }

        let (name, steps) = match rest.split_once('.') {
            Some((name, steps)) => {
                (name, Some(steps.parse().map_err(|_| ParseLinkError::Malformed)?))
            }
            None => (rest, None),
        };
        if name.is_empty() || steps.is_some_and(|steps| !(1..=STEPS_MAX).contains(&steps)) {
            return Err(ParseLinkError::Malformed);
        }

        Ok(ChallengeLink { challenge: Challenge::named(name)?.name, steps })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_text(text: &str) -> String {
        let error = text.parse::<ChallengeLink>().expect_err("the link should be rejected");
        format!("{error}; {}", error.hint())
    }

    #[test]
    fn link_round_trips() {
        for steps in [None, Some(3)] {
            let link = ChallengeLink { challenge: "lost-write".to_owned(), steps };
            assert_eq!(link.to_string().parse::<ChallengeLink>().unwrap(), link);
        }
    }

    #[test]
    fn invalid_link_reports_the_reason() {
        assert!(
            error_text("2.lost-write.3").starts_with("this link was created by a newer version")
        );
        for damaged in [
            "",
            "1",
            "1.",
            "x.lost-write",
            "0.lost-write",
            "1.lost-write.",
            "1.lost-write.0",
            "1.lost-write.3.4",
        ] {
            assert!(error_text(damaged).contains("incomplete or invalid"), "{damaged}");
        }
        assert_eq!(
            error_text("1.lost-wirte"),
            "unknown challenge `lost-wirte`; did you mean `lost-write`?"
        );
        assert!(error_text("1.pineapple").contains("one of: one-kill, lost-write, "));
    }
}
