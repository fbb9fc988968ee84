//! Pauses a lesson before unread text scrolls off the screen.

use std::io::{self, Write};
use std::mem;

use crate::cli::watch::FAINT;

/// A pager that pauses between paragraphs. Output is buffered until the next flush.
pub(super) struct LessonPager<'o> {
    out: &'o mut dyn Write,
    /// The height of the terminal, or `None` to disable paging.
    height: Option<usize>,
    /// The number of lines printed since the user last typed something.
    unread: usize,
    pending: Vec<u8>,
}

impl<'o> LessonPager<'o> {
    pub(super) fn new(out: &'o mut dyn Write, height: Option<usize>) -> LessonPager<'o> {
        LessonPager { out, height, unread: 0, pending: Vec::new() }
    }

    /// Returns the underlying output for a dialogue, in which a pause would swallow a typed line.
    pub(super) fn unpaged(&mut self) -> io::Result<&mut dyn Write> {
        self.flush()?;
        self.unread = 0;
        Ok(self.out)
    }

    fn must_pause_before(&self, line_count: usize) -> bool {
        let Some(height) = self.height else { return false };
        // A line or two, such as a heading, is not worth a page of its own.
        if self.unread <= 3 {
            return false;
        }
        // The last row of the screen is needed for the prompt.
        self.unread + line_count >= height
    }

    fn wait(&mut self) -> io::Result<()> {
        write!(self.out, "{FAINT}Press Enter to continue.{FAINT:#}")?;
        self.out.flush()?;
        if io::stdin().read_line(&mut String::new())? == 0 {
            self.height = None;
            writeln!(self.out)?;
        }
        self.unread = 0;
        Ok(())
    }
}

impl Write for LessonPager<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.pending.extend(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let pending = mem::take(&mut self.pending);
        let text = String::from_utf8_lossy(&pending);
        let lines: Vec<&str> = text.split_inclusive('\n').collect();

        // Each blank line starts a new paragraph.
        for paragraph in lines.chunk_by(|_, next| *next != "\n") {
            if self.must_pause_before(paragraph.len()) {
                self.wait()?;
            }
            self.out.write_all(paragraph.concat().as_bytes())?;
            self.unread += paragraph.len();
        }

        // An unfinished line is a question, so the user reads the page before anything follows.
        if !text.is_empty() && !text.ends_with('\n') {
            self.unread = 0;
        }
        self.out.flush()
    }
}
