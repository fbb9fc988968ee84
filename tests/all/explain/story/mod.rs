//! Tests for `sim timeline` and `sim why`.

mod causality;
mod data_phases;
mod failed_syncs;
mod partitions;
mod questions;
mod versions;

use std::collections::BTreeMap;
use std::io::Write as _;
use std::ops::ControlFlow;
use std::process::Output;
use std::sync::atomic::{AtomicUsize, Ordering};

use rayon::prelude::*;

use sim_analysis::report::{TimelineReport, WhyReport};
use sim_analysis::trace::why::{self, Question};
use sim_analysis::trace::{CausalGraph, EventKind, RecordingOptions, Timeline, Trace};
use sim_core::{Span, Wall};
use sim_engine::WriteLoss;
use sim_node::Notice;
use sim_runner::report::Width;
use sim_runner::{LiveLogs, Options, Record, RecordEvent, Silence, Sink};
use sim_scenario::plan::Plan;

use crate::common;
use crate::support::process::sim_command;
use crate::support::size::{extended, sample, scaled};

fn sim(args: &[&str]) -> Output {
    sim_command().args(args).output().unwrap()
}

fn scenario(name: &str) -> Plan {
    common::load(&format!("scenarios/{name}.toml"), &[])
}

/// Captures the output of `print` with colours stripped.
fn plain(print: impl FnOnce(&mut dyn std::io::Write) -> std::io::Result<()>) -> String {
    let mut out = anstream::StripStream::new(Vec::new());
    print(&mut out).unwrap();
    out.flush().unwrap();
    String::from_utf8(out.into_inner()).unwrap()
}

fn timeline(name: &str) -> String {
    let plan = scenario(name);
    let trace = Trace::of(&plan, &Options::default(), &mut Silence);
    let timeline = Timeline::of(&trace);
    let report = TimelineReport { trace: &trace, timeline: &timeline, from: None, to: None };
    plain(|out| report.text(out))
}

fn answer(name: &str, question: &str) -> String {
    let plan = scenario(name);
    let parsed = Question::parse(question, &plan).unwrap();
    let judged = matches!(parsed, Question::Violation(_));
    let options = Options { judged, ..Options::default() };
    let trace = Trace::with_options(&plan, &options, &parsed.recording_options(), &mut Silence);
    match why::answer(&trace, &parsed, None) {
        Ok(answer) => plain(|out| WhyReport { question, answer: &answer }.text(out)),
        Err(none) => panic!("{question}: {} {}", none.message, none.hint),
    }
}

fn assert_snapshot(name: &str, text: &str) {
    let mut settings = insta::Settings::clone_current();
    settings.set_snapshot_path("../../../../snapshots/timeline");
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    settings.bind(|| insta::assert_snapshot!(name, text));
}

#[test]
fn timelines_match_snapshots() {
    for name in
        sample(1, ["master_dies", "partition", "two_masters_die", "manual_failover", "reshard"])
    {
        assert_snapshot(name, &timeline(name));
    }
}

#[test]
fn answers_match_snapshots() {
    let asked = [
        ("master_dies", "7001 sees 7000 fail"),
        ("master_dies", "7005 state fail"),
        ("master_dies", "7003 sees 7003 master"),
        ("master_dies", "not cluster ok"),
        ("master_dies", "7000 sees 7000 replica"),
        ("partition", "7000 state fail"),
        ("partition", "7000 refused get hello"),
        ("replica_too_old", "not 7003 sees 7003 master"),
        ("half_the_masters_gone", "not 7004 sees 7004 master"),
        ("minority_with_clients", "lost {b}:0:4"),
        ("master_dies", "not 7003 sees 7003 master"),
        ("reshard", "slot 0 owner 7003"),
        ("master_dies", "7003 info role = master"),
        ("found/empty_replica_takes_over", "broken replicated-writes-survive"),
    ];
    let all = asked.map(|(name, question)| {
        format!("$ sim why scenarios/{name}.toml \"{question}\"\n{}", answer(name, question))
    });
    assert_snapshot("why", &all.join("\n"));
}

#[test]
#[ignore = "slow"]
fn recording_events_preserves_the_fingerprint() {
    for name in sample(1, ["master_dies", "minority_with_clients", "add_node"]) {
        let plan = scenario(name);
        let alone = sim_runner::run(&plan, &Options::default(), &mut Silence).summary;
        let attention = Question::parse("cluster ok", &plan).unwrap().recording_options();
        let attention = RecordingOptions { records_rejections: true, ..attention };
        let trace = Trace::with_options(&plan, &Options::default(), &attention, &mut Silence);
        assert_eq!(trace.summary.fingerprint, alone.fingerprint, "{name}");
    }
}

