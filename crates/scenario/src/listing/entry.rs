//! What a listing says of one node.

use crate::listing::host::ListedHost;
use crate::listing::ids::ListedIds;
use crate::listing::lines::TextWord;
use crate::listing::{Place, Problem};
use sim_store::id::NodeId;
use sim_store::slot::{Slot, SlotSet};

/// A node as one node lists it.
#[derive(Debug, Clone)]
pub struct ListedEntry {
    pub id: NodeId,
    pub(crate) host: Option<ListedHost>,
    pub(crate) port: u16,
    pub(crate) host_name: Option<String>,
    pub flags: ListedFlags,
    pub(crate) master: Option<NodeId>,
    pub(crate) config_epoch: u64,
    pub slots: SlotSet,
    pub open: Vec<ListedOpenSlot>,
    pub(crate) place: Place,
}

/// The words in the third column.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ListedFlags {
    /// The node speaks of itself.
    pub myself: bool,
    pub health: ListedHealth,
    pub(crate) handshake: bool,
    pub(crate) noaddr: bool,
    pub(crate) never_takes_over: bool,
}

/// Whether a node answers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ListedHealth {
    /// Neither `fail?` nor `fail`.
    #[default]
    Reached,
    /// `fail?`: the node that was asked does not reach it.
    Suspected,
    /// `fail`: most masters did not reach it.
    Failed,
}

/// A slot that is set as migrating or importing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListedOpenSlot {
    pub slot: Slot,
    /// The node at the other end, if the text tells.
    pub other: Option<NodeId>,
    pub is_importing: bool,
}

impl ListedFlags {
    /// `fail` or `fail?`
    pub fn failing(self) -> bool {
        self.health != ListedHealth::Reached
    }

    /// Whether the node is only being met, or was there once.
    pub fn passing(self) -> bool {
        self.handshake || self.noaddr
    }
}

/// What is wrong with an entry, and where.
pub(super) type Wrong = (Problem, Place);

/// The columns before the slots, for messages about one that is missing.
const COLUMNS: [&str; 8] = [
    "the node's id",
    "its address",
    "its flags",
    "its master, or `-`",
    "the time of a ping",
    "the time of a pong",
    "its config epoch",
    "`connected` or `disconnected`",
];

/// What can stand behind the last word of an entry that was quoted.
const WRAPPING: [char; 8] = ['"', '\'', '`', ',', ';', '\\', '|', ')'];

