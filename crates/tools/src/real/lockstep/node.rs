//! One node: its files, its clock, and the turns of its current process.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use rustix::process::Signal;

use crate::real::allowlist::Allowlist;
use crate::real::checked::{ServerFiles, prepare_server};
use crate::real::group::ProcessGroup;
use crate::real::lockstep::LockstepError;
use crate::real::lockstep::process::Process;
use crate::real::lockstep::protocol::{Input, Request};
use crate::real::lockstep::sockets::{CallError, Sockets};
use crate::real::program::{Brand, ServerProgram};
use crate::real::server::{LOG, OUTPUT_FILE};
use sim_engine::network::NodeNo;
use sim_engine::network::streams::Streams;
use sim_engine::world::fingerprint::Fingerprint;
use sim_store::rng::{Purpose, Seed, SmallStream};
use sim_store::time::{Span, Time, Wall};

/// The maximum lateness of a timer. It keeps the crons of different nodes from staying in phase.
const TIMER_JITTER: Span = Span::micros(100);

/// The description of a node.
#[derive(Debug, Clone)]
pub struct NodeSetup {
    /// The server executable or a wrapper script. It must not come from a scenario.
    pub program: PathBuf,
    /// The client address. It only exists on the simulated network.
    pub address: SocketAddr,
    /// The contents of redis.conf, which must pass the allowlist.
    pub config: String,
    pub nodes_conf: Option<String>,
}

/// A server that exited or crashed, other than through [`Cluster::kill`](super::Cluster::kill).
#[derive(Debug, Clone)]
pub struct Exit {
    pub node: NodeNo,
    pub at: Time,
    pub status: ExitStatus,
    /// The process's log, followed by its standard output and standard error.
    pub log: String,
}

#[derive(Debug)]
pub(super) struct Node {
    number: NodeNo,
    program: ServerProgram,
    address: SocketAddr,
    directory: PathBuf,
    /// The Unix time at `Time::ZERO` by this node's clock, in microseconds.
    pub(super) wall_offset: i64,
    starts: u64,
    pub(super) running: Option<Running>,
}

#[derive(Debug)]
pub(super) struct Running {
    pub(super) process: Process,
    pub(super) sockets: Sockets,
    pub(super) is_paused: bool,
    /// Encoded records for the next turn, other than socket events.
    input: Vec<u8>,
    deadline: Option<Time>,
    /// The time that the node's clock reached in its last turn.
    busy_until: Time,
    jitter: SmallStream,
    /// The length of the log when the process started.
    log_start: usize,
}

impl Node {
    /// Checks and writes the node's files.
    pub(super) fn new(
        number: NodeNo,
        setup: &NodeSetup,
        program: ServerProgram,
        start: Wall,
        allowlist: &Allowlist,
        group: &ProcessGroup,
    ) -> Result<Node, LockstepError> {
        let (address, name) = (setup.address, setup.address.to_string());
        let (config, nodes_conf) = (&setup.config, setup.nodes_conf.as_deref());
        let files = ServerFiles { name: &name, config, nodes_conf };
        let server =
            prepare_server(allowlist, group, &program.path, address.port(), files, Vec::new())?;
        let (directory, wall_offset) = (server.file(""), start.0 as i64);
        Ok(Node { number, program, address, directory, wall_offset, starts: 0, running: None })
    }

    /// Spawns the process, which runs nothing until its first turn.
    pub(super) fn start(
        &mut self,
        now: Time,
        seed: Seed,
        library: &Path,
    ) -> Result<(), LockstepError> {
        let (program, log_start) = (&self.program.path, self.read(LOG).len());
        let mut process =
            Process::spawn(program, &self.arguments(), library, &self.directory, now)?;
        if !process.handshake()? {
            return Err(LockstepError::NotPreloaded(program.clone()));
        }
        self.starts += 1;
        let stream = |purpose| seed.small_stream(purpose, self.number.0.into(), self.starts);
        let (pid, ip) = (1_000 + stream(Purpose::Pid).below(30_000), self.address.ip());
        let mut input = Vec::new();
        Input::Start { pid, random: stream(Purpose::Identity).bits(), ip }.write(&mut input);
        self.running = Some(Running {
            process,
            sockets: Sockets::new(self.number, ip),
            is_paused: false,
            input,
            deadline: None,
            busy_until: now,
            jitter: stream(Purpose::Loop),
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
        if self.program.brand != Brand::Redis || !self.program.version.starts_with("6.") {
            arguments.extend(["--enable-debug-command", "yes"]);
        }
        arguments.into_iter().map(str::to_owned).collect()
    }

    /// Returns the earliest time for the next turn, which may be in the past.
    pub(super) fn next_turn(&self) -> Option<Time> {
        let running = self.running.as_ref().filter(|running| !running.is_paused)?;
        let has_input = !running.input.is_empty() || running.sockets.has_input();
        if has_input { Some(running.busy_until) } else { running.deadline }
    }

    /// Runs the process until all its tasks wait, or until it exits.
    pub(super) fn run_turn(
        &mut self,
        now: Time,
        net: &mut Streams,
        fingerprint: &mut Fingerprint,
    ) -> Result<Option<Exit>, LockstepError> {
        let Some(running) = &mut self.running else { return Ok(None) };
        running.sockets.write_input(&mut running.input);
        Input::Resume { now, wall_offset: self.wall_offset }.write(&mut running.input);
        running.process.begin_turn(now, &running.input)?;
        running.input.clear();
        let unsupported =
            |what| LockstepError::Unsupported { program: self.program.path.clone(), what };
        while let Some(request) = running.process.receive(fingerprint)? {
            match request {
                Request::Wait { deadline, busy_until } => {
                    running.busy_until = busy_until;
                    running.deadline = deadline.map(|at| match at > busy_until {
                        true => at + running.jitter.span(Span::ZERO, TIMER_JITTER),
                        false => busy_until,
                    });
                    return Ok(None);
                }
                Request::Socket(socket, call) => match running.sockets.call(now, net, socket, call)
                {
                    Ok(()) => {}
                    Err(CallError::Invalid) => return Err(running.process.protocol_error()),
                    Err(CallError::AddressInUse(address)) => {
                        return Err(unsupported(format!("another node's address, {address}")));
                    }
                },
                Request::Unsupported(what) => return Err(unsupported(what)),
                Request::Hello => return Err(running.process.protocol_error()),
            }
        }
        let (status, log_start) = (running.process.exit_status()?, running.log_start);
        fingerprint.absorb(status.into_raw() as u64);
        self.kill(now, net);
        let (log, output) = (self.read(LOG), self.read(OUTPUT_FILE));
        let log = [log.get(log_start..).unwrap_or_default(), &output].concat();
        let log = String::from_utf8_lossy(&log).into_owned();
        Ok(Some(Exit { node: self.number, at: now, status, log }))
    }

    pub(super) fn signal(&mut self, signal: Signal) {
        if let Some(running) = &mut self.running {
            Input::Signal(signal.as_raw()).write(&mut running.input);
        }
    }

    pub(super) fn kill(&mut self, now: Time, net: &mut Streams) {
        if let Some(mut running) = self.running.take() {
            running.sockets.close_all(now, net);
        }
    }

    /// Returns the contents of a file in the node's directory, or nothing if it does not exist.
    pub(super) fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.directory.join(name)).unwrap_or_default()
    }
}
