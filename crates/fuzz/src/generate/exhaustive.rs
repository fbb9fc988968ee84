//! Turns the schedules of an exhaustive search into test cases.

use std::sync::Arc;

use crate::base::parsed_setup::ParsedSetup;
use crate::base::script::UserScript;
use crate::base::{BaseScenario, InvalidBaseScenario};
use crate::exhaustive::survival::{EquivalentFaults, SurvivalSearch};
use crate::exhaustive::{InvalidSearch, ScheduleSpace, SearchBounds};
use crate::generate::{NODE_TIMEOUT_DIRECTIVE, TestCase, settings};
use crate::profile::Profile;
use sim_core::{Seed, Span};
use sim_scenario::{ClusterTable, Directive, Directives, Located, ScenarioFile};

impl ScheduleSpace {
    pub(crate) fn new(
        base: BaseScenario,
        profile: &Profile,
        bounds: SearchBounds,
    ) -> Result<ScheduleSpace, InvalidSearch> {
        bounds.validate(base.timeout())?;

        // The profile can change versions and add workloads, so the symmetries are read from a test
        // case.
        let faultless = base.test_case(profile, Seed(0), Vec::new(), Span::ZERO);
        let mut plan = faultless.plan().map_err(InvalidSearch::Rejected)?;
        if let Some(procedure) = &base.procedure {
            procedure.update_configs(&mut plan);
        }
        let setup = base.script.as_deref().map(UserScript::setup).unwrap_or_default();
        let mut space = if bounds.survival_units.is_empty() {
            ScheduleSpace::enumerate(base, &plan, bounds)?
        } else {
            let faults = if profile.prunes_search {
                EquivalentFaults::Merged
            } else {
                EquivalentFaults::Kept
            };
            ScheduleSpace::of_domains(base, &plan, bounds, faults)?
        };
        if !setup.is_empty() {
            let file = faultless.into_file();
            let later_entries = file.script.value.steps.len() - setup.len();
            space.parsed_setup = ParsedSetup::new(&file, later_entries).map(Arc::new);
        }
        Ok(space)
    }

    /// Returns the test case with the number `seed`.
    pub(crate) fn case(&self, seed: Seed, profile: &Profile) -> TestCase {
        let mut case = if let Some(survival) = &self.survival {
            self.case_of_loss(survival, seed, profile)
        } else {
            let (steps, end) = self.schedule(seed.0);
            self.base().test_case(profile, seed, steps, end)
        };
        case.parsed_setup.clone_from(&self.parsed_setup);
        case
    }

    fn case_of_loss(&self, survival: &SurvivalSearch, seed: Seed, profile: &Profile) -> TestCase {
        let loss = survival.loss(seed);
        let is_partial = loss.kind.partial_shape().is_some();
        let is_data_only = !survival.counts_outage(loss);
        let base = self.base().for_profile(profile);
        let cooldown =
            if is_data_only { base.data_only_cooldown() } else { base.client_cooldown(true) };

        let (steps, end) = survival.schedule(seed, cooldown.duration);
        let mut case = base.into_case(profile, profile.version, seed, steps, end, cooldown);
        case.scope.is_data_only = is_data_only;
        case.scope.has_unhealed_cut = is_partial && !is_data_only;
        case.uses_short_paths = true;
        if self.base().shares_setup() {
            let round = survival.round(seed);
            let procedure = self.base().procedure.as_ref();
            let seed = procedure.map_or(round, |procedure| procedure.seed_of_round(round));
            case.settings.seed = Some(Located::new(seed));
        }

        // The schedule decides which sides the clients reach, and whether they leave a master.
        for Located { value: workload, .. } in &mut case.settings.workload {
            workload.beside = None;
            if is_partial {
                workload.refresh_on_clusterdown = Some(Located::new(true));
            }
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
    let timeout = timeout
        .map(|timeout| Directive::new(NODE_TIMEOUT_DIRECTIVE, timeout.as_millis().to_string()));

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
