//! Delays the captions that would otherwise appear before the picture can show their event.

use sim_engine::workload::{WorkloadSummary, WriteLossEvent};
use sim_node::effect::Notice;
use sim_node::effect::notice::NodeRole;
use sim_runner::story::narration::count;
use sim_runner::story::{Act, Moment, Story, moments};
use sim_store::time::Time;

/// The labels that [`moments`] gives to a promotion and to lost writes.
pub(super) const NEW_MASTER: &str = "new master";
const WRITES_LOST: &str = "writes lost";

/// Returns the captioned events of a run, each moved to the time at which its effect appears on
/// screen. The result is not sorted.
///
/// A promotion appears once the winner reports its new role, and a loss once the last of its writes
/// has been acknowledged.
pub(in crate::cli) fn visible_moments(story: &Story<'_>) -> Vec<Moment> {
    let mut moments = moments(story);
    let promotions: Vec<(Time, String)> = moments
        .iter()
        .filter(|moment| moment.name == Some(NEW_MASTER))
        .map(|moment| (moment.at, moment.text.clone()))
        .collect();
    let losses: Vec<(Time, &WriteLossEvent)> =
        story.workloads.iter().flat_map(|workload| loss_times(story, workload)).collect();

    for moment in &mut moments {
        moment.at = match moment.name {
            Some(NEW_MASTER) => promotion_time(story, moment.at),
            Some(WRITES_LOST) => loss_time(&losses, moment).unwrap_or(moment.at),
            _ => moment.at,
        };

        // A cause has its own copy of the time, which must move as well.
        let Some(cause) = &mut moment.because else { continue };
        let is_caused_by_promotion = promotions.contains(cause);
        let (cause_time, _) = cause;
        if moment.name == Some(WRITES_LOST) {
            *cause_time = moment.at;
        } else if is_caused_by_promotion {
            *cause_time = promotion_time(story, *cause_time);
        }
    }
    moments
}

/// Finds the loss that `moment` describes, by its time and the count at the start of its text.
fn loss_time(losses: &[(Time, &WriteLossEvent)], moment: &Moment) -> Option<Time> {
    let (time, _) = losses.iter().find(|(_, event)| {
        event.at == moment.at && moment.text.starts_with(&format!("{} ", count(event.lost)))
    })?;
    Some(*time)
}

/// Returns the events that lost writes, each with the time at which all of its writes are lost. A
/// replaced master may go on acknowledging writes long after the failover that dooms them.
pub(super) fn loss_times<'w>(
    story: &'w Story<'_>,
    workload: &'w WorkloadSummary,
) -> impl Iterator<Item = (Time, &'w WriteLossEvent)> {
    let events = workload.events.iter().enumerate().filter(|(_, event)| event.lost > 0);
    events.map(|(index, event)| {
        let writes = workload.losses.iter().filter(|loss| loss.event == index);
        let acknowledged = writes.filter_map(|loss| Some(loss.acknowledged?.0));
        (acknowledged.fold(promotion_time(story, event.at), Time::max), event)
    })
}

/// Returns the time at which a replica that won at `won` reports its new role, which it does only
/// after it has saved nodes.conf. Returns `won` if no replica won at that time.
fn promotion_time(story: &Story<'_>, won: Time) -> Time {
    let events = &story.turns[story.turns.partition_point(|event| event.at < won)..];
    for (index, event) in events.iter().take_while(|event| event.at == won).enumerate() {
        let Act::Notice(winner, Notice::Promoted { .. }) = event.act else { continue };

        // Look for the winner's report of its own role, for as long as its process lives.
        for later in events[index..].iter().filter(|later| later.act.node() == Some(winner)) {
            if later.act.ends() {
                break;
            }
            if let Act::Notice(_, Notice::Role { node, role: NodeRole::Master }) = later.act
                && story.node(node) == Some(winner)
            {
                return later.at;
            }
        }
    }
    won
}
