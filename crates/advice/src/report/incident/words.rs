//! The sentences that describe an incident.

use crate::incident::{
    FailoverOutcome, FailureCause, LoadedData, LogAnalysis, LogSummary, LoggedIncident, LoggedNode,
};
use crate::report::words::join_names;
use sim_analysis::trace::format::capitalize;
use sim_core::Span;
use sim_scenario::durations;

pub(super) const NOTHING_FOUND: &str = "These logs show no failure and no failover. That does not \
    prove that there was none: check that they cover the time in question, and that `loglevel` is \
    `notice` or more verbose. Logs do not show the addresses that clients are redirected to, or \
    open slots; to check those, pass CLUSTER NODES from each node.";

pub(super) const LONGER_GRACE_PERIOD: &str = "Give a shutdown more time than its save takes: raise \
    `terminationGracePeriodSeconds` in Kubernetes, the timeout of `docker stop`, or `TimeoutStopSec` \
    in systemd.";

pub(super) fn cause_name(cause: FailureCause) -> &'static str {
    match cause {
        FailureCause::CrashReport | FailureCause::Killed | FailureCause::UncleanRestart => {
            "crashed"
        }
        FailureCause::Stopped => "stopped",
        FailureCause::Stalled => "stalled",
        FailureCause::Partitioned => "cut-off",
        FailureCause::Manual => "manual",
        FailureCause::Exited | FailureCause::Unresponsive | FailureCause::Unknown => "unknown",
    }
}

/// Returns the causes that the evidence leaves, if it excludes any.
pub(super) fn possible_causes(incident: &LoggedIncident) -> Option<Vec<&'static str>> {
    Some(match incident.cause {
        FailureCause::Unknown => return None,
        FailureCause::Exited => vec!["crashed", "stopped"],
        FailureCause::Unresponsive if incident.has_survived => vec!["stalled", "cut-off"],
        FailureCause::Unresponsive => vec!["stalled", "cut-off", "crashed"],
        cause => vec![cause_name(cause)],
    })
}

pub(super) fn outcome_name(outcome: FailoverOutcome) -> &'static str {
    match outcome {
        FailoverOutcome::Promoted => "promoted",
        FailoverOutcome::NotNeeded => "not-needed",
        FailoverOutcome::RestartedBeforeFailover => "back-too-soon",
        FailoverOutcome::NewNodeId => "stranger",
        FailoverOutcome::Forgotten => "forgotten",
        FailoverOutcome::NoQuorum => "no-quorum",
        FailoverOutcome::NotFlagged => "not-flagged",
        FailoverOutcome::NoReplica => "no-replica",
        FailoverOutcome::NoFailover => "no-failover",
        FailoverOutcome::DataTooOld => "data-too-old",
        FailoverOutcome::NoElection => "no-election",
        FailoverOutcome::VotesDenied => "votes-denied",
        FailoverOutcome::NoVotes => "no-votes",
        FailoverOutcome::ManualTimedOut => "manual-timed-out",
        FailoverOutcome::Unknown => "unknown",
    }
}

/// Returns a name such as `master cache-0 (10.0.0.1:6379, 7e9437ea…)`.
fn name(role: &str, node: &LoggedNode) -> String {
    let id = node.id.map(|id| format!("{}…", &id.to_string()[..8]));
    let mut names: Vec<String> =
        [node.log.clone(), node.address.clone(), id].into_iter().flatten().collect();
    names.dedup();
    match &names[..] {
        [] => format!("a {role}"),
        [only] => format!("{role} {only}"),
        [first, others @ ..] => format!("{role} {first} ({})", others.join(", ")),
    }
}

/// Formats the time between two log lines, whose clocks may differ slightly.
fn duration(millis: i64) -> String {
    let span = Span::millis(millis.unsigned_abs());
    let step = match span.as_millis() {
        ..1_000 => Span::millis(1),
        1_000..60_000 => Span::millis(100),
        _ => Span::secs(1),
    };
    durations::duration(durations::round(span, step))
}

/// Returns a sentence on the data with which a server has come back from an interrupted save.
pub(super) fn data_after_interrupted_save(loaded: LoadedData) -> String {
    match loaded {
        LoadedData::Snapshot(Some(age)) => format!(
            "It came back with a snapshot that was {} old, and so lacks the later writes.",
            durations::duration(age)
        ),
        LoadedData::Snapshot(None) => {
            "It came back with its previous snapshot, and so lacks the later writes.".to_owned()
        }
        LoadedData::AppendOnlyFile => {
            "It came back with its AOF, which needs no such save.".to_owned()
        }
        LoadedData::Nothing => "It had no earlier snapshot, and came back without data.".to_owned(),
        LoadedData::Unknown => {
            "Without an AOF, it lacks every write since its previous snapshot.".to_owned()
        }
    }
}

