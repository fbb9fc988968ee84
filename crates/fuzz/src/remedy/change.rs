//! The changes that an operator can make to a cluster and its clients.

use std::fmt;
use std::mem::discriminant;

use crate::base::{BaseScenario, TIMEOUT_MAX};
use crate::generate::NODE_TIMEOUT_DIRECTIVE;
use sim_core::Span;
use sim_scenario::plan::Plan;
use sim_scenario::{Directive, Located, ScenarioFile};

/// Shorter node timeouts are not proposed, because ordinary stalls would then cause failovers.
const TIMEOUT_MIN: Span = Span::millis(500);

/// The variants are ordered from the least to the most disruptive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OperatorChange {
    /// `cluster-replica-no-failover no`.
    AllowFailover,
    /// Every workload confirms its writes with a WAIT for at least this many replicas.
    Wait(u32),
    MinReplicas(u32),
    /// `min-replicas-max-lag 1`.
    MinReplicasMaxLag,
    NoReplicaMigration,
    NodeTimeout(Span),
    AppendOnly {
        fsync_always: bool,
    },
    ReplicasPerMaster(u32),
}

impl OperatorChange {
    /// Returns the keys of a scenario that the change sets, with their values.
    #[must_use]
    pub(crate) fn settings(self) -> Vec<(&'static str, String)> {
        let setting = |name, value: &dyn ToString| vec![(name, value.to_string())];
        match self {
            OperatorChange::AllowFailover => setting("cluster-replica-no-failover", &"no"),
            OperatorChange::Wait(count) => setting("wait", &count),
            OperatorChange::MinReplicas(count) => setting("min-replicas-to-write", &count),
            OperatorChange::MinReplicasMaxLag => setting("min-replicas-max-lag", &1),
            OperatorChange::NoReplicaMigration => setting("cluster-allow-replica-migration", &"no"),
            OperatorChange::NodeTimeout(timeout) => {
                setting(NODE_TIMEOUT_DIRECTIVE, &timeout.as_millis())
            }
            OperatorChange::AppendOnly { fsync_always: false } => setting("appendonly", &"yes"),
            OperatorChange::AppendOnly { fsync_always: true } => {
                [setting("appendonly", &"yes"), setting("appendfsync", &"always")].concat()
            }
            OperatorChange::ReplicasPerMaster(count) => setting("replicas-per-master", &count),
        }
    }

    fn apply(self, file: &mut ScenarioFile) {
        match self {
            OperatorChange::Wait(count) => {
                for Located { value: workload, .. } in &mut file.workload {
                    let current = workload.wait.as_ref().map_or(0, |wait| wait.value);
                    workload.wait = Some(Located::new(current.max(count)));
                }
            }
            OperatorChange::ReplicasPerMaster(count) => {
                let cluster = file.cluster.get_or_insert_default();
                cluster.value.replicas_per_master = Some(Located::new(count));
            }
            _ => {
                for (name, value) in self.settings() {
                    set_on_all_nodes(file, name, value);
                }
            }
        }
    }

