//! Splits a stream at LF, CRLF or CR, into pieces of bounded size.

use std::borrow::Cow;
use std::io::{self, BufRead};

/// Only the start of a longer line is parsed. Servers cut their messages at 1 kB.
const LINE_BYTES: usize = 8 << 10;
/// The typographic forms and escapes of web pages and Markdown, each with the original text.
const WEB_REPLACEMENTS: [(&str, &str); 5] =
    [("\u{a0}", " "), ("\u{2019}", "'"), ("\u{2011}", "-"), (" \\* ", " * "), ("&lt;-&gt;", "<->")];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ChunkKind {
    /// A line, or the start of a long one.
    Line,
    /// A further piece of a long line.
    Overflow,
    /// The rest of the previous line's terminator.
    Terminator,
}

#[derive(Debug, Default)]
pub(super) struct LineChunks {
    pub(super) bytes: Vec<u8>,
    /// The latest line has not ended yet.
    pub(super) is_mid_line: bool,
}

impl LineChunks {
    /// Reads the next piece into `bytes`. Returns `None` at the end of the input.
    pub(super) fn advance(&mut self, input: &mut dyn BufRead) -> io::Result<Option<ChunkKind>> {
        let follows_cr = self.bytes.ends_with(b"\r");
        let has_end = self.fill(input)?;

        let kind = match self.bytes[..] {
            [] => return Ok(None),
            [b'\n'] if follows_cr => ChunkKind::Terminator,
            _ if self.is_mid_line => ChunkKind::Overflow,
            _ => ChunkKind::Line,
        };
        self.is_mid_line = !has_end;
        Ok(Some(kind))
    }

    /// Reads through the next CR or LF, or up to the size limit. Returns true in the first case.
    fn fill(&mut self, input: &mut dyn BufRead) -> io::Result<bool> {
        self.bytes.clear();
        let mut has_terminator = false;
        while !has_terminator && self.bytes.len() < LINE_BYTES {
            let buffer = match input.fill_buf() {
                Ok([]) => break,
                Ok(buffer) => buffer,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(error),
            };

            let room = LINE_BYTES - self.bytes.len();
            let buffer = &buffer[..buffer.len().min(room)];
            let terminator = buffer.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
            let length = terminator.map_or(buffer.len(), |terminator| terminator + 1);
            self.bytes.extend_from_slice(&buffer[..length]);
            input.consume(length);
            has_terminator = terminator.is_some();
        }
        Ok(has_terminator)
    }

    pub(super) fn text(&self) -> Cow<'_, str> {
        let mut text = String::from_utf8_lossy(&self.bytes);
        if !text.is_ascii() || text.contains(['\\', '&']) {
            for (pasted, original) in WEB_REPLACEMENTS {
                text = text.replace(pasted, original).into();
            }
        }
        text
    }
}
