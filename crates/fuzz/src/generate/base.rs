//! Builds a base scenario from a user's file or from a profile.

use std::ops::ControlFlow;
use std::sync::Arc;

use crate::base::promises::{AVAILABILITY_PROMISE, is_availability_promise, is_client_visible};
use crate::base::scope::PromiseScope;
use crate::base::script::{LineRole, UserScript};
use crate::base::topology::Topology;
use crate::base::{BaseScenario, InvalidBaseScenario, TIMEOUT_MAX, max_recovery_time};
use crate::generate::{NODE_TIMEOUT_DIRECTIVE, choose, default_workload, one_in, random_in_range};
use crate::profile::Profile;
use crate::trial;
use crate::trial::change::with_version;
use crate::trial::promise;
use crate::trial::signature::Signature;
use sim_core::{Seed, SmallRngStream, Span, Version};
use sim_runner::{Options, Record, RecordEvent, Sink, WorldView};
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::{Plan, auto_wait};
use sim_scenario::step::{Step, StepKind};
use sim_scenario::{
    ClusterTable, Directive, Directives, Located, NetworkTable, ScenarioFile, ScriptStep,
};

/// The largest supported cluster. Beyond this size a single test case takes hours.
const NODES_MAX: usize = 1_000;

impl BaseScenario {
    /// Uses `file` as the base for test cases. If its script has setup steps, this runs them to
    /// find the resulting cluster.
    ///
    /// # Errors
    /// Fails if the scenario has no running cluster, or if its size or node timeout is out of range.
    pub fn of(file: ScenarioFile) -> Result<BaseScenario, InvalidBaseScenario> {
        let (loadable_file, plan) =
            load_valid_settings(&file).ok_or(InvalidBaseScenario::Invalid)?;
        let mut limit = plan.header.limit;
        if !file.script.value.steps.is_empty() {
            // Test cases select and move lines, so no line may depend on another.
            let as_written = trial::load(&with_started_workloads(&loadable_file))
                .or_else(|_| trial::load(&loadable_file));
            match as_written {
                Ok(as_written) if as_written.has_dependent_lines() => {
                    let explicit = sim_scenario::with_explicit_waits(&file, &as_written);
                    let has_automatic_waits = as_written.steps.iter().any(auto_wait::has_wait);
                    return Ok(BaseScenario { has_automatic_waits, ..BaseScenario::of(explicit)? });
                }
                Err(_) if file.script.value.has_auto_wait() => {
                    return Err(InvalidBaseScenario::Invalid);
                }
                Ok(as_written) => limit = as_written.header.limit,
                Err(_) => {}
            }
        }

        // Test cases extend the limit, so they need the one that the data gives the whole script.
        let restart_time = plan.restart_time();
        if restart_time > Span::ZERO && file.limit.is_none() {
            let limit = Some(Located::new(limit.to_string()));
            return BaseScenario::of(ScenarioFile { limit, ..file });
        }

        let configs: Vec<_> =
            plan.roster.members().map(|node| &plan.nodes[node.index()].config).collect();
        if configs.len() > NODES_MAX {
            return Err(InvalidBaseScenario::TooManyNodes);
        }
        let Some(timeout) = configs.iter().map(|config| config.node_timeout.span()).max() else {
            return Err(InvalidBaseScenario::NotFormed);
        };
        if timeout > TIMEOUT_MAX {
            return Err(InvalidBaseScenario::TimeoutTooLong);
        }

        // The script runs on the loadable copy, which may name another version than the original.
        let mut base = BaseScenario {
            file: loadable_file,
            topology: Arc::new(Topology::initial(&plan)),
            timeout,
            restart_time,
            has_mixed_versions: configs
                .array_windows()
                .any(|[one, next]| one.version != next.version),
            script: None,
            procedure: None,
            source: None,
            overrides: Vec::new(),
            variants: Vec::new(),
            has_automatic_waits: false,
            shared_base: None,
        };
        base.read_script();
        base.file = file;

        match base.topology.nodes().len() {
            0 if base.script.is_none() => Err(InvalidBaseScenario::Invalid),
            0 => Err(InvalidBaseScenario::NotFormed),
            1 => Err(InvalidBaseScenario::TooFewNodes),
            _ => Ok(base),
        }
    }

    /// Takes over the facts about the text from which `original` was made.
    pub(super) fn derived_from(self, original: &BaseScenario) -> BaseScenario {
        BaseScenario {
            source: original.source.clone(),
            overrides: original.overrides.clone(),
            variants: original.variants.clone(),
            has_automatic_waits: original.has_automatic_waits,
            ..self
        }
    }

