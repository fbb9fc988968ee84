//! The `Why` paragraph of a what-if report, which explains the outcome.

use std::io;

use crate::diagnosis::Diagnosis;
use crate::report::diagnosis::{DiagnosisReport, PossibleOutage};
use crate::report::whatif::words::{
    WrappingWriter, approx_duration, with_verb, write_command, write_labelled, write_paragraph,
};
use crate::report::whatif::{WhatifReport, display_names, sides};
use crate::report::words::join_names;
use crate::whatif::{FaultOutcome, Prediction, faults, names};
use sim_analysis::trace::OutageReason;
use sim_analysis::trace::format::capitalize;
use sim_analysis::trace::service_text;
use sim_analysis::trial::Outcome;
use sim_core::majority;
use sim_engine::NodeNo;
use sim_node::{Access, DownReason, UnavailableCause};
use sim_runner::report::{Width, shell};
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::{ProcessAction, Step};

impl WhatifReport<'_> {
    /// Writes the `Why` paragraph, which explains the verdict from a representative run.
    pub(super) fn write_explanation(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Some(run) = self.prediction.trial.representative_run() else { return Ok(()) };
        match self.prediction.verdict {
            FaultOutcome::Stuck | FaultOutcome::RecoversInSomeRuns | FaultOutcome::Undecided => {
                self.write_reasons(run, out)
            }
            FaultOutcome::AlreadyDown => {
                let is_explained = write_outages(&Diagnosis::of(&self.question.cluster), out)?;
                if is_explained { Ok(()) } else { self.write_reasons(run, out) }
            }
            FaultOutcome::Recovers => self.explain_recovery(run, out),
            FaultOutcome::NoImpact => Ok(()),
        }
    }

    /// Writes the reasons that the nodes have recorded in `run`, if there are any.
    fn write_reasons(&self, run: &Outcome, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        if run.recovery.reasons.is_empty() {
            return Ok(());
        }
        let reasons = run.recovery.describe(&self.prediction.reason_names);
        write_labelled(out, "Why", &(self.describe_earlier_failovers(run) + &reasons))
    }

    /// Returns a sentence, with a space after it, on the promoted replicas that have failed in turn.
    fn describe_earlier_failovers(&self, run: &Outcome) -> String {
        let masters = run.shards.iter().filter_map(|shard| Some(shard.successors.last()?.1));
        let failed = masters.filter(|master| run.down.contains(master));
        let names = Vec::from_iter(failed.map(|master| names::node(&self.prediction.plan, master)));
        match &names[..] {
            [] => String::new(),
            [name] => format!("An earlier failover has made {name} a master. "),
            _ => format!("Earlier failovers have made {} masters. ", join_names(&names)),
        }
    }

    /// Explains the outage of a cluster that recovers. An obstacle counts if the outage awaits a heal,
    /// or outlasts the node timeout.
    fn explain_recovery(&self, run: &Outcome, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let mut runs = self.prediction.trial.results().iter();
        let awaiting_heal = runs.find_map(|run| Some((run, run.awaited_heal()?)));
        let outages = run.shards.iter().flat_map(|shard| shard.outages());
        let is_long =
            outages.map(|outage| outage.length()).max() > Some(self.prediction.node_timeout());
        let has_doomed_writes = sides::accepts_doomed_writes(self.prediction);

        match awaiting_heal {
            Some((run, heal)) if run.recovery.reasons.is_empty() => {
                let healing = capitalize(self.prediction.awaited_heal_name());
                let after = approx_duration(heal.after);
                let text =
                    format!("{healing} after {after}, before a failover has restored service.");
                write_labelled(out, "Why", &text)?;
            }
            Some((run, _)) => self.write_reasons(run, out)?,
            // Split votes only prolong some runs, so the failover explains the others.
            None if is_long && run.recovery.reasons.iter().any(OutageReason::is_lasting) => {
                self.write_reasons(run, out)?;
            }
            None if has_doomed_writes => {}
            None => self.explain_failover(out)?,
        }
        if has_doomed_writes { self.explain_doomed_writes(run, out) } else { Ok(()) }
    }

    fn explain_doomed_writes(&self, run: &Outcome, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let mut text = "A partitioned master keeps accepting writes until it detects the \
            partition. Meanwhile a replica is promoted without those writes, and they are \
            discarded when the partition heals."
            .to_owned();

        let cause = self.main_cause(run).and_then(Access::cause);
        if cause == Some(UnavailableCause::ClusterDown(DownReason::Minority)) {
            text += " The old master replies CLUSTERDOWN, not MOVED, so its clients stay with it unless \
                they refresh their slot map.";
        }
        write_labelled(out, "Why", &text)
    }

    /// Returns the state of the shard that took longest to recover.
    fn main_cause(&self, run: &Outcome) -> Option<Access> {
        let shards = self.prediction.most_affected().into_iter().map(|shard| &run.shards[shard]);
        shards.max_by_key(|shard| shard.recovered_after())?.details.cause
    }

    /// Points out that a temporary outage mostly affected writes alone.
    pub(super) fn explain_write_failures(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Some(run) = self.prediction.trial.representative_run() else { return Ok(()) };
        if !run.has_recovered() || run.shards.iter().all(|shard| shard.staying.outages.is_empty()) {
            return Ok(());
        }
        let Some(Access::WritesPostponed(cause) | Access::WritesRefused(cause)) =
            self.main_cause(run)
        else {
            return Ok(());
        };

        let reason = service_text::obstacle_clause(cause, "the master", "was");
        let setting = cause.setting().map(|name| format!(" because of {name}")).unwrap_or_default();
        write_labelled(out, "Note", &format!("Reads still worked while {reason}{setting}."))
    }

    /// Explains which replicas were promoted, or why no failover was needed.
    fn explain_failover(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Prediction { trial, affected_masters, .. } = self.prediction;
        let mut outcomes = affected_masters.iter().flat_map(|&shard| trial.outcomes(shard));
        if !affected_masters.is_empty() && outcomes.all(|outcome| outcome.promoted.is_some()) {
            let text = self.describe_slow_restart()
                + &self.describe_promotions()
                + &self.describe_slowest_run();
            return write_labelled(out, "Why", &text);
        }

        let failovers = trial.runs_with_failover();
        let runs = trial.runs();
        if 0 < failovers && failovers < runs {
            let text = format!(
                "A replica is promoted in {failovers} of {runs} runs, depending on timing."
            );
            return write_labelled(out, "Why", &text);
        }

        let is_short = trial.outage(affected_masters).worst() <= self.prediction.node_timeout();
        let cause = trial.representative_run().and_then(|run| self.main_cause(run));
        let was_down = matches!(cause, Some(Access::Down(_)));
        if !affected_masters.is_empty() && failovers == 0 && is_short && was_down {
            return write_labelled(out, "Why", &self.describe_quick_return());
        }
        Ok(())
    }

    /// Returns a sentence, after a space, on the obstacle in the run with the longest outage, if any.
    fn describe_slowest_run(&self) -> String {
        let longest = |run: &&Outcome| {
            run.shards.iter().flat_map(|shard| shard.outages()).map(|outage| outage.length()).max()
        };
        let slowest = self.prediction.trial.results().iter().max_by_key(longest);
        match slowest.and_then(|run| run.recovery.reasons.first()) {
            Some(reason) => {
                format!(" In the slowest run, {}.", reason.clause(&self.prediction.reason_names))
            }
            None => String::new(),
        }
    }

    fn describe_promotions(&self) -> String {
        let Prediction { plan, trial, affected_masters, unaffected_masters, .. } = self.prediction;
        let mut text = if let [shard] = affected_masters[..]
            && let Some(replica) = trial.promoted(shard)
        {
            format!("Replica {} is promoted.", names::node(plan, replica))
        } else {
            "A replica is promoted in each affected shard.".to_owned()
        };

        let masters_stay_down = self.prediction.only_kills && self.prediction.duration.is_none();
        if masters_stay_down {
            let remaining = unaffected_masters.len();
            let total = affected_masters.len() + remaining;
            let quorum = majority(total);
            text += &format!(" {remaining} of {total} masters remain, and the quorum is {quorum}.");
        }
        text
    }

    fn describe_quick_return(&self) -> String {
        let Prediction { plan, affected_masters, unaffected_masters, .. } = self.prediction;
        let masters: Vec<NodeNo> =
            affected_masters.iter().map(|&shard| plan.masters[shard].node).collect();
        let subject_and_verb = with_verb(&display_names(plan, &masters), "is", "are");
        let timeout = approx_duration(self.prediction.node_timeout());
        let suffix =
            if unaffected_masters.is_empty() { "" } else { " and the other masters keep serving" };
        format!(
            "{subject_and_verb} back within the node timeout of {timeout}, so there is no failover{suffix}."
        )
    }

    /// Points out that `restart host` only restarts the processes, and suggests `reboot` instead.
    pub(super) fn reboot_note(&self, inputs: &str, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let mut steps = faults::steps(&self.prediction.plan);
        let Some(restart) = steps.find(|planned| restarts_hosts(planned)) else { return Ok(()) };

        let text = "This only restarts the server processes. To simulate a reboot, run:";
        write_labelled(out, "Note", text)?;
        let reboot = restart.text.replacen("restart", "reboot", 1);
        write_command(out, &format!("sim whatif {inputs} {}", shell::quote(&reboot)))
    }
}

