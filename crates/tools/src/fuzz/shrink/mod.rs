//! Cutting a plan down to what breaks the same invariant in the same way.
//!
//! Each pass proposes smaller plans, and the first that still breaks it is taken, until none is left that
//! does. Most findings are races, which some seeds lose and others win: so each proposal is run with a few
//! seeds, and keeps the one with which it breaks.

mod added;
mod ground;
mod nodes;
mod plan;
mod renamed;
mod times;

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use crate::fuzz::cause::{BreachCause, BreachOrigin};
use crate::fuzz::change::alterations;
use crate::fuzz::evidence::own_seed_and_others;
use crate::fuzz::first::find_first;
use crate::fuzz::shrink::plan::{ReadPlan, ReadStep};
use crate::fuzz::signature::Signature;
use crate::fuzz::trial;
use sim_engine::invariants::Invariant;
use sim_scenario::file::ScenarioFile;
use sim_scenario::located::Located;
use sim_scenario::step::{Entry, Step};
use sim_store::time::{Span, Time};

/// With how many seeds a proposal is run before it is given up, besides the one that it has.
const SEEDS: u64 = 6;
/// What something that happens breaks is broken at most so much later in a smaller plan. If it is not, most plans would go on
/// for long.
const SHORTLY: Span = Span::secs(3);

/// A plan that was cut down.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shrunk {
    /// What is left.
    pub file: ScenarioFile,
    /// How many proposals were made.
    pub proposals: u64,
    /// Why it breaks the invariant.
    pub cause: BreachCause,
    /// The versions that break it so, too.
    pub versions: Vec<&'static str>,
}

/// Cuts a plan down as far as it goes. None, if it does not break the invariant in this way, or would also
/// without the defects that it has. If it needs the rules that its nodes were told to change, so does what is left.
#[must_use]
pub fn shrink(file: &ScenarioFile, target: &Signature) -> Option<Shrunk> {
    let goal =
        ShrinkGoal { target, until: None, needs_changed_rules: false, tried: &Mutex::default() };
    let file = goal.with_some_seed(file)?;
    let needs_changed_rules =
        has_changed_rules(&file) && goal.holds_without(&file, trial::without_changed_rules);
    let breach = trial::load(&file).ok().and_then(|plan| trial::find_breach(&plan, target)?);
    let until = breach.map(|breach| breach + SHORTLY);
    ShrinkGoal { until, needs_changed_rules, tried: &Mutex::default(), ..goal }.reach(file)
}

fn has_changed_rules(file: &ScenarioFile) -> bool {
    trial::load(file).is_ok_and(|plan| !alterations(&plan).is_empty())
}

/// What has to stay while a plan becomes smaller.
#[derive(Clone, Copy)]
struct ShrinkGoal<'a> {
    /// What it breaks.
    target: &'a Signature,
    /// Smaller plans are not run any longer. None, if it is broken because something does not happen.
    until: Option<Time>,
    /// Whether the invariant has to hold if the nodes follow just the rules of their version.
    needs_changed_rules: bool,
    /// Whether the plans that were run have broken it, by their text. Each pass proposes many plans once more.
    tried: &'a Mutex<BTreeMap<String, bool>>,
}

impl ShrinkGoal<'_> {
    /// Cuts a plan down.
    fn reach(self, file: ScenarioFile) -> Option<Shrunk> {
        let plan = ReadPlan::new(&file)?;
        let mut search = ShrinkSearch { plan, goal: self, proposals: 0, with_other_seeds: false };
        // What one pass leaves may let another one go on. Other seeds are tried when the own one does not help any more:
        // most proposals break nothing with any seed, and the less is left of the plan, the fewer proposals there are.
        loop {
            while search.pass() {}
            // With rounder times something else may turn out not to be needed.
            if search.round_times() {
                while search.pass() {}
            }
            search.with_other_seeds = true;
            if !search.pass() {
                break;
            }
            search.with_other_seeds = false;
        }
        let ShrinkSearch { mut plan, proposals, .. } = search;
        let BreachOrigin { cause, versions } = BreachOrigin::of(&plan.file(), self.target);
        name_the_invariant(&mut plan, self.target);
        Some(Shrunk { file: plan.file(), proposals, cause, versions })
    }

    /// The plan with a seed with which it holds, if one of the few does.
    fn with_some_seed(self, file: &ScenarioFile) -> Option<ScenarioFile> {
        let found = with_few_seeds(file).find(|file| self.is_broken(file))?;
        self.keeps_its_cause(&found).then_some(found)
    }

    fn holds(self, file: &ScenarioFile) -> bool {
        self.is_broken(file) && self.keeps_its_cause(file)
    }

    /// Nodes that follow the rules of their version may lose a race, too, which is then not due to what was changed.
    fn keeps_its_cause(self, file: &ScenarioFile) -> bool {
        self.holds_without(file, trial::without_defects)
            && (!self.needs_changed_rules || self.holds_without(file, trial::without_changed_rules))
    }

    /// Whether the invariant holds with a few seeds when something is taken out of a plan, or there is nothing to take out.
    fn holds_without(
        self,
        file: &ScenarioFile,
        without: fn(&ScenarioFile) -> Option<ScenarioFile>,
    ) -> bool {
        without(file).is_none_or(|usual| !with_few_seeds(&usual).any(|file| self.is_broken(&file)))
    }

    fn is_broken(self, file: &ScenarioFile) -> bool {
        let text = trial::text(file);
        let tried = || self.tried.lock().unwrap_or_else(PoisonError::into_inner);
        let known = tried().get(&text).copied();
        known.unwrap_or_else(|| {
            // A proposal that means nothing breaks nothing. What is left is run to its end later, which may be too early for
            // anything to have to be well again.
            let breaks =
                trial::read(&text).is_ok_and(|plan| trial::breaks(&plan, self.target, self.until));
            tried().insert(text, breaks);
            breaks
        })
    }
}

