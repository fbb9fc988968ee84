//! Maps diagnostics from [generated TOML](crate::file::ScenarioFile::to_toml) back to the text that
//! the user wrote, by matching key paths.

use toml::de::DeValue;

use crate::diagnostic::{Diagnostic, Rejected};
use crate::source::{ByteSpan, Source};
use crate::tree::{self, TreeTable, TreeValue};
use crate::{step_lines, steps_only, text};
use sim_core::SharedSort;

/// A scenario value that came from a command-line option.
#[derive(Debug, Clone)]
pub struct OptionOrigin {
    /// The key path, with list indices as numbers, such as `node.3`.
    pub key: String,
    /// The option as the user typed it.
    pub option: String,
}

/// A key or a value of a TOML document.
struct TomlItem {
    /// The key path, with a dot after each part.
    path: String,
    is_key: bool,
    span: ByteSpan,
}

/// Remaps each diagnostic so that it points to its origin: the original file, an override, an
/// imported file or a command-line option.
pub fn relocate(
    generated: &Rejected,
    name: &str,
    bytes: &[u8],
    overrides: &[String],
    options: &[OptionOrigin],
) -> Rejected {
    const START_OF_FILE: ByteSpan = 0..0;

    let (text, _) = text::decode(bytes);
    let mut original = steps_only::detect(Source::new(name, text));
    let original_items = items_with_overrides(&mut original, overrides);
    let (generated_table, _) = tree::parse(&generated.source.file().toml);
    let mut mapper = SpanMapper {
        generated: &generated.source,
        generated_items: items(&generated_table),
        original,
        original_items,
        options,
    };

    let mut diagnostics = generated.diagnostics.clone();
    for Diagnostic { span, context, .. } in &mut diagnostics {
        *span = mapper.map(span).unwrap_or(START_OF_FILE);
        for (span, _) in context {
            *span = mapper.map(span).unwrap_or(START_OF_FILE);
        }
    }
    diagnostics.shared_sort_by_key(|diagnostic| diagnostic.span.start);
    Rejected { source: mapper.original, diagnostics }
}

/// Maps spans in the generated source to spans in the original one.
struct SpanMapper<'a> {
    generated: &'a Source,
    generated_items: Vec<TomlItem>,
    /// Imported files and options are appended as spans are mapped to them.
    original: Source,
    original_items: Vec<TomlItem>,
    options: &'a [OptionOrigin],
}

impl SpanMapper<'_> {
    /// Returns the origin of a span in the generated source, if it has one.
    ///
    /// If the origin is an imported file or a command-line option, its text is added to the
    /// original source, so that the result can point into it.
    fn map(&mut self, span: &ByteSpan) -> Option<ByteSpan> {
        let piece = self.generated.piece(span.start);
        // The scenario itself is at offset 0, and imported files follow it.
        let is_imported = piece.start > 0;
        if is_imported {
            let new_start = self.original.adopt(piece);
            return Some(rebase(span, piece.start, new_start));
        }

        // Find the innermost TOML item, whose key path identifies the origin.
        let item = self
            .generated_items
            .iter()
            .filter(|item| encloses(&item.span, span))
            .min_by_key(|item| item.span.len())?;

        for OptionOrigin { key, option } in self.options {
            if item.path.starts_with(&format!("{key}.")) {
                let start = self.original.add("the command line", option);
                return Some(start..start + option.len());
            }
        }
        self.map_within_item(span, item)
    }

    /// Maps a span inside a generated item to the corresponding item of the original.
    fn map_within_item(&self, span: &ByteSpan, item: &TomlItem) -> Option<ByteSpan> {
        // If a value is not in the original text, point to the closest enclosing table instead.
        let origin = self
            .original_items
            .iter()
            .filter(|origin| item.path.starts_with(&origin.path))
            .max_by_key(|origin| (origin.path.len(), origin.is_key == item.is_key))?;

        // A position inside a value only carries over if the text is the same.
        let from = self.generated.inside_quotes(&item.span);
        let to = self.original.inside_quotes(&origin.span);
        if self.generated.text(&from) == self.original.text(&to) && encloses(&from, span) {
            return Some(rebase(span, from.start, to.start));
        }
        Some(origin.span.clone())
    }
}

fn encloses(outer: &ByteSpan, inner: &ByteSpan) -> bool {
    outer.start <= inner.start && inner.end <= outer.end
}

fn rebase(span: &ByteSpan, old_base: usize, new_base: usize) -> ByteSpan {
    new_base + span.start - old_base..new_base + span.end - old_base
}

/// Adds the overrides to `source`, and returns the items of its file with the overrides applied.
fn items_with_overrides(source: &mut Source, overrides: &[String]) -> Vec<TomlItem> {
    // These overrides were already parsed when the text was generated, so parsing them again cannot
    // fail.
    let pairs: Vec<_> =
        overrides.iter().flat_map(|pair| tree::parse_override(source, pair)).collect();
    let text = source.file().toml.clone();
    let (mut table, _) = steps_only::parse(source, &text);
    for pair in &pairs {
        let _ = tree::apply_override(&mut table, pair);
    }
    step_lines::expand(&mut table, source);
    items(&table)
}

fn items(table: &TreeTable<'_>) -> Vec<TomlItem> {
    let mut items = Vec::new();
    collect_table(table, "", &mut items);
    items
}

fn collect_table(table: &TreeTable<'_>, path: &str, items: &mut Vec<TomlItem>) {
    for (key, value) in table {
        let path = format!("{path}{}.", key.get_ref());
        items.push(TomlItem { path: path.clone(), is_key: true, span: key.span() });
        collect_value(value, path, items);
    }
}

fn collect_value(value: &TreeValue<'_>, path: String, items: &mut Vec<TomlItem>) {
    match value.get_ref() {
        DeValue::Table(table) => collect_table(table, &path, items),
        DeValue::Array(list) => {
            for (index, value) in list.iter().enumerate() {
                collect_value(value, format!("{path}{index}."), items);
            }
        }
        _ => {}
    }
    items.push(TomlItem { path, is_key: false, span: value.span() });
}
