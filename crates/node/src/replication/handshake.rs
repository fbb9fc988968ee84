//! The replica's side of the replication handshake: PING, optional AUTH, REPLCONF and PSYNC
//! (`syncWithMaster`, A.7, A.8).

use std::sync::Arc;

use crate::Node;
use crate::clients::command::NOT_AUTHENTICATED;
use crate::config::Config;
use crate::effect::{Ctx, Effect, LinkId, LinkLoss};
use crate::replication::downstream::ANOTHER_NODE;
use crate::replication::upstream::{HandshakeStep, Upstream, loss_text};
use crate::wire::replication::{Position, ReplMessage};
use sim_store::keys::position::ReplicationId;
use sim_store::rules::version::Release;
use sim_store::rules::{Rule, Since};
use sim_store::text::log::Level;

const NOTICES_MISSING_REPLIES: Since = Since::redis(7, 0);
const ANNOUNCES_VERSION: Since = Since::valkey(8, 0);
const OMITS_HANDSHAKE_WARNING: Since = Since::valkey(9, 0);

/// Returns true if the handshake can continue after this reply to PING. A `NOAUTH` error is
/// acceptable, because AUTH is sent next.
fn is_valid_ping_reply(answer: &ReplMessage) -> bool {
    match answer {
        ReplMessage::Fine(_) => true,
        ReplMessage::Refused(error) => *error == NOT_AUTHENTICATED,
        _ => false,
    }
}

impl Config {
    /// Returns the release that a replica announces to its master, if it announces one.
    pub(super) fn announced_release(&self) -> Option<Release> {
        Some(self.version.release()).filter(|&release| ANNOUNCES_VERSION.is_in(release))
    }

    /// Returns the port and the optional address that a replica announces to its master.
    pub(super) fn announced_as_replica(&self) -> (u16, Option<Arc<str>>) {
        let port = match self.replica_announce_port {
            0 => self.port,
            announced => announced,
        };
        let address = self.replica_announce_ip.as_str();
        (port, (!address.is_empty()).then(|| address.into()))
    }
}

impl Node {
    /// Handles a connection loss during the handshake. Redis 6.2 treats the read error as a reply
    /// and carries on, so the handshake only fails at the next step that cannot tolerate an error.
    pub(super) fn handshake_cut(
        &mut self,
        ctx: &mut Ctx<'_>,
        awaits: HandshakeStep,
        loss: LinkLoss,
    ) {
        let why = loss_text(loss);
        self.replication.upstream = Upstream::Waiting;
        if NOTICES_MISSING_REPLIES.is_in(self.config.version.release()) {
            return self.answer_missing(ctx, awaits, loss);
        }
        match awaits {
            HandshakeStep::Login => {
                warning!(self, ctx, "Unable to AUTH to MASTER: -Reading from master: {why}");
            }
            HandshakeStep::Ping => warning!(
                self,
                ctx,
                "Error reply to PING from master: '-Reading from master: {why}'"
            ),
            HandshakeStep::ListeningPort => {
                self.replconf_cut(ctx, "listening-port", why);
                if !self.config.replica_announce_ip.is_empty() {
                    self.replconf_cut(ctx, "ip-address", why);
                }
                self.capabilities_cut(ctx, loss);
            }
            HandshakeStep::Address => {
                self.replconf_cut(ctx, "ip-address", why);
                self.capabilities_cut(ctx, loss);
            }
            HandshakeStep::Capabilities => self.capabilities_cut(ctx, loss),
            HandshakeStep::Psync | HandshakeStep::RdbChannel => self.psync_cut(ctx, loss, 1),
        }
    }

    /// Handles a connection loss during the handshake in Redis 7.0 and later. These versions detect
    /// the missing reply and retry a second later.
    fn answer_missing(&mut self, ctx: &mut Ctx<'_>, awaits: HandshakeStep, loss: LinkLoss) {
        let why = if loss == LinkLoss::Closed { "Success" } else { loss_text(loss) };
        warning!(self, ctx, "Failed to read response from the server: {why}");
        let then = match awaits {
            HandshakeStep::Psync | HandshakeStep::RdbChannel => {
                "Master did not reply to PSYNC, will try later"
            }
            _ if OMITS_HANDSHAKE_WARNING.is_in(self.config.version.release()) => return,
            _ => "Master did not respond to command during SYNC handshake",
        };
        warning!(self, ctx, "{then}");
    }

    fn replconf_cut(&self, ctx: &mut Ctx<'_>, option: &str, why: &str) {
        self.replconf_refused(ctx, option, &format!("Reading from master: {why}"));
    }

