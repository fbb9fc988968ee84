//! The records that tie a client's commands to their replies and to the data that they changed.

use crate::network::message::LinkKind;
use crate::network::{ClientNo, NodeNo};
use crate::world::{ClientOwner, Program, RecordPayload, World};
use sim_node::{DatasetState, LinkId, PredictedWrite};

/// A detail of client traffic, for observers of [commands](crate::world::Subscription::commands).
#[derive(Debug, Clone, Copy)]
pub enum TrafficRecord<'a> {
    /// A client started connecting to the address of `node`.
    Opened { client: ClientNo, owner: Option<ClientOwner>, node: Option<NodeNo> },
    /// A client closed its connection.
    Closed(ClientNo),
    /// A node sent a message to a client. If `ends_command` is true, the message answers the
    /// client's oldest unanswered command.
    Replied { node: NodeNo, client: ClientNo, ends_command: bool },
    /// The client's oldest unanswered command changed the dataset. `offset` is the replication
    /// offset after the change.
    WriteApplied { node: NodeNo, client: ClientNo, offset: u64 },
    /// The effect of the client's oldest unanswered command, if an observer has
    /// [asked](crate::world::Observer::wants_predicted_write) for it.
    WritePredicted(ClientNo, &'a PredictedWrite),
    /// The state of a node's dataset. This precedes the other records of each of the node's events.
    Dataset(NodeNo, &'a DatasetState),
}

impl<P: Program> World<P> {
    #[cold]
    pub(super) fn record_dataset(&mut self, node: NodeNo) {
        if let Some(state) = self.node(node).and_then(P::dataset_state) {
            self.record(RecordPayload::Traffic(TrafficRecord::Dataset(node, &state)));
        }
    }

    #[cold]
    pub(super) fn record_write(&mut self, node: NodeNo, link: LinkId, offset: u64) {
        if let Some(client) = self.client_of_link(link) {
            self.record(RecordPayload::Traffic(TrafficRecord::WriteApplied {
                node,
                client,
                offset,
            }));
        }
    }

    #[cold]
    pub(super) fn record_reply(&mut self, node: NodeNo, link: LinkId, ends_command: bool) {
        if let Some(client) = self.client_of_link(link) {
            let answered = TrafficRecord::Replied { node, client, ends_command };
            self.record(RecordPayload::Traffic(answered));
        }
    }

    #[cold]
    pub(super) fn record_predicted_write(
        &mut self,
        link: LinkId,
        predicted_write: &PredictedWrite,
    ) {
        if let Some(client) = self.client_of_link(link) {
            self.record(RecordPayload::Traffic(TrafficRecord::WritePredicted(
                client,
                predicted_write,
            )));
        }
    }

    pub(super) fn record_close(&mut self, client: ClientNo) {
        if self.observers.subscription.commands {
            self.record(RecordPayload::Traffic(TrafficRecord::Closed(client)));
        }
    }

    fn client_of_link(&self, link: LinkId) -> Option<ClientNo> {
        if !self.network.is_open(link) {
            return None;
        }
        match self.network.connection(link).kind {
            LinkKind::Client(client) => Some(client),
            _ => None,
        }
    }
}
