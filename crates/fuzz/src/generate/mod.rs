//! Generates a test case from a seed.
//!
//! For each seed, a random subset of the fault kinds is enabled first (swarm testing), so some test
//! cases concentrate on a single kind. Most bugs only occur if an admin command and a failure hit
//! the same shard within a second. For this reason, half of the steps closely follow the previous
//! step and target the same shard.

mod atomic_migrations;
mod base;
mod case;
mod commands;
mod concurrent_elections;
mod cuts;
mod domains;
mod exhaustive;
mod imports;
mod machines;
mod members;
mod network;
mod nodes;
pub(crate) mod procedure;
mod restarts;
mod review;
mod schedule;
pub(crate) mod settings;

pub(crate) use crate::base::{DEFAULT_VERSION, FIRST_PORT};
pub(crate) use crate::generate::case::{TestCase, quiet_period, time_limit};
pub(crate) use crate::generate::commands::reshard_setup_requests;
pub(crate) use crate::generate::exhaustive::smallest_cluster;
pub use crate::generate::imports::embed_files;
pub(crate) use crate::generate::nodes::{added_node_id, is_extra_node};

use crate::base::BaseScenario;
use crate::faults::kind::FaultKind;
use crate::generate::atomic_migrations::MigrationCommand;
use crate::generate::concurrent_elections::ConcurrentReplicaPicker;
use crate::generate::nodes::CaseNodes;
use crate::generate::restarts::Upgrade;
use crate::generate::schedule::{ScheduleBuilder, TimeScale};
use crate::profile::Profile;
use sim_core::{RngPurpose, Seed, SharedSort, SmallRngStream, Version};
use sim_node::config::{BUS_PROTECTION, Config};
use sim_node::config_file::ConfigEdit;
use sim_scenario::step::Step;
use sim_scenario::{Located, WorkloadTable};

pub(crate) const NODE_TIMEOUT_DIRECTIVE: &str = "cluster-node-timeout";

/// The number of workload keys. It is chosen so that every shard holds some keys and each key is
/// written repeatedly.
const WORKLOAD_KEYS: u32 = 100;

const WORKLOAD_NAME: &str = "writers";

/// The independent random streams of a test case. Renumbering one changes the test cases of stored
/// campaigns.
#[derive(Clone, Copy)]
enum GeneratorStream {
    Schedule = 0,
    Settings = 1,
    ConcurrentFailovers = 2,
    Domains = 3,
    BridgedCuts = 4,
    LongCuts = 5,
    PermanentCut = 6,
    Overlap = 7,
    TimeScale = 8,
}

impl GeneratorStream {
    fn rng(self, seed: Seed) -> SmallRngStream {
        seed.small_stream(RngPurpose::TestCase, self as u64, 0)
    }
}

