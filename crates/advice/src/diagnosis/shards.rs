//! Finds the shards that have no working master, and the ways to give them one.

use std::net::SocketAddr;

use crate::diagnosis::reproduction::BLACKLIST_SECS;
use crate::diagnosis::staging::{StandIn, absent_node};
use crate::diagnosis::{Diagnosis, RemedyKind};
use crate::remedy::{Action, FailoverMode};
use sim_scenario::listing::{ListedCluster, ListedEntry, ListedNode, ListedRole};
use sim_store::id::NodeId;
use sim_store::rng::{Purpose, Seed};
use sim_store::rules::majority;
use sim_store::slot::{SLOTS, SlotSet};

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
    pub(super) live: Vec<ListedNode>,
    pub(super) stopped: Vec<ListedNode>,
    pub(super) symptom: MasterSymptom,
    /// The simulated address of a node outside the cluster that claims some of the slots.
    pub(super) claimant: Option<SocketAddr>,
    /// The claimant's entry in its own listing.
    pub(super) claim: Option<ListedEntry>,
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
    Adopt,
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
            let has_slots = |it: &ListedEntry| it.id == master.id && !it.slots.is_empty();
            let mut views = self.views.iter().filter(|view| view.has_epochs());
            let symptom = if views.any(|view| !view.entries.iter().any(has_slots)) {
                MasterSymptom::PartlyForgotten
            } else if self.entries().any(|it| it.id == master.id && it.flags.noaddr) {
                MasterSymptom::Replaced
            } else {
                MasterSymptom::Failing
            };
            shards.push(self.broken(master.clone(), self.replicas(master.id).collect(), symptom));
        }
        shards.extend(self.unowned_shards());
        shards
    }

    /// Attributes the unowned slots to forgotten masters, or to a failed master without slots.
    fn unowned_shards(&self) -> Vec<BrokenShard> {
        let unowned = &self.survey.unowned;
        if unowned.is_empty() || self.may_hide_owners() {
            return Vec::new();
        }
        let nodes = || self.cluster().nodes.iter();
        let orphans: Vec<&ListedNode> = nodes().filter(|node| node.facts.is_orphan).collect();
        if orphans.is_empty() {
            let dead =
                nodes().filter(|it| !it.is_up && it.master().is_none() && it.slots().is_none());
            let dead =
                dead.filter(|it| self.is_shard_sized(unowned) || self.replicas(it.id).count() > 0);
            let master = dead.max_by_key(|node| self.replicas(node.id).count());
            let shard = master.map(|node| {
                let role = ListedRole::Master(Box::new(unowned.clone()));
                let master = ListedNode { role, ..node.clone() };
                self.broken(master, self.replicas(node.id).collect(), MasterSymptom::Unassigned)
            });
            return shard.or_else(|| self.claimed_shard()).into_iter().collect();
        }
        // The listings do not show which replica had which master, so estimate their number.
        let slots: Vec<_> = unowned.iter().collect();
        let usual = ((usize::from(SLOTS) - slots.len()) / self.shards().count().max(1)).max(1);
        let count = ((slots.len() + usual / 2) / usual).clamp(1, orphans.len());
        let mut ids = Seed(0).stream(Purpose::Identity, u64::MAX, 0);
        let parts = slots.chunks(slots.len().div_ceil(count)).enumerate();
        let shard = |(number, part): (usize, &[_])| {
            let (id, slots) = (NodeId::random(&mut ids), part.iter().copied().collect());
            let master = absent_node(orphans[number], id, number, slots);
            let replicas = orphans.iter().copied().skip(number).step_by(count).collect();
            self.broken(master, replicas, MasterSymptom::Forgotten)
        };
        parts.map(shard).collect()
    }

    /// Returns the unowned slots as a forgotten shard, if a node outside the cluster has keys in them.
    fn claimed_shard(&self) -> Option<BrokenShard> {
        let id = NodeId::random(&mut Seed(0).stream(Purpose::Identity, u64::MAX, 0));
        let like = ListedNode { config_epoch: 0, ..self.shards().next()?.clone() };
        let master = absent_node(&like, id, 0, self.survey.unowned.clone());
        let shard = self.broken(master, Vec::new(), MasterSymptom::Forgotten);
        shard.claimant.is_some().then_some(shard)
    }

    /// Returns true if `slots` are at least half as many as a master would have.
    pub(super) fn is_shard_sized(&self, slots: &SlotSet) -> bool {
        usize::from(slots.len()) * 2 * (self.shards().count() + 1) >= usize::from(SLOTS)
    }

    /// Returns true if slots may only seem unowned because the listings omit unreachable masters.
    pub(super) fn may_hide_owners(&self) -> bool {
        !self.views.iter().any(|view| view.has_epochs()) || !self.survey.missing.is_empty()
    }

    fn broken(
        &self,
        master: ListedNode,
        replicas: Vec<&ListedNode>,
        symptom: MasterSymptom,
    ) -> BrokenShard {
        let slots = master.slots().cloned().unwrap_or_default();
        let (mut live, stopped): (Vec<ListedNode>, _) =
            replicas.into_iter().cloned().partition(|node| node.is_up);
        let offset = |node: &ListedNode| {
            let listed = self.entries().filter(|it| it.id == node.id).map(|it| it.details.offset);
            listed.chain(node.facts.info.as_ref().map(|info| info.offset)).max().flatten()
        };
        live.sort_by_key(|node| (std::cmp::Reverse(offset(node)), node.never_takes_over));
        let claims = |entry: &ListedEntry| slots.without(&entry.slots) != slots;
        let claimant = self.outsiders.iter().position(|view| view.entries.iter().any(claims));
        let claim = claimant.map(|number| self.outsiders[number].entries[0].clone());
        let claimant = claimant.map(|number| StandIn::Outsider.address(number));
        BrokenShard { master, slots, live, stopped, symptom, claimant, claim }
    }

    /// Returns the cluster as it was before the masters of `shards` failed.
    pub(super) fn ancestor(&self, shards: &[BrokenShard]) -> ListedCluster {
        let mut cluster = self.cluster().clone();
        for shard in shards {
            cluster.nodes.retain(|node| node.id != shard.master.id);
            cluster.nodes.push(shard.master.clone());
            let is_replica = |id| shard.live.iter().chain(&shard.stopped).any(|it| it.id == id);
            for node in cluster.nodes.iter_mut().filter(|node| is_replica(node.id)) {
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
            && self.survey.unowned.is_empty()
            && matches!(shard.symptom, MasterSymptom::Failing | MasterSymptom::Replaced)
    }

    /// Returns the kind and the actions of a repair, or `None` if it needs a running master and
    /// there is none.
    pub(super) fn repair(
        &self,
        shard: &BrokenShard,
        repair: ShardRepair,
    ) -> Option<(RemedyKind, Vec<Action>)> {
        let can_vote = self.can_vote(shard);
        let mode = if can_vote { FailoverMode::Force } else { FailoverMode::Takeover };
        let via = self.entry_point();
        let forget = || {
            let forget = Action::ForgetEverywhere { via: via?, id: shard.master.id };
            Some(Vec::from_iter((shard.symptom != MasterSymptom::Forgotten).then_some(forget)))
        };
        let (kind, mut actions) = match repair {
            ShardRepair::PromoteEmpty => return self.repair(shard, ShardRepair::Promote(0)),
            ShardRepair::Promote(at) => {
                let kind = if can_vote { RemedyKind::Promote } else { RemedyKind::TakeOver };
                (kind, vec![Action::Failover(shard.live[at].address, mode)])
            }
            ShardRepair::StartMaster => {
                let master = shard.master.address;
                let mut actions = vec![Action::Start(vec![master])];
                if matches!(
                    shard.symptom,
                    MasterSymptom::Forgotten | MasterSymptom::PartlyForgotten
                ) {
                    let meet = Action::Meet { from: master, to: via? };
                    actions.extend([
                        Action::Sleep(BLACKLIST_SECS),
                        meet,
                        Action::Sleep(GOSSIP_SECS),
                    ]);
                }
                (RemedyKind::Start, actions)
            }
            ShardRepair::StartReplica(at) => {
                let replica = shard.stopped[at].address;
                let promote = Action::Failover(replica, FailoverMode::Takeover);
                (
                    RemedyKind::StartReplica,
                    vec![Action::Start(vec![replica]), Action::Sleep(GOSSIP_SECS), promote],
                )
            }
            ShardRepair::Adopt => {
                // A replica cannot forget its master, and would tell the claimant that the old ID
                // owns the slots. The claimant would then become a replica and lose its keys.
                let master = self.shards().find(|node| Some(node.address) == via)?.id;
                let detach = |it: &ListedNode| Action::Replicate { node: it.address, master };
                let mut actions: Vec<Action> = shard.live.iter().map(detach).collect();
                actions.push(Action::Sleep(GOSSIP_SECS));
                actions.extend(forget()?);
                let meet = Action::Meet { from: shard.claimant?, to: via? };
                actions.extend(match shard.unclaimed() {
                    Some(slots) if slots.is_empty() => vec![meet],
                    Some(slots) => vec![Action::AddSlots(shard.claimant?, Box::new(slots)), meet],
                    None => {
                        let cover = Action::Cover { via: via?, skips_failed_masters: true };
                        vec![meet, Action::Sleep(GOSSIP_SECS), cover]
                    }
                });
                return Some((RemedyKind::Adopt, actions));
            }
            ShardRepair::Reassign => {
                let assign = Action::AddSlots(via?, Box::new(shard.slots.clone()));
                (RemedyKind::Reassign, [forget()?, vec![assign]].concat())
            }
        };
        if shard.symptom == MasterSymptom::Unassigned && repair != ShardRepair::Reassign {
            let master = *actions.last()?.nodes().first()?;
            let assign = Action::AddSlots(master, Box::new(shard.slots.clone()));
            actions.extend([Action::Sleep(GOSSIP_SECS), assign]);
        }
        Some((kind, actions))
    }
}

impl BrokenShard {
    /// Returns the master, the live replicas and the stopped replicas.
    pub(super) fn copies(&self) -> impl Iterator<Item = &ListedNode> {
        std::iter::once(&self.master).chain(&self.live).chain(&self.stopped)
    }

    /// Returns the node whose copy a repair puts into service.
    pub(super) fn kept_by(&self, repair: ShardRepair) -> Option<&ListedNode> {
        match repair {
            ShardRepair::Promote(at) => Some(&self.live[at]),
            ShardRepair::Adopt | ShardRepair::StartMaster => Some(&self.master),
            ShardRepair::StartReplica(at) => Some(&self.stopped[at]),
            ShardRepair::PromoteEmpty | ShardRepair::Reassign => None,
        }
    }

    /// Returns the slots that the claimant lacks, unless they are too scattered for one command.
    pub(super) fn unclaimed(&self) -> Option<SlotSet> {
        let slots = self.slots.without(&self.claim.as_ref()?.slots);
        (slots.runs().count() <= RANGES_MAX).then_some(slots)
    }

    /// Returns one repair for each copy in order of preference, and then the last resort.
    pub(super) fn repairs(&self, prefers_master: bool) -> Vec<ShardRepair> {
        let mut repairs: Vec<ShardRepair> =
            (0..self.live.len()).map(ShardRepair::Promote).collect();
        match self.claimant {
            Some(_) => repairs.push(ShardRepair::Adopt),
            None if prefers_master => repairs.insert(0, ShardRepair::StartMaster),
            None => repairs.push(ShardRepair::StartMaster),
        }
        repairs.extend((0..self.stopped.len()).map(ShardRepair::StartReplica));
        repairs.push(if self.live.is_empty() {
            ShardRepair::Reassign
        } else {
            ShardRepair::PromoteEmpty
        });
        repairs
    }
}
