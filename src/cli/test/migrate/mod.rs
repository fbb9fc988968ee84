//! Keeps the snapshots of earlier releases passing.
//!
//! A stored text is converted to its current form where that is possible. The comparison tolerates
//! the remaining differences.

mod pod_logs;

use crate::cli::test::snap_file::{StoredSnapshot, normalise};
use sim_core::Version;
use sim_engine::migrate_violation_messages;
use sim_runner::report::snapshot::migrate_stable_form;
use sim_scenario::plan::Plan;

/// Returns the text of a snapshot as this release would store it.
pub(super) fn current_text(stored: &StoredSnapshot, plan: &Plan) -> String {
    let text = reword_violation(&stored.text);
    let text = pod_logs::migrate(text, stored.revision, plan);
    if !plan.test.is_stable {
        return text;
    }
    normalise(&migrate_stable_form(&text, stored.revision))
}

/// Updates the wording of a final error. A title may quote the old wording, and must not change.
fn reword_violation(text: &str) -> String {
    let Some(start) = text.rfind("\nerror: invariant ") else {
        return text.to_owned();
    };
    let (transcript, error) = text.split_at(start);
    transcript.to_owned() + &migrate_violation_messages(error)
}

/// Compares a snapshot with a run. Earlier releases ran all of Redis 6.2 as 6.2.3, and all of 7.2
/// and 7.4 as 7.2.6, so a snapshot that differs only in those numbers still passes.
pub(super) fn is_same_output(stored: &str, actual: &str) -> bool {
    stored == actual
        || stored.split('\n').count() == actual.split('\n').count()
            && std::iter::zip(stored.split('\n'), actual.split('\n'))
                .all(|(stored, actual)| is_same_line(stored, actual))
}

fn is_same_line(stored: &str, actual: &str) -> bool {
    if stored == actual {
        return true;
    }
    // Model revision 8 sometimes showed the scope of a kubectl command, or the space before it.
    if let (Some(stored), Some(actual)) = (stored.strip_prefix("$ "), actual.strip_prefix("$ "))
        && sim_scenario::is_same_kubectl_command(stored, actual)
    {
        return true;
    }
    Version::all_with_patches().any(|(name, version)| match version.series_name() {
        "6.2.3" => stored.replace("# Redis 6.2.3, ", &format!("# Redis {version}, ")) == actual,
        "redis-7.2" | "redis-7.4" => {
            let renumbered = stored.replace("7.2.6", &version.to_string());
            renumbered.replace(" to redis-7.2", &format!(" to {name}")) == actual
        }
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn former_violation_message_is_migrated_only_in_the_error() {
        let former = "a shard keeps failing over after the last fault";
        let start = format!("# {former}\n\nerror: invariant `convergence` was violated\n  at +6s:");
        assert_eq!(
            reword_violation(&format!("{start} {former} (7003)\n")),
            format!("{start} a shard failed over repeatedly after the last fault (7003)\n")
        );
    }
}
