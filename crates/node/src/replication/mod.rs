//! Master-replica replication, corresponding to `replication.c` (Appendix A).
//!
//! Replication runs over ordinary connections to the master's client port, separately from the
//! cluster bus. The bus decides which master to replicate (`follow`, `unfollow`). It also reads the
//! replication offset to rank replicas (§8.3), and checks the age of the data (§8.2.2). This module
//! knows nothing about slots, epochs or votes.
//!
//! - Replica side: [`upstream`] manages the link to the master, with `handshake` for the PSYNC
//!   handshake, `transfer` and `download` for receiving the RDB, `follow` for the stream, and
//!   `rejection` for the commands that the replica's release lacks.
//! - Master side: [`downstream`] serves replicas, with `full` and `stream` for disk-based and
//!   diskless full resyncs, `snapshot` for clients that only want an RDB, [`output_buffer`] for the
//!   stream that a replica has yet to read, and [`background_writes`] for the load of other clients.
//! - [`cron`] runs the once-a-second tasks.
//!
//! A replica forwards its master's stream unchanged, so a whole chain of replicas shares one
//! [`history`].

mod apply;
mod background_writes;
mod backlog;
mod client_list;
mod cron;
mod download;
pub(crate) mod downstream;
mod follow;
mod full;
mod handshake;
pub(crate) mod history;
mod info;
mod output_buffer;
mod pending_replicas;
mod rejection;
pub(crate) mod resync;
mod snapshot;
mod steady_state;
mod stream;
mod transfer;
pub(crate) mod upstream;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::bus::ReplicationStatus;
use crate::clients::client::Registration;
use crate::clients::command::propagate::MultiState;
use crate::effect::LinkId;
use crate::effect::notice::SyncFailure;
use crate::persistence::write_load::SlotWrites;
use crate::replication::download::FinishedDownload;
use crate::replication::downstream::Replica;
use crate::replication::follow::StreamBuffer;
use crate::replication::history::ReplicationHistory;
use crate::replication::pending_replicas::PendingReplica;
use crate::replication::stream::DisklessSync;
use crate::replication::upstream::MasterLinkState;
use crate::wire::replication::{ReplicationPosition, StreamCommand};
use sim_core::{Endpoint, Millis, RngStream, SlotSet};
use sim_store::keys::{Footprint, MemoryUsage};

/// A node's replication state.
#[derive(Debug, Clone)]
pub struct Replication {
    /// The address of the configured master, if any. This determines the role in log lines and
    /// `INFO` (§13.1, A.2), but not the role on the bus.
    pub master: Option<Endpoint>,
    /// The state of the link to the master.
    pub upstream: MasterLinkState,
    /// The master's `CLIENT LIST` entry. Like the cached master, the entry is kept after the link
    /// is lost.
    master_client: Registration,
    /// True if the dataset was synced from this node's shard at some point.
    has_synced: bool,
    /// True if the replication offset came from a previous master (`zero-offset-until-synced`).
    has_stale_offset: bool,
    /// The reason why the syncs with the current master fail. Only observers read this.
    pub sync_failure: Option<SyncFailure>,
    /// True during a full resync whose stages are reported to observers.
    pub(crate) is_in_long_resync: bool,
    /// The replication position when the master link was lost. It is kept for a partial resync.
    cached_master: Option<ReplicationPosition>,
    /// The replication IDs, offset and backlog.
    pub history: ReplicationHistory,
    /// The pending replicas: connections that have not sent PSYNC yet.
    pub(crate) pending_replicas: BTreeMap<LinkId, PendingReplica>,
    /// The connected replicas, in the order in which they requested a sync.
    pub replicas: Vec<Replica>,
    /// A counter for numbering [`Effect::Transfer`](crate::effect::Effect::Transfer)s.
    transfer_count: u32,
    /// The RDB that a background thread has received from the master, until its load starts.
    download: Option<FinishedDownload>,
    /// The Unix time, in seconds, of the last command that was added to the stream.
    pub(crate) last_feed_time: i64,
    /// The time up to which background writes have been accounted for.
    last_background_write: Option<Millis>,
    /// The rate of those writes, and the slots for which it has been computed.
    background_rate: Option<(Arc<SlotSet>, SlotWrites)>,
    /// The stream that has arrived during the transfer of an RDB on its own channel.
    early_stream: Vec<StreamCommand>,
    /// The diskless sync in progress, if any.
    streaming: Option<DisklessSync>,
    /// The Unix time, in seconds, at which the link to the master was lost. It is 0 if the link was
    /// never up, which makes the data look decades old (§8.2.2, 15.14).
    pub(crate) down_since: i64,
    /// The Unix time, in seconds, at which the last replica disconnected.
    no_replicas_since: i64,
    /// The number of times `replicationCron` has run.
    pub(crate) cron_loops: i64,
    /// The number of replicas that count towards `min-replicas-to-write`.
    pub good_replicas: u32,
    /// Whether the writes being propagated are part of a transaction.
    pub(crate) multi_state: MultiState,
    /// Commands received from the master that have not been executed yet.
    incoming: StreamBuffer,
    /// True if writes were still in `incoming` when the master link was last lost. Only the write
    /// audit reads this.
    pub has_dropped_writes: bool,
    /// True if `REPLCONF GETACK` should be sent in `beforeSleep`.
    pub(crate) acks_wanted: bool,
    /// The random stream for replication IDs.
    pub(crate) rng: RngStream,
}