/// Loads the bundled scenarios in these directories, except for the long-running
/// `antirez_partitions`.
fn shipped(dirs: &[&str]) -> Vec<(String, Plan)> {
    let mut names = Vec::new();
    for folder in dirs {
        let files = std::fs::read_dir(common::path("scenarios").join(folder)).unwrap();
        let files = files.map(|file| file.unwrap().file_name().into_string().unwrap());
        let files = files.filter_map(|file| Some(file.strip_suffix(".toml")?.to_owned()));
        names.extend(files.map(|file| format!("{folder}{file}")));
    }
    names.retain(|name| name != "antirez_partitions");
    names.sort();
    names.into_iter().map(|name| (name.clone(), scenario(&name))).collect()
}

#[test]
#[ignore = "slow"]
fn every_key_event_traces_back_to_a_step() {
    let explained = explain_all(&[""], 1);
    assert!(explained > scaled(10, 500), "{explained}");
}

#[test]
#[ignore = "slow"]
fn every_key_event_traces_back_to_a_step_in_other_scenarios() {
    let explained = explain_all(&["found/", "redis-suite/"], extended(4, 1));
    assert!(explained > extended(125, 500), "{explained}");
}

/// Asserts that every FAIL, promotion, outage and lost write has a complete causal chain. Returns
/// the number of events checked.
fn explain_all(dirs: &[&str], stride: usize) -> usize {
    let explained = AtomicUsize::new(0);
    let scenarios = sample(3, shipped(dirs).into_iter().step_by(stride));
    let gaps = scenarios.into_par_iter().flat_map_iter(|(name, plan)| {
        let attention =
            RecordingOptions { records_rejections: true, ..RecordingOptions::default() };
        let trace = Trace::with_options(&plan, &Options::default(), &attention, &mut Silence);
        let graph = CausalGraph::of(&trace);
        let mut gaps = Vec::new();
        for (at, event) in
            trace.events.iter().enumerate().filter(|(_, event)| !event.is_loaded_state)
        {
            let needs_cause = match &event.kind {
                EventKind::Notice(_, Notice::Fail { .. } | Notice::Promoted { .. }) => true,
                EventKind::Notice(_, Notice::State { ok: false, .. }) => true,
                EventKind::CommandRejected(_, _, error) => error.starts_with("CLUSTERDOWN"),
                _ => false,
            };
            if needs_cause {
                let gap = graph.find_gap(&trace, at).map(|gap| &trace.events[gap]);
                gaps.extend(gap.map(|gap| format!("{name}: {event:?}\n    because of {gap:?}")));
                explained.fetch_add(1, Ordering::Relaxed);
            }
        }
        // Writes lost in the same event share a cause, so check only one per event.
        let losses = trace.workloads.iter().flat_map(|clients| &clients.losses);
        let losses: BTreeMap<usize, &WriteLoss> = losses.map(|loss| (loss.event, loss)).collect();
        for loss in losses.into_values() {
            let asked = Question::LostWrite(Some(loss.key.clone()));
            let answer = why::answer(&trace, &asked, None).unwrap();
            let is_explained = answer.chain.len() > 1;
            gaps.extend((!is_explained).then(|| format!("{name}: {loss:?}: {answer:?}")));
            explained.fetch_add(1, Ordering::Relaxed);
        }
        gaps
    });
    let gaps: Vec<String> = gaps.collect();
    assert!(gaps.is_empty(), "{} gaps\n{}", gaps.len(), gaps.join("\n"));
    explained.into_inner()
}

/// Collects log lines with the node's index and its local wall-clock time.
#[derive(Default)]
struct Logged(Vec<(u32, Wall, String)>);

impl Sink for Logged {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if let RecordEvent::Log { line, .. } = &record.what {
            self.0.push((line.node.0, line.wall, line.text.clone()));
        }
        ControlFlow::Continue(())
    }
}

#[test]
fn event_times_match_the_logs() {
    let mut compared = 0;
    for name in ["master_dies", "partition", "two_masters_die"] {
        let plan = scenario(name);
        let mut logged = Logged::default();
        let options = Options { live_logs: LiveLogs::All, ..Options::default() };
        let trace = Trace::of(&plan, &options, &mut logged);
        let compare = |words: &[&str], is_match: &dyn Fn(&Notice) -> bool| {
            let lines =
                logged.0.iter().filter(|(.., text)| words.iter().any(|it| text.contains(it)));
            let lines: Vec<(u32, u64)> = lines.map(|(node, at, _)| (*node, at.0 / 1_000)).collect();
            let events =
                trace.events.iter().filter(|event| !event.is_loaded_state).filter_map(|event| {
                    let at = plan.header.start + Span(event.at.0);
                    match &event.kind {
                        EventKind::Notice(node, notice) if is_match(notice) => {
                            Some((node.0, at.0 / 1_000))
                        }
                        _ => None,
                    }
                });
            let events: Vec<(u32, u64)> = events.collect();
            // The startup of a preformed cluster appears in the logs but not in the timeline.
            let first = events.first().map_or(0, |event| event.1);
            let lines: Vec<(u32, u64)> = lines.into_iter().filter(|line| line.1 >= first).collect();
            assert_eq!(events, lines, "{name}: {words:?}");
            events.len()
        };
        compared += compare(&["as failing (quorum reached)", "FAIL message received"], &|notice| {
            matches!(notice, Notice::Fail { .. })
        });
        compared += compare(&["Failover election won"], &|notice| {
            matches!(notice, Notice::Promoted { .. })
        });
        compared += compare(&["Cluster state changed: fail"], &|notice| {
            matches!(notice, Notice::State { ok: false, .. })
        });
    }
    assert!(compared > 40, "{compared}");
}

