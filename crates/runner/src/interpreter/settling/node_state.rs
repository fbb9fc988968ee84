//! Samples the state of a node, and describes how it has changed.
//!
//! The state is what the stable form of CLUSTER NODES and CLUSTER INFO shows, and whether a replica's
//! link to its master is up. Bus links are left out, because they come and go while a peer is down.

use std::net::SocketAddr;

use crate::interpreter::reasons::name_of;
use crate::interpreter::view::peers;
use crate::interpreter::{ClusterView, PeerEntry, status_name};
use sim_core::{NodeId, SharedSort, Slot};
use sim_engine::{NodeNo, ProcessStatus};
use sim_node::Flags;
use sim_scenario::plan::Plan;

#[derive(Debug, Clone)]
pub(crate) struct NodeState {
    status: ProcessStatus,
    state_ok: Option<bool>,
    current_epoch: Option<u64>,
    has_master_link: bool,
    revision: Option<u64>,
    /// Is `None` if only the revision is followed, which saves time and memory in a large cluster.
    table: Option<TableSample>,
}

#[derive(Debug, Clone)]
struct TableSample {
    /// Sorted by ID.
    entries: Vec<ListedPeer>,
    slots: Vec<(Slot, Slot, NodeId)>,
}

/// A line of CLUSTER NODES, without the details that differ between nodes that agree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ListedPeer {
    pub(super) id: NodeId,
    pub(super) address: Option<SocketAddr>,
    pub(super) flags: Flags,
    pub(super) master: Option<NodeId>,
    /// Is 0 for a replica, whose line shows the epoch of its master.
    pub(super) config_epoch: u64,
}

/// A difference between two samples of a node.
#[derive(Debug, Clone, Copy)]
pub(crate) enum StateChange {
    Process(ProcessStatus),
    Added(ListedPeer),
    Removed(ListedPeer),
    Edited {
        before: ListedPeer,
        after: ListedPeer,
    },
    Slots,
    /// The node table has changed in a way that was not recorded.
    Table,
    ClusterState {
        is_ok: bool,
    },
    CurrentEpoch(u64),
    MasterLink {
        is_up: bool,
    },
}

impl ListedPeer {
    pub(super) fn of(entry: &PeerEntry) -> ListedPeer {
        let internal = Flags::MYSELF | Flags::MEET | Flags::MIGRATE_TO | Flags::MASTER_FAILED;
        ListedPeer {
            id: entry.id,
            address: entry.address,
            flags: entry.flags.without(internal),
            master: entry.master,
            config_epoch: if entry.flags.is_replica() { 0 } else { entry.config_epoch },
        }
    }

    /// Returns the scenario's name for the peer. Only the address identifies it during a handshake.
    fn name(&self, plan: &Plan, view: &dyn ClusterView) -> String {
        let mut nodes = plan.roster.all();
        let at_address = nodes.find(|&node| Some(view.address(node)) == self.address);
        match at_address {
            Some(node) if self.flags.any(Flags::HANDSHAKE) => plan.name(node),
            _ => name_of(plan, view, self.id),
        }
    }
}

impl NodeState {
    /// Samples a node. Unless `is_detailed`, a change to its table is detected but not described.
    pub(crate) fn of(view: &dyn ClusterView, node: NodeNo, is_detailed: bool) -> NodeState {
        let mut state = NodeState::without_table(view, node);
        if is_detailed || state.revision.is_none() {
            state.table = Some(TableSample::of(view, node));
        }
        state
    }

    fn without_table(view: &dyn ClusterView, node: NodeNo) -> NodeState {
        let is_up = view.is_up(node);
        NodeState {
            // A node is blocked during every fsync, which is no change.
            status: if is_up { ProcessStatus::Running } else { view.status(node) },
            state_ok: view.state_ok(node),
            current_epoch: view.current_epoch(node),
            has_master_link: is_up && view.has_master_link(node),
            revision: view.revision(node),
            table: None,
        }
    }

    /// Samples the node again, and returns the most notable change.
    pub(crate) fn update(&mut self, view: &dyn ClusterView, node: NodeNo) -> Option<StateChange> {
        // A real server cannot answer while it is blocked, so its previous sample still counts.
        if view.status(node) == ProcessStatus::Blocked && view.revision(node).is_none() {
            return None;
        }

        let before = std::mem::replace(self, NodeState::without_table(view, node));
        self.table = before.table;
        let is_same_revision = self.revision.is_some() && self.revision == before.revision;
        let table_change = if is_same_revision { None } else { self.update_table(view, node) };

        if self.status != before.status {
            return Some(StateChange::Process(self.status));
        }
        if table_change.is_some() {
            return table_change;
        }
        if self.state_ok != before.state_ok {
            return Some(StateChange::ClusterState { is_ok: self.state_ok == Some(true) });
        }
        if self.current_epoch != before.current_epoch {
            return Some(StateChange::CurrentEpoch(self.current_epoch.unwrap_or(0)));
        }
        if self.has_master_link != before.has_master_link {
            return Some(StateChange::MasterLink { is_up: self.has_master_link });
        }
        None
    }

