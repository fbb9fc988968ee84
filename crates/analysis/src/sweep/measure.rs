//! Parses measures. A measure is either a count or the time between two events. A duration is
//! specified by a predefined name or as `FROM -> TO`.

use crate::sweep::count::{self, Count, Unit};
use crate::sweep::event::{self, Event, MeasuredAction, NodeSelector};
use crate::sweep::script::{MeasuredScript, missing_action_error};
use sim_engine::NodeNo;
use sim_scenario::plan::Plan;
use sim_scenario::suggest;

/// A quantity that is measured in each run of a sweep.
#[derive(Debug, Clone, PartialEq, Eq)]
#[warn(missing_docs)]
pub struct Measure {
    /// The measure as the user wrote it, with whitespace normalised.
    pub name: String,
    /// The quantity to measure.
    #[doc(hidden)]
    pub quantity: Quantity,
}

/// The kinds of quantity that can be measured.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Quantity {
    /// The time between two events.
    Time(TimedInterval),
    /// A count over the whole run.
    Count(Count),
}

/// The start and end events of a measured interval.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimedInterval {
    /// The event that starts the measurement.
    pub from: Event,
    /// The event that ends the measurement.
    pub to: Event,
    /// The node whose failure is being measured.
    pub(crate) victim: VictimSelector,
}

/// Selects the node that `pfail`, `fail` and `cleared` events refer to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum VictimSelector {
    /// The first node targeted by this action.
    First(MeasuredAction),
    /// A specific node.
    Node(NodeNo),
    /// The first node that a peer flags as failing, or stops flagging, after the start event.
    FirstFlagged,
}

/// The predefined measures and their expansions.
pub const PREDEFINED: [(&str, &str); 10] = [
    ("pfail", "crash -> pfail first"),
    ("fail-first", "crash -> fail first"),
    ("fail-last", "crash -> fail last"),
    ("election", "crash -> election first"),
    ("promotion", "crash -> promotion first"),
    ("ok", "crash -> ok last"),
    ("rejoin", "restart -> cleared last"),
    ("restart-ok", "restart -> ok self"),
    ("known", "meet -> known"),
    (event::NEXT_PING_KEYWORD, "crash -> next-ping"),
];

/// The error for an invalid measure.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct BadMeasure {
    /// The problem.
    pub message: String,
    /// A suggested fix.
    pub hint: String,
}

impl BadMeasure {
    fn unknown(name: &str) -> BadMeasure {
        let names = PREDEFINED.iter().map(|(name, _)| *name).chain(count::names());
        let mut bad = BadMeasure::invalid_choice("measure", name, &names.collect::<Vec<_>>());
        bad.hint += ", or `FROM -> TO`";
        bad
    }

    pub(crate) fn unknown_event(word: &str) -> BadMeasure {
        BadMeasure::invalid_choice("event", word, &event::keywords().collect::<Vec<_>>())
    }

    /// Reports an action that the script lacks, and suggests another way to time the event `to`.
    fn missing_action(name: &str, missing: MeasuredAction, to: &str, plan: &Plan) -> BadMeasure {
        let (problem, fix) = missing_action_error(missing);
        let message = format!("`{name}`: {problem} in this scenario");

        let other_start = MeasuredScript { plan }.main_fault().map(MeasuredAction::keyword);
        let is_possible = |from: &&str| {
            TimedInterval::parse(from, to, plan)
                .is_ok_and(|other| other.missing_action(plan).is_none())
        };
        let hint = match other_start.filter(is_possible) {
            Some(from) => format!("{fix}; or measure `{from} -> {to}`"),
            None => fix.to_owned(),
        };
        BadMeasure { message, hint }
    }

    fn invalid_choice(what: &str, word: &str, all: &[&str]) -> BadMeasure {
        let near = suggest::nearest(word, all.iter().copied());
        let near = near.map_or_else(String::new, |near| format!("did you mean `{near}`? "));
        let hint = format!("{near}expected one of: {}", all.join(", "));
        BadMeasure { message: format!("unknown {what} `{word}`"), hint }
    }
}

