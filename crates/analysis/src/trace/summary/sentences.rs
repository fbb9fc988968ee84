//! Prints facts, one short sentence for each.

use crate::trace::format::{DisplayNames, duration, join, slots_phrase, verb};
use crate::trace::formatter::sentence;
use crate::trace::shard::{FailoverKind, QuorumCount};
use crate::trace::summary::fact::{ClientScope, OutageEnd, SummaryFact, TimedFact};
use crate::trace::summary::{format_duration, phrases};
use crate::trace::timeline::annotations::TimelineAnnotations;
use crate::trace::{Trace, data_loss, describe_sync_failure, service_text};
use sim_core::{SLOTS, SlotSet, Span, Time};
use sim_engine::{LONG_STALL, NodeNo};
use sim_node::{Access, ManualFailoverKind};
use sim_scenario::units::plural;

/// With more times than this, "after" could be taken to count from the previous sentence.
const RELATIVE_TIMES_MAX: usize = 2;

pub(super) struct FactPrinter<'a> {
    trace: &'a Trace<'a>,
    names: &'a DisplayNames,
    /// All times count from this one, as those of the timeline's rows do.
    time_origin: Time,
}

enum FactText {
    /// A predicate, with the nodes that it agrees with. Without nodes, it is a whole clause.
    Predicate(Vec<NodeNo>, String),
    /// Complete sentences that other reports share, if there are any.
    Sentences(Option<String>),
}

impl<'a> FactPrinter<'a> {
    pub(super) fn new(trace: &'a Trace<'a>, names: &'a DisplayNames) -> FactPrinter<'a> {
        FactPrinter::with_origin(trace, names, TimelineAnnotations::of(trace).time_origin(trace))
    }

    pub(super) fn with_origin(
        trace: &'a Trace<'a>,
        names: &'a DisplayNames,
        time_origin: Time,
    ) -> FactPrinter<'a> {
        FactPrinter { trace, names, time_origin }
    }

    pub(super) fn print(&self, conditions: &[SummaryFact<'_>], facts: &[TimedFact<'_>]) -> String {
        // Each entry has the subjects and the predicates of one sentence.
        let mut sentences: Vec<(Vec<NodeNo>, Vec<String>)> = Vec::new();
        let mut add = |text, continuation| {
            if let Some(FactText::Predicate(nodes, predicate)) = continuation
                && !nodes.is_empty()
                && let Some((_, predicates)) = sentences.last_mut().filter(|last| last.0 == nodes)
            {
                return predicates.push(predicate);
            }
            sentences.push(match text {
                FactText::Predicate(nodes, text) if !nodes.is_empty() => (nodes, vec![text]),
                FactText::Predicate(_, clause) => (vec![], vec![sentence(&clause, self.names)]),
                FactText::Sentences(Some(text)) => (vec![], vec![text]),
                FactText::Sentences(None) => return,
            });
        };

        for fact in conditions {
            add(self.text(fact, "", None), None);
        }
        let is_relative = self.is_relative(facts);
        let mut previous: Option<&TimedFact<'_>> = None;
        for timed in facts {
            let time = self.time(timed);
            let when = match &time {
                Some(time) if is_relative && *time == format_duration(Span::ZERO) => String::new(),
                Some(time) if is_relative => format!(" after {time}"),
                Some(time) => format!(" at {time}"),
                None if timed.occurrences > 1 => format!(" {} times", timed.occurrences),
                None => String::new(),
            };
            // The time is also the length of an outage that began at zero.
            let downtime = Some(timed.downtime).filter(|&span| time != Some(format_duration(span)));

            // A sentence states at most one time, which must hold for all of its predicates.
            let is_simultaneous = |one: &TimedFact<'_>| {
                self.time(one) == time || time.is_none() && one.at == timed.at
            };
            let may_continue = timed.occurrences == 1 && previous.is_some_and(is_simultaneous);
            let continuation = may_continue.then(|| self.text(&timed.fact, "", downtime));
            add(self.text(&timed.fact, &when, downtime), continuation);
            previous = Some(timed);
        }

