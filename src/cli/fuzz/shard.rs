//! Parses `--shard`, which splits a campaign's seeds across processes.

use crate::cli::error::{CliError, CliResult};
use sim_fuzz::driver::SeedShard;

/// The environment variables in which job schedulers pass a task index. The index must start at 0.
const INDEX_VARIABLES: [&str; 3] = ["HQ_TASK_ID", "SLURM_ARRAY_TASK_ID", "JOB_COMPLETION_INDEX"];

/// Parses the value of `--shard`. If the index is omitted, it is read from the environment
/// through `variable`.
pub(super) fn parse(
    shard: Option<&str>,
    variable: impl Fn(&str) -> Option<String>,
) -> CliResult<SeedShard> {
    const EXAMPLE: &str = "to split a campaign four ways, use `0/4`, `1/4`, `2/4` and `3/4`";

    let Some(text) = shard else { return Ok(SeedShard::UNSHARDED) };
    let Some((index, count)) = text.split_once('/') else {
        return Err(invalid(text, "expected INDEX/COUNT", EXAMPLE));
    };

    let index = if !index.is_empty() {
        index.to_owned()
    } else if let Some(value) = INDEX_VARIABLES.into_iter().find_map(variable) {
        value
    } else {
        let hint = format!("pass an index, or set one of {}", INDEX_VARIABLES.join(", "));
        return Err(invalid(text, "the index is missing", &hint));
    };

    let (Ok(number), Ok(count)) = (index.parse::<u64>(), count.parse::<u64>()) else {
        let problem = "the index and the count must be non-negative integers";
        return Err(invalid(text, problem, EXAMPLE));
    };
    if number >= count {
        return Err(invalid(text, &format!("index {index} is out of range"), EXAMPLE));
    }
    Ok(SeedShard { index: number, total: count })
}

fn invalid(text: &str, problem: &str, hint: &str) -> CliError {
    CliError::usage(format!("invalid `--shard {text}`: {problem}"), hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(text: &str, variables: &[(&str, &str)]) -> Option<(u64, u64)> {
        let variable = |name: &str| {
            let found = variables.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_owned())
        };
        parse(Some(text), variable).ok().map(|part| (part.index, part.total))
    }

    #[test]
    fn shard_index_comes_from_flag_or_environment() {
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
