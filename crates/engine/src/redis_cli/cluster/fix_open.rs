//! Repairs slots that were left in the migrating or importing state (cli §12.2).

use super::model::OpenSlotEntry;
use super::move_slot::{MoveMode, SlotMove};
use super::{ClusterManager, ENTRY_NODE, EarlyExit, Host, MemberIx};
use crate::redis_cli::cluster::fix_owners::SlotMarks;
use sim_core::{Reply, Since, Slot, args};

const PRINTS_REFERENCE_HOST: Since = Since::redis(7, 0);
const SKIPS_SECOND_BUMP: Since = Since::redis(7, 0);

/// The state of an open slot across all masters.
struct OpenSlotState {
    slot: Slot,
    /// The nodes that claim the slot or hold keys in it.
    owners: Vec<MemberIx>,
    migrating: Vec<MemberIx>,
    /// The nodes that are importing the slot or hold keys in it without owning it.
    importing: Vec<MemberIx>,
    /// The initial migrating and importing lists, formatted for error messages.
    migrating_text: String,
    importing_text: String,
}

impl<H: Host> ClusterManager<'_, H> {
    /// Repairs a slot that was left migrating or importing: settles on one owner, and then
    /// completes or cancels the migration.
    pub(super) async fn fix_open_slot(&mut self, slot: Slot) -> Result<(), EarlyExit> {
        self.require_reachable_masters("open slots")?;
        self.info(format_args!(">>> Fixing open slot {slot}\n"));

        let owners = self.potential_owners(slot).await?;
        let sole_owner = if let [owner] = owners.as_slice() { Some(*owner) } else { None };
        let mut state = self.inspect_open_slot(slot, owners, sole_owner).await?;
        if !state.migrating_text.is_empty() {
            self.print(format!("Set as migrating in: {}\n", state.migrating_text));
        }
        if !state.importing_text.is_empty() {
            self.print(format!("Set as importing in: {}\n", state.importing_text));
        }

        let owner = match sole_owner {
            Some(owner) => owner,
            None => self.choose_owner(&mut state).await?,
        };
        self.demote_other_owners(&mut state, owner).await?;
        self.close_open_slot(&state, owner).await
    }

    async fn potential_owners(&mut self, slot: Slot) -> Result<Vec<MemberIx>, EarlyExit> {
        let mut owners = Vec::new();
        for node in self.masters() {
            if self[node].slots.contains(slot) {
                owners.push(node);
            } else if self.require_key_count(node, slot).await? > 0 {
                let address = self[node].address.clone();
                self.warn(format_args!(
                    "*** Found keys about slot {slot} in non-owner node {address}!\n"
                ));
                owners.push(node);
            }
        }
        Ok(owners)
    }

    /// Finds the nodes that are migrating the slot, importing it, or holding stray keys in it.
    async fn inspect_open_slot(
        &mut self,
        slot: Slot,
        owners: Vec<MemberIx>,
        sole_owner: Option<MemberIx>,
    ) -> Result<OpenSlotState, EarlyExit> {
        let mut migrating = Vec::new();
        let mut migrating_names = Vec::new();
        let mut importing = Vec::new();
        let mut importing_names = Vec::new();

        for node in self.masters() {
            let name = self[node].address.to_string();
            if find(&self[node].migrating, slot).is_some() {
                migrating.push(node);
                migrating_names.push(name);
            } else if find(&self[node].importing, slot).is_some() {
                importing.push(node);
                importing_names.push(name);
            } else if Some(node) != sole_owner && self.require_key_count(node, slot).await? > 0 {
                self.warn(format_args!("*** Found keys about slot {slot} in node {name}!\n"));
                importing.push(node);
                // redis-cli 6.2.3 reads the entry node's hostname from the wrong location, so the
                // hostname is printed as an empty string.
                let is_misread = node == ENTRY_NODE && !self.release.has(PRINTS_REFERENCE_HOST);
                let port = self[node].address.port;
                importing_names.push(if is_misread { format!(":{port}") } else { name });
            }
        }

        let migrating_text = migrating_names.join(",");
        let importing_text = importing_names.join(",");
        Ok(OpenSlotState { slot, owners, migrating, importing, migrating_text, importing_text })
    }

    /// Returns the number of keys that a node holds in a slot. A non-integer reply counts as zero.
    async fn require_key_count(&mut self, node: MemberIx, slot: Slot) -> Result<i64, EarlyExit> {
        let command = args(["CLUSTER", "COUNTKEYSINSLOT", &slot.to_string()]);
        match self.send_checked(node, command).await? {
            Reply::Int(count) => Ok(count),
            _ => Ok(0),
        }
    }

    /// Chooses an owner for a slot whose ownership is ambiguous. The master with the most keys in
    /// the slot becomes the owner.
    async fn choose_owner(&mut self, state: &mut OpenSlotState) -> Result<MemberIx, EarlyExit> {
        let slot = state.slot;
        self.info(">>> No single clear owner for the slot, selecting an owner by # of keys...\n");
        let all: Vec<MemberIx> = self.all_members().collect();
        let Some(owner) = self.node_with_most_keys(&all, slot).await else {
            return Err(self.fail("[ERR] Can't select a slot owner. Impossible to fix.\n"));
        };
        let address = self[owner].address.clone();
        self.warn(format_args!("*** Configuring {address} as the slot owner\n"));
        self.set_stable(owner, slot).await?;
        self.take_ownership(owner, slot, SlotMarks::Keep).await?;
        self[owner].slots.insert(slot);
        if !self.release.has(SKIPS_SECOND_BUMP) {
            self.bump_epoch(owner).await?;
        }
        state.migrating.retain(|&node| node != owner);
        state.importing.retain(|&node| node != owner);
        Ok(owner)
    }

    /// Puts the slot into the importing state on every node that claims it, except `owner`.
    async fn demote_other_owners(
        &mut self,
        state: &mut OpenSlotState,
        owner: MemberIx,
    ) -> Result<(), EarlyExit> {
        if state.owners.len() <= 1 {
            return Ok(());
        }

        let slot = state.slot;
        for &node in state.owners.iter().filter(|&&node| node != owner) {
            self.delete_slot(node, slot).await?;
            self[node].slots.remove(slot);
            self.require_set_slot(node, slot, "node", owner).await?;
            self.require_set_slot(node, slot, "importing", owner).await?;

            // List the node once, as the last of the importing nodes.
            state.importing.retain(|&importing| importing != node);
            state.importing.push(node);
            state.migrating.retain(|&migrating| migrating != node);
        }
        Ok(())
    }

    async fn close_open_slot(
        &mut self,
        state: &OpenSlotState,
        owner: MemberIx,
    ) -> Result<(), EarlyExit> {
        match (state.migrating.as_slice(), state.importing.as_slice()) {
            (&[source], &[target]) => self.finish_move(state.slot, source, target).await,
            ([], [_, ..]) => self.move_all_to_owner(state, owner).await,
            (&[source], [_, _, ..]) => self.close_many_importing(state, owner, source).await,
            (&[source], []) => self.close_migrating(state, owner, source).await,
            _ => self.report_unfixable(state, owner),
        }
    }

    /// Handles case 1 (one migrating node and one importing node) by completing the migration.
    async fn finish_move(
        &mut self,
        slot: Slot,
        source: MemberIx,
        target: MemberIx,
    ) -> Result<(), EarlyExit> {
        let route = self.format_route(source, target);
        self.info(format_args!(">>> Case 1: Moving slot {slot} {route}\n"));
        let step = SlotMove { source, target, slot, mode: MoveMode::Fix };
        self.move_slot(step).await?;
        self.record_slot_move(step);
        Ok(())
    }

    /// Handles case 2 (no migrating node) by moving all keys to the owner.
    async fn move_all_to_owner(
        &mut self,
        state: &OpenSlotState,
        owner: MemberIx,
    ) -> Result<(), EarlyExit> {
        let slot = state.slot;
        let address = self[owner].address.clone();
        self.info(format_args!(
            ">>> Case 2: Moving all the {slot} slot keys to its owner {address}\n"
        ));
        for &node in state.importing.iter().filter(|&&node| node != owner) {
            let mode = MoveMode::FixKeysOnly;
            self.move_slot(SlotMove { source: node, target: owner, slot, mode }).await?;
            let address = self[node].address.clone();
            self.info(format_args!(">>> Setting {slot} as STABLE in {address}\n"));
            self.set_stable(node, slot).await?;
        }
        for node in self.masters().into_iter().filter(|&node| node != owner) {
            self.require_set_slot(node, slot, "NODE", owner).await?;
        }
        Ok(())
    }

    /// Handles case 3 (one migrating node and several importing nodes that hold no keys). If the
    /// migration's target is one of the importing nodes, the slot is moved to that node. The slot
    /// is closed on all other nodes.
    async fn close_many_importing(
        &mut self,
        state: &OpenSlotState,
        owner: MemberIx,
        source: MemberIx,
    ) -> Result<(), EarlyExit> {
        let slot = state.slot;
        let target_name = find(&self[source].migrating, slot).map(|open| open.peer.clone());
        let mut target = None;
        for &node in &state.importing {
            if self.count_keys(node, slot).await.unwrap_or(0) > 0 {
                return self.report_unfixable(state, owner);
            }
            if Some(&self[node].name) == target_name.as_ref() {
                target = Some(node);
            }
        }

        if let Some(target) = target {
            let route = self.format_route(source, target);
            self.info(format_args!(
                ">>> Case 3: Moving slot {slot} {route} and closing it on all the other \
                 importing nodes.\n"
            ));
            self.move_slot(SlotMove { source, target, slot, mode: MoveMode::Fix }).await?;
        } else {
            self.info(format_args!(
                ">>> Case 3: Closing slot {slot} on both migrating and importing nodes.\n"
            ));
            self.set_stable(source, slot).await?;
        }

        for &node in state.importing.iter().filter(|&&node| Some(node) != target) {
            self.set_stable(node, slot).await?;
        }
        Ok(())
    }

    /// Handles case 4 (one migrating node and no importing node). Closes the slot unless that would
    /// lose keys.
    async fn close_migrating(
        &mut self,
        state: &OpenSlotState,
        owner: MemberIx,
        source: MemberIx,
    ) -> Result<(), EarlyExit> {
        let slot = state.slot;
        if owner != source && self.has_keys(source, slot, "10").await? {
            return self.report_unfixable(state, owner);
        }

        let address = self[source].address.clone();
        self.info(format_args!(">>> Case 4: Closing slot {slot} on {address}\n"));
        self.set_stable(source, slot).await
    }

    fn report_unfixable(
        &mut self,
        state: &OpenSlotState,
        owner: MemberIx,
    ) -> Result<(), EarlyExit> {
        let migrating = &state.migrating_text;
        let importing = &state.importing_text;
        let address = self[owner].address.clone();
        let tool = self.terms.cli_name;
        Err(self.fail(format_args!(
            "[ERR] Sorry, {tool} can't fix this slot yet (work in progress). Slot is set as \
             migrating in {migrating}, as importing in {importing}, owner is {address}\n"
        )))
    }
}

fn find(list: &[OpenSlotEntry], slot: Slot) -> Option<&OpenSlotEntry> {
    list.iter().find(|open| open.slot == slot)
}
