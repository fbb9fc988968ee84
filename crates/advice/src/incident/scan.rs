//! Reads one file, and accounts for each of its lines.

use std::collections::BTreeMap;
use std::io::{self, BufRead};

use crate::incident::catalogue::{self, LogTopic, MessageClass, TopicWeight};
use crate::incident::chunks::{ChunkKind, LineChunks};
use crate::incident::creation::{self, CreationScan};
use crate::incident::fact::LogFact;
use crate::incident::line::{self, LogLevel, ServerLine};
use crate::incident::reader::{LogReader, Remainder, printable};
use crate::incident::stack::StackScan;
use crate::incident::surroundings::{self, OtherLine};
use crate::incident::tally::{LineGroup, LineTally};

#[derive(Debug, Default)]
pub(super) struct FileScan {
    file: usize,
    number: u64,
    section: Option<String>,
    last_source: Option<usize>,
    has_log: bool,
    /// The last record had the prefix of a collector.
    is_collected: bool,
    is_in_bug_report: bool,
    stack: StackScan,
    creation: CreationScan,
    /// A parser's error and its line number. The next two lines are the bad input and the reason.
    parse_error: Option<(&'static LogTopic, u64)>,
    /// Text that may be a listing has appeared since the last log line.
    is_in_other_text: bool,
    /// The lines that are not in a server's format. They only count if the file is a log.
    known: BTreeMap<&'static str, LineTally>,
    unknown: LineTally,
}

impl FileScan {
    pub(super) fn run(
        reader: &mut LogReader,
        file: usize,
        input: &mut dyn BufRead,
        limit: usize,
    ) -> io::Result<Remainder> {
        let mut scan = FileScan { file, ..FileScan::default() };
        let mut chunks = LineChunks::default();
        let mut original = Vec::new();
        let mut rest = Vec::new();
        let mut is_consumed = false;
        while let Some(kind) = chunks.advance(input)? {
            let text = chunks.text();
            let text = text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']);
            match kind {
                ChunkKind::Line => is_consumed = scan.line(reader, text),
                ChunkKind::Overflow if is_consumed && !text.trim().is_empty() => {
                    let group = scan.group(reader, "(the rest of a line of more than 8 kB)");
                    reader.unknown.add(group);
                }
                ChunkKind::Overflow | ChunkKind::Terminator => {}
            }

            if rest.len() <= limit && kind != ChunkKind::Terminator {
                if !is_consumed {
                    rest.extend_from_slice(text.as_bytes());
                }
                // An empty line keeps the line numbers of a listing in the same file.
                if !chunks.is_open {
                    rest.push(b'\n');
                }
            }
            if !scan.has_log {
                if original.len() > limit {
                    break;
                }
                original.extend_from_slice(&chunks.bytes);
            }
        }

        // redis-cli's output alone is left to the listing reader, which also checks its layout.
        let has_log = scan.has_log || scan.known.keys().any(|name| creation::is_script_wait(name));
        let has_other_text = scan.unknown.count() > 0;
        if has_log {
            scan.finish(reader, chunks.is_open);
        }
        let text = Some(if has_log { rest } else { original }).filter(|it| it.len() <= limit);
        Ok(Remainder { file, has_log, has_other_text, text })
    }

    /// Accounts for a line. Returns false if it may belong to a listing.
    fn line(&mut self, reader: &mut LogReader, text: &str) -> bool {
        self.number += 1;
        let text = line::without_colours(text.trim_end());
        let Some(mut record) = line::parse(&text) else {
            return self.other_line(reader, &line::unwrapped(&text));
        };
        while let Some(next) = record.split_off_next() {
            self.record(reader, &record);
            record = next;
        }
        self.record(reader, &record);
        true
    }

