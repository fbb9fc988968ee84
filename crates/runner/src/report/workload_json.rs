//! JSON records for a workload's results.

use std::collections::BTreeMap;

use serde::Serialize;

use sim_engine::{Counter, WorkloadSummary, WriteLoss, WriteLossCause, WriteLossEvent};
use sim_scenario::plan::Plan;

/// An acknowledged write that was lost.
#[derive(Serialize)]
pub(super) struct LostWriteJson {
    workload: String,
    key: String,
    value: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    acknowledged_at_us: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    acknowledged_by: Option<String>,
    #[serde(flatten)]
    cause: LossCauseRecord,
    event: usize,
}

/// The cause of a loss.
#[derive(Serialize)]
struct LossCauseRecord {
    cause: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    master: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    heir: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    epoch: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<String>,
}

/// The summary of a workload.
#[derive(Serialize)]
pub(super) struct WorkloadRecord {
    name: String,
    figures: BTreeMap<&'static str, u64>,
    refused: BTreeMap<String, u64>,
    unreachable: u64,
    given_up: u64,
    failed_reads: u64,
    redirections: u64,
    refreshes: u64,
    events: Vec<LossEventRecord>,
    outages: Vec<WriteOutageRecord>,
}

#[derive(Serialize)]
struct LossEventRecord {
    happened_at_us: u64,
    #[serde(flatten)]
    cause: LossCauseRecord,
    lost: u64,
    /// Whether the old master has dropped its data. Only set for losses caused by a merge.
    #[serde(skip_serializing_if = "Option::is_none")]
    over: Option<bool>,
}

#[derive(Serialize)]
struct WriteOutageRecord {
    first_slot: u16,
    last_slot: u16,
    from_us: u64,
    to_us: u64,
    recovered: bool,
    /// The part of the outage in which WAIT confirmed no write.
    #[serde(skip_serializing_if = "Option::is_none")]
    unconfirmed_us: Option<u64>,
}

/// Builds the record of a lost write.
pub(super) fn lost_write_json(
    (workload, loss, cause): &(String, WriteLoss, WriteLossCause),
    plan: &Plan,
) -> LostWriteJson {
    LostWriteJson {
        workload: workload.clone(),
        key: loss.key.clone(),
        value: loss.value,
        acknowledged_at_us: loss.acknowledged.map(|(at, _)| at.0),
        acknowledged_by: loss.acknowledged.map(|(_, by)| plan.name(by)),
        cause: cause_record(*cause, plan),
        event: loss.event,
    }
}

fn cause_record(cause: WriteLossCause, plan: &Plan) -> LossCauseRecord {
    let mut record =
        LossCauseRecord { cause: cause.label(), master: None, heir: None, epoch: None, node: None };
    match cause {
        WriteLossCause::Failover { successor, master, epoch } => {
            record.master = master.map(|master| plan.name(master));
            record.heir = Some(plan.name(successor));
            record.epoch = Some(epoch);
        }
        WriteLossCause::StaleMaster { master, successor, epoch, .. } => {
            record.master = Some(plan.name(master));
            record.heir = Some(plan.name(successor));
            record.epoch = Some(epoch);
        }
        WriteLossCause::Restart(node)
        | WriteLossCause::Exit(node)
        | WriteLossCause::Flush(node)
        | WriteLossCause::Migration(node)
        | WriteLossCause::Unknown(node) => {
            record.node = Some(plan.name(node));
        }
    }
    record
}

fn event_record(event: &WriteLossEvent, plan: &Plan) -> LossEventRecord {
    LossEventRecord {
        happened_at_us: event.at.0,
        cause: cause_record(event.cause, plan),
        lost: event.lost,
        over: match event.cause {
            WriteLossCause::StaleMaster { is_resolved, .. } => Some(is_resolved),
            _ => None,
        },
    }
}

/// Builds the summary record of a workload.
pub(super) fn workload_record(summary: &WorkloadSummary, plan: &Plan) -> WorkloadRecord {
    let outages = summary.outages.iter().map(|outage| WriteOutageRecord {
        first_slot: outage.first,
        last_slot: outage.last,
        from_us: outage.from.0,
        to_us: outage.to.0,
        recovered: outage.recovered,
        unconfirmed_us: Some(outage.unconfirmed_time().0).filter(|&time| time > 0),
    });
    WorkloadRecord {
        name: summary.name.clone(),
        figures: Counter::ALL
            .iter()
            .map(|(name, counter)| (*name, summary.counter(*counter)))
            .collect(),
        refused: summary.refused.clone(),
        unreachable: summary.unreachable,
        given_up: summary.abandoned,
        failed_reads: summary.failed_reads,
        redirections: summary.redirections,
        refreshes: summary.refreshes,
        events: summary.events.iter().map(|event| event_record(event, plan)).collect(),
        outages: outages.collect(),
    }
}
