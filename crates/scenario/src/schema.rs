//! The JSON Schema of scenario files, used by editors and by the loader.

use std::sync::LazyLock;

use serde_json::Value;

use crate::file::ScenarioFile;

/// The schema is cached because the fuzzer loads thousands of scenarios per second.
pub(super) static SCHEMA: LazyLock<Value> =
    LazyLock::new(|| schemars::schema_for!(ScenarioFile).into());

/// Returns the JSON Schema of a scenario file.
#[must_use]
pub fn schema() -> Value {
    SCHEMA.clone()
}
