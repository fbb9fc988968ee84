//! Executes control-port commands and builds their replies.

use std::thread;

use mio::Token;

use crate::live::analysis;
use crate::live::control::{self, ControlCommand};
use crate::live::server::{LiveCluster, ServerError};
use sim_core::resp3::{self, Frame};
use sim_core::{Reply, Span};
use sim_engine::{NodeNo, ProcessStatus};
use sim_runner::interpreter::STEP_TIMEOUT;
use sim_runner::{StepError, StepErrorKind, StepResult};
use sim_scenario::durations::seconds;
use sim_scenario::plan::Plan;

pub(super) const FAST_FORWARD_NOTE: &str =
    "this step fast-forwards time, which a real server cannot follow; run a real client instead";

/// The stack size of a replay thread. It matches the main thread, because Lua scripts may recurse
/// deeply.
const REPLAY_STACK_SIZE: usize = 8 << 20;

impl LiveCluster<'_> {
    /// Executes a control-port command. This includes real-time steps, but no other steps.
    pub(super) fn execute(
        &mut self,
        token: Token,
        command: ControlCommand,
    ) -> Result<(), ServerError> {
        let reply =
            self.control_reply(token, command).unwrap_or_else(|message| Some(Reply::err(message)));
        self.deliver_client_events();
        // After a reset, the nodes must be listening by the time the reply arrives.
        self.set_ports()?;
        if let Some(reply) = reply {
            self.reply(token, reply);
        }
        Ok(())
    }

    /// Answers a question on a separate thread, because replaying the whole session can be slow.
    fn replay(
        &mut self,
        token: Token,
        plan: Plan,
        answer: impl FnOnce(&Plan) -> Result<String, String> + Send + 'static,
    ) -> Result<Option<Reply>, String> {
        let work = move || answer(&plan).map_or_else(Reply::err, Reply::bulk);
        let thread = thread::Builder::new().stack_size(REPLAY_STACK_SIZE).spawn(work);
        self.queue.replays.push((token, thread.map_err(|error| error.to_string())?));
        Ok(None)
    }

    /// Executes a control command and returns its reply. Returns `None` if the reply has already
    /// been sent, or if a replay or a watch sends it later.
    fn control_reply(
        &mut self,
        token: Token,
        command: ControlCommand,
    ) -> Result<Option<Reply>, String> {
        Ok(Some(match command {
            ControlCommand::Ping => Reply::Status("PONG".to_owned()),
            ControlCommand::ConnectionSetup => Reply::ok(),
            ControlCommand::Hello(protocol) => {
                self.reply(token, hello(protocol));
                return Ok(None);
            }
            ControlCommand::Help => Reply::bulk(control::HELP),
            ControlCommand::Shutdown => {
                self.is_finished = true;
                Reply::ok()
            }
            ControlCommand::Reset => {
                self.reset()?;
                Reply::ok()
            }
            ControlCommand::Time => {
                let elapsed = self.session.now().since(self.started_at);
                Reply::bulk(format!("{}s", seconds(elapsed, 6)))
            }
            ControlCommand::Fingerprint => {
                Reply::bulk(format!("{:016x}", self.session.fingerprint()))
            }
            ControlCommand::Nodes => Reply::bulk(self.nodes()),
            ControlCommand::Scenario { with_clients: false } => {
                Reply::bulk(self.session.bare_scenario())
            }
            ControlCommand::Scenario { with_clients: true } => {
                let too_large_error =
                    "the clients sent too many commands to record; use SIM SCENARIO BARE";
                Reply::bulk(self.session.scenario().ok_or(too_large_error)?)
            }
            ControlCommand::Why(question) => {
                let reason = move |plan: &Plan| analysis::why(plan, &question);
                return self.replay(token, self.replay_plan(None)?, reason);
            }
            ControlCommand::Timeline => {
                return self.replay(token, self.replay_plan(None)?, analysis::timeline);
            }
            ControlCommand::Node(node) => {
                Reply::bulk(self.session.address(self.node(&node)?).to_string())
            }
            ControlCommand::Log(node) => return self.log_reply(token, self.node(&node)?),
            // Steps only get here in a cluster with real servers, where they cannot fast-forward.
            ControlCommand::Step(line) | ControlCommand::RealTime(line) => {
                let wait = self.session.parse_wait(&line).map_err(|error| error.to_string())?;
                let mut wait = wait.ok_or(FAST_FORWARD_NOTE)?;
                wait.within.get_or_insert(STEP_TIMEOUT);
                self.watch(token, line, wait);
                return Ok(None);
            }
            ControlCommand::Watch(condition) => {
                let wait = self.parse_watch(&condition)?;
                self.watch(token, condition, wait);
                return Ok(None);
            }
        }))
    }

    /// Replies with a node's log file. Without one, replays the session to produce the log.
    fn log_reply(&mut self, token: Token, node: NodeNo) -> Result<Option<Reply>, String> {
        if let Some(log) = self.session.log_file(node) {
            return Ok(Some(Reply::bulk(log)));
        }
        let name = self.session.plan().name(node);
        let plan = self.replay_plan(Some(&format!("cat {name}/redis.log")))?;
        self.replay(token, plan, |plan| Ok(analysis::log(plan)))
    }

    fn node(&self, text: &str) -> Result<NodeNo, String> {
        self.session.node(text).map_err(|error| error.to_string())
    }

    fn replay_plan(&self, final_step: Option<&str>) -> Result<Plan, String> {
        self.session.replay_plan(final_step).map_err(|error| error.to_string())
    }

    /// Resets the cluster to its initial state and disconnects all clients.
    fn reset(&mut self) -> Result<(), String> {
        let unmodelled = self.unmodelled();
        self.session = (self.new_session)().map_err(|rejected| rejected.render())?;
        self.earlier_unmodelled = unmodelled;
        self.session.queue_client_events();
        self.peers.reset();
        self.listeners.reset();
        self.interrupt_watches();
        self.started_at = self.session.now();
        self.clock.set(self.session.now(), self.launched_at.elapsed());
        for token in std::mem::take(&mut self.clients).into_values() {
            self.with_connection(token, |connection| connection.pending = 0);
            self.close_after_output(token);
        }
        Ok(())
    }

    fn describe_state(&self, node: NodeNo) -> &'static str {
        match self.session.status(node) {
            _ if self.peers.contains(node) => "a real server",
            _ if self.session.is_stopped_container(node) => "down",
            _ if !self.session.has_power(node) => "without power",
            _ if !self.session.is_reachable(node) => "cut off from clients",
            ProcessStatus::Down => "down",
            ProcessStatus::Starting => "starting",
            ProcessStatus::Running => "up",
            ProcessStatus::Paused => "paused",
            ProcessStatus::Blocked => "busy",
            ProcessStatus::Crashing => "crashing",
        }
    }

    fn nodes(&self) -> String {
        let lines = self.session.plan().roster.all().map(|node| {
            let address = self.listeners.listening_address(self.session.address(node));
            format!("{} {address} {}", self.session.plan().name(node), self.describe_state(node))
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

/// Builds a HELLO reply with the same fields as a Redis server.
fn hello(protocol: i64) -> Frame {
    let fields = [
        ("server", Reply::bulk("sim")),
        ("version", Reply::bulk(env!("CARGO_PKG_VERSION"))),
        ("proto", Reply::Int(protocol)),
        ("id", Reply::Int(1)),
        ("mode", Reply::bulk("standalone")),
        ("role", Reply::bulk("master")),
        ("modules", Reply::Array(Vec::new())),
    ];
    let reply = resp3::Reply::map(fields.map(|(name, value)| (name, value.into())));
    Frame { reply, is_resp3: protocol == 3, ends_command: true }
}

/// Converts the outcome of a step into its reply.
pub(super) fn step_reply(outcome: Result<StepResult, StepError>) -> Reply {
    match outcome {
        Ok(StepResult { output, elapsed: time }) if output.is_empty() => elapsed_reply(time),
        Ok(StepResult { output, .. }) => Reply::bulk(output),
        Err(StepError { message, kind }) => match kind {
            StepErrorKind::Invalid => Reply::err(message),
            StepErrorKind::Unmet => Reply::Error(format!("UNMET {message}")),
            StepErrorKind::TimedOut => Reply::Error(format!("TIMEOUT {message}")),
        },
    }
}

/// Builds the reply for a step with no output: `OK`, plus the elapsed virtual time, if any.
pub(super) fn elapsed_reply(time: Span) -> Reply {
    match time.as_millis() {
        0 => Reply::ok(),
        _ => Reply::Status(format!("OK after {}s", seconds(time, 3))),
    }
}