    fn update_table(&mut self, view: &dyn ClusterView, node: NodeNo) -> Option<StateChange> {
        let Some(table) = &mut self.table else { return Some(StateChange::Table) };
        let before = std::mem::replace(table, TableSample::of(view, node));
        table.change_since(&before)
    }
}

impl TableSample {
    fn of(view: &dyn ClusterView, node: NodeNo) -> TableSample {
        let mut entries: Vec<_> = peers(view, node).map(|entry| ListedPeer::of(&entry)).collect();
        entries.shared_sort_by_key(|entry| entry.id);
        TableSample { entries, slots: view.slot_ranges(node) }
    }

    fn find(&self, id: NodeId) -> Option<ListedPeer> {
        let index = self.entries.binary_search_by_key(&id, |entry| entry.id).ok()?;
        Some(self.entries[index])
    }

    fn change_since(&self, earlier: &TableSample) -> Option<StateChange> {
        for &after in &self.entries {
            match earlier.find(after.id) {
                None => return Some(StateChange::Added(after)),
                Some(before) if before != after => {
                    return Some(StateChange::Edited { before, after });
                }
                Some(_) => {}
            }
        }
        if let Some(&removed) = earlier.entries.iter().find(|entry| self.find(entry.id).is_none()) {
            return Some(StateChange::Removed(removed));
        }
        (self.slots != earlier.slots).then_some(StateChange::Slots)
    }
}

impl StateChange {
    /// Returns true if the change shows in CLUSTER NODES.
    pub(crate) fn is_in_table(self) -> bool {
        use StateChange::{Added, Edited, Removed, Slots, Table};
        matches!(self, Added(_) | Removed(_) | Edited { .. } | Slots | Table)
    }

    /// Returns a clause in the present tense, such as `7005 becomes a master`.
    pub(crate) fn describe(self, plan: &Plan, view: &dyn ClusterView) -> String {
        let name = |peer: ListedPeer| peer.name(plan, view);
        match self {
            StateChange::Process(status) => format!("the process is {}", status_name(status)),
            StateChange::Added(peer) if peer.flags.any(Flags::HANDSHAKE) => {
                format!("a handshake with {} begins", name(peer))
            }
            StateChange::Added(peer) => format!("{} becomes known", name(peer)),
            StateChange::Removed(peer) if peer.flags.any(Flags::HANDSHAKE) => {
                format!("a handshake with {} ends", name(peer))
            }
            StateChange::Removed(peer) => format!("{} is forgotten", name(peer)),
            StateChange::Edited { before, after } => {
                format!("{} {}", name(after), describe_edit(plan, view, before, after))
            }
            StateChange::Slots => "slots change their owner".to_owned(),
            StateChange::Table => "the node table changes".to_owned(),
            StateChange::ClusterState { is_ok } => {
                format!("cluster_state becomes {}", if is_ok { "ok" } else { "fail" })
            }
            StateChange::CurrentEpoch(epoch) => format!("currentEpoch becomes {epoch}"),
            StateChange::MasterLink { is_up } => {
                format!("the replication link {}", if is_up { "comes up" } else { "goes down" })
            }
        }
    }
}

/// Describes the most notable difference between two versions of an entry, as a predicate.
fn describe_edit(
    plan: &Plan,
    view: &dyn ClusterView,
    before: ListedPeer,
    after: ListedPeer,
) -> String {
    let gained = after.flags.without(before.flags);
    let lost = before.flags.without(after.flags);
    if gained.is_master() {
        return "becomes a master".to_owned();
    }
    if let Some(master) = after.master.filter(|_| after.master != before.master) {
        return format!("becomes a replica of {}", name_of(plan, view, master));
    }

    let first_name = |flags: Flags| Flags::NAMES.into_iter().find(|&(flag, _)| flags.any(flag));
    if let Some((_, flag)) = first_name(gained) {
        return format!("gets the flag `{flag}`");
    }
    if let Some((_, flag)) = first_name(lost) {
        return format!("loses the flag `{flag}`");
    }
    if after.config_epoch != before.config_epoch {
        return format!("gets config epoch {}", after.config_epoch);
    }
    if after.address != before.address {
        return "gets another address".to_owned();
    }
    "loses its master".to_owned()
}
