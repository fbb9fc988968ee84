//! The JSON and CSV output of `sim whatif`.

use std::io::{self, Write};

use serde_json::{Value, json as object};

use crate::report::whatif::WhatifCaseResult;
use crate::report::whatif::advice::checks;
use crate::whatif::unknowns::Alternative;
use crate::whatif::{Advice, FaultOutcome, Prediction, SortedSample, data, names, pods};
use sim_analysis::remedy::{Change, Remedy};
use sim_analysis::trace::OutageReason;
use sim_analysis::trial::{Client, write_rate};
use sim_core::Span;
use sim_runner::report::csv::write_row;
use sim_runner::report::json::VERSION;
use sim_runner::report::write_json_line;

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
        header.extend(["median", "p99", "max"].map(|part| format!("{name}_{part}")));
    }
    header.push("slots_losing_keys".to_owned());
    write_row(out, header)?;

    for WhatifCaseResult { name, prediction } in tried {
        let trial = &prediction.trial;
        let mut numbers = vec![
            trial.runs() as u64,
            trial.recovered_runs() as u64,
            slots(prediction, &prediction.affected_masters),
        ];
        for outage in [
            trial.outage_of(Client::Staying, &prediction.affected_masters),
            trial.outage_of(Client::Staying, &prediction.unaffected_masters),
        ] {
            numbers.extend([50, 99, 100].map(|percent| outage.percentile(percent).as_micros()));
        }
        let lost = trial.lost_writes();
        numbers.extend([50, 99, 100].map(|percent| lost.percentile(percent)));
        numbers.push(slots(prediction, &trial.shards_losing_keys()));

        let labels = [name.clone(), verdict_id(prediction).to_owned()];
        write_row(out, labels.into_iter().chain(numbers.iter().map(u64::to_string)))?;
    }
    Ok(())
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
        "runs_with_resync_loop": prediction.runs_with_resync_loop(),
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
    let at = |per_cent| spread.percentile(per_cent).as_micros();
    object!({ "median": at(50), "p99": at(99), "max": at(100) })
}

fn count_stats_json(spread: &SortedSample<u64>) -> Value {
    let at = |per_cent| spread.percentile(per_cent);
    object!({ "median": at(50), "p99": at(99), "max": at(100) })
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
    let typed = |(name, value): (&str, String)| {
        (name.to_owned(), value.parse::<u64>().map_or(value.into(), Value::from))
    };
    let config = Value::from_iter(remedy.directives().map(typed));

    let mut record =
        object!({ "later": name, "lost_writes": count_stats_json(lost), "config": config });
    if let Some(&Change::Wait(replicas)) = remedy.0.first() {
        record["wait"] = replicas.into();
    }
    record
}
