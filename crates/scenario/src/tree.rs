//! Parses TOML into a tree of spanned values, and applies command-line overrides to it.

use std::borrow::Cow;

use toml::Spanned;
use toml::de::{DeArray, DeString, DeTable, DeValue};

use crate::diagnostic::{Diagnostic, Topic};
use crate::source::Source;

/// A TOML value with its span.
pub(super) type TreeValue<'t> = Spanned<DeValue<'t>>;
/// A TOML table whose keys and values have spans.
pub(super) type TreeTable<'t> = DeTable<'t>;
pub(super) type TreeKey<'t> = Spanned<DeString<'t>>;

/// Each error costs a scan of the text before it.
const SYNTAX_ERRORS_MAX: usize = 200;

/// Parses TOML with error recovery, and returns the partial table along with the syntax errors.
pub(super) fn parse(text: &str) -> (TreeTable<'_>, Vec<Diagnostic>) {
    let (table, errors) = DeTable::parse_recoverable(text);
    let mut diagnostics: Vec<Diagnostic> = Vec::new();
    for error in errors.into_iter().take(SYNTAX_ERRORS_MAX) {
        let span = error.span().unwrap_or(0..0);
        // A single typo often causes several errors on the same line, so keep only the first.
        let line_has_error = diagnostics.iter().any(|known| {
            text.get(known.span.start..span.start).is_some_and(|between| !between.contains('\n'))
        });
        if line_has_error {
            continue;
        }

        let (title, label) = match error.message().split_once(", expected ") {
            Some((title, expected)) => (title, format!("expected {expected}")),
            None => (error.message(), String::new()),
        };
        let hint = directive_hint(text, span.start, title);
        let error = Diagnostic::new(format!("invalid TOML: {title}"), span, label);
        diagnostics.push(error.maybe_hint(hint).with_topic(Topic::Syntax));
    }
    (table.into_inner(), diagnostics)
}

/// Returns the hint for a syntax error at `offset`, if it is in a line of redis.conf in `[config]`.
fn directive_hint(text: &str, offset: usize, problem: &str) -> Option<String> {
    let before = text.get(..offset)?;
    let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
    let header = before[..line_start].lines().rfind(|line| line.starts_with('['))?;
    if !header.starts_with("[config]") {
        return None;
    }
    if problem.starts_with("duplicate key") {
        return Some("set each directive once, as in `save = \"900 1 300 10\"`".to_owned());
    }

    let line = text[line_start..].lines().next()?;
    let line = line.split(" #").next()?.trim();
    let (name, value) = line.split_once([' ', '\t', '='])?;
    let value = value.trim_start_matches([' ', '\t', '=']).trim_matches('"');
    let is_name = name.starts_with(|c: char| c.is_ascii_alphabetic());
    (is_name && !value.contains(['"', '\'', '[', '\\']))
        .then(|| format!("write `{name} = \"{value}\"`"))
}

/// Returns true if parsing can safely continue after this syntax error. For example, a missing
/// comma or an unquoted value is recoverable, but an unclosed string or bracket is not.
pub(super) fn is_recoverable(text: &str, error: &Diagnostic) -> bool {
    let (before, after) = text.split_at_checked(error.span.start).unwrap_or((text, ""));
    let before = before.rsplit('\n').next().unwrap_or_default();
    let after = after.split(['\n', '#']).next().unwrap_or_default();

    const DELIMITERS: [char; 6] = ['"', '\'', '[', ']', '{', '}'];
    let is_bare_value =
        before.contains('=') && !before.contains(DELIMITERS) && !after.contains(DELIMITERS);
    let lacks_comma_between_lines =
        error.message.contains("missing comma between array") && before.trim().is_empty();
    is_bare_value || lacks_comma_between_lines
}

/// Adds an empty script if `[script]` is missing or was removed by the schema check, so that the
/// other tables can still be checked.
pub(super) fn ensure_script(table: &mut TreeTable<'_>) {
    if table.get("script").is_none() {
        let (empty, _) = DeTable::parse_recoverable("script.steps = []");
        for (key, value) in empty.into_inner() {
            table.insert(key, value);
        }
    }
}

