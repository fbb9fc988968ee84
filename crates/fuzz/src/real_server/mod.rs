//! Runs a campaign's test cases on a real server, on virtual time, instead of the model.

mod findings;

use crate::trial::active_case::with_active_case;
pub(crate) use crate::trial::server_evidence::ServerEvidence;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use rayon::prelude::*;
use serde::{Deserialize, Serialize};

use crate::campaign::Campaign;
use crate::campaign::stats::CampaignStats;
use crate::faults::kind::{FaultKind, FaultKindSet};
use crate::model_check::outcome::ObservedOutcome;
use crate::profile::Profile;
use crate::trial::coverage::CoverageCounter;
use crate::trial::differences::DifferenceNames;
use crate::trial::promise::PromiseLog;
use crate::trial::signature::Signature;
use crate::trial::{self, TrialResult};
use sim_core::Seed;
use sim_engine::Stats;
use sim_runner::{Ending, Options, Sink, Summary, cancellation};
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;
use sim_servers::virtual_time::{self, RunError, ServerRun, Servers};

/// When the run of a test case ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CaseEnd {
    /// As soon as the cluster has settled.
    Quiescent,
    /// When the whole script has run.
    AfterScript,
}

/// A server program on which test cases are run.
#[derive(Debug, Clone)]
pub struct FuzzedServer {
    servers: Servers,
    identity: ServerIdentity,
    host_problem: Arc<OnceLock<String>>,
}

/// Identifies a build of a server, regardless of its path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ServerIdentity {
    /// The product and its version, such as `Valkey 9.1.2`.
    #[serde(rename = "title")]
    label: String,
    /// A hash of the program's file and of its output for `--version`.
    hash: String,
}

impl std::fmt::Display for ServerIdentity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} (hash {})", self.label, self.hash)
    }
}

/// The reason why a test case has no result.
#[derive(Debug, thiserror::Error)]
pub enum IncompleteRun {
    #[error(transparent)]
    Driver(#[from] RunError),
    /// The script did not reach its expectations.
    #[error("{0}")]
    Script(String),
    #[error("the run was cancelled")]
    Cancelled,
}

impl FuzzedServer {
    /// The faults that are not generated. The first three need the model's internals, an upgrade
    /// needs a second program, and some servers deliberately panic on a corrupt nodes.conf.
    pub const UNSUPPORTED_FAULTS: [FaultKind; 5] = [
        FaultKind::LoseMessage,
        FaultKind::HoldMessage,
        FaultKind::CrashPoint,
        FaultKind::Upgrade,
        FaultKind::TearConfig,
    ];

    /// Identifies a program.
    ///
    /// # Errors
    /// Fails if the program is not a server that can run on virtual time.
    pub fn probe(path: &Path) -> Result<FuzzedServer, RunError> {
        Servers::single(path).map(FuzzedServer::new)
    }

    #[must_use]
    pub fn new(servers: Servers) -> FuzzedServer {
        let hash = format!("{:016x}", servers.default_hash());
        let identity = ServerIdentity { label: servers.default_title(), hash };
        FuzzedServer { servers, identity, host_problem: Arc::default() }
    }

    #[must_use]
    pub(crate) fn identity(&self) -> &ServerIdentity {
        &self.identity
    }

    #[must_use]
    pub fn servers(&self) -> &Servers {
        &self.servers
    }

    /// Returns the first error that the host has caused, such as a full disk. The results since the
    /// previous call are then no evidence about the server, and must be discarded.
    #[must_use]
    pub fn host_problem(&self) -> Option<&str> {
        self.host_problem.get().map(String::as_str)
    }

    fn record_host_error(&self, error: &RunError) {
        if error.is_host_problem() {
            self.host_problem.get_or_init(|| error.to_string());
        }
    }

    /// Runs a scenario as `sim run --check` does.
    pub(crate) fn run_as_written(
        &self,
        plan: &Plan,
        sink: &mut dyn Sink,
    ) -> Result<ServerRun, IncompleteRun> {
        let options = Options { judged: true, ..Options::default() };
        let run = virtual_time::run(plan, &self.servers, &options, sink)
            .inspect_err(|error| self.record_host_error(error))?;
        if run.summary.ending == Ending::CANCELLED {
            return Err(IncompleteRun::Cancelled);
        }
        Ok(run)
    }

    /// Runs a random scenario for its outcome.
    pub(crate) fn outcome(
        &self,
        plan: &Plan,
    ) -> Result<(ObservedOutcome, ServerRun), IncompleteRun> {
        let (outcome, run) = ObservedOutcome::of_servers(plan, &self.servers, &Options::default())
            .inspect_err(|error| self.record_host_error(error))?;
        if run.summary.ending == Ending::CANCELLED {
            return Err(IncompleteRun::Cancelled);
        }
        Ok((outcome, run))
    }

    /// Selects the server's version and disables the unsupported faults.
    pub fn restrict_profile(&self, profile: &mut Profile) {
        profile.version = Some(self.servers.version());
        for kind in FuzzedServer::UNSUPPORTED_FAULTS {
            profile.set_weight(kind, 0);
        }
    }

    /// Like [`Campaign::run`]. Runs that cannot be completed are listed in [`CampaignStats::incomplete_cases`],
    /// and so are those that are cancelled.
    ///
    /// # Errors
    /// Fails if a generated test case is invalid, which indicates a bug in the generator.
    pub fn run_cases(
        &self,
        campaign: &Campaign,
        seeds: Vec<Seed>,
    ) -> Result<CampaignStats, Box<Rejected>> {
        let case_stats = seeds
            .into_par_iter()
            .with_max_len(1)
            .map(|seed| with_active_case(Some(seed), || self.run_one(campaign, seed)));
        case_stats.try_reduce(CampaignStats::default, |mut total, stats| {
            total.merge(&stats);
            Ok(total)
        })
    }

