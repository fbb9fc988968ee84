//! The processes that are started here, as one group that ends with this process.

use std::io::{self, Read as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};
use tempfile::TempDir;

use crate::real::RealError;

/// Waits until this process has closed the pipe, or has ended and so lost it. Then it removes the folder, if it is
/// given one, and kills the group, itself included. It survives the signals that are meant for the other members.
const GUARD: &str = r#"trap '' HUP INT QUIT TERM TSTP; echo; read -r _; [ -z "$1" ] || rm -rf -- "$1"; kill -KILL 0"#;

/// A process group that is killed when it is dropped, or when this process ends in any way.
#[derive(Debug)]
pub(super) struct GuardedGroup {
    guard: Child,
}

impl GuardedGroup {
    /// Starts the guard. It removes `folder`, unless that is empty, if this process dies.
    pub(super) fn new(folder: &Path) -> Result<GuardedGroup, RealError> {
        let mut guard = Command::new("sh");
        guard.args(["-c", GUARD, "guard"]).arg(folder);
        guard.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let cannot = |cause| RealError::CannotRun { program: "sh".into(), cause };
        let mut group = GuardedGroup { guard: guard.process_group(0).spawn().map_err(cannot)? };
        // The guard prints a newline once it ignores signals.
        if let Some(mut ready) = group.guard.stdout.take() {
            ready.read_exact(&mut [0]).map_err(cannot)?;
        }
        Ok(group)
    }

    pub(super) fn id(&self) -> Pid {
        Pid::from_child(&self.guard)
    }

    pub(super) fn spawn(&self, command: &mut Command) -> io::Result<Child> {
        command.process_group(self.id().as_raw_nonzero().get()).spawn()
    }
}

impl Drop for GuardedGroup {
    fn drop(&mut self) {
        let _ = kill_process_group(self.id(), Signal::KILL);
        let _ = self.guard.wait();
    }
}

/// A group of processes and the folder of their files.
#[derive(Debug)]
pub struct ProcessGroup {
    // Dropped first: its processes write into the folder.
    group: GuardedGroup,
    folder: GroupFolder,
}

/// Where the files are.
#[derive(Debug)]
enum GroupFolder {
    /// It is removed in the end.
    Passing(TempDir),
    /// It stays.
    Kept(PathBuf),
}

impl ProcessGroup {
    /// A group without processes. Its files are kept in a folder, if one is given.
    ///
    /// # Errors
    /// If no process can be started, or no folder made.
    pub fn new(keep: Option<&Path>) -> Result<ProcessGroup, RealError> {
        let folder = match keep {
            Some(kept) => {
                std::fs::create_dir_all(kept)
                    .map_err(RealError::refused(format!("make the folder {}", kept.display())))?;
                let kept = std::path::absolute(kept).unwrap_or_else(|_| kept.to_owned());
                GroupFolder::Kept(kept)
            }
            None => GroupFolder::Passing(
                tempfile::Builder::new()
                    .prefix("sim-")
                    .tempdir()
                    .map_err(RealError::refused("make a temporary folder"))?,
            ),
        };
        let removed = match &folder {
            GroupFolder::Passing(folder) => folder.path(),
            GroupFolder::Kept(_) => Path::new(""),
        };
        Ok(ProcessGroup { group: GuardedGroup::new(removed)?, folder })
    }

    /// The folder for the files of its processes.
    #[must_use]
    pub fn folder(&self) -> &Path {
        match &self.folder {
            GroupFolder::Passing(folder) => folder.path(),
            GroupFolder::Kept(folder) => folder,
        }
    }

    /// Starts a process that belongs to the group.
    ///
    /// # Errors
    /// If the program cannot be run.
    pub fn spawn(&self, command: &mut Command) -> io::Result<Child> {
        self.group.spawn(command)
    }
}
