//! The replies to HELP subcommands (§9.1).

use crate::help;
use sim_core::Release;
use sim_core::resp3::Reply;

/// Returns the reply to the HELP subcommand of `command`.
pub(super) fn reply(command: &str, release: Release) -> Reply {
    let name = command.to_uppercase();
    let mut lines =
        vec![format!("{name} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:")];
    lines.extend(help::lines(command, release));
    lines.extend(["HELP", "    Prints this list."].map(str::to_owned));
    Reply::Array(lines.into_iter().map(Reply::Status).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::Reply;

    fn lines(release: Release) -> Vec<String> {
        let Reply::Array(lines) = reply("cluster", release).into_resp2() else {
            panic!("expected an array")
        };
        lines.iter().map(|line| line.text().unwrap_or_default().to_owned()).collect()
    }

    #[test]
    fn cluster_help_describes_22_subcommands_9_1() {
        let lines = lines(Release::Redis(6, 2, 3));
        assert_eq!(lines.len(), 1 + 2 * 22);
        for entry in lines[1..].chunks(2) {
            assert!(!entry[0].starts_with(' ') && entry[1].starts_with("    "), "{entry:?}");
        }
    }

    #[test]
    fn help_depends_on_the_release() {
        let names = |release, name: &str| lines(release).iter().any(|line| line.starts_with(name));
        assert!(!names(Release::Redis(6, 2, 3), "SHARDS"));
        assert!(names(Release::Redis(7, 0, 15), "SHARDS"));
        assert!(!names(Release::Redis(7, 0, 15), "MYSHARDID"));
        assert!(names(Release::Redis(7, 2, 6), "MYSHARDID"));
        assert!(names(Release::Redis(8, 10, 2), "MIGRATION"));
        assert!(!names(Release::Valkey(9, 1, 2), "MIGRATION "));
        assert!(names(Release::Valkey(9, 1, 2), "MIGRATESLOTS"));
        assert!(!names(Release::Valkey(8, 1, 8), "MIGRATESLOTS"));
    }
}
