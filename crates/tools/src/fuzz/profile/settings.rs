//! Settings of the nodes that differ between plans: `[settings]` in a profile.

use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde::ser::{Serialize, Serializer};

use sim_node::config::Config;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::file::Directive;
use sim_scenario::located::Located;
use sim_scenario::plan::directive::bad_directive;
use sim_store::rules::Version;

/// A directive of redis.conf, and the values of which each plan has one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VariedSetting {
    /// The directive.
    pub name: String,
    /// Its values. One that stands there twice is drawn twice as often.
    pub values: Vec<String>,
}

impl VariedSetting {
    /// A directive and its values.
    #[must_use]
    pub fn new<const N: usize>(name: &str, values: [&str; N]) -> VariedSetting {
        VariedSetting { name: name.to_owned(), values: values.map(str::to_owned).to_vec() }
    }
}

/// Directives that plans set themselves, and where a profile says what they are.
const SET_ELSEWHERE: [(&str, &str); 3] = [
    ("cluster-node-timeout", "`node-timeouts` has the ones that are drawn"),
    ("cluster-enabled", "all nodes of a plan are in a cluster"),
    ("port", "plans choose the ports themselves"),
];

/// Adds what a file says to the settings, or says what is wrong with it.
pub(super) fn read(
    table: &SettingTable,
    version: Version,
    settings: &mut Vec<VariedSetting>,
    mistakes: &mut Vec<Diagnostic>,
) {
    for (name, list) in &table.0 {
        let set_elsewhere = SET_ELSEWHERE.iter().find(|(known, _)| name.value == *known);
        if let Some((known, hint)) = set_elsewhere {
            let message = format!("`{known}` is no setting that can be drawn here");
            let mistake = Diagnostic::new(message, name.span.clone(), "set in the wrong place");
            mistakes.push(mistake.hint(*hint));
            continue;
        }
        if list.value.is_empty() {
            let label = "expected one, at least";
            let message = "there is nothing to draw from";
            mistakes.push(Diagnostic::new(message, list.span.clone(), label));
            continue;
        }
        let mut values = Vec::new();
        for Located { value, span } in &list.value {
            let value = Located { value: value.to_string(), span: span.clone() };
            let directive = Directive { name: name.clone(), value };
            match Config::of(version).set(&name.value, &directive.value.value) {
                Ok(()) => values.push(directive.value.value),
                Err(error) => mistakes.push(bad_directive(&directive, &error, version)),
            }
        }
        match settings.iter_mut().find(|setting| setting.name == name.value) {
            Some(setting) => setting.values = values,
            None => settings.push(VariedSetting { name: name.value.clone(), values }),
        }
    }
}

/// The name of a setting, and its values.
type SettingLine = (Located<String>, Located<Vec<Located<SettingValue>>>);

/// `[settings]` as it is written.
#[derive(Debug, Clone, Default)]
pub(super) struct SettingTable(Vec<SettingLine>);

impl SettingTable {
    pub(super) fn of(settings: &[VariedSetting]) -> SettingTable {
        let values = |setting: &VariedSetting| {
            let values = setting.values.iter().map(|value| SettingValue::of(value));
            Located::new(values.map(Located::new).collect())
        };
        let lines = settings.iter();
        SettingTable(lines.map(|one| (Located::new(one.name.clone()), values(one))).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// A value as TOML has it.
#[derive(Debug, Clone, serde::Serialize, serde::Deserialize, JsonSchema)]
#[serde(untagged)]
enum SettingValue {
    Flag(bool),
    Number(i64),
    Text(String),
}

impl SettingValue {
    fn of(text: &str) -> SettingValue {
        let number = text.parse::<i64>().ok().filter(|number| number.to_string() == text);
        number.map_or_else(|| SettingValue::Text(text.to_owned()), SettingValue::Number)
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
            "description": "Directives of redis.conf, and the values of which each plan has one.",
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
                lines.sort_by_key(|(name, _)| name.span.start);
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
