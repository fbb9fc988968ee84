//! The parts of a what-if report that are specific to Kubernetes faults.

use std::collections::BTreeMap;
use std::io;

use crate::report::whatif::words::{WrappingWriter, approx_duration, write_labelled};
use crate::report::whatif::{WhatifCaseResult, WhatifReport};
use crate::report::words::join_names;
use crate::whatif::pods::{self, PodSetting};
use crate::whatif::{Prediction, kubelet, names};
use sim_analysis::trace::format::capitalize;
use sim_analysis::trial::Outcome;
use sim_core::Span;
use sim_engine::NodeNo;
use sim_runner::PodChange;
use sim_scenario::plan::Plan;
use sim_scenario::step::{BackOff, PodAction, PodOptions, PodStep, Readiness};
use sim_scenario::units::plural;

impl WhatifReport<'_> {
    /// Reports pods that never became ready, probes and hooks that failed, and servers that were killed.
    pub(super) fn pod_problems(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        self.write_pod_events("Stall", |change| matches!(change, PodChange::Stalled { .. }), out)?;
        let probe_event = if self.prediction.has_restart_loop() {
            PodChange::Looping
        } else {
            PodChange::ProbeFailed
        };
        self.write_pod_events("Probe", |change| change == probe_event, out)?;
        self.write_pod_events("Hook", |change| change == PodChange::HookFailed, out)?;
        self.write_pod_events("Killed", |change| change == PodChange::Killed, out)?;

        let plan = &self.prediction.plan;
        let mut causes = Vec::from_iter(describe_restarts(plan));
        causes.extend(pods::steps(plan).flat_map(|step| self.pod_causes(step)));
        if causes.is_empty() { Ok(()) } else { write_labelled(out, "Pods", &causes.join(" ")) }
    }

    /// Summarises the first matching event of each run.
    fn write_pod_events(
        &self,
        label: &str,
        is_wanted: impl Fn(PodChange) -> bool,
        out: &mut WrappingWriter<'_>,
    ) -> io::Result<()> {
        let trial = &self.prediction.trial;
        let events: Vec<_> = trial
            .results()
            .iter()
            .filter_map(|run| run.pods.iter().find(|event| is_wanted(event.change)))
            .collect();
        let Some(example) = events.first() else { return Ok(()) };

        let is_same_in_all_runs =
            events.len() == trial.runs() && events.iter().all(|event| event.text == example.text);
        let text = if is_same_in_all_runs {
            format!("{}.", capitalize(&example.text))
        } else {
            let runs = plural(trial.runs(), "run");
            format!("In {} of {runs}, for example: {}.", events.len(), example.text)
        };
        write_labelled(out, label, &text)
    }

    /// Explains the consequences that follow from the way in which a step replaces its pods.
    fn pod_causes(&self, step: &PodStep) -> Vec<String> {
        let PodStep { nodes, options, .. } = step;
        let mut causes = Vec::new();
        if !options.keeps_volume {
            causes.push(
                "A pod without its volume comes back as an empty node with a new ID. It does not \
                 replace the old node until it gets CLUSTER MEET and CLUSTER REPLICATE."
                    .to_owned(),
            );
        }
        if !options.keeps_data {
            causes.push("A pod without its data comes back empty, with its old ID.".to_owned());
        }

        let plan = &self.prediction.plan;
        let replaces_all_pods = plan.roster.members().all(|node| nodes.contains(&node));
        if options.is_sequential {
            causes.extend(self.readiness_causes(step).into_iter().map(str::to_owned));
        } else if options.budget.is_none() && !replaces_all_pods {
            causes.extend(describe_deleted_shards(plan, nodes));
        }
        causes
    }

    /// Explains why a sequential step moves on to the next pod too early.
    fn readiness_causes(&self, step: &PodStep) -> Vec<&'static str> {
        let PodStep { nodes, options, .. } = step;
        if nodes.len() <= 1 {
            return Vec::new();
        }
        let is_harmful = !options.keeps_volume || !self.prediction.trial.always_recovered();
        let has_size = !crate::whatif::data::largest(&self.prediction.plan).ballast.is_empty();
        let loads_data = options.keeps_volume && has_size;

        let mut causes = Vec::new();
        if loads_data && options.readiness == Readiness::None {
            causes.push(
                "Without a readiness probe, the next pod is deleted while the previous one is \
                 still loading.",
            );
            if is_harmful && !options.keeps_address {
                causes.push(
                    "A loading node does not learn the new addresses of its peers, so it needs \
                     CLUSTER MEET if they have all moved in the meantime.",
                );
            }
        } else if is_harmful && options.readiness < Readiness::ClusterOk {
            causes
                .push("No readiness probe checks the cluster, so the next pod is deleted anyway.");
        }
        causes
    }

    /// Writes the recommended changes to the pod spec, and the fault options that simulate them.
    pub(super) fn pod_advice(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Some(advice) = &self.prediction.pod_advice else { return Ok(()) };
        let Some(step) = pods::steps(&self.prediction.plan).next() else { return Ok(()) };

        let mut options = step.options;
        for setting in &advice.settings {
            options = setting.applied_to(step, options);
        }

        let changes: Vec<&str> =
            advice.settings.iter().rev().map(|&setting| describe(setting, step.action)).collect();
        let outage = match advice.outage {
            Span::ZERO => "there is no outage".to_owned(),
            outage => format!("no outage lasts longer than {}", approx_duration(outage)),
        };

        // `--disable-eviction` overrides any disruption budget. The parsed options do not record
        // it, so search the text of the faults.
        let bypasses_budget = advice.settings.contains(&PodSetting::DisruptionBudget)
            && self.question.faults.iter().any(|fault| fault.contains("--disable-eviction"));
        let removal = if bypasses_budget { " and remove `--disable-eviction`" } else { "" };
        let text = format!(
            "Give the pods {}. No keys are lost then, and {outage}. To simulate this, add \
             `{}` to the fault{removal}.",
            changes.join(", and "),
            options.words(&step.options).trim_start()
        );
        write_labelled(out, "Spec", &text)
    }
}

