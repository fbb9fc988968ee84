//! Parses values with units, such as `200us..1ms`, `2.5%`, `+90s` and `05:17:41.276`.
//!
//! All values are converted to integers. A value that cannot be represented exactly is an error and
//! is never rounded.

use std::net::{IpAddr, Ipv4Addr};

use jiff::civil;
use jiff::tz::TimeZone;

use crate::characters::is_dash;
pub(crate) use crate::durations::human_readable;
use sim_core::{Span, Time, Wall};
use sim_engine::{DurationModel, Kernel};

/// The spellings of each unit of time, and its length in microseconds.
const UNITS: [(&[&str], u64); 5] = [
    // Both the micro sign and the Greek letter mu are accepted.
    (&["us", "\u{b5}s", "\u{3bc}s"], 1),
    (&["ms", "millisecond", "milliseconds"], 1_000),
    (&["s", "sec", "secs", "second", "seconds"], 1_000_000),
    (&["m", "min", "mins", "minute", "minutes"], 60_000_000),
    (&["h", "hour", "hours"], 3_600_000_000),
];

pub(super) fn is_unit_of_time(word: &str) -> bool {
    UNITS.iter().any(|(names, _)| names.contains(&word))
}

const DAY: u64 = 86_400_000_000;

/// The error for an invalid value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidValue {
    /// The problem, shown as the label under the value.
    pub problem: String,
    /// A suggestion for how to fix the value.
    pub hint: Option<String>,
}

const MISSING_UNIT: &str = "missing unit";

impl InvalidValue {
    /// Adapts the error for `text` to a latency, where a bare number probably means milliseconds.
    pub(crate) fn for_latency(mut self, text: &str) -> InvalidValue {
        if self.problem == MISSING_UNIT && self.hint.is_some() {
            let with_unit = |end: &str| match split_unit(end) {
                (number, "") => format!("{number}ms"),
                _ => end.to_owned(),
            };
            let ends: Vec<String> = text.split("..").map(with_unit).collect();
            self.hint = Some(format!("did you mean `{}`?", ends.join("..")));
        }
        self
    }
}

/// An inclusive range of durations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpanRange {
    pub low: Span,
    pub high: Span,
}

fn invalid<T>(problem: impl Into<String>) -> Result<T, InvalidValue> {
    Err(InvalidValue { problem: problem.into(), hint: None })
}

fn invalid_with_hint<T>(
    problem: impl Into<String>,
    hint: impl Into<String>,
) -> Result<T, InvalidValue> {
    Err(InvalidValue { problem: problem.into(), hint: Some(hint.into()) })
}

/// Parses a duration, which is a number followed by a unit.
///
/// # Errors
/// Fails if the duration is malformed, finer than a microsecond, or too large.
pub fn duration(text: &str) -> Result<Span, InvalidValue> {
    if let Some((low, _)) = text.split_once("..") {
        return invalid_with_hint(
            "a range is not allowed here",
            format!("use a single duration, such as `{low}`"),
        );
    }

    let (number, unit) = split_unit(text);
    if number.is_empty() {
        return invalid_with_hint("not a duration", "write a number and a unit, such as `250ms`");
    }
    if unit.is_empty() {
        // Only suggest a unit if the result would be valid.
        let hint = scaled(number, 1_000_000).map(|_| format!("did you mean `{number}s`?"));
        return Err(InvalidValue { problem: MISSING_UNIT.to_owned(), hint: hint.ok() });
    }

    let Some(&(_, scale)) = UNITS.iter().find(|(names, _)| names.contains(&unit)) else {
        return invalid_with_hint(
            format!("unknown time unit `{unit}`"),
            "use one of: us, ms, s, m, h",
        );
    };
    scaled(number, scale).map(Span)
}

/// Parses a nonzero duration.
///
/// # Errors
/// Fails if the duration is invalid or zero.
pub fn positive_duration(text: &str) -> Result<Span, InvalidValue> {
    match duration(text)? {
        Span::ZERO => {
            Err(InvalidValue { problem: "must be greater than zero".to_owned(), hint: None })
        }
        span => Ok(span),
    }
}

