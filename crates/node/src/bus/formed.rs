//! Starts a cluster already formed, as if every node had loaded a `nodes.conf` that lists all
//! members (§12.3).
//!
//! The initial state is computed once and shared. Otherwise a 1,000-node cluster would need a
//! million lookups to start.

use std::sync::Arc;

use crate::bus::nodes_conf::{NodesConfEntry, NodesConfError};
use crate::bus::{Bus, BusCtx, SlotMap, later};
use crate::effect::LinkId;
use crate::table::{PeerIx, PeerNameTable};
use crate::wire::flags::Flags;
use crate::wire::packet::Epoch;
use crate::wire::section::AnnouncedNames;
use sim_core::{Ids, Millis, NodeId, Span, Version};

/// The initial `nodes.conf` contents shared by all nodes of a pre-formed cluster.
#[derive(Debug)]
pub struct FormedCluster {
    members: Vec<FormedMember>,
    names: Arc<PeerNameTable>,
    slots: SlotMap,
    current_epoch: Epoch,
    announced_names: Vec<(NodeId, Arc<AnnouncedNames>)>,
}

#[derive(Debug)]
struct FormedMember {
    entry: NodesConfEntry,
    master: Option<PeerIx>,
    slot_count: u16,
}

impl FormedCluster {
    /// Builds a cluster from its members. `ids` must be the simulation's ID table.
    ///
    /// # Panics
    /// Panics if a member is listed twice, replicates an unlisted node, or claims a slot that
    /// another member claims.
    #[must_use]
    pub fn new(ids: &mut Ids, members: Vec<NodesConfEntry>) -> FormedCluster {
        let masters: Vec<Option<PeerIx>> = members
            .iter()
            .map(|member| member.master.map(|id| master_index(&members, id)))
            .collect();

        let names =
            PeerNameTable::for_members(members.iter().enumerate().map(|(index, member)| {
                let mut flags = member.flags;
                let has_replicas = masters.contains(&Some(PeerIx::nth(index)));
                if has_replicas {
                    flags.set(Flags::MIGRATE_TO);
                }
                let endpoint = ids.intern_endpoint(member.endpoint);
                (ids.intern(member.id), endpoint, flags)
            }));

        let slots = initial_slot_map(&members);
        let current_epoch =
            members.iter().map(|member| member.config_epoch).max().unwrap_or_default();
        let members = members
            .into_iter()
            .zip(masters)
            .map(|(entry, master)| FormedMember { slot_count: entry.slots.len(), entry, master })
            .collect();
        FormedCluster { members, names, slots, current_epoch, announced_names: Vec::new() }
    }

    /// Sets the hostnames and human-readable names of members.
    pub fn with_names(self, announced_names: Vec<(NodeId, Arc<AnnouncedNames>)>) -> FormedCluster {
        FormedCluster { announced_names, ..self }
    }

    pub fn announced_names(&self) -> &[(NodeId, Arc<AnnouncedNames>)] {
        &self.announced_names
    }

    /// Raises `currentEpoch` to at least `epoch`.
    #[must_use]
    pub fn with_min_epoch(mut self, epoch: Epoch) -> FormedCluster {
        self.current_epoch = self.current_epoch.max(epoch);
        self
    }

    /// Returns the `nodes.conf` of member `me`, with shard IDs if `version` stores them. A real
    /// server would otherwise start with random ones.
    #[must_use]
    pub fn config_text_of(&self, version: Version, me: NodeId, written: Millis) -> Option<String> {
        if !self.entries().any(|entry| entry.id == me) {
            return None;
        }

        let mut lines = String::new();
        for entry in self.entries() {
            let shard = entry.master.unwrap_or(entry.id).to_shard_id();
            let shard_id = if later::saves_shard_ids(version) { Some(shard) } else { None };
            let entry = NodesConfEntry { shard_id, ..entry.clone() };
            lines.push_str(&entry.line(entry.id == me, written));
        }
        Some(format!("{lines}vars currentEpoch {} lastVoteEpoch 0\n", self.current_epoch))
    }

    /// Iterates over the members in index order.
    pub fn entries(&self) -> impl Iterator<Item = &NodesConfEntry> {
        self.members.iter().map(|member| &member.entry)
    }
}

fn master_index(members: &[NodesConfEntry], master: NodeId) -> PeerIx {
    let index = members.iter().position(|member| member.id == master);
    // Formations refer to masters by member index, so the lookup cannot fail.
    PeerIx::nth(index.expect("the master should be a cluster member"))
}

fn initial_slot_map(members: &[NodesConfEntry]) -> SlotMap {
    let mut slots = SlotMap::default();
    for (index, member) in members.iter().enumerate() {
        for run in member.slots.runs() {
            let taken = slots.split_by_owner(run).find(|(_, owner)| owner.is_some());
            assert!(taken.is_none(), "two members claim slots {taken:?}");
            slots.assign_range(run, Some(PeerIx::nth(index)));
        }
    }
    slots
}

impl Bus {
    /// Initialises the view as member `me` of a pre-formed cluster.
    ///
    /// # Errors
    /// Returns an error if `me` is not a member.
    pub(crate) fn join_formed(
        &mut self,
        ids: &Ids,
        cluster: &FormedCluster,
        me: Option<NodeId>,
        now: Millis,
    ) -> Result<(), NodesConfError> {
        self.table.fill(ids, &cluster.names, now);
        self.slots = cluster.slots.clone();
        self.current_epoch = self.current_epoch_after(cluster.current_epoch);
        for (at, member) in cluster.members.iter().enumerate() {
            self.load_member(PeerIx::nth(at), member, now);
        }
        let my_index = cluster.entries().position(|entry| Some(entry.id) == me);
        self.myself = PeerIx::nth(my_index.ok_or(NodesConfError::Corrupted)?);
        self.table.set_flags(self.myself, Flags::MYSELF);
        self.init_shards();
        Ok(())
    }

