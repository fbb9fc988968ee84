//! The cluster bus: membership, slot ownership, failure detection and failover (§2-§8).
//!
//! This module corresponds to `cluster.c`. [`Bus`] is `clusterState`, `receive` is
//! `clusterProcessPacket`, `cron` is `clusterCron` and `before_sleep` is `clusterBeforeSleep`.
//!
//! # From a failure to a failover
//!
//! 1. A node flags a peer as PFAIL when a PING has gone unanswered, and nothing else has arrived
//!    from the peer, for longer than the node timeout (`cron`, §6.1).
//! 2. Gossip spreads the flag, and receivers record it as a failure report if the sender is a
//!    master (`gossip`, §5.9).
//! 3. A node that has flagged the peer as PFAIL and holds reports from a majority of masters marks
//!    the peer as FAIL and broadcasts that (`failure`, §6.3).
//! 4. Each replica of a failed master waits for a delay based on its rank, increments
//!    `currentEpoch` and requests votes (`election`, §8.2).
//! 5. Each master that owns slots grants at most one vote per epoch (`vote`, §8.4).
//! 6. The replica that wins a majority adopts the election's epoch as its config epoch, takes over
//!    the slots and broadcasts a PONG (`election`, §8.6).
//! 7. The other nodes accept the claim because its config epoch is higher. The old master and its
//!    remaining replicas then replicate the winner (`claims`, §5.8).
//!
//! # Redis 6.2.3 and its variations
//!
//! The main path of those modules is the protocol of Redis 6.2.3. A departure from it is a call
//! into one of the three modules of `variation`, whose name shows the kind:
//!
//! - `later::…` is the behaviour of a newer release of Redis or Valkey.
//! - `defect::…` is a bug that can be injected to test the invariant checks.
//! - `proposed::…` is a fix that no release has.
//!
//! To read Redis 6.2.3, take each such question as `false` or `None`, and skip each such step. Also
//! skip `observe::…` and notices, which only inform observers.
//!
//! Some differences between releases are data. Timeouts and delays come from `Timing`, and log
//! lines from `log_lines`. Only the modules for output and later features have `Since` constants.
//!
//! # Other modules
//!
//! - Membership: `handshake`, `membership`, `address`, `links`, `reset`.
//! - Roles: `roles`, `role_changes`, `manual_failover`, `migration` (replica migration).
//! - Slots and epochs: `slots`, `slot_commands`, `epoch`.
//! - Cluster state (`ok` or `fail`): `state`.
//! - Output: `send` (packets), `log_lines`, `describe` (replies), `persist` and [`nodes_conf`].
//! - Features of later releases: `shards`, `open_slots`, `siblings`, `inbound_links`, `host_names`,
//!   `capabilities`.
//!
//! *Architecture invariant:* the bus modifies only its own state. It reads the configuration and
//! the replication status from its context, and returns decisions such as "replicate this master"
//! for the node to apply (see `context`).

mod address;
mod audit;
mod before_sleep;
mod bytes;
mod capabilities;
mod claims;
mod context;
mod cron;
mod describe;
mod election;
mod epoch;
mod failure;
mod formed;
mod gossip;
mod handshake;
mod host_names;
mod inbound_links;
mod links;
mod listing;
mod log_arguments;
mod log_lines;
pub(crate) mod manual_failover;
mod membership;
mod migration;
pub(crate) mod nodes_conf;
mod observe;
mod open_slots;
mod persist;
mod receive;
mod reset;
mod role_changes;
mod roles;
mod send;
mod shards;
mod siblings;
mod slot_commands;
pub(crate) mod slots;
mod state;
mod todo;
mod variation;
#[cfg(test)]
mod version_tests;
pub(crate) mod view_notices;
mod vote;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::bus::bytes::BusBytes;
use crate::bus::election::Election;
use crate::bus::host_names::HostNames;
use crate::bus::manual_failover::ManualFailover;
use crate::effect::admission::DownReason;
use crate::table::{PeerIx, Table};
use crate::wire::capabilities::PeerCapabilities;
use crate::wire::packet::{COUNTERS, Epoch};
use sim_core::{Millis, NodeIx, RngStream, Rules, SlotSet};