fn restarts_hosts(planned: &PlannedStep) -> bool {
    matches!(planned.step, Step::Process(ProcessAction::Restart, _))
        && !planned.failure_domains.is_empty()
}

/// Writes the report for a cluster that cannot be simulated because some slots have no owner.
/// Returns false, and writes nothing, if the diagnosis finds no outage.
///
/// # Errors
/// Fails if writing to `out` fails.
pub fn write_already_down(
    diagnosis: &Diagnosis,
    width: Width,
    out: &mut dyn io::Write,
) -> io::Result<bool> {
    let mut text = Vec::new();
    let is_down = write_outages(diagnosis, &mut WrappingWriter { out: &mut text, width })?;
    if is_down {
        let head = "Redis is already down, unless the listing is incomplete. Fix that first, then rerun this command.";
        write_paragraph(&mut WrappingWriter { out, width }, head)?;
        out.write_all(&text)?;
    }
    Ok(is_down)
}

/// Writes the report for a cluster that is not simulated because it may be down.
///
/// # Errors
/// Fails if writing to `out` fails.
pub fn write_possible_outage(
    outage: &PossibleOutage,
    width: Width,
    out: &mut dyn io::Write,
) -> io::Result<()> {
    let out = &mut WrappingWriter { out, width };
    write_paragraph(out, "The cluster may already be down, so the fault was not simulated.")?;
    write_labelled(out, "Why", &outage.reasons.join(" "))?;
    write_labelled(out, "Do", outage.request())?;
    outage.commands.iter().try_for_each(|command| write_command(out, command))
}

/// Writes the cause and fix for each current outage. Returns true if there were any.
fn write_outages(diagnosis: &Diagnosis, out: &mut WrappingWriter<'_>) -> io::Result<bool> {
    let findings = diagnosis.outages();
    let report = DiagnosisReport { diagnosis, findings: &findings };
    for finding in &findings {
        write_labelled(out, "Why", &report.describe_problem(&finding.problem))?;
    }
    for fix in report.fixes() {
        for (at, (text, commands)) in fix.paragraphs.iter().enumerate() {
            write_labelled(out, if at == 0 { "Do" } else { "" }, text)?;
            commands.iter().try_for_each(|command| write_command(out, command))?;
        }
    }
    Ok(!findings.is_empty())
}
