//! The name of a key, a field or a member, stored together with its hash.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

/// The longest name that fits into a 24-byte [`HashedName`] without an allocation.
const INLINE_BYTES: usize = 18;
/// The multiplier of the hash function: 2^64 divided by the golden ratio.
const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

/// A byte string and its [hash](hash_of).
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum HashedName {
    Inline { hash: u32, len: u8, bytes: [u8; INLINE_BYTES] },
    Shared { hash: u32, bytes: Arc<[u8]> },
}

/// Returns the hash that determines a name's position in a scan. It is the same on every platform
/// and node, so a cursor stays valid when a value is rebuilt or reloaded.
#[inline]
pub(crate) fn hash_of(name: &[u8]) -> u32 {
    let (words, tail) = name.as_chunks::<8>();
    let mut state = mix(0, name.len() as u64);
    for word in words {
        state = mix(state, u64::from_le_bytes(*word));
    }

    let last_word = tail.iter().fold(0, |word, &byte| (word << 8) | u64::from(byte));
    state = mix(state, last_word);
    (state.wrapping_mul(MULTIPLIER) >> 32) as u32
}

#[inline]
fn mix(state: u64, word: u64) -> u64 {
    let product = (state ^ word).wrapping_mul(MULTIPLIER);
    product ^ (product >> 32)
}

impl HashedName {
    pub(crate) fn new(name: &[u8]) -> HashedName {
        let hash = hash_of(name);
        if name.len() > INLINE_BYTES {
            return HashedName::Shared { hash, bytes: name.into() };
        }

        let mut bytes = [0; INLINE_BYTES];
        bytes[..name.len()].copy_from_slice(name);
        HashedName::Inline { hash, len: name.len() as u8, bytes }
    }

    /// Returns the name in an `Arc`. A long name is shared instead of copied.
    pub(crate) fn to_shared(&self) -> Arc<[u8]> {
        match self {
            HashedName::Inline { .. } => Arc::from(&**self),
            HashedName::Shared { bytes, .. } => Arc::clone(bytes),
        }
    }

    #[inline]
    pub(crate) fn hash(&self) -> u32 {
        let (HashedName::Inline { hash, .. } | HashedName::Shared { hash, .. }) = self;
        *hash
    }

    /// Returns true if this name comes before `name` in scan order: by hash, then by bytes.
    #[inline]
    pub(crate) fn precedes(&self, hash: u32, name: &[u8]) -> bool {
        self.hash() < hash || self.hash() == hash && **self < *name
    }
}

impl Deref for HashedName {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            HashedName::Inline { len, bytes, .. } => &bytes[..usize::from(*len)],
            HashedName::Shared { bytes, .. } => bytes,
        }
    }
}

impl fmt::Debug for HashedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.escape_ascii())
    }
}
