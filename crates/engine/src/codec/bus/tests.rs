//! Round-trip and layout tests for the bus wire format (§4.2).

use std::net::IpAddr;
use std::sync::Arc;

use proptest::prelude::*;

use super::{
    FORCE_ACK, MULTI_MEET, WireError, decode, encode, encode_extended, length, supports_extensions,
};
use sim_core::{Endpoint, Ids, NodeId, SLOTS, Slot, SlotSet};
use sim_node::{
    AnnouncedNames, Body, Capabilities, Epoch, Extensions, Flags, Gossip, GossipSection,
    HEADER_BYTES, MessageType, Packet, PacketPool,
};

fn an_id() -> impl Strategy<Value = NodeId> {
    "[0-9a-f]{40}".prop_map(|text| text.parse().unwrap())
}

fn an_endpoint() -> impl Strategy<Value = Endpoint> {
    (any::<Option<IpAddr>>(), any::<[u16; 3]>()).prop_map(|(ip, [port, cport, pport])| Endpoint {
        ip,
        port,
        cport,
        pport,
    })
}

fn slots() -> impl Strategy<Value = Arc<SlotSet>> {
    prop::collection::vec(0..SLOTS, 0..50)
        .prop_map(|numbers| Arc::new(numbers.into_iter().filter_map(Slot::new).collect()))
}

prop_compose! {
    fn a_packet()(
        kind in prop::sample::select(&MessageType::ALL[..]),
        names in prop::collection::vec(an_id(), 3),
        master in prop::option::of(an_id()),
        endpoint in an_endpoint(),
        numbers in any::<[u64; 4]>(),
        bits in any::<[bool; 3]>(),
        flags in any::<u16>(),
        (slots, more) in (slots(), slots()),
        entries in prop::collection::vec((an_id(), an_endpoint(), any::<[u32; 2]>(), any::<u16>()), 0..5),
        texts in any::<[Vec<u8>; 2]>(),
    ) -> (Packet, Ids) {
        let mut ids = Ids::new();
        let sender = ids.intern(names[0]);
        let about = ids.intern(names[1]);
        let [current, config, offset, other] = numbers;
        let has_gossip = matches!(kind, MessageType::Ping | MessageType::Pong | MessageType::Meet);
        let mut gossip: GossipSection = entries.into_iter().filter(|_| has_gossip).map(|(id, at, times, flags)| Gossip {
            node: ids.intern(id),
            endpoint: ids.intern_endpoint(at),
            ping_sent: times[0],
            pong_received: times[1],
            flags: Flags(flags),
        }).collect();
        let body = match kind {
            MessageType::Fail => Body::Fail(about),
            MessageType::Publish | MessageType::Module => {
                let [channel, message] = texts;
                Body::Publish { channel, message }
            }
            MessageType::Update => {
                Body::Update { node: about, config_epoch: Epoch(other), slots: more }
            }
            _ => Body::Empty,
        };
        gossip.sender_capabilities.set(Capabilities::MULTI_MEET, Flags(flags).any(MULTI_MEET));
        let packet = Packet {
            kind,
            sender,
            endpoint: ids.intern_endpoint(endpoint),
            flags: Flags(flags),
            current_epoch: Epoch(current),
            config_epoch: Epoch(config),
            offset,
            slots,
            replica_of: master.map(|id| ids.intern(id)),
            state_ok: bits[0],
            paused: bits[1],
            force_ack: bits[2],
            gossip,
            body,
        };
        (packet, ids)
    }
}

proptest! {
    #[test]
    fn packet_round_trips_4_2((packet, mut ids) in a_packet()) {
        let bytes = encode(&packet, &ids);
        prop_assert_eq!(bytes.len(), packet.wire_bytes() as usize);
        let back = decode(&bytes, &mut ids).unwrap();
        prop_assert_eq!(format!("{back:?}"), format!("{packet:?}"));
    }

    #[test]
    fn decoding_corrupt_packets_never_panics(
        (packet, mut ids) in a_packet(),
        cut in any::<prop::sample::Index>(),
        wrong in any::<u8>(),
    ) {
        let mut bytes = encode(&packet, &ids);
        let at = cut.index(bytes.len());
        bytes[at] ^= wrong;
        let _ = decode(&bytes, &mut ids);
        bytes.truncate(at);
        prop_assert!(decode(&bytes, &mut ids).is_err());
    }

    #[test]
    fn reading_packets_of_random_bytes_never_panics(
        kind in 0..12_u8,
        length in HEADER_BYTES as usize..5_000,
        drawn in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..60),
    ) {
        let mut bytes = vec![0; length];
        for (at, byte) in drawn {
            bytes[at.index(length)] = byte;
        }
        let _ = decode(&bytes, &mut Ids::new());
        bytes[..4].copy_from_slice(b"RCmb");
        bytes[4..8].copy_from_slice(&(length as u32).to_be_bytes());
        bytes[8..10].copy_from_slice(&[0, 1]);
        bytes[12..14].copy_from_slice(&[0, kind]);
        let _ = decode(&bytes, &mut Ids::new());
    }

    #[test]
    fn length_finds_packet_boundaries((packet, ids) in a_packet(), cut in 0..2_256_usize) {
        let bytes = encode(&packet, &ids);
        let stream = [&bytes[..], &bytes[..]].concat();
        prop_assert_eq!(length(&stream), Ok(Some(bytes.len())));
        prop_assert_eq!(length(&bytes[..cut]), Ok((cut >= 8).then_some(bytes.len())));
    }
}

