//! Decides whether a step may be printed.
//!
//! Each action declares its [hazards]. Each hazard must be ruled out by the input or get a
//! [safeguard](guards).
//!
//! *Architecture invariant:* an action only becomes a printed command through [`ApprovedStep`], which
//! only [`SafetyReview::approve`] creates.

mod guards;
mod hazards;

use crate::diagnosis::shards::BrokenShard;
use crate::diagnosis::{AdviceBranch, Diagnosis, Problem, RemedyKind, Safeguard};
use crate::remedy::{Action, Assumed, Shell};
use hazards::Hazard;
use sim_scenario::listing::ListedNode;

/// The setting that keeps a replica from starting an election. CLUSTER FAILOVER ignores it.
pub(super) const NO_FAILOVER: &str = "cluster-replica-no-failover";

/// The state against which the next step of a plan is judged.
pub(super) struct SafetyReview<'a> {
    input: &'a Diagnosis,
    /// The cluster after the earlier steps. A node whose role they changed has no INFO.
    layout: &'a Diagnosis,
    earlier: &'a [Action],
    /// The shards for which the operator chooses a copy.
    broken: &'a [BrokenShard],
    /// The replicas that an election could promote.
    candidates: Vec<&'a ListedNode>,
    shell: Shell,
}

/// The error for a step that the input shows to be harmful, or whose harm no check can rule out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct UnsafeStep;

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
            earlier: &[],
            broken: &[],
            candidates: input.election_candidates(),
            shell: input.shell(),
        }
    }

    pub(super) fn after(self, earlier: &'a [Action], layout: &'a Diagnosis) -> Self {
        SafetyReview { layout, earlier, ..self }
    }

    pub(super) fn repairing(self, broken: &'a [BrokenShard]) -> Self {
        SafetyReview { broken, ..self }
    }

    pub(super) fn approve(
        &self,
        kind: RemedyKind,
        actions: Vec<Action>,
    ) -> Result<ApprovedStep, UnsafeStep> {
        let mut branch = AdviceBranch::new(kind, Vec::new());
        branch.safeguards =
            self.cover_all(actions.iter().flat_map(|action| self.hazards(action)))?;

        for action in &actions {
            match action.commands(&self.shell) {
                Ok(commands) => branch.commands.extend(commands),
                Err(Assumed) => {
                    branch = self.input.ask_for_nodes(RemedyKind::Identify, None, &[]);
                    break;
                }
            }
            if let Action::Start(nodes) = action {
                branch.starts.extend(self.input.ids(|node| nodes.contains(&node.address)));
            }
        }
        Ok(ApprovedStep { actions, branch })
    }

    /// Returns the action that prevents elections, as the safeguard against them prints it.
    pub(super) fn hold_elections(&self) -> Action {
        let on = self.candidates.iter().map(|replica| replica.address).collect();
        Action::ConfigSet { on, name: NO_FAILOVER, value: "yes".to_owned() }
    }

    /// Returns one safeguard for each kind of test that `hazards` need.
    fn cover_all(
        &self,
        hazards: impl IntoIterator<Item = Hazard>,
    ) -> Result<Vec<Safeguard>, UnsafeStep> {
        let mut covered = Vec::new();
        let mut guards = Vec::new();
        for hazard in hazards {
            if !covered.contains(&hazard) {
                guards.extend(self.cover(&hazard)?);
                covered.push(hazard);
            }
        }
        Ok(Safeguard::merge(&guards))
    }
}

impl Diagnosis {
    /// Returns the safeguards for a repair that needs no command, such as that of a network link.
    pub(crate) fn safeguards_of_manual_repair(&self, problem: &Problem) -> Vec<Safeguard> {
        let hazards = match problem {
            Problem::Unreachable(_) | Problem::CutLink { .. } => Hazard::of_reconnection(),
            Problem::LinkDown(replicas) => vec![Hazard::Resync(replicas.clone())],
            _ => return Vec::new(),
        };
        SafetyReview::new(self).cover_all(hazards).expect("these hazards always have a check")
    }
}
