//! Times the intervals that a sweep measures, using one stopwatch for each.
//!
//! This is the only module that defines when a measured event occurs. It relies solely on the
//! records that the world sends to observers.

use crate::sweep::change::{DeadPaths, Measurable, changes, is_in_effect, knows_all};
use crate::sweep::event::{Event, MeasuredAction, Who};
use crate::sweep::measure::{TimedInterval, Victim};
use sim_engine::network::NodeNo;
use sim_engine::world::{Observer, Record, View, Wants};
use sim_store::id::Ids;
use sim_store::time::{Span, Time};

/// An observer that drives the stopwatches of all measured intervals.
#[derive(Debug)]
pub(super) struct Clocks {
    view: View,
    dead_paths: DeadPaths,
    clocks: Vec<Clock>,
}

impl Observer for Clocks {
    fn wants(&self) -> Wants {
        let wants = |action| self.clocks.iter().any(|clock| clock.is_about(action));
        let (commands, beliefs) = (wants(MeasuredAction::Meet), wants(MeasuredAction::Command));
        Wants { commands, beliefs, ..View::BRIEF }
    }

    fn record(&mut self, record: &Record<'_>, _: &Ids) {
        let mut changes = changes(&self.view, &record.what);
        if let Some(change) = self.dead_paths.apply(&record.what) {
            changes.push(change);
        }
        self.view.absorb(&record.what);
        for change in changes {
            for clock in &mut self.clocks {
                clock.observe(change, &self.view, record.at);
            }
        }
    }
}

impl Clocks {
    pub(super) fn new(courses: impl Iterator<Item = TimedInterval>) -> Clocks {
        Clocks {
            view: View::default(),
            dead_paths: DeadPaths::default(),
            clocks: courses.map(Clock::new).collect(),
        }
    }

    /// Returns the duration measured by each stopwatch, or `None` for a stopwatch that never
    /// started or never stopped.
    pub(super) fn read(&self) -> Vec<Option<Span>> {
        self.clocks.iter().map(Clock::read).collect()
    }
}

/// Measures the time between two events.
#[derive(Debug)]
struct Clock {
    interval: TimedInterval,
    victim: Option<NodeNo>,
    from: EventWatch,
    to: EventWatch,
    begun: Option<Time>,
    ended: Option<Time>,
}

impl Clock {
    fn new(course: TimedInterval) -> Clock {
        let victim = match course.victim {
            Victim::Node(node) => Some(node),
            Victim::First(_) | Victim::Suspect => None,
        };
        Clock {
            interval: course,
            victim,
            from: EventWatch::new(course.from),
            to: EventWatch::new(course.to),
            begun: None,
            ended: None,
        }
    }

    /// Sets the victim if `change` identifies one and none is known yet.
    fn look_for_victim(&mut self, change: Measurable, view: &View) {
        let found = match (self.interval.victim, change) {
            (Victim::First(action), Measurable::Action(done, Some(node))) if action == done => {
                Some(node)
            }
            (Victim::Suspect, Measurable::NodeChange(kind, _, Some(about))) => {
                let is_wanted =
                    matches!(self.interval.to, Event::Turn(wanted, _) if wanted == kind);
                view.named(about).filter(|_| is_wanted && self.begun.is_some())
            }
            _ => None,
        };
        self.victim = self.victim.or(found);
    }

    /// Returns true if the change may start the measurement. If the measure names a victim, an
    /// action on any other node is ignored.
    fn may_start(&self, change: Measurable) -> bool {
        match (self.interval.victim, change) {
            (Victim::Node(node), Measurable::Action(_, done)) => done == Some(node),
            _ => true,
        }
    }

    fn observe(&mut self, change: Measurable, view: &View, at: Time) {
        self.look_for_victim(change, view);
        let may_begin =
            self.begun.is_none() || self.from.event == Event::Deed(MeasuredAction::Meet);
        if may_begin && self.may_start(change) && self.from.sees(change, view, self.victim) {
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

    fn is_about(&self, action: MeasuredAction) -> bool {
        [self.interval.from, self.interval.to].contains(&Event::Deed(action))
    }
}

/// Detects one event in a stream of changes.
#[derive(Debug)]
struct EventWatch {
    event: Event,
    /// True once the change has occurred on at least one node. Until then, there is no need to
    /// check all nodes.
    has_started: bool,
    /// The node that failed the previous check. The next check starts with this node.
    last_failed: NodeNo,
}

impl EventWatch {
    fn new(event: Event) -> EventWatch {
        EventWatch { event, has_started: false, last_failed: NodeNo(0) }
    }

    /// Returns true if `change` triggers the watched event.
    fn sees(&mut self, change: Measurable, view: &View, victim: Option<NodeNo>) -> bool {
        match self.event {
            Event::Deed(action) => match change {
                Measurable::Action(done, Some(node))
                    if matches!(done, MeasuredAction::Restart | MeasuredAction::Resume) =>
                {
                    action == done && Some(node) == victim
                }
                Measurable::Action(done, _) => action == done,
                _ => false,
            },
            Event::Known => self.all(view, |node| knows_all(view, node)),
            Event::Turn(kind, who) => {
                let changed_node = match change {
                    Measurable::NodeChange(taken, node, about) => {
                        let concerns = !kind.is_about_victim()
                            || about.is_some()
                                && about == victim.and_then(|one| view.node(one).name());
                        (taken == kind && concerns).then_some(node)
                    }
                    _ => None,
                };
                match who {
                    Who::First => changed_node.is_some(),
                    Who::Node(node) => changed_node == Some(node),
                    Who::Victim => changed_node.is_some() && changed_node == victim,
                    Who::Last => {
                        self.has_started |= changed_node.is_some();
                        self.has_started
                            && self.all(view, |node| is_in_effect(view, kind, node, victim))
                    }
                }
            }
        }
    }

    fn all(&mut self, view: &View, holds: impl Fn(NodeNo) -> bool) -> bool {
        if !holds(self.last_failed) {
            return false;
        }
        match view.nodes().map(|(node, _)| node).find(|&node| !holds(node)) {
            Some(node) => {
                self.last_failed = node;
                false
            }
            None => true,
        }
    }
}
