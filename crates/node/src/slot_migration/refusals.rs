//! The checks that a destination applies to the commands of a source, as to those of any client.

use crate::Node;
use crate::clients::command::{self, CommandError, CommandFlags, Spec};
use crate::effect::{Ctx, LinkId};
use crate::slot_migration::job::JobState;
use crate::wire::replication::Write;
use sim_core::{Args, Rule, args};
use sim_store::keys::{StoredValue, Value};

/// The message of a Valkey job whose target has rejected a command.
pub(super) const COMMAND_FAILED: &str =
    "Failed to process command during slot migration. Check logs for more information";

/// Returns a CLUSTER SYNCSLOTS command. A permission does not depend on its further arguments.
pub(super) fn syncslots_command() -> Args {
    args(["CLUSTER", "SYNCSLOTS", "ACK"])
}

/// Returns the commands that Valkey sends for a key, with placeholders for the contents. Unlike the
/// model, it does not use RESTORE.
pub(super) fn snapshot_commands(database: u32, key: &[u8], entry: &StoredValue) -> Vec<Args> {
    let mut writes: Vec<&str> = match &entry.value {
        Value::String(_) => vec!["SET"],
        Value::List(_) => vec!["RPUSH"],
        Value::Set(_) => vec!["SADD"],
        Value::SortedSet(_) => vec!["ZADD"],
        Value::Hash(hash) => {
            let has_ttl = |(field, _): (&[u8], &[u8])| hash.deadline(field).is_some();
            let mut names = Vec::new();
            if hash.fields.iter().any(has_ttl) {
                names.push("HSETEX");
            }
            if !hash.fields.iter().all(has_ttl) {
                names.push("HMSET");
            }
            names
        }
        Value::Stream(_) => vec!["XADD", "XSETID"],
    };
    if entry.expires_at.is_some() {
        writes.push("PEXPIREAT");
    }

    let mut commands = vec![select_command(database)];
    commands.extend(writes.iter().map(|name| args([name.as_bytes(), key, b"0"])));
    commands
}

/// Returns the commands that Valkey sends for a write. Its stream starts in database 0.
pub(super) fn stream_commands(write: &Write) -> Vec<Args> {
    let mut commands = Vec::new();
    if write.database() != 0 {
        commands.push(select_command(write.database()));
    }
    commands.push(Args::clone(write.args()));
    commands
}

fn select_command(database: u32) -> Args {
    args(["SELECT".to_owned(), database.to_string()])
}

impl Node {
    /// Fails the Valkey job on `link` unless the source's user may run all of `commands`. Returns
    /// false if the job has failed.
    pub(super) fn authorise_import(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        commands: impl FnOnce() -> Vec<Args>,
    ) -> bool {
        if self.clients.acl.is_unrestricted() {
            return true;
        }
        let Some(index) = self.slot_migration.job_of(link) else { return true };

        for words in commands() {
            let Some(spec) = command::spec_of(&words) else { continue };
            if let Err(error) = command::check_peer_permission(self, link, &words, ctx) {
                self.report_refusal(
                    ctx,
                    ["slot-import-target", "slot-import-source"],
                    spec,
                    &words,
                    &error,
                );
                self.finish_job(ctx, index, JobState::Failed, COMMAND_FAILED);
                return false;
            }
        }
        true
    }

    /// Rejects a write if `min-replicas-to-write` is not met, and returns true if it has. Without
    /// `fail-import-on-refused-write`, the import goes on, so the source later deletes the only copy.
    pub(super) fn refuse_without_replicas(
        &mut self,
        ctx: &mut Ctx<'_>,
        spec: &Spec,
        write: &Write,
    ) -> bool {
        if !self.lacks_good_replicas() || !spec.flags.any(CommandFlags::WRITE) {
            return false;
        }

        let words = write.args();
        if self.config.version.has(Rule::FailImportOnRefusedWrite) {
            let release = self.config.version.release();
            self.server.stats.call_stats_mut(spec, words, release).rejected += 1;
            let reason = format!(
                "Slot migration import failed, the command '{}' received from the source node was \
                 rejected: -{}",
                spec.full_name(words, release),
                CommandError::NO_REPLICAS.as_str()
            );
            self.fail_migration(ctx, &reason);
            return true;
        }

        self.report_refusal(
            ctx,
            ["destination", "source"],
            spec,
            words,
            &CommandError::NO_REPLICAS,
        );
        for position in spec.key_positions(words) {
            ctx.out.key_log.record_refusal(write.database(), &words[position]);
        }
        true
    }

    fn report_refusal(
        &mut self,
        ctx: &mut Ctx<'_>,
        roles: [&str; 2],
        spec: &Spec,
        words: &Args,
        error: &CommandError,
    ) {
        let release = self.config.version.release();
        self.server.stats.call_stats_mut(spec, words, release).rejected += 1;
        self.report_unexpected_error(ctx, roles, spec.full_name(words, release), error);
    }
}
