//! Adds the record of data to the questions and answers about losses.

use crate::story::data_loss;
use crate::story::why::suggestions::Prompt;
use crate::story::why::{Answer, Explainer, NoAnswer, Reason};
use sim_engine::network::NodeNo;
use sim_engine::workload::{WriteLossCause, WriteLossEvent};
use sim_engine::world::data::{KeyName, LostKeyGroup};
use sim_node::effect::Notice;
use sim_scenario::durations::offset;
use sim_scenario::step::quote_word;
use sim_store::time::Time;

impl Explainer<'_> {
    /// Explains the loss of a key or of a write to it. Also locates the key if it is stranded,
    /// which means that it survives only on nodes that do not serve it.
    pub(super) fn lost_data(&self, key: Option<&str>) -> Result<Answer, NoAnswer> {
        let loss_answer = self.lost_write_or_key(key);
        let is_match = |name: &&KeyName| key.is_none_or(|key| *name.bytes == *key.as_bytes());
        let Some(name) = self.story.data.stranded.iter().find(is_match) else { return loss_answer };

        let copies = self.story.data.stranded_on.iter();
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
        answer.because = Some(location);
        Ok(answer)
    }

    /// Explains a lost write, and the event that dropped the last copy of its key. Without `key`,
    /// the first loss of each kind is used.
    fn lost_write_or_key(&self, key: Option<&str>) -> Result<Answer, NoAnswer> {
        let write_answer = self.lost(key);
        let key_loss = self.story.data.losses.iter().find(|group| {
            key.is_none_or(|key| group.keys.iter().any(|name| *name.bytes == *key.as_bytes()))
        });
        let Some(group) = key_loss else { return write_answer };
        let Some(event) = group.event else { return write_answer };
        let drop_description = data_loss::describe(group, event, &self.names);

        if let Ok(mut answer) = write_answer {
            // The write may have been lost earlier, so this event is not one of its causes.
            answer.notes.push(drop_description);
            return Ok(answer);
        }

        // Do not call the key lost while the write audit is undecided: a copy may still be in
        // flight, and the audit waits for a new master.
        if let Some(key) = key
            && let Some(clients) = &self.story.clients
            && clients.undecided.contains(key)
        {
            return write_answer;
        }

        let claim =
            key.map_or_else(|| "a key is lost".to_owned(), |key| format!("the key {key} is lost"));
        let mut answer = self.answer(claim, &[]);
        answer.because = Some(format!("{} drops its last copy", self.names.of_node(event.node)));
        answer.reasons.push(Reason {
            at: event.at,
            until: event.at,
            text: drop_description,
            after: Vec::new(),
        });
        Ok(answer)
    }

    /// Returns notes on what happened to the copies of the writes that were lost in `event`.
    pub(super) fn fate_of_data(&self, event: WriteLossEvent) -> Vec<String> {
        let mut lost_writes = Vec::new();
        for summary in &self.story.workloads {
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
        let data = &self.story.data;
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
            let node = self.names.of_node(node);
            let at = offset(at, self.zero);
            notes.push(format!("{node} replaces its data in a full resync at {at}"));
        }
        for (group, dropped) in drops {
            let text = data_loss::describe(group, dropped, &self.names);
            notes.push(format!("{text} (at {})", offset(dropped.at, self.zero)));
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
        ) && let Some(at) = self.first_resync(writer, loss.at, self.story.ended)
        {
            resyncs.push((writer, at));
        }
        resyncs
    }

    /// Returns the time of a node's first full resync after `after`, up to and including `until`.
    fn first_resync(&self, node: NodeNo, after: Time, until: Time) -> Option<Time> {
        self.decisions_of(node, self.events_until(until))
            .filter(|(_, notice)| *notice == Notice::Loaded)
            .map(|(index, _)| self.story.turns[index].at)
            .find(|&at| at > after)
    }

    pub(super) fn key_losses(&self) -> Vec<Prompt> {
        let dropped = self.story.data.losses.iter().filter_map(|group| self.key_loss_prompt(group));
        dropped.chain(self.stranded_prompt()).collect()
    }

    fn key_loss_prompt(&self, group: &LostKeyGroup) -> Option<Prompt> {
        let event = group.event?;
        let key = group.keys.iter().find_map(|name| str::from_utf8(&name.bytes).ok())?;
        let node = self.names.of_node(event.node);
        let what = format!("{node} drops the last copy of {}", data_loss::keys(group.keys.len()));
        Some(Prompt { at: event.at, what, question: format!("lost {}", quote_word(key)) })
    }

    fn stranded_prompt(&self) -> Option<Prompt> {
        let stranded = &self.story.data.stranded;
        let key = stranded.iter().find_map(|name| str::from_utf8(&name.bytes).ok())?;
        Some(Prompt {
            at: self.story.ended,
            what: format!("the run ends with {} stranded", data_loss::keys(stranded.len())),
            question: format!("lost {}", quote_word(key)),
        })
    }
}
