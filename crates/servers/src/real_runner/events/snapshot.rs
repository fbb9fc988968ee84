//! Converts the differences between a snapshot and the previous state of a node into notices.

use std::collections::{BTreeMap, BTreeSet};

use crate::real_runner::NodeSnapshot;
use crate::real_runner::events::{EventSink, RoleChange, TraceReader};
use sim_engine::network::NodeNo;
use sim_engine::world::view::NodeView;
use sim_node::effect::Notice;
use sim_node::effect::notice::{Coverage, FailEvidence, NodeRole, PromotionBasis, Suspicion};
use sim_node::wire::flags::Flags;
use sim_node::wire::packet::Epoch;
use sim_runner::story::Act;
use sim_scenario::listing::NodeLine;
use sim_store::id::{Ids, NodeIx};
use sim_store::rules::majority;
use sim_store::slot::SLOTS;
use sim_store::slot::owners::Owners;
use sim_store::time::{Span, Time};

/// On the wall clock, a snapshot can be dated after a log line although it was taken before. For
/// this long, a logged FAIL flag takes precedence over snapshots.
const SNAPSHOT_LAG: Span = Span::millis(50);

/// A node's table, as listed by CLUSTER NODES.
struct ListedTable {
    myself: NodeIx,
    entries: BTreeMap<NodeIx, ListedPeer>,
    /// The temporary IDs of nodes that are not in `entries` yet.
    handshakes: BTreeSet<NodeIx>,
    slots: Owners<NodeIx>,
}

struct ListedPeer {
    role: NodeRole,
    flags: Flags,
    epoch: Epoch,
}

impl ListedTable {
    fn of(snapshot: &NodeSnapshot, ids: &mut Ids) -> Option<ListedTable> {
        let myself = ids.intern(snapshot.myself()?.id);
        let (entries, handshakes) = (BTreeMap::new(), BTreeSet::new());
        let mut table = ListedTable { myself, entries, handshakes, slots: Owners::new() };
        // Servers list nodes in hash table order, which is of no interest.
        let mut lines: Vec<&NodeLine> = snapshot.lines.iter().collect();
        lines.sort_by_key(|line| line.port);
        for line in lines {
            let (name, flags) = (ids.intern(line.id), line.flags);
            if flags.any(Flags::HANDSHAKE) {
                table.handshakes.insert(name);
                continue;
            }
            let role = if flags.is_replica() {
                NodeRole::Replica(line.master.map(|master| ids.intern(master)))
            } else if flags.is_master() {
                NodeRole::Master
            } else {
                NodeRole::Unknown
            };
            table.entries.insert(name, ListedPeer { role, flags, epoch: Epoch(line.config_epoch) });
            line.slots.runs().for_each(|(first, last)| table.slots.assign(first, last, Some(name)));
        }
        Some(table)
    }

    /// Returns the notices that turn `view` into this table.
    fn changes(&self, view: &NodeView) -> Vec<Notice> {
        let mut notices = Vec::new();
        for (&of, entry) in &self.entries {
            let (role, epoch) = (entry.role, entry.epoch);
            notices.extend((of != self.myself && !view.knows(of)).then_some(Notice::Known(of)));
            notices.extend((view.role_of(of) != role).then_some(Notice::Role { of, role }));
            let has_new_epoch = view.config_epoch_of(of) != epoch;
            notices.extend(has_new_epoch.then_some(Notice::ConfigEpoch { of, epoch }));
            notices.extend(flag_changes(view, of, entry.flags));
        }
        notices.extend(view.slots().changes(&self.slots).into_iter().map(|run| {
            let (from, to) = run.owner;
            Notice::Slots { first: run.first, last: run.last, from, to }
        }));
        let forgotten = view.known().filter(|name| !self.entries.contains_key(name));
        notices.extend(forgotten.map(Notice::Forgotten));
        notices
    }

    /// Returns the condition in this table that accounts for the cluster state. `Served` for a
    /// state of `fail` means that there is no such condition.
    fn coverage(&self, is_ok: bool, needs_all_slots: bool) -> Coverage {
        let runs = self.slots.runs();
        let has_slots = |name: NodeIx| runs.iter().any(|run| run.owner == name);
        let owners =
            self.entries.iter().filter(|(name, it)| it.flags.is_master() && has_slots(**name));
        let masters = owners.clone().count() as u32;
        let reachable = owners.clone().filter(|(_, it)| !it.flags.is_failing()).count() as u32;
        let failed = owners.clone().find(|(_, it)| it.flags.any(Flags::FAIL));
        let assigned: u16 = runs.iter().map(|run| run.last.number() - run.first.number() + 1).sum();
        let lacks_slots = !is_ok && needs_all_slots;
        match failed {
            _ if !is_ok && reachable < majority(masters) => {
                Coverage::Minority { reachable, masters }
            }
            Some((&owner, _)) if lacks_slots => Coverage::OwnerFailed(owner),
            None if lacks_slots && assigned < SLOTS => Coverage::Unassigned(SLOTS - assigned),
            _ => Coverage::Served { reachable, masters },
        }
    }
}

