//! The kubelet's liveness and startup probes, which restart a server that is busy for too long.
//!
//! A probe reads the server's state and sends nothing, so it adds no event to a run unless it stops a
//! container.

use std::collections::BTreeMap;

use crate::halt::RunResult;
use crate::interpreter::pods::termination::Termination;
use crate::interpreter::pods::{POLL_INTERVAL, STATUS_DELAY};
use crate::interpreter::{Backend, PingReply};
use crate::record::{PodChange, RestartLoop};
use sim_core::{RngPurpose, Span, Time};
use sim_engine::{NEVER, NodeNo, ProcessStatus};
use sim_scenario::durations::human_readable;
use sim_scenario::step::{PodOptions, Probe, ProbeCheck, ProbeKind, Readiness};
use sim_scenario::units::plural;

/// A pod is in a restart loop once its probes have stopped this many servers in a row.
const STOPS_PER_LOOP: u32 = 3;
/// The number of positions that the first probe can have within its period.
const OFFSETS: u32 = 100;

/// The probes of all pods that have any.
#[derive(Clone, Default)]
pub(crate) struct Probers {
    by_node: BTreeMap<NodeNo, Prober>,
    /// The earliest `due`. It is cached, because backends read it after every event.
    next_due: Option<Time>,
}

#[derive(Clone)]
struct Prober {
    options: PodOptions,
    /// The position of the first probe, from 1 to [`OFFSETS`]. The kubelet's timer belongs to the pod,
    /// and is not aligned with the start of a container.
    offset: u32,
    kind: ProbeKind,
    state: ProberState,
    due: Time,
    started_at: Time,
    /// The number of consecutive probes that have failed.
    failures: u32,
    /// The number of servers that were stopped since one was last in service.
    stops: u32,
    /// The description of the restart loop, if there is one.
    loop_cause: Option<String>,
}

#[derive(Clone, Copy)]
enum ProberState {
    /// The next probe begins at this time.
    Idle(Time),
    /// A probe has been waiting for the server since this time.
    Waiting(Time),
    Stopping(Termination),
}

impl Prober {
    fn probe(&self) -> Probe {
        self.options.probe(self.kind)
    }

    fn may_stop(&self, status: ProcessStatus) -> bool {
        if self.due == NEVER || self.loop_cause.is_some() {
            return false;
        }
        let needs_reply = matches!(self.probe().check, ProbeCheck::Answers | ProbeCheck::Pong);
        matches!(self.state, ProberState::Stopping(_))
            || (needs_reply && status != ProcessStatus::Running)
    }

    /// Starts over for a new process.
    fn restart(&mut self, now: Time) {
        self.started_at = now;
        let has_startup_probe = self.options.startup.exists();
        self.begin(if has_startup_probe { ProbeKind::Startup } else { ProbeKind::Liveness }, now);
    }

    /// Schedules the first probe of a kind. Each initial delay counts from the container's start.
    fn begin(&mut self, kind: ProbeKind, now: Time) {
        self.kind = kind;
        self.failures = 0;

        let probe = self.probe();
        let offset = Span(probe.period.0 / u64::from(OFFSETS)).times(self.offset.into());
        let first = now.max(self.started_at + probe.delay) + offset;
        self.schedule(if probe.exists() { first } else { NEVER }, now);
    }

    /// Schedules the next probe. After a stop, the node is also watched until it is in service.
    fn schedule(&mut self, at: Time, now: Time) {
        self.state = ProberState::Idle(at);
        self.due = if self.stops > 0 { at.min(now + STATUS_DELAY) } else { at };
    }
}

impl Probers {
    pub(crate) fn next_due(&self) -> Time {
        self.next_due.unwrap_or(NEVER)
    }

    /// Starts over for a node's new process.
    pub(crate) fn restart(&mut self, node: NodeNo, now: Time) {
        if let Some(prober) = self.by_node.get_mut(&node) {
            prober.restart(now);
            self.update_next_due();
        }
    }

    /// Stops probing a node until it is restarted.
    pub(crate) fn suspend(&mut self, node: NodeNo) {
        if let Some(prober) = self.by_node.get_mut(&node) {
            prober.due = NEVER;
            self.update_next_due();
        }
    }

    /// Returns a node that a probe is stopping or may yet stop, unless it is in a restart loop.
    pub(crate) fn awaited(&self, status: impl Fn(NodeNo) -> ProcessStatus) -> Option<NodeNo> {
        let (&node, _) =
            self.by_node.iter().find(|&(&node, prober)| prober.may_stop(status(node)))?;
        Some(node)
    }

    pub(crate) fn is_looping(&self, node: NodeNo) -> bool {
        self.by_node.get(&node).is_some_and(|prober| prober.loop_cause.is_some())
    }

    pub(crate) fn restart_loops(&self) -> Vec<RestartLoop> {
        let mut loops = Vec::new();
        for (&node, prober) in &self.by_node {
            loops.extend(prober.loop_cause.clone().map(|cause| RestartLoop { node, cause }));
        }
        loops
    }

    fn find_due(&self, now: Time) -> Option<(NodeNo, Prober)> {
        let (&node, prober) = self.by_node.iter().find(|(_, prober)| prober.due <= now)?;
        Some((node, prober.clone()))
    }

    fn set(&mut self, node: NodeNo, prober: Option<Prober>) {
        self.by_node.remove(&node);
        self.by_node.extend(prober.map(|prober| (node, prober)));
        self.update_next_due();
    }

    fn update_next_due(&mut self) {
        self.next_due = self.by_node.values().map(|prober| prober.due).min();
    }
}

impl dyn Backend<'_> + '_ {
    pub(super) fn probers(&self) -> &Probers {
        &self.script().timers.supervision.probers
    }

