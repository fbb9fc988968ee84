//! Recurring partitions: `flap`, `swizzle` and `random partitions`.
//!
//! A pattern is generated as if the network were intact. Its cuts then combine with other faults
//! like those of any `cut` step.

use crate::halt::RunResult;
use crate::interpreter::Backend;
use crate::interpreter::active_faults::{FaultId, FaultSetting, FaultedProperty};
use crate::interpreter::faults::{ALREADY_CUT, NO_EFFECT};
use sim_core::{RngPurpose, Time};
use sim_engine::{Fault, FaultPattern, Flap, NEVER, NodeNo, swizzle};
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::Pattern;

/// The patterns that have faults left, in start order.
#[derive(Clone, Default)]
pub(super) struct RunningPatterns(Vec<RunningPattern>);

#[derive(Clone)]
struct RunningPattern {
    id: FaultId,
    faults: FaultPattern,
    text: String,
    /// The pattern's step, for as long as permanent cuts have hidden all of its changes.
    masked_step: Option<PlannedStep>,
}

impl RunningPatterns {
    /// Returns the time of the next change.
    pub(super) fn next_change_time(&self) -> Option<Time> {
        self.0.iter().filter_map(|pattern| pattern.faults.due()).min()
    }

    /// Returns the step of a pattern that has faults left.
    pub(super) fn pending_step(&self) -> Option<&str> {
        let pattern = self.0.iter().find(|pattern| pattern.faults.due().is_some())?;
        Some(&pattern.text)
    }

    /// Returns the next change and the index of its pattern.
    fn take_due(&mut self, now: Time) -> Option<(usize, Fault)> {
        let due = self.next_change_time().filter(|&due| due <= now)?;
        let index = self.0.iter().position(|pattern| pattern.faults.due() == Some(due))?;
        let (_, fault) = self.0[index].faults.next()?;
        Some((index, fault))
    }
}

struct GeneratedPattern {
    faults: FaultPattern,
    /// The partition group of each node. Empty if the pattern cuts an explicit list of paths.
    group_of: Vec<usize>,
    end: Time,
}

impl dyn Backend<'_> + '_ {
    /// Starts a pattern and returns the time at which it ends. `number` seeds random patterns.
    pub(super) fn start_pattern(
        &mut self,
        number: u64,
        step: &PlannedStep,
        pattern: &Pattern,
    ) -> RunResult<Time> {
        let Some(GeneratedPattern { faults, group_of, end }) = self.generate(number, pattern)
        else {
            return self.script().fail_as_invalid(NO_EFFECT, "it cuts no path");
        };
        if faults.due().is_none() {
            return Ok(end);
        }

        self.track_pattern(&faults, group_of);
        let script = self.script_mut();
        // Random cuts that happen to be hidden are no mistake in the script.
        let masked_step = (!matches!(pattern, Pattern::Random(_))).then(|| step.clone());
        let id = script.faults.new_id();
        let text = step.text.clone();
        script.timers.patterns.0.push(RunningPattern { id, faults, text, masked_step });
        self.run_due_patterns()?;
        Ok(end)
    }

    /// Applies the cuts and repairs of the patterns that are due.
    pub(super) fn run_due_patterns(&mut self) -> RunResult {
        let now = self.now();
        while let Some((index, fault)) = self.script_mut().timers.patterns.take_due(now) {
            let has_effect = matches!(fault, Fault::Cut(_)) && self.can_have_effect(&fault);
            self.apply_change(self.script().timers.patterns.0[index].id, fault)?;

            let patterns = &mut self.script_mut().timers.patterns.0;
            if has_effect {
                patterns[index].masked_step = None;
            }
            if patterns[index].faults.due().is_some() {
                continue;
            }
            let finished = patterns.remove(index);
            if let Some(step) = finished.masked_step {
                self.with_step_context(&step, |run| {
                    run.script().fail_as_invalid(NO_EFFECT, ALREADY_CUT)
                })?;
            }
        }
        Ok(())
    }

    fn apply_change(&mut self, id: FaultId, mut fault: Fault) -> RunResult {
        let now = self.now();
        let is_cut = matches!(fault, Fault::Cut(_));
        let (Fault::Cut(paths) | Fault::Mend(paths)) = &mut fault else {
            unreachable!("patterns only cut and restore paths");
        };

        // Other faults may cut the same paths, so keep only the paths whose state changes.
        let active = &mut self.script_mut().faults;
        for (from, to) in std::mem::take(paths) {
            let property = FaultedProperty::Cut(from, to);
            let before = active.current(property);
            if is_cut {
                // The pattern is generated lazily, so this cut may end at any time.
                let guaranteed_until = now;
                active.add(id, FaultSetting::Cut(from, to, is_cut), guaranteed_until);
            } else {
                active.remove(id, property);
            }
            if active.current(property) != before {
                paths.push((from, to));
            }
        }

        if !paths.is_empty() {
            self.apply_or_fail(&fault)?;
        }
        Ok(())
    }

    /// Returns the faults of a pattern, or `None` if it has none.
    fn generate(&mut self, step_number: u64, pattern: &Pattern) -> Option<GeneratedPattern> {
        let network = self.network_without_cuts();
        match pattern {
            Pattern::Flap { groups, interval, duration } => {
                let faults = Flap::new(&network, groups, *interval, *duration).ok()?.into();
                let group_of = network.group_of(groups);
                Some(GeneratedPattern { faults, group_of, end: network.start + *duration })
            }
            Pattern::FlapPaths { paths, interval, duration } => {
                let flap = Flap::of_paths(network.start, paths.clone(), *interval, *duration);
                let faults = flap.ok()?.into();
                Some(GeneratedPattern {
                    faults,
                    group_of: Vec::new(),
                    end: network.start + *duration,
                })
            }
            Pattern::Swizzle { nodes, interval } => {
                let schedule =
                    swizzle(&network, nodes, *interval, &mut self.script_mut().selector_rng);
                // The step ends with the last change that a permanent cut does not hide.
                let last_visible = schedule.iter().rfind(|(_, fault)| self.can_have_effect(fault));
                let &(end, _) = last_visible.or(schedule.iter().next_back())?;

                let singleton_groups: Vec<_> = nodes.iter().map(|&node| vec![node]).collect();
                let group_of = network.group_of(&singleton_groups);
                Some(GeneratedPattern { faults: schedule.into(), group_of, end })
            }
            Pattern::Random(partitions) => {
                let seed = self.script().seed;
                let cuts = partitions.generate(&network, |node: NodeNo| {
                    // Each step has a separate random stream for each node.
                    let stream_id = (step_number << 32) | u64::from(node.0);
                    seed.small_stream(RngPurpose::Schedule, stream_id, 0)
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

    /// Returns true if a pattern's fault includes a path that is not cut permanently.
    fn can_have_effect(&self, fault: &Fault) -> bool {
        let (Fault::Cut(paths) | Fault::Mend(paths)) = fault else { return false };
        let active = &self.script().faults;
        paths.iter().any(|&(from, to)| {
            active.active_until(FaultSetting::Cut(from, to, true)) != Some(NEVER)
        })
    }
}
