//! Converts the node tables in polls and in nodes.conf into notices.
//!
//! A server syncs nodes.conf before it acts on a new role, slot owner or epoch. The file therefore
//! shows these decisions one by one, even while a slow disk keeps the node from answering a poll.

use std::collections::BTreeMap;

use crate::virtual_time::NodeSnapshot;
use crate::virtual_time::events::protocol::{LOGGED_RULES, ProtocolMonitor, TrackingState};
use crate::virtual_time::events::snapshot::ListedTable;
use sim_core::{Ids, NodeIx, SharedSort, SlotSet};
use sim_engine::{Invariant, NodeNo};
use sim_node::{AdminCommand, Epoch, Flags, NodeRole, Notice, PfailReason};
use sim_scenario::listing::NodeLine;

struct SavedConfig {
    table: ListedTable,
    current_epoch: Epoch,
    last_vote: Epoch,
}

impl SavedConfig {
    /// Returns `None` unless the file is complete and every line is understood.
    fn parse(bytes: &[u8], ids: &mut Ids) -> Option<SavedConfig> {
        let text = String::from_utf8_lossy(bytes);
        let (nodes, variables) = text.split_once("\nvars ")?;
        let lines: Vec<NodeLine> = nodes.lines().map(NodeLine::parse).collect::<Option<_>>()?;
        Some(SavedConfig {
            table: ListedTable::from_lines(&lines, ids)?,
            current_epoch: epoch_variable(variables, "currentEpoch")?,
            last_vote: epoch_variable(variables, "lastVoteEpoch")?,
        })
    }
}

fn epoch_variable(variables: &str, name: &str) -> Option<Epoch> {
    let value = variables.split_whitespace().skip_while(|&word| word != name).nth(1)?;
    value.parse().ok().map(Epoch)
}

impl ListedTable {
    fn role_of(&self, id: NodeIx) -> NodeRole {
        self.entries.get(&id).map_or(NodeRole::Unknown, |entry| entry.role)
    }

    /// Returns the config epoch of a node if it is listed as a master.
    fn master_epoch(&self, id: NodeIx) -> Option<Epoch> {
        let entry = self.entries.get(&id).filter(|entry| entry.role == NodeRole::Master)?;
        Some(entry.epoch)
    }

    fn has_replica_with_slots(&self) -> bool {
        self.slots.runs().iter().any(|run| self.role_of(run.owner) != NodeRole::Master)
    }

    fn has_failing_nodes(&self) -> bool {
        self.entries.values().any(|entry| entry.flags.is_failing())
    }

    /// Returns true if `changes` sets a FAIL flag that no log line has announced. Newly added peers
    /// and NOADDR peers are excluded, because a server can flag those without logging it.
    fn has_unlogged_failure(&self, changes: &[Notice]) -> bool {
        changes.iter().any(|change| {
            let Notice::Fail { peer, .. } = *change else { return false };
            !changes.contains(&Notice::NodeAdded(peer))
                && !self.entries[&peer].flags.any(Flags::NOADDR)
        })
    }

    fn slots_by_node(&self) -> BTreeMap<NodeIx, SlotSet> {
        let mut slots: BTreeMap<_, _> =
            self.entries.keys().map(|&id| (id, SlotSet::default())).collect();
        for run in self.slots.runs() {
            slots.entry(run.owner).or_default().insert_run(run.first, run.last);
        }
        slots
    }
}

impl ProtocolMonitor {
    /// Takes the initial state of a process from its file. Otherwise its first table provides it.
    pub(super) fn load_table(&mut self, node: NodeNo, bytes: &[u8]) {
        if self.processes[node.index()].tracking == TrackingState::AwaitingTable
            && let Some(saved) = SavedConfig::parse(bytes, &mut self.ids)
        {
            self.update_table(node, &saved.table, Some(saved.current_epoch));
        }
    }

    pub(crate) fn on_config_synced(&mut self, node: NodeNo, bytes: &[u8]) {
        if self.processes[node.index()].tracking == TrackingState::Off {
            return;
        }
        self.processes[node.index()].revision += 1;
        let Some(saved) = SavedConfig::parse(bytes, &mut self.ids) else {
            self.stop_checking();
            return;
        };

        self.update_table(node, &saved.table, Some(saved.current_epoch));
        self.checker.record_sync(node, self.view(node).config_epoch(), saved.last_vote);
    }

