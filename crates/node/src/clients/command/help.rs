//! The replies to HELP subcommands.
//!
//! The files in `help/` are verbatim Redis and Valkey replies (§9.1).

use sim_store::resp3::Reply;
use sim_store::rules::version::Release;
use sim_store::rules::{ByRelease, Since};

const V7_0: Since = Since::redis(7, 0);
const V7_2: Since = Since::redis(7, 2);
const VALKEY_8: Since = Since::valkey(8, 0);
const VALKEY_9: Since = Since::valkey(9, 0);

macro_rules! texts {
    ($first:literal $(, $since:expr => $file:literal)*) => {
        ByRelease(include_str!($first), &[$(($since, include_str!($file))),*])
    };
}

#[rustfmt::skip]
const TEXTS: &[(&str, ByRelease<&str>)] = &[
    ("acl", texts!("help/acl.txt", V7_0 => "help/since-7.0/acl.txt", VALKEY_9 => "help/valkey-9.1/acl.txt")),
    ("client", texts!("help/client.txt", V7_0 => "help/since-7.0/client.txt", V7_2 => "help/since-8.2/client.txt",
        VALKEY_8 => "help/valkey-8.1/client.txt", VALKEY_9 => "help/valkey-9.1/client.txt")),
    ("cluster", texts!("help/cluster.txt", V7_0 => "help/since-7.0/cluster.txt", V7_2 => "help/since-7.2/cluster.txt",
        Since::redis(8, 0) => "help/since-8.2/cluster.txt", Since::redis(8, 4) => "help/since-8.10/cluster.txt",
        VALKEY_8 => "help/valkey-8.1/cluster.txt", VALKEY_9 => "help/valkey-9.1/cluster.txt")),
    ("command", texts!("help/command.txt", V7_0 => "help/since-7.0/command.txt", VALKEY_8 => "help/valkey-8.1/command.txt")),
    ("config", texts!("help/config.txt")),
    ("debug", texts!("help/debug.txt")),
    ("function", texts!("help/since-7.0/function.txt", V7_2 => "help/since-7.2/function.txt")),
    ("latency", texts!("help/latency.txt", V7_0 => "help/since-7.0/latency.txt")),
    ("memory", texts!("help/memory.txt", V7_0 => "help/since-7.0/memory.txt")),
    ("object", texts!("help/object.txt")),
    ("pubsub", texts!("help/pubsub.txt", V7_0 => "help/since-7.0/pubsub.txt")),
    ("script", texts!("help/script.txt", VALKEY_8 => "help/valkey-8.1/script.txt", VALKEY_9 => "help/valkey-9.1/script.txt")),
    ("slowlog", texts!("help/slowlog.txt", V7_0 => "help/since-7.0/slowlog.txt")),
    ("xgroup", texts!("help/xgroup.txt", V7_0 => "help/since-7.0/xgroup.txt")),
    ("xinfo", texts!("help/xinfo.txt")),
];

const FOOTER: ByRelease<&str> =
    ByRelease("    Prints this help.", &[(V7_2, "    Print this help.")]);

/// Returns the reply to the HELP subcommand of `command`.
pub(super) fn reply(command: &str, release: Release) -> Reply {
    let text =
        TEXTS.iter().find(|(name, _)| *name == command).map_or("", |(_, texts)| texts.get(release));
    let header = format!(
        "{} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        command.to_uppercase()
    );
    let footer = ["HELP", FOOTER.get(release)];
    let lines = std::iter::once(header.as_str()).chain(text.lines()).chain(footer);
    Reply::Array(lines.map(|line| Reply::Status(line.to_owned())).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_store::resp::Reply;

    fn lines(release: Release) -> Vec<String> {
        let Reply::Array(lines) = reply("cluster", release).into_resp2() else {
            panic!("expected an array")
        };
        lines.iter().map(|line| line.text().unwrap_or_default().to_owned()).collect()
    }

    #[test]
    fn cluster_help_has_47_lines_9_1() {
        let lines = lines(Release::Redis(6, 2, 3));
        assert_eq!(lines.len(), 47);
        assert_eq!(lines[46], "    Prints this help.");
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
