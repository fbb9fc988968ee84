//! Prints the phases of outages.

use std::cmp::Reverse;
use std::io::{self, Write};

use serde::Serialize;

use crate::trace::format::DisplayNames;
use crate::trace::phases::{Outage, OutagePhase, PhaseKind};
use crate::trace::timeline::Timeline;
use crate::trace::why::{Answer, Question};
use crate::trace::{Trace, summary};
use sim_core::{SharedSort, Span, Time};
use sim_runner::report::Width;
use sim_scenario::units::plural;

/// The most lines of a title, an opening and its account, at the default width.
const SCREEN_LINES: usize = 20;
const OUTAGES_MAX: usize = 3;
/// An outage with more phases gets a total for each kind instead.
const PHASES_MAX: usize = 12;
/// The remarks give way before an outage has fewer rows than this.
const ROWS_MIN: usize = 4;

/// The phases of one outage.
struct OutageSection {
    from: Time,
    /// `None` for the only outage of a run, which the opening has described.
    heading: Option<String>,
    length: Span,
    rows: Vec<Row>,
}

/// The parts that follow an opening. Each starts with a blank line.
struct OutageSummary {
    sections: Vec<OutageSection>,
    remarks: Vec<String>,
    /// The number of outages that have no section.
    omitted: usize,
}

/// Writes what follows the opening: the phases of the outages that `is_wanted` selects, and the
/// remarks. It is shortened until it fits on the first screen.
pub fn write_summary(
    trace: &Trace<'_>,
    outages: &[Outage],
    is_wanted: impl Fn(&Outage) -> bool,
    timeline: &Timeline,
    width: Width,
    out: &mut dyn Write,
) -> io::Result<()> {
    let names = &timeline.names;
    let opening =
        [trace.plan.header.title.clone(), summary::opening_sentences(trace, outages, names)];
    let texts = opening.iter().filter(|text| !text.is_empty());
    let used: usize = texts.map(|text| Width::default().wrap_lines(text).len()).sum();

    // An outage that has not ended matters most, and then the longest.
    let mut wanted = Vec::from_iter(outages.iter().filter(|outage| is_wanted(outage)));
    wanted.shared_sort_by_key(|outage| Reverse((outage.is_ongoing, outage.length())));
    let omitted = wanted.split_off(wanted.len().min(OUTAGES_MAX)).len();

    let mut summary =
        OutageSummary { omitted, ..OutageSummary::of(trace, outages, &wanted, timeline) };
    while used + summary.text(Width::default(), names).lines().count() > SCREEN_LINES {
        let is_shorter = summary.shorten();
        if !is_shorter {
            break;
        }
    }
    write!(out, "{}", summary.text(width, names))
}

/// Like [`write_summary`], but leaves nothing out.
pub(super) fn write_full_summary(
    trace: &Trace<'_>,
    outages: &[Outage],
    is_wanted: impl Fn(&Outage) -> bool,
    timeline: &Timeline,
    width: Width,
    out: &mut dyn Write,
) -> io::Result<()> {
    let wanted = Vec::from_iter(outages.iter().filter(|outage| is_wanted(outage)));
    write!(
        out,
        "{}",
        OutageSummary::of(trace, outages, &wanted, timeline).text(width, &timeline.names)
    )
}

impl OutageSummary {
    fn of(
        trace: &Trace<'_>,
        outages: &[Outage],
        shown: &[&Outage],
        timeline: &Timeline,
    ) -> OutageSummary {
        let Timeline { names, time_origin, .. } = timeline;
        let mut remarks = Vec::from_iter(summary::detection_remark(trace, outages, names));
        remarks.extend(summary::remarks(trace, names));

        let mut sections = Vec::new();
        for outage in shown {
            let heading = (outages.len() > 1).then(|| {
                let from = summary::format_duration(outage.from.since(*time_origin));
                format!(
                    "The outage of {} that began at {from}:",
                    summary::format_duration(outage.length())
                )
            });
            sections.push(OutageSection { heading, ..OutageSection::of(outage) });
        }
        OutageSummary { sections, remarks, omitted: 0 }
    }

