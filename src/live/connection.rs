//! A connection of a real client: bytes in, bytes out, and how many of them are taken.

use std::io::{ErrorKind, Read as _, Write as _};

use mio::net::TcpStream;

use sim_engine::codec::{ProtocolError, Requests, write_frame};
use sim_store::resp::Args;
use sim_store::resp3::Frame;

/// From a client that does not read its replies, nothing more is read when it has so much to read.
const OUTPUT_MAX: usize = 1 << 20;
/// So much is read from a client before others have their turn.
const INPUT_TURN: usize = 64 << 10;
/// No command has more bytes than this, or the client is cut off.
const COMMAND_MAX: usize = 64 << 20;
/// And so many commands are taken. Each may have a long reply.
const COMMANDS_TURN: usize = 256;

/// A connection.
#[derive(Debug)]
pub(super) struct RealConnection {
    pub(super) stream: TcpStream,
    requests: Requests,
    out: Vec<u8>,
    written: usize,
    /// The number of commands that await their reply.
    pub(super) pending: usize,
    /// The client has said all that it will say.
    pub(super) has_ended: bool,
    /// It is closed as soon as all is written.
    pub(super) closes: bool,
    /// There is more to read than was taken.
    pub(super) is_unread: bool,
    /// More commands have come than were taken.
    has_backlog: bool,
    /// The system has said that the client closes the connection, or that it is broken.
    pub(super) hangs_up: bool,
    /// It is known that there may be something to write.
    pub(super) is_touched: bool,
}

impl RealConnection {
    pub(super) fn new(stream: TcpStream) -> RealConnection {
        RealConnection {
            stream,
            requests: Requests::default(),
            out: Vec::new(),
            written: 0,
            pending: 0,
            has_ended: false,
            closes: false,
            is_unread: false,
            has_backlog: false,
            hangs_up: false,
            is_touched: false,
        }
    }

    /// Reads the commands that have come. Says why what follows them is none, if there is such a thing.
    pub(super) fn read(
        &mut self,
        buffer: &mut [u8],
        commands: &mut Vec<Args>,
    ) -> Option<ProtocolError> {
        let mut taken = 0;
        self.is_unread = true;
        while !self.has_backlog && taken < INPUT_TURN && self.has_room() && !self.closes {
            match self.stream.read(buffer) {
                Ok(0) => self.has_ended = true,
                Ok(count) => {
                    taken += count;
                    self.requests.push(&buffer[..count]);
                    // A read that does not fill the buffer has taken all that was there. Only an end would still show.
                    if count == buffer.len() || self.hangs_up {
                        continue;
                    }
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(_) => (self.has_ended, self.closes) = (true, true),
            }
            self.is_unread = false;
            break;
        }
        self.has_backlog = true;
        while commands.len() < COMMANDS_TURN && self.has_room() {
            match self.requests.take() {
                Ok(Some(command)) => commands.push(command),
                other => {
                    self.has_backlog = false;
                    let is_endless = self.requests.kept_bytes() > COMMAND_MAX;
                    return other.err().or(is_endless.then_some(ProtocolError::Length));
                }
            }
        }
        self.is_unread = true;
        None
    }

    /// Queues a reply or an out-of-band message for the client.
    pub(super) fn take_reply(&mut self, frame: Frame) {
        self.pending = self.pending.saturating_sub(frame.ends_command.into());
        write_frame(frame, &mut self.out);
    }

    /// Whether the client takes more output than it has, so that more can be read from it.
    pub(super) fn has_room(&self) -> bool {
        self.out.len() - self.written <= OUTPUT_MAX
    }

    /// Writes what the client takes. Says whether the connection is to be kept.
    pub(super) fn write(&mut self) -> bool {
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
        !(self.closes || self.has_ended && self.pending == 0 && !self.has_backlog)
    }
}
