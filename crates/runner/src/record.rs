//! The records emitted during a run.
//!
//! The runner emits records and a [`Sink`] consumes them. Records carry only what happened and
//! when; formatting is left to the sink.

use sim_scenario::Warning;
use std::ops::ControlFlow;

use crate::failed_step::FailedStep;
use sim_core::text::{Level, Role};
use sim_core::{NodeId, Reply, Seed, Span, Time, Wall};
use sim_engine::{
    ClientOutage, NodeNo, Stats, WorkloadDriver, WorkloadSummary, World, WriteLoss, WriteLossCause,
};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::durations::human_readable;
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::RedisCli;

/// A consumer of a run's records.
#[warn(missing_docs)]
pub trait Sink {
    /// Receives a record. Returning `Break` cancels the run.
    fn record(&mut self, record: &Record) -> ControlFlow<()>;

    /// Returns true if the sink uses the records. If it does not, the runner omits data that is
    /// expensive to compute.
    fn reads(&self) -> bool {
        true
    }

    /// Called periodically as virtual time advances, even if no records are emitted.
    fn progress(&mut self, _now: Time) {}

    /// Returns the sink's internal callbacks.
    #[doc(hidden)]
    fn hooks(&mut self) -> &mut dyn SinkHooks {
        // `Silence` has no size, so this neither allocates nor leaks.
        Box::leak(Box::new(Silence))
    }
}

/// The internal callbacks of a [`Sink`]. They are only called if [`Sink::hooks`] returns them.
pub trait SinkHooks {
    /// Returns true if [`SinkHooks::wants_inspection`] can return true at any time in the run. The runner
    /// calls this once, so that other sinks are not called after each event.
    fn may_inspect(&mut self) -> bool {
        false
    }

    /// Returns true if the sink needs calls to [`SinkHooks::inspect`]. This disables fast-forwarding,
    /// which slows the run down but does not change its outcome.
    fn wants_inspection(&mut self) -> bool {
        false
    }

    /// Returns true if [`SinkHooks::inspect`] must also follow an event that only removes a refused
    /// bus link.
    fn inspects_links(&mut self) -> bool {
        self.wants_inspection()
    }

    /// Inspects the world after an event. `output` is the output of the script's last command.
    fn inspect(&mut self, _world: &World, _output: &str) {}

    /// Inspects a workload at the end of the run, if it has stopped or an expectation has failed.
    fn inspect_unfinished_workload(&mut self, _workload: &WorkloadDriver, _world: &World) {}

    /// Returns true for a transcript, which lists the cluster if its script has no output.
    fn lists_cluster(&mut self) -> bool {
        false
    }

    /// Called around the execution of each step.
    fn step_progress(&mut self, _at: Time, _step: &PlannedStep, _progress: StepProgress) {}

    /// Called when a step starts redis-cli. Unless the step is delayed, this follows the
    /// [`RecordEvent::Command`] that shows the command.
    fn cli_started(&mut self, _start: &CliStart) {}

    /// Called when a redis-cli on virtual time makes progress that has no record at that time.
    fn cli_progress(&mut self, _at: Time, _job: Job, _progress: CliProgress<'_>) {}

    /// Called with each reply that a `send`, `expect` or `wait until` step receives from a node.
    /// These replies are not printed, so they have no record.
    fn step_reply(&mut self, _node: &str, _reply: &Reply) {}

    /// Called before and after each step, with a function that returns a node's current ID.
    fn identify_nodes(&mut self, _id_of: &dyn Fn(NodeNo) -> Option<NodeId>) {}

    /// Returns a replacement for the output that redis-cli writes to a pipeline. It only changes
    /// the records that this sink receives, so `expect output` is not affected.
    fn pipe_input(&mut self, _output: &[u8]) -> Option<Vec<u8>> {
        None
    }

    /// Returns the list to which the run adds its warnings, such as an assertion that passed
    /// without evidence. Warnings are not records, so they never appear in a transcript.
    fn warnings(&mut self) -> Option<&mut Vec<Warning>> {
        None
    }

    /// Returns the list to which the run, as it ends, adds the steps that have failed unchecked.
    fn failed_steps(&mut self) -> Option<&mut Vec<FailedStep>> {
        None
    }

    /// Returns the list to which the run adds advice, such as that a listing came too early. Unlike
    /// a warning, a note never fails a run.
    fn notes(&mut self) -> Option<&mut Vec<String>> {
        None
    }
}

/// A sink that discards all records.
#[derive(Debug)]
#[warn(missing_docs)]
pub struct Silence;

impl Sink for Silence {
    fn record(&mut self, _: &Record) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }

