//! Writes fault schedules as script lines.

use std::collections::BTreeMap;

use crate::node_directory::NodeDirectory;
use crate::step::network::all_pairs;
use crate::step::text::{UnwritableStep, lines};
use crate::step::{ProcessAction, Step};
use sim_core::Time;
use sim_engine::{Fault, Schedule, Site};

/// Formats a fault schedule as delayed steps, such as `after 5s kill 7002`. The lines are meant to
/// be placed at the top of a script that starts at `begin`. Faults that are due at `begin` are
/// written last, without a delay.
///
/// # Errors
/// Fails if a fault cannot be written or is due before `begin`.
pub fn schedule_lines(
    schedule: &Schedule,
    begin: Time,
    directory: &NodeDirectory,
) -> Result<Vec<String>, UnwritableStep> {
    let mut delayed = Vec::new();
    let mut immediate = Vec::new();
    for (due, fault) in schedule.iter() {
        if *due < begin {
            return Err(UnwritableStep::TooEarly(fault.clone()));
        }

        let step = step(fault).with_rest_group(directory);
        if *due == begin {
            immediate.extend(step.lines(directory)?);
        } else {
            let at = None;
            let after = Some(due.since(begin));
            let duration = None;
            delayed.extend(lines(at, after, duration, &step, directory)?);
        }
    }

    delayed.append(&mut immediate);
    Ok(delayed)
}

/// Returns the step that injects `fault`.
fn step(fault: &Fault) -> Step {
    if let Some((action, node)) = ProcessAction::of(fault) {
        return Step::Process(action, vec![node]);
    }
    Step::Faults(vec![match fault {
        Fault::Cut(ways) => Fault::Cut(grouped(ways)),
        Fault::Mend(ways) => Fault::Mend(grouped(ways)),
        _ => fault.clone(),
    }])
}

/// Groups sources that have the same destinations, to shorten the line. Reordering is safe because
/// all paths are cut or healed at once.
fn grouped(paths: &[(Site, Site)]) -> Vec<(Site, Site)> {
    let mut by_source: BTreeMap<Site, Vec<Site>> = BTreeMap::new();
    for &(source, destination) in paths {
        by_source.entry(source).or_default().push(destination);
    }

    let mut by_destinations: BTreeMap<Vec<Site>, Vec<Site>> = BTreeMap::new();
    for (source, mut destinations) in by_source {
        destinations.sort_unstable();
        by_destinations.entry(destinations).or_default().push(source);
    }

    // Order the groups by their sources.
    let mut groups: Vec<(Vec<Site>, Vec<Site>)> =
        by_destinations.into_iter().map(|(to, from)| (from, to)).collect();
    groups.sort_unstable();
    groups.iter().flat_map(|(from, to)| all_pairs(from, to)).collect()
}
