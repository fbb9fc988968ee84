//! Tests that a verdict is about the run that the playground displays.

use std::cell::RefCell;

use serde_json::{Value, json};

use super::*;
use crate::challenge::Challenge;
use sim_runner::report::stats::fingerprint;
use sim_runner::{Options, Silence};
use sim_scenario::units::positive_duration;

fn ask(request: &Value) -> Value {
    let reply: Value =
        serde_json::from_slice(&handle_request(request.to_string().as_bytes())).unwrap();
    assert!(reply["mistakes"].is_null(), "{request}: {reply}");
    reply
}

/// The playground's text, and the run that it displays for it.
struct Display {
    text: String,
    began: u64,
    ended: u64,
    fingerprint: String,
}

impl Display {
    fn of(text: &str) -> Display {
        let run = ask(&json!({ "ask": "run", "name": "scenario", "text": text }));
        assert_eq!(run["ending"], "done", "{text}");
        Display {
            text: text.to_owned(),
            began: run["began"].as_u64().unwrap(),
            ended: run["ended"].as_u64().unwrap(),
            fingerprint: run["page"]["fingerprint"].as_str().unwrap().to_owned(),
        }
    }

    /// Adds steps as the controls do. Their times count from the start of the script.
    fn after_acting(&self, steps: &[(u64, &str)]) -> Display {
        let mut text = self.text.clone();
        let mut lasts = self.ended - self.began;
        for &(at, step) in steps {
            let request =
                json!({ "ask": "act", "text": text, "at": at, "step": step, "lasts": lasts });
            ask(&request)["text"].as_str().unwrap().clone_into(&mut text);
            lasts = lasts.max(at + 60_000_000);
        }
        Display::of(&text)
    }

    /// Compares the runs up to `end`, at which the judged one goes on with the steps of its goal.
    fn assert_is_judged(&self, judged: &Plan, end: u64) {
        let displayed = load("scenario", self.text.as_bytes(), &[]).unwrap();
        assert_eq!(fingerprint_until(&displayed, None), self.fingerprint, "{}", self.text);

        let until = Some(Time(end - 1));
        let expected = fingerprint_until(&displayed, until);
        assert_eq!(fingerprint_until(judged, until), expected, "{}", self.text);
    }
}

fn fingerprint_until(plan: &Plan, until: Option<Time>) -> String {
    let options = Options { until, without_logs: true, ..Options::default() };
    fingerprint(sim_runner::run_watched(plan, &options, &mut Silence, None).summary.fingerprint)
}

#[test]
fn every_lesson_judges_the_displayed_run() {
    let mut sensitive = 0;
    for name in BuiltIn::lessons().map(|lesson| lesson.name()) {
        let Some(Check::Goal(goal)) = lesson_named(&name).unwrap().1.check else { continue };

        let start =
            Display::of(ask(&json!({ "ask": "open", "name": name }))["text"].as_str().unwrap());
        let question = start.ended - start.began - 60_000_000;
        // Every goal allows these steps. The last one is added after going back in time.
        let display = start.after_acting(&[
            (question, "delay 7001 -> 7002 20ms"),
            (question + 2_500_300, "redis-cli -p 7001 cluster info"),
            (question + 1_000_000, "redis-cli -c -p 7002 get b"),
        ]);

        // The check loads the learner's text, and then the plan that it runs.
        let plans = RefCell::new(Vec::new());
        let loader = |text: &[u8]| {
            load("scenario", text, &[]).inspect(|plan| plans.borrow_mut().push(plan.clone()))
        };
        lesson::check_goal_with(&goal, "scenario", display.text.as_bytes(), &loader).unwrap();
        let plans = plans.into_inner();
        let [learners, judged, ..] = &plans[..] else { panic!("{name} was not run") };
        assert_eq!(judged.steps.len(), learners.steps.len() + goal.steps.len(), "{name}");
        display.assert_is_judged(judged, display.ended);

        // The steps precede a random wait, which draws another value if they count. A similar value
        // can leave the fingerprint as it is.
        let mut shifted = learners.clone();
        shifted.inserted_steps = 0;
        if fingerprint_until(&shifted, None) != display.fingerprint {
            sensitive += 1;
        }
    }
    assert!(sensitive >= 4, "only {sensitive} lessons would notice a lost `script.inserted`");
}

#[test]
fn every_challenge_judges_the_displayed_run() {
    for challenge in Challenge::all().unwrap() {
        let mut steps = Vec::new();
        for line in &challenge.solution {
            let (delay, step) = line.strip_prefix("after ").unwrap().split_once(' ').unwrap();
            // A player's clock is not at a whole millisecond.
            steps.push((positive_duration(delay).unwrap().0 + 300, step));
        }
        // A query does not count as a move, but it is part of the run.
        steps.push((steps[0].0 - 200, "redis-cli -p 7002 cluster info"));
        let start = Display::of(&challenge.base);
        let display = start.after_acting(&steps);

        let review = challenge.review("scenario", display.text.as_bytes()).unwrap();
        assert_eq!(review.ignored, [], "{}", challenge.name);
        assert_eq!(review.moves.len(), challenge.solution.len(), "{}", challenge.name);
        // The playground stops its clock at the time limit.
        display.assert_is_judged(&review.judged_plan, start.ended);
    }
}
