//! Lets the cluster settle on a copy of the run, for the listings of a script without output.

use std::cell::RefCell;
use std::rc::Rc;

use crate::finished::Finished;
use crate::halt::{Halt, RunResult};
use crate::interpreter::{ClusterListing, ClusterView, LookAhead};
use crate::options::Options;
use crate::record::{Ending, Silence};
use crate::simulator::Runner;
use crate::simulator::view::WorldView;
use sim_core::{Ids, Time};
use sim_engine::{NodeNo, Observer, RecordPayload, Subscription, WorldRecord};
use sim_node::{Flags, Notice};
use sim_scenario::plan::{PlannedStep, StepOrigin};
use sim_scenario::step::{ProcessAction, Step};

/// A line such as `segfault 7002, restart`, which brings a node back without a wait.
pub(super) struct QuickReturn {
    /// The index of the step that brings the nodes back.
    index: usize,
    nodes: Vec<NodeNo>,
    /// Whether a replica would have taken over during a wait before that step.
    would_fail_over: bool,
    suspicions: Rc<RefCell<SuspicionCounter>>,
}

#[derive(Default)]
struct SuspicionCounter(usize);

impl Observer for SuspicionCounter {
    fn subscription(&self) -> Subscription {
        Subscription { notices: true, ..Subscription::default() }
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        if let RecordPayload::Notice { notice: Notice::Pfail { .. }, .. } = record.payload {
            self.0 += 1;
        }
    }
}

impl Runner<'_> {
    pub(super) fn look_ahead_after(&self, index: usize) -> RunResult<Option<LookAhead>> {
        let Some(finished) = self.settled_copy(index)? else { return Ok(None) };
        Ok(Some(LookAhead {
            listing: ClusterListing::read(self.plan, &WorldView(&finished.world)),
            has_settled: finished.summary.ending == Ending::Done,
        }))
    }

    /// Runs `wait until cluster settles` on a copy, in place of the steps after `index`.
    fn settled_copy(&self, index: usize) -> RunResult<Option<Finished>> {
        let Some(mut copy) = self.copy_without_clients() else { return Ok(None) };
        copy.script.time_limit = Time::ZERO + self.plan.header.limit;

        let options = Options::default();
        let mut sink = Silence;
        let mut runner = copy.resume(self.plan, &options, &mut sink);
        let result = runner.interpreter().step(0, &self.plan.steps[index].settling_wait());
        if matches!(result, Err(Halt::Cancelled)) {
            return Err(Halt::Cancelled);
        }
        Ok(Some(runner.finish(result)))
    }

    /// Starts to watch the cluster if the step at `index` ends a fault of the step before it, on the
    /// same line. Only the first such line of a script gets a note.
    pub(super) fn watch_quick_return(&mut self, index: usize) -> RunResult {
        let is_wanted = self.script.lists_cluster() && self.plan.auto_wait;
        if !is_wanted || self.has_watched_return {
            return Ok(());
        }
        let [.., fault, recovery] = &self.plan.steps[..=index] else { return Ok(()) };
        let Some(nodes) = returning_nodes(fault, recovery) else { return Ok(()) };
        self.has_watched_return = true;

        let suspicions = Rc::new(RefCell::new(SuspicionCounter::default()));
        self.simulation.world.observe(Box::new(Rc::clone(&suspicions)));
        let would_fail_over = self
            .settled_copy(index - 1)?
            .is_some_and(|settled| self.has_promotion(&WorldView(&settled.world)));
        self.quick_return =
            Some(QuickReturn { index, nodes: nodes.to_vec(), would_fail_over, suspicions });
        Ok(())
    }

    /// Returns true if a node that is a replica now is a master in a later state.
    fn has_promotion(&self, later: &dyn ClusterView) -> bool {
        let is_master = |view: &dyn ClusterView, node| {
            view.myself(node).map(|myself| myself.flags.any(Flags::MASTER))
        };
        let current = WorldView(&self.simulation.world);
        self.plan.roster.all().any(|node| {
            is_master(&current, node) == Some(false) && is_master(later, node) == Some(true)
        })
    }

    /// Explains the quick return on the line that has just settled, unless a node has noticed it.
    pub(super) fn note_quick_return(&mut self) -> RunResult {
        let Some(watched) = self.quick_return.take() else { return Ok(()) };
        if watched.suspicions.borrow().0 > 0 {
            return Ok(());
        }

        let names = Vec::from_iter(watched.nodes.iter().map(|&node| self.plan.name(node)));
        let were = if names.len() == 1 { "was" } else { "were" };
        let mut note = format!(
            "{} {were} back before anyone noticed, because a comma adds no wait",
            names.join(", ")
        );
        if watched.would_fail_over {
            let fault = &self.plan.steps[watched.index - 1].text;
            let recovery = &self.plan.steps[watched.index].text;
            note +=
                &format!(". Written as two lines, `{fault}` and `{recovery}` show the failover");
        }
        self.emit_note(&note)
    }
}

/// Returns the nodes that `fault` crashes, if `recovery` brings them back on the same line.
fn returning_nodes<'a>(fault: &'a PlannedStep, recovery: &PlannedStep) -> Option<&'a [NodeNo]> {
    use ProcessAction::{Kill, PowerOff, Restart, Segfault, Start};

    let is_immediate = recovery.origin == StepOrigin::SameLine
        && recovery.at.is_none()
        && recovery.after.is_none();
    // The nodes of a placeholder are only samples.
    if !is_immediate || fault.has_runtime_placeholders || fault.is_timed_fault() {
        return None;
    }
    match (&fault.step, &recovery.step) {
        (
            Step::Process(Kill | Segfault | PowerOff, stopped),
            Step::Process(Start | Restart, started),
        ) if stopped == started => Some(stopped),
        _ => None,
    }
}
