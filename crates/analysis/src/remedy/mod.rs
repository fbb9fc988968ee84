//! The changes that an operator can make to a cluster and its clients.
//!
//! `sim whatif` and `sim fuzz` try the same [candidates](Remedy::candidates) in the same order. Only
//! the test that a candidate has to pass is their own.

mod placement;
pub mod probes;
pub mod sizes;

pub use crate::remedy::placement::PlacementChange;

use std::fmt;
use std::mem::discriminant;

use crate::trace::format::join_all;
use sim_core::Span;
use sim_node::ByteSize;
use sim_scenario::listing::ListedCluster;
use sim_scenario::plan::Plan;
use sim_scenario::step::{ProbeKind, Step};
use sim_scenario::{Directive, Located, PodsValue, ScenarioFile, edit_members};

/// Shorter node timeouts are not proposed, because ordinary stalls would then cause failovers.
const TIMEOUT_MIN: Span = Span::millis(500);

/// The variants are ordered from the least to the most disruptive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// `cluster-replica-no-failover no`.
    AllowFailover,
    /// The clients of every workload fetch the slot map again after CLUSTERDOWN.
    RefreshOnClusterdown,
    /// Every workload confirms its writes with a WAIT for at least this many replicas.
    Wait(u32),
    MinReplicas(u32),
    /// `min-replicas-max-lag 2`. A healthy replica can have a lag of 1.
    MinReplicasMaxLag,
    NoReplicaMigration,
    /// A replica takes over however old its data is.
    NoValidityLimit,
    /// A master buffers this many bytes for a replica that is syncing, for any length of time.
    ReplicaBufferLimit(u64),
    /// `repl-backlog-size`, in bytes. It is no candidate, because only a run shows the size.
    BacklogSize(u64),
    /// A replica frees its old data in the background before it loads an RDB.
    LazyFlush,
    /// A new `failureThreshold` for this kind of probe, on every pod.
    ProbeFailures(ProbeKind, u32),
    NodeTimeout(Span),
    AppendOnly {
        fsync_always: bool,
    },
    Placement(PlacementChange),
    ReplicasPerMaster(u32),
}

impl Change {
    /// Returns the keys of a scenario that the change sets, with their values.
    #[must_use]
    pub fn settings(&self) -> Vec<(&'static str, String)> {
        let setting = |name, value: &dyn ToString| vec![(name, value.to_string())];
        match self {
            Change::Placement(change) => vec![change.setting()],
            Change::RefreshOnClusterdown => setting("refresh-on-clusterdown", &true),
            Change::AllowFailover => setting("cluster-replica-no-failover", &"no"),
            Change::Wait(count) => setting("wait", &count),
            Change::MinReplicas(count) => setting("min-replicas-to-write", &count),
            Change::MinReplicasMaxLag => setting("min-replicas-max-lag", &2),
            Change::NoReplicaMigration => setting("cluster-allow-replica-migration", &"no"),
            Change::NoValidityLimit => setting("cluster-replica-validity-factor", &0),
            Change::ReplicaBufferLimit(bytes) => {
                setting("client-output-buffer-limit", &format!("replica {} 0 0", ByteSize(*bytes)))
            }
            Change::BacklogSize(bytes) => setting("repl-backlog-size", &ByteSize(*bytes)),
            Change::LazyFlush => setting("replica-lazy-flush", &"yes"),
            Change::ProbeFailures(ProbeKind::Startup, count) => setting("startup-failures", &count),
            Change::ProbeFailures(ProbeKind::Liveness, count) => {
                setting("liveness-failures", &count)
            }
            Change::NodeTimeout(timeout) => setting("cluster-node-timeout", &timeout.as_millis()),
            Change::AppendOnly { fsync_always: false } => setting("appendonly", &"yes"),
            Change::AppendOnly { fsync_always: true } => {
                [setting("appendonly", &"yes"), setting("appendfsync", &"always")].concat()
            }
            Change::ReplicasPerMaster(count) => setting("replicas-per-master", &count),
        }
    }