    fn load_member(&mut self, ix: PeerIx, member: &FormedMember, now: Millis) {
        self.table.set_flags(ix, member.entry.flags);
        if member.entry.has_pong {
            self.table.set_pong_received(ix, now);
        }
        self.table.peer_mut(ix).config_epoch = self.loaded_epoch(&member.entry);
        if let Some(master) = member.master {
            self.table.peer_mut(ix).set_replica_of(Some(master));
            self.add_replica(master, ix);
        }
        if member.slot_count > 0 {
            self.table.set_slots(ix, Arc::clone(&member.entry.slots), member.slot_count);
            if self.table.masters_have_replicas() {
                self.table.set_flags(ix, Flags::MIGRATE_TO);
            }
        }
    }

    /// Puts the node in a steady state, as if the cron had already run `cron_runs` times. The node
    /// is connected to the other members through `links`, and every member has replied recently.
    pub(crate) fn init_steady_state(
        &mut self,
        ctx: &mut BusCtx<'_>,
        links: &[Option<LinkId>],
        cron_runs: u64,
    ) {
        let now = ctx.now.millis();
        let mut rng = self.gossip_rng.derive_fast_rng();
        let longest = max_pong_age(ctx.config.node_timeout, links.len());
        for (index, &link) in links.iter().enumerate() {
            // The mean of two draws makes pong ages cluster around half of the maximum.
            let sum = rng.span(Span::ZERO, longest) + rng.span(Span::ZERO, longest);
            let pong_age = Millis(sum.as_millis() as i64 / 2);
            self.table.init_steady_state(PeerIx::nth(index), link, now - pong_age);
        }
        self.cron_iteration = cron_runs;
        self.learn_replica_epochs(links);

        // Backdate the start, so that a master serves clients immediately.
        self.first_state_check = now - ctx.config.timing().writable_delay();
        self.update_state(ctx);
    }

    /// Records the config epoch that each connected replica announces, which is its master's
    /// (§5.1.5). A node that has just loaded `nodes.conf` may lack it, and saves the file when it
    /// arrives.
    fn learn_replica_epochs(&mut self, links: &[Option<LinkId>]) {
        if later::ignores_replica_claims(self) {
            return;
        }
        for (index, link) in links.iter().enumerate() {
            let peer = PeerIx::nth(index);
            if link.is_some() && self.table.flags(peer).is_replica() {
                self.table.peer_mut(peer).config_epoch = self.shard_epoch(peer);
            }
        }
    }
}

/// Returns the maximum age of a peer's last pong in a steady-state cluster.
///
/// A peer is pinged after half the node timeout, and one random peer is pinged every second (§7.3,
/// §7.4). Gossip also advances pong times, so ages cluster around half of this maximum.
fn max_pong_age(node_timeout: Millis, nodes: usize) -> Span {
    let due = u64::try_from(node_timeout.half().0).unwrap_or(0);
    Span::millis(due).min(Span::secs(nodes.saturating_sub(1) as u64))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::lab::{Lab, endpoint, id, share};
    use crate::process::Disk;

    #[test]
    fn formed_cluster_matches_loaded_config_12_3() {
        let mut formed = Lab::formed(3, 4, 15_000);
        formed.act(1, |node, ctx| node.bus.save_config(ctx));
        let text = formed.saved[1].clone().unwrap();
        let disk = |_| Disk { nodes_conf: Some(text.clone()), ..Disk::default() };
        let mut loaded = Lab::start(1, disk, Config::default());
        for node in 0..7 {
            let (a, b) = (formed.peer(1, node), loaded.peer(0, node));
            let (here, loaded_node) = (&formed.nodes[1], &loaded.nodes[0]);
            let here = &here.as_ref().unwrap().bus.table;
            let there = &loaded_node.as_ref().unwrap().bus.table;
            assert_eq!(here.peer(a).slots, there.peer(b).slots);
            assert_eq!(here.peer(a).slot_count, there.peer(b).slot_count);
            assert_eq!(here.replicas(a).len(), there.replicas(b).len());
            assert_eq!(here.flags(a), there.flags(b));
        }
        assert_eq!(formed.node(1).bus.slots.assigned(), loaded.node(0).bus.slots.assigned());
        assert_eq!(formed.node(1).bus.current_epoch, loaded.node(0).bus.current_epoch);
    }

    #[test]
    fn members_share_names_and_slots() {
        let mut lab = Lab::formed(3, 0, 15_000);
        let sets = [0, 1].map(|at| {
            let peer = lab.peer(at, 2);
            Arc::clone(&lab.node(at).bus.table.peer(peer).slots)
        });
        assert!(Arc::ptr_eq(&sets[0], &sets[1]));
        assert_eq!(sets[0], share(2, 3));
        assert_eq!(lab.node(0).bus.slots.assigned(), 16_384);
    }

    #[test]
    #[should_panic(expected = "two members claim slots")]
    fn no_slot_is_claimed_twice() {
        let member = |node| {
            NodesConfEntry::for_member(id(node), endpoint(node), None, Epoch(1), share(0, 2))
        };
        let _ = FormedCluster::new(&mut Ids::new(), vec![member(0), member(1)]);
    }
}
