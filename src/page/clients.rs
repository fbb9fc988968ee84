//! The clients in the picture: the workloads, and the commands that redis-cli sends.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::page::script::ScriptTimes;
use crate::page::terminals::{CliRun, PageTerminals};
use crate::page::writes::PageWrite;
use sim_analysis::trace::{Trace, WriteHistory, data_loss};
use sim_core::text::split_args;
use sim_core::{SharedSort, Slot, Time};
use sim_engine::NodeNo;
use sim_node::clients::command::{may_write, name_and_key};
use sim_runner::{CliStart, Record, RecordEvent, StepProgress};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{RedisCli, Step, StepKind};

/// Commands and replies are truncated to this many characters.
const TEXT_MAX: usize = 80;

/// The location of a workload and the periods in which it runs.
#[derive(Serialize)]
pub(super) struct PageWriter<'a> {
    name: &'a str,
    /// The node whose network paths the workload shares.
    beside: Option<u32>,
    /// The slot of all its keys, if their prefix has a hash tag.
    slot: Option<u16>,
    /// Each start and stop, as (time, is running).
    switches: Vec<(u64, bool)>,
}

/// A Redis command that redis-cli sent, or tried to send.
#[derive(Serialize)]
pub(super) struct PageCommand {
    at: u64,
    /// The node that redis-cli addressed, before any redirection.
    node: u32,
    beside: Option<u32>,
    /// True if redis-cli follows redirections, so that another node may have replied.
    follows: bool,
    command: String,
    reply: Option<PageReply>,
    /// True for a query without a key, such as CLUSTER INFO.
    is_inspection: bool,
    may_write: bool,
    /// The writes that the reply acknowledges. Only EXEC can have several.
    writes: Vec<PageWrite>,
    #[serde(skip)]
    args: Vec<Vec<u8>>,
}

#[derive(Serialize)]
struct PageReply {
    at: u64,
    first_line: String,
    lines: usize,
}

#[derive(Debug, Default)]
pub(super) struct ClientActivity {
    pub(super) terminals: PageTerminals,
    pub(super) script: ScriptTimes,
    state_changes: BTreeMap<String, Vec<(u64, bool)>>,
}

impl ClientActivity {
    pub(super) fn record(&mut self, record: &Record) {
        match &record.what {
            RecordEvent::Command(_) => self.script.add_command(self.terminals.commands.len()),
            RecordEvent::Step(text, elapsed) => self.script.add_remark(text, elapsed),
            RecordEvent::Workload(outcome) => {
                self.record_running(&outcome.summary.name, record.at, false)
            }
            _ => {}
        }
        self.terminals.record(record);
    }

    pub(super) fn cli_started(&mut self, start: &CliStart) {
        if start.delayed_step.is_some() {
            self.script.add_command(self.terminals.commands.len());
        }
        self.terminals.cli_started(start);
    }

    pub(super) fn step_progress(&mut self, at: Time, step: &PlannedStep, progress: StepProgress) {
        self.script.apply(at, step, progress);

        let has_run = progress
            == if step.after.is_some() {
                StepProgress::TimerFinished
            } else {
                StepProgress::Finished
            };
        if has_run && let Step::StartWorkload(name) = &step.step {
            self.record_running(name, at, true);
        }
    }

    fn record_running(&mut self, workload: &str, at: Time, is_running: bool) {
        self.state_changes.entry(workload.to_owned()).or_default().push((at.0, is_running));
    }

    /// Returns the location of each workload, and the times at which it starts and stops.
    pub(super) fn writers<'a>(&self, plan: &'a Plan) -> Vec<PageWriter<'a>> {
        let mut writers = Vec::new();
        for workload in &plan.workloads {
            let settings = &workload.settings;
            let Some(mut switches) = self.state_changes.get(&settings.name).cloned() else {
                continue;
            };
            if workload.started {
                // Entries are (time, is running). This workload runs from the very beginning.
                switches.insert(0, (0, true));
            }

            // If the key prefix has a hash tag, all of the workload's keys are in one slot.
            let tag = settings.prefix.split_once('{').and_then(|(_, rest)| rest.split_once('}'));
            let tag = tag.map(|(tag, _)| tag).filter(|tag| !tag.is_empty());
            writers.push(PageWriter {
                name: &settings.name,
                beside: settings.site.routing_site().node().map(|node| node.0),
                slot: tag.map(|tag| Slot::of_key(tag.as_bytes()).number()),
                switches,
            });
        }
        writers
    }

    /// Returns the requests in time order. Omits those whose node or reply cannot be determined.
    pub(super) fn requests(&self, trace: &Trace<'_>) -> Vec<PageCommand> {
        let runs = self.terminals.commands.iter();
        let mut invocations: Vec<_> =
            runs.filter_map(|run| Some((run.at, requests_of(trace.plan, run)?))).collect();

        // The time of the last reply to each invocation or an earlier one.
        let mut answered_by = Vec::new();
        for (_, commands) in &invocations {
            let replies = commands.iter().filter_map(|command| Some(command.reply.as_ref()?.at));
            answered_by.push(replies.chain(answered_by.last().copied()).max().unwrap_or(0));
        }

        for write in data_loss::write_histories(trace) {
            let first_open = answered_by.partition_point(|&at| at < write.acknowledged_at.0);
            let open = &mut invocations[first_open..];
            let Some((invocation, index)) = request_of(open, &write) else { continue };
            let (_, commands) = &mut open[invocation];

            // A session can print its transcript long after the write, for example after WAIT.
            for command in &mut commands[..=index] {
                command.set_answered_by(write.acknowledged_at.0);
            }
            commands[index].writes.push(PageWrite::of(write));
        }

        let mut commands = Vec::from_iter(invocations.into_iter().flat_map(|(_, all)| all));
        commands.shared_sort_by_key(|command| command.at);
        commands
    }
}

