//! The catalogue of findings: the known weaknesses of the cluster protocol.
//!
//! Real servers have no invariant checker, so each finding has a [`Probe`]: its scenario, with the
//! assertions replaced by a symptom that a client can observe. `sim versions --weaknesses` runs the
//! probes, and docs/findings.md is generated from the resulting [`Measurement`]s.

mod measurement;
mod probe;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

use crate::shipped::BuiltIn;
pub use measurement::Measurement;
pub use probe::{Outcome, Probe};

/// Maps the beginning of a step to the steps that take its place.
type Replacements = BTreeMap<String, Vec<String>>;

/// An entry of assets/findings.toml. docs/findings.md describes the keys.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Finding {
    #[serde(skip)]
    pub name: String,
    pub harm: String,
    /// An earlier upstream report of the same problem.
    pub report: Option<String>,
    /// An upstream report of a similar problem.
    pub related: Option<String>,
    /// The evidence that upstream intends the behaviour.
    pub by_design: Option<String>,
    /// The releases that fix the problem.
    #[serde(default)]
    pub fixed: Vec<String>,
    /// A fix that upstream has merged but not released.
    pub merged: Option<String>,
    /// The rule change that removes the symptom from the model.
    pub fix: Option<String>,
    #[serde(default)]
    replace: Replacements,
    /// Further replacements for Redis, whose commands may differ from Valkey's.
    #[serde(default)]
    on_redis: Replacements,
    symptom: Vec<String>,
}

static FINDINGS: LazyLock<Vec<Finding>> = LazyLock::new(|| {
    let entries: BTreeMap<String, Finding> =
        toml::from_str(include_str!("../../assets/findings.toml"))
            .expect("the tests parse the embedded catalogue");
    entries.into_iter().map(|(name, finding)| Finding { name, ..finding }).collect()
});

impl Finding {
    /// Returns all findings, sorted by name.
    #[must_use]
    pub fn all() -> &'static [Finding] {
        &FINDINGS
    }

    /// Looks up a finding by its name or by its scenario, such as `@found/hears_itself`.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Finding> {
        let name = name.trim_start_matches('@');
        let name = name.strip_prefix("found/").or(name.strip_prefix("later/")).unwrap_or(name);
        Finding::all().iter().find(|finding| finding.name == name)
    }

    /// Returns the scenario that demonstrates the finding on the model.
    ///
    /// # Panics
    /// Panics if the scenario is missing, which the tests rule out.
    #[must_use]
    pub fn scenario(&self) -> BuiltIn {
        let find = |directory| BuiltIn::named(&format!("{directory}/{}", self.name));
        find("found").or_else(|| find("later")).expect("every finding has a scenario")
    }
}
