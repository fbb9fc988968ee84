//! Replaces pods as the kubelet and the StatefulSet controller do.
//!
//! Each replacement is a state machine that runs on timers. Like the kubelet, it inspects a server
//! without using the network.

mod gates;
pub(super) mod probes;
mod termination;

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};

use crate::halt::RunResult;
use crate::interpreter::outcomes::StallReason;
use crate::interpreter::output_check::OutputSource;
use crate::interpreter::pods::termination::Termination;
use crate::interpreter::{ActionProgress, Backend, describe_status};
use crate::record::{PodChange, PodEvent, RecordEvent, StepDuration};
use sim_core::{RngPurpose, Span, Time};
use sim_engine::{Fault, NEVER, NodeNo, ProcessStatus};
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::{
    PodAction, PodOptions, PodStep, ProcessAction, Readiness, Step, Supervisor,
};
use sim_scenario::units::plural;

/// The interval at which a terminating pod is checked.
const POLL_INTERVAL: Span = Span::millis(100);
/// The time until the controller learns that a container is running.
const STATUS_DELAY: Span = Span::secs(1);
/// Kubernetes waits for readiness forever. A run waits this many node timeouts, which allows for a
/// failed election, but at least [`MIN_STALL_TIMEOUT`]. It also waits for the data.
const STALL_NODE_TIMEOUTS: u64 = 8;
const MIN_STALL_TIMEOUT: Span = Span::secs(60);
/// The interval at which `kubectl drain` retries a refused eviction.
const EVICTION_RETRY: Span = Span::secs(5);

/// The lasting effects of earlier replacements.
#[derive(Debug, Clone, Default)]
pub(super) struct PodHistory {
    /// The nodes that have been started during the run.
    started: BTreeSet<NodeNo>,
    /// The number of addresses that have been considered for new pods.
    address_count: u32,
    /// Each replaced pod, with the address that it had before.
    replaced: Vec<(NodeNo, SocketAddr)>,
    /// The pods that have never passed their probe.
    stalled: Vec<(NodeNo, Readiness)>,
    /// The `loading` option that has last set the size of the data.
    loading: Span,
}

impl PodHistory {
    /// Records that a node has been started, so that it counts as a pod even while it is down.
    pub(super) fn add(&mut self, node: NodeNo) {
        self.started.insert(node);
    }
}

/// The replacement of one pod.
#[derive(Clone)]
pub(super) struct PodReplacement {
    node: NodeNo,
    /// The pods that a sequential step replaces after this one.
    queue: Vec<NodeNo>,
    step_start: Time,
    phase: ReplacementPhase,
    /// The end of the wait for this pod or others to become ready.
    deadline: Time,
    /// True until a probe finds that the new server is not loading.
    may_be_in_first_load: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ReplacementPhase {
    /// The pod is deleted as soon as the state of the other pods allows it.
    Deleting,
    Terminating(Termination),
    /// The controller has not created the new pod yet.
    AwaitingCreation,
    Gone,
    /// The new server is running, and has passed its probes since the given time.
    Probing(Option<Time>),
}

impl PodReplacement {
    /// Returns true if `node` has been deleted and its new server has not started yet.
    pub(super) fn is_recreating(&self, node: NodeNo) -> bool {
        self.node == node
            && !matches!(self.phase, ReplacementPhase::Deleting | ReplacementPhase::Probing(_))
    }

    pub(super) fn has_deleted(&self, node: NodeNo) -> bool {
        self.node == node && self.phase != ReplacementPhase::Deleting
    }

    /// Returns true if the replacement is waiting for other pods.
    pub(super) fn is_waiting(&self) -> bool {
        matches!(self.phase, ReplacementPhase::Deleting | ReplacementPhase::AwaitingCreation)
    }
}

impl dyn Backend<'_> + '_ {
    /// Deletes the first pod of a sequential step, or else all of its pods.
    pub(super) fn begin_pods(
        &mut self,
        step: &PlannedStep,
        pods: &PodStep,
    ) -> RunResult<ActionProgress> {
        self.script_mut().begin_output(OutputSource::Text);
        self.supervise(Some(Supervisor::Kubelet));

        // A deletion that names its pods implies that they exist.
        let mut nodes = pods.nodes.clone();
        if pods.action != PodAction::Delete || nodes.len() == self.plan().roster.members().count() {
            nodes.retain(|&node| self.pod_exists(node));
        }
        if nodes.is_empty() {
            let reason = StepDuration::skip_note("none of its pods has been started");
            return Ok(ActionProgress::Done(Some(reason)));
        }

        if step.has_random_evictions() {
            self.shuffle_evictions(&mut nodes, &step.failure_domains);
        }

        self.apply_loading_time(pods.options.loading);
        let now = self.now();
        if pods.options.is_sequential {
            self.replace_sequentially(step, &nodes, now)?;
        } else {
            for node in nodes {
                self.replace_sequentially(step, &[node], now)?;
            }
        }
        Ok(ActionProgress::AwaitsPods)
    }