/// Returns a sentence about the crashed pods that the kubelet restarts, if there are any.
fn describe_restarts(plan: &Plan) -> Option<String> {
    let restarted = kubelet::restarted_nodes(plan);
    if restarted.is_empty() {
        return None;
    }
    let names: Vec<String> = restarted.keys().map(|&node| pod_name(plan, node)).collect();
    Some(format!(
        "The kubelet restarts {}. To simulate a longer crash, add a duration such as `for 5m`.",
        join_names(&names)
    ))
}

/// Returns the assumptions about the containers, if the nodes are pods.
pub(super) fn kubelet_assumptions(prediction: &Prediction) -> Vec<String> {
    let plan = &prediction.plan;
    if !kubelet::has_pods(plan) {
        return Vec::new();
    }

    let mut assumed = Vec::new();
    let restarted = kubelet::restarted_nodes(plan);
    if !restarted.is_empty() {
        let loses_data = plan.roster.chart.is_some_and(|pods| !pods.keeps_data);
        let files = if loses_data { "nodes.conf" } else { "files" };
        let delay = approx_duration(BackOff::default().delay());
        assumed
            .push(format!("a crashed container restarts in {delay} with its address and {files}"));
    }
    if restarted.values().any(|back_off| back_off.is_active()) || prediction.has_restart_loop() {
        assumed.push("the kubelet's default back-off".to_owned());
    }
    let (_, stopped) = prediction.paused_and_stopped();
    if prediction.stops_processes && !stopped.is_empty() && !prediction.has_restart_loop() {
        assumed.push("the stopped pods are not rescheduled or restarted".to_owned());
    }
    assumed.extend(super::probes::assumptions(plan));
    assumed
}

/// Returns a sentence for each master with slots that is deleted along with all of its replicas.
fn describe_deleted_shards(plan: &Plan, deleted: &[NodeNo]) -> Vec<String> {
    let mut sentences = Vec::new();
    for master in &plan.masters {
        let is_shard_deleted = deleted.contains(&master.node)
            && master.replicas.iter().all(|replica| deleted.contains(replica));
        if master.slots.is_empty() || master.replicas.is_empty() || !is_shard_deleted {
            continue;
        }

        let name = pod_name(plan, master.node);
        let replicas = match master.replicas[..] {
            [only] => format!("its only replica {}", pod_name(plan, only)),
            _ => "all of its replicas".to_owned(),
        };
        sentences.push(format!("{name} and {replicas} are deleted together."));
    }
    sentences
}

fn pod_name(plan: &Plan, node: NodeNo) -> String {
    plan.roster.pod(node).map_or_else(|| names::node(plan, node), str::to_owned)
}

fn describe(setting: PodSetting, action: PodAction) -> &'static str {
    match setting {
        PodSetting::Volume => "persistent volumes",
        PodSetting::DisruptionBudget if action == PodAction::Delete => {
            "the time to become ready one by one, instead of deleting them together"
        }
        PodSetting::DisruptionBudget => "a PodDisruptionBudget with maxUnavailable 1",
        PodSetting::GracePeriod => "a grace period of 30 s",
        PodSetting::SyncedProbe => {
            "a readiness probe that requires cluster_state:ok and, on a replica, \
             master_link_status:up"
        }
        PodSetting::FailoverHook => {
            "a preStop hook that sends CLUSTER FAILOVER to a master's replica and waits for the \
             handover"
        }
    }
}

/// Returns the sentence that opens a report if a pod step does not complete, or else nothing.
pub(super) fn stall_sentence(prediction: &Prediction) -> String {
    let stalled = pods::stalled_runs(&prediction.trial);
    let runs = prediction.trial.runs();
    let subject = stalled_operation(prediction);
    let cause =
        if prediction.has_restart_loop() { ": a probe keeps stopping a server" } else { "" };
    match stalled {
        0 => String::new(),
        _ if stalled == runs => format!("The {subject} STALLS{cause}. "),
        _ => format!("The {subject} STALLS in {stalled} of {runs} runs{cause}. "),
    }
}

