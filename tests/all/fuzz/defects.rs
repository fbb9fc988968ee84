//! Tests that the fuzzer reports injected defects as new.

use sim_fuzz::profile::Profile;
use sim_store::rules::Defect;

use super::first_new::first_new;
use crate::common;

/// Checks the defects that the manual lists as found in the first 50 test cases. The others take
/// minutes, and are measured by `examples/defects.rs`.
#[test]
#[ignore = "slow"]
fn common_defects_are_reported_as_new() {
    let manual = std::fs::read_to_string(common::path("docs/tables/defects.md")).unwrap();
    let mut checked = 0;
    for line in manual.lines() {
        let cells: Vec<&str> = line.split('|').map(|cell| cell.trim().trim_matches('`')).collect();
        let [_, name, _, _, _, "50", _, _] = cells[..] else { continue };
        let mut profile = Profile::default();
        profile.defects = vec![Defect::named(name).unwrap()];
        assert!(first_new(profile, 0).is_some(), "{name}");
        checked += 1;
    }
    assert!(checked > Defect::ALL.len() / 2, "{checked}");
}
