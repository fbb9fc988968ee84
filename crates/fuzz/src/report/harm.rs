//! Describes the harm that clients suffer.

use crate::campaign::Finding;
use crate::report::ReplayCache;
use crate::trial::aftermath::Aftermath;
use crate::trial::harm::HarmFigure;
use sim_runner::story::narration::capitalize;
use sim_scenario::units::{human_readable, plural};
use sim_store::time::Span;

/// Describes harm as in `loses 3 writes`. `aftermath` is called only for an outage.
pub(super) fn describe_harm(harm: HarmFigure, aftermath: impl FnOnce() -> Aftermath) -> String {
    let mut text = match harm {
        HarmFigure::LostWrites(count) => {
            return format!("loses {}", plural(count as usize, "write"));
        }
        HarmFigure::TwoMasters(span) => return format!("has two masters for {}", rounded(span)),
        HarmFigure::Downtime(span) => format!("has {} of downtime", rounded(span)),
        HarmFigure::StillDown(span) => {
            format!("ends in an outage, after {} of downtime", rounded(span))
        }
    };

    let aftermath = aftermath();
    if aftermath.is_served_elsewhere {
        text += " for clients that do not switch masters";
    }
    if let (HarmFigure::StillDown(_), Some(faults)) = (harm, lasting_faults(&aftermath)) {
        text += &format!(" ({faults})");
    }
    text
}

pub(super) fn lasting_faults(aftermath: &Aftermath) -> Option<String> {
    let mut parts = Vec::new();
    if aftermath.is_partitioned {
        parts.push("a partition never heals".to_owned());
    }
    match &aftermath.dead[..] {
        [] => {}
        [node] => parts.push(format!("{node} stays dead")),
        nodes => parts.push(format!("{} nodes stay dead", nodes.len())),
    }
    (!parts.is_empty()).then(|| parts.join(" and "))
}

/// States the harm in the replay of a finding. For a promise, that is what its step observes.
pub(super) fn harm_sentence(finding: &Finding, replays: &ReplayCache) -> Option<String> {
    if finding.signature.promise().is_some()
        && let Some(observed) = replays.aftermath(finding).observed
    {
        let is_down = matches!(finding.harm(), Some(HarmFigure::StillDown(_)));
        let ending = if is_down { " The replay ends in an outage." } else { "" };
        return Some(format!("{}.{ending}", capitalize(&observed)));
    }
    let harm = describe_harm(finding.harm()?, || replays.aftermath(finding));
    Some(format!("The replay {harm}."))
}

/// Formats a duration, with at most one decimal if it is in seconds.
pub(super) fn rounded(span: Span) -> String {
    const TENTH: u64 = 100_000;
    human_readable(if span < Span::secs(1) { span } else { Span(span.0 - span.0 % TENTH) })
}
