//! Shrinks a failing test case until it loses its violation if any step is removed.
//!
//! Shrinking is greedy: each pass (`search`) proposes simpler candidates, and accepts the first one
//! that meets the `goal`. The goal is the [`Signature`] alone. Only the result is named.
//!
//! Throughout, the script has an `ending` that lets the cluster settle. It is trimmed last, and
//! only if the harm stays the same.
//!
//! A promise is a statement about one cluster, so its size and settings are kept. `promise` rejects
//! the candidates that break it trivially.
//!
//! Candidates run in parallel, but the first successful candidate in proposal order is always
//! chosen, so the result is deterministic.

mod added_nodes;
mod candidate;
mod ending;
mod goal;
mod idle;
mod nodes;
mod promise;
mod renumber;
mod search;
mod settings;
mod targets;
mod times;

pub(crate) use goal::ShrinkScope;

use crate::causes::injected::{InjectedBugs, Insight};
use crate::causes::{self, ViolationCause, ViolationOrigin};
use crate::shrink::candidate::{ParsedCase, ParsedStep};
use crate::shrink::goal::{PredicateGoal, RunLength, ScheduleGoal, ShrinkGoal};
use crate::shrink::search::ShrinkSearch;
use crate::trial;
use crate::trial::server_evidence::ServerEvidence;
use crate::trial::signature::Signature;
use sim_core::Span;
use sim_engine::{Harm, Invariant};
use sim_scenario::plan::Plan;
use sim_scenario::step::{Entry, Step};
use sim_scenario::{Located, ScenarioFile};

/// The result of shrinking a test case.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShrunkCase {
    pub file: ScenarioFile,
    /// The number of candidates that were proposed.
    pub candidates_tried: u64,
    pub cause: ViolationCause,
    /// The versions affected by the violation.
    pub versions: Vec<&'static str>,
    /// The harm in the replay of `file`.
    pub harm: Harm,
    /// The run of `file` on a real server, if it was shrunk there.
    pub server_evidence: Option<ServerEvidence>,
}

