//! Serialisation of a complete RDB file.

use super::library::write_libraries;
use super::write::{length, string, value_in};
use super::{CHECKSUM, RdbFormat};
use crate::keys::dump::MEMORY_WHEN_CREATED;
use crate::keys::keyspace::Keyspace;
use crate::rules::Since;

/// RDB opcodes.
mod opcode {
    pub(super) const AUX: u8 = 0xfa;
    pub(super) const SIZES: u8 = 0xfb;
    pub(super) const EXPIRY: u8 = 0xfc;
    pub(super) const DATABASE: u8 = 0xfe;
    pub(super) const END: u8 = 0xff;
}

/// Serialises the keyspace as an RDB file, in the format in which it was saved.
#[must_use]
pub fn file(keys: &Keyspace) -> Vec<u8> {
    let format = keys.format.unwrap_or(RdbFormat::BASELINE);
    let mut out = format.signature().into_bytes();
    let mut aux = |name: &str, content: &str| {
        out.push(opcode::AUX);
        string(&mut out, name.as_bytes());
        string(&mut out, content.as_bytes());
    };
    let product = if Since::VALKEY.is_in(format.release) { "valkey-ver" } else { "redis-ver" };
    aux(product, &format.release.to_string());
    aux("redis-bits", "64");
    aux("ctime", &keys.saved_at.unwrap_or_default().to_string());
    aux("used-mem", &MEMORY_WHEN_CREATED.to_string());
    if let Some(position) = keys.position {
        aux("repl-stream-db", "0");
        aux("repl-id", &position.id.to_string());
        aux("repl-offset", &position.offset.to_string());
    }
    aux("aof-preamble", "0");
    write_libraries(keys.libraries.0.values().map(|library| &*library.code), &mut out);
    for (number, keys) in keys.databases().filter(|(_, keys)| !keys.is_empty()) {
        out.push(opcode::DATABASE);
        length(&mut out, number as usize);
        out.push(opcode::SIZES);
        length(&mut out, keys.len());
        length(&mut out, keys.expiring());
        for (key, entry) in keys.iter() {
            if let Some(deadline) = entry.expires {
                out.push(opcode::EXPIRY);
                out.extend(deadline.0.to_le_bytes());
            }
            let value = value_in(&entry.value, format);
            out.push(value[0]);
            string(&mut out, key);
            out.extend_from_slice(&value[1..]);
        }
    }
    out.push(opcode::END);
    let checksum = CHECKSUM.checksum(&out);
    out.extend(checksum.to_le_bytes());
    out
}
