//! Every command of `sim` accepts a script that `sim run` passes, and gives it the same meaning.

use sim_core::Seed;
use sim_fuzz::{BaseScenario, Campaign, Profile};
use sim_runner::LiveSession;
use sim_scenario::ScenarioFile;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{CliRunMode, Command, Step, StepKind};

use super::generate::Action;
use super::meaning::{Effect, effects_of, require_same_effects};
use super::outcome::Outcome;
use super::setup::PASSWORD;
use super::setup::{Layout, Setup};
use super::{Case, Exception, LOADED, Part, RUN, Random, Verdict};
use super::{check, inapplicable, load, paste, refusal, require_equal, violation};
use crate::support::project::Project;

fn case(random: &mut Random) -> Case {
    let setup = Setup::random(random);
    let script = paste::random_script(&setup, random);
    Case::on(setup, script.iter().map(|lines| Part::shared(paste::texts(lines))).collect())
}

/// Returns a case whose variant has one more line, for the control port of `sim serve`.
fn served_case(random: &mut Random) -> Case {
    let mut case = case(random);
    let action = [match random.below(3) {
        0 => Action::Commands { node: 1, commands: vec!["cluster myid".to_owned()] },
        1 => Action::Manager {
            node: 1,
            arguments: format!("check {}", case.original.address(2)),
            is_checked: false,
        },
        _ => Action::Process { verb: "restart", node: 1 },
    }];
    loop {
        let lines = paste::texts(&paste::pasted(&action, &case.original, random).concat());
        if lines.len() == 1 && !lines[0].contains('\n') {
            case.parts.push(Part { original: Vec::new(), variant: lines });
            return case;
        }
    }
}

fn parsed(case: &Case) -> Result<ScenarioFile, Exception> {
    sim_scenario::parse("a.toml", case.original_text().as_bytes(), &[])
        .map_err(|rejected| refusal("the file", &rejected))
}

fn effects<'a>(steps: impl IntoIterator<Item = &'a PlannedStep>, plan: &Plan) -> Vec<Effect> {
    steps.into_iter().flat_map(|planned| effects_of(planned, plan)).collect()
}

/// Loads a scenario that a tool has written, and requires that it has these effects.
fn reload(subject: &str, text: &str, expected: &[Effect]) -> Result<Plan, Exception> {
    let plan = load(text).map_err(|rejected| refusal(subject, &rejected))?;
    match require_same_effects(expected, &effects(&plan.steps, &plan)) {
        Err(Exception::Violation { symptom, detail }) => {
            Err(violation(&format!("in {subject}, {symptom}"), format!("{detail}\n{text}")))
        }
        _ => Ok(plan),
    }
}

fn survives_rewriting(case: &Case) -> Verdict {
    let plan = case.original_plan()?;
    let expected = effects(&plan.steps, &plan);

    let file = parsed(case)?;
    let serialised = reload("the serialised file", &file.to_toml().unwrap(), &expected)?;
    let with_waits = sim_scenario::with_explicit_waits(&file, &serialised);
    reload("the file with written waits", &with_waits.to_toml().unwrap(), &expected)?;

    // Tools leave out steps that change nothing, so no other step may depend on those.
    let checks_output = plan.steps.iter().any(|planned| planned.text.contains("output contains"));
    let is_needed = |planned: &&PlannedStep| match &planned.step {
        Step::Note(_) | Step::Command(Command::NoOp) => false,
        Step::Command(Command::RedisCli(cli)) if cli.mode != CliRunMode::Background => {
            checks_output || planned.step.kind() != StepKind::Query
        }
        _ => true,
    };
    let needed: Vec<&PlannedStep> = plan.steps.iter().filter(is_needed).collect();
    let mut lines: Vec<String> = needed.iter().flat_map(|step| step.unrolled_lines()).collect();
    lines.push("# the script must not be empty".to_owned());
    let setup = Setup { has_auto_wait: false, layout: Layout::Array, ..case.original };
    reload("a selection of the steps", &setup.scenario(&lines), &effects(needed, &plan))?;
    Ok(())
}

