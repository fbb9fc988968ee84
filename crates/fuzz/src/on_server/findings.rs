//! Shrinks the failures of a search on a real server, and compares them with the model.
//!
//! A real run costs about a hundred simulated ones, so only a few test cases per signature are
//! shrunk, each with a fixed number of runs.

use std::cell::Cell;
use std::cmp::Reverse;
use std::collections::BTreeMap;

use rayon::prelude::*;

use crate::campaign::{Campaign, Finding, Hit, ShrinkCache, ShrinkProgress};
use crate::cause::{ViolationCause, ViolationOrigin};
use crate::harm;
use crate::on_server::{FuzzedServer, ServerEvidence};
use crate::shrink::{Shrunk, shrink_violation_while};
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
const CANDIDATES_MAX: u64 = 60;
/// The numbers of seeds with which the server and the model are compared on a shrunk test case.
const SERVER_SEEDS: usize = 4;
const MODEL_SEEDS: usize = 64;

impl FuzzedServer {
    /// Like [`Campaign::findings_with_progress`]. `is_cancelled` is called between runs, and
    /// abandons the test cases that are being shrunk.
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
            queue.truncate(2 * rayon::current_num_threads());
            let shrink = |hit: Hit| {
                let shrunk = self.shrink(&campaign.plan(Seed(hit.1)), &hit.0, is_cancelled);
                (!is_cancelled()).then_some((hit, shrunk))
            };
            let results: Vec<_> =
                queue.into_par_iter().with_max_len(1).filter_map(shrink).collect();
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
        let violates = |file: &ScenarioFile, ends_at_rest| -> Option<TrialResult> {
            let plan = trial::load(file).ok()?;
            self.judge(&plan, ends_at_rest, is_cancelled)
                .ok()
                .filter(|result| result.broken.contains(target))
        };
        let proposals = Cell::new(0);
        let smallest = shrink_violation_while(file, target, &|candidate| {
            let has_budget = proposals.get() < CANDIDATES_MAX;
            proposals.set(proposals.get() + u64::from(has_budget));
            has_budget && violates(candidate, true).is_some()
        });
        let unshrunk = || shrink_violation_while(file, target, &|_| false);
        let confirm = |file: ScenarioFile| violates(&file, false).map(|result| (file, result));
        let (file, result) = confirm(smallest).or_else(|| confirm(unshrunk()))?;
        let ViolationOrigin { cause, versions } =
            self.origin(&file, target, |file| violates(file, true).is_some());
        let harm = harm::of_failure(&result.report, target);
        let on_server = Some(self.evidence(&file)?);
        Some(Shrunk { file, proposals: proposals.get(), cause, versions, harm, on_server })
    }

    /// Runs a scenario as `sim timeline` does.
    fn evidence(&self, file: &ScenarioFile) -> Option<ServerEvidence> {
        let (plan, mut sink) = (&trial::load(file).ok()?, Silence);
        let mut script = ScriptLog::new(&mut sink);
        let RealFinished { summary, began, ended, trace, .. } =
            real_runner::run(plan, &self.servers, &Options::default(), &mut script).ok()?;
        let failure = summary.failure.as_ref().map(|it| format!("{}: {}", it.message, it.label));
        let mut story = ObservedStory::new(plan, script.into_records());
        trace.add_to(plan, &mut story);
        let story = &story.finish(self.servers.builds(plan), summary, began, ended);
        let report = TimelineReport { story, timeline: &Timeline::of(story), from: None, to: None };
        let mut text = anstream::StripStream::new(Vec::new());
        report.text(&mut text).ok()?;
        Some(ServerEvidence {
            server: self.identity.title.clone(),
            failure: failure.unwrap_or_default(),
            timeline: String::from_utf8_lossy(&text.into_inner()).into_owned(),
        })
    }

    /// Analyses the violation in the model. The versions are empty if the model never shows it.
    fn origin(
        &self,
        file: &ScenarioFile,
        target: &Signature,
        server_violates: impl Fn(&ScenarioFile) -> bool,
    ) -> ViolationOrigin {
        let unknown = |versions| ViolationOrigin { cause: ViolationCause::Unknown, versions };
        let own = file.seed.as_ref().map_or(1, |seed| seed.value);
        let reseeded = |count: usize| {
            (1..=count as u64).map(move |offset| ScenarioFile {
                seed: Some(Located::new(own.wrapping_add(offset))),
                ..file.clone()
            })
        };
        let model_violates = |file: &ScenarioFile| {
            trial::load(file).is_ok_and(|plan| !trial::triggered(&plan, &[target]).is_empty())
        };
        if target.is_crash() {
            return unknown(Vec::new());
        }
        // Counting stops at an eighth of the seeds, which is enough to call the violation common.
        let common = MODEL_SEEDS / 8;
        let in_model = reseeded(MODEL_SEEDS).filter(model_violates).take(common).count();
        if in_model == 0 {
            return unknown(Vec::new());
        }
        // A rare race in the model does not explain a violation that the server always has.
        if in_model < common && reseeded(SERVER_SEEDS).all(|file| server_violates(&file)) {
            return unknown(vec![self.servers.version()]);
        }
        let mut origin = ViolationOrigin::of(file, target);
        if origin.versions.is_empty() {
            origin.versions.push(self.servers.version());
        }
        origin
    }
}

