//! Kernel send buffers, stored as linked lists in a shared slab. Buffering a message does not
//! allocate in the steady state, and an empty list takes four bytes.

use crate::network::message::Message;
use sim_core::{EventId, Time};

const NONE: u32 = u32::MAX;

/// The send buffer of one end of a connection. The buffer is a circular list, identified by the
/// slab index of its tail.
#[derive(Debug, Clone)]
pub(crate) struct SendBuffer {
    tail: u32,
}

impl Default for SendBuffer {
    fn default() -> SendBuffer {
        SendBuffer { tail: NONE }
    }
}

impl SendBuffer {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.tail == NONE
    }
}

/// The slab that backs every `SendBuffer`.
#[derive(Debug, Clone, Default)]
pub(crate) struct SendBufferSlab {
    entries: Vec<BufferedMessage>,
    free: Vec<u32>,
}

#[derive(Debug, Clone)]
struct BufferedMessage {
    message: Option<Message>,
    sent_at: Time,
    cause: EventId,
    next: u32,
}

impl SendBufferSlab {
    /// Returns the messages in all lists.
    pub(crate) fn messages(&self) -> impl Iterator<Item = &Message> {
        self.entries.iter().filter_map(|message| message.message.as_ref())
    }

    /// Appends a message, along with its send time and the event that sent it.
    pub(crate) fn push(
        &mut self,
        buffer: &mut SendBuffer,
        sent_at: Time,
        cause: EventId,
        message: Message,
    ) {
        let new_tail =
            self.store(BufferedMessage { message: Some(message), sent_at, cause, next: NONE });

        // The list is circular, so its tail points to its head.
        let mut head = new_tail;
        if !buffer.is_empty() {
            let old_tail = &mut self.entries[buffer.tail as usize];
            head = old_tail.next;
            old_tail.next = new_tail;
        }
        self.entries[new_tail as usize].next = head;
        buffer.tail = new_tail;
    }

    /// Stores an entry in the slab and returns its index.
    #[inline]
    fn store(&mut self, message: BufferedMessage) -> u32 {
        if let Some(index) = self.free.pop() {
            self.entries[index as usize] = message;
            return index;
        }
        self.entries.push(message);
        self.entries.len() as u32 - 1
    }

    /// Removes the oldest message and returns it with the event that sent it.
    pub(crate) fn pop(&mut self, buffer: &mut SendBuffer) -> Option<(EventId, Message)> {
        if buffer.is_empty() {
            return None;
        }

        // The list is circular, so its tail points to its head.
        let head = self.entries[buffer.tail as usize].next;
        let entry = &mut self.entries[head as usize];
        let sent_by = entry.cause;
        let message = entry.message.take();
        let new_head = entry.next;

        if head == buffer.tail {
            buffer.tail = NONE;
        } else {
            self.entries[buffer.tail as usize].next = new_head;
        }
        self.free.push(head);
        Some((sent_by, message?))
    }

    /// Returns true if every buffered message was sent after `time`.
    pub(crate) fn all_sent_after(&self, time: Time) -> bool {
        self.entries.iter().all(|message| message.message.is_none() || message.sent_at > time)
    }

    /// Returns the send time of the oldest message in a list.
    pub(crate) fn oldest(&self, buffer: &SendBuffer) -> Option<Time> {
        let head = self.entries.get(buffer.tail as usize)?.next;
        Some(self.entries[head as usize].sent_at)
    }

    /// Returns the number of messages in all lists.
    pub(super) fn in_use(&self) -> usize {
        self.entries.len() - self.free.len()
    }

    /// Counts the messages in one list.
    pub(super) fn len_of(&self, buffer: &SendBuffer) -> usize {
        if buffer.is_empty() {
            return 0;
        }

        let mut len = 1;
        let mut index = self.entries[buffer.tail as usize].next;
        while index != buffer.tail {
            index = self.entries[index as usize].next;
            len += 1;
        }
        len
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::args;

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

    fn hold(slab: &mut SendBufferSlab, buffer: &mut SendBuffer, sent: u64, word: &str) {
        slab.push(buffer, Time(sent), sender(word.as_bytes()), request(word));
    }

    #[test]
    fn lists_are_ordered_and_independent() {
        let (mut slab, mut a, mut b) =
            (SendBufferSlab::default(), SendBuffer::default(), SendBuffer::default());
        hold(&mut slab, &mut a, 1, "a1");
        hold(&mut slab, &mut b, 2, "b1");
        hold(&mut slab, &mut a, 3, "a2");
        assert_eq!((slab.oldest(&a), slab.oldest(&b)), (Some(Time(1)), Some(Time(2))));
        assert_eq!(word(slab.pop(&mut a)), Some(b"a1".to_vec()));
        hold(&mut slab, &mut b, 4, "b2");
        assert_eq!(slab.entries.len(), 3, "the slot of a1 should be reused");
        assert_eq!(word(slab.pop(&mut a)), Some(b"a2".to_vec()));
        assert_eq!(word(slab.pop(&mut a)), None);
        hold(&mut slab, &mut a, 5, "a3");
        assert_eq!(word(slab.pop(&mut b)), Some(b"b1".to_vec()));
        assert_eq!(word(slab.pop(&mut b)), Some(b"b2".to_vec()));
        assert_eq!(word(slab.pop(&mut a)), Some(b"a3".to_vec()));
        assert!(a.is_empty() && b.is_empty());
    }
}
