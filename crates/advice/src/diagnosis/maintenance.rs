//! Plans the last round, in which every shard has a master.

use std::mem::discriminant;
use std::net::SocketAddr;

use crate::diagnosis::{
    AdviceBranch, BranchCase, Deferral, Diagnosis, Finding, KeyLoss, Problem, Remedy, RemedyKind,
};
use crate::remedy::Action;
use sim_scenario::listing::{ListedCluster, ListedNode, ListedRole};

impl Diagnosis {
    /// Plans each remedy for the layout that the earlier ones produce, and tests them together.
    pub(super) fn plan_maintenance(&self, findings: &mut [Finding]) {
        let mut layout = self.cluster().clone();
        let (mut treated, mut actions) = (Vec::new(), Vec::new());
        let risks = self.risks();
        for finding in findings.iter_mut().filter(|finding| finding.deferral.is_some()) {
            let mut predicted = Diagnosis::of(&layout);
            predicted.survey.leftovers.clone_from(&self.survey.leftovers);
            let problem = match risks.contains(&finding.trouble) && !actions.is_empty() {
                true => predicted.risks().into_iter().find(|it| is_same(it, &finding.trouble)),
                false => Some(finding.trouble.clone()),
            };
            let Some(problem) = problem else {
                finding.deferral = Some(Deferral::Covered);
                continue;
            };
            let Some((mut way, mut own)) = self.proposal(&problem, &predicted) else {
                finding.settle(Ok(None));
                continue;
            };
            // Only one new server can be named in a plan.
            let adds = |it: &Action| matches!(it, Action::AddNode { .. });
            if own.iter().any(adds) && actions.iter().any(adds) {
                continue;
            }
            if self.forgets_migration_peer(&own) {
                continue;
            }
            let fallback = self.fallback(&problem);
            let problems = [treated.clone(), vec![problem]].concat();
            let test =
                |own: &[Action]| self.maintenance_works(&problems, &[&actions, own].concat());
            let mut works = test(&own);
            if let Some(fallback) = fallback.filter(|_| works != Ok(true)) {
                (way, own) = fallback;
                works = test(&own);
            }
            if works != Ok(true) {
                finding.settle(works.map(|_| None));
                continue;
            }

            let branch = self.branch_of(way, &own);
            if branch.way == RemedyKind::Identify {
                finding.settle(Ok(Remedy::new(vec![vec![branch]], Vec::new())));
                continue;
            }
            let steps = self.maintenance_steps(&finding.trouble, way, &own);
            finding.settle(Ok(Remedy::new(steps, vec!["the listed state"])));
            own.iter().for_each(|action| self.predict(&mut layout, action));
            actions.extend(own);
            treated = problems;
        }
    }

    /// Returns the steps for tested actions, with their warnings and alternatives.
    fn maintenance_steps(
        &self,
        problem: &Problem,
        way: RemedyKind,
        actions: &[Action],
    ) -> Vec<Vec<AdviceBranch>> {
        // The key counts in the check before `--cluster fix` are only valid once the marks are set.
        let is_mark = |it: &&Action| matches!(it, Action::Import { .. } | Action::Migrate { .. });
        let (marks, actions) = actions.split_at(actions.iter().take_while(is_mark).count());
        let mut steps = Vec::new();
        if !marks.is_empty() {
            steps.push(vec![self.branch_of(way, marks)]);
        }

        let mut branch = self.branch_of(way, actions);
        branch.safeguards = self.safeguards(problem, actions);
        branch.loss = match branch.way {
            RemedyKind::AddSlots | RemedyKind::Cover => Some(KeyLoss::KeysOfStoppedNodes),
            RemedyKind::Fix if self.has_failed_master() => Some(KeyLoss::SinceFailover),
            _ => None,
        };
        let removal = self.removal(&branch);
        steps.push(std::iter::once(branch).chain(removal).collect());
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
        actions
            .iter()
            .any(|it| matches!(it, Action::ForgetEverywhere { id, .. } if peers.contains(id)))
    }

    /// Applies the expected effect of an action to a layout.
    fn predict(&self, layout: &mut ListedCluster, action: &Action) {
        let at = |layout: &ListedCluster, address: &SocketAddr| {
            layout.nodes.iter().position(|node| node.address == *address)
        };
        match action {
            Action::Replicate { node, master }
            | Action::AddNode { node, master: Some(master), .. } => {
                let role = ListedRole::ReplicaOf(*master);
                match (at(layout, node), self.node(*master)) {
                    (Some(at), _) => layout.nodes[at].role = role,
                    (None, Some(like)) => {
                        let id = master.to_shard_id();
                        let new = super::staging::absent_node(like, id, 0, Default::default());
                        layout.nodes.push(ListedNode { address: *node, role, is_up: true, ..new });
                    }
                    (None, None) => {}
                }
            }
            Action::AddSlots(master, slots) => {
                if let Some(at) = at(layout, master)
                    && let ListedRole::Master(owned) = &mut layout.nodes[at].role
                {
                    owned.union_with(slots);
                }
            }
            Action::Start(nodes) => {
                let started = layout.nodes.iter_mut().filter(|it| nodes.contains(&it.address));
                started.for_each(|node| node.is_up = true);
                // A master that was replaced rejoins as a replica, so it is not left without slots.
                layout.nodes.retain(|it| !nodes.contains(&it.address) || it.master().is_some());
            }
            Action::Failover(replica, _) => {
                let Some(new) = at(layout, replica) else { return };
                let (id, master) = (layout.nodes[new].id, layout.nodes[new].master());
                let Some(old) = layout.nodes.iter().position(|it| Some(it.id) == master) else {
                    return;
                };
                let role = layout.nodes[old].role.clone();
                let shard = layout
                    .nodes
                    .iter_mut()
                    .filter(|it| it.master() == master || Some(it.id) == master);
                shard.for_each(|node| node.role = ListedRole::ReplicaOf(id));
                layout.nodes[new].role = role;
            }
            // The empty masters get slots. Which ones does not matter for later remedies.
            Action::Rebalance(_) => {
                layout.nodes.retain(|it| it.master().is_some() || it.slots().is_some())
            }
            _ => {}
        }
    }
}

/// Returns true if `predicted` is what remains of `listed`.
fn is_same(predicted: &Problem, listed: &Problem) -> bool {
    match listed {
        Problem::ReplicasOnItsHost(_) => predicted == listed,
        _ => discriminant(predicted) == discriminant(listed),
    }
}
