//! Serialisation of a complete RDB file.

use super::library::write_libraries;
use super::write::{length, string, value_with_format};
use super::{CHECKSUM, RdbFormat};
use crate::keys::dump::USED_MEM_AT_CREATION;
use crate::keys::keyspace::Keyspace;
use sim_core::Since;

/// RDB opcodes.
mod opcode {
    pub(super) const AUX: u8 = 0xfa;
    pub(super) const RESIZEDB: u8 = 0xfb;
    pub(super) const EXPIRETIME_MS: u8 = 0xfc;
    pub(super) const SELECTDB: u8 = 0xfe;
    pub(super) const EOF: u8 = 0xff;
}

/// Serialises the keyspace as an RDB file, in the format in which it was saved.
#[must_use]
pub(crate) fn file(keys: &Keyspace) -> Vec<u8> {
    let format = keys.format.unwrap_or(RdbFormat::BASELINE);
    let mut out = format.signature().into_bytes();
    write_aux_fields(&mut out, keys, format);
    write_libraries(keys.libraries.0.values().map(|library| &*library.code), &mut out);

    for (number, database) in keys.databases() {
        if !database.is_empty() {
            write_database(&mut out, number, database, format);
        }
    }

    out.push(opcode::EOF);
    let checksum = CHECKSUM.checksum(&out);
    out.extend(checksum.to_le_bytes());
    out
}

fn write_aux_fields(out: &mut Vec<u8>, keys: &Keyspace, format: RdbFormat) {
    let product = if Since::VALKEY.is_in(format.release) { "valkey-ver" } else { "redis-ver" };
    write_aux(out, product, &format.release.to_string());
    write_aux(out, "redis-bits", "64");
    write_aux(out, "ctime", &keys.saved_at.unwrap_or_default().to_string());
    write_aux(out, "used-mem", &USED_MEM_AT_CREATION.to_string());
    if let Some(position) = keys.position {
        write_aux(out, "repl-stream-db", "0");
        write_aux(out, "repl-id", &position.id.to_string());
        write_aux(out, "repl-offset", &position.offset.to_string());
    }
    write_aux(out, "aof-preamble", "0");
}

fn write_aux(out: &mut Vec<u8>, name: &str, value: &str) {
    out.push(opcode::AUX);
    string(out, name.as_bytes());
    string(out, value.as_bytes());
}

/// Writes one database of an RDB file: its number, its table sizes and all its keys.
fn write_database(out: &mut Vec<u8>, number: u32, keys: &Keyspace, format: RdbFormat) {
    out.push(opcode::SELECTDB);
    length(out, number as usize);
    out.push(opcode::RESIZEDB);
    length(out, keys.len());
    length(out, keys.expiring_count());

    for (key, entry) in keys.iter() {
        if let Some(deadline) = entry.expires_at {
            out.push(opcode::EXPIRETIME_MS);
            out.extend(deadline.0.to_le_bytes());
        }

        // The key goes between the value's type byte and its content.
        let value = value_with_format(&entry.value, format);
        out.push(value[0]);
        string(out, key);
        out.extend_from_slice(&value[1..]);
    }
}
