//! Reads one file, and accounts for each of its lines.

use std::collections::BTreeMap;
use std::io::{self, BufRead};

use crate::incident::catalogue::{self, LogSeverity, LogTopic, MessageClass};
use crate::incident::chunks::{ChunkKind, LineChunks};
use crate::incident::counts::{LineCounts, LineGroup};
use crate::incident::creation::{self, CreationScan};
use crate::incident::other_lines::{self, OtherLine};
use crate::incident::reader::{LogReader, NonLogText, printable};
use crate::incident::stack::StackScan;
use sim_analysis::server_log::fact::LogFact;
use sim_runner::log_line::{self, LogLevel, ServerLine};
use sim_scenario::listing::PastedSession;

#[derive(Debug, Default)]
pub(super) struct FileScan {
    file: usize,
    line_number: u64,
    section: Option<String>,
    last_source: Option<usize>,
    has_log: bool,
    /// The file has Redis commands, among whose replies the listing reader may find a listing.
    has_replies: bool,
    /// The last record had the prefix of a collector.
    has_collector_prefix: bool,
    is_in_bug_report: bool,
    stack: StackScan,
    creation: CreationScan,
    session: PastedSession,
    /// A parser's error and its line number. The next two lines are the bad input and the reason.
    parse_error: Option<(&'static LogTopic, u64)>,
    /// Text that may be a listing has appeared since the last log line.
    is_in_other_text: bool,
    /// The lines that are not in a server's format. They only count if the file is a log.
    known: BTreeMap<&'static str, LineCounts>,
    unknown: LineCounts,
}

/// Returns true if a line shows that a paste has moved on from a bug report.
fn ends_bug_report(text: &str, class: &OtherLine<'_>) -> bool {
    // A bug report itself suggests commands for its hex dump.
    let is_prompt = text.starts_with("$ ") && !text.contains("/dump.");
    is_prompt || text.starts_with("```") || matches!(class, OtherLine::Heading(Some(_)))
}

impl FileScan {
    /// Passes the log lines of a file to `reader`, and returns up to `limit` bytes of other text.
    pub(super) fn run(
        reader: &mut LogReader,
        file: usize,
        input: &mut dyn BufRead,
        limit: usize,
    ) -> io::Result<NonLogText> {
        let mut scan = FileScan { file, ..FileScan::default() };
        let mut chunks = LineChunks::default();

        // Whether the file is a log is only known at its end, so collect both possible results.
        let mut original = Vec::new();
        let mut without_log_lines = Vec::new();
        let mut is_log_line = false;

        while let Some(kind) = chunks.advance(input)? {
            let text = chunks.text();
            // Concatenated files keep their byte-order marks, and a power failure can leave a run of
            // zero bytes before the next line.
            let text = text.trim_start_matches(['\u{feff}', '\0']).trim_end_matches(['\r', '\n']);
            match kind {
                ChunkKind::Line => is_log_line = scan.consume_line(reader, text),
                ChunkKind::Overflow if is_log_line && !text.trim().is_empty() => {
                    let group = scan.group(reader, "(the rest of a line of more than 8 kB)");
                    reader.unknown.add(group);
                }
                ChunkKind::Overflow | ChunkKind::Terminator => {}
            }

            // Log lines become empty, which keeps the line numbers of a listing in the same file.
            if without_log_lines.len() <= limit && kind != ChunkKind::Terminator {
                if !is_log_line {
                    without_log_lines.extend_from_slice(text.as_bytes());
                }
                let is_line_complete = !chunks.is_mid_line;
                if is_line_complete {
                    without_log_lines.push(b'\n');
                }
            }

            // A file that turns out to have no log is returned unchanged.
            if !scan.has_log {
                if original.len() > limit {
                    break;
                }
                original.extend_from_slice(&chunks.bytes);
            }
        }

        // redis-cli's output alone is left to the listing reader, which also checks its layout.
        let has_log = scan.has_log || scan.known.keys().any(|name| creation::is_script_wait(name));
        let has_other_text = scan.unknown.count() > 0 || scan.has_replies;
        if has_log {
            scan.finish(reader, chunks.is_mid_line);
        }

        let remainder = if has_log { without_log_lines } else { original };
        let text = if remainder.len() <= limit { Some(remainder) } else { None };
        Ok(NonLogText { file, has_log, has_other_text, text })
    }

    /// Accounts for a line. Returns false if it may belong to a listing.
    fn consume_line(&mut self, reader: &mut LogReader, text: &str) -> bool {
        self.line_number += 1;
        let text = log_line::without_colours(text.trim_end());
        let Some(mut record) = log_line::parse(&text) else {
            return self.consume_other_line(reader, &log_line::unwrap_json(&text));
        };
        while let Some(next) = record.split_off_next() {
            self.record(reader, &record);
            record = next;
        }
        self.record(reader, &record);
        true
    }

    /// Passes a parsed server line to `reader`. The lines of a bug report are only counted.
    fn record(&mut self, reader: &mut LogReader, record: &ServerLine<'_>) {
        let message = &record.message;
        self.follow_stack(reader, message);
        self.has_log = true;
        self.is_in_other_text = false;
        self.session.end_output();
        self.has_collector_prefix = !record.label.is_empty();

        // A restart ends a bug report that was cut short.
        if self.is_in_bug_report && LogFact::of(message) == LogFact::Starting {
            self.is_in_bug_report = false;
        }
        if self.is_part_of_bug_report(record) {
            self.is_in_bug_report = !message.contains("REPORT END");
            self.count(reader, "bug-report", message);
            return;
        }

        let source = reader.source(self.file, self.section.as_deref(), &record.label);
        self.last_source = source.or(self.last_source);
        reader.add(source, self.file, self.line_number, record);
    }