    fn record(&mut self, reader: &mut LogReader, record: &ServerLine<'_>) {
        self.follow_stack(reader, &record.message);
        self.has_log = true;
        self.is_in_other_text = false;
        if self.is_in_bug_report && LogFact::of(&record.message) == LogFact::Starting {
            self.is_in_bug_report = false;
        }
        self.is_collected = !record.label.is_empty();

        // Journald puts its prefix before the raw lines of a bug report, and stack dumps are records.
        let message = &record.message;
        let is_raw = record.level == LogLevel::Unstated && LogFact::of(message) == LogFact::Other;
        let is_detail = self.is_in_bug_report
            && (is_raw || catalogue::classify(message, record.level) == MessageClass::Unknown);
        if is_detail || (is_raw && message.contains(" BUG REPORT START")) {
            self.is_in_bug_report = !message.contains("REPORT END");
            self.count(reader, "bug-report", message);
            return;
        }

        let source = reader.source(self.file, self.section.as_deref(), &record.label);
        self.last_source = source.or(self.last_source);
        reader.add(source, self.file, self.number, record);
    }

    fn other_line(&mut self, reader: &mut LogReader, text: &str) -> bool {
        self.follow_stack(reader, text);
        if let Some(topic) = creation::ended_wait(text) {
            self.known.remove(topic);
        }
        if self.creation.is_plan(text) {
            return true;
        }

        let class = match (surroundings::classify(text), self.parse_error) {
            (OtherLine::Unknown, Some((topic, line))) if self.number <= line + 2 => {
                OtherLine::Known(topic)
            }
            (class, _) => class,
        };
        // A bug report itself suggests commands for its hex dump.
        let is_boundary =
            (text.starts_with("$ ") && !text.contains("/dump.")) || text.starts_with("```");
        if is_boundary || matches!(class, OtherLine::Heading(Some(_))) {
            self.is_in_bug_report = false;
        }

        match class {
            OtherLine::Blank => self.is_in_bug_report,
            OtherLine::Known(topic) => {
                if topic.name == "bug-report" && (text.contains("===") || text.contains("---")) {
                    self.is_in_bug_report = !text.contains("REPORT END");
                }
                if text.contains(" file, at line ") {
                    self.parse_error = Some((topic, self.number));
                }
                self.has_log |= topic.weight != TopicWeight::Remark
                    && !creation::is_wait(&topic.name)
                    && !text.starts_with("[ERR]");
                self.count(reader, &topic.name, text);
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
            OtherLine::Unknown => {
                // In a paste, the text may stand for omitted lines or introduce another log.
                if !self.is_collected {
                    reader.gaps += 1;
                }
                self.is_in_other_text = true;
                let mut group = self.group(reader, text);
                if catalogue::is_alarming(&text.to_lowercase()) {
                    group.level = LogLevel::Warning;
                }
                self.unknown.add(group);
                false
            }
        }
    }

    fn follow_stack(&mut self, reader: &mut LogReader, text: &str) {
        self.stack.line(&reader.files[self.file], self.number, text, &mut reader.stack_traces);
    }

    fn count(&mut self, reader: &LogReader, topic: &'static str, text: &str) {
        let group = self.group(reader, text);
        self.known.entry(topic).or_default().add(group);
    }

    fn group(&self, reader: &LogReader, text: &str) -> LineGroup {
        reader.group(self.file, self.number, LogLevel::Unstated, text)
    }

    fn finish(mut self, reader: &mut LogReader, ends_in_line: bool) {
        self.stack.finish(&mut reader.stack_traces);
        if self.last_source.is_some() {
            self.known.remove(creation::SETUP);
        }
        for (name, tally) in self.known {
            reader.lines += tally.count();
            reader.known.entry(name).or_default().merge(tally);
        }
        reader.other_text.insert(self.file, self.unknown);

        if let Some(source) = self.last_source.filter(|_| ends_in_line) {
            reader.sources[source].is_truncated = true;
            reader.notes.push(format!(
                "{} ends in the middle of line {}, so it may be truncated. No cause is concluded \
                 from the absence of later lines.",
                reader.files[self.file], self.number
            ));
        }
    }
}
