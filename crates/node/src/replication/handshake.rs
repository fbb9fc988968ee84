//! The replica's side of the replication handshake: PING, optional AUTH, REPLCONF and PSYNC
//! (`syncWithMaster`, A.7, A.8).

use std::sync::Arc;

use crate::Node;
use crate::clients::command::{NO_PASSWORD_CONFIGURED, NOT_AUTHENTICATED};
use crate::config::Config;
use crate::effect::notice::{SyncFailure, TaskStage};
use crate::effect::{Ctx, Effect, LinkId, LinkLoss};
use crate::replication::downstream::WRONG_MASTER_ERROR;
use crate::replication::upstream::{HandshakeStep, MasterLinkState, link_error_text};
use crate::wire::replication::{ReplMessage, ReplicationPosition};
use sim_core::{Release, Rule, Since};
use sim_store::keys::ReplicationId;

const DETECTS_MISSING_REPLIES: Since = Since::redis(7, 0);
const ANNOUNCES_VERSION: Since = Since::valkey(8, 0);
const OMITS_HANDSHAKE_WARNING: Since = Since::valkey(9, 0);

/// Returns true if the handshake can continue after this reply to PING. A `NOAUTH` error is
/// acceptable, because AUTH is sent next.
fn is_valid_ping_reply(answer: &ReplMessage) -> bool {
    match answer {
        ReplMessage::Status(_) => true,
        ReplMessage::Error(error) => *error == NOT_AUTHENTICATED,
        _ => false,
    }
}

impl HandshakeStep {
    /// Returns the name of the option, if this step is a REPLCONF command.
    fn replconf_option(self) -> Option<&'static str> {
        match self {
            HandshakeStep::ListeningPort => Some("listening-port"),
            HandshakeStep::Address => Some("ip-address"),
            HandshakeStep::Capabilities => Some("capa"),
            _ => None,
        }
    }
}

impl Config {
    /// Returns the release that a replica announces to its master, if it announces one.
    pub(super) fn announced_release(&self) -> Option<Release> {
        Some(self.version.release()).filter(|&release| ANNOUNCES_VERSION.is_in(release))
    }

    /// Returns the port and the optional address that a replica announces to its master.
    pub(super) fn announced_replica_address(&self) -> (u16, Option<Arc<str>>) {
        let port = match self.replica_announce_port {
            0 => self.port,
            announced => announced,
        };
        let address = match self.replica_announce_ip.as_str() {
            "" => None,
            announced => Some(announced.into()),
        };
        (port, address)
    }
}

impl Node {
    /// Handles a connection loss during the handshake. Redis 6.2 treats the read error as a reply
    /// and carries on, so the handshake only fails at the next step that cannot tolerate an error.
    pub(super) fn handle_loss_in_handshake(
        &mut self,
        ctx: &mut Ctx<'_>,
        step: HandshakeStep,
        loss: LinkLoss,
    ) {
        self.replication.upstream = MasterLinkState::Waiting;
        if DETECTS_MISSING_REPLIES.is_in(self.config.version.release()) {
            self.log_missing_reply(ctx, step, loss);
            return;
        }

        let error = link_error_text(loss);
        match step {
            HandshakeStep::Ping => warning!(
                self,
                ctx,
                "Error reply to PING from master: '-Reading from master: {error}'"
            ),
            HandshakeStep::Auth => {
                warning!(self, ctx, "Unable to AUTH to MASTER: -Reading from master: {error}");
            }

            // REPLCONF errors are not fatal, so each of the remaining replies fails in turn.
            HandshakeStep::ListeningPort => {
                self.log_replconf_read_error(ctx, "listening-port", error);
                if !self.config.replica_announce_ip.is_empty() {
                    self.log_replconf_read_error(ctx, "ip-address", error);
                }
                self.handle_loss_awaiting_capa(ctx, loss);
            }
            HandshakeStep::Address => {
                self.log_replconf_read_error(ctx, "ip-address", error);
                self.handle_loss_awaiting_capa(ctx, loss);
            }
            HandshakeStep::Capabilities => self.handle_loss_awaiting_capa(ctx, loss),

            HandshakeStep::Psync | HandshakeStep::RdbChannel => {
                self.handle_loss_awaiting_psync(ctx, loss)
            }
        }
    }

