//! Finds scripts and assertions that pass only because the cluster has not reacted to a fault yet.
//!
//! A test of the node timeout makes such a check on purpose, but then goes on to check the outcome.
//! An early check is therefore only reported if no later one does.

use crate::interpreter::queries::PERIOD;
use crate::interpreter::victims::{Detection, UnreachableNode};
use crate::interpreter::warnings::PendingWarning;
use crate::interpreter::{Backend, ClusterView, ScriptState};
use sim_core::{Span, Time, args};
use sim_engine::{Counter, NodeNo};
use sim_node::clients::command::is_query;
use sim_scenario::condition::{ClusterInfoState, Condition, PeerStatus};
use sim_scenario::durations::human_readable;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{Command, ProcessAction, Step, WorkloadAssertion};
use sim_scenario::{Warning, WarningKind};

/// An assertion that passed while `victim` was down or cut off, but not yet marked as FAIL.
pub(super) struct EarlyCheck {
    victim: NodeNo,
    /// True if no time had passed since the fault, so that the check says nothing about it.
    is_immediate: bool,
    owned_slots: bool,
    warning: Warning,
}

/// The last step that acted on the cluster, which is what the following assertions are about.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum LastAction {
    #[default]
    None,
    Fault(Time),
    /// A node was started or resumed, or got a command such as CLUSTER FAILOVER.
    Intervention,
}

impl LastAction {
    pub(super) fn of(step: &PlannedStep, now: Time) -> Option<LastAction> {
        use ProcessAction::{Restart, Resume, Start};

        let command = match &step.step {
            Step::Process(Start | Restart | Resume, _) => {
                return step.after.is_none().then_some(LastAction::Intervention);
            }
            Step::Process(..) | Step::Faults(_) => return Some(LastAction::Fault(now)),
            Step::Send(query) | Step::ExpectReply(query) => args(query.command_at(0)),
            Step::Command(Command::RedisCli(cli)) => args(cli.command().iter().cloned()),
            _ => return None,
        };
        let is_admin = command.first()?.eq_ignore_ascii_case(b"cluster") && !is_query(&command);
        is_admin.then_some(LastAction::Intervention)
    }
}

/// The part of the cluster's state that an assertion reads.
#[derive(Clone, Copy)]
pub(super) enum AssertedState {
    /// `cluster_state:ok`, which a node can report until the victim is marked as FAIL.
    StateOk,
    /// Anything else that the failure of a master changes.
    Topology,
    Flags(NodeNo),
    Role(NodeNo),
}

impl UnreachableNode {
    /// Returns true if detecting this failure has yet to affect the subject.
    pub(super) fn will_affect(&self, subject: AssertedState) -> bool {
        let is_unsuspected = self.detection == Detection::None;
        match subject {
            AssertedState::StateOk => self.owns_slots && self.detection != Detection::Fail,
            AssertedState::Topology => self.owns_slots && is_unsuspected,
            AssertedState::Flags(node) => node == self.node && is_unsuspected,
            AssertedState::Role(node) => {
                let is_in_shard = node == self.node || self.replicas.contains(&node);
                is_in_shard && self.owns_slots && is_unsuspected
            }
        }
    }

    fn warning(
        &self,
        plan: &Plan,
        view: &dyn ClusterView,
        subject: AssertedState,
    ) -> PendingWarning {
        let timeout = view.node_timeout(self.observer).unwrap_or_default();
        let mut hint = format!(
            "cluster-node-timeout is {}, so put `wait {}` before this step",
            human_readable(timeout),
            human_readable(timeout.times(3))
        );
        if matches!(subject, AssertedState::StateOk) {
            hint += ", or write `wait until cluster recovers`";
        }
        PendingWarning {
            kind: WarningKind::EarlyCheck,
            message: "this check passes before the cluster has detected a fault",
            label: self.describe(plan, view),
            hint,
        }
    }
}

