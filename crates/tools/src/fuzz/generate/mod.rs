//! Generates a test case from a seed.
//!
//! For each seed, a random subset of the fault kinds is enabled first (swarm testing), so some test
//! cases concentrate on a single kind. Most bugs only occur if an admin command and a failure hit
//! the same shard within a second. For this reason, half of the steps closely follow the previous
//! step and target the same shard.

mod concurrent_elections;
mod members;
mod moves;
mod nodes;
mod restarts;
mod schedule;
pub(crate) mod settings;

pub(crate) use crate::fuzz::generate::nodes::FIRST_PORT;
pub(super) use crate::fuzz::generate::nodes::{id as id_of_added, is_outsider};
pub(super) use crate::fuzz::generate::schedule::requests_before_a_move;

use crate::fuzz::generate::concurrent_elections::RivalPicker;
use crate::fuzz::generate::moves::MoveCommand;
use crate::fuzz::generate::nodes::CaseNodes;
use crate::fuzz::generate::restarts::Upgrade;
use crate::fuzz::generate::schedule::ScheduleBuilder;
use crate::fuzz::kind::FaultKind;
use crate::fuzz::profile::Profile;
use sim_engine::invariants::Invariant;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::file::{
    ClusterTable, Directive, Directives, NetworkTable, ScenarioFile, ScriptTable, WorkloadTable,
};
use sim_scenario::located::Located;
use sim_scenario::plan::{LIMIT, Plan, ScriptBuilder};
use sim_scenario::step::{Step, TimedStep, UnwritableStep};
use sim_scenario::units;
use sim_store::rng::{Purpose, Seed, SmallStream};
use sim_store::rules::Version;
use sim_store::time::Span;

pub(crate) const TIMEOUT: &str = "cluster-node-timeout";

/// The largest supported cluster. Beyond this size a single test case takes hours.
const NODES_MAX: u64 = 1_000;

/// The longest supported node timeout. With a longer timeout, a single test case takes hours to
/// converge.
pub(super) const TIMEOUT_MAX: Span = Span::secs(600);

/// The default version when neither the profile nor the scenario specifies one.
pub(super) const OLDEST: &str = "6.2.3";

/// The number of workload keys. It is chosen so that every shard holds some keys and each key is
/// written repeatedly.
const KEYS: u32 = 100;

const CLIENTS: &str = "writers";

/// The starting point of a test case: a healthy cluster, its configuration and its workloads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BaseScenario {
    file: ScenarioFile,
    nodes: CaseNodes,
    timeout: Span,
}

/// Why a scenario cannot be used as the base for fuzzing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidBaseScenario {
    #[error(
        "test cases start from a healthy cluster; add a `[cluster]` table with `formed = true`"
    )]
    NotFormed,
    #[error("the cluster must have at least two nodes")]
    Alone,
    #[error("the cluster must have at most 1,000 nodes")]
    Crowded,
    #[error("`cluster-node-timeout` must be at most 10 minutes")]
    Patient,
}

impl BaseScenario {
    /// Uses everything in `file` except its script as the base for test cases.
    ///
    /// # Errors
    /// Fails if the scenario has no formed cluster, or if its size or node timeout is out of range.
    pub fn of(file: ScenarioFile) -> Result<BaseScenario, InvalidBaseScenario> {
        let table = file.cluster.as_ref().map(|cluster| &cluster.value);
        let is_formed = |table: &&ClusterTable| table.formed.as_ref().is_some_and(|is| is.value);
        let table = table.filter(is_formed).ok_or(InvalidBaseScenario::NotFormed)?;
        let nodes = CaseNodes::of(&file, table);
        match u64::from(nodes.masters) * (1 + u64::from(nodes.replicas)) {
            0 | 1 => return Err(InvalidBaseScenario::Alone),
            2..=NODES_MAX => {}
            _ => return Err(InvalidBaseScenario::Crowded),
        }
        let timeout = file.config.0.iter().rfind(|directive| directive.is(TIMEOUT));
        let timeout = timeout.and_then(|directive| directive.value.value.parse().ok());
        let timeout = timeout.map_or(Span::secs(15), Span::millis);
        if timeout > TIMEOUT_MAX {
            return Err(InvalidBaseScenario::Patient);
        }
        Ok(BaseScenario { file, nodes, timeout })
    }

    #[must_use]
    pub fn file(&self) -> &ScenarioFile {
        &self.file
    }

    /// Returns the version that the nodes run. `given` overrides the version in the scenario.
    fn version<'a>(&'a self, given: Option<&'a str>) -> &'a str {
        let own = self.file.cluster.as_ref().and_then(|cluster| cluster.value.version.as_ref());
        let own = own.and_then(|own| Version::resolve(&own.value).ok());
        given.or(own.map(|own| own.name)).unwrap_or(OLDEST)
    }

