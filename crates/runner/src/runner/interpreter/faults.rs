//! Starts and ends the faults that can overlap, keeping the backend in step with the set of active
//! faults.
//!
//! A fault that would have no effect is treated as an error in the scenario.

use std::collections::BTreeSet;

use crate::runner::interpreter::active_faults::{FaultId, Setting, Target};
use crate::runner::interpreter::{Already, Backend, ScriptEvent};
use crate::runner::record::{Ending, StepDuration};
use crate::runner::{Halt, RunResult};
use sim_engine::stage::NEVER;
use sim_engine::world::schedule::NetworkBaseline;
use sim_engine::world::{Fault, FaultError, ProcessStatus};
use sim_scenario::plan::PlannedStep;
use sim_store::time::Time;

pub(super) const NO_EFFECT: &str = "this step has no effect";
pub(super) const ALREADY_CUT: &str = "all these paths are already cut";

impl dyn Backend<'_> + '_ {
    /// Applies a fault, or fails the current step.
    pub(crate) fn must_apply(&mut self, fault: &Fault) -> RunResult {
        let result = self.apply(fault);
        self.script().accept(self.plan(), fault.nodes().first().copied(), result)
    }

    /// Applies a fault that does not come from a step. It overlaps with timed faults like a step
    /// without `for`, but is allowed to have no effect.
    pub(crate) fn apply_permanently(&mut self, fault: &Fault) -> Result<(), FaultError> {
        let faults = std::slice::from_ref(fault);
        self.forget_ended_pauses(faults);
        // If a timed fault has put the same setting in place, only its end needs to change.
        let covered_until = Setting::of(fault).and_then(|setting| self.covered_until(setting));
        let only_prolongs = covered_until.is_some_and(|until| until != NEVER);
        if !only_prolongs {
            self.apply(fault)?;
        }
        self.forget_repaired(fault);
        self.note_aftereffects(faults);

        // Register the setting without an end, so that the expiry of another fault keeps it.
        let id = self.script_mut().faults.new_id();
        for setting in self.settings_of(faults) {
            self.script_mut().faults.add(id, setting, NEVER);
        }

        // The most recent action on a process overrides the restart that ends an earlier fault.
        if let Fault::Start(node)
        | Fault::Kill(node)
        | Fault::Crash(node)
        | Fault::Terminate(node)
        | Fault::PowerOff(node) = *fault
        {
            self.script_mut().timers.cancel_restart(node);
            self.script_mut().pods.add(node);
        }
        Ok(())
    }

    /// Injects the faults of a step, which are all of the same kind, and schedules their end.
    /// Returns `None` if they were injected, or a note that explains why the step was skipped.
    pub(super) fn start_faults(&mut self, step: &PlannedStep) -> RunResult<Already> {
        let faults = step.step.faults();
        let settings = self.settings_of(&faults);
        let ends_at = step.duration.map_or(NEVER, |lasts| self.now() + lasts);
        self.forget_ended_pauses(&faults);

        // The step is redundant if active faults keep all of its settings in place for as long.
        // `None` is the minimum as soon as one setting is not in place at all.
        let covered_until =
            settings.iter().map(|&setting| self.covered_until(setting)).min().flatten();
        let has_effect = covered_until.is_none_or(|covered| covered < ends_at);
        if has_effect {
            self.check_repair_has_effect(&faults)?;
            self.inject_changes(&faults, ends_at)?;
        } else {
            match self.reject_redundant(&faults) {
                // A timed fault inside a longer one is an ordinary overlap, not a mistake.
                Err(Halt::Failed(Ending::Impossible, why)) if covered_until != Some(NEVER) => {
                    return Ok(Some(StepDuration::skip_note(&why.label)));
                }
                outcome => outcome?,
            }
        }

        self.note_aftereffects(&faults);
        let active_faults = &mut self.script_mut().faults;
        let id = active_faults.new_id();
        for setting in settings {
            if let Setting::Pause(node, _) = setting
                && step.container_rules.is_some()
            {
                active_faults.frozen.insert(node);
            }
            active_faults.add(id, setting, ends_at);
        }
        self.schedule_expiry(step, id);
        Ok(None)
    }

    /// Removes the faults of one step, and applies the state that the remaining faults imply.
    pub(super) fn end_faults(&mut self, step: &PlannedStep, id: FaultId) -> RunResult {
        let faults = step.step.faults();

        // Each target falls back to the setting of an earlier fault, or to its healthy state.
        let mut repairs = Vec::new();
        let mut reopened_paths = Vec::new();
        let mut released_holds = Vec::new();
        for setting in self.settings_of(&faults) {
            let Some(fallback) = self.script_mut().faults.remove(id, setting.target()) else {
                continue;
            };
            match fallback {
                Setting::Cut(from, to, _) => reopened_paths.push((from, to)),
                Setting::Hold(filter, _) => released_holds.push(filter),
                Setting::Pause(node, _) => repairs.push(Fault::Resume(node)),
                Setting::Delay(from, to, delay) => repairs.push(Fault::Delay(from, to, delay)),
                Setting::Loss(from, to, loss) => repairs.push(Fault::Loss(from, to, loss)),
                Setting::Disk(node, sync_time) => repairs.push(Fault::SlowDisk(node, sync_time)),
                Setting::Drift(node, drift) => repairs.push(Fault::Drift(node, drift)),
            }
        }
        if !reopened_paths.is_empty() {
            repairs.push(Fault::Mend(reopened_paths));
        }

        // Clock jumps add up, so each one is undone by the opposite jump.
        for fault in faults {
            if let Fault::ClockJump(node, offset) = fault {
                repairs.push(Fault::ClockJump(node, offset.saturating_neg()));
            }
        }

        for repair in &repairs {
            // This fails only if a paused process has been resumed or killed in the meantime.
            let _ = self.apply(repair);
        }
        self.note_aftereffects(&repairs);
        self.notify(ScriptEvent::Undone(&released_holds))
    }