    /// Handles a poll during which the node's [revision](Self::revision) has not changed.
    pub(crate) fn on_poll(&mut self, node: NodeNo, snapshot: &NodeSnapshot, has_master_link: bool) {
        if self.processes[node.index()].tracking == TrackingState::Off {
            return;
        }
        let is_understood = snapshot.lines.len() == snapshot.nodes.lines().count();
        let table =
            ListedTable::from_lines(&snapshot.lines, &mut self.ids).filter(|_| is_understood);
        let Some(table) = table else {
            self.stop_checking();
            return;
        };

        self.check_bus_is_visible(node, &snapshot.info);
        self.update_table(node, &table, snapshot.current_epoch().map(Epoch));
        if has_master_link != self.view(node).master_link() {
            self.record_notice(node, Notice::MasterLink { up: has_master_link }, &[]);
            self.record_notice(node, Notice::EndOfBatch, &[]);
        }
        let is_ok = snapshot.state_ok();
        let coverage = table.coverage(is_ok, self.view(node).settings().require_full_coverage);
        self.update_state(node, is_ok, coverage);

        let process = &mut self.processes[node.index()];
        process.newly_gossiped_unknown.clear();
        process.commands.retain(|pending| !pending.is_answered);
    }

    /// Notes that a node has replied to a poll that began at `revision`, if only with an error.
    pub(crate) fn acknowledge_poll(&mut self, node: NodeNo, revision: u64) {
        self.processes[node.index()].polled_revision = revision;
    }

    /// Sends the checks one batch with the differences from a node's previous table.
    fn update_table(&mut self, node: NodeNo, table: &ListedTable, current_epoch: Option<Epoch>) {
        let is_first = self.processes[node.index()].tracking == TrackingState::AwaitingTable;
        if is_first {
            self.begin_first_batch(node, table);
        } else {
            self.begin_batch(node, table);
        }

        let changes = self.changes(node, table, current_epoch);
        if !is_first && table.has_unlogged_failure(&changes) {
            // This build may have reworded its log messages, so the log-based checks are unreliable.
            self.checker.mark_unobservable(LOGGED_RULES);
        }
        for &change in &changes {
            if !is_first {
                self.count_decision(node, change, &changes);
            }
            let uncertain = self.uncertain_invariant(node, change, &changes);
            self.record_notice(node, change, uncertain.as_slice());
        }

        let mut uncertain = Vec::new();
        if self.configs[node.index()].version.keeps_slots_of_demoted_masters()
            && self.processes[node.index()].claims.len() > 1
            && table.has_replica_with_slots()
        {
            // Such a version allows this if the slots came before the demotion.
            uncertain.push(Invariant::OnlyMastersOwnSlots);
        }
        self.record_notice(node, Notice::EndOfBatch, &uncertain);

        let process = &mut self.processes[node.index()];
        process.tracking = TrackingState::On;
        process.claims.clear();
        process.election.logged_role_change = None;
        if !changes.is_empty() {
            process.listed_slots = table.slots_by_node();
        }
    }

    fn begin_first_batch(&mut self, node: NodeNo, table: &ListedTable) {
        if self.processes[node.index()].has_warmed_up && table.has_failing_nodes() {
            // The warm-up may have left reports or votes behind.
            self.checker
                .mark_unobservable([Invariant::FailRequiresQuorum, Invariant::PersistBeforeSend]);
        }
        self.record_notice(node, Notice::OwnId(table.myself), &[]);
        self.record_notice(node, Notice::Settings((&self.configs[node.index()]).into()), &[]);
    }

    /// Reports the command or the promotion that explains a table.
    fn begin_batch(&mut self, node: NodeNo, table: &ListedTable) {
        if self.view(node).id() != Some(table.myself) {
            self.record_notice(node, Notice::AdminCommandReceived(AdminCommand::Reset), &[]);
            self.record_notice(node, Notice::AdminCommandSucceeded(AdminCommand::Reset), &[]);
            self.record_notice(node, Notice::OwnId(table.myself), &[]);
            self.processes[node.index()].election = super::ObservedElection::default();
        } else if let Some(pending) = self.processes[node.index()].commands.last() {
            self.record_notice(node, Notice::AdminCommandReceived(pending.command), &[]);
        }

        let old_role = self.view(node).role();
        if old_role != table.role_of(table.myself) {
            self.record_notice(node, Notice::MasterLink { up: false }, &[]);
        }
        if let NodeRole::Replica(Some(old_master)) = old_role
            && let Some(epoch) = table.master_epoch(table.myself)
        {
            self.on_promotion(node, old_master, epoch);
        }
    }

