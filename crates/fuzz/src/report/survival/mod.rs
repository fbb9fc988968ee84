//! Reports which failure domains a cluster survives.

mod bounds;
mod exposure;
mod headline;
mod json;
mod script;
mod table;
mod written;

pub(super) use bounds::SearchScope;
pub(super) use script::ScriptReport;

use crate::campaign::tally::CaseOutcome;
use crate::campaign::verdict::CampaignStatus;
use crate::campaign::{Campaign, Finding};
use crate::exhaustive::PartitionUnit;
use crate::exhaustive::domains::{FailureDomain, Shortage};
use crate::exhaustive::survival::{Loss, LossKind, Survival};
use crate::report::command::wider_search_lines;
use crate::report::explanation::longest_outage_reason;
use crate::report::layout::{COLUMNS, indented, wrapped};
use crate::report::{CampaignReport, entry, finding_id, remedy, shortage, shortened};
use sim_scenario::file::ScenarioFile;
use sim_scenario::units::plural;
use sim_store::rng::Seed;

pub(super) struct SurvivalReport<'a> {
    report: &'a CampaignReport<'a>,
    campaign: &'a Campaign,
    survival: &'a Survival,
    script: ScriptReport<'a>,
}

/// Returns the paragraphs that the full report adds to the findings.
pub(super) fn full_paragraphs(report: &CampaignReport<'_>) -> Vec<Vec<String>> {
    if let Some(stored) = ScriptReport::stored(report) {
        let is_full = true;
        return stored.paragraphs(is_full);
    }
    SurvivalReport::of(report).map(|survival| survival.full_paragraphs()).unwrap_or_default()
}

/// The test cases of one domain or cut, with their seeds.
struct Tested<'a> {
    name: Option<String>,
    cases: Vec<(Seed, &'a CaseOutcome)>,
}

/// The observer whose outages a figure counts.
#[derive(Clone, Copy)]
enum OutageMeasure {
    /// The workloads, for which an outage ends with a confirmed write.
    Clients,
    /// The record of service, for which it ends once a master accepts writes.
    Service,
}

impl OutageMeasure {
    fn of(self, case: &CaseOutcome) -> Option<u64> {
        let of_clients = case.clients.map(|clients| clients.longest_outage_ms);
        match self {
            OutageMeasure::Clients => of_clients,
            OutageMeasure::Service => case.longest_downtime_ms.or(of_clients),
        }
    }
}

