//! The `Why` paragraph of a what-if report, which explains the outcome.

use std::io;

use crate::diagnosis::Diagnosis;
use crate::report::diagnosis::DiagnosisReport;
use crate::report::whatif::stuck::{earlier_failovers, explain_no_failover};
use crate::report::whatif::words::{
    WrappingWriter, approx_duration, paragraph, with_verb, wrapped, write_command,
};
use crate::report::whatif::{WhatifReport, display_names, sides};
use crate::trial::Run;
use crate::whatif::{Answer, FaultOutcome, Reason, names, roles_at};
use sim_engine::network::NodeNo;
use sim_engine::service::{Access, DownReason, Obstacle};
use sim_runner::report::shell;
use sim_runner::report::width::Width;
use sim_runner::story::service_text;
use sim_scenario::step;
use sim_store::rules::majority;
use sim_store::time::Span;

impl WhatifReport<'_> {
    pub(super) fn why(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Answer { plan, trial, down, .. } = self.answer;
        let Some(run) = trial.witness() else { return Ok(()) };
        match &self.answer.verdict {
            FaultOutcome::Stuck(_) | FaultOutcome::Sometimes(_) => {
                let after = roles_at(plan, run, None);
                let lead = earlier_failovers(plan, &after, down);
                explain_no_failover(&lead, &after, &Reason::of_trial(plan, trial), down, out)
            }
            FaultOutcome::DownAlready => self.down_already(out),
            FaultOutcome::Recovers if sides::dooms_writes(self.answer) => {
                let mut text = "A partitioned master keeps accepting writes until it detects the \
                    partition. Meanwhile a replica is promoted without those writes, and they are \
                    discarded when the partition heals."
                    .to_owned();
                let minority = Some(Obstacle::ClusterDown(DownReason::Minority));
                if self.main_cause(run).and_then(Access::obstacle) == minority {
                    text += " The old master replies CLUSTERDOWN, not MOVED, so its clients stay with it.";
                }
                wrapped(out, "Why", &text)
            }
            FaultOutcome::Recovers => {
                let is_explained = self.explain_long_outage(run, out)?;
                if is_explained { Ok(()) } else { self.explain_failover(out) }
            }
            FaultOutcome::Unnoticed => Ok(()),
        }
    }

    /// Returns the state of the shard that took longest to recover.
    fn main_cause(&self, run: &Run) -> Option<Access> {
        let shards = self.answer.most_affected().into_iter().map(|shard| &run.shards[shard]);
        shards.max_by_key(|shard| shard.recovered_after())?.details.cause
    }

    /// Points out that a temporary outage mostly affected writes alone.
    pub(super) fn why_writes_fail(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let run = self.answer.trial.witness().filter(|run| run.has_recovered());
        let run = run.filter(|run| run.shards.iter().any(|shard| !shard.outages.is_empty()));
        let Some(Access::WritesHeld(why) | Access::WritesRefused(why)) =
            run.and_then(|run| self.main_cause(run))
        else {
            return Ok(());
        };
        let reason = service_text::obstacle_clause(why, "the master", "was");
        let setting = why.setting().map(|name| format!(" because of {name}")).unwrap_or_default();
        wrapped(out, "Note", &format!("Reads still worked while {reason}{setting}."))
    }

    /// Explains what prevents a failover during the longest outage, if it lasts longer than a
    /// failover would take. Returns true if there is such a cause.
    fn explain_long_outage(&self, run: &Run, out: &mut WrappingWriter<'_>) -> io::Result<bool> {
        let outages = run.shards.iter().flat_map(|shard| &shard.outages);
        let longest = outages.max_by_key(|outage| outage.length());
        let Some(outage) = longest.filter(|it| it.length() > self.answer.node_timeout()) else {
            return Ok(false);
        };
        let middle = outage.from + Span(outage.length().0 / 2);
        let (then, down) = (roles_at(&self.answer.plan, run, Some(middle)), run.absent_at(middle));
        let reason = Reason::of(&then, down);
        let lead = match reason {
            Reason::NoMajority { .. } => {
                "The outage lasts until enough masters are back to form a quorum. "
            }
            Reason::NoHeir(_) => "",
            _ => return Ok(false),
        };
        let lead = format!("{lead}{}", earlier_failovers(&self.answer.plan, &then, down));
        explain_no_failover(&lead, &then, &reason, down, out).map(|()| true)
    }

    /// Explains an existing outage, using the findings of `sim diagnose` if there are any.
    fn down_already(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        if !outages(&Diagnosis::of(&self.question.cluster), out)? {
            let absent = self.answer.plan.absent();
            let Answer { plan, trial, .. } = self.answer;
            let reason = match (Reason::of(plan, &absent), Reason::of_trial(plan, trial)) {
                (Reason::Unclear, reason @ Reason::TooFewReplicas(_)) | (reason, _) => reason,
            };
            return explain_no_failover("", plan, &reason, &absent, out);
        }
        Ok(())
    }

    /// Explains which replicas were promoted, or why no failover was needed.
    fn explain_failover(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Answer { plan, trial, hit, others, .. } = self.answer;
        let promoted: Vec<NodeNo> = hit.iter().filter_map(|&shard| trial.promoted(shard)).collect();
        let (all, left) = (hit.len() + others.len(), others.len());
        let is_replaced = |&shard: &usize| trial.outcomes(shard).all(|it| it.promoted.is_some());
        if !hit.is_empty() && hit.iter().all(is_replaced) {
            let mut text = match promoted.as_slice() {
                [heir] if hit.len() == 1 => {
                    format!("Replica {} is promoted.", names::node(plan, *heir))
                }
                _ => "A replica is promoted in each affected shard.".to_owned(),
            };
            if self.answer.only_kills && self.answer.lasts.is_none() {
                let needed = majority(all);
                text += &format!(" {left} of {all} masters remain, and the quorum is {needed}.");
            }
            return wrapped(out, "Why", &text);
        }
        if (1..trial.runs()).contains(&trial.replaced()) {
            let (some, runs) = (trial.replaced(), trial.runs());
            let text =
                format!("A replica is promoted in {some} of {runs} runs, depending on timing.");
            return wrapped(out, "Why", &text);
        }
        let is_short = trial.outage(hit).worst() <= self.answer.node_timeout();
        let cause = trial.witness().and_then(|run| self.main_cause(run));
        let was_away = matches!(cause, Some(Access::Down(_)));
        if hit.is_empty() || trial.replaced() > 0 || !is_short || !was_away {
            return Ok(());
        }
        let masters: Vec<NodeNo> = hit.iter().map(|&shard| plan.masters[shard].node).collect();
        let back = with_verb(&display_names(plan, &masters), "is", "are");
        let timeout = approx_duration(self.answer.node_timeout());
        let rest = if others.is_empty() { "" } else { " and the other masters keep serving" };
        let text = format!(
            "{back} back within the node timeout of {timeout}, so there is no failover{rest}."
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
                write_command(out, &shell::join(["sim", "whatif", listing, &fault]))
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
        for (at, (text, commands)) in report.instructions(finding).iter().enumerate() {
            wrapped(out, if at == 0 { "Do" } else { "" }, text)?;
            commands.iter().try_for_each(|command| write_command(out, command))?;
        }
    }
    Ok(!findings.is_empty())
}
