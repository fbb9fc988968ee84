//! Stops a container as the kubelet does: the preStop hook, SIGTERM, and SIGKILL after the grace period.

use std::net::SocketAddr;

use crate::halt::RunResult;
use crate::interpreter::Backend;
use crate::interpreter::variables::is_master_with_slots;
use crate::record::{PodChange, RecordEvent, StepDuration};
use sim_core::{Span, Time};
use sim_engine::{Fault, NodeNo};
use sim_scenario::argv;
use sim_scenario::step::{PodOptions, RedisCli};

/// The minimum time between SIGTERM and SIGKILL, even if the preStop hook used up the grace period.
const MIN_GRACE: Span = Span::secs(2);

/// A container whose grace period has begun.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Termination {
    /// True while the preStop hook is waiting for the node to become a replica.
    pub(super) is_in_hook: bool,
    deadline: Time,
}

impl dyn Backend<'_> + '_ {
    /// Starts the grace period, with the preStop hook or else with SIGTERM.
    pub(super) fn begin_termination(
        &mut self,
        node: NodeNo,
        options: &PodOptions,
    ) -> RunResult<Termination> {
        let deadline = self.now() + options.grace;
        let has_hook = options.fails_over && options.grace > Span::ZERO;
        let is_in_hook = if has_hook { self.start_hook(node)? } else { false };

        let mut termination = Termination { is_in_hook, deadline };
        if !is_in_hook {
            self.send_sigterm(node, &mut termination);
        }
        Ok(termination)
    }

    /// Sends SIGTERM once the hook has finished or has used up the grace period, and SIGKILL if the
    /// server outlives that period.
    pub(super) fn advance_termination(
        &mut self,
        node: NodeNo,
        options: &PodOptions,
        termination: &mut Termination,
    ) -> RunResult {
        let is_overdue = self.now() >= termination.deadline;
        if !termination.is_in_hook {
            if is_overdue {
                let text = self.add_pod_output(node, "has exceeded its grace period");
                self.kill_after_grace(node, text)?;
            }
            return Ok(());
        }

        if !options.awaits_failover || !self.has_slots(node) {
            self.send_sigterm(node, termination);
        } else if is_overdue {
            let text = "is still a master when the grace period ends its preStop hook";
            self.report_pod(node, PodChange::HookFailed, text)?;
            self.send_sigterm(node, termination);
        }
        Ok(())
    }

    fn send_sigterm(&mut self, node: NodeNo, termination: &mut Termination) {
        self.script_mut().timers.cancel_restart(node);
        // The server may be down already.
        let _ = self.apply(&Fault::Terminate(node));
        termination.deadline = termination.deadline.max(self.now() + MIN_GRACE);
        termination.is_in_hook = false;
    }

    fn has_slots(&self, node: NodeNo) -> bool {
        is_master_with_slots(&*self.view(), node)
    }

    /// Sends CLUSTER FAILOVER to a master's first connected replica. Returns true if it was sent.
    fn start_hook(&mut self, node: NodeNo) -> RunResult<bool> {
        if !self.has_slots(node) {
            return Ok(false);
        }
        let Some(replica) = self.connected_replica_address(node) else {
            let text = "has no connected replica for its preStop hook";
            self.report_pod(node, PodChange::HookFailed, text)?;
            return Ok(false);
        };

        // The transcript shows the command without the password.
        let mut command = argv!["cluster", "failover"];
        let line = RedisCli::for_address(replica, command.clone()).line;
        self.emit_from_timer(RecordEvent::Step(line, StepDuration::default()))?;

        if let Some(password) = self.hook_password(node)
            && !password.is_empty()
        {
            command = [argv!["--no-auth-warning", "-a", password], command].concat();
        }
        self.spawn_redis_cli(&RedisCli::for_address(replica, command))?;
        Ok(true)
    }

    /// Returns the password in a pod's environment. CONFIG SET does not change it, but `configure`
    /// stands for an update of the Secret too.
    fn hook_password(&self, node: NodeNo) -> Option<String> {
        let plan = self.plan();
        if plan.config_edits().any(|(_, edit)| edit.is_for("requirepass"))
            && let Some(password) = self.view().setting(node, "requirepass")
        {
            return Some(password);
        }
        plan.nodes[node.index()].config.get("requirepass")
    }

    fn connected_replica_address(&self, master: NodeNo) -> Option<SocketAddr> {
        let view = self.view();
        for node in self.plan().roster.members() {
            let is_replica = view.myself(node).is_some_and(|entry| entry.master == view.id(master));
            if is_replica && view.has_master_link(node) {
                return Some(view.address(node));
            }
        }
        None
    }
}
