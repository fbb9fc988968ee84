//! Convergence of replication: each replica has a link to its master, and the same data.
//!
//! Records do not contain keys, so this check inspects the nodes when a report is requested.

use crate::invariants::messages::ViolationKind;
use crate::invariants::properties::PropertyChecker;
use crate::invariants::{Invariant, Report};
use crate::network::NodeNo;
use crate::world::{ProcessStatus, World};
use sim_core::{SlotSet, Span, Time};
use sim_node::SyncFailure;
use sim_node::config::Config;
use sim_node::{Node, NodeRole};
use sim_store::keys::digest;

/// The state of a replica in relation to its master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicaState {
    /// The link is up, and the keys in the master's slots are equal.
    InSync,
    /// The link is up, but the data cannot be compared because the offsets differ.
    Streaming,
    /// The data differs at the same replication offset.
    Diverged,
    /// The replica connects to an address that is not its master's.
    WrongAddress,
    /// The link is down. A stuck attempt to sync is only abandoned after the given time.
    LinkDown(Span),
    /// A node does not reply, or is in a load or a slowed save, which may take any time. Nor does a
    /// link that was down from the start have to return.
    Undecided,
}

impl ReplicaState {
    /// Returns the state of a replica that has the right address but no link.
    #[must_use]
    pub fn without_link(replica: &Config, master: &Config) -> ReplicaState {
        let password = replica.get("masterauth").unwrap_or_default();
        if master.rdb_key_save_delay != 0 || password == SyncFailure::HELD_DOWN_PASSWORD {
            return ReplicaState::Undecided;
        }
        let seconds = replica.repl_timeout + master.repl_diskless_sync_delay;
        ReplicaState::LinkDown(Span::secs(seconds.unsigned_abs()))
    }

    /// Inspects a simulated replica and its master.
    pub(in crate::invariants) fn simulated(
        world: &World,
        replica_node: NodeNo,
        master_node: NodeNo,
    ) -> ReplicaState {
        if world.status(replica_node) == ProcessStatus::Blocked
            || world.status(master_node) == ProcessStatus::Blocked
        {
            return ReplicaState::Undecided;
        }
        let Some(replica) = world.node(replica_node) else { return ReplicaState::Undecided };
        let Some(master) = world.node(master_node) else { return ReplicaState::Undecided };
        if replica.is_loading() || master.is_loading() {
            return ReplicaState::Undecided;
        }

        if world.upstream_of(replica_node) != Some(master_node) {
            return ReplicaState::WrongAddress;
        }
        if !replica.replication.upstream.is_connected() {
            return match ReplicaState::without_link(&replica.config, &master.config) {
                // The replica may have to wait for the transfer to another one.
                ReplicaState::LinkDown(delay) => {
                    ReplicaState::LinkDown(delay + master.keys.ballast.restart_time())
                }
                state => state,
            };
        }

        // The data is only comparable at the same offset.
        if replica.replication.history.position() != master.replication.history.position() {
            return ReplicaState::Streaming;
        }
        let Some(bus) = master.cluster() else { return ReplicaState::Undecided };
        if has_same_data(replica, master, &bus.table.peer(bus.myself).slots) {
            ReplicaState::InSync
        } else {
            ReplicaState::Diverged
        }
    }
}

/// Compares the keys that a failover would hand over, as DEBUG DIGEST does. Some releases leave the
/// keys of a lost slot on the replicas, where no client can read them.
fn has_same_data(replica: &Node, master: &Node, slots: &SlotSet) -> bool {
    // Each of the master's keys must be on the replica, with the same value.
    let mut is_same = true;
    let mut master_keys = 0;
    master.keys.for_each_entry(&mut |database, key, entry| {
        if is_same && slots.contains(key.slot) {
            let copy = replica.keys.get_in(database, key);
            is_same =
                copy == Some(entry) || digest::of_entry(copy) == digest::of_entry(Some(entry));
            master_keys += 1;
        }
    });
    if !is_same {
        return false;
    }

    // The replica must have no other keys in these slots.
    if replica.keys.total_len() == master_keys {
        return true;
    }
    let mut replica_keys = 0;
    replica.keys.for_each_entry(&mut |_, key, _| {
        if slots.contains(key.slot) {
            replica_keys += 1;
        }
    });
    replica_keys == master_keys
}

impl PropertyChecker {
    /// Checks each replica that is in a core with its master, and adds the results to `report`.
    /// `inspect` is called with the replica and the master.
    pub fn check_replication(
        &self,
        now: Time,
        inspect: &dyn Fn(NodeNo, NodeNo) -> ReplicaState,
        report: &mut Report,
    ) {
        let converge_by = self.convergence_deadline();
        for core in self.cores() {
            for replica in core.members() {
                let NodeRole::Replica(Some(master_id)) = replica.view.role() else { continue };
                let Some(master) = core.member(master_id) else { continue };
                // `replicas::check` reports a replica that follows another replica.
                if master.view.role() != NodeRole::Master {
                    continue;
                }

                let (kind, deadline) = match inspect(replica.node, master.node) {
                    ReplicaState::InSync | ReplicaState::Streaming => continue,
                    ReplicaState::Diverged => (ViolationKind::ReplicaDataDiffers, converge_by),
                    ReplicaState::WrongAddress => {
                        (ViolationKind::ReplicaUsesWrongAddress, converge_by)
                    }
                    ReplicaState::LinkDown(retry_delay) => {
                        (ViolationKind::ReplicaLinkDown, converge_by + retry_delay)
                    }
                    ReplicaState::Undecided => {
                        report.mark_undecided(Invariant::Convergence);
                        continue;
                    }
                };
                if now < deadline {
                    report.mark_undecided(Invariant::Convergence);
                } else {
                    // The state is only known for this instant, not for the deadline.
                    report.add_outcome(kind, now, vec![replica.node, master.node]);
                }
            }
        }
    }
}
