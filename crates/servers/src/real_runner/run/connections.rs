//! The client connections of steps, redis-cli and workloads.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

use crate::real::allowlist::Allowlist;
use crate::real::lockstep::{ClientId, ClientKey, ClientState, LockstepError, Stepped};
use crate::real_runner::run::crashes::Requested;
use crate::real_runner::run::nodes::RealNodes;
use crate::real_runner::run::written_keys::WrittenKeys;
use crate::real_runner::servers::release;
use crate::real_runner::view::NodeSource as _;
use crate::real_runner::{ClientNetwork, TraceEvent};
use sim_engine::admin::tools::{ToolNo, ToolTransport};
use sim_engine::codec::Replies;
use sim_engine::network::graph::Paths;
use sim_engine::network::{NodeNo, Probe, Site};
use sim_engine::workload::{Cause, Transport};
use sim_engine::world::{ClientEvent, ClientNo, ClientNotification, ClientOwner, WorkloadClient};
use sim_store::resp::Args;
use sim_store::resp3::{self, Frame};
use sim_store::rules::version::Release;
use sim_store::time::{EventId, Time, Wall};

/// Decodes the byte streams of clients into the events that they get from simulated nodes.
pub(super) struct Connections {
    pub(super) nodes: RealNodes,
    pub(super) written: WrittenKeys,
    open: BTreeMap<ClientNo, StreamClient>,
    numbers: BTreeMap<ClientKey, ClientNo>,
    inbox: ClientInbox,
    opened: u32,
    commands: u64,
    unanswered: Vec<UnansweredCommand>,
}

/// A CLUSTER command to which the node has not written a reply yet.
struct UnansweredCommand {
    client: ClientNo,
    node: NodeNo,
    command: Arc<Args>,
    earlier_writes: u64,
}

struct StreamClient {
    id: ClientId,
    to: SocketAddr,
    owner: Option<ClientOwner>,
    is_connected: bool,
    replies: Replies,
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
                let notification = ClientNotification { client, event, during: EventId::OUTSIDE };
                self.notifications.push_back((owner, notification));
            }
        }
    }
}

impl Connections {
    pub(super) fn new(nodes: RealNodes) -> Connections {
        Connections {
            nodes,
            written: WrittenKeys::default(),
            open: BTreeMap::new(),
            numbers: BTreeMap::new(),
            inbox: ClientInbox::default(),
            opened: 0,
            commands: 0,
            unanswered: Vec::new(),
        }
    }

    /// Returns the numbers of connections and commands so far.
    pub(super) fn counts(&self) -> (u64, u64) {
        (self.opened.into(), self.commands)
    }

    /// Processes one event of the driver. Returns false if there is none by `until`.
    pub(super) fn step(&mut self, until: Time) -> bool {
        let position = self.nodes.trace.events.len();
        let stepped = self.nodes.step(until);
        self.record_executions(position);
        if let Some(Stepped::Client(id)) = stepped
            && let Some(&client) = self.numbers.get(&id)
        {
            self.receive(client);
        }
        stepped.is_some()
    }

    /// Records the commands that have just succeeded. They are inserted at `position`, so that they
    /// precede their effects.
    fn record_executions(&mut self, position: usize) {
        let Connections { nodes, open, unanswered, .. } = self;
        unanswered.retain(|it| {
            let Some(stream) = open.get(&it.client) else { return false };
            let writes = nodes.with(|cluster| cluster.server_writes(it.node, &stream.id));
            if writes.count > it.earlier_writes && !writes.is_error {
                let event = (nodes.now(), TraceEvent::Executed(it.node, Arc::clone(&it.command)));
                nodes.trace.events.insert(position, event);
                nodes.refresh_node(it.node);
            }
            writes.count <= it.earlier_writes
        });
    }

    pub(super) fn take_notification(&mut self) -> Option<(ClientOwner, ClientNotification)> {
        self.inbox.notifications.pop_front()
    }

    fn receive(&mut self, client: ClientNo) {
        let Some(stream) = self.open.get_mut(&client) else { return };
        let (state, owner) = (self.nodes.cluster().client_state(&stream.id), stream.owner);
        let mut report = |event| self.inbox.deliver(client, owner, event);
        if state == ClientState::Open && !std::mem::replace(&mut stream.is_connected, true) {
            report(ClientEvent::Connected);
        }
        stream.replies.push(&self.nodes.cluster().read(&stream.id));
        let invalid = |_| LockstepError::InvalidReply(stream.to);
        while let Some(reply) =
            self.nodes.checked(stream.replies.take_typed().map_err(invalid)).flatten()
        {
            self.written.answered(client, &reply);
            report(match owner {
                // redis-cli shows RESP3 types.
                Some(ClientOwner::Tool(_)) => {
                    let ends_command = !matches!(reply, resp3::Reply::Push(_));
                    ClientEvent::Frame(Box::new(Frame { reply, is_resp3: true, ends_command }))
                }
                _ => ClientEvent::Reply(reply.into_resp2()),
            });
        }
        if matches!(state, ClientState::Failed | ClientState::Closed) {
            report(if stream.is_connected { ClientEvent::Closed } else { ClientEvent::Refused });
            self.disconnect(client);
        }
    }