impl AssertedState {
    fn from_step(step: &PlannedStep, script: &ScriptState) -> Vec<AssertedState> {
        // Only a claim about the whole cluster also covers a fault before the intervention.
        let is_about_cluster =
            step.step.condition() == Some(&Condition::Cluster(ClusterInfoState::Ok));
        if script.warnings.last_action == LastAction::Intervention && !is_about_cluster {
            return Vec::new();
        }

        match &step.step {
            Step::Expect(condition) | Step::WaitUntil(condition, _) => {
                let parts = condition.elementary_parts().into_iter();
                let mut subjects: Vec<_> =
                    parts.filter_map(|part| AssertedState::from_condition(part, script)).collect();
                // `expect 7000 sees 7002 ok for 1s` states that detection takes at least this long.
                if step.duration.is_some() {
                    subjects.retain(|subject| !matches!(subject, AssertedState::Flags(_)));
                }
                subjects
            }
            Step::ExpectReply(query) | Step::WaitReply(query, _) => {
                let subject = match query.role_condition() {
                    Some(role) => AssertedState::from_condition(&role, script),
                    None => AssertedState::from_command(
                        &query.command_at(0).take(2).collect::<Vec<_>>(),
                    ),
                };
                subject.into_iter().collect()
            }
            Step::ExpectWorkload(
                _,
                WorkloadAssertion {
                    counter: Counter::Lost | Counter::Kept | Counter::Failovers,
                    ..
                },
            )
            | Step::ExpectInvariants(_) => vec![AssertedState::Topology],
            _ => Vec::new(),
        }
    }

    fn from_condition(condition: &Condition, script: &ScriptState) -> Option<AssertedState> {
        use PeerStatus::{Fail, Master, Pfail, Replica, ReplicaOf};

        match *condition {
            Condition::Cluster(ClusterInfoState::Ok)
            | Condition::State(_, ClusterInfoState::Ok) => Some(AssertedState::StateOk),
            Condition::Cluster(ClusterInfoState::Fail)
            | Condition::State(_, ClusterInfoState::Fail)
            | Condition::NodesAgree => Some(AssertedState::Topology),
            Condition::Field(_, ref field, ..) if field.reflects_failures() => {
                Some(AssertedState::Topology)
            }
            Condition::PeerStatus(_, node, PeerStatus::Ok | Pfail | Fail) => {
                Some(AssertedState::Flags(node))
            }
            Condition::PeerStatus(_, node, Master | Replica | ReplicaOf(_))
            | Condition::SlotOwner(_, Some(node))
            | Condition::RangeOwner(.., Some(node))
            | Condition::SlotCount(node, ..) => Some(AssertedState::Role(node)),
            Condition::Output(_) if !script.checked_output().expects_error() => {
                AssertedState::from_command(script.checked_output().cli()?.command())
            }
            _ => None,
        }
    }

    fn from_command(words: &[String]) -> Option<AssertedState> {
        shows_topology(words).then_some(AssertedState::Topology)
    }
}

/// Returns true for a command whose reply changes when a master is marked as failed.
pub(super) fn shows_topology(words: &[String]) -> bool {
    let [name, subcommand, ..] = words else { return false };
    name.eq_ignore_ascii_case("cluster")
        && ["info", "nodes", "slots", "shards"].contains(&&*subcommand.to_ascii_lowercase())
}

pub(super) fn wait_after_fault_hint(node_timeout: Span) -> String {
    format!(
        "cluster-node-timeout is {}, so put `wait {}` after the fault. If this is intended, set \
         `ends-before-detection = true` in `[test]`",
        human_readable(node_timeout),
        human_readable(node_timeout.times(3))
    )
}

