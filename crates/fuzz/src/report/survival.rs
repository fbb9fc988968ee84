//! Reports which failure domains a cluster survives.

use serde_json::{Value, json};

use crate::campaign::tally::CaseOutcome;
use crate::campaign::verdict::{CampaignStatus, PromiseResult};
use crate::campaign::{Campaign, Finding};
use crate::exhaustive::domains::{FailureDomain, Shortage};
use crate::exhaustive::survival::{Loss, LossKind, Survival};
use crate::exhaustive::{PartitionUnit, ScheduleSpace};
use crate::report::exhaustive::alternatives;
use crate::report::harm::rounded;
use crate::report::layout::{COLUMNS, indented, wrapped};
use crate::report::{CampaignReport, entry, finding_id, list, remedy};
use sim_runner::story::narration::{capitalize, the_slots};
use sim_scenario::units::{human, plural};
use sim_store::rng::Seed;
use sim_store::time::Span;

/// The most domains that a list names.
const NAMED_MAX: usize = 3;

pub(super) struct SurvivalReport<'a> {
    report: &'a CampaignReport<'a>,
    campaign: &'a Campaign,
    survival: &'a Survival,
}

/// The test cases of one domain or partition, with their seeds.
struct Tested<'a> {
    name: Option<&'a str>,
    cases: Vec<(Seed, &'a CaseOutcome)>,
}

