//! Explains lost writes, based on the causes recorded by the audits of workloads and other clients.

use crate::trace::clients::ClientLoss;
use crate::trace::formatter::describe_loss;
use crate::trace::why::target::last_notice;
use crate::trace::why::{
    Answer, ChainStep, Explainer, MAX_SUGGESTIONS, UnanswerableQuestion, suggest,
};
use crate::trace::{EventKind, TraceEvent};
use sim_core::Time;
use sim_engine::{NodeNo, WriteLossCause};
use sim_node::{AdminCommand, NodeRole, Notice};
use sim_scenario::step::quote_word;

/// A lost write of a workload or of another client.
struct WriteLossEvidence {
    description: String,
    acknowledged: Option<(Time, NodeNo)>,
    cause: WriteLossCause,
    lost_at: Time,
}

/// Inserts a row without causes into a chronological chain, and renumbers the links to later rows.
fn insert_chain_step(steps: &mut Vec<ChainStep>, at: Time, text: String) {
    // A script takes its next step at the very instant of a reply, so the new row wins a tie.
    let index = steps.partition_point(|step| step.at < at);
    steps.insert(index, ChainStep { at, until: at, text, causes: Vec::new() });
    for link in steps.iter_mut().flat_map(|step| &mut step.causes) {
        if *link >= index {
            *link += 1;
        }
    }
}

/// Returns the index of the event in which `replica` was promoted with `config_epoch`.
fn find_promotion(events: &[TraceEvent], replica: NodeNo, config_epoch: u64) -> Option<usize> {
    last_notice(events, |node, notice| match notice {
        Notice::Promoted { epoch, .. } => node == replica && epoch.0 == config_epoch,
        _ => false,
    })
}

/// Returns the indices of the exit and the start that make up a node's last restart.
fn last_restart(events: &[TraceEvent], node: NodeNo) -> Vec<usize> {
    let start = events
        .iter()
        .rposition(|event| matches!(event.kind, EventKind::Started(actor, _) if actor == node));
    let Some(start) = start else { return Vec::new() };

    last_exit(&events[..start], node).into_iter().chain([start]).collect()
}

fn last_exit(events: &[TraceEvent], node: NodeNo) -> Option<usize> {
    events.iter().rposition(
        |event| matches!(event.kind, EventKind::Exited(actor, _) | EventKind::Crashed(actor) if actor == node),
    )
}

