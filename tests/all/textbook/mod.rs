//! Ordinary clusters with one ordinary fault, at Redis's default settings. The expected outcomes come
//! from the cluster specification.

mod diagnose;
pub mod oracle;
mod survive;
mod timeline;

use std::collections::BTreeSet;

use redis_cluster_sim::{Cluster, ErrorKind, Plan, Seed, Span};
use serde_json::Value;
use sim_core::RngPurpose;
use sim_runner::{Ending, Summary};

use crate::scenario::assertions::run_on_model;
use crate::support::project::{Finished, Project, unwrapped};
use crate::support::size::{extended, sample};
use oracle::{Domain, Layout, Outcome};

const VERSIONS: [&str; 3] = ["6.2.3", "redis-8.10", "valkey-9.1"];
const FAULTS: [&str; 4] = ["kill {}", "pause {}", "power-off {}", "partition {} | rest clients"];
/// Long enough for several election retries.
const PATIENCE_SECS: u64 = 300;
/// These keys reach every shard.
const WRITE: &str = "send 100 times via 7000 set key:{n} {n}";

pub struct Case {
    layout: Layout,
    version: &'static str,
    fault: String,
    expected: Outcome,
    survivors: Vec<u16>,
}

impl Case {
    fn new(layout: &Layout, lost: &Domain, version: &'static str, fault: &str) -> Case {
        let ports = layout.nodes.iter().map(|node| node.port);
        Case {
            layout: layout.clone(),
            version,
            fault: fault.replace("{}", &lost.name),
            expected: layout.predict(lost),
            survivors: ports.filter(|port| !lost.ports.contains(port)).collect(),
        }
    }

    fn describe(&self) -> String {
        let Case { layout, version, fault, expected, .. } = self;
        format!("`{fault}` on {version} should give {expected:?} in\n{}", layout.listing())
    }
}

fn zones(layout: &Layout) -> BTreeSet<usize> {
    layout.nodes.iter().map(|node| node.zone).collect()
}

/// Returns a plan that writes the keys, lets them replicate, and then runs `steps`.
fn plan(layout: &Layout, version: &str, steps: &[&str]) -> Plan {
    let text = scenario(layout, version, &[&[WRITE, "wait 1s"], steps].concat());
    sim_scenario::load("textbook.toml", text.as_bytes(), &[]).unwrap()
}

fn scenario(layout: &Layout, version: &str, steps: &[&str]) -> String {
    let mut text = format!(
        "cluster.nodes = {:?}\ncluster.version = '{version}'\n\
         config.min-replicas-to-write = {}\nscript.steps = {steps:?}\n",
        layout.listing(),
        layout.min_replicas_to_write,
    );
    for zone in zones(layout) {
        text += &format!("cluster.zone-hosts.z{zone} = ['10.0.{zone}.*']\n");
    }
    text
}

