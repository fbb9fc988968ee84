//! Mitigations to apply after the fault has happened.

use crate::remedy::FailoverMode;
use crate::trial::Trial;
use crate::whatif::advice::{Advice, Advisor, actions};
use crate::whatif::question::Mitigation;
use sim_engine::network::NodeNo;
use sim_store::rules::majority;

/// The setting that enables AOF, so that writes survive a process restart.
pub(super) const AOF: &str = "config.appendonly=yes";

impl Advisor<'_> {
    /// Tries CLUSTER FAILOVER TAKEOVER on just enough replicas to restore the quorum.
    pub(super) fn take_over(&self, left: usize, of: usize) -> Vec<Advice> {
        let missing = majority(of) - left;
        let dead =
            self.after.masters.iter().filter(|it| !it.slots.is_empty() && self.is_down(it.node));
        let replicas: Vec<NodeNo> =
            dead.filter_map(|master| self.promotion_candidate(master)).take(missing).collect();
        if replicas.len() < missing {
            return Vec::new();
        }
        let trial =
            self.attempt_after(actions::promote(self.answer, &replicas, FailoverMode::Takeover));
        let Some(trial) = trial.filter(Trial::always_recovered) else { return Vec::new() };
        let (served_after, lost) = (trial.mitigated_after(&self.shards()), trial.lost());
        self.with_warning(&trial, Advice::TakeOver { replicas, served_after, lost })
    }

    /// Tries CLUSTER FAILOVER FORCE for masters whose replicas all have automatic failover
    /// disabled.
    pub(super) fn force(&self, masters: &[NodeNo]) -> Vec<Advice> {
        let dead = self.after.masters.iter().filter(|master| masters.contains(&master.node));
        let replicas: Option<Vec<NodeNo>> =
            dead.map(|master| self.promotion_candidate(master)).collect();
        let Some(replicas) = replicas else { return Vec::new() };
        let trial =
            self.attempt_after(actions::promote(self.answer, &replicas, FailoverMode::Force));
        let Some(trial) = trial.filter(Trial::always_recovered) else { return Vec::new() };
        let (served_after, lost) = (trial.mitigated_after(&self.shards()), trial.lost());
        self.with_warning(&trial, Advice::Force { replicas, served_after, lost })
    }

    /// Returns a warning if restarting the failed masters before a failover loses data.
    pub(super) fn do_not_start(&self) -> Vec<Advice> {
        let trial = self.start_all().and_then(|start| self.attempt_after(start));
        let loses_data = |it: &Trial| it.lost().median() > 0 || !self.extra_losses(it).is_empty();
        let Some(trial) = trial.filter(loses_data) else { return Vec::new() };
        let (lost, is_fine_with_aof) = (trial.lost(), self.is_fine_with_aof());
        self.with_warning(&trial, Advice::DoNotStart { lost, is_fine_with_aof })
    }

    /// Tries restarting the failed nodes.
    pub(super) fn start(&self) -> Vec<Advice> {
        let trial = self.start_all().and_then(|start| self.attempt_after(start));
        let Some(trial) = trial.filter(Trial::always_recovered) else { return Vec::new() };
        let (served_after, lost) = (trial.mitigated_after(&self.shards()), trial.lost());
        let is_fine_with_aof = self.is_fine_with_aof();
        self.with_warning(&trial, Advice::Start { served_after, lost, is_fine_with_aof })
    }

    fn is_fine_with_aof(&self) -> bool {
        let after = self.start_all().unwrap_or_default();
        let change = Mitigation { after, set: vec![AOF.to_owned()], ..Mitigation::default() };
        self.attempt(&change).is_some_and(|trial| {
            trial.always_recovered()
                && trial.lost().worst() == 0
                && trial.shards_losing_keys().is_empty()
        })
    }

    /// Tries disabling `cluster-require-full-coverage` to keep the unaffected slots available.
    pub(super) fn serve_the_rest(&self) -> Option<Advice> {
        let others = &self.answer.others;
        if others.is_empty() || self.answer.trial.always_serves(others) {
            return None;
        }
        let trial = self.attempt_after(vec![actions::serve_the_rest(self.answer)])?;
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
        (self.is_safe(&trial) && is_harmless).then_some(Advice::StartSoon(unprotected))
    }
}
