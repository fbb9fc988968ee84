//! Answers `sim why` questions with a short reason and a chronological chain of causes.
//!
//! The condition is evaluated after every event, just like in `wait until`. The event that changed
//! the result is then traced through its [causes](Causes) back to the initial fault or command. The
//! resulting chain is rendered as rows of a [timeline](crate::story::timeline).

mod addresses;
mod blockers;
mod chain;
mod claim;
mod decisions;
mod incident;
mod loss;
mod lost_keys;
mod natural_language;
mod no_failover;
mod orphan;
mod outage;
mod query;
mod question;
mod reason;
mod service;
mod slot_history;
mod subject;
mod suggestions;
mod target;
mod views;
mod violation;

pub use chain::Reason;
pub use incident::Incident;
pub use question::{FORMS, Question};
pub use subject::Subject;
pub use suggestions::{Prompt, prompts};

use std::collections::BTreeMap;

use crate::story::narration::Names;
use crate::story::timeline::annotations::Hindsight;
use crate::story::why::chain::Chain;
use crate::story::why::no_failover::Blocker;
use crate::story::why::service::CLUSTER_OK;
use crate::story::why::target::{
    ConditionInterval, intervals, obstacles, similar, triggering_event,
};
use crate::story::{Act, Causes, Story, service_text};
use sim_engine::invariants::Violation;
use sim_engine::network::NodeNo;
use sim_engine::service::{Access, UnavailableCause};
use sim_node::effect::notice::NodeRole;
use sim_scenario::condition::{ClusterInfoState, Condition, PeerStatus};
use sim_scenario::durations::seconds;
use sim_store::time::Time;

/// The note on an answer that no recorded decision supports.
const UNKNOWN_CAUSE: &str = "the cause is unknown: no recorded decision explains this";

/// The hint for when there is no better question to suggest.
const SEE_TIMELINE: &str = "run `sim timeline` to see what happened";

/// The maximum number of similar questions in a hint.
const MAX_SUGGESTIONS: usize = 4;

/// The answer to a `sim why` question.
#[derive(Debug, Clone)]
pub struct Answer {
    pub names: Names,
    /// The time of the first fault or command, which is the origin of all printed times.
    pub zero: Time,
    /// The statement being explained.
    pub claim: String,
    /// A short reason, if one was found.
    pub because: Option<String>,
    /// When the statement became true, or `None` if it was true from the start.
    pub from: Option<Time>,
    /// When the statement stopped being true, or `None` if it never did.
    pub to: Option<Time>,
    /// True if the statement describes an instant rather than a lasting state.
    pub is_moment: bool,
    /// The chain of causes, in chronological order.
    pub reasons: Vec<Reason>,
    /// Additional notes that explain why the state persists and how to fix it.
    pub notes: Vec<String>,
}

/// The error for a question whose premise does not hold in the run.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct NoAnswer {
    pub message: String,
    /// A suggestion for what to ask instead.
    pub hint: String,
}

/// Answers questions about a recorded run.
pub(super) struct Explainer<'s> {
    pub(super) story: &'s Story<'s>,
    pub(super) causes: Causes,
    pub(super) hindsight: Hindsight,
    pub(super) names: Names,
    pub(super) zero: Time,
}

/// Returns the reference time for all printed timestamps.
#[must_use]
pub fn zero(story: &Story<'_>) -> Time {
    Hindsight::of(story).zero(story)
}

