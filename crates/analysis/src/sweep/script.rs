//! Scans a script for the actions that can be measured.

use crate::sweep::change::{TOTAL_LOSS, is_disruptive};
use crate::sweep::event::MeasuredAction;
use sim_engine::{DeathKind, Fault, Interception, NodeNo};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{Command, Operation, ProcessAction, Step, StepKind};

/// Returns the error message and hint for an action that never occurs in a scenario.
pub(super) fn missing_action_error(action: MeasuredAction) -> (&'static str, &'static str) {
    match action {
        MeasuredAction::Crash => ("nothing crashes", "a crash is a `kill` or a `segfault` step"),
        MeasuredAction::Kill => ("nothing is killed", "add a `kill` step"),
        MeasuredAction::Segfault => ("nothing gets a SIGSEGV", "add a `segfault` step"),
        MeasuredAction::Stop => ("nothing is stopped", "add a `stop` step"),
        MeasuredAction::Pause => ("nothing is paused", "add a `pause` step"),
        MeasuredAction::Resume => ("nothing is resumed", "add a `resume` step"),
        MeasuredAction::Restart => {
            ("no crashed or stopped node is started again", "add a `restart` step")
        }
        MeasuredAction::Partition => {
            ("the network is never cut", "add a `partition` or a `cut` step")
        }
        MeasuredAction::Heal => {
            ("the network is never healed", "add a `heal` step, or end a partition with `for`")
        }
        MeasuredAction::Command => {
            ("no command changes the cluster", "add one, such as `redis-cli … cluster failover`")
        }
        MeasuredAction::Meet => {
            ("no node meets another", "add a `redis-cli … cluster meet …` step")
        }
        MeasuredAction::Shutdown => {
            ("no node receives SHUTDOWN", "add a `redis-cli … shutdown` step")
        }
        MeasuredAction::Fault => ("there is no fault", "add one, such as a `kill` step"),
    }
}

/// Finds the measurable actions in a plan's steps.
pub(super) struct MeasuredScript<'a> {
    pub(super) plan: &'a Plan,
}

/// Words that identify a command that changes the cluster.
const ADMIN_KEYWORDS: [&str; 20] = [
    "meet",
    "create",
    "add-node",
    "forget",
    "del-node",
    "reset",
    "replicate",
    "failover",
    "addslots",
    "delslots",
    "flushslots",
    "setslot",
    "bumpepoch",
    "set-config-epoch",
    "reshard",
    "rebalance",
    "fix",
    "import",
    "--cluster-yes",
    "takeover",
];

impl MeasuredScript<'_> {
    /// Returns the nodes that steps explicitly target with this action, in script order.
    pub(super) fn victims(&self, action: MeasuredAction) -> Vec<NodeNo> {
        let mut victims = Vec::new();
        for step in self.plan.steps.iter().filter(|step| performs(step, action)) {
            let nodes = match &step.step {
                Step::Process(_, nodes) => nodes.clone(),
                Step::RestartAt(node, _) => vec![*node],
                Step::Pods(pods) => pods.nodes.clone(),
                Step::Faults(faults) => faults.iter().flat_map(Fault::nodes).collect(),
                _ => Vec::new(),
            };
            victims.extend(
                nodes.into_iter().filter(|node| !victims.contains(node)).collect::<Vec<_>>(),
            );
        }
        victims
    }

    /// Returns the fault that a failover is timed from: a crash, or else the first fault that takes
    /// down a node or a path, or else one of any kind.
    pub(super) fn main_fault(&self) -> Option<MeasuredAction> {
        use MeasuredAction::{Crash, Fault, Partition, Pause, Shutdown, Stop};

        if self.contains(Crash) {
            return Some(Crash);
        }
        let outage = self.first_of(&[Stop, Shutdown, Pause, Partition]);
        outage.or_else(|| self.first_of(&[Fault]))
    }

    /// Returns the action whose victim a `restart` event refers to.
    pub(super) fn exit_action(&self) -> MeasuredAction {
        use MeasuredAction::{Crash, Shutdown, Stop};

        if self.contains(Crash) {
            return Crash;
        }
        self.first_of(&[Stop, Shutdown]).unwrap_or(Crash)
    }

    fn first_of(&self, actions: &[MeasuredAction]) -> Option<MeasuredAction> {
        let mut steps = self.plan.steps.iter();
        steps.find_map(|step| actions.iter().copied().find(|&action| performs(step, action)))
    }

    /// Returns true if any step appears to perform this action.
    pub(super) fn contains(&self, action: MeasuredAction) -> bool {
        let steps = &self.plan.steps;
        if action == MeasuredAction::Restart {
            let exit = self.exit_action();
            let Some(first) = steps.iter().position(|step| performs(step, exit)) else {
                return false;
            };
            let includes_start = exit == MeasuredAction::Stop && stops_and_starts(&steps[first]);
            return includes_start || steps[first..].iter().any(starts);
        }
        if action == MeasuredAction::Heal && self.lowers_total_loss() {
            return true;
        }
        steps.iter().any(|step| performs(step, action) || performs_on_expiry(step, action))
    }

    /// Returns true if one step drops every packet on a path, and another drops fewer.
    fn lowers_total_loss(&self) -> bool {
        let faults: Vec<Fault> =
            self.plan.steps.iter().flat_map(|step| step.step.faults()).collect();
        faults.iter().any(|fault| match *fault {
            Fault::Loss(from, to, ..TOTAL_LOSS) => {
                faults.contains(&Fault::Loss(from, to, TOTAL_LOSS))
            }
            _ => false,
        })
    }
}

