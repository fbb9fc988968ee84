//! Finds the shards that have no working master, and the ways to give them one.

use std::cmp::Reverse;
use std::net::SocketAddr;

use crate::diagnosis::evidence::entries_for;
use crate::diagnosis::reproduction::BLACKLIST_SECS;
use crate::diagnosis::setup::{PlaceholderAddress, absent_node};
use crate::diagnosis::{Diagnosis, RemedyKind, is_slotless_master};
use crate::remedy::{Action, FailoverOption};
use sim_core::{NodeId, RngPurpose, SLOTS, Seed, SharedSort, SlotSet, majority};
use sim_scenario::listing::{ListedCluster, ListedEntry, ListedNode, ListedRole};

/// The seconds that a change needs to reach all nodes through gossip.
pub(super) const GOSSIP_SECS: u64 = 10;
/// The number of slot ranges that a command may list.
const RANGES_MAX: usize = 16;

/// A shard without a working master.
#[derive(Debug, Clone)]
pub(super) struct BrokenShard {
    /// The master, with the slots that it had.
    pub(super) master: ListedNode,
    pub(super) slots: SlotSet,
    /// The replicas that are running, starting with the most suitable one.
    pub(super) live_replicas: Vec<ListedNode>,
    pub(super) stopped: Vec<ListedNode>,
    pub(super) symptom: MasterSymptom,
    /// The simulated address of a node outside the cluster that claims some of the slots.
    pub(super) claimant: Option<SocketAddr>,
    /// The claimant's entry in its own listing.
    pub(super) claimant_entry: Option<ListedEntry>,
}

/// How a failed master appears in the listings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MasterSymptom {
    Failing,
    /// Another node has answered at its address (`noaddr`).
    Replaced,
    /// Some listings lack it or its slots.
    PartlyForgotten,
    /// No listing has it.
    Forgotten,
    /// It has no slots, while some slots have no owner.
    Unassigned,
}

/// A way to give a shard a master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ShardRepair {
    /// Promotes the live replica with this index.
    Promote(usize),
    Readmit,
    StartMaster,
    /// Starts and promotes the stopped replica with this index.
    StartReplica(usize),
    /// Gives up the keys, and promotes a live replica.
    PromoteEmpty,
    /// Gives up the keys, and assigns the slots to another master.
    Reassign,
}

impl Diagnosis {
    pub(super) fn broken_shards(&self) -> Vec<BrokenShard> {
        let mut shards = Vec::new();
        for master in self.shards().filter(|node| !node.is_up) {
            let replicas = self.replicas(master.id).collect();
            shards.push(self.broken_shard(master.clone(), replicas, self.symptom_of(master.id)));
        }
        shards.extend(self.unowned_shards());
        shards
    }

    fn symptom_of(&self, master: NodeId) -> MasterSymptom {
        for view in self.views.iter().filter(|view| view.has_epochs()) {
            let is_listed_as_owner =
                view.entries.iter().any(|entry| entry.id == master && !entry.slots.is_empty());
            if !is_listed_as_owner {
                return MasterSymptom::PartlyForgotten;
            }
        }
        if entries_for(&self.views, master).any(|entry| entry.flags.noaddr) {
            return MasterSymptom::Replaced;
        }
        MasterSymptom::Failing
    }

    /// Attributes the unowned slots to forgotten masters, or to a failed master without slots.
    fn unowned_shards(&self) -> Vec<BrokenShard> {
        if self.merged.unowned.is_empty() || self.may_hide_owners() {
            return Vec::new();
        }

        let orphans: Vec<&ListedNode> =
            self.cluster().nodes.iter().filter(|node| node.facts.has_unknown_master).collect();
        if !orphans.is_empty() {
            return self.forgotten_shards(&orphans);
        }
        Vec::from_iter(self.unassigned_shard().or_else(|| self.claimed_shard()))
    }

    /// Attributes the unowned slots to the failed master without slots that has the most replicas.
    fn unassigned_shard(&self) -> Option<BrokenShard> {
        let unowned = &self.merged.unowned;
        let mut master = self
            .cluster()
            .nodes
            .iter()
            .filter(|node| !node.is_up && is_slotless_master(node))
            .filter(|node| self.is_shard_sized(unowned) || self.has_replicas(node.id))
            .max_by_key(|node| self.replicas(node.id).count())?
            .clone();

        master.role = ListedRole::Master(Box::new(unowned.clone()));
        let replicas = self.replicas(master.id).collect();
        Some(self.broken_shard(master, replicas, MasterSymptom::Unassigned))
    }

