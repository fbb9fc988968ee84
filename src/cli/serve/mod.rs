//! `sim serve`: serves a virtual cluster to real clients over TCP.

mod faults;
mod imported;
mod origin;
mod supervisor;
mod tls;

use std::io::{self, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::ControlFlow;
use std::path::Path;
use std::process::Command;

use rustix::process::{Resource, getrlimit, setrlimit};

use crate::cli::args::{ServeArgs, ServeSpeed};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::input::{ScenarioFiles, warn};
use crate::cli::load;
use crate::cli::output::{OutputFile, OutputKind};
use crate::cli::serve::faults::FaultRun;
use crate::cli::serve::imported::ImportedFiles;
use crate::cli::serve::origin::ScenarioOrigin;
use crate::cli::serve::supervisor::Supervisor;
use crate::cli::serve::tls::CaCertFile;
use crate::live::{LiveCluster, ServerError, Speed, free_port};
use sim_runner::LiveSession;
use sim_scenario::ScenarioFile;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::load_for_real_clients;
use sim_scenario::plan::Plan;
use sim_scenario::plan::recording::SESSION_END;
use sim_servers::comparison::check_external_addresses;
use sim_servers::process::RealServerError;

/// The number of attempts to find free ports. Retries are needed because another process may take a
/// port before it is bound.
const BIND_ATTEMPTS: usize = 10;
const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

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
            Err(ServeError::Bind(ServerError::Bind { .. }))
                if args.port == Some(0) && tries < BIND_ATTEMPTS => {}
            Err(ServeError::Bind(error)) => return Err(server_error(error)),
        }
    }
}

/// Starts the cluster, opens its ports, and serves clients until the session ends.
fn serve(
    args: &ServeArgs,
    origin: &ScenarioOrigin,
    err: &mut dyn io::Write,
) -> Result<ExitStatus, ServeError> {
    let path = scenario_path(args);
    let name = load::name(path);
    let imported = ImportedFiles::new(ScenarioFiles::of(path));
    let load_plan = |text: &str| load_for_real_clients(&name, text.as_bytes(), &imported);
    let file = scenario(args, origin, &load_plan)?;

    // The server begins another session for each reset. Only the first may read from the disk.
    let begin_session = || LiveSession::begin(&origin.with_start_date(&file), &load_plan);
    let session = begin_session().map_err(|rejected| origin.error(&rejected))?;
    imported.close();

    let speed = speed(args, session.plan())?;
    let endpoints = ServedEndpoints::of(args, &session)?;
    let recording =
        args.save.as_deref().map(|path| OutputFile::at(path, RECORDING_FILES)).transpose()?;

    raise_file_limit();
    let mut server =
        LiveCluster::open(args.bind, session, &begin_session, endpoints.control, speed)
            .map_err(ServeError::Bind)?;
    server.on_note(|note| {
        let _ = writeln!(io::stderr(), "note: {note}");
    });
    Ok(serve_clients(args, server, &endpoints, recording, err)?)
}

/// Starts the command after `--`, if any, and serves until the session ends. Then saves the results.
fn serve_clients(
    args: &ServeArgs,
    mut server: LiveCluster<'_>,
    endpoints: &ServedEndpoints,
    recording: Option<OutputFile>,
    err: &mut dyn io::Write,
) -> CliResult {
    let authority = if args.tls { Some(tls::enable(args, &mut server)?) } else { None };
    let mut fault = FaultRun::start(&args.verdict);
    let command = client_command(args, endpoints, authority.as_ref(), fault.as_ref());
    let supervisor = Supervisor::start(command, || endpoints.announce(authority.as_ref(), err))
        .map_err(start_error)?;

    let serve_result = server.serve(
        || supervisor.control(),
        |session| match &mut fault {
            Some(fault) => fault.drive(session),
            None => ControlFlow::Continue(()),
        },
    );
    let _ = write!(err, "{}", server.unmodelled());

    // The server is dropped after the recording is saved. This closes the ports even if the command
    // is still running.
    let (save_result, exit_code) = supervisor.finish(move || match (fault, recording) {
        (Some(fault), _) => fault.finish(&mut server),
        (None, Some(file)) => save(&file, server.session()),
        (None, None) => Ok(()),
    });

    // Errors are only returned now, so that the results are saved even if serving has failed.
    serve_result.map_err(server_error)?;
    save_result?;
    match exit_code {
        Some(0) | None => Ok(ExitStatus::Success),
        Some(code) => Err(CliError::ChildExited(code)),
    }
}

