//! The weaknesses that a run reveals in a cluster's service, data, syncing, logins and membership.

use std::collections::BTreeSet;
use std::mem::discriminant;

use serde::{Deserialize, Serialize};

use crate::base::dry_run::FinalCluster;
use crate::base::membership::StaleEntry;
use crate::trial::cluster_state::ClusterState;
use crate::trial::replicas::UnsyncedReplica;
use sim_engine::NodeNo;
use sim_node::config::Config;

/// The prefixes of the directives that affect service, data, syncing, logins or membership.
const VITAL_DIRECTIVES: [&str; 13] = [
    "cluster-",
    "maxclients",
    "maxmemory",
    "min-replicas-",
    "append",
    "save",
    "repl-",
    "replica-",
    "client-output-buffer-limit",
    "masterauth",
    "masteruser",
    "requirepass",
    "protected-mode",
];

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Weakness {
    /// Some slots are not served again.
    StaysDown,
    /// A kill hits a master and all of its synced replicas.
    LosesShard {
        master: u32,
    },
    /// A master comes back without its data.
    LosesData {
        node: u32,
        loss: RestartLoss,
        /// Whether a replica has taken over during a slow load, which prevents the loss by chance.
        is_averted: bool,
    },
    /// A restart undoes a change of the running server.
    UndoesSetting {
        node: u32,
        directive: String,
    },
    Unsynced(UnsyncedReplica),
    /// A master or a restarted node lacks a login that some master had.
    LacksLogin {
        node: u32,
        user: String,
    },
    /// A restarted node accepts a login that no node had.
    GainsLogin {
        node: u32,
        user: String,
    },
    StaleEntry(StaleEntry),
    /// WAIT never confirms a write to some slots again, whether or not they are served.
    Unconfirmed,
}

/// The data that a killed server comes back without, from the least to the most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum RestartLoss {
    SinceSnapshot,
    /// The config file turns on an AOF that the server has not written.
    EmptyAof,
    NoPersistence,
}

impl RestartLoss {
    fn of(before: &Config, after: &Config) -> Option<RestartLoss> {
        if after.appendonly {
            (!before.appendonly).then_some(RestartLoss::EmptyAof)
        } else if before.save.is_empty() {
            Some(RestartLoss::NoPersistence)
        } else {
            Some(RestartLoss::SinceSnapshot)
        }
    }
}

impl Weakness {
    /// Returns the weaknesses that need no fault.
    pub(super) fn without_fault(cluster: &FinalCluster) -> Vec<Weakness> {
        let mut found = Weakness::of_states(&cluster.state, &cluster.state, &[]);
        if cluster.is_down {
            found.push(Weakness::StaysDown);
        }
        found.extend(cluster.stale_entries.iter().cloned().map(Weakness::StaleEntry));
        found
    }

    /// Returns the weaknesses in syncing and logins, given the states before and after a fault.
    pub(crate) fn of_states(
        before: &ClusterState,
        after: &ClusterState,
        restarted: &[NodeNo],
    ) -> Vec<Weakness> {
        let unsynced = after.unsynced_replicas.iter().cloned();
        let mut found = Vec::from_iter(unsynced.map(Weakness::Unsynced));

        // A cluster client logs in to every master in the same way.
        let in_use = BTreeSet::from_iter(before.slot_owners().flat_map(|(_, node)| &node.logins));
        let known = BTreeSet::from_iter(before.nodes().flat_map(|(_, node)| &node.logins));
        for (node, state) in after.nodes() {
            if !state.owns_slots && !restarted.contains(&node) {
                continue;
            }
            if let Some(login) = in_use.iter().find(|login| !state.logins.contains(login)) {
                found.push(Weakness::LacksLogin { node: node.0, user: login.user.clone() });
            } else if let Some(login) = state.logins.iter().find(|login| !known.contains(login)) {
                found.push(Weakness::GainsLogin { node: node.0, user: login.user.clone() });
            }
        }
        found
    }

    /// Returns the shards of which no copy is left once the `killed` nodes are gone.
    pub(crate) fn of_kill(killed: &[NodeNo], cluster: &FinalCluster) -> Vec<Weakness> {
        let mut found = Vec::new();
        for shard in cluster.topology.shards.iter().filter(|shard| !shard.slots.is_empty()) {
            let master = shard.nodes[0];
            let mut copies =
                shard.nodes[1..].iter().filter(|it| cluster.synced_replicas.contains(it));
            if killed.contains(&master) && copies.all(|replica| killed.contains(replica)) {
                found.push(Weakness::LosesShard { master: master.0 });
            }
        }
        found
    }

    /// Returns the data and the settings that a node of `cluster` has lost by its restart.
    pub(crate) fn of_restart(
        node: NodeNo,
        cluster: &FinalCluster,
        after: &ClusterState,
    ) -> Vec<Weakness> {
        let (Some(before), Some(after)) = (cluster.state.node(node), after.node(node)) else {
            return Vec::new();
        };

        let mut found = Vec::new();
        if before.owns_slots
            && let Some(loss) = RestartLoss::of(&before.config, &after.config)
        {
            found.push(Weakness::LosesData { node: node.0, loss, is_averted: !after.owns_slots });
        }

        // A restart that applies an edit of the config file undoes nothing.
        let history = cluster.histories.get(node);
        for name in before.config.differences(&after.config) {
            let is_vital = VITAL_DIRECTIVES.iter().any(|start| name.starts_with(start));
            if is_vital && history.is_some_and(|history| history.has_set(name)) {
                found.push(Weakness::UndoesSetting { node: node.0, directive: name.to_owned() });
            }
        }
        found
    }

    pub(super) fn is_averted(&self) -> bool {
        matches!(self, Weakness::LosesData { is_averted: true, .. })
    }

    /// Returns the node whose shard is affected, if the weakness has one.
    pub(super) fn node(&self) -> Option<NodeNo> {
        match *self {
            Weakness::StaysDown | Weakness::StaleEntry(_) | Weakness::Unconfirmed => None,
            Weakness::Unsynced(UnsyncedReplica { replica: node, .. })
            | Weakness::LosesShard { master: node }
            | Weakness::LosesData { node, .. }
            | Weakness::UndoesSetting { node, .. }
            | Weakness::LacksLogin { node, .. }
            | Weakness::GainsLogin { node, .. } => Some(NodeNo(node)),
        }
    }

    /// Returns true if this is the same kind of weakness as `other`, and no milder.
    pub(super) fn includes(&self, other: &Weakness) -> bool {
        match (self, other) {
            (Weakness::LosesData { loss, .. }, Weakness::LosesData { loss: other, .. }) => {
                loss >= other
            }
            (Weakness::LacksLogin { user, .. }, Weakness::LacksLogin { user: other, .. }) => {
                user == other
            }
            (Weakness::StaleEntry(entry), Weakness::StaleEntry(other)) => {
                entry.id == other.id && entry.is_forgotten == other.is_forgotten
            }
            _ => discriminant(self) == discriminant(other),
        }
    }

    /// Returns the position in a report, which has causes before their effects.
    pub(crate) fn rank(&self) -> u8 {
        match self {
            Weakness::StaysDown => 0,
            Weakness::UndoesSetting { .. } => 1,
            Weakness::Unsynced(_) => 2,
            Weakness::LacksLogin { .. } | Weakness::GainsLogin { .. } => 3,
            Weakness::LosesData { .. } => 4,
            Weakness::LosesShard { .. } => 5,
            Weakness::StaleEntry(_) => 6,
            Weakness::Unconfirmed => 7,
        }
    }
}
