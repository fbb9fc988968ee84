//! Lists the ends of each fact that a capture leaves unknown, so that no guess decides a verdict.
//!
//! A simulation has the usual value of each unknown. A [`Variant`] changes one of them to an end of its
//! range. Variants are not combined, and one runs only if the usual runs have [reached](Reach) it.

use serde::{Deserialize, Serialize};

use crate::trace::format::{approx_bytes, join_all};
use sim_core::Span;
use sim_scenario::Provenance::Unknown;
use sim_scenario::plan::{Plan, ShardData};
use sim_scenario::step::Step;

/// The range of speeds at which real servers save and load, in bytes per second.
pub const SLOWEST_SPEED: u64 = 50 << 20;
pub const FASTEST_SPEED: u64 = 400 << 20;
/// A load of this many node timeouts lets a failover complete.
const SLOW_LOAD_TIMEOUTS: u64 = 4;
/// The part of its `maxmemory` that a shard of unknown size is assumed to use at most.
const FULLEST_PERCENT: u64 = 90;
/// Less data than this takes no time worth trying.
const MUCH_DATA_MIN: u64 = 1 << 20;
/// The lines of a server's log that show how fast it loads.
const LOAD_LOG_FILTER: &str = "grep -E 'RDB memory usage|DB loaded from'";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum End {
    NoPersistence,
    Aof,
    /// Neither extreme of the size is safe: little data loses writes, and much is down for longer.
    MuchData,
    SlowData,
    FastData,
    NoBufferLimit,
}

/// A cluster in which one unknown fact is at an end of its range.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Variant {
    pub end: End,
    /// The scenario overrides that make the change.
    pub overrides: Vec<String>,
    /// The clause that follows "if".
    pub condition: String,
    /// The phrase that follows "with" for the usual value.
    pub usual: String,
    /// The commands whose output settles the question.
    pub commands: Vec<String>,
}

/// The events in the usual runs on which an unknown fact can have an effect.
#[derive(Debug, Clone, Copy)]
pub struct Reach {
    /// A server starts again.
    pub restarts: bool,
    /// A shard stays down, so that only files may have its data.
    pub relies_on_files: bool,
    /// A server saves, loads or syncs its data.
    pub moves_data: bool,
    /// A restart loses writes or keys.
    pub loses_data: bool,
    /// A replica never syncs.
    pub loops: bool,
}

/// The commands with which an operator reaches one master.
#[derive(Debug, Clone)]
pub struct MasterAccess {
    /// The command line of redis-cli, up to the Redis command.
    pub cli: String,
    /// The command that prints the server's log, unless that is a file.
    pub log: Option<String>,
}

impl Variant {
    #[must_use]
    pub fn is_reached(&self, reach: Reach) -> bool {
        match self.end {
            End::NoPersistence => reach.restarts || reach.relies_on_files,
            End::Aof => reach.loses_data,
            End::MuchData => reach.restarts,
            End::SlowData | End::FastData => reach.moves_data,
            End::NoBufferLimit => reach.loops,
        }
    }
}

/// Returns the data of a shard that loads slowly, if the size of the data is unknown.
#[must_use]
pub fn much_data(plan: &Plan) -> Option<ShardData> {
    if plan.facts.size != Unknown || plan.restart_time() > Span::ZERO {
        return None;
    }
    let mut data =
        plan.nodes.first()?.data.loading_for(plan.longest_node_timeout().times(SLOW_LOAD_TIMEOUTS));

    // A cluster that accepts writes has less data than its `maxmemory`.
    for node in &plan.nodes {
        if node.config.maxmemory != 0 && !node.config.has_eviction_policy() {
            let fitting = node.config.maxmemory / 100 * FULLEST_PERCENT;
            data.ballast.bytes = data.ballast.bytes.min(fitting);
        }
    }
    (data.ballast.bytes >= MUCH_DATA_MIN).then_some(data)
}

