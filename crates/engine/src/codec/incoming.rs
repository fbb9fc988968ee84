//! A buffer for received bytes that have not been parsed yet.

pub(super) const LINE_END: &[u8] = b"\r\n";

/// A FIFO byte buffer. Consumed bytes are reclaimed when more data is pushed.
#[derive(Debug, Clone, Default)]
pub(super) struct ByteQueue {
    bytes: Vec<u8>,
    consumed: usize,
}

impl ByteQueue {
    pub(super) fn push(&mut self, bytes: &[u8]) {
        // Compact only once half the buffer is consumed, which keeps the amortised cost constant.
        if self.consumed * 2 >= self.bytes.len() {
            self.bytes.drain(..self.consumed);
            self.consumed = 0;
        }
        self.bytes.extend_from_slice(bytes);
    }

    /// Returns the unconsumed bytes.
    pub(super) fn remaining(&self) -> &[u8] {
        &self.bytes[self.consumed..]
    }

    /// Consumes `count` bytes, which must already be in the buffer.
    pub(super) fn take(&mut self, count: usize) -> &[u8] {
        let from = self.consumed;
        self.consumed += count;
        &self.bytes[from..self.consumed]
    }

    /// Returns the next line without its type byte, and the offset just past its CRLF. Returns
    /// `None` if the line is incomplete.
    pub(super) fn line(&self) -> Option<(&[u8], usize)> {
        let rest = self.remaining();
        let end = rest.windows(LINE_END.len()).position(|window| window == LINE_END)?;
        Some((&rest[end.min(1)..end], end + LINE_END.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_split_across_pushes_survives_compaction() {
        let mut queue = ByteQueue::default();
        queue.push(b"+PONG\r\n:1\r");
        assert_eq!(queue.take(7), b"+PONG\r\n");
        assert_eq!(queue.line(), None);

        queue.push(b"\n");
        assert_eq!(queue.line(), Some((&b"1"[..], 4)));
    }

    #[test]
    fn a_line_without_a_type_byte_is_empty() {
        let mut queue = ByteQueue::default();
        queue.push(b"\r\n");
        assert_eq!(queue.line(), Some((&b""[..], 2)));
    }
}
