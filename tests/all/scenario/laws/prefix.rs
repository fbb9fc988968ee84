//! Appending steps does not change the earlier ones.

use super::meaning::{Effect, Meaning, require_same_effects};
use super::outcome::{Outcome, on_some_seed};
use super::paste;
use super::setup::Setup;
use super::{Case, Exception, LOADED, Part, RUN, Random, Verdict};
use super::{check, inapplicable, load, refusal, require_equal, violation};
use sim_scenario::plan::Plan;

fn case(random: &mut Random) -> Case {
    let setup = Setup::random(random);
    let script = paste::random_script(&setup, random);

    // The original ends within or after a random action, but not before the answer to a prompt.
    let last = random.below(script.len());
    let mut kept = 1 + random.below(script[last].len());
    while script[last].get(kept).is_some_and(|line| line.text.ends_with("yes")) {
        kept += 1;
    }

    let mut parts = Vec::new();
    for (index, lines) in script.iter().enumerate() {
        let mut part = Part::shared(paste::texts(lines));
        if index >= last {
            part.original.truncate(if index == last { kept } else { 0 });
        }
        parts.push(part);
    }
    Case::on(setup, parts)
}

/// Loads the longer script. An error only violates the law if it is in one of the earlier steps.
fn longer_plan(case: &Case) -> Result<Plan, Exception> {
    let text = case.variant_text();
    let rejected = match load(&text) {
        Ok(plan) => return Ok(plan),
        Err(rejected) => rejected,
    };

    let steps_of = |text: &str| text.find("script.steps").unwrap();
    let shorter = case.original_text();
    let pairs = shorter[steps_of(&shorter)..].bytes().zip(text[steps_of(&text)..].bytes());
    let end = steps_of(&text) + pairs.take_while(|(one, other)| one == other).count();
    if rejected.diagnostics[0].span.end <= end {
        return Err(refusal("an earlier step", &rejected));
    }
    Err(inapplicable(&rejected))
}

fn keeps_the_effects(case: &Case) -> Verdict {
    let mut shorter = Meaning::of(&case.original_plan()?);
    let mut longer = Meaning::of(&longer_plan(case)?);
    if !shorter.assumed_running.is_subset(&longer.assumed_running) {
        let detail = format!("{:?}", &shorter.assumed_running - &longer.assumed_running);
        return Err(violation("a node is no longer started", detail));
    }

    // The next step may replace the last automatic wait.
    shorter.effects.pop_if(|effect| *effect == Effect::Settle);
    longer.effects.truncate(shorter.effects.len());
    require_same_effects(&shorter.effects, &longer.effects)
}

fn keeps_the_output(case: &Case) -> Verdict {
    let shorter = case.original_plan()?;
    let longer = longer_plan(case)?;
    // Starting more nodes takes longer, which shifts all later events.
    let is_shifted = Meaning::of(&shorter).assumed_running != Meaning::of(&longer).assumed_running;

    on_some_seed(shorter.header.seed, |seed| {
        let expected = Outcome::of_original(&shorter, seed)?;
        let actual = Outcome::of(&longer, seed);
        let mut replies = actual.replies();
        replies.truncate(expected.replies().len());
        require_equal("an earlier reply differs", &expected.replies(), &replies)?;
        if is_shifted {
            return Ok(());
        }

        // The last line may be the prompt at which a session's input ended.
        let mut lines: Vec<&str> = expected.output.lines().collect();
        lines.pop();
        let same_lines: Vec<&str> = actual.output.lines().take(lines.len()).collect();
        require_equal("the earlier output differs", &lines, &same_lines)
    })
}

#[test]
fn later_steps_do_not_change_the_plan_of_earlier_ones() {
    check(LOADED, 80, case, keeps_the_effects);
}

#[test]
#[ignore = "slow"]
fn later_steps_do_not_change_the_output_of_earlier_ones() {
    check(RUN, 65, case, keeps_the_output);
}
