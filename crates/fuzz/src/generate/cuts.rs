//! Makes the cuts of a finished schedule longer or bridged, and adds cuts that never heal.
//!
//! Each change has its own random stream, so it leaves the rest of a seed's schedule unchanged.

use crate::cut::{paths, two_way_cut};
use crate::generate::pick;
use crate::generate::schedule::{ACTION_GAP, ScheduleBuilder};
use crate::profile::ORDINARY_TIMEOUTS;
use sim_engine::world::Fault;
use sim_scenario::argv;
use sim_scenario::step::{Step, TimedStep};
use sim_store::rng::SmallStream;
use sim_store::rules::majority;
use sim_store::time::Span;

/// Returns the only fault of a step.
pub(super) fn sole_fault(timed: &mut TimedStep) -> Option<&mut Fault> {
    let Step::Disturb(faults) = &mut timed.step else { return None };
    let [fault] = faults.as_mut_slice() else { return None };
    Some(fault)
}

/// Returns the duration of a timed partition or cut.
fn cut_duration(timed: &TimedStep) -> Option<Span> {
    match &timed.step {
        Step::Disturb(faults) if matches!(faults[..], [Fault::Partition(_) | Fault::Cut(_)]) => {
            timed.lasts
        }
        _ => None,
    }
}

fn whole_millis(span: Span) -> Span {
    Span::millis(span.as_micros() / 1_000)
}

