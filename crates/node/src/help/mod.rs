//! The help texts of the server and of redis-cli.
//!
//! The names and the argument syntax are those of the real programs. The descriptions are our own,
//! so do not copy theirs into the table.

mod table;

use sim_store::rules::Since;
use sim_store::rules::version::Release;

/// A subcommand or an option, as of the release that added or last changed it.
#[derive(Debug)]
struct Row {
    since: Since,
    syntax: &'static str,
    description: &'static str,
}

impl Row {
    fn name(&self) -> &'static str {
        self.syntax.split([' ', '\n']).next().unwrap_or_default()
    }
}

/// Returns the help for `topic`, which is a lowercase command name, `redis-cli` or `--cluster`.
///
/// Each entry has its syntax, followed by an indented description.
#[must_use]
pub fn lines(topic: &str, release: Release) -> Vec<String> {
    let Some((_, rows)) = table::TOPICS.iter().find(|(name, _)| *name == topic) else {
        return Vec::new();
    };

    let mut current: Vec<&Row> = Vec::new();
    for row in rows.iter().filter(|row| row.since.is_in(release)) {
        current.retain(|earlier| earlier.name() != row.name());
        current.push(row);
    }

    let mut lines = Vec::new();
    for row in current {
        lines.extend(row.syntax.lines().map(str::to_owned));
        lines.extend(row.description.lines().map(|line| format!("    {line}")));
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
