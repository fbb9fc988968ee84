//! Shell syntax in steps. Pipes to programs such as `grep` are simulated, and all other shell
//! features are rejected with a hint.
//!
//! Keys often contain characters such as `|` and `;`, so these are literal inside a word. They only
//! act as operators at the start or end of a word, or before a program name. An unquoted `$NAME` is
//! always a variable.

use std::str::CharIndices;

use crate::diagnostic::Diagnostic;
use crate::filters::{FILE_OPERAND, Filter, FilterParseError, PROGRAMS};
use crate::pasted::programs::{is_container_tool, is_redis_cli, is_redis_command};
use crate::source::ByteSpan;
use crate::suggest;
use crate::words::{Line, Word, offset_in};

/// The words that start a comment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CommentSyntax {
    /// Only a lone `#`, so that `#fff` is an argument.
    LoneHash,
    /// Any word that starts with `#`, as in a shell.
    AnyHashPrefix,
}

/// A command line that has been split at its pipes.
#[derive(Debug)]
pub(crate) struct Pipeline {
    pub(crate) command: Line,
    pub(crate) pipes: Pipes,
}

/// The part of a line after its command.
#[derive(Debug, Clone, Default)]
pub(crate) struct Pipes {
    pub(crate) filters: Vec<Filter>,
    /// The location of the first pipe.
    pub(crate) span: ByteSpan,
    /// The pipes and the comment, with the space before them.
    pub(super) raw_text: String,
    /// The length of `written` without the comment.
    length: usize,
}

/// Other programs that commonly follow a shell operator. They are recognised but not simulated as
/// filters.
const OTHER_PROGRAMS: [&str; 18] = [
    "redis-cli",
    "redis-server",
    "sed",
    "xargs",
    "tee",
    "less",
    "more",
    "jq",
    "perl",
    "python",
    "python3",
    "while",
    "read",
    "echo",
    "sleep",
    "column",
    "nl",
    "rev",
];

/// Unsupported shell operators, as `(operator, error label, hint)`.
const UNSUPPORTED_OPERATORS: [(&str, &str, &str); 10] = [
    ("&&", "command lists are not supported", SEPARATE_STEPS_HINT),
    ("||", "command lists are not supported", SEPARATE_STEPS_HINT),
    (";", "command lists are not supported", SEPARATE_STEPS_HINT),
    ("&", "background jobs are not supported", "write `in background: redis-cli …`"),
    (">", "output redirection is not supported", REDIRECTION_HINT),
    (
        "<",
        "input redirection is not supported",
        "provide the input in separate steps that start with `> `",
    ),
    ("$(", "command substitution is not supported", VALUES),
    ("`", "command substitution is not supported", VALUES),
    ("$", "variables are not supported", NAMES),
    ("|", "expected a program after `|`", "add a program, as in `| grep master`"),
];
const SEPARATE_STEPS_HINT: &str = "write each command as a separate step";
const REDIRECTION_HINT: &str =
    "remove the redirection; output is printed, and `expect output contains …` can check it";
const UNKNOWN_PROMPT_HINT: &str = "if this `>` ends a prompt, remove the prompt, or write it as `127.0.0.1:7000>` for redis-cli; otherwise remove the redirection";
const ADDRESSES: &str = "list the nodes by address or by name instead, as in `10.0.0.1:6379` or `redis-0:6379`; `{redis-0.id}` is the ID of a node";
const VALUES: &str = "write the value, or `{7005.id}` for the ID of a node such as 7005; for literal text, use single quotes";
const NAMES: &str = "write the value, or use a `let` name such as `{victim.port}`; for literal text, use single quotes";

impl Pipeline {
    /// Splits a command line into the command and the programs that it is piped to.
    ///
    /// # Errors
    /// Fails if the line uses an unsupported shell feature.
    pub(crate) fn split(line: &Line, comments: CommentSyntax) -> Result<Pipeline, Diagnostic> {
        let mut bars = Vec::new();
        let mut line_end = line.text.len();
        let rules_start = acl_rules_start(&line.text);
        for (offset, operator) in Operators::of(&line.text, comments) {
            match operator {
                _ if rules_start.is_some_and(|start| start < offset)
                    && !stands_alone(&line.text, offset) => {}
                "|" if !line.text[offset + 1..].trim().is_empty() => bars.push(offset),
                // The rest of the line is a comment.
                "#" => {
                    line_end = offset;
                    break;
                }
                _ => return Err(unsupported_operator_error(line, offset, operator)),
            }
        }

        let mut filters = Vec::new();
        for (index, &bar) in bars.iter().enumerate() {
            let filter_end = bars.get(index + 1).copied().unwrap_or(line_end);
            filters.push(filter(&line.part(bar + 1..filter_end))?);
        }

        let command = line.part(0..bars.first().copied().unwrap_or(line_end));
        let command_end = command.text.trim_end().len();
        let pipes = Pipes {
            filters,
            span: bars.first().map_or(0..0, |&bar| line.source_span(bar..bar + 1)),
            raw_text: line.text[command_end..].trim_end().to_owned(),
            length: line.text[command_end..line_end].trim_end().len(),
        };
        Ok(Pipeline { command, pipes })
    }
}

