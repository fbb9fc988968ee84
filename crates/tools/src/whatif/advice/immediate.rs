//! Mitigations to apply after the fault has happened.

use crate::whatif::advice::{Advice, Advisor};
use crate::whatif::question::Mitigation;
use sim_engine::network::NodeNo;
use sim_scenario::argv;
use sim_scenario::inquiry::{ClientQuery, QueryTarget};
use sim_scenario::step::Step;
use sim_store::rules::majority;

/// The setting that enables AOF, so that writes survive a process restart.
pub(super) const AOF: &str = "config.appendonly=yes";

impl Advisor<'_> {
    /// Tries CLUSTER FAILOVER TAKEOVER on just enough replicas to restore the quorum.
    pub(super) fn take_over(&self, left: usize, of: usize) -> Option<Advice> {
        let missing = majority(of) - left;
        let masters = self.answer.hit.iter().map(|&shard| &self.plan().masters[shard]);
        let dead = masters.filter(|master| self.is_down(master.node));
        let replicas: Vec<NodeNo> =
            dead.filter_map(|master| self.promotion_candidate(master)).take(missing).collect();
        if replicas.len() < missing {
            return None;
        }
        let command = |&node: &NodeNo| self.failover(node, Some("takeover"));
        let trial = self.attempt_after(replicas.iter().map(command).collect())?;
        trial.always_recovered().then(|| Advice::TakeOver {
            replicas,
            served_after: trial.mitigated_after(&self.shards()),
            lost: trial.lost(),
        })
    }

    /// Tries CLUSTER FAILOVER FORCE for masters whose replicas all have automatic failover
    /// disabled.
    pub(super) fn force(&self, masters: &[NodeNo]) -> Option<Advice> {
        let dead = self.plan().masters.iter().filter(|master| masters.contains(&master.node));
        let replicas: Option<Vec<NodeNo>> =
            dead.map(|master| self.promotion_candidate(master)).collect();
        let replicas = replicas?;
        let command = |&node: &NodeNo| self.failover(node, Some("force"));
        let trial = self.attempt_after(replicas.iter().map(command).collect())?;
        trial.always_recovered().then(|| Advice::Force {
            replicas,
            served_after: trial.mitigated_after(&self.shards()),
            lost: trial.lost(),
        })
    }

    /// Returns a warning if restarting the failed masters before a failover loses acknowledged
    /// writes.
    pub(super) fn do_not_start(&self) -> Option<Advice> {
        let trial = self.attempt_after(self.start_all()?)?;
        let lost = trial.lost();
        if lost.median() == 0 {
            return None;
        }
        Some(Advice::DoNotStart { lost, is_fine_with_aof: self.is_fine_with_aof() })
    }

    /// Tries restarting the failed nodes.
    pub(super) fn start(&self) -> Option<Advice> {
        let trial = self.attempt_after(self.start_all()?)?;
        trial.always_recovered().then(|| Advice::Start {
            served_after: trial.mitigated_after(&self.shards()),
            lost: trial.lost(),
            is_fine_with_aof: self.is_fine_with_aof(),
        })
    }

    fn is_fine_with_aof(&self) -> bool {
        let after = self.start_all().unwrap_or_default();
        let change = Mitigation { after, set: vec![AOF.to_owned()], ..Mitigation::default() };
        self.attempt(&change)
            .is_some_and(|trial| trial.always_recovered() && trial.lost().worst() == 0)
    }

    /// Tries disabling `cluster-require-full-coverage` to keep the unaffected slots available.
    pub(super) fn serve_the_rest(&self) -> Option<Advice> {
        let others = &self.answer.others;
        if others.is_empty() || self.answer.trial.always_serves(others) {
            return None;
        }
        let running = self.plan().roster.members().filter(|&node| !self.is_down(node));
        let command = argv!["config", "set", "cluster-require-full-coverage", "no"];
        let send = Step::Send(ClientQuery::new(QueryTarget::Nodes(running.collect()), command));
        let trial = self.attempt_after(vec![send])?;
        let served_after = trial.mitigated_after(others);
        trial.always_serves(others).then_some(Advice::ServeTheRest { served_after })
    }

    /// Tries restarting the failed nodes if the fault has left any master without a replica.
    pub(super) fn start_soon(&self) -> Option<Advice> {
        let had_replicas = self.plan().masters.iter().filter(|master| !master.replicas.is_empty());
        let unprotected = had_replicas.filter_map(|master| {
            let all = std::iter::once(master.node).chain(master.replicas.iter().copied());
            let mut left = all.filter(|&node| !self.is_down(node));
            left.next().filter(|_| left.next().is_none())
        });
        let unprotected: Vec<NodeNo> = unprotected.collect();
        if unprotected.is_empty() {
            return None;
        }
        let trial = self.attempt_after(self.start_all()?)?;
        let is_harmless = trial.lost().worst() <= self.answer.trial.lost().worst();
        (trial.always_recovered() && is_harmless).then_some(Advice::StartSoon(unprotected))
    }
}
