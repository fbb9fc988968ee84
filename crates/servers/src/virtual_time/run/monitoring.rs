//! Passes the driver's evidence to the [`ProtocolMonitor`].

use crate::process::lockstep::{LoggedLine, TappedEvent, TappedEventKind};
use crate::virtual_time::events::protocol::ProtocolMonitor;
use crate::virtual_time::run::nodes::RealNodes;
use crate::virtual_time::servers::nearest_model;
use crate::virtual_time::view::NodeSource as _;
use sim_core::Version;
use sim_engine::{Fault, NodeNo, ProcessStatus};

impl RealNodes {
    /// Returns the monitor, for evidence from the current time.
    pub(super) fn monitor(&mut self) -> &mut ProtocolMonitor {
        let now = self.now();
        self.protocol.at(now)
    }

    /// Starts to collect evidence. The warm-up is not part of the scenario, and is left out.
    pub(super) fn start_monitoring(&mut self) {
        if !self.needs_evidence {
            return;
        }
        self.cluster().start_tapping();
        self.is_monitored = true;
        for node in self.all() {
            if self.status(node) != ProcessStatus::Down {
                let version = self.modelled_version(node);
                self.monitor().on_warmed_up(node, version);
            }
        }
    }

    pub(super) fn monitor_fault(&mut self, fault: &Fault) {
        if !self.is_monitored {
            return;
        }
        self.monitor().on_fault(fault);
        if let Fault::Start(node) = *fault {
            let version = self.modelled_version(node);
            let nodes_conf = self.with_cluster(|cluster| cluster.read_file(node, "nodes.conf"));
            self.monitor().on_process_started(node, version, nodes_conf.as_deref());
        }
    }

    /// Passes on the new packets and syncs, merged with the `lines` of the same turns.
    pub(super) fn monitor_turns(&mut self, lines: &[LoggedLine]) {
        let tapped = self.cluster().take_tapped_events();
        let monitor = self.monitor();

        let mut position = 0;
        for TappedEvent { node, log_position, kind } in tapped {
            for line in &lines[position..log_position] {
                monitor.on_log(line.node, &line.text);
            }
            position = log_position;

            match kind {
                TappedEventKind::Sent(bytes) => monitor.on_packet_sent(node, &bytes),
                TappedEventKind::Read(bytes) => monitor.on_packet_read(node, &bytes),
                TappedEventKind::Synced(bytes) => monitor.on_config_synced(node, &bytes),
                TappedEventKind::ProcessEnded => monitor.on_process_ended(node),
            }
        }
        for line in &lines[position..] {
            monitor.on_log(line.node, &line.text);
        }
    }

    fn modelled_version(&self, node: NodeNo) -> Version {
        let (_name, version) = self.with_cluster(|cluster| nearest_model(cluster.program(node)));
        version
    }
}
