//! The results of `--survive` in the JSON summary.

use serde_json::{Value, json};

use crate::campaign::exposure::ExposureWindow;
use crate::campaign::verdict::PromiseResult;
use crate::exhaustive::survival::SurvivalFaultKind;
use crate::report::survival::{FaultCases, OutageMeasure, ScriptReport, SurvivalReport};
use sim_analysis::domains::FailureDomain;
use sim_engine::NodeNo;

impl SurvivalReport<'_> {
    /// Returns a record for each domain.
    pub(in crate::report) fn domain_records(&self) -> Value {
        let mut records = Vec::new();
        for domain in &self.survival.domains {
            let mut record = self.results(&self.cases_of_domain(domain));
            record["kind"] = json!(domain.unit.singular_name());
            record["name"] = json!(domain.name);

            let tried = self.survival.representative(&domain.nodes);
            let mut same_nodes = self.survival.domains.iter().filter(|other| other.nodes == tried);
            let representative = same_nodes.next().filter(|_| tried != domain.nodes);
            record["tried_as"] = json!(representative.map(FailureDomain::selector));

            record["restart"] = if self.survival.has_kind(SurvivalFaultKind::Restart) {
                self.results(&self.restarts_of_domain(domain))
            } else {
                Value::Null
            };
            records.push(record);
        }
        records.into()
    }

    /// Returns a record for each one-way or bridged cut.
    pub(in crate::report) fn partial_cut_records(&self) -> Value {
        let Some(base) = &self.campaign.base else { return Value::Null };
        let names = |nodes: &[NodeNo]| {
            Value::from_iter(nodes.iter().map(|node| &*base.topology().roster[node.index()].0))
        };

        let mut records = Vec::new();
        for cut in self.survival.partial_cuts() {
            let cases = self.cases_of(cut);
            let (from, to) = cut.senders_and_receivers();
            let mut record = self.results(&cases);
            record["shape"] = json!(cut.kind.partial_shape());
            record["from"] = names(from);
            record["to"] = names(to);
            record["awaits_heal"] = json!(cases.is_down_until_heal());
            record["seed"] = json!(cases.cases.first().map(|(seed, _)| seed.0));
            records.push(record);
        }
        records.into()
    }

    fn results(&self, cases: &FaultCases<'_>) -> Value {
        let promises = self.report.verdict.promises.iter().map(PromiseResult::step);
        let stays_down = cases.stays_down();
        let is_endless = stays_down || cases.is_undecided() || cases.is_down_until_heal();
        json!({
            "cases": cases.cases.len(),
            "failed_promises": promises.filter(|step| cases.failures(step) > 0).collect::<Value>(),
            "stays_down": stays_down,
            "undecided": cases.is_undecided(),
            "longest_outage_ms": self.longest_outage(cases, OutageMeasure::Clients).filter(|_| !is_endless),
            "lost_writes": cases.max_lost_writes(),
        })
    }
}

impl ScriptReport<'_> {
    /// Returns the results of the faults during the script, if they have run.
    pub(in crate::report) fn exposure_record(&self) -> Option<Value> {
        let exposure = self.exposure()?;
        let window = |window: &ExposureWindow| {
            json!({
                "step": window.step,
                "first_line": window.first_line,
                "last_line": window.last_line,
                "duration_ms": window.duration_us.map(|micros| micros.div_ceil(1_000)),
                "domains": window.domains,
                "faults": window.faults,
                "failed_promises": window.promises,
                "text": self.window_text(window),
                "id": window.example.id.to_string(),
                "seeds": window.seed_count,
            })
        };
        Some(json!({
            "promises": exposure.promises,
            "points": exposure.point_count,
            "cases": exposure.case_count,
            "complete": exposure.is_complete(),
            "windows": exposure.windows.iter().map(window).collect::<Value>(),
            "outages": exposure.outages.iter().map(window).collect::<Value>(),
            "hang": exposure.first_hang.as_ref().map(|hang| hang.id.to_string()),
        }))
    }

    /// Returns the results of a procedure as written, and of the cluster that it leaves.
    pub(in crate::report) fn procedure_record(&self) -> Option<Value> {
        let written = self.fault_free_runs()?;
        let failure = written.failure.as_ref().map(|failure| &failure.location);
        let failure = failure.or(written.intermittent_failure.as_ref());
        let loss = self.report.stats.script_loss();
        Some(json!({
            "seeds": written.seed_count,
            "failed_seeds": failure.map_or(0, |failure| failure.seed_count),
            "failed_line": failure.map(|failure| failure.line),
            "longest_outage_ms": written.harm.as_ref().map(|harm| harm.switching_outage_us.div_ceil(1_000)),
            "lost_keys": written.harm.as_ref().map(|_| loss.map_or(0, |loss| loss.keys)),
            "lost_writes": written.harm.as_ref().map(|_| loss.map_or(0, |loss| loss.writes)),
            "exposed_after": self.exposure_after_script().is_some(),
            "slow_load": self.slow_load().map(|slow| json!({
                "size": slow.bytes,
                "longest_outage_ms": slow.switching_outage_us.div_ceil(1_000),
                "stays_down": slow.stays_down,
                "loses_data": slow.loses_data,
                "finished": slow.is_finished,
            })),
        }))
    }
}
