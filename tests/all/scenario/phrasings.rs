//! Tests for the alternative phrasings that scenarios accept, and for the errors and notes that new
//! users see.

use sim_analysis::trace::why::Question;
use sim_core::Version;
use sim_runner::report::Transcript;
use sim_runner::{Ending, LiveSession, Options, Silence, Summary};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;
use sim_scenario::step;

use crate::common;
use crate::support::process::sim_command;
use crate::support::size::sample;

const CLUSTER: &str = "[config]\ncluster-node-timeout = 1000\n\
    [cluster]\nmasters = 3\nreplicas-per-master = 1\nformed = true\n";
const EXTRA_NODE: &str = "[[node]]\nport = 7006\n";

fn text(head: &str, steps: &[&str]) -> String {
    format!("{head}[script]\nsteps = {}\n", serde_json::to_string_pretty(steps).unwrap())
}

fn load(text: &str) -> Plan {
    sim_scenario::load("a.toml", text.as_bytes(), &[]).unwrap()
}

fn plan(steps: &[&str]) -> Plan {
    load(&text(CLUSTER, steps))
}

fn errors(text: &str) -> Vec<Diagnostic> {
    sim_scenario::load("a.toml", text.as_bytes(), &[]).map(|_| ()).unwrap_err().diagnostics
}

/// Runs a plan and returns its transcript, with wrapped comments joined.
fn run(plan: &Plan) -> (String, Summary) {
    let mut out = Vec::new();
    let mut transcript = Transcript::new(&mut out);
    let summary = sim_runner::run(plan, &Options::default(), &mut transcript).summary;
    transcript.finish().unwrap();
    let text = anstream::adapter::strip_str(&String::from_utf8(out).unwrap()).to_string();
    (text.replace("\n# ", " "), summary)
}

fn passes(plan: &Plan) -> String {
    let (transcript, summary) = run(plan);
    assert_eq!(summary.ending, Ending::Done, "{transcript}\n{:?}", summary.failure);
    transcript
}

fn failure(plan: &Plan) -> Diagnostic {
    run(plan).1.failure.expect("the run fails")
}

fn case(name: &str) -> Plan {
    common::load(&format!("tests/data/confusing_scenarios/{name}.toml"), &[])
}

/// Asserts that each synonym parses to the same step as the canonical form. Synonyms are separated
/// by `;`.
fn assert_synonyms(verb: &str, table: &[(&str, &str)]) {
    for (canonical, wordings) in table {
        let parse = |words: &str| {
            let plan = plan(&[&format!("{verb}{words}")]);
            let step = &plan.steps[0];
            (step.step.clone(), step.after, step.duration)
        };
        let expected = parse(canonical);
        for wording in wordings.split("; ") {
            assert_eq!(parse(wording), expected, "{wording}");
        }
        let written = expected.0.lines(&plan(&["wait 1s"]).roster);
        assert!(written.is_ok(), "{written:?}");
    }
}

