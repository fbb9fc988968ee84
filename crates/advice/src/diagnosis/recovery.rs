//! Tests the repairs of broken shards. The advice is to put the most recent copy into service, so
//! each history is run with the repair that an operator would pick in it.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use rayon::prelude::*;

use crate::diagnosis::history::{self, ShardHistory};
use crate::diagnosis::shards::{BrokenShard, MasterSymptom, ShardRepair};
use crate::diagnosis::staging::{CopyState, Staging};
use crate::diagnosis::{
    AdviceBranch, BranchCase, Diagnosis, KeyLoss, Precondition, RemedyError, RemedyKind,
};
use crate::remedy::{Action, Score};
use crate::trial::{Run, ShardOutcome};
use sim_scenario::argv;
use sim_store::rng::Seed;

/// The tested advice for all broken shards.
#[derive(Debug)]
pub(super) struct ShardRecovery {
    /// The steps for each shard.
    pub(super) steps: Vec<Vec<Vec<AdviceBranch>>>,
    pub(super) histories: Vec<&'static str>,
}

/// The result of one history of one shard.
struct RepairTrial<'a> {
    history: &'a ShardHistory,
    repair: ShardRepair,
    verdict: RepairVerdict,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RepairVerdict {
    /// The shard failed over before the repair, so the history does not explain the listings.
    NotReproduced,
    Works,
    Fails,
}

impl Diagnosis {
    pub(super) fn recover(&self, shards: &[BrokenShard]) -> Result<ShardRecovery, RemedyError> {
        let ancestor = self.ancestor(shards);
        let down = ancestor.nodes.iter().filter(|node| !node.is_up);
        let down: Vec<SocketAddr> = down.map(|node| node.address).collect();
        let involved: Vec<SocketAddr> = down.iter().copied().chain(self.entry_point()).collect();
        let base = self.stage(ancestor, &involved)?;

        // Each run has one history of every shard, so more shards do not need more runs.
        let histories: Vec<_> = shards.iter().map(|shard| self.histories(shard)).collect();
        let count = histories.iter().map(Vec::len).max().unwrap_or(0);
        let runs = (0..count).into_par_iter().map(|number| {
            let chosen = histories.iter().map(|all| &all[number % all.len()]);
            let cases: Vec<_> = shards.iter().zip(chosen).collect();
            let mut staging = base.clone();
            history::stage(&mut staging, &cases, &down);
            self.try_repairs(&staging, &cases, Seed(number as u64))
        });
        let runs: Vec<Vec<RepairTrial<'_>>> = runs.collect::<Result<_, _>>()?;

        let mut steps = Vec::new();
        let mut names = BTreeSet::new();
        let pending = self.pending_failovers(base, shards, &down)?;
        for (at, shard) in shards.iter().enumerate() {
            let trials: Vec<&RepairTrial<'_>> = runs.iter().map(|run| &run[at]).collect();
            for trial in trials.iter().filter(|it| it.verdict == RepairVerdict::Works) {
                names.extend(trial.history.names());
            }
            let mut own = Vec::new();
            if pending.contains(&at) {
                let wait = AdviceBranch::new(RemedyKind::Wait, Vec::new());
                own.push(vec![AdviceBranch { master: Some(shard.master.id), ..wait }]);
            }
            own.extend(self.repair_step(shard, &trials));
            steps.push(own);
        }
        Ok(ShardRecovery { steps, histories: names.into_iter().collect() })
    }

