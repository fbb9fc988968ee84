//! Reacts to the exit of a server in a container. The kubelet restarts the container, whereas Docker
//! removes its address.
//!
//! The nodes count as containers from the first step that treats one as such, so that a later step
//! never changes an earlier one. `sim`'s own faults, such as `kill`, keep their meaning.

use std::collections::BTreeMap;

use crate::halt::RunResult;
use crate::interpreter::Backend;
use crate::interpreter::pods::probes::Probers;
use crate::record::{PodChange, PodEvent, RecordEvent};
use sim_core::{Span, Time};
use sim_engine::{Fault, NEVER, NodeNo, ProcessStatus};
use sim_scenario::durations::human_readable;
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::{BackOff, ProcessAction, Step, Supervisor};

/// The time from the exit of a container's server until its address stops answering. Like any
/// reaction, it must exceed a batch of the simulator, which only looks for exits between batches.
const NETWORK_TEARDOWN: Span = Span::secs(1);

/// The end of a node's latest process.
#[derive(Debug, Clone, Copy)]
pub struct ProcessExit {
    pub at: Time,
    /// Whether SIGKILL or a power failure ended the process.
    pub is_killed: bool,
}

#[derive(Clone, Default)]
pub(crate) struct Supervision {
    supervisor: Option<Supervisor>,
    containers: BTreeMap<NodeNo, Container>,
    /// The reactions to past exits, with their due times.
    pending: BTreeMap<NodeNo, (Time, Supervisor)>,
    polled_at: Time,
    pub(crate) probers: Probers,
}

#[derive(Clone, Copy, Default)]
struct Container {
    next_exit: ExitHandling,
    back_off: BackOff,
    started_at: Time,
    /// Whether the kubelet has started the current process, and no `start` step has followed.
    is_restarted: bool,
    has_lost_address: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum ExitHandling {
    /// The supervisor of the run reacts if the server exits by itself.
    #[default]
    IfSpontaneous,
    /// A step is ending the process, and this supervisor reacts.
    By(Supervisor),
    /// A step is responsible for the node, or the exit has been handled.
    Ignored,
}

impl Supervision {
    pub(crate) fn is_active(&self) -> bool {
        self.supervisor.is_some()
    }

    /// Returns true if an exit at `time` may not have been handled yet.
    pub(crate) fn may_have_missed(&self, time: Time) -> bool {
        self.is_active() && time >= self.polled_at
    }

    pub(crate) fn has_lost_address(&self, node: NodeNo) -> bool {
        self.containers.get(&node).is_some_and(|container| container.has_lost_address)
    }

    pub(super) fn next_due(&self) -> Time {
        self.pending.values().map(|&(due, _)| due).min().unwrap_or(NEVER)
    }

    pub(super) fn has_pending_reaction(&self, node: NodeNo) -> bool {
        self.pending.contains_key(&node)
    }

    /// Returns true if no reaction is pending, apart from the restarts of pods that their probes keep
    /// stopping.
    pub(super) fn has_only_restart_loops(&self) -> bool {
        self.pending.keys().all(|&node| self.probers.is_looping(node))
    }

    /// Returns a node that the kubelet is about to restart. A container at the maximum back-off or in
    /// a restart loop does not count, because it may never stay up.
    pub(super) fn awaited_restart(&self) -> Option<NodeNo> {
        let (&node, _) = self.pending.iter().find(|&(node, &(_, supervisor))| {
            supervisor == Supervisor::Kubelet
                && !self.containers[node].back_off.is_at_maximum()
                && !self.probers.is_looping(*node)
        })?;
        Some(node)
    }

    /// Leaves a node to a step that takes it down, until it is started again.
    pub(super) fn release(&mut self, node: NodeNo) {
        self.pending.remove(&node);
        self.probers.suspend(node);
        self.set_handling(node, ExitHandling::Ignored);
    }

    /// Records that the kubelet is stopping a container, which it restarts even after SIGKILL.
    pub(super) fn expect_kubelet_stop(&mut self, node: NodeNo) {
        self.set_handling(node, ExitHandling::By(Supervisor::Kubelet));
    }

    pub(super) fn is_released(&self, node: NodeNo) -> bool {
        self.containers
            .get(&node)
            .is_some_and(|container| container.next_exit == ExitHandling::Ignored)
    }

    /// Records that a node has a new process.
    pub(super) fn record_start(&mut self, node: NodeNo, now: Time) {
        self.pending.remove(&node);
        self.probers.restart(node, now);
        self.set_handling(node, ExitHandling::IfSpontaneous);
        let container = self.container(node);
        container.started_at = now;
        container.has_lost_address = false;
    }

    /// Records the first process of a new pod, which has no back-off.
    pub(super) fn record_new_pod(&mut self, node: NodeNo, now: Time) {
        self.containers.remove(&node);
        self.record_start(node, now);
    }

    /// Returns true, once, if the kubelet has done the work of a `start` step.
    pub(super) fn take_restart(&mut self, node: NodeNo) -> bool {
        std::mem::take(&mut self.container(node).is_restarted)
    }

