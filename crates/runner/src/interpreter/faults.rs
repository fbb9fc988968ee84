//! Starts and ends the faults that can overlap, keeping the backend in step with the set of active
//! faults.
//!
//! A fault that would have no effect is treated as an error in the scenario.

use std::collections::BTreeSet;

use crate::halt::{Halt, RunResult};
use crate::interpreter::active_faults::{FaultId, FaultSetting, FaultedProperty};
use crate::interpreter::{Backend, ScriptEvent, StepRemark};
use crate::record::{Ending, StepDuration};
use sim_core::Time;
use sim_engine::{Fault, FaultError, NEVER, NetworkBaseline, ProcessStatus};
use sim_scenario::plan::PlannedStep;

pub(super) const NO_EFFECT: &str = "this step has no effect";
pub(super) const ALREADY_CUT: &str = "all these paths are already cut";

impl dyn Backend<'_> + '_ {
    /// Applies a fault, or fails the current step.
    pub(crate) fn apply_or_fail(&mut self, fault: &Fault) -> RunResult {
        let result = self.apply(fault);
        self.script().check_fault_result(self.plan(), fault.nodes().first().copied(), result)
    }

    /// Applies a fault that does not come from a step. It overlaps with timed faults like a step
    /// without `for`, but is allowed to have no effect.
    pub(crate) fn apply_permanently(&mut self, fault: &Fault) -> Result<(), FaultError> {
        let faults = std::slice::from_ref(fault);
        self.remove_ended_pauses(faults);
        // If a timed fault has put the same setting in place, only its end needs to change.
        let covered_until =
            FaultSetting::of(fault).and_then(|setting| self.redundant_until(setting));
        let only_prolongs = covered_until.is_some_and(|until| until != NEVER);
        if !only_prolongs {
            self.apply(fault)?;
        }
        self.remove_repaired_faults(fault);
        self.record_lasting_effects(faults);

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
            let now = self.now();
            match fault {
                Fault::Start(_) => self.supervision().record_start(node, now),
                _ => self.supervision().release(node),
            }
        }
        Ok(())
    }

    /// Injects the faults of a step, which are all of the same kind, and schedules their end.
    /// Returns `None` if they were injected, or a note that explains why the step was skipped.
    pub(super) fn start_faults(&mut self, step: &PlannedStep) -> RunResult<StepRemark> {
        let faults = step.step.faults();
        let settings = self.settings_of(&faults);
        let ends_at = step.duration.map_or(NEVER, |duration| self.now() + duration);
        self.remove_ended_pauses(&faults);

        // The step is redundant if active faults keep all of its settings in place for as long.
        // `None` is the minimum as soon as one setting is not in place at all.
        let covered_until =
            settings.iter().map(|&setting| self.redundant_until(setting)).min().flatten();
        let has_effect = covered_until.is_none_or(|covered| covered < ends_at);
        if has_effect {
            self.check_repair_has_effect(&faults)?;
            self.inject_changes(&faults, ends_at)?;
        } else {
            match self.reject_redundant(&faults) {
                // A timed fault inside a longer one is an ordinary overlap, not a mistake.
                Err(Halt::Failed(Ending::Impossible, reason)) if covered_until != Some(NEVER) => {
                    return Ok(Some(StepDuration::skip_note(&reason.label)));
                }
                outcome => outcome?,
            }
        }

        self.record_lasting_effects(&faults);
        let active_faults = &mut self.script_mut().faults;
        let id = active_faults.new_id();
        for setting in settings {
            if let FaultSetting::Pause(node, _) = setting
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
                FaultSetting::Cut(from, to, _) => reopened_paths.push((from, to)),
                FaultSetting::Hold(filter, _) => released_holds.push(filter),
                FaultSetting::Pause(node, _) => repairs.push(Fault::Resume(node)),
                FaultSetting::Delay(from, to, delay) => repairs.push(Fault::Delay(from, to, delay)),
                FaultSetting::Loss(from, to, loss) => repairs.push(Fault::Loss(from, to, loss)),
                FaultSetting::Disk(node, sync_time) => {
                    repairs.push(Fault::SlowDisk(node, sync_time))
                }
                FaultSetting::Drift(node, drift) => repairs.push(Fault::Drift(node, drift)),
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
        self.record_lasting_effects(&repairs);
        self.notify(ScriptEvent::FaultExpired(&released_holds))
    }

    fn record_lasting_effects(&mut self, faults: &[Fault]) {
        let now = self.now();
        for fault in faults {
            self.script_mut().faults.record_lasting_effects(fault, now);
        }
    }

    /// Returns the network without its cuts, so that a new fault claims all of its paths.
    pub(super) fn network_without_cuts(&self) -> NetworkBaseline {
        let nodes = self.plan().nodes.len() as u32;
        NetworkBaseline { start: self.now(), nodes, cut: BTreeSet::new() }
    }

    fn settings_of(&self, faults: &[Fault]) -> Vec<FaultSetting> {
        let mut settings = Vec::new();
        for fault in faults {
            match fault {
                Fault::Partition(groups) => {
                    for (from, to) in self.network_without_cuts().paths_between(groups) {
                        settings.push(FaultSetting::Cut(from.into(), to.into(), true));
                    }
                }
                Fault::Cut(paths) => {
                    settings
                        .extend(paths.iter().map(|&(from, to)| FaultSetting::Cut(from, to, true)));
                }
                _ => settings.extend(FaultSetting::of(fault)),
            }
        }
        settings
    }

    /// Returns the time up to which the active faults make a setting redundant, if they do.
    fn redundant_until(&self, setting: FaultSetting) -> Option<Time> {
        // A hold that has caught its message does not catch the next one.
        if let FaultSetting::Hold(filter, _) = setting
            && !self.has_pending_hold(filter)
        {
            return None;
        }
        self.script().faults.active_until(setting)
    }

    /// Fails a step that changes nothing. For the faults of a node, the backend gives the reason.
    fn reject_redundant(&mut self, faults: &[Fault]) -> RunResult {
        match faults {
            [Fault::Partition(_) | Fault::Cut(_), ..] => {
                self.script().fail_as_invalid(NO_EFFECT, ALREADY_CUT)
            }
            [Fault::Delay(..) | Fault::Loss(..), ..] => {
                self.script().fail_as_invalid(NO_EFFECT, "these paths already have this setting")
            }
            _ => self.inject(faults),
        }
    }

    fn check_repair_has_effect(&self, faults: &[Fault]) -> RunResult {
        let active = &self.script().faults;
        match faults {
            [Fault::Heal] => {
                let has_cut =
                    active.targets().any(|property| matches!(property, FaultedProperty::Cut(..)));
                if !has_cut {
                    return self.script().fail_as_invalid(NO_EFFECT, "nothing is cut");
                }
            }
            [Fault::Mend(paths)] => {
                let has_cut =
                    paths.iter().any(|&(from, to)| active.affects(FaultedProperty::Cut(from, to)));
                if !has_cut {
                    return self.script().fail_as_invalid(NO_EFFECT, "none of these paths is cut");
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
            let setting = FaultSetting::of(fault);
            let is_in_place =
                setting.is_some_and(|setting| self.redundant_until(setting).is_some());
            if is_in_place {
                continue;
            }

            // The effect check would treat an earlier fault on the same disk as ended. A timed
            // fault only suspends it, so it can still have its effect later.
            let suspends_slow_disk = ends_at != NEVER
                && matches!(*fault, Fault::SlowDisk(node, _)
                    if self.script().faults.affects(FaultedProperty::Disk(node)));
            if suspends_slow_disk {
                self.apply_or_fail(fault)?;
            } else {
                must_have_effect.push(fault.clone());
            }
        }

        // `heal` takes effect even if it then reports that a partition blocked nothing.
        let outcome = self.inject(&must_have_effect);
        for fault in faults {
            self.remove_repaired_faults(fault);
        }
        outcome
    }

    /// Removes the faults that an explicit repair ends, so that their timers have no effect.
    fn remove_repaired_faults(&mut self, repair: &Fault) {
        let active = &self.script().faults;
        let mut ended = Vec::new();
        match *repair {
            Fault::Heal => {
                ended.extend(
                    active
                        .targets()
                        .filter(|property| matches!(property, FaultedProperty::Cut(..))),
                );
            }
            Fault::Mend(ref paths) => {
                ended.extend(paths.iter().map(|&(from, to)| FaultedProperty::Cut(from, to)));
            }
            Fault::Release(from, to) => {
                for property in active.targets() {
                    let FaultedProperty::Hold(filter) = property else { continue };
                    let (sender, receiver, _) = filter;
                    // A hold that has not caught its message yet stays active.
                    if sender == from && receiver == to && !self.has_pending_hold(filter) {
                        ended.push(property);
                    }
                }
            }
            _ => return,
        }

        for property in ended {
            self.script_mut().faults.clear(property);
        }
    }

    /// Removes the earlier pauses of the nodes that are about to be paused, if they have ended.
    /// Many steps can resume or kill a process, so its status decides.
    fn remove_ended_pauses(&mut self, faults: &[Fault]) {
        for fault in faults {
            if let Fault::Pause(node) = *fault
                && !matches!(self.status(node), ProcessStatus::Paused | ProcessStatus::Crashing)
            {
                let active = &mut self.script_mut().faults;
                active.clear(FaultedProperty::Pause(node));
                active.frozen.remove(&node);
            }
        }
    }
}
