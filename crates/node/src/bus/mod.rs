//! The cluster bus side of a node: membership, slots, failures and elections (§2-§8).
//!
//! What is decided here, one file for each concern of the protocol: which nodes have failed (`failure`, after the
//! silence that `cron` notices) and whether the cluster is up (`state`); which node owns which slots (`slots`,
//! `claims`) with which epoch (`epoch`); which replica takes over (`election`, `vote`, `manual_failover`); which
//! nodes are members (`handshake`, `membership`, `gossip`) and in which role (`roles`, `migration`). `receive` and
//! `send` are where packets come in and go out, and `persist` writes [`nodes_conf`].
//!
//! *Architecture invariant:* the bus changes nothing but its own state. It reads the configuration and the state of
//! replication from its context, and returns decisions such as "follow this master" for the node to apply (`context`).

mod address;
mod before_sleep;
mod beliefs;
mod bytes;
mod claims;
mod context;
mod cron;
mod describe;
pub mod election;
mod epoch;
mod failure;
mod formed;
mod gossip;
mod handshake;
mod host_names;
mod introductions;
#[cfg(test)]
mod later;
mod lines;
mod links;
mod listing;
pub mod manual_failover;
mod membership;
mod migration;
pub mod nodes_conf;
mod open_slots;
mod persist;
mod receive;
mod reset;
mod roles;
mod send;
mod shards;
mod siblings;
mod slot_commands;
mod slots;
mod state;
mod todo;
mod vote;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::bus::bytes::BusBytes;
use crate::bus::election::Election;
use crate::bus::host_names::HostNames;
use crate::bus::manual_failover::ManualFailover;
use crate::table::{PeerIx, Table};
use crate::wire::packet::{COUNTERS, Epoch};
use sim_store::id::NodeIx;
use sim_store::rng::Stream;
use sim_store::rules::Rules;
use sim_store::slot::Slot;
use sim_store::time::Millis;

pub use crate::table::Drawn;
pub use address::Announced;
pub use beliefs::Told;
pub(crate) use context::{BusCtx, BusStep, Decision, ReplicationStatus};
pub use formed::FormedCluster;
pub use introductions::Introductions;
use lines::{BusLine, ShardId};
pub use migration::Survey;
pub(crate) use receive::Publication;
pub use send::PongTo;
pub use shards::Shards;
pub use siblings::Siblings;
pub(crate) use slot_commands::SlotAction;
pub use slots::SlotMap;
pub use state::MastersSeen;
pub use todo::Todo;

/// A node's view of the cluster and of its own place in it (§2.6).
#[derive(Debug, Clone)]
pub struct Bus {
    /// The rules that I follow, as I was started with them.
    pub rules: Rules,
    /// All known nodes, myself included.
    pub table: Table,
    /// Myself.
    pub myself: PeerIx,
    /// The greatest epoch I have heard of.
    pub current_epoch: Epoch,
    /// The epoch in which I last voted.
    pub last_vote_epoch: Epoch,
    /// `cluster_state`: whether I serve.
    pub state_ok: bool,
    /// Masters with at least one slot, as of the last evaluation of the state (§6.6).
    pub size: u32,
    /// The owner of each slot, and the slots that are open.
    pub slots: SlotMap,
    /// What must be done before the process sleeps again (§0.4).
    pub todo: Todo,
    /// Messages queued on links since the start, by type (§4.3).
    pub sent: [u64; COUNTERS.len()],
    /// Messages received since the start, by type (§4.3).
    pub received: [u64; COUNTERS.len()],
    /// How many nodes were in PFAIL when the last cron counted them (§4.4).
    pub pfail_nodes: u32,
    /// Forgotten ids and when they may come back, in Unix seconds (§2.9).
    pub blacklist: BTreeMap<NodeIx, i64>,
    /// When the state was first evaluated (§6.6).
    pub first_state_check: Millis,
    /// When I was last in a minority (§6.6).
    pub among_minority: Millis,
    /// The master whose place I was told to take (`takeovers-have-no-vote`).
    taken_from: Option<PeerIx>,
    /// The newest time at which a node has said that another one answered it (`old-messages-are-dropped`).
    newest_pongs: BTreeMap<(NodeIx, NodeIx), u32>,
    /// The greatest epoch of a master that its replicas have told (`old-messages-are-dropped`).
    told_epochs: BTreeMap<NodeIx, Epoch>,
    /// The replica of mine that last asked for votes, and when (`elections-come-first`).
    heir_asked: Option<(NodeIx, Millis)>,
    /// When I last went on after I had done nothing for a while (`minorities-decide-nothing`).
    stalled: Millis,
    /// Until when no node is added by hearsay (`restarted-nodes-add-none`).
    hearsay_ignored_until: Millis,
    /// How often the cluster cron has run (§7.1).
    pub cron_iteration: u64,
    /// Draws for pings and gossip (§0.6.4).
    pub gossip_draws: Stream,
    /// Draws for ids (§0.5).
    pub identity_draws: Stream,
    /// My last election (§8.1).
    pub election: Election,
    /// The manual failover that is going on, if any (§8.5).
    pub manual_failover: ManualFailover,
    /// Messages queued since the last pass of the event loop (§0.4).
    pub queued: u32,
    /// What my headers announce.
    pub announced: Announced,
    /// `cluster-announce-ip` as of the last cron (§7.1).
    pub announced_ip_seen: Option<IpAddr>,
    /// What I last saw of the replicas of all masters (§7.4.1).
    pub survey: Survey,
    /// What I last saw of the masters (§6.6).
    pub masters: MastersSeen,
    /// Which nodes belong together.
    pub shards: Shards,
    /// The replicas that know of their master's failure.
    pub siblings: Siblings,
    /// When other nodes have pinged me.
    pub introductions: Introductions,
    /// The nodes that I was told to meet, until I hear from them under their own names.
    met: Vec<PeerIx>,
    /// The slots that I have imported lately, from which node, and until when I defend them (`imports-are-defended`).
    imported: BTreeMap<Slot, (PeerIx, Millis)>,
    /// Slots whose owner does not claim them any more.
    unclaimed: BTreeSet<Slot>,
    /// What operators call the nodes.
    host_names: HostNames,
    /// How many bytes of messages I have queued and received.
    bytes: BusBytes,
    /// What observers know of my view, if any listen to that.
    pub told: Option<Box<Told>>,
    /// Makes the cron look at every peer every time, to compare.
    #[cfg(test)]
    pub(crate) naive: bool,
}

