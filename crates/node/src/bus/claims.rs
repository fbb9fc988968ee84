//! Claims of slots: a greater configEpoch wins (§5.6.5-§5.6.8, §5.8, §5.10, §5.11).

use std::sync::Arc;

use crate::Node;
use crate::bus::{Bus, BusLine, Todo};
use crate::effect::Ctx;
use crate::effect::end::Bug;
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{Body, Epoch, Packet};
use sim_store::rules::version::Release::Valkey;
use sim_store::rules::{Defect, Rule};
use sim_store::slot::{Slot, SlotSet};

/// Where the number of slots stands in the record of a node.
const OFFSET_OF_NUMSLOTS: u64 = 0x848;

/// What a claim took from its former owners.
#[derive(Debug, Default)]
struct Rebound {
    /// How many slots were taken from me, or from my master if I am a replica. If the master is unknown, unassigned
    /// slots count as its own.
    from_my_shard: u16,
    /// Slots that were mine.
    mine: SlotSet,
    /// Those of them that still hold keys.
    dirty: Vec<Slot>,
    /// Whether I keep a slot that I have just imported from the claimer.
    defended: bool,
    /// Slots that nodes of other shards claimed until now, if my release tells of them.
    moved: Vec<(Slot, Slot, PeerIx)>,
}

impl Bus {
    /// Whether the slots that a sender claims differ from those that I assign to it, or to its master
    /// (§5.6.5). Equal sets are made one, so that they are equal at a glance next time.
    fn claim_differs(&mut self, sender: PeerIx, claimed: &Arc<SlotSet>) -> bool {
        let Some(master) = self.slot_speaker(sender) else { return false };
        let mine = &mut self.table.peer_mut(master).slots;
        if Arc::ptr_eq(mine, claimed) {
            return false;
        }
        let equal = **mine == **claimed;
        if equal {
            *mine = Arc::clone(claimed);
        }
        !equal
    }

    /// The first of some slots whose owner has a greater epoch than this, and its owner (§5.6.7, §8.4).
    pub(crate) fn newer_owner(&self, slots: &SlotSet, epoch: Epoch) -> Option<(Slot, PeerIx)> {
        let parts = slots.runs().flat_map(|run| self.slots.parts(run));
        let is_claimed = |slot: &Slot| !self.unclaimed().contains(slot);
        let owners = parts.filter_map(|((first, last), owner)| Some((first, last, owner?)));
        let mut newer = owners.filter(|&(_, _, owner)| self.table.peer(owner).config_epoch > epoch);
        newer.find_map(|(first, last, owner)| Some((first.up_to(last).find(is_claimed)?, owner)))
    }

    /// The failed owner of some slots that a master claims with the same epoch (`dead-owners-are-told-of`).
    fn dead_rival(&self, sender: PeerIx, packet: &Packet, slots: &SlotSet) -> Option<PeerIx> {
        let tells = self.rules.version.has(Rule::DeadOwnersAreToldOf);
        if !tells || !self.table.flags(sender).is_master() {
            return None;
        }
        let mut owners = slots.runs().flat_map(|run| self.slots.parts(run)).filter_map(|it| it.1);
        owners.find(|&owner| {
            self.table.flags(owner).any(Flags::FAIL)
                && self.table.peer(owner).config_epoch == packet.config_epoch
        })
    }

    /// The slots of a node, as far as it claims them itself.
    pub(crate) fn claimed_slots(&self, of: PeerIx) -> Arc<SlotSet> {
        let slots = &self.table.peer(of).slots;
        if self.unclaimed().is_empty() {
            return Arc::clone(slots);
        }
        let mut claimed = SlotSet::clone(slots);
        self.unclaimed().iter().for_each(|&slot| claimed.remove(slot));
        Arc::new(claimed)
    }

    /// Notes which slots a node owns and does not claim any more (since Redis 7.0).
    fn note_unclaimed(&mut self, claimer: PeerIx, claimed: &SlotSet) {
        if self.rules.version.has(Rule::UnclaimedSlotsAreFree) {
            self.claimed_again(|slot| claimed.contains(slot));
            let left = self.table.peer(claimer).slots.without(claimed);
            self.add_unclaimed(&left);
        }
    }

