//! Renders a run as a terminal session.
//!
//! Commands follow a `$ ` prompt, with their output below. Steps that are not commands (faults,
//! waits, notes) appear as shell comments, with their time of day and their duration in
//! parentheses. Log lines are printed verbatim, prefixed with the node's name and ` | ` when
//! several nodes are interleaved. Control characters are escaped throughout ([`Escaped`]).

use std::io::{self, Write};
use std::ops::ControlFlow;

use anstyle::Style;

use crate::record::{Job, LogLine, Record, RecordEvent, Sink, SinkHooks, StepDuration};
use crate::report::width::Width;
use crate::report::{store_error, workload};
use sim_core::text::LogDate;
use sim_core::{Span, Wall};
use sim_scenario::durations::human_readable;
use sim_scenario::escape::Escaped;

const COMMAND: Style = Style::new().bold();
const COMMENT: Style = Style::new().dimmed();
const COMMENT_PREFIX: &str = "# ";

/// A sink that prints a run as a terminal session.
#[derive(Debug)]
pub struct Transcript<W> {
    out: W,
    /// The width at which comments are wrapped, if any.
    width: Option<Width>,
    shows_clock: bool,
    last_output: LastOutput,
    error: Option<io::Error>,
}

/// The kind of the most recent output, which determines the separator before the next record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LastOutput {
    Nothing,
    /// A note, which is printed directly above the step that it describes.
    Note,
    /// A step other than a command.
    Step,
    /// A command or a line of typed input. Its reply comes next.
    Input,
    /// Output of a background program.
    Background,
    /// Any other output that ended with a newline.
    Line,
    /// Output without a trailing newline.
    PartialLine,
}

impl<W: Write> Transcript<W> {
    /// Creates a transcript that writes to `out` and does not wrap comments.
    pub fn new(out: W) -> Transcript<W> {
        Transcript {
            out,
            width: None,
            shows_clock: true,
            last_output: LastOutput::Nothing,
            error: None,
        }
    }

    /// Wraps comments at `width`. Program output is never wrapped.
    #[must_use]
    pub fn with_width(self, width: Width) -> Transcript<W> {
        Transcript { width: Some(width), ..self }
    }

    /// Omits the time of day before each step.
    pub(super) fn without_clock(self) -> Transcript<W> {
        Transcript { shows_clock: false, ..self }
    }

    /// Terminates the last line and returns the first write error, if any.
    pub fn finish(mut self) -> io::Result<()> {
        match self.error.take() {
            Some(error) => Err(error),
            None => self.end_line(),
        }
    }

    /// Prints a record, and remembers its kind, which decides the separator before the next one.
    fn print(&mut self, record: &Record) -> io::Result<()> {
        match &record.what {
            // Commands and their output appear as they would in a terminal.
            RecordEvent::Command(text) => self.print_command(text),
            RecordEvent::Typed(text) => self.print_raw(&format!("{text}\n"), LastOutput::Input),
            RecordEvent::Output(Job::Foreground, _, text) => self.print_raw(text, LastOutput::Line),
            RecordEvent::Output(Job::Background | Job::Beside(_), _, text) => {
                self.print_background_output(text)
            }
            RecordEvent::Exited(..) => self.end_line(),
            RecordEvent::Log { line, node } => self.print_log_line(line, node.as_deref()),

            // Other events appear as shell comments.
            RecordEvent::Begin { title, servers, seed, .. } => {
                if !title.is_empty() {
                    self.print_comment(title, LastOutput::Line)?;
                }
                self.print_comment(&format!("{servers}, seed {}", seed.0), LastOutput::Line)
            }
            RecordEvent::Note(text) => self.print_note(text),
            RecordEvent::Step(text, duration) => {
                self.print_step(record.wall, &format!("{text}{}", duration_suffix(duration)))
            }
            RecordEvent::Pod(event) => self.print_step(record.wall, &event.text),
            RecordEvent::Aborted { requests, last } => {
                self.end_line()?;
                let text = format!("aborted after request {requests}: {last}");
                self.print_with_time(record.wall, &text, LastOutput::Line)
            }
            RecordEvent::Workload(outcome) => {
                for line in workload::lines(outcome) {
                    self.print_hanging("  ", &line, LastOutput::Step)?;
                }
                Ok(())
            }

            RecordEvent::LostWrite(_) | RecordEvent::Met(_) | RecordEvent::End(_) => Ok(()),
        }
    }

