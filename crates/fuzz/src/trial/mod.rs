//! Runs a single test case under the invariant checker.

pub mod active_case;
pub(crate) mod change;
pub(crate) mod checkpoint;
mod clients;
pub(crate) mod cluster_state;
pub(crate) mod coverage;
pub(crate) mod differences;
pub(crate) mod early_stop;
pub(crate) mod experiment;
pub(crate) mod find_first;
pub(crate) mod harm;
pub(crate) mod impact;
pub(crate) mod legacy;
pub(crate) mod names;
pub(crate) mod node_history;
mod progress;
pub(crate) mod promise;
pub(crate) mod replay_result;
pub(crate) mod replicas;
pub(crate) mod server_evidence;
pub(crate) mod signature;
pub(crate) mod statistics;
mod wait_harm;

pub use crate::trial::coverage::{BlindSpots, CoveragePoint};
pub use crate::trial::experiment::{Experiment, PairedFailures};
pub use crate::trial::harm::{CaseHarm, HarmCount, HarmKind};
pub use crate::trial::impact::ImpactKind;
pub use crate::trial::progress::PhaseProgress;
pub use crate::trial::promise::broken_promises;
pub use crate::trial::server_evidence::ServerEvidence;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};

pub(crate) use crate::trial::clients::ClientImpact;
use crate::trial::cluster_state::ClusterState;
use crate::trial::coverage::CoverageCounter;
use crate::trial::differences::DifferenceNames;
use crate::trial::node_history::NodeHistories;
use crate::trial::promise::{PromiseLog, failed_step, is_promise};
use crate::trial::signature::Signature;
pub(crate) use crate::trial::wait_harm::{WaitHarm, summary_if_waiting};
use crate::trigger::EventLog;
use sim_analysis::trace::{OutageRecorder, Trace};
use sim_analysis::trial::{Recovery, RunEnd};
use sim_core::{Ids, Time, Timing};
use sim_engine::{
    Downtime, Fault, Invariant, NodeNo, Observer, RecordPayload, Report, Subscription,
    WorkloadSummary, WorldRecord,
};
use sim_node::Notice;
use sim_runner::interpreter::ClusterView;
use sim_runner::{Ending, Finished, Options, Silence, Summary, WorldView, cancellation};
use sim_scenario::ScenarioFile;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;

/// A measure of the fuzzer's work that does not depend on the machine. It never affects a result.
static SIMULATED_EVENTS: AtomicU64 = AtomicU64::new(0);

/// Returns the number of events that the fuzzer has simulated in this process.
#[must_use]
pub fn simulated_events() -> u64 {
    SIMULATED_EVENTS.load(Ordering::Relaxed)
}

