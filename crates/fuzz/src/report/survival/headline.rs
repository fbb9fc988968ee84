//! The first line of the report. For a procedure, it answers the first of three questions whose answer
//! is bad: whether the script works and keeps its data as written, whether the cluster that it leaves
//! survives each loss, and whether it survives a loss at each point.

use crate::campaign::exposure::{Example, Exposure};
use crate::campaign::verdict::CampaignStatus;
use crate::exhaustive::PartitionUnit;
use crate::exhaustive::survival::{Loss, LossKind};
use crate::report::exhaustive::alternatives;
use crate::report::survival::bounds::replaced_steps;
use crate::report::survival::{SurvivalReport, held};
use sim_scenario::units::plural;

impl SurvivalReport<'_> {
    /// Returns the verdict, unless it is about something else than the failure domains.
    pub(in crate::report) fn headline(&self) -> Option<String> {
        if let Some(failure) = self.written_failure() {
            let verb = if failure.promise.is_some() { "breaks a promise" } else { "fails" };
            return Some(format!("FAILED: the script {verb} without any fault"));
        }

        let is_procedure = self.written().is_some();
        let is_exposed = self.exposure().is_some_and(Exposure::is_exposed);
        let stays_exposed = self.exposure_after_script().is_some();
        let status = self.report.status();
        let verdict = match status {
            CampaignStatus::BrokenPromise => {
                let when = if is_procedure { "after the script, " } else { "" };
                let own_loss = self.own_loss().map(|loss| format!("; without any fault, {loss}"));
                let own_loss = own_loss.unwrap_or_default();
                return Some(format!("FAILED: {when}{}{own_loss}", self.first_failure()?));
            }
            CampaignStatus::Exposed | CampaignStatus::Passed if is_procedure => {
                self.verdict_on_procedure()
            }
            CampaignStatus::Exposed | CampaignStatus::Passed if stays_exposed => {
                format!("EXPOSED after the script: {}", self.exposure_after_script()?)
            }
            CampaignStatus::Passed if is_exposed => {
                "PASSED in steady state, but EXPOSED during the script".to_owned()
            }
            CampaignStatus::Passed => self.pass(),
            _ => return None,
        };
        Some([vec![verdict], self.omissions()].concat().join("; "))
    }

    fn verdict_on_procedure(&self) -> String {
        if let Some(loss) = self.own_loss() {
            return format!("LOSES DATA without any fault: {loss}");
        }
        if let Some(failure) = self.exposure_after_script() {
            return format!("EXPOSED after the script: {failure}");
        }
        let Some(exposure) = self.exposure().filter(|exposure| exposure.cases > 0) else {
            return format!("{} after the script", self.pass());
        };
        if exposure.is_exposed() {
            let after = if self.fatal_domains().is_empty() {
                "survives"
            } else {
                "keeps its promises after"
            };
            return format!(
                "EXPOSED during the script; the cluster that it leaves {after} each loss"
            );
        }
        let when = if exposure.is_complete() { "during or after" } else { "after" };
        format!("{} {when} the script", self.pass())
    }

    /// Describes a window that never closes, unless a test case has already failed. The test cases miss
    /// it if it needs the script's own faults, or another seed.
    pub(in crate::report) fn exposure_after_script(&self) -> Option<String> {
        if self.report.status() == CampaignStatus::BrokenPromise {
            return None;
        }
        let window = self.exposure()?.windows.iter().find(|window| window.stays_open())?;
        let Example { domain, id, .. } = &window.example;
        let seeds = match (self.written(), window.seeds) {
            (None, _) => String::new(),
            (Some(written), Some(seeds)) => format!("with {seeds} of {} seeds, ", written.seeds),
            (Some(_), None) => format!("with seed {}, ", id.seed?),
        };
        Some(format!("{seeds}it leaves a cluster in which a fault of {domain} is fatal"))
    }

    fn first_failure(&self) -> Option<String> {
        let finding = self.first_counterexample()?;
        let fault = self.describe(self.survival.loss(finding.seed));
        if self.shortage(finding).is_some() {
            return Some(format!("the cluster does not survive {fault}"));
        }
        Some(format!("{fault} breaks a promise"))
    }

    fn pass(&self) -> String {
        // The other faults check only the promises about data, by default.
        let is_loss_or_restart = |loss: &Loss| {
            matches!(loss.kind, LossKind::Kill | LossKind::CutOff | LossKind::Restart)
        };
        let cases = self.tested(is_loss_or_restart).cases;
        let mut promises = self.report.verdict.promises.iter().filter(|result| result.is_fuzzed());
        let has_checked_all =
            promises.all(|result| cases.iter().all(|(_, case)| held(case, result.step())));
        let promise = if has_checked_all { "promise" } else { "promise that could be checked" };

        let faults = if self.survival.has(LossKind::Restart) { "loss or restart" } else { "loss" };
        let units = alternatives(self.units().into_iter().map(PartitionUnit::singular));
        format!("PASSED: no {promise} is broken by the {faults} of any {units}")
    }

    /// Returns the caveats that follow the verdict, such as steps that were not tested.
    fn omissions(&self) -> Vec<String> {
        let mut clauses = Vec::new();
        let Some(base) = &self.campaign.ground else { return clauses };
        if let Some(written) = self.written()
            && let Some(failed) = &written.unfinished
        {
            let share = format!("{} of {} seeds", failed.seeds, written.seeds);
            clauses.push(format!("the script does not finish with {share}"));
        }

        match self.exposure() {
            Some(exposure) if exposure.is_cut_short => {
                clauses.push("the time ran out during the script".to_owned());
            }
            Some(exposure) if exposure.is_complete() => {}
            Some(exposure) if exposure.cases > 0 => {
                clauses.push("not all faults during the script were judged".to_owned());
            }
            _ if base.has_untouched_operation() => {
                clauses.push("no fault met the script's operations".to_owned());
            }
            _ => {}
        }

        let has_outage = self.exposure().is_some_and(|exposure| !exposure.outages.is_empty());
        if has_outage || (self.written().is_some() && !self.unpromised_outages().is_empty()) {
            clauses.push("no promise covers an outage that never ends".to_owned());
        }
        let replaced = replaced_steps(base).len();
        if replaced > 0 {
            clauses.push(format!("the faults replace {} of the script", plural(replaced, "step")));
        }
        clauses
    }
}
