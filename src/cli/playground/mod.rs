//! `sim playground`: serves the playground on loopback, or writes it to a file.

mod export;
mod http;
mod workers;

use std::io::{self, IsTerminal};
use std::path::Path;

use crate::cli::args::{PlaygroundArgs, ScenarioArgs};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::input::{ScenarioFiles, note};
use crate::cli::load;
use crate::playground::limits;
use sim_fuzz::embed_files;

pub(super) fn run(args: &PlaygroundArgs, out: &mut dyn io::Write) -> CliResult {
    if let Some(path) = &args.output {
        return export::run(path);
    }

    let scenario = args.scenario().as_ref().map(self_contained).transpose()?;
    let fragment = if scenario.is_some() { "#given=scenario" } else { "" };
    let (server, address) = http::listen(args.port, scenario.as_deref(), http::IDLE_TIMEOUT)?;

    let url = format!("http://{address}/{fragment}");
    writeln!(out, "The playground is at {url}\nPress Ctrl-C to stop it.")?;
    out.flush()?;
    if !args.no_browser && io::stdout().is_terminal() {
        open_browser(&url);
    }

    server.join()?;
    Ok(ExitStatus::Success)
}

fn open_browser(url: &str) {
    if open::that_detached(url).is_err() {
        note("could not start a browser; open the address yourself");
    }
}

/// Returns the text of a scenario with its overrides and the files that it refers to, because
/// requests read no files.
fn self_contained(scenario: &ScenarioArgs) -> CliResult<String> {
    let path = &scenario.file;
    let overrides = scenario.overrides();
    let name = load::name(path);
    let bytes = load::text(path)?;
    let plan = load::load_text(path, &bytes, &overrides)?;
    let too_large = |error| CliError::usage(format!("{name}: {error}"), "use `sim run` instead");
    limits::check_plan(&plan).map_err(too_large)?;

    let mut text = plan.source.file().text.to_string();
    if !overrides.is_empty() || sim_scenario::load(&name, text.as_bytes(), &[]).is_err() {
        text = with_embedded_files(path, &bytes, &overrides).ok_or_else(|| {
            let message = format!("{name} refers to files that the playground cannot embed");
            CliError::usage(message, "use `sim page` to view its run in a browser")
        })?;
    }

    limits::check_text(&text).map_err(too_large)?;
    Ok(text)
}

fn with_embedded_files(path: &Path, bytes: &[u8], overrides: &[String]) -> Option<String> {
    let file = sim_scenario::parse("scenario", bytes, overrides).ok()?;
    let text = embed_files(file, &ScenarioFiles::of(path))?.to_toml().ok()?;
    sim_scenario::load("scenario", text.as_bytes(), &[]).ok()?;
    Some(text)
}
