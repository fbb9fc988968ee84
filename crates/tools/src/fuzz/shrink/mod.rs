//! Shrinks a failing test case to a small one with the same [`Signature`].
//!
//! Shrinking is greedy. Each pass proposes simpler candidates and accepts the first one that still
//! triggers the violation. The passes run in this order:
//!
//! 1. Remove the workloads (`without_clients`).
//! 2. Remove steps, in chunks that start at half of the script and halve down to one step
//!    (`drop_steps`).
//! 3. Remove one replica per master or a whole shard, keeping at least three masters (`nodes`). The
//!    remaining steps are renumbered to match (`renumber`).
//! 4. Remove nodes that join later, and upgrade fewer nodes (`added`).
//! 5. Reset network and server settings to their defaults (`settings`). The node timeout is
//!    always kept, and so is the AOF if the test case overrides rules.
//!
//! The passes repeat until none makes progress. Then the durations are rounded and shortened
//! (`times`), and the passes run again.
//!
//! Most violations are races, so a valid simplification can make the violation disappear just by
//! shifting the timing. When shrinking stalls, one more round therefore retries each candidate with
//! up to `SEEDS` other seeds. If one of these seeds triggers the violation, the test case adopts
//! that seed and the loop restarts. Otherwise, shrinking is done, and [`cause`](super::cause)
//! analyses the result.
//!
//! A candidate must also stay in the class of the original failure (`FailureClass`). Otherwise, a
//! rare bug could shrink to a common weakness with the same signature, or a lost shard to one lost
//! write.
//!
//! A promise is a statement about one cluster, so its size and settings are kept. `promise` rejects
//! the candidates that break it trivially.
//!
//! Candidates run in parallel, but the first successful candidate in proposal order is always
//! chosen, so the result is deterministic.

mod added;
mod candidate;
mod nodes;
mod predicate;
mod promise;
mod renumber;
mod settings;
mod times;

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

pub(super) use predicate::shrink_violation_while;
#[cfg(all(feature = "servers", unix))]
pub(crate) use predicate::shrink_while;

use crate::fuzz::cause::{ViolationCause, ViolationOrigin};
use crate::fuzz::evidence::own_seed_and_others;
use crate::fuzz::find_first::find_first;
use crate::fuzz::harm;
use crate::fuzz::on_server::ServerEvidence;
use crate::fuzz::promise::is_promise;
use crate::fuzz::shrink::candidate::{ParsedCase, ParsedStep};
use crate::fuzz::shrink::promise::PromiseGuard;
use crate::fuzz::signature::Signature;
use crate::fuzz::triage::{FailureClass, HarmClass};
use crate::fuzz::trial;
use sim_engine::invariants::{Harm, Invariant};
use sim_scenario::file::ScenarioFile;
use sim_scenario::located::Located;
use sim_scenario::plan::Plan;
use sim_scenario::step::{Entry, Step};
use sim_store::time::{Span, Time};

/// The number of extra seeds to try before rejecting a candidate.
const SEEDS: u64 = 6;
/// The number of steps up to which a test case counts as short, including the final wait and check.
const SHORT: usize = 6;
/// How long a candidate may run past the time of the original violation. Most candidates pass, so
/// stopping them early saves a lot of time.
const DEADLINE_SLACK: Span = Span::secs(3);

/// The result of shrinking a test case.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shrunk {
    pub file: ScenarioFile,
    /// The number of candidates that were proposed.
    pub proposals: u64,
    pub cause: ViolationCause,
    /// The versions affected by the violation.
    pub versions: Vec<&'static str>,
    /// The harm of running `file` to its end.
    pub harm: Harm,
    /// The run of `file` on a real server, if it was shrunk there.
    pub on_server: Option<ServerEvidence>,
}

/// Shrinks `file` as far as possible while it still triggers `target`.
///
/// Returns `None` if `file` does not trigger `target`.
#[must_use]
pub fn shrink(file: &ScenarioFile, target: &Signature) -> Option<Shrunk> {
    let tried = Mutex::default();
    let goal = ShrinkGoal::new(target, &tried);
    let file = goal.with_some_seed(file)?;
    let plan = trial::load(&file).ok()?;
    let (guard, class) = (PromiseGuard::of(&plan, target), FailureClass::of(&plan, target));
    let until = trial::violation_time(&plan, target).flatten().map(|at| at + DEADLINE_SLACK);
    // The harm is only known at the end of a run.
    let until = until.filter(|_| class.harm == HarmClass::Minor);
    let (guard, class) = (guard.as_ref(), Some(&class));
    let search = |runs_to_the_end| {
        let tried = &Mutex::default();
        ShrinkGoal { target, until, class, guard, runs_to_the_end, tried }.search(&file)
    };
    // `sim run` replays the result to its end, and a few violations go away by then. Checking every
    // candidate for that is only worthwhile if the first result turns out to be one of them.
    let (mut plan, proposals) =
        search(false).filter(|(plan, _)| goal.violates(&plan.file())).or_else(|| search(true))?;
    let ViolationOrigin { cause, versions } = ViolationOrigin::of(&plan.file(), target);
    name_the_invariant(&mut plan, target);
    let file = plan.file();
    let harm = harm::of_scenario(&file);
    Some(Shrunk { file, proposals, cause, versions, harm, on_server: None })
}

