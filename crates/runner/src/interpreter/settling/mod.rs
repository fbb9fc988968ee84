//! The step `wait until cluster settles`.
//!
//! A cluster has settled if its state will not change without another step. No single instant shows
//! that, because the protocol acts on timers that real servers do not expose. The step therefore
//! samples the nodes, and ends once both of these hold:
//!
//! 1. Nothing is in progress that ends by itself, such as a timed fault or a process that is starting.
//! 2. No node has changed for the [quiet period](quiet_period), which outlasts every timer that may
//!    be running.
//!
//! Sweeps and the fuzzer end their runs by the same timers (`sim_engine`), but read the memory
//! of simulated nodes. This module only uses a [`ClusterView`], so it also works on real servers.

mod agreement;
mod listing;
mod node_state;
pub(crate) mod quiet_period;

use agreement::ViewConsistency;
pub(crate) use listing::ListingSample;
use node_state::{NodeState, StateChange};

use crate::halt::{Halt, RunResult};
use crate::interpreter::{
    Backend, ClusterView, ScriptState, StateAtFailure, StepRemark, long_pause, status_name,
};
use crate::record::Ending;
use sim_core::{Span, Time};
use sim_engine::{NodeNo, ProcessStatus};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::durations::human_readable;
use sim_scenario::plan::Plan;

/// The time between two samples, which is the period of the cluster cron (§7).
const SAMPLE_INTERVAL: Span = Span::millis(100);
/// A shorter stall or transfer does not count, because it can recur forever, like an fsync or a sync
/// that fails.
const LONG_TASK_THRESHOLD: Span = Span::secs(1);
/// The number of table entries to keep for describing changes. This covers a cluster of 64 nodes.
const TABLE_ENTRIES_MAX: usize = 4_096;

/// Follows a cluster until it settles.
#[derive(Debug)]
pub(crate) struct SettleDetector {
    /// The latest sample of each node. It is empty before the first sample.
    nodes: Vec<NodeState>,
    /// The time since which each node has been stalled or syncing.
    busy_since: Vec<Option<Time>>,
    next_sample: Time,
    /// The time of the last activity, or the start of the watch.
    quiet_since: Time,
    last_activity: Option<Activity>,
    /// The result of [`quiet_period::end`], which is costly and holds until the next activity.
    quiet_until: Option<Time>,
    had_redis_cli: bool,
}

/// The reason why the quiet period has started again.
#[derive(Debug)]
enum Activity {
    /// The step with this text is delayed, or its fault has yet to end.
    Step(String),
    /// The kubelet is about to restart this node.
    Restart(NodeNo),
    Process(NodeNo, ProcessStatus),
    Sync(NodeNo),
    Loading(NodeNo),
    Migration(NodeNo),
    ClientPause(NodeNo),
    RedisCliExit,
    Change(NodeNo, StateChange),
}

impl SettleDetector {
    pub(crate) fn new(now: Time) -> SettleDetector {
        SettleDetector {
            nodes: Vec::new(),
            busy_since: Vec::new(),
            next_sample: now,
            quiet_since: now,
            last_activity: None,
            quiet_until: None,
            had_redis_cli: false,
        }
    }

    /// Returns the time of the last activity, or the start of the watch if there has been none.
    pub(crate) fn quiet_since(&self) -> Time {
        self.quiet_since
    }

    pub(crate) fn next_sample(&self) -> Time {
        self.next_sample
    }

    /// Takes a sample if one is due. Returns true once the cluster has settled.
    pub(crate) fn poll(&mut self, run: &dyn Backend<'_>) -> bool {
        self.poll_with_cli(run, run.any_redis_cli_is_running())
    }

