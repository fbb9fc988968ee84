//! Describes an event, or the same action of several nodes.

use std::collections::BTreeSet;

use crate::story::Rescheduling;
use crate::story::narration::{count, millis, slots, the_slots, verb};
use crate::story::narrator::Narrator;
use crate::story::row::{MasterCount, RowContent, StartKind};
use sim_engine::network::NodeNo;
use sim_node::effect::notice::{AdminCommand, Coverage, VoteDenial};
use sim_store::slot::SlotSet;
use sim_store::time::Millis;

impl Narrator<'_> {
    /// Describes an event as a clause.
    #[must_use]
    pub fn event(&self, content: &RowContent) -> String {
        let list = |nodes: &[NodeNo]| self.names.list(nodes);
        match content {
            RowContent::Typed(command) => shortened(command),
            RowContent::Told(nodes, order) => {
                let receive = verb(nodes.len(), "receives", "receive");
                format!("{} {receive} CLUSTER {}", list(nodes), command(*order))
            }
            RowContent::Disturbed(faults) => self.disturbed(faults, None),
            RowContent::Gone(how, nodes) => self.stopped(*how, nodes),
            RowContent::Back(kind, nodes) => self.started(*kind, nodes),

            RowContent::Suspects { pairs, allowed } => self.suspects(pairs, *allowed),
            RowContent::Relieved { pairs } => self.pfail_cleared(pairs),
            RowContent::Tells { to, by, about, tally } => {
                let reports = verb(by.len() * about.len(), "a failure report", "failure reports");
                let to = self.name(*to);
                let tally = tally_text(*tally, " needed");
                format!("{to} gets {reports} for {} from {}: {tally}", list(about), list(by))
            }
            RowContent::Decides { node, by, about, tally, again, refuses } => {
                let node = self.name(*node);
                let mut text = format!("{node} marks {} as FAIL", list(about));
                if let Some(reporter) = by {
                    text += &self.deciding_report(*reporter, *tally, *again);
                }
                if *refuses {
                    text += &format!("; {node} refuses clients");
                }
                text
            }
            RowContent::Hears { nodes, about, refusing } => {
                self.also_marked_failed(nodes, about, refusing)
            }
            RowContent::Refuses(nodes, why) => {
                let refuse = verb(nodes.len(), "refuses", "refuse");
                if self.is_real && matches!(why, Coverage::Served { .. }) {
                    return format!("{} {refuse} clients", list(nodes));
                }
                format!("{} {refuse} clients: {}", list(nodes), self.reason(*why, nodes.len()))
            }
            RowContent::Begins(nodes) => {
                format!("{} {} serving clients", list(nodes), verb(nodes.len(), "starts", "start"))
            }
            RowContent::Serves(nodes) => {
                format!("{} {} clients again", list(nodes), verb(nodes.len(), "serves", "serve"))
            }

            RowContent::Waits { node, delay, rank } => {
                self.election_scheduled(*node, *delay, *rank)
            }
            RowContent::TooOld { node, age, allowed } => self.data_too_old(*node, *age, *allowed),
            RowContent::Asks(node, epoch) => {
                format!("{} requests votes in epoch {epoch}", self.name(*node))
            }
            RowContent::Votes { to, from, needed, .. } => {
                let votes = verb(from.len(), "votes", "vote");
                let noun = verb(from.len(), "vote", "votes");
                let tally = format!("{} {noun}, {needed} needed", from.len());
                format!("{} {votes} for {}: {tally}", list(from), self.name(*to))
            }
            RowContent::Denies { to, from, why, rival, .. } => {
                let to = self.name(*to);
                let why = self.denial(*why, *rival, from.len());
                let vote = verb(from.len(), "refuses to vote", "refuse to vote");
                format!("{} {vote} for {to}: {why}", list(from))
            }
            RowContent::GivesUp { nodes, votes, needed } => {
                self.election_lost(nodes, *votes, *needed)
            }
            RowContent::Wins { node, slots: taken, epoch, elected } => {
                let node = self.name(*node);
                let slots = slots(taken);
                if *elected {
                    format!("{node} is promoted to master of {slots} in epoch {epoch}")
                } else {
                    format!("{node} takes over {slots} without an election, in epoch {epoch}")
                }
            }
            RowContent::Follows(nodes, master) => match nodes.len() {
                1 => format!("{} becomes a replica of {}", list(nodes), self.name(*master)),
                _ => format!("{} become replicas of {}", list(nodes), self.name(*master)),
            },
            RowContent::Migrates { node, from, to } => format!(
                "{} migrates from {} to the orphaned master {}",
                self.name(*node),
                self.name(*from),
                self.name(*to)
            ),
            RowContent::Clears { nodes, about } => {
                let clear = verb(nodes.len(), "clears", "clear");
                format!("{} {clear} FAIL for {}", list(nodes), list(about))
            }
            RowContent::Yields(node, to) => {
                let node = self.name(*node);
                let to = self.name(*to);
                format!("{node} pauses writes so that {to} can catch up")
            }
            RowContent::Moves { from, to, slots } => self.moves(*from, *to, slots),
            RowContent::MovesAtOnce { from, to, slots, begins } => {
                self.atomic_migration(*from, *to, *slots, *begins)
            }
            RowContent::Epoch(node, epoch) => {
                format!("{} gets config epoch {epoch}", self.name(*node))
            }
            RowContent::Meets(pairs) => self.meets(pairs),
            RowContent::Forgets(pairs) => {
                let (nodes, about) = unzip_unique(pairs);
                let forget = verb(nodes.len(), "forgets", "forget");
                format!("{} {forget} {}", list(&nodes), list(&about))
            }
            RowContent::NewId(pairs) => self.new_id(pairs),

            RowContent::Rejects(node, command, error) => {
                format!("{} rejects {}: {error}", self.name(*node), shortened(command))
            }
            RowContent::Clients(_, text) => text.clone(),
            RowContent::Flushes(nodes) => {
                let delete = verb(nodes.len(), "deletes all its keys", "delete all their keys");
                format!("{} {delete}", list(nodes))
            }
            RowContent::Astray { pairs, finds } => self.stale_addresses(pairs, *finds),
            RowContent::Observed(node, observation) => observation.sentence(self.name(*node)),
        }
    }

    fn suspects(&self, pairs: &[(NodeNo, NodeNo)], allowed: Option<Millis>) -> String {
        let (nodes, about) = unzip_unique(pairs);
        let distinct: BTreeSet<_> = pairs.iter().copied().collect();
        let why = allowed.map(|allowed| format!(": no reply for {}", millis(allowed)));
        let subject = self.subject(&nodes, "flags", "flag");
        let is_mutual = distinct.len() == nodes.len() * (nodes.len() - 1)
            && about.iter().all(|peer| nodes.contains(peer));
        let peers = if is_mutual {
            "each other".to_owned()
        } else {
            self.peers(&about, distinct.len() == nodes.len() * about.len())
        };
        format!("{subject} {peers} as PFAIL{}", why.unwrap_or_default())
    }

    /// Lists the objects of an action. `is_uniform` means that every node acts on all of them.
    fn peers(&self, peers: &[NodeNo], is_uniform: bool) -> String {
        match peers.len() {
            _ if is_uniform => self.names.list(peers),
            0..=4 => self.names.all(peers, "or"),
            count => format!("a total of {count} nodes"),
        }
    }

    /// Describes further `nodes` that mark peers as FAIL. Those in `refusing` also stop serving.
    fn also_marked_failed(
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
    fn reason(&self, why: Coverage, nodes: usize) -> String {
        let they_know = verb(nodes, "it knows", "they know");
        let they_have = verb(nodes, "it has", "they have");
        match why {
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
    pub fn denial(&self, why: VoteDenial, rival: Option<NodeNo>, voter_count: usize) -> String {
        let they_have = verb(voter_count, "it has", "they have");
        let their = verb(voter_count, "its", "their");
        match why {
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

    fn moves(&self, from: Option<NodeNo>, to: Option<NodeNo>, slots: &SlotSet) -> String {
        let slot_count = usize::from(slots.len());
        let slots = the_slots(slots);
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
    fn meets(&self, pairs: &[(NodeNo, NodeNo)]) -> String {
        let (nodes, peers) = unzip_unique(pairs);

        // A node that takes part in every handshake is described as the newcomer.
        let newcomer = peers.iter().copied().find(|&candidate| {
            pairs.iter().all(|&(node, peer)| node == candidate || peer == candidate)
        });
        if let Some(newcomer) = newcomer {
            let mut others: Vec<NodeNo> = pairs
                .iter()
                .map(|&(node, peer)| if node == newcomer { peer } else { node })
                .collect();
            others.sort_unstable();
            others.dedup();
            let discover = verb(others.len(), "discovers", "discover");
            return format!("{} {discover} {}", self.names.list(&others), self.name(newcomer));
        }

        if peers.iter().all(|peer| nodes.contains(peer)) {
            return format!("{} discover each other", self.names.list(&nodes));
        }
        let discover = verb(nodes.len(), "discovers", "discover");
        format!("{} {discover} {}", self.names.list(&nodes), self.names.list(&peers))
    }

    fn new_id(&self, pairs: &[(NodeNo, NodeNo)]) -> String {
        let (nodes, peers) = unzip_unique(pairs);
        let find = verb(nodes.len(), "finds", "find");
        let flag = verb(nodes.len(), "flags", "flag");
        format!(
            "{} {find} a new ID at the address of {}, and {flag} the old ID `noaddr`",
            self.names.list(&nodes),
            self.names.list(&peers)
        )
    }

    fn started(&self, kind: StartKind, nodes: &[NodeNo]) -> String {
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
        let is_uniform = BTreeSet::from_iter(pairs).len() == nodes.len() * peers.len();
        format!("{subject} {reach} {} again", self.peers(&peers, is_uniform))
    }

    fn deciding_report(&self, reporter: NodeNo, tally: MasterCount, is_repeated: bool) -> String {
        let report = if is_repeated { "repeated report" } else { "report" };
        let tally = tally_text(tally, "");
        format!(": a {report} from {} completes the quorum ({tally})", self.name(reporter))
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
    pub fn election_moved(&self, node: NodeNo, moved: Rescheduling, delay: Millis) -> String {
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
        let reason = if was_never_linked(age) {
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
fn tally_text(tally: MasterCount, suffix: &str) -> String {
    let itself = if tally.with_itself { ", including itself" } else { "" };
    if tally.count > tally.needed {
        return format!("{} masters{itself}, with {} needed", tally.count, tally.needed);
    }
    format!("{} of {}{suffix}{itself}", tally.count, tally.needed)
}

/// Returns true if a replica has never connected to its master. In that case, the age of its data
/// is measured from the Unix epoch.
pub fn was_never_linked(age: Millis) -> bool {
    const DECADE: i64 = 10 * 365 * 24 * 3_600 * 1_000;
    age.0 > DECADE
}

/// Truncates a long command at a word boundary.
fn shortened(command: &str) -> String {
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
    let mut firsts = Vec::new();
    let mut seconds = Vec::new();
    for &(first, second) in pairs {
        if !firsts.contains(&first) {
            firsts.push(first);
        }
        if !seconds.contains(&second) {
            seconds.push(second);
        }
    }
    (firsts, seconds)
}

/// Returns the CLUSTER subcommand for an admin action.
fn command(order: AdminCommand) -> &'static str {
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
