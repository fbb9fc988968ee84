//! Which commands only ask.

use crate::clients::command::{Traits, spec_of};

/// Commands without a key that change nothing but the connection that they come on.
const ASKING: [&str; 15] = [
    "asking",
    "auth",
    "command",
    "echo",
    "hello",
    "info",
    "lastsave",
    "ping",
    "pubsub",
    "readonly",
    "readwrite",
    "role",
    "select",
    "time",
    "wait",
];

/// Commands that ask or do something, and their words that ask.
const ASKING_WITH: [(&str, &[&str]); 5] = [
    ("client", &["getname", "help", "id", "info", "list"]),
    (
        "cluster",
        &[
            "count-failure-reports",
            "countkeysinslot",
            "getkeysinslot",
            "help",
            "info",
            "keyslot",
            "links",
            "myid",
            "myshardid",
            "nodes",
            "replicas",
            "shards",
            "slaves",
            "slot-stats",
            "slots",
        ],
    ),
    ("config", &["get", "help"]),
    ("debug", &["digest", "digest-value", "help", "object"]),
    ("slowlog", &["get", "help", "len"]),
];

/// Whether a command leaves everything as it was, but for the connection that it comes on.
#[must_use]
pub fn only_asks(args: &[Vec<u8>]) -> bool {
    let Some(spec) = spec_of(args) else { return true };
    let says =
        |word: &&str| args.get(1).is_some_and(|arg| arg.eq_ignore_ascii_case(word.as_bytes()));
    let with = ASKING_WITH.iter().find(|(name, _)| *name == spec.name);
    spec.traits.any(Traits::READONLY)
        || ASKING.contains(&spec.name)
        || with.is_some_and(|(_, words)| words.iter().any(says))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::command::table::COMMANDS;
    use sim_store::resp::args;

    #[test]
    fn what_reads_only_asks_and_what_writes_or_administrates_does_not() {
        let asks = |words: &str| only_asks(&args(words.split(' ')));
        for question in
            ["GET a", "info replication", "Cluster NODES", "config get port", "nonsense"]
        {
            assert!(asks(question), "{question}");
        }
        for deed in ["set a 1", "config set port 1", "cluster forget x", "publish a b", "client"] {
            assert!(!asks(deed), "{deed}");
        }
    }

    #[test]
    fn every_name_is_that_of_a_command_and_none_of_them_writes() {
        let with = ASKING_WITH.iter().map(|(name, _)| name);
        for name in ASKING.iter().chain(with) {
            let spec = COMMANDS.iter().find(|spec| spec.name == *name).expect("it exists");
            assert!(!spec.traits.any(Traits::WRITE | Traits::MAY_REPLICATE), "{name}");
        }
    }
}
