//! Determinism, processes and blocking calls with real servers.

use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;

use crate::support::{
    CLUSTER, START_SECS, address, call, for_each_server, form, setup, standalone, start, text,
    wait_for,
};
use sim_core::{Reply, Span, args};
use sim_engine::{NodeNo, Site};
use sim_servers::process::{ClientState, LockstepCluster, LockstepError};

/// Returns the fingerprint and the logs of a run with a partition, a failover and a restart.
fn fail_over(server: &Path, seed: u64) -> (u64, Vec<String>) {
    let c = &mut form(server, CLUSTER, seed);
    // Node 0 owns `b`, and node 1 owns `c`.
    assert_eq!(text(c, 0, "SET b kept"), "OK");
    assert_eq!(text(c, 1, "SET c old"), "OK");
    c.run_for(Span::secs(1)).unwrap();

    c.change_paths(|paths| paths.partition(&[vec![NodeNo(1)]]));
    assert_eq!(text(c, 1, "SET c lost"), "OK");
    wait_for(c, 4, "INFO replication", "role:master");
    wait_for(c, 1, "CLUSTER INFO", "cluster_state:fail");
    c.change_paths(|paths| paths.heal());
    wait_for(c, 1, "INFO replication", "master_link_status:up");
    assert_eq!(text(c, 4, "GET c"), "old");

    c.change_paths(|paths| {
        paths.change(NodeNo(2).into(), NodeNo(3).into(), |path| path.loss_per_mille = 100);
    });
    c.kill(NodeNo(0));
    wait_for(c, 3, "INFO replication", "role:master");
    wait_for(c, 3, "CLUSTER INFO", "cluster_state:ok");
    assert_eq!(text(c, 3, "GET b"), "kept");
    start(c, 0);
    wait_for(c, 0, "INFO replication", "master_link_status:up");
    assert_eq!(call(c, 0, "DBSIZE"), Reply::Int(1));
    // This adds memory statistics, paths and process IDs to the fingerprint.
    text(c, 0, "INFO everything");
    assert!(c.exits().is_empty(), "{:?}", c.exits());
    (c.fingerprint(), (0..6).map(|node| c.log(NodeNo(node))).collect())
}

#[test]
#[ignore = "real servers"]
fn equal_seeds_give_equal_runs() {
    let seeds = std::env::var("REAL_SEEDS").map_or(2, |count| count.parse().unwrap());
    for_each_server(|server| {
        let mut seen = Vec::new();
        for seed in 0..seeds {
            let (first, second) = (fail_over(server, seed), fail_over(server, seed));
            for (first, second) in first.1.iter().zip(&second.1) {
                for (a, b) in first.lines().zip(second.lines()) {
                    assert_eq!(a, b);
                }
            }
            assert_eq!(first.0, second.0, "seed {seed}");
            assert!(!seen.contains(&first.0), "seed {seed} repeats an earlier run");
            seen.push(first.0);
        }
    });
}

#[test]
#[ignore = "real servers"]
fn pause_clock_jump_and_sigterm() {
    for_each_server(|server| {
        let (c, node) = (&mut standalone(server, 1, "save 3600 1\n"), NodeNo(0));
        c.pause(node);
        let client = c.connect(address(0), None).unwrap();
        c.write(&client, b"SET a 1\r\nSET b 2 E").unwrap();
        c.write(&client, b"X 100\r\n").unwrap();
        c.run_for(Span::secs(10)).unwrap();
        assert_eq!((c.client_state(&client), c.read(&client)), (ClientState::Open, vec![]));
        c.resume(node);
        c.run_for(Span::millis(10)).unwrap();
        assert_eq!(c.read(&client), b"+OK\r\n+OK\r\n");
        let refused = c.write(&client, b"CONFIG SET dir elsewhere\r\n");
        std::assert_matches!(refused, Err(LockstepError::NotAllowed(_)));

        c.jump_clock(node, 200_000_000);
        let Reply::Array(time) = call(c, 0, "TIME") else { panic!("TIME returns an array") };
        assert_eq!(time[0], Reply::bulk((START_SECS + 210).to_string()));
        assert_eq!(call(c, 0, "GET b"), Reply::Nil);

        c.terminate(node);
        c.run_for(Span::secs(1)).unwrap();
        assert!(c.exits()[0].status.success() && c.exits()[0].log.contains("Received SIGTERM"));
        assert_eq!(c.client_state(&client), ClientState::Closed);
        start(c, 0);
        assert_eq!(text(c, 0, "GET a"), "1");
    });
}

