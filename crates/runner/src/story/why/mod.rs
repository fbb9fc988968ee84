//! Answers `sim why` questions with a short reason and a chronological chain of causes.
//!
//! The condition is evaluated on the nodes after every event, as `wait until` does. The event that
//! changed its value is then traced through its [causes](Causes) back to the initial fault or
//! command, and the chain is rendered as rows of a [timeline](crate::story::timeline).

mod absence;
mod addresses;
mod chain;
mod claim;
mod incident;
mod loss;
mod no_failover;
mod outage;
mod plain;
mod prompts;
mod question;
mod reason;
mod subject;
mod target;
mod votes;

pub use chain::Reason;
pub use incident::Incident;
pub(in crate::story) use loss::taker;
pub use prompts::{Prompt, prompts};
pub use question::{FORMS, Question};
pub use subject::Subject;

use std::collections::BTreeMap;

use crate::story::telling::Names;
use crate::story::timeline::foresight::Foresight;
use crate::story::why::chain::Chain;
use crate::story::why::no_failover::Hindrance;
use crate::story::why::target::{Spell, obstacles, similar, spells, turn_of};
use crate::story::{Act, Causes, Story, Turn};
use sim_engine::invariants::Breach;
use sim_engine::network::NodeNo;
use sim_node::effect::Notice;
use sim_scenario::condition::{Condition, Sight, State};
use sim_store::time::{EventId, Time};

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
    /// The time at which the statement became true, if it was not true from the start.
    pub from: Option<Time>,
    /// The time at which the statement stopped being true, if it did.
    pub to: Option<Time>,
    /// True if the statement describes an instant rather than a lasting state.
    pub is_moment: bool,
    /// The chain of causes, in chronological order.
    pub reasons: Vec<Reason>,
    /// Extra sentences on why the state persists and how to fix it.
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
pub(super) struct Inquirer<'s> {
    pub(super) story: &'s Story<'s>,
    pub(super) causes: Causes,
    pub(super) known: Foresight,
    pub(super) names: Names,
    pub(super) zero: Time,
}

/// Returns the origin of all printed times.
#[must_use]
pub fn zero(story: &Story<'_>) -> Time {
    Foresight::of(story).zero(story)
}