impl dyn Backend<'_> + '_ {
    /// Checks whether an assertion came too early, and whether it justifies earlier ones that did.
    pub(super) fn review_timing(&mut self, step: &PlannedStep, begin: Time) {
        // A wait that took time has seen a change, which is evidence.
        let waited = self.now().elapsed_since(begin);
        let (is_wait, saw_change) = match step.step {
            Step::WaitUntil(..) => (true, self.now() > begin),
            Step::WaitReply(..) => (true, waited >= PERIOD),
            _ => (false, false),
        };
        let subjects =
            if saw_change { Vec::new() } else { AssertedState::from_step(step, self.script()) };
        if is_wait && !saw_change {
            self.review_wait_before_fault(step);
        }
        if subjects.is_empty() && self.script().warnings.early_checks.is_empty() {
            return;
        }

        let nodes = UnreachableNode::find_all(self.plan(), &*self.view());
        self.script_mut().warnings.early_checks.retain(|check| !check.is_settled(&nodes));

        for node in &nodes {
            let Some(&subject) = subjects.iter().find(|&&subject| node.will_affect(subject)) else {
                continue;
            };
            let doubt = node.warning(self.plan(), &*self.view(), subject);
            let now = self.now();
            let script = self.script_mut();

            // Nothing justifies a wait for a recovery that ends before the outage begins.
            if is_wait && matches!(subject, AssertedState::StateOk) {
                return script.warn(Some(doubt));
            }
            let warning = script.locate(doubt);
            let is_immediate = script.warnings.last_action == LastAction::Fault(now);
            let checks = &mut script.warnings.early_checks;
            checks.retain(|check| !check.warning.duplicates(&warning));
            checks.push(EarlyCheck {
                victim: node.node,
                is_immediate,
                owned_slots: node.owns_slots,
                warning,
            });
            return;
        }
    }

    /// Warns about a wait for a recovery that has ended at once, ahead of a scheduled fault.
    fn review_wait_before_fault(&mut self, step: &PlannedStep) {
        let Step::WaitUntil(
            Condition::Healthy | Condition::Served | Condition::Cluster(ClusterInfoState::Ok),
            _,
        ) = step.step
        else {
            return;
        };
        let Some((due, fault)) = self.script().timers.next_fault() else { return };

        let delay = human_readable(due.elapsed_since(self.now()));
        let warning = PendingWarning {
            kind: WarningKind::EarlyCheck,
            message: "this wait ends before the scheduled fault begins",
            label: format!("already true, and `{}` is due in {delay}", fault.text),
            hint: format!("put `wait {delay}` before this step"),
        };
        self.script_mut().warn(Some(warning));
    }
}

impl EarlyCheck {
    /// Returns true if an assertion at this point tests the outcome of the check's fault.
    fn is_settled(&self, nodes: &[UnreachableNode]) -> bool {
        match nodes.iter().find(|node| node.node == self.victim) {
            Some(node) => {
                let is_replaced = self.owned_slots && !node.owns_slots;
                is_replaced || node.detection != Detection::None
            }
            // The fault has ended, so the check has shown that it went unnoticed for a while.
            None => !self.is_immediate,
        }
    }
}

impl ScriptState {
    /// Returns the warnings about undetected faults that apply if the script ends now.
    pub(super) fn undetected_faults(&self, plan: &Plan, view: &dyn ClusterView) -> Vec<Warning> {
        if plan.test.ends_before_detection {
            return Vec::new();
        }
        // A warning on the check that is misled says more than one on the last step.
        let early_checks = &self.warnings.early_checks;
        if !early_checks.is_empty() {
            return early_checks.iter().map(|check| check.warning.clone()).collect();
        }

        let mut standing = self.always_checks.conditions().flat_map(Condition::elementary_parts);
        let promises_ok = standing.any(|part| {
            matches!(AssertedState::from_condition(part, self), Some(AssertedState::StateOk))
        });
        let subject = if promises_ok { AssertedState::StateOk } else { AssertedState::Topology };
        let nodes = UnreachableNode::find_all(plan, view);
        let Some(node) = nodes.iter().find(|node| node.will_affect(subject)) else {
            return Vec::new();
        };

        let timeout = view.node_timeout(node.observer).unwrap_or_default();
        vec![self.locate(PendingWarning {
            kind: WarningKind::UndetectedFault,
            message: "the script ends before the cluster has detected a fault",
            label: node.describe(plan, view),
            hint: wait_after_fault_hint(timeout),
        })]
    }
}
