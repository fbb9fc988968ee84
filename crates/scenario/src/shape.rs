//! Checks the keys and types of a file against its JSON Schema. Invalid entries are reported and
//! removed, so that the rest of the file can still be validated.
//!
//! Editors use the same schema (`sim schema`), so they always agree with the loader. Only the JSON
//! Schema keywords that are generated from our types are supported.

use serde_json::Value as Json;
use toml::de::{DeArray, DeValue};

use crate::diagnostic::{Diagnostic, Topic};
use crate::file::DATE;
use crate::source::ByteSpan;
use crate::suggest;
use crate::tree::{TreeTable, TreeValue, article};
use sim_node::config;

/// The keys that define the nodes and the script.
const STRUCTURE: [&str; 3] = ["cluster", "node", "script"];

/// Checks a whole file and returns its errors. Missing top-level keys are reported at `end`.
/// `description` is the name used for the file in error messages.
pub(super) fn check(
    table: &mut TreeTable<'_>,
    schema: &Json,
    end: ByteSpan,
    description: &str,
) -> Vec<Diagnostic> {
    let mut shape = Shape { root: schema, errors: Vec::new() };
    shape.table(table, schema, &end, description);
    shape.errors
}

struct Shape<'a> {
    root: &'a Json,
    errors: Vec<Diagnostic>,
}

