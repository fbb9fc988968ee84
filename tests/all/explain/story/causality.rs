//! Tests that no cause comes after its effect, and that `sim why` agrees with `--check`.

use rayon::prelude::*;

use sim_analysis::report::TimelineReport;
use sim_analysis::trace::why::{self, Answer, Question};
use sim_analysis::trace::{Timeline, Trace, captions};
use sim_analysis::traffic::audited_trace;
use sim_core::{Seed, Span, Time};
use sim_engine::{Invariant, Violation};
use sim_fuzz::report::replay;
use sim_fuzz::{Campaign, Profile};
use sim_runner::{Options, Silence};
use sim_scenario::plan::Plan;

use super::plain;
use super::questions::{CLUSTER, read};
use crate::support::size::{extended, sample};

const WORKLOAD: &str =
    "workload = [{ name = 'w', rate = 20, keys = 100, wait = 1, started = true }]\n";

fn options() -> Options {
    Options { judged: true, without_logs: true, ends_at_rest: true, ..Options::default() }
}

fn check_timeline(trace: &Trace<'_>, name: &str) {
    let timeline = Timeline::of(trace);
    let report = TimelineReport { trace, timeline: &timeline, from: None, to: None };
    let json = plain(|out| report.json(out));
    let records = json.lines().map(|line| serde_json::from_str(line).unwrap());
    let rows: Vec<serde_json::Value> =
        records.filter(|row: &serde_json::Value| row["because"].is_array()).collect();
    assert_eq!(rows.len(), timeline.rows.len(), "{name}");
    assert_eq!(timeline.time_origin, why::time_origin(trace), "{name}");

    for (row, line) in rows.iter().zip(&timeline.rows) {
        for cause in row["because"].as_array().unwrap() {
            let cause = &timeline.rows[cause.as_u64().unwrap() as usize];
            assert!(cause.at <= line.at, "{name}: `{}` because `{}`", line.text, cause.text);
        }
    }
    for moment in captions(trace) {
        assert!(moment.cause.iter().all(|(at, _)| *at <= moment.at), "{name}: {moment:?}");
    }
}

fn check_chain(answer: &Answer, effect: Time, name: &str) {
    assert!(answer.chain.is_sorted_by_key(|reason| reason.at), "{name}: {answer:?}");
    for (index, reason) in answer.chain.iter().enumerate() {
        assert!(reason.causes.iter().all(|&cause| cause < index), "{name}: {answer:?}");
        assert!(reason.until <= effect, "{name}: after {effect:?}: {answer:?}");
    }
}

fn check_violation(trace: &Trace<'_>, violation: &Violation, name: &str) {
    let answer = why::answer_violation(trace, violation);
    assert_eq!(answer.from, Some(violation.at), "{name}");
    assert!(answer.time_origin <= violation.at, "{name}: {answer:?}");
    check_chain(&answer, violation.at, name);
    assert_eq!(answer.chain.last().unwrap().until, violation.at, "{name}: {answer:?}");

    let is_unknown = answer.notes.iter().any(|note| note.contains("unknown"));
    assert!(answer.chain.len() > 1 || is_unknown, "{name}: {answer:?}");
}

/// Returns the time at which the first write to `key` is known to be lost.
fn first_lost_write(trace: &Trace<'_>, key: Option<&str>) -> Option<Time> {
    trace.workloads.iter().find_map(|summary| {
        let loss = summary.losses.iter().find(|loss| key.is_none_or(|key| loss.key == key))?;
        // An acknowledgement can still be in flight when its write is lost.
        let acknowledged = loss.acknowledged.map_or(Time::ZERO, |(at, _)| at);
        Some(summary.events[loss.event].at.max(acknowledged))
    })
}

fn check_suggested_questions(trace: &Trace<'_>, name: &str) {
    for prompt in why::suggested_questions(trace) {
        let question = Question::parse(&prompt.question, trace.plan).unwrap();
        let recording = question.recording_options();
        let answer = if matches!(question, Question::Why(_) | Question::WhyNot(_)) {
            let trace = Trace::with_options(trace.plan, &options(), &recording, &mut Silence);
            why::answer(&trace, &question, None)
        } else {
            why::answer(trace, &question, None)
        };
        let Ok(mut answer) = answer else { continue };

        let effect = match question {
            Question::LostWrite(key) => {
                first_lost_write(trace, key.as_deref()).unwrap_or(prompt.at)
            }
            Question::Why(_) => {
                // The last row is the change itself, whose notice waits until nodes.conf is saved.
                answer.chain.pop();
                answer.from.unwrap_or(trace.ended_at)
            }
            _ => answer.from.or(answer.to).unwrap_or(trace.ended_at),
        };
        check_chain(&answer, effect, &format!("{name}: {}", prompt.question));
    }
}

