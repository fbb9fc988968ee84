//! The errors of redis-cli steps.

use std::net::SocketAddr;

use crate::halt::Halt;
use crate::interpreter::terminals::{Terminal, TerminalHost, prompts};
use crate::interpreter::{ClusterView, StateAtFailure, describe_status, reasons};
use crate::record::{Ending, Job};
use sim_engine::redis_cli::{Address, BlockedOn, initial_addresses, resolve};
use sim_engine::{NodeNo, ProcessStatus};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::step::InputLine;

/// The hint for a redis-cli that is waiting for nodes that cannot reach each other.
const STUCK_JOIN_HINT: &str = "redis-cli waits forever here; `heal` lets the nodes meet, and `abort after N:` interrupts \
    redis-cli like Ctrl-C";

pub(crate) const PASSWORD_HINT: &str =
    "pass the password with `-a PASSWORD`, or add the step `export REDISCLI_AUTH=PASSWORD`";

/// Returns a hint if `output` has the reply to AUTH of a server that has no password.
pub(crate) fn needless_password_hint(output: &str) -> Option<&'static str> {
    let hint = "omit the password, or set `requirepass` and `masterauth` in `[config]`";
    output.contains("without any password configured").then_some(hint)
}

impl dyn TerminalHost<'_> + '_ {
    /// Returns the error for an `abort after` that never triggered, which indicates a mistake in
    /// the scenario.
    pub(super) fn missed_abort_error(&self, terminal: &Terminal) -> Halt {
        let requests = self.cli_processes().requests(terminal.cli_id);
        let label = match requests {
            0 => "it sent no requests".to_owned(),
            1 => "it sent only 1 request".to_owned(),
            _ => format!("it sent only {requests} requests"),
        };
        let message = "redis-cli exited before it could be aborted";
        let diagnostic = Diagnostic::new(message, terminal.span.clone(), label);
        Halt::Failed(
            Ending::Unexpected,
            diagnostic.hint("lower the count, or remove `abort after`"),
        )
    }

    /// Extends a time limit error with a description of what redis-cli was waiting for.
    /// `last_typed` is the last line typed into an interactive session.
    pub(super) fn explain_time_limit(
        &self,
        halt: Halt,
        terminal: &Terminal,
        last_typed: Option<&InputLine>,
    ) -> Halt {
        // Reaching an end time that the user requested is not an error.
        if !matches!(halt, Halt::TimeLimit) || self.script().has_requested_stop() {
            return halt;
        }

        let mut diagnostic = self.script().limit_reached(self.plan());
        let Some(line) = last_typed else {
            let StateAtFailure { description, hint } = self.describe_cli_wait(terminal);
            diagnostic.label = description;
            return Halt::Failed(Ending::Limit, diagnostic.maybe_hint(hint));
        };

        // Point at the unanswered line, and mention the step as a second location.
        let step_span = std::mem::replace(&mut diagnostic.span, line.span.clone());
        diagnostic.label = "redis-cli is still waiting for the reply to this line".to_owned();
        let hint = "redis-cli reads the next line only after the reply to this one; \
            `limit` at the top of the file sets how long a run may take";
        Halt::Failed(
            Ending::Limit,
            diagnostic.with_secondary(step_span, "typed into this command").hint(hint),
        )
    }

    /// Describes what a running redis-cli is waiting for, and why it is stuck.
    pub(super) fn describe_cli_wait(&self, terminal: &Terminal) -> StateAtFailure {
        let view = self.view();
        match self.cli_processes().blocked_on(terminal.cli_id) {
            Some(BlockedOn::Join) => self.describe_pending_join(&*view, terminal),
            Some(BlockedOn::Connection(to)) => {
                let status = self.status_suffix(&*view, &to);
                format!("redis-cli is still waiting for a connection to {to}{status}").into()
            }
            Some(BlockedOn::Reply(sent)) => {
                let status = self.status_suffix(&*view, &sent.to);
                let description =
                    format!("redis-cli is still waiting for a reply ({sent}){status}");
                let blocks_script = !status.is_empty() && terminal.job == Job::Foreground;
                let hint = "to let the script continue, put `in background:` before this step";
                StateAtFailure { description, hint: blocks_script.then(|| hint.to_owned()) }
            }
            None => "redis-cli is still running".into(),
        }
    }