    fn replconf_refused(&self, ctx: &mut Ctx<'_>, option: &str, error: &str) {
        notice!(self, ctx, "(Non critical) Master does not understand REPLCONF {option}: -{error}");
    }

    fn capabilities_cut(&mut self, ctx: &mut Ctx<'_>, loss: LinkLoss) {
        self.replconf_cut(ctx, "capa", loss_text(loss));
        self.log_request(ctx);
        if loss != LinkLoss::Reset {
            // The kernel accepts one more write to a connection that the peer has closed.
            return self.psync_cut(ctx, loss, 0);
        }
        for text in [
            "Unable to send PSYNC to master: -Writing to master: Success",
            "Sending command to master in replication handshake: Write error sending the PSYNC \
             command.",
        ] {
            warning!(self, ctx, "{text}");
        }
    }

    /// Handles a read error while waiting for the PSYNC reply. `writes_left` is the number of
    /// further writes that will succeed on the closed connection. After a reset, none will.
    fn psync_cut(&mut self, ctx: &mut Ctx<'_>, loss: LinkLoss, writes_left: u32) {
        let why = loss_text(loss);
        warning!(self, ctx, "Unexpected reply to PSYNC from master: -Reading from master: {why}");
        self.discard_cached_master(ctx);
        self.void_history(ctx);
        notice!(self, ctx, "Retrying with SYNC...");
        if loss == LinkLoss::Reset || writes_left == 0 {
            warning!(self, ctx, "I/O error writing to MASTER: Broken pipe");
        } else {
            self.transfer_cut(ctx, loss);
        }
    }

    pub(super) fn handshake_message(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        awaits: HandshakeStep,
        message: ReplMessage,
    ) {
        let option = match awaits {
            HandshakeStep::ListeningPort => Some("listening-port"),
            HandshakeStep::Address => Some("ip-address"),
            HandshakeStep::Capabilities => Some("capa"),
            _ => None,
        };
        let message = match (option, message) {
            (_, ReplMessage::Refused(ANOTHER_NODE)) => {
                warning!(self, ctx, "Another node answers at the address of my master");
                return self.close_upstream(ctx);
            }
            (Some(option), ReplMessage::Refused(error)) => {
                self.replconf_refused(ctx, option, error);
                ReplMessage::Fine("")
            }
            (_, message) => message,
        };
        let next = match (awaits, message) {
            (HandshakeStep::Ping, answer) if is_valid_ping_reply(&answer) => {
                notice!(self, ctx, "Master replied to PING, replication can continue...");
                match self.send_replconf(ctx, link) {
                    true => HandshakeStep::Login,
                    false => HandshakeStep::ListeningPort,
                }
            }
            (HandshakeStep::Login, ReplMessage::Fine(_)) => HandshakeStep::ListeningPort,
            (HandshakeStep::Login, ReplMessage::Refused(error)) => {
                warning!(self, ctx, "Unable to AUTH to MASTER: -{error}");
                return self.close_upstream(ctx);
            }
            (HandshakeStep::ListeningPort, ReplMessage::Fine(_))
                if !self.config.replica_announce_ip.is_empty() =>
            {
                HandshakeStep::Address
            }
            (HandshakeStep::ListeningPort | HandshakeStep::Address, ReplMessage::Fine(_)) => {
                HandshakeStep::Capabilities
            }
            (HandshakeStep::Capabilities, ReplMessage::Fine(_)) => {
                self.send_psync(ctx, link);
                HandshakeStep::Psync
            }
            (HandshakeStep::Psync, ReplMessage::Fine(_))
                if self.config.version.release().has_rdb_channel() =>
            {
                notice!(self, ctx, "PSYNC is not possible, initialize RDB channel.");
                HandshakeStep::RdbChannel
            }
            (HandshakeStep::Psync | HandshakeStep::RdbChannel, answer) => {
                return self.psync_answered(ctx, link, answer, awaits);
            }
            (_, ReplMessage::Refused(error)) => {
                warning!(self, ctx, "Error reply to PING from master: '-{error}'");
                return self.close_upstream(ctx);
            }
            _ => return,
        };
        if let Upstream::Handshake { awaits, .. } = &mut self.replication.upstream {
            *awaits = next;
        }
    }

    /// Returns the AUTH command for `masteruser` and `masterauth`, if a password is configured.
    pub(crate) fn master_login(&self) -> Option<ReplMessage> {
        let secret = |name| {
            let text = self.config.get(name).filter(|text| !text.is_empty());
            text.map(|text| Arc::<str>::from(text.as_str()))
        };
        Some(ReplMessage::Login(secret("masteruser"), secret("masterauth")?))
    }

