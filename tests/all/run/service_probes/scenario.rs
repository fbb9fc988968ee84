//! Generates the fuzzer's test cases, with further settings and faults that affect clients.

use sim_core::{RngPurpose, Seed, Slot, SmallRngStream, Span, Time, split_evenly};
use sim_fuzz::{Campaign, Profile, RandomisedSetting};
use sim_scenario::plan::Plan;

const VERSIONS: [&str; 7] =
    ["6.2.3", "redis-7.0", "redis-7.2", "redis-8.2", "redis-8.10", "valkey-8.1", "valkey-9.1"];

const BUSY_SCRIPT: [&str; 2] = [
    "after 1s redis-cli -p 7000 eval 'local s = string.rep(1, 1e6) while 1 do s:sub(2) end' 0",
    "after 3s redis-cli -p 7000 script kill",
];

pub struct ProbedScenario {
    pub text: String,
    pub plan: Plan,
    /// The first and last slot of each shard. Migrations begin with the first.
    pub shards: Vec<(Slot, Slot)>,
    pub end: Time,
}

impl ProbedScenario {
    /// Reads a scenario of a formed cluster that runs until `end` or longer.
    pub fn new(text: String, end: Time) -> ProbedScenario {
        let plan = sim_scenario::load("probes.toml", text.as_bytes(), &[])
            .unwrap_or_else(|error| panic!("{text}\n{error}"));
        let slot = |number: &i32| Slot::new(*number as u16).unwrap();
        let shards = split_evenly(plan.masters.len()).map(|it| (slot(it.start()), slot(it.end())));
        ProbedScenario { shards: shards.collect(), text, plan, end }
    }

    /// A profile that has a version is taken to be for real servers, which run no scripts.
    pub fn generate(seed: u64, mut profile: Profile) -> ProbedScenario {
        // A busy script costs as much as several whole runs.
        let has_script = profile.version.is_none() && seed % 50 == 49;
        profile.version.get_or_insert(VERSIONS[seed as usize % VERSIONS.len()]);
        // A probe must be able to connect and get its reply well within one interval.
        profile.latencies.retain(|&(_, highest)| highest <= Span::millis(5));
        profile.node_timeouts = vec![Span::secs(1), Span::secs(2)];
        profile.longest_cut = 12;
        profile.settings.extend([
            RandomisedSetting::new("min-replicas-to-write", ["0", "0", "0", "1"]),
            RandomisedSetting::new("min-replicas-max-lag", ["10", "2"]),
            RandomisedSetting::new("cluster-allow-reads-when-down", ["no", "no", "yes"]),
            RandomisedSetting::new("cluster-replica-no-failover", ["no", "no", "no", "no", "yes"]),
            RandomisedSetting::new("replica-serve-stale-data", ["yes", "yes", "no"]),
            RandomisedSetting::new("key-load-delay", ["0", "0", "50000"]),
            RandomisedSetting::new("lua-time-limit", ["300"]),
        ]);
        let file = Campaign { profile, base: None }.generate_case(Seed(seed));
        let mut table: toml::Table = file.to_toml().unwrap().parse().unwrap();
        let masters = table["cluster"]["masters"].as_integer().unwrap() as u32;

        let steps = table["script"]["steps"].as_array_mut().unwrap();
        steps.retain(|step| !step.as_str().unwrap().starts_with("expect"));
        // The fuzzer ends with a long wait for convergence, in which probes would find little.
        *steps.last_mut().unwrap() = "wait 8s".into();
        let millis: u64 = steps.iter().filter_map(|step| waited_millis(step.as_str()?)).sum();
        let mut random = Seed(seed).small_stream(RngPurpose::Schedule, u64::MAX, u64::MAX);
        for _ in 0..random.below(4) {
            let fault = client_fault(&mut random, masters);
            steps.splice(0..0, fault.into_iter().map(toml::Value::from));
        }
        if has_script {
            steps.splice(0..0, BUSY_SCRIPT.map(toml::Value::from));
        }
        ProbedScenario::new(
            toml::to_string_pretty(&table).unwrap(),
            Time::ZERO + Span::millis(millis),
        )
    }
}

fn waited_millis(step: &str) -> Option<u64> {
    let time = step.strip_prefix("wait ")?;
    match time.strip_suffix("ms") {
        Some(millis) => millis.parse().ok(),
        None => Some(time.strip_suffix('s')?.parse::<u64>().ok()? * 1_000),
    }
}

/// Returns the steps of a fault that the fuzzer does not generate.
fn client_fault(random: &mut SmallRngStream, masters: u32) -> Vec<String> {
    let shard = random.below(masters);
    let slot = *split_evenly(masters as usize).nth(shard as usize).unwrap().start();
    let node = 7000 + shard;
    let peer = 7000 + (shard + 1) % masters;
    let start = 200 + random.below(5_000);
    let length = 300 + random.below(2_500);
    let begin = |command: &str| format!("after {start}ms redis-cli -p {node} {command}");
    let end = |command: &str| format!("after {}ms redis-cli -p {node} {command}", start + length);
    let migrating = begin(&format!("cluster setslot {slot} migrating {{{peer}.id}}"));

    match random.below(11) {
        0 => vec![begin(&format!("debug sleep {}", f64::from(length) / 1_000.0))],
        1 => vec![begin(&format!("client pause {length} all"))],
        2 => vec![begin(&format!("client pause {length} write"))],
        3 => vec![begin("client pause 6000 write"), end("client unpause")],
        4 => vec![begin("config set maxmemory 1"), end("config set maxmemory 0")],
        5 => vec![
            begin("config set min-replicas-to-write 3"),
            end("config set min-replicas-to-write 0"),
        ],
        6 => vec![migrating, end(&format!("cluster setslot {slot} stable"))],
        7 => vec![
            migrating,
            format!(
                "after {length}ms redis-cli -p {peer} cluster setslot {slot} importing {{{node}.id}}"
            ),
        ],
        8 => vec![format!("after {start}ms cut clients <-> {node} for {length}ms")],
        9 => vec![format!("after {start}ms cut {node} -> clients for {length}ms")],
        _ => vec![
            begin(&format!("cluster delslots {slot}")),
            end(&format!("cluster addslots {slot}")),
        ],
    }
}
