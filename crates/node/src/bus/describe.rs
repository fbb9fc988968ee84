//! Formats the replies to `CLUSTER NODES` and `CLUSTER INFO` (§10.1, §10.2).

use std::fmt::{self, Write};

use crate::bus::Bus;
use crate::bus::bytes::COUNTS_BYTES;
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{COUNTERS, Epoch};
use sim_core::text::format_with;
use sim_core::{Ids, NodeId, Since};

const SHOWS_FAILED_NODES: Since = Since::valkey(9, 0);
const SHOWS_BUFFER_LIMIT: Since = Since::redis(7, 0);
const SHOWS_SLOT_MIGRATIONS: Since = Since::redis(8, 4);

const SHOWS_SAVES_AND_IO: Since = Since::valkey(9, 2);
const IO_COUNTERS: [&str; 6] = [
    "total_cluster_links_established_inbound",
    "total_cluster_links_established_outbound",
    "cluster_io_threaded_reads_processed",
    "cluster_io_threaded_writes_processed",
    "cluster_io_threaded_accepts_processed",
    "cluster_io_main_thread_fallbacks",
];
const SLOT_MIGRATION_COUNTERS: [&str; 7] = [
    "active_tasks",
    "active_trim_running",
    "active_trim_current_job_keys",
    "active_trim_current_job_trimmed",
    "stats_active_trim_started",
    "stats_active_trim_completed",
    "stats_active_trim_cancelled",
];

/// Slot counts grouped by the failure state of the owner (§10.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct SlotCounts {
    ok: u32,
    pfail: u32,
    fail: u32,
}

impl Bus {
    #[must_use]
    pub fn id_of(&self, ids: &Ids, ix: PeerIx) -> NodeId {
        ids.id(self.table.node(ix))
    }

    /// Returns one node's `CLUSTER NODES` line, without the newline (§10.2).
    #[must_use]
    pub(crate) fn node_line(&self, ids: &Ids, ix: PeerIx) -> String {
        format_with(|out| self.listing(ids).write_line_of(out, ix))
    }

    /// Returns the full `CLUSTER NODES` output (§10.2).
    #[must_use]
    pub fn nodes_text(&self, ids: &Ids) -> String {
        format_with(|out| self.listing(ids).write_to(out, false))
    }

    /// Returns the config epoch to display. For a replica, this is its master's epoch (§10.2).
    fn displayed_epoch(&self, ix: PeerIx) -> Epoch {
        self.table.peer(self.master_of(ix).unwrap_or(ix)).config_epoch
    }

    /// Returns the `CLUSTER INFO` output (§10.1).
    #[must_use]
    pub fn info_text(&self) -> String {
        format_with(|out| self.write_info(out))
    }

    /// Writes the fields of `CLUSTER INFO`.
    fn write_info(&self, out: &mut String) -> fmt::Result {
        let release = self.rules.version.release();
        let state = if self.state_ok { "ok" } else { "fail" };
        write!(out, "cluster_state:{state}\r\n")?;

        let counts = self.slot_counts();
        write!(out, "cluster_slots_assigned:{}\r\n", self.slots.assigned())?;
        write!(out, "cluster_slots_ok:{}\r\n", counts.ok)?;
        write!(out, "cluster_slots_pfail:{}\r\n", counts.pfail)?;
        write!(out, "cluster_slots_fail:{}\r\n", counts.fail)?;

        if SHOWS_FAILED_NODES.is_in(release) {
            self.write_failed_nodes(out, "nodes", |_| true)?;
            self.write_failed_nodes(out, "voting_nodes", |peer| self.owns_slots(peer))?;
        }
        write!(out, "cluster_known_nodes:{}\r\n", self.table.len())?;
        write!(out, "cluster_size:{}\r\n", self.size)?;
        write!(out, "cluster_current_epoch:{}\r\n", self.current_epoch)?;
        write!(out, "cluster_my_epoch:{}\r\n", self.displayed_epoch(self.myself))?;
        if SHOWS_SAVES_AND_IO.is_in(release) {
            out.write_str("cluster_config_save_status:ok\r\ncluster_config_last_save_time:0\r\n")?;
        }

        write_counters(out, "sent", &self.messages_sent)?;
        write_counters(out, "received", &self.messages_received)?;
        if COUNTS_BYTES.is_in(release) {
            self.bytes.write_to(out)?;
        }

        // The remaining counters are not modelled and are always zero.
        if SHOWS_BUFFER_LIMIT.is_in(release) {
            out.write_str("total_cluster_links_buffer_limit_exceeded:0\r\n")?;
        }
        if SHOWS_SAVES_AND_IO.is_in(release) {
            for counter in IO_COUNTERS {
                write!(out, "{counter}:0\r\n")?;
            }
        }
        if SHOWS_SLOT_MIGRATIONS.is_in(release) {
            for counter in SLOT_MIGRATION_COUNTERS {
                write!(out, "cluster_slot_migration_{counter}:0\r\n")?;
            }
        }
        Ok(())
    }

    /// Writes the PFAIL and FAIL counts of a group of nodes.
    fn write_failed_nodes(
        &self,
        out: &mut String,
        group: &str,
        is_in_group: impl Fn(PeerIx) -> bool,
    ) -> fmt::Result {
        let mut pfail = 0;
        let mut fail = 0;
        for &peer in self.table.order().iter().filter(|&&peer| is_in_group(peer)) {
            let flags = self.table.flags(peer);
            if flags.any(Flags::FAIL) {
                fail += 1;
            } else if flags.any(Flags::PFAIL) {
                pfail += 1;
            }
        }

        write!(out, "cluster_{group}_pfail:{pfail}\r\n")?;
        write!(out, "cluster_{group}_fail:{fail}\r\n")
    }

