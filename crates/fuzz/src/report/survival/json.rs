//! The results of `--survive` in the JSON summary.

use serde_json::{Value, json};

use crate::campaign::exposure::Window;
use crate::campaign::verdict::PromiseResult;
use crate::exhaustive::survival::LossKind;
use crate::report::survival::{OutageMeasure, ScriptReport, SurvivalReport, Tested};
use sim_engine::network::NodeNo;

impl SurvivalReport<'_> {
    /// Returns a record for each domain.
    pub(in crate::report) fn domain_records(&self) -> Value {
        let mut records = Vec::new();
        for domain in &self.survival.domains {
            let mut record = self.results(&self.losses_of(domain));
            record["kind"] = json!(domain.unit.singular());
            record["name"] = json!(domain.name);

            let restarts =
                self.tested(|loss| loss.kind == LossKind::Restart && loss.nodes == domain.nodes);
            record["restart"] = if self.survival.has(LossKind::Restart) {
                self.results(&restarts)
            } else {
                Value::Null
            };
            records.push(record);
        }
        records.into()
    }

    /// Returns a record for each one-way or bridged cut.
    pub(in crate::report) fn partial_cut_records(&self) -> Value {
        let Some(base) = &self.campaign.ground else { return Value::Null };
        let names = |nodes: &[NodeNo]| {
            Value::from_iter(nodes.iter().map(|node| &*base.topology().roster[node.index()].0))
        };

        let mut records = Vec::new();
        for cut in self.survival.partial_cuts() {
            let tested = self.cases_of(cut);
            let (from, to) = cut.ends();
            let mut record = self.results(&tested);
            record["shape"] = json!(cut.kind.partial_shape());
            record["from"] = names(from);
            record["to"] = names(to);
            record["awaits_heal"] = json!(tested.awaits_heal());
            record["seed"] = json!(tested.cases.first().map(|(seed, _)| seed.0));
            records.push(record);
        }
        records.into()
    }

    fn results(&self, tested: &Tested<'_>) -> Value {
        let promises = self.report.verdict.promises.iter().map(PromiseResult::step);
        let stays_down = tested.stays_down();
        let is_endless = stays_down || tested.awaits_heal();
        json!({
            "cases": tested.cases.len(),
            "failed_promises": promises.filter(|step| tested.failures(step) > 0).collect::<Value>(),
            "stays_down": stays_down,
            "longest_outage_ms": self.longest_outage(tested, OutageMeasure::Clients).filter(|_| !is_endless),
            "lost_writes": tested.most_lost(),
        })
    }
}

impl ScriptReport<'_> {
    /// Returns the results of the faults during the script, if they have run.
    pub(in crate::report) fn exposure_record(&self) -> Option<Value> {
        let exposure = self.exposure()?;
        let window = |window: &Window| {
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
                "seeds": window.seeds,
            })
        };
        Some(json!({
            "promises": exposure.promises,
            "points": exposure.points,
            "cases": exposure.cases,
            "complete": exposure.is_complete(),
            "windows": exposure.windows.iter().map(window).collect::<Value>(),
            "outages": exposure.outages.iter().map(window).collect::<Value>(),
            "hang": exposure.hang.as_ref().map(|hang| hang.id.to_string()),
        }))
    }

    /// Returns the results of a procedure as written, and of the cluster that it leaves.
    pub(in crate::report) fn procedure_record(&self) -> Option<Value> {
        let written = self.written()?;
        let failure = written.failure.as_ref().map(|failure| &failure.place);
        let failure = failure.or(written.unfinished.as_ref());
        let loss = self.report.tally.own_loss();
        Some(json!({
            "seeds": written.seeds,
            "failed_seeds": failure.map_or(0, |failure| failure.seeds),
            "failed_line": failure.map(|failure| failure.line),
            "longest_outage_ms": written.harm.as_ref().map(|harm| harm.longest_outage_us.div_ceil(1_000)),
            "lost_keys": written.harm.as_ref().map(|_| loss.map_or(0, |loss| loss.keys)),
            "lost_writes": written.harm.as_ref().map(|_| loss.map_or(0, |loss| loss.writes)),
            "exposed_after": self.exposure_after_script().is_some(),
        }))
    }
}
