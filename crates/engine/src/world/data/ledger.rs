//! Builds the record of data from the events that remove keys from a node.

use std::collections::{BTreeMap, BTreeSet};

use crate::network::NodeNo;
use crate::world::data::copies::{CopySearch, ServedKeys};
use crate::world::data::{DataEvidence, DataRecord, DropCause, KeyName, LossEvent, LostKeyGroup};
use crate::world::{Program, RecordPayload, World};
use sim_core::{Span, Time};
use sim_node::{KeyEvent, WriteOrigin};
use sim_store::keys::Keyspace;

/// A node that drops keys one by one, for one reason, has a single loss within this time.
const MERGE_WINDOW: Span = Span::millis(100);

#[derive(Debug, Clone, Default)]
pub(in crate::world) struct KeyLedger {
    losses: Vec<LostKeyGroup>,
    /// The lost keys that no client has written since, each with its index in `losses`.
    missing: BTreeMap<KeyName, usize>,
    /// The keys that clients have deleted and not written since. Their stale copies do not count.
    deleted: BTreeSet<KeyName>,
    /// The time of the last deletion of each key, even if the key has been written since.
    deleted_at: BTreeMap<KeyName, Time>,
    /// The keys that the destination of an atomic migration has rejected, each with that node.
    refused_by: BTreeMap<KeyName, NodeNo>,
}

impl KeyLedger {
    /// Updates the records of deleted and lost keys from the key events of one input. `node` has
    /// already made the changes, so a changed key that it no longer has was deleted.
    fn apply<P: Program>(
        &mut self,
        world: &World<P>,
        node: NodeNo,
        events: impl Iterator<Item = KeyEvent>,
    ) {
        // Only deletions need the served keys, so they are looked up on first use.
        let mut served = None;

        for event in events {
            match event {
                KeyEvent::Changed(name, WriteOrigin::Client) => {
                    // A client's write or deletion supersedes the value that was lost.
                    self.missing.remove(&name);
                    if world.has_copy_on(node, &name) {
                        self.deleted.remove(&name);
                    } else {
                        let served = served.get_or_insert_with(|| ServedKeys::new(world));
                        self.check_deleted(served, name, world.now);
                    }
                }
                KeyEvent::Changed(name, WriteOrigin::Peer) => {
                    if world.has_copy_on(node, &name) {
                        self.withdraw_loss(&name);
                    } else {
                        self.check_dropped(world, node, name, DropCause::MasterDropped);
                    }
                }
                KeyEvent::Dropped(name, cause) => self.check_dropped(world, node, name, cause),
                KeyEvent::Refused(name) => _ = self.refused_by.insert(name, node),
                KeyEvent::Replaced(previous, cause) => {
                    let all_copies = CopySearch::new(world, None);
                    let at_risk = world.keys_missing_from(all_copies, node, &previous);
                    self.check_replaced(world, node, at_risk, cause);
                }
            }
        }
    }

    /// Handles a client's deletion of one copy of a key.
    fn check_deleted(&mut self, served: &ServedKeys<'_>, name: KeyName, now: Time) {
        // Flushing a stale copy does not delete the key that the owner serves.
        if served.contains(name.database, name.key()) {
            return;
        }
        self.deleted_at.insert(name.clone(), now);
        self.deleted.insert(name);
    }

    /// Withdraws the loss of a key that has turned up, if it was missing.
    fn withdraw_loss(&mut self, name: &KeyName) {
        if let Some(index) = self.missing.remove(name) {
            self.losses[index].keys.remove(name);
        }
    }

    fn check_dropped<P: Program>(
        &mut self,
        world: &World<P>,
        node: NodeNo,
        name: KeyName,
        cause: DropCause,
    ) {
        // A later attempt of the import may have succeeded.
        if self.refused_by.get(&name).is_some_and(|&target| world.has_copy_on(target, &name)) {
            self.refused_by.remove(&name);
        }
        if !self.should_exist(&name) || world.copies().any(|(_, keys)| contains_key(keys, &name)) {
            return;
        }

        let mut event = world.loss_event(node, cause);
        if let Some(target) = self.refused_by.remove(&name)
            && cause == DropCause::SlotLost
        {
            event = LossEvent { cause: DropCause::RefusedImport, master: Some(target), ..event };
        }
        self.add_loss(event, name);
    }