    fn slot_counts(&self) -> SlotCounts {
        let mut counts = SlotCounts::default();
        for &ix in self.table.order() {
            let flags = self.table.flags(ix);
            let count = u32::from(self.table.peer(ix).slot_count);
            if flags.any(Flags::FAIL) {
                counts.fail += count;
            } else if flags.any(Flags::PFAIL) {
                counts.pfail += count;
            } else {
                counts.ok += count;
            }
        }
        counts
    }
}

/// Writes the message counters for one direction. Zero counters are omitted, except for the total
/// (§10.1).
fn write_counters(
    out: &mut String,
    direction: &str,
    counters: &[u64; COUNTERS.len()],
) -> fmt::Result {
    for (name, &count) in COUNTERS.iter().zip(counters) {
        if count > 0 {
            write!(out, "cluster_stats_messages_{name}_{direction}:{count}\r\n")?;
        }
    }
    write!(out, "cluster_stats_messages_{direction}:{}\r\n", counters.iter().sum::<u64>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::{Lab, id, slot};
    use sim_core::Millis;

    #[test]
    fn node_line_has_all_fields_10_2() {
        let mut lab = Lab::formed(3, 1, 15_000);
        let peer = lab.peer(0, 1);
        lab.node(0).bus.table.set_ping_sent(peer, Millis(1_622_092_214_001));
        lab.node(0).bus.table.set_pong_received(peer, Millis(1_622_092_214_158));
        let expected = format!(
            "{} 10.0.0.2:7000@17000 master - 1622092214001 1622092214158 2 disconnected 5461-10921",
            id(1)
        );
        assert_eq!(lab.line(0, 1), expected);
        let own_line = lab.line(0, 0);
        assert!(own_line.contains(" myself,master - 0 "), "{own_line}");
        assert!(own_line.ends_with(" 1 connected 0-5460"), "{own_line}");
    }

    #[test]
    fn a_replica_shows_its_masters_id_and_epoch_10_2() {
        let mut lab = Lab::formed(3, 1, 15_000);
        let (replica, master) = (lab.peer(0, 3), lab.peer(0, 0));
        lab.node(0).bus.table.peer_mut(master).config_epoch = Epoch(33);
        lab.node(0).bus.table.peer_mut(replica).config_epoch = Epoch(7);
        let line = lab.line(0, 3);
        assert!(line.contains(&format!(" slave {} 0 ", id(0))), "{line}");
        assert!(line.ends_with(" 33 disconnected"), "{line}");
    }

    #[test]
    fn slots_are_listed_as_ranges_then_open_slots_10_2() {
        let mut lab = Lab::alone(2);
        let me = lab.peer(0, 0);
        let other = lab.peer(1, 1);
        let bus = &mut lab.node(0).bus;
        for number in [7, 1, 2, 3, 9, 10] {
            bus.add_slot(slot(number), me);
        }
        bus.slots.migrating.insert(slot(7), me);
        bus.slots.importing.insert(slot(7), me);
        bus.slots.importing.insert(slot(5), me);
        let line = lab.line(0, 0);
        let open = format!(" 1-3 7 9-10 [5-<-{0}] [7->-{0}]", id(0));
        assert!(line.ends_with(&open), "{line}");
        assert_eq!(other, me, "each node should be first in its own table");
    }

    #[test]
    fn handshake_nodes_are_listed_but_not_saved_10_2() {
        let mut lab = Lab::alone(1);
        lab.act(0, |node, ctx| node.bus.start_handshake(ctx, crate::lab::endpoint(1)));
        let node = lab.nodes[0].as_ref().unwrap();
        assert_eq!(node.bus.nodes_text(&lab.ids).lines().count(), 2);
        let saved = node.bus.config_text(&lab.ids);
        assert_eq!(saved.lines().filter(|line| !line.starts_with("vars")).count(), 1);
    }

    #[test]
    fn info_counts_slots_by_owner_state_10_1() {
        let mut lab = Lab::formed(3, 1, 15_000);
        lab.run(3_000);
        let (failing, suspected) = (lab.peer(0, 1), lab.peer(0, 2));
        let bus = &mut lab.node(0).bus;
        bus.table.set_flags(failing, Flags::FAIL);
        bus.table.set_flags(suspected, Flags::PFAIL);
        bus.del_slot(slot(0));
        (bus.messages_sent, bus.messages_received) = ([0; COUNTERS.len()], [0; COUNTERS.len()]);
        bus.messages_sent[0] = 7;
        bus.messages_sent[3] = 1;
        assert_eq!(
            bus.info_text(),
            "cluster_state:ok\r\n\
             cluster_slots_assigned:16383\r\n\
             cluster_slots_ok:5460\r\n\
             cluster_slots_pfail:5462\r\n\
             cluster_slots_fail:5461\r\n\
             cluster_known_nodes:4\r\n\
             cluster_size:3\r\n\
             cluster_current_epoch:3\r\n\
             cluster_my_epoch:1\r\n\
             cluster_stats_messages_ping_sent:7\r\n\
             cluster_stats_messages_fail_sent:1\r\n\
             cluster_stats_messages_sent:8\r\n\
             cluster_stats_messages_received:0\r\n"
        );
    }

    #[test]
    fn replica_info_shows_master_epoch_10_1() {
        let mut lab = Lab::formed(3, 1, 15_000);
        let master = lab.peer(3, 0);
        lab.node(3).bus.table.peer_mut(master).config_epoch = Epoch(12);
        assert!(lab.node(3).bus.info_text().contains("cluster_my_epoch:12\r\n"));
    }
}
