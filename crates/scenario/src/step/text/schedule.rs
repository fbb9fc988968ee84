//! Writes fault schedules as script lines.

use std::collections::BTreeMap;

use crate::roster::Roster;
use crate::step::text::{UnwritableStep, lines};
use crate::step::{ProcessAction, Step};
use sim_engine::network::Site;
use sim_engine::world::Fault;
use sim_engine::world::schedule::Schedule;
use sim_store::time::Time;

/// Formats a fault schedule as delayed steps, such as `after 5s kill 7002`. The lines are meant to
/// be placed at the top of a script that starts at `begin`. Faults that are due at `begin` are
/// written last, without a delay.
///
/// # Errors
/// Fails if a fault cannot be written or is due before `begin`.
pub fn schedule_lines(
    schedule: &Schedule,
    begin: Time,
    roster: &Roster,
) -> Result<Vec<String>, UnwritableStep> {
    let (mut later, mut at_once) = (Vec::new(), Vec::new());
    for (at, fault) in schedule.iter() {
        if *at < begin {
            return Err(UnwritableStep::TooEarly(fault.clone()));
        }
        let after = (*at > begin).then(|| at.since(begin));
        let lines = lines(None, after, None, &step(fault).with_rest(roster), roster)?;
        if after.is_some() { &mut later } else { &mut at_once }.extend(lines);
    }
    later.append(&mut at_once);
    Ok(later)
}

/// Returns the step that injects `fault`.
fn step(fault: &Fault) -> Step {
    if let Some((action, node)) = ProcessAction::of(fault) {
        return Step::Process(action, vec![node]);
    }
    Step::Disturb(vec![match fault {
        Fault::Cut(ways) => Fault::Cut(grouped(ways)),
        Fault::Mend(ways) => Fault::Mend(grouped(ways)),
        _ => fault.clone(),
    }])
}

/// Groups sources that have the same destinations, to shorten the line. Reordering is safe because
/// all paths are cut or healed at once.
fn grouped(paths: &[(Site, Site)]) -> Vec<(Site, Site)> {
    let mut leads_to: BTreeMap<Site, Vec<Site>> = BTreeMap::new();
    for &(from, to) in paths {
        leads_to.entry(from).or_default().push(to);
    }
    let mut begins: BTreeMap<Vec<Site>, Vec<Site>> = BTreeMap::new();
    for (from, mut to) in leads_to {
        to.sort_unstable();
        begins.entry(to).or_default().push(from);
    }
    let mut groups: Vec<(Vec<Site>, Vec<Site>)> =
        begins.into_iter().map(|(to, from)| (from, to)).collect();
    groups.sort_unstable();
    let ways = groups.iter().flat_map(|(from, to)| {
        from.iter().flat_map(move |&from| to.iter().map(move |&to| (from, to)))
    });
    ways.collect()
}
