//! Runs a fuzzing campaign and turns its violations into deduplicated findings.
//!
//! Shrinking is expensive and most violations share a few causes, so a failing test case is first
//! triaged with a few reruns. It is shrunk only if no earlier finding explains it.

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

/// Generates and runs test cases, and shrinks the ones that fail.
#[derive(Debug, Clone)]
pub struct Campaign {
    pub profile: Profile,
    /// The cluster to test, or `None` to generate a cluster for each seed.
    pub ground: Option<Ground>,
}

/// A violation and the seed of a test case that triggers it.
pub type Hit = (Signature, u64);

/// Cached triage and shrinking results, which let a campaign resume without repeating work.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cut {
    /// The shrunk test cases. `None` means that the violation could not be reproduced.
    pub shrunk: BTreeMap<Hit, Option<Shrunk>>,
    /// The rule change that appears to fix each triaged violation, if there is one.
    pub likely: BTreeMap<Hit, Option<RuleChange>>,
    /// Whether each triaged violation disappears with the fixes for earlier findings.
    pub explained: BTreeMap<Hit, bool>,
    /// The findings so far, each with the other violations that share its cause.
    pub found: Vec<(Hit, Vec<Signature>)>,
}

impl Cut {
    #[must_use]
    pub fn new() -> Cut {
        Cut::default()
    }

    /// Discards the results that depend on earlier findings, so that the outcome is the same
    /// however the seeds were split across runs.
    pub fn begin_anew(&mut self) {
        self.explained.clear();
        self.found.clear();
    }
}

/// A shrunk test case that demonstrates one weakness.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub signature: Signature,
    /// Other violations with the same cause.
    pub also: Vec<Signature>,
    pub kinds: Kinds,
    /// The seed of the test case that was shrunk.
    pub seed: Seed,
    pub shrunk: Shrunk,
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

    /// Returns true if the finding covers this signature.
    #[must_use]
    pub fn breaks(&self, signature: &Signature) -> bool {
        self.signature == *signature || self.also.contains(signature)
    }

    /// Returns true if the violation reproduces too rarely to determine its cause. Another test
    /// case may reproduce it more reliably.
    fn is_too_rare(&self) -> bool {
        self.cause == BreachCause::Unknown && self.shrunk.versions.is_empty()
    }

    fn add(&mut self, signature: &Signature) {
        if !self.breaks(signature) {
            self.also.push(signature.clone());
        }
    }
}

/// Progress through the queue of failing test cases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cutting {
    /// The 1-based position of the next test case.
    pub number: usize,
    /// The length of the queue, including entries that will be skipped as duplicates.
    pub of: usize,
}

impl Campaign {
    #[must_use]
    pub fn plan(&self, seed: Seed) -> ScenarioFile {
        self.case(seed).into_file()
    }

    pub(super) fn case(&self, seed: Seed) -> TestCase {
        draw::case(seed, &self.profile, self.ground.as_ref())
    }

    /// Runs the test cases for `seeds` in parallel on the current rayon pool.
    ///
    /// # Errors
    /// Fails if a generated test case is invalid, which indicates a bug in the generator.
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

