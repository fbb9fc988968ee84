//! Encoding and decoding of cluster bus packets in the real wire format (§4.2).
//!
//! A decoded packet has the same fields and wire size as a real one. Use [`length`] to split a
//! stream into packets and [`decode`] to parse each one.

mod extensions;

pub use extensions::supports_extensions;

use std::net::IpAddr;
use std::sync::Arc;

use crate::codec::bus::extensions::SUPPORTS_EXTENSIONS;
use sim_node::wire::flags::Flags;
use sim_node::wire::packet::{Body, Epoch, HEADER_BYTES, MessageType, Packet};
use sim_node::wire::section::{Gossip, GossipSection};
use sim_store::id::{Endpoint, Ids, NodeId, NodeIx};
use sim_store::slot::{SLOTS, SlotSet};

const SIGNATURE: &[u8; 4] = b"RCmb";
const VERSION: u16 = 1;
const NAME_BYTES: usize = 40;
const IP_BYTES: usize = 46;
const SLOT_BYTES: usize = SLOTS as usize / 8;
const RESERVED_BYTES: usize = 30;
/// The size of the signature and length fields that start every packet.
const PREFIX_BYTES: usize = 8;
const PAUSED: u8 = 1;
const FORCE_ACK: u8 = 2;

/// An error from decoding a bus packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The signature is wrong or the length is shorter than a header. A node closes the link in
    /// this case (§3.6).
    #[error("bad message length or signature")]
    Signature,
    /// The protocol version is wrong or the length does not match the contents. A node ignores such
    /// a packet (§4.2.3).
    #[error("malformed packet or unsupported protocol version")]
    Malformed,
    /// The packet type is unknown or is `MODULE`, which is not simulated.
    #[error("unknown packet type {0}")]
    UnknownType(u16),
}

/// Encodes a packet without extensions.
#[must_use]
pub fn encode(packet: &Packet, ids: &Ids) -> Vec<u8> {
    encode_with(packet, (0, Vec::new()), ids)
}

/// Encodes a packet for a receiver that [supports extensions](supports_extensions).
#[must_use]
pub fn encode_extended(packet: &Packet, ids: &Ids) -> Vec<u8> {
    match packet.kind {
        MessageType::Ping | MessageType::Pong | MessageType::Meet => {
            encode_with(packet, extensions::write(&packet.gossip.extensions, ids), ids)
        }
        _ => encode(packet, ids),
    }
}

fn encode_with(packet: &Packet, (count, extensions): (u16, Vec<u8>), ids: &Ids) -> Vec<u8> {
    let length = packet.wire_bytes() + extensions.len() as u32;
    let mut out = FieldWriter(Vec::with_capacity(length as usize));
    out.header(packet, (length, count), ids);
    match &packet.body {
        Body::Empty => packet.gossip.iter().for_each(|entry| out.gossip(&entry, ids)),
        Body::Fail(about) => out.name(Some(*about), ids),
        Body::Publish { channel, message } => {
            out.u32(channel.len() as u32);
            out.u32(message.len() as u32);
            out.0.extend_from_slice(channel);
            out.0.extend_from_slice(message);
        }
        Body::Update { node, config_epoch, slots } => {
            out.u64(config_epoch.0);
            out.name(Some(*node), ids);
            out.0.extend(slots.bytes());
        }
    }
    out.0.extend(extensions);
    out.0
}

/// Returns the length of the packet at the start of `bytes`, or `None` if more bytes are needed.
///
/// # Errors
/// Returns [`WireError::Signature`] if the prefix is invalid. The stream cannot be resynchronised
/// after that.
pub fn length(bytes: &[u8]) -> Result<Option<usize>, WireError> {
    let signature = &bytes[..SIGNATURE.len().min(bytes.len())];
    if !SIGNATURE.starts_with(signature) {
        return Err(WireError::Signature);
    }
    let Some(prefix) = bytes.get(..PREFIX_BYTES) else { return Ok(None) };
    let length = FieldReader(&prefix[SIGNATURE.len()..]).u32()?;
    if length < HEADER_BYTES { Err(WireError::Signature) } else { Ok(Some(length as usize)) }
}

/// Returns the client port that the sender announces in a packet's header.
#[must_use]
pub fn sender_port(packet: &[u8]) -> Option<u16> {
    FieldReader(packet.get(PREFIX_BYTES + 2..)?).u16().ok()
}

