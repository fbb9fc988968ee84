//! Formats each piece of advice as a labelled paragraph with the commands to run.

use std::io;

use crate::report::whatif::words::{
    WrappingWriter, approx_duration, names, share, slots_of, wrapped, write_command,
};
use crate::report::whatif::{WhatifReport, display_names};
use crate::report::words::{access_reminder, join_names};
use crate::whatif::advice::Repair;
use crate::whatif::{self, Advice, FaultOutcome, SortedSample, roles_at};
use sim_engine::network::NodeNo;
use sim_runner::story::narration::capitalize;
use sim_runner::story::narration::count;
use sim_store::rules::Rule;
use sim_store::time::Span;

impl WhatifReport<'_> {
    pub(super) fn advice(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let all = &self.answer.advice;
        let is_remedy = |advice: &Advice| {
            use Advice::{Force, Repair, Start, TakeOver};
            matches!(advice, TakeOver { .. } | Force { .. } | Start { .. } | Repair { .. })
        };
        let is_stuck =
            matches!(self.answer.verdict, FaultOutcome::Stuck(_) | FaultOutcome::Sometimes(_));
        if is_stuck && !all.iter().any(is_remedy) {
            let text = "None of the simulated remedies restores all slots. If this happens, save \
                CLUSTER NODES from every running node and pass the files to `sim diagnose`.";
            wrapped(out, "Do", text)?;
        }
        let mut lost_shards: &[usize] = &[];
        for advice in all {
            self.write_advice(advice, lost_shards, out)?;
            lost_shards = if let Advice::LosesKeys(shards) = advice { shards } else { &[] };
        }

        let is_tls = self.question.cluster.deployment.is_tls;
        if let Some(reminder) = access_reminder(self.question.needs_password(), is_tls)
            && all.iter().any(|advice| !self.answer.commands(advice).is_empty())
        {
            wrapped(out, "Note", &reminder)?;
        }
        Ok(())
    }

    fn write_commands(&self, advice: &Advice, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        self.answer.commands(advice).iter().try_for_each(|line| write_command(out, line))
    }

    /// Writes one piece of advice. Its action loses the keys of `lost_shards`.
    fn write_advice(
        &self,
        advice: &Advice,
        lost_shards: &[usize],
        out: &mut WrappingWriter<'_>,
    ) -> io::Result<()> {
        let plan = &self.answer.plan;
        let (hosts, is, possessive) = self.failed_nodes();
        let warning = match lost_shards {
            [] => String::new(),
            shards => format!(
                "This LOSES ALL KEYS of {}. First copy the data directories of their nodes, after \
                 BGSAVE on any whose DBSIZE is above 0. ",
                slots_of(plan, shards)
            ),
        };
        match advice {
            Advice::LosesKeys(_) => Ok(()),
            Advice::TakeOver { replicas, served_after, lost }
            | Advice::Force { replicas, served_after, lost } => {
                let which = if replicas.len() == 1 { "one replica" } else { "these replicas" };
                let text = format!(
                    "{warning}If {hosts} {is} really down and not just partitioned, promote {which}:"
                );
                wrapped(out, "Do", &text)?;
                self.write_commands(advice, out)?;
                let after = self.answer.trial.witness().map(|run| roles_at(plan, run, None));
                let masters = after.iter().flat_map(|it| &it.masters);
                let dead = masters
                    .filter(|it| !it.slots.is_empty() && self.answer.down.contains(&it.node));
                let follow = if dead.count() > replicas.len() {
                    "The other shards then fail over automatically. "
                } else {
                    ""
                };
                wrapped(
                    out,
                    "",
                    &format!("{follow}{}", self.result(served_after, lost, lost_shards)),
                )
            }
            Advice::Repair { repair, served_after, lost } => {
                wrapped(out, "Do", &format!("{warning}{}:", describe_repair(repair)))?;
                self.write_commands(advice, out)?;
                wrapped(out, "", &self.result(served_after, lost, lost_shards))
            }
            Advice::DoNotStart { lost, is_fine_with_aof } => {
                let unless = match (is_fine_with_aof, is) {
                    (true, "is") => ", unless it has AOF enabled",
                    (true, _) => ", unless they have AOF enabled",
                    (false, _) => "",
                };
                if !lost_shards.is_empty() {
                    let text = format!(
                        "restart {hosts} first{unless}: a master that comes back empty wipes its \
                         replicas, which LOSES ALL KEYS of {}.",
                        slots_of(plan, lost_shards)
                    );
                    return wrapped(out, "Don't", &text);
                }
                let back = match self.answer.hit.len() {
                    1 => "the master reloads its last RDB snapshot, and its replicas resync from that stale data"
                        .to_owned(),
                    _ => format!(
                        "{possessive} masters reload their last RDB snapshots, and the replicas \
                            resync from that stale data"
                    ),
                };
                let lost = count(lost.median());
                let text = format!(
                    "restart {hosts} first{unless}: {back} ({lost} acknowledged writes lost in simulation)."
                );
                wrapped(out, "Don't", &text)
            }
            Advice::Start { served_after, lost, is_fine_with_aof } => {
                let text = format!(
                    "{warning}Restart {hosts}. All slots are available again after {}.",
                    median_and_worst(served_after)
                );
                let is_second =
                    self.answer.advice.iter().any(|it| matches!(it, Advice::Force { .. }));
                wrapped(out, if is_second { "Or" } else { "Do" }, &text)?;
                if lost.median() == 0 || !lost_shards.is_empty() || self.loses_keys() {
                    return Ok(());
                }
                let (it, reloads) = if is == "is" { ("it", "reloads") } else { ("they", "reload") };
                let text = if *is_fine_with_aof {
                    format!(
                        "Without AOF, {it} {reloads} {possessive} last RDB snapshot and newer writes are lost."
                    )
                } else {
                    format!(
                        "{} {reloads} {possessive} last RDB snapshot, and newer writes are lost.",
                        capitalize(it)
                    )
                };
                wrapped(out, "", &text)
            }
            Advice::ServeTheRest { served_after } => {
                let others = share(&self.answer.plan, &self.answer.others);
                let after = median_and_worst(served_after);
                wrapped(
                    out,
                    "",
                    &format!(
                        "Meanwhile, the following restores the other {others} of the slots in \
                         {after}:"
                    ),
                )?;
                let commands = self.answer.commands(advice);
                commands.iter().take(1).try_for_each(|line| write_command(out, line))?;
                match commands.len() {
                    0 | 1 => Ok(()),
                    all => wrapped(out, "", &format!("Repeat it on all {all} running nodes.")),
                }
            }
            Advice::StartSoon(unprotected) => {
                let bare = join_names(&names(plan, unprotected));
                let has = if bare.contains(" and ") { "have" } else { "has" };
                let text = format!("Restart {hosts} soon: until then, {bare} {has} no replica.");
                wrapped(out, "Do", &text)
            }
            Advice::FailOverFirst { replicas, outage, lost: _ } => {
                self.fail_over_first(advice, replicas, outage, out)
            }
            Advice::SpreadSlots(_) => {
                let text = "Rebalance the slots over all masters, so that each one can vote:";
                wrapped(out, "Later", text)?;
                self.write_commands(advice, out)
            }
            Advice::MoveMasters(replicas) => {
                let text = if replicas.len() == 1 {
                    "Move a master to another host:"
                } else {
                    "Move masters to other hosts:"
                };
                wrapped(out, "Later", text)?;
                self.write_commands(advice, out)
            }
            Advice::MoveReplica(replica, host) => {
                let text = format!(
                    "Move the replica {} to another host, such as {}.",
                    whatif::names::node(plan, *replica),
                    whatif::names::machine(plan, *host)
                );
                wrapped(out, "Later", &text)
            }
            Advice::AddReplica(master, host) => {
                let text = format!(
                    "Give {} a replica on another host, such as {}.",
                    whatif::names::node(plan, *master),
                    whatif::names::machine(plan, *host)
                );
                wrapped(out, "Later", &text)
            }
            Advice::AppendOnly { lost } => {
                let text = format!(
                    "Set appendonly yes ({} in simulation). Without AOF, a restarted master only has its last RDB snapshot, if any.",
                    losses(lost)
                );
                wrapped(out, "Later", &text)
            }
            Advice::MinReplicas { lost } => {
                let text = format!(
                    "Set min-replicas-to-write 1 and min-replicas-max-lag 2 to reduce the loss \
                        to {} writes. The trade-off: a master rejects writes while it has no \
                        healthy replica.",
                    count(lost.median())
                );
                wrapped(out, "Later", &text)
            }
        }
    }

    /// Describes the simulated outcome of a remedy.
    fn result(
        &self,
        after: &SortedSample<Span>,
        lost: &SortedSample<u64>,
        lost_shards: &[usize],
    ) -> String {
        let losses = if self.loses_keys() || !lost_shards.is_empty() {
            "but the lost keys do not come back".to_owned()
        } else {
            format!("with {}", losses(lost))
        };
        format!("All slots are available again after {}, {losses}.", median_and_worst(after))
    }

    fn fail_over_first(
        &self,
        advice: &Advice,
        replicas: &[NodeNo],
        outage: &SortedSample<Span>,
        out: &mut WrappingWriter<'_>,
    ) -> io::Result<()> {
        let keeps_pause = !self.answer.plan.version().has(Rule::FailoverPauseEnds);
        let then = match outage.worst() {
            // The trial stops the old master at once, which hides most of the pause.
            _ if keeps_pause => "in this release, a replaced master then holds its clients' \
                writes for 10 s or until you stop it"
                .to_owned(),
            Span::ZERO => "clients then see no outage".to_owned(),
            _ => format!("some slots are then unavailable for {}", median_and_worst(outage)),
        };
        let (these, reports) = match replicas {
            [_] => ("a replica", "it reports"),
            _ => ("replicas", "they report"),
        };
        wrapped(out, "Before", &format!("For planned maintenance, fail over to {these} first:"))?;
        self.write_commands(advice, out)?;
        let text = format!("Wait until {reports} `master` in `redis-cli … role`; {then}.");
        wrapped(out, "", &text)
    }

    /// Returns the names of the failed nodes, along with `is` and `its`, or `are` and `their`.
    fn failed_nodes(&self) -> (String, &'static str, &'static str) {
        let plan = &self.answer.plan;
        let absent = plan.absent();
        let down = self.answer.down.iter().copied().filter(|node| !absent.contains(node));
        let places = display_names(plan, &down.collect::<Vec<_>>());
        match places.len() {
            1 => (join_names(&places), "is", "its"),
            _ => (join_names(&places), "are", "their"),
        }
    }
}

fn describe_repair(repair: &Repair) -> String {
    let promote = match repair.promote.len() {
        1 => "promote the replica",
        _ => "promote the replicas",
    };
    let parts = [
        (&repair.meet, "introduce the nodes at their new addresses"),
        (&repair.promote, promote),
        (&repair.unguard, "accept writes without a replica until one is back"),
    ];
    let parts: Vec<&str> = parts.iter().filter(|it| !it.0.is_empty()).map(|it| it.1).collect();
    capitalize(&parts.join(", then "))
}

/// Formats the median, followed by the worst case if it differs.
fn median_and_worst(spread: &SortedSample<Span>) -> String {
    let (median, worst) = (approx_duration(spread.median()), approx_duration(spread.worst()));
    if median == worst { median } else { format!("{median} (worst case {worst})") }
}

fn losses(lost: &SortedSample<u64>) -> String {
    match lost.worst() {
        0 => "no acknowledged writes lost".to_owned(),
        worst => format!("up to {} acknowledged writes lost", count(worst)),
    }
}
