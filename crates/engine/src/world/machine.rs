//! A node's machine, which holds its process and the state that survives restarts.

use std::cell::Cell;
use std::collections::VecDeque;

use crate::network::message::Message;
use crate::world::disk::VirtualDisk;
use crate::world::event::Incarnation;
use crate::world::parking::RedialRound;
use crate::world::queue::EventId;
use crate::world::setup::NodeSetup;
use sim_core::{Reply, RngStream, Span, Time, Wall};
use sim_node::{CallResult, Effect, LinkId, LinkLoss};

/// The state of a node's process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProcessStatus {
    /// No process is running.
    Down,
    /// The process is starting and is not listening yet.
    Starting,
    /// The process is running normally.
    Running,
    /// The process is stopped by SIGSTOP.
    Paused,
    /// The process is sleeping or waiting on a blocking call or read.
    Blocked,
    /// The process is writing its crash report and is about to exit.
    Crashing,
}

#[derive(Debug, Clone)]
pub(crate) struct Machine<P> {
    // Rarely used fields are boxed to keep this struct small, because machines are accessed in
    // random order.
    pub(crate) setup: Box<NodeSetup>,
    pub(crate) disk: Box<VirtualDisk>,
    pub(crate) clock_offset: i64,
    /// The clock drift in microseconds per second.
    pub(crate) drift: i32,
    /// The time at which the drift was last set.
    pub(crate) drift_set_at: Time,
    pub(crate) incarnations: Incarnation,
    pub(crate) pid_rng: Box<RngStream>,
    pub(crate) running: Option<Box<RunningProcess<P>>>,
    /// Whether the listening sockets of a killed process are still open.
    pub(crate) has_lingering_ports: bool,
    /// Whether the process may have [parked](super::parking) some of its peers.
    pub(crate) has_parked_peers: bool,
    /// Whether the process has handled an input since the slot owners were last computed.
    pub(crate) may_have_new_claim: Cell<bool>,
}

/// A running process and its kernel-side state.
#[derive(Debug, Clone)]
pub(crate) struct RunningProcess<P> {
    pub(crate) program: P,
    pub(crate) pid: u32,
    pub(crate) incarnation: Incarnation,
    pub(crate) listening: bool,
    pub(crate) paused: bool,
    pub(crate) busy: BusyState,
    /// The time at which `busy` was last set.
    pub(crate) busy_since: Time,
    /// Whether observers have been told that the process is busy.
    pub(crate) is_stalled: bool,
    /// The effects to execute once the process is no longer busy.
    pub(crate) deferred: Vec<Effect>,
    /// The inputs waiting to be read.
    pub(crate) inbox: VecDeque<PendingInput>,
    /// The number of inputs at the front of `inbox` that are known to be bus traffic.
    pub(crate) leading_bus_inputs: usize,
    /// Whether the process has postponed its `beforeSleep` work because more input was waiting.
    pub(crate) before_sleep_pending: bool,
    /// Whether a cron tick came due while the process was blocked.
    pub(crate) tick_overdue: bool,
    pub(crate) redials: Option<RedialRound>,
    pub(crate) loop_rng: RngStream,
    /// A counter that gives each call timeout a unique ID.
    pub(crate) call_timeouts: u32,
    /// Whether the process resumes loading once it has read its pending input.
    pub(crate) load_step_due: bool,
    /// A counter that gives each read timeout a unique ID.
    pub(crate) read_timeouts: u32,
}

/// What a process is busy with, if anything. A busy process cannot handle input.
#[derive(Debug, Clone)]
pub(crate) enum BusyState {
    Idle,
    Sleeping,
    /// Ordinary CPU work or disk I/O, which is not reported as `ProcessStatus::Blocked`.
    Working,
    /// A blocking call to another server.
    Calling(SyncCall),
    /// A blocking read.
    Reading {
        link: LinkId,
        timeout_id: u32,
    },
    Crashing,
}

/// The state of a blocking call to another server.
#[derive(Debug, Clone)]
pub(crate) struct SyncCall {
    pub(crate) link: LinkId,
    pub(crate) started_at: Time,
    pub(crate) connected: bool,
    /// Whether the connection attempt has timed out and the process has started writing anyway.
    pub(crate) connect_timed_out: bool,
    pub(crate) timeout: Span,
    /// The ID of the current timeout, used to ignore stale timers.
    pub(crate) timeout_id: u32,
    pub(crate) expected: usize,
    pub(crate) replies: Vec<Reply>,
}

/// An input waiting in a process's inbox.
#[derive(Debug, Clone)]
pub(crate) struct PendingInput {
    pub(crate) id: EventId,
    pub(crate) cause: EventId,
    pub(crate) input: ProcessInput,
}

