//! The `Why` paragraph of a what-if report, which explains the outcome.

use std::io;

use crate::diagnosis::Diagnosis;
use crate::report::diagnosis::DiagnosisReport;
use crate::report::whatif::words::{
    WrappingWriter, approx_duration, paragraph, slots_of, with_verb, wrapped, write_command,
};
use crate::report::whatif::{WhatifReport, display_names};
use crate::whatif::{Answer, FaultOutcome, Reason, names, without_eligible_replica};
use sim_engine::network::NodeNo;
use sim_runner::report::width::Width;
use sim_scenario::plan::Plan;
use sim_scenario::step;
use sim_store::rules::majority;
use sim_store::time::Span;

impl WhatifReport<'_> {
    pub(super) fn why(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Answer { plan, trial, away, down, .. } = self.answer;
        match &self.answer.verdict {
            FaultOutcome::Stuck(reason) => explain_no_failover(plan, reason, down, out),
            FaultOutcome::DownAlready => self.down_already(out),
            FaultOutcome::Recovers if self.answer.cut.is_some() && trial.lost().median() > 0 => {
                let text = "A partitioned master keeps accepting writes until it detects the partition. \
                    Meanwhile a replica is promoted without those writes, and they are discarded \
                    when the partition heals.";
                wrapped(out, "Why", text)
            }
            FaultOutcome::Recovers
                if self.answer.awaited_masters().is_some()
                    && self.answer.exceeds_node_timeout() =>
            {
                explain_no_failover(plan, &Reason::of(plan, away), away, out)
            }
            FaultOutcome::Recovers | FaultOutcome::Sometimes(_) => self.explain_failover(out),
            FaultOutcome::Unnoticed => Ok(()),
        }
    }

    /// Explains an existing outage, using the findings of `sim diagnose` if there are any.
    fn down_already(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        if !outages(&Diagnosis::of(&self.question.cluster), out)? {
            let absent = self.answer.plan.absent();
            return explain_no_failover(
                &self.answer.plan,
                &Reason::of(&self.answer.plan, &absent),
                &absent,
                out,
            );
        }
        Ok(())
    }

    /// Explains which replicas were promoted, or why no failover was needed.
    fn explain_failover(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Answer { plan, trial, hit, others, .. } = self.answer;
        let promoted: Vec<NodeNo> = hit.iter().filter_map(|&shard| trial.promoted(shard)).collect();
        let (all, left) = (hit.len() + others.len(), others.len());
        if !promoted.is_empty() && promoted.len() == hit.len() {
            // A failover only takes longer than this if the quorum was temporarily lost.
            let failover_limit = self.answer.node_timeout().times(2) + Span::secs(10);
            if trial.outage(hit).median() > failover_limit {
                let text = "Failover is delayed until enough masters are back to form a quorum.";
                return wrapped(out, "Why", text);
            }
            let mut text = match promoted.as_slice() {
                [heir] => format!("Replica {} is promoted.", names::node(plan, *heir)),
                _ => "A replica is promoted in each affected shard.".to_owned(),
            };
            if self.answer.only_kills {
                let needed = majority(all);
                text += &format!(" {left} of {all} masters remain, and the quorum is {needed}.");
            }
            return wrapped(out, "Why", &text);
        }
        let is_short = trial.outage(hit).worst() <= self.answer.node_timeout();
        if hit.is_empty() || !promoted.is_empty() || !is_short {
            return Ok(());
        }
        let masters: Vec<NodeNo> = hit.iter().map(|&shard| plan.masters[shard].node).collect();
        let back = with_verb(&display_names(plan, &masters), "is", "are");
        let timeout = approx_duration(self.answer.node_timeout());
        let text = format!(
            "{back} back within the node timeout of {timeout}, so there is no failover and the \
                other masters keep serving."
        );
        wrapped(out, "Why", &text)
    }

    /// Points out that `restart host` only restarts the processes, and suggests `reboot` instead.
    pub(super) fn reboot(&self, listing: &str, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let is_known = step::verbs().any(|verb| verb == "reboot");
        let restarts = |fault: &&String| {
            let words: Vec<&str> = step::from_verb(fault).take(2).collect();
            matches!(words.as_slice(), ["restart", "host" | "zone"])
        };
        match self.question.faults.iter().find(restarts).filter(|_| is_known) {
            Some(fault) => {
                wrapped(
                    out,
                    "Note",
                    "This only restarts the server processes. To simulate a reboot, run:",
                )?;
                let fault = fault.replacen("restart", "reboot", 1);
                write_command(out, &format!("sim whatif {listing} \"{fault}\""))
            }
            None => Ok(()),
        }
    }
}