/// A `key=value` override from the command line, formatted as TOML.
#[derive(Debug)]
pub(super) struct KeyOverride {
    text: String,
    /// The offset of the override in the source.
    start: usize,
}

/// Parses a `key=value` override and adds it to the source. A value that is not valid TOML is
/// treated as a string.
///
/// # Errors
/// Fails if the `=` is missing or the key is invalid.
pub(super) fn parse_override(source: &mut Source, pair: &str) -> Result<KeyOverride, Diagnostic> {
    let name = format!("--set {pair}");
    let Some((key, _)) = pair.split_once('=') else {
        let start = source.add(name, pair);
        let span = start..start + pair.len();
        return Err(Diagnostic::new(
            "`--set` needs a key and a value",
            span,
            "expected `KEY=VALUE`",
        )
        .hint("use the form `--set network.latency=5ms`"));
    };

    if let Some(text) = override_toml(pair) {
        let start = source.add(name, text.clone());
        return Ok(KeyOverride { text, start });
    }

    let start = source.add(name, pair);
    Err(Diagnostic::new(
        "invalid key in `--set`",
        start..start + key.len(),
        "expected a key such as `network.latency`",
    ))
}

/// Returns an override as a line of TOML. Its value is tried as TOML, and then as a string.
pub(super) fn override_toml(pair: &str) -> Option<String> {
    let (key, value) = pair.split_once('=')?;
    let quoted = toml::Value::String(value.to_owned()).to_string();
    let mut lines = [value, quoted.as_str()].into_iter().map(|value| format!("{key}={value}"));
    lines.find(|text| !text.contains('\n') && DeTable::parse(text).is_ok())
}

/// Applies an override to the table.
///
/// # Errors
/// Fails if a parent of the key is not a table.
pub(super) fn apply_override<'t>(
    table: &mut TreeTable<'t>,
    pair: &'t KeyOverride,
) -> Result<(), Diagnostic> {
    let (over, _) = DeTable::parse_recoverable(&pair.text);
    let over = shift_spans(over.into_inner(), pair.start);
    add_member_tables(table, &over);
    merge(table, over)
}

/// Adds a `[[node]]` with `member = true` for each port in an override such as `node.7001.zone=a`
/// that has no table of its own.
fn add_member_tables<'t>(root: &mut TreeTable<'t>, overrides: &TreeTable<'t>) {
    let Some((key, by_port)) = overrides.get_key_value("node") else { return };
    let Some(by_port) = by_port.get_ref().as_table() else { return };
    if root.get("node").is_none() {
        root.insert(key.clone(), Spanned::new(key.span(), DeValue::Array(DeArray::new())));
    }
    let Some(DeValue::Array(nodes)) = root.get_mut("node").map(Spanned::get_mut) else { return };

    for port in by_port.keys() {
        let has_table =
            nodes.iter().any(|node| entry_name(node.get_ref()).as_deref() == Some(port.get_ref()));
        if !has_table && let Some(table) = member_table(port) {
            nodes.push(table);
        }
    }
}

/// Returns `{ port = PORT, member = true }`, or `None` if the key is not a number.
fn member_table<'t>(port: &TreeKey<'t>) -> Option<TreeValue<'t>> {
    let &Cow::Borrowed(digits) = port.get_ref() else { return None };
    let number = DeValue::parse(digits).ok()?.into_inner();
    if !number.is_integer() {
        return None;
    }

    let mut table = TreeTable::new();
    for (key, value) in [("port", number), ("member", DeValue::Boolean(true))] {
        table.insert(Spanned::new(port.span(), key.into()), Spanned::new(port.span(), value));
    }
    Some(Spanned::new(port.span(), DeValue::Table(table)))
}

