//! Tests the bundled lessons. Each must pass with any seed and have measurable statistics. Its goal
//! must be reachable, but not met from the start.

use redis_cluster_sim::internal::BuiltIn;
use serde_json::json;
use sim_analysis::lesson::{GoalResult, check_goal, prepare_statistic, starting_scenario};
use sim_analysis::sweep::{Seeds, Sweep};
use sim_core::Seed;
use sim_runner::{Ending, Options, Silence};
use sim_scenario::load;
use sim_scenario::plan::{Check, Lesson};

use crate::support::process::sim_command;
use crate::support::size::{IS_FULL, extended, sample, scaled};

fn lesson(shipped: &BuiltIn) -> Lesson {
    let plan = load(&shipped.name(), shipped.text(), &[]);
    plan.unwrap_or_else(|rejected| panic!("{}", rejected.render()))
        .lesson
        .expect("a `[lesson]` table")
}

fn assert_lessons_pass(seeds: std::ops::Range<u64>) {
    for shipped in sample(3, BuiltIn::lessons()) {
        let plan = load(&shipped.name(), shipped.text(), &[]).expect("the lesson should load");
        for seed in seeds.clone().map(Seed) {
            let options = Options { seed: Some(seed), without_logs: true, ..Options::default() };
            let summary = sim_runner::run(&plan, &options, &mut Silence).summary;
            let failure = summary.failure.map(|failure| (failure.message, failure.label));
            assert_eq!(
                summary.ending,
                Ending::Done,
                "{} with seed {}: {failure:?}",
                shipped.name(),
                seed.0
            );
        }
    }
}

#[test]
fn each_lesson_passes() {
    assert_lessons_pass(0..scaled(1, 2));
}

#[test]
#[ignore = "slow"]
fn each_lesson_passes_with_300_seeds() {
    assert_lessons_pass(0..300);
}

/// A solution for each lesson that has a goal. The steps are inserted before the final `wait 1m` of
/// the starter scenario.
pub(crate) const SOLUTIONS: [(&str, &[&str]); 6] = [
    ("lessons/01-kill-a-master", &["kill 7004"]),
    ("lessons/02-ask-two-nodes", &["cut 7000 -> 7001 7002 and 7001 7002 -> 7000"]),
    ("lessons/04-ten-of-twelve", &["kill 7000", "wait 20s", "kill 7001"]),
    ("lessons/05-a-third-is-gone", &["kill 7003 7005"]),
    ("lessons/06-the-dead-master-returns", &["redis-cli -p 7004 cluster failover"]),
    (
        "lessons/07-all-green-again",
        &["redis-cli -p 7000 cluster failover", "wait 10s", "kill zone m2"],
    ),
];

#[test]
#[ignore = "slow"]
fn each_goal_needs_and_accepts_its_solution() {
    let goals = BuiltIn::lessons().filter_map(|shipped| match lesson(&shipped).check {
        Some(Check::Goal(goal)) => Some((shipped, goal)),
        _ => None,
    });
    let goals: Vec<_> = goals.collect();
    assert!(goals.iter().map(|(shipped, _)| shipped.name()).eq(SOLUTIONS.map(|(name, _)| name)));
    for ((shipped, goal), (name, steps)) in goals.iter().zip(SOLUTIONS) {
        let starter = starting_scenario(name, shipped.text())
            .expect("the lesson should have a starter scenario");
        let steps: String = steps.iter().map(|step| format!("  \"{step}\",\n")).collect();
        let solved = starter.replace("  \"wait 1m\",\n", &format!("{steps}  \"wait 1m\",\n"));
        let verdict =
            |text: &str| check_goal(goal, name, text.as_bytes()).expect("the scenario should load");
        std::assert_matches!(verdict(&starter), GoalResult::NotReached(_), "{name}");
        std::assert_matches!(verdict(&solved), GoalResult::Reached(_), "{name}");
    }
}

#[test]
fn each_figure_can_be_measured() {
    for shipped in sample(1, BuiltIn::lessons()) {
        for figure in lesson(&shipped).statistics {
            let prepared = prepare_statistic(&figure, &shipped.name(), shipped.text());
            let prepared = prepared.unwrap_or_else(|error| panic!("{}: {error}", figure.sentence));
            let (plan, measures) = (&prepared.plan, &prepared.measures[..]);
            let sweep = Sweep { plan, measures, seeds: "0..1".parse().expect("seeds") };
            let values = [0, 1].map(|seed| prepared.value(&sweep.run_one(Seed(seed))));
            let sentence = prepared.sentence(&values);
            assert!(!sentence.contains(['{', '–']), "{}: {sentence}", shipped.name());
        }
    }
}

