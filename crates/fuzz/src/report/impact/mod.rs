//! Reports how often the user's cluster is down or loses writes, and the simplest schedule for each.

mod examples;
pub(super) mod thresholds;

use serde_json::{Value, json};

use crate::campaign::Campaign;
use crate::campaign::impact::{ExampleVerdict, Figure, ImpactCount, ImpactStats, example_id};
use crate::faults::kind::{FaultKind, FaultSource};
use crate::report::CampaignReport;
use crate::report::layout::{COLUMNS, table_lines};
use crate::trial::impact::{ENDLESS, ImpactKind};
use sim_analysis::trace::summary::format_duration;
use sim_core::{Span, Version};
use sim_runner::report::{Column, count};
use sim_scenario::durations::duration;
use sim_scenario::units::plural;

pub(super) struct ImpactReport<'a> {
    report: &'a CampaignReport<'a>,
    campaign: &'a Campaign,
    pub(super) impact: &'a ImpactStats,
}

/// The label, the number of test cases, and the median and the worst, each followed by its ID.
pub(super) type CountRow = [String; 6];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    Brief,
    Full,
}

impl<'a> ImpactReport<'a> {
    /// Returns `None` unless the campaign has searched the user's cluster on the model.
    pub(super) fn of(report: &'a CampaignReport<'a>) -> Option<ImpactReport<'a>> {
        Some(ImpactReport {
            report,
            campaign: report.searched?,
            impact: report.stats.impact.as_ref()?,
        })
    }

    pub(super) fn is_exhaustive(&self) -> bool {
        self.campaign.profile.exhaustive.is_some()
    }

    pub(super) fn title(&self) -> String {
        describe_cluster(self.campaign)
    }

    /// Returns a header, and a row for each kind of harm. The outages that never end get at most
    /// `endless_rows`.
    pub(super) fn count_rows(&self, detail: Detail, endless_rows: usize) -> Vec<CountRow> {
        let schedules = describe_schedules(self.campaign, self.report.stats.case_count);
        let mut rows =
            vec![[&schedules, "cases", "median", "ID", "worst", "ID"].map(str::to_owned)];

        let mut kinds = self.impact.kinds();
        kinds.retain(|kind| matches!(kind, ImpactKind::Endless(_)));
        let shown = if kinds.len() > endless_rows { endless_rows - 1 } else { kinds.len() };
        rows.extend(kinds[..shown].iter().map(|kind| self.count_row(kind)));

        // A stored campaign may lack the reasons.
        let endless =
            self.impact.counts.get(&ImpactKind::Outage).map_or(0, ImpactCount::endless_cases);
        let others =
            endless - kinds[..shown].iter().map(|kind| self.impact.cases(kind)).sum::<u64>();
        if others > 0 {
            let label = if shown > 0 { "never recover: other reasons" } else { "never recover" };
            rows.push([label, &count(others), "", "", "", ""].map(str::to_owned));
        }

        for kind in ImpactKind::FIXED {
            let is_shown = match kind {
                ImpactKind::ResyncLoop | ImpactKind::RestartLoop => self.impact.cases(&kind) > 0,
                ImpactKind::LingeringOutage => detail == Detail::Full,
                _ => true,
            };
            if is_shown {
                rows.push(self.count_row(&kind));
            }
        }
        rows
    }

    fn count_row(&self, kind: &ImpactKind) -> CountRow {
        let mut row = CountRow::default();
        row[0] = label(kind);
        row[1] = count(self.impact.cases(kind));
        if *kind == ImpactKind::LostWrites && self.report.stats.writes.acknowledged == 0 {
            row[0] += " (none were sent)";
        }

        let id = |seed: Option<u64>| seed.map(|seed| seed.to_string()).unwrap_or_default();
        if matches!(kind, ImpactKind::Endless(_)) || kind.is_loop() {
            row[5] = id(self.impact.simplest_seed(kind));
        } else if let Some([median, worst]) = self.figures(kind) {
            row[2] = format_size(kind, median.size);
            row[3] = id(median.seed);
            row[4] = format_size(kind, worst.size);
            row[5] = id(worst.seed);
        }
        row
    }

    fn figures(&self, kind: &ImpactKind) -> Option<[Figure; 2]> {
        self.impact.counts.get(kind)?.median_and_worst()
    }

    /// Returns the table of the counts, and the command that replays the first of its worst cases.
    pub(super) fn table(&self, detail: Detail, endless_rows: usize) -> Vec<String> {
        let rows = self.count_rows(detail, endless_rows);
        let right = Column::right(0);
        let mut lines =
            table_lines(&[Column::left(0), right, right.gap(3), right, right.gap(3), right], &rows);
        if let Some([.., id]) = rows[1..].iter().find(|[.., id]| !id.is_empty()) {
            lines.extend(self.report.context.replay.labelled_lines("Replay an ID:", id, COLUMNS));
        }
        lines
    }

    /// Returns the table of the thresholds, or no lines if they were not measured.
    pub(super) fn threshold_table(&self) -> Vec<String> {
        let rows = self.threshold_rows();
        table_lines(&[Column::left(0), Column::right(0), Column::right(0), Column::left(0)], &rows)
    }

    pub(super) fn threshold_rows(&self) -> Vec<[String; 4]> {
        self.impact.thresholds.as_ref().map(thresholds::rows).unwrap_or_default()
    }

    /// Returns an object for each kind of harm.
    pub(super) fn record(&self) -> Value {
        record(self.impact)
    }
}

