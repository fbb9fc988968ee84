//! Compares the reduced search with a run of every partition, on random small clusters.

use std::collections::BTreeSet;

use super::*;
use crate::generate::{self, TestCase};
use crate::profile::Profile;
use crate::{Signature, trial};
use sim_core::{RngPurpose, Seed, SmallRngStream};
use sim_engine::Fault;

const NODES: u32 = 6;
const RUNS: u32 = 3;
/// The seed of a cluster in which it is unsound to combine shards of any size.
const UNEVEN_SHARDS: u64 = 33;

fn choose<'a>(rng: &mut SmallRngStream, choices: &[&'a str]) -> &'a str {
    choices[generate::pick(rng, choices.len())]
}

/// Returns the keys of a `[cluster]` table with six nodes.
fn random_cluster(rng: &mut SmallRngStream) -> String {
    if rng.below(3) == 0 {
        let mut sizes = [2_000; 3];
        sizes[generate::pick(rng, 3)] = 12_384;
        return super::tests::listing(sizes);
    }

    let masters = if rng.below(5) == 0 { 2 } else { 3 };
    let replicas = NODES / masters - 1;
    let zones = choose(rng, &["", "", "zones = ['a', 'b']", "zones = ['a', 'b', 'c']"]);
    format!("masters = {masters}\nreplicas-per-master = {replicas}\nformed = true\n{zones}")
}

/// Returns a scenario whose shards may differ in their slots, their keys or their settings.
fn random_scenario(seed: u64) -> String {
    let rng = &mut Seed(seed).small_stream(RngPurpose::Identity, 0, 0);
    let cluster = random_cluster(rng);
    let port = 7000 + rng.below(NODES);
    let setting = choose(
        rng,
        &[
            "",
            "",
            "",
            "config.cluster-replica-no-failover = 'yes'",
            "config.min-replicas-to-write = 1",
            "version = 'valkey-9.1'",
        ],
    );
    let keys = choose(rng, &["2", "5", "100", "100", "100", "300"]);
    // An isolated master loses about 50 writes if its shard is small, and 200 if it is large.
    let promise =
        choose(rng, &["lost < 100", "lost < 110", "lost = 0", "longest-outage-ms < 4000"]);
    format!(
        "[config]\ncluster-node-timeout = 1000\n\
         [cluster]\n{cluster}\n\
         [[node]]\nport = {port}\nmember = true\n{setting}\n\
         [[workload]]\nname = 'w'\nprefix = 'p{seed}'\nrate = 200\nkeys = {keys}\nstarted = true\n\
         [script]\nsteps = ['expect workload w {promise}']"
    )
}

fn failures(case: &TestCase) -> BTreeSet<Signature> {
    trial::run_case_with_promises(&case.plan().unwrap()).violations
}

/// Returns the failures that some two-way partition causes with every seed. Any search can miss the
/// others, because they depend on a race.
fn reliable_failures(
    base: &BaseScenario,
    profile: &Profile,
    bounds: &SearchBounds,
) -> BTreeSet<Signature> {
    let timings = Timings::new(1, &bounds.grids[0].durations, &bounds.gaps, base.timeout());
    let mut reliable = BTreeSet::new();
    for side in 1..1_u32 << (NODES - 1) {
        let nodes = (0..NODES).filter(|node| side >> node & 1 == 1).map(NodeNo).collect();
        let (steps, end) = timings.steps(0, vec![Fault::Partition(vec![nodes])]);
        let run = |seed| failures(&base.test_case(profile, Seed(seed), steps.clone(), end));

        let mut common = &run(0) - &reliable;
        for seed in 1..2 * RUNS {
            if !common.is_empty() {
                common = &common & &run(seed.into());
            }
        }
        reliable.append(&mut common);
    }
    reliable
}

fn missed_by(
    space: &ScheduleSpace,
    profile: &Profile,
    expected: &BTreeSet<Signature>,
) -> BTreeSet<Signature> {
    let mut missed = expected.clone();
    for number in 0..space.case_count() {
        if missed.is_empty() {
            break;
        }
        missed = &missed - &failures(&space.case(Seed(number), profile));
    }
    missed
}

/// Returns the negative control: a search that combines shards of any size, because it takes its
/// symmetries from a plan without keys, thresholds and node IDs.
fn space_without_sizes(
    base: &BaseScenario,
    profile: &Profile,
    bounds: &SearchBounds,
) -> ScheduleSpace {
    let mut plan = base.test_case(profile, Seed(0), Vec::new(), Span::ZERO).plan().unwrap();
    plan.workloads.clear();
    plan.steps.clear();
    for node in &mut plan.nodes {
        node.id = None;
    }
    ScheduleSpace::enumerate(base.clone(), &plan, bounds.clone()).unwrap()
}

#[test]
#[ignore = "slow"]
fn reduced_search_finds_the_failures_of_the_unreduced_one() {
    let mut profile = Profile::default();
    profile.quiet_period = Span::secs(1);
    let mut bounds = SearchBounds::up_to(1);
    bounds.shapes = [PartitionShape::TwoWay].into();
    bounds.grids[0] =
        crate::DurationGrid { durations: ["5T".parse().unwrap()].into(), runs_per_schedule: RUNS };

    let mut reduced_and_failing = 0;
    let mut missed_without_sizes = 0;
    for seed in 0..48 {
        let text = random_scenario(seed);
        let base = BaseScenario::of(trial::parse(&text).unwrap()).unwrap();
        let current = ScheduleSpace::new(base.clone(), &profile, bounds.clone()).unwrap();
        let is_reduced = current.equivalence() != Equivalence::None;
        if !is_reduced && seed != UNEVEN_SHARDS {
            continue;
        }

        let expected = reliable_failures(&base, &profile, &bounds);
        assert_eq!(missed_by(&current, &profile, &expected), BTreeSet::new(), "{text}");
        if is_reduced && !expected.is_empty() {
            reduced_and_failing += 1;
        }
        let unsound = space_without_sizes(&base, &profile, &bounds);
        missed_without_sizes += missed_by(&unsound, &profile, &expected).len();
    }
    assert!(reduced_and_failing >= 3, "only {reduced_and_failing} clusters test the reduction");
    assert!(missed_without_sizes > 0, "the clusters should expose an unsound reduction");
}
