//! Formatting of CLIENT LIST lines.

use std::fmt::{self, Write as _};

use crate::clients::client::{Client, Registration};
use crate::clients::command::{CommandError, DEFAULT_USER};
use crate::effect::LinkId;
use sim_core::text::format_with;
use sim_core::{Release, Since};
use sim_store::commands::error::{keyword, text};

const ACCEPTS_PRIMARY: Since = Since::valkey(8, 0);
const SHOWS_CAPABILITIES: Since = Since::valkey(8, 1);
const SHOWS_SHARD_CHANNELS: Since = Since::redis(7, 0);
const SHOWS_WATCHED_KEYS: Since = Since::redis(7, 4).and_valkey(8, 0);
const SHOWS_BUFFER_SIZES: Since = Since::redis(7, 0);
const SHOWS_SHARED_OUTPUT: Since = Since::redis(8, 8);
const SHOWS_PROTOCOL: Since = Since::redis(7, 0);
const SHOWS_LIBRARY: Since = Since::redis(7, 2);
const SHOWS_IO_THREAD: Since = Since::redis(8, 0);
const SHOWS_TRAFFIC: Since = Since::redis(8, 2).and_valkey(8, 0);
const SHOWS_PRIORITY: Since = Since::valkey(9, 2);
const SHOWS_PIPELINING: Since = Since::redis(8, 8);

/// The client type, as used by CLIENT LIST and CLIENT KILL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PeerKind {
    Normal,
    Pubsub,
    Replica,
    Master,
    /// The source of a Valkey import job. No TYPE filter selects it.
    SlotImport,
}

impl PeerKind {
    pub(super) fn parse(word: &[u8], release: Release) -> Result<PeerKind, CommandError> {
        match keyword(word).as_str() {
            "normal" => Ok(PeerKind::Normal),
            "slave" | "replica" => Ok(PeerKind::Replica),
            "pubsub" => Ok(PeerKind::Pubsub),
            "master" => Ok(PeerKind::Master),
            "primary" if ACCEPTS_PRIMARY.is_in(release) => Ok(PeerKind::Master),
            _ => Err(CommandError::err(format_args!("Unknown client type '{}'", text(word)))),
        }
    }
}

/// One connection in CLIENT LIST. Buffer sizes are not modelled.
pub(crate) struct ClientLine<'n> {
    pub(crate) link: LinkId,
    pub(crate) kind: PeerKind,
    pub(crate) registration: Registration,
    /// The time of the last activity, in Unix seconds.
    pub(crate) last_seen: i64,
    pub(crate) address: String,
    pub(crate) local_address: String,
    pub(crate) is_blocked: bool,
    /// The number of queued commands, or `None` outside a transaction.
    pub(crate) queued: Option<usize>,
    /// The client state, or `None` for a replication link.
    pub(crate) client: Option<&'n Client>,
}

