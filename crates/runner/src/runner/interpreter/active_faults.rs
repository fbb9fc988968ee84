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

use sim_engine::network::graph::Delay;
use sim_engine::network::{NodeNo, Site};
use sim_engine::stage::NEVER;
use sim_engine::world::Fault;
use sim_engine::world::interception::{Interception, MessageFilter, MessageMatch};
use sim_node::wire::packet::MessageType;
use sim_store::time::{Span, Time};

/// Identifies one execution of a fault step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FaultId(u64);

/// A property of a path or node that several faults can affect at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Target {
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
pub(super) enum Setting {
    Cut(Site, Site, bool),
    Delay(Site, Site, Delay),
    Loss(Site, Site, u16),
    Hold(MessageFilter, bool),
    Pause(NodeNo, bool),
    Disk(NodeNo, Span),
    Drift(NodeNo, i32),
}

impl Target {
    /// Returns the setting that applies when no fault is active.
    fn healthy(self) -> Setting {
        match self {
            Target::Cut(from, to) => Setting::Cut(from, to, false),
            Target::Delay(from, to) => Setting::Delay(from, to, Delay::NONE),
            Target::Loss(from, to) => Setting::Loss(from, to, 0),
            Target::Hold(filter) => Setting::Hold(filter, false),
            Target::Pause(node) => Setting::Pause(node, false),
            Target::Disk(node) => Setting::Disk(node, Span::ZERO),
            Target::Drift(node) => Setting::Drift(node, 0),
        }
    }
}

impl Setting {
    /// Returns the setting of a fault that has a single target.
    pub(super) fn of(fault: &Fault) -> Option<Setting> {
        match *fault {
            Fault::Delay(from, to, delay) => Some(Setting::Delay(from, to, delay)),
            Fault::Loss(from, to, per_mille) => Some(Setting::Loss(from, to, per_mille)),
            Fault::Trap(filter, Interception::Hold) => Some(Setting::Hold(filter, true)),
            Fault::Pause(node) => Some(Setting::Pause(node, true)),
            Fault::SlowDisk(node, takes) => Some(Setting::Disk(node, takes)),
            Fault::Drift(node, drift) => Some(Setting::Drift(node, drift)),
            _ => None,
        }
    }