    fn is_part_of_bug_report(&self, record: &ServerLine<'_>) -> bool {
        let message = &record.message;

        // Journald puts its prefix before the raw lines of a bug report.
        let is_raw =
            record.level == LogLevel::Unspecified && LogFact::of(message) == LogFact::Other;
        if is_raw {
            return self.is_in_bug_report || message.contains(" BUG REPORT START");
        }

        // Stack dumps are ordinary records.
        self.is_in_bug_report && catalogue::classify(message, record.level) == MessageClass::Unknown
    }

    /// Processes a line that is not in a server's log format. Returns true if it is part of the
    /// log, and false if it must be passed on because it may belong to a node listing.
    fn consume_other_line(&mut self, reader: &mut LogReader, text: &str) -> bool {
        self.follow_stack(reader, text);
        self.follow_creation(text);
        if self.creation.is_plan_line(text) {
            return true;
        }

        let is_reply = self.session.skip(text) && self.session.is_in_redis_command();
        let class = self.classify(text);
        if ends_bug_report(text, &class) {
            self.is_in_bug_report = false;
        }

        match class {
            OtherLine::Blank => self.is_in_bug_report,
            OtherLine::Known(topic) => {
                self.known_line(reader, topic, text);
                true
            }
            // The listing in a bug report shows the past, so it must not be diagnosed.
            _ if self.is_in_bug_report => {
                self.count(reader, "bug-report", text);
                true
            }
            OtherLine::Routine => true,
            OtherLine::Comment => false,
            OtherLine::Gap => {
                reader.gaps += 1;
                if let Some(source) = self.last_source {
                    reader.sources[source].is_truncated = true;
                }
                !self.is_in_other_text
            }
            OtherLine::Heading(Some(title)) => {
                self.section = Some(printable(title));
                false
            }
            OtherLine::Heading(None) => {
                reader.gaps += 1;
                false
            }
            OtherLine::Unknown if is_reply || self.session.is_at_redis_prompt() => {
                reader.gaps += 1;
                self.has_replies = true;
                false
            }
            OtherLine::Unknown => {
                self.unknown_line(reader, text);
                false
            }
        }
    }

    fn classify<'t>(&self, text: &'t str) -> OtherLine<'t> {
        let class = other_lines::classify(text);
        // The two lines after a parser's error are the bad input and the reason.
        if let Some((topic, error_line)) = self.parse_error
            && self.line_number <= error_line + 2
            && class == OtherLine::Unknown
        {
            return OtherLine::Known(topic);
        }
        class
    }

    fn known_line(&mut self, reader: &LogReader, topic: &'static LogTopic, text: &str) {
        if topic.name == "bug-report" && (text.contains("===") || text.contains("---")) {
            self.is_in_bug_report = !text.contains("REPORT END");
        }
        if text.contains(" file, at line ") {
            self.parse_error = Some((topic, self.line_number));
        }

        let may_be_from_a_tool = creation::is_wait(&topic.name) || text.starts_with("[ERR]");
        if topic.weight != LogSeverity::Info && !may_be_from_a_tool {
            self.has_log = true;
        }
        self.count(reader, &topic.name, text);
    }

    fn unknown_line(&mut self, reader: &mut LogReader, text: &str) {
        // In a paste, the text may stand for omitted lines or introduce another log.
        if !self.has_collector_prefix {
            reader.gaps += 1;
        }
        self.is_in_other_text = true;

        let mut group = self.group(reader, text);
        if catalogue::has_error_word(&text.to_lowercase()) {
            group.level = LogLevel::Warning;
        }
        self.unknown.add(group);
    }

    fn follow_creation(&mut self, text: &str) {
        if let Some(topic) = creation::wait_ended_by(text) {
            self.known.remove(topic);
        }
        self.creation.advance(text);
    }

    fn follow_stack(&mut self, reader: &mut LogReader, text: &str) {
        self.stack.line(&reader.files[self.file], self.line_number, text, &mut reader.stack_traces);
    }

    fn count(&mut self, reader: &LogReader, topic: &'static str, text: &str) {
        let group = self.group(reader, text);
        self.known.entry(topic).or_default().add(group);
    }

    fn group(&self, reader: &LogReader, text: &str) -> LineGroup {
        reader.group(self.file, self.line_number, LogLevel::Unspecified, text)
    }

    /// Hands the counted lines to `reader`, once the file is known to be a log.
    fn finish(mut self, reader: &mut LogReader, ends_mid_line: bool) {
        self.stack.finish(&mut reader.stack_traces);

        // Any line of a server shows that the setup script has finished.
        if self.last_source.is_some() {
            self.known.remove(creation::SETUP_TOPIC);
        }
        for (name, counts) in self.known {
            reader.lines += counts.count();
            reader.known.entry(name).or_default().merge(counts);
        }
        reader.other_text.insert(self.file, self.unknown);

        if ends_mid_line && let Some(source) = self.last_source {
            reader.sources[source].is_truncated = true;
            reader.notes.push(format!(
                "{} ends in the middle of line {}, so it may be truncated. No cause is concluded \
                 from the absence of later lines.",
                reader.files[self.file], self.line_number
            ));
        }
    }
}
