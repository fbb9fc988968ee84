//! The records that tie a client's commands to their replies and to the data that they changed.

use crate::network::message::Kind;
use crate::network::{ClientNo, NodeNo};
use crate::world::{ClientOwner, Program, RecordPayload, World};
use sim_node::effect::LinkId;
use sim_node::effect::rehearsal::PredictedWrite;
use sim_node::process::dataset::DatasetState;

/// A detail of client traffic, for observers of [commands](crate::world::Wants::commands).
#[derive(Debug, Clone, Copy)]
pub enum TrafficRecord<'a> {
    /// A client started connecting to the address of `node`.
    Opened { client: ClientNo, owner: Option<ClientOwner>, node: Option<NodeNo> },
    /// A client closed its connection.
    Closed(ClientNo),
    /// A node sent a message to a client. If `ends_command` is true, the message answers the
    /// client's oldest unanswered command.
    Answered { node: NodeNo, client: ClientNo, ends_command: bool },
    /// The client's oldest unanswered command changed the dataset. `offset` is the replication
    /// offset after the change.
    Wrote { node: NodeNo, client: ClientNo, offset: u64 },
    /// The effect of the client's oldest unanswered command, if an observer has
    /// [asked](crate::world::Observer::wants_rehearsal) for it.
    Rehearsed(ClientNo, &'a PredictedWrite),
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
        if let Some(client) = self.client_on(link) {
            self.record(RecordPayload::Traffic(TrafficRecord::Wrote { node, client, offset }));
        }
    }

    #[cold]
    pub(super) fn record_answer(&mut self, node: NodeNo, link: LinkId, ends_command: bool) {
        if let Some(client) = self.client_on(link) {
            let answered = TrafficRecord::Answered { node, client, ends_command };
            self.record(RecordPayload::Traffic(answered));
        }
    }

    #[cold]
    pub(super) fn record_rehearsal(&mut self, link: LinkId, write: &PredictedWrite) {
        if let Some(client) = self.client_on(link) {
            self.record(RecordPayload::Traffic(TrafficRecord::Rehearsed(client, write)));
        }
    }

    pub(super) fn record_close(&mut self, client: ClientNo) {
        if self.observers.wants.commands {
            self.record(RecordPayload::Traffic(TrafficRecord::Closed(client)));
        }
    }

    fn client_on(&self, link: LinkId) -> Option<ClientNo> {
        if !self.network.is_open(link) {
            return None;
        }
        match self.network.connection(link).kind {
            Kind::Client(client) => Some(client),
            _ => None,
        }
    }
}
