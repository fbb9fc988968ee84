//! Sends the same random commands to `sim serve` and to real servers, and compares the replies, the
//! keyspace notifications, the cache invalidations and the resulting data.
//!
//! `REAL_SERVERS` lists the servers, separated by colons. `RANDOM_SEED` and `RANDOM_COMMANDS`
//! override the seed and the number of commands for each server and protocol.
#![cfg(unix)]
#![allow(clippy::disallowed_methods, reason = "the environment selects the real servers")]

mod collections;
mod connection;
mod field_expiry;
mod generate;
mod real_defects;
mod server;
mod streams;
mod strings;
mod undefined;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use sim_core::{Version, args};
use sim_servers::process::{ProcessGroup, Server, ports};

use crate::support::project::Project;
use crate::support::real::wait_for;
use crate::support::served::{Served, serve};
use crate::support::size::{sample, scaled};
use connection::{WireClient, WireValue, shown};
use generate::{CommandGenerator, CommandTable, RandomCommand};
use server::{BatchResult, ObservedServer};
use undefined::Undefined;

const TABLES: &[CommandTable] =
    &[strings::TABLE, collections::TABLE, field_expiry::TABLE, streams::TABLE];

/// The number of batches after which the data is compared and flushed.
const ROUND: usize = 400;
/// The number of batches per round trip.
const PIPELINE: usize = 40;

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect(name))
}

/// Serves one master with a replica on the next port.
fn serve_shard(version: &str, speed: &str) -> Served {
    let scenario =
        "cluster = { masters = 1, replicas = 1, formed = true }\nscript.steps = [\"wait 1s\"]";
    let project = Project::with(&[("shard.toml", scenario)]);
    serve(&[project.path("shard.toml").to_str().unwrap(), "--as", version, "--speed", speed])
}

/// Starts a real server that owns every slot, and returns it with the name of its model.
fn start_real(program: &Path, group: &ProcessGroup) -> (Server, &'static str) {
    let start = |config| {
        let port = ports::find_free(1).expect("a free port")[0];
        let directory = group.directory().join(port.to_string());
        let mut server = Server::new(program, directory, port, config, Vec::new())?;
        server.launch(group).and_then(|()| server.wait_until_ready()).map(|()| server)
    };
    // Redis 6.2 always allows DEBUG, and rejects the directive.
    let server = start("cluster-enabled yes\nsave \"\"\nenable-debug-command yes\n")
        .or_else(|_| start("cluster-enabled yes\nsave \"\"\n"))
        .expect("failed to start the server");
    let mut client = WireClient::connect(server.port(), 2);
    let slots: Vec<String> = (0..16_384).map(|slot| slot.to_string()).collect();
    client.call(&format!("CLUSTER ADDSLOTS {}", slots.join(" ")));
    let is_ok = || client.call("CLUSTER INFO").text().contains("cluster_state:ok").then_some(());
    wait_for("the cluster", is_ok);
    let hello = client.call("HELLO 2");
    let release = format!("{}-{}", hello.items()[1].text(), hello.items()[3].text());
    (server, Version::resolve(&release).expect("a known release").name)
}

/// Describes the first difference between two results of a batch, with the name of its command.
fn difference(
    batch: &[RandomCommand],
    real: &mut BatchResult,
    simulated: &mut BatchResult,
) -> Option<(String, String)> {
    let describe = |(words, _): &RandomCommand,
                    real: &dyn std::fmt::Debug,
                    simulated: &dyn std::fmt::Debug| {
        let name = words.get(4).filter(|_| words[0] == b"EVAL").unwrap_or(&words[0]);
        let commands: Vec<String> = batch.iter().map(|(words, _)| shown(words)).collect();
        let commands = if batch.len() > 8 { shown(words) } else { commands.join("; ") };
        let text = format!("{commands}\n    real: {real:?}\n    sim:  {simulated:?}");
        Some((String::from_utf8_lossy(name).to_uppercase(), text))
    };
    let mut queued = Vec::new();
    for (command, (one, other)) in batch.iter().zip(real.replies.iter().zip(&simulated.replies)) {
        let mut results = vec![(command, one, other)];
        if *one == WireValue::Scalar('+', b"QUEUED".into()) {
            queued.push(command);
        } else if !queued.is_empty() && [one, other].map(|it| it.items().len()) == [queued.len(); 2]
        {
            let replies = one.items().iter().zip(other.items());
            results =
                queued.iter().zip(replies).map(|(it, (one, other))| (*it, one, other)).collect();
        }
        if let Some((command, one, other)) =
            results.into_iter().find(|(command, one, other)| !command.1.replies_match(one, other))
        {
            return describe(command, one, other);
        }
    }
    let first = queued.first().copied().unwrap_or(&batch[0]);
    if real.invalidations != simulated.invalidations {
        return describe(first, &real.invalidations, &simulated.invalidations);
    }
    if !batch.iter().all(|(_, undefined)| undefined.orders_events()) {
        real.events.sort_unstable();
        simulated.events.sort_unstable();
    }
    if real.events == simulated.events {
        return None;
    }
    let same = real.events.iter().zip(&simulated.events).take_while(|(one, other)| one == other);
    let same = same.count();
    let [real, simulated] = [real, simulated].map(|result| {
        let events = result.events[same..].iter().take(6);
        events.map(|event| event.items()[2..].to_vec()).collect::<Vec<_>>()
    });
    describe(first, &real, &simulated)
}

