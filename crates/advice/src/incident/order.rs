//! Puts the lines of each source in order of time, and supplies missing years.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use crate::incident::reader::LogSource;
use sim_analysis::server_log::fact::LogFact;
use sim_runner::log_line::has_year;

pub(super) fn normalise(sources: &mut [LogSource]) {
    supply_years(sources);
    for source in sources {
        if source.is_newest_first() {
            reverse(source);
        }
        for (position, entry) in source.entries.iter_mut().enumerate() {
            entry.position = position;
        }
    }
}

fn reverse(source: &mut LogSource) {
    let entries = &mut source.entries;
    entries.reverse();
    // Gaps and signals were attached to the next line of the file, which is the earlier one.
    for index in (1..entries.len()).rev() {
        entries[index].follows_gap = entries[index - 1].follows_gap;
        if entries[index - 1].fact == LogFact::Signal && entries[index].fact != LogFact::Starting {
            entries[index - 1].at = entries[index].at;
            entries[index - 1].last_repeated_at = entries[index].at;
        }
    }
}

/// Moves lines without a year next to those that have one, or else across New Year if they span it.
fn supply_years(sources: &mut [LogSource]) {
    let Some(reference) = reference_time(sources) else { return };
    for entry in sources.iter_mut().flat_map(|source| &mut source.entries) {
        if !has_year(entry.at)
            && let Some(at) = in_nearest_year(entry.at, reference)
        {
            entry.last_repeated_at += at - entry.at;
            entry.at = at;
        }
    }
}

/// Returns a time that the lines without a year should be close to, if they need to move.
fn reference_time(sources: &[LogSource]) -> Option<i64> {
    let times = sources.iter().flat_map(|source| &source.entries).map(|entry| entry.at);
    if let Some(dated) = times.clone().find(|at| has_year(*at)) {
        return Some(dated);
    }

    // Logs from the end of a year, but not from its middle, may continue in the next year.
    let mut months = times.clone().filter_map(civil_time).map(DateTime::month);
    let has_year_end = months.clone().any(|month| month >= 11);
    let may_span_new_year = has_year_end && !months.any(|month| (4..=8).contains(&month));
    if may_span_new_year { times.max() } else { None }
}

fn civil_time(at: i64) -> Option<DateTime> {
    Some(TimeZone::UTC.to_datetime(Timestamp::from_millisecond(at).ok()?))
}

fn in_nearest_year(at: i64, reference: i64) -> Option<i64> {
    let time = civil_time(at)?;
    let year = civil_time(reference)?.year();
    let candidates = (year - 1..=year + 1).filter_map(|year| {
        let moved = time.with().year(year).build().ok()?;
        TimeZone::UTC.to_timestamp(moved).ok()
    });
    candidates.map(Timestamp::as_millisecond).min_by_key(|at| (at - reference).abs())
}