/// Decodes a packet, interning any new node IDs and addresses.
///
/// # Errors
/// Returns an error unless `bytes` is exactly one valid packet.
pub fn decode(bytes: &[u8], ids: &mut Ids) -> Result<Packet, WireError> {
    let length = length(bytes)?.ok_or(WireError::Signature)?;
    if length != bytes.len() {
        return Err(WireError::Malformed);
    }
    let mut input = FieldReader(&bytes[PREFIX_BYTES..]);
    if input.u16()? != VERSION {
        return Err(WireError::Malformed);
    }
    let (mut packet, entries, extensions) = input.header(ids)?;
    match packet.kind {
        MessageType::Ping | MessageType::Pong | MessageType::Meet => {
            for _ in 0..entries {
                let entry = input.gossip(ids)?;
                packet.gossip.push(entry);
            }
            packet.gossip.extensions = extensions::read(&mut input, extensions, ids)?;
        }
        MessageType::Fail => packet.body = Body::Fail(input.some_name(ids)?),
        MessageType::Publish | MessageType::Module => {
            let (channel, message) = (input.u32()? as usize, input.u32()? as usize);
            packet.body = Body::Publish {
                channel: input.take(channel)?.to_vec(),
                message: input.take(message)?.to_vec(),
            };
        }
        MessageType::Update => {
            packet.body = Body::Update {
                config_epoch: Epoch(input.u64()?),
                node: input.some_name(ids)?,
                slots: Arc::new(input.slots()?),
            };
        }
        MessageType::AuthRequest | MessageType::AuthAck | MessageType::MfStart => {}
    }
    if input.0.is_empty() { Ok(packet) } else { Err(WireError::Malformed) }
}

/// A writer for big-endian fields.
struct FieldWriter(Vec<u8>);

impl FieldWriter {
    fn u16(&mut self, value: u16) {
        self.0.extend_from_slice(&value.to_be_bytes());
    }

    fn u32(&mut self, value: u32) {
        self.0.extend_from_slice(&value.to_be_bytes());
    }

    fn u64(&mut self, value: u64) {
        self.0.extend_from_slice(&value.to_be_bytes());
    }

    /// Writes a node ID as 40 hex digits, or 40 zero bytes for `None`.
    fn name(&mut self, node: Option<NodeIx>, ids: &Ids) {
        match node {
            Some(node) => self.0.extend_from_slice(ids.id(node).to_string().as_bytes()),
            None => self.0.extend_from_slice(&[0; NAME_BYTES]),
        }
    }

    fn ip(&mut self, endpoint: &Endpoint) {
        let start = self.0.len();
        self.0.extend_from_slice(endpoint.ip_text().as_bytes());
        self.0.resize(start + IP_BYTES, 0);
    }

    /// Writes the packet header with the given total length and extension count.
    fn header(&mut self, packet: &Packet, (length, extensions): (u32, u16), ids: &Ids) {
        let endpoint = ids.endpoint(packet.endpoint);
        self.0.extend_from_slice(SIGNATURE);
        self.u32(length);
        self.u16(VERSION);
        self.u16(endpoint.port);
        self.u16(packet.number() as u16);
        self.u16(packet.gossip.len() as u16);
        self.u64(packet.current_epoch.0);
        self.u64(packet.config_epoch.0);
        self.u64(packet.offset);
        self.name(Some(packet.sender), ids);
        self.0.extend(packet.slots.bytes());
        self.name(packet.replica_of, ids);
        self.ip(&endpoint);
        self.u16(extensions);
        self.0.extend_from_slice(&[0; RESERVED_BYTES]);
        self.u16(endpoint.pport);
        self.u16(endpoint.cport);
        self.u16(packet.flags.0);
        self.0.push(u8::from(!packet.state_ok));
        let paused = if packet.paused { PAUSED } else { 0 };
        let force_ack = if packet.force_ack { FORCE_ACK } else { 0 };
        // Every version that has shard IDs also supports extensions.
        let takes = packet.gossip.extensions.shard.map_or(0, |_| SUPPORTS_EXTENSIONS);
        self.0.extend_from_slice(&[paused | force_ack | takes, 0, 0]);
    }

    fn gossip(&mut self, entry: &Gossip, ids: &Ids) {
        let endpoint = ids.endpoint(entry.endpoint);
        self.name(Some(entry.node), ids);
        self.u32(entry.ping_sent);
        self.u32(entry.pong_received);
        self.ip(&endpoint);
        self.u16(endpoint.port);
        self.u16(endpoint.cport);
        self.u16(entry.flags.0);
        self.u16(endpoint.pport);
        self.u16(0);
    }
}

