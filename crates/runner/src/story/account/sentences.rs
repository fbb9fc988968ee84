//! Prints facts, one short sentence for each.

use crate::story::account::fact::{Clients, Fact, Service, Timed};
use crate::story::account::{length, phrases};
use crate::story::narration::{Names, duration, join, the_slots, verb};
use crate::story::narrator::sentence;
use crate::story::shard::{FailoverKind, Tally};
use crate::story::timeline::annotations::Hindsight;
use crate::story::{Story, data_loss, service_text};
use sim_engine::network::NodeNo;
use sim_engine::service::Access;
use sim_engine::world::observe::LONG_STALL;
use sim_node::effect::notice::ManualFailoverKind;
use sim_scenario::units::plural;
use sim_store::slot::{SLOTS, SlotSet};
use sim_store::time::{Span, Time};

/// With more times than this, "after" could be taken to count from the previous sentence.
const RELATIVE_TIMES_MAX: usize = 2;

pub(super) struct Printer<'a> {
    story: &'a Story<'a>,
    names: &'a Names,
    /// All times count from this one, as those of the timeline's rows do.
    zero: Time,
}

enum Text {
    /// A predicate, with the nodes that it agrees with. Without nodes, it is a whole clause.
    About(Vec<NodeNo>, String),
    /// Complete sentences that other reports share, if there are any.
    Shared(Option<String>),
}

