//! What is measured: the time from one event to another, by a name or spelled out as `FROM -> TO`, or a number
//! that a run comes to.

use crate::sweep::count::{self, Count, Unit};
use crate::sweep::event::{self, Deed, Event, Who};
use crate::sweep::script::{MeasuredScript, absence};
use sim_engine::network::NodeNo;
use sim_scenario::plan::Plan;
use sim_scenario::suggest;

/// Something that is measured in a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Measure {
    /// As it was asked for, with single blanks.
    pub name: String,
    /// What it is.
    pub quantity: Quantity,
}

/// What can be measured.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Quantity {
    /// The time from an event to another.
    Time(Course),
    /// A number that a run comes to.
    Count(Count),
}

/// From one event to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Course {
    /// Where the time begins.
    pub from: Event,
    /// Where it ends.
    pub to: Event,
    /// Whose failure is meant.
    pub victim: Victim,
}

/// The node that others suspect, have in FAIL, and clear.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Victim {
    /// The first to which this happens.
    First(Deed),
    /// This node.
    Node(NodeNo),
    /// The first node that is in that state for another one after the first event.
    Suspect,
}

/// Measures that have names of their own, and what they are short for.
pub const NAMED: [(&str, &str); 9] = [
    ("pfail", "crash -> pfail first"),
    ("fail-first", "crash -> fail first"),
    ("fail-last", "crash -> fail last"),
    ("election", "crash -> election first"),
    ("promotion", "crash -> promotion first"),
    ("ok", "crash -> ok last"),
    ("rejoin", "restart -> cleared last"),
    ("restart-ok", "restart -> ok self"),
    ("known", "meet -> known"),
];

/// Why something cannot be measured.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct BadMeasure {
    /// What is wrong.
    pub message: String,
    /// What would do.
    pub hint: String,
}

impl BadMeasure {
    fn unknown(name: &str) -> BadMeasure {
        let names = NAMED.iter().map(|(name, _)| *name).chain(count::names());
        let mut bad = BadMeasure::none_of("measure", name, &names.collect::<Vec<_>>());
        bad.hint += ", and `FROM -> TO`";
        bad
    }

    pub(crate) fn unknown_event(word: &str) -> BadMeasure {
        BadMeasure::none_of("event", word, &event::words().collect::<Vec<_>>())
    }

    fn none_of(what: &str, word: &str, all: &[&str]) -> BadMeasure {
        let near = suggest::nearest(word, all.iter().copied());
        let near = near.map_or_else(String::new, |near| format!("did you mean `{near}`? "));
        let hint = format!("{near}known are {}", all.join(", "));
        BadMeasure { message: format!("there is no {what} `{word}`"), hint }
    }
}

impl Measure {
    /// Reads a measure of a scenario: `fail-last`, `kill -> fail by 7001`.
    ///
    /// # Errors
    /// If there is none of this name, or it can never occur in the scenario.
    pub fn parse(text: &str, plan: &Plan) -> Result<Measure, BadMeasure> {
        let name = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let named = NAMED.iter().find(|(known, _)| *known == name);
        let spelled = named.map_or(name.as_str(), |(_, spelled)| *spelled);
        if let Some(count) = Count::parse(&name, plan)? {
            return Ok(Measure { name, quantity: Quantity::Count(count) });
        }
        let Some((from, to)) = spelled.split_once("->") else {
            return Err(BadMeasure::unknown(&name));
        };
        let course = Course::parse(from.trim(), to.trim(), plan)?;
        course.must_be_possible(&name, plan)?;
        Ok(Measure { name, quantity: Quantity::Time(course) })
    }

    /// The same, and `each kill -> fail`: a measure for each node that a step kills.
    ///
    /// # Errors
    /// As [`Measure::parse`], and if there is no such node.
    pub fn parse_all(text: &str, plan: &Plan) -> Result<Vec<Measure>, BadMeasure> {
        let Some(rest) = text.trim_start().strip_prefix("each ") else {
            return Ok(vec![Measure::parse(text, plan)?]);
        };
        let rest = rest.trim_start();
        let (word, to) = rest.split_once("->").unwrap_or((rest, ""));
        let deed = event::victims_deed(word.trim()).ok_or_else(|| BadMeasure {
            message: format!("`{}`: each of what?", text.trim()),
            hint: "for example `each kill -> fail last`".to_owned(),
        })?;
        let victims = MeasuredScript { plan }.victims(deed);
        if victims.is_empty() {
            let (problem, hint) = absence(deed);
            let message = format!("`{}`: {problem} in this scenario, by name", text.trim());
            return Err(BadMeasure { message, hint: hint.to_owned() });
        }
        let one = |node| {
            Measure::parse(&format!("{} {} -> {}", word.trim(), plan.name(node), to.trim()), plan)
        };
        victims.into_iter().map(one).collect()
    }

    /// Every named measure that can occur in a scenario.
    #[must_use]
    pub fn all_of(plan: &Plan) -> Vec<Measure> {
        NAMED.iter().filter_map(|(name, _)| Measure::parse(name, plan).ok()).collect()
    }

    /// Whether it is a length of time.
    #[must_use]
    pub fn unit(&self) -> Unit {
        match &self.quantity {
            Quantity::Time(_) => Unit::Time,
            Quantity::Count(count) => count.unit(),
        }
    }
}

impl Course {
    fn parse(from: &str, to: &str, plan: &Plan) -> Result<Course, BadMeasure> {
        let to = Event::parse(to, &plan.roster)?;
        // `kill 7000`
        if let Some((word, node)) = from.split_once(' ')
            && event::victims_deed(word).is_some()
            && node.starts_with(|c: char| c.is_ascii_digit() || c == '[')
        {
            let node = event::node(from, node.trim(), &plan.roster)?;
            let from = Event::parse(word, &plan.roster)?;
            return Ok(Course { from, to, victim: Victim::Node(node) });
        }
        let from = Event::parse(from, &plan.roster)?;
        let victim = match from {
            Event::Deed(deed @ (Deed::Kill | Deed::Segfault | Deed::Stop | Deed::Pause)) => {
                Victim::First(deed)
            }
            Event::Deed(Deed::Resume) => Victim::First(Deed::Pause),
            Event::Deed(Deed::Crash | Deed::Restart) => Victim::First(Deed::Crash),
            _ if MeasuredScript { plan }.holds(Deed::Crash) => Victim::First(Deed::Crash),
            _ => Victim::Suspect,
        };
        Ok(Course { from, to, victim })
    }

    fn must_be_possible(&self, name: &str, plan: &Plan) -> Result<(), BadMeasure> {
        let script = MeasuredScript { plan };
        for event in [self.from, self.to] {
            let needed = match (event, self.victim) {
                (Event::Deed(deed), _) => Some(deed),
                (Event::Turn(turn, who), Victim::First(deed))
                    if turn.is_about_victim() || who == Who::Victim =>
                {
                    Some(deed)
                }
                _ => None,
            };
            if let Some(deed) = needed.filter(|deed| !script.holds(*deed)) {
                let (problem, hint) = absence(deed);
                let message = format!("`{name}`: {problem} in this scenario");
                return Err(BadMeasure { message, hint: hint.to_owned() });
            }
        }
        Ok(())
    }
}