    /// Reconstructs the shards of `orphans`, the replicas whose masters were forgotten. Makes up
    /// the masters, and divides the unowned slots evenly among them.
    fn forgotten_shards(&self, orphans: &[&ListedNode]) -> Vec<BrokenShard> {
        // The listings do not show which replica had which master, so estimate the number of
        // masters from the average size of the remaining shards.
        let unowned: Vec<_> = self.merged.unowned.iter().collect();
        let owned_count = usize::from(SLOTS) - unowned.len();
        let average_size = (owned_count / self.shards().count().max(1)).max(1);
        let rounded_estimate = (unowned.len() + average_size / 2) / average_size;
        let master_count = rounded_estimate.clamp(1, orphans.len());

        // A fixed seed gives the made-up masters the same IDs in every run.
        let mut rng = Seed(0).stream(RngPurpose::Identity, u64::MAX, 0);
        let mut shards = Vec::new();
        for (number, slots) in unowned.chunks(unowned.len().div_ceil(master_count)).enumerate() {
            let id = NodeId::random(&mut rng);
            let master = absent_node(orphans[number], id, number, slots.iter().copied().collect());
            // The orphans are distributed round-robin.
            let replicas = orphans.iter().copied().skip(number).step_by(master_count).collect();
            shards.push(self.broken_shard(master, replicas, MasterSymptom::Forgotten));
        }
        shards
    }

    /// Returns the unowned slots as a forgotten shard, if a node outside the cluster has keys in them.
    fn claimed_shard(&self) -> Option<BrokenShard> {
        let id = NodeId::random(&mut Seed(0).stream(RngPurpose::Identity, u64::MAX, 0));
        let template = ListedNode { config_epoch: 0, ..self.shards().next()?.clone() };
        let master = absent_node(&template, id, 0, self.merged.unowned.clone());
        let shard = self.broken_shard(master, Vec::new(), MasterSymptom::Forgotten);
        shard.claimant.is_some().then_some(shard)
    }

    /// Returns true if `slots` are at least half as many as a master would have.
    pub(super) fn is_shard_sized(&self, slots: &SlotSet) -> bool {
        usize::from(slots.len()) * 2 * (self.shards().count() + 1) >= usize::from(SLOTS)
    }

    /// Returns true if slots may only seem unowned because the listings omit unreachable masters.
    pub(super) fn may_hide_owners(&self) -> bool {
        !self.views.iter().any(|view| view.has_epochs()) || !self.merged.missing.is_empty()
    }

    /// Describes the shard of a failed `master`, with its running replicas ranked for promotion.
    fn broken_shard(
        &self,
        master: ListedNode,
        replicas: Vec<&ListedNode>,
        symptom: MasterSymptom,
    ) -> BrokenShard {
        let slots = master.slots().cloned().unwrap_or_default();

        // The best candidate has the greatest offset, and preferably has failover enabled.
        let (mut live_replicas, stopped): (Vec<ListedNode>, _) =
            replicas.into_iter().cloned().partition(|node| node.is_up);
        live_replicas
            .shared_sort_by_key(|node| (Reverse(self.replication_offset(node)), node.nofailover));

        // A node outside the cluster that claims these slots may be the master under a new ID.
        let non_member_index = self.non_members.iter().position(|view| {
            view.entries.iter().any(|entry| !slots.intersection(&entry.slots).is_empty())
        });
        let claimant_entry =
            non_member_index.map(|index| self.non_members[index].entries[0].clone());
        let claimant = non_member_index.map(|index| PlaceholderAddress::NonMember.address(index));
        BrokenShard { master, slots, live_replicas, stopped, symptom, claimant, claimant_entry }
    }

    /// Returns the greatest offset that a listing or INFO shows for a node.
    fn replication_offset(&self, node: &ListedNode) -> Option<u64> {
        let listed = entries_for(&self.views, node.id).filter_map(|entry| entry.details.offset);
        let reported = node.facts.info.as_ref().and_then(|info| info.offset);
        listed.chain(reported).max()
    }

