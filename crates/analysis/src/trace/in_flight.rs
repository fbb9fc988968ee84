//! Matches the records of a bus message's delivery or loss with the record of its sending.

use std::collections::BTreeMap;

use sim_core::EventId;
use sim_node::{LinkId, MessageType};

/// A value for each message that has been sent, but not yet read or lost.
#[derive(Debug)]
pub struct InFlight<T> {
    /// The keys are the sender's end of the link, and the sending event.
    messages: BTreeMap<(LinkId, EventId), Vec<(MessageType, T)>>,
}

impl<T> Default for InFlight<T> {
    fn default() -> InFlight<T> {
        InFlight { messages: BTreeMap::new() }
    }
}

impl<T> InFlight<T> {
    pub fn send(&mut self, link: LinkId, event: EventId, kind: MessageType, value: T) {
        self.messages.entry((link, event)).or_default().push((kind, value));
    }

    /// Removes a message that is read from the receiver's end `link`. `cause` is that of the record.
    pub fn deliver(&mut self, link: LinkId, cause: EventId, kind: MessageType) -> Option<T> {
        self.take((link.other(), cause), kind)
    }

    /// Removes a message that is lost during `event`: one that is dropped as it is sent, or else the
    /// oldest.
    pub fn remove_lost(&mut self, link: LinkId, event: EventId, kind: MessageType) -> Option<T> {
        if let Some(value) = self.take((link, event), kind) {
            return Some(value);
        }
        let mut on_link = self.messages.range((link, EventId(0))..=(link, EventId(u64::MAX)));
        let (&key, _) = on_link.find(|(_, sent)| sent.iter().any(|(other, _)| *other == kind))?;
        self.take(key, kind)
    }

    pub fn into_values(self) -> impl Iterator<Item = T> {
        self.messages.into_values().flatten().map(|(_, value)| value)
    }

    fn take(&mut self, key: (LinkId, EventId), kind: MessageType) -> Option<T> {
        let sent = self.messages.get_mut(&key)?;
        let index = sent.iter().position(|(other, _)| *other == kind)?;
        let (_, value) = sent.remove(index);
        if sent.is_empty() {
            self.messages.remove(&key);
        }
        Some(value)
    }
}