    fn reads(&self) -> bool {
        false
    }
}

impl SinkHooks for Silence {}

/// A timestamped event in a run.
#[derive(Debug, Clone)]
#[warn(missing_docs)]
pub struct Record {
    /// The virtual time of the event.
    pub at: Time,
    /// The simulated wall-clock time, without any node's clock skew.
    pub wall: Wall,
    /// The event.
    pub what: RecordEvent,
}

/// The payload of a [`Record`]. Some variants are internal.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum RecordEvent {
    /// The start of the run.
    Begin {
        /// The scenario's title.
        title: String,
        /// The simulated server versions, such as `Redis 6.2.3`.
        servers: String,
        /// The seed of the run.
        seed: Seed,
        /// The number of nodes.
        nodes: usize,
    },
    /// A note from the script.
    Note(String),
    /// A command entered at the terminal.
    Command(String),
    /// A chunk of program output, which may end in the middle of a line.
    Output(Job, Channel, String),
    /// A line of input to an interactive program, as echoed by the terminal.
    Typed(String),
    /// redis-cli exited with the given code.
    Exited(Job, u8),
    /// The most recent redis-cli was killed.
    Aborted {
        /// The number of requests sent before it was killed.
        requests: u32,
        /// The last request sent.
        last: String,
    },
    /// A step other than a command has completed.
    Step(String, StepDuration),
    /// A pod step has made progress or has stalled, or Docker has killed a server.
    #[doc(hidden)]
    Pod(PodEvent),
    /// An expectation was met.
    Met(String),
    /// A lost acknowledged write, with the workload's name and the cause.
    #[doc(hidden)]
    LostWrite(Box<(String, WriteLoss, WriteLossCause)>),
    /// The results of a stopped workload.
    #[doc(hidden)]
    Workload(Box<WorkloadOutcome>),
    /// A line from a node's log.
    Log {
        /// The line.
        line: LogLine,
        /// The node's name, if the logs of several nodes are interleaved.
        node: Option<String>,
    },
    /// The end of the run.
    End(Box<Summary>),
}

/// A point in the execution of a step. A step that fails does not end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepProgress {
    /// The script begins the step with this index. If the step is delayed, it is only scheduled.
    Started(usize),
    Finished,
    /// A delayed step is due, and interrupts the script's current step.
    TimerStarted,
    TimerFinished,
}

/// The start of a redis-cli process.
#[derive(Debug, Clone)]
pub struct CliStart {
    pub at: Time,
    pub cli: RedisCli,
    /// The node that it connects to, or `None` for `--cluster` or an address without a node.
    pub target: Option<NodeNo>,
    /// The text of the step, if that was delayed with `after`.
    pub delayed_step: Option<String>,
}

/// An event in the life of a redis-cli process.
#[derive(Debug, Clone, Copy)]
pub enum CliProgress<'a> {
    /// It has printed or echoed the text of the next record, which the transcript may have held back.
    Printed,
    /// The interactive redis-cli waits for input, after this prompt.
    Prompted(&'a str),
    /// The interactive redis-cli has received this line.
    Received(&'a str),
}

/// An event in the replacement of a pod, a restart by the kubelet, or the end of a container's grace
/// period.
#[derive(Debug, Clone)]
pub struct PodEvent {
    pub node: NodeNo,
    pub change: PodChange,
    /// The description, which starts with `pod NAME` or `container NAME`.
    pub text: String,
}

/// The kind of a [`PodEvent`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PodChange {
    Deleted,
    /// The preStop hook found no replica, or its failover did not complete.
    HookFailed,
    /// The server was still running at the end of the grace period.
    Killed,
    Started,
    /// The kubelet starts a server that has exited, in the same pod.
    Restarted,
    /// A liveness or startup probe has failed so often that the kubelet stops the server.
    ProbeFailed,
    /// A [`RestartLoop`] has begun.
    Looping,
    Ready,
    /// The pod did not become ready, or waited in vain for others, so `remaining` pods were never
    /// replaced.
    Stalled {
        remaining: usize,
    },
}

/// A pod whose probe has stopped several servers in a row, none of which was in service.
#[derive(Debug, Clone)]
pub struct RestartLoop {
    pub node: NodeNo,
    /// A clause that names the probe and the reason for its failure.
    pub cause: String,
}

/// The duration of a step.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StepDuration {
    /// The virtual time that the step took.
    pub time: Span,
    /// A remark to show in place of the time, for example that the step's condition already held.
    pub already: Option<String>,
}

