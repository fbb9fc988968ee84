//! `sim fuzz --survive` fails for exactly the domains that the specification predicts.

use serde_json::Value;

use crate::support::project::Project;
use crate::support::size::extended;
use crate::textbook::oracle::{self, Layout, Outcome};
use crate::textbook::{VERSIONS, random_layout, scenario};

fn is_sound(layout: &Layout) -> bool {
    layout.domains().iter().all(|lost| layout.predict(lost) == Outcome::Recovers)
}

/// Returns the domains on which the search disagrees with the oracle.
fn disagreements(layout: &Layout, version: &str, timeout_ms: u64) -> Vec<String> {
    // The limit allows for detection and two election retries.
    let promise = format!("expect workload app longest-outage-ms < {}", 10 * timeout_ms + 8_000);
    let text = format!(
        "{}config.cluster-node-timeout = {timeout_ms}\n\
         workload = [{{ name = 'app', rate = 5, keys = 100, started = true }}]\n",
        scenario(layout, version, &[&promise])
    );
    let project = Project::with(&[("a.toml", &text)]);
    let finished = project.sim("fuzz a.toml --survive --fail-on promises --format json -j 1");
    let summary: Value =
        serde_json::from_str(finished.stdout.lines().last().expect(&finished.stderr)).unwrap();

    let mut disagreements = Vec::new();
    for lost in layout.domains() {
        let (kind, name) = lost.name.split_once(' ').unwrap_or(("node", &lost.name));
        let mut results = summary["domains"].as_array().unwrap().iter();
        let result = results
            .find(|result| {
                result["kind"] == kind && result["name"].as_str().unwrap().ends_with(name)
            })
            .unwrap();

        let expected = layout.predict(&lost);
        if result["failed_promises"][0].is_null() != (expected == Outcome::Recovers) {
            disagreements.push(format!("{result} should be {expected:?} in\n{text}"));
        }
    }
    if disagreements.is_empty() {
        finished.assert(if is_sound(layout) { 0 } else { 1 }, &[]);
    }
    disagreements
}

#[test]
#[ignore = "slow"]
fn the_ordinary_clusters_match_the_specification() {
    for (index, layout) in oracle::table().iter().enumerate().take(extended(8, 9)) {
        assert_eq!(disagreements(layout, VERSIONS[index % 3], 15_000).join("\n"), "");
    }
}

#[test]
#[ignore = "slow"]
fn random_placements_match_the_specification() {
    let mut all = Vec::new();
    for wants_sound in [true, false] {
        let layouts = (1_000..).map(random_layout).filter(|layout| is_sound(layout) == wants_sound);
        for (index, layout) in layouts.take(extended(2, 100)).enumerate() {
            all.extend(disagreements(&layout, VERSIONS[index % 3], [2_000, 15_000][index % 2]));
        }
    }
    assert!(all.is_empty(), "{}", all.join("\n"));
}