    /// Drops or merges the least important part. Returns false if nothing can be left out.
    fn shorten(&mut self) -> bool {
        if self.sections.len() > 1 {
            self.sections.pop();
            self.omitted += 1;
            return true;
        }

        let mut no_rows = Vec::new();
        let rows = self.sections.first_mut().map_or(&mut no_rows, |section| &mut section.rows);
        let merged = merged_by_kind(rows);
        if merged.len() < rows.len() {
            *rows = merged;
        } else if rows.len() <= ROWS_MIN && !self.remarks.is_empty() {
            self.remarks.pop();
        } else {
            return fold_shortest(rows);
        }
        true
    }

    fn text(&self, width: Width, names: &DisplayNames) -> String {
        let mut sections = Vec::from_iter(&self.sections);
        sections.shared_sort_by_key(|section| section.from);
        let mut text = String::new();
        for section in sections {
            text += &format!("\n{}", section.text(width, names));
        }

        let mut remarks = self.remarks.clone();
        if self.omitted > 0 {
            let outages = plural(self.omitted, "more outage");
            remarks.push(format!("`sim timeline --full` explains {outages}."));
        }
        if !remarks.is_empty() {
            text += &format!("\n{}", width.wrap_paragraph(&remarks.join(" ")));
        }
        text
    }
}

/// Writes the phases of the outage that an answer is about, if there is one, and a blank line.
pub fn write_for_answer(
    trace: &Trace<'_>,
    question: &Question,
    answer: &Answer,
    width: Width,
    out: &mut dyn Write,
) -> io::Result<()> {
    let Some(at) = answer.from else { return Ok(()) };
    let outage = match question {
        Question::Outage(None) => outage_near(trace, at),
        Question::Why(subject) | Question::WhyNot(subject) if subject.is_cluster_state() => {
            outage_near(trace, at)
        }
        Question::SlowFailover(_) | Question::Recovery => Outage::at(trace, at),
        _ => None,
    };
    let Some(outage) = outage else { return Ok(()) };
    write_outage(trace, &outage, &answer.names, width, out)
}

/// Returns the outage that a change of a node's cluster state at `at` belongs to.
fn outage_near(trace: &Trace<'_>, at: Time) -> Option<Outage> {
    /// Replicas change their state slightly before or after the masters do.
    const MARGIN: Span = Span::millis(500);

    let distance = |outage: &Outage| at.0.abs_diff(at.clamp(outage.from, outage.to).0);
    let nearest = Outage::all(trace).into_iter().min_by_key(distance);
    nearest.filter(|outage| distance(outage) <= MARGIN.0)
}

fn write_outage(
    trace: &Trace<'_>,
    outage: &Outage,
    names: &DisplayNames,
    width: Width,
    out: &mut dyn Write,
) -> io::Result<()> {
    let heading = Some(summary::describe(trace, outage, names));
    writeln!(out, "{}", OutageSection { heading, ..OutageSection::of(outage) }.text(width, names))
}

impl OutageSection {
    /// Returns rows whose lengths add up to the printed length of the outage.
    fn of(outage: &Outage) -> OutageSection {
        let row = |step: OutagePhase| Row {
            kind: Some(step.kind),
            length: step.length(),
            count: 1,
            is_uniform: true,
        };
        let mut rows = Vec::from_iter(outage.rounded_phases().into_iter().map(row));
        if rows.len() > PHASES_MAX {
            rows = merged_by_kind(&rows);
        }
        OutageSection { from: outage.from, heading: None, length: outage.length(), rows }
    }

    fn text(&self, width: Width, names: &DisplayNames) -> String {
        let mut text =
            self.heading.as_ref().map(|text| width.wrap_paragraph(text)).unwrap_or_default();
        let column = summary::format_duration(self.length).len() + 2;
        for row in &self.rows {
            let length = format!("{:>column$}  ", summary::format_duration(row.length));
            text += &width.wrap_hanging(&length, &row.text(names));
        }
        text
    }
}

