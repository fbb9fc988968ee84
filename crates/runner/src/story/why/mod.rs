//! Answers `sim why` questions with a short reason and a chronological chain of causes.
//!
//! The condition is evaluated after every event, just like in `wait until`. The event that changed
//! the result is then traced through its [causes](Causes) back to the initial fault or command. The
//! resulting chain is rendered as rows of a [timeline](crate::story::timeline).

mod absence;
mod addresses;
mod blockers;
mod chain;
mod claim;
mod decisions;
mod incident;
mod loss;
mod lost_keys;
mod membership;
mod natural_language;
mod no_failover;
mod orphan;
mod outage;
mod question;
mod reason;
mod service;
mod slot_history;
mod subject;
mod suggestions;
mod target;
mod views;
mod violation;
mod votes;

pub use chain::Reason;
pub use incident::Incident;
pub(in crate::story) use loss::describe_loss;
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
use crate::story::{Act, Causes, Story, StoryEvent, service_text};
use sim_engine::invariants::Violation;
use sim_engine::network::NodeNo;
use sim_scenario::condition::{Condition, State};
use sim_scenario::durations::seconds;
use sim_store::time::Time;

/// The note on an answer that no recorded decision supports.
const UNKNOWN_CAUSE: &str = "the cause is unknown: no recorded decision explains this";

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
    let explainer = Explainer::new(story);
    match question {
        Question::Outage(slot @ Some(_)) => explainer.outage(*slot, at),
        // A node without clients can be down although all slots are served.
        Question::Outage(None) => explainer.outage(None, at).or_else(|no_outage| {
            explainer.with_downtime(explainer.why_not(&CLUSTER_OK, at)).or(Err(no_outage))
        }),
        Question::WhyNot(subject) if *subject == CLUSTER_OK => {
            let state = explainer.with_downtime(explainer.why_not(subject, at));
            state.or_else(|was_ok| {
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
            .or_else(|none| explainer.with_downtime(Err(none))),
        // Writes can fail without an error, and a scenario need not send any.
        Question::Refusal => match explainer.refused(None, "", at) {
            Ok(answer) => explainer.with_downtime(Ok(answer)),
            Err(none) => explainer.outage(None, at).or(Err(none)),
        },
        Question::Broken(invariant) => {
            let violations = story.breaches.iter();
            match violations.clone().find(|violation| violation.violates(*invariant)) {
                Some(violation) => Ok(explainer.violated(violation)),
                None => {
                    let broken: Vec<String> = violations
                        .map(|violation| format!("`broken {}`", violation.invariant))
                        .collect();
                    let hint = match broken.is_empty() {
                        true => "no invariant was violated in this run".to_owned(),
                        false => format!("you can ask about: {}", broken.join(", ")),
                    };
                    Err(NoAnswer { message: format!("`{invariant}` was not violated"), hint })
                }
            }
        }
    }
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
            names: Names::of(&story.plan.roster),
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
                let begun = matching.clone().find(|interval| self.has_begun(interval));
                begun
                    .or_else(|| matching.clone().find(|interval| interval.lasts_at(self.zero)))
                    .or(matching.clone().next_back())
            }
        };
        let Some(interval) = selected else {
            return Err(self.never(subject, at, matching.clone().next()));
        };
        Ok(self.of_interval(subject, interval))
    }

    fn why_not(&self, subject: &Subject, at: Option<Time>) -> Result<Answer, NoAnswer> {
        let intervals = intervals(self.story);
        let matching = intervals.iter().filter(|interval| !interval.holds);
        let selected = match at {
            Some(at) => matching.clone().find(|interval| interval.lasts_at(at)),
            None => matching.clone().find(|interval| interval.to.is_none_or(|to| to > self.zero)),
        };
        let Some(interval) = selected else { return Err(self.always(subject, at)) };
        if let Some(Blocker { because, events: turns }) = self.lost_master(subject, interval) {
            let mut answer = self.answer(self.claim(subject, false), &turns);
            answer.because = because;
            // The link may have gone down earlier, but for another reason.
            answer.from = turns.last().map(|&event| self.story.turns[event].at);
            answer.to = interval.to;
            answer.notes = self.notes(&turns, interval);
            return Ok(answer);
        }
        if self.has_begun(interval) {
            let mut answer = self.of_interval(subject, interval);
            answer.notes.extend(self.later_blocker(subject, interval));
            return Ok(answer);
        }
        let claim = self.claim(subject, false);
        let Blocker { because, events: targets } = self.obstacle(subject, interval);
        let obstacle = because.or_else(|| self.too_few(&targets)).or_else(|| self.rival(&targets));
        let next = intervals.iter().find(|next| Some(next.from) == interval.to);
        let change =
            next.and_then(|next| triggering_event(self, subject, next, next.events_before?));
        let mut answer = match change {
            // Nothing prevented the change. It simply had not happened yet.
            Some(change) if obstacle.is_none() && self.are_suspicions(&targets) => {
                Answer { because: None, ..self.answer(claim, &[change]) }
            }
            _ => self.blocked(claim, Blocker { because: obstacle, events: targets }),
        };
        answer.to = interval.to;
        Ok(answer)
    }

    /// Returns true if the interval started no earlier than the first fault or command.
    fn has_begun(&self, interval: &ConditionInterval) -> bool {
        interval.from >= self.zero
            && interval.events_before.is_some_and(|events| events > self.hindsight.first)
    }

    /// Finds out why the subject stayed false during the interval.
    fn obstacle(&self, subject: &Subject, interval: &ConditionInterval) -> Blocker {
        let until = interval.to.unwrap_or(self.story.ended);
        let end = self.events_until(until);
        let found = match subject {
            Subject::Condition(condition) if interval.to.is_none() => self.blocker(condition, end),
            _ => None,
        };
        found.unwrap_or_else(|| Blocker { because: None, events: obstacles(self, subject, until) })
    }

    /// Explains why the subject became true or false at the start of `interval`.
    fn of_interval(&self, subject: &Subject, interval: &ConditionInterval) -> Answer {
        let event = interval
            .events_before
            .and_then(|event| triggering_event(self, subject, interval, event));
        let targets = match subject {
            Subject::Condition(Condition::Cluster(_)) => self.with_other_exits(event),
            _ => event.into_iter().collect(),
        };
        let mut answer = self.answer(self.claim(subject, interval.holds), &targets);
        if let Some(event) = event
            && subject.is_cluster_state()
        {
            let started = self.has_just_started(&answer.claim, event);
            answer.because = started.or(answer.because);
        }
        answer.from = interval.events_before.map(|_| interval.from);
        answer.to = interval.to;
        answer.notes = self.notes(&targets, interval);
        if answer.from.is_some() && answer.because.is_none() {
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
        let mut last = BTreeMap::new();
        let ends_or_begins = |(_, entry): &(usize, &StoryEvent)| entry.act.ends_or_begins();
        for (at, entry) in events[..=event].iter().enumerate().filter(ends_or_begins) {
            last.insert(entry.act.node(), at);
        }
        let mut ended: Vec<usize> =
            last.into_values().filter(|&at| events[at].act.ends()).collect();
        ended.sort_unstable();
        ended
    }

    /// Builds the error for a "why not" question when the subject was in fact true, either at `at`
    /// or throughout the run.
    fn always(&self, subject: &Subject, at: Option<Time>) -> NoAnswer {
        const LOOK: &str = "run `sim timeline` to see what happened";
        let is_serving = matches!(
            subject,
            Subject::Condition(Condition::Cluster(State::Ok) | Condition::State(_, State::Ok))
        );
        let (text, question_text) = (self.claim(subject, true), self.question_about(subject));
        let (message, hint) = match (subject, at) {
            (_, Some(_)) if is_serving => (format!("{text} at that time"), LOOK.to_owned()),
            (_, None) if is_serving => (format!("{text} throughout the run"), LOOK.to_owned()),
            (_, Some(_)) => {
                (format!("{text} at that time"), format!("ask \"{question_text}\" to see why"))
            }
            (_, None) => (
                format!("{text} throughout the run"),
                format!("ask \"{question_text}\" to see why"),
            ),
        };
        NoAnswer { message, hint }
    }

    /// Builds the error for a "why" question when the subject was in fact false, either at `at` or
    /// throughout the run.
    fn never(
        &self,
        subject: &Subject,
        at: Option<Time>,
        other: Option<&ConditionInterval>,
    ) -> NoAnswer {
        let text = self.claim(subject, false);
        match (at, other) {
            (Some(_), Some(spell)) => {
                let hint =
                    format!("it becomes true at +{}s", seconds(spell.from.since(self.zero), 3));
                NoAnswer { message: format!("{text} at that time"), hint }
            }
            _ => {
                let others = similar(self, subject);
                let others = match others.is_empty() {
                    true => "run `sim timeline` to see what happened".to_owned(),
                    false => format!("you can ask about: {}", others.join(", ")),
                };
                let question_text = self.question_about(subject);
                let hint = format!("ask \"not {question_text}\" to see why; {others}");
                NoAnswer { message: format!("{text} at any time in this run"), hint }
            }
        }
    }

    /// Explains why a command that starts with `command` was refused. If `node` is `None`, refusals
    /// by any node are considered.
    fn refused(
        &self,
        node: Option<NodeNo>,
        command: &str,
        at: Option<Time>,
    ) -> Result<Answer, NoAnswer> {
        let from = at.unwrap_or(Time::ZERO);
        let begins = |text: &str| text.to_lowercase().starts_with(&command.to_lowercase());
        let refused = self.story.turns.iter().enumerate().filter_map(|(event, it)| match &it.act {
            Act::Refused(by, text, error) if it.at >= from => Some((event, *by, text, error)),
            _ => None,
        });
        let is_match = |by: NodeNo, text: &str| node.is_none_or(|node| by == node) && begins(text);
        if let Some((event, by, text, error)) =
            refused.clone().find(|(_, by, text, _)| is_match(*by, text))
        {
            let name = self.names.of_node(by);
            let outage = self.outage_behind(by, error, self.story.turns[event].at);
            let mut targets = vec![event];
            targets.extend(outage.iter().flat_map(|period| self.triggers(period)));
            let mut answer = self.answer(format!("{name} refused {text} ({error})"), &targets);
            if let Some(period) = outage {
                answer.because = Some(match period.service.setting() {
                    Some(setting) => format!("of {setting}"),
                    None => service_text::reason(&period.service, &[by], &self.names),
                });
            }
            answer.from = Some(self.story.turns[event].at);
            answer.is_moment = true;
            return Ok(answer);
        }
        let mut others: Vec<String> = refused
            .map(|(_, by, text, _)| format!("`{} refused {text}`", self.names.of_node(by)))
            .collect();
        others.dedup();
        others.truncate(4);
        let hint = match others.is_empty() {
            true => "no command was refused in this run".to_owned(),
            false => format!("you can ask about: {}", others.join(", ")),
        };
        let name = node.map_or("a node", |node| self.names.of_node(node));
        let what = if command.is_empty() { "any command" } else { command };
        Err(NoAnswer { message: format!("{name} did not refuse {what}"), hint })
    }
}