/// Shifts all spans in the table by `by` bytes.
pub(super) fn shift_spans(table: TreeTable<'_>, by: usize) -> TreeTable<'_> {
    let entries = table.into_iter().map(|(key, value)| {
        let span = key.span();
        let key = Spanned::new(span.start + by..span.end + by, key.into_inner());
        (key, shift_value_spans(value, by))
    });
    entries.collect()
}

fn shift_value_spans(value: TreeValue<'_>, by: usize) -> TreeValue<'_> {
    let span = value.span();
    let value = match value.into_inner() {
        DeValue::Table(table) => DeValue::Table(shift_spans(table, by)),
        DeValue::Array(list) => {
            DeValue::Array(list.into_iter().map(|value| shift_value_spans(value, by)).collect())
        }
        plain => plain,
    };
    Spanned::new(span.start + by..span.end + by, value)
}

/// Merges `overrides` into `table`. Tables are merged recursively, and other values are replaced.
fn merge<'t>(table: &mut TreeTable<'t>, overrides: TreeTable<'t>) -> Result<(), Diagnostic> {
    for (key, value) in overrides {
        let span = value.span();
        let existing = table.get_mut(&key).map(Spanned::get_mut);
        match (existing, value.into_inner()) {
            (Some(DeValue::Table(subtable)), DeValue::Table(nested)) => merge(subtable, nested)?,
            (Some(DeValue::Array(list)), DeValue::Table(nested)) if list.iter().all(is_table) => {
                merge_into_list(&key, list, nested)?;
            }
            (Some(other), DeValue::Table(_)) => return Err(not_a_table(&key, other.type_str())),
            (_, value) => {
                // Remove the old key first, so that the entry gets the span of the new one.
                table.remove(&key);
                table.insert(key, Spanned::new(span, value));
            }
        }
    }
    Ok(())
}

fn is_table(value: &TreeValue<'_>) -> bool {
    value.get_ref().is_table()
}

/// Applies overrides to an array of tables. Entries are selected by name or port, as in
/// `workload.shop.rate=500` or `node.7000.clock-offset=5ms`.
fn merge_into_list<'t>(
    list_key: &TreeKey<'t>,
    list: &mut DeArray<'t>,
    overrides: TreeTable<'t>,
) -> Result<(), Diagnostic> {
    let list_name = list_key.get_ref();
    for (key, value) in overrides {
        let name: &str = key.get_ref();
        let names: Vec<_> = list.iter().map(|entry| entry_name(entry.get_ref())).collect();
        let Some(index) = names.iter().position(|known| known.as_deref() == Some(name)) else {
            let message = format!("unknown {list_name} `{name}`");
            let error = Diagnostic::new(message, key.span(), "not defined in this scenario");
            if list_name == "node" {
                return Err(error.hint("name the node by its port, as in `node.7001.zone=a`"));
            }
            let names: Vec<String> = names.into_iter().flatten().collect();
            return Err(error.hint(format!("use one of: {}", names.join(", "))));
        };

        // An override sets keys of an entry. It cannot replace the whole entry.
        let DeValue::Table(nested) = value.into_inner() else {
            let message = format!("`{list_name}.{name}` is a table");
            let label = "expected one of its keys after this";
            return Err(Diagnostic::new(message, key.span(), label));
        };
        if let Some(DeValue::Table(entry)) = list.get_mut(index).map(Spanned::get_mut) {
            merge(entry, nested)?;
        }
    }
    Ok(())
}

/// Returns the `name` or `port` that identifies a table in an array.
fn entry_name(value: &DeValue<'_>) -> Option<String> {
    let table = value.as_table()?;
    match (table.get("name"), table.get("port")) {
        (Some(name), _) => name.get_ref().as_str().map(str::to_owned),
        (None, Some(port)) => port.get_ref().as_integer().map(|port| port.as_str().to_owned()),
        (None, None) => None,
    }
}

fn not_a_table(key: &TreeKey<'_>, kind: &str) -> Diagnostic {
    let message = format!("`--set` cannot set a key inside `{}`", key.get_ref());
    Diagnostic::new(message, key.span(), format!("this is {}, not a table", article(kind)))
}

/// Describes a TOML type for error messages, such as "a string" or "an array".
pub(super) fn article(kind: &str) -> &'static str {
    match kind {
        "string" => "a string",
        "integer" => "an integer",
        "float" => "a float",
        "boolean" => "a boolean",
        "datetime" => "a date",
        "array" => "an array",
        _ => "a table",
    }
}

