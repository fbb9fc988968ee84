//! States what `--survive` has tried, and what it has left out.

use crate::campaign::tally::Tally;
use crate::exhaustive::ScheduleSpace;
use crate::exhaustive::survival::{KeylessShards, LossKind, Survival};
use crate::report::shortened;
use sim_runner::story::narration::capitalize;
use sim_scenario::units::{human, plural};

/// Returns sentences on the faults and the domains.
pub(in crate::report) fn tried(space: &ScheduleSpace, survival: &Survival) -> Vec<String> {
    let length = human(survival.cut_length);
    let faults = if survival.has(LossKind::Restart) {
        format!("restarted at once, and cut off wholly and partly for at least {length}")
    } else {
        format!("and cut off for {length}")
    };
    let seeds = plural(space.bounds().grids[0].runs as usize, "seed");
    let mut sentences =
        vec![format!("Each failure domain was killed for good, {faults}, with {seeds}.")];

    if survival.has_all_partitions {
        sentences.push("The partitions are all two-way splits.".to_owned());
    } else if survival.has(LossKind::Partition) {
        let sample = "The partitions are a sample: each master with all of its replicas but one, and \
                      random splits.";
        sentences.push(sample.to_owned());
    }
    let has_partial_cuts = survival.partial_cuts().next().is_some();
    if has_partial_cuts {
        sentences.push("During a partial cut, clients move to a working master.".to_owned());
    }
    if survival.has_all_partitions || has_partial_cuts {
        sentences.push("Equivalent cuts ran once.".to_owned());
    }

    for domain in &survival.whole {
        sentences.push(capitalize(&format!(
            "{} is left out: it holds the whole cluster.",
            domain.label()
        )));
    }
    for &unit in &space.bounds().survive {
        if survival.domains.iter().chain(&survival.whole).all(|domain| domain.unit != unit) {
            sentences.push(format!("The scenario has no {unit}."));
        }
    }
    for KeylessShards { workload, count } in &survival.keyless {
        sentences.push(format!("Workload {workload} has no key in {}.", plural(*count, "shard")));
    }
    sentences
}

/// Returns sentences on the harm that the setup steps have done.
pub(in crate::report) fn earlier_harm(tally: &Tally) -> Vec<String> {
    let mut sentences = Vec::new();
    if tally.cases.values().any(|case| case.has_earlier_harm) {
        let sentence =
            "The figures leave out the lost writes and finished outages from before the fault.";
        sentences.push(sentence.to_owned());
    }

    let starting_down = tally.cases.values().filter(|case| case.starts_down).count();
    if starting_down > 0 {
        sentences.push(format!(
            "In {starting_down} of {}, some slots were already down before the fault, and that outage \
             is counted.",
            plural(tally.cases.len(), "test case")
        ));
    }
    sentences
}

/// Returns sentences on the faults during the script, if it has an operation.
pub(in crate::report) fn tried_during_script(space: &ScheduleSpace, tally: &Tally) -> Vec<String> {
    let Some(exposure) = &tally.exposure else {
        let sentence = "No fault was injected during the script's operations.";
        return Vec::from_iter(space.base().has_untouched_operation().then(|| sentence.to_owned()));
    };

    let domains =
        if exposure.is_sampled { "each domain in the shards that changed" } else { "each domain" };
    let mut sentences = vec![format!(
        "At {} of the script, {domains} was killed, restarted or cut off, with the scenario's \
         seed. The running command went on, but no later step ran.",
        plural(exposure.points, "point")
    )];
    if exposure.omits_fatal_losses {
        sentences.push("That row leaves out the faults that are fatal in steady state.".to_owned());
    }
    if !exposure.unjudged_lines.is_empty() {
        let lines = Vec::from_iter(&exposure.unjudged_lines);
        let noun = if lines.len() == 1 { "line" } else { "lines" };
        sentences.push(format!(
            "If the script stops after {noun} {}, a promise fails without a fault, so none is \
             blamed for that.",
            shortened(&lines)
        ));
    }
    if exposure.is_exposed() && !exposure.is_complete() {
        sentences.push("Parts of the script are untested, and may have more windows.".to_owned());
    }
    if exposure.is_exposed() && !space.bounds().fails_on_exposure {
        sentences.push("To fail for exposure, use `--survive=script`.".to_owned());
    }
    sentences
}

/// Returns sentences on the ordinary faults that the search lacks.
pub(in crate::report) fn not_tried(survival: &Survival) -> Vec<String> {
    let mut sentences = vec![
        "Not tried: two faults in a row, power loss, pauses, slow links, and cuts that affect only \
         clients."
            .to_owned(),
    ];
    if !survival.has(LossKind::Restart) {
        let earlier = "The campaign has the test cases of an earlier release, which lack restarts and \
                       partial cuts. Start a new one to add them.";
        sentences.push(earlier.to_owned());
    }
    sentences
}
