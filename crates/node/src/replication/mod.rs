//! Replication: how a replica gets its master's data and stays up to date (Appendix A).
//!
//! It is a conversation over ordinary connections to the master's client port, apart from the cluster bus. The bus
//! decides *which* master to follow (`follow`, `unfollow`); what comes back is how much of the
//! master's history is known (the offset by which replicas are ranked, §8.3), and how old that knowledge is (§8.2.2).
//!
//! One file for each side of the conversation. [`upstream`] talks to the own master, with `handshake`
//! for how it begins, `transfer` for the data set that comes, and `follow` for the stream after it.
//! [`downstream`] talks to the own replicas, with `full` and `stream` for those that need everything and
//! `snapshot` for clients that want nothing else. [`cron`] does what is done once a second. A replica
//! passes on to its own replicas, byte for byte, what it gets; so all of them have one [`history`].
//!
//! What must not be known here: slots, epochs, votes.

mod apply;
pub mod backlog;
pub mod callers;
pub mod cron;
pub mod downstream;
mod follow;
mod full;
mod handshake;
pub mod history;
pub mod info;
mod listed;
mod settled;
mod snapshot;
mod stream;
mod transfer;
pub mod upstream;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::bus::ReplicationStatus;
use crate::clients::client::Registration;
use crate::clients::command::propagate::Transacting;
use crate::effect::LinkId;
use crate::replication::callers::Caller;
use crate::replication::downstream::Replica;
use crate::replication::follow::StreamBuffer;
use crate::replication::history::History;
use crate::replication::stream::Streaming;
use crate::replication::upstream::Upstream;
use crate::wire::replication::Position;
use sim_store::id::Endpoint;
use sim_store::keys::footprint::{Footprint, MemoryTally};
use sim_store::rng::Stream;

/// The replication side of a process.
#[derive(Debug, Clone)]
pub struct Replication {
    /// The address of the master that is configured, if any. It decides the role letter of log
    /// lines and the role in INFO (§13.1, A.2), not the role on the bus.
    pub master: Option<Endpoint>,
    /// How far the link to the master has come.
    pub upstream: Upstream,
    /// What CLIENT LIST tells of my master. It outlives the link, with what is known by that.
    pub master_client: Registration,
    /// Whether I have data of my shard, if only old ones.
    has_synced: bool,
    /// Whether my offset is of the time before I got my present master, with `old-offsets-do-not-count`.
    has_old_offset: bool,
    /// What I knew when the link to the master ended, to go on from there.
    pub cached_master: Option<Position>,
    /// The history that I write or follow.
    pub history: History,
    /// Connections that may become replicas.
    pub callers: BTreeMap<LinkId, Caller>,
    /// My replicas, in the order in which they asked for synchronization.
    pub replicas: Vec<Replica>,
    /// How many parts of data sets were sent that took a while.
    transfers: u32,
    /// What a child is writing to replicas.
    streaming: Option<Streaming>,
    /// When the link to the master was lost, in Unix seconds; 0 = never, which makes my data look
    /// decades old (§8.2.2, 15.14).
    pub down_since: i64,
    /// Since when I have no replicas, in Unix seconds.
    pub alone_since: i64,
    /// How often the replication cron has run.
    pub cron_loops: i64,
    /// How many replicas acknowledged recently enough for `min-replicas-to-write`.
    pub good_replicas: u32,
    /// Whether what is propagated belongs to a transaction.
    pub(crate) transacting: Transacting,
    /// What has come from my master and is not carried out yet.
    incoming: StreamBuffer,
    /// Whether replicas shall be asked to acknowledge before the process sleeps.
    pub acks_wanted: bool,
    /// Draws for names of histories.
    pub draws: Stream,
}

impl Replication {
    /// No master, and no replicas.
    #[must_use]
    pub fn new(mut draws: Stream) -> Replication {
        Replication {
            master: None,
            upstream: Upstream::Idle,
            master_client: Registration::default(),
            has_synced: false,
            has_old_offset: false,
            cached_master: None,
            history: History::new(&mut draws),
            callers: BTreeMap::new(),
            replicas: Vec::new(),
            transfers: 0,
            streaming: None,
            down_since: 0,
            alone_since: 0,
            cron_loops: 0,
            good_replicas: 0,
            transacting: Transacting::No,
            incoming: StreamBuffer::default(),
            acks_wanted: false,
            draws,
        }
    }

    /// How much of its master's stream a replica has processed (A.3).
    #[must_use]
    pub fn processed_offset(&self) -> u64 {
        match (&self.upstream, self.cached_master) {
            _ if self.master.is_none() => 0,
            (Upstream::Connected { known, .. }, _) => known.offset,
            (_, Some(cached)) => cached.offset,
            _ => 0,
        }
    }

    /// Returns the facts that the bus depends on.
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
            // In every release, this offset may belong to another replication history.
            rank_offset: if self.has_old_offset { 0 } else { processed_offset },
        }
    }

    /// Records whether the dataset came from this node's shard.
    pub(crate) fn set_synced(&mut self, has_synced: bool) {
        self.has_synced = has_synced;
    }

    /// Records whether the offset predates the current master and must not count in elections.
    pub(crate) fn set_offset_stale(&mut self, is_stale: bool) {
        self.has_old_offset = is_stale;
    }

    /// For how long nothing was heard from the master, in seconds of the cached clock (§8.2.2).
    #[must_use]
    pub fn silence(&self, unix_now: i64) -> i64 {
        unix_now - self.last_contact()
    }

    fn last_contact(&self) -> i64 {
        match self.upstream {
            Upstream::Connected { last_io, .. } => last_io,
            _ => self.down_since,
        }
    }

    /// What an RDB file says about replication, if there is anything to say: a master without
    /// backlog counts nothing, a replica must have been connected.
    #[must_use]
    pub fn position_to_save(&self) -> Option<Position> {
        let known = match self.master {
            None => self.history.backlog.is_some(),
            Some(_) => self.upstream.is_connected() || self.cached_master.is_some(),
        };
        known.then(|| self.history.position())
    }

    /// Returns a new number for an [`Effect::Transfer`](crate::effect::Effect::Transfer).
    pub(crate) fn next_transfer(&mut self) -> u32 {
        self.transfers += 1;
        self.transfers
    }

    /// A replica of mine.
    #[must_use]
    pub fn replica(&self, link: LinkId) -> Option<&Replica> {
        self.replicas.iter().find(|replica| replica.link == link)
    }

    /// Returns true on a master that keeps a replication stream.
    fn has_stream(&self) -> bool {
        self.master.is_none() && self.history.backlog.is_some()
    }

    /// Returns true on a replica whose link to its master is down.
    pub fn lacks_master(&self) -> bool {
        self.master.is_some() && !self.upstream.is_connected()
    }
}

impl Footprint for Replication {
    fn tally(&self, tally: &mut MemoryTally) {
        tally.all(&self.history.backlog);
        tally.all(self.replicas.iter().flat_map(|replica| &replica.held_back));
        self.incoming.tally(tally);
    }
}