#[warn(missing_docs)]
impl Measure {
    /// Parses a measure such as `fail-last` or `kill -> fail by 7001`.
    ///
    /// `pfail`, `fail-first`, `fail-last`, `election`, `promotion` and `ok` are the times from a
    /// node's death to that event. `sim man measures` lists all measures.
    ///
    /// # Errors
    /// Returns an error if the measure is unknown or can never occur in the scenario.
    pub fn parse(text: &str, plan: &Plan) -> Result<Measure, BadMeasure> {
        let name = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let named = PREDEFINED.iter().find(|(known, _)| *known == name);
        let spelled = named.map_or(name.as_str(), |(_, spelled)| *spelled);
        if let Some(count) = Count::parse(&name, plan)? {
            return Ok(Measure { name, quantity: Quantity::Count(count) });
        }
        let Some((from, to)) = spelled.split_once("->") else {
            return Err(BadMeasure::unknown(&name));
        };
        let interval = TimedInterval::parse(from.trim(), to.trim(), plan)?;
        if let Some(action) = interval.missing_action(plan) {
            return Err(BadMeasure::missing_action(&name, action, to.trim(), plan));
        }
        Ok(Measure { name, quantity: Quantity::Time(interval) })
    }

    /// Like [`Measure::parse`], but also accepts `each kill -> fail`, which expands to one measure
    /// per killed node.
    ///
    /// # Errors
    /// Fails in the same cases as [`Measure::parse`], or if no step performs the action after
    /// `each` on any node.
    pub fn parse_all(text: &str, plan: &Plan) -> Result<Vec<Measure>, BadMeasure> {
        let Some(interval) = text.trim_start().strip_prefix("each ") else {
            return Ok(vec![Measure::parse(text, plan)?]);
        };

        let (from, to) = interval.split_once("->").unwrap_or((interval, ""));
        let Some(action) = event::action_with_victim(from.trim()) else {
            return Err(BadMeasure {
                message: format!("`{}`: expected a process fault after `each`", text.trim()),
                hint: "one of: `crash`, `kill`, `segfault`, `stop`, `pause`".to_owned(),
            });
        };

        let victims = MeasuredScript { plan }.victims(action);
        if victims.is_empty() {
            let (problem, hint) = missing_action_error(action);
            let message = format!(
                "`{}`: {problem} in this scenario (only explicitly named nodes count)",
                text.trim()
            );
            return Err(BadMeasure { message, hint: hint.to_owned() });
        }

        let mut measures = Vec::new();
        for victim in victims {
            let expanded = format!("{} {} -> {}", from.trim(), plan.name(victim), to.trim());
            measures.push(Measure::parse(&expanded, plan)?);
        }
        Ok(measures)
    }

    /// Returns the predefined measures that can occur in a scenario. Without a crash, that is at
    /// most `known`.
    #[must_use]
    pub fn all_of(plan: &Plan) -> Vec<Measure> {
        let has_crash = MeasuredScript { plan }.contains(MeasuredAction::Crash);
        let named =
            portable_measures().filter(|(_, spelled)| has_crash || !is_about_failure(spelled));
        named.filter_map(|(name, _)| Measure::parse(name, plan).ok()).collect()
    }

    /// Returns the measures of a failure for a scenario without a crash. They start at its first
    /// fault, and are spelled out so that each name shows its start.
    #[doc(hidden)]
    #[must_use]
    pub fn for_other_fault(plan: &Plan) -> Vec<Measure> {
        let fault = MeasuredScript { plan }.main_fault();
        let Some(fault) = fault.filter(|&fault| fault != MeasuredAction::Crash) else {
            return Vec::new();
        };

        let mut measures = Vec::new();
        for (_, spelled) in portable_measures().filter(|(_, spelled)| is_about_failure(spelled)) {
            let text = spelled.replace(MeasuredAction::Crash.keyword(), fault.keyword());
            measures.extend(Measure::parse(&text, plan));
        }
        measures
    }