    /// Returns the cluster as it was before the masters of `shards` failed.
    pub(super) fn cluster_before_failure(&self, shards: &[BrokenShard]) -> ListedCluster {
        let mut cluster = self.cluster().clone();
        for shard in shards {
            cluster.nodes.retain(|node| node.id != shard.master.id);
            cluster.nodes.push(shard.master.clone());
            for node in cluster.nodes.iter_mut().filter(|node| shard.has_replica(node.id)) {
                node.role = ListedRole::ReplicaOf(shard.master.id);
            }
        }
        cluster
    }

    /// Returns the running master with the fewest slots.
    pub(super) fn entry_point(&self) -> Option<SocketAddr> {
        let masters = self.shards().filter(|node| node.is_up);
        masters.min_by_key(|node| node.slots().map_or(0, SlotSet::len)).map(|node| node.address)
    }

    /// Returns true if a majority of the masters can vote for a replica of `shard`.
    pub(super) fn can_vote(&self, shard: &BrokenShard) -> bool {
        let voters = self.shards().filter(|node| node.is_up).count();
        voters >= majority(self.shards().count())
            && self.merged.unowned.is_empty()
            && matches!(shard.symptom, MasterSymptom::Failing | MasterSymptom::Replaced)
    }

    /// Returns the kind and the actions of a repair, or `None` if it needs a running master and
    /// there is none.
    pub(super) fn repair(
        &self,
        shard: &BrokenShard,
        repair: ShardRepair,
    ) -> Option<(RemedyKind, Vec<Action>)> {
        Some(match repair {
            ShardRepair::Promote(index) => self.promote_replica(shard, index),
            ShardRepair::PromoteEmpty => self.promote_replica(shard, 0),
            ShardRepair::StartMaster => (RemedyKind::Start, self.start_master(shard)?),
            ShardRepair::StartReplica(index) => {
                (RemedyKind::StartReplica, shard.start_replica(index))
            }
            ShardRepair::Readmit => (RemedyKind::Readmit, self.readmit_claimant(shard)?),
            ShardRepair::Reassign => (RemedyKind::Reassign, shard.reassign_to(self.entry_point()?)),
        })
    }

    fn promote_replica(&self, shard: &BrokenShard, index: usize) -> (RemedyKind, Vec<Action>) {
        let (kind, option) = if self.can_vote(shard) {
            (RemedyKind::Promote, FailoverOption::Force)
        } else {
            (RemedyKind::TakeOver, FailoverOption::Takeover)
        };

        let replica = shard.live_replicas[index].address;
        let mut actions = vec![Action::Failover(replica, option)];
        actions.extend(shard.restore_slots(replica));
        (kind, actions)
    }

    fn start_master(&self, shard: &BrokenShard) -> Option<Vec<Action>> {
        let master = shard.master.address;
        let mut actions = vec![Action::Start(vec![master])];
        if shard.is_forgotten_by_any() {
            actions.push(Action::Sleep(BLACKLIST_SECS));
            actions.push(Action::Meet { from: master, to: self.entry_point()? });
            actions.push(Action::Sleep(GOSSIP_SECS));
        }
        actions.extend(shard.restore_slots(master));
        Some(actions)
    }

    /// Readmits a master that has kept its keys, but now runs outside the cluster under a new ID.
    fn readmit_claimant(&self, shard: &BrokenShard) -> Option<Vec<Action>> {
        let claimant = shard.claimant?;
        let via = self.entry_point()?;
        let other_master = self.shards().find(|node| node.address == via)?;

        // A replica cannot forget its master, and would tell the claimant that the old ID owns the
        // slots. The claimant would then become a replica and lose its keys.
        let mut actions = Vec::new();
        for replica in &shard.live_replicas {
            actions.push(Action::Replicate { node: replica.address, master: other_master.id });
        }
        actions.push(Action::Sleep(GOSSIP_SECS));
        actions.extend(shard.forget_master(via));

        // The claimant only claims the slots in which it has keys, so the others need an owner.
        let meet = Action::Meet { from: claimant, to: via };
        match shard.unclaimed_slots() {
            Some(slots) if slots.is_empty() => actions.push(meet),
            Some(slots) => actions.extend([Action::AddSlots(claimant, Box::new(slots)), meet]),
            None => {
                // The unclaimed slots are too scattered for one command.
                let cover = Action::FixUnownedSlots { via, skips_failed_masters: true };
                actions.extend([meet, Action::Sleep(GOSSIP_SECS), cover]);
            }
        }
        Some(actions)
    }
}

