//! Tests the repairs of broken shards. The advice is to put the most recent copy into service, so
//! each history is run with the repair that an operator would pick in it.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use rayon::prelude::*;

use crate::diagnosis::history::{self, ShardHistory};
use crate::diagnosis::shards::{BrokenShard, MasterSymptom, ShardRepair};
use crate::diagnosis::staging::{CopyState, Staging};
use crate::diagnosis::{
    AdviceBranch, BranchCase, Diagnosis, KeyLoss, Precondition, Remedy, RemedyError, RemedyKind,
    stopped_addresses,
};
use crate::remedy::{Action, Score};
use crate::trial::{Run, ShardOutcome};
use sim_engine::world::World;
use sim_scenario::argv;
use sim_store::rng::Seed;
use sim_store::shared_sort::SharedSort;

/// The tested advice for all broken shards.
#[derive(Debug)]
pub(super) struct ShardRecovery {
    /// The steps for each shard.
    steps: Vec<Vec<Vec<AdviceBranch>>>,
    histories: Vec<&'static str>,
}

impl ShardRecovery {
    pub(super) fn repairs_all_shards(&self) -> bool {
        self.steps.iter().all(|steps| !steps.is_empty())
    }

    /// Combines the steps for the shards with these indices.
    pub(super) fn remedy_for(&self, shards: &[usize]) -> Option<Remedy> {
        let steps = shards.iter().flat_map(|&shard| self.steps[shard].clone()).collect();
        Remedy::new(steps, self.histories.clone())
    }
}

/// The result of one history of one shard.
struct RepairTrial<'a> {
    history: &'a ShardHistory,
    repair: ShardRepair,
    /// The actions of the repair. There are none if it is impossible.
    actions: Vec<Action>,
    verdict: RepairVerdict,
}