/// Returns the findings so far, and the next test case to shrink for each signature. Signatures
/// are independent, so the outcome does not depend on the order of the work.
fn select(tally: &Tally, cache: &mut ShrinkCache) -> (Vec<Finding>, Vec<Hit>) {
    let (mut findings, mut queue, mut chosen) = (Vec::<Finding>::new(), Vec::new(), Vec::new());
    for (signature, hits) in &tally.broken {
        let earlier = cache.found.iter().filter(|(hit, _)| hit.0 == *signature);
        let mut seeds: Vec<u64> = earlier.map(|(hit, _)| hit.1).collect();
        let found = |seeds: &[u64]| -> Vec<Finding> {
            let finding = |&seed: &u64| {
                let shrunk = cache.shrunk.get(&(signature.clone(), seed))?.as_ref()?;
                Some(Finding::new(signature, Seed(seed), shrunk))
            };
            seeds.iter().filter_map(finding).collect()
        };
        while let Some(seed) = next_case(hits, &seeds, &found(&seeds)) {
            if !cache.shrunk.contains_key(&(signature.clone(), seed)) {
                queue.push((signature.clone(), seed));
                break;
            }
            seeds.push(seed);
        }
        findings.extend(found(&seeds));
        chosen.extend(seeds.into_iter().map(|seed| ((signature.clone(), seed), Vec::new())));
    }
    cache.found = chosen;
    // If time runs out, each signature should have a finding, starting with the most harmful.
    queue.sort_by_key(|(signature, _)| {
        let harm = tally.broken[signature].worst.map(|it| it.harm);
        let has_finding = findings.iter().any(|it| it.covers(signature));
        (has_finding, signature.promise().is_none(), Reverse(harm))
    });
    (deduplicated(findings), queue)
}

/// Returns the most harmful test case, and after that the simplest one whose faults do not include
/// those of an earlier finding.
fn next_case(hits: &Hits, chosen: &[u64], found: &[Finding]) -> Option<u64> {
    if let Some(worst) = hits.worst.filter(|_| chosen.is_empty()) {
        return Some(worst.seed);
    }
    let mut cases = hits.in_order().into_iter().filter(|_| chosen.len() < CASES_PER_SIGNATURE);
    let next = cases.find(|(kinds, seed)| {
        !chosen.contains(&seed.0) && !found.iter().any(|finding| kinds.resemble(finding.kinds))
    });
    next.map(|(_, seed)| seed.0)
}

/// Merges the findings that have the same known cause, or the same signature and faults. The most
/// harmful one represents the others.
fn deduplicated(mut findings: Vec<Finding>) -> Vec<Finding> {
    findings.sort_by_key(|finding| Reverse(finding.shrunk.harm));
    let mut distinct = BTreeMap::<_, Finding>::new();
    for finding in findings {
        let key = match &finding.cause {
            ViolationCause::Known(weakness) if finding.signature.promise().is_none() => {
                Ok(weakness.id.clone())
            }
            _ => Err((finding.signature.clone(), finding.kinds)),
        };
        let signature = finding.signature.clone();
        let first = distinct.entry(key).or_insert(finding);
        if !first.covers(&signature) {
            first.also.push(signature);
        }
    }
    distinct.into_values().collect()
}
