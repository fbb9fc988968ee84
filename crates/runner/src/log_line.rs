//! Finds a server's log record in a line, behind whatever a log collector has put before it.

use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use serde_json::Value;

/// Stands in for a missing year. It is a leap year, and earlier than any real log.
const PLACEHOLDER_YEAR: &str = "1904";
/// A time between [`PLACEHOLDER_YEAR`] and 1970, in milliseconds.
const MIN_DATED_TIMESTAMP: i64 = -1_000_000_000_000;

/// The severity of a log line, the highest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    Warning,
    Notice,
    Unspecified,
    /// `verbose` or `debug`.
    Verbose,
}

/// The role letter of a log line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogRole {
    Master,
    Replica,
    /// A forked child, or a server that has not stored its pid yet.
    Child,
    Sentinel,
    /// The format has no role.
    Unspecified,
}

#[derive(Debug, PartialEq, Eq)]
pub struct ServerLine<'t> {
    /// The pod, container or host that the prefix names.
    pub label: String,
    pub pid: Option<u32>,
    pub level: LogLevel,
    pub role: LogRole,
    /// Milliseconds since 1970 on the server's clock. A signal handler's line has no local time.
    pub at: Option<i64>,
    pub message: Cow<'t, str>,
}

impl ServerLine<'_> {
    /// Splits off a further record, which follows in the same line if a paste lost its line ends.
    pub fn split_off_next(&mut self) -> Option<ServerLine<'static>> {
        let (prefix, next) = parse_legacy(&self.message)?;
        let message = next.message.into_owned().into();
        let next = ServerLine { label: self.label.clone(), message, ..next };
        self.message = prefix.trim_end().to_owned().into();
        Some(next)
    }
}

/// Returns false for the time of a line that has no year.
#[must_use]
pub fn has_year(at: i64) -> bool {
    at > MIN_DATED_TIMESTAMP
}

#[must_use]
pub fn parse(line: &str) -> Option<ServerLine<'_>> {
    let structured = line.find('{').and_then(|start| parse_json(&line[..start], &line[start..]));
    structured
        .or_else(|| parse_legacy(line).map(|(_, record)| record))
        .or_else(|| parse_signal_handler(line))
        .or_else(|| parse_logfmt(line))
        .or_else(|| parse_syslog(line))
}

/// Parses `1:M 04 May 2026 03:12:21.410 * message`, and also returns the text before it. The pid,
/// the role and the year are optional.
pub(crate) fn parse_legacy(line: &str) -> Option<(&str, ServerLine<'_>)> {
    // The prefix is arbitrary, so look for a level mark between spaces and parse backwards from it.
    let bytes = line.as_bytes();
    for (mark_index, mark) in bytes.iter().enumerate().skip(2) {
        let level = match mark {
            b'#' => LogLevel::Warning,
            b'*' => LogLevel::Notice,
            b'-' | b'.' => LogLevel::Verbose,
            _ => continue,
        };
        if bytes[mark_index - 1] != b' '
            || bytes.get(mark_index + 1).is_some_and(|next| *next != b' ')
        {
            continue;
        }

        let Some((before_time, at)) = trailing_time(&line[..mark_index - 1]) else { continue };
        let (prefix, pid, role) = trailing_process(before_time.trim_end());

        // A single word, such as a number, only counts as a time after a role letter.
        let time = &line[before_time.len()..mark_index - 1];
        if role == LogRole::Unspecified && !time.contains(' ') {
            continue;
        }
        // Other programs also put a hyphen after the time, so the verbose marks need a pid.
        if pid.is_none() && level == LogLevel::Verbose {
            continue;
        }

        let message = line[mark_index + 1..].trim_start().into();
        let record = ServerLine { label: label(prefix), pid, level, role, at: Some(at), message };
        return Some((prefix, record));
    }
    None
}

/// Splits a time of four, three or one words from the end of `text`.
fn trailing_time(text: &str) -> Option<(&str, i64)> {
    [4, 3, 1].into_iter().find_map(|words| {
        let start = text.rmatch_indices(' ').nth(words - 1).map_or(0, |(space, _)| space + 1);
        Some((&text[..start], parse_timestamp(&text[start..])?))
    })
}

