//! Reports the progress and the early results of a campaign.

use std::any::Any;
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use crate::campaign::Finding;
use crate::remedy::{PartialRemedy, RemedyReport};
use crate::report::ReplayCache;
use crate::trial::PhaseProgress;
use sim_runner::Stopwatch;

/// A value that is dropped when its activity ends, such as a progress line.
pub type ActivityGuard = Box<dyn Any>;

pub trait CampaignObserver {
    fn begin_activity(&mut self, _activity: CampaignActivity) -> Option<ActivityGuard> {
        None
    }

    /// Receives the first test case that breaks a promise, as soon as it is shrunk.
    fn on_counterexample(&mut self, _first: &Finding, _replays: &ReplayCache) -> io::Result<()> {
        Ok(())
    }

    /// Receives the change that ends the first counterexample of a long campaign.
    fn on_candidate_remedy(&mut self, _candidate: &PartialRemedy) -> io::Result<()> {
        Ok(())
    }

    /// Receives a finding of a long campaign that is new, or worse than those before it.
    fn on_finding(
        &mut self,
        _finding: &Finding,
        _breaks_promise: bool,
        _replays: &ReplayCache,
    ) -> io::Result<()> {
        Ok(())
    }

    fn on_remedy(&mut self, _report: &RemedyReport) -> io::Result<()> {
        Ok(())
    }
}

/// An observer that ignores everything.
pub struct NullObserver;

impl CampaignObserver for NullObserver {}

/// Work that may take long. Another thread can read its progress meanwhile.
pub enum CampaignActivity {
    Searching(Arc<SearchProgress>),
    Shrinking(Arc<PhaseProgress>),
    ShrinkingCounterexample,
    ShrinkingExamples(Arc<PhaseProgress>),
    TestingRemedies(Arc<PhaseProgress>),
    SearchingScript(Arc<PhaseProgress>),
    RerunningFindings(Arc<PhaseProgress>),
}

/// The progress of the search, over all of its rounds.
pub struct SearchProgress {
    pub stopwatch: Stopwatch,
    /// The time limit of the search.
    pub time_limit: Option<Duration>,
    /// The test cases that the campaign had left when the search began.
    pub total_cases: u64,
    pub finished_cases: AtomicU64,
    /// The number of distinct violations in the whole campaign.
    pub violations: AtomicU64,
}
