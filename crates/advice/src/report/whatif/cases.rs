//! The summary table for a fault applied to each host, zone or master. Rows are sorted by severity.

use std::cmp::Reverse;
use std::io::{self, Write};

use crate::report::whatif::words::{WrappingWriter, share_of_slots, slots_of, write_paragraph};
use crate::report::whatif::{HIGHLIGHT, assumptions, start};
use crate::report::words::join_names;
use crate::whatif::{FaultOutcome, Prediction, names, pods};
use sim_analysis::report::domain_table::{DomainRow, DomainTable, Recovers};
use sim_analysis::trace::OutageReason;
use sim_analysis::trial::{Heal, Outcome};
use sim_core::{SharedSort, Span};
use sim_engine::NodeNo;
use sim_runner::report::{Width, count};

/// The headline for a cluster that is down before any fault is injected.
pub(super) const ALREADY_DOWN: &str = "Redis is already down: some slots are unavailable before the fault. Fix that first, then rerun this command.";

/// The result of one what-if case.
#[derive(Debug)]
pub struct WhatifCaseResult {
    /// The host, zone, master or setting value that identifies the case.
    pub name: String,
    pub prediction: Prediction,
}

/// The results of applying a fault to each host, zone or master.
#[derive(Debug)]
pub struct CaseTable<'a> {
    /// What each case represents, such as `host`.
    pub kind: &'a str,
    pub results: &'a [WhatifCaseResult],
    /// An example command that shows the full report for a single case.
    pub example: String,
}

impl Prediction {
    /// Returns the shards that are still unavailable at the end of at least one run.
    pub(super) fn unavailable_shards(&self) -> Vec<usize> {
        let all = self.affected_masters.iter().chain(&self.unaffected_masters).copied();
        all.filter(|&shard| !self.trial.always_serves(&[shard])).collect()
    }

    /// Returns the shards that never recover, if there are any. Otherwise returns the shards that
    /// were hit directly, plus the other shards if their outage is more than half as long.
    pub(super) fn most_affected(&self) -> Vec<usize> {
        let unserved = self.unavailable_shards();
        if !unserved.is_empty() {
            return unserved;
        }
        let median_outage = |shards: &[usize]| self.trial.outage(shards).median();
        let others_too = median_outage(&self.unaffected_masters).times(2)
            > median_outage(&self.affected_masters);
        let others = if others_too { self.unaffected_masters.as_slice() } else { &[] };
        self.affected_masters.iter().chain(others).copied().collect()
    }

    /// Ranks lost keys first, then lasting outages, stalls, and finally the extent of the outage.
    fn severity(&self) -> impl Ord + use<> {
        let outage = self.trial.outage(&self.most_affected()).median().0;
        let extent = self.affected_slots() * outage.min(1 << 40);
        (self.loses_keys(), !self.is_survived(), self.stalls(), self.needs_healing(), extent)
    }

    fn is_fully_survived(&self) -> bool {
        self.is_survived()
            && !self.needs_restart()
            && !self.needs_healing()
            && !self.loses_keys()
            && !self.stalls()
    }

    fn affected_slots(&self) -> u64 {
        self.most_affected()
            .iter()
            .map(|&shard| u64::from(self.plan.masters[shard].slots.len()))
            .sum()
    }

    /// Returns the masters that must come back before the outage can end, or `None` if the cluster
    /// can recover without any of them.
    pub(super) fn awaited_masters(&self) -> Option<Vec<NodeNo>> {
        // Only a temporary fault has an end to wait for.
        self.duration?;

        let awaited: Vec<NodeNo> = self
            .down_nodes
            .iter()
            .copied()
            .filter(|&node| self.is_unreplaced_master(node))
            .collect();
        let covers_affected_shards = self
            .affected_masters
            .iter()
            .all(|&shard| awaited.contains(&self.plan.masters[shard].node));
        if awaited.is_empty() || !covers_affected_shards {
            return None;
        }
        Some(awaited)
    }

    fn is_unreplaced_master(&self, node: NodeNo) -> bool {
        let Some(shard) = self.plan.masters.iter().position(|master| master.node == node) else {
            return false;
        };
        self.trial.outage(&[shard]).median() > Span::ZERO && self.trial.promoted(shard).is_none()
    }