/// Returns a variant for each end of each unknown fact of `plan`.
#[must_use]
pub fn variants(plan: &Plan, master: &MasterAccess) -> Vec<Variant> {
    let mut variants = persistence_variants(plan, master);

    if let Some(data) = much_data(plan) {
        let bytes = data.ballast.bytes;
        variants.push(Variant {
            end: End::MuchData,
            overrides: vec![format!("data.size={bytes}")],
            condition: format!("each shard has {}", approx_bytes(bytes)),
            usual: "little data".to_owned(),
            commands: vec![format!("{} info", master.cli)],
        });
    }
    variants.extend(speed_variants(plan, master));

    if plan.facts.buffer_limit == Unknown {
        variants.push(Variant {
            end: End::NoBufferLimit,
            overrides: vec!["config.client-output-buffer-limit=replica 0 0 0".to_owned()],
            condition: "replicas have no output buffer limit".to_owned(),
            usual: "the default output buffer limit".to_owned(),
            commands: vec![format!("{} config get client-output-buffer-limit", master.cli)],
        });
    }
    variants
}

fn persistence_variants(plan: &Plan, master: &MasterAccess) -> Vec<Variant> {
    // With an AOF, the save points decide nothing about the data.
    let mut masters = plan.masters.iter().filter(|master| !master.slots.is_empty());
    if masters.all(|master| plan.nodes[master.node.index()].config.appendonly) {
        return Vec::new();
    }

    let mut variants = Vec::new();
    let is_aof_unknown = plan.facts.aof == Unknown;
    let aof_command = format!("{} config get appendonly", master.cli);
    if plan.facts.save_points == Unknown {
        let lack = if is_aof_unknown { "neither save points nor an AOF" } else { "no save points" };
        let mut commands = vec![format!("{} config get save", master.cli)];
        if is_aof_unknown {
            commands.push(aof_command.clone());
        }
        variants.push(Variant {
            end: End::NoPersistence,
            overrides: vec!["config.save=\"\"".to_owned()],
            condition: format!("the nodes have {lack}"),
            usual: "save points".to_owned(),
            commands,
        });
    }
    if is_aof_unknown {
        variants.push(Variant {
            end: End::Aof,
            overrides: vec!["config.appendonly=yes".to_owned()],
            condition: "the nodes have an AOF".to_owned(),
            usual: "no AOF".to_owned(),
            commands: vec![aof_command],
        });
    }
    variants
}

fn speed_variants(plan: &Plan, master: &MasterAccess) -> Vec<Variant> {
    // The pod option `loading` states the time itself. Less than a second of data decides nothing.
    let states_time = plan.steps.iter().any(
        |planned| matches!(&planned.step, Step::Pods(pods) if pods.options.loading > Span::ZERO),
    );
    let largest = plan.nodes.iter().map(|node| node.data.ballast).max_by_key(|data| data.bytes);
    let Some(data) = largest.filter(|data| data.bytes >= SLOWEST_SPEED && !states_time) else {
        return Vec::new();
    };

    let mut keys = Vec::new();
    let mut commands = Vec::new();
    let mut usual_speed = data.save_speed;
    if plan.facts.save_speed == Unknown {
        keys.push("save");
        commands.push(format!("{} info   # after a BGSAVE", master.cli));
    }
    if plan.facts.load_speed == Unknown {
        keys.push("load");
        commands.push(match &master.log {
            Some(log) => format!("{log} | {LOAD_LOG_FILTER}"),
            None => format!("{LOAD_LOG_FILTER} redis.log"),
        });
        usual_speed = data.load_speed;
    }
    if keys.is_empty() {
        return Vec::new();
    }

    let subject = format!("{} speed", keys.join(" and "));
    let variant = |end, speed: u64| Variant {
        end,
        overrides: keys.iter().map(|key| format!("data.{key}-speed={}mb", speed >> 20)).collect(),
        condition: format!("the {subject} is {}/s", approx_bytes(speed)),
        usual: format!("a {subject} of {}/s", approx_bytes(usual_speed)),
        commands: commands.clone(),
    };
    vec![variant(End::SlowData, SLOWEST_SPEED), variant(End::FastData, FASTEST_SPEED)]
}

/// Lists the usual values of the variants' facts, each once.
#[must_use]
pub fn usual_values<'a>(variants: impl IntoIterator<Item = &'a Variant>) -> String {
    join_all(&distinct(variants.into_iter().map(|variant| &variant.usual)))
}

/// Returns the commands that settle the variants' facts, each once.
#[must_use]
pub fn commands<'a>(variants: impl IntoIterator<Item = &'a Variant>) -> Vec<String> {
    distinct(variants.into_iter().flat_map(|variant| &variant.commands))
}

fn distinct<'a>(texts: impl Iterator<Item = &'a String>) -> Vec<String> {
    let mut kept = Vec::new();
    for text in texts {
        if !kept.contains(text) {
            kept.push(text.clone());
        }
    }
    kept
}
