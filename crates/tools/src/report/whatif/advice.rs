//! What to do, in sentences and command lines.

use std::io;

use crate::report::whatif::words::{AnswerPage, names, rough, share, typed, wrapped};
use crate::report::whatif::{WhatifReport, places};
use crate::report::words::{capital, listed};
use crate::whatif::advice::{command_to, rebalance};
use crate::whatif::{self, Advice, Spread};
use sim_engine::network::NodeNo;
use sim_runner::story::telling::count;
use sim_store::time::Span;

impl WhatifReport<'_> {
    pub(super) fn advice(&self, out: &mut AnswerPage<'_>) -> io::Result<()> {
        self.answer.advice.iter().try_for_each(|advice| self.one(advice, out))
    }

    fn one(&self, advice: &Advice, out: &mut AnswerPage<'_>) -> io::Result<()> {
        let plan = &self.answer.plan;
        let (hosts, is, its) = self.dead();
        match advice {
            Advice::TakeOver { replicas, served_after, lost } => {
                self.promote(replicas, "cluster failover takeover", (served_after, lost), out)
            }
            Advice::Force { replicas, served_after, lost } => {
                self.promote(replicas, "cluster failover force", (served_after, lost), out)
            }
            Advice::DoNotStart { lost, is_fine_with_aof } => {
                let unless = match (is_fine_with_aof, is) {
                    (true, "is") => ", unless it writes an AOF",
                    (true, _) => ", unless they write an AOF",
                    (false, _) => "",
                };
                let back = match self.answer.hit.len() {
                    1 => "the master comes back with its last RDB file, and its replicas copy that"
                        .to_owned(),
                    _ => format!(
                        "{its} masters come back with their last RDB file, and their replicas copy that"
                    ),
                };
                let lost = count(lost.median());
                let text = format!(
                    "start {hosts} first{unless}: {back} ({lost} acknowledged writes lost here)."
                );
                wrapped(out, "Don't", &text)
            }
            Advice::Start { served_after, lost, is_fine_with_aof } => {
                let text = format!(
                    "Start {hosts} again. All keys are served {} later.",
                    later(served_after)
                );
                let is_second = matches!(self.answer.advice.first(), Some(Advice::Force { .. }));
                wrapped(out, if is_second { "Or" } else { "Do" }, &text)?;
                if lost.median() == 0 {
                    return Ok(());
                }
                let (it, writes, comes) =
                    if is == "is" { ("it", "writes", "comes") } else { ("they", "write", "come") };
                let text = match is_fine_with_aof {
                    true => format!(
                        "Unless {it} {writes} an AOF, {it} {comes} back with {its} last RDB file."
                    ),
                    false => format!("{} {comes} back with {its} last RDB file.", capital(it)),
                };
                wrapped(out, "", &text)
            }
            Advice::ServeTheRest { served_after } => {
                let others = share(&self.answer.plan, &self.answer.others);
                let after = later(served_after);
                wrapped(
                    out,
                    "",
                    &format!(
                        "Until then, to serve the other {others} of the keys {after} later, on every node:"
                    ),
                )?;
                typed(out, "redis-cli config set cluster-require-full-coverage no")
            }
            Advice::StartSoon(bare) => {
                let bare = listed(&names(plan, bare));
                let has = if bare.contains(" and ") { "have" } else { "has" };
                let text = format!("Start {hosts} again soon: until then {bare} {has} no replica.");
                wrapped(out, "Do", &text)
            }
            Advice::FailOverFirst { replicas, outage, lost: _ } => {
                self.fail_over_first(replicas, outage, out)
            }
            Advice::SpreadSlots(asked) => {
                let text = "Share out the slots among all masters, so that each has a vote:";
                wrapped(out, "Later", text)?;
                typed(out, &rebalance(plan, *asked))
            }
            Advice::MoveMasters(replicas) => {
                let several = if replicas.len() == 1 {
                    "Move a master to another host:"
                } else {
                    "Move masters to other hosts:"
                };
                wrapped(out, "Later", several)?;
                replicas.iter().try_for_each(|&replica| {
                    typed(out, &command_to(plan, replica, "cluster failover"))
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
                    "appendonly yes: {} then. Without it a master that starts again has only its last RDB file.",
                    losses(lost)
                );
                wrapped(out, "Later", &text)
            }
            Advice::MinReplicas { lost } => {
                let text = format!(
                    "min-replicas-to-write 1 and min-replicas-max-lag 2: {} writes lost instead. But a master whose only replica is gone then takes no writes.",
                    count(lost.median())
                );
                wrapped(out, "Later", &text)
            }
        }
    }

    /// Replicas that the operator has to promote, and what comes of it.
    fn promote(
        &self,
        replicas: &[NodeNo],
        command: &str,
        (served_after, lost): (&Spread<Span>, &Spread<u64>),
        out: &mut AnswerPage<'_>,
    ) -> io::Result<()> {
        let (hosts, is, _) = self.dead();
        let several = if replicas.len() == 1 { "one replica" } else { "these replicas" };
        let text = format!("If {hosts} {is} really dead, not only cut off, promote {several}:");
        wrapped(out, "Do", &text)?;
        for &replica in replicas {
            typed(out, &command_to(&self.answer.plan, replica, command))?;
        }
        let follow = match self.answer.hit.len() > replicas.len() {
            true => "The others follow by themselves. ",
            false => "",
        };
        let (after, losses) = (later(served_after), losses(lost));
        wrapped(out, "", &format!("{follow}All keys are served {after} later, {losses}."))
    }

    fn fail_over_first(
        &self,
        replicas: &[NodeNo],
        outage: &Spread<Span>,
        out: &mut AnswerPage<'_>,
    ) -> io::Result<()> {
        let plan = &self.answer.plan;
        let then = match outage.worst() {
            Span::ZERO => "clients notice nothing".to_owned(),
            _ => format!("some keys are not served for {}", later(outage)),
        };
        let (these, are) = match replicas {
            [_] => ("a replica", "it is a master"),
            _ => ("replicas", "they are masters"),
        };
        wrapped(out, "Before", &format!("If you can plan it, let {these} take over first:"))?;
        for &replica in replicas {
            typed(out, &command_to(plan, replica, "cluster failover"))?;
        }
        let text = format!("Wait until {are} (`redis-cli … role` says so). Then {then}.");
        wrapped(out, "", &text)
    }

    /// The nodes that are down, and the words that go with them.
    fn dead(&self) -> (String, &'static str, &'static str) {
        let plan = &self.answer.plan;
        let absent = plan.absent();
        let down = self.answer.down.iter().copied().filter(|node| !absent.contains(node));
        let places = places(plan, &down.collect::<Vec<_>>());
        match places.len() {
            1 => (listed(&places), "is", "its"),
            _ => (listed(&places), "are", "their"),
        }
    }
}

/// The usual time, and the worst if that is another one.
fn later(spread: &Spread<Span>) -> String {
    let (median, worst) = (rough(spread.median()), rough(spread.worst()));
    if median == worst { median } else { format!("{median} (worst {worst})") }
}

fn losses(lost: &Spread<u64>) -> String {
    match lost.worst() {
        0 => "no write is lost".to_owned(),
        worst => format!("up to {} writes are lost", count(worst)),
    }
}
