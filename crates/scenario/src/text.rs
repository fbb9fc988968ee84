//! Decodes files in UTF-8 or UTF-16, with or without a byte-order mark, and normalises their line
//! endings.

use crate::diagnostic::Diagnostic;

/// The characters for bytes 0x80 to 0x9f in Windows-1252. Every other byte maps to the Unicode code
/// point with the same value.
const WINDOWS_1252: &str = "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ";

/// Decodes a file and returns the text along with any encoding error. Line endings are normalised
/// to LF or CRLF.
pub(super) fn decode(bytes: &[u8]) -> (String, Option<Diagnostic>) {
    let (text, error) = match bytes {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => (String::new(), Some(utf_32())),
        [0xff, 0xfe, rest @ ..] => utf_16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf_16(rest, u16::from_be_bytes),
        // TOML starts with an ASCII character, so the position of the zero byte reveals the byte
        // order.
        [first, 0, ..] if *first != 0 => utf_16(bytes, u16::from_le_bytes),
        [0, second, ..] if *second != 0 => utf_16(bytes, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] => utf_8(rest),
        _ => utf_8(bytes),
    };
    (with_newlines(text), error)
}

/// Decodes UTF-16. Invalid input is replaced, and its first occurrence is reported.
fn utf_16(bytes: &[u8], code_unit: fn([u8; 2]) -> u16) -> (String, Option<Diagnostic>) {
    let (pairs, odd_byte) = bytes.as_chunks();
    let mut text = String::with_capacity(pairs.len());
    let mut first_invalid = None;
    for decoded in char::decode_utf16(pairs.iter().map(|&pair| code_unit(pair))) {
        if decoded.is_err() {
            first_invalid.get_or_insert(text.len());
        }
        text.push(decoded.unwrap_or(char::REPLACEMENT_CHARACTER));
    }
    if !odd_byte.is_empty() {
        first_invalid.get_or_insert(text.len());
        text.push(char::REPLACEMENT_CHARACTER);
    }

    let error = first_invalid.map(|offset| {
        let span = offset..offset + char::REPLACEMENT_CHARACTER.len_utf8();
        Diagnostic::new("the file is not valid UTF-16", span, "invalid character")
            .hint("save the file as UTF-8")
    });
    (text, error)
}

fn utf_32() -> Diagnostic {
    Diagnostic::new(
        "UTF-32 is not supported",
        0..0,
        "the file starts with a UTF-32 byte-order mark",
    )
    .hint("save the file as UTF-8")
}

/// Decodes UTF-8. Invalid bytes fall back to Windows-1252, so that the error message shows the
/// character the author most likely typed.
fn utf_8(bytes: &[u8]) -> (String, Option<Diagnostic>) {
    let mut text = String::with_capacity(bytes.len());
    let mut error = None;
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        for &byte in chunk.invalid() {
            let at = text.len();
            let c = windows_1252(byte);
            text.push(c);
            error.get_or_insert_with(|| not_utf_8(byte, c, at));
        }
    }
    (text, error)
}

fn not_utf_8(byte: u8, c: char, at: usize) -> Diagnostic {
    let label = format!("invalid byte {byte:#04x}");
    let code_page = if c.is_control() {
        "the file may be binary or use a legacy encoding".to_owned()
    } else {
        format!("the file may use a legacy encoding (in Windows-1252 this byte is `{c}`)")
    };
    Diagnostic::new("the file is not valid UTF-8", at..at + c.len_utf8(), label)
        .hint(format!("{code_page}; save it as UTF-8"))
}

fn windows_1252(byte: u8) -> char {
    let special = byte.checked_sub(0x80).and_then(|at| WINDOWS_1252.chars().nth(at.into()));
    special.unwrap_or(char::from(byte))
}

/// Converts lone carriage returns, the line ending of classic Mac OS, to newlines. A lone carriage
/// return is invalid in TOML.
fn with_newlines(text: String) -> String {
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
    fn utf_8_and_utf_16_decode_with_or_without_a_bom() {
        for text in [TEXT, &format!("\u{feff}{TEXT}")] {
            assert_eq!(decode(text.as_bytes()), (TEXT.to_owned(), None));
            assert_eq!(decode(&utf_16(u16::to_le_bytes, text)), (TEXT.to_owned(), None));
            assert_eq!(decode(&utf_16(u16::to_be_bytes, text)), (TEXT.to_owned(), None));
        }
        assert_eq!(decode(b""), (String::new(), None));
    }

    #[test]
    fn invalid_encodings_are_reported_with_a_span() {
        let (text, error) = decode(b"# Gr\xf6\xdfe \x80\nseed = 7\n");
        assert_eq!(text, "# Größe €\nseed = 7\n");
        let error = error.unwrap();
        assert_eq!((error.span, error.label.as_str()), (4..6, "invalid byte 0xf6"));
        assert!(error.hint.unwrap().contains("Windows-1252 this byte is `ö`"));
        let mut damaged = utf_16(u16::to_le_bytes, "\u{feff}a = 1\n");
        damaged.extend([0x00, 0xd8, 0x0a, 0x00, 0x41]);
        assert_eq!(decode(&damaged).1.unwrap().span, 6..9);
        assert!(decode(b"\xff\xfe\0\0a\0\0\0").1.unwrap().message.contains("UTF-32"));
    }

    #[test]
    fn lone_carriage_returns_become_newlines() {
        assert_eq!(decode(b"a\rb\r\nc\nd\r").0, "a\nb\r\nc\nd\n");
    }
}
