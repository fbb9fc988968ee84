//! The prefixes that change how redis-cli runs: `abort after 12:`, `in background:`,
//! `beside 7000:` and `interactive:`.

use std::num::NonZeroU32;

use crate::diagnostic::Diagnostic;
use crate::step::{CliRunMode, Step};
use crate::units;
use crate::words::{Cursor, Word, bad_value, node};

/// Returns the number of words in the prefix that starts with `verb`, or 0 for any other verb.
pub(super) fn prefix_length(verb: &str) -> usize {
    match verb {
        "abort" => 3,
        "in" | "beside" => 2,
        "interactive:" => 1,
        _ => 0,
    }
}

/// Consumes a prefix.
pub(super) fn mode(cursor: &mut Cursor<'_>) -> Result<CliRunMode, Diagnostic> {
    let verb = cursor.take("a step")?;
    mode_after(cursor, verb)
}

/// Reports the mistake in a line that starts like a redis-cli step, but has no valid command.
pub(super) fn reject(cursor: &mut Cursor<'_>, verb: &Word) -> Result<Step, Diagnostic> {
    let mut program = verb;
    if prefix_length(&verb.text) > 0 {
        mode_after(cursor, verb)?;
        program = cursor.keyword("redis-cli")?;
    }
    Err(Diagnostic::new("unexpected quotes", program.span.clone(), "expected a plain `redis-cli`"))
}

fn mode_after(cursor: &mut Cursor<'_>, verb: &Word) -> Result<CliRunMode, Diagnostic> {
    match verb.text.as_str() {
        "abort" => parse_abort(cursor),
        "in" => parse_background(cursor),
        "interactive:" => Ok(CliRunMode::Interactive),
        _ => parse_beside(cursor),
    }
}

fn parse_abort(cursor: &mut Cursor<'_>) -> Result<CliRunMode, Diagnostic> {
    const EXAMPLE: &str =
        "the step looks like `abort after 12: redis-cli --cluster fix 127.0.0.1:7000`";
    const REQUESTS: &str = "a number of requests, followed by `:`";
    cursor.keyword("after")?;

    let word = cursor.take(REQUESTS).map_err(|diagnostic| diagnostic.hint(EXAMPLE))?;
    let number = word.text.strip_suffix(':').unwrap_or(&word.text);
    let number_span = word.span.start..word.span.start + number.len();
    let count = units::count(number, 1, u64::from(u32::MAX))
        .map_err(|error| bad_value("a number of requests", number, number_span, error))?;
    let Some(count) = u32::try_from(count).ok().and_then(NonZeroU32::new) else {
        return Err(cursor.missing_word_error(REQUESTS));
    };

    if !word.text.ends_with(':') {
        return Err(missing_colon(word).hint(EXAMPLE));
    }
    Ok(CliRunMode::Aborted(count))
}

fn parse_background(cursor: &mut Cursor<'_>) -> Result<CliRunMode, Diagnostic> {
    const EXAMPLE: &str = "the step looks like `in background: redis-cli --cluster fix 127.0.0.1:7000` or `in \
        background: redis-cli -p 7000 blpop queue 0`";
    cursor.keyword("background:").map_err(|error| error.hint(EXAMPLE))?;
    Ok(CliRunMode::Background)
}

fn parse_beside(cursor: &mut Cursor<'_>) -> Result<CliRunMode, Diagnostic> {
    const EXAMPLE: &str = "the step looks like `beside 7000: redis-cli -p 7003 get key`";
    let word = cursor.take("a node, followed by `:`").map_err(|error| error.hint(EXAMPLE))?;
    let Some(name) = word.text.strip_suffix(':') else {
        return Err(missing_colon(word).hint(EXAMPLE));
    };
    let span = word.span.start..word.span.end - 1;
    node(&Word { text: name.to_owned(), span, ..word.clone() }, cursor.roster())
        .map(CliRunMode::SameSideAsNode)
}

fn missing_colon(word: &Word) -> Diagnostic {
    let end = word.span.end;
    Diagnostic::new("missing colon", end..end, "expected `:`")
}
