//! `sim serve`: serves a virtual cluster to real clients over TCP.

mod faults;
mod imported;
mod origin;
mod supervisor;
mod tls;

use std::io::{self, Write as _};
use std::net::{IpAddr, SocketAddr};
use std::ops::ControlFlow;
use std::process::Command;

use rustix::process::{Resource, getrlimit, setrlimit};

use crate::cli::args::{ServeArgs, ServeSpeed};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::input::ScenarioFiles;
use crate::cli::load;
use crate::cli::output::{OutputFile, OutputKind};
use crate::cli::serve::faults::FaultRun;
use crate::cli::serve::imported::ImportedFiles;
use crate::cli::serve::origin::ScenarioOrigin;
use crate::cli::serve::supervisor::Supervisor;
use crate::live::{LiveCluster, ServerError, Speed, free_port};
use sim_runner::runner::session::LiveSession;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::file::ScenarioFile;
use sim_scenario::plan::Plan;
use sim_servers::real::RealError;
use sim_servers::verify::foreign_addresses;

/// The number of attempts to find free ports. Retries are needed because another process may take a
/// port before it is bound.
const TRIES: usize = 10;

/// An error while starting or serving the cluster.
enum ServeError {
    /// The ports could not be bound. With `--port 0`, this is retried.
    Bind(ServerError),
    Other(CliError),
}

impl<E: Into<CliError>> From<E> for ServeError {
    fn from(error: E) -> ServeError {
        ServeError::Other(error.into())
    }
}

pub(super) fn run(args: &ServeArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    if !args.verdict.faults.is_empty() && args.verdict.run_fault.is_none() {
        return faults::run(args, out, err);
    }
    let origin = ScenarioOrigin::read(args)?;
    let mut tries = 0;
    loop {
        tries += 1;
        match serve(args, &origin, err) {
            Ok(status) => return Ok(status),
            Err(ServeError::Other(error)) => return Err(error),
            Err(ServeError::Bind(ServerError::Port { .. }))
                if args.port == Some(0) && tries < TRIES => {}
            Err(ServeError::Bind(error)) => return Err(server_error(error)),
        }
    }
}

fn serve(
    args: &ServeArgs,
    origin: &ScenarioOrigin,
    err: &mut dyn io::Write,
) -> Result<ExitStatus, ServeError> {
    let path = args.file.as_deref().unwrap_or_else(|| "session".as_ref());
    let (name, imported) = (load::name(path), ImportedFiles::new(ScenarioFiles::of(path)));
    let reload = |text: &str| sim_scenario::load_from(&name, text.as_bytes(), &[], &imported);
    let file = scenario(args, origin, &reload)?;
    let begin = || LiveSession::begin(&origin.dated(&file), &reload);
    let session = begin().map_err(|rejected| origin.error(&rejected))?;
    imported.close();
    if args.speed != ServeSpeed::Real && session.plan().nodes.iter().any(|node| node.real) {
        let message =
            "`--speed` cannot be used with real servers, which run on the wall clock".to_owned();
        return Err(CliError::usage(message, "remove `--speed`").into());
    }
    let plan = session.plan();
    let virtual_nodes = plan.roster.all().filter(|node| !plan.nodes[node.index()].real);
    let nodes: Vec<SocketAddr> = virtual_nodes.map(|node| session.address(node)).collect();
    if nodes.is_empty() {
        let message = "the scenario has only real servers and no virtual nodes".to_owned();
        return Err(CliError::usage(message, "add a `[cluster]` or `[[node]]` table").into());
    }
    let local = IpAddr::from([127, 0, 0, 1]);
    let control = SocketAddr::new(args.bind.unwrap_or(local), control_port(args, &nodes)?);
    let recording =
        args.save.as_deref().map(|path| OutputFile::at(path, RECORDINGS)).transpose()?;
    raise_file_limit();
    let speed = match args.speed {
        ServeSpeed::Real => Speed::Real,
        ServeSpeed::Max => Speed::Max,
        ServeSpeed::Step => Speed::Step,
    };
    let server = LiveCluster::open_at(args.bind, session, &begin, control, speed);
    let mut server = server.map_err(ServeError::Bind)?;
    server.on_note(|note| drop(writeln!(io::stderr(), "note: {note}")));
    let authority = args.tls.then(|| tls::enable(args, &mut server)).transpose()?;
    let (first, last) = (nodes[0], nodes[nodes.len() - 1]);
    let first = SocketAddr::new(args.bind.unwrap_or(first.ip()), first.port());
    let mut fault = FaultRun::start(&args.verdict);
    let command = args.command.split_first().map(|(program, words)| {
        let mut command = Command::new(program);
        command.args(words).env("SIM_PORT", control.port().to_string());
        // A listener on the wildcard address is also reachable through loopback.
        let ip = if first.ip().is_unspecified() { local } else { first.ip() };
        let scheme = if args.tls { "rediss" } else { "redis" };
        command.envs(authority.as_ref().map(|file| ("SIM_TLS_CA", &file.path)));
        command.env("REDIS_URL", format!("{scheme}://{}", SocketAddr::new(ip, first.port())));
        fault.iter().for_each(|fault| fault.prepare(&mut command));
        command
    });
    let announce = || {
        // Keep serving even if stderr is closed.
        let _ = writeln!(err, "ready: {first} to {}, control at {}", last.port(), control.port());
        if let Some(file) = &authority {
            let _ = writeln!(err, "TLS: clients must trust {}", file.path.display());
        }
    };
    let supervisor = Supervisor::start(command, announce).map_err(cannot_start)?;
    let served = server.serve_driven(
        || supervisor.control(),
        |session| fault.as_mut().map_or(ControlFlow::Continue(()), |fault| fault.drive(session)),
    );
    let _ = write!(err, "{}", server.unmodelled());
    // The server is dropped after the recording is saved. This closes the ports even if the command
    // is still running.
    let (saved, exit_code) = supervisor.finish(move || match fault {
        Some(fault) => fault.finish(&mut server),
        None => recording.map_or(Ok(()), |file| save(&file, server.session())),
    });
    served.map_err(server_error)?;
    saved?;
    match exit_code {
        Some(0) | None => Ok(ExitStatus::Success),
        Some(code) => Err(CliError::ChildExited(code).into()),
    }
}

