//! Splits a line into words that remember where each of their bytes is spelled.

use std::ops::Range;

use crate::passwords::arguments::ArgumentPlace;
use crate::passwords::{Credential, CredentialForm};
use crate::words::Escapes;
use sim_engine::redis_cli::percent_decode;

/// An unquoted word or line, with the source range of each byte.
#[derive(Debug, Clone, Default)]
pub(super) struct Token {
    pub(super) text: String,
    pub(super) is_quoted: bool,
    /// For each byte of `text`, the spelling of its character, including any backslash.
    spellings: Vec<Range<usize>>,
}

impl AsRef<str> for Token {
    fn as_ref(&self) -> &str {
        &self.text
    }
}

/// The rules for backslashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Syntax {
    Step(Escapes),
    /// A line of redis.conf or of a redis-cli session, where they only escape within quotes.
    Arguments,
}

impl Token {
    /// Creates a text that is its own spelling.
    pub(super) fn verbatim(text: &str) -> Token {
        let mut token = Token::default();
        for (offset, c) in text.char_indices() {
            token.push(c, offset..offset + c.len_utf8());
        }
        token
    }

    fn push(&mut self, c: char, spelling: Range<usize>) {
        self.text.push(c);
        self.spellings.resize(self.text.len(), spelling);
    }

    fn spelling(&self, range: Range<usize>) -> Range<usize> {
        self.spellings[range.start].start..self.spellings[range.end - 1].end
    }

    pub(super) fn part(&self, range: Range<usize>) -> Token {
        let text = self.text[range.clone()].to_owned();
        Token { text, is_quoted: self.is_quoted, spellings: self.spellings[range].to_vec() }
    }

    /// Splits the text at unquoted whitespace. An unclosed quote extends to the end.
    pub(super) fn split(&self, syntax: Syntax) -> Vec<Token> {
        let mut words = Vec::new();
        let mut current: Option<Token> = None;
        let mut open_quote = None;
        let mut offset = 0;
        while let Some(c) = self.text[offset..].chars().next() {
            let start = offset;
            offset += c.len_utf8();
            if open_quote.is_none() && c.is_whitespace() {
                words.extend(current.take());
                continue;
            }

            let word = current.get_or_insert_default();
            if open_quote == Some(c) {
                open_quote = None;
            } else if open_quote.is_none() && matches!(c, '"' | '\'') {
                open_quote = Some(c);
                word.is_quoted = true;
            } else if let Some((escaped, length)) = syntax.escape(&self.text[start..], open_quote) {
                offset = start + length;
                word.push(escaped, self.spelling(start..offset));
            } else {
                word.push(c, self.spelling(start..offset));
            }
        }
        words.extend(current);
        words
    }

    /// Returns a part of the text as a credential, unless it is empty.
    pub(super) fn credential(
        &self,
        range: Range<usize>,
        form: CredentialForm,
    ) -> Option<Credential> {
        if range.is_empty() {
            return None;
        }
        let mut ranges: Vec<Range<usize>> = Vec::new();
        for spelling in &self.spellings[range.clone()] {
            match ranges.last_mut() {
                Some(last) if spelling.start <= last.end => last.end = spelling.end,
                _ => ranges.push(spelling.clone()),
            }
        }
        Some(Credential { value: self.text[range].to_owned(), form, ranges })
    }
}

impl Syntax {
    /// Returns the character and the length of the escape sequence at the start of `text`.
    fn escape(self, text: &str, open_quote: Option<char>) -> Option<(char, usize)> {
        let rest = text.strip_prefix('\\')?;
        let next = rest.chars().next()?;
        let escaped = match (self, open_quote) {
            (Syntax::Step(_), None) => next,
            (Syntax::Step(escapes), Some('"')) => escapes.unescape(next)?,
            (Syntax::Arguments, Some('"')) => return Some(argument_escape(rest, next)),
            (Syntax::Arguments, Some(_)) if next == '\'' => next,
            _ => return None,
        };
        Some((escaped, 1 + next.len_utf8()))
    }
}

/// Decodes the text after a backslash as Redis does. A recording spells each byte of a character
/// as `\xHH`.
fn argument_escape(rest: &str, next: char) -> (char, usize) {
    const HEX_LENGTH: usize = r"\xHH".len();

    let mut bytes = Vec::new();
    let mut hex = rest.strip_prefix('x');
    while let Some(byte) = hex.and_then(|digits| u8::from_str_radix(digits.get(..2)?, 16).ok()) {
        bytes.push(byte);
        match str::from_utf8(&bytes).map(|text| text.chars().next()) {
            Ok(Some(c)) => return (c, HEX_LENGTH * bytes.len()),
            Err(error) if error.error_len().is_none() => {}
            _ => break,
        }
        hex = hex.and_then(|digits| digits[2..].strip_prefix(r"\x"));
    }
    if let Some(&invalid) = bytes.first() {
        return (char::from(invalid), HEX_LENGTH);
    }

    let escaped = match next {
        'a' => '\x07',
        'b' => '\x08',
        _ => Escapes::RedisCli.unescape(next).unwrap_or(next),
    };
    (escaped, 1 + next.len_utf8())
}

/// Returns the credentials at these places among `words`.
pub(super) fn credentials_at(words: &[Token], places: Vec<ArgumentPlace>) -> Vec<Credential> {
    let mut credentials = Vec::new();
    for ArgumentPlace { index, range, form, is_in_uri } in places {
        let word = &words[index];
        credentials.extend(if is_in_uri {
            in_uri(word, range)
        } else {
            word.credential(range, form)
        });
    }
    credentials
}

fn in_uri(uri: &Token, range: Range<usize>) -> Option<Credential> {
    let mut password = uri.part(range);
    let decoded = percent_decode(&password.text).ok();

    // redis-cli refuses an invalid escape, and must still do so. Its percent sign therefore stays.
    if let (None, Some(sign)) = (&decoded, password.text.rfind('%')) {
        password.text.remove(sign);
        password.spellings.remove(sign);
    }
    let credential = password.credential(0..password.text.len(), CredentialForm::Password)?;
    Some(Credential { value: decoded.unwrap_or(password.text), ..credential })
}
