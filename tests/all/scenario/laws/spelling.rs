//! Every way to write a command has the same result as the plain one.

use super::meaning::Meaning;
use super::outcome::require_same_outcome;
use super::setup::{Layout, Setup};
use super::{Case, LOADED, Part, RUN, Random, Verdict, check, generate, inapplicable, paste};

fn case(random: &mut Random) -> Case {
    let variant = Setup::random(random);
    let actions = generate::script(&variant, random);
    let pasted = paste::pasted(&actions, &variant, random);

    let mut parts = Vec::new();
    for (action, lines) in actions.iter().zip(&pasted) {
        parts.push(Part { original: paste::plain(action, &variant), variant: paste::texts(lines) });
    }
    Case { original: Setup { layout: Layout::Lines, ..variant }, variant, parts }
}

fn has_the_same_effects(case: &Case) -> Verdict {
    let plain = Meaning::of(&case.original_plan()?).without_containers();
    let pasted = Meaning::of(&case.variant_plan()?).without_containers();
    if case.variant_lines().iter().any(|line| paste::uses_every_service(line)) {
        return Err(inapplicable(&"only a run shows which services Compose starts"));
    }
    plain.require_same(&pasted)
}

#[test]
fn a_pasted_script_has_the_plan_of_the_plain_one() {
    check(LOADED, 85, case, has_the_same_effects);
}

#[test]
#[ignore = "slow"]
fn a_pasted_script_has_the_outcome_of_the_plain_one() {
    check(RUN, 65, case, require_same_outcome);
}
