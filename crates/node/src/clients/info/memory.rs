//! The Memory section of INFO. Memory use is not modelled, so the values are constants. They are
//! consistent with each other and typical of a small server.

use std::fmt::{self, Write as _};

use crate::Node;
use crate::clients::info::lines;
use crate::effect::Ctx;
use sim_store::rules::Since;

const LISTS_SCRIPT_COUNT_FIRST: Since = Since::redis(7, 0);

/// The reported `used_memory`, in bytes.
pub(crate) const USED_MEMORY: u64 = 2_624_000;
const PEAK: u64 = 2_705_000;
const AT_START: u64 = 2_580_000;
const RESIDENT: u64 = 9_961_472;

/// The reported size of the Lua interpreter, in bytes.
pub(super) const INTERPRETER: usize = 37_888;

/// Formats a byte count like Redis's `bytesToHuman`, for example `37.00K`.
pub(super) fn human(bytes: u64) -> String {
    let units = [(1_u64 << 30, "G"), (1 << 20, "M"), (1 << 10, "K")];
    units.into_iter().find(|(unit, _)| bytes >= *unit).map_or_else(
        || format!("{bytes}B"),
        |(unit, name)| {
            let hundredths = (u128::from(bytes) * 100 + u128::from(unit) / 2) / u128::from(unit);
            format!("{}.{:02}{name}", hundredths / 100, hundredths % 100)
        },
    )
}

/// Writes the Redis 6.2 fields. The `fields` module adds the fields of later releases.
pub(super) fn memory(out: &mut String, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    let limit = node.config.get("maxmemory").unwrap_or_default();
    let scripts = node.clients.scripts.count();
    let count_first = LISTS_SCRIPT_COUNT_FIRST.is_in(node.config.version.release());
    lines!(out,
        "used_memory": USED_MEMORY,
        "used_memory_human": human(USED_MEMORY),
        "used_memory_rss": RESIDENT,
        "used_memory_rss_human": human(RESIDENT),
        "used_memory_peak": PEAK,
        "used_memory_peak_human": human(PEAK),
        "used_memory_peak_perc": "97.01%",
        "used_memory_overhead": AT_START,
        "used_memory_startup": AT_START,
        "used_memory_dataset": USED_MEMORY - AT_START,
        "used_memory_dataset_perc": "100.00%",
        "allocator_allocated": USED_MEMORY,
        "allocator_active": USED_MEMORY,
        "allocator_resident": RESIDENT,
        "total_system_memory": 8_589_934_592_u64,
        "total_system_memory_human": "8.00G",
        "used_memory_lua": INTERPRETER,
        "used_memory_lua_human": human(INTERPRETER as u64),
    )?;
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
        "maxmemory_human": human(limit.parse().unwrap_or(0)),
        "maxmemory_policy": node.config.get("maxmemory-policy").unwrap_or_default(),
        "allocator_frag_ratio": "1.00",
        "allocator_frag_bytes": 0,
        "allocator_rss_ratio": "3.80",
        "allocator_rss_bytes": RESIDENT - USED_MEMORY,
        "rss_overhead_ratio": "1.00",
        "rss_overhead_bytes": 0,
        "mem_fragmentation_ratio": "3.80",
        "mem_fragmentation_bytes": RESIDENT - USED_MEMORY,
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
