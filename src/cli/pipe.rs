//! Standard output whose reader may stop reading, as `head` does.

use std::io::{self, Write};

/// Discards all output once the reader has closed the pipe. The command thus runs to its end, and
/// its exit code does not depend on how much was read.
pub(super) struct ClosablePipe<W> {
    inner: W,
    is_closed: bool,
}

impl<W: Write> ClosablePipe<W> {
    pub(super) fn new(inner: W) -> Self {
        ClosablePipe { inner, is_closed: false }
    }

    fn write_unless_closed(
        &mut self,
        action: impl FnOnce(&mut W) -> io::Result<()>,
    ) -> io::Result<()> {
        if self.is_closed {
            return Ok(());
        }
        match action(&mut self.inner) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                self.is_closed = true;
                Ok(())
            }
            result => result,
        }
    }
}

impl<W: Write> Write for ClosablePipe<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_unless_closed(|inner| inner.write_all(bytes))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.write_unless_closed(W::flush)
    }
}
