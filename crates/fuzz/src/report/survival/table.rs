//! The table of `--survive`, which has the result of one promise for each kind of fault.

use crate::base::promises::PromiseCheck;
use crate::campaign::script::ScriptResult;
use crate::campaign::tally::CaseOutcome;
use crate::campaign::verdict::PromiseResult;
use crate::exhaustive::PartitionUnit;
use crate::exhaustive::survival::{Loss, LossKind};
use crate::report::harm::rounded;
use crate::report::layout::indented;
use crate::report::shortened;
use crate::report::survival::{OutageMeasure, SurvivalReport, Tested, held};
use sim_scenario::units::plural;
use sim_store::rng::Seed;
use sim_store::shared_sort::SharedSort;
use sim_store::time::Span;

const BOTH_SIDES: &str = " (clients on both sides)";
const SURVIVING_SIDE: &str = " (clients on the surviving side)";
const ONLY_IN_SCRIPT: &str = "    checked only where the script has it, and not after a fault";
const REVERTS_TO_SNAPSHOT: &str =
    "a master's shard LOSES every write since the last snapshot (set `appendonly yes`)";

/// The faults of one row.
struct RowCases<'a> {
    subject: String,
    all: Vec<Tested<'a>>,
    /// The place of the clients, which limits the meaning of "no write lost".
    clients: &'static str,
}

pub(super) struct RowResult {
    pub(super) verdict: String,
    pub(super) details: String,
}

impl RowResult {
    pub(super) fn new(verdict: &str, details: impl Into<String>) -> RowResult {
        RowResult { verdict: verdict.to_owned(), details: details.into() }
    }
}

impl<'a> SurvivalReport<'a> {
    /// Returns the promises with their tables. Promises with the same results share one, and those that
    /// fail come first.
    pub(super) fn tables(&self) -> Vec<String> {
        let promises = &self.report.verdict.promises;
        let mut tables = Vec::new();
        for result in promises.iter().filter(|result| has_table(result)) {
            tables.push((result.step(), self.table(result)));
        }
        tables.extend(self.script.tables_of_added_promises());
        if self.report.verdict.script == Some(ScriptResult::Passed) {
            for result in promises {
                if tables.iter().all(|&(promise, _)| promise != result.step()) {
                    tables.push((result.step(), vec![ONLY_IN_SCRIPT.to_owned()]));
                }
            }
        }

        tables.shared_sort_by_key(|&(promise, _)| {
            let is_broken = promises.iter().any(|one| one.step() == promise && one.is_broken());
            let mut windows =
                self.script.exposure().into_iter().flat_map(|exposure| &exposure.windows);
            (!is_broken, !windows.any(|window| window.promises.contains(promise)))
        });

        let mut lines = Vec::new();
        while let Some((_, table)) = tables.first().cloned() {
            for (promise, _) in tables.extract_if(.., |(_, other)| *other == table) {
                lines.extend(indented(promise, "  ", "      "));
            }
            lines.extend(table);
        }
        lines
    }

    fn table(&self, result: &PromiseResult) -> Vec<String> {
        let mut rows = Vec::new();
        for cases in self.whole_faults(result) {
            rows.push((cases.subject.clone(), self.judge(&cases, result)));
        }
        let cuts = Vec::from_iter(self.survival.partial_cuts());
        if !cuts.is_empty() {
            let subject = self.subject("partly cut off", "partial cuts");
            rows.push((subject, self.judge_partial_cuts(&cuts, result)));
        }

        let during = self.script.script_row(result.step());
        match self.script.written_row() {
            Some(written) => aligned(std::iter::once(written).chain(during).chain(rows).collect()),
            None => aligned(rows.into_iter().chain(during).collect()),
        }
    }

    /// Returns the subject of a row, which is `faults` if these follow a procedure.
    fn subject(&self, plain: &str, faults: &str) -> String {
        if self.script.written().is_some() {
            format!("after it: {faults}")
        } else {
            plain.to_owned()
        }
    }

    fn counted_subject(&self, count: usize, noun: &str) -> String {
        let all = plural(count, noun);
        self.subject(&format!("each of {all}"), &all)
    }

