//! The records that the driver exchanges with the library. They must match `preload/preload.h`.
//!
//! A record has a kind, a socket ID and two arguments, in native byte order. The driver starts a
//! turn with a batch that ends in `Resume`, and the node ends it with a batch that ends in `Wait`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use rustix::io::Errno;

use crate::process::lockstep::HostProblem;
use crate::process::lockstep::dry_run::EventLoop;
use sim_core::{Span, Time};
use sim_engine::KeepaliveSettings;

pub(super) const MAX_SOCKETS: u32 = 4096;
/// The size of a socket's receive buffer in the library, and the limit for a record's payload.
pub(super) const RECEIVE_WINDOW: usize = 65536;
pub(super) const DRY_RUN_BYTES: usize = 512;
const HEADER: usize = 24;
const MAX_ERRNO: u64 = 4095;
const NO_DEADLINE: u64 = u64::MAX;

/// The values of the library's `enum record_kind`.
mod kind {
    // From the node to the driver.
    pub(super) const HELLO: u32 = 1;
    pub(super) const WAIT: u32 = 2;
    pub(super) const LISTEN: u32 = 3;
    pub(super) const CONNECT: u32 = 4;
    pub(super) const SEND: u32 = 5;
    pub(super) const CONSUMED: u32 = 6;
    pub(super) const SHUTDOWN: u32 = 7;
    pub(super) const CLOSE: u32 = 8;
    pub(super) const UNSUPPORTED: u32 = 9;
    pub(super) const NO_DELAY: u32 = 10;
    pub(super) const KEEPALIVE: u32 = 11;
    pub(super) const SYNC: u32 = 12;
    pub(super) const EVENT_LOOP: u32 = 13;
    pub(super) const DRY_REPLIES: u32 = 14;
    pub(super) const SHORTAGE: u32 = 15;
    pub(super) const CLOCK_NAME: u32 = 16;
    pub(super) const CORRUPTED: u32 = 17;

    // From the driver to the node.
    pub(super) const START: u32 = 32;
    pub(super) const RESUME: u32 = 33;
    pub(super) const SIGNAL: u32 = 34;
    pub(super) const ACCEPTED: u32 = 35;
    pub(super) const CONNECTED: u32 = 36;
    pub(super) const DATA: u32 = 37;
    pub(super) const ENDED: u32 = 38;
    pub(super) const DRAINED: u32 = 39;
    pub(super) const SYNC_TIME: u32 = 40;
    pub(super) const DEBUGGER: u32 = 41;
    pub(super) const DRY_RUN: u32 = 42;
    pub(super) const QUIT: u32 = 43;
}

/// The library's `struct record`. The meaning of the arguments `a` and `b` depends on the kind.
struct RecordHeader {
    kind: u32,
    socket: u32,
    arg_a: u64,
    arg_b: u64,
}

impl RecordHeader {
    fn parse(bytes: &[u8; HEADER]) -> RecordHeader {
        let (half_words, _) = bytes.as_chunks::<4>();
        let (words, _) = bytes.as_chunks::<8>();
        RecordHeader {
            kind: u32::from_ne_bytes(half_words[0]),
            socket: u32::from_ne_bytes(half_words[1]),
            arg_a: u64::from_ne_bytes(words[1]),
            arg_b: u64::from_ne_bytes(words[2]),
        }
    }

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.kind.to_ne_bytes());
        out.extend_from_slice(&self.socket.to_ne_bytes());
        out.extend_from_slice(&self.arg_a.to_ne_bytes());
        out.extend_from_slice(&self.arg_b.to_ne_bytes());
    }

    /// Returns the number of bytes that follow the header of a record from a node.
    fn payload_length(&self) -> u64 {
        match self.kind {
            kind::SEND | kind::UNSUPPORTED | kind::DRY_REPLIES | kind::CLOCK_NAME => self.arg_a,
            _ => 0,
        }
    }
}

/// A record from a node.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NodeRecord {
    Hello {
        /// The real process ID of the server.
        pid: u32,
        has_coverage: bool,
    },
    /// Ends the turn. The node's own clock has advanced to `busy_until`.
    Wait {
        deadline: Option<Time>,
        busy_until: Time,
    },
    Socket(u32, SocketCall),
    /// The server is syncing the file with this inode number, and ends its turn next.
    Sync(u64),
    Unsupported(String),
    /// A call has failed for lack of a real resource. The server does not continue.
    ResourceExhausted(HostProblem),
    /// The server's name for its monotonic clock.
    ClockName(String),
    /// Precedes `Wait`, once the server has entered its event loop.
    EventLoop(EventLoop),
    /// The only reply to `DryRun`. Holds `None` if the dry run failed.
    DryRunReplies(Option<Vec<u8>>),
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum SocketCall {
    Listen(u16),
    Connect(SocketAddr),
    Send(Vec<u8>),
    /// The server has read this many bytes from the receive buffer.
    Consumed(usize),
    /// Ends the connection but keeps the socket ID in use.
    Shutdown,
    Close,
    NoDelay,
    Keepalive(KeepaliveSettings),
}

