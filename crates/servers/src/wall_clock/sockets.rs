//! Client connections to the real servers.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::process::POLL_INTERVAL;
use crate::process::allowlist::{Allowlist, NotAllowed};
use crate::process::checked::{CheckedClientError, CheckedConnection};
use crate::wall_clock::addresses::AddressMap;
use sim_core::{Args, EventId, Time, args};
use sim_engine::{
    ClientEvent, ClientNo, ClientNotification, NodeNo, Site, Transport, WorkloadClient,
};

/// The addresses that the user of the sockets works with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AddressMode {
    /// Those of the scenario, which are translated to and from the real ones.
    Scenario,
    Real,
}

/// A [`Transport`] over TCP. Its clock measures the wall-clock time since the start of the script.
#[derive(Debug)]
pub(crate) struct Sockets {
    started_at: Instant,
    addresses: AddressMap,
    allowlist: Allowlist,
    /// Whether addresses are translated in connections, commands and replies. Workloads turn this
    /// off, because a counter value can look like a port.
    translates_addresses: bool,
    sockets: BTreeMap<ClientNo, Socket>,
    opened_count: u32,
    /// The most recent input that the allow-list rejected.
    pub(crate) last_rejection: Option<NotAllowed>,
}

#[derive(Debug)]
struct Socket {
    connection: Option<CheckedConnection>,
    owner: Option<WorkloadClient>,
    events: VecDeque<ClientEvent>,
}

impl Sockets {
    pub(crate) fn new(
        started_at: Instant,
        addresses: AddressMap,
        allowlist: Allowlist,
        mode: AddressMode,
    ) -> Sockets {
        let sockets = BTreeMap::new();
        let translates_addresses = mode == AddressMode::Scenario;
        Sockets {
            started_at,
            addresses,
            allowlist,
            translates_addresses,
            sockets,
            opened_count: 0,
            last_rejection: None,
        }
    }

    /// Waits until a socket is ready or `time` is reached, then performs any pending I/O. The wait
    /// never exceeds [`POLL_INTERVAL`].
    pub(crate) fn poll(&mut self, time: Time) {
        let timeout = Duration::from_micros(time.0.saturating_sub(self.now().0)).min(POLL_INTERVAL);
        let open = self.sockets.values().filter_map(|socket| socket.connection.as_ref());
        CheckedConnection::wait_for_any(open, timeout);

        self.sockets.retain(|_, socket| socket.connection.is_some() || !socket.events.is_empty());
        for Socket { connection, events, .. } in self.sockets.values_mut() {
            let Some(open) = connection else { continue };
            let outcome = open.exchange(|reply| {
                let reply = if self.translates_addresses {
                    self.addresses.reply_to_scenario(reply)
                } else {
                    reply
                };
                events.push_back(ClientEvent::Reply(reply));
            });
            if outcome.is_err() {
                *connection = None;
                events.push_back(ClientEvent::Closed);
            }
        }
    }

    /// Drains the events of all connections that belong to a workload.
    pub(crate) fn take_events(&mut self) -> Vec<(WorkloadClient, ClientNotification)> {
        let mut all = Vec::new();
        for (&client, socket) in &mut self.sockets {
            let Some(owner) = socket.owner else { continue };
            for event in socket.events.drain(..) {
                all.push((owner, ClientNotification { client, event, cause: EventId::EXTERNAL }));
            }
        }
        all
    }

    fn open(&mut self, to: SocketAddr, owner: Option<WorkloadClient>) -> ClientNo {
        let connection = self.try_connect(to);
        let event =
            if connection.is_some() { ClientEvent::Connected } else { ClientEvent::Refused };

        self.opened_count += 1;
        let client = ClientNo(self.opened_count);
        self.sockets.insert(client, Socket { connection, owner, events: [event].into() });
        client
    }

    fn try_connect(&mut self, to: SocketAddr) -> Option<CheckedConnection> {
        let address = if self.translates_addresses { self.addresses.to_real(to)? } else { to };
        match CheckedConnection::connect(&self.allowlist, address) {
            Ok(connection) => Some(connection),
            Err(CheckedClientError::NotAllowed(refusal)) => {
                self.last_rejection = Some(refusal);
                None
            }
            Err(CheckedClientError::Io(_)) => None,
        }
    }
}

impl Transport for Sockets {
    fn now(&self) -> Time {
        Time(u64::try_from(self.started_at.elapsed().as_micros()).unwrap_or(u64::MAX))
    }

    fn address(&self, node: NodeNo) -> SocketAddr {
        let directory =
            if self.translates_addresses { &self.addresses.scenario } else { &self.addresses.real };
        directory.address(node)
    }

    fn connect(&mut self, to: SocketAddr) -> ClientNo {
        self.open(to, None)
    }

    fn connect_for(&mut self, owner: WorkloadClient, _: Site, to: SocketAddr) -> ClientNo {
        self.open(to, Some(owner))
    }

    fn send(&mut self, client: ClientNo, mut command: Arc<Args>) {
        if self.translates_addresses {
            let words = command.iter().map(|word| String::from_utf8_lossy(word).into_owned());
            command = args(self.addresses.command_to_real(&words.collect::<Vec<_>>())).into();
        }

        let Some(socket) = self.sockets.get_mut(&client) else { return };
        let Some(connection) = &mut socket.connection else { return };
        if let Err(refusal) = connection.send(&command) {
            self.last_rejection = Some(refusal);
        }
    }

    fn take(&mut self, client: ClientNo) -> Option<ClientEvent> {
        self.sockets.get_mut(&client)?.events.pop_front()
    }

    fn close(&mut self, client: ClientNo) {
        self.sockets.remove(&client);
    }
}
