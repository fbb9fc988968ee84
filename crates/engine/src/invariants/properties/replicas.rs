//! Convergence of the replication topology: each member of the core ends up in the right role.

use std::collections::BTreeMap;

use crate::invariants::messages::ViolationKind;
use crate::invariants::properties::core::{HealthyCore, Member};
use crate::invariants::state::ObservedState;
use crate::invariants::{Invariant, Report};
use crate::network::NodeNo;
use crate::world::view::NodeView;
use sim_core::{NodeIx, Time};
use sim_node::NodeRole;

/// Checks that each member has the right role, and that each replica follows a working master.
pub(super) fn check(core: &HealthyCore<'_>, deadline: Time, report: &mut Report) {
    let mut replicas_by_master: BTreeMap<NodeIx, Vec<&NodeView>> = BTreeMap::new();
    for member in core.members() {
        if core.failovers.was_replaced(member.id) {
            check_replaced_master(core, member, deadline, report);
        }

        let NodeRole::Replica(Some(master_id)) = member.view.role() else { continue };
        report.checked(Invariant::ReplicasFollowMasters);
        match core.member(master_id) {
            Some(master) if master.view.role() == NodeRole::Master => {
                replicas_by_master.entry(master_id).or_default().push(member.view);
            }
            Some(_) => {
                report.add_outcome(ViolationKind::FollowsReplica, deadline, vec![member.node])
            }
            // The master is unhealthy or unreachable. Following it is only wrong once it has been
            // replaced.
            None => {
                let has_successor =
                    !core.masters.contains(&master_id) && core.has_master_in_shard_of(master_id);
                if has_successor {
                    report.add_outcome(ViolationKind::FollowsDeadNode, deadline, vec![member.node]);
                }
            }
        }
    }

    check_orphans(core, &replicas_by_master, deadline, report);
    core.failovers.check_manual_failovers(core, deadline, report);
}

/// Checks that a replaced master does not remain a master without slots.
fn check_replaced_master(
    core: &HealthyCore<'_>,
    member: Member<'_>,
    deadline: Time,
    report: &mut Report,
) {
    let ownership = &core.state.ownership;
    let shard_has_slots = core.masters.iter().any(|&id| ownership.is_same_shard(id, member.id));
    if !shard_has_slots {
        return;
    }

    report.checked(Invariant::OldMastersBecomeReplicas);
    if member.view.role() == NodeRole::Master && ownership.slots_of(member.id).is_empty() {
        report.add_outcome(ViolationKind::OldMasterNotDemoted, deadline, vec![member.node]);
    }
}

fn listed_replicas(view: &NodeView, master: NodeIx) -> impl Iterator<Item = NodeIx> {
    view.known().filter(move |&peer| view.role_of(peer) == NodeRole::Replica(Some(master)))
}

/// Returns true if any node receives the writes of a master. That node may be outside the core.
fn has_working_replica(state: &ObservedState, master: NodeIx, master_node: NodeNo) -> bool {
    state.view.nodes().any(|(node, view)| {
        view.role() == NodeRole::Replica(Some(master))
            && view.is_responsive()
            && view.master_link()
            && state.faults.is_connected(node, master_node)
    })
}

/// Checks that a master that has lost all its replicas gets a spare one (§8.7).
fn check_orphans(
    core: &HealthyCore<'_>,
    replicas_by_master: &BTreeMap<NodeIx, Vec<&NodeView>>,
    deadline: Time,
    report: &mut Report,
) {
    let Some(spare_view) = find_spare(replicas_by_master) else { return };

    for &master in core.masters.iter().filter(|id| !replicas_by_master.contains_key(id)) {
        let Some(Member { node, view: master_view, .. }) = core.member(master) else { continue };
        if has_working_replica(core.state, master, node) {
            continue;
        }

        // A master that never had a replica is not an orphan, unless it was one itself (§2.3).
        let had_replica = listed_replicas(master_view, master).next().is_some()
            || core.failovers.is_old_master_down(master, core);
        if !had_replica {
            continue;
        }

        // A spare goes by its own FAIL flags, and it may know of replicas that the master does not.
        let has_lost_all = listed_replicas(master_view, master)
            .chain(listed_replicas(spare_view, master))
            .all(|replica| {
                core.state.view.named(replica).is_none() || spare_view.marks_failed(replica)
            });
        if has_lost_all {
            report.checked(Invariant::OrphansGetReplicas);
            report.add_outcome(ViolationKind::NoReplicaMigration, deadline, vec![node]);
        }
    }
}

/// Returns a replica of one of the masters with the most replicas, provided that all replicas of
/// those masters are able to migrate.
fn find_spare<'a>(replicas: &BTreeMap<NodeIx, Vec<&'a NodeView>>) -> Option<&'a NodeView> {
    let most_replicas = replicas.values().map(Vec::len).max()?;
    let mut spares = replicas.values().filter(|group| group.len() == most_replicas).flatten();

    for spare in spares.clone() {
        let settings = spare.settings();
        let barrier = settings.migration_barrier.max(1) as usize;
        if !settings.allow_replica_migration || most_replicas <= barrier || !spare.state_ok() {
            return None;
        }
    }
    spares.next().copied()
}
