//! Repairs slots that are not served by any node (cli §12.3).

use super::hash_order::HashOrderedMap;
use super::model::ranges_text;
use super::move_slot::{MoveMode, SlotMove};
use super::{CliTerms, ClusterManager, EarlyExit, Host, MemberIx};
use crate::redis_cli::cluster::fix_owners::SlotMarks;
use sim_core::{Slot, SlotSet};

/// An uncovered slot and the nodes that hold keys in it.
#[derive(Clone)]
struct UncoveredSlot {
    slot: Slot,
    holders: Vec<MemberIx>,
}

/// Uncovered slots, grouped by the number of nodes that hold their keys. Each group has its own
/// confirmation prompt, which `--cluster-yes` does not skip.
#[derive(Default)]
struct UncoveredSlots {
    without_keys: Vec<UncoveredSlot>,
    on_one_node: Vec<UncoveredSlot>,
    on_several_nodes: Vec<UncoveredSlot>,
}

impl<H: Host> ClusterManager<'_, H> {
    /// Repairs slot coverage. Returns true if at least one slot was fixed and nothing failed.
    pub(super) async fn fix_coverage(&mut self, covered: &SlotSet) -> Result<bool, EarlyExit> {
        self.require_reachable_masters("slots coverage")?;
        self.info(">>> Fixing slots coverage...\n");
        match self.cover_slots(covered).await {
            Ok(fixed) => Ok(fixed > 0),
            Err(EarlyExit::Failed) => Ok(false),
            Err(exit) => Err(exit),
        }
    }

    /// Refuses to fix anything while masters are unreachable, because they may own the affected
    /// slots (cli §12.2 step 0, cli §12.3 step 0).
    pub(super) fn require_reachable_masters(&mut self, what: &str) -> Result<(), EarlyExit> {
        let count = self.unreachable_masters;
        if count == 0 || self.options.fix_with_unreachable_masters {
            return Ok(());
        }
        let CliTerms { cli_name, masters, .. } = self.terms;
        self.warn(format_args!(
            "*** Fixing {what} with {count} unreachable {masters} is dangerous: {cli_name} will assume \
             that slots about {masters} that are not reachable are not covered, and will try to \
             reassign them to the reachable nodes. This can cause data loss and is rarely what you \
             want to do. If you really want to proceed use the \
             --cluster-fix-with-unreachable-{masters} option.\n"
        ));
        Err(EarlyExit::exit(1))
    }

    /// Assigns the slots that are missing from `covered`, and returns the number of slots fixed.
    async fn cover_slots(&mut self, covered: &SlotSet) -> Result<usize, EarlyExit> {
        let groups = self.find_uncovered(covered).await?;
        let mut fixed = 0;

        let question = "Fix these slots by covering with a random node?";
        if self.confirm_fix(&groups.without_keys, "no keys across the cluster", question).await {
            for uncovered in &groups.without_keys {
                let node = self.random_master().ok_or(EarlyExit::Failed)?;
                self.cover_with_node(node, uncovered.slot).await?;
                fixed += 1;
            }
        }

        let question = "Fix these slots by covering with those nodes?";
        if self.confirm_fix(&groups.on_one_node, "keys in just one node", question).await {
            for uncovered in &groups.on_one_node {
                self.cover_with_node(uncovered.holders[0], uncovered.slot).await?;
                fixed += 1;
            }
        }

        let question = "Fix these slots by moving keys into a single node?";
        if self.confirm_fix(&groups.on_several_nodes, "keys in multiple nodes", question).await {
            for uncovered in &groups.on_several_nodes {
                self.consolidate(uncovered).await?;
                fixed += 1;
            }
        }
        Ok(fixed)
    }

    /// Finds the masters that hold keys in each uncovered slot.
    async fn find_uncovered(&mut self, covered: &SlotSet) -> Result<UncoveredSlots, EarlyExit> {
        let mut found = HashOrderedMap::new();
        let masters: Vec<MemberIx> =
            self.masters().into_iter().filter(|&node| self[node].master.is_none()).collect();
        for slot in Slot::all().filter(|&slot| !covered.contains(slot)) {
            let mut holders = Vec::new();
            for &node in &masters {
                let key_limit = "1";
                if self.has_keys(node, slot, key_limit).await? {
                    holders.push(node);
                }
            }
            found.insert(&slot.to_string(), UncoveredSlot { slot, holders });
        }

        // redis-cli fixes the slots in the order of its hash table.
        let mut groups = UncoveredSlots::default();
        for (_, uncovered) in found.iter() {
            let group = match uncovered.holders.len() {
                0 => &mut groups.without_keys,
                1 => &mut groups.on_one_node,
                _ => &mut groups.on_several_nodes,
            };
            group.push(uncovered.clone());
        }
        Ok(groups)
    }

    /// Lists a group of slots and prompts for confirmation. Returns false if the group is empty.
    async fn confirm_fix(
        &mut self,
        group: &[UncoveredSlot],
        description: &str,
        question: &str,
    ) -> bool {
        if group.is_empty() {
            return false;
        }
        let slots: SlotSet = group.iter().map(|uncovered| uncovered.slot).collect();
        self.print(format!(
            "The following uncovered slots have {description}:\n{}\n",
            ranges_text(&slots)
        ));
        self.confirm(question).await
    }

    /// Picks a random master. redis-cli reseeds its generator from the clock on each call, so all
    /// picks within one second are the same (cli §3.4).
    fn random_master(&mut self) -> Option<MemberIx> {
        let masters = self.masters();
        let count = u32::try_from(masters.len()).ok().filter(|&count| count > 0)?;
        self.host.seed_rng();
        Some(masters[self.host.random_below(count) as usize])
    }

    async fn cover_with_node(&mut self, node: MemberIx, slot: Slot) -> Result<(), EarlyExit> {
        let address = self[node].address.clone();
        self.info(format_args!(">>> Covering slot {slot} with {address}\n"));
        self.take_ownership(node, slot, SlotMarks::Keep).await?;
        self[node].slots.insert(slot);
        Ok(())
    }

    /// Assigns a slot to the node that holds the most keys in it, and migrates the remaining keys
    /// to that node.
    async fn consolidate(&mut self, uncovered: &UncoveredSlot) -> Result<(), EarlyExit> {
        let slot = uncovered.slot;
        let target =
            self.node_with_most_keys(&uncovered.holders, slot).await.ok_or(EarlyExit::Failed)?;
        let address = self[target].address.clone();
        self.info(format_args!(">>> Covering slot {slot} moving keys to {address}\n"));
        self.take_ownership(target, slot, SlotMarks::Clear).await?;
        self[target].slots.insert(slot);
        for &source in uncovered.holders.iter().filter(|&&node| node != target) {
            self.require_set_slot(source, slot, "NODE", target).await?;
            // Mark the slot as importing so that the source executes MIGRATE instead of redirecting
            // it.
            self.require_set_slot(source, slot, "IMPORTING", target).await?;
            self.move_slot(SlotMove { source, target, slot, mode: MoveMode::FixKeysOnly }).await?;
            self.set_stable(source, slot).await?;
        }
        Ok(())
    }
}
