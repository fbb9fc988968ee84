//! Tests the repairs of broken shards. The advice is to put the most recent copy into service, so
//! each history is run with the repair that an operator would pick in it. Elections are prevented
//! first, so that the repair of one shard cannot decide another.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use rayon::prelude::*;

use crate::diagnosis::history::{self, ShardHistory};
use crate::diagnosis::safety::{ApprovedStep, SafetyReview, UnsafeStep};
use crate::diagnosis::setup::{CopyState, HistorySetup};
use crate::diagnosis::shards::{BrokenShard, MasterSymptom, ShardRepair};
use crate::diagnosis::{
    AdviceBranch, BranchCase, Diagnosis, KeyLoss, Precondition, RemedyError, RemedyKind,
    RepairPhase, TestedRemedy, stopped_addresses,
};
use crate::remedy::{Action, Score, is_replication_working};
use sim_analysis::trial::{Outcome, ShardOutcome};
use sim_core::{Seed, SharedSort};
use sim_engine::World;
use sim_scenario::argv;

/// The tested advice for all broken shards.
#[derive(Debug)]
pub(super) struct ShardRecovery {
    /// The steps for each shard.
    steps: Vec<Vec<Vec<AdviceBranch>>>,
    histories: Vec<&'static str>,
}

impl ShardRecovery {
    pub(super) fn repairs_all_shards(&self) -> bool {
        self.steps.iter().all(|steps| steps.iter().flatten().any(is_tested))
    }

    /// Combines the steps for the shards with these indices.
    pub(super) fn remedy_for(&self, shards: &[usize]) -> Option<TestedRemedy> {
        let steps = shards.iter().flat_map(|&shard| self.steps[shard].clone()).collect();
        TestedRemedy::new(steps, self.histories.clone())
    }
}

fn is_tested(branch: &AdviceBranch) -> bool {
    branch.kind != RemedyKind::Untested
}

/// A broken shard, with its possible histories and repairs.
struct ShardCase<'a> {
    shard: &'a BrokenShard,
    histories: Vec<ShardHistory>,
    /// The repairs in order of preference. One that is impossible or unsafe has no step.
    repairs: Vec<(ShardRepair, Result<ApprovedStep, UnsafeStep>)>,
}

impl ShardCase<'_> {
    /// Picks the repair that an operator would in a history. It counts as failed until it is judged.
    fn trial(&self, history_number: usize) -> RepairTrial<'_> {
        let history = &self.histories[history_number % self.histories.len()];
        let (repair, step) = self
            .repairs
            .iter()
            .find(|(repair, _)| history.meets_condition_of(self.shard, *repair))
            .expect("each copy has a repair, and so has the lack of any copy");
        RepairTrial {
            shard: self.shard,
            history,
            repair: *repair,
            phase: step.as_ref().ok().and_then(|step| RepairPhase::of(step.branch().kind)),
            actions: step.as_ref().map_or(&[], ApprovedStep::actions),
            verdict: RepairVerdict::Fails,
        }
    }
}

/// The result of one history of one shard.
struct RepairTrial<'a> {
    shard: &'a BrokenShard,
    history: &'a ShardHistory,
    repair: ShardRepair,
    phase: Option<RepairPhase>,
    /// The actions of the repair. There are none if it is impossible.
    actions: &'a [Action],
    verdict: RepairVerdict,
}

