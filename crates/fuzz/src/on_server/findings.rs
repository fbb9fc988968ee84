//! Shrinks the failures of a search on a real server, and compares them with the model.
//!
//! A real run costs about a hundred simulated ones, so only a few test cases per signature are
//! shrunk, each with a fixed number of runs.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use rayon::prelude::*;

use crate::campaign::{Campaign, Finding, Hit, ShrinkCache, ShrinkProgress};
use crate::cause::{ViolationCause, ViolationOrigin};
use crate::harm;
use crate::kind::Kinds;
use crate::on_server::{FuzzedServer, ServerEvidence};
use crate::shrink::{ShrinkScope, Shrunk, focused_on, shrink_while};
use crate::signature::Signature;
use crate::tally::{Hits, Tally};
use crate::trial::{self, TrialResult};
use sim_runner::report::timeline::TimelineReport;
use sim_runner::runner::Options;
use sim_runner::runner::record::Silence;
use sim_runner::story::Timeline;
use sim_runner::story::observed::{ObservedStory, ScriptLog};
use sim_scenario::file::ScenarioFile;
use sim_scenario::located::Located;
use sim_servers::real_runner::{self, RealFinished};
use sim_store::rng::Seed;

/// The maximum number of test cases to shrink per signature.
const CASES_PER_SIGNATURE: usize = 3;
/// The maximum number of candidates to run for one test case.
const CANDIDATES_MAX: usize = 60;
/// The numbers of seeds with which the server and the model are compared on a shrunk test case.
const SERVER_SEEDS: usize = 4;
const MODEL_SEEDS: usize = 64;

impl FuzzedServer {
    /// Shrinks the failures in `tally` on real servers, and returns the findings. `should_continue`
    /// is called before each batch. `is_cancelled` is called between runs, and abandons the test
    /// cases that are being shrunk.
    pub fn findings(
        &self,
        campaign: &Campaign,
        tally: &Tally,
        cache: &mut ShrinkCache,
        should_continue: impl Fn(ShrinkProgress) -> bool,
        is_cancelled: &(dyn Fn() -> bool + Sync),
    ) -> Vec<Finding> {
        loop {
            let (findings, mut queue) = select(tally, cache);
            let done = cache.shrunk.len();
            let progress = ShrinkProgress { number: done + 1, of: done + queue.len() };
            if queue.is_empty() || !should_continue(progress) || is_cancelled() {
                return findings;
            }

            // Shrink one batch in parallel. Its results decide which test cases come next.
            queue.truncate(2 * rayon::current_num_threads());
            let results: Vec<_> = queue
                .into_par_iter()
                .with_max_len(1)
                .filter_map(|(signature, seed)| {
                    let shrunk = self.shrink(&campaign.plan(Seed(seed)), &signature, is_cancelled);
                    // An abandoned attempt must not be cached.
                    if is_cancelled() { None } else { Some(((signature, seed), shrunk)) }
                })
                .collect();
            cache.shrunk.extend(results);
        }
    }

    /// Returns the findings that have already been shrunk, and whether they are all. This needs
    /// no server.
    pub fn stored_findings(tally: &Tally, cache: &mut ShrinkCache) -> (Vec<Finding>, bool) {
        let (findings, queue) = select(tally, cache);
        (findings, queue.is_empty())
    }

    /// Shrinks `file` while it violates `target`. Returns `None` if `sim run` would not show that.
    pub fn shrink(
        &self,
        file: &ScenarioFile,
        target: &Signature,
        is_cancelled: &(dyn Fn() -> bool + Sync),
    ) -> Option<Shrunk> {
        let oracle = ServerOracle { server: self, target, is_cancelled };
        let (shrunk, proposals) =
            shrink_while(file, ShrinkScope::of(target), CANDIDATES_MAX, &|file| {
                oracle.violates(file)
            });
        let mut shrunk = focused_on(&shrunk, target);

        // The candidates ended early, so confirm the result with a complete run. Failing that, fall
        // back to the whole test case.
        let result = match oracle.confirm(&shrunk) {
            Some(result) => result,
            None => {
                shrunk = focused_on(file, target);
                oracle.confirm(&shrunk)?
            }
        };

        let origin = self.origin(&shrunk, target, |file| oracle.violates(file));
        let evidence = self.evidence(&shrunk)?;
        Some(Shrunk {
            file: shrunk,
            proposals,
            cause: origin.cause,
            versions: origin.versions,
            harm: harm::of_failure(&result.report, target),
            on_server: Some(evidence),
        })
    }

