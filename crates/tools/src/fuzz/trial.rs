//! A plan is run, and invariants are held against it.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use crate::fuzz::reached::Reached;
use crate::fuzz::signature::Signature;
use sim_engine::invariants::{Invariant, Report};
use sim_engine::world::Observer;
use sim_runner::runner::record::{Ending, Silence};
use sim_runner::runner::{self, LateSeed, Options};
use sim_scenario::diagnostic::Rejected;
use sim_scenario::file::ScenarioFile;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::Step;
use sim_store::time::{EventId, Time};

/// What came of a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrialResult {
    /// How the run ended.
    pub ending: Ending,
    /// What was broken.
    pub broken: BTreeSet<Signature>,
    /// What was found.
    pub report: Report,
    /// Which rules have come into play.
    pub reached: Reached,
}

/// Makes a plan of what a file says.
///
/// # Errors
/// If it is none.
pub fn load(file: &ScenarioFile) -> Result<Plan, Box<Rejected>> {
    read(&text(file))
}

/// The text that a plan is run as.
pub(super) fn text(file: &ScenarioFile) -> String {
    file.to_toml().unwrap_or_default()
}

/// Makes a plan of its text.
pub(super) fn read(text: &str) -> Result<Plan, Box<Rejected>> {
    sim_scenario::load("plan.toml", text.as_bytes(), &[])
}

/// The invariants that a plan expects to hold: those of its last step that expects any, or else all.
#[must_use]
pub fn expected(plan: &Plan) -> Vec<Invariant> {
    let which = |step: &PlannedStep| match &step.step {
        Step::ExpectInvariants(which) => Some(which.clone()),
        _ => None,
    };
    plan.steps.iter().rev().find_map(which).unwrap_or_else(|| Invariant::ALL.to_vec())
}

/// The same plan with nodes that follow every rule. None, if they do already.
#[must_use]
pub fn without_defects(file: &ScenarioFile) -> Option<ScenarioFile> {
    let mut sound = file.clone();
    if let Some(cluster) = &mut sound.cluster {
        cluster.value.defects = None;
    }
    for node in &mut sound.node {
        node.value.defects = None;
    }
    (sound != *file).then_some(sound)
}

/// The same plan with nodes that follow just the rules of their version. None, if they do already.
pub(super) fn without_changed_rules(file: &ScenarioFile) -> Option<ScenarioFile> {
    let mut usual = file.clone();
    usual.cluster.as_mut()?.value.rules.take()?;
    Some(usual)
}

/// Runs a plan, no longer than anything could come of it.
#[must_use]
pub fn judge(plan: &Plan) -> TrialResult {
    run(plan, true)
}

/// Runs a plan to its end, as `sim run` does.
#[must_use]
pub fn judge_to_the_end(plan: &Plan) -> TrialResult {
    run(plan, false)
}

/// Which of these a plan breaks, as [`judge`] finds. It is run no longer than until all of them are broken.
pub(super) fn broken_of(plan: &Plan, targets: &[&Signature]) -> BTreeSet<Signature> {
    run_for(plan, targets, options(true), None).broken
}

/// Whether a plan breaks an invariant in this way if its run goes on with another seed.
pub(super) fn breaks_with(plan: &Plan, target: &Signature, late_seed: LateSeed) -> bool {
    !run_for(plan, &[target], options(true), Some(late_seed)).broken.is_empty()
}

/// Whether a plan breaks an invariant in this way until then, both as [`judge`] and as [`judge_to_the_end`] find.
pub(super) fn breaks(plan: &Plan, target: &Signature, until: Option<Time>) -> bool {
    let run =
        |ends_at_rest| run_for(plan, &[target], Options { until, ..options(ends_at_rest) }, None);
    let early = run(true);
    // What is broken before a run could end early is also broken in the whole run: until then they are the same.
    !early.broken.is_empty() && (early.is_cut_short || !run(false).broken.is_empty())
}

/// When an event of a plan breaks an invariant in this way. Nothing, if it is broken because something does not happen.
pub(super) fn find_breach(plan: &Plan, target: &Signature) -> Option<Option<Time>> {
    let is_broken = |report: &Report| report.breaches().any(|it| target.is_of(it));
    let report = runner::run_until_broken(plan, &options(true), None, &is_broken).report?;
    let breach = report.breaches().find(|breach| target.is_of(breach))?;
    Some((breach.event != EventId::OUTSIDE).then_some(breach.at))
}

