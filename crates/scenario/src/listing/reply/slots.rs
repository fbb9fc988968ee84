//! Parses CLUSTER SLOTS, which lists the nodes of each slot range, starting with the master.

use indexmap::IndexMap;

use crate::listing::entry::{EntryError, ListedEntry};
use crate::listing::host::{self, ListedHost};
use crate::listing::lines::TextWord;
use crate::listing::reply::{ReplyCursor, truncated_error};
use crate::listing::values::ListedValue;
use crate::listing::{ListingErrorKind, entry, ids};
use sim_core::NodeId;

/// Labels that client libraries print before nodes.
pub(super) const LABELS: [&str; 7] =
    ["primary", "master", "server", "replicas", "slaves", "replica", "slave"];

/// Field names that go-redis and node-redis add.
const NAMES: [&str; 9] = ["from", "to", "nodes", "id", "addr", "ip", "host", "port", "metadata"];

pub(super) fn read(reply: ReplyCursor<'_, '_>) -> Result<Vec<ListedEntry>, EntryError> {
    let has_field_names = reply.peek_text(0) == "from";
    if !has_field_names {
        return ranges(reply);
    }

    // Remove the field names. In Go output, `ip` is a metadata key instead, so it has to stay.
    let is_go = reply.values.iter().any(|value| value.text == "addr");
    let mut values = reply.values.to_vec();
    values.retain(|value| !NAMES.contains(&value.text) || (is_go && value.text == "ip"));
    ranges(ReplyCursor { values: &values, ids: reply.ids })
}

/// Parses slot ranges, each followed by its master and replicas. Returns one entry per node.
fn ranges(mut reply: ReplyCursor<'_, '_>) -> Result<Vec<ListedEntry>, EntryError> {
    let mut entries: IndexMap<NodeId, ListedEntry> = IndexMap::new();
    while let (Some(first), Some(last)) = (reply.next(), reply.next()) {
        let span = first.at..last.span().end;
        let Some((first_slot, last_slot)) = entry::slot_range(first.text, last.text) else {
            return Err((ListingErrorKind::NoSlots, span));
        };

        let Some(owner) = node(&mut reply)? else {
            return truncated_error(span, "the master of these slots");
        };
        let owner_id = owner.id;
        let owner = entries.entry(owner_id).or_insert(owner);
        owner.slots.insert_run(first_slot, last_slot);
        // An earlier range may have listed this node as a replica.
        owner.master = None;

        while let Some(replica) = node(&mut reply)? {
            let replica = entries.entry(replica.id).or_insert(replica);
            // A master that owns slots cannot also be a replica.
            if replica.slots.is_empty() {
                replica.master = Some(owner_id);
            }
        }
    }
    Ok(entries.into_values().collect())
}

/// Parses a node's address, port, ID and optional metadata. Returns `None` at the start of the next
/// range.
fn node(reply: &mut ReplyCursor<'_, '_>) -> Result<Option<ListedEntry>, EntryError> {
    reply.skip(&LABELS);
    let entry = if is_go_node(reply) { go_identity(reply)? } else { identity(reply)? };
    let Some(mut entry) = entry else { return Ok(None) };

    while let Some((key, value)) = next_metadata(reply) {
        match key {
            "hostname" if !value.is_empty() => entry.host_name = Some(value.to_owned()),
            "availability-zone" => entry.details.zone = host::name(value),
            "ip" => {
                // Keep the hostname before the IP address replaces it.
                if let Some(ListedHost::Name(name)) = &entry.host {
                    entry.host_name = Some(name.clone());
                }
                if let Ok(Some(ip)) = ListedHost::read(value) {
                    entry.host = Some(ip);
                }
            }
            _ => {}
        }
    }
    Ok(Some(entry))
}

/// Takes a non-numeric key-value pair, such as `hostname cache-1`.
fn next_metadata<'t>(reply: &mut ReplyCursor<'_, 't>) -> Option<(&'t str, &'t str)> {
    let [key, value, remaining @ ..] = reply.values else { return None };
    if key.is_number() || value.is_number() || LABELS.contains(&key.text) || is_go_node(reply) {
        return None;
    }
    reply.values = remaining;
    Some((key.text, value.text))
}

/// Parses `10.0.0.1 6379 ID`. Returns `None` at the start of the next range.
fn identity(reply: &mut ReplyCursor<'_, '_>) -> Result<Option<ListedEntry>, EntryError> {
    let Some(first_value) = reply.peek() else { return Ok(None) };
    let endpoint = if !first_value.is_number() {
        reply.next();
        first_value
    } else if ids::parse_full(reply.peek_text(1)).is_some() {
        // Raw output prints an unknown endpoint as a blank line, which leaves the port and the ID.
        ListedValue { text: "", ..first_value }
    } else {
        return Ok(None);
    };

    let Some(port_value) = reply.next() else {
        return truncated_error(endpoint.span(), "the node's port");
    };
    let port = port_value.number().ok_or((ListingErrorKind::NoNumber, port_value.span()))?;
    let host = ListedHost::read(endpoint.text)
        .map_err(|()| (ListingErrorKind::NoAddress, endpoint.span()))?;

    // A number at this position is the start of the next range, not an ID.
    if let Some(value) = reply.peek()
        && !value.is_number()
        && let Ok(id) = reply.ids.read(value.text)
    {
        reply.next();
        return Ok(Some(ListedEntry::new(id, host, port, endpoint.at..value.span().end)));
    }

    // redis-py omits node IDs.
    let Some(id) = reply.ids.synthesise(endpoint.text, port) else {
        return truncated_error(port_value.span(), "the node ID");
    };
    Ok(Some(ListedEntry::new(id, host, port, endpoint.at..port_value.span().end)))
}

/// Returns true if the next node is in go-redis format: `ID 10.0.0.1:6379`.
fn is_go_node(reply: &ReplyCursor<'_, '_>) -> bool {
    ids::parse_full(reply.peek_text(0)).is_some() && entry::is_endpoint(reply.peek_text(1))
}

fn go_identity(reply: &mut ReplyCursor<'_, '_>) -> Result<Option<ListedEntry>, EntryError> {
    let (Some(id), Some(address)) = (reply.next(), reply.next()) else { return Ok(None) };
    let (host, port, _) = entry::endpoint(TextWord { text: address.text, at: address.at })?;
    let span = id.at..address.span().end;
    let id = reply.ids.read_at(id.text, id.span())?;
    Ok(Some(ListedEntry::new(id, host, port, span)))
}
