//! Tracks faults that wait for a trigger, such as a message, a crash point or a disk sync.

use crate::halt::RunResult;
use crate::simulator::Runner;
use sim_core::{Span, Time};
use sim_engine::{DurationModel, Fault, Interception, MessageFilter, NodeNo, World};
use sim_scenario::ByteSpan;
use sim_scenario::durations::human_readable;

/// A fault that may not have been triggered yet.
#[derive(Clone)]
pub(crate) struct PendingFault {
    /// The byte range of the fault's step in the scenario file.
    span: ByteSpan,
    since: Time,
    effect: PendingEffect,
}

impl PendingFault {
    /// Returns true if both faults come from the same execution of a step. A step can run more than
    /// once.
    fn is_from_same_step(&self, other: &PendingFault) -> bool {
        self.span == other.span && self.since == other.since
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PendingEffect {
    Message(MessageFilter),
    CrashPoint(NodeNo),
    Sync(NodeNo),
    /// A pause has an effect only if time passes before the node resumes.
    Pause(NodeNo),
}

impl PendingEffect {
    /// Returns an error label if the fault has had no effect.
    fn missing_effect(self, since: Time, world: &World) -> Option<String> {
        match self {
            // The world removes an interception or a crash point once it has fired.
            PendingEffect::Message(filter) => match world.interception(filter)? {
                Interception::Lose(left) => {
                    Some(format!("{left} of these messages were never sent"))
                }
                Interception::Hold => Some("no such message was sent".to_owned()),
            },
            PendingEffect::CrashPoint(node) if world.armed_crash(node).is_some() => {
                Some("the node never reached this point".to_owned())
            }
            PendingEffect::Pause(_) if since == world.now() => {
                Some("no time passed while the node was paused".to_owned())
            }
            PendingEffect::Sync(node) if world.slow_disk_has_blocked(node) == Some(false) => {
                Some("the node never synced to disk during the fault".to_owned())
            }
            PendingEffect::CrashPoint(_) | PendingEffect::Pause(_) | PendingEffect::Sync(_) => None,
        }
    }
}

impl Runner<'_> {
    /// Applies a fault to one node or path, and tracks whether it has an effect.
    pub(crate) fn apply_tracked(&mut self, fault: &Fault) -> RunResult {
        // For these faults, the current state shows whether they change anything.
        match *fault {
            Fault::SlowDisk(node, latency) => return self.slow_disk(node, latency),
            Fault::Clock(..) | Fault::ClockJump(..) | Fault::Drift(..) => {
                return self.change_clock(fault);
            }
            Fault::Move(node, to) if self.simulation.world.address(node) == to => {
                let label = "it already has this address";
                return self.script.fail_as_invalid("this step has no effect", label);
            }
            _ => {}
        }

        self.interpreter().apply_or_fail(fault)?;

        // These faults take effect later, so they are checked when they end.
        match *fault {
            Fault::Trap(filter, _) => self.expect_effect(PendingEffect::Message(filter)),
            Fault::Arm(node, _) => self.expect_effect(PendingEffect::CrashPoint(node)),
            Fault::Pause(node) => self.expect_effect(PendingEffect::Pause(node)),
            Fault::Resume(node) => {
                self.check_pending_faults(|effect| effect == PendingEffect::Pause(node))?;
            }
            _ => {}
        }
        Ok(())
    }

    pub(crate) fn release(&mut self, faults: &[Fault]) -> RunResult {
        let is_held = |fault: &Fault| match *fault {
            Fault::Release(from, to) => self.simulation.world.is_holding(from, to),
            _ => false,
        };
        if !faults.iter().any(is_held) {
            return self
                .script
                .fail_as_invalid("this step has no effect", "no messages are held on this path");
        }
        faults.iter().try_for_each(|fault| self.interpreter().apply_or_fail(fault))
    }

    /// Ends a `hold` whose duration has expired. Later messages are delivered normally.
    pub(crate) fn end_hold(&mut self, filters: &[MessageFilter]) -> RunResult {
        let world = &mut self.simulation.world;
        for &filter in filters {
            world.release_matching(filter);
        }

        // A filter that drops messages by now belongs to another step, so it stays.
        let mut ended = filters.to_vec();
        ended.retain(|&filter| !matches!(world.interception(filter), Some(Interception::Lose(_))));

        // The check reads the interceptions, so it has to precede their removal.
        let outcome = self.check_pending_faults(
            |effect| matches!(effect, PendingEffect::Message(filter) if ended.contains(&filter)),
        );
        for filter in ended {
            self.simulation.world.remove_interception(filter);
        }
        outcome
    }

    /// Stops tracking a node's slow disk. The world only remembers whether the current sync time
    /// has blocked the node, so an earlier one can no longer be judged.
    pub(super) fn untrack_slow_disk(&mut self, node: NodeNo) {
        self.faults.waiting.retain(|fault| fault.effect != PendingEffect::Sync(node));
    }

    /// Sets the time that a node's disk takes to sync. Zero restores the default.
    fn slow_disk(&mut self, node: NodeNo, sync_time: Span) -> RunResult {
        let is_repair = sync_time == Span::ZERO;
        let default = self.plan.header.disks.sync_latency;
        let new_latency = if is_repair { default } else { DurationModel::Fixed(sync_time) };
        if self.simulation.world.sync_latency(node) == new_latency {
            let latency = match new_latency {
                DurationModel::Fixed(span) => human_readable(span),
                DurationModel::Jittered(span) => format!("about {}", human_readable(span)),
            };
            let name = self.plan.name(node);
            let label = format!("a disk sync on node {name} already takes {latency}");
            return self.script.fail_as_invalid("this step has no effect", label);
        }

        // Any earlier fault on this disk ends here.
        self.check_pending_faults(|effect| effect == PendingEffect::Sync(node))?;

        self.interpreter().apply_or_fail(&Fault::SlowDisk(node, sync_time))?;
        if !is_repair {
            self.expect_effect(PendingEffect::Sync(node));
        }
        Ok(())
    }

    fn expect_effect(&mut self, effect: PendingEffect) {
        let span = self.script.span.clone();
        let since = self.simulation.world.now();
        self.faults.waiting.push(PendingFault { span, since, effect });
    }

    /// Stops tracking the selected faults, and fails if any of them had no effect. If a step
    /// targets several nodes or paths, it only needs to affect one of them.
    pub(super) fn check_pending_faults(
        &mut self,
        is_selected: impl Fn(PendingEffect) -> bool,
    ) -> RunResult {
        let ended: Vec<PendingFault> =
            self.faults.waiting.extract_if(.., |fault| is_selected(fault.effect)).collect();
        if !self.plan.strict {
            return Ok(());
        }

        let world = &self.simulation.world;
        for fault in &ended {
            let Some(label) = fault.effect.missing_effect(fault.since, world) else { continue };
            let step_had_effect = ended
                .iter()
                .filter(|other| other.is_from_same_step(fault))
                .any(|other| other.effect.missing_effect(other.since, world).is_none());
            if !step_had_effect {
                return self.fail_ineffective_fault(&fault.span, &label);
            }
        }
        Ok(())
    }
}
