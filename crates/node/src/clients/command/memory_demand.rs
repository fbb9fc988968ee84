//! Estimates the memory and the work that a command needs, before it runs.
//!
//! Most commands allocate roughly as much memory as their arguments take up. The commands that copy
//! whole values are listed in this module. Commands such as SETBIT, whose memory use depends on a
//! numeric argument, reserve their own memory.

use crate::Node;
use crate::clients::command::{CommandCall, CommandError, CommandFlags, CommandOutcome, Spec};
use crate::effect::memory::{MemoryExceeded, MemoryLedger};
use sim_store::keys::{Footprint, Value};

impl From<MemoryExceeded> for CommandError {
    fn from(cause: MemoryExceeded) -> CommandError {
        CommandError::with_code(cause.reply_text())
    }
}

/// The largest result of [`temporary_copies`].
const MAX_COPIES: u64 = 3;

/// Returns how many temporary copies a command makes of the values it accesses.
#[inline]
fn temporary_copies(spec: &Spec, args: &[Vec<u8>]) -> u64 {
    match spec.name {
        "get" | "getdel" | "getex" | "getset" | "mget" | "lcs" | "stralgo" | "hgetall"
        | "hkeys" | "hvals" | "smembers" | "geosearchstore" | "digest" | "lmovem" | "blmovem" => 1,
        "dump" | "migrate" => 2,
        "bitop" | "sort" | "sdiffcard" | "sunioncard" | "sort_ro" => 3,
        // The same stream may be listed repeatedly, which multiplies the reply size.
        "xread" | "xreadgroup" => u64::from(spec.key_positions(args).len() > 1),
        _ => 0,
    }
}

/// Returns the total size of the values stored at a command's keys. Stops counting once the total
/// exceeds `max_bytes`.
fn values_bytes(node: &Node, spec: &Spec, args: &[Vec<u8>], max_bytes: u64) -> u64 {
    let mut bytes = 0;
    for at in spec.key_positions(args) {
        bytes += node.keys.get(&args[at]).map_or(0, Footprint::footprint);
        if bytes > max_bytes {
            break;
        }
    }
    bytes
}

/// Estimates the cost of a command that scans data. The cost is expressed in bytes copied and is
/// charged to the calling script's budget.
#[cfg(feature = "scripts")]
pub(super) fn scanned_bytes(node: &Node, spec: &Spec, args: &[Vec<u8>]) -> u64 {
    /// The cost of sorting or merging an element, relative to the cost of copying it.
    const MERGE_FACTOR: u64 = 8;
    /// The cost of decoding the 16,384 registers of a HyperLogLog.
    const HYPERLOGLOG_COST: u64 = 16_384 * 32;
    use sim_store::keys::ELEMENT_BYTES;

    let stored_bytes = || values_bytes(node, spec, args, u64::from(u32::MAX));
    match spec.name {
        "keys" => node.keys.len() as u64 * ELEMENT_BYTES * MERGE_FACTOR,
        "pfcount" | "pfmerge" => HYPERLOGLOG_COST * (args.len() as u64 - 1),
        "bitcount" | "bitpos" => {
            let range_bytes = bitmap_range_len(spec, args).unwrap_or(u64::MAX);
            stored_bytes().min(range_bytes) * MERGE_FACTOR
        }
        "georadius"
        | "georadius_ro"
        | "georadiusbymember"
        | "georadiusbymember_ro"
        | "geosearch" => stored_bytes(),
        "xread" | "xreadgroup" => 0,
        _ => match temporary_copies(spec, args) {
            0 => 0,
            1 => stored_bytes(),
            copies => stored_bytes() * copies * MERGE_FACTOR,
        },
    }
}

/// Returns the length of the range of BITCOUNT or BITPOS, if the arguments alone determine it.
#[cfg(feature = "scripts")]
fn bitmap_range_len(spec: &Spec, args: &[Vec<u8>]) -> Option<u64> {
    use sim_core::text::number;

    let index = if spec.name == "bitcount" { 2 } else { 3 };
    let start = number::parse(args.get(index)?)?;
    let end = number::parse(args.get(index + 1)?)?;
    if start.is_negative() != end.is_negative() {
        return None;
    }
    Some(start.abs_diff(end))
}