pub(crate) fn count_events(summary: &Summary) {
    SIMULATED_EVENTS.fetch_add(summary.stats.events, Ordering::Relaxed);
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrialResult {
    pub(crate) ending: Ending,
    pub violations: BTreeSet<Signature>,
    pub report: Report,
    /// The protocol decisions that the run exercised.
    pub(crate) coverage: CoverageCounter,
    /// The `expect` steps that were checked and held.
    pub(crate) passed_expectations: BTreeSet<String>,
    pub(crate) differences: DifferenceNames,
}

impl TrialResult {
    /// Returns true if a timeout, a limit or an impossible step ended the script.
    pub(crate) fn is_aborted(&self) -> bool {
        matches!(self.ending, Ending::InVain | Ending::Limit | Ending::Impossible)
    }
}

pub(crate) struct LoggedTrial {
    pub(crate) result: TrialResult,
    pub(crate) summary: Summary,
    pub(crate) log: EventLog,
    /// The results of the workloads, if the run has audited them.
    pub(crate) workloads: Vec<WorkloadSummary>,
    /// The time at which the last delayed step is due. In a search of failure domains, that is the
    /// time of the fault.
    pub(crate) schedule_start: Option<Time>,
    /// The time at which the script reached its first delayed step.
    pub(crate) setup_end: Option<Time>,
    /// The downtime on the majority side. It is empty unless the run has recorded the service.
    pub(crate) majority_downtime: Downtime,
    /// The worst outage that WAIT has caused in such a run, after the setup.
    pub(crate) wait_harm: Option<WaitHarm>,
    /// The judgement of such a run, if it ends during an outage or a master has dropped a replica.
    pub(crate) recovery: Recovery,
    /// Whether a path is impaired at the end, or a node has stopped for good or lost its ID since the setup.
    pub(crate) has_lasting_fault: bool,
    /// The time at which a fault last began or ended.
    pub(crate) last_fault_at: Time,
    pub(crate) last_promotion_at: Option<Time>,
    /// Whether a redis-cli has not finished by the end. Only a search of failure domains sets this.
    pub(crate) has_cli_hang: bool,
    /// Empty unless the run has audited the workloads.
    pub(crate) final_state: ClusterState,
}

/// Validates a scenario by serialising and reloading it, so that errors have source locations.
///
/// # Errors
/// Fails if the scenario is invalid.
pub fn load(file: &ScenarioFile) -> Result<Plan, Box<Rejected>> {
    read(&text(file))
}

pub(crate) fn text(file: &ScenarioFile) -> String {
    file.to_toml().unwrap_or_default()
}

pub(crate) fn read(text: &str) -> Result<Plan, Box<Rejected>> {
    sim_scenario::load("plan.toml", text.as_bytes(), &[])
}

pub(crate) fn parse(text: &str) -> Option<ScenarioFile> {
    sim_scenario::parse("plan.toml", text.as_bytes(), &[]).ok()
}

/// Validates the settings of a scenario, ignoring its steps, workloads and lesson.
pub(crate) fn load_nodes(file: &ScenarioFile) -> Option<Plan> {
    let settings = ScenarioFile { workload: Vec::new(), lesson: None, ..file.clone() };
    sim_scenario::load_settings(settings).ok()
}

/// Returns the invariants named by the last `expect invariants` step, or all invariants if there is
/// no such step.
#[must_use]
pub fn expected_invariants(plan: &Plan) -> Vec<Invariant> {
    for planned in plan.steps.iter().rev() {
        if let Step::ExpectInvariants(invariants) = &planned.step {
            return invariants.clone();
        }
    }
    Invariant::ALL.to_vec()
}

/// Runs a test case, stopping early once the cluster is quiescent.
#[must_use]
pub fn run_case(plan: &Plan) -> TrialResult {
    run(plan, &early_exit_options()).result
}

/// Like [`run_case`], but also reports each failed `expect` step as a broken promise.
#[must_use]
pub fn run_case_with_promises(plan: &Plan) -> TrialResult {
    run_case_with_log(plan).result
}

/// Like [`run_case_with_promises`], but also returns the events of the run.
pub(crate) fn run_case_with_log(plan: &Plan) -> LoggedTrial {
    if !has_promises(plan) {
        return run(plan, &early_exit_options());
    }
    check_all_promises(plan, run)
}

/// Like [`run_case_with_log`], but also records the service as a timeline does.
pub(crate) fn run_case_with_service(plan: &Plan) -> LoggedTrial {
    if !has_promises(plan) {
        return run_and_record_service(plan, &early_exit_options());
    }
    check_all_promises(plan, run_and_record_service)
}

/// Like [`run_case_with_service`], but also audits the workloads.
pub(crate) fn run_case_with_audit(plan: &Plan) -> LoggedTrial {
    check_all_promises(plan, run_and_audit)
}

/// Calls `run` as often as it takes to judge every promise.
fn check_all_promises(plan: &Plan, run: impl Fn(&Plan, &Options) -> LoggedTrial) -> LoggedTrial {
    // The plan is rerun after each broken promise, so the last run gets furthest.
    let mut last_trial = None;
    let promises = broken_promises(plan, |plan| {
        let mut trial = run(plan, &early_exit_options());
        let fails_on_state = failed_step(plan, &trial.summary)
            .is_some_and(|failed| matches!(failed.step, Step::Expect(_)));
        // Unless the cluster is known to be stuck, it may still recover in the time that was skipped.
        if fails_on_state && trial.recovery.end != RunEnd::Stuck {
            trial = run(plan, &full_run_options());
        }
        let summary = trial.summary.clone();
        last_trial = Some(trial);
        summary
    });

    let mut trial = last_trial.expect("`broken_promises` runs the plan at least once");
    trial.result.violations.extend(promises);
    trial
}

pub(crate) fn has_promises(plan: &Plan) -> bool {
    plan.steps.iter().any(|planned| is_promise(&planned.step))
}

/// Returns the promise at which `sim run` stops, or else the first violation of an [`expected_invariants`]
/// invariant.
#[must_use]
pub fn first_failure(plan: &Plan) -> Option<Signature> {
    let LoggedTrial { result, summary, .. } = run(plan, &full_run_options());
    if summary.ending == Ending::Unexpected
        && let Some(failed) = failed_step(plan, &summary)
        && is_promise(&failed.step)
    {
        return Some(Signature::of_promise(&failed.text));
    }

    let expected = expected_invariants(plan);
    result
        .violations
        .into_iter()
        .find(|signature| expected.iter().any(|&invariant| signature.violates(invariant)))
}

/// Runs a test case to the end of its script, as `sim run` does.
#[must_use]
pub fn run_case_to_end(plan: &Plan) -> TrialResult {
    run(plan, &full_run_options()).result
}

/// Returns the `targets` that [`run_case`] would report. Stops early once all of them have occurred.
pub(crate) fn triggered_violations(plan: &Plan, targets: &[&Signature]) -> BTreeSet<Signature> {
    // An analysis may have thousands of runs left, and each would still build its cluster.
    if cancellation::is_cancelled() {
        return BTreeSet::new();
    }
    if targets.iter().any(|target| target.promise().is_some()) {
        let mut violations = run_case_with_promises(plan).violations;
        violations.retain(|signature| targets.contains(&signature));
        return violations;
    }

    let should_stop =
        |report: &Report| targets.iter().all(|target| target.find_in(report).is_some());
    let report = run_until(plan, &early_exit_options(), &should_stop).report.unwrap_or_default();
    targets.iter().copied().filter(|target| target.find_in(&report).is_some()).cloned().collect()
}

/// Returns true if running `plan` triggers `target`.
pub(crate) fn violates(plan: &Plan, target: &Signature) -> bool {
    if target.promise().is_some() {
        return promise::find_failing_run(plan, target, &early_exit_options()).is_some();
    }
    !triggered_violations(plan, &[target]).is_empty()
}

/// Like [`violates`], but exactly as `sim run` would report it. The kind of a violation can depend
/// on when the run ends.
pub(crate) fn replay_violates(plan: &Plan, target: &Signature) -> bool {
    if target.promise().is_some() || cancellation::is_cancelled() {
        return violates(plan, target);
    }
    let has_target = |report: &Report| target.find_in(report).is_some();
    run_until(plan, &full_run_options(), &has_target).report.as_ref().is_some_and(has_target)
}

/// Runs a test case until `should_stop` accepts the violations so far.
pub(crate) fn run_until(
    plan: &Plan,
    options: &Options,
    should_stop: &dyn Fn(&Report) -> bool,
) -> Finished {
    let finished = sim_runner::run_until_violation(plan, options, None, should_stop);
    count_events(&finished.summary);
    finished
}

pub(crate) fn full_run_options() -> Options {
    Options { judged: true, without_logs: true, ends_at_rest: false, ..Options::default() }
}

/// Returns the options for a run that ends once the cluster is quiescent.
pub(crate) fn early_exit_options() -> Options {
    Options { ends_at_rest: true, ..full_run_options() }
}

/// Counts the protocol decisions of a run and logs its events.
#[derive(Clone, Default)]
struct TrialObserver {
    coverage: CoverageCounter,
    log: EventLog,
    last_fault_at: Time,
    last_record_at: Time,
    last_promotion_at: Option<Time>,
    has_dropped_replica: bool,
    /// The nodes that have exited and not started again.
    stopped_at: BTreeMap<NodeNo, Time>,
    /// The last time at which a node lost its nodes.conf, which only an operator can repair.
    identity_lost_at: Option<Time>,
    outages: Option<OutageRecorder>,
    histories: Option<NodeHistories>,
}

impl TrialObserver {
    fn with_service(plan: &Plan) -> TrialObserver {
        TrialObserver { outages: Some(OutageRecorder::new(plan)), ..TrialObserver::default() }
    }

    /// Returns the downtime on the majority side, and the judgement of the run.
    fn judge(&self, trace: &Trace<'_>) -> (Downtime, Recovery) {
        let Trace { plan, ended_at: now, .. } = *trace;
        let downtime = trace.service.majority_history().downtime();
        if !downtime.is_ongoing() && !self.has_dropped_replica {
            return (downtime, Recovery::default());
        }

        let mut recovery = Recovery::of(trace, Time::ZERO);
        let mut timers =
            plan.all_configs().map(|config| Timing::new(config.version, config.node_timeout));
        if timers.all(|timing| now.since(self.last_record_at) >= timing.max_idle_interval().span())
        {
            recovery.note_silence();
        }
        (downtime, recovery)
    }
}

impl Observer for TrialObserver {
    fn subscription(&self) -> Subscription {
        let outages = self.outages.iter().map(Observer::subscription);
        let optional = outages.chain(self.histories.iter().map(Observer::subscription));
        optional
            .fold(self.coverage.subscription().union(self.log.subscription()), Subscription::union)
    }

    fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids) {
        self.coverage.record(record, ids);
        self.log.record(record, ids);
        if let Some(outages) = &mut self.outages {
            outages.record(record, ids);
        }
        if let Some(histories) = &mut self.histories {
            histories.record(record, ids);
        }
        self.last_record_at = record.at;
        match record.payload {
            RecordPayload::Fault(fault) => {
                self.last_fault_at = record.at;
                if matches!(fault, Fault::LoseDisk(_) | Fault::LoseConfig(_)) {
                    self.identity_lost_at = Some(record.at);
                }
            }
            RecordPayload::Notice { notice: Notice::OutputLimitExceeded { .. }, .. } => {
                self.has_dropped_replica = true;
            }
            RecordPayload::Notice { notice: Notice::Promoted { .. }, .. } => {
                self.last_promotion_at = Some(record.at);
            }
            RecordPayload::Exited { node, .. } => {
                self.stopped_at.insert(node, record.at);
            }
            RecordPayload::Started { node, .. } => {
                self.stopped_at.remove(&node);
            }
            _ => {}
        }
    }
}

