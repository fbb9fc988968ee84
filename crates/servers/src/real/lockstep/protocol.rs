//! The records that the driver exchanges with the library. They must match `preload/preload.h`.
//!
//! A record has a kind, a socket ID and two arguments, in native byte order. The driver starts a
//! turn with a batch that ends in `Resume`, and the node ends it with a batch that ends in `Wait`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use rustix::io::Errno;

use crate::real::lockstep::dry_run::EventLoop;
use sim_engine::network::streams::KeepaliveSettings;
use sim_store::time::{Span, Time};

pub(super) const MAX_SOCKETS: u32 = 4096;
/// The size of a socket's receive buffer in the library, and the limit for a record's payload.
pub(super) const WINDOW: usize = 65536;
pub(super) const DRY_RUN_BYTES: usize = 512;
const HEADER: usize = 24;

/// A record from a node.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NodeRecord {
    /// Holds the real process ID of the server.
    Hello(u32),
    /// Ends the turn. The node's own clock has advanced to `busy_until`.
    Wait {
        deadline: Option<Time>,
        busy_until: Time,
    },
    Socket(u32, SocketCall),
    /// The server is syncing the file with this inode number, and ends its turn next.
    Sync(u64),
    Unsupported(String),
    /// Precedes `Wait`, once the server has entered its event loop.
    EventLoop(EventLoop),
    /// The only reply to `DryRun`. Holds `None` if the dry run failed.
    DryReplies(Option<Vec<u8>>),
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
    Ended {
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
    Debugger,
    /// Passes bytes to a copy of the server, between two turns.
    DryRun {
        socket: u32,
        bytes: &'a [u8],
    },
}

/// The bytes from a node are not a valid record.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Malformed;

impl DriverRecord<'_> {
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        let (kind, socket, a, b): (u32, u32, u64, u64) = match *self {
            DriverRecord::Start { pid, random, ip } => (32, pid, random, ip_bits(ip)),
            DriverRecord::Resume { now, wall_offset, is_peek } => {
                (33, is_peek.into(), now.0, wall_offset as u64)
            }
            DriverRecord::Signal(number) => (34, 0, number as u64, 0),
            DriverRecord::Accepted { socket, peer, listener } => {
                (35, socket, pack(peer), listener.into())
            }
            DriverRecord::Connected { socket, local } => (36, socket, pack(local), 0),
            DriverRecord::Data { socket, bytes } => (37, socket, bytes.len() as u64, 0),
            DriverRecord::Ended { socket, error } => {
                (38, socket, error.map_or(0, Errno::raw_os_error) as u64, 0)
            }
            DriverRecord::Drained { socket, count } => (39, socket, count as u64, 0),
            DriverRecord::SyncTime(span) => (40, 0, span.0, 0),
            DriverRecord::Debugger => (41, 0, 0, 0),
            DriverRecord::DryRun { socket, bytes } => (42, socket, bytes.len() as u64, 0),
        };
        out.extend_from_slice(&kind.to_ne_bytes());
        out.extend_from_slice(&socket.to_ne_bytes());
        out.extend_from_slice(&a.to_ne_bytes());
        out.extend_from_slice(&b.to_ne_bytes());
        if let DriverRecord::Data { bytes, .. } | DriverRecord::DryRun { bytes, .. } = self {
            out.extend_from_slice(bytes);
        }
    }
}

impl NodeRecord {
    /// Parses the first record and returns it with its length, or `None` if it is incomplete.
    pub(super) fn parse(bytes: &[u8]) -> Result<Option<(NodeRecord, usize)>, Malformed> {
        let Some((header, rest)) = bytes.split_at_checked(HEADER) else { return Ok(None) };
        let (halves, words) = (header.as_chunks().0, header.as_chunks().0);
        let (kind, socket) = (u32::from_ne_bytes(halves[0]), u32::from_ne_bytes(halves[1]));
        let (a, b) = (u64::from_ne_bytes(words[1]), u64::from_ne_bytes(words[2]));
        let length = if matches!(kind, 5 | 9 | 14) { a } else { 0 };
        if length > WINDOW as u64 || socket >= MAX_SOCKETS {
            return Err(Malformed);
        }
        let Some(payload) = rest.get(..length as usize) else { return Ok(None) };
        let call = |call| NodeRecord::Socket(socket, call);
        let request = match kind {
            1 => NodeRecord::Hello(a as u32),
            2 => NodeRecord::Wait {
                deadline: (a != u64::MAX).then_some(Time(a)),
                busy_until: Time(b),
            },
            3 => call(SocketCall::Listen(a as u16)),
            4 => call(SocketCall::Connect((Ipv4Addr::from((a >> 16) as u32), a as u16).into())),
            5 => call(SocketCall::Send(payload.to_vec())),
            6 => call(SocketCall::Consumed(a as usize)),
            7 => call(SocketCall::Shutdown),
            8 => call(SocketCall::Close),
            9 => NodeRecord::Unsupported(String::from_utf8_lossy(payload).into_owned()),
            10 => call(SocketCall::NoDelay),
            11 => call(SocketCall::Keepalive(KeepaliveSettings {
                idle: Span::secs(a >> 32),
                interval: Span::secs((a as u32).into()),
                probes: b as u32,
            })),
            12 => NodeRecord::Sync(a),
            13 => NodeRecord::EventLoop(EventLoop { is_waiting: a != 0, polls: b }),
            14 => NodeRecord::DryReplies((socket != 0).then(|| payload.to_vec())),
            _ => return Err(Malformed),
        };
        Ok(Some((request, HEADER + payload.len())))
    }
}

fn ip_bits(ip: IpAddr) -> u64 {
    match ip {
        IpAddr::V4(ip) => ip.to_bits().into(),
        IpAddr::V6(_) => unreachable!("`Cluster::new` rejects IPv6 addresses"),
    }
}

fn pack(address: SocketAddr) -> u64 {
    ip_bits(address.ip()) << 16 | u64::from(address.port())
}
