//! Rewrites alternative phrasings of steps and conditions into the canonical grammar.
//!
//! The parsers accept only one spelling of each step. Every other spelling is a row in the `steps`
//! or `conditions` table. A row maps a pattern to its canonical replacement, or to a hint if the
//! phrase is ambiguous.
//!
//! A pattern matches the start of a line, ignoring case. A quoted word never matches a keyword.
//!
//! | token | matches |
//! |---|---|
//! | `a\|b` | one of these words |
//! | `[a\|b]` | one of these words, or nothing |
//! | `'a\|b` | one of these words, even if it is quoted |
//! | `NAME=a\|b` | one of these words, captured as `NAME` |
//! | `NODE`, `PEER` | one node |
//! | `NODES`, `PEERS` | a list of nodes, zones and hosts |
//! | `PORTS` | the same, unless it starts with a bare IP address, which may be an argument |
//! | `COUNTED` | the noun in a count such as `2 masters` |
//! | `SUBJECT` | the nodes that a condition is about, with `not` before or after them |
//! | `ANY`, `MORE` | as few words as possible |
//! | `NOT` | an optional `not` |
//! | `NEGATION` | `not` or `no`, except in `no longer` |
//! | `EOL` | the end of the line |
//! | `END` | the end of the line, a pipe, `for` or `within`, without consuming it |
//! | other uppercase names | one word of a class; see `is_in_class` |
//!
//! In a replacement, `$NAME` inserts a capture, `$name` inserts it in lowercase, and `+` joins two
//! pieces into one word. The words after the match are kept. Captured words keep their location in
//! the file.

mod conditions;
mod pattern;
mod steps;
mod table;

use std::net::Ipv4Addr;
use std::ops::Range;
use std::sync::LazyLock;

use crate::condition::fields;
use crate::diagnostic::{Diagnostic, Topic};
use crate::node_directory::NodeDirectory;
use crate::pasted::programs::is_redis_command;
use crate::step;
use crate::step::count;
use crate::step::phrases::pattern::PatternToken;
use crate::step::phrases::table::{ParsedSynonym, SynonymTable};
use crate::units;
use crate::words::{Cursor, Line, Word, port_range};
use sim_core::args;
use sim_node::clients::command;

/// The maximum number of rewrites per line. This limits the work spent on input such as
/// `is a a a …`. Real phrases need fewer than ten rewrites.
const PASSES_MAX: usize = 24;

