//! Reports an error when a run needs too much memory, instead of letting the process abort.

use crate::halt::{Halt, RunResult};
use crate::record::Ending;
use crate::simulator::{Runner, host_memory};
use sim_core::{Span, Time};
use sim_node::MemoryExceeded;
use sim_scenario::ByteSpan;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;

/// The memory that a formed cluster needs for each pair of nodes: a node table entry and a bus link.
const BYTES_PER_PAIR: u64 = 180;
/// The trial allocation is skipped if the node tables need fewer bytes than this.
const TRIAL_ALLOCATION_MIN: u64 = 64 << 20;

/// From this many nodes, packets and failure reports can fill the host's memory.
const LARGE_CLUSTER: usize = 200;
/// The number of events between two checks of the host's memory.
const EVENTS_PER_CHECK: u64 = 20_000;
/// The longest batch of events in a large cluster, in which a FAIL storm takes milliseconds.
const LARGE_BATCH: Span = Span::millis(2);
/// The memory that must be left, in addition to a fifth of the memory in use. That allows for a
/// large vector to grow.
const RESERVE: u64 = 128 << 20;

const HINT: &str = "memory grows with the square of the number of nodes, and with its cube when many \
                    fail; use fewer nodes or a larger machine";

/// Returns the event count at which the host's memory is first checked, if ever.
pub(super) fn first_host_check(plan: &Plan) -> Option<u64> {
    (plan.nodes.len() >= LARGE_CLUSTER).then_some(EVENTS_PER_CHECK)
}

impl Runner<'_> {
    /// Fails if the nodes have exceeded their memory budget.
    #[inline(always)]
    pub(crate) fn check_memory_budget(&self) -> RunResult {
        match self.simulation.world.memory_overrun() {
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
        let nodes = self.plan.initial_cluster.map_or(0, |formation| formation.nodes());
        let bytes = nodes * nodes * BYTES_PER_PAIR;
        if bytes < TRIAL_ALLOCATION_MIN || host_memory::has_room_for(bytes) {
            return Ok(());
        }

        let message = format!(
            "not enough memory for a cluster of {nodes} nodes: their node tables need {} MB",
            bytes / 1_000_000
        );
        let diagnostic =
            Diagnostic::new(message, self.step_span(), "the cluster starts before this step");
        Err(Halt::Failed(Ending::Impossible, diagnostic.hint(HINT)))
    }

    /// Fails if a large cluster is about to exhaust the host's memory.
    #[inline(always)]
    pub(super) fn check_host_memory(&mut self) -> RunResult {
        match self.next_host_check {
            Some(due) if self.simulation.world.stats().events >= due => self.require_reserve(),
            _ => Ok(()),
        }
    }

    #[cold]
    fn require_reserve(&mut self) -> RunResult {
        if self.host_memory_error.is_none() {
            self.host_memory_error = self.memory_shortage_error();
        }
        if let Some(error) = &self.host_memory_error {
            return Err(Halt::Failed(Ending::Impossible, error.clone()));
        }
        self.next_host_check = Some(self.simulation.world.stats().events + EVENTS_PER_CHECK);
        Ok(())
    }

    fn memory_shortage_error(&self) -> Option<Diagnostic> {
        let used = host_memory::resident_bytes()?;
        let reserve = RESERVE + used / 5;
        if host_memory::has_room_for(reserve) {
            return None;
        }

        let message = format!(
            "not enough memory for a cluster of {} nodes: {} MB are in use, and less than {} MB are left",
            self.plan.nodes.len(),
            used / 1_000_000,
            reserve.div_ceil(1_000_000)
        );
        Some(Diagnostic::new(message, self.step_span(), "stopped during this step").hint(HINT))
    }

    /// Runs the events up to `end`. In a large cluster, checks the host's memory on the way.
    pub(super) fn run_within_memory(&mut self, end: Time) -> RunResult {
        while self.next_host_check.is_some()
            && let Some(next) = self.simulation.next_event()
            && next + LARGE_BATCH < end
        {
            // Only an exceeded memory budget stops the stage, and the caller reports that.
            let Ok(()) = self.simulation.run_until(next + LARGE_BATCH) else { return Ok(()) };
            self.check_host_memory()?;
        }
        let _ = self.simulation.run_until(end);
        Ok(())
    }

    /// Returns the source span of the current step. While the cluster is starting, returns the span
    /// of the first step.
    pub(super) fn step_span(&self) -> ByteSpan {
        if self.script.span.is_empty()
            && let Some(first) = self.plan.steps.first()
        {
            return first.span.clone();
        }
        self.script.span.clone()
    }
}
