//! The `--server` option, which runs a scenario on real servers in virtual time.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use crate::cli::args::{ScenarioArgs, version_key};
use crate::cli::error::{CliError, CliResult};
use crate::cli::input::note;
use crate::cli::load::{load_quietly, name, print_notes, read_hidden};
use crate::cli::warnings::print_warnings;
use sim_core::{Seed, Version};
use sim_runner::report::shell;
use sim_runner::warnings::ScenarioWarnings;
use sim_runner::{Options, Sink};
use sim_scenario::diagnostic::Rejected;
use sim_scenario::escape::sanitised;
use sim_scenario::plan::{Plan, is_group_name};
use sim_servers::virtual_time::{self, RunError, ServerRun, Servers};

#[derive(Debug, clap::Args)]
pub(super) struct ServerArgs {
    /// Run this `redis-server` or `valkey-server` on virtual time instead of the model (Linux only;
    /// see `sim help servers`). Repeat as `LABEL=PROGRAM` for nodes with `server = "LABEL"`.
    #[arg(long, value_name = "PROGRAM")]
    server: Vec<OsString>,
}

impl ServerArgs {
    pub(super) fn is_given(&self) -> bool {
        !self.server.is_empty()
    }

    /// Checks the programs. Returns `None` if the scenario is to run on the model.
    pub(super) fn probe(&self) -> CliResult<Option<RealServers>> {
        if !self.is_given() {
            return Ok(None);
        }
        let (default, labelled) = self.programs()?;
        let servers = Servers::new(&default, &labelled).map_err(program_error)?;
        Ok(Some(RealServers {
            servers,
            options: self.server.iter().map(|value| server_option(value)).collect(),
        }))
    }

    /// Returns the program without a label, and those with labels.
    fn programs(&self) -> CliResult<(PathBuf, Vec<(String, PathBuf)>)> {
        let mut default = None;
        let mut labelled: Vec<(String, PathBuf)> = Vec::new();
        for value in &self.server {
            let Some((label, path)) = split_label(value) else {
                if default.is_some() {
                    let hint = "label the others, as in `--server old=PROGRAM`, and select them \
                        with `server = \"old\"` in a `[[node]]` table";
                    return Err(CliError::usage("only one `--server` can have no label", hint));
                }
                default = Some(PathBuf::from(value));
                continue;
            };

            if labelled.iter().any(|(other, _)| other == label) {
                let message = format!("two `--server` options have the label `{label}`");
                return Err(CliError::usage(message, "give each program its own label"));
            }
            if path.is_empty() {
                let message = format!("`--server {label}=` has no program");
                return Err(CliError::usage(message, "expected `--server LABEL=PROGRAM`"));
            }
            labelled.push((label.to_owned(), path.into()));
        }

        let Some(default) = default else {
            let hint = "add `--server PROGRAM` for the nodes that do not select a label";
            return Err(CliError::usage("every `--server` has a label", hint));
        };
        Ok((default, labelled))
    }
}

/// Splits `LABEL=PROGRAM`. Returns `None` if the value does not start with a valid label.
fn split_label(value: &OsStr) -> Option<(&str, &str)> {
    value.to_str()?.split_once('=').filter(|(label, _)| is_group_name(label))
}

/// The checked programs of `--server`.
#[derive(Debug)]
pub(super) struct RealServers {
    servers: Servers,
    /// The `--server` options, quoted for a shell.
    options: String,
}

impl RealServers {
    pub(super) fn servers(&self) -> &Servers {
        &self.servers
    }

    /// Loads a scenario with the overrides given on the command line, and without its passwords.
    pub(super) fn load(&self, args: &ScenarioArgs) -> CliResult<Plan> {
        reject_as_option(args)?;
        let hidden = read_hidden(&args.file, &args.overrides())?;
        self.load_text(&args.file, &hidden.text, &hidden.overrides)
    }

    /// Loads the text of a scenario, and checks that it can run on these servers.
    pub(super) fn load_text(
        &self,
        path: &Path,
        text: &[u8],
        overrides: &[String],
    ) -> CliResult<Plan> {
        let plan = self.load_unchecked(path, text, overrides)?;
        virtual_time::preflight(&plan, &self.servers)
            .map_err(|refusals| run_error(&plan, RunError::Unsupported(refusals)))?;
        print_warnings(&plan, &ScenarioWarnings::for_real_servers(&plan));
        print_notes(&self.servers.substitutions(&plan));
        for label in self.servers.unused_labels(&plan) {
            note(&format!(
                "no node or `upgrade` step in {} selects `--server {label}=…`",
                name(path)
            ));
        }
        Ok(plan)
    }

