//! Decides whether the other pods allow a pod to be evicted, updated or created.
//!
//! An obstacle is the text of the event that is reported if the pod waits in vain.

use crate::interpreter::Backend;
use sim_engine::NodeNo;
use sim_scenario::step::{Budget, PodAction, PodStep, Readiness, split_pod_name};

/// A pod as the API server sees it.
struct PodStatus {
    name: String,
    /// `None` for a row of the pod table that matches no node, such as a pending pod.
    node: Option<NodeNo>,
    is_ready: bool,
}

impl dyn Backend<'_> + '_ {
    pub(super) fn deletion_blocker(&self, step: &PodStep, node: NodeNo) -> Option<String> {
        match step.action {
            PodAction::Delete => None,
            PodAction::Drain => self.eviction_blocker(step, node),
            PodAction::RollingRestart => self.update_blocker(step, node),
        }
    }

    fn eviction_blocker(&self, step: &PodStep, node: NodeNo) -> Option<String> {
        let (budget, mut pods) = if step.options.is_sequential {
            (Budget::ONE_AT_A_TIME, self.all_pods(step))
        } else {
            (step.options.budget?, self.stateful_set(step, node))
        };
        let allowed = budget.max_unavailable(pods.len());

        // The evicted pod counts once, whether it is ready or not (`IfHealthyBudget`).
        pods.retain(|pod| !pod.is_ready && pod.node != Some(node));
        if pods.len() < allowed {
            return None;
        }
        let reason = match describe_unready(&pods) {
            Some(unready) if allowed > 0 => format!("is used up, because {unready}"),
            _ => "allows no eviction".to_owned(),
        };
        Some(format!("is not evicted: the disruption budget {reason}"))
    }

    /// With `OrderedReady`, the controller updates no pod while any is unready. With `Parallel`, it
    /// only waits for the pods that it has updated.
    fn update_blocker(&self, step: &PodStep, node: NodeNo) -> Option<String> {
        let position = step.nodes.iter().position(|&other| other == node)?;
        let mut awaited = self.stateful_set(step, node);
        if !step.options.is_ordered {
            let updated = &step.nodes[..position];
            awaited.retain(|pod| pod.node.is_some_and(|other| updated.contains(&other)));
        } else if self.plan().roster.pod(node).is_none() {
            // Without pod names, only the step shows which nodes form the StatefulSet.
            awaited.retain(|pod| pod.node.is_none_or(|other| step.nodes.contains(&other)));
        }

        let reason = describe_unready(&awaited)?;
        Some(format!("is not replaced: the rollout has stalled, because {reason}"))
    }

    /// With `OrderedReady`, the controller creates a pod once all lower ordinals are ready.
    pub(super) fn creation_blocker(&self, step: &PodStep, node: NodeNo) -> Option<String> {
        if !step.options.is_ordered {
            return None;
        }

        let (_, ordinal) = split_pod_name(self.plan().roster.pod(node)?)?;
        let mut awaited = self.stateful_set(step, node);
        awaited.retain(|pod| split_pod_name(&pod.name).is_some_and(|(_, other)| other < ordinal));

        let reason = describe_unready(&awaited)?;
        Some(format!("is not created again, because {reason}"))
    }

    /// Returns all pods, except those that are known to be in another StatefulSet than `node`.
    fn stateful_set(&self, step: &PodStep, node: NodeNo) -> Vec<PodStatus> {
        let mut pods = self.all_pods(step);
        if let Some((own, _)) = self.plan().roster.pod(node).and_then(split_pod_name) {
            pods.retain(|pod| split_pod_name(&pod.name).is_none_or(|(set, _)| set == own));
        }
        pods
    }

    /// Returns the readiness of every pod, including the unready pods that match no node.
    fn all_pods(&self, step: &PodStep) -> Vec<PodStatus> {
        let directory = &self.plan().roster;
        let has_pod_table = directory.members().any(|node| directory.machine(node).is_some());
        let mut pods = Vec::new();
        for node in directory.members().filter(|&node| self.pod_exists(node)) {
            let is_ready = self.is_pod_ready(node, step.options.readiness);
            // A dead node that is not in the pod table is only an entry that was never forgotten.
            if !is_ready
                && has_pod_table
                && directory.pod(node).or(directory.machine(node)).is_none()
            {
                continue;
            }
            pods.push(PodStatus { name: self.pod_name(node), node: Some(node), is_ready });
        }

        // Add the rows of the pod table that match no node.
        for name in &directory.unready_pods {
            if pods.iter().all(|pod| pod.name != *name) {
                pods.push(PodStatus { name: name.clone(), node: None, is_ready: false });
            }
        }
        pods
    }

    fn is_pod_ready(&self, node: NodeNo, readiness: Readiness) -> bool {
        let history = &self.script().pods;
        if self.script().timers.awaits_readiness(node) {
            return false;
        }
        if let Some(&(_, probe)) = history.stalled.iter().find(|(other, _)| *other == node) {
            return self.probe_readiness(node, probe).is_ok();
        }
        let is_original = history.replaced.iter().all(|(other, _)| *other != node);
        if is_original && self.plan().roster.unready_pods.contains(&self.pod_name(node)) {
            return false;
        }

        // A ready pod has to fail several probes in a row, so it stays ready during a failover.
        self.probe_readiness(node, readiness.min(Readiness::Ping)).is_ok()
    }
}

/// Returns a clause such as `cache-4 is not ready`, or `None` if all pods are ready.
fn describe_unready(pods: &[PodStatus]) -> Option<String> {
    let names: Vec<&str> =
        pods.iter().filter(|pod| !pod.is_ready).map(|pod| pod.name.as_str()).collect();
    match names[..] {
        [] => None,
        [name] => Some(format!("{name} is not ready")),
        _ => Some(format!("{} are not ready", names.join(", "))),
    }
}
