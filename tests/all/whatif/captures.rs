//! Checks that every command reads the same cluster from the same files.

use serde_json::Value;

use crate::support::project::Project;
use crate::support::size::scaled;
use sim_core::{RngPurpose, Seed, SmallRngStream};
use sim_scenario::plan::Plan;

/// The output of the manual's capture command on Redis 7.4.7 with `save ""`, and on Valkey 9.1.2 with an
/// AOF and the password `s3cr3t:pw`.
const REAL_CACHE: &str = include_str!("../../data/whatif/real_cache.txt");
const REAL_AOF: &str = include_str!("../../data/whatif/real_aof.txt");
const SIX_PODS: &str = include_str!("../../data/whatif/six_pods.txt");
const DRAIN_ORDER: &str = include_str!("../../data/whatif/drain_order.txt");

/// A random cluster of six pods, and the files that describe it.
struct RandomCluster {
    has_aof: bool,
    has_save_points: bool,
    timeout_ms: u32,
    size_mb: u64,
    pods: String,
    entries: Vec<String>,
    info: String,
    /// The command that prints the settings, and its output.
    settings: (&'static str, String),
}

impl RandomCluster {
    fn generate(rng: &mut SmallRngStream) -> RandomCluster {
        let has_aof = rng.below(2) == 0;
        let has_save_points = rng.below(2) == 0;
        let timeout_ms = 1_000 + 500 * rng.below(2);
        let size_mb = [0, 40][rng.below(2) as usize];

        let mut pods = "NAME   READY   STATUS    RESTARTS   AGE   IP         NODE\n".to_owned();
        let mut entries = Vec::new();
        for node in 0..6_u32 {
            let shard = node % 3;
            let worker = rng.below(4);
            pods += &format!(
                "kv-{node}   1/1     Running   0          9d    10.0.0.{}   w{worker}\n",
                node + 1
            );

            let id = |node: u32| (node + 1).to_string().repeat(40);
            let (role, slots) = match node {
                0 => ("myself,master -".to_owned(), " 0-5460"),
                1 => ("master -".to_owned(), " 5461-10922"),
                2 => ("master -".to_owned(), " 10923-16383"),
                _ => (format!("slave {}", id(shard)), ""),
            };
            let (ip, epoch) = (node + 1, shard + 1);
            entries.push(format!(
                "{} 10.0.0.{ip}:6379@16379 {role} 0 1 {epoch} connected{slots}\n",
                id(node)
            ));
        }

        // Only INFO shows the AOF, and only that of one master.
        let info = format!(
            "$ kubectl exec kv-1 -- redis-cli info\n# Server\nredis_version:7.4.7\n# Memory\n\
             used_memory:{}\n# Persistence\naof_enabled:{}\n# Replication\nrole:master\n",
            (size_mb << 20) + 1_000,
            u8::from(has_aof)
        );
        let save = if has_save_points { "900 1" } else { "" };
        let settings = match rng.below(3) {
            0 => {
                ("cat redis.conf", format!("cluster-node-timeout {timeout_ms}\nsave \"{save}\"\n"))
            }
            1 => (
                "redis-cli config get '*'",
                format!("save\n{save}\ncluster-node-timeout\n{timeout_ms}\n"),
            ),
            _ => (
                "helm get values kv",
                format!(
                    "redis:\n  configmap: |\n    save \"\"\n    save \"{save}\"\n    cluster-node-timeout {timeout_ms}\n"
                ),
            ),
        };
        RandomCluster {
            has_aof,
            has_save_points,
            timeout_ms,
            size_mb,
            pods,
            entries,
            info,
            settings,
        }
    }

    /// Writes the parts to separate files, and in a random order to `all.txt`.
    fn project(&self, rng: &mut SmallRngStream) -> Project {
        let (command, settings) = &self.settings;
        let lines = Vec::from_iter(self.entries.iter().map(String::as_str));
        let parts = [
            format!("$ kubectl get pods -o wide\n{}", self.pods),
            format!(
                "$ kubectl exec kv-0 -- redis-cli cluster nodes\n{}",
                rng.shuffled(&lines).concat()
            ),
            self.info.clone(),
            format!("$ {command}\n{settings}"),
        ];
        let all = rng.shuffled(&parts.each_ref().map(String::as_str)).concat();
        Project::with(&[
            ("pods", &self.pods),
            ("nodes", &lines.concat()),
            ("info", &self.info),
            ("settings", settings),
            ("all.txt", &all),
            ("runbook.toml", "cluster.nodes = 'all.txt'\nscript.steps = ['wait 1s']"),
        ])
    }

