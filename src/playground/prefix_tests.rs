//! Checks that what a session shows for a moment does not depend on when its script ends.
//!
//! Each session is built by `act` requests, and is run twice: with an end at a random moment, and
//! with a long wait appended. The comparison leaves out only what describes the run as a whole: its
//! outcome with the lanes of the time bar, its fingerprint and its end.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{EMPTY_SANDBOX, SANDBOX, handle_request};
use sim_core::{RngPurpose, RngStream, Seed};

const SECOND: u64 = 1_000_000;
const LONG_WAIT: u64 = 90 * SECOND;
const NODES: u32 = 6;
const SEND: &str = "redis-cli -c -p";

fn ask(request: &Value) -> Value {
    serde_json::from_slice(&handle_request(request.to_string().as_bytes())).unwrap()
}

fn time(value: &Value) -> u64 {
    value.as_u64().unwrap_or_else(|| panic!("{value} is not a time"))
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap_or_else(|| panic!("{value} is not a list"))
}

fn reshard(slots: u32) -> String {
    format!(
        "redis-cli --cluster reshard 127.0.0.1:7001 --cluster-from {{7000.id}} \
         --cluster-to {{7001.id}} --cluster-slots {slots} --cluster-yes"
    )
}

/// Returns the steps that build a cluster in the empty sandbox, and then add a node and remove it.
/// Each follows the previous one by this many seconds.
fn life_cycle() -> [(u64, &'static str); 4] {
    [
        (
            5,
            "redis-cli --cluster create 127.0.0.1:7000 127.0.0.1:7001 127.0.0.1:7002 --cluster-yes",
        ),
        (15, "redis-server 7003/redis.conf"),
        (5, "redis-cli --cluster add-node 127.0.0.1:7003 127.0.0.1:7000"),
        (25, "redis-cli --cluster del-node 127.0.0.1:7000 {7003.id}"),
    ]
}

/// A scenario that a user builds in the sandbox.
struct Session {
    text: String,
    /// The time of the last action, in microseconds since the start of the script.
    last_action: u64,
}

impl Session {
    fn new(settings: &[(&str, &str)]) -> Session {
        Session::starting_with(SANDBOX, settings)
    }

    fn starting_with(sandbox: &str, settings: &[(&str, &str)]) -> Session {
        let mut text = sandbox.to_owned();
        for (key, value) in settings {
            let reply = ask(&json!({ "ask": "set", "text": text, "key": key, "value": value }));
            text = reply["text"].as_str().unwrap_or_else(|| panic!("{reply}")).to_owned();
        }
        Session { text, last_action: 0 }
    }

    /// Adds a step `delay` microseconds after the last one.
    fn act(&mut self, delay: u64, step: &str) {
        self.last_action += delay;
        let (at, lasts) = (self.last_action, 3_600 * SECOND);
        let request =
            json!({ "ask": "act", "text": self.text, "at": at, "step": step, "lasts": lasts });
        let reply = ask(&request);
        self.text = reply["text"].as_str().unwrap_or_else(|| panic!("{step}: {reply}")).to_owned();
    }

    /// Runs the session with a final wait of `end` microseconds.
    fn run(&self, end: u64) -> Value {
        assert!(self.text.contains("wait 5m"), "the sandbox no longer ends with this wait");
        let text = self.text.replace("wait 5m", &format!("wait {end}us"));
        let reply = ask(&json!({ "ask": "run", "name": "session", "text": text }));
        let lasted = time(&reply["ended"]) - time(&reply["began"]);
        assert!(lasted >= end, "{} {}\n{text}", reply["mistakes"], reply["failure"]);
        reply
    }
}

/// Chooses the actions of a session.
struct RandomUser {
    rng: RngStream,
    /// The step that ends each fault in effect. The faults of a node are filed under its port.
    repairs: BTreeMap<String, String>,
    has_operation: bool,
    /// True if the user types into one redis-cli, instead of starting one for each command.
    is_interactive: bool,
}

impl RandomUser {
    fn session(seed: u64) -> Session {
        let rng = Seed(seed).stream(RngPurpose::TestCase, 0, 0);
        let mut user = RandomUser {
            rng,
            repairs: BTreeMap::new(),
            has_operation: seed % 2 == 1,
            is_interactive: seed % 7 == 6,
        };

        let seed_text = seed.to_string();
        // A step that has become impossible, such as the kill of a node that has exited, is skipped.
        let mut settings = vec![("seed", seed_text.as_str()), ("script.strict", "false")];
        if seed % 5 == 2 {
            settings.push(("data.size", user.pick(&["600mb", "2gb", "20gb"])));
        }
        if seed.is_multiple_of(3) {
            settings.push(("network.latency", "50us..150us"));
        }

        if seed % 10 == 4 {
            let mut session = Session::starting_with(EMPTY_SANDBOX, &settings);
            for (seconds, step) in &life_cycle()[..user.rng.below(5) as usize] {
                session.act(seconds * SECOND, step);
            }
            return session;
        }

        let mut session = Session::new(&settings);
        if user.is_interactive {
            session.act(SECOND, &format!("interactive: {SEND} 7000"));
        }
        for _ in 0..=user.rng.below(7) {
            let longest_ms = user.pick(&[500, 4_000, 12_000]);
            let delay = u64::from(1 + user.rng.below(longest_ms)) * 1_000;
            session.act(delay, &user.next_step());
        }
        session
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.below(choices.len() as u32) as usize]
    }

    fn next_step(&mut self) -> String {
        // Most actions concern the first shard, which has the key `b`, so that they interact.
        let any = 7000 + self.rng.below(NODES);
        let node = self.pick(&[7000, 7000, 7003, any]);
        match self.rng.below(10) {
            0..3 => {
                let value = self.rng.below(100);
                let write = format!("set b {value}");
                let command = self.pick(&[&write, &write, "set b 1 px 3000", "incr c", "get b"]);
                self.command(node, command)
            }
            3..5 if self.has_operation => self.operation(),
            5..7 if !self.repairs.is_empty() => {
                let index = self.rng.below(self.repairs.len() as u32) as usize;
                let key = self.repairs.keys().nth(index).unwrap().clone();
                self.repairs.remove(&key).unwrap()
            }
            _ => self.fault(node),
        }
    }

    fn command(&self, node: u32, command: &str) -> String {
        if self.is_interactive {
            format!("> {command}")
        } else {
            format!("{SEND} {node} {command}")
        }
    }

    fn operation(&mut self) -> String {
        self.has_operation = false;
        match self.rng.below(4) {
            0 => "redis-cli --cluster del-node 127.0.0.1:7001 {7005.id}".to_owned(),
            1 => self.command(7003, "cluster failover"),
            _ => reshard(self.pick(&[3, 200])),
        }
    }

    /// Returns a fault, or the repair of the one that is in its way.
    fn fault(&mut self, node: u32) -> String {
        let other = 7000 + (node + 1 + self.rng.below(NODES - 1) - 7000) % NODES;
        let port = node.to_string();
        let (key, fault, repair) = match self.rng.below(9) {
            0 | 1 => (port.as_str(), format!("kill {node}"), format!("start {node}")),
            2 => (port.as_str(), format!("pause {node}"), format!("resume {node}")),
            3 | 4 => {
                return self.repairs.remove(&port).unwrap_or_else(|| format!("restart {node}"));
            }
            5 => ("cut", format!("partition {node} | rest"), "heal".to_owned()),
            6 => ("cut", format!("cut {node} <-> {other}"), "heal".to_owned()),
            7 => {
                let path = format!("delay {node} -> {other}");
                ("delay", format!("{path} {}", self.pick(&["200ms", "5s"])), format!("{path} 0ms"))
            }
            _ => {
                let path = format!("{node} <-> {other}");
                ("loss", format!("drop 30% {path}"), format!("drop 0% {path}"))
            }
        };
        self.repairs.remove(key).unwrap_or_else(|| {
            self.repairs.insert(key.to_owned(), repair);
            fault
        })
    }
}