#[test]
#[ignore = "slow"]
fn conditions_accept_redis_terms() {
    let table = [
        (
            "7005 sees 7005 master",
            "7005 is master; 7005 is a master; 7005 becomes the new primary; 7005 role = master; \
             7005 role:master; 7005 ROLE is MASTER; node 7005 is promoted; 7005 master; 7005 role == master; \
             7005 role = 'master'; 7005 has role master; role of 7005 is master",
        ),
        ("not 7005 sees 7005 master", "not 7005 is master"),
        (
            "7005 running and not 7005 is master",
            "7005 is not master; 7005 is no longer a master; 7005 role != master",
        ),
        (
            "7002 sees 7002 replica",
            "7002 is replica; 7002 is a slave; 7002 role = slave; 7002 role = replica",
        ),
        (
            "7002 sees 7002 replica of 7005",
            "7002 is replica of 7005; 7002 becomes a slave of 7005; 7002 replicates 7005; 7005 is master of 7002",
        ),
        (
            "cluster ok",
            "cluster is ok; cluster_state:ok; the cluster is up; cluster state = ok; Cluster OK; cluster_state: ok",
        ),
        (
            "cluster fail",
            "cluster is down; cluster_state:fail; cluster goes down; cluster_state=fail",
        ),
        ("not cluster ok", "cluster is not ok; not cluster is ok"),
        (
            "7000 state fail",
            "7000 cluster_state:fail; 7000 state = fail; cluster is down on 7000; 7000 sees cluster down; \
             cluster_state:fail on 7000",
        ),
        (
            "7000 sees 7002 pfail",
            "7000 sees 7002 fail?; 7000 sees 7002 PFAIL; 7000 sees 7002 as 'fail?'; 7000 suspects 7002; 7000 flags 7002 as pfail",
        ),
        (
            "7000 sees 7002 fail",
            "7000 sees 7002 FAIL; 7000 sees 7002 as fail; 7000 marks 7002 as failed",
        ),
        (
            "7000 running and not 7000 sees 7002 fail",
            "7000 does not see 7002 as FAIL; 7000 sees 7002 not fail",
        ),
        (
            "others sees 7002 fail",
            "7002 is fail; 7002 is marked as FAIL; 7002 has failed; all other nodes see 7002 fail",
        ),
        ("others not sees 7002 fail", "7002 is not fail; not 7002 is fail"),
        ("all sees 7002 ok", "all nodes see 7002 ok; every node sees 7002 as healthy"),
        ("all not sees 7002 fail", "no node sees 7002 FAIL"),
        (
            "7000 7001 sees 7002 pfail",
            "7000,7001 sees 7002 fail?; 7000, 7001 see 7002 PFAIL; 7000 and 7001 suspect 7002",
        ),
        ("7000 sees 7001 7002 fail", "7000 sees 7001,7002 as FAIL"),
        ("7003 7004 sees myself replica", "7003,7004 are replicas"),
        ("7000 running", "7000 is running; 7000 is up"),
        ("7003 joined", "7003 has joined the cluster"),
        ("7000 knows 6", "7000 knows 6 nodes"),
        ("not 7000 sees 7001 unknown", "7000 knows 7001"),
        ("slot 0 owner 7003", "7003 owns slot 0; slot 0 is owned by 7003"),
        ("nodes agree", "all nodes agree"),
        (
            "7003 cluster_current_epoch > 6",
            "7003 current epoch > 6; 7003 currentEpoch>6; 7003 current_epoch > 6; cluster_current_epoch of 7003 > 6",
        ),
        (
            "7003 cluster_my_epoch = 7",
            "7003 config epoch is 7; 7003 configEpoch = 7; 7003 cluster_my_epoch:7",
        ),
        ("7003 running and not 7003 cluster_size = 3", "7003 cluster_size != 3"),
        ("all cluster_known_nodes = 6", "cluster_known_nodes:6; known_nodes = 6"),
        (
            "7003 info master_link_status = up",
            "7003 master_link_status = up; 7003 master_link_status:up",
        ),
        ("7003 info role = slave", "7003 info role = replica"),
        (
            "7000 7001 info connected_slaves >= 1",
            "7000,7001 connected_slaves >= 1; 7000, 7001 info connected_slaves >= 1",
        ),
        ("on 7000 get foo = bar", "7000 get foo = bar"),
        (
            "on 7000 cluster info contains cluster_state:ok",
            "7000 cluster info contains cluster_state:ok",
        ),
    ];
    assert_synonyms("expect ", &table);
    let within = [(
        "7005 sees 7005 master within 5s",
        "7005 is master within 5s; 7005 is master within 5 seconds",
    )];
    assert_synonyms("wait until ", &within);
}

