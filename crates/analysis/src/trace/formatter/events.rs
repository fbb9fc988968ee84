//! Describes an event, or the same action of several nodes.

use fixedbitset::FixedBitSet;

use crate::trace::format::{millis, slots, slots_phrase, verb};
use crate::trace::formatter::EventFormatter;
use crate::trace::formatter::tasks::describe_drop;
use crate::trace::row::{MasterCount, RowContent, StartKind};
use crate::trace::{Rescheduling, describe_sync_failure};
use sim_core::{Millis, SlotSet};
use sim_engine::NodeNo;
use sim_node::{AdminCommand, Coverage, VoteDenial};
use sim_runner::report::count;

impl EventFormatter<'_> {
    /// Describes an event as a clause.
    #[must_use]
    pub fn describe_event(&self, content: &RowContent) -> String {
        let list = |nodes: &[NodeNo]| self.names.list(nodes);
        match content {
            RowContent::Input(command) => truncate_command(command),
            RowContent::AdminCommand(nodes, order) => {
                let receive = verb(nodes.len(), "receives", "receive");
                format!("{} {receive} CLUSTER {}", list(nodes), subcommand_name(*order))
            }
            RowContent::Fault(faults) => self.describe_faults(faults, None),
            RowContent::ProcessDown(how, nodes) => self.describe_stop(*how, nodes),
            RowContent::ProcessUp(kind, nodes) => self.describe_start(*kind, nodes),

            RowContent::PfailSet { pairs, node_timeout: max_age } => {
                self.describe_pfail(pairs, *max_age)
            }
            RowContent::PfailCleared { pairs } => self.pfail_cleared(pairs),
            RowContent::FailureReports { to, reporters: last_reporter, peers, count } => {
                let reports =
                    verb(last_reporter.len() * peers.len(), "a failure report", "failure reports");
                let to = self.name(*to);
                let count = format_quorum_progress(*count, " needed");
                format!(
                    "{to} gets {reports} for {} from {}: {count}",
                    list(peers),
                    list(last_reporter)
                )
            }
            RowContent::QuorumReached {
                node,
                last_reporter,
                peers,
                count,
                is_duplicate_report,
                is_cluster_down,
            } => {
                let node = self.name(*node);
                let mut text = format!("{node} marks {} as FAIL", list(peers));
                if let Some(reporter) = last_reporter {
                    text += &self.deciding_report(*reporter, *count, *is_duplicate_report);
                }
                if *is_cluster_down {
                    text += &format!("; {node} refuses clients");
                }
                text
            }
            RowContent::FailReceived { nodes, peers, down_nodes } => {
                self.describe_further_fails(nodes, peers, down_nodes)
            }
            RowContent::ClusterDown(nodes, reason) => {
                let refuse = verb(nodes.len(), "refuses", "refuse");
                if self.is_real && matches!(reason, Coverage::Served { .. }) {
                    return format!("{} {refuse} clients", list(nodes));
                }
                format!(
                    "{} {refuse} clients: {}",
                    list(nodes),
                    self.describe_down_reason(*reason, nodes.len())
                )
            }
            RowContent::FirstOk(nodes) => {
                format!("{} {} serving clients", list(nodes), verb(nodes.len(), "starts", "start"))
            }
            RowContent::ClusterOk(nodes) => {
                format!("{} {} clients again", list(nodes), verb(nodes.len(), "serves", "serve"))
            }

            RowContent::ElectionScheduled { node, delay, rank } => {
                self.election_scheduled(*node, *delay, *rank)
            }
            RowContent::DataTooOld { node, age, max_age } => {
                self.data_too_old(*node, *age, *max_age)
            }
            RowContent::VotesRequested(node, epoch) => {
                format!("{} requests votes in epoch {epoch}", self.name(*node))
            }
            RowContent::VotesGranted { to, from, needed, .. } => {
                let votes = verb(from.len(), "votes", "vote");
                let noun = verb(from.len(), "vote", "votes");
                let count = format!("{} {noun}, {needed} needed", from.len());
                format!("{} {votes} for {}: {count}", list(from), self.name(*to))
            }
            RowContent::VotesDenied { to, from, reason, voted_for, .. } => {
                let to = self.name(*to);
                let reason = self.describe_vote_denial(*reason, *voted_for, from.len());
                let vote = verb(from.len(), "refuses to vote", "refuse to vote");
                format!("{} {vote} for {to}: {reason}", list(from))
            }
            RowContent::ElectionExpired { nodes, votes, needed } => {
                self.election_lost(nodes, *votes, *needed)
            }
            RowContent::Promoted { node, slots: taken, epoch, is_elected } => {
                let node = self.name(*node);
                let slots = slots(taken);
                if *is_elected {
                    format!("{node} is promoted to master of {slots} in epoch {epoch}")
                } else {
                    format!("{node} takes over {slots} without an election, in epoch {epoch}")
                }
            }
            RowContent::MasterChanged(nodes, master) => match nodes.len() {
                1 => format!("{} becomes a replica of {}", list(nodes), self.name(*master)),
                _ => format!("{} become replicas of {}", list(nodes), self.name(*master)),
            },
            RowContent::SyncFailed(nodes, failure) => {
                let fail = verb(nodes.len(), "fails", "fail");
                format!("{} {fail} to sync: {}", list(nodes), describe_sync_failure(*failure))
            }
            RowContent::TaskStarted(period) => period.describe_start(self.names),
            RowContent::TaskEnded(period) => period.describe_end(self.names),
            RowContent::ReplicaDropped { master, replica, limit, .. } => {
                describe_drop(*master, *replica, *limit, self.names)
            }
            RowContent::ReplicaMigrated { node, from, to } => format!(
                "{} migrates from {} to the orphaned master {}",
                self.name(*node),
                self.name(*from),
                self.name(*to)
            ),
            RowContent::FailCleared { nodes, peers } => {
                let clear = verb(nodes.len(), "clears", "clear");
                format!("{} {clear} FAIL for {}", list(nodes), list(peers))
            }
            RowContent::WritesPaused(node, to) => {
                let node = self.name(*node);
                let to = self.name(*to);
                format!("{node} pauses writes so that {to} can catch up")
            }
            RowContent::SlotsMoved { from, to, slots } => {
                self.describe_slot_moves(*from, *to, slots)
            }
            RowContent::AtomicMigration { from, to, slots, is_start } => {
                self.atomic_migration(*from, *to, *slots, *is_start)
            }
            RowContent::EpochChanged(node, epoch) => {
                format!("{} gets config epoch {epoch}", self.name(*node))
            }
            RowContent::PeersAdded(pairs) => self.describe_handshakes(pairs),
            RowContent::PeersForgotten(pairs) => {
                let (nodes, peers) = unzip_unique(pairs);
                let forget = verb(nodes.len(), "forgets", "forget");
                format!("{} {forget} {}", list(&nodes), list(&peers))
            }
            RowContent::NewId(pairs) => self.describe_new_id(pairs),

            RowContent::CommandRejected(node, command, error) => {
                format!("{} rejects {}: {error}", self.name(*node), truncate_command(command))
            }
            RowContent::Clients(_, text) => text.clone(),
            RowContent::Flushed(nodes) => {
                let delete = verb(nodes.len(), "deletes all its keys", "delete all their keys");
                format!("{} {delete}", list(nodes))
            }
            RowContent::StaleAddresses { pairs, occupant } => {
                self.stale_addresses(pairs, *occupant)
            }
            RowContent::Observed(node, observation) => observation.sentence(self.name(*node)),
        }
    }

    fn describe_pfail(&self, pairs: &[(NodeNo, NodeNo)], allowed: Option<Millis>) -> String {
        let (nodes, about) = unzip_unique(pairs);
        let distinct = count_distinct(pairs);
        let reason = allowed.map(|allowed| format!(": no reply for {}", millis(allowed)));
        let subject = self.subject_with_verb(&nodes, "flags", "flag");
        let is_mutual = distinct == nodes.len() * (nodes.len() - 1)
            && about.iter().all(|peer| nodes.contains(peer));
        let peers = if is_mutual {
            "each other".to_owned()
        } else {
            self.list_peers(&about, distinct == nodes.len() * about.len())
        };
        format!("{subject} {peers} as PFAIL{}", reason.unwrap_or_default())
    }

    /// Lists the objects of an action. `is_uniform` means that every node acts on all of them.
    fn list_peers(&self, peers: &[NodeNo], is_uniform: bool) -> String {
        match peers.len() {
            _ if is_uniform => self.names.list(peers),
            0..=4 => self.names.list_all(peers, "or"),
            count => format!("a total of {count} nodes"),
        }
    }

    /// Describes further `nodes` that mark peers as FAIL. Those in `refusing` also stop serving.
    fn describe_further_fails(
        &self,
        nodes: &[NodeNo],
        failed_peers: &[NodeNo],
        refusing: &[NodeNo],
    ) -> String {
        let subject = match nodes.len() {
            1 => format!("{} also marks", self.names.list(nodes)),
            2 => format!("{} also mark", self.names.list(nodes)),
            count => format!("{count} more nodes mark"),
        };
        let refusal_clause = match refusing.len() {
            0 => String::new(),
            1 if nodes.len() == 1 => " and refuses clients".to_owned(),
            count if count >= nodes.len() => " and refuse clients".to_owned(),
            // Only some of the nodes enter `cluster_state:fail`, so list them.
            count => {
                let refuse = verb(count, "refuses", "refuse");
                format!("; {} {refuse} clients", self.names.list(refusing))
            }
        };
        format!("{subject} {} as FAIL{refusal_clause}", self.names.list(failed_peers))
    }

    /// Explains why nodes are in `cluster_state:fail`.
    fn describe_down_reason(&self, reason: Coverage, nodes: usize) -> String {
        let they_know = verb(nodes, "it knows", "they know");
        let they_have = verb(nodes, "it has", "they have");
        match reason {
            Coverage::Served { .. } => format!("{they_have} just started"),
            Coverage::Minority { masters: 0, .. } => format!("{they_know} of no master with slots"),
            Coverage::Minority { reachable, masters } if nodes == 1 => {
                format!("it reaches {reachable} of {masters} masters")
            }
            Coverage::Minority { masters, .. } => {
                format!("they cannot reach a majority of the {masters} masters")
            }
            Coverage::Unassigned(count) => {
                let slots = verb(count.into(), "slot", "slots");
                format!("{they_know} no owner for {count} {slots}")
            }
            Coverage::OwnerFailed(_) => format!("{they_have} marked a master as FAIL"),
        }
    }

    /// Explains why masters refused to vote.
    #[must_use]
    pub fn describe_vote_denial(
        &self,
        reason: VoteDenial,
        rival: Option<NodeNo>,
        voter_count: usize,
    ) -> String {
        let they_have = verb(voter_count, "it has", "they have");
        let their = verb(voter_count, "its", "their");
        match reason {
            VoteDenial::StaleEpoch(epoch) => format!("the request is outdated (epoch {epoch})"),
            VoteDenial::AlreadyVoted => match rival {
                Some(rival) => format!("{they_have} already voted for {}", self.name(rival)),
                None => format!("{they_have} already voted in this epoch"),
            },
            VoteDenial::IsMaster => format!("in {their} view, the candidate is a master"),
            VoteDenial::MasterUnknown => format!("in {their} view, the candidate has no master"),
            VoteDenial::MasterUp => {
                format!("{they_have} not marked the candidate's master as FAIL")
            }
            VoteDenial::JustStarted => format!("{they_have} only just started"),
            VoteDenial::VotedRecently(remaining_wait) => {
                format!(
                    "{they_have} voted for this shard recently and must wait {}",
                    millis(remaining_wait)
                )
            }
            VoteDenial::StaleSlotEpoch(slot, epoch) => {
                format!(
                    "in {their} view, slot {slot} belongs to a master with a higher config epoch ({epoch})"
                )
            }
        }
    }

    fn describe_slot_moves(
        &self,
        from: Option<NodeNo>,
        to: Option<NodeNo>,
        slots: &SlotSet,
    ) -> String {
        let slot_count = usize::from(slots.len());
        let slots = slots_phrase(slots);
        match (from, to) {
            (Some(from), Some(to)) => {
                let moves = verb(slot_count, "moves", "move");
                format!("{slots} {moves} from {} to {}", self.name(from), self.name(to))
            }
            (None, Some(to)) => format!("{} gets {slots}", self.name(to)),
            (Some(from), None) => format!("{} gives up {slots}", self.name(from)),
            (None, None) => format!("{slots} {} no owner", verb(slot_count, "has", "have")),
        }
    }

    /// Describes handshakes, each given as a node and the peer that it discovered.
    fn describe_handshakes(&self, pairs: &[(NodeNo, NodeNo)]) -> String {
        let (nodes, peers) = unzip_unique(pairs);

        // A node that takes part in every handshake is described as the newcomer.
        let new_node = peers.iter().copied().find(|&candidate| {
            pairs.iter().all(|&(node, peer)| node == candidate || peer == candidate)
        });
        if let Some(new_node) = new_node {
            let mut others: Vec<NodeNo> = pairs
                .iter()
                .map(|&(node, peer)| if node == new_node { peer } else { node })
                .collect();
            others.sort_unstable();
            others.dedup();
            let discover = verb(others.len(), "discovers", "discover");
            return format!("{} {discover} {}", self.names.list(&others), self.name(new_node));
        }

        if peers.iter().all(|peer| nodes.contains(peer)) {
            return format!("{} discover each other", self.names.list(&nodes));
        }
        let discover = verb(nodes.len(), "discovers", "discover");
        format!("{} {discover} {}", self.names.list(&nodes), self.names.list(&peers))
    }

    fn describe_new_id(&self, pairs: &[(NodeNo, NodeNo)]) -> String {
        let (nodes, peers) = unzip_unique(pairs);
        let find = verb(nodes.len(), "finds", "find");
        let flag = verb(nodes.len(), "flags", "flag");
        format!(
            "{} {find} a new ID at the address of {}, and {flag} the old ID `noaddr`",
            self.names.list(&nodes),
            self.names.list(&peers)
        )
    }

    fn describe_start(&self, kind: StartKind, nodes: &[NodeNo]) -> String {
        let start = match kind {
            StartKind::Started => verb(nodes.len(), "starts", "start"),
            StartKind::Restarted => verb(nodes.len(), "restarts", "restart"),
            StartKind::Resumed => verb(nodes.len(), "resumes (SIGCONT)", "resume (SIGCONT)"),
        };
        format!("{} {start}", self.names.list(nodes))
    }

    fn pfail_cleared(&self, pairs: &[(NodeNo, NodeNo)]) -> String {
        let (nodes, peers) = unzip_unique(pairs);
        let subject = self.names.list(&nodes);
        if nodes.len() > 1 && peers.iter().all(|peer| nodes.contains(peer)) {
            return format!("{subject} reach each other again");
        }
        let reach = verb(nodes.len(), "reaches", "reach");
        let is_uniform = count_distinct(pairs) == nodes.len() * peers.len();
        format!("{subject} {reach} {} again", self.list_peers(&peers, is_uniform))
    }

    fn deciding_report(&self, reporter: NodeNo, stats: MasterCount, is_repeated: bool) -> String {
        let report = if is_repeated { "repeated report" } else { "report" };
        let stats = format_quorum_progress(stats, "");
        format!(": a {report} from {} completes the quorum ({stats})", self.name(reporter))
    }

    fn election_scheduled(&self, node: NodeNo, delay: Millis, rank: u32) -> String {
        let ahead = match rank {
            0 => String::new(),
            1 => " (1 replica goes first)".to_owned(),
            _ => format!(" ({rank} replicas go first)"),
        };
        let when = if delay.0 > 0 {
            format!("in {}", millis(delay))
        } else {
            "without a delay".to_owned()
        };
        format!("{} schedules an election {when}, rank {rank}{ahead}", self.name(node))
    }

    /// Describes a change to a pending election, which is now due after `delay`.
    #[must_use]
    pub fn election_rescheduled(&self, node: NodeNo, moved: Rescheduling, delay: Millis) -> String {
        let node = self.name(node);
        if delay.0 == 0 {
            return format!(
                "{node} brings its election forward to now: it no longer waits for other replicas"
            );
        }

        let (moves, change) = if moved.is_later {
            ("postpones its election", "worsened")
        } else {
            ("brings its election forward", "improved")
        };
        let delay = millis(delay);
        format!("{node} {moves} to {delay} from now: its own or its shard's rank has {change}")
    }

    fn data_too_old(&self, node: NodeNo, age: Millis, limit: Millis) -> String {
        let reason = if has_never_connected(age) {
            "it has not synced since it started or got this master".to_owned()
        } else {
            format!("its data is {} old, and the limit is {}", millis(age), millis(limit))
        };
        format!("{} cannot fail over: {reason}", self.name(node))
    }

    fn election_lost(&self, nodes: &[NodeNo], votes: u32, needed: u32) -> String {
        if let [node] = nodes {
            let votes = format!("{votes} of the {needed} votes needed");
            return format!("{} loses the election: timed out with {votes}", self.name(*node));
        }
        format!("{} lose the election: timed out without a majority", self.names.list(nodes))
    }

    fn atomic_migration(&self, from: NodeNo, to: NodeNo, slots: u16, begins: bool) -> String {
        let from = self.name(from);
        let to = self.name(to);
        let slots = format!("{} {}", count(slots), verb(slots.into(), "slot", "slots"));
        if begins {
            format!("{to} starts importing {slots} from {from} atomically")
        } else {
            format!("{to} fails to import {slots} from {from}")
        }
    }
}

