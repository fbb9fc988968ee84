//! Answers `sim why` questions with a short reason and a chronological chain of causes.
//!
//! The condition is evaluated after every event, just like in `wait until`. The event that changed
//! the result is then traced through its [causes](CausalGraph) back to the initial fault or command. The
//! resulting chain is rendered as rows of a [timeline](crate::trace::timeline).

mod addresses;
mod blockers;
mod caption_wording;
mod chain;
mod claim;
mod decisions;
mod incident;
mod loss;
mod lost_keys;
mod manual_failover;
mod natural_language;
mod no_failover;
mod orphan;
mod outage;
mod question;
mod reason;
mod service;
mod slot_history;
mod state_changes;
mod subject;
mod suggestions;
mod syncs;
mod target;
mod views;
mod violation;
mod wait;

pub(crate) use crate::trace::why::addresses::MASTER_LINK;
pub use crate::trace::why::chain::ChainStep;
pub use crate::trace::why::incident::Incident;
pub use crate::trace::why::question::Question;
pub use crate::trace::why::subject::Subject;
pub use crate::trace::why::suggestions::{SuggestedQuestion, suggested_questions};

use std::collections::BTreeMap;

use crate::trace::format::DisplayNames;
use crate::trace::timeline::annotations::TimelineAnnotations;
use crate::trace::why::chain::CausalChain;
use crate::trace::why::no_failover::Blocker;
use crate::trace::why::service::CLUSTER_OK;
use crate::trace::why::target::{
    ConditionInterval, blocking_events, intervals, similar_conditions, triggering_event,
};
use crate::trace::{CausalGraph, EventKind, Trace, service_text};
use sim_core::{Slot, Time};
use sim_engine::{NodeNo, Violation};
use sim_node::{Access, NodeRole, UnavailableCause};
use sim_scenario::condition::{ClusterInfoState, Condition, PeerStatus};
use sim_scenario::durations::seconds;

/// The note on an answer that no recorded decision supports.
const UNKNOWN_CAUSE: &str = "the cause is unknown: no recorded decision explains this";

/// The hint for when there is no better question to suggest.
const SEE_TIMELINE: &str = "run `sim timeline` to see what happened";

/// The maximum number of similar questions in a hint.
const MAX_SUGGESTIONS: usize = 4;

/// The answer to a `sim why` question.
#[derive(Debug, Clone)]
pub struct Answer {
    pub names: DisplayNames,
    /// The time of the first fault or command, which is the origin of all printed times.
    pub time_origin: Time,
    /// The statement being explained.
    pub claim: String,
    /// A short reason, if one was found.
    pub reason: Option<String>,
    /// When the statement became true, or `None` if it was true from the start.
    pub from: Option<Time>,
    /// When the statement stopped being true, or `None` if it never did.
    pub to: Option<Time>,
    /// True if the statement describes an instant rather than a lasting state.
    pub(crate) is_instant: bool,
    /// The chain of causes, in chronological order.
    pub chain: Vec<ChainStep>,
    /// Additional notes that explain why the state persists and how to fix it.
    pub notes: Vec<String>,
}

/// The error for a question whose premise does not hold in the run.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct UnanswerableQuestion {
    pub message: String,
    /// A suggestion for what to ask instead.
    pub hint: String,
}

/// Answers questions about a recorded run.
pub(super) struct Explainer<'s> {
    pub(super) trace: &'s Trace<'s>,
    pub(super) causes: CausalGraph,
    pub(super) annotations: TimelineAnnotations,
    pub(super) names: DisplayNames,
    pub(super) time_origin: Time,
    /// Outages that ended before this time are ignored.
    pub(super) outages_since: Time,
}

/// Returns the reference time for all printed timestamps.
#[must_use]
pub fn time_origin(trace: &Trace<'_>) -> Time {
    TimelineAnnotations::of(trace).time_origin(trace)
}

/// Answers [`Question::Outage`], but ignores the outages that ended before `since`.
///
/// # Errors
/// Returns an error if there was no outage.
pub fn answer_outage_since(
    trace: &Trace<'_>,
    slot: Option<Slot>,
    since: Time,
) -> Result<Answer, UnanswerableQuestion> {
    Explainer { outages_since: since, ..Explainer::new(trace) }.answer_outage(slot, None)
}