/// Returns an end after the last action. Most are just after an event, where a step is incomplete.
fn random_end(seed: u64, session: &Session, long: &Value) -> u64 {
    let mut rng = Seed(seed).stream(RngPurpose::TestCase, 1, 0);
    let earliest = session.last_action + 1_000;
    let began = time(&long["began"]);
    let steps = list(&long["page"]["narration"]["steps"]).iter();
    let times = steps.map(|step| time(&step["at"]).saturating_sub(began));
    let times = Vec::from_iter(times.filter(|at| (earliest..earliest + 30 * SECOND).contains(at)));
    if times.is_empty() || rng.below(3) == 0 {
        return earliest + u64::from(rng.below(15_000_000));
    }

    let step = times[rng.below(times.len() as u32) as usize];
    let distance = [1_000, 100_000, 1_000_000][rng.below(3) as usize];
    (step + u64::from(rng.below(2 * distance))).saturating_sub(distance.into()).max(earliest)
}

/// Returns the entries whose time precedes `end`. `key` is the field or the index of that time.
fn before(entries: &Value, key: impl serde_json::value::Index + Copy, end: u64) -> Vec<Value> {
    list(entries).iter().filter(|entry| time(&entry[key]) < end).cloned().collect()
}

/// Returns the parts of a reply that are shown before `end`, each as a list in time order.
fn shown_before(reply: &Value, end: u64) -> BTreeMap<&'static str, Vec<Value>> {
    let page = &reply["page"];
    let narration = &page["narration"];

    // The caption of a moment is that of the latest step, whether or not it is interim.
    let mut captions = before(&narration["steps"], "at", end);
    captions.extend(before(&narration["interim"], "at", end));
    captions.sort_by_key(|step| time(&step["end"]));

    let situations = before(&narration["changes"], 0, end).into_iter().map(|change| {
        json!([change[0], change[1], narration["situations"][time(&change[2]) as usize]])
    });
    let mut milestones = before(&narration["milestones"], "at", end);
    milestones.sort_by_key(|label| (time(&label["at"]), label["text"].to_string()));

    let mut requests = before(&page["requests"], "at", end);
    for request in &mut requests {
        if request["reply"]["at"].as_u64().is_some_and(|at| at >= end) {
            request["reply"] = Value::Null;
            request["writes"] = json!([]);
        }
        for write in request["writes"].as_array_mut().unwrap() {
            write["states"] = before(&write["states"], "at", end).into();
        }
    }
    let commands = before(&reply["commands"], "at", end).into_iter().map(|command| {
        let [progress, prompts] = ["progress", "prompts"].map(|key| before(&command[key], 0, end));
        let length = progress.last().map_or(0, |last| time(&last[1]));
        let printed = &command["printed"].as_str().unwrap()[..length as usize];
        let until = command["until"].as_u64().filter(|&until| until < end);
        json!([command["at"], until, command["line"], printed, progress, prompts])
    });

    let mut slot_changes = Vec::new();
    for series in list(&page["slot_changes"]) {
        let mut at = 0;
        for (slot, gap) in (time(&series["first"])..).zip(list(&series["times"])) {
            at += time(gap);
            slot_changes.push(json!([at, series["node"], slot, series["is"], series["peer"]]));
        }
    }
    slot_changes.retain(|change| time(&change[0]) < end);
    slot_changes.sort_by_cached_key(|change| (time(&change[0]), change.to_string()));

    BTreeMap::from([
        ("1 opening", ["zero", "nodes", "opening", "service"].map(|key| page[key].clone()).into()),
        ("2 events", before(&page["events"], "at", end)),
        ("3 captions", captions),
        ("4 situations", situations.collect()),
        ("5 milestones", milestones.iter().map(|it| json!([it["at"], it["text"]])).collect()),
        ("6 requests", requests),
        ("7 commands", commands.collect()),
        ("8 slots", slot_changes),
        ("9 log", before(&page["log"], 0, end)),
    ])
}

