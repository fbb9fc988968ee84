//! Plans the last round, in which every shard has a master.

use std::mem::discriminant;
use std::net::SocketAddr;

use crate::diagnosis::safety::{NO_FAILOVER, SafetyReview, UnsafeStep};
use crate::diagnosis::setup::absent_node;
use crate::diagnosis::{
    AdviceBranch, BranchCase, Deferral, Diagnosis, DiagnosisFinding, KeyLoss, Problem, RemedyKind,
    TestedRemedy, is_slotless_master,
};
use crate::remedy::Action;
use sim_core::{NodeId, SlotSet};
use sim_scenario::listing::{ListedCluster, ListedNode, ListedRole};

/// The remedies that have been accepted so far.
struct MaintenancePlan {
    problems: Vec<Problem>,
    actions: Vec<Action>,
    /// The expected layout after `actions`.
    layout: ListedCluster,
}

impl Diagnosis {
    /// Plans each remedy for the layout that the earlier ones produce, and tests them together.
    pub(super) fn plan_maintenance(&self, findings: &mut [DiagnosisFinding]) {
        let layout = self.cluster().clone();
        let mut plan = MaintenancePlan { problems: Vec::new(), actions: Vec::new(), layout };
        let risks = self.risks();
        let open_slots = self.open_slots_of_masters().iter().map(|open| open.slot).collect();

        for finding in findings.iter_mut().filter(|finding| finding.is_deferred()) {
            // A node ignores claims on a slot that it is importing, until the slot is closed.
            if let Problem::ConflictingOwners { slots, .. } = &finding.problem
                && slots.without(&open_slots).is_empty()
            {
                continue;
            }

            let mut predicted = Diagnosis::of(&plan.layout);
            predicted.merged.stale_entries.clone_from(&self.merged.stale_entries);
            predicted.directives.clone_from(&self.directives);

            // The earlier remedies may have removed a risk from the layout, or a part of it.
            let remaining = if risks.contains(&finding.problem) && !plan.actions.is_empty() {
                predicted.risks().into_iter().find(|risk| is_same_problem(risk, &finding.problem))
            } else {
                Some(finding.problem.clone())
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
        finding: &mut DiagnosisFinding,
        problem: Problem,
        predicted: &Diagnosis,
    ) {
        let Some(proposal) = self.proposal(&problem, predicted) else {
            // The masters can often be spread once the stopped nodes are back.
            let may_wait = matches!(problem, Problem::MastersOnOneHost { .. });
            if !may_wait || self.cluster().nodes.iter().all(|node| node.is_up) {
                finding.set_no_remedy();
            }
            return;
        };
        if proposal.1.iter().all(|action| plan.actions.contains(action)) {
            finding.deferral = Some(Deferral::Covered);
            return;
        }

        let fallback = self.fallback(&problem);
        let problems = [&plan.problems[..], &[problem]].concat();
        let review = SafetyReview::new(self).with_earlier_actions(&plan.actions, predicted);
        for (kind, actions) in std::iter::once(proposal).chain(fallback) {
            // The finding stays deferred if no proposal is safe before the next listing.
            if plan.conflicts_with(&actions) {
                continue;
            }
            let steps = match self.maintenance_steps(&review, kind, &actions) {
                Ok(steps) => steps,
                Err(step) if step.failed_checks.is_empty() => continue,
                Err(step) => return finding.request_input(step.branch()),
            };

            // The commands cannot be printed if they need node IDs that the input lacks.
            if let Some(step) = steps.iter().find(|step| step[0].kind == RemedyKind::CollectNodeIds)
            {
                finding.request_input(step[0].clone());
                return;
            }

            // Simulate the whole plan, since remedies can interfere with each other.
            let works = self.verify_maintenance(&problems, &plan.actions_with(&actions));
            if works != Ok(true) {
                finding.set_result(works.map(|_| None));
                continue;
            }

            let tested_histories = vec!["the listed state"];
            finding.set_result(Ok(TestedRemedy::new(steps, tested_histories)));
            for action in actions {
                self.predict(&mut plan.layout, &action);
                plan.actions.push(action);
            }
            plan.problems = problems;
            return;
        }
    }

    /// Returns the steps for `actions`, with their safeguards, warnings and alternatives.
    fn maintenance_steps(
        &self,
        review: &SafetyReview<'_>,
        kind: RemedyKind,
        actions: &[Action],
    ) -> Result<Vec<Vec<AdviceBranch>>, UnsafeStep> {
        // The keys of open slots move in a step of their own, because a check follows it.
        let fix = actions.iter().position(|action| matches!(action, Action::Fix { .. }));
        let (moves, actions) = actions.split_at(fix.unwrap_or(0));
        let mut steps = Vec::new();
        if !moves.is_empty() {
            steps.push(vec![review.approve(kind, moves.to_vec())?.branch().clone()]);
        }

        let sources = Vec::from_iter(self.open_slots_of_masters().iter().map(|open| open.from));
        let failed_importers = self.matching_ids(|node| {
            !node.is_up && node.master().is_none() && !sources.contains(&Some(node.id))
        });
        let mut branch = review.approve(kind, actions.to_vec())?.branch().clone();
        branch.loss = match branch.kind {
            RemedyKind::AddSlots | RemedyKind::AssignUnownedSlots => {
                Some(KeyLoss::KeysOfStoppedNodes)
            }
            RemedyKind::ClusterFix if !failed_importers.is_empty() => Some(KeyLoss::SinceFailover),
            _ => None,
        };

        match self.removal_alternative(review, &branch) {
            Some(alternative) => steps.push(vec![branch, alternative]),
            None => steps.push(vec![branch]),
        }
        Ok(steps)
    }

    /// Returns the alternative to a restart, for nodes that no longer exist.
    fn removal_alternative(
        &self,
        review: &SafetyReview<'_>,
        restart: &AdviceBranch,
    ) -> Option<AdviceBranch> {
        let via = self.entry_point()?;
        let actions =
            restart.starts.iter().map(|&id| Action::ForgetEverywhere { via, id }).collect();
        let step = review.approve(RemedyKind::Forget, actions).ok()?;
        if step.actions().is_empty() || self.verify_maintenance(&[], step.actions()) != Ok(true) {
            return None;
        }
        Some(AdviceBranch { case: Some(BranchCase::PermanentlyDown), ..step.branch().clone() })
    }

    /// Applies the expected effect of an action to a layout, and drops the INFO that it outdates.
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
                    node.facts.info = None;
                }
                // A replaced master rejoins as a replica. Drop it, so that later remedies do not
                // treat it as an empty master.
                layout
                    .nodes
                    .retain(|node| !started.contains(&node.address) || node.master().is_some());
            }
            Action::ConfigSet { on, name: NO_FAILOVER, value } => {
                for node in layout.nodes.iter_mut().filter(|node| on.contains(&node.address)) {
                    node.nofailover = value == "yes";
                }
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
            layout.nodes[index].facts.info = None;
        } else if let Some(template) = self.node(master) {
            let mut new = absent_node(template, master.to_shard_id(), 0, SlotSet::default());
            // A new node has no keys of its own.
            new.facts.info.get_or_insert_default().keys = Some(0);
            layout.nodes.push(ListedNode { address, role, is_up: true, ..new });
        }
    }
}

impl MaintenancePlan {
    /// Returns true if `actions` need a second new server, which cannot be named, or would change
    /// the role of a node for the second time.
    fn conflicts_with(&self, actions: &[Action]) -> bool {
        let changed: Vec<SocketAddr> = self.actions.iter().filter_map(reassigned_node).collect();
        actions.iter().filter_map(reassigned_node).any(|node| changed.contains(&node))
    }

    fn actions_with(&self, actions: &[Action]) -> Vec<Action> {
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
            node.facts.info = None;
        }
    }
    layout.nodes[promoted].role = master_role;
}

fn index_of(layout: &ListedCluster, address: SocketAddr) -> Option<usize> {
    layout.nodes.iter().position(|node| node.address == address)
}

fn reassigned_node(action: &Action) -> Option<SocketAddr> {
    match action {
        Action::AddNode { node, .. }
        | Action::Replicate { node, .. }
        | Action::Failover(node, _) => Some(*node),
        _ => None,
    }
}

/// Returns true if `predicted` is what remains of `listed`.
fn is_same_problem(predicted: &Problem, listed: &Problem) -> bool {
    match listed {
        Problem::ReplicasOnMasterHost(_) => predicted == listed,
        _ => discriminant(predicted) == discriminant(listed),
    }
}
