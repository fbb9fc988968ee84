//! Tests for what a node saves and what survives a restart.

use super::*;
use crate::config::Config;
use crate::effect::{Exit, Input};
use crate::lab::{CLIENT, Lab};
use crate::process::{Disk, Termination};

fn alone(settings: &[(&str, &str)], found: Option<Keyspace>) -> Lab {
    let mut config = Config::default();
    for (name, value) in settings {
        config.set(name, value).unwrap();
    }
    let disk = |_| Disk { keys: found.clone(), ..Disk::default() };
    let mut lab = Lab::start(1, disk, config);
    let slots: Vec<String> = (0..16_384).map(|slot| slot.to_string()).collect();
    lab.ask(0, &format!("CLUSTER ADDSLOTS {}", slots.join(" ")));
    lab.run(6_000);
    assert!(lab.node(0).bus.state_ok);
    lab
}

fn after(mut lab: Lab, termination: Termination) -> Vec<String> {
    let keys = lab.nodes[0].take().unwrap().surviving_keys(termination).unwrap_or_default();
    keys.iter().map(|(key, _)| String::from_utf8_lossy(key).into_owned()).collect()
}

#[test]
fn with_an_append_only_file_everything_survives_a_kill() {
    let mut lab = alone(&[("appendonly", "yes"), ("save", "")], None);
    lab.ask(0, "SET k v");
    assert_eq!(after(lab, Termination::Killed), ["k"]);
}

#[test]
fn without_aof_only_saved_keys_survive_a_kill() {
    let mut lab = alone(&[], None);
    lab.ask(0, "SET saved v");
    lab.ask(0, "SAVE");
    lab.ask(0, "SET lost v");
    assert_eq!(after(lab, Termination::Killed), ["saved"]);
}

#[test]
fn a_shutdown_saves_if_there_are_save_points_b_1() {
    for (save, saved) in [("3600 1", vec!["k"]), ("", vec![])] {
        let mut lab = alone(&[("save", save)], None);
        lab.ask(0, "SET k v");
        lab.act(0, |node, ctx| _ = node.shutdown_cron(ctx));
        let line = "Saving the final RDB snapshot before exiting.";
        assert_eq!(lab.logged(0, line), !saved.is_empty());
        assert!(lab.logged(0, "Redis is now ready to exit, bye bye..."));
        assert_eq!(lab.exits, [(0, Exit::Shutdown)]);
        assert_eq!(after(lab, Termination::Shutdown), saved);
    }
}

#[test]
fn shutdown_save_option_overrides_config_b_1() {
    for (what, save, saved) in [("nosave", "3600 1", vec![]), ("save", "", vec!["k"])] {
        let mut lab = alone(&[("save", save)], None);
        lab.ask(0, "SET k v");
        lab.input(0, Input::Command(CLIENT, args(["shutdown", what]).into()));
        assert_eq!(after(lab, Termination::Shutdown), saved);
    }
}

#[test]
fn a_save_point_is_checked_at_each_tick() {
    let mut lab = alone(&[("save", "2 2")], None);
    lab.ask(0, "SET a v");
    lab.run(4_000);
    assert!(!lab.logged(0, "2 changes in 2 seconds. Saving..."));
    lab.ask(0, "SET b v");
    lab.run(300);
    assert!(lab.logged(0, "2 changes in 2 seconds. Saving..."));
    assert!(lab.logged(0, "Background saving terminated with success"));
    assert_eq!(lab.node(0).server.storage.dirty, 0);
    assert_eq!(after(lab, Termination::Killed), ["b", "a"], "keys should be in slot order");
}

#[test]
fn flushall_empties_the_file_too_if_there_are_save_points() {
    for (save, left) in [("3600 1", vec![]), ("", vec!["k"])] {
        let mut lab = alone(&[("save", save)], None);
        lab.ask(0, "SET k v");
        lab.ask(0, "SAVE");
        lab.ask(0, "FLUSHALL");
        assert_eq!(after(lab, Termination::Killed), left);
    }
}

