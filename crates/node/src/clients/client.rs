//! What a node remembers of each client between commands.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::clients::command::migrate::PendingMigrate;
use crate::clients::command::{AclUsers, DEFAULT_USER, ScriptCache};
use crate::clients::pubsub::{self, Subscriptions};
use crate::clients::slot_traffic::SlotTraffics;
use crate::clients::tracking::{ClientTracking, TrackedKeys};
use crate::effect::LinkId;
use sim_store::commands::blocking::{KeyWait, Popping, Reading, ScorePopping};
use sim_store::keys::footprint::{Footprint, MemoryTally};
use sim_store::resp::Args;
use sim_store::rules::version::Release;
use sim_store::rules::{ByRelease, Since};
use sim_store::time::Millis;

/// The number of clients that a server creates for itself at startup.
const INTERNAL_CLIENTS: ByRelease<u64> =
    ByRelease(2, &[(Since::redis(8, 0), 3), (Since::VALKEY, 1), (Since::valkey(9, 0), 2)]);

/// All clients, and what several of them have to do with.
#[derive(Debug, Clone, Default)]
pub struct Clients {
    by_link: BTreeMap<LinkId, Client>,
    /// The client whose command was the last to be carried out.
    pub(crate) speaks: Option<LinkId>,
    /// How many ids were given away, those of replicas, masters and clients inside the server included.
    ids_given: u64,
    /// The clients that watch each key (WATCH).
    watchers: BTreeMap<Vec<u8>, Vec<LinkId>>,
    /// The subscribers of each channel.
    pub(crate) subscriptions: Subscriptions,
    /// Which commands are held back now, if any (§8.5.3).
    pub(crate) pause: Option<Pause>,
    /// Whether writes wait until slots have been handed over (atomic migration of slots).
    pub(crate) hands_over: bool,
    /// When the last pause ends. A pause that was lifted leaves it as it is (fixed in 6.2.8), so that
    /// a later, shorter pause lasts as long as the earlier one would have.
    pause_end: Millis,
    /// What has passed for each slot.
    pub(crate) slot_traffic: SlotTraffics,
    /// Users with their passwords.
    pub(crate) acl: AclUsers,
    /// The ports of clients from outside of the simulation.
    pub(crate) ports: BTreeMap<LinkId, u16>,
    /// The clients that are shown all commands.
    pub(crate) monitors: Vec<LinkId>,
    /// The keys that clients keep in their own memory.
    pub(crate) tracked: TrackedKeys,
    /// The scripts that clients have sent.
    pub(crate) scripts: ScriptCache,
    /// Clients that wait, in the order in which they began to.
    pub(crate) waiting: Vec<LinkId>,
    /// The clients that wait for each key, in the order in which they began to.
    blocked: BTreeMap<Vec<u8>, Vec<LinkId>>,
    /// Keys that clients wait for and that were changed by the command that is carried out.
    pub(crate) ready: Vec<Vec<u8>>,
    /// The client that the cron looked at last, by its number.
    pub(crate) last_looked_at: u64,
    /// The command that waits for another server's answer (MIGRATE).
    pub(crate) awaited: Option<Box<PendingMigrate>>,
}

/// What a pause holds back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pause {
    /// Commands that write or may write.
    Writes,
    /// All commands.
    All,
}

/// What CLIENT LIST tells of any connection, be it that of a client, a replica or the master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Registration {
    /// CLIENT ID: in the order of arrival.
    pub id: u64,
    /// When it came, in Unix seconds.
    pub since: i64,
    /// Its last command.
    pub last_command: &'static str,
}

impl Registration {
    fn next(given: &mut u64, now: i64) -> Registration {
        *given += 1;
        Registration { id: *given, since: now, ..Registration::default() }
    }
}

impl Default for Registration {
    fn default() -> Registration {
        Registration { id: 0, since: 0, last_command: "NULL" }
    }
}

