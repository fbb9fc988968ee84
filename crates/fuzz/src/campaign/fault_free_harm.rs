//! The outages and the losses that a procedure causes without any fault.

use serde::{Deserialize, Serialize};

use crate::base::dry_run::{OperationStartLog, ProcedureDryRun};
use crate::campaign::procedure::FailedLine;
use crate::trial;
use sim_analysis::trace::format::DisplayNames;
use sim_analysis::trace::formatter::sentence;
use sim_analysis::trace::{Trace, data_loss};
use sim_core::Seed;
use sim_runner::Options;
use sim_scenario::plan::Plan;

/// The worst results of a procedure's runs as written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FaultFreeHarm {
    pub(crate) longest_outage_us: u64,
    /// Whether there were any keys to lose.
    pub(crate) has_keys: bool,
    pub(crate) loss: Option<FaultFreeLoss>,
}

/// The acknowledged data that the worst run has lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FaultFreeLoss {
    /// The last operation before the first loss. Its seeds are those with a loss of keys or of a
    /// workload's writes.
    #[serde(rename = "place")]
    pub(crate) location: FailedLine,
    pub(crate) keys: usize,
    pub(crate) writes: usize,
    /// A sentence on the first loss.
    pub(crate) reason: String,
}

impl FaultFreeHarm {
    /// Sums up the runs of `plan`. `place` makes a line from a seed, a number of seeds and the index of
    /// a step.
    pub(super) fn of(
        plan: &Plan,
        dry_runs: &[ProcedureDryRun],
        place: impl Fn(u64, usize, usize) -> FailedLine,
    ) -> FaultFreeHarm {
        let outages = dry_runs.iter().map(|run| run.harm.longest_outage.0);
        FaultFreeHarm {
            longest_outage_us: outages.max().unwrap_or_default(),
            has_keys: dry_runs.iter().any(|run| run.harm.has_keys),
            loss: worst_loss(plan, dry_runs, place),
        }
    }
}

fn worst_loss(
    plan: &Plan,
    dry_runs: &[ProcedureDryRun],
    place: impl Fn(u64, usize, usize) -> FailedLine,
) -> Option<FaultFreeLoss> {
    // The order is reversed so that the scenario's own seed wins a tie.
    let losses = |run: &ProcedureDryRun| (run.harm.lost_keys, run.harm.lost_writes);
    let worst = dry_runs.iter().rev().max_by_key(|run| losses(run))?;
    let seeds = dry_runs.iter().filter(|run| losses(run) != (0, 0)).count();

    // Only a story shows that a key has returned to an earlier value of the script's own.
    let has_writes =
        worst.harm.has_keys && plan.steps.iter().any(|planned| planned.step.may_write());
    if seeds == 0 && !has_writes {
        return None;
    }
    let options =
        Options { seed: Some(Seed(worst.seed)), without_logs: true, ..Options::default() };
    let mut log = OperationStartLog::default();
    let trace = Trace::of(plan, &options, &mut log);
    trial::count_events(&trace.summary);

    let names = DisplayNames::with_prefix(&plan.roster);
    let (at, reason) = data_loss::first_loss(&trace, &names)?;
    let step = log.started_by(at).last().map_or(0, |&(_, index)| index);
    Some(FaultFreeLoss {
        location: place(worst.seed, seeds, step),
        keys: trace.data.lost().len(),
        writes: data_loss::lost_write_count(&trace),
        reason: sentence(&reason, &names),
    })
}