/// Returns the first difference between two runs before the end of the shorter one.
fn first_difference(short: &Value, long: &Value) -> Option<String> {
    let end = time(&short["ended"]);
    for ((part, one), (_, other)) in shown_before(short, end).iter().zip(shown_before(long, end)) {
        let differs = |&index: &usize| one.get(index) != other.get(index);
        if let Some(index) = (0..one.len().max(other.len())).find(differs) {
            let [one, other] = [one, &other].map(|all| all.get(index).unwrap_or(&Value::Null));
            return Some(format!("{part}, until {end}:\n  short: {one}\n  long:  {other}"));
        }
    }
    None
}

#[test]
fn a_longer_wait_changes_nothing_that_was_shown() {
    let sessions = if std::env::var_os("LARGE_SAMPLES").is_some() { 200 } else { 15 };
    let mut differences = Vec::new();
    let mut captions = 0;
    for seed in 0..sessions {
        let session = RandomUser::session(seed);
        let long = session.run(session.last_action + 30 * SECOND + LONG_WAIT);
        let short = session.run(random_end(seed, &session, &long));

        captions += list(&short["page"]["narration"]["steps"]).len() as u64;
        if let Some(difference) = first_difference(&short, &long) {
            let (_, script) = session.text.split_once("[script]").unwrap();
            differences.push(format!("seed {seed}, {difference}{script}"));
        }
    }
    assert!(differences.is_empty(), "{} sessions:\n{}", differences.len(), differences.join("\n"));
    assert!(captions > 5 * sessions, "the sessions have only {captions} captions");
}

