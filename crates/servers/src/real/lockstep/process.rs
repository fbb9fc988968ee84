//! Starts a program with the library preloaded, and exchanges records with it.

use std::fs::{self, File};
use std::io::{ErrorKind, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt as _;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::personality::{self, Persona};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, Resource, Rlimit, getpgid, prlimit, test_kill_process_group};

use crate::real::group::GuardedGroup;
use crate::real::lockstep::LockstepError;
use crate::real::lockstep::protocol::{DriverRecord, NodeRecord, WINDOW};
use crate::real::lockstep::watchdog::{SAMPLE_INTERVAL, Watchdog, has_live_members};
use crate::real::server::OUTPUT_FILE;
use crate::real::{RealError, command_in};
use sim_engine::world::fingerprint::Fingerprint;
use sim_store::time::Time;

const LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/preload.so"));
pub(super) const LIBRARY_FILE: &str = "preload.so";
/// The file in which the library collects the records that it has not sent yet.
pub(super) const UNSENT_FILE: &str = "unsent.bin";
/// How long to wait for killed processes to disappear.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);
const EXIT_POLL_INTERVAL: Duration = Duration::from_micros(500);

/// Writes the embedded library to a directory and returns its path.
pub(super) fn install_library(directory: &Path) -> Result<PathBuf, LockstepError> {
    if LIBRARY.is_empty() {
        return Err(LockstepError::NoLibrary);
    }
    let path = directory.join(LIBRARY_FILE);
    fs::write(&path, LIBRARY).map_err(RealError::refused(format!("write {}", path.display())))?;
    Ok(path)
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
    channel: UnixStream,
    /// `None` once it has been read, after the server's exit.
    unsent: Option<File>,
    /// The bytes in `start..end` have been received but not parsed.
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    /// The virtual time of the current turn, for error messages.
    turn_began: Time,
    watchdog: Watchdog,
    is_debugged: bool,
    /// True for a gcov build, unless it hangs.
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
    ) -> Result<PreloadedProcess, RealError> {
        let cannot_run = RealError::cannot_run(program);

        // The library exchanges records with the driver over the program's standard input.
        let (channel, remote_end) = UnixStream::pair().map_err(cannot_run)?;
        channel.set_write_timeout(Some(SAMPLE_INTERVAL)).map_err(cannot_run)?;

        let output = File::create(directory.join(OUTPUT_FILE)).map_err(cannot_run)?;
        // The records that the library has not sent when the server exits are read from this file.
        let unsent_path = directory.join(UNSENT_FILE);
        // A new file is cheaper than a truncated one, which ext4 flushes when it is closed.
        let _ = fs::remove_file(&unsent_path);
        let unsent = File::create_new(&unsent_path).map_err(cannot_run)?;

        let mut command = command_in(directory, program).map_err(cannot_run)?;
        reset_environment(&mut command);
        command
            .args(arguments)
            .env("LD_PRELOAD", library)
            .env("SIM_FIRST_ARGUMENT", &arguments[0])
            .env("SIM_OUTPUT", unsent_path)
            .stdin(OwnedFd::from(remote_end))
            .stderr(output.try_clone().map_err(cannot_run)?)
            .stdout(output);

        let group = GuardedGroup::without_directory()?;
        let child = with_fixed_addresses(|| group.spawn(&mut command)).map_err(cannot_run)?;
        Ok(PreloadedProcess {
            program: program.to_owned(),
            group,
            server_pid: child.id(),
            child,
            channel,
            unsent: Some(unsent),
            buffer: vec![0; 4 * WINDOW],
            start: 0,
            end: 0,
            turn_began: now,
            watchdog: Watchdog::new(),
            is_debugged: false,
            can_write_coverage: false,
        })
    }

    pub(super) fn pid(&self) -> u32 {
        self.server_pid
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
        DriverRecord::Debugger.write(&mut record);
        self.begin_turn(self.turn_began, &record)
    }

    /// Waits until the library has connected and is ready for its first turn. Returns false if the
    /// program exits without loading the library.
    pub(super) fn handshake(&mut self) -> Result<bool, LockstepError> {
        let mut discarded = Fingerprint::default();
        let first = self.receive(&mut discarded)?;
        let second = self.receive(&mut discarded)?;
        match (first, second) {
            (Some(NodeRecord::Hello { pid, has_coverage }), Some(NodeRecord::Wait { .. })) => {
                self.server_pid = pid;
                self.can_write_coverage = has_coverage;
            }
            (None, _) => return Ok(false),
            _ => return Err(self.protocol_error()),
        }

        // In another process group, the server could outlive the run.
        let group = Pid::from_raw(self.server_pid as i32).and_then(|pid| getpgid(Some(pid)).ok());
        if group != Some(self.group.id()) {
            return Err(LockstepError::LeftGroup(self.program.clone()));
        }
        Ok(true)
    }

    /// Sends a batch of records that ends in `Resume`.
    pub(super) fn begin_turn(&mut self, now: Time, mut batch: &[u8]) -> Result<(), LockstepError> {
        self.turn_began = now;
        self.watchdog = Watchdog::new();

        while !batch.is_empty() {
            match self.channel.write(batch).map_err(|error| error.kind()) {
                Ok(count) => batch = &batch[count..],
                Err(ErrorKind::Interrupted) => {}
                Err(ErrorKind::WouldBlock) => self.check_progress()?,
                // The process has died, which `receive` reports.
                Err(_) => break,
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
                    fingerprint.absorb_bytes(&unparsed[..length]);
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

        let is_readable = self.await_input();
        if !is_readable {
            return true;
        }
        match self.channel.read(&mut self.buffer[self.end..]).map_err(|error| error.kind()) {
            Ok(count @ 1..) => self.end += count,
            Err(ErrorKind::Interrupted | ErrorKind::WouldBlock) => {}
            Ok(0) | Err(_) => {
                // The server has exited. The records that it had not sent yet are in a file.
                let Some(file) = self.unsent.take() else { return false };
                let Some(records) = read_unsent(&file) else { return false };
                self.buffer.splice(self.end..self.end, records.iter().copied());
                self.end += records.len();
            }
        }
        true
    }

    /// Waits for at most one sample interval. A blocked `read` would also be woken when the server
    /// consumes its input, which doubles the number of context switches.
    fn await_input(&self) -> bool {
        let timeout = Timespec::try_from(SAMPLE_INTERVAL).unwrap_or_default();
        poll(&mut [PollFd::new(&self.channel, PollFlags::IN)], Some(&timeout)) == Ok(1)
    }

    /// Waits for the exit status after `receive` has returned `None`.
    pub(super) fn exit_status(&mut self) -> Result<ExitStatus, LockstepError> {
        loop {
            let status = self.child.try_wait().map_err(RealError::refused("wait for a server"))?;
            if let Some(status) = status {
                return Ok(status);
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
        Err(LockstepError::Hung { program: self.program.clone(), at: self.turn_began, hang })
    }

    /// Lets the library write the coverage counters, and waits until the server has exited.
    fn write_coverage(&mut self) -> Result<(), LockstepError> {
        let mut record = Vec::new();
        DriverRecord::Quit.write(&mut record);
        self.begin_turn(self.turn_began, &record)?;
        while self.receive(&mut Fingerprint::default())?.is_some() {}
        Ok(())
    }
}

/// Removes all variables that are not needed to find the server, because they are hidden inputs.
fn reset_environment(command: &mut Command) {
    command.env_clear().env("TZ", "UTC");
    for name in ["PATH", "LD_LIBRARY_PATH", "GCOV_PREFIX", "GCOV_PREFIX_STRIP"] {
        if let Some(value) = std::env::var_os(name) {
            command.env(name, value);
        }
    }
}

/// Disables address randomisation for the processes that `spawn` starts, so that behaviour that
/// depends on pointer values is repeatable. Some containers forbid this.
fn with_fixed_addresses<T>(spawn: impl FnOnce() -> T) -> T {
    // The setting belongs to the calling thread, and children inherit it.
    let previous =
        personality::get().and_then(|flags| personality::set(flags | Persona::ADDR_NO_RANDOMIZE));
    let result = spawn();
    if let Ok(flags) = previous {
        let _ = personality::set(flags);
    }
    result
}

/// Reads `struct output`, which is a length followed by records.
fn read_unsent(file: &File) -> Option<Vec<u8>> {
    let mut length = [0; 8];
    file.read_exact_at(&mut length, 0).ok()?;
    let mut records = vec![0; u64::from_ne_bytes(length).min(4 * WINDOW as u64) as usize];
    file.read_exact_at(&mut records, length.len() as u64).ok()?;
    Some(records)
}

impl Drop for PreloadedProcess {
    fn drop(&mut self) {
        if self.can_write_coverage {
            let _ = self.write_coverage();
        }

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