    /// Shuffles the pods of each worker among their places in `order`.
    fn shuffle_evictions(&self, order: &mut [NodeNo], workers: &[Vec<NodeNo>]) {
        let mut rng = self.script().seed.small_stream(RngPurpose::Eviction, self.now().0, 0);
        for worker in workers {
            let pods = Vec::from_iter(order.iter().copied().filter(|node| worker.contains(node)));
            let places = order.iter_mut().filter(|node| worker.contains(node));
            for (place, node) in places.zip(rng.shuffled(&pods)) {
                *place = node;
            }
        }
    }

    /// Gives every shard the size that takes `loading` to load, unless an earlier step has done so.
    fn apply_loading_time(&mut self, loading: Span) {
        if loading == Span::ZERO || loading == self.script().pods.loading {
            return;
        }
        self.script_mut().pods.loading = loading;
        let writes = self.plan().write_load(Some(loading));
        for node in self.plan().roster.all() {
            let data = self.plan().nodes[node.index()].data.loading_for(loading);
            self.set_data(node, data, writes.clone());
        }
    }

    /// Returns the longest time that a node's data adds to its restart.
    pub(super) fn restart_time(&self, node: NodeNo) -> Span {
        let data = self.plan().nodes[node.index()].data;
        let resized = data.loading_for(self.script().pods.loading);
        data.ballast.restart_time().max(resized.ballast.restart_time())
    }

    /// Returns false for a node that has never run, such as one that is declared for a later scale-up.
    fn pod_exists(&self, node: NodeNo) -> bool {
        let plan = self.plan();
        let is_formed = plan.initial_cluster.is_some_and(|formation| node.0 < formation.running);
        if is_formed || self.status(node) != ProcessStatus::Down {
            return true;
        }
        self.script().pods.started.contains(&node)
            || plan.nodes[node.index()].nodes_conf.is_some()
            || plan.roster.unready_pods.contains(&self.pod_name(node))
            || plan.absent().contains(&node)
    }

    /// Waits until the given pod step, or every pod step, has ended.
    pub(super) fn wait_for_pods(&mut self, step: Option<&PlannedStep>) -> RunResult {
        let outcome = self.advance_until(NEVER, &mut |run| !run.script().timers.has_pod_step(step));
        self.explain_expiry(outcome, |_| {
            "a pod step is still scheduled or in progress".to_owned()
        })?;
        Ok(())
    }

    /// Begins to replace `nodes`, each after the previous one is ready.
    fn replace_sequentially(
        &mut self,
        step: &PlannedStep,
        nodes: &[NodeNo],
        step_start: Time,
    ) -> RunResult {
        let Some((&node, queue)) = nodes.split_first() else { return Ok(()) };
        let deadline = self.now() + self.stall_timeout(node);
        let pod = PodReplacement {
            node,
            queue: queue.to_vec(),
            step_start,
            phase: ReplacementPhase::Deleting,
            deadline,
            may_be_in_first_load: true,
        };
        self.advance_replacement(step, pod)
    }

    /// Advances a replacement, and sets the timer for its next check.
    pub(super) fn advance_replacement(
        &mut self,
        step: &PlannedStep,
        pod: PodReplacement,
    ) -> RunResult {
        let Step::Pods(pods) = &step.step else { return Ok(()) };
        match pod.phase {
            ReplacementPhase::Deleting => self.try_delete_pod(step, pods, pod),
            ReplacementPhase::Terminating(termination) => {
                self.poll_termination(step, &pods.options, pod, termination)
            }
            ReplacementPhase::AwaitingCreation => self.try_create_pod(step, pods, pod),
            ReplacementPhase::Gone => self.try_start_pod(step, &pods.options, pod),
            ReplacementPhase::Probing(passing_since) => {
                self.poll_readiness(step, pods, pod, passing_since)
            }
        }
    }

