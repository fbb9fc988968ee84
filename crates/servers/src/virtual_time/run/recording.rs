//! Checks that a run is deterministic, by running it again and comparing the turns.

use crate::process::lockstep::TurnHistory;
use crate::virtual_time::run::nodes::RealNodes;
use crate::virtual_time::{DeterminismCheck, RunError, Servers, run};
use sim_core::{Span, Time};
use sim_runner::{Options, Silence};
use sim_scenario::plan::Plan;

/// The turns of a finished run.
#[derive(Debug)]
pub struct TurnRecording {
    history: TurnHistory,
    warm_up: Span,
    missed_stop: bool,
}

impl TurnRecording {
    pub(super) fn capture(nodes: &RealNodes) -> TurnRecording {
        nodes.with_cluster(|cluster| TurnRecording {
            history: cluster.history().clone(),
            warm_up: nodes.warm_up,
            missed_stop: cluster.has_breakpoint(),
        })
    }

    /// Returns true if the run ended before its [`DebuggerStop`](crate::virtual_time::DebuggerStop).
    #[must_use]
    pub fn missed_stop(&self) -> bool {
        self.missed_stop
    }

    /// Repeats the run, whose arguments must be passed again.
    ///
    /// # Errors
    /// See [`run()`].
    pub fn repeat(
        &self,
        plan: &Plan,
        servers: &Servers,
        options: &Options,
    ) -> Result<DeterminismCheck, RunError> {
        let second = run(plan, servers, options, &mut Silence)?.recording;
        let Some(turn) = self.history.divergence(&second.history) else {
            return Ok(DeterminismCheck::Identical);
        };
        let scenario_time = Time(turn.at.0.saturating_sub(self.warm_up.0));
        Ok(DeterminismCheck::Differs(turn.node, scenario_time))
    }
}
