//! The information that redis-cli keeps about each node, and the `CLUSTER NODES` parser (cli §3.2,
//! cli §3.3).
//!
//! A node's slots, including its open slots, are read from its own `CLUSTER NODES` output rather
//! than from the output of its peers.

use std::fmt;

use crate::redis_cli::host::{Address, Connection};
use crate::redis_cli::numbers::{atoi, strtol};
use sim_core::{SLOTS, Slot, SlotSet};

/// A node ID, treated as an opaque string.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct NodeName(String);

impl NodeName {
    pub(super) fn new(text: impl Into<String>) -> NodeName {
        NodeName(text.into())
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the first eight characters of the ID, as shown in summaries.
    pub(super) fn short(&self) -> &str {
        self.0.get(..8).unwrap_or(&self.0)
    }
}

impl fmt::Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The node flags that redis-cli uses. Once set, a flag is never cleared (cli §3.2).
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct MemberFlags {
    pub(super) noaddr: bool,
    pub(super) disconnected: bool,
    pub(super) fail: bool,
    pub(super) slave: bool,
}

/// A migrating or importing slot, and the node at the other end of the migration.
#[derive(Debug, Clone)]
pub(super) struct OpenSlotEntry {
    pub(super) slot: Slot,
    pub(super) peer: NodeName,
}

impl OpenSlotEntry {
    fn parse(slot: &str, other: &str) -> Option<OpenSlotEntry> {
        Some(OpenSlotEntry { slot: slot_number(atoi(slot))?, peer: NodeName::new(other) })
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct ClusterMember {
    pub(super) name: NodeName,
    pub(super) address: Address,
    pub(super) connection: Option<Connection>,
    pub(super) flags: MemberFlags,
    /// The raw entries of the flags column.
    pub(super) flag_names: Vec<String>,
    /// The node's master, or its planned master during `create`.
    pub(super) master: Option<NodeName>,
    pub(super) config_epoch: u64,
    pub(super) slots: SlotSet,
    /// The number of slots when the cluster was loaded. This is not updated when slots move.
    pub(super) slot_count: i32,
    pub(super) migrating: Vec<OpenSlotEntry>,
    pub(super) importing: Vec<OpenSlotEntry>,
    pub(super) replica_count: u32,
    /// Whether `create` still has to send this node its planned configuration.
    pub(super) dirty: bool,
    pub(super) weight: f32,
    /// The node's slot surplus relative to its target. Negative if the node has too few slots.
    pub(super) balance: i32,
}

impl ClusterMember {
    pub(super) fn new(address: Address) -> ClusterMember {
        ClusterMember { address, weight: 1.0, ..ClusterMember::default() }
    }

    /// Updates the node's ID, flags, master and config epoch from a `CLUSTER NODES` line.
    pub(super) fn apply_identity(&mut self, line: &NodesLine<'_>) {
        self.name = NodeName::new(line.name);
        self.flag_names = line.flags.split(',').map(str::to_owned).collect();
        for word in &self.flag_names {
            match word.as_str() {
                "noaddr" => self.flags.noaddr = true,
                "disconnected" => self.flags.disconnected = true,
                "fail" => self.flags.fail = true,
                "slave" => {
                    self.flags.slave = true;
                    self.master = Some(NodeName::new(line.master));
                }
                _ => {}
            }
        }
        self.config_epoch = strtol(line.config_epoch).0 as u64;
    }

    /// Updates the node's slots from a peer's `CLUSTER NODES` output. Peers do not report this
    /// node's open slots.
    pub(super) fn apply_peer_view(&mut self, line: &NodesLine<'_>) {
        self.apply_slots(line);
        self.migrating.clear();
        self.importing.clear();
    }

    /// Updates the node's slots and open slots from its own `CLUSTER NODES` line.
    pub(super) fn apply_slots(&mut self, line: &NodesLine<'_>) {
        self.slots = SlotSet::default();
        self.slot_count = 0;
        for column in line.slots.split(' ').filter(|column| !column.is_empty()) {
            if let Some(open) = column.strip_prefix('[') {
                self.apply_open_slot(open.trim_end_matches(']'));
            } else {
                let (first, last) = column.split_once('-').unwrap_or((column, column));
                self.add_slot_range(atoi(first), atoi(last));
            }
        }
        self.dirty = false;
    }

    /// Adds a range of slots. Numbers that are out of range are counted, but not stored.
    fn add_slot_range(&mut self, first: i32, last: i32) {
        self.slot_count += 1 + last - first;

        let Some(first) = slot_number(first.max(0)) else { return };
        let Some(last) = slot_number(last.min(i32::from(SLOTS - 1))) else { return };
        if first <= last {
            self.slots.insert_run(first, last);
        }
    }

    fn apply_open_slot(&mut self, text: &str) {
        if let Some((slot, target)) = text.split_once("->-") {
            self.migrating.extend(OpenSlotEntry::parse(slot, target));
        } else if let Some((slot, source)) = text.split_once("-<-") {
            self.importing.extend(OpenSlotEntry::parse(slot, source));
        }
    }

    /// Formats the slots as ranges, such as `[0-5460],[6000]` (cli §3.5).
    pub(super) fn slots_text(&self) -> String {
        ranges_text(&self.slots)
    }

    /// Returns the comma-separated flags, omitting `myself`.
    pub(super) fn flags_text(&self) -> String {
        let words: Vec<&str> =
            self.flag_names.iter().map(String::as_str).filter(|&word| word != "myself").collect();
        words.join(",")
    }

    /// Formats the node as redis-cli prints it, without a trailing newline (cli §3.5).
    pub(super) fn describe(&self, indent: usize) -> String {
        let spaces = " ".repeat(indent);
        let ClusterMember { name, address, slot_count, .. } = self;

        // A replica that `create` has only planned is shown without slots and flags.
        if self.dirty
            && let Some(master) = &self.master
        {
            return format!("{spaces}S: {name} {address}\n{spaces}   replicates {master}");
        }

        let role = if self.flags.slave { 'S' } else { 'M' };
        let slots = self.slots_text();
        let flags = self.flags_text();
        let mut text = format!(
            "{spaces}{role}: {name} {address}\n\
             {spaces}   slots:{slots} ({slot_count} slots) {flags}"
        );
        if let Some(master) = &self.master {
            text += &format!("\n{spaces}   replicates {master}");
        } else if self.replica_count > 0 {
            text += &format!("\n{spaces}   {} additional replica(s)", self.replica_count);
        }
        text
    }
}

/// Converts an integer to a slot, or returns `None` if it is out of range.
pub(super) fn slot_number(number: i32) -> Option<Slot> {
    u16::try_from(number).ok().and_then(Slot::new)
}

/// Formats a slot set as ranges, such as `[0-5460],[6000]` (cli §3.5).
pub(super) fn ranges_text(slots: &SlotSet) -> String {
    let mut ranges = Vec::new();
    for (first, last) in slots.runs() {
        ranges.push(if first == last { format!("[{first}]") } else { format!("[{first}-{last}]") });
    }
    ranges.join(",")
}

/// One line of `CLUSTER NODES` output.
#[derive(Debug, Clone, Copy)]
pub(super) struct NodesLine<'a> {
    pub(super) name: &'a str,
    pub(super) address: &'a str,
    pub(super) flags: &'a str,
    pub(super) master: &'a str,
    pub(super) config_epoch: &'a str,
    pub(super) link_state: &'a str,
    /// The rest of the line, with slot ranges and open slots separated by spaces.
    pub(super) slots: &'a str,
}

impl NodesLine<'_> {
    pub(super) fn is_myself(&self) -> bool {
        self.flags.contains("myself")
    }
}

/// Parses a `CLUSTER NODES` reply, ignoring a final line that has no newline.
pub(super) fn nodes_lines(text: &str) -> impl Iterator<Item = NodesLine<'_>> {
    text.split_inclusive('\n').filter_map(|line| {
        let mut columns = line.strip_suffix('\n')?.splitn(9, ' ');
        let name = columns.next()?;
        let address = columns.next()?;
        let flags = columns.next()?;
        let master = columns.next().unwrap_or_default();
        let _ping_sent = columns.next();
        let _pong_received = columns.next();
        let config_epoch = columns.next().unwrap_or_default();
        let link_state = columns.next().unwrap_or_default();
        let slots = columns.next().unwrap_or_default();
        Some(NodesLine { name, address, flags, master, config_epoch, link_state, slots })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINE: &str = "110c0352be94d74f10fe4ba4c95f25090564849b 127.0.0.1:7000@17000 \
        myself,master - 0 1622092213000 1 connected 0-9 12 [93->-d801] [77-<-e000]\n";

    fn member(line: &str) -> ClusterMember {
        let mut member = ClusterMember::new(Address::new("127.0.0.1", 7000));
        let line = nodes_lines(line).next().unwrap();
        member.apply_identity(&line);
        member.apply_slots(&line);
        member
    }

    #[test]
    fn describes_master_3_5() {
        let mut member = member(LINE);
        assert_eq!(
            member.describe(0),
            "M: 110c0352be94d74f10fe4ba4c95f25090564849b 127.0.0.1:7000\n   \
             slots:[0-9],[12] (11 slots) master"
        );
        member.replica_count = 2;
        assert!(member.describe(4).ends_with("\n       2 additional replica(s)"));
        assert_eq!((member.migrating.len(), member.importing.len()), (1, 1));
        assert_eq!(member.importing[0].peer.as_str(), "e000");
    }

    #[test]
    fn describes_replica_3_5() {
        let member = member("aa 127.0.0.1:7001@17001 myself,slave,nofailover bb 0 0 3 connected\n");
        assert_eq!(
            member.describe(0),
            "S: aa 127.0.0.1:7000\n   slots: (0 slots) slave,nofailover\n   replicates bb"
        );
        assert_eq!(member.config_epoch, 3);
    }

    #[test]
    fn flags_are_never_cleared_3_2() {
        let mut member = member("aa :0@0 slave,fail bb 0 0 3 disconnected\n");
        member.apply_identity(&nodes_lines(LINE).next().unwrap());
        assert!(member.flags.slave && member.flags.fail);
        assert_eq!(member.master, Some(NodeName::new("bb")));
        assert_eq!(member.flags_text(), "master");
    }

    #[test]
    fn unterminated_line_is_ignored_3_2() {
        assert_eq!(nodes_lines("aa :0@0 master").count(), 0);
    }
}
