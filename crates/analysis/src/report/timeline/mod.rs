//! Renders a timeline as a table with one column per node and one row per event.

mod columns;
mod json;
mod svg;

pub use svg::SVG_NODES_MAX;

use std::io::{self, Write};

use crate::report::phases;
use crate::report::timeline::columns::{TimelineColumn, columns, total_width};
use crate::trace::format::duration;
use crate::trace::phases::Outage;
use crate::trace::summary;
use crate::trace::timeline::{Cell, NodeSymbol, Timeline, TimelineRow, served_slots};
use crate::trace::{Trace, service_text};
use sim_core::{SLOTS, Span, Time, Wall};
use sim_engine::WorkloadSummary;
use sim_runner::report::stats::fingerprint;
use sim_runner::report::{Width, count};
use sim_scenario::durations::offset as seconds;
use sim_scenario::escape::Escaped;

/// The width of the time column.
const TIME_WIDTH: usize = 9;
/// The width of the "slots served" column.
const SERVED_COLUMN_WIDTH: usize = 6;
/// Rows that are at least this far apart are separated by a blank line.
const BLANK_LINE_GAP: Span = Span::secs(10);

/// A row whose events span at least this long shows the times of the first and the last.
pub(super) const TIME_RANGE_THRESHOLD: Span = Span::millis(10);

/// A printable timeline, optionally limited to a time range.
#[derive(Debug)]
pub struct TimelineReport<'a> {
    pub trace: &'a Trace<'a>,
    pub timeline: &'a Timeline,
    /// Omit rows that end before this time.
    pub from: Option<Time>,
    /// Omit rows that start after this time.
    pub to: Option<Time>,
}

