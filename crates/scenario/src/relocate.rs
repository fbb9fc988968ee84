//! Maps diagnostics from [generated TOML](crate::file::ScenarioFile::to_toml) back to the text that
//! the user wrote, by matching key paths.

use toml::de::DeValue;

use crate::diagnostic::{Diagnostic, Rejected};
use crate::source::{ByteSpan, Source};
use crate::text;
use crate::tree::{self, TreeTable, TreeValue};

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
    let mut source = Source::new(name, text::decode(bytes).0);
    // These overrides were already parsed when the text was generated, so parsing them again cannot
    // fail.
    let pairs: Vec<_> =
        overrides.iter().flat_map(|pair| tree::parse_override(&mut source, pair)).collect();
    let toml = source.file().toml.clone();
    let mut table = tree::parse(&toml).0;
    for pair in &pairs {
        let _ = tree::apply_override(&mut table, pair);
    }
    let originals = items(&table);
    let copies = items(&tree::parse(&generated.source.file().toml).0);
    let mut locate = |span: &ByteSpan| {
        let piece = generated.source.piece(span.start);
        if piece.start > 0 {
            let start = source.adopt(piece);
            return start + span.start - piece.start..start + span.end - piece.start;
        }
        let contains =
            |item: &&TomlItem| item.span.start <= span.start && span.end <= item.span.end;
        let Some(copy) = copies.iter().filter(contains).min_by_key(|item| item.span.len()) else {
            return 0..0;
        };
        if let Some(value) =
            options.iter().find(|it| copy.path.starts_with(&format!("{}.", it.key)))
        {
            let start = source.add("the command line", &value.option);
            return start..start + value.option.len();
        }
        // If a value is not in the original text, point to the closest enclosing table instead.
        let is_origin = |item: &&TomlItem| copy.path.starts_with(&item.path);
        let rank = |item: &&TomlItem| (item.path.len(), item.is_key == copy.is_key);
        let Some(original) = originals.iter().filter(is_origin).max_by_key(rank) else {
            return 0..0;
        };
        let inside = |source: &Source, span| source.text(&source.inside_quotes(span)).to_owned();
        let (from, to) =
            (generated.source.inside_quotes(&copy.span), source.inside_quotes(&original.span));
        let is_same = inside(&generated.source, &copy.span) == inside(&source, &original.span);
        match is_same && from.start <= span.start && span.end <= from.end {
            true => to.start + span.start - from.start..to.start + span.end - from.start,
            false => original.span.clone(),
        }
    };
    let mut diagnostics = generated.diagnostics.clone();
    for Diagnostic { span, context, .. } in &mut diagnostics {
        *span = locate(span);
        context.iter_mut().for_each(|(span, _)| *span = locate(span));
    }
    diagnostics.sort_by_key(|diagnostic| diagnostic.span.start);
    Rejected { source, diagnostics }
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
