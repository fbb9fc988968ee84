//! The stopwatches of a run, one per time measure.
//!
//! This module alone defines when a measured event occurs. It relies only on the records that the
//! world sends to observers.

use crate::sweep::change::{Measurable, changes, knows_all, stands};
use crate::sweep::event::{Deed, Event, Who};
use crate::sweep::measure::{Course, Victim};
use sim_engine::network::NodeNo;
use sim_engine::world::{Observer, Record, View, Wants};
use sim_store::id::Ids;
use sim_store::time::{Span, Time};

/// An observer that drives the stopwatches of all time measures.
#[derive(Debug)]
pub(super) struct Clocks {
    view: View,
    clocks: Vec<Clock>,
}

impl Observer for Clocks {
    fn wants(&self) -> Wants {
        let wants = |deed| self.clocks.iter().any(|clock| clock.is_about(deed));
        let (commands, beliefs) = (wants(Deed::Meet), wants(Deed::Command));
        Wants { commands, beliefs, ..View::BRIEF }
    }

    fn record(&mut self, record: &Record<'_>, _: &Ids) {
        let changes = changes(&self.view, &record.what);
        self.view.absorb(&record.what);
        for change in changes {
            for clock in &mut self.clocks {
                clock.hear(change, &self.view, record.at);
            }
        }
    }
}

impl Clocks {
    pub(super) fn new(courses: impl Iterator<Item = Course>) -> Clocks {
        Clocks { view: View::default(), clocks: courses.map(Clock::new).collect() }
    }

    /// Returns each stopwatch's duration, or `None` if it was not both started and stopped.
    pub(super) fn read(&self) -> Vec<Option<Span>> {
        self.clocks.iter().map(Clock::read).collect()
    }
}

/// Measures the time between two events.
#[derive(Debug)]
struct Clock {
    course: Course,
    victim: Option<NodeNo>,
    from: EventWatch,
    to: EventWatch,
    begun: Option<Time>,
    ended: Option<Time>,
}

impl Clock {
    fn new(course: Course) -> Clock {
        let victim = match course.victim {
            Victim::Node(node) => Some(node),
            Victim::First(_) | Victim::Suspect => None,
        };
        Clock {
            course,
            victim,
            from: EventWatch::new(course.from),
            to: EventWatch::new(course.to),
            begun: None,
            ended: None,
        }
    }

    /// Determines the victim from a change, unless it is already known.
    fn look_for_victim(&mut self, change: Measurable, view: &View) {
        let found = match (self.course.victim, change) {
            (Victim::First(deed), Measurable::Deed(done, Some(node))) if deed == done => Some(node),
            (Victim::Suspect, Measurable::Turn(turn, _, Some(about))) => {
                let is_asked = matches!(self.course.to, Event::Turn(asked, _) if asked == turn);
                view.named(about).filter(|_| is_asked && self.begun.is_some())
            }
            _ => None,
        };
        self.victim = self.victim.or(found);
    }

    /// Returns false if the measure names a victim and the change is an action on a different
    /// target.
    fn is_meant(&self, change: Measurable) -> bool {
        match (self.course.victim, change) {
            (Victim::Node(node), Measurable::Deed(_, done)) => done == Some(node),
            _ => true,
        }
    }

    fn hear(&mut self, change: Measurable, view: &View, at: Time) {
        self.look_for_victim(change, view);
        let may_begin = self.begun.is_none() || self.from.event == Event::Deed(Deed::Meet);
        if may_begin && self.is_meant(change) && self.from.sees(change, view, self.victim) {
            self.begun = Some(at);
            self.ended = None;
            self.to = EventWatch::new(self.to.event);
        } else if self.begun.is_some() && self.ended.is_none() {
            self.ended = self.to.sees(change, view, self.victim).then_some(at);
        }
    }

    fn read(&self) -> Option<Span> {
        Some(self.ended?.since(self.begun?))
    }

    fn is_about(&self, deed: Deed) -> bool {
        [self.course.from, self.course.to].contains(&Event::Deed(deed))
    }
}

/// Detects one event in a stream of changes.
#[derive(Debug)]
struct EventWatch {
    event: Event,
    /// True once any node has made the change. Only then can the event hold for all nodes.
    turned: bool,
    /// The node that failed the previous check, which is checked first next time.
    suspect: NodeNo,
}

impl EventWatch {
    fn new(event: Event) -> EventWatch {
        EventWatch { event, turned: false, suspect: NodeNo(0) }
    }

    /// Returns true if the change completes the event.
    fn sees(&mut self, change: Measurable, view: &View, victim: Option<NodeNo>) -> bool {
        match self.event {
            Event::Deed(deed) => match change {
                Measurable::Deed(done, Some(node))
                    if matches!(done, Deed::Restart | Deed::Resume) =>
                {
                    deed == done && Some(node) == victim
                }
                Measurable::Deed(done, _) => deed == done,
                _ => false,
            },
            Event::Known => self.all(view, |node| knows_all(view, node)),
            Event::Turn(turn, who) => {
                let turned = match change {
                    Measurable::Turn(taken, node, about) => {
                        let concerns = !turn.is_about_victim()
                            || about.is_some()
                                && about == victim.and_then(|one| view.node(one).name());
                        (taken == turn && concerns).then_some(node)
                    }
                    _ => None,
                };
                match who {
                    Who::First => turned.is_some(),
                    Who::Node(node) => turned == Some(node),
                    Who::Victim => turned.is_some() && turned == victim,
                    Who::Last => {
                        self.turned |= turned.is_some();
                        self.turned && self.all(view, |node| stands(view, turn, node, victim))
                    }
                }
            }
        }
    }

    fn all(&mut self, view: &View, holds: impl Fn(NodeNo) -> bool) -> bool {
        if !holds(self.suspect) {
            return false;
        }
        match view.nodes().map(|(node, _)| node).find(|&node| !holds(node)) {
            Some(node) => {
                self.suspect = node;
                false
            }
            None => true,
        }
    }
}
