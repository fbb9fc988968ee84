//! Explains lost writes, based on the causes recorded by the workload's audit.

use crate::story::narration::Names;
use crate::story::why::{Answer, Explainer, NoAnswer, Reason};
use crate::story::{Act, StoryEvent};
use sim_engine::network::NodeNo;
use sim_engine::workload::{Cause, Loss};
use sim_node::effect::Notice;
use sim_node::effect::notice::NodeRole;

impl Explainer<'_> {
    /// Explains the first lost write, optionally restricted to one key.
    pub(super) fn lost(&self, key: Option<&str>) -> Result<Answer, NoAnswer> {
        let losses = || {
            let all = self.story.workloads.iter();
            all.flat_map(|node_view| {
                node_view.losses.iter().map(move |loss| (loss, node_view.events[loss.event].cause))
            })
        };
        let is_match = |(loss, _): &(&Loss, Cause)| key.is_none_or(|key| loss.key == key);
        let Some((loss, cause)) = losses().find(is_match) else {
            let key =
                key.map_or_else(|| "no write".to_owned(), |key| format!("no write to `{key}`"));
            let mut others: Vec<String> =
                losses().map(|(loss, _)| format!("`lost {}`", loss.key)).collect();
            others.dedup();
            others.truncate(4);
            let hint = match others.is_empty() {
                true => "lost writes are only tracked for a `[[workload]]`",
                false => "you can ask about: ",
            };
            let hint = format!("{hint}{}", others.join(", "));
            return Err(NoAnswer { message: format!("{key} was lost in this run"), hint });
        };
        let mut answer = self.answer(self.loss(loss), &self.loss_events(cause));
        answer.because = Some(describe_loss(&self.names, cause, "it"));
        if let Some((at, by)) = loss.acknowledged {
            let text = format!("{} acknowledges the write", self.names.of_node(by));
            let index = answer.reasons.partition_point(|reason| reason.at <= at);
            answer.reasons.insert(index, Reason { at, until: at, text, after: Vec::new() });
            for reason in &mut answer.reasons {
                reason.after.iter_mut().filter(|it| **it >= index).for_each(|it| *it += 1);
            }
        }
        Ok(answer)
    }

    /// Finds the events that caused a write to be lost.
    fn loss_events(&self, cause: Cause) -> Vec<usize> {
        let last = |fits: &dyn Fn(NodeNo, Notice) -> bool| {
            self.story.turns.iter().rposition(|event| match event.act {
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
                [promoted(heir, epoch), follows]
            }
            Cause::Restart(back) => {
                let started =
                    |event: &StoryEvent| matches!(event.act, Act::Started(node, _) if node == back);
                let started = self.story.turns.iter().rposition(started);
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

    fn loss(&self, loss: &Loss) -> String {
        let by = match loss.acknowledged {
            Some((_, by)) => format!(", acknowledged by {},", self.names.of_node(by)),
            None => String::new(),
        };
        format!("the write {} = {}{by} is lost", loss.key, loss.value)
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
                    "{0} had already replaced {1}, and {1} then resynced from {0}",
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
