//! Runs the clients of a workload against real servers.
//!
//! The client logic is shared with the simulator. Each workload runs on its own thread, so that a
//! slow script step does not look like an outage.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::process::allowlist::Allowlist;
use crate::process::audit::read_count;
use crate::process::checked::CheckedClient;
use crate::wall_clock::cluster::RealCluster;
use crate::wall_clock::poller::lock;
use crate::wall_clock::sockets::Sockets;
use sim_core::{Args, Reply, Seed, Time};
use sim_engine::{
    Counter, NEVER, NodeNo, Transport, WorkloadDriver, WorkloadSummary, WriteCommand,
};

/// The timeout for reading a key during the audit.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(2);

/// A workload, and the thread that drives it.
pub(crate) struct RealWorkload {
    pub(crate) name: String,
    /// The client ports of the cluster's members.
    ports: Vec<u16>,
    workload: Arc<Mutex<WorkloadDriver>>,
    thread: Option<JoinHandle<()>>,
}

impl RealWorkload {
    /// Creates the scenario's workloads without starting them.
    pub(crate) fn create_all(cluster: &RealCluster<'_>, seed: Seed) -> Vec<RealWorkload> {
        let addresses: Vec<SocketAddr> = cluster.addresses.real.addresses().collect();
        let members: Vec<NodeNo> = cluster.plan.roster.members().collect();
        let workloads = (0..).zip(&cluster.plan.workloads).map(|(number, planned)| {
            let workload =
                WorkloadDriver::new(seed, number, planned.settings.clone(), &addresses, &members);
            RealWorkload {
                name: planned.settings.name.clone(),
                ports: members.iter().map(|&node| cluster.addresses.port(node)).collect(),
                workload: Arc::new(Mutex::new(workload)),
                thread: None,
            }
        });
        workloads.collect()
    }

    pub(crate) fn start(&mut self, mut sockets: Sockets) {
        if self.is_running() {
            return;
        }
        lock(&self.workload).start_at(sockets.now());

        // With a weak reference, the thread ends when the run drops the workload.
        let shared = Arc::downgrade(&self.workload);
        self.thread = Some(thread::spawn(move || {
            while let Some(workload) = shared.upgrade() {
                let Some(alarm) = drive(&mut lock(&workload), &mut sockets) else { break };
                sockets.poll(alarm);
            }
        }));
    }

    /// Stops sending new commands. The workload keeps running until the pending commands have
    /// finished.
    pub(crate) fn stop(&self) {
        lock(&self.workload).stop();
    }

    pub(crate) fn is_running(&self) -> bool {
        self.thread.as_ref().is_some_and(|thread| !thread.is_finished())
    }

    /// Reads the keys back on a separate thread, so that the script's timers keep firing.
    pub(crate) fn audit(&self, now: Time) -> JoinHandle<WorkloadSummary> {
        let workload = lock(&self.workload);
        let (mut summary, acks) = workload.unaudited_summary(now);
        let command = workload.settings().command;

        let mut reader = AuditReader {
            ports: self.ports.clone(),
            connections: BTreeMap::new(),
            timeout: AUDIT_TIMEOUT,
        };
        thread::spawn(move || {
            acks.audit(&mut summary, |key| reader.count(key, command));
            summary
        })
    }
}

/// Advances the clients. Returns the time of their next action, or `None` once they have stopped.
fn drive(workload: &mut WorkloadDriver, sockets: &mut Sockets) -> Option<Time> {
    for (client, event) in sockets.take_events() {
        workload.deliver(sockets, client, event);
    }
    workload.advance(sockets);
    if !workload.is_running() && workload.is_idle() {
        workload.close_with(sockets);
        return None;
    }
    Some(workload.next_deadline().unwrap_or(NEVER))
}

/// Returns true if a statistic can be computed for servers on the wall clock.
pub(crate) fn is_counter_supported(counter: Counter) -> bool {
    !matches!(
        counter,
        Counter::LostByFailover
            | Counter::LostByStaleMaster
            | Counter::LostUnexplained
            | Counter::Failovers
    )
}

/// Reads keys for the audit.
struct AuditReader {
    /// The ports of the nodes that have not failed a request so far.
    ports: Vec<u16>,
    connections: BTreeMap<u16, CheckedClient>,
    timeout: Duration,
}

impl AuditReader {
    /// Returns a key's counter value or list length, or `None` if no node can provide it.
    fn count(&mut self, key: &str, command: WriteCommand) -> Option<u32> {
        // Try every node, since a node that was removed or reset cannot redirect to the key's
        // owner.
        self.ports.clone().into_iter().find_map(|port| {
            let first = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
            read_count(first, command, key, |address, commands| self.call(address.port(), commands))
        })
    }

    /// Returns the last reply to `commands`. A node that fails is not tried again.
    fn call(&mut self, port: u16, commands: &[Args]) -> Option<Reply> {
        if !self.ports.contains(&port) {
            return None;
        }
        let reply = self.exchange(port, commands);
        if reply.is_none() {
            self.ports.retain(|other| *other != port);
        }
        reply
    }

    fn exchange(&mut self, port: u16, commands: &[Args]) -> Option<Reply> {
        let client = match self.connections.entry(port) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let allowlist = Allowlist::loopback(self.ports.iter().copied());
                let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
                entry.insert(CheckedClient::connect(&allowlist, address, self.timeout).ok()?)
            }
        };
        let mut last = None;
        for command in commands {
            last = Some(client.call(command).ok()?);
        }
        last
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write as _};
    use std::net::TcpListener;

    /// Starts a mock server that sends `reply` to its first client, and returns its port.
    fn mock_server(reply: &'static str) -> u16 {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        thread::spawn(move || {
            let (mut client, _) = listener.accept().unwrap();
            let read = client.read(&mut [0; 100]).unwrap();
            assert!(read > 0);
            client.write_all(reply.as_bytes()).unwrap();
        });
        port
    }

    #[test]
    fn audit_skips_a_node_without_slot_coverage() {
        let ports =
            vec![mock_server("-CLUSTERDOWN Hash slot not served\r\n"), mock_server("$1\r\n3\r\n")];
        let mut reader =
            AuditReader { ports, connections: BTreeMap::new(), timeout: Duration::from_secs(120) };
        assert_eq!(reader.count("key", WriteCommand::Incr), Some(3));
    }
}