impl<'a> SurvivalReport<'a> {
    pub(super) fn of(report: &'a CampaignReport<'a>) -> Option<SurvivalReport<'a>> {
        let campaign = report.campaign?;
        Some(SurvivalReport { report, campaign, survival: campaign.profile.survival()? })
    }

    /// Returns the verdict, unless it is about something else than the failure domains.
    pub(super) fn headline(&self) -> Option<String> {
        if self.report.status() == CampaignStatus::Passed {
            let units = alternatives(self.units().into_iter().map(PartitionUnit::singular));
            let kills = self.tested(|loss| loss.kind == LossKind::Kill).cases;
            let mut promises =
                self.report.verdict.promises.iter().filter(|result| result.is_fuzzed());
            let has_checked_all =
                promises.all(|result| kills.iter().all(|(_, case)| held(case, result.step())));
            let promise = if has_checked_all { "promise" } else { "promise that could be checked" };
            return Some(format!("PASSED: no {promise} is broken by the loss of any {units}"));
        }

        let finding = self.first_counterexample()?;
        let Some(domain) = self.survival.domain(finding.seed) else {
            return Some("FAILED: a partition breaks a promise".to_owned());
        };
        let label = domain.label();
        if self.shortage(finding).is_some() {
            return Some(format!("FAILED: the cluster does not survive the loss of {label}"));
        }
        Some(format!("FAILED: the loss of {label} breaks a promise"))
    }

    pub(super) fn screen(&self) -> Option<Vec<String>> {
        let mut lines = wrapped(&self.headline()?);
        lines.push(String::new());
        for result in self.report.verdict.promises.iter().filter(|result| result.is_fuzzed()) {
            lines.extend(indented(result.step(), "  ", "      "));
            lines.extend(self.table(result));
        }
        lines.push(String::new());

        let details = match self.first_counterexample() {
            Some(finding) => self.counterexample(finding),
            None => self.unpromised_outages(),
        };
        for paragraph in [details, self.report.remedy.map(remedy::brief).unwrap_or_default()] {
            if !paragraph.is_empty() {
                lines.extend(paragraph);
                lines.push(String::new());
            }
        }
        lines.extend(indented(&self.report.context.notes.join(" "), "", ""));
        Some(lines)
    }

    /// Returns a record for each domain.
    pub(super) fn json(&self) -> Value {
        let mut records = Vec::new();
        for domain in &self.survival.domains {
            let tested = self.of_domain(domain);
            let promises = self.report.verdict.promises.iter().map(PromiseResult::step);
            let stays_down = tested.stays_down();
            records.push(json!({
                "kind": domain.unit.singular(),
                "name": domain.name,
                "cases": tested.cases.len(),
                "failed_promises": promises.filter(|step| tested.failures(step) > 0).collect::<Value>(),
                "stays_down": stays_down,
                "longest_outage_ms": self.longest_outage(&tested).filter(|_| !stays_down),
                "lost_writes": tested.most_lost(),
            }));
        }
        records.into()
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

    fn of_domain(&self, domain: &'a FailureDomain) -> Tested<'a> {
        Tested { name: Some(&domain.name), ..self.tested(|loss| loss.is_of(domain)) }
    }

    /// Returns the longest outage for clients on the surviving side, in milliseconds.
    fn longest_outage(&self, tested: &Tested<'_>) -> Option<u64> {
        let cases =
            tested.cases.iter().filter(|&&(seed, _)| !self.survival.loss(seed).is_data_only());
        cases.filter_map(|(_, case)| Some(case.clients?.longest_outage_ms)).max()
    }

    /// Returns a row for each kind of domain, and one for the partitions.
    fn table(&self, result: &PromiseResult) -> Vec<String> {
        let mut rows = Vec::new();
        for unit in self.units() {
            let domains = self.survival.domains.iter().filter(|domain| domain.unit == unit);
            let all = Vec::from_iter(domains.map(|domain| self.of_domain(domain)));
            rows.push(self.row(unit.singular(), &all, result));
        }
        if result.promise.concerns_data {
            let partitions =
                self.survival.losses.iter().filter(|loss| loss.kind == LossKind::Partition);
            let all = Vec::from_iter(partitions.map(|loss| self.tested(|other| other == loss)));
            rows.push(self.row("partition", &all, result));
        }

        let [first, second] =
            [0, 1].map(|column| rows.iter().map(|row| row[column].len()).max().unwrap_or(0));
        let mut lines = Vec::new();
        for [subject, verdict, details] in rows {
            let prefix = format!("    {subject:first$}   {verdict:second$}  ");
            if details.is_empty() {
                lines.push(prefix.trim_end().to_owned());
            } else {
                lines.extend(indented(&details, &prefix, &" ".repeat(prefix.len())));
            }
        }
        lines
    }

    fn row(&self, noun: &str, all: &[Tested<'_>], result: &PromiseResult) -> [String; 3] {
        let step = result.step();
        let subject = format!("each of {}", plural(all.len(), noun));
        let failing = Vec::from_iter(all.iter().filter(|tested| tested.failures(step) > 0));
        if !failing.is_empty() {
            let verb = if failing.len() == 1 { "fails" } else { "fail" };
            let names = shortened(failing.iter().filter_map(|tested| tested.name).collect());
            let mut parts = vec![names, self.worst_harm(&failing, result)];
            parts.retain(|part| !part.is_empty());
            return [subject, format!("{} {verb}", failing.len()), parts.join(": ")];
        }

        let unchecked =
            all.iter().filter(|tested| !tested.cases.iter().any(|(_, case)| held(case, step)));
        match unchecked.count() {
            0 => {}
            count => return [subject, "unknown".to_owned(), format!("not checked for {count}")],
        }

        let cases = all.iter().flat_map(|tested| &tested.cases);
        let mut kills = cases.filter(|&&(seed, _)| self.survival.loss(seed).kind == LossKind::Kill);
        if kills.any(|(_, case)| !held(case, step)) {
            return [subject, "ok".to_owned(), "but a kill can leave it unchecked".to_owned()];
        }
        let mut details = self.worst_harm(&Vec::from_iter(all), result);
        if !result.promise.concerns_data && all.iter().any(Tested::stays_down) {
            details.insert_str(0, "but ");
        }
        [subject, "ok".to_owned(), details]
    }

    /// Describes the worst outage and loss, as far as they bear on a promise.
    fn worst_harm(&self, all: &[&Tested<'_>], result: &PromiseResult) -> String {
        let mut parts = Vec::new();
        if !result.promise.concerns_data {
            let down = all.iter().filter(|tested| tested.stays_down()).count();
            if down == all.len() {
                parts.push("the outage never ends".to_owned());
            } else if down > 0 {
                parts.push(format!("the outage never ends for {down}"));
            } else if let Some(millis) =
                all.iter().filter_map(|tested| self.longest_outage(tested)).max()
            {
                parts.push(format!("longest outage {}", rounded(Span::millis(millis))));
            }
        }

        // Another promise may have the figure in its own rows.
        let promises = &self.report.verdict.promises;
        if result.promise.concerns_data || !promises.iter().any(|other| other.promise.concerns_data)
        {
            match all.iter().filter_map(|tested| tested.most_lost()).max() {
                Some(0) => parts.push("no write lost".to_owned()),
                Some(lost) => parts.push(format!("up to {} lost", plural(lost as usize, "write"))),
                None => {}
            }
        }
        parts.join(", ")
    }

    fn counterexample(&self, finding: &Finding) -> Vec<String> {
        let loss = self.survival.loss(finding.seed);
        let mut sentences = match (self.survival.domain(finding.seed), self.shortage(finding)) {
            (Some(domain), Some(shortage)) => vec![describe_shortage(domain, shortage)],
            _ => entry::consequences(finding, self.report.replays),
        };
        if loss.is_data_only() {
            sentences.insert(0, "Clients reach both sides.".to_owned());
        }
        if let Some(step) = finding.signature.promise() {
            let tested = self.tested(|other| other == loss);
            let seeds = plural(tested.cases.len(), "seed");
            sentences.push(format!("Fails with {} of {seeds}.", tested.failures(step)));
        }

        let mut lines = entry::steps(finding);
        lines.extend(indented(&sentences.join(" "), "  ", "  "));
        let id = finding_id(finding.seed, &finding.signature);
        lines.extend(self.report.context.replay.lines(&id, COLUMNS));
        lines
    }

    /// Points out the losses that leave the cluster down, so that a pass does not hide them.
    fn unpromised_outages(&self) -> Vec<String> {
        let fatal =
            self.survival.domains.iter().filter(|domain| self.of_domain(domain).stays_down());
        let labels = Vec::from_iter(fatal.map(FailureDomain::label));
        if labels.is_empty() {
            return Vec::new();
        }
        wrapped(&format!(
            "However, not all slots are served again after the loss of {}. To fail for that, add \
             `expect slots are served`.",
            shortened(labels)
        ))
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

    fn most_lost(&self) -> Option<u64> {
        self.cases.iter().filter_map(|(_, case)| Some(case.clients?.lost_writes)).max()
    }
}

fn held(case: &CaseOutcome, step: &str) -> bool {
    case.promises.get(step).is_some_and(|count| count.held > 0)
}

fn shortened(names: Vec<impl ToString>) -> String {
    if names.len() <= NAMED_MAX {
        return list(&names);
    }
    format!("{} and {} more", list(&names[..NAMED_MAX]), names.len() - NAMED_MAX)
}

fn describe_shortage(domain: &FailureDomain, shortage: &Shortage) -> String {
    let label = domain.label();
    let is_node = domain.unit == PartitionUnit::Node;
    capitalize(&match shortage {
        Shortage::NoCopy(slots) if is_node => {
            format!("{label} has no replica, so it has the only copy of {}.", the_slots(slots))
        }
        Shortage::NoCopy(slots) => format!("{label} has every copy of {}.", the_slots(slots)),
        Shortage::NoMajority { lost, masters } => format!(
            "{label} {} {lost} of the {}, so no majority is left to elect a replica.",
            if is_node { "is" } else { "has" },
            plural(*masters, "master")
        ),
        Shortage::NoCandidate(slots) => format!(
            "without {label}, every replica of {} has cluster-replica-no-failover.",
            the_slots(slots)
        ),
        Shortage::TooFewReplicas { slots, left, needed } => format!(
            "without {label}, the master of {} has {}, and min-replicas-to-write is {needed}.",
            the_slots(slots),
            plural(*left, "replica")
        ),
    })
}

/// Returns sentences on what was tried, and what was left out.
pub(super) fn bounds(space: &ScheduleSpace, survival: &Survival) -> Vec<String> {
    let mut sentences = vec![format!(
        "Each failure domain was killed for good, and cut off for {}, with {}.",
        human(survival.cut_length),
        plural(space.bounds().grids[0].runs as usize, "seed")
    )];
    if survival.has_all_partitions {
        sentences.push(
            "The partitions are all two-way splits, counting equivalent ones once.".to_owned(),
        );
    } else if survival.losses.iter().any(Loss::is_data_only) {
        let sample = "The partitions are a sample: each master with all of its replicas but one, and \
                      random splits.";
        sentences.push(sample.to_owned());
    }

    for domain in &survival.whole {
        sentences.push(capitalize(&format!(
            "{} is left out: it holds the whole cluster.",
            domain.label()
        )));
    }
    for &unit in &space.bounds().survive {
        if survival.domains.iter().chain(&survival.whole).all(|domain| domain.unit != unit) {
            sentences.push(format!("The scenario has no {unit}."));
        }
    }
    sentences
}
