//! Message interception. A rule either drops the next few matching messages on a path or holds back
//! the next one.
//!
//! The network never inspects payloads, so messages are matched here before they reach it. Holding
//! a message preserves TCP ordering: later data on the same connection queues behind it, and the
//! other direction is unaffected.

use std::collections::{BTreeMap, BTreeSet};

use crate::network::NodeNo;
use crate::network::message::Message;
use crate::world::event::LinkEvent;
use crate::world::fingerprint::ExternalTag;
use crate::world::observe::Fault;
use crate::world::{FaultError, Program, RecordPayload, World};
use sim_node::{LinkId, MessageType};

/// Selects the messages to intercept by sender, receiver and kind.
pub type MessageFilter = (NodeNo, NodeNo, MessageMatch);

/// A class of messages to intercept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MessageMatch {
    /// Bus packets of the given type.
    Bus(MessageType),
    /// Any message on a replication link.
    Replication,
}

impl From<MessageType> for MessageMatch {
    fn from(kind: MessageType) -> MessageMatch {
        MessageMatch::Bus(kind)
    }
}

/// The action to take on an intercepted message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Interception {
    /// Drops this many matching messages.
    Lose(u32),
    /// Holds the next matching message until it is released.
    Hold,
}

/// The active interception rules.
pub(crate) type Interceptors = BTreeMap<MessageFilter, Interception>;

/// The kinds of messages that have been caught on each stopped connection end.
pub(crate) type HeldMessages = BTreeMap<LinkId, BTreeSet<MessageMatch>>;

impl<P: Program> World<P> {
    /// Intercepts the messages that match a filter.
    ///
    /// # Errors
    /// Returns an error if the same filter is already active.
    pub(crate) fn intercept(
        &mut self,
        filter: MessageFilter,
        action: Interception,
    ) -> Result<(), FaultError> {
        if self.interceptors.contains_key(&filter) {
            return Err(FaultError::TrapIsSet);
        }
        self.begin_fault(&Fault::Trap(filter, action));
        self.interceptors.insert(filter, action);
        Ok(())
    }

    /// Returns the active interception for a filter, if any.
    #[must_use]
    pub fn interception(&self, filter: MessageFilter) -> Option<Interception> {
        self.interceptors.get(&filter).copied()
    }

    /// Stops intercepting new messages for a filter. Messages that are already held stay held.
    pub fn remove_interception(&mut self, filter: MessageFilter) {
        self.interceptors.remove(&filter);
    }

    /// Returns true if any message sent by `from` to `to` is being held.
    #[must_use]
    pub fn is_holding(&self, from: NodeNo, to: NodeNo) -> bool {
        !self.network.stopped_between(from.into(), to.into()).is_empty()
    }

    /// Releases the held messages that `from` sent to `to`, and returns the number of connections
    /// affected.
    pub fn release(&mut self, from: NodeNo, to: NodeNo) -> usize {
        self.begin_fault(&Fault::Release(from, to));
        let held = self.network.stopped_between(from.into(), to.into());
        for &link in &held {
            self.resume_link(link);
            self.send_held(link);
        }
        held.len()
    }

    /// Releases the held messages that match a filter. A connection stays blocked if it also holds
    /// a message of another kind.
    pub fn release_matching(&mut self, (from, to, kind): MessageFilter) {
        let stopped_links = self.network.stopped_between(from.into(), to.into());
        let mut unblocked = Vec::new();
        for &link in &stopped_links {
            let held_kinds = self.held_messages.entry(link).or_default();
            held_kinds.remove(&kind);
            if held_kinds.is_empty() {
                unblocked.push(link);
            }
        }

        // Observers take `Fault::Release` to mean that the whole path is free.
        if unblocked.len() == stopped_links.len() {
            self.release(from, to);
            return;
        }

        self.begin_external(ExternalTag::Release, from.0);
        for link in unblocked {
            self.resume_link(link);
            self.send_held(link);
        }
    }

    /// Ends all holds on a connection end.
    pub(super) fn resume_link(&mut self, link: LinkId) {
        self.held_messages.remove(&link);
        self.network.resume(link);
    }

    /// Returns the rule that matches a message from `node` on `link`, if any.
    pub(super) fn find_interception(
        &self,
        node: NodeNo,
        link: LinkId,
        kind: MessageMatch,
    ) -> Option<(MessageFilter, Interception)> {
        let receiver = self.network.peer_site(link)?.node()?;
        let filter = (node, receiver, kind);
        Some((filter, self.interception(filter)?))
    }

    /// Drops or holds a message that matches `filter`, and removes the rule once it is used up.
    pub(super) fn apply_interception(
        &mut self,
        filter: MessageFilter,
        action: Interception,
        link: LinkId,
        message: Message,
    ) {
        if self.observers.subscription.faults {
            self.record(RecordPayload::Intercepted(filter, action));
        }

        match action {
            Interception::Lose(remaining) => {
                if remaining > 1 {
                    self.interceptors.insert(filter, Interception::Lose(remaining - 1));
                } else {
                    self.interceptors.remove(&filter);
                }
                self.discard_message(link, message);
            }
            Interception::Hold => {
                self.interceptors.remove(&filter);

                // Stop the link, so that later messages queue behind this one.
                self.flush_earlier_messages(link);
                self.network.stop(link);

                let (_from, _to, kind) = filter;
                self.held_messages.entry(link).or_default().insert(kind);
                self.network.hold(self.now, self.current_event, link, message);
            }
        }
    }

    /// Flushes any earlier messages that were delayed by Nagle's algorithm, so that they are not
    /// held along with the intercepted message.
    fn flush_earlier_messages(&mut self, link: LinkId) {
        if self.network.would_buffer(link) {
            return;
        }
        let mut waiting = self.network.take_held(link);
        while let Some((by, message)) = self.network.next_held(&mut waiting) {
            let at = self.network.arrival_time(self.now, link);
            self.schedule_with_cause(by, link.other(), at, LinkEvent::Arrival(message));
        }
    }
}
