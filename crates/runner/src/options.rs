//! The options of a run, and the callbacks through which a caller follows it.

use std::ops::ControlFlow;

use sim_core::{Seed, Span, Time};
use sim_engine::{NodeNo, Simulation, World};

/// Options for running a plan.
#[derive(Debug, Clone, Default)]
#[warn(missing_docs)]
pub struct Options {
    /// Stops the run at this virtual time if it has not ended earlier.
    pub until: Option<Time>,
    /// The nodes whose log lines are reported as they are written.
    pub live_logs: LiveLogs,
    /// Overrides the plan's seed.
    pub seed: Option<Seed>,
    /// Skips formatting log lines, unless a step shows a log file.
    pub without_logs: bool,
    /// Checks all invariants during the run. An `expect invariants` step
    /// also enables this.
    pub judged: bool,
    /// Ends the run early once the cluster is quiescent. The remaining steps
    /// must all be waits or expectations that are already satisfied.
    pub ends_at_rest: bool,
    /// Allows the run to end early even while workloads are running. The cluster must have been
    /// quiescent long enough for all clients to catch up with its state.
    pub ends_despite_clients: bool,
}

impl Options {
    /// Enables [`judged`](Options::judged), so that the run reports
    /// [`Finished::violations`](crate::Finished::violations).
    #[must_use]
    pub fn check_invariants(self) -> Options {
        Options { judged: true, ..self }
    }

    /// Enables [`ends_at_rest`](Options::ends_at_rest).
    #[must_use]
    pub fn stop_when_quiescent(self) -> Options {
        Options { ends_at_rest: true, ..self }
    }
}

/// A seed that replaces the plan's seed partway through a run.
#[derive(Debug, Clone, Copy)]
pub struct Reseed {
    /// The time at which the new seed takes effect.
    pub(crate) from: Time,
    pub(crate) seed: Seed,
}

/// A callback that is invoked between events while a step advances virtual time. Returning `Break`
/// cancels the step.
pub type Pacer<'a> = &'a mut dyn FnMut(&mut Simulation) -> ControlFlow<()>;

/// Selects the nodes whose log lines are reported as they are written.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum LiveLogs {
    /// No nodes.
    #[default]
    None,
    /// The given nodes.
    Of(Vec<NodeNo>),
    /// All nodes.
    All,
}

impl LiveLogs {
    /// Returns true if the node's lines are reported.
    #[must_use]
    pub fn includes(&self, node: NodeNo) -> bool {
        match self {
            LiveLogs::None => false,
            LiveLogs::All => true,
            LiveLogs::Of(nodes) => nodes.contains(&node),
        }
    }

    /// Returns true if the lines of several nodes are shown, in a run with `nodes` nodes.
    #[doc(hidden)]
    #[must_use]
    pub fn is_interleaved(&self, nodes: usize) -> bool {
        match self {
            LiveLogs::None => false,
            LiveLogs::All => nodes > 1,
            LiveLogs::Of(nodes) => nodes.len() > 1,
        }
    }
}

/// Inspects a run at regular intervals of virtual time. See [`run_sampled`](crate::run_sampled).
pub trait Sampler {
    /// Returns the longest interval between two samples, unless no event occurs in it.
    fn interval(&self) -> Span;

    /// Takes a sample. Returning `Break` ends the run with [`Ending::Unheard`](crate::Ending::Unheard).
    fn sample(&mut self, simulation: &mut Simulation, script: &dyn ScriptStatus)
    -> ControlFlow<()>;
}

/// The state of the script during a sample.
pub trait ScriptStatus {
    /// Returns true if no delayed step or temporary fault is pending.
    fn is_idle(&self) -> bool;

    /// Returns the pods that their probes keep stopping. Their restarts do not count as pending.
    fn restart_loops(&self) -> Vec<crate::RestartLoop>;

    /// Returns the end of the quiet period that `wait until cluster settles` requires after a change
    /// at `since`. By then, every timer that may be running in `world` has expired.
    fn quiet_period_end(&self, world: &World, since: Time) -> Time;
}
