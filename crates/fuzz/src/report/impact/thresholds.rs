//! Reports the durations between which a single fault begins to do harm.

use serde_json::{Value, json};

use crate::campaign::impact::{Threshold, Thresholds};

/// Returns a header and a row for each fault, or nothing if there is no fault.
pub(super) fn rows(thresholds: &Thresholds) -> Vec<[String; 4]> {
    if thresholds.faults.is_empty() {
        return Vec::new();
    }
    let subject = format!("One fault, {} seeds", thresholds.seeds);
    let mut rows =
        vec![[&subject, "harmless up to", "harmful from", "a little longer"].map(str::to_owned)];
    for threshold in &thresholds.faults {
        let label = threshold.fault.label().to_owned();
        let harmful = threshold.harmful_ms.map(format_millis).unwrap_or_default();
        rows.push([
            label,
            harmless_up_to(threshold, thresholds),
            harmful,
            effect(threshold, thresholds),
        ]);
    }
    rows
}

pub(in crate::report) fn harmless_up_to(threshold: &Threshold, all: &Thresholds) -> String {
    match threshold.harmless_ms {
        None => "never".to_owned(),
        Some(millis) if millis == all.longest_ms => format!("at least {}", format_millis(millis)),
        Some(millis) => format_millis(millis),
    }
}

fn effect(threshold: &Threshold, all: &Thresholds) -> String {
    if threshold.harmful_ms.is_none() {
        let is_harmless = threshold.harmless_ms == Some(all.longest_ms);
        return if is_harmless { "" } else { "harms some seeds" }.to_owned();
    }
    let outage = match threshold {
        Threshold { causes_failover: true, .. } => Some("failover"),
        Threshold { stops_all_slots: true, .. } => Some("all slots down"),
        Threshold { causes_outage: true, .. } => Some("outage"),
        _ => None,
    };
    let loss = threshold.loses_writes.then_some("lost writes");
    let resync_loop = threshold.causes_resync_loop.then_some("resync loop");
    Vec::from_iter([outage, loss, resync_loop].into_iter().flatten()).join(", ")
}

fn format_millis(millis: u64) -> String {
    format!("{} s", millis as f64 / 1_000.0)
}

pub(in crate::report) fn records(thresholds: &Thresholds) -> Value {
    let records = thresholds.faults.iter().map(|threshold| {
        json!({
            "fault": threshold.fault,
            "seeds": thresholds.seeds,
            "harmless_ms": threshold.harmless_ms,
            "harmful_ms": threshold.harmful_ms,
            "longest_tried_ms": thresholds.longest_ms,
            "outage": threshold.causes_outage,
            "resync_loop": threshold.causes_resync_loop,
            "failover": threshold.causes_failover,
            "all_slots_down": threshold.stops_all_slots,
            "loses_writes": threshold.loses_writes,
        })
    });
    records.collect()
}
