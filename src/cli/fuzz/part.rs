//! The part of a campaign that one of several processes does.

use serde::{Deserialize, Serialize};

use crate::cli::error::{CliError, CliResult};

/// Where job schedulers say which of many equal jobs this is, counted from 0 or as one tells them to.
const NUMBERS: [&str; 3] = ["HQ_TASK_ID", "SLURM_ARRAY_TASK_ID", "JOB_COMPLETION_INDEX"];

/// One of several equal parts: every so manieth seed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SeedShare {
    /// Which, counted from 0.
    pub(super) number: u64,
    /// How many there are.
    pub(super) of: u64,
}

impl SeedShare {
    /// The one that `--shard` names; `variable` looks one up in the environment.
    pub(super) fn of(
        shard: Option<&str>,
        variable: impl Fn(&str) -> Option<String>,
    ) -> CliResult<SeedShare> {
        let Some(text) = shard else { return Ok(SeedShare { number: 0, of: 1 }) };
        let wrong = |problem: &str, hint: &str| {
            Err(CliError::usage(format!("`--shard {text}`: {problem}"), hint))
        };
        let hint = "`0/4`, `1/4`, `2/4` and `3/4` are the parts of a campaign of four";
        let Some((number, of)) = text.split_once('/') else {
            return wrong("expected a number and how many there are", hint);
        };
        let given = match number {
            "" => NUMBERS.iter().find_map(|name| variable(name)),
            _ => Some(number.to_owned()),
        };
        let Some(number) = given else {
            return wrong("no number, and none of the variables that give it", &NUMBERS.join(", "));
        };
        match (number.parse(), of.parse()) {
            (Ok(number), Ok(of)) if number < of => Ok(SeedShare { number, of }),
            (Ok::<u64, _>(_), Ok::<u64, _>(_)) => {
                wrong(&format!("there is no part {number}"), hint)
            }
            _ => wrong("not two whole numbers", hint),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(text: &str, variables: &[(&str, &str)]) -> Option<(u64, u64)> {
        let variable = |name: &str| {
            let found = variables.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_owned())
        };
        SeedShare::of(Some(text), variable).ok().map(|part| (part.number, part.of))
    }

    #[test]
    fn a_shard_is_named_or_comes_from_a_job_scheduler() {
        assert_eq!(part("0/4", &[]), Some((0, 4)));
        assert_eq!(part("/4", &[("SLURM_ARRAY_TASK_ID", "3")]), Some((3, 4)));
        for (wrong, variables) in [
            ("4/4", &[][..]),
            ("/4", &[]),
            ("/4", &[("HQ_TASK_ID", "4")]),
            ("1", &[]),
            ("0/0", &[]),
            ("-1/4", &[]),
            ("a/b", &[]),
        ] {
            assert_eq!(part(wrong, variables), None, "{wrong}");
        }
    }
}
