//! Decides whether a candidate still shows the original failure.

use crate::causes::injected::InjectedBugs;
use crate::faults::kind::FaultKind;
use crate::shrink::candidate::{ParsedCase, ParsedStep};
use crate::shrink::idle;
use crate::shrink::promise::PromiseGuard;
use crate::trial;
use crate::trial::signature::Signature;
use sim_core::{Span, Time};
use sim_engine::Invariant;
use sim_runner::Options;
use sim_scenario::ScenarioFile;
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;

/// How long a candidate may run past the time of the violation. Most candidates pass, so stopping
/// them early saves a lot of time.
const DEADLINE_SLACK: Span = Span::secs(3);

/// The condition that a search preserves.
pub(super) trait ShrinkCondition: Sync {
    type Failure: Send + Sync;

    /// Returns false if `candidate` can be rejected without running it.
    fn allows(&self, _candidate: &ParsedCase, _current: &ParsedCase) -> bool {
        true
    }

    /// Changes a candidate that has been allowed, before it runs.
    fn adjust(&self, _candidate: &mut ParsedCase) {}

    /// Returns the failure of a candidate if it may replace the test case with the `current` one.
    fn check(
        &self,
        candidate: &ParsedCase,
        plan: &Plan,
        current: &Self::Failure,
    ) -> Option<Self::Failure>;
}

/// The time at which a test case fails. A promise has none.
#[derive(Clone, Default)]
pub(super) struct CaseFailure {
    /// The time from the start of the script to the violation.
    pub(super) offset: Option<Span>,
    /// The time by which a similar test case shows the violation, if that is known.
    deadline: Option<Time>,
}

impl CaseFailure {
    /// Runs `plan` until it violates the invariant `target`.
    fn of(plan: &Plan, target: &Signature, options: &Options) -> Option<CaseFailure> {
        let finished = trial::run_until(plan, options, &|report| target.find_in(report).is_some());
        let at = target.find_in(finished.report.as_ref()?)?.at;

        // Lost writes only count once the cluster has settled.
        let needs_audit =
            target.violates(Invariant::Durability) || target.violates(Invariant::SingleOwner);
        Some(CaseFailure {
            offset: Some(at.max(finished.began).since(finished.began)),
            deadline: if needs_audit { None } else { Some(at + DEADLINE_SLACK) },
        })
    }
}

/// How long a candidate runs if it does not fail, from the cheapest to the most exact.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RunLength {
    UntilDeadline,
    UntilQuiescent,
    Full,
}

impl RunLength {
    fn options(self, deadline: Option<Time>) -> Options {
        match self {
            RunLength::UntilDeadline => Options { until: deadline, ..trial::early_exit_options() },
            RunLength::UntilQuiescent => trial::early_exit_options(),
            RunLength::Full => trial::full_run_options(),
        }
    }
}

pub(super) struct ShrinkGoal<'a> {
    pub(super) target: &'a Signature,
    pub(super) run_length: RunLength,
    pub(super) node_timeout: Span,
    /// The extra conditions that apply if the target is a promise.
    guard: Option<PromiseGuard<'a>>,
    /// The bugs without which a candidate must pass.
    required_bugs: Option<&'a InjectedBugs>,
}

impl<'a> ShrinkGoal<'a> {
    /// Returns `None` unless `plan` violates `target`.
    pub(super) fn new(
        plan: &Plan,
        target: &'a Signature,
        run_length: RunLength,
        required_bugs: Option<&'a InjectedBugs>,
    ) -> Option<(ShrinkGoal<'a>, CaseFailure)> {
        let options = run_length.options(None);
        let node_timeout = plan.longest_node_timeout();
        let goal = ShrinkGoal { target, run_length, node_timeout, guard: None, required_bugs };
        if target.promise().is_none() {
            return Some((goal, CaseFailure::of(plan, target, &options)?));
        }
        let guard = Some(PromiseGuard::of(plan, target, &options)?);
        Some((ShrinkGoal { guard, ..goal }, CaseFailure::default()))
    }

