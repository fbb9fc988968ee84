//! Writes fault steps. Each step applies one kind of fault to a set of nodes or paths.

use crate::roster::Roster;
use crate::step::faults::{MESSAGES, REPLICATION};
use crate::step::text::{UnwritableStep, groups, name, names, word_for};
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::Fault;
use sim_engine::world::interception::{Interception, MessageMatch};
use sim_engine::world::points::{Armed, DeathKind, Point};
use sim_store::time::Span;

/// Formats a list of faults as one step, using the parameters of the first fault. The round-trip
/// check fails if the other faults have different parameters.
pub(super) fn words(faults: &[Fault], roster: &Roster) -> Result<String, UnwritableStep> {
    let Some(first) = faults.first() else {
        let (line, why) = (String::new(), "it has no faults".to_owned());
        return Err(UnwritableStep::Misread { line, why });
    };
    let nodes = || {
        let nodes: Vec<NodeNo> = faults.iter().flat_map(Fault::nodes).collect();
        names(&nodes, roster)
    };
    let all = |ends: &[(Site, Site)]| {
        let is_writable = |site: Site| !matches!(site, Site::Beside(_));
        match ends.iter().all(|&(from, to)| is_writable(from) && is_writable(to)) {
            true => Ok(paths(ends, roster)),
            false => Err(UnwritableStep::NoStep(first.clone())),
        }
    };
    let path_list = || all(&faults.iter().filter_map(fault_path).collect::<Vec<_>>());
    Ok(match first {
        // Process faults are written as `Step::Process`. There is no step for setting the clock to
        // an absolute value.
        Fault::Start(_)
        | Fault::Kill(_)
        | Fault::Crash(_)
        | Fault::Terminate(_)
        | Fault::Pause(_)
        | Fault::Resume(_)
        | Fault::PowerOff(_)
        | Fault::Clock(..) => return Err(UnwritableStep::NoStep(first.clone())),
        Fault::Arm(node, armed) => point(&name(*node, roster), *armed),
        Fault::Disarm(_) => format!("disarm {}", nodes()),
        Fault::ClockJump(_, by) => {
            let sign = if *by < 0 { '-' } else { '+' };
            format!("clock {} {sign}{}", nodes(), Span(by.unsigned_abs()))
        }
        Fault::Drift(_, drift) => format!("clock {} drift {drift}ppm", nodes()),
        Fault::Partition(parts) => format!("partition {}", groups(parts, roster)),
        Fault::Cut(ends) => format!("cut {}", all(ends)?),
        Fault::Mend(ends) => format!("heal {}", all(ends)?),
        Fault::Heal => "heal".to_owned(),
        Fault::Delay(_, _, delay) => format!("delay {} {delay}", path_list()?),
        Fault::Loss(_, _, per_mille) => format!("drop {} {}", share(*per_mille), path_list()?),
        Fault::Trap((_, _, kind), Interception::Lose(count)) => {
            format!("drop {count} {} {}", messages(*kind), path_list()?)
        }
        Fault::Trap((_, _, kind), Interception::Hold) => {
            format!("hold {} {}", messages(*kind), path_list()?)
        }
        Fault::Release(..) => format!("release {}", path_list()?),
        Fault::SlowDisk(_, takes) => format!("slow disk {} {takes}", nodes()),
        Fault::LoseConfig(_) => format!("lose nodes.conf {}", nodes()),
        Fault::TearConfig(_) => format!("tear nodes.conf {}", nodes()),
        Fault::Snapshot(_) => format!("snapshot {}", nodes()),
        Fault::Restore(_) => format!("restore {}", nodes()),
        Fault::LoseDisk(_) => format!("lose disk {}", nodes()),
        Fault::Move(node, to) => format!("move {} to {to}", name(*node, roster)),
    })
}

/// Returns the keyword for a kind of message.
fn messages(messages: MessageMatch) -> &'static str {
    match messages {
        MessageMatch::Bus(kind) => word_for(&MESSAGES, &kind),
        MessageMatch::Replication => REPLICATION,
    }
}

/// Returns the network path that a fault applies to.
fn fault_path(fault: &Fault) -> Option<(Site, Site)> {
    match *fault {
        Fault::Delay(from, to, _) | Fault::Loss(from, to, _) => Some((from, to)),
        Fault::Trap((from, to, _), _) | Fault::Release(from, to) => Some((from.into(), to.into())),
        _ => None,
    }
}

/// Formats paths compactly, as in `7000 7001 -> 7002 and 7002 -> 7000 7001`.
pub(super) fn paths(ways: &[(Site, Site)], roster: &Roster) -> String {
    let mut products: Vec<(Vec<Site>, Vec<Site>)> = Vec::new();
    // One side of an arrow is either `clients` or a list of nodes.
    let is_same_kind = |one: Site, other: Site| one.node().is_some() == other.node().is_some();
    for run in ways.chunk_by(|one, next| one.0 == next.0 && is_same_kind(one.1, next.1)) {
        let to: Vec<Site> = run.iter().map(|path| path.1).collect();
        match products.last_mut() {
            Some((from, same)) if *same == to && is_same_kind(from[0], run[0].0) => {
                from.push(run[0].0)
            }
            _ => products.push((vec![run[0].0], to)),
        }
    }
    let sites = |sites: &[Site]| {
        let nodes: Vec<NodeNo> = sites.iter().filter_map(|site| site.node()).collect();
        if nodes.is_empty() { "clients".to_owned() } else { names(&nodes, roster) }
    };
    let ends = |(from, to): &(Vec<Site>, Vec<Site>)| format!("{} -> {}", sites(from), sites(to));
    products.iter().map(ends).collect::<Vec<String>>().join(" and ")
}

/// Formats a per-mille value as a percentage, such as `10%` or `2.5%`.
fn share(per_mille: u16) -> String {
    match per_mille % 10 {
        0 => format!("{}%", per_mille / 10),
        tenths => format!("{}.{tenths}%", per_mille / 10),
    }
}

/// Formats a crash point, such as `crash 7000 before fsync` or `power-off 7000 before send FAIL`.
fn point(node: &str, armed: Armed) -> String {
    let verb = match armed.blow {
        DeathKind::Kill => "crash",
        DeathKind::PowerOff => "power-off",
    };
    let point = match armed.point {
        Point::AfterVote => "after vote".to_owned(),
        Point::BeforeSave => "before save".to_owned(),
        Point::BeforeFsync => "before fsync".to_owned(),
        Point::AfterSave => "after save".to_owned(),
        Point::At(state) => format!("at {}", state.name()),
        Point::BeforeSend(None) => "before send".to_owned(),
        Point::BeforeSend(Some(kind)) => format!("before send {}", word_for(&MESSAGES, &kind)),
    };
    format!("{verb} {node} {point}")
}