impl<'a> SurvivalReport<'a> {
    pub(super) fn of(report: &'a CampaignReport<'a>) -> Option<SurvivalReport<'a>> {
        let campaign = report.campaign?;
        let survival = campaign.profile.survival()?;
        Some(SurvivalReport { report, campaign, survival, script: ScriptReport { report } })
    }

    /// Names a fault, as in `the loss of zone a`.
    fn describe(&self, loss: &Loss) -> String {
        let Some(label) = self.survival.domain(loss).map(FailureDomain::label) else {
            return "a partition".to_owned();
        };
        match loss.kind {
            LossKind::Restart => format!("a restart of {label}"),
            LossKind::Outbound | LossKind::Inbound => format!("a one-way cut of {label}"),
            LossKind::Bridged => format!("a bridged cut of {label}"),
            LossKind::Kill | LossKind::CutOff | LossKind::Split | LossKind::Partition => {
                format!("the loss of {label}")
            }
        }
    }

    pub(super) fn screen(&self) -> Option<Vec<String>> {
        let is_about_script = matches!(
            self.report.status(),
            CampaignStatus::Exposed | CampaignStatus::UntestedScript
        );
        if self.headline().is_none() && !is_about_script {
            return None;
        }

        let mut lines = wrapped(&self.report.headline());
        lines.push(String::new());
        if self.report.tally.failed_step.is_some() {
            lines.extend(self.report.failed_step_lines());
            lines.push(String::new());
        }
        if let Some(paragraph) = self.script.written_paragraph() {
            lines.extend(paragraph);
            return Some(lines);
        }
        lines.extend(self.tables());
        lines.push(String::new());

        let details = match self.first_counterexample() {
            Some(finding) => self.counterexample(finding),
            None => self.unpromised_outages(),
        };
        let remedy = self.report.remedy.map(remedy::brief).unwrap_or_default();
        let mut paragraphs = vec![self.script.own_loss_paragraph(), details, remedy];
        paragraphs.extend(self.script.brief_windows());
        paragraphs.extend([
            self.script.outage_during_script(),
            self.hang(),
            self.tolerated_outage(),
        ]);
        for paragraph in paragraphs {
            if !paragraph.is_empty() {
                lines.extend(paragraph);
                lines.push(String::new());
            }
        }

        match &self.campaign.profile.exhaustive {
            Some(space) if !self.report.verdict.lacks_cases => {
                lines.extend(SearchScope::of(space, self.survival, self.report.tally).lines());
            }
            _ => lines.extend(indented(&self.report.context.notes.join(" "), "", "")),
        }
        lines.extend(wider_search_lines(self.report.base_args, COLUMNS));
        Some(lines)
    }

    fn full_paragraphs(&self) -> Vec<Vec<String>> {
        let mut paragraphs = Vec::from_iter(self.script.written_paragraph());
        paragraphs.push(self.script.own_loss_paragraph());
        paragraphs.extend(self.script.all_windows());
        paragraphs.extend([
            self.script.outage_during_script(),
            self.hang(),
            self.tolerated_outage(),
        ]);
        paragraphs.retain(|paragraph| !paragraph.is_empty());
        paragraphs
    }

    /// Describes the first test case in which a redis-cli does not finish.
    fn hang(&self) -> Vec<String> {
        let mut cases = self.report.tally.cases.iter();
        let Some((&seed, _)) = cases.find(|(_, case)| case.redis_cli_hangs) else {
            return self.script.hang_during_script();
        };
        let fault = self.describe(self.survival.loss(Seed(seed)));
        let mut lines = wrapped(&format!("After {fault}, redis-cli keeps waiting:"));
        lines.extend(self.steps(&self.campaign.plan(Seed(seed))));
        lines.extend(self.report.context.replay.lines(&seed.to_string(), COLUMNS));
        lines
    }

    fn steps(&self, file: &ScenarioFile) -> Vec<String> {
        if self.script.written().is_some() {
            entry::fault_after_procedure(file)
        } else {
            entry::steps(file)
        }
    }

    fn units(&self) -> Vec<PartitionUnit> {
        let mut units = Vec::from_iter(self.survival.domains.iter().map(|domain| domain.unit));
        units.dedup();
        units
    }

    fn first_counterexample(&self) -> Option<&'a Finding> {
        let mut findings = self.report.findings.iter();
        let first = findings.find(|finding| self.campaign.promises(&finding.signature));
        first.filter(|finding| !finding.is_script())
    }

    fn shortage(&self, finding: &Finding) -> Option<&'a Shortage> {
        self.campaign.shortage(self.report.tally, &finding.signature, finding.seed)
    }

    fn tested(&self, is_wanted: impl Fn(&Loss) -> bool) -> Tested<'a> {
        let all = self.report.tally.cases.iter().map(|(&seed, case)| (Seed(seed), case));
        Tested {
            name: None,
            cases: all.filter(|&(seed, _)| is_wanted(self.survival.loss(seed))).collect(),
        }
    }

    fn cases_of(&self, loss: &Loss) -> Tested<'a> {
        self.tested(|other| other == loss)
    }

    fn losses_of(&self, domain: &FailureDomain) -> Tested<'a> {
        let tested = self.tested(|loss| loss.kind.loses_domain() && loss.nodes == domain.nodes);
        Tested { name: Some(domain.name.clone()), ..tested }
    }

    /// Returns the longest outage in milliseconds, leaving out the clients that stay in a minority.
    fn longest_outage(&self, tested: &Tested<'_>, measure: OutageMeasure) -> Option<u64> {
        let is_counted = |seed| !self.survival.loss(seed).kind.strands_clients();
        let cases = tested.cases.iter().filter(|&&(seed, _)| is_counted(seed));
        cases.filter_map(|(_, case)| measure.of(case)).max()
    }

    fn counterexample(&self, finding: &Finding) -> Vec<String> {
        let loss = self.survival.loss(finding.seed);
        let mut sentences = match (self.survival.domain(loss), self.shortage(finding)) {
            (Some(domain), Some(shortage)) => vec![shortage::of_domain(domain, shortage)],
            _ => entry::consequences(finding, self.report.replays),
        };
        if loss.kind.strands_clients() || loss.kind.partial_shape().is_some() {
            sentences.insert(0, "Clients reach both sides.".to_owned());
        }
        if let Some(step) = finding.signature.promise() {
            let tested = self.cases_of(loss);
            let seeds = plural(tested.cases.len(), "seed");
            sentences.push(format!("Fails with {} of {seeds}.", tested.failures(step)));
        }

        let mut lines = self.steps(&finding.shrunk.file);
        lines.extend(indented(&sentences.join(" "), "  ", "  "));
        let id = finding_id(finding.seed, &finding.signature);
        lines.extend(self.report.context.replay.lines(&id, COLUMNS));
        lines
    }

    /// Returns the labels of the domains whose loss leaves the cluster down.
    fn fatal_domains(&self) -> Vec<String> {
        let fatal =
            self.survival.domains.iter().filter(|domain| self.losses_of(domain).stays_down());
        fatal.map(FailureDomain::label).collect()
    }

    /// Points out the losses that leave the cluster down, so that a pass does not hide them.
    fn unpromised_outages(&self) -> Vec<String> {
        let labels = self.fatal_domains();
        if labels.is_empty() || self.first_counterexample().is_some() {
            return Vec::new();
        }
        if self.script.written().is_some()
            && self.report.tally.cases.values().all(|case| case.starts_down)
        {
            return wrapped(
                "However, the script leaves slots that are not served, without any fault. To fail \
                 for that, add `expect slots are served`.",
            );
        }
        wrapped(&format!(
            "However, not all slots are served again after the loss of {}. To fail for that, add \
             `expect slots are served`.",
            shortened(&labels)
        ))
    }

    /// Explains the first partial cut whose outage lasts until it heals, but does not count.
    fn tolerated_outage(&self) -> Vec<String> {
        for cut in self.survival.partial_cuts() {
            if self.survival.counts_outage(cut) || self.involves_fatal_domain(cut) {
                continue;
            }
            let tested = self.cases_of(cut);
            if let Some(shape) = cut.kind.partial_shape()
                && tested.awaits_heal()
            {
                let (seed, _) = tested.cases[0];
                let file = self.campaign.plan(seed);
                let fault = self.describe(cut);
                let reason = longest_outage_reason(&file).unwrap_or_default();
                let advice = format!("{reason} To fail for that, add `--shapes {shape}`.");

                let mut lines = wrapped(&format!("Service does not return during {fault}:"));
                lines.extend(self.steps(&file));
                lines.extend(indented(advice.trim_start(), "  ", "  "));
                lines.extend(self.report.context.replay.lines(&seed.0.to_string(), COLUMNS));
                return lines;
            }
        }
        Vec::new()
    }

    /// Returns true if one side of a cut is a domain whose loss the report already lists as fatal.
    fn involves_fatal_domain(&self, cut: &Loss) -> bool {
        let is_side = |domain: &&FailureDomain| [&cut.nodes, &cut.far].contains(&&domain.nodes);
        let mut sides = self.survival.domains.iter().filter(is_side);
        sides.any(|domain| self.losses_of(domain).stays_down())
    }
}

