//! Names of subcommands. Redis 7 and later, and Valkey, count each of them as a command of its own: `client|id`.

use crate::clients::command::Spec;
use crate::clients::command::later::LATER;
use sim_store::rules::Since;
use sim_store::rules::version::Release;

/// What Redis 6.2 has.
#[rustfmt::skip]
const OLD: &[&str] = &[
    "acl|cat", "acl|deluser", "acl|genpass", "acl|getuser", "acl|help", "acl|list", "acl|load", "acl|log", "acl|save",
    "acl|setuser", "acl|users", "acl|whoami", "client|caching", "client|getname", "client|getredir", "client|help",
    "client|id", "client|info", "client|kill", "client|list", "client|pause", "client|reply", "client|setname",
    "client|tracking", "client|trackinginfo", "client|unblock", "client|unpause", "cluster|addslots",
    "cluster|bumpepoch", "cluster|count-failure-reports", "cluster|countkeysinslot", "cluster|delslots",
    "cluster|failover", "cluster|flushslots", "cluster|forget", "cluster|getkeysinslot", "cluster|help", "cluster|info",
    "cluster|keyslot", "cluster|meet", "cluster|myid", "cluster|nodes", "cluster|replicas", "cluster|replicate",
    "cluster|reset", "cluster|saveconfig", "cluster|set-config-epoch", "cluster|setslot", "cluster|slaves",
    "cluster|slots", "command|count", "command|getkeys", "command|help", "command|info", "config|get", "config|help",
    "config|resetstat", "config|rewrite", "config|set", "latency|doctor", "latency|graph", "latency|help",
    "latency|history", "latency|latest", "latency|reset", "memory|doctor", "memory|help", "memory|malloc-stats",
    "memory|purge", "memory|stats", "memory|usage", "module|help", "module|list", "module|load", "module|unload",
    "object|encoding", "object|freq", "object|help", "object|idletime", "object|refcount", "pubsub|channels",
    "pubsub|help", "pubsub|numpat", "pubsub|numsub", "script|debug", "script|exists", "script|flush", "script|help",
    "script|kill", "script|load", "slowlog|get", "slowlog|help", "slowlog|len", "slowlog|reset", "xgroup|create",
    "xgroup|createconsumer", "xgroup|delconsumer", "xgroup|destroy", "xgroup|help", "xgroup|setid", "xinfo|consumers",
    "xinfo|groups", "xinfo|help", "xinfo|stream",
];

/// What came later and is modelled. [`LATER`] has the others.
#[rustfmt::skip]
pub(super) const RECENT: &[(Since, &[&str])] = &[
    (Since::redis(7, 0), &[
        "client|no-evict", "cluster|addslotsrange", "cluster|delslotsrange", "cluster|links", "cluster|shards",
        "command|docs", "command|getkeysandflags", "command|list", "function|delete", "function|dump", "function|flush", "function|help",
        "function|kill", "function|list", "function|load", "function|restore", "function|stats",
        "pubsub|shardchannels", "pubsub|shardnumsub",
    ]),
    (Since::redis(7, 2), &["client|no-touch", "client|setinfo", "cluster|myshardid"]),
    (Since::redis(8, 2).and_valkey(8, 0), &["cluster|slot-stats"]),
    (Since::redis(8, 4), &["cluster|migration"]),
    (Since::redis(8, 4).and_valkey(9, 0), &["cluster|syncslots"]),
    (Since::valkey(8, 0), &["client|capa"]),
    (Since::valkey(9, 0), &[
        "cluster|cancelslotmigrations", "cluster|flushslot", "cluster|getslotmigrations", "cluster|migrateslots",
    ]),
];

/// The names of all subcommands that a release has.
pub(super) fn names(release: Release) -> impl Iterator<Item = &'static str> {
    let later = RECENT.iter().chain(LATER).filter(move |(since, _)| since.is_in(release));
    let later = later.flat_map(|(_, names)| names.iter().filter(|name| name.contains('|')));
    OLD.iter().chain(later).copied()
}

/// The name of the subcommand that these words begin with, if a release has it.
pub(super) fn find(args: &[Vec<u8>], release: Release) -> Option<&'static str> {
    let [command, subcommand, ..] = args else { return None };
    names(release).find(|name| is_name(name, command, subcommand))
}

/// What CLIENT LIST calls a command: its subcommand, if it has some.
pub(super) fn called(spec: &Spec, args: &[Vec<u8>], release: Release) -> &'static str {
    const CONTAINERS: [&str; 7] =
        ["client", "cluster", "command", "config", "object", "pubsub", "slowlog"];
    let has_some = CONTAINERS.contains(&spec.name);
    has_some.then(|| find(args, release)).flatten().unwrap_or(spec.name)
}

/// Whether two words are a command and a subcommand of this name, in any case.
pub(super) fn is_name(name: &str, command: &[u8], subcommand: &[u8]) -> bool {
    let Some((container, [b'|', name @ ..])) = name.as_bytes().split_at_checked(command.len())
    else {
        return false;
    };
    subcommand.eq_ignore_ascii_case(name) && command.eq_ignore_ascii_case(container)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subcommand_is_known_from_its_first_release_on() {
        let find = |text: &str, release| {
            let words: Vec<Vec<u8>> = text.split(' ').map(|word| word.into()).collect();
            find(&words, release)
        };
        let (old, new) = (Release::Redis(7, 0, 15), Release::Valkey(9, 1, 2));
        assert_eq!(find("Cluster MYID", old), Some("cluster|myid"));
        assert_eq!(find("cluster myshardid", old), None);
        assert_eq!(find("cluster myshardid", new), Some("cluster|myshardid"));
        assert_eq!(find("cluster migrateslots", new), Some("cluster|migrateslots"));
        assert_eq!((find("get key", new), find("cluster", new)), (None, None));
    }

    #[test]
    fn there_are_as_many_as_command_list_tells() {
        let count = |release| names(release).count();
        assert_eq!(count(Release::Redis(7, 0, 15)), 126);
        assert_eq!(count(Release::Valkey(8, 1, 8)), 137 - 4, "and those of COMMANDLOG");
    }
}
