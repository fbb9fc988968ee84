//! Reproduces the power-loss weaknesses from `scenarios/found` on real servers. `sim verify` cannot
//! do this, because it cannot inject a power loss.
//!
//! Each test is named after its scenario. Instead of cutting the power, it recreates the state that
//! a power loss would leave.
#![allow(clippy::disallowed_methods)] // Real servers need the wall clock.

use std::fs;
use std::thread;
use std::time::Duration;

use sim_core::Reply;
use sim_servers::process::LOG_FILE;

use crate::support::real::{Binaries, Servers};

/// A real cluster whose nodes are numbered in ascending order of node ID. The masters come first,
/// followed by the first replica of each master, and so on.
struct Cluster {
    servers: Servers,
    /// Maps a node number to its index in `servers`.
    order: Vec<usize>,
    ids: Vec<String>,
}

impl Cluster {
    /// Starts and joins the servers. Returns `None` if no Redis binaries are available.
    fn form(masters: usize, replicas: usize, node_timeout: &str, settings: &[&str]) -> Cluster {
        let binaries = Binaries::find();
        let count = masters * (1 + replicas);
        let mut servers = Servers::start(&binaries, 0);
        let usual = ["--cluster-enabled", "yes", "--cluster-node-timeout", node_timeout];
        for _ in 0..count {
            servers.add(&[&usual[..], settings].concat());
        }
        // Use a short node timeout while the cluster forms, to speed up gossip.
        let set_timeout = |servers: &Servers, timeout: &str| {
            let command = format!("CONFIG SET cluster-node-timeout {timeout}");
            for number in 0..count {
                servers.call_ok(number, &command);
            }
        };
        set_timeout(&servers, "1000");
        let mut order: Vec<usize> = (0..count).collect();
        order.sort_by_key(|&number| servers.id(number));
        let ids = order.iter().map(|&number| servers.id(number)).collect();
        let cluster = Cluster { servers, order, ids };
        cluster.connect(masters);
        set_timeout(&cluster.servers, node_timeout);
        cluster
    }

    fn connect(&self, masters: usize) {
        let count = self.ids.len();
        for master in 0..masters {
            let slots = 16_384 * master / masters..16_384 * (master + 1) / masters;
            let slots: Vec<String> = slots.map(|slot| slot.to_string()).collect();
            self.tell(master, &format!("CLUSTER ADDSLOTS {}", slots.join(" ")));
            self.tell(master, &format!("CLUSTER SET-CONFIG-EPOCH {}", master + 1));
        }
        for node in 0..count {
            for other in 0..node {
                self.tell(node, &format!("CLUSTER MEET 127.0.0.1 {}", self.port(other)));
            }
        }
        self.until("all nodes know each other", || {
            (0..count).all(|node| {
                let nodes = self.nodes(node);
                nodes.len() == count && !nodes.iter().any(|line| line.contains("handshake"))
            })
        });
        for node in masters..count {
            self.tell(node, &format!("CLUSTER REPLICATE {}", self.ids[(node - masters) % masters]));
        }
        self.until("the cluster is healthy", || {
            (0..count).all(|node| {
                self.info(node, "cluster_state") == "ok"
                    && (masters..count)
                        .all(|replica| self.follows(node, replica, (replica - masters) % masters))
            }) && (masters..count).all(|replica| self.is_linked(replica))
        });
    }

    fn port(&self, node: usize) -> u16 {
        self.servers.port(self.order[node])
    }

    fn call(&self, node: usize, command: &str) -> Reply {
        self.servers.call(self.order[node], command)
    }

    fn tell(&self, node: usize, command: &str) {
        self.servers.call_ok(self.order[node], command);
    }

    fn info(&self, node: usize, field: &str) -> String {
        self.servers.cluster_info(self.order[node], field)
    }

    fn kill(&mut self, node: usize) {
        self.servers.kill(self.order[node]);
    }

    fn start_again(&mut self, node: usize, settings: &[&str]) {
        self.servers.restart(self.order[node], settings);
    }

    /// Returns a node's log, across all of its restarts.
    fn log(&self, node: usize) -> String {
        fs::read_to_string(self.servers.file(self.order[node], LOG_FILE)).expect("a log")
    }

