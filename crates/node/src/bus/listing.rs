//! A snapshot of the node table that is formatted lazily as `CLUSTER NODES` output or `nodes.conf`
//! (§10.2).
//!
//! A node saves `nodes.conf` far more often than the file is read, so a save only takes a snapshot.
//! Snapshots share most of their state copy-on-write.

use std::collections::BTreeSet;
use std::fmt::{self, Write};
use std::net::IpAddr;
use std::sync::Arc;

use crate::bus::Bus;
use crate::bus::shards::ShardOrigin;
use crate::bus::slots::SlotMap;
use crate::table::{NodeEntry, PeerIx, TableSnapshot};
use crate::wire::flags::Flags;
use crate::wire::packet::Epoch;
use crate::wire::section::AnnouncedNames;
use sim_core::text::push_number;
use sim_core::{Ids, NodeId, Slot};

/// The number of bytes reserved for each `CLUSTER NODES` line. Most lines are shorter.
const LINE_BYTES: usize = 160;

/// A snapshot of the state that `CLUSTER NODES` shows.
#[derive(Debug)]
pub(crate) struct Listing {
    /// The nodes, in table order.
    nodes: Arc<[NodeEntry]>,
    table: TableSnapshot,
    slots: SlotMap,
    myself: PeerIx,
    /// Each node's shard, indexed by `PeerIx`. `None` if the output does not show shards.
    shards: Option<Arc<Vec<ShardOrigin>>>,
    /// Announced names indexed by `PeerIx`. Empty if no node has a name.
    names: Vec<Option<Arc<AnnouncedNames>>>,
}

/// Lookup tables built for formatting a listing.
struct ListingIndex {
    /// Indexed by `PeerIx`.
    ids: Vec<Option<NodeId>>,
    /// Slot ranges, sorted by owner.
    slot_ranges: Vec<(PeerIx, Slot, Slot)>,
}

impl ListingIndex {
    fn write_id(&self, out: &mut String, ix: PeerIx) -> fmt::Result {
        self.ids[ix.index()].map_or(Ok(()), |id| id.write_to(out))
    }

    fn slot_ranges_of(&self, ix: PeerIx) -> impl Iterator<Item = (Slot, Slot)> {
        let first = self.slot_ranges.partition_point(|&(owner, ..)| owner < ix);
        let owned = self.slot_ranges[first..].iter().take_while(move |&&(owner, ..)| owner == ix);
        owned.map(|&(_, first, last)| (first, last))
    }
}

impl Bus {
    /// Takes a snapshot of the current `CLUSTER NODES` state.
    pub(super) fn listing(&self, ids: &Ids) -> Listing {
        self.listing_of(self.table.snapshot(), ids)
    }

    /// Completes a current snapshot of the table.
    pub(super) fn listing_of(&self, table: TableSnapshot, ids: &Ids) -> Listing {
        let peers = (0..self.table.capacity()).map(PeerIx::nth);
        let names = if self.has_names() {
            peers.map(|ix| self.names_of(ix).cloned()).collect()
        } else {
            Vec::new()
        };

        Listing {
            nodes: self.table.node_entries(ids),
            table,
            slots: self.slots.clone(),
            myself: self.myself,
            shards: None,
            names,
        }
    }
}

impl Listing {
    /// Adds each node's shard ID to the listing.
    pub(super) fn with_shards(mut self, bus: &Bus, ids: &Ids) -> Listing {
        self.shards = Some(bus.shard_origins(ids));
        self
    }

    /// Writes one newline-terminated line per node.
    pub(super) fn write_to(&self, out: &mut String, skip_handshake: bool) -> fmt::Result {
        out.reserve(LINE_BYTES * (self.nodes.len() + 1));
        let index = self.index();
        for node in &*self.nodes {
            if !skip_handshake || !self.table.flags(node.ix).any(Flags::HANDSHAKE) {
                self.write_line(out, node, &index)?;
                out.write_char('\n')?;
            }
        }
        Ok(())
    }

    /// Writes the line of one node, without the newline.
    pub(super) fn write_line_of(&self, out: &mut String, ix: PeerIx) -> fmt::Result {
        let node = self.nodes.iter().find(|node| node.ix == ix);
        node.map_or(Ok(()), |node| self.write_line(out, node, &self.index()))
    }

    fn index(&self) -> ListingIndex {
        let mut ids = vec![None; self.table.capacity()];
        for node in &*self.nodes {
            ids[node.ix.index()] = Some(node.id);
        }
        let runs = self.slots.ranges().map(|(first, last, owner)| (owner, first, last));
        let mut slot_ranges: Vec<_> = runs.collect();
        slot_ranges.sort_unstable();
        ListingIndex { ids, slot_ranges }
    }