/// Formats the progress towards the quorum, such as `2 of 3 needed, including itself`.
fn format_quorum_progress(stats: MasterCount, suffix: &str) -> String {
    let itself = if stats.includes_self { ", including itself" } else { "" };
    if stats.count > stats.needed {
        return format!("{} masters{itself}, with {} needed", stats.count, stats.needed);
    }
    format!("{} of {}{suffix}{itself}", stats.count, stats.needed)
}

/// Returns true if a replica has never connected to its master. In that case, the age of its data
/// is measured from the Unix epoch.
pub fn has_never_connected(age: Millis) -> bool {
    const DECADE: i64 = 10 * 365 * 24 * 3_600 * 1_000;
    age.0 > DECADE
}

/// Truncates a long command at a word boundary.
fn truncate_command(command: &str) -> String {
    const MAX_CHARS: usize = 60;
    if command.chars().count() <= MAX_CHARS {
        return command.to_owned();
    }
    let begin: String = command.chars().take(MAX_CHARS).collect();
    let end = begin.rfind(' ').unwrap_or(begin.len());
    format!("{} ...", &begin[..end])
}

/// Unzips the pairs into two lists and removes duplicates from each.
pub(super) fn unzip_unique(pairs: &[(NodeNo, NodeNo)]) -> (Vec<NodeNo>, Vec<NodeNo>) {
    (unique(pairs.iter().map(|pair| pair.0)), unique(pairs.iter().map(|pair| pair.1)))
}

