//! Why it is as the numbers say, in a sentence or two.

use std::io;

use crate::diagnosis::Diagnosis;
use crate::report::diagnosis::DiagnosisReport;
use crate::report::whatif::words::{
    AnswerPage, paragraph, rough, slots_of, typed, with_verb, wrapped,
};
use crate::report::whatif::{WhatifReport, places};
use crate::whatif::{Answer, FaultOutcome, Reason, names, without_heir};
use sim_engine::network::NodeNo;
use sim_runner::report::width::Width;
use sim_scenario::plan::Plan;
use sim_scenario::step;
use sim_store::rules::majority;
use sim_store::time::Span;

impl WhatifReport<'_> {
    pub(super) fn why(&self, out: &mut AnswerPage<'_>) -> io::Result<()> {
        let Answer { plan, trial, away, down, .. } = self.answer;
        match &self.answer.verdict {
            FaultOutcome::Stuck(reason) => because(plan, reason, down, out),
            FaultOutcome::DownAlready => self.down_already(out),
            FaultOutcome::Recovers if self.answer.cut.is_some() && trial.lost().median() > 0 => {
                let text = "Masters that are cut off take writes until they know it. Meanwhile replicas are \
                            elected without these writes, and win when the network is whole.";
                wrapped(out, "Why", text)
            }
            FaultOutcome::Recovers
                if self.answer.comes_back().is_some() && self.answer.is_noticed() =>
            {
                because(plan, &Reason::of(plan, away), away, out)
            }
            FaultOutcome::Recovers | FaultOutcome::Sometimes(_) => self.who_takes_over(out),
            FaultOutcome::Unnoticed => Ok(()),
        }
    }

    /// What `sim diagnose` says of a cluster that serves not all of its slots before anything happens.
    fn down_already(&self, out: &mut AnswerPage<'_>) -> io::Result<()> {
        if !outages(&Diagnosis::of(&self.question.cluster), out)? {
            let absent = self.answer.plan.absent();
            return because(
                &self.answer.plan,
                &Reason::of(&self.answer.plan, &absent),
                &absent,
                out,
            );
        }
        Ok(())
    }

    /// Which replicas serve the slots that were out, and why no others had to.
    fn who_takes_over(&self, out: &mut AnswerPage<'_>) -> io::Result<()> {
        let Answer { plan, trial, hit, others, .. } = self.answer;
        let heirs: Vec<NodeNo> = hit.iter().filter_map(|&shard| trial.heir(shard)).collect();
        let (all, left) = (hit.len() + others.len(), others.len());
        if !heirs.is_empty() && heirs.len() == hit.len() {
            // An election takes no longer than this, unless too few masters are there to vote.
            let elected = self.answer.node_timeout().times(2) + Span::secs(10);
            if trial.outage(hit).median() > elected {
                let text = "Replicas take over, but only when enough nodes are back to elect them.";
                return wrapped(out, "Why", text);
            }
            let mut text = match heirs.as_slice() {
                [heir] => format!("{} takes over.", names::node(plan, *heir)),
                _ => "Their replicas take over.".to_owned(),
            };
            if self.answer.only_kills {
                let needed = majority(all);
                text += &format!(" {left} of {all} masters are left, and {needed} are a majority.");
            }
            return wrapped(out, "Why", &text);
        }
        let is_short = trial.outage(hit).worst() <= self.answer.node_timeout();
        if hit.is_empty() || !heirs.is_empty() || !is_short {
            return Ok(());
        }
        let masters: Vec<NodeNo> = hit.iter().map(|&shard| plan.masters[shard].node).collect();
        let back = with_verb(&places(plan, &masters), "is", "are");
        let timeout = rough(self.answer.node_timeout());
        let text = format!(
            "{back} back within the node timeout of {timeout}, so no replica takes over, and the other masters go on."
        );
        wrapped(out, "Why", &text)
    }

    /// Servers that are started again are no machine that is.
    pub(super) fn reboot(&self, listing: &str, out: &mut AnswerPage<'_>) -> io::Result<()> {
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
                    "Only the servers restart here. For a reboot of the machine:",
                )?;
                let fault = fault.replacen("restart", "reboot", 1);
                typed(out, &format!("sim whatif {listing} \"{fault}\""))
            }
            None => Ok(()),
        }
    }
}