#[test]
fn steps_accept_synonyms() {
    let table = [
        ("wait 5s", "sleep 5; sleep 5s; wait 5 seconds; wait for 5s; Wait 5sec"),
        (
            "wait until cluster ok",
            "wait for cluster ok; wait for the cluster to be ok; wait cluster is ok",
        ),
        (
            "wait until cluster ok within 5s",
            "expect cluster is ok within 5s; wait until cluster ok timeout 5s",
        ),
        ("expect cluster ok", "assert cluster is ok; expect that the cluster is ok"),
        ("kill 7002", "crash 7002; kill -9 7002; KILL 7002; kill node 7002; kill -s KILL 7002"),
        ("after 2s kill 7002 for 3s", "after 2 seconds crash 7002 for 3 seconds"),
        ("kill 7000 7001", "kill 7000,7001; kill 7000, 7001; kill 7000 , 7001; kill 7000 and 7001"),
        ("pause 7002", "kill -STOP 7002; freeze 7002"),
        ("partition 7000 | rest", "isolate 7000; partition 7000 from the rest"),
        (
            "partition 7000 7003 | 7001 7002",
            "partition 7000,7003 | 7001, 7002; partition 7000,7003 from 7001,7002",
        ),
        ("cut 7000 -> 7001 7002", "cut 7000 -> 7001,7002"),
        ("send on 7000 7001 ping", "send on 7000,7001 ping"),
        ("on 7001 cluster nodes", "cluster nodes 7001; 7001 cluster nodes; cluster nodes on 7001"),
        (
            "on 7003 cluster failover",
            "failover 7003; cluster failover 7003; cluster failover on 7003",
        ),
        ("on 7003 cluster failover force", "failover 7003 force; cluster failover force 7003"),
        (
            "let e = cluster_current_epoch of 7000",
            "let e = current epoch of 7000; let e = 7000 cluster_current_epoch",
        ),
        ("upgrade 7000 to redis-7.2", "upgrade 7000 to 7.2; upgrade 7000 to v7.2.11"),
    ];
    assert_synonyms("", &table);
    assert_eq!(step::canonical_verb("crash 7002").as_deref(), Some("kill"));
    assert_eq!(step::canonical_verb("failover 7003").as_deref(), Some("redis-cli"));
}

#[test]
fn ambiguous_step_gets_a_hint() {
    for (step, hint) in [
        ("expect 7002 is down", "`7002 stopped` tests the process; `7002 is fail`"),
        ("expect 7002 is pfail", "sees 7002 pfail"),
        ("expect 7000 sees 7002 down", "`7000 sees 7002 pfail`"),
        ("expect 7005 epoch = 7", "`7005 cluster_my_epoch`"),
        ("expect 7005 role = admin", "`7005 is master`"),
        ("expect 7005 flags = master", "`7005 is master`"),
        ("expect 7005 slots = 5461", "`7005 owns slots 0-999`"),
        ("config set appendonly yes", "`on 7000 config set appendonly yes`"),
        ("cluster failover", "`on 7000 cluster failover`"),
        ("add-node 7006", "redis-cli --cluster add-node"),
        ("7005 is master", "`expect` or `wait until`"),
        ("kill any master", "`let victim = any master`"),
        ("expect cluster stays ok within 10s", "for 20s"),
        ("wait until 7005 remains replica", "for 20s"),
        ("expect not cluster nodes contains fail", "`not on 7000 cluster nodes"),
        ("expect 7000 7003 not info connected_slaves = 1", "a step for each node"),
        ("cluster infos", "`cluster info`"),
        ("kill 7006", "`port = 7006`"),
    ] {
        let found = errors(&text(CLUSTER, &[step])).remove(0).hint.unwrap();
        assert!(found.contains(hint), "{step}: {found}");
    }
}

#[test]
fn ordinary_and_quoted_keys_are_still_keys() {
    for key in
        ["status", "master", "is", "not", "joined", "7001", "role:x", "'role'", "'epoch'", "size"]
    {
        passes(&plan(&[
            &format!("set {key} master"),
            "wait 1s",
            &format!("expect not all not {key} = master"),
            &format!("expect not 7000 {key} = other"),
        ]));
    }
}

#[test]
#[ignore = "slow"]
fn no_field_of_info_is_read_as_a_key() {
    for (version, _) in sample(1, Version::ALL) {
        let head = format!("{CLUSTER}version = \"{version}\"\n");
        let info = passes(&load(&text(&head, &["info everything", "info everything on 7003"])));
        let fields = info.lines().filter_map(|line| Some(line.split_once(':')?.0));
        let is_fixed = |name: &&str| {
            let is_generated = ["cmdstat_", "errorstat_", "latency_", "cluster_"]
                .iter()
                .any(|it| name.starts_with(it));
            !is_generated && name.contains('_') && !name.contains(' ')
        };
        let steps: Vec<String> =
            fields.filter(is_fixed).map(|it| format!("expect 7000 {it} = 1")).collect();
        assert!(steps.len() > 100);
        for step in plan(&steps.iter().map(String::as_str).collect::<Vec<_>>()).steps {
            std::assert_matches!(step.step, step::Step::ExpectReply(_), "{}", step.text);
        }
    }
}

