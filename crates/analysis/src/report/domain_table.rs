//! The table with the outcome of one fault on each node, host or zone.

use std::io::{self, Write};

use anstyle::Style;

use crate::trial::SortedSample;
use sim_core::{SLOTS, Span};
use sim_runner::report::{Column, Width, padded_row};
use sim_scenario::durations::approx_duration;

/// The number of rows shown when the table is truncated.
const ROWS_MAX: usize = 8;
/// The minimum number of runs for reporting a 99th percentile.
pub const RUNS_FOR_P99: usize = 100;

/// The answer to whether the cluster recovers, from the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Recovers {
    Yes,
    OnHeal,
    Undecided,
    Sometimes,
    No,
}

#[derive(Debug)]
pub struct DomainRow {
    pub name: String,
    pub recovers: Recovers,
    /// The number of slots that are down.
    pub slots: u32,
    /// The longest outage of each run.
    pub outage: SortedSample<Span>,
    pub details: String,
    /// True if the fault has no effect on clients.
    pub is_harmless: bool,
}

#[derive(Debug)]
pub struct DomainTable<'a> {
    /// The heading of the names, such as `host`.
    pub kind: &'a str,
    /// The rows, starting with the worst.
    pub rows: Vec<DomainRow>,
    /// The style of a `NO`.
    pub highlight: Option<Style>,
}

/// Formats a number of slots as a simple fraction of all, such as `1/6`, or as a percentage.
#[must_use]
pub fn slot_share(slots: u32) -> String {
    /// The largest denominator for which a fraction is still easier to read than a percentage.
    const DENOMINATOR_MAX: u32 = 12;
    let all = u32::from(SLOTS);
    let simple = (1..=DENOMINATOR_MAX).find_map(|of| {
        let parts = (slots * of + all / 2) / all;
        let is_near = (parts * all).abs_diff(slots * of) * 200 <= all * of;
        (parts > 0 && parts < of && is_near).then(|| format!("{parts}/{of}"))
    });
    simple.unwrap_or_else(|| match (slots * 100 + all / 2) / all {
        0 if slots > 0 => "<1 %".to_owned(),
        100 if slots < all => "99 %".to_owned(),
        percent => format!("{percent} %"),
    })
}

impl DomainTable<'_> {
    /// Returns the number of rows that a table of `total` shows.
    #[must_use]
    pub fn shown_rows(total: usize) -> usize {
        // Summarising a single row would save no space.
        if total > ROWS_MAX + 1 { ROWS_MAX } else { total }
    }

    /// Writes the table, with the last column wrapped to `width`.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn write(&self, width: Width, out: &mut dyn Write) -> io::Result<()> {
        let times = self.times(["median", "p99", "worst"].map(str::to_owned));
        self.write_line([self.kind, "recovers", "slots down", &times], "details", width, out)?;

        let (shown, omitted) = self.rows.split_at(DomainTable::shown_rows(self.rows.len()));
        for row in shown {
            self.write_row(row, width, out)?;
        }
        if !omitted.is_empty() {
            let are_harmless = omitted.iter().all(|row| row.is_harmless);
            let summary = if are_harmless { "no outage" } else { "none worse than those above" };
            writeln!(out, "{} more, {summary}", omitted.len())?;
        }
        Ok(())
    }

    fn has_p99(&self) -> bool {
        self.rows.iter().all(|row| row.outage.len() >= RUNS_FOR_P99)
    }

    fn times(&self, [median, p99, worst]: [String; 3]) -> String {
        let times = if self.has_p99() { vec![median, p99, worst] } else { vec![median, worst] };
        padded_row(&vec![Column::right(6).gap(1); times.len()], &times)
    }

    fn write_row(&self, row: &DomainRow, width: Width, out: &mut dyn Write) -> io::Result<()> {
        let recovers = match row.recovers {
            Recovers::Yes => "yes",
            Recovers::OnHeal => "on heal",
            Recovers::Undecided => "undecided",
            Recovers::Sometimes => "sometimes",
            Recovers::No => "NO",
        };
        let mut slots =
            if row.slots == u32::from(SLOTS) { "all".to_owned() } else { slot_share(row.slots) };

        let times = if row.recovers >= Recovers::Sometimes {
            "indefinitely".to_owned()
        } else if row.outage.worst() == Span::ZERO {
            "-".clone_into(&mut slots);
            self.times(["-", "-", "-"].map(str::to_owned))
        } else {
            self.times([50, 99, 100].map(|percent| approx_duration(row.outage.percentile(percent))))
        };
        self.write_line([&row.name, recovers, &slots, &times], &row.details, width, out)
    }

    /// Writes one row, wrapping the last column onto further lines if necessary.
    fn write_line(
        &self,
        cells: [&str; 4],
        details: &str,
        width: Width,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        let names = self.rows.iter().map(|row| row.name.len()).fold(self.kind.len(), usize::max);
        let times = Column::right(if self.has_p99() { 21 } else { 14 }).gap(1);
        let columns = [Column::left(names), Column::left(9), Column::left(10), times];
        let mut line = padded_row(&columns, &cells) + "  ";

        // Measure the line before adding escape codes, which take no space.
        let indent = line.chars().count();
        if let [name, "NO", ..] = cells
            && let Some(style) = self.highlight
        {
            let rest = line.split_off(name.len());
            line += &rest.replacen("NO", &format!("{style}NO{style:#}"), 1);
        }

        let detail_lines = width.minus(indent).wrap_lines(details);
        if let Some(first) = detail_lines.first() {
            line += first;
        }
        writeln!(out, "{}", line.trim_end())?;
        for continuation in detail_lines.iter().skip(1) {
            writeln!(out, "{:indent$}{continuation}", "")?;
        }
        Ok(())
    }
}
