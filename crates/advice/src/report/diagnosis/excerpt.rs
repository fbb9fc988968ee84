//! The output of `sim diagnose` for input without a complete listing.

use std::collections::BTreeMap;
use std::io::{self, Write};

use crate::diagnosis::{Excerpt, Symptom};
use crate::report::diagnosis::concerns::{self, ConcernRecord, IgnoredLine};
use crate::report::diagnosis::{DiagnosisRecord, write_wrapped};
use sim_runner::report::json::VERSION;
use sim_runner::report::write_json_line;

const CAVEAT: &str = "Nothing was simulated, and there may be other problems. For a tested plan, \
    pass the complete CLUSTER NODES of every running node, taken at the same time.";

const SHARED_ADDRESS_CAVEAT: &str = "Nothing was simulated, and there may be other problems. \
    Once each node has its own address, run `sim diagnose` on new listings.";

/// Writes the report as text.
///
/// # Errors
/// Fails if writing to `out` fails.
pub fn write_text(excerpt: &Excerpt, out: &mut dyn Write) -> io::Result<()> {
    let intro = if has_shared_address(excerpt) { "The input shows" } else { "It does show" };
    write_wrapped(out, "", &format!("{} {intro} the following:", limitation(excerpt)))?;
    concerns::write_records(records(excerpt), out)?;
    writeln!(out)?;
    write_wrapped(out, "", caveat(excerpt))?;

    if !excerpt.other_lines.is_empty() {
        writeln!(out, "Not explained:")?;
        concerns::write_quotes(&excerpt.other_lines, out)?;
    }
    Ok(())
}

/// Writes the report as one line of JSON, with the same fields as for a complete listing.
///
/// # Errors
/// Fails if writing to `out` fails.
pub fn write_json(excerpt: &Excerpt, out: &mut dyn Write) -> io::Result<()> {
    let other_lines = excerpt.other_lines.iter().cloned();
    let record = DiagnosisRecord {
        v: VERSION,
        healthy: false,
        summary: None,
        unknown: Some(caveat(excerpt)),
        caveats: vec![limitation(excerpt)],
        listings: 0,
        nodes: 0,
        masters: 0,
        hosts: 0,
        findings: Vec::new(),
        concerns: records(excerpt),
        ignored_lines: other_lines.map(|(quote, count)| IgnoredLine { quote, count }).collect(),
        unchecked: vec!["the topology"],
    };
    write_json_line(out, &record)
}

fn has_shared_address(excerpt: &Excerpt) -> bool {
    excerpt.symptoms.contains_key(&Symptom::SharedAddress)
}

fn caveat(excerpt: &Excerpt) -> &'static str {
    if has_shared_address(excerpt) { SHARED_ADDRESS_CAVEAT } else { CAVEAT }
}

fn limitation(excerpt: &Excerpt) -> String {
    match &excerpt.parse_error {
        Some((error, line)) => {
            format!("The input cannot be read as a whole cluster (line {line}: {error}).")
        }
        None if has_shared_address(excerpt) => "Several nodes share an address.".to_owned(),
        None if excerpt.symptoms.contains_key(&Symptom::ViewChanged) => {
            "The input does not describe a single state of the cluster.".to_owned()
        }
        None => "The input has no listing of a running cluster.".to_owned(),
    }
}

fn records(excerpt: &Excerpt) -> Vec<ConcernRecord> {
    let mut records = Vec::new();
    for (&symptom, evidence) in &excerpt.symptoms {
        let mut counts = BTreeMap::new();
        for line in evidence {
            *counts.entry(line).or_default() += 1;
        }
        for (line, count) in counts {
            records.push(ConcernRecord::of_symptom(symptom, line, count));
        }
    }
    records
}