/// A record to a node.
#[derive(Debug)]
pub(super) enum DriverRecord<'a> {
    Start {
        pid: u32,
        random: u64,
        ip: IpAddr,
    },
    /// `wall_offset` is the node's Unix time at `Time::ZERO`, in microseconds.
    Resume {
        now: Time,
        wall_offset: i64,
        is_peek: bool,
    },
    Signal(i32),
    Accepted {
        socket: u32,
        peer: SocketAddr,
        listener: u32,
    },
    Connected {
        socket: u32,
        local: SocketAddr,
    },
    Data {
        socket: u32,
        bytes: &'a [u8],
    },
    ConnectionEnded {
        socket: u32,
        error: Option<Errno>,
    },
    /// The peer has read this many bytes.
    Drained {
        socket: u32,
        count: usize,
    },
    SyncTime(Span),
    /// Allows a debugger to attach.
    AllowDebugger,
    /// Makes the library write the coverage counters and exit, without resuming the server.
    Quit,
    /// Passes bytes to a copy of the server, between two turns.
    DryRun {
        socket: u32,
        bytes: &'a [u8],
    },
}

/// The bytes from a node are not a valid record.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct MalformedRecord;

impl DriverRecord<'_> {
    /// Appends the record to `out`: a header, and the payload if there is one.
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        self.header().write(out);
        if let DriverRecord::Data { bytes, .. } | DriverRecord::DryRun { bytes, .. } = self {
            out.extend_from_slice(bytes);
        }
    }

    /// Maps the record's fields to those of the library's `struct record`.
    fn header(&self) -> RecordHeader {
        let (kind, socket, arg_a, arg_b) = match *self {
            // These two records use the socket field for a third argument.
            DriverRecord::Start { pid, random, ip } => (kind::START, pid, random, ip_bits(ip)),
            DriverRecord::Resume { now, wall_offset, is_peek } => {
                (kind::RESUME, is_peek.into(), now.0, wall_offset as u64)
            }

            DriverRecord::Signal(number) => (kind::SIGNAL, 0, number as u64, 0),
            DriverRecord::SyncTime(span) => (kind::SYNC_TIME, 0, span.0, 0),
            DriverRecord::AllowDebugger => (kind::DEBUGGER, 0, 0, 0),
            DriverRecord::Quit => (kind::QUIT, 0, 0, 0),

            DriverRecord::Accepted { socket, peer, listener } => {
                (kind::ACCEPTED, socket, pack_address(peer), listener.into())
            }
            DriverRecord::Connected { socket, local } => {
                (kind::CONNECTED, socket, pack_address(local), 0)
            }
            DriverRecord::Data { socket, bytes } => (kind::DATA, socket, bytes.len() as u64, 0),
            DriverRecord::ConnectionEnded { socket, error } => {
                (kind::ENDED, socket, error.map_or(0, Errno::raw_os_error) as u64, 0)
            }
            DriverRecord::Drained { socket, count } => (kind::DRAINED, socket, count as u64, 0),
            DriverRecord::DryRun { socket, bytes } => {
                (kind::DRY_RUN, socket, bytes.len() as u64, 0)
            }
        };
        RecordHeader { kind, socket, arg_a, arg_b }
    }
}

impl NodeRecord {
    /// Parses the first record and returns it with its length, or `None` if it is incomplete.
    pub(super) fn parse(bytes: &[u8]) -> Result<Option<(NodeRecord, usize)>, MalformedRecord> {
        let Some((header, body)) = bytes.split_first_chunk() else { return Ok(None) };
        let header = RecordHeader::parse(header);

        let length = header.payload_length();
        if length > RECEIVE_WINDOW as u64 || header.socket >= MAX_SOCKETS {
            return Err(MalformedRecord);
        }
        let Some(payload) = body.get(..length as usize) else { return Ok(None) };

        let record = NodeRecord::decode(&header, payload)?;
        Ok(Some((record, HEADER + payload.len())))
    }

