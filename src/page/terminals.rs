//! Collects the output of every command of a script.

use serde::Serialize;

use sim_runner::{CliStart, Job, Record, RecordEvent};
use sim_scenario::step::CliRunMode;

/// One invocation of redis-cli.
#[derive(Debug, Default, Serialize)]
pub(crate) struct CliRun {
    pub(super) at: u64,
    /// The exit time, or `None` if the command was still running when the run ended.
    pub(super) until: Option<u64>,
    pub(super) line: String,
    pub(super) printed: String,
    /// The time at which each line of `printed` was completed.
    #[serde(skip)]
    pub(super) line_times: Vec<u64>,
    /// `None` for another program.
    #[serde(skip)]
    pub(super) start: Option<CliStart>,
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
}

impl PageTerminals {
    fn begin(&mut self, at: u64, line: &str) -> usize {
        self.commands.push(CliRun { at, line: line.to_owned(), ..CliRun::default() });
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

    fn print(&mut self, at: u64, job: Job, text: &str) {
        self.last = Some(job);
        let Some(command) = self.command_of(job) else { return };
        command.printed.push_str(text);
        command.line_times.extend(text.matches('\n').map(|_| at));
    }

    pub(super) fn cli_started(&mut self, start: &CliStart) {
        if let Some(line) = &start.delayed_step {
            let index = self.begin(start.at.0, line);
            self.delayed.push(index);
        } else if start.cli.mode == CliRunMode::Background {
            self.background = self.foreground;
        }
        if let Some(command) = self.commands.last_mut() {
            command.start = Some(start.clone());
        }
    }

    /// Adds a record to the transcript of the command that it belongs to.
    pub(super) fn record(&mut self, record: &Record) {
        let at = record.at.0;
        match &record.what {
            RecordEvent::Command(line) => self.foreground = Some(self.begin(at, line)),
            RecordEvent::Typed(line) => {
                let prompting_job = self.last.unwrap_or(Job::Foreground);
                self.print(at, prompting_job, &format!("{line}\n"));
            }
            RecordEvent::Output(job, _, text) => self.print(at, *job, text),
            RecordEvent::Exited(job, _) => {
                if let Some(command) = self.command_of(*job) {
                    command.until = Some(at);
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