impl BrokenShard {
    /// Returns the master, the live replicas and the stopped replicas.
    pub(super) fn copies(&self) -> impl Iterator<Item = &ListedNode> {
        std::iter::once(&self.master).chain(&self.live_replicas).chain(&self.stopped)
    }

    /// Returns the node whose copy a repair puts into service.
    pub(super) fn source_node(&self, repair: ShardRepair) -> Option<&ListedNode> {
        match repair {
            ShardRepair::Promote(index) => Some(&self.live_replicas[index]),
            ShardRepair::Readmit | ShardRepair::StartMaster => Some(&self.master),
            ShardRepair::StartReplica(index) => Some(&self.stopped[index]),
            ShardRepair::PromoteEmpty | ShardRepair::Reassign => None,
        }
    }

    /// Returns true if some or all nodes have forgotten the master.
    pub(super) fn is_forgotten_by_any(&self) -> bool {
        matches!(self.symptom, MasterSymptom::Forgotten | MasterSymptom::PartlyForgotten)
    }

    /// Returns false if the input suggests that the claimant is the master under a new ID.
    pub(super) fn may_restart_master(&self) -> bool {
        self.claimant.is_none() || self.symptom == MasterSymptom::Failing
    }

    fn has_replica(&self, id: NodeId) -> bool {
        self.live_replicas.iter().chain(&self.stopped).any(|replica| replica.id == id)
    }

    fn start_replica(&self, index: usize) -> Vec<Action> {
        let replica = self.stopped[index].address;
        let mut actions = vec![
            Action::Start(vec![replica]),
            Action::Sleep(GOSSIP_SECS),
            Action::Failover(replica, FailoverOption::Takeover),
        ];
        actions.extend(self.restore_slots(replica));
        actions
    }

    fn reassign_to(&self, master: SocketAddr) -> Vec<Action> {
        // redis-cli skips a node that was only just started, because it is still flagged as failing.
        let mut actions = vec![Action::Sleep(GOSSIP_SECS)];
        actions.extend(self.forget_master(master));
        actions.push(Action::AddSlots(master, Box::new(self.slots.clone())));
        // A node that still knows the old owner would otherwise bring its claim back.
        actions.push(Action::BumpEpoch(master));
        actions
    }

    /// Returns the action that removes the master from the cluster, if any node still lists it.
    fn forget_master(&self, via: SocketAddr) -> Option<Action> {
        if self.symptom == MasterSymptom::Forgotten {
            return None;
        }
        Some(Action::ForgetEverywhere { via, id: self.master.id })
    }

    /// Returns the actions that give `new_master` the slots, if they were unassigned.
    fn restore_slots(&self, new_master: SocketAddr) -> Vec<Action> {
        if self.symptom != MasterSymptom::Unassigned {
            return Vec::new();
        }
        vec![Action::Sleep(GOSSIP_SECS), Action::AddSlots(new_master, Box::new(self.slots.clone()))]
    }

    /// Returns the slots that the claimant lacks, unless they are too scattered for one command.
    pub(super) fn unclaimed_slots(&self) -> Option<SlotSet> {
        let slots = self.slots.without(&self.claimant_entry.as_ref()?.slots);
        (slots.runs().count() <= RANGES_MAX).then_some(slots)
    }

    /// Returns one repair for each copy in order of preference, and then the last resort.
    pub(super) fn repairs(&self, prefers_master: bool) -> Vec<ShardRepair> {
        let mut repairs: Vec<ShardRepair> =
            (0..self.live_replicas.len()).map(ShardRepair::Promote).collect();
        match self.claimant {
            Some(_) => repairs.extend([ShardRepair::Readmit, ShardRepair::StartMaster]),
            None if prefers_master => repairs.insert(0, ShardRepair::StartMaster),
            None => repairs.push(ShardRepair::StartMaster),
        }
        repairs.extend((0..self.stopped.len()).map(ShardRepair::StartReplica));
        repairs.push(if self.live_replicas.is_empty() {
            ShardRepair::Reassign
        } else {
            ShardRepair::PromoteEmpty
        });
        repairs
    }
}
