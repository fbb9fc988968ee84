//! What a run says of itself: a stream of records.
//!
//! The runner puts records out, a [`Sink`] takes them and prints them in whatever form. A record says what happened
//! and when; how it looks is none of its business.

use std::ops::ControlFlow;

use sim_engine::network::NodeNo;
use sim_engine::workload::{self, Cause, Loss};
use sim_engine::world::{Stats, World};
use sim_scenario::diagnostic::Diagnostic;
use sim_store::rng::Seed;
use sim_store::text::log::{Level, Role};
use sim_store::time::{Span, Time, Wall};

/// Takes records.
pub trait Sink {
    /// Something happened. To break off ends the run.
    fn record(&mut self, record: &Record) -> ControlFlow<()>;

    /// Whether it makes anything of records. If not, what takes long to find out is left out of them.
    fn reads(&self) -> bool {
        true
    }

    /// Time passes. Called now and then, whether anything happens or not.
    fn progress(&mut self, _now: Time) {}

    /// Whether it wants to see the nodes themselves. Then nothing is passed over at once, which takes
    /// longer and changes nothing.
    fn looks_on(&self) -> bool {
        false
    }

    /// Something has happened, and this is how the nodes are now. `output` is what the last command of the
    /// script has printed.
    fn look(&mut self, _world: &World, _output: &str) {}
}

/// Takes records and drops them.
#[derive(Debug)]
pub struct Silence;

impl Sink for Silence {
    fn record(&mut self, _: &Record) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }

    fn reads(&self) -> bool {
        false
    }
}

/// Something that happened.
#[derive(Debug, Clone)]
pub struct Record {
    /// When.
    pub at: Time,
    /// What a clock showed that is right.
    pub wall: Wall,
    /// What.
    pub what: What,
}

/// What happened.
#[derive(Debug, Clone)]
pub enum What {
    /// The run begins.
    Begin {
        /// What the scenario shows.
        title: String,
        /// Which servers the nodes are: `Redis 6.2.3`.
        servers: String,
        /// The seed.
        seed: Seed,
        /// How many nodes there are.
        nodes: usize,
    },
    /// A remark.
    Note(String),
    /// A command was typed at the terminal.
    Command(String),
    /// A program printed something, not always whole lines.
    Output(Job, Channel, String),
    /// Something was typed into a program, which the terminal shows.
    Typed(String),
    /// redis-cli has ended.
    Exited(Job, u8),
    /// The redis-cli that was run last was killed.
    Aborted {
        /// How many requests it had sent.
        requests: u32,
        /// The last of them.
        last: String,
    },
    /// A step that is no command was done.
    Step(String, Took),
    /// An expectation was met.
    Met(String),
    /// A workload has lost an acknowledged write, by this cause.
    Lost(Box<(String, Loss, Cause)>),
    /// What became of everything that a workload wrote.
    Workload(Box<Outcome>),
    /// A process wrote a line to its log; now it is shown.
    Log {
        /// The line.
        line: LogLine,
        /// What its node is called, where lines of several nodes are shown together.
        node: Option<String>,
    },
    /// The run is over.
    End(Box<Summary>),
}

/// How long a step has taken.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Took {
    /// So long.
    pub time: Span,
    /// What it waited for was so before it began: in words.
    pub already: Option<String>,
}

impl From<Span> for Took {
    fn from(time: Span) -> Took {
        Took { time, already: None }
    }
}

/// What became of everything that a workload wrote.
#[derive(Debug, Clone)]
pub struct Outcome {
    /// The numbers.
    pub summary: workload::Summary,
    /// What the nodes are called, by their numbers.
    pub nodes: Vec<String>,
}

/// Which of the programs at the terminal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Job {
    /// The one that was run last, which the script waits for.
    Foreground,
    /// The redis-cli beside which the script goes on.
    Background,
    /// One that a step behind `after` has started, counted from 0.
    Beside(u32),
}

/// Where a program prints to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Channel {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

/// A line of a process's log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLine {
    /// Whose.
    pub node: NodeNo,
    /// The process id.
    pub pid: u32,
    /// The letter behind it.
    pub role: Role,
    /// What the node's own clock showed.
    pub wall: Wall,
    /// How important it is.
    pub level: Level,
    /// The message.
    pub text: String,
}

/// How a run went.
#[derive(Debug, Clone)]
pub struct Summary {
    /// How it ended.
    pub ending: Ending,
    /// What was wrong, if anything was.
    pub failure: Option<Diagnostic>,
    /// Counters.
    pub stats: Stats,
    /// The fingerprint of everything that happened.
    pub fingerprint: u64,
}

/// How a run ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// All steps were done.
    Done,
    /// The time was reached until which it was to run.
    Stopped,
    /// An expectation was not met.
    Unexpected,
    /// Something was waited for in vain.
    InVain,
    /// The limit was reached.
    Limit,
    /// A step could not be done.
    Impossible,
    /// The sink has broken off.
    Unheard,
}

impl Ending {
    /// The ending in one word.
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
    /// As it stands in the log file (§13.1).
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let LogLine { pid, role, wall, level, text, .. } = self;
        if *role == Role::Nobody {
            return f.write_str(text);
        }
        let date = sim_store::text::log::LogDate(*wall);
        write!(f, "{pid}:{} {date} {} {text}", role.letter(), level.mark())
    }
}