    /// Binds every claimed slot to the claimer, unless its owner has the same or a greater epoch (§5.8.3). `has_keys`
    /// says whether I hold keys of a slot.
    fn rebind(
        &mut self,
        claimer: PeerIx,
        epoch: Epoch,
        claimed: &SlotSet,
        has_keys: impl Fn(Slot) -> bool,
    ) -> Rebound {
        let my_shard = self.slot_speaker(self.myself);
        let epochs_count = !self.rules.defects.has(Defect::ClaimsIgnoreEpochs);
        let keeps = |owner| epochs_count && self.table.peer(owner).config_epoch >= epoch;
        let mut rebound = Rebound::default();
        let mut taken = SlotSet::default();
        let wanted = claimed.without(&self.table.peer(claimer).slots);
        let imports_stay = !self.rules.version.has(Rule::ImportsFollowFailovers);
        let tells = self.rules.version.is_valkey();
        for ((first, last), owner) in wanted.runs().flat_map(|run| self.slots.parts(run)) {
            let is_kept = owner.is_some_and(keeps);
            if let Some(owner) = owner.filter(|_| tells && !is_kept)
                && !self.same_shard(owner, claimer)
                && !self.unclaimed().contains(&first)
            {
                rebound.moved.push((first, last, owner));
            }
            if is_kept && self.unclaimed().is_empty() {
                continue;
            }
            let mine = owner == Some(self.myself);
            let from_my_shard = owner == my_shard;
            let are_alike = self.slots.importing.is_empty() && (!mine || self.imported.is_empty());
            if !is_kept && are_alike {
                let slots = first.up_to(last).len() as u16;
                rebound.from_my_shard += if from_my_shard { slots } else { 0 };
                taken.insert_run(first, last);
                if mine {
                    rebound.mine.insert_run(first, last);
                    rebound.dirty.extend(first.up_to(last).filter(|&slot| has_keys(slot)));
                }
                continue;
            }
            for slot in first.up_to(last) {
                let is_imported = imports_stay && self.slots.importing.contains_key(&slot);
                if is_imported || is_kept && !self.unclaimed().contains(&slot) {
                    continue;
                }
                if mine && self.imported.get(&slot).is_some_and(|(from, _)| *from == claimer) {
                    rebound.defended = true;
                    continue;
                }
                if mine {
                    rebound.mine.insert(slot);
                    rebound.dirty.extend(has_keys(slot).then_some(slot));
                }
                rebound.from_my_shard += u16::from(from_my_shard);
                taken.insert(slot);
            }
        }
        if !taken.is_empty() {
            self.take_slots(&taken, claimer);
            self.todo.add(Todo::SAVE | Todo::UPDATE | Todo::FSYNC);
        }
        rebound
    }
}

impl Node {
    /// Compares what a known sender claims with what I know, takes over what is newer and tells it
    /// what is older (§5.6.5-§5.6.8).
    pub(crate) fn compare_claim(&mut self, ctx: &mut Ctx<'_>, sender: PeerIx, packet: &Packet) {
        let is_master = self.bus.table.flags(sender).is_master();
        if !is_master && self.bus.rules.version.has(Rule::ReplicasClaimNothing) {
            return;
        }
        if self.bus.claim_differs(sender, &packet.slots) {
            let (by, shard) = (self.bus.id_of(ctx.ids, sender), self.bus.shard_id(ctx.ids, sender));
            self.log_cluster(ctx, BusLine::OtherSlots { by, shard });
            if is_master || self.bus.rules.defects.has(Defect::ReplicasClaimSlots) {
                self.update_slots(ctx, sender, packet.config_epoch, &packet.slots);
                self.bus.note_unclaimed(sender, &packet.slots);
            }
            let foreign = packet.slots.without(&self.bus.table.peer(sender).slots);
            let newer = self.bus.newer_owner(&foreign, packet.config_epoch);
            let owner = newer.map(|(_, owner)| owner);
            if let Some(owner) = owner.or_else(|| self.bus.dead_rival(sender, packet, &foreign)) {
                self.correct_claim(ctx, sender, owner);
            }
        }
        let mine = self.bus.table.peer(self.bus.myself).config_epoch;
        // An old packet may carry an epoch that its sender has left behind.
        let theirs = self.bus.table.peer(sender).config_epoch;
        let collides = packet.config_epoch == mine && theirs == mine;
        if self.bus.is_master() && is_master && collides {
            self.resolve_epoch_collision(ctx, sender);
        }
    }