    fn take_due(&mut self, now: Time) -> Option<(NodeNo, Supervisor)> {
        let (&node, &(_, supervisor)) = self.pending.iter().find(|(_, (due, _))| *due <= now)?;
        self.pending.remove(&node);
        Some((node, supervisor))
    }

    fn set_handling(&mut self, node: NodeNo, handling: ExitHandling) {
        let container = self.container(node);
        container.next_exit = handling;
        container.is_restarted = false;
    }

    fn container(&mut self, node: NodeNo) -> &mut Container {
        self.containers.entry(node).or_default()
    }

    fn schedule_reaction(&mut self, node: NodeNo, supervisor: Supervisor, exit: Time, now: Time) {
        let delay = match supervisor {
            Supervisor::Docker => NETWORK_TEARDOWN,
            Supervisor::Kubelet => {
                let container = self.container(node);
                container.back_off.record_exit(exit.since(container.started_at));
                container.back_off.delay()
            }
        };
        self.pending.insert(node, (now.max(exit + delay), supervisor));
    }
}

impl dyn Backend<'_> + '_ {
    pub(super) fn supervision(&mut self) -> &mut Supervision {
        &mut self.script_mut().timers.supervision
    }

    /// Treats the nodes as containers from now on. Pods stay pods after a command of Docker.
    pub(super) fn supervise(&mut self, supervisor: Option<Supervisor>) {
        let current = self.supervision().supervisor;
        if supervisor <= current {
            return;
        }
        self.supervision().supervisor = supervisor;

        if current.is_none() {
            for node in self.plan().roster.all() {
                if self.status(node) == ProcessStatus::Down {
                    self.supervision().release(node);
                }
            }
        }
    }

    /// Records that `step` is about to end the process of `node`.
    pub(super) fn expect_exit(&mut self, step: &PlannedStep, node: NodeNo) {
        let is_restart =
            matches!(step.step, Step::Process(ProcessAction::Start | ProcessAction::Restart, _));
        match step.supervisor_of(node) {
            Some(supervisor) if !is_restart => {
                self.supervision().set_handling(node, ExitHandling::By(supervisor));
            }
            _ => self.supervision().release(node),
        }
    }

    /// Schedules the reactions to the exits since the last call.
    pub(crate) fn poll_exits(&mut self) {
        let Some(supervisor) = self.supervision().supervisor else { return };
        let now = self.now();
        self.supervision().polled_at = now;

        for node in self.plan().roster.all() {
            if self.status(node) != ProcessStatus::Down {
                continue;
            }
            let Some(exit) = self.last_exit(node) else { continue };
            let supervision = self.supervision();
            let reacting = match supervision.container(node).next_exit {
                ExitHandling::Ignored => continue,
                // The process has reached a crash point.
                ExitHandling::IfSpontaneous if exit.is_killed => None,
                ExitHandling::IfSpontaneous => Some(supervisor),
                ExitHandling::By(supervisor) => Some(supervisor),
            };

            supervision.release(node);
            if let Some(supervisor) = reacting {
                supervision.schedule_reaction(node, supervisor, exit.at, now);
            }
        }
    }

    pub(super) fn run_due_reactions(&mut self) -> RunResult {
        let now = self.now();
        while let Some((node, supervisor)) = self.supervision().take_due(now) {
            match supervisor {
                Supervisor::Kubelet => self.restart_container(node)?,
                Supervisor::Docker if self.has_own_address(node) => {
                    self.withdraw_address(node);
                    self.supervision().container(node).has_lost_address = true;
                }
                Supervisor::Docker => {}
            }
            self.run_always_checks()?;
        }
        Ok(())
    }

    /// Returns false for a container in the network of its host, which keeps refusing connections.
    fn has_own_address(&self, node: NodeNo) -> bool {
        let view = self.view();
        let ip = view.address(node).ip();
        let mut others = self.plan().roster.all().filter(|&other| other != node);
        !ip.is_loopback() && others.all(|other| view.address(other).ip() != ip)
    }

    /// Starts a server in its old pod, so with the same address and volumes, and without a hook.
    fn restart_container(&mut self, node: NodeNo) -> RunResult {
        let mut text = format!("pod {} is restarted by the kubelet", self.pod_name(node));
        let back_off = self.supervision().container(node).back_off;
        if back_off.is_active() {
            text += &format!(" after a back-off of {}", human_readable(back_off.delay()));
        }

        // Files outside a volume belong to the old container.
        if self.plan().roster.chart.is_some_and(|pods| !pods.keeps_data) {
            self.erase_dataset(node);
            text += ", without its data";
        }
        let change = PodChange::Restarted;
        self.emit_from_timer(RecordEvent::Pod(PodEvent { node, change, text }))?;

        let now = self.now();
        if self.apply(&Fault::Start(node)).is_err() {
            // Another node has taken the address, so the new container fails as well.
            self.supervision().container(node).started_at = now;
            self.supervision().schedule_reaction(node, Supervisor::Kubelet, now, now);
            return Ok(());
        }
        self.supervision().record_start(node, now);
        self.supervision().container(node).is_restarted = true;
        Ok(())
    }
}
