//! Interned node IDs and endpoints.
//!
//! Packets carry small [`NodeIx`] and [`EndpointIx`] indices instead of 40-character IDs and
//! address strings. All nodes in a run share one [`Ids`] table. To keep the table from leaking
//! information between nodes, a node may only resolve indices that it has received.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;
use std::sync::Arc;

use crate::rng::RngStream;

/// A node ID, written as 40 lowercase hex digits. IDs sort in the same order as their string
/// representations.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct NodeId([u8; 20]);

impl Ord for NodeId {
    /// IDs are random, so comparing the first byte usually avoids a call to `memcmp`.
    #[inline]
    fn cmp(&self, other: &NodeId) -> Ordering {
        match self.0[0].cmp(&other.0[0]) {
            Ordering::Equal if self != other => self.0.cmp(&other.0),
            order => order,
        }
    }
}

impl PartialOrd for NodeId {
    fn partial_cmp(&self, other: &NodeId) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// An interned [`NodeId`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeIx(pub u32);

/// A node's address, as carried in bus headers and gossip (§4.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Endpoint {
    /// The IP address, or `None` if it is not known yet (an empty string on the wire).
    pub ip: Option<IpAddr>,
    /// The client port.
    pub port: u16,
    /// The cluster bus port.
    pub cport: u16,
    /// The plaintext port in a TLS cluster, otherwise 0 (§1.2.1).
    pub pport: u16,
}

impl Endpoint {
    /// The offset of the cluster bus port from the client port (§1.1).
    pub const BUS_PORT_OFFSET: u16 = 10_000;
}

/// An interned [`Endpoint`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EndpointIx(pub u32);

/// An interned list of nodes, such as voters or reporters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupIx(pub u32);

/// The interning table for node IDs, endpoints and node lists.
#[derive(Debug, Clone)]
pub struct Ids {
    ids: Vec<NodeId>,
    by_id: BTreeMap<NodeId, NodeIx>,
    endpoints: Vec<Endpoint>,
    by_endpoint: BTreeMap<Endpoint, EndpointIx>,
    groups: Vec<Arc<[NodeIx]>>,
    by_group: BTreeMap<Arc<[NodeIx]>, GroupIx>,
}

/// The error for a string that is not a valid node ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid node ID: expected 40 lowercase hexadecimal digits")]
pub struct ParseNodeIdError;

impl NodeId {
    /// Generates a random node ID (§0.5).
    #[must_use]
    pub fn random(stream: &mut RngStream) -> NodeId {
        let mut bytes = [0; 20];
        stream.fill(&mut bytes);
        NodeId(bytes)
    }

    /// Derives a shard ID from the ID of the node that created the shard. The bytes are reversed so
    /// that the two IDs differ.
    #[must_use]
    pub fn to_shard_id(mut self) -> NodeId {
        self.0.reverse();
        self
    }

    /// Returns another ID with the same first four bytes. The others depend on `seed`.
    #[must_use]
    pub fn variant(self, mut seed: u64) -> NodeId {
        let mut bytes = self.0;
        for chunk in bytes[4..].as_chunks_mut().0 {
            seed = self.hash64(seed);
            *chunk = seed.to_le_bytes();
        }
        NodeId(bytes)
    }

    /// Returns true if both IDs may be [variants](Self::variant) of the same one.
    #[must_use]
    pub fn is_variant_of(self, other: NodeId) -> bool {
        self.0[..4] == other.0[..4]
    }

    /// Returns a seeded 64-bit hash, which determines the iteration order of the node table (§0.6).
    #[must_use]
    pub fn hash64(&self, seed: u64) -> u64 {
        // Any good mixing function will do (§0.6.3). This applies the SplitMix64 finaliser to each
        // word.
        let mut hash = seed;
        for chunk in self.0.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            hash ^= u64::from_le_bytes(word);
            hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
            hash ^= hash >> 31;
        }
        hash
    }

    /// Writes the ID in hexadecimal.
    pub fn write_to(self, out: &mut impl fmt::Write) -> fmt::Result {
        let pairs = self.0.map(|byte| [HEX[usize::from(byte >> 4)], HEX[usize::from(byte & 15)]]);
        out.write_str(std::str::from_utf8(pairs.as_flattened()).map_err(|_| fmt::Error)?)
    }

    /// Parses an ID from a command argument. Like Redis, this only looks at the first 40 bytes
    /// (§9.0.4).
    #[must_use]
    pub fn from_argument(argument: &[u8]) -> Option<NodeId> {
        std::str::from_utf8(argument.get(..40)?).ok()?.parse().ok()
    }
}

impl FromStr for NodeId {
    type Err = ParseNodeIdError;

    fn from_str(text: &str) -> Result<NodeId, ParseNodeIdError> {
        let digits = text.as_bytes();
        if digits.len() != 40 {
            return Err(ParseNodeIdError);
        }
        let mut bytes = [0; 20];
        for (byte, &[high, low]) in bytes.iter_mut().zip(digits.as_chunks().0) {
            *byte = hex_digit(high)? << 4 | hex_digit(low)?;
        }
        Ok(NodeId(bytes))
    }
}

const HEX: &[u8; 16] = b"0123456789abcdef";

