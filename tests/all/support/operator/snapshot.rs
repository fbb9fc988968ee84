//! The state of every copy at one time, and the definitions of loss and recovery.

use std::net::IpAddr;

use sim_core::Slot;

/// The value of each key.
pub type Values = Vec<u8>;

#[derive(Clone)]
pub struct Server {
    pub name: Option<u16>,
    pub host: IpAddr,
    pub port: u16,
    pub listing: String,
    pub info: String,
    pub values: Values,
    /// The reply to GET for one key of each slot, or `None` for an error.
    pub reads: Vec<(usize, Option<u8>)>,
}

#[derive(Clone)]
pub struct StoppedNode {
    pub name: u16,
    /// The ID in its nodes.conf.
    pub id: Option<String>,
    pub nodes_conf: String,
    pub values: Values,
}

#[derive(Clone)]
pub struct Snapshot {
    /// The slot of each key.
    pub slots: Vec<Slot>,
    pub servers: Vec<Server>,
    pub stopped: Vec<StoppedNode>,
}

pub fn own_entry(listing: &str) -> Option<&str> {
    listing.lines().find(|line| line.contains("myself"))
}

/// Returns the slot ranges in a line of CLUSTER NODES.
pub fn ranges(entry: &str) -> impl Iterator<Item = (u16, u16)> {
    entry.split_whitespace().skip(8).filter_map(range)
}

/// Parses `5` or `0-5460`.
pub fn range(word: &str) -> Option<(u16, u16)> {
    let (first, last) = word.split_once('-').unwrap_or((word, word));
    first.parse().ok().zip(last.parse().ok())
}

pub fn has_slot(entry: &str, slot: u16) -> bool {
    ranges(entry).any(|(first, last)| (first..=last).contains(&slot))
}

impl Server {
    pub fn pasted(&self, with_info: bool) -> String {
        let prompt = format!("$ redis-cli -h {} -p {}", self.host, self.port);
        let mut text = format!("{prompt} cluster nodes\n{}\n", self.listing);
        if with_info {
            text += &format!("{prompt} info\n{}\n", self.info);
        }
        text
    }

    pub fn entries(&self) -> impl Iterator<Item = &str> {
        self.listing.trim().lines()
    }

    pub fn own_entry(&self) -> &str {
        own_entry(&self.listing).unwrap()
    }

    pub fn is_member(&self) -> bool {
        self.entries().nth(1).is_some()
    }

    pub fn is_master(&self) -> bool {
        self.own_entry().contains("master")
    }

    pub fn claims(&self, slot: Slot) -> bool {
        has_slot(self.own_entry(), slot.number())
    }

    fn has_open(&self, slot: Slot) -> bool {
        self.is_master() && self.own_entry().contains(&format!("[{slot}-"))
    }
}

impl Snapshot {
    /// Returns the newest value of each key in any copy.
    pub fn newest(&self) -> Values {
        let copies = self
            .servers
            .iter()
            .map(|it| &it.values)
            .chain(self.stopped.iter().map(|it| &it.values));
        (0..self.slots.len())
            .map(|key| copies.clone().map(|it| it[key]).max().unwrap_or(0))
            .collect()
    }

    pub fn masters(&self) -> impl Iterator<Item = &Server> + Clone {
        self.servers.iter().filter(|server| server.is_member() && server.is_master())
    }

    pub fn server(&self, port: u16) -> Option<&Server> {
        self.servers.iter().find(|server| server.port == port)
    }

    /// Returns the newest value of each key on the running masters.
    pub fn on_masters(&self) -> Values {
        let masters = Vec::from_iter(self.masters());
        let newest =
            |key: usize| masters.iter().map(|master| master.values[key]).max().unwrap_or(0);
        (0..self.slots.len()).map(newest).collect()
    }

    /// Returns each key's value on the owner of its slot, if it has exactly one and is not being
    /// migrated.
    pub fn owned(&self) -> Vec<Option<u8>> {
        let mut values = Vec::new();
        for keys in self.slots.chunk_by(|a, b| a == b) {
            let owners = Vec::from_iter(self.masters().filter(|master| master.claims(keys[0])));
            let is_open = self.servers.iter().any(|server| server.has_open(keys[0]));
            for _ in keys {
                values
                    .push((owners.len() == 1 && !is_open).then(|| owners[0].values[values.len()]));
            }
        }
        values
    }