impl ClientLine<'_> {
    /// Returns false for the master link, which bypasses ACLs and has no user.
    pub(super) fn has_user(&self) -> bool {
        self.kind != PeerKind::Master
    }

    /// Returns true if the connection is authenticated as `user`.
    pub(super) fn belongs_to(&self, user: &[u8]) -> bool {
        let own = self.client.and_then(|client| client.user.as_deref());
        self.has_user() && own.unwrap_or(DEFAULT_USER) == user
    }

    /// Returns the letters of the `flags` field, or `N` if no flag is set.
    pub(super) fn flags(&self, release: Release) -> String {
        let default_state = Client::default();
        let client = self.client.unwrap_or(&default_state);
        let tracking = client.tracking.as_ref();
        let is_server = !matches!(self.kind, PeerKind::Normal | PeerKind::Pubsub);
        let letters = [
            (self.kind == PeerKind::Replica, 'S'),
            (self.kind == PeerKind::Master, 'M'),
            (client.monitors, 'O'),
            (client.is_subscribed(), 'P'),
            (self.queued.is_some(), 'x'),
            (self.is_blocked, 'b'),
            (tracking.is_some(), 't'),
            (tracking.is_some_and(|tracking| tracking.has_broken_redirect), 'R'),
            (tracking.is_some_and(|tracking| tracking.prefixes.is_some()), 'B'),
            (client.dirty_cas, 'd'),
            (client.readonly, 'r'),
            (client.no_evict, 'e'),
            (client.no_touch, 'T'),
            (self.kind == PeerKind::SlotImport, 'i'),
            (is_server && SHOWS_PRIORITY.is_in(release), 'H'),
        ];

        let flags: String =
            letters.iter().filter(|(is_set, _)| *is_set).map(|(_, letter)| letter).collect();
        if flags.is_empty() { "N".to_owned() } else { flags }
    }

    /// Formats the line, including only the fields that exist in `release`. Byte counts are always
    /// zero.
    pub(crate) fn describe(&self, now: i64, release: Release) -> String {
        // A replication link has no client state, and is shown with the default values.
        let default_state = Client::default();
        let client = self.client.unwrap_or(&default_state);
        format_with(|out| {
            self.write_identity(out, client, now)?;
            self.write_state(out, client, release)?;
            Self::write_buffers(out, release);
            self.write_session(out, client, release)?;
            Self::write_statistics(out, release);
            writeln!(out)
        })
    }

    fn write_identity(&self, out: &mut String, client: &Client, now: i64) -> fmt::Result {
        let Registration { id, connected_at, .. } = self.registration;
        write!(out, "id={id} addr={} laddr={} fd=8", self.address, self.local_address)?;
        write!(out, " name={}", text(client.name.as_deref().unwrap_or_default()))?;
        write!(out, " age={} idle={}", now - connected_at, now - self.last_seen)
    }

    /// Writes the flags, the database, the subscriptions and the transaction state.
    fn write_state(&self, out: &mut String, client: &Client, release: Release) -> fmt::Result {
        write!(out, " flags={}", self.flags(release))?;
        if SHOWS_CAPABILITIES.is_in(release) {
            write!(out, " capa={}", if client.follows_redirects { "r" } else { "" })?;
        }
        write!(out, " db={}", client.database)?;

        write!(out, " sub={} psub={}", client.channels.len(), client.patterns.len())?;
        if SHOWS_SHARD_CHANNELS.is_in(release) {
            write!(out, " ssub={}", client.shard_channels.len())?;
        }

        write!(out, " multi={}", self.queued.map_or(-1, |queued| queued as i64))?;
        if SHOWS_WATCHED_KEYS.is_in(release) {
            write!(out, " watch={}", client.watched.len())?;
        }
        Ok(())
    }

    fn write_buffers(out: &mut String, release: Release) {
        out.push_str(" qbuf=0 qbuf-free=0 argv-mem=0");
        if SHOWS_BUFFER_SIZES.is_in(release) {
            out.push_str(" multi-mem=0 rbs=0 rbp=0");
        }
        out.push_str(" obl=0 oll=0 omem=0");
        if SHOWS_SHARED_OUTPUT.is_in(release) {
            out.push_str(" omem-shared=0 omem-unshared=0");
        }
        out.push_str(" tot-mem=0");
    }

    /// Writes the last command, the user, the tracking redirect, the protocol and the library.
    fn write_session(&self, out: &mut String, client: &Client, release: Release) -> fmt::Result {
        let command = self.registration.last_command;
        let user = match &client.user {
            Some(user) => text(user),
            None if self.has_user() => "default".into(),
            None => "(superuser)".into(),
        };
        let redirect = match &client.tracking {
            Some(tracking) => tracking.redirect.unwrap_or(0) as i64,
            None => -1,
        };
        write!(out, " events=r cmd={command} user={user} redir={redirect}")?;

        if SHOWS_PROTOCOL.is_in(release) {
            out.push_str(if client.uses_resp3 { " resp=3" } else { " resp=2" });
        }
        if SHOWS_LIBRARY.is_in(release) {
            let name = text(client.library_name.as_deref().unwrap_or_default());
            let version = text(client.library_version.as_deref().unwrap_or_default());
            write!(out, " lib-name={name} lib-ver={version}")?;
        }
        Ok(())
    }

    fn write_statistics(out: &mut String, release: Release) {
        if SHOWS_IO_THREAD.is_in(release) {
            out.push_str(" io-thread=0");
        }
        if SHOWS_TRAFFIC.is_in(release) {
            out.push_str(" tot-net-in=0 tot-net-out=0 tot-cmds=0");
        }
        if SHOWS_PIPELINING.is_in(release) {
            out.push_str(" read-events=0 avg-pipeline-len-sum=0 avg-pipeline-len-cnt=0");
        }
    }
}
