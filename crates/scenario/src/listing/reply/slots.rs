//! Parses CLUSTER SLOTS, which lists the nodes of each slot range, starting with the master.

use indexmap::IndexMap;

use crate::listing::entry::{ListedEntry, ListedFlags, Wrong};
use crate::listing::host::ListedHost;
use crate::listing::lines::TextWord;
use crate::listing::reply::{ReplyRest, cut_off};
use crate::listing::values::ListedValue;
use crate::listing::{Place, Problem};
use crate::listing::{entry, ids};
use sim_store::id::NodeId;
use sim_store::slot::{Slot, SlotSet};

/// Labels that client libraries print before nodes.
pub(super) const LABELS: [&str; 7] =
    ["primary", "master", "server", "replicas", "slaves", "replica", "slave"];

/// Field names that go-redis and node-redis add.
const NAMES: [&str; 9] = ["from", "to", "nodes", "id", "addr", "ip", "host", "port", "metadata"];

pub(super) fn read(reply: ReplyRest<'_, '_>) -> Result<Vec<ListedEntry>, Wrong> {
    if reply.text(0) != "from" {
        return ranges(reply);
    }
    // In Go output, `ip` only appears as a metadata key after a node, where `node` still needs it.
    let has_addr = reply.values.iter().any(|value| value.text == "addr");
    let is_name =
        |value: &&ListedValue<'_>| NAMES.contains(&value.text) && !(has_addr && value.text == "ip");
    let values: Vec<ListedValue<'_>> =
        reply.values.iter().filter(|value| !is_name(value)).copied().collect();
    ranges(ReplyRest { values: &values, ids: reply.ids })
}

fn ranges(mut reply: ReplyRest<'_, '_>) -> Result<Vec<ListedEntry>, Wrong> {
    let mut entries: IndexMap<NodeId, ListedEntry> = IndexMap::new();
    while let (Some(first), Some(last)) = (reply.next(), reply.next()) {
        let slot = |text: &str| text.parse().ok().and_then(Slot::new);
        let place = first.at..last.place().end;
        let (Some(from), Some(to)) = (slot(first.text), slot(last.text)) else {
            return Err((Problem::NoSlots, place));
        };
        if from > to {
            return Err((Problem::NoSlots, place));
        }
        let mut master = None;
        while let Some(mut entry) = node(&mut reply)? {
            entry.master = master;
            let entry = entries.entry(entry.id).or_insert(entry);
            match master {
                None => {
                    entry.slots.insert_run(from, to);
                    entry.master = None;
                    master = Some(entry.id);
                }
                // A master that owns slots cannot also be a replica.
                Some(_) if entry.slots.is_empty() => entry.master = master,
                Some(_) => {}
            }
        }
        if master.is_none() {
            return cut_off(place, "the master of these slots");
        }
    }
    Ok(entries.into_values().collect())
}

/// The ID and address of a node.
struct Identity {
    id: NodeId,
    host: Option<ListedHost>,
    port: u16,
    place: Place,
}

/// Parses a node's address, port, ID and optional metadata. Returns `None` at the start of the next
/// range.
fn node(reply: &mut ReplyRest<'_, '_>) -> Result<Option<ListedEntry>, Wrong> {
    reply.pass(&LABELS);
    let identity = if is_of_go(reply) { of_go(reply)? } else { identity(reply)? };
    let Some(Identity { id, mut host, port, place }) = identity else { return Ok(None) };
    let mut host_name = None;
    // Metadata is a list of non-numeric key-value pairs, such as `hostname cache-1`.
    let is_pair = |reply: &ReplyRest<'_, '_>| {
        let is_text =
            |at: usize| reply.values.get(at).is_some_and(|value| value.number::<u64>().is_none());
        is_text(0) && is_text(1) && !LABELS.contains(&reply.text(0)) && !is_of_go(reply)
    };
    while is_pair(reply) {
        let (name, value) = (reply.text(0), reply.text(1));
        reply.values = &reply.values[2..];
        match name {
            "hostname" if !value.is_empty() => host_name = Some(value.to_owned()),
            "ip" => {
                let ip = ListedHost::read(value).ok().flatten();
                if let Some(ListedHost::Name(name)) = &host {
                    host_name = Some(name.clone());
                }
                host = ip.or(host);
            }
            _ => {}
        }
    }
    Ok(Some(ListedEntry {
        id,
        host,
        port,
        host_name,
        flags: ListedFlags::default(),
        master: None,
        config_epoch: 0,
        slots: SlotSet::default(),
        open: Vec::new(),
        place,
    }))
}

/// Parses `10.0.0.1 6379 ID`.
fn identity(reply: &mut ReplyRest<'_, '_>) -> Result<Option<Identity>, Wrong> {
    let Some(first) = reply.peek() else { return Ok(None) };
    // Raw output prints an unknown endpoint as a blank line, which leaves only the port and the ID.
    let is_port = first.number::<u64>().is_some();
    if is_port && ids::whole(reply.text(1)).is_none() {
        return Ok(None);
    }
    reply.next();
    let (host, port) = match is_port {
        true => (ListedValue { text: "", ..first }, Some(first)),
        false => (first, reply.next()),
    };
    let Some(port) = port else { return cut_off(host.place(), "the node's port") };
    let number = port.number().ok_or((Problem::NoNumber, port.place()))?;
    let known = ListedHost::read(host.text).map_err(|()| (Problem::NoAddress, host.place()))?;
    // redis-py omits IDs, in which case a number starts the next range.
    let next = reply.peek().filter(|value| value.number::<u64>().is_none());
    let next = next.and_then(|value| Some((reply.ids.read(value.text).ok()?, value)));
    let (id, end) = match next {
        Some((id, value)) => {
            reply.next();
            (id, value.place().end)
        }
        None => match reply.ids.made_up(host.text, number) {
            Some(id) => (id, port.place().end),
            None => return cut_off(port.place(), "the node ID"),
        },
    };
    Ok(Some(Identity { id, host: known, port: number, place: host.at..end }))
}

/// Returns true if the next node is in go-redis format: `ID 10.0.0.1:6379`.
fn is_of_go(reply: &ReplyRest<'_, '_>) -> bool {
    ids::whole(reply.text(0)).is_some() && entry::is_endpoint(reply.text(1))
}

fn of_go(reply: &mut ReplyRest<'_, '_>) -> Result<Option<Identity>, Wrong> {
    let (Some(id), Some(address)) = (reply.next(), reply.next()) else { return Ok(None) };
    let (host, port, _) = entry::endpoint(TextWord { text: address.text, at: address.at })?;
    let place = id.at..address.place().end;
    let id = reply.ids.read(id.text).map_err(|problem| (problem, id.place()))?;
    Ok(Some(Identity { id, host, port, place }))
}
