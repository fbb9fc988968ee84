//! Tests of long, bridged and permanent cuts.

use std::collections::BTreeSet;

use sim_core::{Seed, Span};
use sim_engine::{Fault, settling_bound};
use sim_fuzz::{Campaign, Profile, trial};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::Step;

const CLUSTER: &str = "masters = 3\nreplicas-per-master = 2\nnode-timeouts = ['1s']";

/// Returns test cases with the given percentages of long, bridged and permanent cuts.
fn plans([long, bridged, permanent]: [u32; 3]) -> Vec<Plan> {
    let text = format!(
        "base = 'partitions'\n{CLUSTER}\nrest = '1s'\nlong-cuts = {long}\n\
         bridged-cuts = {bridged}\npermanent-cuts = {permanent}"
    );
    let profile = Profile::read("profile.toml", text.as_bytes()).unwrap();
    let campaign = Campaign { profile, base: None };
    (0..25).map(|seed| trial::load(&campaign.generate_case(Seed(seed))).unwrap()).collect()
}

fn faults(plan: &Plan) -> impl Iterator<Item = &PlannedStep> {
    plan.steps.iter().filter(|step| step.after.is_some())
}

/// Returns the paths that a step cuts, as pairs of node numbers.
fn cut_paths(step: &PlannedStep) -> BTreeSet<(u32, u32)> {
    let mut paths = BTreeSet::new();
    match step.step.faults().first() {
        Some(Fault::Cut(cut)) => {
            paths.extend(cut.iter().map(|(a, b)| (a.node().unwrap().0, b.node().unwrap().0)));
        }
        Some(Fault::Partition(groups)) => {
            for from in &groups[0] {
                paths.extend(groups[1].iter().flat_map(|to| [(from.0, to.0), (to.0, from.0)]));
            }
        }
        _ => {}
    }
    paths
}

/// Returns the two waits of a test case: the time under load and the quiet period.
fn waits(plan: &Plan) -> [Span; 2] {
    let time = |planned: &PlannedStep| match planned.step {
        Step::Wait(range) => Some(range.low),
        _ => None,
    };
    plan.steps.iter().filter_map(time).collect::<Vec<_>>().try_into().unwrap()
}

#[test]
fn long_cuts_heal_before_a_quiet_period_that_decides_liveness() {
    let mut longest = Span::ZERO;
    for plan in plans([100, 0, 0]) {
        let [end, quiet_period] = waits(&plan);
        assert!(quiet_period >= settling_bound(Span::secs(1)));
        for cut in faults(&plan).filter(|step| !cut_paths(step).is_empty()) {
            let duration = cut.duration.unwrap();
            assert!((Span::secs(4)..=Span::secs(30)).contains(&duration), "{}", cut.text);
            assert!(cut.after.unwrap() + duration <= end, "{}", cut.text);
            longest = longest.max(duration);
        }
    }
    assert!(longest > Span::secs(25));
}

#[test]
#[ignore = "slow"]
fn permanent_cut_spares_a_core_and_keeps_the_other_faults() {
    let mut has_overlap = false;
    let mut shapes = BTreeSet::new();
    for (plan, plain) in plans([0, 0, 100]).iter().zip(&plans([0, 0, 0])) {
        let is_permanent =
            |step: &&PlannedStep| step.duration.is_none() && !cut_paths(step).is_empty();
        let (permanent, others): (Vec<_>, Vec<_>) = faults(plan).partition(is_permanent);
        assert!(others.iter().map(|it| it.lines()).eq(faults(plain).map(PlannedStep::lines)));
        let [cut] = permanent[..] else { panic!("{permanent:?}") };
        let paths = cut_paths(cut);
        // The core is the whole cluster except two nodes of one shard.
        let is_connected_without = |outside: [u32; 2]| {
            paths.iter().all(|(from, to)| outside.contains(from) || outside.contains(to))
        };
        assert!((0..9).any(|it| is_connected_without([it, (it + 3) % 9])), "{}", cut.text);
        let start = cut.after.unwrap();
        for other in others.iter().filter(|step| !cut_paths(step).is_empty()) {
            let from = other.after.unwrap();
            has_overlap |= (from..from + other.duration.unwrap()).contains(&start);
        }
        shapes.insert((cut.text.starts_with("cut"), cut.text.contains(" and ")));
    }
    assert!(has_overlap, "a permanent cut should be able to start during another cut");
    assert_eq!(shapes.len(), 3, "expected two-way, one-way and bridged cuts");
}

#[test]
fn one_node_reaches_both_sides_of_a_bridged_cut() {
    let plans = plans([0, 100, 0]);
    let bridged: Vec<_> =
        plans.iter().flat_map(faults).filter(|it| it.text.contains(" and ")).collect();
    assert!(!bridged.is_empty());
    for cut in bridged {
        let paths = cut_paths(cut);
        assert!(paths.iter().all(|&(from, to)| paths.contains(&(to, from))), "{}", cut.text);
        let is_bridge = |node: &u32| paths.iter().all(|(from, _)| from != node);
        assert_eq!((0..9).filter(is_bridge).count(), 1, "{}", cut.text);
    }
}
