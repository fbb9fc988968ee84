//! Ends the wait for a redis-cli that a settled cluster keeps redirecting.
//!
//! `redis-cli -c` follows redirections without a limit (cli §18.5). Most loops end with the next
//! gossip. One that outlasts the settling of the cluster would send millions of commands before the
//! run's time limit, so its step fails at that point instead.

use crate::halt::{Halt, RunResult};
use crate::interpreter::deadline::Deadline;
use crate::interpreter::{Backend, SettleDetector};
use crate::record::Ending;
use sim_engine::redis_cli::{Address, CliProcesses, CliStatus};
use sim_engine::{CliId, NEVER};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::durations::human_readable;

/// The number of redirections of one command from which they count as a loop.
const REDIRECTIONS_MIN: u32 = 10;

/// The state of a redis-cli that is redirected again and again.
#[derive(Debug)]
pub struct RedirectLoop {
    redirections: u32,
    /// The server that received the command last.
    server: Address,
    /// Whether another redis-cli is running, which could still end the loop.
    has_other_cli: bool,
}

impl RedirectLoop {
    pub(crate) fn of(processes: &CliProcesses, tool: CliId) -> Option<RedirectLoop> {
        let redirections = processes.redirections(tool);
        if redirections < REDIRECTIONS_MIN || !processes.status(tool).is_alive() {
            return None;
        }
        let server = processes.last_sent(tool)?.to.clone();
        Some(RedirectLoop { redirections, server, has_other_cli: processes.running().len() > 1 })
    }
}

/// Returns true while a redis-cli works on a command, and is not in a redirection loop.
pub(crate) fn runs_without_loop(processes: &CliProcesses, tool: CliId) -> bool {
    processes.status(tool) == CliStatus::Running && processes.redirections(tool) < REDIRECTIONS_MIN
}

/// Follows one loop until the cluster has settled.
struct LoopWatch {
    detector: SettleDetector,
    redirections: u32,
    /// The servers in the loop since the cluster last changed.
    servers: Vec<Address>,
}

impl LoopWatch {
    /// Returns true if redis-cli has just been redirected by a cluster that has settled.
    fn is_endless(&mut self, run: &dyn Backend<'_>, state: RedirectLoop) -> bool {
        if std::mem::replace(&mut self.redirections, state.redirections) == state.redirections {
            return false;
        }
        let has_settled = self.detector.poll_with_cli(run, state.has_other_cli);
        if self.detector.quiet_since() == run.now() {
            self.servers.clear();
        }
        if !self.servers.contains(&state.server) {
            self.servers.push(state.server);
        }
        has_settled
    }
}

impl dyn Backend<'_> + '_ {
    /// Advances time while the awaited redis-cli is in a redirection loop. Fails once the cluster has settled.
    pub(super) fn follow_redirect_loop(&mut self, in_background: bool) -> RunResult {
        // A session has its own deadline, and its clients can change a settled cluster.
        let may_fail =
            matches!(self.script().deadline, Deadline::None) && self.plan().recording.is_empty();
        let detector = SettleDetector::new(self.now());
        let mut watch = LoopWatch { detector, redirections: 0, servers: Vec::new() };
        self.advance_until(NEVER, &mut |run| {
            let state = run.redirect_loop(in_background);
            state.is_none_or(|state| may_fail && watch.is_endless(run, state))
        })?;
        if self.redirect_loop(in_background).is_none() {
            return Ok(());
        }

        let mut servers = Vec::from_iter(watch.servers.iter().map(Address::to_string));
        servers.sort();
        let label = format!(
            "redis-cli keeps being sent to {}, and the cluster has not changed for {}",
            servers.join(" and "),
            human_readable(self.now().since(watch.detector.quiet_since()))
        );
        let message = "the command is stuck in a redirection loop";
        let failure = Diagnostic::new(message, self.script().span.clone(), label);
        let hint = "without `-c`, redis-cli prints a redirection and does not follow it";
        Err(Halt::Failed(Ending::Limit, failure.hint(hint)))
    }
}
