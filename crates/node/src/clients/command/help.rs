//! What HELP answers.
//!
//! The texts beside this file are replies of Redis (§9.1): data, not documentation of this program.

use sim_store::resp::Reply;
use sim_store::rules::Since;
use sim_store::rules::version::Release;

/// The texts of a command, each with the first releases that have it. The last one that fits counts.
type HelpTexts = &'static [(Since, &'static str)];

macro_rules! help {
    ($($name:ident = $upper:literal: $($since:expr => $file:literal),+;)+) => {
        $(#[doc = concat!($upper, " HELP")]
        pub(super) fn $name(release: Release) -> Reply {
            const TEXTS: HelpTexts = &[$(($since, include_str!($file))),+];
            help($upper, TEXTS, release)
        })+
    };
}

const FIRST: Since = Since::redis(6, 2);
const SEVEN: Since = Since::redis(7, 0);
/// What Valkey took over from the development of Redis 8.
const EIGHT: Since = Since::redis(8, 0).and_valkey(8, 0);
const VALKEY_8: Since = Since::valkey(8, 0);
const VALKEY_9: Since = Since::valkey(9, 0);

help! {
    acl = "ACL": FIRST => "help/acl.txt", SEVEN => "help/since-7.0/acl.txt",
        VALKEY_9 => "help/valkey-9.1/acl.txt";
    client = "CLIENT": FIRST => "help/client.txt", SEVEN => "help/since-7.0/client.txt",
        Since::redis(7, 2) => "help/since-8.2/client.txt", VALKEY_8 => "help/valkey-8.1/client.txt",
        VALKEY_9 => "help/valkey-9.1/client.txt";
    cluster = "CLUSTER": FIRST => "help/cluster.txt", SEVEN => "help/since-7.0/cluster.txt",
        Since::redis(7, 2) => "help/since-7.2/cluster.txt",
        EIGHT => "help/since-8.2/cluster.txt", Since::redis(8, 4) => "help/since-8.10/cluster.txt",
        VALKEY_8 => "help/valkey-8.1/cluster.txt", VALKEY_9 => "help/valkey-9.1/cluster.txt";
    command = "COMMAND": FIRST => "help/command.txt", SEVEN => "help/since-7.0/command.txt",
        VALKEY_8 => "help/valkey-8.1/command.txt";
    config = "CONFIG": FIRST => "help/config.txt";
    debug = "DEBUG": FIRST => "help/debug.txt";
    function = "FUNCTION": SEVEN => "help/since-7.0/function.txt",
        Since::redis(7, 2) => "help/since-7.2/function.txt";
    latency = "LATENCY": FIRST => "help/latency.txt", SEVEN => "help/since-7.0/latency.txt";
    memory = "MEMORY": FIRST => "help/memory.txt", SEVEN => "help/since-7.0/memory.txt";
    object = "OBJECT": FIRST => "help/object.txt";
    pubsub = "PUBSUB": FIRST => "help/pubsub.txt", SEVEN => "help/since-7.0/pubsub.txt";
    script = "SCRIPT": FIRST => "help/script.txt", VALKEY_8 => "help/valkey-8.1/script.txt",
        VALKEY_9 => "help/valkey-9.1/script.txt";
    slowlog = "SLOWLOG": FIRST => "help/slowlog.txt", SEVEN => "help/since-7.0/slowlog.txt";
    xgroup = "XGROUP": FIRST => "help/xgroup.txt", SEVEN => "help/since-7.0/xgroup.txt";
    xinfo = "XINFO": FIRST => "help/xinfo.txt";
}

fn help(name: &str, texts: HelpTexts, release: Release) -> Reply {
    let text = texts.iter().rfind(|(since, _)| since.is_in(release)).map_or("", |(_, text)| text);
    let header = format!("{name} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:");
    let footer = match Since::redis(7, 2).is_in(release) {
        true => ["HELP", "    Print this help."],
        false => ["HELP", "    Prints this help."],
    };
    let lines = std::iter::once(header.as_str()).chain(text.lines()).chain(footer);
    Reply::Array(lines.map(|line| Reply::Status(line.to_owned())).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(release: Release) -> Vec<String> {
        let Reply::Array(lines) = cluster(release) else { panic!("help is an array") };
        lines.iter().map(|line| line.text().unwrap_or_default().to_owned()).collect()
    }

    #[test]
    fn cluster_help_has_47_lines_9_1() {
        let lines = lines(Release::Redis(6, 2, 3));
        assert_eq!(lines.len(), 47);
        assert_eq!(lines[46], "    Prints this help.");
    }

    #[test]
    fn help_is_that_of_the_release() {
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
