//! Keeps the findings of other versions out of a campaign.
//!
//! A test case with an upgrade runs a second version besides the requested one. A violation counts
//! only if it occurs on the requested version alone, or if it needs both versions.

use std::collections::BTreeSet;

use crate::campaign::Campaign;
use crate::generate::{OLDEST, with_version};
use crate::shrink::{self, Effort, Shrunk};
use crate::signature::Signature;
use crate::trial;
use sim_scenario::file::{ScenarioFile, ScriptStep};
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;
use sim_store::rng::Seed;
use sim_store::rules::Version;

impl Campaign {
    /// Shrinks the test case for `seed`. Returns `None` if it does not trigger `target`, or if the
    /// violation turns out to belong to another version.
    #[must_use]
    pub fn shrink(&self, seed: Seed, target: &Signature) -> Option<Shrunk> {
        Some(self.shrink_and_name(seed, target)?.analysed(target))
    }

    /// Like [`Campaign::shrink`], but without the affected versions and the rule for a new finding.
    #[must_use]
    pub fn shrink_and_name(&self, seed: Seed, target: &Signature) -> Option<Shrunk> {
        let file = self.plan(seed);
        let Some(other) = self.other_version(&trial::load(&file).ok()?) else {
            return shrink::named(&file, target, Effort::Campaign);
        };
        let on_own_version =
            |file| shrink::named(&only_on(file, self.version()), target, Effort::Campaign);
        if let Some(shrunk) = on_own_version(&file) {
            return Some(shrunk);
        }
        let shrunk = shrink::named(&file, target, Effort::Campaign)?;
        // The shrunk test case usually reproduces more reliably, so compare the versions again.
        on_own_version(&shrunk.file).or_else(|| {
            (!shrink::reproduces(&only_on(&shrunk.file, other), target)).then(|| shrunk.clone())
        })
    }

    /// Removes the violations that the test case for `seed` triggers on the other version of its
    /// upgrade, but not on the requested version.
    pub(crate) fn drop_foreign(&self, seed: Seed, plan: &Plan, broken: &mut BTreeSet<Signature>) {
        let Some(other) = self.other_version(plan).filter(|_| !broken.is_empty()) else { return };
        let file = self.plan(seed);
        let triggered = |version, targets: &BTreeSet<Signature>| {
            if targets.is_empty() {
                return BTreeSet::new();
            }
            let plan = trial::load(&only_on(&file, version));
            let targets = Vec::from_iter(targets);
            plan.map(|plan| trial::triggered(&plan, &targets)).unwrap_or_default()
        };
        let on_other = triggered(other, broken);
        let foreign = &on_other - &triggered(self.version(), &on_other);
        broken.retain(|signature| !foreign.contains(signature));
    }

    fn version(&self) -> &str {
        let given = self.profile.version;
        self.ground.as_ref().map_or(given.unwrap_or(OLDEST), |base| base.version(given))
    }

    /// Returns the version that `plan` upgrades from or to, whichever is not the requested one.
    fn other_version(&self, plan: &Plan) -> Option<&'static str> {
        let to = plan.steps.iter().find_map(|planned| match planned.step {
            Step::Upgrade(_, to) => Some(to),
            _ => None,
        })?;
        let is_requested = Version::named(self.version()) == Some(to);
        let other = if is_requested { plan.nodes.first()?.config.version } else { to };
        Some(other.name())
    }
}

/// Returns a copy of `file` in which the nodes start on `version` and are never upgraded.
fn only_on(file: &ScenarioFile, version: &str) -> ScenarioFile {
    let mut file = with_version(file.clone(), version);
    let is_upgrade = |step: &_| matches!(step, ScriptStep::Line(it) if it.starts_with("upgrade "));
    file.script.value.steps.retain(|step| !is_upgrade(&step.value));
    file
}
