//! Checks whether the replies to a query match the expected result. This code is shared by all
//! backends.

use sim_engine::admin::format;
use sim_scenario::inquiry::{ClientQuery, ReplyCheck};
use sim_scenario::suggest;
use sim_store::resp::Reply;
use sim_store::text::glob;

/// The maximum number of characters of a reply to show in a message.
const SHOWN_MAX: usize = 300;
/// The number of replies to show when a negated query fails.
const REPLIES_MAX: usize = 3;

/// The reason why a query failed.
pub(crate) enum Unmet {
    /// A reply did not match the expected value. Contains the actual reply.
    Mismatch(String),
    /// The reply or the requested INFO field is missing. This counts as a failure even if the query
    /// is negated.
    Unanswered(String),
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
        format!("{}: {}", self.node, shown(&self.text))
    }
}

/// Checks the replies to one repetition of the command, without applying the query's negation.
///
/// `Ok` means that they match. That is a failure for a negated query, so only then does it contain
/// the replies as text, for the error message.
pub(crate) fn check_replies(
    inquiry: &ClientQuery,
    replies: &[NamedReply],
    round: u64,
) -> Result<Option<String>, Unmet> {
    let mut answers = Vec::new();
    for (node, reply) in replies {
        let reply = reply.as_ref().map_err(|why| Unmet::Unanswered(format!("{node}: {why}")))?;
        let text = text_to_check(inquiry, reply, node, round)?;
        answers.push(CheckedText { node, text });
    }

    let mismatch = match &inquiry.test {
        ReplyCheck::Same => describe_difference(&answers),
        ReplyCheck::Different => describe_duplicate(&answers),
        test => answers
            .iter()
            .find(|answer| !holds(test, &answer.text, round))
            .map(CheckedText::describe),
    };
    if let Some(mismatch) = mismatch {
        return Err(Unmet::Mismatch(mismatch));
    }

    if !inquiry.negated {
        return Ok(None);
    }
    let matched: Vec<_> = answers.iter().take(REPLIES_MAX).map(CheckedText::describe).collect();
    Ok(Some(matched.join("; ")))
}

/// Converts a node's reply to the text that the query compares with its expected value.
fn text_to_check(
    inquiry: &ClientQuery,
    reply: &Reply,
    node: &str,
    round: u64,
) -> Result<String, Unmet> {
    // `Answered` accepts any reply except an error.
    if inquiry.test == ReplyCheck::Answered && reply.error().is_some() {
        return Err(Unmet::Mismatch(format!("{node}: {}", shown(&text(reply)))));
    }

    // redis-cli prints nil as an empty line to a pipe and as `(nil)` to a terminal. Accept both.
    if matches!(reply, Reply::Nil | Reply::NilArray)
        && let ReplyCheck::Equal(expected) = &inquiry.test
        && !expected.at(round).is_empty()
    {
        return Ok("(nil)".to_owned());
    }

    requested_part(inquiry, reply, node).map_err(Unmet::Unanswered)
}

/// Inverts the result if the query is negated. The error describes the actual replies.
pub(crate) fn conclude(
    inquiry: &ClientQuery,
    verdict: Result<Option<String>, Unmet>,
) -> Result<(), String> {
    match (verdict, inquiry.negated) {
        (Err(Unmet::Unanswered(why)), _) => Err(why),
        (Err(Unmet::Mismatch(found)), false) => Err(found),
        (Ok(replies), true) => Err(replies.unwrap_or_default()),
        (Ok(_), false) | (Err(Unmet::Mismatch(_)), true) => Ok(()),
    }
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

/// Returns the requested INFO field, or the whole reply if no field was requested. A missing field
/// is an error.
fn requested_part(inquiry: &ClientQuery, reply: &Reply, node: &str) -> Result<String, String> {
    let text = text(reply);
    let Some(field) = &inquiry.field else { return Ok(text) };

    let fields = text.lines().filter_map(|line| line.split_once(':'));
    if let Some((_, value)) = fields.clone().find(|(name, _)| name == field) {
        return Ok(value.to_owned());
    }

    let mut message = format!("{node}: INFO has no field `{field}`");
    if let Some(similar) = suggest::nearest(field, fields.map(|(name, _)| name)) {
        message += &format!("; did you mean `{similar}`?");
    }
    Err(message)
}

/// Formats a reply as redis-cli does when its output is a pipe.
pub(crate) fn text(reply: &Reply) -> String {
    String::from_utf8_lossy(&format::raw(reply)).trim_end().to_owned()
}

/// Shortens a reply to a single line for an error message.
fn shown(text: &str) -> String {
    let text = text.replace('\n', "\\n");
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None if text.is_empty() => "an empty reply".to_owned(),
        None => text,
    }
}

fn holds(test: &ReplyCheck, text: &str, n: u64) -> bool {
    match test {
        ReplyCheck::Equal(value) => text == value.at(n),
        ReplyCheck::Contains(part) => text.contains(&part.at(n)),
        ReplyCheck::ContainsTimes(part, comparison, number) => {
            comparison.holds(text.matches(&part.at(n)).count() as u64, *number)
        }
        ReplyCheck::Matches(pattern) => glob::matches(pattern.at(n).as_bytes(), text.as_bytes()),
        ReplyCheck::Number(comparison, number) => {
            text.parse().is_ok_and(|found: i64| comparison.holds(found, *number))
        }
        ReplyCheck::Answered | ReplyCheck::Same | ReplyCheck::Different => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