impl<'a> Shape<'a> {
    /// Resolves a `$ref` to its definition.
    fn resolve(&self, schema: &'a Json) -> &'a Json {
        let Some(path) = schema["$ref"].as_str() else { return schema };
        self.root.pointer(path.trim_start_matches('#')).unwrap_or(&Json::Null)
    }

    /// Flattens `anyOf` into the list of schemas that a value may match.
    fn alternatives(&self, schema: &'a Json) -> Vec<&'a Json> {
        let schema = self.resolve(schema);
        match schema["anyOf"].as_array() {
            Some(choices) => choices.iter().flat_map(|choice| self.alternatives(choice)).collect(),
            None => vec![schema],
        }
    }

    /// Validates a value. Returns false if the caller should remove it.
    fn value(&mut self, value: &mut TreeValue<'_>, schema: &'a Json, key: &str) -> bool {
        let alternatives = self.alternatives(schema);
        let kind = json_type(value.get_ref(), schema);
        let Some(&chosen) = alternatives.iter().find(|choice| types(choice).contains(&kind)) else {
            self.wrong_type(value, schema, &alternatives, key);
            return false;
        };
        let span = value.span();
        match value.get_mut() {
            DeValue::Table(table) => {
                return self.table(table, chosen, &span, &format!("`{key}`"));
            }
            DeValue::Array(items) => {
                let all = std::mem::replace(items, DeArray::from_iter([])).into_iter();
                let mut fits = |item: &mut TreeValue<'_>| self.value(item, &chosen["items"], key);
                *items = all.filter_map(|mut item| fits(&mut item).then_some(item)).collect();
            }
            DeValue::Integer(number) => {
                let wide = i128::from_str_radix(number.as_str(), number.radix());
                return self.range(wide.ok(), span, chosen, key);
            }
            _ => {}
        }
        true
    }

    fn wrong_type(&mut self, value: &TreeValue<'_>, schema: &Json, choices: &[&Json], key: &str) {
        let kinds = choices.iter().flat_map(|choice| types(choice)).filter(|kind| *kind != "null");
        let kinds: Vec<&str> = kinds.collect();
        let expected: Vec<&str> = kinds.iter().map(|kind| article(toml_type(kind))).collect();
        let expected = suggest::join_list(&expected, "or");
        let found = article(value.get_ref().type_str());
        let message = format!("invalid type for `{key}`");
        let label = format!("expected {expected}, found {found}");
        let error = Diagnostic::new(message, value.span(), label).maybe_hint(meaning(key, schema));
        let quoted = value.get_ref().as_str().filter(|text| {
            let is_number = text.parse::<i64>().is_ok() && kinds.contains(&"integer");
            is_number || matches!(*text, "true" | "false") && kinds.contains(&"boolean")
        });
        let unquoted = quoted.map(|text| format!("remove the quotes: `{text}`"));
        self.errors.push(error.maybe_hint(unquoted));
    }

    /// Checks a table, and returns false if a required key is missing.
    fn table(
        &mut self,
        table: &mut TreeTable<'_>,
        schema: &'a Json,
        span: &ByteSpan,
        name: &str,
    ) -> bool {
        let known = schema["properties"].as_object();
        let names = || known.into_iter().flat_map(|known| known.keys().map(String::as_str));
        let keys: Vec<_> = table.keys().cloned().collect();
        let present: Vec<String> = keys.iter().map(|key| key.get_ref().to_string()).collect();
        for key in keys {
            let Some(value) = table.get_mut(&key) else { continue };
            let word = key.get_ref().as_ref();
            let before = self.errors.len();
            let is_table = value.get_ref().is_table() || value.get_ref().is_array();
            let fits = if let Some(property) = known.and_then(|known| known.get(word)) {
                self.value(value, property, word)
            } else if schema["additionalProperties"].is_object() {
                self.value(value, &schema["additionalProperties"], word)
            } else {
                let message = format!("unknown key `{word}`");
                let label = format!("not allowed in {name}");
                let hint = self
                    .misplaced(word)
                    .or_else(|| suggest::hint(word, names().collect::<Vec<_>>()));
                self.errors.push(Diagnostic::new(message, key.span(), label).maybe_hint(hint));
                false
            };
            let is_unknown_table = is_table && known.is_some_and(|known| !known.contains_key(word));
            if STRUCTURE.contains(&word) || is_unknown_table {
                self.errors[before..].iter_mut().for_each(|it| it.topic = Topic::Structure);
            }
            if !fits {
                table.remove(&key);
            }
        }
        let required = schema["required"].as_array().into_iter().flatten().filter_map(Json::as_str);
        let mut complete = true;
        for key in required {
            complete &= table.get(key).is_some();
            if !present.iter().any(|present| present == key) {
                let meaning = meaning(key, &schema["properties"][key]);
                // An array item is named after the array's key, which could produce "`steps` is
                // missing `steps`".
                let is_item = name == format!("`{key}`");
                let message = format!(
                    "{} is missing the key `{key}`",
                    if is_item { "this table" } else { name }
                );
                let error = Diagnostic::new(message, span.clone(), format!("expected `{key}`"));
                self.errors.push(error.maybe_hint(meaning));
            }
        }
        complete
    }

    /// Returns a hint that names the table in which an unknown key would be valid.
    fn misplaced(&self, key: &str) -> Option<String> {
        let tables = self.root["properties"].as_object()?;
        if tables
            .get(key)
            .is_some_and(|it| self.alternatives(it).iter().all(|it| !types(it).contains(&"object")))
        {
            return Some(format!("`{key}` belongs at the top of the file, before the first table"));
        }
        let has_key = |schema: &'a Json| {
            self.alternatives(schema).iter().any(|table| table["properties"].get(key).is_some())
        };
        let table = tables.iter().find_map(|(name, schema)| match has_key(&schema["items"]) {
            true => Some(format!("[[{name}]]")),
            false => has_key(schema).then(|| format!("[{name}]")),
        });
        table.map(|table| format!("`{key}` belongs in `{table}`")).or_else(|| {
            let directive = config_directive(key).filter(|_| tables.contains_key("config"))?;
            Some(format!("`{directive}` is a redis.conf directive and belongs in `[config]`"))
        })
    }

    fn range(&mut self, number: Option<i128>, span: ByteSpan, schema: &Json, key: &str) -> bool {
        let bound = |name: &str| schema[name].as_i64().map(i128::from);
        let unsigned = schema["format"].as_str().is_some_and(|format| format.starts_with("uint"));
        let least = bound("minimum").unwrap_or(if unsigned { 0 } else { i128::from(i64::MIN) });
        let most = bound("maximum").unwrap_or(match schema["format"].as_str() {
            Some("uint32") => i128::from(u32::MAX),
            Some("uint64") => i128::from(u64::MAX),
            _ => i128::from(i64::MAX),
        });
        let fits = number.is_some_and(|number| (least..=most).contains(&number));
        if !fits {
            let label = format!("must be between {least} and {most}");
            self.errors.push(Diagnostic::new(format!("`{key}` is out of range"), span, label));
        }
        fits
    }
}

/// Finds a directive by name, accepting underscores and a missing `cluster-` prefix.
pub(super) fn config_directive(key: &str) -> Option<&'static str> {
    let key = key.replace('_', "-");
    let mut names = config::directives().flat_map(|directive| directive.names());
    names.find(|name| *name == key || name.strip_prefix("cluster-") == Some(&key))
}

/// Returns the types that a schema allows.
fn types(schema: &Json) -> Vec<&str> {
    match &schema["type"] {
        Json::String(name) => vec![name],
        Json::Array(names) => names.iter().filter_map(Json::as_str).collect(),
        _ => Vec::new(),
    }
}

/// Returns the schema's description of a key, for use as a hint.
fn meaning(key: &str, schema: &Json) -> Option<String> {
    schema["description"].as_str().map(|meaning| format!("`{key}`: {meaning}"))
}

/// Returns the JSON type of a TOML value. A date counts as a string if the schema expects a date.
fn json_type(value: &DeValue<'_>, schema: &Json) -> &'static str {
    match value {
        DeValue::String(_) => "string",
        DeValue::Integer(_) => "integer",
        DeValue::Float(_) => "number",
        DeValue::Boolean(_) => "boolean",
        DeValue::Datetime(_) if schema["pattern"] == DATE => "string",
        DeValue::Datetime(_) => "date",
        DeValue::Array(_) => "array",
        DeValue::Table(_) => "object",
    }
}

/// Returns the TOML name of a JSON type.
fn toml_type(name: &str) -> &str {
    match name {
        "number" => "float",
        "object" => "table",
        other => other,
    }
}
