//! Formatting of CLIENT LIST lines.

use std::fmt::Write as _;

use crate::clients::client::{Client, Registration};
use crate::clients::command::error::{is_keyword, text};
use crate::clients::command::{CommandError, DEFAULT_USER};
use crate::effect::LinkId;
use sim_store::rules::Since;
use sim_store::rules::version::Release;
use sim_store::text::written as text_of;

const ACCEPTS_PRIMARY: Since = Since::valkey(8, 0);
const SHOWS_CAPABILITIES: Since = Since::valkey(8, 0);
const SHOWS_SHARD_CHANNELS: Since = Since::redis(7, 0);
const SHOWS_WATCHED_KEYS: Since = Since::redis(7, 4).and_valkey(8, 0);
const SHOWS_BUFFER_SIZES: Since = Since::redis(7, 0);
const SHOWS_SHARED_OUTPUT: Since = Since::redis(8, 10);
const SHOWS_PROTOCOL: Since = Since::redis(7, 0);
const SHOWS_LIBRARY: Since = Since::redis(7, 2);
const SHOWS_IO_THREAD: Since = Since::redis(8, 0);
const SHOWS_TRAFFIC: Since = Since::redis(8, 0).and_valkey(8, 0);
const SHOWS_PIPELINING: Since = Since::redis(8, 10);

/// The client type, as used by CLIENT LIST and CLIENT KILL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PeerKind {
    Normal,
    Pubsub,
    Replica,
    Master,
}

impl PeerKind {
    pub(super) fn parse(word: &[u8], release: Release) -> Result<PeerKind, CommandError> {
        if ACCEPTS_PRIMARY.is_in(release) && is_keyword(word, "primary") {
            return Ok(PeerKind::Master);
        }
        let kinds = [
            ("normal", PeerKind::Normal),
            ("slave", PeerKind::Replica),
            ("replica", PeerKind::Replica),
            ("pubsub", PeerKind::Pubsub),
            ("master", PeerKind::Master),
        ];
        let known = kinds.iter().find(|(name, _)| is_keyword(word, name));
        known
            .map(|(_, kind)| *kind)
            .ok_or_else(|| CommandError::err(format_args!("Unknown client type '{}'", text(word))))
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

    pub(super) fn flags(&self) -> String {
        let client = self.client;
        let is = |what: fn(&Client) -> bool| client.is_some_and(what);
        let tracking = client.and_then(|client| client.tracking.as_ref());
        let flags: String = [
            (self.kind == PeerKind::Replica, 'S'),
            (self.kind == PeerKind::Master, 'M'),
            (is(|client| client.monitors), 'O'),
            (is(Client::is_subscribed), 'P'),
            (self.queued.is_some(), 'x'),
            (self.is_blocked, 'b'),
            (tracking.is_some(), 't'),
            (tracking.is_some_and(|tracking| tracking.is_broken), 'R'),
            (tracking.is_some_and(|tracking| tracking.prefixes.is_some()), 'B'),
            (is(|client| client.touched), 'd'),
            (is(|client| client.readonly), 'r'),
            (is(|client| client.no_evict), 'e'),
            (is(|client| client.no_touch), 'T'),
        ]
        .iter()
        .filter(|(set, _)| *set)
        .map(|(_, flag)| *flag)
        .collect();
        if flags.is_empty() { "N".to_owned() } else { flags }
    }

    /// Formats the line, including only the fields that exist in `release`. Byte counts are always
    /// zero.
    pub(super) fn describe(&self, now: i64, release: Release) -> String {
        let has = |since: Since| since.is_in(release);
        let Registration { id, since, last_command } = self.registration;
        let client = self.client;
        let shown = |name: Option<&Vec<u8>>| text(name.map_or(b"", Vec::as_slice)).into_owned();
        let count = |of: fn(&Client) -> usize| client.map_or(0, of);
        text_of(|out| {
            write!(out, "id={id} addr={} laddr={} fd=8", self.address, self.local_address)?;
            write!(out, " name={}", shown(client.and_then(|client| client.name.as_ref())))?;
            write!(out, " age={} idle={}", now - since, now - self.last_seen)?;
            write!(out, " flags={}", self.flags())?;
            if has(SHOWS_CAPABILITIES) {
                let redirected = client.is_some_and(|client| client.follows_redirects);
                write!(out, " capa={}", if redirected { "r" } else { "" })?;
            }
            write!(out, " db={}", client.map_or(0, |client| client.database))?;
            write!(out, " sub={}", count(|client| client.channels.len()))?;
            write!(out, " psub={}", count(|client| client.patterns.len()))?;
            if has(SHOWS_SHARD_CHANNELS) {
                write!(out, " ssub={}", count(|client| client.shard_channels.len()))?;
            }
            write!(out, " multi={}", self.queued.map_or(-1, |queued| queued as i64))?;
            if has(SHOWS_WATCHED_KEYS) {
                write!(out, " watch={}", count(|client| client.watched.len()))?;
            }
            out.push_str(" qbuf=0 qbuf-free=0 argv-mem=0");
            if has(SHOWS_BUFFER_SIZES) {
                out.push_str(" multi-mem=0 rbs=0 rbp=0");
            }
            out.push_str(" obl=0 oll=0 omem=0");
            if has(SHOWS_SHARED_OUTPUT) {
                out.push_str(" omem-shared=0 omem-unshared=0");
            }
            let tracking = client.and_then(|client| client.tracking.as_ref());
            let redirect = tracking.map_or(-1, |it| it.redirect.unwrap_or_default() as i64);
            let user = match client.and_then(|client| client.user.as_ref()) {
                Some(user) => text(user).into_owned(),
                None if self.has_user() => "default".to_owned(),
                None => "(superuser)".to_owned(),
            };
            write!(out, " tot-mem=0 events=r cmd={last_command} user={user} redir={redirect}")?;
            if has(SHOWS_PROTOCOL) {
                let is_resp3 = client.is_some_and(|client| client.speaks_resp3);
                out.push_str(if is_resp3 { " resp=3" } else { " resp=2" });
            }
            if has(SHOWS_LIBRARY) {
                let name = shown(client.and_then(|client| client.library_name.as_ref()));
                let version = shown(client.and_then(|client| client.library_version.as_ref()));
                write!(out, " lib-name={name} lib-ver={version}")?;
            }
            if has(SHOWS_IO_THREAD) {
                out.push_str(" io-thread=0");
            }
            if has(SHOWS_TRAFFIC) {
                out.push_str(" tot-net-in=0 tot-net-out=0 tot-cmds=0");
            }
            if has(SHOWS_PIPELINING) {
                out.push_str(" read-events=0 avg-pipeline-len-sum=0 avg-pipeline-len-cnt=0");
            }
            out.push('\n');
            Ok(())
        })
    }
}