    /// Deletes a pod and schedules its next check. If the pod cannot be deleted yet, retries later,
    /// until the drain times out.
    fn try_delete_pod(
        &mut self,
        step: &PlannedStep,
        pod_step: &PodStep,
        mut pod: PodReplacement,
    ) -> RunResult {
        let now = self.now();
        let options = &pod_step.options;
        if self.script().timers.is_replacing(pod.node) {
            // Another step is replacing this pod, so its successor is deleted instead.
            self.check_pod_at(now + POLL_INTERVAL, step, pod);
            return Ok(());
        }
        if has_timed_out(&pod, options, now) {
            let text =
                format!("is not evicted before the drain times out after {}", options.timeout);
            return self.abandon_replacement(&pod, &text);
        }
        if let Some(obstacle) = self.deletion_blocker(pod_step, pod.node) {
            return self.postpone_deletion(step, pod_step, pod, &obstacle);
        }

        self.report_pod(pod.node, PodChange::Deleted, "is deleted")?;
        self.supervision().release(pod.node);
        pod.phase = ReplacementPhase::Terminating(self.begin_termination(pod.node, options)?);
        self.check_pod_at(now + POLL_INTERVAL, step, pod);
        Ok(())
    }

    /// Waits for the preStop hook and for the server's exit.
    fn poll_termination(
        &mut self,
        step: &PlannedStep,
        options: &PodOptions,
        mut pod: PodReplacement,
        mut termination: Termination,
    ) -> RunResult {
        let now = self.now();
        let node = pod.node;
        if !termination.is_in_hook && self.status(node) == ProcessStatus::Down {
            // The pod's network goes away like a machine that is switched off. This only fails if
            // it is off already.
            let _ =
                self.begin_machine_step(&Step::Process(ProcessAction::Reboot, vec![node]), true);
            pod.phase = ReplacementPhase::AwaitingCreation;
            pod.deadline = now + self.stall_timeout(node);
            return self.advance_replacement(step, pod);
        }

        self.advance_termination(node, options, &mut termination)?;
        pod.phase = ReplacementPhase::Terminating(termination);
        self.check_pod_at(now + POLL_INTERVAL, step, pod);
        Ok(())
    }

    fn try_create_pod(
        &mut self,
        step: &PlannedStep,
        pods: &PodStep,
        mut pod: PodReplacement,
    ) -> RunResult {
        let now = self.now();
        if let Some(obstacle) = self.creation_blocker(pods, pod.node) {
            return self.postpone_pod_check(step, pod, STATUS_DELAY, &obstacle);
        }

        pod.phase = ReplacementPhase::Gone;
        self.check_pod_at(now + pods.options.downtime, step, pod);
        Ok(())
    }

    fn try_start_pod(
        &mut self,
        step: &PlannedStep,
        options: &PodOptions,
        mut pod: PodReplacement,
    ) -> RunResult {
        let now = self.now();
        if self.is_shutting_down(pod.node) {
            self.check_pod_at(now + POLL_INTERVAL, step, pod);
            return Ok(());
        }

        self.start_pod(pod.node, options)?;
        let until_first_probe = self.begin_probing(&mut pod, options);
        self.check_pod_at(now + until_first_probe, step, pod);
        Ok(())
    }

    /// Probes a new pod. Once it has passed for `min_ready` without a failure, the step moves on to
    /// the next pod.
    fn poll_readiness(
        &mut self,
        step: &PlannedStep,
        pod_step: &PodStep,
        mut pod: PodReplacement,
        passing_since: Option<Time>,
    ) -> RunResult {
        let now = self.now();
        let options = &pod_step.options;
        if let Err(reason) = self.probe_readiness(pod.node, options.readiness) {
            if self.probers().is_looping(pod.node) {
                return self.report_stall(pod_step, &pod, "it is in a restart loop");
            }

            // Only the first load is certain to end. A resync can loop.
            pod.may_be_in_first_load &= self.view().is_loading(pod.node);
            if pod.may_be_in_first_load || self.may_enter_restart_loop(pod.node) {
                pod.deadline += options.probe_period;
            }
            if now >= pod.deadline {
                return self.report_stall(pod_step, &pod, &reason);
            }
            // A failed probe restarts the `min_ready` period.
            pod.phase = ReplacementPhase::Probing(None);
            self.check_pod_at(now + options.probe_period, step, pod);
            return Ok(());
        }

        let passing_since = passing_since.unwrap_or(now);
        let ready_at = passing_since + options.min_ready;
        if now < ready_at {
            pod.phase = ReplacementPhase::Probing(Some(passing_since));
            let wait = options.probe_period.min(ready_at.since(now));
            self.check_pod_at(now + wait, step, pod);
            return Ok(());
        }

        self.report_pod(pod.node, PodChange::Ready, "is ready")?;
        self.replace_sequentially(step, &pod.queue, pod.step_start)
    }