/// Measures every stored statistic again. The number of runs bounds the time that this takes.
#[test]
#[ignore = "slow"]
fn stored_statistics_are_current() {
    const RUNS: u64 = 200;
    let threads = std::thread::available_parallelism().unwrap();
    let mut measured = json!({});
    for shipped in BuiltIn::lessons() {
        let mut sentences = Vec::new();
        for figure in lesson(&shipped).statistics {
            let prepared = prepare_statistic(&figure, &shipped.name(), shipped.text()).unwrap();
            let seeds = Seeds::up_to(Seed(RUNS - 1));
            let sweep = Sweep { plan: &prepared.plan, measures: &prepared.measures, seeds };
            let runs = sweep.run(threads, &|| {}).unwrap().runs;
            let values: Vec<_> = runs.iter().map(|run| prepared.value(run)).collect();
            sentences.push(prepared.sentence(&values));
        }
        measured[shipped.name()] = json!({ "runs": RUNS, "sentences": sentences });
    }

    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/teaching/lessons/statistics.json");
    let measured = format!("{measured:#}\n");
    if std::env::var_os("UPDATE_STATISTICS").is_some() {
        std::fs::write(path, &measured).unwrap();
    }
    let stored = std::fs::read_to_string(path).unwrap();
    assert!(
        stored.lines().eq(measured.lines()),
        "run this test with UPDATE_STATISTICS=1, and check the lessons' claims:\n{}",
        similar::TextDiff::from_lines(&stored, &measured).unified_diff()
    );
}

#[test]
fn statistics_are_stored_unless_an_option_changes_the_runs() {
    let statistics = |lesson: &str, options: &[&str]| {
        let mut command = sim_command();
        let output = command.args(["lesson", lesson]).args(options).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let sentence =
        "runs with different seeds\n- The write was lost when 7006 lagged behind: always.";
    assert!(statistics("11", &[]).contains(&format!("Over 200 {sentence}")));
    assert!(statistics("11", &["--runs", "2"]).contains(&format!("Over 2 {sentence}")));
    if IS_FULL {
        // The runs of lesson 5 are shorter.
        let lesson = extended("5", "11");
        assert!(statistics(lesson, &["--as", "redis-8.2"]).contains("Over 1000 runs"));
    }
}

/// Returns the output of `sim lesson` when it is not at a terminal.
fn printed(number: usize) -> String {
    let mut command = sim_command();
    let output = command.args(["lesson", &number.to_string(), "--runs", "0"]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
#[ignore = "slow"]
fn each_lesson_shows_its_run_before_the_answer() {
    for (shipped, number) in sample(1, BuiltIn::lessons().zip(1..)) {
        let text = printed(number);
        let (_, rest) = text.split_once("\nMake a prediction\n").expect("a question");
        let (before, after) = rest.split_once("\nThe answer\n").expect("an answer");
        assert!(!before.contains("The answer is") && after.starts_with("The answer is"), "{text}");
        let frames = before.lines().filter(|line| line.starts_with("────")).count();
        assert!((2..=3).contains(&frames), "{}: {text}", shipped.name());
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
        let mut numbers = text.split(|letter: char| !letter.is_ascii_hexdigit());
        assert!(numbers.all(|digits| digits.len() < 13), "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn run_is_shown_between_its_commands() {
    let text = printed(10);
    let run =
        text.split_once("What happens\n").and_then(|(_, run)| run.split_once("\nThe answer\n"));
    insta::assert_snapshot!(run.expect("a run").0);
}

#[cfg(unix)]
mod wall_clock {
    #[test]
    #[ignore = "wall clock"]
    fn lesson_is_animated_at_a_terminal() {
        let (end, control_c) = ("\u{1b}[F", "\u{3}");
        let at_a_terminal = |key| {
            let keys = [("1 to 3: ", "2"), ("7000 is killed", key)];
            let pages = "done\n".repeat(20);
            let pages = (key != control_c).then_some(("What happens", pages.as_str()));
            let keys: Vec<_> = keys.into_iter().chain(pages).collect();
            let shown = crate::explain::watch::at_a_terminal("lesson 1 --runs 0", &keys);
            let (before, after) =
                shown.split_once("\u{1b}[?1049l").expect("the screen was not restored");
            assert!(before.contains("Enter continue") && !before.contains("Correct"), "{before}");
            assert!(after.split([' ', ';', '\n']).any(|word| word == "icanon"), "{after}");
            after.to_owned()
        };
        // Each key is followed by Enter.
        for key in ["", end] {
            let after = at_a_terminal(key);
            assert!(!after.contains("\nslots 0-5460 "), "a frame was reprinted: {after}");
            assert!(after.contains("Press Enter to continue."), "{after}");
            assert!(after.contains("Correct: 7003") && after.contains("ended with 0"), "{after}");
        }
        assert!(at_a_terminal(control_c).contains("ended with 130"));
    }
}