    /// Returns true for a change that refuses, confirms or stores writes.
    #[must_use]
    pub fn protects_data(&self) -> bool {
        use Change::{AppendOnly, MinReplicas, MinReplicasMaxLag, Wait};
        matches!(self, Wait(_) | MinReplicas(_) | MinReplicasMaxLag | AppendOnly { .. })
    }

    /// Returns the settings that are redis.conf directives.
    fn directives(&self) -> Vec<(&'static str, String)> {
        match self {
            Change::RefreshOnClusterdown
            | Change::Wait(_)
            | Change::ProbeFailures(..)
            | Change::Placement(_)
            | Change::ReplicasPerMaster(_) => Vec::new(),
            _ => self.settings(),
        }
    }

    fn apply(&self, file: &mut ScenarioFile) {
        match *self {
            Change::RefreshOnClusterdown => {
                for Located { value: workload, .. } in &mut file.workload {
                    workload.refresh_on_clusterdown = Some(Located::new(true));
                }
            }
            Change::Wait(count) => {
                for Located { value: workload, .. } in &mut file.workload {
                    let current = workload.wait.as_ref().map_or(0, |wait| wait.value);
                    workload.wait = Some(Located::new(current.max(count)));
                }
            }
            Change::ReplicasPerMaster(count) => {
                let cluster = file.cluster.get_or_insert_default();
                cluster.value.replicas_per_master = Some(Located::new(count));
            }
            Change::ProbeFailures(..) => {
                let pods = file.cluster.as_mut().and_then(|cluster| cluster.value.pods.as_mut());
                if let Some(Located { value: PodsValue::Options(options), .. }) = pods {
                    for (name, value) in self.settings() {
                        options.extend([" ", name, " ", &value]);
                    }
                }
            }
            _ => {
                for (name, value) in self.directives() {
                    set_on_all_nodes(file, name, value);
                }
            }
        }
    }

    /// Returns true if `plan` does not need the change, because it has the same or a stricter value.
    fn is_in_effect(&self, plan: &Plan) -> bool {
        let mut configs = plan.roster.members().map(|node| &plan.nodes[node.index()].config);
        match *self {
            Change::RefreshOnClusterdown => {
                plan.workloads.iter().all(|workload| workload.settings.refreshes_on_clusterdown)
            }
            Change::MinReplicasMaxLag => configs.all(|config| config.min_replicas_max_lag <= 2),
            Change::Wait(count) => plan.workloads.iter().all(|workload| {
                workload.settings.wait.is_some_and(|quorum| quorum.replicas >= count)
            }),
            Change::MinReplicas(count) => {
                configs.all(|config| config.min_replicas_to_write >= count)
            }
            Change::ReplicaBufferLimit(bytes) => configs.all(|config| {
                let limit = config.replica_output_limit();
                limit.soft == 0 && !(1..bytes).contains(&limit.hard)
            }),
            Change::BacklogSize(bytes) => configs.all(|config| config.repl_backlog_size >= bytes),
            Change::ProbeFailures(kind, count) => {
                plan.pod_options().all(|options| options.probe(kind).failures >= count)
            }
            Change::Placement(_) | Change::ReplicasPerMaster(_) => false,
            _ => configs.all(|config| {
                self.settings().into_iter().all(|(name, value)| config.get(name) == Some(value))
            }),
        }
    }
}

fn set_on_all_nodes(file: &mut ScenarioFile, name: &str, value: String) {
    let old_name = name.replace("replica", "slave");
    let of_nodes = file.node.iter_mut().map(|node| &mut node.value.config);
    for config in of_nodes.chain([&mut file.config]) {
        config.0.retain(|directive| !directive.is(name) && !directive.is(&old_name));
    }
    file.config.0.push(Directive::new(name, value));
}

/// Changes that are made together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remedy(pub Vec<Change>);

