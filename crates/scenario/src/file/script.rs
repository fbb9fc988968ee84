//! The `[script]` table: a list of steps and `repeat` blocks.

use std::fmt;

use schemars::JsonSchema;
use serde::de::{self, Deserializer, MapAccess, Visitor};
use serde::{Deserialize, Serialize};

use crate::located::Located;

/// Example steps for the JSON Schema.
pub(crate) const STEPS: [&str; 32] = [
    "start 7000 7001 7002",
    "redis-cli --cluster create 127.0.0.1:7000 127.0.0.1:7001 127.0.0.1:7002",
    "> yes",
    "wait until cluster ok within 10s",
    "redis-cli -c -p 7000 set key Hello",
    "expect slot 12539 owner 7002",
    "at +90s kill 7002",
    "partition 7000 | rest",
    "wait 5s",
    "abort after 12: redis-cli --cluster fix 127.0.0.1:7000",
    "in background: redis-cli --cluster fix 127.0.0.1:7000",
    "wait for redis-cli within 30s",
    "send 100 times via 7000 set key:{n} value:{n}",
    "expect 100 times via 7000 get key:{n} = value:{n}",
    "wait until 7001 info role = master within 10s",
    "let victim = any master",
    "listen on 7000 7001 subscribe news",
    "power-off 7000",
    "reboot 7000 for 90s",
    "clock 7001 +30s",
    "drop 2 FAIL 7001 -> 7002",
    "hold PONG 7001 -> 7002",
    "crash 7001 before fsync",
    "swizzle 7001 7002 every 1s",
    "slow disk 7001 200ms",
    "snapshot 7001",
    "restore 7001",
    "lose disk 7002",
    "start workload shop",
    "stop workload shop",
    "expect workload shop lost < 10",
    "random partitions every 20s for 0s..20s until 10m",
];

/// The steps to run.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct ScriptTable {
    /// Whether the cluster settles after each fault or operation, unless the next step is a wait.
    /// Default: false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auto_wait: Option<Located<bool>>,
    /// Whether the run stops at a step that cannot be executed or a fault that has no effect. If
    /// false, such steps are skipped. Default: true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strict: Option<Located<bool>>,
    /// The number of leading steps that were added later, as by the playground. The other steps
    /// make the random choices that they would make without them. Default: 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inserted: Option<Located<u32>>,
    /// The steps: a string with one on each line, or an array of strings and `repeat` blocks.
    #[schemars(extend("type" = ["array", "string"], "examples" = [STEPS]))]
    pub steps: Vec<Located<ScriptStep>>,
}

impl ScriptTable {
    #[must_use]
    pub fn has_auto_wait(&self) -> bool {
        self.auto_wait.as_ref().is_some_and(|key| key.value)
    }
}

/// A single step or a `repeat` block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum ScriptStep {
    /// A single step.
    Line(String),
    /// A block of steps to repeat.
    Repeat(RepeatTable),
}

/// A block of steps to repeat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct RepeatTable {
    /// The number of repetitions.
    pub repeat: Located<u64>,
    /// The steps to repeat. `{round}` expands to the repetition number, starting at 1.
    #[schemars(extend("type" = ["array", "string"]))]
    pub steps: Vec<Located<ScriptStep>>,
}

impl<'de> Deserialize<'de> for ScriptStep {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ScriptStep, D::Error> {
        deserializer.deserialize_any(ScriptStepVisitor)
    }
}

struct ScriptStepVisitor;

impl<'de> Visitor<'de> for ScriptStepVisitor {
    type Value = ScriptStep;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string, or a table with `repeat` and `steps`")
    }

    fn visit_str<E: de::Error>(self, value: &str) -> Result<ScriptStep, E> {
        Ok(ScriptStep::Line(value.to_owned()))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<ScriptStep, A::Error> {
        RepeatTable::deserialize(de::value::MapAccessDeserializer::new(map)).map(ScriptStep::Repeat)
    }
}

impl FromIterator<String> for ScriptTable {
    fn from_iter<T: IntoIterator<Item = String>>(lines: T) -> ScriptTable {
        let steps = lines.into_iter().map(|line| Located::new(ScriptStep::Line(line)));
        ScriptTable { steps: steps.collect(), ..ScriptTable::default() }
    }
}

/// Appends `steps` to `text` as a TOML array with one step per line, indented by `depth` levels.
pub(super) fn write(steps: &[Located<ScriptStep>], depth: usize, text: &mut String) {
    text.push('[');
    for step in steps {
        text.push('\n');
        text.push_str(&"  ".repeat(depth + 1));
        match &step.value {
            ScriptStep::Line(line) => {
                text.push_str(&toml::Value::String(line.clone()).to_string());
            }
            ScriptStep::Repeat(RepeatTable { repeat, steps }) => {
                text.push_str(&format!("{{ repeat = {}, steps = ", repeat.value));
                write(steps, depth + 1, text);
                text.push_str(" }");
            }
        }
        text.push(',');
    }
    if !steps.is_empty() {
        text.push('\n');
        text.push_str(&"  ".repeat(depth));
    }
    text.push(']');
}
