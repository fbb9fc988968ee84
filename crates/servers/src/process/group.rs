//! Process groups that are killed when this process exits, even if it crashes.

use std::io::{self, Read as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};
use tempfile::TempDir;

use crate::process::RealServerError;

/// The shell script that the guard process runs. It blocks until its stdin is closed, which happens
/// when the parent process exits. It then removes the directory in `$1`, if any, and kills the
/// whole group. The guard ignores signals that are intended for the other members of the group.
const GUARD_SCRIPT: &str = r#"trap '' HUP INT QUIT TERM TSTP; echo; read -r _; [ -z "$1" ] || rm -rf -- "$1"; kill -KILL 0"#;

/// A process group that is killed on drop, or when this process exits for any reason.
#[derive(Debug)]
pub(super) struct GuardedGroup {
    guard: Child,
    is_killed: bool,
}

impl GuardedGroup {
    /// Starts a guard process that has no directory to remove.
    pub(super) fn without_directory() -> Result<GuardedGroup, RealServerError> {
        GuardedGroup::new(Path::new(""))
    }

    /// Starts the guard process, which removes `directory` if this process dies. An empty path
    /// disables the removal.
    pub(super) fn new(directory: &Path) -> Result<GuardedGroup, RealServerError> {
        let cannot_run = RealServerError::cannot_run(Path::new("sh"));
        let guard = Command::new("sh")
            .args(["-c", GUARD_SCRIPT, "guard"])
            .arg(directory)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()
            .map_err(cannot_run)?;
        let mut group = GuardedGroup { guard, is_killed: false };

        // Wait for the newline that the guard prints once its signal traps are installed.
        if let Some(mut stdout) = group.guard.stdout.take() {
            stdout.read_exact(&mut [0]).map_err(cannot_run)?;
        }
        Ok(group)
    }

    pub(super) fn id(&self) -> Pid {
        Pid::from_child(&self.guard)
    }

    pub(super) fn spawn(&self, command: &mut Command) -> io::Result<Child> {
        command.process_group(self.id().as_raw_nonzero().get()).spawn()
    }

    /// Kills the group, but only once, because its ID can be reused after the guard is reaped.
    pub(super) fn kill(&mut self) {
        if !self.is_killed {
            self.is_killed = true;
            let _ = kill_process_group(self.id(), Signal::KILL);
            let _ = self.guard.wait();
        }
    }
}

impl Drop for GuardedGroup {
    fn drop(&mut self) {
        self.kill();
    }
}

/// A temporary directory that is removed however this process exits. Its guard starts before the
/// directory is created, and ends after it has been removed.
#[cfg(target_os = "linux")]
#[derive(Debug)]
pub(super) struct GuardedDirectory {
    path: PathBuf,
    _guard: GuardedGroup,
}

#[cfg(target_os = "linux")]
impl GuardedDirectory {
    pub(super) fn new() -> Result<GuardedDirectory, RealServerError> {
        let parent = std::env::temp_dir();
        let action = format!("create a directory in the temporary directory {}", parent.display());

        // `tempfile` only chooses a random name. It would hide the error number of a failure.
        let name = tempfile::Builder::new()
            .prefix("sim-")
            .rand_bytes(16)
            .disable_cleanup(true)
            .make_in(parent, |_| Ok(()))
            .map_err(RealServerError::system_call(&action))?;
        let path = name.path().to_owned();

        let guard = GuardedGroup::new(&path)?;
        std::fs::create_dir(&path).map_err(RealServerError::system_call(action))?;
        Ok(GuardedDirectory { path, _guard: guard })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

#[cfg(target_os = "linux")]
impl Drop for GuardedDirectory {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.path);
    }
}

/// A guarded process group with a working directory.
#[derive(Debug)]
pub struct ProcessGroup {
    // Declared first so that the processes are killed before their directory is removed.
    group: GuardedGroup,
    directory: GroupDirectory,
}

#[derive(Debug)]
enum GroupDirectory {
    /// Removed on drop.
    Temporary(TempDir),
    /// Left in place after the run.
    Kept(PathBuf),
}

impl ProcessGroup {
    /// Creates an empty group. Its files go into `keep` if given, and into a temporary directory
    /// otherwise.
    ///
    /// # Errors
    /// Fails if the directory cannot be created or the guard cannot be started.
    pub fn new(keep: Option<&Path>) -> Result<ProcessGroup, RealServerError> {
        let Some(kept) = keep else {
            let temporary = tempfile::Builder::new()
                .prefix("sim-")
                .tempdir()
                .map_err(RealServerError::system_call("create a temporary directory"))?;
            let group = GuardedGroup::new(temporary.path())?;
            return Ok(ProcessGroup { group, directory: GroupDirectory::Temporary(temporary) });
        };

        std::fs::create_dir_all(kept).map_err(RealServerError::system_call(format!(
            "create directory {}",
            kept.display()
        )))?;
        let kept = std::path::absolute(kept).unwrap_or_else(|_| kept.to_owned());
        // With an empty path, the guard removes nothing.
        let group = GuardedGroup::without_directory()?;
        Ok(ProcessGroup { group, directory: GroupDirectory::Kept(kept) })
    }

    #[must_use]
    pub fn directory(&self) -> &Path {
        match &self.directory {
            GroupDirectory::Temporary(folder) => folder.path(),
            GroupDirectory::Kept(folder) => folder,
        }
    }

    /// Spawns a process in this group.
    ///
    /// # Errors
    /// Fails if the program cannot be run.
    pub(crate) fn spawn(&self, command: &mut Command) -> io::Result<Child> {
        self.group.spawn(command)
    }
}