impl RepairTrial<'_> {
    /// Judges the repair by the final state of its shard and of the cluster.
    fn judge(&self, staging: &Staging, outcome: &ShardOutcome, world: &World) -> RepairVerdict {
        // If a replica took over before the repair began, the run missed the listed outage.
        if let Some((promoted_after, _)) = outcome.successors.first()
            && *promoted_after < staging.since_fault
        {
            return RepairVerdict::NotReproduced;
        }

        // A node that was unreachable during FORGET brings back a harmless entry without slots.
        let took_effect = self
            .actions
            .iter()
            .filter(|action| !matches!(action, Action::ForgetEverywhere { .. }))
            .all(|action| action.has_worked(world));
        if self.actions.is_empty() || !took_effect {
            return RepairVerdict::Fails;
        }

        // No repair can restore a key that even the newest copy lacks.
        let unavoidable_loss = match self.history.newest() {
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
        let before_failure = self.ancestor(shards);
        let down = stopped_addresses(&before_failure);
        let involved: Vec<SocketAddr> = down.iter().copied().chain(self.entry_point()).collect();
        let base = self.stage(before_failure, &involved)?;

        let histories: Vec<_> = shards.iter().map(|shard| self.histories(shard)).collect();
        let runs = self.run_histories(&base, shards, &histories, &down)?;
        let awaiting_failover = self.pending_failovers(base, shards, &down)?;

        let mut steps = Vec::new();
        for (index, shard) in shards.iter().enumerate() {
            let mut shard_steps = Vec::new();
            if awaiting_failover.contains(&index) {
                let wait = AdviceBranch::new(RemedyKind::Wait, Vec::new());
                shard_steps.push(vec![AdviceBranch { master: Some(shard.master.id), ..wait }]);
            }
            let trials: Vec<&RepairTrial<'_>> = runs.iter().map(|run| &run[index]).collect();
            shard_steps.extend(self.repair_step(shard, &trials));
            steps.push(shard_steps);
        }

        let successful =
            runs.iter().flatten().filter(|trial| trial.verdict == RepairVerdict::Works);
        let tested_histories: BTreeSet<_> =
            successful.flat_map(|trial| trial.history.names()).collect();
        Ok(ShardRecovery { steps, histories: tested_histories.into_iter().collect() })
    }

    /// Runs every history at least once. Returns the trials by run, and then by shard.
    fn run_histories<'a>(
        &self,
        base: &Staging,
        shards: &[BrokenShard],
        histories_by_shard: &'a [Vec<ShardHistory>],
        down: &[SocketAddr],
    ) -> Result<Vec<Vec<RepairTrial<'a>>>, RemedyError> {
        // Each run has one history of every shard, so more shards do not need more runs.
        let run_count = histories_by_shard.iter().map(Vec::len).max().unwrap_or(0);
        let runs = (0..run_count).into_par_iter().map(|run| {
            let mut cases = Vec::new();
            for (shard, histories) in shards.iter().zip(histories_by_shard) {
                cases.push((shard, &histories[run % histories.len()]));
            }

            let mut staging = base.clone();
            history::stage(&mut staging, &cases, down);
            self.try_repairs(&staging, &cases, Seed(run as u64))
        });
        runs.collect()
    }

    /// Returns the indices of the shards that may have been listed just before their failover.
    fn pending_failovers(
        &self,
        mut staging: Staging,
        shards: &[BrokenShard],
        down: &[SocketAddr],
    ) -> Result<Vec<usize>, RemedyError> {
        let mut pending = Vec::new();
        for (index, shard) in shards.iter().enumerate() {
            if self.has_candidate(shard) && self.staleness(shard).is_none() {
                pending.push(index);
            }
        }
        if pending.is_empty() {
            return Ok(pending);
        }

        // Check which of them fail over without any repair, if their replicas are in sync.
        let histories: Vec<_> = shards.iter().map(ShardHistory::in_sync).collect();
        let cases: Vec<_> = shards.iter().zip(&histories).collect();
        history::stage(&mut staging, &cases, down);
        let (run, _) = staging.run(&[], Seed(0))?;

        pending.retain(|&index| {
            outcome(&staging, &run, &shards[index]).is_some_and(|shard| shard.promoted.is_some())
        });
        Ok(pending)
    }

    fn has_candidate(&self, shard: &BrokenShard) -> bool {
        shard.live.iter().any(|replica| self.can_be_elected(shard, replica))
    }

    /// Returns the repairs in their printed order. The master comes first if there is a reason to
    /// doubt the replicas, such as an election that has not happened.
    fn ordered_repairs(&self, shard: &BrokenShard) -> Vec<ShardRepair> {
        shard.repairs(self.has_candidate(shard) || self.staleness(shard).is_some())
    }

    /// Repairs all shards in one run, and returns a trial for each of `cases`.
    fn try_repairs<'a>(
        &self,
        staging: &Staging,
        cases: &[(&BrokenShard, &'a ShardHistory)],
        seed: Seed,
    ) -> Result<Vec<RepairTrial<'a>>, RemedyError> {
        let mut trials: Vec<_> =
            cases.iter().map(|&(shard, history)| self.choose_repair(shard, history)).collect();
        let actions: Vec<Action> = trials.iter().flat_map(|trial| trial.actions.clone()).collect();
        let (run, world) = staging.run(&actions, seed)?;

        let mut missing_in_broken = 0;
        for (trial, (shard, _)) in trials.iter_mut().zip(cases) {
            let Some(outcome) = outcome(staging, &run, shard) else { continue };
            trial.verdict = trial.judge(staging, outcome, &world);
            missing_in_broken += outcome.keys.missing();
        }
        if trials.iter().any(|trial| trial.verdict == RepairVerdict::Fails) {
            return Ok(trials);
        }

        // Damage that no single repair accounts for counts against all of them.
        let missing_in_all: u32 = run.shards.iter().map(|shard| shard.keys.missing()).sum();
        if !Score::of(&run).is_served || missing_in_all > missing_in_broken {
            for trial in trials.iter_mut().filter(|trial| trial.verdict == RepairVerdict::Works) {
                trial.verdict = RepairVerdict::Fails;
            }
        }
        Ok(trials)
    }

    /// Picks the repair that an operator would in `history`. It counts as failed until it is judged.
    fn choose_repair<'a>(&self, shard: &BrokenShard, history: &'a ShardHistory) -> RepairTrial<'a> {
        let repair = self
            .ordered_repairs(shard)
            .into_iter()
            .find(|repair| history.indicates(shard, *repair))
            .expect("each copy has a repair, and so has the lack of any copy");
        let actions = self.repair(shard, repair).map(|(_, actions)| actions).unwrap_or_default();
        RepairTrial { history, repair, actions, verdict: RepairVerdict::Fails }
    }

    /// Returns the alternative repairs that the operator chooses from, one for each repair that was
    /// tried in `trials`. Returns `None` if none of them works.
    fn repair_step(
        &self,
        shard: &BrokenShard,
        trials: &[&RepairTrial<'_>],
    ) -> Option<Vec<AdviceBranch>> {
        let mut branches = Vec::new();
        for repair in self.ordered_repairs(shard) {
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
            let mut branch = match self.repair(shard, repair) {
                Some((kind, actions)) if works => self.repair_branch(shard, repair, kind, &actions),
                _ => AdviceBranch::new(RemedyKind::Untested, Vec::new()),
            };
            branch.master = Some(shard.master.id);
            branch.case = Some(case_for(shard, repair));
            branch.condition = self.test_for_copy(shard, repair);
            branches.push(branch);
        }
        if branches.iter().all(|branch| branch.way == RemedyKind::Untested) {
            return None;
        }

        // Of two equally recent copies, the operator picks the first, so put tested repairs first.
        branches.shared_sort_by_key(|branch| {
            let is_last_resort = branch.case == Some(BranchCase::NoCopy);
            let is_untested = branch.way == RemedyKind::Untested;
            (is_last_resort, is_untested)
        });
        branches[0].safeguards.push(self.guard_shard(shard));
        Some(branches)
    }

    fn test_for_copy(&self, shard: &BrokenShard, repair: ShardRepair) -> Option<Precondition> {
        if repair == ShardRepair::Adopt {
            return None;
        }
        let node = shard.kept_by(repair)?;
        if !node.is_up {
            return Some(Precondition::HasFiles(node.id));
        }
        Some(Precondition::HasKeys(node.id, self.shell().command(node.address, &argv!["dbsize"])))
    }

    /// Returns the commands of a repair and the keys that it loses, or a request for more input.
    fn repair_branch(
        &self,
        shard: &BrokenShard,
        repair: ShardRepair,
        kind: RemedyKind,
        actions: &[Action],
    ) -> AdviceBranch {
        // CLUSTER SHARDS omits the slots of a shard that is down, so they may have been guessed.
        if repair == ShardRepair::Reassign && !self.views.is_empty() && self.may_hide_owners() {
            return self.ask_for_nodes(RemedyKind::Identify, None, &[]);
        }
        let mut branch = self.branch_of(kind, actions);
        if branch.way == RemedyKind::Identify {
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

/// Returns the situation in which the operator should choose `repair`.
fn case_for(shard: &BrokenShard, repair: ShardRepair) -> BranchCase {
    if repair == ShardRepair::Adopt
        && let Some(claim) = &shard.claim
    {
        return BranchCase::HasNewestCopy(claim.id);
    }
    match shard.kept_by(repair) {
        Some(node) => BranchCase::HasNewestCopy(node.id),
        None => BranchCase::NoCopy,
    }
}

fn outcome<'r>(staging: &Staging, run: &'r Run, shard: &BrokenShard) -> Option<&'r ShardOutcome> {
    if run.failure.is_some() {
        return None;
    }
    let node = staging.node(shard.master.address);
    let index = staging.script.plan.masters.iter().position(|master| master.node == node)?;
    Some(&run.shards[index])
}
