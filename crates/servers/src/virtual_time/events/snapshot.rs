//! Converts the differences between a snapshot and the previous state of a node into notices.

use std::collections::{BTreeMap, BTreeSet};

use crate::virtual_time::NodeSnapshot;
use crate::virtual_time::events::{EventSink, LoggedFailFlag, RoleChange, TraceReader};
use sim_analysis::trace::EventKind;
use sim_core::{Ids, NodeIx, Owners, SLOTS, SharedSort, Span, Time, majority};
use sim_engine::{NodeNo, NodeView};
use sim_node::{
    Coverage, Epoch, FailEvidence, Flags, NodeRole, Notice, PfailReason, PromotionBasis,
};
use sim_scenario::listing::NodeLine;

/// On the wall clock, a snapshot can be dated after a log line although it was taken before. For
/// this long, a logged FAIL flag takes precedence over snapshots.
const SNAPSHOT_LAG: Span = Span::millis(50);

/// A node's table, as listed by CLUSTER NODES.
pub(super) struct ListedTable {
    pub(super) myself: NodeIx,
    pub(super) entries: BTreeMap<NodeIx, ListedTableEntry>,
    /// The temporary IDs of nodes that are not in `entries` yet.
    handshakes: BTreeSet<NodeIx>,
    pub(super) slots: Owners<NodeIx>,
}

pub(super) struct ListedTableEntry {
    pub(super) role: NodeRole,
    pub(super) flags: Flags,
    pub(super) epoch: Epoch,
}

impl ListedTable {
    /// Returns `None` if there is no line for the node itself.
    pub(super) fn from_lines(lines: &[NodeLine], ids: &mut Ids) -> Option<ListedTable> {
        let myself = lines.iter().find(|line| line.flags.any(Flags::MYSELF))?;
        let mut table = ListedTable {
            myself: ids.intern(myself.id),
            entries: BTreeMap::new(),
            handshakes: BTreeSet::new(),
            slots: Owners::new(),
        };

        // Servers list nodes in hash table order, which is of no interest.
        let mut lines: Vec<&NodeLine> = lines.iter().collect();
        lines.shared_sort_by_key(|line| line.port);
        for line in lines {
            table.add_line(line, ids);
        }
        Some(table)
    }

    /// Adds a line of CLUSTER NODES to the table. A node in a handshake is not a peer yet.
    fn add_line(&mut self, line: &NodeLine, ids: &mut Ids) {
        let name = ids.intern(line.id);
        let flags = line.flags;
        if flags.any(Flags::HANDSHAKE) {
            self.handshakes.insert(name);
            return;
        }

        let role = if flags.is_replica() {
            NodeRole::Replica(line.master.map(|master| ids.intern(master)))
        } else if flags.is_master() {
            NodeRole::Master
        } else {
            NodeRole::Unknown
        };
        self.entries
            .insert(name, ListedTableEntry { role, flags, epoch: Epoch(line.config_epoch) });

        for (first, last) in line.slots.runs() {
            self.slots.assign(first, last, Some(name));
        }
    }

    /// Overrides the listed FAIL flags with those that were logged within [`SNAPSHOT_LAG`].
    fn apply_recently_logged(&mut self, now: Time, flags: &BTreeMap<NodeIx, LoggedFailFlag>) {
        for (peer, logged) in flags {
            let Some(entry) = self.entries.get_mut(peer) else { continue };
            if now.since(logged.at) >= SNAPSHOT_LAG {
                continue;
            }
            if logged.is_set {
                entry.flags.set(Flags::FAIL);
            } else {
                entry.flags.clear(Flags::FAIL);
            }
        }
    }

    /// Returns the notices for the handshakes that have ended or begun since `previous`.
    fn handshake_changes(&self, previous: &BTreeSet<NodeIx>) -> Vec<Notice> {
        let ended = previous.difference(&self.handshakes).copied().map(Notice::Forgotten);
        let started = self.handshakes.difference(previous).copied().map(Notice::HandshakeStarted);
        ended.chain(started).collect()
    }