    #[track_caller]
    fn assert_is_loaded(&self, plan: &Plan) {
        assert_eq!((plan.nodes.len(), plan.version().name()), (6, "redis-7.4"));
        for node in &plan.nodes {
            assert_eq!(node.config.appendonly, self.has_aof);
            assert_eq!(!node.config.save.is_empty(), self.has_save_points);
            assert_eq!(node.config.node_timeout.0, i64::from(self.timeout_ms));
            assert_eq!(node.data.ballast.bytes >> 20, self.size_mb);
        }
        assert!(plan.roster.has_pods);
        assert_eq!(plan.roster.chart.is_some(), self.settings.0.starts_with("helm"));
    }
}

/// Calls `check` with some random clusters, each in a project that also has its `draft.toml`.
fn for_random_clusters(count: u64, check: impl Fn(&RandomCluster, &Project)) {
    for seed in 0..count {
        let mut rng = Seed(seed).small_stream(RngPurpose::TestCase, 0, 0);
        let cluster = RandomCluster::generate(&mut rng);
        let project = cluster.project(&mut rng);
        project.sim("new --from settings info nodes pods draft.toml").assert(0, &[]);
        check(&cluster, &project);
    }
}

fn output(project: &Project, args: &str) -> String {
    let finished = project.sim_quoted(args);
    finished.assert(0, &[]);
    finished.stdout
}

#[test]
fn every_form_of_a_capture_gives_its_cluster() {
    for_random_clusters(scaled(4, 24), |cluster, project| {
        let files = |name: &str| Ok(project.read(name).into_bytes());
        let load = |text: String| {
            let plan = sim_scenario::load_with("", text.as_bytes(), &[], &files);
            plan.unwrap_or_else(|rejected| panic!("{}", rejected.render()))
        };
        let draft = project.read("draft.toml");
        assert_eq!(output(project, "new --from all.txt -"), draft);
        output(project, "new --from pods nodes info settings");
        assert_eq!(project.read("scenario.toml"), draft);
        cluster.assert_is_loaded(&load(draft));
        cluster.assert_is_loaded(&load(project.read("runbook.toml")));
        cluster.assert_is_loaded(&load(output(project, "fuzz nodes settings pods info --show 0")));
    });
}

#[test]
fn every_form_of_a_capture_gives_the_same_prediction() {
    const FAULTS: [&str; 4] =
        ["kill kv-1", "restart kv-0", "delete pod kv-2", "drain all one-at-a-time"];
    let figures =
        ["verdict", "outage_us", "lost_writes", "slots_losing_keys", "runs_losing_unsaved_writes"];

    for_random_clusters(scaled(1, 8), |_, project| {
        for fault in &FAULTS[..scaled(2, 4) as usize] {
            let predict = |files: &str| {
                let args = format!("whatif {files} '{fault}' --runs 1 --rate 10 --format json");
                let record: Value = serde_json::from_str(&output(project, &args)).unwrap();
                figures.map(|name| record[name].clone())
            };
            let expected = predict("pods nodes info settings");
            for files in ["all.txt", "draft.toml", "runbook.toml"] {
                assert_eq!(predict(files), expected, "{files}: {fault}");
            }
        }
    });
}

#[test]
#[ignore = "slow"]
fn every_form_of_a_capture_gives_the_same_search_and_diagnosis() {
    for_random_clusters(4, |_, project| {
        let fatal_hosts = |files: &str| {
            let finished =
                project.sim(&format!("fuzz {files} --survive=host --runs 1 --format json"));
            let summary: Value =
                serde_json::from_str(finished.stdout.lines().last().unwrap()).unwrap();
            let hosts = summary["domains"].as_array().unwrap().iter();
            Vec::from_iter(hosts.map(|host| (host["name"].clone(), host["stays_down"].clone())))
        };
        let problems = |files: &str| {
            let finished = project.sim(&format!("diagnose {files} --format json"));
            let report: Value = serde_json::from_str(&finished.stdout).unwrap();
            report["findings"].as_array().unwrap().len()
        };
        let separate = "info pods settings nodes";
        for files in ["all.txt", "draft.toml", "nodes pods info settings"] {
            assert_eq!(fatal_hosts(files), fatal_hosts(separate), "{files}");
            assert_eq!(problems(files), problems(separate), "{files}");
        }
    });
}

#[test]
fn the_restart_of_a_real_master_is_predicted() {
    // Both real masters refused writes for 2.4 s. The cache's shard went from 1,005 keys to none, and
    // the other kept all.
    for (capture, port, lost_slots) in [(REAL_CACHE, 21_000, 5_461), (REAL_AOF, 22_000, 0)] {
        let project = Project::with(&[("cluster.txt", capture)]);
        let args =
            format!("whatif cluster.txt restart 127.0.0.1:{port} --runs 1 --rate 10 --format json");
        let record: Value = serde_json::from_str(&output(&project, &args)).unwrap();
        assert_eq!(record["slots_losing_keys"], lost_slots, "{record}");
        assert!(
            (2_000_000..3_200_000).contains(&record["outage_us"]["max"].as_u64().unwrap()),
            "{record}"
        );
        assert_eq!(record["unknowns"], Value::Array(Vec::new()));
    }
}

#[test]
fn a_node_keeps_the_settings_in_which_it_differs() {
    let (before, last) = REAL_AOF.rsplit_once("cluster-node-timeout\n5000").unwrap();
    let project =
        Project::with(&[("cluster.txt", &format!("{before}cluster-node-timeout\n7000{last}"))]);
    let plan = sim_scenario::load("", output(&project, "new --from cluster.txt -").as_bytes(), &[])
        .unwrap();
    let mut timeouts = Vec::from_iter(plan.nodes.iter().map(|node| node.config.node_timeout.0));
    timeouts.sort_unstable();
    assert_eq!(timeouts, [5_000, 5_000, 5_000, 5_000, 5_000, 7_000]);
}

#[test]
fn no_output_has_a_captured_password() {
    let values = format!("{SIX_PODS}$ helm get values kv\npassword: s3cr3t\nusePassword: true\n");
    let conf = format!("{SIX_PODS}$ cat redis.conf\nrequirepass s3cr3t\nmasterauth s3cr3t\n");
    for capture in [REAL_AOF, &values, &conf] {
        let inline = format!(
            "script.steps = ['wait 1s']\ncluster.nodes = '''\n{}'''",
            capture.replace(['\x1b', '\r'], "")
        );
        let project = Project::with(&[("cluster.txt", capture), ("inline.toml", &inline)]);
        for args in
            ["new --from cluster.txt -", "fuzz cluster.txt --show 0", "fuzz inline.toml --show 0"]
        {
            project.sim(args).assert(0, &[]).assert_lacks("s3cr3t");
        }
        assert!(!sim_scenario::for_sharing(&inline).unwrap().contains("s3cr3t"));
    }

    let misaligned = "masterauth\ntcp-backlog\n511\nrequirepass\ns3cr3t\n";
    let project = Project::with(&[("nodes.txt", SIX_PODS), ("config.txt", misaligned)]);
    project
        .sim("diagnose nodes.txt config.txt")
        .assert(2, &["config.txt:1"])
        .assert_lacks("s3cr3t");
}

#[test]
fn a_scenario_gives_its_cluster_to_a_prediction() {
    let scenario = "config.cluster-node-timeout = 2000\n\
        [cluster]\nmasters = 3\nreplicas-per-master = 1\nversion = 'valkey-9.1'\nzones = ['a', 'b']\n\
        names = 'db-{1..6}'\n[script]\nsteps = ['kill db-3']";
    let project = Project::with(&[("a.toml", scenario)]);
    let finished = project.sim("whatif a.toml kill db-1 --runs 1 --rate 5");
    finished.assert(0, &["Valkey recovers on its own", "cluster-node-timeout 2000"]);
    project.sim("whatif a.toml kill each zone --runs 1 --rate 5").assert(0, &["1 of 2 zones"]);
}

#[test]
fn files_without_a_listing_are_refused_alike() {
    let project =
        Project::with(&[("redis.conf", "appendonly yes\n"), ("other.conf", "save 900 1\n")]);
    for args in
        ["whatif FILES kill 7000", "diagnose FILES", "fuzz FILES", "new a.toml --from FILES"]
    {
        let finished = project.sim(&args.replace("FILES", "redis.conf other.conf"));
        finished.assert(2, &["the input has settings, but no listing"]);
        project
            .sim(&args.replace("FILES", "redis.conf inof.txt"))
            .assert(2, &["cannot read inof.txt"]);
    }
}

#[test]
#[ignore = "slow"]
fn a_pod_is_restarted_although_a_host_fails_in_the_same_fault() {
    let project = Project::with(&[("nodes.txt", SIX_PODS)]);
    let predict = |faults: &str| {
        output(&project, &format!("whatif nodes.txt {faults} --runs 2 --set data.size=0"))
    };
    let together = predict("'kill kv-0 host w4'");
    assert_eq!(together, predict("'kill kv-0' 'kill host w4'"));
    assert!(together.contains("The kubelet restarts kv-0."), "{together}");
}

#[test]
#[ignore = "slow"]
fn the_seed_decides_the_order_of_a_workers_evictions() {
    let drain = "drain worker-1 worker-2 worker-3 one-at-a-time readiness ping prestop failover";
    let project = Project::with(&[("nodes.txt", DRAIN_ORDER)]);
    let args = format!("whatif nodes.txt '{drain}' --runs 6 --set data.load-speed=100mb");
    let report = output(&project, &args).replace('\n', " ");
    assert!(report.contains("up to 144 s. At worst, all slots are unavailable"), "{report}");

    // Pods that the step names one by one keep their order.
    let first_evicted = |targets: &str, seed: u32| {
        let steps = format!("['drain {targets} one-at-a-time for 1s']");
        project.write(
            "a.toml",
            &format!("cluster.nodes = 'nodes.txt'\ndata.size = 0\nscript.steps = {steps}"),
        );
        let transcript = output(&project, &format!("run a.toml --seed {seed}"));
        transcript.find("pod cache-0") < transcript.find("pod cache-3")
    };
    let orders = |targets| Vec::from_iter((1..=8).map(|seed| first_evicted(targets, seed)));
    assert!(orders("worker-1").contains(&true) && orders("worker-1").contains(&false));
    assert_eq!(orders("cache-0 cache-3"), [true; 8]);
}
