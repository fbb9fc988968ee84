//! Repairs for a cluster whose nodes have lost their addresses, their IDs or their replicas.

use std::cmp::Reverse;

use crate::remedy::{Action, FailoverMode, Score};
use crate::trial::Trial;
use crate::whatif::Answer;
use crate::whatif::advice::{Advice, Advisor, actions};
use sim_engine::network::NodeNo;

/// The time in seconds for new addresses to spread before a failover.
const GOSSIP_TIME: u64 = 15;

/// A sequence of actions. Each part may be empty.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Repair {
    /// The nodes to introduce to the first of them with CLUSTER MEET.
    pub meet: Vec<NodeNo>,
    /// The replicas to promote.
    pub promote: Vec<NodeNo>,
    /// Whether to promote the replicas without an election.
    pub takes_over: bool,
    /// The masters on which to turn off `min-replicas-to-write`.
    pub unguard: Vec<NodeNo>,
}

impl Repair {
    pub(super) fn actions(&self, answer: &Answer) -> Vec<Action> {
        let mut addresses = self.meet.iter().map(|&node| answer.address(node));
        let from = addresses.next();
        let mut all: Vec<Action> =
            addresses.filter_map(|to| Some(Action::Meet { from: from?, to })).collect();
        if !all.is_empty() && !self.promote.is_empty() {
            all.push(Action::Sleep(GOSSIP_TIME));
        }
        let mode = if self.takes_over { FailoverMode::Takeover } else { FailoverMode::Force };
        all.extend(actions::promote(answer, &self.promote, mode));
        if !self.unguard.is_empty() {
            let nodes = self.unguard.iter().copied();
            all.push(actions::config_set(answer, nodes, "min-replicas-to-write", "0"));
        }
        all
    }
}

impl Advisor<'_> {
    /// Tries every applicable repair, and returns the mildest of those that keep the most keys.
    /// Falls back to restarting the failed nodes.
    pub(super) fn repair(&self) -> Vec<Advice> {
        let tried = self.candidates().into_iter().filter_map(|repair| {
            let trial = self.attempt_after(repair.actions(self.answer))?;
            trial.always_recovered().then_some((repair, trial))
        });
        let score = |trial: &Trial| trial.results().iter().map(Score::of).min();
        let Some((repair, trial)) = tried.min_by_key(|(_, trial)| Reverse(score(trial))) else {
            return self.start();
        };
        let (served_after, lost) = (trial.mitigated_after(&self.shards()), trial.lost());
        self.with_warning(&trial, Advice::Repair { repair, served_after, lost })
    }

    /// Returns the repairs that apply to the state after the fault, mildest first.
    fn candidates(&self) -> Vec<Repair> {
        let Some(run) = self.answer.trial.witness() else { return Vec::new() };
        let state = |node: NodeNo| run.nodes[node.index()];
        let is_member = |&node: &NodeNo| !self.is_down(node) && !state(node).is_stranger;
        let members = || self.plan().roster.members().filter(is_member);
        let has_moved = |&node: &NodeNo| state(node).address != self.plan().roster.address(node);
        let (moved, stayed): (Vec<NodeNo>, Vec<NodeNo>) = members().partition(has_moved);
        let meet: Vec<NodeNo> = stayed.into_iter().take(1).chain(moved).collect();
        let orphaned =
            self.after.masters.iter().filter(|it| !it.slots.is_empty() && !is_member(&it.node));
        let promote: Vec<NodeNo> =
            orphaned.filter_map(|it| it.replicas.iter().copied().find(is_member)).collect();
        let mut unguard: Vec<NodeNo> =
            members().filter(|&node| state(node).lacks_replicas).collect();
        let is_guarded =
            |node: &&NodeNo| self.plan().nodes[node.index()].config.min_replicas_to_write > 0;
        unguard.extend(promote.iter().filter(is_guarded));

        let mut candidates = Vec::new();
        let meetings = [Vec::new()].into_iter().chain((meet.len() > 1).then_some(meet));
        for meet in meetings {
            let base = Repair { meet, unguard: unguard.clone(), ..Repair::default() };
            candidates.extend((base != Repair::default()).then(|| base.clone()));
            for takes_over in [false, true].into_iter().filter(|_| !promote.is_empty()) {
                candidates.push(Repair { promote: promote.clone(), takes_over, ..base.clone() });
            }
        }
        candidates.sort_by_key(|repair| (repair.takes_over, !repair.promote.is_empty()));
        candidates
    }
}
