//! Run-length hex encoding of bytes, where `00*2048` is one byte repeated 2048 times.

use std::fmt::Write as _;

/// The maximum decoded length, which protects against untrusted recordings.
const MAX_LENGTH: usize = 64 << 20;
/// The minimum length of a run that is worth encoding as `byte*count`.
const MIN_RUN: usize = 5;

/// Appends `bytes` as run-length encoded hex, with a space before each word. A long run of one byte
/// becomes a word such as `00*64`.
pub(super) fn write(bytes: &[u8], text: &mut String) {
    let mut in_word = false;
    for run in bytes.chunk_by(|byte, next| byte == next) {
        let byte = run[0];
        if run.len() >= MIN_RUN {
            let _ = write!(text, " {byte:02x}*{}", run.len());
            in_word = false;
            continue;
        }

        // Consecutive short runs form a single word.
        if !in_word {
            text.push(' ');
            in_word = true;
        }
        for _ in run {
            let _ = write!(text, "{byte:02x}");
        }
    }
}

/// Decodes run-length encoded hex, in which a word is either plain hex or a repeated byte such as
/// `00*64`. Returns `None` if `text` is invalid or too long.
pub(super) fn read(text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    for word in text.split_ascii_whitespace() {
        let (digits, times) = match word.split_once('*') {
            Some((digits, times)) if digits.len() == 2 => (digits, times.parse::<usize>().ok()?),
            Some(_) => return None,
            None => (word, 1),
        };
        if !digits.len().is_multiple_of(2) || times > MAX_LENGTH.saturating_sub(bytes.len()) {
            return None;
        }

        for &[high, low] in digits.as_bytes().as_chunks().0 {
            let high = char::from(high).to_digit(16)?;
            let low = char::from(low).to_digit(16)?;
            let byte = (high << 4 | low) as u8;
            bytes.resize(bytes.len() + times, byte);
        }
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn runs_are_compressed() {
        let mut text = String::new();
        write(&[&b"RC"[..], &[0; 2_048], &[1, 1]].concat(), &mut text);
        assert_eq!(text, " 5243 00*2048 0101");
        assert_eq!(read("00*99999999999"), None);
        assert_eq!(read("0"), None);
    }

    proptest! {
        #[test]
        fn bytes_round_trip(bytes in prop::collection::vec(0..4_u8, 0..200)) {
            let mut text = String::new();
            write(&bytes, &mut text);
            prop_assert_eq!(read(&text), Some(bytes));
        }

        #[test]
        fn arbitrary_text_never_panics(text in "[0-9a-f* é]{0,12}") {
            let _ = read(&text);
        }
    }
}
