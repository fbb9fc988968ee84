//! The ping extensions added in Redis 7.0: host names, the shard ID and forgotten nodes.
//!
//! Extensions follow the gossip section. A node advertises support for them with a flag in every
//! packet (see [`supports_extensions`]).

use std::sync::Arc;

use crate::codec::bus::{FieldReader, FieldWriter, NAME_BYTES, WireError};
use sim_node::wire::section::{AnnouncedNames, Extensions};
use sim_store::id::{Ids, NodeId};

/// The `CLUSTERMSG_FLAG0_EXT_DATA` bit, which advertises support for extensions.
pub(super) const SUPPORTS_EXTENSIONS: u8 = 4;
/// The offset of `mflags[0]` in a packet.
const FLAG_OFFSET: usize = 2_253;
/// The size of an extension header: the length, the type and two unused bytes.
const HEAD_BYTES: usize = 8;

const HOST_NAME: u16 = 0;
const HUMAN_NAME: u16 = 1;
const FORGOTTEN: u16 = 2;
const SHARD: u16 = 3;

/// Returns true if the sender of a packet supports extensions.
#[must_use]
pub fn supports_extensions(packet: &[u8]) -> bool {
    packet.get(FLAG_OFFSET).is_some_and(|flags| flags & SUPPORTS_EXTENSIONS != 0)
}

/// Encodes the extensions, returning their count and their bytes.
pub(super) fn write(extensions: &Extensions, ids: &Ids) -> (u16, Vec<u8>) {
    let mut out = (0, FieldWriter(Vec::new()));
    if let Some(names) = &extensions.names {
        for (kind, name) in [(HOST_NAME, &names.host), (HUMAN_NAME, &names.human)] {
            if !name.is_empty() {
                push(&mut out, kind, &[name.as_bytes(), b"\0"].concat());
            }
        }
    }
    for &(node, seconds) in &extensions.forgotten {
        let seconds = seconds.max(0).to_be_bytes();
        push(&mut out, FORGOTTEN, &[ids.id(node).to_string().as_bytes(), &seconds].concat());
    }
    if let Some(founder) = extensions.shard {
        push(&mut out, SHARD, ids.id(founder).to_shard_id().to_string().as_bytes());
    }
    (out.0, out.1.0)
}

/// Appends one extension, padded to a multiple of eight bytes.
fn push((count, out): &mut (u16, FieldWriter), kind: u16, content: &[u8]) {
    let length = (HEAD_BYTES + content.len()).next_multiple_of(8);
    let end = out.0.len() + length;
    out.u32(length as u32);
    out.u16(kind);
    out.u16(0);
    out.0.extend_from_slice(content);
    out.0.resize(end, 0);
    *count += 1;
}

/// Reads `count` extensions, skipping unknown types as Redis does.
pub(super) fn read(
    input: &mut FieldReader<'_>,
    count: u16,
    ids: &mut Ids,
) -> Result<Extensions, WireError> {
    let mut found = Extensions::default();
    let mut names = AnnouncedNames::default();
    for _ in 0..count {
        let (length, kind, _unused) = (input.u32()? as usize, input.u16()?, input.u16()?);
        let length = length.checked_sub(HEAD_BYTES).ok_or(WireError::Malformed)?;
        let mut content = FieldReader(input.take(length)?);
        match kind {
            HOST_NAME => names.host = text(content.0),
            HUMAN_NAME => names.human = text(content.0),
            FORGOTTEN => {
                let node = content.some_name(ids)?;
                let seconds = i64::try_from(content.u64()?).unwrap_or(i64::MAX);
                found.forgotten.push((node, seconds));
            }
            SHARD => {
                let id = NodeId::from_argument(content.take(NAME_BYTES)?);
                found.shard = Some(ids.intern(id.ok_or(WireError::Malformed)?.to_shard_id()));
            }
            _ => {}
        }
    }
    if !(names.host.is_empty() && names.human.is_empty()) {
        found.names = Some(Arc::new(names));
    }
    Ok(found)
}

/// Decodes a NUL-terminated string.
fn text(bytes: &[u8]) -> String {
    let end = bytes.iter().position(|&byte| byte == 0).unwrap_or(bytes.len());
    String::from_utf8_lossy(&bytes[..end]).into_owned()
}