/// Answers a question about the state at time `at`. If `at` is `None`, the first occurrence is
/// explained.
///
/// # Errors
/// Returns an error if the question's premise never held, or did not hold at that time.
pub fn answer(
    story: &Story<'_>,
    question: &Question,
    at: Option<Time>,
) -> Result<Answer, NoAnswer> {
    const ANY_COMMAND: &str = "";

    let explainer = Explainer::new(story);
    match question {
        Question::Outage(slot @ Some(_)) => explainer.outage(*slot, at),
        // A node without clients can be down although all slots are served.
        Question::Outage(None) => explainer.outage(None, at).or_else(|no_outage| {
            explainer.with_downtime(explainer.why_not(&CLUSTER_OK, at)).or(Err(no_outage))
        }),
        // Conversely, clients can see an outage while every node reports `ok`.
        Question::WhyNot(subject) if *subject == CLUSTER_OK => {
            let state_answer = explainer.with_downtime(explainer.why_not(subject, at));
            state_answer.or_else(|was_ok| {
                let mut answer = explainer.outage(None, at).or(Err(was_ok.clone()))?;
                answer.notes.push(was_ok.message);
                Ok(answer)
            })
        }
        Question::Why(subject) if subject.is_cluster_state() => {
            explainer.with_downtime(explainer.why(subject, at))
        }
        Question::WhyNot(subject) if subject.is_cluster_state() => {
            explainer.with_downtime(explainer.why_not(subject, at))
        }
        Question::Why(subject) => explainer.why(subject, at),
        Question::WhyNot(subject) => explainer.why_not(subject, at),
        Question::Incident(incident) => explainer.happened(*incident, at),
        Question::Missing(incident) => explainer.missing(*incident, at),
        Question::Lost(key) => explainer.lost_data(key.as_deref()),
        Question::Refused(node, command) => explainer
            .refused(Some(*node), command, at)
            .or_else(|no_refusal| explainer.with_downtime(Err(no_refusal))),
        // Writes can fail without an error, and a scenario need not send any.
        Question::Refusal => match explainer.refused(None, ANY_COMMAND, at) {
            Ok(answer) => explainer.with_downtime(Ok(answer)),
            Err(no_refusal) => explainer.outage(None, at).or(Err(no_refusal)),
        },
        Question::Broken(invariant) => {
            match story.breaches.iter().find(|violation| violation.violates(*invariant)) {
                Some(violation) => Ok(explainer.violated(violation)),
                None => Err(NoAnswer {
                    message: format!("`{invariant}` was not violated"),
                    hint: suggest_violations(story),
                }),
            }
        }
        Question::Suspicion(node) => explainer.suspicion(*node, at),
        Question::EpochChange(node) => explainer.epoch_change(*node, at),
        Question::SlowFailover(node) => explainer.slow_failover(*node, at),
        Question::Recovery => explainer.recovery(at),
    }
}

/// Explains what keeps a subject false at the end of a run, if that differs from what made it
/// false. An assertion that fails then is about the obstacle, and not about the earlier change.
pub(crate) fn present_obstacle(story: &Story<'_>, question: &Question) -> Option<Answer> {
    let Question::WhyNot(subject) = question else { return None };
    let explainer = Explainer::new(story);
    let interval = intervals(story).pop()?;
    if interval.holds || !explainer.follows_first_action(&interval) {
        return None;
    }

    let (claim, blocker) = explainer.later_blocker(subject, &interval)?;
    Some(explainer.blocked(claim, blocker))
}

/// Explains why no replica has replaced a master whose slots are down at the end of the run, because
/// it does not run. Without `master`, it is the first such one.
#[must_use]
pub fn missing_failover(story: &Story<'_>, master: Option<NodeNo>) -> Option<Answer> {
    let downtime = story.service.clients.downtime();
    let periods = downtime.periods().iter();
    let master = periods
        .filter(|period| {
            period.is_ongoing && period.service.access == Access::Down(UnavailableCause::Stopped)
        })
        .filter_map(|period| period.service.node)
        .find(|&node| master.is_none_or(|master| master == node))?;

    let explainer = Explainer::new(story);
    let (claim, blocker) = explainer.why_not_replaced(master, story.turns.len());
    Some(explainer.blocked(claim, blocker)).filter(|answer| answer.because.is_some())
}