    /// Loads the text of a scenario for the modelled version that is nearest to the default
    /// program. That version decides which directives and commands are valid.
    pub(super) fn load_unchecked(
        &self,
        path: &Path,
        text: &[u8],
        overrides: &[String],
    ) -> CliResult<Plan> {
        // Errors are reported below, together with those of the later checks.
        let file = sim_scenario::parse(&name(path), text, overrides).unwrap_or_default();
        let cluster = file.cluster.map(|cluster| cluster.value).unwrap_or_default();

        // Keep the version of a scenario that overrides rules. They might be invalid for another
        // version, and that error would hide the real one: real servers do not support overrides.
        let sets_rules =
            cluster.rules.is_some() || file.node.iter().any(|node| node.value.rules.is_some());
        let mut overrides = overrides.to_vec();
        if !sets_rules {
            overrides.push(version_key(self.servers.version()));
        }
        let plan = load_quietly(path, text, &overrides)?;

        // The notes on which model stands in for a version do not apply to real servers.
        let mut notes = plan.notes.clone();
        for version in plan.server_versions().chain([self.servers.version()]) {
            let model_note = Version::resolve(version).ok().and_then(|resolved| resolved.note);
            notes.retain(|note| Some(note) != model_note.as_ref());
        }
        print_notes(&notes);
        if let Some(version) = cluster.version {
            self.note_version_mismatch(path, &version.value);
        }
        Ok(plan)
    }

    fn note_version_mismatch(&self, path: &Path, version: &str) {
        let is_same_series = Version::resolve(version)
            .is_ok_and(|resolved| resolved.version.series_name() == self.servers.series());
        if !is_same_series {
            let file = name(path);
            let title = self.servers.default_title();
            note(&format!("{file} is written for version `{version}`, but runs on {title}"));
        }
    }

    pub(super) fn run(
        &self,
        plan: &Plan,
        options: &Options,
        sink: &mut dyn Sink,
    ) -> CliResult<ServerRun> {
        virtual_time::run(plan, self.servers(), options, sink)
            .map_err(|error| run_error(plan, error))
    }

    /// Returns the command that repeats a run, including the `--set` options.
    pub(super) fn replay(&self, args: &ScenarioArgs, seed: Seed) -> String {
        replay_command(&args.file, &self.options, seed, &args.set)
    }

    /// Returns the `--server` options for [`replay_command`].
    pub(super) fn options(&self) -> &str {
        &self.options
    }
}

/// Formats a `--server` option for a shell, with a leading space.
pub(super) fn server_option(value: &OsStr) -> String {
    format!(" --server {}", shell::quote(&value.to_string_lossy()))
}

/// Returns the command that repeats a run. `servers` is empty for a run on the model.
pub(super) fn replay_command(path: &Path, servers: &str, seed: Seed, set: &[String]) -> String {
    let path = shell::quote(&path.to_string_lossy());
    let set: String = set.iter().map(|pair| format!(" --set {}", shell::quote(pair))).collect();
    sanitised(&format!("sim run {path}{servers} --seed {}{set}", seed.0))
}

/// Fails if `--as` is given together with `--server`.
pub(super) fn reject_as_option(args: &ScenarioArgs) -> CliResult<()> {
    if args.version.is_some() {
        let hint = "`--as` selects a version of the model; a real server has its own version";
        return Err(CliError::usage("`--as` cannot be used with `--server`", hint));
    }
    Ok(())
}

/// Converts an error of a run of `plan`. All of these errors exit with code 2.
pub(super) fn run_error(plan: &Plan, error: RunError) -> CliError {
    match error {
        RunError::Unsupported(diagnostics) => CliError::InvalidScenario(Box::new(Rejected {
            source: plan.source.clone(),
            diagnostics,
        })),
        other => CliError::usage(other.to_string(), ""),
    }
}

pub(super) fn program_error(error: RunError) -> CliError {
    let hint = match error {
        RunError::UnsupportedPlatform => {
            "use a Linux container or virtual machine, or run the model instead"
        }
        _ if error.is_host_problem() => "",
        _ => {
            "the program must be a redis-server or valkey-server, for example /usr/bin/redis-server"
        }
    };
    CliError::usage(error.to_string(), hint)
}
