//! How Redis reads and writes: numbers, patterns, lines of its log.
//!
//! What is decided here: how a thing looks as text. What must not be known here: what it is for.

pub mod file;
pub mod float;
pub mod glob;
pub mod log;
pub mod long_double;
pub mod number;
pub mod split_args;

use std::fmt::{self, Write};

/// What `write` writes.
pub fn written(write: impl FnOnce(&mut String) -> fmt::Result) -> String {
    let mut text = String::new();
    // A write fails only if what is written into refuses it, and a string takes any text.
    write(&mut text).expect("a string takes any text");
    text
}

/// Writes an integer behind what is there.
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
            // Writing into a text cannot fail.
            _ => drop(write!(line, "\\x{byte:02x}")),
        }
    }
    line + "\""
}
