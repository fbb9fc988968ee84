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

/// Checks the replies to the `n`th repetition of the command. If a negated query matches, returns
/// the replies as text for the failure message.
pub(crate) fn check_replies(
    inquiry: &ClientQuery,
    replies: &[NamedReply],
    n: u64,
) -> Result<Option<String>, Unmet> {
    let mut texts: Vec<(&str, String)> = Vec::new();
    for (name, reply) in replies {
        let unanswered = |why: &&str| Unmet::Unanswered(format!("{name}: {why}"));
        let reply = reply.as_ref().map_err(unanswered)?;
        if inquiry.test == ReplyCheck::Answered && reply.error().is_some() {
            return Err(Unmet::Mismatch(format!("{name}: {}", shown(&text(reply)))));
        }
        let text = match (reply, &inquiry.test) {
            // redis-cli prints nil as an empty line to a pipe and as `(nil)` to a terminal. Accept
            // both forms.
            (Reply::Nil | Reply::NilArray, ReplyCheck::Equal(value)) if !value.at(n).is_empty() => {
                "(nil)".to_owned()
            }
            _ => part(inquiry, reply, name).map_err(Unmet::Unanswered)?,
        };
        texts.push((name, text));
    }
    let verdict = match &inquiry.test {
        ReplyCheck::Same | ReplyCheck::Different => compare(&inquiry.test, &texts),
        test => match texts.iter().find(|(_, text)| !holds(test, text, n)) {
            None => Ok(()),
            Some((name, text)) => Err(format!("{name}: {}", shown(text))),
        },
    };
    verdict.map_err(Unmet::Mismatch)?;
    let replies = texts.iter().map(|(name, text)| format!("{name}: {}", shown(text)));
    Ok(inquiry.negated.then(|| replies.take(REPLIES_MAX).collect::<Vec<_>>().join("; ")))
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

fn compare(test: &ReplyCheck, texts: &[(&str, String)]) -> Result<(), String> {
    let describe = |at: usize| {
        let (name, text) = &texts[at];
        format!("{name}: {}", shown(text))
    };
    for (at, (_, text)) in texts.iter().enumerate() {
        let equal = texts[..at].iter().position(|(_, other)| other == text);
        match (test, equal) {
            (ReplyCheck::Same, None) if at > 0 => {
                return Err(format!("{}; {}", describe(0), describe(at)));
            }
            (ReplyCheck::Different, Some(first)) => {
                return Err(format!("{}; {}", describe(first), describe(at)));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Returns the requested INFO field, or the whole reply if no field was requested. A missing field
/// is an error.
fn part(inquiry: &ClientQuery, reply: &Reply, name: &str) -> Result<String, String> {
    let text = text(reply);
    let Some(field) = &inquiry.field else { return Ok(text) };
    let lines = || text.lines().filter_map(|line| line.split_once(':'));
    match lines().find(|(name, _)| name == field) {
        Some((_, value)) => Ok(value.to_owned()),
        None => {
            let near = suggest::nearest(field, lines().map(|(name, _)| name));
            let near = near.map_or(String::new(), |near| format!("; did you mean `{near}`?"));
            Err(format!("{name}: INFO has no field `{field}`{near}"))
        }
    }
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
