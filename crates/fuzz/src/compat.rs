//! Released methods that have since been renamed, or that take a callback instead of a
//! [`CancellationToken`]. Only tests call them.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use sim_runner::runner::cancellation::CancellationToken;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::file::ScenarioFile;
use sim_scenario::plan::Plan;
use sim_store::renamed_methods;
use sim_store::rng::Seed;
use sim_store::rules::Version;

use crate::campaign::dedup::{self, Postponed};
use crate::campaign::tally::Tally;
use crate::campaign::{Campaign, Finding, ShrinkCache, ShrinkProgress};
use crate::causes::known::Weakness;
use crate::causes::{RuleChange, ViolationCause};
use crate::faults::kind::{FaultKind, FaultSource};
use crate::on_server::{CaseEnd, FuzzedServer, IncompleteRun};
use crate::remedy::RemedyReport;
use crate::shrink::Shrunk;
use crate::trial::TrialResult;
use crate::trial::signature::Signature;

const POLL_INTERVAL: Duration = Duration::from_millis(1);

type IsCancelled<'a> = &'a (dyn Fn() -> bool + Sync);

/// Calls `work` with a token that is cancelled once the callback returns true.
fn with_token<T>(is_cancelled: IsCancelled<'_>, work: impl FnOnce(&CancellationToken) -> T) -> T {
    let token = &CancellationToken::default();
    if is_cancelled() {
        token.cancel();
    }

    thread::scope(|scope| {
        // Dropping the sender ends the thread, even after a panic.
        let (_sender, receiver) = mpsc::channel::<()>();
        scope.spawn(move || {
            while receiver.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if is_cancelled() {
                    token.cancel();
                }
            }
        });
        work(token)
    })
}

/// Returns a pool as large as the current one, whose other work a token must not cancel.
fn private_pool() -> rayon::ThreadPool {
    let builder = rayon::ThreadPoolBuilder::new().num_threads(rayon::current_num_threads());
    builder.build().expect("the worker threads start")
}

impl FuzzedServer {
    #[doc(hidden)]
    pub fn run(
        &self,
        campaign: &Campaign,
        seeds: Vec<Seed>,
        is_cancelled: IsCancelled<'_>,
    ) -> Result<Tally, Box<Rejected>> {
        with_token(is_cancelled, |token| {
            token.apply_in(&private_pool(), || self.run_cases(campaign, seeds))
        })
    }

    #[doc(hidden)]
    pub fn judge(
        &self,
        plan: &Plan,
        ends_at_rest: bool,
        is_cancelled: IsCancelled<'_>,
    ) -> Result<TrialResult, IncompleteRun> {
        let end = if ends_at_rest { CaseEnd::AtRest } else { CaseEnd::AfterScript };
        with_token(is_cancelled, |token| token.apply(|| self.judge_case(plan, end)))
    }

    #[doc(hidden)]
    pub fn shrink(
        &self,
        file: &ScenarioFile,
        target: &Signature,
        is_cancelled: IsCancelled<'_>,
    ) -> Option<Shrunk> {
        with_token(is_cancelled, |token| {
            let shrunk = token.apply_in(&private_pool(), || self.shrink_case(file, target));
            if token.is_cancelled() { None } else { shrunk }
        })
    }

    #[doc(hidden)]
    pub fn findings(
        &self,
        campaign: &Campaign,
        tally: &Tally,
        cache: &mut ShrinkCache,
        should_continue: impl Fn(ShrinkProgress) -> bool,
        is_cancelled: IsCancelled<'_>,
    ) -> Vec<Finding> {
        // `should_continue` cannot be sent to another thread, so only the shrinking gets the token.
        let must_stop = || is_cancelled() || self.host_problem().is_some();
        let shrink = |seed, target: &Signature| {
            let shrunk = self.shrink(&campaign.plan(seed), target, is_cancelled);
            if must_stop() { Err(Postponed) } else { Ok(shrunk) }
        };
        dedup::findings(tally, cache, &|_| true, &shrink, &|next| {
            should_continue(next) && !must_stop()
        })
    }
}

pub use crate::campaign::{effects, search, tally};
pub use crate::causes::{catalogue, known, triage};
pub use crate::faults::kind;
#[cfg(all(feature = "servers", unix))]
pub use crate::model_check as differential;
pub use crate::trial::{coverage, harm};
pub use crate::{baseline as comparison, causes as cause};

impl Campaign {
    #[doc(hidden)]
    pub fn find_remedy(
        &self,
        tally: &Tally,
        finding: &Finding,
        first_unused_seed: Seed,
        is_cancelled: IsCancelled<'_>,
    ) -> RemedyReport {
        with_token(is_cancelled, |token| {
            self.search_remedy(tally, std::slice::from_ref(finding), first_unused_seed, token)
        })
    }

    renamed_methods! {
        fn cut_down(self: &Self, tally: &Tally, cache: &mut ShrinkCache, should_continue: impl Fn(ShrinkProgress) -> bool) -> Vec<Finding> = findings_with_progress;
    }
}

impl FaultKind {
    renamed_methods! {
        fn doer(self: Self) -> FaultSource = source;
        fn sentence(self: Self) -> &'static str = description;
        fn usual_weight(self: Self) -> u32 = default_weight;
    }
}

impl Finding {
    renamed_methods! { fn breaks(self: &Self, signature: &Signature) -> bool = covers; }
}

impl RuleChange {
    renamed_methods! { fn remedies(version: Version) -> Vec<RuleChange> = fixes; }
}

impl ShrinkCache {
    renamed_methods! { fn begin_anew(self: &mut Self) = reset_findings; }
}

impl ViolationCause {
    renamed_methods! { fn ends(self: &Self) -> Option<RuleChange> = fix; }
}

impl Weakness {
    renamed_methods! {
        fn that_ends(change: RuleChange) -> Option<&'static Weakness> = fixed_by;
    }

    /// Returns the first protocol limitation that can cause `signature`.
    #[doc(hidden)]
    #[must_use]
    pub fn that_breaks(signature: &Signature) -> Option<&'static Weakness> {
        let property = sim_engine::invariants::violation_property(signature.id());
        Weakness::all()
            .iter()
            .find(|weakness| weakness.ends.is_none() && weakness.can_cause(signature, property))
    }

    /// Returns `None`, because no signature identifies its cause without a trigger.
    #[doc(hidden)]
    #[must_use]
    pub fn that_always_breaks(_: &Signature) -> Option<&'static Weakness> {
        None
    }
}
