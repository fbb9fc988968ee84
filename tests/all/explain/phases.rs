//! The phases of outages, and the summary of a long timeline.

use std::collections::BTreeMap;

use sim_analysis::trace::{Outage, OutagePhase, RowContent, Timeline, Trace};
use sim_runner::{Options, Silence};
use sim_scenario::plan::Plan;

use crate::common;
use crate::support::project::{Project, unwrapped};
use crate::support::size::sample;

fn plan(timeout: u64, config: &str, steps: &[&str]) -> Plan {
    let text = format!("{}[script]\nsteps = {steps:?}", common::three_masters(timeout, config));
    sim_scenario::load("a.toml", text.as_bytes(), &[]).unwrap()
}

/// Returns the phases of a run, after checking that they add up.
fn phases(plan: &Plan) -> Vec<OutagePhase> {
    let outages = Outage::all(&Trace::of(plan, &Options::default(), &mut Silence));
    for outage in &outages {
        let end = outage.phases.iter().fold(outage.from, |start, phase| {
            assert_eq!(phase.from, start);
            phase.to
        });
        assert_eq!(end, outage.to);
    }
    outages.into_iter().flat_map(|outage| outage.phases).collect()
}

fn millis(phases: &[OutagePhase], name: &str) -> u64 {
    phases
        .iter()
        .filter(|phase| phase.kind.name() == name)
        .map(|phase| phase.length().as_millis())
        .sum()
}

#[test]
fn the_introductory_outages_have_the_expected_phases() {
    for (scenario, expected) in [
        ("node_down", "no replica, FAIL hold, next PONG"),
        ("master_dies", "next ping, node timeout, quorum, election delay, votes, announcement"),
        ("partition", "no replica, next PONG, rejoin delay"),
    ] {
        let phases = phases(&common::load(&format!("scenarios/{scenario}.toml"), &[]));
        let mut names: Vec<_> = phases
            .iter()
            .filter(|phase| phase.length().as_millis() > 0)
            .map(|phase| phase.kind.name())
            .collect();
        names.dedup();
        assert_eq!(names.join(", "), expected);
    }
}

#[test]
fn a_timer_lasts_as_long_as_the_node_timeout_predicts() {
    let hold = ["kill 7000 7003", "wait until cluster is down", "start 7000", "wait 40s"];
    let rejoin = ["partition 7000 7003 | rest", "wait until 7000 state fail", "heal", "wait 40s"];
    let no_failover = "cluster-require-full-coverage = false\ncluster-replica-no-failover = true";

    for timeout in sample(1, [2_000, 4_000, 15_000]) {
        let held = millis(&phases(&plan(timeout, "", &hold)), "FAIL hold");
        assert!(held.abs_diff(2 * timeout) < 200, "{timeout}: {held}");

        let phases = phases(&plan(timeout, no_failover, &rejoin));
        let delay = phases.iter().find(|phase| phase.kind.name() == "rejoin delay").unwrap();
        assert!(delay.length().as_millis().abs_diff(timeout.min(5_000)) < 200, "{delay:?}");
        // The delay is capped, so at the default timeout no setting controls it.
        assert_eq!(delay.kind.setting().is_some(), timeout < 5_000);
    }
}

#[test]
fn a_failover_that_cannot_happen_is_not_blamed_on_a_timer() {
    for (config, fault, name) in [
        ("", "kill 7000 7003", "no replica"),
        ("", "kill 7000 7001", "no majority"),
        ("cluster-replica-no-failover = true", "kill 7000", "failover disabled"),
    ] {
        let phases = phases(&plan(1_000, config, &[fault, "wait 10s"]));
        assert!(millis(&phases, name) > 9_900, "{phases:?}");
    }
}

#[test]
fn a_sleeping_master_is_not_reachable() {
    let steps = ["kill 7003", "after 1ms on 7000 debug sleep 6", "wait 12s"];
    assert!(millis(&phases(&plan(1_000, "", &steps)), "no replica") > 5_900);
}

