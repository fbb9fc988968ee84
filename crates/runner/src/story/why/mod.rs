//! Why something is so in a run, or is not: the answer, and what has led to it, in order of time.
//! Whether and when a condition is met is asked of the nodes themselves, after everything that happens, just as `wait
//! until` does. The turn that made it so is looked up there, and from it the [causes](Causes) lead back to the fault
//! or order that began it. What is told of them are the lines of a [time line](crate::story::timeline).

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

/// Why something is so.
#[derive(Debug, Clone)]
pub struct Answer {
    /// What nodes are called.
    pub names: Names,
    /// The first thing that was done to the cluster: times are counted from here.
    pub zero: Time,
    /// What is so, and what it is nearest to.
    pub claim: String,
    /// The reason in a few words, if there is one.
    pub because: Option<String>,
    /// Since when, if it has begun.
    pub from: Option<Time>,
    /// Until when, if it has ended.
    pub to: Option<Time>,
    /// It was a moment, not a state.
    pub is_moment: bool,
    /// What has led to it, in order of time.
    pub reasons: Vec<Reason>,
    /// Why it lasts, and what would help, in sentences.
    pub notes: Vec<String>,
}

/// A question that has no answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct NoAnswer {
    /// Why.
    pub message: String,
    /// What could be asked.
    pub hint: String,
}

/// Looks for answers in a run.
pub(super) struct Inquirer<'s> {
    pub(super) story: &'s Story<'s>,
    pub(super) causes: Causes,
    pub(super) known: Foresight,
    pub(super) names: Names,
    pub(super) zero: Time,
}

/// When times begin that are printed.
#[must_use]
pub fn zero(story: &Story<'_>) -> Time {
    Foresight::of(story).zero(story)
}

/// Answers a question, about the first time that it was so, or about a moment.
///
/// # Errors
/// If it never was so, or not then.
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
                        true => "no invariant is broken in this run".to_owned(),
                        false => format!("what was broken: {}", broken.join(", ")),
                    };
                    Err(NoAnswer { message: format!("`{invariant}` has held"), hint })
                }
            }
        }
    }
}

/// Why an invariant was broken.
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
            // Nothing was in its way: it had yet to come.
            Some(change) if hindrance.is_none() && self.are_suspicions(&targets) => {
                Answer { because: None, ..self.answer(claim, &[change]) }
            }
            _ => self.answer(claim, &targets),
        };
        answer.because = hindrance.or(answer.because);
        answer.to = spell.to;
        Ok(answer)
    }

    /// Whether something came to be so, or not so, with the first thing that was done or later.
    fn has_begun(&self, spell: &Spell) -> bool {
        spell.from >= self.zero && spell.turn.is_some_and(|turns| turns > self.known.first)
    }

    /// What was in the way of something until it came to be so, if it did.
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

    /// Why something began to be so, or ended.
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

    /// A turn; if it is the end of a process, with the ends of all others that do not run any more. The last one
    /// alone is not why a whole cluster is down.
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

    /// What can be said where something was so all the time, or at the time that is meant.
    fn always(&self, subject: &Subject, at: Option<Time>) -> NoAnswer {
        const LOOK: &str = "`sim timeline` shows what has happened";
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
            (_, None) if is_serving => (format!("{text} all the time"), LOOK.to_owned()),
            (_, Some(_)) => {
                (format!("{text} at that time"), format!("ask \"{asked}\" for the reason"))
            }
            (_, None) => {
                (format!("{text} all the time"), format!("ask \"{asked}\" for the reason"))
            }
        };
        NoAnswer { message, hint }
    }

    /// What can be said where something never was so, or not at the time that is meant.
    fn never(&self, subject: &Subject, at: Option<Time>, other: Option<&Spell>) -> NoAnswer {
        let text = self.claim(subject, false);
        match (at, other) {
            (Some(_), Some(spell)) => {
                let since = spell.from.since(self.zero).as_millis();
                let hint = format!("it is so from +{}.{:03}s on", since / 1_000, since % 1_000);
                NoAnswer { message: format!("{text} at that time"), hint }
            }
            _ => {
                let others = similar(self, subject);
                let others = match others.is_empty() {
                    true => "`sim timeline` shows what has happened".to_owned(),
                    false => format!("what was so: {}", others.join(", ")),
                };
                let asked = self.question_about(subject);
                let hint = format!("ask \"not {asked}\" for the reason; {others}");
                NoAnswer { message: format!("{text} at any time in this run"), hint }
            }
        }
    }

    /// Why a node, or any, refused a command that begins like this.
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
            true => "no node has refused anything in this run".to_owned(),
            false => format!("what was refused: {}", others.join(", ")),
        };
        let name = node.map_or("a node", |node| self.names.of_node(node));
        let what = if command.is_empty() { "any command" } else { command };
        Err(NoAnswer { message: format!("{name} has not refused {what}"), hint })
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
            // Something has not happened: what had happened last to those that it is about, or why they still
            // refuse clients.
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
        let claim = format!("{}{nodes}: that breaks {}", breach.way, breach.invariant);
        let mut answer = self.answer(claim, &targets);
        answer.because = None;
        answer.from = Some(breach.at);
        answer.is_moment = true;
        answer
    }
}
