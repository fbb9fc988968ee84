//! The Memory section of INFO. `used_memory` is an estimate that follows the keys. The other values
//! are derived from it, or are constants that are typical of a small server.

use std::fmt::{self, Write as _};

use crate::Node;
use crate::clients::info::lines;
use crate::effect::Ctx;
use sim_core::Since;

const LISTS_SCRIPT_COUNT_FIRST: Since = Since::redis(7, 0);

/// The amounts by which the peak and the resident size exceed `used_memory`, in bytes.
const PEAK_EXCESS: u64 = 81_000;
const RESIDENT_EXCESS: u64 = 7_337_472;
const STARTUP_BYTES: u64 = 2_580_000;

/// The reported size of the Lua interpreter, in bytes.
pub(super) const LUA_MEMORY_BYTES: usize = 37_888;

/// Formats a byte count like Redis's `bytesToHuman`, for example `37.00K`.
pub(super) fn bytes_to_human(bytes: u64) -> String {
    let units = [(1_u64 << 30, "G"), (1 << 20, "M"), (1 << 10, "K")];
    let unit = units.into_iter().find(|(unit, _)| bytes >= *unit);
    unit.map_or_else(|| format!("{bytes}B"), |(unit, name)| format_ratio(bytes, unit) + name)
}

/// Formats a quotient with two decimals.
fn format_ratio(dividend: u64, divisor: u64) -> String {
    let hundredths = (u128::from(dividend) * 100 + u128::from(divisor) / 2) / u128::from(divisor);
    format!("{}.{:02}", hundredths / 100, hundredths % 100)
}

/// Writes the Redis 6.2 fields. The `fields` module adds the fields of later releases.
pub(super) fn memory(out: &mut String, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    let limit = node.config.maxmemory;
    let used = node.used_memory();
    let peak = used + PEAK_EXCESS;
    let resident = used + RESIDENT_EXCESS;
    let scripts = node.clients.scripts.count();
    let count_first = LISTS_SCRIPT_COUNT_FIRST.is_in(node.config.version.release());

    lines!(out,
        "used_memory": used,
        "used_memory_human": bytes_to_human(used),
        "used_memory_rss": resident,
        "used_memory_rss_human": bytes_to_human(resident),
        "used_memory_peak": peak,
        "used_memory_peak_human": bytes_to_human(peak),
        "used_memory_peak_perc": format_ratio(100 * used, peak) + "%",
        "used_memory_overhead": STARTUP_BYTES,
        "used_memory_startup": STARTUP_BYTES,
        "used_memory_dataset": used - STARTUP_BYTES,
        "used_memory_dataset_perc": "100.00%",
        "allocator_allocated": used,
        "allocator_active": used,
        "allocator_resident": resident,
        "total_system_memory": 8_589_934_592_u64,
        "total_system_memory_human": "8.00G",
        "used_memory_lua": LUA_MEMORY_BYTES,
        "used_memory_lua_human": bytes_to_human(LUA_MEMORY_BYTES as u64),
    )?;

    // Redis 7.0 moved the number of scripts in front of their memory use.
    if count_first {
        write!(out, "number_of_cached_scripts:{scripts}\r\n")?;
    }
    lines!(out,
        "used_memory_scripts": 0,
        "used_memory_scripts_human": "0B",
    )?;
    if !count_first {
        write!(out, "number_of_cached_scripts:{scripts}\r\n")?;
    }

    lines!(out,
        "maxmemory": limit,
        "maxmemory_human": bytes_to_human(limit),
        "maxmemory_policy": node.config.get("maxmemory-policy").unwrap_or_default(),
        "allocator_frag_ratio": "1.00",
        "allocator_frag_bytes": 0,
        "allocator_rss_ratio": format_ratio(resident, used),
        "allocator_rss_bytes": resident - used,
        "rss_overhead_ratio": "1.00",
        "rss_overhead_bytes": 0,
        "mem_fragmentation_ratio": format_ratio(resident, used),
        "mem_fragmentation_bytes": resident - used,
        "mem_not_counted_for_evict": 0,
        "mem_replication_backlog": 0,
        "mem_clients_slaves": 0,
        "mem_clients_normal": 0,
        "mem_aof_buffer": 0,
        "mem_allocator": "jemalloc-5.1.0",
        "active_defrag_running": 0,
        "lazyfree_pending_objects": 0,
        "lazyfreed_objects": 0,
    )
}
