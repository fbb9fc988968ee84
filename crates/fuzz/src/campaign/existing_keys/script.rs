//! Builds and runs the user's script with the steps that write the existing keys.

use std::ops::ControlFlow;
use std::sync::Arc;

use crate::base::BaseScenario;
use crate::base::dry_run::failed_step_index;
use crate::base::procedure::placeholder_comment;
use crate::campaign::existing_keys::keys::ExistingKeys;
use crate::campaign::existing_keys::loss::KeyFates;
use crate::campaign::failed_step::UncheckedFailure;
use crate::generate::time_limit;
use crate::trial;
use crate::trial::differences::DifferenceNames;
use sim_core::{Ids, Seed, Span, Time};
use sim_engine::{Observer, Subscription, WorldRecord};
use sim_runner::{FailedStep, Options, Record, Sink, SinkHooks, StepProgress, cancellation};
use sim_scenario::condition::Condition;
use sim_scenario::plan::{LIMIT_MAX, Plan, PlannedStep, ShardData, auto_wait};
use sim_scenario::query::{ClientQuery, QueryTarget};
use sim_scenario::step::{Command, Step, StepKind, TimedStep};
use sim_scenario::{ByteAmount, Located, ScenarioFile, ScriptTable};

/// The time in which the keys reach the replicas, and an AOF with `appendfsync everysec` is synced.
const PROPAGATION_TIME: Span = Span::secs(2);
/// A write takes at most this many network latencies, and this much time on the disk.
const LATENCIES_PER_WRITE: u64 = 8;
const DISK_TIME_PER_WRITE: Span = Span::millis(20);

#[derive(Clone)]
pub(super) struct KeyedScript {
    settings: ScenarioFile,
    pub(super) keys: Arc<ExistingKeys>,
    /// The lines that write the keys. Each is one step.
    writes: Vec<String>,
    /// The index in `steps` of the step that follows them.
    position: usize,
    steps: Vec<PlannedStep>,
    /// The checks that do not hold with the keys, by their index in `steps`.
    omitted_checks: Vec<usize>,
}

pub(super) struct KeyedRun {
    /// The script without the checks that have failed.
    pub(super) script: KeyedScript,
    pub(super) plan: Plan,
    pub(super) seed: u64,
    pub(super) log: StepLog,
    pub(super) fates: KeyFates,
    pub(super) differences: DifferenceNames,
    /// The step that has ended the run, with its error.
    fatal_step: Option<(usize, String)>,
}

impl KeyedScript {
    /// `plan` is that of `settings`, and its cluster serves all slots once `started_steps` have begun.
    /// Returns `None` if a step cannot be written.
    pub(super) fn new(
        mut settings: ScenarioFile,
        plan: &Plan,
        keys: ExistingKeys,
        started_steps: usize,
    ) -> Option<KeyedScript> {
        let mut position = 0;
        let mut steps = vec![Step::Note("the keys that the cluster already has".to_owned())];
        if plan.initial_cluster.is_none() {
            // The checks of the step that creates the cluster stay with it.
            let later = plan.steps[started_steps..].iter();
            let passive = later.take_while(|planned| planned.step.kind() < StepKind::ClientCommand);
            position = started_steps + passive.count();
            steps.push(Step::WaitUntil(Condition::Served, None));
        }

        let own_password = password_after(&plan.steps[..position]);
        let mut password = own_password;
        for key in &keys.0 {
            if key.password != password {
                password = &key.password;
                steps.push(Step::Command(Command::Password(password.to_owned())));
            }
            let command = vec!["set".to_owned(), key.text.clone(), "1".to_owned()];
            steps.push(Step::Send(ClientQuery::new(QueryTarget::Cluster(key.master), command)));
        }
        if password != own_password {
            steps.push(Step::Command(Command::Password(own_password.to_owned())));
        }
        steps.push(Step::wait(PROPAGATION_TIME));
        let lines = steps.into_iter().map(|step| TimedStep::from(step).line(&plan.roster).ok());
        let mut writes: Vec<String> = lines.collect::<Option<_>>()?;

        // Steps with a time keep their distances, and start once the writes have surely finished.
        let per_write = plan.header.network.highest_latency().times(LATENCIES_PER_WRITE);
        let write_time = (per_write + DISK_TIME_PER_WRITE).times(keys.0.len() as u64);
        let delay = Span::secs(write_time.as_millis().div_ceil(1_000)) + PROPAGATION_TIME;
        let mut steps = plan.steps.clone();
        if position == 0 && steps.iter().any(|planned| planned.at.is_some()) {
            writes.push(format!("at +{delay} # the script starts"));
        }
        for planned in &mut steps[position..] {
            planned.at = planned.at.map(|at| at + delay);
        }
        settings.limit = Some(Located::new((time_limit(&settings) + delay).to_string()));
        settings.lesson = None;

        let keys = Arc::new(keys);
        Some(KeyedScript { settings, keys, writes, position, steps, omitted_checks: Vec::new() })
    }

    /// Returns this script for shards of some size, with time for each of the nodes to restart twice.
    /// It ends only once the last sync is over.
    pub(super) fn with_data(&self, data: ShardData, node_count: usize) -> KeyedScript {
        let mut script = self.clone();
        let size = Located::new(ByteAmount::Bytes(data.ballast.bytes));
        script.settings.data.get_or_insert_default().value.size = Some(size);

        let restarts = data.ballast.restart_time().times(2 * node_count as u64);
        let limit = (time_limit(&script.settings) + restarts).min(LIMIT_MAX);
        script.settings.limit = Some(Located::new(limit.to_string()));
        script.steps.extend(self.steps.last().map(PlannedStep::settling_wait));
        script
    }

