//! Checks the log files that a session keeps against those of its replay.

use std::ops::ControlFlow;

use sim_engine::NodeNo;
use sim_runner::{LiveSession, Options, Record, RecordEvent, Sink};

const CLUSTER: &str = r#"
    cluster = { masters = 3, replicas-per-master = 1, formed = true }
    script.steps = ["wait until cluster ok"]
"#;

#[derive(Default)]
struct PrintedLog(String);

impl Sink for PrintedLog {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if let RecordEvent::Output(_, _, text) = &record.what {
            self.0.push_str(text);
        }
        ControlFlow::Continue(())
    }
}

#[test]
fn a_kept_log_equals_the_log_of_a_replay() {
    let load = |text: &str| sim_scenario::load("session", text.as_bytes(), &[]);
    let file = sim_scenario::parse("session", CLUSTER.as_bytes(), &[]).unwrap();
    let mut session = LiveSession::begin(&file, &load).unwrap();
    for step in ["kill 7000", "wait 30s", "start 7000", "wait 5s"] {
        session.step(step).unwrap();
    }
    for node in [0, 3] {
        let plan = session.replay_plan(Some(&format!("cat 700{node}/redis.log"))).unwrap();
        let mut printed = PrintedLog::default();
        sim_runner::run(&plan, &Options::default(), &mut printed);
        assert_eq!(session.log_file(NodeNo(node)), Some(printed.0));
    }
}

#[test]
fn a_log_that_is_no_longer_kept_is_refused_with_the_reason() {
    let cluster = format!("{CLUSTER}config.loglevel = 'debug'");
    let load = |text: &str| sim_scenario::load("session", text.as_bytes(), &[]);
    let file = sim_scenario::parse("session", cluster.as_bytes(), &[]).unwrap();
    let mut session = LiveSession::begin(&file, &load).unwrap();
    while session.log_file(NodeNo(0)).is_some() {
        session.step("wait 1m").unwrap();
    }
    let error = session.step("docker logs 7002 | grep Ready").unwrap_err();
    assert!(error.message.starts_with("the logs have exceeded the 8 MB"), "{error}");
}
