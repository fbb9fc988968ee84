//! The JSON and CSV output of `sim whatif`.

use std::io::{self, Write};

use serde_json::{Value, json as object};

use crate::report::whatif::WhatifCaseResult;
use crate::report::whatif::advice::checks;
use crate::whatif::unknowns::Alternative;
use crate::whatif::{Advice, FaultOutcome, Prediction, SortedSample, data, names, pods};
use sim_analysis::remedy::{Change, Remedy};
use sim_analysis::trace::OutageReason;
use sim_analysis::trial::{Client, Outcome, records_resyncs, write_rate};
use sim_core::Span;
use sim_runner::report::csv::write_row;
use sim_runner::report::json::VERSION;
use sim_runner::report::write_json_line;

/// The JSON and CSV field names, in the order of [`procedure_samples`].
const PROCEDURE_FIELDS: [&str; 4] =
    ["duration_us", "pods_ready_us", "full_resyncs", "partial_resyncs"];
const PERCENTILES: [(&str, usize); 3] = [("median", 50), ("p99", 99), ("max", 100)];

/// Writes one line of JSON per case.
///
/// # Errors
/// Fails if writing to `out` fails.
pub fn json(tried: &[WhatifCaseResult], out: &mut dyn Write) -> io::Result<()> {
    for WhatifCaseResult { name, prediction } in tried {
        let trial = &prediction.trial;
        let mut advice = Vec::new();
        for item in &prediction.advice {
            let mut record = advice_json(prediction, item);
            let checks = checks(prediction, item);
            if !checks.is_empty() {
                record["checks"] = checks.into();
            }
            advice.push(record);
        }

        let mut record = object!({
            "v": VERSION,
            "type": "whatif",
            "case": name,
            "version": prediction.plan.version().title(),
            "verdict": verdict_id(prediction),
            "runs": trial.runs(),
            "recovered": trial.recovered_runs(),
            "undecided": trial.undecided_runs(),
            "runs_awaiting_heal": prediction.runs_awaiting_healing(),
            "slots_hit": slots(prediction, &prediction.affected_masters),
            "slots_unserved": if prediction.is_survived() { 0 } else { slots(prediction, &prediction.most_affected()) },
            "outage_us": duration_stats_json(&trial.outage_of(Client::Staying, &prediction.affected_masters)),
            "others_outage_us": duration_stats_json(&trial.outage_of(Client::Staying, &prediction.unaffected_masters)),
            "majority_outage_us": duration_stats_json(&trial.outage(&prediction.affected_masters)),
            "reason": trial.representative_run().map(|run| run.recovery.describe(&prediction.reason_names)),
            "lost_writes": count_stats_json(&trial.lost_writes()),
            "lost_writes_us": duration_stats_json(&prediction.lost_write_times()),
            "writes_per_second": write_rate(&prediction.plan),
            "runs_losing_unsaved_writes": prediction.rollbacks(),
            "slots_losing_keys": slots(prediction, &trial.shards_losing_keys()),
            "lost_keys_percent": count_stats_json(&trial.lost_share(&trial.shards_losing_keys())),
            "separate_outages": prediction.separate_outages(Client::Staying, &prediction.most_affected()).median(),
            "same_as": prediction.equivalent_case,
            "advice": advice,
            "runs_with_unsynced_replica": trial.runs_with_unsynced_replica(),
            "stalled_runs": pods::stalled_runs(trial),
            "observed": super::start::observations(prediction),
            "assumptions": super::assumptions::for_case(prediction),
            "not_understood": prediction.settings.unrecognised,
        });
        let differences = super::assumptions::known_differences(&[prediction]);
        if !differences.is_empty() {
            record["known_differences"] = differences.iter().map(|it| it.name()).collect();
        }
        for statistic in super::sides::client_statistics(prediction) {
            if let Some(field) = statistic.field {
                record[field] = duration_stats_json(&statistic.times);
            }
        }
        for (field, sample) in PROCEDURE_FIELDS.iter().zip(procedure_samples(prediction)) {
            record[field] = sample.as_ref().map(count_stats_json).into();
        }
        record["resyncs"] = resyncs_json(prediction).into();
        if let Some(data) = data_json(prediction) {
            record["data"] = data;
        }
        if let Some(much) = prediction.with_much_data() {
            record["slow_load"] = alternative_json(much);
        }
        record["unknowns"] = prediction.alternatives.iter().map(alternative_json).collect();
        write_json_line(out, &record)?;
    }
    Ok(())
}