    fn note_aftereffects(&mut self, faults: &[Fault]) {
        let now = self.now();
        for fault in faults {
            self.script_mut().faults.note_aftereffects(fault, now);
        }
    }

    /// Returns the network without its cuts, so that a new fault claims all of its paths.
    pub(super) fn intact_network(&self) -> NetworkBaseline {
        let nodes = self.plan().nodes.len() as u32;
        NetworkBaseline { start: self.now(), nodes, cut: BTreeSet::new() }
    }

    fn settings_of(&self, faults: &[Fault]) -> Vec<Setting> {
        let mut settings = Vec::new();
        for fault in faults {
            match fault {
                Fault::Partition(groups) => {
                    for (from, to) in self.intact_network().paths_between(groups) {
                        settings.push(Setting::Cut(from.into(), to.into(), true));
                    }
                }
                Fault::Cut(paths) => {
                    settings.extend(paths.iter().map(|&(from, to)| Setting::Cut(from, to, true)));
                }
                _ => settings.extend(Setting::of(fault)),
            }
        }
        settings
    }

    /// Returns the time up to which the active faults make a setting redundant, if they do.
    fn covered_until(&self, setting: Setting) -> Option<Time> {
        // A hold that has caught its message does not catch the next one.
        if let Setting::Hold(filter, _) = setting
            && !self.is_waiting_to_hold(filter)
        {
            return None;
        }
        self.script().faults.lasts_until(setting)
    }

    /// Fails a step that changes nothing. For the faults of a node, the backend gives the reason.
    fn reject_redundant(&mut self, faults: &[Fault]) -> RunResult {
        match faults {
            [Fault::Partition(_) | Fault::Cut(_), ..] => {
                self.script().impossible(NO_EFFECT, ALREADY_CUT)
            }
            [Fault::Delay(..) | Fault::Loss(..), ..] => {
                self.script().impossible(NO_EFFECT, "these paths already have this setting")
            }
            _ => self.inject(faults),
        }
    }

    fn check_repair_has_effect(&self, faults: &[Fault]) -> RunResult {
        let active = &self.script().faults;
        match faults {
            [Fault::Heal] => {
                let has_cut = active.targets().any(|target| matches!(target, Target::Cut(..)));
                if !has_cut {
                    return self.script().impossible(NO_EFFECT, "nothing is cut");
                }
            }
            [Fault::Mend(paths)] => {
                let has_cut = paths.iter().any(|&(from, to)| active.affects(Target::Cut(from, to)));
                if !has_cut {
                    return self.script().impossible(NO_EFFECT, "none of these paths is cut");
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Injects the faults that change the backend's state. The others only prolong a fault.
    fn inject_changes(&mut self, faults: &[Fault], ends_at: Time) -> RunResult {
        let mut must_have_effect = Vec::new();
        for fault in faults {
            let setting = Setting::of(fault);
            let is_in_place = setting.is_some_and(|setting| self.covered_until(setting).is_some());
            if is_in_place {
                continue;
            }

            // The effect check would treat an earlier fault on the same disk as ended. A timed
            // fault only suspends it, so it can still have its effect later.
            let suspends_slow_disk = ends_at != NEVER
                && matches!(*fault, Fault::SlowDisk(node, _)
                    if self.script().faults.affects(Target::Disk(node)));
            if suspends_slow_disk {
                self.must_apply(fault)?;
            } else {
                must_have_effect.push(fault.clone());
            }
        }

        // `heal` takes effect even if it then reports that a partition blocked nothing.
        let outcome = self.inject(&must_have_effect);
        for fault in faults {
            self.forget_repaired(fault);
        }
        outcome
    }

    /// Removes the faults that an explicit repair ends, so that their timers have no effect.
    fn forget_repaired(&mut self, repair: &Fault) {
        let active = &self.script().faults;
        let mut ended = Vec::new();
        match *repair {
            Fault::Heal => {
                ended.extend(active.targets().filter(|target| matches!(target, Target::Cut(..))));
            }
            Fault::Mend(ref paths) => {
                ended.extend(paths.iter().map(|&(from, to)| Target::Cut(from, to)));
            }
            Fault::Release(from, to) => {
                for target in active.targets() {
                    let Target::Hold(filter) = target else { continue };
                    let (sender, receiver, _) = filter;
                    // A hold that has not caught its message yet stays active.
                    if sender == from && receiver == to && !self.is_waiting_to_hold(filter) {
                        ended.push(target);
                    }
                }
            }
            _ => return,
        }

        for target in ended {
            self.script_mut().faults.clear(target);
        }
    }

    /// Removes the earlier pauses of the nodes that are about to be paused, if they have ended.
    /// Many steps can resume or kill a process, so its status decides.
    fn forget_ended_pauses(&mut self, faults: &[Fault]) {
        for fault in faults {
            if let Fault::Pause(node) = *fault
                && !matches!(self.status(node), ProcessStatus::Paused | ProcessStatus::Crashing)
            {
                let active = &mut self.script_mut().faults;
                active.clear(Target::Pause(node));
                active.frozen.remove(&node);
            }
        }
    }
}
