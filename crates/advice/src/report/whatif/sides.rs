//! The figures of a what-if report that depend on where a client is and how it behaves.

use crate::trial::{OutageDetails, Run};
use crate::whatif::{Answer, SortedSample};
use sim_store::time::Span;

/// One figure for the affected slots, over all runs.
pub(super) struct ClientFigure {
    pub(super) label: &'static str,
    /// The name in JSON output.
    pub(super) field: &'static str,
    pub(super) times: SortedSample<Span>,
}

/// Returns the figures that add something to the outage of the scenario's clients.
pub(super) fn figures(answer: &Answer) -> Vec<ClientFigure> {
    let figure = |label, field, read: fn(&OutageDetails) -> Span| {
        let longest = |run: &Run| {
            let times = answer.hit.iter().map(|&shard| read(&run.shards[shard].details));
            times.max().unwrap_or_default()
        };
        ClientFigure { label, field, times: answer.trial.results().iter().map(longest).collect() }
    };
    let mut figures = Vec::new();

    let switching =
        figure("  if clients switch master", "switching_outage_us", |it| it.if_switching);
    if switching.times.median() + Span::millis(500) < answer.trial.outage(&answer.hit).median() {
        figures.push(switching);
    }
    if is_partitioned(answer) && !answer.hit.is_empty() {
        figures.push(figure("  on their master's side", "master_side_outage_us", |it| {
            it.on_own_side.unwrap_or_default()
        }));
        figures.push(figure("  on the other side", "other_side_outage_us", |it| {
            it.on_other_side.unwrap_or_default()
        }));
    }
    let doomed = figure("doomed writes accepted", "doomed_us", |it| it.doomed);
    if doomed.times.worst() >= Span::millis(100) {
        figures.push(doomed);
    }
    figures
}

/// Returns true if the fault splits the nodes into sides.
pub(super) fn is_partitioned(answer: &Answer) -> bool {
    let mut shards = answer.trial.results().iter().flat_map(|run| &run.shards);
    shards.any(|shard| shard.details.on_other_side.is_some())
}

/// Returns true if a partitioned master accepts doomed writes in most runs.
pub(super) fn dooms_writes(answer: &Answer) -> bool {
    let dooms = |run: &&Run| run.shards.iter().any(|shard| shard.details.doomed > Span::ZERO);
    is_partitioned(answer)
        && answer.trial.results().iter().filter(dooms).count() * 2 > answer.trial.runs()
}
