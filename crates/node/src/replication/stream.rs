//! The master's side of a diskless full resync (`repl-diskless-sync`), in which the RDB is
//! forwarded to the replicas while a child writes it (A.9).
//!
//! The length is not known in advance, so the RDB ends with an EOF mark. After the mark, the master
//! sends nothing until it receives an ACK from the replica, unless the RDB has its own channel.

use std::sync::Arc;

use crate::Node;
use crate::effect::{Ctx, Effect, LinkId};
use crate::persistence::child::ChildTask;
use crate::persistence::loading::key_delay;
use crate::replication::downstream::ReplicaStage;
use crate::wire::replication::ReplMessage;
use sim_core::{ByRelease, Since, Span};
use sim_store::keys::{Dump, DumpOffset};

const ACK_REPLICA_TERM: ByRelease<&str> = ByRelease("slave", &[(Since::redis(7, 2), "replica")]);

/// The progress of a diskless sync.
#[derive(Debug, Clone)]
pub(crate) struct DisklessSync {
    /// The number of the current transfer.
    transfer_id: u32,
    /// The index of the part being written, or `None` while the first block is being written.
    part: Option<usize>,
}

/// Returns true if an ACK puts a replica in this stage online.
fn awaits_first_ack(stage: ReplicaStage, has_rdb_channel: bool) -> bool {
    match stage {
        ReplicaStage::WaitAck => true,
        // With an RDB channel, the replica goes online even before the child is reaped.
        ReplicaStage::Saving(_) => has_rdb_channel,
        _ => false,
    }
}

impl Node {
    /// Starts a diskless transfer. `starts_in` is the time that the child takes to start.
    pub(crate) fn begin_stream(&mut self, ctx: &mut Ctx<'_>, starts_in: Span) {
        let Some(dump) = self.streamed_dump() else { return };
        let duration = starts_in + self.write_duration(&dump, dump.first_block());
        self.schedule_stream_write(ctx, None, duration);
    }

    /// Returns the RDB that a running child is streaming to replicas.
    pub(super) fn streamed_dump(&self) -> Option<Arc<Dump>> {
        let child = self.server.storage.child.as_ref()?;
        if child.task != ChildTask::Stream || !child.is_running() {
            return None;
        }
        child.dump.clone()
    }

    fn write_duration(&self, dump: &Dump, size: DumpOffset) -> Span {
        key_delay(size.keys, self.config.rdb_key_save_delay) + dump.ballast.time_to_save(size.bytes)
    }

    fn schedule_stream_write(&mut self, ctx: &mut Ctx<'_>, part: Option<usize>, duration: Span) {
        let transfer_id = self.replication.next_transfer();
        self.replication.streaming = Some(DisklessSync { transfer_id, part });
        ctx.out.effects.push(Effect::Transfer { number: transfer_id, duration });
    }

    /// Forwards the part that the child has just written, and starts the next one.
    pub(super) fn stream_next_part(&mut self, ctx: &mut Ctx<'_>, transfer_id: u32) {
        let Some(sync) = &self.replication.streaming else { return };
        // Ignore an event that belongs to an earlier transfer.
        if sync.transfer_id != transfer_id {
            return;
        }
        let written_part = sync.part;
        let Some(dump) = self.streamed_dump() else { return };

        let recipients = self.recipients_of_save();
        if recipients.is_empty() {
            warning!(self, ctx, "Diskless rdb transfer, last replica dropped, killing fork child.");
            self.kill_save();
            return;
        }

        for &link in &recipients {
            let message = match written_part {
                // The first block is sent on its own, ahead of part 0.
                None => ReplMessage::RdbStart(Arc::clone(&dump)),
                Some(part) => ReplMessage::RdbChunk(Arc::clone(&dump), part),
            };
            ctx.out.effects.push(Effect::ReplSend(link, message));
        }

        let next_part = written_part.map_or(0, |part| part + 1);
        if next_part < dump.part_count() {
            self.write_part(ctx, &dump, next_part);
        } else {
            self.end_diskless_transfer(ctx, recipients.len());
        }
    }

    fn write_part(&mut self, ctx: &mut Ctx<'_>, dump: &Dump, part: usize) {
        let mut size = dump.part_size(part);
        if part == 0 {
            // The first block of this part has already been written.
            let written = dump.first_block();
            size.bytes -= written.bytes;
            size.keys -= written.keys;
        }
        self.schedule_stream_write(ctx, Some(part), self.write_duration(dump, size));
    }

    fn end_diskless_transfer(&mut self, ctx: &mut Ctx<'_>, replicas: usize) {
        self.replication.streaming = None;
        self.release_stream_child(ctx);

        // With an RDB channel there is no pipe, because the child writes to the sockets directly.
        if !self.config.version.release().has_rdb_channel() {
            demoted_warning!(
                self,
                ctx,
                "Diskless rdb transfer, done reading from pipe, {replicas} replicas still up."
            );
        }
    }

    /// Makes the replicas of a finished diskless sync wait for their first ACK before streaming
    /// starts.
    pub(crate) fn await_first_acks(&mut self, ctx: &mut Ctx<'_>) {
        let unix_now = self.unix_now();
        for link in self.recipients_of_save() {
            let Some(replica) = self.replication.replica_mut(link) else { continue };
            replica.stage = ReplicaStage::WaitAck;
            replica.ack_time = unix_now;
            if self.config.version.release().has_rdb_channel() {
                continue;
            }
            let term = ACK_REPLICA_TERM.get(self.config.version.release());
            let text = format!(
                "Streamed RDB transfer with replica {replica} succeeded (socket). Waiting for \
                 REPLCONF ACK from {term} to enable streaming"
            );
            notice!(self, ctx, "{text}");
        }
    }

    /// Marks a replica as online when its first ACK arrives after a diskless sync. At this point,
    /// the child may have exited but not yet been reaped.
    pub(super) fn finish_diskless_sync(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let has_rdb_channel = self.config.version.release().has_rdb_channel();

        // Reaping the child moves its replicas to `WaitAck`, or drops them if it was killed.
        let is_saving =
            self.replication.replica(link).is_some_and(|replica| replica.stage.is_saving());
        if is_saving && !has_rdb_channel {
            self.reap_child(ctx);
        }

        let replicas = &self.replication.replicas;
        let index = replicas.iter().position(|replica| {
            replica.link == link && awaits_first_ack(replica.stage, has_rdb_channel)
        });
        let Some(index) = index else { return };

        if has_rdb_channel {
            notice!(self, ctx, "Connection with replica (rdbchannel) {} lost.", replicas[index]);
        }
        self.put_online(ctx, index);
    }
}