#[test]
fn roles_and_flags_follow_a_failover() {
    passes(&plan(&[
        "expect 7005 is replica of 7002",
        "expect 7005 is not replica of 7001",
        "expect 7002 is not fail",
        "crash 7002",
        "wait until 7002 is fail",
        "expect not 7001,7002 are running",
        "wait until 7005 is master",
        "restart 7002",
        "wait until 7002 is replica of 7005",
        "wait until 7000 sees 7002 as a replica of 7005",
        "wait until cluster is ok",
    ]));
}

#[test]
fn a_redis_command_runs_on_the_named_or_first_running_node() {
    let transcript = passes(&plan(&[
        "set foo bar",
        "CLUSTER NODES 7001 | grep myself",
        "expect output contains :7001@17001",
        "kill 7000",
        "cluster info",
        "restart 7004 at 10.0.0.9",
        "7004 ping",
        "let replica = replica of 7002",
        "role on {replica}",
        "after 1s ping",
        "wait 2s",
    ]));
    for expected in [
        "$ redis-cli -c -p 7000 set foo bar\nOK",
        "$ redis-cli -p 7001 CLUSTER NODES | grep myself\n",
        "$ redis-cli -p 7001 cluster info\n",
        "$ redis-cli -h 10.0.0.9 -p 7004 ping\nPONG",
        "$ redis-cli -p 7005 role\n",
        " redis-cli -p 7001 ping",
    ] {
        assert!(transcript.contains(expected), "{expected}\n{transcript}");
    }
}

#[test]
fn questions_and_control_port_accept_synonyms() {
    let plan = plan(&["wait 1s"]);
    let question = |text| Question::parse(text, &plan).unwrap();
    assert_eq!(question("7000 sees 7002 fail?"), question("7000 sees 7002 pfail"));
    assert_eq!(question("7005 role = master"), question("7005 is master"));
    assert_eq!(
        question("7002 is not replica of 7005"),
        question("not 7002 sees 7002 replica of 7005")
    );
    assert_eq!(question("cluster_state:ok"), question("cluster ok"));

    // `formed = true` is inferred here. It must stay in effect for the whole session and appear in
    // the recording.
    let unformed = text("[cluster]\nmasters = 3\n", &["cluster info"]);
    let file = sim_scenario::parse("a.toml", unformed.as_bytes(), &[]).unwrap();
    let reload = |text: &str| sim_scenario::load("a.toml", text.as_bytes(), &[]);
    let mut session = LiveSession::begin(&file, &reload).unwrap();
    assert_eq!(session.holds("7000,7001 are masters"), Ok(true));
    session.step("KILL -9 7000").unwrap();
    session.step("wait until cluster is down").unwrap();
    assert!(session.step("cluster info").unwrap().output.contains("cluster_state:fail"));
    let replay =
        sim_runner::run(&load(&session.scenario().unwrap()), &Options::default(), &mut Silence);
    assert_eq!(replay.summary.fingerprint, session.fingerprint());
}

#[test]
fn any_real_version_is_accepted_with_a_note() {
    for (written, model) in
        [("8.10", "8.10.2"), ("8.1", "8.1.8"), ("7", "7.4.7"), ("'redis-8.6.1'", "8.6.2")]
    {
        let plan = load(&text(&format!("{CLUSTER}version = {written}\n"), &["wait 1s"]));
        assert_eq!(plan.version().to_string(), model);
        std::assert_matches!(&plan.notes[..], [note] if note.contains(model));
    }
    assert_eq!(plan(&["upgrade all to redis-7.4.7"]).notes, [""; 0]);
    assert!(plan(&["upgrade all to 7.4"]).notes[0].contains("`redis-7.4`"));
    for args in [&["versions", "6.2"][..], &["run", "@start", "--as", "6.2"]] {
        let output = sim_command().args(args).output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert!(
            output.status.success() && stderr.contains("note: version `6.2` runs as `6.2.3`"),
            "{stderr}"
        );
    }
}

