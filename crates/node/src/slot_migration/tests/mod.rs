//! Whole migrations between a few nodes.

mod jobs;
mod tasks;

use crate::lab::Lab;
use sim_store::resp::Reply;
use sim_store::rules::Version;

/// The slot of `{b}`, which belongs to node 0.
const SLOT: usize = 3_300;
const KEYS: i64 = 10;

/// Masters 0, 1 and 2 with replicas 3, 4 and 5. There are ten keys in the slot.
fn cluster(version: &str) -> Lab {
    let mut lab = Lab::formed(3, 3, 3_000);
    lab.follow_version(Version::named(version).expect("a version"));
    (0..6).for_each(|node| lab.node(node).bus.found_shards());
    lab.run(4_000);
    for key in 0..KEYS {
        assert_eq!(lab.ask(0, &format!("SET {{b}}{key} old")), Reply::ok());
    }
    lab.run(1_000);
    lab.forget_records();
    lab
}

/// Lets a source need a tenth of a second for each key.
fn slow_down(lab: &mut Lab) {
    (0..6).for_each(|node| lab.node(node).config.rdb_key_save_delay = 100_000);
}

/// A field of all migrations that a command lists.
fn listed(lab: &mut Lab, node: usize, command: &str, name: &str) -> Vec<String> {
    let Reply::Array(all) = lab.ask(node, command) else { panic!("a list") };
    all.iter().map(|one| field(one, name)).collect()
}

fn field(migration: &Reply, name: &str) -> String {
    let Reply::Array(fields) = migration else { panic!("{migration:?}") };
    let at = fields.iter().position(|field| field.text() == Some(name)).expect("a field");
    match &fields[at + 1] {
        Reply::Int(number) => number.to_string(),
        value => value.text().expect("a text").to_owned(),
    }
}

fn keys_at(lab: &mut Lab, nodes: [usize; 4]) -> [i64; 4] {
    nodes.map(|node| match lab.ask(node, &format!("CLUSTER COUNTKEYSINSLOT {SLOT}")) {
        Reply::Int(keys) => keys,
        other => panic!("{other:?}"),
    })
}
