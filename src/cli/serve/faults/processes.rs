//! Runs each fault in a process of its own. A process can supervise only one command, because it
//! adopts all of that command's orphans.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal as RawSignal, kill_process};

use crate::cli::error::{CliError, CliResult, os_message};
use crate::cli::output::create_log;
use crate::cli::serve::faults::run_file;
use crate::cli::serve::supervisor::PendingSignal;
use crate::cli::signal::Signal;
use sim_analysis::traffic::{FaultMeasurement, FaultName, FinishedFaultRun};
use sim_core::SharedSort;
use sim_runner::Stopwatch;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The settings that all runs share.
#[derive(Debug)]
pub(super) struct FaultProcesses<'a> {
    pub(super) directory: &'a Path,
    pub(super) jobs: usize,
    /// True if `--port 0` must be added to the arguments.
    pub(super) picks_ports: bool,
}

/// The reason why not all runs were completed.
#[derive(Debug)]
pub(super) enum FaultAbort {
    Signalled(Signal),
    /// A process ended without a measurement. Contains its output.
    ChildFailed(FaultName, String),
}

/// A running child. Dropping it closes `_liveness_pipe`, which makes the child end its command and exit.
struct FaultProcess {
    fault: FaultName,
    child: Child,
    _liveness_pipe: Option<ChildStdin>,
    started: Stopwatch,
}

impl FaultProcess {
    fn has_ended(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None))
    }
}

impl FaultProcesses<'_> {
    /// Runs the faults, and returns the results in the same order.
    ///
    /// The outer error means that a process could not be started. The inner one means that a signal
    /// or a broken run has aborted the others.
    pub(super) fn run(
        &self,
        faults: &[FaultName],
    ) -> CliResult<Result<Vec<FinishedFaultRun>, FaultAbort>> {
        let pending_signal = PendingSignal::register();
        let mut waiting = faults.iter();
        let mut running = Vec::new();
        let mut finished = Vec::new();
        // After an abort, no more runs start, but the loop still waits for the running ones.
        let mut abort = None;

        loop {
            if let Some(signal) = pending_signal.take() {
                signal_all(&running, RawSignal::from_named_raw(signal.number()));
                abort.get_or_insert(FaultAbort::Signalled(signal));
            }

            while abort.is_none() && running.len() < self.jobs {
                let Some(&fault) = waiting.next() else { break };
                running.push(self.spawn(fault).map_err(spawn_error)?);
            }
            if running.is_empty() {
                break;
            }

            thread::sleep(POLL_INTERVAL);
            let ended: Vec<_> = running.extract_if(.., FaultProcess::has_ended).collect();
            for process in ended {
                match self.collect(process) {
                    Ok(run) => finished.push(run),
                    Err(failure) if abort.is_none() => {
                        signal_all(&running, Some(RawSignal::TERM));
                        abort = Some(failure);
                    }
                    // Only the first reason to abort is reported.
                    Err(_) => {}
                }
            }
        }

        if let Some(abort) = abort {
            return Ok(Err(abort));
        }
        finished.shared_sort_by_key(|run| run.fault);
        Ok(Ok(finished))
    }

    /// Starts this program again with the same arguments, plus the ones that select the fault.
    fn spawn(&self, fault: FaultName) -> io::Result<FaultProcess> {
        let words: Vec<OsString> = std::env::args_os().skip(1).collect();
        let separator = words.iter().position(|word| word == "--").unwrap_or(words.len());
        let (options, command) = words.split_at(separator);
        let mut directory = OsString::from("--run-directory=");
        directory.push(self.directory);

        let log = create_log(&run_file(fault, self.directory, "log"))?;
        let mut child = Command::new(std::env::current_exe()?)
            .args(options)
            .args(self.picks_ports.then_some("--port=0"))
            .arg(format!("--run-fault={}", fault.name()))
            .arg(directory)
            .args(command)
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            // Ctrl-C must reach the child only once, through this process.
            .process_group(0)
            .spawn()?;

        // The child exits when its standard input is closed.
        let liveness_pipe = child.stdin.take();
        Ok(FaultProcess {
            fault,
            child,
            _liveness_pipe: liveness_pipe,
            started: Stopwatch::start(),
        })
    }

    /// Reads the measurement and the exit code of a process that has ended.
    fn collect(&self, mut process: FaultProcess) -> Result<FinishedFaultRun, FaultAbort> {
        let fault = process.fault;
        let path = run_file(fault, self.directory, "json");
        let json = fs::read(&path).unwrap_or_default();
        let _ = fs::remove_file(&path);

        let measured = serde_json::from_slice::<FaultMeasurement>(&json);
        let code = process.child.wait().ok().and_then(|status| status.code());
        let (Ok(measured), Some(code)) = (measured, code) else {
            let log = fs::read(run_file(fault, self.directory, "log")).unwrap_or_default();
            return Err(FaultAbort::ChildFailed(fault, String::from_utf8_lossy(&log).into_owned()));
        };

        let exit_code = if measured.was_stopped { None } else { Some(code) };
        Ok(FinishedFaultRun { fault, exit_code, elapsed: process.started.elapsed(), measured })
    }
}

fn signal_all(running: &[FaultProcess], signal: Option<RawSignal>) {
    for process in running {
        let _ = kill_process(Pid::from_child(&process.child), signal.unwrap_or(RawSignal::TERM));
    }
}

fn spawn_error(error: io::Error) -> CliError {
    CliError::usage(format!("cannot start a run: {}", os_message(&error)), "try `--jobs 1`")
}
