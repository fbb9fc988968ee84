//! Interprets the counters of CLUSTER INFO, reply by reply.

use crate::diagnosis::Symptom;
use sim_core::SLOTS;
use sim_scenario::listing::{Evidence, EvidenceKind};

/// Returns the symptoms in all replies, each with the fields that show it.
pub(super) fn symptoms(evidences: &[Evidence]) -> Vec<(Symptom, String)> {
    let fields = Vec::from_iter(
        evidences.iter().filter(|evidence| field_position(&evidence.kind).is_some()),
    );
    // Servers print the fields in a fixed order, so a step back starts another reply.
    let replies = fields
        .chunk_by(|previous, next| field_position(&previous.kind) < field_position(&next.kind));
    replies.flat_map(reply_symptoms).collect()
}

/// Returns the place of a field in a reply, or `None` for any other signal.
pub(super) fn field_position(kind: &EvidenceKind) -> Option<u8> {
    match kind {
        EvidenceKind::ClusterUp | EvidenceKind::ClusterDown => Some(0),
        EvidenceKind::AssignedSlots(_) => Some(1),
        EvidenceKind::SuspectedSlots => Some(2),
        EvidenceKind::FailedSlots => Some(3),
        EvidenceKind::KnownNodes(_) => Some(4),
        EvidenceKind::SlotOwners(_) => Some(5),
        EvidenceKind::MessagesSent(_) => Some(6),
        EvidenceKind::MessagesReceived(_) => Some(7),
        _ => None,
    }
}

/// Returns the symptoms in one CLUSTER INFO reply, each with the line that shows it.
fn reply_symptoms(fields: &[&Evidence]) -> Vec<(Symptom, String)> {
    let has = |kind| fields.iter().any(|field| field.kind == kind);
    let all_slots = usize::from(SLOTS);
    let is_alone = has(EvidenceKind::KnownNodes(1));
    let expects_messages = fields.iter().any(|field| {
        matches!(field.kind, EvidenceKind::KnownNodes(2..) | EvidenceKind::MessagesSent(1..))
    });
    // With full coverage, only the lack of a majority keeps the state at `fail` (§6.6).
    let is_minority = has(EvidenceKind::ClusterDown)
        && has(EvidenceKind::AssignedSlots(all_slots))
        && !has(EvidenceKind::FailedSlots);

    let mut found = Vec::new();
    for field in fields {
        let symptom = match field.kind {
            EvidenceKind::KnownNodes(1) if has(EvidenceKind::AssignedSlots(0)) => {
                Symptom::NeverJoined
            }
            EvidenceKind::KnownNodes(1) => Symptom::NoPeers,
            EvidenceKind::AssignedSlots(0) if !is_alone => Symptom::NoSlots,
            EvidenceKind::AssignedSlots(count) if count < all_slots && !is_alone => {
                Symptom::UnassignedSlots
            }
            EvidenceKind::SuspectedSlots if is_minority => Symptom::Minority,
            EvidenceKind::SuspectedSlots => Symptom::Suspected,
            EvidenceKind::FailedSlots => Symptom::FailedMaster,
            EvidenceKind::MessagesReceived(0) if expects_messages => Symptom::NoBusMessages,
            _ => continue,
        };
        found.push((symptom, field.quote.clone()));
    }
    found
}
