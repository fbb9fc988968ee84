//! Output formats for a run: the terminal transcript, snapshots, JSON and statistics, and the
//! formatting that all reports share.
//!
//! *Architecture invariant:* reports only read records and plans.

pub mod csv;
pub mod json;
pub mod masking;
mod number;
pub mod shell;
pub mod snapshot;
mod stable;
pub mod stats;
pub(crate) mod table;
mod transcript;
mod width;
mod workload;
mod workload_json;
mod xml;

pub use crate::report::number::count;
pub use crate::report::table::{Column, padded_row, table};
pub use crate::report::transcript::Transcript;
pub use crate::report::width::Width;
pub use crate::report::xml::XmlEscaped;

use std::io::{self, Write};
use std::ops::ControlFlow;

use serde::Serialize;
use serde_json::Serializer;
use serde_json::ser::Formatter;

pub use stable::StableOutput;

use sim_scenario::escape::first_control;

/// Stores an I/O error in `kept` and stops the run.
fn store_error(result: io::Result<()>, kept: &mut Option<io::Error>) -> ControlFlow<()> {
    match result {
        Ok(()) => ControlFlow::Continue(()),
        Err(error) => {
            *kept = Some(error);
            ControlFlow::Break(())
        }
    }
}

/// Writes a value as JSON, escaping all terminal control characters, including non-ASCII ones.
pub fn write_json(out: &mut (impl Write + ?Sized), value: &impl Serialize) -> io::Result<()> {
    struct EscapingFormatter;

    impl Formatter for EscapingFormatter {
        fn write_string_fragment<W: ?Sized + Write>(
            &mut self,
            out: &mut W,
            fragment: &str,
        ) -> io::Result<()> {
            let mut rest = fragment;
            while let Some((at, c)) = first_control(rest) {
                write!(out, "{}\\u{:04x}", &rest[..at], u32::from(c))?;
                rest = &rest[at + c.len_utf8()..];
            }
            out.write_all(rest.as_bytes())
        }
    }

    value
        .serialize(&mut Serializer::with_formatter(out, EscapingFormatter))
        .map_err(io::Error::from)
}

/// Writes a value as one line of JSON, escaped as in [`write_json`].
pub fn write_json_line(out: &mut (impl Write + ?Sized), value: &impl Serialize) -> io::Result<()> {
    write_json(out, value)?;
    writeln!(out)
}

#[cfg(test)]
mod tests {
    #[test]
    fn json_escapes_terminal_controls_and_round_trips() {
        let text = "\u{1b}[31m \u{9b}31m \u{7f} \u{202e} Größe\r\n";
        let mut out = Vec::new();
        super::write_json(&mut out, &text).unwrap();
        let written = String::from_utf8(out).unwrap();
        assert_eq!(written, r#""\u001b[31m \u009b31m \u007f \u202e Größe\r\n""#);
        assert_eq!(serde_json::from_str::<String>(&written).unwrap(), text);
    }
}
