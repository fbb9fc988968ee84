//! Saving `nodes.conf`, and restoring the cluster state from it at startup (§12).

use std::fmt::Write as _;

use crate::bus::address::announced_endpoint;
use crate::bus::nodes_conf::{FileText, NodesConf, NodesConfEntry, NodesConfError};
use crate::bus::{Bus, BusCtx, BusLine, Todo, later, proposed};
use crate::effect::{Ctx, Effect};
use crate::table::{PeerIx, TableSnapshot};
use crate::wire::flags::Flags;
use crate::wire::packet::Epoch;
use sim_core::text::format_with;
use sim_core::{Endpoint, Ids, Millis, NodeId, Slot};

impl Bus {
    /// Returns the current contents of `nodes.conf` (§12.1).
    #[must_use]
    #[cfg(test)]
    pub(crate) fn config_text(&self, ids: &Ids) -> FileText {
        self.config_text_of(self.table.snapshot(), ids)
    }

    /// Returns the current contents of `nodes.conf` (§12.1), and makes the next save cheaper.
    pub(super) fn text_to_save(&mut self, ids: &Ids) -> FileText {
        let table = self.table.next_snapshot();
        self.config_text_of(table, ids)
    }

    fn config_text_of(&self, table: TableSnapshot, ids: &Ids) -> FileText {
        let Bus { current_epoch, last_vote_epoch, .. } = *self;
        let mut listing = self.listing_of(table, ids);
        if later::saves_shard_ids(self.rules.version) {
            listing = listing.with_shards(self, ids);
        }
        FileText::lazy(move || {
            format_with(|out| {
                listing.write_to(out, true)?;
                writeln!(out, "vars currentEpoch {current_epoch} lastVoteEpoch {last_vote_epoch}")
            })
        })
    }

    /// Starts this node as a lone master when no `nodes.conf` exists, and creates the file
    /// (§12.3.1, §12.1).
    pub(crate) fn init_new_node(&mut self, ctx: &mut BusCtx<'_>, preassigned_id: Option<NodeId>) {
        let me = preassigned_id.unwrap_or_else(|| NodeId::random(&mut self.id_rng));
        let node = ctx.ids.intern(me);
        let flags = Flags::MYSELF | Flags::MASTER;
        self.myself =
            self.table.insert(ctx.ids, node, flags, Ids::EMPTY_ENDPOINT, ctx.now.millis());
        self.init_shards();
        self.log(ctx, BusLine::NoConfig { me });
        if later::saves_ports_at_first_start(self) {
            self.apply_configured_ports(ctx);
        }
        self.save_and_sync_config(ctx);
    }

    /// Logs that nodes.conf was loaded.
    pub(crate) fn log_loaded(&self, ctx: &mut BusCtx<'_>, unknown_vars: &[String]) {
        for name in unknown_vars {
            self.log(ctx, BusLine::UnknownVariable { name });
        }
        self.log(ctx, BusLine::ConfigLoaded { me: self.id_of(ctx.ids, self.myself) });
    }

    /// Restores the cluster state from a parsed `nodes.conf` (`clusterLoadConfig`, §12.3).
    ///
    /// # Errors
    /// Returns an error if no entry has the `myself` flag, or if the shard IDs are rejected.
    pub(crate) fn load(
        &mut self,
        ids: &mut Ids,
        conf: &NodesConf,
        now: Millis,
    ) -> Result<(), NodesConfError> {
        self.current_epoch = conf.current_epoch;
        self.last_vote_epoch = conf.last_vote_epoch;

        let mut myself = None;
        let mut peers = Vec::new();
        for entry in &conf.entries {
            let ix = self.load_entry(ids, entry, now);
            peers.push(ix);
            if entry.flags.any(Flags::MYSELF) {
                myself = Some(ix);
            }
        }
        self.myself = myself.ok_or(NodesConfError::Corrupted)?;

        for &peer in &peers {
            let master = self.table.peer(peer).replica_of();
            if master.is_some_and(|master| later::is_rejected_cycle(self, peer, master)) {
                return Err(NodesConfError::Corrupted);
            }
        }

        // `currentEpoch` must not be below any config epoch in the file (§12.3.10).
        self.current_epoch = self.max_epoch();
        self.load_shards(ids, conf, &peers)
    }

