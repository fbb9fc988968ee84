//! Stops a real master briefly, and checks that only that master's slots become unavailable, as
//! `sim whatif` predicts.
#![allow(clippy::disallowed_methods)] // Real servers need the wall clock.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use sim_advice::whatif::{Advice, Prediction, WhatifQuestion};
use sim_analysis::trial::TrialRunner;
use sim_core::{Span, args};
use sim_scenario::draft;
use sim_servers::process::RespClient;

use crate::support::real::{Binaries, Servers};

const NODES: usize = 6;
/// A node timeout that is longer than any downtime in these tests, so that no automatic failover
/// happens.
const NODE_TIMEOUT: &str = "15000";
/// One key per master, in the order in which `redis-cli --cluster create` assigns slots.
const KEYS: [&str; 3] = ["b", "c", "a"];
/// Gaps shorter than this do not count as an outage.
const OUTAGE_THRESHOLD: Duration = Duration::from_millis(500);

/// Starts three masters with one replica each. Server 0 owns the first slot range.
fn cluster(binaries: &Binaries) -> Servers {
    let mut servers = Servers::start(binaries, 0);
    for _ in 0..NODES {
        servers.add(&["--cluster-enabled", "yes", "--cluster-node-timeout", NODE_TIMEOUT]);
    }
    let addresses: Vec<String> = (0..NODES).map(|number| servers.address(number)).collect();
    let mut words = vec!["--cluster", "create"];
    words.extend(addresses.iter().map(String::as_str));
    words.extend(["--cluster-replicas", "1", "--cluster-yes"]);
    assert_eq!(binaries.run_cli(&words, &[]).exit, 0);
    servers.wait_until("replicas with their data", || {
        (0..NODES).all(|number| {
            let info = servers.call(number, "INFO replication");
            let info = info.text().unwrap_or_default().to_owned();
            let is_linked = info.contains("role:master") || info.contains("master_link_status:up");
            let listing = servers.call(number, "CLUSTER NODES");
            let knows_all = listing.text().unwrap_or_default().matches("slave ").count() == 3;
            is_linked && knows_all && servers.cluster_info(number, "cluster_state") == "ok"
        })
    });
    servers
}

/// Writes `key` repeatedly until `is_over` is set, and returns the longest gap between successful
/// writes.
fn longest_gap(ports: &[u16], key: &str, is_over: &AtomicBool) -> Duration {
    let writes = |port: u16| {
        let client = RespClient::connect("127.0.0.1", port).ok();
        let reply = client.and_then(|mut client| client.call(&args(["SET", key, "value"])).ok());
        reply.is_some_and(|reply| reply.error().is_none())
    };
    let (mut owner, mut served, mut gap) = (ports[0], Instant::now(), Duration::ZERO);
    let mut is_first = true;
    while !is_over.load(Ordering::Relaxed) {
        // Try the last known owner first, because a request to a paused server would block.
        let found = [owner].iter().chain(ports).copied().find(|&port| writes(port));
        if let Some(port) = found {
            gap = if is_first { Duration::ZERO } else { gap.max(served.elapsed()) };
            (owner, served, is_first) = (port, Instant::now(), false);
        }
        thread::sleep(Duration::from_millis(5));
    }
    gap.max(served.elapsed())
}

/// Runs `action` and returns the longest write outage for each master's slots.
fn measure_outages(servers: &mut Servers, action: impl FnOnce(&mut Servers)) -> [Duration; 3] {
    let ports: Vec<u16> = (0..NODES).map(|number| servers.port(number)).collect();
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        let (ports, is_over) = (&ports, &is_over);
        let clients = KEYS.map(|key| scope.spawn(move || longest_gap(ports, key, is_over)));
        thread::sleep(Duration::from_millis(500));
        action(servers);
        thread::sleep(Duration::from_secs(4));
        is_over.store(true, Ordering::Relaxed);
        clients.map(|client| client.join().expect("the client thread panicked"))
    })
}

/// Returns the prediction of `sim whatif` for `fault` on this cluster.
fn predict(servers: &Servers, fault: &str) -> Prediction {
    let listing = servers.call(0, "CLUSTER NODES").text().unwrap().to_owned();
    let question = WhatifQuestion {
        faults: vec![fault.replace("MASTER", &servers.address(0))],
        cluster: draft::cluster("nodes.txt", listing.as_bytes()).unwrap(),
        settings: sim_scenario::capture::CapturedSettings::default(),
        overrides: vec![format!("config.cluster-node-timeout={NODE_TIMEOUT}")],
        rate: Some(200),
        runs: 3,
        files: &sim_scenario::NO_FILES,
    };
    let pool = rayon::ThreadPoolBuilder::new().build().unwrap();
    question.predict(&TrialRunner { pool: &pool, on_run_done: &|| () }).unwrap()
}

