//! Formats a cluster like CLUSTER NODES, with each master followed by its replicas.

use std::fmt;

use crate::listing::{ListedCluster, ListedNode, ListedRole, NodeFacts};

impl fmt::Display for ListedCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.nodes.iter().map(|node| endpoint(node).len()).max().unwrap_or(0);
        let masters = self.nodes.iter().filter(|node| node.master().is_none());
        for master in masters {
            write(master, width, f)?;
            for replica in self.nodes.iter().filter(|node| node.master() == Some(master.id)) {
                write(replica, width, f)?;
            }
        }
        match self.current_epoch {
            Some(epoch) => writeln!(f, "vars currentEpoch {epoch} lastVoteEpoch 0"),
            None => Ok(()),
        }
    }
}

fn endpoint(node: &ListedNode) -> String {
    let NodeFacts { pod, worker, zone, .. } = &node.facts;
    let name = node.host_name.as_deref().unwrap_or_default();
    let mut text = format!("{}:{},{name}", node.address.ip(), node.address.port());
    for (field, value) in [("pod", pod), ("worker", worker), ("availability-zone", zone)] {
        if let Some(value) = value {
            text.push_str(&format!(",{field}={value}"));
        }
    }
    text.trim_end_matches(',').to_owned()
}

/// Writes a line of CLUSTER NODES, with the endpoint padded to `width`.
fn write(node: &ListedNode, width: usize, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let role = if node.master().is_some() { "slave" } else { "master" };
    write!(f, "{} {:width$} {role}", node.id, endpoint(node))?;
    if !node.is_up {
        f.write_str(",fail")?;
    }
    if node.nofailover {
        f.write_str(",nofailover")?;
    }

    match node.master() {
        Some(master) => write!(f, " {master}")?,
        None => f.write_str(" -")?,
    }
    // The zeros are the ping-sent and pong-received times.
    let link = if node.is_up { "connected" } else { "disconnected" };
    write!(f, " 0 0 {} {link}", node.config_epoch)?;

    if let ListedRole::Master(slots) = &node.role {
        for (first, last) in slots.runs() {
            write!(f, " {first}")?;
            if last != first {
                write!(f, "-{last}")?;
            }
        }
    }
    f.write_str("\n")
}