/// Parses a disk latency, which is either fixed (`5ms`) or random (`about 5ms`).
///
/// # Errors
/// Fails if the duration is invalid.
pub(crate) fn disk_latency(text: &str) -> Result<DurationModel, InvalidValue> {
    match text.strip_prefix("about ") {
        Some(span) => duration(span.trim_start()).map(DurationModel::Jittered),
        None => duration(text).map(DurationModel::Fixed),
    }
}

/// Parses a Linux version as `uname -r` prints it, such as `6.5` or `5.15.0-91-generic`.
///
/// # Errors
/// Fails if the version is malformed or too old to be modelled.
pub(crate) fn kernel_version(text: &str) -> Result<Kernel, InvalidValue> {
    let mut numbers = text.split(|character: char| !character.is_ascii_digit()).map(str::parse);
    let (Some(Ok(major)), Some(Ok(minor))) = (numbers.next(), numbers.next()) else {
        return invalid_with_hint(
            "not a Linux version",
            "write the major and minor version, such as `6.5`",
        );
    };
    match Kernel::of_version(major, minor) {
        Some(kernel) => Ok(kernel),
        None => invalid_with_hint("this kernel is not modelled", "use `3.10` or later"),
    }
}

/// Parses a range such as `200us..1ms`, or a single duration.
///
/// # Errors
/// Fails if a duration is invalid or the minimum exceeds the maximum.
pub(crate) fn span_range(text: &str) -> Result<SpanRange, InvalidValue> {
    let (low, high) = match text.split_once("..") {
        Some((low, high)) => (duration(low)?, duration(high)?),
        None => (duration(text)?, duration(text)?),
    };
    if low > high {
        return invalid_with_hint(
            format!("the minimum ({low}) is greater than the maximum ({high})"),
            format!("did you mean `{high}..{low}`?"),
        );
    }
    Ok(SpanRange { low, high })
}

/// Parses a range of durations whose maximum is greater than zero.
///
/// # Errors
/// Fails if the range is invalid or its maximum is zero.
pub fn nonzero_span_range(text: &str) -> Result<SpanRange, InvalidValue> {
    let range = span_range(text)?;
    match range.high {
        Span::ZERO => invalid_with_hint("must be greater than zero", "use at least `1us`"),
        _ => Ok(range),
    }
}

/// Parses a duration with an optional sign, and returns it in microseconds.
///
/// # Errors
/// Fails if the duration is invalid or too large.
pub(crate) fn signed_duration(text: &str) -> Result<i64, InvalidValue> {
    let (sign, rest) = match text.strip_prefix(|c| c == '-' || is_dash(c)) {
        Some(rest) => (-1, rest),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };
    match i64::try_from(duration(rest)?.as_micros()) {
        Ok(us) => Ok(sign * us),
        Err(_) => invalid("too large"),
    }
}

/// Parses a clock drift in parts per million, such as `50ppm` or `-200ppm`.
///
/// # Errors
/// Fails if the drift is malformed or exceeds 10%.
pub(crate) fn drift(text: &str) -> Result<i32, InvalidValue> {
    const MAX: i32 = 100_000;
    let Some(number) = text.strip_suffix("ppm") else {
        return invalid_with_hint(
            "missing unit `ppm`",
            "write a drift such as `50ppm` or `-200ppm`",
        );
    };
    match number.parse::<i32>() {
        Ok(drift) if (-MAX..=MAX).contains(&drift) => Ok(drift),
        Ok(_) => invalid(format!("must be between -{MAX}ppm and {MAX}ppm")),
        Err(_) => invalid("not an integer"),
    }
}

/// Parses a percentage with at most one decimal place, and returns it in parts per thousand. For
/// example, `10%` becomes 100.
///
/// # Errors
/// Fails if the percentage is malformed or exceeds 100%.
pub(crate) fn per_mille(text: &str) -> Result<u16, InvalidValue> {
    let Some(number) = text.strip_suffix('%') else {
        return invalid_with_hint("missing `%`", "write a percentage, such as `10%` or `0.5%`");
    };
    match scaled(number, 10) {
        Ok(share @ 0..=1_000) => Ok(share as u16),
        Ok(_) => invalid("must be at most 100%"),
        Err(_) if is_decimal(number) => invalid("must be a multiple of 0.1%"),
        Err(error) => Err(error),
    }
}

