//! Tracks pending admin commands, which may take effect at any time before their reply.

use std::sync::Arc;

use crate::virtual_time::events::protocol::{LOGGED_RULES, ProtocolMonitor, record_at};
use sim_core::{Args, Time};
use sim_engine::{Invariant, NodeNo, RecordPayload};
use sim_node::{AdminCommand, Notice};

/// A command whose effects no poll is known to include.
pub(super) struct PendingAdminCommand {
    args: Arc<Args>,
    sent_at: Time,
    pub(super) command: AdminCommand,
    pub(super) is_answered: bool,
}

impl ProtocolMonitor {
    pub(crate) fn on_command_sent(&mut self, node: NodeNo, args: &Arc<Args>) {
        self.checker.mark_unobservable(invariants_affected_by(args));
        let Some(command) = AdminCommand::parse(args, |id| self.ids.find(id)) else { return };

        match command {
            // The handshake can begin before the reply, or without one.
            AdminCommand::Meet => {
                self.has_seen_meet = true;
                self.record_notice(node, Notice::AdminCommandSucceeded(command), &[]);
            }
            AdminCommand::Forget(peer) => {
                self.forgotten.insert(peer);
            }
            AdminCommand::ImportSlots | AdminCommand::ExportSlots => {
                self.has_seen_atomic_migration = true;
            }
            _ => {}
        }

        let pending = PendingAdminCommand {
            args: Arc::clone(args),
            sent_at: self.now,
            command,
            is_answered: false,
        };
        self.processes[node.index()].commands.push(pending);
    }

    /// Handles the reply to a command, or the end of its connection.
    pub(crate) fn on_command_ended(&mut self, node: NodeNo, args: &Args, has_succeeded: bool) {
        let process = &mut self.processes[node.index()];
        let mut unanswered = process.commands.iter_mut().filter(|pending| !pending.is_answered);
        let Some(pending) = unanswered.find(|pending| *pending.args == *args) else { return };
        pending.is_answered = true;
        process.revision += 1;

        if has_succeeded {
            // A blacklist entry can be as old as the command.
            let success_record = RecordPayload::Notice {
                node,
                notice: Notice::AdminCommandSucceeded(pending.command),
            };
            self.checker.record(&record_at(pending.sent_at, success_record), &self.ids, &[]);
        }
    }
}

/// Returns the rules whose checks rely on a setting that the command changes.
fn invariants_affected_by(args: &Args) -> Vec<Invariant> {
    let [name, subcommand, operands @ ..] = &args[..] else { return Vec::new() };
    if !name.eq_ignore_ascii_case(b"config") || !subcommand.eq_ignore_ascii_case(b"set") {
        return Vec::new();
    }

    let mut rules = Vec::new();
    for [name, value] in operands.as_chunks().0 {
        match (&name.to_ascii_lowercase()[..], &value.to_ascii_lowercase()[..]) {
            (b"loglevel", b"warning" | b"nothing") | (b"cluster-node-timeout", _) => {
                rules.extend(LOGGED_RULES);
            }
            (b"cluster-blacklist-ttl", _) => rules.push(Invariant::ForgetBlacklist),
            _ => {}
        }
    }
    rules
}