    /// Like [`SettleDetector::poll`], but the caller decides whether a redis-cli may still act.
    pub(super) fn poll_with_cli(&mut self, run: &dyn Backend<'_>, has_redis_cli: bool) -> bool {
        let now = run.now();
        if now < self.next_sample {
            return false;
        }
        self.next_sample = now + SAMPLE_INTERVAL;

        let plan = run.plan();
        let view = run.view();
        let change = self.sample_nodes(plan, &*view);
        let ongoing = self.find_ongoing(plan, run.script(), &*view, now);
        let exit = (self.had_redis_cli && !has_redis_cli).then_some(Activity::RedisCliExit);
        self.had_redis_cli = has_redis_cli;

        if let Some(activity) = ongoing.or(change).or(exit) {
            self.quiet_since = now;
            self.last_activity = Some(activity);
            self.quiet_until = None;
            return false;
        }

        if now < self.quiet_since + quiet_period::min_quiet_period(plan, &*view) {
            return false;
        }
        let quiet_until = *self.quiet_until.get_or_insert_with(|| {
            quiet_period::end(plan, run.script(), &*view, self.quiet_since, has_redis_cli)
        });
        now >= quiet_until
    }

    /// Samples every node, and returns the first change since the previous sample.
    fn sample_nodes(&mut self, plan: &Plan, view: &dyn ClusterView) -> Option<Activity> {
        if self.nodes.is_empty() {
            let detailed = (TABLE_ENTRIES_MAX / plan.nodes.len().max(1)).max(1);
            for node in plan.roster.all() {
                self.nodes.push(NodeState::of(view, node, node.index() < detailed));
            }
            self.busy_since = vec![None; self.nodes.len()];
            return None;
        }

        let mut first = None;
        for (node, state) in plan.roster.all().zip(&mut self.nodes) {
            let change = state.update(view, node);
            first = first.or(change.map(|change| Activity::Change(node, change)));
        }
        first
    }

    /// Returns something that is in progress and will end by itself.
    fn find_ongoing(
        &mut self,
        plan: &Plan,
        script: &ScriptState,
        view: &dyn ClusterView,
        now: Time,
    ) -> Option<Activity> {
        let mut ongoing = script.timers.pending_step().map(|text| Activity::Step(text.to_owned()));
        ongoing = ongoing.or(script.timers.supervision.awaited_restart().map(Activity::Restart));
        // A paused server does not become active by itself, but its probe restarts it.
        let probed = script.timers.supervision.probers.awaited(|node| view.status(node));
        let paused = probed.filter(|&node| view.status(node) == ProcessStatus::Paused);
        ongoing = ongoing.or(paused.map(Activity::Restart));
        for (node, busy_since) in plan.roster.all().zip(&mut self.busy_since) {
            let status = view.status(node);
            if matches!(status, ProcessStatus::Down | ProcessStatus::Paused) {
                *busy_since = None;
                continue;
            }

            let is_stalled = view.is_stalled(node);
            let is_busy = is_stalled || view.is_syncing(node);
            *busy_since = if is_busy { busy_since.or(Some(now)) } else { None };
            let has_long_task = busy_since.is_some_and(|since| now >= since + LONG_TASK_THRESHOLD);
            if ongoing.is_some() {
                continue;
            }

            if !view.is_up(node) || (has_long_task && is_stalled) {
                ongoing = Some(Activity::Process(node, status));
            } else if has_long_task {
                ongoing = Some(Activity::Sync(node));
            } else if view.is_loading(node) {
                ongoing = Some(Activity::Loading(node));
            } else if view.migrates_atomically(node) {
                ongoing = Some(Activity::Migration(node));
            } else if long_pause(view, node).is_some() {
                ongoing = Some(Activity::ClientPause(node));
            }
        }
        ongoing
    }

    /// Describes what has kept the cluster from settling.
    pub(crate) fn describe(
        &self,
        plan: &Plan,
        view: &dyn ClusterView,
        now: Time,
    ) -> StateAtFailure {
        let quiet_for = now.since(self.quiet_since);
        let Some(activity) = &self.last_activity else {
            let text = format!(
                "no change for {}, but a timer may still be running",
                human_readable(quiet_for)
            );
            return StateAtFailure::description(&text);
        };

        let what = match activity {
            Activity::Step(text) => format!("`{text}` is not over"),
            Activity::Restart(node) => {
                format!("the kubelet is about to restart {}", plan.name(*node))
            }
            Activity::Process(node, status) => {
                format!("{} is {}", plan.name(*node), status_name(*status))
            }
            Activity::Loading(node) => format!("{} is loading its data", plan.name(*node)),
            Activity::Sync(node) => format!("{} is syncing with its master", plan.name(*node)),
            Activity::Migration(node) => format!("{} is migrating slots", plan.name(*node)),
            Activity::ClientPause(node) => format!("{} pauses its clients", plan.name(*node)),
            Activity::RedisCliExit => "redis-cli exits".to_owned(),
            Activity::Change(node, change) => {
                format!("on {}, {}", plan.name(*node), change.describe(plan, view))
            }
        };
        let text = if quiet_for < SAMPLE_INTERVAL {
            what
        } else {
            format!("the last change, {} ago: {what}", human_readable(quiet_for))
        };
        StateAtFailure::description(&text)
    }
}

