//! Steps that inject faults.
//!
//! A fault that would have no effect is treated as an error in the scenario.

use crate::runner::RunResult;
use crate::runner::interpreter::Backend;
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::Fault;
use sim_engine::world::schedule::{FaultPattern, Flap, swizzle};
use sim_scenario::step::Pattern;
use sim_store::rng::Purpose;
use sim_store::time::Time;

/// A diagnostic's message and label.
type NoEffect = (&'static str, &'static str);

const CUTS_NOTHING: NoEffect = ("this step has no effect", "all these paths are already cut");

impl dyn Backend<'_> + '_ {
    /// Applies a fault, or fails the current step.
    pub(crate) fn must_apply(&mut self, fault: &Fault) -> RunResult {
        let result = self.apply(fault);
        self.script().accept(self.plan(), fault.nodes().first().copied(), result)
    }

    /// Injects the faults of a step. All of the faults must be of the same kind.
    pub(super) fn inject_checked(&mut self, faults: &[Fault]) -> RunResult {
        match self.no_effect(faults) {
            Some((message, label)) => self.script().impossible(message, label),
            None => self.inject(faults),
        }
    }

    /// Returns an error message if the network faults would have no effect.
    fn no_effect(&self, faults: &[Fault]) -> Option<NoEffect> {
        let view = self.view();
        let paths = view.paths();
        let is_cut = |&(from, to): &(Site, Site)| paths.between(from, to).cut;
        let changes = |fault: &Fault| match *fault {
            Fault::Delay(from, to, delay) => paths.between(from, to).delay != delay,
            Fault::Loss(from, to, share) => paths.between(from, to).loss_per_mille != share,
            _ => true,
        };
        Some(match faults {
            [Fault::Partition(groups)] if self.network_state().between(groups).is_empty() => {
                CUTS_NOTHING
            }
            [Fault::Cut(ways)] if ways.iter().all(is_cut) => CUTS_NOTHING,
            [Fault::Heal] if !paths.impaired().any(|(.., path)| path.cut) => {
                ("this step has no effect", "nothing is cut")
            }
            [Fault::Mend(ways)] if !ways.iter().any(is_cut) => {
                ("this step has no effect", "none of these paths is cut")
            }
            [Fault::Delay(..) | Fault::Loss(..), ..] if !faults.iter().any(changes) => {
                ("this step has no effect", "these paths already have this setting")
            }
            _ => return None,
        })
    }

    /// Schedules the partitions of a pattern and returns the time at which it ends. `step` is the
    /// step's number, which seeds random patterns.
    pub(super) fn start_pattern(&mut self, step: u64, pattern: &Pattern) -> RunResult<Time> {
        let (network, seed) = (self.network_state(), self.script().seed);
        let (group_of, schedule_opt, end) = match pattern {
            Pattern::Flap { groups, every, lasts } => {
                let flap = Flap::new(&network, groups, *every, *lasts);
                (
                    network.group_of(groups),
                    flap.ok().map(FaultPattern::from),
                    network.begin + *lasts,
                )
            }
            Pattern::FlapPaths { paths, every, lasts } => {
                let view = self.view();
                let is_open = |&(from, to): &(Site, Site)| !view.paths().between(from, to).cut;
                let paths = paths.iter().copied().filter(is_open).collect();
                let flap = Flap::of_paths(network.begin, paths, *every, *lasts);
                (Vec::new(), flap.ok().map(FaultPattern::from), network.begin + *lasts)
            }
            Pattern::Swizzle { nodes, every } => {
                let one_by_one: Vec<_> = nodes.iter().map(|&node| vec![node]).collect();
                let schedule = swizzle(&network, nodes, *every, &mut self.script_mut().choices);
                let last = schedule.iter().next_back().map_or(network.begin, |(at, _)| *at);
                (network.group_of(&one_by_one), Some(schedule.into()), last)
            }
            Pattern::Random(partitions) => {
                let subject = |node: NodeNo| step << 32 | u64::from(node.0);
                let stream_of = |node| seed.small_stream(Purpose::Schedule, subject(node), 0);
                let singleton_groups = (0..self.plan().nodes.len()).collect();
                let storm = partitions.generate(&network, stream_of);
                (singleton_groups, storm.ok().map(FaultPattern::from), partitions.until)
            }
        };
        match schedule_opt.filter(|turns| turns.due().is_some()) {
            Some(turns) => self.schedule_pattern(turns, group_of),
            None if matches!(pattern, Pattern::Random(_)) => {}
            None => return self.script().impossible(CUTS_NOTHING.0, CUTS_NOTHING.1),
        }
        Ok(end)
    }
}
