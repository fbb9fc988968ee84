//! Turns a fault schedule into a complete test case.

use std::sync::Arc;

use crate::base::script::{LineRole, UserScript};
use crate::base::{BaseScenario, OLDEST};
use crate::generate::{default_workload, with_version};
use crate::profile::Profile;
use crate::trial;
use sim_engine::invariants::{Invariant, settling_bound};
use sim_scenario::diagnostic::Rejected;
use sim_scenario::file::{ClusterTable, ScenarioFile, ScriptTable};
use sim_scenario::located::Located;
use sim_scenario::plan::{LIMIT, Plan, ScriptBuilder};
use sim_scenario::step::{Command, Step, TimedStep, UnwritableStep};
use sim_scenario::units;
use sim_store::rng::Seed;
use sim_store::time::Span;

/// How long a forgotten node may take to reappear: the 60 s ban, plus a handshake.
const FORGET_BAN: Span = Span::secs(62);

/// A generated test case.
pub(crate) struct TestCase {
    /// The scenario without its steps.
    pub(crate) settings: ScenarioFile,
    /// The generated steps. The last one checks the invariants.
    pub(crate) steps: Vec<TimedStep>,
    /// The base scenario's script, if it has setup steps or promises.
    script: Option<Arc<UserScript>>,
}

impl TestCase {
    pub(crate) fn plan(&self) -> Result<Plan, Box<Rejected>> {
        if self.script.is_some() {
            // The user's steps may have placeholders and `repeat` blocks, which only exist as text.
            return trial::load(&self.with_settings(self.settings.clone()).into_file());
        }
        let mut script = ScriptBuilder::new(sim_scenario::load_settings(self.settings.clone())?);
        self.steps.iter().for_each(|step| script.push(step.clone()));
        script.finish()
    }

    pub(crate) fn with_settings(&self, settings: ScenarioFile) -> TestCase {
        TestCase { settings, steps: self.steps.clone(), script: self.script.clone() }
    }

    /// Returns the scenario to print or save. If the test case is invalid, the error is reported
    /// when the scenario is loaded.
    pub(crate) fn into_file(self) -> ScenarioFile {
        let TestCase { mut settings, steps, script } = self;
        let Some(Plan { roster, .. }) = trial::load_nodes(&settings) else { return settings };
        let line = |step: &TimedStep| step.line(&roster).unwrap_or_else(UnwritableStep::into_line);
        let mut steps = steps.iter().map(line).collect::<ScriptTable>().steps;
        if let Some(script) = script {
            let last = steps.len() - 1;
            steps.splice(last..last, script.entries(&[LineRole::Probe, LineRole::Promise]));
            steps.splice(0..0, script.entries(&[LineRole::Setup]));
        }
        settings.script.value.steps = steps;
        settings
    }
}

impl BaseScenario {
    /// Builds the test case for a schedule. The `faults` must be delayed with `after`, and all but
    /// the permanent ones must be over at `end`.
    ///
    /// The test case runs the setup steps, the faults under load, a quiet period, and then the
    /// checks of the promises and invariants.
    pub(crate) fn test_case(
        &self,
        profile: &Profile,
        seed: Seed,
        faults: Vec<TimedStep>,
        end: Span,
    ) -> TestCase {
        self.for_profile(profile).into_case(profile, profile.version, seed, faults, end)
    }

    /// Returns the base with the changes that `profile` requires.
    pub(super) fn for_profile(&self, profile: &Profile) -> BaseScenario {
        if profile.is_first_generator() {
            return self.for_first_generator();
        }
        let mut base = self.clone();
        // Durability can only be tested with writes.
        if base.file.workload.is_empty() && !self.script.iter().any(|it| it.checks_replies()) {
            base.file.workload = default_workload(profile.clients);
            base.file.workload.iter_mut().for_each(|workload| workload.value.started = None);
        }
        // A lesson refers to the steps that the test case replaces.
        base.file.lesson = None;
        base
    }

