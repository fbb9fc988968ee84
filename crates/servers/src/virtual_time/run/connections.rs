//! The client connections of steps, redis-cli and workloads.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

use crate::process::allowlist::Allowlist;
use crate::process::lockstep::{ClientId, ClientKey, ClientState, LockstepError, StepOutcome};
use crate::virtual_time::run::crashes::RequestedExit;
use crate::virtual_time::run::nodes::RealNodes;
use crate::virtual_time::run::written_keys::{WrittenKeys, changes_subscriptions, has_word_at};
use crate::virtual_time::servers::release;
use crate::virtual_time::view::NodeSource as _;
use crate::virtual_time::{ClientNetwork, ServerTraceEvent};
use sim_core::resp3::{self, Frame};
use sim_core::{Args, EventId, Release, Time, Wall};
use sim_engine::codec::ReplyDecoder;
use sim_engine::redis_cli::CliTransport;
use sim_engine::{
    CliId, ClientEvent, ClientNo, ClientNotification, ClientOwner, NodeNo, Paths, ProbeOutcome,
    Site, Transport, WorkloadClient, WriteLossCause,
};

/// Decodes the byte streams of clients into the events that they get from simulated nodes.
pub(super) struct Connections {
    pub(super) nodes: RealNodes,
    pub(super) written_keys: WrittenKeys,
    open: BTreeMap<ClientNo, DecodingClient>,
    client_numbers: BTreeMap<ClientKey, ClientNo>,
    inbox: ClientInbox,
    opened_count: u32,
    command_count: u64,
    unanswered: Vec<UnansweredCommand>,
}

/// A CLUSTER command to which the node has not written a reply yet.
struct UnansweredCommand {
    client: ClientNo,
    node: NodeNo,
    command: Arc<Args>,
    prior_write_count: u64,
}

struct DecodingClient {
    id: ClientId,
    address: SocketAddr,
    owner: Option<ClientOwner>,
    is_connected: bool,
    decoder: ReplyDecoder,
    /// The number of outstanding confirmations for a SUBSCRIBE or UNSUBSCRIBE. In RESP3, these
    /// commands get one push message per channel instead of a regular reply.
    awaited_confirmations: usize,
}

impl DecodingClient {
    fn take_reply(&mut self) -> Result<Option<resp3::Reply>, LockstepError> {
        self.decoder.take_typed().map_err(|_| LockstepError::InvalidReply(self.address))
    }

    fn event_for(&mut self, reply: resp3::Reply) -> ClientEvent {
        // Only redis-cli shows RESP3 types.
        if !matches!(self.owner, Some(ClientOwner::Cli(_))) {
            return ClientEvent::Reply(reply.into_resp2());
        }

        let mut ends_command = !matches!(reply, resp3::Reply::Push(_));
        if ends_command {
            self.awaited_confirmations = 0;
        } else if self.awaited_confirmations > 0 && is_confirmation(&reply) {
            self.awaited_confirmations -= 1;
            ends_command = self.awaited_confirmations == 0;
        }
        ClientEvent::Frame(Box::new(Frame { reply, is_resp3: true, ends_command }))
    }
}

fn is_confirmation(reply: &resp3::Reply) -> bool {
    let resp3::Reply::Push(fields) = reply else { return false };
    matches!(fields.first(), Some(resp3::Reply::Bulk(kind)) if changes_subscriptions(kind))
}

/// The events that clients have not read yet.
#[derive(Default)]
struct ClientInbox {
    /// The events of the connections that have no owner.
    mailboxes: BTreeMap<ClientNo, VecDeque<ClientEvent>>,
    notifications: VecDeque<(ClientOwner, ClientNotification)>,
}

impl ClientInbox {
    fn deliver(&mut self, client: ClientNo, owner: Option<ClientOwner>, event: ClientEvent) {
        match owner {
            None => self.mailboxes.entry(client).or_default().push_back(event),
            Some(owner) => {
                let notification = ClientNotification { client, event, cause: EventId::EXTERNAL };
                self.notifications.push_back((owner, notification));
            }
        }
    }
}

impl Connections {
    pub(super) fn new(nodes: RealNodes) -> Connections {
        Connections {
            nodes,
            written_keys: WrittenKeys::default(),
            open: BTreeMap::new(),
            client_numbers: BTreeMap::new(),
            inbox: ClientInbox::default(),
            opened_count: 0,
            command_count: 0,
            unanswered: Vec::new(),
        }
    }