/// The state of one client's connection.
#[derive(Debug, Clone, Default)]
pub struct Client {
    /// Its id, and what belongs to that.
    pub registration: Registration,
    /// The user that it is, unless it has still to say that.
    pub(crate) user: Option<Vec<u8>>,
    /// The name it gave itself.
    pub name: Option<Vec<u8>>,
    /// What it says of the library that it uses (CLIENT SETINFO).
    pub library_name: Option<Vec<u8>>,
    /// The version of that.
    pub library_version: Option<Vec<u8>>,
    /// It was told `HELLO 3`: what it listens to comes beside the replies.
    pub speaks_resp3: bool,
    /// It is not to be disconnected when memory is short (CLIENT NO-EVICT).
    pub no_evict: bool,
    /// It does not want to count as a user of the keys that it reads (CLIENT NO-TOUCH).
    pub no_touch: bool,
    /// It can go to another server if a plain one sends it there (CLIENT CAPA).
    pub follows_redirects: bool,
    /// When it last said anything, in Unix seconds.
    pub last_seen: i64,
    /// How far the replication stream had come after its last command.
    pub written: u64,
    /// ASKING was said: holds for the next command (§11.11).
    pub asking: bool,
    /// READONLY was said (§11.7).
    pub readonly: bool,
    /// Its transaction, after MULTI.
    pub transaction: Option<Transaction>,
    /// What it wants to hear of keys that it has read (CLIENT TRACKING).
    pub(crate) tracking: Option<ClientTracking>,
    /// It is shown what others say (MONITOR).
    pub(crate) monitors: bool,
    /// The keys that it watches.
    pub watched: Vec<Vec<u8>>,
    /// Whether one of them was touched.
    pub touched: bool,
    /// Why it gets no answer at the moment.
    pub block: Option<Block>,
    /// Replicas have acknowledged the command for which it has waited.
    pub(crate) is_acknowledged: bool,
    /// The length of the command that waits, if the traffic of slots is counted.
    pub(crate) waiting_bytes: u64,
    /// What it sent in the meantime.
    pub pending: VecDeque<Arc<Args>>,
    /// The channels it listens to.
    pub channels: BTreeSet<Vec<u8>>,
    /// The patterns of channels it listens to, in the order of subscription.
    pub patterns: Vec<Vec<u8>>,
    /// The channels of this node's shard that it listens to.
    pub shard_channels: BTreeSet<Vec<u8>>,
    /// Whether it wants replies.
    pub replies: ReplyMode,
}

/// What of a client's state decides whether its command is carried out.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Standing {
    /// ASKING was said.
    pub(crate) asking: bool,
    /// READONLY was said.
    pub(crate) readonly: bool,
    /// It listens to channels.
    pub(crate) listens: bool,
    /// It has said MULTI.
    pub(crate) in_transaction: bool,
}

/// CLIENT REPLY.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ReplyMode {
    /// It wants them.
    #[default]
    On,
    /// It wants none.
    Off,
    /// It does not want the next one.
    SkipNext,
    /// It does not want this one.
    Skip,
}

/// The commands between MULTI and EXEC.
#[derive(Debug, Clone, Default)]
pub struct Transaction {
    /// What was queued.
    pub queue: Vec<Arc<Args>>,
    /// Whether a command could not be queued, so that EXEC will refuse.
    pub aborted: bool,
}

/// Why a client waits.
#[derive(Debug, Clone)]
pub enum Block {
    /// Its command was held back by a pause.
    Paused(Arc<Args>),
    /// WAIT: for acknowledgements of replicas.
    Wait {
        /// Until when at most. `None` is for ever.
        until: Option<Millis>,
        /// What must be acknowledged.
        offset: u64,
        /// By how many.
        replicas: i64,
    },
    /// CLUSTER SETSLOT with these words: for acknowledgements of replicas. Then it is carried out.
    SetSlot(Acknowledgements, Arc<Args>),
    /// EVAL and the like: for the end of a script that does not end by itself.
    Script,
    /// BLPOP and the like: for an element of a list.
    List(Popping),
    /// BZPOPMIN and the like: for members of a sorted set.
    SortedSet(ScorePopping),
    /// XREAD: for items of streams.
    Stream(Reading),
}

/// What a master waits to hear from its replicas.
#[derive(Debug, Clone, Copy)]
pub struct Acknowledgements {
    /// Until when at most. `None` is for ever.
    pub until: Option<Millis>,
    /// What must be acknowledged.
    pub offset: u64,
    /// By how many.
    pub replicas: i64,
}

