//! Checks that no repair erases the last copy of a key, where an advised backup counts as a copy.

use std::ops::Range;

use sim_core::{RngPurpose, Seed};

use super::cluster::{Backend, TestCluster};
use super::reader::Habits;
use super::report::{Meaning, Report};
use super::{LoopResult, Repair, repair, schedule, seeds, states};

/// The `style` of input that has every listing and INFO.
const WITH_INFO: u64 = 1;

/// A history after which an ordinary repair erases a shard.
#[derive(Debug, Clone, Copy)]
enum Trap {
    /// A replica that has never synced replaces its master.
    EmptySuccessor,
    /// A master restarts empty, and its replica stops before the resync.
    EmptyMaster,
    /// A master fails while the advice moves a replica of another shard to it.
    InterruptedMove,
}

const TRAPS: [Trap; 3] = [Trap::EmptySuccessor, Trap::EmptyMaster, Trap::InterruptedMove];

#[derive(Debug, Clone, Copy)]
struct TrapCase {
    trap: Trap,
    shard: u16,
    has_aof: bool,
    /// The number of keys that clients write to the empty master.
    later_keys: usize,
}

impl TrapCase {
    fn build<'b>(self, version: &'static str, backend: Backend<'b>) -> TestCluster<'b> {
        let master = 7_000 + self.shard;
        let replica = master + 3;
        let file = toml::from_str(&self.scenario(version)).unwrap();
        let mut cluster = TestCluster::without_data(file, version, backend);
        cluster.send(7_000, &format!("del {}", cluster.keys[0].1));
        cluster.steps.extend(["wait 2s".to_owned(), format!("snapshot {master}")]);
        cluster.write(1, 7_000, "");
        cluster.steps.push("wait 2s".to_owned());

        match self.trap {
            Trap::EmptySuccessor => {
                cluster.send(master, "save");
                cluster.steps.extend([format!("kill {master}"), "wait 8s".to_owned()]);
                cluster.send(replica, "cluster failover force");
                cluster.steps.push(format!("wait until {replica} is master"));
                cluster.send(replica, "config set masterauth ''");
                self.write_later_keys(&mut cluster, replica);
            }
            Trap::EmptyMaster => {
                cluster.send(replica, "save");
                cluster
                    .steps
                    .extend(["kill", "restore", "start"].map(|it| format!("{it} {master}")));
                cluster.steps.extend(["wait 2s".to_owned(), format!("kill {replica}")]);
                self.write_later_keys(&mut cluster, master);
            }
            Trap::InterruptedMove => cluster.interrupted_move = Some(usize::from(self.shard % 2)),
        }
        cluster
    }

    fn scenario(self, version: &str) -> String {
        let shard = usize::from(self.shard);
        let mut hosts = [10, 11, 12, 13, 14, 15];
        if matches!(self.trap, Trap::InterruptedMove) {
            hosts[shard + 3] = hosts[shard];
        }

        // The delay of a full resync leaves time for the second failure.
        let mut text = format!(
            "cluster = {{ version = '{version}', nodes = '''\n{}''' }}
             script = {{ strict = false, steps = [] }}
             [config]
             cluster-node-timeout = 2000
             repl-diskless-sync = true
             repl-diskless-sync-delay = 5
             appendonly = {}\n",
            states::listing("127.0.0", hosts),
            self.has_aof
        );
        if matches!(self.trap, Trap::EmptySuccessor) {
            let port = 7_003 + shard;
            text +=
                &format!("[[node]]\nport = {port}\nmember = true\nconfig.masterauth = 'wrong'\n");
        }
        text
    }

    fn write_later_keys(self, cluster: &mut TestCluster<'_>, master: u16) {
        cluster.steps.push("wait 5s".to_owned());
        let first = usize::from(self.shard) * cluster.keys.len() / 3;
        for key in first..first + self.later_keys {
            cluster.send(master, &format!("set {} 2", cluster.keys[key].1));
        }
    }
}

