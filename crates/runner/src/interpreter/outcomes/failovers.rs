//! Finds the manual failovers that time out. CLUSTER FAILOVER replies with OK before it begins.

use crate::failed_step::{FailedStep, StepFailureCause};
use crate::interpreter::Backend;
use sim_core::Time;
use sim_engine::{Invariant, NodeNo, ProcessStatus};
use sim_scenario::ByteSpan;
use sim_scenario::condition::{Condition, PeerStatus};
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::{Operation, RedisCli, Step, StepKind};

const FAILOVER: StepKind = StepKind::Operation(Operation::Failover);

/// A request for a manual failover that a replica has received.
pub(super) struct PendingFailover {
    span: ByteSpan,
    at: Time,
    /// The number of the node's failovers that had expired before.
    earlier_timeouts: usize,
}

impl dyn Backend<'_> + '_ {
    /// Watches the nodes to which a redis-cli that is about to start sends CLUSTER FAILOVER.
    pub(in crate::interpreter) fn watch_cli_failover(&mut self, cli: &RedisCli) {
        if !self.script().outcomes.is_enabled {
            return;
        }
        let line = cli.stdin.iter().find(|line| StepKind::of_command(&line.words()) == FAILOVER);
        let span = match line {
            Some(line) => line.span.clone(),
            None if cli.kind() == FAILOVER => self.script().span.clone(),
            None => return,
        };
        let nodes = if cli.is_cluster_manager() {
            self.plan().roster.members().collect()
        } else {
            Vec::from_iter(self.target_of(cli))
        };
        self.watch_failovers(&nodes, &span);
    }

    /// Watches the nodes to which a `send`, `expect` or `wait until` is about to send CLUSTER FAILOVER.
    pub(in crate::interpreter) fn watch_step_failover(&mut self, step: &Step) {
        if let Step::Send(query) | Step::ExpectReply(query) | Step::WaitReply(query, _) = step
            && self.script().outcomes.is_enabled
            && step.kind() == FAILOVER
        {
            let span = self.script().span.clone();
            self.watch_failovers(&self.target_nodes(&query.target), &span);
        }
    }

    fn watch_failovers(&mut self, nodes: &[NodeNo], span: &ByteSpan) {
        self.poll_failovers();
        for &node in nodes {
            let earlier_timeouts = self.expired_failovers(node);
            let pending = PendingFailover { span: span.clone(), at: self.now(), earlier_timeouts };
            self.script_mut().outcomes.failovers.insert(node, pending);
        }
    }

    /// Records the watched failovers that have expired, and forgets those that no longer can.
    pub fn poll_failovers(&mut self) {
        for (node, pending) in std::mem::take(&mut self.script_mut().outcomes.failovers) {
            if self.expired_failovers(node) > pending.earlier_timeouts {
                self.record_expiry(node, pending);
                continue;
            }
            let is_down = self.status(node) == ProcessStatus::Down;
            if !is_down && self.view().myself(node).is_none_or(|it| it.flags.is_replica()) {
                self.script_mut().outcomes.failovers.insert(node, pending);
            }
        }
    }

    fn record_expiry(&mut self, node: NodeNo, PendingFailover { span, at, .. }: PendingFailover) {
        let steps = &self.plan().steps;
        let following = steps.iter().rev().take_while(|step| step.span.start > span.start);
        if following.into_iter().any(|step| checks_role(step, node)) {
            return;
        }

        let name = self.plan().name(node);
        self.script_mut().outcomes.add(FailedStep {
            span,
            at,
            name: "cluster failover".to_owned(),
            kind: FAILOVER,
            cause: StepFailureCause::FailoverExpired,
            message: format!("the manual failover of {name} timed out"),
            hint: format!(
                "if it is meant to time out, add `expect {name} is replica` after the wait"
            ),
            has_warning: false,
        });
    }
}

/// Returns true if a step checks that `node` is still a replica, or that its failover timed out.
fn checks_role(planned: &PlannedStep, node: NodeNo) -> bool {
    let is_node = |other: NodeNo| other == node || planned.has_runtime_placeholders;
    let is_about_role = |part: &Condition| match part {
        Condition::PeerStatus(_, peer, PeerStatus::Replica | PeerStatus::ReplicaOf(_)) => {
            is_node(*peer)
        }
        Condition::Not(inner) => {
            matches!(**inner, Condition::PeerStatus(_, peer, PeerStatus::Master) if is_node(peer))
        }
        Condition::Output(text) => text.contains("timed out"),
        _ => false,
    };
    match &planned.step {
        Step::Expect(condition) => condition.contains(&is_about_role),
        Step::ExpectReply(query) if !query.negated => {
            query.role_condition().is_some_and(|role| is_about_role(&role))
        }
        // A confirmed failover that never comes violates this invariant.
        Step::ExpectInvariants(named) => named[..] == [Invariant::NoOwnershipRollback],
        _ => false,
    }
}
