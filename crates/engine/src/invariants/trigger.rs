//! What a node has handled of which it tells now: its notices alone do not say.

use crate::invariants::per_node::PerNode;
use crate::world::observe::RecordPayload;
use sim_node::effect::Notice;
use sim_node::effect::notice::AdminCommand;

/// What a node has handled of which it tells now.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct NoticeTrigger {
    /// What an administrator has told it to do.
    pub(crate) order: Option<AdminCommand>,
    /// It has just started, and tells what it has found on its disk.
    pub(crate) is_start: bool,
}

/// The same for each node.
#[derive(Debug, Default)]
pub(super) struct NoticeTriggers(PerNode<NoticeTrigger>);

impl NoticeTriggers {
    /// What this record comes of.
    pub(super) fn of(&mut self, what: &RecordPayload<'_>) -> NoticeTrigger {
        match *what {
            RecordPayload::Started { node, .. } => *self.0.of(node) = NoticeTrigger::default(),
            RecordPayload::Notice { node, notice } => {
                let current = self.0.of(node);
                let trigger = *current;
                match notice {
                    Notice::Ordered(order) => current.order = Some(order),
                    Notice::Myself(_) if current.order.is_none() => current.is_start = true,
                    Notice::AllTold => {
                        *current = NoticeTrigger::default();
                        return trigger;
                    }
                    _ => {}
                }
                return *current;
            }
            _ => {}
        }
        NoticeTrigger::default()
    }
}
