//! Accepts connections, reads their commands and writes their replies.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use mio::event::Event;
use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Token};

use crate::live::connection::RealConnection;
use crate::live::control;
use crate::live::server::requests::ControlRequest;
use crate::live::server::{CONTROL, ConnectionKind, LiveCluster, ServerError};
use crate::live::stream::ClientStream;
use sim_engine::stage::external::ClientAction;
use sim_engine::world::{ClientEvent, ProcessStatus};
use sim_store::resp::{Args, Reply};
use sim_store::resp3::Frame;

/// The server stops reading from a control connection that has this many unanswered requests.
const PIPELINE_MAX: usize = 1_024;

impl LiveCluster<'_> {
    pub(super) fn can_be_read(&self, token: Token) -> bool {
        self.connections.get(&token).is_some_and(|(end, connection)| {
            connection.has_room()
                && !self.is_handshake_stalled(connection)
                && (*end != ConnectionKind::Control || connection.pending < PIPELINE_MAX)
        })
    }

    /// Runs `act` on a connection, updates the count of pending replies and queues the connection
    /// for flushing.
    pub(super) fn with(&mut self, token: Token, act: impl FnOnce(&mut RealConnection)) {
        if let Some((end, connection)) = self.connections.get_mut(&token) {
            let before = connection.pending;
            act(connection);
            if *end != ConnectionKind::Control {
                self.awaited = self.awaited + connection.pending - before;
            }
            if !std::mem::replace(&mut connection.is_touched, true) {
                self.touched.push(token);
            }
        }
    }

    pub(super) fn handle(&mut self, event: &Event) -> Result<(), ServerError> {
        let token = event.token();
        let is_listener = || token == CONTROL || self.listeners.get(token).is_some();
        if !self.connections.contains_key(&token) && is_listener() {
            return self.accept(token);
        }
        let (session, registry) = (&mut self.session, self.poll.registry());
        if self.peers.handle(token, session, registry, &mut self.next_token)? {
            return Ok(());
        }
        if event.is_read_closed() || event.is_error() {
            self.with(token, |connection| connection.has_hung_up = true);
        }
        self.read(token);
        Ok(())
    }

    pub(super) fn accept(&mut self, token: Token) -> Result<(), ServerError> {
        loop {
            let (listener, node) = match token {
                CONTROL => (Some(&self.control), None),
                _ => self.listeners.get(token).unzip(),
            };
            let (mut stream, from) = match listener.map(TcpListener::accept) {
                Some(Ok((stream, from))) => (stream, from.port()),
                Some(Err(error)) if error.kind() != ErrorKind::WouldBlock => {
                    // Retry on the next event loop iteration. The usual cause is running out of
                    // file descriptors.
                    self.unaccepted.insert(token);
                    return Ok(());
                }
                _ => return Ok(()),
            };
            // Ignore errors. Without TCP_NODELAY, replies are slower but still correct.
            let _ = stream.set_nodelay(true);
            let stream_token = Token(self.next_token);
            self.next_token += 1;
            let interest = Interest::READABLE | Interest::WRITABLE;
            self.poll.registry().register(&mut stream, stream_token, interest)?;
            // A listener on the wildcard address also gets the connections to addresses that its
            // node has left.
            let dialled = stream.local_addr().ok().filter(|it| self.listeners.was_used(*it));
            let node = node.map(|node| dialled.unwrap_or(node));
            let stream = match node {
                Some(_) => self.node_stream(stream)?,
                None => ClientStream::plain(stream),
            };
            let peer = match node {
                None => ConnectionKind::Control,
                Some(node) => {
                    let client = self.session.new_client();
                    self.clients.insert(client, stream_token);
                    self.session.act(client, ClientAction::Connect(node, Some(from)));
                    ConnectionKind::Client(client)
                }
            };
            self.connections.insert(stream_token, (peer, RealConnection::new(stream, node)));
        }
    }

    /// Wraps a connection to a node in TLS, if that is enabled.
    fn node_stream(&mut self, socket: TcpStream) -> io::Result<ClientStream> {
        #[cfg(feature = "tls")]
        if let Some(authority) = &mut self.tls {
            let tls =
                authority.accept(&self.session, socket.local_addr().ok().map(|it| it.ip()))?;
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

    fn read(&mut self, token: Token) {
        let Some((peer, _)) = self.connections.get(&token) else { return };
        if !self.can_be_read(token) {
            self.unread.insert(token);
            // Still flush, since the socket may have become writable.
            return self.with(token, |_| {});
        }
        let peer = *peer;
        let (mut commands, mut buffer) =
            (std::mem::take(&mut self.commands), std::mem::take(&mut self.buffer));
        let (mut error, mut is_unread, mut has_ended) = (None, false, false);
        self.with(token, |connection| {
            error = connection.read(&mut buffer, &mut commands);
            (is_unread, has_ended) = (connection.has_unread, connection.has_ended);
        });
        if has_ended && peer != ConnectionKind::Control {
            self.hung_up.insert(token);
        }
        if is_unread {
            self.unread.insert(token);
        } else {
            self.unread.remove(&token);
        }
        if let ConnectionKind::Client(client) = peer {
            self.session.prefetch(client, &commands);
        }
        self.take_commands(token, peer, commands.drain(..));
        (self.commands, self.buffer) = (commands, buffer);
        let Some(reply) = error.map(|error| Reply::err(error.to_string())) else { return };
        // Replies to earlier commands must be written first.
        if peer == ConnectionKind::Control {
            self.queue.push(token, self.launched.elapsed(), ControlRequest::Malformed(reply));
        } else {
            self.run_ahead_for_replies();
            self.reply(token, reply);
            self.close_after_output(token);
        }
    }

    fn take_commands(
        &mut self,
        token: Token,
        peer: ConnectionKind,
        commands: impl Iterator<Item = Args>,
    ) {
        for command in commands.map(Arc::new) {
            if is_http_request(&command) {
                return self.close_after_output(token);
            }
            self.with(token, |connection| connection.pending += 1);
            let ConnectionKind::Client(client) = peer else {
                let request = match control::parse(&command) {
                    Ok(command) => ControlRequest::Command(command),
                    Err(message) => ControlRequest::Invalid(Reply::Error(message)),
                };
                self.queue.push(token, self.launched.elapsed(), request);
                continue;
            };
            match self.peers.refusal(&self.session, &command) {
                Some(why) => {
                    // Replies to earlier commands must be written first.
                    self.run_ahead_for_replies();
                    self.reply(token, Reply::err(why));
                }
                None => self.session.act(client, ClientAction::Send(command)),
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
        self.with(token, |connection| connection.close_after_flush = true);
    }

    pub(super) fn reply(&mut self, token: Token, reply: impl Into<Frame>) {
        self.with(token, |connection| connection.take_reply(reply.into()));
    }

    /// Forwards replies and disconnections from the session to the real clients.
    pub(super) fn deliver_client_events(&mut self) {
        while let Some((client, event)) = self.session.take_client_event() {
            let Some(&token) = self.clients.get(&client) else { continue };
            match event {
                ClientEvent::Connected => {}
                ClientEvent::Reply(reply) => {
                    self.with(token, |connection| connection.take_resp2_reply(&reply));
                }
                ClientEvent::Frame(frame) => self.reply(token, *frame),
                ClientEvent::Refused | ClientEvent::Closed => {
                    self.clients.remove(&client);
                    self.with(token, |connection| connection.pending = 0);
                    self.close_after_output(token);
                }
            }
        }
    }

    pub(super) fn write_all(&mut self) -> Result<(), ServerError> {
        for token in std::mem::take(&mut self.touched) {
            let Some((_, connection)) = self.connections.get_mut(&token) else { continue };
            connection.is_touched = false;
            if connection.write() {
                continue;
            }
            self.with(token, |connection| connection.pending = 0);
            self.unread.remove(&token);
            let Some((peer, mut connection)) = self.connections.remove(&token) else { continue };
            // The kernel must see the client's segments to complete the close.
            connection.set_silent(false);
            self.poll.registry().deregister(&mut connection.stream.socket)?;
            self.watches.retain(|watch| watch.connection != token);
            if let ConnectionKind::Client(client) = peer
                && self.clients.remove(&client).is_some()
            {
                self.session.act(client, ClientAction::Close);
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