    fn print_command(&mut self, text: &str) -> io::Result<()> {
        if self.last_output != LastOutput::Note {
            self.end_block()?;
        }
        writeln!(self.out, "{COMMAND}$ {}{COMMAND:#}", Escaped(text))?;
        self.last_output = LastOutput::Input;
        Ok(())
    }

    fn print_background_output(&mut self, text: &str) -> io::Result<()> {
        // Separate background output from the unrelated command or step above it.
        if !matches!(
            self.last_output,
            LastOutput::Input | LastOutput::Background | LastOutput::PartialLine
        ) {
            self.end_block()?;
        }
        self.print_raw(text, LastOutput::Background)
    }

    fn print_log_line(&mut self, line: &LogLine, node: Option<&str>) -> io::Result<()> {
        self.end_line()?;
        if let Some(node) = node {
            write!(self.out, "{node} | ")?;
        }
        writeln!(self.out, "{}", Escaped(&line.to_string()))?;
        self.last_output = LastOutput::Line;
        Ok(())
    }

    fn print_note(&mut self, text: &str) -> io::Result<()> {
        if self.last_output != LastOutput::Note {
            self.end_block()?;
        }
        self.print_comment(text, LastOutput::Note)
    }

    fn print_step(&mut self, wall: Wall, text: &str) -> io::Result<()> {
        if !matches!(self.last_output, LastOutput::Note | LastOutput::Step) {
            self.end_block()?;
        }
        self.print_with_time(wall, text, LastOutput::Step)
    }

    fn print_comment(&mut self, text: &str, kind: LastOutput) -> io::Result<()> {
        self.print_hanging("", text, kind)
    }

    fn print_with_time(&mut self, wall: Wall, text: &str, kind: LastOutput) -> io::Result<()> {
        if !self.shows_clock {
            return self.print_comment(text, kind);
        }
        self.print_hanging(&format!("{} ", time_of_day(wall)), text, kind)
    }

    /// Prints a comment with `before` as a prefix and a hanging indent.
    fn print_hanging(&mut self, before: &str, text: &str, kind: LastOutput) -> io::Result<()> {
        let text = Escaped(text).to_string();
        let lines = match self.width {
            Some(width) => width.minus(COMMENT_PREFIX.len() + before.len()).wrap_lines(&text),
            None => vec![text],
        };

        let indent = " ".repeat(before.len());
        for (index, line) in lines.iter().enumerate() {
            let prefix = if index == 0 { before } else { &indent };
            let line = format!("{COMMENT_PREFIX}{prefix}{line}");
            writeln!(self.out, "{COMMENT}{}{COMMENT:#}", line.trim_end())?;
        }
        self.last_output = kind;
        Ok(())
    }

    /// Prints a chunk of program output. Sets `self.last` to `whole` if the chunk ends with a
    /// newline, and to `LastOutput::PartialLine` otherwise.
    fn print_raw(&mut self, text: &str, whole: LastOutput) -> io::Result<()> {
        if text.is_empty() {
            return Ok(());
        }
        write!(self.out, "{}", Escaped(text))?;
        self.last_output = if text.ends_with('\n') { whole } else { LastOutput::PartialLine };
        // Flush so that the prompt appears before the input that follows it.
        if self.last_output == LastOutput::PartialLine { self.out.flush() } else { Ok(()) }
    }

    fn end_line(&mut self) -> io::Result<()> {
        if self.last_output == LastOutput::PartialLine {
            writeln!(self.out)?;
            self.last_output = LastOutput::Line;
        }
        Ok(())
    }

    fn end_block(&mut self) -> io::Result<()> {
        self.end_line()?;
        if self.last_output == LastOutput::Nothing { Ok(()) } else { writeln!(self.out) }
    }
}

impl<W: Write> Sink for Transcript<W> {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        let result = self.print(record);
        store_error(result, &mut self.error)
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

impl<W> SinkHooks for Transcript<W> {
    fn lists_cluster(&mut self) -> bool {
        true
    }
}

/// Formats a time of day, such as `05:17:41.276`.
fn time_of_day(wall: Wall) -> String {
    let clock = LogDate(wall).to_string();
    clock.rsplit(' ').next().unwrap_or_default().to_owned()
}

/// Formats a step's suffix, such as ` (3.157s)` or ` (already true)`. It is empty for instantaneous
/// steps.
fn duration_suffix(duration: &StepDuration) -> String {
    match &duration.already {
        Some(remark) => format!(" ({remark})"),
        None if duration.time == Span::ZERO => String::new(),
        None => format!(" ({})", human_readable(duration.time)),
    }
}
