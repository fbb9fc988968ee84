//! Tests of the causes of messages.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::playground::handle_request;

fn ask(request: &Value) -> Value {
    serde_json::from_slice(&handle_request(request.to_string().as_bytes())).unwrap()
}

struct Run {
    text: String,
    /// The messages of the first twelve seconds.
    messages: Vec<Value>,
}

/// The links that lead to a message, which is the last one.
struct Chain(Vec<Value>);

impl Run {
    fn of(version: &str, steps: &str) -> Run {
        let text = format!(
            "cluster = {{ masters = 3, replicas-per-master = 2, formed = true, version = '{version}' }}\n\
             config.cluster-node-timeout = 4000\nnetwork.latency = '20ms..35ms'\n\
             script.steps = ['{}']",
            steps.replace(", ", "', '")
        );
        let reply = ask(&json!({ "ask": "messages", "text": text, "at": 0 }));
        let messages = reply["messages"].as_array().unwrap_or_else(|| panic!("{reply}")).clone();
        Run { text, messages }
    }

    fn chain(&self, message: &Value) -> Chain {
        let at = message["at"].as_u64().or(message["sent"].as_u64());
        let request = json!({ "ask": "message-causes", "text": self.text, "at": at, "message": message["id"] });
        let chain = Chain(ask(&request)["links"].as_array().unwrap().clone());
        for field in ["id", "kind", "from", "to", "sent", "at", "gossip", "changes"] {
            assert_eq!(chain.end()["message"][field], message[field], "{message}");
        }
        chain
    }

    /// Returns the chain of the first message of this kind that satisfies `is_wanted`.
    fn first(&self, kind: &str, is_wanted: impl Fn(&Value) -> bool) -> Chain {
        let found = self.messages.iter().find(|it| it["kind"] == kind && is_wanted(it));
        self.chain(found.unwrap_or_else(|| panic!("no {kind} in {}", self.text)))
    }
}

impl Chain {
    fn end(&self) -> &Value {
        self.0.last().unwrap()
    }

    fn reason(&self) -> &str {
        self.end()["reason"].as_str().unwrap()
    }

    fn causes<'a>(&'a self, link: &'a Value) -> impl Iterator<Item = &'a Value> {
        let indices = link["causes"].as_array().unwrap();
        indices.iter().map(|index| &self.0[index.as_u64().unwrap() as usize])
    }

    /// Follows the first cause of each link, and returns the kinds and texts on the way.
    fn main_line(&self) -> Vec<&str> {
        let links = std::iter::successors(Some(self.end()), |link| self.causes(link).next());
        let titles = links.map(|link| link["text"].as_str().or(link["message"]["kind"].as_str()));
        titles.take(self.0.len()).flatten().collect()
    }

    #[track_caller]
    fn assert_leads_to(&self, reason: &str, root: &str) {
        assert!(self.reason().contains(reason), "{}", self.reason());
        let line = self.main_line();
        assert!(line.last().unwrap().contains(root), "{line:?}");
    }
}

const REDIS: &str = "redis-6.2";
const TIMER: &str = "on a timer";

fn is_suspicious(message: &Value) -> bool {
    message["suspects"] != json!([])
}

#[test]
fn a_routine_pong_leads_to_its_ping_and_that_to_a_timer() {
    let run = Run::of(REDIS, "wait 12s");
    let mut answered = BTreeSet::new();
    for pong in run.messages.iter().filter(|message| message["kind"] == "PONG").take(20) {
        let chain = run.chain(pong);
        assert!(chain.reason().contains("replies to a PING"), "{}", chain.reason());
        let [link, _] = &chain.0[..] else { panic!("{:?}", chain.main_line()) };
        assert!(link["reason"].as_str().unwrap().contains(TIMER), "{link}");

        let ping = &link["message"];
        assert_eq!((&ping["from"], &ping["to"]), (&pong["to"], &pong["from"]));
        assert!(pong["sent"].as_u64().unwrap() - ping["at"].as_u64().unwrap() < 1_000);
        answered.insert(ping["id"].as_u64());
    }
    assert_eq!(answered.len(), 20);
}