/// Answers a question about the given time or, by default, about its first occurrence.
///
/// # Errors
/// Returns an error if the question's premise never held, or did not hold at that time.
pub fn answer(
    story: &Story<'_>,
    question: &Question,
    at: Option<Time>,
) -> Result<Answer, NoAnswer> {
    let inquirer = Inquirer::new(story);
    match question {
        Question::Why(subject) => inquirer.why(subject, at),
        Question::WhyNot(subject) => inquirer.why_not(subject, at),
        Question::Incident(incident) => inquirer.happened(*incident, at),
        Question::Missing(incident) => inquirer.missing(*incident, at),
        Question::Lost(key) => inquirer.lost(key.as_deref()),
        Question::Refused(node, command) => inquirer.refused(Some(*node), command, at),
        Question::Refusal => inquirer.refused(None, "", at),
        Question::Broken(invariant) => {
            let breaches = story.breaches.iter();
            match breaches.clone().find(|breach| breach.invariant == *invariant) {
                Some(breach) => Ok(inquirer.broken(breach)),
                None => {
                    let broken: Vec<String> =
                        breaches.map(|breach| format!("`broken {}`", breach.invariant)).collect();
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
pub fn of_breach(story: &Story<'_>, breach: &Breach) -> Answer {
    Inquirer::new(story).broken(breach)
}

impl<'s> Inquirer<'s> {
    fn new(story: &'s Story<'s>) -> Inquirer<'s> {
        let known = Foresight::of(story);
        Inquirer {
            story,
            causes: Causes::of(story),
            zero: known.zero(story),
            known,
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

    fn why(&self, subject: &Subject, at: Option<Time>) -> Result<Answer, NoAnswer> {
        let spells = spells(self.story);
        let so = spells.iter().filter(|spell| spell.holds);
        let meant = match at {
            Some(at) => so.clone().find(|spell| spell.lasts_at(at)),
            None => {
                let begun = so.clone().find(|spell| self.has_begun(spell));
                begun
                    .or_else(|| so.clone().find(|spell| spell.lasts_at(self.zero)))
                    .or(so.clone().next_back())
            }
        };
        let Some(spell) = meant else { return Err(self.never(subject, at, so.clone().next())) };
        Ok(self.of_spell(subject, spell))
    }

    fn why_not(&self, subject: &Subject, at: Option<Time>) -> Result<Answer, NoAnswer> {
        let spells = spells(self.story);
        let not_so = spells.iter().filter(|spell| !spell.holds);
        let meant = match at {
            Some(at) => not_so.clone().find(|spell| spell.lasts_at(at)),
            None => not_so.clone().find(|spell| spell.to.is_none_or(|to| to > self.zero)),
        };
        let Some(spell) = meant else { return Err(self.always(subject, at)) };
        if let Some(Hindrance { because, turns }) = self.lost_master(subject, spell) {
            let mut answer = self.answer(self.claim(subject, false), &turns);
            answer.because = because;
            answer.from = spell.turn.map(|_| spell.from).filter(|&from| from > self.zero);
            answer.to = spell.to;
            answer.notes = self.notes(&turns, spell);
            return Ok(answer);
        }
        if self.has_begun(spell) {
            return Ok(self.of_spell(subject, spell));
        }
        let claim = self.claim(subject, false);
        let Hindrance { because, turns: targets } = self.obstacle(subject, spell);
        let hindrance = because.or_else(|| self.too_few(&targets)).or_else(|| self.rival(&targets));
        let next = spells.iter().find(|next| Some(next.from) == spell.to);
        let change = next.and_then(|next| turn_of(self, subject, next, next.turn?));
        let mut answer = match change {
            // Nothing blocked it; it simply had not happened yet.
            Some(change) if hindrance.is_none() && self.are_suspicions(&targets) => {
                Answer { because: None, ..self.answer(claim, &[change]) }
            }
            _ => self.answer(claim, &targets),
        };
        answer.because = hindrance.or(answer.because);
        answer.to = spell.to;
        Ok(answer)
    }

    /// Returns true if the interval started with or after the first fault or command.
    fn has_begun(&self, spell: &Spell) -> bool {
        spell.from >= self.zero && spell.turn.is_some_and(|turns| turns > self.known.first)
    }

    /// Returns what prevented the subject from becoming true during the interval.
    fn obstacle(&self, subject: &Subject, spell: &Spell) -> Hindrance {
        let until = spell.to.unwrap_or(self.story.ended);
        let end = self.story.turns.partition_point(|turn| turn.at <= until);
        let found = match subject {
            Subject::Condition(condition) if spell.to.is_none() => match condition {
                Condition::Sees(_, heir, Sight::Master) | Condition::SlotOwner(_, Some(heir)) => {
                    self.no_failover(*heir, end)
                }
                Condition::Sees(_, whom, Sight::Fail) => Some(self.no_failure(*whom, end)),
                _ => None,
            },
            _ => None,
        };
        found.unwrap_or_else(|| Hindrance { because: None, turns: obstacles(self, subject, until) })
    }

    /// Explains why an interval started.
    fn of_spell(&self, subject: &Subject, spell: &Spell) -> Answer {
        let turn = spell.turn.and_then(|turn| turn_of(self, subject, spell, turn));
        let targets = match subject {
            Subject::Condition(Condition::Cluster(_)) => self.with_its_like(turn),
            _ => turn.into_iter().collect(),
        };
        let mut answer = self.answer(self.claim(subject, spell.holds), &targets);
        let is_service =
            matches!(subject, Subject::Condition(Condition::State(..) | Condition::Cluster(_)));
        if let Some(turn) = turn.filter(|_| is_service) {
            let started = self.has_just_started(&answer.claim, turn);
            answer.because = started.or(answer.because);
        }
        answer.from = spell.turn.map(|_| spell.from);
        answer.to = spell.to;
        answer.notes = self.notes(&targets, spell);
        answer
    }

    /// Returns the event and, if it is a process exit, the exits of all other nodes that are down.
    /// The last exit alone does not explain why a whole cluster is down.
    fn with_its_like(&self, turn: Option<usize>) -> Vec<usize> {
        let Some(turn) = turn else { return Vec::new() };
        let turns = &self.story.turns;
        if !turns[turn].act.ends() {
            return vec![turn];
        }
        let mut last = BTreeMap::new();
        let ends_or_begins = |(_, its): &(usize, &Turn)| its.act.ends_or_begins();
        for (at, its) in turns[..=turn].iter().enumerate().filter(ends_or_begins) {
            last.insert(its.act.node(), at);
        }
        let mut ended: Vec<usize> = last.into_values().filter(|&at| turns[at].act.ends()).collect();
        ended.sort_unstable();
        ended
    }

    /// Builds the error for a "why not" question about something that was true throughout, or at
    /// the given time.
    fn always(&self, subject: &Subject, at: Option<Time>) -> NoAnswer {
        const LOOK: &str = "run `sim timeline` to see what happened";
        let is_serving = matches!(
            subject,
            Subject::Condition(Condition::Cluster(State::Ok) | Condition::State(_, State::Ok))
        );
        let (text, asked) = (self.claim(subject, true), self.question_about(subject));
        let (message, hint) = match (subject, at) {
            (Subject::Condition(Condition::Cluster(State::Ok)), None) => {
                ("the cluster was never down in this run".to_owned(), format!("{text}; {LOOK}"))
            }
            (_, Some(_)) if is_serving => (format!("{text} at that time"), LOOK.to_owned()),
            (_, None) if is_serving => (format!("{text} throughout the run"), LOOK.to_owned()),
            (_, Some(_)) => {
                (format!("{text} at that time"), format!("ask \"{asked}\" to see why"))
            }
            (_, None) => {
                (format!("{text} throughout the run"), format!("ask \"{asked}\" to see why"))
            }
        };
        NoAnswer { message, hint }
    }

    /// Builds the error for a "why" question about something that was never true, or not at the
    /// given time.
    fn never(&self, subject: &Subject, at: Option<Time>, other: Option<&Spell>) -> NoAnswer {
        let text = self.claim(subject, false);
        match (at, other) {
            (Some(_), Some(spell)) => {
                let since = spell.from.since(self.zero).as_millis();
                let hint = format!("it becomes true at +{}.{:03}s", since / 1_000, since % 1_000);
                NoAnswer { message: format!("{text} at that time"), hint }
            }
            _ => {
                let others = similar(self, subject);
                let others = match others.is_empty() {
                    true => "run `sim timeline` to see what happened".to_owned(),
                    false => format!("you can ask about: {}", others.join(", ")),
                };
                let asked = self.question_about(subject);
                let hint = format!("ask \"not {asked}\" to see why; {others}");
                NoAnswer { message: format!("{text} at any time in this run"), hint }
            }
        }
    }

    /// Explains why a command with this prefix was refused, by `node` or by any node.
    fn refused(
        &self,
        node: Option<NodeNo>,
        command: &str,
        at: Option<Time>,
    ) -> Result<Answer, NoAnswer> {
        let from = at.unwrap_or(Time::ZERO);
        let begins = |text: &str| text.to_lowercase().starts_with(&command.to_lowercase());
        let refused = self.story.turns.iter().enumerate().filter_map(|(turn, it)| match &it.act {
            Act::Refused(by, text, error) if it.at >= from => Some((turn, *by, text, error)),
            _ => None,
        });
        let is_meant = |by: NodeNo, text: &str| node.is_none_or(|node| by == node) && begins(text);
        if let Some((turn, by, text, error)) =
            refused.clone().find(|(_, by, text, _)| is_meant(*by, text))
        {
            let name = self.names.of_node(by);
            let mut answer = self.answer(format!("{name} refused {text} ({error})"), &[turn]);
            answer.from = Some(self.story.turns[turn].at);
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

    fn broken(&self, breach: &Breach) -> Answer {
        let turns = || self.story.turns.iter().enumerate();
        let is_about = |act: &Act| act.node().is_none_or(|node| breach.nodes.contains(&node));
        let is_then = |turn: &Turn| breach.event != EventId::OUTSIDE && turn.event == breach.event;
        let mut targets: Vec<usize> = turns()
            .filter(|(_, turn)| is_then(turn) && is_about(&turn.act))
            .map(|(at, _)| at)
            .collect();
        if targets.is_empty() {
            // The violation is a missing event. Explain why the affected nodes still refuse
            // clients, or else their last significant event.
            let before = turns().filter(|(_, turn)| turn.at <= breach.at && is_about(&turn.act));
            let before = || before.clone().rev();
            let state =
                before().find(|(_, turn)| matches!(turn.act, Act::Notice(_, Notice::State { .. })));
            let refuses = state.filter(|(_, turn)| {
                matches!(turn.act, Act::Notice(_, Notice::State { ok: false, .. }))
            });
            let last = refuses.or_else(|| before().find(|(_, turn)| turn.matters()));
            targets.extend(last.map(|(at, _)| at));
        }
        let nodes = match breach.nodes.is_empty() {
            true => String::new(),
            false => format!(" ({})", self.names.all(&breach.nodes, "and")),
        };
        let claim = format!("{}{nodes}, which violates {}", breach.way, breach.invariant);
        let mut answer = self.answer(claim, &targets);
        answer.because = None;
        answer.from = Some(breach.at);
        answer.is_moment = true;
        answer
    }
}
