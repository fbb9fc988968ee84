//! Encoding and decoding of cluster bus packets in the real wire format (§4.2).
//!
//! A decoded packet has the same fields and wire size as a real one. Use [`length`] to split a
//! stream into packets and [`decode`] to parse each one.

mod extensions;

pub(crate) use extensions::supports_extensions;

use std::net::IpAddr;
use std::sync::Arc;

use crate::codec::bus::extensions::{EncodedExtensions, SUPPORTS_EXTENSIONS};
use sim_core::{Endpoint, Ids, NodeId, NodeIx, SLOTS, SlotSet};
use sim_node::{
    Body, Capabilities, Epoch, Flags, Gossip, GossipSection, HEADER_BYTES, MessageType,
    NACK_TYPE_NUMBER, NackReason, Packet,
};

/// The first bytes of every packet.
pub const SIGNATURE: &[u8; 4] = b"RCmb";
const VERSION: u16 = 1;
const NAME_BYTES: usize = 40;
const IP_BYTES: usize = 46;
const SLOT_BYTES: usize = SLOTS as usize / 8;
const RESERVED_BYTES: usize = 30;
/// The size of the signature and length fields that start every packet.
const PREFIX_BYTES: usize = 8;
const CLUSTER_OK: u8 = 0;
const CLUSTER_FAIL: u8 = 1;
const PAUSED: u8 = 1;
const FORCE_ACK: u8 = 2;

/// An error from decoding a bus packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The signature is wrong or the length is shorter than a header. A node closes the link in
    /// this case (§3.6).
    #[error("bad message length or signature")]
    InvalidSignature,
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
    encode_with(packet, EncodedExtensions::default(), ids)
}

/// Encodes a packet for a receiver that [supports extensions](supports_extensions).
#[must_use]
pub(crate) fn encode_extended(packet: &Packet, ids: &Ids) -> Vec<u8> {
    match packet.kind {
        MessageType::Ping | MessageType::Pong | MessageType::Meet => {
            encode_with(packet, extensions::write(&packet.gossip.extensions, ids), ids)
        }
        _ => encode(packet, ids),
    }
}

fn encode_with(packet: &Packet, extensions: EncodedExtensions, ids: &Ids) -> Vec<u8> {
    let length = packet.wire_bytes() + extensions.bytes.len() as u32;
    let mut out = FieldWriter(Vec::with_capacity(length as usize));
    out.header(packet, length, extensions.count, ids);
    out.body(packet, ids);
    out.bytes(&extensions.bytes);
    out.0
}

/// Returns the length of the packet at the start of `bytes`, or `None` if more bytes are needed.
///
/// # Errors
/// Returns [`WireError::InvalidSignature`] if the prefix is invalid. The stream cannot be resynchronised
/// after that.
pub fn length(bytes: &[u8]) -> Result<Option<usize>, WireError> {
    // Reject a wrong signature even if only a part of it has arrived.
    let signature = &bytes[..SIGNATURE.len().min(bytes.len())];
    if !SIGNATURE.starts_with(signature) {
        return Err(WireError::InvalidSignature);
    }

    let Some(prefix) = bytes.get(..PREFIX_BYTES) else { return Ok(None) };
    let length = FieldReader(&prefix[SIGNATURE.len()..]).u32()?;
    if length < HEADER_BYTES {
        return Err(WireError::InvalidSignature);
    }
    Ok(Some(length as usize))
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
    let declared_length = length(bytes)?.ok_or(WireError::InvalidSignature)?;
    if declared_length != bytes.len() {
        return Err(WireError::Malformed);
    }

    let mut input = FieldReader(&bytes[PREFIX_BYTES..]);
    let version = input.u16()?;
    if version != VERSION {
        return Err(WireError::Malformed);
    }
    let DecodedHeader { mut packet, gossip_count, extension_count, is_nack } = input.header(ids)?;

    read_body(&mut input, &mut packet, gossip_count, is_nack, ids)?;
    if matches!(packet.kind, MessageType::Ping | MessageType::Pong | MessageType::Meet) {
        packet.gossip.extensions = extensions::read(&mut input, extension_count, ids)?;
    }

    let has_trailing_bytes = !input.0.is_empty();
    if has_trailing_bytes {
        return Err(WireError::Malformed);
    }
    Ok(packet)
}

