//! Formats the verdict of an exhaustive search, together with its bounds.

use crate::campaign::stats::CampaignStats;
use crate::exhaustive::{Equivalence, KEY_SKEW_PERCENT, ScheduleSpace};
use crate::report::survival::SearchScope;
use sim_scenario::durations::human_readable;
use sim_scenario::units::plural;

/// Returns the lines that state what the search has established, and within which bounds.
#[must_use]
pub fn verdict(space: &ScheduleSpace, stats: &CampaignStats) -> Vec<String> {
    let all =
        format!("all {} within these bounds:", plural(space.schedule_count() as usize, "schedule"));
    let completed = stats.case_count - stats.incomplete_cases.len() as u64;

    if stats.fault_free_runs.as_ref().is_some_and(|written| written.failure.is_some()) {
        return vec!["No fault was tried, because the script fails without one.".to_owned()];
    }
    if let Some(survival) = &space.survival
        && completed == space.case_count()
    {
        return SearchScope::of(space, survival, stats).sentences();
    }
    let headline = if completed != space.case_count() {
        format!(
            "Incomplete search: {} of {} test cases within these bounds:",
            completed,
            space.case_count()
        )
    } else if stats.violations.is_empty() {
        format!("Violations: none among {all}")
    } else {
        format!("Searched {all}")
    };

    let mut lines = vec![headline];
    lines.extend(bounds(space).iter().map(|line| format!("  {line}")));
    lines
}

/// Describes the limits of an exhaustive search: the number, durations and shapes of its
/// partitions, and the nodes that it treats as interchangeable.
pub(super) fn bounds(space: &ScheduleSpace) -> Vec<String> {
    if let Some(survival) = &space.survival {
        return SearchScope::from_cases(space, survival).sentences();
    }
    let bounds = space.bounds();
    let mut lines = Vec::new();

    // There is a grid for each schedule length. Consecutive lengths with equal grids share a line.
    let mut longest = 0;
    for grids in bounds.grids.chunk_by(|one, other| one == other) {
        let shortest = longest + 1;
        longest += grids.len();
        let range_prefix =
            if shortest < longest { format!("{shortest} to ") } else { String::new() };
        let gaps = match longest {
            1 => String::new(),
            _ => format!(" (gap {})", join_with_or(&bounds.gaps)),
        };
        lines.push(format!(
            "{range_prefix}{} lasting {}{gaps}, {} each",
            plural(longest, "partition"),
            join_with_or(&grids[0].durations),
            plural(grids[0].runs_per_schedule as usize, "seed")
        ));
    }

    lines.push(format!(
        "{}, between {} {}; T = {}",
        join_with_or(&bounds.shapes),
        space.units(),
        bounds.unit,
        human_readable(space.base().timeout())
    ));
    lines.extend(symmetry_note(space.equivalence()));
    lines
}

/// Names the nodes whose schedules were run only once.
fn symmetry_note(equivalence: Equivalence) -> Option<String> {
    let nodes = match equivalence {
        Equivalence::None => return None,
        Equivalence::Replicas => "a master's replicas".to_owned(),
        Equivalence::SimilarShards => {
            format!("replicas, shards (key counts within {KEY_SKEW_PERCENT}%)")
        }
    };
    Some(format!("assumed equivalent if set up alike: {nodes}"))
}

/// Formats a list as `a, b or c`.
pub(super) fn join_with_or(all: impl IntoIterator<Item = impl ToString>) -> String {
    let mut all: Vec<String> = all.into_iter().map(|item| item.to_string()).collect();
    let last = all.pop().unwrap_or_default();
    if all.is_empty() { last } else { format!("{} or {last}", all.join(", ")) }
}
