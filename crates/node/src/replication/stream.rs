//! The master's side of a diskless full resync (`repl-diskless-sync`), in which the RDB is
//! forwarded to the replicas while a child writes it (A.9).
//!
//! The length is not known in advance, so the RDB ends with an EOF mark. After the mark, the master
//! sends nothing until it receives an ACK from the replica.

use std::sync::Arc;

use crate::Node;
use crate::effect::{Ctx, Effect, LinkId};
use crate::persistence::child::ChildTask;
use crate::persistence::loading::key_delay;
use crate::replication::downstream::{Replica, ReplicaStage};
use crate::wire::replication::ReplMessage;
use sim_store::keys::dump::{self, Dump, DumpOffset};
use sim_store::time::Span;

/// The progress of a diskless sync.
#[derive(Debug, Clone)]
pub(crate) struct Streaming {
    /// The number of the current transfer.
    number: u32,
    /// The index of the part being written, or `None` while the first block is being written.
    part: Option<usize>,
}

impl Node {
    /// Starts a diskless transfer. `starts_in` is the time that the child takes to start.
    pub(crate) fn begin_stream(&mut self, ctx: &mut Ctx<'_>, starts_in: Span) {
        let Some(dump) = self.streamed() else { return };
        let takes = starts_in + self.write_duration(dump.first_block());
        self.write_next(ctx, None, takes);
    }

    /// Returns the RDB that a running child is streaming to replicas.
    fn streamed(&self) -> Option<Arc<Dump>> {
        let child = self.server.storage.child.as_ref();
        child.filter(|child| child.task == ChildTask::Stream && child.is_running())?.dump.clone()
    }

    fn write_duration(&self, what: DumpOffset) -> Span {
        let delay = key_delay(what.keys, self.config.rdb_key_save_delay);
        delay + dump::handling_time(what.bytes)
    }

    fn write_next(&mut self, ctx: &mut Ctx<'_>, part: Option<usize>, takes: Span) {
        let number = self.replication.next_transfer();
        self.replication.streaming = Some(Streaming { number, part });
        ctx.out.effects.push(Effect::Transfer { number, takes });
    }

    /// Forwards the part that the child has just written, and starts the next one.
    pub(super) fn stream_next_part(&mut self, ctx: &mut Ctx<'_>, number: u32) {
        let part = match self.replication.streaming {
            Some(Streaming { number: current, part }) if current == number => part,
            _ => return,
        };
        let Some(dump) = self.streamed() else { return };
        let links: Vec<LinkId> = self.streamed_to().map(|replica| replica.link).collect();
        if links.is_empty() {
            warning!(self, ctx, "Diskless rdb transfer, last replica dropped, killing fork child.");
            return self.kill_save();
        }
        for link in &links {
            let message = match part {
                None => ReplMessage::DumpBegins(Arc::clone(&dump)),
                Some(part) => ReplMessage::DumpPart(Arc::clone(&dump), part),
            };
            ctx.out.effects.push(Effect::ReplSend(*link, message));
        }
        let next = part.map_or(0, |part| part + 1);
        if next < dump.marks().len() {
            let mut what = dump.part(next);
            if part.is_none() {
                let written = dump.first_block();
                what = DumpOffset {
                    bytes: what.bytes - written.bytes,
                    keys: what.keys - written.keys,
                };
            }
            return self.write_next(ctx, Some(next), self.write_duration(what));
        }
        self.replication.streaming = None;
        self.release_stream(ctx);
        if self.config.version.release().has_rdb_channel() {
            // With an RDB channel there is no pipe, because the child writes to the sockets
            // directly.
            return;
        }
        let up = links.len();
        warning!(
            self,
            ctx,
            "Diskless rdb transfer, done reading from pipe, {up} replicas still up."
        );
    }

    fn streamed_to(&self) -> impl Iterator<Item = &Replica> {
        let waits = |replica: &&Replica| matches!(replica.stage, ReplicaStage::Saving(_));
        self.replication.replicas.iter().filter(waits)
    }

    /// Makes the replicas of a finished diskless sync wait for their first ACK before streaming
    /// starts.
    pub(crate) fn await_acks_of_streamed(&mut self, ctx: &mut Ctx<'_>) {
        let unix_now = self.unix_now();
        let links: Vec<LinkId> = self.streamed_to().map(|replica| replica.link).collect();
        for link in links {
            let Some(replica) = self.replication.replica_mut(link) else { continue };
            replica.stage = ReplicaStage::Streamed;
            replica.ack_time = unix_now;
            if self.config.version.release().has_rdb_channel() {
                continue;
            }
            let text = format!(
                "Streamed RDB transfer with replica {replica} succeeded (socket). Waiting for \
                 REPLCONF ACK from slave to enable streaming"
            );
            notice!(self, ctx, "{text}");
        }
    }

    /// Marks a replica as online when its first ACK arrives after a diskless sync. At this point,
    /// the child may have exited but not yet been reaped.
    pub(super) fn finish_diskless_sync(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let has_channel = self.config.version.release().has_rdb_channel();
        let stage = self.replication.replica(link).map(|replica| replica.stage);
        if matches!(stage, Some(ReplicaStage::Saving(_))) && !has_channel {
            self.reap_child(ctx);
        }
        let streamed = |replica: &Replica| {
            let is_sent = matches!(replica.stage, ReplicaStage::Saving(_)) && has_channel;
            replica.link == link && (replica.stage == ReplicaStage::Streamed || is_sent)
        };
        if let Some(at) = self.replication.replicas.iter().position(streamed) {
            if has_channel {
                let replica = &self.replication.replicas[at];
                notice!(self, ctx, "Connection with replica (rdbchannel) {replica} lost.");
            }
            self.put_online(ctx, at);
        }
    }
}