/// Decodes a packet between real servers, which may be newer than the model. Extensions are
/// skipped. Returns `None` for an unknown type, which includes all packets with a light header.
///
/// # Errors
/// Fails if the packet has another protocol version, or if a known field is missing or invalid.
pub fn decode_known_parts(bytes: &[u8], ids: &mut Ids) -> Result<Option<Packet>, WireError> {
    let mut input = FieldReader(bytes);
    if !input.take(PREFIX_BYTES)?.starts_with(SIGNATURE) {
        return Err(WireError::InvalidSignature);
    }
    if input.u16()? != VERSION {
        return Err(WireError::Malformed);
    }

    let DecodedHeader { mut packet, gossip_count, is_nack, .. } = match input.header(ids) {
        Err(WireError::UnknownType(_)) => return Ok(None),
        header => header?,
    };
    read_body(&mut input, &mut packet, gossip_count, is_nack, ids)?;
    Ok(Some(packet))
}

/// Reads the part of a packet between its header and its extensions.
fn read_body(
    input: &mut FieldReader<'_>,
    packet: &mut Packet,
    gossip_count: u16,
    is_nack: bool,
    ids: &mut Ids,
) -> Result<(), WireError> {
    match packet.kind {
        MessageType::Ping | MessageType::Pong | MessageType::Meet => {
            for _ in 0..gossip_count {
                let entry = input.gossip(ids)?;
                packet.gossip.push(entry);
            }
        }
        MessageType::Fail => packet.body = Body::Fail(input.required_name(ids)?),
        // The model represents a NACK and a sharded PUBLISH as `Module`.
        MessageType::Module if is_nack => {
            let epoch = Epoch(input.u64()?);
            let [reason, ..] = input.array::<8>()?;
            let reason = NackReason::from_number(reason).ok_or(WireError::Malformed)?;
            packet.body = Body::Nack { epoch, reason };
        }
        MessageType::Publish | MessageType::Module => {
            let channel_len = input.u32()? as usize;
            let message_len = input.u32()? as usize;
            packet.body = Body::Publish {
                channel: input.take(channel_len)?.to_vec(),
                message: input.take(message_len)?.to_vec(),
            };
        }
        MessageType::Update => {
            packet.body = Body::Update {
                config_epoch: Epoch(input.u64()?),
                node: input.required_name(ids)?,
                slots: Arc::new(input.slots()?),
            };
        }
        MessageType::AuthRequest | MessageType::AuthAck | MessageType::MfStart => {}
    }
    Ok(())
}

struct DecodedHeader {
    /// The packet, without its gossip section and body.
    packet: Packet,
    gossip_count: u16,
    extension_count: u16,
    is_nack: bool,
}

/// The `CLUSTER_NODE_MULTI_MEET_SUPPORTED` bit of the sender's flags.
const MULTI_MEET: Flags = Flags(1 << 12);

fn sender_flags(packet: &Packet) -> Flags {
    if packet.gossip.sender_capabilities.contains(Capabilities::MULTI_MEET) {
        return packet.flags | MULTI_MEET;
    }
    packet.flags
}

/// Returns the first byte of the header's `mflags` field.
fn message_flags(packet: &Packet) -> u8 {
    let mut flags = 0;
    if packet.paused {
        flags |= PAUSED;
    }
    if packet.force_ack {
        flags |= FORCE_ACK;
    }
    let is_announced = packet.gossip.sender_capabilities.contains(Capabilities::EXTENSIONS);
    if is_announced || packet.gossip.extensions.shard.is_some() {
        flags |= SUPPORTS_EXTENSIONS;
    }
    flags
}

/// A writer for big-endian fields.
struct FieldWriter(Vec<u8>);

