//! Starts a program with the library preloaded, and exchanges records with it.

use std::fs::File;
use std::io::Write as _;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Resource, Rlimit, getpgid, prlimit, test_kill_process_group};

use crate::process::group::GuardedGroup;
use crate::process::lockstep::affinity::{ServerCpu, release_thread};
use crate::process::lockstep::channel::{ChannelClosed, PipeChannel};
use crate::process::lockstep::environment::reset_environment;
use crate::process::lockstep::host::NoAslrGuard;
use crate::process::lockstep::memory_file::{memory_file, shared_path};
use crate::process::lockstep::protocol::{DriverRecord, NodeRecord, RECEIVE_WINDOW};
use crate::process::lockstep::watchdog::{Watchdog, has_live_members};
use crate::process::lockstep::{HostProblem, LockstepError};
use crate::process::server::LOG_FILE;
use crate::process::{RealServerError, command_in_directory};
use sim_core::Time;
use sim_engine::Fingerprint;

const LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/preload.so"));
pub(super) const LIBRARY_FILE: &str = "preload.so";
/// How long to wait for killed processes to disappear.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);
const EXIT_POLL_INTERVAL: Duration = Duration::from_micros(500);

/// Writes the embedded library to a file.
pub(super) fn install_library() -> Result<File, LockstepError> {
    if LIBRARY.is_empty() {
        return Err(LockstepError::NoLibrary);
    }
    let mut file = memory_file(LIBRARY_FILE)?;
    file.write_all(LIBRARY).map_err(RealServerError::system_call("write the preloaded library"))?;
    Ok(file)
}

/// A running program. Dropping it kills the program and its descendants.
#[derive(Debug)]
pub(super) struct PreloadedProcess {
    program: PathBuf,
    /// Each process has its own group, so that a kill also reaches forked children, and a server
    /// that a wrapper script started without `exec`.
    group: GuardedGroup,
    child: Child,
    /// The ID of the server, which is not the child if a wrapper script does not use `exec`.
    server_pid: u32,
    cpu: ServerCpu,
    channel: PipeChannel,
    /// The standard output and standard error.
    output: File,
    /// The records that the library has not sent. `None` once it has been read, after the server's exit.
    unsent_records: Option<File>,
    /// The bytes in `start..end` have been received but not parsed.
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    /// The virtual time of the current turn, for error messages.
    turn_started_at: Time,
    watchdog: Watchdog,
    is_debugged: bool,
    /// True for a gcov build, until it hangs or exits.
    can_write_coverage: bool,
}

impl PreloadedProcess {
    /// Starts a program in `directory`. The library recognises the server by its first argument.
    pub(super) fn spawn(
        program: &Path,
        arguments: &[String],
        library: &Path,
        directory: &Path,
        now: Time,
    ) -> Result<PreloadedProcess, RealServerError> {
        let cannot_run = RealServerError::cannot_run(program);

        let (channel, remote) = PipeChannel::new()?;
        let output = memory_file("output")?;
        let unsent = memory_file("unsent")?;

        let mut command = command_in_directory(directory, program).map_err(cannot_run)?;
        reset_environment(&mut command);
        command
            .args(arguments)
            .env("LD_PRELOAD", library)
            .env("SIM_FIRST_ARGUMENT", &arguments[0])
            .env("SIM_LOG", LOG_FILE)
            .env("SIM_OUTPUT", shared_path(&unsent)?)
            .env("SIM_REPLIES", remote.replies)
            .stdin(remote.requests)
            .stdout(output.try_clone().map_err(cannot_run)?)
            .stderr(output.try_clone().map_err(cannot_run)?);

        let group = GuardedGroup::without_directory()?;
        // Most runs are repeatable even with random addresses, so a failure is not an error.
        let _addresses = NoAslrGuard::enable();
        let cpu = ServerCpu::for_new_server();
        let child =
            group.spawn(&mut command).inspect_err(|_| release_thread()).map_err(cannot_run)?;
        Ok(PreloadedProcess {
            program: program.to_owned(),
            group,
            server_pid: child.id(),
            child,
            cpu,
            channel,
            output,
            unsent_records: Some(unsent),
            buffer: vec![0; 4 * RECEIVE_WINDOW],
            start: 0,
            end: 0,
            turn_started_at: now,
            watchdog: Watchdog::new(),
            is_debugged: false,
            can_write_coverage: false,
        })
    }

