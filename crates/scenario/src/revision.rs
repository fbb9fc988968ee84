//! The revision of the model, with which stored results are labelled.

/// Increase this once in each release in which a run, an assertion or an invariant can have another
/// result, and list the differences in CHANGELOG.md. The format version of campaigns
/// follows it.
pub const MODEL_REVISION: u32 = 11;

/// Explains why a stored result may differ from today's, or returns `None` if its revision is the
/// current one. `subject` names the result. Revisions 1 and 2 did not label their results.
#[must_use]
pub fn describe_difference(subject: &str, stored: Option<u32>) -> Option<String> {
    let text = match stored {
        Some(MODEL_REVISION) => return None,
        Some(newer) if newer > MODEL_REVISION => format!(
            "{subject} is from model revision {newer}, but this sim has revision \
             {MODEL_REVISION}, so results can differ; upgrade sim"
        ),
        Some(older) => format!(
            "{subject} is from model revision {older}. The model has been corrected since, so \
             results can differ; see `sim help upgrading`"
        ),
        None => format!(
            "{subject} has no model revision, like those from before revision 3. The model has \
             been corrected since, so results can differ; see `sim help upgrading`"
        ),
    };
    Some(text)
}
