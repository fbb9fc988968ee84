//! Determines whether one node gets replies from another.
//!
//! A node that is down or cut off cannot reply. An [`Impairment`] does not always make replies late,
//! so it counts only while the node that waits for them has timed out.

use crate::story::causes::{Impairment, ReplyWait, Silence};
use crate::story::shard::ledger::{Ledger, Series};
use crate::story::{Act, StoryEvent};
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::Fault;
use sim_node::effect::Notice;
use sim_store::id::NodeIx;

impl Ledger<'_> {
    /// Returns the reason why `node` gets no replies from a peer, unless it does get them.
    pub(super) fn silence(&self, node: NodeNo, peer: NodeIx) -> Option<Silence> {
        if let Some(silence) = self.certain_silence(node, peer) {
            return Some(silence);
        }
        let timeout = self.timeout(node, peer)?;
        let impairment = self.impairment(node, peer)?.silence;
        // A flag from the time when the peer was down is no evidence of a lossy link.
        let is_decisive = matches!(impairment, Silence::Slow(_) | Silence::StaleAddress);
        Some(impairment).filter(|_| timeout.was_reachable || is_decisive)
    }

    pub(super) fn reaches(&self, node: NodeNo, peer: NodeIx) -> bool {
        self.silence(node, peer).is_none()
    }

    /// Returns the fault that keeps or may keep a peer's replies from `node`, whatever its flags.
    pub(in crate::story) fn fault_between(&self, node: NodeNo, peer: NodeIx) -> Option<Silence> {
        self.certain_silence(node, peer).or_else(|| Some(self.impairment(node, peer)?.silence))
    }

    pub(super) fn certain_silence(&self, node: NodeNo, id: NodeIx) -> Option<Silence> {
        if let Some(silence) = self.process_silence(id) {
            return Some(silence);
        }
        let peer = self.view.named(id)?;
        Some(Silence::CutOff).filter(|_| !self.is_connected(node.into(), peer.into()))
    }

    /// Returns the reason why the node with this ID replies to nobody, if there is one.
    pub(super) fn process_silence(&self, id: NodeIx) -> Option<Silence> {
        let Some(node) = self.view.named(id) else {
            let has_run = self.story.node(id).is_some_and(|node| self.view.node(node).is_running());
            return Some(if has_run { Silence::NewId } else { Silence::Dead });
        };
        if self.view.node(node).is_responsive() {
            return Some(Silence::Paused).filter(|_| self.is_asleep(node));
        }
        match self.last(Series::Signals(node)).map(|event| &event.act) {
            Some(Act::Fault(Fault::Pause(_))) if self.view.node(node).is_running() => {
                Some(Silence::Paused)
            }
            _ => Some(Silence::Dead),
        }
    }

    /// Returns the node that has this ID, if it is running and neither paused nor asleep.
    pub(in crate::story) fn responsive(&self, id: NodeIx) -> Option<NodeNo> {
        self.view.named(id).filter(|_| self.process_silence(id).is_none())
    }

    fn is_asleep(&self, node: NodeNo) -> bool {
        let Some(&StoryEvent { at, act: Act::Notice(_, Notice::DebugSleep(span)), .. }) =
            self.last(Series::Sleeps(node))
        else {
            return false;
        };
        self.now < at + span && !self.happened_since(Series::Starts(node), at)
    }

    /// Returns true if neither direction between two sites is closed.
    pub(in crate::story) fn is_connected(&self, one: Site, other: Site) -> bool {
        !self.paths.between(one, other).is_closed() && !self.paths.between(other, one).is_closed()
    }

    pub(in crate::story) fn is_path_closed(&self, from: NodeNo, to: NodeNo) -> bool {
        self.paths.between(from.into(), to.into()).is_closed()
    }

    /// Returns the reason why the replies of a peer that is up and connected may be late now.
    pub(in crate::story) fn impairment(&self, node: NodeNo, peer: NodeIx) -> Option<Impairment> {
        self.reply_wait(node, peer)?.impairment(self.story)
    }

    pub(super) fn reply_wait(&self, node: NodeNo, id: NodeIx) -> Option<ReplyWait> {
        Some(ReplyWait {
            node,
            peer: self.view.named(id).filter(|&peer| peer != node)?,
            timeout: self.view.node(node).node_timeout().span(),
            since: self.timeout(node, id).map_or(self.now, |timeout| timeout.since),
            active_after: self.now,
            now: self.now,
            position: self.position(),
        })
    }
}
