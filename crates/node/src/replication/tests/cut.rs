//! Tests for losing the link to the master during the handshake (A.7, A.10).

use crate::effect::{Input, LinkEnd, LinkLoss};
use crate::lab::{Lab, endpoint, ip};
use crate::replication::upstream::{HandshakeStep, MasterLinkState};
use crate::wire::replication::ReplMessage;
use sim_core::Version;

use super::{log_since, masked};

/// Drops the link at the given handshake step. Returns the replica's log lines and final state.
fn cut(awaits: HandshakeStep, loss: LinkLoss) -> (Vec<String>, MasterLinkState) {
    cut_in(Version::default(), awaits, loss)
}

/// Like `cut`, with a replica that runs `version`.
fn cut_in(
    version: Version,
    awaits: HandshakeStep,
    loss: LinkLoss,
) -> (Vec<String>, MasterLinkState) {
    let mut lab = Lab::formed(3, 0, 2_000);
    lab.set_version(version);
    lab.run(3_000);
    // Isolate the replica, so that it receives only the messages injected below.
    lab.isolate(1);
    if awaits == HandshakeStep::Address {
        lab.ask(1, "CONFIG SET replica-announce-ip 10.0.0.99");
    }
    lab.act(1, |node, ctx| node.set_master(ctx, endpoint(0)));
    let link = lab.node(1).replication.upstream.link().unwrap();
    let end =
        LinkEnd { id: link, peer: None, local_ip: ip(1), remote_ip: ip(0), remote_port: 7_000 };
    lab.input(1, Input::ReplUp(end));
    let answers = match awaits {
        HandshakeStep::Ping | HandshakeStep::Auth => 0,
        HandshakeStep::ListeningPort => 1,
        HandshakeStep::Capabilities | HandshakeStep::Address => 2,
        HandshakeStep::Psync => 3,
        HandshakeStep::RdbChannel => 4,
    };
    for answer in ["PONG", "OK", "OK", "RDBCHANNELSYNC"].into_iter().take(answers) {
        lab.input(1, Input::ReplMessage(end, ReplMessage::Status(answer)));
    }
    let from = lab.lines.len();
    lab.input(1, Input::ReplLost(end, loss));
    (masked(&log_since(&lab, 1, from)), lab.node(1).replication.upstream.clone())
}

const PORT: &str = "S (Non critical) Master does not understand REPLCONF listening-port: -Reading \
                    from master: ";
const ADDRESS: &str =
    "S (Non critical) Master does not understand REPLCONF ip-address: -Reading from master: ";
const CAPA: &str =
    "S (Non critical) Master does not understand REPLCONF capa: -Reading from master: ";
const TRIES: &str = "S Trying a partial resynchronization (request ID:1).";
const UNEXPECTED: &str = "S Unexpected reply to PSYNC from master: -Reading from master: ";
const RESET: &str = "Connection reset by peer";
const NO_ERROR: &str = "Resource temporarily unavailable";

#[test]
fn read_error_is_taken_as_replconf_reply_a7() {
    for (awaits, first) in [
        (HandshakeStep::ListeningPort, Some(PORT)),
        (HandshakeStep::Address, Some(ADDRESS)),
        (HandshakeStep::Capabilities, None),
    ] {
        let (lines, upstream) = cut(awaits, LinkLoss::Reset);
        let first = first.map(|line| format!("{line}{RESET}"));
        let rest = [
            format!("{CAPA}{RESET}"),
            TRIES.to_owned(),
            "S Unable to send PSYNC to master: -Writing to master: Success".to_owned(),
            "S Sending command to master in replication handshake: Write error sending the PSYNC \
             command."
                .to_owned(),
        ];
        assert_eq!(lines, first.into_iter().chain(rest).collect::<Vec<_>>());
        assert_eq!(upstream, MasterLinkState::Waiting);
    }
}

#[test]
fn psync_is_still_written_after_clean_close_a7() {
    let (lines, upstream) = cut(HandshakeStep::ListeningPort, LinkLoss::Closed);
    assert_eq!(
        lines,
        [
            format!("{PORT}{NO_ERROR}"),
            format!("{CAPA}{NO_ERROR}"),
            TRIES.to_owned(),
            format!("{UNEXPECTED}{NO_ERROR}"),
            "S Discarding previously cached master state.".to_owned(),
            "S Retrying with SYNC...".to_owned(),
            "S I/O error writing to MASTER: Broken pipe".to_owned(),
        ]
    );
    assert_eq!(upstream, MasterLinkState::Waiting, "the next replication cron should retry");
}

#[test]
fn close_during_psync_reconnects_immediately_a10() {
    let (lines, upstream) = cut(HandshakeStep::Psync, LinkLoss::Closed);
    assert_eq!(
        lines,
        [
            format!("{UNEXPECTED}{NO_ERROR}"),
            "S Discarding previously cached master state.".to_owned(),
            "S Retrying with SYNC...".to_owned(),
            format!("S I/O error reading bulk count from MASTER: {NO_ERROR}"),
            "S Reconnecting to MASTER 10.0.0.1:7000 after failure".to_owned(),
            "S MASTER <-> REPLICA sync started".to_owned(),
        ]
    );
    std::assert_matches!(upstream, MasterLinkState::Connecting { .. });
    let (lines, upstream) = cut(HandshakeStep::Psync, LinkLoss::Reset);
    assert_eq!(lines.last().unwrap(), "S I/O error writing to MASTER: Broken pipe");
    assert_eq!(upstream, MasterLinkState::Waiting);
}

#[test]
fn switching_master_records_disconnect_time_8_2_2() {
    const YEAR: i64 = 365 * 24 * 3_600;
    let mut lab = Lab::formed(2, 2, 2_000);
    lab.run(4_000);
    let age = lab.act(2, |node, ctx| {
        node.set_master(ctx, endpoint(1));
        node.replication.seconds_since_contact(node.unix_now())
    });
    assert!(age < YEAR, "{age}");
}

#[test]
fn a_lost_answer_to_ping_ends_the_attempt_a7() {
    let (lines, upstream) = cut(HandshakeStep::Ping, LinkLoss::Reset);
    let line = format!("S Error reply to PING from master: '-Reading from master: {RESET}'");
    assert_eq!((lines, upstream), (vec![line], MasterLinkState::Waiting));
}

#[test]
fn later_versions_detect_missing_reply() {
    let lines = |version, awaits, loss| {
        let (lines, upstream) = cut_in(Version::named(version).unwrap(), awaits, loss);
        assert_eq!(upstream, MasterLinkState::Waiting);
        lines
    };
    let missing = |reason| format!("S Failed to read response from the server: {reason}");
    let during_handshake = "S Master did not respond to command during SYNC handshake".to_owned();
    let after_psync = "S Master did not reply to PSYNC, will try later".to_owned();
    for awaits in [HandshakeStep::Ping, HandshakeStep::Capabilities] {
        let logged = lines("redis-7.0", awaits, LinkLoss::Closed);
        assert_eq!(logged, [missing("Success"), during_handshake.clone()]);
        assert_eq!(lines("valkey-9.1", awaits, LinkLoss::Reset), [missing(RESET)]);
    }
    for awaits in [HandshakeStep::Psync, HandshakeStep::RdbChannel] {
        let logged = lines("redis-8.2", awaits, LinkLoss::Reset);
        assert_eq!(logged, [missing(RESET), after_psync.clone()]);
    }
}
