//! Tests that `sim why` understands natural-language questions and gives the right reasons.

use sim_analysis::trace::why::{self, Question};
use sim_analysis::trace::{Timeline, Trace};
use sim_runner::{Options, Silence};
use sim_scenario::plan::Plan;

use super::{plain, scenario as shipped, sim};
use crate::common;
use crate::support::size::sample;

pub(super) const CLUSTER: &str = "config.cluster-node-timeout = 2000
cluster = { masters = 3, replicas-per-master = 1, formed = true }
";
const WITHOUT_REPLICAS: &str = "masters = 3\nformed = true";

/// Builds a plan for three masters with one replica each.
pub(super) fn plan(config: &str, steps: &[&str]) -> Plan {
    read(&common::three_masters(2_000, config), steps)
}

pub(super) fn plan_of(cluster: &str, steps: &[&str]) -> Plan {
    read(&format!("[config]\ncluster-node-timeout = 2000\n[cluster]\n{cluster}\n"), steps)
}

pub(super) fn read(head: &str, steps: &[&str]) -> Plan {
    let text = format!("{head}[script]\nsteps = {steps:?}\n");
    sim_scenario::load("inline", text.as_bytes(), &[])
        .unwrap_or_else(|error| panic!("{}", error.render()))
}

/// Returns the one-line answer without the causal chain, or the error and its hint.
pub(super) fn ask(plan: &Plan, question: &str) -> String {
    let asked =
        Question::parse(question, plan).unwrap_or_else(|error| panic!("{}", error.render()));
    let options = Options { without_logs: true, ..Options::default() };
    let trace = Trace::with_options(plan, &options, &asked.recording_options(), &mut Silence);
    match why::answer(&trace, &asked, None) {
        Ok(answer) => {
            let report = sim_analysis::report::WhyReport { question, answer: &answer };
            let json = plain(|out| report.json(out));
            let json: serde_json::Value = serde_json::from_str(&json).unwrap();
            json["answer"].as_str().unwrap().to_owned()
        }
        Err(none) => format!("{}; {}", none.message, none.hint),
    }
}

#[track_caller]
fn explains(config: &str, steps: &[&str], question: &str, reason: &str) {
    let answer = ask(&plan(config, steps), question);
    assert!(answer.contains(reason), "{question}\n{answer}\nexpected: {reason}");
}

#[test]
fn short_outage_explains_missing_failover() {
    let question = "not 7003 info role = master";
    for (step, reason) in [
        ("kill 7000 for 1500ms", "7000 was back after 1.5 s, before any node flagged it as PFAIL"),
        (
            "pause 7000 for 1500ms",
            "7000 replied again after 1.5 s, before any node flagged it as PFAIL",
        ),
        ("partition 7000 | rest for 1500ms", "7000 was reachable again after 1.5 s, before any"),
    ] {
        explains("", &["wait 5s", step, "wait 9s"], question, reason);
    }
}

#[test]
#[ignore = "slow"]
fn ineligible_replica_is_named_with_the_reason() {
    let dies = ["kill 7000", "wait 20s"];
    let question = "why was there no failover?";
    explains(
        "cluster-replica-no-failover = true",
        &dies,
        question,
        "it is configured not to fail over",
    );
    explains(
        "",
        &["kill 7003 7000", "wait 20s"],
        question,
        "7003, the only replica of 7000, does not take",
    );
    explains("", &["kill 7003 7000", "wait 20s"], question, "because it was down too");
    let alone = plan_of(WITHOUT_REPLICAS, &dies);
    let answer = ask(&alone, question);
    assert_eq!(answer, "No replica replaces 7000, because it has no replicas.");
    let too_old = ask(&shipped("replica_too_old"), "not 7003 info role = master");
    assert!(too_old.contains("its data was 24 s old, and the limit is 19 s"), "{too_old}");
}

/// Events after the master's return must not be reported as causes.
#[test]
fn causes_are_limited_to_the_outage() {
    let steps = ["kill 7000 7001 for 60s", "wait 70s", "kill 7003 for 60s", "wait 70s"];
    let question = "why was 7000 not replaced?";
    explains(
        "",
        &steps,
        question,
        "when only 1 of 3 masters had flagged it as PFAIL and the quorum was 2",
    );
}