    pub(super) fn into_case(
        self,
        profile: &Profile,
        version: Option<&str>,
        seed: Seed,
        faults: Vec<TimedStep>,
        end: Span,
    ) -> TestCase {
        let quiet_period = quiet_period(profile, self.timeout, &faults);
        let script = self.script.clone().filter(|_| self.has_script());
        let has_setup = script.iter().any(|script| script.has(LineRole::Setup));
        let takes_time = has_setup || script.iter().any(|script| script.has_lasting_promise());
        let mut file = version.into_iter().fold(self.file, with_version);
        // Reserve a second quiet period to cover the time that the run spends outside the script,
        // which is always shorter. Setup steps and promises fit into the scenario's own limit.
        let setup_time = if takes_time { time_limit(&file) } else { Span::ZERO };
        let needed = setup_time + end + quiet_period.times(2);
        if needed > time_limit(&file) {
            file.limit = Some(Located::new(needed.to_string()));
        }
        file.title = Some(Located::new(format!("Plan {}", seed.0)));
        file.seed = Some(Located::new(seed.0));
        add_defects(&mut file, profile);
        add_rules(&mut file, profile);
        let mut steps: Vec<TimedStep> = Vec::new();
        for Located { value: workload, .. } in &mut file.workload {
            // The setup steps may be the ones that create the cluster.
            if has_setup && !workload.started.as_ref().is_some_and(|started| started.value) {
                steps.push(Step::StartWorkload(workload.name.value.clone()).into());
            } else {
                workload.started = Some(Located::new(true));
            }
        }
        steps.extend(faults);
        // Faults run in the background, so wait for the last one to end and then for the cluster to
        // converge.
        steps.push(Step::wait(end).into());
        let names = file.workload.iter().map(|workload| workload.value.name.value.clone());
        steps.extend(names.map(|name| Step::StopWorkload(name).into()));
        steps.push(Step::wait(quiet_period).into());
        steps.push(Step::ExpectInvariants(Invariant::ALL.to_vec()).into());
        file.script =
            Located::new(ScriptTable { strict: Some(Located::new(false)), steps: Vec::new() });
        TestCase { settings: file, steps, script }
    }
}

/// Returns the time to wait after the last fault, which lets the checker decide every liveness
/// property. A run without promises ends as soon as they are decided.
fn quiet_period(profile: &Profile, timeout: Span, faults: &[TimedStep]) -> Span {
    if profile.is_first_generator() {
        return profile.rest.max(timeout.times(8));
    }
    let forgets = |timed: &TimedStep| {
        let Step::Command(Command::RedisCli(cli)) = &timed.step else { return false };
        cli.words.iter().any(|word| word == "forget" || word == "del-node")
    };
    let ban = if faults.iter().any(forgets) { FORGET_BAN } else { Span::ZERO };
    profile.rest.max(timeout.times(8)).max(settling_bound(timeout) + ban)
}

fn time_limit(file: &ScenarioFile) -> Span {
    file.limit.as_ref().and_then(|limit| units::duration(&limit.value).ok()).unwrap_or(LIMIT)
}

/// Adds the profile's injected defects to those in the scenario.
fn add_defects(file: &mut ScenarioFile, profile: &Profile) {
    if profile.defects.is_empty() {
        return;
    }
    // A `[cluster]` table without nodes is only valid if it sets a version.
    let version = Some(Located::new(OLDEST.to_owned()));
    let table = Located::new(ClusterTable { version, ..ClusterTable::default() });
    let cluster = file.cluster.get_or_insert(table);
    let names = &mut cluster.value.defects.get_or_insert_with(|| Located::new(Vec::new())).value;
    for defect in &profile.defects {
        if names.iter().all(|name| name.value != defect.name()) {
            names.push(Located::new(defect.name().to_owned()));
        }
    }
}

/// Adds the profile's rule overrides to those in the scenario.
fn add_rules(file: &mut ScenarioFile, profile: &Profile) {
    if profile.rules.is_empty() {
        return;
    }
    let cluster = file.cluster.get_or_insert_default();
    let rules = &mut cluster.value.rules.get_or_insert_with(|| Located::new(Vec::new())).value;
    rules.extend(profile.rules.iter().map(|change| Located::new(change.to_string())));
}
