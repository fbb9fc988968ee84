//! Executes control-port commands and builds their replies.

use std::thread;

use mio::Token;

use crate::live::analysis;
use crate::live::control::{self, ControlCommand};
use crate::live::server::{LiveCluster, PendingWatch, ServerError};
use sim_engine::network::NodeNo;
use sim_engine::world::ProcessStatus;
use sim_runner::runner::session::{DEFAULT_WAIT, StepError, StepResult};
use sim_scenario::plan::Plan;
use sim_scenario::units;
use sim_store::resp::Reply;
use sim_store::resp3::{self, Frame};
use sim_store::time::Span;

/// The stack size of a replay thread. It matches the main thread, because Lua scripts may recurse
/// deeply.
const REPLAY_STACK: usize = 8 << 20;

impl LiveCluster<'_> {
    pub(super) fn poll_watches(&mut self) {
        for watch in std::mem::take(&mut self.watches) {
            let now = self.session.now();
            let is_over = watch.until.is_some_and(|until| now >= until);
            let holds = match &watch.condition {
                Some((condition, _)) => self.session.evaluate(condition),
                None => is_over,
            };
            let reply = match &watch.condition {
                _ if holds => took(now.since(watch.since)),
                Some((_, text)) if is_over => {
                    Reply::Error(format!("TIMEOUT timed out waiting for {text}"))
                }
                _ => {
                    self.watches.push(watch);
                    continue;
                }
            };
            self.reply(watch.connection, reply);
        }
    }

    /// Executes a control-port command. This includes real-time steps, but no other steps.
    pub(super) fn execute(
        &mut self,
        token: Token,
        command: ControlCommand,
    ) -> Result<(), ServerError> {
        let reply = self.answer(token, command).unwrap_or_else(|message| Some(Reply::err(message)));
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
        let thread = thread::Builder::new().stack_size(REPLAY_STACK).spawn(work);
        self.queue.replays.push((token, thread.map_err(|error| error.to_string())?));
        Ok(None)
    }

    /// Defers the reply until the condition holds or the timeout expires.
    fn watch(
        &mut self,
        connection: Token,
        condition: Option<String>,
        within: Option<Span>,
    ) -> Result<(), String> {
        let condition = match condition {
            Some(text) => {
                let condition = self.session.condition(&text);
                Some((condition.map_err(|error| error.to_string())?, text))
            }
            None => None,
        };
        let since = self.session.now();
        let until = within.map(|within| since + within);
        self.watches.push(PendingWatch { connection, condition, since, until });
        Ok(())
    }

    /// Returns the reply to a command, or `None` if it is sent later.
    fn answer(&mut self, token: Token, command: ControlCommand) -> Result<Option<Reply>, String> {
        let text = |text: String| Reply::bulk(text);
        Ok(Some(match command {
            ControlCommand::Ping => Reply::Status("PONG".to_owned()),
            ControlCommand::ConnectionSetup => Reply::ok(),
            ControlCommand::Hello(protocol) => {
                self.reply(token, hello(protocol));
                return Ok(None);
            }
            ControlCommand::Help => text(control::HELP.to_owned()),
            ControlCommand::Shutdown => {
                self.is_over = true;
                Reply::ok()
            }
            ControlCommand::Reset => {
                self.reset()?;
                Reply::ok()
            }
            ControlCommand::Time => {
                let passed = self.session.now().since(self.began).0;
                text(format!("{}.{:06}s", passed / 1_000_000, passed % 1_000_000))
            }
            ControlCommand::Fingerprint => text(format!("{:016x}", self.session.fingerprint())),
            ControlCommand::Nodes => text(self.nodes()),
            ControlCommand::Scenario(with_clients) => {
                let too_much =
                    "the clients sent too many commands to record; use SIM SCENARIO BARE";
                text(self.session.scenario(with_clients).ok_or(too_much)?)
            }
            ControlCommand::Why(question) => {
                let why = move |plan: &Plan| analysis::why(plan, &question);
                return self.replay(token, self.replay_plan(None)?, why);
            }
            ControlCommand::Timeline => {
                return self.replay(token, self.replay_plan(None)?, analysis::timeline);
            }
            ControlCommand::Log(node) => {
                let plan = self.replay_plan(Some(&format!("cat {node}/redis.log")))?;
                return self.replay(token, plan, |plan| Ok(analysis::log(plan)));
            }
            ControlCommand::Step(line) => {
                let (condition, within) = parse_wait(&line)?;
                return self.watch(token, condition, within).map(|()| None);
            }
            ControlCommand::Watch(condition) => {
                let (condition, within) = split_timeout(&condition)?;
                return self.watch(token, Some(condition), within).map(|()| None);
            }
        }))
    }

    fn replay_plan(&self, then: Option<&str>) -> Result<Plan, String> {
        self.session.replay_plan(then).map_err(|error| error.to_string())
    }

    /// Resets the cluster to its initial state and disconnects all clients.
    fn reset(&mut self) -> Result<(), String> {
        let unmodelled = self.unmodelled();
        self.session = (self.begin)().map_err(|rejected| rejected.render())?;
        self.earlier_unmodelled = unmodelled;
        self.session.listen();
        self.peers.reset();
        self.began = self.session.now();
        self.clock.set(self.session.now(), self.launched.elapsed());
        for token in std::mem::take(&mut self.clients).into_values() {
            self.with(token, |connection| connection.pending = 0);
            self.close_after_output(token);
        }
        Ok(())
    }

    fn nodes(&self) -> String {
        let state = |at: usize| match self.session.status(NodeNo(at as u32)) {
            _ if self.peers.has(NodeNo(at as u32)) => "a real server",
            _ if !self.session.has_power(NodeNo(at as u32)) => "without power",
            _ if !self.session.is_reachable(NodeNo(at as u32)) => "cut off from clients",
            ProcessStatus::Down => "down",
            ProcessStatus::Starting => "starting",
            ProcessStatus::Running => "up",
            ProcessStatus::Paused => "paused",
            ProcessStatus::Blocked => "busy",
            ProcessStatus::Crashing => "crashing",
        };
        let lines = self.ports.iter().enumerate().map(|(at, port)| {
            let name = self.session.plan().name(NodeNo(at as u32));
            format!("{name} {} {}", port.address, state(at))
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
        Ok(StepResult { output, took: time }) if output.is_empty() => took(time),
        Ok(StepResult { output, .. }) => Reply::bulk(output),
        Err(StepError { message, is_unmet: true }) => Reply::Error(format!("UNMET {message}")),
        Err(error) => Reply::err(error.to_string()),
    }
}

/// Builds the reply for a step with no output: `OK`, plus the elapsed virtual time, if any.
fn took(time: Span) -> Reply {
    match time.as_millis() {
        0 => Reply::ok(),
        millis => Reply::Status(format!("OK after {}.{:03}s", millis / 1_000, millis % 1_000)),
    }
}

/// Returns true if a step fast-forwards virtual time. Real servers cannot keep up with such a step.
pub(super) fn fast_forwards(line: &str) -> bool {
    matches!(line.split_whitespace().next(), Some("wait" | "redis-cli" | "reboot"))
}

/// Parses a `wait` step into a condition and a timeout, so that the step can run in real time.
fn parse_wait(line: &str) -> Result<(Option<String>, Option<Span>), String> {
    let waits = line.strip_prefix("wait").map(str::trim_start);
    if let Some(condition) = waits.and_then(|rest| rest.strip_prefix("until ")) {
        let (condition, within) = split_timeout(condition)?;
        return Ok((Some(condition), within.or(Some(DEFAULT_WAIT))));
    }
    match waits.map(units::duration) {
        Some(Ok(span)) => Ok((None, Some(span))),
        _ => Err("this step fast-forwards time, which a real server cannot follow; run a real client instead"
            .to_owned()),
    }
}

/// Splits `CONDITION within DURATION` into the condition and the timeout.
fn split_timeout(condition: &str) -> Result<(String, Option<Span>), String> {
    let condition = condition.strip_prefix("until ").unwrap_or(condition);
    let Some((condition, within)) = condition.rsplit_once(" within ") else {
        return Ok((condition.to_owned(), None));
    };
    let span = units::duration(within.trim());
    let span =
        span.map_err(|_| format!("invalid duration `{within}`: expected a value such as `10s`"))?;
    Ok((condition.to_owned(), Some(span)))
}
