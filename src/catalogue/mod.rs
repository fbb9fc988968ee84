//! The findings: scenarios that reproduce the known weaknesses of the cluster protocol.
//!
//! Real servers have no invariant checker, so each finding has a [`FindingProbe`]: its scenario, with the
//! assertions replaced by a symptom that a client can observe. `sim versions --weaknesses` runs the
//! probes, and docs/tables/findings.md is generated from the resulting [`Measurement`]s.

mod measurement;
mod probe;

use std::sync::LazyLock;

use crate::built_in::BuiltIn;
pub use measurement::Measurement;
pub use probe::{FindingProbe, ReproductionOutcome};
use sim_core::SharedSort;
use sim_fuzz::{CauseScenario, RootCause};

/// A scenario of the catalogue, together with the upstream reports of its root cause.
#[derive(Debug)]
pub struct CatalogueFinding {
    pub name: String,
    pub harm: String,
    /// The releases that fix the problem.
    pub fixed_in: Vec<String>,
    /// The rule change that removes the symptom from the model.
    pub fix: Option<String>,
    cause: &'static RootCause,
    details: &'static CauseScenario,
}

static FINDINGS: LazyLock<Vec<CatalogueFinding>> = LazyLock::new(|| {
    let mut findings = Vec::new();
    for cause in RootCause::all() {
        for (name, details) in &cause.scenarios {
            findings.push(CatalogueFinding {
                name: name.clone(),
                harm: details.harm.clone(),
                fixed_in: details.fixed_in.clone(),
                fix: details.fix.map(|fix| fix.to_string()),
                cause,
                details,
            });
        }
    }
    findings.shared_sort_by(|one, other| one.name.cmp(&other.name));
    findings
});

impl CatalogueFinding {
    /// Returns all findings, sorted by name.
    #[must_use]
    pub fn all() -> &'static [CatalogueFinding] {
        &FINDINGS
    }

    /// Looks up a finding by its name or by its scenario, such as `@found/hears_itself`.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static CatalogueFinding> {
        let name = name.trim_start_matches('@');
        let name = name.strip_prefix("found/").or(name.strip_prefix("later/")).unwrap_or(name);
        CatalogueFinding::all().iter().find(|finding| finding.name == name)
    }

    /// Returns the entry of the catalogue that the finding belongs to.
    #[must_use]
    pub fn cause(&self) -> &'static RootCause {
        self.cause
    }

    /// Returns the scenario that demonstrates the finding.
    ///
    /// # Panics
    /// Panics if the scenario is missing, which the tests rule out.
    #[must_use]
    pub fn scenario(&self) -> BuiltIn {
        let find = |directory| BuiltIn::named(&format!("{directory}/{}", self.name));
        find("found").or_else(|| find("later")).expect("every finding has a scenario")
    }
}
