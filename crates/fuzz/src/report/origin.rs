//! Describes the experiments on a finding, and the cause that they support.

use crate::campaign::Finding;
use crate::causes::{ExperimentResults, FixEffect, TestedChange, ViolationCause};
use crate::real_server::ServerEvidence;
use crate::report::{ReplayCache, comma_separated};
use crate::trial::experiment::{FailureCount, PairedFailures};

/// Returns the two sentences that fit on the screen: how often the finding recurs, and its cause.
pub(super) fn brief_origin(finding: &Finding, replays: &ReplayCache) -> Vec<String> {
    let mut results = replays.evidence(finding);

    let refutation = results.as_ref().and_then(describe_refutation);

    // The counts for a fix that does not help are left to the full report.
    if let Some(unconfirmed) = results.as_mut().filter(|results| !results.is_confirmed) {
        unconfirmed.change = None;
    }
    let mut sentences =
        Vec::from_iter(results.iter().map(|results| describe_counts(finding, results)));

    let issues = replays.known_issues(finding).iter();
    let mut ids = Vec::from_iter(issues.map(|issue| format!("`{}`", issue.cause().id)));
    ids.dedup();
    if !ids.is_empty() {
        sentences.push(format!("{} {}.", cause_prefix(finding, replays), ids.join(" and ")));
    } else if results.is_none() || matches!(finding.cause, ViolationCause::SideEffect(_)) {
        sentences.extend(required_change(&finding.cause));
    } else if replays.is_new(finding) {
        sentences.extend(refutation);
    }
    sentences
}

/// Describes all experiments, the cause and the other violations of the replay, one per line.
pub(super) fn describe_origin(finding: &Finding, replays: &ReplayCache) -> Vec<String> {
    let mut lines = Vec::new();
    let results = replays.evidence(finding);
    if let Some(results) = &results {
        lines.push(describe_counts(finding, results));
        lines.extend(describe_versions(results));
        lines.push(format!(
            "Fresh seeds start at {}, and only this violation counts.",
            results.first_seed
        ));
    }

    for issue in replays.known_issues(finding) {
        let relation = cause_prefix(finding, replays);
        lines.push(format!("{relation} `{}`: {} ({}).", issue.cause().id, issue.name, issue.link));
    }
    if let Some(reason) = replays.outage_reason(finding) {
        lines.push(reason);
    } else if matches!(finding.cause, ViolationCause::FixedByRule(_) | ViolationCause::Unknown) {
        lines.extend(results.as_ref().and_then(describe_refutation));
        lines.push("New: it is not attributed to a known weakness.".to_owned());
    }
    lines.extend(required_change(&finding.cause));

    if let Some(ServerEvidence { server_label, .. }) = &finding.shrunk.server_evidence {
        let is_absent_from_model =
            finding.shrunk.versions.is_empty() && !finding.signature.is_crash();
        let model = if is_absent_from_model { "; the model does not reproduce it" } else { "" };
        lines.push(format!("Found on {server_label}{model}."));
    }
    lines.extend(
        replays.other_violations(finding).iter().map(|other| format!("Also violates {other}.")),
    );
    lines
}

/// Returns true if an experiment on the system that has the finding supports its cause.
pub(super) fn is_confirmed(finding: &Finding, replays: &ReplayCache) -> bool {
    finding.shrunk.server_evidence.is_none()
        && replays.evidence(finding).is_some_and(|results| results.is_confirmed)
}

fn cause_prefix(finding: &Finding, replays: &ReplayCache) -> &'static str {
    if is_confirmed(finding, replays) { "The cause is" } else { "Resembles" }
}

/// Names the weakness that a new finding resembles, although an experiment has ruled it out.
fn describe_refutation(results: &ExperimentResults) -> Option<String> {
    if !results.is_refuted() {
        return None;
    }
    let issue = results.similar_issues().next()?;
    Some(format!("It has the trigger of `{}`, but recurs with that fix.", issue.cause().id))
}

/// Names the defect or the rule override without which the violation does not occur.
fn required_change(cause: &ViolationCause) -> Option<String> {
    Some(match cause {
        ViolationCause::Defect(_) => "New: it needs an injected defect.".to_owned(),
        ViolationCause::RuleOverride(_) => "New: it needs a rule override.".to_owned(),
        ViolationCause::SideEffect(_) => "This is a side effect of the known fixes.".to_owned(),
        _ => return None,
    })
}

/// States how many fresh seeds fail, without and with the change that was tested.
fn describe_counts(finding: &Finding, results: &ExperimentResults) -> String {
    let fails = if finding.shrunk.server_evidence.is_some() { "The model fails" } else { "Fails" };
    let Some(change) = &results.change else {
        let FailureCount { failed, seeds } = results.recurrence;
        let remark = if results.replay_needs_defect {
            ", too few to rule out the defect or rule override that the replay needs"
        } else if results.recurrence.is_too_rare() {
            ", too few for experiments"
        } else {
            ""
        };
        return format!("{fails} with {failed} of {seeds} fresh seeds{remark}.");
    };

    let PairedFailures { seeds, unchanged, changed } = change.failures;
    let remark = match change.effect {
        _ if results.cause.is_injected() || changed > 0 => "",
        FixEffect::Fixed => "",
        FixEffect::Recurs => ", but the replay still fails",
        FixEffect::HarmRemains => ", but harm or a related violation remains in the replay",
        FixEffect::Untested if change.failures.is_improvement() => {
            ", but the replay then does not test the invariant"
        }
        FixEffect::Untested => ", which may be chance",
    };
    let change = describe_change(change);
    format!(
        "{fails} with {unchanged} of {seeds} fresh seeds; {change}, {changed} of {seeds}{remark}."
    )
}

fn describe_change(change: &TestedChange) -> String {
    let defects = change.removed_defects.iter().map(|defect| format!("without `{defect}`"));
    let rules = change.rules.iter().map(|rule| format!("with `{}`", rule.display_name()));
    defects.chain(rules).collect::<Vec<_>>().join(" and ")
}

fn describe_versions(results: &ExperimentResults) -> Option<String> {
    let mut counts = Vec::new();
    for (version, FailureCount { failed, seeds }) in &results.versions {
        counts.push(format!("{failed} of {seeds} as {version}"));
    }
    (!counts.is_empty()).then(|| format!("The model fails with {}.", comma_separated(&counts)))
}