impl Tested<'_> {
    fn failures(&self, step: &str) -> u64 {
        self.cases
            .iter()
            .filter_map(|(_, case)| case.promises.get(step))
            .map(|count| count.failed)
            .sum()
    }

    fn stays_down(&self) -> bool {
        self.cases.iter().any(|(_, case)| case.is_down)
    }

    /// Returns true if no seed recovers during the cut. With only some, elections were unlucky.
    fn awaits_heal(&self) -> bool {
        !self.cases.is_empty() && self.cases.iter().all(|(_, case)| case.awaits_heal)
    }

    fn reverts_to_snapshot(&self) -> bool {
        self.cases.iter().any(|(_, case)| case.clients.is_some_and(|all| all.reverts_to_snapshot))
    }

    fn most_lost(&self) -> Option<u64> {
        self.cases.iter().filter_map(|(_, case)| Some(case.clients?.lost_writes)).max()
    }
}

fn held(case: &CaseOutcome, step: &str) -> bool {
    case.promises.get(step).is_some_and(|count| count.held > 0)
}

/// Shows a step after the number of its line.
pub(super) fn numbered_step(line: usize, step: &str) -> Vec<String> {
    let number = format!("  {line}  ");
    indented(step, &number, &" ".repeat(number.len() + 2))
}
