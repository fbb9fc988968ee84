//! One node: its files, its clock, and the turns of its current process.

use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::ExitStatus;

use rustix::process::Signal;

use crate::real::allowlist::Allowlist;
use crate::real::checked::{ServerFiles, prepare_server_in};
use crate::real::lockstep::disk::NodeDisk;
use crate::real::lockstep::dry_run::EventLoop;
use crate::real::lockstep::faults::WallClock;
use crate::real::lockstep::log::Log;
use crate::real::lockstep::peek::PeekState;
use crate::real::lockstep::process::PreloadedProcess;
use crate::real::lockstep::protocol::{DriverRecord, NodeRecord};
use crate::real::lockstep::sockets::{NodeSockets, SocketCallError};
use crate::real::lockstep::{LockstepError, ProbedProgram};
use crate::real::program::Brand;
use crate::real::server::{LOG, OUTPUT_FILE};
use sim_engine::network::NodeNo;
use sim_engine::network::streams::Streams;
use sim_engine::world::fingerprint::Fingerprint;
use sim_store::rng::{Purpose, Seed, SmallStream};
use sim_store::time::{Span, Time, Wall};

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
}

/// A server that exited or crashed, other than through [`Cluster::kill`](super::Cluster::kill).
#[derive(Debug, Clone)]
pub struct ServerExit {
    pub node: NodeNo,
    pub at: Time,
    pub status: ExitStatus,
    /// The process's log, followed by its standard output and standard error.
    pub log: String,
}

#[derive(Debug)]
pub(super) struct LockstepNode {
    number: NodeNo,
    pub(super) running: Option<Running>,
    pub(super) program: ProbedProgram,
    pub(super) address: SocketAddr,
    pub(super) disk: NodeDisk,
    pub(super) log: Log,
    pub(super) clock: WallClock,
    starts: u64,
}

#[derive(Debug)]
pub(super) struct Running {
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
    jitter: SmallStream,
    /// The lateness of the next timer. A peek does not draw a new one.
    lateness: Span,
    /// The time that the process has spent without listening, or `None` once it has started.
    starting_for: Option<Span>,
    /// The length of the log when the process started.
    log_start: usize,
}

impl Running {
    pub(super) fn has_input(&self) -> bool {
        !self.input.is_empty() || self.sockets.has_input()
    }

    /// Returns true if the last turn ended although a task could have continued.
    pub(super) fn is_runnable(&self) -> bool {
        self.deadline.is_some_and(|at| at <= self.busy_until)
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
        let (address, name) = (setup.address, format!("node{}", number.0));
        let (program, path) = (setup.program.clone(), &setup.program.server().path);
        let (config, nodes_conf) = (&setup.config, setup.nodes_conf.as_deref());
        let files = ServerFiles { name: &name, config, nodes_conf };
        let server =
            prepare_server_in(allowlist, directory, path, address.port(), files, Vec::new())?;
        let (log, disk) = (Log::create(&server.file(LOG))?, NodeDisk::new(server.file(""))?);
        let clock = WallClock::new(start);
        Ok(LockstepNode { number, running: None, program, address, disk, log, clock, starts: 0 })
    }

    /// Spawns the process, which runs nothing until its first turn.
    pub(super) fn start(&mut self, now: Time, seed: Seed) -> Result<(), LockstepError> {
        let (program, log_start) = (&self.program.server().path, self.log.text().len());
        let (library, directory) = (self.program.library(), self.disk.directory());
        let mut process =
            PreloadedProcess::spawn(program, &self.arguments(), library, directory, now)?;
        if !process.handshake()? {
            return Err(LockstepError::NotPreloaded(program.clone()));
        }
        self.log.set_library(library);
        self.starts += 1;
        let stream = |purpose| seed.small_stream(purpose, self.number.0.into(), self.starts);
        let (pid, ip) = (1_000 + stream(Purpose::Pid).below(30_000), self.address.ip());
        let mut input = Vec::new();
        DriverRecord::Start { pid, random: stream(Purpose::Identity).bits(), ip }.write(&mut input);
        DriverRecord::SyncTime(self.disk.sync_time).write(&mut input);
        self.running = Some(Running {
            process,
            sockets: NodeSockets::new(self.number, ip),
            observer: PeekState::default(),
            event_loop: None,
            is_paused: false,
            is_crashing: false,
            input,
            deadline: None,
            busy_until: now,
            jitter: stream(Purpose::Loop),
            lateness: Span::ZERO,
            starting_for: Some(Span::ZERO),
            log_start,
        });
        Ok(())
    }