impl TimelineReport<'_> {
    /// Returns the rows within the time range.
    fn rows(&self) -> Vec<&TimelineRow> {
        self.timeline.rows.iter().filter(|row| self.overlaps(row.at, row.until)).collect()
    }

    fn overlaps(&self, start: Time, end: Time) -> bool {
        self.from.is_none_or(|from| end >= from) && self.to.is_none_or(|to| start <= to)
    }

    /// Writes the timeline as text, 80 columns wide.
    pub fn text(&self, out: &mut dyn Write) -> io::Result<()> {
        self.write_wrapped(Width::default(), out)
    }

    /// Writes the timeline as text, wrapped to `width`.
    pub fn write_wrapped(&self, width: Width, out: &mut dyn Write) -> io::Result<()> {
        // A run on real servers has no phases, so only the figures give the causes of its outages.
        self.write_text(self.trace.is_real(), width, out)
    }

    /// Like [`Self::write_wrapped`], but adds the figures for each slot range and side.
    pub fn write_full_wrapped(&self, width: Width, out: &mut dyn Write) -> io::Result<()> {
        self.write_text(true, width, out)
    }

    fn write_text(&self, has_figures: bool, width: Width, out: &mut dyn Write) -> io::Result<()> {
        let names = &self.timeline.names;
        let title = &self.trace.plan.header.title;
        if !title.is_empty() {
            write!(out, "{}", width.wrap_paragraph(&Escaped(title).to_string()))?;
        }

        let outages = Outage::all(self.trace);
        write!(
            out,
            "{}",
            width.wrap_paragraph(&summary::opening_sentences(self.trace, &outages, names))
        )?;
        if !self.trace.is_real() {
            let is_in_range = |outage: &Outage| self.overlaps(outage.from, outage.to);
            let write =
                if has_figures { phases::write_full_summary } else { phases::write_summary };
            write(self.trace, &outages, is_in_range, self.timeline, width, out)?;
        }
        if has_figures {
            if !outages.is_empty() {
                write!(
                    out,
                    "\n{}",
                    width.wrap_paragraph(&service_text::summary(&self.trace.service.clients))
                )?;
            }
            for detail in service_text::details(&self.trace.service, names) {
                write!(out, "{}", width.wrap_hanging("- ", &detail))?;
            }
        }

        writeln!(out)?;
        for line in self.heading_notes().lines() {
            write!(out, "{}", width.wrap_paragraph(line))?;
        }
        let rows = self.rows();
        if rows.is_empty() {
            return write!(out, "{}", width.wrap_paragraph(self.empty_message()));
        }
        self.print_table(width, out, &rows)?;

        for workload in &self.trace.workloads {
            write!(out, "{}", width.wrap_paragraph(&workload_summary(workload)))?;
        }
        if let Some(clients) = &self.trace.clients
            && let Some(summary) = &clients.summary
        {
            write!(out, "{}", width.wrap_paragraph(summary))?;
        }
        Ok(())
    }

    fn print_table(
        &self,
        width: Width,
        out: &mut dyn Write,
        rows: &[&TimelineRow],
    ) -> io::Result<()> {
        let columns = columns(self.timeline, rows, width.minus(TIME_WIDTH + SERVED_COLUMN_WIDTH));
        print_header(out, &columns)?;

        // The column shows the outages of the opening, which are those of the majority side.
        let all = &self.timeline.rows;
        let served = all.iter().zip(served_slots(self.trace.service.majority_history(), all));
        let served = served.filter(|(row, _)| self.overlaps(row.at, row.until));

        let mut previous_end: Option<Time> = None;
        for (index, (row, served)) in served.enumerate() {
            if previous_end.is_some_and(|end| row.at.since(end) >= BLANK_LINE_GAP) {
                writeln!(out)?;
            }
            // The cells show the result of all events in the row, so it is dated at the last one,
            // unless that would put it out of order.
            let is_dated_last = rows.get(index + 1).is_none_or(|next| row.until <= next.at);
            self.print_row(width, out, &columns, row, served, is_dated_last)?;
            previous_end = Some(row.until);
        }

        write!(out, "{}", legend(width, &columns, rows))
    }

    /// Returns the lines that say how to read the table.
    fn heading_notes(&self) -> String {
        let Timeline { names, time_origin, .. } = self.timeline;
        let header = &self.trace.plan.header;
        let origin = format_time_of_day(header.start + Span(time_origin.0));
        let seed = header.seed.0;
        let mut heading =
            format!("Seconds since {origin} UTC. Seed {seed}{}.", self.format_node_timeout());
        if self.trace.service.majority.is_some() {
            heading +=
                "\nThe slots are those served to clients that leave a cut-off or slow master.";
        }

        if self.trace.is_real() {
            heading += &format!(
                "\nRun on {}, fingerprint {}. Events come from the logs and from polling \
                 CLUSTER NODES. Failure reports and causes are not available.",
                Escaped(&self.trace.servers()),
                fingerprint(self.trace.summary.fingerprint),
            );
        }
        if !names.prefix.is_empty() {
            heading += &format!("\nAll addresses start with {}", names.prefix);
        }
        heading
    }

    fn empty_message(&self) -> &'static str {
        if self.timeline.rows.is_empty() {
            "No faults were injected, and the cluster's state did not change."
        } else {
            "No events in this time range."
        }
    }

    /// Formats the node timeout for the heading. Returns an empty string if the nodes have
    /// different timeouts.
    fn format_node_timeout(&self) -> String {
        let Some((first, others)) = self.trace.plan.nodes.split_first() else {
            return String::new();
        };
        let timeout = first.config.node_timeout;
        if others.iter().any(|node| node.config.node_timeout != timeout) {
            return String::new();
        }

        let Ok(millis) = u64::try_from(timeout.0) else { return String::new() };
        format!(", node timeout {}", duration(Span::millis(millis)))
    }

    /// Prints one row: its time, a cell per column, the share of served slots, and its description.
    fn print_row(
        &self,
        width: Width,
        out: &mut dyn Write,
        columns: &[TimelineColumn],
        row: &TimelineRow,
        served: u16,
        is_dated_last: bool,
    ) -> io::Result<()> {
        let zero = self.timeline.time_origin;
        let mut description = row.text.clone();
        let mut at = row.at;
        let is_spread = row.until.since(row.at) >= TIME_RANGE_THRESHOLD;
        if is_spread && is_dated_last {
            at = row.until;
            description += &format!(" (first at {})", seconds(row.at, zero));
        } else if is_spread {
            description += &format!(" (last at {})", seconds(row.until, zero));
        }
        let description_width =
            width.minus(TIME_WIDTH + total_width(columns) + SERVED_COLUMN_WIDTH);
        let wrapped = description_width.wrap_lines(&Escaped(&description).to_string());

        // On continuation lines, the other columns are blank but keep their colours.
        for (index, text) in wrapped.iter().enumerate() {
            let is_first = index == 0;
            let time = if is_first { seconds(at, zero) } else { String::new() };
            let served = if is_first { format_served_percent(served) } else { String::new() };

            write!(out, "{time:>7}  ")?;
            for column in columns {
                let (cell, style) = column.text(row);
                let cell = if is_first { cell.as_str() } else { "" };
                write!(out, "{style}{cell:<width$}{style:#}", width = column.width + 1)?;
            }
            writeln!(out, "{served:>4}  {text}")?;
        }

        // Log lines are not wrapped, so that they can be searched for.
        for text in row.content.log() {
            writeln!(out, "{:TIME_WIDTH$}| {}", "", Escaped(text))?;
        }
        Ok(())
    }
}