    /// Returns an `SlotsImported` notice for each change that moves slots from a peer to this node.
    fn import_notices(&self, changes: &[Notice]) -> Vec<Notice> {
        let mut imports = Vec::new();
        for change in changes {
            if let Notice::Slots { first, last, from: Some(from), to } = *change
                && to == Some(self.myself)
            {
                imports.push(Notice::SlotsImported { from, first, last });
            }
        }
        imports
    }

    /// Returns the notices that turn `view` into this table.
    pub(super) fn changes(&self, view: &NodeView) -> Vec<Notice> {
        let mut notices = Vec::new();
        for (&peer, entry) in &self.entries {
            if peer != self.myself && !view.knows(peer) {
                notices.push(Notice::NodeAdded(peer));
            }
            if view.role_of(peer) != entry.role {
                notices.push(Notice::Role { node: peer, role: entry.role });
            }
            if view.config_epoch_of(peer) != entry.epoch {
                notices.push(Notice::ConfigEpoch { node: peer, epoch: entry.epoch });
            }
            push_flag_changes(&mut notices, view, peer, entry.flags);
        }

        for run in view.slots().changes(&self.slots) {
            let (from, to) = run.owner;
            notices.push(Notice::Slots { first: run.first, last: run.last, from, to });
        }

        let forgotten = view.known().filter(|peer| !self.entries.contains_key(peer));
        notices.extend(forgotten.map(Notice::Forgotten));
        notices
    }

    /// Returns the reason for the node's cluster state. Returns `Served` if the state is `ok`, and
    /// also if nothing in this table explains a state of `fail`.
    pub(super) fn coverage(&self, is_state_ok: bool, needs_all_slots: bool) -> Coverage {
        // Only masters that own slots count.
        let runs = self.slots.runs();
        let owners = self.entries.iter().filter(|&(&name, entry)| {
            entry.flags.is_master() && runs.iter().any(|run| run.owner == name)
        });
        let masters = owners.clone().count() as u32;
        let reachable =
            owners.clone().filter(|(_, entry)| !entry.flags.is_failing()).count() as u32;

        if !is_state_ok && reachable < majority(masters) {
            return Coverage::Minority { reachable, masters };
        }

        if !is_state_ok && needs_all_slots {
            for (&owner, entry) in owners {
                if entry.flags.any(Flags::FAIL) {
                    return Coverage::OwnerFailed(owner);
                }
            }
            let assigned: u16 =
                runs.iter().map(|run| run.last.number() - run.first.number() + 1).sum();
            if assigned < SLOTS {
                return Coverage::Unassigned(SLOTS - assigned);
            }
        }

        Coverage::Served { reachable, masters }
    }
}

/// Appends the changes to a peer's failure flags. `Inherited` stands for an unknown reason.
fn push_flag_changes(notices: &mut Vec<Notice>, view: &NodeView, peer: NodeIx, flags: Flags) {
    let was_failed = view.marks_failed(peer);
    if flags.any(Flags::FAIL) {
        if !was_failed {
            notices.push(Notice::Fail { peer, evidence: FailEvidence::Inherited });
        }
        // FAIL supersedes PFAIL.
        return;
    }
    if was_failed {
        notices.push(Notice::FailCleared(peer));
    }

    let was_suspected = view.suspects(peer);
    let is_suspected = flags.any(Flags::PFAIL);
    if is_suspected && !was_suspected {
        notices.push(Notice::Pfail { peer, reason: PfailReason::Inherited });
    } else if was_suspected && !is_suspected {
        notices.push(Notice::PfailCleared(peer));
    }
}