/// Whether a word looks like `10.0.0.1:6379@16379,db1`.
pub(super) fn is_endpoint(word: &str) -> bool {
    let address = word.split([',', '@']).next().unwrap_or_default();
    let port = address.rsplit_once(':').map_or("", |(_, port)| port);
    !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether a word is a list of flags.
pub(super) fn is_flags(word: &str) -> bool {
    flags(word).is_some()
}

/// Reads `myself,master`.
pub(super) fn flags(word: &str) -> Option<ListedFlags> {
    let mut flags = ListedFlags::default();
    for flag in word.split(',') {
        match flag {
            "myself" => flags.myself = true,
            "fail" => flags.health = ListedHealth::Failed,
            "fail?" => flags.health = ListedHealth::Suspected,
            "handshake" => flags.handshake = true,
            "noaddr" => flags.noaddr = true,
            "nofailover" => flags.never_takes_over = true,
            "master" | "slave" | "replica" | "primary" | "noflags" => {}
            _ => return None,
        }
    }
    Some(flags)
}

/// Reads the words of one entry.
pub(super) fn read(words: &[TextWord<'_>], ids: &ListedIds) -> Result<ListedEntry, Wrong> {
    let words = unwrapped(words);
    let end = words.last().map_or(0, |word| word.place().end);
    let column = |number: usize| {
        let missing = || (Problem::CutOff(COLUMNS[number]), end..end);
        words.get(number).copied().ok_or_else(missing)
    };
    let place = column(0)?.place().start..end;
    let name = column(0)?;
    let id = ids.read(name.text).map_err(|problem| (problem, name.place()))?;
    let (host, port, host_name) = endpoint(column(1)?)?;
    let word = column(2)?;
    let flags = flags(word.text).ok_or((Problem::NoFlags, word.place()))?;
    let word = column(3)?;
    let master = match word.text {
        "-" => None,
        text => Some(ids.read(text).map_err(|problem| (problem, word.place()))?),
    };
    number(column(4)?)?;
    number(column(5)?)?;
    let config_epoch = number(column(6)?)?;
    let link = column(7)?;
    if !matches!(link.text, "connected" | "disconnected") {
        let is_begun = "disconnected".starts_with(link.text) || "connected".starts_with(link.text);
        let problem = if is_begun { Problem::CutOff(COLUMNS[7]) } else { Problem::NoLinkState };
        return Err((problem, link.place()));
    }
    let (mut slots, mut open) = (SlotSet::default(), Vec::new());
    // Where a whole nodes.conf stands in one line, its last words follow.
    let is_of_node = |word: &&TextWord<'_>| word.text != "vars";
    for word in words[COLUMNS.len()..].iter().take_while(is_of_node) {
        match word.text.strip_prefix('[') {
            Some(text) => open.extend(open_slot(text, ids)),
            None => read_slots(*word, &mut slots)?,
        }
    }
    Ok(ListedEntry { id, host, port, host_name, flags, master, config_epoch, slots, open, place })
}

/// How Jira ends a quotation.
const MARKUP: [&str; 2] = ["{noformat}", "{code}"];

/// The words without quotes and the like behind them.
fn unwrapped<'t>(words: &[TextWord<'t>]) -> Vec<TextWord<'t>> {
    let mut words = words.to_vec();
    if let Some(last) = words.last_mut() {
        let plain = MARKUP.iter().find_map(|markup| last.text.strip_suffix(markup));
        last.text = plain.unwrap_or(last.text);
    }
    while let Some(last) = words.last_mut() {
        last.text = last.text.trim_end_matches(WRAPPING);
        if !last.text.is_empty() {
            break;
        }
        words.pop();
    }
    words
}

/// `ip:port@busport,hostname,name=value…`: what stands behind the port came with later versions.
pub(super) fn endpoint(
    word: TextWord<'_>,
) -> Result<(Option<ListedHost>, u16, Option<String>), Wrong> {
    let no_address = || (Problem::NoAddress, word.place());
    let mut parts = word.text.split(',');
    let address = parts.next().unwrap_or_default().split('@').next().unwrap_or_default();
    let (host, port) = address.rsplit_once(':').ok_or_else(no_address)?;
    let port = port.parse().map_err(|_| no_address())?;
    let host = ListedHost::read(host).map_err(|()| no_address())?;
    let host_name = parts.next().filter(|name| !name.is_empty() && !name.contains('='));
    Ok((host, port, host_name.map(str::to_owned)))
}

/// `93->-ID]` or `93-<-ID]`
fn open_slot(text: &str, ids: &ListedIds) -> Option<ListedOpenSlot> {
    let is_importing = text.contains("-<-");
    let (slot, other) = text.split_once(if is_importing { "-<-" } else { "->-" })?;
    let slot = Slot::new(slot.parse().ok()?)?;
    Some(ListedOpenSlot { slot, other: ids.read(other).ok(), is_importing })
}

fn number(word: TextWord<'_>) -> Result<u64, Wrong> {
    word.text.parse().map_err(|_| (Problem::NoNumber, word.place()))
}

/// `5461` or `0-5460`, also with the dash of a word processor.
fn read_slots(word: TextWord<'_>, slots: &mut SlotSet) -> Result<(), Wrong> {
    let slot = |text: &str| text.parse().ok().and_then(Slot::new);
    let (first, last) = word.text.split_once(['-', '\u{2013}']).unwrap_or((word.text, word.text));
    match (slot(first), slot(last)) {
        (Some(first), Some(last)) if first <= last => {
            slots.insert_run(first, last);
            Ok(())
        }
        _ => Err((Problem::NoSlots, word.place())),
    }
}
