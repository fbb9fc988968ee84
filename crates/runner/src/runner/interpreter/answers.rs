//! Whether replies are as an inquiry wants them. It does not matter which servers have given them.

use sim_engine::admin::format;
use sim_scenario::inquiry::{Inquiry, Test};
use sim_scenario::suggest;
use sim_store::resp::Reply;
use sim_store::text::glob;

/// More of a reply than this is not shown.
const SHOWN_MAX: usize = 300;
/// The number of replies that are shown if none of them stands out.
const REPLIES_MAX: usize = 3;

/// Why an inquiry is not met.
pub(crate) enum Unmet {
    /// The reply is another one: what it is.
    Otherwise(String),
    /// There is no reply, or not the line that is meant, which says nothing about what it would be.
    Unanswered(String),
}

/// What a node is called, and its reply, or why there is none.
pub(crate) type NamedReply = (String, Result<Reply, &'static str>);

/// Whether the replies to the command that was sent `n` times before are as they have to be. A negated inquiry
/// fails if they are, so for such an inquiry the replies are returned as text.
pub(crate) fn judge(
    inquiry: &Inquiry,
    replies: &[NamedReply],
    n: u64,
) -> Result<Option<String>, Unmet> {
    let mut texts: Vec<(&str, String)> = Vec::new();
    for (name, reply) in replies {
        let unanswered = |why: &&str| Unmet::Unanswered(format!("{name}: {why}"));
        let reply = reply.as_ref().map_err(unanswered)?;
        if inquiry.test == Test::Answered && reply.error().is_some() {
            return Err(Unmet::Otherwise(format!("{name}: {}", shown(&text(reply)))));
        }
        let text = match (reply, &inquiry.test) {
            // A pipe shows nil as an empty line, and a terminal as `(nil)`. Both spellings match.
            (Reply::Nil | Reply::NilArray, Test::Equal(value)) if !value.at(n).is_empty() => {
                "(nil)".to_owned()
            }
            _ => part(inquiry, reply, name).map_err(Unmet::Unanswered)?,
        };
        texts.push((name, text));
    }
    let verdict = match &inquiry.test {
        Test::Same | Test::Different => compare(&inquiry.test, &texts),
        test => match texts.iter().find(|(_, text)| !holds(test, text, n)) {
            None => Ok(()),
            Some((name, text)) => Err(format!("{name}: {}", shown(text))),
        },
    };
    verdict.map_err(Unmet::Otherwise)?;
    let replies = texts.iter().map(|(name, text)| format!("{name}: {}", shown(text)));
    Ok(inquiry.negated.then(|| replies.take(REPLIES_MAX).collect::<Vec<_>>().join("; ")))
}

/// What a verdict means for an inquiry that may ask for the opposite. If that is not met: what was said instead.
pub(crate) fn conclude(
    inquiry: &Inquiry,
    verdict: Result<Option<String>, Unmet>,
) -> Result<(), String> {
    match (verdict, inquiry.negated) {
        (Err(Unmet::Unanswered(why)), _) => Err(why),
        (Err(Unmet::Otherwise(found)), false) => Err(found),
        (Ok(replies), true) => Err(replies.unwrap_or_default()),
        (Ok(_), false) | (Err(Unmet::Otherwise(_)), true) => Ok(()),
    }
}

fn compare(test: &Test, texts: &[(&str, String)]) -> Result<(), String> {
    let said = |at: usize| {
        let (name, text) = &texts[at];
        format!("{name}: {}", shown(text))
    };
    for (at, (_, text)) in texts.iter().enumerate() {
        let equal = texts[..at].iter().position(|(_, other)| other == text);
        match (test, equal) {
            (Test::Same, None) if at > 0 => return Err(format!("{}; {}", said(0), said(at))),
            (Test::Different, Some(first)) => {
                return Err(format!("{}; {}", said(first), said(at)));
            }
            _ => {}
        }
    }
    Ok(())
}

/// The part of a reply that is meant. A line that INFO does not have is neither so nor otherwise.
fn part(inquiry: &Inquiry, reply: &Reply, name: &str) -> Result<String, String> {
    let text = text(reply);
    let Some(field) = &inquiry.field else { return Ok(text) };
    let lines = || text.lines().filter_map(|line| line.split_once(':'));
    match lines().find(|(name, _)| name == field) {
        Some((_, value)) => Ok(value.to_owned()),
        None => {
            let near = suggest::nearest(field, lines().map(|(name, _)| name));
            let near = near.map_or(String::new(), |near| format!("; did you mean `{near}`?"));
            Err(format!("{name}: INFO has no line `{field}`{near}"))
        }
    }
}

/// A reply as redis-cli prints it into a pipe.
pub(crate) fn text(reply: &Reply) -> String {
    String::from_utf8_lossy(&format::raw(reply)).trim_end().to_owned()
}

/// A reply in one line.
fn shown(text: &str) -> String {
    let text = text.replace('\n', "\\n");
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None if text.is_empty() => "an empty reply".to_owned(),
        None => text,
    }
}

fn holds(test: &Test, text: &str, n: u64) -> bool {
    match test {
        Test::Equal(value) => text == value.at(n),
        Test::Contains(part) => text.contains(&part.at(n)),
        Test::ContainsTimes(part, comparison, number) => {
            comparison.holds(text.matches(&part.at(n)).count() as u64, *number)
        }
        Test::Matches(pattern) => glob::matches(pattern.at(n).as_bytes(), text.as_bytes()),
        Test::Number(comparison, number) => {
            text.parse().is_ok_and(|found: i64| comparison.holds(found, *number))
        }
        Test::Answered | Test::Same | Test::Different => true,
    }
}
