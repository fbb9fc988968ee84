//! The records of `sim fuzz --format json`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::Signature;
use crate::campaign::Finding;
use crate::causes::known::Weakness;
use crate::causes::{FixEffect, ViolationCause};
use crate::remedy::{Rejection, Remedy, RemedyReport, RemedyVerdict, ServiceTotals};
use crate::report::counterexample::steps;
use crate::report::explanation::ViolationExplanation;
use crate::report::figures::CoverageGaps;
use crate::report::ranking::{RankedResult, ResultClass, ranked};
use crate::report::{
    CampaignReport, ReplayCache, ReplayCommand, exhaustive, finding_id, is_new, remedy, replay,
};
use sim_engine::invariants::Harm;

pub(super) const VERSION: u32 = 1;

/// Returns the record for the first counterexample to a promise.
#[must_use]
pub fn counterexample(finding: &Finding, command: &ReplayCommand, replays: &ReplayCache) -> Value {
    let id = finding_id(finding.seed, &finding.signature);
    let mut record = violation("counterexample", &finding.signature, finding.seed.0, &id, command);
    add_shrunk(&mut record, finding, replays);
    record
}

/// Returns the record for the result of looking for a remedy.
#[must_use]
pub fn remedy(report: &RemedyReport) -> Value {
    let rejected = report.rejected.iter().map(|(remedy, rejection)| {
        let reason = match rejection {
            Rejection::FailsFirstCounterexample => "fails-counterexample",
            Rejection::FailsOtherSchedule => "fails-other-schedule",
            Rejection::Vacuous => "vacuous",
            Rejection::Untestable => "untestable",
        };
        json!({ "settings": settings(remedy), "reason": reason })
    });
    let mut record = json!({
        "v": VERSION,
        "type": "remedy",
        "verdict": match report.verdict {
            RemedyVerdict::Survives(_) => "survives",
            RemedyVerdict::NoneSurvives => "none",
            RemedyVerdict::CutShort(_) | RemedyVerdict::GaveUp(_) => "cut-short",
            RemedyVerdict::NotTried(_) => "not-tried",
        },
        "text": remedy::paragraphs(report).join("\n"),
        "rejected": rejected.collect::<Value>(),
    });

    if let Some(evidence) = remedy::evidence(report) {
        record["settings"] = settings(&evidence.remedy);
        record["search"] = json!({
            "planned": evidence.planned,
            "passed": evidence.passed,
            "first_seed": evidence.first_seed,
            "first_seed_text": evidence.first_seed.to_string(),
            "bounds": evidence.space.as_deref().map(exhaustive::bounds),
            "cases_in_bounds": evidence.space.as_ref().map(|space| space.cases()),
        });
        record["cost"] = json!({
            "cases": evidence.cost.cases,
            "unchanged": service(evidence.cost.unchanged),
            "changed": service(evidence.cost.changed),
        });
    }
    record
}

/// Returns a record for each result, and then the summary.
#[must_use]
pub fn results(report: &CampaignReport<'_>, is_complete: bool) -> Vec<Value> {
    let CampaignReport { tally, context, .. } = report;
    let mut records: Vec<Value> =
        ranked(report).iter().map(|entry| result(report, entry)).collect();

    let CoverageGaps { invariants, faults, paths, unchecked_invariants, unchecked_paths } =
        CoverageGaps::of(tally);
    let paths: Vec<String> = paths.iter().map(ToString::to_string).collect();
    let unchecked_paths: Vec<String> = unchecked_paths.iter().map(ToString::to_string).collect();
    let outcomes: BTreeMap<_, _> =
        tally.harm.iter().map(|(kind, count)| (kind, count.cases)).collect();
    records.push(json!({
        "v": VERSION,
        "type": "summary",
        "cases": tally.plans,
        "complete": is_complete,
        "findings": report.findings.len(),
        "new": report.findings.iter().filter(|finding| is_new(finding)).count(),
        "failed_promises": context.failed_promises.iter().map(Signature::id).collect::<Value>(),
        "notes": context.notes,
        "outcomes": outcomes,
        "tested": tally.tested,
        "exemptions": tally.exemptions,
        "never_tested": { "invariants": invariants, "faults": faults, "paths": paths },
        "not_checked": { "invariants": unchecked_invariants, "paths": unchecked_paths },
    }));
    records
}

