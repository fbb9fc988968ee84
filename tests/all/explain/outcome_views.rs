//! Checks that `sim page` and `sim watch` report the same outcome as `sim timeline`.

use std::path::PathBuf;

use serde_json::{Value, json};

use crate::support::process::sim_command;
use crate::support::size::sample;

/// A scenario file with three masters and their replicas.
struct Scenario(String);

impl Scenario {
    fn new(name: &str, config: &str, steps: &[&str]) -> Scenario {
        let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("views-{name}.toml"));
        let text = format!(
            "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
             config = {{ {config} }}\nscript.steps = {steps:?}"
        );
        std::fs::write(&path, text).unwrap();
        Scenario(path.to_str().unwrap().to_owned())
    }

    fn output(&self, command: &str, options: &[&str]) -> String {
        let mut sim = sim_command();
        let output = sim.args([command, &self.0]).args(options).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    fn page(&self, options: &[&str]) -> Value {
        let file = format!("{}.html", self.0);
        self.output("page", &[&["-o", &file], options].concat());
        let html = std::fs::read_to_string(file).unwrap();
        let (_, data) = html.split_once(r#"<script type="application/json">"#).unwrap();
        serde_json::from_str(data.split_once("</script>").unwrap().0).unwrap()
    }

    /// Compares the outcomes, and asserts that both views show `texts` after `seconds`.
    #[track_caller]
    fn assert_views_agree(&self, seconds: u64, texts: &[&str]) {
        let timeline = unwrapped(&self.output("timeline", &[]));
        let (heading, _) = timeline.split_once(" Seconds since").unwrap();
        let json = self.output("timeline", &["--format", "json"]);
        let json: Value = serde_json::from_str(json.lines().next().unwrap()).unwrap();
        let clients = &json["service"]["clients"];

        let page = self.page(&[]);
        let outcome = &page["outcome"];
        assert!(heading.starts_with(outcome["summary"].as_str().unwrap()), "{heading}");
        let details = outcome["details"].as_array().unwrap().iter().filter_map(Value::as_str);
        let full = unwrapped(&self.output("timeline", &["--full"]));
        assert!(full.contains(&(Vec::from_iter(details).join(" - ") + " Seconds since")), "{full}");
        assert_eq!(outcome["downtime_us"], clients["downtime_us"]);

        // The outages that the page draws add up to the same figure.
        let changes = events(&page, "service");
        let time = |event: &Value| event["at"].as_u64().unwrap();
        let mut drawn = 0;
        let mut end = clients["to_us"].as_u64().unwrap();
        for change in changes.iter().rev() {
            if change["has_outage"] == true {
                drawn += end - time(change);
            }
            end = time(change);
        }
        assert_eq!(clients["downtime_us"], drawn);

        let frames = unwrapped(&self.output("watch", &["--at", &format!("{seconds}s,end")]));
        let (during, last) = frames.split_once("░ no answer").unwrap();
        assert!(last.contains(heading), "{last}");

        let now = page["zero"].as_u64().unwrap() + seconds * 1_000_000;
        let shown = changes.iter().rfind(|change| time(change) <= now).unwrap().to_string();
        for text in texts {
            assert!(during.contains(text), "{text}: {during}");
            assert!(shown.contains(text), "{text}: {shown}");
        }
    }
}

fn unwrapped(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

fn events<'a>(page: &'a Value, kind: &str) -> Vec<&'a Value> {
    page["events"].as_array().unwrap().iter().filter(|event| event["is"] == kind).collect()
}

const SHORT_TIMEOUT: &str = "cluster-node-timeout = 2000";

#[test]
#[ignore = "slow"]
fn paused_master_is_down() {
    Scenario::new("pause", "", &["wait 3s", "pause 7000 for 10s", "wait 12s"])
        .assert_views_agree(5, &["Slots 0-5460 are not served."]);
}

#[test]
#[ignore = "slow"]
fn sleeping_master_is_down() {
    Scenario::new("sleep", "", &["wait 3s", "send on 7000 debug sleep 10", "wait 12s"])
        .assert_views_agree(5, &["Slots 0-5460 are not served.", "7000 was blocked in a command"]);
}

#[test]
#[ignore = "slow"]
fn stalled_manual_failover_holds_writes() {
    let hold = "hold REPLICATION 7000 -> 7003 for 12s";
    let steps = ["wait 3s", hold, "set b 1", "failover 7003", "wait 13s"];
    Scenario::new("held", "", &steps)
        .assert_views_agree(7, &["Writes to slots 0-5460 are held.", "for a manual failover"]);
}

#[test]
#[ignore = "slow"]
fn lone_master_refuses_writes() {
    let config = format!("{SHORT_TIMEOUT}, min-replicas-to-write = 1");
    let texts = ["Writes to slots 0-5460 are refused.", "because of min-replicas-to-write"];
    Scenario::new("refused", &config, &["wait 3s", "kill 7000", "wait 10s"])
        .assert_views_agree(8, &texts);
}

#[test]
#[ignore = "slow"]
fn long_partition_has_sides_and_doomed_writes() {
    let steps = ["wait 3s", "partition 7000 | rest", "wait 2m", "heal", "wait 10s"];
    let texts = [
        "On the side of 7000, slots 5461-16383 are not served.",
        "On the side of 7001 and 4 others, slots 0-5460 are not served.",
    ];
    let scenario = Scenario::new("partition", "", &steps);
    scenario.assert_views_agree(5, &texts);

    // Only the later promotion dooms these writes, and a page describes a moment without hindsight.
    let doomed =
        "Writes doomed (slots 0-5460): any that 7000 accepts never reach its successor 7003.";
    assert!(unwrapped(&scenario.output("watch", &["--at", "5s"])).contains(doomed));
    assert!(!scenario.page(&[])["events"].to_string().contains(doomed));
}

