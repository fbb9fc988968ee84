//! Bytes that have come in and are not understood yet.

/// What follows a string of bytes and ends a line.
pub(super) const LINE_END: &[u8] = b"\r\n";

/// Bytes in the order in which they came. Those that were taken make room when more come.
#[derive(Debug, Clone, Default)]
pub(super) struct ByteQueue {
    bytes: Vec<u8>,
    taken: usize,
}

impl ByteQueue {
    pub(super) fn push(&mut self, bytes: &[u8]) {
        // Each byte moves a bounded number of times, however small the pieces are.
        if self.taken * 2 >= self.bytes.len() {
            self.bytes.drain(..self.taken);
            self.taken = 0;
        }
        self.bytes.extend_from_slice(bytes);
    }

    /// What is there and was not taken.
    pub(super) fn rest(&self) -> &[u8] {
        &self.bytes[self.taken..]
    }

    /// Takes so many bytes, all of which are there.
    pub(super) fn take(&mut self, count: usize) -> &[u8] {
        let from = self.taken;
        self.taken += count;
        &self.bytes[from..self.taken]
    }

    /// The text of the next line behind its first character, and where what follows the line begins; if
    /// all of the line is there.
    pub(super) fn line(&self) -> Option<(&[u8], usize)> {
        let rest = self.rest();
        let end = rest.windows(LINE_END.len()).position(|two| two == LINE_END)?;
        Some((&rest[end.min(1)..end], end + LINE_END.len()))
    }
}