        let list = |nodes: &[NodeNo]| self.names.list_with_group(nodes, &self.trace.plan.roster);
        let texts = sentences.into_iter().map(|(subjects, predicates)| match &subjects[..] {
            [] => predicates.concat(),
            nodes => format!("{} {}.", list(nodes), join(predicates, "and")),
        });
        Vec::from_iter(texts).join(" ")
    }

    /// Returns the time that the sentence for a fact states. The cluster's startup has none.
    fn time(&self, timed: &TimedFact<'_>) -> Option<String> {
        (timed.fact.shows_time() && timed.at >= self.time_origin)
            .then(|| format_duration(timed.at.since(self.time_origin)))
    }

    /// Returns true if a few times can follow the first sentence with "after". Otherwise, all are
    /// stated with "at".
    fn is_relative(&self, events: &[TimedFact<'_>]) -> bool {
        let zero = format_duration(Span::ZERO);
        let later = events.iter().filter_map(|timed| self.time(timed)).filter(|time| *time != zero);
        events.first().is_some_and(|first| self.time(first).is_some_and(|time| time == zero))
            && later.count() <= RELATIVE_TIMES_MAX
            && !events.iter().any(|timed| {
                matches!(timed.fact, SummaryFact::Omitted { .. } | SummaryFact::Flap(_))
            })
    }

    /// Returns the words for a fact. `when` is the phrase for its time or its frequency.
    fn text(&self, fact: &SummaryFact<'_>, when: &str, downtime: Option<Span>) -> FactText {
        let FactPrinter { trace, names, .. } = *self;
        let name = |node: &NodeNo| names.name(*node);
        let about = |nodes: &[NodeNo], predicate| FactText::Predicate(nodes.to_vec(), predicate);
        let timed = |(nodes, text): (_, String)| FactText::Predicate(nodes, text + when);
        let was = |nodes: &[NodeNo]| verb(nodes.len(), "was", "were");

        let clause = match fact {
            SummaryFact::Defect(defect) => {
                format!("the defect `{}` was injected: {}", defect.name(), defect.description())
            }
            SummaryFact::ShortTimeout { round_trip, timeout } => format!(
                "a round trip takes up to {}, which is too long for the node timeout of {}",
                duration(*round_trip),
                duration(*timeout)
            ),

            SummaryFact::NodeFault(nodes, event) => {
                return about(nodes, phrases::node_event(*event, nodes.len(), names) + when);
            }
            SummaryFact::LinkFault(paths, event) => {
                phrases::link_event(paths, *event, names) + when
            }
            SummaryFact::Partitioned(split) => match &split.sides[..] {
                [one, _] if one.nodes.len() == 1 && !one.has_clients && split.has_majority() => {
                    return about(&one.nodes, format!("was cut off{when}"));
                }
                _ => format!(
                    "the network was split{when} into {}",
                    phrases::describe_sides(split, names)
                ),
            },
            SummaryFact::StillPartitioned(split) => {
                format!("the sides were now {}", phrases::describe_sides(split, names))
            }
            SummaryFact::Healed => format!("the partition healed{when}"),
            SummaryFact::Flap(flap) => {
                let when = format!(
                    " {} times between {} and {} (for up to {} each)",
                    flap.count,
                    format_duration(flap.from.since(self.time_origin)),
                    format_duration(flap.to.since(self.time_origin)),
                    format_duration(flap.longest)
                );
                return self.text(&flap.cut, &when, None);
            }

            SummaryFact::NodeChanged(nodes, change) => {
                return about(nodes, phrases::node_change(change, nodes.len(), names) + when);
            }
            SummaryFact::ClusterChanged(change) => {
                return timed(phrases::cluster_change(change, names));
            }
            SummaryFact::StepFailed(step) => return FactText::Sentences(Some(step.sentence(when))),
            SummaryFact::MoreStepsFailed(more) => format!("{} failed", plural(*more, "more step")),

            SummaryFact::Suspected { nodes, peak_flags } => {
                format!(
                    "{} {} flagged as PFAIL{}",
                    names.list(nodes),
                    was(nodes),
                    explain_missing_quorum(*peak_flags)
                )
            }
            SummaryFact::NotReplaced { master, reason } => {
                format!("{} was marked as FAIL, but {}", name(master), reason.reason(names))
            }
            SummaryFact::FailedWithoutSlots { nodes, orphan } => {
                let orphan =
                    orphan.map(|it| format!(", and {} had no other working replica", name(&it)));
                format!(
                    "{} {} marked as FAIL{when}{}. Only a master with slots is replaced",
                    names.list(nodes),
                    was(nodes),
                    orphan.unwrap_or_default()
                )
            }
            SummaryFact::ReplicationCut { master, replica } => format!(
                "while the link was cut, no writes passed from {} to the replica {}",
                name(master),
                name(replica)
            ),
            SummaryFact::Failovers { winners, masters, kind } => {
                let masters =
                    if masters.is_empty() { "a master".into() } else { names.list(masters) };
                return about(winners, format!("replaced {masters}{}", failover_method(*kind)));
            }
            SummaryFact::Obstacle(reason) => return timed(reason.describe_in_past_tense(names)),
            SummaryFact::PartialState(end) | SummaryFact::ServiceState(end) => {
                describe_service_change(end, when, downtime)
            }

            &SummaryFact::Omitted { changes, failovers, outages, are_repeats } => {
                let counts = [(changes, "step"), (failovers, "failover"), (outages, "outage")];
                let parts = counts.iter().filter(|&&(number, _)| number > 0);
                let list = join(parts.map(|&(number, noun)| plural(number, noun)).collect(), "and");
                let total = downtime
                    .filter(|_| outages > 0)
                    .map(|it| format!(" ({})", format_duration(it)));
                let kind = if are_repeats { ", all like those before" } else { "" };
                format!("not shown here: {list}{}{kind}", total.unwrap_or_default())
            }

            SummaryFact::UnannouncedPromotion { winner, unaware_nodes } => format!(
                "{} had only just been promoted, and {} had not yet heard of that",
                name(winner),
                names.list(unaware_nodes)
            ),
            SummaryFact::UnaffectedSlots(slots) => {
                let share = (f64::from(*slots) * 100.0 / f64::from(SLOTS)).round().clamp(1.0, 99.0);
                format!("{share}% of the slots were served throughout")
            }
            SummaryFact::NoTimeout => "no node timed out on a peer (cluster-node-timeout)".into(),
            SummaryFact::NoFailover => "no failover happened".into(),
            SummaryFact::SyncFailed(nodes, failure) => {
                format!("{} could not sync: {}", names.list(nodes), describe_sync_failure(*failure))
            }
            SummaryFact::FatalExit(nodes, reason) => {
                format!("{} exited because {reason}", names.list(nodes))
            }
            SummaryFact::Task(task) => {
                format!("{} {}", name(&task.node), task.past_predicate(names))
            }
            SummaryFact::LongestResync { resync, count } => {
                let time = duration(resync.length());
                match count {
                    1 => format!("the full resync of {} took {time}", name(&resync.node)),
                    _ => format!("{count} full resyncs took up to {time} each"),
                }
            }
            SummaryFact::ResyncLoop(position) => {
                let overflow = &trace.tasks.overflows[*position];
                let replica = name(&overflow.replica);
                format!(
                    "for a time, {replica} could not sync, because {}",
                    overflow.describe(names)
                )
            }
            SummaryFact::UnfinishedTasks => {
                let clauses = trace.unfinished_tasks(names);
                let mut text = format!("at the end, {}", clauses[0].1);
                if clauses.len() > 1 {
                    let others = Vec::from_iter(clauses[1..].iter().map(|(node, _)| *node));
                    let (list, were) = (names.list(&others), was(&others));
                    text += &format!("; {list} {were} also still saving, loading or syncing");
                }
                text
            }
            SummaryFact::BriefDowntime => {
                return FactText::Sentences(Some(service_text::summary(&trace.service.clients)));
            }
            SummaryFact::WaitOutage(outage) => {
                return FactText::Sentences(Some(outage.sentence(trace, names)));
            }
            SummaryFact::SeveralClusters => {
                "a slot counts as served if any of the clusters served it".into()
            }
            SummaryFact::SplitBrain => {
                return FactText::Sentences(describe_split_brain(trace, names));
            }
            SummaryFact::NoWritesLost => "no acknowledged write was lost".into(),
            SummaryFact::KeyLossSummary => {
                return FactText::Sentences(data_loss::summary(trace, names));
            }
            SummaryFact::Unfinished(item) => phrases::describe_unfinished(item, names),
            SummaryFact::MoreUnfinished(more) => {
                format!("{} remained unfinished", plural(*more, "more change"))
            }
            SummaryFact::OpenSlots => {
                let is = verb(trace.open_slots.len().into(), "is", "are");
                format!("{} {is} still open", slots_phrase(&trace.open_slots))
            }
        };
        about(&[], clause)
    }
}

