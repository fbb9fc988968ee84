//! The cluster check, which verifies that the nodes agree on slot ownership, that no slots are open
//! and that all slots are covered (cli §4).
//!
//! `fix` runs the same check and repairs problems along the way. It returns the result of the last
//! repair.

use super::hash_order::HashOrderedMap;
use super::load::text_of;
use super::model::{NodesLine, OpenSlotEntry, nodes_lines};
use super::{ClusterManager, ENTRY_NODE, EarlyExit, Host, MemberIx};
use sim_core::{Reply, SLOTS, Slot, SlotSet, args};

/// Whether the cluster check begins by printing the nodes.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum NodeList {
    Shown,
    Hidden,
}

/// The result of one part of the cluster check.
#[derive(Clone, Copy, PartialEq)]
enum CheckOutcome {
    NoProblem,
    Repaired,
    Unrepaired,
}

impl<H: Host> ClusterManager<'_, H> {
    /// Checks the loaded cluster, and fails if a problem remains unrepaired.
    pub(super) async fn check_cluster(&mut self, node_list: NodeList) -> Result<(), EarlyExit> {
        let address = self[ENTRY_NODE].address.clone();
        self.info(format_args!(">>> Performing Cluster Check (using node {address})\n"));
        if node_list == NodeList::Shown {
            self.show_nodes();
        }

        let mut is_healthy = self.check_agreement().await;
        let open_slots = self.check_open_slots().await?;
        let coverage = self.check_coverage().await?;
        let owners = if self.options.search_multiple_owners {
            self.check_owners().await?
        } else {
            CheckOutcome::NoProblem
        };

        // A check that finds a problem overwrites the result, so a repair hides earlier failures.
        for outcome in [open_slots, coverage, owners] {
            match outcome {
                CheckOutcome::NoProblem => {}
                CheckOutcome::Repaired => is_healthy = true,
                CheckOutcome::Unrepaired => is_healthy = false,
            }
        }
        if is_healthy { Ok(()) } else { Err(EarlyExit::Failed) }
    }

    pub(super) fn show_nodes(&mut self) {
        for node in self.all_members() {
            let text = self[node].describe(0);
            self.print(text + "\n");
        }
    }

    async fn check_agreement(&mut self) -> bool {
        if self.nodes_agree().await {
            self.success("[OK] All nodes agree about slots configuration.\n");
            return true;
        }
        self.count_error("[ERR] Nodes don't agree about configuration!");
        false
    }

    /// Returns true if all nodes agree on the owner of every slot (cli §3.6).
    pub(super) async fn nodes_agree(&mut self) -> bool {
        if self.nodes.len() <= 1 {
            return true;
        }

        let Some(first) = self.signature(ENTRY_NODE).await else { return false };
        for node in self.all_members().skip(1) {
            let Some(signature) = self.signature(node).await else { return false };
            if signature != first {
                return false;
            }
        }
        true
    }

    /// Returns a canonical string for a node's view of slot ownership, or `None` if the query fails
    /// or no slots are assigned.
    async fn signature(&mut self, node: MemberIx) -> Option<String> {
        let reply = self.send(node, args(["CLUSTER", "NODES"])).await?;
        if reply.error().is_some() {
            return None;
        }
        let mut owners: Vec<String> =
            nodes_lines(text_of(&reply)).filter_map(slots_owned).collect();
        owners.sort_unstable();
        (!owners.is_empty()).then(|| owners.join("|"))
    }

    /// Reports the slots that are migrating or importing, and repairs them if `fixing` is set.
    async fn check_open_slots(&mut self) -> Result<CheckOutcome, EarlyExit> {
        self.info(">>> Check for open slots...\n");
        let open = self.report_open_slots();
        if open.len() == 0 {
            return Ok(CheckOutcome::NoProblem);
        }

        let numbers: Vec<&str> = open.iter().map(|(number, _)| number).collect();
        self.error(format_args!(
            "[WARNING] The following slots are open: {}.\n",
            numbers.join(",")
        ));
        if !self.is_fixing {
            return Ok(CheckOutcome::Unrepaired);
        }

        for (_, &slot) in open.iter() {
            let is_fixed = succeeded(self.fix_open_slot(slot).await)?;
            if !is_fixed {
                return Ok(CheckOutcome::Unrepaired);
            }
        }
        Ok(CheckOutcome::Repaired)
    }

    /// Warns about each node's open slots, and returns all of them in redis-cli's order.
    fn report_open_slots(&mut self) -> HashOrderedMap<Slot> {
        let mut open = HashOrderedMap::new();
        for node in self.all_members() {
            for state in ["migrating", "importing"] {
                let member = &self[node];
                let list = if state == "migrating" { &member.migrating } else { &member.importing };
                if list.is_empty() {
                    continue;
                }
                for entry in list {
                    open.insert(&entry.slot.to_string(), entry.slot);
                }

                let address = &member.address;
                let slots = slot_list(list);
                let message =
                    format!("[WARNING] Node {address} has slots in {state} state {slots}.");
                self.count_error(message);
            }
        }
        open
    }

    /// Reports uncovered slots, and repairs them if `fixing` is set.
    async fn check_coverage(&mut self) -> Result<CheckOutcome, EarlyExit> {
        self.info(">>> Check slots coverage...\n");
        let mut covered = SlotSet::default();
        for node in &self.nodes {
            covered.union_with(&node.slots);
        }
        if covered.len() == SLOTS {
            self.success(format_args!("[OK] All {SLOTS} slots covered.\n"));
            return Ok(CheckOutcome::NoProblem);
        }

        self.count_error(format_args!("[ERR] Not all {SLOTS} slots are covered by nodes.\n"));
        if !self.is_fixing {
            return Ok(CheckOutcome::Unrepaired);
        }
        let is_fixed = self.fix_coverage(&covered).await?;
        Ok(if is_fixed { CheckOutcome::Repaired } else { CheckOutcome::Unrepaired })
    }

    /// Reports slots with multiple owners, and repairs them if `fixing` is set. Any master that
    /// holds keys in a slot counts as an owner.
    async fn check_owners(&mut self) -> Result<CheckOutcome, EarlyExit> {
        self.info(">>> Check for multiple slot owners...\n");
        let mut has_conflicts = false;
        for slot in Slot::all() {
            let owners = self.owners(slot).await;
            if owners.len() <= 1 {
                continue;
            }

            has_conflicts = true;
            self.show_owners(slot, &owners);
            if self.is_fixing {
                let is_fixed = succeeded(self.fix_owners(slot, &owners).await)?;
                if !is_fixed {
                    self.error(format_args!("Failed to fix multiple owners for slot {slot}\n"));
                    return Ok(CheckOutcome::Unrepaired);
                }
            }
        }

        if has_conflicts && !self.is_fixing {
            return Ok(CheckOutcome::Unrepaired);
        }
        self.success("[OK] No multiple owners found.\n");
        Ok(if has_conflicts { CheckOutcome::Repaired } else { CheckOutcome::NoProblem })
    }

    async fn owners(&mut self, slot: Slot) -> Vec<MemberIx> {
        let mut owners = Vec::new();
        for node in self.masters() {
            if self[node].slots.contains(slot) || self.count_keys(node, slot).await.unwrap_or(0) > 0
            {
                owners.push(node);
            }
        }
        owners
    }

    fn show_owners(&mut self, slot: Slot, owners: &[MemberIx]) {
        self.error(format_args!("[WARNING] Slot {slot} has {} owners:\n", owners.len()));
        for &owner in owners {
            let address = self[owner].address.clone();
            self.error(format_args!("    {address}\n"));
        }
    }

    /// Requests up to `limit` of a node's keys in a slot, and returns true if there are any.
    pub(super) async fn has_keys(
        &mut self,
        node: MemberIx,
        slot: Slot,
        limit: &str,
    ) -> Result<bool, EarlyExit> {
        let command = args(["CLUSTER", "GETKEYSINSLOT", &slot.to_string(), limit]);
        let reply = self.send_checked(node, command).await?;
        Ok(matches!(reply, Reply::Array(keys) if !keys.is_empty()))
    }

    /// Returns the number of keys that a node holds in a slot.
    pub(super) async fn count_keys(
        &mut self,
        node: MemberIx,
        slot: Slot,
    ) -> Result<i64, EarlyExit> {
        let command = args(["CLUSTER", "COUNTKEYSINSLOT", &slot.to_string()]);
        match self.send_checked(node, command).await? {
            Reply::Int(count) => Ok(count),
            _ => Err(EarlyExit::Failed),
        }
    }
}

/// Converts `EarlyExit::Failed` into `Ok(false)` so that the command can continue. Other errors are
/// propagated.
pub(super) fn succeeded(outcome: Result<(), EarlyExit>) -> Result<bool, EarlyExit> {
    match outcome {
        Ok(()) => Ok(true),
        Err(EarlyExit::Failed) => Ok(false),
        Err(exit) => Err(exit),
    }
}

/// Formats a node's slots as `<id>:<ranges>`, omitting open slots. Returns `None` if it owns no
/// slots.
fn slots_owned(line: NodesLine<'_>) -> Option<String> {
    let mut columns: Vec<&str> = line
        .slots
        .split(' ')
        .filter(|column| !column.is_empty() && !column.starts_with('['))
        .collect();
    columns.sort_unstable();
    (!columns.is_empty()).then(|| format!("{}:{}", line.name, columns.join(",")))
}

fn slot_list(open: &[OpenSlotEntry]) -> String {
    let slots: Vec<String> = open.iter().map(|entry| entry.slot.to_string()).collect();
    slots.join(",")
}
