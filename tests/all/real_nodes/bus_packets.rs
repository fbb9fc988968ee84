//! Decodes bus packets that were captured from real servers.

use sim_core::Ids;
use sim_engine::codec::bus::{WireError, decode_known_parts};
use sim_node::{Epoch, GOSSIP_BYTES, HEADER_BYTES, MessageType};

/// The PONG of master `aa…` with gossip about `cc…`, in hex. `00*7` stands for seven zero bytes.
const PONGS: [&str; 3] = [
    // redis-6.2.14
    "52436d620000093800019a8b00010001 00*7 07 00*7 03 00*8 61*40 ff*12 0f 00*2155 \
     c19b001101000000 63*40 6b3480c4 00*4 3132372e302e302e31 00*37 a2fbca0b0001 00*4",
    // redis-8.10.2
    "52436d62000009980001994b00010001 00*7 07 00*7 03 00*8 61*40 ff*12 0f 00*2122 02 00*32 \
     c05b001101040000 63*40 6b3480c4 00*4 3132372e302e302e31 00*37 5c4b835b0001 00*7 \
     300003000031343832343736366532323162623265656634 \
     353333363836666439343539333962356639666637000000 \
     300004000030363432643563366563386664353331386130 \
     303631313963326332313139356464613632383732",
    // valkey-9.1.2
    "52436d6200000968000171cb00010001 00*7 07 00*7 03 00*8 61*40 ff*12 0f 00*2122 01 00*32 \
     98db1c1101040000 63*40 6b3480c4 00*4 3132372e302e302e31 00*37 b897dfa70001 00*7 \
     300003000066373432353437663438646639306362373037 \
     633866366231653161663361396465333461633366",
];

fn bytes(text: &str) -> Vec<u8> {
    let mut digits = String::new();
    for word in text.split(' ') {
        let (hex, count) = word.split_once('*').unwrap_or((word, "1"));
        digits += &hex.repeat(count.parse().unwrap());
    }
    let starts = (0..digits.len()).step_by(2);
    starts.map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap()).collect()
}

#[test]
fn the_packets_of_each_version_are_decoded() {
    for pong in PONGS.map(bytes) {
        let mut ids = Ids::new();
        let packet = decode_known_parts(&pong, &mut ids).unwrap().unwrap();
        assert_eq!((packet.kind, packet.slots.len()), (MessageType::Pong, 100));
        assert_eq!((packet.current_epoch, packet.config_epoch), (Epoch(7), Epoch(3)));
        assert_eq!(ids.id(packet.sender).to_string(), "a".repeat(40));
        let gossip: Vec<_> =
            packet.gossip.iter().map(|entry| ids.id(entry.node).to_string()).collect();
        assert_eq!(gossip, ["c".repeat(40)]);
    }
}

#[test]
fn unknown_types_and_light_headers_pass_through() {
    let mut unknown = bytes(PONGS[2]);
    unknown[13] = 99;
    let light_publish = bytes("52436d62 0000001c 0001 0000 8004 0000 00000002 00000002 6368 6869");
    for packet in [unknown, light_publish] {
        assert!(decode_known_parts(&packet, &mut Ids::new()).unwrap().is_none());
    }
}

#[test]
fn damage_is_only_an_error_before_the_extensions() {
    let pong = bytes(PONGS[1]);
    let extensions_start = (HEADER_BYTES + GOSSIP_BYTES) as usize;
    for at in 0..pong.len() {
        let mut damaged = pong.clone();
        damaged[at] ^= 0xff;
        let damage = decode_known_parts(&damaged, &mut Ids::new()).err();
        let truncation = decode_known_parts(&pong[..at], &mut Ids::new()).err();
        if at < extensions_start {
            assert_eq!(truncation, Some(WireError::Malformed), "{at}");
        } else {
            assert_eq!((damage, truncation), (None, None), "{at}");
        }
    }
}
