//! Generates a scenario from a seed.
//!
//! Most scenarios are sequential scripts of faults, admin commands, writes and reads. They
//! include invalid and half-finished operations, because the replies to those must match too. The
//! others come from the fuzzer, whose schedules add concurrent `redis-cli --cluster` operations,
//! atomic slot migrations, rolling restarts and reused addresses.

mod actions;
mod overlap;
mod script;
mod slots;
mod wide;

use crate::faults::kind::FaultKind;
use crate::generate::{self as fuzzer, NODE_TIMEOUT_DIRECTIVE, pick};
use crate::model_check::generate::script::ScriptGenerator;
use crate::model_check::probes;
use crate::profile::{Profile, RandomisedSetting};
use sim_core::{RngPurpose, Seed, SmallRngStream, Span, Version};
use sim_engine::Fault;
use sim_node::config::Config;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::step::Step;
use sim_scenario::{ClusterTable, Directive, Located, NetworkTable, NodeTable, ScenarioFile};

/// The numbers of masters, and of replicas for each.
const CLUSTER_SHAPES: [(u32, u32); 10] =
    [(3, 1), (3, 1), (3, 1), (3, 2), (3, 2), (3, 0), (4, 1), (2, 1), (2, 2), (1, 2)];
/// Node timeouts in milliseconds.
const TIMEOUTS: [u64; 4] = [1_000, 1_500, 2_000, 3_000];

/// The directives that vary, with their values. Repeating a value makes it more likely. Directives
/// that a version lacks are skipped.
const SETTINGS: [(&str, &[&str]); 16] = [
    ("cluster-allow-replica-migration", &["yes", "yes", "no"]),
    ("cluster-migration-barrier", &["1", "1", "1", "0", "2"]),
    ("cluster-replica-validity-factor", &["10", "10", "10", "0", "1"]),
    ("cluster-replica-no-failover", &["no", "no", "no", "no", "no", "no", "no", "yes"]),
    ("cluster-require-full-coverage", &["yes", "yes", "no"]),
    ("cluster-allow-reads-when-down", &["no", "no", "no", "yes"]),
    ("cluster-manual-failover-timeout", &["5000", "5000", "5000", "1000"]),
    ("appendonly", &["no", "no", "yes"]),
    ("save", &["", "3600 1"]),
    ("repl-diskless-sync", &["yes", "yes", "no"]),
    ("repl-diskless-sync-delay", &["5", "0", "0", "1"]),
    ("repl-diskless-load", &["disabled", "disabled", "disabled", "swapdb"]),
    ("repl-ping-replica-period", &["10", "10", "1"]),
    ("replica-serve-stale-data", &["yes", "yes", "yes", "yes", "no"]),
    ("min-replicas-to-write", &["0", "0", "0", "0", "0", "0", "0", "1"]),
    ("shutdown-timeout", &["10", "10", "0", "2"]),
];

/// The fuzzer's faults that need access to a server's internals or a second binary, or that crash a
/// server on purpose. Later servers panic on a torn nodes.conf.
const EXCLUDED_FAULTS: [FaultKind; 6] = [
    FaultKind::TearConfig,
    FaultKind::LoseMessage,
    FaultKind::HoldMessage,
    FaultKind::CrashPoint,
    FaultKind::Segfault,
    FaultKind::Upgrade,
];

/// The range of clusters and actions. With each, a seed must keep its scenario in later releases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Breadth {
    /// Small clusters with node timeouts of 1 to 3 s, which are the cheapest to run.
    Basic,
    /// Adds production timeouts, large clusters, zones, passwords and overlapping operations.
    Wide,
}

/// Generates the scenario for `seed`, with the commands and settings that `version` supports.
pub(crate) fn case(seed: Seed, version: &'static str, breadth: Breadth) -> ScenarioFile {
    // The fuzzer uses the subjects below 10.
    let mut rng = seed.small_stream(RngPurpose::TestCase, 10, breadth as u64);
    let mut file = match rng.below(if breadth == Breadth::Wide { 12 } else { 4 }) {
        0 => from_fuzzer(seed, version, breadth, rng),
        _ => sequential_scenario(version, breadth, rng),
    };
    if breadth == Breadth::Wide {
        file.title = Some(Located::new(format!("Wide random scenario {}", seed.0)));
        file.limit = Some(Located::new("3h".to_owned()));
        // The nodes share an address, but stand for separate hosts.
        file.network.get_or_insert_default().nagle = Some(Located::new(false));
    }

    let varied = |(name, values): (&str, &[&str])| RandomisedSetting {
        name: name.to_owned(),
        values: values.iter().map(|&value| value.to_owned()).collect(),
    };
    file.config.0.extend(fuzzer::settings::generate(seed, &SETTINGS.map(varied), Some(version)));
    file
}

/// Returns a scenario in which nothing happens.
pub(super) fn idle_scenario(version: &str) -> ScenarioFile {
    with_steps(formed_cluster(3, 1, version), vec!["wait 1s".to_owned()])
}