    pub(super) fn pid(&self) -> u32 {
        self.server_pid
    }

    /// Returns the standard output and standard error so far.
    pub(super) fn output(&self) -> Result<Vec<u8>, RealServerError> {
        let failed = |error| RealServerError::system_call("read a server's output")(error);
        let mut bytes = vec![0; self.output.metadata().map_err(failed)?.len() as usize];
        self.output.read_exact_at(&mut bytes, 0).map_err(failed)?;
        Ok(bytes)
    }

    /// Limits the size of the files that the program writes, if the kernel allows it.
    pub(super) fn limit_file_size(&self, bytes: u64) {
        let limit = Rlimit { current: Some(bytes), maximum: Some(bytes) };
        let _ = prlimit(Some(Pid::from_child(&self.child)), Resource::Fsize, limit);
    }

    /// Lets a debugger attach, and disables the watchdog. This does not start a turn.
    pub(super) fn allow_debugger(&mut self) -> Result<(), LockstepError> {
        self.is_debugged = true;
        let mut record = Vec::new();
        DriverRecord::AllowDebugger.write(&mut record);
        self.begin_turn(self.turn_started_at, &record)
    }

    /// Waits until the library has connected and is ready for its first turn. Returns false if the
    /// program exits without loading the library.
    pub(super) fn handshake(&mut self, library: &Path) -> Result<bool, LockstepError> {
        let mut discarded = Fingerprint::default();
        let first = self.receive(&mut discarded)?;
        let second = self.receive(&mut discarded)?;
        match (first, second) {
            (Some(NodeRecord::Hello { pid, has_coverage }), Some(NodeRecord::Wait { .. })) => {
                self.server_pid = pid;
                self.can_write_coverage = has_coverage;
            }
            (None, _) => {
                self.exit_status()?;
                let output = self.output()?;
                return match HostProblem::from_startup_output(
                    &String::from_utf8_lossy(&output),
                    library,
                ) {
                    Some(problem) => Err(problem.into()),
                    None => Ok(false),
                };
            }
            _ => return Err(self.protocol_error()),
        }

        // In another process group, the server could outlive the run.
        let group = Pid::from_raw(self.server_pid as i32).and_then(|pid| getpgid(Some(pid)).ok());
        if group != Some(self.group.id()) {
            return Err(LockstepError::LeftProcessGroup(self.program.clone()));
        }
        Ok(true)
    }

    /// Sends a batch of records that ends in `Resume`.
    pub(super) fn begin_turn(&mut self, now: Time, mut batch: &[u8]) -> Result<(), LockstepError> {
        self.turn_started_at = now;
        self.watchdog = Watchdog::new();
        self.cpu.follow_driver(self.server_pid);

        while !batch.is_empty() {
            match self.channel.write(batch) {
                Ok(0) => self.check_progress()?,
                Ok(count) => batch = &batch[count..],
                // `receive` reports the exit.
                Err(ChannelClosed) => break,
            }
        }
        Ok(())
    }

    /// Returns the next record and adds it to the fingerprint. Returns `None` once the server has
    /// exited.
    pub(super) fn receive(
        &mut self,
        fingerprint: &mut Fingerprint,
    ) -> Result<Option<NodeRecord>, LockstepError> {
        loop {
            let unparsed = &self.buffer[self.start..self.end];
            let parsed = NodeRecord::parse(unparsed).map_err(|_| self.protocol_error())?;
            if let Some((record, length)) = parsed {
                // Inode numbers differ between runs, and peeks also advance the event loop.
                let is_repeatable =
                    !matches!(record, NodeRecord::Sync(_) | NodeRecord::EventLoop(_));
                if is_repeatable {
                    fingerprint.mix_bytes(&unparsed[..length]);
                }
                self.start += length;
                return Ok(Some(record));
            }

            // A node can also spin while it produces records, so output is no sign of progress.
            self.check_progress()?;
            let may_have_more = self.fill_buffer();
            if !may_have_more {
                return Ok(None);
            }
        }
    }