    fn until(&self, what: &str, holds: impl FnMut() -> bool) {
        self.servers.wait_until(what, holds);
    }

    /// Returns the lines of a node's CLUSTER NODES reply.
    fn nodes(&self, node: usize) -> Vec<String> {
        let reply = self.call(node, "CLUSTER NODES");
        reply.text().unwrap_or_default().lines().map(str::to_owned).collect()
    }

    /// Returns the entry for `other` in `node`'s CLUSTER NODES output, from the flags onwards.
    /// Returns an empty string if `node` does not know `other`.
    fn sees(&self, node: usize, other: usize) -> String {
        let nodes = self.nodes(node);
        let line = nodes.iter().find(|line| line.starts_with(&self.ids[other]));
        line.and_then(|line| line.splitn(3, ' ').nth(2)).unwrap_or_default().to_owned()
    }

    /// Returns the config epoch of `other` in the view of `node`.
    fn epoch(&self, node: usize, other: usize) -> String {
        self.sees(node, other).split(' ').nth(4).unwrap_or_default().to_owned()
    }

    /// Runs CLUSTER BUMPEPOCH and returns the new epoch.
    fn bump_epoch(&self, node: usize) -> String {
        let reply = self.call(node, "CLUSTER BUMPEPOCH");
        let epoch = reply.text().and_then(|text| text.strip_prefix("BUMPED "));
        epoch.expect("a new epoch").to_owned()
    }

    /// Returns true if `node` lists `replica` as a replica of `master`.
    fn follows(&self, node: usize, replica: usize, master: usize) -> bool {
        self.sees(node, replica).contains(&format!("slave {} ", self.ids[master]))
    }

    fn is_linked(&self, replica: usize) -> bool {
        let reply = self.call(replica, "INFO replication");
        reply.text().unwrap_or_default().contains("master_link_status:up")
    }
}

#[test]
#[ignore = "wall clock"]
fn refused_for_ever() {
    // Disable the data age check, which would stop a restarted replica from starting an election.
    let any_age = ["--cluster-replica-validity-factor", "0"];
    let mut cluster = Cluster::form(3, 1, "1000", &any_age);
    cluster.kill(3);
    let epoch = cluster.bump_epoch(0);
    cluster.until("the other masters know the epoch", || {
        [1, 2].iter().all(|&node| cluster.epoch(node, 0) == epoch)
    });
    cluster.kill(0);
    cluster.start_again(3, &[]);
    let refused = format!("slot 0 epoch ({epoch}) > reqEpoch (1)");
    cluster.until("votes are refused again and again", || {
        [1, 2].iter().all(|&node| cluster.log(node).matches(&refused).count() >= 3)
    });
    assert!(cluster.follows(3, 3, 0));
    assert_eq!(cluster.info(1, "cluster_state"), "fail");
}

#[test]
#[ignore = "wall clock"]
fn power_loss_undoes_a_move() {
    let mut cluster = Cluster::form(3, 0, "2000", &[]);
    let ids = cluster.ids.clone();
    let file = cluster.servers.file(cluster.order[0], "nodes.conf");
    let mut synced = Vec::new();
    for slot in [5461, 5462] {
        cluster.tell(0, &format!("CLUSTER SETSLOT {slot} IMPORTING {}", ids[1]));
        cluster.tell(1, &format!("CLUSTER SETSLOT {slot} MIGRATING {}", ids[0]));
        for node in [0, 1, 2] {
            cluster.tell(node, &format!("CLUSTER SETSLOT {slot} NODE {}", ids[0]));
        }
        if synced.is_empty() {
            synced = fs::read(&file).expect("a nodes.conf");
        }
    }
    // Emulate a power loss by restoring nodes.conf to its last synced contents.
    cluster.kill(0);
    fs::write(&file, synced).expect("nodes.conf should be writable");
    cluster.start_again(0, &[]);
    thread::sleep(Duration::from_secs(15));
    for (node, other) in [(0, 1), (1, 0)] {
        let moved = format!("MOVED 5462 127.0.0.1:{}", cluster.port(other));
        assert_eq!(cluster.call(node, "GET irp").error(), Some(moved.as_str()));
        assert_eq!(cluster.info(node, "cluster_state"), "ok");
    }
}
