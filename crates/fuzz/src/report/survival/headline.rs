//! The first line of the report. For a procedure, it answers the first of three questions whose answer
//! is bad: whether the script works and keeps its data as written, whether the cluster that it leaves
//! survives each loss, and whether it survives a loss at each point.

use crate::campaign::exposure::ExposureResults;
use crate::campaign::verdict::CampaignStatus;
use crate::exhaustive::PartitionUnit;
use crate::exhaustive::survival::{SurvivalFault, SurvivalFaultKind};
use crate::report::exhaustive::join_with_or;
use crate::report::survival::bounds::replaced_steps;
use crate::report::survival::{SurvivalReport, promise_passed};
use sim_scenario::units::plural;

impl SurvivalReport<'_> {
    /// Returns the verdict, unless it is about something else than the failure domains.
    pub(in crate::report) fn headline(&self) -> Option<String> {
        if let Some(failure) = self.script.failure_headline() {
            return Some(failure);
        }

        let is_procedure = self.script.fault_free_runs().is_some();
        let is_exposed = self.script.exposure().is_some_and(ExposureResults::is_exposed);
        let stays_exposed = self.script.exposure_after_script().is_some();
        let status = self.report.status();
        let verdict = match status {
            CampaignStatus::BrokenPromise => {
                let when = if is_procedure { "after the script, " } else { "" };
                let fault_free_loss = self
                    .script
                    .describe_fault_free_loss()
                    .map(|loss| format!("; without any fault, {loss}"));
                let fault_free_loss = fault_free_loss.unwrap_or_default();
                return Some(format!("FAILED: {when}{}{fault_free_loss}", self.first_failure()?));
            }
            CampaignStatus::FatalFaultDuringScript | CampaignStatus::Passed if is_procedure => {
                self.procedure_verdict()
            }
            CampaignStatus::FatalFaultDuringScript | CampaignStatus::Passed if stays_exposed => {
                format!("EXPOSED after the script: {}", self.script.exposure_after_script()?)
            }
            CampaignStatus::Passed if is_exposed => {
                "PASSED in steady state, but EXPOSED during the script".to_owned()
            }
            CampaignStatus::Passed => self.pass_headline(),
            _ => return None,
        };
        Some([vec![verdict], self.caveats()].concat().join("; "))
    }

    fn procedure_verdict(&self) -> String {
        if let Some(harm) = self.script.lasting_harm_headline() {
            return harm;
        }
        let Some(exposure) = self.script.exposure().filter(|exposure| exposure.case_count > 0)
        else {
            return format!("{} after the script", self.pass_headline());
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
        format!("{} {when} the script", self.pass_headline())
    }

    fn first_failure(&self) -> Option<String> {
        let finding = self.first_counterexample()?;
        let fault = self.describe(self.survival.loss(finding.seed));
        if self.outage_reason(finding).is_some() {
            return Some(format!("the cluster does not survive {fault}"));
        }
        Some(format!("{fault} breaks a promise"))
    }

    fn pass_headline(&self) -> String {
        // The other faults check only the promises about data, by default.
        let is_loss_or_restart = |fault: &SurvivalFault| {
            matches!(
                fault.kind,
                SurvivalFaultKind::Kill | SurvivalFaultKind::CutOff | SurvivalFaultKind::Restart
            )
        };
        let cases = self.cases_matching(is_loss_or_restart).cases;
        let mut promises = self.report.verdict.promises.iter().filter(|result| result.is_fuzzed());
        let has_checked_all = promises
            .all(|result| cases.iter().all(|(_, case)| promise_passed(case, result.step())));
        let promise = if has_checked_all { "promise" } else { "promise that could be checked" };

        let faults = if self.survival.has_kind(SurvivalFaultKind::Restart) {
            "loss or restart"
        } else {
            "loss"
        };
        let units = join_with_or(self.units().into_iter().map(PartitionUnit::singular_name));
        format!("PASSED: no {promise} is broken by the {faults} of any {units}")
    }

    /// Returns the caveats that follow the verdict, such as steps that were not tested.
    fn caveats(&self) -> Vec<String> {
        let mut clauses = Vec::new();
        let Some(base) = &self.campaign.base else { return clauses };
        if let Some(written) = self.script.fault_free_runs()
            && let Some(failed) = &written.intermittent_failure
        {
            let share = format!("{} of {} seeds", failed.seed_count, written.seed_count);
            clauses.push(format!("the script does not finish with {share}"));
        }

        match self.script.exposure() {
            Some(exposure) if exposure.timed_out => {
                clauses.push(format!("{} during the script", exposure.stop_reason()));
            }
            Some(exposure) if exposure.is_complete() => {}
            Some(exposure) if exposure.case_count > 0 => {
                clauses.push("not all faults during the script were judged".to_owned());
            }
            _ if base.has_untested_operation() => {
                clauses.push("no fault met the script's operations".to_owned());
            }
            _ => {}
        }

        let has_outage =
            self.script.exposure().is_some_and(|exposure| !exposure.outages.is_empty());
        if has_outage
            || (self.script.fault_free_runs().is_some() && !self.unchecked_outages().is_empty())
        {
            clauses.push("no promise covers an outage that never ends".to_owned());
        }
        let replaced = replaced_steps(base).len();
        if replaced > 0 {
            clauses.push(format!("the faults replace {} of the script", plural(replaced, "step")));
        }
        clauses
    }
}
