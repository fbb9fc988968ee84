//! Tests the prompt of lessons and challenges. The commands of each exercise are taken from the text
//! that `sim lesson` prints.

use std::fs;
use std::io::{Seek as _, Write as _};

use redis_cluster_sim::internal::BuiltIn;
use redis_cluster_sim::internal::Challenge;
use sim_scenario::units;

use crate::support::process::sim_command;
use crate::support::size::sample;
use crate::teaching::lessons::SOLUTIONS;

/// Runs `sim` with `input` on stdin, checks its exit code and returns its output.
#[track_caller]
fn sim(args: &[&str], input: &str, code: i32) -> String {
    let mut stdin = tempfile::tempfile().unwrap();
    stdin.write_all(input.as_bytes()).unwrap();
    stdin.rewind().unwrap();
    let output = sim_command().args(args).stdin(stdin).output().unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{stdout}{stderr}");
    stdout
}

#[track_caller]
fn after<'t>(text: &'t str, start: &str) -> &'t str {
    text.split_once(start).unwrap_or_else(|| panic!("no {start:?} in:\n{text}")).1
}

#[track_caller]
fn assert_in_order(text: &str, parts: &[&str]) {
    parts.iter().fold(text, |remaining, part| after(remaining, part));
}

fn code_spans(text: &str) -> Vec<&str> {
    text.split('`').skip(1).step_by(2).collect()
}

/// Types every command under "Try it" and then `status`. Returns the dialogue.
fn try_it(lesson: &str) -> String {
    let printed = sim(&["lesson", lesson, "--runs", "0"], "", 0);
    let task = after(&printed, "\nTry it\n").split("\n\n").nth(1).unwrap();
    assert!(!task.contains("` at ") && !task.contains("Start over"), "{task}");

    let mut input = vec!["1"];
    if printed.contains("\nYour turn\n") {
        input.push("done");
    } else if printed.contains("\nCheck your understanding\n") {
        input.push("1");
    }
    input.extend(code_spans(task));
    input.push("status");
    let output = sim(&["lesson", lesson, "--runs", "0"], &input.join("\n"), 0);
    let dialogue = after(&output, task);
    assert!(!dialogue.contains("Ignored") && !dialogue.contains("(error)"), "{dialogue}");
    dialogue.to_owned()
}

/// The output that confirms what each lesson promises under "Try it", in order.
const PROMISES: [&[&str]; 13] = [
    &[":7003@17003 master - … 7 connected 0-5460", ":7000@17000 master,fail "],
    &["reach each other again", ":7000@17000 master - "],
    &["no reply for 500 ms", "7003 is promoted", "- 7000 is a replica of 7003"],
    &["No slots are served.", "is promoted to master of 5461-10922", "All slots are served."],
    &["7003 cannot fail over", "- 7003 is a replica", "No slots are served."],
    &["- 7000 is a master", "- 7003 is a replica of 7000", "are held, except on 7000."],
    &["7005 is promoted", "All slots are served."],
    &["debug sleep 2\nOK", "debug sleep 5\nOK", "7003 is promoted"],
    &["7003 is promoted", "7000 restarts", "dbsize\n(integer) 100\n"],
    &["write 1\nOK", "lag 1\nOK", "is partitioned", "set b red\nOK"],
    &["set b new\nOK", "wait 2 1000\n(integer) 1\n"],
    &["served by two masters at once", "east\nOK", "west\nOK"],
    &["accumulate-buffer", "7003 is promoted", ":7001@17001 master - … 8 connected 0-2999 "],
];

#[test]
#[ignore = "slow"]
fn try_it_works_as_printed() {
    assert_eq!(BuiltIn::lessons().count(), PROMISES.len());
    for (promise, number) in sample(1, PROMISES.iter().zip(1..)) {
        assert_in_order(&try_it(&number.to_string()), promise);
    }
}

fn with_steps(scenario: &str, steps: &[&str]) -> String {
    let steps: String = steps.iter().map(|step| format!("{step:?}, ")).collect();
    scenario.replace("\"wait 1m\"", &format!("{steps}\"wait 1m\""))
}

#[test]
#[ignore = "slow"]
fn goals_can_be_reached_at_the_prompt_and_in_the_exported_file() {
    for (name, steps) in sample(1, SOLUTIONS) {
        let lesson = format!("@{name}");
        let output =
            sim(&["lesson", &lesson], &format!("1\ncheck\n{}\ncheck", steps.join("\n")), 0);
        let goal = after(&output, "\nYour turn\n");
        assert_in_order(goal, &["Not yet: ", "Goal reached.", "Try it"]);
        let task = goal.split("\n\n").nth(1).unwrap();
        assert!(code_spans(task).iter().all(|step| steps.contains(step)), "{task}");

        let exported = sim(&["lesson", &lesson, "--export", "-"], "", 0);
        sim(&["lesson", &lesson, "--solution", "-"], &with_steps(&exported, steps), 0);
    }
}

