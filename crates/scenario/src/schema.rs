//! The JSON Schema of the format, for editors and for the loader's own checks.

use std::sync::LazyLock;

use serde_json::Value;

use crate::file::ScenarioFile;

/// Made once: a search loads thousands of scenarios in a second.
pub(super) static SCHEMA: LazyLock<Value> =
    LazyLock::new(|| schemars::schema_for!(ScenarioFile).into());

/// The schema of a scenario file.
#[must_use]
pub fn schema() -> Value {
    SCHEMA.clone()
}
