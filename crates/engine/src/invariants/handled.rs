//! What a node has handled of which it tells now: its notices alone do not say.

use crate::invariants::per_node::PerNode;
use crate::world::observe::What;
use sim_node::effect::Notice;
use sim_node::effect::notice::Order;

/// What a node has handled of which it tells now.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Handled {
    /// What an administrator has told it to do.
    pub(crate) order: Option<Order>,
    /// It has just started, and tells what it has found on its disk.
    pub(crate) is_start: bool,
}

/// The same for each node.
#[derive(Debug, Default)]
pub(super) struct AllHandled(PerNode<Handled>);

impl AllHandled {
    /// What this record comes of.
    pub(super) fn of(&mut self, what: &What<'_>) -> Handled {
        match *what {
            What::Started { node, .. } => *self.0.of(node) = Handled::default(),
            What::Notice { node, notice } => {
                let its = self.0.of(node);
                let handled = *its;
                match notice {
                    Notice::Ordered(order) => its.order = Some(order),
                    Notice::Myself(_) if its.order.is_none() => its.is_start = true,
                    Notice::AllTold => {
                        *its = Handled::default();
                        return handled;
                    }
                    _ => {}
                }
                return *its;
            }
            _ => {}
        }
        Handled::default()
    }
}
