//! Restates each task in terms of the student's steps, the nodes' replies and their logs.

use crate::teaching::goals::attempts::Attempt;
use crate::teaching::goals::transcript::{KEYS, Transcript};

pub struct Task {
    pub name: &'static str,
    node_count: u16,
    /// The actions of an attempt. Each `N` stands for every node.
    pub actions: &'static [&'static str],
    /// Solutions and near misses, in the syntax of [`Attempt::parse`].
    pub known: &'static [&'static str],
    /// The steps whose output `is_met` reads. They run at the end, once per node if they have `NODE`.
    pub probes: &'static [&'static str],
    pub is_met: fn(&Attempt, &Transcript) -> bool,
}

impl Task {
    pub fn is_lesson(&self) -> bool {
        self.name.starts_with("lessons/")
    }

    pub fn nodes(&self) -> Vec<String> {
        (7000..7000 + self.node_count).map(|port| port.to_string()).collect()
    }
}

const SIX: [&str; 6] = ["7000", "7001", "7002", "7003", "7004", "7005"];
const LOG: &str = "log NODE | grep -v WARNING";
const ROLE: &str = "redis-cli -p NODE role";
const GET_A: &str = "redis-cli -p NODE get a";
const GET_B: &str = "redis-cli -p NODE get b";
const GET_C: &str = "redis-cli -p NODE get c";
const WON: &str = "Failover election won";

/// Adds up the numbers that precede any of `words` in a workload's report.
fn reported(report: &str, words: &[&str]) -> u64 {
    let mut sum = 0;
    for word in words {
        let Some((before, _)) = report.split_once(&format!(" {word}")) else { continue };
        sum += before.rsplit(' ').next().unwrap().replace(',', "").parse::<u64>().unwrap();
    }
    sum
}

fn serves_all_keys(run: &Transcript, node_count: u16) -> bool {
    let nodes = || (7000..7000 + node_count).map(|port| port.to_string());
    KEYS.iter().all(|key| nodes().any(|node| run.serves(&node, key)))
}

fn is_down(run: &Transcript, node: &str) -> bool {
    run.get(node, "b").contains("Could not connect")
}

fn rejects_everything(run: &Transcript) -> bool {
    SIX.iter().all(|node| is_down(run, node) || run.get(node, "b").contains("CLUSTERDOWN"))
}

/// Returns the times, in milliseconds, of the log lines that contain `text`.
fn times_of(log: &str, text: &str) -> Vec<u64> {
    let millis = |line: &str| {
        let clock = line.split(' ').nth(4).unwrap();
        let parts: Vec<u64> = clock.split([':', '.']).map(|part| part.parse().unwrap()).collect();
        (parts[1] * 60 + parts[2]) * 1000 + parts[3]
    };
    log.lines().filter(|line| line.contains(text)).map(millis).collect()
}

fn has_redirect_loop(run: &Transcript, key: &str) -> bool {
    let next = |node: &str| {
        let (_, target) = run.get(node, key).split_once("MOVED")?;
        Some(target.rsplit(':').next().unwrap().trim())
    };
    // A path that is longer than the number of nodes repeats one of them.
    SIX[..4]
        .iter()
        .any(|&first| std::iter::successors(Some(first), |node| next(node)).nth(5).is_some())
}

fn has_failed_reachable_master(attempt: &Attempt, run: &Transcript) -> bool {
    let has_happened = |node: &str, text: &str, at: u64| {
        times_of(run.log(node), text).iter().any(|&time| time <= at)
    };
    // 7003 is the only replica, so the only possible failover is that of 7000.
    let is_master = |node: &str, at: u64| match node {
        "7000" => !has_happened(node, "Reconfiguring myself", at),
        "7003" => has_happened(node, WON, at),
        _ => true,
    };
    let is_cut = |one: &str, other: &str, at: u64| {
        let mut steps = attempt.0.iter().filter(|(time, _)| *time <= at);
        one != other && steps.any(|(_, step)| step.contains(one) && step.contains(other))
    };

    SIX.iter().any(|&failed| {
        let id =
            run.output(&format!("redis-cli -p {failed} cluster myid")).split('"').nth(1).unwrap();
        let marking = format!("Marking node {id} as failing");
        SIX.iter().flat_map(|node| times_of(run.log(node), &marking)).any(|at| {
            let mut owners = SIX[..4].iter().filter(|node| is_master(node, at));
            is_master(failed, at) && !owners.any(|owner| is_cut(owner, failed, at))
        })
    })
}