    pub(super) fn file(&self, seed: u64) -> ScenarioFile {
        let mut lines = Vec::new();
        for (index, planned) in self.steps.iter().enumerate() {
            if index == self.position {
                lines.extend_from_slice(&self.writes);
            }
            if !self.omitted_checks.contains(&index) {
                lines.extend(planned.unrolled_lines());
            } else if planned.step.is_wait() || planned.duration.is_some() {
                lines.push(auto_wait::WAIT.to_owned());
            } else {
                lines.extend(placeholder_comment(planned));
            }
        }
        if self.position == self.steps.len() {
            lines.extend_from_slice(&self.writes);
        }

        let mut file = self.settings.clone();
        file.seed = Some(Located::new(seed));
        file.script.value.steps = ScriptTable::from_iter(lines).steps;
        file
    }

    /// Returns the index in the user's script of a step of the plan, unless it writes the keys.
    fn own_index(&self, index: usize) -> Option<usize> {
        if index < self.position {
            return Some(index);
        }
        index.checked_sub(self.writes.len()).filter(|&own| own >= self.position)
    }

    /// Runs the script, and starts again without each check that fails. The runs without keys judge the
    /// checks, because one such as DBSIZE cannot allow for these. Returns `None` if the keys cannot be
    /// written.
    pub(super) fn run(&self, seed: u64) -> Option<KeyedRun> {
        self.run_plan(trial::load(&self.file(seed)).ok()?)
    }

    /// Like [`KeyedScript::run`], with the plan of this script and a seed.
    fn run_plan(&self, mut plan: Plan) -> Option<KeyedRun> {
        let options = Options { without_logs: true, ..Options::default() };
        let seed = plan.header.seed.0;
        let mut script = self.clone();
        while !cancellation::is_cancelled() {
            let mut log = StepLog::default();
            let finished =
                sim_runner::run_watched(&plan, &options, &mut log, Some(Box::new(KeyObserver)));
            trial::count_events(&finished.summary);

            let mut fatal_step = None;
            if let Some(index) = failed_step_index(&plan, &finished.summary) {
                let index = script.own_index(index)?;
                let is_check =
                    matches!(script.steps[index].step.kind(), StepKind::Assertion | StepKind::Wait);
                if is_check && !script.omitted_checks.contains(&index) {
                    script.omitted_checks.push(index);
                    plan = trial::load(&script.file(seed)).ok()?;
                    continue;
                }
                let error = finished.summary.failure.filter(|_| !is_check);
                fatal_step =
                    error.map(|error| (index, format!("{} ({})", error.message, error.label)));
            }

            let fates = KeyFates::of(&script.keys, &finished.world, &plan.roster);
            let differences = DifferenceNames::of(&plan, &finished.world);
            return Some(KeyedRun { script, plan, seed, log, fates, differences, fatal_step });
        }
        None
    }
}

/// Returns the password that these steps leave for later commands.
fn password_after(steps: &[PlannedStep]) -> &str {
    let last = steps.iter().rev().find_map(|planned| match &planned.step {
        Step::Command(Command::Password(password)) => Some(password.as_str()),
        _ => None,
    });
    last.unwrap_or_default()
}

impl KeyedRun {
    /// Runs the same script with another seed.
    pub(super) fn repeat_with(&self, seed: u64) -> Option<KeyedRun> {
        let mut plan = self.plan.clone();
        plan.header.seed = Seed(seed);
        self.script.run_plan(plan)
    }

    /// Returns the index in the user's script of the last such step that had begun at `time`.
    pub(super) fn last_step(&self, time: Time, is_wanted: impl Fn(&Step) -> bool) -> Option<usize> {
        let begun = self.log.starts.iter().take_while(|&&(at, _)| at <= time);
        let own = begun.filter_map(|&(_, index)| self.script.own_index(index));
        own.filter(|&index| is_wanted(&self.script.steps[index].step)).last()
    }

    pub(super) fn failed_step(
        &self,
        base: &BaseScenario,
        lines: &[usize],
    ) -> Option<UncheckedFailure> {
        // A query that only fails with the keys harms nothing.
        let mut failures = self.log.failed_steps.iter();
        if let Some(failure) = failures.find(|failure| failure.kind != StepKind::Query) {
            let own_index = |index| self.script.own_index(index);
            return UncheckedFailure::of(failure, &self.plan, own_index, base, lines);
        }

        let (index, error) = self.fatal_step.as_ref()?;
        let (line, planned) = base.script.as_ref()?.executed_steps.get(*index)?;
        Some(UncheckedFailure {
            line: *lines.get(*line)?,
            step: planned.text.clone(),
            message: format!("This step fails: {error}."),
            seed_counts: None,
            is_in_setup: true,
        })
    }
}

/// A sink that records when each step begins, and the steps that fail unchecked.
#[derive(Default)]
pub(super) struct StepLog {
    starts: Vec<(Time, usize)>,
    pub(super) failed_steps: Vec<FailedStep>,
}

impl Sink for StepLog {
    fn record(&mut self, _: &Record) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

impl SinkHooks for StepLog {
    fn step_progress(&mut self, at: Time, _: &PlannedStep, progress: StepProgress) {
        if let StepProgress::Started(index) = progress {
            self.starts.push((at, index));
        }
    }

    fn failed_steps(&mut self) -> Option<&mut Vec<FailedStep>> {
        Some(&mut self.failed_steps)
    }
}

/// An observer that only makes the world follow the keys.
struct KeyObserver;

impl Observer for KeyObserver {
    fn subscription(&self) -> Subscription {
        Subscription::default()
    }

    fn wants_data_record(&self) -> bool {
        true
    }

    fn record(&mut self, _: &WorldRecord<'_>, _: &Ids) {}
}
