//! Finds the causes of long saves, loads and full resyncs, and of overflowing output buffers.

use crate::trace::causes::CauseTracer;
use crate::trace::causes::facts::Fact;
use sim_engine::NodeNo;
use sim_node::{DataTask, TaskStage};

impl CauseTracer<'_> {
    pub(super) fn cause_of_task(
        &self,
        node: NodeNo,
        task: DataTask,
        stage: TaskStage,
    ) -> Vec<usize> {
        if stage == TaskStage::Started {
            return self.cause_of_task_start(node, task);
        }

        let Some(period) = self.trace.tasks.of_event(node, task, self.position) else {
            return Vec::new();
        };
        let mut causes = vec![period.start];
        if stage == TaskStage::Aborted {
            causes.extend(period.master.and_then(|master| self.down_since(master)));
            causes.extend(self.latest_drop(node).filter(|&event| event > period.start));
        }
        causes
    }

    fn cause_of_task_start(&self, node: NodeNo, task: DataTask) -> Vec<usize> {
        let start = Fact::StartedOrResumed(node);
        match task {
            // The command, if it is known, is the event's `command_event`.
            DataTask::Save => Vec::new(),
            DataTask::Flush => {
                let resync = self.trace.tasks.resync(node, self.position);
                Vec::from_iter(resync.map(|resync| resync.start))
            }
            DataTask::FinalSave => {
                let signal = self.facts.last(Fact::Killed(node));
                Vec::from_iter(signal.filter(|&signal| Some(signal) > self.facts.last(start)))
            }
            DataTask::StartupLoad => self.facts.latest_of([start]),
            DataTask::Resync => match self.latest_drop(node) {
                Some(event) => vec![event],
                None => self.facts.latest_of([
                    start,
                    Fact::OwnConfigChanged(node),
                    Fact::MasterLinkChanged(node),
                ]),
            },
        }
    }

    /// Returns the reason why the replica that is being disconnected did not read its stream.
    pub(super) fn cause_of_overflow(&self) -> Vec<usize> {
        let tasks = &self.trace.tasks;
        let Some(overflow) = tasks.overflow_of_event(self.position) else { return Vec::new() };
        match tasks.resync(overflow.replica, self.position) {
            Some(resync) => vec![resync.start],
            None => {
                let now = self.trace.events[self.position].at;
                self.cause_of_timeout(overflow.master, overflow.replica, now)
            }
        }
    }

    /// Returns the start of the save or load that keeps a node from replying.
    pub(super) fn busy_since(&self, node: NodeNo) -> Option<usize> {
        let period = self.trace.tasks.silencing(node, self.position)?;
        Some(period.start).filter(|&start| start < self.position)
    }

    /// Returns the event in which a node last finished a save or the load at its start.
    pub(super) fn last_task_end(&self, node: NodeNo) -> Option<usize> {
        let periods = self.trace.tasks.periods.iter().filter(|period| {
            period.node == node && period.task != DataTask::Resync && period.is_complete
        });
        periods.filter_map(|period| period.end).filter(|&end| end < self.position).max()
    }

    /// Returns the last disconnection for its output buffer, unless the replica has synced since.
    fn latest_drop(&self, replica: NodeNo) -> Option<usize> {
        let overflow = self.trace.tasks.overflow(replica, self.position)?;
        overflow.drops.iter().copied().rfind(|&event| event < self.position)
    }
}
