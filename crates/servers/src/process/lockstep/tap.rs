//! Copies the bus packets that a server sends and reads. The server cannot notice this.

use sim_engine::NodeNo;
use sim_engine::codec::bus::SIGNATURE;

/// The size of the signature and the length, with which even a light header starts.
const PREFIX_BYTES: usize = 8;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum TappedEventKind {
    Sent(Vec<u8>),
    /// The server has read the last byte of this packet.
    Read(Vec<u8>),
    /// The server has called `fsync` on a nodes.conf with these contents.
    Synced(Vec<u8>),
    /// The process has ended, and the packets of its last turn are unknown.
    ProcessEnded,
}

#[derive(Debug)]
pub(crate) struct TappedEvent {
    pub(crate) node: NodeNo,
    /// The number of untaken log lines that precede the event.
    pub(crate) log_position: usize,
    pub(crate) kind: TappedEventKind,
}

/// Splits one direction of a connection into packets, unless it carries another protocol.
#[derive(Debug, Default)]
pub(super) struct PacketSplitter {
    buffer: Vec<u8>,
    /// The number of bytes in `buffer` that the server has read or written.
    consumed: usize,
    is_ignored: bool,
}

impl PacketSplitter {
    pub(super) fn push(&mut self, bytes: &[u8]) {
        if !self.is_ignored {
            self.buffer.extend_from_slice(bytes);
        }
    }

    /// Marks `count` more bytes as read or written, and passes on the packets that they complete.
    pub(super) fn advance(&mut self, count: usize, mut on_packet: impl FnMut(Vec<u8>)) {
        self.consumed = self.buffer.len().min(self.consumed + count);
        while let Some(&[.., a, b, c, d]) = self.buffer.first_chunk::<PREFIX_BYTES>() {
            let length = u32::from_be_bytes([a, b, c, d]) as usize;
            if !self.buffer.starts_with(SIGNATURE) || length < PREFIX_BYTES {
                // On a bus link, the receiver also gives up at this point.
                *self = PacketSplitter { is_ignored: true, ..PacketSplitter::default() };
                return;
            }
            if self.consumed < length {
                return;
            }

            let remainder = self.buffer.split_off(length);
            self.consumed -= length;
            on_packet(std::mem::replace(&mut self.buffer, remainder));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACKET: &[u8] = b"RCmb\0\0\0\x0aab";

    fn advance(splitter: &mut PacketSplitter, count: usize) -> Vec<Vec<u8>> {
        let mut packets = Vec::new();
        splitter.advance(count, |packet| packets.push(packet));
        packets
    }

    #[test]
    fn a_packet_counts_once_its_last_byte_is_read() {
        let mut splitter = PacketSplitter::default();
        splitter.push(&PACKET.repeat(3));
        assert!(advance(&mut splitter, 9).is_empty());
        assert_eq!(advance(&mut splitter, 2), [PACKET]);
        assert_eq!(advance(&mut splitter, 19), [PACKET, PACKET]);
    }

    #[test]
    fn other_protocols_and_invalid_lengths_are_ignored() {
        for start in [&b"*1\r\n$4\r\nPING\r\n"[..], b"RCmb\0\0\0\0"] {
            let mut splitter = PacketSplitter::default();
            for bytes in [start, PACKET] {
                splitter.push(bytes);
                assert!(advance(&mut splitter, bytes.len()).is_empty());
            }
            assert!(splitter.buffer.is_empty());
        }
    }
}
