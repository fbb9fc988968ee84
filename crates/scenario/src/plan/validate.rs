//! What can be told of a script before it runs: steps that are too late, conditions that can never come true, answers
//! that are not asked for.
//!
//! Everything here is certain. What depends on how the run goes is left to the run.

mod faults;
mod prompts;
mod reach;
mod workloads;

use std::collections::BTreeSet;

use crate::condition::{Condition, Sight};
use crate::diagnostic::{Diagnostic, Topic};
use crate::inquiry::{Asked, Inquiry};
use crate::plan::validate::faults::FaultsInForce;
use crate::plan::validate::reach::KnownAddresses;
use crate::plan::{Formation, NodePlan, Plan, PlannedStep};
use crate::roster::Roster;
use crate::source::Bytes;
use crate::step::{Command, Manner, Nameable, Pattern, ProcessAction, RedisCli, Step, check_name};
use crate::units::human;
use sim_engine::admin::split_args;
use sim_engine::network::NodeNo;
use sim_store::time::{Span, Time, Wall};

/// Returns the errors in the sequence of the steps that could be parsed.
///
/// `gaps` are the indices of the steps that follow an invalid line with unknown effects. From the first of them on,
/// checks that could be wrong because of those effects are skipped. `knows_workloads` is false if some may be missing.
pub(super) fn check(
    plan: &Plan,
    gaps: &[usize],
    limit: Span,
    knows_workloads: bool,
) -> Vec<Diagnostic> {
    let Plan { roster, nodes, steps, .. } = plan;
    let workloads = if knows_workloads { plan.workloads.as_slice() } else { &[] };
    let formed = plan.formation.map_or(0, Formation::nodes);
    let status = |node: NodeNo| {
        if u64::from(node.0) < formed { KnownStatus::Runs(None) } else { KnownStatus::NeverStarted }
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
        somebody_listens: false,
        background: None,
        broken: FaultsInForce::default(),
        mistakes: Vec::new(),
    };
    check.workloads_begin();
    for (number, step) in steps.iter().enumerate() {
        if gaps.contains(&number) {
            check.forget();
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
        check.is_untouched &= prompts::only_looks(step);
    }
    if gaps.is_empty() {
        check.workloads_have_begun();
        check.nothing_is_left_behind();
    }
    let ScriptCheck { mut mistakes, places, .. } = check;
    mistakes.extend(places.into_mistakes());
    // What is wrong in one round of a repetition is wrong in the others, too.
    let mut said = BTreeSet::new();
    mistakes.retain(|mistake| said.insert((mistake.span.start, mistake.message.clone())));
    mistakes
}

/// Returns true if the check of a step needs more of the earlier steps than the status of processes.
fn depends_on_history(step: &Step) -> bool {
    step.is_about_workload()
        || matches!(
            step,
            Step::Disturb(_) | Step::WaitForTool(_) | Step::ExpectHeard(_) | Step::WaitHeard(..)
        )
}

const RAISE_LIMIT: &str = "raise `limit` at the top of the file";

/// When a step ends at the latest if it begins at this time, as far as it says so itself.
fn latest_end(step: &Step, begin: Time) -> Time {
    match step {
        Step::Wait(range) => begin + range.high,
        Step::Pattern(Pattern::Flap { lasts, .. }) => begin + *lasts,
        Step::Pattern(Pattern::Swizzle { nodes, every }) => {
            begin + every.times((2 * nodes.len() as u64).saturating_sub(1))
        }
        Step::Pattern(Pattern::Random(partitions)) => partitions.until,
        _ => begin,
    }
}

/// What is certain of a process at some step.
#[derive(Debug, Clone, PartialEq, Eq)]
enum KnownStatus {
    NeverStarted,
    /// It runs since this step, or since the beginning.
    Runs(Option<Bytes>),
    /// It is stopped by SIGSTOP since this step.
    Paused(Bytes),
    /// It was ended by this step.
    Ended(Bytes),
    /// A command may have ended it.
    Unclear,
}

struct ScriptCheck<'a> {
    roster: &'a Roster,
    nodes: &'a [NodePlan],
    strict: bool,
    start: Wall,
    limit: Span,
    /// The earliest time at which the step can begin.
    earliest: Time,
    status: Vec<KnownStatus>,
    /// How many nodes make up a cluster from the beginning: the first ones.
    formed: usize,
    /// Nothing was done to the nodes but starting them: what they know and hold is certain.
    is_untouched: bool,
    places: KnownAddresses,
    workloads: workloads::Workloads<'a>,
    somebody_listens: bool,
    /// The redis-cli that works in the background, or was not waited for.
    background: Option<Bytes>,
    broken: FaultsInForce,
    mistakes: Vec<Diagnostic>,
}

