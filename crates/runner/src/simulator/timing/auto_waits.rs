//! Finds results that an automatic wait has decided, although the script did not seem to want it.

use std::collections::{BTreeMap, BTreeSet};

use super::hazards::{self, AutoWaitHazard, SensitiveSteps, change_before};
use super::replay::{Replay, ReplayOutcome, StepResults, WaitEdits};
use crate::interpreter::{ClusterView, FORGET_BLACKLIST_TTL, RunNote, peers};
use crate::record::Silence;
use crate::simulator::view::WorldView;
use crate::simulator::{Runner, SuspendedRun};
use sim_engine::{NodeNo, World};
use sim_scenario::NodeDirectory;
use sim_scenario::durations::human_readable;
use sim_scenario::plan::auto_wait::WAIT;

/// The number of steps that a risky part can have, which keeps the time for a long script linear.
const LOOK_AHEAD: usize = 1_000;

/// The risky parts that have yet to end, each with a copy of the run at its start.
#[derive(Default)]
pub(super) struct PendingWaits(Vec<(SensitiveSteps, Option<SuspendedRun>)>);

impl PendingWaits {
    pub(super) fn begin_step(&mut self, run: &Runner<'_>, index: usize) {
        let steps = &run.plan.steps[..run.plan.steps.len().min(index + LOOK_AHEAD)];
        if !run.plan.auto_wait || steps[index].round.is_some_and(|round| round > 2) {
            return;
        }
        for find in [hazards::deadline_hazard, hazards::timed_fault_hazard, hazards::forget_hazard]
        {
            if let Some(part) = find(steps, index)
                && self.0.iter().all(|(pending, _)| pending.hazard != part.hazard)
            {
                self.0.push((part, run.copy()));
            }
        }
    }

    pub(super) fn end_step(
        &mut self,
        run: &mut Runner<'_>,
        index: usize,
        results: &StepResults,
        has_ended: bool,
    ) {
        for (steps, copy) in self.0.extract_if(.., |(steps, _)| has_ended || steps.last == index) {
            let replay = Replay {
                copy,
                steps: steps.first..index + 1,
                waits: WaitEdits { skipped: steps.skipped.clone(), ..WaitEdits::default() },
                ..Replay::new(run.plan, run.script.seed, index, &[])
            };
            let note = match steps.hazard {
                AutoWaitHazard::Deadline => run.review_deadline(&steps, replay, results),
                AutoWaitHazard::TimedFault => run.review_timed_faults(&steps, replay, results),
                AutoWaitHazard::Forget if has_ended => None,
                AutoWaitHazard::Forget if steps.skipped == [steps.last] => {
                    run.review_last_forget(&steps, replay)
                }
                AutoWaitHazard::Forget => run.review_forgets(&steps, replay),
            };
            run.script.add_notes(note);
        }
    }
}