#[derive(Clone, Copy)]
struct Row {
    /// `None` for the sum of phases of different kinds.
    kind: Option<PhaseKind>,
    length: Span,
    count: usize,
    /// True if all phases have the same reason.
    is_uniform: bool,
}

impl Row {
    fn text(&self, names: &DisplayNames) -> String {
        let Some(kind) = self.kind else { return plural(self.count, "shorter phase") };
        let mut text = kind.name().to_owned();
        if self.count > 1 {
            text += &format!(", in {} phases", self.count);
        }
        if self.is_uniform {
            text += &format!(": {}", kind.reason(names));
        }

        if let Some(setting) = kind.setting()
            && !text.contains(setting)
        {
            let is_indirect = kind.grows_with_setting() && !kind.is_node_timeout();
            let relation = if is_indirect { "grows with " } else { "" };
            text += &format!(" ({relation}{setting})");
        }
        text
    }
}

fn merged_by_kind(rows: &[Row]) -> Vec<Row> {
    let kind = |row: &Row| row.kind.map(|wait| (wait.name(), wait.setting()));
    let mut merged: Vec<Row> = Vec::new();
    for row in rows {
        let Some(earlier) = merged.iter_mut().find(|earlier| kind(earlier) == kind(row)) else {
            merged.push(*row);
            continue;
        };
        earlier.length = earlier.length + row.length;
        earlier.count += row.count;
        earlier.is_uniform &= row.is_uniform && earlier.kind == row.kind;
    }
    merged
}

/// Adds the shortest row to a last one without a reason. Returns false if only one has a reason.
fn fold_shortest(rows: &mut Vec<Row>) -> bool {
    let explained = rows.iter().enumerate().filter(|(_, row)| row.kind.is_some());
    if explained.clone().count() < 2 {
        return false;
    }
    let Some((shortest, _)) = explained.min_by_key(|(_, row)| row.length) else { return false };
    let row = rows.remove(shortest);
    rows.push(Row { kind: None, ..row });
    *rows = merged_by_kind(rows);
    rows.shared_sort_by_key(|row| row.kind.is_none());
    true
}

/// A phase in JSON output.
#[derive(Debug, Serialize)]
pub struct PhaseRecord {
    from_us: u64,
    to_us: u64,
    name: &'static str,
    text: String,
    setting: Option<&'static str>,
    /// The part of a node timeout that precedes the ping.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_ping_us: Option<u64>,
}

impl PhaseRecord {
    /// Returns the phases of all outages. In version 1 of the JSON output, the wait for the next
    /// ping is a part of its node timeout.
    #[must_use]
    pub(crate) fn all(outages: &[Outage], names: &DisplayNames) -> Vec<PhaseRecord> {
        let mut records = Vec::new();
        let mut next_ping = None;
        for &(mut phase) in outages.iter().flat_map(|outage| &outage.phases) {
            match phase.kind {
                PhaseKind::NextPing { .. } => {
                    next_ping = Some(phase);
                    continue;
                }
                PhaseKind::PendingPing { master, timeout, cause, .. } => {
                    phase.kind = PhaseKind::NodeTimeout { master, timeout, cause };
                }
                _ => {}
            }

            let mut record = PhaseRecord::of(&phase, names);
            if let Some(ping) = next_ping.take() {
                record.from_us = ping.from.0;
                record.next_ping_us = Some(ping.length().0);
            }
            records.push(record);
        }
        records
    }

    #[must_use]
    pub fn of(phase: &OutagePhase, names: &DisplayNames) -> PhaseRecord {
        PhaseRecord {
            from_us: phase.from.0,
            to_us: phase.to.0,
            name: phase.kind.name(),
            text: phase.kind.reason(names),
            setting: phase.kind.setting(),
            next_ping_us: None,
        }
    }
}
