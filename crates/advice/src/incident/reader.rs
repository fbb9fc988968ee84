//! Streams files in bounded memory, and keeps the lines that matter.

use std::collections::BTreeMap;
use std::io::{self, BufRead};

use crate::incident::catalogue::{self, LogTopic, MessageClass, TopicWeight};
use crate::incident::fact::LogFact;
use crate::incident::line::{self, LogLevel, ServerLine, Writer};
use crate::incident::scan::FileScan;
use crate::incident::stack::StackTrace;
use crate::incident::tally::{LineGroup, LineTally};
use sim_scenario::listing::Origin;

const QUOTE_CHARS: usize = 320;
const ENTRIES_MAX: usize = 50_000;
const SOURCES_MAX: usize = 2_000;
/// Repeated lines are merged unless they are further apart, in milliseconds.
const REPEAT_GAP: i64 = 2_500;
const HALF_YEAR: i64 = 183 * 86_400_000;

/// A line of a log, or a run of equivalent lines.
#[derive(Debug, Clone)]
pub(super) struct LogEntry {
    pub(super) file: usize,
    pub(super) line: u64,
    pub(super) pid: u32,
    pub(super) writer: Writer,
    pub(super) at: i64,
    /// The time of the last repetition.
    pub(super) until: i64,
    pub(super) fact: LogFact,
    pub(super) text: String,
    pub(super) topic: Option<&'static LogTopic>,
    /// The number of lines in the run.
    pub(super) count: u64,
    /// The index in its source, once that is in order of time.
    pub(super) position: usize,
    /// Lines may have been left out before this one.
    pub(super) follows_gap: bool,
}

impl LogEntry {
    pub(super) fn is_about(&self, topic: &LogTopic) -> bool {
        self.topic.is_some_and(|it| it.name == topic.name)
    }

    pub(super) fn is_fatal(&self) -> bool {
        self.topic.is_some_and(|it| it.weight == TopicWeight::Fatal)
    }
}

/// The lines of one file that have the same prefix and section.
#[derive(Debug, Default)]
pub(super) struct LogSource {
    pub(super) name: String,
    pub(super) entries: Vec<LogEntry>,
    pub(super) is_truncated: bool,
    /// A signal handler's line, which takes its time from the next line.
    pub(super) signal: Option<LogEntry>,
    last_time: Option<i64>,
    /// The number of steps forward in time, less the number of steps back.
    direction: i64,
    /// The reader's number of gaps at the last line.
    gaps: u64,
}

impl LogSource {
    pub(super) fn is_newest_first(&self) -> bool {
        self.direction < 0
    }

    fn push(&mut self, entry: LogEntry) {
        let step = entry.at - self.last_time.unwrap_or(entry.at);
        // Without a year, New Year looks like a long step in the other direction.
        if line::has_year(entry.at) || step.abs() < HALF_YEAR {
            self.direction += step.signum();
        }
        self.last_time = Some(entry.at);

        if let Some(run) = self.run_of(&entry) {
            run.at = run.at.min(entry.at);
            run.until = run.until.max(entry.at);
            run.count += 1;
            return;
        }
        let signal = self.signal.take_if(|it| it.pid == entry.pid);
        if let Some(signal) = signal.filter(|_| entry.fact != LogFact::Starting) {
            let LogEntry { at, writer, .. } = entry;
            self.entries.push(LogEntry { at, until: at, writer, ..signal });
        }
        self.entries.push(entry);
    }

    /// Returns the recent entry that `entry` repeats.
    fn run_of(&mut self, entry: &LogEntry) -> Option<&mut LogEntry> {
        if !entry.fact.repeats() || entry.follows_gap {
            return None;
        }
        let is_newest_first = self.is_newest_first();
        let mut recent = self.entries.iter_mut().rev().take(6).take_while(|it| it.fact.repeats());
        let run = recent.find(|it| {
            it.fact == entry.fact
                && (it.pid, it.writer, it.topic) == (entry.pid, entry.writer, entry.topic)
        })?;
        let distance = if is_newest_first { run.at - entry.at } else { entry.at - run.until };
        (0..=REPEAT_GAP).contains(&distance).then_some(run)
    }
}