    /// Adds the node on one line of `nodes.conf` to the table, and returns its index.
    fn load_entry(&mut self, ids: &mut Ids, entry: &NodesConfEntry, now: Millis) -> PeerIx {
        let peer = self.find_or_add_node(ids, entry.id, now);
        self.table.set_flags(peer, entry.flags);
        if entry.flags.any(Flags::NOADDR) && later::treats_noaddr_as_fail(self) {
            self.table.set_flags(peer, Flags::FAIL);
        }

        self.table.set_endpoint(peer, ids.intern_endpoint(entry.endpoint));

        // All timers restart at the time of loading (§12.3.4, §12.3.6).
        if self.table.flags(peer).any(Flags::FAIL) {
            self.table.history_mut(peer).fail_time = now;
        }
        if entry.ping_pending {
            self.table.set_ping_sent(peer, now);
        }
        if entry.has_pong {
            self.table.set_pong_received(peer, now);
        }

        self.table.peer_mut(peer).config_epoch = self.loaded_epoch(entry);
        if let Some(master) = entry.master {
            let master = self.find_or_add_node(ids, master, now);
            self.table.peer_mut(peer).set_replica_of(Some(master));
            self.add_replica(master, peer);
        }

        self.load_open_slots(ids, entry, now);
        self.take_free_slots(&entry.slots, peer);
        peer
    }

    fn load_open_slots(&mut self, ids: &mut Ids, entry: &NodesConfEntry, now: Millis) {
        for &(slot, target) in &entry.migrating {
            let target = self.find_or_add_node(ids, target, now);
            self.slots.migrating.insert(slot, target);
        }
        for &(slot, source) in &entry.importing {
            let source = self.find_or_add_node(ids, source, now);
            self.slots.importing.insert(slot, source);
        }
    }

    /// Returns the config epoch to load for an entry. In Redis 6.2.3, a replica loads its master's
    /// epoch, because `nodes.conf` stores the master's epoch on the replica's line.
    pub(super) fn loaded_epoch(&self, entry: &NodesConfEntry) -> Epoch {
        if entry.flags.is_replica() && later::ignores_saved_replica_epoch(self) {
            return Epoch(0);
        }
        entry.config_epoch
    }

    /// Looks up a node by ID. If `nodes.conf` refers to the node before defining it, the node is
    /// added with no flags (§12.3.3).
    fn find_or_add_node(&mut self, ids: &mut Ids, id: NodeId, now: Millis) -> PeerIx {
        let node = ids.intern(id);
        match self.table.find(node) {
            Some(ix) => ix,
            None => self.table.insert(ids, node, Flags::NONE, Ids::EMPTY_ENDPOINT, now),
        }
    }

    /// Saves `nodes.conf` immediately, without an fsync (§12.2).
    pub(crate) fn save_config(&mut self, ctx: &mut Ctx<'_>) {
        self.todo.clear(Todo::SAVE);
        let text = self.text_to_save(ctx.ids);
        ctx.out.effects.push(Effect::SaveConfig { text, fsync: false });
    }

    /// Saves `nodes.conf` immediately, with an fsync (§12.2).
    pub(crate) fn save_and_sync_config(&mut self, ctx: &mut Ctx<'_>) {
        self.todo.clear(Todo::SAVE | Todo::FSYNC);
        let text = self.text_to_save(ctx.ids);
        ctx.out.effects.push(Effect::SaveConfig { text, fsync: true });
    }

    /// Overrides this node's ports from `nodes.conf` with the configured ports. The IP is left
    /// unchanged (§12.3.11).
    pub(crate) fn apply_configured_ports(&mut self, ctx: &mut BusCtx<'_>) {
        let me = self.myself;
        let ip = ctx.ids.endpoint(self.table.endpoint(me)).ip;
        let endpoint = Endpoint { ip, ..announced_endpoint(ctx.config) };
        let endpoint = ctx.ids.intern_endpoint(endpoint);
        self.table.set_endpoint(me, endpoint);
        self.sync_nofailover(ctx.config);
    }