    /// Returns true if the median outage of the affected shards exceeds the node timeout.
    pub(super) fn exceeds_node_timeout(&self) -> bool {
        self.trial.outage(&self.affected_masters).median() > self.node_timeout()
    }

    /// Returns true if a process starts again after the fault.
    pub(crate) fn has_restarts(&self) -> bool {
        if self.restarts_immediately || self.trial.results().iter().any(Outcome::has_probe_stop) {
            return true;
        }
        if !self.stops_processes {
            return false;
        }

        let Some(run) = self.trial.representative_run() else { return false };
        let mut ever_absent = run.down_periods.iter().flat_map(|(_, nodes)| nodes);
        ever_absent.any(|node| !self.down.contains(node))
    }

    pub(crate) fn stalls(&self) -> bool {
        pods::stalled_runs(&self.trial) > 0
    }

    pub(crate) fn loses_keys(&self) -> bool {
        !self.trial.shards_losing_keys().is_empty()
    }

    /// Returns the longest node timeout in the cluster.
    pub(super) fn node_timeout(&self) -> Span {
        self.plan.longest_node_timeout()
    }

    /// Returns true if the cluster only recovers once the failed nodes come back.
    #[must_use]
    pub fn needs_restart(&self) -> bool {
        self.is_survived() && self.awaited_masters().is_some() && self.exceeds_node_timeout()
    }

    /// Returns the heal that restored service, for each run that needed one.
    pub(super) fn awaited_heals(&self) -> impl Iterator<Item = &Heal> {
        let recovered = self.trial.results().iter().filter(|run| run.has_recovered());
        recovered.filter_map(Outcome::awaited_heal)
    }

    /// Returns the number of runs in which service returns only once the network has healed.
    pub(super) fn runs_awaiting_healing(&self) -> usize {
        self.awaited_heals().count()
    }

    /// Names the event that such runs wait for.
    pub(super) fn awaited_heal_name(&self) -> &'static str {
        if self.awaited_heals().all(|heal| heal.is_partition) {
            "the partition heals"
        } else {
            "the network recovers"
        }
    }

    /// Returns true if the cluster recovers, but in some run only once a partition has healed.
    #[must_use]
    pub fn needs_healing(&self) -> bool {
        self.is_survived() && self.runs_awaiting_healing() > 0
    }

    /// Returns true if all slots are available at the end of every run.
    #[must_use]
    pub fn is_survived(&self) -> bool {
        matches!(self.verdict, FaultOutcome::NoImpact | FaultOutcome::Recovers)
    }
}

/// Returns the simulated product and version, such as `Redis 8.10.2`.
pub(super) fn servers(tried: &[WhatifCaseResult]) -> String {
    tried.first().map_or_else(String::new, |tried| tried.prediction.plan.version().display_title())
}