/// Splits `1:M`, `M`, or the `[1]` of Redis 2 and of Windows builds, from the end of `text`.
fn trailing_process(text: &str) -> (&str, Option<u32>, LogRole) {
    if let Some((prefix, pid)) = text.strip_suffix(']').and_then(|rest| rest.rsplit_once('['))
        && let Ok(pid) = pid.parse()
    {
        return (prefix, Some(pid), LogRole::Unspecified);
    }
    let role = match text.rsplit([':', ' ']).next() {
        Some("M") => LogRole::Master,
        Some("S") => LogRole::Replica,
        Some("C") => LogRole::Child,
        Some("X") => LogRole::Sentinel,
        _ => return (text, None, LogRole::Unspecified),
    };
    let (prefix, pid) = trailing_pid(text[..text.len() - 1].trim_end_matches(':'));
    (prefix, pid, role)
}

fn trailing_pid(text: &str) -> (&str, Option<u32>) {
    let prefix = text.trim_end_matches(|c: char| c.is_ascii_digit());
    (prefix, text[prefix.len()..].parse().ok())
}

/// Parses `1:signal-handler (1777864341) message`.
fn parse_signal_handler(line: &str) -> Option<ServerLine<'_>> {
    let (before, rest) = line.split_once(":signal-handler (")?;
    let (prefix, pid) = trailing_pid(before);
    Some(ServerLine {
        label: label(prefix),
        pid,
        level: LogLevel::Warning,
        role: LogRole::Master,
        at: None,
        message: rest.split_once(')')?.1.trim_start().into(),
    })
}

/// Parses `May  4 03:12:21 host redis[1]: message`, the result of `syslog-enabled yes`.
fn parse_syslog(line: &str) -> Option<ServerLine<'_>> {
    let (head, message) = match line.split_once("]: ") {
        Some(parts) => parts,
        None => (line.strip_suffix("]:")?, ""),
    };
    let (prefix, pid) = head.rsplit_once('[')?;
    let words: Vec<&str> = prefix.split_whitespace().collect();

    let program = words.last()?;
    let is_server = program.contains("redis") || program.contains("valkey");
    if !is_server || program.contains("exporter") || prefix.contains("kernel:") {
        return None;
    }

    // The time is in ISO 8601, or in the traditional format without a year.
    let at = match words[..] {
        [time, ..] if time.contains('T') => parse_timestamp(time)?,
        [month, day, time, ..] => parse_timestamp(&format!("{day} {month} {time}"))?,
        _ => return None,
    };
    Some(ServerLine {
        label: label(prefix),
        pid: Some(pid.parse().ok()?),
        level: LogLevel::Unspecified,
        role: LogRole::Unspecified,
        at: Some(at),
        message: message.into(),
    })
}

/// Returns the text that Docker or journald has wrapped in JSON, or else the line itself.
#[must_use]
pub fn unwrap_json(line: &str) -> Cow<'_, str> {
    if let Some(start) = line.find('{')
        && let Ok(object) = serde_json::from_str::<Value>(&line[start..])
        && let Some(text) = first_string(&object, &["log", "MESSAGE"])
    {
        return without_colours(text.trim_end()).into_owned().into();
    }
    line.into()
}

/// Returns the first of these fields that is a string.
fn first_string<'v>(object: &'v Value, fields: &[&str]) -> Option<&'v str> {
    fields.iter().find_map(|field| object[field].as_str())
}

/// Parses Valkey's JSON format, or a line that Docker or journald has wrapped in JSON.
fn parse_json(prefix: &str, text: &str) -> Option<ServerLine<'static>> {
    let object: Value = serde_json::from_str(text).ok()?;

    // Valkey's own format.
    if let Some(role) = object["role"].as_str()
        && let Some(time) = object["timestamp"].as_str()
    {
        return Some(ServerLine {
            label: label(prefix),
            pid: object["pid"].as_u64()?.try_into().ok(),
            level: parse_level(object["level"].as_str().unwrap_or_default()),
            role: parse_role(role),
            at: Some(parse_timestamp(time)?),
            message: object["message"].as_str()?.to_owned().into(),
        });
    }

    // A collector's wrapper around a line in any format.
    let wrapped = first_string(&object, &["log", "MESSAGE", "message"])?;
    let inner = parse(wrapped.trim_end())?;
    let label = match first_string(&object, &["podName", "pod", "_HOSTNAME"]) {
        Some(name) => name.to_owned(),
        None => label(prefix),
    };
    Some(ServerLine { label, message: inner.message.into_owned().into(), ..inner })
}

