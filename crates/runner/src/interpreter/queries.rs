//! Steps that send commands and check their replies.

use sim_scenario::WarningKind;
use std::net::SocketAddr;

use crate::halt::{Halt, RunResult};
use crate::interpreter::client::{NoReply, StepClient};
use crate::interpreter::replies::{self, RoundResult};
use crate::interpreter::warnings::PendingWarning;
use crate::interpreter::{Backend, StateAtFailure, StepRemark, describe_status};
use crate::record::RecordEvent;
use sim_core::{Args, Reply, Span, Time, args};
use sim_engine::{NEVER, NodeNo, ProcessStatus};
use sim_scenario::durations::human_readable;
use sim_scenario::query::{ClientQuery, QueryTarget};

/// The interval at which `wait until` and `expect … for` repeat a query.
pub(super) const PERIOD: Span = Span::millis(100);

/// How long each command of `expect … for` may take.
pub(super) const PROBE_TIMEOUT: Span = Span::secs(1);
/// How long each read of a plain `expect` may take.
const READ_TIMEOUT: Span = Span::secs(60);

/// The reads and the commands with keys that are meant to delay their reply.
const BLOCKING_COMMANDS: [&str; 13] = [
    "blmove",
    "blmpop",
    "blpop",
    "brpop",
    "brpoplpush",
    "bzmpop",
    "bzpopmax",
    "bzpopmin",
    "migrate",
    "wait",
    "waitaof",
    "xread",
    "xreadgroup",
];

/// How an expectation treats a node that does not reply at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplyTimeout {
    /// Waits briefly, and does not retry a refused connection.
    Probe,
    /// Waits and retries like an application's client.
    Client,
}

/// Either a pass, possibly with a warning, or a description of the unexpected reply.
pub(crate) type QueryVerdict = Result<Option<PendingWarning>, String>;

/// The result of checking a query's replies. The error describes the unexpected reply.
pub(crate) type QueryResult = Result<(), String>;

/// How a client handles MOVED, ASK and TRYAGAIN.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RedirectPolicy {
    Follow,
    Return,
}

struct QueryOutcome {
    /// The result of the round that decides.
    result: RoundResult,
    /// The longest time that one command took, including its retries.
    max_latency: Span,
}

impl dyn Backend<'_> + '_ {
    /// Executes a step such as `send on 7000 config set …`.
    pub(super) fn send(&mut self, query: &ClientQuery) -> RunResult {
        match self.execute_query(query, NEVER)? {
            Ok(()) => Ok(()),
            Err(found) => self.script().fail_expectation("the reply is an error", found),
        }
    }

    /// Executes a step such as `expect on 7000 get key = "Hello"`.
    pub(super) fn expect_reply(&mut self, query: &ClientQuery, text: &str) -> RunResult {
        match self.check_reply(query, ReplyTimeout::Client, self.now())? {
            Ok(()) => self.emit(RecordEvent::Met(text.to_owned())),
            Err(found) => Err(self.expectation_error(StateAtFailure::description(&found))),
        }
    }

    /// Sends a query once. Where possible, a read-only query does not affect the run.
    pub(super) fn check_reply(
        &mut self,
        query: &ClientQuery,
        reply_timeout: ReplyTimeout,
        step_end: Time,
    ) -> RunResult<QueryResult> {
        let on_copy = if query.is_read_only() {
            self.query_on_copy(query, reply_timeout, step_end)
        } else {
            None
        };
        let verdict = match on_copy {
            Some(verdict) => verdict?,
            None => self.send_probe(query, reply_timeout)?,
        };
        Ok(verdict.map(|warning| self.script_mut().warn(warning)))
    }

    /// Sends an expectation's query in this run. A timeout is a negative verdict.
    pub(crate) fn send_probe(
        &mut self,
        query: &ClientQuery,
        reply_timeout: ReplyTimeout,
    ) -> RunResult<QueryVerdict> {
        let deadline = |sent_at| match reply_timeout {
            ReplyTimeout::Probe => sent_at + PROBE_TIMEOUT,
            ReplyTimeout::Client if query.is_read_only() => sent_at + READ_TIMEOUT,
            ReplyTimeout::Client => NEVER,
        };
        match self.run_query(query, reply_timeout, &deadline) {
            Ok(QueryOutcome { result, max_latency }) => Ok(self
                .verdict(query, result)
                .map(|warning| warning.or_else(|| late_reply_warning(query, max_latency)))),
            Err(Halt::TimeLimit) if self.now() < self.script().time_limit => {
                Ok(Err(self.describe_no_reply(&query.target)))
            }
            Err(halt) => Err(halt),
        }
    }