impl CaseTable<'_> {
    /// Writes the headline and the table, wrapped to `width`.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn table_within(&self, width: Width, out: &mut dyn Write) -> io::Result<()> {
        let out = &mut WrappingWriter { out, width };
        let predictions: Vec<&Prediction> =
            self.results.iter().map(|case| &case.prediction).collect();
        let headline = self.headline()
            + &super::pods::stalled_cases(self.results)
            + &super::data::unsynced_cases(self.results);
        let headline = super::unknowns::with_other_outcomes(&headline, self.results);
        write_paragraph(out, &assumptions::with_caveats(headline, &predictions))?;
        super::unknowns::write_request(&predictions, out)?;
        writeln!(out)?;

        self.write_rows(out)?;

        writeln!(out, "\nFor advice on one case, run: {}", self.example)?;
        assumptions::write_gaps(&predictions, out)?;
        let observed = start::observed_sentence(&predictions);
        let assumed = assumptions::for_any_case(&predictions).join(", ");
        write_paragraph(out, &format!("{}{observed} Assumptions: {assumed}.", self.describe_runs()))
    }

    fn write_rows(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let mut cases: Vec<&WhatifCaseResult> = self.results.iter().collect();
        cases.shared_sort_by_key(|case| Reverse(case.prediction.severity()));

        let rows = cases.into_iter().map(table_row).collect();
        DomainTable { kind: self.kind, rows, highlight: Some(HIGHLIGHT) }.write(out.width, out)
    }

    fn describe_runs(&self) -> String {
        let kind = self.kind;
        let counts = self.results.iter().map(|case| case.prediction.trial.runs());
        let least = counts.clone().min().unwrap_or(0);
        let most = counts.max().unwrap_or(0);
        let runs = if least == most { most.to_string() } else { format!("{least} to {most}") };
        let mut text =
            format!("Based on {runs} runs per {kind}, simulating {}.", servers(self.results));

        let total = self.results.len();
        let simulated = self.select(|prediction| prediction.equivalent_case.is_none()).len();
        if simulated < total {
            text += &format!(
                " Equivalent {kind}s (same roles, in shards of the same shape) share their runs: \
                 {simulated} of {total} were simulated."
            );
        }
        text
    }

    fn select(&self, is_wanted: fn(&Prediction) -> bool) -> Vec<&WhatifCaseResult> {
        self.results.iter().filter(|case| is_wanted(&case.prediction)).collect()
    }

    /// Summarises the cases: how many the cluster survives, and which lose keys or stay down.
    fn headline(&self) -> String {
        let mut text = match self.results.first() {
            Some(first) if !is_already_down(self.results) => {
                self.survival_sentence(&first.prediction)
            }
            _ => return ALREADY_DOWN.to_owned(),
        };

        let losing = self.select(Prediction::loses_keys);
        if !losing.is_empty() {
            text += &format!(" Without {}, keys are LOST.", join_case_names(&losing));
        }

        let stuck = self.select(|it| !it.is_survived() && it.verdict != FaultOutcome::Undecided);
        if !stuck.is_empty() {
            text += &format!(" {}.", describe_outage(&stuck));
        }

        let undecided = self.select(|prediction| prediction.verdict == FaultOutcome::Undecided);
        if !undecided.is_empty() {
            text += &format!(" Without {}, the result is undecided.", join_case_names(&undecided));
        }

        let down_until_return = self.select(Prediction::needs_restart);
        if !down_until_return.is_empty() {
            let back =
                if down_until_return.len() == 1 { "it is back" } else { "the failed one is back" };
            text += &format!(" {} until {back}.", describe_outage(&down_until_return));
        }

        let down_until_healed = self.select(Prediction::needs_healing);
        if !down_until_healed.is_empty() {
            let is_certain = |case: &&WhatifCaseResult| {
                case.prediction.runs_awaiting_healing() == case.prediction.trial.runs()
            };
            let runs = if down_until_healed.iter().all(is_certain) { "" } else { ", in some runs" };
            let outage = describe_outage(&down_until_healed);
            let healing = down_until_healed[0].prediction.awaited_heal_name();
            text += &format!(" {outage} until {healing}{runs}.");
        }
        text
    }

    /// States how many cases the cluster survives. `sample` is the answer for any of them.
    fn survival_sentence(&self, sample: &Prediction) -> String {
        let server = sample.plan.version().product();
        let replaces_pods = pods::steps(&sample.plan).next().is_some();
        let survives = if replaces_pods {
            "recovers from replacing the pods of"
        } else {
            "survives the loss of"
        };

        // Pods on different addresses may share a worker.
        let (singular, plural) = if self.kind == "host" && !sample.cluster.is_placement_known() {
            ("address", "addresses".to_owned())
        } else {
            (self.kind, format!("{}s", self.kind))
        };

        let total = self.results.len();
        let survived = self.select(Prediction::is_fully_survived).len();
        if survived == total {
            format!("{server} {survives} any one {singular} ({total} tested).")
        } else {
            format!("{server} {survives} {survived} of {total} {plural}.")
        }
    }
}