impl RepairTrial<'_> {
    /// Judges the repair by the final state of its shard and of the cluster.
    fn evaluate(
        &self,
        setup: &HistorySetup,
        outcome: &ShardOutcome,
        world: &World,
    ) -> RepairVerdict {
        // If a replica took over before the repair began, the run missed the listed outage.
        if let Some((promoted_after, _)) = outcome.successors.first()
            && *promoted_after < setup.since_fault
        {
            return RepairVerdict::NotReproduced;
        }

        // A node that was unreachable during FORGET brings back a harmless entry without slots.
        let took_effect = self
            .actions
            .iter()
            .filter(|action| !matches!(action, Action::ForgetEverywhere { .. }))
            .all(|action| action.has_taken_effect(world));
        if self.actions.is_empty() || !took_effect {
            return RepairVerdict::Fails;
        }

        // No repair can restore a key that even the newest copy lacks.
        let unavoidable_loss = match self.history.newest_state() {
            CopyState::Current => 0,
            // Staging writes one key after it saves the stale copies.
            CopyState::Stale => 1,
            CopyState::Empty => outcome.keys.written,
        };
        if outcome.keys.missing() > unavoidable_loss {
            return RepairVerdict::Fails;
        }
        RepairVerdict::Works
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RepairVerdict {
    /// The shard failed over before the repair, so the history does not explain the listings.
    NotReproduced,
    Works,
    Fails,
}

impl Diagnosis {
    /// Simulates the possible histories of `shards`, and returns the repairs that work in them.
    pub(super) fn recover(&self, shards: &[BrokenShard]) -> Result<ShardRecovery, RemedyError> {
        let review = SafetyReview::new(self).with_broken_shards(shards);
        let hold = review.block_elections();
        let cases: Vec<_> = shards.iter().map(|shard| self.shard_case(shard, &review)).collect();

        let before_failure = self.cluster_before_failure(shards);
        let down = stopped_addresses(&before_failure);
        let involved = [down.clone(), hold.nodes(), Vec::from_iter(self.entry_point())].concat();
        let base = self.begin_setup(before_failure, &involved)?;

        let runs = run_histories(&base, &cases, &hold, &down)?;
        let awaiting_failover = self.pending_failovers(base, shards, &down)?;

        let mut choices = Vec::new();
        for (index, case) in cases.iter().enumerate() {
            let trials: Vec<&RepairTrial<'_>> = runs.iter().map(|run| &run[index]).collect();
            choices.push(self.repair_step(case, &trials));
        }
        let has_repairs = choices
            .iter()
            .flatten()
            .any(|branch| is_tested(branch) || !branch.safeguards.is_empty());

        let mut steps = Vec::new();
        for (index, branches) in choices.into_iter().enumerate() {
            let mut shard_steps = Vec::new();
            if awaiting_failover.contains(&index) {
                let wait = AdviceBranch::new(RemedyKind::Wait, Vec::new());
                shard_steps
                    .push(vec![AdviceBranch { master: Some(shards[index].master.id), ..wait }]);
            }
            if has_repairs {
                shard_steps.push(branches);
            }
            steps.push(shard_steps);
        }

        let successful =
            runs.iter().flatten().filter(|trial| trial.verdict == RepairVerdict::Works);
        let tested_histories: BTreeSet<_> =
            successful.flat_map(|trial| trial.history.names()).collect();
        Ok(ShardRecovery { steps, histories: tested_histories.into_iter().collect() })
    }

    fn shard_case<'a>(&self, shard: &'a BrokenShard, review: &SafetyReview<'_>) -> ShardCase<'a> {
        // The master comes first if there is a reason to doubt the replicas, such as an election
        // that has not happened.
        let prefers_master = self.has_candidate(shard) || self.staleness(shard).is_some();

        let mut repairs = Vec::new();
        for repair in shard.repairs(prefers_master) {
            let proposal = self.repair(shard, repair).ok_or_else(UnsafeStep::default);
            let step = proposal.and_then(|(kind, actions)| review.approve(kind, actions));
            repairs.push((repair, step));
        }
        ShardCase { shard, histories: self.histories(shard), repairs }
    }

    /// Returns the indices of the shards that may have been listed just before their failover.
    fn pending_failovers(
        &self,
        mut setup: HistorySetup,
        shards: &[BrokenShard],
        down: &[SocketAddr],
    ) -> Result<Vec<usize>, RemedyError> {
        let mut pending = Vec::new();
        for (index, shard) in shards.iter().enumerate() {
            let may_be_elected = shard.live_replicas.iter().any(|replica| {
                self.can_be_elected(shard, replica) && !self.lacks_link_for_election(replica)
            });
            if may_be_elected && self.staleness(shard).is_none() {
                pending.push(index);
            }
        }
        if pending.is_empty() {
            return Ok(pending);
        }

        // Check which of them fail over without any repair, if their replicas are in sync.
        let histories: Vec<_> = shards.iter().map(ShardHistory::in_sync).collect();
        let cases: Vec<_> = shards.iter().zip(&histories).collect();
        history::set_up_histories(&mut setup, &cases, down);
        let (run, _) = setup.run(&[], Seed(0))?;

        pending.retain(|&index| {
            outcome(&setup, &run, &shards[index]).is_some_and(|shard| shard.promoted.is_some())
        });
        Ok(pending)
    }

    fn has_candidate(&self, shard: &BrokenShard) -> bool {
        shard.live_replicas.iter().any(|replica| self.can_be_elected(shard, replica))
    }

    /// Returns the alternative repairs that the operator chooses from, one for each repair that was
    /// tried in `trials`.
    fn repair_step(&self, case: &ShardCase<'_>, trials: &[&RepairTrial<'_>]) -> Vec<AdviceBranch> {
        let shard = case.shard;
        let mut branches = Vec::new();
        for &(repair, ref step) in &case.repairs {
            let verdicts: Vec<RepairVerdict> = trials
                .iter()
                .filter(|trial| trial.repair == repair)
                .map(|trial| trial.verdict)
                .collect();
            if verdicts.is_empty() {
                continue;
            }

            let works = verdicts.contains(&RepairVerdict::Works)
                && !verdicts.contains(&RepairVerdict::Fails);
            let mut branch = match step {
                Ok(step) if works => self.repair_branch(shard, repair, step),
                Err(step) => step.branch(),
                Ok(_) => AdviceBranch::new(RemedyKind::Untested, Vec::new()),
            };
            branch.master = Some(shard.master.id);
            branch.case = Some(case_for(shard, repair));
            branch.condition = self.copy_precondition(shard, repair);
            branches.push(branch);
        }

        // Of two equally recent copies, the operator picks the first, so put tested repairs first.
        branches.shared_sort_by_key(|branch| {
            let is_last_resort = branch.case == Some(BranchCase::NoCopy);
            (is_last_resort, !is_tested(branch))
        });
        branches
    }

    fn copy_precondition(&self, shard: &BrokenShard, repair: ShardRepair) -> Option<Precondition> {
        if repair == ShardRepair::Readmit {
            return None;
        }
        let node = shard.source_node(repair)?;
        if !node.is_up {
            return Some(Precondition::HasFiles(node.id));
        }
        Some(Precondition::HasKeys(
            node.id,
            self.command_formatter().command(node.address, &argv!["dbsize"]),
        ))
    }

    /// Returns the commands of a repair and the keys that it loses, or a request for more input.
    fn repair_branch(
        &self,
        shard: &BrokenShard,
        repair: ShardRepair,
        step: &ApprovedStep,
    ) -> AdviceBranch {
        // CLUSTER SHARDS omits the slots of a shard that is down, so they may have been guessed.
        if repair == ShardRepair::Reassign && !self.views.is_empty() && self.may_hide_owners() {
            return self.request_cluster_nodes(RemedyKind::CollectNodeIds, None, &[]);
        }
        let mut branch = step.branch().clone();
        if branch.kind == RemedyKind::CollectNodeIds {
            return branch;
        }

        branch.loss = Some(match repair {
            ShardRepair::PromoteEmpty | ShardRepair::Reassign => {
                KeyLoss::Slots(Box::new(shard.slots.clone()))
            }
            _ if shard.symptom == MasterSymptom::Unassigned => KeyLoss::KeysOfOtherMasters,
            ShardRepair::Promote(_) => KeyLoss::Unreplicated,
            _ => KeyLoss::SinceLastSave,
        });
        branch
    }
}

