//! Plans the last round, in which every shard has a master.

use std::mem::discriminant;
use std::net::SocketAddr;

use crate::diagnosis::staging::absent_node;
use crate::diagnosis::{
    AdviceBranch, BranchCase, Deferral, Diagnosis, Finding, KeyLoss, Problem, Remedy, RemedyKind,
    is_slotless_master,
};
use crate::remedy::Action;
use sim_scenario::listing::{ListedCluster, ListedNode, ListedRole};
use sim_store::id::NodeId;
use sim_store::slot::SlotSet;

/// The remedies that have been accepted so far.
struct MaintenancePlan {
    problems: Vec<Problem>,
    actions: Vec<Action>,
    /// The expected layout after `actions`.
    layout: ListedCluster,
}

impl Diagnosis {
    /// Plans each remedy for the layout that the earlier ones produce, and tests them together.
    pub(super) fn plan_maintenance(&self, findings: &mut [Finding]) {
        let layout = self.cluster().clone();
        let mut plan = MaintenancePlan { problems: Vec::new(), actions: Vec::new(), layout };
        let risks = self.risks();

        for finding in findings.iter_mut().filter(|finding| finding.is_deferred()) {
            let mut predicted = Diagnosis::of(&plan.layout);
            predicted.survey.leftovers.clone_from(&self.survey.leftovers);

            // The earlier remedies may have removed a risk from the layout, or a part of it.
            let remaining = if risks.contains(&finding.trouble) && !plan.actions.is_empty() {
                predicted.risks().into_iter().find(|risk| is_same(risk, &finding.trouble))
            } else {
                Some(finding.trouble.clone())
            };

            match remaining {
                Some(problem) => self.extend_plan(&mut plan, finding, problem, &predicted),
                None => finding.deferral = Some(Deferral::Covered),
            }
        }
    }

    /// Tests a remedy for `problem`, records the result in `finding`, and adds the remedy to `plan`
    /// if it works. `predicted` is the cluster after the remedies that are already in the plan.
    fn extend_plan(
        &self,
        plan: &mut MaintenancePlan,
        finding: &mut Finding,
        problem: Problem,
        predicted: &Diagnosis,
    ) {
        let Some((mut kind, mut actions)) = self.proposal(&problem, predicted) else {
            finding.settle_without_remedy();
            return;
        };
        if self.must_wait_for_next_round(plan, &actions) {
            return;
        }

        // Simulate the whole plan, since remedies can interfere with each other.
        let fallback = self.fallback(&problem);
        let mut problems = plan.problems.clone();
        problems.push(problem);
        let mut works = self.maintenance_works(&problems, &plan.followed_by(&actions));
        if works != Ok(true)
            && let Some(fallback) = fallback
        {
            (kind, actions) = fallback;
            works = self.maintenance_works(&problems, &plan.followed_by(&actions));
        }
        match works {
            Ok(true) => {}
            Ok(false) => return finding.settle_without_remedy(),
            Err(error) => return finding.settle(Err(error)),
        }

        // The commands cannot be printed if they need node IDs that the input lacks.
        let branch = self.branch_of(kind, &actions);
        if branch.way == RemedyKind::Identify {
            finding.request_input(branch);
            return;
        }

        let steps = self.maintenance_steps(&finding.trouble, kind, &actions);
        let tested_histories = vec!["the listed state"];
        finding.settle(Ok(Remedy::new(steps, tested_histories)));
        for action in actions {
            self.predict(&mut plan.layout, &action);
            plan.actions.push(action);
        }
        plan.problems = problems;
    }

    fn must_wait_for_next_round(&self, plan: &MaintenancePlan, actions: &[Action]) -> bool {
        // Only one new server can be named in a plan.
        let needs_second_server = adds_node(actions) && adds_node(&plan.actions);
        needs_second_server || self.forgets_migration_peer(actions)
    }

    /// Returns the steps for tested actions, with their warnings and alternatives.
    fn maintenance_steps(
        &self,
        problem: &Problem,
        kind: RemedyKind,
        actions: &[Action],
    ) -> Vec<Vec<AdviceBranch>> {
        // Marking slots as importing or migrating is a step of its own, because the key counts
        // that the operator checks before `--cluster fix` are only valid afterwards.
        let mark_count = actions
            .iter()
            .take_while(|action| matches!(action, Action::Import { .. } | Action::Migrate { .. }))
            .count();
        let (marks, actions) = actions.split_at(mark_count);
        let mut steps = Vec::new();
        if !marks.is_empty() {
            steps.push(vec![self.branch_of(kind, marks)]);
        }

        let mut branch = self.branch_of(kind, actions);
        branch.safeguards = self.safeguards(problem, actions);
        branch.loss = match branch.way {
            RemedyKind::AddSlots | RemedyKind::Cover => Some(KeyLoss::KeysOfStoppedNodes),
            RemedyKind::Fix if self.has_failed_master() => Some(KeyLoss::SinceFailover),
            _ => None,
        };

        match self.removal(&branch) {
            Some(alternative) => steps.push(vec![branch, alternative]),
            None => steps.push(vec![branch]),
        }
        steps
    }

