//! Finds the parts of a script during which one fault breaks a promise.
//!
//! The script runs once, and `points` notes where its cluster changes. At each point, `search` forks
//! the run for each failure domain and each kind of fault. The command that is running continues,
//! but no later step runs (`procedure`). `windows` merges the fatal points. If a procedure passes
//! through other layouts with other `seeds`, the parts that differ are searched too.
//!
//! *Architecture invariant:* every test case is an ordinary scenario, and its fork gives the same
//! result as its run from the start.

mod points;
mod procedure;
mod requests;
mod search;
mod seeds;
mod targets;
#[cfg(test)]
mod tests;
mod windows;

use rayon::prelude::*;

use crate::campaign::Campaign;
use crate::campaign::exposure::{ExposureResults, ScriptCaseId};
use crate::campaign::stats::CampaignStats;
use crate::exhaustive::domains::name_in_same_faults;
use crate::trial::PhaseProgress;
use procedure::Procedure;
use search::ExposureSearch;
use sim_runner::cancellation;
use sim_scenario::ScenarioFile;

impl Campaign {
    /// Injects the faults on the current rayon pool. `stats` has the results of the other test cases,
    /// and `lines` the number of each line of the script. Returns `None` if its run cannot be forked.
    pub(crate) fn search_exposure(
        &self,
        stats: &CampaignStats,
        lines: &[usize],
        progress: &PhaseProgress,
    ) -> Option<ExposureResults> {
        let own = Procedure::of(self, None)?;
        let variations = seeds::variations(&own);
        let survey = points::scan_script(&own);
        let scan_of = |variation: &seeds::SeedVariation| {
            let procedure = Procedure::of(self, Some(variation.seed))?;
            let mut survey = points::scan_script(&procedure)?;
            variation.restrict_targets(&procedure, &mut survey);
            Some((procedure, survey))
        };
        let others: Vec<_> = variations.par_iter().filter_map(scan_of).collect();
        if cancellation::is_cancelled() {
            let promises = own.promises.iter().filter(|promise| !promise.is_implicit);
            let promises = promises.map(|promise| promise.text.clone()).collect();
            return Some(ExposureResults {
                promises,
                timed_out: true,
                ..ExposureResults::default()
            });
        }

        // All searches are set up first, so that the progress knows the whole work.
        let survey = survey?;
        let first = ExposureSearch::new(&own, &survey, stats, progress);
        let searches = others
            .iter()
            .map(|(other, survey)| ExposureSearch::new(other, survey, stats, progress));
        let searches = Vec::from_iter(searches);

        let mut exposure = windows::summarise(&own, &survey, first.run(), lines);
        for ((procedure, survey), search) in others.iter().zip(searches) {
            exposure.merge(windows::summarise(procedure, survey, search.run(), lines));
        }
        exposure.mark_duplicates(&own);
        Some(exposure)
    }

    /// Returns the scenario of a fault during the script, or `None` if there is no such test case.
    #[must_use]
    pub fn exposure_case(
        &self,
        ScriptCaseId { seed, number }: ScriptCaseId,
    ) -> Option<ScenarioFile> {
        let procedure = Procedure::of(self, Some(seed?))?;
        let survey = points::scan_script(&procedure)?;
        let point = survey.points.get(number / procedure.losses.len())?;
        let loss = &procedure.losses[number % procedure.losses.len()];

        let nodes = point.state.layout.affected_members(&loss.domain.nodes)?;
        let case =
            procedure.case(&survey.prefixes[point.prefix], point, Some((loss.fault, &nodes)));
        let file = case.file(&procedure);
        let first_fault_line = file.script.value.steps.len() - case.lines_from_fault;
        let named = name_in_same_faults(&loss.domain, &file, |index, _| index >= first_fault_line);
        Some(named.unwrap_or(file))
    }
}
