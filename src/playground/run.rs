//! Handles the `run` request, which returns the viewer's data and the output of every redis-cli
//! command.

use std::ops::ControlFlow;

use serde::Serialize;

use crate::page::{Data, RecordedRun};
use crate::playground::error::PageError;
use crate::playground::{PageErrors, load_to_run, to_json};
use sim_runner::runner::record::{Job, Record, RecordEvent, Sink};
use sim_scenario::plan::Plan;

/// The result of running a scenario. Times are in microseconds since the start of the run.
#[derive(Serialize)]
struct RunReply<'a> {
    page: Data<'a>,
    /// The time at which the script started.
    began: u64,
    ended: u64,
    ending: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<PageError>,
    commands: Vec<ToolRun>,
    settings: SliderValues,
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
            replicas: plan.masters.first().map(|master| master.replicas.len()),
            version: plan.version().series_name(),
        }
    }
}

/// One invocation of redis-cli.
#[derive(Debug, Default, Serialize)]
struct ToolRun {
    at: u64,
    /// The exit time, or `None` if the command was still running when the run ended.
    until: Option<u64>,
    line: String,
    printed: String,
}

/// A sink that collects the output of every redis-cli invocation.
#[derive(Default)]
struct Terminals {
    commands: Vec<ToolRun>,
    /// The index in `commands` of the most recent foreground job.
    foreground: Option<usize>,
    background: Option<usize>,
    beside: Vec<usize>,
    /// The job that printed most recently. Typed input is appended to its output.
    last: Option<Job>,
}

impl Terminals {
    fn begin(&mut self, at: u64, line: &str) -> usize {
        self.commands.push(ToolRun { at, line: line.to_owned(), ..ToolRun::default() });
        self.commands.len() - 1
    }

    fn of(&mut self, job: Job) -> Option<&mut ToolRun> {
        let place = match job {
            Job::Foreground => self.foreground,
            Job::Background => self.background,
            Job::Beside(number) => self.beside.get(number as usize).copied(),
        };
        self.commands.get_mut(place?)
    }

    fn print(&mut self, job: Job, text: &str) {
        self.last = Some(job);
        self.of(job).into_iter().for_each(|command| command.printed.push_str(text));
    }
}

impl Sink for Terminals {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        let at = record.at.0;
        match &record.what {
            RecordEvent::Command(line) => {
                let place = self.begin(at, line);
                match line.starts_with("in background") {
                    true => self.background = Some(place),
                    false => self.foreground = Some(place),
                }
            }
            RecordEvent::Step(line, _)
                if line.starts_with("redis-cli") || line.starts_with("abort") =>
            {
                let place = self.begin(at, line);
                self.beside.push(place);
            }
            RecordEvent::Typed(line) => {
                self.print(self.last.unwrap_or(Job::Foreground), &format!("{line}\n"));
            }
            RecordEvent::Output(job, _, text) => self.print(*job, text),
            RecordEvent::Exited(job, _) => {
                self.of(*job).into_iter().for_each(|command| command.until = Some(at));
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

/// Runs a scenario and returns the serialised reply.
pub(super) fn reply(name: &str, text: &str) -> Result<Vec<u8>, PageErrors> {
    let plan = load_to_run(name, text)?;
    let mut terminals = Terminals::default();
    let played = RecordedRun::of(&plan, &mut terminals);
    let story = &played.story;
    Ok(to_json(&RunReply {
        page: Data::of(&played.shown(name, &[])),
        began: story.began.0,
        ended: story.ended.0,
        ending: story.summary.ending.word(),
        failure: story.summary.failure.as_ref().map(|failure| PageError::at(&plan.source, failure)),
        commands: terminals.commands,
        settings: SliderValues::of(&plan),
    }))
}
