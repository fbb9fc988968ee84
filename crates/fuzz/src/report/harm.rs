//! Describes the harm that clients suffer.

use crate::campaign::Finding;
use crate::report::ReplayCache;
use crate::trial::aftermath::Aftermath;
use sim_engine::invariants::Harm;
use sim_scenario::units::{human, plural};
use sim_store::time::Span;

/// Describes harm as in `3 keys lost writes, down for 12.5s`. `aftermath` is called only if the
/// outage never ends.
///
/// Writes are mentioned only if some were lost, because a run need not have any clients.
pub(super) fn describe_harm(harm: Harm, aftermath: impl FnOnce() -> Aftermath) -> String {
    let Harm { lost_writes, lost_keys, downtime, is_down, served_twice } = harm;
    let mut parts = Vec::new();
    if lost_keys > 0 {
        parts.push(format!("{} lost writes", plural(lost_keys as usize, "key")));
    } else if lost_writes > 0 {
        parts.push(format!("{} lost", plural(lost_writes as usize, "write")));
    }

    if is_down {
        let aftermath = aftermath();
        let mut text = format!("still down after {}", rounded(downtime));
        if aftermath.is_served_elsewhere {
            text += " for clients that do not switch masters";
        }
        if let Some(faults) = lasting_faults(&aftermath) {
            text += &format!(" ({faults})");
        }
        parts.push(text);
    } else if downtime > Span::ZERO {
        parts.push(format!("down for {}", rounded(downtime)));
    }

    if served_twice > Span::ZERO {
        parts.push(format!("two masters for {}", rounded(served_twice)));
    }
    if parts.is_empty() { "no harm measured".to_owned() } else { parts.join(", ") }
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

/// States the harm of a violation and, if it is greater, that of the whole replay.
pub(super) fn harm_sentences(finding: &Finding, replays: &ReplayCache) -> Vec<String> {
    let aftermath = replays.aftermath(finding);
    let attributed = finding.shrunk.harm;
    let attributed_text = describe_harm(attributed, || aftermath.clone());

    let mut sentences = Vec::new();
    if finding.harms_clients() {
        sentences.push(format!("Harm: {attributed_text}."));
    } else if attributed == Harm::default() {
        sentences.push("Protocol anomaly: no harm to clients is attributed to it.".to_owned());
    } else {
        sentences.push("Protocol anomaly: whether it causes the harm below is unknown.".to_owned());
        sentences.push(format!("At the same time: {attributed_text}."));
    }

    let whole = aftermath.harm;
    let whole_text = describe_harm(whole, || aftermath);
    let costs_more = whole.lost_keys > attributed.lost_keys
        || whole.downtime > attributed.downtime
        || whole.served_twice > attributed.served_twice;
    if costs_more && whole_text != attributed_text {
        sentences.push(format!("In the whole replay: {whole_text}."));
    }
    sentences
}

/// Formats a duration, with at most one decimal if it is in seconds.
pub(super) fn rounded(span: Span) -> String {
    const TENTH: u64 = 100_000;
    human(if span < Span::secs(1) { span } else { Span(span.0 - span.0 % TENTH) })
}
