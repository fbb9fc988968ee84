//! The operations and the writes that an opening names, held against the final listings and a GET
//! of each key.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use rayon::prelude::*;
use serde_json::Value;
use sim_core::{RngPurpose, Seed, SmallRngStream};

use super::{VERSIONS, matches, on_one_line, ports, seeds};
use crate::support::project::Project;
use crate::support::size::{extended, scaled};

const PORTS: [u16; 8] = [7000, 7001, 7002, 7003, 7004, 7005, 7006, 7007];
/// Hash tags in slot 0, which reshards move, and in each of the three shards.
const TAGS: [(&str, u16); 4] = [("06S", 7000), ("b", 7000), ("c", 7001), ("a", 7002)];
const RESHARD: &str = "redis-cli --cluster reshard 127.0.0.1:7001 --cluster-yes --cluster-slots 3";

/// In a template, `N` is any of the six nodes, `M` and `R` are a master and its replica, and `S` is
/// a spare node. `W` stands for a write to each shard.
const ACTIONS: [&str; 20] = [
    "kill N for 200ms",
    "kill N for 4s",
    "pause R for 4s",
    "isolate M for 5s; W",
    "cut M <-> R for 2s; W; kill M for 4s",
    "isolate M for 5s; failover R takeover; W",
    "W; power-off M; start M",
    "failover R",
    "failover R force",
    "restart N",
    "upgrade R to V; restart R",
    "delete pod R same address",
    "redis-cli --cluster add-node 127.0.0.1:S 127.0.0.1:7001",
    "redis-cli --cluster add-node 127.0.0.1:S 127.0.0.1:7001 --cluster-slave",
    "redis-cli --cluster del-node 127.0.0.1:7001 {R.id}",
    "on 7001 cluster forget {R.id}",
    "on R cluster replicate {7002.id}",
    "X --cluster-from {7000.id} --cluster-to {7002.id}",
    "abort after 26: X --cluster-from {7000.id} --cluster-to {7001.id}",
    "W",
];

fn pick<T: Copy>(random: &mut SmallRngStream, choices: &[T]) -> T {
    choices[random.below(choices.len() as u32) as usize]
}

fn scenario(seed: u64) -> String {
    let mut random = Seed(seed).small_stream(RngPurpose::TestCase, 0, 0);
    let version = VERSIONS[seed as usize % VERSIONS.len()];
    let newer = if version == "6.2.3" { "redis-7.0" } else { version };

    let mut actions = vec!["W"];
    actions.extend((0..=random.below(3)).map(|_| pick(&mut random, &ACTIONS)));
    let mut steps = vec!["start 7006 7007".to_owned()];
    for (round, action) in actions.into_iter().enumerate() {
        let master = 7000 + random.below(3);
        let values = [
            ('N', (7000 + random.below(6)).to_string()),
            ('M', master.to_string()),
            ('R', (master + 3).to_string()),
            ('S', (7006 + random.below(2)).to_string()),
            ('V', newer.to_owned()),
            ('X', RESHARD.to_owned()),
        ];
        for template in action.split("; ") {
            if template == "W" {
                steps.extend(TAGS.map(|(tag, port)| format!("on {port} set {{{tag}}}k v{round}")));
                continue;
            }
            let fill = |step: String, (name, value): &(char, String)| step.replace(*name, value);
            steps.push(values.iter().fold(template.to_owned(), fill));
        }
        steps.push(format!("wait {}", pick(&mut random, &["300ms", "3s", "7s"])));
    }

    steps.push("wait 14s".to_owned());
    for port in PORTS {
        steps.push(format!("on {port} cluster nodes"));
        steps.push(format!("on {port} info server"));
    }
    steps.extend(TAGS.map(|(tag, _)| format!("redis-cli -c -p 7001 get {{{tag}}}k")));
    format!(
        "seed = {seed}\n\
         cluster = {{ masters = 3, replicas-per-master = 1, formed = true, version = '{version}' }}\n\
         node = [{{ port = 7006 }}, {{ port = 7007 }}]\n\
         config = {{ cluster-node-timeout = 1000, appendonly = {} }}\n\
         script = {{ strict = false, steps = {steps:?} }}",
        seed.is_multiple_of(2)
    )
}

struct Run {
    /// The first paragraph of the timeline.
    opening: String,
    /// Each command with its output.
    commands: Vec<(String, String)>,
    log: String,
}

impl Run {
    /// Returns `None` if the steps contradict each other.
    fn of(scenario: &str) -> Option<Run> {
        let project = Project::with(&[("a.toml", scenario)]);
        let timeline = project.sim("timeline a.toml");
        assert!(!timeline.stderr.contains("panicked"), "{scenario}\n{timeline:?}");
        if timeline.code != Some(0) {
            println!("{}", timeline.stderr);
            return None;
        }
        let (screen, _) = timeline.stdout.split_once("\nSeconds since")?;
        assert!(screen.lines().count() <= 20, "{scenario}\n{screen}");

        let mut run = Run {
            opening: on_one_line(screen.split("\n\n").next()?),
            commands: Vec::new(),
            log: String::new(),
        };
        for line in project.sim("run a.toml --format json --log all").stdout.lines() {
            let record: Value = serde_json::from_str(line).unwrap();
            let text = record["text"].as_str().unwrap_or_default();
            match record["type"].as_str().unwrap() {
                "command" => run.commands.push((text.to_owned(), String::new())),
                "output" => run.commands.last_mut()?.1.push_str(text),
                "log" => run.log += &format!("{text}\n"),
                _ => {}
            }
        }
        Some(run)
    }

