//! Decides whether a candidate still shows the original failure.
//!
//! The same signature is not enough. A rare bug could shrink to a common weakness, a known weakness
//! to something that looks new, or a lost shard to one lost write.

use crate::causes::ViolationCause;
use crate::causes::known::{Weakness, with_fixes};
use crate::causes::triage::FailureClass;
use crate::faults::kind::FaultKind;
use crate::shrink::candidate::{ParsedCase, ParsedStep};
use crate::shrink::promise::PromiseGuard;
use crate::trial::signature::Signature;
use crate::trial::{self, LoggedTrial};
use sim_engine::invariants::Invariant;
use sim_scenario::file::ScenarioFile;
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;
use sim_store::time::{Span, Time};

/// How long a candidate may run past the time of the violation. Most candidates pass, so stopping
/// them early saves a lot of time.
const DEADLINE_SLACK: Span = Span::secs(3);

/// The condition that a search preserves.
pub(super) trait Goal: Sync {
    type Failure: Send + Sync;

    /// Returns false if `candidate` can be rejected without running it.
    fn allows(&self, _candidate: &ParsedCase, _current: &ParsedCase) -> bool {
        true
    }

    /// Returns the failure of a candidate if it may replace the test case with the `current` one.
    fn check(
        &self,
        candidate: &ParsedCase,
        plan: &Plan,
        current: &Self::Failure,
    ) -> Option<Self::Failure>;
}

/// The way in which a test case fails.
#[derive(Clone)]
pub(super) struct CaseFailure {
    pub(super) class: FailureClass,
    /// The time from the start of the script to the violation. A promise has none.
    pub(super) offset: Option<Span>,
    /// The time by which a similar test case shows the violation, if that is known.
    deadline: Option<Time>,
}

impl CaseFailure {
    /// Runs `plan`, and returns `None` unless it has violated `target` by the time `until`.
    pub(super) fn of(plan: &Plan, target: &Signature, until: Option<Time>) -> Option<CaseFailure> {
        let LoggedTrial { result, log, began, .. } = trial::judge_and_log(plan, until);
        if !result.broken.contains(target) {
            return None;
        }

        // Lost writes only count once the cluster has settled.
        let needs_audit =
            target.violates(Invariant::Durability) || target.violates(Invariant::SingleOwner);
        let at = target.find_in(&result.report).map(|violation| violation.at);
        Some(CaseFailure {
            class: FailureClass::of_run(plan, target, &result.report, &log),
            offset: at.map(|at| at.max(began).since(began)),
            deadline: if needs_audit { None } else { at.map(|at| at + DEADLINE_SLACK) },
        })
    }
}

enum RequiredCause {
    /// Known triggers occur, but may belong to steps that the violation does not need.
    Undecided,
    /// No known weakness explains the violation.
    New,
    Known(Vec<&'static Weakness>),
}

pub(super) struct ShrinkGoal<'a> {
    pub(super) target: &'a Signature,
    original: FailureClass,
    cause: RequiredCause,
    /// The extra conditions that apply if the target is a promise.
    guard: Option<PromiseGuard<'a>>,
    /// Whether the violation must also show in a run that does not stop early.
    runs_to_the_end: bool,
}

impl<'a> ShrinkGoal<'a> {
    pub(super) fn new(
        plan: &Plan,
        target: &'a Signature,
        failure: &CaseFailure,
        runs_to_the_end: bool,
    ) -> ShrinkGoal<'a> {
        let is_new = is_unexplained(plan, target, failure);
        ShrinkGoal {
            target,
            original: failure.class.clone(),
            cause: if is_new { RequiredCause::New } else { RequiredCause::Undecided },
            guard: PromiseGuard::of(plan, target),
            runs_to_the_end,
        }
    }

    /// Requires all further candidates to have this cause.
    pub(super) fn keep_cause(&mut self, cause: &ViolationCause) {
        self.cause = match cause.weaknesses() {
            [] => RequiredCause::New,
            weaknesses => RequiredCause::Known(weaknesses.to_vec()),
        };
    }

    /// Returns true if the `failure` of the candidate `plan` has the required cause.
    fn has_cause(&self, plan: &Plan, failure: &CaseFailure, current: &CaseFailure) -> bool {
        let weaknesses = match &self.cause {
            RequiredCause::Undecided => return true,
            RequiredCause::New => return is_unexplained(plan, self.target, failure),
            RequiredCause::Known(weaknesses) => weaknesses,
        };

        let triggers = &failure.class.triggers;
        let adds_trigger = !triggers.is_subset(&current.class.triggers);
        let loses_weakness =
            weaknesses.iter().any(|weakness| weakness.triggers.is_disjoint(triggers));
        if adds_trigger || loses_weakness {
            return false;
        }

        // If the weaknesses have fixes, those must still end the violation.
        let has_fix = weaknesses.iter().any(|weakness| weakness.ends.is_some());
        !has_fix || !trial::violates(&with_fixes(plan, weaknesses), self.target)
    }
}

impl Goal for ShrinkGoal<'_> {
    type Failure = CaseFailure;

    fn check(&self, _: &ParsedCase, plan: &Plan, current: &CaseFailure) -> Option<CaseFailure> {
        if self.guard.as_ref().is_some_and(|guard| !guard.accepts(plan)) {
            return None;
        }

        let until = if self.runs_to_the_end { None } else { current.deadline };
        let failure = CaseFailure::of(plan, self.target, until)?;
        if !self.original.admits(&failure.class) || !self.has_cause(plan, &failure, current) {
            return None;
        }

        let must_replay = self.runs_to_the_end && self.guard.is_none();
        if must_replay && !trial::judge_to_the_end(plan).broken.contains(self.target) {
            return None;
        }
        Some(failure)
    }
}

/// Returns true if the violation survives the fixes for all weaknesses that may have caused it,
/// and no other weakness takes their place.
fn is_unexplained(plan: &Plan, target: &Signature, failure: &CaseFailure) -> bool {
    let suspects = Weakness::suspects(plan, target, &failure.class.triggers);
    if suspects.is_empty() {
        return true;
    }
    if suspects.iter().any(|weakness| weakness.ends.is_none()) {
        return false;
    }

    let fixed = with_fixes(plan, &suspects);
    CaseFailure::of(&fixed, target, failure.deadline)
        .is_some_and(|left| left.class.triggers.is_subset(&failure.class.triggers))
}

/// The parts of a scenario that may change under a predicate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ShrinkScope {
    /// The steps before the ending, the nodes and the settings.
    #[cfg_attr(not(all(feature = "servers", unix)), allow(dead_code))]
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

impl Goal for PredicateGoal<'_> {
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
            ShrinkScope::Faults => FaultKind::of(step.text()).is_none(),
        };
        candidate.steps.iter().filter(is_required).count()
            == current.steps.iter().filter(is_required).count()
    }

    fn check(&self, candidate: &ParsedCase, _: &Plan, (): &()) -> Option<()> {
        (self.accepts)(&candidate.file()).then_some(())
    }
}
