//! `sim sweep --server`, and `sim verify` on virtual time.

use std::path::Path;
use std::sync::Arc;

use serde_json::Value;
use sim_analysis::sweep::{Measure, RunMeasurements, WorkloadSummaries};
use sim_core::{Reply, Span, Time, args};
use sim_engine::{Fault, NodeNo, Stats};
use sim_scenario::plan::Plan;
use sim_servers::virtual_time::{NodeSnapshot, ServerTrace, ServerTraceEvent, unobservable_reason};

use crate::real_nodes::servers;
use crate::support::project::{Finished, Project};
use crate::support::size::extended;

const FAILOVER: &str = "config.cluster-node-timeout = 500
cluster = { masters = 3, replicas-per-master = 1, formed = true }
script.steps = ['wait 0s..1s', 'kill 7000', 'wait until 7003 sees 7003 master within 10s',
  'wait until cluster ok within 10s']";

fn plan(text: &str) -> Plan {
    sim_scenario::load("test", text.as_bytes(), &[]).unwrap()
}

/// Builds a snapshot from lines such as `a master - 1 0-99`: the ID's repeated digit, the flags,
/// the master, the config epoch and the slots.
fn snapshot(node: u32, state: &str, lines: &[&str]) -> ServerTraceEvent {
    let id = |digit: &str| if digit == "-" { digit.to_owned() } else { digit.repeat(40) };
    let line = |short: &&str| {
        let words: Vec<&str> = short.split(' ').collect();
        let [own, flags, master, epoch, slots @ ..] = &words[..] else { panic!("{short}") };
        let (own, master, slots) = (id(own), id(master), slots.join(" "));
        format!("{own} 127.0.0.1:7000@17000 {flags} {master} 0 0 {epoch} connected {slots}\n")
    };
    let info = Reply::Bulk(format!("cluster_state:{state}\r\n").into_bytes());
    let nodes = Reply::Bulk(lines.iter().map(line).collect::<String>().into_bytes());
    ServerTraceEvent::Snapshot(
        NodeNo(node),
        Arc::new(NodeSnapshot::from_replies(&info, &nodes).unwrap()),
    )
}

/// Measures a trace of a master `a` and its replica `b` that lasts 10 s. The events have times in
/// milliseconds.
fn measure(events: Vec<(u64, ServerTraceEvent)>, names: &[&str]) -> Vec<Option<u64>> {
    let plan = plan(
        "cluster = { masters = 1, replicas-per-master = 1, formed = true }
         script.steps = ['kill 7000', 'segfault 7001', 'send on 7001 cluster failover']",
    );
    let start = [
        (0, ServerTraceEvent::Fault(Fault::Start(NodeNo(0)))),
        (0, ServerTraceEvent::Fault(Fault::Start(NodeNo(1)))),
        (0, snapshot(0, "ok", &["a myself,master - 1 0-16383", "b slave a 1"])),
        (0, snapshot(1, "ok", &["b myself,slave a 1", "a master - 1 0-16383"])),
    ];
    let at = |millis| Time::ZERO + Span::millis(millis);
    let events = start.into_iter().chain(events).map(|(millis, event)| (at(millis), event));
    let measures: Vec<_> = names.iter().map(|name| Measure::parse(name, &plan).unwrap()).collect();
    let mut measurements = RunMeasurements::new(&measures);
    ServerTrace { events: events.collect() }.replay(&plan, &mut measurements);
    let stats = Stats { time: at(10_000), ..Stats::default() };
    measurements.read(&measures, &WorkloadSummaries::default(), &stats)
}

#[test]
fn a_trace_yields_durations_and_downtime() {
    let election = "1:S 27 May 2021 08:00:04.000 # Starting a failover election for epoch 2.";
    let events = vec![
        (1_000, ServerTraceEvent::Fault(Fault::Kill(NodeNo(0)))),
        (3_000, snapshot(1, "ok", &["b myself,slave a 1", "a master,fail? - 1 0-16383"])),
        (3_500, snapshot(1, "fail", &["b myself,slave a 1", "a master,fail - 1 0-16383"])),
        (4_000, ServerTraceEvent::Log(NodeNo(1), election.to_owned())),
        (5_000, snapshot(1, "ok", &["b myself,master - 2 0-16383", "a master,fail - 1"])),
    ];
    let names =
        ["pfail", "fail-last", "election", "promotion", "ok", "failovers", "slot-seconds", "up"];
    let expected = [2_000_000, 2_500_000, 3_000_000, 4_000_000, 4_000_000, 1, 4 * 16_384, 600_000];
    assert_eq!(measure(events, &names), expected.map(Some));
}

#[test]
fn resetting_a_replica_is_a_command_but_not_a_failover() {
    let command = |words: [&str; 2]| ServerTraceEvent::Command(NodeNo(1), Arc::new(args(words)));
    let events = vec![
        (1_000, command(["CLUSTER", "NODES"])),
        (2_000, command(["CLUSTER", "RESET"])),
        (2_100, snapshot(1, "fail", &["b myself,master - 3"])),
    ];
    let values = measure(events, &["command -> down", "command -> promotion", "failovers"]);
    assert_eq!(values, [Some(100_000), None, Some(0)]);
}

#[test]
fn a_crash_report_starts_a_measurement() {
    let report = "=== REDIS BUG REPORT START: Cut & paste starting from here ===";
    let events = vec![
        (1_000, ServerTraceEvent::Log(NodeNo(0), report.to_owned())),
        (1_700, snapshot(1, "ok", &["b myself,slave a 1", "a master,fail? - 1 0-16383"])),
    ];
    assert_eq!(measure(events, &["pfail", "up"]), [Some(700_000), Some(100_000)]);
}

