//! End-to-end tests for atomic slot migration.

mod jobs;
mod tasks;

use crate::lab::Lab;
use sim_core::{Reply, Version};

/// The slot of `{b}`, which belongs to node 0.
const SLOT: usize = 3_300;
const KEYS: i64 = 10;

/// Returns a cluster with three masters (0-2), three replicas (3-5) and ten keys in `SLOT`.
fn cluster(version: &str) -> Lab {
    let mut lab = Lab::formed(3, 3, 3_000);
    lab.set_version(Version::named(version).expect("the version should be known"));
    (0..6).for_each(|node| lab.node(node).bus.init_shards());
    lab.run(4_000);
    for key in 0..KEYS {
        assert_eq!(lab.ask(0, &format!("SET {{b}}{key} old")), Reply::ok());
    }
    lab.run(1_000);
    lab.clear_records();
    lab
}

/// Makes every node take 100 ms to save each key.
fn slow_down(lab: &mut Lab) {
    (0..6).for_each(|node| lab.node(node).config.rdb_key_save_delay = 100_000);
}

/// Returns the value of the field `name` for each migration that `command` lists.
fn listed(lab: &mut Lab, node: usize, command: &str, name: &str) -> Vec<String> {
    let Reply::Array(all) = lab.ask(node, command) else { panic!("expected an array") };
    all.iter().map(|one| field(one, name)).collect()
}

fn field(migration: &Reply, name: &str) -> String {
    let Reply::Array(fields) = migration else { panic!("{migration:?}") };
    let at =
        fields.iter().position(|field| field.text() == Some(name)).expect("the field should exist");
    match &fields[at + 1] {
        Reply::Int(number) => number.to_string(),
        value => value.text().expect("the value should be a string").to_owned(),
    }
}

fn keys_at(lab: &mut Lab, nodes: [usize; 4]) -> [i64; 4] {
    nodes.map(|node| match lab.ask(node, &format!("CLUSTER COUNTKEYSINSLOT {SLOT}")) {
        Reply::Int(keys) => keys,
        other => panic!("{other:?}"),
    })
}
