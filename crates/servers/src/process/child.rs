//! Runs a user's command as a child process, and ensures that its descendants do not outlive this
//! process.
//!
//! The command runs in a `GuardedGroup`. This ensures that a signal reaches each of its processes
//! exactly once, and that they are killed even if this process is killed. On Linux, this process
//! also acts as a subreaper, so it can find daemons that have left the group.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::process::Command;
use std::time::{Duration, Instant};

use nix::sys::signal::{SigSet, SigmaskHow};
use rustix::process::{self, Pid, Signal, WaitOptions, WaitStatus};
use rustix::termios::{tcgetpgrp, tcsetpgrp};

use crate::process::group::GuardedGroup;
use crate::process::{POLL_INTERVAL, RealServerError};

/// The grace period between forwarding a signal and sending SIGKILL.
const GRACE_PERIOD: Duration = Duration::from_secs(10);
/// The grace period between SIGTERM and SIGKILL for processes that outlive the command.
const ORPHAN_GRACE_PERIOD: Duration = Duration::from_secs(2);
/// Shells report death by a signal as 128 plus the signal number.
const SIGNAL_EXIT_CODE_BASE: i32 = 128;

/// A running command. This type reaps every child of the current process, so no other code may wait
/// for a child while the command is running.
#[derive(Debug)]
pub struct SupervisedCommand {
    /// The command's process group, or `None` once it has been killed.
    group: Option<GuardedGroup>,
    pid: Pid,
    exit_code: Option<u8>,
    /// Unrelated child processes: the guard process and any children inherited through `exec`.
    unrelated_children: BTreeSet<i32>,
    /// The termination signal that was sent, and the deadline for SIGKILL.
    termination: Option<(Signal, Instant)>,
    /// The processes outside the group that have already been sent the termination signal.
    signalled: BTreeSet<i32>,
    terminal: Option<File>,
    /// A process group that is waiting to be moved to the foreground.
    wants_terminal: Option<Pid>,
    has_terminal: bool,
}

impl SupervisedCommand {
    /// Starts a command in a process group of its own, so that its descendants can be ended too.
    ///
    /// # Errors
    /// Fails if the program cannot be run.
    pub fn spawn(command: &mut Command) -> Result<SupervisedCommand, RealServerError> {
        // If this call fails, processes that leave the group are not cleaned up.
        #[cfg(target_os = "linux")]
        let _ = process::set_child_subreaper(Some(process::getpid()));

        let group = GuardedGroup::without_directory()?;
        let mut supervised = SupervisedCommand {
            // A placeholder until the command has started.
            pid: group.id(),
            wants_terminal: None,
            group: None,
            exit_code: None,
            unrelated_children: children().into_iter().map(Pid::as_raw_pid).collect(),
            termination: None,
            signalled: BTreeSet::new(),
            terminal: File::open("/dev/tty").ok(),
            has_terminal: false,
        };

        // If SIGTTIN is ignored, as it is within `$(...)`, reading from the terminal would fail
        // instead of stopping the command. In that case, hand over the terminal right away.
        if is_ignored(Signal::TTIN) == Some(true) {
            supervised.wants_terminal = Some(group.id());
            supervised.hand_over_terminal();
        }

        match group.spawn(command) {
            Ok(child) => {
                supervised.pid = Pid::from_child(&child);
                supervised.group = Some(group);
                Ok(supervised)
            }
            Err(cause) => {
                // There is no process for `drop` to wait for.
                supervised.exit_code = Some(1);
                Err(RealServerError::CannotRun { program: command.get_program().into(), cause })
            }
        }
    }

    /// Forwards a signal to the command and its descendants, and starts the grace period.
    pub fn terminate(&mut self, signal: Signal) {
        self.terminate_with_grace(signal, GRACE_PERIOD);
    }

    fn terminate_with_grace(&mut self, signal: Signal, grace: Duration) {
        if self.termination.is_none() {
            self.termination = Some((signal, Instant::now() + grace));
            self.signal_group(signal);
            // A stopped process cannot handle the signal until it is continued.
            self.signal_group(Signal::CONT);
        }
    }

    /// Returns the command's exit code once it and all its descendants have exited. Call this regularly.
    pub fn poll(&mut self) -> Option<u8> {
        self.reap();
        self.hand_over_terminal();

        // Once the command has exited, end the processes that it has left behind.
        if self.exit_code.is_some() {
            self.terminate_with_grace(Signal::TERM, ORPHAN_GRACE_PERIOD);
        }

        // Nothing more is due until termination has been requested.
        let (signal, deadline) = self.termination?;
        let alive = self.live_processes();
        if alive.is_empty() || Instant::now() >= deadline {
            self.kill();
            return Some(self.exit_code.unwrap_or(1));
        }

        // A process that has left the group has missed the signal, so send it there once.
        let group = self.group.as_ref().map(GuardedGroup::id);
        for pid in alive {
            let has_left_group = process::getpgid(Some(pid)).ok() != group;
            if has_left_group && !self.signalled.contains(&pid.as_raw_pid()) {
                self.signalled.insert(pid.as_raw_pid());
                let _ = process::kill_process(pid, signal);
            }
        }
        None
    }

