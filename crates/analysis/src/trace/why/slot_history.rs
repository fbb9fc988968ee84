//! Traces the ownership of one slot: the claims on it, and the views of the nodes that disagree.

use crate::trace::why::Explainer;
use crate::trace::why::views::ViewEvidence;
use crate::trace::{EventKind, TraceEvent};
use sim_core::{NodeIx, Slot};
use sim_engine::{NodeNo, NodeView, View};
use sim_node::{AdminCommand, NodeRole, Notice};

/// The maximum number of changes that are shown. The latest ones are kept.
const ROWS_MAX: usize = 8;

impl Explainer<'_> {
    /// Describes `slot` as `observers` and its claimants see it just before event `end`.
    pub(super) fn slot_history(
        &self,
        slot: Slot,
        observers: &[NodeNo],
        end: usize,
    ) -> ViewEvidence {
        let begin = self.annotations.first_action.min(end);
        let mut view = self.view_before(begin);
        let mut evidence = ViewEvidence::default();

        // A view is only consistent between simulation events.
        for batch in
            self.trace.events[begin..end].chunk_by(|a, b| a.event == b.event && a.at == b.at)
        {
            for event in batch {
                event.kind.apply_except_reports(&mut view);
            }
            for event in batch {
                if let Some(text) = self.slot_change(&view, event, slot, observers) {
                    evidence.add_row(event, text);
                }
            }
        }
        let excess_rows = evidence.rows.len().saturating_sub(ROWS_MAX);
        evidence.rows.drain(..excess_rows);

        for &observer in observers {
            if !claims(view.node(observer), slot) {
                evidence.notes.push(self.listed_owner(&view, observer, slot));
            }
        }
        evidence.notes.extend(self.claims_on(&view, slot, observers));
        evidence
    }

    /// Describes an event if it changes a claim on `slot`, or an observer's view of the slot.
    fn slot_change(
        &self,
        view: &View,
        event: &TraceEvent,
        slot: Slot,
        observers: &[NodeNo],
    ) -> Option<String> {
        let EventKind::Notice(node, notice) = event.kind else { return None };
        let name = self.names.name(node);
        if notice == Notice::AdminCommandSucceeded(AdminCommand::Import(slot)) {
            return Some(format!("{name} marks slot {slot} as importing"));
        }

        let Notice::Slots { first, last, from, to } = notice else { return None };
        let node_view = view.node(node);
        let own_id = Some(node_view.id()?);
        let is_relevant = observers.contains(&node) || from == own_id || to == own_id;
        if !is_relevant || !(first..=last).contains(&slot) {
            return None;
        }

        let mut text = match to {
            None => format!("{name} unassigns slot {slot}"),
            Some(_) if to == own_id => {
                format!("{name} claims slot {slot} with config epoch {}", node_view.config_epoch())
            }
            Some(owner) => format!(
                "{name} assigns slot {slot} to {} (config epoch {})",
                self.name_of(owner),
                node_view.config_epoch_of(owner)
            ),
        };
        if event.is_loaded_state {
            text += " as it starts";
        } else if let Some(sender) = event.sender {
            text += &format!(", on a message from {}", self.names.name(sender));
        }
        Some(text)
    }

    /// Describes the owner of `slot` in the view of `observer`, and whether that owner disagrees.
    fn listed_owner(&self, view: &View, observer: NodeNo, slot: Slot) -> String {
        let name = self.names.name(observer);
        let node_view = view.node(observer);
        let Some(owner) = node_view.slots().owner(slot) else {
            return format!("{name} lists no owner for slot {slot}");
        };
        let owner_name = self.name_of(owner);
        let Some(owner_node) = view.named(owner) else {
            return format!("{name} assigns slot {slot} to a former ID of {owner_name}");
        };

        let mut note = format!(
            "{name} assigns slot {slot} to {owner_name} (config epoch {})",
            node_view.config_epoch_of(owner)
        );
        let owner_view = view.node(owner_node);
        if claims(owner_view, slot) {
            return note;
        }
        if owner_view.role() != NodeRole::Master {
            note += ", which has become a replica";
        } else if let Some(other) = owner_view.slots().owner(slot) {
            note += &format!(", which assigns it to {}", self.name_of(other));
        } else {
            note += ", which lists no owner for it";
        }
        note
    }

    /// Returns a note for each node that claims `slot`.
    fn claims_on(&self, view: &View, slot: Slot, observers: &[NodeNo]) -> Vec<String> {
        let mut notes = Vec::new();
        for (claimant, node_view) in view.nodes().filter(|(_, node_view)| claims(node_view, slot)) {
            let name = self.names.name(claimant);
            let epoch = node_view.config_epoch();
            if !node_view.is_responsive() {
                notes.push(format!(
                    "{name} claimed slot {slot} with config epoch {epoch}, but is down and cannot \
                     announce it"
                ));
                continue;
            }

            let mut note = format!("{name} claims slot {slot} with config epoch {epoch}");
            for &observer in observers.iter().filter(|&&observer| observer != claimant) {
                if let Some(uncertainty) =
                    node_view.id().and_then(|id| describe_uncertainty(view.node(observer), id))
                {
                    note += &format!("; {} {uncertainty}", self.names.name(observer));
                }
            }
            notes.push(note);
        }

        if notes.is_empty() {
            notes.push(format!("no node claims slot {slot}"));
        }
        notes
    }
}

fn claims(view: &NodeView, slot: Slot) -> bool {
    view.id().is_some() && view.slots().owner(slot) == view.id()
}

/// Describes how `observer` sees a claimant, unless it sees a healthy peer.
fn describe_uncertainty(observer: &NodeView, claimant: NodeIx) -> Option<&'static str> {
    if !observer.knows(claimant) {
        Some("does not know that node")
    } else if observer.marks_failed(claimant) {
        Some("has marked that node as FAIL")
    } else if observer.suspects(claimant) {
        Some("flags that node as PFAIL")
    } else {
        None
    }
}