impl Bus {
    /// A view of nothing, before nodes.conf was read (§2.6). No node is in the table yet, not even myself.
    #[must_use]
    pub fn new(
        rules: Rules,
        order_seed: u64,
        gossip_draws: Stream,
        identity_draws: Stream,
        election_draws: Stream,
    ) -> Bus {
        Bus {
            rules,
            table: Table::new(order_seed),
            myself: PeerIx(0),
            current_epoch: Epoch(0),
            last_vote_epoch: Epoch(0),
            state_ok: false,
            // Until the state is first evaluated.
            size: if rules.version.release().names_nodes() { 0 } else { 1 },
            slots: SlotMap::default(),
            todo: Todo::NOTHING,
            sent: [0; COUNTERS.len()],
            received: [0; COUNTERS.len()],
            pfail_nodes: 0,
            blacklist: BTreeMap::new(),
            first_state_check: Millis::NEVER,
            among_minority: Millis::NEVER,
            taken_from: None,
            newest_pongs: BTreeMap::new(),
            told_epochs: BTreeMap::new(),
            heir_asked: None,
            stalled: Millis::NEVER,
            hearsay_ignored_until: Millis::NEVER,
            imported: BTreeMap::new(),
            cron_iteration: 0,
            gossip_draws,
            identity_draws,
            election: Election::new(election_draws),
            manual_failover: ManualFailover::default(),
            queued: 0,
            announced: Announced::default(),
            announced_ip_seen: None,
            survey: Survey::default(),
            masters: MastersSeen::default(),
            shards: Shards::default(),
            siblings: Siblings::default(),
            introductions: Introductions::default(),
            met: Vec::new(),
            host_names: HostNames::default(),
            bytes: BusBytes::default(),
            unclaimed: BTreeSet::new(),
            told: None,
            #[cfg(test)]
            naive: false,
        }
    }

    /// Replaces the random streams that decide the timing of the protocol.
    pub(crate) fn reseed(&mut self, gossip: Stream, election: Stream) {
        (self.gossip_draws, self.election.draws) = (gossip, election);
    }

    /// Whether I am a master.
    #[must_use]
    pub fn is_master(&self) -> bool {
        self.table.flags(self.myself).is_master()
    }

    /// The node that speaks for a node's slots: itself, or its master if it is a replica and that is known.
    #[must_use]
    pub fn slot_speaker(&self, ix: PeerIx) -> Option<PeerIx> {
        match self.table.flags(ix).is_master() {
            true => Some(ix),
            false => self.table.peer(ix).replica_of(),
        }
    }

    /// My master, if I am a replica and know it.
    #[must_use]
    pub fn my_master(&self) -> Option<PeerIx> {
        self.table.peer(self.myself).replica_of()
    }
}