/// Returns true if a step has a duration, and performs the action when the duration is over.
fn performs_on_expiry(step: &PlannedStep, action: MeasuredAction) -> bool {
    if step.duration.is_none() {
        return false;
    }
    match action {
        MeasuredAction::Heal => step.step.faults().iter().any(|fault| {
            fault_is(fault, MeasuredAction::Partition)
                || matches!(fault, Fault::Trap(_, Interception::Hold))
        }),
        MeasuredAction::Resume => performs(step, MeasuredAction::Pause),
        MeasuredAction::Restart => performs(step, MeasuredAction::Crash),
        _ => false,
    }
}

fn starts(step: &PlannedStep) -> bool {
    use ProcessAction::{Restart, Start};
    matches!(
        step.step,
        Step::Process(Start | Restart, _) | Step::RestartAt(..) | Step::Command(Command::Server(_))
    ) || performs_on_expiry(step, MeasuredAction::Restart)
}

/// Returns true if a step that stops a node also starts it again.
fn stops_and_starts(step: &PlannedStep) -> bool {
    step.duration.is_some()
        || matches!(step.step, Step::Pods(_) | Step::Process(ProcessAction::Reboot, _))
}

fn is_fault(step: &PlannedStep) -> bool {
    use MeasuredAction::{Crash, Pause, Shutdown, Stop};

    if [Crash, Pause, Shutdown, Stop].into_iter().any(|action| performs(step, action)) {
        return true;
    }
    match &step.step {
        Step::Process(..) => false,
        Step::Faults(faults) => faults.iter().any(is_disruptive),
        other => other.kind() == StepKind::Fault,
    }
}

/// Returns true if a step appears to perform the action when it starts.
fn performs(step: &PlannedStep, action: MeasuredAction) -> bool {
    match &step.step {
        _ if action == MeasuredAction::Fault => is_fault(step),
        Step::Process(process_action, _) => process_action_is(*process_action, action),
        Step::Faults(faults) => faults.iter().any(|fault| fault_is(fault, action)),
        Step::Pattern(_) => matches!(action, MeasuredAction::Partition | MeasuredAction::Heal),
        Step::RestartAt(..) | Step::Pods(_) => action == MeasuredAction::Stop,
        Step::Command(_) | Step::Send(_) => match action {
            MeasuredAction::Crash | MeasuredAction::Segfault => {
                matches!(step.step, Step::Command(_)) && mentions(step, &["segfault"])
            }
            MeasuredAction::Meet => mentions(step, &["meet", "create", "add-node"]),
            MeasuredAction::Command => mentions(step, &ADMIN_KEYWORDS),
            MeasuredAction::Shutdown => step.step.performs(Operation::Stop),
            _ => false,
        },
        _ => false,
    }
}

fn process_action_is(actual: ProcessAction, wanted: MeasuredAction) -> bool {
    use ProcessAction::{Kill, Pause, PowerOff, Reboot, Restart, Resume, Segfault, Stop};
    match wanted {
        MeasuredAction::Crash => matches!(actual, Kill | Segfault | PowerOff),
        MeasuredAction::Stop => matches!(actual, Stop | Restart | Reboot),
        MeasuredAction::Kill => actual == Kill,
        MeasuredAction::Segfault => actual == Segfault,
        MeasuredAction::Pause => actual == Pause,
        MeasuredAction::Resume => actual == Resume,
        _ => false,
    }
}

fn fault_is(fault: &Fault, action: MeasuredAction) -> bool {
    match (fault, action) {
        (Fault::Arm(..), MeasuredAction::Crash) => true,
        (Fault::Arm(_, armed), MeasuredAction::Kill) => armed.blow == DeathKind::Kill,
        (
            Fault::Partition(_) | Fault::Cut(_) | Fault::Loss(_, _, TOTAL_LOSS),
            MeasuredAction::Partition,
        ) => true,
        (Fault::Heal | Fault::Mend(_) | Fault::Release(..), MeasuredAction::Heal) => true,
        _ => false,
    }
}

/// Returns true if a step's commands contain any of the words.
fn mentions(step: &PlannedStep, words: &[&str]) -> bool {
    let (sent, typed) = match &step.step {
        Step::Command(Command::RedisCli(cli)) => (cli.words.clone(), &cli.stdin[..]),
        Step::Send(query) => (query.command_at(0).collect(), &[][..]),
        _ => return false,
    };
    let lines = typed.iter().flat_map(|line| line.text.split_whitespace());
    let mut arguments = sent.iter().map(String::as_str).chain(lines);
    arguments.any(|argument| words.iter().any(|word| argument.eq_ignore_ascii_case(word)))
}
