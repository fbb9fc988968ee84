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
use sim_core::{Span, Time};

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
    /// Closes the stalled connections whose client no longer holds its socket open.
    pub(super) fn close_hung_up_clients(&mut self) {
        if self.hung_up.progress.is_empty() {
            return;
        }
        let stalled = self.find_stalled_clients();
        if stalled.is_empty() || self.launched_at.elapsed() < self.hung_up.next_lookup {
            return;
        }

        let open = open_sockets();
        self.hung_up.next_lookup = self.launched_at.elapsed() + LOOKUP_INTERVAL;
        for token in stalled {
            let is_open =
                self.client_and_node_port(token).is_some_and(|ports| open.contains(&ports));
            if !is_open {
                self.close_after_output(token);
            }
        }
    }

    /// Records the progress of the hung-up clients, and returns those without any for [`LINGER`].
    fn find_stalled_clients(&mut self) -> Vec<Token> {
        let now = self.session.now();
        let mut stalled = Vec::new();
        for (token, previous) in std::mem::take(&mut self.hung_up.progress) {
            let Some((_, connection)) = self.connections.get(&token) else { continue };
            let has_input = self.unread.contains(&token);
            let last_change = match previous {
                Some((pending, since)) if pending == connection.pending && !has_input => since,
                _ => now,
            };

            self.hung_up.progress.insert(token, Some((connection.pending, last_change)));
            if now.since(last_change) >= LINGER {
                stalled.push(token);
            }
        }
        stalled
    }

    fn client_and_node_port(&self, token: Token) -> Option<(u16, u16)> {
        let (_, connection) = self.connections.get(&token)?;
        let socket = &connection.stream.socket;
        Some((socket.peer_addr().ok()?.port(), socket.local_addr().ok()?.port()))
    }
}

/// Returns the local and remote port of each TCP socket that a process holds open. The set is empty
/// if Linux's `/proc` is not available.
fn open_sockets() -> BTreeSet<(u16, u16)> {
    let mut sockets = BTreeSet::new();
    for path in ["/proc/net/tcp", "/proc/net/tcp6"] {
        for row in fs::read_to_string(path).unwrap_or_default().lines() {
            let cells: Vec<&str> = row.split_whitespace().collect();
            let [_, local, remote, _, _, _, _, _, _, inode, ..] = cells[..] else { continue };
            // A socket that has been closed has no inode.
            if inode != "0" {
                sockets.extend(hex_port(local).zip(hex_port(remote)));
            }
        }
    }
    sockets
}

fn hex_port(address: &str) -> Option<u16> {
    let (_, port) = address.rsplit_once(':')?;
    u16::from_str_radix(port, 16).ok()
}
