//! Renders a timeline as a table with one column per node and one row per event.

mod columns;
mod json;
mod svg;

pub use svg::SVG_NODES_MAX;

use std::io::{self, Write};

use crate::report::phases;
use crate::report::stats::fingerprint;
use crate::report::timeline::columns::{TimelineColumn, columns, total_width};
use crate::report::width::Width;
use crate::story::account;
use crate::story::narration::{count, duration};
use crate::story::phases::Outage;
use crate::story::timeline::{Cell, Line, NodeSymbol, Timeline, served_slots};
use crate::story::{Story, service_text};
use sim_engine::workload;
use sim_scenario::durations::offset as seconds;
use sim_scenario::visible::Escaped;
use sim_store::slot::SLOTS;
use sim_store::time::{Span, Time, Wall};

/// The width of the time column.
const TIME_WIDTH: usize = 9;
/// The width of the "slots served" column.
const SHARE_WIDTH: usize = 6;
/// Rows that are at least this far apart are separated by a blank line.
const BLANK_LINE_GAP: Span = Span::secs(10);

/// A row whose events span at least this long shows the times of the first and the last.
pub(super) const SHOWN_SPREAD: Span = Span::millis(10);

/// A printable timeline, optionally limited to a time range.
#[derive(Debug)]
pub struct TimelineReport<'a> {
    pub story: &'a Story<'a>,
    pub timeline: &'a Timeline,
    /// Omit rows that end before this time.
    pub from: Option<Time>,
    /// Omit rows that start after this time.
    pub to: Option<Time>,
}

