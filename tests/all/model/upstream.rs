//! Regression scenarios for behaviour that differs between server versions.
//!
//! Each file in `tests/data/version_rules` describes one behaviour of the real servers. Optional
//! comment lines list the versions to run it on, in place of `cluster.version`:
//!
//! ```toml
//! # passes: redis-7.0 valkey-9.1
//! # fails: 6.2.3
//! ```
//!
//! A version under `fails` behaves the other way, so an expectation must fail. Under `aborts`, a
//! step such as `restart` must be impossible. A file without these lines runs once, as written, and
//! must pass.

use sim_core::Version;
use sim_runner::{Ending, Summary};
use sim_scenario::diagnostic;
use sim_scenario::plan::Plan;

use crate::common;
use crate::support::size::sample;

/// A scenario on one version, and the expected ending.
pub(crate) struct Case {
    /// The file name and the version, for failure messages.
    pub(crate) name: String,
    pub(crate) plan: Plan,
    /// The value of `cluster.version`. Individual nodes may have another version.
    #[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only real servers need it"))]
    pub(crate) version: Version,
    /// True if the file lists a version from `Version::PATCHES`.
    #[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only real servers need it"))]
    pub(crate) depends_on_patch: bool,
    expected: Ending,
}

impl Case {
    /// Describes how a run differs from the expected ending, if it does.
    pub(crate) fn mismatch(&self, summary: &Summary) -> Option<String> {
        let Case { name, plan, expected, .. } = self;
        let failure = summary.failure.as_ref().map(|it| diagnostic::render(&plan.source, it));
        let (found, failure) = (summary.ending, failure.unwrap_or_default());
        (found != *expected)
            .then(|| format!("{name}: expected {expected:?}, found {found:?}\n{failure}"))
    }
}

/// Returns a case for each file and each version that the file lists.
pub(crate) fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for (path, text) in common::files_below("tests/data/version_rules", "toml") {
        let file = path.file_name().unwrap().to_string_lossy();
        let mut add = |version: Option<&str>, expected| {
            let overrides = Vec::from_iter(version.map(|name| format!("cluster.version={name}")));
            let plan = sim_scenario::load(&file, text.as_bytes(), &overrides)
                .unwrap_or_else(|error| panic!("{}", error.render()));
            let version = version.map_or(plan.version(), |name| Version::named(name).unwrap());
            cases.push(Case {
                name: format!("{file} on {}", plan.servers()),
                plan,
                version,
                depends_on_patch: Version::PATCHES.iter().any(|(name, _)| text.contains(name)),
                expected,
            });
        };
        let mut has_versions = false;
        for (label, expected) in [
            ("# passes:", Ending::Done),
            ("# fails:", Ending::Unexpected),
            ("# aborts:", Ending::Impossible),
        ] {
            let lists = text.lines().filter_map(|line| line.strip_prefix(label));
            for version in lists.flat_map(str::split_whitespace) {
                has_versions = true;
                add(Some(version), expected);
            }
        }
        if !has_versions {
            add(None, Ending::Done);
        }
    }
    cases
}

#[test]
#[ignore = "slow"]
fn the_model_behaves_like_each_version() {
    let cases = sample(8, cases());
    let run = |case: &Case| case.mismatch(&common::try_run(&case.plan).1);
    let mismatches: Vec<String> = cases.iter().filter_map(run).collect();
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}
