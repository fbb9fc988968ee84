//! The output of `sim whatif`: a short text report (see `docs/predictions.md`), or JSON and CSV
//! records (see `docs/tables/json.md`).

mod advice;
mod assumptions;
mod cases;
mod data;
mod duration;
mod explanation;
mod losses;
mod pods;
mod probes;
mod records;
mod resyncs;
mod sides;
mod start;
mod unknowns;
mod varied;
mod varied_columns;
mod words;

use std::io::{self, Write};

use anstyle::Style;

pub use crate::report::whatif::cases::{CaseTable, WhatifCaseResult, is_already_down};
pub use crate::report::whatif::explanation::{write_already_down, write_possible_outage};
pub use crate::report::whatif::records::{csv, json};
pub use crate::report::whatif::varied::{NODE_TIMEOUT, RULES, VariedSettingTable};
use crate::report::whatif::words::{
    WrappingWriter, approx_duration, share_of_slots, slots_of, with_verb, write_paragraph,
};
use crate::whatif::{self, FaultOutcome, Prediction, SortedSample, WhatifQuestion};
use sim_analysis::report::domain_table::RUNS_FOR_P99;
use sim_analysis::trace::format::capitalize;
use sim_analysis::trial::{self, Client};
use sim_core::Span;
use sim_engine::NodeNo;
use sim_runner::report::{Column, Width, count, table};
use sim_scenario::Provenance;
use sim_scenario::plan::Plan;
use sim_scenario::units::plural;

const HIGHLIGHT: Style = Style::new().invert();
const BOLD: Style = Style::new().bold();

/// Formats the result of a what-if analysis for an operator.
#[derive(Clone, Copy)]
pub struct WhatifReport<'a> {
    pub question: &'a WhatifQuestion<'a>,
    pub prediction: &'a Prediction,
}