/// The addresses at which clients reach the virtual nodes and the control port.
struct ServedEndpoints {
    first_node: SocketAddr,
    last_port: u16,
    control: SocketAddr,
}

impl ServedEndpoints {
    fn of(args: &ServeArgs, session: &LiveSession<'_>) -> CliResult<ServedEndpoints> {
        let plan = session.plan();
        let virtual_nodes = plan.roster.all().filter(|node| !plan.nodes[node.index()].real);
        let nodes: Vec<SocketAddr> = virtual_nodes.map(|node| session.address(node)).collect();
        let (Some(first), Some(last)) = (nodes.first(), nodes.last()) else {
            let message = "the scenario has only real servers and no virtual nodes";
            return Err(CliError::usage(message, "add a `[cluster]` or `[[node]]` table"));
        };

        Ok(ServedEndpoints {
            first_node: SocketAddr::new(args.bind.unwrap_or(first.ip()), first.port()),
            last_port: last.port(),
            control: SocketAddr::new(args.bind.unwrap_or(LOOPBACK), control_port(args, &nodes)?),
        })
    }

    fn announce(&self, authority: Option<&CaCertFile>, err: &mut dyn io::Write) {
        let ServedEndpoints { first_node, last_port, control } = self;
        // Keep serving even if stderr is closed.
        let _ = writeln!(err, "ready: {first_node} to {last_port}, control at {}", control.port());
        if let Some(file) = authority {
            let _ = writeln!(err, "TLS: clients must trust {}", file.path.display());
        }
    }
}

/// Builds the command after `--`, with the environment variables that lead it to the cluster.
fn client_command(
    args: &ServeArgs,
    endpoints: &ServedEndpoints,
    authority: Option<&CaCertFile>,
    fault: Option<&FaultRun<'_>>,
) -> Option<Command> {
    let (program, arguments) = args.command.split_first()?;

    // A listener on the wildcard address is also reachable through loopback.
    let mut address = endpoints.first_node;
    if address.ip().is_unspecified() {
        address.set_ip(LOOPBACK);
    }
    let scheme = if args.tls { "rediss" } else { "redis" };

    let mut command = Command::new(program);
    command.args(arguments);
    command.env("SIM_PORT", endpoints.control.port().to_string());
    command.env("REDIS_URL", format!("{scheme}://{address}"));
    if let Some(file) = authority {
        command.env("SIM_TLS_CA", &file.path);
    }
    if let Some(fault) = fault {
        fault.prepare(&mut command);
    }
    Some(command)
}

fn speed(args: &ServeArgs, plan: &Plan) -> CliResult<Speed> {
    if args.speed != ServeSpeed::Real && plan.nodes.iter().any(|node| node.real) {
        let message = "`--speed` cannot be used with real servers, which run on the wall clock";
        return Err(CliError::usage(message, "remove `--speed`"));
    }
    Ok(match args.speed {
        ServeSpeed::Real => Speed::RealTime,
        ServeSpeed::Max => Speed::Max,
        ServeSpeed::Step => Speed::Step,
    })
}

/// A first port that a scenario is unlikely to name.
const PROBE_PORT: u16 = 21_357;

fn scenario_path(args: &ServeArgs) -> &Path {
    args.file.as_deref().unwrap_or(Path::new("session"))
}