/// Collects the server logs in any number of files.
#[derive(Debug, Default)]
pub struct LogReader {
    pub(super) files: Vec<String>,
    pub(super) sources: Vec<LogSource>,
    pub(super) notes: Vec<String>,
    pub(super) origin: Option<Origin>,
    pub(super) lines: u64,
    pub(super) has_dropped: bool,
    /// The lines of each topic, by its name.
    pub(super) known: BTreeMap<&'static str, LineTally>,
    pub(super) unknown: LineTally,
    pub(super) stack_traces: Vec<StackTrace>,
    /// The unknown lines of each file that are not in a server's format.
    pub(super) other_text: BTreeMap<usize, LineTally>,
    /// The number of places so far at which lines may have been left out.
    pub(super) gaps: u64,
    index: BTreeMap<(usize, String), usize>,
    entries: usize,
}

/// The part of a file that is not a server's log.
#[derive(Debug)]
pub struct Remainder {
    /// The index of the file, for [`LogReader::hand_over`].
    pub file: usize,
    pub has_log: bool,
    /// Some lines are neither log lines nor headings.
    pub has_other_text: bool,
    /// The text without its log lines, or `None` if it exceeds the limit.
    pub text: Option<Vec<u8>>,
}

/// Returns true if `text` starts like a server's log.
#[must_use]
pub fn is_log(text: &[u8]) -> bool {
    let start = String::from_utf8_lossy(&text[..text.len().min(1 << 16)]);
    start.split(['\n', '\r']).any(|it| line::parse(&line::without_colours(it)).is_some())
}

impl LogReader {
    /// Reads a file, and returns up to `limit` bytes of the text that is not a log.
    ///
    /// # Errors
    /// Fails if reading fails.
    pub fn read(
        &mut self,
        name: &str,
        input: &mut dyn BufRead,
        limit: usize,
    ) -> io::Result<Remainder> {
        let file = self.files.len();
        self.files.push(printable(name));
        FileScan::run(self, file, input, limit)
    }

    /// Records that another reader accounts for the [`Remainder`] of a file. Otherwise, its lines
    /// are reported as not understood.
    pub fn hand_over(&mut self, file: usize) {
        self.other_text.remove(&file);
    }

    /// Adds a note to the report.
    pub fn note(&mut self, text: &str) {
        self.notes.push(printable(text));
    }

    pub(super) fn group(&self, file: usize, line: u64, level: LogLevel, text: &str) -> LineGroup {
        LineGroup { file: self.files[file].clone(), line, level, text: abridged(text), count: 1 }
    }

    pub(super) fn source(
        &mut self,
        file: usize,
        section: Option<&str>,
        label: &str,
    ) -> Option<usize> {
        let name = printable(match section {
            _ if !label.is_empty() => label,
            Some(section) => section,
            None => &self.files[file],
        });
        let key = (file, format!("{} {name}", section.unwrap_or_default()));
        if let Some(source) = self.index.get(&key) {
            return Some(*source);
        }
        if self.sources.len() == SOURCES_MAX {
            let note = format!("Only the first {SOURCES_MAX} logs were searched for incidents.");
            if !self.notes.contains(&note) {
                self.notes.push(note);
            }
            return None;
        }
        self.index.insert(key, self.sources.len());
        self.sources.push(LogSource { name, gaps: self.gaps, ..LogSource::default() });
        Some(self.sources.len() - 1)
    }

