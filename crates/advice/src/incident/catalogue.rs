//! Looks up log messages in `messages.toml`. A message that is not there is never routine, unless
//! it is a module's notice, or is below the default log level and has no word for an error.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

use sim_core::SharedSort;
use sim_runner::log_line::LogLevel;

/// Patterns are indexed by this many leading bytes.
const KEY_BYTES: usize = 3;
/// The number of words that may precede a message in a line of unknown format.
const PREFIX_WORDS: usize = 16;
const ERROR_WORDS: &str = "error fail fatal panic unable cannot can't couldn't denied refused corrupt \
                      invalid abort kill crash exception timed warn";

/// A group of messages with a common meaning.
#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LogTopic {
    pub(crate) name: String,
    pub(crate) meaning: String,
    #[serde(default)]
    pub(crate) weight: LogSeverity,
    /// The event that shows that the problem is over.
    pub(crate) ends_with: Option<TopicEndCondition>,
    /// Advice that only applies if the logs do not show that event.
    pub(crate) if_ongoing: Option<String>,
    #[serde(default)]
    patterns: Vec<String>,
    pub(super) subject: Option<TopicSubject>,
}

/// An explanation for a variant of a message, such as one error code.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TopicDetail {
    topics: Vec<String>,
    /// Patterns that may match anywhere in a line.
    when: Vec<String>,
    text: String,
}

/// The node that a message is about. Only an incident of that node covers the message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum TopicSubject {
    Writer,
    NamedNode,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum LogSeverity {
    /// A problem after which the server may exit without logging a shutdown.
    Fatal,
    #[default]
    Problem,
    /// A usual step of an incident. It is only listed if it occurs outside of one.
    Failover,
    /// No obstacle to an all-clear.
    #[serde(rename = "remark")]
    Info,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum TopicEndCondition {
    Sync,
    StateOk,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MessageClass {
    Routine,
    Known(&'static LogTopic),
    Unknown,
}

#[derive(Deserialize)]
struct MessageCatalogue {
    routine: Vec<String>,
    topic: Vec<LogTopic>,
    detail: Vec<TopicDetail>,
}

static CATALOGUE: LazyLock<MessageCatalogue> = LazyLock::new(|| {
    toml::from_str(include_str!("messages.toml")).expect("a test parses the embedded catalogue")
});

type PatternIndex = BTreeMap<&'static [u8], Vec<(&'static str, MessageClass)>>;

static INDEX: LazyLock<PatternIndex> = LazyLock::new(|| {
    let mut patterns = Vec::new();
    for pattern in &CATALOGUE.routine {
        patterns.push((pattern.as_str(), MessageClass::Routine));
    }
    for topic in topics() {
        for pattern in &topic.patterns {
            patterns.push((pattern.as_str(), MessageClass::Known(topic)));
        }
    }
    // The longest matching pattern wins.
    patterns.shared_sort_by_key(|(pattern, _)| Reverse(pattern.len()));

    let mut index = PatternIndex::new();
    for (pattern, class) in patterns {
        index.entry(&pattern.as_bytes()[..KEY_BYTES]).or_default().push((pattern, class));
    }
    index
});

/// Returns all topics, with likely causes before their symptoms.
pub(super) fn topics() -> &'static [LogTopic] {
    &CATALOGUE.topic
}

pub(super) fn topic(name: &str) -> &'static LogTopic {
    topics().iter().find(|topic| topic.name == name).expect("callers pass names from the catalogue")
}

/// Returns the details of a topic that apply to any of its `lines`.
pub(super) fn details<'t>(
    topic: &LogTopic,
    lines: impl Iterator<Item = &'t str>,
) -> Vec<&'static str> {
    let lines: Vec<String> = lines.map(canonical).collect();
    CATALOGUE
        .detail
        .iter()
        .filter(|detail| detail.topics.contains(&topic.name))
        .filter(|detail| detail.when.iter().any(|pattern| occurs_in(&lines, pattern)))
        .map(|detail| detail.text.as_str())
        .collect()
}

fn occurs_in(lines: &[String], pattern: &str) -> bool {
    let unanchored = format!("*{pattern}");
    lines.iter().any(|line| is_match(&unanchored, line))
}

/// Classifies the message of a server's log record.
pub(super) fn classify(message: &str, level: LogLevel) -> MessageClass {
    if matches!(level, LogLevel::Notice | LogLevel::Verbose) && is_from_module(message) {
        return MessageClass::Routine;
    }

    let text = canonical(message);
    let threads = ["replica bio thread: ", "<dual channel> ", "dual channel replication: "];
    let text = threads.iter().find_map(|thread| text.strip_prefix(thread)).unwrap_or(&text);
    if let Some(class) = look_up(text) {
        return class;
    }
    if is_assertion(text) {
        return MessageClass::Known(topic("crash"));
    }

    if is_decoration(text) || (level == LogLevel::Verbose && !has_error_word(text)) {
        return MessageClass::Routine;
    }
    MessageClass::Unknown
}

