//! Static checks on a script: steps past the time limit, conditions that can never hold, and input
//! that redis-cli never reads.
//!
//! Only definite errors are reported here. Everything else is checked at run time.

mod faults;
mod prompts;
mod reach;
mod workloads;

use std::collections::BTreeSet;

use crate::condition::{Condition, PeerStatus};
use crate::diagnostic::{Diagnostic, Topic};
use crate::inquiry::{ClientQuery, QueryTarget};
use crate::plan::validate::faults::FaultsInForce;
use crate::plan::validate::reach::KnownAddresses;
use crate::plan::{Formation, NodePlan, Plan, PlannedStep};
use crate::roster::Roster;
use crate::source::ByteSpan;
use crate::step::{
    CliRunMode, Command, LetValue, Pattern, ProcessAction, RedisCli, Step, check_name,
};
use crate::units::human;
use sim_engine::admin::split_args;
use sim_engine::network::NodeNo;
use sim_store::time::{Span, Time, Wall};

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

fn check_from(
    plan: &Plan,
    gaps: &[usize],
    limit: Span,
    knows_workloads: bool,
    executed: Option<usize>,
) -> Vec<Diagnostic> {
    let Plan { roster, nodes, steps, .. } = plan;
    let workloads = if knows_workloads { plan.workloads.as_slice() } else { &[] };
    let formed = plan.formation.map_or(0, Formation::nodes);
    let status = |node: NodeNo| {
        if u64::from(node.0) < formed {
            KnownStatus::Running(None)
        } else {
            KnownStatus::NeverStarted
        }
    };
    let mut check = ScriptCheck {
        roster,
        nodes,
        strict: plan.strict,
        start: plan.header.start,
        limit,
        earliest: Time::ZERO,
        status: roster.all().map(status).collect(),
        formed: formed.try_into().unwrap_or(usize::MAX),
        is_untouched: knows_workloads && workloads.iter().all(|workload| !workload.started),
        places: KnownAddresses::new(roster),
        workloads: workloads::Workloads::new(workloads),
        has_subscriber: false,
        background: None,
        has_waited_for_background: false,
        active_faults: FaultsInForce::default(),
        errors: Vec::new(),
    };
    check.check_initial_workloads();
    for (number, step) in steps.iter().enumerate() {
        if gaps.contains(&number) {
            check.forget();
        }
        if executed.is_some_and(|executed| number <= executed) {
            check.status.fill(KnownStatus::Unknown);
            check.is_untouched = false;
            check.places.forget();
            check.anything_may_be_broken();
            check.errors.clear();
        }
        check.time(step);
        check.reach(step, &steps[number + 1..]);
        let is_after_gap = gaps.first().is_some_and(|&gap| gap <= number);
        let is_unknown = is_after_gap && depends_on_history(&step.step)
            || !knows_workloads && step.step.is_about_workload();
        if !is_unknown {
            check.step(step);
        }
        if is_after_gap {
            check.background = None;
        }
        check.is_untouched &= prompts::is_read_only(step);
    }
    let is_complete = gaps.is_empty() && executed.is_none();
    if is_complete {
        check.check_unused_workloads();
    }
    // A session is not strict, and may end while redis-cli is running.
    if is_complete && plan.strict {
        check.check_background_is_awaited();
    }
    let ScriptCheck { errors: mut mistakes, places, .. } = check;
    mistakes.extend(places.into_mistakes());
    // An error inside a `repeat` block recurs in every iteration, so report it only once.
    let mut seen = BTreeSet::new();
    mistakes.retain(|error| seen.insert((error.span.start, error.message.clone())));
    mistakes
}

/// Returns true if validating the step needs more state from earlier steps than just the process
/// statuses.
fn depends_on_history(step: &Step) -> bool {
    step.is_about_workload()
        || matches!(
            step,
            Step::Disturb(_) | Step::WaitForTool(_) | Step::ExpectHeard(_) | Step::WaitHeard(..)
        )
}