/// Applies `--port` to the scenario and checks the result.
fn scenario(
    args: &ServeArgs,
    origin: &ScenarioOrigin,
    read: &dyn Fn(&str) -> Result<Plan, Box<Rejected>>,
) -> CliResult<ScenarioFile> {
    let check = |file: &ScenarioFile| LiveSession::check(file, read);
    let without_port = || check(&origin.file).map_err(|rejected| origin.error(&rejected));
    let file = match args.port {
        None => origin.file.clone(),
        Some(0) => {
            let count = u16::try_from(without_port()?.nodes.len()).unwrap_or(u16::MAX);
            origin.at_port(free_port(count).map_err(|error| server_error(error.into()))?)?
        }
        Some(port) => origin.at_port(port)?,
    };
    let plan =
        check(&file).map_err(|rejected| match args.port.is_some() && without_port().is_ok() {
            true => origin.port_error(&rejected),
            false => origin.error(&rejected),
        })?;
    let has_real_servers = plan.nodes.iter().any(|node| node.real);
    let diagnostics = if has_real_servers { foreign_addresses(&plan) } else { Vec::new() };
    match diagnostics.is_empty() {
        true => Ok(file),
        false => Err(origin.error(&Rejected { source: plan.source, diagnostics })),
    }
}

/// Checks the scenario, and returns true if its cluster cannot be moved to free ports.
fn has_fixed_ports(args: &ServeArgs, origin: &ScenarioOrigin) -> CliResult<bool> {
    /// A first port that a scenario is unlikely to name.
    const ELSEWHERE: u16 = 21_357;
    let path = args.file.as_deref().unwrap_or_else(|| "session".as_ref());
    let (name, files) = (load::name(path), ScenarioFiles::of(path));
    let read = |text: &str| sim_scenario::load_from(&name, text.as_bytes(), &[], &files);
    let file = scenario(args, origin, &read)?;
    if file.node.iter().any(|node| node.value.real.as_ref().is_some_and(|real| real.value)) {
        let message = "`--faults` cannot be used with real servers";
        return Err(CliError::usage(message, "remove the nodes that have `real = true`"));
    }
    let can_move = || {
        let moved = origin.at_port(ELSEWHERE);
        file.node.is_empty() && moved.is_ok_and(|file| LiveSession::check(&file, &read).is_ok())
    };
    Ok(args.port.is_some_and(|port| port != 0) || !can_move())
}

fn cannot_start(error: RealError) -> CliError {
    CliError::usage(
        error.to_string(),
        "the arguments after `--` must be a command and its arguments",
    )
}

fn control_port(args: &ServeArgs, nodes: &[SocketAddr]) -> CliResult<u16> {
    let first = nodes.iter().map(SocketAddr::port).min().unwrap_or(7_000);
    match args.control {
        Some(0) => free_port(1).map_err(|error| server_error(error.into())),
        port => Ok(port.unwrap_or(first.saturating_sub(1))),
    }
}

/// Raises the soft limit on open files to the hard limit, since each client needs a file
/// descriptor.
fn raise_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    let _ =
        setrlimit(Resource::Nofile, rustix::process::Rlimit { current: limit.maximum, ..limit });
}

fn server_error(error: ServerError) -> CliError {
    let hint = match &error {
        ServerError::Port { .. } => {
            "choose other ports with `--port N`, or free ones with `--port 0`"
        }
        ServerError::Elsewhere(_) => {
            "clients would be redirected to another machine; give the nodes local addresses"
        }
        ServerError::Exposed(_) => "pass `--bind 0.0.0.0` to allow this",
        ServerError::Shared(_) => "with `--bind`, each node needs its own port",
        ServerError::NotAllowed(_) | ServerError::System(_) => "",
    };
    CliError::usage(error.to_string(), hint)
}

/// Recorded sessions are recognised by their last step, which is always this comment.
const RECORDINGS: OutputKind = OutputKind {
    name: "a recorded session",
    matches: |text| text.contains("# the end of the session"),
};

fn save(file: &OutputFile, session: &LiveSession<'_>) -> CliResult<()> {
    let Some(text) = session.scenario(true) else {
        let message = "the session was not saved: clients sent more commands than can be recorded";
        return Err(CliError::usage(message, "`SIM RESET` starts a new recording"));
    };
    file.write(|out| out.write_all(text.as_bytes()))
}
