//! Locates the errors of a listing in the source of a scenario.

use crate::diagnostic::Diagnostic;
use crate::listing::{ListingError, TextRange};
use crate::located::Located;
use crate::source::ByteSpan;

/// Converts a range within a listing to a span in the source. If the TOML string contains escapes,
/// returns the span of the whole string instead.
pub(crate) fn span_in(text: &Located<String>, part: &TextRange) -> ByteSpan {
    if text.span.len() != text.value.len() {
        return text.span.clone();
    }
    text.span.start + part.start..text.span.start + part.end
}

/// Converts the errors in a listing to diagnostics.
pub(crate) fn listing_diagnostics(
    text: &Located<String>,
    errors: Vec<ListingError>,
) -> Vec<Diagnostic> {
    errors.into_iter().map(|error| diagnostic(text, error)).collect()
}

fn diagnostic(text: &Located<String>, error: ListingError) -> Diagnostic {
    let ListingError { problem, span: part, related } = error;
    let hint = problem.hint().map(str::to_owned);
    let found = Diagnostic::new(problem.to_string(), span_in(text, &part), problem.expected());
    let found = found.maybe_hint(hint);
    match related {
        Some((other, label)) => found.with_secondary(span_in(text, &other), label),
        None => found,
    }
}