    /// Reads the bytes that arrive within one sample interval. Returns false once the server has
    /// exited and all its records have been read.
    fn fill_buffer(&mut self) -> bool {
        // Make room by moving the unparsed bytes to the front.
        self.buffer.copy_within(self.start..self.end, 0);
        self.end -= self.start;
        self.start = 0;

        match self.channel.read(&mut self.buffer[self.end..]) {
            Ok(0) => {}
            Ok(count) => {
                self.end += count;
                self.watchdog.note_output();
            }
            Err(ChannelClosed) => {
                self.can_write_coverage = false;
                // The server has exited. The records that it had not sent yet are in a file.
                let Some(file) = self.unsent_records.take() else { return false };
                let Some(records) = read_unsent(&file) else { return false };
                self.buffer.splice(self.end..self.end, records.iter().copied());
                self.end += records.len();
            }
        }
        true
    }

    /// Waits for the exit status after `receive` has returned `None`.
    pub(super) fn exit_status(&mut self) -> Result<ExitStatus, LockstepError> {
        loop {
            let status =
                self.child.try_wait().map_err(RealServerError::system_call("wait for a server"))?;
            if let Some(status) = status {
                return match HostProblem::from_exit(status) {
                    Some(problem) => Err(problem.into()),
                    None => Ok(status),
                };
            }
            self.check_progress()?;
            thread::sleep(EXIT_POLL_INTERVAL);
        }
    }

    pub(super) fn protocol_error(&self) -> LockstepError {
        LockstepError::Protocol(self.program.clone())
    }

    fn check_progress(&mut self) -> Result<(), LockstepError> {
        if self.is_debugged {
            return Ok(());
        }
        let Err(hang) = self.watchdog.check(self.group.id()) else { return Ok(()) };
        self.can_write_coverage = false;
        Err(LockstepError::Hung { program: self.program.clone(), at: self.turn_started_at, hang })
    }

    /// Lets the library write the coverage counters, and waits until the server has exited.
    fn write_coverage(&mut self) -> Result<(), LockstepError> {
        let mut record = Vec::new();
        DriverRecord::Quit.write(&mut record);
        self.begin_turn(self.turn_started_at, &record)?;
        while self.receive(&mut Fingerprint::default())?.is_some() {}
        Ok(())
    }
}

/// Reads `struct output`, which is a length followed by records.
fn read_unsent(file: &File) -> Option<Vec<u8>> {
    let mut length = [0; 8];
    file.read_exact_at(&mut length, 0).ok()?;
    let mut records = vec![0; u64::from_ne_bytes(length).min(4 * RECEIVE_WINDOW as u64) as usize];
    file.read_exact_at(&mut records, length.len() as u64).ok()?;
    Some(records)
}

impl Drop for PreloadedProcess {
    fn drop(&mut self) {
        if self.can_write_coverage {
            let _ = self.write_coverage();
        }
        release_thread();

        self.group.kill();
        // The program may have left the group.
        let _ = self.child.kill();
        let _ = self.child.wait();
        // Scanning /proc is slow, and is only needed if the server had children.
        if test_kill_process_group(self.group.id()).is_err() {
            return;
        }
        // A restarted server must find nodes.conf unlocked, however slowly the kernel cleans up.
        let begin = Instant::now();
        while has_live_members(self.group.id()) && begin.elapsed() < KILL_TIMEOUT {
            thread::sleep(EXIT_POLL_INTERVAL);
        }
    }
}
