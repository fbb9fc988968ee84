//! Finds the parts of a scenario that cannot run on real servers. These are faults that only the
//! simulator can inject, and input that the allowlist refuses.

use crate::virtual_time::allowlist_check::{in_file_order, too_many_nodes, unsupported_error};
use crate::wall_clock::preflight::disallowed_input;
use sim_core::{Defects, Span};
use sim_engine::Fault;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::{Plan, PlannedStep, ServerChoice};
use sim_scenario::step::{CliRunMode, Command, ProcessAction, Step};

/// Returns an error, in file order, for each part of a scenario that is unsupported or not allowed
/// on real servers.
#[must_use]
pub fn unsupported_parts(plan: &Plan) -> Vec<Diagnostic> {
    let mut errors: Vec<Diagnostic> = plan.steps.iter().filter_map(unsupported_step).collect();
    errors.extend(too_many_nodes(plan));

    let whole_file = 0..0;
    if plan.nodes.iter().any(|node| node.config.defects != Defects::default()) {
        let label = "defects can only be injected into simulated nodes";
        errors.push(unsupported_error("defects", whole_file.clone(), label));
    }
    if plan.nodes.iter().any(|node| node.clock_offset != 0) {
        let label = "all real servers share this machine's clock";
        errors.push(unsupported_error("clock-offset", whole_file, label));
    }
    for choice in plan.nodes.iter().filter_map(|node| node.server.as_ref()) {
        if matches!(choice.value, ServerChoice::Label(_)) {
            let label = "on the wall clock, all servers run the same executable";
            errors.push(unsupported_error("server", choice.span.clone(), label));
        }
    }

    errors.extend(disallowed_input(plan));
    in_file_order(errors)
}

/// Returns an error if a step cannot run on the wall clock.
fn unsupported_step(planned: &PlannedStep) -> Option<Diagnostic> {
    let label = match &planned.step {
        Step::Command(Command::RedisCli(cli)) => match cli.mode {
            CliRunMode::Aborted(_) => {
                "the real redis-cli cannot be interrupted after a given number of requests"
            }
            CliRunMode::SameSideAsNode(_) => {
                "the real redis-cli runs locally and cannot be placed behind a partition"
            }
            CliRunMode::Foreground
            | CliRunMode::Background
            | CliRunMode::Interactive
            | CliRunMode::Direct(_) => return None,
        },
        Step::Process(ProcessAction::PowerOff | ProcessAction::Reboot, _) => {
            "only the server process can be stopped, not its host"
        }
        Step::Pods(_) => "a pod can only be replaced on virtual time",
        Step::Upgrade(..) => "all real servers run the same executable",
        Step::Configure(..) => "redis.conf can only be edited on virtual time",
        Step::RestartAt(..) => "real servers cannot change their address during a run",
        Step::Faults(faults) => faults.iter().find_map(unsupported_fault)?,
        _ => return None,
    };
    let message = format!("`{}` is not supported on real servers in wall-clock time", planned.text);
    Some(Diagnostic::new(message, planned.span.clone(), label))
}

/// Returns the reason why a fault cannot be injected on the wall clock, or `None` if it can.
fn unsupported_fault(fault: &Fault) -> Option<&'static str> {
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
        Fault::PowerOff(_) => "only the server process can be stopped, not its host",
        Fault::Arm(..) | Fault::Disarm(_) => "crash points only exist in simulated nodes",
        Fault::Clock(..) | Fault::ClockJump(..) | Fault::Drift(..) => {
            "all real servers share this machine's clock"
        }
        Fault::Loss(..) => "packet loss cannot be injected through a TCP proxy",
        Fault::Trap(..) | Fault::Release(..) => "the proxies cannot delay or drop messages by type",
        Fault::SlowDisk(..) | Fault::TearConfig(_) | Fault::Snapshot(_) | Fault::Restore(_) => {
            "disk faults can only be injected into simulated nodes"
        }
        Fault::Move(..) => "real servers cannot change their address during a run",
    })
}

/// Latencies below this threshold are treated as equivalent to loopback.
const LATENCY_THRESHOLD: Span = Span::millis(2);

/// Returns true if the scenario's latency is high enough that real traffic must be delayed.
pub(crate) fn is_slow(plan: &Plan) -> bool {
    plan.header.network.highest_latency() >= LATENCY_THRESHOLD
}

/// Returns true if the scenario has network faults or added latency, both of which require proxies.
pub(crate) fn needs_proxies(plan: &Plan) -> bool {
    let has_network_faults = plan.steps.iter().any(|planned| match &planned.step {
        Step::Faults(faults) => faults.iter().any(is_network_fault),
        Step::Pattern(_) => true,
        _ => false,
    });
    has_network_faults || is_slow(plan)
}

fn is_network_fault(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::Partition(_) | Fault::Cut(_) | Fault::Mend(_) | Fault::Heal | Fault::Delay(..)
    )
}