/// Returns the plan of a script that passes and has a cluster, with its outcome.
fn passing(case: &Case) -> Result<(Plan, Outcome), Exception> {
    let plan = case.original_plan()?;
    let creates = case.original_lines().iter().any(|line| line.contains("create"));
    if !case.original.is_formed && !creates {
        return Err(inapplicable(&"there is no cluster"));
    }
    let outcome = Outcome::of_original(&plan, plan.header.seed)?;
    Ok((plan, outcome))
}

fn can_be_fuzzed(case: &Case) -> Verdict {
    let (plan, _) = passing(case)?;
    let profile = Profile::default();
    let base = BaseScenario::of(parsed(case)?)
        .map_err(|error| violation("the fuzzer refuses the scenario", error.to_string()))?;
    require_equal("the fuzzer finds the script invalid", &false, &base.has_invalid_script())?;
    base.check(&profile, &plan.source).map_err(|rejected| refusal("the base", &rejected))?;

    let campaign = Campaign { profile, base: Some(base) };
    sim_fuzz::trial::load(&campaign.generate_case(Seed(1)))
        .map_err(|rejected| refusal("a test case", &rejected))?;
    Ok(())
}

fn can_be_served(case: &Case) -> Verdict {
    let (plan, outcome) = passing(case)?;
    let mut session = LiveSession::begin(&parsed(case)?, &load)
        .map_err(|rejected| refusal("the served script", &rejected))?;
    require_equal(
        "the served script runs differently",
        &outcome.fingerprint,
        &session.fingerprint(),
    )?;

    // The script's last steps may have made the line impossible.
    if let Some(line) = case.variant_lines().get(case.original_lines().len())
        && let Err(error) = session.step(line)
    {
        let longer = load(&case.variant_text()).map_err(|rejected| inapplicable(&rejected))?;
        Outcome::of_original(&longer, plan.header.seed)?;
        return Err(violation("the control port refuses a line", error.message));
    }

    let saved = session.scenario().unwrap();
    if saved.contains(PASSWORD) {
        return Err(violation("the saved session has the password", saved));
    }
    let replay = |text: &str| {
        let replay = load(text).map_err(|rejected| refusal("the saved session", &rejected))?;
        let replayed = Outcome::of(&replay, plan.header.seed);
        replayed.require_success().map(|()| replayed)
    };

    // The fingerprint covers the bytes of AUTH.
    let mut replayed = replay(&saved)?;
    if saved.contains("hidden-1") {
        replayed = replay(&saved.replace("hidden-1", PASSWORD))?;
    }
    require_equal(
        "the saved session runs differently",
        &session.fingerprint(),
        &replayed.fingerprint,
    )
}

fn passes_in_the_program(case: &Case) -> Verdict {
    let (plan, _) = passing(case)?;
    let has_fault = plan.steps.iter().any(|planned| planned.step.kind() == StepKind::Fault);
    // Without a fault, there is no outage to time.
    let measure = if has_fault { "" } else { "--measure failovers" };
    let sweep = format!("sweep -j1 --seeds {0}..{0} {measure}", case.original.seed);
    let commands = ["check", "test --update", "timeline", "why", "page -o a.html", &sweep, &sweep];

    let command = commands[case.original.seed % commands.len()];
    // Unlike the other commands, `sim test` fails by default if a command's error goes unchecked.
    let text = format!("test.deny-warnings = false\n{}", case.original_text());
    let project = Project::with(&[("a.toml", &text)]);
    let finished = project.sim(&format!("{command} a.toml"));
    if finished.code != Some(0) {
        let name = command.split(' ').next().unwrap();
        return Err(violation(&format!("`sim {name}` fails"), finished.stderr));
    }
    Ok(())
}

#[test]
fn the_lines_that_tools_write_keep_their_meaning() {
    check(LOADED, 90, case, survives_rewriting);
}

#[test]
#[ignore = "slow"]
fn the_fuzzer_accepts_a_passing_script() {
    check(RUN, 65, case, can_be_fuzzed);
}

#[test]
#[ignore = "slow"]
fn a_served_script_is_saved_and_replayed() {
    check(RUN, 60, served_case, can_be_served);
}

#[test]
#[ignore = "slow"]
fn the_other_commands_accept_a_passing_script() {
    check(RUN, 65, case, passes_in_the_program);
}
