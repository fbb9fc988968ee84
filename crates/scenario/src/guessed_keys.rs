//! Hints for keys that scenarios lack, but that a new user is likely to try. Several of them exist
//! in another table or in redis.conf with a different meaning, so moving them would not help.

/// The name under which the keys before the first table are listed.
pub(crate) const TOP_LEVEL: &str = "";

struct KeyHint {
    tables: &'static [&'static str],
    keys: &'static [&'static str],
    hint: &'static str,
}

const KEY_HINTS: &[KeyHint] = &[
    KeyHint {
        tables: &[TOP_LEVEL, "cluster"],
        keys: &["port", "ports", "base-port", "start-port"],
        hint: "set `first-port` in `[cluster]`; its nodes get consecutive ports",
    },
    KeyHint {
        tables: &["cluster"],
        keys: &["name"],
        hint: "name the nodes with `names`, or the scenario with `title` at the top of the file",
    },
    KeyHint {
        tables: &[TOP_LEVEL, "cluster", "test", "script"],
        keys: &["name", "description"],
        hint: "describe the scenario with `title`, at the top of the file",
    },
    KeyHint {
        tables: &["node"],
        keys: &["label", "alias", "container", "pod", "hostname"],
        hint: "set `name`, which steps can use instead of the port",
    },
    KeyHint { tables: &["node"], keys: &["address", "addr"], hint: "set `ip` and `port`" },
    KeyHint {
        tables: &["node"],
        keys: &[
            "replicaof",
            "replica-of",
            "slaveof",
            "slave-of",
            "master",
            "primary",
            "replica",
            "replicas",
            "role",
        ],
        hint: "roles follow the order of the ports in `[cluster]`; to choose a replica's master, \
               add a step such as `on 7003 cluster replicate 7001`, or see `sim help placement`",
    },
    KeyHint {
        tables: &["cluster", "node"],
        keys: &["slots"],
        hint: "set `nodes` in `[cluster]` to a listing with these slots, or assign them to an empty \
               node with a step such as `on 7000 cluster addslots 0`",
    },
    KeyHint {
        tables: &["cluster"],
        keys: &["host", "hosts", "ip", "ips"],
        hint: "set `addresses`, as in `addresses = \"10.0.0.{1..6}:6379\"`, or `host` in a \
               `[[node]]` with `member = true`; see `sim help placement`",
    },
    KeyHint {
        tables: &["cluster"],
        keys: &["zone"],
        hint: "set `zones`, as in `zones = [\"a\", \"b\", \"c\"]`",
    },
    KeyHint {
        tables: &[TOP_LEVEL, "cluster"],
        keys: &["server", "image"],
        hint: "set `version` in `[cluster]`; `sim versions` lists the choices",
    },
    KeyHint {
        tables: &["cluster", "node", "network"],
        keys: &["timeout"],
        hint: "for the node timeout, set `cluster-node-timeout` in `[config]`",
    },
    KeyHint {
        tables: &[TOP_LEVEL, "test", "script"],
        keys: &["timeout", "duration"],
        hint: "set `limit` at the top of the file for the length of the run, or \
               `cluster-node-timeout` in `[config]` for the node timeout",
    },
    KeyHint {
        tables: &[TOP_LEVEL, "cluster", "node"],
        keys: &["password"],
        hint: "set `requirepass` and `masterauth` in `[config]`",
    },
    KeyHint {
        tables: &["cluster"],
        keys: &["started", "running"],
        hint: "set `formed = true` to begin with a running cluster",
    },
    KeyHint {
        tables: &["node"],
        keys: &["start", "started", "running"],
        hint: "start or stop a node with a step, such as `start 7006` or `kill 7000`",
    },
    KeyHint {
        tables: &["workload"],
        keys: &["start"],
        hint: "set `started`, or add the step `start workload NAME`",
    },
    KeyHint {
        tables: &["workload"],
        keys: &["host", "ip", "port", "node", "nodes", "zone"],
        hint: "the clients discover the nodes themselves; `beside` ties them to one in a partition",
    },
    KeyHint {
        tables: &["host"],
        keys: &["name", "ip", "zone", "nodes"],
        hint: "`[host]` applies to all machines; to place nodes on hosts, see `sim help placement`",
    },
    KeyHint { tables: &["disk"], keys: &["latency"], hint: "set `write-takes` and `sync-takes`" },
    KeyHint {
        tables: &["script"],
        keys: &["command", "commands", "wait"],
        hint: "commands and waits are items of `steps`",
    },
    KeyHint {
        tables: &[TOP_LEVEL, "test"],
        keys: &["seeds"],
        hint: "set one `seed` at the top of the file, or pass a range, as in `sim test --seeds 0..99`",
    },
];

/// Returns the hint for an unknown key in a table of a scenario, if it is a common guess.
pub(crate) fn hint(table: &str, key: &str) -> Option<&'static str> {
    let key = key.replace('_', "-");
    let hint = KEY_HINTS
        .iter()
        .find(|hint| hint.tables.contains(&table) && hint.keys.contains(&key.as_str()))?;
    Some(hint.hint)
}
