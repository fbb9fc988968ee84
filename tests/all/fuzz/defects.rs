//! Tests that the fuzzer reports injected defects as new.

use sim_core::Defect;
use sim_fuzz::Profile;

use super::first_new::first_new;
use crate::support::size::extended;

/// These defects can take hundreds of test cases. `examples/defects.rs` measures them.
const RARE: [&str; 7] = [
    "reports-never-expire",
    "fail-is-not-told",
    "elections-keep-the-epoch",
    "no-ranks",
    "two-votes-in-an-epoch",
    "imports-keep-the-epoch",
    "collisions-stay",
];

#[test]
#[ignore = "slow"]
fn common_defects_are_reported_as_new() {
    let common = Defect::ALL.iter().filter(|defect| !RARE.contains(&defect.name()));
    for &defect in common.step_by(extended(8, 1)) {
        let mut profile = Profile::default();
        profile.defects = vec![defect];
        assert!(first_new(profile, 0).is_some(), "{defect:?}");
    }
}