/// Returns a sentence such as `Without 10.0.0.3 or 10.0.0.4, all slots are unavailable`.
fn describe_outage(tried: &[&WhatifCaseResult]) -> String {
    let keys = tried.iter().max_by_key(|tried| tried.prediction.affected_slots());
    let keys = keys.map_or(String::new(), |tried| {
        share_of_slots(&tried.prediction.plan, &tried.prediction.most_affected())
    });
    format!("Without {}, {keys} are unavailable", join_case_names(tried))
}

fn join_case_names(tried: &[&WhatifCaseResult]) -> String {
    let names: Vec<String> = tried.iter().map(|tried| tried.name.clone()).collect();
    join_names(&names).replace(" and ", " or ")
}

fn table_row(WhatifCaseResult { name, prediction }: &WhatifCaseResult) -> DomainRow {
    let recovers = match prediction.verdict {
        FaultOutcome::AlreadyDown | FaultOutcome::Stuck => Recovers::No,
        FaultOutcome::RecoversInSomeRuns => Recovers::Sometimes,
        FaultOutcome::Undecided => Recovers::Undecided,
        _ if prediction.needs_healing() => Recovers::OnHeal,
        FaultOutcome::Recovers | FaultOutcome::NoImpact => Recovers::Yes,
    };
    let shards = prediction.most_affected();
    let down = prediction.simultaneously_down(&shards).into_iter();
    DomainRow {
        name: name.clone(),
        recovers,
        slots: down.map(|shard| u32::from(prediction.plan.masters[shard].slots.len())).sum(),
        outage: prediction.trial.outage(&shards),
        details: short_explanation(prediction),
        is_harmless: prediction.verdict == FaultOutcome::NoImpact,
    }
}

/// Returns true if every case started with the cluster already down.
#[must_use]
pub fn is_already_down(tried: &[WhatifCaseResult]) -> bool {
    tried.iter().all(|tried| tried.prediction.verdict == FaultOutcome::AlreadyDown)
}

/// Returns a short explanation for the last column of the table.
fn short_explanation(prediction: &Prediction) -> String {
    let plan = &prediction.plan;
    match prediction.trial.shards_losing_keys().as_slice() {
        [] => cause(prediction),
        shards if prediction.is_survived() => format!("keys of {} LOST", slots_of(plan, shards)),
        shards => format!("{}; keys of {} LOST", cause(prediction), slots_of(plan, shards)),
    }
}

/// Returns a short explanation of the verdict, for the table's `details` column.
fn cause(prediction: &Prediction) -> String {
    match prediction.verdict {
        FaultOutcome::Stuck | FaultOutcome::RecoversInSomeRuns | FaultOutcome::Undecided => {
            OutageReason::summarise(prediction.reasons(), &prediction.reason_names)
        }
        FaultOutcome::AlreadyDown => "cluster already down".to_owned(),
        _ if prediction.stalls() => "STALLS".to_owned(),
        FaultOutcome::NoImpact if prediction.targets_only_down_nodes() => "already down".to_owned(),
        FaultOutcome::NoImpact if prediction.down.is_empty() => String::new(),
        FaultOutcome::NoImpact => "only replicas down".to_owned(),
        _ => describe_failovers(prediction),
    }
}

/// Reports the lost writes if there are any, and otherwise the promoted replicas.
fn describe_failovers(prediction: &Prediction) -> String {
    let Prediction { plan, trial, affected_masters, .. } = prediction;
    if prediction.promotes_disconnected(trial) {
        return "disconnected replica promoted: writes LOST".to_owned();
    }
    if prediction.rollbacks() > 0 {
        return "writes since the last snapshot LOST".to_owned();
    }
    let lost_writes = trial.lost_writes().median();
    if lost_writes > 0 {
        let bound = if trial.undercounts_lost_writes() { " or more" } else { "" };
        return format!("{}{bound} writes lost", count(lost_writes));
    }

    let promoted: Vec<NodeNo> =
        affected_masters.iter().filter_map(|&shard| trial.promoted(shard)).collect();
    match promoted[..] {
        [] if trial.runs_with_failover() == 0 => "no failover".to_owned(),
        [] => "failover varies by run".to_owned(),
        [replica] => format!("{} promoted", names::node(plan, replica)),
        _ => format!("{} replicas promoted", promoted.len()),
    }
}
