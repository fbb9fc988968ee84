//! A line that only looks around does not change the other steps.

use super::meaning::{Effect, Meaning, require_same_effects, require_same_meaning};
use super::outcome::require_same_outcome;
use super::paste::{self, Reader};
use super::setup::Setup;
use super::{Case, LOADED, Part, RUN, Random, Verdict, check};

const COMMENTS: &[&str] = &["# so far so good", "# that's the second part"];
/// Shell commands that have no effect.
const INERT: &[&str] = &["$ echo waiting", "docker ps", "kubectl get pods -o wide", "ls -l"];
/// Steps that examine the cluster or let time pass, and so can move an automatic wait.
const ACTIVE: &[&str] =
    &["expect invariant one-vote-per-epoch holds", "log all", "sleep 1", "wait until nodes agree"];

/// Inserts one of `looks` at a random place after the first line, or a comment where only that fits.
fn case_with(looks: &[&str], random: &mut Random) -> Case {
    let setup = Setup::random(random);
    let script = paste::random_script(&setup, random);
    let mut parts: Vec<Part> = script.iter().map(|it| Part::shared(paste::texts(it))).collect();

    let mut places = Vec::new();
    for (action, lines) in script.iter().enumerate() {
        places.extend((1..=lines.len()).map(|index| (action, index)));
    }
    let (action, index) = random.pick(&places);
    let next = script[action].get(index);
    let needs_previous = next.is_some_and(|line| line.reader == Reader::PreviousLine);
    let mut look = random.pick(if needs_previous { COMMENTS } else { looks });

    // In a session, a bare `echo` is the Redis command.
    let has_session = script.iter().flatten().any(|line| line.reader != Reader::Shell);
    if look.starts_with("$ echo") && !has_session {
        look = "echo 'still waiting'";
    }
    parts[action].variant.insert(index, look.to_owned());
    Case::on(setup, parts)
}

fn inert_case(random: &mut Random) -> Case {
    case_with(&[COMMENTS, INERT].concat(), random)
}

fn active_case(random: &mut Random) -> Case {
    case_with(ACTIVE, random)
}

fn adds_only_its_own_effect(case: &Case) -> Verdict {
    let mut expected = Meaning::of(&case.original_plan()?).effects;
    let mut actual = Meaning::of(&case.variant_plan()?).effects;
    expected.retain(|effect| *effect != Effect::Settle);
    actual.retain(|effect| *effect != Effect::Settle);

    let same = expected.iter().zip(&actual).take_while(|(one, other)| one == other).count();
    if actual.len() > expected.len() {
        actual.remove(same);
    }
    require_same_effects(&expected, &actual)
}

#[test]
fn a_line_without_effect_does_not_change_the_plan() {
    check(LOADED, 90, inert_case, require_same_meaning);
}

#[test]
#[ignore = "slow"]
fn a_line_without_effect_does_not_change_the_outcome() {
    check(RUN, 65, inert_case, require_same_outcome);
}

#[test]
fn a_check_or_a_wait_does_not_change_the_other_commands() {
    check(LOADED, 90, active_case, adds_only_its_own_effect);
}
