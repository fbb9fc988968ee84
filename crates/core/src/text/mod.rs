//! Redis-compatible parsing and formatting of numbers, glob patterns and log lines.
//!
//! These helpers only deal with text and have no dependency on server state.

mod file;
pub mod float;
pub mod glob;
mod grisu;
mod log;
mod long_double;
pub mod number;
pub(crate) mod split_args;

pub use crate::text::file::FileText;
pub use crate::text::log::{Level, LogDate, Role};
pub use crate::text::long_double::{LongDouble, ParsedLongDouble};
pub use crate::text::split_args::split_args;

use std::fmt::{self, Write};

/// Runs `write` on an empty string and returns the result.
pub fn format_with(write: impl FnOnce(&mut String) -> fmt::Result) -> String {
    let mut text = String::new();
    write(&mut text).expect("writing to a String cannot fail");
    text
}

/// Appends an integer to `out`.
pub fn push_number(out: &mut String, number: impl itoa::Integer) {
    out.push_str(itoa::Buffer::new().format(number));
}

/// Quotes and escapes a byte string as `sdscatrepr` in Redis does.
#[must_use]
pub fn quoted(word: &[u8]) -> String {
    let mut line = String::from('"');
    for &byte in word {
        match byte {
            b'\\' | b'"' => line.extend(['\\', char::from(byte)]),
            b'\n' => line.push_str("\\n"),
            b'\r' => line.push_str("\\r"),
            b'\t' => line.push_str("\\t"),
            7 => line.push_str("\\a"),
            8 => line.push_str("\\b"),
            32..127 => line.push(char::from(byte)),
            // Writing to a `String` cannot fail.
            _ => drop(write!(line, "\\x{byte:02x}")),
        }
    }
    line + "\""
}
