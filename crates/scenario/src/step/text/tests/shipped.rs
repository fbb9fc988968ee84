//! Round-trip tests for the steps of the bundled scenarios.

use std::path::Path;

use super::*;
use crate::plan::{Plan, PlannedStep};
use crate::{load, parse};

/// Returns the bundled scenarios and `rich.toml`.
fn shipped() -> Vec<(String, Vec<u8>)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let directories = ["scenarios", "scenarios/redis-suite"].map(|dir| root.join(dir));
    let files = directories.iter().flat_map(|dir| dir.read_dir().unwrap());
    let mut paths: Vec<_> = files.map(|file| file.unwrap().path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "toml"));
    paths.sort();
    paths.insert(0, root.join("crates/scenario/tests/data/rich.toml"));
    let read = |path: &std::path::PathBuf| (path.display().to_string(), std::fs::read(path));
    paths.iter().map(read).map(|(name, bytes)| (name, bytes.unwrap())).collect()
}

fn plan(name: &str, bytes: &[u8]) -> Plan {
    load(name, bytes, &[]).unwrap_or_else(|rejected| panic!("{}", rejected.render()))
}

/// Returns the plan's roster, including the addresses that nodes are moved to.
fn roster_of(plan: &Plan) -> NodeDirectory {
    let mut directory = plan.roster.clone();
    for planned in &plan.steps {
        if let Step::Faults(faults) = &planned.step
            && let [Fault::Move(_, to)] = faults.as_slice()
        {
            directory.add_future_address(*to);
        }
    }
    directory
}

/// Returns a step's fields without its source location.
fn without_span(
    planned: &PlannedStep,
) -> (Vec<String>, Option<Time>, Option<Span>, Option<Span>, Step) {
    (planned.lines(), planned.at, planned.after, planned.duration, without_input(&planned.step))
}

fn write_steps(stride: usize) {
    let mut count = 0;
    for (name, bytes) in shipped().into_iter().step_by(stride) {
        let plan = plan(&name, &bytes);
        let directory = roster_of(&plan);
        // Skip steps with placeholders, which are only resolved at run time.
        for planned in plan.steps.iter().filter(|planned| !planned.has_runtime_placeholders) {
            let step = planned.step.clone();
            let PlannedStep { at, after, duration, .. } = *planned;
            let entry = Entry::Step { at, after, duration, start_offset: 0, step };
            let lines = entry.lines(&directory);
            assert!(lines.is_ok(), "{name}: {}: {lines:?}", planned.text);
            count += 1;
        }
    }
    assert!(count > 1_000 / stride, "{count}");
}

#[test]
fn shipped_steps_can_be_written() {
    write_steps(12);
}

#[test]
#[ignore = "slow"]
fn all_shipped_steps_can_be_written() {
    write_steps(1);
}

fn reload_plans(stride: usize) {
    let mut count = 0;
    for (name, bytes) in shipped().into_iter().step_by(stride) {
        let before = plan(&name, &bytes);
        if before.steps.iter().any(|planned| planned.round.is_some()) {
            continue;
        }
        let mut file = parse(&name, &bytes, &[]).unwrap();
        file.script.value = before.steps.iter().flat_map(PlannedStep::lines).collect();
        let after = plan(&name, file.to_toml().unwrap().as_bytes());
        let [before, after] =
            [before, after].map(|plan| plan.steps.iter().map(without_span).collect());
        let both: [Vec<_>; 2] = [before, after];
        assert_eq!(both[0], both[1], "{name}");
        count += 1;
    }
    assert!(count > 40 / stride, "{count}");
}

#[test]
fn plan_lines_reload_as_the_same_steps() {
    reload_plans(12);
}

#[test]
#[ignore = "slow"]
fn all_plan_lines_reload_as_the_same_steps() {
    reload_plans(1);
}