/// A node ignores ownership updates for a slot that it is importing (§5.8.3).
#[test]
#[ignore = "slow"]
fn importing_slot_explains_outage_after_failover() {
    for question in ["7002 state fail", "not cluster ok"] {
        let answer = why_at(&shipped("found/open_slot_stops_a_master"), question, 50);
        assert!(answer.contains("7003 took over from 7000 at 4.060"), "{answer}");
        assert!(answer.contains("7002 is importing slot 0"), "{answer}");
        assert!(answer.contains("CLUSTER SETSLOT 0 STABLE"), "{answer}");
        assert!(!answer.contains("does not take over"), "{answer}");
    }
}

#[test]
fn masters_without_slots_do_not_vote_8_4() {
    let nodes = "nodes = '''
9a1f0c3e5b7d2468ace013579bdf02468ace1357 10.30.5.1:6379 master - 0 0 2 connected 0-16383
6d4c3f6b8cae579bdf02468ace1357902468ace1 10.30.5.2:6379 slave 9a1f0c3e5b7d2468ace013579bdf02468ace1357 0 0 2 connected
8b2e1d4f6a8c3579bdf02468ace1357924680ace 10.30.5.3:6379 master - 0 0 0 connected
7c3d2e5a7b9d468ace013579bdf02468135790bd 10.30.5.4:6379 master - 0 0 3 connected
'''";
    let plan = plan_of(nodes, &["wait 5s", "kill 10.30.5.1:6379", "wait 20s"]);
    for question in
        ["not cluster ok", "why was there no failover?", "not 10.30.5.2:6379 info role = master"]
    {
        let answer = ask(&plan, question);
        assert!(answer.contains("have no slots, and only masters with slots vote"), "{answer}");
    }
}

const MOVED: [&str; 7] = [
    "wait 5s",
    "kill all",
    "move 7000 to 10.30.6.1",
    "move 7001 to 10.30.6.2",
    "move 7002 to 10.30.6.3",
    "start all",
    "wait 30s",
];

#[test]
fn moving_all_nodes_requires_cluster_meet() {
    let moved = plan_of(WITHOUT_REPLICAS, &MOVED);
    let answer = why_at(&moved, "not cluster ok", 20);
    assert!(answer.contains("has stale addresses for its peers"), "{answer}");
    assert!(answer.contains("CLUSTER MEET"), "{answer}");
    let meet = "redis-cli -h 10.30.6.1 -p 7000 cluster meet";
    let meet = [format!("{meet} 10.30.6.2 7001"), format!("{meet} 10.30.6.3 7002")];
    let mut steps = MOVED.to_vec();
    steps.extend([meet[0].as_str(), &meet[1], "wait until cluster ok within 1m"]);
    common::run(&plan_of(WITHOUT_REPLICAS, &steps));
}

#[test]
fn a_single_node_that_has_moved_is_found_at_once() {
    let steps = ["wait 5s", "kill 7000", "move 7000 to 10.30.6.1", "start 7000", "wait 30s"];
    let plan = plan_of(WITHOUT_REPLICAS, &steps);
    let trace = Trace::of(&plan, &Options::default(), &mut Silence);
    let lines = Timeline::of(&trace).rows;
    assert!(lines.iter().all(|line| !line.text.contains("old address")), "{lines:?}");
}

/// Answers a question about the state `seconds` after the start of the timeline.
fn why_at(plan: &Plan, question: &str, seconds: u64) -> String {
    let asked = Question::parse(question, plan).unwrap();
    let trace =
        Trace::with_options(plan, &Options::default(), &asked.recording_options(), &mut Silence);
    let at = why::time_origin(&trace) + sim_core::Span::secs(seconds);
    let answer = why::answer(&trace, &asked, Some(at)).unwrap();
    let report = sim_analysis::report::WhyReport { question, answer: &answer };
    Vec::from_iter(plain(|out| report.text(out)).split_whitespace()).join(" ")
}

#[test]
#[ignore = "slow"]
fn replica_at_its_masters_old_address_connects_to_itself() {
    let steps = [
        "kill 7000 7003",
        "move 7000 to 127.0.0.1:7100",
        "move 7003 to 127.0.0.1:7000",
        "move 7000 to 127.0.0.1:7003",
        "start 7000 7003",
        "wait 20s",
    ];
    let reason = "7003 is not replicating from its master";
    explains("", &steps, "not 7003 info master_link_status = up", reason);
    let reason = "it now has the old address of its master 7000, and connects to itself";
    explains("", &steps, "not 7003 info master_link_status = up", reason);
    let plan = plan("", &steps);
    let trace = Trace::of(&plan, &Options::default(), &mut Silence);
    let lines = Timeline::of(&trace).rows;
    assert!(lines.iter().any(|line| line.text.contains("swapped addresses")), "{lines:?}");
}

#[test]
#[ignore = "slow"]
fn natural_language_questions_are_parsed() {
    let plan = shipped("master_dies");
    let cases = [
        (["7000 fail", "why did 7000 fail?"], "7000 is marked as FAIL at 2.627"),
        (["failover", "Why was there a failover?"], "7003 takes over from 7000 at 3.713"),
        (["why did 7003 take over", "why was 7000 replaced?"], "7003 takes over from 7000"),
        (["why is 7000 a replica?", "7000 info role = slave"], "7000 is a replica from 54.429"),
        (["why did the cluster go down?", "outage"], "Slots 0-5460 were down from 0.000"),
        (["why does 7001 refuse clients?", "7001 state fail"], "7001 refuses clients from 2.627"),
        (["no failover", "why was 7000 not replaced?"], "7003 takes over from 7000 at +3.713s"),
    ];
    for (questions, claim) in sample(2, cases) {
        for question in questions {
            let answer = ask(&plan, question);
            assert!(answer.starts_with(claim), "{question}: {answer}");
        }
    }
    for unclear in ["why did the cat fail?", "why", "7000", "why did 7000 and 7001 fail?"] {
        assert!(Question::parse(unclear, &plan).is_err(), "{unclear}");
    }
}

/// If there is no moment when all nodes are down, `cluster fail` falls back to matching any node
/// that is down.
#[test]
fn the_cluster_fails_when_a_node_refuses_clients() {
    let file = common::path("scenarios/partition.toml");
    let output = sim(&["why", file.to_str().unwrap(), "cluster fail"]);
    let stdout = String::from_utf8(output.stdout).unwrap();
    assert!(stdout.contains("\n\nNot all nodes serve clients from 3.123"), "{stdout}");
}

#[test]
#[ignore = "slow"]
fn suggested_questions_all_have_answers() {
    for name in sample(1, ["master_dies", "replica_too_old", "minority_with_clients"]) {
        let file = common::path(&format!("scenarios/{name}.toml"));
        let file = file.to_str().unwrap();
        let listed = String::from_utf8(sim(&["why", file, "--format", "json"]).stdout).unwrap();
        assert!(listed.lines().count() >= 3, "{name}: {listed}");
        for line in listed.lines() {
            let line: serde_json::Value = serde_json::from_str(line).unwrap();
            let question = line["question"].as_str().unwrap();
            let output = sim(&["why", file, question]);
            assert!(output.status.success(), "{name}: {question}: {output:?}");
        }
    }
    let file = common::path("scenarios/master_dies.toml");
    for option in [["--at", "+1s"], ["--format", "dot"]] {
        let output = sim(&["why", file.to_str().unwrap(), option[0], option[1]]);
        assert_eq!(output.status.code(), Some(2), "{option:?}");
    }
}

#[test]
#[ignore = "slow"]
fn the_first_questions_of_newcomers_are_understood() {
    let dies = ["kill 7000", "wait 20s"];
    let won = "because 7000 was marked as FAIL, and 2 of 3 masters voted for it";
    for question in ["why did 7003 win?", "why was there a failover?", "why was 7003 chosen?"] {
        explains("", &dies, question, won);
    }
    let refused = ["kill 7000 7003", "wait 10s", "redis-cli -p 7001 set a 1"];
    for question in
        ["why was the write refused?", "why can't I write?", "why did 7001 refuse writes?"]
    {
        explains("", &refused, question, "7001 refused set a 1 (CLUSTERDOWN The cluster is down)");
    }
}

#[test]
fn scenario_title_works_as_a_question() {
    let plan = shipped("replica_too_old");
    let title = &plan.header.title;
    for question in
        sample(1, [title.as_str(), "why did 7003 not take over?", "why was 7000 not replaced?"])
    {
        let answer = ask(&plan, question);
        let expected = "7003 does not take over until 44.510, because its data was 24 s old";
        assert!(answer.starts_with(expected), "{question}: {answer}");
    }
}

#[test]
fn filler_words_are_ignored() {
    let plan = shipped("master_dies");
    for (question, same) in [
        ("why was my write lost?", "lost"),
        ("why are our writes suddenly lost", "lost"),
        ("why is my data gone?", "lost"),
        ("please, why is my cluster still down now?", "outage"),
        ("why is redis down?", "outage"),
        ("why was there no outage?", "outage"),
        ("why was there no downtime?", "outage"),
        ("why does my cluster not work anymore?", "outage"),
        ("why did our replica take over?", "failover"),
        ("why did my replica fail to take over?", "no failover"),
        ("why did the failover fail?", "no failover"),
        ("why did master 7000 die?", "why did 7000 fail?"),
        ("why can my app not write any more?", "why was the write refused?"),
    ] {
        let read = |text| {
            Question::parse(text, &plan).unwrap_or_else(|error| panic!("{}", error.render()))
        };
        assert_eq!(read(question), read(same), "{question}");
    }
}

#[test]
fn cluster_that_was_never_down_is_reported() {
    let answer = ask(&plan("", &["kill 7003", "wait 5s"]), "why is the cluster down?");
    assert!(answer.starts_with("all slots were served throughout the run; "), "{answer}");
    assert!(!answer.contains("`not`"), "{answer}");
}

#[test]
fn manual_failover_is_attributed_to_the_command() {
    let steps = ["redis-cli -p 7003 cluster failover", "wait 5s"];
    explains(
        "",
        &steps,
        "why was there a failover?",
        "because it received CLUSTER FAILOVER, and 2 of 3",
    );
}

#[test]
fn startup_delay_explains_outage() {
    let steps = ["restart 7000", "wait 10s"];
    let reason = "because 7000 has just started, and a master waits 2 s before serving";
    explains("", &steps, "not cluster ok", reason);
    explains("", &steps, "why is the cluster down?", "during the delay after starting");
    explains(
        "",
        &steps,
        "why was there no failover?",
        "7000 was back immediately, before any node",
    );
}

#[test]
fn power_loss_explains_outage() {
    let steps = ["power-off all", "start all", "wait 10s"];
    explains("", &steps, "not cluster ok", "because 6 nodes lose power");
    explains("", &["stop all", "wait 5s"], "not cluster ok", "because 6 nodes shut down");
}

#[test]
fn lost_slots_are_attributed_to_failover_or_reshard() {
    let question = "why did 7000 lose its slots?";
    explains("", &["kill 7000", "wait 20s"], question, "7003 takes over from 7000");
    let reshard = "redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from {7000.id} --cluster-to {7001.id} \
                   --cluster-slots 3 --cluster-yes";
    explains("", &["wait 1s", reshard, "wait 5s"], question, "7001 gets slots 0-2 from 7000");
    explains("", &["kill 7003", "wait 5s"], question, "7000 did not lose any slots in this run");
}

#[test]
fn a_question_with_an_unknown_word_or_node_names_it() {
    let plan = plan("", &["kill 7000", "wait 20s"]);
    for (question, expected) in [
        ("why did 7000 explode?", "unknown word `explode` in the question"),
        ("why did 7009 fail?", "unknown node `7009`"),
        ("why did my master fail?", "unrecognised question"),
    ] {
        let text = Question::parse(question, &plan).unwrap_err().render();
        assert!(text.contains(expected), "{question}\n{text}");
    }
    let answer = ask(&plan, "why was there no failover?");
    assert!(answer.ends_with("; ask \"why was there a failover?\""), "{answer}");
}

#[test]
fn abandoned_election_is_not_explained_by_the_flag_that_started_it() {
    let head = format!("seed = 7330756\nnetwork.latency = '20ms..100ms'\n{CLUSTER}");
    let steps = [
        "after 1400ms cut 7002 <-> 7000 7001 7004",
        "after 4500ms cut 7000 -> 7004 7005 for 1300ms",
        "after 6s cut 7000 -> 7005 for 2s",
        "wait 20s",
    ];
    let plan = read(&head, &steps);
    for question in ["not 7005 is master", "why was 7002 not replaced?"] {
        let answer = ask(&plan, question);
        let reason = "because it got only 1 of the 2 votes needed, then cleared FAIL for 7002";
        assert!(answer.contains(reason), "{answer}");
    }
    let answer = why_at(&plan, "7005 sees 7002 ok", 8);
    assert!(answer.contains("because it got a reply from 7002"), "{answer}");
}

#[test]
fn missing_failover_is_explained_without_a_cut_between_nodes() {
    let question = "not 7003 is master";
    let dropped = ["drop 100% 7000 <-> 7001", "wait 6s"];
    explains("", &dropped, question, "only 1 of 3 masters flags 7000 as PFAIL");
    let pending = ["kill 7000", "wait until 7003 sees 7000 fail", "wait 200ms"];
    explains("", &pending, question, "it waits for a partly random time before requesting votes");
}

#[test]
fn second_failover_is_not_answered_with_the_first() {
    let steps = [
        "kill 7002",
        "wait until 7005 is master",
        "restart 7002",
        "wait until 7002 is replica of 7005",
        "kill 7005",
        "wait 8s",
    ];
    for question in ["why was 7005 not replaced?", "why was there no failover?"] {
        explains("", &steps, question, "does not take over, because it had not synced");
    }
}

#[test]
fn flags_of_an_isolated_node_do_not_hide_the_reason() {
    let two_replicas = "masters = 3\nreplicas-per-master = 2\nformed = true";
    let plan = plan_of(two_replicas, &["isolate 7000", "wait 10s"]);
    let answers = ["not 7003 is master", "not 7006 is master"].map(|question| ask(&plan, question));
    assert!(answers.iter().any(|answer| answer.contains("won the election first")), "{answers:?}");

    let question = "why was there no failover?";
    let steps = ["isolate 7004 for 6s", "wait 9s", "pause 7001 for 1s", "wait 5s"];
    explains("", &steps, question, "7001 replied again after 1 s");
    explains("", &["isolate 7003", "wait 9s"], question, "only masters count");
}

#[test]
fn missing_majority_precedes_the_old_data_that_it_causes() {
    let steps = ["kill 7000", "wait until 7003 sees 7000 fail", "kill 7001", "wait 50s"];
    explains("", &steps, "not 7003 is master", "it reaches only 1 of 3 masters");
}

#[test]
fn later_crash_of_a_replica_does_not_explain_a_missing_failover() {
    let steps = ["kill 7000 for 300ms", "wait 1s", "kill 7003 for 300ms", "wait 3s"];
    explains("", &steps, "not 7003 is master", "because 7000 was back after 300 ms");
}

#[test]
fn cause_is_unknown_without_a_recorded_decision() {
    let steps = ["redis-cli -p 7000 set b 1 px 3000", "kill 7005", "wait 5s"];
    let answer = why_at(&plan("", &steps), "not 7000 b = 1", 4);
    assert!(answer.contains("The cause is unknown") && !answer.contains("because"), "{answer}");
}

#[test]
#[ignore = "slow"]
fn suggested_command_survives_the_shell() {
    let file = format!("{}/it's my $file.toml", env!("CARGO_TARGET_TMPDIR"));
    let workload = "workload = [{ name = 'w', prefix = 'my $cart', rate = 50, started = true }]";
    let steps = "script.steps = ['isolate 7000', 'wait 5s', 'heal', 'wait 2s']";
    std::fs::write(&file, format!("{CLUSTER}{workload}\n{steps}")).unwrap();

    let listed = String::from_utf8(sim(&["why", &file, "--seed", "5"]).stdout).unwrap();
    let words = shlex::split(listed.lines().last().unwrap()).unwrap();
    let mut words: Vec<&str> = words.iter().map(String::as_str).collect();
    assert_eq!([words[2], words[4], words[5]], [&file, "--seed", "5"]);

    let loss = listed.lines().find(|line| line.contains("cart")).unwrap();
    let question = shlex::split(loss).unwrap().pop().unwrap();
    words[3] = &question;
    let answer = String::from_utf8(sim(&words[1..]).stdout).unwrap();
    assert!(answer.starts_with("The write my $cart:"), "{listed}{answer}");
}

#[test]
fn outages_have_the_figures_and_causes_of_the_timeline() {
    let held = ["hold REPLICATION 7000 -> 7003", "set b 1", "failover 7003"];
    for (config, steps, cause) in sample(
        1,
        [
            ("min-replicas-to-write = 1", &["kill 7000"][..], "min-replicas-to-write"),
            ("min-replicas-to-write = 1", &["kill 7003"], "min-replicas-to-write"),
            ("", &["send on 7000 debug sleep 1"], "7000 was blocked"),
            ("", &["send on 7000 client pause 1000 write"], "CLIENT PAUSE"),
            ("", &held, "for a manual failover"),
        ],
    ) {
        let plan = plan(config, &[&["wait 2s"], steps, &["wait 6s"]].concat());
        let trace = Trace::of(&plan, &Options::default(), &mut Silence);
        let heading = sim_analysis::trace::service_text::summary(&trace.service.clients);
        let heading = heading.trim_end_matches('.');
        for question in [
            "why was there an outage?",
            "why was slot 5 not served?",
            "why can't I write?",
            "cluster ok",
            "not cluster ok",
            "7000 state fail",
        ] {
            let answer = ask(&plan, question);
            // An answer about the outage itself gives its times in place of the totals.
            let times = [" were refused from ", " were held from ", " were down from "];
            let has_times = times.iter().any(|phrase| answer.contains(phrase));
            assert!(has_times || answer.contains(heading), "{question}: {answer}");
            assert!(answer.contains(cause), "{question}: {answer}");
        }

        let prompts = why::suggested_questions(&trace);
        let prompt = prompts.iter().find(|prompt| prompt.question.contains("outage")).unwrap();
        assert!(prompt.at >= why::time_origin(&trace), "{steps:?}");
    }
}

#[test]
fn refusal_is_not_attributed_to_an_unrelated_event() {
    let steps =
        ["wait 2s", "kill 7000", "wait 6s", "redis-cli -p 7003 set b 1", "redis-cli -p 7003 get"];
    let plan = plan("min-replicas-to-write = 1", &steps);
    assert!(ask(&plan, "7003 refused set").ends_with("because of min-replicas-to-write."));
    assert!(!ask(&plan, "7003 refused get").contains("because"));
}

#[test]
fn a_manual_failover_that_times_out_is_about_the_current_master() {
    let steps = [
        "send 150 times via 7000 set k{n} v",
        "redis-cli -p 7004 cluster replicate {7000.id}",
        "wait 1s",
        "failover 7004",
        "wait 6s",
    ];
    let plan = plan("rdb-key-save-delay = 200000", &steps);
    let reason = "timed out before it had caught up with 7000: it had not finished a sync";
    for question in [
        "why did the manual failover time out?",
        "why did CLUSTER FAILOVER time out on 7004?",
        "why did 7004's manual failover fail?",
        "why didn't the manual failover complete?",
        "why did the failover of 7000 expire?",
    ] {
        let answer = ask(&plan, question);
        assert!(answer.starts_with("7004 ") && answer.contains(reason), "{question}\n{answer}");
    }
    for question in ["why did 7004 not take over?", "why was there no failover?"] {
        let answer = ask(&plan, question);
        assert!(answer.starts_with("7004, a replica of 7000,"), "{question}\n{answer}");
        assert!(answer.contains(reason), "{question}\n{answer}");
    }

    let answer = ask(&plan, "why was 7001 not replaced?");
    assert!(answer.starts_with("7004, a former replica of 7001,"), "{answer}");
    assert!(answer.contains("it had become a replica of 7000"), "{answer}");
}

#[test]
fn a_manual_failover_that_succeeds_has_no_timeout_to_explain() {
    let question = "why did the manual failover time out?";
    explains("", &["failover 7003", "wait 6s"], question, "no manual failover timed out");
}

#[test]
fn a_question_can_quote_a_caption() {
    let plan = plan("", &["kill 7000", "wait 6s"]);
    for (caption, condition) in [
        ("why did 7001 mark 7000 as FAIL", "7001 sees 7000 fail"),
        ("7001 also marks 7000 as FAIL.", "7001 sees 7000 fail"),
        ("why was 7000 marked as FAIL by 7001?", "7001 sees 7000 fail"),
        ("why did 7000 mark 7001 as FAIL", "7000 sees 7001 fail"),
        ("why did 7001 not mark 7002 as FAIL?", "not 7001 sees 7002 fail"),
        ("why does 7001 flag 7000 as PFAIL?", "7001 sees 7000 pfail"),
        ("7001 flags 7000 as PFAIL: no reply for 2 s.", "7001 sees 7000 pfail"),
        ("why did 7000 become a replica of 7003?", "7000 sees 7000 replica of 7003"),
        ("why did 7001 forget 7000?", "7001 sees 7000 unknown"),
    ] {
        let parse = |text| Question::parse(text, &plan).unwrap_or_else(|_| panic!("{text}"));
        assert_eq!(parse(caption), parse(condition), "{caption}");
    }

    let answer = ask(&plan, "why did 7001 mark 7000 as FAIL");
    assert!(answer.starts_with("7001 has 7000 marked as FAIL"), "{answer}");
    for unclear in ["why did 7001 mark 7000 as slow", "why did 7001 mark 7099 as FAIL"] {
        assert!(Question::parse(unclear, &plan).is_err(), "{unclear}");
    }
}
