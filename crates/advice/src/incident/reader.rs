//! Streams files in bounded memory, and keeps the lines that matter.

use std::collections::BTreeMap;
use std::io::{self, BufReader, Read};

use encoding_rs_io::DecodeReaderBytes;

use crate::incident::catalogue::{self, LogSeverity, LogTopic, MessageClass};
use crate::incident::counts::{LineCounts, LineGroup};
use crate::incident::scan::FileScan;
use crate::incident::stack::StackTrace;
use sim_analysis::server_log::fact::LogFact;
use sim_runner::log_line::{self, LogLevel, LogRole, ServerLine};
use sim_scenario::capture::LoggedLoads;
use sim_scenario::listing::Origin;
use sim_scenario::{Passwords, draft};

const READ_BUFFER_BYTES: usize = 1 << 16;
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
    pub(super) role: LogRole,
    pub(super) level: LogLevel,
    pub(super) at: i64,
    /// The time of the last repetition.
    pub(super) last_repeated_at: i64,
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
        self.topic.is_some_and(|known| known.name == topic.name)
    }

    pub(super) fn is_fatal(&self) -> bool {
        self.topic.is_some_and(|topic| topic.weight == LogSeverity::Fatal)
    }

    /// Returns true if a master becomes a replica in this line.
    pub(super) fn is_demotion(&self) -> bool {
        matches!(self.fact, LogFact::BecameReplica(_)) && self.role == LogRole::Master
    }

    /// Returns the address of the master that a replica connects to in this line.
    pub(super) fn master_address(&self) -> Option<&str> {
        match &self.fact {
            LogFact::Connecting(address) => Some(address),
            _ => None,
        }
    }

    fn is_equivalent(&self, other: &LogEntry) -> bool {
        self.fact == other.fact
            && self.pid == other.pid
            && self.role == other.role
            && self.topic == other.topic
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

    /// Appends an entry, or merges it into a recent one that it repeats.
    fn push(&mut self, entry: LogEntry) {
        self.track_direction(entry.at);

        if let Some(repeated) = self.find_repeated_entry(&entry) {
            repeated.at = repeated.at.min(entry.at);
            repeated.last_repeated_at = repeated.last_repeated_at.max(entry.at);
            repeated.count += 1;
            return;
        }

        // A signal handler's line takes its time and role from the next line of the same process.
        let pending_signal = self.signal.take_if(|signal| signal.pid == entry.pid);
        if let Some(signal) = pending_signal
            && entry.fact != LogFact::Starting
        {
            let LogEntry { at, role, .. } = entry;
            self.entries.push(LogEntry { at, last_repeated_at: at, role, ..signal });
        }
        self.entries.push(entry);
    }

    fn track_direction(&mut self, at: i64) {
        let step = at - self.last_time.unwrap_or(at);
        // Without a year, New Year looks like a long step in the other direction.
        if log_line::has_year(at) || step.abs() < HALF_YEAR {
            self.direction += step.signum();
        }
        self.last_time = Some(at);
    }

    /// Drops the routine entries, except for the two around each other entry and the last two.
    fn drop_routine_entries(&mut self) {
        let is_relevant: Vec<bool> =
            self.entries.iter().map(|entry| entry.fact != LogFact::Other).collect();
        let mut index: usize = 0;
        self.entries.retain(|_| {
            let window = is_relevant.get(index.saturating_sub(2)..index + 3);
            index += 1;
            window.is_none_or(|window| window.contains(&true))
        });
    }

    /// Drops the older half of the entries, and returns their number.
    fn drop_older_half(&mut self) -> usize {
        let dropped = self.entries.len().div_ceil(2);
        if self.is_newest_first() {
            self.entries.truncate(self.entries.len() - dropped);
        } else {
            self.entries.drain(..dropped);
        }
        dropped
    }

    /// Returns the recent entry that `entry` repeats.
    fn find_repeated_entry(&mut self, entry: &LogEntry) -> Option<&mut LogEntry> {
        if !entry.fact.can_repeat() || entry.follows_gap {
            return None;
        }
        let is_newest_first = self.is_newest_first();
        let mut recent =
            self.entries.iter_mut().rev().take(6).take_while(|run| run.fact.can_repeat());
        let run = recent.find(|run| run.is_equivalent(entry))?;

        let distance =
            if is_newest_first { run.at - entry.at } else { entry.at - run.last_repeated_at };
        (0..=REPEAT_GAP).contains(&distance).then_some(run)
    }
}

/// Collects the server logs in any number of files.
#[derive(Debug, Default)]
pub struct LogReader {
    pub(super) files: Vec<String>,
    pub(super) sources: Vec<LogSource>,
    pub(super) notes: Vec<String>,
    pub origin: Option<Origin>,
    pub loads: LoggedLoads,
    /// The passwords of the other files, which the lines of a log may repeat.
    pub other_passwords: Passwords,
    pub(super) lines: u64,
    pub(super) has_dropped: bool,
    /// The lines of each topic, by its name.
    pub(super) known: BTreeMap<&'static str, LineCounts>,
    pub(super) unknown: LineCounts,
    pub(super) stack_traces: Vec<StackTrace>,
    /// The unknown lines of each file that are not in a server's format.
    pub(super) other_text: BTreeMap<usize, LineCounts>,
    /// The number of places so far at which lines may have been left out.
    pub(super) gaps: u64,
    index: BTreeMap<(usize, String), usize>,
    entries: usize,
}

/// The part of a file that is not a server's log.
#[derive(Debug)]
pub struct NonLogText {
    /// The index of the file, for [`LogReader::mark_remainder_handled`].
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
    let start = draft::decode(&text[..text.len().min(1 << 16)]);
    start.lines().any(|text| log_line::parse(&log_line::without_colours(text)).is_some())
}