    /// Sends the AUTH and REPLCONF commands. Returns true if AUTH was sent.
    fn send_replconf(&self, ctx: &mut Ctx<'_>, link: LinkId) -> bool {
        let (port, address) = self.config.announced_as_replica();
        let mut send = |message| ctx.out.effects.push(Effect::ReplSend(link, message));
        let login = self.master_login();
        let has_password = login.is_some();
        login.into_iter().for_each(&mut send);
        send(ReplMessage::ListeningPort(port));
        if let Some(address) = address {
            send(ReplMessage::Address(address));
        }
        let names_master =
            self.in_cluster_mode() && self.config.version.has(Rule::ReplicasKnowTheirMaster);
        let master = if names_master { self.bus.my_master() } else { None };
        send(match (self.config.announced_release(), master.map(|it| self.bus.table.node(it))) {
            (Some(release), master) => ReplMessage::CapabilitiesAndVersion(release, master),
            (None, Some(master)) => ReplMessage::CapabilitiesFor(master),
            (None, None) => ReplMessage::Capabilities,
        });
        has_password
    }

    fn send_psync(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        self.log_request(ctx);
        let known = self.replication.cached_master;
        ctx.out.effects.push(Effect::ReplSend(link, ReplMessage::Psync(known)));
    }

    fn log_request(&self, ctx: &mut Ctx<'_>) {
        match self.replication.cached_master {
            Some(Position { id, offset }) => notice!(
                self,
                ctx,
                "Trying a partial resynchronization (request {id}:{}).",
                offset + 1
            ),
            None => notice!(self, ctx, "Partial resynchronization not possible (no cached master)"),
        }
    }

    fn psync_answered(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        answer: ReplMessage,
        awaits: HandshakeStep,
    ) {
        match answer {
            ReplMessage::FullResync(goal) => {
                let has_channel = awaits == HandshakeStep::RdbChannel;
                if has_channel {
                    notice!(
                        self,
                        ctx,
                        "Starting to receive RDB and replication stream in parallel."
                    );
                } else {
                    notice!(self, ctx, "Full resync from master: {}:{}", goal.id, goal.offset);
                }
                if !self.config.version.release().keeps_history_while_syncing() {
                    self.discard_cached_master(ctx);
                    self.void_history(ctx);
                }
                let last_io = self.unix_now();
                self.replication.upstream =
                    Upstream::Transfer { link, last_io, goal, size: None, read: 0, has_channel };
            }
            ReplMessage::Continue(id) => self.continue_stream(ctx, link, id),
            ReplMessage::Refused(NOT_AUTHENTICATED) => {
                let (warning, error) = (Level::Warning, NOT_AUTHENTICATED);
                let text = format_args!("Unexpected reply to PSYNC from master: -{error}");
                self.log(ctx, warning, text);
                notice!(self, ctx, "Retrying with SYNC...");
                let text = format_args!("MASTER aborted replication with an error: {error}");
                self.log(ctx, warning, text);
                self.close_upstream(ctx);
            }
            ReplMessage::Refused(error) => {
                notice!(
                    self,
                    ctx,
                    "Master is currently unable to PSYNC but should be in the future: -{error}"
                );
                self.close_upstream(ctx);
            }
            _ => {}
        }
    }

    /// Handles `+CONTINUE`, which starts a partial resync (A.8).
    fn continue_stream(&mut self, ctx: &mut Ctx<'_>, link: LinkId, id: ReplicationId) {
        let Some(mut known) = self.replication.cached_master.take() else { return };
        notice!(self, ctx, "Successful partial resynchronization with master.");
        if id != known.id {
            warning!(self, ctx, "Master replication ID changed to {id}");
            let history = &mut self.replication.history;
            history.former = Some((known.id, history.offset + 1));
            history.id = id;
            known.id = id;
            self.drop_replicas(ctx);
        }
        let last_io = self.unix_now();
        let size = self.config.repl_backlog_size;
        debug_assert!(
            matches!(self.replication.upstream, Upstream::Handshake { .. }),
            "a partial resync must follow a handshake"
        );
        self.replication.upstream = Upstream::Connected { link, last_io, known };
        self.replication.has_synced = true;
        self.replication.has_old_offset = false;
        self.replication.down_since = 0;
        self.replication.history.ensure_backlog(size);
        notice!(self, ctx, "MASTER <-> REPLICA sync: Master accepted a Partial Resynchronization.");
    }
}
