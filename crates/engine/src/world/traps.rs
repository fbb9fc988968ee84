//! Traps for single messages: the next ones of a type on a path are lost, or the next one is held.
//!
//! The network never looks into a message, so it is here that packets are picked, before they are
//! given to it. A message that is held stands where TCP would have it stand: everything that its sender
//! puts on the same connection later waits behind it, and the other direction goes on.

use std::collections::BTreeMap;

use crate::network::message::Message;
use crate::network::{NodeNo, Site};
use crate::world::event::LinkEvent;
use crate::world::observe::Fault;
use crate::world::{FaultError, Program, What, World};
use sim_node::effect::LinkId;
use sim_node::wire::packet::MessageType;

/// What a trap waits for: a kind of messages on a path.
pub type MessageFilter = (NodeNo, NodeNo, MessageMatch);

/// A kind of messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MessageMatch {
    /// Those of this type on the bus.
    Bus(MessageType),
    /// What a master and its replica say to each other, above all the writes that the replica copies.
    Replication,
}

impl From<MessageType> for MessageMatch {
    fn from(kind: MessageType) -> MessageMatch {
        MessageMatch::Bus(kind)
    }
}

/// What happens to a message that runs into a trap.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trap {
    /// It is lost; the trap is set for so many packets.
    Lose(u32),
    /// It is held.
    Hold,
}

/// All traps that are set.
pub(crate) type Traps = BTreeMap<MessageFilter, Trap>;

impl<P: Program> World<P> {
    /// Sets a trap for what one node sends to another.
    ///
    /// # Errors
    /// If one is set for the same packets already.
    pub fn set_trap(&mut self, filter: MessageFilter, trap: Trap) -> Result<(), FaultError> {
        if self.traps.contains_key(&filter) {
            return Err(FaultError::TrapIsSet);
        }
        self.interfere(&Fault::Trap(filter, trap));
        self.traps.insert(filter, trap);
        Ok(())
    }

    /// The trap that is set for these packets, if there is one.
    #[must_use]
    pub fn trap(&self, filter: MessageFilter) -> Option<Trap> {
        self.traps.get(&filter).copied()
    }

    /// Lets through what would still run into a trap.
    pub fn remove_trap(&mut self, filter: MessageFilter) {
        self.traps.remove(&filter);
    }

    /// Whether anything is held on the way from one node to another until it is released.
    #[must_use]
    pub fn holds_back(&self, from: NodeNo, to: NodeNo) -> bool {
        !self.network.stopped_between(from.into(), to.into()).is_empty()
    }

    /// Lets go on what is held on the way from one node to another. Says on how many connections
    /// anything was.
    pub fn release(&mut self, from: NodeNo, to: NodeNo) -> usize {
        self.interfere(&Fault::Release(from, to));
        let held = self.network.stopped_between(from.into(), to.into());
        for &link in &held {
            self.network.go_on(link);
            self.send_held(link);
        }
        held.len()
    }

    /// Takes a message that runs into a trap; gives it back if it does not.
    pub(super) fn trapped(
        &mut self,
        node: NodeNo,
        link: LinkId,
        messages: MessageMatch,
        message: Message,
    ) -> Option<Message> {
        let to = self.network.connection(link).end(link.other()).site();
        let Some(Site::Node(to)) = to else { return Some(message) };
        let filter = (node, to, messages);
        let Some(&trap) = self.traps.get(&filter) else { return Some(message) };
        if self.observers.wants.faults {
            self.record(What::Trapped(filter, trap));
        }
        match trap {
            Trap::Lose(left) => {
                match left {
                    2.. => self.traps.insert(filter, Trap::Lose(left - 1)),
                    _ => self.traps.remove(&filter),
                };
                self.lose(link, message);
            }
            Trap::Hold => {
                self.traps.remove(&filter);
                self.send_what_is_in_front(link);
                self.network.stop(link);
                self.network.hold(self.now, self.current, link, message);
            }
        }
        None
    }

    /// What only waits for an acknowledgement is not behind what is held, so it goes.
    fn send_what_is_in_front(&mut self, link: LinkId) {
        if self.network.is_held_back(link) {
            return;
        }
        let mut waiting = self.network.take_held(link);
        while let Some((by, message)) = self.network.next_held(&mut waiting) {
            let at = self.network.hop(self.now, link);
            self.schedule_for(by, link.other(), at, LinkEvent::Arrival(message));
        }
    }
}
