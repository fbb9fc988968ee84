//! Applies the master's replication stream on a replica (A.3).
//!
//! A client pause blocks the master's commands like those of any other client (§8.5.3), and the
//! rest of the stream queues up behind them. If the link is lost in that state, no partial
//! resync is possible (§8.5.3b).
//!
//! A command that the replica rejects still advances the offset and reaches the sub-replicas, so the
//! master cannot tell that the data sets have diverged.

use std::collections::VecDeque;

use crate::Node;
use crate::clients::command::{self, CommandFlags, Spec};
use crate::effect::{Ctx, Effect, LinkId};
use crate::replication::upstream::MasterLinkState;
use crate::wire::replication::{ReplMessage, StreamCommand, Write};
use sim_core::Since;
use sim_store::keys::{Footprint, MemoryUsage};

/// A replica with an append-only file reports its fsynced offset, for WAITAOF.
const REPORTS_FSYNCS: Since = Since::redis(7, 2);
/// Earlier releases add the first blocked command to the offset and forward it before it has run.
const COUNTS_ONLY_APPLIED: Since = Since::redis(7, 0).and_redis_6_2(6);

/// Commands received from the master that have not been executed yet.
#[derive(Debug, Clone, Default)]
pub(crate) struct StreamBuffer {
    /// The commands of a transaction whose `EXEC` has not arrived. They are dropped if the link is
    /// lost.
    transaction: Vec<ReceivedCommand>,
    /// Commands queued behind a client pause.
    postponed: VecDeque<ReceivedCommand>,
}

/// A command from the replication stream.
#[derive(Debug, Clone)]
struct ReceivedCommand {
    command: StreamCommand,
    spec: Option<&'static Spec>,
    /// True if the command has already been added to the replication offset.
    is_in_offset: bool,
    /// True if this node's release rejects the command without executing it.
    is_rejected: bool,
}

impl ReceivedCommand {
    fn new(command: StreamCommand) -> ReceivedCommand {
        let spec = match &command {
            StreamCommand::Ping => Some(const { command::expect_command("ping") }),
            StreamCommand::Select => Some(const { command::expect_command("select") }),
            StreamCommand::GetAck => Some(const { command::expect_command("replconf") }),
            StreamCommand::Background(_) | StreamCommand::RemoveShare(_) => None,
            StreamCommand::Write(write) => command::spec_of(write.args()),
        };
        ReceivedCommand { command, spec, is_in_offset: false, is_rejected: false }
    }

    fn has_name(&self, name: &str) -> bool {
        self.spec.is_some_and(|spec| spec.name == name)
    }

    fn flags(&self) -> CommandFlags {
        self.spec.map_or(CommandFlags(0), |spec| spec.flags)
    }

    fn pause_flags(&self, node: &Node) -> CommandFlags {
        match (&self.command, self.spec) {
            (StreamCommand::Write(write), Some(spec)) => {
                command::pause_flags(node, spec, write.args())
            }
            _ => self.flags(),
        }
    }
}

impl StreamBuffer {
    /// Returns true if a client pause is blocking the stream.
    pub(crate) fn is_paused(&self) -> bool {
        !self.postponed.is_empty()
    }

    pub(crate) fn has_postponed_writes(&self) -> bool {
        self.postponed.iter().any(|command| command.flags().any(CommandFlags::WRITE))
    }

    fn in_transaction(&self) -> bool {
        !self.transaction.is_empty()
    }

    /// Returns the number of commands queued in an open transaction, or `None` outside one.
    pub(crate) fn queued(&self) -> Option<usize> {
        self.transaction.len().checked_sub(1)
    }
}

impl Node {
    /// Handles a command from the master's stream.
    pub(super) fn follow_stream(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        command: StreamCommand,
    ) {
        let received = ReceivedCommand::new(command);
        let incoming = &mut self.replication.incoming;
        if incoming.is_paused() {
            incoming.postponed.push_back(received);
        } else {
            self.apply_or_postpone(ctx, link, received);
        }
    }

    /// Applies queued commands until one is blocked by a pause.
    pub(super) fn resume_stream(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        while let Some(received) = self.replication.incoming.postponed.pop_front() {
            let was_processed = self.apply_or_postpone(ctx, link, received);
            if !was_processed {
                break;
            }
        }
    }

    /// Executes a command, or queues it if a transaction is open. Returns false if the command is
    /// blocked by a client pause.
    fn apply_or_postpone(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        received: ReceivedCommand,
    ) -> bool {
        if let Some(spec) = received.spec {
            self.replication.master_client.last_command = spec.name;
        }

        // As for any client, the command is looked up before a pause can postpone it.
        if let StreamCommand::Write(write) = &received.command
            && write.is_from_other_release(self.config.version.release())
            && let Err((spec, error)) =
                command::check_replicated(write.args(), self.config.version.release())
        {
            self.report_rejection(ctx, spec, write, &error);
            self.skip_replicated(ctx, received);
            return true;
        }

        if self.is_stream_paused_at(link, &received) {
            self.postpone_replicated(ctx, link, received);
            return false;
        }

        if !self.replication.incoming.in_transaction() && !received.has_name("multi") {
            self.execute_replicated(ctx, link, received, false);
            return true;
        }

        // A transaction is executed as a whole once its EXEC has arrived.
        let is_exec = received.has_name("exec");
        self.replication.incoming.transaction.push(received);
        if is_exec {
            self.finish_transaction(ctx, link);
        }
        true
    }

