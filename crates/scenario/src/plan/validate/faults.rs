//! Rejects faults that cannot be applied, such as crashing a stopped node or healing a network that
//! is not partitioned.

use std::collections::{BTreeMap, BTreeSet};

use crate::diagnostic::Diagnostic;
use crate::plan::PlannedStep;
use crate::plan::validate::{KnownStatus, ScriptCheck};
use crate::units;
use sim_core::Wall;
use sim_engine::{Fault, Interception, NodeNo};

/// The faults that earlier steps may have left active.
#[derive(Debug)]
pub(super) struct PossibleFaults {
    /// Whether a partition or cut may still be in place.
    has_partition: bool,
    /// Whether an earlier step started holding back messages.
    has_held_messages: bool,
    /// Whether an earlier step set a crash point.
    has_crash_point: bool,
    /// The nodes that have a disk snapshot.
    nodes_with_snapshot: BTreeSet<NodeNo>,
    /// The sum of the jumps applied to each node's clock, in microseconds. `None` if the jumps are
    /// not statically known.
    clock_offsets: Option<BTreeMap<NodeNo, i64>>,
}

impl Default for PossibleFaults {
    fn default() -> PossibleFaults {
        PossibleFaults {
            has_partition: false,
            has_held_messages: false,
            has_crash_point: false,
            nodes_with_snapshot: BTreeSet::new(),
            clock_offsets: Some(BTreeMap::new()),
        }
    }
}