    /// Returns the wait for the next ping after the scenario's main fault, if it has one.
    #[doc(hidden)]
    #[must_use]
    pub fn for_next_ping(plan: &Plan) -> Option<Measure> {
        let text = match (MeasuredScript { plan }).main_fault()? {
            MeasuredAction::Crash => event::NEXT_PING_KEYWORD.to_owned(),
            fault => format!("{} -> {}", fault.keyword(), event::NEXT_PING_KEYWORD),
        };
        Measure::parse(&text, plan).ok()
    }

    /// Returns the unit of the measure's values.
    #[must_use]
    pub fn unit(&self) -> Unit {
        match &self.quantity {
            Quantity::Time(_) => Unit::Time,
            Quantity::Count(count) => count.unit(),
        }
    }
}

/// Returns the predefined measures that can also be taken on real servers.
fn portable_measures() -> impl Iterator<Item = &'static (&'static str, &'static str)> {
    PREDEFINED.iter().filter(|(name, _)| *name != event::NEXT_PING_KEYWORD)
}

/// Returns true if the definition of a predefined measure concerns a failure or the recovery from it.
fn is_about_failure(spelled: &str) -> bool {
    !spelled.ends_with(event::KNOWN_KEYWORD)
}

/// Returns the victim of an interval whose start event names no node.
fn implied_victim(start: Event, plan: &Plan) -> VictimSelector {
    use MeasuredAction::{Crash, Kill, Pause, Restart, Resume, Segfault, Shutdown, Stop};
    match start {
        Event::Action(fault @ (Crash | Kill | Segfault | Stop | Shutdown | Pause)) => {
            VictimSelector::First(fault)
        }
        // A recovery concerns the victim of the fault that it ends.
        Event::Action(Resume) => VictimSelector::First(Pause),
        Event::Action(Restart) => VictimSelector::First(MeasuredScript { plan }.exit_action()),
        _ if MeasuredScript { plan }.contains(Crash) => VictimSelector::First(Crash),
        _ => VictimSelector::FirstFlagged,
    }
}

impl TimedInterval {
    fn parse(from: &str, to: &str, plan: &Plan) -> Result<TimedInterval, BadMeasure> {
        let to = Event::parse(to, &plan.roster)?;
        if from == event::NEXT_PING_KEYWORD {
            let message = format!("`{from}` cannot start a measurement");
            return Err(BadMeasure { message, hint: format!("measure `crash -> {from}`") });
        }

        // The start event may name its victim by port or address, as in `kill 7000`.
        if let Some((word, node)) = from.split_once(' ')
            && event::action_with_victim(word).is_some()
            && node.starts_with(|c: char| c.is_ascii_digit() || c == '[')
        {
            let node = event::node(from, node.trim(), &plan.roster)?;
            let from = Event::parse(word, &plan.roster)?;
            return Ok(TimedInterval { from, to, victim: VictimSelector::Node(node) });
        }

        let from = Event::parse(from, &plan.roster)?;
        Ok(TimedInterval { from, to, victim: implied_victim(from, plan) })
    }

    /// Returns an action that one of the two events depends on, and that the script lacks.
    fn missing_action(&self, plan: &Plan) -> Option<MeasuredAction> {
        let script = MeasuredScript { plan };
        let mut required =
            [self.from, self.to].into_iter().filter_map(|event| self.required_action(event));
        required.find(|&action| !script.contains(action))
    }

    fn required_action(&self, event: Event) -> Option<MeasuredAction> {
        match event {
            Event::Action(action) => Some(action),
            Event::NodeChange(change, selector) => {
                let needs_victim = change.is_about_victim() || selector == NodeSelector::Victim;
                match self.victim {
                    VictimSelector::First(action) if needs_victim => Some(action),
                    _ => None,
                }
            }
            Event::NextPing => match self.victim {
                VictimSelector::First(action) => Some(action),
                VictimSelector::Node(_) | VictimSelector::FirstFlagged => None,
            },
            Event::AllNodesKnown => None,
        }
    }
}
