//! Formats each piece of advice as a labelled paragraph with the commands to run.

use std::io;

use crate::report::whatif::words::{
    WrappingWriter, approx_duration, names, share, wrapped, write_command,
};
use crate::report::whatif::{WhatifReport, display_names};
use crate::report::words::{capitalize, join_names};
use crate::whatif::advice::{command_to, rebalance};
use crate::whatif::{self, Advice, SortedSample};
use sim_engine::network::NodeNo;
use sim_runner::story::narration::count;
use sim_store::time::Span;

impl WhatifReport<'_> {
    pub(super) fn advice(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        self.answer.advice.iter().try_for_each(|advice| self.write_advice(advice, out))
    }

    fn write_advice(&self, advice: &Advice, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let plan = &self.answer.plan;
        let (hosts, is, possessive) = self.failed_nodes();
        match advice {
            Advice::TakeOver { replicas, served_after, lost } => {
                self.promote(replicas, "cluster failover takeover", (served_after, lost), out)
            }
            Advice::Force { replicas, served_after, lost } => {
                self.promote(replicas, "cluster failover force", (served_after, lost), out)
            }
            Advice::DoNotStart { lost, is_fine_with_aof } => {
                let unless = match (is_fine_with_aof, is) {
                    (true, "is") => ", unless it has AOF enabled",
                    (true, _) => ", unless they have AOF enabled",
                    (false, _) => "",
                };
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
                    "Restart {hosts}. All slots are available again after {}.",
                    median_and_worst(served_after)
                );
                let is_second = matches!(self.answer.advice.first(), Some(Advice::Force { .. }));
                wrapped(out, if is_second { "Or" } else { "Do" }, &text)?;
                if lost.median() == 0 {
                    return Ok(());
                }
                let (it, reloads) = if is == "is" { ("it", "reloads") } else { ("they", "reload") };
                let text = match is_fine_with_aof {
                    true => format!(
                        "Without AOF, {it} {reloads} {possessive} last RDB snapshot and newer writes are lost."
                    ),
                    false => format!(
                        "{} {reloads} {possessive} last RDB snapshot, and newer writes are lost.",
                        capitalize(it)
                    ),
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
                         {after}. Run it on every node:"
                    ),
                )?;
                write_command(out, "redis-cli config set cluster-require-full-coverage no")
            }
            Advice::StartSoon(unprotected) => {
                let bare = join_names(&names(plan, unprotected));
                let has = if bare.contains(" and ") { "have" } else { "has" };
                let text = format!("Restart {hosts} soon: until then, {bare} {has} no replica.");
                wrapped(out, "Do", &text)
            }
            Advice::FailOverFirst { replicas, outage, lost: _ } => {
                self.fail_over_first(replicas, outage, out)
            }
            Advice::SpreadSlots(asked) => {
                let text = "Rebalance the slots over all masters, so that each one can vote:";
                wrapped(out, "Later", text)?;
                write_command(out, &rebalance(plan, *asked))
            }
            Advice::MoveMasters(replicas) => {
                let text = if replicas.len() == 1 {
                    "Move a master to another host:"
                } else {
                    "Move masters to other hosts:"
                };
                wrapped(out, "Later", text)?;
                replicas.iter().try_for_each(|&replica| {
                    write_command(out, &command_to(plan, replica, "cluster failover"))
                })
            }
            Advice::MoveReplica(replica, host) => {
                let text = format!(
                    "Move the replica {} to another host, such as {}.",
                    whatif::names::node(plan, *replica),
                    whatif::names::host(plan, *host)
                );
                wrapped(out, "Later", &text)
            }
            Advice::AddReplica(master, host) => {
                let text = format!(
                    "Give {} a replica on another host, such as {}.",
                    whatif::names::node(plan, *master),
                    whatif::names::host(plan, *host)
                );
                wrapped(out, "Later", &text)
            }
            Advice::AppendOnly { lost } => {
                let text = format!(
                    "Set appendonly yes ({} in simulation). Without AOF, a restarted master only has its last RDB snapshot.",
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

    /// Writes the commands for a manual promotion, followed by the simulated outcome.
    fn promote(
        &self,
        replicas: &[NodeNo],
        command: &str,
        (served_after, lost): (&SortedSample<Span>, &SortedSample<u64>),
        out: &mut WrappingWriter<'_>,
    ) -> io::Result<()> {
        let (hosts, is, _) = self.failed_nodes();
        let which = if replicas.len() == 1 { "one replica" } else { "these replicas" };
        let text =
            format!("If {hosts} {is} really down and not just partitioned, promote {which}:");
        wrapped(out, "Do", &text)?;
        for &replica in replicas {
            write_command(out, &command_to(&self.answer.plan, replica, command))?;
        }
        let follow = match self.answer.hit.len() > replicas.len() {
            true => "The other shards then fail over automatically. ",
            false => "",
        };
        let (after, losses) = (median_and_worst(served_after), losses(lost));
        wrapped(
            out,
            "",
            &format!("{follow}All slots are available again after {after}, with {losses}."),
        )
    }

    fn fail_over_first(
        &self,
        replicas: &[NodeNo],
        outage: &SortedSample<Span>,
        out: &mut WrappingWriter<'_>,
    ) -> io::Result<()> {
        let plan = &self.answer.plan;
        let then = match outage.worst() {
            Span::ZERO => "clients then see no outage".to_owned(),
            _ => format!("some slots are then unavailable for {}", median_and_worst(outage)),
        };
        let (these, reports) = match replicas {
            [_] => ("a replica", "it reports"),
            _ => ("replicas", "they report"),
        };
        wrapped(out, "Before", &format!("For planned maintenance, fail over to {these} first:"))?;
        for &replica in replicas {
            write_command(out, &command_to(plan, replica, "cluster failover"))?;
        }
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