/// Prints the answer about a cluster that has no owner for some slots, so that no scenario can begin with it.
/// Says whether anything is wrong with it.
///
/// # Errors
/// If it cannot be written.
pub fn down_already(
    diagnosis: &Diagnosis,
    width: Width,
    out: &mut dyn io::Write,
) -> io::Result<bool> {
    let mut text = Vec::new();
    let is_down = outages(diagnosis, &mut AnswerPage { out: &mut text, width })?;
    if is_down {
        let head = "Redis is down already, unless lines of the listing are missing. Mend that first, then ask again.";
        paragraph(&mut AnswerPage { out, width }, head)?;
        out.write_all(&text)?;
    }
    Ok(is_down)
}

/// Why slots are not served now, and what helps. Says whether there is anything.
fn outages(diagnosis: &Diagnosis, out: &mut AnswerPage<'_>) -> io::Result<bool> {
    let findings = diagnosis.outages();
    let report = DiagnosisReport { diagnosis, findings: &findings };
    for finding in &findings {
        wrapped(out, "Why", &report.trouble(&finding.trouble))?;
        wrapped(out, "Do", &report.advice(finding))?;
        let commands = finding.remedy.iter().flat_map(|remedy| &remedy.commands);
        commands.into_iter().try_for_each(|command| typed(out, command))?;
    }
    Ok(!findings.is_empty())
}

/// Why no replica takes over while these nodes are down: each cause there is.
fn because(
    plan: &Plan,
    reason: &Reason,
    down: &[NodeNo],
    out: &mut AnswerPage<'_>,
) -> io::Result<()> {
    let place = match places(plan, down).as_slice() {
        [host] if !host.contains(':') || host.parse::<std::net::IpAddr>().is_ok() => {
            format!("on {host}")
        }
        _ => "down".to_owned(),
    };
    let mut causes = Vec::new();
    let nobody_left = plan.roster.members().all(|node| down.contains(&node));
    if nobody_left {
        let all = plan.roster.members().count();
        causes.push(format!("All {all} nodes are {place}: no node is left."));
    } else if let Reason::NoMajority { left, of } = reason {
        causes.push(no_majority(plan, *left, *of, &place));
    }
    if !nobody_left {
        let lost = without_heir(plan, down);
        causes.extend(lost.into_iter().filter_map(|master| no_heir(plan, master, down, &place)));
    }
    match causes.is_empty() {
        true => Ok(()),
        false => wrapped(out, "Why", &causes.join(" ")),
    }
}

/// Too few masters are left to elect a replica.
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
        0 => "None is left to elect a replica.".to_owned(),
        1 => "The other one is no majority and cannot elect a replica.".to_owned(),
        _ => format!("The other {left} are no majority and cannot elect a replica."),
    };
    format!("{gone} {rest}{without_vote}")
}

/// A master is down with all of its replicas.
fn no_heir(plan: &Plan, master: NodeNo, down: &[NodeNo], place: &str) -> Option<String> {
    let shard = plan.masters.iter().position(|other| other.node == master)?;
    let (address, slots) = (names::node(plan, master), slots_of(plan, &[shard]));
    let replicas = &plan.masters[shard].replicas;
    let is_left = replicas.iter().any(|replica| !down.contains(replica));
    Some(match replicas.len() {
        1 if is_left => format!(
            "{address} ({slots}) is {place}, and its only replica is configured not to take over."
        ),
        _ if is_left => format!(
            "{address} ({slots}) is {place}, and the replicas that are left are configured not to take over."
        ),
        0 => format!("{address} ({slots}) has no replica."),
        1 => format!("{address} ({slots}) and its only replica are both {place}."),
        _ => format!("{address} ({slots}) and all of its replicas are {place}."),
    })
}
