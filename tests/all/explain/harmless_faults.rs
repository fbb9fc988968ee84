//! A harmless second fault does not change the stated cause of a failure.

use std::collections::BTreeSet;

use rayon::prelude::*;
use sim_analysis::trace::{CausalGraph, EventKind, Outage, PhaseKind, Trace};
use sim_engine::NodeNo;
use sim_node::Notice;
use sim_runner::{Options, Silence as NoOutput};

use crate::common;
use crate::support::project::{Finished, Project, unwrapped};
use crate::support::size::{extended, sample};

const CONFIG: &str = "appendonly = true\nappendfsync = 'always'";

/// Steps that silence 7000, the kinds of event to which its FAIL flag is traced, and the kinds of
/// silence that the phases name. A node that returns with a new ID is never marked as FAIL.
const SILENCERS: [(&str, &str, &str); 16] = [
    ("kill 7000", "Kill", ""),
    ("stop 7000", "Terminate", ""),
    ("segfault 7000", "Crash", ""),
    ("power-off 7000", "PowerOff", ""),
    ("pause 7000", "Pause", ""),
    ("after 1ms on 7000 debug sleep 8", "Input", ""),
    ("isolate 7000", "Partition", ""),
    ("cut 7000 -> rest", "Cut", ""),
    ("kill 7000; lose nodes.conf 7000; start 7000", "", ""),
    ("delay 7000 -> rest 4s", "Delay", "HighLatency"),
    ("delay 7000 -> rest 1500ms", "Delay", "HighLatency"),
    ("drop 99% 7000 -> rest", "Loss", "PacketLoss"),
    ("slow disk 7000 10s; after 1ms on 7000 set bar 1", "SlowDisk", "SlowDisk"),
    ("drop 99 PING 7000 -> rest; drop 99 PONG 7000 -> rest", "Trap", "Intercepted"),
    ("pause 7005; after 1ms on 7000 migrate 127.0.0.1 7005 bar 0 9000", "Input", "Blocked"),
    ("drop 100% 7000 -> rest", "Loss", ""),
];

/// None of these replaces the setting of a step in `SILENCERS` before that has taken effect.
const HARMLESS: [&str; 15] = [
    "drop 0.1% 7001 -> 7000",
    "drop 1% rest -> 7000",
    "delay rest -> 7000 20ms",
    "delay 7001 -> 7000 10ms..200ms",
    "slow disk 7000 20ms",
    "slow disk 7001 150ms",
    "clock 7000 +400ms",
    "clock 7001 +400ms",
    "clock 7002 -50ms",
    "clock 7001 drift 50ppm",
    "drop 1 PONG 7001 -> 7000",
    "hold MFSTART 7000 -> 7001",
    "drop 30% 7004 <-> 7005",
    "cut 7004 <-> 7005",
    "slow disk 7005 100ms",
];

/// Returns the name of an enum's variant.
fn variant(value: impl std::fmt::Debug) -> String {
    format!("{value:?}").chars().take_while(char::is_ascii_alphabetic).collect()
}

fn joined(names: BTreeSet<String>) -> String {
    Vec::from_iter(names).join(" ")
}

fn scenario(steps: &str) -> String {
    let steps = format!("set bar 0; {steps}; wait 7s");
    let steps = Vec::from_iter(steps.split("; "));
    format!("{}[script]\nstrict = false\nsteps = {steps:?}", common::three_masters(2_000, CONFIG))
}

