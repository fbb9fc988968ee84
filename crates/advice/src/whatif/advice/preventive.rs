//! Mitigations to apply before planned maintenance.

use crate::remedy::Action;
use crate::whatif::advice::{Advice, Advisor, actions};
use crate::whatif::faults;
use crate::whatif::question::Mitigation;
use sim_core::Span;
use sim_engine::NodeNo;

impl Advisor<'_> {
    /// Tries failing over to unaffected replicas before the masters are stopped.
    pub(super) fn fail_over_first(&self) -> Option<Advice> {
        if !faults::may_be_maintenance(self.plan()) {
            return None;
        }
        let replicas = self.replacements_for_stopped_masters();
        if replicas.is_empty() {
            return None;
        }

        let mut mitigation = Mitigation::default();
        for &replica in &replicas {
            mitigation.before_fault.push(actions::switch_over(self.plan(), replica));
            mitigation
                .before_fault
                .push(Action::AwaitPromotion(self.plan().roster.address(replica)));
        }
        let trial = self.simulate(&mitigation)?;

        // The failovers have to remove most of the outage, and lose no data.
        let outage = trial.outage(&self.shards());
        let lost = trial.lost_writes();
        let baseline = self.prediction.trial.outage(&self.shards()).median();
        let is_better = outage.worst() == Span::ZERO || outage.median().times(2) < baseline;
        let is_lossless = lost.worst() == 0 && trial.shards_losing_keys().is_empty();
        if !self.recovers(&trial) || !is_better || !is_lossless {
            return None;
        }
        Some(Advice::FailOverFirst { replicas, outage, lost })
    }

    /// Returns an unaffected replica for each stopped master that has one.
    fn replacements_for_stopped_masters(&self) -> Vec<NodeNo> {
        let stopped = &self.prediction.down_nodes;
        self.plan()
            .masters
            .iter()
            .filter(|master| !master.slots.is_empty() && stopped.contains(&master.node))
            .filter_map(|master| {
                let mut replicas = master.replicas.iter().copied();
                replicas.find(|replica| !stopped.contains(replica) && self.may_take_over(*replica))
            })
            .collect()
    }
}
