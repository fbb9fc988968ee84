//! The table of subcommands and their arities, and the `help` subcommand (cli §2.2, cli §17).

use super::{Host, Manager, Stop, ToolRelease};
use sim_store::rules::{ByRelease, Since};

const LATER_HELP: ByRelease<Option<&str>> = ByRelease(
    None,
    &[
        (Since::redis(7, 0), Some(include_str!("help/redis-7.0.txt"))),
        (Since::redis(8, 10), Some(include_str!("help/redis-8.10.txt"))),
        (Since::VALKEY, Some(include_str!("help/valkey.txt"))),
    ],
);

const CREATES_SINGLE_NODE: Since = Since::redis(7, 4).and_valkey(8, 0);

#[derive(Debug, Clone, Copy)]
pub(super) enum Arity {
    Any,
    Exactly(usize),
    AtLeast(usize),
}

impl Arity {
    pub(super) fn allows(self, count: usize) -> bool {
        match self {
            Arity::Any => true,
            Arity::Exactly(number) => count == number,
            Arity::AtLeast(number) => count >= number,
        }
    }
}

struct HelpEntry {
    name: &'static str,
    arity: Arity,
    arguments: &'static str,
    options: &'static [&'static str],
}

const fn entry(
    name: &'static str,
    arity: Arity,
    arguments: &'static str,
    options: &'static [&'static str],
) -> HelpEntry {
    HelpEntry { name, arity, arguments, options }
}

const ENTRIES: [HelpEntry; 13] = [
    entry("create", Arity::AtLeast(2), "host1:port1 ... hostN:portN", &["replicas <arg>"]),
    entry("check", Arity::AtLeast(1), "host:port", &["search-multiple-owners"]),
    entry("info", Arity::AtLeast(1), "host:port", &[]),
    entry(
        "fix",
        Arity::AtLeast(1),
        "host:port",
        &["search-multiple-owners", "fix-with-unreachable-masters"],
    ),
    entry(
        "reshard",
        Arity::AtLeast(1),
        "host:port",
        &[
            "from <arg>",
            "to <arg>",
            "slots <arg>",
            "yes",
            "timeout <arg>",
            "pipeline <arg>",
            "replace",
        ],
    ),
    entry(
        "rebalance",
        Arity::AtLeast(1),
        "host:port",
        &[
            "weight <node1=w1...nodeN=wN>",
            "use-empty-masters",
            "timeout <arg>",
            "simulate",
            "pipeline <arg>",
            "threshold <arg>",
            "replace",
        ],
    ),
    entry(
        "add-node",
        Arity::Exactly(2),
        "new_host:new_port existing_host:existing_port",
        &["slave", "master-id <arg>"],
    ),
    entry("del-node", Arity::Exactly(2), "host:port node_id", &[]),
    entry(
        "call",
        Arity::AtLeast(2),
        "host:port command arg arg .. arg",
        &["only-masters", "only-replicas"],
    ),
    entry("set-timeout", Arity::Exactly(2), "host:port milliseconds", &[]),
    entry(
        "import",
        Arity::Exactly(1),
        "host:port",
        &["from <arg>", "from-user <arg>", "from-pass <arg>", "from-askpass", "copy", "replace"],
    ),
    entry("backup", Arity::Exactly(2), "host:port backup_directory", &[]),
    entry("help", Arity::Any, "", &[]),
];

/// Returns the arity of a subcommand, or `None` if the name is unknown.
pub(super) fn arity(name: &str, release: ToolRelease) -> Option<Arity> {
    if name == "create" && release.has(CREATES_SINGLE_NODE) {
        return Some(Arity::AtLeast(1));
    }
    ENTRIES.iter().find(|entry| entry.name == name).map(|entry| entry.arity)
}

impl<H: Host> Manager<'_, H> {
    /// Prints the help text and fails, as redis-cli does. Version 6.2.3 prints it to stderr.
    pub(super) fn help(&mut self) -> Result<(), Stop> {
        if let Some(text) = LATER_HELP.get(self.release.0) {
            self.print(text);
            return Err(Stop::Failed);
        }
        let mut text = "Cluster Manager Commands:\n".to_owned();
        for entry in &ENTRIES {
            text += &format!("  {:15}{}\n", entry.name, entry.arguments);
            for option in entry.options {
                text += &format!("{:15}  --cluster-{option}\n", "");
            }
        }
        text += "\nFor check, fix, reshard, del-node, set-timeout you can specify the host and port \
            of any working node in the cluster.\n";
        text += "\nCluster Manager Options:\n";
        text +=
            &format!("  {:15}{}\n\n", "--cluster-yes", "Automatic yes to cluster commands prompts");
        Err(self.fail_on_stderr(text))
    }
}