fn result(report: &CampaignReport<'_>, result: &RankedResult<'_>) -> Value {
    let kind = if result.finding.is_some() { "finding" } else { "not-shrunk" };
    let command = &report.context.replay;
    let mut record = violation(kind, result.signature, result.seed, &result.id(), command);
    record["breaks_promise"] = json!(result.class == ResultClass::FailedPromise);
    record["cases"] = json!(report.tally.broken.get(result.signature).map(|hits| hits.count));
    let Some(finding) = result.finding else {
        record["replay_harm"] = json!(result.harm.map(harm));
        return record;
    };

    add_shrunk(&mut record, finding, report.replays);
    record["harms_clients"] = json!(!result.is_anomaly());
    record["also"] = finding.also.iter().map(Signature::id).collect();
    record["related"] = report.replays.related(finding).into_iter().map(weakness).collect();
    record["versions"] = json!(finding.shrunk.versions);
    record["fix"] = json!(fix(finding, report.replays));
    record
}

fn violation(
    kind: &str,
    signature: &Signature,
    seed: u64,
    id: &str,
    command: &ReplayCommand,
) -> Value {
    json!({
        "v": VERSION,
        "type": kind,
        "id": id,
        "seed": seed,
        "seed_text": seed.to_string(),
        "invariant": signature.invariant.name(),
        "violation": signature.id(),
        "text": signature.way,
        "replay": command.lines(id, usize::MAX).concat().trim_start(),
    })
}

fn add_shrunk(record: &mut Value, finding: &Finding, replays: &ReplayCache) {
    let Finding { shrunk, signature, cause, .. } = finding;
    record["steps"] = json!(steps(finding));
    record["scenario"] = json!(replay::text(&shrunk.file));
    record["explanation"] = json!(ViolationExplanation::of_shrunk(shrunk, signature).why);
    record["harm"] = harm(shrunk.harm);
    record["new"] = json!(is_new(finding));
    record["known"] = cause.weaknesses().iter().copied().map(weakness).collect();

    let aftermath = replays.aftermath(finding);
    record["ends_partitioned"] = json!(aftermath.is_partitioned);
    if shrunk.on_server.is_none() {
        record["dead_nodes"] = json!(aftermath.dead);
        record["replay_harm"] = harm(aftermath.harm);
    }
}

fn weakness(weakness: &Weakness) -> Value {
    json!({
        "id": weakness.id,
        "cause": weakness.cause().id,
        "kind": weakness.kind,
        "text": weakness.name,
        "link": weakness.link,
    })
}

fn fix(finding: &Finding, replays: &ReplayCache) -> Option<Value> {
    let (changes, effect) = match finding.cause {
        ViolationCause::Rule(change) => (vec![change], FixEffect::Fixed),
        _ => replays.known_fix(finding)?,
    };
    Some(json!({
        "rules": changes.iter().map(ToString::to_string).collect::<Value>(),
        "effect": match effect {
            FixEffect::Recurs => "recurs",
            FixEffect::Untested => "untested",
            FixEffect::HarmRemains => "harm-remains",
            FixEffect::Fixed => "fixed",
        },
    }))
}

fn harm(harm: Harm) -> Value {
    json!({
        "lost_keys": harm.lost_keys,
        "lost_writes": harm.lost_writes,
        "downtime_us": harm.downtime.0,
        "still_down": harm.is_down,
        "two_masters_us": harm.served_twice.0,
    })
}

fn settings(remedy: &Remedy) -> Value {
    remedy.0.iter().flat_map(|change| change.settings()).collect()
}

fn service(totals: ServiceTotals) -> Value {
    json!({
        "failed": totals.failed,
        "ended_down": totals.ended_down,
        "downtime_us": totals.downtime.0,
        "confirmed_writes": totals.confirmed_writes,
    })
}
