//! The next steps for the incidents. Each is listed once, however many incidents it applies to.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

use crate::incident::{FailoverOutcome, FailureCause, LoggedIncident};
use crate::report::incident::short_ids;
use sim_core::NodeId;
use sim_runner::report::Width;

/// FAIL flags within this many seconds suggest a common cause.
const SIMULTANEOUS_SECS: i64 = 5;

pub(super) fn text(incidents: &[LoggedIncident], out: &mut dyn Write) -> io::Result<()> {
    let steps = collect(incidents);
    if !steps.is_empty() {
        writeln!(out, "Next steps:\n")?;
    }
    for step in steps {
        writeln!(out, "{}", Width::default().wrap_hanging("- ", &short_ids(&step)))?;
    }
    Ok(())
}

pub(super) fn collect(incidents: &[LoggedIncident]) -> Vec<String> {
    let flags: Vec<(NodeId, i64)> =
        incidents.iter().filter_map(|it| it.node.id.zip(it.flagged_at)).collect();
    let mut steps = Vec::new();
    steps.extend(repeated_failure(&flags));
    steps.extend(simultaneous_failure(&flags));
    for step in incidents.iter().flat_map(|it| [for_outcome(it), for_cause(it)]).flatten() {
        if !steps.iter().any(|it| it == step) {
            steps.push(step.to_owned());
        }
    }
    steps
}

fn repeated_failure(flags: &[(NodeId, i64)]) -> Option<String> {
    let mut counts = BTreeMap::new();
    for (id, _) in flags {
        *counts.entry(id).or_insert(0) += 1;
    }
    let (id, count) = counts.into_iter().max_by_key(|(_, count)| *count)?;
    if count < 2 {
        return None;
    }
    Some(format!(
        "Node {id} was flagged FAIL {count} times. Look for a recurring cause: compare those \
         times with its saves, resyncs and restarts, and with scheduled jobs."
    ))
}

fn simultaneous_failure(flags: &[(NodeId, i64)]) -> Option<String> {
    let mut count = 0;
    for &(_, start) in flags {
        let period = start..start + SIMULTANEOUS_SECS * 1_000;
        let nodes: BTreeSet<_> =
            flags.iter().filter(|(_, at)| period.contains(at)).map(|(id, _)| id).collect();
        count = count.max(nodes.len());
    }
    if count < 2 {
        return None;
    }
    Some(format!(
        "{count} nodes were flagged FAIL within {SIMULTANEOUS_SECS} s, which suggests a common \
         cause. Check whether they share a host, a disk or a network path, or were restarted \
         together."
    ))
}

/// Returns the next step for investigating why the node failed, if there is one.
fn for_cause(incident: &LoggedIncident) -> Option<&'static str> {
    Some(match incident.cause {
        _ if incident.is_majority_loss => {
            "Run CLUSTER NODES on a node that reports `fail`, and pass it too. If half of the \
             masters or more are flagged `fail?` or `fail`, no automatic failover is possible: \
             start them, or restore the connections to their listed addresses and bus ports."
        }
        FailureCause::Killed | FailureCause::UncleanRestart | FailureCause::Exited => {
            "Find out whether and why the process ended: `dmesg -T` shows the OOM killer, and \
             `kubectl describe pod` the last state and failed probes. Forks and replication \
             buffers need memory beyond `maxmemory`."
        }
        FailureCause::Stopped if incident.after_interrupted_save.is_some() => {
            super::words::LONGER_GRACE_PERIOD
        }
        FailureCause::Stopped => {
            "If the shutdown was not intended, check the service manager's journal, or the pod's \
             events for a failed liveness probe, an eviction or a rollout. Before a planned stop \
             of a master, run CLUSTER FAILOVER on its replica."
        }
        FailureCause::Partitioned => {
            "Check the network, firewalls and network policies between the nodes' bus ports (by \
             default the client port plus 10000), in both directions."
        }
        FailureCause::Unknown if incident.flagged_at.is_none() => return None,
        FailureCause::Unresponsive | FailureCause::Unknown if !incident.has_survived => {
            "On a flagged node, `uptime_in_seconds` in INFO shows whether it restarted. If it \
             did not, look for a stall (SLOWLOG GET, `latest_fork_usec`, a slow disk, swapping, \
             CPU throttling), and check that its peers list its right address and reach its bus \
             port. `cluster-node-timeout` must exceed the longest stall that you want to \
             tolerate."
        }
        FailureCause::Stalled | FailureCause::Unresponsive | FailureCause::Unknown => {
            "SLOWLOG GET on the node shows slow commands, and `latest_fork_usec` in INFO a slow \
             fork. `cluster-node-timeout` must exceed the longest stall that you want to \
             tolerate."
        }
        FailureCause::CrashReport | FailureCause::Manual => return None,
    })
}

/// Returns the next step after data loss or a failover that did not happen, if there is one.
fn for_outcome(incident: &LoggedIncident) -> Option<&'static str> {
    Some(match incident.outcome {
        _ if incident.wiped_replica => {
            "If keys are missing, restore the shard from a backup. To prevent this, enable \
             persistence on a volume that survives restarts, or delay a master's restart until \
             its replica has taken over."
        }
        _ if incident.is_majority_loss => return None,
        FailoverOutcome::RestartedBeforeFailover => {
            "No failover is expected if a master returns within about `cluster-node-timeout`. To \
             move the role before a restart, run CLUSTER FAILOVER on the replica."
        }
        FailoverOutcome::NoQuorum | FailoverOutcome::NotFlagged => {
            "A FAIL flag needs a majority of all masters with slots, counting the failed ones, \
             so a cluster with fewer than three masters or with half of them down cannot fail \
             over. If the shard is still down, pass CLUSTER NODES from each running node for a \
             repair."
        }
        FailoverOutcome::NoVotes | FailoverOutcome::VotesDenied => {
            "Search the masters' logs for `Failover auth denied`, which gives the reason. A \
             master that logs no vote may be down, or may not know or reach the replica. \
             Replicas that start at once can split the vote; an automatic election is retried \
             after about four times `cluster-node-timeout`."
        }
        FailoverOutcome::NoReplica | FailoverOutcome::NoElection => {
            "Check in CLUSTER NODES that each master has a running replica on another host."
        }
        _ => return None,
    })
}