fn with_few_seeds(file: &ScenarioFile) -> impl Iterator<Item = ScenarioFile> {
    let own = file.seed.as_ref().map_or(1, |seed| seed.value);
    let seeds = own_seed_and_others(own, SEEDS);
    seeds.map(|seed| ScenarioFile { seed: Some(Located::new(seed)), ..file.clone() })
}

struct ShrinkSearch<'a> {
    plan: ReadPlan,
    goal: ShrinkGoal<'a>,
    proposals: u64,
    with_other_seeds: bool,
}

impl ShrinkSearch<'_> {
    /// Tries everything once, what makes plans quicker in front. Says whether anything became smaller.
    fn pass(&mut self) -> bool {
        let mut is_smaller = self.take(ground::without_clients(&self.plan));
        is_smaller |= self.drop_steps();
        is_smaller |= self.take_each(nodes::smaller);
        is_smaller |= self.take_each(added::fewer);
        is_smaller |= self.take_each(ground::simpler);
        is_smaller
    }

    /// Takes the first proposal that still breaks the invariant, whichever of them is done first.
    fn take(&mut self, proposals: Vec<ReadPlan>) -> bool {
        self.proposals += proposals.len() as u64;
        let found = find_first(&proposals, |plan| {
            let file = plan.file();
            let found = match self.with_other_seeds {
                true => self.goal.with_some_seed(&file)?,
                false => self.goal.holds(&file).then_some(file)?,
            };
            let mut plan = plan.clone();
            plan.above.seed = found.seed;
            Some(plan)
        });
        found.map(|plan| self.plan = plan).is_some()
    }

    fn take_each(&mut self, propose: impl Fn(&ReadPlan) -> Vec<ReadPlan>) -> bool {
        let mut is_smaller = false;
        while self.take(propose(&self.plan)) {
            is_smaller = true;
        }
        is_smaller
    }

    /// Leaves steps out: half of them, then fewer and fewer, down to single ones.
    fn drop_steps(&mut self) -> bool {
        let mut is_smaller = false;
        let mut size = self.plan.steps.len().div_ceil(2);
        while size > 0 {
            let steps = &self.plan.steps;
            let without = |from: usize| {
                let (before, behind) = (&steps[..from], &steps[from + size..]);
                self.plan.with_steps([before, behind].concat())
            };
            // What is expected at the end stays.
            let proposals = (0..steps.len().saturating_sub(size)).step_by(size).map(without);
            if self.take(proposals.collect()) {
                is_smaller = true;
            } else {
                size /= 2;
            }
        }
        is_smaller
    }

    /// Makes times rounder, and shorter.
    fn round_times(&mut self) -> bool {
        let mut is_smaller = false;
        for at in 0..self.plan.steps.len() {
            is_smaller |= self.take_each(|plan| with_simpler_times(plan, at));
        }
        is_smaller
    }
}

/// The same plan with simpler times in one of its steps.
fn with_simpler_times(plan: &ReadPlan, at: usize) -> Vec<ReadPlan> {
    let Some(entry) = &plan.steps[at].entry else { return Vec::new() };
    times::simpler(entry).into_iter().filter_map(|entry| plan.with_entry(at, entry)).collect()
}

/// The title says what is broken, and the last line expects that and nothing else.
fn name_the_invariant(plan: &mut ReadPlan, target: &Signature) {
    plan.above.title = Some(Located::new(target.to_string()));
    for step in &mut plan.steps {
        let mut entry = step.entry.clone();
        if let Some(Entry::Step { step: Step::ExpectInvariants(which), .. }) = &mut entry
            && *which == Invariant::ALL
        {
            *which = vec![target.invariant];
            if let Some(named) = entry.and_then(|entry| ReadStep::of(entry, &plan.roster)) {
                *step = named;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A step on a cluster of six nodes, the masters first.
    pub(super) fn read(line: &str) -> (ReadPlan, ReadStep) {
        read_on("masters = 3\nreplicas-per-master = 1\nformed = true", line)
    }

    pub(super) fn read_on(cluster: &str, line: &str) -> (ReadPlan, ReadStep) {
        let text = format!("[cluster]\n{cluster}\n[script]\nsteps = ['{line}']");
        let file = sim_scenario::parse("plan.toml", text.as_bytes(), &[]).unwrap();
        let plan = ReadPlan::new(&file).unwrap();
        let step = plan.steps[0].clone();
        assert!(step.entry.is_some(), "{line}");
        (plan, step)
    }

    #[test]
    fn a_node_that_is_called_by_its_host_keeps_its_name() {
        let node = |number: u32, slots: &str| {
            let id = number.to_string().repeat(40);
            format!("{id} cache-{number}:6379@16379 master - 0 0 {number} connected {slots}")
        };
        let listing = [node(1, "0-8000"), node(2, "8001-16383")].join("\n");
        let cluster = format!("nodes = '''\n{listing}'''");
        let (plan, _) = read_on(&cluster, "after 3568ms kill cache-1:6379 for 6379ms");
        let simpler = with_simpler_times(&plan, 0);
        assert_eq!(simpler[0].steps[0].text(), "after 10s kill cache-1:6379 for 6379ms");
    }
}
