//! One node: its files, its clock, and the turns of its current process.

use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::ExitStatus;

use rustix::process::Signal;

use crate::process::allowlist::Allowlist;
use crate::process::bus_protection;
use crate::process::checked::{ServerFiles, prepare_server_in};
use crate::process::lockstep::disk::NodeDisk;
use crate::process::lockstep::dry_run::EventLoop;
use crate::process::lockstep::faults::WallClock;
use crate::process::lockstep::log::LogFollower;
use crate::process::lockstep::peek::PeekState;
use crate::process::lockstep::process::PreloadedProcess;
use crate::process::lockstep::protocol::{DriverRecord, NodeRecord};
use crate::process::lockstep::sockets::{NodeSockets, SocketCallError};
use crate::process::lockstep::{HostProblem, LockstepError, ProbedProgram};
use crate::process::program::ServerProduct;
use crate::process::server::LOG_FILE;
use sim_core::{RngPurpose, Seed, SmallRngStream, Span, Time, Wall};
use sim_engine::{Fingerprint, NodeNo, Streams};

/// The maximum lateness of a timer. It keeps the crons of different nodes from staying in phase.
const TIMER_JITTER: Span = Span::micros(100);
/// Servers listen before they load their data, so only a program that is no server takes this long.
const STARTUP_LIMIT: Span = Span::secs(5);

/// The description of a node.
#[derive(Debug, Clone)]
pub struct LockstepNodeSetup {
    pub program: ProbedProgram,
    /// The client address. It only exists on the simulated network.
    pub address: SocketAddr,
    /// The contents of redis.conf, which must pass the allowlist.
    pub config: String,
    pub nodes_conf: Option<String>,
    /// True if the node that the server stands for satisfies the bus protection, as with TLS.
    pub is_bus_exempt: bool,
}

/// A server that exited or crashed, other than through [`Cluster::kill`](super::LockstepCluster::kill).
#[derive(Debug, Clone)]
pub struct ServerExit {
    pub(crate) node: NodeNo,
    pub at: Time,
    pub status: ExitStatus,
    /// The process's log, followed by its standard output and standard error.
    pub log: String,
}

#[derive(Debug)]
pub(super) struct LockstepNode {
    number: NodeNo,
    pub(super) running: Option<RunningServer>,
    pub(super) program: ProbedProgram,
    pub(super) address: SocketAddr,
    pub(super) disk: NodeDisk,
    pub(super) log: LogFollower,
    pub(super) clock: WallClock,
    start_count: u64,
    waives_bus_protection: bool,
}

#[derive(Debug)]
pub(super) struct RunningServer {
    pub(super) process: PreloadedProcess,
    pub(super) sockets: NodeSockets,
    pub(super) observer: PeekState,
    pub(super) event_loop: Option<EventLoop>,
    pub(super) is_paused: bool,
    pub(super) is_crashing: bool,
    /// Encoded records for the next turn, other than socket events.
    input: Vec<u8>,
    deadline: Option<Time>,
    /// The time that the node's clock reached in its last turn.
    pub(super) busy_until: Time,
    jitter: SmallRngStream,
    /// The lateness of the next timer. A peek does not draw a new one.
    timer_delay: Span,
    /// The time that the process has spent without listening, or `None` once it has started.
    startup_elapsed: Option<Span>,
    /// The length of the log when the process started.
    log_start: usize,
}

impl RunningServer {
    pub(super) fn has_input(&self) -> bool {
        !self.input.is_empty() || self.sockets.has_input()
    }

    /// Returns true if the last turn ended although a task could have continued.
    pub(super) fn is_runnable(&self) -> bool {
        self.deadline.is_some_and(|deadline| deadline <= self.busy_until)
    }

    /// Handles the `Wait` record that ends a turn.
    fn schedule_next_turn(&mut self, timer: Option<Time>, busy_until: Time, is_peek: bool) {
        if !is_peek {
            self.timer_delay = self.jitter.span(Span::ZERO, TIMER_JITTER);
        }
        self.busy_until = busy_until;
        self.deadline = match timer {
            Some(expiry) if expiry > busy_until => Some(expiry + self.timer_delay),
            Some(_) => Some(busy_until),
            None => None,
        };
    }

    fn socket_error(&self, program: &ProbedProgram, error: SocketCallError) -> LockstepError {
        match error {
            SocketCallError::Invalid => self.process.protocol_error(),
            SocketCallError::AddressInUse(address) => {
                program.unsupported_error(format!("another node's address, {address}"))
            }
        }
    }
}

