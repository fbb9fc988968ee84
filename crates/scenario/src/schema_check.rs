//! Checks the keys and types of a file against its JSON Schema. Invalid entries are reported and
//! removed, so that the rest of the file can still be validated.
//!
//! Editors use the same schema (`sim schema`), so they always agree with the loader. Only the JSON
//! Schema keywords that are generated from our types are supported.

use serde_json::Value as Json;
use toml::de::{DeArray, DeValue};

use crate::diagnostic::{Diagnostic, Topic};
use crate::file::DATE;
use crate::guessed_keys::{self, TOP_LEVEL};
use crate::source::ByteSpan;
use crate::suggest;
use crate::tree::{TreeKey, TreeTable, TreeValue, article};
use sim_node::config;

/// The keys that define the nodes and the script.
const STRUCTURAL_KEYS: [&str; 3] = ["cluster", "node", "script"];

/// The tables whose keys are everyday words, such as `name` and `wait`. Finding such a key in
/// another table does not suggest that it was meant for one of these.
const SELF_CONTAINED_TABLES: [&str; 2] = ["workload", "lesson"];

/// Checks a whole file and returns its errors. Missing top-level keys are reported at `end`.
/// `description` is the name used for the file in error messages.
pub(super) fn check(
    table: &mut TreeTable<'_>,
    schema: &Json,
    end: ByteSpan,
    description: &str,
) -> Vec<Diagnostic> {
    let mut checker = SchemaChecker { root: schema, errors: Vec::new() };
    checker.check_table(table, schema, &end, description);
    checker.errors
}

struct SchemaChecker<'a> {
    root: &'a Json,
    errors: Vec<Diagnostic>,
}

impl<'a> SchemaChecker<'a> {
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
    fn check_value(&mut self, value: &mut TreeValue<'_>, schema: &'a Json, key: &str) -> bool {
        let alternatives = self.alternatives(schema);
        let kind = json_type(value.get_ref(), schema);
        let Some(&matching_schema) =
            alternatives.iter().find(|choice| types(choice).contains(&kind))
        else {
            self.report_wrong_type(value, schema, &alternatives, key);
            return false;
        };

        let span = value.span();
        match value.get_mut() {
            DeValue::Table(table) => {
                self.check_table(table, matching_schema, &span, &format!("`{key}`"))
            }
            DeValue::Array(items) => {
                // Drop the invalid items, but keep the array.
                for mut item in std::mem::replace(items, DeArray::new()) {
                    let is_valid = self.check_value(&mut item, &matching_schema["items"], key);
                    if is_valid {
                        items.push(item);
                    }
                }
                true
            }
            DeValue::Integer(number) => {
                let number = i128::from_str_radix(number.as_str(), number.radix());
                self.check_range(number.ok(), span, matching_schema, key)
            }
            _ => true,
        }
    }

    /// Reports a value whose type matches none of the schemas in `choices`.
    fn report_wrong_type(
        &mut self,
        value: &TreeValue<'_>,
        schema: &Json,
        choices: &[&Json],
        key: &str,
    ) {
        let mut allowed: Vec<&str> = choices.iter().flat_map(|choice| types(choice)).collect();
        allowed.retain(|kind| *kind != "null");

        let expected: Vec<&str> = allowed.iter().map(|kind| article(toml_type(kind))).collect();
        let expected = suggest::join_list(&expected, "or");
        let found = article(value.get_ref().type_str());
        let message = format!("invalid type for `{key}`");
        let label = format!("expected {expected}, found {found}");

        let mut hint = description_hint(key, schema);
        if let Some(text) = value.get_ref().as_str() {
            let is_quoted_integer = text.parse::<i64>().is_ok() && allowed.contains(&"integer");
            let is_quoted_boolean =
                matches!(text, "true" | "false") && allowed.contains(&"boolean");
            if is_quoted_integer || is_quoted_boolean {
                hint = Some(format!("remove the quotes: `{text}`"));
            }
        }
        self.errors.push(Diagnostic::new(message, value.span(), label).maybe_hint(hint));
    }