#[derive(Debug, Clone)]
pub(crate) enum ProcessInput {
    BootStep,
    Connected(LinkId),
    ConnectionLost(LinkId, LinkLoss),
    Message(LinkId, Message),
    CallDone(Box<CallResult>),
    ChildExit(u32),
    TransferDone(u32),
    ReadTimeout(u32),
    Terminate,
}

impl ProcessInput {
    pub(crate) fn link(&self) -> Option<LinkId> {
        match self {
            ProcessInput::Connected(link)
            | ProcessInput::ConnectionLost(link, _)
            | ProcessInput::Message(link, _) => Some(*link),
            ProcessInput::BootStep
            | ProcessInput::CallDone(_)
            | ProcessInput::ChildExit(_)
            | ProcessInput::TransferDone(_)
            | ProcessInput::ReadTimeout(_)
            | ProcessInput::Terminate => None,
        }
    }
}

impl<P> Machine<P> {
    /// Returns the machine's local wall-clock time.
    #[inline]
    pub(crate) fn clock(&self, start: Wall, now: Time) -> Wall {
        let offset = match self.drift {
            0 => self.clock_offset,
            _ => self.clock_offset.saturating_add(self.accumulated_drift(now)),
        };
        Wall((start.0 + now.0).saturating_add_signed(offset))
    }

    /// Returns the microseconds of drift accumulated since the rate was last set.
    fn accumulated_drift(&self, now: Time) -> i64 {
        let drifted =
            i128::from(now.elapsed_since(self.drift_set_at).0) * i128::from(self.drift) / 1_000_000;
        i64::try_from(drifted).unwrap_or(i64::MAX)
    }

    /// Changes the drift rate without making the clock jump.
    pub(crate) fn set_drift(&mut self, drift: i32, now: Time) {
        self.clock_offset = self.clock_offset.saturating_add(self.accumulated_drift(now));
        self.drift = drift;
        self.drift_set_at = now;
    }

    pub(crate) fn status(&self) -> ProcessStatus {
        match &self.running {
            None => ProcessStatus::Down,
            Some(running) => running.status(),
        }
    }

    /// Returns the PID for the next process.
    pub(crate) fn next_pid(&mut self) -> u32 {
        match self.setup.pids.get(self.incarnations as usize) {
            Some(pid) => *pid,
            None => self.setup.host.first_pid.saturating_add(self.pid_rng.below(30_000)),
        }
    }
}

impl<P> RunningProcess<P> {
    #[inline(always)]
    pub(super) fn new(program: P, pid: u32, incarnation: Incarnation, loop_rng: RngStream) -> Self {
        RunningProcess {
            program,
            pid,
            incarnation,
            listening: false,
            paused: false,
            busy: BusyState::Idle,
            busy_since: Time::ZERO,
            is_stalled: false,
            deferred: Vec::new(),
            inbox: VecDeque::new(),
            leading_bus_inputs: 0,
            before_sleep_pending: false,
            tick_overdue: false,
            redials: None,
            loop_rng,
            call_timeouts: 0,
            load_step_due: false,
            read_timeouts: 0,
        }
    }

    /// Returns true if the process is paused or busy.
    #[inline]
    pub(crate) fn is_blocked(&self) -> bool {
        self.paused || !matches!(self.busy, BusyState::Idle)
    }

    /// Returns true if a cron tick is overdue and the process is neither blocked nor loading.
    pub(crate) fn can_run_overdue_cron(&self) -> bool {
        self.tick_overdue && !self.is_blocked() && !self.load_step_due
    }

    /// Returns true if the process accepts this input even while it is blocked. This applies to the
    /// input that a blocking read is waiting for, and to SIGTERM during loading.
    pub(crate) fn accepts_while_blocked(&self, input: &ProcessInput) -> bool {
        if self.paused {
            return false;
        }

        match self.busy {
            BusyState::Crashing => false,
            BusyState::Reading { link, timeout_id } => match *input {
                ProcessInput::Terminate => true,
                ProcessInput::ReadTimeout(id) => id == timeout_id,
                _ => input.link() == Some(link),
            },
            _ => self.load_step_due && matches!(input, ProcessInput::Terminate),
        }
    }

    fn status(&self) -> ProcessStatus {
        match self.busy {
            BusyState::Crashing => ProcessStatus::Crashing,
            _ if self.paused => ProcessStatus::Paused,
            BusyState::Sleeping if !self.listening => ProcessStatus::Starting,
            BusyState::Sleeping | BusyState::Calling(_) | BusyState::Reading { .. } => {
                ProcessStatus::Blocked
            }
            BusyState::Idle | BusyState::Working if self.listening => ProcessStatus::Running,
            BusyState::Idle | BusyState::Working => ProcessStatus::Starting,
        }
    }
}