/// Describes why the node failed, or which further evidence would show it.
pub(super) fn cause(incident: &LoggedIncident) -> String {
    if incident.is_majority_loss {
        return "The cluster state changed to `fail`, and these logs show no FAIL flag at that time. \
                These nodes had not heard from a majority of the masters, or slots had no working \
                master. Cannot tell whether they stalled or were cut off, or other masters were down."
            .to_owned();
    }
    let role =
        incident.is_master.map_or("node", |is_master| if is_master { "master" } else { "replica" });
    let node = name(role, &incident.node);
    let subject = capitalize(&node);
    let evidence_hint = match incident.node.log {
        Some(_) if incident.lacks_earlier_lines => {
            "Its log begins with the restart; add the earlier lines, as from `kubectl logs --previous`."
        }
        Some(_) => "Its own log does not decide this; check the host's kernel log.",
        None => "Add its own log; for a restarted pod, use `kubectl logs --previous`.",
    };
    match incident.cause {
        FailureCause::CrashReport => format!("{subject} crashed and wrote a bug report."),
        FailureCause::Killed => format!(
            "{subject} crashed: its process exited without logging a shutdown, as it does after \
             SIGKILL, the OOM killer or a fatal error."
        ),
        FailureCause::UncleanRestart => format!(
            "{subject} crashed, unless lines are missing: it started again without having logged \
             a shutdown. These logs show no refused connection; its host may have failed, or it \
             may have hung before it was killed."
        ),
        FailureCause::Stopped => match incident.after_interrupted_save {
            Some(loaded) => format!(
                "{subject} began a shutdown, and was killed during its final save. {}",
                data_after_interrupted_save(loaded)
            ),
            None => format!("{subject} was stopped by a signal or by SHUTDOWN."),
        },
        FailureCause::Stalled => format!(
            "{subject} stalled; it did not crash. It logged nothing while it was flagged FAIL, and \
             the same process then continued. Look for a slow command, a fork, swapping, CPU \
             throttling or a paused machine."
        ),
        FailureCause::Partitioned => format!(
            "{subject} was cut off from a majority of the masters. It was running, and reported the cluster as down."
        ),
        FailureCause::Manual => format!("A manual failover of {node} was requested."),
        FailureCause::Exited => format!(
            "{subject} probably exited: its port refused connections. Cannot tell whether it \
             crashed, was stopped or was blocked by a firewall. {evidence_hint}"
        ),
        FailureCause::Unresponsive if incident.has_survived => format!(
            "{subject} stalled or was cut off, and the same process then continued. The logs do not \
             show which: check SLOWLOG, forks, swapping and CPU throttling, and the network."
        ),
        FailureCause::Unresponsive => format!(
            "{subject} stopped replying without closing its connections. Cannot tell whether it \
             stalled, was cut off or lost its host. {evidence_hint}"
        ),
        FailureCause::Unknown if incident.flagged_at.is_some() => {
            format!(
                "{subject} was flagged FAIL, which normally means that a majority of the masters \
                 had no reply from it within `cluster-node-timeout`. Cannot tell why. \
                 {evidence_hint}"
            )
        }
        FailureCause::Unknown if incident.outcome == FailoverOutcome::Promoted => {
            format!("{subject} lost its slots. Cannot tell why: add the logs of the other nodes.")
        }
        FailureCause::Unknown => {
            format!("A failover of {node} was due or requested. Cannot tell why. {evidence_hint}")
        }
    }
}

/// Describes whether a failover happened, and what became of the failed node.
pub(super) fn outcome(incident: &LoggedIncident) -> String {
    let mut text = match incident.outcome {
        FailoverOutcome::Promoted => {
            let delay = delay_clause(incident, incident.promoted_at).unwrap_or_default();
            format!("{} was promoted{delay}.", capitalize(&name("replica", &incident.successor)))
        }
        FailoverOutcome::NotNeeded => "No failover was needed.".to_owned(),
        FailoverOutcome::Unknown | FailoverOutcome::NotFlagged if incident.is_majority_loss => {
            incident.recovered_at.map_or_else(String::new, |at| {
                format!("The state was `ok` again after {}.", duration(at - incident.at))
            })
        }
        FailoverOutcome::Unknown => inconclusive_outcome(incident).to_owned(),
        other => format!("These logs show no promotion: {}", no_promotion_reason(other)),
    };

    let has_new_id = incident.outcome == FailoverOutcome::NewNodeId;
    if !has_new_id && let Some(delay) = delay_clause(incident, incident.returned_at) {
        text += &format!(" The failed node was reachable again{delay}.");
    }
    if incident.wiped_replica {
        text += " It loaded no data at startup, and a replica then resynced from it, so any keys \
            that the replica had were lost.";
    }
    text
}

/// Returns a clause such as ` 3 s after the exit` for the time of a later event.
fn delay_clause(incident: &LoggedIncident, at: Option<i64>) -> Option<String> {
    let at = at?;
    if let Some(exited_at) = incident.exited_at
        && exited_at <= at
    {
        return Some(format!(" {} after the exit", duration(at - exited_at)));
    }
    let flagged_at = incident.flagged_at.filter(|&flagged_at| flagged_at <= at)?;
    Some(format!(" {} after the FAIL flag", duration(at - flagged_at)))
}