/// A reader for big-endian fields.
struct FieldReader<'a>(&'a [u8]);

impl<'a> FieldReader<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [u8], WireError> {
        let (field, rest) = self.0.split_at_checked(count).ok_or(WireError::Malformed)?;
        self.0 = rest;
        Ok(field)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], WireError> {
        self.take(N)?.try_into().map_err(|_| WireError::Malformed)
    }

    fn u8(&mut self) -> Result<u8, WireError> {
        Ok(u8::from_be_bytes(self.array()?))
    }

    fn u16(&mut self) -> Result<u16, WireError> {
        Ok(u16::from_be_bytes(self.array()?))
    }

    fn u32(&mut self) -> Result<u32, WireError> {
        Ok(u32::from_be_bytes(self.array()?))
    }

    fn u64(&mut self) -> Result<u64, WireError> {
        Ok(u64::from_be_bytes(self.array()?))
    }

    fn name(&mut self, ids: &mut Ids) -> Result<Option<NodeIx>, WireError> {
        let digits = self.take(NAME_BYTES)?;
        if digits.iter().all(|&byte| byte == 0) {
            return Ok(None);
        }
        let id = NodeId::from_argument(digits).ok_or(WireError::Malformed)?;
        Ok(Some(ids.intern(id)))
    }

    fn some_name(&mut self, ids: &mut Ids) -> Result<NodeIx, WireError> {
        self.name(ids)?.ok_or(WireError::Malformed)
    }

    fn ip(&mut self) -> Result<Option<IpAddr>, WireError> {
        let field = self.take(IP_BYTES)?;
        let end = field.iter().position(|&byte| byte == 0).unwrap_or(IP_BYTES);
        if end == 0 {
            return Ok(None);
        }
        let text = std::str::from_utf8(&field[..end]).map_err(|_| WireError::Malformed)?;
        text.parse().map(Some).map_err(|_| WireError::Malformed)
    }

    fn slots(&mut self) -> Result<SlotSet, WireError> {
        Ok(SlotSet::from_bytes(&self.array::<SLOT_BYTES>()?))
    }

    /// Reads the header, starting at the port field. Also returns the number of gossip entries and
    /// the number of extensions.
    fn header(&mut self, ids: &mut Ids) -> Result<(Packet, u16, u16), WireError> {
        let port = self.u16()?;
        let number = self.u16()?;
        let kind = match usize::from(number) {
            MessageType::COUNT => Some(MessageType::Module),
            // Module messages have no known format, so they are rejected.
            number => MessageType::ALL[..MessageType::Module as usize].get(number).copied(),
        };
        let kind = kind.ok_or(WireError::UnknownType(number))?;
        let entries = self.u16()?;
        let [current_epoch, config_epoch] = [Epoch(self.u64()?), Epoch(self.u64()?)];
        let offset = self.u64()?;
        let sender = self.some_name(ids)?;
        let slots = Arc::new(self.slots()?);
        let replica_of = self.name(ids)?;
        let ip = self.ip()?;
        let extensions = self.u16()?;
        self.take(RESERVED_BYTES)?;
        let [pport, cport] = [self.u16()?, self.u16()?];
        let flags = Flags(self.u16()?);
        let state_ok = self.u8()? == 0;
        let [mflags, _, _] = self.array()?;
        let packet = Packet {
            kind,
            sender,
            endpoint: ids.intern_endpoint(Endpoint { ip, port, cport, pport }),
            flags,
            current_epoch,
            config_epoch,
            offset,
            slots,
            replica_of,
            state_ok,
            paused: mflags & PAUSED != 0,
            force_ack: mflags & FORCE_ACK != 0,
            gossip: GossipSection::default(),
            body: Body::Empty,
        };
        Ok((packet, entries, extensions))
    }

    fn gossip(&mut self, ids: &mut Ids) -> Result<Gossip, WireError> {
        let node = self.some_name(ids)?;
        let [ping_sent, pong_received] = [self.u32()?, self.u32()?];
        let ip = self.ip()?;
        let [port, cport] = [self.u16()?, self.u16()?];
        let flags = Flags(self.u16()?);
        let [pport, _unused] = [self.u16()?, self.u16()?];
        let endpoint = ids.intern_endpoint(Endpoint { ip, port, cport, pport });
        Ok(Gossip { node, endpoint, ping_sent, pong_received, flags })
    }
}

#[cfg(test)]
mod tests;