/// Parses an integer in the range `min..=max`.
///
/// # Errors
/// Fails if the text is not an integer or is out of range.
pub fn count(text: &str, min: u64, max: u64) -> Result<u64, InvalidValue> {
    let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    match text.parse::<u64>() {
        Ok(number) if (min..=max).contains(&number) => Ok(number),
        _ if digits => invalid(format!("must be between {min} and {max}")),
        _ => invalid("not an integer"),
    }
}

/// Parses a point in time, given as an offset from the start (`+90s`), a date, or a time of day. A
/// time of day refers to its next occurrence. All times are in UTC.
///
/// # Errors
/// Fails if the time is invalid or is before `start`.
pub fn instant(text: &str, start: Wall) -> Result<Time, InvalidValue> {
    if let Some(offset) = text.strip_prefix('+') {
        return duration(offset).map(|span| Time::ZERO + span);
    }

    let is_date = text.contains('-');
    if is_date {
        let wall = date(text)?;
        return match wall.0.checked_sub(start.0) {
            Some(us) => Ok(Time(us)),
            None => invalid("before the start of the scenario"),
        };
    }

    let is_time_of_day = text.contains(':');
    if !is_time_of_day {
        if duration(text).is_ok() {
            let hint = format!("write `+{text}` for an offset from the start");
            return invalid_with_hint("this is a duration", hint);
        }
        return invalid_with_hint(
            "invalid time",
            "write `+90s`, `05:17:41` or `2021-05-27T05:17:41Z`",
        );
    }

    // A time of day that is earlier than the start wraps around to the next day.
    let Ok(time) = text.parse::<civil::Time>() else { return invalid("invalid time of day") };
    let since_midnight = time.duration_since(civil::Time::midnight()).as_micros() as u64;
    let start_since_midnight = start.0 % DAY;
    Ok(Time((since_midnight + DAY - start_since_midnight) % DAY))
}

/// Parses a date, which is in UTC unless it has an offset.
///
/// # Errors
/// Fails if the date is invalid or outside the supported range.
pub(crate) fn date(text: &str) -> Result<Wall, InvalidValue> {
    const OUT_OF_RANGE: &str = "must be between 1970-01-02 and 2099-12-31";
    let Some(timestamp) = timestamp(text) else {
        // The last hours of the year 9999 are a valid civil date, but overflow `jiff::Timestamp`.
        return match text.trim_end_matches('Z').parse::<civil::DateTime>() {
            Ok(_) => invalid(OUT_OF_RANGE),
            Err(_) => {
                invalid_with_hint("invalid date", "write a date such as `2021-05-27T04:44:38.997Z`")
            }
        };
    };

    match u64::try_from(timestamp.as_microsecond()).map(Wall) {
        Ok(wall) if is_supported_date(wall) => Ok(wall),
        _ => invalid(OUT_OF_RANGE),
    }
}

fn timestamp(text: &str) -> Option<jiff::Timestamp> {
    if let Ok(with_offset) = text.parse() {
        return Some(with_offset);
    }
    let without_offset: civil::DateTime = text.parse().ok()?;
    TimeZone::UTC.to_timestamp(without_offset).ok()
}

/// Parses a unicast IP address.
///
/// # Errors
/// Fails if the address is malformed, unspecified, multicast or broadcast.
pub(crate) fn address(text: &str) -> Result<IpAddr, InvalidValue> {
    const EXAMPLES: &str = "use an address such as 127.0.0.1 or 10.0.0.7";
    let Ok(ip) = text.parse::<IpAddr>() else {
        return invalid_with_hint("invalid IP address", EXAMPLES);
    };
    let is_broadcast = ip == IpAddr::V4(Ipv4Addr::BROADCAST);
    if ip.is_unspecified() || ip.is_multicast() || is_broadcast {
        return invalid_with_hint("not a unicast address", EXAMPLES);
    }
    Ok(ip)
}

/// Returns true if the bus protocol can represent this date. A timestamp of 0 means "never", and
/// gossip stores seconds in 32 bits (§0.3.3).
#[must_use]
pub fn is_supported_date(wall: Wall) -> bool {
    const FIRST: i64 = 86_400;
    const LAST: i64 = 4_102_444_800;
    (FIRST..LAST).contains(&wall.secs())
}

