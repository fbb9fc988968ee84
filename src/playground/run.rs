//! Handles the `run` request, which returns the viewer's data and the output of every redis-cli
//! command.

use serde::Serialize;

use crate::page::{CliRun, PageData, RecordedRun, ScriptRow};
use crate::playground::error::PageError;
use crate::playground::{PageErrors, load_to_run, to_json};
use sim_runner::Silence;
use sim_scenario::plan::Plan;
use sim_scenario::step::quote_word;

/// The result of running a scenario. Times are in microseconds since the start of the run.
#[derive(Serialize)]
struct RunReply<'a> {
    page: PageData<'a>,
    /// The time at which the script started.
    began: u64,
    ended: u64,
    ending: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<PageError>,
    commands: &'a [CliRun],
    script: Vec<ScriptRow>,
    settings: SliderValues,
    /// The options with which the page's controls run redis-cli, each followed by a space.
    cli_options: String,
}

/// The current values of the controls in the settings panel.
#[derive(Serialize)]
struct SliderValues {
    /// Serialised as a string because JavaScript numbers lose precision above 2^53.
    seed: String,
    /// The node timeout in milliseconds.
    timeout: i64,
    /// The maximum network latency in microseconds.
    latency: u64,
    /// The minimum network latency in microseconds.
    latency_low: u64,
    /// The number of replicas per master, or `None` if the scenario has no `[cluster]` table.
    replicas: Option<usize>,
    /// The server version of the first node.
    version: &'static str,
}

impl SliderValues {
    fn of(plan: &Plan) -> SliderValues {
        SliderValues {
            seed: plan.header.seed.0.to_string(),
            timeout: plan.nodes.first().map_or(0, |node| node.config.node_timeout.0),
            latency: plan.header.network.latency_high.0,
            latency_low: plan.header.network.latency_low.0,
            replicas: plan.masters.first().map(|master| master.replicas.len()),
            version: plan.version().series_name(),
        }
    }
}

/// Runs a scenario and returns the serialised reply.
pub(super) fn reply(name: &str, text: &str) -> Result<Vec<u8>, PageErrors> {
    let plan = load_to_run(name, text)?;
    let played = RecordedRun::of(&plan, &mut Silence).including_startup();
    let trace = &played.trace;
    Ok(to_json(&RunReply {
        page: played.data(name, &[]),
        began: trace.started_at.0,
        ended: trace.ended_at.0,
        ending: trace.summary.ending.word(),
        failure: trace.summary.failure.as_ref().map(|failure| PageError::at(&plan.source, failure)),
        commands: played.commands(),
        script: played.script(),
        settings: SliderValues::of(&plan),
        cli_options: cli_options(&plan),
    }))
}

fn cli_options(plan: &Plan) -> String {
    let password = plan.nodes.first().and_then(|node| node.config.get("requirepass"));
    match password.filter(|password| !password.is_empty()) {
        Some(password) => format!("--no-auth-warning -a {} ", quote_word(&password)),
        None => String::new(),
    }
}
