//! Convergence of replication: each replica has a link to its master, and the same data.
//!
//! Records do not contain keys, so this check inspects the nodes when a report is requested.

use crate::invariants::messages::ViolationKind;
use crate::invariants::properties::PropertyChecker;
use crate::invariants::{Invariant, Report};
use crate::network::NodeNo;
use crate::world::World;
use sim_node::Node;
use sim_node::config::Config;
use sim_node::effect::notice::NodeRole;
use sim_store::keys::digest;
use sim_store::time::{Span, Time};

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
    /// A node does not reply, or is in a load or a slowed save, which may take any time.
    Undecided,
}

impl ReplicaState {
    /// Returns the state of a replica that has the right address but no link.
    #[must_use]
    pub fn without_link(replica: &Config, master: &Config) -> ReplicaState {
        if master.rdb_key_save_delay != 0 {
            return ReplicaState::Undecided;
        }
        let seconds = replica.repl_timeout + master.repl_diskless_sync_delay;
        ReplicaState::LinkDown(Span::secs(seconds.unsigned_abs()))
    }

    pub(in crate::invariants) fn simulated(
        world: &World,
        replica: NodeNo,
        master: NodeNo,
    ) -> ReplicaState {
        let (Some(follower), Some(leader)) = (world.node(replica), world.node(master)) else {
            return ReplicaState::Undecided;
        };
        if follower.is_loading() || leader.is_loading() {
            return ReplicaState::Undecided;
        }
        if world.upstream_of(replica) != Some(master) {
            return ReplicaState::WrongAddress;
        }
        if !follower.replication.upstream.is_connected() {
            return ReplicaState::without_link(&follower.config, &leader.config);
        }
        if follower.replication.history.position() != leader.replication.history.position() {
            return ReplicaState::Streaming;
        }
        if has_same_data(follower, leader) { ReplicaState::InSync } else { ReplicaState::Diverged }
    }
}

/// Compares the keys that a failover would hand over, as DEBUG DIGEST does. Some releases leave the
/// keys of a lost slot on the replicas, where no client can read them.
fn has_same_data(replica: &Node, master: &Node) -> bool {
    let slots = &master.bus.table.peer(master.bus.myself).slots;
    let mut is_same = true;
    let mut compared = 0;
    master.keys.for_each_entry(&mut |database, key, entry| {
        if is_same && slots.contains(key.slot) {
            let copy = replica.keys.get_in(database, key);
            is_same =
                copy == Some(entry) || digest::of_entry(copy) == digest::of_entry(Some(entry));
            compared += 1;
        }
    });
    if !is_same || replica.keys.total_len() == compared {
        return is_same;
    }

    let mut on_replica = 0;
    replica
        .keys
        .for_each_entry(&mut |_, key, _| on_replica += usize::from(slots.contains(key.slot)));
    on_replica == compared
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
        let converged = self.convergence_deadline();
        for core in self.cores() {
            for (_, replica, view) in core.members() {
                let NodeRole::Replica(Some(master)) = view.role() else { continue };
                let Some((master, master_view)) = core.member(master) else { continue };
                // `replicas::check` reports a replica that follows another replica.
                if master_view.role() != NodeRole::Master {
                    continue;
                }

                let (kind, deadline) = match inspect(replica, master) {
                    ReplicaState::InSync | ReplicaState::Streaming => continue,
                    ReplicaState::Diverged => (ViolationKind::ReplicaDataDiffers, converged),
                    ReplicaState::WrongAddress => {
                        (ViolationKind::ReplicaUsesWrongAddress, converged)
                    }
                    ReplicaState::LinkDown(retry) => {
                        (ViolationKind::ReplicaLinkDown, converged + retry)
                    }
                    ReplicaState::Undecided => {
                        report.leave_undecided(Invariant::Convergence);
                        continue;
                    }
                };
                if now < deadline {
                    report.leave_undecided(Invariant::Convergence);
                } else {
                    // The state is only known for this instant, not for the deadline.
                    report.add_outcome(kind, now, vec![replica, master]);
                }
            }
        }
    }
}