/// Writes a CSV header and one row per case. Times are in microseconds.
///
/// # Errors
/// Fails if writing to `out` fails.
pub fn csv(tried: &[WhatifCaseResult], out: &mut dyn Write) -> io::Result<()> {
    let mut header =
        ["case", "verdict", "runs", "recovered", "slots_hit"].map(String::from).to_vec();
    for name in ["outage_us", "others_outage_us", "lost_writes"] {
        header.extend(column_names(name));
    }
    header.push("slots_losing_keys".to_owned());
    header.extend(PROCEDURE_FIELDS.into_iter().chain(["unsynced_us"]).flat_map(column_names));
    header.push("runs_with_resync_loop".to_owned());
    write_row(out, header)?;

    for WhatifCaseResult { name, prediction } in tried {
        let trial = &prediction.trial;
        let mut row = vec![
            name.clone(),
            verdict_id(prediction).to_owned(),
            trial.runs().to_string(),
            trial.recovered_runs().to_string(),
            slots(prediction, &prediction.affected_masters).to_string(),
        ];
        row.extend(outage_cells(prediction, &prediction.affected_masters));
        row.extend(outage_cells(prediction, &prediction.unaffected_masters));
        row.extend(cells(Some(trial.lost_writes())));
        row.push(slots(prediction, &trial.shards_losing_keys()).to_string());

        row.extend(procedure_samples(prediction).into_iter().flat_map(cells));
        let has_size = !data::largest(&prediction.plan).ballast.is_empty();
        row.extend(cells(prediction.unsynced_times().filter(|_| has_size).as_ref().map(micros)));
        row.push(trial.runs_with_resync_loop().to_string());
        write_row(out, row)?;
    }
    Ok(())
}

fn column_names(field: &str) -> [String; 3] {
    PERCENTILES.map(|(part, _)| format!("{field}_{part}"))
}

/// Returns the CSV cells of a figure, which are empty if it is unknown or infinite.
fn cells(sample: Option<SortedSample<u64>>) -> [String; 3] {
    PERCENTILES.map(|(_, percent)| {
        sample.as_ref().map_or_else(String::new, |sample| sample.percentile(percent).to_string())
    })
}

/// Returns the CSV cells of the longest outage of `shards`. One that outlasts its run ranks above all
/// others, and has no figure.
fn outage_cells(prediction: &Prediction, shards: &[usize]) -> [String; 3] {
    const ENDLESS: Span = Span(u64::MAX);

    let longest = |run: &Outcome| {
        let lengths = shards.iter().map(|&shard| {
            let availability = run.shards[shard].availability(Client::Staying);
            if availability.is_served { availability.longest() } else { ENDLESS }
        });
        lengths.max().unwrap_or_default()
    };
    let sample = SortedSample::from_iter(prediction.trial.results().iter().map(longest));
    PERCENTILES.map(|(_, percent)| match sample.percentile(percent) {
        ENDLESS => String::new(),
        length => length.as_micros().to_string(),
    })
}

fn micros(times: &SortedSample<Span>) -> SortedSample<u64> {
    times.values().iter().map(|time| time.as_micros()).collect()
}

fn procedure_samples(prediction: &Prediction) -> [Option<SortedSample<u64>>; 4] {
    let Prediction { plan, trial, .. } = prediction;
    let has_resyncs = records_resyncs(plan);
    [
        trial.durations().as_ref().map(micros),
        trial.pods_ready_times().as_ref().map(micros),
        has_resyncs.then(|| trial.full_resyncs()),
        has_resyncs.then(|| trial.partial_resyncs()),
    ]
}