#[test]
fn a_forced_failover_does_not_wait_for_the_node_timeout() {
    let steps = ["slow disk 7001 700ms", "kill 7000", "failover 7003 force", "wait 5s"];
    let phases = phases(&plan(15_000, "", &steps));
    assert!(millis(&phases, "votes") >= 700 && millis(&phases, "node timeout") < 250, "{phases:?}");
}

#[test]
fn slow_links_can_keep_a_replica_from_the_majority() {
    let steps =
        ["delay 7001 <-> 7002 60s", "delay 7001 <-> 7003 60s", "kill 7004 7005 7000", "wait 20s"];
    let phases = phases(&plan(1_000, "", &steps));
    assert!(millis(&phases, "no votes") > 15_000, "{phases:?}");
    assert_eq!(millis(&phases, "unexplained"), 0);
}

#[test]
fn a_timer_that_a_clock_prolongs_is_not_blamed_on_its_setting() {
    let steps = ["restart 7000", "wait 500ms", "clock 7000 -5s", "wait 10s"];
    let phases = phases(&plan(15_000, "", &steps));
    assert!(
        millis(&phases, "startup delay") < 2_400 && millis(&phases, "clock") > 4_500,
        "{phases:?}"
    );
    assert_eq!(millis(&phases, "rejoin delay"), 0);
}

#[test]
fn a_slow_or_lossy_master_is_replaced_after_a_node_timeout() {
    for fault in
        sample(1, ["delay 7000 <-> rest 4s", "drop 90% 7000 <-> rest", "drop 100% 7000 <-> rest"])
    {
        let phases = phases(&plan(3_000, "", &[fault, "wait 30s"]));
        assert_eq!(phases[0].from.0, 0, "{fault}");
        assert!(["next ping", "node timeout"].contains(&phases[0].kind.name()), "{phases:?}");
        assert!(millis(&phases, "node timeout") >= 3_000, "{phases:?}");
        assert!(phases.last().unwrap().to.0 < 15_000_000, "{phases:?}");
    }
}

#[test]
fn an_open_slot_is_not_mistaken_for_a_late_announcement() {
    let import = "on 7001 cluster setslot 0 importing {7000.id}";
    let stuck = phases(&plan(1_000, "", &[import, "kill 7000", "wait 10s"]));
    assert!(
        millis(&stuck, "open slot") > 5_000 && millis(&stuck, "announcement") < 200,
        "{stuck:?}"
    );

    let import = "on 7001 cluster setslot 16000 importing {7002.id}";
    assert_eq!(
        millis(&phases(&plan(1_000, "", &[import, "kill 7000", "wait 10s"])), "open slot"),
        0
    );
}

#[test]
fn a_winner_that_is_restored_as_a_replica_has_to_stand_again() {
    let steps =
        ["snapshot 7003, kill 7000, wait 6s, kill 7003, restore 7003, start 7003", "wait 3s"];
    let phases = phases(&plan(2_000, "cluster-require-full-coverage = false", &steps));
    assert_eq!(phases.last().unwrap().kind.name(), "quorum", "{phases:?}");
    assert_eq!(millis(&phases, "unexplained"), 0);
}

