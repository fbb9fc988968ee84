//! Cluster bus messages, equivalent to `clusterMsg` in Redis (§4).
//!
//! Packets return to a [`PacketPool`] after delivery, so a cluster in a steady state allocates
//! nothing.

use std::sync::Arc;

use crate::wire::flags::Flags;
use crate::wire::section::GossipSection;
use sim_core::{EndpointIx, Ids, NodeIx, SlotSet};
use sim_store::keys::{Footprint, MemoryUsage};

/// A config epoch or `currentEpoch` value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Epoch(pub u64);

impl Epoch {
    /// Returns the next epoch, wrapping to 0 on overflow.
    #[must_use]
    pub fn next(self) -> Epoch {
        Epoch(self.0.wrapping_add(1))
    }
}

impl std::fmt::Display for Epoch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

/// The type of a message (§4.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum MessageType {
    /// A heartbeat with a gossip section.
    Ping = 0,
    /// The reply to PING or MEET, also broadcast to announce a configuration change.
    Pong = 1,
    /// A PING that asks the receiver to add the sender.
    Meet = 2,
    /// Announces that a node has been marked as FAIL.
    Fail = 3,
    /// Forwards a pub/sub message.
    Publish = 4,
    /// A replica's request for a failover vote.
    AuthRequest = 5,
    /// A master's vote.
    AuthAck = 6,
    /// Corrects the receiver's stale view of a node's slots.
    Update = 7,
    /// Asks a master to pause writes for a manual failover.
    MfStart = 8,
    /// A module message. The simulator never sends real module messages.
    ///
    /// This type also represents PUBLISHSHARD (Redis 7.0) when the body is a publication, and
    /// FAILOVER_AUTH_NACK (Valkey 9.2) when it is a denied vote.
    /// Adding separate variants would break downstream code that matches on this enum.
    Module = 9,
}

impl MessageType {
    /// The number of message types.
    #[doc(hidden)]
    pub const COUNT: usize = 10;

    /// All message types, in numeric order.
    #[doc(hidden)]
    pub const ALL: [MessageType; MessageType::COUNT] = [
        MessageType::Ping,
        MessageType::Pong,
        MessageType::Meet,
        MessageType::Fail,
        MessageType::Publish,
        MessageType::AuthRequest,
        MessageType::AuthAck,
        MessageType::Update,
        MessageType::MfStart,
        MessageType::Module,
    ];

    /// Returns the name used in the `CLUSTER INFO` counters (§4.1).
    #[doc(hidden)]
    #[must_use]
    pub const fn counter_name(self) -> &'static str {
        match self {
            MessageType::Ping => "ping",
            MessageType::Pong => "pong",
            MessageType::Meet => "meet",
            MessageType::Fail => "fail",
            MessageType::Publish => "publish",
            MessageType::AuthRequest => "auth-req",
            MessageType::AuthAck => "auth-ack",
            MessageType::Update => "update",
            MessageType::MfStart => "mfstart",
            MessageType::Module => "module",
        }
    }
}

/// The type number of FAILOVER_AUTH_NACK on the wire.
pub const NACK_TYPE_NUMBER: usize = MessageType::COUNT + 1;

/// The message counter names in `CLUSTER INFO`: one per type, plus `publishshard` and `auth-nack`.
pub const COUNTERS: [&str; MessageType::COUNT + 2] = {
    let mut names = ["publishshard"; MessageType::COUNT + 2];
    names[NACK_TYPE_NUMBER] = "auth-nack";
    let mut at = 0;
    while at < MessageType::COUNT {
        names[at] = MessageType::ALL[at].counter_name();
        at += 1;
    }
    names
};

/// The payload of a message, apart from gossip.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Body {
    #[default]
    Empty,
    /// The node that was marked as FAIL.
    Fail(NodeIx),
    /// A pub/sub message.
    Publish { channel: Vec<u8>, message: Vec<u8> },
    /// A node's slots and config epoch.
    Update { node: NodeIx, config_epoch: Epoch, slots: Arc<SlotSet> },
    /// The denial of a vote request for `epoch`.
    Nack { epoch: Epoch, reason: NackReason },
}

