//! Injects faults and checks that each one has an effect.
//!
//! A fault that never has any effect usually indicates a mistake in the scenario. In strict mode,
//! the run fails as soon as such a fault ends, or at the end of the script.

use crate::halt::{Halt, RunResult};
use crate::record::Ending;
use crate::simulator::Runner;
use crate::simulator::pending_faults::PendingFault;
use sim_core::Time;
use sim_engine::{Delay, Fault, NetworkBaseline, Site, World};
use sim_scenario::ByteSpan;
use sim_scenario::diagnostic::Diagnostic;

/// A list of directed network paths.
type DirectedPaths = Vec<(Site, Site)>;

/// The faults that have not had any effect yet.
#[derive(Clone, Default)]
pub(super) struct TrackedFaults {
    active: Vec<ActiveNetworkFault>,
    pub(super) waiting: Vec<PendingFault>,
}

/// An active network fault.
#[derive(Clone)]
struct ActiveNetworkFault {
    /// The byte range of the fault's step in the scenario file.
    span: ByteSpan,
    since: Time,
    paths: AffectedPaths,
    /// True if `heal` ends the fault.
    is_cut: bool,
}

/// The paths that a network fault affects.
#[derive(Clone)]
pub(super) enum AffectedPaths {
    /// All paths that cross a group boundary. Holds the group index of each node.
    BetweenGroups(Vec<usize>),
    /// An explicit list of paths.
    Paths(DirectedPaths),
}

impl ActiveNetworkFault {
    /// Returns true if the fault has affected any traffic.
    fn has_had_effect(&self, world: &World) -> bool {
        world.path_hits().any(|(from, to, at)| at >= self.since && self.covers(from, to))
    }

    fn covers(&self, from: Site, to: Site) -> bool {
        match (&self.paths, from, to) {
            (AffectedPaths::Paths(directed_paths), ..) => directed_paths.contains(&(from, to)),
            (AffectedPaths::BetweenGroups(group_of), Site::Node(from), Site::Node(to)) => {
                group_of[from.index()] != group_of[to.index()]
            }
            (AffectedPaths::BetweenGroups(_), ..) => false,
        }
    }
}

/// Returns the path to which a fault adds delay or packet loss.
fn impaired_path(fault: &Fault) -> Option<(Site, Site)> {
    match *fault {
        Fault::Delay(_, _, Delay::NONE) | Fault::Loss(_, _, 0) => None,
        Fault::Delay(from, to, _) | Fault::Loss(from, to, _) => Some((from, to)),
        _ => None,
    }
}

impl Runner<'_> {
    /// Applies a step's faults, and tracks the ones that are required to have an effect.
    pub(super) fn inject_tracked(&mut self, faults: &[Fault]) -> RunResult {
        match faults {
            [Fault::Heal] => return self.heal(),
            [Fault::Release(..), ..] => return self.release(faults),
            [Fault::Partition(groups)] => {
                let group_of = NetworkBaseline::from_world(&self.simulation.world).group_of(groups);
                self.track_cut(AffectedPaths::BetweenGroups(group_of));
            }
            [Fault::Cut(paths)] => self.track_cut(AffectedPaths::Paths(paths.clone())),
            [Fault::Delay(..) | Fault::Loss(..), ..] => {
                let impaired: DirectedPaths = faults.iter().filter_map(impaired_path).collect();
                if !impaired.is_empty() {
                    self.track_impairment(AffectedPaths::Paths(impaired));
                }
            }
            _ => {}
        }

        for fault in faults {
            self.apply_tracked(fault)?;
        }
        Ok(())
    }

    /// Restores all paths, and checks that each cut has blocked some traffic.
    fn heal(&mut self) -> RunResult {
        let cuts: Vec<_> = self.faults.active.extract_if(.., |fault| fault.is_cut).collect();
        self.interpreter().apply_or_fail(&Fault::Heal)?;
        self.check_faults_had_effect(&cuts)
    }

    pub(crate) fn change_clock(&mut self, fault: &Fault) -> RunResult {
        match *fault {
            Fault::ClockJump(node, by) => {
                self.script.check_clock_jump(self.simulation.world.clock(node), by)?
            }
            Fault::Drift(node, drift) if drift == self.simulation.world.drift(node) => {
                let name = self.plan.name(node);
                let label = format!("the clock of node {name} already has this drift");
                return self.script.fail_as_invalid("this step has no effect", label);
            }
            _ => {}
        }
        self.interpreter().apply_or_fail(fault)
    }

    fn track_cut(&mut self, paths: AffectedPaths) {
        let span = self.script.span.clone();
        let since = self.simulation.world.now();
        self.faults.active.push(ActiveNetworkFault { span, since, paths, is_cut: true });
    }

    /// Tracks a network fault that `heal` does not end.
    pub(super) fn track_impairment(&mut self, paths: AffectedPaths) {
        let span = self.script.span.clone();
        let since = self.simulation.world.now();
        self.faults.active.push(ActiveNetworkFault { span, since, paths, is_cut: false });
    }

    /// Checks at the end of the script that every remaining fault has had an effect.
    pub(crate) fn check_all_faults_had_effect(&mut self) -> RunResult {
        let all = std::mem::take(&mut self.faults.active);
        self.check_faults_had_effect(&all)?;
        self.check_pending_faults(|_| true)
    }

    fn check_faults_had_effect(&self, faults: &[ActiveNetworkFault]) -> RunResult {
        match faults.iter().find(|fault| !fault.has_had_effect(&self.simulation.world)) {
            Some(idle) if self.plan.strict => self.fail_ineffective_fault(
                &idle.span,
                "nothing was sent on these paths while the fault was active",
            ),
            _ => Ok(()),
        }
    }

    /// Fails the run because a fault had no effect.
    pub(crate) fn fail_ineffective_fault<T>(&self, span: &ByteSpan, label: &str) -> RunResult<T> {
        let message = "this fault had no effect";
        let diagnostic = Diagnostic::new(message, span.clone(), label);
        let hint = "remove the fault, or let more time pass before it ends";
        Err(Halt::Failed(Ending::Unexpected, diagnostic.hint(hint)))
    }
}
