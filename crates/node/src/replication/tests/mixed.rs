//! Tests for a replica that runs another release than its master. The errors and counters were
//! taken from real servers.

use crate::lab::{Lab, endpoint};
use crate::replication::tests::{converged, log_since, offsets, write};
use sim_core::{Reply, Version};

const REPLICA: usize = 3;

fn set_version(lab: &mut Lab, node: usize, name: &str) {
    let version = Version::named(name).unwrap();
    lab.node(node).config.version = version;
    lab.node(node).bus.rules.version = version;
}

fn mixed(master: &str, replica: &str) -> Lab {
    let mut lab = converged();
    set_version(&mut lab, 0, master);
    set_version(&mut lab, REPLICA, replica);
    lab.ask(0, "SET {b}first v");
    lab
}

/// Runs commands on the master, and returns the errors that the replica logs for them.
fn errors_after(lab: &mut Lab, commands: &[&str]) -> Vec<String> {
    let from = lab.lines.len();
    for command in commands {
        assert_eq!(lab.ask(0, command).error(), None, "{command}");
    }
    assert_eq!(offsets(lab, &[REPLICA]), offsets(lab, &[0]));

    let lines = log_since(lab, REPLICA, from);
    let prefix = "S == CRITICAL == This replica is sending an error to its ";
    lines.iter().filter_map(|line| Some(line.strip_prefix(prefix)?.to_owned())).collect()
}

fn has_info(lab: &mut Lab, text: &str) -> bool {
    lab.ask(REPLICA, "INFO everything").text().unwrap().contains(text)
}

#[test]
fn an_unknown_command_is_skipped_counted_and_logged() {
    let mut lab = mixed("valkey-9.1", "valkey-8.1");
    let errors = errors_after(&mut lab, &["HSETEX {b}h FIELDS 1 f v", "SET {b}next v"]);
    assert_eq!(
        errors,
        ["primary: 'unknown command 'HSETEX', with args beginning with: '{b}h' 'FIELDS' '1' 'f' \
          'v' ' after processing the command '<unknown>'"]
    );
    assert!(
        log_since(&lab, REPLICA, 0).iter().any(|line| line.contains("hide-user-data-from-log"))
    );
    assert_eq!(lab.node(REPLICA).keys.len(), 2);
    assert!(has_info(&mut lab, "unexpected_error_replies:1\r"));
    assert!(has_info(&mut lab, "errorstat_ERR:count=1\r") && !has_info(&mut lab, "cmdstat_hsetex"));

    lab.ask(REPLICA, "CONFIG RESETSTAT");
    assert!(has_info(&mut lab, "unexpected_error_replies:0\r"));
}

#[test]
fn a_command_that_both_releases_have_is_executed() {
    let mut lab = mixed("valkey-9.1", "redis-8.2");
    assert_eq!(errors_after(&mut lab, &["HSETEX {b}h FIELDS 1 f v"]), [""; 0]);
    assert_eq!(lab.node(REPLICA).keys.len(), 2);
}

/// Returns true if the replica skips `command`, and false if it ends with its master's data.
fn skips(master: &str, replica: &str, setup: &[&str], command: &str) -> bool {
    let mut lab = mixed(master, replica);
    errors_after(&mut lab, setup);
    let before = lab.node(REPLICA).keys.clone();

    let is_skipped = !errors_after(&mut lab, &[command]).is_empty();
    let expected = if is_skipped { before } else { lab.node(0).keys.clone() };
    assert!(lab.node(REPLICA).keys == expected, "{master} to {replica}: {command}");
    is_skipped
}

const FIELD: &str = "HSET {b}h f 100";
const FIELD_TTL: &str = "HEXPIRE {b}h 100 FIELDS 1 f";
const FLOAT_INCREMENT: &str = "HINCRBYFLOAT {b}h f 25.5";

#[test]
fn redis_8_replicates_a_float_increment_as_hsetex() {
    assert!(skips("redis-8.2", "redis-7.4", &[FIELD], FLOAT_INCREMENT));
    assert!(!skips("redis-8.10", "redis-8.0", &[FIELD, FIELD_TTL], FLOAT_INCREMENT));
    assert!(!skips("redis-7.4", "redis-7.2", &[FIELD], FLOAT_INCREMENT));
    assert!(!skips("redis-7.4", "redis-8.2", &[FIELD, FIELD_TTL], FLOAT_INCREMENT));
}

#[test]
fn valkey_9_replicates_an_increment_as_hsetex_if_the_field_has_a_ttl() {
    for increment in [FLOAT_INCREMENT, "HINCRBY {b}h f 25"] {
        assert!(skips("valkey-9.0", "valkey-8.1", &[FIELD, FIELD_TTL], increment));
        assert!(!skips("valkey-9.0", "valkey-8.1", &[FIELD], increment));
        assert!(!skips("valkey-9.1", "valkey-9.0", &[FIELD, FIELD_TTL], increment));
    }
}

#[test]
fn set_keeps_its_comparison_unless_its_ttl_is_converted() {
    for (options, is_skipped) in [
        ("IFEQ v", true),
        ("IFEQ v GET KEEPTTL", true),
        ("IFEQ v PXAT 4000000000000", true),
        ("IFEQ v EX 100", false),
    ] {
        let command = format!("SET {{b}}first w {options}");
        assert_eq!(skips("valkey-8.1", "valkey-8.0", &[], &command), is_skipped, "{command}");
    }
    assert!(!skips("redis-8.10", "redis-8.6", &[], "SET {b}first w IFNE x GET"));
}