    /// Returns the numbers of connections and commands so far.
    pub(super) fn counts(&self) -> (u64, u64) {
        (self.opened_count.into(), self.command_count)
    }

    /// Processes one event of the driver. Returns false if there is none by `until`.
    pub(super) fn step(&mut self, until: Time) -> bool {
        let position = self.nodes.trace.events.len();
        let outcome = self.nodes.step(until);
        self.record_executions(position);
        if let Some(StepOutcome::Client(id)) = outcome
            && let Some(&client) = self.client_numbers.get(&id)
        {
            self.receive(client);
        }
        outcome.is_some()
    }

    /// Records the commands that have just succeeded. They are inserted at `trace_position`, so
    /// that they precede their effects.
    fn record_executions(&mut self, trace_position: usize) {
        let mut index = 0;
        while let Some(sent) = self.unanswered.get(index) {
            // No reply can arrive on a closed connection.
            let Some(stream) = self.open.get(&sent.client) else {
                let UnansweredCommand { node, command, .. } = self.unanswered.remove(index);
                self.nodes.monitor().on_command_ended(node, &command, false);
                continue;
            };

            let writes =
                self.nodes.with_cluster(|cluster| cluster.server_writes(sent.node, &stream.id));
            let has_replied = writes.count > sent.prior_write_count;
            if !has_replied {
                index += 1;
                continue;
            }

            let UnansweredCommand { node, command, .. } = self.unanswered.remove(index);
            self.nodes.monitor().on_command_ended(node, &command, !writes.last_was_error);
            if !writes.last_was_error {
                let event = (self.nodes.now(), ServerTraceEvent::Executed(node, command));
                self.nodes.trace.events.insert(trace_position, event);
                self.nodes.refresh_node(node);
            }
        }
    }

    pub(super) fn take_notification(&mut self) -> Option<(ClientOwner, ClientNotification)> {
        self.inbox.notifications.pop_front()
    }

    /// Converts the new state and the new bytes of a connection into events for its client.
    fn receive(&mut self, client: ClientNo) {
        let Some(stream) = self.open.get_mut(&client) else { return };
        let state = self.nodes.cluster().client_state(&stream.id);

        if state == ClientState::Open && !stream.is_connected {
            stream.is_connected = true;
            self.inbox.deliver(client, stream.owner, ClientEvent::Connected);
        }

        stream.decoder.push(&self.nodes.cluster().read(&stream.id));
        // An invalid reply also ends the loop, and `checked` keeps its error for the run.
        while let Some(reply) = self.nodes.ok_or_store_error(stream.take_reply()).flatten() {
            self.written_keys.on_reply(client, &reply);
            self.inbox.deliver(client, stream.owner, stream.event_for(reply));
        }

        if matches!(state, ClientState::Failed | ClientState::Closed) {
            let event =
                if stream.is_connected { ClientEvent::Closed } else { ClientEvent::Refused };
            self.inbox.deliver(client, stream.owner, event);
            self.disconnect(client);
        }
    }

    fn open_connection(
        &mut self,
        owner: Option<ClientOwner>,
        from: Site,
        address: SocketAddr,
    ) -> ClientNo {
        let client = ClientNo(self.opened_count);
        self.opened_count += 1;
        let Ok(id) = self.nodes.cluster().connect(address, from.routing_site().node()) else {
            // The address is IPv6, so no node listens there.
            self.inbox.deliver(client, owner, ClientEvent::Refused);
            return client;
        };
        self.client_numbers.insert(id.key(), client);
        let decoder = ReplyDecoder::default();
        let stream = DecodingClient {
            id,
            address,
            owner,
            is_connected: false,
            decoder,
            awaited_confirmations: 0,
        };
        self.open.insert(client, stream);
        client
    }

