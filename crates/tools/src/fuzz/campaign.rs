//! Runs a fuzzing campaign and turns its violations into deduplicated findings.
//!
//! Shrinking is expensive and most violations share a few causes, so a failing test case is first
//! triaged with a few reruns. It is shrunk only if no earlier finding explains it.

use std::collections::BTreeMap;

use rayon::prelude::*;

use crate::fuzz::cause::{RuleChange, ViolationCause};
use crate::fuzz::change::custom_override_reverts;
use crate::fuzz::generate::{self, BaseScenario, TestCase};
use crate::fuzz::kind::{FaultKind, Kinds};
use crate::fuzz::known::Weakness;
use crate::fuzz::profile::Profile;
use crate::fuzz::shrink::Shrunk;
use crate::fuzz::signature::Signature;
use crate::fuzz::tally::{Hits, Tally};
use crate::fuzz::triage::{self, TriageRuns};
use crate::fuzz::trial;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::file::ScenarioFile;
use sim_store::rng::Seed;

/// Generates and runs test cases, and shrinks the ones that fail.
#[derive(Debug, Clone)]
pub struct Campaign {
    pub profile: Profile,
    /// The cluster to test, or `None` to generate a cluster for each seed.
    pub ground: Option<BaseScenario>,
}

/// A violation and the seed of a test case that triggers it.
pub type Hit = (Signature, u64);

/// Cached triage and shrinking results, which let a campaign resume without repeating work.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShrinkCache {
    /// The shrunk test cases. `None` means that the violation could not be reproduced.
    pub shrunk: BTreeMap<Hit, Option<Shrunk>>,
    /// For each triaged violation, the rule change that appears to fix it, if any.
    pub likely: BTreeMap<Hit, Option<RuleChange>>,
    /// Whether each triaged violation is explained by the earlier findings, meaning that their
    /// fixes remove it.
    pub explained: BTreeMap<Hit, bool>,
    /// The findings so far, each paired with the other violations that have the same cause.
    pub found: Vec<(Hit, Vec<Signature>)>,
}

impl ShrinkCache {
    #[must_use]
    pub fn new() -> ShrinkCache {
        ShrinkCache::default()
    }

    /// Discards results that depend on earlier findings. This keeps the outcome the same regardless
    /// of how the seeds were split across runs.
    pub fn reset_findings(&mut self) {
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
    pub cause: ViolationCause,
}

impl Finding {
    pub(crate) fn new(signature: &Signature, seed: Seed, shrunk: &Shrunk) -> Finding {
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
    pub fn covers(&self, signature: &Signature) -> bool {
        self.signature == *signature || self.also.contains(signature)
    }

    /// Returns true if the violation reproduces too rarely to determine its cause. Another test
    /// case may reproduce it more reliably.
    fn is_too_rare(&self) -> bool {
        self.cause == ViolationCause::Unknown && self.shrunk.versions.is_empty()
    }

    fn add(&mut self, signature: &Signature) {
        if !self.covers(signature) {
            self.also.push(signature.clone());
        }
    }
}

/// Progress through the queue of failing test cases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShrinkProgress {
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
        generate::case(seed, &self.profile, self.ground.as_ref())
    }

    /// Runs the test cases for `seeds` in parallel on the current rayon pool.
    ///
    /// # Errors
    /// Fails if a generated test case is invalid, which indicates a bug in the generator.
    pub fn run(
        &self,
        seeds: impl IntoParallelIterator<Item = Seed>,
    ) -> Result<Tally, Box<Rejected>> {
        let merge = |mut total: Tally, other: Tally| {
            total.merge(&other);
            Ok(total)
        };
        seeds.into_par_iter().map(|seed| self.run_one(seed)).try_reduce(Tally::default, merge)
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
        let mut verdict = trial::judge_with_promises(&plan);
        self.drop_foreign(seed, &plan, &mut verdict.broken);
        if !verdict.broken.is_empty()
            && let Some(settings) = trial::without_defects(&case.settings)
        {
            // Ignore violations that also occur without the injected defects.
            let baseline = trial::judge_with_promises(&case.with_settings(settings).plan()?);
            verdict.broken.retain(|signature| !baseline.broken.contains(signature));
        }
        let kinds: Kinds = plan.steps.iter().filter_map(|step| FaultKind::of(&step.text)).collect();
        let mut tally = Tally::default();
        tally.add(seed, kinds, &verdict);
        for signature in triage::caused_by_overrides(&plan, verdict.broken) {
            tally.altered.entry(signature).or_default().count_plan(kinds, seed);
        }
        Ok(tally)
    }

