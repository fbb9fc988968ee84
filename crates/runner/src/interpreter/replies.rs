//! Checks whether the replies to a query match the expected result. This code is shared by all
//! backends.

use sim_scenario::WarningKind;
use std::cmp::Ordering;

use memchr::memmem;

use crate::interpreter::error_match::{ErrorMatch, has_other_code, name_of_error};
use crate::interpreter::queries::QueryVerdict;
use crate::interpreter::truth::Truth;
use crate::interpreter::warnings::PendingWarning;
use sim_core::Reply;
use sim_core::text::glob;
use sim_engine::redis_cli::format;
use sim_scenario::query::{ClientQuery, ReplyCheck};
use sim_scenario::suggest;

/// The maximum number of characters of a reply to show in a message.
const REPLY_CHARS_MAX: usize = 300;
/// The number of replies to show when a negated query fails.
const REPLIES_MAX: usize = 3;
const NIL: &str = "(nil)";

/// The result of one repetition of a query, before its negation is applied.
pub(super) enum RoundResult {
    /// All replies pass the test. They are only described if the query is negated.
    Match { found: String, warning: Option<PendingWarning> },
    /// A reply fails the test. The doubt applies if the query is negated.
    Mismatch { found: String, warning: Option<PendingWarning> },
    /// A reply is missing or cannot be tested, which also fails a negated query.
    Unanswered(String),
    /// The same, because INFO lacks the field. A wait can get thousands of these, and describes one.
    MissingField { node: String, field: String, info: String },
}

impl RoundResult {
    /// Applies the query's negation.
    pub(super) fn passes(&self, query: &ClientQuery) -> bool {
        match self {
            RoundResult::Match { .. } => !query.negated,
            RoundResult::Mismatch { .. } => query.negated,
            RoundResult::Unanswered(_) | RoundResult::MissingField { .. } => false,
        }
    }

    pub(super) fn into_verdict(self, query: &ClientQuery) -> QueryVerdict {
        let passes = self.passes(query);
        match self {
            RoundResult::Match { warning, .. } | RoundResult::Mismatch { warning, .. }
                if passes =>
            {
                Ok(warning)
            }
            failure => Err(failure.into_description()),
        }
    }

    pub(super) fn into_description(self) -> String {
        match self {
            RoundResult::Match { found, .. }
            | RoundResult::Mismatch { found, .. }
            | RoundResult::Unanswered(found) => found,
            RoundResult::MissingField { node, field, info } => {
                let names = info.lines().filter_map(|line| Some(line.split_once(':')?.0));
                let mut message = format!("{node}: INFO has no field `{field}`");
                if let Some(similar) = suggest::nearest(&field, names) {
                    message += &format!("; did you mean `{similar}`?");
                }
                message
            }
        }
    }
}

fn partial_negation_warning(query: &ClientQuery, found: &str) -> PendingWarning {
    let for_every_reply = match query.check {
        ReplyCheck::Equal(_) => "`!=` without `not`",
        ReplyCheck::Contains(_) => "`contains TEXT = 0 times` without `not`",
        _ => "a step for each",
    };
    PendingWarning {
        kind: WarningKind::WeakCheck,
        message: "`not` passes as soon as one of several replies fails the test",
        label: format!("decided by {found}"),
        hint: format!("to check every reply, write {for_every_reply}"),
    }
}

/// A node's name, paired with its reply or with the reason why it did not reply.
pub(crate) type NamedReply = (String, Result<Reply, &'static str>);

/// The part of a node's reply that a query checks.
struct CheckedText<'a> {
    node: &'a str,
    text: String,
}

impl CheckedText<'_> {
    fn describe(&self) -> String {
        format!("{}: {}", self.node, abbreviate_reply(&self.text))
    }
}

/// Checks the replies to one repetition of the command.
pub(super) fn check_round(query: &ClientQuery, replies: &[NamedReply], round: u64) -> RoundResult {
    let mut answers = Vec::new();
    let mut warning = None;
    for (node, reply) in replies {
        let reply = match reply {
            Ok(reply) => reply,
            Err(reason) => return RoundResult::Unanswered(format!("{node}: {reason}")),
        };
        if let Some(error) = reply.error() {
            match expected_error_match(query, error, round) {
                ErrorMatch::Accidental if !is_about_other_error(query, error, round) => {
                    return RoundResult::Unanswered(format!(
                        "{node}: {}",
                        abbreviate_reply(&text(reply))
                    ));
                }
                ErrorMatch::Accidental | ErrorMatch::SingleWord => {
                    let better_check = format!("contains {}", name_of_error(error));
                    let mut unnamed = PendingWarning::error_reply(error, &better_check);
                    if query.negated {
                        unnamed.hint += " without `not`";
                    }
                    warning = Some(unnamed);
                }
                ErrorMatch::Explicit => {}
            }
        }
        let mut text = text_to_check(query, reply, round);
        if let Some(field) = &query.field {
            let Some(value) = info_field(&text, field) else {
                return RoundResult::MissingField {
                    node: node.clone(),
                    field: field.clone(),
                    info: text,
                };
            };
            text = value.to_owned();
        }
        answers.push(CheckedText { node, text });
    }

    match find_failure(query, &answers, round) {
        Some(RoundResult::Mismatch { found, warning: None }) => {
            return RoundResult::Mismatch { found, warning };
        }
        Some(failure) => return failure,
        None => {}
    }
    let described = answers.iter().take(if query.negated { REPLIES_MAX } else { 0 });
    let found = described.map(CheckedText::describe).collect::<Vec<_>>().join("; ");
    let warning = warning.or_else(|| weak_search_warning(query, answers.first()?, round));
    RoundResult::Match {
        found,
        warning: warning.or_else(|| fragment_warning(query, &answers, round)),
    }
}