    /// Runs a scenario on the real servers, and returns its failure message and its timeline.
    fn evidence(&self, file: &ScenarioFile) -> Option<ServerEvidence> {
        let plan = trial::load(file).ok()?;
        let mut sink = Silence;
        let mut script = ScriptLog::new(&mut sink);
        let RealFinished { summary, began, ended, trace, .. } =
            real_runner::run(&plan, &self.servers, &Options::default(), &mut script).ok()?;
        let failure = match &summary.failure {
            Some(failure) => format!("{}: {}", failure.message, failure.label),
            None => String::new(),
        };

        let mut observed = ObservedStory::new(&plan, script.into_records());
        trace.add_to(&plan, &mut observed);
        let story = observed.finish(self.servers.builds(&plan), summary, began, ended);

        // Render the timeline without colours.
        let timeline = Timeline::of(&story);
        let report = TimelineReport { story: &story, timeline: &timeline, from: None, to: None };
        let mut text = anstream::StripStream::new(Vec::new());
        report.text(&mut text).ok()?;

        Some(ServerEvidence {
            server: self.identity.title.clone(),
            failure,
            timeline: String::from_utf8_lossy(&text.into_inner()).into_owned(),
        })
    }

    /// Uses the model to find the cause and the affected versions of a violation on a real server.
    /// The versions are empty if the model never shows it.
    fn origin(
        &self,
        file: &ScenarioFile,
        target: &Signature,
        server_violates: impl Fn(&ScenarioFile) -> bool,
    ) -> ViolationOrigin {
        let unknown = ViolationOrigin { cause: ViolationCause::Unknown, versions: Vec::new() };
        if target.is_crash() {
            return unknown;
        }

        // Counting stops at an eighth of the seeds, which is enough to call the violation common.
        let common_threshold = MODEL_SEEDS / 8;
        let model_failures = with_next_seeds(file, MODEL_SEEDS)
            .filter_map(|file| trial::load(&file).ok())
            .filter(|plan| trial::violates(plan, target))
            .take(common_threshold)
            .count();
        if model_failures == 0 {
            return unknown;
        }

        // A rare race in the model does not explain a violation that the server always has.
        if model_failures < common_threshold
            && with_next_seeds(file, SERVER_SEEDS).all(|file| server_violates(&file))
        {
            return ViolationOrigin { versions: vec![self.servers.version()], ..unknown };
        }

        let mut origin = ViolationOrigin::of(file, target);
        if origin.versions.is_empty() {
            origin.versions.push(self.servers.version());
        }
        origin
    }
}

/// Decides whether scenarios violate `target` on a real server.
struct ServerOracle<'a> {
    server: &'a FuzzedServer,
    target: &'a Signature,
    is_cancelled: &'a (dyn Fn() -> bool + Sync),
}

impl ServerOracle<'_> {
    /// Runs `file` only until the cluster has settled.
    fn violates(&self, file: &ScenarioFile) -> bool {
        self.failing_run(file, true).is_some()
    }

    /// Runs `file` to its end, and returns the result if it has the violation.
    fn confirm(&self, file: &ScenarioFile) -> Option<TrialResult> {
        self.failing_run(file, false)
    }

    fn failing_run(&self, file: &ScenarioFile, ends_at_rest: bool) -> Option<TrialResult> {
        let plan = trial::load(file).ok()?;
        let result = self.server.judge(&plan, ends_at_rest, self.is_cancelled).ok()?;
        result.broken.contains(self.target).then_some(result)
    }
}

/// Yields copies of `file` with the `count` seeds that follow its own.
fn with_next_seeds(file: &ScenarioFile, count: usize) -> impl Iterator<Item = ScenarioFile> {
    let seed = file.seed.as_ref().map_or(1, |seed| seed.value);
    (1..=count as u64).map(move |offset| ScenarioFile {
        seed: Some(Located::new(seed.wrapping_add(offset))),
        ..file.clone()
    })
}