/// Answers a question about the state at time `at`. If `at` is `None`, the first occurrence is
/// explained.
///
/// # Errors
/// Returns an error if the question's premise never held, or did not hold at that time.
pub fn answer(
    trace: &Trace<'_>,
    question: &Question,
    at: Option<Time>,
) -> Result<Answer, UnanswerableQuestion> {
    const ANY_COMMAND: &str = "";

    let explainer = Explainer::new(trace);
    match question {
        Question::Outage(slot) => explainer.answer_outage(*slot, at),
        // Conversely, clients can see an outage while every node reports `ok`.
        Question::WhyNot(subject) if *subject == CLUSTER_OK => {
            let state_answer = explainer.with_downtime(explainer.explain_false(subject, at));
            state_answer.or_else(|was_ok| {
                let mut answer =
                    explainer.explain_worst_outage(None, at).or(Err(was_ok.clone()))?;
                answer.notes.push(was_ok.message);
                Ok(answer)
            })
        }
        Question::Why(subject) if subject.is_cluster_state() => {
            explainer.with_downtime(explainer.explain_true(subject, at))
        }
        Question::WhyNot(subject) if subject.is_cluster_state() => {
            explainer.with_downtime(explainer.explain_false(subject, at))
        }
        Question::Why(subject) => explainer.explain_true(subject, at),
        Question::WhyNot(subject) => explainer.explain_false(subject, at),
        Question::Incident(incident) => explainer.explain_incident(*incident, at),
        Question::MissingIncident(incident) => explainer.explain_missing_incident(*incident, at),
        Question::LostWrite(key) => explainer.explain_data_loss(key.as_deref()),
        Question::RefusedCommand(node, command) => explainer
            .explain_refused_command(Some(*node), command, at)
            .or_else(|no_refusal| explainer.with_downtime(Err(no_refusal))),
        // Writes can fail without an error, and a scenario need not send any.
        Question::AnyRefusal => match explainer.explain_refused_command(None, ANY_COMMAND, at) {
            Ok(answer) => explainer.with_downtime(Ok(answer)),
            Err(no_refusal) => explainer.explain_worst_outage(None, at).or(Err(no_refusal)),
        },
        Question::Violation(invariant) => {
            match trace.violations.iter().find(|violation| violation.violates(*invariant)) {
                Some(violation) => Ok(explainer.explain_violation(violation)),
                None => Err(UnanswerableQuestion {
                    message: format!("`{invariant}` was not violated"),
                    hint: suggest_violations(trace),
                }),
            }
        }
        Question::Suspicion(node) => explainer.explain_pfail(*node, at),
        Question::EpochChange(node) => explainer.explain_epoch_change(*node, at),
        Question::SlowFailover(node) => explainer.explain_slow_failover(*node, at),
        Question::ExpiredFailover(node) => explainer.explain_expired_failover(*node, at),
        Question::FailedSync(node) => explainer.explain_failed_sync(*node, at),
        Question::Recovery => explainer.explain_recovery(at),
    }
}

/// Explains what keeps a subject false at the end of a run, if that differs from what made it
/// false. An assertion that fails then is about the obstacle, and not about the earlier change.
pub(crate) fn explain_final_obstacle(trace: &Trace<'_>, question: &Question) -> Option<Answer> {
    let Question::WhyNot(subject) = question else { return None };
    let explainer = Explainer::new(trace);
    let interval = intervals(trace).pop()?;
    if interval.holds || !explainer.follows_first_action(&interval) {
        return None;
    }

    let (claim, blocker) = explainer.later_blocker(subject, &interval)?;
    Some(explainer.answer_from_blocker(claim, blocker))
}

/// Explains why no replica has replaced a master whose slots are down at the end of the run, because
/// it does not run. Without `master`, it is the first such one.
#[must_use]
pub fn explain_missing_failover(trace: &Trace<'_>, master: Option<NodeNo>) -> Option<Answer> {
    let downtime = trace.service.clients.downtime();
    let periods = downtime.periods().iter();
    let master = periods
        .filter(|period| {
            period.is_ongoing && period.service.access == Access::Down(UnavailableCause::Stopped)
        })
        .filter_map(|period| period.service.node)
        .find(|&node| master.is_none_or(|master| master == node))?;

    let explainer = Explainer::new(trace);
    let (claim, blocker) = explainer.explain_not_replaced(master, trace.events.len());
    Some(explainer.answer_from_blocker(claim, blocker)).filter(|answer| answer.reason.is_some())
}

fn suggest_violations(trace: &Trace<'_>) -> String {
    let questions: Vec<String> = trace
        .violations
        .iter()
        .map(|violation| format!("`broken {}`", violation.invariant))
        .collect();
    suggest(&questions, "no invariant was violated in this run")
}

