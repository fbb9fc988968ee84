//! One server: its folder, its port and its process.

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::real::client::RespClient;
use crate::real::group::ProcessGroup;
use crate::real::{GLANCE, RealError, last_lines};
use sim_store::resp::args;

/// How long a server may take to start, or to end in order.
pub(crate) const PATIENCE: Duration = Duration::from_secs(40);
/// How long a server that has crashed may write its report. A signal in the middle of an allocation makes it hang for ever.
pub(crate) const CRASH_REPORT: Duration = Duration::from_secs(3);
/// How many of its last lines tell why it has ended.
const LAST_LINES: usize = 6;
/// The name of the log in a server's folder.
pub const LOG: &str = "redis.log";
/// What a server prints before it opens its log.
const PRINTED: &str = "printed.txt";

/// A server that was started here.
#[derive(Debug)]
pub struct Server {
    program: PathBuf,
    port: u16,
    folder: PathBuf,
    settings: Vec<String>,
    process: Option<Child>,
    is_paused: AtomicBool,
    has_crashed: AtomicBool,
}

impl Server {
    /// A server that has not been started. Its folder gets a configuration file with this text; `settings` are given
    /// to the program, as `--hz 50` is.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn new(
        program: &Path,
        folder: PathBuf,
        port: u16,
        config: &str,
        settings: Vec<String>,
    ) -> Result<Server, RealError> {
        let here = folder.display().to_string();
        let cannot = || RealError::refused(format!("write into {here}"));
        fs::create_dir_all(&folder).map_err(cannot())?;
        fs::write(folder.join("redis.conf"), config).map_err(cannot())?;
        let program = program.to_owned();
        Ok(Server {
            program,
            port,
            folder,
            settings,
            process: None,
            is_paused: AtomicBool::new(false),
            has_crashed: AtomicBool::new(false),
        })
    }

    /// The port for clients.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The address for clients.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.port))
    }

    /// A file of the server, such as `nodes.conf`.
    #[must_use]
    pub fn file(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// Changes what it is given when it is started the next time.
    pub fn settings_mut(&mut self) -> &mut Vec<String> {
        &mut self.settings
    }

    /// Starts the process and does not wait for it.
    ///
    /// # Errors
    /// If the program cannot be run.
    pub fn launch(&mut self, group: &ProcessGroup) -> Result<(), RealError> {
        let cannot = |cause| RealError::CannotRun { program: self.program.clone(), cause };
        let printed = File::create(self.file(PRINTED)).map_err(cannot)?;
        let mut command = Command::new(&self.program);
        command
            .arg(self.file("redis.conf"))
            .args(["--port", &self.port.to_string(), "--bind", "127.0.0.1"])
            .arg("--dir")
            .arg(&self.folder)
            .args(["--logfile", LOG, "--daemonize", "no"])
            .args(&self.settings)
            .env("TZ", "UTC")
            .stdin(Stdio::null())
            .stderr(printed.try_clone().map_err(cannot)?)
            .stdout(printed);
        self.process = Some(group.spawn(&mut command).map_err(cannot)?);
        self.is_paused.store(false, Ordering::Relaxed);
        self.has_crashed.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Waits until it answers.
    ///
    /// # Errors
    /// If it ends instead, or takes too long.
    pub fn wait_until_ready(&mut self) -> Result<(), RealError> {
        let begin = Instant::now();
        while !self.answers() {
            if !self.is_running() {
                return Err(RealError::Died { last: self.last_words() });
            }
            if begin.elapsed() > PATIENCE {
                let what = format!("the server on port {} to start", self.port);
                return Err(RealError::InVain { what, waited: PATIENCE });
            }
            thread::sleep(GLANCE);
        }
        Ok(())
    }

    /// Whether it takes commands: it has loaded its data.
    pub(crate) fn answers(&self) -> bool {
        let client = RespClient::connect_within(self.address(), Duration::from_secs(1));
        let reply = client.and_then(|mut client| client.call(&args(["PING"])));
        reply.is_ok_and(|reply| !reply.error().is_some_and(|error| error.starts_with("LOADING")))
    }

    /// The last lines of its log, or what it has printed if it wrote no log.
    #[must_use]
    pub fn last_words(&self) -> Vec<String> {
        let printed = last_lines(&self.file(PRINTED), LAST_LINES);
        let logged = last_lines(&self.file(LOG), LAST_LINES);
        if printed.is_empty() { logged } else { printed }
    }

    /// Whether its process exists.
    pub fn is_running(&mut self) -> bool {
        let has_ended = |child: &mut Child| !matches!(child.try_wait(), Ok(None));
        if self.process.as_mut().is_some_and(has_ended) {
            self.process = None;
        }
        self.process.is_some()
    }

    /// Whether it has never had a process.
    #[must_use]
    pub fn was_never_started(&self) -> bool {
        !self.file(PRINTED).exists()
    }

    /// Whether it stands still.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        self.is_paused.load(Ordering::Relaxed)
    }

    /// Its process id, while it runs.
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Child::id)
    }

    /// Sends its process a signal. Without a process nothing happens.
    pub fn signal(&self, signal: Signal) {
        let Some(process) = &self.process else { return };
        // It may just have ended by itself.
        let _ = kill_process(Pid::from_child(process), signal);
        match signal {
            Signal::SEGV => self.has_crashed.store(true, Ordering::Relaxed),
            Signal::STOP => self.is_paused.store(true, Ordering::Relaxed),
            Signal::CONT => self.is_paused.store(false, Ordering::Relaxed),
            _ => {}
        }
    }

    /// Kills its process.
    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    /// Waits until its process has ended.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn wait_until_ended(&mut self) -> Result<(), RealError> {
        let begin = Instant::now();
        while self.is_running() {
            if self.has_crashed.load(Ordering::Relaxed) && begin.elapsed() > CRASH_REPORT {
                self.kill();
            }
            if begin.elapsed() > PATIENCE {
                let what = format!("the server on port {} to end", self.port);
                return Err(RealError::InVain { what, waited: PATIENCE });
            }
            thread::sleep(GLANCE);
        }
        Ok(())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}
