//! Compares a simulated node's replies with replies recorded from real servers.
//!
//! `tests/data/replies/record.py` makes the recordings and documents their format.

mod documented_options;
mod scans;
mod settings;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use sim_core::{Args, Ids, Seed, Span, Version, Wall, args};
use sim_engine::codec::write_frame;
use sim_node::config::{Config, Mode};
use sim_node::{
    Boot, CallError, CallResult, Ctx, Disk, Effect, Exit, HostProperties, Input, LinkId, Node,
    Outbox,
};

use crate::support::size::sample;

/// A test harness that drives a single node and collects its replies.
struct ReplyHarness {
    node: Node,
    ids: Ids,
    out: Outbox,
    now: Wall,
    next_tick: Wall,
    running: bool,
    /// The exit time and PID of each child process.
    children: Vec<(Wall, u32)>,
    /// The replies sent to each client. `None` means that the node closed the connection.
    replies: Vec<(LinkId, Option<Vec<u8>>)>,
    connected: BTreeSet<LinkId>,
}

impl ReplyHarness {
    fn new(mode: Mode, version: Version) -> ReplyHarness {
        let mut config = Config { mode, ..Config::for_version(version) };
        config.set("port", "17400").unwrap();
        config.set("cluster-node-timeout", "3000").unwrap();
        let boot = Boot {
            config,
            ip: [127, 0, 0, 1].into(),
            pid: 1,
            id: None,
            seed: Seed(1),
            node_index: 0,
            incarnation: 0,
            disk: Disk::default(),
            host: HostProperties::default(),
        };
        let (mut ids, mut out) = (Ids::new(), Outbox::default());
        let now = Wall(1_800_000_000_000_000);
        let node = Node::start(boot, &mut Ctx { now, ids: &mut ids, out: &mut out });
        let mut lab = ReplyHarness {
            node,
            ids,
            out,
            now,
            next_tick: now,
            running: false,
            children: Vec::new(),
            replies: Vec::new(),
            connected: BTreeSet::new(),
        };
        while !lab.running {
            lab.out.effects.clear();
            lab.input(Input::BootStep);
        }
        lab.next_tick = lab.now + Span::millis(1);
        lab
    }

    fn input(&mut self, input: Input<'_>) {
        self.now = self.now + Span::millis(1);
        let ReplyHarness { node, ids, out, now, .. } = self;
        node.handle(input, &mut Ctx { now: *now, ids, out });
        for effect in std::mem::take(&mut self.out.effects) {
            match effect {
                Effect::Listen => self.running = true,
                Effect::Frame(client, frame) => {
                    let mut bytes = Vec::new();
                    write_frame(frame, &mut bytes);
                    self.replies.push((client, Some(bytes)));
                }
                Effect::CloseClient(client) => {
                    self.connected.remove(&client);
                    self.replies.push((client, None));
                }
                Effect::Fork { pid, duration } => self.children.push((self.now + duration, pid)),
                Effect::Sleep(span) => self.now = self.now + span,
                Effect::BlockingCall { .. } => {
                    let error = Some(CallError::Refused);
                    self.input(Input::CallDone(CallResult { replies: Vec::new(), error }));
                }
                Effect::Exit(Exit::Shutdown) => self.replies.push((client(1), None)),
                _ => {}
            }
        }
    }

    /// Sends a command from a client, connecting first if necessary.
    fn send(&mut self, client: LinkId, words: Args) {
        if self.connected.insert(client) {
            self.input(Input::ClientAccepted(client));
        }
        self.input(Input::Command(client, words.into()));
    }

    fn wait(&mut self, ms: u64) {
        let end = self.now + Span::millis(ms);
        loop {
            let child = self.children.iter().copied().min().filter(|(at, _)| *at < self.next_tick);
            if let Some((at, pid)) = child.filter(|(at, _)| *at < end) {
                self.children.retain(|(_, other)| *other != pid);
                self.now = self.now.max(at);
                self.input(Input::ChildExit(pid));
            } else if self.next_tick < end {
                self.now = self.next_tick;
                self.next_tick = self.now + Span::millis(100);
                self.input(Input::Tick);
            } else {
                break;
            }
        }
        self.now = self.now.max(end);
    }

    /// Waits for replies with the same timeouts as `record.py`: 150 ms for the first reply, then 20
    /// ms for any others.
    fn wait_for_replies(&mut self) {
        if self.replies.is_empty() {
            self.wait(150);
        }
        self.wait(20);
    }
}

/// Returns the server-side link ID of a client connection.
fn client(name: u32) -> LinkId {
    LinkId(2 * name + 1)
}

