//! Formats the results of a fuzzing campaign.

mod command;
pub mod comparison;

mod brief;
mod details;
#[cfg(all(feature = "servers", unix))]
pub mod differential;
pub mod effects;
pub mod entry;
pub mod exhaustive;
mod explanation;
mod harm;
mod impact;
pub mod json;
mod layout;
mod origin;
mod own_cluster;
#[cfg(feature = "page")]
pub mod page;
mod ranking;
pub mod remedy;
pub mod replay;
mod replay_cache;
mod survival;
mod totals;
pub mod variants;
pub mod verdict;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

pub use command::{ReplayCommand, finding_id};
pub(crate) use explanation::{
    lingering_outage_cause, loss_cause, outage_cause, reason_for_promise,
};
pub(crate) use ranking::{sort_by_urgency, worst_findings};
pub use replay_cache::ReplayCache;

use crate::Signature;
use crate::campaign::stats::CampaignStats;
use crate::campaign::verdict::CampaignVerdict;
use crate::campaign::{Campaign, Finding};
use crate::causes::ViolationCause;
use crate::remedy::RemedyReport;
use crate::trial::legacy;
use crate::trial::replay_result::ReplayResult;
use sim_core::Seed;
use sim_engine::InvariantKind;
use sim_scenario::units::plural;

#[derive(Debug)]
pub struct FuzzReport<'a> {
    pub stats: &'a CampaignStats,
    pub findings: &'a [Finding],
}

/// Describes how a campaign was run, which its results do not record.
#[derive(Debug, Clone, Default)]
pub struct ReportContext {
    /// Sentences to print below the summary, such as the verdict of an exhaustive search.
    pub notes: Vec<String>,
    /// The failures that contradict an `expect` step of the user's scenario.
    pub failed_promises: Vec<Signature>,
    pub replay: ReplayCommand,
    /// The file that contains the full report, if it is saved.
    pub details: Option<PathBuf>,
    /// The file that was written instead of each one that the user has changed.
    pub alternatives: BTreeMap<PathBuf, PathBuf>,
}

impl FuzzReport<'_> {
    /// Returns the most severe invariant kind among the new findings.
    #[must_use]
    pub fn worst_new_kind(&self) -> Option<InvariantKind> {
        let new = self.findings.iter().filter(|finding| finding.cause.is_new());
        new.map(|finding| finding.signature.invariant.kind()).min()
    }

    /// Writes the full report. Each finding is followed by the path of its scenario in `folder`, or
    /// by the scenario itself if `folder` is `None`.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn write(&self, folder: Option<&Path>, out: &mut dyn io::Write) -> io::Result<()> {
        let context = ReportContext::default();
        details::write(&self.with_context(&context, &ReplayCache::default()), None, folder, out)
    }

    /// Writes the most important result, and as many others as fit in 22 lines of 80 columns.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn write_brief(&self, context: &ReportContext, out: &mut dyn io::Write) -> io::Result<()> {
        self.with_context(context, &ReplayCache::default()).write_brief(out)
    }

    fn with_context<'a>(
        &'a self,
        context: &'a ReportContext,
        replays: &'a ReplayCache,
    ) -> CampaignReport<'a> {
        let FuzzReport { stats, findings } = *self;
        let verdict = CampaignVerdict {
            promise_violations: context.failed_promises.clone(),
            ..CampaignVerdict::default()
        };
        CampaignReport {
            stats,
            findings,
            verdict,
            context,
            replays,
            searched: None,
            campaign: None,
            counterexample: None,
            remedy: None,
            base_args: &[],
        }
    }
}

/// The input of every form of the report.
#[derive(Debug)]
pub struct CampaignReport<'a> {
    pub stats: &'a CampaignStats,
    pub findings: &'a [Finding],
    pub verdict: CampaignVerdict,
    pub context: &'a ReportContext,
    pub replays: &'a ReplayCache,
    /// The campaign, for a description of what was searched.
    pub searched: Option<&'a Campaign>,
    /// The same, if its test cases replay on the current model.
    pub campaign: Option<&'a Campaign>,
    /// The counterexample that was printed before the report.
    pub counterexample: Option<&'a Finding>,
    pub remedy: Option<&'a RemedyReport>,
    /// The arguments of `sim fuzz` that select the base scenario, for the command of a wider search.
    pub base_args: &'a [String],
}

