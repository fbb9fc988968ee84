//! Compares the verdict of every lesson goal and challenge with a plain restatement of its task.
//!
//! The restatements in [`tasks`] use only the attempt's steps and the text that `sim run` prints:
//! replies of redis-cli, and server logs. The checks use recorded events, so they share no code.

mod attempts;
mod tasks;
mod transcript;

use redis_cluster_sim::internal::{BuiltIn, Challenge, handle_request};
use serde_json::{Value, json};
use sim_scenario::plan::Check;

use crate::support::process::sim_command;
use crate::teaching::goals::attempts::{Attempt, attempts};
use crate::teaching::goals::tasks::{TASKS, Task};
use crate::teaching::goals::transcript::Transcript;

fn task(prefix: &str) -> &'static Task {
    TASKS.iter().find(|task| task.name.starts_with(prefix)).unwrap()
}

fn ask(request: &Value) -> Value {
    let reply: Value =
        serde_json::from_slice(&handle_request(request.to_string().as_bytes())).unwrap();
    assert!(reply["mistakes"].is_null(), "{request}: {reply}");
    reply
}

/// Returns the playground's reply to an attempt, and the scenario that it has judged.
fn judge(name: &str, attempt: &Attempt) -> (Value, String) {
    if let Ok(challenge) = Challenge::named(name) {
        let text = attempt.insert_into(&challenge.base);
        return (ask(&json!({ "ask": "attempt", "challenge": name, "text": text })), text);
    }

    // The playground lets a minute pass after the last step.
    let start = ask(&json!({ "ask": "open", "name": name }));
    assert!(start["lesson"].is_object(), "{name} should load as a lesson");
    let start = start["text"].as_str().unwrap();
    let text = attempt.append_to(start);
    (ask(&json!({ "ask": "judge", "lesson": name, "text": text })), text)
}

fn is_win(reply: &Value) -> bool {
    reply["done"] == true || reply["reached"] == true
}

#[track_caller]
fn assert_plain_sentence(reason: &str) {
    let has_test_syntax =
        ["expect", " = ", "contains", "\n", "ms "].iter().any(|it| reason.contains(it));
    let is_one_sentence = reason.ends_with('.') && !reason.contains(". ") && reason.len() < 160;
    assert!(is_one_sentence && !has_test_syntax, "{reason}");
}

fn assert_verdicts_match(task: &'static Task) {
    let mut counts = [0, 0];
    let mut mismatches = Vec::new();
    for attempt in attempts(task) {
        let (reply, scenario) = judge(task.name, &attempt);
        // A challenge drops impossible steps, which leaves a shorter attempt.
        if reply["ignored"].as_array().is_some_and(|ignored| !ignored.is_empty()) {
            continue;
        }

        let transcript = Transcript::of(&scenario, task);
        let expected = transcript.is_some_and(|run| (task.is_met)(&attempt, &run));
        if is_win(&reply) != expected {
            mismatches.push(format!("{attempt:?}: {} {}", reply["why"], reply["account"]));
        }
        if !is_win(&reply) {
            assert_plain_sentence(reply["why"].as_str().unwrap());
        }
        counts[usize::from(expected)] += 1;
    }

    let [misses, wins] = counts;
    println!("{}: {wins} wins, {misses} misses", task.name);
    assert!(mismatches.is_empty(), "{}:\n{}", task.name, mismatches.join("\n"));
    assert!(wins > 0 && misses > 0, "{}: {wins} wins, {misses} misses", task.name);
}

macro_rules! verdict_tests {
    ($($test:ident: $name:literal,)*) => {$(
        #[test]
        #[ignore = "slow"]
        fn $test() {
            assert_verdicts_match(task($name));
        }
    )*};
}

verdict_tests! {
    lesson_1: "lessons/01",
    lesson_2: "lessons/02",
    lesson_4: "lessons/04",
    lesson_5: "lessons/05",
    lesson_6: "lessons/06",
    lesson_7: "lessons/07",
    challenge_1: "one-kill",
    challenge_2: "lost-write",
    challenge_3: "no-copy",
    challenge_4: "circle",
    challenge_5: "healthy-master",
    challenge_6: "no-heir",
    challenge_7: "old-votes",
    challenge_8: "comeback",
    challenge_9: "two-seconds",
    challenge_10: "both-sides",
}

#[test]
fn every_goal_has_a_restatement() {
    let has_goal = |shipped: &BuiltIn| {
        let plan = sim_scenario::load("lesson", shipped.text(), &[]).unwrap();
        matches!(plan.lesson.unwrap().check, Some(Check::Goal(_)))
    };
    let lessons = BuiltIn::lessons().filter(has_goal).map(|shipped| shipped.name());
    let challenges = Challenge::all().unwrap().into_iter().map(|challenge| challenge.name);
    assert!(lessons.chain(challenges).eq(TASKS.iter().map(|task| task.name)));
}