    /// Returns the alternative to a restart, for nodes that no longer exist.
    fn removal(&self, restart: &AdviceBranch) -> Option<AdviceBranch> {
        let via = self.entry_point()?;
        let actions: Vec<Action> =
            restart.starts.iter().map(|&id| Action::ForgetEverywhere { via, id }).collect();
        if actions.is_empty()
            || self.forgets_migration_peer(&actions)
            || self.maintenance_works(&[], &actions) != Ok(true)
        {
            return None;
        }
        let branch = self.branch_of(RemedyKind::Forget, &actions);
        Some(AdviceBranch { case: Some(BranchCase::IsGone), ..branch })
    }

    /// Returns true if FORGET would clear the mark of an open slot, and so strand the moved keys.
    fn forgets_migration_peer(&self, actions: &[Action]) -> bool {
        let masters = self.entries().filter(|entry| entry.master.is_none());
        let peers: Vec<_> =
            masters.flat_map(|entry| &entry.open).filter_map(|open| open.other).collect();
        actions.iter().any(|action| match action {
            Action::ForgetEverywhere { id, .. } => peers.contains(id),
            _ => false,
        })
    }

    /// Applies the expected effect of an action to a layout.
    fn predict(&self, layout: &mut ListedCluster, action: &Action) {
        match action {
            Action::Replicate { node, master }
            | Action::AddNode { node, master: Some(master), .. } => {
                self.predict_replication(layout, *node, *master);
            }
            Action::AddSlots(master, slots) => {
                if let Some(index) = index_of(layout, *master)
                    && let ListedRole::Master(owned) = &mut layout.nodes[index].role
                {
                    owned.union_with(slots);
                }
            }
            Action::Start(started) => {
                for node in layout.nodes.iter_mut().filter(|node| started.contains(&node.address)) {
                    node.is_up = true;
                }
                // A replaced master rejoins as a replica. Drop it, so that later remedies do not
                // treat it as an empty master.
                layout
                    .nodes
                    .retain(|node| !started.contains(&node.address) || node.master().is_some());
            }
            Action::Failover(replica, _) => predict_failover(layout, *replica),
            // The empty masters get slots. Later remedies only need to know that they are no
            // longer empty, so it is enough to drop them.
            Action::Rebalance(_) => layout.nodes.retain(|node| !is_slotless_master(node)),
            _ => {}
        }
    }

    /// Makes the node at `address` a replica of `master`, and adds it to the layout if it is new.
    fn predict_replication(&self, layout: &mut ListedCluster, address: SocketAddr, master: NodeId) {
        let role = ListedRole::ReplicaOf(master);
        if let Some(index) = index_of(layout, address) {
            layout.nodes[index].role = role;
        } else if let Some(template) = self.node(master) {
            let new = absent_node(template, master.to_shard_id(), 0, SlotSet::default());
            layout.nodes.push(ListedNode { address, role, is_up: true, ..new });
        }
    }
}

impl MaintenancePlan {
    fn followed_by(&self, actions: &[Action]) -> Vec<Action> {
        [&self.actions, actions].concat()
    }
}

/// Gives `replica` the slots of its master, and makes the rest of the shard replicate it.
fn predict_failover(layout: &mut ListedCluster, replica: SocketAddr) {
    let Some(promoted) = index_of(layout, replica) else { return };
    let new_id = layout.nodes[promoted].id;
    let Some(old_id) = layout.nodes[promoted].master() else { return };
    let Some(old_master) = layout.nodes.iter().find(|node| node.id == old_id) else { return };
    let master_role = old_master.role.clone();

    for node in &mut layout.nodes {
        if node.id == old_id || node.master() == Some(old_id) {
            node.role = ListedRole::ReplicaOf(new_id);
        }
    }
    layout.nodes[promoted].role = master_role;
}

fn index_of(layout: &ListedCluster, address: SocketAddr) -> Option<usize> {
    layout.nodes.iter().position(|node| node.address == address)
}

fn adds_node(actions: &[Action]) -> bool {
    actions.iter().any(|action| matches!(action, Action::AddNode { .. }))
}

/// Returns true if `predicted` is what remains of `listed`.
fn is_same(predicted: &Problem, listed: &Problem) -> bool {
    match listed {
        Problem::ReplicasOnItsHost(_) => predicted == listed,
        _ => discriminant(predicted) == discriminant(listed),
    }
}
