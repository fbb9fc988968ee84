//! Collects the output of every command of a script.

use serde::Serialize;

use sim_runner::{CliProgress, CliStart, Job, Record, RecordEvent};
use sim_scenario::step::CliRunMode;

/// One command at the terminal. Offsets into `printed` count UTF-16 code units, as JavaScript does.
#[derive(Debug, Default, Serialize)]
pub(crate) struct CliRun {
    pub(super) at: u64,
    /// The exit time, or `None` if the command was still running when the run ended.
    pub(super) until: Option<u64>,
    pub(super) line: String,
    pub(super) printed: String,
    /// The growth of `printed`, as (time, length).
    progress: Vec<(u64, usize)>,
    /// The lines that end with echoed input, as (time, offset of the line).
    echoes: Vec<(u64, usize)>,
    /// The states of an interactive redis-cli, as (time, prompt). It has no prompt while it is busy.
    prompts: Vec<(u64, Option<String>)>,
    is_interactive: bool,
    is_cluster_manager: bool,
    has_failed: bool,
    /// The offset of the line that has not been completed yet.
    #[serde(skip)]
    line_start: usize,
    /// The time at which each line of `printed` was completed.
    #[serde(skip)]
    pub(super) line_times: Vec<u64>,
    /// `None` for another program.
    #[serde(skip)]
    pub(super) start: Option<CliStart>,
}

impl CliRun {
    fn print(&mut self, at: u64, text: &str) {
        let mut length = self.progress.last().map_or(0, |&(_, length)| length);
        for character in text.chars() {
            length += character.len_utf16();
            if character == '\n' {
                self.line_start = length;
                self.line_times.push(at);
            }
        }
        self.printed.push_str(text);

        self.progress.pop_if(|(time, _)| *time == at);
        self.progress.push((at, length));
    }
}

#[derive(Debug, Default)]
pub(super) struct PageTerminals {
    pub(super) commands: Vec<CliRun>,
    /// The index in `commands` of the most recent foreground job.
    foreground: Option<usize>,
    background: Option<usize>,
    delayed: Vec<usize>,
    /// The job that printed most recently. Typed input is appended to its output.
    last: Option<Job>,
    /// The time at which the text of the next record was printed, if the backend has reported it.
    printed_at: Option<u64>,
}

impl PageTerminals {
    /// Adds a command. Unless it turns out to be redis-cli, it returns at once.
    fn begin(&mut self, at: u64, line: &str) -> usize {
        let line = line.to_owned();
        self.commands.push(CliRun { at, until: Some(at), line, ..CliRun::default() });
        self.commands.len() - 1
    }

    fn command_of(&mut self, job: Job) -> Option<&mut CliRun> {
        let index = match job {
            Job::Foreground => self.foreground,
            Job::Background => self.background,
            Job::Beside(number) => self.delayed.get(number as usize).copied(),
        };
        self.commands.get_mut(index?)
    }

    pub(super) fn cli_started(&mut self, start: &CliStart) {
        if let Some(line) = &start.delayed_step {
            let index = self.begin(start.at.0, line);
            self.delayed.push(index);
        } else if start.cli.mode == CliRunMode::Background {
            self.background = self.foreground;
        }
        if let Some(command) = self.commands.last_mut() {
            command.until = None;
            command.is_interactive = start.cli.mode == CliRunMode::Interactive;
            command.is_cluster_manager = start.cli.is_cluster_manager();
            command.start = Some(start.clone());
        }
    }

    pub(super) fn cli_progress(&mut self, at: u64, job: Job, progress: CliProgress<'_>) {
        let prompt = match progress {
            CliProgress::Printed => {
                self.last = Some(job);
                self.printed_at = Some(at);
                return;
            }
            CliProgress::Prompted(prompt) => Some(prompt.to_owned()),
            CliProgress::Received(_) => None,
        };
        if let Some(command) = self.command_of(job) {
            command.prompts.push((at, prompt));
        }
    }

    /// Adds a record to the transcript of the command that it belongs to.
    pub(super) fn record(&mut self, record: &Record) {
        let at = self.printed_at.take().unwrap_or(record.at.0);
        match &record.what {
            RecordEvent::Command(line) => self.foreground = Some(self.begin(at, line)),
            RecordEvent::Typed(line) => {
                if let Some(command) = self.command_of(self.last.unwrap_or(Job::Foreground)) {
                    command.echoes.push((at, command.line_start));
                    command.print(at, &format!("{line}\n"));
                }
            }
            RecordEvent::Output(job, _, text) => {
                self.last = Some(*job);
                if let Some(command) = self.command_of(*job) {
                    command.print(at, text);
                }
            }
            RecordEvent::Exited(job, code) => {
                if let Some(command) = self.command_of(*job) {
                    command.until = Some(at);
                    command.has_failed = *code != 0;
                }
            }
            RecordEvent::Aborted { .. } => {
                if let Some(command) = self.command_of(Job::Foreground) {
                    command.until.get_or_insert(at);
                }
            }
            _ => {}
        }
    }
}