#[test]
#[ignore = "slow"]
fn a_miss_names_the_clause_that_is_not_met() {
    let misses = [
        ("lessons/01", "", "You have not killed any node yet."),
        ("lessons/01", "0 restart 7004", "You have not killed any node yet."),
        ("lessons/01", "0 pause 7004", "You have not killed any node yet."),
        (
            "lessons/01",
            "0 kill 7003 7004",
            "You killed 7003 and 7004, but the task is to kill exactly one node.",
        ),
        (
            "lessons/02",
            "0 on 7000 debug sleep 6",
            "7000 was paused by DEBUG SLEEP, which the task rules out.",
        ),
        ("lessons/02", "1 kill 7000", "`kill 7000` is not allowed in this lesson."),
        (
            "lessons/02",
            "0 partition 7003 | rest; 1 on 7003 cluster failover takeover",
            "7003 took over from 7000, but never served its slots on the majority side.",
        ),
        ("lessons/04", "0 kill 7000", "7001 has not been killed yet."),
        (
            "lessons/05",
            "0 on all config set cluster-require-full-coverage no; 1 kill 7000 7003",
            "Slots 0-5460 are not served at the end.",
        ),
        ("lessons/06", "", "No other node has taken over the slots of 7001 yet."),
        (
            "lessons/07",
            "0 kill zone m2; 5 on 7000 cluster failover takeover",
            "A command to 7000 came after the kill of 7001, which the task rules out.",
        ),
        (
            "one-kill",
            "5 kill 7000; 5 kill 7002",
            "You killed 7000 and 7002, but the task is to kill exactly one node.",
        ),
        ("lost-write", "5 kill 7003", "No acknowledged write was lost; the goal is at least 10."),
        (
            "no-copy",
            "5 kill 7000; 5 kill 7003; 6 start 7000; 6 start 7003",
            "You killed the replica 7003, but the task is to leave it untouched.",
        ),
        (
            "circle",
            "1 redis-cli -p 7000 cluster setslot 16383 node {7002.id}",
            "No client is redirected in a loop yet.",
        ),
        (
            "healthy-master",
            "5 cut 7000 <-> 7001; 5 cut 7000 <-> 7004",
            "7000 was marked as FAIL, but 7001, a master with slots, could not reach it.",
        ),
    ];
    for (name, steps, reason) in misses {
        let (reply, _) = judge(task(name).name, &Attempt::parse(steps));
        assert_eq!(reply["why"], reason, "{name}: {steps}");
    }
}

#[test]
#[ignore = "slow"]
fn a_win_describes_the_players_run_before_the_authors_solution() {
    let steps = ["after 5s kill 7000", "after 5.5s start 7000"];
    let output = sim_command().args(["challenge", "lost-write"]).args(steps).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let (own, authors) = text.split_once("\nThe author's solution\n").expect("a label");
    assert!(own.contains("Solved in 2 steps") && own.contains("7000 was killed"), "{text}");
    assert!(!own.contains("promoted") && authors.contains("promoted"), "{text}");
}

#[test]
#[ignore = "slow"]
fn removing_the_setup_does_not_reach_a_goal() {
    let name = task("lessons/07").name;
    let (_, text) = judge(name, &Attempt::parse("0 kill zone m2"));
    let is_setup = |line: &&str| line.contains("zone m1") || line.contains("wait until");
    let text: Vec<&str> = text.lines().filter(|line| !is_setup(line)).collect();
    let reply = ask(&json!({ "ask": "judge", "lesson": name, "text": text.join("\n") }));
    assert_eq!(reply["why"], "The lesson's own step `kill zone m1` has been removed.");
}

#[test]
#[ignore = "slow"]
fn a_kill_at_the_last_moment_does_not_hide_its_errors() {
    let name = task("lessons/01").name;
    let (_, text) = judge(name, &Attempt::default());
    for (step, is_reached) in [("kill 7000", false), ("kill 7003", true)] {
        let text = text.replace("wait 60001ms", step);
        let reply = ask(&json!({ "ask": "judge", "lesson": name, "text": text }));
        assert_eq!(reply["reached"], is_reached, "{reply}");
    }
}

#[test]
fn an_invalid_goal_is_a_located_error() {
    let text = str::from_utf8(BuiltIn::named(task("lessons/02").name).unwrap().text()).unwrap();
    let edits = [
        ("replaced = \"7000\"", "replaced = \"7009\"", "unknown node in `check`"),
        ("\"shutdown\"", "\"shutdwn\"", "did you mean `shutdown`?"),
        ("steps    = []", "answer = \"yes\"", "only apply to a goal"),
        ("steps    = []", "steps = []\nwhy = \"So.\"", "only applies to a question"),
    ];
    for (old, new, message) in edits {
        let text = text.replace(old, new);
        let error = sim_scenario::load("mine.toml", text.as_bytes(), &[]).unwrap_err().to_string();
        assert!(error.contains(message) && error.contains("mine.toml:"), "{error}");
    }
}