/// How many events a run of a plan has.
pub(super) fn length(plan: &Plan) -> u64 {
    runner::run(plan, &options(true), &mut Silence).summary.stats.events
}

/// What came of a run that was to show only whether some invariants are broken.
struct SoughtBreaches {
    /// Those of them that were.
    broken: BTreeSet<Signature>,
    /// All of them were broken before the run was over.
    is_cut_short: bool,
}

fn run_for(
    plan: &Plan,
    targets: &[&Signature],
    options: Options,
    late_seed: Option<LateSeed>,
) -> SoughtBreaches {
    let is_broken =
        |report: &Report, target: &Signature| report.breaches().any(|it| target.is_of(it));
    let is_enough = |report: &Report| targets.iter().all(|target| is_broken(report, target));
    let finished = runner::run_until_broken(plan, &options, late_seed, &is_enough);
    let report = finished.report.unwrap_or_default();
    let broken = targets.iter().copied().filter(|target| is_broken(&report, target));
    SoughtBreaches {
        broken: broken.cloned().collect(),
        is_cut_short: finished.summary.ending == Ending::Unheard,
    }
}

fn options(ends_at_rest: bool) -> Options {
    Options { judged: true, without_logs: true, ends_at_rest, ..Options::default() }
}

/// Which invariants a plan breaks while something else observes it.
pub(super) fn watch(plan: &Plan, observer: Box<dyn Observer>) -> Report {
    let finished = runner::run_watched(plan, &options(true), &mut Silence, Some(observer));
    finished.report.unwrap_or_default()
}

fn run(plan: &Plan, ends_at_rest: bool) -> TrialResult {
    let options = options(ends_at_rest);
    let reached = Rc::new(RefCell::new(Reached::default()));
    let observer = Some(Box::new(Rc::clone(&reached)) as Box<dyn Observer>);
    let finished = runner::run_watched(plan, &options, &mut Silence, observer);
    let report = finished.report.unwrap_or_default();
    let broken = report.breaches().map(Signature::of).collect();
    TrialResult { ending: finished.summary.ending, broken, report, reached: reached.take() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzz::campaign::Campaign;
    use crate::fuzz::profile::Profile;
    use sim_store::rng::Seed;

    #[test]
    fn a_drawn_plan_runs_as_its_text_does() {
        for (version, seed) in ["6.2.3", "redis-8.10", "valkey-9.1"].into_iter().cycle().zip(0..12)
        {
            let mut profile = Profile::default();
            profile.version = Some(version);
            let case = crate::fuzz::draw::case(Seed(seed), &profile, None);
            let run = |plan: Plan| runner::run(&plan, &options(true), &mut Silence);
            let direct = run(case.plan().unwrap());
            let written = run(load(&case.into_file()).unwrap());
            assert_eq!(direct.summary.fingerprint, written.summary.fingerprint, "{seed}");
            assert_eq!(direct.report, written.report, "{seed}");
        }
    }

    #[test]
    fn a_run_for_one_answer_gives_that_of_whole_runs() {
        let campaign = Campaign { profile: Profile::default(), ground: None };
        let mut asked = 0;
        for seed in 0..8 {
            let plan = load(&campaign.plan(Seed(seed))).unwrap();
            let (early, whole) = (judge(&plan).broken, judge_to_the_end(&plan).broken);
            for target in early.union(&whole) {
                let is_in_both = early.contains(target) && whole.contains(target);
                assert_eq!(breaks(&plan, target, None), is_in_both, "{seed}: {target}");
                assert_eq!(broken_of(&plan, &[target]).contains(target), early.contains(target));
                if let Some(at) = find_breach(&plan, target).flatten().filter(|_| is_in_both) {
                    let [before, then] = [Time(at.0 - 1), at].map(Some);
                    assert!(!breaks(&plan, target, before), "{seed}: {target}");
                    assert!(breaks(&plan, target, then), "{seed}: {target}");
                }
                asked += 1;
            }
        }
        assert!(asked > 0);
    }
}