impl Pipes {
    /// Returns the text that a transcript shows after redis-cli's arguments. It leaves out an ordinary
    /// comment that directly follows them.
    pub(crate) fn display_text(&self) -> &str {
        let is_plain_comment = self.raw_text.split_whitespace().next() == Some("#");
        if is_plain_comment { "" } else { &self.raw_text }
    }

    /// Appends the pipes of the command that encloses this one.
    pub(super) fn followed_by(mut self, outer: Pipes) -> Pipes {
        if outer.raw_text.is_empty() {
            return self;
        }
        self.raw_text.truncate(self.length);
        self.raw_text.push_str(&outer.raw_text);
        self.length += outer.length;
        self.filters.extend(outer.filters);
        self
    }

    /// Puts `tail -n COUNT` before the other filters.
    pub(super) fn prepend_tail(self, count: u32) -> Pipes {
        let words = ["tail", "-n", &count.to_string()].map(str::to_owned);
        let mut raw_text = format!(" | {}", words.join(" "));
        let mut filters = vec![Filter::parse(words.into()).expect("`tail -n` takes any count")];
        if !self.filters.is_empty() {
            raw_text = format!("{raw_text} {}", self.raw_text.trim_start());
            filters.extend(self.filters);
        }
        Pipes { filters, length: raw_text.len(), raw_text, ..self }
    }
}

/// Returns where the rules of ACL SETUSER begin, unless the line runs redis-cli. Rules such as
/// `>secret`, `&*` and `+config|get` look like shell operators.
fn acl_rules_start(text: &str) -> Option<usize> {
    let mut previous = "";
    for word in text.split_whitespace().take_while(|word| !is_redis_cli(word)) {
        if previous.eq_ignore_ascii_case("acl") && word.eq_ignore_ascii_case("setuser") {
            return Some(offset_in(text, word) + word.len());
        }
        previous = word;
    }
    None
}

/// Returns true if the word at `offset` has nothing but the characters of operators.
fn stands_alone(text: &str, offset: usize) -> bool {
    let before = text[..offset].rsplit(char::is_whitespace).next().unwrap_or_default();
    let after = text[offset..].split(char::is_whitespace).next().unwrap_or_default();
    before.chars().chain(after.chars()).all(|c| "<>|&;#".contains(c))
}

/// Returns the offset of the `#` that starts a trailing comment.
pub(crate) fn comment_start(text: &str, comments: CommentSyntax) -> Option<usize> {
    Operators::of(text, comments).find(|(_, operator)| *operator == "#").map(|(offset, _)| offset)
}

/// Returns true if one line of a continued command has a comment. `open_quote` carries an unclosed
/// quote from each line to the next.
pub(crate) fn has_comment(text: &str, open_quote: &mut Option<char>) -> bool {
    let mut operators =
        Operators { open_quote: *open_quote, ..Operators::of(text, CommentSyntax::LoneHash) };
    let has_comment = operators.any(|(_, operator)| operator == "#");
    *open_quote = operators.open_quote;
    has_comment
}

fn filter(part: &Line) -> Result<Filter, Diagnostic> {
    let words = part.shell_words()?;
    let texts = words.iter().map(|word| word.text.clone()).collect();
    Filter::parse(texts).map_err(|refused| not_simulated_error(part, &words, refused))
}

fn not_simulated_error(part: &Line, words: &[Word], refused: FilterParseError) -> Diagnostic {
    let FilterParseError { word, problem, label } = refused;
    let span = words.get(word).map_or_else(|| part.full_span(), |word| word.span.clone());
    let program = words.first().map_or("", |word| word.text.as_str());
    let hint = match program {
        _ if problem == FILE_OPERAND => Some(format!(
            "remove it, or quote an argument that has spaces; `{program}` reads from the pipe"
        )),
        _ if PROGRAMS.contains(&program) => {
            Some(format!("to see the unfiltered output, remove `{program}` from the pipeline"))
        }
        "less" | "more" | "tee" | "column" => {
            Some("remove it; the whole output is printed".to_owned())
        }
        "redis-cli" => Some("put each line of its input after it, as `> TEXT`".to_owned()),
        "xargs" | "while" => Some(SEPARATE_STEPS_HINT.to_owned()),
        other => suggest::hint(other, PROGRAMS),
    };
    Diagnostic::new(problem, span, label).maybe_hint(hint)
}

