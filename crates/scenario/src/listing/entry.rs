//! Parses a single node entry of CLUSTER NODES.

use crate::listing::host::{self, ListedHost};
use crate::listing::ids::ListedIds;
use crate::listing::lines::TextWord;
use crate::listing::{ListingErrorKind, TextRange};
use sim_core::{NodeId, Slot, SlotSet};

/// A node as it appears in one listing.
#[derive(Debug, Clone)]
pub struct ListedEntry {
    pub id: NodeId,
    pub host: Option<ListedHost>,
    pub port: u16,
    pub(crate) host_name: Option<String>,
    pub flags: ListedFlags,
    pub master: Option<NodeId>,
    pub config_epoch: u64,
    pub slots: SlotSet,
    pub open_slots: Vec<ListedOpenSlot>,
    pub(crate) span: TextRange,
    pub details: EntryDetails,
}

/// The parts of an entry that only some formats have.
#[derive(Debug, Clone, Default)]
pub struct EntryDetails {
    /// The state of the bus link from the queried node.
    pub is_connected: Option<bool>,
    /// Whether CLUSTER SHARDS shows `health: loading`.
    pub(crate) is_loading: bool,
    /// The replication offset in CLUSTER SHARDS.
    pub offset: Option<u64>,
    /// The number of replicas that `--cluster check` states for a master.
    pub(crate) replicas: usize,
    pub(crate) zone: Option<String>,
    pub(crate) pod: Option<String>,
    pub(crate) worker: Option<String>,
    pub(crate) bus_port: Option<u16>,
    /// Whether the node only has a TLS port.
    pub(crate) is_tls: bool,
    /// The Unix time of the last pong from the node in milliseconds, or 0.
    pub pong_received: u64,
    /// Whether the ID was generated or padded, because the input lacks the full one.
    pub is_id_assumed: bool,
}

/// The flags column of CLUSTER NODES.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ListedFlags {
    pub myself: bool,
    pub health: ListedHealth,
    /// Whether the node has the `slave` flag, which it keeps if its master is forgotten.
    pub(crate) is_replica: bool,
    pub handshake: bool,
    pub noaddr: bool,
    pub(crate) nofailover: bool,
}

/// A node's failure state in a listing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ListedHealth {
    /// Neither `fail?` nor `fail`.
    #[default]
    Healthy,
    /// `fail?` (PFAIL): the queried node cannot reach this node.
    Suspected,
    /// `fail`: a majority of masters could not reach this node.
    Failed,
}

/// A slot in the migrating or importing state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListedOpenSlot {
    pub slot: Slot,
    /// The other node in the migration, if the text names it.
    pub peer: Option<NodeId>,
    pub is_importing: bool,
}

impl ListedEntry {
    /// Creates the entry of a healthy master without slots.
    pub(super) fn new(id: NodeId, host: Option<ListedHost>, port: u16, span: TextRange) -> Self {
        ListedEntry {
            id,
            host,
            port,
            host_name: None,
            flags: ListedFlags::default(),
            master: None,
            config_epoch: 0,
            slots: SlotSet::default(),
            open_slots: Vec::new(),
            span,
            details: EntryDetails::default(),
        }
    }
}

impl ListedFlags {
    /// Returns true if the node is flagged `fail` or `fail?`.
    pub fn is_failing(self) -> bool {
        self.health != ListedHealth::Healthy
    }

    /// Returns true if the node is flagged `handshake` or `noaddr`.
    pub fn is_transient(self) -> bool {
        self.handshake || self.noaddr
    }
}

/// A parse error and its location.
pub(super) type EntryError = (ListingErrorKind, TextRange);

/// A cursor over the words of an entry.
struct Columns<'w, 't> {
    remaining: &'w [TextWord<'t>],
    /// The offset at which the entry ends.
    end: usize,
}

