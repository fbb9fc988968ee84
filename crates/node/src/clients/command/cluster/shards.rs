//! CLUSTER SHARDS, added in Redis 7.0.

use std::collections::BTreeSet;

use crate::clients::command::CommandCall;
use crate::clients::command::cluster::report::id;
use crate::clients::endpoint::EndpointKind;
use crate::effect::KnownDifference;
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use sim_core::Since;
use sim_core::resp3::Reply;
use sim_store::commands::CommandResult;

const SHOWS_SHARD_ID: Since = Since::valkey(9, 1);
const SLOTS_OF_FIRST_OWNER: Since = Since::valkey(8, 0);
const SKIPS_FAILED_MEMBERS: Since = Since::redis_only(8, 0).and_redis_7_2(7).and_redis_7_4(2);

pub(super) fn shards(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let mut replies = Vec::new();
    let mut listed = BTreeSet::new();
    for nodes in members(call) {
        // Redis frees a node's ranges once it is listed, so a later shard cannot show them again.
        let holder = slot_holder(call, &nodes).filter(|holder| !listed.contains(holder));
        replies.push(describe_shard(call, &nodes, holder));
        listed.extend(nodes);
    }
    Ok(Reply::Array(replies))
}

pub(super) fn shard_id(call: &CommandCall<'_, '_>, node: PeerIx) -> String {
    call.node.bus.shard_id(call.ctx.ids, node).id().to_string()
}

/// Groups the known nodes by shard, or by master in versions without shard IDs.
fn members(call: &CommandCall<'_, '_>) -> Vec<Vec<PeerIx>> {
    let bus = &call.node.bus;
    if bus.rules.version.has_shards() {
        return bus.shard_lists(call.ctx.ids);
    }

    let masters = bus.table.order().iter().filter(|&&node| bus.table.flags(node).is_master());
    masters.map(|&master| [&[master], bus.table.replicas(master)].concat()).collect()
}

/// Returns the node whose slots are shown for a shard. After a failover, early patch releases of
/// Redis 7.2 and 7.4 pick the failed master if it is listed first, and so show no slots.
fn slot_holder(call: &mut CommandCall<'_, '_>, nodes: &[PeerIx]) -> Option<PeerIx> {
    let bus = &call.node.bus;
    let mut nodes = nodes.iter().copied();
    if SLOTS_OF_FIRST_OWNER.is_in(call.release()) {
        return nodes.find(|&node| bus.table.peer(node).slot_count > 0);
    }

    let skips_failed = SKIPS_FAILED_MEMBERS.is_in(call.release());
    let first = nodes.find(|&node| !(skips_failed && bus.table.flags(node).any(Flags::FAIL)))?;
    if bus.hangs_on_replica_cycle(first) {
        call.ctx.out.known_differences.note(KnownDifference::HangInReplicaCycle);
    }
    Some(bus.top_master(first))
}

fn describe_shard(call: &CommandCall<'_, '_>, nodes: &[PeerIx], holder: Option<PeerIx>) -> Reply {
    let runs = call.node.bus.slots.ranges().filter(|(.., owner)| Some(*owner) == holder);
    let bounds = runs.flat_map(|(first, last, _)| [first, last]);
    let slots = bounds.map(|slot| Reply::Int(slot.number().into())).collect();
    let members = nodes.iter().map(|&node| describe_member(call, node)).collect();

    let mut fields = vec![("slots", Reply::Array(slots)), ("nodes", Reply::Array(members))];
    if SHOWS_SHARD_ID.is_in(call.release()) {
        fields.push(("id", Reply::bulk(shard_id(call, nodes[0]))));
    }
    Reply::map(fields)
}

/// Describes one node of a shard.
fn describe_member(call: &CommandCall<'_, '_>, node: PeerIx) -> Reply {
    let table = &call.node.bus.table;
    let endpoint = call.ctx.ids.endpoint(table.endpoint(node));
    let flags = table.flags(node);
    let offset = offset(call, node);
    let health = if flags.any(Flags::FAIL) {
        "fail"
    } else if flags.is_replica() && offset == 0 {
        "loading"
    } else {
        "online"
    };
    let preferred = EndpointKind::preferred(&call.node.config).name(call.node, call.ctx, node);

    let mut fields = vec![("id", Reply::bulk(id(call, node)))];
    if endpoint.port != 0 {
        fields.push(("port", Reply::Int(endpoint.port.into())));
    }
    fields.push(("ip", Reply::bulk(endpoint.ip_text())));
    fields.push(("endpoint", Reply::bulk(preferred)));
    if let Some(name) = call.node.bus.host_name(node) {
        fields.push(("hostname", Reply::bulk(name)));
    }
    fields.extend([
        ("role", Reply::bulk(if flags.is_replica() { "replica" } else { "master" })),
        ("replication-offset", Reply::Int(offset as i64)),
        ("health", Reply::bulk(health)),
    ]);
    if let Some(zone) = call.node.bus.availability_zone(node) {
        fields.push(("availability-zone", Reply::bulk(zone)));
    }
    Reply::map(fields)
}

/// Returns a node's replication offset. For a peer, this is the offset it last announced on the
/// bus.
pub(super) fn offset(call: &CommandCall<'_, '_>, node: PeerIx) -> u64 {
    let bus = &call.node.bus;
    if node != bus.myself {
        bus.table.peer(node).repl_offset
    } else if bus.is_master() {
        call.node.replication.history.offset
    } else {
        call.node.replication.processed_offset()
    }
}

#[cfg(test)]
mod tests {
    use crate::lab::{Lab, id};
    use sim_core::{Reply, Version};

    /// Flattens a reply into a list of strings.
    fn words(reply: &Reply) -> Vec<String> {
        match reply {
            Reply::Array(parts) => parts.iter().flat_map(words).collect(),
            Reply::Int(number) => vec![number.to_string()],
            text => vec![text.text().unwrap_or_default().to_owned()],
        }
    }

    #[test]
    fn shards_lists_slots_master_and_replicas() {
        for version in ["redis-7.0", "redis-8.2", "valkey-9.1"] {
            let mut lab = Lab::formed(2, 1, 3_000);
            lab.set_version(Version::named(version).unwrap());
            (0..3).for_each(|node| lab.node(node).bus.init_shards());
            lab.run(4_000);
            let Reply::Array(shards) = lab.ask(1, "CLUSTER SHARDS") else {
                panic!("expected an array")
            };
            assert_eq!(shards.len(), 2, "{version}");
            let shards: Vec<String> = shards.iter().map(|shard| words(shard).join(" ")).collect();
            let first = shards.iter().find(|shard| shard.starts_with("slots 0 8191 ")).unwrap();
            let node = |at: usize| {
                let ip = format!("10.0.0.{}", at + 1);
                format!("id {} port 7000 ip {ip} endpoint {ip} role", id(at))
            };
            let (master, replica) = (first.find(&node(0)), first.find(&node(2)));
            assert!(master.is_some() && master < replica, "{version}: {first}");
        }
    }
}