    /// Returns the possible upgrades. A generated cluster may start from an older version. A user's
    /// scenario must start from its own version, because its settings may require that version.
    fn upgrades(&self, version: Option<&str>, is_generated: bool) -> Vec<Upgrade> {
        let version = self.version(version);
        let mut upgrades = Upgrade::of(version);
        upgrades.retain(|upgrade| is_generated || upgrade.from == version);
        upgrades
    }

    fn generate(profile: &Profile, rng: &mut SmallStream) -> BaseScenario {
        let masters = between(rng, profile.masters);
        let replicas = between(rng, profile.replicas);
        let timeout = profile.node_timeouts[pick(rng, profile.node_timeouts.len())];
        let latency = profile.latencies[pick(rng, profile.latencies.len())];
        let is_cold = rng.below(3) == 0;
        let file = ScenarioFile {
            config: Directives(vec![Directive::new(TIMEOUT, timeout.as_millis().to_string())]),
            network: Some(NetworkTable {
                latency: Some(Located::new(format!("{}..{}", latency.0, latency.1))),
                ..NetworkTable::default()
            }),
            cluster: Some(Located::new(ClusterTable {
                masters: Located::new(masters),
                replicas_per_master: Some(Located::new(replicas)),
                formed: Some(Located::new(true)),
                start: is_cold.then(|| Located::new("cold".to_owned())),
                ..ClusterTable::default()
            })),
            workload: clients(profile.clients),
            ..ScenarioFile::default()
        };
        BaseScenario { file, nodes: CaseNodes::new(masters, replicas), timeout }
    }
}

/// A generated test case.
pub(crate) struct TestCase {
    /// The scenario without its steps.
    pub(super) settings: ScenarioFile,
    pub(crate) steps: Vec<TimedStep>,
}

impl TestCase {
    pub(super) fn plan(&self) -> Result<Plan, Box<Rejected>> {
        let mut script = ScriptBuilder::new(sim_scenario::load_settings(self.settings.clone())?);
        self.steps.iter().for_each(|step| script.push(step.clone()));
        script.finish()
    }

    /// Returns the scenario to print or save. If the test case is invalid, the error is reported
    /// when the scenario is loaded.
    pub(crate) fn into_file(self) -> ScenarioFile {
        let TestCase { mut settings, steps } = self;
        if let Ok(Plan { roster, .. }) = sim_scenario::load_settings(settings.clone()) {
            let line =
                |step: &TimedStep| step.line(&roster).unwrap_or_else(UnwritableStep::into_line);
            settings.script.value.steps = steps.iter().map(line).collect::<ScriptTable>().steps;
        }
        settings
    }
}

/// Generates the test case for `seed`. Also generates the cluster if no base scenario is given.
pub(crate) fn case(seed: Seed, profile: &Profile, base: Option<&BaseScenario>) -> TestCase {
    let mut rng = seed.small_stream(Purpose::Plan, 0, 0);
    let is_generated = base.is_none();
    let base = base.cloned().unwrap_or_else(|| BaseScenario::generate(profile, &mut rng));
    let moves = MoveCommand::of(base.version(profile.version));
    let kinds = pick_kinds(profile, moves.is_some(), &mut rng);
    let count = between(&mut rng, profile.steps);
    let upgrades = base.upgrades(profile.version, is_generated);
    let mut writer =
        ScheduleBuilder::new(base.nodes, base.timeout, profile.dead_for_good, upgrades, &mut rng);
    writer.moves = moves;
    writer.rivals = Some(RivalPicker::new(seed, profile.failovers_together));
    for _ in 0..count {
        writer.add(&kinds);
    }
    let ScheduleBuilder { mut steps, end, nodes: cast, upgrade, .. } = writer;
    steps.sort_by_key(|step| step.after);
    let quiet_period = profile.rest.max(base.timeout.times(8));
    let mut file = base.file;
    // Reserve a second quiet period to cover the time that the run spends outside the script, which
    // is always shorter.
    raise_time_limit(&mut file, end + quiet_period.times(2));
    file.title = Some(Located::new(format!("Plan {}", seed.0)));
    file.seed = Some(Located::new(seed.0));
    let version = upgrade.map(|upgrade| upgrade.from).or(profile.version);
    if let (Some(cluster), Some(version)) = (file.cluster.as_mut(), version) {
        cluster.value.version = Some(Located::new(version.to_owned()));
    }
    if is_generated {
        file.config.0.extend(settings::generate(seed, &profile.settings, version));
    }
    add_defects(&mut file, profile);
    add_rules(&mut file, profile);
    file.node.extend(cast.tables());
    for workload in &mut file.workload {
        workload.value.started = Some(Located::new(true));
    }
    if let Some(version) = upgrade.and_then(|upgrade| Version::named(upgrade.to)) {
        steps.insert(0, Step::Upgrade(cast.numbers(&cast.all()), version).into());
    }
    // Faults run in the background, so wait for the last one to end and then for the cluster to
    // converge.
    steps.push(Step::wait(end).into());
    let names = file.workload.iter().map(|workload| workload.value.name.value.clone());
    steps.extend(names.map(|name| Step::StopWorkload(name).into()));
    steps.push(Step::wait(quiet_period).into());
    steps.push(Step::ExpectInvariants(Invariant::ALL.to_vec()).into());
    file.script =
        Located::new(ScriptTable { strict: Some(Located::new(false)), steps: Vec::new() });
    TestCase { settings: file, steps }
}

