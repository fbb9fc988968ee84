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
#[cfg(test)]
mod tests;
mod windows;

use rayon::prelude::*;

use crate::campaign::Campaign;
use crate::campaign::exposure::{Exposure, ScriptCaseId};
use crate::campaign::tally::Tally;
use crate::trial::PhaseProgress;
use procedure::Procedure;
use search::Search;
use sim_runner::runner::cancellation;
use sim_scenario::file::ScenarioFile;

impl Campaign {
    /// Injects the faults on the current rayon pool. `tally` has the results of the other test cases,
    /// and `lines` the number of each line of the script. Returns `None` if its run cannot be forked.
    pub(crate) fn search_exposure(
        &self,
        tally: &Tally,
        lines: &[usize],
        progress: &PhaseProgress,
    ) -> Option<Exposure> {
        let own = Procedure::of(self, None)?;
        let variations = seeds::variations(&own);
        let survey = points::survey(&own);
        let survey_of = |variation: &seeds::Variation| {
            let procedure = Procedure::of(self, Some(variation.seed))?;
            let mut survey = points::survey(&procedure)?;
            variation.narrow(&procedure, &mut survey);
            Some((procedure, survey))
        };
        let others: Vec<_> = variations.par_iter().filter_map(survey_of).collect();
        if cancellation::is_cancelled() {
            let promises = own.promises.iter().filter(|promise| !promise.is_unpromised);
            let promises = promises.map(|promise| promise.text.clone()).collect();
            return Some(Exposure { promises, is_cut_short: true, ..Exposure::default() });
        }

        // All searches are set up first, so that the progress knows the whole work.
        let survey = survey?;
        let first = Search::new(&own, &survey, tally, progress);
        let searches =
            others.iter().map(|(other, survey)| Search::new(other, survey, tally, progress));
        let searches = Vec::from_iter(searches);

        let mut exposure = windows::summarise(&own, &survey, first.run(), lines);
        for ((procedure, survey), search) in others.iter().zip(searches) {
            exposure.merge(windows::summarise(procedure, survey, search.run(), lines));
        }
        exposure.mark_repetitions(&own);
        Some(exposure)
    }

    /// Returns the scenario of a fault during the script, or `None` if there is no such test case.
    #[must_use]
    pub fn exposure_case(
        &self,
        ScriptCaseId { seed, number }: ScriptCaseId,
    ) -> Option<ScenarioFile> {
        let procedure = Procedure::of(self, Some(seed?))?;
        let survey = points::survey(&procedure)?;
        let point = survey.points.get(number / procedure.losses.len())?;
        let loss = &procedure.losses[number % procedure.losses.len()];

        let nodes = point.state.layout.victims(&loss.domain.nodes)?;
        let case = procedure.case(&survey.stops[point.stop], point, Some((loss.fault, &nodes)));
        let is_fault = |index, _: &str| index >= case.first_fault_line;
        let named = loss.domain.named_in(&case.file, is_fault);
        Some(named.unwrap_or(case.file))
    }
}
