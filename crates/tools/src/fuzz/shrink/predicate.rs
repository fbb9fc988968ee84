//! Shrinks a scenario under an expensive predicate, such as one that runs real servers.

use crate::fuzz::shrink::candidate::ParsedCase;
use crate::fuzz::shrink::{added, nodes, settings};
use sim_scenario::file::ScenarioFile;

/// Removes steps, nodes and settings from `file` for as long as `accepts` returns true. The last
/// step is always kept.
///
/// Unlike [`shrink`](super::shrink), this tries each chunk of steps only once and leaves durations
/// alone. It needs far fewer candidates, but the result may not be minimal.
pub(crate) fn shrink_while(
    file: &ScenarioFile,
    accepts: &dyn Fn(&ScenarioFile) -> bool,
) -> ScenarioFile {
    let Some(mut case) = ParsedCase::new(file) else { return file.clone() };
    let accepts = |case: &ParsedCase| accepts(&case.file());
    let mut size = case.steps.len().div_ceil(2);
    while size > 1 {
        drop_chunks(&mut case, size, &accepts);
        size = (size / 2).min(case.steps.len() / 2);
    }
    drop_chunks(&mut case, 1, &accepts);
    let before = case.file();
    for propose in [settings::simpler, added::fewer, nodes::smaller] {
        while let Some(smaller) = propose(&case).into_iter().find(accepts) {
            case = smaller;
        }
    }
    // A smaller cluster or a default setting can make more steps redundant.
    if case.file() != before {
        drop_chunks(&mut case, 1, &accepts);
    }
    case.file()
}

/// Tries to remove each chunk of `size` steps. It works backwards, because later steps depend on
/// earlier ones.
fn drop_chunks(case: &mut ParsedCase, size: usize, accepts: &dyn Fn(&ParsedCase) -> bool) {
    let mut end = case.steps.len().saturating_sub(1);
    while end > 0 {
        let start = end.saturating_sub(size);
        let candidate = case.with_steps([&case.steps[..start], &case.steps[end..]].concat());
        if accepts(&candidate) {
            *case = candidate;
        }
        end = start;
    }
}