    fn arguments(&self) -> Vec<String> {
        let (ip, port) = (self.address.ip().to_string(), self.address.port().to_string());
        let mut arguments = vec!["redis.conf", "--bind", &ip, "--port", &port, "--logfile", LOG];
        arguments.extend(["--daemonize", "no", "--protected-mode", "no"]);
        // A shared jemalloc starts its background thread without going through the library.
        arguments.extend(["--jemalloc-bg-thread", "no"]);
        let server = self.program.server();
        if server.brand != Brand::Redis || !server.version.starts_with("6.") {
            arguments.extend(["--enable-debug-command", "yes"]);
        }
        arguments.into_iter().map(str::to_owned).collect()
    }

    /// Returns the earliest time for the next turn, which may be in the past.
    pub(super) fn next_turn(&self) -> Option<Time> {
        let running = self.running.as_ref().filter(|running| !running.is_paused)?;
        if running.has_input() { Some(running.busy_until) } else { running.deadline }
    }

    /// Runs the process until all its tasks wait, or until it exits.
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
        // A peek does not wait for the driver's clock to catch up with the node's.
        let (begin, wall_offset) = (now.max(running.busy_until), self.clock.offset(now));
        DriverRecord::Resume { now: begin, wall_offset, is_peek }.write(&mut running.input);
        running.process.begin_turn(now, &running.input)?;
        running.input.clear();
        let path = &self.program.server().path;
        let unsupported = |what| LockstepError::Unsupported { program: path.clone(), what };
        let mut synced = None;
        while let Some(request) = running.process.receive(fingerprint)? {
            match request {
                NodeRecord::Wait { deadline, busy_until } => {
                    if let Some(inode) = synced {
                        self.disk.sync(now, inode)?;
                    }
                    if !is_peek {
                        running.lateness = running.jitter.span(Span::ZERO, TIMER_JITTER);
                    }
                    running.busy_until = busy_until;
                    running.deadline = deadline.map(|at| match at > busy_until {
                        true => at + running.lateness,
                        false => busy_until,
                    });
                    return self.check_startup(begin).map(|()| None);
                }
                NodeRecord::Socket(socket, call) => match running
                    .sockets
                    .call(now, net, socket, call)
                {
                    Ok(()) => {}
                    Err(SocketCallError::Invalid) => return Err(running.process.protocol_error()),
                    Err(SocketCallError::AddressInUse(address)) => {
                        return Err(unsupported(format!("another node's address, {address}")));
                    }
                },
                NodeRecord::Unsupported(what) => return Err(unsupported(what)),
                NodeRecord::Sync(inode) => synced = Some(inode),
                NodeRecord::EventLoop(state) => running.event_loop = Some(state),
                NodeRecord::Hello(_) | NodeRecord::DryReplies(_) => {
                    return Err(running.process.protocol_error());
                }
            }
        }
        let (status, log_start) = (running.process.exit_status()?, running.log_start);
        fingerprint.absorb(status.into_raw() as u64);
        self.kill(now, net);
        self.log.update();
        let output = self.log.decode(&self.disk.read(OUTPUT_FILE).unwrap_or_default());
        let log = format!("{}{output}", &self.log.text()[log_start..]);
        Ok(Some(ServerExit { node: self.number, at: now, status, log }))
    }

    /// Fails if a new process will not listen in time. `begin` is the start of its latest turn.
    fn check_startup(&mut self, begin: Time) -> Result<(), LockstepError> {
        let Some(running) = &mut self.running else { return Ok(()) };
        // A slow disk can delay a server for any length of time.
        let is_slow = self.disk.sync_time > Span::ZERO;
        running.starting_for.take_if(|_| is_slow || running.sockets.listens_on(self.address));
        let Some(spent) = &mut running.starting_for else { return Ok(()) };
        *spent = *spent + running.deadline.map_or(STARTUP_LIMIT, |at| at.since(begin));
        if *spent < STARTUP_LIMIT {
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
