//! Reports which failure domains a cluster survives.

mod bounds;
mod comparison;
mod domains;
mod exposure;
mod fault_free;
mod headline;
mod json;
mod restarts;
mod script;
mod table;
mod unknowns;

pub(super) use bounds::SearchScope;
pub(super) use script::ScriptReport;

use crate::campaign::stats::SurvivalCaseResult;
use crate::campaign::verdict::CampaignStatus;
use crate::campaign::{Campaign, Finding};
use crate::exhaustive::survival::{SurvivalFault, SurvivalFaultKind, SurvivalSearch};
use crate::report::command::wider_search_lines;
use crate::report::explanation::schedule_outage_reason;
use crate::report::layout::{COLUMNS, wrap, wrap_with_indents};
use crate::report::{CampaignReport, abbreviated_list, entry, finding_id, remedy};
use crate::trial;
use sim_analysis::domains::{DomainKind, FailureDomain};
use sim_analysis::trace::format::DisplayNames;
use sim_analysis::trial::Recovery;
use sim_core::{Seed, Time};
use sim_scenario::ScenarioFile;
use sim_scenario::units::plural;

pub(super) struct SurvivalReport<'a> {
    report: &'a CampaignReport<'a>,
    campaign: &'a Campaign,
    survival: &'a SurvivalSearch,
    script: ScriptReport<'a>,
}

/// Returns the paragraphs that a search of failure domains adds to the full report.
pub(super) fn full_paragraphs(report: &CampaignReport<'_>) -> Vec<Vec<String>> {
    let is_full = true;
    match SurvivalReport::of(report) {
        Some(survival) => survival.full_paragraphs(),
        None => ScriptReport::stored(report)
            .map(|script| script.paragraphs(is_full))
            .unwrap_or_default(),
    }
}

/// The test cases of one domain or cut, with their seeds.
struct FaultCases<'a> {
    name: Option<String>,
    cases: Vec<(Seed, &'a SurvivalCaseResult)>,
}

/// The observer whose outages a figure counts.
#[derive(Clone, Copy)]
enum OutageMeasure {
    /// The workloads, for which an outage ends with a confirmed write.
    Clients,
    /// A client on the majority side, for which it ends once a master accepts writes.
    Service,
}

impl OutageMeasure {
    fn of(self, case: &SurvivalCaseResult) -> Option<u64> {
        let of_clients = case.clients.map(|clients| clients.longest_outage_ms);
        match self {
            OutageMeasure::Clients => of_clients,
            OutageMeasure::Service => case.longest_downtime_ms.or(of_clients),
        }
    }
}

