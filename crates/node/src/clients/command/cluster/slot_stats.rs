//! CLUSTER SLOT-STATS, added in Redis 8.2 and Valkey 8.0.

use std::cmp::Reverse;

use crate::clients::command::cluster::slots;
use crate::clients::command::error::{CommandResult, integer};
use crate::clients::command::{CommandCall, CommandError, diagnostics};
use sim_store::resp3::Reply;
use sim_store::rules::Since;
use sim_store::slot::{SLOTS, Slot};

const HAS_MEMORY_STATS: Since = Since::redis(8, 4);

/// Implements the SLOTSRANGE and ORDERBY forms of CLUSTER SLOT-STATS.
pub(super) fn slot_stats(call: &mut CommandCall<'_, '_>) -> CommandResult {
    match call.args.len() {
        5 if call.is(2, "slotsrange") => in_range(call),
        4.. if call.is(2, "orderby") => in_order(call),
        _ => Err(call.subcommand_syntax_error()),
    }
}

fn in_range(call: &CommandCall<'_, '_>) -> CommandResult {
    let (first, last) = (slots::parse(call.arg(3))?, slots::parse(call.arg(4))?);
    if first > last {
        return Err(CommandError::err(format_args!(
            "Start slot number {first} is greater than end slot number {last}"
        )));
    }
    let wanted = shard_slots(call).into_iter().filter(|slot| (first..=last).contains(slot));
    Ok(Reply::Array(wanted.map(|slot| describe(call, slot)).collect()))
}

fn in_order(call: &CommandCall<'_, '_>) -> CommandResult {
    let metric = metrics(call).into_iter().find(|metric| call.is(3, metric));
    let unknown = CommandError::fixed("ERR Unrecognized sort metric for ORDERBY.");
    let metric = metric.ok_or(unknown)?;
    let order = SlotOrder::read(call)?;
    let value = |slot: &Slot| value(call, *slot, metric);
    let mut slots = shard_slots(call);
    match order.ascending {
        true => slots.sort_by_key(value),
        false => slots.sort_by_key(|slot| Reverse(value(slot))),
    }
    Ok(Reply::Array(slots.into_iter().take(order.limit).map(|slot| describe(call, slot)).collect()))
}

/// The LIMIT and ASC/DESC options of ORDERBY.
struct SlotOrder {
    limit: usize,
    ascending: bool,
}

impl SlotOrder {
    fn read(call: &CommandCall<'_, '_>) -> Result<SlotOrder, CommandError> {
        let (mut limit, mut ascending) = (None, None);
        let mut at = 4;
        while at < call.args.len() {
            let is_duplicate;
            if call.is(at, "limit") && at + 1 < call.args.len() {
                let count = integer(call.arg(at + 1)).ok();
                let count = count.filter(|count| (1..=i64::from(SLOTS)).contains(count));
                let count = count.ok_or(CommandError::fixed(
                    "ERR Limit has to lie in between 1 and 16384 (maximum number of slots).",
                ))?;
                is_duplicate = limit.replace(count as usize).is_some();
                at += 1;
            } else if call.is(at, "asc") || call.is(at, "desc") {
                is_duplicate = ascending.replace(call.is(at, "asc")).is_some();
            } else {
                return Err(CommandError::SYNTAX);
            }
            if is_duplicate {
                return Err(CommandError::fixed(
                    "ERR Multiple filters of the same type are disallowed.",
                ));
            }
            at += 1;
        }
        let limit = limit.unwrap_or(usize::from(SLOTS));
        Ok(SlotOrder { limit, ascending: ascending.unwrap_or(false) })
    }
}

/// Returns the slots owned by this node or by its master.
fn shard_slots(call: &CommandCall<'_, '_>) -> Vec<Slot> {
    let bus = &call.node.bus;
    let me = bus.master_of(bus.myself).unwrap_or(bus.myself);
    Slot::all().filter(|&slot| bus.slots.owner(slot) == Some(me)).collect()
}

/// Returns the metrics to report. Only `key-count` is available unless `cluster-slot-stats-enabled`
/// is set.
fn metrics(call: &CommandCall<'_, '_>) -> Vec<&'static str> {
    let setting = call.node.config.get("cluster-slot-stats-enabled").unwrap_or_default();
    let counts = |kind: &str| setting == "yes" || setting.split(' ').any(|word| word == kind);
    let mut metrics = vec!["key-count"];
    if counts("mem") && HAS_MEMORY_STATS.is_in(call.release()) {
        metrics.push("memory-bytes");
    }
    if counts("cpu") {
        metrics.push("cpu-usec");
    }
    if counts("net") {
        metrics.extend(["network-bytes-in", "network-bytes-out"]);
    }
    metrics
}

fn value(call: &CommandCall<'_, '_>, slot: Slot, metric: &str) -> u64 {
    let traffic = call.node.clients.slot_traffic.get(&slot).copied().unwrap_or_default();
    match metric {
        "key-count" => call.node.keys.total_in_slot(slot) as u64,
        "memory-bytes" => memory_of_slot(call, slot),
        "cpu-usec" => traffic.micros,
        "network-bytes-in" => traffic.input,
        _ => traffic.output,
    }
}

/// Estimates the memory used by the keys in a slot, in bytes.
fn memory_of_slot(call: &CommandCall<'_, '_>, slot: Slot) -> u64 {
    let keys = &call.node.keys;
    let of_key = |key| keys.get(key).map_or(0, |entry| diagnostics::memory_of(key, &entry.value));
    keys.keys_in_slot(slot).map(of_key).sum::<usize>() as u64
}

fn describe(call: &CommandCall<'_, '_>, slot: Slot) -> Reply {
    let metrics = metrics(call).into_iter();
    let values = metrics.map(|name| (name, Reply::Int(value(call, slot, name) as i64)));
    Reply::Array(vec![Reply::Int(slot.number().into()), Reply::map(values)])
}
