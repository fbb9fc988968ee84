//! Accepts connections, reads their commands and writes their replies.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;

use mio::event::Event;
use mio::net::TcpStream;
use mio::{Interest, Token};

use crate::live::connection::RealConnection;
use crate::live::control;
use crate::live::server::requests::ControlRequest;
use crate::live::server::{CONTROL_TOKEN, ConnectionKind, LiveCluster, ServerError};
use crate::live::stream::ClientStream;
use sim_core::resp3::Frame;
use sim_core::{Args, Reply};
use sim_engine::{ClientAction, ClientEvent, ProcessStatus};

/// The server stops reading from a control connection that has this many unanswered requests.
const PIPELINE_MAX: usize = 1_024;

impl LiveCluster<'_> {
    pub(super) fn can_be_read(&self, token: Token) -> bool {
        self.connections.get(&token).is_some_and(|(end, connection)| {
            connection.has_output_capacity()
                && !self.is_handshake_stalled(connection)
                && (*end != ConnectionKind::Control || connection.pending < PIPELINE_MAX)
        })
    }

    /// Runs `action` on a connection, updates the count of pending replies and queues the connection
    /// for flushing.
    pub(super) fn with_connection(
        &mut self,
        token: Token,
        action: impl FnOnce(&mut RealConnection),
    ) {
        if let Some((end, connection)) = self.connections.get_mut(&token) {
            let before = connection.pending;
            action(connection);
            if *end != ConnectionKind::Control {
                self.pending_replies = self.pending_replies + connection.pending - before;
            }
            if !connection.is_flush_queued {
                connection.is_flush_queued = true;
                self.needs_flush.push(token);
            }
        }
    }

    /// Handles a readiness event of a listener, a real server's socket or a client connection.
    pub(super) fn handle(&mut self, event: &Event) -> Result<(), ServerError> {
        let token = event.token();
        let is_listener = !self.connections.contains_key(&token)
            && (token == CONTROL_TOKEN || self.listeners.get(token).is_some());
        if is_listener {
            return self.accept(token);
        }

        let registry = self.poll.registry();
        let is_real_server =
            self.peers.handle(token, &mut self.session, registry, &mut self.next_token)?;
        if is_real_server {
            return Ok(());
        }
        if event.is_read_closed() || event.is_error() {
            self.with_connection(token, |connection| connection.has_hung_up = true);
        }
        self.read(token);
        Ok(())
    }

    /// Accepts all pending connections on the control port or on a node's port.
    pub(super) fn accept(&mut self, token: Token) -> Result<(), ServerError> {
        loop {
            let (listener, node) = if token == CONTROL_TOKEN {
                (&self.control, None)
            } else if let Some((listener, node)) = self.listeners.get(token) {
                (listener, Some(node))
            } else {
                return Ok(());
            };

            match listener.accept() {
                Ok((socket, client)) => self.add_connection(socket, client.port(), node)?,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(_) => {
                    // Retry on the next event loop iteration. The usual cause is running out of
                    // file descriptors.
                    self.accept_retries.insert(token);
                    return Ok(());
                }
            }
        }
    }

    /// Registers a new connection to `node`, or to the control port if `node` is `None`.
    fn add_connection(
        &mut self,
        mut socket: TcpStream,
        client_port: u16,
        node: Option<SocketAddr>,
    ) -> io::Result<()> {
        // Ignore errors. Without TCP_NODELAY, replies are slower but still correct.
        let _ = socket.set_nodelay(true);
        let token = Token(self.next_token);
        self.next_token += 1;
        let interest = Interest::READABLE | Interest::WRITABLE;
        self.poll.registry().register(&mut socket, token, interest)?;

        let Some(node) = node else {
            let connection = RealConnection::new(ClientStream::plain(socket), None);
            self.connections.insert(token, (ConnectionKind::Control, connection));
            return Ok(());
        };

        // A listener on the wildcard address also gets the connections to its node's former
        // addresses. Simulate those as connections to the address that the client dialled.
        let address = match socket.local_addr() {
            Ok(dialled) if self.listeners.was_used(dialled) => dialled,
            _ => node,
        };
        let connection = RealConnection::new(self.node_stream(socket)?, Some(address));

        let client = self.session.new_client();
        self.clients.insert(client, token);
        self.session.apply_client_action(client, ClientAction::Connect(address, Some(client_port)));
        self.connections.insert(token, (ConnectionKind::Client(client), connection));
        Ok(())
    }

    /// Wraps a connection to a node in TLS, if that is enabled.
    fn node_stream(&mut self, socket: TcpStream) -> io::Result<ClientStream> {
        #[cfg(feature = "tls")]
        if let Some(authority) = &mut self.tls {
            let tls = authority
                .accept(&self.session, socket.local_addr().ok().map(|local| local.ip()))?;
            return Ok(ClientStream { socket, tls: Some(Box::new(tls)) });
        }
        Ok(ClientStream::plain(socket))
    }

    /// Returns true if the connection needs a TLS handshake and its node's process is not
    /// responding. The kernel completes only the TCP handshake for such a process.
    fn is_handshake_stalled(&self, connection: &RealConnection) -> bool {
        use ProcessStatus::{Blocked, Crashing, Paused};
        connection.stream.is_handshaking()
            && self.session.plan().roster.all().any(|node| {
                connection.node == Some(self.session.address(node))
                    && matches!(self.session.status(node), Paused | Blocked | Crashing)
            })
    }

    /// Reads the available commands from a connection, and submits them.
    fn read(&mut self, token: Token) {
        let Some(&(kind, _)) = self.connections.get(&token) else { return };
        if !self.can_be_read(token) {
            self.unread.insert(token);
            // The socket may have become writable. Any access queues the connection for flushing.
            self.with_connection(token, |_| {});
            return;
        }

        // The reusable buffers are moved out of `self` while it is borrowed.
        let mut commands = std::mem::take(&mut self.commands);
        let mut buffer = std::mem::take(&mut self.buffer);
        let mut protocol_error = None;
        let mut has_unread = false;
        let mut has_ended = false;
        self.with_connection(token, |connection| {
            protocol_error = connection.read(&mut buffer, &mut commands);
            has_unread = connection.has_unread;
            has_ended = connection.has_ended;
        });
        self.buffer = buffer;

        if has_ended && kind != ConnectionKind::Control {
            self.hung_up.insert(token);
        }
        if has_unread {
            self.unread.insert(token);
        } else {
            self.unread.remove(&token);
        }

        if let ConnectionKind::Client(client) = kind {
            self.session.prefetch(client, &commands);
        }
        self.submit_commands(token, kind, commands.drain(..));
        self.commands = commands;

        if let Some(error) = protocol_error {
            self.close_with_error(token, kind, Reply::err(error.to_string()));
        }
    }

    fn close_with_error(&mut self, token: Token, kind: ConnectionKind, reply: Reply) {
        // Replies to earlier commands must be written first.
        if kind == ConnectionKind::Control {
            self.queue.push(token, self.launched_at.elapsed(), ControlRequest::Malformed(reply));
        } else {
            self.run_ahead_for_replies();
            self.reply(token, reply);
            self.close_after_output(token);
        }
    }

    /// Sends a client's commands to its node, or queues those of a control connection.
    fn submit_commands(
        &mut self,
        token: Token,
        kind: ConnectionKind,
        commands: impl Iterator<Item = Args>,
    ) {
        for command in commands.map(Arc::new) {
            // As Redis does, guard against requests that a web page makes a browser send.
            if is_http_request(&command) {
                return self.close_after_output(token);
            }
            self.with_connection(token, |connection| connection.pending += 1);

            let ConnectionKind::Client(client) = kind else {
                let request = match control::parse(&command) {
                    Ok(command) => ControlRequest::Command(command),
                    Err(message) => ControlRequest::Invalid(Reply::Error(message)),
                };
                self.queue.push(token, self.launched_at.elapsed(), request);
                continue;
            };

            match self.peers.rejection_message(&self.session, &command) {
                Some(reason) => {
                    // Replies to earlier commands must be written first.
                    self.run_ahead_for_replies();
                    self.reply(token, Reply::err(reason));
                }
                None => self.session.apply_client_action(client, ClientAction::Send(command)),
            }
        }
    }

    /// Resumes reading from connections that reached their per-turn limit.
    pub(super) fn resume_reads(&mut self) {
        for token in std::mem::take(&mut self.unread) {
            if self.can_be_read(token) {
                self.read(token);
            } else if self.connections.contains_key(&token) {
                self.unread.insert(token);
            }
        }
    }

    pub(super) fn close_after_output(&mut self, token: Token) {
        self.with_connection(token, |connection| connection.close_after_flush = true);
    }

    pub(super) fn reply(&mut self, token: Token, reply: impl Into<Frame>) {
        self.with_connection(token, |connection| connection.take_reply(reply.into()));
    }

    /// Forwards replies and disconnections from the session to the real clients.
    pub(super) fn deliver_client_events(&mut self) {
        while let Some((client, event)) = self.session.take_client_event() {
            let Some(&token) = self.clients.get(&client) else { continue };
            match event {
                ClientEvent::Connected => {}
                ClientEvent::Reply(reply) => {
                    self.with_connection(token, |connection| connection.take_resp2_reply(&reply));
                }
                ClientEvent::Frame(frame) => self.reply(token, *frame),
                ClientEvent::Refused | ClientEvent::Closed => {
                    self.clients.remove(&client);
                    self.with_connection(token, |connection| connection.pending = 0);
                    self.close_after_output(token);
                }
            }
        }
    }

    /// Flushes the connections that have changed, and closes those that have ended.
    pub(super) fn write_all(&mut self) -> Result<(), ServerError> {
        for token in std::mem::take(&mut self.needs_flush) {
            let Some((_, connection)) = self.connections.get_mut(&token) else { continue };
            connection.is_flush_queued = false;
            let is_open = connection.write();
            if !is_open {
                self.remove_connection(token)?;
            }
        }
        Ok(())
    }

    fn remove_connection(&mut self, token: Token) -> io::Result<()> {
        self.with_connection(token, |connection| connection.pending = 0);
        self.unread.remove(&token);
        let Some((kind, mut connection)) = self.connections.remove(&token) else { return Ok(()) };

        // The kernel must see the client's segments to complete the close.
        connection.set_silent(false);
        self.poll.registry().deregister(&mut connection.stream.socket)?;
        self.watches.retain(|watch| watch.connection != token);

        if let ConnectionKind::Client(client) = kind {
            let was_connected = self.clients.remove(&client).is_some();
            if was_connected {
                self.session.apply_client_action(client, ClientAction::Close);
            }
        }
        Ok(())
    }
}

/// Returns true if the command looks like an HTTP request. A web page can make a browser send HTTP
/// requests to any port, so we close such connections, as Redis does.
fn is_http_request(command: &Args) -> bool {
    command.first().is_some_and(|word| {
        word.eq_ignore_ascii_case(b"post") || word.eq_ignore_ascii_case(b"host:")
    })
}
