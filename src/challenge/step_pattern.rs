//! Patterns for the steps that a player may use, such as `kill NODE` or
//! `redis-cli -p NODE cluster failover`.

use std::fmt;

use crate::challenge::ChallengeStart;
use sim_scenario::units;

const ID_DIGITS: usize = 40;

/// A pattern for an allowed step. Uppercase words such as `NODE` and `TIME` are placeholders.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StepPattern(String);

impl StepPattern {
    pub(super) fn new(pattern: &str) -> StepPattern {
        StepPattern(pattern.to_owned())
    }

    /// Returns true if `step` matches this pattern. `nodes` lists the valid node names.
    #[must_use]
    pub(crate) fn matches(&self, step: &str, nodes: &[String]) -> bool {
        // Ignore `-c`, which only makes redis-cli follow redirections.
        let mut words = step.split_whitespace().filter(|&word| word != "-c");
        for pattern in self.0.split(' ') {
            let Some(word) = words.next() else { return false };
            if !word_matches(pattern, word, nodes) {
                return false;
            }
        }
        words.next().is_none()
    }

    /// Returns each word of the pattern with the values to offer for it. A literal has no values.
    pub(crate) fn words(&self, start: &ChallengeStart) -> Vec<(&str, Vec<String>)> {
        let values = |word: &str| match word {
            "NODE" => start.nodes.clone(),
            "{NODE.id}" => start.nodes.iter().map(|node| format!("{{{node}.id}}")).collect(),
            "TIME" => ["1s", "2s", "5s", "10s", "30s", "100ms"].map(str::to_owned).to_vec(),
            "SLOT" if start.slots.is_empty() => vec!["0".to_owned()],
            "SLOT" => start.slots.iter().map(u16::to_string).collect(),
            "WORD" => ["a", "b", "c"].map(str::to_owned).to_vec(),
            _ => Vec::new(),
        };
        self.0.split(' ').map(|word| (word, values(word))).collect()
    }

    /// Returns a step that matches this pattern, with a different value for each placeholder.
    #[cfg(feature = "terminal")]
    pub(crate) fn example(&self, start: &ChallengeStart) -> String {
        let mut words = Vec::new();
        let mut placeholders = 0;
        for (word, values) in self.words(start) {
            if values.is_empty() {
                words.push(word.to_owned());
            } else {
                words.push(values[placeholders % values.len()].clone());
                placeholders += 1;
            }
        }
        words.join(" ")
    }
}

impl fmt::Display for StepPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

fn word_matches(pattern: &str, word: &str, nodes: &[String]) -> bool {
    match pattern {
        "NODE" => nodes.iter().any(|node| node == word),
        "{NODE.id}" => match word.strip_prefix('{').and_then(|word| word.strip_suffix(".id}")) {
            Some(name) => nodes.iter().any(|node| node == name),
            None => is_id(word),
        },
        "TIME" => units::positive_duration(word).is_ok(),
        "SLOT" => word.parse::<u16>().is_ok(),
        // Reject characters that are special to the shell, to templates or to redis-cli's option
        // parser.
        "WORD" => word.chars().all(|c| c.is_ascii_alphanumeric() || "_:.".contains(c)),
        _ => pattern.eq_ignore_ascii_case(word),
    }
}

/// Returns true if `word` looks like a node ID.
fn is_id(word: &str) -> bool {
    word.len() == ID_DIGITS && word.chars().all(|c| c.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fits(tool: &str, step: &str) -> bool {
        StepPattern::new(tool).matches(step, &["7000".to_owned(), "7001".to_owned()])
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
