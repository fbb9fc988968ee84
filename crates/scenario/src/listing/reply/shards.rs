//! Parses CLUSTER SHARDS, which lists each shard's slots and the fields of its nodes.

use crate::listing::ListingErrorKind;
use crate::listing::entry::{EntryDetails, EntryError, ListedEntry, ListedFlags, ListedHealth};
use crate::listing::host::{self, ListedHost};
use crate::listing::ids::ListedIds;
use crate::listing::reply::{ReplyCursor, truncated_error};
use crate::listing::values::ListedValue;
use sim_core::{NodeId, SlotSet};

/// The keys that a node's entry can start with.
pub(super) const KEYS: [&str; 5] = ["id", "endpoint", "availability-zone", "health", "hostname"];

/// All field names of a node. In raw output, an empty value is a blank line or is missing entirely.
const NAMES: [&str; 10] = [
    "id",
    "port",
    "tls-port",
    "ip",
    "endpoint",
    "hostname",
    "availability-zone",
    "role",
    "replication-offset",
    "health",
];

pub(super) struct ShardMember<'t> {
    id: NodeId,
    host: Option<ListedHost>,
    port: u16,
    host_name: Option<String>,
    is_master: bool,
    health: &'t str,
    offset: u64,
    zone: Option<String>,
    is_tls: bool,
    first: ListedValue<'t>,
    last: ListedValue<'t>,
}

impl ShardMember<'_> {
    fn is_up(&self) -> bool {
        !self.health.starts_with("fail")
    }

    /// Converts the member to an entry without slots or a master.
    fn into_entry(self) -> ListedEntry {
        let health = if self.is_up() { ListedHealth::Healthy } else { ListedHealth::Failed };
        let span = self.first.at.min(self.last.at)..self.last.span().end;
        ListedEntry {
            host_name: self.host_name,
            flags: ListedFlags { health, is_replica: !self.is_master, ..ListedFlags::default() },
            details: EntryDetails {
                is_loading: self.health == "loading",
                offset: Some(self.offset),
                zone: self.zone,
                is_tls: self.is_tls,
                ..EntryDetails::default()
            },
            ..ListedEntry::new(self.id, self.host, self.port, span)
        }
    }
}

pub(super) fn read(mut reply: ReplyCursor<'_, '_>) -> Result<Vec<ListedEntry>, EntryError> {
    let mut entries = Vec::new();
    while !reply.values.is_empty() {
        entries.extend(read_shard(&mut reply)?);
    }
    Ok(entries)
}

/// Parses one shard, which ends when its first key appears again.
fn read_shard(reply: &mut ReplyCursor<'_, '_>) -> Result<Vec<ListedEntry>, EntryError> {
    // The first key of a shard varies, because some libraries sort the keys.
    let first_key = reply.peek_text(0);
    let mut slots = SlotSet::default();
    let mut members = Vec::new();

    while let Some(key) = reply.next() {
        match key.text {
            "slots" => slots = reply.slots()?,
            "nodes" => members = nodes(reply, key)?,
            // Skip Valkey's shard ID, which comes first if the keys are sorted.
            "id" => _ = reply.next(),
            _ => return Err((ListingErrorKind::NoShard, key.span())),
        }
        if reply.peek_text(0) == first_key {
            break;
        }
    }
    Ok(shard(slots, members))
}

fn is_shard_key(text: &str) -> bool {
    matches!(text, "slots" | "nodes")
}

fn nodes<'t>(
    reply: &mut ReplyCursor<'_, 't>,
    key: ListedValue<'t>,
) -> Result<Vec<ShardMember<'t>>, EntryError> {
    let mut members = Vec::new();
    while reply.peek().is_some_and(|key| !is_shard_key(key.text)) {
        members.extend(node(reply)?);
    }
    if members.is_empty() {
        truncated_error(key.span(), "the nodes of this shard")
    } else {
        Ok(members)
    }
}

/// Parses one node, which ends when a field name repeats. Returns `None` for the shard ID that
/// Valkey appends after the last node.
fn node<'t>(reply: &mut ReplyCursor<'_, 't>) -> Result<Option<ShardMember<'t>>, EntryError> {
    let mut fields: Vec<(&str, ListedValue<'t>)> = Vec::new();
    while let Some(key) = reply.peek() {
        let is_repeated = fields.iter().any(|(name, _)| *name == key.text);
        if is_repeated || is_shard_key(key.text) {
            break;
        }
        reply.next();

        // Raw output omits an empty value, so that the next key follows directly.
        let following = reply.peek_text(0);
        let value = if is_shard_key(following) || NAMES.contains(&following) {
            ListedValue { text: "", ..key }
        } else {
            reply.value_of(key)?
        };
        fields.push((key.text, value));
    }

    if matches!(&fields[..], [("id", _)]) {
        return Ok(None);
    }
    member(&fields, reply.ids).map(Some)
}

/// Builds a shard member from its fields.
pub(super) fn member<'t>(
    fields: &[(&str, ListedValue<'t>)],
    ids: &ListedIds,
) -> Result<ShardMember<'t>, EntryError> {
    let (Some(&(_, first)), Some(&(_, last))) = (fields.first(), fields.last()) else {
        return Err((ListingErrorKind::NoShard, 0..0));
    };
    let field = |name: &str| fields.iter().find(|(key, _)| *key == name).map(|(_, value)| *value);

    // A missing field is reported before an invalid one.
    let Some(id) = field("id") else { return truncated_error(last.span(), "the node ID") };
    let Some(role) = field("role") else { return truncated_error(last.span(), "the node's role") };
    let non_tls_port = field("port").filter(|port| port.text != "0");
    let Some(port) = non_tls_port.or(field("tls-port")) else {
        return truncated_error(last.span(), "the node's port");
    };

    let id = ids.read_at(id.text, id.span())?;
    let port = port.number().ok_or((ListingErrorKind::NoNumber, port.span()))?;
    let is_master = match role.text {
        "master" | "primary" => true,
        "slave" | "replica" => false,
        _ => return Err((ListingErrorKind::NoFlags, role.span())),
    };

    let host = ["ip", "endpoint", "hostname"]
        .into_iter()
        .filter_map(field)
        .find_map(|address| ListedHost::read(address.text).ok().flatten());
    let host_name = field("hostname").map(|name| name.text).filter(|name| !name.is_empty());

    Ok(ShardMember {
        id,
        host,
        port,
        host_name: host_name.map(str::to_owned),
        is_master,
        health: field("health").map_or("online", |health| health.text),
        offset: field("replication-offset").and_then(|offset| offset.number()).unwrap_or(0),
        zone: field("availability-zone").and_then(|zone| host::name(zone.text)),
        is_tls: non_tls_port.is_none(),
        first,
        last,
    })
}

/// Converts a shard to node entries.
///
/// Right after a failover, a shard can list two masters. The healthy master gets the slots. The
/// other master is treated as a replica, because it will become one when it learns of the failover.
pub(super) fn shard(slots: SlotSet, members: Vec<ShardMember<'_>>) -> Vec<ListedEntry> {
    let master = members
        .iter()
        .filter(|member| member.is_master)
        .max_by_key(|member| (member.is_up(), member.offset))
        .map(|master| master.id);

    let mut entries: Vec<_> = members.into_iter().map(ShardMember::into_entry).collect();
    for entry in &mut entries {
        if Some(entry.id) == master {
            entry.slots = slots.clone();
        } else {
            entry.master = master;
        }
    }
    entries
}
