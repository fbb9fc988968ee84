//! The output of `sim diagnose` for logs: each incident with its cause, outcome and evidence.

mod lines;
mod next_steps;
mod overview;
mod words;

use std::io::{self, Write};

use serde_json::{Value, json};

use crate::incident::{LogAnalysis, LogQuote, LoggedIncident, LoggedNode, has_year};
use sim_runner::report::Width;
use sim_runner::report::json::VERSION;
use sim_runner::report::masking::{ID_DIGITS, replace_ids};
use sim_scenario::units::plural;

/// With more incidents than this, only the worst is explained in the text.
const EXPLAINED_MAX: usize = 3;

/// Formats the incidents that were found in logs.
#[derive(Debug)]
pub struct IncidentReport<'a> {
    pub analysis: &'a LogAnalysis,
}

impl IncidentReport<'_> {
    /// Writes the report as text.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn text(&self, out: &mut dyn Write) -> io::Result<()> {
        let analysis = self.analysis;
        let width = Width::default();
        if analysis.is_all_clear() {
            writeln!(out, "{}", width.wrap_paragraph(words::NOTHING_FOUND))?;
        }
        if analysis.incidents.len() > EXPLAINED_MAX {
            overview::text(&analysis.incidents, out)?;
        } else {
            for (number, incident) in (1..).zip(&analysis.incidents) {
                write_incident(number, incident, out)?;
            }
        }
        next_steps::text(&analysis.incidents, out)?;
        lines::text(analysis, out)?;

        let lines = lines::count(analysis.lines, "log line");
        match analysis.logs.len() {
            0 => writeln!(out, "Explained {lines}.")?,
            logs => writeln!(out, "Read {lines} in {}.", plural(logs, "log"))?,
        }
        for note in words::notes(analysis) {
            write!(out, "{}", width.wrap_paragraph(&note))?;
        }
        Ok(())
    }

    /// Returns the report as the fields of a JSON object.
    #[must_use]
    pub fn json(&self) -> Value {
        let logs = self.analysis.logs.iter().map(|log| {
            json!({ "name": log.name, "clock_correction_ms": log.shift, "aligned": log.is_aligned })
        });
        json!({
            "v": VERSION,
            "incidents": self.analysis.incidents.iter().map(incident_json).collect::<Vec<_>>(),
            "logs": logs.collect::<Vec<_>>(),
            "log_next_steps": next_steps::collect(&self.analysis.incidents),
            "log_stack_traces": self.analysis.stack_traces.iter().map(lines::trace_json).collect::<Vec<_>>(),
            "log_notes": words::notes(self.analysis),
            "log_messages": self.analysis.explained.iter().map(lines::explained_json).collect::<Vec<_>>(),
            "log_lines_not_understood": lines::counts_json(&self.analysis.unrecognised),
            "logs_all_clear": self.analysis.is_all_clear(),
        })
    }
}

/// Writes an incident as a numbered list item, followed by its evidence.
fn write_incident(number: usize, incident: &LoggedIncident, out: &mut dyn Write) -> io::Result<()> {
    let width = Width::default();
    let mark = format!("{number}. ");
    let indent = " ".repeat(mark.len());

    let headline = format!("{}: {}", date_and_time(incident.at), words::cause(incident));
    write!(out, "{}", width.wrap_hanging(&mark, &headline))?;
    for text in [words::outcome(incident), words::caveats(incident)] {
        if !text.is_empty() {
            write!(out, "{}", width.wrap_hanging(&indent, &text))?;
        }
    }
    writeln!(out)?;

    for LogQuote { at, file, line, log, text } in &incident.evidence {
        let source = if log == file { String::new() } else { format!(" ({log})") };
        writeln!(out, "{indent}{} {file}:{line}{source}", time(*at, "%H:%M:%S%.3f"))?;
        write!(out, "{}", width.wrap_hanging(&format!("{indent}  "), &short_ids(text)))?;
    }
    writeln!(out)
}

fn incident_json(incident: &LoggedIncident) -> Value {
    let has_successor = incident.successor != LoggedNode::default();
    let successor = if has_successor { node_json(&incident.successor) } else { Value::Null };
    let text = [words::cause(incident), words::outcome(incident), words::caveats(incident)];

    json!({
        "at": timestamp(incident.at),
        "node": node_json(&incident.node),
        "role": incident.is_master.map(|is_master| if is_master { "master" } else { "replica" }),
        "cause": words::cause_name(incident.cause),
        "possible_causes": words::possible_causes(incident),
        "outcome": words::outcome_name(incident.outcome),
        "successor": successor,
        "flagged_at": incident.flagged_at.map(timestamp),
        "promoted_at": incident.promoted_at.map(timestamp),
        "back_at": incident.returned_at.map(timestamp),
        "replica_wiped": incident.wiped_replica,
        "text": text.join(" ").trim_end(),
        "evidence": incident.evidence.iter().map(quote_json).collect::<Vec<_>>(),
    })
}

fn node_json(node: &LoggedNode) -> Value {
    json!({ "id": node.id.map(|id| id.to_string()), "address": node.address, "log": node.log })
}

fn quote_json(quote: &LogQuote) -> Value {
    let LogQuote { at, file, line, log, text } = quote;
    json!({ "at": timestamp(*at), "file": file, "line": line, "log": log, "text": text })
}

fn date_and_time(at: i64) -> String {
    time(at, if has_year(at) { "%Y-%m-%d %H:%M:%S" } else { "%d %b %H:%M:%S" })
}

fn timestamp(at: i64) -> String {
    time(at, if has_year(at) { "%Y-%m-%dT%H:%M:%S%.3f" } else { "--%m-%dT%H:%M:%S%.3f" })
}

fn time(at: i64, format: &str) -> String {
    let time = jiff::Timestamp::from_millisecond(at);
    time.map_or_else(|_| at.to_string(), |time| time.strftime(format).to_string())
}

/// Shortens each ID to eight digits.
fn short_ids(text: &str) -> String {
    replace_ids(text, |id| (id.len() == ID_DIGITS).then(|| format!("{}…", &id[..8])))
}