/// Splits a line into arguments. Double-quoted arguments may contain spaces and escapes.
fn split(line: &str) -> Args {
    let mut words = Vec::new();
    let mut rest = line.bytes().peekable();
    while let Some(byte) = rest.next() {
        let mut word = Vec::new();
        match byte {
            b' ' => continue,
            b'"' => {
                while let Some(byte) = rest.next().filter(|&byte| byte != b'"') {
                    word.push(if byte == b'\\' { unescape(&mut rest) } else { byte });
                }
            }
            _ => {
                word.push(byte);
                while let Some(byte) = rest.next_if(|&byte| byte != b' ') {
                    word.push(byte);
                }
            }
        }
        words.push(word);
    }
    words
}

fn unescape(rest: &mut impl Iterator<Item = u8>) -> u8 {
    let byte = rest.next().expect("unterminated escape sequence");
    match byte {
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'x' => {
            let digits: String = rest.take(2).map(char::from).collect();
            u8::from_str_radix(&digits, 16).expect("two hexadecimal digits")
        }
        other => other,
    }
}

/// Consumes one reply from `bytes` and appends its lines in the format of the recordings.
fn render(bytes: &mut &[u8], indent: usize, out: &mut Vec<String>) {
    let end = bytes.windows(2).position(|pair| pair == b"\r\n").expect("a complete line");
    let head = String::from_utf8_lossy(&bytes[..end]).into_owned();
    *bytes = &bytes[end + 2..];
    let len = head[1..].parse::<usize>().unwrap_or(0);
    let mut string = || {
        let (text, rest) = bytes.split_at(len);
        *bytes = rest.strip_prefix(b"\r\n").expect("a line break after the string");
        text
    };
    let (line, elements) = match (head.as_str(), &head[..1]) {
        ("_", _) => ("null".to_owned(), 0),
        ("$-1", _) => ("nil".to_owned(), 0),
        ("*-1", _) => ("nil-array".to_owned(), 0),
        (_, "#") => ((head == "#t").to_string(), 0),
        (_, "$") => (quote(string()), 0),
        (_, "=") => {
            let (format, text) = string().split_at(4);
            (format!("={}{}", String::from_utf8_lossy(format), quote(text)), 0)
        }
        (_, "*" | "~" | ">") => (head, len),
        (_, "%") => (head, 2 * len),
        _ => (head, 0),
    };
    out.push(" ".repeat(indent) + &line);
    for _ in 0..elements {
        render(bytes, indent + 2, out);
    }
}

fn quote(bytes: &[u8]) -> String {
    let mut text = "\"".to_owned();
    for &byte in bytes {
        match byte {
            b'"' => text.push_str("\\\""),
            b'\\' => text.push_str("\\\\"),
            b'\n' => text.push_str("\\n"),
            b'\r' => text.push_str("\\r"),
            b'\t' => text.push_str("\\t"),
            32..127 => text.push(char::from(byte)),
            _ => write!(text, "\\x{byte:02x}").unwrap(),
        }
    }
    text + "\""
}

/// Replaces node IDs with `<id>`.
fn mask(line: &str) -> String {
    let mut masked = String::new();
    let mut word = String::new();
    for character in line.chars().chain(['\n']) {
        if character.is_ascii_alphanumeric() || character == '_' {
            word.push(character);
            continue;
        }
        let is_id = word.len() == 40 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
        masked.push_str(if is_id { "<id>" } else { &word });
        word.clear();
        masked.push(character);
    }
    masked.trim_end_matches('\n').to_owned()
}

/// Reduces a HELP reply to its sorted syntax lines, and a DOCTOR reply to its type, as `record.py`
/// does.
fn remove_prose(command: &Args, reply: &mut Vec<String>) {
    let [_, subcommand] = &command[..] else { return };
    if subcommand.eq_ignore_ascii_case(b"doctor")
        && let Some(start) = reply[0].find('"')
    {
        reply[0].replace_range(start.., "\"<report>\"");
    }
    if subcommand.eq_ignore_ascii_case(b"help") && reply[0].starts_with('*') {
        reply.remove(0);
        reply.retain(|line| !line.starts_with("  + "));
        reply.sort();
    }
}

