//! Checks that a diagnosis finds the single failures after which `min-replicas-to-write` stops writes.

use serde_json::Value;

use crate::support::project::Project;

const REQUIRES_ONE: &str = "min-replicas-to-write 1\ncluster-node-timeout 1000\n";

/// Returns a listing of three shards, whose nodes are on these hosts. The master comes first.
fn listing(shards: [&[u8]; 3]) -> String {
    let slots = ["0-5460", "5461-10922", "10923-16383"];
    let mut text = String::new();
    for (shard, hosts) in shards.into_iter().enumerate() {
        let id = |member: usize| format!("{}{member}", shard + 1).repeat(20);
        for (member, host) in hosts.iter().enumerate() {
            let port = 7_000 + 10 * shard + member;
            let (role, slots) = match (shard, member) {
                (0, 0) => ("myself,master -".to_owned(), slots[0]),
                (_, 0) => ("master -".to_owned(), slots[shard]),
                _ => (format!("slave {}", id(0)), ""),
            };
            let (id, epoch) = (id(member), shard + 1);
            text += &format!(
                "{id} 10.0.0.{host}:{port}@1{port} {role} 0 1 {epoch} connected {slots}\n"
            );
        }
    }
    text
}

fn project(shards: [&[u8]; 3], settings: &str) -> Project {
    Project::with(&[("nodes.txt", &listing(shards)), ("redis.conf", settings)])
}

const ONE_REPLICA: [&[u8]; 3] = [&[1, 4], &[2, 5], &[3, 6]];
const TWO_REPLICAS: [&[u8]; 3] = [&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]];
const REPLICAS_ON_ONE_HOST: [&[u8]; 3] = [&[1, 4, 4], &[2, 5, 5], &[3, 6, 6]];

#[test]
fn the_smallest_fatal_loss_is_named() {
    let diagnose = |shards, settings, options| {
        project(shards, settings).sim(&format!("diagnose nodes.txt redis.conf {options}"))
    };
    let json = "--format json";
    diagnose(ONE_REPLICA, REQUIRES_ONE, json).assert(1, &["no-spare-replica", "loss of one node"]);
    diagnose(REPLICAS_ON_ONE_HOST, REQUIRES_ONE, json).assert(1, &["loss of one host"]);
    let zones = "--format json --zone a=10.0.0.1,10.0.0.2 --zone b=10.0.0.3";
    diagnose(TWO_REPLICAS, REQUIRES_ONE, zones).assert(1, &["loss of one zone"]);

    diagnose(TWO_REPLICAS, REQUIRES_ONE, "").assert(0, &[]);
    diagnose(ONE_REPLICA, "min-replicas-to-write 1\nmin-replicas-max-lag 0\n", "").assert(0, &[]);
}

#[test]
#[ignore = "slow"]
fn a_cluster_is_healthy_exactly_if_it_survives_the_loss_of_each_host() {
    for shards in [ONE_REPLICA, TWO_REPLICAS, REPLICAS_ON_ONE_HOST] {
        for required in 0..=1 {
            let settings = format!(
                "min-replicas-to-write {required}\ncluster-node-timeout 1000\n\
                 cluster-allow-replica-migration no\n"
            );
            let project = project(shards, &settings);
            let predicted =
                project.sim("whatif nodes.txt redis.conf kill each host --runs 1 --format json");
            let mut hosts = predicted.assert(0, &[]).stdout.lines();
            let survives =
                hosts.all(|host| serde_json::from_str::<Value>(host).unwrap()["recovered"] == 1);
            project.sim("diagnose nodes.txt redis.conf").assert(i32::from(!survives), &[]);
        }
    }
}
