//! The source text of a scenario, and the mapping from byte offsets to locations.
//!
//! The file, its imports and any command-line overrides (`--set network.latency=5ms`) share a
//! single range of byte offsets. A span is therefore enough to identify the text to underline,
//! wherever that text came from.

use std::ops::Range;
use std::sync::OnceLock;

use crate::spelling::as_toml;

/// A byte range in a scenario's source.
pub type ByteSpan = Range<usize>;

/// The text of a scenario file, followed by its overrides and imports.
#[derive(Debug, Clone)]
pub struct Source {
    pieces: Vec<SourcePart>,
    is_steps_only: bool,
}

/// A named part of a [`Source`], such as a file or an override.
#[derive(Debug, Clone)]
pub struct SourcePart {
    /// The name shown in diagnostics: a path or a command-line option.
    pub name: String,
    pub text: String,
    /// The text with typographic spaces and quotes normalised for the TOML parser. Byte offsets are
    /// unchanged.
    pub toml: String,
    /// The offset of the first byte within the whole source.
    pub start: usize,
    /// The offset of each line in `text`, so that locating every step of a script is not quadratic.
    line_starts: OnceLock<Vec<usize>>,
}

impl SourcePart {
    fn new(name: String, text: String, toml: String, start: usize) -> SourcePart {
        SourcePart { name, text, toml, start, line_starts: OnceLock::new() }
    }

    fn line_starts(&self) -> &[usize] {
        self.line_starts.get_or_init(|| {
            let later_lines = self.text.match_indices('\n').map(|(newline, _)| newline + 1);
            std::iter::once(0).chain(later_lines).collect()
        })
    }
}

/// A human-readable location. Lines and columns start at 1, and columns count characters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceLocation<'a> {
    pub name: &'a str,
    pub line: usize,
    pub column: usize,
}

impl Source {
    /// Creates a source from the text of the main file.
    pub fn new(name: impl Into<String>, text: impl Into<String>) -> Source {
        let text = text.into();
        let toml = as_toml(&text);
        Source { pieces: vec![SourcePart::new(name.into(), text, toml, 0)], is_steps_only: false }
    }

    /// Marks the main file as a list of steps. It is not TOML, so its text is not normalised.
    pub(super) fn into_steps_only(mut self) -> Source {
        let file = &mut self.pieces[0];
        file.toml.clone_from(&file.text);
        Source { is_steps_only: true, ..self }
    }

    /// Returns true if the main file consists only of steps.
    #[doc(hidden)]
    #[must_use]
    pub fn is_steps_only(&self) -> bool {
        self.is_steps_only
    }

    /// Appends a named text and returns its starting offset.
    pub(crate) fn add(&mut self, name: impl Into<String>, text: impl Into<String>) -> usize {
        let start = self.end();
        let text = text.into();
        self.pieces.push(SourcePart::new(name.into(), text.clone(), text, start));
        start
    }

    /// Appends a script line, so that diagnostics can point into it. The line is quoted, because the
    /// spans of words are computed from TOML strings.
    pub(crate) fn add_line(&mut self, name: &str, line: &str) -> ByteSpan {
        let quoted = toml::Value::String(line.to_owned()).to_string();
        let start = self.add(name, quoted.as_str());
        start..start + quoted.len()
    }

    /// Overwrites the part that contains `offset` with spaces. Offsets and line numbers stay valid.
    pub(super) fn blank(&mut self, offset: usize) {
        let Some(piece) = self.pieces.iter_mut().rfind(|piece| piece.start <= offset) else {
            return;
        };
        piece.text =
            piece.text.bytes().map(|byte| if byte == b'\n' { '\n' } else { ' ' }).collect();
        piece.toml.clone_from(&piece.text);
    }

    /// Overwrites a span with asterisks. Offsets stay valid.
    pub(super) fn conceal(&mut self, span: &ByteSpan) {
        let Some(piece) = self.pieces.iter_mut().rfind(|piece| piece.start <= span.start) else {
            return;
        };
        let range = span.start - piece.start..span.end - piece.start;
        let asterisks = "*".repeat(range.len());
        piece.text.replace_range(range.clone(), &asterisks);
        piece.toml.replace_range(range, &asterisks);
    }