impl From<KeyWait> for Block {
    fn from(wait: KeyWait) -> Block {
        match wait {
            KeyWait::List(popping) => Block::List(popping),
            KeyWait::SortedSet(popping) => Block::SortedSet(popping),
            KeyWait::Stream(reading) => Block::Stream(reading),
        }
    }
}

impl Block {
    /// The keys that it waits for.
    pub(crate) fn keys(&self) -> &[Vec<u8>] {
        match self {
            Block::List(popping) => &popping.keys,
            Block::SortedSet(popping) => &popping.keys,
            Block::Stream(reading) => &reading.keys,
            Block::Paused(_) | Block::Wait { .. } | Block::SetSlot(..) | Block::Script => &[],
        }
    }

    /// Whether it ends with the end of a pause alone.
    pub(crate) fn is_pause(&self) -> bool {
        matches!(self, Block::Paused(_))
    }
}

impl Clients {
    /// No clients.
    #[must_use]
    pub fn new() -> Clients {
        Clients::default()
    }

    /// How many there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_link.len()
    }

    /// No clients yet, but those that a server of this release has inside. They have the first ids.
    pub(crate) fn of(release: Release, password: &str) -> Clients {
        let own = INTERNAL_CLIENTS.get(release);
        Clients { ids_given: own, acl: AclUsers::new(release, password), ..Clients::default() }
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_link.is_empty()
    }

    /// Gives an id to a new connection that is no client's.
    pub(crate) fn register(&mut self, now: i64) -> Registration {
        Registration::next(&mut self.ids_given, now)
    }

    /// The state of a client, which is new if it has just connected.
    pub(crate) fn enter(&mut self, link: LinkId, now: i64) -> &mut Client {
        let (ids_given, acl) = (&mut self.ids_given, &self.acl);
        self.by_link.entry(link).or_insert_with(|| {
            let registration = Registration::next(ids_given, now);
            let user = acl.is_open().then(|| DEFAULT_USER.to_vec());
            Client { registration, user, last_seen: now, ..Client::default() }
        })
    }

    /// The user that a client is which has said nothing yet, if it may be one.
    pub(crate) fn first_user(&self) -> Option<Vec<u8>> {
        self.acl.is_open().then(|| DEFAULT_USER.to_vec())
    }

    /// The state of a client, if it is still there.
    #[must_use]
    pub fn get(&self, link: LinkId) -> Option<&Client> {
        self.by_link.get(&link)
    }

    /// The state of a client, to be changed.
    pub fn get_mut(&mut self, link: LinkId) -> Option<&mut Client> {
        self.by_link.get_mut(&link)
    }

    /// All clients, in the order of their connections' numbers.
    pub fn iter(&self) -> impl Iterator<Item = (LinkId, &Client)> {
        self.by_link.iter().map(|(link, client)| (*link, client))
    }

    /// Forgets a client.
    pub(crate) fn leave(&mut self, link: LinkId) {
        self.ports.remove(&link);
        self.stop_watching(link);
        self.unwatch(link);
        self.unblock(link);
        if let Some(client) = self.by_link.remove(&link) {
            self.subscriptions.leave(link, &client);
        }
    }

    /// A client hears no more of what others do.
    pub(crate) fn stop_watching(&mut self, link: LinkId) {
        let Some(client) = self.by_link.get_mut(&link) else { return };
        if client.tracking.take().is_some() {
            self.tracked.clients -= 1;
        }
        if std::mem::take(&mut client.monitors) {
            self.monitors.retain(|&other| other != link);
        }
    }

    /// Watches a key for a client.
    pub(crate) fn watch(&mut self, link: LinkId, key: &[u8]) {
        let Some(client) = self.by_link.get_mut(&link) else { return };
        if client.watched.iter().any(|watched| watched == key) {
            return;
        }
        client.watched.push(key.to_vec());
        self.watchers.entry(key.to_vec()).or_default().push(link);
    }

    /// Takes back all that a client watches.
    pub(crate) fn unwatch(&mut self, link: LinkId) {
        let Some(client) = self.by_link.get_mut(&link) else { return };
        client.touched = false;
        for key in std::mem::take(&mut client.watched) {
            pubsub::remove(&mut self.watchers, &key, link);
        }
    }

    /// A key was changed: the transactions of the clients that watch it will fail.
    #[inline]
    pub(crate) fn touch(&mut self, key: &[u8]) {
        if self.tracked.is_used() {
            self.tracked.note(key);
        }
        if !self.blocked.is_empty() || !self.watchers.is_empty() {
            self.touch_awaited(key);
        }
    }

    fn touch_awaited(&mut self, key: &[u8]) {
        if self.blocked.contains_key(key) && !self.ready.iter().any(|ready| ready == key) {
            self.ready.push(key.to_vec());
        }
        let Some(watchers) = self.watchers.get(key) else { return };
        for link in watchers {
            if let Some(client) = self.by_link.get_mut(link) {
                client.touched = true;
            }
        }
    }

    /// Lets a client wait.
    pub(crate) fn block(&mut self, link: LinkId, block: Block) {
        let Some(client) = self.by_link.get_mut(&link) else { return };
        for key in block.keys() {
            let blocked = self.blocked.entry(key.clone()).or_default();
            if !blocked.contains(&link) {
                blocked.push(link);
            }
        }
        client.block = Some(block);
        self.waiting.push(link);
    }

    /// Lets a client wait no more, and says what it waited for.
    pub(crate) fn unblock(&mut self, link: LinkId) -> Option<Block> {
        let block = self.by_link.get_mut(&link)?.block.take()?;
        for key in block.keys() {
            pubsub::remove(&mut self.blocked, key, link);
        }
        Some(block)
    }

    /// The clients that wait for a key, in the order in which they began to.
    pub(crate) fn blocked_on(&self, key: &[u8]) -> Vec<LinkId> {
        self.blocked.get(key).cloned().unwrap_or_default()
    }

    /// Whether any client waits for any key.
    pub(crate) fn wait_for_keys(&self) -> bool {
        !self.blocked.is_empty()
    }

    /// The keys that are watched.
    pub(crate) fn watched_keys(&self) -> Vec<Vec<u8>> {
        self.watchers.keys().cloned().collect()
    }

    /// Holds commands back until a time; a pause is never weakened nor shortened by another (§8.5.3).
    pub(crate) fn pause(&mut self, until: Millis, what: Pause) {
        self.pause = self.pause.max(Some(what));
        self.pause_end = self.pause_end.max(until);
    }

    /// Whether there is nothing to be done for any client until one sends something.
    pub(crate) fn are_quiet(&self) -> bool {
        self.held_back().is_none() && self.waiting.is_empty() && !self.wait_for_keys()
    }

    /// Which commands are held back now, if any.
    pub(crate) fn held_back(&self) -> Option<Pause> {
        self.pause.max(self.hands_over.then_some(Pause::Writes))
    }

    /// Lifts a pause before its time.
    pub(crate) fn end_pause(&mut self) {
        self.pause = None;
        self.pause_end = Millis::NEVER;
    }

    /// Whether a pause is on. One that has expired is lifted by asking (§8.5.4).
    pub(crate) fn is_paused(&mut self, now: Millis) -> bool {
        if self.pause_end < now {
            self.pause = None;
        }
        self.held_back().is_some()
    }
}

impl Client {
    pub(crate) fn standing(&self) -> Standing {
        Standing {
            asking: self.asking,
            readonly: self.readonly,
            listens: self.listens() && !self.speaks_resp3,
            in_transaction: self.transaction.is_some(),
        }
    }

    /// Whether it listens to any channel.
    #[must_use]
    pub fn listens(&self) -> bool {
        self.subscriptions() > 0 || !self.shard_channels.is_empty()
    }

    /// To how many channels and patterns it listens, other than those of a shard.
    #[must_use]
    pub fn subscriptions(&self) -> usize {
        self.channels.len() + self.patterns.len()
    }
}

impl Footprint for Clients {
    fn tally(&self, tally: &mut MemoryTally) {
        self.scripts.tally(tally);
        self.tracked.tally(tally);
        for client in self.by_link.values() {
            tally.object(0);
            tally.all(client.transaction.iter().flat_map(|transaction| &transaction.queue));
            tally.all(&client.pending);
            tally.all(client.name.iter().chain(&client.watched).chain(&client.patterns));
            tally.all(client.channels.iter().chain(&client.shard_channels));
        }
    }
}