    fn check_pod_at(&mut self, time: Time, step: &PlannedStep, pod: PodReplacement) {
        self.script_mut().timers.add_pod(time, step, pod);
    }

    /// Starts the wait for a new pod's readiness, and returns the time until the first probe.
    fn begin_probing(&mut self, pod: &mut PodReplacement, options: &PodOptions) -> Span {
        let startup = options.probe_delay + options.probe_period;
        pod.deadline = self.now() + startup + self.stall_timeout(pod.node);
        pod.phase = ReplacementPhase::Probing(None);

        if options.readiness == Readiness::None {
            return STATUS_DELAY;
        }
        // The probe's timer is not aligned with the start of the container.
        options.probe_delay
            + self.script_mut().selector_rng.span(STATUS_DELAY, options.probe_period)
    }

    fn stall_timeout(&self, node: NodeNo) -> Span {
        let timeout = self.view().node_timeout(node).unwrap_or_default();
        timeout.times(STALL_NODE_TIMEOUTS).max(MIN_STALL_TIMEOUT) + self.restart_time(node)
    }

    fn postpone_deletion(
        &mut self,
        step: &PlannedStep,
        pods: &PodStep,
        mut pod: PodReplacement,
        obstacle: &str,
    ) -> RunResult {
        if pods.action != PodAction::Drain {
            return self.postpone_pod_check(step, pod, STATUS_DELAY, obstacle);
        }

        // kubectl requests all evictions at once, and that of an unready pod may be granted.
        let is_allowed = |&other: &NodeNo| self.deletion_blocker(pods, other).is_none();
        let Some(index) = pod.queue.iter().position(is_allowed) else {
            return self.postpone_pod_check(step, pod, EVICTION_RETRY, obstacle);
        };
        std::mem::swap(&mut pod.node, &mut pod.queue[index]);
        self.advance_replacement(step, pod)
    }

    /// Checks again after `wait`, unless there is no prospect that the obstacle goes away.
    fn postpone_pod_check(
        &mut self,
        step: &PlannedStep,
        mut pod: PodReplacement,
        wait: Span,
        obstacle: &str,
    ) -> RunResult {
        let now = self.now();
        if !self.script().timers.has_only_waiting_pods() {
            pod.deadline = now + self.stall_timeout(pod.node);
        }
        if now >= pod.deadline {
            return self.abandon_replacement(&pod, obstacle);
        }
        self.check_pod_at(now + wait, step, pod);
        Ok(())
    }

    fn abandon_replacement(&mut self, pod: &PodReplacement, text: &str) -> RunResult {
        self.report_stalled_pod(pod.node, StallReason::NeverDeleted, pod.queue.len() + 1, text)
    }

    /// Starts the server of a replacement pod, with the volume and address that `options` specify.
    fn start_pod(&mut self, node: NodeNo, options: &PodOptions) -> RunResult {
        let old_address = self.view().address(node);
        let history = &mut self.script_mut().pods;
        history.add(node);
        history.replaced.push((node, old_address));
        history.stalled.retain(|(other, _)| *other != node);

        // Errors from `apply` are ignored below. They occur if the script has started the node in
        // the meantime, or if its disk is already empty.
        let mut volume_note = "";
        if !options.keeps_volume {
            let _ = self.apply(&Fault::LoseDisk(node));
            volume_note = " with an empty volume";
        } else if !options.keeps_data {
            self.erase_dataset(node);
            volume_note = " without its data";
        }
        if !options.keeps_address {
            let address = self.new_address(node);
            let _ = self.apply(&Fault::Move(node, address));
        }
        if options.rewrites_addresses {
            self.rewrite_addresses(node);
        }

        let _ = self.apply(&Fault::Start(node));
        self.script_mut().timers.cancel_restart(node);
        self.probe_new_pod(node, options);
        let now = self.now();
        self.supervision().record_new_pod(node, now);
        let text = format!("starts at {}{volume_note}", self.view().address(node));
        self.report_pod(node, PodChange::Started, &text)
    }

    pub(super) fn erase_dataset(&mut self, node: NodeNo) {
        let nodes_conf = self.read_nodes_conf(node);
        let _ = self.apply(&Fault::LoseDisk(node));
        if let Some(text) = nodes_conf {
            self.write_nodes_conf(node, text);
        }
    }

