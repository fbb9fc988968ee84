//! Writes fault steps. Each step applies one kind of fault to a set of nodes or paths.

use crate::node_directory::NodeDirectory;
use crate::step::faults::{MESSAGES, REPLICATION};
use crate::step::text::{UnwritableStep, groups, keyword_for, name, names};
use sim_core::Span;
use sim_engine::{Armed, DeathKind, Fault, Interception, MessageMatch, NodeNo, Point, Site};

/// Formats a list of faults as one step, using the parameters of the first fault. The round-trip
/// check fails if the other faults have different parameters.
pub(super) fn words(faults: &[Fault], directory: &NodeDirectory) -> Result<String, UnwritableStep> {
    let Some(first) = faults.first() else {
        let reason = "it has no faults".to_owned();
        return Err(UnwritableStep::DoesNotRoundTrip { line: String::new(), reason });
    };

    let nodes = || affected_nodes(faults, directory);
    let path_list = || checked_paths(first, &affected_paths(faults), directory);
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
        | Fault::Clock(..) => return Err(UnwritableStep::NoSyntax(first.clone())),
        Fault::Arm(node, armed) => crash_point(&name(*node, directory), *armed),
        Fault::Disarm(_) => format!("disarm {}", nodes()),
        Fault::ClockJump(_, by) => {
            let sign = if *by < 0 { '-' } else { '+' };
            format!("clock {} {sign}{}", nodes(), Span(by.unsigned_abs()))
        }
        Fault::Drift(_, drift) => format!("clock {} drift {drift}ppm", nodes()),
        Fault::Partition(parts) => format!("partition {}", groups(parts, directory)),
        Fault::Cut(ends) => format!("cut {}", checked_paths(first, ends, directory)?),
        Fault::Mend(ends) => format!("heal {}", checked_paths(first, ends, directory)?),
        Fault::Heal => "heal".to_owned(),
        Fault::Delay(_, _, delay) => format!("delay {} {delay}", path_list()?),
        Fault::Loss(_, _, per_mille) => format!("drop {} {}", percentage(*per_mille), path_list()?),
        Fault::Trap((_, _, kind), Interception::Lose(count)) => {
            format!("drop {count} {} {}", messages(*kind), path_list()?)
        }
        Fault::Trap((_, _, kind), Interception::Hold) => {
            format!("hold {} {}", messages(*kind), path_list()?)
        }
        Fault::Release(..) => format!("release {}", path_list()?),
        Fault::SlowDisk(_, latency) => format!("slow disk {} {latency}", nodes()),
        Fault::LoseConfig(_) => format!("lose nodes.conf {}", nodes()),
        Fault::TearConfig(_) => format!("tear nodes.conf {}", nodes()),
        Fault::Snapshot(_) => format!("snapshot {}", nodes()),
        Fault::Restore(_) => format!("restore {}", nodes()),
        Fault::LoseDisk(_) => format!("lose disk {}", nodes()),
        Fault::Move(node, to) => format!("move {} to {to}", name(*node, directory)),
    })
}

fn affected_nodes(faults: &[Fault], directory: &NodeDirectory) -> String {
    let nodes: Vec<NodeNo> = faults.iter().flat_map(Fault::nodes).collect();
    names(&nodes, directory)
}

pub(super) fn affected_paths(faults: &[Fault]) -> Vec<(Site, Site)> {
    faults.iter().filter_map(fault_path).collect()
}

/// Formats the paths of `fault`. Fails for the clients beside a node, which a path cannot name.
fn checked_paths(
    fault: &Fault,
    endpoints: &[(Site, Site)],
    directory: &NodeDirectory,
) -> Result<String, UnwritableStep> {
    if endpoints.iter().any(|path| matches!(path, (Site::Beside(_), _) | (_, Site::Beside(_)))) {
        return Err(UnwritableStep::NoSyntax(fault.clone()));
    }
    Ok(paths(endpoints, directory))
}

/// Returns the keyword for a kind of message.
fn messages(messages: MessageMatch) -> &'static str {
    match messages {
        MessageMatch::Bus(kind) => keyword_for(&MESSAGES, &kind),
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
pub(super) fn paths(paths: &[(Site, Site)], directory: &NodeDirectory) -> String {
    let runs_by_source = paths.chunk_by(|&(from, to), &(next_from, next_to)| {
        from == next_from && can_share_side(to, next_to)
    });

    // Consecutive sources with the same destinations share an arrow.
    let mut arrows: Vec<Arrow> = Vec::new();
    for run in runs_by_source {
        let (source, _) = run[0];
        let destinations: Vec<Site> = run.iter().map(|&(_, to)| to).collect();
        if let Some(arrow) = arrows.last_mut()
            && arrow.destinations == destinations
            && can_share_side(arrow.sources[0], source)
        {
            arrow.sources.push(source);
        } else {
            arrows.push(Arrow { sources: vec![source], destinations });
        }
    }

    let arrows: Vec<String> = arrows.iter().map(|arrow| arrow.format(directory)).collect();
    arrows.join(" and ")
}

/// The paths from each source to each destination.
struct Arrow {
    sources: Vec<Site>,
    destinations: Vec<Site>,
}

impl Arrow {
    fn format(&self, directory: &NodeDirectory) -> String {
        format!("{} -> {}", side(&self.sources, directory), side(&self.destinations, directory))
    }
}

/// One side of an arrow is either `clients` or a list of nodes.
pub(super) fn can_share_side(a: Site, b: Site) -> bool {
    a.node().is_some() == b.node().is_some()
}

pub(super) fn side(sites: &[Site], directory: &NodeDirectory) -> String {
    let nodes: Vec<NodeNo> = sites.iter().filter_map(|site| site.node()).collect();
    if nodes.is_empty() { "clients".to_owned() } else { names(&nodes, directory) }
}

/// Formats a per-mille value as a percentage, such as `10%` or `2.5%`.
fn percentage(per_mille: u16) -> String {
    match per_mille % 10 {
        0 => format!("{}%", per_mille / 10),
        tenths => format!("{}.{tenths}%", per_mille / 10),
    }
}

/// Formats a crash point, such as `crash 7000 before fsync` or `power-off 7000 before send FAIL`.
fn crash_point(node: &str, armed: Armed) -> String {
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
        Point::BeforeSend(Some(kind)) => format!("before send {}", keyword_for(&MESSAGES, &kind)),
    };
    format!("{verb} {node} {point}")
}