/// Asserts that only the first master's slots were unavailable, and for about the predicted time.
fn assert_outage_as_predicted(servers: &Servers, fault: &str, outages: [Duration; 3]) {
    let prediction = predict(servers, fault);
    let [first, other, third] = outages;
    let port_of = |&at: &usize| {
        let master = prediction.plan.masters[at].node;
        prediction.plan.nodes[master.index()].address.port()
    };
    let hit: Vec<u16> = prediction.affected_masters.iter().map(port_of).collect();
    assert_eq!(hit, [servers.port(0)], "{fault}");
    assert_eq!(
        prediction.trial.outage(&prediction.unaffected_masters).worst(),
        Span::ZERO,
        "{fault}"
    );
    assert!(other < OUTAGE_THRESHOLD && third < OUTAGE_THRESHOLD, "{fault}: {outages:?}");
    let predicted =
        prediction.trial.outage(&prediction.affected_masters).median().as_millis() as i64;
    let shown = format!("{fault}: {outages:?}, predicted {predicted} ms");
    eprintln!("{shown}");
    // A simulated shutdown under load waits up to a second for the replica's acknowledgement.
    assert!((-500..1_200).contains(&(predicted - first.as_millis() as i64)), "{shown}");
}

fn shut_down(binaries: &Binaries, servers: &mut Servers, number: usize) {
    let port = servers.port(number).to_string();
    binaries.run_cli(&["-p", &port, "shutdown", "nosave"], &[]);
    servers.kill(number);
}

#[test]
#[ignore = "wall clock"]
fn a_restart_is_noticed_in_the_slots_of_one_master() {
    let binaries = Binaries::find();
    let mut servers = cluster(&binaries);
    let outages = measure_outages(&mut servers, |servers| {
        shut_down(&binaries, servers, 0);
        servers.restart(0, &[]);
    });
    assert_outage_as_predicted(&servers, "restart MASTER", outages);
}

#[test]
#[ignore = "wall clock"]
fn a_pause_below_the_node_timeout_is_noticed_in_the_slots_of_one_master() {
    let binaries = Binaries::find();
    let mut servers = cluster(&binaries);
    let outages = measure_outages(&mut servers, |servers| {
        servers.pause(0);
        thread::sleep(Duration::from_secs(5));
        servers.resume(0);
    });
    assert_outage_as_predicted(&servers, "pause MASTER for 5s", outages);
}

#[test]
#[ignore = "wall clock"]
fn a_master_that_is_dead_for_five_seconds_is_not_replaced() {
    let binaries = Binaries::find();
    let mut servers = cluster(&binaries);
    let outages = measure_outages(&mut servers, |servers| {
        servers.kill(0);
        thread::sleep(Duration::from_secs(5));
        servers.restart(0, &[]);
    });
    assert_outage_as_predicted(&servers, "kill MASTER for 5s", outages);
}

#[test]
#[ignore = "wall clock"]
fn failover_before_a_stop_avoids_the_outage() {
    let binaries = Binaries::find();
    let mut servers = cluster(&binaries);
    let prediction = predict(&servers, "stop MASTER");
    let first = prediction.advice.iter().find_map(|advice| match advice {
        Advice::FailOverFirst { outage, .. } => Some((prediction.commands(advice), outage.worst())),
        _ => None,
    });
    let (commands, outage) = first.expect("the advice should be to fail over first");
    assert_eq!(commands.len(), 1);
    // Redis 6.2.3 holds writes from the failover until the old master has stopped.
    assert!(Duration::from_micros(outage.as_micros()) < OUTAGE_THRESHOLD, "{outage:?}");
    let command = &commands[0];
    let outages = measure_outages(&mut servers, |servers| {
        let words: Vec<&str> = command.split(' ').skip(1).collect();
        assert_eq!(binaries.run_cli(&words, &[]).stdout, "OK\n");
        servers.wait_until("a new master", || {
            let info = servers.call(0, "INFO replication");
            info.text().unwrap_or_default().contains("role:slave")
        });
        shut_down(&binaries, servers, 0);
    });
    eprintln!("{outages:?}");
    assert!(outages.iter().all(|gap| *gap < OUTAGE_THRESHOLD), "{outages:?}");
}
