//! In-process clients. Each has a byte stream to a node, and its commands must pass the allowlist.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::process::lockstep::{LockstepCluster, LockstepError};
use sim_core::{Args, Reply, Span};
use sim_engine::codec::{ReplyDecoder, RequestDecoder, write_command};
use sim_engine::{NodeNo, ProbeOutcome, Site, StreamEvent};
use sim_node::LinkId;

/// An open client. It is not `Clone`, so it cannot be used after [`LockstepCluster::disconnect`].
#[derive(Debug, PartialEq, Eq)]
pub struct ClientId(LinkId);

/// Identifies a client among those that are open. It can be reused after a disconnect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClientKey(LinkId);

impl ClientId {
    #[must_use]
    pub(crate) fn key(&self) -> ClientKey {
        ClientKey(self.0)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientState {
    Connecting,
    Open,
    /// The connection was refused or timed out.
    Failed,
    /// The server closed or reset the connection. Earlier data can still be read.
    Closed,
}

/// The writes of a server to one connection, whether or not they have arrived.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ServerWrites {
    pub(crate) count: u64,
    /// True if the last write began with an error reply.
    pub(crate) last_was_error: bool,
}

#[derive(Debug)]
struct StreamClient {
    state: ClientState,
    requests: RequestDecoder,
    received: Vec<u8>,
}

#[derive(Debug, Default)]
pub(super) struct StreamClients {
    open: BTreeMap<LinkId, StreamClient>,
}

impl StreamClients {
    /// Handles an event, and returns the client that can observe it.
    pub(super) fn deliver(&mut self, link: LinkId, event: StreamEvent) -> Option<ClientKey> {
        let client = self.open.get_mut(&link)?;
        match event {
            StreamEvent::Data(bytes) => client.received.extend(bytes),
            StreamEvent::Accepted | StreamEvent::Connected => client.state = ClientState::Open,
            StreamEvent::Refused | StreamEvent::TimedOut => client.state = ClientState::Failed,
            StreamEvent::Closed | StreamEvent::Reset => client.state = ClientState::Closed,
            // A client's send buffer has no limit.
            StreamEvent::Drained(_) => return None,
        }
        Some(ClientKey(link))
    }

    fn get(&mut self, client: &ClientId) -> &mut StreamClient {
        self.open.get_mut(&client.0).expect("a client is open until it is disconnected")
    }
}

impl LockstepCluster {
    /// Starts connecting to a node. A client `colocated_with` a node is subject to that node's partitions.
    ///
    /// Any address can be dialled, because it only exists on the simulated network.
    ///
    /// # Errors
    /// Fails if the address is not an IPv4 address.
    pub fn connect(
        &mut self,
        to: SocketAddr,
        colocated_with: Option<NodeNo>,
    ) -> Result<ClientId, LockstepError> {
        if to.is_ipv6() {
            return Err(LockstepError::InvalidAddress(to));
        }

        let from = colocated_with.map_or(Site::Clients, Site::Beside);
        let link = self.net.connect(self.now(), from, to);
        let client = StreamClient {
            state: ClientState::Connecting,
            requests: RequestDecoder::default(),
            received: Vec::new(),
        };
        self.clients.open.insert(link, client);
        Ok(ClientId(link))
    }

    #[must_use]
    pub fn client_state(&self, client: &ClientId) -> ClientState {
        self.clients.open[&client.0].state
    }

    /// Sends a command without waiting for the reply.
    ///
    /// # Errors
    /// Fails if the command is not allowed.
    pub fn send(&mut self, client: &ClientId, command: &Args) -> Result<(), LockstepError> {
        self.allowlist.check_command(command)?;
        self.credentials.record_command(command);
        let mut bytes = Vec::new();
        write_command(command, &mut bytes);
        self.net.send(self.now(), client.0, bytes);
        Ok(())
    }

    /// Writes bytes to the stream. Each command is held back until it is complete and is then
    /// encoded again, so the server cannot parse it differently than the allowlist did.
    ///
    /// # Errors
    /// Fails at the first command that is malformed or not allowed.
    pub fn write(&mut self, client: &ClientId, bytes: &[u8]) -> Result<(), LockstepError> {
        self.clients.get(client).requests.push(bytes);
        loop {
            match self.clients.get(client).requests.take() {
                Ok(Some(command)) => self.send(client, &command)?,
                Ok(None) => return Ok(()),
                Err(error) => return Err(LockstepError::InvalidCommand(error.to_string())),
            }
        }
    }

    /// Takes the bytes that have arrived so far.
    pub fn read(&mut self, client: &ClientId) -> Vec<u8> {
        let bytes = std::mem::take(&mut self.clients.get(client).received);
        self.net.consume(self.now(), client.0, bytes.len());
        bytes
    }

    /// Returns the writes of the node that the client is connected to.
    #[must_use]
    pub(crate) fn server_writes(&self, node: NodeNo, client: &ClientId) -> ServerWrites {
        let running = self.nodes[node.index()].running.as_ref();
        let server_end = client.0.other();
        running.and_then(|running| running.sockets.writes(server_end)).unwrap_or_default()
    }

    /// Returns the outcome of a TCP keepalive probe sent now.
    #[must_use]
    pub(crate) fn keepalive_probe(&self, client: &ClientId) -> ProbeOutcome {
        self.net.probe(self.now(), client.0)
    }

    pub fn disconnect(&mut self, client: ClientId) {
        if let Some(StreamClient { received, .. }) = self.clients.open.remove(&client.0) {
            self.net.close(self.now(), client.0, !received.is_empty());
        }
    }

    /// Sends one command on a new connection, and runs the cluster until the reply arrives.
    ///
    /// # Errors
    /// Fails if the command is not allowed, the connection ends, or the virtual timeout expires.
    pub fn call(
        &mut self,
        to: SocketAddr,
        command: &Args,
        timeout: Span,
    ) -> Result<Reply, LockstepError> {
        let client = self.connect(to, None)?;
        let reply =
            self.send(&client, command).and_then(|()| self.await_reply(&client, to, timeout));
        self.disconnect(client);
        reply
    }

    /// Runs the cluster until `client` has a complete reply, for at most `timeout` of virtual time.
    fn await_reply(
        &mut self,
        client: &ClientId,
        address: SocketAddr,
        timeout: Span,
    ) -> Result<Reply, LockstepError> {
        let deadline = self.now() + timeout;
        let mut decoder = ReplyDecoder::default();

        while self.step(deadline)?.is_some() {
            decoder.push(&self.read(client));
            if let Some(reply) = decoder.take().map_err(|_| LockstepError::InvalidReply(address))? {
                return Ok(reply);
            }
            if matches!(self.client_state(client), ClientState::Failed | ClientState::Closed) {
                return Err(LockstepError::Disconnected(address));
            }
        }
        Err(LockstepError::NoReply { address, waited: timeout })
    }
}
