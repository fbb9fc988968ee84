//! Generates a test case from a seed.
//!
//! For each seed, a random subset of the fault kinds is enabled first (swarm testing), so some test
//! cases concentrate on a single kind. Most bugs only occur if an admin command and a failure hit
//! the same shard within a second. For this reason, half of the steps closely follow the previous
//! step and target the same shard.

mod base;
mod case;
mod concurrent_elections;
mod cuts;
mod domains;
mod exhaustive;
mod imports;
mod members;
mod moves;
mod nodes;
mod restarts;
mod review;
mod schedule;
pub(crate) mod settings;

pub(crate) use crate::base::{FIRST_PORT, OLDEST};
pub(crate) use crate::generate::base::with_version;
pub(crate) use crate::generate::case::TestCase;
pub(crate) use crate::generate::exhaustive::smallest_cluster;
pub use crate::generate::imports::embed_files;
pub(crate) use crate::generate::nodes::{id as id_of_added, is_outsider};
pub(crate) use crate::generate::schedule::requests_before_a_move;

use crate::base::BaseScenario;
use crate::generate::concurrent_elections::RivalPicker;
use crate::generate::moves::MoveCommand;
use crate::generate::nodes::CaseNodes;
use crate::generate::restarts::Upgrade;
use crate::generate::schedule::ScheduleBuilder;
use crate::kind::FaultKind;
use crate::profile::Profile;
use sim_scenario::file::WorkloadTable;
use sim_scenario::located::Located;
use sim_scenario::step::Step;
use sim_store::rng::{Purpose, Seed, SmallStream};
use sim_store::rules::Version;

pub(crate) const TIMEOUT: &str = "cluster-node-timeout";

/// The number of workload keys. It is chosen so that every shard holds some keys and each key is
/// written repeatedly.
const KEYS: u32 = 100;

const CLIENTS: &str = "writers";

/// Generates the test case for `seed`. Also generates the cluster if no base scenario is given.
pub(crate) fn case(seed: Seed, profile: &Profile, base: Option<&BaseScenario>) -> TestCase {
    let mut rng = seed.small_stream(Purpose::Plan, 0, 0);
    let is_generated = base.is_none();
    let mut base = match base {
        Some(base) => base.for_profile(profile),
        None => BaseScenario::generate(profile, &mut rng),
    };
    let moves = MoveCommand::of(base.version(profile.version)).filter(|_| !base.is_mixed);
    let kinds = pick_kinds(profile, &mut rng, |kind| match kind {
        FaultKind::MoveSlots => moves.is_some(),
        _ => !base.needs_all_nodes() || !REMOVE_NODES.contains(&kind),
    });
    let count = between(&mut rng, profile.steps);
    let upgrades = upgrades(&base, profile, is_generated);
    let (dead_max, permanent_cuts) = match base.needs_all_nodes() {
        true => (0, 0),
        false => (profile.dead_for_good, profile.permanent_cuts),
    };
    let nodes = CaseNodes::of(&base.topology);
    let mut writer = ScheduleBuilder::new(nodes, base.timeout, dead_max, upgrades, &mut rng);
    writer.moves = moves;
    writer.has_crash_points =
        profile.weight(FaultKind::CrashPoint) > 0 || profile.is_first_generator();
    writer.rivals = Some(RivalPicker::new(seed, profile.failovers_together));
    writer.may_lose_core = is_generated || profile.is_first_generator();
    for _ in 0..count {
        writer.add(&kinds);
    }
    // Streams 1 and 2 pick the settings and the concurrent elections.
    let stream = |number| seed.small_stream(Purpose::Plan, number, 0);
    writer.fail_domains(profile.domain_faults, stream(3));
    writer.bridge_cuts(profile.bridged_cuts, stream(4));
    writer.lengthen_cuts(profile.long_cuts, profile.longest_cut, stream(5));
    writer.add_permanent_cut(permanent_cuts, profile.weight(FaultKind::BumpEpoch) > 0, stream(6));
    let ScheduleBuilder { mut steps, end, nodes, upgrade, .. } = writer;
    steps.sort_by_key(|step| step.after);
    if let Some(version) = upgrade.and_then(|upgrade| Version::named(upgrade.to)) {
        steps.insert(0, Step::Upgrade(nodes.numbers(&nodes.all()), version).into());
    }
    let version = upgrade.map(|upgrade| upgrade.from).or(profile.version);
    if is_generated {
        base.file.config.0.extend(settings::generate(seed, &profile.settings, version));
    }
    base.file.node.extend(nodes.tables());
    base.into_case(profile, version, seed, steps, end)
}

/// Returns the possible upgrades. A generated cluster may start from an older version. A user's
/// scenario must start from its own version, because its settings may require that version. If its
/// nodes run several versions, an upgrade could be a downgrade for some of them.
fn upgrades(base: &BaseScenario, profile: &Profile, is_generated: bool) -> Vec<Upgrade> {
    let version = base.version(profile.version);
    let mut upgrades = Upgrade::of(version);
    upgrades.retain(|upgrade| is_generated || upgrade.from == version && !base.is_mixed);
    upgrades
}