/// Replays a recording against a simulated node. Returns the recording with the simulated replies
/// in place of the real ones.
fn replay(recording: &str, version: Version) -> String {
    let mode = if recording.contains("#! plain") { Mode::Standalone } else { Mode::Cluster };
    let mut lab = ReplyHarness::new(mode, version);
    if let Some(count) = recording.lines().find_map(|it| it.strip_prefix("#! cluster-databases ")) {
        lab.node.config.set("cluster-databases", count).unwrap();
    }
    let mut out: Vec<String> = Vec::new();
    if mode == Mode::Cluster && !recording.contains("#! fresh") {
        let slots = (0..16_384).map(|slot| slot.to_string());
        let words = ["CLUSTER", "ADDSLOTS"].map(str::to_owned).into_iter().chain(slots);
        lab.send(client(1), args(words));
        lab.wait(4_000);
        lab.replies.clear();
    }
    for line in recording.lines() {
        let (sender, command) = match line.split_once("> ") {
            Some(("", command)) => (Some(client(1)), command),
            Some((name, command)) if name.len() == 1 => {
                (Some(client(name.parse().unwrap())), command)
            }
            _ => (None, ""),
        };
        if let Some(me) = sender {
            out.push(line.to_owned());
            lab.send(me, split(command));
            lab.wait_for_replies();
        } else if let Some(ms) = line.strip_prefix("wait ") {
            out.push(line.to_owned());
            lab.wait(ms.parse().unwrap());
        } else if line.starts_with('#') || line.trim().is_empty() {
            out.push(line.to_owned());
        }
        let mut replies = std::mem::take(&mut lab.replies);
        replies.sort_by_key(|(to, _)| (sender != Some(*to), *to));
        for (to, reply) in replies {
            let mut lines = Vec::new();
            match reply {
                Some(reply) => render(&mut reply.as_slice(), 0, &mut lines),
                None => lines.push("closed".to_owned()),
            }
            remove_prose(&split(command), &mut lines);
            let prefix =
                if sender == Some(to) { String::new() } else { format!("{}< ", to.connection()) };
            out.extend(lines.iter().map(|line| prefix.clone() + &mask(line)));
        }
    }
    out.join("\n") + "\n"
}

/// Describes each command whose replies differ between the two recordings.
fn differences(expected: &str, actual: &str) -> Vec<String> {
    let group = |text: &str| {
        let mut groups: Vec<Vec<String>> = vec![Vec::new()];
        for line in text.lines() {
            if line.contains("> ") && !line.starts_with([' ', '"', '-', '+']) {
                groups.push(Vec::new());
            }
            groups.last_mut().unwrap().push(line.to_owned());
        }
        groups
    };
    let (expected, actual) = (group(expected), group(actual));
    assert_eq!(expected.len(), actual.len());
    std::iter::zip(expected, actual)
        .filter(|(expected, actual)| !same(expected, actual))
        .map(|(expected, actual)| {
            format!(
                "{}\n  real:    {:?}\n  virtual: {:?}",
                expected[0],
                &expected[1..],
                &actual[1..]
            )
        })
        .collect()
}

/// Returns true if the replies match. Expected lines that start with `~` hold the reply from Redis
/// 6.2.3.
fn same(expected: &[String], actual: &[String]) -> bool {
    let expected = expected.iter().map(|line| line.strip_prefix("~ ").unwrap_or(line));
    expected.eq(actual)
}

/// Replays every recording in a directory and adds mismatches to `failures`. Returns the number of
/// commands replayed.
fn compare(dir: &Path, version: Version, failures: &mut BTreeMap<PathBuf, String>) -> usize {
    let mut commands = 0;
    for file in fs::read_dir(dir).unwrap() {
        let path = file.unwrap().path();
        if path.extension().is_none_or(|extension| extension != "txt") {
            continue;
        }
        let expected = fs::read_to_string(&path).unwrap();
        commands += expected.lines().filter(|line| line.contains("> ")).count();
        let differences = differences(&expected, &replay(&expected, version));
        if !differences.is_empty() {
            failures.insert(path, differences.join("\n"));
        }
    }
    commands
}

fn assert_none(failures: &BTreeMap<PathBuf, String>) {
    let report = failures.iter().map(|(path, text)| format!("\n{}:\n{text}", path.display()));
    assert!(failures.is_empty(), "{}", report.collect::<String>());
}

fn recordings_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/replies")
}

#[test]
fn replies_match_the_default_version() {
    let mut failures = BTreeMap::new();
    let commands = compare(&recordings_dir(), Version::default(), &mut failures);
    assert_none(&failures);
    assert!(commands > 1_000, "only {commands} commands were compared");
}

/// Each subdirectory is named after the version that it was recorded with.
#[test]
#[ignore = "slow"]
fn replies_match_later_versions() {
    let versions = Version::ALL.iter().filter(|(name, _)| recordings_dir().join(name).is_dir());
    let mut failures = BTreeMap::new();
    let compare = |(name, version): &(_, Version)| {
        compare(&recordings_dir().join(name), *version, &mut failures)
    };
    let commands: usize = sample(1, versions.rev()).into_iter().map(compare).sum();
    assert_none(&failures);
    assert!(commands > 700, "only {commands} commands were compared");
}