impl<'a> SurvivalReport<'a> {
    pub(super) fn of(report: &'a CampaignReport<'a>) -> Option<SurvivalReport<'a>> {
        let is_stored =
            report.verdict.earlier_format.is_some() && !report.verdict.has_retired_cases;
        let campaign = if is_stored { report.searched? } else { report.campaign? };
        let survival = campaign.profile.survival()?;
        Some(SurvivalReport { report, campaign, survival, script: ScriptReport { report } })
    }

    fn is_stored(&self) -> bool {
        self.report.verdict.earlier_format.is_some()
    }

    /// Names a fault, as in `the loss of zone a`.
    fn describe(&self, fault: &SurvivalFault) -> String {
        let Some(label) = self.survival.domain(fault).map(FailureDomain::label) else {
            return "a partition".to_owned();
        };
        match fault.kind {
            SurvivalFaultKind::Restart => format!("a restart of {label}"),
            SurvivalFaultKind::LateRestart => format!("a failover and restart of {label}"),
            SurvivalFaultKind::Outbound | SurvivalFaultKind::Inbound => {
                format!("a one-way cut of {label}")
            }
            SurvivalFaultKind::Bridged => format!("a bridged cut of {label}"),
            SurvivalFaultKind::Kill
            | SurvivalFaultKind::CutOff
            | SurvivalFaultKind::Split
            | SurvivalFaultKind::Partition => {
                format!("the loss of {label}")
            }
        }
    }

    pub(super) fn brief_lines(&self) -> Option<Vec<String>> {
        let is_about_script = matches!(
            self.report.status(),
            CampaignStatus::FatalFaultDuringScript | CampaignStatus::UntestedScript
        );
        if self.headline().is_none() && !is_about_script {
            return None;
        }

        let mut lines = wrap(&self.report.headline());
        lines.push(String::new());
        let caveats = self.report.caveat_lines();
        if !caveats.is_empty() {
            lines.extend(caveats);
            lines.push(String::new());
        }
        if let Some(paragraph) = self.script.fault_free_paragraph() {
            lines.extend(paragraph);
            return Some(lines);
        }
        lines.extend(self.tables());
        lines.push(String::new());

        let details = match self.first_counterexample() {
            Some(finding) => self.counterexample(finding),
            None => self.unchecked_outages(),
        };
        let remedy = self.report.remedy.map(remedy::brief_lines).unwrap_or_default();
        let mut paragraphs = vec![
            self.table_of_fatal_kind(),
            self.unknowns_paragraph(),
            self.script.script_loss_paragraph(),
            details,
            self.failed_restart_paragraph(),
        ];
        paragraphs.extend(self.regression_paragraphs());
        paragraphs.push(remedy);
        paragraphs.extend(self.script.brief_windows());
        paragraphs.extend([
            self.script.outage_during_script(),
            self.describe_cli_hang(),
            self.tolerated_outage(),
        ]);
        for paragraph in paragraphs {
            if !paragraph.is_empty() {
                lines.extend(paragraph);
                lines.push(String::new());
            }
        }

        match &self.campaign.profile.exhaustive {
            Some(space) if !self.report.verdict.has_missing_cases && !self.is_stored() => {
                lines.extend(SearchScope::of(space, self.survival, self.report.stats).lines());
            }
            _ => lines.extend(wrap_with_indents(&self.report.context.notes.join(" "), "", "")),
        }
        lines.extend(wider_search_lines(self.report.base_args, COLUMNS));
        Some(lines)
    }

    fn full_paragraphs(&self) -> Vec<Vec<String>> {
        let mut paragraphs = Vec::from_iter(self.script.fault_free_paragraph());
        paragraphs.extend(self.units().into_iter().map(|unit| self.domain_table(unit)));
        paragraphs.extend([
            self.unknowns_paragraph(),
            self.script.script_loss_paragraph(),
            self.failed_restart_paragraph(),
        ]);
        paragraphs.extend(self.regression_paragraphs());
        paragraphs.extend(self.script.all_windows());
        paragraphs.extend([
            self.script.outage_during_script(),
            self.describe_cli_hang(),
            self.tolerated_outage(),
        ]);
        paragraphs.retain(|paragraph| !paragraph.is_empty());
        paragraphs
    }

    /// Describes the first test case in which a redis-cli does not finish.
    fn describe_cli_hang(&self) -> Vec<String> {
        let mut cases = self.report.stats.case_results.iter();
        let Some((&seed, _)) = cases.find(|(_, case)| case.has_cli_hang) else {
            return self.script.hang_during_script();
        };
        let fault = self.describe(self.survival.loss(Seed(seed)));
        let mut lines = wrap(&format!("After {fault}, redis-cli keeps waiting:"));
        lines.extend(self.steps(&self.campaign.generate_case(Seed(seed))));
        lines.extend(self.report.context.replay.lines(&seed.to_string(), COLUMNS));
        lines
    }

    fn steps(&self, file: &ScenarioFile) -> Vec<String> {
        if self.script.fault_free_runs().is_some() {
            entry::fault_after_procedure(file)
        } else {
            entry::steps(file)
        }
    }

    fn node_name(&self, node: u32) -> &str {
        let mut bases = self.campaign.base.iter();
        bases.next().map_or("a node", |base| &base.topology.roster[node as usize].0)
    }

    fn units(&self) -> Vec<DomainKind> {
        let mut units = Vec::from_iter(self.survival.domains.iter().map(|domain| domain.unit));
        units.dedup();
        units
    }

    fn first_counterexample(&self) -> Option<&'a Finding> {
        let mut findings = self.report.findings.iter();
        let first = findings.find(|finding| self.campaign.is_promise_violation(&finding.signature));
        first.filter(|finding| !finding.is_from_script())
    }

    fn is_caused_by_layout(&self, finding: &Finding) -> bool {
        self.campaign.is_caused_by_layout(self.report.stats, &finding.signature, finding.seed)
    }

    /// Replays a test case, and formats the reasons that its nodes record for their outage.
    fn reasons(&self, seed: Seed, format: fn(&Recovery, &DisplayNames) -> String) -> String {
        let result = self.report.stats.case_results.get(&seed.0);
        if let Some(reason) = result.and_then(|case| case.wait_reason.clone()) {
            return reason;
        }
        let Ok(plan) = trial::load(&self.campaign.generate_case(seed)) else {
            return String::new();
        };
        format(&trial::recovery(&plan, Time::ZERO), &DisplayNames::with_prefix(&plan.roster))
    }

    fn cases_matching(&self, is_wanted: impl Fn(&SurvivalFault) -> bool) -> FaultCases<'a> {
        let all = self.report.stats.case_results.iter().map(|(&seed, case)| (Seed(seed), case));
        FaultCases {
            name: None,
            cases: all.filter(|&(seed, _)| is_wanted(self.survival.loss(seed))).collect(),
        }
    }

    fn cases_of(&self, fault: &SurvivalFault) -> FaultCases<'a> {
        self.cases_matching(|other| other == fault)
    }

    fn cases_of_domain(&self, domain: &FailureDomain) -> FaultCases<'a> {
        let tried = self.survival.representative(&domain.nodes);
        let cases = self.cases_matching(|fault| fault.kind.loses_domain() && fault.nodes == tried);
        FaultCases { name: Some(domain.name.clone()), ..cases }
    }

    fn restarts_of_domain(&self, domain: &FailureDomain) -> FaultCases<'a> {
        let tried = self.survival.representative(&domain.nodes);
        self.cases_matching(|fault| {
            fault.kind == SurvivalFaultKind::Restart && fault.nodes == tried
        })
    }

    /// Returns the longest outage in milliseconds, leaving out the clients that stay in a minority.
    fn longest_outage(&self, tested: &FaultCases<'_>, measure: OutageMeasure) -> Option<u64> {
        let is_counted = |seed| !self.survival.loss(seed).kind.isolates_clients();
        let cases = tested.cases.iter().filter(|&&(seed, _)| is_counted(seed));
        cases.filter_map(|(_, case)| measure.of(case)).max()
    }

    fn counterexample(&self, finding: &Finding) -> Vec<String> {
        let fault = self.survival.loss(finding.seed);
        let mut sentences = if self.is_caused_by_layout(finding) {
            vec![self.reasons(finding.seed, Recovery::describe)]
        } else {
            entry::describe_consequences(finding, self.report.replays)
        };
        if fault.kind.isolates_clients() || fault.kind.partial_shape().is_some() {
            sentences.insert(0, "Clients reach both sides.".to_owned());
        }
        if let Some(step) = finding.signature.promise() {
            let cases = self.cases_of(fault);
            let seeds = plural(cases.cases.len(), "seed");
            sentences.push(format!("Fails with {} of {seeds}.", cases.failures(step)));
        }

        let mut lines = self.steps(&finding.shrunk.file);
        lines.extend(wrap_with_indents(&sentences.join(" "), "  ", "  "));
        let id = finding_id(finding.seed, &finding.signature);
        lines.extend(self.report.context.replay.lines(&id, COLUMNS));
        lines
    }

    /// Returns the labels of the domains whose loss leaves the cluster down.
    fn fatal_domains(&self) -> Vec<String> {
        let fatal =
            self.survival.domains.iter().filter(|domain| self.cases_of_domain(domain).stays_down());
        fatal.map(FailureDomain::label).collect()
    }

    /// Splits those labels into the domains whose loss leaves slots unserved, and those that only stop WAIT.
    fn fatal_domains_by_cause(&self) -> (Vec<String>, Vec<String>) {
        let (mut unserved, mut unconfirmed) = (Vec::new(), Vec::new());
        for domain in &self.survival.domains {
            let tried = self.cases_of_domain(domain);
            if tried.cases.iter().any(|(_, case)| case.is_stuck() && case.is_unserved()) {
                unserved.push(domain.label());
            } else if tried.stays_down() {
                unconfirmed.push(domain.label());
            }
        }
        (unserved, unconfirmed)
    }

    /// Points out the losses that leave the cluster down, so that a pass does not hide them. After a
    /// procedure, the comparison does that.
    fn unchecked_outages(&self) -> Vec<String> {
        if self.first_counterexample().is_some() || self.script.fault_free_runs().is_some() {
            return Vec::new();
        }

        let (unserved, unconfirmed) = self.fatal_domains_by_cause();
        let mut lines = Vec::new();
        for (labels, harm, promise) in [
            (unserved, "not all slots are served again", "slots are served"),
            (
                unconfirmed,
                "WAIT confirms no write to some slots",
                "workload NAME longest-outage-ms < LIMIT",
            ),
        ] {
            if !labels.is_empty() {
                let opening = if lines.is_empty() { "However" } else { "Also" };
                let domains = abbreviated_list(&labels);
                lines.extend(wrap(&format!(
                    "{opening}, {harm} after the loss of {domains}. To fail for that, add `expect {promise}`."
                )));
            }
        }
        lines
    }

    /// Explains the first partial cut whose outage lasts until it heals, but does not count.
    fn tolerated_outage(&self) -> Vec<String> {
        for cut in self.survival.partial_cuts() {
            if self.survival.counts_outage(cut) || self.involves_fatal_domain(cut) {
                continue;
            }
            let cases = self.cases_of(cut);
            if let Some(shape) = cut.kind.partial_shape()
                && cases.is_down_until_heal()
            {
                let (seed, _) = cases.cases[0];
                let file = self.campaign.generate_case(seed);
                let fault = self.describe(cut);
                let reason = schedule_outage_reason(&file).unwrap_or_default();
                let advice = format!("{reason} To fail for that, add `--shapes {shape}`.");

                let mut lines = wrap(&format!("Service does not return during {fault}:"));
                lines.extend(self.steps(&file));
                lines.extend(wrap_with_indents(advice.trim_start(), "  ", "  "));
                lines.extend(self.report.context.replay.lines(&seed.0.to_string(), COLUMNS));
                return lines;
            }
        }
        Vec::new()
    }

    /// Returns true if one side of a cut is a domain whose loss the report already lists as fatal.
    fn involves_fatal_domain(&self, cut: &SurvivalFault) -> bool {
        let is_side =
            |domain: &&FailureDomain| [&cut.nodes, &cut.far_side].contains(&&domain.nodes);
        let mut sides = self.survival.domains.iter().filter(is_side);
        sides.any(|domain| self.cases_of_domain(domain).stays_down())
    }
}