/// Returns true if `file` triggers `target` with its own seed or one of a few others.
pub(super) fn reproduces(file: &ScenarioFile, target: &Signature) -> bool {
    ShrinkGoal::new(target, &Mutex::default()).with_some_seed(file).is_some()
}

/// The conditions that every accepted candidate must satisfy.
#[derive(Clone, Copy)]
struct ShrinkGoal<'a> {
    target: &'a Signature,
    /// When to stop running a candidate. `None` if the violation is a missed deadline rather than a
    /// specific event.
    until: Option<Time>,
    /// The class of the original failure.
    class: Option<&'a FailureClass>,
    /// The extra conditions that apply if the target is a promise.
    guard: Option<&'a PromiseGuard<'a>>,
    /// Whether the violation must also show in a run that does not stop early.
    runs_to_the_end: bool,
    /// Caches whether each candidate triggered the violation, keyed by its text. Later passes
    /// propose many of the same candidates again.
    tried: &'a Mutex<BTreeMap<String, bool>>,
}

impl<'a> ShrinkGoal<'a> {
    fn new(target: &'a Signature, tried: &'a Mutex<BTreeMap<String, bool>>) -> ShrinkGoal<'a> {
        ShrinkGoal { target, until: None, class: None, guard: None, runs_to_the_end: true, tried }
    }

    /// Runs the passes to a fixed point. Returns the result and the number of proposals.
    fn search(self, file: &ScenarioFile) -> Option<(ParsedCase, u64)> {
        let plan = ParsedCase::new(file)?;
        let mut search = ShrinkSearch { plan, goal: self, proposals: 0, with_other_seeds: false };
        // One pass can create opportunities for another, so repeat until no pass makes progress.
        // Other seeds make each rejected candidate several times more expensive, so try them last,
        // when there are fewer candidates.
        loop {
            while search.pass() {}
            // Rounding the durations may make more steps redundant.
            if search.round_times() {
                while search.pass() {}
            }
            search.with_other_seeds = true;
            if !self.is_worth_other_seeds(&search.plan) || !search.pass() {
                break;
            }
            search.with_other_seeds = false;
        }
        Some((search.plan, search.proposals))
    }

    /// Returns false for a short test case that seems to show a known weakness. Most findings are
    /// of this kind, and the round with other seeds costs as much as all earlier rounds.
    fn is_worth_other_seeds(self, plan: &ParsedCase) -> bool {
        plan.steps.len() > SHORT || self.class.is_none_or(|class| class.triggers.is_empty())
    }

    /// Tries a few seeds, and returns a copy of `file` with the first one that triggers the
    /// violation.
    fn with_some_seed(self, file: &ScenarioFile) -> Option<ScenarioFile> {
        with_few_seeds(file).find(|file| self.violates(file))
    }

    fn violates(self, file: &ScenarioFile) -> bool {
        let text = trial::text(file);
        let tried = || self.tried.lock().unwrap_or_else(PoisonError::into_inner);
        let known = tried().get(&text).copied();
        known.unwrap_or_else(|| {
            // An invalid candidate counts as passing.
            let is_accepted = trial::read(&text).is_ok_and(|plan| self.accepts(&plan));
            tried().insert(text, is_accepted);
            is_accepted
        })
    }

    fn accepts(self, plan: &Plan) -> bool {
        let ShrinkGoal { target, until, .. } = self;
        let Some(class) = self.class else { return trial::violates(plan, target, until) };
        if let Some(guard) = self.guard {
            return guard.accepts(plan) && class.admits(&FailureClass::of(plan, target));
        }
        let (result, log) = trial::judge_until(plan, until);
        result.broken.contains(target)
            && class.admits(&FailureClass::of_run(plan, target, &result.report, &log))
            && (!self.runs_to_the_end || trial::violates(plan, target, until))
    }
}

fn with_few_seeds(file: &ScenarioFile) -> impl Iterator<Item = ScenarioFile> {
    let own = file.seed.as_ref().map_or(1, |seed| seed.value);
    let seeds = own_seed_and_others(own, SEEDS);
    seeds.map(|seed| ScenarioFile { seed: Some(Located::new(seed)), ..file.clone() })
}

struct ShrinkSearch<'a> {
    plan: ParsedCase,
    goal: ShrinkGoal<'a>,
    proposals: u64,
    with_other_seeds: bool,
}