/// Returns the findings so far, and the next test case to shrink for each signature. Signatures are
/// independent, so the outcome does not depend on the order of the work. The test cases chosen so
/// far are stored in `cache.found`.
fn select(tally: &Tally, cache: &mut ShrinkCache) -> (Vec<Finding>, Vec<Hit>) {
    let mut findings = Vec::new();
    let mut queue = Vec::new();
    let mut chosen = Vec::new();
    for (signature, hits) in &tally.broken {
        // Continue the earlier choice of test cases up to the first that has not been shrunk.
        let mut seeds = chosen_seeds(cache, signature);
        let mut signature_findings: Vec<_> =
            seeds.iter().filter_map(|&seed| cached_finding(cache, signature, seed)).collect();
        while let Some(seed) = next_case(hits, &seeds, &signature_findings) {
            let hit = (signature.clone(), seed);
            if !cache.shrunk.contains_key(&hit) {
                queue.push(hit);
                break;
            }
            seeds.push(seed);
            signature_findings.extend(cached_finding(cache, signature, seed));
        }

        findings.extend(signature_findings);
        chosen.extend(seeds.into_iter().map(|seed| (signature.clone(), seed)));
    }
    cache.found = chosen.into_iter().map(|hit| (hit, Vec::new())).collect();

    // If time runs out, each signature should have a finding, starting with the most harmful.
    queue.sort_by_key(|(signature, _)| {
        let harm = tally.broken[signature].worst.map(|case| case.harm);
        let has_finding = findings.iter().any(|finding| finding.covers(signature));
        (has_finding, signature.promise().is_none(), Reverse(harm))
    });
    (deduplicated(findings), queue)
}

/// Returns the seeds that an earlier pass has chosen for `signature`.
fn chosen_seeds(cache: &ShrinkCache, signature: &Signature) -> Vec<u64> {
    let hits = cache.found.iter().map(|(hit, _)| hit);
    hits.filter(|(chosen, _)| chosen == signature).map(|&(_, seed)| seed).collect()
}

fn cached_finding(cache: &ShrinkCache, signature: &Signature, seed: u64) -> Option<Finding> {
    let shrunk = cache.shrunk.get(&(signature.clone(), seed))?.as_ref()?;
    Some(Finding::new(signature, Seed(seed), shrunk))
}

/// Returns the most harmful test case, and after that the simplest one whose faults do not include
/// those of an earlier finding.
fn next_case(hits: &Hits, chosen: &[u64], found: &[Finding]) -> Option<u64> {
    if chosen.len() >= CASES_PER_SIGNATURE {
        return None;
    }
    if chosen.is_empty()
        && let Some(worst) = hits.worst
    {
        return Some(worst.seed);
    }

    for (kinds, Seed(seed)) in hits.in_order() {
        let is_explained = found.iter().any(|finding| kinds.resemble(finding.kinds));
        if !chosen.contains(&seed) && !is_explained {
            return Some(seed);
        }
    }
    None
}

/// Findings with equal keys are merged.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum MergeKey {
    Weakness(&'static str),
    Symptom(Signature, Kinds),
}

/// Merges the findings that have the same known cause, or the same signature and faults. The most
/// harmful one represents the others.
fn deduplicated(mut findings: Vec<Finding>) -> Vec<Finding> {
    findings.sort_by_key(|finding| Reverse(finding.shrunk.harm));

    let mut distinct = BTreeMap::new();
    for finding in findings {
        let signature = finding.signature.clone();
        let key = match finding.cause {
            ViolationCause::Known(weakness) if signature.promise().is_none() => {
                MergeKey::Weakness(&weakness.id)
            }
            _ => MergeKey::Symptom(signature.clone(), finding.kinds),
        };

        let most_harmful = distinct.entry(key).or_insert(finding);
        if !most_harmful.covers(&signature) {
            most_harmful.also.push(signature);
        }
    }
    distinct.into_values().collect()
}