/// Generates the test case for `seed`. Also generates the cluster if no base scenario is given.
pub(crate) fn case(seed: Seed, profile: &Profile, base: Option<&BaseScenario>) -> TestCase {
    let mut rng = GeneratorStream::Schedule.rng(seed);
    let is_generated = base.is_none();
    let mut base = match base {
        Some(base) => base.for_profile(profile),
        None => BaseScenario::generate(profile, &mut rng),
    };

    let shared = base.shared_base.as_deref().unwrap_or(&base);
    let mut schedule = random_schedule(seed, profile, shared, is_generated, &mut rng);
    schedule
        .extend_faults_to_domains(profile.domain_fault_percent, GeneratorStream::Domains.rng(seed));
    schedule.bridge_cuts(profile.bridged_cut_percent, GeneratorStream::BridgedCuts.rng(seed));
    schedule.lengthen_cuts(
        profile.long_cut_percent,
        profile.longest_cut,
        GeneratorStream::LongCuts.rng(seed),
    );
    let may_bump_epoch = profile.weight(FaultKind::BumpEpoch) > 0;
    schedule.add_permanent_cut(
        profile.permanent_cut_percent,
        may_bump_epoch,
        GeneratorStream::PermanentCut.rng(seed),
    );
    if base.needs_all_nodes() {
        schedule.retry_joins(base.timeout);
    }

    let ScheduleBuilder { mut steps, end, nodes, upgrade, added_kinds, .. } = schedule;
    steps.shared_sort_by_key(|step| step.after);

    // An upgrade is installed first, and takes effect as each node restarts.
    let mut initial_version = profile.version;
    if let Some(upgrade) = upgrade {
        initial_version = Some(upgrade.from);
        if let Some(new_version) = Version::named(upgrade.to) {
            let all = nodes.numbers(&nodes.all());
            if Config::for_version(new_version).has_unmet_bus_protection() {
                let waiver = ConfigEdit::new(BUS_PROTECTION, "no");
                steps.insert(0, Step::Configure(all.clone(), waiver).into());
            }
            steps.insert(0, Step::Upgrade(all, new_version).into());
        }
    }

    if is_generated {
        base.file.config.0.extend(settings::generate(seed, &profile.settings, initial_version));
    }
    base.file.node.extend(nodes.node_tables());
    let cooldown = base.client_cooldown(false);
    let mut case = base.into_case(profile, initial_version, seed, steps, end, cooldown);
    case.scope.may_exclude_nodes |=
        added_kinds.iter().any(|kind| NODE_REMOVING_KINDS.contains(kind));
    case.scope.adds_nodes = added_kinds.iter().any(|kind| NODE_ADDING_KINDS.contains(kind));
    case
}

/// Picks the fault kinds that suit `base`, and schedules a random number of such faults.
/// `is_generated` is false if `base` is a user's scenario.
fn random_schedule<'a>(
    seed: Seed,
    profile: &Profile,
    base: &BaseScenario,
    is_generated: bool,
    rng: &'a mut SmallRngStream,
) -> ScheduleBuilder<'a> {
    let move_command = if base.has_mixed_versions {
        None
    } else {
        MigrationCommand::of(base.version(profile.version))
    };
    let kinds =
        pick_kinds(profile, rng, |kind| kind != FaultKind::MoveSlots || move_command.is_some());
    let fault_count = random_in_range(rng, profile.faults_per_case);

    let nodes = CaseNodes::of(&base.topology);
    let upgrades = upgrades(base, profile, is_generated);
    let scale = if is_generated {
        TimeScale { unit: base.timeout, longest_timeout: base.timeout }
    } else {
        time_scale(seed, profile)
    };
    let mut schedule =
        ScheduleBuilder::new(nodes, scale, profile.max_permanent_kills, upgrades, rng);
    schedule.migration_command = move_command;
    schedule.has_crash_points = profile.weight(FaultKind::CrashPoint) > 0;
    schedule.concurrent_replicas =
        Some(ConcurrentReplicaPicker::new(seed, profile.concurrent_failover_percent));
    schedule.allows_fatal_kill = is_generated;
    schedule.forces_first_kill = profile.listed_faults().any(|kind| kind == FaultKind::KillForGood);

    for _ in 0..fault_count {
        schedule.add(&kinds);
    }
    schedule
}

/// Picks the time scale for a user's cluster. It ignores the node timeout, so that searches with
/// different settings have the same schedules.
fn time_scale(seed: Seed, profile: &Profile) -> TimeScale {
    let unit = choose(&mut GeneratorStream::TimeScale.rng(seed), &profile.time_scales);
    TimeScale { unit, longest_timeout: profile.time_scales.iter().copied().fold(unit, Ord::max) }
}

/// Returns the possible upgrades. A generated cluster may start from an older version. A user's
/// scenario must start from its own version, because its settings may require that version. If its
/// nodes run several versions, an upgrade could be a downgrade for some of them.
fn upgrades(base: &BaseScenario, profile: &Profile, is_generated: bool) -> Vec<Upgrade> {
    let version = base.version(profile.version);
    let mut upgrades = Upgrade::of(version);
    if !is_generated {
        upgrades.retain(|upgrade| upgrade.from == version && !base.has_mixed_versions);
    }
    upgrades
}

fn random_in_range(rng: &mut SmallRngStream, (low, high): (u32, u32)) -> u32 {
    low + rng.below(high - low + 1)
}

