//! The human-readable summary of a workload's results.

use crate::record::{WorkloadOutcome, describe_wait};
use sim_core::{SharedSort, Span};
use sim_engine::{Counter, NodeNo, WorkloadSummary, WriteLossCause, WriteLossEvent};
use sim_scenario::durations::human_readable;
use sim_scenario::units::plural;

/// The maximum number of loss events or outages to list individually.
const LISTED_MAX: usize = 12;

/// Returns the lines of the summary.
pub(super) fn lines(outcome: &WorkloadOutcome) -> Vec<String> {
    let summary = &outcome.summary;
    let mut lines = vec![writes_line(summary)];
    lines.extend(describe_refused(summary));
    lines.extend(describe_unanswered(summary));
    lines.push(format!(
        "{} acknowledged: {} kept, {} lost{}",
        summary.acknowledged,
        summary.kept,
        summary.losses.len(),
        count_clause(summary.unknown, "in slots without a master"),
    ));
    lines.push(format!("{} applied without acknowledgement", summary.applied_unacked));

    if summary.reads > 0 {
        let WorkloadSummary { reads, failed_reads, stale_reads, .. } = summary;
        lines.push(format!("{reads} reads: {stale_reads} stale, {failed_reads} failed"));
    }
    if summary.detected_lost + summary.detected_unacked > 0 {
        lines.push(format!(
            "clients noticed {} lost and {} applied without acknowledgement",
            summary.detected_lost, summary.detected_unacked
        ));
    }

    if summary.failovers > 0 {
        let failovers = if summary.failovers == 1 { "failover" } else { "failovers" };
        lines.push(format!("{} {failovers} meanwhile", summary.failovers));
    }
    lines.extend(losses(outcome));
    lines.extend(outages(summary));
    lines
}

/// Returns a clause such as `, 3 given up`, or nothing if the count is zero.
fn count_clause(count: u64, what: &str) -> String {
    if count == 0 { String::new() } else { format!(", {count} {what}") }
}

fn writes_line(summary: &WorkloadSummary) -> String {
    format!(
        "{} writes{}",
        summary.writes,
        count_clause(summary.redirections, "redirections followed")
    )
}

fn describe_refused(summary: &WorkloadSummary) -> Option<String> {
    let total = summary.counter(Counter::Refused);
    if total == 0 {
        return None;
    }
    let codes: Vec<String> =
        summary.refused.iter().map(|(code, count)| format!("{count} {code}")).collect();
    Some(format!("{total} refused: {}", codes.join(", ")))
}

fn describe_unanswered(summary: &WorkloadSummary) -> Option<String> {
    let WorkloadSummary { unanswered, unreachable, abandoned, too_few_replicas, .. } = *summary;
    if unanswered + unreachable + abandoned + too_few_replicas == 0 {
        return None;
    }
    Some(format!(
        "{unanswered} unanswered{}{}{}",
        count_clause(unreachable, "with no node reachable"),
        count_clause(abandoned, "given up"),
        count_clause(too_few_replicas, "on too few replicas")
    ))
}

/// Lists the events that caused write loss, largest loss first.
fn losses(outcome: &WorkloadOutcome) -> Vec<String> {
    let mut events: Vec<&WriteLossEvent> =
        outcome.summary.events.iter().filter(|event| event.lost > 0).collect();
    events.shared_sort_by_key(|event| std::cmp::Reverse(event.lost));
    let mut lines: Vec<String> = events
        .iter()
        .take(LISTED_MAX)
        .map(|event| describe_loss_event(event, &outcome.nodes))
        .collect();
    let rest = events.get(LISTED_MAX..).unwrap_or_default();
    if !rest.is_empty() {
        let lost: u64 = rest.iter().map(|event| event.lost).sum();
        lines.push(format!("{lost} lost by {}", plural(rest.len(), "other event")));
    }
    lines
}

/// Describes how many acknowledged writes an event lost, and why. `nodes` holds the node names.
fn describe_loss_event(event: &WriteLossEvent, nodes: &[String]) -> String {
    let name = |node: NodeNo| nodes.get(node.index()).map_or("?", String::as_str);
    let cause_text = match event.cause {
        WriteLossCause::Failover { successor: heir, master: Some(master), epoch } => format!(
            "the failover of {} to {heir} at epoch {epoch}: {heir} did not have them",
            name(master),
            heir = name(heir),
        ),
        WriteLossCause::Failover { successor: heir, master: None, epoch } => {
            format!("the failover to {} at epoch {epoch}", name(heir))
        }
        WriteLossCause::StaleMaster {
            master,
            successor: heir,
            epoch,
            is_resolved: has_dropped_data,
        } => format!(
            "{}, replaced by {} at epoch {epoch}: {}",
            name(master),
            name(heir),
            if has_dropped_data { "it dropped its data" } else { "it has not noticed yet" }
        ),
        WriteLossCause::Restart(node) => format!("the restart of {}", name(node)),
        WriteLossCause::Exit(node) => format!("the exit of {}", name(node)),
        WriteLossCause::Flush(node) => format!("a flush of {}", name(node)),
        WriteLossCause::Migration(node) => format!("the migration to {}", name(node)),
        WriteLossCause::Unknown(node) => format!("{}, for an unknown reason", name(node)),
    };
    format!("{} lost by {cause_text} (+{})", event.lost, human_readable(Span(event.at.0)))
}

/// Returns a line of totals, followed by a line for each outage unless there are too many.
fn outages(summary: &WorkloadSummary) -> Vec<String> {
    let outages = &summary.outages;
    if outages.is_empty() {
        return Vec::new();
    }

    let longest = human_readable(summary.longest_outage());
    let slot_seconds = summary.slot_seconds();
    let mut lines = vec![format!(
        "{}, the longest {longest}: {slot_seconds} slot-seconds without a write",
        plural(outages.len(), "outage")
    )];
    if outages.len() > LISTED_MAX {
        return lines;
    }

    for outage in outages {
        let duration = human_readable(outage.length());
        let begin = human_readable(Span(outage.from.0));
        let ongoing = if outage.recovered { "" } else { ", ongoing" };
        let begins_with_wait = outage.unconfirmed.first().is_some_and(|it| it.start == outage.from);
        let reason = if begins_with_wait { describe_wait(outage) } else { String::new() };
        lines.push(format!(
            "slots {}-{}: {duration} from +{begin}{ongoing}{reason}",
            outage.first, outage.last
        ));
    }
    lines
}
