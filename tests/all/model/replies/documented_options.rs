//! Invokes every command and option in the COMMAND DOCS of the real servers. Each invocation must
//! get a reply of the same class as from the real server, or be counted as not modelled.
//!
//! `tests/data/command_options/record.py` makes the recording and documents its format.

use std::collections::BTreeSet;
use std::path::Path;

use sim_core::Version;
use sim_node::config::Mode;

use super::{ReplyHarness, client, split};

/// The ID of the real server in the recording.
const RECORDED_ID: &str = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";
const NOT_MODELLED: char = 'n';

impl ReplyHarness {
    /// Returns a copy of the node that has no connections.
    fn copy(&self) -> ReplyHarness {
        let out = self.out.clone();
        ReplyHarness {
            node: self.node.clone(),
            ids: self.ids.clone(),
            out,
            children: Vec::new(),
            replies: Vec::new(),
            connected: BTreeSet::new(),
            ..*self
        }
    }

    /// Sends a command as the second client and returns the start of the first reply.
    fn first_reply(&mut self, command: &str) -> String {
        self.replies.clear();
        self.send(client(2), split(command));
        if self.replies.is_empty() {
            self.wait(1_500);
        }
        let bytes =
            self.replies.first().and_then(|(_, bytes)| bytes.as_deref()).unwrap_or_default();
        String::from_utf8_lossy(bytes).chars().take(120).collect()
    }
}

/// Converts a line of the recording, whose escapes are not quoted, to the syntax of `split`.
fn quoted(invocation: &str) -> String {
    let quote = |word: &str| format!("\"{}\" ", word.trim_matches('"'));
    invocation.replace("<port>", "17400").split(' ').map(quote).collect()
}

fn class(reply: &str) -> char {
    let lower = reply.to_lowercase();
    let refusals = ["syntax error", "unknown command", "unknown subcommand", "wrong number of arg"];
    match reply.chars().next() {
        None => '.',
        Some('-') if refusals.iter().any(|refusal| lower.contains(refusal)) => '?',
        Some(_) if ["$-1\r\n", "*-1\r\n"].contains(&reply) => '_',
        Some(kind) => kind,
    }
}

/// Any error may stand for a refusal, but a valid invocation must not be called the user's mistake.
fn agrees(real: char, simulated: char) -> bool {
    simulated == real || simulated == NOT_MODELLED || (real, simulated) == ('?', '-')
}

fn check(name: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/command_options/classes.txt");
    let recording = std::fs::read_to_string(path).unwrap();
    let mut lines = recording.lines().map(|line| line.split_once(' ').unwrap());
    let column = lines.next().unwrap().1.split(' ').position(|version| version == name).unwrap();
    let mut prepared = ReplyHarness::new(Mode::Cluster, Version::named(name).unwrap());
    let slots: Vec<String> = (0..16_384).map(|slot| slot.to_string()).collect();
    prepared.first_reply(&format!("CLUSTER ADDSLOTS {}", slots.join(" ")));
    prepared.wait(4_000);
    let id = prepared.first_reply("CLUSTER MYID").lines().nth(1).unwrap().to_owned();
    let (mut failures, mut modelled) = (Vec::new(), 0);
    for (classes, invocation) in lines {
        let command = quoted(&invocation.replace(RECORDED_ID, &id));
        if classes == "setup" {
            prepared.first_reply(&command);
            continue;
        }
        let mut harness = prepared.copy();
        let reply = harness.first_reply(&command);
        let simulated =
            if harness.out.unmodelled.is_empty() { class(&reply) } else { NOT_MODELLED };
        let real = classes.chars().nth(column).unwrap();
        modelled += usize::from(simulated == real && real != '?');
        if !agrees(real, simulated) {
            failures.push(format!("{name}: {invocation}: real {real}, simulated {reply:?}"));
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
    assert!(modelled > 1_000, "only {modelled} invocations are modelled");
}

#[test]
fn redis_6_2_3() {
    check("6.2.3");
}

#[test]
#[ignore = "slow"]
fn redis_7_0() {
    check("redis-7.0");
}

#[test]
#[ignore = "slow"]
fn redis_8_2() {
    check("redis-8.2");
}

#[test]
#[ignore = "slow"]
fn redis_8_10() {
    check("redis-8.10");
}

#[test]
#[ignore = "slow"]
fn valkey_8_1() {
    check("valkey-8.1");
}

#[test]
#[ignore = "slow"]
fn valkey_9_1() {
    check("valkey-9.1");
}
