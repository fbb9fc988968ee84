//! Turns a fault schedule into a complete test case.

use std::sync::Arc;

use crate::base::parsed_setup::ParsedSetup;
use crate::base::promises::{ClientCooldown, is_availability_promise};
use crate::base::scope::PromiseScope;
use crate::base::script::{LineRole, ScriptLine, UserScript};
use crate::base::{BaseScenario, DEFAULT_VERSION, data_recovery_time};
use crate::generate::base::with_started_workloads;
use crate::generate::{GeneratorStream, default_workload};
use crate::profile::Profile;
use crate::trial;
use crate::trial::change::with_version;
use crate::trial::early_stop::SHARD_WRITE_INTERVAL;
use sim_core::{Seed, Span};
use sim_engine::{Invariant, settling_bound};
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::{LIMIT, Plan, ScriptBuilder};
use sim_scenario::step::{Command, Step, TimedStep, UnwritableStep};
use sim_scenario::{ClusterTable, Located, ScenarioFile, ScriptTable, units};

/// How long a forgotten node may take to reappear: the 60 s ban, plus a handshake.
const FORGET_BLACKLIST_TIME: Span = Span::secs(62);

/// An interval that leaves only the writes at the start.
const WRITE_ONCE_INTERVAL: Span = Span::secs(24 * 3_600);

/// A generated test case.
pub(crate) struct TestCase {
    /// The scenario without its steps.
    pub(crate) settings: ScenarioFile,
    /// The generated steps. The last one checks the invariants.
    pub(crate) steps: Vec<TimedStep>,
    /// The base scenario's script, if it has setup steps or promises.
    script: Option<Arc<UserScript>>,
    pub(crate) scope: PromiseScope,
    /// Whether paths are written in their shortest form.
    pub(super) uses_short_paths: bool,
    /// The setup, if another test case with the same nodes has parsed it.
    pub(super) parsed_setup: Option<Arc<ParsedSetup>>,
}

impl TestCase {
    pub(crate) fn plan(&self) -> Result<Plan, Box<Rejected>> {
        if let Some(setup) = &self.parsed_setup
            && let Some(plan) = setup.plan_with(self.with_settings(self.settings.clone()).ending())
        {
            return Ok(plan);
        }
        if self.script.is_some() {
            // The user's steps may have placeholders and `repeat` blocks, which only exist as text.
            return trial::load(&self.with_settings(self.settings.clone()).into_file());
        }
        let mut script = ScriptBuilder::new(sim_scenario::load_settings(self.settings.clone())?);
        for step in &self.steps {
            script.push(step.clone());
        }
        script.finish()
    }

    pub(crate) fn with_settings(&self, settings: ScenarioFile) -> TestCase {
        TestCase {
            settings,
            steps: self.steps.clone(),
            script: self.script.clone(),
            scope: self.scope.clone(),
            uses_short_paths: self.uses_short_paths,
            parsed_setup: None,
        }
    }

    /// Returns the scenario to print or save. If the test case is invalid, the error is reported
    /// when the scenario is loaded.
    pub(crate) fn into_file(self) -> ScenarioFile {
        let setup = self.script.as_deref().map(UserScript::setup).unwrap_or_default();
        let mut file = self.ending();
        file.script.value.steps.splice(0..0, setup);
        file
    }

    /// Returns the scenario without the setup steps.
    fn ending(self) -> ScenarioFile {
        let TestCase { mut settings, steps, script, scope, uses_short_paths, .. } = self;
        let Some(Plan { roster: directory, .. }) = trial::load_nodes(&settings) else {
            return settings;
        };

        let write = if uses_short_paths { TimedStep::short_line } else { TimedStep::line };
        let lines = steps
            .iter()
            .map(|step| write(step, &directory).unwrap_or_else(UnwritableStep::into_line));
        let mut steps = lines.collect::<ScriptTable>().steps;

        // The generated steps end by stopping each workload, waiting, and checking the invariants.
        if let Some(script) = script {
            let last = steps.len() - 1;
            let first_stop = last - 1 - settings.workload.len();
            steps.splice(
                last..last,
                script.entries(|line| is_final_check(line) && scope.includes(line)),
            );
            if scope.has_unhealed_cut {
                let checks = script.entries(|line| {
                    line.role == LineRole::Promise && line.step_matches(is_availability_promise)
                });
                steps.splice(first_stop..first_stop, checks);
            }
            if !scope.skips_cli_wait {
                let join = script.entries(|line| line.role == LineRole::BackgroundWait);
                steps.splice(first_stop..first_stop, join);
            }
            steps.splice(
                0..0,
                script.entries(|line| line.is_always_promise() && scope.includes(line)),
            );
        }
        settings.script.value.steps = steps;
        settings
    }
}