    /// Returns the values that a repair must preserve: the owner's, because no command merges the
    /// writes that an earlier failover dropped, and otherwise the newest.
    pub fn required(&self) -> Values {
        let mut required = self.newest();
        let on_masters = self.on_masters();
        for (key, owned) in self.owned().into_iter().enumerate() {
            if let Some(value) = owned {
                required[key] = value;
            } else if self.masters().filter(|master| master.claims(self.slots[key])).count() == 1 {
                // The keys of an open slot may be on any master.
                required[key] = on_masters[key];
            }
        }
        required
    }

    /// Returns the keys whose newest value is gone, or whose owner has fallen behind `required`,
    /// each with the value that it has fallen to.
    pub fn lost_since(&self, before: &Snapshot, required: &Values) -> Vec<(usize, u8)> {
        let newest = self.newest();
        let newest_before = before.newest();
        let owned_before = before.owned();
        let mut lost = Vec::new();
        for (key, owned) in self.owned().into_iter().enumerate() {
            let expected = owned_before[key].unwrap_or(required[key].min(newest_before[key]));
            if let Some(value) = owned.filter(|value| *value < expected) {
                lost.push((key, value));
            } else if newest[key] < newest_before[key] {
                lost.push((key, newest[key]));
            }
        }
        lost
    }

    pub fn serves(&self, required: &Values) -> bool {
        let reads = self.servers.iter().filter(|it| it.is_member()).flat_map(|it| &it.reads);
        let is_readable = |slot: Slot| {
            reads
                .clone()
                .any(|(key, value)| self.slots[*key] == slot && *value >= Some(required[*key]))
        };
        let owned = self.owned();
        (0..required.len())
            .all(|key| owned[key] >= Some(required[key]) && is_readable(self.slots[key]))
    }

    /// Returns true if a key cannot be read, or if its slot is open or disputed.
    pub fn has_outage(&self) -> bool {
        !self.serves(&vec![0; self.slots.len()])
    }

    /// Returns true if a running master and another copy of its shard have different data.
    pub fn has_diverged_copy(&self) -> bool {
        let mut values = self.owned().into_iter().zip(self.newest());
        values.any(|(owned, newest)| owned.is_some_and(|value| value < newest))
            || self.servers.iter().any(|replica| {
                let id = replica.own_entry().split(' ').nth(3).unwrap();
                self.masters().any(|master| {
                    master.own_entry().starts_with(id) && master.values != replica.values
                })
            })
    }

    /// Returns true if the data gives no reason to stop a plan.
    pub fn is_harmless(&self) -> bool {
        !self.has_diverged_copy() && !self.has_rival_values() && !self.has_unlisted_best_copy()
    }

    /// Returns true if two masters claim a slot and disagree on a value in it.
    fn has_rival_values(&self) -> bool {
        let newest = self.on_masters();
        self.slots.iter().enumerate().any(|(key, &slot)| {
            let owners = Vec::from_iter(self.masters().filter(|master| master.claims(slot)));
            owners.len() > 1 && owners.iter().any(|owner| owner.values[key] < newest[key])
        })
    }

    /// Returns true if a newest value is only on nodes that are cut off, or that no shard lists.
    fn has_unlisted_best_copy(&self) -> bool {
        let mut listed = self.clone();
        listed.servers.retain(|server| {
            let id = &server.own_entry()[..40];
            let mut entries = self.servers.iter().flat_map(Server::entries);
            server.is_member()
                && !entries.any(|entry| entry.starts_with(id) && entry.contains(",fail "))
        });
        listed.stopped.retain(|node| {
            let entries = self.servers.iter().flat_map(Server::entries);
            let mut entries =
                entries.filter(|entry| entry.contains("slave") || ranges(entry).next().is_some());
            node.id.as_ref().is_some_and(|id| entries.any(|entry| entry.starts_with(id)))
        });
        listed.newest() != self.newest()
    }

    pub fn describe(&self) -> String {
        let digits = |values: &Values| values.iter().map(u8::to_string).collect::<String>();
        let running =
            self.servers.iter().map(|it| format!("{} {}\n", digits(&it.values), it.own_entry()));
        let stopped = self
            .stopped
            .iter()
            .map(|it| format!("{} stopped {} {:?}\n", digits(&it.values), it.name, it.id));
        running.chain(stopped).collect()
    }
}
