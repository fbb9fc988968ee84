//! The outages and the losses that a procedure causes without any fault.

use serde::{Deserialize, Serialize};

use crate::base::BaseScenario;
use crate::base::dry_run::{OperationStartLog, ProcedureDryRun, RunOutage};
use crate::campaign::procedure::FailedLine;
use crate::trial;
use sim_analysis::trace::format::{DisplayNames, slots_phrase};
use sim_analysis::trace::formatter::sentence;
use sim_analysis::trace::{Trace, data_loss};
use sim_core::Seed;
use sim_runner::Options;
use sim_scenario::plan::Plan;

/// The worst results of a procedure's runs as written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FaultFreeHarm {
    pub(crate) longest_outage_us: u64,
    /// The same for a client that switches masters at once.
    #[serde(default)]
    pub(crate) switching_outage_us: u64,
    /// Whether there were any keys to lose.
    pub(crate) has_keys: bool,
    pub(crate) loss: Option<FaultFreeLoss>,
    /// The longest outage, if it is longer than the node timeout.
    #[serde(default)]
    pub(crate) long_outage: Option<LongOutage>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LongOutage {
    /// A phrase for the slots that go down first.
    pub(crate) slots: String,
    /// The line of the last operation before its start.
    pub(crate) first_line: usize,
    /// The same for its end, or `None` if it never ends.
    pub(crate) last_line: Option<usize>,
    /// Whether the outage exceeds every promised limit.
    #[serde(default)]
    pub(crate) is_unplanned: bool,
    /// Whether the slots are served for some of it, but WAIT confirms no write.
    #[serde(default)]
    pub(crate) is_from_wait: bool,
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
    /// Set if the keys are those that the cluster had before the script.
    #[serde(default)]
    pub(crate) existing_keys: Option<ExistingKeyLoss>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExistingKeyLoss {
    pub(crate) kind: KeyLossKind,
    /// The shards that lose the keys of the slots which the script does not move.
    pub(crate) shards: usize,
    pub(crate) moved_slots: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum KeyLossKind {
    Flushed,
    /// The last copy is gone.
    Erased,
    /// A copy is left, but not where clients are sent.
    Stranded,
}

impl FaultFreeHarm {
    /// Sums up the runs of `plan`. `lines` has the number of each line of the script.
    pub(super) fn of(
        plan: &Plan,
        dry_runs: &[ProcedureDryRun],
        base: &BaseScenario,
        lines: &[usize],
    ) -> FaultFreeHarm {
        let outages = dry_runs.iter().filter_map(|run| run.harm.longest_outage.as_ref());
        let longest = outages.max_by_key(|outage| outage.length);
        let switching = dry_runs.iter().map(|run| run.harm.switching_outage.0);
        let line_of = |step| FailedLine::of(base, lines, step, 0, 0).line;
        let is_long =
            |outage: &&RunOutage| outage.length > base.timeout || outage.last_step.is_none();
        let long_outage = longest.filter(is_long).map(|outage| LongOutage {
            slots: slots_phrase(&outage.slots),
            first_line: line_of(outage.first_step),
            last_line: outage.last_step.map(line_of),
            is_unplanned: outage.last_step.is_none() || outage.length > base.outage_limit(),
            is_from_wait: outage.is_from_wait,
        });

        FaultFreeHarm {
            longest_outage_us: longest.map_or(0, |outage| outage.length.0),
            switching_outage_us: switching.max().unwrap_or(0),
            has_keys: dry_runs.iter().any(|run| run.harm.has_keys),
            loss: worst_loss(plan, dry_runs, base, lines),
            long_outage,
        }
    }
}

fn worst_loss(
    plan: &Plan,
    dry_runs: &[ProcedureDryRun],
    base: &BaseScenario,
    lines: &[usize],
) -> Option<FaultFreeLoss> {
    // The order is reversed so that the scenario's own seed wins a tie.
    let losses = |run: &ProcedureDryRun| (run.harm.lost_keys, run.harm.lost_writes);
    let worst = dry_runs.iter().rev().max_by_key(|run| losses(run))?;
    let seeds = dry_runs.iter().filter(|run| losses(run) != (0, 0)).count();

    // Only a trace shows that a key has returned to an earlier value of the script's own.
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
    let step = log.step_at(at);
    Some(FaultFreeLoss {
        location: FailedLine::of(base, lines, step, worst.seed, seeds),
        keys: trace.data.lost().len(),
        writes: data_loss::lost_write_count(&trace),
        reason: sentence(&reason, &names),
        existing_keys: None,
    })
}
