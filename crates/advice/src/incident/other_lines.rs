//! Classifies the lines of a log file that are not in a server's format.

use crate::incident::catalogue::{self, LogTopic, MessageClass};

#[derive(Debug, PartialEq, Eq)]
pub(super) enum OtherLine<'t> {
    Blank,
    /// An ellipsis that marks omitted lines.
    Gap,
    /// A command or heading before a log, with the name of the log that follows, if it has one.
    Heading(Option<&'t str>),
    /// A comment, or a command that prints no log.
    Comment,
    Routine,
    Known(&'static LogTopic),
    Unknown,
}

/// Classifies a line that is not in a server's log format, such as a pasted command or a heading.
pub(super) fn classify(line: &str) -> OtherLine<'_> {
    let text = line.trim();

    // `head` and `tail` print this before each file.
    if let Some(title) = text.strip_prefix("==> ").and_then(|rest| rest.strip_suffix(" <==")) {
        return OtherLine::Heading(Some(title));
    }
    if is_gap(text) {
        return OtherLine::Gap;
    }
    let is_horizontal_rule = text.len() > 2 && text.chars().all(|c| matches!(c, '-' | '='));
    if is_horizontal_rule || text.starts_with("```") {
        return OtherLine::Heading(None);
    }
    if !text.contains(char::is_alphanumeric) && !text.contains(['_', '#', '^']) {
        return OtherLine::Blank;
    }

    if is_command(text) {
        let prints_log = text.contains("log");
        return if prints_log {
            OtherLine::Heading(logged_container(text))
        } else {
            OtherLine::Comment
        };
    }

    match catalogue::classify_text(text) {
        MessageClass::Known(topic) => OtherLine::Known(topic),
        MessageClass::Routine => OtherLine::Routine,
        _ if catalogue::is_decoration(text) || is_bare_prefix(text) => OtherLine::Routine,
        _ if is_comment(text) => OtherLine::Comment,
        _ if is_heading(text) => OtherLine::Heading(None),
        MessageClass::Unknown => OtherLine::Unknown,
    }
}

fn is_gap(text: &str) -> bool {
    let inner = text.trim_matches(['[', ']', '(', ')', '<', '>', ' ']);
    let is_dots = !inner.is_empty() && inner.chars().all(|c| ". …".contains(c));
    // `grep` separates its matches with two hyphens.
    is_dots || matches!(inner, "snip" | "--")
}

fn is_command(text: &str) -> bool {
    let first = text.split(' ').next().unwrap_or_default();
    matches!(first, "$" | "kubectl")
        || (first.contains('@') && first.ends_with(['$', '#']))
        || (first.contains('@') && (text.contains("]# ") || text.contains("]$ ")))
}

/// Returns the pod or container in a `kubectl logs` or `docker logs` command.
fn logged_container(command: &str) -> Option<&str> {
    let mut words = command.split_once(" logs ")?.1.split_whitespace();
    loop {
        match words.next()? {
            "-f" | "-p" | "-t" | "--follow" | "--previous" | "--timestamps" | "--prefix" => {}
            option if option.contains('=') => {}
            // Any other option takes a value.
            option if option.starts_with('-') => _ = words.next(),
            name => return name.starts_with(char::is_alphanumeric).then_some(name),
        }
    }
}

/// Tells a comment from a warning that has lost its prefix, which also starts with `#`.
fn is_comment(text: &str) -> bool {
    let Some(comment) = text.strip_prefix('#') else { return false };
    let label = comment.split_whitespace().next().filter(|word| word.contains(':'));
    !catalogue::has_error_word(&label.unwrap_or(comment).to_lowercase())
}

fn is_heading(text: &str) -> bool {
    text.ends_with(':')
        && text.split(' ').count() <= 4
        && !catalogue::has_error_word(&text.to_lowercase())
}

/// Returns true for an empty line behind the prefix of a collector or of Bitnami's scripts.
fn is_bare_prefix(text: &str) -> bool {
    let message = match text.split_once('|') {
        Some((service, message)) if !service.trim().contains(' ') => message,
        _ => text,
    };
    message.split_whitespace().all(is_prefix_word)
}

fn is_prefix_word(word: &str) -> bool {
    let is_time =
        word.contains(':') && word.chars().all(|c| c.is_ascii_digit() || "-+:.TZ".contains(c));
    is_time
        || word.starts_with("[pod/")
        || matches!(word, "stdout" | "stderr" | "F" | "redis-cluster" | "valkey-cluster")
}
