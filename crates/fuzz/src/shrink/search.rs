//! Runs the shrinking passes.
//!
//! Most violations are races, so a valid simplification can make the violation disappear just by
//! shifting the timing. When shrinking stalls, candidates are therefore retried with other seeds.

use std::collections::BTreeSet;

use crate::shrink::candidate::ParsedCase;
use crate::shrink::goal::{
    PredicateGoal, RunLength, ScheduleGoal, ShrinkCondition, ShrinkGoal, ShrinkScope,
};
use crate::shrink::{added_nodes, ending, idle, nodes, settings, targets, times};
use crate::trial;
use crate::trial::find_first::find_first;
use sim_core::Span;
use sim_runner::cancellation;

/// A test case with more steps than this, apart from waits and the ending, probably has some that
/// only shift the timing.
const SHORT_CASE_STEPS: usize = 3;
/// The numbers of other seeds for such a test case, and for a thorough search that has stalled.
const RETRY_SEEDS: usize = 2;
const THOROUGH_SEEDS: usize = 6;

pub(super) struct ShrinkSearch<G: ShrinkCondition> {
    pub(super) case: ParsedCase,
    failure: G::Failure,
    pub(super) goal: G,
    pub(super) candidates_tried: u64,
    /// The number of seeds that a candidate gets besides its own.
    extra_seeds: usize,
    /// The texts of the candidates so far. Later passes propose many of them again.
    seen_candidates: BTreeSet<String>,
    /// The number of candidates that may still be checked.
    budget: usize,
}

impl ShrinkSearch<ShrinkGoal<'_>> {
    /// Removes the clients, steps and idle time that the violation does not need.
    pub(super) fn remove_unneeded_parts(&mut self) {
        self.shorten_setup();
        self.shorten_recovery();
        self.truncate();
        self.accept_first(settings::without_clients(&self.case));
        self.drop_steps(ending::start(&self.case).div_ceil(2));
        self.accept_first(settings::without_background_cli(&self.case));
        self.remove_idle_time();

        if self.action_count() > SHORT_CASE_STEPS {
            self.extra_seeds = RETRY_SEEDS;
            self.drop_steps(1);
            self.extra_seeds = 0;
            self.remove_idle_time();
        }
        // The gaps around a removed step have merged.
        self.shorten_setup();
        self.shorten_wait_for_faults();
    }

    /// Shortens the long gaps in the setup. Every later candidate and experiment repeats the setup, so
    /// this is worth a few seeds.
    fn shorten_setup(&mut self) {
        self.extra_seeds = RETRY_SEEDS;
        self.accept_shortest(idle::short_gap(self.goal.node_timeout), idle::with_short_setup);
        self.extra_seeds = 0;
    }

    /// Shortens the wait for faults that have been removed. Only a promise needs this, because its
    /// runs have no deadline.
    fn shorten_wait_for_faults(&mut self) {
        if self.goal.target.promise().is_some() {
            let gap_max = idle::short_gap(self.goal.node_timeout);
            self.accept_shortest(gap_max, idle::with_short_wait_for_faults);
        }
    }

    /// Accepts the shortest variant that still fails, doubling `gap_max` after each one that does not.
    fn accept_shortest(&mut self, mut gap_max: Span, shorten: fn(&ParsedCase, Span) -> ParsedCase) {
        loop {
            let shorter = shorten(&self.case, gap_max);
            if shorter.steps == self.case.steps || self.accept_first(vec![shorter]) {
                return;
            }
            gap_max = gap_max.times(2);
        }
    }

    /// Tries the simplifications that change many things with one candidate.
    pub(super) fn simplify_in_bulk(&mut self) {
        if self.may_change_cluster() {
            self.accept_first(settings::simpler_settings(&self.case).into_iter().take(1).collect());
        }
        self.accept_repeatedly(added_nodes::candidates);
        self.accept_first(times::rounded_candidates(&self.case, ending::start(&self.case)));
    }

    /// Repeats all passes until none makes progress, because each creates opportunities for others.
    pub(super) fn simplify_thoroughly(&mut self) {
        loop {
            while self.simplify_structure() {}
            self.remove_idle_time();
            self.shorten_durations();
            if self.action_count() <= 1 && !self.may_change_cluster() {
                break;
            }

            self.extra_seeds = THOROUGH_SEEDS;
            let is_smaller = self.simplify_structure();
            self.extra_seeds = 0;
            if !is_smaller {
                break;
            }
        }
    }

    /// Removes single steps from `case` until none can be removed. Returns `None` if all are needed.
    pub(super) fn without_redundant_steps(&mut self, case: &ParsedCase) -> Option<ParsedCase> {
        // Without a step, the violation may merely occur later.
        self.goal.run_length = self.goal.run_length.max(RunLength::UntilQuiescent);
        self.seen_candidates.clear();
        self.case = case.clone();

        while self.drop_steps(1) {}
        (self.case.steps.len() < case.steps.len()).then(|| self.case.clone())
    }

    fn may_change_cluster(&self) -> bool {
        self.goal.target.promise().is_none()
    }

    fn simplify_structure(&mut self) -> bool {
        let mut is_smaller = self.accept_first(settings::without_clients(&self.case));
        is_smaller |= self.drop_steps(1);
        is_smaller |= self.remove_fault_nodes();
        is_smaller |= self.accept_repeatedly(added_nodes::candidates);
        if self.may_change_cluster() {
            is_smaller |= self.accept_repeatedly(nodes::smaller_clusters);
            is_smaller |= self.accept_repeatedly(settings::simpler_settings);
        }
        is_smaller
    }

    /// Shortens the wait before a promise as far as its guard allows.
    fn shorten_recovery(&mut self) {
        if self.goal.target.promise().is_some()
            && let Some(index) = ending::final_wait(&self.case)
        {
            self.accept_first(times::shorter_waits_at(&self.case, index));
        }
    }

    /// Returns the number of steps apart from waits and the ending.
    fn action_count(&self) -> usize {
        let body = &self.case.steps[..ending::start(&self.case)];
        body.iter().filter(|step| step.fixed_wait().is_none()).count()
    }

    fn truncate(&mut self) {
        if let Some(offset) = self.failure.offset {
            self.accept_first(idle::truncation_candidates(&self.case, offset));
        }
    }
}

