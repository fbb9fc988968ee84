//! Mitigations to apply before planned maintenance.

use crate::remedy::Action;
use crate::whatif::advice::{Advice, Advisor, actions};
use crate::whatif::faults;
use crate::whatif::question::Mitigation;
use sim_engine::network::NodeNo;
use sim_store::time::Span;

impl Advisor<'_> {
    /// Tries failing over to unaffected replicas before the masters are stopped.
    pub(super) fn fail_over_first(&self) -> Option<Advice> {
        if !faults::could_be_planned(self.plan()) {
            return None;
        }
        let stopped = &self.answer.away;
        let masters = self.plan().masters.iter();
        let masters = masters.filter(|it| !it.slots.is_empty() && stopped.contains(&it.node));
        let candidates = masters.filter_map(|master| {
            let mut replicas = master.replicas.iter().copied();
            replicas.find(|replica| !stopped.contains(replica) && self.may_take_over(*replica))
        });
        let replicas: Vec<NodeNo> = candidates.collect();
        if replicas.is_empty() {
            return None;
        }
        let steps = replicas.iter().flat_map(|&replica| {
            let promoted = Action::AwaitPromotion(self.plan().roster.address(replica));
            [actions::switch_over(self.plan(), replica), promoted]
        });
        let trial =
            self.attempt(&Mitigation { first: steps.collect(), ..Mitigation::default() })?;
        let (outage, lost) = (trial.outage(&self.shards()), trial.lost());
        let baseline = self.answer.trial.outage(&self.shards()).median();
        let is_better = outage.worst() == Span::ZERO || outage.median().times(2) < baseline;
        let is_lossless = lost.worst() == 0 && trial.shards_losing_keys().is_empty();
        (trial.always_recovered() && is_better && is_lossless).then_some(Advice::FailOverFirst {
            replicas,
            outage,
            lost,
        })
    }
}
