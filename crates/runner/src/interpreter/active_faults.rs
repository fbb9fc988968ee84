//! The set of active faults, from which the state of each path, process, disk and clock is derived.
//!
//! A backend only stores the current state, and a [`Fault`] sets it. This module remembers which
//! steps are responsible for that state, so that the end of one fault leaves the others in place.
//!
//! Each target has a stack of faults, and the most recent one sets its value. A cut, pause or hold
//! has only one possible value, so it lasts until its stack is empty. Clock jumps add up, so they
//! need no stack.

use std::collections::{BTreeMap, BTreeSet};

use smallvec::SmallVec;

use sim_core::{Span, Time};
use sim_engine::{Delay, Fault, Interception, MessageFilter, MessageMatch, NEVER, NodeNo, Site};
use sim_node::MessageType;

/// Identifies one execution of a fault step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FaultId(u64);

/// A property of a path or node that several faults can affect at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FaultedProperty {
    Cut(Site, Site),
    Delay(Site, Site),
    Loss(Site, Site),
    Hold(MessageFilter),
    Pause(NodeNo),
    Disk(NodeNo),
    Drift(NodeNo),
}

/// A target together with its value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FaultSetting {
    Cut(Site, Site, bool),
    Delay(Site, Site, Delay),
    Loss(Site, Site, u16),
    Hold(MessageFilter, bool),
    Pause(NodeNo, bool),
    Disk(NodeNo, Span),
    Drift(NodeNo, i32),
}

impl FaultedProperty {
    /// Returns the setting that applies when no fault is active.
    fn default_setting(self) -> FaultSetting {
        match self {
            FaultedProperty::Cut(from, to) => FaultSetting::Cut(from, to, false),
            FaultedProperty::Delay(from, to) => FaultSetting::Delay(from, to, Delay::NONE),
            FaultedProperty::Loss(from, to) => FaultSetting::Loss(from, to, 0),
            FaultedProperty::Hold(filter) => FaultSetting::Hold(filter, false),
            FaultedProperty::Pause(node) => FaultSetting::Pause(node, false),
            FaultedProperty::Disk(node) => FaultSetting::Disk(node, Span::ZERO),
            FaultedProperty::Drift(node) => FaultSetting::Drift(node, 0),
        }
    }
}

impl FaultSetting {
    /// Returns the setting of a fault that has a single target.
    pub(super) fn of(fault: &Fault) -> Option<FaultSetting> {
        match *fault {
            Fault::Delay(from, to, delay) => Some(FaultSetting::Delay(from, to, delay)),
            Fault::Loss(from, to, per_mille) => Some(FaultSetting::Loss(from, to, per_mille)),
            Fault::Trap(filter, Interception::Hold) => Some(FaultSetting::Hold(filter, true)),
            Fault::Pause(node) => Some(FaultSetting::Pause(node, true)),
            Fault::SlowDisk(node, latency) => Some(FaultSetting::Disk(node, latency)),
            Fault::Drift(node, drift) => Some(FaultSetting::Drift(node, drift)),
            _ => None,
        }
    }