    /// Handles a connection loss during the handshake in Redis 7.0 and later. These versions detect
    /// the missing reply and retry a second later.
    fn log_missing_reply(&self, ctx: &mut Ctx<'_>, step: HandshakeStep, loss: LinkLoss) {
        let error = if loss == LinkLoss::Closed { "Success" } else { link_error_text(loss) };
        warning!(self, ctx, "Failed to read response from the server: {error}");

        let master = self.master_term().title;
        if matches!(step, HandshakeStep::Psync | HandshakeStep::RdbChannel) {
            warning!(self, ctx, "{master} did not reply to PSYNC, will try later");
        } else if !OMITS_HANDSHAKE_WARNING.is_in(self.config.version.release()) {
            warning!(self, ctx, "{master} did not respond to command during SYNC handshake");
        }
    }

    fn log_replconf_read_error(&self, ctx: &mut Ctx<'_>, option: &str, reason: &str) {
        self.log_replconf_error(ctx, option, &format!("Reading from master: {reason}"));
    }

    fn log_replconf_error(&self, ctx: &mut Ctx<'_>, option: &str, error: &str) {
        let master = self.master_term().title;
        notice!(
            self,
            ctx,
            "(Non critical) {master} does not understand REPLCONF {option}: -{error}"
        );
    }

    /// Handles a read error on the last REPLCONF reply, after which Redis 6.2 still sends PSYNC.
    fn handle_loss_awaiting_capa(&mut self, ctx: &mut Ctx<'_>, loss: LinkLoss) {
        self.log_replconf_read_error(ctx, "capa", link_error_text(loss));
        self.log_psync_request(ctx);

        if loss == LinkLoss::Reset {
            warning!(self, ctx, "Unable to send PSYNC to master: -Writing to master: Success");
            warning!(
                self,
                ctx,
                "Sending command to master in replication handshake: Write error sending the PSYNC \
                 command."
            );
        } else {
            // The kernel accepts one more write to a connection that the peer has closed, so
            // writing PSYNC succeeds and writing SYNC fails.
            self.fall_back_to_sync(ctx, loss);
            warning!(self, ctx, "I/O error writing to MASTER: Broken pipe");
        }
    }

    /// Handles a read error while waiting for the PSYNC reply.
    fn handle_loss_awaiting_psync(&mut self, ctx: &mut Ctx<'_>, loss: LinkLoss) {
        self.fall_back_to_sync(ctx, loss);

        // Unless the connection was reset, writing SYNC succeeds and only the next read fails.
        if loss == LinkLoss::Reset {
            warning!(self, ctx, "I/O error writing to MASTER: Broken pipe");
        } else {
            self.handle_loss_awaiting_rdb(ctx, loss);
        }
    }

    /// Gives up on a partial resync, because Redis 6.2 mistakes a read error for a rejected PSYNC.
    fn fall_back_to_sync(&mut self, ctx: &mut Ctx<'_>, loss: LinkLoss) {
        let error = link_error_text(loss);
        warning!(self, ctx, "Unexpected reply to PSYNC from master: -Reading from master: {error}");
        self.discard_cached_master(ctx);
        self.discard_history(ctx);
        notice!(self, ctx, "Retrying with SYNC...");
    }

    /// Handles the master's reply to the command of the current handshake step.
    pub(super) fn handshake_message(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        step: HandshakeStep,
        reply: ReplMessage,
    ) {
        if matches!(reply, ReplMessage::Error(WRONG_MASTER_ERROR)) {
            let master = self.master_term().lower;
            warning!(self, ctx, "Another node answers at the address of my {master}");
            self.close_upstream(ctx);
            return;
        }

        match step {
            HandshakeStep::Ping => self.handle_ping_reply(ctx, link, &reply),
            HandshakeStep::Auth => self.handle_master_auth_reply(ctx, &reply),
            HandshakeStep::ListeningPort | HandshakeStep::Address | HandshakeStep::Capabilities => {
                self.handle_replconf_reply(ctx, link, step, &reply);
            }
            HandshakeStep::Psync | HandshakeStep::RdbChannel => {
                self.handle_psync_reply(ctx, link, step, &reply);
            }
        }
    }

    fn await_reply_to(&mut self, step: HandshakeStep) {
        if let MasterLinkState::Handshake { step: awaits, .. } = &mut self.replication.upstream {
            *awaits = step;
        }
    }

