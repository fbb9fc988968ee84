//! Applies the master's replication stream on a replica (A.3).
//!
//! A client pause blocks the master's commands like those of any other client (§8.5.3), and the
//! rest of the stream queues up behind them. If the link is lost in that state, no partial
//! resync is possible (§8.5.3b).

use std::collections::VecDeque;

use crate::Node;
use crate::clients::command::{self, CommandFlags, Spec};
use crate::effect::{Ctx, Effect, LinkId};
use crate::replication::upstream::Upstream;
use crate::wire::replication::{ReplMessage, StreamCommand};
use sim_store::keys::footprint::{Footprint, MemoryTally};
use sim_store::rules::Since;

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
    held_back: VecDeque<ReceivedCommand>,
}

/// A command from the replication stream.
#[derive(Debug, Clone)]
struct ReceivedCommand {
    command: StreamCommand,
    spec: Option<&'static Spec>,
    /// True if the command has already been added to the replication offset.
    counted: bool,
}

impl ReceivedCommand {
    fn new(command: StreamCommand) -> ReceivedCommand {
        let spec = match &command {
            StreamCommand::Ping => Some(command::known("ping")),
            StreamCommand::Select => Some(command::known("select")),
            StreamCommand::GetAck => Some(command::known("replconf")),
            StreamCommand::Write(write) => command::spec_of(write.args()),
        };
        ReceivedCommand { command, spec, counted: false }
    }

    fn is(&self, name: &str) -> bool {
        self.spec.is_some_and(|spec| spec.name == name)
    }

    fn traits(&self) -> CommandFlags {
        self.spec.map_or(CommandFlags(0), |spec| spec.flags)
    }
}

impl StreamBuffer {
    /// Returns true if a client pause is blocking the stream.
    pub(crate) fn is_held_back(&self) -> bool {
        !self.held_back.is_empty()
    }

    pub(crate) fn holds_back_writes(&self) -> bool {
        self.held_back.iter().any(|command| command.traits().any(CommandFlags::WRITE))
    }

    /// Returns the number of commands queued in an open transaction, or `None` outside one.
    pub(crate) fn queued(&self) -> Option<usize> {
        self.transaction.len().checked_sub(1)
    }

    /// Returns the flags of a command. For `EXEC`, the result includes the flags of all queued
    /// commands.
    fn traits(&self, arrived: &ReceivedCommand) -> CommandFlags {
        let queued = if arrived.is("exec") { self.transaction.as_slice() } else { &[] };
        queued.iter().fold(arrived.traits(), |traits, queued| traits | queued.traits())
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
        let arrived = ReceivedCommand::new(command);
        let incoming = &mut self.replication.incoming;
        if incoming.is_held_back() {
            incoming.held_back.push_back(arrived);
        } else {
            self.apply_or_hold_back(ctx, link, arrived);
        }
    }

    /// Applies queued commands until one is blocked by a pause.
    pub(super) fn resume_stream(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        while let Some(arrived) = self.replication.incoming.held_back.pop_front() {
            if !self.apply_or_hold_back(ctx, link, arrived) {
                break;
            }
        }
    }

    /// Executes a command, or queues it if a transaction is open. Returns false if the command is
    /// blocked by a client pause.
    fn apply_or_hold_back(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        mut arrived: ReceivedCommand,
    ) -> bool {
        if let Some(spec) = arrived.spec {
            self.replication.master_client.last_command = spec.name;
        }
        let in_transaction = self.replication.incoming.queued().is_some();
        if self.clients.effective_pause().is_some()
            && self.is_paused_for(link, self.replication.incoming.traits(&arrived))
        {
            let counts_early = !COUNTS_ONLY_APPLIED.is_in(self.config.version.release());
            if counts_early && !in_transaction && !arrived.counted {
                arrived.counted = true;
                self.advance_offset(ctx, arrived.command.clone());
            }
            self.replication.incoming.held_back.push_front(arrived);
            self.clients.waiting.push(link);
            return false;
        }
        if !in_transaction && !arrived.is("multi") {
            self.execute_replicated(ctx, link, arrived);
            return true;
        }
        let ends = arrived.is("exec");
        self.replication.incoming.transaction.push(arrived);
        if ends {
            for arrived in std::mem::take(&mut self.replication.incoming.transaction) {
                self.execute_replicated(ctx, link, arrived);
            }
        }
        true
    }

    fn execute_replicated(&mut self, ctx: &mut Ctx<'_>, link: LinkId, arrived: ReceivedCommand) {
        if let Some(spec) = arrived.spec {
            self.count_command(ctx, spec, false);
        }
        let dirty = self.server.storage.dirty;
        match (&arrived.command, arrived.spec) {
            (StreamCommand::GetAck, _) => self.acknowledge(ctx, link),
            (StreamCommand::Write(write), Some(spec))
                if !arrived.is("multi") && !arrived.is("exec") =>
            {
                self.apply_from_master(ctx, link, spec, write);
            }
            (StreamCommand::Write(write), None) => self.apply_trimslots(ctx, write.args()),
            _ => {}
        }
        let frames = arrived.is("multi") || arrived.is("exec");
        if let StreamCommand::Write(write) = &arrived.command
            && self.config.appendonly
            && (frames || self.server.storage.dirty > dirty)
        {
            self.server.storage.append_only_size.grow(write, ctx.now.millis());
        }
        if !arrived.counted {
            self.advance_offset(ctx, arrived.command);
        }
    }

    /// Advances the replication offset past a command and forwards it to sub-replicas.
    fn advance_offset(&mut self, ctx: &mut Ctx<'_>, command: StreamCommand) {
        if let Upstream::Connected { known, .. } = &mut self.replication.upstream {
            known.offset += command.wire_bytes();
        }
        self.feed(ctx, command);
    }

    /// Sends `REPLCONF ACK` with the current offset to the master.
    pub(crate) fn acknowledge(&self, ctx: &mut Ctx<'_>, link: LinkId) {
        let Upstream::Connected { known, .. } = self.replication.upstream else { return };
        if link == LinkId::ENDED {
            return;
        }
        let message = match self.fsynced_offset() {
            Some(fsynced) if REPORTS_FSYNCS.is_in(self.config.version.release()) => {
                ReplMessage::AckAndFsync(known.offset, fsynced)
            }
            _ => ReplMessage::Ack(known.offset),
        };
        ctx.out.effects.push(Effect::ReplSend(link, message));
    }
}

impl Footprint for StreamBuffer {
    fn tally(&self, tally: &mut MemoryTally) {
        tally.all(self.transaction.iter().chain(&self.held_back).map(|received| &received.command));
    }
}