impl<S: EventSink> TraceReader<'_, S> {
    /// Reports the differences between a node's snapshot and its previous state.
    pub(super) fn on_snapshot(&mut self, at: Time, node: NodeNo, snapshot: &NodeSnapshot) {
        let Some(mut table) = ListedTable::from_lines(&snapshot.lines, &mut self.ids) else {
            return;
        };
        let Some(process) = self.processes.get_mut(&node) else { return };
        table.apply_recently_logged(at, &process.logged_flags);

        // The first snapshot shows the state with which the process has started.
        let is_initial_state = !process.has_snapshot;
        process.has_snapshot = true;
        if is_initial_state || self.view.node(node).id() != Some(table.myself) {
            self.push(EventKind::Notice(node, Notice::OwnId(table.myself)), is_initial_state);
        }
        if is_initial_state {
            let config = &self.plan.nodes[node.index()].config;
            self.push(EventKind::Notice(node, Notice::Settings(config.into())), is_initial_state);
        }

        // Finish comparing before reporting anything else, because each notice updates the view.
        let mut notices = self.take_table_changes(node, &table);
        let view = self.view.node(node);
        if let Some(epoch) = snapshot.current_epoch().map(Epoch)
            && epoch != view.current_epoch()
        {
            notices.push(Notice::CurrentEpoch(epoch));
        }
        let was_ok = view.state_ok();
        let is_ok = snapshot.state_ok();
        let coverage = table.coverage(is_ok, view.settings().require_full_coverage);

        for notice in notices {
            self.push(EventKind::Notice(node, notice), is_initial_state);
        }
        if is_ok != was_ok {
            self.emit_notice(node, Notice::State { ok: is_ok, reason: coverage });
        }
        self.update_service_from_snapshot(node, snapshot, coverage);
    }

    /// Returns the notices for a node's new table, and consumes the logged evidence for them.
    fn take_table_changes(&mut self, node: NodeNo, table: &ListedTable) -> Vec<Notice> {
        let Some(process) = self.processes.get_mut(&node) else { return Vec::new() };
        let logged_role_change = process.role_change.take();
        let election_epoch = process.election_epoch;
        let has_imported = std::mem::take(&mut process.has_imported);
        let old_handshakes = std::mem::replace(&mut process.handshakes, table.handshakes.clone());

        // The reports expect a promotion before its effects on roles and slots.
        let mut notices = Vec::new();
        if let Some(notice) = self.role_change(node, table, logged_role_change, election_epoch) {
            notices.push(notice);
        }
        notices.extend(table.handshake_changes(&old_handshakes));

        let changes = table.changes(self.view.node(node));
        if has_imported {
            notices.extend(table.import_notices(&changes));
        }
        notices.extend(changes);
        notices
    }

    /// Returns the notice for a replica that has replaced its master or migrated to another one.
    fn role_change(
        &mut self,
        node: NodeNo,
        table: &ListedTable,
        logged: Option<RoleChange>,
        election_epoch: Epoch,
    ) -> Option<Notice> {
        let view = self.view.node(node);
        let NodeRole::Replica(Some(old_master)) = view.role() else { return None };
        let myself = table.entries.get(&table.myself)?;

        if let Some(RoleChange::Migrated(new_master)) = logged
            && myself.role == NodeRole::Replica(Some(new_master))
        {
            return Some(Notice::ReplicaMigrated { from: old_master, to: new_master });
        }
        if myself.role != NodeRole::Master {
            return None;
        }
        if logged == Some(RoleChange::TookOver) {
            let basis = PromotionBasis::Takeover;
            return Some(Notice::Promoted { old_master, epoch: myself.epoch, basis });
        }

        // A replica also becomes a master through CLUSTER RESET or CLUSTER REPLICATE NO ONE, but
        // then it gets no slots and no new epoch.
        let has_logged_win = logged == Some(RoleChange::Elected);
        let has_slots = table.slots.runs().iter().any(|run| run.owner == table.myself);
        let has_new_epoch =
            myself.epoch > view.config_epoch() && table.entries.contains_key(&old_master);
        if !has_logged_win && !has_slots && !has_new_epoch {
            return None;
        }

        // The voters are only known from the logs.
        let voters = match self.votes.get(&(table.myself, election_epoch)) {
            Some(voters) if has_logged_win => voters.as_slice(),
            _ => &[],
        };
        let basis = PromotionBasis::Votes {
            from: self.ids.intern_group(voters),
            needed: majority(view.voters().len() as u32),
        };
        Some(Notice::Promoted { old_master, epoch: myself.epoch, basis })
    }
}