    fn reply(&self, command: &str) -> &str {
        let last = self.commands.iter().rfind(|(text, _)| text.ends_with(command));
        last.map_or("", |(_, output)| output)
    }

    /// Returns a node's own line in its final listing.
    fn own_line(&self, port: u16) -> Option<&str> {
        self.reply(&format!("{port} cluster nodes")).lines().find(|line| line.contains("myself"))
    }

    fn slot_count(&self, port: u16) -> i64 {
        let fields = self.own_line(port).unwrap_or_default().split(' ').skip(8);
        let ranges = fields.filter(|field| !field.starts_with('[')).map(|range| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            last.parse::<i64>().unwrap() - first.parse::<i64>().unwrap() + 1
        });
        ranges.sum()
    }

    /// Returns the number of other nodes that list a node at the end.
    fn listed_by(&self, port: u16) -> usize {
        let others = PORTS.into_iter().filter(|&other| other != port);
        let address = format!(":{port}@");
        others
            .filter(|other| self.reply(&format!("{other} cluster nodes")).contains(&address))
            .count()
    }

    /// Returns the text of all clauses that have a node as their subject.
    fn said_of(&self, port: u16) -> String {
        let clauses = self.opening.split(". ");
        let parts =
            clauses.flat_map(|clause| matches(r"^((?:\d{4}(?:, | and ))*\d{4}) (.*)", clause));
        let own = parts.filter(|found| ports(found[0]).contains(&port));
        Vec::from_iter(own.map(|found| found[1])).join(", ")
    }

    fn false_claims(&self) -> Vec<String> {
        [self.members(), self.slots(), self.processes(), self.writes()].concat()
    }

    fn members(&self) -> Vec<String> {
        let mut errors = Vec::new();
        let is_abridged = self.opening.contains("Not shown");
        for port in PORTS.into_iter().filter(|_| !is_abridged) {
            let said = self.said_of(port);
            let last = |phrases: &[&str]| phrases.iter().filter_map(|text| said.rfind(text)).max();
            let arrival = last(&["added", "through gossip", "except from"]);
            let removal = last(&["removed"]);
            let is_member =
                if arrival.or(removal).is_some() { arrival > removal } else { port < 7006 };
            if is_member != (self.listed_by(port) > 0) {
                errors.push(format!("{} nodes list {port}", self.listed_by(port)));
            }
        }

        let has_failover = self.log.contains("election won") || self.log.contains("Taking over");
        for port in PORTS.into_iter().filter(|_| !has_failover && !is_abridged) {
            let said = self.said_of(port);
            let Some(found) =
                matches(r"(?:replicas? of|migrated to) (\d{4})([^0-9]*)$", &said).pop()
            else {
                continue;
            };
            let master = self.own_line(found[0].parse().unwrap()).map(|line| &line[..40]);
            let follows = self.own_line(port).zip(master).is_some_and(|(own, id)| own.contains(id));
            if !follows && !found[1].contains("removed") {
                errors.push(format!("{port} is no replica of {}", found[0]));
            }
        }
        errors
    }

    fn slots(&self) -> Vec<String> {
        let mut errors = Vec::new();
        let own_lines = Vec::from_iter(PORTS.into_iter().filter_map(|port| self.own_line(port)));
        let masters = own_lines.iter().filter(|line| line.contains("master"));
        let open = BTreeSet::from_iter(
            masters.flat_map(|line| matches(r"\[(\d+)-", line)).map(|found| found[0]),
        );
        let named = matches(r"Slots? ([-, 0-9and]+) (?:is|are) still open", &self.opening);
        let is_right = match (open.first(), named.first()) {
            (Some(slot), Some(found)) => found[0].starts_with(slot),
            (None, None) => true,
            _ => false,
        };
        if !is_right {
            errors.push(format!("the open slots are {open:?}"));
        }

        // Only 7000 gives slots away. After a failover, its successor has the others.
        let mut moved = 0;
        let pattern = r"(?:received|after moving) (\d+)(?: of \d+)? slots?(?:[^.]*?(\d+) times)?";
        for found in matches(pattern, &self.opening) {
            moved += found[0].parse::<i64>().unwrap() * found[1].parse().unwrap_or(1);
        }
        let counts = PORTS.map(|port| self.slot_count(port));
        let is_covered = counts.iter().sum::<i64>() == 16_384;
        let fewest = counts.into_iter().filter(|&count| count > 0).min();
        if is_covered && !self.opening.contains("Not shown") && fewest != Some(5_461 - moved) {
            errors.push(format!("{moved} slots have not moved"));
        }
        errors
    }

    fn processes(&self) -> Vec<String> {
        let mut errors = Vec::new();
        for port in PORTS {
            let said = self.said_of(port);
            let info = self.reply(&format!("{port} info server"));
            let is_upgraded = info.contains("redis_version:7.0");
            let is_named = said.contains("Redis 7.0");
            if is_upgraded != is_named && !self.opening.contains("Not shown") {
                errors.push(format!("whether {port} runs Redis 7.0 is {is_upgraded}"));
            }
        }

        let was_forced = self.log.contains("Forced failover user request accepted");
        if self.opening.contains("FAILOVER FORCE") && !was_forced {
            errors.push("no failover was forced".to_owned());
        }
        let is_named = self.opening.contains("TAKEOVER");
        let is_omitted = !is_named && self.opening.contains("Not shown");
        if is_named != self.log.contains("Taking over the") && !is_omitted {
            errors.push("the log disagrees about a takeover".to_owned());
        }
        errors
    }

    fn writes(&self) -> Vec<String> {
        let mut acknowledged = BTreeMap::new();
        for (command, _) in self.commands.iter().filter(|(_, output)| output == "OK\n") {
            if let Some(found) = matches(r" set '?([^' ]+)'? (v\d)$", command).pop() {
                acknowledged.insert(found[0], found[1]);
            }
        }
        let value_of = |key: &str| {
            let reply = self.reply(&format!("get {key}")).lines().last().unwrap_or_default();
            (reply == "(nil)" || reply.starts_with('"')).then(|| reply.trim_matches('"'))
        };

        let mut errors = Vec::new();
        // A GET can still reach the old master of a write that is only missing.
        let lost = if self.opening.contains("missing from") { "" } else { &self.opening };
        for found in matches(r"(?:The acknowledged|such as) `SET (\S+) (v\d)`", lost) {
            if value_of(found[0]) == Some(found[1]) {
                errors.push(format!("{} is still {}", found[0], found[1]));
            }
        }
        let pattern = r"(?:`|[1-9] (?:acknowledged writes?|keys?)) (?:was|were|is|are) (?:lost|missing)|is unknown|stranded";
        let is_mentioned = !matches(pattern, &self.opening).is_empty();
        for (key, value) in acknowledged {
            if value_of(key).is_some_and(|last| last != value) && !is_mentioned {
                errors.push(format!("{key} is no longer {value}"));
            }
        }
        errors
    }
}

