//! Parses redis-py's form of CLUSTER NODES: a dictionary that maps each address to the node's
//! fields.

use crate::listing::ListingErrorKind;
use crate::listing::entry::{
    self, EntryDetails, EntryError, ListedEntry, ListedFlags, ListedOpenSlot,
};
use crate::listing::ids::ListedIds;
use crate::listing::lines::TextWord;
use crate::listing::reply::{ReplyCursor, truncated_error};
use crate::listing::values::ListedValue;
use sim_core::{NodeId, Slot, SlotSet};

/// The keys that a node's dictionary can start with.
pub(super) const KEYS: [&str; 2] = ["node_id", "connected"];

pub(super) fn read(mut reply: ReplyCursor<'_, '_>) -> Result<Vec<ListedEntry>, EntryError> {
    let mut entries = Vec::new();
    while !reply.values.is_empty() {
        entries.push(node(&mut reply)?);
    }
    Ok(entries)
}

/// The fields of a node that have a single value.
#[derive(Default)]
struct ScalarFields<'t> {
    id: Option<NodeId>,
    flags: Option<ListedFlags>,
    master: Option<NodeId>,
    config_epoch: u64,
    host_name: Option<&'t str>,
    is_connected: Option<bool>,
}

impl<'t> ScalarFields<'t> {
    /// Parses and stores a field. Unknown keys are ignored.
    fn set(
        &mut self,
        key: &str,
        value: ListedValue<'t>,
        ids: &ListedIds,
    ) -> Result<(), EntryError> {
        let text = value.text;
        let span = value.span();
        match key {
            "node_id" => self.id = Some(ids.read_at(text, span)?),
            "master_id" if text != "-" => self.master = Some(ids.read_at(text, span)?),
            "flags" => {
                self.flags = Some(entry::flags(text).ok_or((ListingErrorKind::NoFlags, span))?)
            }
            "epoch" => {
                self.config_epoch = value.number().ok_or((ListingErrorKind::NoNumber, span))?
            }
            "connected" => self.is_connected = Some(text.eq_ignore_ascii_case("true")),
            "hostname" => self.host_name = Some(text).filter(|name| !name.is_empty()),
            _ => {}
        }
        Ok(())
    }
}

/// Parses an address and the dictionary that it maps to.
fn node(reply: &mut ReplyCursor<'_, '_>) -> Result<ListedEntry, EntryError> {
    let Some(address) = reply.next() else { return Err((ListingErrorKind::NoAddress, 0..0)) };
    let (host, port, _) = entry::endpoint(TextWord { text: address.text, at: address.at })?;

    let mut fields = ScalarFields::default();
    let mut slots = SlotSet::default();
    let mut open_slots = Vec::new();
    let mut span = address.span();
    // A key with a colon is the address of the next node.
    while let Some(key) = reply.next_if(|key| !key.text.contains(':')) {
        match key.text {
            "slots" => slots = reply.slots()?,
            "migrations" => open_slots = migrations(reply),
            name => {
                let value = reply.value_of(key)?;
                fields.set(name, value, reply.ids)?;
                span.end = value.span().end;
            }
        }
    }

    let Some(id) = fields.id else { return truncated_error(span, "the node ID") };
    let Some(flags) = fields.flags else { return truncated_error(span, "the node's flags") };
    Ok(ListedEntry {
        id,
        host,
        port,
        host_name: fields.host_name.map(str::to_owned),
        flags,
        master: fields.master,
        config_epoch: fields.config_epoch,
        slots,
        open_slots,
        span,
        details: EntryDetails { is_connected: fields.is_connected, ..EntryDetails::default() },
    })
}

/// Parses `[{'slot': '93', 'node_id': 'ID', 'state': 'migrating'}]`.
fn migrations(reply: &mut ReplyCursor<'_, '_>) -> Vec<ListedOpenSlot> {
    const KEYS_AND_VALUES: usize = 6;
    let mut open = Vec::new();
    while let Some((pairs, remaining)) = reply.values.split_at_checked(KEYS_AND_VALUES)
        && pairs[0].follows_open_bracket
    {
        if let Some(slot) = lookup(pairs, "slot").parse().ok().and_then(Slot::new) {
            let peer = reply.ids.read(lookup(pairs, "node_id")).ok();
            let is_importing = lookup(pairs, "state") == "importing";
            open.push(ListedOpenSlot { slot, peer, is_importing });
        }
        reply.values = remaining;
    }
    open
}

/// Returns the value of `key` among alternating keys and values, or an empty string.
fn lookup<'t>(pairs: &[ListedValue<'t>], key: &str) -> &'t str {
    pairs.chunks(2).find(|pair| pair[0].text == key).map_or("", |pair| pair[1].text)
}