    /// Returns true if a probe has stopped a node, and its next server has yet to pass or fail.
    pub(super) fn may_enter_restart_loop(&self, node: NodeNo) -> bool {
        let Some(prober) = self.probers().by_node.get(&node) else { return false };
        let is_restarting = self.script().timers.supervision.has_pending_reaction(node);
        prober.stops > 0 && (is_restarting || prober.may_stop(self.status(node)))
    }

    /// Gives the pods that exist before the script the probes of their chart.
    pub(in crate::interpreter) fn probe_initial_pods(&mut self) {
        let Some(chart) = self.plan().roster.chart else { return };
        let now = self.now();
        for node in self.plan().roster.all() {
            let Some(mut prober) = self.new_prober(node, &chart) else { return };
            if self.status(node) != ProcessStatus::Down {
                prober.begin(ProbeKind::Liveness, now);
            }
            self.supervision().probers.set(node, Some(prober));
        }
    }

    /// Gives a new pod the probes of `options`. They begin with its first process.
    pub(super) fn probe_new_pod(&mut self, node: NodeNo, options: &PodOptions) {
        let prober = self.new_prober(node, options);
        self.supervision().probers.set(node, prober);
    }

    fn new_prober(&self, node: NodeNo, options: &PodOptions) -> Option<Prober> {
        if !options.has_probe() {
            return None;
        }
        let mut rng = self.script().seed.small_stream(RngPurpose::Probe, node.0.into(), 0);
        Some(Prober {
            options: *options,
            offset: 1 + rng.below(OFFSETS),
            kind: ProbeKind::Liveness,
            state: ProberState::Idle(NEVER),
            due: NEVER,
            started_at: Time::ZERO,
            failures: 0,
            stops: 0,
            loop_cause: None,
        })
    }

    pub(in crate::interpreter) fn run_due_probes(&mut self) -> RunResult {
        let now = self.now();
        while let Some((node, mut prober)) = self.probers().find_due(now) {
            let outcome = self.advance_prober(node, &mut prober);
            self.supervision().probers.set(node, Some(prober));
            outcome?;
        }
        Ok(())
    }

    fn advance_prober(&mut self, node: NodeNo, prober: &mut Prober) -> RunResult {
        let now = self.now();
        if self.status(node) == ProcessStatus::Down || self.is_shutting_down(node) {
            // A step such as `upgrade` is replacing the process.
            prober.restart(now);
            return Ok(());
        }

        // Passing the probe is not enough. A replica does that while it waits for the RDB, and is
        // stopped in the flush or the load that follows.
        let is_stopping = matches!(prober.state, ProberState::Stopping(_));
        if prober.stops > 0 && !is_stopping && self.probe_readiness(node, Readiness::Synced).is_ok()
        {
            prober.stops = 0;
            prober.loop_cause = None;
        }

        match &mut prober.state {
            &mut ProberState::Idle(at) if now < at => {
                prober.schedule(at, now);
                Ok(())
            }
            ProberState::Idle(_) => self.poll_probe(node, prober, now),
            &mut ProberState::Waiting(since) => self.poll_probe(node, prober, since),
            ProberState::Stopping(termination) => {
                prober.due = now + POLL_INTERVAL;
                self.advance_termination(node, &prober.options, termination)
            }
        }
    }

    /// Continues a probe that began at `since`, and stops the server if too many have failed.
    fn poll_probe(&mut self, node: NodeNo, prober: &mut Prober, since: Time) -> RunResult {
        let now = self.now();
        let probe = prober.probe();
        let reply = match probe.check {
            ProbeCheck::Tcp if self.status(node) != ProcessStatus::Starting => {
                Some(PingReply::Pong)
            }
            // A real server counts as starting throughout its first load.
            ProbeCheck::Tcp => self.view().ping_reply(node, prober.started_at),
            _ => self.view().ping_reply(node, since),
        };
        if reply.is_none() && now < since + probe.timeout {
            prober.state = ProberState::Waiting(since);
            prober.due = (now + POLL_INTERVAL).min(since + probe.timeout);
            return Ok(());
        }

        // A probe that outlasts its period delays the next one.
        prober.schedule(now.max(since + probe.period), now);

        let reason = match reply {
            None => format!("it does not reply within {}", human_readable(probe.timeout)),
            Some(PingReply::Loading) if probe.check == ProbeCheck::Pong => {
                "it is loading".to_owned()
            }
            Some(_) => {
                prober.failures = 0;
                if prober.kind == ProbeKind::Startup {
                    prober.begin(ProbeKind::Liveness, now);
                }
                return Ok(());
            }
        };

        prober.failures += 1;
        if prober.failures < probe.failures {
            return Ok(());
        }
        self.stop_container(node, prober, &reason)
    }

    fn stop_container(&mut self, node: NodeNo, prober: &mut Prober, reason: &str) -> RunResult {
        let name = format!("{} probe", prober.kind.keyword());
        let failures = plural(prober.failures as usize, &format!("failed {name}"));
        let text = format!("is stopped after {failures} ({reason})");
        self.report_pod(node, PodChange::ProbeFailed, &text)?;

        prober.stops += 1;
        if prober.stops == STOPS_PER_LOOP {
            let cause = format!("its {name} keeps stopping it ({reason})");
            let text = format!("is in a restart loop: {cause}");
            self.report_pod(node, PodChange::Looping, &text)?;
            prober.loop_cause = Some(cause);
        }

        self.supervision().expect_kubelet_stop(node);
        prober.state = ProberState::Stopping(self.begin_termination(node, &prober.options)?);
        prober.due = self.now() + POLL_INTERVAL;
        Ok(())
    }
}
