//! The short account of a run: what happened, how long it lasted, and what was lost.

use std::collections::BTreeMap;

use crate::story::narration::{Names, capitalize, duration, join, verb};
use crate::story::phases::{Outage, Wait};
use crate::story::{Act, Story, StoryEvent, data_loss, service_text};
use sim_engine::network::NodeNo;
use sim_engine::service::{DownReason, Downtime, Obstacle, ServiceHistory};
use sim_engine::world::Fault;
use sim_engine::world::observe::LONG_STALL;
use sim_node::effect::{Exit, Notice};
use sim_scenario::durations::seconds;
use sim_store::time::{Span, Time};

/// Formats the length of an outage or a phase. A single unit lets readers add the phases up.
#[must_use]
pub fn length(span: Span) -> String {
    format!("{} s", seconds(span, 2))
}

/// Returns the opening sentences for a run with these outages.
#[must_use]
pub fn opening(story: &Story<'_>, outages: &[Outage], names: &Names) -> String {
    let mut sentences = Vec::new();
    match outages {
        [] => {
            if let Some(failover) = failovers(story, story.began, story.ended, &[], names) {
                sentences.push(format!("{failover}."));
            }
            sentences.push(service_text::summary(&story.service.clients));
        }
        [outage] => sentences.push(capitalize(&describe(story, outage, names))),
        _ => {
            let total = Span(outages.iter().map(|outage| outage.length().0).sum());
            let ending = if outages.iter().any(|outage| outage.is_ongoing) {
                " The last one had not ended when the run did."
            } else {
                ""
            };
            let count = outages.len();
            sentences.push(format!(
                "There were {count} outages, of {} in total.{ending}",
                length(total)
            ));
        }
    }
    sentences.extend(data_loss::summary(story, names));
    sentences.join(" ")
}

/// Describes how an outage began, whether a failover happened, and how it ended.
#[must_use]
pub fn describe(story: &Story<'_>, outage: &Outage, names: &Names) -> String {
    let (mut beginning, mut subjects) = beginning(story, outage, names);
    let later = later_victims(story, outage, &subjects);
    if !later.is_empty() {
        beginning += &format!(", then {} went down", subject(&later, "nodes", names));
        // A pronoun would now be ambiguous.
        subjects.clear();
    }
    let failover = failovers(story, outage.from, outage.to, &subjects, names);
    let failover = failover.as_deref().unwrap_or("no failover happened");

    let side = if has_stragglers(story, outage) { " on the majority side" } else { "" };
    let length = length(outage.length());
    if outage.is_ongoing {
        // The obstacle that remains matters most, but comes last among the phases.
        let cause = match &outage.phases[..] {
            [_, .., last] if !last.wait.grows_with_setting() => last.wait.setting(),
            _ => None,
        };
        let cause = cause.map(|setting| format!(", because of {setting}")).unwrap_or_default();
        return format!(
            "{beginning}, {failover}, and service{side} had not returned when the run ended {length} later{cause}."
        );
    }
    format!("{beginning}, {failover}, and service{side} returned after {length}.")
}

/// Returns a clause on the start of an outage, and the nodes that it names.
fn beginning(story: &Story<'_>, outage: &Outage, names: &Names) -> (String, Vec<NodeNo>) {
    let mut groups: BTreeMap<&str, Vec<NodeNo>> = BTreeMap::new();
    for service in &outage.first_states {
        let (Some(node), Some(obstacle)) = (service.node, service.access.obstacle()) else {
            continue;
        };
        let Some(fate) = fate(story, node, obstacle, outage) else { continue };
        let nodes = groups.entry(fate).or_default();
        if !nodes.contains(&node) {
            nodes.push(node);
        }
    }
    if groups.is_empty() {
        let service = &outage.first_states[0];
        let nodes = Vec::from_iter(service.node);
        return (service_text::reason(service, &nodes, names), nodes);
    }

    let clauses = groups.iter().map(|(fate, nodes)| {
        let fate = fate.replace("was", verb(nodes.len(), "was", "were"));
        format!("{} {fate}", subject(nodes, "masters", names))
    });
    (join(clauses.collect(), "and"), groups.into_values().flatten().collect())
}

/// Returns the nodes besides `first` that stop or are paused in the course of an outage.
fn later_victims(story: &Story<'_>, outage: &Outage, first: &[NodeNo]) -> Vec<NodeNo> {
    let mut seen = first.to_vec();
    let mut victims = Vec::new();
    for event in events(story, outage.from, outage.to) {
        let (Act::Crashed(node) | Act::Ended(node, _) | Act::Fault(Fault::Pause(node))) = event.act
        else {
            continue;
        };
        if outage.from < event.at && event.at < outage.to && !seen.contains(&node) {
            victims.push(node);
        }
        seen.push(node);
    }
    victims
}