impl TimelineReport<'_> {
    /// Returns the rows within the time range.
    fn lines(&self) -> Vec<&Line> {
        self.timeline.lines.iter().filter(|line| self.overlaps(line.at, line.until)).collect()
    }

    fn overlaps(&self, start: Time, end: Time) -> bool {
        self.from.is_none_or(|from| end >= from) && self.to.is_none_or(|to| start <= to)
    }

    /// Writes the timeline as text, 80 columns wide.
    pub fn text(&self, out: &mut dyn Write) -> io::Result<()> {
        self.text_within(Width::default(), out)
    }

    /// Writes the timeline as text, wrapped to `width`.
    pub fn text_within(&self, width: Width, out: &mut dyn Write) -> io::Result<()> {
        // A run on real servers has no phases, so only the figures give the causes of its outages.
        self.write_text(self.story.is_real(), width, out)
    }

    /// Like [`Self::text_within`], but adds the figures for each slot range and side.
    pub fn full_text_within(&self, width: Width, out: &mut dyn Write) -> io::Result<()> {
        self.write_text(true, width, out)
    }

    fn write_text(&self, has_figures: bool, width: Width, out: &mut dyn Write) -> io::Result<()> {
        let names = &self.timeline.names;
        let title = &self.story.plan.header.title;
        if !title.is_empty() {
            write!(out, "{}", width.paragraph(&Escaped(title).to_string()))?;
        }

        let outages = Outage::all(self.story);
        write!(out, "{}", width.paragraph(&account::opening(self.story, &outages, names)))?;
        if !self.story.is_real() {
            let is_in_range = |outage: &Outage| self.overlaps(outage.from, outage.to);
            let write =
                if has_figures { phases::write_full_account } else { phases::write_account };
            write(self.story, &outages, is_in_range, self.timeline, width, out)?;
        }
        if has_figures {
            if !outages.is_empty() {
                write!(
                    out,
                    "\n{}",
                    width.paragraph(&service_text::summary(&self.story.service.clients))
                )?;
            }
            for detail in service_text::details(&self.story.service, names) {
                write!(out, "{}", width.hanging("- ", &detail))?;
            }
        }

        writeln!(out)?;
        for line in self.origin().lines() {
            write!(out, "{}", width.paragraph(line))?;
        }
        let lines = self.lines();
        if lines.is_empty() {
            return write!(out, "{}", width.paragraph(self.empty_message()));
        }
        self.print_table(width, out, &lines)?;

        for workload in &self.story.workloads {
            write!(out, "{}", width.paragraph(&workload_summary(workload)))?;
        }
        if let Some(clients) = &self.story.clients
            && let Some(summary) = &clients.summary
        {
            write!(out, "{}", width.paragraph(summary))?;
        }
        Ok(())
    }

    fn print_table(&self, width: Width, out: &mut dyn Write, lines: &[&Line]) -> io::Result<()> {
        let columns = columns(self.timeline, lines, width.minus(TIME_WIDTH + SHARE_WIDTH));
        print_head(out, &columns)?;

        // The column shows the outages of the opening, which are those of the majority side.
        let all = &self.timeline.lines;
        let served = all.iter().zip(served_slots(self.story.service.majority_history(), all));
        let served = served.filter(|(line, _)| self.overlaps(line.at, line.until));

        let mut previous_end: Option<Time> = None;
        for (index, (line, served)) in served.enumerate() {
            if previous_end.is_some_and(|end| line.at.since(end) >= BLANK_LINE_GAP) {
                writeln!(out)?;
            }
            // The cells show the result of all events in the row, so it is dated at the last one,
            // unless that would put it out of order.
            let is_dated_last = lines.get(index + 1).is_none_or(|next| line.until <= next.at);
            self.print_line(width, out, &columns, line, served, is_dated_last)?;
            previous_end = Some(line.until);
        }

        write!(out, "{}", legend(width, &columns, lines))
    }

    /// Returns the lines that say how to read the table.
    fn origin(&self) -> String {
        let Timeline { names, zero, .. } = self.timeline;
        let header = &self.story.plan.header;
        let origin = clock(header.start + Span(zero.0));
        let seed = header.seed.0;
        let mut heading = format!("Seconds since {origin} UTC. Seed {seed}{}.", self.timeout());
        if self.story.service.majority.is_some() {
            heading +=
                "\nThe slots are those served to clients that leave a cut-off or slow master.";
        }

        if self.story.is_real() {
            heading += &format!(
                "\nRun on {}, fingerprint {}. Events come from the logs and from polling \
                 CLUSTER NODES. Failure reports and causes are not available.",
                Escaped(&self.story.servers()),
                fingerprint(self.story.summary.fingerprint),
            );
        }
        if !names.shared.is_empty() {
            heading += &format!("\nAll addresses start with {}", names.shared);
        }
        heading
    }

    fn empty_message(&self) -> &'static str {
        if self.timeline.lines.is_empty() {
            "No faults were injected, and the cluster's state did not change."
        } else {
            "No events in this time range."
        }
    }

    /// Formats the node timeout for the heading. Returns an empty string if the nodes have
    /// different timeouts.
    fn timeout(&self) -> String {
        let Some((first, others)) = self.story.plan.nodes.split_first() else {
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
    fn print_line(
        &self,
        width: Width,
        out: &mut dyn Write,
        columns: &[TimelineColumn],
        line: &Line,
        served: u16,
        is_dated_last: bool,
    ) -> io::Result<()> {
        let zero = self.timeline.zero;
        let mut description = line.text.clone();
        let mut at = line.at;
        let is_spread = line.until.since(line.at) >= SHOWN_SPREAD;
        if is_spread && is_dated_last {
            at = line.until;
            description += &format!(" (first at {})", seconds(line.at, zero));
        } else if is_spread {
            description += &format!(" (last at {})", seconds(line.until, zero));
        }
        let description_width = width.minus(TIME_WIDTH + total_width(columns) + SHARE_WIDTH);
        let wrapped = description_width.lines(&Escaped(&description).to_string());

        // On continuation lines, the other columns are blank but keep their colours.
        for (index, text) in wrapped.iter().enumerate() {
            let is_first = index == 0;
            let time = if is_first { seconds(at, zero) } else { String::new() };
            let served = if is_first { share(served) } else { String::new() };

            write!(out, "{time:>7}  ")?;
            for column in columns {
                let (cell, style) = column.text(line);
                let cell = if is_first { cell.as_str() } else { "" };
                write!(out, "{style}{cell:<width$}{style:#}", width = column.width + 1)?;
            }
            writeln!(out, "{served:>4}  {text}")?;
        }

        // Log lines are not wrapped, so that they can be searched for.
        for text in line.plot.log() {
            writeln!(out, "{:TIME_WIDTH$}| {}", "", Escaped(text))?;
        }
        Ok(())
    }
}

fn print_head(out: &mut dyn Write, columns: &[TimelineColumn]) -> io::Result<()> {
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

/// Returns the legend for the symbols that appear in `lines`, preceded by a blank line.
fn legend(width: Width, columns: &[TimelineColumn], lines: &[&Line]) -> String {
    const SYMBOLS: [(NodeSymbol, &str); 3] = [
        (NodeSymbol::Suspects, "? flags a master as PFAIL"),
        (NodeSymbol::HasFailed, "F has marked one as FAIL"),
        (NodeSymbol::Refuses, "! refuses clients (state fail)"),
    ];

    let mut items = Vec::new();
    if columns.iter().any(|column| column.is_replica) {
        items.extend(["M master", "r its replica"]);
    }
    for (symbol, explanation) in SYMBOLS {
        if lines.iter().any(|line| line.cells.contains(&Cell::Sign(symbol))) {
            items.push(explanation);
        }
    }
    let mut legend = if items.is_empty() { String::new() } else { width.items(items) };

    if let Some(column) = columns.iter().find(|column| column.is_shared()) {
        let title = &column.title;
        let count = column.nodes.len();
        let role = if column.is_replica { "replicas" } else { "masters" };
        let text =
            format!("{title} the {count} other {role}; \"2 ?\" means that two of them show ?");
        legend += &width.paragraph(&text);
    }

    if legend.is_empty() { legend } else { format!("\n{legend}") }
}

/// Summarises the outcome of a workload's writes.
fn workload_summary(workload: &workload::WorkloadSummary) -> String {
    let refused: u64 = workload.refused.values().sum();
    let mut text = format!(
        "Workload \"{}\": {} writes acknowledged, {} lost, {} refused.",
        Escaped(&workload.name),
        count(workload.acknowledged),
        count(workload.losses.len() as u64),
        count(refused)
    );

    let outages = workload.outages.iter().map(|outage| outage.to.since(outage.from));
    if let Some(longest) = outages.max() {
        text += &format!(" Longest write outage: {}.", duration(longest));
    }
    text
}

/// Formats the served slots as a percentage. Partial coverage is never rounded to 0% or 100%.
fn share(served: u16) -> String {
    let rounded = (u32::from(served) * 200 / u32::from(SLOTS)).div_ceil(2);
    let percent = match served {
        0 | SLOTS => rounded,
        _ => rounded.clamp(1, 99),
    };
    format!("{percent}%")
}

/// Formats a time of day, such as `08:00:08.374`.
pub(super) fn clock(wall: Wall) -> String {
    jiff::Timestamp::from_microsecond(wall.0 as i64)
        .map(|stamp| stamp.strftime("%H:%M:%S.%3f").to_string())
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_never_rounds_to_0_or_100() {
        assert_eq!([SLOTS, SLOTS - 1, 10_923, 1, 0].map(share), ["100%", "99%", "67%", "1%", "0%"]);
    }
}
