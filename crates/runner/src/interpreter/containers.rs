//! The ways in which Docker, Compose and the kubelet treat a server differently from plain signals.

use crate::halt::RunResult;
use crate::interpreter::Backend;
use crate::record::{PodChange, PodEvent, RecordEvent, StepDuration};
use sim_core::Span;
use sim_engine::{Fault, NodeNo, ProcessStatus};
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::{ProcessAction, RedisCli, Step, TimedStep, UnwritableStep};

/// The start of the error of an `exec` that cannot enter its container.
pub(super) const EXEC_REFUSED: &str = "Error: container ";

/// The part of a step that has an effect.
pub(super) enum ContainerSelection {
    Whole,
    /// Contains the step without the nodes that it leaves alone.
    Part(Box<PlannedStep>),
    /// Contains the report of the step, with the reason why it is skipped.
    Nothing(RecordEvent),
}

impl dyn Backend<'_> + '_ {
    /// Sends SIGKILL to a server that has outlived the grace period of its pod or container.
    pub(super) fn kill_after_grace(&mut self, node: NodeNo, text: String) -> RunResult {
        self.emit_from_timer(RecordEvent::Pod(PodEvent { node, change: PodChange::Killed, text }))?;
        // A real server may have exited since it was last polled.
        let _ = self.apply(&Fault::Kill(node));
        Ok(())
    }

    /// Returns true after `docker pause`, which freezes the whole container. SIGSTOP only stops the
    /// server, and Docker does not notice it.
    pub(super) fn is_frozen(&self, node: NodeNo) -> bool {
        self.status(node) == ProcessStatus::Paused && self.script().faults.frozen.contains(&node)
    }

    /// Returns the error for a command in a container that is stopped or paused.
    pub(super) fn container_error(&self, cli: &RedisCli) -> Option<String> {
        let node = cli.hosts.container?;
        let state = if self.status(node) == ProcessStatus::Down {
            "not running"
        } else if self.is_frozen(node) {
            "paused"
        } else {
            return None;
        };
        Some(format!("{EXEC_REFUSED}{} is {state}\n", self.plan().name(node)))
    }

    /// Leaves out the nodes that a command of Compose would not change.
    pub(super) fn select_containers(&self, step: &PlannedStep) -> ContainerSelection {
        let Step::Process(action, nodes) = &step.step else { return ContainerSelection::Whole };
        if !step.container_rules.is_some_and(|rules| rules.is_compose) {
            return ContainerSelection::Whole;
        }
        let Some(required) = RequiredState::of(*action) else { return ContainerSelection::Whole };

        let mut selected = nodes.clone();
        selected.retain(|&node| required.includes(self.status(node)));
        if selected.len() == nodes.len() {
            return ContainerSelection::Whole;
        }

        if selected.is_empty() {
            let state = required.name();
            let reason = match nodes.len() {
                1 => format!("the container is not {state}"),
                _ => format!("none of these containers is {state}"),
            };
            let remark = Some(StepDuration::skip_note(&reason));
            let duration = StepDuration { time: Span::ZERO, already: remark };
            return ContainerSelection::Nothing(RecordEvent::Step(step.text.clone(), duration));
        }

        let part = TimedStep { duration: step.duration, ..Step::Process(*action, selected).into() };
        let text = part.line(&self.plan().roster).unwrap_or_else(UnwritableStep::into_line);
        ContainerSelection::Part(Box::new(PlannedStep { text, step: part.step, ..step.clone() }))
    }
}

/// The state of the containers on which a command of Compose acts.
#[derive(Clone, Copy)]
enum RequiredState {
    Stopped,
    Running,
    Paused,
    RunningOrPaused,
}

impl RequiredState {
    /// Returns `None` for an action that changes a container in any state.
    fn of(action: ProcessAction) -> Option<RequiredState> {
        use ProcessAction::{
            Kill, Pause, PowerOff, Reboot, Restart, Resume, Segfault, Start, Stop,
        };
        match action {
            Start => Some(RequiredState::Stopped),
            Pause => Some(RequiredState::Running),
            Resume => Some(RequiredState::Paused),
            Stop | Kill | Segfault => Some(RequiredState::RunningOrPaused),
            Restart | Reboot | PowerOff => None,
        }
    }

    fn includes(self, status: ProcessStatus) -> bool {
        use ProcessStatus::{Crashing, Down, Paused};
        match self {
            // A start waits for the end of a crash report.
            RequiredState::Stopped => matches!(status, Down | Crashing),
            RequiredState::Running => !matches!(status, Down | Paused),
            RequiredState::Paused => status == Paused,
            RequiredState::RunningOrPaused => status != Down,
        }
    }

    fn name(self) -> &'static str {
        match self {
            RequiredState::Stopped => "stopped",
            RequiredState::Running | RequiredState::RunningOrPaused => "running",
            RequiredState::Paused => "paused",
        }
    }
}