fn check_all(seeds: std::ops::Range<u64>) {
    let count = seeds.end - seeds.start;
    let check = |seed| {
        let scenario = scenario(seed);
        let run = Run::of(&scenario)?;
        let errors = run.false_claims();
        let report =
            (!errors.is_empty()).then(|| format!("{scenario}\n{}\n{errors:?}\n", run.opening));
        Some((report, run.opening))
    };
    let (reports, openings): (Vec<_>, Vec<_>) = seeds.into_par_iter().filter_map(check).unzip();

    println!("{} of {count} scenarios ran", openings.len());
    for phrase in
        ["` was lost", "such as", "unknown", "still open", "added", "removed", "received", "Split"]
    {
        println!(
            "{:4} {phrase}",
            openings.iter().filter(|opening| opening.contains(phrase)).count()
        );
    }
    let errors = Vec::from_iter(reports.into_iter().flatten());
    assert!(errors.is_empty(), "{} openings are false:\n{}", errors.len(), errors.join("\n"));
    assert!(openings.len() as u64 * 10 >= count * 8);
}

#[test]
fn a_few_operations_and_writes_are_true() {
    check_all(0..scaled(1, 12));
}

#[test]
#[ignore = "slow"]
fn the_opening_is_true_after_any_operation() {
    check_all(seeds(extended(30, 1_050)));
}

#[test]
#[ignore = "slow"]
fn false_claims_about_operations_and_writes_are_found() {
    let lies = [
        ("added", "was started"),
        ("was removed", "was restarted"),
        ("is still open", "is closed"),
        ("received 3 slots", "received 2 slots"),
        ("upgraded to Redis 7.0", "upgraded to Redis 7.2"),
        ("by CLUSTER FAILOVER TAKEOVER", "by election"),
    ];
    // Each scenario runs only when the earlier ones have not exposed a lie.
    let runs = Vec::from_iter((0..150).map(|seed| LazyCell::new(move || Run::of(&scenario(seed)))));
    let runs = || runs.iter().filter_map(|run| run.as_ref());
    let is_found = |run: &Run, opening: String| {
        let forged = Run { opening, commands: run.commands.clone(), log: run.log.clone() };
        !forged.false_claims().is_empty()
    };
    for (truth, lie) in lies {
        assert!(runs().any(|run| is_found(run, run.opening.replace(truth, lie))), "{lie}");
    }

    let denied = |run: &Run| Some(run.opening.split_once("The acknowledged")?.0.to_owned());
    assert!(runs().any(|run| denied(run).is_some_and(|opening| is_found(run, opening))));
}
