//! Recognizes the values of earlier writes in the replies to reads.

use std::collections::BTreeMap;

use sim_core::Reply;

/// Maps each word that was written to a key to the write that it identifies, if any.
#[derive(Debug, Clone, Default)]
pub(super) struct WrittenValues(BTreeMap<Vec<u8>, BTreeMap<Vec<u8>, Option<usize>>>);

impl WrittenValues {
    /// Records the write at `index`. A word that an earlier write to the key has used does not
    /// identify it, because a reply could have that word without this write.
    pub(super) fn insert(&mut self, index: usize, name: &str, args: &[Vec<u8>]) {
        let [_, key, words @ ..] = args else { return };
        let value = match name {
            "set" | "getset" => words.first(),
            "setex" | "psetex" | "setnx" | "hset" | "hmset" | "hsetnx" | "lpush" | "rpush"
            | "sadd" | "zadd" | "xadd" => words.last(),
            _ => None,
        };

        let known = self.0.entry(key.clone()).or_default();
        for word in words {
            known.entry(word.clone()).or_insert((Some(word) == value).then_some(index));
        }
    }

    pub(super) fn has_key(&self, key: &[u8]) -> bool {
        self.0.contains_key(key)
    }

    /// Returns the writes to `key` whose values appear in `reply`.
    pub(super) fn found_in(&self, key: &[u8], reply: &Reply) -> Vec<usize> {
        match reply {
            Reply::Bulk(word) => {
                Vec::from_iter(self.0.get(key).and_then(|known| *known.get(word)?))
            }
            Reply::Array(items) => items.iter().flat_map(|item| self.found_in(key, item)).collect(),
            _ => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_identifies_only_the_first_write_that_uses_it() {
        let mut values = WrittenValues::default();
        let commands = ["hset h f 1", "hset h g 1", "hset h i f", "hset h j 2", "set s 3 ex 2"];
        for (index, command) in commands.iter().enumerate() {
            let args = Vec::from_iter(command.split(' ').map(|word| word.as_bytes().to_vec()));
            values.insert(index, command.split(' ').next().unwrap(), &args);
        }

        let reply =
            Reply::Array(["f", "1", "j", "2", "3"].map(|word| Reply::Bulk(word.into())).into());
        assert_eq!(values.found_in(b"h", &reply), [0, 3]);
        assert_eq!(values.found_in(b"s", &reply), [4]);
        assert!(values.found_in(b"other", &reply).is_empty());
    }
}