/// Returns the changes to a peer's failure flags. `Inherited` stands for an unknown reason.
fn flag_changes(view: &NodeView, about: NodeIx, flags: Flags) -> impl Iterator<Item = Notice> {
    let is_failed = flags.any(Flags::FAIL);
    let fail = match (view.marks_failed(about), is_failed) {
        (false, true) => Some(Notice::Fail { about, by: FailEvidence::Inherited }),
        (true, false) => Some(Notice::FailCleared(about)),
        _ => None,
    };
    let pfail = match (view.suspects(about), flags.any(Flags::PFAIL)) {
        _ if is_failed => None,
        (false, true) => Some(Notice::Pfail { about, why: Suspicion::Inherited }),
        (true, false) => Some(Notice::PfailCleared(about)),
        _ => None,
    };
    fail.into_iter().chain(pfail)
}

impl<S: EventSink> TraceReader<'_, S> {
    pub(super) fn snapshot(&mut self, at: Time, node: NodeNo, snapshot: &NodeSnapshot) {
        let Some(mut table) = ListedTable::of(snapshot, &mut self.ids) else { return };
        let Some(process) = self.processes.get_mut(&node) else { return };
        for (about, &(logged_at, is_failed)) in &process.logged_flags {
            if let Some(entry) = table.entries.get_mut(about)
                && at.since(logged_at) < SNAPSHOT_LAG
            {
                entry.flags.clear(Flags::FAIL);
                entry.flags.set(if is_failed { Flags::FAIL } else { Flags::NONE });
            }
        }
        let is_first = !std::mem::replace(&mut process.has_snapshot, true);
        let (logged, election_epoch) = (process.role_change.take(), process.election_epoch);
        let has_imported = std::mem::take(&mut process.has_imported);
        let handshakes = std::mem::replace(&mut process.handshakes, table.handshakes.clone());
        if is_first || self.view.node(node).name() != Some(table.myself) {
            self.push(Act::Notice(node, Notice::Myself(table.myself)), is_first);
        }
        if is_first {
            let settings = (&self.plan.nodes[node.index()].config).into();
            self.push(Act::Notice(node, Notice::Settings(settings)), true);
        }
        // The reports expect a promotion before its effects on roles and slots.
        let mut notices = Vec::from_iter(self.role_change(node, &table, logged, election_epoch));
        let view = self.view.node(node);
        notices.extend(handshakes.difference(&table.handshakes).copied().map(Notice::Forgotten));
        notices.extend(table.handshakes.difference(&handshakes).copied().map(Notice::Stranger));
        let changes = table.changes(view);
        notices.extend(changes.iter().filter_map(|change| match *change {
            Notice::Slots { first, last, from: Some(from), to } if has_imported => {
                (to == Some(table.myself)).then_some(Notice::Imported { from, first, last })
            }
            _ => None,
        }));
        notices.extend(changes);
        let epoch = snapshot.current_epoch().map(Epoch).filter(|&it| it != view.current_epoch());
        notices.extend(epoch.map(Notice::CurrentEpoch));
        let ok = snapshot.state_ok();
        let why = table.coverage(ok, view.settings().require_full_coverage);
        let state = (ok != view.state_ok()).then_some(Notice::State { ok, why });
        notices.into_iter().for_each(|notice| self.push(Act::Notice(node, notice), is_first));
        state.into_iter().for_each(|notice| self.notice(node, notice));
        self.listed_service(node, snapshot, why);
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
        let NodeRole::Replica(Some(old)) = view.role() else { return None };
        let own = table.entries.get(&table.myself)?;
        if let Some(RoleChange::Migrated(to)) = logged
            && own.role == NodeRole::Replica(Some(to))
        {
            return Some(Notice::Migrated { from: old, to });
        }
        // A replica also becomes a master through CLUSTER RESET or CLUSTER REPLICATE NO ONE, but
        // then it gets no slots and no new epoch.
        let has_slots = table.slots.runs().iter().any(|run| run.owner == table.myself);
        let has_new_epoch = own.epoch > view.config_epoch() && table.entries.contains_key(&old);
        let voters = match logged {
            _ if own.role != NodeRole::Master => return None,
            Some(RoleChange::TookOver) => {
                let by = PromotionBasis::Nobody;
                return Some(Notice::Promoted { over: old, epoch: own.epoch, by });
            }
            Some(RoleChange::Elected) => self.votes.get(&(table.myself, election_epoch)),
            _ if has_slots || has_new_epoch => None,
            _ => return None,
        };
        let from = self.ids.intern_group(voters.map_or(&[], Vec::as_slice));
        let by = PromotionBasis::Votes { from, needed: majority(view.voters().len() as u32) };
        Some(Notice::Promoted { over: old, epoch: own.epoch, by })
    }
}
