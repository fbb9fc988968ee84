//! Describes the cause of a finding, the rule that ends it, and the affected versions.

use crate::campaign::Finding;
use crate::causes::{FixEffect, RuleChange, ViolationCause};
use crate::on_server::ServerEvidence;
use crate::report::{ReplayCache, list};

/// Describes a finding's cause, its known fix and the versions that have it, one sentence per line.
pub(super) fn origin(finding: &Finding, replays: &ReplayCache) -> Vec<String> {
    let Finding { shrunk, also, .. } = finding;
    let mut lines = cause(finding);
    let related = replays.related(finding);
    if !related.is_empty() {
        lines.push("it may be a variant or a combination of these known weaknesses; their triggers occur, \
             but none is confirmed as the cause".to_owned());
        lines.extend(
            related.iter().map(|weakness| format!("  {}: {}", weakness.cause().id, weakness.name)),
        );
    }
    if let Some((changes, effect)) = replays.known_fix(finding) {
        let place = if shrunk.on_server.is_some() { "in the model, " } else { "" };
        lines.push(format!("{place}{}", describe_fix(&changes, effect, &shrunk.versions)));
    }

    if let Some(ServerEvidence { server, .. }) = &shrunk.on_server {
        lines.push(match &shrunk.versions[..] {
            _ if finding.signature.is_crash() => format!("found on {server}"),
            [] => format!("found on {server}; the model does not reproduce it"),
            versions => format!("found on {server}; the model reproduces it in {}", list(versions)),
        });
    } else if !shrunk.versions.is_empty() {
        lines.push(format!("seen in {}", list(&shrunk.versions)));
    }
    if !also.is_empty() {
        lines.push(format!("also violates {}", list(also)));
    }
    lines
}

/// Describes the cause of a finding, and whether it is new or known.
fn cause(finding: &Finding) -> Vec<String> {
    let Finding { cause, shrunk, .. } = finding;
    // A recorded change ends the violation, so the opposite change is its cause.
    let describe_opposite =
        |change: &RuleChange| action(&RuleChange { has: !change.has, ..*change });
    let line = match cause {
        ViolationCause::Known(weakness) => format!("known: {} ({})", weakness.name, weakness.link),
        ViolationCause::Several(weaknesses) => {
            let heading =
                "known: it takes the fixes for all of these weaknesses to end the violation"
                    .to_owned();
            let items = weaknesses
                .iter()
                .map(|weakness| format!("  {} ({})", weakness.name, weakness.link));
            return std::iter::once(heading).chain(items).collect();
        }
        ViolationCause::Rule(change) => {
            format!("new: {}", describe_fix(&[*change], FixEffect::Fixed, &shrunk.versions))
        }
        ViolationCause::Unknown if shrunk.on_server.is_some() => "new".to_owned(),
        ViolationCause::Unknown if shrunk.versions.is_empty() => {
            "new: the cause was not determined".to_owned()
        }
        ViolationCause::Unknown => "new: no rule change could be shown to end it".to_owned(),
        ViolationCause::Defect(defect) => {
            format!("caused by the injected defect `{}`", defect.name())
        }
        ViolationCause::SideEffect(Some(change)) => {
            format!("side effect of a fix: caused by {}", describe_opposite(change))
        }
        ViolationCause::SideEffect(None) => {
            "side effect of several fixes in combination".to_owned()
        }
        ViolationCause::Altered(change) => format!("new: caused by {}", describe_opposite(change)),
    };
    vec![line]
}

fn action(change: &RuleChange) -> String {
    format!(
        "{} `{}`",
        if change.has { "enabling" } else { "disabling" },
        change.rule.display_name()
    )
}

fn describe_fix(changes: &[RuleChange], effect: FixEffect, affected: &[&str]) -> String {
    let actions = changes.iter().map(action).collect::<Vec<_>>().join(" and ");
    match (effect, changes) {
        (FixEffect::Fixed, [change]) => {
            format!("fixed by {actions}{}", releases(*change, affected))
        }
        (FixEffect::Fixed, _) => format!("fixed by {actions}"),
        (FixEffect::HarmRemains, _) => {
            format!("{actions} ends this violation, but harm or a related violation remains")
        }
        (FixEffect::Untested, _) => {
            format!("{actions} is not shown to fix it, because the replay then does not test it")
        }
        (FixEffect::Recurs, _) => format!("with some seeds, it still occurs after {actions}"),
    }
}

/// Names the releases that have a change, except those in which the violation occurs anyway.
fn releases(change: RuleChange, affected: &[&str]) -> String {
    let mut versions = change.versions();
    if versions.is_empty() {
        return "; no version has this change".to_owned();
    }
    versions.retain(|version| !affected.contains(version));
    if versions.is_empty() {
        return " on this version, but the versions with this change are also affected".to_owned();
    }
    format!(", as in {}", list(&versions))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn released_change() -> RuleChange {
        RuleChange::all().find(|change| change.versions().len() == 2).unwrap()
    }

    #[test]
    fn only_an_effective_rule_is_called_a_fix() {
        use FixEffect::{Fixed, HarmRemains, Recurs, Untested};

        for effect in [Recurs, Untested, HarmRemains, Fixed] {
            let text = describe_fix(&[released_change()], effect, &[]);
            assert_eq!(text.contains("fixed by"), effect == Fixed, "{text}");
        }
    }

    #[test]
    fn an_affected_version_is_no_example_of_the_fix() {
        let change = released_change();
        let versions = change.versions();
        assert_eq!(releases(change, &versions[..1]), format!(", as in {}", versions[1]));
        assert!(!releases(change, &versions).contains("as in"));
    }
}
