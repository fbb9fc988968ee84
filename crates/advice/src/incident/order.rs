//! Puts the lines of each source in order of time, and supplies missing years.

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::incident::fact::LogFact;
use crate::incident::line::has_year;
use crate::incident::reader::LogSource;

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
            entries[index - 1].until = entries[index].at;
        }
    }
}

/// Moves lines without a year next to those that have one, or else across New Year if they span it.
fn supply_years(sources: &mut [LogSource]) {
    let times = || sources.iter().flat_map(|it| &it.entries).map(|it| it.at);
    let has_month = |months: &[i8]| {
        let times = times().filter_map(|at| Timestamp::from_millisecond(at).ok());
        times.map(|at| TimeZone::UTC.to_datetime(at).month()).any(|it| months.contains(&it))
    };
    let reference = match times().find(|at| has_year(*at)) {
        None if has_month(&[11, 12]) && !has_month(&[4, 5, 6, 7, 8]) => times().max(),
        dated => dated,
    };
    let Some(reference) = reference else { return };

    for entry in sources.iter_mut().flat_map(|it| &mut it.entries).filter(|it| !has_year(it.at)) {
        let at = in_nearest_year(entry.at, reference).unwrap_or(entry.at);
        entry.until += at - entry.at;
        entry.at = at;
    }
}

fn in_nearest_year(at: i64, reference: i64) -> Option<i64> {
    let time = TimeZone::UTC.to_datetime(Timestamp::from_millisecond(at).ok()?);
    let year = TimeZone::UTC.to_datetime(Timestamp::from_millisecond(reference).ok()?).year();
    let candidates = (year - 1..=year + 1).filter_map(|year| {
        let moved = time.with().year(year).build().ok()?;
        TimeZone::UTC.to_timestamp(moved).ok()
    });
    candidates.map(|it| it.as_millisecond()).min_by_key(|it| (it - reference).abs())
}