    /// Returns a copy with edited lines, and a function that converts an offset. One inside a changed
    /// line keeps its column, as far as the new line reaches.
    pub(crate) fn with_edited_lines(
        &self,
        edit: impl Fn(&str) -> String,
    ) -> (Source, impl Fn(usize) -> usize) {
        let mut edited = Source { pieces: Vec::new(), is_steps_only: self.is_steps_only };
        // The old and the new range of each line.
        let mut lines: Vec<(ByteSpan, ByteSpan)> = Vec::new();
        for piece in &self.pieces {
            let start = edited.end();
            let mut old_start = piece.start;
            let mut text = String::new();
            for line in piece.text.split('\n') {
                let new_start = start + text.len();
                text += &edit(line);
                lines.push((old_start..old_start + line.len(), new_start..start + text.len()));
                old_start += line.len() + 1;
                text.push('\n');
            }
            text.pop();
            edited.add(&piece.name, text);
        }

        let relocate = move |offset: usize| {
            let index = lines.partition_point(|(old, _)| old.start <= offset).saturating_sub(1);
            let (old, new) = &lines[index];
            if offset >= old.end { new.end } else { new.end.min(new.start + offset - old.start) }
        };
        (edited, relocate)
    }

    /// Returns the main file.
    #[must_use]
    pub fn file(&self) -> &SourcePart {
        &self.pieces[0]
    }

    /// Appends a part of another source and returns its new starting offset.
    pub(crate) fn adopt(&mut self, piece: &SourcePart) -> usize {
        let start = self.end();
        self.pieces.push(SourcePart { start, ..piece.clone() });
        start
    }

    /// Returns the starting offset for the next part. Parts are separated by a one-byte gap, so
    /// that the end of one part is never the start of the next.
    #[must_use]
    fn end(&self) -> usize {
        self.pieces.last().map_or(0, |last| last.start + last.text.len() + 1)
    }

    /// Returns the part that contains `offset`.
    #[must_use]
    pub fn piece(&self, offset: usize) -> &SourcePart {
        let after = self.pieces.partition_point(|piece| piece.start <= offset);
        &self.pieces[after.saturating_sub(1)]
    }

    /// Returns the normalised text of `range`, or an empty string if the range spans several parts.
    #[must_use]
    pub fn text(&self, range: &ByteSpan) -> &str {
        let piece = self.piece(range.start);
        piece
            .toml
            .get(range.start - piece.start..range.end.saturating_sub(piece.start))
            .unwrap_or("")
    }

    /// Returns the span of a TOML string without its quotes.
    #[must_use]
    pub(crate) fn inside_quotes(&self, range: &ByteSpan) -> ByteSpan {
        let quoted = self.text(range).starts_with(['"', '\'']);
        if quoted && range.len() > 2 { range.start + 1..range.end - 1 } else { range.clone() }
    }

    /// Returns the file name, line and column of `offset`.
    #[must_use]
    pub fn location(&self, offset: usize) -> SourceLocation<'_> {
        let piece = self.piece(offset);
        let within = piece.text.floor_char_boundary(offset - piece.start);
        let line_starts = piece.line_starts();
        let line = line_starts.partition_point(|&start| start <= within);
        let column = piece.text[line_starts[line - 1]..within].chars().count() + 1;
        SourceLocation { name: &piece.name, line, column }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_and_columns_start_at_one() {
        let source = Source::new("a.toml", "eins\nzwölf = 1\n");
        assert_eq!(source.location(0), SourceLocation { name: "a.toml", line: 1, column: 1 });
        let equals = source.file().text.find('=').unwrap();
        assert_eq!(source.location(equals), SourceLocation { name: "a.toml", line: 2, column: 7 });
    }

    #[test]
    fn offset_maps_to_its_piece() {
        let mut source = Source::new("a.toml", "seed = 1");
        let start = source.add("--set seed=2", "seed = 2");
        assert_eq!(source.location(start).name, "--set seed=2");
        assert_eq!(source.location(start + 7).column, 8);
        assert_eq!(source.text(&(start..start + 4)), "seed");
        assert_eq!(source.location(8).name, "a.toml");
    }

    #[test]
    fn offset_is_clamped_to_the_end() {
        assert_eq!(Source::new("a", "xy").location(99).column, 3);
        assert_eq!(Source::new("a", "").location(0).line, 1);
    }
}