impl ShrinkSearch<ScheduleGoal<'_>> {
    /// Runs each pass once, starting with those that make later candidates cheaper.
    pub(super) fn simplify_faults(&mut self) {
        self.shorten_gaps();
        self.accept_first(idle::single_fault_candidates(&self.case));
        self.drop_steps(1);
        self.halve_fault_nodes();
        self.shorten_gaps();
        self.remove_idle_time();
        self.accept_first(times::rounded_candidates(&self.case, ending::start(&self.case)));
        self.remove_fault_nodes();
        for index in self.case.fixed_steps..ending::start(&self.case) {
            for divisor in [2, 4, 10] {
                self.accept_repeatedly(|case| times::shorter_fault_at(case, index, divisor));
            }
        }
        // A fault that has become very short may only have shifted the timing.
        self.drop_steps(1);
    }

    /// Shortens the long gaps, and doubles their limit until the harm remains.
    fn shorten_gaps(&mut self) {
        loop {
            let mut shorter = idle::with_short_gaps(&self.case, self.goal.gap_max);
            self.goal.adjust(&mut shorter);
            if shorter.steps == self.case.steps || self.accept_first(vec![shorter]) {
                return;
            }
            self.goal.gap_max = self.goal.gap_max.times(2);
        }
    }
}

impl ShrinkSearch<PredicateGoal<'_>> {
    /// Runs each pass once, starting with those that make later candidates cheaper, and checks at
    /// most `budget` candidates. The result may not be minimal.
    pub(super) fn simplify_within_budget(&mut self, budget: usize) {
        self.budget = budget;
        if self.goal.scope == ShrinkScope::Faults {
            self.drop_steps(1);
            return;
        }

        self.accept_first(settings::without_clients(&self.case));
        self.drop_steps(ending::start(&self.case).div_ceil(2));
        if self.goal.scope == ShrinkScope::Schedule {
            self.remove_idle_time();
        }

        for propose in
            [settings::simpler_settings, added_nodes::candidates, nodes::smaller_clusters]
        {
            self.accept_repeatedly(propose);
        }
        // Each removal can make more steps redundant.
        while self.drop_steps(1) {}
    }
}

impl<G: ShrinkCondition> ShrinkSearch<G> {
    pub(super) fn new(case: ParsedCase, failure: G::Failure, goal: G) -> Self {
        let seen_candidates = BTreeSet::from([trial::text(&case.file())]);
        ShrinkSearch {
            case,
            failure,
            goal,
            candidates_tried: 0,
            extra_seeds: 0,
            seen_candidates,
            budget: usize::MAX,
        }
    }

