//! Validates the `[test]` table.

use crate::diagnostic::Diagnostic;
use crate::file::TestTable;
use crate::located::Located;
use crate::plan::{ValueReader, value_or, versions};

/// A scenario's settings for `sim test`.
#[derive(Debug, Clone, Default)]
pub struct TestSettings {
    /// The phrases that select which commands and steps go into the snapshot. If empty, the
    /// snapshot is the whole transcript.
    pub only: Vec<Located<String>>,
    /// Whether the snapshot omits node IDs, times and counters.
    pub is_stable: bool,
    /// Whether a stable snapshot also omits the epochs.
    pub omits_epochs: bool,
    /// Whether every warning fails the test, or none. Without the key, its kind decides.
    pub deny_warnings: Option<bool>,
    /// Whether the script may end before a fault is detected.
    pub ends_before_detection: bool,
    /// The ignored directives and the known differences that cause no warning.
    pub unmodelled: Vec<Located<String>>,
    /// The expected exit code of the run.
    pub exit_code: u8,
    /// The reason why the scenario is skipped by default.
    pub ignore: Option<String>,
    /// The reason why the scenario is skipped on real servers by default.
    pub model_only: Option<String>,
}

pub(super) fn read(table: Option<&TestTable>, reader: &mut ValueReader<'_>) -> TestSettings {
    let Some(table) = table else { return TestSettings::default() };
    if let Some(only) = &table.only
        && (only.value.is_empty() || only.value.iter().any(|phrase| phrase.value.trim().is_empty()))
    {
        let label = r#"expected phrases such as `["cluster info", "cluster nodes"]`"#;
        let error =
            Diagnostic::new("`only` is empty or has an empty phrase", only.span.clone(), label);
        reader.report(error.hint("remove `only` to keep the whole transcript"));
    }
    if let Some(names) = &table.versions {
        check_versions(names, reader);
    }
    let is_stable = value_or(&table.stable, false);
    if let Some(key) = table.omit_epochs.as_ref().filter(|key| key.value && !is_stable) {
        let label = "an exact snapshot omits nothing";
        let error =
            Diagnostic::new("`omit-epochs` needs a stable snapshot", key.span.clone(), label);
        reader.report(error.hint("set `stable = true` in `[test]`"));
    }

    let exit_code = table.exit_code.as_ref().map_or(0, |code| match code.value {
        0 => 0,
        1 => 1,
        3 => 3,
        other => {
            let label = "expected 0 (success), 1 (failed assertion) or 3 (timeout)";
            let message = format!("invalid `exit-code` {other}");
            reader.report(Diagnostic::new(message, code.span.clone(), label));
            0
        }
    });
    TestSettings {
        only: table.only.as_ref().map_or_else(Vec::new, |only| only.value.clone()),
        is_stable,
        omits_epochs: value_or(&table.omit_epochs, false),
        deny_warnings: table.deny_warnings.as_ref().map(|key| key.value),
        ends_before_detection: value_or(&table.ends_before_detection, false),
        unmodelled: table.unmodelled.as_ref().map_or_else(Vec::new, |names| names.value.clone()),
        exit_code,
        ignore: table.ignore.as_ref().map(|reason| reason.value.clone()),
        model_only: table.model_only.as_ref().map(|reason| reason.value.clone()),
    }
}

fn check_versions(names: &Located<Vec<Located<String>>>, reader: &mut ValueReader<'_>) {
    if names.value.is_empty() {
        let label = r#"expected versions such as `["redis-8.10", "valkey-9.1"]`"#;
        let error = Diagnostic::new("`versions` is empty", names.span.clone(), label);
        reader.report(error.hint("remove `versions` to test on all versions"));
    }
    for name in &names.value {
        versions::canonical_name(name, reader.source, &mut reader.errors);
    }
}
