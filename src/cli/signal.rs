//! Handles SIGINT from Ctrl-C and SIGTERM from job schedulers.
//!
//! By default these signals kill the process. A command that calls [`Signals::watch`] gets a few
//! seconds to save its results first. SIGHUP is left alone so that `nohup` works.

use std::io::{self, Write as _};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::{flag, low_level};

use crate::cli::error::{CliError, CliResult};
use sim_runner::cancellation::CancellationToken;

/// By shell convention, a process killed by signal N exits with 128 + N.
const SIGNAL_EXIT_BASE: u8 = 128;

/// How long a command is given to finish after a signal. When this time is up, the process exits
/// anyway.
pub(super) const GRACE_PERIOD: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Records whether a termination signal has been received.
#[derive(Debug, Clone, Default)]
pub(super) struct Signals {
    number: Arc<AtomicUsize>,
    /// Whether the next signal exits the process immediately.
    is_fatal: Arc<AtomicBool>,
    /// Set after `number`, so that the signal is known once work has been cancelled.
    is_cancelled: Arc<AtomicBool>,
    /// The description of the work in [`Signals::abort_during`], while it runs.
    abortable_work: Arc<Mutex<Option<&'static str>>>,
}

/// A termination signal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Signal(u8);

impl Signals {
    /// Installs the handlers. The process exits [`GRACE_PERIOD`] after the first signal, or immediately
    /// on the second.
    pub(super) fn watch() -> Signals {
        let signals = Signals::default();
        let Signals { number, is_fatal, is_cancelled, .. } = &signals;
        for signal in [SIGINT, SIGTERM] {
            // The handlers run in this order, so the first signal arms the shutdown for the second.
            // If registration fails, the first signal kills the process, leaving the last saved
            // state on disk.
            let code = i32::from(SIGNAL_EXIT_BASE) + signal;
            let _ = flag::register_conditional_shutdown(signal, code, is_fatal.clone());
            let _ = flag::register(signal, is_fatal.clone());
            let _ = flag::register_usize(signal, number.clone(), signal as usize);
            let _ = flag::register(signal, is_cancelled.clone());
        }

        // A watchdog thread enforces the grace period.
        let watched = signals.clone();
        thread::spawn(move || {
            loop {
                thread::sleep(POLL_INTERVAL);
                if let Some(signal) = watched.caught() {
                    // The lock is held until the exit, so that the command cannot go on.
                    if let Some(unfinished) = *watched.abortable_work() {
                        signal.exit_with(signal.stop_message(unfinished));
                    }
                    thread::sleep(GRACE_PERIOD);
                    signal.exit_after_grace_period();
                }
            }
        });
        signals
    }

    /// Runs `work`, which takes no token and has nothing to save, so that a signal ends the command
    /// at once. `unfinished` is a clause for the error message.
    pub(super) fn abort_during<T>(
        &self,
        unfinished: &'static str,
        work: impl FnOnce() -> CliResult<T>,
    ) -> CliResult<T> {
        let check = || match self.caught() {
            Some(signal) => Err(signal.error(signal.stop_message(unfinished), "")),
            None => Ok(()),
        };

        *self.abortable_work() = Some(unfinished);
        let result = check().and_then(|()| work());
        *self.abortable_work() = None;
        check().and(result)
    }

    fn abortable_work(&self) -> MutexGuard<'_, Option<&'static str>> {
        self.abortable_work.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a token that the first signal cancels.
    pub(super) fn token(&self) -> CancellationToken {
        CancellationToken::from_flag(Arc::clone(&self.is_cancelled))
    }

    pub(super) fn caught(&self) -> Option<Signal> {
        Signal::from_number(self.number.load(Ordering::Relaxed))
    }

    /// Makes the next signal terminate the process immediately. Call this once everything has been
    /// saved. Returns the signal that has already been received, if any.
    pub(super) fn release(&self) -> Option<Signal> {
        self.is_fatal.store(true, Ordering::SeqCst);
        self.caught()
    }
}

impl Signal {
    /// Returns the signal with this number, or `None` for 0.
    pub(super) fn from_number(number: usize) -> Option<Signal> {
        u8::try_from(number).ok().filter(|&number| number > 0).map(Signal)
    }

    pub(super) fn number(self) -> i32 {
        self.0.into()
    }

    /// Exits the process immediately.
    pub(super) fn exit(self) -> ! {
        low_level::exit(self.exit_code().into())
    }

    /// Exits with an error message after the grace period has expired.
    pub(super) fn exit_after_grace_period(self) -> ! {
        let seconds = GRACE_PERIOD.as_secs();
        self.exit_with(format!("still busy {seconds} s after {}; exiting", self.name()))
    }

    fn stop_message(self, unfinished: &str) -> String {
        format!("stopped by {}: {unfinished}", self.name())
    }

    /// Returns the error with which a command ends after this signal.
    pub(super) fn error(self, message: String, hint: &str) -> CliError {
        CliError::Partial { message, hint: hint.to_owned(), exit_code: self.exit_code() }
    }

    fn exit_with(self, message: String) -> ! {
        // Print from a separate thread, so that we still exit if stderr is blocked.
        thread::spawn(move || writeln!(io::stderr(), "error: {message}"));
        thread::sleep(POLL_INTERVAL);
        self.exit()
    }

    /// Returns the conventional exit code for this signal.
    pub(super) fn exit_code(self) -> u8 {
        SIGNAL_EXIT_BASE + self.0
    }

    pub(super) fn name(self) -> &'static str {
        low_level::signal_name(self.number()).unwrap_or("a signal")
    }
}
