//! Hash field expiry in a cluster.

use crate::lab::Lab;
use sim_core::{Reply, Version};

#[test]
fn field_expiry_is_replicated_and_deletes_empty_hash() {
    let mut lab = Lab::formed(3, 3, 15_000);
    lab.set_version(Version::named("redis-8.2").unwrap());
    lab.run(4_000);
    lab.ask(0, "HSET {b} a 1 c 2");
    lab.ask(0, "HPEXPIRE {b} 500 FIELDS 1 a");
    lab.ask(3, "READONLY");
    let ttl = lab.ask(3, "HPTTL {b} FIELDS 1 a");
    std::assert_matches!(&ttl, Reply::Array(it) if matches!(it[0], Reply::Int(1..=500)));
    lab.run(1_000);
    assert_eq!(lab.ask(3, "HGETALL {b}"), Reply::Array(vec![Reply::bulk("c"), Reply::bulk("2")]));
    lab.ask(0, "HPEXPIRE {b} 500 FIELDS 1 c");
    lab.run(1_000);
    assert_eq!((lab.node(0).keys.len(), lab.node(3).keys.len()), (0, 0));
    let offsets = [0, 3].map(|node| lab.node(node).replication.history.offset);
    assert_eq!(offsets[0], offsets[1]);
}

#[test]
fn field_ttls_survive_dump_and_restore() {
    let mut lab = Lab::formed(3, 0, 15_000);
    lab.set_version(Version::named("valkey-9.1").unwrap());
    lab.run(4_000);
    lab.ask(0, "HSET {b} a 1 c 2");
    lab.ask(0, "HPEXPIREAT {b} 4000000000123 FIELDS 1 a");
    let Reply::Bulk(dump) = lab.ask(0, "DUMP {b}") else { panic!("expected a payload") };
    let restore = [b"RESTORE".to_vec(), b"{b}2".to_vec(), b"0".to_vec(), dump];
    assert_eq!(lab.ask_as(0, crate::lab::CLIENT, restore.to_vec()), Reply::ok());
    let times = lab.ask(0, "HPEXPIRETIME {b}2 FIELDS 2 a c");
    assert_eq!(times, Reply::Array(vec![Reply::Int(4_000_000_000_123), Reply::Int(-1)]));
}