fn unsupported_operator_error(line: &Line, at: usize, sign: &str) -> Diagnostic {
    if let Some(place) = placeholder_at(&line.text, at) {
        let message = format!("`{}` is a placeholder", &line.text[place.clone()]);
        return Diagnostic::new(message, line.source_span(place), "fill it in").hint(VALUES);
    }

    let known = UNSUPPORTED_OPERATORS.iter().find(|(known, ..)| *known == sign);
    let (_, label, hint) =
        known.copied().unwrap_or((sign, "not supported in a step", SEPARATE_STEPS_HINT));
    let next_word = line.text[at + sign.len()..].split_whitespace().next().unwrap_or_default();
    let target = line.text[at..].trim_start_matches('>').split_whitespace().next();
    let writes_config =
        target.is_some_and(|file| file.ends_with(".conf") && !file.contains("nodes"));
    let hint = match hint {
        VALUES if is_container_tool(next_word) => ADDRESSES,
        REDIRECTION_HINT
            if line.text[..at].to_ascii_lowercase().contains("setuser")
                && !stands_alone(&line.text, at) =>
        {
            "a shell takes this for a redirection, so put the rule in single quotes"
        }
        REDIRECTION_HINT if writes_config => super::hints::SETTINGS_HINT,
        REDIRECTION_HINT if next_word == "redis-cli" || is_redis_command(next_word) => {
            UNKNOWN_PROMPT_HINT
        }
        _ => hint,
    };
    let span = line.source_span(operator_span(&line.text, at, sign));
    let message = match sign {
        "|" => "missing program after the pipe".to_owned(),
        "`" => "unsupported shell syntax: backticks".to_owned(),
        _ => format!("unsupported shell syntax: `{sign}`"),
    };
    Diagnostic::new(message, span, label).hint(hint)
}

/// Returns the range of a placeholder such as `<node-id>`, if it starts or ends at `offset`.
fn placeholder_at(text: &str, offset: usize) -> Option<ByteSpan> {
    if !text[offset..].starts_with(['<', '>']) {
        return None;
    }
    let start = text[..=offset].rfind('<')?;
    let end = start + text[start..].find('>')?;
    let name = &text[start + 1..end];
    let is_placeholder = end >= offset && !name.is_empty() && name.trim() == name;
    is_placeholder.then_some(start..end + 1)
}

/// Returns the range to underline: the operator, or the whole name of a variable.
fn operator_span(text: &str, at: usize, sign: &str) -> ByteSpan {
    let after = &text[at + sign.len()..];
    let length = match sign {
        "$" => after.find(|c: char| !(c.is_ascii_alphanumeric() || "_{}".contains(c))),
        ">" => after.find(|c| c != '>'),
        _ => Some(0),
    };
    at..at + sign.len() + length.unwrap_or(after.len())
}

/// An iterator over the unquoted shell operators in a line, with their offsets.
struct Operators<'t> {
    text: &'t str,
    chars: CharIndices<'t>,
    open_quote: Option<char>,
    comments: CommentSyntax,
}

impl<'t> Operators<'t> {
    fn of(text: &'t str, comments: CommentSyntax) -> Operators<'t> {
        Operators { text, chars: text.char_indices(), open_quote: None, comments }
    }
}

impl Iterator for Operators<'_> {
    type Item = (usize, &'static str);

    fn next(&mut self) -> Option<(usize, &'static str)> {
        while let Some((offset, c)) = self.chars.next() {
            match (self.open_quote, c) {
                // A backslash escapes the next character, except in single quotes.
                (Some('"') | None, '\\') => {
                    self.chars.next();
                }
                (Some(quote), _) if c == quote => self.open_quote = None,
                (None, '"' | '\'') => self.open_quote = Some(c),
                (None, _) if c.is_ascii_punctuation() => {
                    let Some(operator) = operator_at(self.text, offset, self.comments) else {
                        continue;
                    };
                    // Skip the rest of an operator such as `&&`.
                    for _ in 1..operator.len() {
                        self.chars.next();
                    }
                    return Some((offset, operator));
                }
                _ => {}
            }
        }
        None
    }
}

/// Returns the shell operator at `offset`, or `None` if the character is literal there.
fn operator_at(text: &str, offset: usize, comments: CommentSyntax) -> Option<&'static str> {
    // Each operator comes before its prefixes, so that the longest one matches.
    const OPERATORS: [&str; 11] = ["#", "$(", "&&", "||", "|", ";", "&", ">", "<", "`", "$"];
    let (before, rest) = text.split_at(offset);
    let operator = OPERATORS.into_iter().find(|operator| rest.starts_with(operator))?;
    let after = &rest[operator.len()..];