impl ScheduleBuilder<'_> {
    /// Turns `percent` of the two-sided partitions into cuts that one node bridges.
    pub(super) fn bridge_cuts(&mut self, percent: u32, mut rng: SmallStream) {
        let members = self.nodes.numbers(&self.nodes.members());
        for fault in self.steps.iter_mut().filter_map(sole_fault) {
            let Fault::Partition(groups) = fault else { continue };
            let [side] = groups.as_slice() else { continue };
            let mut others = members.clone();
            others.retain(|node| !side.contains(node));
            if rng.below(100) < percent && others.len() > 1 {
                others.remove(pick(&mut rng, others.len()));
                *fault = two_way_cut(side, &others);
            }
        }
    }

    /// Extends `percent` of the cuts to at most `longest` node timeouts.
    pub(super) fn lengthen_cuts(&mut self, percent: u32, longest: u32, mut rng: SmallStream) {
        for at in 0..self.steps.len() {
            let timed = &self.steps[at];
            let (Some(start), Some(lasts)) = (timed.after, cut_duration(timed)) else {
                continue;
            };
            if rng.below(100) >= percent {
                continue;
            }
            let [low, high] = [ORDINARY_TIMEOUTS, longest].map(|it| self.timeout.times(it.into()));
            let long = whole_millis(rng.span(low, high)).max(lasts);
            // Most races happen just after a cut starts or heals. Either keep the other faults near
            // the start, or delay them so that they stay near the end.
            if rng.below(2) == 0 {
                let delay = Span(long.0 - lasts.0);
                self.steps.iter_mut().for_each(|it| it.after = it.after.map(|at| at + delay));
                self.steps[at].after = Some(start);
                self.end = self.end + delay;
            }
            self.steps[at].lasts = Some(long);
            self.end = self.end.max(start + long);
        }
    }

    /// With a probability of `percent`, adds a cut that never heals. The cut spares a core, within
    /// which the cluster must still recover.
    pub(super) fn add_permanent_cut(&mut self, percent: u32, may_bump: bool, mut rng: SmallStream) {
        if rng.below(100) >= percent {
            return;
        }
        let Some(outside) = self.pick_outside_core(&mut rng) else { return };
        let mut core = self.nodes.members();
        core.retain(|node| !outside.contains(node) && !self.is_dead(*node));
        let lost_master = outside.iter().copied().find(|&node| node < self.nodes.masters);
        let (outside, mut core) = (self.nodes.numbers(&outside), self.nodes.numbers(&core));
        let fault = match rng.below(4) {
            0 => Fault::Partition(vec![outside]),
            1 => Fault::Cut(paths(&outside, &core)),
            2 => Fault::Cut(paths(&core, &outside)),
            _ => {
                let bridges = (1 + pick(&mut rng, core.len())).min(core.len() - 1);
                for _ in 0..bridges {
                    core.remove(pick(&mut rng, core.len()));
                }
                two_way_cut(&outside, &core)
            }
        };
        let mut start = whole_millis(rng.span(Span::ZERO, self.end)) + Span::millis(1);
        if let Some(master) = lost_master.filter(|_| may_bump && rng.below(3) == 0) {
            start = self.bump_epoch_unseen(master, start);
        }
        self.steps.push(TimedStep { after: Some(start), ..fault.into() });
        // Keep the clients running until the nodes have had time to react.
        self.end = self.end.max(start + self.timeout.times(2));
    }

    /// Makes a master bump its epoch while its replicas cannot hear it, so that they later stand for
    /// election with a stale configuration. Returns the time by which the other nodes have the news.
    fn bump_epoch_unseen(&mut self, master: u32, start: Span) -> Span {
        let mut replicas = self.nodes.shard(self.nodes.shard_of(master));
        replicas.retain(|&node| node != master);
        if replicas.is_empty() {
            return start;
        }
        let cut = Fault::Cut(paths(&self.nodes.numbers(&[master]), &self.nodes.numbers(&replicas)));
        let bump = self.command(master, argv!["cluster", "bumpepoch"]);
        self.steps.push(TimedStep { after: Some(start), ..cut.into() });
        self.steps.push(TimedStep { after: Some(start + ACTION_GAP), ..bump.into() });
        start + self.timeout + Span::millis(1)
    }

    /// Picks the nodes outside the core: a host, a zone, or a few random nodes. Returns `None` if
    /// the cluster cannot spare any.
    fn pick_outside_core(&self, rng: &mut SmallStream) -> Option<Vec<u32>> {
        // A failure domain usually holds nodes of most shards, so it can only be judged by the
        // initial roles.
        let mut domains = self.nodes.domains();
        domains.retain(|domain| self.leaves_core(domain, |node| node < self.nodes.masters));
        if !domains.is_empty() && rng.below(2) == 0 {
            return Some(domains.swap_remove(pick(rng, domains.len())));
        }
        let mut outside = Vec::new();
        let wanted = 1 + rng.below(3) as usize;
        for _ in 0..2 * self.nodes.count() {
            let node = rng.below(self.nodes.count());
            let is_usable = !self.is_dead(node) && self.nodes.members().contains(&node);
            if outside.len() < wanted && is_usable && !outside.contains(&node) {
                outside.push(node);
                // Other faults cause failovers, so any node may be a master by then.
                if !self.leaves_core(&outside, |_| true) {
                    outside.pop();
                }
            }
        }
        outside.sort_unstable();
        (!outside.is_empty()).then_some(outside)
    }

    /// Returns true if the live nodes other than `outside` include a copy of each shard and a
    /// majority of the masters.
    fn leaves_core(&self, outside: &[u32], may_be_master: impl Fn(u32) -> bool) -> bool {
        let is_lost = |node: u32| outside.contains(&node) || self.is_dead(node);
        let (mut masters, mut voters) = (0, 0);
        for shard in (0..self.nodes.masters).filter(|&shard| self.nodes.slots(shard).is_some()) {
            // An added node may never finish joining.
            let mut nodes = self.nodes.shard(shard);
            nodes.retain(|&node| node < self.nodes.count());
            if nodes.iter().all(|&node| is_lost(node)) {
                return false;
            }
            masters += 1;
            voters += u32::from(!nodes.iter().any(|&node| is_lost(node) && may_be_master(node)));
        }
        voters >= majority(masters)
    }
}
