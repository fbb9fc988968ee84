//! Makes the cuts of a finished schedule longer or bridged, and adds cuts that never heal.
//!
//! Each change has its own random stream, so it leaves the rest of a seed's schedule unchanged.

use crate::faults::cut::{paths, two_way_cut};
use crate::generate::schedule::{ACTION_GAP, ScheduleBuilder};
use crate::generate::{chance, one_in, pick};
use crate::profile::NORMAL_FAULT_UNITS_MAX;
use sim_core::{SmallRngStream, Span, majority};
use sim_engine::Fault;
use sim_scenario::argv;
use sim_scenario::step::{Step, TimedStep};

/// Returns the only fault of a step.
pub(super) fn single_fault(timed: &mut TimedStep) -> Option<&mut Fault> {
    let Step::Faults(faults) = &mut timed.step else { return None };
    let [fault] = faults.as_mut_slice() else { return None };
    Some(fault)
}

/// Returns the duration of a timed partition or cut.
fn cut_duration(timed: &TimedStep) -> Option<Span> {
    match &timed.step {
        Step::Faults(faults) if matches!(faults[..], [Fault::Partition(_) | Fault::Cut(_)]) => {
            timed.duration
        }
        _ => None,
    }
}

fn whole_millis(span: Span) -> Span {
    Span::millis(span.as_micros() / 1_000)
}