    /// Executes a step such as `wait until 7005 info master_link_status = up within 10s`.
    ///
    /// Polls until the reply matches. Returns a note if the very first reply did, and `None` if a
    /// later one did.
    pub(crate) fn wait_reply(
        &mut self,
        query: &ClientQuery,
        within: Option<Span>,
    ) -> RunResult<StepRemark> {
        let (begin, step_deadline) = self.begin_wait(within);
        // The run's time limit may come before the step's own.
        let give_up_at = step_deadline.min(self.script().time_limit);

        let mut last_mismatch = None;
        loop {
            let result = match self.run_query(query, ReplyTimeout::Client, &|_| step_deadline) {
                Ok(outcome) => outcome.result,
                Err(Halt::TimeLimit) => break,
                Err(halt) => return Err(halt),
            };
            if result.passes(query) {
                let warning = self.verdict(query, result).unwrap_or_default();
                self.script_mut().warn(warning);
                // If the first reply matches, the condition already held before the wait.
                return Ok(last_mismatch.is_none().then(|| "already true".to_owned()));
            }
            last_mismatch = Some(result);

            let next_attempt = self.now() + PERIOD;
            self.advance(next_attempt.min(give_up_at))?;
            if next_attempt > give_up_at {
                break;
            }
        }

        let hit_run_limit = step_deadline > give_up_at;
        if hit_run_limit && self.script().has_requested_stop() {
            return Err(Halt::TimeLimit);
        }
        let found = last_mismatch
            .map_or_else(|| self.describe_no_reply(&query.target), RoundResult::into_description);
        Err(self.timeout_error(begin, hit_run_limit, StateAtFailure::description(&found)))
    }

    /// Describes a missing reply. If one of the target nodes is not running, the description names
    /// that node.
    fn describe_no_reply(&self, target: &QueryTarget) -> String {
        let nodes = self.target_nodes(target);
        let silent = nodes.iter().find(|&&node| self.status(node) != ProcessStatus::Running);
        match silent {
            Some(&node) => {
                let status = describe_status(&*self.view(), node);
                format!("no reply: {} is {status}", self.plan().name(node))
            }
            None => "no reply".to_owned(),
        }
    }

    /// Names the node from which a client expects a reply. After a redirection, that is not the node
    /// that the step names.
    fn describe_pending(&self, client: &StepClient) -> String {
        let view = self.view();
        let mut nodes = self.plan().roster.all();
        let Some(node) = nodes.find(|&node| Some(view.address(node)) == client.pending_address())
        else {
            return "no reply".to_owned();
        };
        let name = self.plan().name(node);
        format!("no reply from {name}, which is {}", describe_status(&*view, node))
    }

    /// Runs a query the requested number of times. The inner error describes the first unexpected
    /// reply. The outer error halts the run, and is `Halt::TimeLimit` if the deadline is reached.
    fn execute_query(&mut self, query: &ClientQuery, deadline: Time) -> RunResult<QueryResult> {
        let outcome = self.run_query(query, ReplyTimeout::Client, &|_| deadline)?;
        Ok(outcome.result.into_verdict(query).map(drop))
    }

    fn run_query(
        &mut self,
        query: &ClientQuery,
        reply_timeout: ReplyTimeout,
        reply_deadline: &dyn Fn(Time) -> Time,
    ) -> RunResult<QueryOutcome> {
        let mut max_latency = Span::ZERO;
        let nodes = self.target_nodes(&query.target);
        if nodes.is_empty() {
            let result = RoundResult::Unanswered("no node is running".to_owned());
            return Ok(QueryOutcome { result, max_latency });
        }

        let follows_redirects =
            matches!(query.target, QueryTarget::Cluster(_) | QueryTarget::AnyNode);
        let mut clients = Vec::new();
        for &node in &nodes {
            let mut client = self.client_for(node, follows_redirects);
            client.retries_refusals = reply_timeout == ReplyTimeout::Client;
            clients.push(client);
        }

        let mut round = 0;
        let result = loop {
            let mut replies = Vec::new();
            for (index, &node) in nodes.iter().enumerate() {
                let sent_at = self.now();
                let command = args(query.command_at(round));
                let outcome = self.call(&mut clients[index], command, reply_deadline(sent_at));
                if self.script().deadline.has_expired() {
                    // The session goes on, so a blocked command must not outlive its step.
                    for client in &mut clients {
                        client.close(self.transport());
                    }
                }
                let reply = outcome?;
                let client = &clients[index];
                max_latency = max_latency.max(self.now().elapsed_since(sent_at));

                // A probe blames the node that refused, which may be the target of a redirection.
                let source = match reply {
                    Err(_) if reply_timeout == ReplyTimeout::Probe => {
                        self.node_at(client.last_address())
                    }
                    _ => None,
                };
                let name = self.plan().name(source.unwrap_or(node));
                if reply_timeout == ReplyTimeout::Client
                    && let Ok(reply) = &reply
                    && let Some(sink) = self.active_sink()
                {
                    sink.hooks().step_reply(&name, reply);
                }
                replies.push((name, reply.map_err(NoReply::description)));
            }

            // The first round that does not match decides, even if the query is negated.
            let result = replies::check_round(query, &replies, round);
            round += 1;
            if round >= query.times || !matches!(result, RoundResult::Match { .. }) {
                break result;
            }
        };

        for client in &mut clients {
            client.close(self.transport());
        }
        Ok(QueryOutcome { result, max_latency })
    }

