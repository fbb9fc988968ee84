//! Starts, signals and stops a single real server process.

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::process::client::RespClient;
use crate::process::group::ProcessGroup;
use crate::process::{POLL_INTERVAL, RealServerError, last_lines};
use sim_core::args;

/// The timeout for a server to start or to shut down cleanly.
pub(crate) const SERVER_TIMEOUT: Duration = Duration::from_secs(40);
/// The time allowed for writing a crash report. The crash handler can deadlock if the signal
/// arrives during an allocation.
pub(crate) const CRASH_REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// The number of log lines to show when a server exits unexpectedly.
const LOG_TAIL_LINES: usize = 6;
/// The name of the log file in a server's directory.
pub const LOG_FILE: &str = "redis.log";
/// The file that captures stdout and stderr. The server prints errors there before it has opened
/// its log.
pub(super) const OUTPUT_FILE: &str = "printed.txt";

/// A real server and its data directory. The process is killed on drop.
#[derive(Debug)]
pub struct Server {
    program: PathBuf,
    port: u16,
    directory: PathBuf,
    settings: Vec<String>,
    process: Option<Child>,
    is_paused: AtomicBool,
    has_crashed: AtomicBool,
    /// Whether the last process has exited with an error code.
    has_failed: bool,
}

impl Server {
    /// Creates the server's directory and writes `config` to its redis.conf. The server is not
    /// started. `settings` are extra command-line arguments, such as `--hz 50`.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn new(
        program: &Path,
        directory: PathBuf,
        port: u16,
        config: &str,
        settings: Vec<String>,
    ) -> Result<Server, RealServerError> {
        let operation = format!("write to {}", directory.display());
        fs::create_dir_all(&directory).map_err(RealServerError::system_call(&operation))?;
        fs::write(directory.join("redis.conf"), config)
            .map_err(RealServerError::system_call(&operation))?;

        Ok(Server {
            program: program.to_owned(),
            port,
            directory,
            settings,
            process: None,
            is_paused: AtomicBool::new(false),
            has_crashed: AtomicBool::new(false),
            has_failed: false,
        })
    }

    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }

    #[must_use]
    pub(crate) fn address(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.port))
    }

    /// Returns the path of a file in the server's directory, such as `nodes.conf`.
    #[must_use]
    pub fn file(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// Returns the extra command-line arguments. Changes take effect on the next launch.
    pub fn settings_mut(&mut self) -> &mut Vec<String> {
        &mut self.settings
    }

    /// Spawns the process without waiting for it to become ready.
    ///
    /// # Errors
    /// Fails if the program cannot be run.
    pub fn launch(&mut self, group: &ProcessGroup) -> Result<(), RealServerError> {
        let cannot_run = RealServerError::cannot_run(&self.program);
        let output = File::create(self.file(OUTPUT_FILE)).map_err(cannot_run)?;

        let mut command = Command::new(&self.program);
        command
            .arg(self.file("redis.conf"))
            .args(["--port", &self.port.to_string(), "--bind", "127.0.0.1"])
            .arg("--dir")
            .arg(&self.directory)
            .args(["--logfile", LOG_FILE, "--daemonize", "no"])
            .args(&self.settings)
            .env("TZ", "UTC")
            .stdin(Stdio::null())
            .stderr(output.try_clone().map_err(cannot_run)?)
            .stdout(output);

        self.process = Some(group.spawn(&mut command).map_err(cannot_run)?);
        self.is_paused.store(false, Ordering::Relaxed);
        self.has_crashed.store(false, Ordering::Relaxed);
        self.has_failed = false;
        Ok(())
    }

    /// Waits until the server accepts commands.
    ///
    /// # Errors
    /// Fails if the process exits or the wait times out.
    pub fn wait_until_ready(&mut self) -> Result<(), RealServerError> {
        let begin = Instant::now();
        while !self.is_ready() {
            if !self.is_running() {
                return Err(RealServerError::ExitedAtStartup { log_tail: self.last_output() });
            }
            if begin.elapsed() > SERVER_TIMEOUT {
                let condition = format!("the server on port {} to start", self.port);
                return Err(RealServerError::TimedOut { condition, waited: SERVER_TIMEOUT });
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Returns true if the server replies to PING and has finished loading its dataset.
    pub(crate) fn is_ready(&self) -> bool {
        let client = RespClient::connect_with_timeout(self.address(), Duration::from_secs(1));
        let reply = client.and_then(|mut client| client.call(&args(["PING"])));
        reply.is_ok_and(|reply| !reply.error().is_some_and(|error| error.starts_with("LOADING")))
    }

    /// Returns the last lines of the server's stdout and stderr, or of its log if both are empty.
    #[must_use]
    pub(crate) fn last_output(&self) -> Vec<String> {
        let printed = last_lines(&self.file(OUTPUT_FILE), LOG_TAIL_LINES);
        let logged = last_lines(&self.file(LOG_FILE), LOG_TAIL_LINES);
        if printed.is_empty() { logged } else { printed }
    }

    /// Returns true if the process has been spawned and has not exited.
    pub(crate) fn is_running(&mut self) -> bool {
        let Some(process) = &mut self.process else { return false };
        let code = match process.try_wait() {
            Ok(None) => return true,
            Ok(Some(status)) => status.code(),
            Err(_) => None,
        };
        self.has_failed = code.is_some_and(|code| code != 0);
        self.process = None;
        false
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Returns true if the server has never been launched.
    #[must_use]
    pub(crate) fn was_never_started(&self) -> bool {
        !self.file(OUTPUT_FILE).exists()
    }

    #[must_use]
    pub(crate) fn is_paused(&self) -> bool {
        self.is_paused.load(Ordering::Relaxed)
    }

    /// Returns the process ID, or `None` if the server is not running.
    #[must_use]
    pub(crate) fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Child::id)
    }

    /// Sends a signal to the process. Does nothing if the server is not running.
    pub fn signal(&self, signal: Signal) {
        let Some(process) = &self.process else { return };
        // Ignore errors, since the process may have just exited.
        let _ = kill_process(Pid::from_child(process), signal);
        match signal {
            Signal::SEGV => self.has_crashed.store(true, Ordering::Relaxed),
            Signal::STOP => self.is_paused.store(true, Ordering::Relaxed),
            Signal::CONT => self.is_paused.store(false, Ordering::Relaxed),
            _ => {}
        }
    }

    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}