    /// Removes the needless nodes from each fault, and writes its paths in their shortest form.
    /// Returns true if a node was removed.
    pub(super) fn remove_fault_nodes(&mut self) -> bool {
        let mut is_smaller = self.halve_fault_nodes();
        for index in self.case.fixed_steps..ending::start(&self.case) {
            while self.remove_nodes_at(index) {
                is_smaller = true;
            }
        }
        self.accept_first(vec![targets::with_short_paths(&self.case)]);
        is_smaller
    }

    fn halve_fault_nodes(&mut self) -> bool {
        let mut is_smaller = false;
        for index in self.case.fixed_steps..ending::start(&self.case) {
            is_smaller |= self.accept_repeatedly(|case| targets::halved_candidates(case, index));
        }
        is_smaller
    }

    fn remove_nodes_at(&mut self, index: usize) -> bool {
        let mut is_smaller = false;
        for removed in targets::removable_groups(&self.case, index) {
            let candidate = targets::without_nodes(&self.case, index, &removed);
            is_smaller |= self.accept_first(Vec::from_iter(candidate));
        }
        is_smaller
    }

    fn remove_idle_time(&mut self) {
        for index in self.case.fixed_steps..ending::start(&self.case) {
            self.accept_first(idle::earlier_start_candidates(&self.case, index));
        }
    }

    fn shorten_durations(&mut self) {
        for index in self.case.fixed_steps..ending::start(&self.case) {
            self.accept_repeatedly(|case| times::simpler_durations_at(case, index));
        }
    }

    /// Removes chunks of `size` steps, and halves the size until it reaches one. Returns true if
    /// any step was removed.
    fn drop_steps(&mut self, mut size: usize) -> bool {
        let original_count = self.case.steps.len();
        // The chunks before this index have been tried at the current size.
        let mut first_untried = self.case.fixed_steps;
        while size > 0 {
            // No chunk may reach into the ending.
            let ending_start = ending::start(&self.case);
            let candidates = (first_untried..ending_start)
                .step_by(size)
                .filter(|start| start + size <= ending_start)
                .map(|start| self.case.without_steps(start..start + size))
                .collect();

            let old_steps = self.case.steps.clone();
            let is_smaller = self.accept_first(candidates);
            if is_smaller {
                // Resume where the chunk was removed.
                let pairs = old_steps.iter().zip(&self.case.steps);
                first_untried = pairs.take_while(|(old, new)| old == new).count();
            } else {
                size /= 2;
                first_untried = self.case.fixed_steps;
            }
        }
        self.case.steps.len() < original_count
    }

    fn accept_repeatedly(&mut self, propose: impl Fn(&ParsedCase) -> Vec<ParsedCase>) -> bool {
        let mut is_smaller = false;
        while self.accept_first(propose(&self.case)) {
            is_smaller = true;
        }
        is_smaller
    }

    /// Replaces the current test case with the first candidate that still fails as the goal
    /// requires. Returns false if there is none.
    fn accept_first(&mut self, mut candidates: Vec<ParsedCase>) -> bool {
        if cancellation::is_cancelled() {
            return false;
        }

        self.candidates_tried += candidates.len() as u64;
        if self.extra_seeds > 0 {
            candidates = candidates
                .iter()
                .flat_map(|case| case.seed_variants().take(1 + self.extra_seeds))
                .collect();
        }
        candidates.retain(|candidate| self.goal.allows(candidate, &self.case));
        for candidate in &mut candidates {
            self.goal.adjust(candidate);
        }
        let texts: Vec<(usize, String)> = candidates
            .iter()
            .map(|case| trial::text(&case.file()))
            .enumerate()
            .filter(|(_, text)| !self.seen_candidates.contains(text))
            .take(self.budget)
            .collect();

        let found = find_first(&texts, |(index, text)| {
            // Skip a candidate that is not a valid scenario.
            let plan = trial::read(text).ok()?;
            Some((*index, self.goal.check(&candidates[*index], &plan, &self.failure)?))
        });

        // Other threads may have run later candidates, but the result must not depend on that.
        let last_examined = found.as_ref().map_or(usize::MAX, |(index, _)| *index);
        for (_, text) in texts.into_iter().take_while(|(index, _)| *index <= last_examined) {
            self.seen_candidates.insert(text);
            self.budget -= 1;
        }

        let Some((index, failure)) = found else { return false };
        self.case = candidates.swap_remove(index);
        self.failure = failure;
        true
    }
}