    /// Triages and shrinks the failing test cases in `tally`, reusing the results cached in `cache`.
    ///
    /// `should_continue` is called before each expensive step. If it returns false, the findings so far are
    /// returned and a later call can resume.
    pub fn findings(
        &self,
        tally: &Tally,
        cache: &mut ShrinkCache,
        should_continue: impl Fn() -> bool,
    ) -> Vec<Finding> {
        self.findings_with_progress(tally, cache, |_| should_continue())
    }

    /// Like [`Campaign::findings`], but also passes the current progress to the callback.
    pub fn findings_with_progress(
        &self,
        tally: &Tally,
        cache: &mut ShrinkCache,
        should_continue: impl Fn(ShrinkProgress) -> bool,
    ) -> Vec<Finding> {
        let mut found = FindingSet::of(cache);
        let all = CaseViolation::all(&tally.broken, usize::MAX);
        self.shrink_override_violations(tally, &mut found, cache, || {
            should_continue(ShrinkProgress { number: 1, of: all.len() })
        });
        for (done, &violation) in all.iter().enumerate() {
            let CaseViolation { signature, kinds, seed } = violation;
            if found.has_similar(signature, kinds) {
                continue;
            }
            let hit = violation.hit();
            let may_continue =
                || should_continue(ShrinkProgress { number: done + 1, of: all.len() });
            if !cache.explained.contains_key(&hit) {
                if !may_continue() {
                    break;
                }
                self.triage_batch(&all[done..], &found, cache);
            }
            let likely_fix = cache.likely.get(&hit).copied().flatten();
            if cache.explained.get(&hit) == Some(&true) || found.can_skip(signature, likely_fix) {
                continue;
            }
            if !cache.shrunk.contains_key(&hit) {
                if !may_continue() {
                    break;
                }
                cache.shrunk.insert(hit.clone(), self.shrink(seed, signature));
            }
            if let Some(Some(shrunk)) = cache.shrunk.get(&hit) {
                let is_new = found.add(Finding::new(signature, seed, shrunk));
                if likely_fix.is_none() && !is_new {
                    *found.duplicates.entry(signature).or_default() += 1;
                }
            }
        }
        cache.found = found.findings.iter().map(|it| (it.hit(), it.also.clone())).collect();
        found.findings.iter().filter(|it| !found.explains(it)).cloned().collect()
    }

    /// Shrinks the violations caused by the profile's rule overrides. These go first because they
    /// can be rare, and a known weakness with the same signature would otherwise mask them.
    fn shrink_override_violations(
        &self,
        tally: &Tally,
        found: &mut FindingSet<'_>,
        cache: &mut ShrinkCache,
        should_continue: impl Fn() -> bool,
    ) {
        /// The maximum number of test cases to shrink per signature.
        const TRIES: usize = 3;
        let mut violations = CaseViolation::all(&tally.altered, TRIES);
        let plan = violations.first().and_then(|first| self.case(first.seed).plan().ok());
        let changes = plan.as_ref().map(custom_override_reverts).unwrap_or_default();
        // Start with the violations that the overridden rules were designed to prevent.
        violations
            .sort_by_key(|it| !Weakness::fixes_for(it.signature).any(|it| changes.contains(&it)));
        for violation in violations {
            if changes.iter().all(|&change| found.has_cause(&ViolationCause::Altered(change))) {
                return;
            }
            let hit = violation.hit();
            if !cache.shrunk.contains_key(&hit) && !should_continue() {
                return;
            }
            let shrunk = cache
                .shrunk
                .entry(hit)
                .or_insert_with(|| self.shrink(violation.seed, violation.signature));
            if let Some(shrunk) =
                shrunk.as_ref().filter(|it| matches!(it.cause, ViolationCause::Altered(_)))
            {
                found.add(Finding::new(violation.signature, violation.seed, shrunk));
            }
        }
    }