    fn describe_pending_join(&self, view: &dyn ClusterView, terminal: &Terminal) -> StateAtFailure {
        let nodes: Vec<NodeNo> = initial_addresses(&terminal.cli.words)
            .iter()
            .filter_map(|address| self.node_at(view, address))
            .collect();

        let waiting = "redis-cli is still waiting for the nodes to join";
        let Some(reason) = reasons::explain_not_connected(self.plan(), view, &nodes) else {
            return waiting.into();
        };
        StateAtFailure {
            description: format!("{waiting}: {reason}"),
            hint: Some(STUCK_JOIN_HINT.to_owned()),
        }
    }

    /// Returns a suffix such as `: 7001 is paused` if the node at `address` is not running.
    fn status_suffix(&self, view: &dyn ClusterView, address: &Address) -> String {
        let Some(node) = self.node_at(view, address) else { return String::new() };
        match self.status(node) {
            ProcessStatus::Running => String::new(),
            _ => format!(": {} is {}", self.plan().name(node), describe_status(view, node)),
        }
    }

    pub(super) fn node_at(&self, view: &dyn ClusterView, address: &Address) -> Option<NodeNo> {
        let address = SocketAddr::from(resolve(address).ok()?);
        self.plan().roster.all().find(|&node| view.address(node) == address)
    }

    pub(super) fn unread_input_error(
        &self,
        line: &InputLine,
        has_failed: bool,
        hint: Option<String>,
    ) -> Halt {
        let message = "redis-cli exited before it read this input";
        let label = match self.script().output.lines().rfind(|line| !line.trim().is_empty()) {
            Some(last) => format!("its last output was: {}", last.trim()),
            None => "it printed nothing".to_owned(),
        };
        let mut hint = hint.unwrap_or_else(|| unread_input_hint(&self.script().output, has_failed));
        if has_failed && self.script().has_reported_failure() {
            hint =
                format!("first correct the earlier command that failed; see its warning\n{hint}");
        }
        let diagnostic = Diagnostic::new(message, line.span.clone(), label).hint(hint);
        Halt::Failed(
            Ending::Impossible,
            diagnostic.with_secondary(self.script().span.clone(), "typed into this command"),
        )
    }
}

/// Returns the fix for a redis-cli that printed `output`, and exited before it read all its input.
#[must_use]
pub fn unread_input_hint(output: &str, has_failed: bool) -> String {
    const MARKERS: [&str; 4] = ["ERR", "Could not connect", "***", "[WARNING]"];

    if !has_failed {
        return "redis-cli needed no more input; remove this line and the input after it"
            .to_owned();
    }
    let fix = if output.contains("NOAUTH") || output.contains("WRONGPASS") {
        PASSWORD_HINT
    } else if let Some(hint) = needless_password_hint(output) {
        hint
    } else if output.contains("Could not connect") {
        "start that node, or connect to a running one; write a replaced pod's name, not its address"
    } else if output.contains("fix your cluster") {
        "run `redis-cli --cluster fix` first, or wait until the nodes agree"
    } else {
        "correct the command, or remove its input if it is meant to fail"
    };
    match output.lines().find(|line| MARKERS.iter().any(|marker| line.contains(marker))) {
        Some(error) => format!("redis-cli reported: {}\n{fix}", error.trim()),
        None => fix.to_owned(),
    }
}

pub(super) fn unanswered_prompt_error(terminal: &Terminal, question: &str) -> Halt {
    let label = format!("it prompts with `{}`", question.trim_end());
    let diagnostic =
        Diagnostic::new("redis-cli is waiting for input", terminal.span.clone(), label);
    Halt::Failed(Ending::Impossible, diagnostic.hint(prompts::answer_hint(question)))
}
