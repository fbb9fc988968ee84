//! Many plans, and what was found in them.

use std::collections::BTreeMap;

use rayon::prelude::*;

use crate::fuzz::cause::{BreachCause, RuleChange};
use crate::fuzz::change::alterations;
use crate::fuzz::changed_runs::{self, ChangedRuns};
use crate::fuzz::draw::{self, Ground, TestCase};
use crate::fuzz::kind::{FaultKind, Kinds};
use crate::fuzz::known::Weakness;
use crate::fuzz::profile::Profile;
use crate::fuzz::shrink::{self, Shrunk};
use crate::fuzz::signature::Signature;
use crate::fuzz::tally::{Hits, Tally};
use crate::fuzz::trial;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::file::ScenarioFile;
use sim_store::rng::Seed;

/// Draws plans, runs them, and cuts down what breaks.
#[derive(Debug, Clone)]
pub struct Campaign {
    /// What plans are drawn from.
    pub profile: Profile,
    /// The cluster that they are about, if that is not drawn, too.
    pub ground: Option<Ground>,
}

/// A plan, by its seed, and what it breaks.
pub type Hit = (Signature, u64);

/// What was done before with plans that broke something.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cut {
    /// Plans that were cut down. Nothing is left of one that does not break it again.
    pub shrunk: BTreeMap<Hit, Option<Shrunk>>,
    /// What seems to end it, for each plan that was looked at.
    pub likely: BTreeMap<Hit, Option<RuleChange>>,
    /// Whether what a plan breaks ends with the remedies of what was found before, for each that was looked at.
    pub explained: BTreeMap<Hit, bool>,
    /// What was found: the plan that was cut down, and what it breaks besides.
    pub found: Vec<(Hit, Vec<Signature>)>,
}

impl Cut {
    /// Nothing.
    #[must_use]
    pub fn new() -> Cut {
        Cut::default()
    }

    /// Leaves what is so for a plan whatever else was found. So the same plans come to the same, however they were divided.
    pub fn begin_anew(&mut self) {
        self.explained.clear();
        self.found.clear();
    }
}

/// A weakness that was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// Which invariant is broken, and how.
    pub signature: Signature,
    /// What else it breaks, or in which other ways.
    pub also: Vec<Signature>,
    /// What has to be done for it.
    pub kinds: Kinds,
    /// The first plan that was cut down to it.
    pub seed: Seed,
    /// What it was cut down to.
    pub shrunk: Shrunk,
    /// Why it breaks that.
    pub cause: BreachCause,
}

impl Finding {
    fn new(signature: &Signature, seed: Seed, shrunk: &Shrunk) -> Finding {
        Finding {
            signature: signature.clone(),
            also: Vec::new(),
            kinds: Kinds::of(&shrunk.file),
            seed,
            shrunk: shrunk.clone(),
            cause: shrunk.cause.clone(),
        }
    }

    fn hit(&self) -> Hit {
        (self.signature.clone(), self.seed.0)
    }

    /// Whether it breaks an invariant in this way, too.
    #[must_use]
    pub fn breaks(&self, signature: &Signature) -> bool {
        self.signature == *signature || self.also.contains(signature)
    }

    /// Whether it happens too rarely to tell its cause. Another plan may show the same more often.
    fn is_too_rare(&self) -> bool {
        self.cause == BreachCause::Unknown && self.shrunk.versions.is_empty()
    }

    fn add(&mut self, signature: &Signature) {
        if !self.breaks(signature) {
            self.also.push(signature.clone());
        }
    }
}

/// How far the plans that broke something are cut down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cutting {
    /// The plan that is next, counted from 1.
    pub number: usize,
    /// How many there are. Those that resemble a finding are left out.
    pub of: usize,
}

impl Campaign {
    /// The plan of a seed.
    #[must_use]
    pub fn plan(&self, seed: Seed) -> ScenarioFile {
        self.case(seed).into_file()
    }

    pub(super) fn case(&self, seed: Seed) -> TestCase {
        draw::case(seed, &self.profile, self.ground.as_ref())
    }

