//! Parsing and validation of directive values.

use std::fmt;
use std::net::IpAddr;

use sim_core::text::number;
use sim_core::{ByRelease, Release, Since};
use sim_store::commands::EventClass;

/// The client classes that `client-output-buffer-limit` accepts.
pub(super) const CLIENT_CLASSES: [&str; 4] = ["normal", "replica", "slave", "pubsub"];

/// The kind of value that a directive accepts.
#[derive(Debug, Clone, Copy)]
pub enum SettingKind {
    YesNo,
    /// Accepts only `no`, because `yes` requires a feature that the simulated build does not have.
    OnlyNo,
    /// An integer in an inclusive range.
    Integer(i64, i64),
    /// A byte count in an inclusive range, with an optional unit.
    Bytes(i64, i64),
    /// One of a fixed set of words.
    Choice(&'static [&'static str]),
    Text,
    /// A directory path, which is always assumed to exist.
    Directory,
    /// A file name without a directory.
    FileName,
    /// An IP address or the empty string.
    Address,
    /// A list of save points, each given as a number of seconds and a number of changes.
    SavePoints,
    /// One or more `<class> <hard limit> <soft limit> <seconds>` groups.
    OutputLimits,
    /// One or more of these options of SHUTDOWN.
    ShutdownOptions(&'static [&'static str]),
    /// Keyspace notification flags. `check_events` validates them, as they depend on the release.
    Events,
    /// Accepts only the empty string, because `replicaof` is not allowed in cluster mode.
    OnlyEmpty,
}

/// A parsed directive value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DirectiveValue<'a> {
    Flag(bool),
    Number(i64),
    Text(&'a str),
    SavePoints(Vec<SavePoint>),
}

/// A `save` point: an RDB file is written once both thresholds are reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SavePoint {
    /// The number of seconds since the last save.
    pub(crate) seconds: i64,
    /// The number of changes since the last save.
    pub(crate) changes: u64,
}

/// The `appendfsync` policy for the append-only file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendFsync {
    /// Fsync before sending any reply.
    Always,
    /// Fsync once per second.
    EverySecond,
    /// Leave flushing to the kernel.
    No,
}

/// The reason why a value is invalid. `Display` prints it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mismatch {
    /// A reason that Redis reports in its error reply.
    #[doc(hidden)]
    Reported(String),
    /// A reason that Redis does not report, in the simulator's own words.
    #[doc(hidden)]
    Unreported(&'static str),
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Mismatch::Reported(text) => text,
            Mismatch::Unreported(text) => text,
        })
    }
}

/// Formats a boolean as `yes` or `no`.
#[must_use]
pub(crate) const fn yes_no(on: bool) -> &'static str {
    if on { "yes" } else { "no" }
}

impl fmt::Display for DirectiveValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DirectiveValue::Flag(on) => f.write_str(yes_no(*on)),
            DirectiveValue::Number(number) => number.fmt(f),
            DirectiveValue::Text(text) => f.write_str(text),
            DirectiveValue::SavePoints(points) => {
                let pairs: Vec<String> =
                    points.iter().map(|p| format!("{} {}", p.seconds, p.changes)).collect();
                f.write_str(&pairs.join(" "))
            }
        }
    }
}

impl SettingKind {
    /// Parses a value of this kind.
    ///
    /// # Errors
    /// Returns an error if the value is malformed or out of range.
    pub fn parse(self, text: &str) -> Result<DirectiveValue<'_>, Mismatch> {
        match self {
            SettingKind::YesNo | SettingKind::OnlyNo => self.parse_flag(text),
            SettingKind::Integer(low, high) => {
                let number = number::parse(text.as_bytes())
                    .ok_or_else(|| redis_error("argument couldn't be parsed into an integer"))?;
                check_range(number, low, high)
            }
            SettingKind::Bytes(low, high) => {
                let bytes = number::parse_bytes(text)
                    .filter(|&bytes| bytes >= 0)
                    .ok_or_else(|| redis_error("argument must be a memory value"))?;
                check_range(bytes, low, high)
            }
            SettingKind::Choice(words) => parse_choice(text, words),
            SettingKind::SavePoints => save_points(text).map(DirectiveValue::SavePoints),
            _ => self.check_text(text).map(|()| DirectiveValue::Text(text)),
        }
    }

    fn parse_flag(self, text: &str) -> Result<DirectiveValue<'static>, Mismatch> {
        let on = match text.to_ascii_lowercase().as_str() {
            "yes" => true,
            "no" => false,
            _ => return Err(redis_error("argument must be 'yes' or 'no'")),
        };
        match (self, on) {
            (SettingKind::OnlyNo, true) => Err(redis_error(
                "Active defragmentation cannot be enabled: it requires a Redis server compiled \
                 with a modified Jemalloc like the one shipped by default with the Redis source \
                 distribution",
            )),
            _ => Ok(DirectiveValue::Flag(on)),
        }
    }

    fn check_text(self, text: &str) -> Result<(), Mismatch> {
        let problem = match self {
            SettingKind::FileName if text.contains('/') => {
                return Err(redis_error("dbfilename can't be a path, just a filename"));
            }
            SettingKind::ShutdownOptions(known) => return check_shutdown_options(text, known),
            SettingKind::Address if !text.is_empty() && text.parse::<IpAddr>().is_err() => {
                "argument must be an IP address or empty"
            }
            SettingKind::OutputLimits if !is_output_limits(text) => {
                "argument must be groups of: normal|replica|pubsub hard-limit soft-limit seconds"
            }
            SettingKind::OnlyEmpty if !text.is_empty() => {
                "argument must be empty: use CLUSTER REPLICATE in a cluster"
            }
            _ => return Ok(()),
        };
        Err(Mismatch::Unreported(problem))
    }
}

