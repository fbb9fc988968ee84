//! Builds the scenario for `sim serve`, and maps its errors back to the user's input.
//!
//! A session runs on TOML generated from the scenario file and the options. Diagnostics in that
//! generated text are relocated to the file or option that the value came from.

use jiff::Timestamp;

use crate::cli::args::{ServeArgs, version_key};
use crate::cli::error::{CliError, CliResult};
use crate::cli::load;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::{
    HostTable, Located, NetworkTable, NodeTable, OptionOrigin, ScenarioFile, relocate,
};

/// The scenario to serve when no file is given.
const DEFAULT_SCENARIO: &str = r#"
[config]
cluster-node-timeout = 5000

[cluster]
masters             = 3
replicas-per-master = 1
formed              = true

[script]
steps = ["wait until cluster ok"]
"#;
const DEFAULT_NAME: &str = "the default cluster";
/// A typical loopback latency.
const LATENCY: &str = "5us..15us";
/// New pods need addresses that this machine can listen on.
const POD_NETWORK: &str = "127.244.0.0";
/// The first simulated PID. It is above Linux's maximum, so killing a PID reported by INFO can
/// never hit a real process.
const FIRST_PID: u32 = 5_000_000;

const PORT_HINT: &str = "remove `--port`; to move the cluster, change the ports in the scenario";

/// The scenario file and options as the user gave them.
pub(super) struct ScenarioOrigin {
    name: String,
    bytes: Vec<u8>,
    overrides: Vec<String>,
    /// The scenario keys that were set by options such as `--real`.
    options: Vec<OptionOrigin>,
    /// Whether the user left the start date open.
    starts_now: bool,
    /// The scenario with every option applied except `--port`.
    pub(super) file: ScenarioFile,
}

impl ScenarioOrigin {
    /// Reads the scenario, and applies every option except `--port`.
    pub(super) fn read(args: &ServeArgs) -> CliResult<ScenarioOrigin> {
        let (name, bytes) = match &args.file {
            Some(path) => (load::name(path), load::text(path)?),
            None => (DEFAULT_NAME.to_owned(), DEFAULT_SCENARIO.as_bytes().to_vec()),
        };
        let mut overrides: Vec<String> = args.set.clone();
        overrides.extend(args.version.as_deref().map(version_key));
        overrides.extend(args.seed.map(|seed| format!("seed={seed}")));
        let mut file =
            sim_scenario::parse(&name, &bytes, &overrides).map_err(hide_default_source)?;

        // Warnings must quote the user's text. Errors are reported once all options are applied.
        if let Some(path) = &args.file
            && let Ok(plan) = load::load_quietly(path, &bytes, &overrides)
        {
            load::print_diagnostics(&plan);
        }

        // Remember which key each option sets, so that errors can point to the option.
        let mut options = Vec::new();
        for address in &args.real {
            let key = format!("node.{}", file.node.len());
            options.push(OptionOrigin { key, option: format!("--real {address}") });
            file.node.push(Located::new(NodeTable {
                port: Located::new(address.port()),
                ip: Some(Located::new(address.ip().to_string())),
                real: Some(Located::new(true)),
                ..NodeTable::default()
            }));
        }
        if let Some(port) = args.port {
            let key = "cluster.first-port".to_owned();
            options.push(OptionOrigin { key, option: format!("--port {port}") });
        }

        let starts_now = file.start.is_none();
        add_serving_defaults(&mut file);
        Ok(ScenarioOrigin { name, bytes, overrides, options, starts_now, file })
    }

    /// Returns `file` for a session that begins now.
    pub(super) fn with_start_date(&self, file: &ScenarioFile) -> ScenarioFile {
        let start = if self.starts_now { Some(current_date()) } else { file.start.clone() };
        ScenarioFile { start, ..file.clone() }
    }

    /// Returns a copy of the scenario in which the ports of `[cluster]` start at `port`.
    pub(super) fn with_first_port(&self, port: u16) -> CliResult<ScenarioFile> {
        let mut file = self.file.clone();
        let cluster = file.cluster.as_mut().map(|cluster| &mut cluster.value);
        // An empty span means that `masters` was not set in the file.
        let cluster = cluster.filter(|cluster| !cluster.masters.span.is_empty());
        let Some(cluster) = cluster.filter(|cluster| cluster.addresses.is_none()) else {
            let message = format!(
                "`--port` cannot be combined with {}, which names the ports of its nodes",
                self.name
            );
            return Err(CliError::usage(message, PORT_HINT));
        };
        cluster.first_port = Some(Located::new(port));
        Ok(file)
    }

    /// Converts errors in the generated TOML so that they point to the original file or option.
    pub(super) fn error(&self, generated: &Rejected) -> CliError {
        hide_default_source(self.relocate_errors(generated))
    }

    /// Builds the error for a scenario that is only invalid because of `--port`.
    pub(super) fn port_error(&self, generated: &Rejected) -> CliError {
        let mut rejected = self.relocate_errors(generated);
        rejected.diagnostics.truncate(1);
        if let Some(first) = rejected.diagnostics.first_mut() {
            let is_in_scenario = rejected.source.piece(first.span.start).start == 0;
            if is_in_scenario && self.name != DEFAULT_NAME {
                first.label = format!("with `--port`: {}", first.message);
                first.message =
                    "`--port` cannot be combined with a scenario that names ports".into();
                first.hint = Some(PORT_HINT.to_owned());
            }
        }
        hide_default_source(rejected)
    }

    fn relocate_errors(&self, generated: &Rejected) -> Box<Rejected> {
        Box::new(relocate(generated, &self.name, &self.bytes, &self.overrides, &self.options))
    }
}

/// Fills in the unset keys whose usual defaults do not suit real clients.
fn add_serving_defaults(file: &mut ScenarioFile) {
    file.start.get_or_insert_with(current_date);

    let network = file.network.get_or_insert_with(NetworkTable::default);
    network.latency.get_or_insert_with(|| Located::new(LATENCY.to_owned()));
    network.pod_network.get_or_insert_with(|| Located::new(POD_NETWORK.to_owned()));

    let host = file.host.get_or_insert_with(HostTable::default);
    host.first_pid.get_or_insert_with(|| Located::new(FIRST_PID));
}

/// Returns the default start date. It is the current time, because clients compare timestamps with
/// their own clock.
fn current_date() -> Located<String> {
    Located::new(Timestamp::now().to_string())
}

/// Strips source locations that point into the default scenario, since the user did not write it.
fn hide_default_source(mut rejected: Box<Rejected>) -> CliError {
    let Rejected { source, diagnostics } = &mut *rejected;
    let is_built_in = |offset: usize| source.piece(offset).name == DEFAULT_NAME;
    if let Some(error) = diagnostics.iter().find(|error| is_built_in(error.span.start)) {
        let message = format!("{}: {}", error.message, error.label);
        return CliError::Usage { message, hint: error.hint.clone().unwrap_or_default() };
    }
    for diagnostic in diagnostics {
        diagnostic.context.retain(|(span, _)| !is_built_in(span.start));
    }
    CliError::InvalidScenario(rejected)
}
