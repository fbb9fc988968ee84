//! Conditions joined by `and` or by `or`: `7003 is master and 7004 is master`.

use crate::condition::Condition;
use crate::diagnostic::Diagnostic;
use crate::phrases::parse_condition;
use crate::step::Step;
use crate::words::{Cursor, Line, Word};

/// The maximum number of `and` and `or` split points to try. Each one costs another parse.
const CONJUNCTIONS_MAX: usize = 32;

type ParseStep = fn(&mut Cursor<'_>) -> Result<Step, Diagnostic>;

/// Parses the rest of the line as a single condition. If that fails, parses it as several
/// conditions that are checked at the same instant.
///
/// `and` is also used in node lists, so split the line at an `and` only if the text before it is a
/// complete condition.
pub(super) fn parse(cursor: &mut Cursor<'_>, parse: ParseStep) -> Result<Step, Diagnostic> {
    let (line, roster) = (cursor.rest_of_line(), cursor.roster());
    let error = match parse_condition(cursor, parse) {
        Ok(step) => return Ok(step),
        Err(error) => error,
    };
    let Some(line) = line else { return Err(error) };
    let parse_part =
        |part: &Line| parse_condition(&mut Cursor::new(part, &part.words()?, roster), parse);
    let words = line.words()?;
    let is = |word: &Word, text: &str| !word.quoted && word.text.eq_ignore_ascii_case(text);
    let joints = words.windows(2).filter(|pair| is(&pair[0], "and") || is(&pair[0], "or"));
    let (mut start, mut parts, mut is_or) = (0, Vec::new(), None);
    for pair in joints.take(CONJUNCTIONS_MAX) {
        let part = line.part(start..start + line.text[start..pair[0].at].trim_end().len());
        match parse_part(&part) {
            Ok(Step::Expect(condition) | Step::WaitUntil(condition, None)) => parts.push(condition),
            Ok(_) => return Err(cannot_combine(&part)),
            Err(_) => continue,
        }
        if *is_or.get_or_insert(is(&pair[0], "or")) != is(&pair[0], "or") {
            let error = Diagnostic::new(
                "`and` and `or` cannot be mixed",
                pair[0].span.clone(),
                "ambiguous precedence",
            );
            return Err(error.hint("split the condition into separate steps"));
        }
        start = pair[1].at;
    }
    if parts.is_empty() {
        return Err(error);
    }
    let last = line.part(start..line.text.len());
    let combined = |last| {
        let (parts, not) = (parts.into_iter().chain([last]), |it| Condition::Not(Box::new(it)));
        match is_or {
            Some(true) => not(Condition::All(parts.map(not).collect())),
            _ => Condition::All(parts.collect()),
        }
    };
    match parse_part(&last)? {
        Step::Expect(condition) => Ok(Step::Expect(combined(condition))),
        Step::WaitUntil(condition, limit) => Ok(Step::WaitUntil(combined(condition), limit)),
        _ => Err(cannot_combine(&last)),
    }
}

fn cannot_combine(part: &Line) -> Diagnostic {
    let label = "sends a command or has its own timeout";
    Diagnostic::new("this condition cannot be combined with another", part.whole(), label)
        .hint("write a step for each condition")
}
