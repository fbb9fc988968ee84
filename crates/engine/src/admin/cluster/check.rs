//! The cluster check: do the nodes agree, are slots open, are all slots covered (cli §4)?
//!
//! `fix` is the same check with repairs in between; the result of the last repair is its result.

use super::hash_order::HashOrdered;
use super::load::text_of;
use super::model::{HalfMovedSlot, NodesLine, nodes_lines, slot_number};
use super::{Host, Manager, MemberIx, REFERENCE, Stop};
use crate::admin::numbers::atoi;
use sim_store::resp::{Reply, args};
use sim_store::slot::{SLOTS, Slot, SlotSet};

impl<H: Host> Manager<'_, H> {
    /// Checks the loaded cluster; fails if anything is wrong and was not repaired.
    pub(super) async fn check_cluster(&mut self, list_nodes: bool) -> Result<(), Stop> {
        let address = self[REFERENCE].address.clone();
        self.info(format_args!(">>> Performing Cluster Check (using node {address})\n"));
        if list_nodes {
            self.show_nodes();
        }
        let mut result = self.check_agreement().await;
        if let Some(outcome) = self.check_open_slots().await? {
            result = outcome;
        }
        if let Some(outcome) = self.check_coverage().await? {
            result = outcome;
        }
        if self.options.search_multiple_owners
            && let Some(outcome) = self.check_owners().await?
        {
            result = outcome;
        }
        if result { Ok(()) } else { Err(Stop::Failed) }
    }

    pub(super) fn show_nodes(&mut self) {
        for node in self.all() {
            let text = self[node].describe(0);
            self.say(text + "\n");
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

    /// Whether all nodes have the same picture of the owner of each slot (cli §3.6).
    pub(super) async fn nodes_agree(&mut self) -> bool {
        if self.nodes.len() <= 1 {
            return true;
        }
        let mut first = None;
        for node in self.all() {
            let Some(signature) = self.signature(node).await else { return false };
            if *first.get_or_insert_with(|| signature.clone()) != signature {
                return false;
            }
        }
        true
    }

    /// A node's picture of the slots as one text; none if it has no picture.
    async fn signature(&mut self, node: MemberIx) -> Option<String> {
        let reply = self.ask(node, args(["CLUSTER", "NODES"])).await?;
        if reply.error().is_some() {
            return None;
        }
        let mut owners: Vec<String> =
            nodes_lines(text_of(&reply)).filter_map(slots_owned).collect();
        owners.sort_unstable();
        (!owners.is_empty()).then(|| owners.join("|"))
    }

    /// Prints which slots are open and repairs them if that is wanted. No verdict if none is open.
    async fn check_open_slots(&mut self) -> Result<Option<bool>, Stop> {
        self.info(">>> Check for open slots...\n");
        let mut open = HashOrdered::new();
        for node in self.all() {
            for state in ["migrating", "importing"] {
                let member = &self[node];
                let list = if state == "migrating" { &member.migrating } else { &member.importing };
                if list.is_empty() {
                    continue;
                }
                for entry in list {
                    open.insert(&entry.slot.to_string(), ());
                }
                let (address, slots) = (&member.address, slot_list(list));
                let message =
                    format!("[WARNING] Node {address} has slots in {state} state {slots}.");
                self.count_error(message);
            }
        }
        if open.len() == 0 {
            return Ok(None);
        }
        let slots: Vec<&str> = open.iter().map(|(slot, ())| slot).collect();
        self.error(format_args!("[WARNING] The following slots are open: {}.\n", slots.join(",")));
        let mut verdict = false;
        if self.fixing {
            for slot in slots.iter().filter_map(|text| slot_number(atoi(text))) {
                verdict = succeeded(self.fix_open_slot(slot).await)?;
                if !verdict {
                    break;
                }
            }
        }
        Ok(Some(verdict))
    }

    /// Prints whether all slots are covered and repairs that if it is wanted. No verdict if they
    /// are.
    async fn check_coverage(&mut self) -> Result<Option<bool>, Stop> {
        self.info(">>> Check slots coverage...\n");
        let mut covered = SlotSet::default();
        self.nodes.iter().for_each(|node| covered.unite(&node.slots));
        if covered.len() == SLOTS {
            self.success(format_args!("[OK] All {SLOTS} slots covered.\n"));
            return Ok(None);
        }
        self.count_error(format_args!("[ERR] Not all {SLOTS} slots are covered by nodes.\n"));
        Ok(Some(self.fixing && self.fix_coverage(&covered).await?))
    }

    /// Looks for slots with several owners; a node that holds keys of a slot counts as an owner.
    async fn check_owners(&mut self) -> Result<Option<bool>, Stop> {
        self.info(">>> Check for multiple slot owners...\n");
        let mut verdict = None;
        let mut unresolved = 0;
        for slot in Slot::all() {
            let owners = self.owners(slot).await;
            if owners.len() <= 1 {
                continue;
            }
            verdict = Some(false);
            unresolved += 1;
            self.show_owners(slot, &owners);
            if self.fixing {
                let outcome = succeeded(self.fix_owners(slot, &owners).await)?;
                verdict = Some(outcome);
                if !outcome {
                    self.error(format_args!("Failed to fix multiple owners for slot {slot}\n"));
                    break;
                }
                unresolved -= 1;
            }
        }
        if unresolved == 0 {
            self.success("[OK] No multiple owners found.\n");
        }
        Ok(verdict)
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

    /// How many keys of a slot a node has.
    pub(super) async fn count_keys(&mut self, node: MemberIx, slot: Slot) -> Result<i64, Stop> {
        let command = args(["CLUSTER", "COUNTKEYSINSLOT", &slot.to_string()]);
        match self.demand(node, command).await? {
            Reply::Int(count) => Ok(count),
            _ => Err(Stop::Failed),
        }
    }
}

/// Returns whether a check or a repair succeeded. A plain failure does not end the command, but any other stop does.
pub(super) fn succeeded(outcome: Result<(), Stop>) -> Result<bool, Stop> {
    match outcome {
        Ok(()) => Ok(true),
        Err(Stop::Failed) => Ok(false),
        Err(stop) => Err(stop),
    }
}

/// `<id>:<columns>` of a line with slots, without the open ones.
fn slots_owned(line: NodesLine<'_>) -> Option<String> {
    let mut columns: Vec<&str> = line
        .slots
        .split(' ')
        .filter(|column| !column.is_empty() && !column.starts_with('['))
        .collect();
    columns.sort_unstable();
    (!columns.is_empty()).then(|| format!("{}:{}", line.name, columns.join(",")))
}

fn slot_list(open: &[HalfMovedSlot]) -> String {
    let slots: Vec<String> = open.iter().map(|entry| entry.slot.to_string()).collect();
    slots.join(",")
}
