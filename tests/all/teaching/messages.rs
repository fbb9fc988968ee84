//! The bus messages that the playground shows.

use serde_json::{Value, json};

use crate::support::project::Project;
use crate::support::size::sample;

fn ask(request: &Value) -> Value {
    serde_json::from_slice(&redis_cluster_sim::internal::handle_request(
        request.to_string().as_bytes(),
    ))
    .unwrap()
}

/// The first reply covers three node timeouts, which is 12 s.
fn scenario(seed: u64, settings: &str, steps: &str) -> String {
    format!(
        "seed = {seed}\ncluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
         config.cluster-node-timeout = 4000\n{settings}\nscript.steps = ['{steps}']"
    )
}

fn messages(text: &str, at: u64) -> Vec<Value> {
    let reply = ask(&json!({ "ask": "messages", "text": text, "at": at }));
    reply["messages"].as_array().unwrap_or_else(|| panic!("{reply}")).clone()
}

fn with_change<'a>(messages: &'a [Value], phrase: &str) -> Vec<&'a Value> {
    messages.iter().filter(|message| message["changes"].to_string().contains(phrase)).collect()
}

#[test]
fn gossip_entries_equal_the_debug_log_of_the_receiver() {
    let faults = [
        "kill 7000",
        "isolate 7001 for 7s",
        "pause 7002 for 6s",
        "cut 7000 -> 7001",
        "restart 7004",
        "drop 30% 7000 <-> rest",
        "failover 7003",
    ];
    for seed in sample(2, 0..50) {
        let latency = ["200us..1ms", "200ms..350ms"][seed % 2];
        let settings = format!("config.loglevel = 'debug'\nnetwork.latency = '{latency}'");
        let steps = format!("{}, wait 9s, log all | grep GOSSIP", faults[seed % faults.len()]);
        let text = scenario(seed as u64, &settings, &steps);
        let log = Project::with(&[("a.toml", &text)]).sim("run a.toml").stdout;

        let mut all = messages(&text, 0);
        all.retain(|message| message["at"].is_u64());
        all.sort_by_key(|message| (message["at"].as_u64(), message["id"].as_u64()));
        for receiver in 0..6 {
            let mut logged = Vec::new();
            for line in log.lines().filter(|line| line.starts_with(&format!("{}", 7000 + receiver)))
            {
                let words = Vec::from_iter(line.rsplitn(3, ' '));
                logged.push(json!([words[1][10..14], words[0]]));
            }

            let received = all.iter().filter(|message| message["to"] == receiver);
            let shown = Vec::from_iter(received.flat_map(|it| it["gossip"].as_array().unwrap()));
            assert_eq!(shown, Vec::from_iter(&logged), "{text}\nreceiver {receiver}");
            assert!(receiver == 0 || !shown.is_empty(), "{text}");
        }
    }
}

#[test]
fn each_step_of_a_failover_has_its_message() {
    let text = scenario(1, "", "kill 7000, wait 11s");
    let all = messages(&text, 0);
    for (kinds, change) in [
        (&["PING", "PONG"][..], "now has 2 of 2 reports about 7000, and marks it as FAIL"),
        (&["FAIL"], "marks 7000 as FAIL, without counting reports"),
        (&["AUTH-REQ"], "votes for 7003 in epoch"),
        (&["AUTH-ACK"], "7003 now has 2 of 2 votes"),
        (&["PONG"], "assigns slots 0-5460 to 7003"),
    ] {
        let found = with_change(&all, change);
        assert!(!found.is_empty(), "{change}");
        assert!(found.iter().all(|it| kinds.contains(&it["kind"].as_str().unwrap())), "{found:?}");
    }
    let reports = with_change(&all, "reports about 7000");
    assert!(reports.iter().all(|message| message["suspects"] == json!(["7000"])));
    assert!(all.iter().all(|message| message["to"] != 0 || message["at"].is_null()));

    let healthy = messages(&scenario(1, "", "wait 11s"), 0);
    assert!(!healthy.is_empty());
    assert!(healthy.iter().all(|it| it["suspects"] == json!([]) && it["changes"] == json!([])));
}

#[test]
fn an_update_names_the_new_owner() {
    let steps = "isolate 7000, wait 10s, heal 7000 <-> 7001, wait 10s";
    let all = messages(&scenario(1, "", steps), 10_000_000);
    let update = all.iter().find(|message| message["kind"] == "UPDATE").unwrap();
    assert!(update["claims"][0].as_str().unwrap().contains("7003 has slots 0-5460"), "{update}");
    assert!(update["changes"].to_string().contains("7000 becomes a replica of 7003"), "{update}");
}

#[test]
fn a_message_is_the_same_in_every_window_and_for_one_node() {
    let text = scenario(1, "", "kill 7000, wait 30s");
    let early = messages(&text, 0);
    let of_node = ask(&json!({ "ask": "messages", "text": text, "at": 6_000_000, "node": 3 }));
    let mut compared = 0;
    for message in of_node["messages"].as_array().unwrap() {
        assert!(message["from"] == 3 || message["to"] == 3, "{message}");
        if message["at"].as_u64().is_some_and(|at| at < 11_000_000) {
            assert!(early.contains(message), "{message}");
            compared += 1;
        }
    }
    assert!(compared > 20);
}
