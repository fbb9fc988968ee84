//! The durations between which a single fault begins to do harm agree with sweeps of fresh seeds.

use serde_json::Value;

use crate::support::project::Project;
use crate::support::size::extended;

/// The masters, the replicas per master, and the other settings of each cluster.
const CLUSTERS: [(u32, u32, &str); 10] = [
    (3, 1, "config.cluster-node-timeout = 3000"),
    (3, 2, "config.cluster-node-timeout = 1000\ncluster.version = 'valkey-9.1'"),
    (5, 1, "config.cluster-node-timeout = 8000\ncluster.version = 'redis-8.10'"),
    (4, 1, "config.cluster-node-timeout = 60000\ncluster.version = 'redis-7.2'"),
    (3, 0, "config.cluster-node-timeout = 5000\ncluster.version = 'redis-7.0'"),
    (3, 1, "config.min-replicas-to-write = 1\nconfig.cluster-node-timeout = 30000"),
    (6, 2, "config.cluster-require-full-coverage = false\ncluster.version = 'valkey-8.1'"),
    (3, 1, "config.cluster-node-timeout = 4000\nnetwork.latency = '40ms..80ms'"),
    (9, 1, "config.cluster-node-timeout = 10000\ncluster.version = 'redis-8.2'"),
    (3, 1, "config.requirepass = 'x'\nconfig.masterauth = 'x'\ndata.size = '2gb'"),
];

/// Returns the number of 40 fresh seeds in which a cut of `nodes` causes a failover or an outage.
fn harmful_runs(project: &Project, cluster: &str, nodes: &str, millis: f64) -> usize {
    let cut = format!("partition {nodes} | rest for {millis:.0}ms");
    let wait = format!("wait {:.0}ms", 2.0 * millis + 5_000.0);
    project.write(
        "cut.toml",
        &format!("{cluster}\nscript.steps = ['wait 5s..35s', '{cut}', '{wait}']"),
    );
    let sweep =
        "sweep cut.toml --seeds 500..539 --measure failovers,slot-seconds --format csv -j 1";
    let csv = project.sim(sweep).assert(0, &[]).stdout.clone();

    let runs = csv.lines().filter(|line| line.starts_with("run,"));
    let harms =
        Vec::from_iter(runs.map(|run| run.rsplit(',').take(2).any(|it| it.parse() != Ok(0.0))));
    assert_eq!(harms.len(), 40, "{csv}");
    harms.into_iter().filter(|&is_harmful| is_harmful).count()
}

#[test]
#[ignore = "slow"]
fn a_sweep_confirms_each_threshold_within_a_tenth() {
    for (masters, replicas, settings) in &CLUSTERS[..extended(1, 10) as usize] {
        let cluster = format!(
            "cluster.formed = true\ncluster.masters = {masters}\ncluster.replicas-per-master = {replicas}\n{settings}"
        );
        let profile = "faults = ['partition']\nsteps = 1\ntime-scales = ['1ms']\nclients = 0";
        let project = Project::with(&[("a.toml", &cluster), ("p.toml", profile)]);
        let stdout = project.sim("fuzz a.toml --profile p.toml --format json").stdout;
        let summary: Value = serde_json::from_str(stdout.lines().last().unwrap()).unwrap();

        let thresholds = summary["thresholds"].as_array().unwrap();
        assert_eq!(thresholds.len(), if *replicas == 0 { 1 } else { 3 }, "{cluster}");
        for threshold in thresholds {
            let shard = Vec::from_iter((0..=*replicas).map(|n| (7000 + n * masters).to_string()));
            let nodes = match threshold["fault"].as_str().unwrap() {
                "master-cut" => shard[0].clone(),
                "replica-cut" => shard[1].clone(),
                _ => shard.join(" "),
            };
            let harmful = |millis| harmful_runs(&project, &cluster, &nodes, millis);

            let low = threshold["harmless_ms"].as_f64().unwrap();
            // The least of 20 values has a tail below it, which is long if TCP's backoff rivals the timeout.
            let outliers = usize::from(low < 1_000.0);
            assert!(harmful(low * 0.9) <= outliers, "{threshold} of {cluster}");
            let Some(high) = threshold["harmful_ms"].as_f64() else { continue };
            assert!(harmful(low * 1.1) > 0, "{threshold} of {cluster}");
            assert!(harmful(high * 0.9) < 40, "{threshold} of {cluster}");
            assert_eq!(harmful(high * 1.1), 40, "{threshold} of {cluster}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_cut_that_starts_a_resync_loop_is_not_harmless() {
    let replica_cut = |size: &str| {
        let cluster = format!(
            "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}
            data = {{ size = '{size}', writes = '40mb/s' }}"
        );
        let profile = "faults = ['partition']\nsteps = 1\ntime-scales = ['1ms']\nclients = 0";
        let project = Project::with(&[("a.toml", &cluster), ("p.toml", profile)]);
        let stdout = project.sim("fuzz a.toml --profile p.toml --seeds 0..74 --format json").stdout;
        let summary: Value = serde_json::from_str(stdout.lines().last().unwrap()).unwrap();
        let mut thresholds = summary["thresholds"].as_array().unwrap().iter();
        thresholds.find(|threshold| threshold["fault"] == "replica-cut").unwrap().clone()
    };

    // The writes fill the replica's 256 MB output buffer in 6.4 s. TCP's backoff lets a 4 s cut do so.
    let large = replica_cut("20gb");
    assert!(large["harmless_ms"].as_u64().is_some_and(|millis| millis < 4_000), "{large}");
    assert!(large["harmful_ms"].as_u64().is_some_and(|millis| millis <= 6_400), "{large}");
    assert_eq!((&large["resync_loop"], &large["outage"]), (&true.into(), &false.into()));

    let small = replica_cut("10mb");
    assert_eq!(small["harmless_ms"], small["longest_tried_ms"], "{small}");
}
