//! Announcing capabilities, and deciding which peers receive ping extensions.
//!
//! Redis 6.2 discards a heartbeat that has an extension, because its length is unexpected. Redis
//! 7.0 and early patch releases of 7.2 and 7.4 send extensions regardless. Later releases wait until
//! the peer has announced support, and remember that until they restart. Rolling a node back to
//! Redis 6.2 therefore cuts it off from its running peers.

use crate::bus::{Bus, later};
use crate::effect::LinkId;
use crate::table::PeerIx;
use crate::wire::capabilities::Capabilities;
use crate::wire::packet::Packet;
use sim_core::Since;

/// Redis 7.0 announces support only if it has a hostname to send.
const ALWAYS_ANNOUNCES_EXTENSIONS: Since = Since::redis(7, 2);
/// See redis#13465.
const NEGOTIATES_EXTENSIONS: Since =
    Since::redis(8, 0).and_redis_7_2(7).and_redis_7_4(2).and_valkey(7, 2);
/// Support is also recorded for each link, so it is known even for an unknown sender.
const NEGOTIATES_PER_LINK: Since = Since::valkey(9, 0);
const NEGOTIATES_MULTI_MEET: Since = Since::valkey(8, 1);
const SENDS_INTERNAL_SECRET: Since = Since::redis_only(8, 0);

impl Bus {
    /// Returns the capabilities that this node announces.
    #[inline]
    pub(crate) fn capabilities(&self) -> Capabilities {
        let release = self.rules.version.release();
        if NEGOTIATES_MULTI_MEET.is_in(release) {
            return Capabilities::EXTENSIONS | Capabilities::MULTI_MEET;
        }
        if SENDS_INTERNAL_SECRET.is_in(release) {
            return Capabilities::EXTENSIONS | Capabilities::INTERNAL_SECRET;
        }
        if ALWAYS_ANNOUNCES_EXTENSIONS.is_in(release) || self.names_of(self.myself).is_some() {
            return Capabilities::EXTENSIONS;
        }
        Capabilities::empty()
    }

    #[inline]
    fn capabilities_of(&self, peer: PeerIx) -> Capabilities {
        self.peer_capabilities.get(self.table.node(peer))
    }

    /// Records the capabilities that a peer has announced. Support for extensions is never revoked.
    #[inline]
    pub(crate) fn learn_capabilities(&mut self, peer: PeerIx, announced: Capabilities) {
        if NEGOTIATES_EXTENSIONS.is_in(self.rules.version.release()) {
            let kept = self.capabilities_of(peer) & Capabilities::EXTENSIONS;
            self.peer_capabilities.set(self.table.node(peer), announced | kept);
        }
    }

    /// Returns the capabilities that a peer keeps when `pong` completes its handshake.
    pub(super) fn capabilities_after_handshake(&self, peer: PeerIx, pong: &Packet) -> Capabilities {
        if NEGOTIATES_PER_LINK.is_in(self.rules.version.release()) {
            return pong.gossip.sender_capabilities & Capabilities::EXTENSIONS;
        }
        self.capabilities_of(peer) & Capabilities::EXTENSIONS
    }

    /// Returns true if a heartbeat to `receiver` carries extensions. `None` is an unknown node.
    #[inline]
    pub(super) fn sends_extensions(&self, receiver: Option<PeerIx>) -> bool {
        if !NEGOTIATES_EXTENSIONS.is_in(self.rules.version.release()) {
            return true;
        }
        receiver.is_some_and(|peer| self.capabilities_of(peer).contains(Capabilities::EXTENSIONS))
    }

    /// Returns true if the reply to a PING or MEET from an unknown node carries extensions.
    pub(super) fn sends_extensions_to_unknown(&self, link: LinkId, ping: &Packet) -> bool {
        if NEGOTIATES_PER_LINK.is_in(self.rules.version.release()) {
            return ping.gossip.sender_capabilities.contains(Capabilities::EXTENSIONS);
        }
        let handshake =
            if later::repeats_meet(self) { self.inbound_links.peer_of(link) } else { None };
        self.sends_extensions(handshake)
    }

    /// Returns true unless a repeated MEET could make the peer start a second handshake.
    pub(super) fn may_repeat_meet(&self, peer: PeerIx) -> bool {
        !NEGOTIATES_MULTI_MEET.is_in(self.rules.version.release())
            || self.capabilities_of(peer).contains(Capabilities::MULTI_MEET)
    }
}