    /// Replaces the former addresses of all pods in a node's nodes.conf, as Bitnami's image does.
    fn rewrite_addresses(&mut self, node: NodeNo) {
        let Some(mut text) = self.read_nodes_conf(node) else { return };
        let field = |address: SocketAddr| format!(" {}:{}@", address.ip(), address.port());
        for &(pod, old_address) in &self.script().pods.replaced {
            text = text.replace(&field(old_address), &field(self.view().address(pod)));
        }
        self.write_nodes_conf(node, text);
    }

    /// Returns an address that no node has had before.
    fn new_address(&mut self, node: NodeNo) -> SocketAddr {
        let plan = self.plan();
        let network = plan.header.pod_network.to_bits();
        loop {
            self.script_mut().pods.address_count += 1;
            let ip = Ipv4Addr::from_bits(network.wrapping_add(self.script().pods.address_count));

            let moves = plan.steps.iter().flat_map(|planned| planned.step.moves());
            let mut reserved = plan.roster.addresses().chain(moves.map(|(_, to)| to));
            if reserved.all(|address| address.ip() != ip) {
                return SocketAddr::new(ip.into(), self.view().address(node).port());
            }
        }
    }

    /// Runs a readiness probe. The error is the reason for its failure.
    fn probe_readiness(&self, node: NodeNo, readiness: Readiness) -> Result<(), String> {
        let view = self.view();
        let status = self.status(node);
        if readiness == Readiness::None && status != ProcessStatus::Down {
            return Ok(());
        }

        // Every probe needs a reply to PING.
        if view.is_up(node) && view.is_loading(node) {
            return Err("it is loading".to_owned());
        }
        if status != ProcessStatus::Running {
            return Err(format!("it is {}", describe_status(&*view, node)));
        }
        if readiness == Readiness::Ping {
            return Ok(());
        }

        // The stricter probes also need `cluster_state:ok`.
        let is_alone = view.known_nodes(node) == Some(1);
        if view.state_ok(node) != Some(true) {
            let reason = if is_alone { "it knows no other node" } else { "cluster_state:fail" };
            return Err(reason.to_owned());
        }

        if readiness == Readiness::Synced {
            let is_replica = view.myself(node).is_some_and(|myself| myself.flags.is_replica());
            if is_replica && !view.has_master_link(node) {
                return Err("master_link_status:down".to_owned());
            }
        }
        Ok(())
    }

    fn report_stall(&mut self, pods: &PodStep, pod: &PodReplacement, reason: &str) -> RunResult {
        self.script_mut().pods.stalled.push((pod.node, pods.options.readiness));
        let remaining = pod.queue.len();
        let mut text = format!("does not become ready ({reason})");
        if pods.options.is_sequential {
            text += &format!(": the rollout has stalled with {} left", plural(remaining, "pod"));
        }
        self.report_stalled_pod(pod.node, StallReason::NeverReady, remaining, &text)
    }

    /// Like `report_pod`, for the event with which a step gives up.
    fn report_stalled_pod(
        &mut self,
        node: NodeNo,
        reason: StallReason,
        remaining: usize,
        text: &str,
    ) -> RunResult {
        let text = self.add_pod_output(node, text);
        self.record_stall(reason, &text);
        let change = PodChange::Stalled { remaining };
        self.emit_from_timer(RecordEvent::Pod(PodEvent { node, change, text }))
    }

    pub(super) fn pod_name(&self, node: NodeNo) -> String {
        let directory = &self.plan().roster;
        directory.pod(node).map_or_else(|| directory.name(node), str::to_owned)
    }

    /// Emits an event, and makes it visible to `expect output`.
    fn report_pod(&mut self, node: NodeNo, change: PodChange, text: &str) -> RunResult {
        let text = self.add_pod_output(node, text);
        self.emit_from_timer(RecordEvent::Pod(PodEvent { node, change, text }))
    }

    /// Adds a sentence about a pod to the output of the step, and returns it.
    fn add_pod_output(&mut self, node: NodeNo, predicate: &str) -> String {
        let text = format!("pod {} {predicate}", self.pod_name(node));
        self.script_mut().output.extend([&text, "\n"]);
        text
    }
}

fn has_timed_out(pod: &PodReplacement, options: &PodOptions, now: Time) -> bool {
    options.timeout > Span::ZERO && now.since(pod.step_start) >= options.timeout
}
