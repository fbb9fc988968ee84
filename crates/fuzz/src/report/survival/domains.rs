//! The outcome of the loss of each node, host or zone, in the table of `sim whatif`.

use std::cmp::Reverse;

use crate::exhaustive::survival::SurvivalFaultKind;
use crate::report::survival::{FaultCases, SurvivalReport};
use crate::trial::impact::WAIT_REASON;
use sim_analysis::domains::{DomainKind, FailureDomain};
use sim_analysis::report::domain_table::{DomainRow, DomainTable, Recovers};
use sim_analysis::trace::OutageReason;
use sim_core::{SharedSort, Span};
use sim_runner::report::Width;
use sim_scenario::units::plural;

impl<'a> SurvivalReport<'a> {
    /// Returns the table of the smallest kind of domain of which only some are fatal, if there is one.
    pub(super) fn table_of_fatal_kind(&self) -> Vec<String> {
        let mut domains = self.survival.domains.iter();
        let Some(fatal) = domains.find(|domain| self.losses_of(domain).stays_down()) else {
            return Vec::new();
        };
        let mut of_kind = self.survival.domains.iter().filter(|domain| domain.unit == fatal.unit);
        if of_kind.all(|domain| self.losses_of(domain).stays_down()) {
            return Vec::new();
        }
        self.domain_table(fatal.unit)
    }

    /// Returns no lines unless every domain has been tried, by a version that records the figures.
    pub(super) fn domain_table(&self, unit: DomainKind) -> Vec<String> {
        let mut rows = Vec::new();
        for domain in self.survival.domains.iter().filter(|domain| domain.unit == unit) {
            let cases = self.losses_of(domain);
            let Some(row) = row_without_reason(domain, &cases) else { return Vec::new() };
            rows.push((row, cases));
        }
        rows.shared_sort_by_key(|(row, _)| {
            let outage = if row.recovers == Recovers::Yes { row.outage.median().0 } else { 1 };
            Reverse((row.recovers, u64::from(row.slots) * outage))
        });

        // Each reason takes a replay.
        let shown = DomainTable::shown_rows(rows.len());
        for (row, cases) in &mut rows[..shown] {
            let Some(&(seed, case)) = cases.cases.iter().find(|(_, case)| case.is_down) else {
                continue;
            };
            row.details = if case.wait_reason.is_some() {
                WAIT_REASON.to_owned()
            } else {
                self.reasons(seed, |it, names| OutageReason::summarise(&it.reasons, names))
            };
        }

        let rows = rows.into_iter().map(|(row, _)| row).collect();
        let table = DomainTable { kind: unit.singular_name(), rows, highlight: None };
        let mut text = Vec::new();
        table.write(Width::default(), &mut text).expect("writing to a vector cannot fail");
        String::from_utf8_lossy(&text).lines().map(str::to_owned).collect()
    }

    /// Returns the test cases that kill a domain.
    fn losses_of(&self, domain: &FailureDomain) -> FaultCases<'a> {
        let tried = self.survival.representative(&domain.nodes);
        self.cases_matching(|fault| fault.kind == SurvivalFaultKind::Kill && fault.nodes == tried)
    }
}

fn row_without_reason(domain: &FailureDomain, tried: &FaultCases<'_>) -> Option<DomainRow> {
    let cases = tried.cases.iter().map(|(_, case)| case);
    let recovers = if tried.is_undecided() {
        Recovers::Undecided
    } else if cases.clone().all(|case| case.is_down) {
        Recovers::No
    } else if tried.stays_down() {
        Recovers::Sometimes
    } else {
        Recovers::Yes
    };

    let slots = cases.clone().map(|case| case.slots_down).max()??;
    let lost = tried.max_lost_writes().filter(|&lost| lost > 0);
    Some(DomainRow {
        name: domain.name.clone(),
        recovers,
        slots: slots.into(),
        outage: cases.filter_map(|case| case.longest_downtime_ms.map(Span::millis)).collect(),
        details: lost
            .map_or(String::new(), |lost| format!("up to {} lost", plural(lost as usize, "write"))),
        is_harmless: slots == 0 && lost.is_none(),
    })
}
