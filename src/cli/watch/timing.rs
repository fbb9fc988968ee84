//! Delays the captions that would otherwise appear before the picture can show their event.

use sim_engine::workload::{Event, Summary};
use sim_node::effect::Notice;
use sim_node::effect::notice::NodeRole;
use sim_runner::story::narration::count;
use sim_runner::story::{Act, Moment, Story, moments};
use sim_store::time::Time;

/// The labels that [`moments`] gives to a promotion and to lost writes.
pub(super) const NEW_MASTER: &str = "new master";
const WRITES_LOST: &str = "writes lost";

/// Returns the moments of a run, each at the time from which it is true of the picture. The result
/// is not sorted.
pub(in crate::cli) fn visible_moments(story: &Story<'_>) -> Vec<Moment> {
    let mut moments = moments(story);
    let promotions = moments.iter().filter(|moment| moment.name == Some(NEW_MASTER));
    let promotions: Vec<(Time, String)> = promotions.map(|it| (it.at, it.text.clone())).collect();
    let losses: Vec<(Time, &Event)> =
        story.workloads.iter().flat_map(|workload| loss_times(story, workload)).collect();
    for moment in &mut moments {
        let is_this_loss = |(_, event): &&(Time, &Event)| {
            event.at == moment.at && moment.text.starts_with(&format!("{} ", count(event.lost)))
        };
        moment.at = match moment.name {
            Some(NEW_MASTER) => promotion_time(story, moment.at),
            Some(WRITES_LOST) => losses.iter().find(is_this_loss).map_or(moment.at, |loss| loss.0),
            _ => moment.at,
        };
        if let Some(cause) = &mut moment.because {
            if moment.name == Some(WRITES_LOST) {
                cause.0 = moment.at;
            } else if promotions.contains(cause) {
                cause.0 = promotion_time(story, cause.0);
            }
        }
    }
    moments
}

/// Returns the events that lost writes, each with the time at which all of its writes are lost. A
/// replaced master may go on acknowledging writes long after the failover that dooms them.
pub(super) fn loss_times<'w>(
    story: &'w Story<'_>,
    workload: &'w Summary,
) -> impl Iterator<Item = (Time, &'w Event)> {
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
    let rest = &story.turns[story.turns.partition_point(|event| event.at < won)..];
    let mut simultaneous = rest.iter().enumerate().take_while(|(_, event)| event.at == won);
    let reported = simultaneous.find_map(|(index, event)| {
        let Act::Notice(winner, Notice::Promoted { .. }) = event.act else { return None };
        let own = rest[index..].iter().filter(|event| event.act.node() == Some(winner));
        own.take_while(|event| !event.act.ends()).find(|event| {
            matches!(event.act, Act::Notice(_, Notice::Role { of, role: NodeRole::Master })
                if story.node(of) == Some(winner))
        })
    });
    reported.map_or(won, |event| event.at)
}
