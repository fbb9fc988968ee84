//! Finds assertions that pass only because the cluster has not reacted to a fault yet.
//!
//! A test of the node timeout makes such a check on purpose, but then goes on to check the outcome.
//! An early check is therefore only reported if no later one does.

use crate::runner::interpreter::conditions::is_cut_from_majority;
use crate::runner::interpreter::queries::PERIOD;
use crate::runner::interpreter::warnings::Doubt;
use crate::runner::interpreter::{Backend, ClusterView, ScriptState, status_word};
use sim_engine::network::NodeNo;
use sim_engine::workload::Figure;
use sim_engine::world::ProcessStatus;
use sim_node::clients::command::is_query;
use sim_node::wire::flags::Flags;
use sim_scenario::condition::{Condition, PeerStatus, State};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{Command, ProcessAction, Step, WorkloadAssertion};
use sim_scenario::units::human;
use sim_store::resp::args;
use sim_store::time::Time;

/// An assertion that passed while `victim` was down or cut off, but not yet marked as FAIL.
pub(super) struct EarlyCheck {
    victim: NodeNo,
    /// True if no time had passed since the fault, so that the check says nothing about it.
    is_immediate: bool,
    owned_slots: bool,
    warning: Diagnostic,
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
            Step::Process(..) | Step::Disturb(_) => return Some(LastAction::Fault(now)),
            Step::Send(query) | Step::ExpectReply(query) => args(query.command_at(0)),
            Step::Command(Command::RedisCli(cli)) => args(cli.command().iter().cloned()),
            _ => return None,
        };
        let is_admin = command.first()?.eq_ignore_ascii_case(b"cluster") && !is_query(&command);
        is_admin.then_some(LastAction::Intervention)
    }
}

/// A node that is down or cut off, as the nodes on the other side of the fault see it.
struct Victim {
    node: NodeNo,
    detection: Detection,
    owns_slots: bool,
    replicas: Vec<NodeNo>,
    observer: NodeNo,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Detection {
    None,
    Pfail,
    Fail,
}

/// The part of the cluster's state that an assertion reads.
#[derive(Clone, Copy)]
enum Subject {
    /// `cluster_state:ok`, which a node can report until the victim is marked as FAIL.
    StateOk,
    /// Anything else that the failure of a master changes.
    Topology,
    Flags(NodeNo),
    Role(NodeNo),
}

impl Victim {
    fn find_all(plan: &Plan, view: &dyn ClusterView) -> Vec<Victim> {
        let running: Vec<NodeNo> = plan.roster.members().filter(|&node| view.is_up(node)).collect();
        if running.len() == plan.roster.members().count() && view.paths().all_intact() {
            return Vec::new();
        }

        let mut masters = running.clone();
        masters.retain(|&node| view.myself(node).is_some_and(|myself| myself.slot_count > 0));
        plan.roster
            .members()
            .filter(|&node| !view.is_up(node) || is_cut_from_majority(view, node, &masters))
            .filter_map(|node| Victim::of(view, node, &running))
            .collect()
    }

    /// Returns `None` if no running node knows this one.
    fn of(view: &dyn ClusterView, node: NodeNo, running: &[NodeNo]) -> Option<Victim> {
        let id = view.id(node)?;
        let mut victim = None;
        for &observer in running.iter().filter(|&&observer| observer != node) {
            let Some(entry) = view.find(observer, id) else { continue };
            let victim = victim.get_or_insert_with(|| Victim {
                node,
                detection: Detection::None,
                owns_slots: true,
                replicas: Vec::new(),
                observer,
            });

            // A takeover replaces a master without any failure detection.
            victim.owns_slots &= entry.slot_count > 0;
            if entry.flags.any(Flags::FAIL) {
                victim.detection = Detection::Fail;
            } else if entry.flags.any(Flags::PFAIL) {
                victim.detection = victim.detection.max(Detection::Pfail);
            }
            if view.myself(observer).is_some_and(|myself| myself.master == Some(id)) {
                victim.replicas.push(observer);
            }
        }
        victim
    }

    /// Returns true if detecting this failure has yet to affect the subject.
    fn will_affect(&self, subject: Subject) -> bool {
        let is_unsuspected = self.detection == Detection::None;
        match subject {
            Subject::StateOk => self.owns_slots && self.detection != Detection::Fail,
            Subject::Topology => self.owns_slots && is_unsuspected,
            Subject::Flags(node) => node == self.node && is_unsuspected,
            Subject::Role(node) => {
                let is_in_shard = node == self.node || self.replicas.contains(&node);
                is_in_shard && self.owns_slots && is_unsuspected
            }
        }
    }