    /// Triages a batch of violations in parallel, starting with the first entry in `violations`.
    fn triage_batch(
        &self,
        violations: &[CaseViolation<'_>],
        found: &FindingSet<'_>,
        cache: &mut ShrinkCache,
    ) {
        /// The batch size. It must not depend on the thread count, because the results are stored.
        const BATCH_SIZE: usize = 16;
        let mut plans: BTreeMap<u64, Vec<&Signature>> = BTreeMap::new();
        for violation in violations {
            let is_wanted = !cache.explained.contains_key(&violation.hit())
                && !found.has_similar(violation.signature, violation.kinds);
            if is_wanted && (plans.len() < BATCH_SIZE || plans.contains_key(&violation.seed.0)) {
                plans.entry(violation.seed.0).or_default().push(violation.signature);
            }
        }
        let fixes = found.fixes();
        let known = &cache.likely;
        let triage_case = |(seed, signatures): (u64, Vec<&Signature>)| {
            let mut runs = TriageRuns::of(&self.plan(Seed(seed)), &signatures);
            let triage = |signature: &&Signature| {
                let hit = ((*signature).clone(), seed);
                let is_explained = found.has(signature) && runs.is_fixed_by(&fixes, signature);
                let ends = match known.get(&hit) {
                    _ if is_explained => None,
                    Some(ends) => Some(*ends),
                    None => Some(runs.likely_fix(signature)),
                };
                (hit, ends)
            };
            signatures.iter().map(triage).collect::<Vec<_>>()
        };
        let triaged: Vec<_> = plans.into_par_iter().flat_map_iter(triage_case).collect();
        for (hit, ends) in triaged {
            cache.explained.insert(hit.clone(), ends.is_none());
            if let Some(ends) = ends {
                cache.likely.insert(hit, ends);
            }
        }
    }
}

/// A violation in one test case.
#[derive(Clone, Copy)]
struct CaseViolation<'a> {
    signature: &'a Signature,
    kinds: Kinds,
    seed: Seed,
}

impl<'a> CaseViolation<'a> {
    /// Returns up to `limit` of the simplest test cases for each signature. The signatures are
    /// interleaved so that distinct findings appear early.
    fn all(broken: &'a BTreeMap<Signature, Hits>, limit: usize) -> Vec<CaseViolation<'a>> {
        let ranked = broken.iter().flat_map(|(signature, hits)| {
            let hits = hits.in_order().into_iter().take(limit).enumerate();
            hits.map(move |(rank, (kinds, seed))| (rank, CaseViolation { signature, kinds, seed }))
        });
        let mut ranked: Vec<_> = ranked.collect();
        ranked.sort_by_key(|&(rank, _)| rank);
        ranked.into_iter().map(|(_, violation)| violation).collect()
    }

    fn hit(&self) -> Hit {
        (self.signature.clone(), self.seed.0)
    }
}

/// The deduplication state for one pass over the failing test cases.
#[derive(Default)]
struct FindingSet<'a> {
    findings: Vec<Finding>,
    /// The (signature, likely fix) pairs that have already been shrunk. Each pair is tried only
    /// once, even if shrinking revealed a different cause.
    attempted: Vec<(&'a Signature, RuleChange)>,
    /// The number of test cases per signature that shrank to a duplicate finding. Only counts test
    /// cases with no likely fix.
    duplicates: BTreeMap<&'a Signature, u32>,
}

impl<'a> FindingSet<'a> {
    /// Restores the findings of an earlier pass.
    fn of(cache: &ShrinkCache) -> FindingSet<'a> {
        let finding = |(hit, also): &(Hit, Vec<Signature>)| {
            let shrunk = cache.shrunk.get(hit)?.as_ref()?;
            Some(Finding { also: also.clone(), ..Finding::new(&hit.0, Seed(hit.1), shrunk) })
        };
        let findings = cache.found.iter().filter_map(finding).collect();
        FindingSet { findings, ..FindingSet::default() }
    }