    /// Returns the indices of the shards that may have been listed just before their failover.
    fn pending_failovers(
        &self,
        mut staging: Staging,
        shards: &[BrokenShard],
        down: &[SocketAddr],
    ) -> Result<Vec<usize>, RemedyError> {
        let mut pending: Vec<usize> = (0..shards.len()).collect();
        pending
            .retain(|&at| self.has_candidate(&shards[at]) && self.staleness(&shards[at]).is_none());
        if pending.is_empty() {
            return Ok(pending);
        }

        let histories: Vec<_> = shards.iter().map(ShardHistory::in_sync).collect();
        history::stage(&mut staging, &shards.iter().zip(&histories).collect::<Vec<_>>(), down);
        let (run, _) = staging.run(&[], Seed(0))?;
        pending.retain(|&at| {
            outcome(&staging, &run, &shards[at]).is_some_and(|it| it.promoted.is_some())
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

    fn try_repairs<'a>(
        &self,
        staging: &Staging,
        cases: &[(&BrokenShard, &'a ShardHistory)],
        seed: Seed,
    ) -> Result<Vec<RepairTrial<'a>>, RemedyError> {
        let mut trials = Vec::new();
        let mut actions: Vec<Vec<Action>> = Vec::new();
        for &(shard, history) in cases {
            let repair =
                self.ordered_repairs(shard).into_iter().find(|it| history.indicates(shard, *it));
            let repair = repair.expect("each copy has a repair, and so has the lack of any copy");
            actions.push(self.repair(shard, repair).map(|it| it.1).unwrap_or_default());
            trials.push(RepairTrial { history, repair, verdict: RepairVerdict::Fails });
        }

        let (run, world) = staging.run(&actions.concat(), seed)?;
        // A node that was unreachable during FORGET brings back a harmless entry without slots.
        let has_worked = |action: &Action| {
            matches!(action, Action::ForgetEverywhere { .. }) || action.has_worked(&world)
        };
        for ((trial, (shard, _)), actions) in trials.iter_mut().zip(cases).zip(&actions) {
            let Some(outcome) = outcome(staging, &run, shard) else { continue };
            let unavoidable = match trial.history.newest() {
                CopyState::Current => 0,
                CopyState::Stale => 1,
                CopyState::Empty => outcome.keys.written,
            };
            if outcome.successors.first().is_some_and(|(at, _)| *at < staging.since_fault) {
                trial.verdict = RepairVerdict::NotReproduced;
            } else if !actions.is_empty()
                && actions.iter().all(has_worked)
                && outcome.keys.missing() <= unavoidable
            {
                trial.verdict = RepairVerdict::Works;
            }
        }

        // Damage that no single repair accounts for counts against all of them.
        let broken = cases.iter().filter_map(|(shard, _)| outcome(staging, &run, shard));
        let missing_in_broken: u32 = broken.map(|it| it.keys.missing()).sum();
        let missing: u32 = run.shards.iter().map(|it| it.keys.missing()).sum();
        let has_culprit = trials.iter().any(|it| it.verdict == RepairVerdict::Fails);
        if !has_culprit && (!Score::of(&run).is_served || missing > missing_in_broken) {
            for trial in trials.iter_mut().filter(|it| it.verdict == RepairVerdict::Works) {
                trial.verdict = RepairVerdict::Fails;
            }
        }
        Ok(trials)
    }

    /// Returns a branch for each repair that some history calls for, or `None` if none works.
    fn repair_step(
        &self,
        shard: &BrokenShard,
        trials: &[&RepairTrial<'_>],
    ) -> Option<Vec<AdviceBranch>> {
        let mut branches = Vec::new();
        for repair in self.ordered_repairs(shard) {
            let own = trials.iter().filter(|it| it.repair == repair);
            let verdicts: Vec<RepairVerdict> = own.map(|it| it.verdict).collect();
            if verdicts.is_empty() {
                continue;
            }
            let works = verdicts.contains(&RepairVerdict::Works)
                && !verdicts.contains(&RepairVerdict::Fails);
            let mut branch = match self.repair(shard, repair) {
                Some((way, actions)) if works => self.repair_branch(shard, repair, way, &actions),
                _ => AdviceBranch::new(RemedyKind::Untested, Vec::new()),
            };
            branch.master = Some(shard.master.id);
            branch.case = Some(match (shard.kept_by(repair), &shard.claim) {
                (_, Some(claim)) if repair == ShardRepair::Adopt => {
                    BranchCase::HasNewestCopy(claim.id)
                }
                (Some(node), _) => BranchCase::HasNewestCopy(node.id),
                (None, _) => BranchCase::NoCopy,
            });
            branch.condition = self.test_for_copy(shard, repair);
            branches.push(branch);
        }

        if branches.iter().all(|branch| branch.way == RemedyKind::Untested) {
            return None;
        }
        // Of two equally recent copies, the operator picks the first.
        branches.sort_by_key(|it| {
            (it.case == Some(BranchCase::NoCopy), it.way == RemedyKind::Untested)
        });
        branches[0].safeguards.push(self.guard_shard(shard));
        Some(branches)
    }

    fn test_for_copy(&self, shard: &BrokenShard, repair: ShardRepair) -> Option<Precondition> {
        let node = shard.kept_by(repair).filter(|_| repair != ShardRepair::Adopt)?;
        if !node.is_up {
            return Some(Precondition::HasFiles(node.id));
        }
        Some(Precondition::HasKeys(node.id, self.shell().command(node.address, &argv!["dbsize"])))
    }

    fn repair_branch(
        &self,
        shard: &BrokenShard,
        repair: ShardRepair,
        way: RemedyKind,
        actions: &[Action],
    ) -> AdviceBranch {
        // CLUSTER SHARDS omits the slots of a shard that is down, so they may have been guessed.
        if repair == ShardRepair::Reassign && !self.views.is_empty() && self.may_hide_owners() {
            return self.ask_for_nodes(RemedyKind::Identify, None, &[]);
        }
        let mut branch = self.branch_of(way, actions);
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

fn outcome<'r>(staging: &Staging, run: &'r Run, shard: &BrokenShard) -> Option<&'r ShardOutcome> {
    let node = staging.node(shard.master.address);
    let at = staging.script.plan.masters.iter().position(|master| master.node == node)?;
    run.failure.is_none().then(|| &run.shards[at])
}