impl FaultCases<'_> {
    fn failures(&self, step: &str) -> u64 {
        self.cases
            .iter()
            .filter_map(|(_, case)| case.promises.get(step))
            .map(|count| count.failed)
            .sum()
    }

    fn stays_down(&self) -> bool {
        self.cases.iter().any(|(_, case)| case.is_stuck())
    }

    fn is_undecided(&self) -> bool {
        self.cases.iter().any(|(_, case)| case.is_undecided)
    }

    /// Returns true if no seed recovers during the cut. With only some, elections were unlucky.
    fn is_down_until_heal(&self) -> bool {
        !self.cases.is_empty() && self.cases.iter().all(|(_, case)| case.is_down_at_heal)
    }

    fn reverts_to_snapshot(&self) -> bool {
        self.cases.iter().any(|(_, case)| case.clients.is_some_and(|all| all.reverts_to_snapshot))
    }

    fn max_lost_writes(&self) -> Option<u64> {
        self.cases.iter().filter_map(|(_, case)| Some(case.clients?.lost_writes)).max()
    }
}

fn promise_passed(case: &SurvivalCaseResult, step: &str) -> bool {
    case.promises.get(step).is_some_and(|count| count.passed > 0)
}

/// Shows a step after the number of its line.
pub(super) fn numbered_step(line: usize, step: &str) -> Vec<String> {
    let number = format!("  {line}  ");
    wrap_with_indents(step, &number, &" ".repeat(number.len() + 2))
}
