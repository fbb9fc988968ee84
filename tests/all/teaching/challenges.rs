//! Tests that each challenge accepts its reference solution, and rejects both an empty solution and
//! disallowed steps.

use redis_cluster_sim::internal::{AttemptResult, Challenge, ChallengeLink};

use crate::support::process::sim_command;
use crate::support::size::sample;

fn all() -> Vec<Challenge> {
    Challenge::all().unwrap_or_else(|error| panic!("{error}"))
}

#[track_caller]
fn attempt_with(challenge: &Challenge, steps: &str) -> AttemptResult {
    let attempt = challenge.evaluate_steps("steps", steps);
    attempt.unwrap_or_else(|rejected| panic!("{}: {rejected}", challenge.name))
}

/// Returns the scenario of a challenge with `steps` inserted, in the format that the web page
/// generates.
fn with_steps(challenge: &Challenge, steps: &[&str]) -> String {
    let steps: String = steps.iter().map(|step| format!("  \"{step}\",\n")).collect();
    let text = challenge.base.replacen("steps = [\n", &format!("steps = [\n{steps}"), 1);
    assert_ne!(text, challenge.base);
    text
}

#[test]
fn reference_solutions_pass_and_empty_ones_fail() {
    let all = all();
    assert_eq!(all.len(), 10);
    for challenge in sample(1, &all) {
        let AttemptResult::Solved(solved) = attempt_with(challenge, &challenge.solution.join("\n"))
        else {
            panic!(
                "{}: {:?}",
                challenge.name,
                attempt_with(challenge, &challenge.solution.join("\n"))
            );
        };
        assert_eq!(solved.steps, challenge.best_step_count(), "{}", challenge.name);
        assert!(!solved.key_events.is_empty(), "{}", challenge.name);
        let nothing = attempt_with(challenge, "");
        std::assert_matches!(
            nothing,
            AttemptResult::Unsolved(_),
            "{}: {nothing:?}",
            challenge.name
        );
    }
}

#[test]
#[ignore = "slow"]
fn editing_the_scenario_cannot_win_a_challenge() {
    let challenge = Challenge::named("one-kill").unwrap();
    let judge = |text: &str| challenge.evaluate("mine.toml", text.as_bytes()).unwrap();
    let easy = challenge
        .base
        .replace("replicas-per-master = 1", "replicas-per-master = 0")
        .replace("after 1s kill 7004", "wait 1s");
    let other = format!("{}# another text\n", easy.replace("seed  = 1", "seed  = 5"));
    assert_ne!(other, challenge.base);
    let text = other.replacen("steps = [\n", "steps = [\n  \"after 5s kill 7000\",\n", 1);
    assert!(
        matches!(judge(&text), AttemptResult::Unsolved(_)),
        "7000 has a replica in the challenge"
    );
    let looked =
        with_steps(&challenge, &["after 2s redis-cli -p 7001 cluster nodes", "after 5s kill 7001"]);
    let AttemptResult::Solved(solved) = judge(&looked) else { panic!("{:?}", judge(&looked)) };
    assert_eq!(solved.steps, 1, "read-only steps should not count");
}

#[test]
fn disallowed_steps_are_reported_with_their_location() {
    let challenge = Challenge::named("one-kill").unwrap();
    let refused = |steps: &str| challenge.evaluate_steps("steps", steps).unwrap_err().to_string();
    let error = refused("after 5s kill 7001\nafter 6s pause 7000");
    assert!(error.contains("steps:2:1") && error.contains("expected `kill NODE`"), "{error}");
    assert!(refused("kill all").contains("the nodes are 7000, 7001"));
    assert!(refused("after soon kill 7000").contains("expected `after 5s STEP`"));
    assert!(refused("after 2m kill 7001").contains("too late"));
    let text = with_steps(&challenge, &["after 5s kill zone a"]);
    assert!(challenge.evaluate("mine.toml", text.as_bytes()).is_err());
    let text = with_steps(&challenge, &["after 5s stop 7001"]);
    let error = challenge.evaluate("mine.toml", text.as_bytes()).unwrap_err().to_string();
    assert!(
        error.contains("mine.toml:") && error.contains("not allowed in this challenge"),
        "{error}"
    );
}

#[test]
#[ignore = "slow"]
fn a_mistyped_command_does_not_spoil_a_solution() {
    let steps = "after 1s kill 7000\n\
        after 1s redis-cli -p 7003 cluster forget 7000\n\
        after 2s redis-cli -p 7001 cluster forget {7000.id}";
    let result = attempt_with(&Challenge::named("no-heir").unwrap(), steps);
    std::assert_matches!(&result, AttemptResult::Solved(solved) if solved.steps == 2);
}

#[test]
fn an_invalid_step_is_an_error_unless_the_others_solve_the_challenge() {
    let exit_code = |steps: &[&str]| {
        let mut sim = sim_command();
        sim.args(["challenge", "one-kill"]).args(steps).output().unwrap().status.code()
    };
    assert_eq!(exit_code(&["kill 7003"]), Some(1));
    assert_eq!(exit_code(&["kil 7001"]), Some(2));
    assert_eq!(exit_code(&["kil 7001", "kill 7001"]), Some(0));
}

#[test]
fn released_links_open_their_challenges() {
    let links = [
        "1.one-kill.1",
        "1.lost-write.2",
        "1.no-copy",
        "1.circle.1",
        "1.healthy-master.2",
        "1.no-heir.3",
        "1.old-votes",
        "1.comeback.3",
        "1.two-seconds.4",
        "1.both-sides.7",
    ];
    for (number, text) in (1..).zip(links) {
        let link: ChallengeLink = text.parse().unwrap();
        assert_eq!(Challenge::named(&link.challenge).unwrap().number, number);
        assert_eq!(link.to_string(), text);
    }
}