#[test]
fn set_with_pxat_keeps_nx_and_get_since_redis_7_2() {
    let command = "SET {b}new v NX GET PXAT 4000000000000";
    assert!(skips("redis-7.2", "6.2.14", &[], command));
    assert!(!skips("redis-7.0", "6.2.14", &[], command));
}

#[test]
fn expire_keeps_its_condition() {
    assert!(skips("redis-7.0", "6.2.14", &[], "EXPIRE {b}first 100 NX"));
    assert!(!skips("redis-7.0", "6.2.14", &[], "EXPIRE {b}first 100"));
    assert!(!skips("redis-7.2", "redis-7.0", &[], "EXPIRE {b}first 100 NX"));
}

#[test]
fn only_valkey_replicates_hgetdel_itself() {
    let command = "HGETDEL {b}h FIELDS 1 f";
    assert!(skips("valkey-9.1", "valkey-9.0", &[FIELD], command));
    assert!(!skips("valkey-9.1", "valkey-9.1", &[FIELD], command));
    assert!(!skips("redis-8.2", "redis-7.4", &[FIELD], command));
}

#[test]
fn an_unknown_command_aborts_its_transaction_and_nothing_reaches_the_aof() {
    let mut lab = mixed("redis-8.2", "redis-7.2");
    lab.ask(REPLICA, "CONFIG SET appendonly yes");
    lab.run(500);
    let size = lab.node(REPLICA).server.storage.append_only_size;

    let commands = ["MULTI", "SET {b}1 v", "HSETEX {b}h FIELDS 1 f v", "SET {b}2 v", "EXEC"];
    let errors = errors_after(&mut lab, &commands);
    assert_eq!(errors.len(), 2);
    assert_eq!(
        errors[1],
        "master: '-EXECABORT Transaction discarded because of previous errors.' after processing \
         the command 'exec'"
    );
    assert_eq!(lab.node(REPLICA).keys.len(), 1);
    assert_eq!(lab.node(REPLICA).server.storage.append_only_size, size);

    assert_eq!(errors_after(&mut lab, &["MULTI", "SET {b}1 v", "SET {b}2 v", "EXEC"]), [""; 0]);
    assert_eq!(lab.node(REPLICA).keys.len(), 3);
}

#[test]
fn an_unknown_option_fails_only_its_own_command() {
    let mut lab = mixed("redis-8.2", "redis-7.2");
    let bitop = "BITOP ONE {b}one {b}first";
    assert_eq!(
        errors_after(&mut lab, &[bitop]),
        ["master: '-ERR syntax error' after processing the command 'bitop'"]
    );
    assert_eq!(
        errors_after(&mut lab, &["MULTI", bitop, "SET {b}1 v", "EXEC"]),
        ["master: '-ERR syntax error' after processing the command 'exec'"]
    );
    assert_eq!(lab.node(REPLICA).keys.len(), 2);
    assert!(has_info(&mut lab, "failed_calls=2"));
}

#[test]
fn extra_arguments_are_rejected_by_the_old_arity() {
    let mut lab = mixed("redis-7.0", "6.2.14");
    assert_eq!(
        errors_after(&mut lab, &["XADD {b}s 1-1 f v", "XSETID {b}s 2-2 ENTRIESADDED 5"]),
        ["master: 'wrong number of arguments for 'xsetid' command' after processing the command \
          'xsetid'"]
    );
    assert!(has_info(&mut lab, "rejected_calls=1"));
}

#[test]
fn an_old_replica_refuses_setslot() {
    let mut lab = mixed("valkey-8.1", "redis-7.2");
    write(&mut lab, 0, "CLUSTER SETSLOT 0 STABLE");
    let line = "== CRITICAL == This replica is sending an error to its master: 'Please use SETSLOT \
                only with masters.' after processing the command 'cluster|setslot'";
    assert!(lab.logged(REPLICA, line));
}

#[test]
fn writes_after_a_refused_select_go_to_database_0() {
    let mut lab = mixed("valkey-9.1", "valkey-8.1");
    lab.node(0).config.set("cluster-databases", "4").unwrap();
    assert_eq!(
        errors_after(&mut lab, &["SELECT 1", "SET {b}1 v"]),
        ["primary: 'SELECT is not allowed in cluster mode' after processing the command 'select'"]
    );
    assert_eq!(lab.ask(REPLICA, "DBSIZE"), Reply::Int(2));
}

#[test]
fn a_rejected_command_is_forwarded_to_sub_replicas() {
    let mut lab = mixed("redis-8.2", "redis-7.2");
    set_version(&mut lab, 4, "redis-8.2");
    lab.act(4, |node, ctx| node.set_master(ctx, endpoint(REPLICA)));
    lab.run_until(10_000, |lab| lab.node(4).keys.len() == 1);

    errors_after(&mut lab, &["MULTI", "SET {b}1 v", "HSETEX {b}h FIELDS 1 f v", "EXEC"]);
    assert_eq!(lab.node(REPLICA).keys.len(), 1);
    assert_eq!(lab.node(4).keys.len(), 3);
    assert_eq!(offsets(&mut lab, &[4]), offsets(&mut lab, &[0]));
}

#[test]
fn a_command_behind_a_pause_is_rejected_once() {
    let mut lab = mixed("redis-8.2", "redis-7.2");
    lab.ask(REPLICA, "CLIENT PAUSE 500 WRITE");
    lab.ask(0, "SET {b}1 v");
    lab.ask(0, "HSETEX {b}h FIELDS 1 f v");
    assert!(has_info(&mut lab, "unexpected_error_replies:0\r"));

    lab.run(1_000);
    assert!(has_info(&mut lab, "unexpected_error_replies:1\r"));
    assert_eq!(offsets(&mut lab, &[REPLICA]), offsets(&mut lab, &[0]));
}
