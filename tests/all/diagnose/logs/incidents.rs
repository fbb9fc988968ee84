//! Generates random incidents with known causes, as scenarios.

/// A SplitMix64 generator. Cached logs stay valid because it does not depend on the simulator.
pub struct Dice(pub u64);

impl Dice {
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.0;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (bits ^ (bits >> 31)) % bound
    }

    pub fn percent(&mut self, chance: u64) -> bool {
        self.below(100) < chance
    }

    pub fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len() as u64) as usize]
    }
}

pub struct Member {
    pub id: String,
    pub address: String,
}

/// A scenario in which the first master fails, and the right diagnosis for it.
pub struct Staged {
    pub scenario: String,
    /// The masters, followed by the replicas.
    pub members: Vec<Member>,
    /// The first master's replicas, as indexes into `members`.
    pub heirs: Vec<usize>,
    /// The step that injects the fault, or `failover`.
    pub fault: &'static str,
    /// The right `cause` in the JSON report.
    pub cause: &'static str,
    /// The right `outcome` if no replica is promoted.
    pub obstacle: &'static str,
    /// The other nodes that are killed, as indexes into `members`.
    pub also_killed: Vec<usize>,
}

const FAULTS: [(&str, &str); 12] = [
    ("kill", "crashed"),
    ("kill", "crashed"),
    ("segfault", "crashed"),
    ("power-off", "crashed"),
    ("stop", "stopped"),
    ("stop", "stopped"),
    ("pause", "stalled"),
    ("pause", "stalled"),
    ("isolate", "cut-off"),
    ("isolate", "cut-off"),
    ("partition", "cut-off"),
    ("failover", "manual"),
];

pub fn stage(seed: u64) -> Staged {
    let dice = &mut Dice(seed);
    let (fault, cause) = dice.pick(&FAULTS);
    let exits = matches!(fault, "kill" | "segfault" | "stop");
    let obstacle = match fault {
        "failover" => "none",
        _ if dice.percent(if exits { 45 } else { 75 }) => "none",
        _ if exits => dice.pick(&[
            "no-replica",
            "no-failover",
            "data-too-old",
            "no-quorum",
            "back-too-soon",
            "stranger",
            "no-votes",
        ]),
        _ => dice.pick(&["no-replica", "no-failover"]),
    };
    let needs_three = matches!(obstacle, "no-quorum" | "no-votes");
    let masters = if needs_three { 3 } else { dice.pick(&[3, 3, 3, 3, 4, 5]) };
    // The index of each replica's master. The other shards often have none, to save CPU time.
    let mut replicas = vec![0];
    replicas.extend((obstacle == "none" && dice.percent(20)).then_some(0));
    replicas.extend((1..3).filter(|_| dice.percent(50)));
    let is_loopback = dice.percent(30);
    let members: Vec<Member> = (0..masters + replicas.len())
        .map(|index| Member {
            id: (0..40).map(|_| format!("{:x}", dice.below(16))).collect(),
            address: if is_loopback {
                format!("127.0.0.1:{}", 7000 + index)
            } else {
                format!("10.0.0.{}:6379", index + 1)
            },
        })
        .collect();
    let timeout = dice.pick(&[1000, 1000, 1500, 2000, 3000]);
    let [master, second, replica] = [0, 1, masters].map(|index| &members[index].address);

    let mut config = format!("cluster-node-timeout = {timeout}\nrepl-diskless-sync-delay = 0\n");
    config += "cluster-allow-replica-migration = false\n";
    config += dice.pick(&["", "", "appendonly = true\n", "save = ''\n"]);
    config += dice.pick(&["", "", "", "cluster-require-full-coverage = false\n"]);
    let mut steps = vec![format!("wait {}ms", 3000 + dice.below(1000))];
    let mut also_killed = Vec::new();
    let mut length = timeout * 3 / 2 + 1500 + dice.below(5000);
    match obstacle {
        "no-replica" => {
            also_killed.push(masters);
            steps.extend([format!("kill {replica}"), format!("wait {}ms", timeout * 2 + 500)]);
        }
        "no-failover" => {
            config += "cluster-replica-no-failover = true\n";
            length += timeout + 4000;
        }
        "data-too-old" => {
            // A replica that restarts while its master is down has no valid data.
            length += timeout + 5000;
        }
        "no-quorum" => {
            also_killed.push(1);
            steps.push(format!("kill {second}"));
        }
        "back-too-soon" | "stranger" => length = 300 + dice.below(timeout / 3),
        _ => {}
    }
    steps.push(match fault {
        "failover" => format!("failover {replica} {}", dice.pick(&["", "", "force", "takeover"])),
        "partition" => format!("partition {master} {} | rest", members[members.len() - 1].address),
        _ => format!("{fault} {master}"),
    });
    match obstacle {
        "data-too-old" => {
            also_killed.push(masters);
            steps.extend([format!("kill {replica}"), format!("start {replica}")]);
        }
        "no-votes" => steps.push(format!("cut {replica} <-> {second}")),
        _ => {}
    }
    // Some stalls and partitions end at the promotion, which makes them hard to tell apart.
    if obstacle == "none" && matches!(fault, "pause" | "isolate") && dice.percent(15) {
        let epoch = members.len();
        steps.push(format!("wait until {second} cluster_current_epoch > {epoch} within 1m"));
        length = 100 + dice.below(500);
    }
    steps.push(format!("wait {}ms", if fault == "failover" { 2000 } else { length }));
    if obstacle == "stranger" {
        steps.push(format!("lose disk {master}"));
    }
    let returns = matches!(obstacle, "back-too-soon" | "stranger") || dice.percent(85);
    if returns && fault != "failover" {
        steps.push(match fault {
            "pause" => format!("resume {master}"),
            "isolate" | "partition" => "heal".to_owned(),
            _ => format!("start {master}"),
        });
        steps.push(format!("wait {}ms", 2000 + timeout * 3 / 2));
    }

    let mut listing = String::new();
    for (index, Member { id, address }) in members.iter().enumerate() {
        let port: u32 = address.rsplit(':').next().unwrap().parse().unwrap();
        let role = match index.checked_sub(masters).map(|replica| replicas[replica]) {
            Some(of) => format!("slave {} 0 0 {} connected", members[of].id, of + 1),
            None => {
                let [first, end] = [index, index + 1].map(|share| share * 16384 / masters);
                format!("master - 0 0 {} connected {first}-{}", index + 1, end - 1)
            }
        };
        listing += &format!("{id} {address}@{} {role}\n", port + 10_000);
    }
    let steps: String = steps.iter().map(|step| format!("  {:?},\n", step.trim())).collect();
    let scenario = format!(
        "seed = {seed}\n[config]\n{config}[cluster]\nstart = 'cold'\nnodes = '''\n{listing}'''\n\
         [script]\nstrict = false\nsteps = [\n{steps}]\n"
    );
    let successors = (masters..).zip(replicas).filter(|it| it.1 == 0).map(|it| it.0).collect();
    Staged { scenario, members, heirs: successors, fault, cause, obstacle, also_killed }
}