    fn handle_ping_reply(&mut self, ctx: &mut Ctx<'_>, link: LinkId, reply: &ReplMessage) {
        if !is_valid_ping_reply(reply) {
            if let ReplMessage::Error(error) = reply {
                let master = self.master_term().lower;
                warning!(self, ctx, "Error reply to PING from {master}: '-{error}'");
                self.close_upstream(ctx);
            }
            return;
        }
        let master = self.master_term().title;
        notice!(self, ctx, "{master} replied to PING, replication can continue...");

        // AUTH and the REPLCONF commands are pipelined.
        if let Some(auth) = self.master_auth_message() {
            ctx.out.effects.push(Effect::ReplSend(link, auth));
            self.await_reply_to(HandshakeStep::Auth);
        } else {
            self.await_reply_to(HandshakeStep::ListeningPort);
        }
        self.send_replconf(ctx, link);
    }

    fn handle_master_auth_reply(&mut self, ctx: &mut Ctx<'_>, reply: &ReplMessage) {
        match reply {
            ReplMessage::Status(_) => self.await_reply_to(HandshakeStep::ListeningPort),
            ReplMessage::Error(error) => {
                let master = self.master_term().upper;
                warning!(self, ctx, "Unable to AUTH to {master}: -{error}");

                let has_user = self.config.get("masteruser").is_some_and(|user| !user.is_empty());
                let password = self.config.get("masterauth").unwrap_or_default();
                let failure = match *error {
                    _ if password == SyncFailure::HELD_DOWN_PASSWORD => SyncFailure::HeldDown,
                    NO_PASSWORD_CONFIGURED => SyncFailure::PasswordNotWanted,
                    _ if has_user => SyncFailure::UserRejected,
                    _ => SyncFailure::PasswordRejected,
                };
                self.set_sync_failure(ctx, Some(failure));
                self.close_upstream(ctx);
            }
            _ => {}
        }
    }

    /// Handles the reply to one of the pipelined REPLCONF commands, and sends PSYNC after the last.
    fn handle_replconf_reply(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        step: HandshakeStep,
        reply: &ReplMessage,
    ) {
        let Some(option) = step.replconf_option() else { return };
        match reply {
            ReplMessage::Status(_) => {}
            // The handshake continues even if the master rejects an option.
            ReplMessage::Error(error) => self.log_replconf_error(ctx, option, error),
            _ => return,
        }

        let announces_address = !self.config.replica_announce_ip.is_empty();
        if step == HandshakeStep::Capabilities {
            self.send_psync(ctx, link);
            self.await_reply_to(HandshakeStep::Psync);
        } else if step == HandshakeStep::ListeningPort && announces_address {
            self.await_reply_to(HandshakeStep::Address);
        } else {
            self.await_reply_to(HandshakeStep::Capabilities);
        }
    }

    /// Returns the AUTH command for `masteruser` and `masterauth`, if a password is configured.
    pub(crate) fn master_auth_message(&self) -> Option<ReplMessage> {
        let password = self.config.get("masterauth").filter(|password| !password.is_empty())?;
        let user = self.config.get("masteruser").filter(|user| !user.is_empty());
        Some(ReplMessage::Auth(user.map(Arc::from), Arc::from(password)))
    }

    /// Announces this replica's port, address and capabilities to the master.
    fn send_replconf(&self, ctx: &mut Ctx<'_>, link: LinkId) {
        let (port, address) = self.config.announced_replica_address();
        ctx.out.effects.push(Effect::ReplSend(link, ReplMessage::ListeningPort(port)));
        if let Some(address) = address {
            ctx.out.effects.push(Effect::ReplSend(link, ReplMessage::Address(address)));
        }

        // Naming the master lets a different node at the same address refuse the sync.
        let names_master =
            self.in_cluster_mode() && self.config.version.has(Rule::VerifyMasterIdOnSync);
        let master = if names_master {
            self.bus.my_master().map(|master| self.bus.table.node(master))
        } else {
            None
        };

        let capabilities = match (self.config.announced_release(), master) {
            (Some(release), master) => ReplMessage::CapabilitiesAndVersion(release, master),
            (None, Some(master)) => ReplMessage::CapabilitiesAndMasterId(master),
            (None, None) => ReplMessage::Capabilities,
        };
        ctx.out.effects.push(Effect::ReplSend(link, capabilities));
    }

    fn send_psync(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        self.log_psync_request(ctx);
        let known = self.replication.cached_master;
        ctx.out.effects.push(Effect::ReplSend(link, ReplMessage::Psync(known)));
    }

