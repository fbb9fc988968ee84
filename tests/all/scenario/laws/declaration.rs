//! A node, names or addresses that no step uses change nothing.

use super::meaning::require_same_meaning;
use super::outcome::require_same_outcome;
use super::paste;
use super::setup::{Addresses, Setup};
use super::{Case, LOADED, Part, RUN, Random, check};

fn case(random: &mut Random) -> Case {
    loop {
        let original = Setup::random(random);
        let script = paste::random_script(&original, random);
        let lines = paste::texts(&script.concat());

        let mut variants = Vec::new();
        if !lines.iter().any(|line| paste::uses_every_service(line)) {
            variants.push(Setup { spares: original.spares + 1, ..original });
        }
        if !original.has_names {
            variants.push(Setup { has_names: true, ..original });
        }
        // CLUSTER MEET only starts its node if that is listed in `addresses`.
        if !original.lists_addresses() && !lines.iter().any(|line| line.contains(" meet")) {
            variants.push(Setup { addresses: Addresses::Loopback, ..original });
        }

        if !variants.is_empty() {
            let parts = script.iter().map(|lines| Part::shared(paste::texts(lines))).collect();
            return Case { original, variant: random.pick(&variants), parts };
        }
    }
}

#[test]
fn an_unused_declaration_does_not_change_the_plan() {
    check(LOADED, 90, case, require_same_meaning);
}

#[test]
#[ignore = "slow"]
fn an_unused_declaration_does_not_change_the_outcome() {
    check(RUN, 65, case, require_same_outcome);
}
