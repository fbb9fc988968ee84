//! Checks the values in a [`Fault`]. The engine trusts them, because in a scenario they have been
//! through the parser.

use crate::api::error::ClusterError;
use sim_core::{Endpoint, Wall};
use sim_engine::{Fault, FaultError, Interception, Site, World};
use sim_scenario::plan::continuation::TIME_MAX;
use sim_scenario::units::is_supported_date;

/// Checks that the nodes named by `fault` exist, and that its parameters are in range.
pub(super) fn check_fault(fault: &Fault, world: &World) -> Result<(), ClusterError> {
    let sites: Vec<Site> = match fault {
        Fault::Cut(paths) | Fault::Mend(paths) => {
            paths.iter().flat_map(|&(from, to)| [from, to]).collect()
        }
        Fault::Delay(from, to, _) | Fault::Loss(from, to, _) => vec![*from, *to],
        _ => fault.nodes().into_iter().map(Site::Node).collect(),
    };
    for site in sites {
        if let Site::Node(node) | Site::Beside(node) = site
            && node.index() >= world.node_count()
        {
            return Err(FaultError::NoSuchNode(node).into());
        }
    }

    match violated_requirement(fault, world) {
        Some(problem) => Err(ClusterError::invalid("fault", format!("{fault:?}"), problem)),
        None => Ok(()),
    }
}

/// Returns the requirement that a parameter of `fault` violates, if any.
fn violated_requirement(fault: &Fault, world: &World) -> Option<&'static str> {
    const DATE_OUT_OF_RANGE: &str = "the date must be between the years 1970 and 2099";
    const TOO_LONG: &str = "the duration must be at most 366 days";
    const DRIFT_MAX_PPM: u32 = 1_000_000;
    // The cluster bus port, which is at a fixed offset, must be valid too.
    const PORT_MAX: u16 = u16::MAX - Endpoint::BUS_PORT_OFFSET;

    Some(match *fault {
        Fault::Clock(_, offset) if !can_shift(world.wall(), offset) => DATE_OUT_OF_RANGE,
        Fault::ClockJump(node, by) if !can_shift(world.clock(node), by) => DATE_OUT_OF_RANGE,
        Fault::Drift(_, drift) if drift.unsigned_abs() > DRIFT_MAX_PPM => {
            "the drift must be at most one second per second"
        }
        Fault::Delay(_, _, delay) if delay.low > delay.high => "`low` must not exceed `high`",
        Fault::Delay(_, _, delay) if delay.high.0 > TIME_MAX.0 => TOO_LONG,
        Fault::SlowDisk(_, time) if time.0 > TIME_MAX.0 => TOO_LONG,
        Fault::Loss(_, _, 1_001..) => "the loss must be at most 1000 parts per thousand",
        Fault::Trap(_, Interception::Lose(0)) => "at least one message must be dropped",
        Fault::Move(_, to) if !(1..=PORT_MAX).contains(&to.port()) => {
            "the port must be from 1 to 55535"
        }
        _ => return None,
    })
}

fn can_shift(clock: Wall, micros: i64) -> bool {
    clock.0.checked_add_signed(micros).is_some_and(|shifted| is_supported_date(Wall(shifted)))
}
