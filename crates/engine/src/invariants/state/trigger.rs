//! Links each notice to the command or process start that caused it.

use crate::invariants::per_node::PerNode;
use crate::world::observe::RecordPayload;
use sim_node::{AdminCommand, Notice};

/// The cause of a batch of notices.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct NoticeTrigger {
    /// The administrative command that the node is executing.
    pub(crate) command: Option<AdminCommand>,
    /// Whether the notices describe the state that the node loaded at startup.
    pub(crate) is_start: bool,
}

/// The trigger of each node's current batch.
#[derive(Debug, Clone, Default)]
pub(super) struct NoticeTriggers(PerNode<NoticeTrigger>);

impl NoticeTriggers {
    /// Returns the trigger of a record. Must be called for every record.
    pub(super) fn of(&mut self, payload: &RecordPayload<'_>) -> NoticeTrigger {
        if let RecordPayload::Started { node, .. } = *payload {
            *self.0.of(node) = NoticeTrigger::default();
        }
        let RecordPayload::Notice { node, notice } = *payload else {
            return NoticeTrigger::default();
        };

        let current = self.0.of(node);
        match notice {
            Notice::AdminCommandReceived(order) => current.command = Some(order),
            Notice::OwnId(_) if current.command.is_none() => current.is_start = true,
            // This notice ends the batch, but still belongs to it.
            Notice::EndOfBatch => return std::mem::take(current),
            _ => {}
        }
        *current
    }
}