    /// Checks the keys loaded from disk against the slot assignments, and reconciles any
    /// differences. Returns the slots whose keys must be deleted (§12.4).
    pub(crate) fn verify_slots(
        &mut self,
        ctx: &mut BusCtx<'_>,
        slots_with_keys: &[Slot],
    ) -> Vec<Slot> {
        let mut slots_to_clear = Vec::new();
        let mut changed = false;
        for &slot in slots_with_keys {
            // Keys are expected in the slots that this node owns or imports.
            let owner = self.slots.owner(slot);
            if owner == Some(self.myself) || self.slots.importing.contains_key(&slot) {
                continue;
            }

            match owner {
                None if proposed::skips_claims_without_peers(self) => continue,
                None => {
                    self.log(ctx, BusLine::KeysOfNoNode { slot });
                    self.add_slot(slot, self.myself);
                }
                Some(_) if later::deletes_foreign_keys(self) => {
                    self.log(ctx, BusLine::KeysOfOtherNodeDeleted { slot });
                    slots_to_clear.push(slot);
                }
                Some(owner) => {
                    self.log(ctx, BusLine::KeysOfOtherNode { slot });
                    self.slots.importing.insert(slot, owner);
                }
            }
            changed = true;
        }

        if changed {
            self.save_and_sync_config(ctx);
        }
        slots_to_clear
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::lab::{Lab, id, slot};
    use crate::process::Disk;
    use crate::wire::packet::Epoch;
    use sim_core::Version;

    fn restarted(text: &str) -> Lab {
        let disk = |_| Disk { nodes_conf: Some(text.into()), ..Disk::default() };
        Lab::start(1, disk, Config::default())
    }

    #[test]
    fn older_version_ignores_shard_ids_12_3_3() {
        let version = Version::named("redis-8.2").unwrap();
        let lab = Lab::start(1, |_| Disk::default(), Config::for_version(version));
        let text = lab.saved[0].as_deref().unwrap();
        let (begin, rest) = text.split_once(",,tls-port=0,shard-id=").unwrap();
        assert!(rest.get(40..).is_some_and(|rest| rest.starts_with(" myself,master - ")), "{text}");
        let mut old = restarted(text);
        assert_eq!(old.line(0, 0).split(' ').next(), begin.split(' ').next());
    }

    #[test]
    fn saved_config_round_trips_12_1() {
        let mut lab = Lab::formed(3, 2, 15_000);
        lab.run(3_000);
        let failing = lab.peer(0, 2);
        lab.act(0, |node, ctx| {
            node.bus.table.set_flags(failing, Flags::FAIL);
            node.bus.slots.migrating.insert(slot(3), failing);
            node.bus.last_vote_epoch = crate::wire::packet::Epoch(2);
            node.bus.save_config(ctx);
        });
        let text = lab.saved[0].clone().unwrap();
        assert!(text.ends_with("vars currentEpoch 3 lastVoteEpoch 2\n"));
        let mut again = restarted(&text);
        let saved: Vec<String> = (0..5).map(|node| lab.line(0, node)).collect();
        for (node, line) in saved.iter().enumerate() {
            let loaded = again.line(0, node);
            let stable = |line: &str| {
                let mut words: Vec<String> = line.split(' ').map(str::to_owned).collect();
                words.drain(4..6);
                words.retain(|word| !word.ends_with("connected"));
                words
            };
            assert_eq!(stable(&loaded), stable(line));
        }
        assert_eq!(again.node(0).bus.last_vote_epoch.0, 2);
    }

    #[test]
    fn load_resets_ping_and_pong_times_12_3_6() {
        let text = format!(
            "{} :0@0 myself,master - 0 0 0 connected\n\
             {} 10.0.0.2:7000@17000 master - 1622092214001 0 1 connected\n\
             {} 10.0.0.3:7000@17000 master,fail - 0 1622092214001 2 connected\n",
            id(0),
            id(1),
            id(2)
        );
        let mut lab = restarted(&text);
        let [pinged, answered] = [1, 2].map(|node| lab.peer(0, node));
        let now = lab.now.millis();
        let table = &lab.node(0).bus.table;
        let recent = |time: Millis| !time.is_never() && now - time < Millis(10);
        assert!(recent(table.ping_sent(pinged)) && table.pong_received(pinged).is_never());
        assert!(recent(table.pong_received(answered)) && table.ping_sent(answered).is_never());
        assert!(
            recent(table.history(answered).fail_time),
            "the FAIL time should restart (§12.3.4)"
        );
        assert_eq!(
            lab.node(0).bus.current_epoch.0,
            2,
            "currentEpoch should be the highest epoch (§12.3.10)"
        );
    }

    #[test]
    fn forward_reference_creates_one_node_12_3_3() {
        let text = format!(
            "{} 10.0.0.2:7000@17000 slave {} 0 0 7 connected\n\
             {} :0@0 myself,master - 0 0 7 connected 0-5 [6->-{}]\n",
            id(1),
            id(0),
            id(0),
            id(3)
        );
        let mut lab = restarted(&text);
        let [me, replica, mentioned] = [0, 1, 3].map(|node| lab.peer(0, node));
        let bus = &lab.node(0).bus;
        assert_eq!(bus.table.len(), 3);
        assert_eq!(bus.table.replicas(me), [replica]);
        assert_eq!(bus.table.peer(replica).replica_of(), Some(me));
        assert_eq!(bus.table.flags(mentioned), Flags::NONE);
        assert_eq!(bus.slots.migrating.get(&slot(6)), Some(&mentioned));
        assert!(lab.line(0, 3).contains(" :0@0 noflags - 0 0 0 disconnected"));
    }

    #[test]
    fn saved_config_is_a_snapshot_12_2() {
        let mut lab = Lab::formed(3, 1, 15_000);
        lab.act(0, |node, ctx| node.bus.save_and_sync_config(ctx));
        lab.node(0).bus.del_slot(slot(0));
        lab.act(0, |node, ctx| node.bus.save_and_sync_config(ctx));
        let later = lab.saved[0].clone().unwrap();
        let (other, replica) = (lab.peer(0, 1), lab.peer(0, 3));
        let bus = &mut lab.node(0).bus;
        bus.del_node_slots(other);
        bus.table.set_flags(other, Flags::FAIL);
        bus.table.remove(replica);
        bus.last_vote_epoch = Epoch(9);
        assert!(later.contains(&format!("{} 10.0.0.2:7000@17000 master - ", id(1))), "{later:?}");
        assert!(later.contains(" 1-5460\n") && later.contains(" 5461-10921\n"), "{later:?}");
        assert!(later.contains(&format!(" slave {} ", id(0))), "{later:?}");
        assert!(later.ends_with("lastVoteEpoch 0\n"), "{later:?}");
    }

    #[test]
    fn the_first_claimant_of_a_slot_keeps_it_12_3_8() {
        let text = format!(
            "{} :0@0 myself,master - 0 0 1 connected 0-5\n\
             {} 10.0.0.2:7000@17000 master - 0 0 2 connected 3-9\n",
            id(0),
            id(1)
        );
        let mut lab = restarted(&text);
        assert!(lab.line(0, 0).ends_with(" 0-5"));
        assert!(lab.line(0, 1).ends_with(" 6-9"));
    }

    #[test]
    fn unassigned_slot_with_keys_is_claimed_12_4() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.clear_records();
        lab.node(0).bus.del_slot(slot(12_182));
        for key in ["foo", "{06S}"] {
            lab.node(0).keys.insert_string(key.as_bytes(), b"");
        }
        lab.act(0, |node, ctx| node.verify_keys(ctx));
        let me = lab.peer(0, 0);
        assert_eq!(lab.node(0).bus.slots.owner(slot(12_182)), Some(me));
        assert!(
            lab.logged(0, "I have keys for unassigned slot 12182. Taking responsibility for it.")
        );
        assert_eq!(lab.saves, [(0, true)]);
    }