/// Raises the scenario's time limit to `needed` if it is lower.
fn raise_time_limit(file: &mut ScenarioFile, needed: Span) {
    let given = file.limit.as_ref().and_then(|limit| units::duration(&limit.value).ok());
    if needed > given.unwrap_or(LIMIT) {
        file.limit = Some(Located::new(needed.to_string()));
    }
}

/// Adds the profile's injected defects to those in the scenario.
fn add_defects(file: &mut ScenarioFile, profile: &Profile) {
    let Some(cluster) = file.cluster.as_mut().filter(|_| !profile.defects.is_empty()) else {
        return;
    };
    let names = &mut cluster.value.defects.get_or_insert_with(|| Located::new(Vec::new())).value;
    for defect in &profile.defects {
        if names.iter().all(|name| name.value != defect.name()) {
            names.push(Located::new(defect.name().to_owned()));
        }
    }
}

/// Adds the profile's rule overrides to those in the scenario.
fn add_rules(file: &mut ScenarioFile, profile: &Profile) {
    let Some(cluster) = file.cluster.as_mut().filter(|_| !profile.rules.is_empty()) else { return };
    let rules = &mut cluster.value.rules.get_or_insert_with(|| Located::new(Vec::new())).value;
    rules.extend(profile.rules.iter().map(|change| Located::new(change.to_string())));
}

fn between(rng: &mut SmallStream, (low, high): (u32, u32)) -> u32 {
    low + rng.below(high - low + 1)
}

pub(crate) fn pick(rng: &mut SmallStream, count: usize) -> usize {
    rng.below(count as u32) as usize
}

/// Picks about a third of the enabled fault kinds, but at least one. Each kind is repeated in the
/// result according to its weight, so that sampling uniformly from the result respects the weights.
fn pick_kinds(profile: &Profile, can_move_slots: bool, rng: &mut SmallStream) -> Vec<FaultKind> {
    let mut all: Vec<(FaultKind, u32)> = FaultKind::all()
        .map(|kind| (kind, profile.weight(kind)))
        .filter(|(_, weight)| *weight > 0)
        .collect();
    if !can_move_slots && all.len() > 1 {
        all.retain(|(kind, _)| *kind != FaultKind::MoveSlots);
    }
    let mut picked: Vec<(FaultKind, u32)> =
        all.iter().copied().filter(|_| rng.below(3) == 0).collect();
    if picked.is_empty() {
        picked.push(all[pick(rng, all.len())]);
    }
    picked.iter().flat_map(|&(kind, weight)| std::iter::repeat_n(kind, weight as usize)).collect()
}

fn clients(clients: u32) -> Vec<Located<WorkloadTable>> {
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
    use crate::fuzz::kind::Kinds;
    use crate::fuzz::trial;

    #[test]
    fn generated_steps_match_the_loaded_file() {
        let text = "[cluster]\nmasters = 3\nreplicas-per-master = 1\nformed = true\nversion = 'valkey-9.1'\n\
                    [[node]]\nport = 7006\n[[node]]\nport = 7001\nmember = true\n[script]\nsteps = []";
        let base =
            BaseScenario::of(sim_scenario::parse("a", text.as_bytes(), &[]).unwrap()).unwrap();
        // Steps with placeholders hold dummy values until they run, so only their text is compared.
        let steps = |plan: Plan| -> Vec<_> {
            let steps = plan.steps.into_iter();
            steps.map(|it| (it.lines(), it.lasts, (!it.has_names).then_some(it.step))).collect()
        };
        for (seed, ground) in (0..200).zip([None, Some(&base)].into_iter().cycle()) {
            let case = case(Seed(seed), &Profile::default(), ground);
            let typed = case.plan().unwrap_or_else(|rejected| panic!("{}", rejected.render()));
            assert_eq!(steps(typed), steps(trial::load(&case.into_file()).unwrap()), "{seed}");
        }
    }

    #[test]
    fn every_kind_generates_valid_recognisable_steps() {
        for kind in FaultKind::all() {
            let mut profile = Profile::default();
            profile.version = (kind == FaultKind::MoveSlots).then_some("redis-8.10");
            FaultKind::all().for_each(|other| profile.set_weight(other, u32::from(other == kind)));
            let mut seen = Kinds::default();
            for seed in (0..20).map(Seed) {
                let file = case(seed, &profile, None).into_file();
                if let Err(rejected) = trial::load(&file) {
                    panic!("{kind}: {}", rejected.render());
                }
                seen = seen.iter().chain(Kinds::of(&file).iter()).collect();
            }
            assert!(seen.include([kind.in_a_script()].into_iter().collect()), "{kind}: {seen}");
        }
    }
}
