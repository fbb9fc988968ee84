//! Whether a procedure works as written, without any fault.

use serde::{Deserialize, Serialize};

use crate::base::promises::concerns_service;
use crate::base::rehearsal::{OperationClock, failed_index};
use crate::campaign::Campaign;
use crate::campaign::own_harm::OwnHarm;
use crate::trial;
use crate::trial::promise::is_promise;
use sim_runner::runner;

/// The results of a procedure without any fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrittenRuns {
    pub(crate) seeds: usize,
    /// The failure that fails the search.
    pub(crate) failure: Option<WrittenFailure>,
    /// Another failure, which only some seeds have.
    pub(crate) unfinished: Option<FailedLine>,
    /// `None` if there is a `failure`, and in older campaigns.
    #[serde(default)]
    pub(crate) harm: Option<OwnHarm>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailedLine {
    /// The first seed that fails, and the number of all of them.
    pub(crate) seed: u64,
    pub(crate) seeds: usize,
    pub(crate) line: usize,
    pub(crate) step: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WrittenFailure {
    /// The failed step, or the last operation before the outage that it has found.
    pub(crate) place: FailedLine,
    /// The failed step, if it is a promise.
    pub(crate) promise: Option<String>,
    /// The error of `sim run`.
    pub(crate) error: String,
    /// Whether the promise fails for an outage that lasts to the end.
    pub(crate) is_down: bool,
}

impl Campaign {
    /// Returns true if the script is a procedure that fails without any fault.
    #[must_use]
    pub fn has_failing_procedure(&self) -> bool {
        self.ground.iter().any(|base| !base.failed_rehearsals().is_empty())
    }

    /// Returns `None` unless the script is a procedure. `lines` has the number of each of its lines.
    pub(crate) fn written_runs(&self, lines: &[usize]) -> Option<WrittenRuns> {
        let base = self.ground.as_ref()?;
        let rehearsals = &base.procedure.as_ref()?.rehearsals;
        let executed = &base.script.as_ref()?.executed;
        let place = |seed, seeds, index: usize| {
            let (line, planned) = &executed[index];
            let line = lines.get(*line).copied().unwrap_or_default();
            FailedLine { seed, seeds, line, step: planned.text.clone() }
        };
        let mut runs =
            WrittenRuns { seeds: rehearsals.len(), failure: None, unfinished: None, harm: None };
        let plan = trial::load(&self.script()?).ok()?;

        let failures = base.failed_rehearsals();
        let Some(first) = failures.first() else {
            let failed = rehearsals.iter().filter_map(|run| Some((run.seed, run.failed_step?)));
            let failed = Vec::from_iter(failed);
            runs.unfinished = failed.first().map(|&(seed, index)| place(seed, failed.len(), index));
            runs.harm = Some(OwnHarm::of(&plan, rehearsals, place));
            return Some(runs);
        };

        // Run it again with the checker, which records the outages.
        let mut clock = OperationClock::default();
        let finished = runner::run(&plan, &trial::full_run_options(), &mut clock);
        let index = failed_index(&plan, &finished.summary)?;
        let failed = &plan.steps[index];
        let downtime = finished.report.as_ref()?.downtime();
        let is_down = downtime.is_ongoing() && concerns_service(&failed.step);
        let outage = downtime.intervals().pop().filter(|_| is_down);
        let cause = outage.and_then(|(from, _)| clock.begun_by(from).last());

        let error = finished.summary.failure?;
        runs.failure = Some(WrittenFailure {
            place: place(first.seed, failures.len(), cause.map_or(index, |&(_, cause)| cause)),
            promise: is_promise(&failed.step).then(|| failed.text.clone()),
            error: format!("{} ({})", error.message, error.label),
            is_down,
        });
        Some(runs)
    }
}
