//! Finds the causes of changes in a node's view of its peers and of itself.

use crate::trace::causes::CauseTracer;
use crate::trace::causes::facts::Fact;
use crate::trace::{EventKind, TraceEvent};
use sim_core::{NodeIx, Span};
use sim_engine::NodeNo;
use sim_node::{NodeRole, Notice, SwitchCause};

/// The maximum delay between a command and the resulting notice, which is emitted after nodes.conf
/// is saved.
const MAX_SAVE_DELAY: Span = Span::millis(100);

impl CauseTracer<'_> {
    /// Returns the causes of a change in a node's view.
    pub(super) fn cause_of_view_change(
        &self,
        event: &TraceEvent,
        node: NodeNo,
        notice: Notice,
    ) -> Vec<usize> {
        let facts = &self.facts;
        match notice {
            Notice::Role { node: of, role: NodeRole::Replica(_) }
                if self.node_with_id(of) == Some(node)
                    && facts.last(Fact::Replaced(of)).is_some()
                    && !self.was_reassigned(node) =>
            {
                // A failed master only learns about the failover after it comes back.
                facts.latest_of_each([Fact::Replaced(of), Fact::StartedOrResumed(node)])
            }
            Notice::Role { node: of, .. } | Notice::ConfigEpoch { node: of, .. } => {
                self.cause_of_update(event, node, self.node_with_id(of))
            }
            Notice::Slots { from, to, .. } => self.cause_of_new_owner(event, node, from, to),
            Notice::SlotMigration { from, to, is_start: true, .. } => {
                let endpoints = [from, to].map(|endpoint| self.node_with_id(endpoint));
                facts.latest_of(endpoints.into_iter().flatten().map(Fact::AdminCommand))
            }
            Notice::SlotMigration { from, to, is_start: false, .. } => {
                self.end_of_migration(node, from, to)
            }
            Notice::CurrentEpoch(_) => {
                let from_node = [Fact::Election(node), Fact::AdminCommand(node)];
                let from_sender =
                    event.sender.map(|from| [Fact::Election(from), Fact::OwnConfigChanged(from)]);
                facts.latest_of(from_sender.into_iter().flatten().chain(from_node))
            }
            Notice::NodeAdded(about) | Notice::HandshakeStarted(about) => {
                self.cause_of_discovery(event, node, about)
            }
            Notice::Forgotten(about) => {
                // Since Redis 7.2, gossip spreads CLUSTER FORGET.
                let gossiped =
                    event.sender.and_then(|from| facts.last(Fact::PeerForgotten(from, about)));
                match gossiped {
                    Some(cause) => vec![cause],
                    None => facts.latest_of_each([Fact::AdminCommand(node)]),
                }
            }
            Notice::Flushed => facts.latest_of_each([Fact::AdminCommand(node)]),
            Notice::MasterSwitched(_) => self.cause_of_update(event, node, Some(node)),
            Notice::Serving | Notice::OwnId(_) => {
                facts.latest_of_each([Fact::StartedOrResumed(node)])
            }
            Notice::Loaded | Notice::MasterLink { up: true } => {
                let master = self.master_node(node).map(Fact::StartedOrResumed);
                facts.latest_of(
                    master
                        .into_iter()
                        .chain([Fact::OwnConfigChanged(node), Fact::StartedOrResumed(node)]),
                )
            }
            // The settings that are at fault only matter once the replica has to connect again.
            Notice::SyncFailure(Some(_)) => facts.latest_of([
                Fact::StartedOrResumed(node),
                Fact::MasterSwitched(node),
                Fact::MasterLinkChanged(node),
            ]),
            Notice::MasterLink { up: false } => match self.view.node(node).role() {
                NodeRole::Replica(Some(master)) => self
                    .node_with_id(master)
                    .map_or_else(Vec::new, |master| self.cause_of_timeout(node, master, event.at)),
                _ => facts.latest_of_each([Fact::OwnConfigChanged(node)]),
            },
            _ => Vec::new(),
        }
    }

    /// Returns the reason why slots moved from one owner to another in a node's view.
    fn cause_of_new_owner(
        &self,
        event: &TraceEvent,
        node: NodeNo,
        from: Option<NodeIx>,
        to: Option<NodeIx>,
    ) -> Vec<usize> {
        let new_owner = to.and_then(|to| self.node_with_id(to));
        if new_owner == Some(node)
            && let (Some(from), Some(to)) = (from, to)
            && let Some(migration) = self.start_of_migration(node, from, to)
        {
            return vec![migration];
        }
        self.cause_of_update(event, node, new_owner)
    }

    /// Returns the reason why a node learned of a peer: gossip, or a command such as CLUSTER MEET.
    fn cause_of_discovery(&self, event: &TraceEvent, node: NodeNo, peer: NodeIx) -> Vec<usize> {
        let gossip = event
            .sender
            .into_iter()
            .flat_map(|sender| [Fact::PeerAdded(sender, peer), Fact::AdminCommand(sender)]);
        let commands = [node].into_iter().chain(self.node_with_id(peer)).map(Fact::AdminCommand);
        self.facts.latest_of(gossip.chain(commands))
    }

    /// Returns true if a command or replica migration chose the node's latest master.
    fn was_reassigned(&self, node: NodeNo) -> bool {
        let switched =
            self.facts.last(Fact::MasterSwitched(node)).map(|at| &self.trace.events[at].kind);
        matches!(
            switched,
            Some(EventKind::Notice(_, Notice::MasterSwitched(SwitchCause::Reassigned)))
        )
    }

    /// Returns the event that started a slot migration, or `None` if the node has since received an
    /// admin command.
    fn start_of_migration(&self, node: NodeNo, from: NodeIx, to: NodeIx) -> Option<usize> {
        let begun = self.facts.last(Fact::Migration(from, to));
        begun.filter(|&begun| self.facts.last(Fact::AdminCommand(node)).is_none_or(|at| at < begun))
    }

    /// Finds out why a slot migration failed on `node`. Possible causes are a command that cancels
    /// it, a failover of the source or target, or a lost connection between them.
    fn end_of_migration(&self, node: NodeNo, from: NodeIx, to: NodeIx) -> Vec<usize> {
        let Some(start_event) = self.facts.last(Fact::Migration(from, to)) else {
            return Vec::new();
        };
        let endpoints = [from, to].map(|endpoint| self.node_with_id(endpoint));
        let peer = endpoints.into_iter().flatten().find(|&endpoint| endpoint != node);
        let participants = [node].into_iter().chain(peer);

        // A manual failover aborts the migration before the replica is promoted.
        let replicas = self.view.nodes().filter_map(|(replica, view)| match view.role() {
            NodeRole::Replica(Some(master)) if master == from || master == to => Some(replica),
            _ => None,
        });
        let commands = participants.clone().chain(replicas).map(Fact::AdminCommand);
        let promotions = [from, to].map(Fact::Replaced);
        let mut causes = self.facts.latest_of(commands.chain(promotions));
        causes.retain(|&cause| cause > start_event);

        // Fall back to a lost connection, then to any change of role, slots or epoch.
        if causes.is_empty()
            && let Some(peer) = peer
        {
            causes = self.cause_of_timeout(node, peer, self.trace.events[start_event].at);
        }
        if causes.is_empty() {
            causes = self.facts.latest_of(participants.map(Fact::OwnConfigChanged));
        }

        causes.push(start_event);
        causes.sort_unstable();
        causes.dedup();
        causes
    }

    /// Returns the reason why a node changed its view of a peer. This is either an admin command or
    /// a change that the peer announced.
    fn cause_of_update(
        &self,
        event: &TraceEvent,
        node: NodeNo,
        subject: Option<NodeNo>,
    ) -> Vec<usize> {
        let is_about_itself = subject == Some(node);
        if let Some(index) = self.facts.last(Fact::AdminCommand(node)) {
            // The notice of a local change may be delayed until nodes.conf is saved.
            let command = &self.trace.events[index];
            let is_immediate = command.event == event.event;
            let is_local = is_about_itself || event.sender.is_none();
            if is_immediate || (is_local && event.at.since(command.at) <= MAX_SAVE_DELAY) {
                return vec![index];
            }
        }

        // A node can also change itself in response to a change that the sender announced.
        let sender = if is_about_itself { event.sender } else { None };
        let announced =
            self.facts.latest_of(subject.into_iter().chain(sender).map(Fact::OwnConfigChanged));
        if !announced.is_empty() {
            return announced;
        }

        self.facts.latest_of([Fact::AdminCommand(node), Fact::StartedOrResumed(node)])
    }
}