impl LogReader {
    /// Reads a file, and returns up to `limit` bytes of the text that is not a log.
    ///
    /// # Errors
    /// Fails if reading fails.
    pub fn read(
        &mut self,
        name: &str,
        input: &mut dyn Read,
        limit: usize,
    ) -> io::Result<NonLogText> {
        let file = self.files.len();
        self.files.push(printable(name));
        // This transcodes a file that has a byte-order mark, and passes any other through.
        let mut input = BufReader::with_capacity(READ_BUFFER_BYTES, DecodeReaderBytes::new(input));
        FileScan::run(self, file, &mut input, limit)
    }

    /// Records that another reader accounts for the [`NonLogText`] of a file. Otherwise, its lines
    /// are reported as not understood.
    pub fn mark_remainder_handled(&mut self, file: usize) {
        self.other_text.remove(&file);
    }

    /// Returns the passwords that the kept lines announce.
    #[must_use]
    pub fn passwords(&self) -> Passwords {
        let mut passwords = Passwords::default();
        for counts in self.known.values().chain([&self.unknown]).chain(self.other_text.values()) {
            for group in counts.groups() {
                passwords.learn(&group.text);
            }
        }
        passwords
    }

    /// Adds a note to the report.
    pub fn note(&mut self, text: &str) {
        self.notes.push(printable(text));
    }

    pub(super) fn group(&self, file: usize, line: u64, level: LogLevel, text: &str) -> LineGroup {
        LineGroup {
            file: self.files[file].clone(),
            line,
            level,
            text: truncate_middle(text),
            count: 1,
        }
    }

    /// Finds or creates the source for lines with this section and prefix, and returns its index.
    /// Returns `None` if there are too many sources.
    pub(super) fn source(
        &mut self,
        file: usize,
        section: Option<&str>,
        label: &str,
    ) -> Option<usize> {
        let name = if label.is_empty() { section.unwrap_or(&self.files[file]) } else { label };
        let name = printable(name);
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

        let source = self.sources.len();
        self.index.insert(key, source);
        self.sources.push(LogSource { name, gaps: self.gaps, ..LogSource::default() });
        Some(source)
    }

    /// Counts a record under its topic, or as not understood.
    fn count_by_topic(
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

    /// Counts a record, and keeps it in `source` if the server's main process wrote it.
    pub(super) fn add(
        &mut self,
        source: Option<usize>,
        file: usize,
        line: u64,
        record: &ServerLine<'_>,
    ) {
        let topic = self.count_by_topic(file, line, record);
        let Some(source) = source else { return };

        let message = &record.message;
        self.loads.read_line(message);
        let fact = LogFact::of(message);
        let role =
            if record.role == LogRole::Unspecified { fact.implied_role() } else { record.role };
        let last_pid = self.sources[source].entries.last().map(|entry| entry.pid);

        // A startup is always kept, since it begins a new process.
        if fact != LogFact::Starting {
            // In a format without roles, only the message and the pid can rule out a forked child.
            let is_same_process = record.pid.is_none() || record.pid == last_pid;
            let is_from_server = match role {
                LogRole::Child => false,
                LogRole::Unspecified => {
                    fact != LogFact::Other || (topic.is_some() && is_same_process)
                }
                _ => true,
            };
            // Startup warnings can precede the banner, and would pass for lines of an older process.
            if !is_from_server || message.starts_with("WARNING") {
                return;
            }
        }
        self.detect_origin(&fact, message);

        let at = record.at.unwrap_or_default();
        let entry = LogEntry {
            file,
            line,
            pid: record.pid.or(last_pid).unwrap_or_default(),
            role,
            level: record.level,
            at,
            last_repeated_at: at,
            fact,
            text: printable(message),
            topic,
            count: 1,
            // `order::normalise` numbers the entries later.
            position: 0,
            follows_gap: self.sources[source].gaps != self.gaps,
        };
        if record.at.is_some() {
            self.store(source, entry);
        } else if matches!(entry.fact, LogFact::Signal | LogFact::Crash) {
            // A signal handler's line has no time, so it waits for the next line.
            self.sources[source].signal = Some(entry);
        }
    }

    /// Recognises the server from its banner, or else from Valkey's wording.
    fn detect_origin(&mut self, fact: &LogFact, message: &str) {
        if matches!(fact, LogFact::Starting) {
            self.origin = Origin::of(message).or(self.origin);
        } else if self.origin.is_none()
            && (message.contains("PRIMARY") || message.contains("new primary"))
        {
            self.origin = Some(Origin::Valkey);
        }
    }

    fn store(&mut self, source: usize, entry: LogEntry) {
        let source = &mut self.sources[source];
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
            source.drop_routine_entries();
        }
        self.entries = self.sources.iter().map(|source| source.entries.len()).sum();

        while self.entries > ENTRIES_MAX / 2 {
            let longest = self.sources.iter_mut().max_by_key(|source| source.entries.len());
            let Some(longest) = longest else { break };
            self.entries -= longest.drop_older_half();
            self.has_dropped = true;
        }

        for source in &mut self.sources {
            source.entries.shrink_to_fit();
        }
    }
}

/// Shortens a long message in the middle, because the reason is often at its end.
fn truncate_middle(text: &str) -> String {
    let text = text.trim().replace('\t', " ");
    if text.chars().count() <= QUOTE_CHARS {
        return printable(&text);
    }

    // The middle may have the word that announces a password.
    let text = Passwords::default().quote(&text);
    let chars: Vec<char> = text.chars().collect();
    if chars.len() <= QUOTE_CHARS {
        return printable(&text);
    }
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