pub(crate) use address::AnnouncedEndpoint;
pub(crate) use context::{BusCtx, BusStep, Decision, ReplicationStatus};
pub use formed::FormedCluster;
pub(crate) use inbound_links::InboundLinks;
use log_lines::{BusLine, ShardId};
pub(crate) use migration::ReplicaCountCache;
pub(crate) use receive::Publication;
pub(crate) use send::BroadcastTarget;
pub(crate) use shards::Shards;
pub(crate) use siblings::Siblings;
pub(crate) use slot_commands::SlotAction;
pub(crate) use slots::SlotMap;
pub(crate) use state::MasterCountCache;
pub(crate) use todo::Todo;
use variation::proposed::ProposedState;
use variation::{defect, later, proposed};
pub(crate) use view_notices::PublishedView;

/// A node's view of the cluster, equivalent to `clusterState` in Redis (§2.6).
#[derive(Debug, Clone)]
pub struct Bus {
    /// The version rules and injected defects that this node was started with.
    pub(crate) rules: Rules,

    //
    // Membership
    //
    /// All known nodes, including `myself`.
    pub table: Table,
    pub myself: PeerIx,
    /// Forgotten node IDs and the Unix time, in seconds, at which each ban expires (§2.9).
    pub blacklist: BTreeMap<NodeIx, i64>,
    /// Targets of `CLUSTER MEET` that have not yet sent a packet under their real ID.
    meet_targets: Vec<PeerIx>,
    /// The random stream for generating IDs (§0.5).
    id_rng: RngStream,
    /// The cached address for outgoing packet headers.
    announced_endpoint: AnnouncedEndpoint,
    /// The value of `cluster-announce-ip` at the last cron run (§7.1).
    last_announce_ip: Option<IpAddr>,

    //
    // Slots and epochs
    //
    pub slots: SlotMap,
    /// The highest epoch this node has seen.
    pub current_epoch: Epoch,
    /// The epoch of the most recent vote this node granted.
    last_vote_epoch: Epoch,

    //
    // Cluster state
    //
    /// True if `cluster_state` is `ok`.
    pub state_ok: bool,
    /// The reason why the last state update left `state_ok` false. Only observers use it.
    pub(crate) down_reason: DownReason,
    /// The number of masters with at least one slot, as of the last state update (§6.6). Quorums
    /// are computed from this value.
    pub size: u32,
    /// Cached master counts, used to compute the cluster state (§6.6).
    masters: MasterCountCache,
    /// The time of the first cluster state update (§6.6).
    first_state_check: Millis,
    /// The last time this node was in a minority partition (§6.6).
    among_minority_time: Millis,

    //
    // Cron and gossip
    //
    /// The number of times `clusterCron` has run (§7.1).
    pub(crate) cron_iteration: u64,
    /// The number of PFAIL nodes counted by the last cron run (§4.4).
    pfail_nodes: u32,
    /// The random stream for choosing ping targets and gossip entries (§0.6.4).
    gossip_rng: RngStream,
    /// Work deferred until `clusterBeforeSleep` (§0.4).
    todo: Todo,

    //
    // Failover and replica migration
    //
    election: Election,
    /// Manual failover state (§8.5).
    pub manual_failover: ManualFailover,
    /// The number of manual failovers that timed out on this replica. Only observers read it.
    pub expired_failovers: u32,
    /// The cached replica counts of all masters, used for replica migration (§7.4.1).
    replica_counts: ReplicaCountCache,

    //
    // Message counters
    //
    /// The number of messages queued on links since startup, by type (§4.3).
    pub(crate) messages_sent: [u64; COUNTERS.len()],
    /// The number of messages received since startup, by type (§4.3).
    pub(crate) messages_received: [u64; COUNTERS.len()],
    /// The number of messages queued since the last event loop iteration (§0.4).
    messages_queued: u32,