impl Body {
    /// Returns the [type number](Packet::type_number) of a message of this `kind` with this body.
    #[must_use]
    #[inline]
    pub fn type_number(&self, kind: MessageType) -> usize {
        match (kind, self) {
            (MessageType::Module, Body::Publish { .. }) => MessageType::COUNT,
            (MessageType::Module, Body::Nack { .. }) => NACK_TYPE_NUMBER,
            _ => kind as usize,
        }
    }
}

/// The reason in a FAILOVER_AUTH_NACK, with its number on the wire.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NackReason {
    NotSafe = 1,
    OldEpoch,
    AlreadyVoted,
    RequesterIsMaster,
    MasterUnknown,
    MasterUp,
    StaleConfig,
}

impl NackReason {
    const NAMES: [(NackReason, &str); 7] = [
        (NackReason::NotSafe, "not-safe"),
        (NackReason::OldEpoch, "req-epoch-old"),
        (NackReason::AlreadyVoted, "already-voted"),
        (NackReason::RequesterIsMaster, "req-is-primary"),
        (NackReason::MasterUnknown, "no-primary"),
        (NackReason::MasterUp, "primary-up"),
        (NackReason::StaleConfig, "stale-config"),
    ];

    #[must_use]
    pub fn from_number(number: u8) -> Option<NackReason> {
        let (reason, _) = NackReason::NAMES.get(usize::from(number).checked_sub(1)?)?;
        Some(*reason)
    }

    /// Returns true if the voter may answer differently in a new epoch.
    pub(crate) const fn is_worth_a_retry(self) -> bool {
        matches!(self, NackReason::OldEpoch | NackReason::AlreadyVoted | NackReason::StaleConfig)
    }
}

/// Formats the reason as the server logs it.
impl std::fmt::Display for NackReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(NackReason::NAMES[*self as usize - 1].1)
    }
}

/// A cluster bus message (§4.2).
#[derive(Debug, Clone)]
pub struct Packet {
    pub kind: MessageType,
    /// The sender's node ID.
    pub sender: NodeIx,
    /// The sender's announced address. If its `ip` is `None`, the receiver uses the connection's
    /// peer address.
    pub endpoint: EndpointIx,
    /// The sender's own flags.
    pub flags: Flags,
    pub current_epoch: Epoch,
    /// The sender's config epoch, or its master's if the sender is a replica.
    pub config_epoch: Epoch,
    /// The sender's replication offset.
    pub offset: u64,
    /// The slots of the sender, or of its master if it is a replica.
    pub slots: Arc<SlotSet>,
    /// The sender's master, or `None` if the sender is a master.
    pub replica_of: Option<NodeIx>,
    /// True if the sender's cluster state is `ok`.
    pub state_ok: bool,
    /// The PAUSED bit of `mflags`, set by a master during a manual failover.
    pub paused: bool,
    /// The FORCEACK bit of `mflags`, which requests a vote even though the master is not marked as
    /// FAIL.
    pub force_ack: bool,
    /// The gossip section of PING, PONG and MEET.
    pub gossip: GossipSection,
    /// The type-specific payload.
    pub body: Body,
}

/// The size of the message header in bytes (§4.2).
pub const HEADER_BYTES: u32 = 2_256;
/// The size of a gossip entry in bytes (§4.2.1).
pub const GOSSIP_BYTES: u32 = 104;

impl Packet {
    /// Returns the type number on the wire, which is also the index into [`COUNTERS`].
    #[must_use]
    pub fn type_number(&self) -> usize {
        self.body.type_number(self.kind)
    }

    /// Returns the length on the wire in bytes (§4.2.2).
    #[must_use]
    #[inline]
    pub fn wire_bytes(&self) -> u32 {
        let body = match &self.body {
            Body::Empty => GOSSIP_BYTES * self.gossip.len() as u32,
            Body::Fail(_) => 40,
            Body::Publish { channel, message } => 8 + (channel.len() + message.len()) as u32,
            Body::Update { .. } => 2_096,
            Body::Nack { .. } => 16,
        };
        HEADER_BYTES + body
    }
}

