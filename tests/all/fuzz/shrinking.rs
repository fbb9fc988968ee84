//! Tests that a shrunk scenario has the stated cause and harm.

use sim_core::Span;
use sim_fuzz::report::replay;
use sim_fuzz::{
    FixEffect, RuleChange, ShrinkCache, ShrunkCase, Signature, ViolationCause, ViolationOrigin,
    fix_effect, trial,
};
use sim_scenario::ScenarioFile;
use sim_scenario::step::Step;

use super::causes::parse;
use crate::common::try_run;
use crate::support::size::{extended, sample};

fn failing(name: &str, overrides: &[&str]) -> (ScenarioFile, Signature) {
    let file = parse(&format!("tests/data/shrink/{name}"), overrides);
    let target = trial::first_failure(&trial::load(&file).unwrap()).unwrap();
    (file, target)
}

fn shrunk(name: &str, overrides: &[&str]) -> ShrunkCase {
    let (file, target) = failing(name, overrides);
    sim_fuzz::shrink(&file, &target).unwrap()
}

#[test]
#[ignore = "slow"]
fn a_later_fault_adds_no_harm() {
    let shrunk = shrunk("harm_of_another_fault", &[]);
    assert_eq!(replay::text(&shrunk.file).matches("partition").count(), 1);
    assert!((5..10).contains(&shrunk.harm.lost_writes), "{:?}", shrunk.harm);
    assert!(shrunk.harm.downtime < Span::secs(2), "{:?}", shrunk.harm);
}

#[test]
#[ignore = "slow"]
fn a_cut_that_heals_at_the_deadline_keeps_its_name() {
    let (file, target) = failing("known_called_new", &[]);
    let cause = ViolationOrigin::of(&file, &target).cause;
    std::assert_matches!(cause, ViolationCause::KnownIssue(_));

    let shrunk = sim_fuzz::shrink(&file, &target).unwrap();
    assert_eq!(shrunk.cause, cause);
    assert_eq!(ViolationOrigin::of(&shrunk.file, &target).cause, cause);
}

#[test]
#[ignore = "slow"]
fn an_outage_is_measured_to_its_end_and_idle_time_is_removed() {
    let late = "script.steps=['after 81s redis-cli -p 7001 cluster forget {7003.id}', \
        'after 82s power-off 7001 for 1s', 'wait 84500ms', \
        'expect invariant forgotten-nodes-stay-away holds']";
    for overrides in [&[][..], &[late]] {
        let shrunk = shrunk("still_down_is_cut_short", overrides);
        assert!(!shrunk.harm.is_down);
        assert_eq!(shrunk.harm.downtime.as_micros() / 1_000_000, 3);
        assert_eq!(trial::load(&shrunk.file).unwrap().steps[0].after, Some(Span::secs(1)));
    }
}

#[test]
#[ignore = "slow"]
fn a_rule_only_counts_as_a_fix_if_it_removes_the_problem() {
    let effect = |name, rule| {
        let (file, target) = failing(name, &[]);
        let file = sim_fuzz::shrink(&file, &target).unwrap().file;
        fix_effect(&file, &target, &[RuleChange::named(rule).unwrap()])
    };
    assert_eq!(effect("known_called_new", "+dead-replicas-do-not-migrate"), FixEffect::Fixed);
    assert_ne!(effect("fix_only_silences_the_check", "+moved-slots-are-synced"), FixEffect::Fixed);
}

/// Replays each finding without stopping early, and with five more minutes at its end.
#[test]
#[ignore = "slow"]
fn waiting_longer_does_not_change_the_harm_of_a_finding() {
    let stats = super::tally(100..extended(130, 200));
    let findings = super::campaign().classified_findings(&stats, &mut ShrinkCache::new(), || true);
    assert!(findings.len() > extended(1, 5));

    for finding in findings {
        let mut plan = trial::load(&finding.shrunk.file).unwrap();
        let last_wait = plan.steps.iter_mut().rfind(|it| matches!(it.step, Step::Wait(_))).unwrap();
        let Step::Wait(range) = last_wait.step else { unreachable!() };
        last_wait.step = Step::wait(range.low + Span::secs(300));

        let report = trial::run_case_to_end(&plan).report;
        let violation = report.violations().find(|it| Signature::of(it) == finding.signature);
        let text = replay::text(&finding.shrunk.file);
        assert!(violation.is_some(), "{text}");
        let mut later = report.harm();
        let stated = finding.shrunk.harm;
        if stated.is_down {
            later.downtime = stated.downtime;
        }
        assert_eq!(later, stated, "{text}");
    }
}

#[test]
fn harm_has_only_the_outage_of_the_affected_slots() {
    for (name, id, seconds) in sample(
        2,
        [
            // The shard had recovered before it accepted the writes.
            ("outage_of_another_shard", "new-master-lacks-writes", 0),
            ("outage_ends_at_the_loss", "dropped-by-winner", 8),
            ("outage_ends_before_the_loss", "winner-lacked-write", 2),
        ],
    ) {
        let plan = trial::load(&parse(&format!("tests/data/shrink/{name}"), &[])).unwrap();
        let report = trial::run_case_to_end(&plan).report;
        let violation = report.violations().find(|violation| violation.id() == id).unwrap();
        let downtime = report.harm_of(violation).downtime;
        assert_eq!(downtime.as_micros() / 1_000_000, seconds, "{name}: {downtime:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_replay_names_every_kind_of_violation_of_its_invariant() {
    let plan = trial::load(&parse("tests/data/shrink/outage_ends_at_the_loss", &[])).unwrap();
    let error = crate::common::try_run(&plan).1.failure.unwrap().to_string();
    let broken = trial::run_case(&plan).violations;
    for id in ["dropped-by-winner", "master-restarted-without-write"] {
        let signature = broken.iter().find(|signature| signature.id() == id).unwrap();
        assert!(error.contains(signature.message()), "{error}");
    }
}

#[test]
#[ignore = "slow"]
fn the_replay_with_a_fix_tests_the_invariant() {
    let name = "slots_are_briefly_unassigned";
    let rule = "+keep-slots-on-shard-change";
    let (file, target) = failing(name, &[]);
    assert_eq!(fix_effect(&file, &target, &[RuleChange::named(rule).unwrap()]), FixEffect::Fixed);

    let fixed =
        parse(&format!("tests/data/shrink/{name}"), &[&format!("cluster.rules=['{rule}']")]);
    let report = trial::run_case_to_end(&trial::load(&fixed).unwrap()).report;
    assert!(report.count(target.invariant) > 0);
}

#[test]
#[ignore = "slow"]
fn a_counterexample_loses_the_idle_time_of_its_setup() {
    let text = "cluster = { masters = 3, formed = true }
        config.cluster-node-timeout = 1000
        script.steps = ['at +10m set hello v', 'at +30m set b v', 'after 1s kill 7000 for 1s',
            'wait 60s', 'expect on 7000 dbsize = 2']";
    let file = sim_scenario::parse("a.toml", text.as_bytes(), &[]).unwrap();
    let target = trial::first_failure(&trial::load(&file).unwrap()).unwrap();
    let plan = trial::load(&sim_fuzz::shrink(&file, &target).unwrap().file).unwrap();

    assert_eq!(trial::first_failure(&plan), Some(target));
    let (transcript, summary) = try_run(&plan);
    assert_eq!(transcript.matches("OK").count(), 2, "{transcript}");
    assert!(summary.stats.time.0 < Span::secs(90).0, "{transcript}");
}
