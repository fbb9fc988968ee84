//! Explains lost writes, based on the causes recorded by the audits of workloads and other clients.

use crate::story::clients::{ClientLoss, ClientTraffic};
use crate::story::narration::Names;
use crate::story::why::{Answer, Explainer, NoAnswer, Reason};
use crate::story::{Act, StoryEvent};
use sim_engine::network::NodeNo;
use sim_engine::workload::Cause;
use sim_node::effect::Notice;
use sim_node::effect::notice::{AdminCommand, NodeRole};
use sim_scenario::step::quote_word;
use sim_store::time::Time;

impl Explainer<'_> {
    /// Explains the first lost write, optionally restricted to one key.
    pub(super) fn lost(&self, key: Option<&str>) -> Result<Answer, NoAnswer> {
        let is_match = |lost: &str| key.is_none_or(|key| lost == key);
        let of_workloads = self.story.workloads.iter().find_map(|clients| {
            let loss = clients.losses.iter().find(|loss| is_match(&loss.key))?;
            let write = format!("{} = {}", loss.key, loss.value);
            let event = clients.events[loss.event];
            Some((write, loss.acknowledged, event.cause, event.at))
        });
        let found = of_workloads.or_else(|| {
            let loss = self.client_losses().iter().find(|loss| is_match(&loss.key))?;
            let write = format!("{} {}", loss.command, loss.key);
            let lost_at = self.story.client_loss_times.get(&loss.key).unwrap_or(&self.story.ended);
            Some((write, Some(loss.acknowledged), loss.cause, *lost_at))
        });
        let (write, acknowledged, cause, lost_at) = found.ok_or_else(|| self.no_loss(key))?;
        let by = acknowledged.map(|(_, by)| self.names.of_node(by));
        let by = by.map_or(String::new(), |by| format!(", acknowledged by {by},"));
        let claim = format!("the write {write}{by} is lost");
        let mut answer = self.answer(claim, &self.loss_events(cause, lost_at));
        answer.because = Some(describe_loss(&self.names, cause, "it"));
        if let Some((at, by)) = acknowledged {
            let text = format!("{} acknowledges the write", self.names.of_node(by));
            let index = answer.reasons.partition_point(|reason| reason.at <= at);
            answer.reasons.insert(index, Reason { at, until: at, text, after: Vec::new() });
            for reason in &mut answer.reasons {
                reason.after.iter_mut().filter(|it| **it >= index).for_each(|it| *it += 1);
            }
        }
        Ok(answer)
    }

    /// Finds the events that caused a write to be lost at `lost_at`.
    pub(super) fn loss_events(&self, cause: Cause, lost_at: Time) -> Vec<usize> {
        let earlier = &self.story.turns[..self.events_until(lost_at)];
        let last = |fits: &dyn Fn(NodeNo, Notice) -> bool| {
            earlier.iter().rposition(|event| match event.act {
                Act::Notice(node, notice) => fits(node, notice),
                _ => false,
            })
        };
        let promoted = |successor: NodeNo, number: u64| {
            last(&|node, notice| match notice {
                Notice::Promoted { epoch, .. } => node == successor && epoch.0 == number,
                _ => false,
            })
        };
        let events = match cause {
            Cause::Failover { heir, epoch, .. } => [promoted(heir, epoch), None],
            Cause::Merge { master, heir, epoch, .. } => {
                let follows = last(&|node, notice| match notice {
                    Notice::Role { of, role: NodeRole::Replica(_) } => {
                        node == master && self.story.node(of) == Some(master)
                    }
                    _ => false,
                });
                let Some(promotion) = promoted(heir, epoch) else {
                    let mut events = self.claim_events(heir, earlier.len());
                    events.extend(follows);
                    return events;
                };
                [Some(promotion), follows.filter(|&follows| follows > promotion)]
            }
            Cause::Restart(back) => {
                let started =
                    |event: &StoryEvent| matches!(event.act, Act::Started(node, _) if node == back);
                let started = earlier.iter().rposition(started);
                let ended = self.story.turns[..started.unwrap_or(0)].iter().rposition(|event| {
                    matches!(event.act, Act::Ended(node, _) | Act::Crashed(node) if node == back)
                });
                [ended, started]
            }
            Cause::Flush(by) => {
                [last(&|node, notice| node == by && notice == Notice::Flushed), None]
            }
            Cause::Unseen(_) => [None, None],
        };
        events.into_iter().flatten().collect()
    }

    /// Returns the last events before `end` that gave a node its slots and its config epoch.
    fn claim_events(&self, node: NodeNo, end: usize) -> Vec<usize> {
        let mut slots = None;
        let mut epoch = None;
        let mut commands: Vec<usize> = Vec::new();
        for (index, notice) in self.decisions_of(node, end) {
            match notice {
                Notice::Promoted { .. } => slots = Some(index),
                Notice::Slots { to: Some(to), .. } if self.story.node(to) == Some(node) => {
                    slots = Some(index);
                }
                Notice::ConfigEpoch { of, .. } if self.story.node(of) == Some(node) => {
                    epoch = Some(index);
                }
                // A command takes effect before the view notices, which wait for nodes.conf.
                Notice::Ordered(AdminCommand::GiveSlot(..)) => commands = vec![index],
                Notice::Ordered(AdminCommand::ChangeSlots | AdminCommand::ChangeEpoch) => {
                    commands.push(index);
                }
                _ => {}
            }
        }
        commands.into_iter().chain(slots).chain(epoch).collect()
    }

    pub(super) fn client_losses(&self) -> &[ClientLoss] {
        self.story.clients.as_ref().map_or(&[], |clients| &clients.losses)
    }

    /// Builds the error for a question about a loss that was not found. The message only denies the
    /// loss of writes that were examined.
    fn no_loss(&self, key: Option<&str>) -> NoAnswer {
        let write = key.map_or_else(|| "write".to_owned(), |key| format!("write to `{key}`"));
        let is_undecided = |clients: &ClientTraffic| match key {
            Some(key) => clients.undecided.contains(key),
            None => !clients.undecided.is_empty(),
        };
        let (message, scope) = match &self.story.clients {
            None => (
                format!("no workload lost a {write} in this run"),
                "the writes of other clients were not examined",
            ),
            Some(clients) if is_undecided(clients) => (
                format!("it is unknown whether a {write} was lost"),
                "the slot has no running master, or the origin of the master's data is unknown",
            ),
            Some(_) => (
                format!("no {write} was lost to a failover or a restart in this run"),
                "only acknowledged writes count, each under its first key; deletion and expiry \
                 are not examined",
            ),
        };
        let of_workloads = self.story.workloads.iter().flat_map(|clients| &clients.losses);
        let keys = of_workloads.map(|loss| &loss.key);
        let keys = keys.chain(self.client_losses().iter().map(|loss| &loss.key));
        let mut others: Vec<String> =
            keys.map(|key| format!("`lost {}`", quote_word(key))).collect();
        others.dedup();
        others.truncate(4);
        let hint = match others.is_empty() {
            true => scope.to_owned(),
            false => format!("you can ask about: {}", others.join(", ")),
        };
        NoAnswer { message, hint }
    }
}

/// Describes the cause of a loss. `it` is the pronoun for the lost writes.
pub(in crate::story) fn describe_loss(names: &Names, cause: Cause, it: &str) -> String {
    let name = |node: NodeNo| names.of_node(node);
    match cause {
        Cause::Failover { heir, .. } => format!("{} was promoted without {it}", name(heir)),
        Cause::Merge { master, heir, over, .. } => match over {
            true => {
                format!(
                    "{0} had taken the slot from {1}, and {1} then dropped its data",
                    name(heir),
                    name(master)
                )
            }
            false => format!("{} has replaced {}", name(heir), name(master)),
        },
        Cause::Restart(node) => format!("{} restarted with older data or none", name(node)),
        Cause::Flush(node) => format!("{} deleted all its keys", name(node)),
        Cause::Unseen(node) => {
            format!("{} does not have {it}, for an unknown reason", name(node))
        }
    }
}
