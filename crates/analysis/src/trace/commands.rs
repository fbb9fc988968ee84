//! Tracks the running redis-cli processes, to find the one that caused an event.

use std::mem::discriminant;
use std::sync::Arc;

use crate::trace::{EventKind, Trace};
use sim_core::Time;
use sim_engine::NodeNo;
use sim_node::{DataTask, Exit, Notice};
use sim_runner::{CliStart, Job, PodChange};
use sim_scenario::step::{CliRunMode, Operation, RedisCli, StepKind};

/// The payload of an [`EventKind::Input`] event.
#[derive(Debug, Clone)]
pub struct ScriptInput {
    pub text: String,
    /// The redis-cli process that this command starts, or that reads this line.
    pub(super) cli: Option<Arc<RedisCli>>,
    /// True for a command with `after`, which is how the playground adds the user's commands.
    pub(super) is_delayed: bool,
    /// True if the command is meant to change the cluster, and the script does not wait for it. The
    /// run can end before such a command has had an effect, so that must not matter.
    pub is_concurrent_operation: bool,
    /// The end of the redis-cli process that this command starts.
    pub(super) exit: Option<CliExit>,
    /// The pod and its change, if the text describes the progress of a pod step.
    pub(super) pod_event: Option<(NodeNo, PodChange)>,
}

impl ScriptInput {
    pub(super) fn new(text: String) -> ScriptInput {
        ScriptInput {
            text,
            cli: None,
            is_delayed: false,
            is_concurrent_operation: false,
            exit: None,
            pod_event: None,
        }
    }
}

/// Returns true if a command is meant to change the cluster in a way that leaves an event.
pub(super) fn is_operation(cli: &RedisCli) -> bool {
    match cli.kind() {
        // The other commands of this kind, such as CONFIG SET, leave none.
        StepKind::Operation(Operation::Administer) => {
            cli.admin_command().is_some() || is_named(cli, "save") || is_named(cli, "debug")
        }
        kind => kind.changes_cluster(),
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct CliExit {
    pub(super) at: Time,
    /// The number of events before the exit.
    pub(super) event_count: usize,
    pub(super) outcome: CliOutcome,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CliOutcome {
    Succeeded,
    Failed,
    Killed,
    /// The exit code is that of the program that read the output.
    Piped,
}

#[derive(Debug, Clone, Default)]
pub(super) struct RunningClis {
    /// Oldest first.
    running: Vec<RunningCli>,
    delayed_count: u32,
}

#[derive(Debug, Clone)]
pub(super) struct RunningCli {
    job: Job,
    target: Option<NodeNo>,
    pub(super) cli: Arc<RedisCli>,
    /// The index of the event that shows the command line.
    pub(super) first_event: usize,
    /// The same, or in a session, the index of the latest line of input.
    pub(super) event: usize,
    /// True while an interactive process waits for input, and so sends nothing.
    pub(super) is_idle: bool,
}

impl RunningClis {
    pub(super) fn start(&mut self, start: &CliStart, event: usize) {
        let job = if start.delayed_step.is_some() {
            self.delayed_count += 1;
            Job::Beside(self.delayed_count - 1)
        } else if start.cli.mode == CliRunMode::Background {
            Job::Background
        } else {
            Job::Foreground
        };
        self.end(job);
        self.running.push(RunningCli {
            job,
            target: start.target,
            cli: Arc::new(start.cli.clone()),
            first_event: event,
            event,
            is_idle: false,
        });
    }

    /// Ends a process, and returns the event that shows its command line.
    pub(super) fn end(&mut self, job: Job) -> Option<usize> {
        let index = self.running.iter().position(|cli| cli.job == job)?;
        Some(self.running.remove(index).first_event)
    }

    /// Ends the oldest process that was started with `abort after`.
    pub(super) fn end_aborted(&mut self) -> Option<usize> {
        let mut running = self.running.iter();
        let cli = running.find(|cli| matches!(cli.cli.mode, CliRunMode::Aborted(_)))?;
        self.end(cli.job)
    }

    /// Returns the job that reads the terminal's input.
    pub(super) fn foreground(&self) -> Option<Job> {
        self.running.iter().map(|cli| cli.job).rfind(|job| !matches!(job, Job::Beside(_)))
    }

    pub(super) fn get_mut(&mut self, job: Job) -> Option<&mut RunningCli> {
        self.running.iter_mut().find(|cli| cli.job == job)
    }

    /// Returns the event of the command behind `kind`. It prefers a command that is addressed to
    /// the node, then one that can reach any node, and then the latest.
    pub(super) fn find_cause_of(&self, kind: &EventKind) -> Option<usize> {
        let candidates = self.running.iter().filter(|cli| !cli.is_idle && cli.can_cause(kind));
        let best = candidates.max_by_key(|cli| {
            (cli.target == kind.node(), cli.target.is_none(), cli.is_named("debug"))
        })?;
        Some(best.event)
    }
}

fn is_named(cli: &RedisCli, name: &str) -> bool {
    cli.command().first().is_some_and(|first| first.eq_ignore_ascii_case(name))
}

impl Trace<'_> {
    /// Returns the start and the exit, if any, of each `redis-cli --cluster` that moves slots.
    #[must_use]
    pub fn reshard_periods(&self) -> Vec<(Time, Option<Time>)> {
        let moves_slots = |cli: &RedisCli| {
            cli.is_cluster_manager() && cli.kind() == StepKind::Operation(Operation::MoveSlots)
        };
        let mut periods = Vec::new();
        for event in &self.events {
            if let EventKind::Input(input) = &event.kind
                && input.cli.as_deref().is_some_and(moves_slots)
            {
                periods.push((event.at, input.exit.map(|exit| exit.at)));
            }
        }
        periods
    }
}

impl RunningCli {
    fn is_named(&self, name: &str) -> bool {
        is_named(&self.cli, name)
    }

    fn can_cause(&self, kind: &EventKind) -> bool {
        // A session or the cluster manager can send any command.
        if self.cli.command().is_empty() {
            return true;
        }
        match kind {
            EventKind::Notice(_, Notice::AdminCommandReceived(order)) => self
                .cli
                .admin_command()
                .is_some_and(|sent| discriminant(&sent) == discriminant(order)),
            EventKind::Notice(_, Notice::DebugSleep(_)) => self.is_named("debug"),
            EventKind::Notice(_, Notice::Task(DataTask::Save, _)) => {
                self.is_named("save") || self.is_named("debug")
            }
            EventKind::Notice(_, Notice::Task(DataTask::Flush, _)) => {
                let senders =
                    ["flushall", "flushdb", "cluster", "exec", "eval", "evalsha", "fcall"];
                senders.into_iter().any(|name| self.is_named(name))
            }
            EventKind::Exited(_, Some(Exit::Shutdown))
            | EventKind::Notice(_, Notice::Task(DataTask::FinalSave, _)) => {
                self.is_named("shutdown") || self.is_named("debug")
            }
            // A server can crash on any command.
            _ => true,
        }
    }
}
