//! Finds the step that ran too early, if an assertion failed because the cluster had not settled.
//!
//! A [`TransientFailure`] only makes a step a suspect. A replay that waits before it has to confirm that.

use std::collections::BTreeSet;

use super::replay::{Replay, ReplayOutcome};
use crate::interpreter::unknown_node_in;
use crate::record::Silence;
use sim_core::{Ids, NodeId, Seed, Time};
use sim_engine::{NodeNo, Observer, RecordPayload, Subscription, WorldRecord};
use sim_node::Notice;
use sim_scenario::plan::Plan;
use sim_scenario::step::{Operation, ProcessAction, Step, StepKind};

/// The maximum number of replays for one failure.
const REPLAYS_MAX: usize = 3;

/// A failure on a node that can be caused by an unfinished sync, handshake or role change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransientFailure {
    /// The replica could not start an election, because its data was too old (§8.2.2).
    NotSynced,
    ManualFailoverExpired,
    ManualFailoverRefused,
    /// A command named a node ID that was not in the table.
    UnknownNode(NodeId),
    /// A write failed with NOREPLICAS.
    TooFewReplicas,
}

impl TransientFailure {
    fn from_error(error: &str) -> Option<TransientFailure> {
        if let Some(id) = unknown_node_in(error) {
            Some(TransientFailure::UnknownNode(id))
        } else if error.starts_with("NOREPLICAS") {
            Some(TransientFailure::TooFewReplicas)
        } else if error.contains("CLUSTER FAILOVER") {
            Some(TransientFailure::ManualFailoverRefused)
        } else {
            None
        }
    }

    /// Returns true if a timer produces this setback, rather than the step that is running.
    fn is_delayed(self) -> bool {
        matches!(self, TransientFailure::NotSynced | TransientFailure::ManualFailoverExpired)
    }
}

#[derive(Debug, Clone, Copy)]
struct FailureOccurrence {
    at: Time,
    node: NodeNo,
    failure: TransientFailure,
}

/// An observer that keeps the latest occurrence of each node's setbacks, in chronological order.
#[derive(Debug, Default)]
pub(crate) struct TransientFailureLog {
    occurrences: Vec<FailureOccurrence>,
    /// The replicas that have scheduled an election against their current master. They were synced,
    /// even if their data becomes too old later.
    candidates: BTreeSet<NodeNo>,
    /// The index and the start time of each step that has run.
    pub(in crate::simulator) step_starts: Vec<(usize, Time)>,
}

impl Observer for TransientFailureLog {
    fn subscription(&self) -> Subscription {
        Subscription { notices: true, errors: true, ..Subscription::default() }
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        let (node, failure) = match record.payload {
            RecordPayload::Notice { node, notice: Notice::Promoted { .. } } => {
                self.occurrences
                    .retain(|earlier| earlier.node != node || !earlier.failure.is_delayed());
                return;
            }
            RecordPayload::Notice { node, notice: Notice::ElectionScheduled { .. } } => {
                self.candidates.insert(node);
                return;
            }
            RecordPayload::Notice { node, notice: Notice::MasterSwitched(_) | Notice::Serving } => {
                self.candidates.remove(&node);
                return;
            }
            RecordPayload::Notice { node, notice: Notice::DataTooOld { .. } }
                if !self.candidates.contains(&node) =>
            {
                (node, TransientFailure::NotSynced)
            }
            RecordPayload::Notice { node, notice: Notice::ManualFailoverExpired(_) } => {
                (node, TransientFailure::ManualFailoverExpired)
            }
            RecordPayload::Reply { node, reply, .. } => {
                let Some(failure) = reply.error().and_then(TransientFailure::from_error) else {
                    return;
                };
                (node, failure)
            }
            _ => return,
        };
        self.occurrences.retain(|earlier| (earlier.node, earlier.failure) != (node, failure));
        self.occurrences.push(FailureOccurrence { at: record.at, node, failure });
    }
}

/// A step that may have led to a node's setback by running too early.
#[derive(Debug, Clone, Copy)]
pub struct EarlyStep {
    /// The position in the plan's steps.
    pub index: usize,
    pub node: NodeNo,
    pub failure: TransientFailure,
}

impl EarlyStep {
    /// Returns the steps that are worth a replay, starting with those of the latest setback.
    pub(crate) fn candidates(plan: &Plan, failure_log: &TransientFailureLog) -> Vec<EarlyStep> {
        let mut suspects: Vec<EarlyStep> = Vec::new();
        for &FailureOccurrence { at, node, failure } in failure_log.occurrences.iter().rev() {
            let steps = failure_log.step_starts.iter().rev();
            for &(index, _) in steps.skip_while(|&&(_, started_at)| started_at >= at) {
                let step = &plan.steps[index];
                if failure.is_delayed() && !may_start_failover(&step.step) {
                    continue;
                }

                // A step with a fixed time cannot be postponed.
                if step.at.is_none() && suspects.iter().all(|other| other.index != index) {
                    suspects.push(EarlyStep { index, node, failure });
                }
                if suspects.len() == REPLAYS_MAX {
                    return suspects;
                }
                if !failure.is_delayed() {
                    break;
                }
            }
        }
        suspects
    }

    /// Returns true if the script gets past the step `assertion` with a wait before the early step.
    pub fn is_fixed_by_waiting(&self, plan: &Plan, seed: Seed, assertion: usize) -> bool {
        let (_, results) = Replay::new(plan, seed, assertion, &[self.index]).run(&mut Silence);
        results.get(&assertion).is_some_and(|result| result.outcome == ReplayOutcome::Succeeded)
    }
}

fn may_start_failover(step: &Step) -> bool {
    use Operation::{Failover, ReplacePods, Restart, Stop, Upgrade};
    match step.kind() {
        StepKind::Fault => !matches!(step, Step::Process(ProcessAction::Resume, _)),
        kind => {
            matches!(kind, StepKind::Operation(Failover | ReplacePods | Restart | Stop | Upgrade))
        }
    }
}
