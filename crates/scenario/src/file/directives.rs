//! The `[config]` table, which holds redis.conf directives.

use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{self, Deserialize, Deserializer, MapAccess, Visitor};
use serde::ser::{Error as _, Serialize, SerializeMap as _, Serializer};

use crate::located::Located;
use sim_core::SharedSort;
use sim_node::config;

/// A list of redis.conf directives, in source order.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Directives(pub Vec<Directive>);

impl Directives {
    #[must_use]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the last directive that sets `name`, which may be written as an alias.
    #[must_use]
    pub fn last(&self, name: &str) -> Option<&Directive> {
        let name = canonical_name(name);
        self.0.iter().rfind(|directive| canonical_name(&directive.name.value) == name)
    }
}

/// Returns the name of a directive in Redis 6.2, or else the name itself in lowercase.
pub(crate) fn canonical_name(name: &str) -> String {
    let old_name = config::newer_directive(name).and_then(|newer| newer.old_name());
    match config::find(old_name.unwrap_or(name)) {
        Some(directive) => directive.name.to_owned(),
        None => name.to_ascii_lowercase(),
    }
}

/// A line of redis.conf.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Directive {
    pub name: Located<String>,
    pub value: Located<String>,
}

impl Directive {
    #[must_use]
    pub fn new(name: impl Into<String>, value: impl Into<String>) -> Directive {
        Directive { name: Located::new(name.into()), value: Located::new(value.into()) }
    }

    /// Returns true if the directive has this name, ignoring case.
    #[must_use]
    pub fn is(&self, name: &str) -> bool {
        self.name.value.eq_ignore_ascii_case(name)
    }
}

impl JsonSchema for Directives {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Directives".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "redis.conf directives and their values.",
            "type": "object",
            "additionalProperties": { "type": ["string", "integer", "boolean"] },
        })
    }
}

impl<'de> Deserialize<'de> for Directives {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Directives, D::Error> {
        deserializer.deserialize_map(DirectivesVisitor)
    }
}

struct DirectivesVisitor;

impl<'de> Visitor<'de> for DirectivesVisitor {
    type Value = Directives;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a table of directives")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Directives, A::Error> {
        let mut directives = Vec::new();
        while let Some((name, value)) = map.next_entry::<Located<String>, Located<Scalar>>()? {
            let value = Located { value: value.value.0, span: value.span };
            directives.push(Directive { name, value });
        }
        directives.shared_sort_by_key(|directive: &Directive| directive.name.span.start);
        Ok(Directives(directives))
    }
}

impl Serialize for Directives {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.0.len()))?;
        for (index, Directive { name, value }) in self.0.iter().enumerate() {
            if self.0[..index].iter().any(|earlier| earlier.name == *name) {
                return Err(S::Error::custom(format!("duplicate directive `{}`", name.value)));
            }
            map.serialize_key(&name.value)?;

            // Use a boolean or an integer if it converts back to the same text.
            match value.value.as_str() {
                "yes" => map.serialize_value(&true)?,
                "no" => map.serialize_value(&false)?,
                text => match text.parse::<i64>() {
                    Ok(number) if number.to_string() == text => map.serialize_value(&number)?,
                    _ => map.serialize_value(text)?,
                },
            }
        }
        map.end()
    }
}

/// A TOML scalar converted to its redis.conf form, where booleans are `yes` and `no`.
struct Scalar(String);

impl<'de> Deserialize<'de> for Scalar {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Scalar, D::Error> {
        deserializer.deserialize_any(ScalarVisitor)
    }
}

struct ScalarVisitor;

impl Visitor<'_> for ScalarVisitor {
    type Value = Scalar;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string, an integer or a boolean")
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<Scalar, E> {
        Ok(Scalar(if value { "yes" } else { "no" }.to_owned()))
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<Scalar, E> {
        Ok(Scalar(value.to_string()))
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<Scalar, E> {
        Ok(Scalar(value.to_string()))
    }

    fn visit_str<E: de::Error>(self, value: &str) -> Result<Scalar, E> {
        Ok(Scalar(value.to_owned()))
    }
}