#[test]
fn keys_accept_common_spellings() {
    let head = "[config]\ncluster-node-timeout = '3s'\n[cluster]\nshards = 3\nreplicas = 1\nformed = true\n";
    let plan = load(&text(head, &["wait 1s"]));
    assert_eq!((plan.nodes.len(), plan.nodes[0].config.node_timeout.0), (6, 3000));
    let hint = |key: &str| {
        errors(&text(&format!("[cluster]\nmasters = 3\n{key}\n"), &["wait 1s"]))
            .remove(0)
            .hint
            .unwrap()
    };
    assert_eq!(hint("replicas = 3"), "write `replicas-per-master = 1` for 3 in total");
    assert!(
        hint("node_timeout = 3000").starts_with("`cluster-node-timeout` is a redis.conf directive")
    );
    assert_eq!(hint("latency = '1ms'"), "`latency` belongs in `[network]`");
    assert!(hint("seed = 1").starts_with("`seed` belongs at the top"));
}

#[test]
fn an_unknown_key_is_only_sent_to_a_table_in_which_it_means_the_same() {
    for (keys, expected) in [
        ("cluster.port = 6381", "set `first-port`"),
        ("cluster.timeout = 2000", "`cluster-node-timeout`"),
        ("cluster.zone = 'a'", "set `zones`"),
        ("cluster.config = { hz = 5 }", "`[config]` is a table of its own"),
        ("node = [{ port = 7010, alias = 'a' }]", "set `name`"),
        ("node = [{ port = 7010, replicaof = 7000 }]", "`on 7003 cluster replicate 7001`"),
        ("node = [{ port = 7010, started = true }]", "with a step"),
        ("nodes = [{ port = 7010 }]", "did you mean `node`?"),
        ("network.rate = 1", "use one of"),
        ("disk.latency = '1ms'", "`write-takes`"),
        // These keys are merely misplaced.
        ("strict = true", "`strict` belongs in `[script]`"),
        ("rate = 5", "`rate` belongs in `[[workload]]`"),
        ("test.version = '7'", "belongs in `[cluster]` or `[[node]]`"),
        ("node = [{ port = 7010, appendonly = true }]", "this node's `config`"),
    ] {
        let head = format!("cluster.masters = 3\n{keys}\n");
        let hint = errors(&text(&head, &["wait 1s"])).remove(0).hint.unwrap();
        assert!(hint.contains(expected), "{keys}: {hint}");
    }
}

#[test]
fn all_errors_are_reported_at_once() {
    let head = format!("titel = 'x'\nlimit = 1h\n{CLUSTER}version = 'banana'\n{EXTRA_NODE}");
    let steps = [
        "expect 7000 sleeps",
        "kill 7006",
        "kill 7009",
        "segfualt 7001",
        // Not an error: the misspelled step above might have stopped this node.
        "start 7001",
        "kill 7002",
        "kill 7002",
    ];
    let found: Vec<String> =
        errors(&text(&head, &steps)).into_iter().map(|it| it.message).collect();
    let expected = [
        "unknown key `titel`",
        "invalid TOML",
        "unknown version `banana`",
        "unexpected `sleeps`",
        "node 7006 was never started",
        "unknown node `7009`",
        "unknown step `segfualt`",
        "node 7002 is no longer running",
    ];
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    assert!(found.iter().zip(expected).all(|(found, it)| found.starts_with(it)), "{found:#?}");
    assert_eq!(
        errors("[cluster]\nmasters = 0\n").len(),
        2,
        "a missing script must not hide other errors"
    );
}

#[test]
fn formed_is_inferred_only_if_unambiguous() {
    let head = "[cluster]\nmasters = 3\n";
    let is_formed = |steps: &[&str]| load(&text(head, steps)).initial_cluster.is_some();
    assert!(is_formed(&["kill 7002", "start 7002"]));
    assert!(is_formed(&["restart 7000", "kill 7001"]));
    assert!(!is_formed(&["start all", "cluster info"]));
    assert!(!is_formed(&["restart 7000", "expect 7000 knows 1"]));
    assert!(!is_formed(&["expect 7000 stopped"]));
    assert!(
        load(&text(head, &["wait 1s"])).warnings()[0]
            .message
            .contains("the script never joins them")
    );
    let explicit = errors(&text(&format!("{head}formed = false\n"), &["kill 7002"]));
    assert!(explicit[0].hint.as_ref().unwrap().contains("`start 7002`"));
}