/// Applies overrides to a scenario. If they change the version, directives that it lacks are
/// removed.
pub(super) fn with_overrides(
    file: &ScenarioFile,
    overrides: &[String],
) -> Result<ScenarioFile, Box<Rejected>> {
    let text = file.to_toml().expect("a generated scenario can be written");
    let mut changed = sim_scenario::parse("the generated scenario", text.as_bytes(), overrides)?;
    let version = changed.cluster.as_ref().and_then(|cluster| cluster.value.version.as_ref());
    if let Some(resolved) = version.and_then(|name| Version::resolve(&name.value).ok()) {
        let config = Config::for_version(resolved.version);
        let is_generated = |name: &str| file.config.0.iter().any(|it| it.is(name));
        let is_lacking = |name: &str| is_generated(name) && config.get(name).is_none();
        changed.config.0.retain(|directive| !is_lacking(&directive.name.value));
    }
    Ok(changed)
}

fn formed_cluster(masters: u32, replicas: u32, version: &str) -> ScenarioFile {
    let cluster = ClusterTable {
        masters: Located::new(masters),
        replicas_per_master: Some(Located::new(replicas)),
        formed: Some(Located::new(true)),
        version: Some(Located::new(version.to_owned())),
        ..ClusterTable::default()
    };
    ScenarioFile { cluster: Some(Located::new(cluster)), ..ScenarioFile::default() }
}

fn with_steps(file: ScenarioFile, steps: Vec<String>) -> ScenarioFile {
    ScenarioFile { script: Located::new(steps.into_iter().collect()), ..file }
}

fn one_of<T: Copy>(rng: &mut SmallRngStream, values: &[T]) -> T {
    values[pick(rng, values.len())]
}

fn sequential_scenario(
    version: &'static str,
    breadth: Breadth,
    mut rng: SmallRngStream,
) -> ScenarioFile {
    let is_wide = breadth == Breadth::Wide;
    let is_large = is_wide && rng.below(12) == 0;
    let (masters, replicas) =
        one_of(&mut rng, if is_large { &wide::LARGE_SHAPES } else { &CLUSTER_SHAPES });
    let timeout = one_of(&mut rng, if is_wide { &wide::TIMEOUTS } else { &TIMEOUTS });
    let latency = one_of(&mut rng, &[None, None, Some("1ms..5ms"), Some("10ms..30ms")]);
    let mut file = formed_cluster(masters, replicas, version);
    file.config.0.push(Directive::new(NODE_TIMEOUT_DIRECTIVE, timeout.to_string()));
    file.network = latency.map(|latency| NetworkTable {
        latency: Some(Located::new(latency.to_owned())),
        ..NetworkTable::default()
    });

    let mut script = ScriptGenerator::new(masters, replicas, Span::millis(timeout), version, rng);
    let mut actions = actions::ACTIONS.to_vec();
    if is_wide {
        script.is_wide = true;
        script.add_password(&mut file);
        script.add_zones(&mut file);
        // Real servers have just started, and keep a link that is younger than the node timeout.
        script.wait(script.timeout);
        actions.extend(wide::ACTIONS);
    }

    let added = if is_large { Vec::new() } else { script.add_nodes() };
    let table = |port| Located::new(NodeTable { port: Located::new(port), ..NodeTable::default() });
    file.node = added.into_iter().map(table).collect();
    script.write_to_every_shard();
    script.add_actions(&actions);
    with_steps(file, script.finish())
}

/// Returns a scenario that writes to every shard, and then runs a fault schedule of the fuzzer.
fn from_fuzzer(
    seed: Seed,
    version: &'static str,
    breadth: Breadth,
    mut rng: SmallRngStream,
) -> ScenarioFile {
    let mut profile = Profile::default();
    profile.node_timeouts = vec![Span::secs(1), Span::secs(2)];
    profile.clients = 0;
    profile.quiet_period = Span::secs(12);
    profile.version = Some(version);
    profile.settings.clear();
    if breadth == Breadth::Wide {
        let timeout = Span::secs(one_of(&mut rng, &[2, 5, 15]));
        profile.node_timeouts = vec![timeout];
        profile.quiet_period = profile.quiet_period + timeout.times(3);
    }
    for kind in EXCLUDED_FAULTS {
        profile.set_weight(kind, 0);
    }

    let mut case = fuzzer::case(seed, &profile, None);
    // Drop the steps that need the model's internals: invariant checks, and the crash points that
    // come with atomic slot migrations.
    case.steps.retain(|timed| match &timed.step {
        Step::Faults(faults) => !matches!(faults[..], [Fault::Arm(..) | Fault::Disarm(_)]),
        step => !matches!(step, Step::ExpectInvariants(_)),
    });
    let file = ScenarioFile { title: None, seed: None, ..case.into_file() };

    // This script only supplies the writes, which need no replicas or node timeout.
    let masters = file.cluster.as_ref().map_or(1, |cluster| cluster.value.masters.value);
    let mut writes = ScriptGenerator::new(masters, 0, Span::ZERO, version, rng);
    writes.write_to_every_shard();
    let steps = [writes.steps, probes::lines(&file)].concat();
    with_steps(file, steps)
}