impl ShrunkCase {
    /// Tests the cause with fresh seeds, and adds the affected versions.
    pub(crate) fn with_analysis(self, target: &Signature) -> ShrunkCase {
        let ViolationOrigin { cause, versions } = ViolationOrigin::of(&self.file, target);
        ShrunkCase { cause, versions, ..self }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effort {
    /// Removes steps, clients, idle time and the needless nodes of faults, and rounds the durations.
    Campaign,
    /// Also minimises the cluster, the settings and each duration.
    Thorough,
}

/// Shrinks `file` as far as possible while it still triggers `target`.
///
/// Returns `None` if `file` does not trigger `target`.
#[must_use]
pub fn shrink(file: &ScenarioFile, target: &Signature) -> Option<ShrunkCase> {
    Some(shrink_and_classify(file, target, Effort::Thorough)?.with_analysis(target))
}

/// Like [`shrink`], but runs only the experiments that decide whether the result is new.
#[must_use]
pub fn shrink_and_classify(
    file: &ScenarioFile,
    target: &Signature,
    effort: Effort,
) -> Option<ShrunkCase> {
    shrink_and_classify_with(file, target, effort, Insight::KnowsBugs)
}

/// Like [`shrink_and_classify`], but only considers the planted bugs that `insight` reveals.
pub(crate) fn shrink_and_classify_with(
    file: &ScenarioFile,
    target: &Signature,
    effort: Effort,
    insight: Insight,
) -> Option<ShrunkCase> {
    // A violation that needs a planted bug would often shrink to a more common one that does not.
    let mut file = file.clone();
    if let Some(bugs) = insight.bugs_in(&trial::load(&file).ok()?)
        && let Some(shrunk) = minimise(&file, target, effort, insight, Some(&bugs))
    {
        if shrunk.cause.is_injected() {
            return Some(shrunk);
        }
        file = shrunk.file;
    }
    minimise(&file, target, effort, insight, None)
}

/// Shrinks `file` while it violates `target`, and does not without the `required` bugs.
fn minimise(
    file: &ScenarioFile,
    target: &Signature,
    effort: Effort,
    insight: Insight,
    required: Option<&InjectedBugs>,
) -> Option<ShrunkCase> {
    let original = ParsedCase::new(file)?;

    // Check only the target. An invariant also needs an ending that lets the cluster settle.
    let focused = original.without_other_checks(target);
    let prepared = if target.promise().is_some() {
        Some(focused)
    } else {
        ending::with_settling_time(&focused)
    };

    // A user's scenario may end during a violation that later goes away. It then keeps its ending.
    for case in prepared.into_iter().chain([original]) {
        // Stopping candidates early is much cheaper, but a few violations go away later.
        for length in [RunLength::UntilDeadline, RunLength::Full] {
            let search = case.seed_variants().find_map(|case| {
                let plan = case.plan()?;
                let (goal, failure) = ShrinkGoal::new(&plan, target, length, required)?;
                goal.needs_bugs(&plan).then(|| ShrinkSearch::new(case, failure, goal))
            });
            let search = match search {
                Some(search) => search,
                None if required.is_some() => return None,
                None => break,
            };
            if let Some(shrunk) = run_passes(search, target, effort, insight) {
                return Some(shrunk);
            }
        }
    }
    None
}

/// Returns `None` if `sim run` would not show the violation in the result.
fn run_passes(
    mut search: ShrinkSearch<ShrinkGoal<'_>>,
    target: &Signature,
    effort: Effort,
    insight: Insight,
) -> Option<ShrunkCase> {
    search.remove_unneeded_parts();
    search.simplify_in_bulk();
    search.remove_fault_nodes();
    if effort == Effort::Thorough {
        search.simplify_thoroughly();
    }

    // Trimming the ending can make a step needless, and removing that step changes the ending.
    let (mut case, mut harm) = ending::trim_final_wait(search.case.clone(), target)?;
    while let Some(shorter) = search.without_redundant_steps(&case)
        && let Some(finished) = ending::trim_final_wait(shorter, target)
    {
        (case, harm) = finished;
    }
    narrow_to_invariant(&mut case, target);

    let cause = causes::classify_with(&case.plan()?, target, insight);
    let candidates_tried = search.candidates_tried;
    Some(ShrunkCase {
        file: case.file(),
        candidates_tried,
        cause,
        versions: Vec::new(),
        harm,
        server_evidence: None,
    })
}

/// Shrinks `file` while an expensive predicate holds, and decides at most `budget` candidates.
/// Returns the result and the number of proposals.
pub(crate) fn shrink_while(
    file: &ScenarioFile,
    scope: ShrinkScope,
    budget: usize,
    accepts: &(dyn Fn(&ScenarioFile) -> bool + Sync),
) -> (ScenarioFile, u64) {
    let Some(case) = ParsedCase::new(file) else { return (file.clone(), 0) };
    let mut search = ShrinkSearch::new(case, (), PredicateGoal { scope, accepts });
    search.simplify_within_budget(budget);
    (search.case.file(), search.candidates_tried)
}

/// Removes and simplifies the generated faults of `file` while a predicate holds. The cluster, its
/// clients, the setup and the ending stay.
pub(crate) fn shrink_faults(
    file: &ScenarioFile,
    node_timeout: Span,
    accepts: &(dyn Fn(&Plan) -> bool + Sync),
) -> ScenarioFile {
    let Some(mut case) = ParsedCase::new(file) else { return file.clone() };

    // A generated script has the setup, the delayed faults, one wait and the ending, in that order.
    let is_delayed = |step: &ParsedStep| step.delay().is_some();
    let Some(first_fault) = case.steps.iter().position(is_delayed) else { return file.clone() };
    let later_steps = case.steps.iter().rev().take_while(|step| !is_delayed(step)).count();
    case.fixed_steps = first_fault;
    case.ending_len = later_steps.checked_sub(1);

    let gap_max = idle::short_gap(node_timeout);
    let mut search = ShrinkSearch::new(case, (), ScheduleGoal { gap_max, accepts });
    search.simplify_faults();
    search.case.file()
}

/// Returns a copy of `file` that is named after `target`, and expects only its invariant to hold.
pub(crate) fn focused_on(file: &ScenarioFile, target: &Signature) -> ScenarioFile {
    let Some(mut case) = ParsedCase::new(file) else { return file.clone() };
    if target.promise().is_some() {
        case.settings.title = Some(Located::new(target.to_string()));
    } else {
        narrow_to_invariant(&mut case, target);
    }
    case.file()
}

/// Returns true if `file` triggers `target` with its own seed or one of a few others.
pub(crate) fn reproduces(file: &ScenarioFile, target: &Signature) -> bool {
    let Some(case) = ParsedCase::new(file) else { return false };
    case.seed_variants().filter_map(|case| case.plan()).any(|plan| trial::violates(&plan, target))
}

/// Sets the title to the signature, and narrows `expect invariants hold` to the violated invariant.
fn narrow_to_invariant(case: &mut ParsedCase, target: &Signature) {
    *case = case.map_entries(case.steps.len(), |entry| {
        if let Entry::Step { step: Step::ExpectInvariants(invariants), .. } = entry
            && *invariants == Invariant::ALL
        {
            *invariants = vec![target.invariant];
        }
    });
    case.settings.title = Some(Located::new(target.to_string()));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses a step for a cluster of three masters and three replicas.
    pub(crate) fn read(line: &str) -> (ParsedCase, ParsedStep) {
        read_on("masters = 3\nreplicas-per-master = 1\nformed = true", line)
    }

    pub(crate) fn script(steps: &[&str]) -> ParsedCase {
        let text = format!(
            "cluster = {{ masters = 3, formed = true }}\nconfig.cluster-node-timeout = 2000\n\
             workload = [{{ name = 'w', started = true }}]\nscript.steps = {steps:?}"
        );
        ParsedCase::new(&trial::parse(&text).unwrap()).unwrap()
    }

    pub(crate) fn lines(case: &ParsedCase) -> Vec<&str> {
        case.steps.iter().map(ParsedStep::text).collect()
    }

    pub(crate) fn read_on(cluster: &str, line: &str) -> (ParsedCase, ParsedStep) {
        let text = format!("[cluster]\n{cluster}\n[script]\nsteps = ['{line}']");
        let file = sim_scenario::parse("plan.toml", text.as_bytes(), &[]).unwrap();
        let plan = ParsedCase::new(&file).unwrap();
        let step = plan.steps[0].clone();
        assert!(step.entry.is_some(), "{line}");
        (plan, step)
    }

    #[test]
    fn a_predicate_is_preserved_within_its_scope_and_budget() {
        let steps = [
            "after 1s kill 7000 for 1s",
            "after 2s kill 7001 for 1s",
            "after 3s pause 7002 for 1s",
            "wait 4s",
            "wait 9s",
        ];
        let file = script(&steps).file();
        let has_pause = |file: &ScenarioFile| trial::text(file).contains("pause");

        for (budget, removed) in [(0, 0), (1, 1), (60, 2)] {
            let (shrunk, _) = shrink_while(&file, ShrinkScope::Faults, budget, &has_pause);
            assert_eq!(lines(&ParsedCase::new(&shrunk).unwrap()), steps[removed..]);
            assert_eq!(shrunk.workload, file.workload);
        }
    }

    #[test]
    fn a_schedule_keeps_its_setup_its_ending_and_the_length_that_it_needs() {
        let setup = ["wait 25500ms"];
        let ending = ["stop workload w", "wait 90s", "cluster info", "expect output contains ok"];
        let schedule = ["after 9s kill 7000 for 1s", "after 30s pause 7002 for 200s", "wait 230s"];
        let file = script(&[&setup[..], &schedule, &ending].concat()).file();

        for (least, pause, wait) in [(5, "5s", "11s"), (30, "30s", "41s")] {
            let has_long_fault = |plan: &Plan| {
                plan.steps.iter().any(|planned| planned.duration >= Some(Span::secs(least)))
            };
            let shrunk = shrink_faults(&file, Span::secs(2), &has_long_fault);
            let schedule = [&format!("after 1s pause 7002 for {pause}"), &format!("wait {wait}")];
            assert_eq!(
                lines(&ParsedCase::new(&shrunk).unwrap()),
                [&setup[..], &schedule.map(String::as_str), &ending].concat()
            );
        }
    }

    #[test]
    fn hostnames_survive_rounding() {
        let node = |number: u32, slots: &str| {
            let id = number.to_string().repeat(40);
            format!("{id} cache-{number}:6379@16379 master - 0 0 {number} connected {slots}")
        };
        let listing = [node(1, "0-8000"), node(2, "8001-16383")].join("\n");
        let cluster = format!("nodes = '''\n{listing}'''");
        let (plan, _) = read_on(&cluster, "after 3568ms kill cache-1:6379 for 6379ms");
        let simpler = times::simpler_durations_at(&plan, 0);
        assert_eq!(simpler[0].steps[0].text(), "after 3s kill cache-1:6379 for 6379ms");
    }
}