    /// Checks a table and removes its invalid entries. Returns false if that leaves it without a
    /// required key.
    fn check_table(
        &mut self,
        table: &mut TreeTable<'_>,
        schema: &'a Json,
        span: &ByteSpan,
        name: &str,
    ) -> bool {
        let written_keys: Vec<_> = table.keys().cloned().collect();
        for key in &written_keys {
            let Some(value) = table.get_mut(key) else { continue };
            let is_valid = self.check_entry(key, value, schema, name);
            if !is_valid {
                table.remove(key);
            }
        }

        let Some(required) = schema["required"].as_array() else { return true };
        let mut is_complete = true;
        for key in required.iter().filter_map(Json::as_str) {
            if table.get(key).is_some() {
                continue;
            }
            is_complete = false;
            // A key that was removed above has already been reported.
            if !written_keys.iter().any(|written| written.get_ref() == key) {
                self.errors.push(missing_key(key, schema, span, name));
            }
        }
        is_complete
    }

    /// Checks an entry against the schema of its table. Returns false if it should be removed.
    fn check_entry(
        &mut self,
        key: &TreeKey<'_>,
        value: &mut TreeValue<'_>,
        schema: &'a Json,
        table_name: &str,
    ) -> bool {
        let name: &str = key.get_ref();
        let properties = &schema["properties"];
        let property = properties.get(name);
        let first_new_error = self.errors.len();

        let is_valid = if let Some(property) = property {
            self.check_value(value, property, name)
        } else if schema["additionalProperties"].is_object() {
            self.check_value(value, &schema["additionalProperties"], name)
        } else {
            self.errors.push(self.unknown_key(key, value, properties, table_name));
            false
        };

        // After a structural error, the checks that need all nodes and steps are skipped. An
        // unknown table counts, because it may be a misspelt `[cluster]` or `[[node]]`.
        let is_table = value.get_ref().is_table() || value.get_ref().is_array();
        let is_unknown_table = is_table && properties.is_object() && property.is_none();
        if STRUCTURAL_KEYS.contains(&name) || is_unknown_table {
            for error in &mut self.errors[first_new_error..] {
                error.topic = Topic::Structure;
            }
        }
        is_valid
    }

    fn unknown_key(
        &self,
        key: &TreeKey<'_>,
        value: &TreeValue<'_>,
        properties: &'a Json,
        table_name: &str,
    ) -> Diagnostic {
        let name: &str = key.get_ref();
        let is_top_level = std::ptr::eq(properties, &self.root["properties"]);
        let table = if is_top_level { TOP_LEVEL } else { table_name.trim_matches('`') };
        let hint = self.hint_for_key(name, value, properties, table);

        let label = format!("not allowed in {table_name}");
        Diagnostic::new(format!("unknown key `{name}`"), key.span(), label).maybe_hint(hint)
    }

    /// Returns a hint for an unknown key. It is more likely to be meant for `table` than for any
    /// other, so the alternatives there come first.
    fn hint_for_key(
        &self,
        key: &str,
        value: &TreeValue<'_>,
        properties: &'a Json,
        table: &str,
    ) -> Option<String> {
        let is_scenario = self.root["properties"].get("script").is_some();
        if is_scenario && let Some(hint) = guessed_keys::hint(table, key) {
            return Some(hint.to_owned());
        }

        let known = properties.as_object()?;
        let with_same_type = known.iter().filter(|(_, schema)| self.allows_type(schema, value));
        if let Some(near) = suggest::nearest(key, with_same_type.map(|(name, _)| name.as_str())) {
            return Some(format!("did you mean `{near}`?"));
        }
        self.misplaced_key_hint(key, value, table)
            .or_else(|| suggest::hint(key, known.keys().map(String::as_str)))
    }

