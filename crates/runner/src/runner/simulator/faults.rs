//! Injects faults and checks that each one has an effect.
//!
//! A fault that never affects anything usually indicates a mistake in the scenario. In strict mode
//! it fails the run when the fault or the script ends.

use crate::runner::record::Ending;
use crate::runner::simulator::Runner;
use crate::runner::simulator::sabotage::PendingFault;
use crate::runner::{Halt, RunResult};
use sim_engine::network::graph::Delay;
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::schedule::Ground;
use sim_engine::world::{Fault, World};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::source::Bytes;
use sim_scenario::units;
use sim_store::time::{Time, Wall};

/// A list of directed network paths.
type Ways = Vec<(Site, Site)>;

/// The faults that have yet to show an effect.
#[derive(Default)]
pub(super) struct TrackedFaults {
    in_force: Vec<InForce>,
    pub(super) waiting: Vec<PendingFault>,
}

/// An active network fault.
struct InForce {
    /// The byte range of the fault's step in the scenario file.
    span: Bytes,
    since: Time,
    paths: Affected,
    /// True if `heal` ends the fault.
    is_cut: bool,
}

/// The paths that a network fault affects.
pub(super) enum Affected {
    /// All paths between nodes of different groups. Contains each node's group.
    Between(Vec<usize>),
    /// An explicit list of paths.
    Ways(Ways),
}

impl InForce {
    /// Returns true if the fault has affected any traffic.
    fn has_hit(&self, world: &World) -> bool {
        world.hits().any(|(from, to, at)| at >= self.since && self.covers(from, to))
    }

    fn covers(&self, from: Site, to: Site) -> bool {
        match (&self.paths, from, to) {
            (Affected::Ways(ways), ..) => ways.contains(&(from, to)),
            (Affected::Between(group_of), Site::Node(from), Site::Node(to)) => {
                group_of[from.index()] != group_of[to.index()]
            }
            (Affected::Between(_), ..) => false,
        }
    }
}

impl Runner<'_> {
    /// Applies the faults of a step and tracks those that must have an effect.
    pub(super) fn inject_tracked(&mut self, faults: &[Fault]) -> RunResult {
        match faults {
            [Fault::Partition(groups)] => {
                let group_of = Ground::of(&self.stage.world).group_of(groups);
                self.put_in_force(Affected::Between(group_of), true);
            }
            [Fault::Cut(ways)] => self.put_in_force(Affected::Ways(ways.clone()), true),
            [Fault::Heal] => {
                let (over, still) = self.faults.in_force.drain(..).partition(|fault| fault.is_cut);
                self.faults.in_force = still;
                self.interpreter().must_apply(&Fault::Heal)?;
                return self.each_has_hit(&over);
            }
            [Fault::Delay(..) | Fault::Loss(..), ..] => {
                let impaired = faults.iter().filter_map(|fault| match *fault {
                    Fault::Delay(_, _, Delay::NONE) | Fault::Loss(_, _, 0) => None,
                    Fault::Delay(from, to, _) | Fault::Loss(from, to, _) => Some((from, to)),
                    _ => None,
                });
                let impaired: Ways = impaired.collect();
                if !impaired.is_empty() {
                    self.put_in_force(Affected::Ways(impaired), false);
                }
            }
            [Fault::Release(..), ..] => return self.release(faults),
            _ => {}
        }
        faults.iter().try_for_each(|fault| self.sabotage(fault))
    }

    pub(crate) fn change_clock(&mut self, fault: &Fault) -> RunResult {
        match *fault {
            Fault::ClockJump(node, by) => self.clock_can_show(node, by)?,
            Fault::Drift(node, drift) if drift == self.stage.world.drift(node) => {
                let name = self.plan.name(node);
                let label = format!("the clock of node {name} already has this drift");
                return self.script.impossible("this step has no effect", label);
            }
            _ => {}
        }
        self.interpreter().must_apply(fault)
    }

    /// Fails if a jump would move a node's clock outside the range of dates that scenarios support.
    fn clock_can_show(&self, node: NodeNo, by: i64) -> RunResult {
        let shown = self.stage.world.clock(node).0.checked_add_signed(by);
        match shown.is_some_and(|shown| units::can_be_lived_in(Wall(shown))) {
            true => Ok(()),
            false => {
                let label = "the date must be between the years 1970 and 2099";
                self.script.impossible("the clock would be out of range", label)
            }
        }
    }

    pub(super) fn put_in_force(&mut self, paths: Affected, is_cut: bool) {
        let (span, since) = (self.script.span.clone(), self.stage.world.now());
        self.faults.in_force.push(InForce { span, since, paths, is_cut });
    }

    /// Checks at the end of the script that every remaining fault has had an effect.
    pub(crate) fn every_fault_has_done_something(&mut self) -> RunResult {
        let all = std::mem::take(&mut self.faults.in_force);
        self.each_has_hit(&all)?;
        self.check(|_| true)
    }

    fn each_has_hit(&self, faults: &[InForce]) -> RunResult {
        match faults.iter().find(|fault| !fault.has_hit(&self.stage.world)) {
            Some(idle) if self.plan.strict => {
                self.never_came(&idle.span, "nothing was sent on these paths while the fault was active")
            }
            _ => Ok(()),
        }
    }

    /// Fails the run because a fault had no effect.
    pub(crate) fn never_came<T>(&self, span: &Bytes, label: &str) -> RunResult<T> {
        let message = "this fault had no effect";
        let mistake = Diagnostic::new(message, span.clone(), label);
        let hint = "remove the fault, or let more time pass before it ends";
        Err(Halt::Failed(Ending::Unexpected, mistake.hint(hint)))
    }
}