impl<'t> Columns<'_, 't> {
    /// Takes the next column, or reports that the entry ends before `expected`.
    fn take(&mut self, expected: &'static str) -> Result<TextWord<'t>, EntryError> {
        let Some((word, remaining)) = self.remaining.split_first() else {
            return Err((ListingErrorKind::Truncated(expected), self.end..self.end));
        };
        self.remaining = remaining;
        Ok(*word)
    }

    /// Takes the link state, and returns true if it is `connected`.
    fn take_link_state(&mut self) -> Result<bool, EntryError> {
        const EXPECTED: &str = "`connected` or `disconnected`";
        let word = self.take(EXPECTED)?;
        if is_link_state(word.text) {
            return Ok(word.text == "connected");
        }

        let is_prefix = "disconnected".starts_with(word.text) || "connected".starts_with(word.text);
        if is_prefix && self.remaining.is_empty() {
            return Err((ListingErrorKind::Truncated(EXPECTED), word.span()));
        }
        Err((ListingErrorKind::NoLinkState, word.span()))
    }
}

/// Punctuation that may follow the last word of a quoted entry.
const TRAILING_PUNCTUATION: [char; 9] = ['*', '"', '\'', '`', ',', ';', '\\', '|', ')'];

/// Returns true if `word` looks like `10.0.0.1:6379@16379,db1`.
pub(crate) fn is_endpoint(word: &str) -> bool {
    let address = word.split([',', '@']).next().unwrap_or_default();
    let port = address.rsplit_once(':').map_or("", |(_, port)| port);
    !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit())
}

pub(super) fn is_link_state(word: &str) -> bool {
    matches!(word, "connected" | "disconnected")
}

pub(super) fn is_flags(word: &str) -> bool {
    flags(word).is_some()
}

/// Parses a comma-separated list of flags, such as `myself,master`.
pub(super) fn flags(word: &str) -> Option<ListedFlags> {
    let mut flags = ListedFlags::default();
    for flag in word.split(',') {
        match flag {
            "myself" => flags.myself = true,
            "fail" => flags.health = ListedHealth::Failed,
            "fail?" => flags.health = ListedHealth::Suspected,
            "handshake" => flags.handshake = true,
            "noaddr" => flags.noaddr = true,
            "nofailover" => flags.nofailover = true,
            "slave" | "replica" => flags.is_replica = true,
            "master" | "primary" | "noflags" => {}
            _ => return None,
        }
    }
    Some(flags)
}

/// Parses the words of one node entry.
pub(super) fn read(words: &[TextWord<'_>], ids: &ListedIds) -> Result<ListedEntry, EntryError> {
    let words = strip_trailing_markup(words);
    let end = words.last().map_or(0, |word| word.span().end);
    let mut columns = Columns { remaining: &words, end };

    let id_word = columns.take("the node ID")?;
    let id = ids.read_at(id_word.text, id_word.span())?;
    let address = columns.take("the node's address")?;
    let (host, port, host_name) = endpoint(address)?;

    let flags_word = columns.take("the node's flags")?;
    let flags = flags(flags_word.text).ok_or((ListingErrorKind::NoFlags, flags_word.span()))?;
    let master_word = columns.take("the master's ID, or `-`")?;
    let master = match master_word.text {
        "-" => None,
        text => Some(ids.read_at(text, master_word.span())?),
    };

    let _ping_sent = number(columns.take("the ping-sent time")?)?;
    let pong_received = number(columns.take("the pong-received time")?)?;
    let config_epoch = number(columns.take("the config epoch")?)?;
    let is_connected = columns.take_link_state()?;

    let mut slots = SlotSet::default();
    let mut open_slots = Vec::new();
    // If a whole nodes.conf was pasted as one line, its `vars` line follows the last entry.
    for word in columns.remaining.iter().take_while(|word| word.text != "vars") {
        match word.text.strip_prefix('[') {
            Some(text) => open_slots.extend(open_slot(text, ids)),
            None => read_slots(*word, &mut slots)?,
        }
    }

    Ok(ListedEntry {
        id,
        host,
        port,
        host_name,
        flags,
        master,
        config_epoch,
        slots,
        open_slots,
        span: id_word.at..end,
        details: EntryDetails { pong_received, ..details(address.text, is_connected) },
    })
}

/// Extracts the bus port and the auxiliary fields from an endpoint. `pod` and `worker` only occur in
/// listings that `sim` wrote.
fn details(endpoint: &str, is_connected: bool) -> EntryDetails {
    let address = endpoint.split(',').next().unwrap_or_default();
    let (address, bus_port) = address.split_once('@').unwrap_or((address, ""));
    let name = |field| aux_field(endpoint, field).and_then(host::name);
    EntryDetails {
        is_connected: Some(is_connected),
        zone: name("availability-zone"),
        pod: name("pod"),
        worker: name("worker"),
        bus_port: bus_port.parse().ok(),
        is_tls: address.ends_with(":0") && tls_port(endpoint).is_some(),
        ..EntryDetails::default()
    }
}

/// Returns the value of a `name=value` field in an endpoint.
fn aux_field<'t>(endpoint: &'t str, name: &str) -> Option<&'t str> {
    endpoint.split(',').find_map(|field| field.strip_prefix(name)?.strip_prefix('='))
}

