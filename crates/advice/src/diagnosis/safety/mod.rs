//! Decides whether a step may be printed.
//!
//! Each action declares its [hazards]. The input rules a hazard out, shows it, or leaves it to a
//! [check](guards). A step with a hazard that the input shows is withheld.
//!
//! *Architecture invariant:* an action only becomes a printed command through [`ApprovedStep`], which
//! only [`SafetyReview::approve`] creates.

mod copies;
mod guards;
mod hazards;
mod restarts;

pub(super) use copies::has_only_copy;
pub(crate) use restarts::KeyLossEvidence;

use crate::diagnosis::shards::BrokenShard;
use crate::diagnosis::{AdviceBranch, Diagnosis, Problem, RemedyKind, Safeguard};
use crate::remedy::{Action, AssumedValue, CommandFormatter};
use hazards::Hazard;
use sim_scenario::listing::ListedNode;

/// The setting that keeps a replica from starting an election. CLUSTER FAILOVER ignores it.
pub(super) const NO_FAILOVER: &str = "cluster-replica-no-failover";

/// The state against which the next step of a plan is judged.
pub(super) struct SafetyReview<'a> {
    input: &'a Diagnosis,
    /// The cluster after the earlier steps. A node whose role they changed has no INFO.
    layout: &'a Diagnosis,
    earlier_actions: &'a [Action],
    /// The shards for which the operator chooses a copy.
    broken_shards: &'a [BrokenShard],
    /// The replicas that replace an empty master before it can reach them.
    successors: &'a [&'a ListedNode],
    /// The replicas that an election could promote.
    candidates: Vec<&'a ListedNode>,
    formatter: CommandFormatter,
}

/// The error for a step that the input shows to be harmful, or whose harm no check can rule out.
#[derive(Debug, Default)]
pub(super) struct UnsafeStep {
    /// The tests that the input fails.
    pub(super) failed_checks: Vec<Safeguard>,
}

impl UnsafeStep {
    /// Returns the advice that takes the place of the step.
    pub(super) fn branch(&self) -> AdviceBranch {
        let safeguards = self.failed_checks.clone();
        AdviceBranch { safeguards, ..AdviceBranch::new(RemedyKind::Untested, Vec::new()) }
    }
}

/// Actions whose hazards are all covered.
#[derive(Debug)]
pub(super) struct ApprovedStep {
    actions: Vec<Action>,
    branch: AdviceBranch,
}

impl ApprovedStep {
    pub(super) fn actions(&self) -> &[Action] {
        &self.actions
    }

    /// Returns the commands with their safeguards, or a request for the node IDs that they need.
    pub(super) fn branch(&self) -> &AdviceBranch {
        &self.branch
    }
}

impl<'a> SafetyReview<'a> {
    /// Starts the review of a plan's first step.
    pub(super) fn new(input: &'a Diagnosis) -> Self {
        SafetyReview {
            input,
            layout: input,
            earlier_actions: &[],
            broken_shards: &[],
            successors: &[],
            candidates: input.election_candidates(),
            formatter: input.command_formatter(),
        }
    }

    pub(super) fn with_earlier_actions(
        self,
        earlier_actions: &'a [Action],
        layout: &'a Diagnosis,
    ) -> Self {
        SafetyReview { layout, earlier_actions, ..self }
    }

    pub(super) fn with_broken_shards(self, broken_shards: &'a [BrokenShard]) -> Self {
        SafetyReview { broken_shards, ..self }
    }

    pub(super) fn with_successors(mut self, successors: &'a [&'a ListedNode]) -> Self {
        self.candidates.retain(|replica| !successors.contains(replica));
        // An empty master becomes a replica, and must not be elected before it has synced.
        self.candidates.extend(successors.iter().filter_map(|node| self.input.master_of(node)));
        SafetyReview { successors, ..self }
    }

    pub(super) fn approve(
        &self,
        kind: RemedyKind,
        actions: Vec<Action>,
    ) -> Result<ApprovedStep, UnsafeStep> {
        let mut branch = AdviceBranch::new(kind, Vec::new());
        branch.safeguards =
            self.safeguards_for_all(actions.iter().flat_map(|action| self.hazards(action)))?;

        for action in &actions {
            match action.commands(&self.formatter) {
                Ok(commands) => branch.commands.extend(commands),
                Err(AssumedValue) => {
                    branch =
                        self.input.request_cluster_nodes(RemedyKind::CollectNodeIds, None, &[]);
                    break;
                }
            }
            if let Action::Start(nodes) = action {
                branch.starts.extend(self.input.matching_ids(|node| nodes.contains(&node.address)));
            }
        }
        Ok(ApprovedStep { actions, branch })
    }

    /// Returns the action that prevents elections, as the safeguard against them prints it.
    pub(super) fn block_elections(&self) -> Action {
        let on = self.candidates.iter().map(|replica| replica.address).collect();
        Action::ConfigSet { on, name: NO_FAILOVER, value: "yes".to_owned() }
    }

    /// Returns one safeguard for each kind of test that `hazards` need.
    fn safeguards_for_all(
        &self,
        hazards: impl IntoIterator<Item = Hazard>,
    ) -> Result<Vec<Safeguard>, UnsafeStep> {
        let mut covered = Vec::new();
        let mut guards = Vec::new();
        for hazard in hazards {
            if !covered.contains(&hazard) {
                guards.extend(self.safeguards_for(&hazard)?);
                covered.push(hazard);
            }
        }
        let failed_checks = Safeguard::merge(guards.iter().filter(|guard| guard.has_failed));
        if failed_checks.is_empty() {
            Ok(Safeguard::merge(&guards))
        } else {
            Err(UnsafeStep { failed_checks })
        }
    }
}

impl Diagnosis {
    /// Returns the safeguards for a repair that needs no command, such as that of a network link.
    pub(crate) fn safeguards_of_manual_repair(&self, problem: &Problem) -> Vec<Safeguard> {
        let hazards = match problem {
            Problem::Unreachable(_) | Problem::BrokenBusLink { .. } => Hazard::of_reconnection(),
            Problem::LinkDown(replicas) => vec![Hazard::Resync(replicas.clone())],
            _ => return Vec::new(),
        };
        SafetyReview::new(self)
            .safeguards_for_all(hazards)
            .unwrap_or_else(|step| step.failed_checks)
    }
}
