//! Steps that send commands and check their replies.

use crate::runner::interpreter::client::{NoReply, StepClient};
use crate::runner::interpreter::replies;
use crate::runner::interpreter::{Already, Backend, Observed, status_word};
use crate::runner::record::RecordEvent;
use crate::runner::{Halt, RunResult};
use sim_engine::network::NodeNo;
use sim_engine::stage::NEVER;
use sim_engine::world::ProcessStatus;
use sim_scenario::inquiry::{ClientQuery, QueryTarget};
use sim_store::resp::{Args, Reply, args};
use sim_store::time::{Span, Time};

/// The interval at which `wait until` and `expect … for` repeat a query.
pub(super) const PERIOD: Span = Span::millis(100);

/// The result of checking a query's replies. The error describes the unexpected reply.
pub type InquiryResult = Result<(), String>;

/// How a client handles MOVED, ASK and TRYAGAIN.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Redirections {
    Follow,
    Return,
}

impl dyn Backend<'_> + '_ {
    /// Executes a step such as `send on 7000 config set …`.
    pub(super) fn send(&mut self, inquiry: &ClientQuery) -> RunResult {
        match self.inquire(inquiry, NEVER)? {
            Ok(()) => Ok(()),
            Err(found) => self.script().unexpected("the reply is an error", found),
        }
    }

    /// Executes a step such as `expect on 7000 get key = "Hello"`.
    pub(super) fn expect_reply(&mut self, inquiry: &ClientQuery, text: &str) -> RunResult {
        match self.check_reply(inquiry)? {
            Ok(()) => self.emit(RecordEvent::Met(text.to_owned())),
            Err(found) => Err(self.unmet(Observed::found(&found))),
        }
    }

    /// Sends a query once. Where possible, a read-only query does not affect the run.
    pub(super) fn check_reply(&mut self, inquiry: &ClientQuery) -> RunResult<InquiryResult> {
        if inquiry.is_read_only() { self.query(inquiry) } else { self.inquire(inquiry, NEVER) }
    }

    /// Executes a step such as `wait until 7005 info master_link_status = up within 10s`.
    ///
    /// Polls until the reply matches. Returns a note if the very first reply did, and `None` if a
    /// later one did.
    pub(crate) fn wait_reply(
        &mut self,
        query: &ClientQuery,
        within: Option<Span>,
    ) -> RunResult<Already> {
        let (begin, step_deadline) = self.begin_wait(within);
        // The run's time limit may come before the step's own.
        let give_up_at = step_deadline.min(self.script().horizon);

        let mut last_mismatch = None;
        loop {
            let verdict = match self.inquire(query, step_deadline) {
                Ok(verdict) => verdict,
                Err(Halt::TimeUp) if !self.script().stops_on_request() => break,
                Err(halt) => return Err(halt),
            };
            match verdict {
                // If the first reply matches, the condition already held before the wait.
                Ok(()) if last_mismatch.is_none() => return Ok(Some("already true".to_owned())),
                Ok(()) => return Ok(None),
                Err(reply) => last_mismatch = Some(reply),
            }

            let next_attempt = self.now() + PERIOD;
            self.advance(next_attempt.min(give_up_at))?;
            if next_attempt > give_up_at {
                break;
            }
        }

        let found = last_mismatch.unwrap_or_else(|| self.describe_no_reply(&query.asked));
        let hit_run_limit = step_deadline > give_up_at;
        Err(self.timed_out(begin, hit_run_limit, Observed::found(&found)))
    }

    /// Describes a missing reply. If one of the target nodes is not running, the description names
    /// that node.
    pub fn describe_no_reply(&self, target: &QueryTarget) -> String {
        let nodes = self.target_nodes(target);
        let silent = nodes.iter().find(|&&node| self.status(node) != ProcessStatus::Running);
        match silent {
            Some(&node) => {
                let status = status_word(self.status(node));
                format!("no reply: {} is {status}", self.plan().name(node))
            }
            None => "no reply".to_owned(),
        }
    }

    /// Runs a query the requested number of times. The inner error describes the first unexpected
    /// reply. The outer error halts the run, and is `Halt::TimeUp` if the deadline is reached.
    pub fn inquire(&mut self, inquiry: &ClientQuery, deadline: Time) -> RunResult<InquiryResult> {
        self.run_query(inquiry, |_| deadline)
    }

    /// Like `inquire`, but each command has its own timeout.
    pub fn inquire_with_timeout(
        &mut self,
        inquiry: &ClientQuery,
        timeout: Span,
    ) -> RunResult<InquiryResult> {
        self.run_query(inquiry, |sent_at| sent_at + timeout)
    }

    fn run_query(
        &mut self,
        inquiry: &ClientQuery,
        reply_deadline: impl Fn(Time) -> Time,
    ) -> RunResult<InquiryResult> {
        let nodes = self.target_nodes(&inquiry.asked);
        if nodes.is_empty() {
            return Ok(Err("no node is running".to_owned()));
        }

        let follows_redirects =
            matches!(inquiry.asked, QueryTarget::Cluster(_) | QueryTarget::AnyNode);
        let mut clients: Vec<StepClient> =
            nodes.iter().map(|&node| self.client_for(node, follows_redirects)).collect();

        // `conclude` applies any negation to the result of the last round that ran.
        let mut last_round = Ok(None);
        for round in 0..inquiry.times {
            let mut replies = Vec::new();
            for (&node, client) in nodes.iter().zip(&mut clients) {
                let deadline = reply_deadline(self.now());
                let reply = self.call(client, args(inquiry.command_at(round)), deadline)?;
                replies.push((self.plan().name(node), reply.map_err(NoReply::description)));
            }
            last_round = replies::check_replies(inquiry, &replies, round);
            if last_round.is_err() {
                break;
            }
        }

        for client in &mut clients {
            client.close(self.transport());
        }
        Ok(replies::conclude(inquiry, last_round))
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

    /// Sends one command from a new client. Returns `Halt::TimeUp` if the deadline is reached.
    pub(crate) fn request(
        &mut self,
        node: NodeNo,
        redirections: Redirections,
        command: Args,
        deadline: Time,
    ) -> RunResult<Result<Reply, NoReply>> {
        let mut client = self.client_for(node, redirections == Redirections::Follow);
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
        client.begin(self.transport(), command);
        loop {
            if let Some(result) = client.advance(self.transport()) {
                return Ok(result);
            }

            let give_up_at = deadline.min(self.script().horizon);
            let retry_at = client.wakes_at().unwrap_or(NEVER);
            let had_event = self.tick(give_up_at.min(retry_at))?;
            let has_timed_out = !had_event && give_up_at <= retry_at;
            if has_timed_out {
                client.close(self.transport());
                return Err(Halt::TimeUp);
            }
        }
    }
}

impl NoReply {
    fn description(self) -> &'static str {
        match self {
            NoReply::Refused => "connection refused",
            NoReply::Lost => "the connection was lost",
        }
    }
}