fn print_header(out: &mut dyn Write, columns: &[TimelineColumn]) -> io::Result<()> {
    let mut names = " ".repeat(TIME_WIDTH);
    let mut roles = " ".repeat(TIME_WIDTH);
    for column in columns {
        let width = column.width + 1;
        let role = if column.is_shared() {
            ""
        } else if column.is_replica {
            "r"
        } else {
            "M"
        };
        names += &format!("{:<width$}", column.title);
        roles += &format!("{role:<width$}");
    }
    writeln!(out, "{names}slots")?;
    writeln!(out, "{roles}served")
}

/// Returns the legend for the symbols that appear in `rows`, preceded by a blank line.
fn legend(width: Width, columns: &[TimelineColumn], rows: &[&TimelineRow]) -> String {
    const SYMBOLS: [(NodeSymbol, &str); 3] = [
        (NodeSymbol::SeesPfail, "? flags a master as PFAIL"),
        (NodeSymbol::SeesFail, "F has marked one as FAIL"),
        (NodeSymbol::ClusterDown, "! refuses clients (state fail)"),
    ];

    let mut items = Vec::new();
    if columns.iter().any(|column| column.is_replica) {
        items.extend(["M master", "r its replica"]);
    }
    for (symbol, explanation) in SYMBOLS {
        if rows.iter().any(|row| row.cells.contains(&Cell::Symbol(symbol))) {
            items.push(explanation);
        }
    }
    let mut legend = if items.is_empty() { String::new() } else { width.wrap_items(items) };

    if let Some(column) = columns.iter().find(|column| column.is_shared()) {
        let title = &column.title;
        let count = column.nodes.len();
        let role = if column.is_replica { "replicas" } else { "masters" };
        let text =
            format!("{title} the {count} other {role}; \"2 ?\" means that two of them show ?");
        legend += &width.wrap_paragraph(&text);
    }

    if legend.is_empty() { legend } else { format!("\n{legend}") }
}

/// Summarises the outcome of a workload's writes.
fn workload_summary(workload: &WorkloadSummary) -> String {
    let refused: u64 = workload.refused.values().sum();
    let mut text = format!(
        "Workload \"{}\": {} writes acknowledged, {} lost, {} refused.",
        Escaped(&workload.name),
        count(workload.acknowledged),
        count(workload.losses.len() as u64),
        count(refused)
    );

    if !workload.outages.is_empty() {
        text += &format!(" Longest write outage: {}.", duration(workload.longest_outage()));
    }
    text
}

/// Formats the served slots as a percentage. Partial coverage is never rounded to 0% or 100%.
fn format_served_percent(served: u16) -> String {
    let rounded = (u32::from(served) * 200 / u32::from(SLOTS)).div_ceil(2);
    let percent = match served {
        0 | SLOTS => rounded,
        _ => rounded.clamp(1, 99),
    };
    format!("{percent}%")
}

/// Formats a time of day, such as `08:00:08.374`.
pub(super) fn format_time_of_day(wall: Wall) -> String {
    jiff::Timestamp::from_microsecond(wall.0 as i64)
        .map(|stamp| stamp.strftime("%H:%M:%S.%3f").to_string())
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_never_rounds_to_0_or_100() {
        assert_eq!(
            [SLOTS, SLOTS - 1, 10_923, 1, 0].map(format_served_percent),
            ["100%", "99%", "67%", "1%", "0%"]
        );
    }
}