fn between(rng: &mut SmallStream, (low, high): (u32, u32)) -> u32 {
    low + rng.below(high - low + 1)
}

pub(crate) fn pick(rng: &mut SmallStream, count: usize) -> usize {
    rng.below(count as u32) as usize
}

/// The kinds of fault that take a node out of the cluster for good.
const REMOVE_NODES: [FaultKind; 6] = [
    FaultKind::LoseDisk,
    FaultKind::LoseConfig,
    FaultKind::TearConfig,
    FaultKind::ReuseAddress,
    FaultKind::Forget,
    FaultKind::RemoveNode,
];

/// Picks about a third of the enabled fault kinds, but at least one. Each kind is repeated in the
/// result according to its weight, so that sampling uniformly from the result respects the weights.
fn pick_kinds(
    profile: &Profile,
    rng: &mut SmallStream,
    is_suitable: impl Fn(FaultKind) -> bool,
) -> Vec<FaultKind> {
    let mut all: Vec<(FaultKind, u32)> = FaultKind::all()
        .map(|kind| (kind, profile.weight(kind)))
        .filter(|(_, weight)| *weight > 0)
        .collect();
    if all.iter().any(|&(kind, _)| is_suitable(kind)) {
        all.retain(|&(kind, _)| is_suitable(kind));
    }
    let mut picked: Vec<(FaultKind, u32)> =
        all.iter().copied().filter(|_| rng.below(3) == 0).collect();
    if picked.is_empty() {
        picked.push(all[pick(rng, all.len())]);
    }
    picked.iter().flat_map(|&(kind, weight)| std::iter::repeat_n(kind, weight as usize)).collect()
}

fn default_workload(clients: u32) -> Vec<Located<WorkloadTable>> {
    let workload = WorkloadTable {
        name: Located::new(CLIENTS.to_owned()),
        clients: Some(Located::new(clients)),
        rate: Some(Located::new(10)),
        keys: Some(Located::new(KEYS)),
        started: Some(Located::new(true)),
        ..WorkloadTable::default()
    };
    if clients > 0 { vec![Located::new(workload)] } else { Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kind::Kinds;
    use crate::trial;
    use sim_scenario::plan::Plan;

    fn compare_with_loaded_files(seeds: u64) {
        let text = "[cluster]\nmasters = 3\nreplicas-per-master = 1\nformed = true\nversion = 'valkey-9.1'\n\
                    [[node]]\nport = 7006\n[[node]]\nport = 7001\nmember = true\n[script]\nsteps = []";
        let base =
            BaseScenario::of(sim_scenario::parse("a", text.as_bytes(), &[]).unwrap()).unwrap();
        // Steps with placeholders hold dummy values until they run, so only their text is compared.
        let steps = |plan: Plan| -> Vec<_> {
            let steps = plan.steps.into_iter();
            steps.map(|it| (it.lines(), it.lasts, (!it.has_names).then_some(it.step))).collect()
        };
        for (seed, ground) in (0..seeds).zip([None, Some(&base)].into_iter().cycle()) {
            let case = case(Seed(seed), &Profile::default(), ground);
            let typed = case.plan().unwrap_or_else(|rejected| panic!("{}", rejected.render()));
            assert_eq!(steps(typed), steps(trial::load(&case.into_file()).unwrap()), "{seed}");
        }
    }

    #[test]
    fn generated_steps_match_the_loaded_file() {
        compare_with_loaded_files(8);
    }

    #[test]
    #[ignore = "slow"]
    fn generated_steps_match_the_loaded_file_with_many_seeds() {
        compare_with_loaded_files(200);
    }

    fn check_every_kind(min_seeds: u64) {
        for kind in FaultKind::all() {
            let mut profile = Profile::default();
            profile.version = (kind == FaultKind::MoveSlots).then_some("redis-8.10");
            FaultKind::all().for_each(|other| profile.set_weight(other, u32::from(other == kind)));
            let mut seen = Kinds::default();
            let expected: Kinds = [kind.in_a_script()].into_iter().collect();
            for seed in (0..20).map(Seed) {
                if seed.0 >= min_seeds && seen.include(expected) {
                    break;
                }
                let file = case(seed, &profile, None).into_file();
                if let Err(rejected) = trial::load(&file) {
                    panic!("{kind}: {}", rejected.render());
                }
                seen = seen.iter().chain(Kinds::of(&file).iter()).collect();
            }
            assert!(seen.include(expected), "{kind}: {seen}");
        }
    }

    #[test]
    fn every_kind_generates_valid_recognisable_steps() {
        check_every_kind(1);
    }

    #[test]
    #[ignore = "slow"]
    fn every_kind_generates_valid_recognisable_steps_with_many_seeds() {
        check_every_kind(20);
    }
}
