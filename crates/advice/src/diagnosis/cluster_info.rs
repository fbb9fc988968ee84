//! Interprets the counters of CLUSTER INFO, reply by reply.

use crate::diagnosis::Symptom;
use sim_scenario::listing::{Signal, SignalKind};
use sim_store::slot::SLOTS;

/// Returns the symptoms in all replies, each with the fields that show it.
pub(super) fn symptoms(signals: &[Signal]) -> Vec<(Symptom, String)> {
    let fields = Vec::from_iter(signals.iter().filter(|signal| position(&signal.kind).is_some()));
    // Servers print the fields in a fixed order, so a step back starts another reply.
    let replies = fields.chunk_by(|previous, next| position(&previous.kind) < position(&next.kind));
    replies.flat_map(of_reply).collect()
}

/// Returns the place of a field in a reply, or `None` for any other signal.
pub(super) fn position(kind: &SignalKind) -> Option<u8> {
    match kind {
        SignalKind::ClusterUp | SignalKind::ClusterDown => Some(0),
        SignalKind::AssignedSlots(_) => Some(1),
        SignalKind::SuspectedSlots => Some(2),
        SignalKind::FailedSlots => Some(3),
        SignalKind::KnownNodes(_) => Some(4),
        SignalKind::SlotOwners(_) => Some(5),
        SignalKind::MessagesSent(_) => Some(6),
        SignalKind::MessagesReceived(_) => Some(7),
        _ => None,
    }
}

/// Returns the symptoms in one CLUSTER INFO reply, each with the line that shows it.
fn of_reply(fields: &[&Signal]) -> Vec<(Symptom, String)> {
    let has = |kind| fields.iter().any(|field| field.kind == kind);
    let all_slots = usize::from(SLOTS);
    let is_alone = has(SignalKind::KnownNodes(1));
    let expects_messages = fields.iter().any(|field| {
        matches!(field.kind, SignalKind::KnownNodes(2..) | SignalKind::MessagesSent(1..))
    });
    // With full coverage, only the lack of a majority keeps the state at `fail` (§6.6).
    let is_minority = has(SignalKind::ClusterDown)
        && has(SignalKind::AssignedSlots(all_slots))
        && !has(SignalKind::FailedSlots);

    let mut found = Vec::new();
    for field in fields {
        let symptom = match field.kind {
            SignalKind::KnownNodes(1) if has(SignalKind::AssignedSlots(0)) => Symptom::NeverJoined,
            SignalKind::KnownNodes(1) => Symptom::Alone,
            SignalKind::AssignedSlots(0) if !is_alone => Symptom::NoSlots,
            SignalKind::AssignedSlots(count) if count < all_slots && !is_alone => {
                Symptom::UnassignedSlots
            }
            SignalKind::SuspectedSlots if is_minority => Symptom::Minority,
            SignalKind::SuspectedSlots => Symptom::Suspected,
            SignalKind::FailedSlots => Symptom::FailedMaster,
            SignalKind::MessagesReceived(0) if expects_messages => Symptom::SilentBus,
            _ => continue,
        };
        found.push((symptom, field.quote.clone()));
    }
    found
}
