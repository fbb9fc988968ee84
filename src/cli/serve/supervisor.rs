//! Handles signals and supervises the command after `--`. This runs on its own thread, so that it
//! keeps working while the server's loop is busy.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use rustix::process::Signal as RawSignal;
use signal_hook::flag;

use crate::cli::progress::Stopwatch;
use crate::cli::signal::{GRACE_PERIOD, Signal};
use crate::live::ServeControl;
use sim_servers::real::RealError;
use sim_servers::real::child::{SupervisedCommand, is_ignored};

const TICK: Duration = Duration::from_millis(10);
/// Signals that arrive within this interval are treated as one signal, because `timeout` signals
/// both its child and its process group.
const REPEAT: Duration = Duration::from_millis(500);

/// The handle of the supervising thread.
pub(super) struct Supervisor {
    flags: Arc<SupervisorFlags>,
    thread: JoinHandle<Option<u8>>,
}

#[derive(Default)]
struct SupervisorFlags {
    /// Set by the supervisor when a signal arrives, to cancel a running wait.
    cancels_wait: AtomicBool,
    /// Set by the supervisor to stop the server.
    stops: AtomicBool,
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
    ) -> Result<Supervisor, RealError> {
        let (pending, suspends) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicBool::new(false)));
        let hang_up = (is_ignored(RawSignal::HUP) == Some(false)).then_some(RawSignal::HUP);
        for signal in [RawSignal::INT, RawSignal::TERM].into_iter().chain(hang_up) {
            // If registration fails, the signal kills this process, and the process group guard
            // then kills the command.
            let _ =
                flag::register_usize(signal.as_raw(), pending.clone(), signal.as_raw() as usize);
        }
        if command.is_some() && is_ignored(RawSignal::TSTP) != Some(true) {
            let _ = flag::register(RawSignal::TSTP.as_raw(), suspends.clone());
        }
        announce();
        let command =
            command.map(|mut command| SupervisedCommand::spawn(&mut command)).transpose()?;
        let flags = Arc::new(SupervisorFlags::default());
        let supervision = Supervision { flags: flags.clone(), pending, suspends, command };
        Ok(Supervisor { flags, thread: thread::spawn(move || supervision.run()) })
    }

    /// Returns whether the server's loop should continue, cancel a wait or stop.
    pub(super) fn control(&self) -> ServeControl {
        if self.flags.stops.load(Ordering::Relaxed) {
            ServeControl::Stop
        } else if self.flags.cancels_wait.swap(false, Ordering::Relaxed) {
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

struct Supervision {
    flags: Arc<SupervisorFlags>,
    /// The number of the signal received since the last tick, or 0.
    pending: Arc<AtomicUsize>,
    suspends: Arc<AtomicBool>,
    command: Option<SupervisedCommand>,
}

impl Supervision {
    fn run(mut self) -> Option<u8> {
        let mut first: Option<(Signal, Stopwatch)> = None;
        let (mut exit_code, mut stopping) = (None, None);
        loop {
            let has_stopped = self.flags.has_stopped.load(Ordering::Relaxed);
            if let Some(signal) = Signal::from_number(self.pending.swap(0, Ordering::Relaxed)) {
                match &first {
                    None => {
                        first = Some((signal, Stopwatch::start()));
                        self.forward(signal);
                    }
                    Some((_, since)) if since.elapsed() < REPEAT => {}
                    // Dropping the command kills it.
                    Some(_) if self.command.take().is_some() => {}
                    Some(_) => signal.exit(),
                }
            }
            if let Some(command) = &mut self.command {
                if self.suspends.swap(false, Ordering::Relaxed) {
                    command.suspend();
                }
                if has_stopped {
                    command.terminate(RawSignal::TERM);
                }
                if let Some(code) = command.poll() {
                    self.command = None;
                    // After SIM SHUTDOWN, ignore the command's exit code, because the command was
                    // terminated by our own SIGTERM.
                    exit_code = Some(code).filter(|_| !has_stopped);
                    self.flags.stops.store(true, Ordering::Relaxed);
                }
            }
            if let (None, Some((signal, _))) = (&self.command, &first) {
                self.flags.stops.store(true, Ordering::Relaxed);
                exit_code = Some(signal.exit_code());
                // The server cannot be interrupted during SIM RESET or a long-running command, so
                // exit once the grace period has expired.
                if !has_stopped
                    && stopping.get_or_insert_with(Stopwatch::start).elapsed() > GRACE_PERIOD
                {
                    signal.give_up();
                }
            }
            if self.command.is_none() && self.flags.is_saved.load(Ordering::Relaxed) {
                return exit_code;
            }
            thread::park_timeout(TICK);
        }
    }

    fn forward(&mut self, signal: Signal) {
        self.flags.cancels_wait.store(true, Ordering::Relaxed);
        if let (Some(command), Some(signal)) =
            (&mut self.command, RawSignal::from_named_raw(signal.number()))
        {
            command.terminate(signal);
        }
    }
}
