//! Describes a campaign's progress, its throughput and the work that a signal has left.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::cli::error::CliError;
use crate::cli::fuzz::INCOMPLETE_EXIT_CODE;
use crate::cli::signal::Signal;
use sim_core::Span;
use sim_fuzz::BaseScenario;
use sim_fuzz::driver::{
    CampaignActivity, CampaignRun, Limits, SearchProgress, Throughput, UnfinishedWork,
};
use sim_fuzz::trial::PhaseProgress;
use sim_scenario::durations::{approx_duration, human_readable};
use sim_scenario::units::plural;

/// Where a campaign keeps its state. Only one with a directory can be resumed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CampaignStorage {
    Directory,
    Memory,
    /// The directories of the shards, which a merge does not change.
    Shards,
}

/// States what a random search is about to run.
pub(super) fn announcement(run: &CampaignRun, limits: &Limits) -> String {
    let cases = plural(run.state.remaining(limits.last_seed) as usize, "random test case");
    let length = |time: Duration| human_readable(Span(time.as_micros() as u64));
    let work = match limits.time {
        None => cases,
        Some(time) if limits.last_seed == u64::MAX => {
            format!("random test cases for {}", length(time))
        }
        Some(time) => format!("{cases}, for at most {}", length(time)),
    };
    let servers = if run.server.is_some() {
        "a real server".to_owned()
    } else {
        format!("the model of {}", run.campaign.version())
    };
    let has_promises = run.campaign.base.as_ref().is_some_and(BaseScenario::has_promises);
    let end = if run.stops_at_counterexample && has_promises {
        ", until a promise is broken"
    } else {
        ""
    };
    format!("running {work} on {servers}{end}")
}

pub(super) fn activity(activity: &CampaignActivity) -> String {
    match activity {
        CampaignActivity::Searching(progress) => search_progress(progress),
        CampaignActivity::Shrinking(progress) => phase("shrinking", progress, "failure"),
        CampaignActivity::ShrinkingCounterexample => {
            "shrinking the first counterexample".to_owned()
        }
        CampaignActivity::ShrinkingExamples(progress) => {
            phase("shrinking examples and testing remedies", progress, "example")
        }
        CampaignActivity::SearchingScript(progress) => {
            phase("during the script", progress, "fault")
        }
        CampaignActivity::TestingRemedies(progress) => {
            phase("testing remedies", progress, "candidate")
        }
        CampaignActivity::RerunningFindings(progress) => {
            phase("rerunning with fresh seeds", progress, "finding")
        }
    }
}

/// Describes a phase whose work is counted in units of `noun`.
pub(super) fn phase(name: &str, progress: &PhaseProgress, noun: &str) -> String {
    let done = progress.done();
    let total = progress.total();
    if total == 0 {
        return name.to_owned();
    }
    format!(
        "{name}: {done} of {}{}",
        plural(total, noun),
        time_left(done, total, progress.elapsed())
    )
}

/// Returns an estimate after a comma, or nothing before the first unit of work is done.
fn time_left(done: usize, total: usize, elapsed: Duration) -> String {
    if done == 0 {
        return String::new();
    }
    let left = elapsed.mul_f64(total.saturating_sub(done) as f64 / done as f64);
    format!(", about {} left", approx_duration(Span::secs(left.as_secs() + 1)))
}

fn search_progress(progress: &SearchProgress) -> String {
    let done = progress.finished_cases.load(Ordering::Relaxed);
    let elapsed = progress.stopwatch.elapsed();
    let position = match progress.time_limit {
        Some(limit) => {
            let left = limit.saturating_sub(elapsed).as_secs();
            format!("{}, {left} s left", plural(done as usize, "test case"))
        }
        None => {
            let total = progress.total_cases as usize;
            let left = time_left(done as usize, total, elapsed);
            format!("{done} of {}{left}", plural(total, "test case"))
        }
    };

    let speed = speed(done, elapsed.as_secs_f64());
    let violations = progress.violations.load(Ordering::Relaxed) as usize;
    format!("{position}, {speed}, {}", plural(violations, "distinct violation"))
}