#[test]
fn measures_without_evidence_are_unobservable() {
    let (normal, quiet) =
        (plan(FAILOVER), plan(&format!("config.loglevel = 'warning'\n{FAILOVER}")));
    let is_refused =
        |name, plan| unobservable_reason(&Measure::parse(name, plan).unwrap(), plan).is_some();
    assert!(is_refused("packets", &normal) && is_refused("bytes", &normal));
    assert!(!is_refused("election", &normal) && is_refused("election", &quiet));
    assert!(!is_refused("promotion", &quiet));
}

#[test]
fn contradictory_options_are_refused_before_a_server_is_needed() {
    let project = Project::with(&[("a.toml", FAILOVER)]);
    for (command, error) in [
        ("sweep a.toml --seeds 0 --without-each", "cannot be used with"),
        ("sweep a.toml --seeds 0 --as redis-7.0", "cannot be used with"),
        ("sweep a.toml --seeds 0 --vary cluster.version=6.2.3,redis-7.0", "has no effect"),
        ("verify a.toml --backend virtual --cli none", "`--cli` cannot be used"),
        ("verify a.toml --backend virtual --against virtual", "`--against virtual` cannot be used"),
    ] {
        project.sim(&format!("{command} --server none")).assert(2, &[error]);
    }
}

fn with_server(project: &Project, command: &str, server: &Path) -> Finished {
    Finished::of(project.command(command).arg("--server").arg(server))
}

#[test]
#[ignore = "real servers"]
fn sweep_does_not_depend_on_the_threads() {
    let project = Project::with(&[("a.toml", FAILOVER)]);
    for server in servers().into_iter().step_by(extended(2, 1)) {
        let sweep = "sweep a.toml --seeds 0..2 --format csv --measure pfail,election,ok,failovers";
        let [one, three] =
            [1, 3].map(|jobs| with_server(&project, &format!("{sweep} -j {jobs}"), &server));
        assert_eq!(one.assert(0, &[]).stdout, three.stdout);
        let runs: Vec<&str> = one.stdout.lines().filter(|line| line.starts_with("run,")).collect();
        assert_eq!(runs.len(), 3);
        for run in runs {
            let values: Vec<u64> = run.split(',').skip(3).map(|it| it.parse().unwrap()).collect();
            let [pfail, election, ok, failovers] = values[..] else { panic!("{run}") };
            assert!((500_000..1_000_000).contains(&pfail), "{run}");
            assert!(pfail <= election && election < ok && failovers == 1, "{run}");
        }
        with_server(&project, "sweep a.toml --seeds 0 --measure packets", &server)
            .assert(2, &["`packets` cannot be measured on real servers"]);
    }
}

#[test]
#[ignore = "real servers"]
fn failed_run_of_a_sweep_is_replayed_by_its_hint() {
    // The failure shows the node's ID, which depends on the seed.
    let scenario = "cluster = { masters = 1, formed = true }
        script.steps = ['expect on 7000 cluster myid = nothing']";
    let project = Project::with(&[("a.toml", scenario)]);
    for server in servers() {
        std::os::unix::fs::symlink(&server, project.path("my server")).unwrap();
        let sweep =
            with_server(&project, "sweep a.toml --seeds 5..6 --measure up", "./my server".as_ref());
        std::fs::remove_file(project.path("my server")).unwrap();
        sweep
            .assert(1, &["2 of 2 runs failed", "`sim run a.toml --server './my server' --seed 5`"]);
        let [same, other] = [5, 6]
            .map(|seed| with_server(&project, &format!("run a.toml -q --seed {seed}"), &server));
        assert!(sweep.stderr.starts_with(same.assert(1, &[]).stderr.trim_end()), "{same:?}");
        assert_ne!(same.stderr, other.stderr);
    }
}

#[test]
#[ignore = "real servers"]
fn verify_uses_virtual_time_and_keeps_the_files() {
    let scenario = "cluster = { masters = 1, formed = true }
        script.steps = ['redis-cli -p 7000 save', 'wait 1m']";
    for server in servers() {
        let project = Project::with(&[("a.toml", scenario)]);
        let command = "verify a.toml --runs 2 --seeds 1..50 --keep kept --format json";
        let report: Value =
            serde_json::from_str(&with_server(&project, command, &server).stdout).unwrap();
        assert_eq!((&report["backend"], &report["done"]["real"]), (&"virtual".into(), &2.into()));
        assert!(project.has("kept/run-2/7000/dump.rdb"));
        assert!(project.read("kept/run-1/7000/redis.log").contains("DB saved on disk"));
    }
}

mod wall_clock {
    use super::*;

    /// Compares only failure detection, because a cluster with replicas idles for up to 12 s on the
    /// wall clock before its script starts.
    #[test]
    #[ignore = "wall clock"]
    fn virtual_time_agrees_with_the_wall_clock() {
        let scenario = "config.cluster-node-timeout = 500
        cluster = { masters = 3, formed = true }
        script.steps = ['kill 7000', 'wait until all sees 7000 fail within 10s', 'wait 100ms']";
        let project = Project::with(&[("a.toml", scenario)]);
        let server = std::env::var_os("REAL_VALKEY").expect("set REAL_VALKEY to a valkey-server");
        let command = "verify a.toml --against virtual --seeds 1..50 --jobs 8 --format json";
        let finished = with_server(&project, command, Path::new(&server));
        let report: Value = serde_json::from_str(&finished.assert(0, &[]).stdout).unwrap();
        assert_eq!(
            (&report["backend"], &report["against"]),
            (&"wall-clock".into(), &"virtual".into())
        );
        let times = report["times"].as_array().unwrap();
        assert!(times.len() == 3 && times.iter().all(|row| row["verdict"] == "same"), "{report}");
    }
}
