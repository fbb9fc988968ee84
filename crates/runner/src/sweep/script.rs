//! Inspects a scenario's steps to determine which measured actions can occur.

use crate::sweep::event::Deed;
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_engine::world::points::DeathKind;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{Command, ProcessAction, Step};

/// Returns the error message and hint for an action that never occurs in a scenario.
pub(super) fn absence(deed: Deed) -> (&'static str, &'static str) {
    match deed {
        Deed::Crash => ("nothing crashes", "a crash is a `kill` or a `segfault` step"),
        Deed::Kill => ("nothing is killed", "add a `kill` step, or measure from `crash`"),
        Deed::Segfault => {
            ("nothing gets a SIGSEGV", "add a `segfault` step, or measure from `crash`")
        }
        Deed::Stop => ("nothing is stopped", "add a `stop` step"),
        Deed::Pause => ("nothing is paused", "add a `pause` step"),
        Deed::Resume => ("nothing is resumed", "add a `resume` step"),
        Deed::Restart => ("no crashed node is started again", "add a `restart` step"),
        Deed::Partition => ("the network is never cut", "add a `partition` or a `cut` step"),
        Deed::Heal => ("the network is never healed", "add a `heal` step"),
        Deed::Command => {
            ("no command changes the cluster", "add one, such as `redis-cli … cluster failover`")
        }
        Deed::Meet => ("no node meets another", "add a `redis-cli … cluster meet …` step"),
    }
}

/// A view of a plan's steps in terms of measured actions.
pub(super) struct MeasuredScript<'a> {
    pub(super) plan: &'a Plan,
}

/// Words that identify a command that changes the cluster.
const CHANGES: [&str; 20] = [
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
    pub(super) fn victims(&self, deed: Deed) -> Vec<NodeNo> {
        let mut victims = Vec::new();
        for step in self.plan.steps.iter().filter(|step| does(step, deed)) {
            let nodes = match &step.step {
                Step::Process(_, nodes) => nodes.clone(),
                Step::RestartAt(node, _) => vec![*node],
                Step::Disturb(faults) => faults.iter().flat_map(Fault::nodes).collect(),
                _ => Vec::new(),
            };
            victims.extend(
                nodes.into_iter().filter(|node| !victims.contains(node)).collect::<Vec<_>>(),
            );
        }
        victims
    }

    /// Returns true if some step appears to perform this action.
    pub(super) fn holds(&self, deed: Deed) -> bool {
        let steps = &self.plan.steps;
        if deed == Deed::Restart {
            let crash = steps.iter().position(|step| does(step, Deed::Crash));
            return crash.is_some_and(|at| steps[at..].iter().any(starts));
        }
        steps.iter().any(|step| does(step, deed))
    }
}

fn starts(step: &PlannedStep) -> bool {
    use ProcessAction::{Restart, Start};
    matches!(
        step.step,
        Step::Process(Start | Restart, _) | Step::RestartAt(..) | Step::Command(Command::Server(_))
    )
}

fn does(step: &PlannedStep, deed: Deed) -> bool {
    match (&step.step, deed) {
        (Step::Process(ProcessAction::PowerOff, _), Deed::Crash) => true,
        (Step::Disturb(faults), _) => faults.iter().any(|fault| is(fault, deed)),
        (Step::Pattern(_), _) => deed == Deed::Partition,
        (_, Deed::Crash) => does(step, Deed::Kill) || does(step, Deed::Segfault),
        (Step::Process(action, _), Deed::Kill) => *action == ProcessAction::Kill,
        (Step::Process(action, _), Deed::Segfault) => *action == ProcessAction::Segfault,
        (Step::Process(action, _), Deed::Stop) => {
            matches!(action, ProcessAction::Stop | ProcessAction::Restart | ProcessAction::Reboot)
        }
        (Step::RestartAt(..), Deed::Stop) => true,
        (Step::Process(action, _), Deed::Pause) => *action == ProcessAction::Pause,
        (Step::Process(action, _), Deed::Resume) => *action == ProcessAction::Resume,
        (Step::Command(_), Deed::Segfault) => says(step, &["segfault"]),
        (Step::Command(_) | Step::Send(_), Deed::Meet) => {
            says(step, &["meet", "create", "add-node"])
        }
        (Step::Command(_) | Step::Send(_), Deed::Command) => says(step, &CHANGES),
        _ => false,
    }
}

fn is(fault: &Fault, deed: Deed) -> bool {
    match (fault, deed) {
        (Fault::Arm(..), Deed::Crash) => true,
        (Fault::Arm(_, armed), Deed::Kill) => armed.blow == DeathKind::Kill,
        (Fault::Partition(_) | Fault::Cut(_), Deed::Partition) => true,
        (Fault::Heal, Deed::Heal) => true,
        _ => false,
    }
}

/// Returns true if a step's commands contain any of the words.
fn says(step: &PlannedStep, words: &[&str]) -> bool {
    let (sent, typed) = match &step.step {
        Step::Command(Command::RedisCli(cli)) => (cli.words.clone(), &cli.typed[..]),
        Step::Send(inquiry) => (inquiry.command_at(0).collect(), &[][..]),
        _ => return false,
    };
    let lines = typed.iter().flat_map(|line| line.text.split_whitespace());
    let mut said = sent.iter().map(String::as_str).chain(lines);
    said.any(|said| words.iter().any(|word| said.eq_ignore_ascii_case(word)))
}