#[test]
#[ignore = "slow"]
fn only_a_requested_election_is_manual() {
    let elections = |name: &str, steps: &[&str]| -> Vec<Value> {
        let page = Scenario::new(name, SHORT_TIMEOUT, steps).page(&["--as", "valkey-9.1"]);
        events(&page, "candidate").iter().map(|it| json!([it["manual"], it["delay"]])).collect()
    };
    let automatic = ["set b 1", "wait 1s", "kill 7000", "wait 5s"];
    assert_eq!(elections("automatic", &automatic), [json!([false, 0])]);
    assert_eq!(elections("manual", &["wait 1s", "failover 7003", "wait 1s"]), [json!([true, 0])]);

    let expired = ["set b 1", "hold MFSTART 7003 -> 7000", "failover 7003", "wait 6s"];
    assert_eq!(elections("expired", &[expired, automatic].concat()), [json!([false, 0])]);
}

#[test]
fn master_without_slots_counts_itself_only_in_older_versions() {
    let steps = ["wait 1s", "redis-cli -p 7000 cluster flushslots", "wait 1ms"];
    let scenario = Scenario::new("quorum", "", &steps);
    for (version, counts_itself) in [("6.2", true), ("valkey-9.1", false)] {
        let page = scenario.page(&["--as", version]);
        let last = events(&page, "quorum").into_iter().rfind(|event| event["node"] == 0).unwrap();
        let expected = json!({ "masters": 2, "needed": 2, "counts_itself": counts_itself });
        assert_eq!(last["quorum"], expected, "{version}");
    }
}

fn headlines(page: &Value) -> Vec<&str> {
    let steps = page["narration"]["steps"].as_array().unwrap();
    steps.iter().map(|step| step["what"].as_str().unwrap()).collect()
}

#[test]
#[ignore = "slow"]
fn the_page_describes_events_in_the_words_of_the_timeline() {
    let steps = ["kill 7000", "wait 30s", "start 7000", "wait 5s", "failover 7000", "wait 5s"];
    let scenario = Scenario::new("words", "", &steps);
    let page = scenario.page(&[]);
    let headlines: Vec<_> =
        headlines(&page).iter().map(|text| text.trim_end_matches('.')).collect();

    // The other rows group nodes differently.
    let kinds = ["gone", "back", "typed", "waits", "asks", "takes-over", "follows", "yields"];
    let json = scenario.output("timeline", &["--format", "json"]);
    let rows: Vec<Value> = json.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    for kind in kinds {
        let row = rows.iter().find(|row| row["what"] == kind).expect(kind);
        assert!(headlines.contains(&row["text"].as_str().unwrap()), "{row}: {headlines:?}");
    }
}

#[test]
fn captions_use_the_node_timeout_in_effect() {
    let steps = ["on all config set cluster-node-timeout 1000", "wait 1s", "kill 7000", "wait 5s"];
    let narration = Scenario::new("timeout", "", &steps).page(&[])["narration"].to_string();
    assert!(narration.contains("no reply for 1 s") && !narration.contains(" 15 s"), "{narration}");
}

#[test]
fn an_earlier_outage_is_not_counted_as_ongoing() {
    let config = "cluster-node-timeout = 2000";
    let steps = ["kill 7000", "wait 10s", "kill 7003", "wait 1s"];
    let twice = unwrapped(&Scenario::new("twice", config, &steps).output("timeline", &["--full"]));
    assert!(twice.contains(" s in total (the last 1 s at the end of the run)"), "{twice}");

    let once =
        Scenario::new("once", config, &["kill 7000", "wait 1s"]).output("timeline", &["--full"]);
    assert!(once.contains("slots 0-5460 for 1 s (until the end of the run)"), "{once}");
}

#[test]
fn a_caption_claims_no_more_than_the_run_shows() {
    let mixed = "on 7000 config set cluster-node-timeout 9000, kill 7001";
    for (steps, options, present, absent) in sample(
        1,
        [
            ("kill 7001", &["--nodes", "7000"][..], "7001 is down. All", "No running node has"),
            ("pause 7003, wait 100ms, kill 7003", &[], "7003 is killed.", "7003 is paused."),
            ("isolate 7000, wait 5s, isolate 7004", &[], "7004 | ", "7005. No node has noticed"),
            ("kill 7000, wait 100ms, restart 7004", &[], "wait 2 s", "wait 0"),
            (mixed, &[], "unanswered for its node timeout", "unanswered for 9 s"),
        ],
    ) {
        let steps: Vec<_> = steps.split(", ").chain(["wait 6s"]).collect();
        let page = Scenario::new("claims", "cluster-node-timeout = 2000", &steps).page(options);
        let narration = page["narration"].to_string();
        assert!(
            narration.contains(present) && !narration.contains(absent),
            "{steps:?}: {narration}"
        );
    }
}

#[test]
fn only_a_partition_has_sides_that_flag_each_other() {
    for (fault, has_sides) in [("isolate 7000", true), ("cut 7000 <-> 7001", false)] {
        let scenario =
            Scenario::new("sides-flag", "cluster-node-timeout = 500", &[fault, "wait 3s"]);
        let timeline = unwrapped(&scenario.output("timeline", &[]));
        assert_eq!(timeline.contains("each side flags"), has_sides, "{timeline}");
    }
}
