//! Shrinks a scenario under an expensive predicate, such as one that runs real servers.

use crate::kind::FaultKind;
use crate::shrink::candidate::ParsedCase;
use crate::shrink::{added, name_the_invariant, nodes, settings};
use crate::signature::Signature;
use sim_scenario::file::{ScenarioFile, ScriptStep};
use sim_scenario::step::Step;

/// Shrinks a generated test case that violates `target`, keeping each simplification for which
/// `accepts` returns true.
pub(crate) fn shrink_violation_while(
    file: &ScenarioFile,
    target: &Signature,
    accepts: &dyn Fn(&ScenarioFile) -> bool,
) -> ScenarioFile {
    let Some(mut case) = ParsedCase::new(file) else { return file.clone() };

    if target.promise().is_some() && !target.is_crash() {
        // An `expect` step can fail trivially if anything but a fault is removed.
        let required = without_faults(&case);
        let chunk_size = 1;
        drop_chunks(&mut case, chunk_size, &|candidate| {
            without_faults(candidate) == required && accepts(&candidate.file())
        });
    } else {
        if let Some(candidate) = settings::without_clients(&case).pop()
            && accepts(&candidate.file())
        {
            case = candidate;
        }

        // Without its waits and stops, a candidate is either undecided or slow.
        let required = count_waits_and_stops(&case);
        case = shrink_case(case, &|candidate| {
            count_waits_and_stops(candidate) == required && accepts(&candidate.file())
        });
    }

    name_the_invariant(&mut case, target);
    case.file()
}

fn without_faults(case: &ParsedCase) -> ScenarioFile {
    let mut file = case.file();
    file.script.value.steps.retain(|step| match &step.value {
        ScriptStep::Line(line) => FaultKind::of(line).is_none(),
        ScriptStep::Repeat(_) => true,
    });
    file
}

fn count_waits_and_stops(case: &ParsedCase) -> usize {
    let steps = case.steps.iter().filter_map(|parsed| parsed.step());
    steps.filter(|step| matches!(step, Step::Wait(_) | Step::StopWorkload(_))).count()
}

/// Removes steps, nodes and settings from `file` for as long as `accepts` returns true. The last
/// step is always kept.
///
/// Unlike [`shrink`](super::shrink), this tries each chunk of steps only once and leaves durations
/// alone. It needs far fewer candidates, but the result may not be minimal.
#[cfg_attr(not(all(feature = "servers", unix)), allow(dead_code))]
pub(crate) fn shrink_while(
    file: &ScenarioFile,
    accepts: &dyn Fn(&ScenarioFile) -> bool,
) -> ScenarioFile {
    let Some(case) = ParsedCase::new(file) else { return file.clone() };
    shrink_case(case, &|case| accepts(&case.file())).file()
}

/// Shrinks a test case greedily, in the manner of delta debugging, for as long as `accepts` holds.
fn shrink_case(mut case: ParsedCase, accepts: &dyn Fn(&ParsedCase) -> bool) -> ParsedCase {
    // Remove steps in ever smaller chunks.
    let mut chunk_size = case.steps.len().div_ceil(2);
    while chunk_size > 1 {
        drop_chunks(&mut case, chunk_size, accepts);
        chunk_size = (chunk_size / 2).min(case.steps.len() / 2);
    }
    drop_chunks(&mut case, 1, accepts);

    // Simplify the settings and the cluster.
    let before = case.file();
    for propose in [settings::simpler, added::fewer, nodes::smaller] {
        while let Some(smaller) = propose(&case).into_iter().find(accepts) {
            case = smaller;
        }
    }

    // A smaller cluster or a default setting can make more steps redundant.
    if case.file() != before {
        drop_chunks(&mut case, 1, accepts);
    }
    case
}

/// Tries to remove each chunk of `size` steps. It works backwards, because later steps depend on
/// earlier ones.
fn drop_chunks(case: &mut ParsedCase, size: usize, accepts: &dyn Fn(&ParsedCase) -> bool) {
    let mut end = case.steps.len().saturating_sub(1);
    while end > 0 {
        let start = end.saturating_sub(size);
        let candidate = case.without_steps(start..end);
        if accepts(&candidate) {
            *case = candidate;
        }
        end = start;
    }
}