pub(super) fn throughput(throughput: Throughput, is_on_server: bool) -> String {
    let searching = throughput.search_time.as_secs_f64();
    let analysing = throughput.analysis_time.as_secs_f64();
    let speed = speed(throughput.cases, searching);
    let cases = plural(throughput.cases as usize, "test case");
    let mut line = format!("{cases} in {searching:.1} s, {speed}; {analysing:.1} s analysing");
    if !is_on_server {
        line += &format!("; {:.2} M events", sim_fuzz::trial::simulated_events() as f64 / 1e6);
    }
    line
}

fn speed(cases: u64, seconds: f64) -> String {
    let rate = cases as f64 / seconds;
    let digits = usize::from(rate < 10.0) + usize::from(rate < 1.0);
    format!("{rate:.digits$} per second")
}

/// Returns the error for a campaign that has received a signal.
pub(super) fn interrupted_error(
    signal: Signal,
    unfinished: &[UnfinishedWork],
    storage: CampaignStorage,
) -> CliError {
    if unfinished.is_empty() {
        return late_signal(signal);
    }
    let clauses: Vec<String> = unfinished.iter().copied().map(unfinished_work).collect();
    let message = format!("campaign stopped by {}: {}", signal.name(), clauses.join(", and "));
    signal.error(message, &resume_hint(storage))
}

/// Returns the error for a signal that has cancelled nothing.
pub(super) fn late_signal(signal: Signal) -> CliError {
    let message = format!("stopped by {} after the search; its report is written", signal.name());
    signal.error(message, "")
}

/// Returns the error for an exhaustive search that `--for` has cut short.
pub(super) fn time_limit_error(remaining: u64, storage: CampaignStorage) -> CliError {
    let left = plural(remaining as usize, "test case");
    let message = format!("the search is incomplete: `--for` ended it with {left} remaining");
    CliError::Partial { message, hint: resume_hint(storage), exit_code: INCOMPLETE_EXIT_CODE }
}

fn resume_hint(storage: CampaignStorage) -> String {
    let hint = match storage {
        CampaignStorage::Directory => "run the same command again to resume",
        CampaignStorage::Memory => "pass `--out DIR` to make a campaign resumable",
        CampaignStorage::Shards => "merge the shards again; `--out` needs a new directory",
    };
    hint.to_owned()
}

fn unfinished_work(work: UnfinishedWork) -> String {
    match work {
        UnfinishedWork::Time(left) => {
            format!("{:.0} s of the time limit remained", left.as_secs_f64())
        }
        UnfinishedWork::Cases { count, next_seed } => {
            let left = plural(count as usize, "test case");
            format!("{left} remaining, starting at seed {}", next_seed.0)
        }
        UnfinishedWork::FaultFreeRuns => "the script has not run to its end".to_owned(),
        UnfinishedWork::Experiments(count) => {
            format!("the experiments on {} are unfinished", plural(count, "finding"))
        }
        UnfinishedWork::Examples => "the examples have not all been shrunk".to_owned(),
        UnfinishedWork::Comparison => {
            "the test cases before the script have not all run".to_owned()
        }
        UnfinishedWork::Variants => "the ends of the unknown facts have not all run".to_owned(),
        UnfinishedWork::Script => "the faults during the script have not all run".to_owned(),
        UnfinishedWork::Remedy => "the search for a remedy is unfinished".to_owned(),
        UnfinishedWork::Shrinking { uncovered: 0, .. } => {
            "some failing test cases have not been analysed".to_owned()
        }
        UnfinishedWork::Shrinking { uncovered, violations } => {
            let total = plural(violations, "distinct violation");
            format!("no finding yet for {uncovered} of {total}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_search_is_not_rounded_to_zero() {
        let speeds = [speed(5, 19.1), speed(20, 8.0), speed(20, 0.2)];
        assert_eq!(speeds, ["0.26 per second", "2.5 per second", "100 per second"]);
    }

    #[test]
    fn the_time_left_follows_the_rate_so_far() {
        let elapsed = Duration::from_secs(10);
        assert_eq!(time_left(0, 100, elapsed), "");
        assert_eq!(time_left(25, 100, elapsed), ", about 31 s left");
    }
}
