//! Breaks clusters with the fuzzer's schedules, which are independent of the adviser's histories.

use sim_advice::diagnosis::Problem;
use sim_core::{RngPurpose, Seed, Span};
use sim_fuzz::{Campaign, FaultKind, FuzzedServer, Profile};
use sim_scenario::ScriptStep;

use super::cluster::{Backend, GENERATIONS, TestCluster};
use super::snapshot::Snapshot;

/// The number of fuzzer seeds that belong to one seed of the loop.
const ATTEMPTS: u64 = 100;

/// Returns the first end state with an outage. For a third of the seeds, any problem is enough.
pub fn broken_cluster<'b>(
    seed: u64,
    version: &'static str,
    backend: Backend<'b>,
) -> (TestCluster<'b>, Snapshot) {
    let needs_outage = Seed(seed).stream(RngPurpose::Identity, 1, 0).below(3) > 0;
    for attempt in 0..ATTEMPTS {
        let mut cluster = generate(Seed(seed * ATTEMPTS + attempt), version, backend);
        let state = cluster.observe();
        if state.servers.is_empty() {
            continue;
        }
        if state.has_outage() || (!needs_outage && has_problem(&mut cluster, &state)) {
            return (cluster, state);
        }
    }
    panic!("no schedule of seed {seed} breaks the cluster");
}

fn has_problem(cluster: &mut TestCluster<'_>, state: &Snapshot) -> bool {
    let input: String = state.servers.iter().map(|server| server.pasted(false)).collect();
    cluster
        .diagnose(&input)
        .is_none_or(|it| !matches!(&it.problems()[..], [Problem::SingleHost(_)]))
}

/// Favours the faults that leave lasting damage, and omits those that real servers do not support.
fn profile(version: &'static str) -> Profile {
    let mut profile = Profile::default();
    profile.version = Some(version);
    profile.clients = 0;
    profile.faults_per_case = (4, 9);
    profile.long_cut_percent = 0;
    profile.node_timeouts = vec![Span::secs(2)];
    profile.latencies.truncate(2);
    profile.set_weight(FaultKind::Kill, 20);
    for kind in
        [FaultKind::LoseDisk, FaultKind::LoseConfig, FaultKind::Forget, FaultKind::AbortReshard]
    {
        profile.set_weight(kind, 6);
    }
    for kind in FuzzedServer::UNSUPPORTED_FAULTS {
        profile.set_weight(kind, 0);
    }
    profile
}

fn generate<'b>(seed: Seed, version: &'static str, backend: Backend<'b>) -> TestCluster<'b> {
    let file = Campaign { profile: profile(version), base: None }.generate_case(seed);
    let mut random = seed.stream(RngPurpose::Identity, 0, 0);
    let mut faults = Vec::new();
    let mut last_millis = 0;
    for step in &file.script.value.steps {
        let ScriptStep::Line(line) = &step.value else { panic!("the fuzzer generates no loops") };
        let Some(delayed) = line.strip_prefix("after ") else {
            // This step waits for the end of the faults.
            faults.push(line.clone());
            break;
        };
        let delay = sim_scenario::units::duration(delayed.split(' ').next().unwrap());
        last_millis = delay.unwrap().as_micros() / 1_000;

        // The fuzzer keeps a quorum and a node of each shard alive, so cancel some restarts.
        let is_crash = matches!(FaultKind::of(line), Some(FaultKind::Kill | FaultKind::Segfault));
        let stays_down = random.below(2) == 0;
        faults.push(match line.split_once(" for ") {
            Some((crash, _)) if is_crash && stays_down => crash.to_owned(),
            _ => line.clone(),
        });
    }

    let mut cluster = TestCluster::new(file, version, backend);
    if random.below(4) > 0 {
        cluster.save_all();
    }
    for generation in 2..=GENERATIONS {
        let delay = 1 + last_millis * u64::from(generation - 2) / u64::from(GENERATIONS - 2);
        let port = 7_000 + random.below(6) as u16;
        cluster.write(generation, port, &format!("after {delay}ms "));
    }
    cluster.log += &format!("{}\n", faults.join("\n"));
    cluster.steps.extend(faults);
    cluster
}
