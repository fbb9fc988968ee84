//! Faults that are certain to fail: they are about nodes that do not run, or mend what nothing broke.

use std::collections::{BTreeMap, BTreeSet};

use crate::diagnostic::Diagnostic;
use crate::plan::PlannedStep;
use crate::plan::validate::{KnownStatus, ScriptCheck};
use crate::units;
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_engine::world::traps::Trap;
use sim_store::time::Wall;

/// What earlier steps may have left behind.
#[derive(Debug)]
pub(super) struct FaultsInForce {
    /// Something was cut, and not all of it mended again.
    cut: bool,
    /// Messages were to be held.
    held: bool,
    /// A node was to die at some point.
    armed: bool,
    /// The nodes of whose disks there are copies.
    copied: BTreeSet<NodeNo>,
    /// By how much clocks were set, in microseconds; none if that is not certain of any clock.
    jumps: Option<BTreeMap<NodeNo, i64>>,
}

impl Default for FaultsInForce {
    fn default() -> FaultsInForce {
        FaultsInForce {
            cut: false,
            held: false,
            armed: false,
            copied: BTreeSet::new(),
            jumps: Some(BTreeMap::new()),
        }
    }
}

impl ScriptCheck<'_> {
    /// Something is done to nodes and the network, and it is not known when.
    pub(super) fn anything_may_be_broken(&mut self) {
        self.broken = FaultsInForce {
            cut: true,
            held: true,
            armed: true,
            copied: self.roster.all().collect(),
            jumps: None,
        };
        self.status.fill(KnownStatus::Unclear);
    }

    /// Looks at what a step does, which is all of one kind.
    pub(super) fn faults(&mut self, faults: &[Fault], step: &PlannedStep) {
        match faults {
            [Fault::Partition(_) | Fault::Cut(_)] => self.broken.cut = true,
            [fault @ (Fault::Heal | Fault::Mend(_))] => {
                if !self.broken.cut {
                    let hint = "cut something before it: `partition 7000 | rest`";
                    self.nothing_to("nothing is cut here", step, hint);
                }
                self.broken.cut &= *fault != Fault::Heal;
            }
            [Fault::Trap(_, Trap::Hold), ..] => self.broken.held = true,
            [Fault::Release(..), ..] if !self.broken.held => {
                let hint = "hold something before it: `hold PONG 7001 -> 7003`";
                self.nothing_to("nothing is held here", step, hint);
            }
            [Fault::Disarm(_), ..] if !self.broken.armed => {
                let hint = "let one wait for a point before it: `crash 7001 before fsync`";
                self.nothing_to("no node waits for a point here", step, hint);
            }
            [Fault::Snapshot(_), ..] if step.has_names => {
                self.broken.copied.extend(self.roster.all());
            }
            // Which node it is may not be known yet.
            _ if step.has_names => {
                self.broken.armed |= matches!(faults, [Fault::Arm(..)]);
                if matches!(faults, [Fault::ClockJump(..), ..]) {
                    self.broken.jumps = None;
                }
            }
            _ => faults.iter().for_each(|fault| self.fault(fault, step)),
        }
    }

    /// Looks at what is done to one node.
    fn fault(&mut self, fault: &Fault, step: &PlannedStep) {
        match *fault {
            Fault::Arm(node, _) => {
                self.must_run(node, step);
                self.status[node.index()] = KnownStatus::Unclear;
                self.broken.armed = true;
            }
            Fault::Move(node, _) => {
                self.must_not_run(node, step, "only a stopped node can be moved");
            }
            Fault::ClockJump(node, by) => self.clock_jumps(node, by, step),
            Fault::Snapshot(node) => {
                self.broken.copied.insert(node);
            }
            Fault::Restore(node) => {
                self.must_not_run(node, step, "a running node does not read its disk again");
                self.must_be_copied(node, step);
            }
            Fault::LoseDisk(node) => {
                self.must_not_run(node, step, "a running node does not read its disk again");
            }
            _ => {}
        }
    }

    /// Complains about a clock that would certainly show a date at which no scenario could start.
    fn clock_jumps(&mut self, node: NodeNo, by: i64, step: &PlannedStep) {
        let Some(jumps) = &mut self.broken.jumps else { return };
        let jumped = jumps.entry(node).or_default();
        *jumped = jumped.saturating_add(by);
        let offset = self.nodes[node.index()].clock_offset.saturating_add(*jumped);
        // A clock that drifts may gain or lose a tenth of the time.
        let passed = [self.earliest.0 / 10 * 9, self.limit.as_micros().saturating_mul(2)];
        let shown = passed
            .map(|passed| Wall(self.start.0.saturating_add(passed).saturating_add_signed(offset)));
        if !shown.into_iter().any(units::can_be_lived_in) {
            let label = "what it would show is not between the years 1970 and 2099";
            let message = "the clock would be out of range";
            self.mistakes.push(Diagnostic::new(message, step.span.clone(), label));
        }
    }

    fn nothing_to(&mut self, message: &str, step: &PlannedStep, hint: &str) {
        let mistake = Diagnostic::new(message, step.span.clone(), "this would change nothing");
        self.mistakes.push(mistake.hint(hint));
    }

    fn must_be_copied(&mut self, node: NodeNo, step: &PlannedStep) {
        if !self.broken.copied.contains(&node) {
            let name = self.roster.name(node);
            let message = format!("there is no snapshot of the disk of node {name}");
            let hint = format!("make one before it: `snapshot {name}`");
            self.nothing_to(&message, step, &hint);
        }
    }

    /// Complains about a node that certainly runs.
    fn must_not_run(&mut self, node: NodeNo, step: &PlannedStep, label: &str) {
        let since = match &self.status[node.index()] {
            KnownStatus::Runs(since) => since.clone(),
            KnownStatus::Paused(since) => Some(since.clone()),
            KnownStatus::NeverStarted | KnownStatus::Ended(_) | KnownStatus::Unclear => return,
        };
        let name = self.roster.name(node);
        let mut mistake = Diagnostic::new(format!("node {name} runs"), step.span.clone(), label);
        mistake.context.extend(since.map(|span| (span, "since this step".to_owned())));
        self.mistakes.push(mistake.hint(format!("stop it before: `stop {name}`")));
    }

    /// Complains about a node that certainly does not run.
    fn must_run(&mut self, node: NodeNo, step: &PlannedStep) {
        let (problem, by) = match &self.status[node.index()] {
            KnownStatus::NeverStarted => ("was never started", None),
            KnownStatus::Ended(by) => ("is no longer running", Some(by.clone())),
            _ => return,
        };
        let message = format!("node {} {problem}", self.roster.name(node));
        let mut mistake = Diagnostic::new(message, step.span.clone(), "it cannot reach this point");
        mistake.context.extend(by.map(|span| (span, "because of this step".to_owned())));
        self.mistakes.push(mistake);
    }
}
