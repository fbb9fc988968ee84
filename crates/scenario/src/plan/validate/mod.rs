//! Static checks on a script: steps past the time limit, conditions that can never hold, and input
//! that redis-cli never reads.
//!
//! Only definite errors are reported here. Everything else is checked at run time.

mod conditions;
mod faults;
mod prompts;
mod reachability;
mod timing;
mod workloads;

pub(super) use prompts::MISSING_ANSWER;
pub(super) use reachability::expects_connection_error;

use std::collections::BTreeSet;

use crate::diagnostic::{Diagnostic, Topic};
use crate::node_directory::NodeDirectory;
use crate::plan::recording::{Interruption, SESSION_END};
use crate::plan::validate::faults::PossibleFaults;
use crate::plan::validate::reachability::KnownAddresses;
use crate::plan::validate::timing::RAISE_LIMIT_HINT;
use crate::plan::{InitialCluster, NodePlan, Plan, PlannedStep};
use crate::query::{ClientQuery, QueryTarget};
use crate::source::ByteSpan;
use crate::step::{
    CliRunMode, Command, InputLine, LetValue, Pattern, PodOptions, ProcessAction, RedisCli, Step,
    TerminalInput, check_name,
};
use sim_core::text::split_args;
use sim_core::{Span, Time, Wall};
use sim_engine::{NEVER, NodeNo};

/// Checks the sequence of steps, and returns the errors.
///
/// `gaps` are the indices of the steps that follow an invalid line. After the first gap, checks
/// that depend on earlier steps are skipped. `knows_workloads` is false if a workload definition
/// was invalid.
pub(super) fn check(
    plan: &Plan,
    gaps: &[usize],
    limit: Span,
    knows_workloads: bool,
) -> Vec<Diagnostic> {
    check_from(plan, gaps, limit, knows_workloads, None)
}

/// Checks the steps after the first `executed` ones, in a script that may be continued again.
/// Anything may have happened to the nodes in between.
pub(super) fn check_continuation(plan: &Plan, executed: usize, limit: Span) -> Vec<Diagnostic> {
    check_from(plan, &[], limit, true, Some(executed))
}

/// Walks through the script, tracking the known state of each node, and returns the errors.
///
/// `gaps` are the sorted indices of the steps that follow an invalid line. `knows_workloads` is false if a
/// workload definition was invalid. `executed` is the number of steps that have already run, if the
/// script is being continued.
fn check_from(
    plan: &Plan,
    gaps: &[usize],
    limit: Span,
    knows_workloads: bool,
    executed: Option<usize>,
) -> Vec<Diagnostic> {
    let mut check = ScriptCheck::new(plan, limit, knows_workloads);
    check.check_initial_workloads();
    let session_end = plan.steps.iter().rposition(|step| step.text.starts_with(SESSION_END));

    for (index, step) in plan.steps.iter().enumerate() {
        // A gap is an invalid line, which might have done anything.
        if gaps.binary_search(&index).is_ok() {
            check.reset_to_unknown();
        }
        // This includes the first new step, to discard the errors of the last executed one.
        if executed.is_some_and(|executed| index <= executed) {
            check.forget_executed_steps();
        }

        check.is_recorded = session_end.is_some_and(|end| index <= end);
        check.check_timing(step);
        check.track_moves(step);
        check.current_step_is_delayed = step.after.is_some();
        check.check_connection(step, &plan.steps[index + 1..]);

        // Skip the checks that an earlier error would make spurious.
        let is_after_gap = gaps.first().is_some_and(|&gap| gap <= index);
        let lacks_history = is_after_gap && depends_on_history(&step.step);
        let lacks_workloads = !knows_workloads && step.step.is_about_workload();
        // redis-cli is still running after a wait for it has timed out.
        let is_failed_wait = matches!(step.step, Step::WaitForCli(_))
            && Interruption::of_step(plan, index).is_some();
        if !lacks_history && !lacks_workloads && !is_failed_wait {
            check.check_step(step);
        }
        // `wait` steps for a background redis-cli are skipped after a gap, so do not track it.
        if is_after_gap {
            check.background = None;
        }
        if !prompts::is_read_only(step) {
            check.has_only_started_nodes = false;
        }
    }

    let is_whole_script = gaps.is_empty() && executed.is_none();
    if is_whole_script {
        check.check_unused_workloads();
        // A session is not strict, and may end while redis-cli is running.
        if plan.strict {
            check.check_background_is_awaited();
        }
    }
    check.into_errors()
}