    /// Decodes a record of the preloaded library. The meaning of the header's arguments `a` and `b`
    /// depends on the record's kind.
    fn decode(header: &RecordHeader, payload: &[u8]) -> Result<NodeRecord, MalformedRecord> {
        Ok(match header.kind {
            kind::HELLO => {
                NodeRecord::Hello { pid: header.arg_a as u32, has_coverage: header.arg_b != 0 }
            }
            kind::WAIT => {
                let deadline =
                    if header.arg_a == NO_DEADLINE { None } else { Some(Time(header.arg_a)) };
                NodeRecord::Wait { deadline, busy_until: Time(header.arg_b) }
            }
            kind::UNSUPPORTED => {
                NodeRecord::Unsupported(String::from_utf8_lossy(payload).into_owned())
            }
            kind::SHORTAGE if (1..=MAX_ERRNO).contains(&header.arg_a) => {
                let errno = Errno::from_raw_os_error(header.arg_a as i32);
                NodeRecord::ResourceExhausted(
                    HostProblem::from_errno(errno).ok_or(MalformedRecord)?,
                )
            }
            kind::CLOCK_NAME => {
                NodeRecord::ClockName(String::from_utf8_lossy(payload).into_owned())
            }
            kind::CORRUPTED => return Err(MalformedRecord),
            kind::SYNC => NodeRecord::Sync(header.arg_a),
            kind::EVENT_LOOP => NodeRecord::EventLoop(EventLoop {
                is_waiting: header.arg_a != 0,
                polls: header.arg_b,
            }),
            // This record uses the socket field as a success flag.
            kind::DRY_REPLIES if header.socket == 0 => NodeRecord::DryRunReplies(None),
            kind::DRY_REPLIES => NodeRecord::DryRunReplies(Some(payload.to_vec())),
            _ => NodeRecord::Socket(header.socket, SocketCall::decode(header, payload)?),
        })
    }
}

impl SocketCall {
    fn decode(header: &RecordHeader, payload: &[u8]) -> Result<SocketCall, MalformedRecord> {
        Ok(match header.kind {
            kind::LISTEN => SocketCall::Listen(header.arg_a as u16),
            kind::CONNECT => SocketCall::Connect(unpack_address(header.arg_a)),
            kind::SEND => SocketCall::Send(payload.to_vec()),
            kind::CONSUMED => SocketCall::Consumed(header.arg_a as usize),
            kind::SHUTDOWN => SocketCall::Shutdown,
            kind::CLOSE => SocketCall::Close,
            kind::NO_DELAY => SocketCall::NoDelay,
            // The two durations are the halves of the first argument.
            kind::KEEPALIVE => SocketCall::Keepalive(KeepaliveSettings {
                idle: Span::secs(header.arg_a >> 32),
                interval: Span::secs((header.arg_a as u32).into()),
                probes: header.arg_b as u32,
            }),
            _ => return Err(MalformedRecord),
        })
    }
}

fn ip_bits(ip: IpAddr) -> u64 {
    match ip {
        IpAddr::V4(ip) => ip.to_bits().into(),
        IpAddr::V6(_) => unreachable!("`Cluster::new` rejects IPv6 addresses"),
    }
}

fn pack_address(address: SocketAddr) -> u64 {
    ip_bits(address.ip()) << 16 | u64::from(address.port())
}

fn unpack_address(bits: u64) -> SocketAddr {
    let ip = Ipv4Addr::from((bits >> 16) as u32);
    let port = bits as u16;
    SocketAddr::from((ip, port))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(kind: u32, socket: u32, arg_a: u64) -> Vec<u8> {
        let mut bytes = Vec::new();
        RecordHeader { kind, socket, arg_a, arg_b: 0 }.write(&mut bytes);
        bytes
    }

    #[test]
    fn a_record_is_only_parsed_once_it_is_complete() {
        let mut bytes = header(kind::SEND, 3, 4);
        bytes.extend(b"PING");
        for length in 0..bytes.len() {
            assert_eq!(NodeRecord::parse(&bytes[..length]), Ok(None));
        }

        let record = NodeRecord::Socket(3, SocketCall::Send(b"PING".to_vec()));
        assert_eq!(NodeRecord::parse(&bytes), Ok(Some((record, bytes.len()))));
    }

    #[test]
    fn invalid_headers_are_rejected() {
        for bytes in [
            header(kind::START, 0, 0),
            header(kind::CLOSE, MAX_SOCKETS, 0),
            header(kind::SEND, 0, RECEIVE_WINDOW as u64 + 1),
        ] {
            assert_eq!(NodeRecord::parse(&bytes), Err(MalformedRecord));
        }
    }

    #[test]
    fn an_address_is_packed_with_its_port_in_the_low_bits() {
        let address = SocketAddr::from(([10, 0, 0, 2], 0x1b58));
        assert_eq!(pack_address(address), 0x0a00_0002_1b58);
        assert_eq!(unpack_address(0x0a00_0002_1b58), address);
    }
}