    pub(super) fn target(self) -> FaultedProperty {
        match self {
            FaultSetting::Cut(from, to, _) => FaultedProperty::Cut(from, to),
            FaultSetting::Delay(from, to, _) => FaultedProperty::Delay(from, to),
            FaultSetting::Loss(from, to, _) => FaultedProperty::Loss(from, to),
            FaultSetting::Hold(filter, _) => FaultedProperty::Hold(filter),
            FaultSetting::Pause(node, _) => FaultedProperty::Pause(node),
            FaultSetting::Disk(node, _) => FaultedProperty::Disk(node),
            FaultSetting::Drift(node, _) => FaultedProperty::Drift(node),
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct FaultLayer {
    owner: FaultId,
    setting: FaultSetting,
    /// The time up to which the fault is known to last, or `NEVER` if it is permanent.
    until: Time,
}

#[derive(Debug, Clone, Default)]
pub(super) struct FaultStacks {
    /// The faults on each target, oldest first. Healthy targets have no entry.
    stacks: BTreeMap<FaultedProperty, SmallVec<[FaultLayer; 1]>>,
    next_id: u64,
    /// The nodes whose latest pause came from `docker pause`.
    pub(super) frozen: BTreeSet<NodeNo>,
    clocks: BTreeMap<NodeNo, SteppedClock>,
    drops_heartbeats: bool,
    /// The longest delay that any path has had.
    longest_delay: Span,
    delayed_arrival_time: Time,
}

/// A clock that a fault has set.
#[derive(Debug, Clone, Copy, Default)]
struct SteppedClock {
    /// The sum of its jumps, in microseconds.
    offset: i64,
    /// The time at which it passes the latest reading that it has ever had.
    catch_up_time: Time,
}

impl FaultStacks {
    pub(super) fn new_id(&mut self) -> FaultId {
        self.next_id += 1;
        FaultId(self.next_id)
    }

    fn stack(&self, property: FaultedProperty) -> &[FaultLayer] {
        self.stacks.get(&property).map_or(&[], |stack| stack)
    }

    /// Returns the targets that have an active fault.
    pub(super) fn targets(&self) -> impl Iterator<Item = FaultedProperty> {
        self.stacks.keys().copied()
    }

    pub(super) fn affects(&self, property: FaultedProperty) -> bool {
        self.stacks.contains_key(&property)
    }

    pub(super) fn current(&self, property: FaultedProperty) -> FaultSetting {
        self.stack(property).last().map_or(property.default_setting(), |layer| layer.setting)
    }

    /// Returns the time up to which the active faults keep a setting in place, or `None` if its
    /// target has another value now.
    pub(super) fn active_until(&self, setting: FaultSetting) -> Option<Time> {
        let mut until = None;
        for layer in self.stack(setting.target()).iter().rev() {
            if Some(layer.until) <= until {
                // This fault expires under a more recent one.
                continue;
            }
            if layer.setting != setting {
                return until;
            }
            until = Some(layer.until);
        }

        if setting == setting.target().default_setting() {
            return Some(NEVER);
        }
        until
    }

    /// Makes a fault the most recent one on its target.
    pub(super) fn add(&mut self, owner: FaultId, setting: FaultSetting, until: Time) {
        let property = setting.target();
        if until == NEVER {
            // The older faults can never apply again.
            self.clear(property);
            if setting == property.default_setting() {
                return;
            }
        }
        self.stacks.entry(property).or_default().push(FaultLayer { owner, setting, until });
    }

    /// Removes one fault from a target. Returns the target's new setting if it has changed.
    pub(super) fn remove(
        &mut self,
        owner: FaultId,
        property: FaultedProperty,
    ) -> Option<FaultSetting> {
        let before = self.current(property);

        let stack = self.stacks.get_mut(&property)?;
        stack.retain(|layer| layer.owner != owner);
        if stack.is_empty() {
            self.clear(property);
        }

        let after = self.current(property);
        (after != before).then_some(after)
    }

    /// Records the effects of a fault that outlast it: those of a delay, a message drop or a
    /// step of a clock.
    pub(super) fn record_lasting_effects(&mut self, fault: &Fault, now: Time) {
        if let Fault::Delay(_, _, delay) = *fault {
            self.delayed_arrival_time = now + self.longest_delay;
            self.longest_delay = self.longest_delay.max(delay.high);
        }
        if let Fault::Trap((_, _, message), interception) = *fault {
            let is_heartbeat =
                matches!(message, MessageMatch::Bus(MessageType::Ping | MessageType::Pong));
            self.drops_heartbeats |= is_heartbeat && interception != Interception::Hold;
        }

        let (Fault::Clock(node, amount) | Fault::ClockJump(node, amount)) = *fault else { return };
        let clock = self.clocks.entry(node).or_default();
        let is_absolute = matches!(fault, Fault::Clock(..));
        let jump = if is_absolute { amount.saturating_sub(clock.offset) } else { amount };

        let behind = clock.catch_up_time.since(now).as_micros();
        clock.catch_up_time =
            now + Span::micros(behind.saturating_add_signed(jump.saturating_neg()));
        clock.offset = clock.offset.saturating_add(jump);
    }

    pub(super) fn longest_delay(&self) -> Span {
        self.longest_delay
    }

    /// Returns the time by which the packets that were sent under an earlier delay have arrived.
    pub(super) fn delayed_arrival_time(&self) -> Time {
        self.delayed_arrival_time
    }

    /// Returns true if a step has asked to drop pings or pongs. After one is lost, the next is only sent
    /// on a new link, so the remaining drops can come much later.
    pub(super) fn drops_heartbeats(&self) -> bool {
        self.drops_heartbeats
    }

    /// Returns the time at which all clocks that were set back have caught up.
    pub(super) fn clock_catch_up_time(&self) -> Time {
        self.clocks.values().map(|clock| clock.catch_up_time).max().unwrap_or_default()
    }

    /// Removes all faults from a target.
    pub(super) fn clear(&mut self, property: FaultedProperty) {
        self.stacks.remove(&property);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLOCK: FaultedProperty = FaultedProperty::Drift(NodeNo(0));

    fn drift(ppm: i32) -> FaultSetting {
        FaultSetting::Drift(NodeNo(0), ppm)
    }

    #[test]
    fn only_the_end_of_the_most_recent_fault_changes_the_value() {
        let mut faults = FaultStacks::default();
        let [first, second, third] = [(); 3].map(|()| faults.new_id());
        faults.add(first, drift(1), Time(30));
        faults.add(second, drift(2), Time(10));
        faults.add(third, drift(3), Time(20));

        assert_eq!(faults.remove(second, CLOCK), None);
        assert_eq!(faults.remove(third, CLOCK), Some(drift(1)));
        assert_eq!(faults.remove(first, CLOCK), Some(drift(0)));
        assert!(!faults.affects(CLOCK));
    }

    #[test]
    fn setting_lasts_until_another_value_is_exposed() {
        let mut faults = FaultStacks::default();
        assert_eq!(faults.active_until(drift(0)), Some(NEVER));

        for (ppm, until) in [(2, NEVER), (1, Time(30)), (3, Time(10)), (1, Time(20))] {
            let id = faults.new_id();
            faults.add(id, drift(ppm), until);
        }
        assert_eq!(faults.active_until(drift(1)), Some(Time(30)));
        assert_eq!(faults.active_until(drift(2)), None);
        assert_eq!(faults.active_until(drift(0)), None);
    }
}
