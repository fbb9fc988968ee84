//! The names of the fields in CLUSTER INFO and INFO.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use sim_core::SLOTS;
use sim_node::COUNTERS;

/// The INFO fields of all modelled versions. A test checks this list against the nodes' output.
static INFO_FIELDS: LazyLock<BTreeSet<&str>> =
    LazyLock::new(|| include_str!("info_fields.txt").split_ascii_whitespace().collect());

/// Terms from CLUSTER NODES and the cluster specification that are not fields of INFO or CLUSTER
/// INFO.
const TERMS: [&str; 10] = [
    "state",
    "flags",
    "slots",
    "epoch",
    "currentepoch",
    "current-epoch",
    "configepoch",
    "config-epoch",
    "config_epoch",
    "cluster_state",
];

/// The numeric fields of CLUSTER INFO, each with its maximum value.
pub(super) static CLUSTER_INFO: LazyLock<Vec<(String, u64)>> = LazyLock::new(|| {
    let slots = ["assigned", "ok", "pfail", "fail"]
        .map(|kind| (format!("cluster_slots_{kind}"), u64::from(SLOTS)));
    let others = ["known_nodes", "size", "current_epoch", "my_epoch"]
        .map(|name| (format!("cluster_{name}"), u64::MAX));
    let messages = ["sent", "received"].into_iter().flat_map(|direction| {
        let kinds = COUNTERS.iter().map(|name| format!("{name}_"));
        let kinds = kinds.chain([String::new()]);
        kinds.map(move |kind| (format!("cluster_stats_messages_{kind}{direction}"), u64::MAX))
    });
    slots.into_iter().chain(others).chain(messages).collect()
});

/// Returns true if `name` is a numeric CLUSTER INFO field.
pub(crate) fn is_counter(name: &str) -> bool {
    CLUSTER_INFO.iter().any(|(known, _)| known == name)
}

/// Returns true if `name` is a CLUSTER INFO field without its `cluster_` prefix. `size` is excluded
/// because it is a plausible key name.
pub(crate) fn is_short_counter(name: &str) -> bool {
    name.contains('_') && is_counter(&format!("cluster_{name}"))
}

/// Returns true if `name` is an INFO field.
pub(crate) fn is_info_field(name: &str) -> bool {
    // A master has a line for each replica: `slave0`, `slave1`.
    let is_replica = name.strip_prefix("slave").is_some_and(|number| number.parse::<u8>().is_ok());
    is_replica || name == "cluster_enabled" || INFO_FIELDS.contains(name)
}

/// Returns true if `name` looks like a node field, and therefore must be quoted to be used as a
/// key.
pub(crate) fn is_reserved(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    TERMS.contains(&name.as_str())
        || name.starts_with("cluster_")
        || is_short_counter(&name)
        || is_info_field(&name)
}

/// Returns true if `name` is an INFO field that is also a plausible key name, such as `os`. For
/// backwards compatibility, such names are parsed as keys.
pub(crate) fn is_likely_key(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    is_info_field(&name) && !name.contains('_') && name != "role"
}