fn hex_digit(digit: u8) -> Result<u8, ParseNodeIdError> {
    match digit {
        b'0'..=b'9' => Ok(digit - b'0'),
        b'a'..=b'f' => Ok(digit - b'a' + 10),
        _ => Err(ParseNodeIdError),
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_to(f)
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Endpoint {
    /// Formats the IP address, or returns an empty string if it is unknown.
    #[must_use]
    pub fn ip_text(&self) -> String {
        let Some(IpAddr::V4(ip)) = self.ip else {
            return self.ip.map(|ip| ip.to_string()).unwrap_or_default();
        };
        // CLUSTER SLOTS formats many addresses, and `Display` is ten times slower than this.
        let mut text = String::with_capacity("255.255.255.255.".len());
        for octet in ip.octets() {
            text.push_str(itoa::Buffer::new().format(octet));
            text.push('.');
        }
        text.pop();
        text
    }
}

impl Default for Ids {
    fn default() -> Ids {
        Ids::new()
    }
}

impl Ids {
    /// The index of the empty endpoint, `:0@0`.
    pub const EMPTY_ENDPOINT: EndpointIx = EndpointIx(0);

    /// Creates a table that contains only the empty endpoint.
    #[must_use]
    pub fn new() -> Ids {
        let empty_endpoint = Endpoint::default();
        Ids {
            ids: Vec::new(),
            by_id: BTreeMap::new(),
            endpoints: vec![empty_endpoint],
            by_endpoint: BTreeMap::from([(empty_endpoint, Ids::EMPTY_ENDPOINT)]),
            groups: Vec::new(),
            by_group: BTreeMap::new(),
        }
    }

    /// Returns the index of an ID, interning it if necessary.
    pub fn intern(&mut self, id: NodeId) -> NodeIx {
        let next = NodeIx(index_u32(self.ids.len()));
        let ix = *self.by_id.entry(id).or_insert(next);
        if ix == next {
            self.ids.push(id);
        }
        ix
    }

    /// Returns the index of an ID that has already been interned.
    #[must_use]
    #[inline]
    pub fn find(&self, id: NodeId) -> Option<NodeIx> {
        self.by_id.get(&id).copied()
    }

    #[must_use]
    pub fn id(&self, ix: NodeIx) -> NodeId {
        self.ids[ix.0 as usize]
    }

    /// Returns the index of an endpoint, interning it if necessary.
    pub fn intern_endpoint(&mut self, endpoint: Endpoint) -> EndpointIx {
        let next = EndpointIx(index_u32(self.endpoints.len()));
        let ix = *self.by_endpoint.entry(endpoint).or_insert(next);
        if ix == next {
            self.endpoints.push(endpoint);
        }
        ix
    }

    #[must_use]
    pub fn endpoint(&self, ix: EndpointIx) -> Endpoint {
        self.endpoints[ix.0 as usize]
    }

    /// Returns the index of a node list, interning it if necessary.
    pub fn intern_group(&mut self, members: &[NodeIx]) -> GroupIx {
        if let Some(&known) = self.by_group.get(members) {
            return known;
        }
        let ix = GroupIx(index_u32(self.groups.len()));
        let group: Arc<[NodeIx]> = members.into();
        self.groups.push(Arc::clone(&group));
        self.by_group.insert(group, ix);
        ix
    }

    /// Returns an interned node list in its original order.
    #[must_use]
    pub fn group(&self, ix: GroupIx) -> &[NodeIx] {
        &self.groups[ix.0 as usize]
    }
}

/// Converts a table length to an index.
fn index_u32(len: usize) -> u32 {
    // A run would exhaust its memory long before interning 2^32 values.
    u32::try_from(len).expect("fewer than 2^32 interned values")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::{RngPurpose, Seed};

    #[test]
    fn id_round_trips_through_text() {
        let id = NodeId::random(&mut Seed(1).stream(RngPurpose::Identity, 0, 0));
        assert_eq!(id.to_string().parse(), Ok(id));
        assert_eq!(id.to_string().len(), 40);
    }

    #[test]
    fn ids_are_lowercase_and_of_exact_length() {
        assert_eq!(
            "9F876cbd724438705f7a5ee8bfda9c4d7999aaba".parse::<NodeId>(),
            Err(ParseNodeIdError)
        );
        assert_eq!("9f87".parse::<NodeId>(), Err(ParseNodeIdError));
        assert_eq!("".parse::<NodeId>(), Err(ParseNodeIdError));
    }

    #[test]
    fn an_argument_is_compared_on_its_first_40_bytes_9_0_4() {
        let text = "9f876cbd724438705f7a5ee8bfda9c4d7999aaba";
        let longer = format!("{text}ffff");
        assert_eq!(NodeId::from_argument(longer.as_bytes()), text.parse().ok());
        assert_eq!(NodeId::from_argument(&text.as_bytes()[..39]), None);
    }

    #[test]
    fn interning_twice_gives_the_same_index() {
        let mut ids = Ids::new();
        let mut stream = Seed(1).stream(RngPurpose::Identity, 0, 0);
        let (a, b) = (NodeId::random(&mut stream), NodeId::random(&mut stream));
        let (ia, ib) = (ids.intern(a), ids.intern(b));
        assert_eq!((ids.intern(a), ids.intern(b)), (ia, ib));
        assert_eq!((ids.id(ia), ids.id(ib)), (a, b));
        assert_eq!(ids.intern_endpoint(Endpoint::default()), Ids::EMPTY_ENDPOINT);
        let (both, none) = (ids.intern_group(&[ib, ia]), ids.intern_group(&[]));
        assert_eq!((ids.intern_group(&[ib, ia]), ids.intern_group(&[])), (both, none));
        assert_eq!((ids.group(both), ids.group(none)), (&[ib, ia][..], &[][..]));
    }

    #[test]
    fn ip_text_matches_display() {
        for text in ["0.0.0.0", "127.0.0.1", "10.99.100.255", "::1", ""] {
            let endpoint = Endpoint { ip: text.parse().ok(), port: 7000, cport: 17000, pport: 0 };
            assert_eq!(endpoint.ip_text(), text);
        }
    }
}
