//! Describes the harm that clients suffer.

use crate::campaign::Finding;
use crate::report::ReplayCache;
use crate::trial::harm::HarmMetric;
use crate::trial::replay_result::ReplayResult;
use sim_analysis::trace::format::capitalize;
use sim_core::Span;
use sim_scenario::durations::human_readable;
use sim_scenario::units::plural;

/// Describes harm as in `loses 3 writes`. `result` is called only for an outage.
pub(super) fn describe_harm(harm: HarmMetric, result: impl FnOnce() -> ReplayResult) -> String {
    let mut text = match harm {
        HarmMetric::LostWrites(count) => {
            return format!("loses {}", plural(count as usize, "write"));
        }
        HarmMetric::DualMasters(span) => {
            return format!("has two masters for {}", format_rounded(span));
        }
        HarmMetric::Downtime(span) => format!("has {} of downtime", format_rounded(span)),
        HarmMetric::OngoingOutage(span) => {
            format!("ends in an outage, after {} of downtime", format_rounded(span))
        }
    };

    let result = result();
    if result.is_served_elsewhere {
        text += " for clients that do not switch masters";
    }
    if let (HarmMetric::OngoingOutage(_), Some(faults)) = (harm, describe_permanent_faults(&result))
    {
        text += &format!(" ({faults})");
    }
    text
}

pub(super) fn describe_permanent_faults(result: &ReplayResult) -> Option<String> {
    let mut parts = Vec::new();
    if result.is_partitioned {
        parts.push("a partition never heals".to_owned());
    }
    match &result.dead_nodes[..] {
        [] => {}
        [node] => parts.push(format!("{node} stays dead")),
        nodes => parts.push(format!("{} nodes stay dead", nodes.len())),
    }
    (!parts.is_empty()).then(|| parts.join(" and "))
}

/// States the harm in the replay of a finding. For a promise, that is what its step observes.
pub(super) fn harm_sentence(finding: &Finding, replays: &ReplayCache) -> Option<String> {
    if finding.signature.promise().is_some()
        && let Some(observed) = replays.replay_result(finding).observed_value
    {
        let is_down = matches!(finding.harm(), Some(HarmMetric::OngoingOutage(_)));
        let ending = if is_down { " The replay ends in an outage." } else { "" };
        return Some(format!("{}.{ending}", capitalize(&observed)));
    }
    let harm = describe_harm(finding.harm()?, || replays.replay_result(finding));
    Some(format!("The replay {harm}."))
}

/// Formats a duration, with at most one decimal if it is in seconds.
pub(super) fn format_rounded(span: Span) -> String {
    const TENTH_SECOND_US: u64 = 100_000;
    human_readable(if span < Span::secs(1) {
        span
    } else {
        Span(span.0 - span.0 % TENTH_SECOND_US)
    })
}