/// Runs every history at least once. Returns the trials by run, and then by shard.
fn run_histories<'a>(
    base: &HistorySetup,
    cases: &'a [ShardCase<'_>],
    hold: &Action,
    down: &[SocketAddr],
) -> Result<Vec<Vec<RepairTrial<'a>>>, RemedyError> {
    // Each run has one history of every shard, so more shards do not need more runs. The shards
    // start at different histories, so that their repairs differ within a run.
    let run_count = cases.iter().map(|case| case.histories.len()).max().unwrap_or(0);
    let runs = (0..run_count).into_par_iter().map(|run| {
        let mut trials: Vec<_> =
            cases.iter().zip(run..).map(|(case, number)| case.trial(number)).collect();
        let histories: Vec<_> = trials.iter().map(|trial| (trial.shard, trial.history)).collect();

        let mut setup = base.clone();
        history::set_up_histories(&mut setup, &histories, down);
        let (result, world) = setup.run(&in_printed_order(hold, &trials), Seed(run as u64))?;
        evaluate_trials(&mut trials, &setup, &result, &world);
        Ok(trials)
    });
    runs.collect()
}

fn in_printed_order(hold: &Action, trials: &[RepairTrial<'_>]) -> Vec<Action> {
    let mut by_phase = Vec::from_iter(trials);
    by_phase.shared_sort_by_key(|trial| trial.phase);
    let (starts, commands): (Vec<_>, Vec<_>) = by_phase
        .iter()
        .flat_map(|trial| trial.actions.iter().cloned())
        .partition(|action| matches!(action, Action::Start(_)));
    [vec![hold.clone()], starts, commands].concat()
}

fn evaluate_trials(
    trials: &mut [RepairTrial<'_>],
    setup: &HistorySetup,
    run: &Outcome,
    world: &World,
) {
    let mut missing_in_broken = 0;
    for trial in trials.iter_mut() {
        let Some(outcome) = outcome(setup, run, trial.shard) else { continue };
        trial.verdict = trial.evaluate(setup, outcome, world);
        missing_in_broken += outcome.keys.missing();
    }
    if trials.iter().any(|trial| trial.verdict == RepairVerdict::Fails) {
        return;
    }

    // Damage that no single repair accounts for counts against all of them.
    let missing_in_all: u32 = run.shards.iter().map(|shard| shard.keys.missing()).sum();
    if !Score::of(run).is_served
        || missing_in_all > missing_in_broken
        || !is_replication_working(world)
    {
        for trial in trials.iter_mut().filter(|trial| trial.verdict == RepairVerdict::Works) {
            trial.verdict = RepairVerdict::Fails;
        }
    }
}

/// Returns the situation in which the operator should choose `repair`.
fn case_for(shard: &BrokenShard, repair: ShardRepair) -> BranchCase {
    if repair == ShardRepair::Readmit
        && let Some(claim) = &shard.claimant_entry
    {
        return BranchCase::HasNewestCopy(claim.id);
    }
    match shard.source_node(repair) {
        Some(node) => BranchCase::HasNewestCopy(node.id),
        None => BranchCase::NoCopy,
    }
}

fn outcome<'r>(
    setup: &HistorySetup,
    run: &'r Outcome,
    shard: &BrokenShard,
) -> Option<&'r ShardOutcome> {
    if run.failure.is_some() {
        return None;
    }
    let node = setup.node(shard.master.address);
    let index = setup.script.plan.masters.iter().position(|master| master.node == node)?;
    Some(&run.shards[index])
}