#[test]
#[ignore = "slow"]
fn export_without_a_goal_runs_the_steps_in_its_header() {
    let has_goal = |lesson: &BuiltIn| SOLUTIONS.iter().any(|(name, _)| *name == lesson.name());
    for lesson in sample(1, BuiltIn::lessons().filter(|lesson| !has_goal(lesson))) {
        let exported = sim(&["lesson", &format!("@{}", lesson.name()), "--export", "-"], "", 0);
        let steps = code_spans(exported.split_once("# Add steps").unwrap().0);
        let output = sim(&["run", "-"], &with_steps(&exported, &steps), 0);
        assert!(steps.len() > 1 && !output.contains("(error)"), "{output}");
    }
}

#[test]
#[ignore = "slow"]
fn a_mistake_loses_nothing() {
    let input = "1\nisolate 7000\nkil 7001\nwait 1s, kill 7000\nstart 7001\n\
                 start over\nundo\nisolate 7001\nundo";
    let expected = [
        "did you mean `kill`?",
        "`kill 7000` is not allowed",
        "Ignored: node 7001 is already running",
        "Took back `start over`.",
        "Took back `isolate 7001`.",
        "Goal reached.",
    ];
    assert_in_order(&sim(&["lesson", "2"], input, 0), &expected);
}

#[test]
#[ignore = "slow"]
fn a_command_that_never_returns_is_abandoned() {
    let output = sim(&["lesson", "8"], "1\n1\non 7001 blpop c 0\non 7000 get b", 0);
    assert_in_order(&output, &["Ignored: the step did not finish", "get b\n\"old\""]);
}

#[test]
fn a_solution_cannot_hide_a_forbidden_step_in_a_sequence() {
    let exported = sim(&["lesson", "2", "--export", "-"], "", 0);
    let solution = with_steps(&exported, &["wait 1s, kill 7000, wait 10s, start 7000"]);
    let verdict = sim(&["lesson", "2", "--solution", "-"], &solution, 1);
    assert_eq!(verdict, "Not yet: `kill 7000` is not allowed in this lesson.\n");
}

#[test]
fn own_lesson_continues_from_the_end_of_its_script() {
    let text = r#"
redis-conf = "redis.conf"
cluster = { masters = 3, formed = true }
script.steps = ["ask", "set b shown"]
[lesson]
begin = "b"
answer = "a"
predict = { question = "q", answer = "1" }
check = { question = "Kill a node.", steps = ["expect cluster fail"] }
figure = [{ says = "It works: {often}." }]
try = "Type `get b; set b 'x;y'` at 7000 and `redis-cli -c get b` at 7001. Start over, and `get b`."
"#;
    let directory = tempfile::tempdir().unwrap();
    let config = "cluster-enabled yes\ncluster-node-timeout 2000\n";
    fs::write(directory.path().join("redis.conf"), config).unwrap();
    let path = directory.path().join("mine.toml");
    fs::write(&path, text).unwrap();
    let path = path.to_str().unwrap();

    assert_in_order(&try_it(path), &["\"shown\"", "\"x;y\"", "start over", "(nil)"]);
    let output = sim(&["lesson", path, "--runs", "3"], "1\nkill 7000", 0);
    assert_in_order(&output, &["Over 3 runs", "It works: always.", "Goal reached."]);
}

#[test]
#[ignore = "slow"]
fn challenges_can_be_solved_at_the_prompt() {
    for challenge in sample(1, Challenge::all().unwrap()) {
        let mut input = String::new();
        let printed = sim(&["challenge", &challenge.name, "-"], "", 0);
        let prompt = printed.lines().last().unwrap();
        let mut clock = units::duration(&prompt.replace([' ', '>'], "")).unwrap();
        for step in &challenge.solution {
            let (at, step) = after(step, "after ").split_once(' ').unwrap();
            let at = units::duration(at).unwrap();
            if at > clock {
                input += &format!("wait {}us\n", at.0 - clock.0);
            }
            input += &format!("{step}\n");
            clock = at.max(clock) + sim_core::Span::millis(10);
        }
        let output = sim(&["challenge", &challenge.name, "-"], &input, 0);
        assert!(output.contains("matching the best") && !output.contains("Ignored"), "{output}");
    }
}

#[test]
#[ignore = "slow"]
fn a_challenge_replies_at_once_and_survives_mistakes() {
    let input = "on 7000 ping\npause 7000\nwait 1h\nkill 7003";
    let expected = ["ping\nPONG\n", "not allowed", "time limit", "7003 is killed", "Not yet: "];
    assert_in_order(&sim(&["challenge", "one-kill", "-"], input, 1), &expected);
}
