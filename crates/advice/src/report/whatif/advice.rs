//! Formats each piece of advice as a labelled paragraph with the commands to run.

use std::io;

use crate::remedy::FailoverOption;
use crate::report::whatif::words::{
    WrappingWriter, median_and_worst, names, share, slots_of, write_command, write_labelled,
};
use crate::report::whatif::{WhatifReport, display_names};
use crate::report::words::{access_reminder, join_names};
use crate::whatif::advice::Repair;
use crate::whatif::prediction::Instruction;
use crate::whatif::{self, Advice, FaultOutcome, Prediction, SortedSample, roles_at_end};
use sim_analysis::remedy::{Change, Remedy};
use sim_analysis::trace::format::capitalize;
use sim_core::{Rule, Span};
use sim_engine::NodeNo;
use sim_runner::report::count;

const DIAGNOSE_FIRST: &str = "After the fault, run `sim diagnose` on the real state: the next step can erase a copy of the data.";

impl WhatifReport<'_> {
    /// Writes all advice, followed by a reminder if its commands need a password or TLS.
    pub(super) fn advice(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let all_advice = &self.prediction.advice;
        let is_stuck = matches!(
            self.prediction.verdict,
            FaultOutcome::Stuck | FaultOutcome::RecoversInSomeRuns
        );
        if is_stuck && !all_advice.iter().any(is_remedy) {
            write_labelled(out, "Do", &self.advice_without_remedy())?;
        }

        let first_risk =
            all_advice.iter().position(|advice| advice.needs_diagnosis(self.prediction));
        // `LosesKeys` is a warning about the advice that follows it.
        let mut lost_shards: &[usize] = &[];
        for (index, advice) in all_advice.iter().enumerate() {
            if first_risk == Some(index) {
                write_labelled(out, "Check", DIAGNOSE_FIRST)?;
            }
            self.write_advice(advice, lost_shards, out)?;
            lost_shards = if let Advice::LosesKeys(shards) = advice { shards } else { &[] };
        }

        let is_tls = self.question.cluster.deployment.is_tls;
        if let Some(reminder) = access_reminder(self.prediction.needs_password(), is_tls)
            && all_advice.iter().any(|advice| !self.prediction.commands(advice).is_empty())
        {
            write_labelled(out, "Note", &reminder)?;
        }
        Ok(())
    }

    fn advice_without_remedy(&self) -> String {
        if let Some(service) = self.question.cluster.deployment.managed {
            return format!("If this happens, use the console or the support of {service}.");
        }
        let condition = if self.prediction.start.disconnected().next().is_some() {
            " without promoting a disconnected replica"
        } else {
            ""
        };
        format!(
            "None of the simulated remedies restores all slots{condition}. If this happens, save \
             CLUSTER NODES from every running node and pass the files to `sim diagnose`."
        )
    }

    fn write_commands(&self, advice: &Advice, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        for instruction in self.prediction.instructions(advice) {
            match instruction {
                Instruction::Command(line) => write_command(out, &line)?,
                Instruction::CheckLink(replica, option) => {
                    write_labelled(out, "", &link_check(self.prediction, replica, option))?;
                }
                Instruction::CheckErrors(replica) => {
                    write_labelled(out, "", &error_check(self.prediction, replica))?;
                }
            }
        }
        Ok(())
    }

    /// Writes one piece of advice. Its action loses the keys of `lost_shards`.
    fn write_advice(
        &self,
        advice: &Advice,
        lost_shards: &[usize],
        out: &mut WrappingWriter<'_>,
    ) -> io::Result<()> {
        let plan = &self.prediction.plan;
        match advice {
            Advice::LosesKeys(_) => Ok(()),
            Advice::TakeOver { replicas, served_after, lost }
            | Advice::ForceFailover { replicas, served_after, lost } => {
                let result = self.describe_result(served_after, lost, lost_shards);
                self.write_promotion(advice, replicas, lost_shards, &result, out)
            }
            Advice::Repair { repair, served_after, lost } => {
                let warning = self.key_loss_warning(lost_shards);
                write_labelled(out, "Do", &format!("{warning}{}:", describe_repair(repair)))?;
                self.write_commands(advice, out)?;
                write_labelled(out, "", &self.describe_result(served_after, lost, lost_shards))
            }
            Advice::AvoidRestart { lost, is_safe_with_aof } => write_labelled(
                out,
                "Don't",
                &self.restart_warning(lost, *is_safe_with_aof, lost_shards),
            ),
            Advice::Start { served_after, lost, is_safe_with_aof } => {
                self.write_restart(served_after, lost, *is_safe_with_aof, lost_shards, out)
            }
            Advice::DisableFullCoverage { served_after } => {
                self.write_partial_recovery(advice, served_after, out)
            }
            Advice::RestartSoon(unprotected) => {
                let restart = self.restart_instruction();
                let masters = join_names(&names(plan, unprotected));
                let has_or_have = if masters.contains(" and ") { "have" } else { "has" };
                let text =
                    format!("{restart} soon: until then, {masters} {has_or_have} no replica.");
                write_labelled(out, "Do", &text)
            }
            Advice::FailOverFirst { replicas, outage, lost: _ } => {
                self.advise_prior_failover(advice, replicas, outage, out)
            }
            Advice::SpreadSlots(_) => {
                let text = "Rebalance the slots over all masters, so that each one can vote:";
                write_labelled(out, "Later", text)?;
                self.write_commands(advice, out)
            }
            Advice::MoveMasters(replicas) => {
                let text = if replicas.len() == 1 {
                    "Move a master to another host:"
                } else {
                    "Move masters to other hosts:"
                };
                write_labelled(out, "Later", text)?;
                self.write_commands(advice, out)
            }
            Advice::MoveReplica(replica, host) => {
                let text = format!(
                    "Move the replica {} to another host, such as {}.",
                    whatif::names::node(plan, *replica),
                    whatif::names::machine(plan, *host)
                );
                write_labelled(out, "Later", &text)
            }
            Advice::AddReplica(master, host) => {
                let text = format!(
                    "Give {} a replica on another host, such as {}.",
                    whatif::names::node(plan, *master),
                    whatif::names::machine(plan, *host)
                );
                write_labelled(out, "Later", &text)
            }
            Advice::RaiseBufferLimit(remedy) => {
                write_labelled(out, "Later", &self.describe_buffer_limit(remedy))
            }
            Advice::SatisfyProbes { remedy, recovers } => {
                write_labelled(out, "Later", &super::probes::describe_remedy(remedy, *recovers))
            }
            Advice::EnlargeBacklog { remedy, full_resyncs, duration } => {
                let text = self.describe_backlog(remedy, full_resyncs, duration.as_ref());
                write_labelled(out, "Later", &text)
            }
            Advice::Reconfigure { remedy, lost } => {
                write_labelled(out, "Later", &describe_reconfiguration(remedy, lost))
            }
        }
    }

    fn key_loss_warning(&self, lost_shards: &[usize]) -> String {
        if lost_shards.is_empty() {
            return String::new();
        }
        format!(
            "This LOSES ALL KEYS of {}. First copy the data directories of their nodes, after \
             BGSAVE on any whose DBSIZE is above 0. ",
            slots_of(&self.prediction.plan, lost_shards)
        )
    }

    fn write_promotion(
        &self,
        advice: &Advice,
        replicas: &[NodeNo],
        lost_shards: &[usize],
        result: &str,
        out: &mut WrappingWriter<'_>,
    ) -> io::Result<()> {
        let FailedNodes { names, is_single } = self.failed_nodes();
        let warning = self.key_loss_warning(lost_shards);
        let is = if is_single { "is" } else { "are" };
        let targets = if replicas.len() == 1 { "one replica" } else { "these replicas" };
        let text = format!(
            "{warning}If {names} {is} really down and not just partitioned, promote {targets}:"
        );
        write_labelled(out, "Do", &text)?;
        self.write_commands(advice, out)?;

        let other_shards = if self.failed_slot_owners() > replicas.len() {
            "The other shards then fail over automatically. "
        } else {
            ""
        };
        write_labelled(out, "", &format!("{other_shards}{result}"))
    }

    /// Counts the masters with slots that are down at the end of the representative run.
    fn failed_slot_owners(&self) -> usize {
        let Some(run) = self.prediction.trial.representative_run() else { return 0 };
        let roles = roles_at_end(&self.prediction.plan, run);
        let owners = roles.masters.iter().filter(|master| !master.slots.is_empty());
        owners.filter(|master| self.prediction.down.contains(&master.node)).count()
    }

    /// Explains the data loss from restarting the failed nodes first. The text follows the label
    /// `Don't`.
    fn restart_warning(
        &self,
        lost_writes: &SortedSample<u64>,
        is_safe_with_aof: bool,
        lost_shards: &[usize],
    ) -> String {
        let FailedNodes { names, is_single } = self.failed_nodes();
        let mut action = format!("restart {names} first");
        if is_safe_with_aof {
            let subject_and_verb = if is_single { "it has" } else { "they have" };
            action += &format!(", unless {subject_and_verb} AOF enabled");
        }

        if !lost_shards.is_empty() {
            return format!(
                "{action}: a master that comes back empty wipes its replicas, which LOSES ALL \
                 KEYS of {}.",
                slots_of(&self.prediction.plan, lost_shards)
            );
        }

        let reload = if self.affected_masters_have_aof() {
            "an AOF can lack the last writes, and the replicas".to_owned()
        } else if self.prediction.affected_masters.len() == 1 {
            "the master reloads its last RDB snapshot, and its replicas".to_owned()
        } else {
            let possessive = if is_single { "its" } else { "their" };
            format!("{possessive} masters reload their last RDB snapshots, and the replicas")
        };
        let loss = if self.affected_masters_have_aof() {
            format!("{} acknowledged writes lost in simulation", count(lost_writes.median()))
        } else {
            "every write since the last snapshot is lost".to_owned()
        };
        format!("{action}: {reload} resync from that stale data ({loss}).")
    }

    /// Advises restarting the failed nodes, and warns of the keys or writes that this loses.
    fn write_restart(
        &self,
        served_after: &SortedSample<Span>,
        lost_writes: &SortedSample<u64>,
        is_safe_with_aof: bool,
        lost_shards: &[usize],
        out: &mut WrappingWriter<'_>,
    ) -> io::Result<()> {
        let is_single = self.failed_nodes().is_single;
        let restart = self.restart_instruction();
        let warning = self.key_loss_warning(lost_shards);
        let delay = median_and_worst(served_after);
        let text = format!("{warning}{restart}. All slots are available again after {delay}.");
        let is_alternative = self
            .prediction
            .advice
            .iter()
            .any(|advice| matches!(advice, Advice::ForceFailover { .. }));
        write_labelled(out, if is_alternative { "Or" } else { "Do" }, &text)?;

        // Lost writes need no mention if the report already warns of lost keys.
        let (_, stopped) = self.prediction.paused_and_stopped();
        if lost_writes.median() == 0
            || stopped.is_empty()
            || !lost_shards.is_empty()
            || self.prediction.loses_keys()
        {
            return Ok(());
        }

        let reload = if is_single { "it reloads its" } else { "they reload their" };
        let text = if self.affected_masters_have_aof() {
            "Writes that are not in the AOF on disk are lost.".to_owned()
        } else if is_safe_with_aof {
            format!("Without AOF, {reload} last RDB snapshot and newer writes are lost.")
        } else {
            format!("{} last RDB snapshot, and newer writes are lost.", capitalize(reload))
        };
        write_labelled(out, "", &text)
    }

    /// Writes the command that lets the intact shards serve their slots while others are down.
    fn write_partial_recovery(
        &self,
        advice: &Advice,
        served_after: &SortedSample<Span>,
        out: &mut WrappingWriter<'_>,
    ) -> io::Result<()> {
        let others = share(&self.prediction.plan, &self.prediction.unaffected_masters);
        let delay = median_and_worst(served_after);
        let text = format!(
            "Meanwhile, the following restores the other {others} of the slots in {delay}:"
        );
        write_labelled(out, "", &text)?;

        let commands = self.prediction.commands(advice);
        if let Some(first) = commands.first() {
            write_command(out, first)?;
        }
        if commands.len() > 1 {
            write_labelled(
                out,
                "",
                &format!("Repeat it on all {} running nodes.", commands.len()),
            )?;
        }
        Ok(())
    }

    /// Describes the simulated outcome of a remedy.
    fn describe_result(
        &self,
        after: &SortedSample<Span>,
        lost: &SortedSample<u64>,
        lost_shards: &[usize],
    ) -> String {
        let losses = if self.prediction.loses_keys() || !lost_shards.is_empty() {
            "but the lost keys do not come back".to_owned()
        } else {
            format!("with {}", describe_losses(lost))
        };
        format!("All slots are available again after {}, {losses}.", median_and_worst(after))
    }

    /// Advises a manual failover to `replicas` before planned maintenance, and states its impact.
    fn advise_prior_failover(
        &self,
        advice: &Advice,
        replicas: &[NodeNo],
        outage: &SortedSample<Span>,
        out: &mut WrappingWriter<'_>,
    ) -> io::Result<()> {
        let keeps_pause = !self.prediction.plan.version().has(Rule::UnpauseAfterFailover);
        let impact = if keeps_pause {
            // The trial stops the old master at once, which hides most of the pause.
            "in this release, a replaced master then holds its clients' writes for 10 s or until \
             you stop it"
                .to_owned()
        } else if outage.worst() == Span::ZERO {
            "clients then see no outage".to_owned()
        } else {
            format!("some slots are then unavailable for {}", median_and_worst(outage))
        };

        let (targets, reports) = match replicas {
            [_] => ("a replica", "it reports"),
            _ => ("replicas", "they report"),
        };
        write_labelled(
            out,
            "Before",
            &format!("For planned maintenance, fail over to {targets} first:"),
        )?;
        self.write_commands(advice, out)?;
        let text = format!("Wait until {reports} `master` in `redis-cli … role`; {impact}.");
        write_labelled(out, "", &text)
    }

    /// Returns the instruction that brings the failed nodes back.
    fn restart_instruction(&self) -> String {
        let (paused, stopped) = self.prediction.paused_and_stopped();
        let mut clauses = Vec::new();
        for (verb, nodes) in [("resume", paused), ("restart", stopped)] {
            if !nodes.is_empty() {
                let names = join_names(&display_names(&self.prediction.plan, &nodes));
                clauses.push(format!("{verb} {names}"));
            }
        }
        capitalize(&clauses.join(", and "))
    }

    fn affected_masters_have_aof(&self) -> bool {
        let Prediction { plan, affected_masters, .. } = self.prediction;
        let mut masters = affected_masters.iter().map(|&shard| plan.masters[shard].node);
        !affected_masters.is_empty()
            && masters.all(|node| plan.nodes[node.index()].config.appendonly)
    }

    fn failed_nodes(&self) -> FailedNodes {
        let plan = &self.prediction.plan;
        let absent = plan.absent();
        let down = self.prediction.down.iter().copied().filter(|node| !absent.contains(node));
        let places = display_names(plan, &down.collect::<Vec<_>>());
        FailedNodes { names: join_names(&places), is_single: places.len() == 1 }
    }
}