    /// Returns false if `plan` also fails without the required bugs.
    pub(super) fn needs_bugs(&self, plan: &Plan) -> bool {
        self.required_bugs
            .is_none_or(|bugs| !trial::violates(&bugs.removed_from(plan), self.target))
    }
}

impl ShrinkCondition for ShrinkGoal<'_> {
    type Failure = CaseFailure;

    fn check(
        &self,
        candidate: &ParsedCase,
        plan: &Plan,
        current: &CaseFailure,
    ) -> Option<CaseFailure> {
        let options = self.run_length.options(current.deadline);
        let failure = match &self.guard {
            Some(guard) => {
                guard.accepts(&candidate.settings, plan, &options).then(CaseFailure::default)?
            }
            None => CaseFailure::of(plan, self.target, &options)?,
        };
        self.needs_bugs(plan).then_some(failure)
    }
}

/// The parts of a scenario that may change under a predicate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ShrinkScope {
    /// The steps before the ending, the nodes and the settings.
    Script,
    /// The same for a generated schedule of delayed faults, and also its idle time. Its waits stay,
    /// because the clients and the checks depend on them.
    Schedule,
    /// Only faults are removed.
    Faults,
}

impl ShrinkScope {
    pub(crate) fn of(target: &Signature) -> ShrinkScope {
        // An `expect` step can fail trivially if anything but a fault is removed.
        if target.promise().is_some() && !target.is_crash() {
            return ShrinkScope::Faults;
        }
        ShrinkScope::Schedule
    }
}

/// A condition that the caller decides, for example by running real servers.
pub(super) struct PredicateGoal<'a> {
    pub(super) scope: ShrinkScope,
    pub(super) accepts: &'a (dyn Fn(&ScenarioFile) -> bool + Sync),
}

impl ShrinkCondition for PredicateGoal<'_> {
    type Failure = ();

    fn allows(&self, candidate: &ParsedCase, current: &ParsedCase) -> bool {
        // The default policy may lose writes, so a loss would no longer look like a bug.
        let sets = |case: &ParsedCase, name| {
            case.settings.config.0.iter().any(|directive| directive.is(name))
        };
        let drops_fsync_policy = sets(current, "appendfsync") && !sets(candidate, "appendfsync");
        if drops_fsync_policy && sets(candidate, "appendonly") {
            return false;
        }

        let is_required = |step: &&ParsedStep| match self.scope {
            ShrinkScope::Script => false,
            ShrinkScope::Schedule => matches!(step.step(), Some(Step::Wait(_))),
            ShrinkScope::Faults => step.entry.as_ref().and_then(FaultKind::of_entry).is_none(),
        };
        candidate.steps.iter().filter(is_required).count()
            == current.steps.iter().filter(is_required).count()
    }

    fn check(&self, candidate: &ParsedCase, _: &Plan, (): &()) -> Option<()> {
        (self.accepts)(&candidate.file()).then_some(())
    }
}

/// A condition on a generated schedule, from which only delayed steps may be removed.
pub(super) struct ScheduleGoal<'a> {
    /// The longest gap to keep after a fault starts or ends.
    pub(super) gap_max: Span,
    pub(super) accepts: &'a (dyn Fn(&Plan) -> bool + Sync),
}

impl ShrinkCondition for ScheduleGoal<'_> {
    type Failure = ();

    fn allows(&self, candidate: &ParsedCase, current: &ParsedCase) -> bool {
        let immediate_steps =
            |case: &ParsedCase| case.steps.iter().filter(|step| step.delay().is_none()).count();
        immediate_steps(candidate) == immediate_steps(current)
    }

    fn adjust(&self, candidate: &mut ParsedCase) {
        *candidate = idle::with_short_wait_for_faults(candidate, self.gap_max);
    }

    fn check(&self, _: &ParsedCase, plan: &Plan, (): &()) -> Option<()> {
        (self.accepts)(plan).then_some(())
    }
}
