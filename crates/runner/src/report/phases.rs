//! Prints the phases of outages.

use std::cmp::Reverse;
use std::io::{self, Write};

use serde::Serialize;

use crate::report::width::Width;
use crate::story::Story;
use crate::story::narration::{Names, duration};
use crate::story::phases::{Outage, Wait};
use crate::story::why::{Answer, Question};
use sim_scenario::durations::offset;
use sim_scenario::units::plural;
use sim_store::shared_sort::SharedSort;
use sim_store::time::{Span, Time};

const OUTAGES_MAX: usize = 3;
/// An outage with more phases gets a total for each kind instead.
const PHASES_MAX: usize = 12;
/// Shorter phases are lost in the rounding of the others.
const SHORTEST_SHOWN: Span = Span::millis(1);

/// Writes the phases of the longest outages, in chronological order.
pub fn write_longest(
    mut outages: Vec<Outage>,
    names: &Names,
    zero: Time,
    width: Width,
    out: &mut dyn Write,
) -> io::Result<()> {
    outages.shared_sort_by_key(|outage| Reverse(outage.length()));
    let omitted = outages.split_off(outages.len().min(OUTAGES_MAX)).len();
    outages.shared_sort_by_key(|outage| outage.from);

    for outage in &outages {
        write_outage(outage, names, zero, width, out)?;
    }
    if omitted > 0 {
        let text = format!("`sim timeline --format json` has {}.", plural(omitted, "more outage"));
        write!(out, "{}", width.paragraph(&text))?;
    }
    Ok(())
}

/// Writes the phases of the outage that an answer is about, if there is one, and a blank line.
pub fn write_for_answer(
    story: &Story<'_>,
    question: &Question,
    answer: &Answer,
    width: Width,
    out: &mut dyn Write,
) -> io::Result<()> {
    /// Replicas change their state slightly before or after the masters do.
    const MARGIN: Span = Span::millis(500);

    let is_about_outage = match question {
        Question::Outage(slot) => slot.is_none(),
        Question::Why(subject) | Question::WhyNot(subject) => subject.is_cluster_state(),
        _ => false,
    };
    let Some(at) = answer.from.filter(|_| is_about_outage) else { return Ok(()) };

    let distance = |outage: &Outage| at.0.abs_diff(at.clamp(outage.from, outage.to).0);
    let nearest = Outage::all(story).into_iter().min_by_key(distance);
    let Some(outage) = nearest.filter(|outage| distance(outage) <= MARGIN.0) else { return Ok(()) };
    write_outage(&outage, &answer.names, answer.zero, width, out)?;
    writeln!(out)
}

fn write_outage(
    outage: &Outage,
    names: &Names,
    zero: Time,
    width: Width,
    out: &mut dyn Write,
) -> io::Result<()> {
    let from = offset(outage.from, zero);
    let to =
        if outage.is_ongoing { "the end of the run".to_owned() } else { offset(outage.to, zero) };
    let heading =
        format!("From {from} to {to} ({}), not all slots were served:", duration(outage.length()));
    write!(out, "{}", width.paragraph(&heading))?;

    for row in rows(outage) {
        let name = row.wait.name();
        let mut text = match row.count {
            1 => format!("{name}: {}", row.wait.reason(names)),
            count => format!("{name}, in {count} phases"),
        };
        if let Some(setting) = row.wait.setting()
            && !text.contains(setting)
        {
            let relation = if row.wait.grows_with_setting() { "grows with " } else { "" };
            text += &format!(" ({relation}{setting})");
        }
        write!(out, "{}", width.hanging(&format!("{:>10}  ", duration(row.length)), &text))?;
    }
    Ok(())
}

struct Row {
    wait: Wait,
    length: Span,
    count: usize,
}

fn rows(outage: &Outage) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    let phases: Vec<_> =
        outage.phases.iter().filter(|phase| phase.length() >= SHORTEST_SHOWN).collect();
    for phase in &phases {
        let is_alike = |row: &&mut Row| {
            row.wait.name() == phase.wait.name() && row.wait.setting() == phase.wait.setting()
        };
        if phases.len() > PHASES_MAX
            && let Some(row) = rows.iter_mut().find(is_alike)
        {
            row.length = row.length + phase.length();
            row.count += 1;
        } else {
            rows.push(Row { wait: phase.wait, length: phase.length(), count: 1 });
        }
    }
    rows
}

/// A phase in JSON output.
#[derive(Debug, Serialize)]
pub struct PhaseRecord {
    from_us: u64,
    to_us: u64,
    name: &'static str,
    text: String,
    setting: Option<&'static str>,
}

impl PhaseRecord {
    /// Returns the phases of all outages.
    #[must_use]
    pub fn all(outages: &[Outage], names: &Names) -> Vec<PhaseRecord> {
        let phases = outages.iter().flat_map(|outage| &outage.phases);
        phases
            .map(|phase| PhaseRecord {
                from_us: phase.from.0,
                to_us: phase.to.0,
                name: phase.wait.name(),
                text: phase.wait.reason(names),
                setting: phase.wait.setting(),
            })
            .collect()
    }
}