/// The nodes or hosts that the fault took down, as the subject of a sentence.
struct FailedNodes {
    names: String,
    is_single: bool,
}

/// Returns the checks that precede a piece of advice, as sentences.
pub(super) fn checks(prediction: &Prediction, advice: &Advice) -> Vec<String> {
    let mut checks = Vec::new();
    if advice.needs_diagnosis(prediction) {
        checks.push(DIAGNOSE_FIRST.to_owned());
    }
    for instruction in prediction.instructions(advice) {
        match instruction {
            Instruction::Command(_) => {}
            Instruction::CheckLink(replica, option) => {
                checks.push(link_check(prediction, replica, option))
            }
            Instruction::CheckErrors(replica) => checks.push(error_check(prediction, replica)),
        }
    }
    checks
}

fn link_check(prediction: &Prediction, replica: NodeNo, option: FailoverOption) -> String {
    let name = whatif::names::node(&prediction.plan, replica);
    match option {
        FailoverOption::Planned => {
            format!("Stop unless INFO on {name} shows master_link_status:up.")
        }
        // The link to a failed master is always down.
        FailoverOption::Force | FailoverOption::Takeover => {
            format!("Stop unless {name} had master_link_status:up until the fault.")
        }
    }
}

fn error_check(prediction: &Prediction, replica: NodeNo) -> String {
    let name = whatif::names::node(&prediction.plan, replica);
    format!(
        "Stop unless {name} has all of its master's writes: its `unexpected_error_replies` shows \
         that it may have skipped some."
    )
}

