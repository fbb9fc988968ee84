//! Reports the same schedules on several variants of a cluster, side by side.

use std::io;

use serde_json::{Value, json};

use crate::campaign::Campaign;
use crate::campaign::impact::{ImpactCount, ImpactStats};
use crate::campaign::script::ScriptResult;
use crate::campaign::variants::{CaseImpact, Shift, VariantResults};
use crate::report::ReplayCommand;
use crate::report::impact::{self, describe_cluster, describe_schedules, format_size, thresholds};
use crate::report::layout::{COLUMNS, escape_control_chars, wrap_and_split_words};
use crate::trial::impact::{ENDLESS, ImpactKind};
use sim_runner::report::json::VERSION;
use sim_runner::report::{Column, count, table};
use sim_scenario::units::plural;

#[derive(Debug)]
pub struct VariantReport<'a> {
    /// The setting that differs, and its value in each variant.
    pub key: &'a str,
    pub values: &'a [String],
    pub campaigns: &'a [Campaign],
    pub results: &'a [VariantResults],
    pub replay: &'a ReplayCommand,
}

/// Returns the argument of `--show` for a test case of the variant at `index`.
fn case_id(seed: u64, index: usize) -> String {
    format!("{seed}:{}", index + 1)
}

/// Parses an ID such as `42:2` into the seed and the index of the variant.
#[must_use]
pub fn parse_case_id(id: &str) -> Option<(u64, usize)> {
    let (seed, number) = id.split_once(':')?;
    Some((seed.parse().ok()?, number.parse::<usize>().ok()?.checked_sub(1)?))
}