impl ShrinkSearch<'_> {
    /// Runs each pass once. The passes that save the most simulation time go first. Returns true if
    /// any candidate was accepted.
    fn pass(&mut self) -> bool {
        let may_change_cluster = self.goal.guard.is_none();
        let mut is_smaller = self.accept_first(without_other_checks(&self.plan, self.goal.target));
        is_smaller |= self.accept_first(settings::without_clients(&self.plan));
        is_smaller |= self.drop_steps();
        is_smaller |= may_change_cluster && self.accept_repeatedly(nodes::smaller);
        is_smaller |= self.accept_repeatedly(added::fewer);
        is_smaller |= may_change_cluster && self.accept_repeatedly(settings::simpler);
        is_smaller
    }

    /// Accepts the first candidate, in proposal order, that still triggers the violation.
    fn accept_first(&mut self, candidates: Vec<ParsedCase>) -> bool {
        self.proposals += candidates.len() as u64;
        let found = find_first(&candidates, |plan| {
            let file = plan.file();
            let found = match self.with_other_seeds {
                true => self.goal.with_some_seed(&file)?,
                false => self.goal.violates(&file).then_some(file)?,
            };
            let mut plan = plan.clone();
            plan.settings.seed = found.seed;
            Some(plan)
        });
        found.map(|plan| self.plan = plan).is_some()
    }

    fn accept_repeatedly(&mut self, propose: impl Fn(&ParsedCase) -> Vec<ParsedCase>) -> bool {
        let mut is_smaller = false;
        while self.accept_first(propose(&self.plan)) {
            is_smaller = true;
        }
        is_smaller
    }

    /// Removes chunks of steps. The chunk size starts at half the script and is halved until it
    /// reaches one.
    fn drop_steps(&mut self) -> bool {
        let mut is_smaller = false;
        let mut size = self.plan.steps.len().div_ceil(2);
        // The chunks before `start` have been tried at this size.
        let mut start = 0;
        while size > 0 {
            let steps = self.plan.steps.clone();
            let without = |from: usize| {
                let (before, after) = (&steps[..from], &steps[from + size..]);
                self.plan.with_steps([before, after].concat())
            };
            // If the target is an invariant, keep the last step, which checks it.
            let end = steps.len() + usize::from(self.goal.guard.is_some());
            let proposals = (start..end.saturating_sub(size)).step_by(size).map(without);
            if self.accept_first(proposals.collect()) {
                is_smaller = true;
                start =
                    steps.iter().zip(&self.plan.steps).take_while(|(old, new)| old == new).count();
            } else {
                (size, start) = (size / 2, 0);
            }
        }
        is_smaller
    }

    fn round_times(&mut self) -> bool {
        let mut is_smaller = false;
        for at in 0..self.plan.steps.len() {
            is_smaller |= self.accept_repeatedly(|plan| with_simpler_times(plan, at));
        }
        is_smaller
    }
}

/// Returns a candidate without the `expect` steps that do not check `target`, if there are any.
fn without_other_checks(plan: &ParsedCase, target: &Signature) -> Vec<ParsedCase> {
    let is_other = |step: &ParsedStep| match (step.step(), target.promise()) {
        (Some(Step::ExpectInvariants(_)), promise) => promise.is_some(),
        (Some(other), promise) => is_promise(other) && promise != Some(step.text()),
        (None, _) => false,
    };
    let steps: Vec<_> = plan.steps.iter().filter(|step| !is_other(step)).cloned().collect();
    let is_smaller = (1..plan.steps.len()).contains(&steps.len());
    is_smaller.then(|| plan.with_steps(steps)).into_iter().collect()
}

/// Returns candidates with simpler durations in the step at index `at`.
fn with_simpler_times(plan: &ParsedCase, at: usize) -> Vec<ParsedCase> {
    let Some(entry) = &plan.steps[at].entry else { return Vec::new() };
    times::simpler(entry).into_iter().filter_map(|entry| plan.with_entry(at, entry)).collect()
}

/// Sets the title to the signature, and narrows `expect invariants hold` to the violated invariant.
fn name_the_invariant(plan: &mut ParsedCase, target: &Signature) {
    plan.settings.title = Some(Located::new(target.to_string()));
    for step in &mut plan.steps {
        let mut entry = step.entry.clone();
        if let Some(Entry::Step { step: Step::ExpectInvariants(which), .. }) = &mut entry
            && *which == Invariant::ALL
        {
            *which = vec![target.invariant];
            if let Some(named) = entry.and_then(|entry| ParsedStep::of(entry, &plan.roster)) {
                *step = named;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses a step for a cluster of three masters and three replicas.
    pub(super) fn read(line: &str) -> (ParsedCase, ParsedStep) {
        read_on("masters = 3\nreplicas-per-master = 1\nformed = true", line)
    }

    pub(super) fn read_on(cluster: &str, line: &str) -> (ParsedCase, ParsedStep) {
        let text = format!("[cluster]\n{cluster}\n[script]\nsteps = ['{line}']");
        let file = sim_scenario::parse("plan.toml", text.as_bytes(), &[]).unwrap();
        let plan = ParsedCase::new(&file).unwrap();
        let step = plan.steps[0].clone();
        assert!(step.entry.is_some(), "{line}");
        (plan, step)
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
        let simpler = with_simpler_times(&plan, 0);
        assert_eq!(simpler[0].steps[0].text(), "after 3s kill cache-1:6379 for 6379ms");
    }
}
