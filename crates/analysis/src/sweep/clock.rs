//! Times the intervals that a sweep measures, using one stopwatch for each.
//!
//! This is the only module that defines when a measured event occurs. It relies solely on the
//! records that the world sends to observers.

use crate::sweep::change::{
    BlackholedPaths, MeasurableChange, changes, disruptions, is_in_effect, knows_all_nodes,
};
use crate::sweep::event::{Event, MeasuredAction, MeasuredNodeChange, NodeSelector};
use crate::sweep::measure::{TimedInterval, VictimSelector};
use crate::trace::causes::silent_since;
use crate::trace::quorum::Quorum;
use sim_core::{Ids, NodeIx, Span, Time};
use sim_engine::{NodeNo, Observer, RecordPayload, Subscription, View, WorldRecord};
use sim_node::Notice;

/// An observer that drives the stopwatches of all measured intervals.
#[derive(Debug)]
pub(super) struct IntervalTimers {
    view: View,
    blackholed_paths: BlackholedPaths,
    timers: Vec<IntervalTimer>,
    needs_disruptions: bool,
}

impl Observer for IntervalTimers {
    fn subscription(&self) -> Subscription {
        let commands = self.needs_disruptions
            || self.timers.iter().any(|timer| timer.uses_action(MeasuredAction::Meet));
        let views = self.timers.iter().any(|timer| {
            timer.uses_action(MeasuredAction::Command) || timer.interval.to == Event::NextPing
        });
        Subscription { commands, views, ..View::BRIEF_SUBSCRIPTION }
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        let mut changes = changes(&self.view, &record.payload);
        if let Some(change) = self.blackholed_paths.apply(&record.payload) {
            changes.push(change);
        }
        self.view.apply(&record.payload);
        for change in changes {
            for timer in &mut self.timers {
                timer.observe(change, &self.view, record.at);
            }
        }
        if let RecordPayload::Notice { node, notice: Notice::Pfail { peer, reason } } =
            record.payload
        {
            for timer in &mut self.timers {
                timer.observe_flag(node, peer, &self.view, silent_since(record.at, reason));
            }
        }

        if !self.needs_disruptions {
            return;
        }
        // Any change can complete a `last` event, so the other clocks must not see these.
        for (action, node) in disruptions(&record.payload) {
            for timer in self.timers.iter_mut().filter(|timer| timer.uses_action(action)) {
                timer.observe(MeasurableChange::Action(action, node), &self.view, record.at);
            }
        }
    }
}

impl IntervalTimers {
    pub(super) fn new(intervals: impl Iterator<Item = TimedInterval>) -> IntervalTimers {
        let timers: Vec<IntervalTimer> = intervals.map(IntervalTimer::new).collect();
        let needs_disruptions = timers.iter().any(|timer| {
            timer.uses_action(MeasuredAction::Shutdown) || timer.uses_action(MeasuredAction::Fault)
        });
        IntervalTimers {
            view: View::default(),
            blackholed_paths: BlackholedPaths::default(),
            timers,
            needs_disruptions,
        }
    }

    /// Returns the duration measured by each stopwatch, or `None` for a stopwatch that never
    /// started or never stopped.
    pub(super) fn read(&self) -> Vec<Option<Span>> {
        self.timers.iter().map(IntervalTimer::read).collect()
    }
}

/// Measures the time between two events.
#[derive(Debug)]
struct IntervalTimer {
    interval: TimedInterval,
    victim: Option<NodeNo>,
    from: EventWatch,
    to: EventWatch,
    started_at: Option<Time>,
    ended_at: Option<Time>,
}

impl IntervalTimer {
    fn new(interval: TimedInterval) -> IntervalTimer {
        let victim = match interval.victim {
            VictimSelector::Node(node) => Some(node),
            VictimSelector::First(_) | VictimSelector::FirstFlagged => None,
        };
        IntervalTimer {
            interval,
            victim,
            from: EventWatch::new(interval.from),
            to: EventWatch::new(interval.to),
            started_at: None,
            ended_at: None,
        }
    }

    /// Sets the victim if `change` identifies one and none is known yet.
    fn identify_victim(&mut self, change: MeasurableChange, view: &View) {
        if self.victim.is_some() {
            return;
        }

        match (self.interval.victim, change) {
            (VictimSelector::First(wanted), MeasurableChange::Action(action, target))
                if action == wanted =>
            {
                self.victim = target;
            }
            (VictimSelector::FirstFlagged, MeasurableChange::NodeChange(kind, _, Some(peer))) => {
                let is_end_event =
                    matches!(self.interval.to, Event::NodeChange(end, _) if end == kind);
                if is_end_event && self.started_at.is_some() {
                    self.victim = view.named(peer);
                }
            }
            _ => {}
        }
    }