    pub(crate) fn needs_default_promise(&self) -> bool {
        let after_kill =
            PromiseScope { killed_nodes: self.topology.nodes(), ..PromiseScope::default() };
        let lines = self.script.iter().flat_map(|script| &script.lines);
        let mut promises = lines.filter(|line| line.role == LineRole::Promise);
        !self.has_line_with_role(LineRole::Promise)
            || !promises.all(|line| after_kill.includes(line))
    }

    /// Returns true if a promise fails for an outage that lasts as long as a cut.
    pub(crate) fn has_outage_promise(&self) -> bool {
        self.has_outage_limit() || self.promise_steps().any(is_availability_promise)
    }

    pub(crate) fn with_availability_promise(self) -> Result<BaseScenario, InvalidBaseScenario> {
        // At the end, the step would also judge the outcome of the script's own faults.
        let mut file = self.file.clone();
        let lines = self.script.iter().flat_map(|script| &script.lines);
        let mut faults = lines.filter(|line| line.step.as_ref().is_some_and(promise::is_fault));
        let first_fault = faults.next().map_or(usize::MAX, |line| line.span.start);
        let steps = &mut file.script.value.steps;
        let index = steps.iter().take_while(|entry| entry.span.end <= first_fault).count();
        let promises =
            [AVAILABILITY_PROMISE.to_owned()].into_iter().chain(self.wait_promises(first_fault));
        steps.splice(index..index, promises.map(|line| Located::new(ScriptStep::Line(line))));
        Ok(BaseScenario::of(file)?.derived_from(&self))
    }

    /// Returns an outage limit for each workload that uses WAIT, because a master can serve its slots
    /// and still confirm no write. Skips the workloads that start after `offset`.
    fn wait_promises(&self, offset: usize) -> Vec<String> {
        let limit = max_recovery_time(self.timeout, self.restart_time).as_millis();
        let mut promises = Vec::new();
        for Located { value: workload, .. } in &self.file.workload {
            let name = &workload.name.value;
            let is_start = |step: &Step| matches!(step, Step::StartWorkload(it) if it == name);
            let mut lines = self.script.iter().flat_map(|script| &script.lines);
            let starts_later =
                lines.any(|line| line.span.start > offset && line.step_matches(is_start));
            if workload.wait.is_some() && !starts_later && !self.has_outage_limit() {
                promises.push(format!("expect workload {name} longest-outage-ms < {limit}"));
            }
        }
        promises
    }

    /// Classifies the lines of the script, and applies its setup steps to the topology. Does
    /// nothing if the script is invalid.
    fn read_script(&mut self) {
        if self.file.script.value.steps.is_empty() {
            self.script = Some(Arc::default());
            return;
        }
        let Some((mut script, as_written)) = self.parse_script() else { return };

        let mut join = CliWaitTimer::of(&script);
        let setup =
            script.entries(|line| matches!(line.role, LineRole::Setup | LineRole::BackgroundWait));
        if let Some(topology) = self.topology_after(setup, &mut join) {
            self.topology = Arc::new(topology);
        }
        script.background_time = join.elapsed;

        // Marking runs a test case, which is built from the preliminary roles in `self.script`.
        self.script = Some(Arc::new(script.clone()));
        self.mark_script_only_checks(&mut script, &as_written);
        self.script = Some(Arc::new(script));
    }

    pub(super) fn parse_script(&self) -> Option<(UserScript, Plan)> {
        if let Some(parsed) = UserScript::of(&self.file) {
            return Some(parsed);
        }
        UserScript::of(&with_started_workloads(&self.file))
    }

    /// Runs the setup steps and returns the resulting cluster, or `None` if there are no steps.
    fn topology_after(
        &self,
        mut setup: Vec<Located<ScriptStep>>,
        sink: &mut dyn Sink,
    ) -> Option<Topology> {
        if setup.is_empty() {
            return None;
        }

        // Leave time for gossip to spread the last change.
        setup.push(Located::new(ScriptStep::Line("wait 5s".to_owned())));
        let mut file = ScenarioFile { workload: Vec::new(), lesson: None, ..self.file.clone() };
        file.script.value.steps = setup;
        let plan = trial::load(&file).ok()?;
        let options = Options { without_logs: true, ..Options::default() };
        let world = sim_runner::run(&plan, &options, sink).world;
        Some(Topology::from_running_cluster(&WorldView(&world), &plan.roster))
    }