/// Converts TOML dates to strings, so that quoted and unquoted dates share one parser.
pub(super) fn dates_to_strings(table: &mut TreeTable<'_>) {
    let keys: Vec<_> = table.keys().cloned().collect();
    for key in keys {
        let Some(value) = table.get_mut(&key) else { continue };
        match value.get_mut() {
            DeValue::Table(inside) => dates_to_strings(inside),
            DeValue::Datetime(date) => *value.get_mut() = DeValue::String(date.to_string().into()),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses `text`, applies the overrides, and passes the table to `look`.
    fn with<T>(
        text: &str,
        pairs: &[&str],
        look: impl Fn(&TreeTable<'_>) -> T,
    ) -> Result<T, Diagnostic> {
        let mut source = Source::new("a.toml", text);
        let pairs: Vec<KeyOverride> =
            pairs.iter().map(|pair| parse_override(&mut source, pair)).collect::<Result<_, _>>()?;
        let (mut table, errors) = parse(text);
        assert_eq!(errors, []);
        for pair in &pairs {
            apply_override(&mut table, pair)?;
        }
        Ok(look(&table))
    }

    fn text_of(table: &TreeTable<'_>, key: &str) -> Option<String> {
        table.get(key)?.get_ref().as_str().map(str::to_owned)
    }

    #[test]
    fn an_override_replaces_a_value_or_adds_one() {
        let text = "seed = 1\n[network]\nlatency = '1ms'";
        let pairs = ["seed=7", "network.latency=5ms", "a=b"];
        with(text, &pairs, |table| {
            assert_eq!(table["seed"].get_ref().as_integer().unwrap().as_str(), "7");
            assert_eq!(table["network"].get_ref()["latency"].get_ref().as_str(), Some("5ms"));
            assert_eq!(text_of(table, "a").as_deref(), Some("b"));
        })
        .unwrap();
    }

    #[test]
    fn an_override_reaches_into_a_list_by_name() {
        let text = "[[workload]]\nname = 'a'\nrate = 1\n[[workload]]\nname = 'b'\nrate = 1";
        let rate = |table: &TreeTable<'_>, at: usize| {
            let list = table["workload"].get_ref().as_array().unwrap();
            list[at].get_ref()["rate"].get_ref().as_integer().unwrap().as_str().to_owned()
        };
        let rates = with(text, &["workload.b.rate=5"], |table| [rate(table, 0), rate(table, 1)]);
        assert_eq!(rates.unwrap(), ["1", "5"]);
        let unnamed = text.replace("name = 'a'\n", "");
        let rates =
            with(&unnamed, &["workload.b.rate=5"], |table| [rate(table, 0), rate(table, 1)]);
        assert_eq!(rates.unwrap(), ["1", "5"], "entries without a name keep their position");
        let error = with(text, &["workload.c.rate=5"], |_| ()).unwrap_err();
        assert_eq!(error.message, "unknown workload `c`");
        assert!(with(text, &["workload.a=5"], |_| ()).is_err());
    }

    #[test]
    fn an_override_is_underlined_in_its_own_text() {
        let mut source = Source::new("a.toml", "seed = 1");
        let pair = parse_override(&mut source, "seed=77").unwrap();
        let (mut table, _) = parse("seed = 1");
        apply_override(&mut table, &pair).unwrap();
        let span = table["seed"].span();
        assert_eq!(source.text(&span), "77");
        assert_eq!(source.location(span.start).name, "--set seed=77");
    }

    #[test]
    fn invalid_overrides_are_rejected() {
        let fails = |text, pair| with(text, &[pair], |_| ()).is_err();
        assert!(fails("seed = 1", "seed.x=1"));
        assert!(fails("seed = 1", "seed"));
        assert!(fails("seed = 1", "a b=1"));
        assert!(fails("seed = 1", "=1"));
    }

    #[test]
    fn override_cannot_set_several_keys() {
        assert!(with("", &["a=1\nb=2"], |_| ()).is_err());
    }
}