    /// Returns a hint that names the place in which an unknown key of `table` would be valid.
    fn misplaced_key_hint(&self, key: &str, value: &TreeValue<'_>, table: &str) -> Option<String> {
        let top_level = self.root["properties"].as_object()?;
        if let Some(schema) = top_level.get(key) {
            if self.allows_table(schema) && value.get_ref().is_table() {
                return Some(format!("`[{key}]` is a table of its own, at the top level"));
            }
            if self.allows_table(&schema["items"]) && value.get_ref().is_array() {
                return Some(format!("`[[{key}]]` is a table of its own, at the top level"));
            }
            if !self.allows_table(schema) && !self.allows_table(&schema["items"]) {
                return Some(format!(
                    "`{key}` belongs at the top of the file, before the first table"
                ));
            }
        }

        let mut places = Vec::new();
        for (name, schema) in top_level {
            if table != TOP_LEVEL && SELF_CONTAINED_TABLES.contains(&name.as_str()) {
                continue;
            }
            if self.allows_key(&schema["items"], key) {
                places.push(format!("`[[{name}]]`"));
            } else if self.allows_key(schema, key) {
                places.push(format!("`[{name}]`"));
            }
        }
        if !places.is_empty() {
            return Some(format!("`{key}` belongs in {}", places.join(" or ")));
        }

        if !top_level.contains_key("config") {
            return None;
        }
        let directive = config_directive(key)?;
        let place =
            if table == "node" { "this node's `config`, or in `[config]`" } else { "`[config]`" };
        Some(format!("`{directive}` is a redis.conf directive and belongs in {place}"))
    }

    fn allows_type(&self, schema: &'a Json, value: &TreeValue<'_>) -> bool {
        let kind = json_type(value.get_ref(), schema);
        self.alternatives(schema).iter().any(|choice| types(choice).contains(&kind))
    }

    fn allows_table(&self, schema: &'a Json) -> bool {
        self.alternatives(schema).iter().any(|choice| types(choice).contains(&"object"))
    }

    fn allows_key(&self, schema: &'a Json, key: &str) -> bool {
        self.alternatives(schema).iter().any(|choice| choice["properties"].get(key).is_some())
    }

    /// Checks an integer against the bounds of its schema. `number` is `None` if it overflowed.
    fn check_range(
        &mut self,
        number: Option<i128>,
        span: ByteSpan,
        schema: &Json,
        key: &str,
    ) -> bool {
        let format = schema["format"].as_str().unwrap_or_default();
        let type_min = if format.starts_with("uint") { 0 } else { i128::from(i64::MIN) };
        let type_max = match format {
            "uint32" => i128::from(u32::MAX),
            "uint64" => i128::from(u64::MAX),
            _ => i128::from(i64::MAX),
        };
        let min = schema["minimum"].as_i64().map_or(type_min, i128::from);
        let max = schema["maximum"].as_i64().map_or(type_max, i128::from);

        let is_valid = number.is_some_and(|number| (min..=max).contains(&number));
        if !is_valid {
            let label = format!("must be between {min} and {max}");
            self.errors.push(Diagnostic::new(format!("`{key}` is out of range"), span, label));
        }
        is_valid
    }
}

fn missing_key(key: &str, schema: &Json, span: &ByteSpan, table_name: &str) -> Diagnostic {
    // An array item is named after the array's key, which could produce "`steps` is missing
    // `steps`".
    let table = if table_name == format!("`{key}`") { "this table" } else { table_name };
    let message = format!("{table} is missing the key `{key}`");
    Diagnostic::new(message, span.clone(), format!("expected `{key}`"))
        .maybe_hint(description_hint(key, &schema["properties"][key]))
}

/// Returns true if a top-level table of a schema, or each table of an array, has this key.
pub(super) fn table_has_key(root: &Json, table: &str, key: &str) -> bool {
    let checker = SchemaChecker { root, errors: Vec::new() };
    let schema = &root["properties"][table];
    checker.allows_key(schema, key) || checker.allows_key(&schema["items"], key)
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
fn description_hint(key: &str, schema: &Json) -> Option<String> {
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