/// Validates the value of `notify-keyspace-events`.
pub(super) fn check_events(text: &str, release: Release) -> Result<(), Mismatch> {
    /// The letters that the error lists. Redis 6.2 gives no reason.
    const LISTED_EVENT_FLAGS: ByRelease<Option<&str>> = ByRelease(
        None,
        &[
            (Since::redis(7, 0), Some("Ag$lshzxeKEtmdn")),
            (Since::redis(8, 8), Some("Ag$lshzxeKEtmdnocaSTIV")),
        ],
    );
    match (EventClass::parse(text, release), LISTED_EVENT_FLAGS.get(release)) {
        (Some(_), _) => Ok(()),
        (None, Some(listed)) => {
            Err(redis_error(format!("Invalid event class character. Use '{listed}'.")))
        }
        (None, None) => {
            Err(Mismatch::Unreported("argument must contain only the characters KEg$lshzxetmdA"))
        }
    }
}

fn redis_error(text: impl Into<String>) -> Mismatch {
    Mismatch::Reported(text.into())
}

fn check_range(number: i64, low: i64, high: i64) -> Result<DirectiveValue<'static>, Mismatch> {
    if (low..=high).contains(&number) {
        Ok(DirectiveValue::Number(number))
    } else {
        Err(redis_error(format!("argument must be between {low} and {high} inclusive")))
    }
}

fn parse_choice(text: &str, choices: &[&'static str]) -> Result<DirectiveValue<'static>, Mismatch> {
    let Some(choice) = choices.iter().find(|choice| choice.eq_ignore_ascii_case(text)) else {
        let choices = choices.join(", ");
        return Err(redis_error(format!("argument must be one of the following: {choices}")));
    };
    Ok(DirectiveValue::Text(choice))
}

fn save_points(text: &str) -> Result<Vec<SavePoint>, Mismatch> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let points: Option<Vec<SavePoint>> = words.chunks(2).map(save_point).collect();
    points.ok_or(Mismatch::Unreported("argument must be pairs of seconds (1 or more) and changes"))
}

fn save_point(words: &[&str]) -> Option<SavePoint> {
    let [seconds, changes] = words else { return None };
    let seconds = seconds.parse().ok().filter(|&seconds: &i64| seconds >= 1)?;
    Some(SavePoint { seconds, changes: changes.parse().ok()? })
}

fn check_shutdown_options(text: &str, known: &[&str]) -> Result<(), Mismatch> {
    let text = text.to_ascii_lowercase();
    let words: Vec<&str> = text.split(' ').collect();
    if !words.iter().all(|word| known.contains(word)) {
        Err(redis_error(format!("argument(s) must be one of the following: {}", known.join(", "))))
    } else if words.contains(&"save") && words.contains(&"nosave") {
        Err(redis_error("shutdown options SAVE and NOSAVE can't be used simultaneously"))
    } else {
        Ok(())
    }
}

fn is_output_limits(text: &str) -> bool {
    let words: Vec<&str> = text.split(' ').collect();
    words.chunks(4).all(is_class_limit)
}

fn is_class_limit(words: &[&str]) -> bool {
    let [class, hard, soft, seconds] = words else { return false };
    CLIENT_CLASSES.contains(class)
        && [hard, soft, seconds]
            .iter()
            .all(|word| number::parse_bytes(word).is_some_and(|limit| limit >= 0))
}

/// Resolves `path` against the directory `from` and returns a normalised absolute path.
pub(super) fn resolve_path(from: &str, path: &str) -> String {
    let mut names: Vec<&str> = Vec::new();
    let start = if path.starts_with('/') { "" } else { from };
    for name in start.split('/').chain(path.split('/')) {
        match name {
            "" | "." => {}
            ".." => {
                names.pop();
            }
            name => names.push(name),
        }
    }
    format!("/{}", names.join("/"))
}

/// Merges new output buffer limits into the existing ones. Classes that are not mentioned keep
/// their limits.
pub(super) fn merge_limits(before: &str, updates: &str) -> String {
    let before: Vec<&str> = before.split_whitespace().collect();
    let updates: Vec<&str> = updates.split_whitespace().collect();

    // Each group of four words is a class and its three limits. The last update of a class wins.
    let mut merged = Vec::new();
    for old in before.chunks(4) {
        let class = old[0];
        let update = updates.chunks(4).rfind(|group| stored_class_name(group[0]) == class);
        if let Some([_, hard, soft, seconds]) = update {
            let hard = number::parse_bytes(hard).unwrap_or_default();
            let soft = number::parse_bytes(soft).unwrap_or_default();
            let seconds = number::parse_bytes(seconds).unwrap_or_default();
            merged.push(format!("{class} {hard} {soft} {seconds}"));
        } else {
            merged.push(old.join(" "));
        }
    }
    merged.join(" ")
}

fn stored_class_name(class: &str) -> &str {
    if class == "replica" { "slave" } else { class }
}
