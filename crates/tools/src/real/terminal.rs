//! A program at a terminal of its own, as a person uses it.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};

use rustix::fs::OFlags;
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};

use crate::real::group::ProcessGroup;

/// Ctrl-D: there is no more input.
const END_OF_INPUT: &[u8] = &[4];

/// A program that runs at a terminal.
#[derive(Debug)]
pub struct TerminalProgram {
    child: Child,
    keyboard: File,
    screen: Collected,
    /// What it prints into a pipe, if its output goes through other programs.
    piped: Option<Collected>,
}

/// Text that a thread collects while it comes in.
#[derive(Debug)]
struct Collected {
    bytes: Arc<Mutex<Vec<u8>>>,
    thread: Option<JoinHandle<()>>,
}

impl TerminalProgram {
    /// Starts a program. With `is_piped` its output goes into a pipe, and only errors and what is typed are seen on the
    /// terminal.
    ///
    /// # Errors
    /// If there is no terminal, or the program cannot be run.
    pub fn start(
        group: &ProcessGroup,
        command: &mut Command,
        is_piped: bool,
    ) -> io::Result<TerminalProgram> {
        let keyboard = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC)?;
        grantpt(&keyboard)?;
        unlockpt(&keyboard)?;
        let name = ptsname(&keyboard, Vec::new())?;
        let no_control = i32::try_from(OFlags::NOCTTY.bits()).unwrap_or_default();
        let terminal = OpenOptions::new()
            .read(true)
            .write(true)
            .custom_flags(no_control)
            .open(name.to_string_lossy().as_ref())?;
        // In such a terminal it prints plain text, and no colours.
        command.env("TERM", "dumb");
        command.stdin(terminal.try_clone()?).stderr(terminal.try_clone()?);
        if is_piped {
            command.stdout(Stdio::piped());
        } else {
            command.stdout(terminal);
        }
        let mut child = group.spawn(command)?;
        // Our copies of the terminal have to go, or its end is never seen.
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let keyboard = File::from(keyboard);
        let screen = collect(keyboard.try_clone()?);
        let piped = child.stdout.take().map(collect);
        Ok(TerminalProgram { child, keyboard, screen, piped })
    }

    /// What has appeared on the terminal so far, with what was typed.
    #[must_use]
    pub fn shown(&self) -> String {
        self.screen.text().replace("\r\n", "\n")
    }

    /// Types a line.
    ///
    /// # Errors
    /// If the program has gone.
    pub fn type_line(&mut self, line: &str) -> io::Result<()> {
        self.keyboard.write_all(format!("{line}\n").as_bytes())
    }

    /// Ends the input.
    ///
    /// # Errors
    /// If the program has gone.
    pub fn end_input(&mut self) -> io::Result<()> {
        self.keyboard.write_all(END_OF_INPUT)
    }

    /// The exit code, once it has ended.
    pub fn exit_code(&mut self) -> Option<i32> {
        let ended = self.child.try_wait().ok().flatten();
        ended.map(|status| status.code().unwrap_or(-1))
    }

    /// Kills the program.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// All that it has printed, once it has ended: on the terminal, and into a pipe.
    #[must_use]
    pub fn into_output(mut self) -> (String, String) {
        let _ = self.child.wait();
        self.screen.finish();
        let piped = self.piped.as_mut().map(|piped| {
            piped.finish();
            piped.text()
        });
        (self.shown(), piped.unwrap_or_default())
    }
}

impl Drop for TerminalProgram {
    fn drop(&mut self) {
        self.kill();
    }
}

fn collect(mut stream: impl Read + Send + 'static) -> Collected {
    let bytes = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&bytes);
    // The end of a terminal is an error.
    let thread = thread::spawn(move || {
        let mut buffer = [0; 4096];
        while let Ok(count @ 1..) = stream.read(&mut buffer) {
            let mut shared = shared.lock().unwrap_or_else(PoisonError::into_inner);
            shared.extend(&buffer[..count]);
        }
    });
    Collected { bytes, thread: Some(thread) }
}

impl Collected {
    fn text(&self) -> String {
        let bytes = self.bytes.lock().unwrap_or_else(PoisonError::into_inner);
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Waits for the rest.
    fn finish(&mut self) {
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