    #[test]
    fn foreign_slot_with_keys_is_set_importing_12_4() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.node(0).keys.insert_string(b"foo", b"");
        lab.act(0, |node, ctx| node.verify_keys(ctx));
        let owner = lab.peer(0, 2);
        assert_eq!(lab.node(0).bus.slots.importing.get(&slot(12_182)), Some(&owner));
        assert!(lab.logged(
            0,
            "I have keys for slot 12182, but the slot is assigned to another node. Setting it to \
             importing state."
        ));
    }

    #[test]
    fn replicas_skip_key_verification_12_4() {
        let mut lab = Lab::formed(3, 1, 15_000);
        lab.record_debug_lines();
        lab.clear_records();
        lab.node(3).keys.insert_string(b"foo", b"");
        lab.act(3, |node, ctx| node.verify_keys(ctx));
        assert!(lab.lines.is_empty() && lab.saves.is_empty());
    }

    #[test]
    fn link_and_pong_changes_are_not_saved_12_2() {
        let mut lab = Lab::formed(3, 0, 3_000);
        lab.run(3_000);
        lab.clear_records();
        lab.run(5_000);
        assert!(lab.saves.is_empty());
        lab.kill(2);
        lab.run(3_500);
        let peer = lab.peer(0, 2);
        let saved = lab.saves.iter().filter(|(node, _)| *node == 0).count();
        let flags = lab.node(0).bus.table.flags(peer);
        assert!(saved == 0 || flags.any(Flags::FAIL), "PFAIL should not trigger a save");
    }
}
