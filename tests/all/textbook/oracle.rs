//! The ordinary clusters, and what the cluster specification predicts for them.
//!
//! This file uses no code of the simulator.

use std::collections::BTreeMap;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Recovers,
    RefusesWrites,
    Down,
    /// The cluster is down, and no remaining node has the data of some shard.
    LosesShard,
}

#[derive(Debug, Clone, Copy)]
pub struct Node {
    pub port: u16,
    pub shard: usize,
    pub is_master: bool,
    pub may_fail_over: bool,
    pub host: usize,
    pub zone: usize,
}

#[derive(Debug, Clone)]
pub struct Layout {
    pub shards: usize,
    pub nodes: Vec<Node>,
    pub min_replicas_to_write: usize,
}

/// A node, host or zone.
#[derive(Debug)]
pub struct Domain {
    /// The name in a step.
    pub name: String,
    pub ports: Vec<u16>,
}

impl Layout {
    /// Returns a cluster in one zone, with a host for each node. The masters come first.
    pub fn new(shards: usize, replicas: usize) -> Layout {
        let nodes = (0..shards * (1 + replicas)).map(|index| Node {
            port: 7000 + index as u16,
            shard: index % shards,
            is_master: index < shards,
            may_fail_over: true,
            host: index + 1,
            zone: 0,
        });
        Layout { shards, nodes: nodes.collect(), min_replicas_to_write: 0 }
    }

    pub fn on_hosts(mut self, hosts: impl IntoIterator<Item = usize>) -> Layout {
        for (node, host) in self.nodes.iter_mut().zip(hosts) {
            node.host = host;
        }
        self
    }

    pub fn in_zones(mut self, zone_of: impl Fn(&Node) -> usize) -> Layout {
        for node in &mut self.nodes {
            node.zone = zone_of(node);
        }
        self
    }

    /// Returns each node, and each host and zone that has several nodes but not all.
    pub fn domains(&self) -> Vec<Domain> {
        let mut domains = Vec::new();
        let mut groups: BTreeMap<String, Vec<u16>> = BTreeMap::new();
        for node in &self.nodes {
            domains.push(Domain { name: node.port.to_string(), ports: vec![node.port] });
            groups
                .entry(format!("host 10.0.{}.{}", node.zone, node.host))
                .or_default()
                .push(node.port);
            groups.entry(format!("zone z{}", node.zone)).or_default().push(node.port);
        }
        for (name, ports) in groups {
            if (2..self.nodes.len()).contains(&ports.len()) {
                domains.push(Domain { name, ports });
            }
        }
        domains
    }

    /// Returns the outcome for clients of the remaining nodes.
    pub fn predict(&self, lost: &Domain) -> Outcome {
        let mut shards = vec![Vec::new(); self.shards];
        for node in self.nodes.iter().filter(|node| !lost.ports.contains(&node.port)) {
            shards[node.shard].push(node);
        }
        if shards.iter().any(Vec::is_empty) {
            return Outcome::LosesShard;
        }

        let masters = shards.iter().flatten().filter(|node| node.is_master).count();
        let all_get_a_master = shards
            .iter()
            .all(|shard| shard.iter().any(|node| node.is_master || node.may_fail_over));
        if 2 * masters <= self.shards || !all_get_a_master {
            return Outcome::Down;
        }

        if shards.iter().any(|shard| shard.len() - 1 < self.min_replicas_to_write) {
            return Outcome::RefusesWrites;
        }
        Outcome::Recovers
    }

    /// Returns true if a restart within the node timeout erases a shard. No failover happens, so the
    /// replicas copy an empty master.
    pub fn restart_loses_data(&self, restarted: &Domain, is_persistent: bool) -> bool {
        let mut masters = self.nodes.iter().filter(|node| node.is_master);
        !is_persistent && masters.any(|master| restarted.ports.contains(&master.port))
    }

