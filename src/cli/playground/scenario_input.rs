//! The scenario on the command line. Its file is read again whenever the page is loaded.

use std::path::Path;
use std::sync::{Mutex, PoisonError};

use serde_json::{Value, json};

use crate::cli::args::ScenarioArgs;
use crate::cli::error::{CliError, CliResult, os_message};
use crate::cli::input::{ScenarioFiles, is_stdin};
use crate::cli::load;
use crate::playground::limits;
use sim_fuzz::embed_files;

pub(super) struct ScenarioInput {
    args: ScenarioArgs,
    /// False for a built-in scenario, and for a pipe, which can only be read once.
    is_file: bool,
    last_valid: Mutex<String>,
}

impl ScenarioInput {
    pub(super) fn load(args: ScenarioArgs) -> CliResult<ScenarioInput> {
        let last_valid = Mutex::new(self_contained_text(&args)?);
        let is_file = !is_stdin(&args.file) && args.file.is_file();
        Ok(ScenarioInput { args, is_file, last_valid })
    }

    /// Returns the scenario as a string. If the file has become invalid, returns an object with the
    /// `error` and the last valid `text`.
    pub(super) fn reload(&self) -> Value {
        let mut text = self.last_valid.lock().unwrap_or_else(PoisonError::into_inner);
        if self.is_file {
            match self_contained_text(&self.args) {
                Ok(current) => *text = current,
                Err(error) => {
                    error.report(&mut anstream::stderr());
                    return json!({ "text": *text, "error": summary(&error) });
                }
            }
        }
        json!(*text)
    }
}

/// Describes an error without an excerpt, which could show any secret of a redis.conf.
fn summary(error: &CliError) -> String {
    if let CliError::InvalidScenario(rejected) = error
        && let Some(first) = rejected.diagnostics.first()
    {
        let place = rejected.source.location(first.span.start);
        return format!("{}:{}:{}: {}", place.name, place.line, place.column, first.message);
    }
    match error {
        CliError::Read { name, error, .. } => format!("cannot read {name}: {}", os_message(error)),
        CliError::Usage { message, .. } => message.clone(),
        _ => "cannot load the scenario".to_owned(),
    }
}

/// Returns the text of a scenario with its overrides and the files that it refers to, because
/// simulations read no files. The text has no passwords.
fn self_contained_text(scenario: &ScenarioArgs) -> CliResult<String> {
    let path = &scenario.file;
    let name = load::name(path);
    let hidden = load::read_hidden(path, &scenario.overrides())?;
    let (bytes, overrides) = (hidden.shared_text(), hidden.overrides);
    let plan = load::load_text(path, &bytes, &overrides)?;
    let too_large = |error| CliError::usage(format!("{name}: {error}"), "use `sim run` instead");
    limits::check_plan(&plan).map_err(too_large)?;

    let mut text =
        sim_scenario::without_pasted_text(&plan.source.file().text, &ScenarioFiles::of(path));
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