/// Returns the resyncs of the run that the text report describes.
fn resyncs_json(prediction: &Prediction) -> Option<Vec<Value>> {
    let plan = &prediction.plan;
    let run = prediction.run_with_most_full_resyncs().filter(|_| records_resyncs(plan))?;
    let records = run.resyncs.iter().map(|resync| {
        object!({
            "replica": names::node(plan, resync.replica),
            "kind": if resync.kind.is_full() { "full" } else { "partial" },
            "after_us": resync.after.as_micros(),
            "missed_bytes": resync.kind.missed_bytes(),
        })
    });
    Some(records.collect())
}

fn alternative_json(Alternative { variant, prediction, differs }: &Alternative) -> Value {
    object!({
        "end": variant.end,
        "set": variant.overrides,
        "commands": variant.commands,
        "differs": differs,
        "verdict": verdict_id(prediction),
        "runs": prediction.trial.runs(),
        "outage_us": duration_stats_json(&prediction.trial.outage_of(Client::Staying, &prediction.affected_masters)),
        "runs_losing_unsaved_writes": prediction.rollbacks(),
        "slots_losing_keys": slots(prediction, &prediction.trial.shards_losing_keys()),
        "data": data_json(prediction),
    })
}

/// Returns the figures of the largest shard and their effect on replication, unless it is empty.
fn data_json(prediction: &Prediction) -> Option<Value> {
    let largest = data::largest(&prediction.plan);
    if largest.ballast.is_empty() {
        return None;
    }
    Some(object!({
        "size": largest.ballast.bytes,
        "writes": largest.write_rate().bytes_per_second,
        "save_speed": largest.ballast.save_speed,
        "load_speed": largest.ballast.load_speed,
        "unsynced_us": duration_stats_json(&prediction.replica_gaps()),
        "runs_with_resync_loop": prediction.trial.runs_with_resync_loop(),
        "undercounts_lost_writes": prediction.trial.undercounts_lost_writes(),
    }))
}

fn verdict_id(prediction: &Prediction) -> &'static str {
    match prediction.verdict {
        // The rest of the fault was never simulated, so there is no evidence for an all-clear.
        FaultOutcome::NoImpact | FaultOutcome::Recovers if prediction.stalls() => "stalled",
        FaultOutcome::AlreadyDown => "down-already",
        FaultOutcome::NoImpact => "unnoticed",
        FaultOutcome::Recovers => "recovers",
        FaultOutcome::RecoversInSomeRuns => "sometimes",
        FaultOutcome::Undecided => "undecided",
        FaultOutcome::Stuck if lacks_majority(prediction) => "no-majority",
        FaultOutcome::Stuck if prediction.reasons().iter().any(OutageReason::is_no_replica) => {
            "no-replica"
        }
        FaultOutcome::Stuck => "stuck",
    }
}

/// If every shard is without a working node, none is left to record that the majority is gone.
fn lacks_majority(prediction: &Prediction) -> bool {
    let shards = prediction.affected_masters.len() + prediction.unaffected_masters.len();
    let reasons = prediction.reasons();
    reasons.iter().any(OutageReason::is_no_majority)
        || reasons.iter().filter(|reason| reason.is_no_replica()).count() == shards
}

fn slots(prediction: &Prediction, shards: &[usize]) -> u64 {
    shards.iter().map(|&shard| u64::from(prediction.plan.masters[shard].slots.len())).sum()
}

fn duration_stats_json(spread: &SortedSample<Span>) -> Value {
    count_stats_json(&micros(spread))
}

fn count_stats_json(spread: &SortedSample<u64>) -> Value {
    Value::from_iter(PERCENTILES.map(|(part, percent)| (part, spread.percentile(percent))))
}

