//! Decodes input as UTF-8, or as UTF-16 if it starts with that byte-order mark.

use crate::diagnostic::Diagnostic;

const ENCODING_HINT: &str = "save the file as UTF-8";

/// Like [`decode_verbatim`], and normalises line endings to LF or CRLF.
#[must_use]
pub fn decode(bytes: &[u8]) -> (String, Option<Diagnostic>) {
    let (text, error) = decode_verbatim(bytes);
    (normalise_newlines(text), error)
}

/// Returns the text without its byte-order mark, and the first encoding error.
///
/// Invalid bytes become U+FFFD, so a caller can ignore the error where they may be harmless. If no
/// part of the input is usable, the text is empty.
#[must_use]
pub fn decode_verbatim(bytes: &[u8]) -> (String, Option<Diagnostic>) {
    let (text, encoding, has_errors) = encoding_rs::UTF_8.decode(bytes);

    // Zero bytes are valid UTF-8, but a parser's error about them would not name the cause.
    if text.chars().take(2).any(|c| c == '\0') {
        let message = "the file is neither UTF-8 text nor UTF-16 with a byte-order mark";
        let error = Diagnostic::new(message, 0..0, "found a zero byte at the start of the file");
        return (String::new(), Some(error.hint(ENCODING_HINT)));
    }
    if !has_errors {
        return (text.into_owned(), None);
    }

    let start = text.find(char::REPLACEMENT_CHARACTER).unwrap_or_default();
    let span = start..start + char::REPLACEMENT_CHARACTER.len_utf8();
    let message = format!("the file is not valid {}", encoding.name());
    let error = Diagnostic::new(message, span, "invalid character").hint(ENCODING_HINT);
    (text.into_owned(), Some(error))
}

/// Returns a hint for an error about `text`, if invalid bytes were replaced in it.
pub(crate) fn replacement_hint(text: &str) -> Option<String> {
    let hint = format!("`\u{fffd}` stands for bytes that could not be decoded; {ENCODING_HINT}");
    text.contains(char::REPLACEMENT_CHARACTER).then_some(hint)
}

/// Converts lone carriage returns, the line ending of classic Mac OS, to newlines. A lone carriage
/// return is invalid in TOML.
fn normalise_newlines(text: String) -> String {
    if !text.contains('\r') {
        return text;
    }
    let mut chars = text.chars().peekable();
    let mut lines = String::with_capacity(text.len());
    while let Some(c) = chars.next() {
        lines.push(if c == '\r' && chars.peek() != Some(&'\n') { '\n' } else { c });
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "title = \"Größe: 3 – 👩\"\nseed = 7\n";

    fn utf_16(unit: fn(u16) -> [u8; 2], text: &str) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn utf_8_and_marked_utf_16_decode() {
        let marked = format!("\u{feff}{TEXT}");
        let little_endian = utf_16(u16::to_le_bytes, &marked);
        let big_endian = utf_16(u16::to_be_bytes, &marked);
        for bytes in [TEXT.as_bytes(), marked.as_bytes(), &little_endian, &big_endian] {
            assert_eq!(decode(bytes), (TEXT.to_owned(), None));
        }
        assert_eq!(decode(b""), (String::new(), None));
    }

    #[test]
    fn invalid_encodings_are_reported_with_a_span() {
        let (text, error) = decode(b"# Gr\xf6\xdfe \x80\nseed = 7\n");
        assert_eq!(text, "# Gr\u{fffd}\u{fffd}e \u{fffd}\nseed = 7\n");
        let error = error.unwrap();
        assert_eq!((error.span, error.message.as_str()), (4..7, "the file is not valid UTF-8"));

        let mut damaged = utf_16(u16::to_le_bytes, "\u{feff}a = 1\n");
        damaged.extend([0x00, 0xd8, 0x0a, 0x00, 0x41]);
        let error = decode(&damaged).1.unwrap();
        assert_eq!((error.span, error.message.as_str()), (6..9, "the file is not valid UTF-16LE"));
    }

    #[test]
    fn unmarked_utf_16_and_utf_32_have_no_usable_text() {
        let little_endian = utf_16(u16::to_le_bytes, TEXT);
        let big_endian = utf_16(u16::to_be_bytes, TEXT);
        let utf_32: [&[u8]; 2] = [b"\xff\xfe\0\0a\0\0\0", b"\0\0\xfe\xff\0\0\0a"];
        for bytes in [&little_endian, &big_endian, utf_32[0], utf_32[1]] {
            let (text, error) = decode(bytes);
            assert_eq!(text, "");
            assert_eq!(error.unwrap().hint.as_deref(), Some(ENCODING_HINT));
        }
    }

    #[test]
    fn lone_carriage_returns_become_newlines() {
        assert_eq!(decode(b"a\rb\r\nc\nd\r").0, "a\nb\r\nc\nd\n");
    }
}