    /// Runs the plans of these seeds, on all threads of the pool that this is called in.
    ///
    /// # Errors
    /// If a plan cannot be run, which is a mistake in drawing it.
    pub fn run(
        &self,
        seeds: impl IntoParallelIterator<Item = Seed>,
    ) -> Result<Tally, Box<Rejected>> {
        let both = |mut one: Tally, other: Tally| {
            one.merge(&other);
            Ok(one)
        };
        seeds.into_par_iter().map(|seed| self.run_one(seed)).try_reduce(Tally::default, both)
    }

    /// Runs the plan of one seed, on this thread.
    ///
    /// # Errors
    /// If it cannot be run, which is a mistake in drawing it.
    pub fn run_one(&self, seed: Seed) -> Result<Tally, Box<Rejected>> {
        let case = self.case(seed);
        // Errors in the file have locations.
        let plan =
            case.plan().map_err(|error| trial::load(&self.plan(seed)).err().unwrap_or(error))?;
        let mut verdict = trial::judge(&plan);
        if !verdict.broken.is_empty()
            && let Some(settings) = trial::without_defects(&case.settings)
        {
            // What is broken without the defects, too, is not due to them.
            let sound = trial::judge(&TestCase { settings, ..case }.plan()?);
            verdict.broken.retain(|signature| !sound.broken.contains(signature));
        }
        let kinds: Kinds = plan.steps.iter().filter_map(|step| FaultKind::of(&step.text)).collect();
        let mut tally = Tally::default();
        tally.add(seed, kinds, &verdict);
        for signature in changed_runs::due_to_alterations(&plan, verdict.broken) {
            tally.altered.entry(signature).or_default().count_plan(kinds, seed);
        }
        Ok(tally)
    }

    /// The weaknesses behind what was broken. Plans that have been cut down before are not again.
    ///
    /// `go_on` is asked before each of them; without it the rest is left for another time.
    pub fn findings(&self, tally: &Tally, cut: &mut Cut, go_on: impl Fn() -> bool) -> Vec<Finding> {
        self.cut_down(tally, cut, |_| go_on())
    }

    /// The same. `go_on` hears how far it has got, too.
    pub fn cut_down(
        &self,
        tally: &Tally,
        cut: &mut Cut,
        go_on: impl Fn(Cutting) -> bool,
    ) -> Vec<Finding> {
        let mut found = FoundSoFar::of(cut);
        let all = PlanBreach::all(&tally.broken, usize::MAX);
        self.cut_down_altered(tally, &mut found, cut, || {
            go_on(Cutting { number: 1, of: all.len() })
        });
        for (done, &breach) in all.iter().enumerate() {
            let PlanBreach { signature, kinds, seed } = breach;
            if found.has_one_like(signature, kinds) {
                continue;
            }
            let hit = breach.hit();
            let goes_on = || go_on(Cutting { number: done + 1, of: all.len() });
            if !cut.explained.contains_key(&hit) {
                if !goes_on() {
                    break;
                }
                self.look_at_some(&all[done..], &found, cut);
            }
            let ends = cut.likely.get(&hit).copied().flatten();
            if cut.explained.get(&hit) == Some(&true) || found.is_enough_for(signature, ends) {
                continue;
            }
            if !cut.shrunk.contains_key(&hit) {
                if !goes_on() {
                    break;
                }
                cut.shrunk.insert(hit.clone(), shrink::shrink(&self.plan(seed), signature));
            }
            if let Some(Some(shrunk)) = cut.shrunk.get(&hit) {
                let is_new = found.add(Finding::new(signature, seed, shrunk));
                if ends.is_none() && !is_new {
                    *found.fruitless.entry(signature).or_default() += 1;
                }
            }
        }
        cut.found = found.findings.iter().map(|it| (it.hit(), it.also.clone())).collect();
        found.findings.iter().filter(|it| !found.explains(it)).cloned().collect()
    }