/// Returns a random index below `count`.
pub(crate) fn pick(rng: &mut SmallRngStream, count: usize) -> usize {
    rng.below(count as u32) as usize
}

fn choose<T: Copy>(rng: &mut SmallRngStream, choices: &[T]) -> T {
    choices[pick(rng, choices.len())]
}

fn one_in(rng: &mut SmallRngStream, outcomes: u32) -> bool {
    rng.below(outcomes) == 0
}

/// Returns true with a probability of `percent`.
fn chance(rng: &mut SmallRngStream, percent: u32) -> bool {
    rng.below(100) < percent
}

/// The kinds of fault that make a blank node join the cluster.
const NODE_ADDING_KINDS: [FaultKind; 3] =
    [FaultKind::AddReplica, FaultKind::AddMaster, FaultKind::Reset];

/// The kinds of fault that take a node out of the cluster for good.
const NODE_REMOVING_KINDS: [FaultKind; 6] = [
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
    rng: &mut SmallRngStream,
    is_suitable: impl Fn(FaultKind) -> bool,
) -> Vec<FaultKind> {
    // Unsuitable kinds stay only if there are no others.
    let mut enabled: Vec<_> = FaultKind::all().filter(|&kind| profile.weight(kind) > 0).collect();
    if enabled.iter().any(|&kind| is_suitable(kind)) {
        enabled.retain(|&kind| is_suitable(kind));
    }

    let mut picked = Vec::new();
    for &kind in &enabled {
        if one_in(rng, 3) {
            picked.push(kind);
        }
    }
    if picked.is_empty() {
        picked.push(choose(rng, &enabled));
    }

    picked
        .into_iter()
        .flat_map(|kind| std::iter::repeat_n(kind, profile.weight(kind) as usize))
        .collect()
}

fn default_workload(clients: u32) -> Vec<Located<WorkloadTable>> {
    let workload = WorkloadTable {
        name: Located::new(WORKLOAD_NAME.to_owned()),
        clients: Some(Located::new(clients)),
        rate: Some(Located::new(10)),
        keys: Some(Located::new(WORKLOAD_KEYS)),
        started: Some(Located::new(true)),
        ..WorkloadTable::default()
    };
    if clients > 0 { vec![Located::new(workload)] } else { Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::kind::FaultKindSet;
    use crate::trial;
    use sim_scenario::ScriptStep;
    use sim_scenario::plan::Plan;

    fn compare_with_loaded_files(seeds: u64) {
        let text = "[cluster]\nmasters = 3\nreplicas-per-master = 1\nformed = true\nversion = 'valkey-9.1'\n\
                    [[node]]\nport = 7006\n[[node]]\nport = 7001\nmember = true\n[script]\nsteps = []";
        let base =
            BaseScenario::of(sim_scenario::parse("a", text.as_bytes(), &[]).unwrap()).unwrap();
        // Steps with placeholders hold dummy values until they run, so only their text is compared.
        let steps = |plan: Plan| -> Vec<_> {
            let steps = plan.steps.into_iter();
            steps
                .map(|it| {
                    (it.lines(), it.duration, (!it.has_runtime_placeholders).then_some(it.step))
                })
                .collect()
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
            let mut seen = FaultKindSet::default();
            let expected: FaultKindSet = [kind.as_classified()].into_iter().collect();
            for seed in (0..20).map(Seed) {
                if seed.0 >= min_seeds && seen.is_superset(expected) {
                    break;
                }
                let file = case(seed, &profile, None).into_file();
                if let Err(rejected) = trial::load(&file) {
                    panic!("{kind}: {}", rejected.render());
                }
                let by_line = file.script.value.steps.iter().filter_map(|step| match &step.value {
                    ScriptStep::Line(line) => FaultKind::of(line),
                    ScriptStep::Repeat(_) => None,
                });
                assert_eq!(by_line.collect::<FaultKindSet>(), FaultKindSet::of(&file), "{kind}");
                seen = seen.iter().chain(FaultKindSet::of(&file).iter()).collect();
            }
            assert!(seen.is_superset(expected), "{kind}: {seen}");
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