    fn run_one(&self, campaign: &Campaign, seed: Seed) -> Result<CampaignStats, Box<Rejected>> {
        // Load the text, so that the run is exactly that of `sim run`.
        let file = campaign.generate_case(seed);
        let plan = trial::load(&file)?;

        let mut stats = CampaignStats::default();
        match self.run_case(&plan, CaseEnd::Quiescent) {
            Ok(result) => stats = campaign.case_stats(seed, FaultKindSet::of(&file), &result),
            Err(error) => stats.add_incomplete(seed, error.to_string()),
        }
        Ok(stats)
    }

    /// Runs a test case.
    ///
    /// # Errors
    /// Fails if a server hangs or does not start, or if the script does not finish.
    pub(crate) fn run_case(&self, plan: &Plan, end: CaseEnd) -> Result<TrialResult, IncompleteRun> {
        if cancellation::is_cancelled() {
            return Err(IncompleteRun::Cancelled);
        }

        // Promises, which are the user's `expect` steps, must see the same state as in `sim run`,
        // so their runs never end early.
        let ends_when_quiescent = end == CaseEnd::Quiescent && !trial::has_promises(plan);
        let options =
            Options { judged: true, ends_at_rest: ends_when_quiescent, ..Options::default() };

        // The plan is rerun after each broken promise, so the last run gets furthest.
        let mut last_run = None;
        let mut promises = PromiseLog::new(plan);
        let mut violations = trial::broken_promises(plan, |variant| {
            let run =
                virtual_time::run_variant(variant, plan, &self.servers, &options, &mut promises)
                    .inspect_err(|error| self.record_host_error(error));
            let summary = match &run {
                Ok(finished) if finished.crash_site.is_none() => finished.summary.clone(),
                _ => undecided_summary(),
            };
            last_run =
                Some(run.map(|run| (run.summary, run.report, run.crash_site, run.decisions)));
            summary
        });
        let (summary, report, crash_site, decisions) =
            last_run.expect("the plan runs at least once")?;
        let report = report.unwrap_or_default();

        if let Some(site) = crash_site {
            // Any other violation may be a consequence of the crash.
            violations = BTreeSet::from([Signature::of_crash(&site)]);
        } else {
            check_completed(&summary, &violations)?;
            violations.extend(report.violations().map(Signature::of));
        }
        Ok(TrialResult {
            ending: summary.ending,
            violations,
            report,
            coverage: CoverageCounter::of(&decisions),
            passed_expectations: promises.passed_promises(summary.ending),
            differences: DifferenceNames::default(),
        })
    }

    /// Returns the number of `runs` with consecutive seeds that violate the invariant or the
    /// promise of `target`. Returns `None` if no run had the evidence to decide that.
    ///
    /// # Errors
    /// Fails if a run cannot be completed.
    pub fn try_count_reproductions(
        &self,
        plan: &Plan,
        target: &Signature,
        runs: usize,
    ) -> Result<Option<usize>, IncompleteRun> {
        let mut plan = plan.clone();

        let mut count = 0;
        let mut has_evidence = false;
        for _ in 0..runs {
            let result = self.run_case(&plan, CaseEnd::Quiescent)?;
            let is_reproduced = result.violations.iter().any(|signature| {
                signature.invariant == target.invariant && signature.promise() == target.promise()
            });
            if is_reproduced {
                count += 1;
            }
            has_evidence |= is_reproduced || !result.report.lacks_evidence(target.invariant);
            plan.header.seed.0 = plan.header.seed.0.wrapping_add(1);
        }
        Ok(has_evidence.then_some(count))
    }
}

/// Returns the summary for a run that decides no promise, because of an error or a crash.
fn undecided_summary() -> Summary {
    Summary { ending: Ending::Unheard, failure: None, stats: Stats::default(), fingerprint: 0 }
}

/// Fails if a run was cancelled, or stopped for another reason than a broken promise.
fn check_completed(
    summary: &Summary,
    broken_promises: &BTreeSet<Signature>,
) -> Result<(), IncompleteRun> {
    if summary.ending == Ending::Unheard {
        return Err(IncompleteRun::Cancelled);
    }

    let stopped_at_promise = summary.ending == Ending::Unexpected && !broken_promises.is_empty();
    match &summary.failure {
        Some(failure) if !stopped_at_promise => Err(IncompleteRun::Script(failure.message.clone())),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_faults_are_supported(seeds: u64) {
        for version in ["redis-8.10", "valkey-9.1"] {
            let mut profile = Profile::default();
            profile.version = Some(version);
            for kind in FuzzedServer::UNSUPPORTED_FAULTS {
                profile.set_weight(kind, 0);
            }
            let campaign = Campaign { profile, base: None };
            for seed in (0..seeds).map(Seed) {
                let kinds = FaultKindSet::of(&campaign.generate_case(seed));
                let unsupported =
                    kinds.iter().find(|it| FuzzedServer::UNSUPPORTED_FAULTS.contains(it));
                assert_eq!(unsupported, None, "{version}, {seed:?}");
            }
        }
    }

    #[test]
    fn no_test_case_contains_an_unsupported_fault() {
        check_faults_are_supported(5);
    }

    #[test]
    #[ignore = "slow"]
    fn no_test_case_contains_an_unsupported_fault_with_many_seeds() {
        check_faults_are_supported(100);
    }
}
