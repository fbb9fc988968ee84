//! Tests for replication from a master that requires a password.

use crate::config::Config;
use crate::lab::{Lab, endpoint};
use crate::process::Disk;
use crate::replication::tests::{log_since, masked};

/// Sets `masterauth` to `password` and replicates a master whose password is `sesame`. Returns the
/// replica's log lines and whether it connected.
fn follow(password: &str) -> (Vec<String>, bool) {
    let mut lab = Lab::start(2, |_| Disk::default(), Config::default());
    lab.ask(1, &format!("CONFIG SET masterauth {password}"));
    lab.ask(0, "CONFIG SET requirepass sesame");
    let from = lab.lines.len();
    lab.act(1, |node, ctx| node.set_master(ctx, endpoint(0)));
    lab.run(900);
    let lines = masked(&log_since(&lab, 1, from));
    lab.run(10_000);
    (lines, lab.node(1).replication.upstream.is_connected())
}

#[test]
fn a_replica_with_the_right_password_follows_its_master() {
    let (lines, follows) = follow("sesame");
    assert!(follows, "{lines:#?}");
}

#[test]
fn a_replica_with_a_wrong_password_is_refused() {
    let (lines, follows) = follow("simsim");
    let refused = "S Unable to AUTH to MASTER: -WRONGPASS invalid username-password pair or user is disabled.";
    assert!(lines.iter().any(|line| line == refused), "{lines:#?}");
    assert!(!follows);
}

#[test]
fn replica_without_password_is_refused() {
    let (lines, follows) = follow("");
    let at = lines.iter().position(|line| line.starts_with("S Master replied to PING"));
    let first = at.unwrap_or_else(|| panic!("{lines:#?}"));
    let expected = [
        "S Master replied to PING, replication can continue...",
        "S (Non critical) Master does not understand REPLCONF listening-port: -NOAUTH Authentication required.",
        "S (Non critical) Master does not understand REPLCONF capa: -NOAUTH Authentication required.",
        "S Trying a partial resynchronization (request ID:1).",
        "S Unexpected reply to PSYNC from master: -NOAUTH Authentication required.",
        "S Retrying with SYNC...",
        "S MASTER aborted replication with an error: NOAUTH Authentication required.",
    ];
    assert_eq!(lines[first..first + expected.len()], expected);
    assert!(!follows);
}