#[test]
fn field_offsets_match_redis_4_2() {
    let mut ids = Ids::new();
    let sender = ids.intern("9f876cbd724438705f7a5ee8bfda9c4d7999aaba".parse().unwrap());
    let ip = Some("127.0.0.1".parse().unwrap());
    let endpoint = ids.intern_endpoint(Endpoint { ip, port: 7_000, cport: 17_000, pport: 9 });
    let mut packet = PacketPool::default().take(MessageType::Pong, sender);
    packet.endpoint = endpoint;
    packet.current_epoch = Epoch(5);
    packet.flags = Flags::MASTER | Flags::MYSELF;
    packet.slots = Arc::new([Slot::new(9).unwrap()].into_iter().collect());
    packet.force_ack = true;
    let bytes = encode(&packet, &ids);
    assert_eq!(&bytes[..16], b"RCmb\0\0\x08\xd0\0\x01\x1b\x58\0\x01\0\0");
    assert_eq!(&bytes[16..24], &5_u64.to_be_bytes());
    assert_eq!(&bytes[40..80], b"9f876cbd724438705f7a5ee8bfda9c4d7999aaba");
    assert_eq!(bytes[80..83], [0, 2, 0], "slot 9 is bit 1 of byte 1");
    assert_eq!(&bytes[2_168..2_178], b"127.0.0.1\0");
    assert_eq!(&bytes[2_246..2_252], &[0, 9, 0x42, 0x68, 0, 17]);
    assert_eq!(&bytes[2_252..2_256], &[1, FORCE_ACK, 0, 0]);
}

#[test]
fn extensions_round_trip() {
    let mut ids = Ids::new();
    let [sender, founder, forgotten] =
        ["a", "b", "c"].map(|digit| ids.intern(digit.repeat(40).parse().unwrap()));
    let mut packet = PacketPool::default().take(MessageType::Ping, sender);
    let names = AnnouncedNames { host: "a.example".to_owned(), ..AnnouncedNames::default() };
    packet.gossip.sender_capabilities = Capabilities::EXTENSIONS;
    packet.gossip.extensions = Extensions {
        shard: Some(founder),
        forgotten: vec![(forgotten, 60)],
        names: Some(Arc::new(names)),
    };
    let plain = encode(&packet, &ids);
    assert_eq!(plain.len(), packet.wire_bytes() as usize, "plain encoding should omit extensions");
    assert!(supports_extensions(&plain));
    let bytes = encode_extended(&packet, &ids);
    assert_eq!(&bytes[2_214..2_216], &3_u16.to_be_bytes());
    // The extension header, a nine-byte host name and the NUL terminator are padded to 24 bytes.
    assert_eq!(&bytes[2_256..2_264], &[0, 0, 0, 24, 0, 0, 0, 0]);
    let back = decode(&bytes, &mut ids).unwrap();
    assert_eq!(format!("{back:?}"), format!("{packet:?}"));
    packet.kind = MessageType::AuthRequest;
    assert_eq!(
        encode_extended(&packet, &ids).len(),
        plain.len(),
        "only heartbeats should carry extensions"
    );
}

#[test]
fn bad_prefix_is_a_signature_error_3_6() {
    let mut ids = Ids::new();
    assert_eq!(decode(b"GET / HTTP/1.1\r\n", &mut ids).err(), Some(WireError::InvalidSignature));
    assert_eq!(decode(b"RCmb\0\0\x08\xcf", &mut ids).err(), Some(WireError::InvalidSignature));
    assert_eq!(decode(b"RC", &mut ids).err(), Some(WireError::InvalidSignature));
}
