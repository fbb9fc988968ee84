//! The help texts of the server and of redis-cli.
//!
//! The names and the argument syntax are those of the real programs. The descriptions are our own,
//! so do not copy theirs into the table.

mod table;

use sim_core::{Release, Since};

/// A subcommand or an option, as of the release that added or last changed it.
#[derive(Debug)]
struct HelpEntry {
    since: Since,
    syntax: &'static str,
    description: &'static str,
}

impl HelpEntry {
    fn name(&self) -> &'static str {
        self.syntax.split([' ', '\n']).next().unwrap_or_default()
    }
}

/// Returns the help for `topic`, which is a lowercase command name, `redis-cli` or `--cluster`.
///
/// Each entry has its syntax, followed by an indented description.
#[must_use]
pub fn lines(topic: &str, release: Release) -> Vec<String> {
    let Some((_, entrys)) = table::TOPICS.iter().find(|(name, _)| *name == topic) else {
        return Vec::new();
    };

    let mut current: Vec<&HelpEntry> = Vec::new();
    for entry in entrys.iter().filter(|entry| entry.since.is_in(release)) {
        current.retain(|earlier| earlier.name() != entry.name());
        current.push(entry);
    }

    let mut lines = Vec::new();
    for entry in current {
        lines.extend(entry.syntax.lines().map(str::to_owned));
        lines.extend(entry.description.lines().map(|line| format!("    {line}")));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_row_replaces_an_earlier_one() {
        let forms = |release| {
            let mut lines = lines("script", release);
            lines.retain(|line| line.starts_with("DEBUG"));
            lines
        };
        assert_eq!(forms(Release::Redis(8, 10, 2)), ["DEBUG (YES|SYNC|NO)"]);
        assert_eq!(forms(Release::Valkey(9, 1, 2)), ["DEBUG (YES|SYNC|NO) [<engine_name>]"]);
    }
}