    // Keys often contain these characters, so most of them are literal inside a word.
    let starts_word = before.is_empty() || before.ends_with(char::is_whitespace);
    let ends_word = after.is_empty() || after.starts_with(char::is_whitespace);
    let is_operator = match operator {
        "$(" => true,
        "$" => after.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_' || c == '{'),
        "`" => starts_word || after.contains('`'),
        "#" => {
            let follows_escaped_space = before.strip_suffix(' ').is_some_and(ends_with_escape);
            starts_word
                && (ends_word
                    || (comments == CommentSyntax::AnyHashPrefix && !follows_escaped_space))
        }
        // Matches redirections such as `2>&1`, `&>file`, `>>file` and `nodes>nodes.txt`.
        ">" => {
            let has_descriptor = [" 1", " 2", "&"].iter().any(|fd| before.ends_with(fd));
            starts_word || ends_word || has_descriptor || is_file(after)
        }
        _ => starts_word || ends_word || is_program(after),
    };
    is_operator.then_some(operator)
}

/// Returns true if `text` ends with a backslash that is not itself escaped.
pub(crate) fn ends_with_escape(text: &str) -> bool {
    text.bytes().rev().take_while(|&byte| byte == b'\\').count() % 2 == 1
}

fn is_file(behind: &str) -> bool {
    let word = behind.trim_start_matches('>').split_whitespace().next().unwrap_or_default();
    word.starts_with(['/', '&']) || word.contains('.')
}

fn is_program(behind: &str) -> bool {
    let word = behind.split_whitespace().next().unwrap_or_default();
    PROGRAMS.contains(&word) || OTHER_PROGRAMS.contains(&word)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::Source;

    fn read_text(text: &str) -> Result<(String, usize), Diagnostic> {
        let source = Source::new("a.toml", format!("'''{text}'''"));
        let line = Line::new(text.to_owned(), 0..text.len() + 6, &source);
        Pipeline::split(&line, CommentSyntax::LoneHash)
            .map(|read| (read.command.text, read.pipes.filters.len()))
    }

    #[test]
    fn pipes_are_split_into_filters() {
        for (text, command, filters) in [
            ("redis-cli ping", "redis-cli ping", 0),
            ("redis-cli cluster nodes | grep master", "redis-cli cluster nodes ", 1),
            ("redis-cli cluster nodes|grep master|wc -l", "redis-cli cluster nodes", 2),
            (r#"redis-cli x | grep "a\|b" | head -1 # why"#, "redis-cli x ", 2),
        ] {
            assert_eq!(read_text(text), Ok((command.to_owned(), filters)), "{text}");
        }
    }

    #[test]
    fn operators_inside_words_and_quotes_are_literal() {
        for text in [
            "redis-cli set a|b c;d&e",
            "redis-cli set a>b 5$",
            "redis-cli set '| grep x' \"; $PORT `x`\"",
            r"redis-cli set a \| \; \> \$PORT",
            "redis-cli keys * #1 a?",
            "redis-cli -p 7000 get {tag}x",
        ] {
            assert_eq!(read_text(text), Ok((text.to_owned(), 0)), "{text}");
        }
    }

    #[test]
    fn only_an_escaped_space_hides_a_comment() {
        assert_eq!(comment_start(r"echo \\ #done", CommentSyntax::AnyHashPrefix), Some(8));
        assert_eq!(comment_start(r"echo \ #done", CommentSyntax::AnyHashPrefix), None);
    }

    #[test]
    fn unsupported_syntax_is_reported_at_its_span() {
        for (text, span) in [
            ("redis-cli ping > a", 18..19),
            ("redis-cli ping >> a", 18..20),
            ("redis-cli ping >a", 18..19),
            ("redis-cli ping 2>&1", 19..20),
            ("redis-cli cluster nodes>nodes.txt", 26..27),
            ("redis-cli ping < a", 18..19),
            ("redis-cli ping; redis-cli ping", 17..18),
            ("redis-cli ping;redis-cli ping", 17..18),
            ("redis-cli ping && redis-cli ping", 18..20),
            ("redis-cli ping || redis-cli ping", 18..20),
            ("redis-cli ping &", 18..19),
            ("redis-cli -p $PORT ping", 16..21),
            ("redis-cli -h 127.0.0.1:${PORT} x", 26..33),
            ("redis-cli get $(cat x)", 17..19),
            ("redis-cli get `cat x`", 17..18),
            ("redis-cli ping |", 18..19),
            ("redis-cli ping | less", 20..24),
            ("redis-cli ping | grep -Z x", 25..27),
            ("redis-cli ping | grep x > y", 27..28),
        ] {
            assert_eq!(read_text(text).map_err(|error| error.span), Err(span), "{text}");
        }
    }
}