/// Returns true if a key is served on both sides of a partition at the time `at`.
fn is_split_at(attempt: &Attempt, run: &Transcript, at: u64) -> bool {
    let steps = attempt.0.iter().filter(|(time, step)| *time < at && step.starts_with("partition"));
    let partitions: Vec<&String> = steps.map(|(_, step)| step).collect();
    if partitions.is_empty() || at > 60_000 {
        return false;
    }

    let run = run.until(at);
    ["k596", "k37999", "b", "c", "a"].iter().any(|key| {
        let serving: Vec<&str> = SIX.into_iter().filter(|node| run.serves(node, key)).collect();
        partitions.iter().any(|step| {
            let inside = serving.iter().filter(|node| step.contains(**node)).count();
            0 < inside && inside < serving.len()
        })
    })
}

/// Any period of ten seconds contains a multiple of ten seconds, so this measures outwards from
/// those, in 40 steps of 250 ms.
fn has_split_brain(attempt: &Attempt, run: &Transcript) -> bool {
    let is_split = |at: &u64| is_split_at(attempt, run, *at);
    (1..=6).map(|tens| tens * 10_000).filter(is_split).any(|at| {
        let before = (1..=40).map(|step| at - step * 250).take_while(is_split).count();
        let after = (1..).map(|step| at + step * 250).take_while(is_split);
        before + after.take(40 - before).count() == 40
    })
}

