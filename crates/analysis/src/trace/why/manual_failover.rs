//! Explains why a manual failover timed out.

use crate::trace::why::{Answer, Explainer, UnanswerableQuestion};
use crate::trace::{EventKind, describe_sync_failure};
use sim_core::Time;
use sim_engine::NodeNo;
use sim_node::{ManualFailoverStage, NodeRole, Notice};

impl Explainer<'_> {
    /// Explains the first timeout of a manual failover, or the last one up to `at`. The node, if
    /// given, is the replica or its master.
    pub(super) fn explain_expired_failover(
        &self,
        node: Option<NodeNo>,
        at: Option<Time>,
    ) -> Result<Answer, UnanswerableQuestion> {
        let end = self.events_until(at.unwrap_or(self.trace.ended_at));
        let mut expiries = Vec::new();
        for (index, event) in self.trace.events[..end].iter().enumerate() {
            if let EventKind::Notice(replica, Notice::ManualFailoverExpired(stage)) = event.kind
                && (node.is_none_or(|node| node == replica)
                    || node == self.master_before(replica, index))
            {
                expiries.push((index, replica, stage));
            }
        }

        let selected = if at.is_some() { expiries.last() } else { expiries.first() };
        let Some(&(event, replica, stage)) = selected else {
            let of = node.map(|node| format!(" of {}", self.names.name(node))).unwrap_or_default();
            let when = if at.is_some() { "by that time" } else { "in this run" };
            return Err(UnanswerableQuestion {
                message: format!("no manual failover{of} timed out {when}"),
                hint: "ask \"why was there no failover?\", or run `sim timeline`".to_owned(),
            });
        };

        let claim = format!("{} gives up its manual failover", self.names.name(replica));
        let progress = self.describe_manual_progress(replica, stage, event);
        let reason = Some(format!("the failover timed out {progress}"));
        Ok(Answer { reason, notes: Vec::new(), ..self.explain_event(claim, event) })
    }

    /// Describes how far the manual failover that timed out in `event` had got. The phrase starts
    /// with "before", and refers to the replica as "it".
    pub(super) fn describe_manual_progress(
        &self,
        replica: NodeNo,
        stage: ManualFailoverStage,
        event: usize,
    ) -> String {
        let master = self.master_before(replica, event);
        let master = master.map_or("its master", |master| self.names.name(master));
        match stage {
            ManualFailoverStage::AwaitingOffset => format!("before {master} replied"),
            ManualFailoverStage::CatchingUp => {
                let link = self.describe_missing_link(replica, event);
                let link = link.map(|text| format!(": {text}")).unwrap_or_default();
                format!("before it had caught up with {master}{link}")
            }
            ManualFailoverStage::Election => "before it had enough votes".to_owned(),
        }
    }

    /// Returns a clause on why a replica receives no writes just before `event`, if its link is down.
    fn describe_missing_link(&self, replica: NodeNo, event: usize) -> Option<String> {
        let view = self.view_before(event);
        let view = view.node(replica);
        if view.master_link() {
            return None;
        }
        if let Some(failure) = view.sync_failure() {
            return Some(describe_sync_failure(failure));
        }

        if let Some((setback, _)) = self.trace.sync_setback(replica, event) {
            return Some(setback.describe());
        }

        let mut earlier = self.trace.events[..event].iter().rev();
        let awaits_first_sync = earlier.find_map(|earlier| match earlier.kind {
            _ if earlier.kind.node() != Some(replica) => None,
            EventKind::Started(..) | EventKind::Notice(_, Notice::MasterSwitched(_)) => Some(true),
            EventKind::Notice(_, Notice::MasterLink { up: true }) => Some(false),
            _ => None,
        });
        let text = if awaits_first_sync == Some(true) {
            "it had not finished a sync since it started or got this master"
        } else {
            "its replication link was down"
        };
        Some(text.to_owned())
    }

    fn master_before(&self, replica: NodeNo, event: usize) -> Option<NodeNo> {
        match self.view_before(event).node(replica).role() {
            NodeRole::Replica(master) => self.trace.node(master?),
            _ => None,
        }
    }
}