/// Returns an object for each kind of harm that has no parameter.
pub(super) fn record(impact: &ImpactStats) -> Value {
    let mut record = json!({});
    for kind in ImpactKind::FIXED {
        record[kind.name().replace('-', "_")] = kind_record(impact, &kind);
    }

    let mut by_reason = Vec::new();
    for kind in impact.kinds() {
        let ImpactKind::Endless(reason) = kind else { continue };
        by_reason.push(json!({
            "reason": reason,
            "cases": impact.cases(kind),
            "seed": impact.simplest_seed(kind),
            "example": example_record(impact, kind),
        }));
    }
    record["outage"]["endless_by_reason"] = by_reason.into();
    record
}

fn kind_record(impact: &ImpactStats, kind: &ImpactKind) -> Value {
    let counted = impact.counts.get(kind);
    let [median, worst] =
        counted.and_then(ImpactCount::median_and_worst).map_or([None; 2], |it| it.map(Some));
    json!({
        "cases": impact.cases(kind),
        "endless": counted.map_or(0, ImpactCount::endless_cases),
        "median": median.map(|figure| figure.size),
        "median_seed": median.and_then(|figure| figure.seed),
        "worst": worst.map(|figure| figure.size),
        "worst_seed": worst.and_then(|figure| figure.seed),
        "example": example_record(impact, kind),
    })
}

fn example_record(impact: &ImpactStats, kind: &ImpactKind) -> Option<Value> {
    let example = impact.example(kind)?;
    Some(json!({
        "id": example_id(kind, example.seed),
        "size": (example.size != ENDLESS).then_some(example.size),
        "reason": example.reason,
        "allowed": example.verdict == ExampleVerdict::Allowed,
        "promise": example.promise,
        "remedy": example.remedy,
        "remedy_tried": example.remedy_effect.map(|effect| effect.tried),
        "remedy_remaining": example.remedy_effect.map(|effect| effect.remaining),
        "scenario": example.scenario,
    }))
}

/// Describes the nodes, the version and the node timeout.
pub(super) fn describe_cluster(campaign: &Campaign) -> String {
    let Some(base) = &campaign.base else { return String::new() };
    let masters = base.topology().shards.len();
    let replicas = base.topology().nodes().len() - masters;
    let name = campaign.version();
    let version = match Version::named(name) {
        _ if base.has_mixed_versions => "mixed versions".to_owned(),
        Some(version) => version.title(),
        None => name.to_owned(),
    };
    format!(
        "{} and {}, {version}, node timeout {}",
        plural(masters, "master"),
        plural(replicas, "replica"),
        duration(base.timeout())
    )
}

pub(super) fn describe_schedules(campaign: &Campaign, cases: u64) -> String {
    let profile = &campaign.profile;
    let is_network = |kind: FaultKind| kind.source() == FaultSource::Network;
    let noun = if profile.exhaustive.is_some() {
        "partition run"
    } else if FaultKind::all().all(|kind| is_network(kind) || profile.weight(kind) == 0) {
        "partition schedule"
    } else {
        "fault schedule"
    };
    plural(cases as usize, noun)
}

pub(super) fn label(kind: &ImpactKind) -> String {
    match kind {
        ImpactKind::Endless(reason) => format!("never recover: {reason}"),
        ImpactKind::ResyncLoop => "have a resync loop".to_owned(),
        ImpactKind::RestartLoop => "have a restart loop".to_owned(),
        ImpactKind::LostWrites => "lose writes".to_owned(),
        ImpactKind::Outage => "have an outage".to_owned(),
        ImpactKind::LingeringOutage => "stay down after the faults".to_owned(),
    }
}

/// Formats a size as the timeline of its test case does.
pub(super) fn format_size(kind: &ImpactKind, size: u64) -> String {
    match kind {
        ImpactKind::LostWrites | ImpactKind::ResyncLoop | ImpactKind::RestartLoop => count(size),
        _ => format_duration(Span::millis(size)),
    }
}