fn cases(layouts: &[Layout], versions: &[&'static str]) -> Vec<Case> {
    let mut cases = Vec::new();
    for layout in layouts {
        for lost in layout.domains() {
            for version in versions {
                cases.extend(FAULTS.map(|fault| Case::new(layout, &lost, version, fault)));
            }
        }
    }
    cases
}

/// Returns a case for each outcome and for each fault.
pub fn a_few_cases() -> [Case; 4] {
    let table = oracle::table();
    [0, 1, 2, 3]
        .map(|row| Case::new(&table[row], &table[row].domains()[0], VERSIONS[0], FAULTS[3 - row]))
}

fn random_layout(seed: u64) -> Layout {
    let mut stream = Seed(seed).small_stream(RngPurpose::Fault, 0, 0);
    let mut pick = |low: u32, high: u32| (low + stream.below(high - low + 1)) as usize;
    let zones = pick(2, 3);
    Layout::new(pick(3, 5), pick(1, 2))
        .on_hosts(std::iter::repeat_with(|| pick(1, 5)))
        .in_zones(|node| node.host % zones)
}

/// Checks the verdicts of a scenario's assertions, with `run` as the backend.
pub fn check_assertions(case: &Case, run: &dyn Fn(&Plan) -> Summary) {
    let via = case.survivors[0];
    let read = format!("100 times via {via} get key:{{n}} = {{n}}");
    let checks = match case.expected {
        Outcome::Recovers => [read, format!("100 times via {via} set key:{{n}} new = OK")],
        Outcome::RefusesWrites => {
            // These keys belong to the first, second and third of three shards.
            let lost = case.layout.nodes.iter().find(|node| !case.survivors.contains(&node.port));
            let key = ["b", "c", "a"][lost.unwrap().shard];
            [read, format!("via {via} set {key} new contains NOREPLICAS")]
        }
        Outcome::Down | Outcome::LosesShard => {
            [format!("on {via} get foo contains CLUSTERDOWN"), "not cluster is healthy".to_owned()]
        }
    };
    let [first, second] = checks.map(|check| format!("expect {check}"));
    // In the small clusters, no two elections compete.
    let seconds = if case.layout.nodes.len() <= 6 { 45 } else { PATIENCE_SECS };
    let wait = format!("wait {seconds}s");
    let summary = run(&plan(&case.layout, case.version, &[&case.fault, &wait, &first, &second]));
    assert_eq!(summary.ending, Ending::Done, "{:?}: {}", summary.failure, case.describe());
}

fn check_library(case: &Case) {
    let mut cluster = Cluster::from_plan(&plan(&case.layout, case.version, &[])).unwrap();
    cluster.step(&case.fault).unwrap();
    // `cluster recovers` would also wait for the nodes behind a partition.
    let goal =
        if case.fault.starts_with("partition") { "slots are served" } else { "cluster recovers" };
    // A master counts a silent replica until `min-replicas-max-lag` has passed.
    cluster.run_for(Span::secs(15)).unwrap();
    let recovery = cluster.wait_until(Span::secs(PATIENCE_SECS), goal);

    let mut errors = BTreeSet::new();
    for key in 0..100 {
        let reply =
            cluster.command(case.survivors[0], ["SET", &format!("key:{key}"), "new"]).unwrap();
        errors.extend(reply.error().and_then(|error| error.split(' ').next()).map(str::to_owned));
    }
    let expected_error = match case.expected {
        Outcome::Recovers => "",
        Outcome::RefusesWrites => "NOREPLICAS",
        Outcome::Down | Outcome::LosesShard => "CLUSTERDOWN",
    };
    assert_eq!(String::from_iter(errors), expected_error, "{}", case.describe());

    let expected = (case.expected != Outcome::Recovers).then_some(ErrorKind::TimedOut);
    assert_eq!(recovery.err().map(|error| error.kind()), expected, "{}", case.describe());
}

fn check_whatif(case: &Case) {
    // `whatif` always heals a partition, so the question is whether the outage lasts until then.
    let is_partition = case.fault.starts_with("partition");
    let duration = if is_partition { format!("for {PATIENCE_SECS}s") } else { String::new() };

    let project = Project::with(&[("nodes.txt", &case.layout.listing())]);
    let mut command = format!(
        "whatif nodes.txt {} {duration} --runs 1 --rate 10 --format json --as {} \
         --set config.min-replicas-to-write={}",
        case.fault, case.version, case.layout.min_replicas_to_write,
    );
    for zone in zones(&case.layout) {
        command += &format!(" --zone z{zone}=10.0.{zone}.0/24");
    }

    let finished = project.sim(&command);
    let report: Value = serde_json::from_str(&finished.stdout).expect(&finished.stderr);
    if is_partition {
        let longest = |field: &str| report[field]["max"].as_u64();
        let outage = Span::micros(longest("outage_us").max(longest("others_outage_us")).unwrap());
        let ends_earlier = outage < Span::secs(PATIENCE_SECS - 30);
        assert_eq!(
            ends_earlier,
            case.expected == Outcome::Recovers,
            "{report}: {}",
            case.describe()
        );

        let headline = unwrapped(project.sim(&command.replace("--format json", ""))).stdout;
        let awaits_heal = headline.contains("recovers only once the partition heals");
        assert_eq!(
            awaits_heal,
            case.expected != Outcome::Recovers,
            "{headline}: {}",
            case.describe()
        );
        return;
    }

    let mut masters = case.layout.nodes.iter().filter(|node| node.is_master);
    let loses_master = masters.any(|node| !case.survivors.contains(&node.port));
    let verdicts: &[&str] = match case.expected {
        Outcome::Recovers if loses_master => &["recovers"],
        Outcome::Recovers => &["unnoticed"],
        Outcome::RefusesWrites => &["stuck"],
        Outcome::Down | Outcome::LosesShard => &["no-majority", "no-replica"],
    };
    assert!(
        verdicts.contains(&report["verdict"].as_str().unwrap()),
        "{report}: {}",
        case.describe()
    );
}

/// Checks every case in the extended run, and otherwise a sample.
fn check_everywhere(cases: Vec<Case>) {
    // The stride shares no factor with the number of faults or versions.
    for case in sample(12, cases.into_iter().step_by(extended(35, 1))) {
        check_assertions(&case, &run_on_model);
        check_library(&case);
        check_whatif(&case);
    }
}

/// After the heal, a client that stays with the old master waits longer than one that switches.
#[test]
#[ignore = "slow"]
fn whatif_awaits_the_heal_if_a_successor_lacks_replicas() {
    let layout = Layout::new(3, 1);
    let project = Project::with(&[("nodes.txt", &layout.listing())]);
    let command = "whatif nodes.txt partition 7001 | rest clients for 300s --runs 1 --rate 10 \
                   --as 6.2.3 --set config.min-replicas-to-write=1";
    let output = unwrapped(project.sim(command)).stdout;
    assert!(output.contains("recovers only once the partition heals"), "{output}");
}

#[test]
fn each_outcome_matches_the_specification() {
    for case in a_few_cases() {
        check_assertions(&case, &run_on_model);
        check_library(&case);
    }
}

/// `whatif` simulates an added replica here, whose node number is not in the original plan.
#[test]
#[ignore = "slow"]
fn whatif_handles_the_loss_of_a_master_without_replicas() {
    let layout = Layout::new(3, 0);
    check_whatif(&Case::new(&layout, &layout.domains()[2], "redis-8.10", "power-off {}"));
}

/// The clients reach both sides, and the partition has its default length.
#[test]
fn whatif_says_whether_service_returns_before_a_partition_heals() {
    const NEEDS_HEAL: &str = "recovers only once the partition heals";
    let cases: [(Layout, &str, &[&str]); 10] = [
        (Layout::new(3, 0), "drop 100% 7000 <-> rest for 60s", &[NEEDS_HEAL, "No replica: "]),
        (Layout::new(3, 1), "drop 100% 7000 <-> rest for 60s", &["recovers on its own"]),
        (Layout::new(3, 1), "isolate 7000", &["recovers on its own"]),
        (Layout::new(3, 0), "isolate 7000", &[NEEDS_HEAL, "no replica is up to replace it"]),
        (
            Layout::new(3, 0),
            "isolate each master",
            &["loss of 0 of 3", "until the partition heals"],
        ),
        (Layout::new(3, 1), "isolate each master", &["survives the loss of any one master"]),
        (Layout::new(2, 1), "isolate 7000", &[NEEDS_HEAL, "only 1 of 2 masters"]),
        (
            Layout::new(3, 1),
            "isolate 7000 --set config.min-replicas-to-write=1",
            &[NEEDS_HEAL, "Too few replicas: ", "min-replicas-to-write"],
        ),
        (Layout::new(3, 1), "cut clients <-> 7000", &[NEEDS_HEAL, "Clients cut off: "]),
        (
            Layout::new(3, 1),
            "partition 7000 | rest clients for 5s",
            &[NEEDS_HEAL, "heals after 5 s, before a failover"],
        ),
    ];
    for (layout, fault, expected) in sample(2, cases) {
        let project = Project::with(&[("nodes.txt", &layout.listing())]);
        let output =
            unwrapped(project.sim(&format!("whatif nodes.txt {fault} --runs 1 --rate 10"))).stdout;
        assert!(expected.iter().all(|text| output.contains(text)), "{fault}: {output}");
    }
}

/// A master that is cut off sends no redirect, so its clients stay with it after the failover.
#[test]
#[ignore = "slow"]
fn whatif_says_when_clients_that_stay_have_another_outage() {
    let cases = [
        (1, "isolate 7000 for 2m", true),
        (1, "kill 7000", false),
        (1, "cut rest -> 7000 for 2m", true),
        (1, "delay 7000 <-> rest 40s for 2m", true),
        // This master serves its own clients until it notices the partition.
        (0, "isolate 7000 for 2m", true),
        (0, "pause 7000 for 2m", false),
    ];
    for (replicas, fault, differs) in sample(1, cases) {
        let project = Project::with(&[("nodes.txt", &Layout::new(3, replicas).listing())]);
        let mut command = project.command("whatif nodes.txt --runs 1 --rate 5");
        let output = unwrapped(Finished::of(command.arg(fault))).stdout;
        let is_qualified = output.contains("That is on the majority side.");
        assert_eq!(is_qualified, differs, "{fault}, {replicas} replicas: {output}");
    }
}

/// Each row has a fault that removes 7000 for two minutes or for good, and the headline for a cluster
/// without replicas. With a replica, the cluster recovers on its own.
#[test]
#[ignore = "slow"]
fn whatif_says_what_ends_the_outage_of_each_fault() {
    const NEVER: &str = "does NOT recover";
    const RETURN: &str = "recovers as soon as 10.0.0.1:7000 is back";
    const HEAL: &str = "recovers only once the partition heals";
    const NETWORK: &str = "recovers only once the network recovers";
    let removing = [
        ("kill 7000", NEVER),
        ("stop 7000", NEVER),
        ("segfault 7000", NEVER),
        ("power-off 7000", NEVER),
        ("pause 7000", NEVER),
        ("crash 7000 before send", NEVER),
        ("kill 7000 for 2m", RETURN),
        ("reboot 7000 for 2m", RETURN),
        ("pause 7000 for 2m", RETURN),
        ("isolate 7000 for 2m", HEAL),
        ("cut 7000 <-> 7001 7002 for 2m", HEAL),
        ("cut 7000 -> rest for 2m", HEAL),
        ("cut rest -> 7000 for 2m", HEAL),
        ("flap 7000 | rest every 2m for 4m", HEAL),
        ("flap 7000 <-> rest every 2m for 4m", HEAL),
        ("swizzle 7000 7001 every 2m", HEAL),
        ("delay 7000 <-> rest 40s for 2m", NETWORK),
        ("drop 95% 7000 <-> rest for 2m", NETWORK),
    ];
    let harmless = [
        "cut 7000 <-> 7001 for 2m",
        "delay 7000 <-> rest 1s for 2m",
        "drop 5% 7000 <-> rest for 2m",
        "drop 3 PONG 7000 -> 7001",
        "hold PONG 7000 -> 7001 for 2m",
        "flap 7000 | rest every 400ms for 2m",
        "slow disk 7000 500ms",
        "clock 7000 +1m",
        "clock 7000 drift 50ppm",
        "lose nodes.conf 7000",
    ];

    let mut cases = Vec::new();
    for (fault, headline) in removing {
        cases.extend([(0, fault, headline), (1, fault, "recovers on its own")]);
    }
    for fault in harmless {
        cases.extend([0, 1].map(|replicas| (replicas, fault, "No impact on clients")));
    }
    for (replicas, fault, headline) in sample(1, cases) {
        let listing = Layout::new(3, replicas).listing();
        let project =
            Project::with(&[("nodes.txt", &listing), ("redis.conf", "cluster-enabled yes")]);
        let mut command =
            project.command("whatif nodes.txt redis.conf --runs 1 --rate 5 --set data.size=0");
        let output = unwrapped(Finished::of(command.arg(fault))).stdout;
        let (first_sentence, _) = output.split_once(". ").unwrap();
        assert!(first_sentence.contains(headline), "{fault}, {replicas} replicas: {output}");
    }
}

#[test]
fn a_listing_in_place_of_a_scenario_gets_one_hint() {
    let listing = Layout::new(3, 1).listing();
    let project = Project::with(&[("nodes.txt", &listing), ("bad.toml", "seed = 1 2\n")]);
    for command in ["run nodes.txt", "timeline nodes.txt"] {
        let finished = unwrapped(project.sim(command));
        finished.assert(2, &["is a cluster listing", "--from nodes.txt"]).assert_lacks("TOML");
    }
    project.sim("run bad.toml").assert(2, &["TOML"]).assert_lacks("listing");
}

#[test]
#[ignore = "slow"]
fn the_ordinary_clusters_match_the_specification() {
    check_everywhere(cases(&oracle::table(), &VERSIONS));
}

#[test]
#[ignore = "slow"]
fn random_placements_match_the_specification() {
    let cases =
        (0..9).flat_map(|seed| cases(&[random_layout(seed)], &[VERSIONS[seed as usize % 3]]));
    check_everywhere(cases.collect());
}

#[test]
fn routine_operations_keep_every_key() {
    let reshard = "redis-cli --cluster reshard 10.0.0.1:7000 --cluster-from {7000.id} \
                   --cluster-to {7001.id} --cluster-slots 200 --cluster-yes";
    let operations = [
        ("stop 7000 for 2s", "expect 7003 is replica"),
        ("on 7003 cluster failover", "expect 7000 is replica"),
        (reshard, "expect 7001 owns slots 0-199"),
    ];
    for version in sample(1, VERSIONS) {
        for (operation, result) in operations {
            let read = "expect 100 times via 7002 get key:{n} = {n}";
            let steps = [operation, "wait 45s", result, "expect cluster is healthy", read];
            let summary = run_on_model(&plan(&Layout::new(3, 1), version, &steps));
            assert_eq!(summary.failure, None, "{operation} on {version}");
        }
    }
}
