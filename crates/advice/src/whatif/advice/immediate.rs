//! Mitigations to apply after the fault has happened.

use crate::remedy::FailoverOption;
use crate::whatif::advice::{Advice, Advisor, actions};
use crate::whatif::question::Mitigation;
use sim_analysis::remedy::{Change, Remedy};
use sim_analysis::trial::Outcomes;
use sim_engine::NodeNo;

impl Advisor<'_> {
    /// Tries CLUSTER FAILOVER TAKEOVER on just enough replicas to restore the quorum.
    pub(super) fn take_over(&self, missing_votes: usize) -> Vec<Advice> {
        let replicas: Vec<NodeNo> = self
            .plan_after_fault
            .masters
            .iter()
            .filter(|master| !master.slots.is_empty() && self.is_down(master.node))
            .filter_map(|master| self.promotion_candidate(master))
            .take(missing_votes)
            .collect();
        if replicas.len() < missing_votes {
            return Vec::new();
        }

        let Some(trial) = self.attempt_promotion(&replicas, FailoverOption::Takeover) else {
            return Vec::new();
        };
        let served_after = trial.mitigated_after(&self.shards());
        self.with_warning(
            &trial,
            Advice::TakeOver { replicas, served_after, lost: trial.lost_writes() },
        )
    }

    /// Tries CLUSTER FAILOVER FORCE for masters whose replicas all have automatic failover
    /// disabled.
    pub(super) fn force_failover(&self, masters: &[NodeNo]) -> Vec<Advice> {
        let mut replicas = Vec::new();
        for master in
            self.plan_after_fault.masters.iter().filter(|master| masters.contains(&master.node))
        {
            let Some(replica) = self.promotion_candidate(master) else { return Vec::new() };
            replicas.push(replica);
        }

        let Some(trial) = self.attempt_promotion(&replicas, FailoverOption::Force) else {
            return Vec::new();
        };
        let served_after = trial.mitigated_after(&self.shards());
        self.with_warning(
            &trial,
            Advice::ForceFailover { replicas, served_after, lost: trial.lost_writes() },
        )
    }

    /// Simulates promoting `replicas`. Returns `None` unless every run recovers.
    fn attempt_promotion(&self, replicas: &[NodeNo], option: FailoverOption) -> Option<Outcomes> {
        let failovers = actions::promote(self.prediction, replicas, option);
        self.simulate_after(failovers).filter(|trial| self.recovers(trial))
    }

    fn attempt_restart(&self) -> Option<Outcomes> {
        self.simulate_after(self.start_all()?)
    }

    /// Returns a warning if restarting the failed masters before a failover loses data.
    pub(super) fn warn_against_restart(&self) -> Vec<Advice> {
        let (_, stopped) = self.prediction.paused_and_stopped();
        if stopped.is_empty() {
            return Vec::new();
        }
        let Some(trial) = self.attempt_restart() else { return Vec::new() };
        let lost = trial.lost_writes();
        if lost.median() == 0 && self.extra_losses(&trial).is_empty() {
            return Vec::new();
        }

        let is_safe_with_aof = self.is_safe_with_aof();
        self.with_warning(&trial, Advice::AvoidRestart { lost, is_safe_with_aof })
    }

    /// Tries restarting the failed nodes.
    pub(super) fn start(&self) -> Vec<Advice> {
        let Some(trial) = self.attempt_restart().filter(|trial| self.recovers(trial)) else {
            return Vec::new();
        };
        let advice = Advice::Start {
            served_after: trial.mitigated_after(&self.shards()),
            lost: trial.lost_writes(),
            is_safe_with_aof: self.is_safe_with_aof(),
        };
        self.with_warning(&trial, advice)
    }

    fn is_safe_with_aof(&self) -> bool {
        let after_fault = self.start_all().unwrap_or_default();
        let remedy = Some(Remedy(vec![Change::AppendOnly { fsync_always: false }]));
        let change = Mitigation { after_fault, remedy, ..Mitigation::default() };
        self.simulate(&change).is_some_and(|trial| {
            trial.always_recovered()
                && trial.lost_writes().worst() == 0
                && trial.shards_losing_keys().is_empty()
        })
    }

    /// Tries disabling `cluster-require-full-coverage` to keep the unaffected slots available.
    pub(super) fn disable_full_coverage(&self) -> Option<Advice> {
        let others = &self.prediction.unaffected_masters;
        if others.is_empty() || self.prediction.trial.always_serves(others) {
            return None;
        }
        let trial = self.simulate_after(vec![actions::disable_full_coverage(self.prediction)])?;
        let served_after = trial.mitigated_after(others);
        trial.always_serves(others).then_some(Advice::DisableFullCoverage { served_after })
    }

    /// Tries restarting the failed nodes if the fault has left any master without a replica.
    pub(super) fn advise_restart_soon(&self) -> Option<Advice> {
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
        let loses_more_writes =
            trial.lost_writes().worst() > self.prediction.trial.lost_writes().worst();
        if loses_more_writes || !self.is_safe(&trial) {
            return None;
        }
        Some(Advice::RestartSoon(unprotected))
    }
}