/// Describes the end of an incident whose logs neither prove nor exclude a promotion.
fn inconclusive_outcome(incident: &LoggedIncident) -> &'static str {
    if incident.recovered_at.is_some() {
        "A peer's cluster state changed to `fail` and back to `ok`, as it does when a replica takes \
         over. The replica's log would confirm that."
    } else if incident.has_returned_as_replica {
        "It came back as a replica: either it already was one and no failover was needed, or \
         another node had taken over its slots."
    } else {
        "Cannot tell whether a replica was promoted. If a failover was due, add the logs of the \
         replicas and of the other masters."
    }
}

/// Completes the sentence "These logs show no promotion:" with the reason.
fn no_promotion_reason(outcome: FailoverOutcome) -> &'static str {
    match outcome {
        FailoverOutcome::RestartedBeforeFailover => {
            "the master was back before an election could start."
        }
        FailoverOutcome::NewNodeId => {
            "they have no FAIL flag for the master. It came back without its nodes.conf, and took \
             a new ID. Pass a listing to `sim diagnose` for the repair."
        }
        FailoverOutcome::Forgotten => {
            "the master was removed with CLUSTER FORGET, and an election needs a master that is flagged FAIL."
        }
        FailoverOutcome::NoQuorum => {
            "they have no FAIL flag for the master, and suggest that too few masters could reach \
             each other to form a quorum."
        }
        FailoverOutcome::NotFlagged => {
            "they have no FAIL flag for the master. Cannot tell why: it may have come back too soon or \
             with a new ID, it may have been forgotten, or there was no quorum."
        }
        FailoverOutcome::NoReplica => {
            "the master was flagged FAIL, but no replica was connected to it."
        }
        FailoverOutcome::NoFailover => {
            "the master was flagged FAIL, but they show neither an election by its replica nor a \
             reason. Check for `cluster-replica-no-failover yes`, which has this effect."
        }
        FailoverOutcome::DataTooOld => {
            "the replica started no election because its data was too old, or it had not synced since \
             its own start (`cluster-replica-validity-factor`)."
        }
        FailoverOutcome::NoElection => {
            "the master was flagged FAIL, but these logs show no election. Cannot tell why: check \
             that a replica was running, and add its log."
        }
        FailoverOutcome::VotesDenied => {
            "the replica started an election, but at least one master denied its vote."
        }
        FailoverOutcome::NoVotes => {
            "the replica started an election, but had too few of the masters' votes as far as its log goes."
        }
        FailoverOutcome::ManualTimedOut => "the request timed out.",
        FailoverOutcome::Promoted | FailoverOutcome::NotNeeded | FailoverOutcome::Unknown => "",
    }
}

pub(super) fn caveats(incident: &LoggedIncident) -> String {
    let Some(log) = &incident.node.log else { return String::new() };
    let caveats = [
        (
            incident.is_matched_by_time,
            format!("{log} was matched to this node only by the time of its outage."),
        ),
        (
            incident.assumes_complete_log,
            format!("This assumes that no later lines are missing from {log}."),
        ),
    ];
    caveats.into_iter().filter(|it| it.0).map(|it| it.1).collect::<Vec<_>>().join(" ")
}

/// Returns the caveats about the logs themselves, such as clock skew or mixed files.
pub(super) fn notes(analysis: &LogAnalysis) -> Vec<String> {
    const REPORTED_SHIFT_MIN_MS: i64 = 100;

    let mut notes = analysis.notes.clone();

    let mut shifts = Vec::new();
    for log in analysis.logs.iter().filter(|log| log.shift.abs() >= REPORTED_SHIFT_MIN_MS) {
        let sign = if log.shift < 0 { "-" } else { "+" };
        shifts.push(format!("{} by {sign}{}", log.name, duration(log.shift)));
    }
    if !shifts.is_empty() {
        let shifts = join_names(&shifts);
        notes.push(format!("Times were corrected for clock skew or time zones: {shifts}."));
    }

    if !analysis.incidents.is_empty()
        && let Some(names) = log_names(analysis, |log| !log.is_aligned && !log.is_unrelated)
    {
        notes.push(format!("No shared event confirms the clock of {names}."));
    }
    if let Some(names) = log_names(analysis, |log| log.is_unrelated) {
        notes.push(format!(
            "These failures could not be matched to any line in {names}. Such a log may be from a \
             different cluster or time, or lack the lines that name the nodes."
        ));
    }
    if let Some(names) = log_names(analysis, |log| log.is_mixed) {
        notes.push(format!(
            "The lines of several nodes are mixed in {names}. Pass one file per node, or use \
             `kubectl logs --prefix`."
        ));
    }
    if analysis.is_partial {
        notes.push(
            "Only the latest incidents are shown. To see earlier ones, pass an excerpt.".to_owned(),
        );
    }
    notes
}

fn log_names(analysis: &LogAnalysis, is_wanted: fn(&LogSummary) -> bool) -> Option<String> {
    let names: Vec<String> =
        analysis.logs.iter().filter(|log| is_wanted(log)).map(|log| log.name.clone()).collect();
    if names.is_empty() { None } else { Some(join_names(&names)) }
}
