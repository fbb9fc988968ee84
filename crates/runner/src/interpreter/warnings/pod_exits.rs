//! Notes the servers that exit through `kubectl exec`. Kubernetes would restart their containers,
//! often before a failover, but the model leaves them down.

use std::collections::BTreeMap;

use crate::interpreter::{Backend, RunNote};
use sim_core::{Span, Time};
use sim_engine::{NodeNo, ProcessStatus};
use sim_scenario::ByteSpan;
use sim_scenario::plan::Plan;
use sim_scenario::step::{CliRunMode, ProcessAction, RedisCli, Step};

/// The steps that stand for the restart of a container wait this long.
const RESTART_DELAY: Span = Span::secs(2);

#[derive(Default)]
pub(super) struct PodExits {
    /// The running servers that a current `kubectl exec` can reach.
    watched: BTreeMap<NodeNo, KubectlExec>,
    exits: Vec<PodExit>,
}

#[derive(Clone)]
struct KubectlExec {
    span: ByteSpan,
    /// The start of the command, if the script does not wait for its end.
    background_since: Option<Time>,
    node_timeout: Span,
}

struct PodExit {
    node: NodeNo,
    exec: KubectlExec,
    /// Until this time, the script can make up for the missing restart.
    deadline: Time,
    has_late_start: bool,
}

impl PodExits {
    /// Returns a note for each command that has left a server down for too long.
    pub(super) fn notes(&self, plan: &Plan) -> Vec<RunNote> {
        let mut by_step: BTreeMap<usize, BTreeMap<NodeNo, &PodExit>> = BTreeMap::new();
        for exit in &self.exits {
            by_step.entry(exit.exec.span.start).or_default().insert(exit.node, exit);
        }
        by_step.values().filter_map(|exits| note(plan, exits)).collect()
    }
}

fn note(plan: &Plan, exits: &BTreeMap<NodeNo, &PodExit>) -> Option<RunNote> {
    let exec = &exits.values().next()?.exec;
    let names: Vec<String> = exits.keys().map(|&node| plan.name(node)).collect();
    let problem = match &names[..] {
        [name] => format!("{name} has exited. Kubernetes would restart its container"),
        _ => format!("{} have exited. Kubernetes would restart their containers", names.join(", ")),
    };

    let steps = format!("`wait {RESTART_DELAY}` and `start {}`", names.join(" "));
    let mut hint = if exec.background_since.is_some() {
        format!("run the command in the foreground, and add {steps} right after it")
    } else {
        format!("add {steps} right after the command")
    };
    if exits.values().any(|exit| exit.has_late_start) {
        hint.push_str(", in place of the later start");
    }

    let text = format!("{problem} within seconds, but `sim` does not.\nhint: {hint}");
    Some(RunNote { span: exec.span.clone(), text })
}

impl dyn Backend<'_> + '_ {
    /// Attributes the exits from now on to a redis-cli that is about to start.
    pub(in crate::interpreter) fn watch_pods(&mut self, cli: &RedisCli, is_delayed: bool) {
        let is_relevant = cli.hosts.is_pod || !self.script().warnings.pod_exits.watched.is_empty();
        if !self.script().warnings.is_enabled || !is_relevant {
            return;
        }
        self.record_pod_exits();

        let reachable: Vec<NodeNo> = if cli.is_session() || cli.is_cluster_manager() {
            self.plan().roster.all().collect()
        } else {
            Vec::from_iter(self.target_of(cli))
        };
        let is_awaited = !is_delayed && cli.mode != CliRunMode::Background;
        for node in reachable {
            if !cli.hosts.is_pod || self.has_exited(node) || self.is_being_stopped(node) {
                self.unwatch_pod(node);
                continue;
            }
            let exec = KubectlExec {
                span: self.script().span.clone(),
                background_since: (!is_awaited).then(|| self.now()),
                node_timeout: self.view().node_timeout(node).unwrap_or_default(),
            };
            self.script_mut().warnings.pod_exits.watched.insert(node, exec);
        }
    }

    /// Looks for exits at the end of a step, and stops watching once redis-cli has ended.
    pub(super) fn review_pod_exits(&mut self) {
        self.record_pod_exits();
        if !self.any_redis_cli_is_running() {
            self.script_mut().warnings.pod_exits.watched.clear();
        }
    }

    fn record_pod_exits(&mut self) {
        let watched = std::mem::take(&mut self.script_mut().warnings.pod_exits.watched);
        for (node, exec) in watched {
            if self.has_exited(node) {
                // A restart only differs from that of the kubelet if the peers can detect the exit.
                let tolerance = exec.node_timeout.max(RESTART_DELAY + Span::secs(1));
                let deadline = exec.background_since.unwrap_or(self.now()) + tolerance;
                let exit = PodExit { node, exec, deadline, has_late_start: false };
                self.script_mut().warnings.pod_exits.exits.push(exit);
            } else {
                self.script_mut().warnings.pod_exits.watched.insert(node, exec);
            }
        }
    }

    /// Keeps the exits that a step is about to cause from being attributed to a command.
    pub(in crate::interpreter) fn review_process_step(&mut self, step: &Step) {
        match step {
            Step::Process(ProcessAction::Resume, _) => {}
            Step::Process(_, nodes) => {
                for &node in nodes {
                    self.unwatch_pod(node);
                }
            }
            &Step::RestartAt(node, _) => self.review_replacement(node),
            _ => {}
        }
    }

    fn unwatch_pod(&mut self, node: NodeNo) {
        if self.has_exited(node) {
            self.record_pod_exits();
        }
        self.script_mut().warnings.pod_exits.watched.remove(&node);
    }

    /// Withdraws the note about a server that a step is about to bring back, if that is early enough.
    pub(in crate::interpreter) fn review_replacement(&mut self, node: NodeNo) {
        self.unwatch_pod(node);
        let now = self.now();
        let exits = &mut self.script_mut().warnings.pod_exits.exits;
        exits.retain(|exit| exit.node != node || now > exit.deadline);
    }

    /// Like `review_replacement`, for a step that would fail if the server were running.
    pub(in crate::interpreter) fn review_start(&mut self, node: NodeNo) {
        self.review_replacement(node);
        for exit in &mut self.script_mut().warnings.pod_exits.exits {
            exit.has_late_start |= exit.node == node;
        }
    }

    fn has_exited(&self, node: NodeNo) -> bool {
        matches!(self.status(node), ProcessStatus::Down | ProcessStatus::Crashing)
    }

    fn is_being_stopped(&self, node: NodeNo) -> bool {
        let timers = &self.script().timers;
        self.is_shutting_down(node)
            || self.has_crash_point(node)
            || timers.is_replacing(node)
            || timers.awaits_exit(node)
    }
}