    /// Returns true if `plan` does not need the change, because it has the same or a stricter value.
    fn is_in_effect(self, plan: &Plan) -> bool {
        let mut configs = plan.roster.members().map(|node| &plan.nodes[node.index()].config);
        match self {
            OperatorChange::Wait(count) => plan.workloads.iter().all(|workload| {
                workload.settings.wait.is_some_and(|quorum| quorum.replicas >= count)
            }),
            OperatorChange::MinReplicas(count) => {
                configs.all(|config| config.min_replicas_to_write >= count)
            }
            OperatorChange::ReplicasPerMaster(_) => false,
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

/// One or two changes that are made together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Remedy(pub Vec<OperatorChange>);

impl Remedy {
    /// Returns the single changes and then the pairs, smallest first. `plan` is a test case of `base`.
    pub(super) fn candidates(base: &BaseScenario, plan: &Plan) -> Vec<Remedy> {
        let shards = base.topology().shards.iter().filter(|shard| !shard.slots.is_empty());
        let replicas = shards.map(|shard| shard.nodes.len() as u32 - 1).min().unwrap_or(0);
        let mut changes = single_changes(base, replicas);
        changes.retain(|change| !change.is_in_effect(plan));

        let mut all: Vec<Remedy> = changes.iter().map(|&change| Remedy(vec![change])).collect();
        for (index, larger) in changes.iter().enumerate() {
            for smaller in &changes[..index] {
                if discriminant(smaller) != discriminant(larger) {
                    all.push(Remedy(vec![*smaller, *larger]));
                }
            }
        }
        all.retain(|remedy| remedy.is_viable(plan, replicas));
        all
    }

    /// Rules out settings that have no effect, and those with which the smallest shard, which has
    /// `replicas` replicas, could never confirm a write.
    fn is_viable(&self, plan: &Plan, replicas: u32) -> bool {
        use OperatorChange::{MinReplicas, MinReplicasMaxLag, ReplicasPerMaster, Wait};

        let adds_replica = self.0.iter().any(|change| matches!(change, ReplicasPerMaster(_)));
        let counts_replicas = self.0.iter().any(|change| matches!(change, MinReplicas(_)))
            || plan.nodes.iter().any(|node| node.config.min_replicas_to_write > 0);
        self.0.iter().all(|change| match *change {
            Wait(count) | MinReplicas(count) => count <= replicas + u32::from(adds_replica),
            MinReplicasMaxLag => counts_replicas,
            _ => true,
        })
    }

    /// Returns false if a change only protects data, by refusing, confirming or storing writes.
    pub(super) fn can_shorten_outages(&self) -> bool {
        use OperatorChange::{AppendOnly, MinReplicas, MinReplicasMaxLag, Wait};
        !self.0.iter().any(|change| {
            matches!(change, Wait(_) | MinReplicas(_) | MinReplicasMaxLag | AppendOnly { .. })
        })
    }

    /// Returns false if the fuzzer generates other faults for the changed cluster.
    pub(super) fn preserves_schedules(&self) -> bool {
        use OperatorChange::{NodeTimeout, ReplicasPerMaster};

        !self.0.iter().any(|change| matches!(change, NodeTimeout(_) | ReplicasPerMaster(_)))
    }

    pub(super) fn applied_to(&self, file: &ScenarioFile) -> ScenarioFile {
        let mut file = file.clone();
        for change in &self.0 {
            change.apply(&mut file);
        }
        file
    }
}

/// Returns the changes to try, least disruptive first. The smallest shard has `replicas` replicas.
fn single_changes(base: &BaseScenario, replicas: u32) -> Vec<OperatorChange> {
    let mut changes = vec![OperatorChange::AllowFailover];

    // The counts go one beyond `replicas`, for pairs that also add a replica.
    if !base.file().workload.is_empty() {
        changes.extend((1..=replicas + 1).map(OperatorChange::Wait));
    }
    changes.extend((1..=replicas + 1).map(OperatorChange::MinReplicas));
    changes.extend([OperatorChange::MinReplicasMaxLag, OperatorChange::NoReplicaMigration]);

    let halved = Span::millis(base.timeout().as_millis() / 2);
    let doubled = base.timeout().times(2);
    for timeout in [halved, doubled] {
        if (TIMEOUT_MIN..=TIMEOUT_MAX).contains(&timeout) {
            changes.push(OperatorChange::NodeTimeout(timeout));
        }
    }

    changes.push(OperatorChange::AppendOnly { fsync_always: false });
    changes.push(OperatorChange::AppendOnly { fsync_always: true });

    // For a listing, or a cluster that the script creates, it is unknown where new replicas would go.
    if let Some(Located { value: cluster, .. }) = &base.file().cluster
        && cluster.nodes.is_none()
        && cluster.formed.as_ref().is_some_and(|formed| formed.value)
    {
        let current = cluster.replicas_per_master.as_ref().map_or(0, |count| count.value);
        changes.push(OperatorChange::ReplicasPerMaster(current + 1));
    }
    changes
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut parts, mut directives) = (Vec::new(), Vec::new());
        for change in &self.0 {
            for (name, value) in change.settings() {
                match change {
                    OperatorChange::Wait(_) => {
                        parts.push(format!("`WAIT {value}` after each write"))
                    }
                    OperatorChange::ReplicasPerMaster(_) => {
                        parts.push(format!("`{name} = {value}`"))
                    }
                    _ => directives.push(format!("`{name} {value}`")),
                }
            }
        }

        if !directives.is_empty() {
            parts.push(directives.join(" and ") + " on every node");
        }
        f.write_str(&parts.join(" and "))
    }
}

#[cfg(test)]
mod tests {
    use super::OperatorChange::{MinReplicas, MinReplicasMaxLag, ReplicasPerMaster, Wait};
    use super::*;
    use crate::trial;

    fn scenario(settings: &str) -> ScenarioFile {
        let text = format!(
            "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
             workload = [{{ name = 'w', wait = 1, started = true }}]\n\
             script.steps = ['wait 1ms']\n{settings}"
        );
        trial::parse(&text).unwrap()
    }

    #[test]
    fn candidates_can_take_effect_and_confirm_writes() {
        let file = scenario("");
        let plan = trial::load(&file).unwrap();
        let all = Remedy::candidates(&BaseScenario::of(file.clone()).unwrap(), &plan);

        assert!(all.is_sorted_by_key(|remedy| remedy.0.len()));
        for useless in [Wait(1), Wait(2), MinReplicas(2), MinReplicasMaxLag] {
            assert!(!all.contains(&Remedy(vec![useless])), "{useless:?}");
        }
        for pair in [[Wait(2), ReplicasPerMaster(2)], [MinReplicas(1), MinReplicasMaxLag]] {
            assert!(all.contains(&Remedy(pair.into())), "{pair:?}");
        }
        for remedy in all {
            assert!(trial::load(&remedy.applied_to(&file)).is_ok(), "{remedy}");
        }
    }

    #[test]
    fn a_change_replaces_the_settings_of_single_nodes() {
        let file = scenario("[[node]]\nport = 7001\nmember = true\nconfig.min-slaves-to-write = 0");
        let plan = trial::load(&Remedy(vec![MinReplicas(1)]).applied_to(&file)).unwrap();
        assert!(plan.nodes.iter().all(|node| node.config.min_replicas_to_write == 1));
    }
}