    /// Returns true if an existing finding has this signature, similar fault kinds, and no
    /// single-rule fix.
    fn has_similar(&self, signature: &Signature, kinds: Kinds) -> bool {
        let is_like = |finding: &Finding| {
            finding.signature == *signature
                && finding.cause.fix().is_none()
                && !finding.is_too_rare()
                && kinds.resemble(finding.kinds)
        };
        self.findings.iter().any(is_like)
    }

    fn fixes(&self) -> Vec<RuleChange> {
        self.findings.iter().filter_map(|finding| finding.cause.fix()).collect()
    }

    /// Returns true if `rare` is a duplicate of the other findings: it has no known cause, shares a
    /// signature with one of them, and disappears when their fixes are applied. Triage misses this
    /// if `rare` was found first.
    fn explains(&self, rare: &Finding) -> bool {
        if !rare.is_too_rare() {
            return false;
        }
        let signature = &rare.signature;
        let others = || self.findings.iter().filter(|other| !std::ptr::eq(*other, rare));
        let is_found = |other: &Finding| other.cause.fix().is_some() && other.covers(signature);
        let remedies: Vec<RuleChange> = others().filter_map(|other| other.cause.fix()).collect();
        others().any(is_found)
            && TriageRuns::of(&rare.shrunk.file, &[signature]).is_fixed_by(&remedies, signature)
    }

    fn has_cause(&self, cause: &ViolationCause) -> bool {
        self.findings.iter().any(|finding| finding.cause == *cause)
    }

    /// Returns true if any finding covers this signature.
    fn has(&self, signature: &Signature) -> bool {
        self.findings.iter().any(|finding| finding.covers(signature))
    }

    /// Returns true if a test case with this signature and likely fix does not need to be shrunk.
    ///
    /// A violation that no single rule change fixes has several causes, and shrinking usually
    /// isolates the most common one. Such test cases are therefore skipped after a few duplicates.
    fn can_skip(&mut self, signature: &'a Signature, likely_fix: Option<RuleChange>) -> bool {
        const MAX_DUPLICATES: u32 = 3;
        let Some(change) = likely_fix else {
            return self.duplicates.get(signature).is_some_and(|&count| count >= MAX_DUPLICATES);
        };
        let is_same = |it: &&mut Finding| {
            it.cause.fix() == Some(change) && !matches!(it.cause, ViolationCause::Rule(_))
        };
        let same = self.findings.iter_mut().find(is_same);
        if let Some(finding) = same {
            finding.add(signature);
            return true;
        }
        let was_attempted = self.attempted.contains(&(signature, change));
        self.attempted.push((signature, change));
        was_attempted
    }

    /// Adds a finding, or merges it into an existing finding with the same cause. Returns true if
    /// the finding is new.
    fn add(&mut self, new: Finding) -> bool {
        let is_same = |old: &&mut Finding| match (&new.cause, &old.cause) {
            (ViolationCause::Known(one), ViolationCause::Known(other)) => one.id == other.id,
            _ if new.cause.fix().is_some() => new.cause == old.cause,
            _ => old.signature == new.signature && new.kinds.resemble(old.kinds),
        };
        if let Some(old) = self.findings.iter_mut().find(is_same) {
            old.add(&new.signature);
            // A resumed campaign rediscovers its earlier findings. Do not count those as
            // duplicates.
            return old.hit() == new.hit();
        }
        self.findings.push(new);
        true
    }
}
