//! Runs an interactive program on a pseudo-terminal.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::fs::OpenOptionsExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};

use rustix::fs::OFlags;
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};

use crate::process::group::ProcessGroup;

/// Ctrl-D, which the terminal turns into end of file.
const END_OF_INPUT: &[u8] = &[4];

/// A child process attached to a pseudo-terminal. It is killed on drop.
#[derive(Debug)]
pub struct TerminalProgram {
    child: Child,
    input: File,
    screen: OutputReader,
    /// The program's stdout, if it is redirected to a pipe.
    piped_stdout: Option<OutputReader>,
}

/// Output collected by a background thread.
#[derive(Debug)]
struct OutputReader {
    bytes: Arc<Mutex<Vec<u8>>>,
    thread: Option<JoinHandle<()>>,
}

impl TerminalProgram {
    /// Spawns a program on a new pseudo-terminal. If `is_piped` is true, stdout goes to a pipe, and
    /// the terminal shows only stderr and echoed input.
    ///
    /// # Errors
    /// Fails if the terminal cannot be opened or the program cannot be run.
    pub fn start(
        group: &ProcessGroup,
        command: &mut Command,
        is_piped: bool,
    ) -> io::Result<TerminalProgram> {
        // `keyboard` is the master side, which both sends the input and receives the screen output.
        let keyboard = open_terminal()?;
        let child_side = open_child_side(&keyboard)?;

        // Disable colours and line editing.
        command.env("TERM", "dumb");
        command.stdin(child_side.try_clone()?).stderr(child_side.try_clone()?);
        if is_piped {
            command.stdout(Stdio::piped());
        } else {
            command.stdout(child_side);
        }
        let mut child = group.spawn(command)?;

        // Close our copies of the terminal, or the reader would never see EOF.
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());

        let input = File::from(keyboard);
        let screen = collect(input.try_clone()?);
        let piped_stdout = child.stdout.take().map(collect);
        Ok(TerminalProgram { child, input, screen, piped_stdout })
    }

    /// Returns the terminal output so far, including echoed input.
    #[must_use]
    pub fn screen_text(&self) -> String {
        self.screen.text().replace("\r\n", "\n")
    }

    /// Writes a line to the terminal.
    ///
    /// # Errors
    /// Fails if the program has exited.
    pub fn send_line(&mut self, line: &str) -> io::Result<()> {
        self.input.write_all(format!("{line}\n").as_bytes())
    }

    /// Sends Ctrl-D.
    ///
    /// # Errors
    /// Fails if the program has exited.
    pub(crate) fn end_input(&mut self) -> io::Result<()> {
        self.input.write_all(END_OF_INPUT)
    }

    /// Returns the exit code, or `None` if the program is still running. Death by a signal is
    /// reported as -1.
    pub fn exit_code(&mut self) -> Option<i32> {
        let ended = self.child.try_wait().ok().flatten();
        ended.map(|status| status.code().unwrap_or(-1))
    }

    pub(crate) fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Waits for the program to exit, and returns its terminal output and its piped output.
    #[must_use]
    pub fn into_output(mut self) -> (String, String) {
        let _ = self.child.wait();
        self.screen.finish();
        let piped = self.piped_stdout.as_mut().map(|piped| {
            piped.finish();
            piped.text()
        });
        (self.screen_text(), piped.unwrap_or_default())
    }
}

impl Drop for TerminalProgram {
    fn drop(&mut self) {
        self.kill();
    }
}

#[cfg(target_os = "linux")]
fn open_terminal() -> io::Result<OwnedFd> {
    Ok(openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC)?)
}

/// The standard `posix_openpt` has no close-on-exec flag.
#[cfg(not(target_os = "linux"))]
fn open_terminal() -> io::Result<OwnedFd> {
    let terminal = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY)?;
    rustix::io::fcntl_setfd(&terminal, rustix::io::FdFlags::CLOEXEC)?;
    Ok(terminal)
}

/// Opens the side of a pseudo-terminal that the program uses.
fn open_child_side(master: &OwnedFd) -> io::Result<File> {
    grantpt(master)?;
    unlockpt(master)?;
    let name = ptsname(master, Vec::new())?;
    let flags = i32::try_from(OFlags::NOCTTY.bits()).unwrap_or_default();
    OpenOptions::new()
        .read(true)
        .write(true)
        .custom_flags(flags)
        .open(name.to_string_lossy().as_ref())
}

fn collect(mut stream: impl Read + Send + 'static) -> OutputReader {
    let bytes = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&bytes);
    let thread = thread::spawn(move || {
        let mut buffer = [0; 4096];
        // Reading from a closed pseudo-terminal fails with EIO, so treat an error as EOF. Linux can
        // return it while the last output is still queued, and the next read then delivers that.
        while let Ok(count @ 1..) = stream.read(&mut buffer).or_else(|_| stream.read(&mut buffer)) {
            let mut shared = shared.lock().unwrap_or_else(PoisonError::into_inner);
            shared.extend(&buffer[..count]);
        }
    });
    OutputReader { bytes, thread: Some(thread) }
}

impl OutputReader {
    fn text(&self) -> String {
        let bytes = self.bytes.lock().unwrap_or_else(PoisonError::into_inner);
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Blocks until the stream has been read to the end.
    fn finish(&mut self) {
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
