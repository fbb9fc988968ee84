//! Tests that a fault schedule written out as steps behaves like the pattern that generated it.

use std::collections::BTreeSet;

use crate::options::Options;
use crate::record::{Ending, Silence, Summary};
use sim_core::{Span, Time};
use sim_engine::{NetworkBaseline, NodeNo, flap};
use sim_scenario::step::schedule_lines;
use sim_scenario::{NodeDirectory, load};

fn run(name: &str, text: &[u8], until: Option<Time>) -> Summary {
    let plan = load(name, text, &[]).unwrap_or_else(|rejected| panic!("{}", rejected.render()));
    crate::execution::run(&plan, &Options { until, ..Options::default() }, &mut Silence).summary
}

/// Runs the steps on a six-node cluster and returns the fingerprint.
fn of_steps(steps: Vec<String>) -> u64 {
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\nscript.steps = {steps:?}"
    );
    let summary = run("a.toml", text.as_bytes(), None);
    assert_eq!(summary.ending, Ending::Done, "{text}{:?}", summary.failure);
    summary.fingerprint
}

#[test]
fn written_schedule_matches_its_pattern() {
    let mut directory = NodeDirectory::default();
    for port in 7_000..7_006 {
        directory.add(([127, 0, 0, 1], port).into()).unwrap();
    }
    let network = NetworkBaseline { start: Time(3_000_000), nodes: 6, cut: BTreeSet::new() };
    let groups = [vec![NodeNo(0), NodeNo(4)], (1..4).chain([5]).map(NodeNo).collect()];
    let schedule = flap(&network, &groups, Span::secs(2), Span::secs(9)).unwrap();
    let mut lines = schedule_lines(&schedule, Time::ZERO, &directory).unwrap();
    let first =
        "after 3s cut 7000 7004 -> 7001 7002 7003 7005 and 7001 7002 7003 7005 -> 7000 7004";
    assert_eq!(lines[0], first);
    lines.push("wait 15s".to_owned());
    let pattern = ["wait 3s", "flap 7000 7004 | rest every 2s for 9s", "wait 3s"];
    assert_eq!(of_steps(lines), of_steps(pattern.map(str::to_owned).into()));
}
