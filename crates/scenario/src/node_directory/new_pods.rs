//! Predicts the addresses of the pods that a script replaces.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use crate::node_directory::NodeDirectory;
use sim_engine::NodeNo;

/// The replacement pods that get a new address.
#[derive(Debug, Clone, Default)]
pub(crate) struct NewPods {
    /// The address before that of the first new pod.
    network: u32,
    count: usize,
    /// The first replaced node with each port.
    by_port: BTreeMap<u16, NodeNo>,
}

impl NodeDirectory {
    /// Records that the pods of `nodes` are replaced, and get the unused addresses after `network`.
    pub(crate) fn set_new_pods(&mut self, network: Ipv4Addr, nodes: impl Iterator<Item = NodeNo>) {
        let mut pods = NewPods { network: network.to_bits(), ..NewPods::default() };
        for node in nodes {
            pods.count += 1;
            pods.by_port.entry(self.address(node).port()).or_insert(node);
        }
        self.new_pods = pods;
    }

    /// Returns true if a replacement pod gets this IP address, and one listens on this port.
    pub(crate) fn is_new_pod(&self, address: SocketAddr) -> bool {
        let NewPods { network, count, by_port } = &self.new_pods;
        let offset_of = |address: SocketAddr| match address.ip() {
            IpAddr::V4(ip) => Some(ip.to_bits().wrapping_sub(*network) as usize),
            IpAddr::V6(_) => None,
        };
        let Some(offset) = offset_of(address) else { return false };
        if offset == 0 || !by_port.contains_key(&address.port()) {
            return false;
        }

        let taken: BTreeSet<usize> = self.addresses().filter_map(offset_of).collect();
        let skipped = taken.range(1..offset).count();
        !taken.contains(&offset) && offset - skipped <= *count
    }

    /// Returns the hint for an unknown address, if it may be meant for a replacement pod.
    pub(crate) fn new_pod_hint(&self, address: SocketAddr) -> Option<String> {
        let port = address.port();
        let pod = self.pod(*self.new_pods.by_port.get(&port)?);
        let (name, lacking) = match pod {
            Some(name) => (name, ""),
            None => ("NAME", ", and set `names` in `[cluster]`"),
        };
        Some(format!(
            "a replaced pod gets a new address, so write the pod's name, as in \
             `{name}:{port}`{lacking}\nif this is a further node, add it to `addresses` in `[cluster]`"
        ))
    }
}
