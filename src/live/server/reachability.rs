//! Applies the state of the simulated network to the real sockets.

use std::net::SocketAddr;
use std::time::Duration;

use crate::live::blackhole;
use crate::live::server::{ConnectionKind, LiveCluster, ServerError};
use sim_engine::{NodeNo, TcpReachability};
use sim_scenario::step::Step;

/// The interval between checks of all connections, for changes that do not show in a node's state.
const SWEEP_INTERVAL: Duration = Duration::from_millis(100);

const NO_DROP_SUPPORT_NOTE: &str = "on this system, open connections to an unreachable node are still \
    acknowledged, so TCP keep-alive and TCP_USER_TIMEOUT do not fire";

impl LiveCluster<'_> {
    /// Updates the real ports and connections to match the virtual nodes.
    pub(super) fn set_ports(&mut self) -> Result<(), ServerError> {
        let session = &self.session;
        let registry = self.poll.registry();
        self.peers.set_ports(session, registry)?;
        let has_changed = self.listeners.update(session, registry, &mut self.next_token)?;
        let now = self.launched_at.elapsed();
        if has_changed || now >= self.next_sweep {
            self.next_sweep = now + SWEEP_INTERVAL;
            self.sweep_connections();
            self.note_missing_drop_support();
        }
        Ok(())
    }

    /// Silences the connections that are cut, and resets those that the node has forgotten.
    fn sweep_connections(&mut self) {
        let mut forgotten = Vec::new();
        for (&token, (kind, connection)) in self.connections.iter_mut() {
            let ConnectionKind::Client(client) = *kind else { continue };
            match self.session.tcp_reach(client) {
                None | Some(TcpReachability::Acknowledged) => connection.set_silent(false),
                // A silent socket also drops the data. When only replies are cut, the node must
                // still execute the first commands.
                Some(TcpReachability::OneWay) => connection.set_silent(connection.pending > 0),
                Some(TcpReachability::Dropped) => connection.set_silent(true),
                // A real machine sends RST only in response to a segment. An open socket would
                // acknowledge keep-alive probes, and it cannot be closed without sending anything.
                Some(TcpReachability::Reset) => forgotten.push(token),
            }
        }
        for token in forgotten {
            self.with_connection(token, |connection| connection.abort());
        }
    }

    fn note_missing_drop_support(&mut self) {
        let mut nodes = self.session.plan().roster.all();
        if self.has_checked_drop_support || nodes.all(|node| self.session.is_reachable(node)) {
            return;
        }
        self.has_checked_drop_support = true;
        if let Some(report) = self.on_note
            && !blackhole::is_available()
        {
            report(NO_DROP_SUPPORT_NOTE);
        }
    }

    /// Checks that every address that a step would give to a node can be served.
    pub(super) fn check_addresses(&self, step: &Step) -> Result<(), String> {
        let plan = self.session.plan();
        for (node, to) in step.moves() {
            self.check_move(node, to).map_err(|reason| {
                format!("cannot serve node {} at {to}: {reason}", plan.name(node))
            })?;
        }

        let Step::Pods(pods) = step else { return Ok(()) };
        if pods.options.keeps_address {
            return Ok(());
        }

        // The exact address is chosen when the pod starts, so try the first one in the range.
        let ip = std::net::Ipv4Addr::from_bits(plan.header.pod_network.to_bits().wrapping_add(1));
        for &node in &pods.nodes {
            let to = SocketAddr::from((ip, self.session.address(node).port()));
            self.check_move(node, to).map_err(|reason| {
                format!("cannot serve a new pod at {to}: {reason} (add `same address` to the step)")
            })?;
        }
        Ok(())
    }

    fn check_move(&self, node: NodeNo, to: SocketAddr) -> Result<(), String> {
        if !self.peers.is_empty() {
            return Err("nodes cannot move in a cluster with real servers".to_owned());
        }
        self.listeners.check_move(&self.session, node, to)
    }
}
