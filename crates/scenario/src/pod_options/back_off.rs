//! The kubelet's back-off for a container that keeps exiting.

use sim_core::Span;

/// The time to notice an exit and to create the next container. This is an estimate.
const FIRST_DELAY: Span = Span::secs(2);
const INITIAL_BACK_OFF: Span = Span::secs(10);
const MAX_BACK_OFF: Span = Span::secs(300);
/// A container that has run for longer than this is restarted without a back-off.
const RESET_AFTER: Span = Span::secs(600);

/// The recent exits of one container.
#[derive(Debug, Clone, Copy, Default)]
pub struct BackOff {
    exits: u32,
}

impl BackOff {
    /// Counts the exit of a container that has run for `uptime`.
    pub fn record_exit(&mut self, uptime: Span) {
        if uptime > RESET_AFTER {
            self.exits = 0;
        }
        self.exits = self.exits.saturating_add(1);
    }

    /// Returns true if the latest exit is a repeated one, whose restart is delayed on purpose.
    #[must_use]
    pub fn is_active(self) -> bool {
        self.exits > 1
    }

    /// Returns true if further exits no longer increase the delay.
    #[must_use]
    pub fn is_at_maximum(self) -> bool {
        self.delay() == MAX_BACK_OFF
    }

    /// Returns the time from the latest exit to the restart.
    #[must_use]
    pub fn delay(self) -> Span {
        if !self.is_active() {
            return FIRST_DELAY;
        }
        INITIAL_BACK_OFF.times(2_u64.saturating_pow(self.exits - 2).min(1 << 16)).min(MAX_BACK_OFF)
    }
}
