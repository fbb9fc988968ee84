//! Runs each fault in a process of its own. A process can supervise only one command, because it
//! adopts all of that command's orphans.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal as RawSignal, kill_process};
use signal_hook::flag;

use crate::cli::args::FaultName;
use crate::cli::error::{CliError, CliResult, os_message};
use crate::cli::output::create_log;
use crate::cli::progress::Stopwatch;
use crate::cli::serve::faults::measurement::FaultMeasurement;
use crate::cli::serve::faults::verdict::FinishedFaultRun;
use crate::cli::signal::Signal;
use sim_servers::real::child::is_ignored;

const TICK: Duration = Duration::from_millis(20);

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
    Broken(FaultName, String),
}

/// A running child. Dropping it closes `_lifeline`, which makes the child end its command and exit.
struct FaultProcess {
    fault: FaultName,
    child: Child,
    _lifeline: Option<ChildStdin>,
    started: Stopwatch,
}

impl FaultProcesses<'_> {
    /// Runs the faults, and returns the results in the same order.
    pub(super) fn run(
        &self,
        faults: &[FaultName],
    ) -> CliResult<Result<Vec<FinishedFaultRun>, FaultAbort>> {
        let pending = Arc::new(AtomicUsize::new(0));
        let hang_up = (is_ignored(RawSignal::HUP) == Some(false)).then_some(RawSignal::HUP);
        for signal in [RawSignal::INT, RawSignal::TERM].into_iter().chain(hang_up) {
            // If registration fails, the signal kills this process, and the children follow.
            let _ =
                flag::register_usize(signal.as_raw(), pending.clone(), signal.as_raw() as usize);
        }
        let (mut waiting, mut running) = (faults.iter(), Vec::<FaultProcess>::new());
        let (mut finished, mut abort) = (Vec::new(), None);
        loop {
            if let Some(signal) = Signal::from_number(pending.swap(0, Ordering::Relaxed)) {
                signal_all(&running, RawSignal::from_named_raw(signal.number()));
                abort.get_or_insert(FaultAbort::Signalled(signal));
            }
            while abort.is_none()
                && running.len() < self.jobs
                && let Some(&fault) = waiting.next()
            {
                running.push(self.spawn(fault).map_err(cannot_run)?);
            }
            if running.is_empty() {
                finished.sort_by_key(|run: &FinishedFaultRun| run.fault);
                return Ok(abort.map_or(Ok(finished), Err));
            }
            thread::sleep(TICK);
            let has_ended =
                |process: &mut FaultProcess| !matches!(process.child.try_wait(), Ok(None));
            for process in running.extract_if(.., has_ended).collect::<Vec<_>>() {
                match self.collect(process) {
                    Ok(run) => finished.push(run),
                    Err(broken) if abort.is_none() => {
                        signal_all(&running, Some(RawSignal::TERM));
                        abort = Some(broken);
                    }
                    Err(_) => {}
                }
            }
        }
    }

    /// Starts this program again with the same arguments, plus the ones that select the fault.
    fn spawn(&self, fault: FaultName) -> io::Result<FaultProcess> {
        let words: Vec<OsString> = std::env::args_os().skip(1).collect();
        let (options, command) = words.split_at(words.iter().take_while(|it| *it != "--").count());
        let log = create_log(&fault.file(self.directory, "log"))?;
        let mut directory = OsString::from("--run-directory=");
        directory.push(self.directory);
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
        let lifeline = child.stdin.take();
        Ok(FaultProcess { fault, child, _lifeline: lifeline, started: Stopwatch::start() })
    }

    fn collect(&self, mut process: FaultProcess) -> Result<FinishedFaultRun, FaultAbort> {
        let (fault, path) = (process.fault, process.fault.file(self.directory, "json"));
        let measured = fs::read(&path).ok();
        let measured =
            measured.and_then(|json| serde_json::from_slice::<FaultMeasurement>(&json).ok());
        let _ = fs::remove_file(&path);
        let code = process.child.wait().ok().and_then(|status| status.code());
        let (Some(measured), Some(code)) = (measured, code) else {
            let log = fs::read(fault.file(self.directory, "log")).unwrap_or_default();
            return Err(FaultAbort::Broken(fault, String::from_utf8_lossy(&log).into_owned()));
        };
        let exit_code = (!measured.was_stopped).then_some(code);
        Ok(FinishedFaultRun { fault, exit_code, elapsed: process.started.elapsed(), measured })
    }
}

fn signal_all(running: &[FaultProcess], signal: Option<RawSignal>) {
    for process in running {
        let _ = kill_process(Pid::from_child(&process.child), signal.unwrap_or(RawSignal::TERM));
    }
}

fn cannot_run(error: io::Error) -> CliError {
    CliError::usage(format!("cannot start a run: {}", os_message(&error)), "try `--jobs 1`")
}