#[test]
#[ignore = "real servers"]
fn crash_is_a_result_with_a_repeatable_report() {
    for_each_server(|server| {
        for command in [None, Some("SEGFAULT"), Some("ASSERT"), Some("PANIC")] {
            let run = || {
                let c = &mut standalone(server, 1, "");
                match command {
                    None => c.crash(NodeNo(0)),
                    Some(it) => drop(c.call(address(0), &args(["DEBUG", it]), Span::secs(1))),
                }
                c.run_for(Span::secs(10)).unwrap();
                c.exits()[0].clone()
            };
            let (first, second) = (run(), run());
            assert!(first.status.signal().is_some(), "{}", first.log);
            assert!(first.log.contains("BUG REPORT END"), "{}", first.log);
            for (a, b) in first.log.lines().zip(second.log.lines()) {
                assert_eq!(a, b);
            }
        }
    });
}

#[test]
#[ignore = "real servers"]
fn large_values_survive_forks_and_a_slow_path() {
    for_each_server(|server| {
        for diskless in ["yes", "no"] {
            let config =
                format!("appendonly yes\nrdbcompression no\nrepl-diskless-sync {diskless}\n");
            let run = || {
                let (c, value) =
                    (&mut standalone(server, 2, &config), "0123456789".repeat(200_000));
                c.change_paths(|paths| {
                    let (from, to) = (Site::Node(NodeNo(0)), Site::Node(NodeNo(1)));
                    paths.change(from, to, |path| path.delay = Span::millis(80).into());
                });
                assert_eq!(text(c, 0, &format!("SET big {value}")), "OK");
                assert_eq!(text(c, 1, "REPLICAOF 127.0.0.1 7000"), "OK");
                wait_for(c, 1, "INFO replication", "master_link_status:up");
                c.run_for(Span::secs(2)).unwrap();
                c.kill(NodeNo(1));
                start(c, 1);
                assert!(text(c, 1, "GET big") == value);
                c.fingerprint()
            };
            assert_eq!(run(), run());
        }
    });
}

#[test]
#[ignore = "real servers"]
fn migrate_blocks_on_virtual_time() {
    for_each_server(|server| {
        let c = &mut standalone(server, 2, "");
        assert_eq!(text(c, 0, "MSET a 1 b 2"), "OK");
        assert_eq!(text(c, 0, "MIGRATE 127.0.0.1 7001 a 0 1000"), "OK");
        assert_eq!(text(c, 1, "GET a"), "1");
        let (from, to) = (Site::Node(NodeNo(0)), Site::Node(NodeNo(1)));
        c.change_paths(|paths| paths.change(from, to, |path| path.cut = true));
        let begin = c.now();
        let reply = call(c, 0, "MIGRATE 127.0.0.1 7001 b 0 1000");
        assert!(reply.error().is_some_and(|it| it.starts_with("IOERR")), "{reply:?}");
        assert_eq!(c.now().since(begin).as_millis() / 100, 10);
    });
}

#[test]
#[ignore = "real servers"]
fn rejected_configuration_is_a_result() {
    for_each_server(|server| {
        let c = standalone(server, 1, "hz many\n");
        let exit = &c.exits()[0];
        assert!(exit.status.code() == Some(1) && exit.log.contains("hz many"), "{exit:?}");
    });
}

#[test]
#[ignore = "real servers"]
fn io_threads_work_or_are_reported() {
    for_each_server(|server| {
        let run = || -> Result<u64, LockstepError> {
            let mut c = LockstepCluster::new(&setup(server, 1, "io-threads 4\n", 1)?)?;
            c.start(NodeNo(0))?;
            c.run_for(Span::millis(200))?;
            let clients: Vec<_> = (0..50).map(|_| c.connect(address(0), None).unwrap()).collect();
            for _ in 0..20 {
                clients.iter().try_for_each(|client| c.send(client, &args(["PING"])))?;
                c.run_for(Span::millis(20))?;
                for client in &clients {
                    assert_eq!(c.read(client), b"+PONG\r\n");
                }
            }
            Ok(c.fingerprint())
        };
        match run() {
            Ok(fingerprint) => assert_eq!(run().unwrap(), fingerprint),
            Err(error @ (LockstepError::Hung { .. } | LockstepError::Unsupported { .. })) => {
                eprintln!("  {error}");
            }
            Err(error) => panic!("{error}"),
        }
    });
}