impl CommandCall<'_, '_> {
    /// Estimates the command's memory use from its arguments and keys, and reserves that amount.
    #[inline]
    pub(super) fn admit(&mut self) -> Result<(), CommandError> {
        let spec = self.spec;
        let mut bytes_to_charge: u64 = self.args.iter().map(Footprint::footprint).sum();
        self.check_temporary_copies(bytes_to_charge)?;

        if spec.flags.any(CommandFlags::WRITE) {
            // A write is stored twice: in the keyspace and in the replication stream.
            bytes_to_charge = 2 * bytes_to_charge + self.journaled_bytes();
            if spec.flags.any(CommandFlags::DENYOOM) {
                self.reserve(bytes_to_charge)?;
                // Reserved memory must not be charged again below.
                bytes_to_charge = 0;
            }
            self.ctx.out.memory.note_write();
        } else if spec.flags.any(CommandFlags::ADMIN) && spec.name == "save" {
            // The new snapshot replaces the old one, so only the growth is reserved.
            let old_file = self.node.server.storage.rdb_file.as_ref();
            let old_size = old_file.map_or(0, |file| file.keys.footprint());
            let growth = self.node.keys.footprint().saturating_sub(old_size);
            self.node.reserve_memory(self.ctx, growth)?;
        } else if spec.flags.any(CommandFlags::PUBSUB)
            && matches!(spec.name, "publish" | "spublish")
        {
            // Each local subscriber and each node may get a copy of the message.
            let subscribers = self.node.clients.subscriptions.max_receivers(self.arg(1));
            let copies = subscribers + self.node.bus.table.len();
            bytes_to_charge = bytes_to_charge.saturating_mul(1 + copies as u64);
            self.check_buffer(bytes_to_charge)?;
        }

        self.node.charge_memory(self.ctx, bytes_to_charge);
        Ok(())
    }

    /// Checks that the MONITOR output and the command's copies of values fit in the memory budget.
    #[inline(always)]
    fn check_temporary_copies(&mut self, argument_bytes: u64) -> Result<(), CommandError> {
        let monitors = self.node.clients.monitors.len() as u64;
        if monitors > 0 {
            // MONITOR may escape a single byte as four characters.
            self.check_buffer(4 * argument_bytes * monitors)?;
        }

        // No value can be larger than the whole dataset, so the key lookups can usually be skipped.
        let memory = &self.ctx.out.memory;
        let worst_case = memory.used().saturating_mul(MAX_COPIES * self.args.len() as u64);
        if worst_case <= memory.available() {
            return Ok(());
        }

        let copies = temporary_copies(self.spec, self.args);
        if copies == 0 {
            return Ok(());
        }
        let budget = memory.used() + memory.available();
        self.check_buffer(copies * values_bytes(self.node, self.spec, self.args, budget))
    }

    /// Returns the total size of the strings that must be copied to the AOF journal before this
    /// command modifies them.
    #[inline]
    fn journaled_bytes(&self) -> u64 {
        let keys = &self.node.keys;
        if !keys.has_journal() {
            return 0;
        }

        let mut total = 0;
        for position in self.spec.key_positions(self.args) {
            let key = &self.args[position];
            if let Some(entry) = keys.get(key)
                && let Value::String(bytes) = &entry.value
                && !keys.is_journaled(key)
            {
                total += bytes.len() as u64;
            }
        }
        total
    }

    /// Reserves memory for data that will be stored on this node and on its replicas.
    #[inline]
    pub(super) fn reserve(&mut self, bytes: u64) -> Result<(), CommandError> {
        if self.is_from_master_link() && bytes <= self.ctx.out.memory.slack() {
            self.node.charge_memory(self.ctx, bytes);
            return Ok(());
        }
        // Replicas cannot reject a write, so the master also reserves the memory for their copies.
        let copies = 1 + self.node.replication.replicas.len() as u64;
        Ok(self.node.reserve_memory(self.ctx, bytes.saturating_mul(copies))?)
    }

    #[inline]
    fn is_from_master_link(&self) -> bool {
        self.node.replication.master.is_some() && self.is_from_master()
    }

    /// Checks that a temporary buffer or a reply fits in the memory budget.
    #[inline]
    pub(super) fn check_buffer(&mut self, bytes: u64) -> Result<(), CommandError> {
        Ok(self.node.check_buffer(self.ctx, bytes)?)
    }

    /// Decodes compressed data within the memory budget. `decoder` takes a size limit and must
    /// return `None` if its output would exceed that limit.
    pub(super) fn decode<T>(
        &mut self,
        decoder: impl Fn(u64) -> Option<T>,
    ) -> Result<T, CommandError> {
        // The decoder may temporarily need twice as much memory as its output.
        let limit = |memory: &MemoryLedger| (memory.available() / 2).max(memory.slack());
        if let Some(decoded) = decoder(limit(&self.ctx.out.memory)) {
            return Ok(decoded);
        }

        self.node.recount_memory(self.ctx);
        match decoder(limit(&self.ctx.out.memory)) {
            Some(decoded) => Ok(decoded),
            None => Err(self.ctx.out.memory.record_refusal().into()),
        }
    }

    /// Replaces the reply to a read-only command with an error if the reply exceeds the memory
    /// budget.
    #[inline]
    pub(super) fn check_reply(&mut self, outcome: &mut CommandOutcome) {
        if let CommandOutcome::Reply(reply) = outcome
            && self.spec.flags.any(CommandFlags::READONLY)
            && let Err(error) = self.check_buffer(reply.footprint())
        {
            *reply = error.into();
        }
    }
}
