//! Tests for `ScriptBuilder`.

use super::*;
use crate::argv;
use crate::condition::{ClusterInfoState, Condition};
use crate::step::{ProcessAction, RedisCli, Step};
use sim_core::Span;
use sim_engine::{Fault, NodeNo};

fn load(steps: Vec<String>) -> Result<Plan, Box<Rejected>> {
    let text = format!(
        "[cluster]\nmasters = 3\nformed = true\n[script]\nsteps = {}",
        toml::Value::from(steps)
    );
    crate::load("a.toml", text.as_bytes(), &[])
}

fn builder(first: &str) -> ScriptBuilder {
    ScriptBuilder::new(load(argv![first]).unwrap())
}

fn kill(node: u32) -> Step {
    Step::Process(ProcessAction::Kill, vec![NodeNo(node)])
}

fn messages(result: Result<Plan, Box<Rejected>>) -> Vec<String> {
    result.unwrap_err().diagnostics.into_iter().map(|error| error.message).collect()
}

#[test]
fn generated_steps_match_their_parsed_lines() {
    let (second, moved) = (Span::secs(1), "10.0.0.9:7002".parse().unwrap());
    let mut script = builder("wait 1s");
    script.push(TimedStep { after: Some(second), ..kill(0).with_duration(second) });
    script.push(Step::Process(ProcessAction::Reboot, vec![NodeNo(1)]));
    script.push(Fault::Partition(vec![vec![NodeNo(0), NodeNo(1)]]));
    script.push(Step::RestartAt(NodeNo(2), moved));
    script.push(RedisCli::cluster_manager(argv!["check", moved]));
    script.push(RedisCli::for_address(moved, argv!["set", "a key", "a value"]));
    script.push(Step::wait_until(Condition::Cluster(ClusterInfoState::Ok), second));
    script.push(Step::wait_for_info(NodeNo(2), "role", "master", second));
    let built = script.finish().unwrap();
    let lines: Vec<String> = built.steps.iter().flat_map(PlannedStep::lines).collect();
    assert_eq!(lines[1], "after 1s kill 7000 for 1s");
    assert_eq!(lines[3], "partition 7000 7001 | rest");
    let values = |plan: Plan| -> Vec<_> {
        let steps = plan.steps.into_iter();
        steps
            .map(|it| (it.text, it.after, it.duration, it.has_runtime_placeholders, it.step))
            .collect()
    };
    assert_eq!(values(built), values(load(lines).unwrap()));
}

#[test]
fn a_node_id_in_braces_is_a_placeholder() {
    let mut script = builder("wait 1s");
    let address = script.plan.roster.address(NodeNo(0));
    script.push(RedisCli::for_address(address, argv!["cluster", "forget", "{7001.id}"]));
    let step = script.finish().unwrap().steps.pop().unwrap();
    assert!(step.has_runtime_placeholders && step.text.ends_with("forget {7001.id}"), "{step:?}");
}

#[test]
fn an_invalid_sequence_is_rejected_as_in_a_file() {
    let mut script = builder("kill 7000");
    script.push(kill(0));
    script.push(Step::wait(Span::secs(7_200)));
    let expected = messages(load(argv!["kill 7000", "kill 7000", "wait 2h"]));
    assert_eq!(expected.len(), 2);
    assert_eq!(messages(script.finish()), expected);
}

#[test]
fn unwritable_step_is_rejected() {
    for step in [
        kill(3).into(),
        Step::Process(ProcessAction::Kill, Vec::new()).into(),
        Step::wait(Span::secs(1)).with_duration(Span::secs(1)),
        RedisCli::for_address("127.0.0.1:9".parse().unwrap(), argv!["ping"]).into(),
    ] {
        let mut script = builder("wait 1s");
        script.push(step);
        assert_eq!(messages(script.finish()), ["invalid step"]);
    }
}

#[test]
fn parsed_lines_use_earlier_names_and_have_spans() {
    let mut script = builder("let victim = any master");
    script.parse(&[ExtraStep { source_name: "the fault", text: "kill {victim}" }]);
    assert!(script.clone().finish().unwrap().steps[1].has_runtime_placeholders);
    script.parse(&[ExtraStep { source_name: "the fault", text: "pause 7009" }]);
    let Rejected { source, diagnostics } = *script.finish().unwrap_err();
    let [error] = &diagnostics[..] else { panic!("{diagnostics:?}") };
    assert_eq!(source.piece(error.span.start).name, "the fault");
    assert_eq!(source.text(&error.span), "7009");
}

#[test]
fn only_a_generated_scenario_may_have_no_steps() {
    for script in ["script.steps = []", "script = { steps = [] }", "[script]\nsteps = []"] {
        let text = format!("{script}\n[cluster]\nmasters = 3\nformed = true");
        let loaded = crate::load("a.toml", text.as_bytes(), &[]);
        assert_eq!(messages(loaded), ["the script has no steps"], "{script}");
        let file = crate::parse("a.toml", text.as_bytes(), &[]).unwrap();
        assert!(crate::load_settings(file).is_ok());
    }
}