    /// Returns a row for each kind of domain, one for the partitions and one for the restarts.
    fn whole_faults(&self, result: &PromiseResult) -> Vec<RowCases<'a>> {
        let concerns_data = result.promise.concerns_data;
        let mut rows = Vec::new();
        for unit in self.units() {
            let domains = self.survival.domains.iter().filter(|domain| domain.unit == unit);
            let all = Vec::from_iter(domains.map(|domain| self.losses_of(domain)));
            let subject = self.counted_subject(all.len(), unit.singular());
            let clients = if concerns_data { BOTH_SIDES } else { SURVIVING_SIDE };
            rows.push(RowCases { subject, all, clients });
        }

        if concerns_data {
            let partitions = self.survival.of_kind(LossKind::Partition);
            let all = Vec::from_iter(partitions.map(|loss| self.cases_of(loss)));
            let subject = self.counted_subject(all.len(), "partition");
            rows.push(RowCases { subject, all, clients: BOTH_SIDES });
        }

        let mut restarts = Vec::new();
        for loss in self.survival.of_kind(LossKind::Restart) {
            let name = self.survival.domain(loss).map(|domain| match domain.unit {
                PartitionUnit::Node => domain.name.clone(),
                PartitionUnit::Host | PartitionUnit::Zone => domain.label(),
            });
            restarts.push(Tested { name, ..self.cases_of(loss) });
        }
        if !restarts.is_empty() {
            let subject = self.subject("restarted at once", "restarts");
            rows.push(RowCases { subject, all: restarts, clients: "" });
        }
        rows
    }

    fn judge(&self, row: &RowCases<'_>, result: &PromiseResult) -> RowResult {
        let step = result.step();
        let failing = Vec::from_iter(row.all.iter().filter(|tested| tested.failures(step) > 0));
        if !failing.is_empty() {
            let verb = if failing.len() == 1 { "fails" } else { "fail" };
            let names = Vec::from_iter(failing.iter().filter_map(|tested| tested.name.as_ref()));
            let mut parts = vec![shortened(&names), self.worst_harm(&failing, row.clients, result)];
            parts.retain(|part| !part.is_empty());
            return RowResult::new(&format!("{} {verb}", failing.len()), parts.join(": "));
        }

        let is_checked =
            |tested: &Tested<'_>| tested.cases.iter().any(|(_, case)| held(case, step));
        let unchecked = row.all.iter().filter(|tested| !is_checked(tested)).count();
        if unchecked > 0 {
            return RowResult::new("unknown", format!("not checked for {unchecked}"));
        }

        if let Some(result) = self.judge_unchecked_kills(row, result) {
            return result;
        }

        let mut details = self.worst_harm(&Vec::from_iter(&row.all), row.clients, result);
        let has_lasting_outage = row.all.iter().any(|one| one.stays_down() || one.awaits_heal());
        if !result.promise.concerns_data && has_lasting_outage {
            details.insert_str(0, "but ");
        }
        RowResult::new("ok", details)
    }

    /// Returns the result of a row in which the promise was not checked after some kill.
    fn judge_unchecked_kills(
        &self,
        row: &RowCases<'_>,
        result: &PromiseResult,
    ) -> Option<RowResult> {
        let is_unchecked = |&(seed, case): &(Seed, &CaseOutcome)| {
            self.survival.loss(seed).kind == LossKind::Kill && !held(case, result.step())
        };
        let unchecked =
            Vec::from_iter(row.all.iter().filter(|tested| tested.cases.iter().any(is_unchecked)));
        if unchecked.is_empty() {
            return None;
        }

        let names = Vec::from_iter(unchecked.iter().filter_map(|tested| tested.name.as_ref()));
        let mut details = format!("{}: a kill can leave it unchecked", shortened(&names));
        let has_lost = unchecked.iter().any(|tested| tested.most_lost() > Some(0));
        if result.promise.concerns_data && has_lost {
            details += &format!(", {}", self.worst_harm(&unchecked, row.clients, result));
        }
        Some(RowResult::new("unknown", details))
    }

    /// Judges the cuts that check the promise. For the others, it only states whether service returns.
    fn judge_partial_cuts(&self, cuts: &[&Loss], result: &PromiseResult) -> RowResult {
        let mut checked = RowCases { subject: String::new(), all: Vec::new(), clients: BOTH_SIDES };
        let mut observed = Vec::new();
        for cut in cuts {
            if result.promise.concerns_data || self.survival.counts_outage(cut) {
                checked.all.push(self.cases_of(cut));
            } else {
                observed.push(self.cases_of(cut));
            }
        }

        let total = plural(cuts.len(), "cut");
        if checked.all.iter().any(|tested| tested.failures(result.step()) > 0) {
            let RowResult { verdict, details } = self.judge(&checked, result);
            let separator = if details.is_empty() { "" } else { ": " };
            return RowResult::new(&verdict, format!("of {total}{separator}{details}"));
        }
        if observed.is_empty() {
            return self.judge(&checked, result);
        }

        let all = Vec::from_iter(checked.all.iter().chain(&observed));
        let untried = all.iter().filter(|tested| tested.cases.is_empty()).count();
        if untried > 0 {
            return RowResult::new("unknown", format!("not checked for {untried}"));
        }
        let down = all.iter().filter(|tested| tested.stays_down() || tested.awaits_heal()).count();
        if down > 0 {
            let details = format!("of {total}: service does not return during the cut");
            return RowResult::new(&format!("{down} down"), details);
        }
        RowResult::new("recovers", self.worst_harm(&all, BOTH_SIDES, result))
    }

    /// Describes the worst outage and loss, as far as they bear on a promise.
    fn worst_harm(&self, all: &[&Tested<'_>], clients: &str, result: &PromiseResult) -> String {
        let mut parts = Vec::new();
        if !result.promise.concerns_data {
            parts.extend(self.worst_outage(all, result));
        }

        // Another promise may have the figure in its own rows.
        let mut others = self.report.verdict.promises.iter().filter(|other| has_table(other));
        if result.promise.concerns_data || !others.any(|other| other.promise.concerns_data) {
            match all.iter().filter_map(|tested| tested.most_lost()).max() {
                Some(0) if self.report.tally.writes.acknowledged == 0 => {}
                Some(_) if all.iter().any(|tested| tested.reverts_to_snapshot()) => {
                    parts.push(REVERTS_TO_SNAPSHOT.to_owned());
                }
                Some(0) => parts.push(format!("no write lost{clients}")),
                Some(lost) => parts.push(format!("up to {} lost", plural(lost as usize, "write"))),
                None => {}
            }
        }
        parts.join(", ")
    }

    fn worst_outage(&self, all: &[&Tested<'_>], result: &PromiseResult) -> Option<String> {
        let endless = all.iter().filter(|tested| tested.stays_down()).count();
        let until_heal = all.iter().filter(|tested| tested.awaits_heal()).count();
        for (count, text) in [
            (endless, "the outage never ends"),
            (until_heal, "service does not return during the cut"),
        ] {
            if count == all.len() {
                return Some(text.to_owned());
            }
            if count > 0 {
                return Some(format!("{text} for {count}"));
            }
        }

        let measure = match result.promise.check {
            PromiseCheck::Counter => OutageMeasure::Clients,
            _ => OutageMeasure::Service,
        };
        let millis = all.iter().filter_map(|tested| self.longest_outage(tested, measure)).max()?;
        Some(format!("longest outage {}", rounded(Span::millis(millis))))
    }
}

/// Returns false for an `expect` step that no test case checks after its fault, unless it has failed.
pub(super) fn has_table(result: &PromiseResult) -> bool {
    match result.promise.check {
        PromiseCheck::ScriptOnly => false,
        PromiseCheck::BeforeFaults => result.is_broken(),
        _ => true,
    }
}

/// Formats rows, each of which has a subject, as a table.
pub(super) fn aligned(rows: Vec<(String, RowResult)>) -> Vec<String> {
    let subject_width = rows.iter().map(|(subject, _)| subject.len()).max().unwrap_or(0);
    let verdict_width = rows.iter().map(|(_, row)| row.verdict.len()).max().unwrap_or(0);
    let mut lines = Vec::new();
    for (subject, RowResult { verdict, details }) in rows {
        let prefix = format!("    {subject:subject_width$}   {verdict:verdict_width$}  ");
        if details.is_empty() {
            lines.push(prefix.trim_end().to_owned());
        } else {
            lines.extend(indented(&details, &prefix, &" ".repeat(prefix.len())));
        }
    }
    lines
}
