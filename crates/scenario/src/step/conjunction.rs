//! Conditions joined by `and` or by `or`: `7003 is master and 7004 is master`.

use crate::condition::{Condition, misplaced_settles_error};
use crate::diagnostic::Diagnostic;
use crate::step::Step;
use crate::step::phrases::parse_condition;
use crate::words::{Cursor, Line, Word};

/// The maximum number of `and` and `or` split points to try. Each one costs another parse.
const CONJUNCTIONS_MAX: usize = 32;

type ParseStep = fn(&mut Cursor<'_>) -> Result<Step, Diagnostic>;

/// The word between two conditions.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Connective {
    And,
    Or,
}

impl Connective {
    fn of(word: &Word) -> Option<Connective> {
        if word.quoted {
            None
        } else if word.text.eq_ignore_ascii_case("and") {
            Some(Connective::And)
        } else if word.text.eq_ignore_ascii_case("or") {
            Some(Connective::Or)
        } else {
            None
        }
    }

    fn combine(self, conditions: Vec<Condition>) -> Condition {
        match self {
            Connective::And => Condition::All(conditions),
            Connective::Or => Condition::any_of(conditions),
        }
    }
}

/// Parses the rest of the line as a single condition. If that fails, parses it as several
/// conditions that are checked at the same instant.
pub(super) fn parse(cursor: &mut Cursor<'_>, parse: ParseStep) -> Result<Step, Diagnostic> {
    let line = cursor.rest_of_line();
    let error = match parse_condition(cursor, parse) {
        Ok(step) => return Ok(step),
        Err(error) => error,
    };

    let Some(line) = line else { return Err(error) };
    parse_several(&line, cursor, parse)?.ok_or(error)
}

/// Parses `A and B…` or `A or B…`. Returns `None` if the line cannot be split into conditions.
fn parse_several(
    line: &Line,
    cursor: &mut Cursor<'_>,
    parse: ParseStep,
) -> Result<Option<Step>, Diagnostic> {
    let words = line.words()?;
    let split_points = words.windows(2).filter(|pair| Connective::of(&pair[0]).is_some());

    let mut conditions = Vec::new();
    let mut connective = None;
    let mut part_start = 0;
    for pair in split_points.take(CONJUNCTIONS_MAX) {
        let separator = &pair[0];
        let next_word = &pair[1];
        let part = line.trimmed_part(part_start..separator.at);
        match parse_part(&part, cursor, parse) {
            Ok(Step::WaitUntil(Condition::Settled, _)) => {
                return Err(misplaced_settles_error(part.full_span()));
            }
            Ok(Step::Expect(condition) | Step::WaitUntil(condition, None)) => {
                conditions.push(condition)
            }
            Ok(_) => return Err(cannot_combine(&part)),
            // `and` also occurs in node lists, so only split after a complete condition.
            Err(_) => continue,
        }

        if connective.is_some() && connective != Connective::of(separator) {
            return Err(mixed_connectives(separator));
        }
        connective = Connective::of(separator);
        part_start = next_word.at;
    }
    let Some(connective) = connective else { return Ok(None) };

    // The last part provides the step, so that its timeout applies to all conditions.
    let last_part = line.part(part_start..line.text.len());
    let mut step = parse_part(&last_part, cursor, parse)?;
    let (Step::Expect(condition) | Step::WaitUntil(condition, _)) = &mut step else {
        return Err(cannot_combine(&last_part));
    };
    if *condition == Condition::Settled {
        return Err(misplaced_settles_error(last_part.full_span()));
    }
    conditions.push(condition.clone());
    *condition = connective.combine(conditions);
    Ok(Some(step))
}

fn parse_part(part: &Line, cursor: &mut Cursor<'_>, parse: ParseStep) -> Result<Step, Diagnostic> {
    let words = part.words()?;
    let mut part_cursor = Cursor::new(part, &words, cursor.roster());
    let step = parse_condition(&mut part_cursor, parse)?;
    cursor.merge_remarks(part_cursor);
    Ok(step)
}

fn mixed_connectives(word: &Word) -> Diagnostic {
    Diagnostic::new("`and` and `or` cannot be mixed", word.span.clone(), "ambiguous precedence")
        .hint("split the condition into separate steps")
}

fn cannot_combine(part: &Line) -> Diagnostic {
    let label = "sends a command or has its own timeout";
    Diagnostic::new("this condition cannot be combined with another", part.full_span(), label)
        .hint("write a step for each condition")
}
