use super::*;
use sim_analysis::report::TimelineReport;
use sim_analysis::trace::{Timeline, Trace};
use sim_core::Time;
use sim_runner::report::Width;
use sim_runner::{Options, Silence};

/// Returns a built-in challenge with a shorter time limit, which keeps the tests fast.
fn short(name: &str) -> Challenge {
    let mut challenge = Challenge::named(name).unwrap();
    let wait = challenge.base.rfind("wait ").unwrap();
    challenge.base.replace_range(wait.., "wait 15s\"]");
    challenge.time_limit = Span::secs(15);
    challenge
}

/// Returns a challenge with the given additional keys and script.
fn custom(keys: &str, script: &str) -> Result<Challenge, String> {
    let text = format!(
        "config = {{ cluster-node-timeout = 1000 }}\n\
         cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
         [challenge]\ntask = ''\nwhy = ''\nsolution = []\n{keys}\n[script]\nsteps = [{script}]"
    );
    Challenge::read(1, "custom", &text)
}

#[track_caller]
fn review(challenge: &Challenge, steps: &[&str]) -> AttemptReview {
    challenge.review_steps("steps", &steps.join("\n")).unwrap_or_else(|error| panic!("{error}"))
}

#[track_caller]
fn explanation(challenge: &Challenge, steps: &[&str]) -> String {
    let review = review(challenge, steps);
    let AttemptResult::Unsolved(reason) = review.result else { panic!("solved") };
    format!("{} {reason}", review.account)
}

#[test]
fn no_node_changes_its_view_after_the_setup() {
    for name in names() {
        let challenge = Challenge::named(name).unwrap();
        let plan = load(name, challenge.base.as_bytes(), &[]).unwrap();
        let begins = Time::ZERO + challenge.starts_at;
        let options = Options { until: Some(begins + Span::secs(3)), ..Options::default() };
        let trace = Trace::of(&plan, &options, &mut Silence);
        let late = trace.events.iter().find(|event| event.is_significant() && event.at > begins);
        assert!(late.is_none(), "{name}: {late:?}");
    }
}

#[test]
fn starting_state_follows_the_setup() {
    let states = |name| ChallengeStart::of(&short(name)).unwrap().states;
    assert_eq!(
        states("one-kill")[4],
        "7004 is down (killed), and was a replica of 7001; it is marked as FAIL"
    );
    let joined = states("both-sides");
    assert_eq!(joined[0], "7000 is a master with slots 0-5460");
    assert_eq!(joined[5], "7005 is a master with no slots");
}

#[test]
fn steps_before_the_end_of_the_setup_are_delayed_together() {
    let review = review(&short("one-kill"), &["after 1s kill 7001", "after 3s kill 7000"]);
    let times: Vec<Time> = review.moves.iter().map(|(at, _)| *at).collect();
    assert_eq!(times, [Time(5_000_000), Time(7_000_000)]);
}

#[test]
fn typos_and_queries_neither_count_nor_change_the_run() {
    let challenge = short("one-kill");
    let typos = [
        "kil 7000",
        "kill",
        "kill 7009",
        "after 6s kill 7004",
        "redis-cli -p 7000 clustr nodes",
        "redis-cli -p 7000 get",
        "redis-cli -p 7000 cluster forget 7001",
        "redis-cli -p 7004 flushall",
    ];
    let query = "after 6s redis-cli -p 7000 cluster keyslot a";
    let clean = review(&challenge, &["after 5s kill 7001", query]);
    let noisy = review(&challenge, &[&typos[..], &["after 5s kill 7001", query]].concat());
    std::assert_matches!(&clean.result, AttemptResult::Solved(solution) if solution.steps == 1);
    assert_eq!((&noisy.result, &noisy.scenario), (&clean.result, &clean.scenario));
    assert_eq!(noisy.ignored.len(), typos.len(), "{:?}", noisy.ignored);
    assert!(noisy.ignored[0].1.ends_with("did you mean `kill`?"), "{:?}", noisy.ignored);
}

#[test]
fn allowed_command_that_the_node_rejects_does_not_count() {
    let review = review(&short("old-votes"), &["redis-cli -p 7000 cluster failover"]);
    assert_eq!(review.moves, []);
    assert!(review.ignored[0].1.contains("You should send CLUSTER FAILOVER to a replica"));
}