fn fragment_warning(
    query: &ClientQuery,
    answers: &[CheckedText<'_>],
    round: u64,
) -> Option<PendingWarning> {
    let ReplyCheck::Contains(expected) = &query.check else { return None };
    let expected = expected.at(round);
    answers.iter().find_map(|answer| PendingWarning::fragment_match(&answer.text, &expected))
}

/// Returns `None` if the answers pass the query's test.
fn find_failure(
    query: &ClientQuery,
    answers: &[CheckedText<'_>],
    round: u64,
) -> Option<RoundResult> {
    let test = &query.check;
    if matches!(test, ReplyCheck::AllEqual | ReplyCheck::AllDistinct) {
        let found = match answers {
            [only] => {
                return Some(RoundResult::Unanswered(format!("only {} is running", only.node)));
            }
            _ if *test == ReplyCheck::AllEqual => describe_difference(answers)?,
            _ => describe_duplicate(answers)?,
        };
        return Some(RoundResult::Mismatch { found, warning: None });
    }

    let first_with =
        |value: Truth| answers.iter().find(|answer| evaluate(test, &answer.text, round) == value);
    if let Some(answer) = first_with(Truth::Unknown) {
        return Some(RoundResult::Unanswered(answer.describe()));
    }
    let mismatch = first_with(Truth::False)?;
    let found = mismatch.describe();

    // `not 100 times get k{n} = (nil)` reads as "no key is missing", but stops at the first key
    // that exists.
    let skips_keys =
        query.times > 1 && matches!(test, ReplyCheck::Equal(value) if value.at(round) == NIL);
    let warning = if !query.negated {
        None
    } else if skips_keys || first_with(Truth::True).is_some() {
        Some(partial_negation_warning(query, &found))
    } else {
        weak_search_warning(query, mismatch, round)
    };
    Some(RoundResult::Mismatch { found, warning })
}

fn weak_search_warning(
    query: &ClientQuery,
    answer: &CheckedText<'_>,
    round: u64,
) -> Option<PendingWarning> {
    let ReplyCheck::Contains(expected) = &query.check else { return None };
    let command: Vec<String> = query.command_at(round).collect();
    PendingWarning::weak_search(&command, &answer.text, &expected.at(round))
}

/// Returns how clearly a query asks for this error. One that tests for the absence of a text never
/// does.
fn expected_error_match(query: &ClientQuery, error: &str, round: u64) -> ErrorMatch {
    if query.negated || query.field.is_some() {
        return ErrorMatch::Accidental;
    }
    match &query.check {
        ReplyCheck::Equal(expected) if expected.at(round) == error.trim_end() => {
            ErrorMatch::Explicit
        }
        ReplyCheck::Contains(expected) | ReplyCheck::ContainsTimes(expected, ..) => {
            ErrorMatch::of(error, &expected.at(round))
        }
        ReplyCheck::Matches(pattern) => ErrorMatch::of_pattern(error, &pattern.at(round)),
        ReplyCheck::NoError
        | ReplyCheck::Equal(_)
        | ReplyCheck::NotEqual(_)
        | ReplyCheck::Number(..)
        | ReplyCheck::AllEqual
        | ReplyCheck::AllDistinct => ErrorMatch::Accidental,
    }
}

/// Returns true if a query tests for an error code, and this error has another.
fn is_about_other_error(query: &ClientQuery, error: &str, round: u64) -> bool {
    let (ReplyCheck::Equal(text)
    | ReplyCheck::NotEqual(text)
    | ReplyCheck::Contains(text)
    | ReplyCheck::ContainsTimes(text, ..)
    | ReplyCheck::Matches(text)) = &query.check
    else {
        return false;
    };

    // `contains ERR` must not pass on `IOERR`, although it is a substring.
    let text = text.at(round);
    let text = text.trim_matches('*');
    query.field.is_none() && has_other_code(error, text) && !error.contains(text)
}

/// Converts a node's reply to the text that the query compares with its expected value.
fn text_to_check(query: &ClientQuery, reply: &Reply, round: u64) -> String {
    // redis-cli prints nil as an empty line to a pipe and as `(nil)` to a terminal. Accept both.
    if matches!(reply, Reply::Nil | Reply::NilArray) {
        match &query.check {
            ReplyCheck::Equal(expected)
            | ReplyCheck::NotEqual(expected)
            | ReplyCheck::Contains(expected)
                if ["nil", NIL].contains(&expected.at(round).as_str()) =>
            {
                return expected.at(round);
            }
            ReplyCheck::Equal(expected) if !expected.at(round).is_empty() => {
                return NIL.to_owned();
            }
            _ => {}
        }
    }
    text(reply)
}

/// Describes the first two answers that differ, if any do.
fn describe_difference(answers: &[CheckedText<'_>]) -> Option<String> {
    let (first, others) = answers.split_first()?;
    let different = others.iter().find(|other| other.text != first.text)?;
    Some(format!("{}; {}", first.describe(), different.describe()))
}

/// Describes the first two answers that are equal, if any are.
fn describe_duplicate(answers: &[CheckedText<'_>]) -> Option<String> {
    for (index, answer) in answers.iter().enumerate() {
        if let Some(earlier) = answers[..index].iter().find(|other| other.text == answer.text) {
            return Some(format!("{}; {}", earlier.describe(), answer.describe()));
        }
    }
    None
}

fn info_field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    memmem::find_iter(info.as_bytes(), name).find_map(|start| {
        let (before, from_name) = info.split_at(start);
        let starts_line = before.is_empty() || before.ends_with('\n');
        let (found, value) = from_name.lines().next()?.split_once(':')?;
        (starts_line && found == name).then_some(value)
    })
}

/// Formats a reply as redis-cli does when its output is a pipe.
pub(crate) fn text(reply: &Reply) -> String {
    // The lossy conversion is several times slower, even for valid text.
    let mut text = String::from_utf8(format::raw(reply))
        .unwrap_or_else(|invalid| String::from_utf8_lossy(invalid.as_bytes()).into_owned());
    text.truncate(text.trim_end().len());
    text
}

/// Shortens a reply to a single line for an error message.
fn abbreviate_reply(text: &str) -> String {
    let text = text.replace('\n', "\\n");
    match text.char_indices().nth(REPLY_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None if text.is_empty() => "an empty reply".to_owned(),
        None => text,
    }
}

fn evaluate(test: &ReplyCheck, text: &str, n: u64) -> Truth {
    Truth::from(match test {
        ReplyCheck::Equal(value) => text == value.at(n),
        ReplyCheck::NotEqual(value) => text != value.at(n),
        ReplyCheck::Contains(part) => text.contains(&part.at(n)),
        ReplyCheck::ContainsTimes(part, comparison, number) => {
            comparison.holds(text.matches(&part.at(n)).count() as u64, *number)
        }
        ReplyCheck::Matches(pattern) => glob::matches(pattern.at(n).as_bytes(), text.as_bytes()),
        ReplyCheck::Number(comparison, number) => {
            let Some(order) = compare_number(text, *number) else { return Truth::Unknown };
            comparison.holds(order, Ordering::Equal)
        }
        ReplyCheck::NoError | ReplyCheck::AllEqual | ReplyCheck::AllDistinct => true,
    })
}

/// Returns `None` if the text is not a number.
fn compare_number(text: &str, number: i64) -> Option<Ordering> {
    match text.parse::<i64>() {
        Ok(integer) => Some(integer.cmp(&number)),
        Err(_) => text.parse::<f64>().ok()?.partial_cmp(&(number as f64)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_info_field_needs_its_whole_name() {
        let info = "hz_max:1\r\nconfigured_hz:2\r\nos:hz:3\r\nhz:4\r\nzone:";
        assert_eq!(info_field(info, "hz"), Some("4"));
        assert_eq!(info_field(info, "hz_max"), Some("1"));
        assert_eq!(info_field(info, "zone"), Some(""));
        assert_eq!(info_field(info, "max"), None);
    }

    #[test]
    fn comparisons_name_the_first_offending_pair() {
        let answers = [("7000", "a"), ("7001", "b"), ("7002", "b")]
            .map(|(node, text)| CheckedText { node, text: text.to_owned() });

        assert_eq!(describe_difference(&answers).unwrap(), "7000: a; 7001: b");
        assert_eq!(describe_difference(&answers[1..]), None);
        assert_eq!(describe_duplicate(&answers).unwrap(), "7001: b; 7002: b");
        assert_eq!(describe_duplicate(&answers[..2]), None);
    }
}