const RAISE_LIMIT: &str = "raise `limit` at the top of the file";

/// Returns the latest possible end time of a step that starts at `begin`. Only explicit durations
/// are counted.
pub(super) fn latest_end(step: &Step, begin: Time) -> Time {
    match step {
        Step::Wait(range) => begin + range.high,
        Step::Pattern(Pattern::Flap { lasts, .. } | Pattern::FlapPaths { lasts, .. }) => {
            begin + *lasts
        }
        Step::Pattern(Pattern::Swizzle { nodes, every }) => {
            begin + every.times((2 * nodes.len() as u64).saturating_sub(1))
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
    roster: &'a Roster,
    nodes: &'a [NodePlan],
    strict: bool,
    start: Wall,
    limit: Span,
    /// The earliest time at which the current step can start.
    earliest: Time,
    status: Vec<KnownStatus>,
    /// The number of nodes in the initially formed cluster. They come first in the roster.
    formed: usize,
    /// True if the steps so far have only started nodes, which means that the state of every node
    /// is known exactly.
    is_untouched: bool,
    places: KnownAddresses,
    workloads: workloads::Workloads<'a>,
    has_subscriber: bool,
    /// The background redis-cli step that has not been waited for yet.
    background: Option<ByteSpan>,
    has_waited_for_background: bool,
    active_faults: FaultsInForce,
    errors: Vec<Diagnostic>,
}

impl ScriptCheck<'_> {
    fn report(&mut self, message: impl Into<String>, step: &PlannedStep, label: impl Into<String>) {
        self.errors.push(Diagnostic::new(message, step.span.clone(), label));
    }

    /// Discards all state that an invalid line might have changed.
    fn forget(&mut self) {
        self.status.fill(KnownStatus::Unknown);
        self.is_untouched = false;
        self.background = None;
        self.places.forget();
    }

    fn time(&mut self, step: &PlannedStep) {
        let end = Time::ZERO + self.limit;
        let was_in_time = self.earliest <= end;
        if let Some(at) = step.at {
            if at < self.earliest && was_in_time {
                let late = human(Span(self.earliest.0));
                self.report(
                    "this step is scheduled in the past",
                    step,
                    format!("the script cannot reach it before +{late}"),
                );
            }
            self.earliest = self.earliest.max(at);
        }
        let period = step.lasts.filter(|_| step.step.is_assertion()).unwrap_or(Span::ZERO);
        let latest = latest_end(&step.step, self.earliest) + period;
        if let Step::Wait(range) = step.step {
            self.earliest += range.low;
        }
        if let Step::Pattern(Pattern::Random(partitions)) = &step.step {
            if partitions.until <= self.earliest && was_in_time {
                let label = format!(
                    "the script cannot reach this step before +{}",
                    human(Span(self.earliest.0))
                );
                self.report("the random partitions end before they start", step, label);
            }
            if step.after.is_none() {
                self.earliest = self.earliest.max(partitions.until);
            }
        }
        if was_in_time && self.earliest > end {
            let label = format!(
                "starts at +{} or later, but the limit is {}",
                human(Span(self.earliest.0)),
                human(self.limit)
            );
            let error = Diagnostic::new(
                "this step would run after the time limit",
                step.span.clone(),
                label,
            );
            self.errors.push(error.hint(RAISE_LIMIT));
        } else if was_in_time && step.after.is_none() && latest > end {
            self.may_last_too_long(step, latest);
        }
        self.earliest += period;
    }

    fn may_last_too_long(&mut self, step: &PlannedStep, latest: Time) {
        let (latest, limit) = (human(Span(latest.0)), human(self.limit));
        let label = format!("may run until +{latest}, but the limit is {limit}");
        let message = "this step could run past the time limit";
        let error = Diagnostic::new(message, step.span.clone(), label);
        self.errors.push(error.hint(RAISE_LIMIT));
    }

    fn step(&mut self, step: &PlannedStep) {
        if let Some(after) = step.after {
            return self.later(after, step);
        }
        // In a non-strict script, a fault may be skipped at run time, so its effect is unknown.
        let is_fault =
            matches!(step.step, Step::Process(..) | Step::RestartAt(..) | Step::Disturb(_));
        let may_fail = !self.strict && is_fault;
        if !may_fail {
            self.now(step);
        }
        if may_fail || step.lasts.is_some() {
            self.mark_unknown(step);
        }
    }

    /// Checks a step that `after` schedules to run in the background.
    fn later(&mut self, after: Span, step: &PlannedStep) {
        if self.earliest + after > Time::ZERO + self.limit {
            let (at, limit) = (human(Span((self.earliest + after).0)), human(self.limit));
            let label = format!("starts at +{at} or later, but the limit is {limit}");
            self.report("this step would run after the time limit", step, label);
        } else if latest_end(&step.step, Time::ZERO) > Time::ZERO + self.limit {
            self.may_last_too_long(step, latest_end(&step.step, self.earliest + after));
        }
        match &step.step {
            Step::StartWorkload(name) => self.start_workload(name, step),
            Step::Command(Command::RedisCli(cli)) => self.redis_cli(cli, step),
            Step::Pattern(_) => self.now(step),
            _ => self.mark_unknown(step),
        }
    }

    /// Marks everything that a step affects as unknown. Used when it is unclear at which point the
    /// step takes effect or is undone.
    fn mark_unknown(&mut self, step: &PlannedStep) {
        match &step.step {
            Step::Process(_, nodes) if !step.has_names => {
                nodes.iter().for_each(|node| self.status[node.index()] = KnownStatus::Unknown);
            }
            Step::RestartAt(node, _) if !step.has_names => {
                self.status[node.index()] = KnownStatus::Unknown;
            }
            Step::Process(..) | Step::RestartAt(..) => self.status.fill(KnownStatus::Unknown),
            Step::Pods(_) => {
                self.status.fill(KnownStatus::Unknown);
                self.places.forget();
            }
            Step::Disturb(_) => self.anything_may_be_broken(),
            _ => {}
        }
    }

    fn now(&mut self, step: &PlannedStep) {
        match &step.step {
            // The target nodes are placeholders, which are only resolved at run time.
            Step::Process(..) | Step::RestartAt(..) | Step::Command(Command::Server(_))
                if step.has_names =>
            {
                self.status.fill(KnownStatus::Unknown);
            }
            Step::Expect(_) | Step::WaitUntil(..) | Step::Log(_) if step.has_names => {}
            Step::Send(inquiry)
            | Step::Listen(inquiry)
            | Step::ExpectReply(inquiry)
            | Step::WaitReply(inquiry, _)
                if step.has_names =>
            {
                self.track_fatal_command(inquiry.command_at(0));
            }
            Step::Process(action, nodes) => {
                for &node in nodes {
                    self.process(*action, node, step);
                }
            }
            Step::RestartAt(node, _) => self.process(ProcessAction::Restart, *node, step),
            Step::Command(Command::Server(node)) => self.process(ProcessAction::Start, *node, step),
            Step::Command(Command::RedisCli(cli)) => self.redis_cli(cli, step),
            Step::WaitUntil(condition, _) | Step::Expect(condition) => {
                self.condition(condition, step)
            }
            Step::Send(inquiry) | Step::ExpectReply(inquiry) | Step::WaitReply(inquiry, _) => {
                self.inquiry(inquiry, step);
            }
            Step::Listen(inquiry) => {
                self.inquiry(inquiry, step);
                self.has_subscriber = true;
            }
            Step::ExpectHeard(_) | Step::WaitHeard(..) => {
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
            Step::WaitForTool(_) => {
                // In a session, a wait that has timed out may be repeated.
                self.has_waited_for_background |= self.background.is_some() && !self.strict;
                if self.background.take().is_none() && !self.has_waited_for_background {
                    let message = "no redis-cli is running in the background";
                    let label = "there is nothing to wait for";
                    let error = Diagnostic::new(message, step.span.clone(), label);
                    self.errors.push(error.hint("start one with `in background: redis-cli …`"));
                }
            }
            Step::Disturb(faults) => self.faults(faults, step),
            Step::Pods(_) => self.mark_unknown(step),
            Step::Let(_, LetValue::Number(node, _)) => {
                self.must_be_member(*node, "expected a cluster node", step);
            }
            Step::Command(_)
            | Step::Wait(_)
            | Step::WaitForPods
            | Step::Upgrade(..)
            | Step::Pattern(_)
            | Step::Let(..)
            | Step::ExpectInvariants(_)
            | Step::Note(_)
            | Step::Ask => {}
        }
    }

    fn check_background_is_awaited(&mut self) {
        if let Some(span) = self.background.take() {
            let message = "the script never waits for this background redis-cli";
            let error = Diagnostic::new(message, span, "may still be running when the script ends");
            self.errors.push(error.hint("add a `wait for redis-cli` step"));
        }
    }

    fn process(&mut self, action: ProcessAction, node: NodeNo, step: &PlannedStep) {
        let here = step.span.clone();
        if let Some((problem, because)) = impossible(action, &self.status[node.index()]) {
            let (message, label) =
                (format!("node {} {problem}", self.roster.name(node)), "this step would fail");
            let mut error = match self.status[node.index()] {
                KnownStatus::NeverStarted => self.never_started(node, step, label),
                _ => Diagnostic::new(message, here.clone(), label),
            };
            error.context.extend(because.map(|span| (span, "because of this step".to_owned())));
            self.errors.push(error);
        }
        let is_paused = matches!(self.status[node.index()], KnownStatus::Paused(_));
        self.status[node.index()] = match action {
            // A paused process only handles SIGTERM once it is resumed.
            ProcessAction::Stop if is_paused => KnownStatus::Unknown,
            ProcessAction::Start | ProcessAction::Restart => KnownStatus::Running(Some(here)),
            ProcessAction::Resume => KnownStatus::Running(Some(here)),
            ProcessAction::Pause => KnownStatus::Paused(here),
            ProcessAction::Stop
            | ProcessAction::Kill
            | ProcessAction::Segfault
            | ProcessAction::PowerOff
            | ProcessAction::Reboot => KnownStatus::Ended(here),
        };
    }

    fn redis_cli(&mut self, cli: &RedisCli, step: &PlannedStep) {
        match cli.manner {
            CliRunMode::Direct(Some(node)) if !step.has_names => self.require_started(node, step),
            CliRunMode::Direct(_) => self.require_any_started(step),
            _ => {}
        }
        let will_prompt = self.always_prompts(cli);
        self.errors.extend(prompts::check(cli, step, will_prompt).err());
        for line in cli.typed.iter().filter(|_| cli.is_session()) {
            let words = split_args(line.text.as_bytes()).unwrap_or_default();
            let is_number = |word: &Vec<u8>| word.iter().all(u8::is_ascii_digit);
            let command = words.iter().find(|word| !is_number(word));
            let name = command.map(|word| String::from_utf8_lossy(word));
            let checked = name.map_or(Ok(()), |name| check_name(&name, line.span.clone()));
            self.errors.extend(checked.err());
        }
        if cli.manner == CliRunMode::Background
            && let Some(other) = self.background.replace(step.span.clone())
        {
            let message = "a redis-cli is already running in the background";
            let error = Diagnostic::new(message, step.span.clone(), "second one started here");
            let error = error.see(other, "first one started here");
            self.errors.push(error.hint("add `wait for redis-cli` before starting another"));
        }
        let typed = cli.typed.iter().map(|line| &line.text);
        self.track_fatal_command(cli.words.iter().chain(typed));
    }

    /// Sets the status of all running nodes to `Unknown` if the command could terminate a server.
    fn track_fatal_command(&mut self, mut words: impl Iterator<Item = impl AsRef<str>>) {
        let fatal = |text: &dyn AsRef<str>| {
            let text = text.as_ref().to_ascii_lowercase();
            text.contains("shutdown") || text.contains("debug")
        };
        if words.any(|text| fatal(&text)) {
            for status in &mut self.status {
                if matches!(status, KnownStatus::Running(_)) {
                    *status = KnownStatus::Unknown;
                }
            }
        }
    }

    /// Reports a condition that refers to a node that was never started or is not in cluster mode.
    fn condition(&mut self, condition: &Condition, step: &PlannedStep) {
        match condition {
            Condition::Not(inner) => self.condition(inner, step),
            Condition::Each(each) => each.iter().for_each(|(_, inner)| self.condition(inner, step)),
            Condition::Cluster(_)
            | Condition::NodesAgree
            | Condition::EpochsDiffer
            | Condition::Every(_)
            | Condition::RangeOwner(.., None)
            | Condition::SlotOwner(_, None) => self.require_any_started(step),
            Condition::All(parts) => parts.iter().for_each(|part| self.condition(part, step)),
            Condition::SlotOwner(_, Some(owner)) | Condition::RangeOwner(.., Some(owner)) => {
                self.must_be_member(*owner, "a standalone server cannot own slots", step);
                self.require_any_started(step);
            }
            Condition::Running(_, false) | Condition::Output(_) => {}
            Condition::Sees(node, other, status) => {
                self.must_be_member(*node, "expected a cluster node", step);
                if *status != PeerStatus::Unknown {
                    self.must_be_member(
                        *other,
                        "a standalone server never appears in CLUSTER NODES",
                        step,
                    );
                }
                self.require_started(*node, step);
            }
            Condition::State(node, _)
            | Condition::Knows(node, _)
            | Condition::SlotCount(node, ..)
            | Condition::Field(node, ..) => {
                self.must_be_member(*node, "expected a cluster node", step);
                self.require_started(*node, step);
            }
            Condition::Running(node, true) | Condition::Key(node, ..) => {
                self.require_started(*node, step);
            }
        }
    }

    /// Checks that the command's target nodes have been started, and tracks whether the command
    /// could terminate them.
    fn inquiry(&mut self, inquiry: &ClientQuery, step: &PlannedStep) {
        match &inquiry.asked {
            QueryTarget::Running | QueryTarget::AnyNode => self.require_any_started(step),
            QueryTarget::Cluster(node) => self.require_started(*node, step),
            QueryTarget::Nodes(nodes) => {
                nodes.iter().for_each(|&node| self.require_started(node, step))
            }
        }
        self.track_fatal_command(inquiry.command_at(0));
    }

    fn must_be_member(&mut self, node: NodeNo, label: &str, step: &PlannedStep) {
        if !self.roster.is_member(node) {
            let message = format!("{} is not in cluster mode", self.roster.name(node));
            self.report(message, step, label);
        }
    }

    fn require_any_started(&mut self, step: &PlannedStep) {
        if self.status.iter().all(|status| *status == KnownStatus::NeverStarted) {
            let message = "no node has been started yet";
            let error =
                Diagnostic::new(message, step.span.clone(), "this step needs a running node")
                    .about(Topic::NeverStarted);
            self.errors.push(
                error.hint(
                    "add `start all` before this step, or set `formed = true` in `[cluster]`",
                ),
            );
        }
    }

    fn require_started(&mut self, node: NodeNo, step: &PlannedStep) {
        if self.status[node.index()] == KnownStatus::NeverStarted {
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
        let hint = match self.formed {
            0 => format!(
                "add `start {name}` before this step, or set `formed = true` in `[cluster]`"
            ),
            _ => format!("add `start {name}` before this step"),
        };
        Diagnostic::new(message, step.span.clone(), label).hint(hint).about(Topic::NeverStarted)
    }
}

/// Checks whether `action` is valid for a process with this status. If not, returns the reason and
/// the span of the step responsible.
fn impossible(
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
