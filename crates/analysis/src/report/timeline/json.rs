//! JSON Lines output for a timeline: a header object, then one object per row.

use std::collections::BTreeMap;
use std::io::{self, Write};

use serde::Serialize;

use crate::report::data_loss::DataJson;
use crate::report::phases::PhaseRecord;
use crate::report::service_json::ServiceJson;
use crate::report::timeline::TimelineReport;
use crate::trace::CausalGraph;
use crate::trace::phases::Outage;
use crate::trace::timeline::{Cell, NodeSymbol, TimelineRow};
use sim_core::Span;
use sim_runner::report::json::{VERSION, format_timestamp};
use sim_runner::report::stats::fingerprint;
use sim_runner::report::write_json_line;

#[derive(Serialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
enum TimelineRecord<'a> {
    Timeline {
        v: u32,
        title: &'a str,
        seed: u64,
        /// The seed as a string, because some JSON parsers round large numbers.
        seed_text: String,
        /// The real servers. This and the fingerprint are absent for the model.
        #[serde(skip_serializing_if = "Option::is_none")]
        servers: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        fingerprint: Option<String>,
        zero_us: u64,
        zero_clock: String,
        nodes: Vec<String>,
        data: Box<DataJson>,
        not_served: Vec<OutageRecord>,
        service: Box<ServiceJson>,
        phases: Vec<PhaseRecord>,
    },
    Turn {
        v: u32,
        at_us: u64,
        until_us: u64,
        /// The kind of row.
        what: &'static str,
        text: &'a str,
        /// The zero-based indices of the rows that directly caused this one. Rows outside the time
        /// range are omitted. Null for real servers, which do not expose causes.
        because: Option<Vec<usize>>,
        #[serde(skip_serializing_if = "<[String]>::is_empty")]
        log: &'a [String],
        does: BTreeMap<String, String>,
        believes: BTreeMap<String, &'static str>,
        slots_served: u16,
    },
}

#[derive(Serialize)]
struct OutageRecord {
    slots: Vec<(u16, u16)>,
    for_us: u64,
    lasts: bool,
}

/// Returns the JSON name of a node's status.
fn status_name(sign: NodeSymbol) -> &'static str {
    match sign {
        NodeSymbol::Down => "gone",
        NodeSymbol::Healthy => "well",
        NodeSymbol::SeesPfail => "suspects",
        NodeSymbol::SeesFail => "has-failed",
        NodeSymbol::ClusterDown => "refuses",
    }
}

impl TimelineReport<'_> {
    /// Writes the timeline as JSON Lines.
    pub fn json(&self, out: &mut dyn Write) -> io::Result<()> {
        write_json_line(out, &self.json_header())?;

        // Real servers do not expose the causes of events.
        let rows = self.rows();
        let mut causes = Vec::new();
        if !self.trace.is_real() {
            let row_events: Vec<&[usize]> =
                rows.iter().map(|row| row.described_events.as_slice()).collect();
            causes = CausalGraph::of(self.trace).row_causes(&row_events);
        }

        let mut causes = causes.into_iter();
        for row in rows {
            write_json_line(out, &self.json_row(row, causes.next()))?;
        }
        Ok(())
    }

    fn json_header(&self) -> TimelineRecord<'_> {
        let mut not_served = Vec::new();
        for outage in &self.timeline.outages {
            let ranges = outage.slots.runs().map(|(first, last)| (first.number(), last.number()));
            not_served.push(OutageRecord {
                slots: ranges.collect(),
                for_us: outage.time.as_micros(),
                lasts: outage.is_ongoing,
            });
        }

        let plan = self.trace.plan;
        let is_real = self.trace.is_real();
        let zero_us = self.timeline.time_origin.0;
        TimelineRecord::Timeline {
            v: VERSION,
            title: &plan.header.title,
            seed: plan.header.seed.0,
            seed_text: plan.header.seed.0.to_string(),
            servers: is_real.then(|| self.trace.servers()),
            fingerprint: is_real.then(|| fingerprint(self.trace.summary.fingerprint)),
            zero_us,
            zero_clock: format_timestamp(plan.header.start + Span(zero_us)),
            nodes: plan.roster.names(),
            data: Box::new(DataJson::new(&self.trace.data, plan)),
            not_served,
            service: Box::new(ServiceJson::new(&self.trace.service, plan)),
            phases: PhaseRecord::all(&Outage::all(self.trace), &self.timeline.names),
        }
    }

    fn json_row<'l>(&self, row: &'l TimelineRow, causes: Option<Vec<usize>>) -> TimelineRecord<'l> {
        // Each node's cell shows either an activity or a status.
        let plan = self.trace.plan;
        let mut activities = BTreeMap::new();
        let mut statuses = BTreeMap::new();
        for (node, cell) in plan.roster.all().zip(&row.cells) {
            match *cell {
                Cell::Label(activity) => {
                    activities.insert(plan.name(node), activity.text());
                }
                Cell::Symbol(status) => {
                    statuses.insert(plan.name(node), status_name(status));
                }
            }
        }

        TimelineRecord::Turn {
            v: VERSION,
            at_us: row.at.0,
            until_us: row.until.0,
            what: row.content.kind(),
            text: &row.text,
            because: causes,
            log: row.content.log(),
            does: activities,
            believes: statuses,
            slots_served: row.served_slots,
        }
    }
}