    fn verdict(&self, query: &ClientQuery, result: RoundResult) -> QueryVerdict {
        let warning = result.into_verdict(query)?;
        Ok(warning.or_else(|| self.skipped_node_warning(query)))
    }

    /// Returns a warning if `on all ping` has left out a node, since finding one is its only use.
    fn skipped_node_warning(&self, query: &ClientQuery) -> Option<PendingWarning> {
        let name = query.command_at(0).next()?;
        if query.target != QueryTarget::Running || !name.eq_ignore_ascii_case("ping") {
            return None;
        }
        let mut members = self.plan().roster.members();
        let node = members.find(|&node| self.status(node) != ProcessStatus::Running)?;
        Some(PendingWarning {
            kind: WarningKind::WeakCheck,
            message: "`on all` skips the nodes that are not running",
            label: format!(
                "{} is {}",
                self.plan().name(node),
                describe_status(&*self.view(), node)
            ),
            hint: "write `expect all running`, or list the nodes".to_owned(),
        })
    }

    fn node_at(&mut self, address: SocketAddr) -> Option<NodeNo> {
        self.plan().roster.all().find(|&node| self.transport().address(node) == address)
    }

    fn client_for(&mut self, node: NodeNo, follows_redirects: bool) -> StepClient {
        let password = self.script().password.clone();
        StepClient::new(self.transport().address(node), follows_redirects, password)
    }

    /// Returns the nodes that a query is sent to.
    pub(crate) fn target_nodes(&self, target_nodes: &QueryTarget) -> Vec<NodeNo> {
        match target_nodes {
            QueryTarget::Nodes(nodes) => nodes.clone(),
            QueryTarget::Cluster(node) => vec![*node],
            QueryTarget::AnyNode => {
                // A node that knows no peers cannot redirect, so it is the last resort.
                let view = self.view();
                let running = self.target_nodes(&QueryTarget::Running);
                let member = running.iter().find(|&&node| view.known_nodes(node) > Some(1));
                member.or(running.first()).into_iter().copied().collect()
            }
            QueryTarget::Running => {
                let runs = |node: &NodeNo| self.status(*node) == ProcessStatus::Running;
                self.plan().roster.members().filter(runs).collect()
            }
        }
    }

    /// Sends one command from a new client. Returns `Halt::TimeLimit` if the deadline is reached.
    pub(crate) fn request(
        &mut self,
        node: NodeNo,
        policy: RedirectPolicy,
        command: Args,
        deadline: Time,
    ) -> RunResult<Result<Reply, NoReply>> {
        let mut client = self.client_for(node, policy == RedirectPolicy::Follow);
        let reply = self.call(&mut client, command, deadline);
        client.close(self.transport());
        reply
    }

    /// Sends a command and advances time until it completes.
    ///
    /// The inner error means that the connection failed. The outer error halts the run, for example
    /// at `deadline` or at the run's time limit.
    fn call(
        &mut self,
        client: &mut StepClient,
        command: Args,
        deadline: Time,
    ) -> RunResult<Result<Reply, NoReply>> {
        // A step sends a finite number of commands, so each of them is progress.
        let now = self.now();
        self.script_mut().deadline.allow_until(now);

        client.begin(self.transport(), command);
        loop {
            if let Some(result) = client.advance(self.transport()) {
                return Ok(result);
            }

            let give_up_at = deadline.min(self.script().time_limit);
            let retry_at = client.retry_time().unwrap_or(NEVER);
            let outcome = self.tick(give_up_at.min(retry_at));
            let had_event = self.explain_expiry(outcome, |run| run.describe_pending(client))?;
            let has_timed_out = !had_event && give_up_at <= retry_at;
            if has_timed_out {
                client.close(self.transport());
                return Err(Halt::TimeLimit);
            }
        }
    }
}

/// Returns a warning if a command was only answered after an outage.
fn late_reply_warning(query: &ClientQuery, duration: Span) -> Option<PendingWarning> {
    let name = query.command_at(0).next()?.to_ascii_lowercase();
    let may_block = BLOCKING_COMMANDS.contains(&name.as_str());
    let is_client_traffic = query.is_read_only() || query.key().is_some();
    if duration <= PROBE_TIMEOUT || may_block || !is_client_traffic {
        return None;
    }
    Some(PendingWarning {
        kind: WarningKind::WeakCheck,
        message: "this expectation does not hold now, only after a delay",
        label: format!("the reply took {}", human_readable(duration)),
        hint: "to accept the delay, write `wait until` instead of `expect`".to_owned(),
    })
}

impl NoReply {
    fn description(self) -> &'static str {
        match self {
            NoReply::Refused => "connection refused",
            NoReply::Lost => "the connection was lost",
        }
    }
}