    /// Records the keys that were lost when the dataset of `node` was replaced. `at_risk` lists the
    /// keys of the old dataset that no other node has.
    fn check_replaced<P: Program>(
        &mut self,
        world: &World<P>,
        node: NodeNo,
        mut at_risk: Vec<KeyName>,
        cause: DropCause,
    ) {
        // The new dataset may bring back keys that were counted as lost.
        if let Some(keys) = world.copy_on(node) {
            self.withdraw_losses(keys);
        }

        at_risk.retain(|name| !world.has_copy_on(node, name) && self.should_exist(name));
        if at_risk.is_empty() {
            return;
        }
        let event = world.loss_event(node, cause);
        for name in at_risk {
            self.add_loss(event, name);
        }
    }

    /// Withdraws the loss of every missing key that has turned up in `keys`.
    fn withdraw_losses(&mut self, keys: &Keyspace) {
        self.missing.retain(|name, &mut index| {
            let is_restored = contains_key(keys, name);
            if is_restored {
                self.losses[index].keys.remove(name);
            }
            !is_restored
        });
    }

    /// Returns true unless a key is already accounted for as deleted or lost.
    fn should_exist(&self, name: &KeyName) -> bool {
        !self.deleted.contains(name) && !self.missing.contains_key(name)
    }

    fn add_loss(&mut self, event: LossEvent, name: KeyName) {
        let last_event = self.losses.last().and_then(|group| group.event);
        let continues_last = last_event.is_some_and(|last| {
            last.node == event.node
                && last.cause == event.cause
                && event.at.elapsed_since(last.at) <= MERGE_WINDOW
        });
        if !continues_last {
            self.losses.push(LostKeyGroup { event: Some(event), keys: BTreeSet::new() });
        }

        let index = self.losses.len() - 1;
        self.losses[index].keys.insert(name.clone());
        self.missing.insert(name, index);
    }
}

fn contains_key(keys: &Keyspace, name: &KeyName) -> bool {
    keys.get_in(name.database, name.key()).is_some()
}

impl<P: Program> World<P> {
    /// Returns the lost and stranded keys. It is [unobserved](DataEvidence::Unobserved) unless an
    /// observer [has asked for it](crate::world::Observer::wants_data_record).
    #[must_use]
    pub fn data_record(&self) -> DataRecord {
        let mut record = DataRecord::default();
        let Some(ledger) = &self.observers.ledger else { return record };
        record.losses.extend(self.key_losses().cloned());

        // A live key is stranded if it has a copy, but none on a node that clients are sent to.
        let served = ServedKeys::new(self);
        let mut had_keys = !ledger.losses.is_empty() || !ledger.deleted.is_empty();
        for (node, keys) in self.copies() {
            let now = self.clock(node).millis();
            keys.for_each_entry(&mut |database, key, entry| {
                had_keys = true;
                if entry.has_expired(now) || served.contains(database, key) {
                    return;
                }
                let name = KeyName::new(database, key);
                if !ledger.deleted.contains(&name) {
                    record.add_stranded(name, node);
                }
            });
        }

        record.evidence = if had_keys { DataEvidence::AllCopies } else { DataEvidence::NoKeys };
        record
    }

    /// Returns the losses of the [record of data](World::data_record), without its search of every
    /// dataset for stranded keys.
    pub fn key_losses(&self) -> impl Iterator<Item = &LostKeyGroup> {
        let groups = self.observers.ledger.iter().flat_map(|ledger| &ledger.losses);
        groups.filter(|group| !group.keys.is_empty())
    }