/// A pattern and its replacement.
type Synonym = (&'static str, &'static str);
/// A pattern for an ambiguous phrase, followed by the error label and the hint to report for it.
type AmbiguityHint = (&'static str, &'static str, &'static str);

static STEP_SYNONYMS: LazyLock<SynonymTable> = LazyLock::new(|| SynonymTable::new(steps::SYNONYMS));
static CONDITION_SYNONYMS: LazyLock<SynonymTable> =
    LazyLock::new(|| SynonymTable::new(conditions::SYNONYMS));

/// Rewrites a step to its canonical wording. No pattern matches a canonical step.
pub(crate) fn normalise_step(line: Line, directory: &NodeDirectory) -> Line {
    rewrite(&line, &STEP_SYNONYMS, directory).unwrap_or(line)
}

/// Returns true if an alternative phrasing of a step starts with `word`.
pub(super) fn opens_phrase(word: &str) -> bool {
    STEP_SYNONYMS.has_first_keyword(word)
}

/// Returns true if `word` is a keyword in any alternative phrasing.
pub(super) fn is_keyword(word: &str) -> bool {
    STEP_SYNONYMS.has_keyword(word) || CONDITION_SYNONYMS.has_keyword(word)
}

/// Rewrites `isolate A from B` or `partition A from B` as `partition A | B`. Returns `None` for any
/// other step.
pub(crate) fn rewrite_as_partition(line: &Line, directory: &NodeDirectory) -> Option<Line> {
    static TABLE: LazyLock<SynonymTable> =
        LazyLock::new(|| SynonymTable::new(&[steps::PARTITION_SYNONYMS]));
    Some(normalise_step(rewrite_once(line, &TABLE, directory)?, directory))
}

/// Returns a warning if the author of a step may not expect its `canonical` form.
pub(crate) fn phrase_warning(
    written: &Line,
    canonical: &str,
    directory: &NodeDirectory,
) -> Option<Diagnostic> {
    if written.text == canonical {
        return None;
    }
    let advice = find_ambiguity_error(written, steps::WARNINGS, directory)?;
    let message = format!("this step means `{canonical}`");
    Some(Diagnostic { message, span: written.full_span(), ..advice })
}

/// Returns true if a condition that means `NODE is master` is worded as a change of role.
pub(crate) fn implies_promotion(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    text.split(' ')
        .any(|word| matches!(word, "promoted" | "over" | "new" | "become" | "becomes" | "became"))
}

/// Replaces a generic parse error with a specific one if the line matches a known ambiguous phrase.
pub(crate) fn explain_step(
    line: &Line,
    error: Diagnostic,
    directory: &NodeDirectory,
) -> Diagnostic {
    find_ambiguity_error(line, steps::AMBIGUITY_HINTS, directory).unwrap_or(error)
}

/// Parses the rest of the line as a condition. The line is tried as written before any synonyms are
/// replaced, so that a key can have the same name as a synonym, as in `7000 leader = a`.
///
/// # Errors
/// Fails if the line is not a valid condition, even after replacing synonyms.
pub fn parse_condition<T>(
    cursor: &mut Cursor<'_>,
    parse: impl Fn(&mut Cursor<'_>) -> Result<T, Diagnostic>,
) -> Result<T, Diagnostic> {
    let start = cursor.clone();
    let mut error = match parse_to_end(cursor, &parse) {
        Ok(parsed) => return Ok(parsed),
        Err(error) => error,
    };

    // Consume the rest of the line, and retry with a copy of it in canonical wording.
    *cursor = start.clone();
    cursor.rest_words();
    let Some(written) = start.rest_of_line() else { return Err(error) };
    let directory = cursor.roster();
    let separated = separate_operators(written.clone());
    let canonical = rewrite(&separated, &CONDITION_SYNONYMS, directory).unwrap_or(separated);
    if canonical.text != written.text {
        let words = canonical.words()?;
        let mut retry = Cursor::new(&canonical, &words, directory);
        match parse_to_end(&mut retry, &parse) {
            Ok(parsed) => {
                cursor.merge_remarks(retry);
                if let Some(advice) =
                    find_ambiguity_error(&written, conditions::WARNINGS, directory)
                {
                    let message = format!("this condition means `{}`", canonical.text);
                    cursor.warn(Diagnostic { message, ..advice });
                }
                return Ok(parsed);
            }
            Err(retry_error) => error = retry_error,
        }
    }

    // A phrase that is known to be ambiguous has a more specific error.
    match find_ambiguity_error(&canonical, conditions::AMBIGUITY_HINTS, directory) {
        Some(advice) => Err(Diagnostic { span: written.full_span(), ..advice }),
        None => Err(error),
    }
}

fn parse_to_end<T>(
    cursor: &mut Cursor<'_>,
    parse: &impl Fn(&mut Cursor<'_>) -> Result<T, Diagnostic>,
) -> Result<T, Diagnostic> {
    let parsed = parse(cursor)?;
    cursor.finish()?;
    Ok(parsed)
}

/// Splits `cluster_state:ok` and `cluster_size>=3` into a field, an operator and a value.
///
/// Only the first such word is split.
fn separate_operators(mut line: Line) -> Line {
    const SIGNS: [char; 5] = [':', '=', '<', '>', '!'];
    const WORDS_SEARCHED: usize = 6;

    let Ok(words) = line.words() else { return line };
    for word in words.iter().take(WORDS_SEARCHED) {
        // Do not split the expected value of an assertion.
        if matches!(word.text.as_str(), "=" | "==" | "contains" | "matches") {
            break;
        }

        let Some(name_length) = word.text.find(SIGNS) else { continue };
        let (name, rest) = word.text.split_at(name_length);
        // The offsets below are only valid for a word without quotes or escapes.
        let is_verbatim = !word.quoted && line.text[word.at..].starts_with(&word.text);
        let is_field_name = fields::is_reserved(name);
        if !is_verbatim || !is_field_name {
            continue;
        }

        let value = rest.trim_start_matches(SIGNS);
        let sign = &rest[..rest.len() - value.len()];
        let operator = if sign == ":" { "=" } else { sign };
        let start = word.at + name_length;
        line.replace(start..start + sign.len(), &format!(" {operator} "));
        break;
    }
    line
}

/// Repeatedly applies the first synonym that changes the line. Returns `None` if the line is
/// unchanged.
fn rewrite(line: &Line, synonyms: &SynonymTable, directory: &NodeDirectory) -> Option<Line> {
    let mut rewritten = rewrite_once(line, synonyms, directory)?;
    for _ in 1..PASSES_MAX {
        let Some(next) = rewrite_once(&rewritten, synonyms, directory) else { break };
        rewritten = next;
    }
    Some(rewritten)
}

/// Applies the first synonym that changes the line, if there is one.
fn rewrite_once(line: &Line, synonyms: &SynonymTable, directory: &NodeDirectory) -> Option<Line> {
    let words = line.words().ok()?;
    for start in phrase_starts(&words) {
        for ParsedSynonym { pattern, replacement } in synonyms.candidates(words.get(start)) {
            let Some(found) = PhraseMatch::find(pattern, line, &words, start, directory) else {
                continue;
            };
            let rewritten = found.replace(replacement);
            if rewritten.text != line.text {
                return Some(rewritten);
            }
        }
    }
    None
}

fn find_ambiguity_error(
    line: &Line,
    advice: &[AmbiguityHint],
    directory: &NodeDirectory,
) -> Option<Diagnostic> {
    let words = line.words().ok()?;
    let start = phrase_starts(&words).last()?;
    advice.iter().find_map(|(pattern, problem, hint)| {
        let found = PhraseMatch::find(&pattern::parse(pattern), line, &words, start, directory)?;
        let phrase = found.part(start..found.end)?;
        let message = format!("cannot interpret `{}`", phrase.text);
        let error = Diagnostic::new(message, phrase.span, found.fill(problem));
        Some(error.hint(found.fill(hint)).with_topic(Topic::AmbiguousPhrase))
    })
}

/// Returns the word indices at which a phrase can start: the first word, and the words after
/// `at TIME` and `after DURATION`.
fn phrase_starts(words: &[Word]) -> impl Iterator<Item = usize> {
    let (pairs, _) = words.as_chunks();
    let prefixes = pairs
        .iter()
        .take(2)
        .take_while(|[keyword, _]| matches!(keyword.text.as_str(), "at" | "after"))
        .count();
    (0..=prefixes).map(|skipped| 2 * skipped)
}

/// The words that a pattern matched.
struct PhraseMatch<'a> {
    line: &'a Line,
    words: &'a [Word],
    roster: &'a NodeDirectory,
    start: usize,
    end: usize,
    captures: Vec<(&'static str, Range<usize>)>,
}

impl<'a> PhraseMatch<'a> {
    fn find(
        pattern: &[PatternToken],
        line: &'a Line,
        words: &'a [Word],
        start: usize,
        directory: &'a NodeDirectory,
    ) -> Option<PhraseMatch<'a>> {
        let mut found =
            PhraseMatch { line, words, roster: directory, start, end: start, captures: Vec::new() };
        let is_match = found.match_tokens(pattern, start);
        is_match.then_some(found)
    }

    /// Matches the tokens of `pattern` against the words from `index` on, with backtracking. On
    /// success, records the captures and the end of the match.
    fn match_tokens(&mut self, pattern: &[PatternToken], index: usize) -> bool {
        let [token, remaining_tokens @ ..] = pattern else {
            self.end = index;
            return true;
        };

        for length in possible_lengths(token, &self.words[index..], self.roster) {
            if self.match_tokens(remaining_tokens, index + length) {
                self.captures.push((token.name, index..index + length));
                return true;
            }
        }

        // As a last resort, an optional token matches no words.
        if token.is_optional && self.match_tokens(remaining_tokens, index) {
            self.captures.push((token.name, index..index));
            return true;
        }
        false
    }

    /// Returns the original text of a range of words, or `None` if the range is empty.
    fn part(&self, words: Range<usize>) -> Option<Line> {
        let begin = self.words[words.clone()].first()?.at;
        let next = self.words.get(words.end).map_or(self.line.text.len(), |word| word.at);
        Some(self.line.trimmed_part(begin..next))
    }

    fn capture(&self, name: &str) -> Option<Line> {
        let (_, words) =
            self.captures.iter().find(|(token, _)| token.eq_ignore_ascii_case(name))?;
        let mut part = self.part(words.clone())?;
        if name.starts_with(|first: char| first.is_ascii_lowercase()) {
            part.text.make_ascii_lowercase();
        }
        Some(part)
    }

    /// Returns the line with `replacement` in place of the matched words.
    fn replace(&self, replacement: &str) -> Line {
        let before = self.part(0..self.start);
        let replaced = replacement.split_whitespace().filter_map(|word| self.expand_word(word));
        let after = self.part(self.end..self.words.len());
        self.line.reworded(Line::join(before.into_iter().chain(replaced).chain(after), " "))
    }

    /// Expands one word of a replacement, which consists of literals and captures joined by `+`.
    fn expand_word(&self, word: &str) -> Option<Line> {
        let match_offset = self.words.get(self.start).map_or(0, |first| first.at);
        let pieces = word.split('+').filter_map(|piece| match piece.strip_prefix('$') {
            Some(name) => self.capture(name),
            None => Some(self.line.synthetic(match_offset, piece)),
        });
        Line::join(pieces, "")
    }

    /// Inserts the captures into a message.
    fn fill(&self, message: &str) -> String {
        let mut pieces = message.split('$');
        let mut filled = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let end = piece.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(piece.len());
            filled.extend(self.capture(&piece[..end]).map(|part| part.text));
            filled.push_str(&piece[end..]);
        }
        // An empty capture leaves two spaces.
        filled.replace("  ", " ")
    }
}

fn is_one_of(word: Option<&Word>, choices: &[&str]) -> bool {
    let Some(word) = word else { return false };
    !word.quoted && choices.iter().any(|choice| word.text.eq_ignore_ascii_case(choice))
}

/// Returns the numbers of words that `token` can match at the start of `words`.
#[inline]
fn possible_lengths(
    token: &PatternToken,
    words: &[Word],
    directory: &NodeDirectory,
) -> Range<usize> {
    const NO_MATCH: Range<usize> = 0..0;
    match &token.keywords {
        Some(keywords) if words.first().is_some_and(|word| keywords.matches(word)) => 1..2,
        Some(_) => NO_MATCH,
        None if matches!(token.name, "ANY" | "MORE") => 0..words.len() + 1,
        None => {
            length_of(token.name, words, directory).map_or(NO_MATCH, |length| length..length + 1)
        }
    }
}

/// Returns the number of words matched by an uppercase token such as `NODES`, or `None` if there is
/// no match.
fn length_of(token: &str, words: &[Word], directory: &NodeDirectory) -> Option<usize> {
    let first = words.first();
    match token {
        // These two test a position without consuming a word.
        "END" => {
            let is_pipe = first.is_some_and(|word| word.is_keyword("|"));
            let is_end = first.is_none() || is_pipe || is_one_of(first, &["for", "within"]);
            is_end.then_some(0)
        }
        "EOL" => words.is_empty().then_some(0),

        // The `not` is optional, so this always matches.
        "NOT" => Some(negation_length(words)),
        "NEGATION" => {
            let is_change = is_one_of(words.get(1), &["longer"]);
            (is_one_of(first, &["not", "no"]) && !is_change).then_some(1)
        }
        "PORTS" if is_ip(&first?.text) => None,
        "NODES" | "PEERS" | "PORTS" => node_list(words, directory),
        "SUBJECT" => subject_length(words, directory),
        "WORD" | "FIRST" => first.is_some().then_some(1),
        class => {
            let word = first?;
            let is_match = !word.quoted && is_in_class(class, &word.text, directory);
            is_match.then_some(1)
        }
    }
}

/// Returns 1 if `words` starts with `not`, and 0 otherwise.
fn negation_length(words: &[Word]) -> usize {
    usize::from(is_one_of(words.first(), &["not"]))
}

/// Returns the number of words in `[not] NODES [not]`, where the nodes may be `all` or `others`.
fn subject_length(words: &[Word], directory: &NodeDirectory) -> Option<usize> {
    let mut length = negation_length(words);
    if is_one_of(words.get(length), &["all", "others"]) {
        length += 1;
    } else {
        length += node_list(&words[length..], directory)?;
    }
    Some(length + negation_length(&words[length..]))
}

/// Returns true if `word` matches a single-word token of a phrase pattern, such as `PORT`.
fn is_in_class(class: &str, word: &str, directory: &NodeDirectory) -> bool {
    let lowercase = || word.to_ascii_lowercase();
    match class {
        "COUNTED" => count::selector_of(word).is_some(),
        "NODE" | "PEER" => looks_like_node(word, directory),
        "NUMBER" => word.starts_with(|c: char| c.is_ascii_digit()) && word.parse::<f64>().is_ok(),
        "PROMPT" => {
            word.strip_suffix([':', '>']).is_some_and(|node| looks_like_node(node, directory))
        }
        // The flags that limit how long `kubectl rollout status` waits.
        "WATCH" => word.starts_with("--timeout") || matches!(word, "--watch=false" | "-w=false"),
        // The first word after `wait for`, unless that is already the canonical wording.
        "CONDITION" => !matches!(word, "pods" | "redis-cli"),
        "POD" => step::split_pod_name(word).is_some(),
        "PIPE" => word.starts_with('|'),
        "PORT" => word.parse::<u16>().is_ok(),
        "LABEL" => word.parse::<u16>().is_ok() || directory.has_name(word),
        "UNIT" => units::is_unit_of_time(word),
        "DURATION" => units::span_range(word).is_ok(),
        // `VERB` matches a step verb that is not written in lowercase.
        "VERB" => step::verbs().any(|verb| verb.eq_ignore_ascii_case(word) && verb != word),
        // `COMMAND` matches any Redis command. `REDIS` only matches commands that are not also step
        // keywords.
        "COMMAND" => is_redis_command(word),
        "REDIS" => is_redis_command(word) && !step::verbs().any(|verb| verb == lowercase()),
        // `KEYED` matches a command whose first argument is a key.
        "KEYED" => command::spec_of(&args([word])).is_some_and(|spec| spec.keys.first == 1),
        // `FIELD` matches a numeric CLUSTER INFO field, `SHORT` matches such a field without its
        // `cluster_` prefix, and `INFO` matches an INFO field.
        "FIELD" => fields::is_counter(&lowercase()),
        "SHORT" => fields::is_short_counter(&lowercase()),
        // `role` is excluded because it has phrases of its own.
        "INFO" => fields::is_info_field(&lowercase()) && lowercase() != "role",
        _ => unreachable!("unknown token {class} in a phrase pattern"),
    }
}

/// Returns true if `word` is the name of a node, or looks like a port, an address, or a name defined
/// by `let`. The parser checks later whether the node exists.
pub(crate) fn looks_like_node(word: &str, directory: &NodeDirectory) -> bool {
    if directory.has_name(word) {
        return true;
    }
    let port = word.rsplit_once(':').map_or(word, |(_, port)| port);
    let is_placeholder = word.starts_with('{') && word.ends_with('}');
    (units::is_digits(port) || is_ip(word) || is_placeholder) && !word.contains(',')
}

fn is_ip(word: &str) -> bool {
    word.parse::<Ipv4Addr>().is_ok()
}

/// Returns the number of words in a list such as `7000,7001`, `7000, 7001 and 7002` or `zone a`.
fn node_list(words: &[Word], directory: &NodeDirectory) -> Option<usize> {
    let mut length = 0;
    loop {
        length += match &words[length..] {
            [word, ..] if lists_nodes(word, directory) => 1,
            [kind, _name, ..] if is_one_of(Some(kind), &["zone", "host"]) => 2,
            [and, word, ..]
                if length > 0 && is_one_of(Some(and), &["and"]) && lists_nodes(word, directory) =>
            {
                2
            }
            _ => break,
        };
    }
    if length == 0 { None } else { Some(length) }
}

/// Returns true if the word consists of nodes and commas.
fn lists_nodes(word: &Word, directory: &NodeDirectory) -> bool {
    !word.quoted
        && word.text.split(',').all(|name| {
            name.is_empty() || looks_like_node(name, directory) || port_range(name).is_some()
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the tables for typos. Without this test, an unknown token would only panic when some
    /// input reached it, and an unknown capture would be silently dropped.
    #[test]
    fn patterns_use_known_tokens_and_captures() {
        let synonyms = steps::SYNONYMS.iter().chain(conditions::SYNONYMS).copied();
        let advice =
            steps::AMBIGUITY_HINTS.iter().chain(steps::WARNINGS).chain(conditions::AMBIGUITY_HINTS);
        let advice =
            advice.flat_map(|&(pattern, problem, hint)| [(pattern, problem), (pattern, hint)]);
        let word =
            Word { text: "x".into(), span: 0..0, at: 0, quoted: false, literal_braces: Vec::new() };
        for (pattern, text) in synonyms.chain(advice) {
            let tokens = pattern.split(' ').map(|token| token.trim_matches(['[', ']']));
            let named: Vec<&str> = tokens.filter(|it| it.starts_with(char::is_uppercase)).collect();
            for token in named
                .iter()
                .filter(|token| !token.contains('=') && !["ANY", "MORE"].contains(token))
            {
                length_of(token, std::slice::from_ref(&word), &NodeDirectory::default());
            }
            for reference in text.split('$').skip(1) {
                let name = reference.split(|c: char| !c.is_ascii_alphabetic()).next().unwrap();
                let is_it = |token: &&str| token.split('=').next() == Some(&name.to_uppercase());
                assert!(named.iter().any(is_it), "`{pattern}` does not capture ${name}");
            }
        }
    }
}
