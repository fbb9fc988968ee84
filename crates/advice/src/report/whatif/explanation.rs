//! The `Why` paragraph of a what-if report, which explains the outcome.

use std::io;

use crate::diagnosis::Diagnosis;
use crate::report::diagnosis::{DiagnosisReport, PossibleOutage};
use crate::report::whatif::stuck::{earlier_failovers, explain_no_failover};
use crate::report::whatif::words::{
    WrappingWriter, approx_duration, with_verb, write_command, write_labelled, write_paragraph,
};
use crate::report::whatif::{WhatifReport, display_names, sides};
use crate::trial::TrialRun;
use crate::whatif::{
    FaultOutcome, NoRecoveryReason, Prediction, faults, names, roles_at, roles_at_end,
};
use sim_analysis::trace::format::capitalize;
use sim_analysis::trace::service_text;
use sim_core::{Span, majority};
use sim_engine::NodeNo;
use sim_node::{Access, DownReason, UnavailableCause};
use sim_runner::report::{Width, shell};
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::{ProcessAction, Step};

impl WhatifReport<'_> {
    /// Writes the `Why` paragraph, which explains the verdict from a representative run.
    pub(super) fn write_explanation(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Prediction { plan, trial, down, .. } = self.prediction;
        let Some(run) = trial.representative_run() else { return Ok(()) };

        match &self.prediction.verdict {
            FaultOutcome::Stuck(_) | FaultOutcome::RecoversInSomeRuns(_) => {
                let final_roles = roles_at_end(plan, run);
                let intro = earlier_failovers(plan, &final_roles, down);
                explain_no_failover(
                    &intro,
                    &final_roles,
                    &NoRecoveryReason::of_trial(plan, trial),
                    down,
                    out,
                )
            }
            FaultOutcome::AlreadyDown => self.explain_existing_outage(out),
            FaultOutcome::Recovers if self.prediction.needs_healing() => {
                self.explain_healing(run, out)
            }
            FaultOutcome::Recovers if sides::accepts_doomed_writes(self.prediction) => {
                self.explain_doomed_writes(run, out)
            }
            FaultOutcome::Recovers => {
                let is_explained = self.try_explain_long_outage(run, out)?;
                if is_explained { Ok(()) } else { self.explain_failover(out) }
            }
            FaultOutcome::NoImpact => Ok(()),
        }
    }

    /// Explains why service does not return while a partition lasts.
    fn explain_healing(&self, run: &TrialRun, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Prediction { plan, down_nodes, .. } = self.prediction;
        let Some(heal) = self.prediction.awaited_heals().next() else { return Ok(()) };
        let lost = [&heal.cut_off[..], down_nodes].concat();
        let has_lost_master = plan.masters.iter().any(|master| lost.contains(&master.node));
        let has_too_few_replicas = plan.masters.iter().any(|master| {
            let nodes = master.replicas.iter().chain([&master.node]);
            let running = nodes.filter(|node| !lost.contains(node)).count();
            running <= plan.nodes[master.node.index()].config.required_replicas() as usize
        });
        let is_majority_unreachable = plan.masters.iter().any(|master| {
            !lost.contains(&master.node) && heal.unreachable_nodes.contains(&master.node)
        });

        let text = match NoRecoveryReason::of(plan, &lost) {
            NoRecoveryReason::NoMajority { running, total } => format!(
                "No side has more than {running} of the {total} masters, and the quorum is {}, so no \
                 replica can be elected.",
                majority(total)
            ),
            NoRecoveryReason::NoEligibleReplica(masters) => format!(
                "{} no replica on the majority side that may fail over.",
                with_verb(&display_names(plan, &masters), "has", "have")
            ),
            _ if has_too_few_replicas => {
                "A master on the majority side has fewer replicas there than min-replicas-to-write \
                 requires."
                    .to_owned()
            }
            _ if has_lost_master && !is_majority_unreachable => {
                format!(
                    "{} after {}, before a failover has restored service.",
                    capitalize(self.prediction.awaited_heal_name()),
                    approx_duration(heal.after)
                )
            }
            _ if is_majority_unreachable => {
                "The clients are cut off from a master that the majority of masters still reaches, \
                 so no replica replaces it."
                    .to_owned()
            }
            _ => {
                "A master loses contact with some of the others, and no failover restores service."
                    .to_owned()
            }
        };
        write_labelled(out, "Why", &text)?;
        if sides::accepts_doomed_writes(self.prediction) {
            self.explain_doomed_writes(run, out)?;
        }
        Ok(())
    }

    fn explain_doomed_writes(
        &self,
        run: &TrialRun,
        out: &mut WrappingWriter<'_>,
    ) -> io::Result<()> {
        let mut text = "A partitioned master keeps accepting writes until it detects the \
            partition. Meanwhile a replica is promoted without those writes, and they are \
            discarded when the partition heals."
            .to_owned();

        let cause = self.main_cause(run).and_then(Access::cause);
        if cause == Some(UnavailableCause::ClusterDown(DownReason::Minority)) {
            text += " The old master replies CLUSTERDOWN, not MOVED, so its clients stay with it.";
        }
        write_labelled(out, "Why", &text)
    }

    /// Returns the state of the shard that took longest to recover.
    fn main_cause(&self, run: &TrialRun) -> Option<Access> {
        let shards = self.prediction.most_affected().into_iter().map(|shard| &run.shards[shard]);
        shards.max_by_key(|shard| shard.recovered_after())?.details.cause
    }

    /// Points out that a temporary outage mostly affected writes alone.
    pub(super) fn explain_write_failures(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Some(run) = self.prediction.trial.representative_run() else { return Ok(()) };
        if !run.has_recovered() || run.shards.iter().all(|shard| shard.outages.is_empty()) {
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

    /// Writes what prevents a failover during the longest outage, if that exceeds the node timeout.
    /// Returns false, without writing anything, if there is no such cause.
    fn try_explain_long_outage(
        &self,
        run: &TrialRun,
        out: &mut WrappingWriter<'_>,
    ) -> io::Result<bool> {
        let outages = run.shards.iter().flat_map(|shard| &shard.outages);
        let Some(longest) = outages.max_by_key(|outage| outage.length()) else { return Ok(false) };
        if longest.length() <= self.prediction.node_timeout() {
            return Ok(false);
        }

        let midpoint = longest.from + Span(longest.length().0 / 2);
        let roles = roles_at(&self.prediction.plan, run, Some(midpoint));
        let down = run.absent_at(midpoint);
        let reason = NoRecoveryReason::of(&roles, down);

        let duration_note = match reason {
            NoRecoveryReason::NoMajority { .. } => {
                "The outage lasts until enough masters are back to form a quorum. "
            }
            NoRecoveryReason::NoEligibleReplica(_) => "",
            _ => return Ok(false),
        };
        let intro =
            format!("{duration_note}{}", earlier_failovers(&self.prediction.plan, &roles, down));
        explain_no_failover(&intro, &roles, &reason, down, out)?;
        Ok(true)
    }

    /// Explains an existing outage, using the findings of `sim diagnose` if there are any.
    fn explain_existing_outage(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let is_explained = write_outages(&Diagnosis::of(&self.question.cluster), out)?;
        if is_explained {
            return Ok(());
        }

        let Prediction { plan, trial, .. } = self.prediction;
        let absent = plan.absent();
        let reason =
            match (NoRecoveryReason::of(plan, &absent), NoRecoveryReason::of_trial(plan, trial)) {
                (NoRecoveryReason::Unknown, simulated @ NoRecoveryReason::TooFewReplicas(_)) => {
                    simulated
                }
                (from_topology, _) => from_topology,
            };
        explain_no_failover("", plan, &reason, &absent, out)
    }

    /// Explains which replicas were promoted, or why no failover was needed.
    fn explain_failover(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Prediction { trial, affected_masters, .. } = self.prediction;
        let mut outcomes = affected_masters.iter().flat_map(|&shard| trial.outcomes(shard));
        if !affected_masters.is_empty() && outcomes.all(|outcome| outcome.promoted.is_some()) {
            let text = self.describe_slow_restart() + &self.describe_promotions();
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