/// The outcome of comparing one real server with its model.
#[derive(Default)]
struct CommandComparison {
    commands: usize,
    errors: usize,
    events: usize,
    not_modelled: usize,
    skipped: usize,
    /// The descriptions of the differences, by command name.
    differences: BTreeMap<String, Vec<String>>,
}

impl CommandComparison {
    /// Compares the batches up to the first one after which the data may differ.
    fn run(&mut self, sides: &mut [ObservedServer; 2], batches: &[Vec<RandomCommand>]) {
        let [real, simulated] = sides.each_mut().map(|side| side.run(batches));
        for (batch, (mut real, mut simulated)) in
            batches.iter().zip(real.into_iter().zip(simulated))
        {
            self.commands += batch.len();
            self.errors += real.replies.iter().filter(|reply| reply.is_error()).count();
            self.events += real.events.len();
            if simulated.replies.iter().any(WireValue::is_not_modelled) {
                self.not_modelled += 1;
                return flush(sides);
            }
            if let Some((name, text)) = difference(batch, &mut real, &mut simulated) {
                self.differences.entry(name).or_default().push(text);
                return flush(sides);
            }
        }
    }

    fn report(&self) -> String {
        let mut report = String::new();
        for (name, texts) in &self.differences {
            writeln!(report, "{name}: {} differences", texts.len()).unwrap();
            for text in texts.iter().take(3) {
                writeln!(report, "  {text}").unwrap();
            }
        }
        report
    }
}

fn flush(sides: &mut [ObservedServer]) {
    for side in sides {
        _ = side.send(vec![args(["FLUSHALL"])]);
    }
}

fn compare(port: u16, version: &str, protocol: u8) -> CommandComparison {
    let served = serve_shard(version, "1x");
    let mut sides = [port, served.port].map(|port| ObservedServer::connect(port, protocol));
    let seed = 2 * setting("RANDOM_SEED", 1) + u64::from(protocol);
    let mut generator = CommandGenerator::new(seed, TABLES, |name| sides[0].knows(name));
    let mut comparison = CommandComparison::default();
    while (comparison.commands as u64) < setting("RANDOM_COMMANDS", 50_000) {
        flush(&mut sides);
        let mut pipeline = Vec::new();
        for _ in 0..ROUND {
            let batch = generator.batch();
            if real_defects::affect(&batch, version, &mut sides[0].client) {
                comparison.skipped += 1;
                continue;
            }
            let is_removal = batch[0].1 == Undefined::Removal;
            pipeline.push(batch);
            if is_removal || pipeline.len() == PIPELINE {
                comparison.run(&mut sides, &std::mem::take(&mut pipeline));
            }
        }
        comparison.run(&mut sides, &pipeline);
        // Reading the data does not count towards the number of random commands.
        let (inspection, commands) = (sides[0].inspection(), comparison.commands);
        comparison.run(&mut sides, &[inspection]);
        comparison.commands = commands;
    }
    comparison
}

#[test]
#[ignore = "wall clock"]
fn random_commands_match_real_servers() {
    let programs = std::env::var_os("REAL_SERVERS")
        .expect("set REAL_SERVERS to the paths of servers, separated by colons");
    let group = ProcessGroup::new(None).expect("failed to create a process group");
    let mut report = String::new();
    for program in std::env::split_paths(&programs) {
        let (server, version) = start_real(&program, &group);
        for protocol in [2, 3] {
            let it = compare(server.port(), version, protocol);
            let differences: usize = it.differences.values().map(Vec::len).sum();
            let summary = format!(
                "{version}, RESP{protocol}: {} commands, {} errors, {} notifications, {} not \
                 modelled, {} skipped, {differences} differences",
                it.commands, it.errors, it.events, it.not_modelled, it.skipped
            );
            eprintln!("{summary}");
            assert!(
                it.not_modelled < it.commands / 100 && it.events > it.commands / 2,
                "{summary}"
            );
            if differences > 0 {
                write!(report, "\n{summary}\n{}", it.report()).unwrap();
            }
        }
    }
    assert!(report.is_empty(), "{report}");
}

/// Checks the propagation of every write, which does not need a real server.
#[test]
fn random_commands_leave_a_replica_with_the_same_data() {
    for version in sample(1, ["redis-8.10", "valkey-9.1"]) {
        let served = serve_shard(version, "step");
        let mut master = ObservedServer::connect(served.port, 2);
        let mut replica = WireClient::connect(served.port + 1, 2);
        let mut generator = CommandGenerator::new(1, TABLES, |name| master.knows(name));
        for round in 0..scaled(1, 15) {
            let batches = (0..100).flat_map(|_| generator.batch());
            master.send(batches.map(|(words, _)| words).collect());
            let done = master.send(vec![args(["INCR", "round"]), args(["WAIT", "1", "0"])]);
            assert_eq!(done.replies[1].text(), "1");
            let digests = [&mut master.client, &mut replica].map(|it| it.call("DEBUG DIGEST"));
            assert!(!digests[0].is_error());
            assert_eq!(digests[0], digests[1], "{version}, round {round}");
        }
    }
}