#[test]
fn a_reshard_looks_the_same_wherever_the_run_ends() {
    let mut session = Session::new(&[]);
    session.act(SECOND, &reshard(100));
    let long = session.run(10 * SECOND);
    for end in (SECOND + 1_000..2 * SECOND).step_by(67_001) {
        assert_eq!(first_difference(&session.run(end), &long), None);
    }
}

/// Returns the time and the text of each step or milestone.
fn texts<'a>(reply: &'a Value, part: &str, field: &str) -> Vec<(u64, &'a str)> {
    let entries = list(&reply["page"]["narration"][part]).iter();
    entries.map(|entry| (time(&entry["at"]), entry[field].as_str().unwrap())).collect()
}

#[test]
fn a_write_to_a_paused_master_is_lost_when_the_master_gives_way() {
    let mut session = Session::new(&[]);
    session.act(SECOND, "pause 7000");
    session.act(SECOND, "redis-cli -p 7000 set b 1");
    session.act(15 * SECOND, "resume 7000");
    let reply = session.run(120 * SECOND);

    let states = list(&reply["page"]["requests"][0]["writes"][0]["states"]);
    let lost = states.last().unwrap();
    let lost_at = time(&lost["at"]);
    assert_eq!(lost["is"], "lost");
    assert!(lost_at < time(&reply["began"]) + session.last_action + 2 * SECOND, "{lost}");

    assert!(texts(&reply, "milestones", "text").contains(&(lost_at, "writes lost")));
    let caption = "The acknowledged SET b 1 is lost: ";
    let steps = texts(&reply, "steps", "what");
    assert!(
        steps.iter().any(|&(at, what)| at == lost_at && what.starts_with(caption)),
        "{steps:?}"
    );
}

