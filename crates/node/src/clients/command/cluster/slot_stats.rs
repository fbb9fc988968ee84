//! CLUSTER SLOT-STATS, added in Redis 8.2 and Valkey 8.0.

use std::cmp::Reverse;

use crate::clients::command::cluster::slots;
use crate::clients::command::{CommandCall, CommandError, diagnostics};
use sim_core::resp3::Reply;
use sim_core::{SLOTS, SharedSort, Since, Slot};
use sim_store::commands::CommandResult;
use sim_store::commands::error::{keyword, parse_integer};

const HAS_MEMORY_STATS: Since = Since::redis(8, 4);

/// Implements the SLOTSRANGE and ORDERBY forms of CLUSTER SLOT-STATS.
pub(super) fn slot_stats(call: &mut CommandCall<'_, '_>) -> CommandResult {
    match call.args.len() {
        5 if call.arg_equals(2, "slotsrange") => stats_by_range(call),
        4.. if call.arg_equals(2, "orderby") => stats_by_order(call),
        _ => Err(call.subcommand_syntax_error()),
    }
}

fn stats_by_range(call: &CommandCall<'_, '_>) -> CommandResult {
    let first = slots::parse(call.arg(3))?;
    let last = slots::parse(call.arg(4))?;
    if first > last {
        return Err(CommandError::err(format_args!(
            "Start slot number {first} is greater than end slot number {last}"
        )));
    }
    let wanted = shard_slots(call).into_iter().filter(|slot| (first..=last).contains(slot));
    Ok(Reply::Array(wanted.map(|slot| describe(call, slot)).collect()))
}

fn stats_by_order(call: &CommandCall<'_, '_>) -> CommandResult {
    let Some(metric) = metrics(call).into_iter().find(|metric| call.arg_equals(3, metric)) else {
        return Err(CommandError::from_static("ERR Unrecognized sort metric for ORDERBY."));
    };
    let order = SlotOrder::parse(call)?;

    let mut slots = shard_slots(call);
    if order.ascending {
        slots.shared_sort_by_key(|&slot| value(call, slot, metric));
    } else {
        slots.shared_sort_by_key(|&slot| Reverse(value(call, slot, metric)));
    }
    slots.truncate(order.limit);
    Ok(Reply::Array(slots.into_iter().map(|slot| describe(call, slot)).collect()))
}

/// The LIMIT and ASC/DESC options of ORDERBY.
struct SlotOrder {
    limit: usize,
    ascending: bool,
}

impl SlotOrder {
    /// Parses the options after `ORDERBY metric`.
    fn parse(call: &CommandCall<'_, '_>) -> Result<SlotOrder, CommandError> {
        const DUPLICATE_OPTION_ERROR: CommandError =
            CommandError::from_static("ERR Multiple filters of the same type are disallowed.");

        let mut limit = None;
        let mut ascending = None;
        let mut words = call.args[4..].iter();
        while let Some(option) = words.next() {
            match keyword(option).as_str() {
                "limit" => {
                    let count = Self::parse_limit(words.next().ok_or(CommandError::SYNTAX)?)?;
                    if limit.is_some() {
                        return Err(DUPLICATE_OPTION_ERROR);
                    }
                    limit = Some(count);
                }
                "asc" | "desc" if ascending.is_some() => return Err(DUPLICATE_OPTION_ERROR),
                "asc" => ascending = Some(true),
                "desc" => ascending = Some(false),
                _ => return Err(CommandError::SYNTAX),
            }
        }

        Ok(SlotOrder {
            limit: limit.unwrap_or(usize::from(SLOTS)),
            ascending: ascending.unwrap_or(false),
        })
    }

    fn parse_limit(argument: &[u8]) -> Result<usize, CommandError> {
        match parse_integer(argument) {
            Ok(count) if (1..=i64::from(SLOTS)).contains(&count) => Ok(count as usize),
            _ => Err(CommandError::from_static(
                "ERR Limit has to lie in between 1 and 16384 (maximum number of slots).",
            )),
        }
    }
}

/// Returns the slots owned by this node or by its master.
fn shard_slots(call: &CommandCall<'_, '_>) -> Vec<Slot> {
    call.node.shard_slots().iter().collect()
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
        "cpu-usec" => traffic.cpu_usec,
        "network-bytes-in" => traffic.bytes_in,
        _ => traffic.bytes_out,
    }
}

/// Estimates the memory used by the keys in a slot, in bytes.
fn memory_of_slot(call: &CommandCall<'_, '_>, slot: Slot) -> u64 {
    let keys = &call.node.keys;
    let of_key =
        |key| keys.get(key).map_or(0, |entry| diagnostics::key_memory_usage(key, &entry.value));
    keys.keys_in_slot(slot).map(of_key).sum::<usize>() as u64
}

fn describe(call: &CommandCall<'_, '_>, slot: Slot) -> Reply {
    let metrics = metrics(call).into_iter();
    let values = metrics.map(|name| (name, Reply::Int(value(call, slot, name) as i64)));
    Reply::Array(vec![Reply::Int(slot.number().into()), Reply::map(values)])
}