    /// Returns true if the change may start the measurement. If the measure names a victim, an
    /// action on any other node is ignored.
    fn may_start(&self, change: MeasurableChange) -> bool {
        match (self.interval.victim, change) {
            (VictimSelector::Node(node), MeasurableChange::Action(_, done)) => done == Some(node),
            _ => true,
        }
    }

    /// Starts or stops the stopwatch if `change` triggers one of its events.
    fn observe(&mut self, change: MeasurableChange, view: &View, at: Time) {
        self.identify_victim(change, view);

        // A measurement starts only once, except that each CLUSTER MEET restarts it.
        let awaits_start =
            self.started_at.is_none() || self.from.event == Event::Action(MeasuredAction::Meet);
        if awaits_start && self.may_start(change) {
            let starts = self.from.observe(change, view, self.victim);
            if starts {
                self.started_at = Some(at);
                self.ended_at = None;
                self.to = EventWatch::new(self.to.event);
                return;
            }
        }

        let is_running = self.started_at.is_some() && self.ended_at.is_none();
        if is_running {
            let stops = self.to.observe(change, view, self.victim);
            if stops {
                self.ended_at = Some(at);
            }
        }
    }

    /// Stops a wait for the next ping at `pinged_at`, if the flag that `node` has set completes a
    /// quorum.
    fn observe_flag(&mut self, node: NodeNo, about: NodeIx, view: &View, pinged_at: Time) {
        let Some(begun) = self.started_at else { return };
        if self.interval.to != Event::NextPing || self.ended_at.is_some() {
            return;
        }
        let is_victim = match self.victim {
            Some(victim) => view.node(victim).id() == Some(about),
            None => self.interval.victim == VictimSelector::FirstFlagged,
        };
        if is_victim && Quorum::is_completed_by(node, about, view) {
            // A ping that was already pending involves no wait.
            self.ended_at = Some(pinged_at.max(begun));
        }
    }

    fn read(&self) -> Option<Span> {
        Some(self.ended_at?.since(self.started_at?))
    }

    fn uses_action(&self, action: MeasuredAction) -> bool {
        [self.interval.from, self.interval.to].contains(&Event::Action(action))
            || self.interval.victim == VictimSelector::First(action)
    }
}

/// Returns true if `change` is the wanted action. A restart or resume only counts for the victim.
fn is_action(change: MeasurableChange, wanted: MeasuredAction, victim: Option<NodeNo>) -> bool {
    let MeasurableChange::Action(action, target) = change else { return false };
    let is_recovery = matches!(action, MeasuredAction::Restart | MeasuredAction::Resume);
    if is_recovery && target.is_some() && target != victim {
        return false;
    }
    action == wanted
}

/// Returns the node on which `change` occurred, if it is of the wanted kind. A change of a peer's
/// flags only counts if that peer is the victim.
fn changed_node(
    change: MeasurableChange,
    wanted: MeasuredNodeChange,
    view: &View,
    victim: Option<NodeNo>,
) -> Option<NodeNo> {
    let MeasurableChange::NodeChange(kind, node, peer) = change else { return None };
    if kind != wanted {
        return None;
    }

    if kind.is_about_victim() {
        let victim_id = view.node(victim?).id()?;
        if peer != Some(victim_id) {
            return None;
        }
    }
    Some(node)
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
    fn observe(&mut self, change: MeasurableChange, view: &View, victim: Option<NodeNo>) -> bool {
        match self.event {
            Event::Action(action) => is_action(change, action, victim),
            // This event is only recognised afterwards, by `IntervalTimer::observe_flag`.
            Event::NextPing => false,
            Event::AllNodesKnown => self.holds_on_all(view, |node| knows_all_nodes(view, node)),
            Event::NodeChange(kind, selector) => {
                let changed = changed_node(change, kind, view, victim);
                match selector {
                    NodeSelector::First => changed.is_some(),
                    NodeSelector::Node(node) => changed == Some(node),
                    NodeSelector::Victim => changed.is_some() && changed == victim,
                    NodeSelector::Last => {
                        // Once one node has changed, any change can complete the event, such as
                        // the exit of the last node that lags behind.
                        if changed.is_some() {
                            self.has_started = true;
                        }
                        if !self.has_started {
                            return false;
                        }
                        self.holds_on_all(view, |node| is_in_effect(view, kind, node, victim))
                    }
                }
            }
        }
    }

    fn holds_on_all(&mut self, view: &View, holds: impl Fn(NodeNo) -> bool) -> bool {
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
