//! Faults of hosts, disks and clocks with real servers.

use crate::support::{
    CLUSTER, START_SECS, address, call, for_each_server, standalone, start, text, wait_for,
};
use sim_core::{Reply, Span, args};
use sim_engine::{Fault, FaultError, NodeNo};
use sim_servers::process::{ClientState, LockstepError, MachineStatus};

const NODE: NodeNo = NodeNo(0);

#[test]
#[ignore = "real servers"]
fn power_failure_loses_unsynced_writes_and_closes_nothing() {
    for_each_server(|server| {
        for (policy, keys) in [("always", 2), ("everysec", 1), ("no", 0)] {
            let c = &mut standalone(server, 1, &format!("appendonly yes\nappendfsync {policy}\n"));
            let client = c.connect(address(0), None).unwrap();
            assert_eq!(text(c, 0, "SET old 1"), "OK");
            // The first write after a pause is synced at once, and the next a second later.
            c.run_for(Span::secs(3)).unwrap();
            assert_eq!(text(c, 0, "SET old 2"), "OK");
            assert_eq!(text(c, 0, "SET new 1"), "OK");
            c.apply(&Fault::PowerOff(NODE)).unwrap();
            c.send(&client, &args(["PING"])).unwrap();
            c.run_for(Span::secs(1)).unwrap();
            assert_eq!(
                (c.status(NODE), c.client_state(&client)),
                (MachineStatus::PoweredOff, ClientState::Open)
            );
            start(c, 0);
            c.run_for(Span::secs(2)).unwrap();
            assert_eq!(c.client_state(&client), ClientState::Closed);
            assert_eq!(call(c, 0, "DBSIZE"), Reply::Int(keys), "{policy}");
        }
    });
}

#[test]
#[ignore = "real servers"]
fn disk_faults_change_the_identity_of_a_node() {
    for_each_server(|server| {
        let c = &mut standalone(server, 1, CLUSTER);
        let id = text(c, 0, "CLUSTER MYID");
        c.apply(&Fault::Snapshot(NODE)).unwrap();
        let refused = c.apply(&Fault::LoseDisk(NODE));
        std::assert_matches!(refused, Err(LockstepError::Fault(FaultError::ReadsNothing)));
        for (stop, fault, keeps_id) in [
            (Fault::PowerOff(NODE), Fault::Heal, true),
            (Fault::Kill(NODE), Fault::LoseDisk(NODE), false),
            (Fault::Kill(NODE), Fault::Restore(NODE), true),
            (Fault::Kill(NODE), Fault::LoseConfig(NODE), false),
        ] {
            c.apply(&stop).and_then(|()| c.apply(&fault)).unwrap();
            start(c, 0);
            assert_eq!(text(c, 0, "CLUSTER MYID") == id, keeps_id, "{fault:?}");
        }
        c.kill(NODE);
        let whole = c.read_file(NODE, "nodes.conf").unwrap();
        c.apply(&Fault::TearConfig(NODE)).unwrap();
        let torn = c.read_file(NODE, "nodes.conf").unwrap();
        assert!(!torn.is_empty() && !torn.ends_with(b"\n") && whole.starts_with(&torn));
    });
}

#[test]
#[ignore = "real servers"]
fn slow_disk_drift_and_move() {
    for_each_server(|server| {
        let c = &mut standalone(server, 1, "appendonly yes\nappendfsync always\n");
        c.apply(&Fault::SlowDisk(NODE, Span::secs(2))).unwrap();
        let begin = c.now();
        assert_eq!(text(c, 0, "SET a 1"), "OK");
        assert_eq!(c.now().since(begin).as_millis() / 100, 20);

        c.apply(&Fault::Drift(NODE, 100_000)).unwrap();
        c.run_for(Span::secs(30)).unwrap();
        let Reply::Array(time) = call(c, 0, "TIME") else { panic!("TIME returns an array") };
        assert_eq!(time[0], Reply::bulk((START_SECS + 35).to_string()));

        let to = "10.0.0.5:7100".parse().unwrap();
        c.kill(NODE);
        c.apply(&Fault::SlowDisk(NODE, Span::ZERO)).unwrap();
        c.apply(&Fault::Move(NODE, to)).unwrap();
        start(c, 0);
        assert_eq!(c.call(to, &args(["GET", "a"]), Span::secs(1)).unwrap(), Reply::bulk("1"));
        assert!(c.call(address(0), &args(["PING"]), Span::secs(1)).is_err());
    });
}

#[test]
#[ignore = "real servers"]
fn paused_replica_overflows_its_output_buffer() {
    for_each_server(|server| {
        let config = "client-output-buffer-limit replica 2mb 0 0\nrepl-diskless-sync-delay 0\n";
        let c = &mut standalone(server, 2, &format!("{config}repl-backlog-size 1mb\n"));
        assert_eq!(text(c, 1, "REPLICAOF 127.0.0.1 7000"), "OK");
        wait_for(c, 0, "INFO replication", "state=online");
        c.run_for(Span::secs(2)).unwrap();
        c.pause(NodeNo(1));
        let set = format!("SET a {}", "x".repeat(500_000));
        let mut is_dropped_after = |writes| {
            for _ in 0..writes {
                assert_eq!(text(c, 0, &set), "OK");
            }
            c.log(NODE).contains("output buffer limits")
        };
        assert!(!is_dropped_after(8) && is_dropped_after(8));
    });
}

#[test]
#[ignore = "real servers"]
fn keepalive_drops_the_connection_of_a_dead_host() {
    for_each_server(|server| {
        let c = &mut standalone(server, 2, "tcp-keepalive 6\n");
        // MIGRATE caches its connection for ten seconds.
        assert_eq!(text(c, 1, "SET a 1"), "OK");
        assert_eq!(text(c, 1, "MIGRATE 127.0.0.1 7000 a 0 1000"), "OK");
        c.apply(&Fault::PowerOff(NodeNo(1))).unwrap();
        for (wait, clients) in [(11, 2), (2, 1)] {
            c.run_for(Span::secs(wait)).unwrap();
            assert_eq!(text(c, 0, "CLIENT LIST").lines().count(), clients);
        }
    });
}
