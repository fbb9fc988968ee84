//! Repairs for a cluster whose nodes have lost their addresses, their IDs or their replicas.

use std::cmp::Reverse;

use crate::remedy::{Action, FailoverOption, Score};
use crate::whatif::Prediction;
use crate::whatif::advice::{Advice, Advisor, actions};
use sim_analysis::trial::Outcome;
use sim_core::SharedSort;
use sim_engine::NodeNo;

/// The time in seconds for new addresses to spread before a failover.
const GOSSIP_TIME: u64 = 15;

/// A sequence of actions. Each part may be empty.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Repair {
    /// The nodes to introduce to the first of them with CLUSTER MEET.
    pub(crate) meet: Vec<NodeNo>,
    /// The replicas to promote.
    pub(crate) promote: Vec<NodeNo>,
    /// Whether to promote the replicas without an election.
    takes_over: bool,
    /// The masters on which to turn off `min-replicas-to-write`.
    pub(crate) disable_min_replicas: Vec<NodeNo>,
}

impl Repair {
    pub(super) fn actions(&self, prediction: &Prediction) -> Vec<Action> {
        let mut all = Vec::new();
        if let Some((&first, others)) = self.meet.split_first() {
            let from = prediction.address(first);
            all.extend(
                others.iter().map(|&node| Action::Meet { from, to: prediction.address(node) }),
            );
        }
        if !all.is_empty() && !self.promote.is_empty() {
            all.push(Action::Sleep(GOSSIP_TIME));
        }

        let option = if self.takes_over { FailoverOption::Takeover } else { FailoverOption::Force };
        all.extend(actions::promote(prediction, &self.promote, option));

        if !self.disable_min_replicas.is_empty() {
            let nodes = self.disable_min_replicas.iter().copied();
            all.push(actions::config_set(prediction, nodes, "min-replicas-to-write", "0"));
        }
        all
    }
}

impl Advisor<'_> {
    /// Tries every applicable repair, and returns the mildest of those that keep the most keys.
    /// Falls back to restarting the failed nodes.
    pub(super) fn repair(&self) -> Vec<Advice> {
        let mut successful = Vec::new();
        for repair in self.candidates() {
            let Some(trial) = self.simulate_after(repair.actions(self.prediction)) else {
                continue;
            };
            if self.recovers(&trial) {
                successful.push((repair, trial));
            }
        }

        // Unlike `max_by_key`, this gives a tie to the first repair, which is the mildest.
        let best = successful.into_iter().min_by_key(|(_, trial)| {
            let worst_score = trial.results().iter().map(Score::of).min();
            Reverse(worst_score)
        });
        let Some((repair, trial)) = best else { return self.start() };

        let served_after = trial.mitigated_after(&self.shards());
        self.with_warning(
            &trial,
            Advice::Repair { repair, served_after, lost: trial.lost_writes() },
        )
    }

    /// Returns the repairs that apply to the state after the fault, mildest first.
    fn candidates(&self) -> Vec<Repair> {
        let Some(run) = self.prediction.trial.representative_run() else { return Vec::new() };
        let meet = self.nodes_to_introduce(run);
        let promote = self.replicas_to_promote(run);
        // These masters need `min-replicas-to-write` turned off.
        let unguard = self.masters_blocked_by_min_replicas(run, &promote);

        // Each repair is tried without CLUSTER MEET, and with it if there are nodes to introduce.
        let mut meet_variants = vec![Vec::new()];
        if meet.len() > 1 {
            meet_variants.push(meet);
        }

        let mut candidates = Vec::new();
        for meet in meet_variants {
            let base = Repair { meet, disable_min_replicas: unguard.clone(), ..Repair::default() };
            let has_actions = base != Repair::default();
            if has_actions {
                candidates.push(base.clone());
            }
            if !promote.is_empty() {
                let forced = Repair { promote: promote.clone(), ..base };
                candidates.push(forced.clone());
                candidates.push(Repair { takes_over: true, ..forced });
            }
        }

        candidates.shared_sort_by_key(|repair| (repair.takes_over, !repair.promote.is_empty()));
        candidates
    }

    /// Returns true if a node is running under its original ID at the end of `run`.
    fn is_member(&self, run: &Outcome, node: NodeNo) -> bool {
        !self.is_down(node) && !run.nodes[node.index()].has_new_id
    }

    /// Returns one member that has kept its address, followed by all that have moved.
    fn nodes_to_introduce(&self, run: &Outcome) -> Vec<NodeNo> {
        let directory = &self.plan().roster;
        let (moved, stayed): (Vec<NodeNo>, Vec<NodeNo>) = directory
            .members()
            .filter(|&node| self.is_member(run, node))
            .partition(|&node| run.nodes[node.index()].address != directory.address(node));
        stayed.into_iter().take(1).chain(moved).collect()
    }

    /// Returns a surviving replica of each master that is no longer a member.
    fn replicas_to_promote(&self, run: &Outcome) -> Vec<NodeNo> {
        self.plan_after_fault
            .masters
            .iter()
            .filter(|master| !master.slots.is_empty() && !self.is_member(run, master.node))
            .filter_map(|master| {
                let mut replicas = master.replicas.iter();
                replicas.find(|&&node| self.is_member(run, node) && self.is_promotable(node))
            })
            .copied()
            .collect()
    }

    /// Returns the nodes that `min-replicas-to-write` blocks, or may block once they are promoted.
    fn masters_blocked_by_min_replicas(&self, run: &Outcome, promoted: &[NodeNo]) -> Vec<NodeNo> {
        let plan = self.plan();
        let blocked = plan
            .roster
            .members()
            .filter(|&node| self.is_member(run, node) && run.nodes[node.index()].lacks_replicas);
        let guarded =
            promoted.iter().filter(|node| plan.nodes[node.index()].config.required_replicas() > 0);
        blocked.chain(guarded.copied()).collect()
    }
}