impl Replication {
    /// Creates the state of a master without replicas.
    #[must_use]
    pub fn new(mut rng: RngStream) -> Replication {
        Replication {
            master: None,
            upstream: MasterLinkState::Idle,
            master_client: Registration::default(),
            has_synced: false,
            has_dropped_writes: false,
            has_stale_offset: false,
            sync_failure: None,
            is_in_long_resync: false,
            cached_master: None,
            history: ReplicationHistory::new(&mut rng),
            pending_replicas: BTreeMap::new(),
            replicas: Vec::new(),
            transfer_count: 0,
            download: None,
            last_feed_time: 0,
            last_background_write: None,
            background_rate: None,
            early_stream: Vec::new(),
            streaming: None,
            down_since: 0,
            no_replicas_since: 0,
            cron_loops: 0,
            good_replicas: 0,
            multi_state: MultiState::Outside,
            incoming: StreamBuffer::default(),
            acks_wanted: false,
            rng,
        }
    }

    /// Returns the offset up to which this replica has applied its master's stream (A.3).
    #[must_use]
    pub(crate) fn processed_offset(&self) -> u64 {
        match (&self.upstream, self.cached_master) {
            _ if self.master.is_none() => 0,
            (MasterLinkState::Connected { position, .. }, _) => position.offset,
            (_, Some(cached)) => cached.offset,
            _ => 0,
        }
    }

    /// Returns the replication state that the bus depends on.
    #[inline(always)]
    pub(crate) fn status(&self) -> ReplicationStatus {
        let processed_offset = self.processed_offset();
        ReplicationStatus {
            has_master: self.master.is_some(),
            is_connected: self.upstream.is_connected(),
            has_synced: self.has_synced,
            last_contact: self.last_contact(),
            offset: self.history.offset,
            processed_offset,
            // The processed offset may come from a previous master. Actual server releases still
            // use it to rank the replica.
            rank_offset: if self.has_stale_offset { 0 } else { processed_offset },
        }
    }

    /// Records whether the dataset came from this node's shard.
    pub(crate) fn set_synced(&mut self, has_synced: bool) {
        self.has_synced = has_synced;
    }

    /// Sets whether the replication offset is stale, meaning that it came from a previous master.
    /// Elections ignore a stale offset.
    pub(crate) fn set_offset_stale(&mut self, is_stale: bool) {
        self.has_stale_offset = is_stale;
    }

    /// Returns the number of seconds since the last contact with the master (§8.2.2).
    #[must_use]
    fn seconds_since_contact(&self, unix_now: i64) -> i64 {
        unix_now - self.last_contact()
    }

    fn last_contact(&self) -> i64 {
        match self.upstream {
            MasterLinkState::Connected { last_io, .. } => last_io,
            _ => self.down_since,
        }
    }

    /// Returns the replication position to store in an RDB file. Returns `None` for a master
    /// without a backlog, and for a replica that has never been connected.
    #[must_use]
    pub(crate) fn position_to_save(&self) -> Option<ReplicationPosition> {
        let known = match self.master {
            None => self.history.backlog.is_some(),
            Some(_) => self.upstream.is_connected() || self.cached_master.is_some(),
        };
        known.then(|| self.history.position())
    }

    /// Returns a new number for an [`Effect::Transfer`](crate::effect::Effect::Transfer).
    pub(crate) fn next_transfer(&mut self) -> u32 {
        self.transfer_count += 1;
        self.transfer_count
    }

    /// Returns the replica connected on `link`.
    #[must_use]
    pub(crate) fn replica(&self, link: LinkId) -> Option<&Replica> {
        self.replicas.iter().find(|replica| replica.link == link)
    }

    /// Returns true if this node is a master that maintains a replication stream.
    pub(crate) fn has_stream(&self) -> bool {
        self.master.is_none() && self.history.backlog.is_some()
    }

    /// Returns true if this node is a replica whose link to its master is down.
    pub fn lacks_master(&self) -> bool {
        self.master.is_some() && !self.upstream.is_connected()
    }
}

impl Footprint for Replication {
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        usage.add_all(&self.history.backlog);
        usage.add_all(self.replicas.iter().flat_map(|replica| &replica.output.held));
        usage.add_all(&self.early_stream);
        self.incoming.add_usage_to(usage);
    }
}
