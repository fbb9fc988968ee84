//! Keeps the findings of other versions out of a campaign.
//!
//! A test case with an upgrade runs a second version besides the requested one. A violation counts
//! only if it occurs on the requested version alone, or if it needs both versions.

use std::collections::BTreeSet;

use crate::campaign::Campaign;
use crate::generate::DEFAULT_VERSION;
use crate::shrink::{self, Effort, ShrunkCase};
use crate::trial;
use crate::trial::change::with_version;
use crate::trial::signature::Signature;
use sim_core::{Seed, Version};
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;
use sim_scenario::{ScenarioFile, ScriptStep};

impl Campaign {
    /// Shrinks the test case for `seed`. Returns `None` if it does not trigger `target`, or if the
    /// violation turns out to belong to another version.
    #[must_use]
    pub fn shrink(&self, seed: Seed, target: &Signature) -> Option<ShrunkCase> {
        Some(self.shrink_and_classify(seed, target)?.with_analysis(target))
    }

    /// Shrinks and names a failure, but runs only the experiments that decide whether it is
    /// new. Returns `None` if the failure does not reproduce, or if it
    /// belongs to the other version of an upgrade.
    #[must_use]
    pub fn shrink_and_classify(&self, seed: Seed, target: &Signature) -> Option<ShrunkCase> {
        if self.profile.is_survival() && target.promise().is_some() {
            return self.counterexample_of_loss(seed, target);
        }
        let file = self.generate_case(seed);
        let plan = trial::load(&file).ok()?;
        let Some(other_version) = self.other_version(&plan) else {
            return self.shrink_file(&file, target);
        };

        // Prefer a reproducer that needs no upgrade.
        if let Some(shrunk) = self.shrink_without_upgrade(&file, target) {
            return Some(shrunk);
        }

        // The shrunk test case usually reproduces more reliably, so compare the versions again.
        let with_upgrade = self.shrink_file(&file, target)?;
        if let Some(shrunk) = self.shrink_without_upgrade(&with_upgrade.file, target) {
            return Some(shrunk);
        }
        if shrink::reproduces(&pinned_to_version(&with_upgrade.file, other_version), target) {
            return None;
        }
        Some(with_upgrade)
    }

    fn shrink_without_upgrade(
        &self,
        file: &ScenarioFile,
        target: &Signature,
    ) -> Option<ShrunkCase> {
        self.shrink_file(&pinned_to_version(file, self.version()), target)
    }

    fn shrink_file(&self, file: &ScenarioFile, target: &Signature) -> Option<ShrunkCase> {
        shrink::shrink_and_classify_with(file, target, Effort::Campaign, self.profile.insight)
    }

    /// Removes the violations that the test case for `seed` triggers on the other version of its
    /// upgrade, but not on the requested version.
    pub(super) fn drop_violations_of_other_version(
        &self,
        seed: Seed,
        plan: &Plan,
        broken: &mut BTreeSet<Signature>,
    ) {
        if broken.is_empty() {
            return;
        }
        let Some(other_version) = self.other_version(plan) else { return };

        let file = self.generate_case(seed);
        let on_other = violations_on_version(&file, other_version, broken);
        let on_both = violations_on_version(&file, self.version(), &on_other);
        for signature in on_other.difference(&on_both) {
            broken.remove(signature);
        }
    }

    /// Returns the name of the version that the campaign tests.
    #[must_use]
    pub fn version(&self) -> &str {
        let given = self.profile.version;
        self.base.as_ref().map_or(given.unwrap_or(DEFAULT_VERSION), |base| base.version(given))
    }

    /// Returns the version that `plan` upgrades from or to, whichever is not the requested one. Returns
    /// `None` if the user's script does the upgrade.
    fn other_version(&self, plan: &Plan) -> Option<&'static str> {
        let procedures = self.base.iter().filter(|base| base.has_procedure());
        let mut scripted =
            procedures.flat_map(|base| &base.script).flat_map(|it| &it.executed_steps);
        if scripted.any(|(_, planned)| matches!(planned.step, Step::Upgrade(..))) {
            return None;
        }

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
fn pinned_to_version(file: &ScenarioFile, version: &str) -> ScenarioFile {
    let mut file = with_version(file.clone(), version);
    file.script.value.steps.retain(|step| match &step.value {
        ScriptStep::Line(line) => !line.starts_with("upgrade "),
        ScriptStep::Repeat(_) => true,
    });
    file
}

/// Returns the `targets` that `file` triggers when all nodes stay on `version`.
fn violations_on_version(
    file: &ScenarioFile,
    version: &str,
    targets: &BTreeSet<Signature>,
) -> BTreeSet<Signature> {
    if targets.is_empty() {
        return BTreeSet::new();
    }
    let Ok(plan) = trial::load(&pinned_to_version(file, version)) else { return BTreeSet::new() };
    trial::triggered_violations(&plan, &Vec::from_iter(targets))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BaseScenario, Profile};

    #[test]
    fn only_a_generated_upgrade_has_another_version() {
        let text = "cluster = { masters = 3, replicas-per-master = 1, formed = true }
                    script.steps = ['upgrade 7003 to redis-7.0', 'restart 7003']";
        let plan = trial::read(text).unwrap();
        let other_version =
            |base| Campaign { profile: Profile::default(), base }.other_version(&plan);

        assert_eq!(other_version(None), Some("redis-7.0"));
        assert_eq!(other_version(BaseScenario::of(trial::parse(text).unwrap()).ok()), None);
    }
}