    /// Tells a sender of old claims about one owner of its slots (§5.6.7).
    fn correct_claim(&mut self, ctx: &mut Ctx<'_>, sender: PeerIx, owner: PeerIx) {
        let by = self.bus.id_of(ctx.ids, sender);
        self.log_cluster(ctx, BusLine::OldClaim { by, owner: self.bus.id_of(ctx.ids, owner) });
        self.send_update(ctx, sender, owner);
    }

    /// Takes over a claim of slots, and follows it if it took the last slot of my shard (§5.8).
    fn update_slots(&mut self, ctx: &mut Ctx<'_>, by: PeerIx, epoch: Epoch, claimed: &SlotSet) {
        if by == self.bus.myself {
            return self.log_cluster(ctx, BusLine::UpdateAboutMe);
        }
        let my_shard = self.bus.slot_speaker(self.bus.myself);
        let (keys, now) = (&self.keys, ctx.now.millis());
        self.bus.imported.retain(|_, (_, until)| now < *until);
        let rebound = self.bus.rebind(by, epoch, claimed, |slot| keys.count_in_slot(slot) > 0);
        if rebound.defended {
            self.bump_epoch_without_consensus(ctx);
        }
        self.tell_of_moved(ctx, by, &rebound.moved);
        let is_migrated = !rebound.mine.is_empty() && self.slots_lost(ctx, &rebound.mine);
        let loses = rebound.from_my_shard > 0;
        let left = match my_shard {
            Some(ix) => self.bus.table.peer(ix).slot_count,
            // It counts the slots of a master that it does not know.
            None if loses => return self.crash(ctx, Bug::Segfault(OFFSET_OF_NUMSLOTS)),
            None => 0,
        };
        let follow = self.config.allow_replica_migration || claimed.len() == rebound.from_my_shard;
        let stays =
            self.bus.is_master() && self.bus.rules.defects.has(Defect::OldMastersStayMasters);
        if loses && left == 0 && follow && !stays {
            let (of, shard) = (self.bus.id_of(ctx.ids, by), self.bus.shard_id(ctx.ids, by));
            self.log_cluster(ctx, BusLine::NowReplica { of, shard });
            let was_master = self.bus.is_master();
            self.set_my_master(ctx, by);
            if was_master {
                self.data_was_the_masters();
            }
            self.bus.todo.add(Todo::SAVE | Todo::UPDATE | Todo::FSYNC);
        } else if let Some(top) = self.grandmaster(Rule::ReplicasFollowMasters) {
            self.log_cluster(ctx, BusLine::SubReplica { of: self.bus.id_of(ctx.ids, top) });
            self.set_my_master(ctx, top);
            self.bus.todo.add(Todo::SAVE | Todo::UPDATE | Todo::FSYNC);
        } else if is_migrated {
            self.drop_migrated_keys(ctx, &rebound.dirty);
        } else {
            for slot in rebound.dirty {
                self.keys.delete_slot(slot);
            }
        }
    }

    /// I have imported a slot. What was sent before the former owner had heard of it may say that it is still there.
    pub(crate) fn defend_import(&mut self, ctx: &Ctx<'_>, slot: Slot, from: PeerIx) {
        if self.bus.rules.version.has(Rule::ImportsAreDefended) {
            let until = ctx.now.millis() + self.config.node_timeout;
            self.bus.imported.insert(slot, (from, until));
        }
    }

