//! `sim playground`: serves the playground on loopback, or writes it to a file.

mod export;
mod http;
mod scenario_input;
mod workers;

use std::io::{self, IsTerminal};

use crate::cli::args::PlaygroundArgs;
use crate::cli::error::{CliResult, ExitStatus};
use crate::cli::input::note;
use crate::cli::playground::scenario_input::ScenarioInput;

pub(super) fn run(args: &PlaygroundArgs, out: &mut dyn io::Write) -> CliResult {
    if let Some(path) = &args.output {
        return export::run(path);
    }

    let scenario = args.scenario().map(ScenarioInput::load).transpose()?;
    let fragment = if scenario.is_some() { "#given=scenario" } else { "" };
    let (server, address) = http::listen(args.port, scenario, http::IDLE_TIMEOUT)?;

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