fn is_final_check(line: &ScriptLine) -> bool {
    matches!(line.role, LineRole::Probe | LineRole::Promise) && !line.is_always_promise()
}

impl BaseScenario {
    /// Returns the scenario with its own script, on the servers that `profile` asks for. Returns `None`
    /// if the script cannot run by itself.
    pub(crate) fn as_written(&self, profile: &Profile) -> Option<ScenarioFile> {
        if !self.script.as_ref()?.has_actions() {
            return None;
        }
        let mut file = match profile.version {
            Some(version) => with_version(self.file.clone(), version),
            None => self.file.clone(),
        };
        add_defects(&mut file, profile);
        add_rules(&mut file, profile);
        if let Some(failed) = self.failed_dry_runs().first() {
            file.seed = Some(Located::new(failed.seed));
        }
        if trial::load(&file).is_ok() {
            return Some(file);
        }

        // A procedure has to run as written, even if it leaves the start of its workloads to us.
        self.script.as_ref()?.procedure_lines.as_ref()?;
        Some(with_started_workloads(&file)).filter(|file| trial::load(file).is_ok())
    }

    /// Returns the settings of the test cases that inject a fault during the script. They keep the
    /// scenario's seed, and get no default workload.
    pub(crate) fn procedure_settings(&self, profile: &Profile) -> ScenarioFile {
        let mut file = self.for_profile(profile).file;
        if self.file.workload.is_empty() {
            file.workload.clear();
        }
        if let Some(version) = profile.version {
            file = with_version(file, version);
        }
        file.script = lenient_script();
        add_defects(&mut file, profile);
        add_rules(&mut file, profile);
        file
    }

    /// Returns the shortest time between the end of the faults and the final checks.
    pub(crate) fn recovery_period(&self, profile: &Profile) -> Span {
        self.client_cooldown(profile.is_survival()).duration + quiet_period(profile, self, &[])
    }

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
        let base = self.for_profile(profile);
        let cooldown = base.client_cooldown(profile.is_survival());
        base.into_case(profile, profile.version, seed, faults, end, cooldown)
    }

    /// Returns true if the results depend on the outages that the workloads see.
    pub(crate) fn measures_outages(&self, profile: &Profile) -> bool {
        profile.is_survival() || self.has_outage_limit()
    }

    /// Returns true if, in a search of failure domains, one run of the setup serves every failure.
    pub(crate) fn shares_setup(&self) -> bool {
        self.has_line_with_role(LineRole::Setup)
    }

    /// Returns the base with the changes that `profile` requires.
    pub(super) fn for_profile(&self, profile: &Profile) -> BaseScenario {
        let mut base = self.clone();

        // Variants wait equally long, so that each can replay the test cases of another.
        if let Some(shared) = &self.shared_base {
            base.timeout = shared.timeout;
            base.restart_time = shared.restart_time;
        }

        // Durability can only be tested with writes, but their keys could change a checked reply.
        let checks_replies = self.script.as_deref().is_some_and(UserScript::checks_replies);
        if base.file.workload.is_empty() && !checks_replies {
            base.file.workload = default_workload(profile.clients);
            for workload in &mut base.file.workload {
                workload.value.started = None;
            }
        }

        if self.measures_outages(profile) {
            // The length of an outage must not depend on the write rate, or on a client's random
            // choice of nodes. A count of writes, however, is only valid at the user's rate.
            let interval = if self.depends_on_request_rate() {
                WRITE_ONCE_INTERVAL
            } else {
                SHARD_WRITE_INTERVAL
            };
            for Located { value: workload, .. } in &mut base.file.workload {
                workload.write_each_shard.get_or_insert(Located::new(interval.to_string()));
                workload.reuse_connections.get_or_insert(Located::new(true));
            }
        }

        // A lesson refers to the steps that the test case replaces.
        base.file.lesson = None;
        base
    }

    /// Builds a test case that injects `faults` under load, lets the cluster converge, and checks
    /// the invariants. The base must already be adapted to `profile`. The nodes start on `version`,
    /// if it is given.
    pub(super) fn into_case(
        mut self,
        profile: &Profile,
        version: Option<&str>,
        seed: Seed,
        mut faults: Vec<TimedStep>,
        mut faults_end: Span,
        cooldown: ClientCooldown,
    ) -> TestCase {
        if let Some(background_time) =
            self.script.as_ref().and_then(|script| script.background_time)
        {
            let start = GeneratorStream::Overlap.rng(seed).span(Span::ZERO, background_time);
            faults_end =
                shift_schedule(Span::millis(start.as_millis().max(1)), &mut faults, faults_end);
        }

        if let Some(permanent_outage_after) = cooldown.permanent_outage_after {
            for workload in &mut self.file.workload {
                workload.value.endless_after =
                    Some(Located::new(permanent_outage_after.to_string()));
            }
        }

        let scope = PromiseScope::of(&faults);
        if !scope.killed_nodes.is_empty() && self.has_promises() {
            for workload in &mut self.file.workload {
                workload.value.counts_stopped_copies_as_lost = Some(Located::new(true));
            }
        }

        let clients_end = faults_end + cooldown.duration;
        let quiet_period = quiet_period(profile, &self, &faults);
        self.raise_time_limit(clients_end, quiet_period);

        // Faults run in the background, so wait for the last one to end and then for the cluster to
        // converge.
        let mut steps = self.start_workloads();
        steps.extend(faults);
        steps.push(Step::wait(clients_end).into());
        for workload in &self.file.workload {
            steps.push(Step::StopWorkload(workload.value.name.value.clone()).into());
        }
        steps.push(Step::wait(quiet_period).into());
        steps.push(Step::ExpectInvariants(Invariant::ALL.to_vec()).into());

        let script = if self.has_script() { self.script } else { None };
        let mut settings = match version {
            Some(version) => with_version(self.file, version),
            None => self.file,
        };
        settings.title = Some(Located::new(format!("Plan {}", seed.0)));
        settings.seed = Some(Located::new(seed.0));
        settings.script = lenient_script();
        add_defects(&mut settings, profile);
        add_rules(&mut settings, profile);

        TestCase { settings, steps, script, scope, uses_short_paths: false, parsed_setup: None }
    }

    /// Makes the scenario's time limit cover a schedule that is over at `end`.
    fn raise_time_limit(&mut self, end: Span, quiet_period: Span) {
        // Setup steps and promises fit into the scenario's own limit.
        let limit = time_limit(&self.file);
        let script_takes_time = self.has_line_with_role(LineRole::Setup)
            || self.script.as_deref().is_some_and(UserScript::has_timed_promise);
        let script_time = if script_takes_time { limit } else { Span::ZERO };

        // Reserve a second quiet period to cover the time that the run spends outside the script,
        // which is always shorter.
        let needed = script_time + end + quiet_period.times(2);
        if needed > limit {
            self.file.limit = Some(Located::new(needed.to_string()));
        }
    }

    /// Marks the workloads as started, and returns steps for those that must wait for the setup.
    fn start_workloads(&mut self) -> Vec<TimedStep> {
        let has_setup = self.has_line_with_role(LineRole::Setup);
        let mut steps = Vec::new();
        for Located { value: workload, .. } in &mut self.file.workload {
            let is_started = workload.started.as_ref().is_some_and(|started| started.value);
            // The setup steps may be the ones that create the cluster.
            if has_setup && !is_started {
                steps.push(Step::StartWorkload(workload.name.value.clone()).into());
            } else {
                workload.started = Some(Located::new(true));
            }
        }
        steps
    }
}