#[test]
fn forbidden_command_is_refused_if_the_node_executes_it() {
    let challenge = short("one-kill");
    for command in ["cluster delslots 0", "shutdown nosave", "debug segfault", "-r 2 ping"] {
        let error = challenge.review_steps("steps", &format!("redis-cli -p 7000 {command}"));
        assert!(error.unwrap_err().to_string().contains("not allowed"), "{command}");
    }
}

#[test]
fn win_is_decided_when_the_goal_is_reached_and_a_loss_at_the_time_limit() {
    let challenge = short("one-kill");
    let AttemptReview { decided_at: won, scenario: plan, .. } =
        review(&challenge, &["after 5s kill 7001"]);
    let is_down = |at: Time| {
        let text =
            plan.replace("\"wait 15s\"", &format!("'wait {}us', 'expect cluster fail'", at.0));
        let plan = load("check", text.as_bytes(), &[]).unwrap();
        Trace::of(&plan, &Options::default(), &mut Silence).summary.failure.is_none()
    };
    assert!(is_down(won) && !is_down(Time(won.0 - 100_000)), "{won:?}");
    assert_eq!(review(&challenge, &["after 5s kill 7000"]).decided_at, Time(15_000_000));
}

#[test]
fn failed_attempt_is_explained_by_its_events() {
    assert_eq!(
        explanation(&short("lost-write"), &["after 5s kill 7000"]),
        "7000 was killed. 7003 replaced 7000 by election. Service returned after 3.82 s. No keys \
         were lost. No acknowledged write was lost; the goal is at least 10."
    );
    let reason = explanation(&short("one-kill"), &["after 5s kill 7003"]);
    let ending = "All slots were served throughout. At the end, the cluster is ok according to 7000, \
                  7001, 7002 and 7005; the goal is that every node rejects requests.";
    assert!(reason.contains("were marked as FAIL") && reason.ends_with(ending), "{reason}");
    let reason = explanation(&short("healthy-master"), &["after 5s cut 7000 -> 7004"]);
    assert!(reason.contains("flagged as PFAIL, but never by more than"), "{reason}");
}

#[test]
fn failed_attempt_reports_the_outcome_of_the_timeline() {
    let refuse = "redis-cli -p 7003 config set min-replicas-to-write 1";
    let cases: [(&[&str], &str); 5] = [
        (&["pause 7000 for 500ms"], "Slots 0-5460 were served again after 0.50 s"),
        (&["redis-cli -p 7000 debug sleep 0.5"], "DEBUG SLEEP"),
        (&["redis-cli -p 7003 cluster failover"], "by CLUSTER FAILOVER"),
        (&[refuse, "kill 7000"], "7003 replied NOREPLICAS"),
        (&["partition 7000 | rest"], "On the majority side"),
    ];
    for (moves, expected) in cases {
        let keys = format!("tools = {moves:?}\nsteps = ['expect 7001 info role = slave']");
        let challenge = custom(&keys, "'wait 6s'").unwrap();
        let steps: Vec<String> = moves.iter().map(|step| format!("after 1s {step}")).collect();
        let attempt = review(&challenge, &[&steps.join("\n")]);
        let account = attempt.account;
        assert!(account.contains(expected), "{account}");

        let plan = load("attempt", attempt.scenario.as_bytes(), &[]).unwrap();
        let trace = Trace::of(&plan, &Options::default(), &mut Silence);
        let timeline = Timeline::of(&trace);
        let mut text = Vec::new();
        TimelineReport { trace: &trace, timeline: &timeline, from: None, to: None }
            .write_full_wrapped(Width::default(), &mut text)
            .unwrap();
        let words = Vec::from_iter(str::from_utf8(&text).unwrap().split_whitespace());
        assert!(words.join(" ").contains(&account), "{account}\n{words:?}");
    }
}

#[test]
fn custom_challenge_is_explained_without_quoting_its_goal() {
    let keys = "tools = ['pause NODE for TIME']\nsteps = ['expect 7000 knows 5 nodes']";
    let challenge = custom(keys, "'after 1s kill 7005', 'wait 12s'").unwrap();
    assert_eq!(challenge.starts_at, Span::secs(2));
    let reason = explanation(&challenge, &["after 4s pause 7000 for 5s"]);
    assert!(reason.contains("7003 replaced 7000 by election"), "{reason}");
    assert!(reason.ends_with("The goal is not met at the end: 7000 knows 6 nodes."), "{reason}");
}

#[test]
fn begins_must_follow_the_setup() {
    let error = custom("tools = []\nbegins = '1s'", "'after 1s kill 7005', 'wait 9s'").unwrap_err();
    assert!(error.starts_with("`begins` must be after the setup"), "{error}");
}