impl Remedy {
    /// Returns the single changes of settings and then the pairs, smallest first. `plan` has the settings
    /// of `file`, whose smallest shard has `replicas` replicas.
    #[must_use]
    pub fn candidates(file: &ScenarioFile, plan: &Plan, replicas: u32) -> Vec<Remedy> {
        let mut changes = single_changes(file, plan, replicas);
        changes.retain(|change| !change.is_in_effect(plan));

        let mut all: Vec<Remedy> =
            changes.iter().map(|change| Remedy(vec![change.clone()])).collect();
        for (index, larger) in changes.iter().enumerate() {
            for smaller in &changes[..index] {
                if discriminant(smaller) != discriminant(larger) {
                    all.push(Remedy(vec![smaller.clone(), larger.clone()]));
                }
            }
        }
        all.retain(|remedy| remedy.is_viable(plan, replicas));
        all
    }

    /// Rules out settings that have no effect, and those with which the smallest shard, which has
    /// `replicas` replicas, could never confirm a write.
    fn is_viable(&self, plan: &Plan, replicas: u32) -> bool {
        use Change::{MinReplicas, MinReplicasMaxLag, ReplicasPerMaster, Wait};

        let adds_replica = self.0.iter().any(|change| matches!(change, ReplicasPerMaster(_)));
        let counts_replicas = self.0.iter().any(|change| matches!(change, MinReplicas(_)))
            || plan.nodes.iter().any(|node| node.config.min_replicas_to_write > 0);
        self.0.iter().all(|change| match *change {
            Wait(count) | MinReplicas(count) => count <= replicas + u32::from(adds_replica),
            MinReplicasMaxLag => counts_replicas,
            _ => true,
        })
    }

    /// Returns false if a change only protects data.
    #[must_use]
    pub fn can_shorten_outages(&self) -> bool {
        !self.0.iter().any(Change::protects_data)
    }

    #[must_use]
    pub fn changes_placement(&self) -> bool {
        self.0.iter().any(|change| matches!(change, Change::Placement(_)))
    }

    /// Returns the redis.conf directives that the remedy sets on every node.
    pub fn directives(&self) -> impl Iterator<Item = (&'static str, String)> {
        self.0.iter().flat_map(Change::directives)
    }

    /// Changes a cluster whose members are listed apart from its settings.
    pub fn apply(&self, cluster: &mut ListedCluster, settings: &mut ScenarioFile) {
        let moves = self.0.iter().filter_map(|change| match change {
            Change::Placement(change) => Some(change),
            _ => None,
        });
        placement::apply(&Vec::from_iter(moves), cluster, settings);

        if self.0.contains(&Change::AllowFailover) {
            for node in &mut cluster.nodes {
                node.nofailover = false;
            }
        }
        for change in &self.0 {
            change.apply(settings);
        }
    }

    /// Changes the probes that do not come from a `pods` key: those of Helm values and of pod steps.
    pub fn apply_to_probes(&self, plan: &mut Plan) {
        for change in &self.0 {
            let &Change::ProbeFailures(kind, count) = change else { continue };
            if let Some(chart) = &mut plan.roster.chart {
                chart.probe_mut(kind).failures = count;
            }
            for planned in &mut plan.steps {
                if let Step::Pods(pods) = &mut planned.step {
                    pods.options.probe_mut(kind).failures = count;
                }
            }
        }
    }

    #[must_use]
    pub fn applied_to(&self, file: &ScenarioFile) -> ScenarioFile {
        let has_listing = file.cluster.as_ref().is_some_and(|table| table.value.nodes.is_some());
        if (self.changes_placement() || has_listing && self.0.contains(&Change::AllowFailover))
            && let Some(edited) = edit_members(file, |cluster, file| self.apply(cluster, file))
        {
            return edited;
        }

        let mut file = file.clone();
        for change in &self.0 {
            change.apply(&mut file);
        }
        file
    }
}