/// Returns the first occurrence of each node.
fn unique(nodes: impl Iterator<Item = NodeNo>) -> Vec<NodeNo> {
    let mut seen = FixedBitSet::new();
    let is_new = |node: &NodeNo| {
        seen.grow(node.index() + 1);
        !seen.put(node.index())
    };
    nodes.filter(is_new).collect()
}

fn count_distinct(pairs: &[(NodeNo, NodeNo)]) -> usize {
    let row_len = pairs.iter().map(|(_, peer)| peer.index() + 1).max().unwrap_or(0);
    let cells = pairs.iter().map(|(node, peer)| node.index() * row_len + peer.index());
    FixedBitSet::from_iter(cells).count_ones(..)
}

/// Returns the CLUSTER subcommand for an admin action.
fn subcommand_name(order: AdminCommand) -> &'static str {
    match order {
        AdminCommand::Meet => "MEET",
        AdminCommand::Forget(_) => "FORGET",
        AdminCommand::Reset => "RESET",
        AdminCommand::Replicate => "REPLICATE",
        AdminCommand::FailOver => "FAILOVER",
        AdminCommand::ForceFailOver => "FAILOVER FORCE",
        AdminCommand::TakeOver => "FAILOVER TAKEOVER",
        AdminCommand::ChangeSlots => "ADDSLOTS or DELSLOTS",
        AdminCommand::Import(_)
        | AdminCommand::Migrate(_)
        | AdminCommand::SetSlotStable(_)
        | AdminCommand::SetSlotNode(..) => "SETSLOT",
        AdminCommand::ChangeEpoch => "BUMPEPOCH or SET-CONFIG-EPOCH",
        AdminCommand::ImportSlots => "MIGRATION IMPORT",
        AdminCommand::ExportSlots => "MIGRATESLOTS",
        AdminCommand::CancelMigrations => "MIGRATION CANCEL or CANCELSLOTMIGRATIONS",
    }
}
