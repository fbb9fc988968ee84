//! Tracks faults that take effect only on a later event, such as a message, a crash point or a disk
//! sync.

use crate::runner::RunResult;
use crate::runner::simulator::Runner;
use sim_engine::network::NodeNo;
use sim_engine::world::disk::Takes;
use sim_engine::world::traps::{MessageFilter, Trap};
use sim_engine::world::{Fault, World};
use sim_scenario::source::Bytes;
use sim_scenario::units::human;
use sim_store::time::{Span, Time};

/// A fault whose trigger has not been confirmed yet.
pub(crate) struct PendingFault {
    /// The byte range of the fault's step in the scenario file.
    span: Bytes,
    since: Time,
    what: SabotageKind,
}

impl PendingFault {
    /// Returns true if both faults come from the same execution of a step. A step can run more than
    /// once.
    fn is_of_one_step(&self, other: &PendingFault) -> bool {
        self.span == other.span && self.since == other.since
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SabotageKind {
    Message(MessageFilter),
    Point(NodeNo),
    Sync(NodeNo),
    /// A pause has an effect only if time passes before the node resumes.
    Pause(NodeNo),
}

impl SabotageKind {
    /// Returns an error label if the fault has had no effect.
    fn is_missing(self, since: Time, world: &World) -> Option<String> {
        match self {
            SabotageKind::Message(filter) => match world.trap(filter)? {
                Trap::Lose(left) => Some(format!("{left} of these messages were never sent")),
                Trap::Hold => Some("no such message was sent".to_owned()),
            },
            SabotageKind::Point(node) => {
                world.armed(node).map(|_| "the node never reached this point".to_owned())
            }
            SabotageKind::Pause(_) => {
                (since == world.now()).then(|| "no time passed while the node was paused".to_owned())
            }
            SabotageKind::Sync(node) => {
                let waited = world.was_waited_for(node)?;
                (!waited).then(|| "the node never synced to disk during the fault".to_owned())
            }
        }
    }
}

impl Runner<'_> {
    /// Applies a fault to one node or path, and tracks the effect that it must have.
    pub(crate) fn sabotage(&mut self, fault: &Fault) -> RunResult {
        let awaited = match *fault {
            Fault::Trap(filter, _) => SabotageKind::Message(filter),
            Fault::Arm(node, _) => SabotageKind::Point(node),
            Fault::Pause(node) => SabotageKind::Pause(node),
            Fault::Resume(node) => {
                self.interpreter().must_apply(fault)?;
                return self.check(|what| what == SabotageKind::Pause(node));
            }
            Fault::SlowDisk(node, takes) => return self.slow_disk(node, takes),
            Fault::Clock(..) | Fault::ClockJump(..) | Fault::Drift(..) => {
                return self.change_clock(fault);
            }
            Fault::Move(node, to) if self.stage.world.address(node) == to => {
                let label = "it already has this address";
                return self.script.impossible("this step has no effect", label);
            }
            _ => return self.interpreter().must_apply(fault),
        };
        self.interpreter().must_apply(fault)?;
        self.wait_for_it(awaited);
        Ok(())
    }

    pub(crate) fn release(&mut self, faults: &[Fault]) -> RunResult {
        let is_held = |fault: &Fault| match *fault {
            Fault::Release(from, to) => self.stage.world.holds_back(from, to),
            _ => false,
        };
        if !faults.iter().any(is_held) {
            return self
                .script
                .impossible("this step has no effect", "no messages are held on this path");
        }
        faults.iter().try_for_each(|fault| self.interpreter().must_apply(fault))
    }

    /// Ends a `hold` whose duration has expired. Later messages are delivered normally.
    pub(crate) fn stop_holding(&mut self, filters: &[MessageFilter]) -> RunResult {
        let world = &self.stage.world;
        let is_over = |filter: &MessageFilter| !matches!(world.trap(*filter), Some(Trap::Lose(_)));
        let over: Vec<MessageFilter> = filters.iter().copied().filter(is_over).collect();
        let outcome = self
            .check(|what| matches!(what, SabotageKind::Message(filter) if over.contains(&filter)));
        over.into_iter().for_each(|filter| self.stage.world.remove_trap(filter));
        outcome
    }

    fn slow_disk(&mut self, node: NodeNo, takes: Span) -> RunResult {
        // A zero duration ends the fault and restores the default sync time.
        let ends = takes == Span::ZERO;
        let usual = self.plan.header.disks.sync_takes;
        let will_take = if ends { usual } else { Takes::Exactly(takes) };
        if self.stage.world.sync_takes(node) == will_take {
            let takes = match will_take {
                Takes::Exactly(span) => human(span),
                Takes::About(span) => format!("about {}", human(span)),
            };
            let name = self.plan.name(node);
            let label = format!("a disk sync on node {name} already takes {takes}");
            return self.script.impossible("this step has no effect", label);
        }
        self.check(|what| what == SabotageKind::Sync(node))?;
        self.interpreter().must_apply(&Fault::SlowDisk(node, takes))?;
        if !ends {
            self.wait_for_it(SabotageKind::Sync(node));
        }
        Ok(())
    }

    fn wait_for_it(&mut self, what: SabotageKind) {
        let (span, since) = (self.script.span.clone(), self.stage.world.now());
        self.faults.waiting.push(PendingFault { span, since, what });
    }

    /// Stops tracking the selected faults, and fails if one had no effect. If a step targets
    /// several nodes or paths, an effect on any of them is enough.
    pub(super) fn check(&mut self, which: impl Fn(SabotageKind) -> bool) -> RunResult {
        let (over, still) = self.faults.waiting.drain(..).partition(|waiting| which(waiting.what));
        self.faults.waiting = still;
        let over: Vec<PendingFault> = over;
        let missing =
            |waiting: &PendingFault| waiting.what.is_missing(waiting.since, &self.stage.world);
        let has_come = |step: &PendingFault| {
            let mut parts = over.iter().filter(|part| part.is_of_one_step(step));
            parts.any(|part| missing(part).is_none())
        };
        let in_vain = |step: &PendingFault| Some((step.span.clone(), missing(step)?));
        match over.iter().filter(|step| !has_come(step)).find_map(in_vain) {
            Some((span, label)) if self.plan.strict => self.never_came(&span, &label),
            _ => Ok(()),
        }
    }
}
