//! Reports the saves, loads and full resyncs that take long enough to matter.

use crate::Node;
use crate::effect::notice::{DataTask, TaskStage};
use crate::effect::{Ctx, Notice};
use sim_core::Span;

/// A shorter task has no notices.
const LONG_TASK: Span = Span::secs(1);

/// Reports a stage of a task that takes `time` in all, unless that is short.
pub(crate) fn report_task(ctx: &mut Ctx<'_>, task: DataTask, stage: TaskStage, time: Span) {
    if time >= LONG_TASK {
        ctx.out.view_notice(|| Notice::Task(task, stage));
    }
}

impl Node {
    /// Returns true if a full resync from this master takes long.
    pub(crate) fn has_long_resync(&self) -> bool {
        let ballast = self.keys.ballast;
        ballast.save_time() + ballast.load_time() >= LONG_TASK
    }

    /// Reports a stage of the current full resync, if it is a long one.
    pub(crate) fn report_resync(&mut self, ctx: &mut Ctx<'_>, stage: TaskStage) {
        if !self.replication.is_in_long_resync {
            return;
        }
        if matches!(stage, TaskStage::Finished | TaskStage::Aborted) {
            self.replication.is_in_long_resync = false;
        }
        ctx.out.view_notice(|| Notice::Task(DataTask::Resync, stage));
    }

    /// Reports that the link to the master has ended. A load goes on without it.
    pub(crate) fn report_lost_transfer(&mut self, ctx: &mut Ctx<'_>) {
        if !self.is_loading() {
            self.report_resync(ctx, TaskStage::Aborted);
        }
    }
}