/// Returns sentences, each after a space, about the cases in which a pod step does not complete.
pub(super) fn stalled_cases(tried: &[WhatifCaseResult]) -> String {
    let mut by_operation: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for case in tried.iter().filter(|case| case.prediction.stalls()) {
        by_operation
            .entry(stalled_operation(&case.prediction))
            .or_default()
            .push(case.name.clone());
    }

    let mut text = String::new();
    for (operation, names) in by_operation {
        text += &format!(" The {operation} STALLS for {}.", join_names(&names));
    }
    text
}

fn stalled_operation(prediction: &Prediction) -> &'static str {
    if !prediction.trial.results().iter().any(Outcome::has_stalled_step) {
        return "restart of a pod";
    }
    let deletions =
        |run: &Outcome| run.pods.iter().filter(|event| event.change == PodChange::Deleted).count();
    let deleted = prediction.trial.results().iter().map(deletions).min().unwrap_or(0);
    match pods::steps(&prediction.plan).collect::<Vec<_>>()[..] {
        // kubectl ends a drain once the old pods are gone, whatever becomes of the new ones.
        [step] if step.action == PodAction::Drain && deleted < step.nodes.len() => "drain",
        [step] if step.action == PodAction::RollingRestart => "rollout",
        _ => "replacement of the pods",
    }
}

/// Describes the options with which the pod faults were simulated.
pub(super) fn assumptions(plan: &Plan) -> Vec<String> {
    let mut assumed: Vec<String> = Vec::new();
    for step in pods::steps(plan) {
        for text in [describe_lifecycle(&step.options), ordering_assumptions(plan, step)].concat() {
            if !assumed.contains(&text) {
                assumed.push(text);
            }
        }
    }
    assumed
}

/// Describes how a single pod stops and starts.
fn describe_lifecycle(options: &PodOptions) -> Vec<String> {
    let storage = match (options.keeps_volume, options.keeps_data) {
        (true, true) => "pods keep their volumes",
        (true, false) => "pods keep nodes.conf but lose their data",
        (false, _) => "pods have no volumes and no script rejoins an empty pod",
    };
    let addresses = match (options.keeps_address, options.rewrites_addresses) {
        (true, _) => "pods keep their addresses",
        (false, true) => "a start script writes the new pod addresses to nodes.conf",
        (false, false) => "no script writes the new pod addresses to nodes.conf",
    };
    let hook = match (options.fails_over, options.awaits_failover) {
        (false, _) => "no preStop hook",
        _ if options.grace == Span::ZERO => "the preStop hook is skipped",
        (true, true) => "a preStop hook waits for a failover",
        (true, false) => "a preStop hook starts a failover 0.1 s before SIGTERM",
    };

    let mut assumed = [storage, addresses, hook].map(str::to_owned).to_vec();
    assumed.push(format!("grace period {}", approx_duration(options.grace)));
    assumed.push(format!(
        "a new pod is scheduled and started in {}",
        approx_duration(options.downtime)
    ));
    assumed
}

/// Returns the assumptions about the order and pace in which `step` replaces its pods.
fn ordering_assumptions(plan: &Plan, step: &PodStep) -> Vec<String> {
    let options = &step.options;
    let mut assumed = Vec::new();
    if options.readiness != Readiness::None {
        let period = approx_duration(options.probe_period);
        assumed.push(format!("a {} readiness probe every {period}", options.readiness.keyword()));
    } else if options.waits_for_other_pods() {
        assumed.push("no readiness probe".to_owned());
    }
    if options.min_ready > Span::ZERO {
        assumed.push(format!("min-ready {}", approx_duration(options.min_ready)));
    }

    let policy = if options.is_ordered { "OrderedReady" } else { "Parallel" };
    assumed.push(format!("podManagementPolicy {policy}"));
    let lacks_pod_names = step.nodes.iter().any(|&node| plan.roster.pod(node).is_none());
    if lacks_pod_names && options.is_ordered && !options.is_sequential {
        assumed.push("a pod of unknown ordinal is created without waiting for others".to_owned());
    }
    if step.action == PodAction::Drain {
        assumed.push(match options.budget {
            _ if options.is_sequential => "a disruption budget of one pod".to_owned(),
            Some(budget) if lacks_pod_names => {
                format!("a disruption budget of {budget} over all pods")
            }
            Some(budget) => format!("a disruption budget of {budget} per StatefulSet"),
            None => "no disruption budget".to_owned(),
        });
    }

    if step.action == PodAction::RollingRestart && lacks_pod_names && step.nodes.len() > 1 {
        assumed.push("the pods go in the same order in every run".to_owned());
    }
    assumed
}
