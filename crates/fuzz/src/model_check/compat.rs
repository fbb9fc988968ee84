//! The released methods of a campaign, which use basic scenarios.

use std::ops::Range;

use crate::model_check::{Breadth, Campaign, CampaignError, CaseResult};
use sim_scenario::diagnostic::Rejected;
use sim_scenario::file::ScenarioFile;
use sim_store::rng::Seed;

#[doc(hidden)]
impl Campaign<'_> {
    pub fn run(
        &self,
        seeds: Range<u64>,
        done: &(dyn Fn(&CaseResult) + Sync),
    ) -> Result<Vec<CaseResult>, CampaignError> {
        self.run_with(Breadth::Basic, seeds, done)
    }

    pub fn validate(&self, seeds: Range<u64>) -> Result<(), Box<Rejected>> {
        self.validate_with(Breadth::Basic, seeds)
    }

    pub fn scenario(&self, seed: Seed) -> Result<ScenarioFile, Box<Rejected>> {
        self.scenario_with(Breadth::Basic, seed)
    }
}
