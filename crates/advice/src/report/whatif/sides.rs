//! The figures of a what-if report that depend on where a client is and how it behaves.

use crate::report::whatif::words::approx_duration;
use crate::trial::{OutageDetails, TrialRun};
use crate::whatif::{Prediction, SortedSample};
use sim_core::Span;

/// The minimum time that a client must gain by switching masters for the difference to count.
const MIN_SWITCHING_GAIN: Span = Span::millis(500);

/// Doomed writes are only reported if some run accepts them for at least this long.
const MIN_DOOMED_TIME: Span = Span::millis(100);

/// One figure for the affected slots, over all runs.
pub(super) struct ClientStatistic {
    pub(super) label: &'static str,
    /// The name in JSON output.
    pub(super) field: &'static str,
    pub(super) times: SortedSample<Span>,
}

/// Returns the extra rows of the outage table: for clients that switch master, for each side of a
/// partition, and for the time in which writes are accepted but later lost ("doomed").
pub(super) fn client_statistics(prediction: &Prediction) -> Vec<ClientStatistic> {
    let mut statistics = Vec::new();

    if let Some(switching) = shorter_outage_if_switching(prediction) {
        statistics.push(ClientStatistic {
            label: "  if clients switch master",
            field: "switching_outage_us",
            times: switching,
        });
    }

    if is_partitioned(prediction) && !prediction.affected_masters.is_empty() {
        statistics.push(ClientStatistic {
            label: "  on their master's side",
            field: "master_side_outage_us",
            times: longest_per_run(prediction, |details| {
                details.on_master_side.unwrap_or_default()
            }),
        });
        statistics.push(ClientStatistic {
            label: "  on the other side",
            field: "other_side_outage_us",
            times: longest_per_run(prediction, |details| details.on_other_side.unwrap_or_default()),
        });
    }

    let doomed = longest_per_run(prediction, |details| details.doomed_write_time);
    if doomed.worst() >= MIN_DOOMED_TIME {
        statistics.push(ClientStatistic {
            label: "doomed writes accepted",
            field: "doomed_us",
            times: doomed,
        });
    }
    statistics
}

/// Returns a sentence on the outage of clients that switch master, if it is clearly shorter than
/// `longest_outage`. It starts with a space.
pub(super) fn switching_sentence(prediction: &Prediction, longest_outage: Span) -> String {
    let shards = prediction.trial.results().iter().flat_map(|run| &run.shards);
    let longest = shards.map(|shard| shard.details.for_switching_client).max().unwrap_or_default();
    if shorter_outage_if_switching(prediction).is_none()
        || longest + MIN_SWITCHING_GAIN >= longest_outage
    {
        return String::new();
    }

    let effect = if longest == Span::ZERO {
        "they have no outage".to_owned()
    } else {
        format!("their longest outage is {}", approx_duration(longest))
    };
    format!(" That is for clients that stay with the old master. If they switch, {effect}.")
}

/// Returns the outage of the affected slots for clients that switch master, if that usually helps.
fn shorter_outage_if_switching(prediction: &Prediction) -> Option<SortedSample<Span>> {
    let switching = longest_per_run(prediction, |details| details.for_switching_client);
    let staying = prediction.trial.outage(&prediction.affected_masters);
    (switching.median() + MIN_SWITCHING_GAIN < staying.median()).then_some(switching)
}

/// Returns each run's longest `duration` among the affected shards.
fn longest_per_run(
    prediction: &Prediction,
    duration: fn(&OutageDetails) -> Span,
) -> SortedSample<Span> {
    let runs = prediction.trial.results().iter();
    runs.map(|run| {
        let times =
            prediction.affected_masters.iter().map(|&shard| duration(&run.shards[shard].details));
        times.max().unwrap_or_default()
    })
    .collect()
}

/// Returns true if the fault splits the nodes into sides.
pub(super) fn is_partitioned(prediction: &Prediction) -> bool {
    let mut shards = prediction.trial.results().iter().flat_map(|run| &run.shards);
    shards.any(|shard| shard.details.on_other_side.is_some())
}

/// Returns true if a partitioned master accepts doomed writes in most runs.
pub(super) fn accepts_doomed_writes(prediction: &Prediction) -> bool {
    if !is_partitioned(prediction) {
        return false;
    }
    let affected_runs =
        prediction.trial.results().iter().filter(|run| has_doomed_writes(run)).count();
    affected_runs * 2 > prediction.trial.runs()
}

fn has_doomed_writes(run: &TrialRun) -> bool {
    run.shards.iter().any(|shard| shard.details.doomed_write_time > Span::ZERO)
}