#[test]
fn first_scenario_runs_with_notes() {
    let plan = case("owners_words");
    assert!(plan.notes[0].contains("assuming `formed = true`"));
    let transcript = passes(&plan);
    assert_eq!(transcript.matches("$ redis-cli -p 7000 cluster").count(), 3);
    assert_eq!(transcript.matches("note: no node has detected `segfault 7002` yet").count(), 1);
    assert!(transcript.contains("cluster-node-timeout is 15s"), "{transcript}");
    assert!(transcript.contains("`wait until 7002 is fail`"), "{transcript}");
    let silent = sim_runner::run(&plan, &Options::default(), &mut Silence).summary;
    assert_eq!(silent.fingerprint, run(&plan).1.fingerprint);
}

#[test]
fn a_question_mark_after_fail_means_pfail() {
    let plan = case("hint_misleads");
    assert_eq!(plan.steps[2].step, self::plan(&["expect 7000 sees 7002 pfail"]).steps[0].step);
    passes(&plan);
}

#[test]
fn expect_right_after_a_fault_names_the_node_timeout() {
    for fault in ["kill 7002", "isolate 7002"] {
        let hint = failure(&plan(&[fault, "expect 7005 is master"])).hint.unwrap();
        assert!(hint.contains("cluster-node-timeout is 1s"), "{hint}");
    }
    assert!(!passes(&plan(&["kill 7002", "wait 2s", "cluster info"])).contains("note:"));
}

#[test]
fn reshard_right_after_add_node_suggests_waiting() {
    let add = ["start 7006", "redis-cli --cluster add-node 127.0.0.1:7006 127.0.0.1:7000"];
    let with =
        |steps: &[&str]| load(&text(&format!("{CLUSTER}{EXTRA_NODE}"), &[&add, steps].concat()));
    let typed = [
        "redis-cli --cluster reshard 127.0.0.1:7000",
        "> 2",
        "> {7006.id}",
        "> {7000.id}",
        "> done",
        "> yes",
    ];
    let advice = "Add `wait until 7006 joined`";
    assert!(failure(&with(&typed)).hint.unwrap().contains(advice));
    let reshard = "redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from {7000.id} --cluster-to {7006.id} \
        --cluster-slots 2 --cluster-yes";
    assert!(passes(&with(&[reshard])).contains(advice));
    let transcript = passes(&with(&[
        "wait until 7006 joined",
        reshard,
        "wait until 7006 owns slot 0 within 5s",
    ]));
    assert!(!transcript.contains("note:"));
}

#[test]
fn failed_condition_reports_the_actual_state() {
    assert_eq!(
        failure(&case("not_nodes_agree_says_no_node_runs")).label,
        "found: 7000, 7001, 7002 agree"
    );
    let head = "[cluster]\nmasters = 2\nformed = true\n";
    for (conditions, found) in sample(
        2,
        [
            ("not cluster ok; cluster fail", "7000, 7001 report ok"),
            (
                "not epochs differ",
                "7000, 7001 report that no two masters have the same config epoch",
            ),
            ("not slot 0 owner 7000; slot 0 owner 7001", "7000, 7001 report 7000"),
            ("not all knows 2; not 7000,7001 knows 2", "7000 knows 2 nodes; 7001 knows 2 nodes"),
            ("all knows 1; no node knows 2; not 7000 knows 2", "7000 knows 2 nodes"),
            ("not 7000 running; 7000 stopped", "7000 is running"),
            ("not 7000 state ok; 7000 state fail", "7000 reports ok"),
            (
                "7000 is not master; 7000 is replica of 7001",
                "7000 sees itself as ok, connected, master",
            ),
            ("not 7000 sees 7001 ok; 7001 is fail", "7000 sees 7001 as ok, connected, master"),
            ("not 7000 cluster_size 2; 7000 cluster_size 3", "7000 has cluster_size:2"),
            ("not 7000 b = 1; 7000 b = 2", "7000 has `b` = \"1\""),
            ("not output contains OK; output contains O.K.", ""),
            ("not on 7000 get b = 1; on 7000 get b = 2", "7000: 1"),
        ],
    ) {
        for condition in conditions.split("; ") {
            let label =
                failure(&load(&text(head, &["set b 1", &format!("expect {condition}")]))).label;
            match found {
                "" => assert!(
                    label.starts_with("found: the output") && label.ends_with(": OK"),
                    "{label}"
                ),
                _ => assert_eq!(label, format!("found: {found}"), "{condition}"),
            }
        }
    }
}

