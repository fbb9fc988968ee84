//! The record of the real server on which a campaign runs.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::campaign::stats::CampaignStats;
use crate::driver::error::{CampaignError, CampaignResult};
use crate::faults::kind::FaultKind;
use crate::real_server::{FuzzedServer, ServerIdentity};
use sim_scenario::units::plural;

/// The server on which a campaign's test cases have run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ServerRecord {
    identity: ServerIdentity,
    /// The path as the user last gave it. It only appears in replay commands, and is never
    /// executed, because a campaign directory may come from someone else.
    path: String,
}

impl ServerRecord {
    pub fn of(server: Option<&FuzzedServer>, path: Option<&PathBuf>) -> Option<ServerRecord> {
        Some(ServerRecord {
            identity: server?.identity().clone(),
            path: path?.display().to_string(),
        })
    }

    /// Returns the options of `sim run` that replay a test case.
    pub fn run_args(&self) -> Vec<String> {
        vec!["--server".to_owned(), self.path.clone()]
    }

    /// Describes the server, the faults that were left out, and the runs without a result.
    pub fn notes(&self, stats: &CampaignStats) -> Vec<String> {
        let faults = FuzzedServer::UNSUPPORTED_FAULTS.map(FaultKind::name).join(", ");
        let mut notes = vec![format!("on {}, without the faults {faults}", self.identity)];
        if let Some((seed, error)) = stats.incomplete_cases.first_key_value() {
            let count = plural(stats.incomplete_cases.len(), "test case");
            notes.push(format!("{count} could not be completed, first seed {seed}: {error}"));
        }
        notes
    }
}

/// Fails unless the campaign in `dir` ran on the expected server, or on the model if that is `None`.
pub fn check_same_server(
    dir: &Path,
    stored: Option<&ServerRecord>,
    expected: Option<&ServerRecord>,
) -> CampaignResult<()> {
    let stored = stored.map(|record| &record.identity);
    let expected = expected.map(|record| &record.identity);
    if stored == expected {
        return Ok(());
    }

    Err(CampaignError::ServerMismatch {
        path: dir.to_owned(),
        stored: target_name(stored),
        expected: target_name(expected),
    })
}

fn target_name(server: Option<&ServerIdentity>) -> String {
    server.map_or("the model".into(), ToString::to_string)
}
