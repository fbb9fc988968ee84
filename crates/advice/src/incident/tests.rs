use super::chunks::{ChunkKind, LineChunks};
use super::*;

const MASTER: &str = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";
const VOTER: &str = "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb";

/// Formats messages that a node with this role logs at the given seconds.
fn lines(role: char, messages: &[(u32, &str)]) -> String {
    let mut text = String::new();
    for (second, message) in messages {
        text += &format!("1:{role} 04 May 2026 03:12:{second:02}.000 * {message}\n");
    }
    text
}

fn read(files: &[String]) -> LogReader {
    let mut reader = LogReader::default();
    for (index, text) in files.iter().enumerate() {
        reader.read(&format!("node{index}.log"), &mut text.as_bytes(), 1 << 16).unwrap();
    }
    reader
}

fn only_incident(files: &[String]) -> LoggedIncident {
    let mut analysis = LogAnalysis::of(read(files), None, &[]).unwrap();
    assert_eq!(analysis.incidents.len(), 1, "{analysis:#?}");
    analysis.incidents.remove(0)
}

/// Returns the log of a replica whose master exits at second 10, and is flagged at second 25.
fn replica_log(sequel: &[(u32, &str)]) -> String {
    let fail = format!("FAIL message received from {VOTER} about {MASTER}");
    let failure = [
        (10, "Connection with master lost."),
        (10, "Connecting to MASTER 10.0.0.1:6379"),
        (10, "Error condition on socket for SYNC: Connection refused"),
        (25, &fail),
        (25, "Cluster state changed: fail"),
    ];
    lines('S', &failure) + &lines('S', sequel)
}

#[test]
fn the_replicas_log_decides_the_outcome() {
    let election = (26, "Starting a failover election for epoch 7.");
    let won = (26, "Failover election won: I'm the new master.");
    let expired = (56, "Currently unable to failover: Failover attempt expired.");
    let too_old = (45, "Currently unable to failover: Disconnected from master for too long.");
    let idle = (50, "Connecting to MASTER 10.0.0.1:6379");

    for (sequel, outcome) in [
        (vec![election, won], FailoverOutcome::Promoted),
        (vec![election, expired], FailoverOutcome::NoVotes),
        (vec![election], FailoverOutcome::Unknown),
        (vec![too_old], FailoverOutcome::DataTooOld),
        (vec![idle], FailoverOutcome::NoFailover),
    ] {
        let incident = only_incident(&[replica_log(&sequel)]);
        assert_eq!(incident.outcome, outcome);
        assert_eq!(incident.cause, FailureCause::Exited);
        assert_eq!(incident.flagged_at, Some(incident.at + 15_000));
    }
}

#[test]
fn the_masters_log_decides_the_cause() {
    let myself = format!("Node configuration loaded, I'm {MASTER}");
    let startup = lines('M', &[(0, &myself), (0, "Ready to accept connections")]);

    for (ending, cause) in [
        (lines('M', &[(10, "User requested shutdown...")]), FailureCause::Stopped),
        (lines('M', &[(10, "Redis 7.2.4 crashed by signal: 11")]), FailureCause::CrashReport),
        (String::new(), FailureCause::Killed),
        ("[...]\n".to_owned(), FailureCause::Exited),
    ] {
        let incident = only_incident(&[startup.clone() + &ending, replica_log(&[])]);
        assert_eq!(incident.cause, cause);
    }
}

#[test]
fn a_shared_fail_flag_corrects_a_skewed_clock() {
    let fail = format!("Marking node {MASTER} as failing (quorum reached).");
    let files = [lines('M', &[(32, &fail)]), lines('M', &[(25, &fail)]), replica_log(&[])];

    let analysis = LogAnalysis::of(read(&files), None, &[]).unwrap();
    let shifts: Vec<i64> = analysis.logs.iter().map(|log| log.shift).collect();
    assert_eq!(shifts, [-7_000, 0, 0]);
}

#[test]
fn concatenated_logs_are_split_where_time_jumps_back() {
    let logs = log::assemble(read(&[replica_log(&[]).repeat(2)]).sources);
    let names: Vec<&str> = logs.iter().map(|log| log.name.as_str()).collect();
    assert_eq!(names, ["node0.log@1", "node0.log@6"]);
}

#[test]
fn lines_without_a_year_stay_in_order_across_new_year() {
    let text = "1:M 31 Dec 23:59:59.000 # Cluster state changed: fail\n\
                1:M 01 Jan 00:00:01.000 # Cluster state changed: ok\n";
    let mut sources = read(&[text.to_owned()]).sources;

    order::normalise(&mut sources);
    assert_eq!(sources[0].entries[1].at - sources[0].entries[0].at, 2_000);
}

#[test]
fn a_collectors_prefix_names_the_source() {
    for (prefix, label) in [
        ("[pod/redis-0/redis] ", "redis-0"),
        ("redis-1  | ", "redis-1"),
        ("7000.log:12:", "7000.log"),
        ("10.0.0.1: ", "10.0.0.1"),
        ("May 04 03:12:21 db1 redis[7]: ", "db1 redis"),
        ("2026-05-04T03:12:21Z stdout F ", ""),
    ] {
        let text = format!("{prefix}1:M 04 May 2026 03:12:21.410 * Ready");
        let record = sim_runner::log_line::parse(&text).unwrap();
        assert_eq!(record.label, label);
        assert_eq!(record.message, "Ready");
    }
}

#[test]
fn chunks_end_at_any_terminator_or_at_the_size_limit() {
    use ChunkKind::{Line, Overflow, Terminator};
    let text = format!("a\r\nb\r{}\nc", "x".repeat(9_000));
    let mut input = text.as_bytes();

    let mut chunks = LineChunks::default();
    let kinds: Vec<_> = std::iter::from_fn(|| chunks.advance(&mut input).unwrap()).collect();
    assert_eq!(kinds, [Line, Terminator, Line, Line, Overflow, Line]);
    assert!(chunks.is_mid_line);
}