/// Returns the indices of the invocation and the request whose reply has acknowledged a write.
/// `invocations` holds the start time and the requests of each one, in that order of time.
fn request_of(
    invocations: &[(u64, Vec<PageCommand>)],
    write: &WriteHistory,
) -> Option<(usize, usize)> {
    let acknowledged_at = write.acknowledged_at.0;
    let mut candidates = Vec::new();
    for (invocation, (started_at, commands)) in invocations.iter().enumerate() {
        if *started_at > acknowledged_at {
            break;
        }
        for (index, command) in commands.iter().enumerate() {
            if let Some(reply) = &command.reply
                && reply.at >= acknowledged_at
                && write.is_acknowledged_by(&command.args)
            {
                candidates.push((reply.at, command.writes.len(), invocation, index));
            }
        }
    }
    let (_, _, invocation, index) = candidates.into_iter().min()?;
    Some((invocation, index))
}

/// Reads the requests of one redis-cli invocation from its transcript. Returns `None` if the
/// transcript does not consist of plain replies, as with `--cluster` or filtered output.
fn requests_of(plan: &Plan, run: &CliRun) -> Option<Vec<PageCommand>> {
    let CliStart { cli, target, .. } = run.start.as_ref()?;
    if cli.is_cluster_manager() || !cli.filters.is_empty() {
        return None;
    }

    let mut commands = Vec::new();
    if !cli.is_session() {
        commands.push(PageCommand::new(cli, run.at, (*target)?, cli.command()));
    }

    // In a session, each prompt starts a request. Other lines are part of the latest reply.
    for (line, &time) in run.printed.lines().zip(&run.line_times) {
        let is_cli_message = line.starts_with("-> Redirected") || line.starts_with("Warning: ");
        if cli.is_session()
            && let Some((node, words)) = parse_prompt(plan, line)
        {
            commands.push(PageCommand::new(cli, time, node, &words));
        } else if !is_cli_message && let Some(command) = commands.last_mut() {
            command.add_reply_line(time, line);
        }
    }

    commands.retain(|command| !["", "quit", "exit"].contains(&command.command.as_str()));
    Some(commands)
}

impl PageCommand {
    fn new(cli: &RedisCli, at: u64, node: NodeNo, words: &[String]) -> PageCommand {
        let beside = cli.same_side_node().map(|node| node.0);
        let args = Vec::from_iter(words.iter().map(|word| word.as_bytes().to_vec()));
        let has_key = !args.is_empty() && name_and_key(&args).is_some_and(|(_, key)| key.is_some());
        PageCommand {
            at,
            node: node.0,
            beside,
            follows: options(cli).iter().any(|option| option == "-c"),
            command: truncated(&words.join(" ")),
            reply: None,
            is_inspection: !has_key && StepKind::of_command(words) == StepKind::Query,
            may_write: !args.is_empty() && may_write(&args),
            writes: Vec::new(),
            args,
        }
    }

    /// Moves the request and its reply back to `at`, if they are later.
    fn set_answered_by(&mut self, at: u64) {
        self.at = self.at.min(at);
        if let Some(reply) = &mut self.reply {
            reply.at = reply.at.min(at);
        }
    }

    fn add_reply_line(&mut self, at: u64, line: &str) {
        match &mut self.reply {
            Some(reply) => reply.lines += 1,
            None => self.reply = Some(PageReply { at, first_line: truncated(line), lines: 1 }),
        }
    }
}

/// Parses a line of a session, such as `127.0.0.1:7000> get b`.
fn parse_prompt(plan: &Plan, line: &str) -> Option<(NodeNo, Vec<String>)> {
    let (prompt, command) = line.split_once("> ")?;
    let node = plan.roster.find(prompt.trim_end_matches("(TX)")).ok()?;
    let words = split_args(command.as_bytes())?;
    Some((node, words.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect()))
}

fn options(cli: &RedisCli) -> &[String] {
    &cli.words[..cli.words.len() - cli.command().len()]
}

fn truncated(text: &str) -> String {
    match text.char_indices().nth(TEXT_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