    fn changes(
        &self,
        node: NodeNo,
        table: &ListedTable,
        current_epoch: Option<Epoch>,
    ) -> Vec<Notice> {
        let view = self.view(node);
        let mut changes = table.changes(view);

        // A replica's line shows the epoch of its master.
        changes.retain(|change| match *change {
            Notice::ConfigEpoch { node: of, .. } => table.master_epoch(of).is_some(),
            _ => true,
        });
        // CLUSTER SET-CONFIG-EPOCH precedes the first handshake.
        changes.shared_sort_by_key(
            |change| !matches!(*change, Notice::ConfigEpoch { node: of, .. } if of == table.myself),
        );

        if let Some(epoch) = current_epoch
            && epoch != view.current_epoch()
        {
            changes.push(Notice::CurrentEpoch(epoch));
        }
        changes
    }

    /// Counts the decisions that only a table shows.
    fn count_decision(&mut self, node: NodeNo, change: Notice, batch: &[Notice]) {
        match change {
            Notice::Pfail { peer, .. } if !batch.contains(&Notice::NodeAdded(peer)) => {
                let timeout = self.view(node).node_timeout();
                let reason = PfailReason::PingTimeout { elapsed: timeout, timeout };
                self.decisions.push(Notice::Pfail { peer, reason });
            }
            Notice::PfailCleared(_) | Notice::FailCleared(_) => self.decisions.push(change),
            _ => {}
        }
    }

    /// Returns the rule that `change` could seem to violate if its batch has skipped a state.
    fn uncertain_invariant(
        &self,
        node: NodeNo,
        change: Notice,
        batch: &[Notice],
    ) -> Option<Invariant> {
        let view = self.view(node);
        let process = &self.processes[node.index()];
        let (rule, is_certain) = match change {
            Notice::Slots { from: Some(from), to: Some(to), .. } => {
                // The source of an atomic migration may give up its slots whatever the epochs.
                let may_be_granted = self.has_seen_atomic_migration && view.id() == Some(from);
                let is_explained =
                    self.is_only_pending_claim(node, from) || self.is_only_pending_claim(node, to);
                let has_epoch = view.role_of(to) == NodeRole::Master;
                (Invariant::HigherEpochWinsSlot, is_explained && has_epoch && !may_be_granted)
            }
            Notice::Slots { from: Some(from), to: None, .. } => {
                let is_forgotten = batch.contains(&Notice::Forgotten(from));
                (
                    Invariant::OwnedSlotsStayAssigned,
                    self.is_only_pending_claim(node, from) && !is_forgotten,
                )
            }
            Notice::NodeAdded(_) => {
                // After a handshake, gossip may add any member of the other cluster.
                let added =
                    batch.iter().filter(|other| matches!(other, Notice::NodeAdded(_))).count();
                let is_in_order = added == 1 && self.are_peers_current(node);
                (Invariant::JoinRequiresMeet, is_in_order || !self.has_seen_meet)
            }
            // After CLUSTER RESET or FORGET, a peer can return with an epoch of zero.
            Notice::ConfigEpoch { .. } => {
                let may_be_readded = process.commands.iter().any(|pending| {
                    matches!(pending.command, AdminCommand::Reset | AdminCommand::Forget(_))
                });
                (Invariant::PeerEpochsMonotonic, !may_be_readded)
            }
            _ => return None,
        };
        if is_certain { None } else { Some(rule) }
    }

    /// Returns true if one packet about `subject` is all that the known tables do not reflect.
    fn is_only_pending_claim(&self, node: NodeNo, subject: NodeIx) -> bool {
        self.processes[node.index()].claims == [subject] && self.are_peers_current(node)
    }

    /// Returns true if no other node can have changed its table since it was last seen.
    fn are_peers_current(&self, node: NodeNo) -> bool {
        let mut peers = self.processes.iter().enumerate().filter(|&(peer, _)| peer != node.index());
        peers.all(|(_, peer)| {
            peer.claims.is_empty()
                && (peer.commands.is_empty() || peer.tracking == TrackingState::Off)
        })
    }

    /// Returns true if a node's packets are visible, and its last table still shows its quorum.
    pub(super) fn has_current_masters(&self, node: NodeNo) -> bool {
        use AdminCommand::{FailOver, ForceFailOver};

        let process = &self.processes[node.index()];
        let mut commands = process.commands.iter().map(|pending| pending.command);
        self.has_seen_packets
            && process.claims.is_empty()
            && commands.all(|command| matches!(command, FailOver | ForceFailOver))
    }
}