    /// Counts a record under its topic, or as not understood.
    fn account(
        &mut self,
        file: usize,
        line: u64,
        record: &ServerLine<'_>,
    ) -> Option<&'static LogTopic> {
        self.lines += 1;
        let topic = match catalogue::classify(&record.message, record.level) {
            MessageClass::Routine => return None,
            MessageClass::Known(topic) => Some(topic),
            MessageClass::Unknown => None,
        };
        let group = self.group(file, line, record.level, &record.message);
        match topic {
            Some(topic) => self.known.entry(&topic.name).or_default().add(group),
            None => self.unknown.add(group),
        }
        topic
    }

    pub(super) fn add(
        &mut self,
        source: Option<usize>,
        file: usize,
        line: u64,
        record: &ServerLine<'_>,
    ) {
        let topic = self.account(file, line, record);
        let Some(source) = source else { return };

        let message = &record.message;
        let fact = LogFact::of(message);
        let writer = if record.writer == Writer::Unstated { fact.writer() } else { record.writer };
        let last_pid = self.sources[source].entries.last().map(|it| it.pid);
        let is_same_process = record.pid.is_none() || record.pid == last_pid;
        let may_be_child = writer == Writer::Unstated
            && fact == LogFact::Other
            && (topic.is_none() || !is_same_process);
        if fact == LogFact::Starting {
            self.origin = Origin::of(message).or(self.origin);
        } else if writer == Writer::Child || may_be_child || message.starts_with("WARNING") {
            // Startup warnings can precede the banner, and would pass for lines of an older process.
            return;
        } else if self.origin.is_none()
            && (message.contains("PRIMARY") || message.contains("new primary"))
        {
            self.origin = Some(Origin::Valkey);
        }

        let source = &mut self.sources[source];
        let at = record.at.unwrap_or_default();
        let entry = LogEntry {
            file,
            line,
            pid: record.pid.or(last_pid).unwrap_or_default(),
            writer,
            at,
            until: at,
            fact,
            text: printable(message),
            topic,
            count: 1,
            position: 0,
            follows_gap: source.gaps != self.gaps,
        };
        if record.at.is_none() {
            if matches!(entry.fact, LogFact::Signal | LogFact::Crash) {
                source.signal = Some(entry);
            }
            return;
        }

        let before = source.entries.len();
        source.gaps = self.gaps;
        source.push(entry);
        self.entries += source.entries.len() - before;
        if self.entries > ENTRIES_MAX {
            self.compact();
        }
    }

    /// Frees half of the entries: first routine lines, then the oldest lines of the longest logs.
    fn compact(&mut self) {
        for source in &mut self.sources {
            let is_routine: Vec<bool> =
                source.entries.iter().map(|it| it.fact == LogFact::Other).collect();
            let mut index: usize = 0;
            source.entries.retain(|_| {
                let around = is_routine.get(index.saturating_sub(2)..index + 3);
                index += 1;
                around.is_none_or(|around| around.contains(&false))
            });
        }
        self.entries = self.sources.iter().map(|it| it.entries.len()).sum();
        while self.entries > ENTRIES_MAX / 2 {
            let Some(longest) = self.sources.iter_mut().max_by_key(|it| it.entries.len()) else {
                break;
            };
            let dropped = longest.entries.len().div_ceil(2);
            if longest.is_newest_first() {
                longest.entries.truncate(longest.entries.len() - dropped);
            } else {
                longest.entries.drain(..dropped);
            }
            self.entries -= dropped;
            self.has_dropped = true;
        }
        self.sources.iter_mut().for_each(|source| source.entries.shrink_to_fit());
    }
}

/// Shortens a long message in the middle, because the reason is often at its end.
fn abridged(text: &str) -> String {
    let text = text.trim().replace('\t', " ");
    if text.chars().count() <= QUOTE_CHARS {
        return printable(&text);
    }
    let chars: Vec<char> = text.chars().collect();
    let half = QUOTE_CHARS / 2 - 1;
    let kept = chars[..half].iter().chain(&['…']).chain(&chars[chars.len() - half..]);
    printable(&kept.collect::<String>())
}

pub(super) fn printable(text: &str) -> String {
    // This runs for every relevant line, and nearly all of them are plain ASCII.
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
        return text[..text.len().min(QUOTE_CHARS)].to_owned();
    }

    let is_bidi = |c: &char| matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    text.chars().filter(|c| !c.is_control() && !is_bidi(c)).take(QUOTE_CHARS).collect()
}