/// Returns true if validating the step needs more state from earlier steps than just the process
/// statuses.
fn depends_on_history(step: &Step) -> bool {
    step.is_about_workload()
        || matches!(
            step,
            Step::Faults(_) | Step::WaitForCli(_) | Step::ExpectMessage(_) | Step::WaitMessage(..)
        )
}

/// Returns the nodes that a step of the script may start.
fn started_nodes(plan: &Plan) -> BTreeSet<NodeNo> {
    use ProcessAction::{Reboot, Restart, Start};
    let mut started = BTreeSet::new();
    for planned in &plan.steps {
        let nodes = match &planned.step {
            Step::Process(Start | Restart | Reboot, nodes) => nodes.as_slice(),
            Step::Command(Command::Server(node)) | Step::RestartAt(node, _) => {
                std::slice::from_ref(node)
            }
            _ => continue,
        };
        if planned.has_runtime_placeholders {
            return plan.roster.all().collect();
        }
        started.extend(nodes);
    }
    started
}

/// Returns the latest possible end time of a step that starts at `begin`. Only explicit durations
/// are counted.
pub(super) fn latest_end(step: &Step, begin: Time) -> Time {
    match step {
        Step::Wait(range) => begin + range.high,
        Step::Pattern(Pattern::Flap { duration, .. } | Pattern::FlapPaths { duration, .. }) => {
            begin + *duration
        }
        Step::Pattern(Pattern::Swizzle { nodes, interval }) => {
            begin + interval.times((2 * nodes.len() as u64).saturating_sub(1))
        }
        Step::Pattern(Pattern::Random(partitions)) => partitions.until,
        _ => begin,
    }
}

/// The statically known status of a process at a given step.
#[derive(Debug, Clone, PartialEq, Eq)]
enum KnownStatus {
    NeverStarted,
    /// The process is running. Holds the span of the step that started it, or `None` if it was
    /// already running when the script began.
    Running(Option<ByteSpan>),
    /// Paused with SIGSTOP. Holds the span of the step that paused the process.
    Paused(ByteSpan),
    /// Terminated. Holds the span of the step that ended the process.
    Ended(ByteSpan),
    /// The status is not known until run time.
    Unknown,
}

struct ScriptCheck<'a> {
    roster: &'a NodeDirectory,
    nodes: &'a [NodePlan],
    strict: bool,
    /// True if a liveness or startup probe may restart a paused server.
    has_probes: bool,
    start: Wall,
    limit: Span,
    /// True if the current step is part of a recorded session. It may then have ended early, or
    /// still have been pending at the end, so its durations say nothing about the later steps.
    is_recorded: bool,
    /// The earliest time at which the current step can start.
    earliest: Time,
    status: Vec<KnownStatus>,
    /// The nodes that any step may start. A delayed step can be due after a later one.
    started_by_script: BTreeSet<NodeNo>,
    current_step_is_delayed: bool,
    /// The number of nodes in the initially formed cluster. They come first in the roster.
    formed_nodes: usize,
    /// True if the steps so far have only started nodes, which means that the state of every node
    /// is known exactly.
    has_only_started_nodes: bool,
    addresses: KnownAddresses,
    workloads: workloads::Workloads<'a>,
    has_subscriber: bool,
    /// The background redis-cli step that has not been waited for yet.
    background: Option<ByteSpan>,
    has_waited_for_background: bool,
    active_faults: PossibleFaults,
    errors: Vec<Diagnostic>,
}

