//! DEBUG DIGEST, a hash of the dataset that does not depend on key order.

use std::fmt;

use sha1_smol::Sha1;

use crate::keys::keyspace::{Keyspace, StoredValue, Value};
use sim_core::text::float;

/// A 20-byte digest built from SHA-1 hashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Digest([u8; 20]);

impl Digest {
    /// XORs in the hash of `bytes`. The order of calls does not affect the result.
    fn xor(&mut self, bytes: &[u8]) {
        for (byte, other) in self.0.iter_mut().zip(Sha1::from(bytes).digest().bytes()) {
            *byte ^= other;
        }
    }

    /// Mixes in the hash of `bytes`. The order of calls affects the result.
    fn mix(&mut self, bytes: &[u8]) {
        self.xor(bytes);
        self.0 = Sha1::from(self.0).digest().bytes();
    }

    /// Adds a name-value pair. The order of the pairs does not affect the digest.
    fn add_pair(&mut self, name: &[u8], value: impl AsRef<[u8]>) {
        let mut pair = Digest::default();
        pair.mix(name);
        pair.mix(value.as_ref());
        self.xor(&pair.0);
    }

    /// Adds a key's type, its value and the presence of a TTL. Lists and streams use `mix`, which
    /// depends on the order of the elements. Other collections use `xor`, which does not.
    fn add_entry(&mut self, entry: &StoredValue) {
        self.mix(&type_number(&entry.value).to_be_bytes());

        match &entry.value {
            Value::String(bytes) => self.mix(bytes),
            Value::List(list) => {
                for element in list.iter() {
                    self.mix(element);
                }
            }
            Value::Set(set) => {
                for member in set.members() {
                    self.xor(&member);
                }
            }
            Value::SortedSet(set) => {
                for scored in set.iter() {
                    self.add_pair(&scored.member, float::format_g17(scored.score));
                }
            }
            Value::Hash(hash) => {
                for (field, value) in hash.fields.iter() {
                    self.add_pair(field, value);
                }
            }
            Value::Stream(stream) => {
                for item in stream.iter() {
                    self.mix(format!("{}.{}", item.id.ms, item.id.seq).as_bytes());
                    for word in &item.fields {
                        self.mix(word);
                    }
                }
            }
        }

        if entry.expires_at.is_some() {
            self.xor(b"!!expire!!");
        }
    }
}

fn type_number(value: &Value) -> u32 {
    match value {
        Value::String(_) => 0,
        Value::List(_) => 1,
        Value::Set(_) => 2,
        Value::SortedSet(_) => 3,
        Value::Hash(_) => 4,
        Value::Stream(_) => 6,
    }
}

/// Returns the digest of an entry, or all zeros for a missing key. The digest covers the value and
/// the presence of a TTL.
#[must_use]
pub fn of_entry(entry: Option<&StoredValue>) -> Digest {
    let mut digest = Digest::default();
    if let Some(entry) = entry {
        digest.add_entry(entry);
    }
    digest
}

/// Returns the digest of the whole keyspace, or all zeros if it is empty.
#[must_use]
pub fn of_keys(keys: &Keyspace) -> Digest {
    let mut digest = Digest::default();
    for (number, database) in keys.databases() {
        if database.is_empty() {
            continue;
        }

        digest.mix(&number.to_be_bytes());
        for (key, entry) in database.iter() {
            let mut key_digest = Digest::default();
            key_digest.mix(key);
            key_digest.add_entry(entry);
            digest.xor(&key_digest.0);
        }
    }
    digest
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// Returns the SHA-1 digest of a script, as used by EVALSHA.
#[must_use]
pub fn of_script(text: &[u8]) -> String {
    sha1_smol::Sha1::from(text).digest().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::sorted_set::SortedSet;
    use crate::keys::stream::{Stream, StreamId};

    #[test]
    fn sorted_set_digest_matches_redis() {
        let mut set = SortedSet::default();
        for (member, score) in [("a", 1.1), ("b", -3.0), ("c", f64::INFINITY)] {
            set.insert(member.as_bytes(), score);
        }
        let mut keys = Keyspace::default();
        keys.insert(b"z", Value::SortedSet(set));
        assert_eq!(of_keys(&keys).to_string(), "e6978c04d4a52ce687ba13c17a9b6165ec643a7d");
    }

    #[test]
    fn stream_digest_matches_redis() {
        let words = |words: &[&str]| words.iter().map(|word| word.as_bytes().to_vec()).collect();
        let mut stream = Stream::default();
        stream.add(StreamId { ms: 1, seq: 1 }, words(&["f", "v", "g", "17"]));
        stream.add(StreamId { ms: 5, seq: 3 }, words(&["f", "w"]));
        let mut keys = Keyspace::default();
        keys.insert(b"s", Value::Stream(Box::new(stream)));
        assert_eq!(of_keys(&keys).to_string(), "bbda0baa2bb46b72866a74656464998807377374");
        let alone = of_entry(keys.get(b"s")).to_string();
        assert_eq!(alone, "6d4bf1d14c03f81257b394c36e3b5277e65e71e0");
    }
}