    fn doubt(&self, plan: &Plan, view: &dyn ClusterView, subject: Subject) -> Doubt {
        let name = plan.name(self.node);
        let state = match view.status(self.node) {
            ProcessStatus::Running | ProcessStatus::Blocked => "cut off",
            status => status_word(status),
        };

        let timeout = view.node_timeout(self.observer).unwrap_or_default();
        let mut hint = format!(
            "cluster-node-timeout is {}, so put `wait {}` before this step",
            human(timeout),
            human(timeout.times(3))
        );
        if matches!(subject, Subject::StateOk) {
            hint += ", or write `wait until cluster recovers`";
        }
        Doubt {
            message: "this check passes before the cluster has detected a fault",
            label: format!("{name} is {state}, but no node has marked {name} as failed yet"),
            hint,
        }
    }
}

impl Subject {
    fn of_step(step: &PlannedStep, script: &ScriptState) -> Vec<Subject> {
        // Only a claim about the whole cluster also covers a fault before the intervention.
        let is_about_cluster = step.step.condition() == Some(&Condition::Cluster(State::Ok));
        if script.warnings.last_action == LastAction::Intervention && !is_about_cluster {
            return Vec::new();
        }

        match &step.step {
            Step::Expect(condition) | Step::WaitUntil(condition, _) => {
                let parts = condition.elementary_parts().into_iter();
                let mut subjects: Vec<_> =
                    parts.filter_map(|part| Subject::of_condition(part, script)).collect();
                // `expect 7000 sees 7002 ok for 1s` states that detection takes at least this long.
                if step.lasts.is_some() {
                    subjects.retain(|subject| !matches!(subject, Subject::Flags(_)));
                }
                subjects
            }
            Step::ExpectReply(query) | Step::WaitReply(query, _) => {
                let subject = match query.role_condition() {
                    Some(role) => Subject::of_condition(&role, script),
                    None => Subject::of_command(&query.command_at(0).take(2).collect::<Vec<_>>()),
                };
                subject.into_iter().collect()
            }
            Step::ExpectWorkload(
                _,
                WorkloadAssertion {
                    figure: Figure::Lost | Figure::Kept | Figure::Failovers, ..
                },
            )
            | Step::ExpectInvariants(_) => vec![Subject::Topology],
            _ => Vec::new(),
        }
    }

    fn of_condition(condition: &Condition, script: &ScriptState) -> Option<Subject> {
        use PeerStatus::{Fail, Master, Pfail, Replica, ReplicaOf};

        match *condition {
            Condition::Cluster(State::Ok) | Condition::State(_, State::Ok) => {
                Some(Subject::StateOk)
            }
            Condition::Cluster(State::Fail)
            | Condition::State(_, State::Fail)
            | Condition::NodesAgree => Some(Subject::Topology),
            Condition::Field(_, ref field, ..) if field.reflects_failures() => {
                Some(Subject::Topology)
            }
            Condition::Sees(_, node, PeerStatus::Ok | Pfail | Fail) => Some(Subject::Flags(node)),
            Condition::Sees(_, node, Master | Replica | ReplicaOf(_))
            | Condition::SlotOwner(_, Some(node))
            | Condition::RangeOwner(.., Some(node))
            | Condition::SlotCount(node, ..) => Some(Subject::Role(node)),
            Condition::Output(_) if !script.checked_output().expects_error() => {
                Subject::of_command(script.checked_output().cli()?.command())
            }
            _ => None,
        }
    }

    fn of_command(words: &[String]) -> Option<Subject> {
        let [name, subcommand, ..] = words else { return None };
        let shows_topology = name.eq_ignore_ascii_case("cluster")
            && ["info", "nodes", "slots", "shards"].contains(&&*subcommand.to_ascii_lowercase());
        shows_topology.then_some(Subject::Topology)
    }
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
        let subjects = if saw_change { Vec::new() } else { Subject::of_step(step, self.script()) };
        if is_wait && !saw_change {
            self.review_wait_before_fault(step);
        }
        if subjects.is_empty() && self.script().warnings.early_checks.is_empty() {
            return;
        }

        let victims = Victim::find_all(self.plan(), &*self.view());
        self.script_mut().warnings.early_checks.retain(|check| !check.is_settled(&victims));

        for victim in &victims {
            let Some(&subject) = subjects.iter().find(|&&subject| victim.will_affect(subject))
            else {
                continue;
            };
            let doubt = victim.doubt(self.plan(), &*self.view(), subject);
            let now = self.now();
            let script = self.script_mut();

            // Nothing justifies a wait for a recovery that ends before the outage begins.
            if is_wait && matches!(subject, Subject::StateOk) {
                return script.warn(Some(doubt));
            }
            let warning = script.locate(doubt);
            let is_immediate = script.warnings.last_action == LastAction::Fault(now);
            let checks = &mut script.warnings.early_checks;
            checks.retain(|check| check.warning.span != warning.span);
            checks.push(EarlyCheck {
                victim: victim.node,
                is_immediate,
                owned_slots: victim.owns_slots,
                warning,
            });
            return;
        }
    }

    /// Warns about a wait for a recovery that has ended at once, ahead of a scheduled fault.
    fn review_wait_before_fault(&mut self, step: &PlannedStep) {
        let Step::WaitUntil(Condition::Healthy | Condition::Cluster(State::Ok), _) = step.step
        else {
            return;
        };
        let Some((due, fault)) = self.script().timers.next_fault() else { return };

        let delay = human(due.elapsed_since(self.now()));
        let doubt = Doubt {
            message: "this wait ends before the scheduled fault begins",
            label: format!("already true, and `{}` is due in {delay}", fault.text),
            hint: format!("put `wait {delay}` before this step"),
        };
        self.script_mut().warn(Some(doubt));
    }
}

impl EarlyCheck {
    /// Returns true if an assertion at this point tests the outcome of the check's fault.
    fn is_settled(&self, victims: &[Victim]) -> bool {
        match victims.iter().find(|victim| victim.node == self.victim) {
            Some(victim) => {
                let is_replaced = self.owned_slots && !victim.owns_slots;
                is_replaced || victim.detection != Detection::None
            }
            // The fault has ended, so the check has shown that it went unnoticed for a while.
            None => !self.is_immediate,
        }
    }
}

impl ScriptState {
    /// Reports the early checks that remain after the last step.
    pub(crate) fn report_early_checks(&mut self) {
        for check in std::mem::take(&mut self.warnings.early_checks) {
            self.warnings.add(check.warning);
        }
        for check in std::mem::take(&mut self.warnings.stale_roles) {
            self.warnings.add(check.warning);
        }
    }
}
