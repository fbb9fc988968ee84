//! Replaces the typographic quotes, dashes and spaces of word processors, wherever the ASCII meaning
//! is unambiguous.

use crate::characters::{DOUBLE_QUOTES, SINGLE_QUOTES, is_dash};
use crate::diagnostic::Diagnostic;
use crate::source::ByteSpan;
use crate::spelling::plain_quote;
use crate::words::Line;

/// Replaces typographic quotes around words with ASCII quotes. Typographic quotes inside a word or
/// inside an ASCII-quoted string are left unchanged.
pub(crate) fn straighten_quotes(line: &mut Line) -> Result<(), Diagnostic> {
    if line.text.is_ascii() {
        return Ok(());
    }

    let mut offset = 0;
    let mut open_quote = None;
    let mut starts_word = true;
    while let Some(c) = line.text[offset..].chars().next() {
        let char_span = offset..offset + c.len_utf8();
        offset = char_span.end;

        match (open_quote, c) {
            (None | Some('"'), '\\') => {
                let escaped = line.text[offset..].chars().next();
                offset += escaped.map_or(0, char::len_utf8);
            }
            (None, '"' | '\'') => open_quote = Some(c),
            (Some(quote), _) if quote == c => open_quote = None,
            (None, _) if starts_word && DOUBLE_QUOTES.contains(&c) => {
                let Some(closing) = find_closing_quote(&line.text, offset, &DOUBLE_QUOTES) else {
                    return Err(unclosed_quote(c, line.source_span(char_span)));
                };
                offset = replace_quotes(line, char_span, closing);
            }
            (None, _) if starts_word && SINGLE_QUOTES.contains(&c) => {
                // Without a closing quote, this may be an apostrophe.
                if let Some(closing) = find_closing_quote(&line.text, offset, &SINGLE_QUOTES) {
                    offset = replace_quotes(line, char_span, closing);
                }
            }
            _ => {}
        }
        starts_word = c.is_whitespace();
    }
    Ok(())
}

fn unclosed_quote(quote: char, span: ByteSpan) -> Diagnostic {
    Diagnostic::new("unclosed quote", span, "opened here").hint(format!(
        "`{quote}` is treated as `\"`; close it, or enclose it in ASCII quotes to use it as text"
    ))
}

/// Finds the first quote after `from` that ends a word.
fn find_closing_quote(text: &str, from: usize, quotes: &[char]) -> Option<ByteSpan> {
    for (offset, quote) in text[from..].match_indices(quotes) {
        let start = from + offset;
        let end = start + quote.len();
        if end == text.len() || text[end..].starts_with([' ', '|', ';']) {
            return Some(start..end);
        }
    }
    None
}

/// Replaces a pair of typographic quotes with ASCII quotes, and returns the offset after the
/// closing quote.
fn replace_quotes(line: &mut Line, opening: ByteSpan, closing: ByteSpan) -> usize {
    let inner = &line.text[opening.end..closing.start];
    let quotes: &[char] = if line.text[opening.clone()].starts_with(SINGLE_QUOTES) {
        &SINGLE_QUOTES
    } else {
        &DOUBLE_QUOTES
    };
    let quote = plain_quote(quotes, inner).unwrap_or('"').to_string();
    let length = inner.len();
    let begin = opening.start;
    line.replace(closing, &quote);
    line.replace(opening, &quote);
    begin + length + 2
}

/// Replaces the unquoted no-break spaces in a line, which redis-cli would take for part of a word.
pub(crate) fn with_plain_spaces(line: &Line) -> Line {
    let mut parts = Vec::new();
    let mut start = 0;
    let mut open_quote = None;
    let mut chars = line.text.char_indices();
    while let Some((offset, c)) = chars.next() {
        match (open_quote, c) {
            (Some(_), '\\') => {
                chars.next();
            }
            (Some(quote), _) if c == quote => open_quote = None,
            (None, '"' | '\'') => open_quote = Some(c),
            (None, '\u{a0}' | '\u{2007}' | '\u{202f}') => {
                parts.push(line.part(start..offset));
                start = offset + c.len_utf8();
            }
            _ => {}
        }
    }
    parts.push(line.part(start..line.text.len()));

    line.reworded(Line::join(parts.into_iter(), " "))
}

pub(crate) fn with_hyphens(word: &str) -> String {
    word.chars().map(|c| if is_dash(c) { '-' } else { c }).collect()
}

/// Restores the hyphens of a redis-cli option. Word processors turn `--cluster` into `—cluster`.
pub(crate) fn plain_option(word: &str) -> String {
    let name = word.trim_start_matches(|c| c == '-' || is_dash(c));
    let dashes = &word[..word.len() - name.len()];
    if dashes.is_empty() {
        return word.to_owned();
    }
    if !dashes.contains(is_dash) || name.is_empty() {
        return with_hyphens(word);
    }

    // A typographic dash may stand for one hyphen or two, so go by the length of the name.
    let dashes = if name.chars().count() == 1 { "-" } else { "--" };
    format!("{dashes}{}", with_hyphens(name))
}