impl Runner<'_> {
    /// Notes the first result that differs if the script continues during its timed faults.
    fn review_timed_faults(
        &self,
        steps: &SensitiveSteps,
        replay: Replay<'_>,
        results: &StepResults,
    ) -> Option<RunNote> {
        let (_, replayed) = replay.run(&mut Silence);
        for (&index, without_waits) in replayed.range(steps.first..) {
            let step = &self.plan.steps[index];
            let result = results.get(&index)?;
            let has_failed = result.outcome == ReplayOutcome::Failed;
            let differs = has_failed != (without_waits.outcome == ReplayOutcome::Failed);
            let effect = if differs && hazards::has_result(step) {
                format!("`{}` {}", step.text, if has_failed { "fails" } else { "succeeds" })
            } else if without_waits.failing_workloads > result.failing_workloads {
                "a workload has no errors here".to_owned()
            } else {
                continue;
            };

            let faults = steps.skipped.iter().filter(|&&wait| wait < index);
            let faults =
                faults.map(|&wait| format!("`{}`", change_before(&self.plan.steps, wait).text));
            let text = format!(
                "{effect} only because `auto-wait` first waited for the end of {}.\nTo continue \
                 during a timed fault, add `wait 0s` after it. To keep the wait, write `{WAIT}`.",
                Vec::from_iter(faults).join(" and ")
            );
            return Some(RunNote { span: step.span.clone(), text });
        }
        None
    }

    /// Notes a deadline that is missed if it counts from the fault or operation.
    fn review_deadline(
        &self,
        steps: &SensitiveSteps,
        replay: Replay<'_>,
        results: &StepResults,
    ) -> Option<RunNote> {
        let SensitiveSteps { first, last, .. } = *steps;
        let step = &self.plan.steps[last];
        let result =
            results.get(&last).filter(|result| result.outcome == ReplayOutcome::Succeeded)?;
        let head_start = result.started_at.since(results.get(&first)?.started_at);
        if Some(head_start) <= step.step.deadline() {
            return None;
        }

        // If an earlier write fails too, the script relies on the wait.
        let (_, replayed) = replay.run(&mut Silence);
        let (&differing, _) = replayed.range(first..).find(|&(&index, other)| {
            let counts = index == last || self.plan.steps[index].step.may_write();
            counts && results.get(&index).is_some_and(|result| result.outcome != other.outcome)
        })?;
        if differing != last {
            return None;
        }

        let change = &change_before(&self.plan.steps, first).text;
        let text = format!(
            "`{}` succeeds only because `auto-wait` made it start {} after `{change}`.\nTo count \
             from that step, add `wait 0s` after it. To keep the wait, write `{WAIT}`.",
            step.text,
            human_readable(head_start),
        );
        Some(RunNote { span: step.span.clone(), text })
    }

    /// Notes a node that the FORGETs removed from a node's table, and that returned during the
    /// automatic wait after them.
    fn review_last_forget(&self, steps: &SensitiveSteps, replay: Replay<'_>) -> Option<RunNote> {
        let before = replay.copy.as_ref()?;
        if self.simulation.now().since(before.simulation.now()) < FORGET_BLACKLIST_TTL {
            return None;
        }
        let listed_before = listed_pairs(&before.simulation.world, &self.plan.roster);
        let listed_now = listed_pairs(&self.simulation.world, &self.plan.roster);
        let (finished, _) = replay.run(&mut Silence);
        let listed_without_wait = listed_pairs(&finished.world, &self.plan.roster);

        let mut forgotten = listed_before.difference(&listed_without_wait);
        let &(observer, node) = forgotten.find(|pair| listed_now.contains(pair))?;
        let text = format!(
            "{} lists {} again, because `auto-wait` waited beyond the 60s for which FORGET bans a \
             node.\nTo continue at once, add `wait 0s` after this step. To remove the node for \
             good, send FORGET to every other node within that time.",
            self.plan.name(observer),
            self.plan.name(node)
        );
        Some(RunNote { span: self.plan.steps[steps.last].span.clone(), text })
    }

    /// Notes a node that is listed again, but that stays forgotten without the waits.
    fn review_forgets(&self, steps: &SensitiveSteps, replay: Replay<'_>) -> Option<RunNote> {
        let (finished, _) = replay.run(&mut Silence);
        let directory = &self.plan.roster;
        let is_listed = |world: &World, node| {
            let view = WorldView(world);
            let mut others = directory.all().filter(|&other| other != node && view.is_up(other));
            view.id(node).is_some_and(|id| others.any(|other| view.find(other, id).is_some()))
        };
        let returned = directory
            .all()
            .find(|&node| {
                is_listed(&self.simulation.world, node) && !is_listed(&finished.world, node)
            })
            .filter(|_| finished.summary.failure.is_none())?;

        let text = format!(
            "{} is listed again, only because `auto-wait` waited between the FORGETs: a ban expires \
             after 60s, and gossip then brings the node back.\nSend the FORGETs in a row, or add \
             `wait 0s` after each operation before the last FORGET.",
            self.plan.name(returned)
        );
        Some(RunNote { span: self.plan.steps[steps.first].span.clone(), text })
    }
}

/// Returns each running node together with each node in its table.
fn listed_pairs(world: &World, directory: &NodeDirectory) -> BTreeSet<(NodeNo, NodeNo)> {
    let view = WorldView(world);
    let nodes: BTreeMap<_, _> =
        directory.all().filter_map(|node| Some((view.id(node)?, node))).collect();
    let mut pairs = BTreeSet::new();
    for observer in directory.all().filter(|&node| view.is_up(node)) {
        let listed = peers(&view, observer).filter_map(|peer| nodes.get(&peer.id));
        pairs.extend(listed.map(|&node| (observer, node)));
    }
    pairs
}
