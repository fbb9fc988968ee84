//! Moving slots with all their keys at once. The tool that comes with Redis 8.10 does so by itself if all nodes can, with
//! one task for each source.

use super::load::text_of;
use super::{Host, Manager, MemberIx, Stop};
use sim_store::resp::{Reply, args};
use sim_store::rules::Since;
use sim_store::slot::{Slot, SlotSet};
use sim_store::time::Span;

const IMPORTS_ATOMICALLY: Since = Since::redis(8, 10);

/// The first release whose servers can.
const SERVER: (u32, u32) = (8, 4);

/// How often the tool asks how far a task is.
const BETWEEN_LOOKS: Span = Span::secs(1);

/// The first two parts of the release that INFO tells.
fn release(info: &str) -> Option<(u32, u32)> {
    let text = info.lines().find_map(|line| line.strip_prefix("redis_version:"))?;
    let mut parts = text.split('.').map(|part| part.parse().ok());
    Some((parts.next()??, parts.next()??))
}

impl<H: Host> Manager<'_, H> {
    /// Whether slots are moved at once: the tool can, and so can all nodes.
    pub(super) async fn moves_at_once(&mut self) -> bool {
        if !self.release.has(IMPORTS_ATOMICALLY) {
            return false;
        }
        for node in self.all() {
            let info = self.ask(node, args(["INFO", "SERVER"])).await;
            let info = info.as_ref().map_or("", text_of);
            if release(info).is_none_or(|release| release < SERVER) {
                return false;
            }
        }
        true
    }

    /// Moves slots of one node to another, and waits until that is done.
    pub(super) async fn move_at_once(
        &mut self,
        (source, target): (MemberIx, MemberIx),
        slots: impl IntoIterator<Item = Slot>,
        is_quiet: bool,
    ) -> Result<(), Stop> {
        let slots: SlotSet = slots.into_iter().collect();
        let limits = slots.runs().flat_map(|(first, last)| [first.to_string(), last.to_string()]);
        let head = ["CLUSTER", "MIGRATION", "IMPORT"].map(str::to_owned);
        let reply = self.demand(target, args(head.into_iter().chain(limits))).await?;
        let task = text_of(&reply).to_owned();
        if !is_quiet {
            self.say(format!("Waiting for migration task {task} to complete"));
        }
        loop {
            if !is_quiet {
                self.say(".");
            }
            self.host.sleep(BETWEEN_LOOKS).await;
            let states =
                [self.task_state(target, &task).await, self.task_state(source, &task).await];
            let trouble = match states {
                [Some(target), Some(source)] if target == "completed" && source == "completed" => {
                    break;
                }
                [Some(target), Some(_)] if target == "canceled" => {
                    "atomic slot migration is canceled"
                }
                [Some(_), Some(_)] => continue,
                _ => "reply error",
            };
            if !is_quiet {
                self.say("\n");
            }
            return Err(self.fail(format_args!("clusterManagerAtomicMoveSlots: {trouble}\n")));
        }
        if !is_quiet {
            self.say("\n");
        }
        Ok(())
    }

    /// How far a node says that a task is; empty if it does not know it.
    async fn task_state(&mut self, node: MemberIx, task: &str) -> Option<String> {
        let reply = self.ask(node, args(["CLUSTER", "MIGRATION", "STATUS", "ID", task])).await?;
        let Reply::Array(tasks) = reply else { return None };
        let Some(Reply::Array(fields)) = tasks.first() else { return Some(String::new()) };
        let at = fields.iter().position(|field| field.text() == Some("state"))?;
        fields.get(at + 1)?.text().map(str::to_owned)
    }
}
