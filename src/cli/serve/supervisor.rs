//! Handles signals and supervises the command after `--`. This runs on its own thread, so that it
//! keeps working while the server's loop is busy.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use rustix::process::Signal as RawSignal;
use signal_hook::flag;

use crate::cli::signal::{GRACE_PERIOD, Signal};
use crate::live::ServeControl;
use sim_runner::Stopwatch;
use sim_servers::process::{RealServerError, SupervisedCommand, is_ignored};

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Signals that arrive within this interval are treated as one signal, because `timeout` signals
/// both its child and its process group.
const SIGNAL_DEBOUNCE: Duration = Duration::from_millis(500);

/// The number of the latest termination signal that has not been handled, or 0.
pub(super) struct PendingSignal(Arc<AtomicUsize>);

impl PendingSignal {
    /// Installs handlers for SIGINT and SIGTERM, and for SIGHUP unless it may be ignored.
    pub(super) fn register() -> PendingSignal {
        let mut signals = vec![RawSignal::INT, RawSignal::TERM];
        if is_ignored(RawSignal::HUP) == Some(false) {
            signals.push(RawSignal::HUP);
        }

        let pending = Arc::new(AtomicUsize::new(0));
        for signal in signals {
            // If registration fails, the signal kills this process, and its children follow.
            let number = signal.as_raw();
            let _ = flag::register_usize(number, pending.clone(), number as usize);
        }
        PendingSignal(pending)
    }

    pub(super) fn take(&self) -> Option<Signal> {
        Signal::from_number(self.0.swap(0, Ordering::Relaxed))
    }
}

/// The handle of the supervising thread.
pub(super) struct Supervisor {
    flags: Arc<SupervisorFlags>,
    thread: JoinHandle<Option<u8>>,
}

#[derive(Default)]
struct SupervisorFlags {
    /// Set by the supervisor when a signal arrives, to cancel a running wait.
    should_cancel_wait: AtomicBool,
    /// Set by the supervisor to stop the server.
    should_stop: AtomicBool,
    /// Set by the server once it has stopped.
    has_stopped: AtomicBool,
    /// Set by the server once the session is saved.
    is_saved: AtomicBool,
}

impl Supervisor {
    /// Installs the signal handlers, calls `announce`, and starts the command.
    pub(super) fn start(
        command: Option<Command>,
        announce: impl FnOnce(),
    ) -> Result<Supervisor, RealServerError> {
        let pending = PendingSignal::register();
        let suspend_requested = Arc::new(AtomicBool::new(false));
        // Catch Ctrl-Z in order to suspend the command too, unless that signal is being ignored.
        if command.is_some() && is_ignored(RawSignal::TSTP) != Some(true) {
            let _ = flag::register(RawSignal::TSTP.as_raw(), suspend_requested.clone());
        }

        announce();
        let command = match command {
            Some(mut command) => Some(SupervisedCommand::spawn(&mut command)?),
            None => None,
        };

        let flags = Arc::new(SupervisorFlags::default());
        let supervision = SupervisorState {
            flags: flags.clone(),
            pending,
            suspend_requested,
            command,
            first_signal: None,
            exit_code: None,
        };
        Ok(Supervisor { flags, thread: thread::spawn(move || supervision.run()) })
    }

    /// Returns whether the server's loop should continue, cancel a wait or stop.
    pub(super) fn control(&self) -> ServeControl {
        if self.flags.should_stop.load(Ordering::Relaxed) {
            ServeControl::Stop
        } else if self.flags.should_cancel_wait.swap(false, Ordering::Relaxed) {
            ServeControl::CancelWait
        } else {
            ServeControl::Continue
        }
    }

    /// Terminates the command if it is still running, and calls `save` in the meantime. Returns the
    /// result of `save` and the session's exit code, which comes from the signal or the command.
    pub(super) fn finish<T>(self, save: impl FnOnce() -> T) -> (T, Option<u8>) {
        self.flags.has_stopped.store(true, Ordering::Relaxed);
        let saved = save();
        self.flags.is_saved.store(true, Ordering::Relaxed);
        self.thread.thread().unpark();
        // If the thread panicked, it has already printed the message.
        (saved, self.thread.join().unwrap_or(Some(1)))
    }
}

struct SupervisorState {
    flags: Arc<SupervisorFlags>,
    pending: PendingSignal,
    /// The first termination signal, and the time since it arrived.
    first_signal: Option<(Signal, Stopwatch)>,
    exit_code: Option<u8>,
    suspend_requested: Arc<AtomicBool>,
    command: Option<SupervisedCommand>,
}

impl SupervisorState {
    /// Supervises until the command has ended and the session is saved. Returns the exit code.
    fn run(mut self) -> Option<u8> {
        let mut grace_watch = None;
        loop {
            let server_has_stopped = self.flags.has_stopped.load(Ordering::Relaxed);
            if let Some(signal) = self.pending.take() {
                self.handle_signal(signal);
            }
            self.poll_command(server_has_stopped);

            // After a signal, the server keeps running until the command has ended.
            if self.command.is_none()
                && let Some((signal, _)) = self.first_signal
            {
                self.flags.should_stop.store(true, Ordering::Relaxed);
                self.exit_code = Some(signal.exit_code());

                // The server cannot be interrupted during SIM RESET or a long-running command, so
                // exit once the grace period has expired.
                let waited = grace_watch.get_or_insert_with(Stopwatch::start).elapsed();
                if !server_has_stopped && waited > GRACE_PERIOD {
                    signal.exit_after_grace_period();
                }
            }

            if self.command.is_none() && self.flags.is_saved.load(Ordering::Relaxed) {
                return self.exit_code;
            }
            thread::park_timeout(POLL_INTERVAL);
        }
    }

    /// Forwards the first signal. A later one kills the command or, if that is gone, this process.
    fn handle_signal(&mut self, signal: Signal) {
        let Some((_, since_first)) = self.first_signal else {
            self.first_signal = Some((signal, Stopwatch::start()));
            self.forward(signal);
            return;
        };
        if since_first.elapsed() < SIGNAL_DEBOUNCE {
            return;
        }

        if self.command.is_none() {
            signal.exit();
        }
        // Dropping the command kills it.
        self.command = None;
    }

    /// Suspends or terminates the command if that is due, and stops the server once it has exited.
    fn poll_command(&mut self, server_has_stopped: bool) {
        let Some(command) = &mut self.command else { return };
        let must_suspend = self.suspend_requested.swap(false, Ordering::Relaxed);
        if must_suspend {
            command.suspend();
        }
        if server_has_stopped {
            command.terminate(RawSignal::TERM);
        }

        let Some(code) = command.poll() else { return };
        self.command = None;
        // After SIM SHUTDOWN, ignore the command's exit code, because the command was terminated by
        // our own SIGTERM.
        if !server_has_stopped {
            self.exit_code = Some(code);
        }
        self.flags.should_stop.store(true, Ordering::Relaxed);
    }

    fn forward(&mut self, signal: Signal) {
        self.flags.should_cancel_wait.store(true, Ordering::Relaxed);
        if let Some(command) = &mut self.command
            && let Some(signal) = RawSignal::from_named_raw(signal.number())
        {
            command.terminate(signal);
        }
    }
}