    /// Runs the test case for one seed on the current thread.
    ///
    /// # Errors
    /// Fails if the generated test case is invalid, which indicates a bug in the generator.
    pub fn run_one(&self, seed: Seed) -> Result<Tally, Box<Rejected>> {
        let case = self.case(seed);
        // On failure, reload the test case from its text to get errors with source locations.
        let plan =
            case.plan().map_err(|error| trial::load(&self.plan(seed)).err().unwrap_or(error))?;
        let mut verdict = trial::judge(&plan);
        if !verdict.broken.is_empty()
            && let Some(settings) = trial::without_defects(&case.settings)
        {
            // Ignore violations that also occur without the injected defects.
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

    /// Triages and shrinks the failing test cases in `tally`, reusing the results cached in `cut`.
    ///
    /// `go_on` is called before each expensive step. If it returns false, the findings so far are
    /// returned and a later call can resume.
    pub fn findings(&self, tally: &Tally, cut: &mut Cut, go_on: impl Fn() -> bool) -> Vec<Finding> {
        self.cut_down(tally, cut, |_| go_on())
    }

    /// Like [`Campaign::findings`], but also passes the current progress to the callback.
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

    /// Shrinks the violations caused by rule overrides in the profile. These go first because they
    /// can be rare, and known weaknesses with the same signature would otherwise mask them.
    fn cut_down_altered(
        &self,
        tally: &Tally,
        found: &mut FoundSoFar<'_>,
        cut: &mut Cut,
        goes_on: impl Fn() -> bool,
    ) {
        /// The maximum number of test cases to shrink per signature.
        const TRIES: usize = 3;
        let mut breaches = PlanBreach::all(&tally.altered, TRIES);
        let plan = breaches.first().and_then(|first| self.case(first.seed).plan().ok());
        let changes = plan.as_ref().map(alterations).unwrap_or_default();
        // Start with the violations that the overridden rules were designed to prevent.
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

    /// Triages the first of `breaches`, along with a batch of later ones in parallel.
    fn look_at_some(&self, breaches: &[PlanBreach<'_>], found: &FoundSoFar<'_>, cut: &mut Cut) {
        /// The batch size. It must not depend on the thread count, because the results are stored.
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

/// A violation in one test case.
#[derive(Clone, Copy)]
struct PlanBreach<'a> {
    signature: &'a Signature,
    kinds: Kinds,
    seed: Seed,
}

impl<'a> PlanBreach<'a> {
    /// Returns up to `most` of the simplest test cases for each signature, interleaved so that
    /// distinct findings appear early.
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

/// The deduplication state for one pass over the failing test cases.
#[derive(Default)]
struct FoundSoFar<'a> {
    findings: Vec<Finding>,
    /// The pairs of signature and likely fix that were already shrunk. One attempt per pair is
    /// enough, even if the shrunk test case turned out to have a different cause.
    looked_at: Vec<(&'a Signature, RuleChange)>,
    /// For each signature, the number of test cases without a single fix that shrank to an existing
    /// finding.
    fruitless: BTreeMap<&'a Signature, u32>,
}

impl<'a> FoundSoFar<'a> {
    /// Restores the findings of an earlier pass.
    fn of(cut: &Cut) -> FoundSoFar<'a> {
        let finding = |(hit, also): &(Hit, Vec<Signature>)| {
            let shrunk = cut.shrunk.get(hit)?.as_ref()?;
            Some(Finding { also: also.clone(), ..Finding::new(&hit.0, Seed(hit.1), shrunk) })
        };
        let findings = cut.found.iter().filter_map(finding).collect();
        FoundSoFar { findings, ..FoundSoFar::default() }
    }

    /// Returns true if a finding without a single fix has this signature and similar fault kinds.
    fn has_one_like(&self, signature: &Signature, kinds: Kinds) -> bool {
        let is_like = |finding: &Finding| {
            finding.signature == *signature
                && finding.cause.ends().is_none()
                && !finding.is_too_rare()
                && kinds.resemble(finding.kinds)
        };
        self.findings.iter().any(is_like)
    }

    fn remedies(&self) -> Vec<RuleChange> {
        self.findings.iter().filter_map(|finding| finding.cause.ends()).collect()
    }

    /// Returns true if `rare` has no known cause, shares its signature with another finding, and
    /// disappears with the fixes for the other findings. Triage misses this case if `rare` was
    /// found first.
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

    /// Returns true if any finding covers this signature.
    fn has(&self, signature: &Signature) -> bool {
        self.findings.iter().any(|finding| finding.breaks(signature))
    }

    /// Returns true if a test case with this signature and likely fix does not need to be shrunk.
    ///
    /// A violation without a single fix has several causes and usually shrinks to the most common
    /// one, so such test cases are skipped after a few duplicates.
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

    /// Adds a finding, or merges it into an existing one with the same cause. Returns true if the
    /// finding is new.
    fn add(&mut self, new: Finding) -> bool {
        let is_same = |old: &&mut Finding| match (&new.cause, &old.cause) {
            (BreachCause::Known(one), BreachCause::Known(other)) => one.id == other.id,
            _ if new.cause.ends().is_some() => new.cause == old.cause,
            _ => old.signature == new.signature && new.kinds.resemble(old.kinds),
        };
        if let Some(old) = self.findings.iter_mut().find(is_same) {
            old.add(&new.signature);
            // A resumed campaign rediscovers its own findings, which are not duplicates.
            return old.hit() == new.hit();
        }
        self.findings.push(new);
        true
    }
}
