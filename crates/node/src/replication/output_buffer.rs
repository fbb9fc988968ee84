//! The part of the stream that a master keeps for one replica, and its limit
//! (`client-output-buffer-limit replica`).
//!
//! The stream accumulates from the fork until the replica has loaded the RDB, and whenever the replica
//! stops reading. A master drops a replica that exceeds the limit, so a full resync can loop.

use crate::Node;
use crate::effect::notice::ExceededLimit;
use crate::effect::{Ctx, LinkId, Notice};
use crate::replication::downstream::{Replica, ReplicaStage};
use crate::wire::replication::{ReplMessage, StreamCommand};

/// The bytes that the kernels accept for a process that does not read.
const SOCKET_BUFFER_BYTES: u64 = 4 << 20;
/// A replica acknowledges once a second. After a longer silence, in seconds, it has stopped reading.
const ACK_PATIENCE: i64 = 2;

/// The stream that a replica has yet to read.
#[derive(Debug, Clone, Default)]
pub(crate) struct OutputBuffer {
    /// The commands that are held back until the replica has received the RDB.
    pub(super) held: Vec<StreamCommand>,
    /// The offset that the replica is known to have, or will have once it has loaded the RDB.
    read_offset: u64,
    /// The Unix time of the last `REPLCONF ACK` or partial resync, in seconds.
    read_time: i64,
    /// The offset up to which a replica with an RDB channel buffers the stream itself.
    replica_buffer_end: u64,
    /// The bytes of assumed writes since `read_offset`, which count towards no limit.
    pub(super) assumed_bytes: u64,
    /// The Unix time since which the soft limit is exceeded, in seconds.
    over_soft_limit_since: Option<i64>,
}

impl OutputBuffer {
    /// Creates the buffer for a full resync from a snapshot at `offset`. The replica buffers up to
    /// `replica_capacity` bytes itself.
    pub(super) fn from_snapshot(offset: u64, replica_capacity: u64) -> OutputBuffer {
        OutputBuffer {
            read_offset: offset,
            replica_buffer_end: offset.saturating_add(replica_capacity),
            ..OutputBuffer::default()
        }
    }

    /// Records that the replica is reading, and has reached `offset`.
    pub(super) fn record_read(&mut self, offset: u64, unix_now: i64) {
        self.read_offset = self.read_offset.max(offset);
        self.read_time = unix_now;
        self.replica_buffer_end = 0;
        self.assumed_bytes = 0;
    }
}

impl Replica {
    /// Sends a command that ends at offset `end`, or holds it back until the RDB has been sent.
    pub(super) fn stream(&mut self, ctx: &mut Ctx<'_>, command: &StreamCommand, end: u64) {
        // A replica whose snapshot has not been taken yet will find the command in it.
        if self.stage == ReplicaStage::WaitSave {
            return;
        }
        if self.stage == ReplicaStage::Online || end <= self.output.replica_buffer_end {
            self.send(ctx, ReplMessage::Command(command.clone()));
        } else {
            self.output.held.push(command.clone());
        }
    }

    /// Returns the size of the output buffer if the stream ends at `offset`.
    fn pending_bytes(&self, offset: u64, unix_now: i64) -> u64 {
        let output = &self.output;
        let is_reading = unix_now - output.read_time <= ACK_PATIENCE;
        if self.stage == ReplicaStage::WaitSave || self.is_client || is_reading {
            return 0;
        }

        let mut written = output.read_offset.max(output.replica_buffer_end);
        let is_streaming =
            self.stage == ReplicaStage::Online || output.replica_buffer_end > output.read_offset;
        if is_streaming {
            written = written.saturating_add(SOCKET_BUFFER_BYTES);
        }
        offset.saturating_sub(output.assumed_bytes).saturating_sub(written)
    }
}

impl Node {
    /// Returns the number of bytes of the stream that a replica buffers during the sync that has just
    /// started. The master's configuration stands in for the replica's.
    pub(super) fn replica_buffer_capacity(&self) -> u64 {
        // A file of one part is sent and loaded before the replica could read anything else.
        let is_long = self.streamed_dump().is_some_and(|dump| dump.part_count() > 1);
        if !is_long || !self.config.streams_during_sync() {
            return 0;
        }
        let limits =
            [self.config.full_sync_buffer_limit(), self.config.replica_output_limit().hard];
        limits.into_iter().find(|&limit| limit > 0).unwrap_or(u64::MAX)
    }

    /// Disconnects the replicas whose output buffers exceed their limit.
    pub(crate) fn enforce_output_limits(&mut self, ctx: &mut Ctx<'_>) {
        let mut exceeded = Vec::new();
        for index in 0..self.replication.replicas.len() {
            if let Some(limit) = self.check_output_limit(index) {
                exceeded.push((self.replication.replicas[index].link, limit));
            }
        }
        for (link, limit) in exceeded {
            self.drop_for_output_limit(ctx, link, limit);
        }
    }

    /// Compares one replica's buffer with the limits (`checkClientOutputBufferLimits`).
    fn check_output_limit(&mut self, index: usize) -> Option<ExceededLimit> {
        let now = self.unix_now();
        let replica = &mut self.replication.replicas[index];
        let pending = replica.pending_bytes(self.replication.history.offset, now);
        if pending == 0 {
            replica.output.over_soft_limit_since = None;
            return None;
        }

        let limit = self.config.replica_output_limit();
        let hard = self.config.replica_hard_limit(self.config.repl_backlog_size);
        if hard > 0 && pending >= hard {
            return Some(ExceededLimit::Hard(hard));
        }

        let soft = self.config.replica_soft_limit();
        if soft == 0 || pending < soft {
            replica.output.over_soft_limit_since = None;
            return None;
        }
        let since = *replica.output.over_soft_limit_since.get_or_insert(now);
        (now - since > limit.soft_seconds).then_some(ExceededLimit::Soft(soft))
    }

    fn drop_for_output_limit(&mut self, ctx: &mut Ctx<'_>, link: LinkId, limit: ExceededLimit) {
        let Some(replica) = self.replication.replica(link) else { return };
        let client =
            self.line_of_replica(replica).describe(self.unix_now(), self.config.version.release());
        warning!(
            self,
            ctx,
            "Client {} scheduled to be closed ASAP for overcoming of output buffer limits.",
            client.trim_end()
        );
        ctx.out.notice(Notice::OutputLimitExceeded { ip: replica.ip, port: replica.port, limit });

        self.server.stats.output_limit_disconnections += 1;
        self.drop_replica(ctx, link);
    }
}