impl CampaignReport<'_> {
    /// Like [`FuzzReport::write`], but adds the notes and a replay command for each finding.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn write_full(&self, folder: Option<&Path>, out: &mut dyn io::Write) -> io::Result<()> {
        details::write(self, Some(&self.context.replay), folder, out)
    }

    /// See [`FuzzReport::write_brief`].
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn write_brief(&self, out: &mut dyn io::Write) -> io::Result<()> {
        brief::lines(self).iter().try_for_each(|line| writeln!(out, "{line}"))
    }

    /// Returns true if a violation has a finding, or has turned out not to count.
    fn is_analysed(&self, signature: &Signature) -> bool {
        self.findings.iter().any(|finding| finding.covers(signature))
            || self.verdict.dismissed_violations.contains(signature)
                && !self.verdict.promise_violations.contains(signature)
    }

    fn replay_result_for_seed(&self, seed: u64) -> ReplayResult {
        self.campaign
            .map(|campaign| self.replays.replay_result_for_seed(campaign, Seed(seed)))
            .unwrap_or_default()
    }
}

/// Counts the findings, and the kinds of violation that have none.
fn summary(report: &CampaignReport<'_>) -> String {
    let CampaignReport { stats, findings, .. } = report;
    let total = plural(findings.len(), "finding");
    let new = findings.iter().filter(|finding| report.replays.is_new(finding)).count();
    let is_named = |finding: &&Finding| !report.replays.known_issues(finding).is_empty();
    let known = findings.iter().filter(is_named).count();
    let mut line = format!("{total}: {new} new, {known} known");

    let is_side_effect =
        |finding: &&Finding| matches!(finding.cause, ViolationCause::SideEffect(_));
    let side_effects = findings.iter().filter(is_side_effect).count();
    if side_effects > 0 {
        line += &format!(", {side_effects} caused by fixes");
    }
    let others = findings.len() - new - known - side_effects;
    if others > 0 {
        line += &format!(", {others} not attributed to a bug");
    }

    let left = stats.violations.keys().filter(|signature| !report.is_analysed(signature)).count();
    if left > 0 {
        let state = if report.verdict.skips_other_failures { "skipped" } else { "not shrunk" };
        line += &format!("; {} {state}", plural(left, "violation"));
    }
    line
}

fn comma_separated(all: &[impl ToString]) -> String {
    all.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// Lists the first few names, and counts the others.
fn abbreviated_list(names: &[impl ToString]) -> String {
    const LISTED_NAMES_MAX: usize = 3;
    if names.len() <= LISTED_NAMES_MAX {
        return comma_separated(names);
    }
    format!(
        "{} and {} more",
        comma_separated(&names[..LISTED_NAMES_MAX]),
        names.len() - LISTED_NAMES_MAX
    )
}

/// Returns the directory name for a new finding: its invariant, violation ID and fault kinds.
#[must_use]
pub fn folder_name(finding: &Finding) -> String {
    let Some(step) = finding.signature.promise() else {
        return slug(finding, finding.signature.id());
    };
    // A step can be too long for a file name, and two steps can differ only in punctuation.
    let start: String = step.chars().take(60).collect();
    slug(finding, &format!("{start} {}", finding_id(finding.seed, &finding.signature)))
}

/// Returns the name of a finding's directory in `parent`.
///
/// Older campaigns named the directory after the violation message. If such a directory exists, its
/// name is reused, so that resuming a campaign does not move or delete the user's files. If several of
/// `all` findings have the same name, each but the one with the lowest seed also gets its seed.
#[must_use]
pub fn directory_name_in(parent: &Path, finding: &Finding, all: &[Finding]) -> String {
    let name = folder_name(finding);
    if all.iter().any(|other| other.seed.0 < finding.seed.0 && folder_name(other) == name) {
        return format!("{name}-{}", finding.seed.0);
    }
    legacy::messages(finding.signature.id())
        .map(|message| slug(finding, message))
        .find(|name| parent.join(name).is_dir())
        .unwrap_or(name)
}

fn slug(finding: &Finding, violation: &str) -> String {
    let text =
        format!("{} {violation} {}", finding.signature.invariant.name(), finding.fault_kinds);
    let words = text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("-").to_ascii_lowercase()
}
