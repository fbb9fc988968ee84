//! Ends the connections of clients that have hung up while waiting for a reply.
//!
//! The node must learn of such a close. Otherwise a blocked command of a client that is gone would
//! consume data, and a late reply would count as an acknowledgement. However, a client that has only
//! shut down its sending side still reads replies, as ioredis does, and TCP does not show the
//! difference. A connection therefore stays open while replies keep coming, or while Linux lists the
//! client's socket as open.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::Duration;

use mio::Token;

use crate::live::server::LiveCluster;
use sim_store::time::{Span, Time};

/// How long a client that has hung up may go without a reply.
const LINGER: Span = Span::millis(20);
/// The minimum interval between two reads of the kernel's socket table, which take milliseconds.
const LOOKUP_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(super) struct HungUpClients {
    /// For each client, the number of pending replies and the time of its last change.
    progress: BTreeMap<Token, Option<(usize, Time)>>,
    /// The elapsed wall-clock time from which the socket table may be read again.
    next_lookup: Duration,
}

impl HungUpClients {
    pub(super) fn insert(&mut self, token: Token) {
        self.progress.entry(token).or_default();
    }
}

impl LiveCluster<'_> {
    pub(super) fn close_hung_up_clients(&mut self) {
        let mut stalled = Vec::new();
        for (token, progress) in std::mem::take(&mut self.hung_up.progress) {
            let Some((_, connection)) = self.connections.get(&token) else { continue };
            let (pending, now) = (connection.pending, self.session.now());
            let since = match progress {
                Some((before, since)) if before == pending && !self.unread.contains(&token) => {
                    since
                }
                _ => now,
            };
            self.hung_up.progress.insert(token, Some((pending, since)));
            if now.since(since) >= LINGER && self.launched.elapsed() >= self.hung_up.next_lookup {
                let socket = &connection.stream.socket;
                let addresses = socket.peer_addr().ok().zip(socket.local_addr().ok());
                stalled.push((token, addresses.map(|(client, node)| (client.port(), node.port()))));
            }
        }
        if stalled.is_empty() {
            return;
        }
        let open = open_sockets();
        self.hung_up.next_lookup = self.launched.elapsed() + LOOKUP_INTERVAL;
        for (token, ports) in stalled {
            if !ports.is_some_and(|ports| open.contains(&ports)) {
                self.close_after_output(token);
            }
        }
    }
}

/// Returns the local and remote port of each TCP socket that a process holds open. The set is empty
/// if Linux's `/proc` is not available.
fn open_sockets() -> BTreeSet<(u16, u16)> {
    let port = |address: &str| u16::from_str_radix(address.rsplit_once(':')?.1, 16).ok();
    let ports = |row: &str| match row.split_whitespace().collect::<Vec<_>>()[..] {
        // A socket that has been closed has no inode.
        [_, local, remote, _, _, _, _, _, _, inode, ..] if inode != "0" => {
            port(local).zip(port(remote))
        }
        _ => None,
    };
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"]
        .map(|path| fs::read_to_string(path).unwrap_or_default());
    tables.iter().flat_map(|table| table.lines()).filter_map(ports).collect()
}
