//! Read-only CLUSTER subcommands: INFO, SLOTS, LINKS, MYID, REPLICAS and COUNT-FAILURE-REPORTS.

use crate::Node;
use crate::clients::command::cluster::{find_or_error, shards};
use crate::clients::command::{CommandCall, CommandError};
use crate::clients::endpoint::EndpointKind;
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use sim_core::resp3::Reply;
use sim_core::{SharedSort, Since};
use sim_store::commands::CommandResult;

const HIDES_EMPTY_REPLICAS: Since = Since::redis(7, 0);
const SLOTS_HAVE_METADATA: Since = Since::redis(7, 0);
const SORTS_REPLICAS: Since = Since::valkey(8, 0);
const COUNTS_EMPTY_QUEUE: Since = Since::redis(7, 2);

impl Node {
    #[must_use]
    pub fn cluster_info_text(&self) -> String {
        // The bus has no access to migration tasks, so patch in the count here.
        let tasks = format!("active_tasks:{}", self.slot_migration.active_tasks());
        self.bus.info_text().replace("active_tasks:0", &tasks)
    }
}

pub(super) fn id(call: &CommandCall<'_, '_>, node: PeerIx) -> String {
    call.node.bus.id_of(call.ctx.ids, node).to_string()
}

/// Implements `CLUSTER SLOTS` (§10.3).
pub(super) fn slots(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let described = call.node.bus.slots.ranges().map(|(first, last, owner)| {
        let replicas = listed_replicas(call, owner).into_iter();
        let usable = replicas.filter(|&replica| is_usable(call, replica));
        let nodes = std::iter::once(owner).chain(usable).map(|node| address(call, node));
        let bounds = [first, last].map(|slot| Reply::Int(slot.number().into()));
        Reply::Array(bounds.into_iter().chain(nodes).collect())
    });
    Ok(Reply::Array(described.collect()))
}

/// Returns a master's replicas in the order that replies use. Valkey sorts them by ID, so that all
/// nodes give the same reply.
fn listed_replicas(call: &CommandCall<'_, '_>, master: PeerIx) -> Vec<PeerIx> {
    let mut replicas = call.node.bus.table.replicas(master).to_vec();
    if SORTS_REPLICAS.is_in(call.release()) {
        replicas.shared_sort_by_key(|&replica| call.node.bus.id_of(call.ctx.ids, replica));
    }
    replicas
}

/// Returns true if CLUSTER SLOTS should list a replica. Failed replicas are hidden, and since Redis
/// 7.0 so are replicas with no data.
fn is_usable(call: &CommandCall<'_, '_>, replica: PeerIx) -> bool {
    let has_failed = call.node.bus.table.flags(replica).any(Flags::FAIL);
    !has_failed
        && (!HIDES_EMPTY_REPLICAS.is_in(call.release()) || shards::offset(call, replica) != 0)
}

/// Describes a node for CLUSTER SLOTS: its preferred endpoint, port, ID and metadata.
fn address(call: &CommandCall<'_, '_>, node: PeerIx) -> Reply {
    let endpoint = call.ctx.ids.endpoint(call.node.bus.table.endpoint(node));
    let preferred = EndpointKind::preferred(&call.node.config);
    let name = match preferred {
        EndpointKind::Unknown => Reply::Nil,
        kind => Reply::Bulk(kind.name(call.node, call.ctx, node).into_bytes()),
    };
    let (port, id) = (Reply::Int(endpoint.port.into()), Reply::Bulk(id(call, node).into_bytes()));
    if SLOTS_HAVE_METADATA.is_in(call.release()) {
        return Reply::Array(vec![name, port, id, metadata(call, node, preferred)]);
    }
    Reply::Array(vec![name, port, id])
}

/// Returns a node's endpoints other than the preferred one, and its availability zone.
fn metadata(call: &CommandCall<'_, '_>, node: PeerIx, preferred: EndpointKind) -> Reply {
    let mut fields = Vec::new();
    if preferred != EndpointKind::Ip {
        fields.push(("ip", Reply::bulk(EndpointKind::Ip.name(call.node, call.ctx, node))));
    }
    if let Some(name) = call.node.bus.host_name(node)
        && preferred != EndpointKind::HostName
    {
        fields.push(("hostname", Reply::bulk(name)));
    }
    if let Some(zone) = call.node.bus.availability_zone(node) {
        fields.push(("availability-zone", Reply::bulk(zone)));
    }
    Reply::map(fields)
}

/// Implements CLUSTER LINKS (Redis 7.0). An inbound link has no creation time of its own, so it
/// reports that of the last outbound link.
pub(super) fn links(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let bus = &call.node.bus;
    let mut links = Vec::new();
    for &node in bus.table.order() {
        if bus.table.link(node).is_some() {
            links.push(describe_link(call, node, "to"));
        }
        if bus.has_inbound_link(node) {
            links.push(describe_link(call, node, "from"));
        }
    }
    Ok(Reply::Array(links))
}

fn describe_link(call: &CommandCall<'_, '_>, node: PeerIx, direction: &str) -> Reply {
    /// The size of an empty send queue in bytes, as reported by Redis 7.2 and later.
    const EMPTY_QUEUE_BYTES: i64 = 48;

    let queue_bytes = if COUNTS_EMPTY_QUEUE.is_in(call.release()) { EMPTY_QUEUE_BYTES } else { 0 };
    // In a pre-formed cluster, use the process start time as the link creation time.
    let created = call.node.bus.table.link_ctime(node).max(call.node.process.started);
    Reply::map([
        ("direction", Reply::bulk(direction)),
        ("node", Reply::bulk(id(call, node))),
        ("create-time", Reply::Int(created.0)),
        ("events", Reply::bulk("r")),
        ("send-buffer-allocated", Reply::Int(queue_bytes)),
        ("send-buffer-used", Reply::Int(queue_bytes)),
    ])
}

/// Implements `CLUSTER REPLICAS id` (§9.19).
pub(super) fn replicas(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let master = find_or_error(call, 2)?;
    let bus = &call.node.bus;
    if bus.table.flags(master).is_replica() {
        return Err(CommandError::from_static("ERR The specified node is not a master"));
    }
    let replicas = listed_replicas(call, master).into_iter();
    let lines = replicas.map(|replica| Reply::bulk(bus.node_line(call.ctx.ids, replica)));
    Ok(Reply::Array(lines.collect()))
}

/// Implements `CLUSTER COUNT-FAILURE-REPORTS id` (§9.20).
pub(super) fn failure_reports(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let node = find_or_error(call, 2)?;
    let count = call.node.with_bus(call.ctx, |bus, ctx| bus.failure_report_count(ctx, node));
    Ok(Reply::Int(count.into()))
}
