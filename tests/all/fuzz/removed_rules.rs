//! Tests that a fix that is missing from a version is reported as new, even if known weaknesses
//! violate the same invariant.

use sim_fuzz::{Profile, RuleChange};

use super::first_new::first_new;

#[test]
#[ignore = "slow"]
fn removed_fix_is_reported_as_new() {
    for rule in ["-other-id-means-fail", "-refusals-explain"] {
        let mut profile = Profile::default();
        profile.version = Some("valkey-9.1");
        profile.rules = vec![RuleChange::named(rule).unwrap()];
        assert!(first_new(profile, 0).is_some(), "{rule}");
    }
}