/// Returns a hint that lists `questions`, or `fallback` if there are none.
fn suggest(questions: &[String], fallback: &str) -> String {
    if questions.is_empty() {
        return fallback.to_owned();
    }
    format!("you can ask about: {}", questions.join(", "))
}

/// Explains an invariant violation.
#[must_use]
pub fn answer_violation(trace: &Trace<'_>, violation: &Violation) -> Answer {
    Explainer::new(trace).explain_violation(violation)
}

impl<'s> Explainer<'s> {
    fn new(trace: &'s Trace<'s>) -> Explainer<'s> {
        let annotations = TimelineAnnotations::of(trace);
        Explainer {
            trace,
            causes: CausalGraph::of(trace),
            time_origin: annotations.time_origin(trace),
            outages_since: Time::ZERO,
            annotations,
            names: DisplayNames::with_prefix(&trace.plan.roster),
        }
    }

    fn answer_outage(
        &self,
        slot: Option<Slot>,
        at: Option<Time>,
    ) -> Result<Answer, UnanswerableQuestion> {
        match self.explain_worst_outage(slot, at) {
            // A node without clients can be down although all slots are served.
            Err(no_outage) if slot.is_none() => {
                self.with_downtime(self.explain_false(&CLUSTER_OK, at)).or(Err(no_outage))
            }
            answer => answer,
        }
    }

    fn answer(&self, claim: String, targets: &[usize]) -> Answer {
        let chain = CausalChain::of(self, targets);
        let reason = self.reason_for(&claim, targets, &chain);
        Answer {
            names: self.names.clone(),
            time_origin: self.time_origin,
            claim,
            reason,
            from: None,
            to: None,
            is_instant: false,
            chain: chain.steps(),
            notes: Vec::new(),
        }
    }

    /// Explains why something did not happen.
    fn answer_from_blocker(&self, claim: String, blocker: Blocker) -> Answer {
        let mut answer = self.answer(claim, &blocker.events);
        answer.reason =
            blocker.reason.or_else(|| self.recorded_obstacle(&answer.claim, &blocker.events));
        if answer.reason.is_none() {
            answer.notes.push(UNKNOWN_CAUSE.to_owned());
        }
        answer
    }

    fn explain_true(
        &self,
        subject: &Subject,
        at: Option<Time>,
    ) -> Result<Answer, UnanswerableQuestion> {
        let intervals = intervals(self.trace);
        let matching = intervals.iter().filter(|interval| interval.holds);
        let selected = match at {
            Some(at) => matching.clone().find(|interval| interval.contains(at)),
            None => {
                let begun = matching.clone().find(|interval| self.follows_first_action(interval));
                begun
                    .or_else(|| {
                        matching.clone().find(|interval| interval.contains(self.time_origin))
                    })
                    .or(matching.clone().next_back())
            }
        };
        let Some(interval) = selected else {
            return Err(self.never_true_error(subject, at, matching.clone().next()));
        };
        let by_failed_sync = self.explain_link_by_failed_sync(subject, interval);
        Ok(by_failed_sync.unwrap_or_else(|| self.explain_interval(subject, interval)))
    }

    /// Explains why the subject is false at time `at`. Without a time, uses the first false
    /// interval that extends past the first fault or command.
    fn explain_false(
        &self,
        subject: &Subject,
        at: Option<Time>,
    ) -> Result<Answer, UnanswerableQuestion> {
        let intervals = intervals(self.trace);
        let false_intervals = intervals.iter().filter(|interval| !interval.holds);
        let selected = match at {
            Some(at) => false_intervals.clone().find(|interval| interval.contains(at)),
            // A replaced master starts as one, so its time as a replica is a later interval.
            None if self.is_demoted_at_end(subject) => false_intervals.clone().next_back(),
            None => false_intervals
                .clone()
                .find(|interval| interval.to.is_none_or(|to| to > self.time_origin)),
        };
        let Some(interval) = selected else { return Err(self.always_true_error(subject, at)) };

        if let Some(Blocker { reason: because, events }) =
            self.explain_stale_master_link(subject, interval)
        {
            let mut answer = self.answer(self.describe_subject(subject, false), &events);
            answer.reason = because;
            // The link may have gone down earlier, but for another reason.
            answer.from = events.last().map(|&event| self.trace.events[event].at);
            answer.to = interval.to;
            answer.notes = self.outage_notes(&events, interval);
            return Ok(answer);
        }

        if let Some(answer) = self.explain_link_by_failed_sync(subject, interval) {
            return Ok(answer);
        }

        // The subject became false after the first fault or command, so explain that change.
        if self.follows_first_action(interval) {
            let mut answer = self.explain_interval(subject, interval);
            if let Some((claim, Blocker { reason: Some(because), .. })) =
                self.later_blocker(subject, interval)
            {
                answer.notes.push(format!("{claim}, because {because}"));
            }
            return Ok(answer);
        }

        let next = intervals.iter().find(|next| Some(next.from) == interval.to);
        Ok(self.explain_always_false(subject, interval, next))
    }

    /// Returns true if the subject is a node's own role as a master, and that node has lost it to a
    /// newer claim for good.
    fn is_demoted_at_end(&self, subject: &Subject) -> bool {
        let &Subject::Condition(Condition::PeerStatus(observer, node, PeerStatus::Master)) =
            subject
        else {
            return false;
        };
        let end = self.trace.events.len();
        let view = self.view_before(end);
        let own = view.node(node);
        let mut failovers = self.trace.failures.failovers.iter();
        observer == node
            && own.is_running()
            && matches!(own.role(), NodeRole::Replica(_))
            && failovers.any(|failover| failover.master == Some(node))
    }

    /// Explains a subject that was false from the start. It becomes true in `next`, if ever.
    fn explain_always_false(
        &self,
        subject: &Subject,
        interval: &ConditionInterval,
        next: Option<&ConditionInterval>,
    ) -> Answer {
        let claim = self.describe_subject(subject, false);
        let Blocker { reason, events } = self.find_blocker(subject, interval);
        let later_trigger =
            next.and_then(|next| triggering_event(self, subject, next, next.events_before?));

        let mut answer = match later_trigger {
            // Nothing prevented the change. It simply had not happened yet.
            Some(later_trigger) if reason.is_none() && events.is_empty() => {
                Answer { reason: None, ..self.answer(claim, &[later_trigger]) }
            }
            _ => self.answer_from_blocker(claim, Blocker { reason, events }),
        };
        answer.to = interval.to;
        answer
    }

    /// Returns true if the interval started no earlier than the first fault or command.
    fn follows_first_action(&self, interval: &ConditionInterval) -> bool {
        interval.from >= self.time_origin
            && interval.events_before.is_some_and(|events| events > self.annotations.first_action)
    }

    /// Finds out why the subject stayed false during the interval.
    fn find_blocker(&self, subject: &Subject, interval: &ConditionInterval) -> Blocker {
        let until = interval.to.unwrap_or(self.trace.ended_at);
        let end = self.events_until(until);
        let found = match subject {
            Subject::Condition(condition) if interval.to.is_none() => self.blocker(condition, end),
            Subject::Condition(
                Condition::PeerStatus(_, node, PeerStatus::Master)
                | Condition::SlotOwner(_, Some(node)),
            ) => self.earlier_obstacle(
                *node,
                self.trace.events.partition_point(|event| event.at < until),
            ),
            _ => None,
        };
        found.unwrap_or_else(|| Blocker {
            reason: None,
            events: blocking_events(self, subject, until),
        })
    }

    /// Explains why the subject became true or false at the start of `interval`.
    fn explain_interval(&self, subject: &Subject, interval: &ConditionInterval) -> Answer {
        // The first interval of a run does not begin with a change, so nothing has triggered it.
        let begins_with_change = interval.events_before.is_some();
        let trigger = match interval.events_before {
            Some(events_before) => triggering_event(self, subject, interval, events_before),
            None => None,
        };

        let events_to_explain = match subject {
            Subject::Condition(Condition::Cluster(_)) => self.with_other_exits(trigger),
            _ => trigger.into_iter().collect(),
        };
        let mut answer =
            self.answer(self.describe_subject(subject, interval.holds), &events_to_explain);
        if let Some(trigger) = trigger
            && subject.is_cluster_state()
            && let Some(reason) = self.explain_startup_refusal(&answer.claim, trigger)
        {
            answer.reason = Some(reason);
        }

        answer.from = begins_with_change.then_some(interval.from);
        answer.to = interval.to;
        answer.notes = self.outage_notes(&events_to_explain, interval);
        if begins_with_change && answer.reason.is_none() {
            answer.notes.push(UNKNOWN_CAUSE.to_owned());
        }
        answer
    }

    /// If `event` is a process exit, returns it together with the exits of all other nodes that are
    /// down. A single exit does not explain why the whole cluster is down. Any other event is
    /// returned on its own.
    fn with_other_exits(&self, event: Option<usize>) -> Vec<usize> {
        let Some(event) = event else { return Vec::new() };
        let events = &self.trace.events;
        if !events[event].kind.is_crash_or_exit() {
            return vec![event];
        }

        let mut last_start_or_exit = BTreeMap::new();
        for (index, earlier) in events[..=event].iter().enumerate() {
            if earlier.kind.is_start_or_exit() {
                last_start_or_exit.insert(earlier.kind.node(), index);
            }
        }

        let mut exits: Vec<usize> = last_start_or_exit
            .into_values()
            .filter(|&index| events[index].kind.is_crash_or_exit())
            .collect();
        exits.sort_unstable();
        exits
    }

    /// Builds the error for a "why not" question when the subject was in fact true, either at `at`
    /// or throughout the run.
    fn always_true_error(&self, subject: &Subject, at: Option<Time>) -> UnanswerableQuestion {
        let when = if at.is_some() { "at that time" } else { "throughout the run" };
        let message = format!("{} {when}", self.describe_subject(subject, true));

        let is_serving = matches!(
            subject,
            Subject::Condition(
                Condition::Cluster(ClusterInfoState::Ok)
                    | Condition::State(_, ClusterInfoState::Ok)
            )
        );
        let hint = if is_serving {
            SEE_TIMELINE.to_owned()
        } else {
            format!("ask \"{}\" to see why", self.question_about(subject))
        };
        UnanswerableQuestion { message, hint }
    }

    /// Builds the error for a "why" question when the subject was in fact false, either at `at` or
    /// throughout the run.
    fn never_true_error(
        &self,
        subject: &Subject,
        at: Option<Time>,
        first_true: Option<&ConditionInterval>,
    ) -> UnanswerableQuestion {
        let claim = self.describe_subject(subject, false);
        if at.is_some()
            && let Some(interval) = first_true
        {
            let hint = format!(
                "it becomes true at +{}s",
                seconds(interval.from.since(self.time_origin), 3)
            );
            return UnanswerableQuestion { message: format!("{claim} at that time"), hint };
        }

        let alternatives = suggest(&similar_conditions(self, subject), SEE_TIMELINE);
        let question = self.question_about(subject);
        let hint = format!("ask \"not {question}\" to see why; {alternatives}");
        UnanswerableQuestion { message: format!("{claim} at any time in this run"), hint }
    }

    /// Explains why a command that starts with `command` was refused. If `node` is `None`, refusals
    /// by any node are considered.
    fn explain_refused_command(
        &self,
        node: Option<NodeNo>,
        command: &str,
        at: Option<Time>,
    ) -> Result<Answer, UnanswerableQuestion> {
        let earliest = at.unwrap_or(Time::ZERO);
        let prefix = command.to_lowercase();
        let mut other_refusals = Vec::new();
        for (index, event) in self.trace.events.iter().enumerate() {
            let EventKind::CommandRejected(server, text, error) = &event.kind else { continue };
            if event.at < earliest {
                continue;
            }
            if node.is_none_or(|node| node == *server) && text.to_lowercase().starts_with(&prefix) {
                return Ok(self.explain_refusal(index, *server, text, error));
            }
            other_refusals.push(format!("`{} refused {text}`", self.names.name(*server)));
        }

        // Nothing matched, so suggest the refusals that did occur.
        other_refusals.dedup();
        other_refusals.truncate(MAX_SUGGESTIONS);
        let hint = suggest(&other_refusals, "no command was refused in this run");
        let name = node.map_or("a node", |node| self.names.name(node));
        let command = if command.is_empty() { "any command" } else { command };
        Err(UnanswerableQuestion { message: format!("{name} did not refuse {command}"), hint })
    }

    /// Explains why `node` replied to `command` with `error` in `event`.
    fn explain_refusal(&self, event: usize, node: NodeNo, command: &str, error: &str) -> Answer {
        let refused_at = self.trace.events[event].at;
        let outage = self.outage_for_error(node, error, refused_at);
        let mut targets = vec![event];
        targets.extend(outage.iter().flat_map(|period| self.trigger_events(period)));

        let name = self.names.name(node);
        let mut answer = self.answer(format!("{name} refused {command} ({error})"), &targets);
        if let Some(period) = outage {
            answer.reason = Some(match period.service.setting() {
                Some(setting) => format!("of {setting}"),
                None => service_text::reason(&period.service, &[node], &self.names),
            });
        }
        answer.from = Some(refused_at);
        answer.is_instant = true;
        answer
    }
}