impl LockstepNode {
    /// Checks and writes the node's files.
    pub(super) fn new(
        number: NodeNo,
        setup: &LockstepNodeSetup,
        start: Wall,
        allowlist: &Allowlist,
        directory: &Path,
    ) -> Result<LockstepNode, LockstepError> {
        let files = ServerFiles {
            name: &format!("node{}", number.0),
            config: &setup.config,
            nodes_conf: setup.nodes_conf.as_deref(),
        };
        let path = &setup.program.server().path;
        let port = setup.address.port();
        let server = prepare_server_in(allowlist, directory, path, port, files, Vec::new())?;
        let node_directory = server.file("");

        Ok(LockstepNode {
            number,
            running: None,
            program: setup.program.clone(),
            address: setup.address,
            log: LogFollower::create(&server.file(LOG_FILE))?,
            disk: NodeDisk::new(node_directory)?,
            clock: WallClock::new(start),
            start_count: 0,
            // As in the model, a node that starts out protected has the waiver, and an upgrade adds none.
            waives_bus_protection: setup.is_bus_exempt || setup.program.has_bus_protection(),
        })
    }

    /// Spawns the process, which runs nothing until its first turn.
    pub(super) fn start(&mut self, now: Time, seed: Seed) -> Result<(), LockstepError> {
        let program = &self.program.server().path;
        let library = self.program.library();
        let directory = self.disk.directory();
        let mut process =
            PreloadedProcess::spawn(program, &self.arguments(), library, directory, now)?;
        let is_preloaded = process.handshake(library)?;
        if !is_preloaded {
            return Err(LockstepError::NotPreloaded(program.clone()));
        }

        self.log.set_library(library);
        self.start_count += 1;
        self.running = Some(RunningServer {
            process,
            sockets: NodeSockets::new(self.number, self.address.ip()),
            observer: PeekState::default(),
            event_loop: None,
            is_paused: false,
            is_crashing: false,
            input: self.initial_input(seed),
            deadline: None,
            busy_until: now,
            jitter: self.random_stream(seed, RngPurpose::EventLoop),
            timer_delay: Span::ZERO,
            startup_elapsed: Some(Span::ZERO),
            log_start: self.log.text().len(),
        });
        Ok(())
    }

    /// Encodes the records that set up the library in a process's first turn.
    fn initial_input(&self, seed: Seed) -> Vec<u8> {
        let pid = 1_000 + self.random_stream(seed, RngPurpose::Pid).below(30_000);
        let random = self.random_stream(seed, RngPurpose::Identity).next_u64();

        let mut input = Vec::new();
        DriverRecord::Start { pid, random, ip: self.address.ip() }.write(&mut input);
        DriverRecord::SyncTime(self.disk.sync_time).write(&mut input);
        input
    }

    /// Returns a stream that is specific to the node's latest process.
    fn random_stream(&self, seed: Seed, purpose: RngPurpose) -> SmallRngStream {
        seed.small_stream(purpose, self.number.0.into(), self.start_count)
    }

    fn arguments(&self) -> Vec<String> {
        let ip = self.address.ip().to_string();
        let port = self.address.port().to_string();
        let mut arguments =
            vec!["redis.conf", "--bind", &ip, "--port", &port, "--logfile", LOG_FILE];
        arguments.extend(["--daemonize", "no", "--protected-mode", "no"]);
        // A shared jemalloc starts its background thread without going through the library.
        arguments.extend(["--jemalloc-bg-thread", "no"]);

        // Scenarios may use DEBUG, which is disabled by default since Redis 7.
        let server = self.program.server();
        let is_redis_6 = server.product == ServerProduct::Redis && server.version.starts_with("6.");
        if !is_redis_6 {
            arguments.extend(["--enable-debug-command", "yes"]);
        }
        if self.needs_bus_protection_opt_out() {
            arguments.extend(bus_protection::OPT_OUT_ARGUMENTS);
        }
        arguments.into_iter().map(str::to_owned).collect()
    }

    /// Decides for each start, because an upgrade changes the program and CONFIG REWRITE the file.
    fn needs_bus_protection_opt_out(&self) -> bool {
        if !self.waives_bus_protection || !self.program.has_bus_protection() {
            return false;
        }
        let config = self.disk.read("redis.conf").unwrap_or_default();
        !bus_protection::is_set_in(&String::from_utf8_lossy(&config))
    }

    /// Returns the earliest time for the next turn, which may be in the past.
    pub(super) fn next_turn(&self) -> Option<Time> {
        let running = self.running.as_ref().filter(|running| !running.is_paused)?;
        if running.has_input() { Some(running.busy_until) } else { running.deadline }
    }