impl Explainer<'_> {
    /// Explains the first lost write, optionally restricted to one key.
    pub(super) fn explain_lost_write(
        &self,
        key: Option<&str>,
    ) -> Result<Answer, UnanswerableQuestion> {
        let write = self.first_lost_write(key).ok_or_else(|| self.no_loss_error(key))?;
        let acknowledgement = match write.acknowledged {
            Some((_, node)) => format!(", acknowledged by {},", self.names.name(node)),
            None => String::new(),
        };
        let claim = format!("the write {}{acknowledgement} is lost", write.description);

        let mut answer = self.answer(claim, &self.loss_events(write.cause, write.lost_at));
        answer.reason = Some(describe_loss(&self.names, write.cause, "it"));
        if let Some((at, node)) = write.acknowledged {
            let text = format!("{} acknowledges the write", self.names.name(node));
            insert_chain_step(&mut answer.chain, at, text);
        }
        Ok(answer)
    }

    /// Finds a lost write to `key`, or to any key. Workloads take precedence over other clients.
    fn first_lost_write(&self, key: Option<&str>) -> Option<WriteLossEvidence> {
        let is_match = |lost: &str| key.is_none_or(|key| lost == key);
        for workload in &self.trace.workloads {
            if let Some(loss) = workload.losses.iter().find(|loss| is_match(&loss.key)) {
                let event = workload.events[loss.event];
                return Some(WriteLossEvidence {
                    description: format!("{} = {}", loss.key, loss.value),
                    acknowledged: loss.acknowledged,
                    cause: event.cause,
                    lost_at: event.at,
                });
            }
        }

        let loss = self.client_losses().iter().find(|loss| is_match(&loss.key))?;
        Some(WriteLossEvidence {
            description: format!("{} {}", loss.command, loss.key),
            acknowledged: Some(loss.acknowledged),
            cause: loss.cause,
            lost_at: loss.lost_at,
        })
    }

    /// Finds the events that caused a write to be lost at `lost_at`.
    pub(super) fn loss_events(&self, cause: WriteLossCause, lost_at: Time) -> Vec<usize> {
        let earlier = &self.trace.events[..self.events_until(lost_at)];
        match cause {
            WriteLossCause::Failover { successor, epoch, .. } => {
                find_promotion(earlier, successor, epoch).into_iter().collect()
            }
            WriteLossCause::StaleMaster { master, successor, epoch, .. } => {
                let demotion = last_notice(earlier, |node, notice| match notice {
                    Notice::Role { node: of, role: NodeRole::Replica(_) } => {
                        node == master && self.trace.node(of) == Some(master)
                    }
                    _ => false,
                });

                // Without a promotion in that epoch, show how the new owner got its claim.
                let Some(promotion) = find_promotion(earlier, successor, epoch) else {
                    let mut events = self.claim_events(successor, earlier.len());
                    events.extend(demotion);
                    return events;
                };
                match demotion {
                    Some(demotion) if demotion > promotion => vec![promotion, demotion],
                    _ => vec![promotion],
                }
            }
            WriteLossCause::Restart(node) => last_restart(earlier, node),
            WriteLossCause::Exit(node) => Vec::from_iter(last_exit(earlier, node)),
            WriteLossCause::Flush(node) => {
                let flush = last_notice(earlier, |actor, notice| {
                    actor == node && notice == Notice::Flushed
                });
                flush.into_iter().collect()
            }
            WriteLossCause::Migration(_) | WriteLossCause::Unknown(_) => Vec::new(),
        }
    }

    /// Returns the last events before `end` that gave a node its slots and its config epoch.
    ///
    /// The result also includes the admin commands that changed them, from the last SETSLOT NODE
    /// on.
    fn claim_events(&self, node: NodeNo, end: usize) -> Vec<usize> {
        let mut slots_event = None;
        let mut epoch_event = None;
        let mut commands: Vec<usize> = Vec::new();
        for (index, notice) in self.notices_of(node, end) {
            match notice {
                Notice::Promoted { .. } => slots_event = Some(index),
                Notice::Slots { to: Some(to), .. } if self.trace.node(to) == Some(node) => {
                    slots_event = Some(index);
                }
                Notice::ConfigEpoch { node: of, .. } if self.trace.node(of) == Some(node) => {
                    epoch_event = Some(index);
                }
                // A command takes effect before the view notices, which wait for nodes.conf.
                Notice::AdminCommandReceived(AdminCommand::SetSlotNode(..)) => {
                    commands = vec![index]
                }
                Notice::AdminCommandReceived(
                    AdminCommand::ChangeSlots | AdminCommand::ChangeEpoch,
                ) => {
                    commands.push(index);
                }
                _ => {}
            }
        }
        commands.into_iter().chain(slots_event).chain(epoch_event).collect()
    }

    pub(super) fn client_losses(&self) -> &[ClientLoss] {
        self.trace.clients.as_ref().map_or(&[], |clients| &clients.losses)
    }

    /// Builds the error for a question about a loss that was not found. The message only denies the
    /// loss of writes that were examined.
    fn no_loss_error(&self, key: Option<&str>) -> UnanswerableQuestion {
        let write = key.map_or_else(|| "write".to_owned(), |key| format!("write to `{key}`"));
        let is_undecided = self.trace.clients.as_ref().is_some_and(|clients| match key {
            Some(key) => clients.undecided_keys.contains(key),
            None => !clients.undecided_keys.is_empty(),
        });

        let (message, caveat) = match &self.trace.clients {
            None => (
                format!("no workload lost a {write} in this run"),
                "the writes of other clients were not examined",
            ),
            Some(_) if is_undecided => (
                format!("it is unknown whether a {write} was lost"),
                "the slot has no running master, or the origin of the master's data is unknown",
            ),
            Some(_) => (
                format!("no {write} was lost to a failover or a restart in this run"),
                "only acknowledged writes count, each under its first key; deletion and expiry \
                 are not examined",
            ),
        };

        // Suggest the keys that did lose a write.
        let workload_losses = self.trace.workloads.iter().flat_map(|workload| &workload.losses);
        let keys = workload_losses.map(|loss| &loss.key);
        let keys = keys.chain(self.client_losses().iter().map(|loss| &loss.key));
        let mut suggestions: Vec<String> =
            keys.map(|key| format!("`lost {}`", quote_word(key))).collect();
        suggestions.dedup();
        suggestions.truncate(MAX_SUGGESTIONS);
        UnanswerableQuestion { message, hint: suggest(&suggestions, caveat) }
    }
}