pub(crate) fn run(plan: &Plan, options: &Options) -> LoggedTrial {
    run_with(plan, options, TrialObserver::default(), PromiseLog::new(plan))
}

fn run_and_record_service(plan: &Plan, options: &Options) -> LoggedTrial {
    run_with(plan, options, TrialObserver::with_service(plan), PromiseLog::new(plan))
}

/// Like [`run_and_record_service`], but also audits the workloads.
pub(crate) fn run_and_audit(plan: &Plan, options: &Options) -> LoggedTrial {
    run_with(plan, options, TrialObserver::with_service(plan), PromiseLog::with_audit(plan))
}

fn run_with(
    plan: &Plan,
    options: &Options,
    observer: TrialObserver,
    mut promises: PromiseLog<'_>,
) -> LoggedTrial {
    let observer = Rc::new(RefCell::new(observer));
    let finished =
        sim_runner::run_watched(plan, options, &mut promises, Some(Box::new(Rc::clone(&observer))));
    count_events(&finished.summary);
    build_logged_trial(plan, finished, observer.take(), promises)
}

/// Replays a test case without its checks, and judges it as `sim whatif` does. Its faults begin at `start`.
pub(crate) fn recovery(plan: &Plan, start: Time) -> Recovery {
    let plan = promise::without_checks(plan);
    let trace = Trace::of(&plan, &early_exit_options(), &mut Silence);
    count_events(&trace.summary);
    Recovery::of(&trace, start)
}

