//! Adds the record of data to the questions and answers about losses.

use crate::trace::data_loss;
use crate::trace::why::suggestions::SuggestedQuestion;
use crate::trace::why::{Answer, ChainStep, Explainer, UnanswerableQuestion};
use sim_core::Time;
use sim_engine::{LostKeyGroup, NodeNo, WriteLossCause, WriteLossEvent};
use sim_node::{KeyName, Notice};
use sim_scenario::durations::offset;
use sim_scenario::step::quote_word;

impl Explainer<'_> {
    /// Explains the loss of a key or of a write to it. Also locates the key if it is stranded,
    /// which means that it survives only on nodes that do not serve it.
    pub(super) fn explain_data_loss(
        &self,
        key: Option<&str>,
    ) -> Result<Answer, UnanswerableQuestion> {
        let loss_answer = self.explain_lost_write_or_key(key);
        let is_match = |name: &&KeyName| key.is_none_or(|key| *name.bytes == *key.as_bytes());
        let Some(name) = self.trace.data.stranded.iter().find(is_match) else { return loss_answer };

        let copies = self.trace.data.stranded_on.iter();
        let holders: Vec<NodeNo> =
            copies.filter(|(_, keys)| keys.contains(name)).map(|(&node, _)| node).collect();
        let claim = format!("the key {} ends up stranded", String::from_utf8_lossy(&name.bytes));
        let location = format!(
            "it exists only on {}, where the cluster does not serve it",
            self.names.list(&holders),
        );

        if let Ok(mut answer) = loss_answer {
            answer.notes.push(format!("{claim}: {location}"));
            return Ok(answer);
        }
        let mut answer = self.answer(claim, &[]);
        answer.reason = Some(location);
        Ok(answer)
    }

    /// Explains a lost write, and the event that dropped the last copy of its key. Without `key`,
    /// the first loss of each kind is used.
    fn explain_lost_write_or_key(&self, key: Option<&str>) -> Result<Answer, UnanswerableQuestion> {
        let write_answer = self.explain_lost_write(key);
        let key_loss = self.trace.data.losses.iter().find(|group| {
            key.is_none_or(|key| group.keys.iter().any(|name| *name.bytes == *key.as_bytes()))
        });
        let Some(group) = key_loss else { return write_answer };
        let Some(event) = group.event else { return write_answer };
        let drop_description = data_loss::describe(group, event, self.trace.plan, &self.names);

        if let Ok(mut answer) = write_answer {
            // The write may have been lost earlier, so this event is not one of its causes.
            answer.notes.push(drop_description);
            return Ok(answer);
        }

        // Do not call the key lost while the write audit is undecided: a copy may still be in
        // flight, and the audit waits for a new master.
        if let Some(key) = key
            && let Some(clients) = &self.trace.clients
            && clients.undecided_keys.contains(key)
        {
            return write_answer;
        }

        let claim =
            key.map_or_else(|| "a key is lost".to_owned(), |key| format!("the key {key} is lost"));
        let mut answer = self.answer(claim, &[]);
        answer.reason = Some(format!("{} drops its last copy", self.names.name(event.node)));
        answer.chain.push(ChainStep {
            at: event.at,
            until: event.at,
            text: drop_description,
            causes: Vec::new(),
        });
        Ok(answer)
    }

    /// Returns notes on what happened to the copies of the writes that were lost in `event`.
    pub(super) fn notes_on_copies(&self, event: WriteLossEvent) -> Vec<String> {
        let mut lost_writes = Vec::new();
        for summary in &self.trace.workloads {
            let losses = summary.losses.iter();
            lost_writes.extend(losses.filter(|group| summary.events[group.event].at == event.at));
        }
        let Some((acknowledged_at, writer)) =
            lost_writes.iter().find_map(|write| write.acknowledged)
        else {
            return Vec::new();
        };
        let is_affected =
            |name: &KeyName| lost_writes.iter().any(|write| *name.bytes == *write.key.as_bytes());

        // Find the events that dropped the last copy of an affected key after it was written.
        let data = &self.trace.data;
        let mut drops = Vec::new();
        for group in data.losses.iter().filter(|group| group.keys.iter().any(is_affected)) {
            if let Some(dropped) = group.event.filter(|dropped| dropped.at >= acknowledged_at) {
                drops.push((group, dropped));
            }
        }

        let mut notes = Vec::new();
        for (node, at) in self.resyncs_around(event, writer, acknowledged_at) {
            // A resync that drops a last copy is described below.
            if drops.iter().any(|(_, dropped)| dropped.node == node && dropped.at == at) {
                continue;
            }
            let node = self.names.name(node);
            let at = offset(at, self.time_origin);
            notes.push(format!("{node} replaces its data in a full resync at {at}"));
        }
        for (group, dropped) in drops {
            let text = data_loss::describe(group, dropped, self.trace.plan, &self.names);
            notes.push(format!("{text} (at {})", offset(dropped.at, self.time_origin)));
        }
        if data.stranded.iter().any(is_affected) {
            notes.push(
                "the run ends with some of the keys stranded on nodes that do not serve them"
                    .to_owned(),
            );
        }
        notes
    }

    /// Returns the full resyncs that may have erased a write: that of the promoted replica before
    /// the loss, and that of the acknowledging node `writer` after it.
    fn resyncs_around(
        &self,
        loss: WriteLossEvent,
        writer: NodeNo,
        written: Time,
    ) -> Vec<(NodeNo, Time)> {
        let mut resyncs = Vec::new();
        if let WriteLossCause::Failover { successor, .. } = loss.cause
            && let Some(at) = self.first_resync(successor, written, loss.at)
        {
            resyncs.push((successor, at));
        }
        if matches!(
            loss.cause,
            WriteLossCause::Failover { .. } | WriteLossCause::StaleMaster { .. }
        ) && let Some(at) = self.first_resync(writer, loss.at, self.trace.ended_at)
        {
            resyncs.push((writer, at));
        }
        resyncs
    }

    /// Returns the time of a node's first full resync after `after`, up to and including `until`.
    fn first_resync(&self, node: NodeNo, after: Time, until: Time) -> Option<Time> {
        self.notices_of(node, self.events_until(until))
            .filter(|(_, notice)| *notice == Notice::Loaded)
            .map(|(index, _)| self.trace.events[index].at)
            .find(|&at| at > after)
    }

    pub(super) fn key_loss_questions(&self) -> Vec<SuggestedQuestion> {
        let dropped =
            self.trace.data.losses.iter().filter_map(|group| self.key_loss_question(group));
        dropped.chain(self.stranded_key_question()).collect()
    }

    fn key_loss_question(&self, group: &LostKeyGroup) -> Option<SuggestedQuestion> {
        let event = group.event?;
        let key = group.keys.iter().find_map(|name| str::from_utf8(&name.bytes).ok())?;
        let node = self.names.name(event.node);
        let description =
            format!("{node} drops the last copy of {}", data_loss::keys(group.keys.len()));
        Some(SuggestedQuestion {
            at: event.at,
            description,
            question: format!("lost {}", quote_word(key)),
        })
    }

    fn stranded_key_question(&self) -> Option<SuggestedQuestion> {
        let stranded = &self.trace.data.stranded;
        let key = stranded.iter().find_map(|name| str::from_utf8(&name.bytes).ok())?;
        Some(SuggestedQuestion {
            at: self.trace.ended_at,
            description: format!("the run ends with {} stranded", data_loss::keys(stranded.len())),
            question: format!("lost {}", quote_word(key)),
        })
    }
}
