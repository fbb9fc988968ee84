//! The parts of a scenario that real servers cannot run: faults that only the simulator can inject, and input that
//! the allow-list refuses.

use crate::verify::refusals::not_allowed;
use sim_engine::world::Fault;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{Command, Manner, ProcessAction, Step};
use sim_store::rules::Defects;
use sim_store::time::Span;

/// More servers than this would keep a machine busy with starting them.
const NODES_MAX: usize = 100;

/// Returns everything in a scenario that cannot or must not be done to real servers, in file order.
#[must_use]
pub fn impossible(plan: &Plan) -> Vec<Diagnostic> {
    let mut found: Vec<Diagnostic> = plan.steps.iter().filter_map(of_step).collect();
    let whole_file = 0..0;
    if plan.nodes.len() > NODES_MAX {
        let message = format!("{} real servers are too many", plan.nodes.len());
        let label = format!("expected at most {NODES_MAX} nodes");
        found.push(Diagnostic::new(message, whole_file.clone(), label));
    }
    let has = |wants: &dyn Fn(&sim_scenario::plan::NodePlan) -> bool| plan.nodes.iter().any(wants);
    if has(&|node| node.config.defects != Defects::default()) {
        let label = "real servers have no `defects` that can be chosen";
        found.push(refused("defects", whole_file.clone(), label));
    }
    if has(&|node| node.clock_offset != 0) {
        let label = "all servers share the clock of this machine";
        found.push(refused("clock-offset", whole_file, label));
    }
    found.extend(not_allowed(plan));
    // A repeated step or a shared directive is reported once.
    found.sort_by_key(|diagnostic| diagnostic.span.start);
    found.dedup_by(|later, first| later.span == first.span && !first.span.is_empty());
    found
}

fn refused(what: &str, span: std::ops::Range<usize>, label: &str) -> Diagnostic {
    Diagnostic::new(format!("`{what}` cannot be done on real servers"), span, label)
}

fn of_step(planned: &PlannedStep) -> Option<Diagnostic> {
    let label = match &planned.step {
        Step::Command(Command::RedisCli(cli)) => match cli.manner {
            Manner::Aborted(_) => "requests of the real redis-cli cannot be counted",
            Manner::Beside(_) => "redis-cli runs on this machine, and no partition cuts it off",
            Manner::Whole | Manner::Background | Manner::Direct(_) => return None,
        },
        Step::Process(ProcessAction::PowerOff | ProcessAction::Reboot, _) => {
            "only the process of a server can be ended, not its machine"
        }
        Step::Upgrade(..) => "all servers are the program that was named",
        Step::RestartAt(..) => "the servers stay at the ports that they have got",
        Step::Disturb(faults) => faults.iter().find_map(of_fault)?,
        _ => return None,
    };
    let verb = planned.text.split_whitespace().next().unwrap_or_default();
    Some(refused(verb, planned.span.clone(), label))
}

fn of_fault(fault: &Fault) -> Option<&'static str> {
    Some(match fault {
        Fault::Start(_)
        | Fault::Kill(_)
        | Fault::Crash(_)
        | Fault::Terminate(_)
        | Fault::Pause(_)
        | Fault::Resume(_)
        | Fault::Partition(_)
        | Fault::Cut(_)
        | Fault::Mend(_)
        | Fault::Heal
        | Fault::Delay(..)
        | Fault::LoseConfig(_)
        | Fault::LoseDisk(_) => return None,
        Fault::PowerOff(_) => "only the process of a server can be ended, not its machine",
        Fault::Arm(..) | Fault::Disarm(_) => {
            "a real server cannot be stopped at a point of its code"
        }
        Fault::Clock(..) | Fault::ClockJump(..) | Fault::Drift(..) => {
            "all servers share the clock of this machine"
        }
        Fault::Loss(..) => "real kernels send lost segments again before anything is seen of it",
        Fault::Trap(..) | Fault::Release(..) => {
            "messages of one kind cannot be held back or dropped"
        }
        Fault::SlowDisk(..) | Fault::TearConfig(_) | Fault::Snapshot(_) | Fault::Restore(_) => {
            "the servers share the disk of this machine"
        }
        Fault::Move(..) => "the servers stay at the ports that they have got",
    })
}

/// Loopback is as fast as less than this.
const SLOW: Span = Span::millis(2);

/// Whether messages take so long in the scenario that real ones have to be delayed.
pub(super) fn is_slow(plan: &Plan) -> bool {
    plan.header.network.latency_high >= SLOW
}

/// Whether the network of the scenario is another one than loopback: it is slow, or the script breaks it.
pub(super) fn needs_proxies(plan: &Plan) -> bool {
    let is_about_paths = |fault: &Fault| {
        matches!(
            fault,
            Fault::Partition(_) | Fault::Cut(_) | Fault::Mend(_) | Fault::Heal | Fault::Delay(..)
        )
    };
    let is_broken = plan.steps.iter().any(|planned| match &planned.step {
        Step::Disturb(faults) => faults.iter().any(is_about_paths),
        Step::Pattern(_) => true,
        _ => false,
    });
    is_broken || is_slow(plan)
}
