//! Finds the manual failovers that time out. CLUSTER FAILOVER replies with OK before it begins.

use crate::failed_step::{FailedStep, StepFailureCause};
use crate::interpreter::{Backend, ScriptState};
use sim_core::Time;
use sim_engine::{NodeNo, ProcessStatus};
use sim_scenario::ByteSpan;
use sim_scenario::condition::{Condition, PeerStatus};
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::{Operation, RedisCli, Step, StepKind};

const FAILOVER: StepKind = StepKind::Operation(Operation::Failover);
/// The message with which a server logs the timeout.
const TIMEOUT_MESSAGE: &str = "Manual failover timed out.";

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
        // The nodes of a step with variables are only known once it runs.
        let is_known_check =
            |step: &PlannedStep| !step.has_runtime_placeholders && checks_role(&step.step, node);
        let steps = &self.plan().steps;
        let following = steps.iter().rev().take_while(|step| step.span.start > span.start);
        if following.into_iter().any(is_known_check) {
            return;
        }

        let name = self.plan().name(node);
        let failure = FailedStep {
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
        };
        let outcomes = &mut self.script_mut().outcomes;
        outcomes.expiries.push((node, failure.clone()));
        outcomes.add(failure);
    }

    /// Settles the failovers that `step` checks, whose variables have been resolved.
    pub(super) fn record_role_check(&mut self, step: &PlannedStep) {
        if step.has_runtime_placeholders {
            self.script_mut().settle_failovers(|node| checks_role(&step.step, node));
        }
    }
}

impl ScriptState {
    /// Marks the earlier manual failovers of some nodes as checked by the current step.
    pub(crate) fn settle_failovers(&mut self, is_checked: impl Fn(NodeNo) -> bool) {
        let current = self.span.start;
        let is_settled = |node, span: &ByteSpan| span.start < current && is_checked(node);
        let outcomes = &mut self.outcomes;
        outcomes.failovers.retain(|&node, pending| !is_settled(node, &pending.span));

        let expiries = &mut outcomes.expiries;
        for (_, failure) in expiries.extract_if(.., |(node, it)| is_settled(*node, &it.span)) {
            if outcomes.failures.get(&failure.span.start) == Some(&failure) {
                outcomes.failures.remove(&failure.span.start);
            }
        }

        // One step can start the failovers of several nodes, but has only one failure.
        for (_, failure) in &outcomes.expiries {
            outcomes.failures.entry(failure.span.start).or_insert_with(|| failure.clone());
        }
    }
}

/// Returns true if a step checks that `node` is still a replica, or that its failover timed out.
fn checks_role(step: &Step, node: NodeNo) -> bool {
    let is_about_role = |part: &Condition| match part {
        Condition::PeerStatus(_, peer, PeerStatus::Replica | PeerStatus::ReplicaOf(_)) => {
            *peer == node
        }
        Condition::Not(inner) => {
            matches!(**inner, Condition::PeerStatus(_, peer, PeerStatus::Master) if peer == node)
        }
        Condition::Output(text) => {
            text.contains(TIMEOUT_MESSAGE)
                || (text.contains("timed out") && TIMEOUT_MESSAGE.contains(text.as_str()))
        }
        _ => false,
    };
    match step {
        Step::Expect(condition) => condition.contains(&is_about_role),
        Step::ExpectReply(query) if !query.negated => {
            query.role_condition().is_some_and(|role| is_about_role(&role))
        }
        _ => false,
    }
}
