//! Prints each result of a campaign as soon as it is known, as text or as JSON Lines.

use std::io;
use std::path::Path;

use crate::cli::args::FuzzFormat;
use crate::cli::fuzz::status;
use crate::cli::progress::Progress;
use sim_fuzz::driver::{ActivityGuard, CampaignActivity, CampaignObserver};
use sim_fuzz::report::{CampaignReport, ReplayCache, ReplayCommand, entry, json, remedy};
use sim_fuzz::{Finding, PartialRemedy, RemedyReport};
use sim_runner::Stopwatch;

pub(super) struct ResultPrinter<'a> {
    pub(super) out: &'a mut dyn io::Write,
    pub(super) format: FuzzFormat,
    pub(super) is_full: bool,
    pub(super) replay: ReplayCommand,
    /// The arguments that select the base scenario.
    pub(super) base_args: Vec<String>,
    /// Whether text is printed during the search. Otherwise, it all waits for the verdict.
    pub(super) reports_early: bool,
    /// The time since the command began, which the progress of every phase shows.
    pub(super) clock: Stopwatch,
}

impl CampaignObserver for ResultPrinter<'_> {
    fn begin_activity(&mut self, activity: CampaignActivity) -> Option<ActivityGuard> {
        Some(Box::new(Progress::continue_logged(self.clock, move |_| status::activity(&activity))))
    }

    fn on_counterexample(&mut self, first: &Finding, replays: &ReplayCache) -> io::Result<()> {
        match self.format {
            FuzzFormat::Text if self.reports_early => self.on_finding(first, true, replays)?,
            FuzzFormat::Text => {}
            FuzzFormat::Json => {
                writeln!(self.out, "{}", json::counterexample(first, &self.replay, replays))?
            }
        }
        self.out.flush()
    }

    fn on_candidate_remedy(&mut self, candidate: &PartialRemedy) -> io::Result<()> {
        write!(self.out, "{}", remedy::candidate(candidate))?;
        self.out.flush()
    }

    fn on_finding(
        &mut self,
        finding: &Finding,
        breaks_promise: bool,
        replays: &ReplayCache,
    ) -> io::Result<()> {
        write!(self.out, "{}", entry::text(finding, breaks_promise, &self.replay, replays))?;
        self.out.flush()
    }

    fn on_remedy(&mut self, report: &RemedyReport) -> io::Result<()> {
        if self.format == FuzzFormat::Json {
            writeln!(self.out, "{}", json::remedy(report))?;
        }
        self.out.flush()
    }
}

impl ResultPrinter<'_> {
    /// Prints the final results. `folder` holds the saved findings.
    pub(super) fn results(
        &mut self,
        report: &CampaignReport<'_>,
        folder: Option<&Path>,
    ) -> io::Result<()> {
        match self.format {
            FuzzFormat::Text if self.is_full => report.write_full(folder, self.out),
            FuzzFormat::Text => report.write_brief(self.out),
            FuzzFormat::Json => {
                let records = json::results(report);
                records.iter().try_for_each(|record| writeln!(self.out, "{record}"))
            }
        }
    }
}
