//! The results that concern the script. They need only the tally, so they can also be reported for a
//! campaign of an earlier version.

use crate::campaign::exposure::{ExampleCase, ExposureResults};
use crate::campaign::verdict::CampaignStatus;
use crate::report::CampaignReport;
use crate::report::survival::SurvivalReport;

#[derive(Clone, Copy)]
pub(in crate::report) struct ScriptReport<'a> {
    pub(super) report: &'a CampaignReport<'a>,
}

impl<'a> ScriptReport<'a> {
    pub(in crate::report) fn of(report: &'a CampaignReport<'a>) -> Option<ScriptReport<'a>> {
        ScriptReport::stored(report).or_else(|| Some(SurvivalReport::of(report)?.script))
    }

    /// Returns `None` unless the results are those of an earlier version.
    pub(in crate::report) fn stored(report: &'a CampaignReport<'a>) -> Option<ScriptReport<'a>> {
        report.verdict.earlier_format.map(|_| ScriptReport { report })
    }

    /// Returns the verdict on a script that fails without any fault.
    pub(super) fn failure_headline(&self) -> Option<String> {
        let failure = self.fault_free_failure()?;
        let verb = if failure.promise.is_some() { "breaks a promise" } else { "fails" };
        Some(format!("FAILED: the script {verb} without any fault"))
    }

    /// Returns the verdict on a script whose harm outlasts it.
    pub(super) fn lasting_harm_headline(&self) -> Option<String> {
        self.loss_headline().or_else(|| {
            Some(format!("EXPOSED after the script: {}", self.exposure_after_script()?))
        })
    }

    pub(super) fn loss_headline(&self) -> Option<String> {
        Some(format!("LOSES DATA {}: {}", self.as_written(), self.describe_script_loss()?))
    }

    /// Returns the phrase for a run without generated faults. Only a procedure has none of its own.
    pub(super) fn as_written(&self) -> &'static str {
        if self.fault_free_runs().is_some() { "without any fault" } else { "as written" }
    }

    /// Returns the verdict, unless it is about something else than the script.
    pub(in crate::report) fn headline(&self) -> Option<String> {
        if let Some(failure) = self.failure_headline() {
            return Some(failure);
        }
        if !matches!(
            self.report.status(),
            CampaignStatus::HarmfulScript
                | CampaignStatus::FatalFaultDuringScript
                | CampaignStatus::Passed
        ) {
            return None;
        }
        let is_exposed = self.exposure().is_some_and(ExposureResults::is_exposed);
        self.lasting_harm_headline()
            .or_else(|| is_exposed.then(|| "EXPOSED during the script".to_owned()))
    }

    /// Returns a paragraph for each failure, loss and window.
    pub(in crate::report) fn paragraphs(&self, is_full: bool) -> Vec<Vec<String>> {
        let mut paragraphs = Vec::from_iter(self.fault_free_paragraph());
        paragraphs.push(self.script_loss_paragraph());
        paragraphs.extend(if is_full { self.all_windows() } else { self.brief_windows() });
        paragraphs.extend([self.outage_during_script(), self.hang_during_script()]);
        paragraphs.retain(|paragraph| !paragraph.is_empty());
        paragraphs
    }

    /// Describes a window that never closes, unless a test case has already failed. The test cases miss
    /// it if it needs the script's own faults, or another seed.
    pub(in crate::report) fn exposure_after_script(&self) -> Option<String> {
        if self.report.status() == CampaignStatus::BrokenPromise {
            return None;
        }
        let window = self.exposure()?.windows.iter().find(|window| window.never_closes())?;
        let ExampleCase { domain, id, .. } = &window.example;
        let seeds = match (self.fault_free_runs(), window.seed_count) {
            (None, _) => String::new(),
            (Some(written), Some(seeds)) => {
                format!("with {seeds} of {} seeds, ", written.seed_count)
            }
            (Some(_), None) => format!("with seed {}, ", id.seed?),
        };
        Some(format!("{seeds}it leaves a cluster in which a fault of {domain} is fatal"))
    }
}
