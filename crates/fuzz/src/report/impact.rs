//! Reports how often the user's cluster is down or loses writes, and the simplest schedule for each.

use serde_json::{Value, json};

use crate::campaign::Campaign;
use crate::campaign::impact::{
    ExampleVerdict, ImpactCount, ImpactExample, ImpactStats, example_id,
};
use crate::faults::kind::{FaultKind, FaultSource};
use crate::report::harm::format_rounded;
use crate::report::layout::{COLUMNS, wrap_with_indents};
use crate::report::{CampaignReport, entry};
use crate::trial;
use crate::trial::impact::{ENDLESS, ImpactKind};
use sim_core::{Span, Version};
use sim_runner::report::count;
use sim_scenario::durations::human_readable;
use sim_scenario::units::plural;

pub(super) struct ImpactReport<'a> {
    report: &'a CampaignReport<'a>,
    campaign: &'a Campaign,
    pub(super) impact: &'a ImpactStats,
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

    /// Describes the test cases and the cluster.
    pub(super) fn title(&self) -> String {
        let profile = &self.campaign.profile;
        let cases = self.report.stats.case_count as usize;
        let is_network = |kind: FaultKind| kind.source() == FaultSource::Network;
        let schedules = if self.is_exhaustive() {
            format!("{} of partition schedules", plural(cases, "run"))
        } else if FaultKind::all().all(|kind| is_network(kind) || profile.weight(kind) == 0) {
            plural(cases, "partition schedule")
        } else {
            plural(cases, "fault schedule")
        };

        let Some(base) = &self.campaign.base else { return schedules };
        let masters = base.topology().shards.len();
        let replicas = base.topology().nodes().len() - masters;
        let name = self.campaign.version();
        let version = match Version::named(name) {
            _ if base.has_mixed_versions => "mixed versions".to_owned(),
            Some(version) => version.title(),
            None => name.to_owned(),
        };
        format!(
            "{schedules} on {} and {} ({version}, timeout {})",
            plural(masters, "master"),
            plural(replicas, "replica"),
            human_readable(base.timeout())
        )
    }

    fn label(&self, kind: ImpactKind) -> String {
        match kind {
            ImpactKind::LostWrites => "lost writes".to_owned(),
            ImpactKind::Outage => "an outage".to_owned(),
            ImpactKind::LingeringOutage => format!("... {} after the faults", self.timeout()),
        }
    }

    fn timeout(&self) -> String {
        human_readable(self.campaign.base.as_ref().map_or(Span::ZERO, |base| base.timeout()))
    }

    /// Returns a row for each kind of harm.
    pub(super) fn table(&self) -> Vec<String> {
        let cases_of = |kind| self.impact.counts.get(&kind).map_or(0, ImpactCount::cases) as usize;
        let label_width = self.label(ImpactKind::LingeringOutage).len();
        let count_width = ImpactKind::ALL.map(|kind| count(cases_of(kind)).len()).into_iter().max();
        let count_width = count_width.unwrap_or_default();

        let mut lines = Vec::new();
        for kind in ImpactKind::ALL {
            let cases = cases_of(kind);
            let noun = if cases == 1 { "case " } else { "cases" };
            let label = self.label(kind);
            let prefix = format!("  {label:label_width$}  {:>count_width$} {noun}  ", count(cases));
            let details = match self.impact.counts.get(&kind) {
                Some(counted) => describe_sizes(kind, counted),
                None if kind == ImpactKind::LostWrites && self.has_no_writes() => {
                    "no workload has written".to_owned()
                }
                None => {
                    lines.push(prefix.trim_end().to_owned());
                    continue;
                }
            };
            lines.extend(wrap_with_indents(&details, &prefix, &" ".repeat(prefix.len())));
        }
        lines
    }

    fn has_no_writes(&self) -> bool {
        self.report.stats.writes.acknowledged == 0
    }

    /// Returns the examples, each with its ID.
    pub(super) fn examples(&self) -> impl Iterator<Item = (Vec<String>, String)> {
        ImpactKind::ALL.into_iter().filter_map(|kind| {
            let example = self.impact.example(kind)?;
            Some((self.describe_example(kind, example), example_id(kind, example.seed)))
        })
    }

    /// Returns the examples with their replay commands.
    pub(super) fn full_paragraphs(&self) -> Vec<Vec<String>> {
        let with_command = |(lines, id): (Vec<String>, String)| {
            [lines, self.report.context.replay.lines(&id, COLUMNS)].concat()
        };
        self.examples().map(with_command).collect()
    }

    fn describe_example(&self, kind: ImpactKind, example: &ImpactExample) -> Vec<String> {
        let size = format_size(kind, example.size);
        let steps = trial::parse(&example.scenario).map(|file| entry::generated_steps(&file));
        let steps = steps.filter(|steps| !steps.is_empty());
        let after = if steps.is_some() { "after its faults" } else { "after its setup" };
        let title = match kind {
            ImpactKind::LostWrites => format!("loses {}", plural(example.size as usize, "write")),
            ImpactKind::Outage if example.size == ENDLESS => "causes an endless outage".to_owned(),
            ImpactKind::Outage => format!("causes an outage of {size}"),
            ImpactKind::LingeringOutage if example.size == ENDLESS => {
                format!("leaves slots down for good {after}")
            }
            ImpactKind::LingeringOutage => format!("leaves slots down for {size} {after}"),
        };

        let mut sentences = Vec::from_iter(example.reason.clone());
        sentences.push(describe_verdict(&example.verdict));
        if let Some(promise) = &example.promise {
            let remedy = example.remedy.as_ref().map(|remedy| format!(", but not with {remedy}"));
            sentences.push(format!("`{promise}` fails{}.", remedy.unwrap_or_default()));
        }

        let mut lines = match steps {
            Some(steps) => [vec![format!("This schedule {title}:")], steps].concat(),
            None => vec![format!("Without any fault, the scenario {title}:")],
        };
        lines.extend(wrap_with_indents(&sentences.join(" "), "  ", "  "));
        lines
    }

    /// Returns an object for each kind of harm.
    pub(super) fn record(&self) -> Value {
        let mut record = json!({});
        for kind in ImpactKind::ALL {
            let counted = self.impact.counts.get(&kind);
            let sizes = counted.and_then(ImpactCount::median_and_worst);
            let example = self.impact.example(kind).map(|example| {
                json!({
                    "id": example_id(kind, example.seed),
                    "size": (example.size != ENDLESS).then_some(example.size),
                    "reason": example.reason,
                    "allowed": example.verdict == ExampleVerdict::Allowed,
                    "promise": example.promise,
                    "remedy": example.remedy,
                    "scenario": example.scenario,
                })
            });
            record[kind.name().replace('-', "_")] = json!({
                "cases": counted.map_or(0, ImpactCount::cases),
                "endless": counted.map_or(0, ImpactCount::endless_cases),
                "median": sizes.map(|(median, _)| median),
                "worst": sizes.map(|(_, worst)| worst),
                "example": example,
            });
        }
        record
    }
}

fn describe_sizes(kind: ImpactKind, counted: &ImpactCount) -> String {
    let mut parts = Vec::new();
    if let Some((median, worst)) = counted.median_and_worst() {
        parts.push(format!(
            "median {}, worst {}",
            format_size(kind, median),
            format_size(kind, worst)
        ));
    }
    match counted.endless_cases() {
        0 => {}
        1 => parts.push("1 never ends".to_owned()),
        endless => parts.push(format!("{} never end", count(endless as usize))),
    }
    parts.join("; ")
}

pub(super) fn format_size(kind: ImpactKind, size: u64) -> String {
    match kind {
        ImpactKind::LostWrites => count(size as usize),
        _ if size == ENDLESS => "endless".to_owned(),
        _ => format_rounded(Span::millis(size)),
    }
}

fn describe_verdict(verdict: &ExampleVerdict) -> String {
    let ExampleVerdict::Violation { invariant, cause } = verdict else {
        return "Redis allows this by design.".to_owned();
    };
    match cause.known_issues().first() {
        Some(issue) => format!("This resembles the known weakness `{}`.", issue.cause().id),
        None => format!("This violates the invariant `{invariant}`."),
    }
}
