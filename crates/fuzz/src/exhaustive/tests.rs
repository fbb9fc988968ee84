use std::collections::BTreeSet;

use super::*;
use crate::campaign::Campaign;
use crate::profile::Profile;
use crate::trial;
use sim_analysis::domains::DomainKind;
use sim_core::Seed;
use sim_engine::{Fault, Paths};
use sim_scenario::plan::Plan;
use sim_scenario::step::{Step, TimedStep};

const THREE_PAIRS: &str = "[cluster]\nmasters = 3\nreplicas-per-master = 1\nformed = true\n";

/// Returns the `nodes` key for three masters with these numbers of slots, and one replica each.
pub(super) fn listing(sizes: [u32; 3]) -> String {
    let node = |port: u32| format!("{port:0<40} 127.0.0.1:{port}@1{port}");
    let mut lines = Vec::new();
    let mut first = 0;
    for (epoch, size) in (1..).zip(sizes) {
        let master = 6999 + epoch;
        let last = first + size - 1;
        lines.push(format!("{} master - 0 0 {epoch} connected {first}-{last}", node(master)));
        lines.push(format!("{} slave {master:0<40} 0 0 {epoch} connected", node(master + 3)));
        first += size;
    }
    format!("nodes = {:?}", lines.join("\n"))
}

fn plan(text: &str) -> Plan {
    let script = if text.contains("[script]") { "" } else { "\n[script]\nsteps = ['wait 1s']" };
    trial::read(&format!("{text}{script}")).unwrap_or_else(|error| panic!("{}", error.render()))
}

fn layout(text: &str, unit: DomainKind) -> ClusterLayout {
    let plan = plan(text);
    ClusterLayout::of(&plan, &plan.roster.members().collect::<Vec<_>>(), unit).unwrap()
}

fn search(
    bounds: SearchBounds,
    (masters, replicas): (u32, u32),
) -> Result<Campaign, InvalidSearch> {
    let mut profile = Profile::default();
    (profile.masters, profile.replicas) = ((masters, masters), (replicas, replicas));
    Campaign { profile, base: None }.with_exhaustive_search(bounds)
}

#[test]
fn only_indistinguishable_nodes_are_symmetric() {
    let node = |port: u32, key: &str| format!("[[node]]\nport = {port}\nmember = true\n{key}\n");
    let workload =
        |key: &str| format!("[[workload]]\nname = 'w'\nkeys = 100\nstarted = true\n{key}\n");
    let script = |step: &str| format!("[script]\nsteps = ['{step}']");
    let hosts = |names: [&str; 6]| -> String {
        (7000..).zip(names).map(|(port, name)| node(port, &format!("host = '{name}'"))).collect()
    };
    for (extra, symmetries) in [
        (String::new(), 6),
        (node(7003, "config = { cluster-replica-no-failover = 'yes' }"), 2),
        (node(7000, "version = 'valkey-9.1'"), 2),
        (node(7000, "version = 'valkey-9.1'") + &node(7004, "version = 'valkey-9.1'"), 1),
        (node(7001, "clock-offset = '1s'"), 2),
        // Each replica is in the next zone, so the shards can be rotated but not swapped.
        ("zones = ['a', 'b', 'c']\n".to_owned(), 3),
        (hosts(["a", "b", "c", "a", "b", "c"]), 6),
        (hosts(["a", "b", "c", "b", "a", "c"]), 2),
        (workload(""), 6),
        (workload("prefix = '{b}'"), 2),
        (workload("library = 'redis-rb-cluster'"), 1),
        (workload("") + &script("expect workload w lost = 0"), 6),
        (workload("") + &script("expect workload w lost < 45"), 1),
        // Four keys cannot be spread evenly over three shards.
        (workload("").replace("100", "4"), 2),
        (script("expect cluster ok"), 6),
        (script("expect on 7000 dbsize = 0"), 1),
    ] {
        let layout = layout(&format!("{THREE_PAIRS}{extra}"), DomainKind::Node);
        assert_eq!(layout.graph.automorphisms().order, symmetries, "{extra}");
    }
    let listed = format!("[cluster]\n{}", listing([5_461, 5_462, 5_461]));
    assert_eq!(layout(&listed, DomainKind::Node).graph.automorphisms().order, 1);
    let large = "[cluster]\nmasters = 6\nreplicas-per-master = 2\nformed = true";
    assert_eq!(layout(large, DomainKind::Node).graph.automorphisms().order, 720 * 64);
}

/// The cut paths of a cluster of up to eight nodes. The bit `8 * from + to` stands for a path.
type CutPaths = u64;