/// Parses `pid=1 role=primary timestamp="…" level=notice message="…"`.
fn parse_logfmt(line: &str) -> Option<ServerLine<'_>> {
    let (before, rest) = line.split_once(" role=")?;
    let (prefix, pid) = before.rsplit_once("pid=")?;
    let (role, rest) = rest.split_once(" timestamp=\"")?;
    let (time, rest) = rest.split_once('"')?;
    let (severity, message) = rest.split_once(" message=\"")?;
    Some(ServerLine {
        label: label(prefix),
        pid: pid.parse().ok(),
        level: parse_level(severity.trim_start_matches(" level=")),
        role: parse_role(role),
        at: Some(parse_timestamp(time)?),
        message: message.strip_suffix('"').unwrap_or(message).into(),
    })
}

fn parse_level(name: &str) -> LogLevel {
    match name {
        "warning" => LogLevel::Warning,
        "notice" => LogLevel::Notice,
        "verbose" | "info" | "debug" => LogLevel::Verbose,
        _ => LogLevel::Unspecified,
    }
}

fn parse_role(role: &str) -> LogRole {
    match role {
        "primary" | "master" => LogRole::Master,
        "replica" | "slave" => LogRole::Replica,
        "sentinel" => LogRole::Sentinel,
        _ => LogRole::Child,
    }
}

/// Parses the three formats of `log-timestamp-format`, and that of Redis 4 and older.
fn parse_timestamp(text: &str) -> Option<i64> {
    let at = if text.contains(' ') {
        let time = match DateTime::strptime("%d %b %Y %H:%M:%S%.f", text) {
            Ok(time) if time.year() >= 1000 => time,
            _ => DateTime::strptime("%Y %d %b %H:%M:%S%.f", format!("{PLACEHOLDER_YEAR} {text}"))
                .ok()?,
        };
        TimeZone::UTC.to_timestamp(time).ok()?
    } else if text.contains('T') {
        text.parse().ok()?
    } else {
        jiff::Timestamp::from_millisecond(text.parse().ok()?).ok()?
    };
    Some(at.as_millisecond())
}

/// Returns the words of a prefix that name the source, without dates, times and pids.
fn label(prefix: &str) -> String {
    let words =
        prefix.split_whitespace().map(strip_decorations).filter(|word| is_source_name(word));
    words.take(3).collect::<Vec<_>>().join(" ")
}

/// Strips the brackets, quotes and numbers that collectors put around a name.
fn strip_decorations(word: &str) -> &str {
    let mut word = word.trim_start_matches(['[', '"', '\'', '`']);

    // `grep -n` puts the file name and the line number before the line.
    if let Some((file, number)) = word.trim_end_matches(':').rsplit_once(':')
        && file.contains(".log")
        && number.parse::<u64>().is_ok()
    {
        word = file;
    }

    // Syslog writes `program[pid]:`.
    if let Some((program, _)) = word.split_once('[') {
        word = program;
    }
    word = word.trim_end_matches([']', ':', '|']);

    // `kubectl logs --prefix` writes `[pod/name/container]`.
    word.strip_prefix("pod/").and_then(|path| path.split('/').next()).unwrap_or(word)
}

fn is_source_name(word: &str) -> bool {
    const NOISE_WORDS: &str = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec Mon Tue Wed Thu Fri Sat \
                         Sun UTC stdout stderr F P";

    // An address would otherwise pass for a time.
    if word.parse::<SocketAddr>().is_ok() || word.parse::<IpAddr>().is_ok() {
        return true;
    }
    let is_time = word.chars().all(|c| c.is_ascii_digit() || "-+:.,/TZ>*│".contains(c));
    !is_time && !NOISE_WORDS.split(' ').any(|noise| noise == word)
}

/// Removes ANSI colour codes, which stern and Docker Compose add.
#[must_use]
pub fn without_colours(line: &str) -> Cow<'_, str> {
    if !line.contains('\x1b') {
        return line.into();
    }
    anstream::adapter::strip_str(line).to_string().into()
}
