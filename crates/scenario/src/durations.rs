//! Formats durations for all reports.
//!
//! | function | example | use |
//! |---|---|---|
//! | [`human_readable`] | `4.424s` | transcripts and hints, where it can be pasted into a scenario |
//! | [`duration`] | `4.42 s` | sentences about one run |
//! | [`approx_duration`] | `4.4 s` | predictions and estimates |
//! | [`seconds`], [`offset`] | `4.424` | columns and timestamps |

use sim_core::{Span, Time};

const MILLISECOND: u64 = 1_000;
const SECOND: u64 = 1_000 * MILLISECOND;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// Formats a duration in scenario syntax, choosing a suitable unit and dropping excess precision.
#[must_use]
pub fn human_readable(span: Span) -> String {
    match span.as_micros() {
        0 => "0s".to_owned(),
        us @ ..MILLISECOND => format!("{us}us"),
        us @ ..SECOND => format!("{}ms", us / MILLISECOND),
        us if us % HOUR == 0 => format!("{}h", us / HOUR),
        us if us % MINUTE == 0 => format!("{}m", us / MINUTE),
        _ => format!("{}s", trim_zeros(&seconds(span, 3))),
    }
}

/// Formats a duration, such as `1.8 ms`, `907 ms`, `4.42 s` or `5 min 6 s`.
#[must_use]
pub fn duration(span: Span) -> String {
    match span.as_micros() {
        us @ ..MILLISECOND => format!("{us} us"),
        us if us < 10 * MILLISECOND => format!("{} ms", trim_zeros(&decimal(us, MILLISECOND, 1))),
        us @ ..SECOND => format!("{} ms", us / MILLISECOND),
        ..MINUTE => format!("{} s", trim_zeros(&seconds(span, 2))),
        us @ ..HOUR => format_two_units(us / SECOND, "min", "s"),
        us => format_two_units(us / MINUTE, "h", "min"),
    }
}

/// Formats a duration with about two significant digits, where more would overstate its accuracy.
#[must_use]
pub fn approx_duration(span: Span) -> String {
    let whole = |unit| round(span, Span(unit)).as_micros() / unit;
    match span.as_micros() {
        ..MILLISECOND => "0 s".to_owned(),
        us if us < 95 * MILLISECOND => format!("{} ms", us / MILLISECOND),
        us if us < 10 * SECOND => format!("{} s", trim_zeros(&rounded_seconds(span, 1))),
        us if us < 165 * SECOND => format!("{} s", whole(SECOND)),
        us if us < 2 * HOUR => format!("{} min", whole(MINUTE)),
        us if us < 2 * DAY => format!("{} h", whole(HOUR)),
        _ => format!("{} days", whole(DAY)),
    }
}

/// Formats a number of seconds without a unit, truncated to between one and six decimals.
#[must_use]
pub fn seconds(span: Span, decimals: u32) -> String {
    decimal(span.as_micros(), SECOND, decimals)
}

/// Like [`seconds`], but rounds the last decimal.
#[must_use]
pub fn rounded_seconds(span: Span, decimals: u32) -> String {
    seconds(round(span, Span(SECOND / 10_u64.pow(decimals))), decimals)
}

/// Formats the time since `zero` in seconds with three decimals, and a sign if it is negative.
#[must_use]
pub fn offset(at: Time, zero: Time) -> String {
    let sign = if at < zero { "-" } else { "" };
    format!("{sign}{}", seconds(Span(at.0.abs_diff(zero.0)), 3))
}

/// Rounds to the nearest multiple of `step`, which must not be zero.
#[must_use]
pub fn round(span: Span, step: Span) -> Span {
    Span(span.0.saturating_add(step.0 / 2) / step.0 * step.0)
}

fn decimal(micros: u64, unit: u64, decimals: u32) -> String {
    let fraction = micros % unit * 10_u64.pow(decimals) / unit;
    format!("{}.{fraction:0width$}", micros / unit, width = decimals as usize)
}

fn trim_zeros(decimal: &str) -> &str {
    decimal.trim_end_matches('0').trim_end_matches('.')
}

fn format_two_units(count: u64, large: &str, small: &str) -> String {
    match count % 60 {
        0 => format!("{} {large}", count / 60),
        rest => format!("{} {large} {rest} {small}", count / 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_style_chooses_its_unit_and_precision() {
        for (micros, expected) in [
            (250, ["250us", "250 us", "0 s"]),
            (1_840, ["1ms", "1.8 ms", "1 ms"]),
            (907_999, ["907ms", "907 ms", "0.9 s"]),
            (2_000_000, ["2s", "2 s", "2 s"]),
            (4_424_000, ["4.424s", "4.42 s", "4.4 s"]),
            (9_960_000, ["9.96s", "9.96 s", "10 s"]),
            (306_000_000, ["306s", "5 min 6 s", "5 min"]),
            (7_260_000_000, ["121m", "2 h 1 min", "2 h"]),
            (3 * DAY, ["72h", "72 h", "3 days"]),
        ] {
            let span = Span(micros);
            assert_eq!([human_readable(span), duration(span), approx_duration(span)], expected);
        }
    }

    #[test]
    fn seconds_keep_their_trailing_zeros() {
        assert_eq!(seconds(Span(1_999_999), 3), "1.999");
        assert_eq!(rounded_seconds(Span(1_999_999), 2), "2.00");
        assert_eq!(offset(Time(0), Time(50_000)), "-0.050");
    }
}
