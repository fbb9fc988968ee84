//! The `[test]` table.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::located::Located;
use sim_core::{Release, ResolvedVersion, Version};

/// Settings for `sim test`. Other commands ignore them.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct TestTable {
    /// Limits the snapshot to the commands and steps that contain one of these phrases, together
    /// with their output. For example: `["cluster info", "cluster nodes"]`. By default, the
    /// snapshot contains the whole transcript.
    pub(crate) only: Option<Located<Vec<Located<String>>>>,
    /// Stores the snapshot in a form that can be shared by many seeds and by real servers. Nodes
    /// are sorted and named, and times and message counters are omitted. The default is false.
    pub(crate) stable: Option<Located<bool>>,
    /// Omits the epochs from a stable snapshot. They depend on the seed once two masters have had
    /// the same config epoch. The default is false.
    pub(crate) omit_epochs: Option<Located<bool>>,
    /// With true, every warning fails `sim test`, `sim run` and `sim check`, like
    /// `--deny-warnings`. With false, none does. By default, only `sim test` fails, and only for a
    /// warning that the script may not test what it says.
    pub(crate) deny_warnings: Option<Located<bool>>,
    /// States that the script or a fault is meant to end before the cluster detects the fault, so
    /// that this causes no warning. The default is false.
    pub(crate) ends_before_detection: Option<Located<bool>>,
    /// The directives that the model ignores, and its known differences from real servers, that
    /// cause no warning. For example: `["tcp-keepalive"]`.
    pub(crate) unmodelled: Option<Located<Vec<Located<String>>>>,
    /// The expected exit code of the run: 0 (the default), 1 for a failed assertion, or 3 for a
    /// timeout.
    pub(crate) exit_code: Option<Located<u32>>,
    /// Skips the scenario unless `--include-ignored` is given. The value is the reason, for example
    /// `takes several minutes`.
    pub(crate) ignore: Option<Located<String>>,
    /// The versions that the scenario applies to, such as `["redis-8.10", "valkey-9.1"]`. It is
    /// skipped if `--as` or `--server` selects another version. `6.2` includes all patch releases
    /// of Redis 6.2. By default, the scenario applies to all versions.
    pub(crate) versions: Option<Located<Vec<Located<String>>>>,
    /// Skips the scenario with `--server`, unless `--include-ignored` is given. The value is the
    /// reason, for example `needs the timing of this seed`.
    pub(crate) model_only: Option<Located<String>>,
}

impl TestTable {
    /// Returns true unless `versions` excludes `version`.
    ///
    /// Call this before loading a plan, because the scenario may be invalid for an excluded version.
    /// An invalid list excludes nothing, so that loading reports the error.
    #[must_use]
    pub fn applies_to(&self, version: &str) -> bool {
        let Some(listed) = &self.versions else { return true };
        let Ok(selected) = Version::resolve(version) else { return true };
        listed.value.is_empty() || listed.value.iter().any(|name| includes(&name.value, &selected))
    }

    /// Returns the reason for skipping the scenario on `version`, if it does not apply.
    #[must_use]
    pub fn reason_to_skip(&self, version: &str) -> Option<String> {
        if self.applies_to(version) {
            return None;
        }
        let listed = &self.versions.as_ref()?.value;
        let names: Vec<String> = listed.iter().map(|name| describe(&name.value)).collect();
        Some(format!("applies only to {}", names.join(", ")))
    }
}

/// Returns an entry of `versions`. A major version is followed by the series that it includes,
/// because these are not always all of its series.
fn describe(name: &str) -> String {
    if name.contains('.') {
        return name.to_owned();
    }

    let included: Vec<Version> = Version::one_per_series()
        .filter(|(series, _)| Version::resolve(series).is_ok_and(|model| includes(name, &model)))
        .map(|(_, version)| version)
        .collect();
    let series = |version: &Version| {
        let (major, minor, _) = version.release().number();
        format!("{major}.{minor}")
    };
    match included.as_slice() {
        [] => name.to_owned(),
        [only] => format!("{name} ({} {})", only.product(), series(only)),
        [first, .., last] => {
            format!("{name} ({} {} to {})", first.product(), series(first), series(last))
        }
    }
}

fn includes(name: &str, selected: &ResolvedVersion) -> bool {
    let Ok(listed) = Version::resolve(name) else { return true };
    if Release::has_patch_number(name) {
        return listed.name == selected.name;
    }
    if name.contains('.') {
        return listed.version.release().is_in_series_of(selected.version.release());
    }

    // A major version also includes those of its intermediate series that lead up to its model.
    let release = selected.version.release();
    let next_model = Version::ALL.iter().find(|(_, it)| it.release().series() >= release.series());
    let leads_up_to_listed = next_model.is_some_and(|(name, _)| *name == listed.name);
    let has_same_major = release.number().0 == listed.version.release().number().0;
    listed.name == selected.name || leads_up_to_listed && has_same_major
}