    /// Returns the last time at which a client deleted a key, or at which the key expired.
    #[must_use]
    pub fn last_deletion(&self, name: &KeyName) -> Option<Time> {
        self.observers.ledger.as_ref()?.deleted_at.get(name).copied()
    }

    /// Passes the key events that `node` has just reported to the ledger.
    #[inline]
    pub(in crate::world) fn record_key_events(&mut self, node: NodeNo) {
        if self.outbox.key_log.events.is_empty() {
            return;
        }
        let mut events = std::mem::take(&mut self.outbox.key_log.events);
        if self.observers.subscription.keys {
            self.report_key_changes(node, &events);
        }
        self.update_ledger(|ledger, world| ledger.apply(world, node, events.drain(..)));
        self.outbox.key_log.events = events;
    }

    #[cold]
    fn report_key_changes(&mut self, node: NodeNo, events: &[KeyEvent]) {
        for event in events {
            let key = match event {
                KeyEvent::Changed(name, _) | KeyEvent::Dropped(name, _) => Some(&*name.bytes),
                KeyEvent::Replaced(..) => None,
                KeyEvent::Refused(_) => continue,
            };
            self.record(RecordPayload::KeyChanged { node, key });
        }
    }

    /// Returns the keys that only `node` has. A fault that replaces the node's copy calls this
    /// first, and passes the result to [`World::record_replaced_copy`] afterwards.
    pub(in crate::world) fn keys_only_on(&self, node: NodeNo) -> Vec<KeyName> {
        if self.observers.ledger.is_none() {
            return Vec::new();
        }
        let Some(keys) = self.copy_on(node) else { return Vec::new() };

        let other_copies = CopySearch::new(self, Some(node));
        self.keys_missing_from(other_copies, node, keys)
    }

    pub(in crate::world) fn record_replaced_copy(
        &mut self,
        node: NodeNo,
        at_risk: Vec<KeyName>,
        cause: DropCause,
    ) {
        self.update_ledger(|ledger, world| ledger.check_replaced(world, node, at_risk, cause));
    }

    #[cold]
    fn update_ledger(&mut self, update: impl FnOnce(&mut KeyLedger, &World<P>)) {
        let Some(mut ledger) = self.observers.ledger.take() else { return };
        update(&mut ledger, self);
        self.outbox.key_log.wants_writes = self.observers.subscription.keys
            || !ledger.missing.is_empty()
            || !ledger.deleted.is_empty();
        self.observers.ledger = Some(ledger);
    }

    /// Returns the `keys` that `copies` lack, except those that have expired on `node`.
    fn keys_missing_from(
        &self,
        mut copies: CopySearch<'_>,
        node: NodeNo,
        keys: &Keyspace,
    ) -> Vec<KeyName> {
        let now = self.clock(node).millis();
        let mut missing = Vec::new();
        keys.for_each_entry(&mut |database, key, entry| {
            if !entry.has_expired(now) && !copies.contains(database, key) {
                missing.push(KeyName::new(database, key));
            }
        });
        missing
    }

    fn has_copy_on(&self, node: NodeNo, name: &KeyName) -> bool {
        self.copy_on(node).is_some_and(|keys| contains_key(keys, name))
    }

    fn loss_event(&self, node: NodeNo, cause: DropCause) -> LossEvent {
        let master = match cause {
            DropCause::FullResync | DropCause::FailedResync | DropCause::MasterDropped => {
                self.upstream_of(node)
            }
            _ => None,
        };
        let empties_node = self.copy_on(node).is_none_or(|keys| keys.total_len() == 0);
        LossEvent { at: self.now, node, cause, master, empties_node }
    }

    /// Returns the running node at the address from which `replica` replicates.
    pub(crate) fn upstream_of(&self, replica: NodeNo) -> Option<NodeNo> {
        let master = self.node(replica)?.as_node()?.replication.master?;
        let address = (master.ip?, master.port).into();
        self.servers().map(|(node, _)| node).find(|&node| self.address(node) == address)
    }
}
