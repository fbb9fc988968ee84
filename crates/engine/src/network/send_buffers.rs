//! Kernel send buffers, stored as linked lists in a shared slab. Buffering a message does not
//! allocate in the steady state, and an empty list takes four bytes.

use crate::network::message::Message;
use sim_store::time::{EventId, Time};

const NONE: u32 = u32::MAX;

/// The send buffer of one end of a connection. The buffer is a circular list, identified by the
/// slab index of its tail.
#[derive(Debug, Clone)]
pub(crate) struct HeldList {
    tail: u32,
}

impl Default for HeldList {
    fn default() -> HeldList {
        HeldList { tail: NONE }
    }
}

impl HeldList {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.tail == NONE
    }
}

/// The slab that backs every `HeldList`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Held {
    entries: Vec<HeldEntry>,
    free: Vec<u32>,
}

#[derive(Debug, Clone)]
struct HeldEntry {
    message: Option<Message>,
    sent: Time,
    sent_by: EventId,
    next: u32,
}

impl Held {
    /// Returns the messages in all lists.
    pub(crate) fn messages(&self) -> impl Iterator<Item = &Message> {
        self.entries.iter().filter_map(|entry| entry.message.as_ref())
    }

    /// Appends a message, along with its send time and the event that sent it.
    pub(crate) fn push(
        &mut self,
        list: &mut HeldList,
        sent: Time,
        sent_by: EventId,
        message: Message,
    ) {
        let new_tail = self.store(HeldEntry { message: Some(message), sent, sent_by, next: NONE });

        // The list is circular, so its tail points to its head.
        let mut head = new_tail;
        if !list.is_empty() {
            let old_tail = &mut self.entries[list.tail as usize];
            head = old_tail.next;
            old_tail.next = new_tail;
        }
        self.entries[new_tail as usize].next = head;
        list.tail = new_tail;
    }

    /// Stores an entry in the slab and returns its index.
    #[inline]
    fn store(&mut self, entry: HeldEntry) -> u32 {
        if let Some(index) = self.free.pop() {
            self.entries[index as usize] = entry;
            return index;
        }
        self.entries.push(entry);
        self.entries.len() as u32 - 1
    }

    /// Removes the oldest message and returns it with the event that sent it.
    pub(crate) fn pop(&mut self, list: &mut HeldList) -> Option<(EventId, Message)> {
        if list.is_empty() {
            return None;
        }

        // The list is circular, so its tail points to its head.
        let head = self.entries[list.tail as usize].next;
        let entry = &mut self.entries[head as usize];
        let sent_by = entry.sent_by;
        let message = entry.message.take();
        let new_head = entry.next;

        if head == list.tail {
            list.tail = NONE;
        } else {
            self.entries[list.tail as usize].next = new_head;
        }
        self.free.push(head);
        Some((sent_by, message?))
    }

    /// Returns true if every buffered message was sent after `moment`.
    pub(crate) fn is_younger_than(&self, moment: Time) -> bool {
        self.entries.iter().all(|entry| entry.message.is_none() || entry.sent > moment)
    }

    /// Returns the send time of the oldest message in a list.
    pub(crate) fn oldest(&self, list: &HeldList) -> Option<Time> {
        let head = self.entries.get(list.tail as usize)?.next;
        Some(self.entries[head as usize].sent)
    }

    /// Returns the number of messages in all lists.
    pub(super) fn in_use(&self) -> usize {
        self.entries.len() - self.free.len()
    }

    /// Counts the messages in one list.
    pub(super) fn len_of(&self, list: &HeldList) -> usize {
        if list.is_empty() {
            return 0;
        }

        let mut len = 1;
        let mut index = self.entries[list.tail as usize].next;
        while index != list.tail {
            index = self.entries[index as usize].next;
            len += 1;
        }
        len
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_store::resp::args;

    fn request(word: &str) -> Message {
        Message::Request(args([word]).into())
    }

    fn word(held: Option<(EventId, Message)>) -> Option<Vec<u8>> {
        let (sent_by, message) = held?;
        match message {
            Message::Request(args) => {
                let word = args.first().cloned()?;
                assert_eq!(sent_by, sender(&word), "the sending event should be preserved");
                Some(word)
            }
            other => panic!("unexpected message {other:?}"),
        }
    }

    /// Derives a distinct event ID from a test payload.
    fn sender(word: &[u8]) -> EventId {
        EventId(u64::from(word[0]) << 8 | u64::from(word[1]))
    }

    fn hold(held: &mut Held, list: &mut HeldList, sent: u64, word: &str) {
        held.push(list, Time(sent), sender(word.as_bytes()), request(word));
    }

    #[test]
    fn lists_are_ordered_and_independent() {
        let (mut held, mut a, mut b) = (Held::default(), HeldList::default(), HeldList::default());
        hold(&mut held, &mut a, 1, "a1");
        hold(&mut held, &mut b, 2, "b1");
        hold(&mut held, &mut a, 3, "a2");
        assert_eq!((held.oldest(&a), held.oldest(&b)), (Some(Time(1)), Some(Time(2))));
        assert_eq!(word(held.pop(&mut a)), Some(b"a1".to_vec()));
        hold(&mut held, &mut b, 4, "b2");
        assert_eq!(held.entries.len(), 3, "the slot of a1 should be reused");
        assert_eq!(word(held.pop(&mut a)), Some(b"a2".to_vec()));
        assert_eq!(word(held.pop(&mut a)), None);
        hold(&mut held, &mut a, 5, "a3");
        assert_eq!(word(held.pop(&mut b)), Some(b"b1".to_vec()));
        assert_eq!(word(held.pop(&mut b)), Some(b"b2".to_vec()));
        assert_eq!(word(held.pop(&mut a)), Some(b"a3".to_vec()));
        assert!(a.is_empty() && b.is_empty());
    }
}
