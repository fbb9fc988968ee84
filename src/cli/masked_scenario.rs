//! Keeps the passwords of an imported redis.conf out of a run that is to be shared.

use std::path::Path;

use crate::cli::error::{CliError, CliResult};
use crate::cli::input::ScenarioFiles;
use crate::cli::load::{load_quietly, name};
use sim_fuzz::embed_files;
use sim_scenario::{PasswordMask, draft};

/// A scenario with stand-ins for its imported passwords. Its lines keep their numbers.
pub(super) struct MaskedScenario {
    pub(super) text: Vec<u8>,
    pub(super) overrides: Vec<String>,
}

impl MaskedScenario {
    pub(super) fn of(path: &Path, text: &[u8], overrides: &[String]) -> CliResult<MaskedScenario> {
        // The loader reports the errors of a file that cannot be parsed.
        let file = sim_scenario::parse(&name(path), text, overrides).unwrap_or_default();
        let files = ScenarioFiles::of(path);
        let mask = PasswordMask::of(&file, &files);
        if mask.is_empty() {
            return Ok(MaskedScenario { text: text.to_vec(), overrides: overrides.to_vec() });
        }

        let Some(conf) = embed_files(file, &files).and_then(|file| file.redis_conf) else {
            load_quietly(path, text, overrides)?;
            let message = format!("cannot hide the passwords that {} imports", name(path));
            return Err(CliError::usage(message, "remove them from its redis.conf"));
        };
        let mut overrides: Vec<String> = overrides.iter().map(|pair| mask.apply(pair)).collect();
        // A JSON string is also a TOML string, and stays on one line.
        overrides.push(format!("redis-conf={}", serde_json::Value::from(conf.value)));
        Ok(MaskedScenario { text: mask.apply(&draft::decode(text)).into_bytes(), overrides })
    }
}
