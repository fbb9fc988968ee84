//! The `[settings]` table of a profile, which randomises the server configuration.

use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde::ser::{Serialize, Serializer};

use sim_core::{SharedSort, Version};
use sim_node::config::Config;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::bad_directive;
use sim_scenario::{Directive, Located};

/// A redis.conf directive and the values to choose from for each test case.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RandomisedSetting {
    pub name: String,
    /// The candidate values. Repeating a value makes it more likely.
    pub(crate) values: Vec<String>,
}

impl RandomisedSetting {
    #[must_use]
    pub fn new<const N: usize>(name: &str, values: [&str; N]) -> RandomisedSetting {
        RandomisedSetting { name: name.to_owned(), values: values.map(str::to_owned).to_vec() }
    }
}

/// Directives that the generator sets itself, so they cannot be randomised. Each has a hint for the
/// error message.
const RESERVED_DIRECTIVES: [(&str, &str); 3] = [
    ("cluster-node-timeout", "use the `node-timeouts` key instead"),
    ("cluster-enabled", "test cases always run in cluster mode"),
    ("port", "ports are assigned automatically"),
];

/// Validates `table` and merges it into `settings`, appending any errors to `errors`.
pub(super) fn read(
    table: &SettingTable,
    version: Version,
    settings: &mut Vec<RandomisedSetting>,
    errors: &mut Vec<Diagnostic>,
) {
    for (name, list) in &table.0 {
        let set_elsewhere = RESERVED_DIRECTIVES.iter().find(|(known, _)| name.value == *known);
        if let Some((known, hint)) = set_elsewhere {
            let message = format!("`{known}` cannot be set in `[settings]`");
            let error = Diagnostic::new(message, name.span.clone(), "not allowed here");
            errors.push(error.hint(*hint));
            continue;
        }
        if list.value.is_empty() {
            let label = "expected at least one value";
            let message = "this list is empty";
            errors.push(Diagnostic::new(message, list.span.clone(), label));
            continue;
        }

        // Validate each value by applying it to a default configuration.
        let mut values = Vec::new();
        for Located { value, span } in &list.value {
            let value = Located { value: value.to_string(), span: span.clone() };
            let directive = Directive { name: name.clone(), value };
            match Config::for_version(version).set(&name.value, &directive.value.value) {
                Ok(()) => values.push(directive.value.value),
                Err(error) => errors.push(bad_directive(&directive, &error, version)),
            }
        }

        match settings.iter_mut().find(|setting| setting.name == name.value) {
            Some(setting) => setting.values = values,
            None => settings.push(RandomisedSetting { name: name.value.clone(), values }),
        }
    }
}

type SettingLine = (Located<String>, Located<Vec<Located<SettingValue>>>);

/// The unvalidated `[settings]` table, in file order.
#[derive(Debug, Clone, Default)]
pub(super) struct SettingTable(Vec<SettingLine>);

impl SettingTable {
    pub(super) fn of(settings: &[RandomisedSetting]) -> SettingTable {
        let mut lines = Vec::new();
        for setting in settings {
            let values = setting.values.iter().map(|value| Located::new(SettingValue::of(value)));
            lines.push((Located::new(setting.name.clone()), Located::new(values.collect())));
        }
        SettingTable(lines)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// A setting value: a boolean, an integer or a string.
#[derive(Debug, Clone, serde::Serialize, serde::Deserialize, JsonSchema)]
#[serde(untagged)]
enum SettingValue {
    Flag(bool),
    Number(i64),
    Text(String),
}

impl SettingValue {
    fn of(text: &str) -> SettingValue {
        match text.parse::<i64>() {
            Ok(number) if number.to_string() == text => SettingValue::Number(number),
            _ => SettingValue::Text(text.to_owned()),
        }
    }
}

impl fmt::Display for SettingValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SettingValue::Flag(is_on) => f.write_str(if *is_on { "yes" } else { "no" }),
            SettingValue::Number(number) => number.fmt(f),
            SettingValue::Text(text) => f.write_str(text),
        }
    }
}

impl JsonSchema for SettingTable {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Settings".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let value = generator.subschema_for::<SettingValue>();
        json_schema!({
            "description": "redis.conf directives, each with the values to choose from for a test case.",
            "type": "object",
            "additionalProperties": { "type": "array", "items": value },
        })
    }
}

impl<'de> Deserialize<'de> for SettingTable {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<SettingTable, D::Error> {
        struct TableVisitor;
        impl<'de> Visitor<'de> for TableVisitor {
            type Value = SettingTable;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a table of directives and lists of values")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<SettingTable, A::Error> {
                let mut lines: Vec<(Located<String>, _)> = Vec::new();
                while let Some(line) = map.next_entry()? {
                    lines.push(line);
                }
                // Keep the order in which the file lists the directives.
                lines.shared_sort_by_key(|(name, _)| name.span.start);
                Ok(SettingTable(lines))
            }
        }
        deserializer.deserialize_map(TableVisitor)
    }
}

impl Serialize for SettingTable {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, values)| (&name.value, values)))
    }
}
