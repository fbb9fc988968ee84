//! The record of service in JSON output.

use serde::Serialize;

use sim_engine::{NodeNo, OutagePeriod, ServiceHistory, ServiceRecord, StaleMasterPeriod};
use sim_node::UnavailableCause;
use sim_scenario::plan::Plan;

#[derive(Serialize)]
pub(super) struct ServiceJson {
    clients: HistoryJson,
    sides: Vec<HistoryJson>,
    doomed: Vec<StaleMasterJson>,
}

#[derive(Serialize)]
struct HistoryJson {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    nodes: Vec<String>,
    from_us: u64,
    to_us: u64,
    downtime_us: u64,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    partial: bool,
    outages: Vec<PeriodJson>,
}

#[derive(Serialize)]
struct PeriodJson {
    slots: (u16, u16),
    from_us: u64,
    to_us: u64,
    lasts: bool,
    state: &'static str,
    cause: Option<&'static str>,
    node: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    setting: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    served_by: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    asked_by: Option<String>,
}

#[derive(Serialize)]
struct StaleMasterJson {
    node: String,
    successor: String,
    slots: Vec<(u16, u16)>,
    from_us: u64,
    to_us: u64,
}

impl ServiceJson {
    pub(super) fn new(record: &ServiceRecord, plan: &Plan) -> ServiceJson {
        ServiceJson {
            clients: history_json(&[], &record.clients, plan),
            sides: record
                .sides
                .iter()
                .map(|side| history_json(&side.nodes, &side.history, plan))
                .collect(),
            doomed: record
                .stale_periods
                .iter()
                .map(|period| stale_master_json(period, plan))
                .collect(),
        }
    }
}

fn history_json(nodes: &[NodeNo], history: &ServiceHistory, plan: &Plan) -> HistoryJson {
    let downtime = history.downtime();
    HistoryJson {
        nodes: nodes.iter().map(|&node| plan.name(node)).collect(),
        from_us: history.start().0,
        to_us: history.end().0,
        downtime_us: downtime.total().as_micros(),
        partial: history.is_partial(),
        outages: downtime.periods().iter().map(|outage| period_json(outage, plan)).collect(),
    }
}

fn period_json(outage: &OutagePeriod, plan: &Plan) -> PeriodJson {
    let service = outage.service;
    PeriodJson {
        slots: (outage.first.number(), outage.last.number()),
        from_us: outage.from.0,
        to_us: outage.to.0,
        lasts: outage.is_ongoing,
        state: service.access.name(),
        cause: service.access.cause().map(UnavailableCause::name),
        node: service.node.map(|node| plan.name(node)),
        setting: service.setting(),
        served_by: service.served_by.map(|node| plan.name(node)),
        asked_by: service.ask_source.map(|node| plan.name(node)),
    }
}

fn stale_master_json(period: &StaleMasterPeriod, plan: &Plan) -> StaleMasterJson {
    StaleMasterJson {
        node: plan.name(period.node),
        successor: plan.name(period.successor),
        slots: period.slots.runs().map(|(first, last)| (first.number(), last.number())).collect(),
        from_us: period.from.0,
        to_us: period.to.0,
    }
}
