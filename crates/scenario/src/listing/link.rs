//! Derives the state of a replication link from the INFO of its two ends.

use crate::listing::{ListedCluster, ListedNode, NodeInfo, ReplicaInfo};

/// Redis 6.2 reports the Unix time as the age of a link that has never been up.
const EARLIEST_UNIX_TIME: u64 = 1_000_000_000;

/// The link from a replica to its running master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Link {
    Up,
    Unknown,
    Down(Disconnection),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Disconnection {
    pub age: LinkAge,
    /// Whether the replica is known to have none of its master's keys.
    pub is_empty: bool,
    pub offset: Option<u64>,
}

/// The time for which a link has been down.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LinkAge {
    Seconds(u64),
    /// Simulated as too long for an automatic failover.
    Unknown,
    /// The link has not been up since the replica started or changed its master.
    NeverUp,
}

impl Disconnection {
    pub const NEVER_SYNCED: Disconnection =
        Disconnection { age: LinkAge::NeverUp, is_empty: true, offset: None };

    /// Returns the fields of a replica's INFO from which [`Link::of`] derives this state again.
    pub(crate) fn info_fields(self) -> String {
        let mut text = "master_link_status:down\n".to_owned();
        match self.age {
            LinkAge::Seconds(age) => text += &format!("master_link_down_since_seconds:{age}\n"),
            LinkAge::NeverUp => text += "master_link_down_since_seconds:-1\n",
            LinkAge::Unknown => {}
        }
        if let Some(offset) = self.offset {
            text += &format!("master_repl_offset:{offset}\n");
        }
        if self.is_empty {
            text += "# Keyspace\n";
        }
        text
    }

    /// Returns true if the simulated replica never needs a link, for either its keys or its age.
    #[must_use]
    pub fn starts_unsynced(self) -> bool {
        self.is_empty && !matches!(self.age, LinkAge::Seconds(_))
    }
}

impl Link {
    /// Returns `None` unless `replica` has a running master.
    #[must_use]
    pub fn of(replica: &ListedNode, cluster: &ListedCluster) -> Option<Link> {
        let master_id = replica.master()?;
        let master = cluster.nodes.iter().find(|node| node.id == master_id && node.is_up)?;
        let no_info = NodeInfo::default();
        let own = replica.facts.info.as_ref().unwrap_or(&no_info);
        let upstream = master.facts.info.as_ref().unwrap_or(&no_info);

        let lacks_all_keys = own.keys == Some(0) && upstream.keys.is_some_and(|keys| keys > 0);
        match own.is_link_up.or_else(|| is_online(replica, upstream, cluster)) {
            Some(true) => return Some(Link::Up),
            None if !lacks_all_keys => return Some(Link::Unknown),
            Some(false) | None => {}
        }

        let age = match own.link_down_seconds {
            Some(EARLIEST_UNIX_TIME..) => LinkAge::NeverUp,
            Some(seconds) => LinkAge::Seconds(seconds),
            None if own.was_link_never_up => LinkAge::NeverUp,
            None => LinkAge::Unknown,
        };
        let is_empty = match own.keys {
            Some(keys) => keys == 0,
            // An AOF restores the keys without the offset.
            None => own.offset == Some(0) && own.is_aof_enabled == Some(false),
        };
        Some(Link::Down(Disconnection { age, is_empty, offset: own.offset }))
    }

    #[must_use]
    pub fn disconnection(self) -> Option<Disconnection> {
        match self {
            Link::Down(disconnection) => Some(disconnection),
            Link::Up | Link::Unknown => None,
        }
    }
}

/// Returns the state of a replica according to its master's INFO, if that is conclusive.
fn is_online(replica: &ListedNode, master: &NodeInfo, cluster: &ListedCluster) -> Option<bool> {
    let entries = master.replicas.as_ref()?;
    if let Some(entry) = entries.iter().find(|entry| describes_replica(entry, replica)) {
        return Some(entry.is_online);
    }

    // An entry with an unlisted address may be this replica behind NAT.
    let are_all_identified =
        entries.iter().all(|entry| cluster.nodes.iter().any(|node| describes_replica(entry, node)));
    if are_all_identified { Some(false) } else { None }
}

fn describes_replica(entry: &ReplicaInfo, node: &ListedNode) -> bool {
    node.address.port() == entry.port && node.is_on(&entry.host)
}
