//! The opening of `sim timeline` for each ordinary case.

use crate::support::project::Project;
use crate::textbook::oracle::{self, Layout};
use crate::textbook::{FAULTS, VERSIONS, scenario};

/// Returns the text above the grid, after checking that its phases add up.
fn opening(layout: &Layout, version: &str, fault: &str) -> String {
    let text = scenario(layout, version, &["set b 1", "wait 1s", fault, "wait 100s"]);
    let finished = Project::with(&[("a.toml", &text)]).sim("timeline a.toml");
    let (opening, _) = finished.assert(0, &[]).stdout.split_once("Seconds since").unwrap();

    let phases = opening.lines().filter_map(|line| line.trim_start().split_once(" s  "));
    let total: f64 = phases.map(|(seconds, _)| seconds.parse::<f64>().unwrap()).sum();
    let (headline, _) = opening.split_once("\n\n").unwrap();
    assert!(total == 0.0 || headline.contains(&format!("{total:.2}")), "{opening}");
    assert!(!opening.contains("unexplained"), "{opening}");
    format!("## {fault}, on {version}\n{opening}")
}

#[test]
fn each_fault_of_the_usual_cluster() {
    let reshard = "redis-cli --cluster reshard 10.0.0.1:7000 --cluster-from {7000.id} \
                   --cluster-to {7001.id} --cluster-slots 9 --cluster-yes";
    let others =
        ["isolate 7000", "isolate 7000 for 2s", "segfault 7000, restart", "kill 7003", reshard];
    let mut text = String::new();
    for (fault, version) in FAULTS.iter().chain(&others).zip(VERSIONS.iter().cycle()) {
        text += &opening(&Layout::new(3, 1), version, &fault.replace("{}", "7000"));
    }
    for version in &VERSIONS[..2] {
        text += &opening(&Layout::new(3, 1), version, "failover 7003");
    }
    insta::assert_snapshot!(text);
}

#[test]
fn a_run_that_ends_on_recovery_reports_the_recovery() {
    for version in VERSIONS {
        for (last_step, ending) in [
            ("wait until cluster recovers", "service returned after"),
            ("wait until slots are served", "service returned after"),
            ("wait 10s", "service had not returned"),
        ] {
            let text = scenario(&Layout::new(3, 1), version, &["kill 7000", last_step]);
            Project::with(&[("a.toml", &text)]).sim("timeline a.toml").assert(0, &[ending]);
        }
    }
}

#[test]
#[ignore = "slow"]
fn each_cluster_of_the_table() {
    let mut text = String::new();
    for (row, layout) in oracle::table().iter().enumerate() {
        let domains = layout.domains();
        let lost = domains.iter().rfind(|domain| domain.ports.len() > 1).unwrap_or(&domains[0]);
        for fault in ["kill", "isolate"] {
            text += &opening(layout, VERSIONS[row % 2], &format!("{fault} {}", lost.name));
        }
    }
    insta::assert_snapshot!(text);
}