    /// Runs the process until all its tasks wait, or until it exits. Returns the exit, if any.
    pub(super) fn run_turn(
        &mut self,
        now: Time,
        is_peek: bool,
        net: &mut Streams,
        fingerprint: &mut Fingerprint,
    ) -> Result<Option<ServerExit>, LockstepError> {
        let Some(running) = &mut self.running else { return Ok(None) };
        running.sockets.write_input(&mut running.input);
        self.disk.begin_turn(now)?;

        // Send the input and resume the process. Its clock can be ahead of `now` in a peek, which
        // does not wait for the driver's clock to catch up.
        let turn_start = now.max(running.busy_until);
        let wall_offset = self.clock.offset(now);
        DriverRecord::Resume { now: turn_start, wall_offset, is_peek }.write(&mut running.input);
        running.process.begin_turn(now, &running.input)?;
        running.input.clear();

        // Execute the process's calls until it ends the turn with `Wait`.
        let mut inode_to_sync = None;
        while let Some(record) = running.process.receive(fingerprint)? {
            match record {
                NodeRecord::Wait { deadline, busy_until } => {
                    if let Some(inode) = inode_to_sync {
                        self.disk.sync(now, inode)?;
                    }
                    running.schedule_next_turn(deadline, busy_until, is_peek);
                    self.read_log()?;
                    self.check_startup(turn_start)?;
                    return Ok(None);
                }
                NodeRecord::Socket(socket, call) => {
                    let result = running.sockets.execute_call(now, net, socket, call);
                    result.map_err(|error| running.socket_error(&self.program, error))?;
                }
                NodeRecord::Sync(inode) => inode_to_sync = Some(inode),
                NodeRecord::EventLoop(state) => running.event_loop = Some(state),
                NodeRecord::Unsupported(feature) => {
                    return Err(self.program.unsupported_error(feature));
                }
                NodeRecord::ResourceExhausted(problem) => return Err(problem.into()),
                NodeRecord::ClockName(clock) => self.program.check_clock(&clock)?,
                NodeRecord::Hello { .. } | NodeRecord::DryRunReplies(_) => {
                    return Err(running.process.protocol_error());
                }
            }
        }

        // The process has exited. Close its sockets, and kill any children.
        let status = running.process.exit_status()?;
        let output = running.process.output()?;
        let log_start = running.log_start;
        fingerprint.mix(status.into_raw() as u64);
        self.kill(now, net);

        self.read_log()?;
        let log = format!("{}{}", &self.log.text()[log_start..], self.log.decode(&output));
        Ok(Some(ServerExit { node: self.number, at: now, status, log }))
    }

    /// Reads the new lines of the log. Fails if one of them invalidates the run.
    fn read_log(&mut self) -> Result<(), LockstepError> {
        let known = self.log.text().len();
        self.log.update();

        for line in self.log.text()[known..].lines() {
            // Redis 6.2 has no function from which the library could get this name. Redis 8.12 uses
            // the same prefix to explain why it does not use a hardware clock.
            if self.program.server().version.starts_with("6.")
                && let Some((_, clock)) = line.split_once(" * monotonic clock: ")
            {
                self.program.check_clock(clock)?;
            }
            if let Some(problem) = HostProblem::from_log_line(line) {
                return Err(problem.into());
            }
        }
        Ok(())
    }

    /// Fails if a new process will not listen in time. Call this after each turn.
    fn check_startup(&mut self, turn_start: Time) -> Result<(), LockstepError> {
        let Some(running) = &mut self.running else { return Ok(()) };
        let Some(spent) = running.startup_elapsed else { return Ok(()) };

        // A slow disk can delay a server for any length of time, so it lifts the limit.
        let has_slow_disk = self.disk.sync_time > Span::ZERO;
        if has_slow_disk || running.sockets.listens_on(self.address) {
            running.startup_elapsed = None;
            return Ok(());
        }

        // Count the time until the next turn. Without a deadline, the process would wait forever.
        let until_next_turn =
            running.deadline.map_or(STARTUP_LIMIT, |deadline| deadline.since(turn_start));
        let spent = spent + until_next_turn;
        running.startup_elapsed = Some(spent);
        if spent < STARTUP_LIMIT {
            return Ok(());
        }

        let program = self.program.server().path.clone();
        Err(LockstepError::NotListening { program, address: self.address, waited: STARTUP_LIMIT })
    }

    pub(super) fn signal(&mut self, signal: Signal) {
        self.notify(&DriverRecord::Signal(signal.as_raw()));
    }

    /// Queues a record for the next turn, if the node is running.
    pub(super) fn notify(&mut self, input: &DriverRecord<'_>) {
        if let Some(running) = &mut self.running {
            input.write(&mut running.input);
        }
    }

    pub(super) fn kill(&mut self, now: Time, net: &mut Streams) {
        if let Some(mut running) = self.running.take() {
            running.sockets.close_all(now, net);
        }
    }
}
