//! Regression scenarios for behaviour that differs between server versions.
//!
//! Each file in `tests/data/upstream` describes one behaviour of the real servers. Two optional
//! comment lines list the versions to run it on, in place of `cluster.version`:
//!
//! ```toml
//! # passes: redis-7.0 valkey-9.1
//! # fails: 6.2.3
//! ```
//!
//! A version under `fails` behaves the other way, so an expectation must fail. A file without
//! these lines runs once, as written, and must pass.

use redis_cluster_sim::runner::record::Ending;
use redis_cluster_sim::scenario::plan::Plan;
use redis_cluster_sim::scenario::{self, diagnostic};

use crate::common;

/// A scenario on one version, and the expected ending.
pub(crate) struct Case {
    /// The file name and the version, for failure messages.
    pub(crate) name: String,
    pub(crate) plan: Plan,
    pub(crate) expected: Ending,
}

/// Returns a case for each file and each version that the file lists.
pub(crate) fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for (path, text) in common::files_below("tests/data/upstream", "toml") {
        let file = path.file_name().unwrap().to_string_lossy();
        let mut add = |overrides: &[String], expected| {
            let plan = scenario::load(&file, text.as_bytes(), overrides)
                .unwrap_or_else(|error| panic!("{}", error.render()));
            cases.push(Case { name: format!("{file} on {}", plan.servers()), plan, expected });
        };
        let mut has_versions = false;
        for (label, expected) in [("# passes:", Ending::Done), ("# fails:", Ending::Unexpected)] {
            let lists = text.lines().filter_map(|line| line.strip_prefix(label));
            for version in lists.flat_map(str::split_whitespace) {
                has_versions = true;
                add(&[format!("cluster.version={version}")], expected);
            }
        }
        if !has_versions {
            add(&[], Ending::Done);
        }
    }
    cases
}

#[test]
fn the_model_behaves_like_each_version() {
    let cases = cases();
    assert!(!cases.is_empty(), "scenarios are missing");
    let mut mismatches = Vec::new();
    for Case { name, plan, expected } in cases {
        let (_, summary) = common::try_run(&plan);
        if summary.ending != expected {
            let failure = summary.failure.map(|failure| diagnostic::render(&plan.source, &failure));
            let (found, failure) = (summary.ending, failure.unwrap_or_default());
            mismatches.push(format!("{name}: expected {expected:?}, found {found:?}\n{failure}"));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}