    /// Finds the expectations that hold only where they stand, such as `expect slot 0 owner 7003`
    /// after `kill 7000`, or `expect 7000 is master` before a failover. They cannot be promises.
    pub(super) fn mark_script_only_checks(&self, script: &mut UserScript, as_written: &Plan) {
        let is_action = |step: &Step| !matches!(step.kind(), StepKind::Assertion | StepKind::Query);
        let last_action = script.lines.iter().rposition(|line| line.step_matches(is_action));
        let mut candidates = Vec::new();
        for (index, line) in script.lines.iter_mut().enumerate() {
            let is_in_the_middle = line.follows_fault || Some(index) < last_action;
            if line.role == LineRole::Promise && is_in_the_middle {
                candidates.push(line);
            }
        }
        if candidates.is_empty() {
            return;
        }

        let Ok(without_faults) = self.without_faults(&Profile::default()) else {
            // A check names a node that only the replaced steps start.
            candidates.retain(|line| line.follows_fault && !line.step_matches(is_client_visible));
            for line in candidates {
                line.role = LineRole::ScriptOnly;
            }
            return;
        };
        let broken_without_faults = promise::broken_promises_in_model(&without_faults);
        if broken_without_faults.is_empty() {
            return;
        }
        let broken_as_written = promise::broken_promises_in_model(as_written);

        for line in candidates {
            let Some(step) = &line.step else { continue };
            let promise = Signature::of_promise(&step.text);
            if broken_without_faults.contains(&promise) && !broken_as_written.contains(&promise) {
                line.role = LineRole::ScriptOnly;
            }
        }
    }

    /// Returns the test case whose schedule is empty. Its workloads run for one node timeout.
    pub(super) fn without_faults(&self, profile: &Profile) -> Result<Plan, Box<Rejected>> {
        let seed = Seed(self.file.seed.as_ref().map_or(1, |seed| seed.value));
        self.test_case(profile, seed, Vec::new(), self.timeout).plan()
    }

    /// Generates a random cluster within the ranges of `profile`.
    pub(super) fn generate(profile: &Profile, rng: &mut SmallRngStream) -> BaseScenario {
        let masters = random_in_range(rng, profile.masters);
        let replicas = random_in_range(rng, profile.replicas);
        let timeout = choose(rng, &profile.node_timeouts);
        let (min_latency, max_latency) = choose(rng, &profile.latencies);
        let is_cold = one_in(rng, 3);

        let file = ScenarioFile {
            config: Directives(vec![Directive::new(
                NODE_TIMEOUT_DIRECTIVE,
                timeout.as_millis().to_string(),
            )]),
            network: Some(NetworkTable {
                latency: Some(Located::new(format!("{min_latency}..{max_latency}"))),
                ..NetworkTable::default()
            }),
            cluster: Some(Located::new(ClusterTable {
                masters: Located::new(masters),
                replicas_per_master: Some(Located::new(replicas)),
                formed: Some(Located::new(true)),
                start: is_cold.then(|| Located::new("cold".to_owned())),
                ..ClusterTable::default()
            })),
            workload: default_workload(profile.clients),
            ..ScenarioFile::default()
        };

        BaseScenario {
            file,
            topology: Arc::new(Topology::uniform(masters, replicas)),
            timeout,
            restart_time: Span::ZERO,
            has_mixed_versions: false,
            script: None,
            procedure: None,
            source: None,
            overrides: Vec::new(),
            variants: Vec::new(),
            has_automatic_waits: false,
            shared_base: None,
        }
    }
}

/// A sink that measures how long a script's [`LineRole::BackgroundWait`] step waits.
struct CliWaitTimer {
    text: Option<String>,
    elapsed: Option<Span>,
}

impl CliWaitTimer {
    fn of(script: &UserScript) -> CliWaitTimer {
        let join = script.lines.iter().find(|line| line.role == LineRole::BackgroundWait);
        CliWaitTimer {
            text: join.and_then(|line| Some(line.step.as_ref()?.text.clone())),
            elapsed: None,
        }
    }
}

impl Sink for CliWaitTimer {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if let RecordEvent::Step(text, duration) = &record.what
            && self.text.as_ref() == Some(text)
        {
            self.elapsed = Some(duration.time);
        }
        ControlFlow::Continue(())
    }
}

/// Test cases start all workloads, so the script does not have to.
pub(super) fn with_started_workloads(file: &ScenarioFile) -> ScenarioFile {
    let mut file = file.clone();
    for workload in &mut file.workload {
        workload.value.started = Some(Located::new(true));
    }
    file
}

/// Returns a copy of `file` whose settings are valid, and the plan of those settings. The settings
/// may require a version that only the profile names, so other versions are tried as well.
fn load_valid_settings(file: &ScenarioFile) -> Option<(ScenarioFile, Plan)> {
    if let Some(plan) = trial::load_nodes(file) {
        return Some((file.clone(), plan));
    }

    for (version, _) in Version::ALL {
        let candidate = with_version(file.clone(), version);
        if let Some(plan) = trial::load_nodes(&candidate) {
            return Some((candidate, plan));
        }
    }
    None
}
