//! Explains invariant violations.
//!
//! A violation is a decision of a node, a lost write, or a state that outlasts its deadline.

use crate::trace::EventKind;
use crate::trace::formatter::describe_loss;
use crate::trace::why::no_failover::Blocker;
use crate::trace::why::views::ViewEvidence;
use crate::trace::why::{Answer, ChainStep, Explainer, UNKNOWN_CAUSE};
use sim_core::EventId;
use sim_engine::{Invariant, NodeNo, Violation, WriteLossCause, WriteLossEvent};
use sim_node::Notice;
use sim_scenario::durations::offset;

impl Explainer<'_> {
    /// Explains a violation by the writes that were lost, by the decisions that caused it, or else
    /// as a state that lasted too long.
    pub(super) fn explain_violation(&self, violation: &Violation) -> Answer {
        let mut claim = violation.kind.message().to_owned();
        if !violation.nodes.is_empty() {
            claim += &format!(" ({})", self.names.list_all(&violation.nodes, "and"));
        }
        claim += &format!(", which violates {}", violation.invariant);

        let decisions = self.violating_decisions(violation);
        let evidence = self.view_evidence(violation);
        let mut answer = if let Some(loss) = self.violating_loss(violation) {
            self.explain_loss_violation(claim, loss)
        } else if decisions.is_empty() && evidence.is_none() {
            self.explain_persistent_state(claim, violation)
        } else {
            self.answer(claim, &decisions)
        };

        if let Some(evidence) = evidence {
            self.add_evidence(&mut answer, evidence, violation);
        } else if answer.chain.is_empty() && !answer.notes.iter().any(|note| note == UNKNOWN_CAUSE)
        {
            answer.notes.push(UNKNOWN_CAUSE.to_owned());
        }

        // End the chain at the time of the violation, which may have no row: many decisions are not
        // shown, and a missed deadline is not an event.
        if answer.chain.last().is_none_or(|last| last.until < violation.at) {
            let text = format!("the check fails: {}", violation.kind.message());
            // Link this step to the previous one only if a decision is known to have caused it.
            let mut causes = Vec::new();
            if !decisions.is_empty() {
                causes.extend(answer.chain.len().checked_sub(1));
            }
            answer.chain.push(ChainStep { at: violation.at, until: violation.at, text, causes });
        }
        Answer { reason: None, from: Some(violation.at), is_instant: true, ..answer }
    }

    /// Adds the facts from the nodes' views to an answer, with the events that led to them.
    fn add_evidence(&self, answer: &mut Answer, evidence: ViewEvidence, violation: &Violation) {
        answer.notes.extend(evidence.notes);
        if answer.chain.is_empty() {
            answer.chain = evidence.rows;
        }
        if answer.chain.is_empty() {
            answer.chain = self.explain_persistent_state(answer.claim.clone(), violation).chain;
        }
        if answer.chain.iter().all(|step| step.at >= violation.at) {
            answer.notes.push("the earlier events that led to this are unknown".to_owned());
        }
    }

    /// Returns the decisions that the nodes involved made in the event that was found at fault.
    fn violating_decisions(&self, violation: &Violation) -> Vec<usize> {
        let mut decisions = Vec::new();
        for (index, event) in self.trace.events.iter().enumerate() {
            let is_violating_event = if violation.event == EventId::EXTERNAL {
                matches!(event.kind, EventKind::Notice(_, Notice::Promoted { .. }))
            } else {
                event.event == violation.event
            };
            let is_involved = event.kind.node().is_none_or(|node| violation.nodes.contains(&node));
            if event.at == violation.at && is_violating_event && is_involved {
                decisions.push(index);
            }
        }
        decisions
    }

    /// Returns the event of the write audit that a violation reports, if it reports one.
    fn violating_loss(&self, violation: &Violation) -> Option<WriteLossEvent> {
        if violation.invariant.property() != Some(Invariant::Durability)
            && violation.invariant != Invariant::Durability
        {
            return None;
        }
        let events = self.trace.workloads.iter().flat_map(|summary| &summary.events);
        events.copied().find(|event| event.lost > 0 && event.at == violation.at)
    }

    fn explain_loss_violation(&self, claim: String, loss: WriteLossEvent) -> Answer {
        let mut answer = self.answer(claim, &self.loss_events(loss.cause, loss.at));
        if matches!(loss.cause, WriteLossCause::Unknown(_)) {
            answer.notes.push(UNKNOWN_CAUSE.to_owned());
            return answer;
        }

        let text = format!("a write is lost: {}", describe_loss(&self.names, loss.cause, "it"));
        let causes = Vec::from_iter(answer.chain.len().checked_sub(1));
        answer.notes.extend(self.notes_on_copies(loss));
        answer.chain.push(ChainStep { at: loss.at, until: loss.at, text, causes });
        answer
    }

    /// Explains a state by the obstacle that kept it from ending, or by the decisions that set it.
    fn explain_persistent_state(&self, claim: String, violation: &Violation) -> Answer {
        let end = self.events_until(violation.at);
        if let Some((missing_step, blocker)) = self.missing_step(violation, end) {
            let mut answer = self.answer_from_blocker(missing_step, blocker);
            if let Some(because) = &answer.reason {
                answer.notes.push(format!("{}, because {because}", answer.claim));
            }
            answer.notes.extend(self.late_promotion(violation, end));
            return Answer { claim, ..answer };
        }

        // No obstacle is known, so show each node's last change to the state.
        let mut decisions = Vec::new();
        for &node in &violation.nodes {
            let mut earlier = self.notices_of(node, end);
            let last_change =
                earlier.rfind(|&(_, notice)| self.sets_state(violation, node, notice));
            decisions.extend(last_change.map(|(index, _)| index));
        }
        let mut answer = self.answer(claim, &decisions);
        let note = if answer.chain.is_empty() {
            UNKNOWN_CAUSE
        } else {
            "the cause is unknown; the events below only lead to the last change on these nodes"
        };
        answer.notes.push(note.to_owned());
        answer
    }

    /// Returns a note if a replica that missed the deadline at event `end` takes over later.
    fn late_promotion(&self, violation: &Violation, end: usize) -> Option<String> {
        if violation.invariant != Invariant::FailoverCompletes {
            return None;
        }
        let replica = *violation.nodes.first()?;
        let promotion = self.trace.events[end..].iter().find(
            |event| matches!(event.kind, EventKind::Notice(node, Notice::Promoted { .. }) if node == replica),
        )?;
        let at = offset(promotion.at, self.time_origin);
        Some(format!("{} does take over after the deadline, at {at}", self.names.name(replica)))
    }

    /// Returns the protocol step that should have happened before event `end`, and its obstacle.
    fn missing_step(&self, violation: &Violation, end: usize) -> Option<(String, Blocker)> {
        match (violation.invariant, violation.nodes.as_slice()) {
            (Invariant::FailoverCompletes, &[replica]) => {
                let step = format!("{} does not take over", self.names.name(replica));
                Some((step, self.current_obstacle(replica, end)?))
            }
            (Invariant::FailureDetection, &[.., observer]) => {
                let mut decisions = self.notices_of(observer, end);
                let last =
                    decisions.rfind(|&(_, notice)| self.sets_state(violation, observer, notice))?;
                let (index, Notice::AddressLost { peer, .. }) = last else { return None };
                let step =
                    format!("{} no longer pings {}", self.names.name(observer), self.name_of(peer));
                let because = "another node ID replied at that address".to_owned();
                Some((step, Blocker::new(because, vec![index])))
            }
            _ => None,
        }
    }

    /// Returns true if a notice of `node` changes the state that the violated invariant examines.
    fn sets_state(&self, violation: &Violation, node: NodeNo, notice: Notice) -> bool {
        use Invariant::{FailIsCleared, FailureDetection, UniqueConfigEpochs};

        let is_involved =
            |id| self.trace.node(id).is_some_and(|peer| violation.nodes.contains(&peer));
        match (violation.invariant, notice) {
            (
                FailureDetection | FailIsCleared,
                Notice::Pfail { peer: about, .. }
                | Notice::Fail { peer: about, .. }
                | Notice::AddressLost { peer: about, .. },
            ) => {
                // The peer is listed before the observer, unless its ID no longer exists.
                let is_observer = violation.nodes.last() == Some(&node);
                let is_vanished_id =
                    violation.nodes.len() == 1 && matches!(notice, Notice::AddressLost { .. });
                is_observer && (is_involved(about) || is_vanished_id)
            }
            (UniqueConfigEpochs, Notice::ConfigEpoch { node: of, .. }) => {
                self.trace.node(of) == Some(node)
            }
            (FailureDetection | FailIsCleared | UniqueConfigEpochs, _) => false,
            (Invariant::ClusterStateRecovers, _) => matches!(notice, Notice::State { .. }),
            (Invariant::Convergence, Notice::MasterLink { up: false }) => true,
            (_, Notice::Role { node: of, .. }) => is_involved(of),
            (
                _,
                Notice::Slots { .. } | Notice::Promoted { .. } | Notice::ManualFailoverExpired(_),
            ) => true,
            _ => false,
        }
    }
}