    /// Sends a command, and adds it to the trace unless it comes from a workload.
    fn transmit(&mut self, client: ClientNo, command: Arc<Args>) {
        let Some(stream) = self.open.get_mut(&client) else { return };
        if let [name, channels @ ..] = &command[..]
            && changes_subscriptions(name)
        {
            stream.awaited_confirmations = channels.len().max(1);
        }

        self.command_count += 1;
        if let Err(error) = self.nodes.cluster().send(&stream.id, &command) {
            self.nodes.store_error(error);
        }

        let receiver_slots = || {
            let node = self.nodes.node_at(stream.address)?;
            self.nodes.claimed_slots(node)
        };
        self.written_keys.on_command_sent(client, &command, receiver_slots);

        if matches!(stream.owner, Some(ClientOwner::Workload(_))) {
            return;
        }
        let Some(node) = self.nodes.node_at(stream.address) else { return };
        self.nodes.prepare_for_command(node, &command);

        // The server's next write to this connection will show whether the command has succeeded.
        if has_word_at(&command, 0, "cluster") {
            let writes = self.nodes.with_cluster(|cluster| cluster.server_writes(node, &stream.id));
            self.unanswered.push(UnansweredCommand {
                client,
                node,
                command: Arc::clone(&command),
                prior_write_count: writes.count,
            });
        }
        self.nodes.monitor().on_command_sent(node, &command);
        self.nodes.record(ServerTraceEvent::Command(node, command));
    }

    fn disconnect(&mut self, client: ClientNo) {
        if let Some(DecodingClient { id, .. }) = self.open.remove(&client) {
            self.client_numbers.remove(&id.key());
            self.written_keys.on_client_closed(client);
            self.nodes.cluster().disconnect(id);
        }
    }
}

impl RealNodes {
    /// Prepares for the pause, exit, change of state or flush that a command may cause.
    fn prepare_for_command(&mut self, node: NodeNo, command: &Args) {
        let now = self.now();
        let state = &mut self.states[node.index()];
        state.service.note_command(now, command);
        state.requested_exit = state.requested_exit.max(RequestedExit::from_command(command));

        let is_admin_command =
            command.first().is_some_and(|name| !Allowlist::is_unrestricted(name));
        if is_admin_command {
            self.note_activity();
        }
        if has_word_at(command, 0, "flushall") || has_word_at(command, 0, "flushdb") {
            self.data_changes.push(WriteLossCause::Flush(node));
        }
    }
}

impl Transport for Connections {
    fn now(&self) -> Time {
        self.nodes.now()
    }

    fn address(&self, node: NodeNo) -> SocketAddr {
        self.nodes.address(node)
    }

    fn connect(&mut self, to: SocketAddr) -> ClientNo {
        self.open_connection(None, Site::Clients, to)
    }

    fn connect_for(&mut self, owner: WorkloadClient, from: Site, to: SocketAddr) -> ClientNo {
        self.open_connection(Some(ClientOwner::Workload(owner)), from, to)
    }

    fn send(&mut self, client: ClientNo, command: Arc<Args>) {
        self.transmit(client, command);
    }

    fn take(&mut self, client: ClientNo) -> Option<ClientEvent> {
        self.inbox.mailboxes.get_mut(&client)?.pop_front()
    }

    fn close(&mut self, client: ClientNo) {
        self.inbox.mailboxes.remove(&client);
        self.disconnect(client);
    }
}

impl ClientNetwork for Connections {
    fn connect_from(&mut self, from: Site, to: SocketAddr) -> ClientNo {
        self.open_connection(None, from, to)
    }

    fn current_paths(&self) -> Paths {
        self.nodes.paths()
    }
}

impl CliTransport for Connections {
    fn now(&self) -> Time {
        self.nodes.now()
    }

    fn wall(&self) -> Wall {
        self.nodes.wall_time()
    }

    fn release_at(&self, address: Option<SocketAddr>) -> Release {
        let node = address.and_then(|address| self.nodes.node_at(address)).unwrap_or(NodeNo(0));
        self.nodes.with_cluster(|cluster| release(cluster.program(node)))
    }

    fn allows_debug(&self, address: SocketAddr) -> bool {
        let Some(node) = self.nodes.node_at(address) else { return true };
        self.nodes.states[node.index()].debug_access.allows(self.release_at(Some(address)), address)
    }

    fn connect(&mut self, tool: CliId, from: Site, to: SocketAddr) -> ClientNo {
        self.open_connection(Some(ClientOwner::Cli(tool)), from, to)
    }

    fn send(&mut self, client: ClientNo, command: Args) {
        self.transmit(client, command.into());
    }

    fn probe(&self, client: ClientNo) -> ProbeOutcome {
        let Some(stream) = self.open.get(&client) else { return ProbeOutcome::Answered };
        self.nodes.with_cluster(|cluster| cluster.keepalive_probe(&stream.id))
    }

    fn close(&mut self, client: ClientNo) {
        self.disconnect(client);
    }

    fn abort(&mut self, client: ClientNo) {
        self.disconnect(client);
    }
}
