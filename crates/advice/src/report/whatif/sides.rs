//! The figures of a what-if report that depend on where a client is and how it behaves.

use crate::report::whatif::words::approx_duration;
use crate::trial::{OutageDetails, Run};
use crate::whatif::{Answer, SortedSample};
use sim_store::time::Span;

/// The minimum time that a client must gain by switching masters for the difference to count.
const MIN_SWITCHING_GAIN: Span = Span::millis(500);

/// Doomed writes are only reported if some run accepts them for at least this long.
const MIN_DOOMED_TIME: Span = Span::millis(100);

/// One figure for the affected slots, over all runs.
pub(super) struct ClientFigure {
    pub(super) label: &'static str,
    /// The name in JSON output.
    pub(super) field: &'static str,
    pub(super) times: SortedSample<Span>,
}

/// Returns the extra rows of the outage table: for clients that switch master, for each side of a
/// partition, and for the time in which writes are accepted but later lost ("doomed").
pub(super) fn figures(answer: &Answer) -> Vec<ClientFigure> {
    let mut figures = Vec::new();

    if let Some(switching) = shorter_outage_if_switching(answer) {
        figures.push(ClientFigure {
            label: "  if clients switch master",
            field: "switching_outage_us",
            times: switching,
        });
    }

    if is_partitioned(answer) && !answer.hit.is_empty() {
        figures.push(ClientFigure {
            label: "  on their master's side",
            field: "master_side_outage_us",
            times: longest_per_run(answer, |details| details.on_own_side.unwrap_or_default()),
        });
        figures.push(ClientFigure {
            label: "  on the other side",
            field: "other_side_outage_us",
            times: longest_per_run(answer, |details| details.on_other_side.unwrap_or_default()),
        });
    }

    let doomed = longest_per_run(answer, |details| details.doomed);
    if doomed.worst() >= MIN_DOOMED_TIME {
        figures.push(ClientFigure {
            label: "doomed writes accepted",
            field: "doomed_us",
            times: doomed,
        });
    }
    figures
}

/// Returns a sentence on the outage of clients that switch master, if it is clearly shorter than
/// `longest_outage`. It starts with a space.
pub(super) fn switching_sentence(answer: &Answer, longest_outage: Span) -> String {
    let shards = answer.trial.results().iter().flat_map(|run| &run.shards);
    let longest = shards.map(|shard| shard.details.if_switching).max().unwrap_or_default();
    if shorter_outage_if_switching(answer).is_none()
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
fn shorter_outage_if_switching(answer: &Answer) -> Option<SortedSample<Span>> {
    let switching = longest_per_run(answer, |details| details.if_switching);
    let staying = answer.trial.outage(&answer.hit);
    (switching.median() + MIN_SWITCHING_GAIN < staying.median()).then_some(switching)
}

/// Returns each run's longest `duration` among the affected shards.
fn longest_per_run(answer: &Answer, duration: fn(&OutageDetails) -> Span) -> SortedSample<Span> {
    let runs = answer.trial.results().iter();
    runs.map(|run| {
        let times = answer.hit.iter().map(|&shard| duration(&run.shards[shard].details));
        times.max().unwrap_or_default()
    })
    .collect()
}

/// Returns true if the fault splits the nodes into sides.
pub(super) fn is_partitioned(answer: &Answer) -> bool {
    let mut shards = answer.trial.results().iter().flat_map(|run| &run.shards);
    shards.any(|shard| shard.details.on_other_side.is_some())
}

/// Returns true if a partitioned master accepts doomed writes in most runs.
pub(super) fn dooms_writes(answer: &Answer) -> bool {
    if !is_partitioned(answer) {
        return false;
    }
    let affected_runs = answer.trial.results().iter().filter(|run| has_doomed_writes(run)).count();
    affected_runs * 2 > answer.trial.runs()
}

fn has_doomed_writes(run: &Run) -> bool {
    run.shards.iter().any(|shard| shard.details.doomed > Span::ZERO)
}
