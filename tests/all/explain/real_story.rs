//! Tests for timelines and pages of real servers, from hand-built traces.

use std::fmt::Write as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::sync::Arc;

use redis_cluster_sim::internal::{PageRun, html};
use serde_json::{Value, json};
use sim_analysis::report::TimelineReport;
use sim_analysis::trace::{ObservedTrace, Timeline, Trace};
use sim_core::{Span, Time, Wall};
use sim_engine::{Fault, NodeNo, Stats};
use sim_node::{Access, PauseReason, UnavailableCause};
use sim_runner::{Ending, Job, Record, RecordEvent, Summary};
use sim_scenario::listing::NodeLine;
use sim_scenario::plan::Plan;
use sim_servers::virtual_time::{NodeSnapshot, ObservedService, ServerTrace, ServerTraceEvent};

use crate::common;

const SLOTS: [&str; 3] = ["0-5460", "5461-10922", "10923-16383"];

fn id(node: u32) -> String {
    (node + 1).to_string().repeat(40)
}

/// The trace of a cluster of three masters, 7000 to 7002, and their replicas.
struct Run {
    plan: Plan,
    trace: ServerTrace,
    script: Vec<Record>,
    now: Time,
}

impl Run {
    fn new(overrides: &[&str]) -> Run {
        let plan = common::load("scenarios/master_dies.toml", overrides);
        let mut run =
            Run { plan, trace: ServerTrace::default(), script: Vec::new(), now: Time::ZERO };
        for node in 0..6 {
            run.add(ServerTraceEvent::Fault(Fault::Start(NodeNo(node)))).view(node, "ok", &[]);
        }
        run.add(ServerTraceEvent::Step(0)).wait(1_000);
        run
    }

    fn add(&mut self, event: ServerTraceEvent) -> &mut Run {
        self.trace.events.push((self.now, event));
        self
    }

    fn wait(&mut self, millis: u64) -> &mut Run {
        self.now += Span::millis(millis);
        self
    }

    fn kill(&mut self, node: u32) -> &mut Run {
        self.add(ServerTraceEvent::Fault(Fault::Kill(NodeNo(node))))
    }

    /// Adds a log line, in which `@N` stands for the ID of node N.
    fn log(&mut self, node: u32, message: &str) -> &mut Run {
        let message = (0..6).fold(message.to_owned(), |it, n| it.replace(&format!("@{n}"), &id(n)));
        let line = format!("42:M 27 May 2021 08:00:00.000 * {message}");
        self.add(ServerTraceEvent::Log(NodeNo(node), line))
    }

    /// Adds a snapshot. Each change replaces a node's flags, config epoch and slots.
    fn view(&mut self, node: u32, state: &str, changes: &[(u32, &str, u32, &str)]) -> &mut Run {
        let mut nodes = String::new();
        for peer in 0..6 {
            let initial = match SLOTS.get(peer as usize) {
                Some(slots) => (peer, "master", peer + 1, *slots),
                None => (peer, "slave", peer - 2, ""),
            };
            let change = changes.iter().find(|change| change.0 == peer);
            let (_, flags, epoch, slots) = *change.unwrap_or(&initial);
            let master = if flags.starts_with("slave") { id((peer + 3) % 6) } else { "-".into() };
            let myself = if peer == node { "myself," } else { "" };
            let start = format!("{} 127.0.0.1:700{peer}@1700{peer} {myself}{flags}", id(peer));
            writeln!(nodes, "{start} {master} 0 0 {epoch} connected {slots}").unwrap();
        }
        let lines = nodes.lines().map(|line| NodeLine::parse(line).unwrap()).collect();
        let snapshot = NodeSnapshot { info: format!("cluster_state:{state}\r\n"), nodes, lines };
        self.add(ServerTraceEvent::Snapshot(NodeNo(node), Arc::new(snapshot)))
    }

    /// Runs redis-cli with a command for a node.
    fn command(&mut self, node: u32, command: &str) -> &mut Run {
        let record = |at, what| Record { at, wall: Wall::default(), what };
        let text = format!("redis-cli -p 700{node} {command}");
        self.script.push(record(self.now, RecordEvent::Command(text)));
        let args = command.split(' ').map(|word| word.as_bytes().to_vec()).collect();
        self.add(ServerTraceEvent::Command(NodeNo(node), Arc::new(args))).wait(1);
        self.script.push(record(self.now, RecordEvent::Exited(Job::Foreground, 0)));
        self
    }