#[test]
fn the_help_for_steps_opens_with_a_complete_scenario() {
    let output = sim_command().args(["help", "steps"]).output().unwrap();
    let help = String::from_utf8(output.stdout).unwrap();
    let lines = help.lines().skip_while(|line| !line.contains("[config]"));
    let example: Vec<&str> =
        lines.take_while(|line| line.is_empty() || line.starts_with(' ')).collect();
    passes(&load(&example.join("\n")));
    assert!(
        help.contains("\n  cluster info\n  cluster nodes\n"),
        "each step should be on its own line"
    );
}

/// Runs steps that are expected to fail, and returns the error's label.
#[track_caller]
fn found(steps: &[&str]) -> String {
    run(&plan(steps)).1.failure.expect("the run fails").label
}

#[test]
fn conditions_joined_by_and_must_all_hold() {
    passes(&plan(&[
        "kill 7000",
        "wait until 7001 and 7002 see 7000 fail and 7003 is master and cluster is ok within 20s",
        "expect not 7004 is master AND 7000 stopped",
    ]));
    for step in ["7000 is master and 7004 is master", "7004 is master and 7000 is master"] {
        assert!(found(&[&format!("expect {step}")]).starts_with("found: 7004 sees itself as"));
    }
    let error = |step| {
        let rejected =
            sim_scenario::load("a.toml", text(CLUSTER, &[step]).as_bytes(), &[]).unwrap_err();
        rejected.diagnostics[0].message.clone()
    };
    assert!(
        error("expect cluster ok and 7003 master_link_status = up").contains("cannot be combined")
    );
    assert!(
        error("wait until cluster ok within 1s and 7000 running").contains("cannot be combined")
    );
    assert!(
        error("expect 7000 running or 7001 running and 7002 running").contains("cannot be mixed")
    );
    passes(&plan(&["kill 7000", "wait until 7004 is master or 7003 is master within 20s"]));
    // With the longer timeout, 7004 receives the FAIL broadcast without ever flagging PFAIL. FAIL
    // also satisfies a wait for PFAIL.
    let suspected = "wait until 7004 sees 7002 pfail or 7003 is master within 5s";
    passes(&plan(&["send on 7004 config set cluster-node-timeout 60000", "kill 7002", suspected]));
    assert!(found(&[suspected]).contains("7004 sees 7002 as ok"));
    let label = found(&["expect 7003 is master or 7004 is master"]);
    assert!(label.contains("7003 sees itself") && label.contains("7004 sees itself"), "{label}");
    assert!(error("expect cluster ok and 7009 is master").contains("7009"));
}

#[test]
fn slot_range_condition_checks_every_slot() {
    passes(&plan(&["expect 7000 owns slots 0-5460", "expect not slots 0-5461 belong to 7000"]));
    let label = found(&["expect 7001 owns slots 5461-11000"]);
    assert!(label.contains("slot 10923") && label.contains("7002"), "{label}");
    let label = found(&["send on all cluster delslots 50", "expect 7000 owns slots 0-99"]);
    assert!(label.contains("slot 50"), "{label}");
}

#[test]
fn a_number_of_nodes_declares_empty_nodes() {
    let load = |head, steps| sim_scenario::load("a.toml", text(head, steps).as_bytes(), &[]);
    let plan = load("cluster.nodes = 6\n", &["start all", "expect all know 1"]).unwrap();
    assert_eq!(plan.nodes.len(), 6);
    passes(&plan);
    let rejected =
        load("cluster = { nodes = 6, formed = true }\n", &["expect all know 6"]).unwrap_err();
    let messages: Vec<&str> = rejected.diagnostics.iter().map(|it| it.message.as_str()).collect();
    assert_eq!(messages, ["`nodes = 6` can only be used for empty nodes"]);
}

#[test]
fn negated_condition_requires_running_nodes() {
    assert!(found(&["kill 7000", "expect 7000 is not master"]).starts_with("found: 7000 is "));
    passes(&plan(&["kill 7000", "expect 7000 is not running"]));
    assert_eq!(found(&["kill 7000", "expect not 7000 is master"]), "found: 7000 is not running");
    passes(&plan(&["expect 7003,7004 are not masters", "expect cluster is not down"]));
    for step in ["expect cluster is not down", "expect cluster_state != fail"] {
        assert!(found(&["isolate 7000", "wait 5s", step]).starts_with("found: 7000 "), "{step}");
    }
}

