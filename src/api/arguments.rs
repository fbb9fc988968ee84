//! Checks the values in a [`Fault`]. The engine trusts them, because in a scenario they have been
//! through the parser.

use crate::api::error::ClusterError;
use sim_engine::network::Site;
use sim_engine::world::interception::Interception;
use sim_engine::world::{Fault, FaultError, World};
use sim_scenario::plan::continuation::END_OF_TIME;
use sim_scenario::units::is_supported_date;
use sim_store::id::Endpoint;
use sim_store::time::Wall;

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

    match problem(fault, world) {
        Some(problem) => Err(ClusterError::invalid("fault", format!("{fault:?}"), problem)),
        None => Ok(()),
    }
}

fn problem(fault: &Fault, world: &World) -> Option<&'static str> {
    const DATE: &str = "the date must be between the years 1970 and 2099";
    const TOO_LONG: &str = "the duration must be at most 366 days";
    const PORT_MAX: u16 = u16::MAX - Endpoint::BUS_PORT_OFFSET;

    Some(match *fault {
        Fault::Clock(_, offset) if !can_shift(world.wall(), offset) => DATE,
        Fault::ClockJump(node, by) if !can_shift(world.clock(node), by) => DATE,
        Fault::Drift(_, drift) if drift.unsigned_abs() > 1_000_000 => {
            "the drift must be at most one second per second"
        }
        Fault::Delay(_, _, delay) if delay.low > delay.high => "`low` must not exceed `high`",
        Fault::Delay(_, _, delay) if delay.high.0 > END_OF_TIME.0 => TOO_LONG,
        Fault::SlowDisk(_, time) if time.0 > END_OF_TIME.0 => TOO_LONG,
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