/// Returns the root causes of the first FAIL flag on 7000, and the silences in the phases.
fn stated_cause(steps: &str) -> (String, String) {
    let plan = sim_scenario::load("a.toml", scenario(steps).as_bytes(), &[]).unwrap();
    let options = Options { without_logs: true, ..Options::default() };
    let trace = Trace::of(&plan, &options, &mut NoOutput);

    let failure = trace.events.iter().position(|event| match event.kind {
        EventKind::Notice(_, Notice::Fail { peer, .. }) => trace.node(peer) == Some(NodeNo(0)),
        _ => false,
    });
    let mut roots = BTreeSet::new();
    for event in CausalGraph::of(&trace).transitive_causes(failure) {
        match &trace.events[event].kind {
            EventKind::Fault(fault) => roots.insert(variant(fault)),
            kind @ EventKind::Input(_) => roots.insert(variant(kind)),
            _ => false,
        };
    }

    let mut silences = BTreeSet::new();
    for phase in Outage::all(&trace).iter().flat_map(|outage| &outage.phases) {
        if let PhaseKind::NodeTimeout { cause: Some(silence), .. }
        | PhaseKind::PendingPing { cause: Some(silence), .. } = phase.kind
        {
            silences.insert(variant(silence));
        }
    }
    (joined(roots), joined(silences))
}

/// Returns the sentences of the opening without their times.
fn opening(steps: &str) -> Vec<String> {
    let project = Project::with(&[("a.toml", &scenario(steps))]);
    let output = project.sim("timeline a.toml").stdout;
    let headline =
        Vec::from_iter(output.split("\n\n").next().unwrap().split_whitespace()).join(" ");
    let times = regex_lite::Regex::new(r" (at|after) [\d.]+ s").unwrap();
    times.replace_all(&headline, "").split(". ").map(str::to_owned).collect()
}

#[test]
fn each_fault_alone_is_named() {
    for (steps, roots, silences) in sample(4, SILENCERS) {
        assert_eq!(stated_cause(steps), (roots.to_owned(), silences.to_owned()), "{steps}");
    }
}

#[test]
fn a_harmless_fault_alone_fails_no_node() {
    for steps in sample(3, HARMLESS) {
        assert_eq!(stated_cause(steps), Default::default(), "{steps}");
    }
}

fn check_pairs(pairs: Vec<((&str, &str, &str), &str)>) {
    let check = |&((fault, roots, silences), harmless): &((&str, &str, &str), &str)| {
        let expected = (roots.to_owned(), silences.to_owned(), true);
        let alone = opening(fault);
        let clauses = regex_lite::Regex::new(",| and [a-z]").unwrap();
        let clause = clauses.split(&alone[0]).next().unwrap();
        let mut errors = Vec::new();
        for (first, second) in [(fault, harmless), (harmless, fault)] {
            let steps = format!("{first}; wait 100ms; {second}");
            let (roots, silences) = stated_cause(&steps);
            let found = (roots, silences, opening(&steps).iter().any(|one| one.contains(clause)));
            if found != expected {
                errors.push(format!("{steps}: {found:?}, but alone {expected:?}"));
            }
        }
        errors
    };
    let errors: Vec<String> = pairs.par_iter().flat_map(check).collect();
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

#[test]
#[ignore = "slow"]
fn light_loss_is_not_blamed_for_a_stall_or_a_delay() {
    check_pairs(vec![(SILENCERS[9], HARMLESS[0]), (SILENCERS[12], HARMLESS[0])]);
}

#[test]
#[ignore = "slow"]
fn no_harmless_fault_changes_the_cause_of_any_failure() {
    let pairs = SILENCERS.into_iter().flat_map(|fault| HARMLESS.map(|harmless| (fault, harmless)));
    // The stride shares no factor with the number of harmless faults, so every row of both occurs.
    check_pairs(pairs.step_by(extended(13, 1)).collect());
}

#[test]
fn the_timeline_and_why_blame_the_disk_despite_loss() {
    let text = format!(
        "{}[script]\nsteps = ['drop 0.1% 7000 -> 7001', 'slow disk 7000 10s for 10s', 'set bar 1', \
         'wait 5s']",
        common::three_masters(2_000, CONFIG)
    );
    let project = Project::with(&[("a.toml", &text)]);
    let reason = Finished::of(project.command("why a.toml").arg("why was there an outage?"));
    for finished in [project.sim("timeline a.toml"), reason].map(unwrapped) {
        finished.assert(0, &["7000 got a slow disk", "a slow disk stalls a node"]);
        finished.assert_lacks("losing packets").assert_lacks("of its packets");
    }
}