#[test]
fn a_save_has_its_length_once_it_is_over() {
    let mut session = Session::new(&[("data.size", "20gb")]);
    session.act(SECOND, "restart 7000");
    for end in [60, 240] {
        let reply = session.run(end * SECOND);
        assert_eq!(texts(&reply, "steps", "what")[0].1, "7000 is blocked by its final save.");

        let reasons = texts(&reply, "steps", "why");
        let length = "7000 spent 3 min 24 s blocked by its final save.";
        assert_eq!(reasons.iter().any(|&(_, why)| why == length), end == 240, "{reasons:?}");
    }
}

#[test]
fn a_node_that_is_shutting_down_is_not_healthy() {
    let mut session = Session::new(&[]);
    session.act(SECOND, "restart 7000");
    let reply = session.run(5 * SECOND);
    let headline = situation_at(&reply, time(&reply["page"]["zero"]));
    assert_eq!(headline, "7000 is shutting down. All slots are served.");
}

#[test]
fn the_recovery_of_the_majority_side_is_a_milestone() {
    let mut session = Session::new(&[]);
    session.act(SECOND, "partition 7000 | rest");
    let reply = session.run(30 * SECOND);

    let phases = list(&reply["page"]["outcome"]["phases"]);
    let recovery = time(&phases.last().unwrap()["to_us"]);
    let milestones = texts(&reply, "milestones", "text");
    assert!(milestones.iter().any(|&(at, _)| at == recovery), "{recovery} in {milestones:?}");
}

/// Returns the headline of the situation at a time.
fn situation_at(reply: &Value, at: u64) -> &str {
    let narration = &reply["page"]["narration"];
    let change = list(&narration["changes"]).iter().rfind(|change| time(&change[0]) <= at).unwrap();
    narration["situations"][time(&change[2]) as usize]["what"].as_str().unwrap()
}

#[test]
fn the_captions_follow_a_node_into_the_cluster_and_out_of_it() {
    let mut session = Session::starting_with(EMPTY_SANDBOX, &[]);
    for (seconds, step) in life_cycle() {
        session.act(seconds * SECOND, step);
    }
    let reply = session.run(60 * SECOND);

    for (seconds, headline) in [
        (4, "7000, 7001 and 7002 do not form a cluster yet. No slots are served."),
        (19, "All nodes are healthy."),
        (24, "7003 is not in a cluster yet. All slots are served."),
        (49, "All nodes are healthy."),
        (59, "7003 has been removed from the cluster. All slots are served."),
    ] {
        assert_eq!(situation_at(&reply, seconds * SECOND), headline);
    }
    let steps = texts(&reply, "steps", "what").into_iter().filter(|&(at, _)| at > 25 * SECOND);
    let steps = steps.filter_map(|(_, what)| what.strip_prefix("7003 "));
    let expected = [
        "is joining the cluster.",
        "has joined the cluster.",
        "is being forgotten.",
        "has been removed from the cluster.",
    ];
    assert_eq!(Vec::from_iter(steps.filter(|what| !what.contains("clients"))), expected);
}

#[test]
fn a_slow_or_lossy_link_is_described_in_words() {
    let captions = [
        (
            "delay 7000 -> 7001 7002 200ms",
            "Traffic from 7000 to 7001 and 7002 is delayed by 200 ms.",
        ),
        ("delay 7000 -> 7001 7002 0ms", "Traffic from 7000 to 7001 and 7002 is no longer delayed."),
        ("drop 12.5% 7000 <-> 7001", "Traffic between 7000 and 7001 loses 12.5% of its packets."),
        ("drop 0% 7000 <-> 7001", "Traffic between 7000 and 7001 no longer loses packets."),
        ("hold REPLICATION 7000 -> 7003", "The replication stream from 7000 to 7003 is held back."),
    ];
    let mut session = Session::new(&[]);
    for (step, _) in captions {
        session.act(SECOND, step);
    }
    let reply = session.run(10 * SECOND);
    let steps = Vec::from_iter(texts(&reply, "steps", "what").into_iter().map(|(_, what)| what));
    assert_eq!(steps, captions.map(|(_, caption)| caption));
}
