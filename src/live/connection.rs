//! Buffering and flow control for the connection of a real client.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::SocketAddr;
use std::time::Duration;

use socket2::SockRef;

use crate::live::blackhole;
use crate::live::stream::ClientStream;
use sim_core::resp3::Frame;
use sim_core::{Args, Reply};
use sim_engine::codec::{ProtocolError, RequestDecoder, write_frame, write_reply};

/// The server stops reading from a client that has more than this many bytes of unsent replies.
const OUTPUT_MAX: usize = 1 << 20;
/// The maximum number of bytes read from one client per turn of the event loop.
const BYTES_PER_READ_MAX: usize = 64 << 10;
/// The maximum size of a command. A client that exceeds it is disconnected.
const COMMAND_MAX: usize = 64 << 20;
/// The maximum number of commands parsed per turn, since each may produce a large reply.
const COMMANDS_PER_READ_MAX: usize = 256;

#[derive(Debug)]
pub(super) struct RealConnection {
    pub(super) stream: ClientStream,
    /// The address of the node, or `None` on the control port.
    pub(super) node: Option<SocketAddr>,
    requests: RequestDecoder,
    out: Vec<u8>,
    written: usize,
    /// The number of commands waiting for a reply.
    pub(super) pending: usize,
    /// Whether the client has closed its side of the connection.
    pub(super) has_ended: bool,
    /// Whether to close the connection once the output is flushed.
    pub(super) close_after_flush: bool,
    /// Whether the socket may still have data to read.
    pub(super) has_unread: bool,
    /// Whether the input buffer holds complete commands that have not been parsed yet.
    has_backlog: bool,
    /// Whether the poller reported a hang-up or an error.
    pub(super) has_hung_up: bool,
    /// Whether the connection is already queued for flushing.
    pub(super) is_flush_queued: bool,
    /// Whether the socket drops incoming segments.
    is_silent: bool,
    /// Whether to close the connection at once, with RST.
    is_aborted: bool,
}

impl RealConnection {
    pub(super) fn new(stream: ClientStream, node: Option<SocketAddr>) -> RealConnection {
        RealConnection {
            stream,
            node,
            requests: RequestDecoder::default(),
            out: Vec::new(),
            written: 0,
            pending: 0,
            has_ended: false,
            close_after_flush: false,
            has_unread: false,
            has_backlog: false,
            has_hung_up: false,
            is_flush_queued: false,
            is_silent: false,
            is_aborted: false,
        }
    }

    /// Starts or stops dropping the client's segments, if the system supports that.
    pub(super) fn set_silent(&mut self, is_silent: bool) {
        if self.is_silent != is_silent {
            self.is_silent = is_silent;
            let _ = blackhole::set(&self.stream.socket, is_silent);
        }
    }

    /// Makes the next flush close the connection with RST.
    pub(super) fn abort(&mut self) {
        // If this fails, the client gets a FIN instead.
        let _ = SockRef::from(&self.stream.socket).set_linger(Some(Duration::ZERO));
        self.is_aborted = true;
    }

    /// Parses available commands into `commands`, up to the limit for one turn of the event loop.
    /// Returns a protocol error if the remaining input is malformed.
    pub(super) fn read(
        &mut self,
        buffer: &mut [u8],
        commands: &mut Vec<Args>,
    ) -> Option<ProtocolError> {
        let is_drained = self.receive(buffer);
        self.has_unread = !is_drained;
        self.has_backlog = false;

        while commands.len() < COMMANDS_PER_READ_MAX && self.has_output_capacity() {
            match self.requests.take() {
                Ok(Some(command)) => commands.push(command),
                // The next command is incomplete. Wait for the rest, unless it is already too long.
                Ok(None) if self.requests.buffered_bytes() > COMMAND_MAX => {
                    return Some(ProtocolError::InvalidLength);
                }
                Ok(None) => return None,
                Err(error) => return Some(error),
            }
        }

        // A limit was reached, so the remaining input is parsed in a later turn.
        self.has_backlog = true;
        self.has_unread = true;
        None
    }

    /// Moves bytes from the socket to the request buffer. Returns true if the socket is drained.
    fn receive(&mut self, buffer: &mut [u8]) -> bool {
        // Leave the input in the socket while it cannot be processed.
        if self.has_backlog || self.close_after_flush || !self.has_output_capacity() {
            return false;
        }

        let mut received = 0;
        while received < BYTES_PER_READ_MAX {
            match self.stream.read(buffer) {
                Ok(0) => {
                    self.has_ended = true;
                    return true;
                }
                Ok(count) => {
                    received += count;
                    self.requests.push(&buffer[..count]);
                    // A short read means that the socket is drained. Only read again if the poller
                    // reported a hang-up, in order to see the EOF.
                    if count < buffer.len() && !self.has_hung_up {
                        return true;
                    }
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return true,
                Err(_) => {
                    self.has_ended = true;
                    self.close_after_flush = true;
                    return true;
                }
            }
        }
        false
    }

    /// Queues a reply or an out-of-band message for the client.
    pub(super) fn take_reply(&mut self, frame: Frame) {
        self.pending = self.pending.saturating_sub(frame.ends_command.into());
        write_frame(frame, &mut self.out);
    }

    /// Queues the RESP2 reply to a command.
    pub(super) fn take_resp2_reply(&mut self, reply: &Reply) {
        self.pending = self.pending.saturating_sub(1);
        write_reply(reply, &mut self.out);
    }

    /// Returns true if the output buffer is small enough to accept more commands.
    pub(super) fn has_output_capacity(&self) -> bool {
        self.out.len() - self.written <= OUTPUT_MAX
    }

    /// Flushes as much output as the socket accepts. Returns false if the connection should be
    /// closed.
    pub(super) fn write(&mut self) -> bool {
        if self.is_aborted {
            return false;
        }

        while self.written < self.out.len() {
            match self.stream.write(&self.out[self.written..]) {
                Ok(0) => return false,
                Ok(count) => self.written += count,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return true,
                Err(_) => return false,
            }
        }
        self.out.clear();
        self.written = 0;
        if let Err(error) = self.stream.flush() {
            return error.kind() == ErrorKind::WouldBlock;
        }

        // A client that has closed its side still gets the replies to its commands.
        let has_all_replies = self.pending == 0 && !self.has_backlog;
        if self.close_after_flush || (self.has_ended && has_all_replies) {
            self.stream.finish();
            return false;
        }
        true
    }
}