    /// Writes `<id> <address> <flags> <master> <ping> <pong> <epoch> <link state> <slots>`.
    fn write_line(&self, out: &mut String, node: &NodeEntry, index: &ListingIndex) -> fmt::Result {
        node.id.write_to(out)?;
        out.push(' ');
        self.write_address(out, node)?;

        let state = self.table.state(node.ix);
        out.push(' ');
        self.table.flags(node.ix).write_to(out)?;
        out.push(' ');
        match state.master {
            Some(master) => index.write_id(out, master)?,
            None => out.push('-'),
        }

        for time in [state.ping_sent, self.table.pong_received(node.ix)] {
            out.push(' ');
            push_number(out, time.0);
        }
        out.push(' ');
        push_number(out, self.displayed_epoch(node.ix).0);
        let is_connected = self.table.has_link(node.ix) || node.ix == self.myself;
        out.push_str(if is_connected { " connected" } else { " disconnected" });

        for (first, last) in index.slot_ranges_of(node.ix) {
            out.push(' ');
            push_number(out, first.number());
            if last != first {
                out.push('-');
                push_number(out, last.number());
            }
        }
        if node.ix == self.myself {
            self.write_open_slots(out, index)?;
        }
        Ok(())
    }

    /// Writes `<ip>:<port>@<bus port>`, followed by any hostname and auxiliary fields.
    fn write_address(&self, out: &mut String, node: &NodeEntry) -> fmt::Result {
        if let Some(ip) = node.at.ip {
            write_ip(out, ip)?;
        }
        out.push(':');
        push_number(out, node.at.port);
        out.push('@');
        push_number(out, node.at.cport);

        let names = self.names.get(node.ix.index()).and_then(Option::as_ref);
        let hostname = names.map_or("", |names| &names.host);
        let nodename = names.map_or("", |names| &names.human_nodename);

        // If auxiliary fields follow, the hostname keeps its position even when it is empty.
        if let Some(shards) = &self.shards {
            write!(out, ",{hostname}")?;
            if let Some(priority @ 1..) = names.map(|names| names.replica_priority) {
                write!(out, ",replica-priority={priority}")?;
            }
            if let Some(names) = names
                && !names.zone.is_empty()
            {
                write!(out, ",availability-zone={}", names.zone)?;
            }
            if let Some(secret) = names.and_then(|names| names.secret_as_client_ip) {
                write!(out, ",client-ipv4={secret}")?;
            }
            out.push_str(",tls-port=0");
            if !nodename.is_empty() {
                write!(out, ",nodename={nodename}")?;
            }
            out.push_str(",shard-id=");
            shards[node.ix.index()].shard_id(node.id).id().write_to(out)?;
        } else if !hostname.is_empty() {
            write!(out, ",{hostname}")?;
        }
        Ok(())
    }

    /// Returns the config epoch to display. For a replica, this is its master's epoch (§10.2).
    fn displayed_epoch(&self, ix: PeerIx) -> Epoch {
        let state = self.table.state(ix);
        match state.master {
            Some(master) if !self.table.flags(ix).is_master() => self.table.state(master).epoch,
            _ => state.epoch,
        }
    }

    fn write_open_slots(&self, out: &mut String, index: &ListingIndex) -> fmt::Result {
        let SlotMap { migrating, importing, .. } = &self.slots;
        let open: BTreeSet<Slot> = migrating.keys().chain(importing.keys()).copied().collect();
        for slot in open {
            let (arrow, other) = match (migrating.get(&slot), importing.get(&slot)) {
                (Some(&to), _) => ("->-", to),
                (None, Some(&from)) => ("-<-", from),
                (None, None) => continue,
            };
            write!(out, " [{slot}{arrow}")?;
            index.write_id(out, other)?;
            out.push(']');
        }
        Ok(())
    }
}

fn write_ip(out: &mut String, ip: IpAddr) -> fmt::Result {
    // Format IPv4 addresses by hand, because every line contains an address and `write!` is slow.
    let IpAddr::V4(ip) = ip else { return write!(out, "{ip}") };
    let [first, rest @ ..] = ip.octets();
    push_number(out, first);
    for octet in rest {
        out.push('.');
        push_number(out, octet);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::text::format_with;

    #[test]
    fn write_ip_matches_display_10_2() {
        for text in ["0.0.0.0", "127.0.0.1", "10.20.255.9", "::1", "2001:db8::7"] {
            assert_eq!(format_with(|out| write_ip(out, text.parse().unwrap())), text);
        }
    }
}