    /// What I have is what the shard had until now. How old that is counts from now on, in versions in which it counts
    /// for an old master at all (`old-masters-have-fresh-data`).
    fn data_was_the_masters(&mut self) {
        self.replication.has_synced = true;
        if self.bus.rules.version.has(Rule::OldMastersHaveFreshData) {
            self.replication.down_since = self.unix_now();
        }
    }

    /// Slots have gone to another shard, so an operator has moved them. I do not give them away any more.
    fn tell_of_moved(&mut self, ctx: &mut Ctx<'_>, to: PeerIx, moved: &[(Slot, Slot, PeerIx)]) {
        let in_ranges = matches!(self.bus.rules.version.release(), Valkey(9.., ..));
        let (id, shard) = (self.bus.id_of(ctx.ids, to), self.bus.shard_id(ctx.ids, to));
        for &(first, last, owner) in moved {
            if !self.bus.same_shard(to, self.bus.myself) {
                self.end_migrations(ctx, first, last);
            }
            let (from, from_shard) =
                (self.bus.id_of(ctx.ids, owner), self.bus.shard_id(ctx.ids, owner));
            let mut tell = |first, last| {
                let line = BusLine::SlotsMoved { first, last, from, from_shard, to: id, shard };
                self.log_cluster(ctx, line);
            };
            match in_ranges {
                true => tell(first, last),
                false => first.up_to(last).for_each(|slot| tell(slot, slot)),
            }
        }
    }

    fn end_migrations(&mut self, ctx: &mut Ctx<'_>, first: Slot, last: Slot) {
        let ended: Vec<(Slot, PeerIx)> =
            self.bus.slots.migrating.range(first..=last).map(|(slot, to)| (*slot, *to)).collect();
        for (slot, to) in ended {
            self.bus.slots.migrating.remove(&slot);
            let (to, shard) = (self.bus.id_of(ctx.ids, to), self.bus.shard_id(ctx.ids, to));
            self.log_cluster(ctx, BusLine::MigrationEnds { slot, to, shard });
        }
    }

    /// The master of my master, if that has become a replica, and I go over to it by this rule.
    pub(crate) fn grandmaster(&self, by: Rule) -> Option<PeerIx> {
        let top = self.bus.table.peer(self.bus.my_master()?).replica_of()?;
        (self.bus.rules.version.has(by) && top != self.bus.myself).then_some(top)
    }

    /// UPDATE: the sender tells me what another node owns (§5.10).
    pub(crate) fn receive_update(&mut self, ctx: &mut Ctx<'_>, packet: &Packet) {
        let Body::Update { node, config_epoch, slots } = &packet.body else { return };
        let Some(about) = self.bus.table.find(*node) else { return };
        let old = self.bus.table.peer(about).config_epoch;
        let mine = self.bus.table.peer(self.bus.myself).config_epoch;
        let is_dead_rival = self.bus.rules.version.has(Rule::DeadOwnersAreToldOf)
            && self.bus.is_master()
            && about != self.bus.myself
            && mine == *config_epoch;
        if old >= *config_epoch && !is_dead_rival {
            return;
        }
        if let Some(sender) = self.bus.table.find(packet.sender) {
            let of = |ix| (self.bus.id_of(ctx.ids, ix), self.bus.shard_id(ctx.ids, ix));
            let ((by, by_shard), (about, shard)) = (of(sender), of(about));
            let new = *config_epoch;
            let line = BusLine::UpdateReceived { by, by_shard, about, shard, old, new };
            self.log_cluster(ctx, line);
        }
        if self.bus.table.flags(about).is_replica() {
            self.make_master(ctx, about);
        }
        self.bus.set_config_epoch(ctx, about, old.max(*config_epoch));
        self.bus.todo.add(Todo::SAVE | Todo::FSYNC);
        self.update_slots(ctx, about, *config_epoch, slots);
        if is_dead_rival && self.bus.is_master() {
            self.leave_epoch(ctx, about);
        }
    }
}

#[cfg(test)]
mod tests;
