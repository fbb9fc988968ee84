//! Errors for the commands of a master that runs another release.
//!
//! A replica sends no replies to its master. It only counts and logs each error
//! (`afterErrorReply`), and continues with the next command.

use crate::Node;
use crate::clients::command::transaction::EXEC_ABORTED;
use crate::clients::command::{self, CommandError, Spec};
use crate::effect::{Ctx, LinkId};
use crate::wire::replication::Write;
use sim_core::Since;

/// A real server also logs the end of its backlog, which the model omits. Valkey hides it by default.
const MENTIONS_HIDDEN_BACKLOG: Since = Since::valkey(8, 0);

impl Node {
    /// Applies a write that exists in this release, but may have options that do not.
    pub(super) fn apply_cross_version_write(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        spec: &'static Spec,
        write: &Write,
        in_exec: bool,
    ) {
        // If this node has refused the master's SELECT, it is still in database 0.
        let database = if self.config.forbids_select() { 0 } else { write.database() };
        let write = write.clone().in_database(database);
        let Some(error) = self.apply_from_master(ctx, link, spec, &write) else { return };

        // Like the call itself, the failure is counted without the subcommand.
        self.server.stats.command_stats_mut(spec).failed += 1;
        let name = spec.full_name(write.args(), self.config.version.release());
        self.report_error_to_master(ctx, if in_exec { "exec" } else { name }, &error);
    }

    /// Reports a command that is unknown, or that has the wrong number of arguments for `spec`.
    pub(super) fn report_rejection(
        &mut self,
        ctx: &mut Ctx<'_>,
        spec: Option<&Spec>,
        write: &Write,
        error: &CommandError,
    ) {
        let Some(spec) = spec else {
            self.replication.master_client.last_command = "NULL";
            self.report_error_to_master(ctx, "<unknown>", error);
            return;
        };

        let release = self.config.version.release();
        self.server.stats.call_stats_mut(spec, write.args(), release).rejected += 1;
        self.report_error_to_master(ctx, spec.full_name(write.args(), release), error);
    }

    pub(super) fn report_aborted_transaction(&mut self, ctx: &mut Ctx<'_>) {
        self.count_command(ctx, command::expect_command("multi"), false);
        self.count_command(ctx, command::expect_command("exec"), true);
        self.report_error_to_master(ctx, "exec", &EXEC_ABORTED);
    }

    /// Counts and logs an error for another server. `roles` names this server, and then that one.
    pub(crate) fn report_unexpected_error(
        &mut self,
        ctx: &mut Ctx<'_>,
        roles: [&str; 2],
        command: &str,
        error: &CommandError,
    ) {
        self.server.stats.count_error(error.as_str());
        self.server.stats.unexpected_errors += 1;

        let [sender, receiver] = roles;
        let text = logged_text(error);
        warning!(
            self,
            ctx,
            "== CRITICAL == This {sender} is sending an error to its {receiver}: '{text}' after \
             processing the command '{command}'"
        );
    }

    fn report_error_to_master(&mut self, ctx: &mut Ctx<'_>, command: &str, error: &CommandError) {
        self.report_unexpected_error(ctx, ["replica", self.master_term().lower], command, error);

        if MENTIONS_HIDDEN_BACKLOG.is_in(self.config.version.release())
            && self.config.get("hide-user-data-from-log").is_some_and(|value| value == "yes")
        {
            notice!(
                self,
                ctx,
                "hide-user-data-from-log is on, skip logging backlog content to avoid spilling \
                 user data."
            );
        }
    }
}

/// Returns an error as the server logs it. The default code `ERR` is added only to the reply, unless
/// the error is one of the server's shared objects.
fn logged_text(error: &CommandError) -> String {
    let shared = [CommandError::SYNTAX, CommandError::NO_SUCH_KEY, CommandError::SAME_OBJECT];
    match error.as_str().strip_prefix("ERR ") {
        Some(message) if !shared.contains(error) => message.to_owned(),
        _ => format!("-{}", error.as_str()),
    }
}