    pub(super) fn target(self) -> Target {
        match self {
            Setting::Cut(from, to, _) => Target::Cut(from, to),
            Setting::Delay(from, to, _) => Target::Delay(from, to),
            Setting::Loss(from, to, _) => Target::Loss(from, to),
            Setting::Hold(filter, _) => Target::Hold(filter),
            Setting::Pause(node, _) => Target::Pause(node),
            Setting::Disk(node, _) => Target::Disk(node),
            Setting::Drift(node, _) => Target::Drift(node),
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct Layer {
    owner: FaultId,
    setting: Setting,
    /// The time up to which the fault is known to last, or `NEVER` if it is permanent.
    until: Time,
}

#[derive(Debug, Clone, Default)]
pub(super) struct ActiveFaults {
    /// The faults on each target, oldest first. Healthy targets have no entry.
    stacks: BTreeMap<Target, SmallVec<[Layer; 1]>>,
    next_id: u64,
    /// The nodes whose latest pause came from `docker pause`.
    pub(super) frozen: BTreeSet<NodeNo>,
    clocks: BTreeMap<NodeNo, SteppedClock>,
    drops_heartbeats: bool,
    /// The longest delay that any path has had.
    longest_delay: Span,
    delayed_packets_arrive: Time,
}

/// A clock that a fault has set.
#[derive(Debug, Clone, Copy, Default)]
struct SteppedClock {
    /// The sum of its jumps, in microseconds.
    offset: i64,
    /// The time at which it passes the latest reading that it has ever had.
    catches_up: Time,
}

impl ActiveFaults {
    pub(super) fn new_id(&mut self) -> FaultId {
        self.next_id += 1;
        FaultId(self.next_id)
    }

    fn stack(&self, target: Target) -> &[Layer] {
        self.stacks.get(&target).map_or(&[], |stack| stack)
    }

    /// Returns the targets that have an active fault.
    pub(super) fn targets(&self) -> impl Iterator<Item = Target> {
        self.stacks.keys().copied()
    }

    pub(super) fn affects(&self, target: Target) -> bool {
        self.stacks.contains_key(&target)
    }

    pub(super) fn current(&self, target: Target) -> Setting {
        self.stack(target).last().map_or(target.healthy(), |layer| layer.setting)
    }

    /// Returns the time up to which the active faults keep a setting in place, or `None` if its
    /// target has another value now.
    pub(super) fn lasts_until(&self, setting: Setting) -> Option<Time> {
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

        if setting == setting.target().healthy() {
            return Some(NEVER);
        }
        until
    }

    /// Makes a fault the most recent one on its target.
    pub(super) fn add(&mut self, owner: FaultId, setting: Setting, until: Time) {
        let target = setting.target();
        if until == NEVER {
            // The older faults can never apply again.
            self.clear(target);
            if setting == target.healthy() {
                return;
            }
        }
        self.stacks.entry(target).or_default().push(Layer { owner, setting, until });
    }

    /// Removes one fault from a target. Returns the target's new setting if it has changed.
    pub(super) fn remove(&mut self, owner: FaultId, target: Target) -> Option<Setting> {
        let before = self.current(target);

        let stack = self.stacks.get_mut(&target)?;
        stack.retain(|layer| layer.owner != owner);
        if stack.is_empty() {
            self.clear(target);
        }

        let after = self.current(target);
        (after != before).then_some(after)
    }

    /// Records the effects of a fault that outlast it: those of a delay, a message drop or a
    /// step of a clock.
    pub(super) fn note_aftereffects(&mut self, fault: &Fault, now: Time) {
        if let Fault::Delay(_, _, delay) = *fault {
            self.delayed_packets_arrive = now + self.longest_delay;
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

        let behind = clock.catches_up.since(now).as_micros();
        clock.catches_up = now + Span::micros(behind.saturating_add_signed(jump.saturating_neg()));
        clock.offset = clock.offset.saturating_add(jump);
    }

    pub(super) fn longest_delay(&self) -> Span {
        self.longest_delay
    }

    /// Returns the time by which the packets that were sent under an earlier delay have arrived.
    pub(super) fn delayed_packets_arrive(&self) -> Time {
        self.delayed_packets_arrive
    }

    /// Returns true if a step has asked to drop pings or pongs. After one is lost, the next is only sent
    /// on a new link, so the remaining drops can come much later.
    pub(super) fn drops_heartbeats(&self) -> bool {
        self.drops_heartbeats
    }

    /// Returns the time at which all clocks that were set back have caught up.
    pub(super) fn clocks_catch_up(&self) -> Time {
        self.clocks.values().map(|clock| clock.catches_up).max().unwrap_or_default()
    }

    /// Removes all faults from a target.
    pub(super) fn clear(&mut self, target: Target) {
        self.stacks.remove(&target);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLOCK: Target = Target::Drift(NodeNo(0));

    fn drift(ppm: i32) -> Setting {
        Setting::Drift(NodeNo(0), ppm)
    }

    #[test]
    fn only_the_end_of_the_most_recent_fault_changes_the_value() {
        let mut faults = ActiveFaults::default();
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
        let mut faults = ActiveFaults::default();
        assert_eq!(faults.lasts_until(drift(0)), Some(NEVER));

        for (ppm, until) in [(2, NEVER), (1, Time(30)), (3, Time(10)), (1, Time(20))] {
            let id = faults.new_id();
            faults.add(id, drift(ppm), until);
        }
        assert_eq!(faults.lasts_until(drift(1)), Some(Time(30)));
        assert_eq!(faults.lasts_until(drift(2)), None);
        assert_eq!(faults.lasts_until(drift(0)), None);
    }
}