impl ScriptCheck<'_> {
    fn complain(
        &mut self,
        message: impl Into<String>,
        step: &PlannedStep,
        label: impl Into<String>,
    ) {
        self.mistakes.push(Diagnostic::new(message, step.span.clone(), label));
    }

    /// Drops what an invalid line may have changed.
    fn forget(&mut self) {
        self.status.fill(KnownStatus::Unclear);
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
                self.complain(
                    "the time of this step has passed",
                    step,
                    format!("it cannot begin before +{late}"),
                );
            }
            self.earliest = self.earliest.max(at);
        }
        let latest = latest_end(&step.step, self.earliest);
        if let Step::Wait(range) = step.step {
            self.earliest += range.low;
        }
        if let Step::Pattern(Pattern::Random(partitions)) = &step.step {
            if partitions.until <= self.earliest && was_in_time {
                let label = format!("it is +{} by then", human(Span(self.earliest.0)));
                self.complain("these partitions end before they begin", step, label);
            }
            if step.after.is_none() {
                self.earliest = self.earliest.max(partitions.until);
            }
        }
        if was_in_time && self.earliest > end {
            let label = format!(
                "not before +{}, but the limit is {}",
                human(Span(self.earliest.0)),
                human(self.limit)
            );
            let mistake = Diagnostic::new(
                "this step would run after the time limit",
                step.span.clone(),
                label,
            );
            self.mistakes.push(mistake.hint(RAISE_LIMIT));
        } else if was_in_time && step.after.is_none() && latest > end {
            self.may_last_too_long(step, latest);
        }
    }

    fn may_last_too_long(&mut self, step: &PlannedStep, latest: Time) {
        let (latest, limit) = (human(Span(latest.0)), human(self.limit));
        let label = format!("up to +{latest}, but the limit is {limit}");
        let message = "this step could last until after the time limit";
        let mistake = Diagnostic::new(message, step.span.clone(), label);
        self.mistakes.push(mistake.hint(RAISE_LIMIT));
    }

    fn step(&mut self, step: &PlannedStep) {
        if let Some(after) = step.after {
            return self.later(after, step);
        }
        // Whether it does anything is seen when it is done.
        let is_fault =
            matches!(step.step, Step::Process(..) | Step::RestartAt(..) | Step::Disturb(_));
        let may_fail = !self.strict && is_fault;
        if !may_fail {
            self.now(step);
        }
        if may_fail || step.lasts.is_some() {
            self.unclear(step);
        }
    }

    /// A step that is done at some time while the script goes on.
    fn later(&mut self, after: Span, step: &PlannedStep) {
        if self.earliest + after > Time::ZERO + self.limit {
            let (at, limit) = (human(Span((self.earliest + after).0)), human(self.limit));
            let label = format!("not before +{at}, but the limit is {limit}");
            self.complain("this step would run after the time limit", step, label);
        } else if latest_end(&step.step, Time::ZERO) > Time::ZERO + self.limit {
            self.may_last_too_long(step, latest_end(&step.step, self.earliest + after));
        }
        match &step.step {
            Step::StartWorkload(name) => self.start_workload(name, step),
            Step::Command(Command::RedisCli(cli)) => self.redis_cli(cli, step),
            Step::Pattern(_) => self.now(step),
            _ => self.unclear(step),
        }
    }

    /// What a step does or undoes at some time, nothing is certain of any more.
    fn unclear(&mut self, step: &PlannedStep) {
        match &step.step {
            Step::Process(_, nodes) if !step.has_names => {
                nodes.iter().for_each(|node| self.status[node.index()] = KnownStatus::Unclear);
            }
            Step::RestartAt(node, _) if !step.has_names => {
                self.status[node.index()] = KnownStatus::Unclear;
            }
            Step::Process(..) | Step::RestartAt(..) => self.status.fill(KnownStatus::Unclear),
            Step::Disturb(_) => self.anything_may_be_broken(),
            _ => {}
        }
    }

    fn now(&mut self, step: &PlannedStep) {
        match &step.step {
            // The nodes of these are not known yet.
            Step::Process(..) | Step::RestartAt(..) | Step::Command(Command::Server(_))
                if step.has_names =>
            {
                self.status.fill(KnownStatus::Unclear);
            }
            Step::Expect(_) | Step::WaitUntil(..) | Step::Log(_) if step.has_names => {}
            Step::Send(inquiry)
            | Step::Listen(inquiry)
            | Step::ExpectReply(inquiry)
            | Step::WaitReply(inquiry, _)
                if step.has_names =>
            {
                self.mind(inquiry.command_at(0));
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
                self.somebody_listens = true;
            }
            Step::ExpectHeard(_) | Step::WaitHeard(..) => {
                if !self.somebody_listens {
                    self.complain(
                        "no client is listening",
                        step,
                        "there is no `listen` step before this one",
                    );
                }
            }
            Step::StartWorkload(name) => self.start_workload(name, step),
            Step::StopWorkload(name) => self.stop_workload(name, step),
            Step::ExpectWorkload(name, asked) => self.expect_workload(name, *asked, step),
            Step::Pattern(Pattern::Random(_)) => {
                if self.roster.len() < 2 {
                    let label = "there is only one node";
                    self.complain("these partitions change nothing", step, label);
                }
            }
            // Of all nodes, those that were never started have nothing to show.
            Step::Log(nodes) if nodes.len() == self.roster.len() => {
                self.somebody_must_have_run(step);
            }
            Step::Log(nodes) => {
                for &node in nodes {
                    self.must_have_run(node, step);
                }
            }
            Step::WaitForTool(_) => {
                if self.background.take().is_none() {
                    let message = "no redis-cli is running in the background";
                    let label = "there is nothing to wait for";
                    let mistake = Diagnostic::new(message, step.span.clone(), label);
                    self.mistakes.push(mistake.hint("start one: `in background: redis-cli …`"));
                }
            }
            Step::Disturb(faults) => self.faults(faults, step),
            Step::Let(_, Nameable::Number(node, _)) => {
                self.must_be_member(*node, "it knows of no cluster", step);
            }
            Step::Command(_)
            | Step::Wait(_)
            | Step::Upgrade(..)
            | Step::Pattern(_)
            | Step::Let(..)
            | Step::ExpectInvariants(_)
            | Step::Note(_)
            | Step::Ask => {}
        }
    }

    fn nothing_is_left_behind(&mut self) {
        if let Some(span) = self.background.take() {
            let message = "nothing waits for this redis-cli";
            let mistake = Diagnostic::new(message, span, "the script may end before it does");
            self.mistakes.push(mistake.hint("wait for it: `wait for redis-cli`"));
        }
    }

    fn process(&mut self, action: ProcessAction, node: NodeNo, step: &PlannedStep) {
        let here = step.span.clone();
        if let Some((problem, because)) = impossible(action, &self.status[node.index()]) {
            let (message, label) =
                (format!("node {} {problem}", self.roster.name(node)), "this cannot be done");
            let mut mistake = match self.status[node.index()] {
                KnownStatus::NeverStarted => self.never_started(node, step, label),
                _ => Diagnostic::new(message, here.clone(), label),
            };
            mistake.context.extend(because.map(|span| (span, "because of this step".to_owned())));
            self.mistakes.push(mistake);
        }
        let is_paused = matches!(self.status[node.index()], KnownStatus::Paused(_));
        self.status[node.index()] = match action {
            // It takes the signal when it goes on.
            ProcessAction::Stop if is_paused => KnownStatus::Unclear,
            ProcessAction::Start | ProcessAction::Restart => KnownStatus::Runs(Some(here)),
            ProcessAction::Resume => KnownStatus::Runs(Some(here)),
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
            Manner::Direct(Some(node)) if !step.has_names => self.must_have_run(node, step),
            Manner::Direct(_) => self.somebody_must_have_run(step),
            _ => {}
        }
        let asks = self.certainly_asks(cli);
        self.mistakes.extend(prompts::check(cli, step, asks).err());
        for line in cli.typed.iter().filter(|_| cli.is_session()) {
            let words = split_args(line.text.as_bytes()).unwrap_or_default();
            let is_number = |word: &Vec<u8>| word.iter().all(u8::is_ascii_digit);
            let command = words.iter().find(|word| !is_number(word));
            let name = command.map(|word| String::from_utf8_lossy(word));
            let checked = name.map_or(Ok(()), |name| check_name(&name, line.span.clone()));
            self.mistakes.extend(checked.err());
        }
        if cli.manner == Manner::Background
            && let Some(other) = self.background.replace(step.span.clone())
        {
            let message = "a redis-cli is already running in the background";
            let mistake = Diagnostic::new(message, step.span.clone(), "this is the second");
            let mistake = mistake.see(other, "this is the first");
            self.mistakes.push(mistake.hint("wait for the first: `wait for redis-cli`"));
        }
        let typed = cli.typed.iter().map(|line| &line.text);
        self.mind(cli.words.iter().chain(typed));
    }

    /// Commands may end processes.
    fn mind(&mut self, mut words: impl Iterator<Item = impl AsRef<str>>) {
        let fatal = |text: &dyn AsRef<str>| {
            let text = text.as_ref().to_ascii_lowercase();
            text.contains("shutdown") || text.contains("debug")
        };
        if words.any(|text| fatal(&text)) {
            for status in &mut self.status {
                if matches!(status, KnownStatus::Runs(_)) {
                    *status = KnownStatus::Unclear;
                }
            }
        }
    }

    /// Complains about a condition that is about a process which nothing has started.
    fn condition(&mut self, condition: &Condition, step: &PlannedStep) {
        match condition {
            Condition::Not(inner) => self.condition(inner, step),
            Condition::Each(each) => each.iter().for_each(|(_, inner)| self.condition(inner, step)),
            Condition::Cluster(_)
            | Condition::NodesAgree
            | Condition::EpochsDiffer
            | Condition::Every(_)
            | Condition::RangeOwner(.., None)
            | Condition::SlotOwner(_, None) => self.somebody_must_have_run(step),
            Condition::All(parts) => parts.iter().for_each(|part| self.condition(part, step)),
            Condition::SlotOwner(_, Some(owner)) | Condition::RangeOwner(.., Some(owner)) => {
                self.must_be_member(*owner, "it owns no slots", step);
                self.somebody_must_have_run(step);
            }
            Condition::Running(_, false) | Condition::Output(_) => {}
            Condition::Sees(node, other, sight) => {
                self.must_be_member(*node, "it knows of no cluster", step);
                if *sight != Sight::Unknown {
                    self.must_be_member(*other, "no node of the cluster knows of it", step);
                }
                self.must_have_run(*node, step);
            }
            Condition::State(node, _) | Condition::Knows(node, _) | Condition::Field(node, ..) => {
                self.must_be_member(*node, "it knows of no cluster", step);
                self.must_have_run(*node, step);
            }
            Condition::Running(node, true) | Condition::Key(node, ..) => {
                self.must_have_run(*node, step);
            }
        }
    }

    /// Complains about commands for processes that nothing has started, and takes into account that
    /// they may end processes.
    fn inquiry(&mut self, inquiry: &Inquiry, step: &PlannedStep) {
        match &inquiry.asked {
            Asked::Running => self.somebody_must_have_run(step),
            Asked::Cluster(node) => self.must_have_run(*node, step),
            Asked::Nodes(nodes) => nodes.iter().for_each(|&node| self.must_have_run(node, step)),
        }
        self.mind(inquiry.command_at(0));
    }

    fn must_be_member(&mut self, node: NodeNo, label: &str, step: &PlannedStep) {
        if !self.roster.is_member(node) {
            let message = format!("{} is not in cluster mode", self.roster.name(node));
            self.complain(message, step, label);
        }
    }

    fn somebody_must_have_run(&mut self, step: &PlannedStep) {
        if self.status.iter().all(|status| *status == KnownStatus::NeverStarted) {
            let message = "no node was started yet";
            let mistake = Diagnostic::new(message, step.span.clone(), "no node can answer")
                .about(Topic::NeverStarted);
            self.mistakes.push(mistake.hint(
                "start nodes first: `start all`; a `[cluster]` with `formed = true` runs from the beginning",
            ));
        }
    }

    fn must_have_run(&mut self, node: NodeNo, step: &PlannedStep) {
        if self.status[node.index()] == KnownStatus::NeverStarted {
            self.mistakes.push(self.never_started(node, step, "it cannot answer"));
        }
    }

    fn never_started(&self, node: NodeNo, step: &PlannedStep, label: &str) -> Diagnostic {
        let name = self.roster.name(node);
        let message = format!("node {name} was never started");
        let hint = match self.formed {
            0 => format!(
                "start it first: `start {name}`; a `[cluster]` with `formed = true` runs from the beginning"
            ),
            _ => format!("start it first: `start {name}`"),
        };
        Diagnostic::new(message, step.span.clone(), label).hint(hint).about(Topic::NeverStarted)
    }
}

/// Why something cannot be done to a process, and the step that it is because of.
fn impossible(
    action: ProcessAction,
    status: &KnownStatus,
) -> Option<(&'static str, Option<Bytes>)> {
    match (action, status) {
        // A machine can be started anew whatever has become of its server.
        (ProcessAction::Restart | ProcessAction::Reboot, _) | (_, KnownStatus::Unclear) => None,
        (ProcessAction::Start, KnownStatus::Runs(since)) => {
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
        (ProcessAction::Resume, KnownStatus::Runs(since)) => Some(("is not paused", since.clone())),
        _ => None,
    }
}