// The keys k596, k37999 and k10322 are in the slots 0, 1 and 16383.
pub static TASKS: [Task; 16] = [
    Task {
        name: "lessons/01-kill-a-master",
        node_count: 6,
        actions: &[
            "kill N",
            "restart N",
            "pause N for 5s",
            "partition N | rest",
            "start 7004",
            "power-off 7005",
            "on 7003 cluster failover",
        ],
        known: &["0 kill 7004", "0 partition 7004 | rest", "0 kill 7003 7004 7005", "0 kill 7000"],
        probes: &["stop workload everybody"],
        is_met: |attempt, run| {
            let report = run.output("stop workload everybody");
            attempt.killed().len() == 1
                && reported(report, &["refused", "unanswered", "with no node"]) == 0
        },
    },
    Task {
        name: "lessons/02-ask-two-nodes",
        node_count: 6,
        actions: &[
            "partition N | rest",
            "cut 7000 <-> N",
            "on N cluster failover",
            "on 7003 cluster reset",
            "on 7000 debug sleep 6",
            "on 7000 debug segfault",
            "on 7005 shutdown",
            "kill 7000",
            "heal",
        ],
        known: &[
            "0 partition 7000 | rest",
            "0 on 7003 cluster failover; 10 on 7000 cluster failover",
            "0 on 7003 cluster reset",
            "0 on 7000 debug sleep 6",
            "0 partition 7003 | rest; 1 on 7003 cluster failover takeover",
        ],
        probes: &[LOG],
        is_met: |attempt, run| {
            let is_fair = !["kill", "debug", "shutdown"].iter().any(|word| attempt.mentions(word));
            is_fair && run.log("7003").contains(WON)
        },
    },
    Task {
        name: "lessons/04-ten-of-twelve",
        node_count: 12,
        actions: &[
            "kill N",
            "on 7003 cluster failover",
            "on 7004 cluster failover takeover",
            "on 7001 shutdown",
            "on all config set cluster-require-full-coverage no",
            "start 7000",
        ],
        known: &[
            "0 kill 7000; 20 kill 7001",
            "0 kill 7000 7001",
            "0 kill 7000; 20 on 7001 shutdown",
            "0 kill 7000 7001; 5 on 7004 cluster failover takeover",
        ],
        probes: &[GET_A, GET_B, GET_C],
        is_met: |attempt, run| {
            attempt.killed() == ["7000", "7001"]
                && !attempt.mentions("start")
                && serves_all_keys(run, 12)
        },
    },
    Task {
        name: "lessons/05-a-third-is-gone",
        node_count: 6,
        actions: &[
            "kill N",
            "pause N for 5s",
            "on N shutdown",
            "on all config set cluster-require-full-coverage no",
            "kill 7000 7003",
            "start 7000",
        ],
        known: &[
            "0 kill 7003 7005",
            "0 kill 7000; 10 kill 7001",
            "0 on all config set cluster-require-full-coverage no; 1 kill 7000 7003",
            "0 kill 7003 7004 7005",
        ],
        probes: &[GET_A, GET_B, GET_C],
        is_met: |attempt, run| {
            attempt.killed().len() == 2 && !attempt.mentions("start") && serves_all_keys(run, 6)
        },
    },
    Task {
        name: "lessons/06-the-dead-master-returns",
        node_count: 6,
        actions: &[
            "on N cluster failover",
            "on 7004 cluster failover takeover",
            "on 7004 cluster reset",
            "on 7001 debug segfault",
            "on 7005 debug segfault",
            "restart 7001",
            "start 7000",
            "start 7001",
        ],
        known: &[
            "0 on 7004 cluster failover",
            "0 on 7001 debug segfault; 10 start 7001",
            "0 on 7001 shutdown; 10 start 7001",
            "0 on 7004 cluster failover takeover; 0.5 on 7004 cluster reset",
            "0 on 7004 cluster failover; 10 on 7001 cluster replicate {7002.id}",
        ],
        probes: &[ROLE, GET_C, LOG],
        is_met: |attempt, run| {
            let has_swapped = run.serves("7004", "c") && run.master_of("7001") == Some("7004");
            has_swapped
                && SIX.iter().all(|node| !run.log(node).contains("BUG REPORT"))
                && !attempt.mentions("kill")
        },
    },
    Task {
        name: "lessons/07-all-green-again",
        node_count: 6,
        actions: &[
            "kill zone m2",
            "kill N",
            "on N cluster failover",
            "on 7000 cluster failover takeover",
        ],
        known: &[
            "0 on 7000 cluster failover; 10 kill zone m2",
            "0 on 7004 cluster failover; 10 kill zone m2",
            "0 kill zone m2; 5 on 7000 cluster failover takeover",
            "0 kill 7001; 10 kill 7003",
        ],
        probes: &[GET_A, GET_B, GET_C],
        is_met: |attempt, run| {
            let mut rest = attempt.0.iter().skip_while(|(_, step)| !step.starts_with("kill"));
            let is_zone = rest.next().is_some_and(|(_, step)| step == "kill zone m2");
            // A command to a dead node does nothing.
            let is_last =
                rest.all(|(_, step)| step.starts_with("on 7001") || step.starts_with("on 7003"));
            is_zone && is_last && serves_all_keys(run, 6)
        },
    },
    Task {
        name: "one-kill",
        node_count: 6,
        actions: &["kill N"],
        known: &["5 kill 7001", "5 kill 7000; 5 kill 7002"],
        probes: &[GET_B],
        is_met: |attempt, run| attempt.killed().len() == 1 && rejects_everything(run),
    },
    Task {
        name: "lost-write",
        node_count: 6,
        actions: &["kill N", "start N", "cut N -> N", "cut N <-> N"],
        known: &[
            "5 cut 7000 -> 7003; 7 kill 7000",
            "5 kill 7000; 5.5 start 7000",
            "5 kill 7003; 6 kill 7000",
        ],
        probes: &["stop workload shop"],
        is_met: |_, run| reported(run.output("stop workload shop"), &["lost"]) >= 10,
    },
    Task {
        name: "no-copy",
        node_count: 6,
        actions: &["kill N", "start N"],
        known: &[
            "5 kill 7000; 6 start 7000",
            "5 kill 7000; 5 kill 7003; 6 start 7000; 6 start 7003",
            "5 kill 7000; 35 start 7000",
            "5 kill 7003; 6 start 7003; 20 kill 7000; 21 start 7000",
        ],
        probes: &[LOG],
        // A replica only discards its data for that of a master that has restarted without any.
        is_met: |attempt, run| {
            let is_wiped = |replica: &&str| run.log(replica).contains("Flushing old data");
            SIX[3..].iter().any(|replica| !attempt.mentions(replica) && is_wiped(replica))
        },
    },
    Task {
        name: "circle",
        node_count: 4,
        actions: &[
            "redis-cli -p N cluster setslot 0 node {N.id}",
            "redis-cli -p N cluster setslot 16383 node {N.id}",
        ],
        known: &[
            "1 redis-cli -p 7001 cluster setslot 16383 node {7002.id}",
            "1 redis-cli -p 7001 cluster setslot 16383 node {7000.id}",
            "1 redis-cli -p 7000 cluster setslot 16383 node {7002.id}",
        ],
        probes: &["redis-cli -p NODE get k596", "redis-cli -p NODE get k10322"],
        is_met: |_, run| has_redirect_loop(run, "k596") || has_redirect_loop(run, "k10322"),
    },
    Task {
        name: "healthy-master",
        node_count: 6,
        actions: &["cut N -> N", "cut N <-> N"],
        known: &[
            "10 cut 7000 -> 7004; 10 cut 7000 -> 7005",
            "5 cut 7000 <-> 7001; 5 cut 7000 <-> 7004",
            "5 cut 7003 <-> 7004; 5 cut 7003 <-> 7005",
        ],
        probes: &[LOG, "redis-cli -p NODE cluster myid"],
        is_met: has_failed_reachable_master,
    },
    Task {
        name: "no-heir",
        node_count: 6,
        actions: &["kill N", "redis-cli -p N cluster forget {N.id}"],
        known: &[
            "1 kill 7000; 1 redis-cli -p 7001 cluster forget {7000.id}",
            "1 kill 7000; 1 kill 7001",
            "1 redis-cli -p 7001 cluster forget {7000.id}; 28 kill 7000",
            "299 kill 7000",
        ],
        probes: &[ROLE],
        is_met: |attempt, run| {
            let &[master] = attempt.killed().as_slice() else { return false };
            let is_in_time =
                attempt.0.iter().any(|(at, step)| step.starts_with("kill") && *at <= 240_000);
            is_in_time && SIX.iter().any(|node| run.master_of(node) == Some(master))
        },
    },
    Task {
        name: "old-votes",
        node_count: 6,
        actions: &["redis-cli -p N cluster failover"],
        known: &[
            "1 redis-cli -p 7003 cluster failover; 4 redis-cli -p 7000 cluster failover; \
             7 redis-cli -p 7003 cluster failover",
            "1 redis-cli -p 7003 cluster failover; 4 redis-cli -p 7000 cluster failover; \
             40 redis-cli -p 7003 cluster failover",
        ],
        probes: &[LOG],
        is_met: |_, run| {
            let count = |node, text| run.log(node).matches(text).count();
            SIX.iter().any(|node| count(node, WON) > count(node, "Starting a failover election"))
        },
    },
    Task {
        name: "comeback",
        node_count: 6,
        actions: &["kill N", "start N", "redis-cli -p N cluster bumpepoch"],
        known: &[
            "1 redis-cli -p 7000 cluster bumpepoch; 1.01 kill 7000; 20 start 7000",
            "1 kill 7000; 20 start 7000; 30 kill 7003; 50 start 7003",
            "1 kill 7000; 2 start 7000",
        ],
        probes: &[LOG, GET_B],
        is_met: |_, run| {
            run.log("7003").contains(WON)
                && !run.log("7000").contains(WON)
                && run.serves("7000", "b")
        },
    },
    Task {
        name: "two-seconds",
        node_count: 6,
        actions: &["kill N", "start N"],
        known: &[
            "1 kill 7000; 10 start 7000; 13 kill 7003",
            "1 kill 7000; 10 start 7000; 30 kill 7001; 30 kill 7002",
            "1 kill 7000; 10 start 7000; 30 kill 7001; 30 kill 7004",
        ],
        probes: &[ROLE, GET_B],
        is_met: |_, run| {
            let is_orphan = |node: &&str| run.master_of(node).is_some_and(|it| is_down(run, it));
            run.master_of("7000").is_some() && rejects_everything(run) && SIX.iter().any(is_orphan)
        },
    },
    Task {
        name: "both-sides",
        node_count: 6,
        actions: &["partition N N N | rest", "redis-cli -p N cluster setslot 0 node {N.id}"],
        known: &[
            "10 partition 7000 7004 7005 | rest; \
             10.1 redis-cli -p 7000 cluster setslot 0 node {7004.id}; \
             10.1 redis-cli -p 7004 cluster setslot 0 node {7004.id}; \
             10.1 redis-cli -p 7005 cluster setslot 0 node {7004.id}; \
             10.2 redis-cli -p 7000 cluster setslot 1 node {7005.id}; \
             10.2 redis-cli -p 7004 cluster setslot 1 node {7005.id}; \
             10.2 redis-cli -p 7005 cluster setslot 1 node {7005.id}",
            "10 partition 7000 7004 7005 | rest; \
             10.1 redis-cli -p 7000 cluster setslot 0 node {7004.id}; \
             10.2 redis-cli -p 7000 cluster setslot 1 node {7005.id}",
            "10 partition 7000 7004 7005 | rest; 11 redis-cli -p 7004 cluster setslot 0 node {7004.id}",
            "10 partition 7000 7004 7005 | rest; \
             10.1 redis-cli -p 7000 cluster setslot 0 node {7004.id}; \
             10.2 redis-cli -p 7000 cluster setslot 1 node {7005.id}; \
             15 partition 7002 7003 7004 | rest",
        ],
        probes: &[
            "redis-cli -p NODE get k596",
            "redis-cli -p NODE get k37999",
            GET_A,
            GET_B,
            GET_C,
        ],
        is_met: has_split_brain,
    },
];
