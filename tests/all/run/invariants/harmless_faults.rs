//! Property tests: a small delay, loss rate, disk latency or drift never hides a violation.

use std::cell::RefCell;
use std::rc::Rc;

use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use sim_core::{Ids, Seed, Span};
use sim_engine::{
    Fault, Invariant, NodeNo, Observer, Paths, PropertyChecker, RecordPayload, Subscription, View,
    WorldRecord,
};
use sim_fuzz::{Campaign, Profile, trial};
use sim_runner::{Options, Silence};

use super::check_invariants;
use super::properties::{ids, three_shards};
use crate::support::size::extended;

/// Scenarios that violate each property in the shard of 7000, whatever the timing.
const VIOLATIONS: [(Invariant, &str, &[&str]); 4] = [
    (
        Invariant::Durability,
        "WORKLOAD",
        &["wait 2s", "kill 7000 for 100ms", "wait 4s", "stop workload shop", "wait 1s"],
    ),
    (
        Invariant::Availability,
        "defects = ['fail-never-ends']",
        &["kill 7000 7003 for 4s", "wait 25s"],
    ),
    (
        Invariant::Convergence,
        "defects = ['old-masters-stay-masters']",
        &["pause 7000 for 4s", "wait 25s"],
    ),
    (
        Invariant::SingleOwner,
        "defects = ['minorities-serve']",
        &["partition 7000 | rest", "wait 10s"],
    ),
];

/// Generates a permanent fault in the other two shards.
fn harmless_step() -> impl Strategy<Value = String> {
    let node = || prop::sample::select(vec![7001, 7002, 7004, 7005]);
    let path = || (node(), node()).prop_filter("needs two nodes", |(from, to)| from != to);
    prop_oneof![
        (path(), 1..100).prop_map(|((from, to), ms)| format!("delay {from} -> {to} {ms}ms")),
        (node(), 1..100).prop_map(|(node, ms)| format!("slow disk {node} {ms}ms")),
        (node(), 1..1_000).prop_map(|(node, ppm)| format!("clock {node} drift {ppm}ppm")),
    ]
}

proptest! {
    #![proptest_config(Config { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]

    #[test]
    fn harmless_fault_elsewhere_keeps_a_violation(
        (property, more, steps) in prop::sample::select(&VIOLATIONS[..]),
        fault in harmless_step(),
        position in 0..2usize,
    ) {
        let mut steps = steps.to_vec();
        steps.insert(position, &fault);
        let report = check_invariants(&three_shards(1, more, &steps));
        prop_assert!(!ids(&report, property).is_empty(), "{report:?}");
    }
}

/// Feeds a run to two checkers. The second also receives harmless faults that were never applied,
/// so both see exactly the same cluster.
struct CheckerPair {
    checkers: [PropertyChecker; 2],
    records: u32,
}

impl Observer for CheckerPair {
    fn subscription(&self) -> Subscription {
        View::FULL_SUBSCRIPTION
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        for checker in &mut self.checkers {
            checker.record(record.at, &record.payload);
        }
        self.records += 1;
        if self.records.is_multiple_of(97) {
            let (one, other) = (NodeNo(self.records % 3), NodeNo((self.records + 1) % 3));
            let fault = match self.records / 97 % 4 {
                0 => Fault::Delay(one.into(), other.into(), Span::millis(5).into()),
                1 => Fault::Loss(one.into(), other.into(), 1),
                2 => Fault::SlowDisk(one, Span::millis(5)),
                _ => Fault::Drift(one, 100),
            };
            self.checkers[1].record(record.at, &RecordPayload::Fault(&fault));
        }
    }
}

#[test]
#[ignore = "slow"]
fn harmless_faults_change_no_verdict_of_a_generated_case() {
    // A harmless value would replace the larger one that these kinds set on the same path or disk.
    let profile = b"[weights]\nslow-path = 0\nlossy-path = 0\nslow-disk = 0";
    let campaign = Campaign { profile: Profile::read("profile", profile).unwrap(), base: None };
    let mut violations = 0;
    for seed in 0..extended(90, 300) {
        let plan = trial::load(&campaign.generate_case(Seed(seed))).unwrap();
        let checker = || {
            let configs = plan.nodes.iter().map(|node| &node.config);
            PropertyChecker::new(Default::default(), Paths::new(plan.nodes.len() as u32), configs)
        };
        let pair =
            Rc::new(RefCell::new(CheckerPair { checkers: [checker(), checker()], records: 0 }));
        let options = Options { without_logs: true, ..Options::default() };
        let end = sim_runner::run_watched(
            &plan,
            &options,
            &mut Silence,
            Some(Box::new(Rc::clone(&pair))),
        );
        let [plain, disturbed] =
            pair.borrow().checkers.each_ref().map(|it| it.report(end.world.now(), &[]));
        assert_eq!(plain, disturbed, "seed {seed}");
        violations += plain.violations().len();
    }
    assert!(violations >= extended(6, 20), "only {violations} violations");
}
