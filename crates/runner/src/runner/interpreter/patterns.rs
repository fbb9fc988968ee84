//! Recurring partitions: `flap`, `swizzle` and `random partitions`.
//!
//! A pattern is generated as if the network were intact. Its cuts then combine with other faults
//! like those of any `cut` step.

use crate::runner::RunResult;
use crate::runner::interpreter::Backend;
use crate::runner::interpreter::active_faults::{FaultId, Setting, Target};
use crate::runner::interpreter::faults::{ALREADY_CUT, NO_EFFECT};
use sim_engine::network::NodeNo;
use sim_engine::stage::NEVER;
use sim_engine::world::Fault;
use sim_engine::world::schedule::{FaultPattern, Flap, ZeroIntervalError, swizzle};
use sim_scenario::step::Pattern;
use sim_store::rng::Purpose;
use sim_store::time::Time;

/// The patterns that have faults left, in start order.
#[derive(Clone, Default)]
pub(super) struct RunningPatterns(Vec<(FaultId, FaultPattern)>);

impl RunningPatterns {
    /// Returns the time of the next change.
    pub(super) fn due(&self) -> Option<Time> {
        self.0.iter().filter_map(|(_, pattern)| pattern.due()).min()
    }

    fn take_due(&mut self, now: Time) -> Option<(FaultId, Fault)> {
        let due = self.due().filter(|&due| due <= now)?;
        let (id, pattern) = self.0.iter_mut().find(|(_, pattern)| pattern.due() == Some(due))?;
        let id = *id;
        let (_, fault) = pattern.next()?;

        self.0.retain(|(_, pattern)| pattern.due().is_some());
        Some((id, fault))
    }
}

struct GeneratedPattern {
    faults: FaultPattern,
    /// The partition group of each node. Empty if the pattern cuts an explicit list of paths.
    group_of: Vec<usize>,
    end: Time,
}

impl dyn Backend<'_> + '_ {
    /// Starts a pattern and returns the time at which it ends. `step` is the step's number, which
    /// seeds random patterns.
    pub(super) fn start_pattern(&mut self, step: u64, pattern: &Pattern) -> RunResult<Time> {
        let Some(GeneratedPattern { faults, group_of, end }) = self.generate(step, pattern) else {
            return self.script().impossible(NO_EFFECT, ALREADY_CUT);
        };
        if faults.due().is_none() {
            return Ok(end);
        }

        self.track_pattern(&faults, group_of);
        let script = self.script_mut();
        script.timers.patterns.0.push((script.faults.new_id(), faults));
        self.run_due_patterns()?;
        Ok(end)
    }

    /// Applies the cuts and repairs of the patterns that are due.
    pub(super) fn run_due_patterns(&mut self) -> RunResult {
        let now = self.now();
        while let Some((id, mut fault)) = self.script_mut().timers.patterns.take_due(now) {
            let is_cut = matches!(fault, Fault::Cut(_));
            let (Fault::Cut(paths) | Fault::Mend(paths)) = &mut fault else {
                unreachable!("patterns only cut and restore paths");
            };

            // Other faults may cut the same paths, so keep only the paths whose state changes.
            let active = &mut self.script_mut().faults;
            for (from, to) in std::mem::take(paths) {
                let target = Target::Cut(from, to);
                let before = active.current(target);
                if is_cut {
                    // The pattern is generated lazily, so this cut may end at any time.
                    let guaranteed_until = now;
                    active.add(id, Setting::Cut(from, to, is_cut), guaranteed_until);
                } else {
                    active.remove(id, target);
                }
                if active.current(target) != before {
                    paths.push((from, to));
                }
            }

            if !paths.is_empty() {
                self.must_apply(&fault)?;
            }
        }
        Ok(())
    }

    /// Returns the faults of a pattern, or `None` if all its paths are cut permanently.
    fn generate(&mut self, step_number: u64, pattern: &Pattern) -> Option<GeneratedPattern> {
        let network = self.intact_network();
        match pattern {
            Pattern::Flap { groups, every, lasts } => {
                let faults = self.effective_flap(Flap::new(&network, groups, *every, *lasts))?;
                let group_of = network.group_of(groups);
                Some(GeneratedPattern { faults, group_of, end: network.begin + *lasts })
            }
            Pattern::FlapPaths { paths, every, lasts } => {
                let flap = Flap::of_paths(network.begin, paths.clone(), *every, *lasts);
                let faults = self.effective_flap(flap)?;
                Some(GeneratedPattern { faults, group_of: Vec::new(), end: network.begin + *lasts })
            }
            Pattern::Swizzle { nodes, every } => {
                let schedule = swizzle(&network, nodes, *every, &mut self.script_mut().choices);
                // The step ends with the last change that a permanent cut does not hide.
                let &(end, _) = schedule.iter().rfind(|(_, fault)| self.can_have_effect(fault))?;

                let singleton_groups: Vec<_> = nodes.iter().map(|&node| vec![node]).collect();
                let group_of = network.group_of(&singleton_groups);
                Some(GeneratedPattern { faults: schedule.into(), group_of, end })
            }
            Pattern::Random(partitions) => {
                let seed = self.script().seed;
                let cuts = partitions.generate(&network, |node: NodeNo| {
                    // Each step has a separate random stream for each node.
                    let stream_id = (step_number << 32) | u64::from(node.0);
                    seed.small_stream(Purpose::Schedule, stream_id, 0)
                });

                // Every node is a group of its own.
                let group_of = (0..self.plan().nodes.len()).collect();
                Some(GeneratedPattern {
                    faults: cuts.ok()?.into(),
                    group_of,
                    end: partitions.until,
                })
            }
        }
    }

    fn effective_flap(&self, flap: Result<Flap, ZeroIntervalError>) -> Option<FaultPattern> {
        let flap = flap.ok()?;
        let (_, first_cut) = flap.clone().next()?;
        self.can_have_effect(&first_cut).then(|| flap.into())
    }

    /// Returns true if a pattern's fault includes a path that is not cut permanently.
    fn can_have_effect(&self, fault: &Fault) -> bool {
        let (Fault::Cut(paths) | Fault::Mend(paths)) = fault else { return false };
        let active = &self.script().faults;
        paths
            .iter()
            .any(|&(from, to)| active.lasts_until(Setting::Cut(from, to, true)) != Some(NEVER))
    }
}