fn is_remedy(advice: &Advice) -> bool {
    use Advice::{ForceFailover, Repair, SatisfyProbes, Start, TakeOver};
    matches!(
        advice,
        TakeOver { .. }
            | ForceFailover { .. }
            | Start { .. }
            | Repair { .. }
            | SatisfyProbes { recovers: true, .. }
    )
}

/// States a remedy, its result, and its price.
fn describe_reconfiguration(remedy: &Remedy, lost: &SortedSample<u64>) -> String {
    let mut text = format!("Use {remedy} ({} in simulation).", describe_losses(lost));
    for change in &remedy.0 {
        text += match change {
            Change::AllowFailover => " A replica then takes over by itself.",
            Change::Wait(_) => {
                " The trade-off: no write is confirmed while too few replicas are up."
            }
            Change::MinReplicas(_) => {
                " The trade-off: a master rejects writes while it has too few healthy replicas."
            }
            Change::AppendOnly { fsync_always: true } => {
                " The trade-off: every write waits for the disk."
            }
            Change::AppendOnly { fsync_always: false } => {
                " Run CONFIG REWRITE too. Without AOF, a restarted master only has its last RDB snapshot, if any."
            }
            _ => "",
        };
    }
    text
}

fn describe_repair(repair: &Repair) -> String {
    let mut steps = Vec::new();
    if !repair.meet.is_empty() {
        steps.push("introduce the nodes at their new addresses");
    }
    match repair.promote.len() {
        0 => {}
        1 => steps.push("promote the replica"),
        _ => steps.push("promote the replicas"),
    }
    if !repair.disable_min_replicas.is_empty() {
        steps.push("accept writes without a replica until one is back");
    }
    capitalize(&steps.join(", then "))
}

fn describe_losses(lost: &SortedSample<u64>) -> String {
    match lost.worst() {
        0 => "no acknowledged writes lost".to_owned(),
        worst => format!("up to {} acknowledged writes lost", count(worst)),
    }
}
