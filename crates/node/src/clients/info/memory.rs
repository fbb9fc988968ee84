//! The Memory section of INFO. `used_memory` is an estimate that follows the keys. The other values
//! are derived from it, or are constants that are typical of a small server.

use std::fmt::{self, Write as _};

use crate::Node;
use crate::effect::Ctx;
use crate::wire::info::{InfoText, InfoValue, lines};
use sim_core::text::number::{percentage, push_quotient};

/// The amounts by which the peak and the resident size exceed `used_memory`, in bytes.
const PEAK_EXCESS: u64 = 81_000;
const RESIDENT_EXCESS: u64 = 7_337_472;
const STARTUP_BYTES: u64 = 2_580_000;

/// The reported size of the Lua interpreter, in bytes.
const LUA_MEMORY_BYTES: u64 = 37_888;

/// A byte count in the format of Redis's `bytesToHuman`, for example `37.00K`.
struct HumanBytes(u64);

impl InfoValue for HumanBytes {
    fn push_to(self, text: &mut String) {
        let units = [(1_u64 << 30, 'G'), (1 << 20, 'M'), (1 << 10, 'K')];
        if let Some((unit, name)) = units.into_iter().find(|(unit, _)| self.0 >= *unit) {
            Quotient(self.0, unit).push_to(text);
            text.push(name);
        } else {
            self.0.push_to(text);
            text.push('B');
        }
    }
}

/// A dividend and a divisor, whose quotient is shown with two decimals.
struct Quotient(u64, u64);

impl InfoValue for Quotient {
    fn push_to(self, text: &mut String) {
        push_quotient(text, self.0.into(), self.1);
    }
}

pub(super) fn memory(out: &mut InfoText, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    let limit = node.config.maxmemory;
    let used = node.used_memory();
    let peak = used + PEAK_EXCESS;
    let resident = used + RESIDENT_EXCESS;
    let scripts = node.clients.scripts.count();

    lines!(out,
        "used_memory": used,
        "used_memory_human": HumanBytes(used),
        "used_memory_rss": resident,
        "used_memory_rss_human": HumanBytes(resident),
        "used_memory_peak": peak,
        "used_memory_peak_human": HumanBytes(peak),
        "used_memory_peak_time" if REDIS_7_4: node.process.started.0 as usize / 1_000,
        "used_memory_peak_perc": percentage(used, peak) + "%",
        "used_memory_overhead": STARTUP_BYTES,
        "used_memory_startup": STARTUP_BYTES,
        "used_memory_dataset": used - STARTUP_BYTES,
        "used_memory_dataset_perc": "100.00%",
        "allocator_allocated": used,
        "allocator_active": used,
        "allocator_resident": resident,
        "allocator_muzzy" if REDIS_7_4_VALKEY_8: 0,
        "total_system_memory": "8589934592",
        "total_system_memory_human": "8.00G",
        "used_memory_lua": LUA_MEMORY_BYTES,
        "used_memory_vm_eval" if REDIS_7: LUA_MEMORY_BYTES,
        "used_memory_lua_human": HumanBytes(LUA_MEMORY_BYTES),
        "used_memory_scripts_eval" if REDIS_7: 0,
        "number_of_cached_scripts" if REDIS_7: scripts,
        "number_of_functions" if REDIS_7: 0,
        "number_of_libraries" if REDIS_7: 0,
        "used_memory_vm_functions" if REDIS_7: LUA_MEMORY_BYTES,
        "used_memory_vm_total" if REDIS_7: 2 * LUA_MEMORY_BYTES,
        "used_memory_vm_total_human" if REDIS_7: HumanBytes(2 * LUA_MEMORY_BYTES),
        "used_memory_functions" if REDIS_7: 0,
        "used_memory_hash_templates" if REDIS_8_10: 0,
        "used_memory_scripts": 0,
        "used_memory_scripts_human": "0B",
        "number_of_cached_scripts" unless REDIS_7: scripts,
        "maxmemory": limit,
        "maxmemory_human": HumanBytes(limit),
        "maxmemory_policy": node.config.get("maxmemory-policy").unwrap_or_default(),
        "allocator_frag_ratio": "1.00",
        "allocator_frag_bytes": 0,
        "allocator_rss_ratio": Quotient(resident, used),
        "allocator_rss_bytes": resident - used,
        "rss_overhead_ratio": "1.00",
        "rss_overhead_bytes": 0,
        "mem_fragmentation_ratio": Quotient(resident, used),
        "mem_fragmentation_bytes": resident - used,
        "mem_not_counted_for_evict": 0,
        "mem_replication_backlog": 0,
        "mem_total_replication_buffers" if REDIS_7: 0,
        "mem_replica_full_sync_buffer" if REDIS_7_4: 0,
        "mem_replicas_repl_buffer" if VALKEY_9_1: 0,
        "mem_clients_slaves": 0,
        "mem_clients_normal": 0,
        "mem_clients_normal_shared" if REDIS_8_8: 0,
        "mem_clients_normal_unshared" if REDIS_8_8: 0,
        "mem_cluster_slot_migration_output_buffer" if REDIS_8_4: 0,
        "mem_cluster_slot_migration_input_buffer" if REDIS_8_4: 0,
        "mem_cluster_slot_migration_input_buffer_peak" if REDIS_8_4: 0,
        "mem_cluster_links" if REDIS_7: 0,
        "mem_cluster_slot_import" if VALKEY_9: 0,
        "mem_cluster_slot_export" if VALKEY_9: 0,
        "mem_aof_buffer": 0,
        "mem_allocator": "jemalloc-5.1.0",
        "mem_overhead_db_hashtable_rehashing" if REDIS_7_4_VALKEY_8: 0,
        "active_defrag_running": 0,
        "lazyfree_pending_objects": 0,
        "lazyfreed_objects": 0,
    )
}