impl ScheduleBuilder<'_> {
    /// Turns `percent` of the two-sided partitions into cuts that one node bridges.
    pub(super) fn bridge_cuts(&mut self, percent: u32, mut rng: SmallRngStream) {
        let members = self.nodes.numbers(&self.nodes.members());
        for fault in self.steps.iter_mut().filter_map(single_fault) {
            let Fault::Partition(groups) = fault else { continue };
            let [side] = groups.as_slice() else { continue };
            let mut others = members.clone();
            others.retain(|node| !side.contains(node));

            // The node that is left out of the cut becomes the bridge.
            if chance(&mut rng, percent) && others.len() > 1 {
                others.remove(pick(&mut rng, others.len()));
                *fault = two_way_cut(side, &others);
            }
        }
    }

    /// Extends `percent` of the cuts to at most `longest` units of the time scale.
    pub(super) fn lengthen_cuts(&mut self, percent: u32, longest: u32, mut rng: SmallRngStream) {
        for index in 0..self.steps.len() {
            let Some(start) = self.steps[index].after else { continue };
            let Some(old_duration) = cut_duration(&self.steps[index]) else { continue };
            if !chance(&mut rng, percent) {
                continue;
            }

            let low = self.scale.unit.times(NORMAL_FAULT_UNITS_MAX.into());
            let high = self.scale.unit.times(longest.into());
            let new_duration = whole_millis(rng.span(low, high)).max(old_duration);

            // Most races happen just after a cut starts or heals. Either keep the other faults near
            // the start, or delay them so that they stay near the end.
            if one_in(&mut rng, 2) {
                self.delay_steps_except(index, Span(new_duration.0 - old_duration.0));
            }
            self.steps[index].duration = Some(new_duration);
            self.end = self.end.max(start + new_duration);
        }
    }

    fn delay_steps_except(&mut self, excepted: usize, delay: Span) {
        for (index, step) in self.steps.iter_mut().enumerate() {
            if index != excepted {
                step.after = step.after.map(|start| start + delay);
            }
        }
        self.end = self.end + delay;
    }

    /// With a probability of `percent`, adds a cut that never heals. The cut spares a core: a
    /// majority of the masters and a copy of each shard, with which the cluster must still recover.
    pub(super) fn add_permanent_cut(
        &mut self,
        percent: u32,
        may_bump_epoch: bool,
        mut rng: SmallRngStream,
    ) {
        if !chance(&mut rng, percent) {
            return;
        }
        let Some(outside) = self.pick_expendable_nodes(&mut rng) else { return };
        let fault = self.pick_permanent_cut(&outside, &mut rng);

        let mut start = whole_millis(rng.span(Span::ZERO, self.end)) + Span::millis(1);
        // Sometimes leave the replicas of a master with a stale epoch before it is cut off.
        let lost_master = outside.iter().find(|&&node| self.nodes.is_original_master(node));
        if let Some(&master) = lost_master
            && may_bump_epoch
            && one_in(&mut rng, 3)
        {
            start = self.bump_epoch_during_cut(master, start);
        }
        self.steps.push(TimedStep { after: Some(start), ..fault.into() });

        // Keep the clients running until the nodes have had time to react.
        self.end = self.end.max(start + self.scale.longest_timeout.times(2));
    }

    /// Picks a complete, one-way or bridged cut between `outside` and the other live nodes.
    fn pick_permanent_cut(&self, outside: &[u32], rng: &mut SmallRngStream) -> Fault {
        let mut core = self.nodes.members();
        core.retain(|node| !outside.contains(node) && !self.is_dead(*node));
        let mut core = self.nodes.numbers(&core);
        let outside = self.nodes.numbers(outside);

        match rng.below(4) {
            0 => Fault::Partition(vec![outside]),
            1 => Fault::Cut(paths(&outside, &core)),
            2 => Fault::Cut(paths(&core, &outside)),
            _ => {
                // Leave some nodes of the core, but not all, connected to both sides.
                let bridges = (1 + pick(rng, core.len())).min(core.len() - 1);
                for _ in 0..bridges {
                    core.remove(pick(rng, core.len()));
                }
                two_way_cut(&outside, &core)
            }
        }
    }

    /// Makes a master bump its epoch while its replicas cannot hear it, so that they later stand for
    /// election with a stale configuration. Returns the time by which the other nodes have the news.
    fn bump_epoch_during_cut(&mut self, master: u32, start: Span) -> Span {
        let mut replicas = self.nodes.shard(self.nodes.shard_of(master));
        replicas.retain(|&node| node != master);
        if replicas.is_empty() {
            return start;
        }
        let cut = Fault::Cut(paths(&self.nodes.numbers(&[master]), &self.nodes.numbers(&replicas)));
        let bump = self.command(master, argv!["cluster", "bumpepoch"]);
        self.steps.push(TimedStep { after: Some(start), ..cut.into() });
        self.steps.push(TimedStep { after: Some(start + ACTION_GAP), ..bump.into() });
        start + self.scale.unit + Span::millis(1)
    }

    /// Picks nodes without which the cluster can still recover: a host, a zone, or a few random
    /// nodes. Returns `None` if the cluster cannot spare any.
    fn pick_expendable_nodes(&self, rng: &mut SmallRngStream) -> Option<Vec<u32>> {
        // A failure domain usually holds nodes of most shards, so it can only be judged by the
        // initial roles.
        let mut domains = self.nodes.domains();
        domains.retain(|domain| {
            self.can_recover_without(domain, |node| self.nodes.is_original_master(node))
        });
        if !domains.is_empty() && one_in(rng, 2) {
            return Some(domains.swap_remove(pick(rng, domains.len())));
        }

        let wanted = 1 + pick(rng, 3);
        let attempts = 2 * self.nodes.count();
        let mut outside = Vec::new();
        for _ in 0..attempts {
            // Draw even if there are enough nodes, so that each seed keeps its later choices.
            let node = rng.below(self.nodes.count());
            let is_usable = !self.is_dead(node) && self.nodes.members().contains(&node);
            if outside.len() == wanted || !is_usable || outside.contains(&node) {
                continue;
            }

            // Other faults cause failovers, so any node may be a master by then.
            outside.push(node);
            let may_be_master = |_| true;
            if !self.can_recover_without(&outside, may_be_master) {
                outside.pop();
            }
        }

        if outside.is_empty() {
            return None;
        }
        outside.sort_unstable();
        Some(outside)
    }

    /// Returns true if the live nodes other than `outside` include a copy of each shard and a
    /// majority of the masters.
    fn can_recover_without(&self, outside: &[u32], may_be_master: impl Fn(u32) -> bool) -> bool {
        let is_lost = |node: u32| outside.contains(&node) || self.is_dead(node);
        let mut masters: u32 = 0;
        let mut voters = 0;
        for shard in self.nodes.shards_with_slots() {
            // Count only the initial members, because an added node may never finish joining.
            let mut nodes = self.nodes.shard(shard);
            nodes.retain(|&node| node < self.nodes.count());
            if nodes.iter().all(|&node| is_lost(node)) {
                return false;
            }

            masters += 1;
            let may_lose_master = nodes.iter().any(|&node| is_lost(node) && may_be_master(node));
            if !may_lose_master {
                voters += 1;
            }
        }
        voters >= majority(masters)
    }
}
