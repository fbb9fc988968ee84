//! Flags for the work deferred to `clusterBeforeSleep` (§0.4).

/// A set of deferred tasks, equivalent to `todo_before_sleep` in Redis (§0.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Todo(u8);

impl Todo {
    pub const NOTHING: Todo = Todo(0);
    /// Run the failover step.
    pub const FAILOVER: Todo = Todo(1);
    /// Update the cluster state.
    pub const UPDATE: Todo = Todo(2);
    /// Save `nodes.conf`.
    pub const SAVE: Todo = Todo(4);
    /// Fsync `nodes.conf` when saving it. This has no effect without `SAVE`.
    pub const FSYNC: Todo = Todo(8);
    /// Run the manual failover step.
    pub const MANUAL_FAILOVER: Todo = Todo(16);
    /// Broadcast a PONG after `nodes.conf` has been saved.
    pub const TELL_ALL: Todo = Todo(32);

    pub fn add(&mut self, more: Todo) {
        self.0 |= more.0;
    }

    pub fn clear(&mut self, done: Todo) {
        self.0 &= !done.0;
    }

    /// Returns true if any flag in `some` is set.
    #[must_use]
    pub fn any(self, some: Todo) -> bool {
        self.0 & some.0 != 0
    }
}

impl std::ops::BitOr for Todo {
    type Output = Todo;
    fn bitor(self, other: Todo) -> Todo {
        Todo(self.0 | other.0)
    }
}
