//! Determines whether one node gets replies from another.
//!
//! A node that is down or cut off cannot reply. An [`Impairment`] does not always make replies late,
//! so it counts only while the node that waits for them has timed out.

use crate::trace::causes::{Impairment, NoReplyCause, ReplyWait};
use crate::trace::shard::cursor::{SeriesKey, TraceCursor};
use crate::trace::{EventKind, TraceEvent};
use sim_core::NodeIx;
use sim_engine::{Fault, NodeNo, Site};
use sim_node::{DataTask, Notice};

impl TraceCursor<'_> {
    /// Returns the reason why `node` gets no replies from a peer, unless it does get them.
    pub(super) fn no_reply_cause(&self, node: NodeNo, peer: NodeIx) -> Option<NoReplyCause> {
        if let Some(cause) = self.definite_no_reply_cause(node, peer) {
            return Some(cause);
        }
        let timeout = self.pfail_flag(node, peer)?;
        let impairment = self.impairment(node, peer)?.cause;
        // A flag from the time when the peer was down is no evidence of a lossy link.
        let is_decisive =
            matches!(impairment, NoReplyCause::HighLatency(_) | NoReplyCause::StaleAddress);
        (timeout.was_reachable || is_decisive).then_some(impairment)
    }

    pub(super) fn reaches(&self, node: NodeNo, peer: NodeIx) -> bool {
        self.no_reply_cause(node, peer).is_none()
    }

    /// Returns the fault that keeps or may keep a peer's replies from `node`, whatever its flags.
    pub(in crate::trace) fn fault_between(
        &self,
        node: NodeNo,
        peer: NodeIx,
    ) -> Option<NoReplyCause> {
        self.definite_no_reply_cause(node, peer)
            .or_else(|| Some(self.impairment(node, peer)?.cause))
    }

    pub(super) fn definite_no_reply_cause(&self, node: NodeNo, id: NodeIx) -> Option<NoReplyCause> {
        if let Some(cause) = self.process_down_cause(id) {
            return Some(cause);
        }
        let peer = self.view.named(id)?;
        (!self.is_connected(node.into(), peer.into())).then_some(NoReplyCause::CutOff)
    }

    /// Returns the reason why the node with this ID replies to nobody, if there is one.
    pub(super) fn process_down_cause(&self, id: NodeIx) -> Option<NoReplyCause> {
        let Some(node) = self.view.named(id) else {
            let has_run = self.trace.node(id).is_some_and(|node| self.view.node(node).is_running());
            return Some(if has_run { NoReplyCause::NewId } else { NoReplyCause::Dead });
        };
        if self.view.node(node).is_responsive() {
            return match self.trace.tasks.silencing(node, self.position()) {
                Some(period) if period.task == DataTask::StartupLoad => Some(NoReplyCause::Loading),
                Some(period) if period.task == DataTask::Flush => Some(NoReplyCause::Flushing),
                Some(_) => Some(NoReplyCause::Saving),
                None => self.is_asleep(node).then_some(NoReplyCause::Paused),
            };
        }
        match self.last(SeriesKey::Signals(node)).map(|event| &event.kind) {
            Some(EventKind::Fault(Fault::Pause(_))) if self.view.node(node).is_running() => {
                Some(NoReplyCause::Paused)
            }
            _ => Some(NoReplyCause::Dead),
        }
    }

    /// Returns the node that has this ID, if it is running and able to reply.
    pub(in crate::trace) fn responsive_node(&self, id: NodeIx) -> Option<NodeNo> {
        self.view.named(id).filter(|_| self.process_down_cause(id).is_none())
    }

    fn is_asleep(&self, node: NodeNo) -> bool {
        let Some(&TraceEvent { at, kind: EventKind::Notice(_, Notice::DebugSleep(span)), .. }) =
            self.last(SeriesKey::Sleeps(node))
        else {
            return false;
        };
        self.now < at + span && !self.happened_since(SeriesKey::Starts(node), at)
    }

    /// Returns true if neither direction between two sites is closed.
    pub(in crate::trace) fn is_connected(&self, one: Site, other: Site) -> bool {
        !self.paths.between(one, other).is_closed() && !self.paths.between(other, one).is_closed()
    }

    pub(in crate::trace) fn is_path_closed(&self, from: NodeNo, to: NodeNo) -> bool {
        self.paths.between(from.into(), to.into()).is_closed()
    }

    /// Returns the reason why the replies of a peer that is up and connected may be late now.
    pub(in crate::trace) fn impairment(&self, node: NodeNo, peer: NodeIx) -> Option<Impairment> {
        self.reply_wait(node, peer)?.impairment(self.trace)
    }

    pub(super) fn reply_wait(&self, node: NodeNo, id: NodeIx) -> Option<ReplyWait> {
        Some(ReplyWait {
            node,
            peer: self.view.named(id).filter(|&peer| peer != node)?,
            timeout: self.view.node(node).node_timeout().span(),
            since: self.pfail_flag(node, id).map_or(self.now, |timeout| timeout.since),
            active_after: self.now,
            now: self.now,
            event_count: self.position(),
        })
    }
}
