//! The first line of the report. Its first word is the worst result. For a procedure, it also has the
//! outage and the loss that the script causes by itself.

use crate::campaign::exposure::ExposureResults;
use crate::campaign::verdict::CampaignStatus;
use crate::exhaustive::survival::{SurvivalFault, SurvivalFaultKind};
use crate::report::abbreviated_list;
use crate::report::exhaustive::join_with_or;
use crate::report::harm::format_rounded;
use crate::report::survival::bounds::replaced_steps;
use crate::report::survival::{SurvivalReport, promise_passed};
use sim_analysis::domains::DomainKind;
use sim_core::Span;
use sim_scenario::units::plural;

/// A shorter window, such as that of a manual failover, does not make a procedure EXPOSED.
const EXPOSURE_MIN: Span = Span::secs(1);

impl SurvivalReport<'_> {
    /// Returns the verdict, unless it is about something else than the failure domains.
    pub(in crate::report) fn headline(&self) -> Option<String> {
        if self.report.status() == CampaignStatus::Undecided {
            return self.undecided_headline();
        }
        if let Some(failure) = self.script.failure_headline() {
            return Some(failure);
        }

        let is_procedure = self.script.fault_free_runs().is_some();
        let is_exposed = self.script.exposure().is_some_and(ExposureResults::is_exposed);
        let stays_exposed = self.script.exposure_after_script().is_some();
        let loses_data = self.report.stats.script_loss().is_some();
        let status = self.report.status();
        let verdict = match status {
            CampaignStatus::BrokenPromise => {
                let failure = self.first_failure().or_else(|| self.describe_regression())?;
                return Some(self.failure_headline(&failure));
            }
            CampaignStatus::Regression => {
                return Some(self.failure_headline(&self.describe_regression()?));
            }
            CampaignStatus::FailedRestart => {
                return Some(self.failure_headline(&self.describe_failed_restart()?));
            }
            CampaignStatus::HarmfulScript
            | CampaignStatus::FatalFaultDuringScript
            | CampaignStatus::Passed
                if is_procedure =>
            {
                self.procedure_verdict()
            }
            CampaignStatus::HarmfulScript | CampaignStatus::Passed if loses_data => {
                self.script.loss_headline()?
            }
            CampaignStatus::FatalFaultDuringScript | CampaignStatus::Passed if stays_exposed => {
                format!("EXPOSED after the script: {}", self.script.exposure_after_script()?)
            }
            CampaignStatus::Passed if is_exposed => {
                "PASSED in steady state, but EXPOSED during the script".to_owned()
            }
            CampaignStatus::HarmfulScript | CampaignStatus::Passed => self.pass_headline(),
            _ => return None,
        };
        Some([vec![verdict], self.caveats()].concat().join("; "))
    }

    fn failure_headline(&self, failure: &str) -> String {
        if let Some(harm) = self.script.describe_own_harm() {
            let verdict = format!("FAILED: after the script, {failure}; the script itself {harm}");
            return match self.describe_old_weakness() {
                Some(weakness) => format!("{verdict}; {weakness}"),
                None => verdict,
            };
        }
        match self.script.describe_script_loss() {
            Some(loss) => format!("FAILED: {failure}; as written, {loss}"),
            None => format!("FAILED: {failure}"),
        }
    }

    fn procedure_verdict(&self) -> String {
        if let Some(loss) = self.script.loss_headline() {
            let outage = self.script.describe_own_outage().map(|outage| format!(", and {outage}"));
            return loss + &outage.unwrap_or_default();
        }

        let harm = self.script.describe_own_harm().unwrap_or_default();
        if let Some(exposure) = self.script.exposure_after_script()
            && !(self.report.verdict.fails_on_harm() && self.report.stats.has_unplanned_outage())
        {
            return format!("EXPOSED after the script: {exposure}; the script itself {harm}");
        }
        if let Some(outage) = self.script.outage_headline() {
            return outage;
        }

        let is_weak = !self.fatal_domains().is_empty()
            || self.report.verdict.promises.iter().any(|result| result.count.failed > 0);
        let is_no_worse = self.report.stats.regressions().is_empty()
            && !(self.is_stored() && self.campaign.lacks_comparison(self.report.stats));
        let exposure = self.script.exposure().filter(|exposure| exposure.case_count > 0);
        let Some(longest) = exposure.and_then(ExposureResults::longest_window) else {
            if is_weak && is_no_worse {
                return format!("PASSED: the script makes nothing worse, {harm}");
            }
            let is_complete = exposure.is_some_and(ExposureResults::is_complete);
            let when = if is_complete { "during or after" } else { "after" };
            return format!("PASSED: the script {harm}; {when} it, {}", self.describe_pass());
        };

        let length = longest.duration_us.map(|micros| Span::millis(micros.div_ceil(1_000)));
        if let Some(length) = length.filter(|&length| length < EXPOSURE_MIN)
            && !self.report.verdict.fails_on_exposure
            && !self.report.verdict.reports_any_exposure
        {
            let length = format_rounded(length);
            let fault = if is_weak { "it makes a fault" } else { "a fault is" };
            return format!(
                "PASSED: the script {harm}; {fault} fatal only for up to {length} at a time"
            );
        }
        let extent = match length {
            Some(length) => format!("for up to {}", format_rounded(length)),
            None => "during the script".to_owned(),
        };
        let after = if !is_weak {
            "survives each loss"
        } else if is_no_worse {
            "is no worse"
        } else {
            "keeps its promises after each loss"
        };
        format!(
            "EXPOSED {extent}: the script itself {harm}, and the cluster that it leaves {after}"
        )
    }

    fn first_failure(&self) -> Option<String> {
        let finding = self.first_counterexample()?;
        let fault = self.describe(self.survival.loss(finding.seed));
        if self.is_caused_by_layout(finding) {
            return Some(format!("the cluster does not survive {fault}"));
        }
        Some(format!("{fault} breaks a promise"))
    }

    /// Leads with the harm that no promise covers, if there is any.
    fn pass_headline(&self) -> String {
        let pass = self.describe_pass();
        let (unserved, unconfirmed) = self.fatal_domains_by_cause();
        for (fatal, harm) in [(unserved, "STAYS DOWN"), (unconfirmed, "WAIT FAILS")] {
            if !fatal.is_empty() {
                return format!(
                    "{harm} after the loss of {}, but {pass}",
                    abbreviated_list(&fatal)
                );
            }
        }
        if let Some(loss) = self.conditional_loss() {
            return format!("{loss}, but {pass}");
        }
        let restarts = self.cases_matching(|fault| fault.kind == SurvivalFaultKind::Restart);
        if restarts.reverts_to_snapshot() && self.campaign.lacks_save_points() {
            return format!("LOSES ALL KEYS of a shard if its master restarts at once, but {pass}");
        }
        if restarts.reverts_to_snapshot() {
            return format!("LOSES WRITES if a master restarts at once, but {pass}");
        }
        format!("PASSED: {pass}")
    }

    fn describe_pass(&self) -> String {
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
        let units = join_with_or(self.units().into_iter().map(DomainKind::singular_name));
        format!("no {promise} is broken by the {faults} of any {units}")
    }

    /// Returns the caveats that follow the verdict, such as steps that were not tested.
    fn caveats(&self) -> Vec<String> {
        let mut clauses = Vec::new();
        let Some(base) = &self.campaign.base else { return clauses };
        clauses.extend(self.script.describe_slow_load());
        clauses.extend(self.describe_regression().or_else(|| self.describe_failed_restart()));
        clauses.extend(self.describe_old_weakness());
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

        if self.script.exposure().is_some_and(|exposure| !exposure.outages.is_empty()) {
            clauses.push("no promise covers an outage that never ends".to_owned());
        }
        let replaced = replaced_steps(base).len();
        if replaced > 0 {
            clauses.push(format!("the faults replace {} of the script", plural(replaced, "step")));
        }
        clauses
    }
}
