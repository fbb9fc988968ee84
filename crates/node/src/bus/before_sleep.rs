//! Deferred work that runs at the end of an event loop iteration, as in `clusterBeforeSleep`
//! (§0.4).

use crate::bus::{BroadcastTarget, Bus, BusCtx, Todo, later};

impl Bus {
    #[inline]
    pub(crate) fn has_deferred_work(&self) -> bool {
        self.todo != Todo::NOTHING
    }

    /// Schedules work for the end of this event loop iteration (`clusterDoBeforeSleep`).
    pub(crate) fn defer(&mut self, work: Todo) {
        self.todo.add(work);
    }

    /// Returns true if nodes.conf has to be written before the process sleeps.
    #[inline]
    pub(crate) fn needs_config_save(&self) -> bool {
        self.todo.any(Todo::SAVE)
    }

    /// Returns true if messages were queued since the last call.
    #[inline]
    pub(crate) fn take_queued_flag(&mut self) -> bool {
        std::mem::take(&mut self.messages_queued) > 0
    }

    /// Runs the work that handlers have deferred to the end of this event loop iteration.
    #[inline(never)]
    pub(crate) fn run_deferred_work(&mut self, ctx: &mut BusCtx<'_>) {
        // Work that the steps below defer waits for the next iteration.
        let todo = std::mem::take(&mut self.todo);

        let updates_state_first = later::updates_state_before_failover(self);
        if todo.any(Todo::UPDATE) && updates_state_first {
            self.update_state(ctx);
        }

        if todo.any(Todo::MANUAL_FAILOVER) && !self.is_master() {
            self.manual_failover_step(ctx);
            self.failover_step(ctx);
        } else if (todo | self.todo).any(Todo::FAILOVER) {
            // The state update may just have abandoned an election.
            self.failover_step(ctx);
        }

        // The failover step may have promoted this node, which must take effect first.
        self.after_decisions(ctx, move |bus, ctx| {
            if todo.any(Todo::UPDATE) && !updates_state_first {
                bus.update_state(ctx);
            }
            if todo.any(Todo::SAVE) {
                if todo.any(Todo::FSYNC) {
                    bus.save_and_sync_config(ctx);
                } else {
                    bus.save_config(ctx);
                }
            }
            if todo.any(Todo::TELL_ALL) {
                bus.broadcast_pong(ctx, BroadcastTarget::All);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::Lab;
    use crate::wire::flags::Flags;

    #[test]
    fn an_fsync_alone_writes_nothing_0_4() {
        let mut lab = Lab::alone(1);
        lab.clear_records();
        lab.act(0, |node, _| node.bus.todo.add(Todo::FSYNC));
        assert!(lab.saves.is_empty());
        assert_eq!(lab.node(0).bus.todo, Todo::NOTHING);
        lab.act(0, |node, _| node.bus.todo.add(Todo::FSYNC | Todo::SAVE));
        assert_eq!(lab.saves, [(0, true)]);
    }

    #[test]
    fn explicit_save_clears_pending_save_0_4() {
        let mut lab = Lab::alone(1);
        lab.clear_records();
        lab.act(0, |node, ctx| {
            node.bus.todo.add(Todo::SAVE | Todo::FSYNC);
            node.bus.save_config(ctx);
            assert_eq!(node.bus.todo, Todo::FSYNC);
        });
        assert_eq!(lab.saves, [(0, false)]);
    }

    #[test]
    fn newly_deferred_work_waits_for_next_wakeup_0_4() {
        for linked in [true, false] {
            let mut lab = Lab::formed(3, 1, 15_000);
            lab.run(4_000);
            let master = lab.peer(3, 0);
            let peers = [0, 1, 2].map(|other| lab.peer(3, other));
            let now = lab.now.millis();
            lab.clear_records();
            lab.act(3, |node, ctx| {
                node.bus.table.set_flags(master, Flags::FAIL);
                node.bus.election.auth_time = now;
                if !linked {
                    for &ix in &peers {
                        node.bus.close_link(ctx, ix);
                    }
                }
                // The election requests a save from inside `before_sleep`.
                node.bus.todo = Todo::FAILOVER;
            });
            assert!(lab.logged(3, "Starting a failover election for epoch 4."));
            assert_eq!(lab.saves.contains(&(3, true)), linked);
            assert_eq!(lab.node(3).bus.todo.any(Todo::SAVE), !linked);
            lab.run(100);
            assert!(lab.saves.contains(&(3, true)), "the next input should trigger the save");
        }
    }
}