impl<'a> ScriptCheck<'a> {
    fn new(plan: &'a Plan, limit: Span, knows_workloads: bool) -> ScriptCheck<'a> {
        let workloads = if knows_workloads { plan.workloads.as_slice() } else { &[] };

        // The running nodes of a formed cluster come first in the roster.
        let formed_nodes =
            plan.initial_cluster.map_or(0, InitialCluster::nodes).try_into().unwrap_or(usize::MAX);
        let mut status = vec![KnownStatus::NeverStarted; plan.roster.len()];
        for status in status.iter_mut().take(formed_nodes) {
            *status = KnownStatus::Running(None);
        }

        ScriptCheck {
            roster: &plan.roster,
            nodes: &plan.nodes,
            strict: plan.strict,
            has_probes: plan.pod_options().any(PodOptions::has_probe),
            start: plan.header.start,
            limit,
            is_recorded: false,
            earliest: Time::ZERO,
            status,
            started_by_script: started_nodes(plan),
            current_step_is_delayed: false,
            formed_nodes,
            has_only_started_nodes: knows_workloads
                && workloads.iter().all(|workload| !workload.started),
            addresses: KnownAddresses::new(&plan.roster),
            workloads: workloads::Workloads::new(workloads),
            has_subscriber: false,
            background: None,
            has_waited_for_background: false,
            active_faults: PossibleFaults::default(),
            errors: Vec::new(),
        }
    }

    fn into_errors(self) -> Vec<Diagnostic> {
        let mut errors = self.errors;
        errors.extend(self.addresses.into_errors());

        // An error inside a `repeat` block recurs in every iteration, so report it only once.
        let mut seen = BTreeSet::new();
        errors.retain(|error| seen.insert((error.span.start, error.message.clone())));
        errors
    }

    fn report(&mut self, message: impl Into<String>, step: &PlannedStep, label: impl Into<String>) {
        self.errors.push(Diagnostic::new(message, step.span.clone(), label));
    }

    /// Discards all state that an invalid line might have changed.
    fn reset_to_unknown(&mut self) {
        self.status.fill(KnownStatus::Unknown);
        self.has_only_started_nodes = false;
        self.background = None;
        self.addresses.forget();
    }

    /// Discards the errors and the node states of steps that have already run.
    fn forget_executed_steps(&mut self) {
        self.has_only_started_nodes = false;
        self.addresses.forget();
        self.assume_any_fault_active();
        self.errors.clear();
    }

    fn check_step(&mut self, step: &PlannedStep) {
        if let Some(after) = step.after {
            return self.check_delayed(after, step);
        }
        // In a non-strict script, a fault may be skipped at run time, so its effect is unknown.
        let is_fault =
            matches!(step.step, Step::Process(..) | Step::RestartAt(..) | Step::Faults(_));
        let may_fail = !self.strict && is_fault;
        if !may_fail {
            self.check_immediate(step);
        }
        let is_probed_pause =
            self.has_probes && matches!(step.step, Step::Process(ProcessAction::Pause, _));
        if may_fail || step.duration.is_some() || step.is_pod_crash || is_probed_pause {
            self.mark_unknown(step);
        }
    }

    /// Checks a step that `after` schedules to run in the background.
    fn check_delayed(&mut self, after: Span, step: &PlannedStep) {
        let start = self.earliest + after;
        let deadline = if self.is_recorded { NEVER } else { Time::ZERO + self.limit };
        if start > deadline {
            self.errors.push(self.starts_too_late(step, start).hint(RAISE_LIMIT_HINT));
        } else if latest_end(&step.step, Time::ZERO) > deadline {
            self.report_possible_overrun(step, latest_end(&step.step, start));
        }

        match &step.step {
            Step::StartWorkload(name) => self.start_workload(name, step),
            Step::Command(Command::RedisCli(cli)) => self.check_redis_cli(cli, step),
            Step::Command(Command::Input(TerminalInput::Line(line))) => {
                self.check_typed_command(line);
                self.track_fatal_command(std::iter::once(&line.text));
            }
            Step::Pattern(_) => self.check_immediate(step),
            _ => self.mark_unknown(step),
        }
    }

    /// Marks everything that a step affects as unknown. Used when it is unclear at which point the
    /// step takes effect or is undone.
    fn mark_unknown(&mut self, step: &PlannedStep) {
        match &step.step {
            Step::Process(_, nodes) if !step.has_runtime_placeholders => {
                for node in nodes {
                    self.status[node.index()] = KnownStatus::Unknown;
                }
            }
            Step::RestartAt(node, _) | Step::Command(Command::Server(node))
                if !step.has_runtime_placeholders =>
            {
                self.status[node.index()] = KnownStatus::Unknown;
            }
            Step::Process(..) | Step::RestartAt(..) | Step::Command(Command::Server(_)) => {
                self.status.fill(KnownStatus::Unknown);
            }
            Step::Pods(_) => {
                self.status.fill(KnownStatus::Unknown);
                self.addresses.forget();
            }
            Step::Faults(_) => self.assume_any_fault_active(),
            _ => {}
        }
    }

    /// Checks a step that takes effect immediately, and applies it to the known state.
    fn check_immediate(&mut self, step: &PlannedStep) {
        match &step.step {
            // The target nodes are placeholders, which are only resolved at run time.
            Step::Process(..) | Step::RestartAt(..) | Step::Command(Command::Server(_))
                if step.has_runtime_placeholders =>
            {
                self.status.fill(KnownStatus::Unknown);
            }
            Step::Expect(_) | Step::ExpectAlways(_) | Step::WaitUntil(..) | Step::Log(_)
                if step.has_runtime_placeholders => {}
            Step::Send(query)
            | Step::Subscribe(query)
            | Step::ExpectReply(query)
            | Step::WaitReply(query, _)
                if step.has_runtime_placeholders =>
            {
                self.track_fatal_command(query.command_at(0));
            }

            Step::Process(action, nodes) => {
                for &node in nodes {
                    self.check_process(*action, node, step);
                }
            }
            Step::RestartAt(node, _) => self.check_process(ProcessAction::Restart, *node, step),
            Step::Command(Command::Server(node)) => {
                self.check_process(ProcessAction::Start, *node, step)
            }
            Step::Command(Command::RedisCli(cli)) => self.check_redis_cli(cli, step),
            Step::WaitUntil(condition, _)
            | Step::Expect(condition)
            | Step::ExpectAlways(condition) => self.check_condition(condition, step),
            Step::Send(query) | Step::ExpectReply(query) | Step::WaitReply(query, _) => {
                self.check_query(query, step);
            }
            Step::Subscribe(query) => {
                self.check_query(query, step);
                self.has_subscriber = true;
            }
            Step::ExpectMessage(_) | Step::WaitMessage(..) => {
                if !self.has_subscriber {
                    self.report(
                        "no client is subscribed",
                        step,
                        "expected a `listen` step before this one",
                    );
                }
            }
            Step::StartWorkload(name) => self.start_workload(name, step),
            Step::StopWorkload(name) => self.stop_workload(name, step),
            Step::ExpectWorkload(name, assertion) => self.expect_workload(name, *assertion, step),
            Step::Pattern(Pattern::Random(_)) => {
                if self.roster.len() < 2 {
                    let label = "there is only one node";
                    self.report("random partitions need at least two nodes", step, label);
                }
            }
            // `log all` skips nodes that were never started, so one started node is enough.
            Step::Log(nodes) if nodes.len() == self.roster.len() => {
                self.require_any_started(step);
            }
            Step::Log(nodes) => {
                for &node in nodes {
                    self.require_started(node, step);
                }
            }
            Step::WaitForCli(_) => self.wait_for_background(step),
            Step::Faults(faults) => self.check_faults(faults, step),
            Step::Pods(_) => self.mark_unknown(step),
            Step::Let(_, LetValue::Number(node, _)) => {
                self.require_member(*node, "expected a cluster node", step);
            }
            Step::Command(_)
            | Step::Wait(_)
            | Step::WaitForPods
            | Step::Upgrade(..)
            | Step::Configure(..)
            | Step::Pattern(_)
            | Step::Let(..)
            | Step::ExpectInvariants(_)
            | Step::Note(_)
            | Step::AskQuestion => {}
        }
    }

    fn wait_for_background(&mut self, step: &PlannedStep) {
        if self.background.is_some() {
            self.background = None;
            self.has_waited_for_background = true;
            return;
        }
        // In a session, a wait that has timed out may be repeated.
        if self.has_waited_for_background && !self.strict {
            return;
        }

        let message = "no redis-cli is running in the background";
        let error = Diagnostic::new(message, step.span.clone(), "there is nothing to wait for");
        self.errors.push(error.hint("start one with `in background: redis-cli …`"));
    }

    fn check_background_is_awaited(&mut self) {
        if let Some(span) = self.background.take() {
            let message = "the script never waits for this background redis-cli";
            let error = Diagnostic::new(message, span, "may still be running when the script ends");
            self.errors.push(error.hint("add a `wait for redis-cli` step"));
        }
    }

    /// Reports an action that is invalid in the node's current status, and updates that status.
    fn check_process(&mut self, action: ProcessAction, node: NodeNo, step: &PlannedStep) {
        let status = &self.status[node.index()];
        let span = step.span.clone();

        let obstacle = invalid_action_reason(action, status);
        // Compose leaves such a node alone, and may do so with one whose status is unknown.
        let is_compose = step.container_rules.is_some_and(|rules| rules.is_compose);
        if is_compose && (obstacle.is_some() || *status == KnownStatus::Unknown) {
            return;
        }

        if let Some((problem, cause)) = obstacle {
            let label = "this step would fail";
            let mut error = if *status == KnownStatus::NeverStarted {
                self.never_started(node, step, label)
            } else {
                let message = format!("node {} {problem}", self.roster.name(node));
                let hint = if action == ProcessAction::Start && cause.is_none() {
                    "remove this step; the nodes of a formed cluster are running from the start"
                } else {
                    "remove this step, or leave this node out of it"
                };
                Diagnostic::new(message, span.clone(), label).hint(hint)
            };
            if let Some(cause) = cause {
                error.context.push((cause, "because of this step".to_owned()));
            }
            self.errors.push(error);
        }

        // A paused process only handles SIGTERM once it is resumed, but Docker ends it either way.
        let has_grace = step.container_rules.is_some_and(|rules| rules.grace.is_some());
        let defers_sigterm = matches!(status, KnownStatus::Paused(_)) && !has_grace;
        self.status[node.index()] = match action {
            ProcessAction::Stop if defers_sigterm => KnownStatus::Unknown,
            ProcessAction::Start | ProcessAction::Restart | ProcessAction::Resume => {
                KnownStatus::Running(Some(span))
            }
            ProcessAction::Pause => KnownStatus::Paused(span),
            ProcessAction::Stop
            | ProcessAction::Kill
            | ProcessAction::Segfault
            | ProcessAction::PowerOff
            | ProcessAction::Reboot => KnownStatus::Ended(span),
        };
    }

    /// Checks a redis-cli step's target and input lines, and applies it to the known state.
    fn check_redis_cli(&mut self, cli: &RedisCli, step: &PlannedStep) {
        // A plain Redis command needs a started node. With placeholders (`has_runtime_placeholders`), the node is
        // only known at run time.
        match cli.mode {
            CliRunMode::Direct(Some(node)) if !step.has_runtime_placeholders => {
                self.require_started(node, step)
            }
            CliRunMode::Direct(_) => self.require_any_started(step),
            _ => {}
        }

        if let Some(QueryTarget::Nodes(nodes)) = &cli.targets
            && !step.has_runtime_placeholders
        {
            for &node in nodes {
                self.require_started(node, step);
            }
        }

        if let Err(error) = prompts::check(cli, step, self.always_prompts(cli)) {
            self.errors.push(error);
        }
        if cli.is_session() {
            for line in &cli.stdin {
                self.check_typed_command(line);
            }
        }
        if cli.mode == CliRunMode::Background {
            self.start_background(step);
        }
        if cli.mode == CliRunMode::Interactive && step.after.is_none() {
            let message = "an interactive redis-cli needs a start time";
            let hint =
                "write `after 1s interactive: redis-cli …`, and its input as `after 2s > TEXT`";
            self.errors
                .push(Diagnostic::new(message, step.span.clone(), "expected `after`").hint(hint));
        }

        let typed = cli.stdin.iter().map(|line| &line.text);
        self.track_fatal_command(cli.words.iter().chain(typed));
    }

    fn check_typed_command(&mut self, line: &InputLine) {
        let words = split_args(line.text.as_bytes()).unwrap_or_default();
        // A leading number is a repeat count.
        let name = words.iter().find(|word| !word.iter().all(u8::is_ascii_digit));
        let Some(name) = name else { return };
        if let Err(error) = check_name(&String::from_utf8_lossy(name), line.span.clone()) {
            self.errors.push(error);
        }
    }

    fn start_background(&mut self, step: &PlannedStep) {
        if let Some(running) = &self.background {
            let message = "a redis-cli is already running in the background";
            let error = Diagnostic::new(message, step.span.clone(), "second one started here")
                .with_secondary(running.clone(), "first one started here");
            self.errors.push(error.hint("add `wait for redis-cli` before starting another"));
        }
        self.background = Some(step.span.clone());
    }

    /// Sets the status of all running nodes to `Unknown` if the command could terminate a server.
    fn track_fatal_command(&mut self, words: impl Iterator<Item = impl AsRef<str>>) {
        let may_be_fatal = words
            .map(|word| word.as_ref().to_ascii_lowercase())
            .any(|word| word.contains("shutdown") || word.contains("debug"));
        if !may_be_fatal {
            return;
        }

        for status in &mut self.status {
            if matches!(status, KnownStatus::Running(_)) {
                *status = KnownStatus::Unknown;
            }
        }
    }

    /// Checks that the command's target nodes have been started, and tracks whether the command
    /// could terminate them.
    fn check_query(&mut self, query: &ClientQuery, step: &PlannedStep) {
        match &query.target {
            QueryTarget::Running | QueryTarget::AnyNode => self.require_any_started(step),
            QueryTarget::Cluster(node) => self.require_started(*node, step),
            QueryTarget::Nodes(nodes) => {
                for &node in nodes {
                    self.require_started(node, step);
                }
            }
        }
        self.track_fatal_command(query.command_at(0));
    }

    fn require_member(&mut self, node: NodeNo, label: &str, step: &PlannedStep) {
        if !self.roster.is_member(node) {
            let message = format!("{} is not in cluster mode", self.roster.name(node));
            let error = Diagnostic::new(message, step.span.clone(), label);
            self.errors
                .push(error.hint("name another node, or enable `cluster-enabled` for this one"));
        }
    }

    fn require_any_started(&mut self, step: &PlannedStep) {
        if self.roster.all().all(|node| self.is_never_started(node)) {
            let message = "no node has been started yet";
            let error =
                Diagnostic::new(message, step.span.clone(), "this step needs a running node")
                    .with_topic(Topic::NeverStarted);
            self.errors.push(
                error.hint(
                    "add `start all` before this step, or set `formed = true` in `[cluster]`",
                ),
            );
        }
    }

    /// Returns true if a node cannot have been started by the time that the current step runs.
    fn is_never_started(&self, node: NodeNo) -> bool {
        let may_start_first =
            self.current_step_is_delayed && self.started_by_script.contains(&node);
        self.status[node.index()] == KnownStatus::NeverStarted && !may_start_first
    }

    fn require_started(&mut self, node: NodeNo, step: &PlannedStep) {
        if self.is_never_started(node) {
            self.errors.push(self.never_started(
                node,
                step,
                "this step needs the node to be running",
            ));
        }
    }

    fn never_started(&self, node: NodeNo, step: &PlannedStep, label: &str) -> Diagnostic {
        let name = self.roster.name(node);
        let message = format!("node {name} was never started");
        let mut hint = format!("add `start {name}`");
        // `start all` fails if any node is running.
        if self.status.iter().all(|status| *status == KnownStatus::NeverStarted) {
            hint.push_str(" or `start all`");
        }
        hint.push_str(" before this step");
        if self.formed_nodes == 0 {
            hint.push_str(", or set `formed = true` in `[cluster]`");
        }
        Diagnostic::new(message, step.span.clone(), label)
            .hint(hint)
            .with_topic(Topic::NeverStarted)
    }
}

/// Checks whether `action` is valid for a process with this status. If not, returns the reason and
/// the span of the step responsible.
fn invalid_action_reason(
    action: ProcessAction,
    status: &KnownStatus,
) -> Option<(&'static str, Option<ByteSpan>)> {
    match (action, status) {
        // Restarting and rebooting are valid in any state.
        (ProcessAction::Restart | ProcessAction::Reboot, _) | (_, KnownStatus::Unknown) => None,
        (ProcessAction::Start, KnownStatus::Running(since)) => {
            Some(("is already running", since.clone()))
        }
        (ProcessAction::Start, KnownStatus::Paused(since)) => {
            Some(("is already running", Some(since.clone())))
        }
        (ProcessAction::Start, _) => None,
        (_, KnownStatus::NeverStarted) => Some(("was never started", None)),
        (_, KnownStatus::Ended(by)) => Some(("is no longer running", Some(by.clone()))),
        (ProcessAction::Pause, KnownStatus::Paused(by)) => {
            Some(("is already paused", Some(by.clone())))
        }
        (ProcessAction::Resume, KnownStatus::Running(since)) => {
            Some(("is not paused", since.clone()))
        }
        _ => None,
    }
}