fn suggest_violations(story: &Story<'_>) -> String {
    let questions: Vec<String> = story
        .breaches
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
pub fn of_violation(story: &Story<'_>, violation: &Violation) -> Answer {
    Explainer::new(story).violated(violation)
}

impl<'s> Explainer<'s> {
    fn new(story: &'s Story<'s>) -> Explainer<'s> {
        let hindsight = Hindsight::of(story);
        Explainer {
            story,
            causes: Causes::of(story),
            zero: hindsight.zero(story),
            hindsight,
            names: Names::in_full(&story.plan.roster),
        }
    }

    fn answer(&self, claim: String, targets: &[usize]) -> Answer {
        let chain = Chain::of(self, targets);
        let because = self.because(&claim, targets, &chain);
        Answer {
            names: self.names.clone(),
            zero: self.zero,
            claim,
            because,
            from: None,
            to: None,
            is_moment: false,
            reasons: chain.reasons(),
            notes: Vec::new(),
        }
    }

    /// Explains why something did not happen.
    fn blocked(&self, claim: String, blocker: Blocker) -> Answer {
        let mut answer = self.answer(claim, &blocker.events);
        answer.because =
            blocker.because.or_else(|| self.recorded_obstacle(&answer.claim, &blocker.events));
        if answer.because.is_none() {
            answer.notes.push(UNKNOWN_CAUSE.to_owned());
        }
        answer
    }

    fn why(&self, subject: &Subject, at: Option<Time>) -> Result<Answer, NoAnswer> {
        let intervals = intervals(self.story);
        let matching = intervals.iter().filter(|interval| interval.holds);
        let selected = match at {
            Some(at) => matching.clone().find(|interval| interval.lasts_at(at)),
            None => {
                let begun = matching.clone().find(|interval| self.follows_first_action(interval));
                begun
                    .or_else(|| matching.clone().find(|interval| interval.lasts_at(self.zero)))
                    .or(matching.clone().next_back())
            }
        };
        let Some(interval) = selected else {
            return Err(self.never_true_error(subject, at, matching.clone().next()));
        };
        Ok(self.of_interval(subject, interval))
    }

    /// Explains why the subject is false at time `at`. Without a time, uses the first false
    /// interval that extends past the first fault or command.
    fn why_not(&self, subject: &Subject, at: Option<Time>) -> Result<Answer, NoAnswer> {
        let intervals = intervals(self.story);
        let false_intervals = intervals.iter().filter(|interval| !interval.holds);
        let selected = match at {
            Some(at) => false_intervals.clone().find(|interval| interval.lasts_at(at)),
            // A replaced master starts as one, so its time as a replica is a later interval.
            None if self.ends_demoted(subject) => false_intervals.clone().next_back(),
            None => {
                false_intervals.clone().find(|interval| interval.to.is_none_or(|to| to > self.zero))
            }
        };
        let Some(interval) = selected else { return Err(self.always_true_error(subject, at)) };

        if let Some(Blocker { because, events }) = self.lost_master(subject, interval) {
            let mut answer = self.answer(self.claim(subject, false), &events);
            answer.because = because;
            // The link may have gone down earlier, but for another reason.
            answer.from = events.last().map(|&event| self.story.turns[event].at);
            answer.to = interval.to;
            answer.notes = self.notes(&events, interval);
            return Ok(answer);
        }

        // The subject became false after the first fault or command, so explain that change.
        if self.follows_first_action(interval) {
            let mut answer = self.of_interval(subject, interval);
            if let Some((claim, Blocker { because: Some(because), .. })) =
                self.later_blocker(subject, interval)
            {
                answer.notes.push(format!("{claim}, because {because}"));
            }
            return Ok(answer);
        }

        let next = intervals.iter().find(|next| Some(next.from) == interval.to);
        Ok(self.why_still_false(subject, interval, next))
    }

    /// Returns true if the subject is a node's own role as a master, and that node has lost it to a
    /// newer claim for good.
    fn ends_demoted(&self, subject: &Subject) -> bool {
        let &Subject::Condition(Condition::PeerStatus(observer, node, PeerStatus::Master)) =
            subject
        else {
            return false;
        };
        let end = self.story.turns.len();
        let view = self.view_before(end);
        let own = view.node(node);
        let mut failovers = self.story.failures.failovers.iter();
        observer == node
            && own.is_running()
            && matches!(own.role(), NodeRole::Replica(_))
            && failovers.any(|failover| failover.master == Some(node))
    }

    /// Explains a subject that was false from the start. It becomes true in `next`, if ever.
    fn why_still_false(
        &self,
        subject: &Subject,
        interval: &ConditionInterval,
        next: Option<&ConditionInterval>,
    ) -> Answer {
        let claim = self.claim(subject, false);
        let Blocker { because, events } = self.obstacle(subject, interval);
        let later_trigger =
            next.and_then(|next| triggering_event(self, subject, next, next.events_before?));

        let mut answer = match later_trigger {
            // Nothing prevented the change. It simply had not happened yet.
            Some(later_trigger) if because.is_none() && events.is_empty() => {
                Answer { because: None, ..self.answer(claim, &[later_trigger]) }
            }
            _ => self.blocked(claim, Blocker { because, events }),
        };
        answer.to = interval.to;
        answer
    }

    /// Returns true if the interval started no earlier than the first fault or command.
    fn follows_first_action(&self, interval: &ConditionInterval) -> bool {
        interval.from >= self.zero
            && interval.events_before.is_some_and(|events| events > self.hindsight.first_action)
    }

    /// Finds out why the subject stayed false during the interval.
    fn obstacle(&self, subject: &Subject, interval: &ConditionInterval) -> Blocker {
        let until = interval.to.unwrap_or(self.story.ended);
        let end = self.events_until(until);
        let found = match subject {
            Subject::Condition(condition) if interval.to.is_none() => self.blocker(condition, end),
            Subject::Condition(
                Condition::PeerStatus(_, node, PeerStatus::Master)
                | Condition::SlotOwner(_, Some(node)),
            ) => self.earlier_obstacle(
                *node,
                self.story.turns.partition_point(|event| event.at < until),
            ),
            _ => None,
        };
        found.unwrap_or_else(|| Blocker { because: None, events: obstacles(self, subject, until) })
    }

    /// Explains why the subject became true or false at the start of `interval`.
    fn of_interval(&self, subject: &Subject, interval: &ConditionInterval) -> Answer {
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
        let mut answer = self.answer(self.claim(subject, interval.holds), &events_to_explain);
        if let Some(trigger) = trigger
            && subject.is_cluster_state()
            && let Some(reason) = self.explain_startup_refusal(&answer.claim, trigger)
        {
            answer.because = Some(reason);
        }

        answer.from = begins_with_change.then_some(interval.from);
        answer.to = interval.to;
        answer.notes = self.notes(&events_to_explain, interval);
        if begins_with_change && answer.because.is_none() {
            answer.notes.push(UNKNOWN_CAUSE.to_owned());
        }
        answer
    }

    /// If `event` is a process exit, returns it together with the exits of all other nodes that are
    /// down. A single exit does not explain why the whole cluster is down. Any other event is
    /// returned on its own.
    fn with_other_exits(&self, event: Option<usize>) -> Vec<usize> {
        let Some(event) = event else { return Vec::new() };
        let events = &self.story.turns;
        if !events[event].act.ends() {
            return vec![event];
        }

        let mut last_start_or_exit = BTreeMap::new();
        for (index, earlier) in events[..=event].iter().enumerate() {
            if earlier.act.ends_or_begins() {
                last_start_or_exit.insert(earlier.act.node(), index);
            }
        }

        let mut exits: Vec<usize> =
            last_start_or_exit.into_values().filter(|&index| events[index].act.ends()).collect();
        exits.sort_unstable();
        exits
    }

    /// Builds the error for a "why not" question when the subject was in fact true, either at `at`
    /// or throughout the run.
    fn always_true_error(&self, subject: &Subject, at: Option<Time>) -> NoAnswer {
        let when = if at.is_some() { "at that time" } else { "throughout the run" };
        let message = format!("{} {when}", self.claim(subject, true));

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
        NoAnswer { message, hint }
    }

    /// Builds the error for a "why" question when the subject was in fact false, either at `at` or
    /// throughout the run.
    fn never_true_error(
        &self,
        subject: &Subject,
        at: Option<Time>,
        first_true: Option<&ConditionInterval>,
    ) -> NoAnswer {
        let claim = self.claim(subject, false);
        if at.is_some()
            && let Some(interval) = first_true
        {
            let hint =
                format!("it becomes true at +{}s", seconds(interval.from.since(self.zero), 3));
            return NoAnswer { message: format!("{claim} at that time"), hint };
        }

        let alternatives = suggest(&similar(self, subject), SEE_TIMELINE);
        let question = self.question_about(subject);
        let hint = format!("ask \"not {question}\" to see why; {alternatives}");
        NoAnswer { message: format!("{claim} at any time in this run"), hint }
    }

    /// Explains why a command that starts with `command` was refused. If `node` is `None`, refusals
    /// by any node are considered.
    fn refused(
        &self,
        node: Option<NodeNo>,
        command: &str,
        at: Option<Time>,
    ) -> Result<Answer, NoAnswer> {
        let earliest = at.unwrap_or(Time::ZERO);
        let prefix = command.to_lowercase();
        let mut other_refusals = Vec::new();
        for (index, event) in self.story.turns.iter().enumerate() {
            let Act::Refused(server, text, error) = &event.act else { continue };
            if event.at < earliest {
                continue;
            }
            if node.is_none_or(|node| node == *server) && text.to_lowercase().starts_with(&prefix) {
                return Ok(self.explain_refusal(index, *server, text, error));
            }
            other_refusals.push(format!("`{} refused {text}`", self.names.of_node(*server)));
        }

        // Nothing matched, so suggest the refusals that did occur.
        other_refusals.dedup();
        other_refusals.truncate(MAX_SUGGESTIONS);
        let hint = suggest(&other_refusals, "no command was refused in this run");
        let name = node.map_or("a node", |node| self.names.of_node(node));
        let command = if command.is_empty() { "any command" } else { command };
        Err(NoAnswer { message: format!("{name} did not refuse {command}"), hint })
    }

    /// Explains why `node` replied to `command` with `error` in `event`.
    fn explain_refusal(&self, event: usize, node: NodeNo, command: &str, error: &str) -> Answer {
        let refused_at = self.story.turns[event].at;
        let outage = self.outage_behind(node, error, refused_at);
        let mut targets = vec![event];
        targets.extend(outage.iter().flat_map(|period| self.triggers(period)));

        let name = self.names.of_node(node);
        let mut answer = self.answer(format!("{name} refused {command} ({error})"), &targets);
        if let Some(period) = outage {
            answer.because = Some(match period.service.setting() {
                Some(setting) => format!("of {setting}"),
                None => service_text::reason(&period.service, &[node], &self.names),
            });
        }
        answer.from = Some(refused_at);
        answer.is_moment = true;
        answer
    }
}