    /// Kills the command and all its descendants.
    fn kill(&mut self) {
        self.reclaim_terminal();
        // Dropping the group kills its members.
        self.group = None;

        // Killing a process reparents its children to the current process, so repeat until there is
        // nothing left to kill. Processes that belong to other users may survive.
        loop {
            self.reap();
            let mut has_killed_any = false;
            for pid in self.live_processes() {
                let result = process::kill_process(pid, Signal::KILL);
                has_killed_any |= result.is_ok();
            }
            if !has_killed_any {
                return;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Handles Ctrl-Z by stopping the command and this process. Returns once both have been
    /// resumed.
    pub fn suspend(&mut self) {
        // Only stop when running under a shell with job control, since nothing else would send
        // SIGCONT.
        if process::getsid(None).ok() != Some(process::getpgrp()) {
            self.signal_group(Signal::TSTP);
            self.reclaim_terminal();
            let _ = nix::sys::signal::raise(nix::sys::signal::SIGSTOP);
        }
        self.signal_group(Signal::CONT);
    }

    fn signal_group(&self, signal: Signal) {
        if let Some(group) = &self.group {
            let _ = process::kill_process_group(group.id(), signal);
        }
    }

    /// Returns the command's process and its orphaned descendants. All of the command's other
    /// processes descend from these.
    fn live_processes(&self) -> Vec<Pid> {
        let mut alive = children();
        alive
            .retain(|pid| *pid != self.pid && !self.unrelated_children.contains(&pid.as_raw_pid()));
        if self.exit_code.is_none() {
            alive.push(self.pid);
        }
        alive
    }

    /// Handles the children that have exited or stopped, without blocking.
    fn reap(&mut self) {
        let options = WaitOptions::NOHANG | WaitOptions::UNTRACED;
        while let Ok(Some((pid, status))) = process::wait(options) {
            match status.stopping_signal().and_then(Signal::from_named_raw) {
                // The child has tried to use the terminal from the background.
                Some(Signal::TTIN | Signal::TTOU) => {
                    self.wants_terminal = process::getpgid(Some(pid)).ok();
                }
                // Only the command received the Ctrl-Z. Stop this process too, because the shell is
                // waiting for it.
                Some(Signal::TSTP) if self.has_terminal => {
                    self.reclaim_terminal();
                    let _ = process::kill_current_process_group(Signal::TSTP);
                }
                None if pid == self.pid => self.exit_code = Some(shell_exit_code(status)),
                _ => {}
            }
        }
    }

    /// Makes the command the foreground job once it tries to use the terminal. Until then, this
    /// process's job keeps the terminal, so a pager or calling script still receives Ctrl-C.
    fn hand_over_terminal(&mut self) {
        let Some(terminal) = &self.terminal else { return };
        let Some(group) = self.wants_terminal else { return };
        let is_foreground = self.has_terminal || tcgetpgrp(terminal) == Ok(process::getpgrp());
        if !is_foreground {
            return;
        }

        let Ok(()) = set_foreground(terminal, group) else { return };
        self.has_terminal = true;
        self.wants_terminal = None;
        let _ = process::kill_process_group(group, Signal::CONT);
    }

    fn reclaim_terminal(&mut self) {
        if self.has_terminal
            && let Some(terminal) = &self.terminal
        {
            // The terminal may have hung up.
            let _ = set_foreground(terminal, process::getpgrp());
        }
        self.has_terminal = false;
    }
}

impl Drop for SupervisedCommand {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Returns the exit code that a shell would report for a process that has ended.
fn shell_exit_code(status: WaitStatus) -> u8 {
    let signal_code = status.terminating_signal().map(|signal| SIGNAL_EXIT_CODE_BASE + signal);
    let code = status.exit_status().or(signal_code);
    code.and_then(|code| code.try_into().ok()).unwrap_or(1)
}

/// Sets the terminal's foreground process group. SIGTTOU is blocked during the call, because it
/// would stop a background process.
fn set_foreground(terminal: &File, group: Pid) -> io::Result<()> {
    let mask = SigSet::from(nix::sys::signal::SIGTTOU).thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
    let result = tcsetpgrp(terminal, group);
    mask.thread_set_mask()?;
    Ok(result?)
}

/// Returns whether this process ignores a signal. For example, SIGHUP is ignored under `nohup`.
/// Returns `None` if Linux's `/proc` is not available.
#[must_use]
pub fn is_ignored(signal: Signal) -> Option<bool> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    let mask = u128::from_str_radix(mask.trim(), 16).ok()?;
    let signal_bit = 1 << (signal.as_raw() - 1);
    Some(mask & signal_bit != 0)
}

/// Returns the children of this process. The list is empty if Linux's `/proc` is not available.
fn children() -> Vec<Pid> {
    listed_children().unwrap_or_else(|_| scan_for_children())
}

/// Reads the kernel's list of children for each thread. Fails without `CONFIG_PROC_CHILDREN`, or if
/// a thread exits meanwhile. The lists can only skip an entry while a child is being reaped, which
/// no other thread does.
fn listed_children() -> io::Result<Vec<Pid>> {
    let mut children = Vec::new();
    for thread in fs::read_dir("/proc/self/task")? {
        let list = fs::read_to_string(thread?.path().join("children"))?;
        children.extend(list.split_whitespace().filter_map(parse_pid));
    }
    Ok(children)
}

/// Finds the children by reading the parent of every process on the machine.
fn scan_for_children() -> Vec<Pid> {
    let Ok(entries) = fs::read_dir("/proc") else { return Vec::new() };
    let this_process = process::getpid();
    entries
        .flatten()
        .filter_map(|entry| parse_pid(entry.file_name().to_str()?))
        .filter(|&pid| parent_of(pid) == Some(this_process))
        .collect()
}

fn parent_of(pid: Pid) -> Option<Pid> {
    let stat = fs::read(format!("/proc/{}/stat", pid.as_raw_pid())).ok()?;
    let stat = String::from_utf8_lossy(&stat);

    // The command name in parentheses can contain any character, so split at the last `)`. The
    // next two fields are the state and the parent PID.
    let (_, fields) = stat.rsplit_once(") ")?;
    parse_pid(fields.split(' ').nth(1)?)
}

fn parse_pid(text: &str) -> Option<Pid> {
    Pid::from_raw(text.parse().ok()?)
}