    /// Looks for what comes of rules that nodes were told to change. That may be rare, and would hide behind known weaknesses
    /// that break the same.
    fn cut_down_altered(
        &self,
        tally: &Tally,
        found: &mut FoundSoFar<'_>,
        cut: &mut Cut,
        goes_on: impl Fn() -> bool,
    ) {
        /// So many plans are cut down at most for each way to break an invariant.
        const TRIES: usize = 3;
        let mut breaches = PlanBreach::all(&tally.altered, TRIES);
        let plan = breaches.first().and_then(|first| self.case(first.seed).plan().ok());
        let changes = plan.as_ref().map(alterations).unwrap_or_default();
        // A rule that is missing shows best by the weakness that it was made for.
        breaches.sort_by_key(|it| {
            !Weakness::remedies_for(it.signature).any(|it| changes.contains(&it))
        });
        for breach in breaches {
            if changes.iter().all(|&change| found.has_cause(&BreachCause::Altered(change))) {
                return;
            }
            let hit = breach.hit();
            if !cut.shrunk.contains_key(&hit) && !goes_on() {
                return;
            }
            let shrunk = cut
                .shrunk
                .entry(hit)
                .or_insert_with(|| shrink::shrink(&self.plan(breach.seed), breach.signature));
            if let Some(shrunk) =
                shrunk.as_ref().filter(|it| matches!(it.cause, BreachCause::Altered(_)))
            {
                found.add(Finding::new(breach.signature, breach.seed, shrunk));
            }
        }
    }

    /// Finds out what seems to end the first of these breaches, and some others at the same time.
    fn look_at_some(&self, breaches: &[PlanBreach<'_>], found: &FoundSoFar<'_>, cut: &mut Cut) {
        /// How many plans that is. It must not depend on the machine: what is known is written.
        const AT_ONCE: usize = 16;
        let mut plans: BTreeMap<u64, Vec<&Signature>> = BTreeMap::new();
        for breach in breaches {
            let is_wanted = !cut.explained.contains_key(&breach.hit())
                && !found.has_one_like(breach.signature, breach.kinds);
            if is_wanted && (plans.len() < AT_ONCE || plans.contains_key(&breach.seed.0)) {
                plans.entry(breach.seed.0).or_default().push(breach.signature);
            }
        }
        let remedies = found.remedies();
        let known = &cut.likely;
        let look = |(seed, signatures): (u64, Vec<&Signature>)| {
            let mut runs = ChangedRuns::of(&self.plan(Seed(seed)), &signatures);
            let look_at = |signature: &&Signature| {
                let hit = ((*signature).clone(), seed);
                let is_explained = found.has(signature) && runs.end_with(&remedies, signature);
                let ends = match known.get(&hit) {
                    _ if is_explained => None,
                    Some(ends) => Some(*ends),
                    None => Some(runs.first_that_ends(signature)),
                };
                (hit, ends)
            };
            signatures.iter().map(look_at).collect::<Vec<_>>()
        };
        let looked_at: Vec<_> = plans.into_par_iter().flat_map_iter(look).collect();
        for (hit, ends) in looked_at {
            cut.explained.insert(hit.clone(), ends.is_none());
            if let Some(ends) = ends {
                cut.likely.insert(hit, ends);
            }
        }
    }
}

/// A way in which a plan breaks an invariant.
#[derive(Clone, Copy)]
struct PlanBreach<'a> {
    signature: &'a Signature,
    kinds: Kinds,
    seed: Seed,
}

