//! Delays the captions that would otherwise appear before the picture can show their event.

use sim_analysis::trace::{EventKind, PlaybackCaption, Trace, captions};
use sim_core::Time;
use sim_engine::{WorkloadSummary, WriteLossEvent};
use sim_node::{NodeRole, Notice};
use sim_runner::report::count;

/// The labels that [`captions`] gives to a promotion and to lost writes.
pub(super) const NEW_MASTER: &str = "new master";
const WRITES_LOST: &str = "writes lost";

/// Returns the captioned events of a run, each moved to the time at which its effect appears on
/// screen. The result is not sorted.
///
/// A promotion appears once the winner reports its new role, and a loss once the last of its writes
/// has been acknowledged.
pub(in crate::cli) fn visible_moments(trace: &Trace<'_>) -> Vec<PlaybackCaption> {
    let mut moments = captions(trace);
    let promotions: Vec<(Time, String)> = moments
        .iter()
        .filter(|caption| caption.name == Some(NEW_MASTER))
        .map(|caption| (caption.at, caption.text.clone()))
        .collect();
    let losses: Vec<(Time, &WriteLossEvent)> =
        trace.workloads.iter().flat_map(|workload| loss_times(trace, workload)).collect();

    for caption in &mut moments {
        caption.at = match caption.name {
            Some(NEW_MASTER) => promotion_time(trace, caption.at),
            Some(WRITES_LOST) => loss_time(&losses, caption).unwrap_or(caption.at),
            _ => caption.at,
        };

        // A cause has its own copy of the time, which must move as well.
        let Some(cause) = &mut caption.cause else { continue };
        let is_caused_by_promotion = promotions.contains(cause);
        let (cause_time, _) = cause;
        if caption.name == Some(WRITES_LOST) {
            *cause_time = caption.at;
        } else if is_caused_by_promotion {
            *cause_time = promotion_time(trace, *cause_time);
        }
    }
    moments
}

/// Finds the loss that `caption` describes, by its time and the count at the start of its text.
fn loss_time(losses: &[(Time, &WriteLossEvent)], caption: &PlaybackCaption) -> Option<Time> {
    let (time, _) = losses.iter().find(|(_, event)| {
        event.at == caption.at && caption.text.starts_with(&format!("{} ", count(event.lost)))
    })?;
    Some(*time)
}

/// Returns the events that lost writes, each with the time at which all of its writes are lost. A
/// replaced master may go on acknowledging writes long after the failover that dooms them.
pub(super) fn loss_times<'w>(
    trace: &'w Trace<'_>,
    workload: &'w WorkloadSummary,
) -> impl Iterator<Item = (Time, &'w WriteLossEvent)> {
    let events = workload.events.iter().enumerate().filter(|(_, event)| event.lost > 0);
    events.map(|(index, event)| {
        let writes = workload.losses.iter().filter(|loss| loss.event == index);
        let acknowledged = writes.filter_map(|loss| Some(loss.acknowledged?.0));
        (acknowledged.fold(promotion_time(trace, event.at), Time::max), event)
    })
}

/// Returns the time at which a replica that won at `won` reports its new role, which it does only
/// after it has saved nodes.conf. Returns `won` if no replica won at that time.
fn promotion_time(trace: &Trace<'_>, won: Time) -> Time {
    let events = &trace.events[trace.events.partition_point(|event| event.at < won)..];
    for (index, event) in events.iter().take_while(|event| event.at == won).enumerate() {
        let EventKind::Notice(winner, Notice::Promoted { .. }) = event.kind else { continue };

        // Look for the winner's report of its own role, for as long as its process lives.
        for later in events[index..].iter().filter(|later| later.kind.node() == Some(winner)) {
            if later.kind.is_crash_or_exit() {
                break;
            }
            if let EventKind::Notice(_, Notice::Role { node, role: NodeRole::Master }) = later.kind
                && trace.node(node) == Some(winner)
            {
                return later.at;
            }
        }
    }
    won
}
