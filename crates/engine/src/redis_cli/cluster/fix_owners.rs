//! Forcibly assigns slots, and repairs slots that have multiple owners (cli §12.4, cli §12.5).

use super::move_slot::{MoveMode, SlotMove};
use super::{ClusterManager, EarlyExit, Host, MemberIx};
use sim_core::{Reply, Slot, args};

/// The index of `ADDSLOTS` in the transaction. Errors from the other commands are ignored.
const ADDSLOTS_INDEX: usize = 1;

/// What to do with a slot's migrating or importing state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SlotMarks {
    Keep,
    Clear,
}

impl<H: Host> ClusterManager<'_, H> {
    /// Reduces a slot with multiple owners to a single owner. This fails if any other owner holds
    /// keys: the slot is not open on that node, so `MIGRATE` is redirected to the new owner.
    pub(super) async fn fix_owners(
        &mut self,
        slot: Slot,
        owners: &[MemberIx],
    ) -> Result<(), EarlyExit> {
        self.info(format_args!(">>> Fixing multiple owners for slot {slot}...\n"));
        let owner = self.node_with_most_keys(owners, slot).await.unwrap_or(owners[0]);
        let address = self[owner].address.clone();
        self.info(format_args!(">>> Setting slot {slot} owner: {address}\n"));
        self.take_ownership(owner, slot, SlotMarks::Keep).await?;

        let mut others = self.masters();
        others.retain(|&node| node != owner);
        if others.is_empty() {
            return Err(EarlyExit::Failed);
        }

        for node in others {
            let key_count = self.count_keys(node, slot).await?;
            // An error here is printed but otherwise ignored.
            let _ = self.delete_slot(node, slot).await;
            self.require_set_slot(node, slot, "node", owner).await?;
            if key_count > 0 {
                let mode = MoveMode::FixKeysOnly;
                self.move_slot(SlotMove { source: node, target: owner, slot, mode }).await?;
            }
        }
        Ok(())
    }

    /// Returns the master with the most keys in a slot. Ties go to the first master in the list.
    pub(super) async fn node_with_most_keys(
        &mut self,
        nodes: &[MemberIx],
        slot: Slot,
    ) -> Option<MemberIx> {
        let mut best = None;
        for &node in nodes {
            if self[node].flags.slave || self[node].master.is_some() {
                continue;
            }
            let count = self.count_keys(node, slot).await.ok()?;
            if best.is_none_or(|(max_keys, _)| count > max_keys) {
                best = Some((count, node));
            }
        }
        best.map(|(_, node)| node)
    }

    /// Assigns a slot to a node in a single transaction.
    pub(super) async fn take_ownership(
        &mut self,
        owner: MemberIx,
        slot: Slot,
        marks: SlotMarks,
    ) -> Result<(), EarlyExit> {
        self.send_checked(owner, args(["MULTI"])).await?;

        // Errors while queueing commands are printed but otherwise ignored.
        let _ = self.delete_slot(owner, slot).await;
        let _ = self.send_checked(owner, args(["CLUSTER", "ADDSLOTS", &slot.to_string()])).await;
        if marks == SlotMarks::Clear {
            let _ = self.set_stable(owner, slot).await;
        }
        let _ = self.bump_epoch(owner).await;

        // Only the result of ADDSLOTS decides whether the transaction has succeeded.
        let Reply::Array(replies) = self.send_checked(owner, args(["EXEC"])).await? else {
            return Err(EarlyExit::Failed);
        };
        match replies.into_iter().nth(ADDSLOTS_INDEX) {
            None => Ok(()),
            reply => self.check_reply(owner, reply).map(drop),
        }
    }

    /// Sends `CLUSTER DELSLOTS`. Errors are ignored if the slot is already unassigned on that node.
    pub(super) async fn delete_slot(
        &mut self,
        node: MemberIx,
        slot: Slot,
    ) -> Result<(), EarlyExit> {
        let reply = self.send(node, args(["CLUSTER", "DELSLOTS", &slot.to_string()])).await;
        if matches!(reply, Some(Reply::Error(_))) && !self.is_served(node, slot).await {
            return Ok(());
        }
        self.check_reply(node, reply).map(drop)
    }

    pub(super) async fn set_stable(&mut self, node: MemberIx, slot: Slot) -> Result<(), EarlyExit> {
        let command = args(["CLUSTER", "SETSLOT", &slot.to_string(), "STABLE"]);
        self.send_checked(node, command).await.map(drop)
    }

    pub(super) async fn bump_epoch(&mut self, node: MemberIx) -> Result<(), EarlyExit> {
        self.send_checked(node, args(["CLUSTER", "BUMPEPOCH"])).await.map(drop)
    }
}