/// Applies `--port` to the scenario and checks the result.
fn scenario(
    args: &ServeArgs,
    origin: &ScenarioOrigin,
    load_plan: &dyn Fn(&str) -> Result<Plan, Box<Rejected>>,
) -> CliResult<ScenarioFile> {
    let file = match args.port {
        None => origin.file.clone(),
        // Port 0 selects any free range of ports.
        Some(0) => {
            // A real server may use one of the default ports, which the cluster is about to leave.
            let plan = match LiveSession::check(&origin.file, load_plan) {
                Ok(plan) => plan,
                Err(rejected) => {
                    let moved = origin.with_first_port(PROBE_PORT).ok();
                    let plan = moved.and_then(|file| LiveSession::check(&file, load_plan).ok());
                    plan.ok_or_else(|| origin.error(&rejected))?
                }
            };
            let node_count = u16::try_from(plan.nodes.len()).unwrap_or(u16::MAX);
            let first_port = free_port(node_count).map_err(|error| server_error(error.into()))?;
            origin.with_first_port(first_port)?
        }
        Some(port) => origin.with_first_port(port)?,
    };

    let plan = LiveSession::check(&file, load_plan).map_err(|rejected| {
        // Blame `--port` if the scenario is valid without it.
        if args.port.is_some() && LiveSession::check(&origin.file, load_plan).is_ok() {
            origin.port_error(&rejected)
        } else {
            origin.error(&rejected)
        }
    })?;

    // A real server must not learn of addresses outside the cluster through gossip.
    if plan.nodes.iter().any(|node| node.real) {
        let diagnostics = check_external_addresses(&plan);
        if !diagnostics.is_empty() {
            return Err(origin.error(&Rejected { source: plan.source, diagnostics }));
        }
    }
    Ok(file)
}

/// Checks the scenario, and returns true if its cluster cannot be moved to free ports.
fn has_fixed_ports(args: &ServeArgs, origin: &ScenarioOrigin) -> CliResult<bool> {
    let path = scenario_path(args);
    let name = load::name(path);
    let files = ScenarioFiles::of(path);
    let load_plan = |text: &str| load_for_real_clients(&name, text.as_bytes(), &files);
    let file = scenario(args, origin, &load_plan)?;
    if file.node.iter().any(|node| node.value.real.as_ref().is_some_and(|real| real.value)) {
        let message = "`--faults` cannot be used with real servers";
        return Err(CliError::usage(message, "remove the nodes that have `real = true`"));
    }

    // Both `--port N` and `[[node]]` tables name ports explicitly.
    if args.port.is_some_and(|port| port != 0) || !file.node.is_empty() {
        return Ok(true);
    }

    // Steps may also name ports. Detect that by moving the cluster, which makes them invalid.
    let Ok(moved) = origin.with_first_port(PROBE_PORT) else { return Ok(true) };
    Ok(LiveSession::check(&moved, &load_plan).is_err())
}

fn start_error(error: RealServerError) -> CliError {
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
        ServerError::Bind { .. } => {
            "choose other ports with `--port N`, or free ones with `--port 0`"
        }
        ServerError::NonLocalAddress(_) => {
            "clients would be redirected to another machine; give the nodes local addresses"
        }
        ServerError::Exposed(_) => "pass `--bind 0.0.0.0` to allow this",
        ServerError::DuplicateAddress(_) => "with `--bind`, each node needs its own port",
        ServerError::NotAllowed(_) | ServerError::System(_) => "",
    };
    CliError::usage(error.to_string(), hint)
}

/// Recorded sessions are recognised by their last step, which is always this comment.
const RECORDING_FILES: OutputKind =
    OutputKind { name: "a recorded session", matches: |text| text.contains(SESSION_END) };

fn save(file: &OutputFile, session: &LiveSession<'_>) -> CliResult<()> {
    let text = recording_of(session);
    file.write(|out| out.write_all(text.as_bytes()))
}

/// Returns the session as a scenario. If the traffic was too large to record, warns and omits it.
fn recording_of(session: &LiveSession<'_>) -> String {
    session.scenario().unwrap_or_else(|| {
        warn(
            "the recording has the steps but no client traffic, which exceeded 64 MB; its replay \
             lacks the clients' writes, so it can differ from the session",
        );
        session.bare_scenario()
    })
}
