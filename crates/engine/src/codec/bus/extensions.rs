//! The ping extensions added in Redis 7.0: host names, the shard ID and forgotten nodes.
//!
//! Extensions follow the gossip section. A node advertises support for them with a flag in every
//! packet (see [`supports_extensions`]).

use std::sync::Arc;

use crate::codec::bus::{FieldReader, NAME_BYTES, WireError};
use sim_core::{Ids, NodeId};
use sim_node::{AnnouncedNames, Extensions};

/// The `CLUSTERMSG_FLAG0_EXT_DATA` bit, which advertises support for extensions.
pub(super) const SUPPORTS_EXTENSIONS: u8 = 4;
/// The offset of `mflags[0]` in a packet.
const FLAG_OFFSET: usize = 2_253;
/// The size of an extension header: the length, the type and two unused bytes.
const HEADER_BYTES: usize = 8;

const HOST_NAME: u16 = 0;
const HUMAN_NAME: u16 = 1;
const FORGOTTEN_NODE: u16 = 2;
const SHARD_ID: u16 = 3;
const REPLICA_PRIORITY: u16 = 9;

/// Returns true if the sender of a packet supports extensions.
#[must_use]
pub(crate) fn supports_extensions(packet: &[u8]) -> bool {
    packet.get(FLAG_OFFSET).is_some_and(|flags| flags & SUPPORTS_EXTENSIONS != 0)
}

/// The extensions of one packet in wire format.
#[derive(Default)]
pub(super) struct EncodedExtensions {
    pub(super) count: u16,
    pub(super) bytes: Vec<u8>,
}

impl EncodedExtensions {
    /// Appends one extension, padded to a multiple of eight bytes.
    fn push(&mut self, kind: u16, content: &[u8]) {
        let length = (HEADER_BYTES + content.len()).next_multiple_of(8);
        let padded_end = self.bytes.len() + length;

        self.bytes.extend((length as u32).to_be_bytes());
        self.bytes.extend(kind.to_be_bytes());
        self.bytes.extend([0; 2]);
        self.bytes.extend_from_slice(content);
        self.bytes.resize(padded_end, 0);
        self.count += 1;
    }
}

/// Encodes the extensions that follow the gossip section of a PING, PONG or MEET.
pub(super) fn write(extensions: &Extensions, ids: &Ids) -> EncodedExtensions {
    let mut out = EncodedExtensions::default();

    if let Some(names) = &extensions.names {
        for (kind, name) in [(HOST_NAME, &names.host), (HUMAN_NAME, &names.human_nodename)] {
            if !name.is_empty() {
                out.push(kind, &[name.as_bytes(), b"\0"].concat());
            }
        }
        if names.replica_priority != 0 {
            out.push(REPLICA_PRIORITY, &names.replica_priority.to_be_bytes());
        }
    }

    for &(node, seconds) in &extensions.forgotten {
        let node_id = ids.id(node).to_string();
        let ttl = seconds.max(0).to_be_bytes();
        out.push(FORGOTTEN_NODE, &[node_id.as_bytes(), &ttl].concat());
    }

    // The model identifies a shard by the node that created it.
    if let Some(shard) = extensions.shard {
        let shard_id = ids.id(shard).to_shard_id().to_string();
        out.push(SHARD_ID, shard_id.as_bytes());
    }
    out
}

/// Reads `count` extensions, skipping unknown types as Redis does.
pub(super) fn read(
    input: &mut FieldReader<'_>,
    count: u16,
    ids: &mut Ids,
) -> Result<Extensions, WireError> {
    let mut extensions = Extensions::default();
    let mut names = AnnouncedNames::default();

    for _ in 0..count {
        let total_len = input.u32()? as usize;
        let kind = input.u16()?;
        let _unused = input.u16()?;
        let content_len = total_len.checked_sub(HEADER_BYTES).ok_or(WireError::Malformed)?;
        let content = input.take(content_len)?;

        let mut fields = FieldReader(content);
        match kind {
            HOST_NAME => names.host = text(content),
            HUMAN_NAME => names.human_nodename = text(content),
            REPLICA_PRIORITY => names.replica_priority = fields.u32()?,
            FORGOTTEN_NODE => {
                let node = fields.required_name(ids)?;
                let seconds = i64::try_from(fields.u64()?).unwrap_or(i64::MAX);
                extensions.forgotten.push((node, seconds));
            }
            SHARD_ID => {
                let digits = fields.take(NAME_BYTES)?;
                let id = NodeId::from_argument(digits).ok_or(WireError::Malformed)?;
                // The conversion is its own inverse, so this yields the ID of the shard's founder.
                extensions.shard = Some(ids.intern(id.to_shard_id()));
            }
            _ => {}
        }
    }

    if names != AnnouncedNames::default() {
        extensions.names = Some(Arc::new(names));
    }
    Ok(extensions)
}

/// Decodes a NUL-terminated string.
fn text(bytes: &[u8]) -> String {
    let end = bytes.iter().position(|&byte| byte == 0).unwrap_or(bytes.len());
    String::from_utf8_lossy(&bytes[..end]).into_owned()
}