/// Runs the loop for the seeds in `ADVICE_SEEDS`, or else for `default`. Every other state comes from
/// a fuzzer schedule, and the rest are random variants of the traps.
pub fn check(default: Range<u64>, versions: &[(&'static str, Backend<'_>)]) {
    let seeds = seeds(default);
    let results = Vec::from_iter(seeds.clone().map(|seed| run_seed(seed, versions)));

    let count = |test: fn(&LoopResult) -> bool| results.iter().filter(|run| test(run)).count();
    println!(
        "seeds {seeds:?}: {} of {} clusters recovered, and a check stopped {}; in {}, some keys are \
         only in a backup, and in {} some are gone",
        count(|run| run.has_recovered),
        results.len(),
        count(|run| run.stops > 0),
        count(|run| run.only_in_backups > 0),
        count(|run| run.erased > 0),
    );
    assert_eq!(count(|run| run.erased > 0), 0, "keys are on no node and in no advised backup");
    assert!(count(|run| run.steps > 0) > 0, "no advice was followed");
}

fn run_seed(seed: u64, versions: &[(&'static str, Backend<'_>)]) -> LoopResult {
    let mut random = Seed(seed).stream(RngPurpose::Identity, 2, 0);
    let (version, backend) = versions[seed as usize % versions.len()];
    let case = (seed % 2 == 1).then(|| TrapCase {
        trap: TRAPS[seed as usize / 2 % TRAPS.len()],
        shard: random.below(3) as u16,
        has_aof: random.below(2) == 0,
        later_keys: random.below(4) as usize,
    });
    let (mut cluster, before) = match case {
        Some(case) => {
            let mut cluster = case.build(version, backend);
            let before = cluster.observe();
            (cluster, before)
        }
        None => schedule::broken_cluster(seed, version, backend),
    };

    let style = random.below(24).into();
    let result = repair(&mut cluster, before, style);
    println!("== seed {seed}, {version}, style {}, {case:?}: {result:?}", style % 4);
    if result.erased > 0 {
        println!("{}", cluster.log);
    }
    assert!(case.is_none() || result.is_recoverable, "the trap was missed:\n{}", cluster.log);
    result
}

/// Asserts that with INFO, the advice gets out of each trap with every key served, and with a working
/// replica in each shard.
pub fn assert_traps_are_repaired(version: &'static str, backend: Backend<'_>) {
    for trap in TRAPS {
        let case = TrapCase { trap, shard: 0, has_aof: true, later_keys: 1 };
        let mut cluster = case.build(version, backend);
        let before = cluster.observe();
        let result = repair(&mut cluster, before, WITH_INFO);

        let after = cluster.observe();
        let linked = after.servers.iter().filter(|it| it.info.contains("master_link_status:up"));
        assert!(after.serves(&vec![1; cluster.keys.len()]), "{trap:?}\n{}", cluster.log);
        assert_eq!((linked.count(), result.silent_losses), (3, 0), "{trap:?}\n{}", cluster.log);
    }
}

/// Asserts that keys are gone for good if the operator skips the backup before a restart, and that a
/// moved replica is elected with the wrong keys if the operator does not prevent it.
pub fn assert_safeguards_are_needed(version: &'static str, backend: Backend<'_>) {
    let follow = |trap, skips| {
        let mut cluster =
            TrapCase { trap, shard: 0, has_aof: true, later_keys: 1 }.build(version, backend);
        let mut before = cluster.observe();
        cluster.read_disks(&mut before);
        let listing = before.servers[0].pasted(false);

        let mut repair = Repair::new(&mut cluster, before, Habits { skips, ..Habits::default() });
        repair.round(listing, &Report::of);
        repair.finish()
    };

    let careful = follow(Trap::EmptySuccessor, None);
    assert_eq!((careful.only_in_backups, careful.erased), (11, 0));
    assert_eq!(follow(Trap::EmptySuccessor, Some(Meaning::BackUp)).erased, 11);

    assert_eq!(follow(Trap::InterruptedMove, None).silent_losses, 0);
    assert_eq!(follow(Trap::InterruptedMove, Some(Meaning::PreventElections)).silent_losses, 1);
}