impl FieldWriter {
    fn bytes(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn slots(&mut self, slots: &SlotSet) {
        self.0.extend(slots.bytes());
    }

    fn u8(&mut self, value: u8) {
        self.0.push(value);
    }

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
    fn header(&mut self, packet: &Packet, length: u32, extension_count: u16, ids: &Ids) {
        let endpoint = ids.endpoint(packet.endpoint);

        // The fields are in the order of Redis's `clusterMsg` struct.
        self.bytes(SIGNATURE);
        self.u32(length);
        self.u16(VERSION);
        self.u16(endpoint.port);
        self.u16(packet.type_number() as u16);
        self.u16(packet.gossip.len() as u16);

        self.u64(packet.current_epoch.0);
        self.u64(packet.config_epoch.0);
        self.u64(packet.offset);
        self.name(Some(packet.sender), ids);
        self.slots(&packet.slots);
        self.name(packet.replica_of, ids);

        self.ip(&endpoint);
        self.u16(extension_count);
        self.bytes(&[0; RESERVED_BYTES]);
        self.u16(endpoint.pport);
        self.u16(endpoint.cport);

        self.u16(sender_flags(packet).0);
        self.u8(if packet.state_ok { CLUSTER_OK } else { CLUSTER_FAIL });
        self.bytes(&[message_flags(packet), 0, 0]);
    }

    /// Writes the packet's body or, if it has none, its gossip section.
    fn body(&mut self, packet: &Packet, ids: &Ids) {
        match &packet.body {
            Body::Empty => {
                for entry in packet.gossip.iter() {
                    self.gossip(&entry, ids);
                }
            }
            Body::Fail(about) => self.name(Some(*about), ids),
            Body::Publish { channel, message } => {
                self.u32(channel.len() as u32);
                self.u32(message.len() as u32);
                self.bytes(channel);
                self.bytes(message);
            }
            Body::Update { node, config_epoch, slots } => {
                self.u64(config_epoch.0);
                self.name(Some(*node), ids);
                self.slots(slots);
            }
            Body::Nack { epoch, reason } => {
                self.u64(epoch.0);
                self.bytes(&[*reason as u8, 0, 0, 0, 0, 0, 0, 0]);
            }
        }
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

    fn required_name(&mut self, ids: &mut Ids) -> Result<NodeIx, WireError> {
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

    /// Interprets the type field of the header.
    fn message_type(number: u16) -> Result<MessageType, WireError> {
        // The model represents a sharded PUBLISH and a NACK as `Module`.
        if [MessageType::COUNT, NACK_TYPE_NUMBER].contains(&number.into()) {
            return Ok(MessageType::Module);
        }

        // Real module messages have no known format, so they are rejected.
        let supported = &MessageType::ALL[..MessageType::Module as usize];
        supported.get(usize::from(number)).copied().ok_or(WireError::UnknownType(number))
    }

    /// Reads the header, starting at the port field.
    fn header(&mut self, ids: &mut Ids) -> Result<DecodedHeader, WireError> {
        let port = self.u16()?;
        let type_number = self.u16()?;
        let kind = Self::message_type(type_number)?;
        let is_nack = usize::from(type_number) == NACK_TYPE_NUMBER;
        let gossip_count = self.u16()?;

        let current_epoch = Epoch(self.u64()?);
        let config_epoch = Epoch(self.u64()?);
        let offset = self.u64()?;
        let sender = self.required_name(ids)?;
        let slots = Arc::new(self.slots()?);
        let replica_of = self.name(ids)?;

        let ip = self.ip()?;
        let extension_count = self.u16()?;
        self.take(RESERVED_BYTES)?;
        let pport = self.u16()?;
        let cport = self.u16()?;

        let flags = Flags(self.u16()?);
        let state_ok = self.u8()? == CLUSTER_OK;
        let [mflags, _, _] = self.array()?;

        let mut gossip = GossipSection::default();
        gossip.sender_capabilities.set(Capabilities::EXTENSIONS, mflags & SUPPORTS_EXTENSIONS != 0);
        gossip.sender_capabilities.set(Capabilities::MULTI_MEET, flags.any(MULTI_MEET));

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
            gossip,
            body: Body::Empty,
        };
        Ok(DecodedHeader { packet, gossip_count, extension_count, is_nack })
    }

    fn gossip(&mut self, ids: &mut Ids) -> Result<Gossip, WireError> {
        let node = self.required_name(ids)?;
        let ping_sent = self.u32()?;
        let pong_received = self.u32()?;
        let ip = self.ip()?;
        let port = self.u16()?;
        let cport = self.u16()?;
        let flags = Flags(self.u16()?);
        let pport = self.u16()?;
        let _unused = self.u16()?;

        let endpoint = ids.intern_endpoint(Endpoint { ip, port, cport, pport });
        Ok(Gossip { node, endpoint, ping_sent, pong_received, flags })
    }
}

#[cfg(test)]
mod tests;
