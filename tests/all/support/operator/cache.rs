//! Shares work between clusters that differ only in times, counters and the order of lines.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::sync::Mutex;

use super::reader::words::number;

/// The INFO fields that distinguish the enumerated states.
const FIELDS: [&str; 6] =
    ["role", "master_port", "master_link_status", "loading", "aof_enabled", "cluster_known_nodes"];

/// Reduces an input to its commands, errors, roles, flags, slots, links and key counts, and to
/// the order of the offsets in each shard.
pub fn normalised(input: &str) -> String {
    let mut text = relative_positions(input);
    for reply in input.split('$') {
        let mut lines = Vec::new();
        for line in reply.lines() {
            let field = line.split_once(':').filter(|(name, _)| !name.contains(' '));
            match field {
                Some(("db0", counts)) => lines.push(counts.split(',').next().unwrap().to_owned()),
                Some(
                    ("second_repl_offset", "-1" | "1") | ("master_link_down_since_seconds", "-1"),
                ) => {
                    lines.push(line.to_owned());
                }
                // These counters show whether a master has restarted since its replica synced.
                Some((name @ ("sync_full" | "sync_partial_ok"), count)) => {
                    lines.push(format!("{name} {}", count == "0"));
                }
                Some((name, _)) if !FIELDS.contains(&name) => {}
                None if line.is_empty() || line.starts_with('#') => {}
                None if line.contains('@') => {
                    let words = Vec::from_iter(line.split(' '));
                    lines.push([&words[..4], &words[8..]].concat().join(" "));
                }
                _ => lines.push(line.to_owned()),
            }
        }
        lines.sort();
        text += &(lines.join("\n") + "\n");
    }
    text
}

/// Compares the replication ID and offset of each disconnected replica with its master's.
fn relative_positions(input: &str) -> String {
    let id = |info: &str| info.split_once("master_replid:").map(|(_, rest)| rest[..40].to_owned());
    let mut text = String::new();
    for replica in input.split('$').filter(|info| info.contains("master_link_status:down")) {
        let port = number(replica, "master_port:");
        for master in input.split('$').filter(|info| number(info, "tcp_port:") == port) {
            let [own, upstream] = [replica, master].map(|info| number(info, "master_repl_offset:"));
            text += &format!(
                "{:?}",
                (own.cmp(&upstream), upstream == Some(0), id(replica) == id(master))
            );
        }
    }
    text
}

/// A map that stores only the hashes of its long keys.
#[derive(Default)]
pub struct Cache<T>(Mutex<BTreeMap<u64, T>>);

fn hash(key: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(key.as_bytes());
    hasher.finish()
}

impl<T: Clone> Cache<T> {
    pub fn get(&self, key: &str) -> Option<T> {
        self.0.lock().unwrap().get(&hash(key)).cloned()
    }

    pub fn insert(&self, key: &str, value: T) {
        self.0.lock().unwrap().insert(hash(key), value);
    }

    pub fn count(&self) -> usize {
        self.0.lock().unwrap().len()
    }
}
