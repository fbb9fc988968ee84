//! The figures of a what-if report that depend on where a client is and how it behaves.

use crate::report::whatif::words::approx_duration;
use crate::whatif::{Prediction, SortedSample};
use sim_analysis::trial::{Client, OutageDetails, Outcome};
use sim_core::Span;

/// The minimum difference between the outages of two clients that is reported.
const MIN_DIFFERENCE: Span = Span::millis(500);

/// Doomed writes are only reported if some run accepts them for at least this long.
const MIN_DOOMED_TIME: Span = Span::millis(100);

/// One figure for the affected slots, over all runs.
pub(super) struct ClientStatistic {
    /// The label in the table, unless the figure is only in JSON output.
    pub(super) label: Option<&'static str>,
    /// The name in JSON output, unless that has the figure in any case.
    pub(super) field: Option<&'static str>,
    pub(super) times: SortedSample<Span>,
}

/// Returns the outages of other clients than that on the majority side, and the time in which writes
/// are accepted but later lost ("doomed").
pub(super) fn client_statistics(prediction: &Prediction) -> Vec<ClientStatistic> {
    let mut statistics = Vec::new();
    let outage_of = |client| prediction.trial.outage_of(client, &prediction.affected_masters);
    let staying = outage_of(Client::Staying);

    let switching = outage_of(Client::Switching);
    if switching.median() + MIN_DIFFERENCE < staying.median() {
        statistics.push(ClientStatistic {
            label: None,
            field: Some("switching_outage_us"),
            times: switching,
        });
    }
    if differ(staying.median(), outage_of(Client::MajoritySide).median())
        && !strands_clients(prediction)
    {
        statistics.push(ClientStatistic {
            label: Some("  if clients stay with the master"),
            field: None,
            times: staying,
        });
    }

    if is_partitioned(prediction) && !prediction.affected_masters.is_empty() {
        statistics.push(ClientStatistic {
            label: Some("  on their master's side"),
            field: Some("master_side_outage_us"),
            times: longest_per_run(prediction, |details| {
                details.on_master_side.unwrap_or_default()
            }),
        });
        statistics.push(ClientStatistic {
            label: Some("  on the other side"),
            field: Some("other_side_outage_us"),
            times: longest_per_run(prediction, |details| details.on_other_side.unwrap_or_default()),
        });
    }

    let doomed = longest_per_run(prediction, |details| details.doomed_write_time);
    if doomed.worst() >= MIN_DOOMED_TIME {
        statistics.push(ClientStatistic {
            label: Some("doomed writes accepted"),
            field: Some("doomed_us"),
            times: doomed,
        });
    }
    statistics
}

/// Returns a sentence on the clients that stay with their master, if their outage among `shards` is not
/// that of the headline. It starts with a space.
pub(super) fn staying_sentence(prediction: &Prediction, shards: &[usize]) -> String {
    let staying = prediction.trial.outage_of(Client::Staying, shards).worst();
    let effect = if strands_clients(prediction) {
        "are not served again".to_owned()
    } else if !differ(staying, prediction.trial.outage(shards).worst()) {
        return String::new();
    } else if staying == Span::ZERO {
        "have no outage".to_owned()
    } else {
        format!("have an outage of up to {}", approx_duration(staying))
    };
    format!(" That is on the majority side. Clients that stay with their master {effect}.")
}

fn differ(one: Span, other: Span) -> bool {
    one.0.abs_diff(other.0) > MIN_DIFFERENCE.0
}

/// Returns true if a replaced master still refuses its clients at the end of some run.
fn strands_clients(prediction: &Prediction) -> bool {
    let mut shards = prediction.trial.results().iter().flat_map(|run| &run.shards);
    shards.any(|shard| shard.is_served() && !shard.staying.is_served)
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

fn has_doomed_writes(run: &Outcome) -> bool {
    run.shards.iter().any(|shard| shard.details.doomed_write_time > Span::ZERO)
}