/// Writes the report for a cluster that cannot be simulated because some slots have no owner.
/// Returns false, and writes nothing, if the diagnosis finds no outage.
///
/// # Errors
/// Fails if writing to `out` fails.
pub fn down_already(
    diagnosis: &Diagnosis,
    width: Width,
    out: &mut dyn io::Write,
) -> io::Result<bool> {
    let mut text = Vec::new();
    let is_down = outages(diagnosis, &mut WrappingWriter { out: &mut text, width })?;
    if is_down {
        let head = "Redis is already down, unless the listing is incomplete. Fix that first, then rerun this command.";
        paragraph(&mut WrappingWriter { out, width }, head)?;
        out.write_all(&text)?;
    }
    Ok(is_down)
}

/// Writes the cause and fix for each current outage. Returns true if there were any.
fn outages(diagnosis: &Diagnosis, out: &mut WrappingWriter<'_>) -> io::Result<bool> {
    let findings = diagnosis.outages();
    let report = DiagnosisReport { diagnosis, findings: &findings };
    for finding in &findings {
        wrapped(out, "Why", &report.trouble(&finding.trouble))?;
        wrapped(out, "Do", &report.advice(finding))?;
        let commands = finding.remedy.iter().flat_map(|remedy| &remedy.commands);
        commands.into_iter().try_for_each(|command| write_command(out, command))?;
    }
    Ok(!findings.is_empty())
}

/// Writes every reason that prevents a failover while the nodes in `down` are unavailable.
fn explain_no_failover(
    plan: &Plan,
    reason: &Reason,
    down: &[NodeNo],
    out: &mut WrappingWriter<'_>,
) -> io::Result<()> {
    let place = match display_names(plan, down).as_slice() {
        [host] if !host.contains(':') || host.parse::<std::net::IpAddr>().is_ok() => {
            format!("on {host}")
        }
        _ => "down".to_owned(),
    };
    let mut causes = Vec::new();
    let nobody_left = plan.roster.members().all(|node| down.contains(&node));
    if nobody_left {
        let all = plan.roster.members().count();
        causes.push(format!("All {all} nodes are {place}."));
    } else if let Reason::NoMajority { left, of } = reason {
        causes.push(no_majority(plan, *left, *of, &place));
    }
    if !nobody_left {
        let lost = without_eligible_replica(plan, down);
        causes.extend(
            lost.into_iter().filter_map(|master| no_eligible_replica(plan, master, down, &place)),
        );
    }
    match causes.is_empty() {
        true => Ok(()),
        false => wrapped(out, "Why", &causes.join(" ")),
    }
}

/// Explains that the remaining masters have no quorum.
fn no_majority(plan: &Plan, left: usize, of: usize, place: &str) -> String {
    let dead = of - left;
    let has_empty = plan.masters.iter().any(|master| master.slots.is_empty());
    let without_vote = if has_empty { " Masters without slots do not vote." } else { "" };
    let gone = match (dead, of) {
        (1, 1) => format!("The only master with slots is {place}."),
        (1, _) => format!("1 of {of} masters is {place}."),
        _ if left == 0 => format!("All {of} masters are {place}."),
        _ => format!("{dead} of {of} masters are {place}."),
    };
    let rest = match left {
        0 => "No master is left to vote for a failover.".to_owned(),
        1 => "The remaining master cannot form a quorum, so there is no failover.".to_owned(),
        _ => format!("The remaining {left} cannot form a quorum, so there is no failover."),
    };
    format!("{gone} {rest}{without_vote}")
}

/// Explains why a failed master has no replica that can be promoted.
fn no_eligible_replica(
    plan: &Plan,
    master: NodeNo,
    down: &[NodeNo],
    place: &str,
) -> Option<String> {
    let shard = plan.masters.iter().position(|other| other.node == master)?;
    let (address, slots) = (names::node(plan, master), slots_of(plan, &[shard]));
    let replicas = &plan.masters[shard].replicas;
    let is_left = replicas.iter().any(|replica| !down.contains(replica));
    Some(match replicas.len() {
        1 if is_left => format!(
            "{address} ({slots}) is {place}, and its only replica has automatic failover disabled."
        ),
        _ if is_left => format!(
            "{address} ({slots}) is {place}, and its remaining replicas have automatic failover disabled."
        ),
        0 => format!("{address} ({slots}) has no replica."),
        1 => format!("{address} ({slots}) and its only replica are both {place}."),
        _ => format!("{address} ({slots}) and all of its replicas are {place}."),
    })
}