    fn dial(&mut self, owner: Option<ClientOwner>, from: Site, to: SocketAddr) -> ClientNo {
        let client = ClientNo(self.opened);
        self.opened += 1;
        let Ok(id) = self.nodes.cluster().connect(to, from.routing_site().node()) else {
            // The address is IPv6, so no node listens there.
            self.inbox.deliver(client, owner, ClientEvent::Refused);
            return client;
        };
        self.numbers.insert(id.key(), client);
        let replies = Replies::default();
        self.open.insert(client, StreamClient { id, to, owner, is_connected: false, replies });
        client
    }

    fn transmit(&mut self, client: ClientNo, command: Arc<Args>) {
        let Some(stream) = self.open.get(&client) else { return };
        self.commands += 1;
        let result = self.nodes.cluster().send(&stream.id, &command);
        self.nodes.checked(result);
        let server_slots = || self.nodes.claimed_slots(self.nodes.node_at(stream.to)?);
        self.written.sent(client, &command, server_slots);
        if matches!(stream.owner, Some(ClientOwner::Workload(_))) {
            return;
        }
        let Some(node) = self.nodes.node_at(stream.to) else { return };
        let now = self.nodes.now();
        self.nodes.states[node.index()].service.note_command(now, &command);
        let requested = &mut self.nodes.states[node.index()].requested;
        *requested = Requested::by(&command).max(*requested);
        if command.first().is_some_and(|name| !Allowlist::is_unrestricted(name)) {
            self.nodes.note_activity();
        }
        let is = |name: &[u8]| command.first().is_some_and(|it| it.eq_ignore_ascii_case(name));
        if is(b"flushall") || is(b"flushdb") {
            self.nodes.data_changes.push(Cause::Flush(node));
        }
        if is(b"cluster") {
            let earlier_writes = self.nodes.with(|it| it.server_writes(node, &stream.id)).count;
            let command = Arc::clone(&command);
            self.unanswered.push(UnansweredCommand { client, node, command, earlier_writes });
        }
        self.nodes.record(TraceEvent::Command(node, command));
    }

    fn disconnect(&mut self, client: ClientNo) {
        if let Some(StreamClient { id, .. }) = self.open.remove(&client) {
            self.numbers.remove(&id.key());
            self.written.closed(client);
            self.nodes.cluster().disconnect(id);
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
        self.dial(None, Site::Clients, to)
    }

    fn connect_for(&mut self, owner: WorkloadClient, from: Site, to: SocketAddr) -> ClientNo {
        self.dial(Some(ClientOwner::Workload(owner)), from, to)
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
    fn connect_at(&mut self, from: Site, to: SocketAddr) -> ClientNo {
        self.dial(None, from, to)
    }

    fn current_paths(&self) -> Paths {
        self.nodes.paths()
    }
}

impl ToolTransport for Connections {
    fn now(&self) -> Time {
        self.nodes.now()
    }

    fn wall(&self) -> Wall {
        self.nodes.wall()
    }

    fn release_at(&self, address: Option<SocketAddr>) -> Release {
        let node = address.and_then(|address| self.nodes.node_at(address)).unwrap_or(NodeNo(0));
        self.nodes.with(|cluster| release(cluster.program(node)))
    }

    fn connect(&mut self, tool: ToolNo, from: Site, to: SocketAddr) -> ClientNo {
        self.dial(Some(ClientOwner::Tool(tool)), from, to)
    }

    fn send(&mut self, client: ClientNo, command: Args) {
        self.transmit(client, command.into());
    }

    fn probe(&self, client: ClientNo) -> Probe {
        let probe = |stream: &StreamClient| self.nodes.with(|it| it.probe(&stream.id));
        self.open.get(&client).map_or(Probe::Answered, probe)
    }

    fn close(&mut self, client: ClientNo) {
        self.disconnect(client);
    }

    fn abort(&mut self, client: ClientNo) {
        self.disconnect(client);
    }
}