fn tls_port(endpoint: &str) -> Option<u16> {
    aux_field(endpoint, "tls-port")?.parse().ok().filter(|port| *port != 0)
}

/// Jira markup that closes a quoted block.
const MARKUP: [&str; 2] = ["{noformat}", "{code}"];

/// Strips trailing quotes, punctuation and markup from an entry.
fn strip_trailing_markup<'t>(words: &[TextWord<'t>]) -> Vec<TextWord<'t>> {
    let mut words = words.to_vec();
    if let Some(last) = words.last_mut() {
        let plain = MARKUP.iter().find_map(|markup| last.text.strip_suffix(markup));
        last.text = plain.unwrap_or(last.text);
    }
    while let Some(last) = words.last_mut() {
        last.text = last.text.trim_end_matches(TRAILING_PUNCTUATION);
        if !last.text.is_empty() {
            break;
        }
        words.pop();
    }
    words
}

/// Parses `ip:port@busport,hostname,name=value…`. Older versions omit everything after the port.
pub(super) fn endpoint(
    word: TextWord<'_>,
) -> Result<(Option<ListedHost>, u16, Option<String>), EntryError> {
    let no_address = || (ListingErrorKind::NoAddress, word.span());
    let mut parts = word.text.split(',');
    let address = parts.next().unwrap_or_default().split('@').next().unwrap_or_default();
    let (host, port) = address.rsplit_once(':').ok_or_else(no_address)?;
    let port = match port.parse().map_err(|_| no_address())? {
        0 => tls_port(word.text).unwrap_or(0),
        port => port,
    };
    let host = ListedHost::read(host).map_err(|()| no_address())?;
    let host_name = parts.next().filter(|name| !name.is_empty() && !name.contains('='));
    Ok((host, port, host_name.map(str::to_owned)))
}

/// Parses `93->-ID]` (migrating) or `93-<-ID]` (importing).
fn open_slot(text: &str, ids: &ListedIds) -> Option<ListedOpenSlot> {
    let is_importing = text.contains("-<-");
    let (slot, other) = text.split_once(if is_importing { "-<-" } else { "->-" })?;
    let slot = Slot::new(slot.parse().ok()?)?;
    Some(ListedOpenSlot { slot, peer: ids.read(other).ok(), is_importing })
}

fn number(word: TextWord<'_>) -> Result<u64, EntryError> {
    word.text.parse().map_err(|_| (ListingErrorKind::NoNumber, word.span()))
}

/// Parses `5461` or `0-5460`. Also accepts an en dash, which word processors substitute for `-`.
fn read_slots(word: TextWord<'_>, slots: &mut SlotSet) -> Result<(), EntryError> {
    let (first, last) = word.text.split_once(['-', '\u{2013}']).unwrap_or((word.text, word.text));
    let (first, last) = slot_range(first, last).ok_or((ListingErrorKind::NoSlots, word.span()))?;
    slots.insert_run(first, last);
    Ok(())
}

/// Parses the inclusive bounds of a slot range. Returns `None` if they are invalid or reversed.
pub(super) fn slot_range(first: &str, last: &str) -> Option<(Slot, Slot)> {
    let first = Slot::new(first.parse().ok()?)?;
    let last = Slot::new(last.parse().ok()?)?;
    (first <= last).then_some((first, last))
}