fn cut_paths(nodes: usize, is_cut: impl Fn(usize, usize) -> bool) -> CutPaths {
    let paths = (0..nodes).flat_map(|from| (0..nodes).map(move |to| (from, to)));
    paths.filter(|&(from, to)| is_cut(from, to)).map(|(from, to)| 1 << (8 * from + to)).sum()
}

fn paths_of(fault: &Fault, nodes: usize) -> CutPaths {
    let mut paths = Paths::new(nodes as u32);
    match fault {
        Fault::Partition(groups) => paths.partition(groups),
        Fault::Cut(cut) => cut.iter().for_each(|it| paths.change(it.0, it.1, |it| it.cut = true)),
        _ => panic!("{fault:?} is not a partition"),
    }
    let site = |node: usize| NodeNo(node as u32).into();
    cut_paths(nodes, |from, to| paths.between(site(from), site(to)).cut)
}

/// Returns every partition, by assigning each unit to one of two sides or making it the bridge.
fn all_partitions(unit_of: &[u32]) -> BTreeSet<CutPaths> {
    let units = unit_of.iter().max().unwrap() + 1;
    let mut all = BTreeSet::new();
    for code in 0..3_u32.pow(units) {
        let side = |unit: u32| code / 3_u32.pow(unit) % 3;
        let sides = |from: usize, to: usize| (side(unit_of[from]), side(unit_of[to]));
        let bridges = (0..units).filter(|&unit| side(unit) == 2).count();
        if bridges <= 1 {
            all.insert(cut_paths(unit_of.len(), |a, b| matches!(sides(a, b), (0, 1) | (1, 0))));
        }
        if bridges == 0 {
            all.insert(cut_paths(unit_of.len(), |a, b| sides(a, b) == (0, 1)));
        }
    }
    all.remove(&0);
    all
}

/// Checks that applying `symmetries` to the enumerated sequences yields every sequence, and that no
/// two enumerated sequences are symmetric.
fn check_against_brute_force(
    layout: &ClusterLayout,
    unit_of: &[u32],
    symmetries: &[&[usize]],
    length: usize,
) {
    let nodes = unit_of.len();
    let sequences = SplitSequences::of(layout, &PartitionShape::ALL.into(), length).unwrap();
    let all = all_partitions(unit_of);
    let mut covered = BTreeSet::new();
    for index in 0..sequences.count(length) {
        let faults = sequences.get(length, index).into_iter().map(|it| it.fault(&layout.units));
        let sequence: Vec<CutPaths> = faults.map(|fault| paths_of(&fault, nodes)).collect();
        let renamed = |names: &&[usize]| -> Vec<CutPaths> {
            let rename =
                |paths| cut_paths(nodes, |a, b| paths >> (8 * names[a] + names[b]) & 1 == 1_u64);
            sequence.iter().map(rename).collect()
        };
        for image in symmetries.iter().map(renamed).collect::<BTreeSet<_>>() {
            assert!(image.iter().all(|paths| all.contains(paths)), "{index} has a wrong shape");
            assert!(covered.insert(image), "{index} is symmetric to an earlier sequence");
        }
    }
    assert_eq!(covered.len(), all.len().pow(length as u32));
}

#[test]
fn reduction_keeps_one_sequence_of_each_class() {
    let rotations: [&[usize]; 3] = [&[0, 1, 2, 3, 4, 5], &[1, 2, 0, 4, 5, 3], &[2, 0, 1, 5, 3, 4]];
    let swaps: [&[usize]; 3] = [&[1, 0, 2, 4, 3, 5], &[0, 2, 1, 3, 5, 4], &[2, 1, 0, 5, 4, 3]];
    let (nodes, plain) = ([0, 1, 2, 3, 4, 5], layout(THREE_PAIRS, DomainKind::Node));
    check_against_brute_force(&plain, &nodes, &[rotations, swaps].concat(), 1);

    let zoned = format!("{THREE_PAIRS}zones = ['a', 'b', 'c']");
    check_against_brute_force(&layout(&zoned, DomainKind::Node), &nodes, &rotations, 1);
    let zones = layout(&zoned, DomainKind::Zone);
    check_against_brute_force(&zones, &[0, 1, 2, 1, 2, 0], &rotations, 3);

    let one_shard = "[cluster]\nmasters = 1\nreplicas-per-master = 3\nformed = true";
    let replicas: [&[usize]; 6] =
        [&[0, 1, 2, 3], &[0, 1, 3, 2], &[0, 2, 1, 3], &[0, 2, 3, 1], &[0, 3, 1, 2], &[0, 3, 2, 1]];
    check_against_brute_force(&layout(one_shard, DomainKind::Node), &nodes[..4], &replicas, 2);
}