#[test]
fn bare_word_is_a_key_even_if_info_has_the_field() {
    let plan = plan(&["expect not 7000 loading = 0", "expect 7000 info loading = 0"]);
    assert_eq!(plan.warnings()[0].message, "`loading` is treated as a key");
    passes(&plan);
}

#[test]
fn node_id_can_be_saved_in_a_variable() {
    let replace = ["let old = {7003.id}", "kill 7003", "lose disk 7003"];
    let forget = [
        "expect on 7000 cluster nodes contains {old}",
        "send on all cluster forget {old}",
        "expect not on 7000 cluster nodes contains {old}",
    ];
    passes(&plan(&[replace, forget].concat()));
    let steps =
        ["kill 7003", "lose disk 7003", "expect not on 7000 cluster nodes contains {7003.id}"];
    assert!(found(&steps).contains("`let old = {7003.id}`"));
}

#[test]
fn a_node_joins_while_another_is_still_empty() {
    let head = format!("{CLUSTER}{EXTRA_NODE}[[node]]\nport = 7007\n");
    let steps = [
        "start 7006 7007",
        "wait 5s",
        "expect not 7006 joined",
        "redis-cli --cluster add-node 127.0.0.1:7006 127.0.0.1:7000",
        "wait until 7006 joined within 30s",
        "expect 7000 7001 7002 7003 7004 7005 7006 know 7",
        "expect not 7007 joined",
    ];
    passes(&sim_scenario::load("a.toml", text(&head, &steps).as_bytes(), &[]).unwrap());
}

#[test]
fn a_missing_key_equals_nil_and_an_empty_value_does_not() {
    passes(&plan(&["expect via 7000 get a = (nil)", "expect via 7000 get a = ''"]));
    passes(&plan(&["set a ''", "expect not via 7000 get a = (nil)"]));
    let failure = run(&plan(&["expect via 7000 get b = x"])).1.failure.unwrap();
    assert_eq!(failure.label, "found: 7000: (nil)");
}

#[test]
fn the_version_may_be_a_top_level_key() {
    let servers = |head: &str, overrides: &[&str]| {
        let overrides: Vec<String> = overrides.iter().map(|it| (*it).to_owned()).collect();
        let text = text(head, &["wait 1s"]);
        sim_scenario::load("a.toml", text.as_bytes(), &overrides).ok().map(|plan| plan.servers())
    };
    let valkey = Some("Valkey 8.1.8".to_owned());
    assert_eq!(servers(&format!("version = 'valkey-8'\n{CLUSTER}"), &[]), valkey);
    assert_eq!(servers(&format!("version = 'valkey-8'\n{EXTRA_NODE}"), &[]), valkey);
    assert_eq!(
        servers(&format!("version = 7.2\n{CLUSTER}"), &["cluster.version=valkey-8"]),
        valkey
    );
    assert_eq!(servers(&format!("{CLUSTER}version = 7.2\n"), &["version=valkey-8"]), valkey);
    assert_eq!(servers(&format!("version = 7.0\n{CLUSTER}version = 7.2\n"), &[]), None);
}

#[test]
fn newcomer_scenarios_pass() {
    let files = std::fs::read_dir(common::path("tests/data/everyday_scenarios")).unwrap();
    let names: Vec<String> =
        files.map(|it| it.unwrap().file_name().into_string().unwrap()).collect();
    assert!(names.len() >= 12);
    for name in sample(3, names) {
        passes(&common::load(&format!("tests/data/everyday_scenarios/{name}"), &["limit=2m"]));
    }
}

#[test]
#[cfg(unix)]
fn a_redis_command_as_a_step_is_checked_before_it_reaches_real_servers() {
    let refusals = |step| sim_servers::comparison::unsupported_parts(&plan(&[step]));
    for step in ["cluster info", "set foo bar", "failover 7003"] {
        assert_eq!(refusals(step), [], "{step}");
    }
    assert!(refusals("on 7000 config set dir data")[0].message.contains("`dir` is not allowed"));
}