    fn log_psync_request(&self, ctx: &mut Ctx<'_>) {
        match self.replication.cached_master {
            Some(ReplicationPosition { id, offset }) => notice!(
                self,
                ctx,
                "Trying a partial resynchronization (request {id}:{}).",
                offset + 1
            ),
            None => {
                let master = self.master_term().lower;
                notice!(self, ctx, "Partial resynchronization not possible (no cached {master})");
            }
        }
    }

    /// Starts the kind of resync that the master has chosen, or closes the link on an error.
    fn handle_psync_reply(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        step: HandshakeStep,
        reply: &ReplMessage,
    ) {
        let supports_channel = self.config.version.release().has_rdb_channel();
        let has_channel = step == HandshakeStep::RdbChannel;

        // Any reply but an error shows that the master has accepted the connection's credentials.
        let is_authenticated = !matches!(reply, ReplMessage::Error(_));
        if is_authenticated
            && self.replication.sync_failure.is_some_and(SyncFailure::is_authentication)
        {
            self.set_sync_failure(ctx, None);
        }

        match *reply {
            ReplMessage::Continue(id) => self.continue_stream(ctx, link, id),
            ReplMessage::FullResync { position, is_long } => {
                self.report_resync(ctx, TaskStage::Aborted);
                self.replication.is_in_long_resync = is_long;
                self.report_resync(ctx, TaskStage::Started);
                self.await_rdb(ctx, link, position, has_channel);
            }
            // The master offers an RDB channel. `+FULLRESYNC` follows once its save has started.
            ReplMessage::Status(_) if supports_channel && !has_channel => {
                notice!(self, ctx, "PSYNC is not possible, initialize RDB channel.");
                self.await_reply_to(HandshakeStep::RdbChannel);
            }
            // Redis falls back to SYNC, which fails with the same error.
            ReplMessage::Error(error @ NOT_AUTHENTICATED) => {
                let master = self.master_term().lower;
                warning!(self, ctx, "Unexpected reply to PSYNC from {master}: -{error}");
                notice!(self, ctx, "Retrying with SYNC...");
                let master = self.master_term().upper;
                warning!(self, ctx, "{master} aborted replication with an error: {error}");
                self.set_sync_failure(ctx, Some(SyncFailure::PasswordMissing));
                self.close_upstream(ctx);
            }
            ReplMessage::Error(error) => {
                let master = self.master_term().title;
                notice!(
                    self,
                    ctx,
                    "{master} is currently unable to PSYNC but should be in the future: -{error}"
                );
                self.close_upstream(ctx);
            }
            _ => {}
        }
    }

    /// Handles `+FULLRESYNC`, which announces an RDB at the replication position `position`.
    fn await_rdb(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        position: ReplicationPosition,
        has_rdb_channel: bool,
    ) {
        if has_rdb_channel {
            notice!(self, ctx, "Starting to receive RDB and replication stream in parallel.");
        } else {
            let master = self.master_term().lower;
            notice!(self, ctx, "Full resync from {master}: {}:{}", position.id, position.offset);
        }

        if !self.config.version.release().keeps_history_while_syncing() {
            self.discard_cached_master(ctx);
            self.discard_history(ctx);
        }

        let last_io = self.unix_now();
        self.replication.upstream = MasterLinkState::Transfer {
            link,
            last_io,
            position,
            size: None,
            bytes_read: 0,
            has_rdb_channel,
        };
    }

    /// Handles `+CONTINUE`, which starts a partial resync (A.8).
    fn continue_stream(&mut self, ctx: &mut Ctx<'_>, link: LinkId, id: ReplicationId) {
        let Some(cached) = self.replication.cached_master.take() else { return };
        debug_assert!(
            matches!(self.replication.upstream, MasterLinkState::Handshake { .. }),
            "a partial resync must follow a handshake"
        );
        let master = self.master_term().lower;
        notice!(self, ctx, "Successful partial resynchronization with {master}.");

        if id != cached.id {
            let master = self.master_term().title;
            demoted_warning!(self, ctx, "{master} replication ID changed to {id}");

            // The old ID stays valid up to this offset. Sub-replicas must learn the new one.
            let history = &mut self.replication.history;
            history.replid2 = Some((cached.id, history.offset + 1));
            history.id = id;
            self.drop_replicas(ctx);
        }

        self.set_sync_failure(ctx, None);
        self.mark_upstream_connected(link, ReplicationPosition { id, offset: cached.offset });
        let master = self.master_term().title;
        self.log_sync(ctx, format_args!("{master} accepted a Partial Resynchronization."));
    }
}