impl<'a> PlanBreach<'a> {
    /// The simplest plans for each way of breaking an invariant: first one for each way, then a second one, and so on. So
    /// different findings come soon. Each way has `most` of them at most.
    fn all(broken: &'a BTreeMap<Signature, Hits>, most: usize) -> Vec<PlanBreach<'a>> {
        let ranked = broken.iter().flat_map(|(signature, hits)| {
            let hits = hits.in_order().into_iter().take(most).enumerate();
            hits.map(move |(rank, (kinds, seed))| (rank, PlanBreach { signature, kinds, seed }))
        });
        let mut ranked: Vec<_> = ranked.collect();
        ranked.sort_by_key(|&(rank, _)| rank);
        ranked.into_iter().map(|(_, breach)| breach).collect()
    }

    fn hit(&self) -> Hit {
        (self.signature.clone(), self.seed.0)
    }
}

/// The findings of a campaign while its plans are looked at.
#[derive(Default)]
struct FoundSoFar<'a> {
    findings: Vec<Finding>,
    /// What seems to end a breach, for each plan that was cut down. One plan for each cause is enough, even if what was left
    /// of it turned out to show another one.
    looked_at: Vec<(&'a Signature, RuleChange)>,
    /// How many plans break something for several reasons, and were cut down to one that was found before.
    fruitless: BTreeMap<&'a Signature, u32>,
}

impl<'a> FoundSoFar<'a> {
    /// What was found before.
    fn of(cut: &Cut) -> FoundSoFar<'a> {
        let finding = |(hit, also): &(Hit, Vec<Signature>)| {
            let shrunk = cut.shrunk.get(hit)?.as_ref()?;
            Some(Finding { also: also.clone(), ..Finding::new(&hit.0, Seed(hit.1), shrunk) })
        };
        let findings = cut.found.iter().filter_map(finding).collect();
        FoundSoFar { findings, ..FoundSoFar::default() }
    }

    /// Whether the same was found for a reason that no rule ends, when the same things were done.
    fn has_one_like(&self, signature: &Signature, kinds: Kinds) -> bool {
        let is_like = |finding: &Finding| {
            finding.signature == *signature
                && finding.cause.ends().is_none()
                && !finding.is_too_rare()
                && kinds.resemble(finding.kinds)
        };
        self.findings.iter().any(is_like)
    }

    /// What ends that which was found.
    fn remedies(&self) -> Vec<RuleChange> {
        self.findings.iter().filter_map(|finding| finding.cause.ends()).collect()
    }

    /// Whether a finding that is too rare to tell its cause ends with the remedies of the others, one of which breaks the same.
    /// It may have been found before them.
    fn explains(&self, rare: &Finding) -> bool {
        if !rare.is_too_rare() {
            return false;
        }
        let signature = &rare.signature;
        let others = || self.findings.iter().filter(|other| !std::ptr::eq(*other, rare));
        let is_found = |other: &Finding| other.cause.ends().is_some() && other.breaks(signature);
        let remedies: Vec<RuleChange> = others().filter_map(|other| other.cause.ends()).collect();
        others().any(is_found)
            && ChangedRuns::of(&rare.shrunk.file, &[signature]).end_with(&remedies, signature)
    }

    fn has_cause(&self, cause: &BreachCause) -> bool {
        self.findings.iter().any(|finding| finding.cause == *cause)
    }

    /// Whether something was found that breaks the same.
    fn has(&self, signature: &Signature) -> bool {
        self.findings.iter().any(|finding| finding.breaks(signature))
    }

    /// Whether no more plans need to be cut down that break this and end with this change. Without a change there are several
    /// reasons: what would be left is mostly the most frequent one.
    fn is_enough_for(&mut self, signature: &'a Signature, ends: Option<RuleChange>) -> bool {
        const FRUITLESS: u32 = 3;
        let Some(change) = ends else {
            return self.fruitless.get(signature).is_some_and(|&count| count >= FRUITLESS);
        };
        let is_same = |it: &&mut Finding| {
            it.cause.ends() == Some(change) && !matches!(it.cause, BreachCause::Rule(_))
        };
        let same = self.findings.iter_mut().find(is_same);
        if let Some(finding) = same {
            finding.add(signature);
            return true;
        }
        let is_looked_at = self.looked_at.contains(&(signature, change));
        self.looked_at.push((signature, change));
        is_looked_at
    }

    /// Adds a finding, or what it breaks to the one that it is another case of. Says whether it is new.
    fn add(&mut self, new: Finding) -> bool {
        let is_same = |old: &&mut Finding| match (&new.cause, &old.cause) {
            (BreachCause::Known(one), BreachCause::Known(other)) => one.name == other.name,
            _ if new.cause.ends().is_some() => new.cause == old.cause,
            _ => old.signature == new.signature && new.kinds.resemble(old.kinds),
        };
        if let Some(old) = self.findings.iter_mut().find(is_same) {
            old.add(&new.signature);
            // A search that goes on comes by its own findings again.
            return old.hit() == new.hit();
        }
        self.findings.push(new);
        true
    }
}