impl ScriptCheck<'_> {
    /// Assumes that any fault may be active from now on. Called after a fault with unknown timing.
    pub(super) fn assume_any_fault_active(&mut self) {
        self.active_faults = PossibleFaults {
            has_partition: true,
            has_held_messages: true,
            has_crash_point: true,
            nodes_with_snapshot: self.roster.all().collect(),
            clock_offsets: None,
        };
        self.status.fill(KnownStatus::Unknown);
    }

    /// Reports a step that undoes a fault which is not active, and records the faults that it
    /// leaves active. The faults of one step are all of the same kind.
    pub(super) fn check_faults(&mut self, faults: &[Fault], step: &PlannedStep) {
        match faults {
            [Fault::Partition(_) | Fault::Cut(_)] => self.active_faults.has_partition = true,
            [fault @ (Fault::Heal | Fault::Mend(_))] => {
                if !self.active_faults.has_partition {
                    let hint = "add a partition first, such as `partition 7000 | rest`";
                    self.report_no_effect("there is no partition to heal", step, hint);
                }
                // Healing only some paths may leave others cut.
                if *fault == Fault::Heal {
                    self.active_faults.has_partition = false;
                }
            }
            [Fault::Trap(_, Interception::Hold), ..] => self.active_faults.has_held_messages = true,
            [Fault::Release(..), ..] if !self.active_faults.has_held_messages => {
                let hint = "hold messages first, for example with `hold PONG 7001 -> 7003`";
                self.report_no_effect("there are no held messages to release", step, hint);
            }
            [Fault::Disarm(_), ..] if !self.active_faults.has_crash_point => {
                let hint = "set one first, for example with `crash 7001 before fsync`";
                self.report_no_effect("there is no crash point to disarm", step, hint);
            }
            // The node may be a placeholder, which is only resolved at run time.
            _ if step.has_runtime_placeholders => self.track_faults_on_unknown_node(faults),
            _ => {
                for fault in faults {
                    self.check_fault(fault, step);
                }
            }
        }
    }

    /// Records faults whose node is a placeholder, which is only resolved at run time.
    fn track_faults_on_unknown_node(&mut self, faults: &[Fault]) {
        match faults {
            [Fault::Snapshot(_), ..] => {
                self.active_faults.nodes_with_snapshot.extend(self.roster.all())
            }
            [Fault::Arm(..)] => self.active_faults.has_crash_point = true,
            [Fault::ClockJump(..), ..] => self.active_faults.clock_offsets = None,
            _ => {}
        }
    }

    /// Checks a fault that affects a single node.
    fn check_fault(&mut self, fault: &Fault, step: &PlannedStep) {
        match *fault {
            Fault::Arm(node, _) => {
                self.require_running(node, step);
                // The node may reach the crash point at any time from now on.
                self.status[node.index()] = KnownStatus::Unknown;
                self.active_faults.has_crash_point = true;
            }
            Fault::Move(node, _) => {
                self.require_not_running(node, step, "only a stopped node can be moved");
            }
            Fault::ClockJump(node, by) => self.clock_jumps(node, by, step),
            Fault::Snapshot(node) => {
                self.active_faults.nodes_with_snapshot.insert(node);
            }
            Fault::Restore(node) => {
                self.require_not_running(
                    node,
                    step,
                    "the disk can only be changed while the node is stopped",
                );
                self.require_snapshot(node, step);
            }
            Fault::LoseDisk(node) => {
                self.require_not_running(
                    node,
                    step,
                    "the disk can only be changed while the node is stopped",
                );
            }
            _ => {}
        }
    }

    /// Reports a clock jump that would always put the clock outside the supported date range.
    fn clock_jumps(&mut self, node: NodeNo, by: i64, step: &PlannedStep) {
        let Some(jumps) = &mut self.active_faults.clock_offsets else { return };
        let jumped = jumps.entry(node).or_default();
        *jumped = jumped.saturating_add(by);
        let offset = self.nodes[node.index()].clock_offset.saturating_add(*jumped);
        // Allow for clock drift, which can gain or lose up to 10% of the elapsed time.
        let passed = [self.earliest.0 / 10 * 9, self.limit.as_micros().saturating_mul(2)];
        let shown = passed
            .map(|passed| Wall(self.start.0.saturating_add(passed).saturating_add_signed(offset)));
        if !shown.into_iter().any(units::is_supported_date) {
            let label = "the clock must stay between the years 1970 and 2099";
            let message = "the clock would be out of range";
            self.errors.push(Diagnostic::new(message, step.span.clone(), label));
        }
    }

    fn report_no_effect(&mut self, message: &str, step: &PlannedStep, hint: &str) {
        let error = Diagnostic::new(message, step.span.clone(), "this step would have no effect");
        self.errors.push(error.hint(hint));
    }

    fn require_snapshot(&mut self, node: NodeNo, step: &PlannedStep) {
        if !self.active_faults.nodes_with_snapshot.contains(&node) {
            let name = self.roster.name(node);
            let message = format!("node {name} has no disk snapshot");
            let hint = format!("add `snapshot {name}` before this step");
            self.report_no_effect(&message, step, &hint);
        }
    }

    /// Reports an error if the node is known to be running.
    fn require_not_running(&mut self, node: NodeNo, step: &PlannedStep, label: &str) {
        let since = match &self.status[node.index()] {
            KnownStatus::Running(since) => since.clone(),
            KnownStatus::Paused(since) => Some(since.clone()),
            KnownStatus::NeverStarted | KnownStatus::Ended(_) | KnownStatus::Unknown => return,
        };
        let name = self.roster.name(node);
        let mut error =
            Diagnostic::new(format!("node {name} is still running"), step.span.clone(), label);
        error.context.extend(since.map(|span| (span, "running since this step".to_owned())));
        self.errors.push(error.hint(format!("add `stop {name}` before this step")));
    }

    /// Reports an error if the node is known to be down.
    fn require_running(&mut self, node: NodeNo, step: &PlannedStep) {
        let (problem, by) = match &self.status[node.index()] {
            KnownStatus::NeverStarted => ("was never started", None),
            KnownStatus::Ended(by) => ("is no longer running", Some(by.clone())),
            _ => return,
        };
        let message = format!("node {} {problem}", self.roster.name(node));
        let mut error =
            Diagnostic::new(message, step.span.clone(), "a crash point needs a running node");
        error.context.extend(by.map(|span| (span, "because of this step".to_owned())));
        self.errors.push(error);
    }
}