impl WhatifReport<'_> {
    /// Writes the report at the default width.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn text(&self, out: &mut dyn Write) -> io::Result<()> {
        self.write_text_for_inputs("nodes.txt", Width::default(), out)
    }

    /// Writes the report, wrapped to `width`. Suggested `sim` commands have `inputs`, which is
    /// quoted for a shell.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn write_text_for_inputs(
        &self,
        inputs: &str,
        width: Width,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        let out = &mut WrappingWriter { out, width };
        let highlighted = format!("does {HIGHLIGHT}NOT{HIGHLIGHT:#} recover");
        let predictions = [self.prediction];
        let verdict =
            width.wrap_paragraph(&assumptions::with_caveats(self.headline(), &predictions));
        write!(out, "{}", verdict.replacen("does NOT recover", &highlighted, 1))?;
        unknowns::write_request(&predictions, out)?;
        writeln!(out)?;
        if matches!(
            self.prediction.verdict,
            FaultOutcome::Recovers | FaultOutcome::RecoversInSomeRuns | FaultOutcome::Undecided
        ) {
            self.write_table(out)?;
            writeln!(out)?;
        }

        // The explanations come first, and then the advice.
        self.pod_problems(out)?;
        self.write_explanation(out)?;
        self.explain_write_failures(out)?;
        self.explain_key_loss(out)?;
        self.write_duration(out)?;
        self.explain_data(out)?;
        self.explain_sync_failures(out)?;
        self.broken_links(out)?;
        self.reboot_note(inputs, out)?;
        self.advice(out)?;
        self.pod_advice(out)?;
        assumptions::write_gaps(&predictions, out)?;

        let runs = plural(self.prediction.trial.runs(), "run");
        let observed = start::observed_sentence(&predictions);
        let mut assumed = vec![self.prediction.plan.version().display_title()];
        assumed.extend(assumptions::for_case(self.prediction));
        write_paragraph(
            out,
            &format!("Based on {runs}.{observed} Assumptions: {} (see --set).", assumed.join(", ")),
        )
    }

    /// Returns the verdict, together with any stall, loss of keys or replica that never syncs.
    fn outcome(&self) -> String {
        pods::stall_sentence(self.prediction)
            + &self.verdict()
            + &self.key_loss()
            + &self.unsynced_replica_sentence()
    }

    /// Returns the report's opening sentences, which state whether the cluster recovers.
    fn verdict(&self) -> String {
        let Prediction { plan, trial, .. } = self.prediction;
        let still_down = self.prediction.unavailable_shards();
        let unserved = describe_unavailable(plan, &still_down);
        let server = plan.version().product();
        match self.prediction.verdict {
            FaultOutcome::AlreadyDown => {
                format!(
                    "{server} is already down before the fault. Fix that first, then rerun this command."
                )
            }
            FaultOutcome::NoImpact if self.prediction.stalls() => {
                "All slots stay available up to that point.".to_owned()
            }
            FaultOutcome::NoImpact if trial.runs_with_unsynced_replica() > 0 => {
                "All slots stay available.".to_owned()
            }
            FaultOutcome::NoImpact => {
                format!("No impact on clients: {}.", self.explain_no_impact())
            }
            FaultOutcome::Stuck => {
                format!(
                    "{server} does NOT recover on its own. {}",
                    self.permanent_outage(&still_down)
                )
            }
            FaultOutcome::Undecided => self.undecided(),
            FaultOutcome::RecoversInSomeRuns => {
                let recovered_runs = trial.recovered_runs();
                let runs = trial.runs();
                format!(
                    "{server} recovers on its own in {recovered_runs} of {runs} runs. In the other \
                     runs, {unserved}."
                )
            }
            FaultOutcome::Recovers => self.recovery(),
        }
    }

    /// States how many runs were given up, and how the others have ended.
    fn undecided(&self) -> String {
        let Prediction { plan, trial, .. } = self.prediction;
        let undecided = trial.undecided_runs();
        let mut text = format!(
            "It is undecided whether {} recovers for good: {undecided} of {} reached the time limit, \
             {} after the last step.",
            plan.version().product(),
            plural(trial.runs(), "run"),
            approx_duration(trial::time_limit(plan)),
        );
        let stuck = trial.runs() - undecided - trial.recovered_runs();
        if stuck > 0 {
            text += &format!(" In {}, it does NOT recover.", plural(stuck, "other run"));
        }
        text
    }

    /// Describes the outage of the `stuck` shards, and the other outages of the same runs.
    fn permanent_outage(&self, stuck: &[usize]) -> String {
        const NEGLIGIBLE_DELAY: Span = Span::secs(1);

        let plan = &self.prediction.plan;
        let mut text = format!("{} until you intervene.", describe_unavailable(plan, stuck));
        let stuck_after = self.prediction.permanent_outage_start(stuck);
        if stuck_after > NEGLIGIBLE_DELAY {
            text = format!("After {}, {text}", approx_duration(stuck_after));
        }

        if let Some((first_outage_after, shards)) = self.prediction.first_outage(stuck)
            && first_outage_after + NEGLIGIBLE_DELAY < stuck_after
        {
            let when = if first_outage_after > NEGLIGIBLE_DELAY {
                format!("after {}", approx_duration(first_outage_after))
            } else {
                "at once".to_owned()
            };
            text +=
                &format!(" The first outage starts {when}, for {}.", share_of_slots(plan, &shards));
        }

        let recovering = self.prediction.recovering_shards();
        if !recovering.is_empty() {
            let slots = share_of_slots(plan, &recovering);
            let longest = approx_duration(self.prediction.trial.outage(&recovering).worst());
            text += &format!(" Another {slots} recover from an outage of up to {longest}.");
        }
        capitalize(&text)
    }

    /// Describes the recovery time, the outage and any lost writes.
    fn recovery(&self) -> String {
        let Prediction { plan, trial, affected_masters, unaffected_masters, .. } = self.prediction;
        let server = plan.version().product();
        let losses = self.lost_writes_sentence();
        let all_shards: Vec<usize> =
            affected_masters.iter().chain(unaffected_masters).copied().collect();
        let longest_outage = trial.outage(&all_shards).worst();
        let staying = sides::staying_sentence(self.prediction, &all_shards);
        if longest_outage == Span::ZERO {
            return format!("{server} keeps serving all slots.{staying}{losses}");
        }

        let awaiting = self.prediction.runs_awaiting_healing();
        let healing = self.prediction.awaited_heal_name();
        let how = match self.prediction.awaited_masters() {
            _ if awaiting == trial.runs() => format!("only once {healing}"),
            _ if awaiting > 0 => {
                format!("only once {healing} in {awaiting} of {} runs", trial.runs())
            }
            Some(nodes) => {
                format!("as soon as {} back", with_verb(&display_names(plan, &nodes), "is", "are"))
            }
            None => "on its own".to_owned(),
        };
        let worst = approx_duration(trial.recovered_after(&all_shards).worst());
        let outage = self.temporary_outage();
        format!("{server} recovers {how}, within {worst} of the fault. {outage}.{staying}{losses}")
    }

    /// Returns a sentence about lost writes, unless there are none or whole keys are lost.
    fn lost_writes_sentence(&self) -> String {
        let lost = self.prediction.trial.lost_writes();
        if self.prediction.loses_keys() {
            return String::new();
        }
        if self.prediction.promotes_disconnected(&self.prediction.trial) {
            return " A disconnected replica can win the election, which LOSES every write since \
                its last sync. The count below omits those that it has missed so far."
                .to_owned();
        }
        let rollbacks = self.prediction.rollbacks();
        if rollbacks > 0 {
            let runs = self.prediction.trial.runs();
            let frequency = if rollbacks < runs {
                format!(" in {rollbacks} of {runs} runs")
            } else {
                String::new()
            };
            return format!(
                " A restarted master's shard LOSES every write since the last snapshot{frequency}."
            );
        }
        if lost.median() == 0 {
            return String::new();
        }
        if self.prediction.trial.undercounts_lost_writes() {
            return format!(" At least {} acknowledged writes are lost.", count(lost.median()));
        }
        format!(
            " {} acknowledged writes are lost (worst case {}), or {} of writes to the affected slots.",
            count(lost.median()),
            count(lost.worst()),
            approx_duration(self.prediction.lost_write_times().median())
        )
    }

    /// Counts the separate outages of `shards`, as in `2` or `up to 3`, if any run has more than one.
    fn several_outages(&self, shards: &[usize]) -> Option<String> {
        let counts = self.prediction.separate_outages(Client::MajoritySide, shards);
        match (counts.percentile(0), counts.worst()) {
            (_, 0 | 1) => None,
            (fewest, most) if fewest == most => Some(most.to_string()),
            (_, most) => Some(format!("up to {most}")),
        }
    }

    /// Describes which slots are unavailable before the cluster recovers, and when.
    fn temporary_outage(&self) -> String {
        let Prediction { plan, trial, .. } = self.prediction;
        let affected = self.prediction.most_affected();
        let down_at_once = self.prediction.simultaneously_down(&affected);
        let unserved = describe_unavailable(plan, &down_at_once);
        let longest = approx_duration(trial.outage(&affected).worst());

        if let Some(periods) = self.several_outages(&affected) {
            return format!(
                "There are {periods} separate outages of up to {longest}. At worst, {unserved} at once"
            );
        }

        let starts = affected.iter().map(|&shard| trial.outage_start(&[shard]).median());
        let first_start = starts.clone().min().unwrap_or_default();
        let last_start = starts.max().unwrap_or_default();
        let are_starts_staggered = last_start > first_start + Span::secs(3);
        if down_at_once.len() < affected.len() || are_starts_staggered {
            return format!(
                "Shards are unavailable at different times, for up to {longest}. At worst, \
                 {unserved} at once"
            );
        }

        let starts_with_delay = trial.outage_start(&affected).median() > Span::secs(1);
        if starts_with_delay {
            return format!("During that time, {unserved} for up to {longest}");
        }
        format!("Until then, {unserved}")
    }

    /// Explains why the fault has no impact on clients.
    fn explain_no_impact(&self) -> String {
        let Prediction { plan, down, down_nodes, .. } = self.prediction;
        let already_down = plan.absent();
        if self.prediction.targets_only_down_nodes() {
            let names = display_names(plan, &already_down);
            return format!("{} already down", with_verb(&names, "is", "are"));
        }

        // If all nodes are running again at the end, describe those that were stopped or paused.
        let mut failed = if down.is_empty() { down_nodes.clone() } else { down.clone() };
        failed.retain(|node| !already_down.contains(node));
        let includes_slot_owner = plan
            .masters
            .iter()
            .any(|master| !master.slots.is_empty() && failed.contains(&master.node));
        if failed.is_empty() || includes_slot_owner {
            return "all slots stay available".to_owned();
        }

        match display_names(plan, &failed).as_slice() {
            [host] if failed.len() > 1 => format!("{host} runs only replicas"),
            _ => "only replicas are down".to_owned(),
        }
    }

    fn write_table(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let mut rows = self.affected_shard_rows();
        rows.extend(self.other_shards_row());
        rows.extend(self.loss_rows());

        let mut columns = vec![
            Column::left(0),
            Column::right(6),
            Column::right(6).gap(1),
            Column::right(6).gap(1),
            Column::left(0).gap(3),
        ];
        let mut lines = vec![vec!["", "median", "p99", "worst", ""]];
        for ImpactRow { label, values: [median, p99, worst], note } in &rows {
            lines.push(vec![label, median, p99, worst, note]);
        }

        if self.prediction.trial.runs() < RUNS_FOR_P99 {
            const P99: usize = 2;
            columns.remove(P99);
            for line in &mut lines {
                line.remove(P99);
            }
        }
        write!(out, "{}", table(&columns, &lines))
    }

    /// Returns a table row for each group of shards with similar outages, followed by the rows for
    /// particular clients, such as those on one side of a partition.
    fn affected_shard_rows(&self) -> Vec<ImpactRow> {
        let Prediction { plan, trial, affected_masters, .. } = self.prediction;
        let mut rows = Vec::new();
        for shards in self.prediction.outage_groups() {
            let outage = trial.outage(&shards);
            if outage.worst() == Span::ZERO {
                continue;
            }

            let label = format!("{} unavailable", slots_of(plan, &shards));
            let mut row = ImpactRow::of_times(&label, &outage);
            let start = trial.outage_start(&shards).median();
            if let Some(periods) = self.several_outages(&shards) {
                row.note = format!("longest of {periods} outages");
            } else if start > Span::secs(1) {
                row.note = format!("starts after {}", approx_duration(start));
            }
            rows.push(row);
        }

        for value in sides::client_statistics(self.prediction) {
            let Some(label) = value.label else { continue };
            // An indented label refers to the row above it, so add that row even without an outage.
            if rows.is_empty() && label.starts_with(' ') {
                let label = format!("{} unavailable", slots_of(plan, affected_masters));
                rows.push(ImpactRow::of_times(&label, &trial.outage(affected_masters)));
            }
            rows.push(ImpactRow::of_times(label, &value.times));
        }
        rows
    }

    fn other_shards_row(&self) -> Option<ImpactRow> {
        let Prediction { trial, affected_masters, unaffected_masters, .. } = self.prediction;
        let outage = trial.outage(unaffected_masters);
        if outage.worst() == Span::ZERO {
            return None;
        }
        if affected_masters.is_empty() {
            return Some(ImpactRow::of_times("all slots unavailable", &outage));
        }

        let note = format!(
            "starts after {}",
            approx_duration(trial.outage_start(unaffected_masters).median())
        );
        Some(ImpactRow { note, ..ImpactRow::of_times("other slots (CLUSTERDOWN)", &outage) })
    }

    fn loss_rows(&self) -> Vec<ImpactRow> {
        let Prediction { plan, trial, .. } = self.prediction;
        let mut rows = Vec::new();
        if self.prediction.loses_keys() {
            let shards = trial.shards_losing_keys();
            let share = trial.lost_share(&shards);
            rows.push(ImpactRow {
                label: format!("keys of {} lost", slots_of(plan, &shards)),
                values: PERCENTILES.map(|rank| format!("{} %", share.percentile(rank.into()))),
                note: String::new(),
            });
        }
        if self.prediction.rollbacks() > 0 {
            return rows;
        }
        let bound = if trial.undercounts_lost_writes() { "or more, " } else { "" };
        let is_observed =
            trial::real_rate(plan).is_some() && plan.facts.write_commands == Provenance::Observed;
        let source = if is_observed { " (INFO)" } else { "" };
        rows.push(ImpactRow {
            label: "acknowledged writes lost".to_owned(),
            values: PERCENTILES.map(|rank| count(trial.lost_writes().percentile(rank.into()))),
            note: format!("{bound}at {} writes/s{source}", count(trial::write_rate(plan))),
        });
        if trial.lost_writes().worst() > 0 {
            rows.push(ImpactRow::of_times(
                "  as time of writing",
                &self.prediction.lost_write_times(),
            ));
        }
        rows
    }
}