/// Returns the changes to try, least disruptive first. The smallest shard has `replicas` replicas.
fn single_changes(file: &ScenarioFile, plan: &Plan, replicas: u32) -> Vec<Change> {
    let mut changes = vec![Change::AllowFailover];

    // The counts go one beyond `replicas`, for pairs that also add a replica.
    if !file.workload.is_empty() {
        changes.push(Change::RefreshOnClusterdown);
        changes.extend((1..=replicas + 1).map(Change::Wait));
    }
    changes.extend((1..=replicas + 1).map(Change::MinReplicas));
    changes.extend([Change::MinReplicasMaxLag, Change::NoReplicaMigration]);
    changes.push(Change::NoValidityLimit);
    changes.extend(sizes::buffer_limit(plan).map(Change::ReplicaBufferLimit));
    changes.extend(probes::changes(plan));

    let timeout = plan.longest_node_timeout();
    let halved = Span::millis(timeout.as_millis() / 2);
    let timeouts = [halved, timeout.times(2)].into_iter().filter(|&other| other >= TIMEOUT_MIN);
    changes.extend(timeouts.map(Change::NodeTimeout));

    changes.push(Change::AppendOnly { fsync_always: false });
    changes.push(Change::AppendOnly { fsync_always: true });

    // For a listing, or a cluster that the script creates, it is unknown where new replicas would go.
    if let Some(Located { value: cluster, .. }) = &file.cluster
        && cluster.nodes.is_none()
        && cluster.formed.as_ref().is_some_and(|formed| formed.value)
    {
        let current = cluster.replicas_per_master.as_ref().map_or(0, |count| count.value);
        changes.push(Change::ReplicasPerMaster(current + 1));
    }
    changes
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        let mut placement = Vec::new();
        for change in &self.0 {
            match change {
                Change::RefreshOnClusterdown => {
                    parts.push("clients that refresh their slot map after CLUSTERDOWN".to_owned());
                }
                Change::Wait(count) => parts.push(format!("`WAIT {count}` after each write")),
                Change::ReplicasPerMaster(count) => {
                    parts.push(format!("`replicas-per-master = {count}`"));
                }
                Change::ProbeFailures(kind, count) => {
                    parts.push(format!(
                        "`failureThreshold: {count}` for the {} probe",
                        kind.keyword()
                    ));
                }
                Change::Placement(change) => placement.push(change.to_string()),
                _ => {}
            }
        }
        if !placement.is_empty() {
            parts.push(join_all(&placement));
        }

        let directives =
            Vec::from_iter(self.directives().map(|(name, value)| format!("`{name} {value}`")));
        if !directives.is_empty() {
            parts.push(directives.join(" and ") + " on every node");
        }
        f.write_str(&parts.join(" and "))
    }
}

#[cfg(test)]
mod tests {
    use super::Change::{MinReplicas, MinReplicasMaxLag, ReplicasPerMaster, Wait};
    use super::*;

    fn load(file: &ScenarioFile) -> Option<Plan> {
        sim_scenario::load("", file.to_toml().unwrap().as_bytes(), &[]).ok()
    }

    fn scenario(settings: &str) -> ScenarioFile {
        let text = format!(
            "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
             workload = [{{ name = 'w', wait = 1, started = true }}]\n\
             script.steps = ['wait 1ms']\n{settings}"
        );
        sim_scenario::parse("", text.as_bytes(), &[]).unwrap()
    }

    #[test]
    fn candidates_can_take_effect_and_confirm_writes() {
        let file = scenario("");
        let plan = load(&file).unwrap();
        let all = Remedy::candidates(&file, &plan, 1);

        assert!(all.is_sorted_by_key(|remedy| remedy.0.len()));
        for useless in [Wait(1), Wait(2), MinReplicas(2), MinReplicasMaxLag] {
            assert!(!all.contains(&Remedy(vec![useless.clone()])), "{useless:?}");
        }
        for pair in [[Wait(2), ReplicasPerMaster(2)], [MinReplicas(1), MinReplicasMaxLag]] {
            assert!(all.contains(&Remedy(pair.to_vec())), "{pair:?}");
        }
        for remedy in all {
            assert!(load(&remedy.applied_to(&file)).is_some(), "{remedy}");
        }
    }

    #[test]
    fn a_change_replaces_the_settings_of_single_nodes() {
        let file = scenario("[[node]]\nport = 7001\nmember = true\nconfig.min-slaves-to-write = 0");
        let plan = load(&Remedy(vec![MinReplicas(1)]).applied_to(&file)).unwrap();
        assert!(plan.nodes.iter().all(|node| node.config.min_replicas_to_write == 1));
    }
}