#[test]
fn overlaps_that_cut_the_same_paths_run_once() {
    let text = "[cluster]\nmasters = 2\nreplicas-per-master = 1\nformed = true";
    let layout = layout(text, DomainKind::Node);
    let sequences = SplitSequences::of(&layout, &PartitionShape::ALL.into(), 2).unwrap();
    let swapped = |paths: CutPaths| cut_paths(4, |a, b| paths >> (8 * (a ^ 1) + (b ^ 1)) & 1 == 1);

    let mut covered = BTreeSet::new();
    for index in (0..sequences.count(2)).filter(|&index| !sequences.is_duplicate_overlap(2, index))
    {
        let splits = sequences.get(2, index);
        let first = paths_of(&splits[0].fault(&layout.units), 4);
        let both = first | paths_of(&splits[1].fault(&layout.units), 4);
        assert!(covered.insert((first, both)), "{index} repeats an earlier schedule");
        covered.insert((swapped(first), swapped(both)));
    }

    let all = all_partitions(&[0, 1, 2, 3]);
    let pairs = all.iter().flat_map(|&first| all.iter().map(move |second| (first, first | second)));
    assert_eq!(covered, pairs.collect());
}

#[test]
fn first_schedule_separates_a_master_and_one_of_its_replicas() {
    let campaign = search(SearchBounds::up_to(1), (3, 2)).unwrap();
    let text = trial::text(&campaign.generate_case(Seed(0)));
    assert!(text.contains("after 1s partition 7000 7003 | rest for 10s"), "{text}");
}

#[test]
fn every_timing_of_a_pair_is_distinct_and_on_the_grid() {
    let durations = ["1", "forever"].map(|text| text.parse().unwrap()).into();
    let gaps = ["0", "2", "overlap"].map(|text| text.parse().unwrap()).into();
    let timings = Timings::new(2, &durations, &gaps, Span::secs(2));
    let directory = plan(THREE_PAIRS).roster;
    let script = |index| {
        let faults = [0, 1].map(|node| Fault::Partition(vec![vec![NodeNo(node)]]));
        let (steps, end) = timings.steps(index, faults.into());
        let lines: Vec<String> = steps.iter().map(|step| step.line(&directory).unwrap()).collect();
        format!("{}; end {end}", lines.join("; ").replace("partition ", "").replace(" | rest", ""))
    };
    assert_eq!(
        (0..timings.count()).map(script).collect::<Vec<_>>(),
        [
            "after 1s 7000 for 2s; after 3s 7001 for 2s; end 5s",
            "after 1s 7000 for 2s; after 7s 7001 for 2s; end 9s",
            "after 1s 7000 for 4s; after 3s 7001 for 2s; end 5s",
            "after 1s 7000 for 2s; after 3s 7001; end 13s",
            "after 1s 7000 for 2s; after 7s 7001; end 17s",
            "after 1s 7000; after 3s 7001; end 13s",
        ]
    );
}

#[test]
fn case_numbers_cover_each_schedule_once_per_seed() {
    let mut bounds = SearchBounds::up_to(2);
    bounds.shapes = [PartitionShape::TwoWay].into();
    let campaign = search(bounds, (3, 0)).unwrap();
    let space = campaign.profile.exhaustive.as_ref().unwrap();
    // One master is cut off, and then the same or another one.
    assert_eq!((space.schedule_count(), space.case_count()), (7 + 2 * 12, 7 * 3 + 2 * 12));
    let faults = |number| -> Vec<TimedStep> {
        let steps = campaign.case(Seed(number)).steps.into_iter();
        steps.filter(|step| matches!(step.step, Step::Faults(_))).collect()
    };
    let all: Vec<_> = (0..space.case_count()).map(faults).collect();
    for schedule in &all {
        let runs = all.iter().filter(|other| *other == schedule).count();
        assert_eq!(runs, if schedule.len() == 1 { 3 } else { 1 }, "{schedule:?}");
    }
}

#[test]
fn absurd_searches_are_refused() {
    for (partitions, size) in [(4, (3, 1)), (2, (10, 1)), (1, (20, 1)), (1, (50, 5))] {
        let refused = search(SearchBounds::up_to(partitions), size).map(drop);
        std::assert_matches!(refused, Err(InvalidSearch::TooManyPartitions { .. }));
    }
    let mut bounds = SearchBounds::up_to(1);
    bounds.grids[0].runs_per_schedule = u32::MAX;
    std::assert_matches!(search(bounds, (3, 1)), Err(InvalidSearch::TooManyCases));
}