/// The capacity of a pool. The end of a partition releases far more packets than are reused.
const MAX_POOLED: usize = 8_192;

/// A pool of reusable packets.
#[derive(Debug)]
pub struct PacketPool {
    // Packets are passed around boxed, and the point of the pool is to reuse those allocations.
    #[allow(clippy::vec_box)]
    free: Vec<Box<Packet>>,
    empty_slot_set: Arc<SlotSet>,
}

impl Default for PacketPool {
    fn default() -> PacketPool {
        PacketPool { free: Vec::new(), empty_slot_set: Arc::new(SlotSet::default()) }
    }
}

impl PacketPool {
    /// Takes a packet from the pool and sets its type and sender. The other header fields may hold
    /// stale values, so the caller must fill them in.
    #[inline(always)]
    pub fn take(&mut self, kind: MessageType, sender: NodeIx) -> Box<Packet> {
        let mut packet = self.free.pop().unwrap_or_else(|| {
            Box::new(Packet {
                kind,
                sender,
                endpoint: Ids::EMPTY_ENDPOINT,
                flags: Flags::NONE,
                current_epoch: Epoch(0),
                config_epoch: Epoch(0),
                offset: 0,
                slots: Arc::clone(&self.empty_slot_set),
                replica_of: None,
                state_ok: false,
                paused: false,
                force_ack: false,
                gossip: GossipSection::default(),
                body: Body::Empty,
            })
        });
        packet.kind = kind;
        packet.sender = sender;
        packet
    }

    /// Returns a packet to the pool. Only the gossip and the body are cleared, because the next
    /// user overwrites the header.
    #[inline(always)]
    pub fn recycle(&mut self, mut packet: Box<Packet>) {
        if self.free.len() >= MAX_POOLED {
            return;
        }
        packet.gossip.clear();
        packet.body = Body::Empty;
        self.free.push(packet);
    }
}

/// The gossip section is not counted. Like the node tables, its size depends only on the number of
/// nodes.
impl Footprint for Packet {
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        if let Body::Publish { channel, message } = &self.body {
            usage.add_all([channel, message]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::section::Gossip;

    #[test]
    fn messages_have_their_length_on_the_wire_4_2_2() {
        let mut pool = PacketPool::default();
        let mut packet = pool.take(MessageType::Ping, NodeIx(0));
        assert_eq!(packet.wire_bytes(), 2_256);
        let entry = Gossip {
            node: NodeIx(1),
            endpoint: Ids::EMPTY_ENDPOINT,
            ping_sent: 0,
            pong_received: 0,
            flags: Flags::MASTER,
        };
        (0..3).for_each(|_| packet.gossip.push(entry));
        assert_eq!(packet.wire_bytes(), 2_568);
        packet.gossip.clear();
        packet.body = Body::Fail(NodeIx(1));
        assert_eq!(packet.wire_bytes(), 2_296);
        packet.body = Body::Publish { channel: b"ch".to_vec(), message: b"hello".to_vec() };
        assert_eq!(packet.wire_bytes(), 2_271);
        packet.body = Body::Update {
            node: NodeIx(1),
            config_epoch: Epoch(1),
            slots: Arc::new(SlotSet::default()),
        };
        assert_eq!(packet.wire_bytes(), 4_352);
    }

    #[test]
    fn each_type_has_its_number_and_its_name_in_the_counters_4_1() {
        let names = [
            "ping",
            "pong",
            "meet",
            "fail",
            "publish",
            "auth-req",
            "auth-ack",
            "update",
            "mfstart",
            "module",
            "publishshard",
            "auth-nack",
        ];
        assert_eq!(COUNTERS, names);
        for (number, kind) in MessageType::ALL.into_iter().enumerate() {
            assert_eq!(kind as usize, number);
        }
        let mut packet = PacketPool::default().take(MessageType::Module, NodeIx(0));
        packet.body = Body::Publish { channel: Vec::new(), message: Vec::new() };
        assert_eq!(COUNTERS[packet.type_number()], "publishshard");
    }
}