#[test]
fn the_opening_says_why_no_failover_happened() {
    for (masters, steps, expected) in sample(
        1,
        [
            (
                4,
                "partition 7000 7001 7006 7007 | rest",
                "reaches only 2 of 4 masters, and the quorum is 3",
            ),
            (
                4,
                "cut 7000 <-> 7002 7003",
                "7000 was flagged as PFAIL, but never by more than 2 of 4",
            ),
            (3, "kill 7000 7003", "7000 and 7003 were killed"),
            (3, "kill 7003", "FAIL after"),
            (3, "kill 7003", "marks 7003 as FAIL"),
            (
                3,
                "cut 7003 <-> 7004, wait 20s, kill 7003",
                "killed after 20.00 s. 7003 was marked as FAIL after 22.",
            ),
            (3, "delay 7003 <-> rest 4s", "7003 was marked as FAIL after 3."),
            (
                3,
                "cut 7003 <-> 7001, kill 7000",
                "The link between 7001 and 7003 was cut. 7000 was killed.",
            ),
            (
                3,
                "partition 7003 | 7004 | rest",
                "split into 7003 (0 masters) | 7004 (0 masters) | 7000,",
            ),
            (3, "pause 7000 for 500ms", "no master flags 7000 as PFAIL, which takes 2 s"),
        ],
    ) {
        let text = format!(
            "cluster = {{ masters = {masters}, replicas-per-master = 1, formed = true }}\n\
             config.cluster-node-timeout = 2000\nscript.steps = ['{steps}', 'wait 8s']"
        );
        let output = Project::with(&[("a.toml", &text)]).sim("timeline a.toml").stdout;
        let words = Vec::from_iter(output.split_whitespace()).join(" ");
        assert!(words.contains(expected), "{steps}: {output}");
        assert!(
            words.matches("no majority:").count() <= 1 && !words.contains("the clients"),
            "{output}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn only_a_mass_failure_is_summarised() {
    let summarised = |plan: &Plan| {
        let mut timeline = Timeline::of(&Trace::of(plan, &Options::default(), &mut Silence));
        timeline.summarise().then_some(timeline.rows)
    };
    assert!(summarised(&common::load("scenarios/master_dies.toml", &[])).is_none());

    let overrides = [
        "cluster.masters=18",
        "config.cluster-node-timeout=2000",
        "config.cluster-require-full-coverage=no",
    ];
    let lines = summarised(&common::load("examples/large-zone-failure.toml", &overrides)).unwrap();
    assert!(lines.len() < 15);
    assert_eq!(lines.last().unwrap().served_slots, 16_384);
    assert!(lines.iter().any(|line| line.text == "6 nodes are promoted to master [6 rows]"));
}

#[test]
fn a_retry_waits_for_four_node_timeouts() {
    let steps = ["drop 1 AUTH-REQ 7003 -> 7001", "kill 7000", "wait 90s"];
    for timeout in sample(1, [500, 2_000, 15_000]) {
        let phases = phases(&plan(timeout, "", &steps));
        let retry = phases.iter().find(|phase| phase.kind.name() == "election retry").unwrap();
        assert!(retry.length().as_millis().abs_diff((4 * timeout).max(4_000)) < 200, "{retry:?}");
        assert_eq!(retry.kind.setting().is_some(), timeout > 1_000);
    }
}

#[test]
fn changing_the_named_setting_removes_the_phase() {
    let stale = ["cut 7000 <-> 7003", "wait 90s", "kill 7000", "wait 10s"];
    let killed = ["kill 7000", "wait 10s"];
    let cases: [(&str, &str, &[&str], &str); 2] = [
        ("data too old", "", &stale, "0"),
        ("failover disabled", "cluster-replica-no-failover = true", &killed, "false"),
    ];
    for (name, config, steps, value) in sample(1, cases) {
        let before = phases(&plan(1_000, config, steps));
        let wait = before.last().unwrap().kind;
        assert_eq!(wait.name(), name);

        let after = phases(&plan(1_000, &format!("{} = {value}", wait.setting().unwrap()), steps));
        assert!(millis(&after, name) == 0 && millis(&after, "votes") > 0, "{after:?}");
    }
}

#[test]
#[ignore = "slow"]
fn every_election_starts_when_the_timeline_last_announced_it() {
    let overrides = ["cluster.masters=18", "config.cluster-node-timeout=5000"];
    let plan = common::load("examples/large-zone-failure.toml", &overrides);
    let lines = Timeline::of(&Trace::of(&plan, &Options::default(), &mut Silence)).rows;
    assert!(lines.iter().any(|line| line.text.contains("brings its election forward")));

    let mut pending = BTreeMap::new();
    for line in &lines {
        if let RowContent::ElectionScheduled { node, delay, .. } = line.content {
            let earlier = pending.insert(node, line.at + delay.span());
            assert_eq!(line.text.contains("schedules"), earlier.is_none(), "{}", line.text);
        }
        if let RowContent::VotesRequested(node, _) = line.content
            && let Some(due) = pending.remove(&node)
        {
            assert!(line.at.0.abs_diff(due.0) < 150_000, "{}", line.text);
        }
    }
}

#[test]
fn the_node_timeout_ends_when_a_majority_of_masters_has_timed_out() {
    // The replica times out at 15.619, but the second master only at 21.274.
    let text = "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
                script.steps = ['kill 7000', 'wait 25s']";
    let project = Project::with(&[("a.toml", text)]);
    let finished = project.sim("timeline a.toml");
    finished.assert(0, &["6.27 s  next ping", "15.00 s  node timeout"]).assert_lacks("quorum:");
    let row = finished.stdout.lines().find(|line| line.contains("and 7002 flag 7000")).unwrap();
    assert!(row.starts_with(" 21.274"), "{row}");

    // Version 1 of the JSON output has one phase for both waits.
    let json = project.sim("timeline a.toml --format json").stdout;
    let header: serde_json::Value = serde_json::from_str(json.lines().next().unwrap()).unwrap();
    let phase = &header["phases"][0];
    let [from, to, next_ping] =
        ["from_us", "to_us", "next_ping_us"].map(|field| phase[field].as_u64().unwrap());
    assert_eq!(phase["name"], "node timeout");
    assert_eq!((to - from - next_ping, next_ping / 10_000), (15_000_000, 627));
}

#[test]
fn the_node_timeout_lasts_as_long_as_its_setting_whatever_silences_the_master() {
    let faults = [
        "kill 7000",
        "pause 7000",
        "isolate 7000",
        "power-off 7000",
        "segfault 7000",
        "stop 7000",
        "cut 7000 <-> 7001 7002",
        "cut 7000 -> 7001 7002",
        "drop 100% 7000 <-> rest",
    ];
    for (index, fault) in sample(3, faults.into_iter().enumerate()) {
        let lead = format!("wait {}ms", 1 + 370 * index);
        let phases = phases(&plan(3_000, "", &[&lead, fault, "wait 10s"]));
        assert_eq!(millis(&phases, "node timeout"), 3_000, "{fault}: {phases:?}");
        assert!(millis(&phases, "next ping") <= 1_750, "{fault}: {phases:?}");
    }
}

#[test]
fn the_account_holds_for_compound_faults() {
    for (steps, expected) in sample(
        1,
        [
            ("kill 7000, wait until 7003 is master, kill 7003", "no replica: "),
            ("kill 7000, wait 1s, kill 7001", "7000 was killed. 7001 was killed after 1.00 s"),
            ("kill 7000, wait 1s, kill 7003", "0.000 dead"),
            ("cut 7000 <-> 7001 and 7000 <-> 7002", "moved to the new masters, service returned"),
            ("isolate 7000, wait 1s, isolate 7003", "when the run ended after 11.00 s"),
            ("isolate 7000 for 1s, on 7001 client pause 10", "No slot was unavailable for more"),
            ("isolate 7000 7003", "no votes: 7003 cannot replace 7000"),
            ("partition 7003 clients | rest", "7003 (0 masters, with the clients)"),
            ("partition 7000 7001 | rest clients", "7000 and 7001 (2 masters)"),
        ],
    ) {
        let text = format!(
            "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
             config.cluster-node-timeout = 2000\nscript.steps = ['{steps}', 'wait 10s']"
        );
        let output = Project::with(&[("a.toml", &text)]).sim("timeline a.toml").stdout;
        let words = Vec::from_iter(output.split_whitespace()).join(" ");
        assert!(words.contains(expected) && !words.contains("unexplained"), "{steps}: {output}");
    }
}

#[test]
fn a_ping_that_gossip_postpones_is_not_a_part_of_the_node_timeout() {
    // The replica still reaches 7000, and gossips its pong times to 7001.
    let text = "seed = 60\n\
                cluster = { masters = 3, replicas-per-master = 1, formed = true, version = 'redis-8.10' }\n\
                script.steps = ['wait 7967ms', 'cut 7000 <-> 7001 7002', 'wait 40s']";
    unwrapped(Project::with(&[("a.toml", text)]).sim("timeline a.toml"))
        .assert(0, &["18.39 s next ping", "gossip can delay it", "15.00 s node timeout"]);
}