    /// Returns true if every shard gets a master that accepts writes while the links between two sets
    /// of nodes are cut. The direction of the cut makes no difference, because TCP needs both.
    pub fn serves_despite_cut(&self, one: &[u16], other: &[u16]) -> bool {
        let cuts = |a: &Node, b: &Node| one.contains(&a.port) && other.contains(&b.port);
        let is_linked = |a: &Node, b: &Node| !cuts(a, b) && !cuts(b, a);
        let reached = |node: &Node, masters: &[&Node]| {
            masters.iter().filter(|master| is_linked(node, master)).count()
        };
        let quorum = self.shards / 2 + 1;

        // A master is replaced if a quorum times out on it, and an eligible replica reaches a quorum.
        let original = Vec::from_iter(self.nodes.iter().filter(|node| node.is_master));
        let mut masters = original.clone();
        for (shard, master) in original.iter().enumerate() {
            if self.shards - reached(master, &original) < quorum {
                continue;
            }
            let voters =
                Vec::from_iter(original.iter().copied().filter(|voter| voter.shard != shard));
            let mut replicas =
                self.nodes.iter().filter(|node| node.shard == shard && !node.is_master);
            match replicas.find(|node| node.may_fail_over && reached(node, &voters) >= quorum) {
                Some(winner) => masters[shard] = winner,
                None => return false,
            }
        }

        // A master refuses clients while it hears from fewer masters than a quorum.
        masters.iter().all(|master| {
            let shard = self.nodes.iter().filter(|node| node.shard == master.shard);
            let replicas = shard.filter(|node| is_linked(node, master)).count() - 1;
            reached(master, &masters) >= quorum && replicas >= self.min_replicas_to_write
        })
    }

    /// Returns the cluster in the format of CLUSTER NODES.
    pub fn listing(&self) -> String {
        let id = |port: u16| format!("{port:a<40}");
        let mut listing = String::new();
        for &Node { port, shard, is_master, may_fail_over, host, zone } in &self.nodes {
            listing += &format!("{} 10.0.{zone}.{host}:{port}@1{port} ", id(port));
            if port == 7000 {
                listing += "myself,";
            }

            let epoch = shard + 1;
            if is_master {
                let first = shard * 16_384 / self.shards;
                let last = (shard + 1) * 16_384 / self.shards - 1;
                listing += &format!("master - 0 0 {epoch} connected {first}-{last}\n");
            } else {
                let flags = if may_fail_over { "slave" } else { "slave,nofailover" };
                let master = id(self.nodes[shard].port);
                listing += &format!("{flags} {master} 0 0 {epoch} connected\n");
            }
        }
        listing
    }
}

/// Returns the ordinary clusters.
pub fn table() -> [Layout; 9] {
    let usual = || Layout::new(3, 1);
    let mut no_failover = usual();
    no_failover.nodes[3].may_fail_over = false;
    [
        Layout::new(3, 0),
        Layout::new(2, 1),
        usual(),
        Layout { min_replicas_to_write: 1, ..usual() },
        no_failover,
        usual().on_hosts([1, 2, 3, 2, 3, 1]),
        usual().on_hosts([1, 2, 3, 2, 1, 3]),
        usual().in_zones(|node| node.host % 2),
        Layout::new(15, 1).in_zones(|node| (node.shard + usize::from(node.is_master)) % 3),
    ]
}

#[test]
fn the_oracle_predicts_the_known_failures() {
    let failures = table().map(|layout| {
        let mut failures = Vec::new();
        for lost in layout.domains() {
            match layout.predict(&lost) {
                Outcome::Recovers => {}
                outcome => failures.push(format!("{} {outcome:?}", lost.name)),
            }
        }
        failures.join(", ")
    });
    let expected = [
        "7000 LosesShard, 7001 LosesShard, 7002 LosesShard",
        "7000 Down, 7001 Down",
        "",
        "7000 RefusesWrites, 7001 RefusesWrites, 7002 RefusesWrites, \
         7003 RefusesWrites, 7004 RefusesWrites, 7005 RefusesWrites",
        "7000 Down",
        "",
        "host 10.0.0.3 LosesShard",
        "zone z1 Down",
        "",
    ];
    assert_eq!(failures, expected);
}

#[test]
fn the_oracle_predicts_the_known_partial_cuts() {
    for (masters, far, serves) in [
        (3, &[7001][..], true),
        (3, &[7001, 7002], true),
        (3, &[7003], true),
        (4, &[7002, 7003], false),
        (5, &[7003, 7004], true),
        (5, &[7002, 7003, 7004], true),
    ] {
        assert_eq!(Layout::new(masters, 1).serves_despite_cut(&[7000], far), serves, "{far:?}");
    }
}
