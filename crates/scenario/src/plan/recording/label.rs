//! The model revision of a recorded session. It is a TOML comment, so that it changes no transcript
//! and earlier releases still open the file.

use crate::file::ScenarioFile;
use crate::plan::Plan;
use crate::revision::{MODEL_REVISION, describe_difference};
use crate::source::Source;

const LABEL: &str = "# Recorded with model revision ";

/// The start of the last step of every recorded session, even one without clients.
pub const SESSION_END: &str = "# the end of the session";

/// Labels the scenario of a session with the current revision.
#[must_use]
pub fn with_revision(scenario: &str) -> String {
    format!("{LABEL}{MODEL_REVISION}\n{scenario}")
}

/// Returns true if a file begins with the label of a recorded session.
#[must_use]
pub fn has_label(file: &[u8]) -> bool {
    file.starts_with(LABEL.as_bytes())
}

/// Returns true if the plan has the client traffic or the last step of a recorded session.
#[must_use]
pub fn is_recorded_session(plan: &Plan) -> bool {
    !plan.recording.is_empty() || plan.steps.iter().any(|step| step.text.starts_with(SESSION_END))
}

/// Returns a note if the plan replays a session that another revision has recorded.
#[must_use]
pub fn revision_note(plan: &Plan) -> Option<String> {
    let file = plan.source.file();
    let revision = labelled_revision(&plan.source);
    if revision.is_none() && !is_recorded_session(plan) {
        return None;
    }
    describe_difference(&format!("the recording {}", file.name), revision)
}

fn labelled_revision(source: &Source) -> Option<u32> {
    source.file().text.lines().find_map(|line| line.strip_prefix(LABEL)?.trim().parse().ok())
}

/// Returns true for a session that was recorded when the passwords of a redis.conf had no effect, so
/// that its clients did not authenticate.
pub(crate) fn predates_imported_passwords(file: &ScenarioFile, source: &Source) -> bool {
    const FIRST_REVISION_WITH_PASSWORDS: u32 = 9;

    let Some(conf) = &file.redis_conf else { return false };
    if let Some(revision) = labelled_revision(source) {
        return revision < FIRST_REVISION_WITH_PASSWORDS;
    }

    // The first revisions had no label. A link lacks it too, but has the redis.conf inline.
    let Some(recording) = &file.recording else { return false };
    !conf.value.contains('\n') && !recording.value.to_ascii_lowercase().contains(" auth ")
}