#[test]
fn every_message_of_a_failover_leads_back_to_the_kill() {
    const KILL: &str = "7000 is killed";
    for version in [REDIS, "valkey-9.0"] {
        let run = Run::of(version, "kill 7000, wait 12s");
        run.first("PING", is_suspicious).assert_leads_to(TIMER, KILL);
        run.first("PONG", is_suspicious).assert_leads_to("replies to a PING", KILL);
        run.first("FAIL", |_| true).assert_leads_to("has just marked 7000 as FAIL", KILL);
        run.first("AUTH-REQ", |it| it["at"].is_null()).assert_leads_to("an election", KILL);

        let vote = run.first("AUTH-ACK", |_| true);
        vote.assert_leads_to("replies to a vote request", KILL);
        assert_eq!(vote.main_line()[1], "AUTH-REQ");

        let is_promotion = |it: &Value| it["changes"].to_string().contains("assigns slots");
        let promotion = run.first("PONG", is_promotion);
        promotion.assert_leads_to("has become a master", KILL);
        assert_eq!(promotion.main_line()[1], "AUTH-ACK");
    }
}

#[test]
fn a_message_has_the_same_causes_in_every_chain() {
    let run = Run::of(REDIS, "kill 7000, wait 12s");
    let describe = |chain: &Chain, link: &Value| {
        let causes = chain.causes(link).map(|it| json!([it["at"], it["message"]["id"]]));
        json!([link["reason"], Vec::from_iter(causes)])
    };
    let vote = run.first("AUTH-ACK", |_| true);
    let links = Vec::from_iter(vote.0.iter().filter(|link| link["message"].is_object()));
    assert!(links.len() > 3);
    for link in links {
        let own = run.chain(&link["message"]);
        assert_eq!(describe(&own, own.end()), describe(&vote, link));
    }
}

#[test]
fn the_messages_of_an_operation_lead_back_to_its_command() {
    let run = Run::of(REDIS, "wait 1s, on 7003 cluster failover, wait 10s");
    run.first("MFSTART", |_| true).assert_leads_to("has received CLUSTER FAILOVER", "7003");
    let paused_at = run.first("MFSTART", |_| true).end()["message"]["at"].as_u64();
    let offset = run.first("PING", |it| it["from"] == 0 && it["sent"].as_u64() >= paused_at);
    assert!(offset.reason().contains("has paused writes at the request of 7003"));
    assert_eq!(offset.main_line()[1], "MFSTART");

    let run = Run::of(
        REDIS,
        "on 7008 cluster reset, wait 1s, on 7008 cluster meet 127.0.0.1 7000, wait 9s",
    );
    let meet = run.first("MEET", |_| true);
    assert!(meet.reason().contains("has just connected to 7000"), "{}", meet.reason());
    assert!(meet.main_line().concat().to_lowercase().contains("meet"), "{:?}", meet.main_line());
    assert!(meet.0.len() > 1);
}

#[test]
fn a_returning_master_is_greeted_and_corrected() {
    let run = Run::of(REDIS, "kill 7000, wait 9s, start 7000, wait 5s");
    let is_back = |it: &Value| it["sent"].as_u64() > Some(9_000_000) && it["at"].is_u64();
    let greeting = run.first("PING", |it| it["from"] == 0 && is_back(it));
    greeting.assert_leads_to("has just connected", "7000");
    assert!(greeting.main_line()[1].contains("start"), "{:?}", greeting.main_line());

    let update = run.first("UPDATE", |_| true);
    assert!(update.reason().contains("corrects an outdated claim to slots by 7000"));
    assert_eq!(update.causes(update.end()).next().unwrap()["message"]["from"], 0);
}

#[test]
fn an_unknown_message_is_an_error() {
    let text = Run::of(REDIS, "wait 1s").text;
    let reply = ask(&json!({ "ask": "message-causes", "text": text, "at": 0, "message": 99_999 }));
    assert_eq!(reply["mistakes"][0]["message"], "the run has no message 99999");
}
