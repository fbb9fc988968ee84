//! Joins the input files, so that it makes no difference how the evidence is divided among them.

use crate::listing::TextRange;

/// Several texts as one. Each begins on a new line, after a blank one.
#[derive(Debug, Default)]
pub(super) struct Concatenation {
    pub(super) text: String,
    files: Vec<FileExtent>,
}

#[derive(Debug, Clone, Copy)]
struct FileExtent {
    start: usize,
    length: usize,
    /// The offset in the combined source of diagnostics.
    source_start: usize,
}

impl Concatenation {
    pub(super) fn push(&mut self, source_start: usize, text: &str) {
        if !self.files.is_empty() {
            self.text.push_str("\n\n");
        }
        let start = self.text.len();
        self.files.push(FileExtent { start, length: text.len(), source_start });
        self.text.push_str(text);
    }

    pub(super) fn files(&self) -> impl Iterator<Item = TextRange> {
        self.files.iter().map(|file| file.start..file.start + file.length)
    }

    /// Returns the index of the file that an offset belongs to.
    pub(super) fn file_at(&self, offset: usize) -> usize {
        self.files.partition_point(|file| file.start <= offset).saturating_sub(1)
    }

    /// Returns the number of the line at an offset, within its own file.
    pub(super) fn line_at(&self, offset: usize) -> usize {
        let start = self.files.get(self.file_at(offset)).map_or(0, |file| file.start);
        self.text[start..offset].matches('\n').count() + 1
    }

    /// Makes a range relative to the combined source.
    pub(super) fn relocate(&self, span: &mut TextRange) {
        let Some(file) = self.files.get(self.file_at(span.start)) else { return };
        let in_source = |offset: usize| file.source_start + (offset - file.start).min(file.length);
        *span = in_source(span.start)..in_source(span.end);
    }
}
