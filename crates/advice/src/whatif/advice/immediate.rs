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
    pub(super) fn take_over(&self, running_masters: usize, all_masters: usize) -> Vec<Advice> {
        let missing_votes = majority(all_masters) - running_masters;
        let replicas: Vec<NodeNo> = self
            .after
            .masters
            .iter()
            .filter(|master| !master.slots.is_empty() && self.is_down(master.node))
            .filter_map(|master| self.promotion_candidate(master))
            .take(missing_votes)
            .collect();
        if replicas.len() < missing_votes {
            return Vec::new();
        }

        let Some(trial) = self.attempt_promotion(&replicas, FailoverMode::Takeover) else {
            return Vec::new();
        };
        let served_after = trial.mitigated_after(&self.shards());
        self.with_warning(&trial, Advice::TakeOver { replicas, served_after, lost: trial.lost() })
    }

    /// Tries CLUSTER FAILOVER FORCE for masters whose replicas all have automatic failover
    /// disabled.
    pub(super) fn force(&self, masters: &[NodeNo]) -> Vec<Advice> {
        let mut replicas = Vec::new();
        for master in self.after.masters.iter().filter(|master| masters.contains(&master.node)) {
            let Some(replica) = self.promotion_candidate(master) else { return Vec::new() };
            replicas.push(replica);
        }

        let Some(trial) = self.attempt_promotion(&replicas, FailoverMode::Force) else {
            return Vec::new();
        };
        let served_after = trial.mitigated_after(&self.shards());
        self.with_warning(&trial, Advice::Force { replicas, served_after, lost: trial.lost() })
    }

    /// Simulates promoting `replicas`. Returns `None` unless every run recovers.
    fn attempt_promotion(&self, replicas: &[NodeNo], mode: FailoverMode) -> Option<Trial> {
        let failovers = actions::promote(self.answer, replicas, mode);
        self.attempt_after(failovers).filter(|trial| self.recovers(trial))
    }

    fn attempt_restart(&self) -> Option<Trial> {
        self.attempt_after(self.start_all()?)
    }

    /// Returns a warning if restarting the failed masters before a failover loses data.
    pub(super) fn do_not_start(&self) -> Vec<Advice> {
        let (_, stopped) = self.answer.paused_and_stopped();
        if stopped.is_empty() {
            return Vec::new();
        }
        let Some(trial) = self.attempt_restart() else { return Vec::new() };
        let lost = trial.lost();
        if lost.median() == 0 && self.extra_losses(&trial).is_empty() {
            return Vec::new();
        }

        let is_fine_with_aof = self.is_fine_with_aof();
        self.with_warning(&trial, Advice::DoNotStart { lost, is_fine_with_aof })
    }

    /// Tries restarting the failed nodes.
    pub(super) fn start(&self) -> Vec<Advice> {
        let Some(trial) = self.attempt_restart().filter(|trial| self.recovers(trial)) else {
            return Vec::new();
        };
        let advice = Advice::Start {
            served_after: trial.mitigated_after(&self.shards()),
            lost: trial.lost(),
            is_fine_with_aof: self.is_fine_with_aof(),
        };
        self.with_warning(&trial, advice)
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
        let mut unprotected = Vec::new();
        for master in self.plan().masters.iter().filter(|master| !master.replicas.is_empty()) {
            let members = std::iter::once(master.node).chain(master.replicas.iter().copied());
            let running: Vec<NodeNo> = members.filter(|&node| !self.is_down(node)).collect();
            if let [survivor] = running[..] {
                unprotected.push(survivor);
            }
        }
        if unprotected.is_empty() {
            return None;
        }

        let trial = self.attempt_restart()?;
        let loses_more_writes = trial.lost().worst() > self.answer.trial.lost().worst();
        if loses_more_writes || !self.is_safe(&trial) {
            return None;
        }
        Some(Advice::StartSoon(unprotected))
    }
}
