//! Kills real masters and checks that clients see the outage that `sim whatif` predicts.
#![allow(clippy::disallowed_methods)] // Real servers need the wall clock.

use std::thread;
use std::time::{Duration, Instant};

use sim_advice::whatif::WhatifQuestion;
use sim_analysis::sweep::Distribution;
use sim_analysis::trial::TrialRunner;
use sim_core::Span;
use sim_scenario::draft;

use crate::support::real::{Binaries, Servers};

const NODES: usize = 6;
const KILLS: usize = 20;
/// The client's retry interval.
const PAUSE: Duration = Duration::from_millis(5);

/// Returns the server that accepts a write to the test key, if any.
fn writable(servers: &Servers, dead: Option<usize>) -> Option<usize> {
    let mut others = (0..NODES).filter(|&number| Some(number) != dead);
    others.find(|&number| servers.call(number, "SET b value").error().is_none())
}

fn is_healthy(servers: &Servers) -> bool {
    (0..NODES).all(|number| {
        let nodes = servers.call(number, "CLUSTER NODES");
        let nodes = nodes.text().unwrap_or_default().to_owned();
        let is_linked =
            nodes.lines().all(|line| !line.contains("fail") && line.contains(" connected"));
        is_linked && servers.cluster_info(number, "cluster_state") == "ok"
    }) && (0..NODES).all(|number| {
        let info = servers.call(number, "INFO replication");
        !info.text().unwrap_or_default().contains("master_link_status:down")
    })
}

#[test]
#[ignore = "wall clock"]
fn outage_after_a_kill_matches_the_prediction() {
    let binaries = Binaries::find();
    let mut servers = Servers::start(&binaries, 0);
    for _ in 0..NODES {
        servers.add(&["--cluster-enabled", "yes", "--cluster-node-timeout", "1000"]);
    }
    let addresses: Vec<String> = (0..NODES).map(|number| servers.address(number)).collect();
    let mut words = vec!["--cluster", "create"];
    words.extend(addresses.iter().map(String::as_str));
    words.extend(["--cluster-replicas", "1", "--cluster-yes"]);
    assert_eq!(binaries.run_cli(&words, &[]).exit, 0);
    servers.wait_until("replicas with their data", || is_healthy(&servers));
    let listing = servers.call(0, "CLUSTER NODES").text().unwrap().to_owned();

    let mut real = Vec::new();
    for round in 0..KILLS {
        let master = writable(&servers, None).expect("some master should own the slot");
        servers.kill(master);
        let killed = Instant::now();
        while writable(&servers, Some(master)).is_none() {
            assert!(
                killed.elapsed() < Duration::from_secs(30),
                "no replica was promoted within 30 s"
            );
            thread::sleep(PAUSE);
        }
        real.push(Span::micros(killed.elapsed().as_micros() as u64));
        servers.restart(master, &[]);
        servers.wait_until("the old master as a replica", || is_healthy(&servers));
        // Vary the delay so that each kill lands at a different phase of the ping cycle.
        thread::sleep(Duration::from_millis(500 + 53 * round as u64));
    }
    let real: Distribution = real.into_iter().collect();

    let cluster = draft::cluster("nodes.txt", listing.as_bytes()).unwrap();
    let owner = cluster.nodes.iter().find(|node| node.slots().is_some()).expect("a master");
    let question = WhatifQuestion {
        faults: vec![format!("kill {}", owner.address)],
        cluster,
        settings: sim_scenario::capture::CapturedSettings::default(),
        overrides: vec!["config.cluster-node-timeout=1000".to_owned()],
        rate: Some(200),
        runs: 100,
        files: &sim_scenario::NO_FILES,
    };
    let pool = rayon::ThreadPoolBuilder::new().build().unwrap();
    let answer =
        question.predict_without_advice(&TrialRunner { pool: &pool, on_run_done: &|| () }).unwrap();
    let predicted = answer.trial.outage(&answer.affected_masters);
    let ms = |span: Option<Span>| span.unwrap().as_millis() as i64;
    let [least, median, most] = [0, 50, 100].map(|at| ms(real.percentile(at)));
    let shown = format!(
        "{KILLS} kills: {least}, {median}, {most} ms; predicted: {:?}, {:?}, {:?}",
        predicted.percentile(0),
        predicted.median(),
        predicted.worst()
    );
    eprintln!("{shown}");
    let late = predicted.median().as_millis() as i64 - median;
    assert!((-400..400).contains(&late), "{shown}");
    assert!(most < predicted.worst().as_millis() as i64 + 500, "{shown}");
    assert!(least > predicted.percentile(0).as_millis() as i64 - 1_000, "{shown}");
}