fn advice_json(prediction: &Prediction, advice: &Advice) -> Value {
    let plan = &prediction.plan;
    let address = |node| names::node(plan, node);
    let commands = prediction.commands(advice);
    match advice {
        Advice::TakeOver { served_after, lost, .. } => object!({
            "do": "take-over", "commands": commands,
            "served_after_us": duration_stats_json(served_after), "lost_writes": count_stats_json(lost),
        }),
        Advice::ForceFailover { served_after, lost, .. } => object!({
            "do": "force", "commands": commands,
            "served_after_us": duration_stats_json(served_after), "lost_writes": count_stats_json(lost),
        }),
        Advice::AvoidRestart { lost, is_safe_with_aof } => object!({
            "do-not": "start-first", "lost_writes": count_stats_json(lost), "fine_with_aof": is_safe_with_aof,
        }),
        Advice::Start { served_after, lost, is_safe_with_aof } => object!({
            "do": "start", "served_after_us": duration_stats_json(served_after), "lost_writes": count_stats_json(lost),
            "fine_with_aof": is_safe_with_aof,
        }),
        Advice::DisableFullCoverage { served_after } => object!({
            "do": "serve-the-rest", "served_after_us": duration_stats_json(served_after),
            "commands": commands,
        }),
        Advice::RestartSoon(unprotected) => {
            let unprotected: Vec<String> = unprotected.iter().map(|&node| address(node)).collect();
            object!({ "do": "start-soon", "without_replica": unprotected })
        }
        Advice::FailOverFirst { outage, lost, .. } => object!({
            "before": "fail-over", "commands": commands,
            "outage_us": duration_stats_json(outage), "lost_writes": count_stats_json(lost),
        }),
        Advice::SpreadSlots(_) => {
            object!({ "later": "spread-slots", "commands": commands })
        }
        Advice::MoveMasters(_) => {
            object!({ "later": "move-masters", "commands": commands })
        }
        Advice::MoveReplica(replica, host) => {
            object!({ "later": "move-replica", "node": address(*replica), "host": names::machine(plan, *host) })
        }
        Advice::AddReplica(master, host) => {
            object!({ "later": "add-replica", "master": address(*master), "host": names::machine(plan, *host) })
        }
        Advice::Reconfigure { remedy, lost } => remedy_json(remedy, lost),
        Advice::RaiseBufferLimit(remedy) => {
            object!({ "later": "buffer-limit", "config": config_json(remedy) })
        }
        Advice::SatisfyProbes { remedy, recovers } => {
            let mut record = object!({ "later": "probes", "config": config_json(remedy), "recovers": *recovers });
            for change in &remedy.0 {
                if let &Change::ProbeFailures(kind, count) = change {
                    record[format!("{}_failures", kind.keyword())] = count.into();
                }
            }
            record
        }
        Advice::EnlargeBacklog { remedy, full_resyncs, duration } => object!({
            "later": "backlog-size", "config": config_json(remedy),
            "full_resyncs": count_stats_json(full_resyncs),
            "duration_us": duration.as_ref().map(duration_stats_json),
        }),
        Advice::Repair { served_after, lost, .. } => object!({
            "do": "repair", "commands": commands,
            "served_after_us": duration_stats_json(served_after), "lost_writes": count_stats_json(lost),
        }),
        Advice::LosesKeys(shards) => {
            object!({ "warning": "next-loses-keys", "slots": slots(prediction, shards) })
        }
    }
}

fn remedy_json(remedy: &Remedy, lost: &SortedSample<u64>) -> Value {
    let name = match remedy.0.first() {
        Some(Change::AllowFailover) => "allow-failover",
        Some(Change::Wait(_)) => "wait",
        Some(Change::AppendOnly { .. }) => "append-only",
        _ => "min-replicas",
    };
    let config = config_json(remedy);
    let mut record =
        object!({ "later": name, "lost_writes": count_stats_json(lost), "config": config });
    if let Some(&Change::Wait(replicas)) = remedy.0.first() {
        record["wait"] = replicas.into();
    }
    record
}

fn config_json(remedy: &Remedy) -> Value {
    let typed = |(name, value): (&str, String)| {
        (name.to_owned(), value.parse::<u64>().map_or(value.into(), Value::from))
    };
    Value::from_iter(remedy.directives().map(typed))
}
