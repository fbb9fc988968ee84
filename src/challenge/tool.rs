//! Patterns for the steps that a player may use, such as `kill NODE` or
//! `redis-cli -p NODE cluster failover`.

use std::fmt;

use sim_scenario::units;

/// Read-only commands, which are always allowed and do not count towards the score.
const READ_ONLY_STEPS: [&str; 10] = [
    "redis-cli -p NODE cluster nodes",
    "redis-cli -p NODE cluster info",
    "redis-cli -p NODE cluster slots",
    "redis-cli -p NODE cluster shards",
    "redis-cli -p NODE info",
    "redis-cli -p NODE info WORD",
    "redis-cli -p NODE role",
    "redis-cli -p NODE dbsize",
    "redis-cli -p NODE get WORD",
    "redis-cli -p NODE ping",
];

const ID_DIGITS: usize = 40;

/// A pattern for an allowed step. Uppercase words such as `NODE` and `TIME` are placeholders.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlayerTool(String);

impl PlayerTool {
    pub(super) fn new(pattern: &str) -> PlayerTool {
        PlayerTool(pattern.to_owned())
    }

    /// Returns true if `step` matches this pattern. `nodes` lists the valid node names.
    #[must_use]
    pub fn matches(&self, step: &str, nodes: &[String]) -> bool {
        // Ignore `-c`, which only makes redis-cli follow redirections.
        let mut words = step.split_whitespace().filter(|&word| word != "-c");
        let is_node = |word: &str| nodes.iter().any(|node| node == word);
        let fits = |pattern: &str, word: &str| match pattern {
            "NODE" => is_node(word),
            "{NODE.id}" => {
                let name = word.strip_prefix('{').and_then(|word| word.strip_suffix(".id}"));
                name.map_or_else(|| is_id(word), is_node)
            }
            "TIME" => units::positive(word).is_ok(),
            "SLOT" => word.parse::<u16>().is_ok(),
            // Reject characters that are special to the shell, to templates or to redis-cli's
            // option parser.
            "WORD" => word.chars().all(|c| c.is_ascii_alphanumeric() || "_:.".contains(c)),
            _ => pattern.eq_ignore_ascii_case(word),
        };
        let all_match =
            self.0.split(' ').all(|pattern| words.next().is_some_and(|word| fits(pattern, word)));
        all_match && words.next().is_none()
    }
}

impl fmt::Display for PlayerTool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Returns true if `word` looks like a node ID.
fn is_id(word: &str) -> bool {
    word.len() == ID_DIGITS && word.chars().all(|c| c.is_ascii_hexdigit())
}

/// Returns true if `step` is one of the read-only commands.
pub(super) fn is_read_only(step: &str, nodes: &[String]) -> bool {
    READ_ONLY_STEPS.iter().any(|look| PlayerTool::new(look).matches(step, nodes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fits(tool: &str, step: &str) -> bool {
        PlayerTool::new(tool).matches(step, &["7000".to_owned(), "7001".to_owned()])
    }

    #[test]
    fn pattern_matches_exactly_one_node() {
        assert!(fits("kill NODE", "kill 7000"));
        for other in
            ["kill 7000 7001", "kill all", "kill zone a", "kill 7002", "kill 7000 for 1s", "kill"]
        {
            assert!(!fits("kill NODE", other), "{other}");
        }
        assert!(fits("pause NODE for TIME", "pause 7001 for 1500ms"));
        assert!(!fits("pause NODE for TIME", "pause 7001 for 0s"));
    }

    #[test]
    fn pattern_rejects_other_commands() {
        let tool = "redis-cli -p NODE cluster forget {NODE.id}";
        assert!(fits(tool, "redis-cli -p 7000 CLUSTER FORGET {7001.id}"));
        let id = "9f876cbd724438705f7a5ee8bfda9c4d7999aaba";
        assert!(fits(tool, &format!("redis-cli -c -p 7000 cluster forget {id}")));
        for other in [
            "redis-cli -p 7000 flushall",
            "redis-cli -p 7000 cluster forget {7001.id} | sh",
            "redis-cli -p 7000 cluster forget {7002.id}",
            "redis-cli -p 7000 -x cluster forget {7001.id}",
        ] {
            assert!(!fits(tool, other), "{other}");
        }
        assert!(!fits("redis-cli -p NODE set WORD WORD", "redis-cli -p 7000 set a {7001.id}"));
    }
}