    fn story(&self) -> Trace<'_> {
        let mut trace = ObservedTrace::new(&self.plan, self.script.clone());
        self.trace.add_to(&self.plan, &mut trace);
        let servers = "Valkey 9.1.2 (my-build)".to_owned();
        let summary = Summary {
            ending: Ending::Done,
            failure: None,
            stats: Stats::default(),
            fingerprint: 1,
        };
        trace.finish(servers, summary, Time::ZERO, self.now)
    }

    fn rows(&self) -> Vec<String> {
        Timeline::of(&self.story()).rows.into_iter().map(|line| line.text).collect()
    }

    fn report(&self, print: impl Fn(&TimelineReport<'_>, &mut Vec<u8>)) -> String {
        let (trace, mut out) = (self.story(), Vec::new());
        let timeline = Timeline::of(&trace);
        print(
            &TimelineReport { trace: &trace, timeline: &timeline, from: None, to: None },
            &mut out,
        );
        String::from_utf8(out).unwrap()
    }

    fn json(&self) -> Vec<Value> {
        let text = self.report(|report, out| report.json(out).unwrap());
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    fn page(&self) -> Value {
        let (trace, mut out) = (self.story(), Vec::new());
        let timeline = &Timeline::of(&trace);
        html(
            &[PageRun { name: "", trace: &trace, timeline, logs: &[], node_filter: &[] }],
            &mut out,
        )
        .unwrap();
        let text = String::from_utf8(out).unwrap();
        let (_, data) = text.split_once("<script type=\"application/json\">").unwrap();
        serde_json::from_str(data.split_once("</script>").unwrap().0).unwrap()
    }

    fn page_event(&self, kind: &str) -> Value {
        let page = self.page();
        page["events"].as_array().unwrap().iter().find(|it| it["is"] == kind).unwrap().clone()
    }
}

const FAILED: (u32, &str, u32, &str) = (0, "master,fail", 1, SLOTS[0]);
const REPLACED: [(u32, &str, u32, &str); 2] =
    [(0, "master,fail", 1, ""), (3, "master", 7, SLOTS[0])];

/// Returns a failover in which the servers log `name` after each node ID, or log nothing.
fn failover(name: Option<&str>) -> Run {
    let mut run = Run::new(&[]);
    let log = |run: &mut Run, node, message: &str| {
        if let Some(name) = name {
            run.log(node, &message.replace('~', name));
        }
    };
    run.kill(0).wait(2_000).view(1, "ok", &[(0, "master,fail?", 1, SLOTS[0])]).wait(100);
    log(&mut run, 1, "Marking node @0~ as failing (quorum reached).");
    run.view(1, "fail", &[FAILED]);
    for node in [2, 3] {
        log(&mut run, node, "FAIL message received from @1~ about @0~");
        run.view(node, "fail", &[FAILED]);
    }
    log(&mut run, 3, "Start of election delayed for 600 milliseconds (rank #0, offset 14).");
    log(run.wait(600), 3, "Starting a failover election for epoch 7.");
    log(&mut run, 1, "Failover auth granted to @3~ for epoch 7");
    log(&mut run, 2, "Failover auth granted to @3~ for epoch 7");
    log(&mut run, 3, "Failover election won: I'm the new master.");
    run.view(3, "ok", &REPLACED).view(1, "ok", &REPLACED).view(2, "ok", &REPLACED).wait(1_000);
    run
}

#[test]
fn failover_has_the_same_rows_in_every_log_format() {
    let expected = [
        "7000 is killed (master of 0-5460)",
        "7001 flags 7000 as PFAIL",
        "7001 marks 7000 as FAIL; 7001 refuses clients",
        "7002 and 7003 also mark 7000 as FAIL and refuse clients",
        "7003 schedules an election in 600 ms, rank 0",
        "7003 requests votes in epoch 7",
        "7001 and 7002 vote for 7003: 2 votes, 2 needed",
        "7003 is promoted to master of 0-5460 in epoch 7",
        "7001 and 7002 serve clients again",
    ];
    for name in ["", " ()", " (127.0.0.1:7000)"] {
        assert_eq!(failover(Some(name)).rows(), expected, "{name}");
    }
    let outages = &failover(Some("")).json()[0]["not_served"];
    assert_eq!(outages[0], json!({"slots": [[0, 5460]], "for_us": 2_700_000, "lasts": false}));
    assert_eq!(outages[1], json!({"slots": [[5461, 16383]], "for_us": 600_000, "lasts": false}));
}

#[test]
fn unlogged_elections_are_not_invented() {
    let run = failover(None);
    let rows = run.json();
    let kinds: Vec<&Value> = rows[1..].iter().map(|row| &row["what"]).collect();
    assert_eq!(
        kinds,
        ["gone", "suspects", "marks-failed", "hears-of-failure", "takes-over", "serves"]
    );
    assert_eq!(run.page_event("promoted")["unexplained"], true);
    assert_eq!(run.page_event("fail")["needed"], 0);
    assert_eq!(failover(Some("")).page_event("promoted")["voters"], json!([1, 2]));
}

#[test]
fn every_format_names_the_server_and_has_no_causes() {
    let run = failover(Some(""));
    let servers = "Valkey 9.1.2 (my-build)";
    let text = run.report(|report, out| report.text(out).unwrap());
    assert!(text.contains("Seed 1") && text.contains(&format!("Run on {servers}")), "{text}");
    let svg = run.report(|report, out| report.svg(out).unwrap());
    assert!(svg.contains(&format!("{servers}, seed 1")));
    let (json, page) = (run.json(), run.page());
    assert_eq!([&json[0]["servers"], &page["servers"]], [servers, servers]);
    assert_eq!(page["real"], true);
    assert!(json[1..].iter().all(|row| row.get("because") == Some(&Value::Null)));
}

#[test]
fn state_fail_has_a_reason_only_if_the_snapshot_shows_one() {
    let suspected = [(1, "master,fail?", 2, SLOTS[1]), (2, "master,fail?", 3, SLOTS[2])];
    let cases: [(&[_], &str); 3] = [
        (&suspected, "7000 refuses clients: it reaches 1 of 3 masters"),
        (&[(1, "master", 2, "5461-10920")], "7000 refuses clients: it knows no owner for 2 slots"),
        (&[], "7000 refuses clients"),
    ];
    for (changes, expected) in cases {
        let mut run = Run::new(&[]);
        run.kill(5).view(0, "fail", changes);
        assert_eq!(run.rows().last().unwrap(), expected);
        assert_eq!(run.page_event("state")["cause"].is_null(), changes.is_empty());
    }
}

#[test]
fn vote_denials_are_read_in_both_wordings() {
    let cases = [
        (": reqEpoch (6) < curEpoch(7)", "the request is outdated (epoch 6)"),
        (" (): already voted for epoch 7", "it has already voted in this epoch"),
        (": it is a master node", "the candidate is a master"),
        (" () for epoch 7: it is a primary node", "the candidate is a master"),
        (" () for epoch 7: I don't know its primary", "the candidate has no master"),
        (": its master is up", "not marked the candidate's master as FAIL"),
        (" () for epoch 7: its primary is up", "not marked the candidate's master as FAIL"),
        (" : can't vote about this master before 1500 milliseconds", "must wait 1.5 s"),
        (" (): slot 9 epoch (8) > reqConfigEpoch (1)", "with a higher config epoch (8)"),
    ];
    let mut run = Run::new(&[]);
    run.kill(0);
    for (message, _) in cases {
        run.wait(2_000).log(1, &format!("Failover auth denied to @3{message}"));
    }
    run.wait(2_000).log(1, "Failover auth denied to @3: a reason from a patched server");
    let rows = run.rows();
    assert_eq!(rows.len(), cases.len() + 1);
    for (row, (_, reason)) in rows[1..].iter().zip(cases) {
        assert!(
            row.starts_with("7001 refuses to vote for 7003: ") && row.ends_with(reason),
            "{row}"
        );
    }
}

#[test]
fn repeated_log_lines_make_one_row() {
    let mut run = Run::new(&[]);
    run.kill(0).log(3, "Starting a failover election for epoch 7, node config epoch is 1");
    for reason in
        ["Failover attempt expired.", "Disconnected from primary for longer than allowed."]
    {
        let line = format!("Currently unable to failover: {reason}");
        run.wait(5_000).log(3, &line).wait(5_000).log(3, &line);
    }
    let expected =
        ["7003 loses the election: timed out", "7003 cannot fail over: its data is too old"];
    assert_eq!(run.rows()[2..], expected);
}

#[test]
fn takeover_is_a_promotion_but_reset_is_not() {
    let mut run = Run::new(&[]);
    run.command(3, "get foo").command(3, "cluster failover takeover");
    run.log(3, "Taking over the primary (user request from 'id=4').");
    run.view(3, "ok", &[(0, "master", 1, ""), REPLACED[1]]);
    run.command(4, "cluster reset").view(4, "fail", &[(4, "master", 2, "")]);
    let expected = [
        "redis-cli -p 7003 cluster failover takeover",
        "7003 takes over 0-5460 without an election, in epoch 7",
        "redis-cli -p 7004 cluster reset",
    ];
    assert_eq!(run.rows(), expected);
}

#[test]
fn command_is_shown_if_the_cluster_becomes_ready_while_it_runs() {
    let mut run = Run::new(&[]);
    run.plan.initial_cluster = None;
    let last_ready = run.trace.events.remove(5).1;
    run.command(3, "cluster failover");
    // The command reaches its node just after the last master has become ready.
    run.trace.events.insert(run.trace.events.len() - 1, (Time(run.now.0 - 600), last_ready));
    run.trace.events.last_mut().unwrap().0 = Time(run.now.0 - 300);
    assert_eq!(run.rows()[0], "redis-cli -p 7003 cluster failover");
}

#[test]
fn stale_snapshot_does_not_undo_a_logged_fail() {
    let (mut run, suspected) = (Run::new(&[]), [(0, "master,fail?", 1, SLOTS[0])]);
    run.kill(0).view(1, "ok", &suspected).log(1, "Marking node @0 as failing (quorum reached).");
    run.wait(1).view(1, "ok", &suspected).wait(20).view(1, "ok", &[FAILED]);
    run.wait(1_000).view(1, "ok", &[]);
    assert_eq!(run.rows()[2..], ["7001 marks 7000 as FAIL", "7001 clears FAIL for 7000"]);
}

#[test]
fn write_pause_takes_its_length_from_dry_runs_and_its_cause_from_the_log() {
    let tested = |access, blocks_writes| {
        ServerTraceEvent::ServiceChanged(
            NodeNo(0),
            ObservedService::Probed { access, blocks_writes },
        )
    };
    let mut run = Run::new(&[]);
    run.command(3, "cluster failover").log(0, "Manual failover requested by replica @3 ().");
    run.add(tested(Access::WritesPostponed(UnavailableCause::Pause(PauseReason::Unknown)), true));
    run.wait(5_000).log(0, "Manual failover timed out.");
    run.wait(5_000).add(tested(Access::Served, false)).wait(20_000);

    let heading = &run.json()[0];
    assert_eq!(
        heading["not_served"],
        json!([{"slots": [[0, 5460]], "for_us": 10_000_000, "lasts": false}])
    );
    assert_eq!(heading["service"]["clients"]["outages"][0]["cause"], "failover-pause");
}

#[test]
fn untested_server_is_not_reported_as_serving() {
    let mut run = Run::new(&[]);
    run.add(ServerTraceEvent::ServiceChanged(NodeNo(0), ObservedService::Unknown))
        .kill(3)
        .wait(1_000);
    let text = sim_analysis::trace::service_text::summary(&run.story().service.clients);
    assert_eq!(text, "The downtime is not known.");
}

#[test]
fn crash_shows_the_head_of_the_bug_report() {
    let mut run = Run::new(&[]);
    run.log(0, "Ready").log(0, "=== REDIS BUG REPORT START: Cut & paste starting from here ===");
    run.log(0, "=== ASSERTION FAILED ===").log(0, "==> cluster.c:7 'x' is not true");
    run.add(ServerTraceEvent::Log(NodeNo(0), "------ STACK TRACE ------".into())).log(0, "0x1234");
    run.add(ServerTraceEvent::Exit(NodeNo(0), ExitStatus::from_raw(6)));
    run.log(4, "Fatal error loading the DB");
    run.add(ServerTraceEvent::Exit(NodeNo(4), ExitStatus::from_raw(1 << 8)));
    let expected = [
        "7000 crashes (master of 0-5460)",
        "7000 ends with signal 6",
        "7004 exits with an error",
        "7004 ends with exit code 1",
    ];
    assert_eq!(run.rows(), expected);
    let text = run.report(|report, out| report.text(out).unwrap());
    let shown = ["Ready", "'x' is not true", "0x1234", "Fatal error"].map(|it| text.contains(it));
    assert_eq!(shown, [false, true, false, true], "{text}");
    let log = &run.json()[2]["log"];
    assert_eq!(log.as_array().unwrap().len(), 2);
    assert_eq!(run.page_event("observed")["log"], *log);
}