/// Returns an empty script that skips the steps that cannot be executed.
fn lenient_script() -> Located<ScriptTable> {
    Located::new(ScriptTable { strict: Some(Located::new(false)), ..ScriptTable::default() })
}

/// Moves a schedule so that its first fault occurs at `start`, and returns its new `end`.
fn shift_schedule(start: Span, faults: &mut [TimedStep], end: Span) -> Span {
    let Some(first) = faults.iter().filter_map(|fault| fault.after).min() else { return end };
    let moved = |time: Span| start + Span(time.0 - first.0);
    for fault in faults {
        fault.after = fault.after.map(moved);
    }
    moved(end)
}

/// Returns the time to wait after the last fault, which lets the checker decide every liveness
/// property. A run may end as soon as they are decided.
pub(crate) fn quiet_period(profile: &Profile, base: &BaseScenario, faults: &[TimedStep]) -> Span {
    let timeout = base.timeout;
    let minimum = profile.quiet_period.max(timeout.times(8));
    let ban = if faults.iter().any(forgets_node) { FORGET_BLACKLIST_TIME } else { Span::ZERO };
    minimum.max(settling_bound(timeout) + ban) + data_recovery_time(base.restart_time)
}

fn forgets_node(timed: &TimedStep) -> bool {
    let Step::Command(Command::RedisCli(cli)) = &timed.step else { return false };
    cli.words.iter().any(|word| word == "forget" || word == "del-node")
}

pub(crate) fn time_limit(file: &ScenarioFile) -> Span {
    file.limit.as_ref().and_then(|limit| units::duration(&limit.value).ok()).unwrap_or(LIMIT)
}

/// Adds the profile's injected defects to those in the scenario.
fn add_defects(file: &mut ScenarioFile, profile: &Profile) {
    if profile.defects.is_empty() {
        return;
    }
    // A `[cluster]` table without nodes is only valid if it sets a version.
    let version = Some(Located::new(DEFAULT_VERSION.to_owned()));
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