impl dyn Backend<'_> + '_ {
    /// Executes `wait until cluster settles`, and returns the remark for the transcript. `within`
    /// limits the time of the last change, so the quiet period may end later.
    pub(super) fn wait_until_settled(&mut self, within: Option<Span>) -> RunResult<StepRemark> {
        let (begin, deadline) = self.begin_wait(within);
        let mut detector = SettleDetector::new(begin);
        let outcome = self.advance_until_settled(&mut detector, deadline);

        if !matches!(outcome, Ok(true)) {
            let error = self.not_settled_error(&detector, begin, deadline, outcome);
            self.script_mut().failed_settle_wait = Some(detector);
            return Err(error);
        }

        let unchanged =
            format!("no change for {}", human_readable(self.now().since(detector.quiet_since)));
        if detector.quiet_since == begin {
            return Ok(Some(unchanged));
        }
        Ok(Some(format!("{}, then {unchanged}", human_readable(detector.quiet_since.since(begin)))))
    }

    /// Executes a wait that the user has not written, and returns the remark for the transcript. After
    /// `limit`, the script goes on even if the cluster is still changing.
    pub(super) fn auto_wait(&mut self, limit: Option<Span>) -> RunResult<StepRemark> {
        match self.wait_until_settled(limit) {
            Err(Halt::Failed(Ending::InVain, _)) if limit.is_some() => {
                self.script_mut().failed_settle_wait = None;
                Ok(Some("auto: still changing".to_owned()))
            }
            Ok(remark) => Ok(remark.map(|remark| format!("auto: {remark}"))),
            Err(Halt::Failed(Ending::Limit, failure)) => {
                let message =
                    format!("{} for the cluster to settle after this step", failure.message);
                let hint = "`auto-wait` added this wait; to go on sooner, write your own after the \
                            step, such as `wait 5s`";
                Err(Halt::Failed(Ending::Limit, Diagnostic { message, ..failure }.hint(hint)))
            }
            Err(halt) => Err(halt),
        }
    }

    /// Builds the error for a wait that has ended before the cluster has settled.
    fn not_settled_error(
        &self,
        detector: &SettleDetector,
        begin: Time,
        deadline: Time,
        outcome: RunResult<bool>,
    ) -> Halt {
        let observed = detector.describe(self.plan(), &*self.view(), self.now());
        match outcome {
            Err(Halt::TimeLimit) if !self.script().has_requested_stop() => {
                self.timeout_error(begin, true, observed)
            }
            Err(halt) => halt,
            Ok(_) => {
                let message = format!(
                    "the cluster has not settled within {}, and is still changing after {}",
                    human_readable(deadline.since(begin)),
                    human_readable(self.now().since(begin))
                );
                let failure =
                    Diagnostic::new(message, self.script().span.clone(), observed.description);
                Halt::Failed(Ending::InVain, failure)
            }
        }
    }

    /// Advances time until the cluster has settled. Returns false at a change after `deadline`.
    pub(crate) fn advance_until_settled(
        &mut self,
        detector: &mut SettleDetector,
        deadline: Time,
    ) -> RunResult<bool> {
        loop {
            let has_settled = detector.poll(self);
            if has_settled {
                return Ok(true);
            }
            if detector.quiet_since > deadline {
                return Ok(false);
            }
            self.advance(detector.next_sample)?;
        }
    }
}