impl<'a> Printer<'a> {
    pub(super) fn new(story: &'a Story<'a>, names: &'a Names) -> Printer<'a> {
        Printer { story, names, zero: Hindsight::of(story).zero(story) }
    }

    pub(super) fn print(&self, conditions: &[Fact<'_>], facts: &[Timed<'_>]) -> String {
        // Each entry has the subjects and the predicates of one sentence.
        let mut sentences: Vec<(Vec<NodeNo>, Vec<String>)> = Vec::new();
        let mut add = |text, continuation| {
            if let Some(Text::About(nodes, predicate)) = continuation
                && !nodes.is_empty()
                && let Some((_, predicates)) = sentences.last_mut().filter(|last| last.0 == nodes)
            {
                return predicates.push(predicate);
            }
            sentences.push(match text {
                Text::About(nodes, text) if !nodes.is_empty() => (nodes, vec![text]),
                Text::About(_, clause) => (vec![], vec![sentence(&clause, self.names)]),
                Text::Shared(Some(text)) => (vec![], vec![text]),
                Text::Shared(None) => return,
            });
        };

        for fact in conditions {
            add(self.text(fact, "", None), None);
        }
        let is_relative = self.is_relative(facts);
        let mut previous: Option<&Timed<'_>> = None;
        for timed in facts {
            let time = self.time(timed);
            let when = match &time {
                Some(time) if is_relative && *time == length(Span::ZERO) => String::new(),
                Some(time) if is_relative => format!(" after {time}"),
                Some(time) => format!(" at {time}"),
                None if timed.occurrences > 1 => format!(" {} times", timed.occurrences),
                None => String::new(),
            };
            // The time is also the length of an outage that began at zero.
            let downtime = Some(timed.downtime).filter(|&span| time != Some(length(span)));

            // A sentence states at most one time, which must hold for all of its predicates.
            let is_simultaneous =
                |one: &Timed<'_>| self.time(one) == time || time.is_none() && one.at == timed.at;
            let may_continue = timed.occurrences == 1 && previous.is_some_and(is_simultaneous);
            let continuation = may_continue.then(|| self.text(&timed.fact, "", downtime));
            add(self.text(&timed.fact, &when, downtime), continuation);
            previous = Some(timed);
        }

        let list = |nodes: &[NodeNo]| self.names.list_with_group(nodes, &self.story.plan.roster);
        let texts = sentences.into_iter().map(|(subjects, predicates)| match &subjects[..] {
            [] => predicates.concat(),
            nodes => format!("{} {}.", list(nodes), join(predicates, "and")),
        });
        Vec::from_iter(texts).join(" ")
    }

    /// Returns the time that the sentence for a fact states. The cluster's startup has none.
    fn time(&self, timed: &Timed<'_>) -> Option<String> {
        (timed.fact.shows_time() && timed.at >= self.zero)
            .then(|| length(timed.at.since(self.zero)))
    }

    /// Returns true if a few times can follow the first sentence with "after". Otherwise, all are
    /// stated with "at".
    fn is_relative(&self, events: &[Timed<'_>]) -> bool {
        let zero = length(Span::ZERO);
        let later = events.iter().filter_map(|timed| self.time(timed)).filter(|time| *time != zero);
        events.first().is_some_and(|first| self.time(first).is_some_and(|time| time == zero))
            && later.count() <= RELATIVE_TIMES_MAX
            && !events
                .iter()
                .any(|timed| matches!(timed.fact, Fact::Omitted { .. } | Fact::Flap(_)))
    }

    /// Returns the words for a fact. `when` is the phrase for its time or its frequency.
    fn text(&self, fact: &Fact<'_>, when: &str, downtime: Option<Span>) -> Text {
        let Printer { story, names, .. } = *self;
        let name = |node: &NodeNo| names.of_node(*node);
        let about = |nodes: &[NodeNo], predicate| Text::About(nodes.to_vec(), predicate);
        let timed = |(nodes, text): (_, String)| Text::About(nodes, text + when);
        let was = |nodes: &[NodeNo]| verb(nodes.len(), "was", "were");

        let clause = match fact {
            Fact::Defect(defect) => {
                format!("the defect `{}` was injected: {}", defect.name(), defect.description())
            }
            Fact::ShortTimeout { round_trip, timeout } => format!(
                "a round trip takes up to {}, which is too long for the node timeout of {}",
                duration(*round_trip),
                duration(*timeout)
            ),

            Fact::Nodes(nodes, event) => {
                return about(nodes, phrases::node_event(*event, nodes.len(), names) + when);
            }
            Fact::Links(paths, event) => phrases::link_event(paths, *event, names) + when,
            Fact::Split(split) => match &split.sides[..] {
                [one, _] if one.nodes.len() == 1 && !one.has_clients && split.has_majority() => {
                    return about(&one.nodes, format!("was cut off{when}"));
                }
                _ => format!("the network was split{when} into {}", phrases::sides(split, names)),
            },
            Fact::StillSplit(split) => {
                format!("the sides were now {}", phrases::sides(split, names))
            }
            Fact::Healed => format!("the partition healed{when}"),
            Fact::Flap(flap) => {
                let when = format!(
                    " {} times between {} and {} (for up to {} each)",
                    flap.times,
                    length(flap.from.since(self.zero)),
                    length(flap.to.since(self.zero)),
                    length(flap.longest)
                );
                return self.text(&flap.cut, &when, None);
            }

            Fact::Changed(nodes, change) => {
                return about(nodes, phrases::node_change(change, nodes.len(), names) + when);
            }
            Fact::Cluster(change) => return timed(phrases::cluster_change(change, names)),
            Fact::StepFailed(step) => return Text::Shared(Some(step.sentence(when))),
            Fact::MoreStepsFailed(more) => format!("{} failed", plural(*more, "more step")),

            Fact::Suspected { nodes, peak } => {
                format!("{} {} flagged as PFAIL{}", names.list(nodes), was(nodes), shortfall(*peak))
            }
            Fact::NotReplaced { master, wait } => {
                format!("{} was marked as FAIL, but {}", name(master), wait.reason(names))
            }
            Fact::FailedWithoutSlots { nodes, orphan } => {
                let orphan =
                    orphan.map(|it| format!(", and {} had no other working replica", name(&it)));
                format!(
                    "{} {} marked as FAIL{when}{}. Only a master with slots is replaced",
                    names.list(nodes),
                    was(nodes),
                    orphan.unwrap_or_default()
                )
            }
            Fact::ReplicationCut { master, replica } => format!(
                "while the link was cut, no writes passed from {} to the replica {}",
                name(master),
                name(replica)
            ),
            Fact::Failovers { winners, masters, kind } => {
                let masters =
                    if masters.is_empty() { "a master".into() } else { names.list(masters) };
                return about(winners, format!("replaced {masters}{}", means(*kind)));
            }
            Fact::Obstacle(wait) => return timed(wait.as_past(names)),
            Fact::Recovered(service) | Fact::Service(service) => {
                change_in_service(service, when, downtime)
            }

            &Fact::Omitted { changes, failovers, outages, are_repeats } => {
                let counts = [(changes, "step"), (failovers, "failover"), (outages, "outage")];
                let parts = counts.iter().filter(|&&(number, _)| number > 0);
                let list = join(parts.map(|&(number, noun)| plural(number, noun)).collect(), "and");
                let total = downtime.filter(|_| outages > 0).map(|it| format!(" ({})", length(it)));
                let kind = if are_repeats { ", all like those before" } else { "" };
                format!("not shown here: {list}{}{kind}", total.unwrap_or_default())
            }

            Fact::Unheard { winner, unaware } => format!(
                "{} had only just been promoted, and {} had not yet heard of that",
                name(winner),
                names.list(unaware)
            ),
            Fact::Spared(slots) => {
                let share = (f64::from(*slots) * 100.0 / f64::from(SLOTS)).round().clamp(1.0, 99.0);
                format!("{share}% of the slots were served throughout")
            }
            Fact::NoTimeout => "no node timed out on a peer (cluster-node-timeout)".into(),
            Fact::NoFailover => "no failover happened".into(),
            Fact::BriefDowntime => {
                return Text::Shared(Some(service_text::summary(&story.service.clients)));
            }
            Fact::SeveralClusters => {
                "a slot counts as served if any of the clusters served it".into()
            }
            Fact::SplitBrain => return Text::Shared(split_brain(story, names)),
            Fact::WritesKept => "no acknowledged write was lost".into(),
            Fact::FateOfKeys => return Text::Shared(data_loss::summary(story, names)),
            Fact::Unfinished(item) => phrases::unfinished(item, names),
            Fact::MoreUnfinished(more) => {
                format!("{} remained unfinished", plural(*more, "more change"))
            }
            Fact::OpenSlots => {
                let is = verb(story.open_slots.len().into(), "is", "are");
                format!("{} {is} still open", the_slots(&story.open_slots))
            }
        };
        about(&[], clause)
    }
}

fn change_in_service(service: &Service, when: &str, downtime: Option<Span>) -> String {
    let slots = the_slots(&service.slots);
    let was = verb(service.slots.len().into(), "was", "were");
    let state = match (service.access, service.is_ongoing) {
        (Access::WritesRefused(_), false) => format!("writes to {slots} were accepted again"),
        (Access::WritesRefused(_), true) => format!("writes to {slots} were still refused"),
        (Access::WritesPostponed(_), false) => format!("the write pause on {slots} ended"),
        (Access::WritesPostponed(_), true) => {
            format!("the write pause on {slots} was not yet over")
        }
        (_, false) if service.slots.len() == SLOTS => "service returned".into(),
        (_, false) => format!("{slots} {was} served again"),
        (_, true) if service.slots.len() == SLOTS => "no slots were served".into(),
        (_, true) => format!("{slots} {was} still not served"),
    };
    let end = if service.is_ongoing { " when the run ended" } else { "" };
    let scope = match service.clients {
        Clients::All => "",
        Clients::MajoritySide => "on the majority side, ",
        Clients::OfNewMasters => "for clients that moved to the new masters, ",
        Clients::OfConnectedMasters => "for clients that avoided the cut-off masters, ",
    };
    let noun =
        if let Access::WritesPostponed(_) = service.access { "a delay" } else { "an outage" };
    let span = downtime.map(|span| format!(" ({noun} of {})", length(span)));
    let worst = service.worst_slot.map(|time| {
        format!(". No slot was unavailable for more than {} of that time", length(time))
    });
    format!("{scope}{state}{end}{when}{}{}", span.unwrap_or_default(), worst.unwrap_or_default())
}

fn means(kind: FailoverKind) -> &'static str {
    match kind {
        FailoverKind::Automatic => " by election",
        FailoverKind::Manual(ManualFailoverKind::Coordinated) => " by CLUSTER FAILOVER",
        FailoverKind::Manual(ManualFailoverKind::Forced) => " by CLUSTER FAILOVER FORCE",
        FailoverKind::Manual(ManualFailoverKind::MasterShutdown) => " by a failover on shutdown",
        FailoverKind::Takeover => " by CLUSTER FAILOVER TAKEOVER",
        FailoverKind::Unknown => "",
    }
}

/// Returns the reason why PFAIL flags did not lead to FAIL.
fn shortfall(peak: Tally) -> String {
    let Tally { count, masters } = peak;
    match count {
        0 => ", but not by a master that counts towards the quorum".into(),
        // In some versions, the flags of masters without slots count too.
        _ if count > masters => ", but no node set FAIL".into(),
        _ if peak.is_quorum() => {
            format!(
                " by {count} of {masters} masters, but no node collected a quorum of their reports"
            )
        }
        _ => format!(", but never by more than {}", peak.against_quorum()),
    }
}

/// Returns a sentence on the slots that two masters served at once, if there are any.
fn split_brain(story: &Story<'_>, names: &Names) -> Option<String> {
    let contests = story.contests().iter().filter(|contest| contest.overlap > Span::ZERO);
    let longest = contests.clone().max_by_key(|contest| contest.overlap)?;
    if longest.overlap < LONG_STALL {
        return None;
    }
    let mut slots = SlotSet::default();
    for contest in contests.clone() {
        slots.union_with(&contest.slots);
    }

    let (winner, loser) = (names.of_node(longest.winner), names.of_node(longest.loser));
    let time = duration(longest.overlap);
    let slots = the_slots(&slots);
    let mut text = format!("Split brain: two masters at once served {slots} for up to {time}");
    if contests.clone().any(|contest| contest.lasts) {
        text += ", until the run ended";
    }

    if let Some((winning, losing)) = longest.deciding_epochs() {
        text += &match longest.decided_at {
            Some(_) => format!(
                "; {loser} lost to {winner}'s higher config epoch ({winning} against {losing})"
            ),
            None => format!("; {winner} has config epoch {winning}, and {loser} only {losing}"),
        };
    }
    Some(text + ".")
}
