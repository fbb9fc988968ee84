//! Reports an error when a run needs too much memory, instead of letting the process abort.

use crate::runner::record::Ending;
use crate::runner::simulator::Runner;
use crate::runner::{Halt, RunResult};
use sim_node::effect::memory::MemoryExceeded;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::source::ByteSpan;

/// The memory that a formed cluster needs for each pair of nodes: a node table entry and a bus link.
const BYTES_PER_PAIR: u64 = 180;
/// The trial allocation is skipped if the node tables need fewer bytes than this.
const SMALL_TABLES: u64 = 64 << 20;

fn can_allocate(bytes: u64) -> bool {
    let Ok(bytes) = usize::try_from(bytes) else { return false };
    let mut trial = Vec::<u8>::new();
    let is_granted = trial.try_reserve_exact(bytes).is_ok();
    // The optimizer may otherwise remove the allocation and assume that it succeeds.
    std::hint::black_box(&mut trial);
    is_granted
}

impl Runner<'_> {
    /// Fails if the nodes have exceeded their memory budget.
    #[inline(always)]
    pub(crate) fn check_memory_budget(&self) -> RunResult {
        match self.stage.world.memory_overrun() {
            None => Ok(()),
            Some(cause) => Err(self.out_of_memory(cause)),
        }
    }

    #[cold]
    pub(crate) fn out_of_memory(&self, cause: MemoryExceeded) -> Halt {
        let larger = cause.budget.0.div_ceil(1 << 30) * 2;
        let hint = format!(
            "raise `memory-budget` at the top of the file, or pass `--set memory-budget={larger}gb`"
        );
        let diagnostic =
            Diagnostic::new(cause.to_string(), self.step_span(), "exceeded during this step");
        Halt::Failed(Ending::Impossible, diagnostic.hint(hint))
    }

    /// Fails if this process cannot allocate the node tables of a pre-formed cluster.
    ///
    /// The tables do not count against the memory budget. Their size is known in advance and is
    /// limited only by the host's memory.
    pub(crate) fn check_node_tables(&self) -> RunResult {
        let nodes = self.plan.formation.map_or(0, |formation| formation.nodes());
        let bytes = nodes * nodes * BYTES_PER_PAIR;
        if bytes < SMALL_TABLES || can_allocate(bytes) {
            return Ok(());
        }

        let message = format!(
            "not enough memory for a cluster of {nodes} nodes: their node tables need {} MB",
            bytes / 1_000_000
        );
        let diagnostic =
            Diagnostic::new(message, self.step_span(), "the cluster starts before this step");
        let hint = "memory grows with the square of the number of nodes; use fewer nodes or a larger machine";
        Err(Halt::Failed(Ending::Impossible, diagnostic.hint(hint)))
    }

    /// Returns the source span of the current step. While the cluster is starting, returns the span
    /// of the first step.
    fn step_span(&self) -> ByteSpan {
        if self.script.span.is_empty()
            && let Some(first) = self.plan.steps.first()
        {
            return first.span.clone();
        }
        self.script.span.clone()
    }
}