/// Formats a count with a singular or plural noun, such as `1 step` or `2 steps`.
#[must_use]
pub fn plural(count: usize, what: &str) -> String {
    format!("{count} {what}{}", if count == 1 { "" } else { "s" })
}

/// Splits `text` into its leading number and its unit.
/// Parses a number of bytes. The units are those of redis.conf, so `k`, `m` and `g` are powers of
/// 1000, and `kb`, `mb` and `gb` are powers of 1024, as are Kubernetes's `Ki`, `Mi` and `Gi`.
pub(crate) fn bytes(text: &str) -> Result<u64, InvalidValue> {
    const THOUSANDTHS: u64 = 1_000;

    let (number, unit) = split_unit(text);
    if !is_decimal(number) {
        return invalid_with_hint(
            "not a number of bytes",
            "write a number and a unit, such as `20gb`",
        );
    }
    let unit = unit.trim_start();
    let scale: u64 = match unit.to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        "k" => 1_000,
        "kb" | "ki" | "kib" => 1 << 10,
        "m" => 1_000_000,
        "mb" | "mi" | "mib" => 1 << 20,
        "g" => 1_000_000_000,
        "gb" | "gi" | "gib" => 1 << 30,
        _ => return invalid_with_hint(format!("unknown unit `{unit}`"), "use one of: kb, mb, gb"),
    };

    let bytes = scaled(number, THOUSANDTHS).ok().and_then(|amount| amount.checked_mul(scale));
    match bytes {
        Some(bytes) => Ok(bytes / THOUSANDTHS),
        None => invalid("too large, or more than three decimals"),
    }
}

/// Parses a number of [`bytes`], which may end in `/s`.
pub(crate) fn bytes_per_second(text: &str) -> Result<u64, InvalidValue> {
    bytes(text.strip_suffix("/s").unwrap_or(text))
}

fn split_unit(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    text.split_at(end)
}

/// Returns true if `text` consists of one or more ASCII digits.
pub(crate) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_decimal(number: &str) -> bool {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    is_digits(whole) && is_digits(fraction)
}

/// Multiplies a decimal number by `scale`, and fails if the result is not an integer.
fn scaled(number: &str, scale: u64) -> Result<u64, InvalidValue> {
    if !is_decimal(number) {
        return invalid(format!("`{number}` is not a number"));
    }
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let Some(fraction) = scaled_fraction(fraction, scale) else {
        return invalid("finer than a microsecond");
    };

    let whole = whole.parse::<u64>().ok().and_then(|whole| whole.checked_mul(scale));
    match whole.and_then(|whole| whole.checked_add(fraction)) {
        Some(total) => Ok(total),
        None => invalid("too large"),
    }
}