    //
    // Later releases and proposed fixes
    //
    shards: Shards,
    /// Tracks which sibling replicas have marked their master as FAIL.
    siblings: Siblings,
    /// Inbound links: each peer's link to this node, used to detect an incomplete handshake.
    inbound_links: InboundLinks,
    /// Slots that their owner no longer claims (`owner_not_claiming_slot` in Redis).
    unclaimed_slots: Option<Box<SlotSet>>,
    /// Slots that this node has granted to the target of an atomic migration, if there are any.
    granted_slots: Vec<(NodeIx, SlotSet)>,
    /// Announced hostnames and human-readable node names.
    host_names: HostNames,
    peer_capabilities: PeerCapabilities,
    /// Byte counters for `CLUSTER INFO`.
    bytes: BusBytes,
    /// The state that only unreleased fixes use.
    proposed_fixes: ProposedState,

    //
    // Observers and tests
    //
    /// The published view, as observers last received it. `None` if there are no observers.
    published_view: Option<Box<PublishedView>>,
    /// Disables the cron's optimisations, so that tests can compare the optimised cron with a full
    /// scan of all peers.
    #[cfg(test)]
    pub(crate) naive: bool,
}

impl Bus {
    /// Creates the initial bus state, before `nodes.conf` is loaded (§2.6). The node table is empty
    /// and does not contain `myself` yet.
    #[must_use]
    pub fn new(
        rules: Rules,
        order_seed: u64,
        gossip_rng: RngStream,
        id_rng: RngStream,
        election_rng: RngStream,
    ) -> Bus {
        Bus {
            rules,
            table: Table::new(order_seed),
            myself: PeerIx(0),
            blacklist: BTreeMap::new(),
            meet_targets: Vec::new(),
            id_rng,
            announced_endpoint: AnnouncedEndpoint::default(),
            last_announce_ip: None,
            slots: SlotMap::default(),
            current_epoch: Epoch(0),
            last_vote_epoch: Epoch(0),
            state_ok: false,
            down_reason: DownReason::Delay,
            // CLUSTER INFO shows this initial value until the first state update.
            size: if later::starts_with_size_zero(rules.version) { 0 } else { 1 },
            masters: MasterCountCache::default(),
            first_state_check: Millis::NEVER,
            among_minority_time: Millis::NEVER,
            cron_iteration: 0,
            pfail_nodes: 0,
            gossip_rng,
            todo: Todo::NOTHING,
            election: Election::new(election_rng),
            manual_failover: ManualFailover::default(),
            expired_failovers: 0,
            replica_counts: ReplicaCountCache::default(),
            messages_sent: [0; COUNTERS.len()],
            messages_received: [0; COUNTERS.len()],
            messages_queued: 0,
            shards: Shards::new(order_seed),
            siblings: Siblings::default(),
            inbound_links: InboundLinks::default(),
            unclaimed_slots: None,
            granted_slots: Vec::new(),
            host_names: HostNames::default(),
            peer_capabilities: PeerCapabilities::default(),
            bytes: BusBytes::default(),
            proposed_fixes: ProposedState::default(),
            published_view: None,
            #[cfg(test)]
            naive: false,
        }
    }

    /// Replaces the random streams that affect protocol timing.
    pub(crate) fn reseed(&mut self, gossip: RngStream, election: RngStream) {
        self.gossip_rng = gossip;
        self.election.rng = election;
    }

    /// Records that the process has just resumed after a stall.
    pub(crate) fn note_stall(&mut self, now: Millis) {
        proposed::note_stall(self, now);
    }

    #[must_use]
    pub fn is_master(&self) -> bool {
        self.table.flags(self.myself).is_master()
    }

    /// Returns the node itself if it is a master, or else its master, if known
    /// (`clusterNodeGetMaster`).
    #[must_use]
    pub(crate) fn master_of(&self, ix: PeerIx) -> Option<PeerIx> {
        if self.table.flags(ix).is_master() { Some(ix) } else { self.table.peer(ix).replica_of() }
    }

    /// Returns true if a node is a master with at least one slot.
    #[must_use]
    pub(crate) fn owns_slots(&self, ix: PeerIx) -> bool {
        self.table.flags(ix).is_master() && self.table.has_slots(ix)
    }

    /// Returns this node's master, or `None` if this node is a master or its master is unknown.
    #[must_use]
    pub fn my_master(&self) -> Option<PeerIx> {
        self.table.peer(self.myself).replica_of()
    }
}