#[test]
fn restart_loads_only_unexpired_keys_13_3_11() {
    let mut found = Keyspace::default();
    let now = crate::lab::START_TIME;
    found.saved_at = Some(now.secs() - 7);
    found.insert_string(b"k", b"v");
    found.insert_string(b"dead", b"v");
    found.set_expiry(b"dead", Some(Millis(now.millis().0 - 1)));
    let mut lab =
        Lab::start(1, |_| Disk { keys: Some(found.clone()), ..Disk::default() }, Config::default());
    for line in [
        "Loading RDB produced by version 6.2.3",
        "RDB age 7 seconds",
        "DB loaded from disk: 0.000 seconds",
        "I have keys for unassigned slot 7629. Taking responsibility for it.",
    ] {
        assert!(lab.logged(0, line), "{line}: {:#?}", lab.lines);
    }
    assert_eq!(lab.node(0).keys.len(), 1);
    assert_eq!(after(lab, Termination::Killed), ["k", "dead"], "the file should be unchanged");
}

#[test]
fn modified_string_stays_raw_until_rewritten_or_loaded() {
    let mut lab = alone(&[], None);
    let encoding = |lab: &mut Lab, key: &str| {
        let reply = lab.ask(0, &format!("OBJECT ENCODING {key}"));
        reply.text().unwrap().to_owned()
    };
    for words in ["SET {k}a 1", "APPEND {k}a 0", "SETRANGE {k}b 5 x", "APPEND {k}c 7"] {
        lab.ask(0, words);
    }
    let all: Vec<String> =
        ["{k}a", "{k}b", "{k}c"].iter().map(|key| encoding(&mut lab, key)).collect();
    assert_eq!(all, ["raw", "raw", "int"]);
    assert_eq!(lab.ask(0, "OBJECT REFCOUNT {k}a"), sim_core::Reply::Int(1));
    lab.ask(0, "RENAME {k}a {k}d");
    assert_eq!(encoding(&mut lab, "{k}d"), "raw");
    assert_eq!(lab.node(0).keys.after_load().get(b"{k}d").unwrap().encoding(), "int");
    lab.ask(0, "INCR {k}d");
    assert_eq!(encoding(&mut lab, "{k}d"), "int");
}

#[test]
fn keys_expire_at_next_cron() {
    let mut lab = alone(&[], None);
    lab.ask(0, "SET k v PX 50");
    lab.run(200);
    assert!(lab.node(0).keys.is_empty());
    assert_eq!(lab.node(0).server.stats.expired, 1);
}

#[test]
fn replica_without_master_does_not_expire_keys() {
    let mut lab = Lab::formed(2, 1, 15_000);
    let now = lab.now.millis();
    let replica = lab.node(2);
    assert!(!replica.bus.is_master());
    replica.replication.master = None;
    replica.keys.insert_string(b"k", b"v");
    replica.keys.set_expiry(b"k", Some(Millis(now.0 - 1)));
    lab.act(2, |node, ctx| node.active_expire(ctx));
    assert_eq!(lab.node(2).keys.len(), 1);
    lab.act(0, |node, _| {
        node.keys.insert_string(b"k", b"v");
        node.keys.set_expiry(b"k", Some(Millis(now.0 - 1)));
    });
    lab.act(0, |node, ctx| node.active_expire(ctx));
    assert!(lab.node(0).keys.is_empty(), "a master should expire the key");
}

#[test]
fn debug_set_active_expire_disables_expiry() {
    let mut lab = alone(&[], None);
    lab.ask(0, "DEBUG SET-ACTIVE-EXPIRE 0");
    lab.ask(0, "SET k v PX 50");
    lab.run(200);
    assert_eq!(lab.node(0).keys.len(), 1);
    lab.ask(0, "DEBUG SET-ACTIVE-EXPIRE 1");
    lab.run(200);
    assert!(lab.node(0).keys.is_empty());
}
