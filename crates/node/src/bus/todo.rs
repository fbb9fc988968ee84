//! Flags for the work deferred to `clusterBeforeSleep` (§0.4).

/// A set of deferred tasks, equivalent to `todo_before_sleep` in Redis (§0.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Todo(u8);

bitflags::bitflags! {
    impl Todo: u8 {
        /// Run the failover step.
        const FAILOVER = 1;
        /// Update the cluster state.
        const UPDATE = 1 << 1;
        /// Save `nodes.conf`.
        const SAVE = 1 << 2;
        /// Fsync `nodes.conf` when saving it. This has no effect without `SAVE`.
        const FSYNC = 1 << 3;
        /// Run the manual failover step.
        const MANUAL_FAILOVER = 1 << 4;
        /// Broadcast a PONG after `nodes.conf` has been saved.
        const TELL_ALL = 1 << 5;
    }
}

impl Todo {
    pub(crate) const NOTHING: Todo = Todo::empty();

    pub(crate) fn add(&mut self, tasks: Todo) {
        self.insert(tasks);
    }

    pub(crate) fn clear(&mut self, tasks: Todo) {
        self.remove(tasks);
    }

    /// Returns true if any of `tasks` is pending.
    #[must_use]
    pub(crate) fn any(self, tasks: Todo) -> bool {
        self.intersects(tasks)
    }
}