/// The median, the 99th percentile and the worst case.
const PERCENTILES: [u8; 3] = [50, 99, 100];

struct ImpactRow {
    label: String,
    /// One figure for each of [`PERCENTILES`].
    values: [String; 3],
    note: String,
}

impl ImpactRow {
    fn of_times(label: &str, times: &SortedSample<Span>) -> ImpactRow {
        let values = PERCENTILES.map(|rank| approx_duration(times.percentile(rank.into())));
        ImpactRow { label: label.to_owned(), values, note: String::new() }
    }
}

/// Returns display names for `nodes`. If the list covers every node on a multi-node host, the
/// host's name is used instead.
fn display_names(plan: &Plan, nodes: &[NodeNo]) -> Vec<String> {
    let ip = |node| plan.roster.address(node).ip();
    // A host is identified by its name (`Ok`) or, without one, by its IP address (`Err`).
    let machine = |node| plan.roster.machine(node).ok_or_else(|| ip(node));
    let is_whole_host_listed = |node: NodeNo| {
        let nodes_on_host = || plan.roster.all().filter(|&other| machine(other) == machine(node));
        nodes_on_host().count() > 1 && nodes_on_host().all(|other| nodes.contains(&other))
    };

    let mut places: Vec<String> = Vec::new();
    for &node in nodes {
        let place = if is_whole_host_listed(node) {
            whatif::names::machine(plan, ip(node))
        } else {
            whatif::names::node(plan, node)
        };
        if !places.contains(&place) {
            places.push(place);
        }
    }
    places
}

/// Describes an outage, for example `1/6 of the slots are unavailable`.
fn describe_unavailable(plan: &Plan, shards: &[usize]) -> String {
    format!("{} are unavailable", share_of_slots(plan, shards))
}