    /// Moves past a rejected command. In a transaction, the offset advances only with the `EXEC`.
    fn skip_replicated(&mut self, ctx: &mut Ctx<'_>, received: ReceivedCommand) {
        let incoming = &mut self.replication.incoming;
        if incoming.in_transaction() {
            incoming.transaction.push(ReceivedCommand {
                spec: None,
                is_rejected: true,
                ..received
            });
        } else {
            self.advance_offset(ctx, received.command);
        }
    }

    /// Executes the queued transaction, or discards all of it if any command was rejected.
    fn finish_transaction(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let transaction = std::mem::take(&mut self.replication.incoming.transaction);
        if !transaction.iter().any(|queued| queued.is_rejected) {
            for queued in transaction {
                self.execute_replicated(ctx, link, queued, true);
            }
            return;
        }

        self.report_aborted_transaction(ctx);
        for queued in transaction.into_iter().filter(|queued| !queued.is_in_offset) {
            self.advance_offset(ctx, queued.command);
        }
    }

    /// Returns true if a client pause applies to a command, or to any command that an `EXEC` runs.
    fn is_stream_paused_at(&self, link: LinkId, received: &ReceivedCommand) -> bool {
        if self.clients.effective_pause().is_none() {
            return false;
        }

        let transaction = self.replication.incoming.transaction.as_slice();
        let queued = if received.has_name("exec") { transaction } else { &[] };
        queued.iter().chain([received]).any(|each| self.is_paused_for(link, each.pause_flags(self)))
    }

    /// Puts a command that is blocked by a client pause at the front of the queue.
    fn postpone_replicated(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        mut received: ReceivedCommand,
    ) {
        let counts_early = !COUNTS_ONLY_APPLIED.is_in(self.config.version.release());
        if counts_early && !self.replication.incoming.in_transaction() && !received.is_in_offset {
            received.is_in_offset = true;
            self.advance_offset(ctx, received.command.clone());
        }

        self.replication.incoming.postponed.push_front(received);
        self.clients.blocked_order.push(link);
    }

    /// Executes a command from the master's stream and advances the replication offset past it.
    fn execute_replicated(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        received: ReceivedCommand,
        in_exec: bool,
    ) {
        if let Some(spec) = received.spec {
            self.count_command(ctx, spec, false);
        }

        match &received.command {
            StreamCommand::GetAck => self.acknowledge(ctx, link),
            StreamCommand::Write(write) => {
                self.execute_replicated_write(ctx, link, received.spec, write, in_exec)
            }
            StreamCommand::RemoveShare(slot) => self.remove_share(ctx, *slot),
            StreamCommand::Ping | StreamCommand::Select | StreamCommand::Background(_) => {}
        }

        if !received.is_in_offset {
            self.advance_offset(ctx, received.command);
        }
    }

    /// Applies a write from the master to the dataset and the append-only file.
    #[inline]
    fn execute_replicated_write(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        spec: Option<&'static Spec>,
        write: &Write,
        in_exec: bool,
    ) {
        let is_multi_or_exec = spec.is_some_and(|spec| matches!(spec.name, "multi" | "exec"));
        let dirty_before = self.server.storage.dirty;

        match spec {
            // The caller has already grouped the commands of the transaction.
            Some(_) if is_multi_or_exec => {}
            Some(spec) if write.is_from_other_release(self.config.version.release()) => {
                self.apply_cross_version_write(ctx, link, spec, write, in_exec);
            }
            // The command has already succeeded on a master of the same release.
            Some(spec) => _ = self.apply_from_master(ctx, link, spec, write),
            // TRIMSLOTS has no spec, because it is not modelled as a client command.
            None => self.apply_trimslots(ctx, write.args()),
        }

        let changed_data = self.server.storage.dirty > dirty_before;
        if self.config.appendonly && (is_multi_or_exec || changed_data) {
            self.server.storage.append_only_size.grow(write, ctx.now.millis());
        }
    }

    /// Advances the replication offset past a command and forwards it to sub-replicas.
    fn advance_offset(&mut self, ctx: &mut Ctx<'_>, command: StreamCommand) {
        if let MasterLinkState::Connected { position, .. } = &mut self.replication.upstream {
            position.offset += command.wire_bytes();
        }
        self.feed(ctx, command);
    }

    /// Sends `REPLCONF ACK` with the current offset to the master.
    pub(crate) fn acknowledge(&self, ctx: &mut Ctx<'_>, link: LinkId) {
        let MasterLinkState::Connected { position, .. } = self.replication.upstream else { return };
        if link == LinkId::ENDED {
            return;
        }
        let message = match self.fsynced_offset() {
            Some(fsynced) if REPORTS_FSYNCS.is_in(self.config.version.release()) => {
                ReplMessage::AckAndFsync(position.offset, fsynced)
            }
            _ => ReplMessage::Ack(position.offset),
        };
        ctx.out.effects.push(Effect::ReplSend(link, message));
    }
}

impl Footprint for StreamBuffer {
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        usage.add_all(
            self.transaction.iter().chain(&self.postponed).map(|received| &received.command),
        );
    }
}
