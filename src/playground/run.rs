//! What happens in a scenario: the data of its page, and what every redis-cli has printed.

use std::ops::ControlFlow;

use serde::Serialize;

use crate::page::{Data, NODES_MAX, Played};
use crate::playground::mistake::{self, PageMistake};
use crate::playground::{Mistakes, written};
use sim_runner::runner::record::{Job, Record, Sink, What};
use sim_scenario::load;
use sim_scenario::plan::Plan;
use sim_store::rules::Version;

/// What happens in a scenario. Times are microseconds since the run began.
#[derive(Serialize)]
struct RunReply<'a> {
    page: Data<'a>,
    /// When the script began, and when the run was over.
    began: u64,
    ended: u64,
    ending: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<PageMistake>,
    commands: Vec<ToolRun>,
    settings: SliderValues,
}

/// What sliders show.
#[derive(Serialize)]
struct SliderValues {
    /// As text: JavaScript has no exact numbers above 2^53.
    seed: String,
    /// In milliseconds.
    timeout: i64,
    /// How long a message is under way at most, in microseconds.
    latency: u64,
    /// None if there is no `[cluster]` that has them.
    replicas: Option<usize>,
    /// The name of the version that the first node is.
    version: &'static str,
}

impl SliderValues {
    fn of(plan: &Plan) -> SliderValues {
        SliderValues {
            seed: plan.header.seed.0.to_string(),
            timeout: plan.nodes.first().map_or(0, |node| node.config.node_timeout.0),
            latency: plan.header.network.latency_high.0,
            replicas: plan.masters.first().map(|master| master.replicas.len()),
            version: Version::nearest(plan.version().release()).0,
        }
    }
}

/// A run of redis-cli.
#[derive(Debug, Default, Serialize)]
struct ToolRun {
    at: u64,
    /// When it ended, if it did.
    until: Option<u64>,
    line: String,
    printed: String,
}

/// Keeps what every redis-cli prints.
#[derive(Default)]
struct Terminals {
    commands: Vec<ToolRun>,
    /// The one that was run last by the script, the one in the background, and those beside the script, as places in
    /// the list.
    foreground: Option<usize>,
    background: Option<usize>,
    beside: Vec<usize>,
    /// The one that has printed last: what is typed is typed there.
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
            What::Command(line) => {
                let place = self.begin(at, line);
                match line.starts_with("in background") {
                    true => self.background = Some(place),
                    false => self.foreground = Some(place),
                }
            }
            What::Step(line, _) if line.starts_with("redis-cli") || line.starts_with("abort") => {
                let place = self.begin(at, line);
                self.beside.push(place);
            }
            What::Typed(line) => {
                self.print(self.last.unwrap_or(Job::Foreground), &format!("{line}\n"));
            }
            What::Output(job, _, text) => self.print(*job, text),
            What::Exited(job, _) => {
                self.of(*job).into_iter().for_each(|command| command.until = Some(at));
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

/// Carries a scenario out and says what has happened.
pub(super) fn reply(name: &str, text: &str) -> Result<Vec<u8>, Mistakes> {
    let plan = load(name, text.as_bytes(), &[]).map_err(|rejected| mistake::of(&rejected))?;
    if plan.nodes.len() > NODES_MAX {
        let message =
            format!("{} nodes are too many for this page: it shows {NODES_MAX}", plan.nodes.len());
        let hint = "save the scenario, and run it with `sim run`, which takes 10,000";
        return Err(vec![PageMistake::plain(message).hint(hint)]);
    }
    let mut terminals = Terminals::default();
    let played = Played::of(&plan, &mut terminals);
    let story = &played.story;
    Ok(written(&RunReply {
        page: Data::of(&played.shown(name, &[])),
        began: story.began.0,
        ended: story.ended.0,
        ending: story.summary.ending.word(),
        failure: story
            .summary
            .failure
            .as_ref()
            .map(|failure| PageMistake::at(&plan.source, failure)),
        commands: terminals.commands,
        settings: SliderValues::of(&plan),
    }))
}