/// Recognises the `<name>` that the server puts before each message of a module.
fn is_from_module(message: &str) -> bool {
    let first = message.split_whitespace().next().unwrap_or_default();
    first.starts_with('<') && first.ends_with('>')
}

/// Classifies a line of unknown format, in which a known message may follow any prefix.
pub(super) fn classify_text(line: &str) -> MessageClass {
    let text = canonical(line);
    if is_assertion(&text) {
        return MessageClass::Known(topic("crash"));
    }

    // Drop one word of the prefix at a time, until the rest is a known message.
    let mut rest = text.as_str();
    let mut may_start_message = true;
    for _ in 0..PREFIX_WORDS {
        if may_start_message && let Some(class) = look_up(rest) {
            // A wrapper's error can quote a routine message. Bitnami marks its notices as WARN.
            let is_quoted_in_error =
                class == MessageClass::Routine && has_error_word(&text.replace("warn ==>", ""));
            if !is_quoted_in_error {
                return class;
            }
        }

        let Some((word, after)) = rest.split_once(' ') else { break };
        // After a plain word, the message would be part of a sentence.
        may_start_message = !word.chars().all(char::is_alphabetic);
        rest = after;
    }
    MessageClass::Unknown
}

/// Recognises `==> file.c:12 'condition' is not true`.
fn is_assertion(text: &str) -> bool {
    text.contains("==> ") && text.contains("' is not true")
}

/// Returns true for a rule, or for a line of the logo that a server prints at startup.
pub(super) fn is_decoration(text: &str) -> bool {
    const LOGOS: [&str; 9] =
        ["_.-", "-._", "_._", ".-`", "(    '", "|###", "+###", "###+", ".+^+."];
    !text.contains(char::is_alphanumeric)
        || (LOGOS.iter().any(|logo| text.contains(logo)) && !has_error_word(&text.to_lowercase()))
}

pub(super) fn has_error_word(lowercase: &str) -> bool {
    lowercase.contains("could not") || ERROR_WORDS.split(' ').any(|word| lowercase.contains(word))
}

fn canonical(message: &str) -> String {
    let mut text = message.trim().to_ascii_lowercase();
    if text.contains("  ") || text.contains('\t') {
        text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    }
    for (synonym, word) in [("primary", "master"), ("slave", "replica"), ("valkey", "redis")] {
        if text.contains(synonym) {
            text = text.replace(synonym, word);
        }
    }
    text
}

fn look_up(text: &str) -> Option<MessageClass> {
    let text = text.trim_start_matches(|c: char| !c.is_alphanumeric());

    // In a pattern, a leading `0` stands for any number.
    let after_number = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let numbered = (after_number.len() < text.len()).then(|| format!("0{after_number}"));
    let text = numbered.as_deref().unwrap_or(text);

    let candidates = INDEX.get(text.as_bytes().get(..KEY_BYTES)?)?;
    candidates.iter().find(|(pattern, _)| is_match(pattern, text)).map(|(_, class)| *class)
}

/// Matches the start of `text`. In `pattern`, `*` stands for any text and a final `$` for the end.
fn is_match(pattern: &str, text: &str) -> bool {
    let mut parts = pattern.trim_end_matches('$').split('*');
    let after_start = parts.next().and_then(|start| text.strip_prefix(start));
    let Some(mut rest) = after_start else { return false };
    for part in parts {
        let Some((_, after)) = rest.split_once(part) else { return false };
        rest = after;
    }
    rest.is_empty() || !pattern.ends_with('$')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_detail_can_apply() {
        for detail in &CATALOGUE.detail {
            for name in &detail.topics {
                for pattern in &detail.when {
                    let line = format!("x {}", pattern.replace('$', ""));
                    let found = details(topic(name), [line.as_str()].into_iter());
                    assert!(found.contains(&detail.text.as_str()), "{pattern}");
                }
            }
        }
    }

    #[test]
    fn every_pattern_can_match() {
        for (pattern, class) in INDEX.values().flatten() {
            let message = pattern.replace('*', "x").replace('$', "");
            let message = if message.ends_with(' ') { message + "x" } else { message };
            assert_eq!(classify(&message, LogLevel::Warning), *class, "{pattern}");
        }
    }
}
