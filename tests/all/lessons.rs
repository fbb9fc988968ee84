//! Tests the bundled lessons. Each must pass with any seed and have measurable statistics. Its goal
//! must be reachable, but not met from the start.

use redis_cluster_sim::lesson::{GoalResult, judge, prepare_figure, starting_scenario};
use redis_cluster_sim::rng::Seed;
use redis_cluster_sim::runner::record::{Ending, Silence};
use redis_cluster_sim::runner::{self, Options};
use redis_cluster_sim::scenario::load;
use redis_cluster_sim::scenario::plan::lesson::{Check, Lesson};
use redis_cluster_sim::scenario::shipped::BuiltIn;
use redis_cluster_sim::sweep::Sweep;

fn lesson(shipped: &BuiltIn) -> Lesson {
    let plan = load(&shipped.name(), shipped.text(), &[]);
    plan.unwrap_or_else(|rejected| panic!("{}", rejected.render()))
        .lesson
        .expect("a `[lesson]` table")
}

fn assert_lessons_pass(seeds: std::ops::Range<u64>) {
    for shipped in BuiltIn::lessons() {
        let plan = load(&shipped.name(), shipped.text(), &[]).expect("the lesson should load");
        for seed in seeds.clone().map(Seed) {
            let options = Options { seed: Some(seed), without_logs: true, ..Options::default() };
            let summary = runner::run(&plan, &options, &mut Silence).summary;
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
    assert_lessons_pass(0..2);
}

#[test]
#[ignore = "long; .ci/run runs it"]
fn each_lesson_passes_with_300_seeds() {
    assert_lessons_pass(0..300);
}

/// A solution for each lesson that has a goal. The steps are inserted before the final `wait 1m` of
/// the starter scenario.
const SOLUTIONS: [(&str, &[&str]); 6] = [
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
            |text: &str| judge(goal, name, text.as_bytes()).expect("the scenario should load");
        assert!(matches!(verdict(&starter), GoalResult::NotYet(_)), "{name}");
        assert_eq!(verdict(&solved), GoalResult::Reached, "{name}");
    }
}

#[test]
fn each_figure_can_be_measured() {
    for shipped in BuiltIn::lessons() {
        for figure in lesson(&shipped).figures {
            let prepared = prepare_figure(&figure, &shipped.name(), shipped.text());
            let prepared = prepared.unwrap_or_else(|error| panic!("{}: {error}", figure.says));
            let (plan, measures) = (&prepared.plan, &prepared.measures[..]);
            let sweep = Sweep { plan, measures, seeds: "0..1".parse().expect("seeds") };
            let values = [0, 1].map(|seed| prepared.value(&sweep.run_one(Seed(seed))));
            let sentence = prepared.sentence(&values);
            assert!(!sentence.contains(['{', '–']), "{}: {sentence}", shipped.name());
        }
    }
}