#[test]
fn unanswerable_questions_get_a_hint() {
    let file = common::path("scenarios/master_dies.toml");
    let file = file.to_str().unwrap();
    let cases: [(&[&str], &str); 8] = [
        (&["timeline", file, "--since", "+1h"], "`--since +1h` is after the end of the run"),
        (&["timeline", file, "--since", "soon"], "`--since soon`"),
        (&["why", file, "7001 sees 7009 fail"], "unknown node `7009`"),
        (&["why", file, "7001 sees 7002 fail"], "you can ask about: `7001 sees 7000 fail`"),
        (
            &["why", file, "7001 sees 7000 fail", "--at", "+1h"],
            "`--at +1h` is after the end of the run",
        ),
        (&["why", file, "7001 sees 7000 fail", "--at", "+1s"], "it becomes true at +2.6"),
        (&["why", file, "lost foo"], "no write to `foo` was lost"),
        (&["why", file, "broken best-replica-wins"], "`best-replica-wins` was not violated"),
    ];
    for (args, expected) in sample(1, cases) {
        let output = sim(args);
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{stderr}");
        assert!(stderr.contains(expected) && stderr.contains("hint"), "{expected}: {stderr}");
    }
    if cfg!(target_os = "linux") {
        let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
        let mut command = sim_command();
        let output = command.args(["why", file, "7001 state fail"]).stdout(full).output().unwrap();
        assert_eq!(output.status.code(), Some(2));
    }
}

#[test]
fn partial_timeline_keeps_its_origin() {
    let file = common::path("scenarios/master_dies.toml");
    let args = ["timeline", file.to_str().unwrap(), "--since", "+50s", "--format", "json"];
    let text = String::from_utf8(sim(&args).stdout).unwrap();
    let lines: Vec<serde_json::Value> =
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(
        (&lines[0]["type"], &lines[1]["text"]),
        (&"timeline".into(), &"7000 restarts".into())
    );
    let since = lines[1]["at_us"].as_u64().unwrap() - lines[0]["zero_us"].as_u64().unwrap();
    assert!(since > 50_000_000, "{text}");
}

#[test]
fn timeline_fits_the_terminal_width() {
    for name in sample(1, ["master_dies", "two_masters_die", "partition", "zone_failure"]) {
        let plan = scenario(name);
        let trace = Trace::of(&plan, &Options::default(), &mut Silence);
        let timeline = Timeline::of(&trace);
        let report = TimelineReport { trace: &trace, timeline: &timeline, from: None, to: None };
        for columns in [60, 80, 100] {
            let text = plain(|out| report.write_wrapped(Width::of_terminal(columns), out));
            let longest = text.lines().max_by_key(|line| line.chars().count()).unwrap();
            assert!(longest.chars().count() <= columns, "{name}, {columns}: {longest}");
            let head = text
                .lines()
                .find(|line| line.starts_with("    ") && line.ends_with(" slots"))
                .unwrap();
            let served = head.rfind("slots").unwrap();
            let shares = text.lines().filter_map(|line| line.get(served..served + 4));
            assert!(shares.filter(|share| share.ends_with('%')).count() > 5, "{text}");
        }
    }
}

#[test]
fn lost_writes_are_explained_when_an_expectation_ends_the_run() {
    let text = format!(
        "{}[[workload]]\nname = 'shop'\nstarted = true\n[script]\n\
         steps = ['wait 1s', 'kill 7000 for 100ms', 'wait 3s', 'expect workload shop lost = 0']",
        common::three_masters(1_000, "")
    );
    let plan = sim_scenario::load("test", text.as_bytes(), &[]).unwrap();
    let trace = Trace::of(&plan, &Options::default(), &mut Silence);
    assert!(trace.summary.failure.is_some());
    assert!(why::answer(&trace, &why::Question::LostWrite(None), None).is_ok());
}