/// Names a few nodes, or counts them by their role. A fault may have hit other nodes too.
fn subject(nodes: &[NodeNo], role: &str, names: &Names) -> String {
    if nodes.len() <= 3 { names.list(nodes) } else { format!("{} {role}", nodes.len()) }
}

/// Returns a predicate for the fault that has hit a master at the start of an outage, if one has.
fn fate(
    story: &Story<'_>,
    node: NodeNo,
    obstacle: Obstacle,
    outage: &Outage,
) -> Option<&'static str> {
    let at = outage.from;
    let needs_no_failover = matches!(outage.phases[0].wait, Wait::Obstacle(_));
    match obstacle {
        Obstacle::Frozen => Some("was paused"),
        Obstacle::Unreachable if needs_no_failover => Some("was cut off from the clients"),
        Obstacle::Unreachable => Some("was cut off"),
        Obstacle::ClusterDown(DownReason::Minority) => Some("lost contact with too many masters"),
        Obstacle::Stopped => events(story, at, at).iter().find_map(|event| match event.act {
            Act::Fault(Fault::PowerOff(victim)) if victim == node => Some("lost power"),
            _ if event.act.node() != Some(node) => None,
            Act::Crashed(_) => Some("crashed"),
            Act::Ended(_, Some(Exit::Shutdown)) => Some("shut down"),
            Act::Ended(_, Some(Exit::Fatal | Exit::Crash)) => Some("exited"),
            Act::Ended(_, None) => Some("was killed"),
            _ => None,
        }),
        _ => None,
    }
}

fn events<'s>(story: &'s Story<'_>, from: Time, to: Time) -> &'s [StoryEvent] {
    let earlier = &story.turns[..story.turns.partition_point(|event| event.at <= to)];
    &earlier[earlier.partition_point(|event| event.at < from)..]
}

/// Returns a clause on the promotions in a period. A pronoun stands for the `named` nodes.
fn failovers(
    story: &Story<'_>,
    from: Time,
    to: Time,
    named: &[NodeNo],
    names: &Names,
) -> Option<String> {
    let mut promotions = Vec::new();
    for event in events(story, from, to) {
        if let Act::Notice(winner, Notice::Promoted { over, .. }) = event.act {
            promotions.push((story.node(over), winner));
        }
    }

    // List the winners in the order of the masters that they replaced.
    promotions.sort_unstable_by_key(|&(old, winner)| {
        (named.iter().position(|&node| Some(node) == old), winner)
    });
    let replaced = Vec::from_iter(promotions.iter().filter_map(|&(old, _)| old));
    let winners = Vec::from_iter(promotions.iter().map(|&(_, winner)| winner));

    let are_named =
        replaced.len() == named.len() && named.iter().all(|node| replaced.contains(node));
    Some(match (&winners[..], &replaced[..]) {
        ([], _) => return None,
        ([_], []) => "a failover happened".to_owned(),
        (_, [_, ..]) if are_named => {
            format!(
                "{} replaced {}",
                subject(&winners, "replicas", names),
                verb(named.len(), "it", "them")
            )
        }
        ([winner], [old]) => format!("{} replaced {}", names.of_node(*winner), names.of_node(*old)),
        _ => format!("{} failovers happened", winners.len()),
    })
}

/// Returns true if the scenario's clients did not have this outage, but another one.
fn has_stragglers(story: &Story<'_>, outage: &Outage) -> bool {
    let Some(majority) = &story.service.majority else { return false };
    let during = |history: &ServiceHistory| {
        history.downtime().filter(|period| period.from < outage.to && outage.from < period.to)
    };
    during(majority).periods() != during(&story.service.clients).periods()
}

/// Returns sentences on the harm that the phases do not show.
#[must_use]
pub fn remarks(story: &Story<'_>, names: &Names) -> Vec<String> {
    let record = &story.service;
    let mut sentences = Vec::new();
    let uncovered = downtime_of(record.of_majority(), DownReason::Coverage).total();
    if uncovered >= LONG_STALL {
        sentences.push(format!(
            "For {}, other masters refused clients too (cluster-require-full-coverage).",
            duration(uncovered)
        ));
    }

    let longest_doomed = record.doomed.iter().max_by_key(|period| period.length());
    if let Some(doomed) = longest_doomed.filter(|period| period.length() >= LONG_STALL) {
        sentences.push(format!(
            "A client that stayed with {} would have lost {} of writes.",
            names.of_node(doomed.node),
            duration(doomed.length())
        ));
    }

    if record.majority.is_some() {
        let downtime = record.clients.downtime();
        let ending = if downtime.lasts() { ", until the run ended" } else { "" };
        sentences.push(format!(
            "Clients that did not move to the majority side had {} of downtime{ending}.",
            duration(downtime.total())
        ));
    }
    sentences
}

fn downtime_of(history: &ServiceHistory, reason: DownReason) -> Downtime {
    history
        .downtime()
        .filter(|period| period.service.access.obstacle() == Some(Obstacle::ClusterDown(reason)))
}