impl VariantReport<'_> {
    /// Writes a summary of each variant against the first, and then the table.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn write(&self, out: &mut dyn io::Write) -> io::Result<()> {
        let mut lines = Vec::new();
        for index in 1..self.results.len() {
            lines.extend(wrap_and_split_words(&self.describe_change(index)));
        }
        if !lines.is_empty() {
            lines.push(String::new());
        }

        let mut columns = vec![Column::right(0).gap(3); 1 + self.values.len()];
        columns[0] = Column::left(0);
        let mut rows = vec![self.row(self.key, |index| self.values[index].clone())];
        if self.results.iter().any(|results| results.script.is_some()) {
            let outcome = |index| if self.script_fails(index) { "FAILS" } else { "ok" }.to_owned();
            rows.push(self.row("The script as written", outcome));
        }
        rows.extend(self.threshold_rows());
        rows.extend(self.count_rows());
        let rows = Vec::from_iter(
            rows.iter()
                .map(|row| Vec::from_iter(row.iter().map(|cell| escape_control_chars(cell)))),
        );
        lines.extend(table(&columns, &rows).lines().map(str::to_owned));

        lines.push(String::new());
        let first = format!("With {}: {}.", self.values[0], describe_cluster(&self.campaigns[0]));
        lines.extend(wrap_and_split_words(&first));
        let last = self.results.len() - 1;
        let outages = self.impact(last).counts.get(&ImpactKind::Outage);
        let worst = outages.and_then(|count| count.median_and_worst()?[1].seed);
        let id = case_id(worst.unwrap_or(self.results[last].cases[0].seed), last);
        lines.extend(self.replay.labelled_lines("Replay an (ID):", &id, COLUMNS));
        lines.iter().try_for_each(|line| writeln!(out, "{line}"))
    }

    /// Returns a record for each variant.
    #[must_use]
    pub fn records(&self) -> Vec<Value> {
        let shift = |Shift { better, worse }| json!({ "better": better, "worse": worse });
        let case = |case: &CaseImpact| {
            let outage = (case.outage != ENDLESS).then_some(case.outage);
            json!({ "seed": case.seed, "lost_writes": case.lost_writes, "outage_ms": outage })
        };

        let mut records = Vec::new();
        for (index, results) in self.results.iter().enumerate() {
            let promises = results.stats.promises.iter();
            records.push(json!({
                "v": VERSION,
                "type": "variant",
                "key": self.key,
                "value": self.values[index],
                "impact": impact::record(self.impact(index)),
                "thresholds": self.impact(index).thresholds.as_ref().map(thresholds::records),
                "promises": Value::from_iter(promises.map(|(step, count)| json!({ "step": step, "held": count.passed, "failed": count.failed }))),
                "script_fails": self.script_fails(index),
                "outages": shift(self.outage_shift(index)),
                "losses": shift(self.loss_shift(index)),
                "cases": Value::from_iter(results.cases.iter().map(case)),
            }));
        }
        records
    }

    fn impact(&self, index: usize) -> &ImpactStats {
        self.results[index].stats.impact.as_ref().expect("every variant measures the harm")
    }

    fn script_fails(&self, index: usize) -> bool {
        matches!(self.results[index].script, Some(ScriptResult::Failed(_)))
    }

    fn outage_shift(&self, index: usize) -> Shift {
        self.results[index].shift_from(&self.results[0], |case| case.outage)
    }

    fn loss_shift(&self, index: usize) -> Shift {
        self.results[index].shift_from(&self.results[0], |case| case.lost_writes)
    }

    fn describe_change(&self, index: usize) -> String {
        let subject = format!("With {} instead of {}", self.values[index], self.values[0]);
        let cases = &self.results[index].cases;
        if *cases == self.results[0].cases {
            return format!("{subject}, every schedule does the same harm.");
        }
        let outages = self.outage_shift(index);
        let losses = self.loss_shift(index);
        format!(
            "{subject}, the outage is shorter in {} of {} and longer in {}. Fewer writes are lost in {}, and more in {}. Differences of up to a tenth are ignored.",
            count(outages.better),
            plural(cases.len(), "schedule"),
            count(outages.worse),
            count(losses.better),
            count(losses.worse),
        )
    }

    fn row(&self, label: &str, cell: impl Fn(usize) -> String) -> Vec<String> {
        [label.to_owned()].into_iter().chain((0..self.values.len()).map(cell)).collect()
    }

    fn heading(&self, label: &str) -> Vec<String> {
        self.row(label, |_| String::new())
    }

    fn threshold_rows(&self) -> Vec<Vec<String>> {
        let all = (0..self.values.len()).filter_map(|index| self.impact(index).thresholds.as_ref());
        let Some(most) = all.max_by_key(|thresholds| thresholds.faults.len()) else {
            return Vec::new();
        };

        let mut rows = Vec::new();
        for fault in most.faults.iter().map(|threshold| threshold.fault) {
            let cell = |index| {
                let own = self.impact(index).thresholds.as_ref()?;
                let threshold = own.faults.iter().find(|threshold| threshold.fault == fault)?;
                Some(thresholds::harmless_up_to(threshold, own))
            };
            let label = format!("  {}", fault.label());
            rows.push(self.row(&label, |index| cell(index).unwrap_or_else(|| "-".to_owned())));
        }
        if !rows.is_empty() {
            rows.insert(0, self.heading(&format!("With {} seeds, harmless up to", most.seeds)));
        }
        rows
    }

    fn count_rows(&self) -> Vec<Vec<String>> {
        let schedules = describe_schedules(&self.campaigns[0], self.results[0].stats.case_count);
        let mut rows = vec![self.heading(&format!("The same {schedules}"))];

        for step in self.results[0].stats.promises.keys() {
            let failed =
                |index: usize| self.results[index].stats.promises.get(step).map(|it| it.failed);
            let label = format!("  fail `{}`", step.trim_start_matches("expect "));
            rows.push(self.row(&label, |index| failed(index).map(count).unwrap_or_default()));
        }

        let crashes = |index: usize| {
            let violations = self.results[index].stats.violations.iter();
            violations.filter(|(it, _)| it.is_crash()).map(|(_, cases)| cases.count).sum::<u64>()
        };
        if (0..self.values.len()).any(|index| crashes(index) > 0) {
            rows.push(self.row("  server crashes", |index| count(crashes(index))));
        }

        let endless = |index| self.impact(index).counts.get(&ImpactKind::Outage);
        rows.push(self.row("  never recover", |index| {
            count(endless(index).map_or(0, ImpactCount::endless_cases))
        }));
        for kind in [
            ImpactKind::ResyncLoop,
            ImpactKind::RestartLoop,
            ImpactKind::LostWrites,
            ImpactKind::Outage,
        ] {
            let has_occurred =
                (0..self.values.len()).any(|index| self.impact(index).cases(&kind) > 0);
            if has_occurred || !kind.is_loop() {
                let label = format!("  {}", impact::label(&kind));
                rows.push(self.row(&label, |index| count(self.impact(index).cases(&kind))));
            }
            if has_occurred && !kind.is_loop() {
                rows.push(self.row("    median", |index| self.figure(&kind, index, 0)));
                rows.push(self.row("    worst", |index| self.figure(&kind, index, 1)));
            }
        }
        rows
    }

    /// Formats the median or the worst size, with the ID of its test case.
    fn figure(&self, kind: &ImpactKind, index: usize, position: usize) -> String {
        let figures = self.impact(index).counts.get(kind).and_then(ImpactCount::median_and_worst);
        let Some(figure) = figures.map(|figures| figures[position]) else { return "-".to_owned() };
        let id = case_id(figure.seed.unwrap_or_default(), index);
        format!("{} ({id})", format_size(kind, figure.size))
    }
}