fn describe_service_change(service: &OutageEnd, when: &str, downtime: Option<Span>) -> String {
    let slots = slots_phrase(&service.slots);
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
        ClientScope::All => "",
        ClientScope::MajoritySide => "on the majority side, ",
        ClientScope::UsingNewMasters => "for clients that moved to the new masters, ",
        ClientScope::UsingConnectedMasters => "for clients that avoided the cut-off masters, ",
        ClientScope::StayingWithNodes => "for clients that stayed with their nodes, ",
    };
    let noun =
        if let Access::WritesPostponed(_) = service.access { "a delay" } else { "an outage" };
    let span = downtime.map(|span| format!(" ({noun} of {})", format_duration(span)));
    let worst = service.worst_slot.map(|time| {
        format!(". No slot was unavailable for more than {} of that time", format_duration(time))
    });
    format!("{scope}{state}{end}{when}{}{}", span.unwrap_or_default(), worst.unwrap_or_default())
}

fn failover_method(kind: FailoverKind) -> &'static str {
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
fn explain_missing_quorum(peak: QuorumCount) -> String {
    let QuorumCount { count, masters } = peak;
    match count {
        0 => ", but not by a master that counts towards the quorum".into(),
        // In some versions, the flags of masters without slots count too.
        _ if count > masters => ", but no node set FAIL".into(),
        _ if peak.is_quorum() => {
            format!(
                " by {count} of {masters} masters, but no node collected a quorum of their reports"
            )
        }
        _ => format!(", but never by more than {}", peak.compare_with_quorum()),
    }
}

/// Returns a sentence on the slots that two masters served at once, if there are any.
fn describe_split_brain(trace: &Trace<'_>, names: &DisplayNames) -> Option<String> {
    let periods = trace.dual_master_periods().iter().filter(|period| period.overlap > Span::ZERO);
    let longest = periods.clone().max_by_key(|period| period.overlap)?;
    if longest.overlap < LONG_STALL {
        return None;
    }
    let mut slots = SlotSet::default();
    for period in periods.clone() {
        slots.union_with(&period.slots);
    }

    let (winner, loser) = (names.name(longest.winner), names.name(longest.loser));
    let time = duration(longest.overlap);
    let slots = slots_phrase(&slots);
    let mut text = format!("Split brain: two masters at once served {slots} for up to {time}");
    if periods.clone().any(|period| period.is_ongoing) {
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