/// Multiplies `0.DIGITS` by `scale`. Returns `None` if the result is not an integer.
fn scaled_fraction(digits: &str, scale: u64) -> Option<u64> {
    let digits = digits.trim_end_matches('0');
    if digits.is_empty() {
        return Some(0);
    }

    let places = u32::try_from(digits.len()).ok()?;
    let denominator = u128::from(10_u64.checked_pow(places)?);
    // Both factors fit in 64 bits, so the product fits in 128.
    let numerator = u128::from(digits.parse::<u64>().ok()?) * u128::from(scale);
    if !numerator.is_multiple_of(denominator) {
        return None;
    }
    Some((numerator / denominator) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const START: Wall = Wall(1_622_090_678_997_000); // 2021-05-27 04:44:38.997

    #[test]
    fn durations_are_exact() {
        assert_eq!(duration("250us"), Ok(Span(250)));
        assert_eq!(duration("1.53s"), Ok(Span(1_530_000)));
        assert_eq!(duration("2h"), Ok(Span::secs(7_200)));
        assert_eq!(duration("0.5m"), Ok(Span::secs(30)));
        assert_eq!(duration("1.50ms"), Ok(Span(1_500)));
    }

    #[test]
    fn invalid_durations_are_explained() {
        let problem = |text| duration(text).unwrap_err().problem;
        assert_eq!(problem("1ms..2ms"), "a range is not allowed here");
        assert_eq!(problem("5"), "missing unit");
        assert_eq!(problem("5x"), "unknown time unit `x`");
        assert_eq!(problem("0.1us"), "finer than a microsecond");
        assert_eq!(problem("99999999999999999999h"), "too large");
        assert_eq!(problem("9999999999999999h"), "too large");
        assert_eq!(problem("1.2.3s"), "`1.2.3` is not a number");
        assert_eq!(problem(".s"), "`.` is not a number");
        assert_eq!(problem("soon"), "not a duration");
        assert_eq!(problem(""), "not a duration");
    }

    #[test]
    fn ranges_must_be_ascending() {
        let range = SpanRange { low: Span(200), high: Span(1_000) };
        assert_eq!(span_range("200us..1ms"), Ok(range));
        assert_eq!(span_range("5ms").unwrap().low, Span(5_000));
        assert!(span_range("1ms..200us").is_err());
        assert!(span_range("200us..").is_err());
    }

    #[test]
    fn percentages_parse_as_per_mille() {
        assert_eq!(per_mille("10%"), Ok(100));
        assert_eq!(per_mille("0.5%"), Ok(5));
        assert_eq!(per_mille("100%"), Ok(1_000));
        assert!(per_mille("101%").is_err());
        assert!(per_mille("0.25%").is_err());
        assert!(per_mille("10").is_err());
        assert!(per_mille("%").is_err());
    }

    #[test]
    fn a_point_in_time_is_an_offset_a_time_of_day_or_a_date() {
        assert_eq!(instant("+90s", START), Ok(Time(90_000_000)));
        assert_eq!(instant("04:44:39.001", START), Ok(Time(4_000)));
        assert_eq!(instant("2021-05-27T04:47:24.165Z", START), Ok(Time(165_168_000)));
        assert_eq!(instant("04:44:38.997", START), Ok(Time::ZERO));
        // A time of day earlier than the start time rolls over to the next day.
        assert_eq!(instant("04:44:38.996", START), Ok(Time(DAY - 1_000)));
        assert!(instant("2021-05-27T04:44:38.996Z", START).is_err());
        let hint = instant("1s", START).unwrap_err().hint.unwrap();
        assert!(hint.contains("`+1s`"), "{hint}");
        assert!(instant("25:00", START).is_err());
        assert!(instant("tomorrow", START).is_err());
    }

    #[test]
    fn dates_are_utc() {
        assert_eq!(date("2021-05-27T04:44:38.997Z"), Ok(START));
        assert_eq!(date("2021-05-27T06:44:38.997+02:00"), Ok(START));
        assert_eq!(date("2021-05-27T04:44:38.997"), Ok(START));
        assert_eq!(date("2021-05-27"), Ok(Wall(1_622_073_600_000_000)));
        assert!(date("1970-01-01").is_err());
        assert!(date("2150-01-01").is_err());
        assert!(date("1621-05-27").is_err());
        for late in ["9999-12-31T23:59:59Z", "9999-12-31", "1970-01-01T00:00:00Z"] {
            let problem = date(late).unwrap_err().problem;
            assert_eq!(problem, "must be between 1970-01-02 and 2099-12-31", "{late}");
        }
        assert!(date("2021-02-30").is_err());
    }

    #[test]
    fn durations_are_formatted_for_display() {
        let formatted =
            [0, 250, 3_500, 5_000_000, 3_157_400, 120_000_000, 7_200_000_000, 90_000_000]
                .map(|us| human_readable(Span(us)));
        assert_eq!(formatted, ["0s", "250us", "3ms", "5s", "3.157s", "2m", "2h", "90s"]);
    }

    proptest! {
        #[test]
        fn displayed_spans_round_trip(us in any::<u64>()) {
            prop_assert_eq!(duration(&Span(us).to_string()), Ok(Span(us)));
        }

        #[test]
        fn reading_units_never_panics(text in "\\PC{0,12}") {
            let _ = (duration(&text), span_range(&text), signed_duration(&text));
            let _ = (per_mille(&text), instant(&text, START), date(&text), count(&text, 0, 9));
        }
    }
}