/// Returns the number of violations that were checked.
fn check_generated(profile: &str, seed: u64) -> usize {
    let name = format!("sim fuzz --profile {profile} --show {seed}");
    let campaign = Campaign { profile: Profile::named(profile).unwrap(), base: None };
    let text = replay::text(&campaign.generate_case(Seed(seed)));
    let plan = sim_scenario::load(&name, text.as_bytes(), &[]).unwrap();
    let trace = Trace::of(&plan, &options(), &mut Silence);

    check_timeline(&trace, &name);
    check_suggested_questions(&trace, &name);

    let checked = sim_runner::run(&plan, &options(), &mut Silence).report.unwrap();
    assert!(checked.violations().eq(&trace.violations), "{name}");
    for violation in checked.violations() {
        check_violation(&trace, violation, &name);
    }
    trace.violations.len()
}

#[test]
#[ignore = "slow"]
fn causes_precede_effects_in_generated_scenarios() {
    check_generated("default", 1);
    check_generated("partitions", 1);
}

#[test]
#[ignore = "slow"]
fn causes_precede_effects_in_many_generated_scenarios() {
    for profile in ["default", "partitions"] {
        let seeds = (0..extended(25, 300)).into_par_iter();
        let violations: usize = seeds.map(|seed| check_generated(profile, seed)).sum();
        assert!(
            violations >= extended(3, 10),
            "{profile}: only {violations} violations were checked"
        );
    }
}

/// Returns the time of the first violation of durability, and the rows that explain it.
fn explain_durability(plan: &Plan) -> (Time, String) {
    let options = Options { ends_at_rest: false, ..options() };
    let trace = Trace::of(plan, &options, &mut Silence);
    let violation = trace.violations.iter().find(|it| it.violates(Invariant::Durability)).unwrap();
    check_violation(&trace, violation, "durability");
    let rows = why::answer_violation(&trace, violation).chain.into_iter();
    (violation.at, rows.map(|row| row.text + "\n").collect())
}

#[test]
fn slots_taken_by_commands_lose_writes_after_the_commands() {
    // The old owner deletes the keys, or never learns of the claim.
    for before in sample(1, ["wait 1ms", "kill 7000 7003"]) {
        let steps = [
            "wait 5s",
            before,
            "send on 7001 cluster delslots {0..2000}",
            "send on 7001 cluster addslots {0..2000}",
            "send on 7001 cluster bumpepoch",
            "wait 5s",
        ];
        let plan = read(&format!("{CLUSTER}{WORKLOAD}"), &steps);
        let trace = Trace::of(&plan, &Options::default(), &mut Silence);
        let lost_after = trace.workloads[0].events[0].at.since(trace.started_at);
        assert!((Span::secs(5)..Span::secs(7)).contains(&lost_after), "{before}: {lost_after}");

        let answer = why::answer(&trace, &Question::LostWrite(None), None).unwrap();
        assert!(answer.chain.iter().any(|row| row.text.contains("ADDSLOTS")), "{answer:?}");
        if before.starts_with("wait") {
            let (at, rows) = explain_durability(&plan);
            assert_eq!(at, trace.started_at + lost_after);
            assert!(rows.contains("BUMPEPOCH"), "{rows}");
        }
    }
}

#[test]
fn write_lost_in_a_failover_is_explained_by_the_election() {
    let head = "seed = 7311300
        config.cluster-node-timeout = 5000
        cluster = { masters = 3, replicas-per-master = 2, formed = true }
        workload = [{ name = 'writers', clients = 2, rate = 10, keys = 100, started = true }]\n";
    let steps = ["after 3300ms partition 7000 | 7002 7004 7008 | rest for 15300ms", "wait 50s"];
    let (_, rows) = explain_durability(&read(head, &steps));
    assert!(rows.contains("vote for 7004") && rows.contains("7004 is promoted"), "{rows}");
}

#[test]
fn lost_write_is_not_explained_by_a_later_restart() {
    let steps = ["set b 1", "kill 7000 for 100ms", "wait 3s", "kill 7000 for 100ms", "wait 3s"];
    let plan = read(CLUSTER, &steps);
    let question = Question::LostWrite(Some("b".to_owned()));
    let trace =
        audited_trace(&plan, &Options::default(), &question.recording_options(), &mut Silence);
    let answer = why::answer(&trace, &question, None).unwrap();
    assert_eq!(answer.chain.last().unwrap().text, "7000 restarts");
    check_chain(&answer, answer.time_origin + Span::secs(1), "lost b");
}

#[test]
fn simultaneous_commands_each_explain_their_own_effect() {
    let steps = [
        "after 2s redis-cli -p 7003 cluster failover takeover",
        "after 2s redis-cli -p 7004 cluster failover takeover",
        "wait 3s",
    ];
    let plan = read(CLUSTER, &steps);
    let trace = Trace::of(&plan, &Options::default(), &mut Silence);
    for node in ["7003", "7004"] {
        let question = Question::parse(&format!("why did {node} take over?"), &plan).unwrap();
        let answer = why::answer(&trace, &question, None).unwrap();
        assert!(answer.chain[0].text.contains(node), "{answer:?}");
    }
}

#[test]
fn writes_lost_after_the_workload_has_stopped_are_counted() {
    let steps = ["wait 2s", "stop workload w", "kill 7000 for 100ms", "wait 5s"];
    let plan = read(&format!("{CLUSTER}{WORKLOAD}"), &steps);
    let trace = Trace::of(&plan, &Options::default(), &mut Silence);
    assert!(!trace.workloads[0].losses.is_empty());
}