fn build_logged_trial(
    plan: &Plan,
    finished: Finished,
    mut observer: TrialObserver,
    mut promises: PromiseLog<'_>,
) -> LoggedTrial {
    let trace = observer.outages.take().map(|recorder| {
        let workloads = std::mem::take(&mut promises.waiting_workloads);
        recorder.into_trace(plan, finished.world.now()).with_workloads(workloads)
    });
    let (majority_downtime, mut recovery) =
        trace.as_ref().map(|trace| observer.judge(trace)).unwrap_or_default();
    let setup_end = promises.setup_end.unwrap_or(Time::ZERO);
    let wait_harm = trace.and_then(|trace| WaitHarm::of(&trace, setup_end));
    recovery.note_restart_loops(finished.restart_loops);
    let TrialObserver {
        coverage,
        log,
        last_fault_at,
        last_promotion_at,
        stopped_at,
        identity_lost_at,
        ..
    } = observer;
    let mut losses = stopped_at.into_values().chain(identity_lost_at);
    let has_lasting_fault = losses.any(|at| Some(at) >= promises.setup_end)
        || WorldView(&finished.world).paths().impaired().next().is_some();
    let report = finished.report.unwrap_or_default();
    let violations = report.violations().map(Signature::of).collect();
    let ending = finished.summary.ending;
    let result = TrialResult {
        ending,
        violations,
        report,
        coverage,
        passed_expectations: promises.passed_promises(ending),
        differences: DifferenceNames::of(plan, &finished.world),
    };
    let final_state = if promises.should_audit {
        ClusterState::of(&finished.world)
    } else {
        ClusterState::default()
    };
    LoggedTrial {
        result,
        summary: finished.summary,
        log,
        workloads: promises.workloads,
        schedule_start: promises.schedule_start,
        setup_end: promises.setup_end,
        majority_downtime,
        wait_harm,
        recovery,
        has_lasting_fault,
        last_fault_at,
        last_promotion_at,
        has_cli_hang: false,
        final_state,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::Campaign;
    use crate::profile::Profile;
    use sim_core::Seed;

    fn compare_with_text(seeds: u64) {
        for (version, seed) in
            ["6.2.3", "redis-8.10", "valkey-9.1"].into_iter().cycle().zip(0..seeds)
        {
            let mut profile = Profile::default();
            profile.version = Some(version);
            let case = crate::generate::case(Seed(seed), &profile, None);
            let run = |plan: Plan| sim_runner::run(&plan, &early_exit_options(), &mut Silence);
            let direct = run(case.plan().unwrap());
            let written = run(load(&case.into_file()).unwrap());
            assert_eq!(direct.summary.fingerprint, written.summary.fingerprint, "{seed}");
            assert_eq!(direct.report, written.report, "{seed}");
        }
    }

    #[test]
    fn generated_case_runs_like_its_text() {
        compare_with_text(1);
    }

    #[test]
    #[ignore = "slow"]
    fn generated_case_runs_like_its_text_with_many_seeds() {
        compare_with_text(12);
    }

    fn compare_targeted_runs(seeds: std::ops::Range<u64>) {
        let campaign = Campaign { profile: Profile::default(), base: None };
        let mut checked = 0;
        for seed in seeds {
            let plan = load(&campaign.generate_case(Seed(seed))).unwrap();
            let (early, whole) = (run_case(&plan).violations, run_case_to_end(&plan).violations);
            for target in early.union(&whole) {
                assert_eq!(
                    triggered_violations(&plan, &[target]).contains(target),
                    early.contains(target)
                );
                checked += 1;
            }
        }
        assert!(checked > 0);
    }

    #[test]
    fn targeted_run_agrees_with_full_run() {
        // This seed generates a short case that has a violation.
        compare_targeted_runs(19..20);
    }

    #[test]
    #[ignore = "slow"]
    fn targeted_run_agrees_with_full_run_with_many_seeds() {
        compare_targeted_runs(0..8);
    }
}
