//! Turns the schedules of an exhaustive search into test cases.

use crate::base::{BaseScenario, InvalidBaseScenario};
use crate::exhaustive::{InvalidSearch, Numbering, ScheduleSpace, SearchBounds};
use crate::generate::{TIMEOUT, TestCase, settings};
use crate::profile::Profile;
use sim_scenario::file::{ClusterTable, Directive, Directives, ScenarioFile};
use sim_scenario::located::Located;
use sim_store::rng::Seed;
use sim_store::time::Span;

impl ScheduleSpace {
    pub(crate) fn new(
        base: BaseScenario,
        profile: &Profile,
        bounds: SearchBounds,
        numbering: Numbering,
    ) -> Result<ScheduleSpace, InvalidSearch> {
        bounds.validate(base.timeout())?;

        // The profile can change versions and add workloads, so the symmetries are read from a test
        // case.
        let faultless = base.test_case(profile, Seed(0), Vec::new(), Span::ZERO);
        let plan = faultless.plan().map_err(InvalidSearch::Rejected)?;
        if !bounds.survive.is_empty() {
            return ScheduleSpace::of_domains(base, &plan, bounds);
        }
        ScheduleSpace::enumerate(base, &plan, bounds, numbering)
    }

    /// Returns the test case with the number `seed`.
    pub(crate) fn case(&self, seed: Seed, profile: &Profile) -> TestCase {
        let Some(survival) = &self.survival else {
            let (steps, end) = self.schedule(seed.0);
            return self.base().test_case(profile, seed, steps, end);
        };

        let (steps, end) = survival.schedule(seed);
        let mut case = self.base().test_case(profile, seed, steps, end);
        case.scope.is_data_only = survival.loss(seed).is_data_only();
        // The schedule decides which sides the clients reach.
        for workload in &mut case.settings.workload {
            workload.value.beside = None;
        }
        case
    }
}

/// Returns the smallest cluster of the profile, with its median node timeout and the settings that
/// the profile does not vary.
pub(crate) fn smallest_cluster(profile: &Profile) -> Result<BaseScenario, InvalidBaseScenario> {
    let mut timeouts = profile.node_timeouts.clone();
    timeouts.sort_unstable();
    let timeout = timeouts.get(timeouts.len() / 2);
    let timeout = timeout.map(|timeout| Directive::new(TIMEOUT, timeout.as_millis().to_string()));

    // A setting with a single value is the same for every seed.
    let mut fixed = profile.settings.clone();
    fixed.retain(|setting| setting.values.len() == 1);
    let settings = settings::generate(Seed(0), &fixed, profile.version);

    let (min_masters, _) = profile.masters;
    let (min_replicas, _) = profile.replicas;
    BaseScenario::of(ScenarioFile {
        config: Directives(timeout.into_iter().chain(settings).collect()),
        cluster: Some(Located::new(ClusterTable {
            masters: Located::new(min_masters),
            replicas_per_master: Some(Located::new(min_replicas)),
            formed: Some(Located::new(true)),
            version: profile.version.map(|version| Located::new(version.to_owned())),
            ..ClusterTable::default()
        })),
        ..ScenarioFile::default()
    })
}
