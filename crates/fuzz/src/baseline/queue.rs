//! Generates the cases of a search, and alternates between their two kinds.

use std::ops::RangeInclusive;

use crate::baseline::{BuildPair, CaseId, ComparedCase};
use crate::campaign::Campaign;
use crate::model_check::{Breadth, generate};
use sim_core::{Seed, SharedSort};
use sim_scenario::diagnostic::Rejected;

/// The batches of random scenarios for each batch of test cases, which cost several times as much.
const RANDOM_BATCHES: usize = 12;
/// The number of random scenarios that are generated at once, and then run cheapest first.
const RANDOM_WINDOW: usize = 500;

type CaseBatch = Vec<(CaseId, ComparedCase)>;

/// The kinds of cases that a search runs for each seed.
#[derive(Debug, Clone, Copy)]
pub struct SearchStages<'a> {
    /// The source of test cases, which are checked for violations.
    pub fault_campaign: Option<&'a Campaign>,
    /// Whether the outcomes of random scenarios are compared.
    pub compares_outcomes: bool,
}

pub(super) struct SearchQueue<'a> {
    stages: SearchStages<'a>,
    fault_seeds: RangeInclusive<u64>,
    random_seeds: RangeInclusive<u64>,
    window: CaseBatch,
    batch_count: usize,
}

impl<'a> SearchQueue<'a> {
    pub(super) fn new(stages: SearchStages<'a>, seeds: RangeInclusive<u64>) -> SearchQueue<'a> {
        SearchQueue {
            stages,
            fault_seeds: seeds.clone(),
            random_seeds: seeds,
            window: Vec::new(),
            batch_count: 0,
        }
    }

    /// Returns up to `size` cases, or none once all seeds are used.
    pub(super) fn next_batch(
        &mut self,
        size: usize,
        builds: &BuildPair,
    ) -> Result<CaseBatch, Box<Rejected>> {
        if self.stages.compares_outcomes && self.window.is_empty() {
            self.fill_window(builds)?;
        }

        let is_fault_batch =
            self.window.is_empty() || self.batch_count.is_multiple_of(RANDOM_BATCHES + 1);
        self.batch_count += 1;
        if is_fault_batch
            && !self.fault_seeds.is_empty()
            && let Some(campaign) = self.stages.fault_campaign
        {
            let mut batch = Vec::new();
            for seed in self.fault_seeds.by_ref().take(size).map(Seed) {
                batch.push((
                    CaseId::Generated(seed),
                    ComparedCase::generated(campaign.generate_case(seed), builds)?,
                ));
            }
            return Ok(batch);
        }
        Ok(self.window.drain(..size.min(self.window.len())).collect())
    }

    fn fill_window(&mut self, builds: &BuildPair) -> Result<(), Box<Rejected>> {
        for seed in self.random_seeds.by_ref().take(RANDOM_WINDOW).map(Seed) {
            let file = generate::case(seed, builds.new.version(), Breadth::Wide);
            self.window.push((CaseId::Random(seed), ComparedCase::random(file)?));
        }
        self.window.shared_sort_by_key(|(_, case)| case.cost_per_step());
        Ok(())
    }
}