// The documented API lets programs build this struct from its two fields, so it cannot have a
// third. A prefix of `already` marks a skipped step instead.
impl StepDuration {
    const SKIPPED: &str = "skipped: ";

    /// Returns the value of `already` for a step that was skipped.
    #[must_use]
    #[doc(hidden)]
    pub fn skip_note(reason: &str) -> String {
        format!("{}{reason}", Self::SKIPPED)
    }

    #[must_use]
    #[doc(hidden)]
    pub(crate) fn is_skipped(&self) -> bool {
        self.skip_reason().is_some()
    }

    pub(crate) fn skip_reason(&self) -> Option<&str> {
        self.already.as_ref()?.strip_prefix(Self::SKIPPED)
    }
}

impl From<Span> for StepDuration {
    fn from(time: Span) -> StepDuration {
        StepDuration { time, already: None }
    }
}

/// The results of a workload.
#[derive(Debug, Clone)]
pub struct WorkloadOutcome {
    pub summary: WorkloadSummary,
    /// The node names, indexed by node number.
    pub(crate) nodes: Vec<String>,
}

/// Identifies one of the programs running at the terminal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Job {
    /// The most recently started program, which the script is waiting for.
    Foreground,
    /// The redis-cli that is running in the background.
    Background,
    /// A redis-cli started by a delayed step (`after`). These are numbered from 0.
    Beside(u32),
}

/// An output stream of a program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Channel {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

/// A line of a server's log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLine {
    /// The node that logged the line.
    pub node: NodeNo,
    /// The process ID.
    pub pid: u32,
    /// The role letter that follows the process ID.
    #[doc(hidden)]
    pub role: Role,
    /// The time on the node's own clock.
    pub wall: Wall,
    #[doc(hidden)]
    pub level: Level,
    /// The message.
    pub text: String,
}

/// The outcome of a run.
#[derive(Debug, Clone)]
#[warn(missing_docs)]
pub struct Summary {
    /// How the run ended.
    pub ending: Ending,
    /// The error that ended the run, if any.
    pub failure: Option<Diagnostic>,
    /// Event and traffic counters.
    pub stats: Stats,
    /// A hash of the run's events. Identical runs have the same fingerprint.
    pub fingerprint: u64,
}

/// How a run ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[warn(missing_docs)]
pub enum Ending {
    /// All steps completed.
    Done,
    /// The run reached the requested stop time.
    Stopped,
    /// An expectation was not met. Also named [`Ending::EXPECTATION_FAILED`].
    Unexpected,
    /// A wait timed out. Also named [`Ending::TIMED_OUT`].
    InVain,
    /// The run reached the scenario's time limit. Also named [`Ending::TIME_LIMIT`].
    Limit,
    /// A step could not be executed.
    Impossible,
    /// The run was cancelled, for example by the sink. Also named [`Ending::CANCELLED`].
    Unheard,
}

#[warn(missing_docs)]
impl Ending {
    /// An expectation was not met. These constants also work as patterns.
    pub const EXPECTATION_FAILED: Ending = Ending::Unexpected;
    /// A wait timed out.
    pub const TIMED_OUT: Ending = Ending::InVain;
    /// The run reached the scenario's time limit.
    pub const TIME_LIMIT: Ending = Ending::Limit;
    /// The run was cancelled.
    pub const CANCELLED: Ending = Ending::Unheard;

    /// Returns the name of the ending, as used in JSON and CSV output.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Ending::Done => "done",
            Ending::Stopped => "stopped",
            Ending::Unexpected => "unexpected",
            Ending::InVain => "in-vain",
            Ending::Limit => "limit",
            Ending::Impossible => "impossible",
            Ending::Unheard => "unheard",
        }
    }
}

impl std::fmt::Display for LogLine {
    /// Formats the line as it appears in the log file (§13.1).
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let LogLine { pid, role, wall, level, text, .. } = self;
        if *role == Role::Raw {
            return f.write_str(text);
        }
        let date = sim_core::text::LogDate(*wall);
        write!(f, "{pid}:{} {date} {} {text}", role.letter(), level.symbol())
    }
}

/// Returns a clause on the part of an outage that WAIT has caused, or nothing if there is none.
pub(crate) fn describe_wait(outage: &ClientOutage) -> String {
    match outage.unconfirmed_time() {
        Span::ZERO => String::new(),
        time if time == outage.length() => ", because WAIT confirmed no write".to_owned(),
        time => format!(", {} of it because WAIT confirmed no write", human_readable(time)),
    }
}
