//! The memory budget shared by all nodes in a run.
//!
//! Exact accounting would slow down every write, so `MemoryLedger` keeps an upper bound instead.
//! From time to time, a *census* walks all data to count the memory in use. The bound is the result
//! of the last census plus an estimate of everything allocated since then.
//!
//! Freed memory is not subtracted until the next census. Censuses are rare unless the bound is
//! close to the limit.

use std::fmt;

use crate::effect::Effect;
use sim_store::keys::{Footprint, MemoryUsage};

/// The default budget, which is enough for two strings of the maximum Redis size.
pub const DEFAULT_MEMORY_BUDGET: u64 = 1536 << 20;

/// A byte count, displayed in `redis.conf` notation with the largest unit that divides it evenly.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ByteSize(pub u64);

impl fmt::Display for ByteSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let units = [(30, "gb"), (20, "mb"), (10, "kb")];
        match units.into_iter().find(|(shift, _)| self.0.trailing_zeros() >= *shift) {
            Some((shift, unit)) => write!(f, "{}{unit}", self.0 >> shift),
            None => write!(f, "{} bytes", self.0),
        }
    }
}

/// The error for an allocation that exceeds the memory budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the simulated nodes need more memory than their budget of {budget}")]
pub struct MemoryExceeded {
    pub budget: ByteSize,
}

impl MemoryExceeded {
    /// Returns the error reply for a refused command.
    pub fn reply_text(self) -> String {
        format!("OOM {self}; raise `memory-budget` in the scenario")
    }
}

/// Tracks estimated memory use against the budget.
#[derive(Debug, Clone)]
pub struct MemoryLedger {
    limit: u64,
    /// The result of the last census, which is an exact count of the memory in use.
    counted_bytes: MemoryUsage,
    /// The estimated number of bytes allocated since memory use was last counted exactly.
    charged_bytes: u64,
    work: u64,
    /// The number of commands since memory use was last counted exactly.
    commands: u64,
    /// True if memory use must be recounted before the next command.
    recount_requested: bool,
    /// True if the last census exceeded the limit, or if an allocation has been refused since then.
    is_under_pressure: bool,
    refusals: u64,
    /// The heap size of the running script, which is not included in `counted`.
    pub(crate) script_heap: u64,
    /// The size of the running transaction's replies, which is not included in `counted`.
    pub(crate) transaction_replies: u64,
}

impl Default for MemoryLedger {
    fn default() -> MemoryLedger {
        MemoryLedger::new(DEFAULT_MEMORY_BUDGET)
    }
}

impl MemoryLedger {
    /// Creates an empty ledger with a budget of `limit` bytes.
    pub fn new(limit: u64) -> MemoryLedger {
        MemoryLedger {
            limit,
            counted_bytes: MemoryUsage::default(),
            charged_bytes: 0,
            work: 0,
            commands: 0,
            recount_requested: false,
            is_under_pressure: false,
            refusals: 0,
            script_heap: 0,
            transaction_replies: 0,
        }
    }

    /// Returns an upper bound on the memory in use.
    #[inline]
    pub fn used(&self) -> u64 {
        self.counted_bytes.bytes + self.charged_bytes + self.script_heap + self.transaction_replies
    }

    /// Returns the bytes left in the budget.
    #[inline]
    pub fn available(&self) -> u64 {
        self.limit.saturating_sub(self.used())
    }

    /// Returns how far small allocations may exceed the limit. Without this slack, a nearly
    /// exhausted budget would force a recount on every command.
    #[inline]
    pub fn slack(&self) -> u64 {
        self.limit / 32
    }

    #[inline]
    pub(crate) fn can_allocate(&self, bytes: u64) -> bool {
        if bytes <= self.available() {
            return true;
        }

        // If only the estimate exceeds the limit, small allocations can still use the slack.
        let exactly_counted = self.used() - self.charged_bytes;
        exactly_counted <= self.limit && self.charged_bytes.saturating_add(bytes) <= self.slack()
    }

    /// Records an allocation without checking the budget.
    #[inline]
    pub fn charge(&mut self, bytes: u64) {
        self.charged_bytes += bytes;
        self.note_work(bytes);
    }

    /// Records work other than allocation. `bytes` is the size of an allocation with the same cost.
    #[inline]
    pub(crate) fn note_work(&mut self, bytes: u64) {
        self.work = self.work.wrapping_add(bytes);
    }

    /// Returns a wrapping counter of all allocations and other recorded work. A running script is
    /// charged for any increase.
    #[cfg(feature = "scripts")]
    pub(crate) fn work(&self) -> u64 {
        self.work
    }

    /// Records that an allocation was refused, and returns the error.
    #[cold]
    pub fn record_refusal(&mut self) -> MemoryExceeded {
        self.refusals += 1;
        self.is_under_pressure = true;
        self.exceeded_error()
    }

    /// Returns the error for exceeding this budget.
    pub fn exceeded_error(&self) -> MemoryExceeded {
        MemoryExceeded { budget: ByteSize(self.limit) }
    }

    /// Returns how many reservations were refused.
    #[inline]
    pub fn refusals(&self) -> u64 {
        self.refusals
    }

    /// Records a write. The write may have freed memory, so a recount is scheduled if the budget is
    /// tight.
    #[inline]
    pub(crate) fn note_write(&mut self) {
        self.recount_requested |= self.is_under_pressure;
    }

    /// Records a bulk operation that may have copied or freed a lot of data.
    pub(crate) fn note_bulk_change(&mut self) {
        self.recount_requested |= self.used() > self.slack();
    }

    /// Returns true if enough has been allocated since the last count to require a recount.
    #[inline]
    pub fn needs_recount(&self) -> bool {
        self.charged_bytes > self.slack()
            && (self.charged_bytes > self.limit / 8 || self.available() == 0)
    }

    /// Records the start of a command. Returns true if memory use should be recounted before the
    /// command runs.
    #[inline]
    pub fn begin_command(&mut self) -> bool {
        /// The average number of objects per command that recounting memory is allowed to visit.
        const OBJECTS_PER_COMMAND: u64 = 4;
        self.commands += 1;
        self.recount_requested
            || self.used() > self.limit / 4
                && self.commands * OBJECTS_PER_COMMAND + 1_000 >= self.counted_bytes.objects
    }

    /// Replaces the estimated memory use of one node with the exact value.
    pub(crate) fn replace_node_estimate(&mut self, estimate: u64, exact: u64) {
        self.counted_bytes.bytes =
            (self.counted_bytes.bytes + self.charged_bytes).saturating_sub(estimate) + exact;
        self.charged_bytes = 0;
        self.recount_requested = true;
    }

    /// Replaces the estimate with an exact count of the memory in use. If the count exceeds the
    /// limit, a refusal is recorded.
    pub fn set_exact_count(&mut self, counted: MemoryUsage) {
        // Large allocations are often in-flight messages that are freed before the next command, so
        // count again then.
        self.recount_requested = self.charged_bytes > self.slack();

        self.counted_bytes = counted;
        self.charged_bytes = 0;
        self.commands = 0;
        self.is_under_pressure = false;
        if counted.bytes > self.limit {
            self.record_refusal();
        }
    }
}

impl Footprint for Effect {
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        match self {
            Effect::Send(_, packet) => packet.add_usage_to(usage),
            Effect::ReplSend(_, message) => message.add_usage_to(usage),
            Effect::Frame(_, frame) => frame.reply.add_usage_to(usage),
            Effect::BlockingCall { requests, .. } => usage.add_all(requests),
            // Ignore log lines and notices. They are emitted only when an observer is attached, and
            // observers must not affect the run.
            _ => {}
        }
    }
}
