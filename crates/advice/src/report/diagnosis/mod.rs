//! The output of `sim diagnose`: a numbered list of problems and their fixes, as text or JSON.

mod advice;
pub mod concerns;
pub mod excerpt;
pub mod placement;
mod safeguards;
mod symptoms;
mod words;

use std::io::{self, Write};

use serde::Serialize;

use crate::diagnosis::{Concern, Deferral, Diagnosis, Finding, Problem, Remedy};
use crate::report::diagnosis::concerns::{ConcernRecord, IgnoredLine};
use crate::report::words::join_names;
use sim_runner::report::width::Width;
use sim_runner::report::write_json_line;
use sim_scenario::units::plural;
use sim_store::id::NodeId;

/// Formats a diagnosis and its findings.
#[derive(Debug)]
pub struct DiagnosisReport<'a> {
    pub diagnosis: &'a Diagnosis,
    pub findings: &'a [Finding],
}

/// The warning shown when the only input is CLUSTER SLOTS output.
const CLUSTER_SLOTS_WARNING: &str = "CLUSTER SLOTS does not show which nodes are down: failed masters look healthy, and failed \
    replicas are omitted. Use CLUSTER NODES to check for failures.";

/// The object that `--format json` prints.
#[derive(Serialize)]
struct DiagnosisRecord {
    healthy: bool,
    /// A warning about information that is missing from the listings.
    #[serde(skip_serializing_if = "Option::is_none")]
    unknown: Option<&'static str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    caveats: Vec<String>,
    listings: usize,
    nodes: usize,
    masters: usize,
    hosts: usize,
    findings: Vec<FindingRecord>,
    concerns: Vec<ConcernRecord>,
    ignored_lines: Vec<IgnoredLine>,
    /// The things that the input does not show.
    unchecked: Vec<&'static str>,
}

#[derive(Serialize)]
struct FindingRecord {
    kind: &'static str,
    text: String,
    nodes: Vec<String>,
    slots: Vec<[u16; 2]>,
    advice: Option<String>,
    commands: Vec<String>,
    /// The complete advice, including checks and alternatives.
    instructions: Vec<InstructionRecord>,
    /// The histories on which the advice was tested.
    histories: Vec<&'static str>,
}

#[derive(Serialize)]
struct InstructionRecord {
    text: String,
    commands: Vec<String>,
}

impl DiagnosisReport<'_> {
    /// Writes the report as text.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn text(&self, out: &mut dyn Write) -> io::Result<()> {
        self.problems(&self.troubles(), out)?;
        self.plan(out)
    }

    /// Writes the first part of the text, which needs no findings.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn problems(&self, troubles: &[Problem], out: &mut dyn Write) -> io::Result<()> {
        if self.diagnosis.is_blind_to_failures() {
            wrapped(out, "", CLUSTER_SLOTS_WARNING)?;
            writeln!(out)?;
        }

        if let Some(warning) = self.guess_warning() {
            wrapped(out, "", &warning)?;
            writeln!(out)?;
        }

        let concerns = self.diagnosis.concerns(troubles);
        if troubles.is_empty() && concerns.is_empty() {
            return wrapped(out, "", &self.healthy());
        }
        for (number, trouble) in (1..).zip(troubles) {
            wrapped(out, &format!("{number}. "), &self.trouble(trouble))?;
        }

        if !concerns.is_empty() {
            let has_only_gaps = concerns.iter().all(|it| matches!(it, Concern::Gap(_)));
            let heading = if troubles.is_empty() && has_only_gaps {
                "The listing shows no problem, but that is not enough for an all-clear:"
            } else if troubles.is_empty() {
                "The cluster may not be healthy:"
            } else {
                "\nAlso in the input, and not covered by any fix:"
            };
            writeln!(out, "{heading}")?;
            concerns::write_list(self.diagnosis, &concerns, out)?;
        }
        writeln!(out)
    }

    /// Writes the second part of the text: what to do, and what was tested.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn plan(&self, out: &mut dyn Write) -> io::Result<()> {
        for (number, finding) in (1..).zip(self.findings) {
            let mut mark = format!("Fix for {number}: ");
            let indent = "   ";
            let instructions = self.instructions(finding);
            for (text, commands) in &instructions {
                let (first, rest) = match mark.is_empty() {
                    true => (indent, text.clone()),
                    false => ("-> ", std::mem::take(&mut mark) + text),
                };
                wrapped(out, first, &rest)?;
                commands
                    .iter()
                    .try_for_each(|it| write_command(out, &format!("{indent}  "), it))?;
            }
            if !instructions.is_empty() {
                writeln!(out)?;
            }
        }
        wrapped(out, "", &self.footer())?;
        for caveat in placement::caveats(self.diagnosis.cluster()) {
            wrapped(out, "", &caveat)?;
        }
        concerns::write_ignored_lines(self.diagnosis, out)
    }

    /// Writes the report as one line of JSON.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn json(&self, out: &mut dyn Write) -> io::Result<()> {
        let findings = self.findings.iter().map(|finding| {
            let (nodes, slots) = self.affected(&finding.trouble);
            let advice = self.advice(finding);
            FindingRecord {
                kind: words::kind(&finding.trouble),
                text: self.trouble(&finding.trouble),
                nodes: nodes.into_iter().map(|id: NodeId| self.diagnosis.name(id)).collect(),
                slots: slots.runs().map(|(first, last)| [first.number(), last.number()]).collect(),
                advice: (!advice.is_empty()).then_some(advice),
                commands: finding
                    .remedy
                    .as_ref()
                    .map_or_else(Vec::new, |Remedy { commands, .. }| commands.clone()),
                instructions: self
                    .instructions(finding)
                    .into_iter()
                    .map(|(text, commands)| InstructionRecord { text, commands })
                    .collect(),
                histories: finding.remedy.iter().flat_map(|it| it.histories.clone()).collect(),
            }
        });
        let concerns = self.diagnosis.concerns(&self.troubles());
        let mut caveats = placement::caveats(self.diagnosis.cluster());
        caveats.extend(self.guess_warning());
        let record = DiagnosisRecord {
            healthy: self.is_all_clear(),
            unknown: self.diagnosis.is_blind_to_failures().then_some(CLUSTER_SLOTS_WARNING),
            caveats,
            listings: self.diagnosis.listing_count(),
            nodes: self.diagnosis.cluster().nodes.len(),
            masters: self.masters(),
            hosts: self.diagnosis.cluster().machines().len(),
            findings: findings.collect(),
            concerns: concerns.iter().map(|it| ConcernRecord::new(self.diagnosis, it)).collect(),
            ignored_lines: concerns::ignored_lines(self.diagnosis),
            unchecked: self.unchecked(),
        };
        write_json_line(out, &record)
    }

    /// Returns true if no part of the input speaks against the cluster's health.
    #[must_use]
    pub fn is_all_clear(&self) -> bool {
        self.findings.is_empty() && self.diagnosis.concerns(&[]).is_empty()
    }

    fn troubles(&self) -> Vec<Problem> {
        self.findings.iter().map(|finding| finding.trouble.clone()).collect()
    }

    /// Names the nodes that the input mentions only as unreachable.
    fn guess_warning(&self) -> Option<String> {
        let guessed =
            self.diagnosis.cluster().nodes.iter().filter(|node| self.diagnosis.is_guessed(node));
        let names: Vec<String> = guessed.map(|node| self.diagnosis.name(node.id)).collect();
        if names.is_empty() {
            return None;
        }
        Some(format!(
            "The input does not show the role or slots of {}, so this report guesses them.",
            join_names(&names)
        ))
    }

    fn masters(&self) -> usize {
        self.diagnosis.cluster().nodes.iter().filter(|node| node.slots().is_some()).count()
    }

    fn healthy(&self) -> String {
        let replicas = placement::summary(self.diagnosis);
        let agree = if self.diagnosis.listing_count() > 1 { " The listings agree." } else { "" };
        format!(
            "Healthy as far as checked: {} masters own all slots, {replicas}.{agree}",
            self.masters()
        )
    }

    /// Returns the things that the input does not show.
    fn unchecked(&self) -> Vec<&'static str> {
        let cluster = self.diagnosis.cluster();
        let mut unchecked = Vec::new();
        if self.diagnosis.listing_count() < cluster.nodes.iter().filter(|node| node.is_up).count() {
            unchecked.push("the views and open slots of the nodes without a listing");
        }

        let replicas = cluster.nodes.iter().filter(|node| node.is_up && node.master().is_some());
        let links = Vec::from_iter(replicas.map(|node| node.facts.info.as_ref()?.is_link_up));
        if links.contains(&None) {
            if cluster.nodes.iter().any(|node| node.facts.info.is_some()) {
                unchecked.push("whether the replicas without their own INFO are in sync");
            } else {
                unchecked.push("whether replicas are in sync (add INFO)");
            }
        }

        unchecked.push("persistence");
        unchecked
    }

    fn footer(&self) -> String {
        let deferred = |deferral| {
            let numbers = (1..).zip(self.findings).filter(|(_, it)| it.deferral == Some(deferral));
            let numbers: Vec<String> =
                numbers.map(|(number, _): (usize, _)| number.to_string()).collect();
            (!numbers.is_empty()).then(|| join_names(&numbers))
        };
        let mut sentences = Vec::new();
        sentences
            .extend(deferred(Deferral::Covered).map(|it| format!("These steps also fix {it}.")));
        let again = |it| format!("Then run `sim diagnose` on new listings for advice on {it}.");
        sentences.extend(deferred(Deferral::NextRound).map(again));
        let remedies = self.findings.iter().filter_map(|it| it.remedy.as_ref());
        if let Some(tested) = remedies.map(|it| &it.histories).find(|it| !it.is_empty()) {
            let size =
                if self.diagnosis.is_scaled_down() { " with fewer healthy shards" } else { "" };
            sentences
                .push(format!("The steps were tested in simulation{size}, in the order shown."));
            let histories = tested.join(", ");
            sentences
                .extend((tested.len() > 1).then(|| format!("Simulated histories: {histories}.")));
        }
        if self.diagnosis.entries().any(|it| it.flags.failing())
            && self.diagnosis.cluster().nodes.iter().any(|it| !it.is_up)
        {
            sentences.push("A node that counts as down may be running but unreachable.".to_owned());
        }
        let nodes = plural(self.diagnosis.cluster().nodes.len(), "node");
        sentences.push(format!("Checked {nodes}. Not checked: {}.", self.unchecked().join("; ")));
        sentences.join(" ")
    }
}

/// Writes a wrapped paragraph with `mark` as its hanging prefix.
fn wrapped(out: &mut dyn Write, mark: &str, text: &str) -> io::Result<()> {
    if text.is_empty() { Ok(()) } else { write!(out, "{}", Width::default().hanging(mark, text)) }
}

/// Writes a shell command, wrapping long lines with backslash continuations.
fn write_command(out: &mut dyn Write, indent: &str, command: &str) -> io::Result<()> {
    let mut line = indent.to_owned();
    let mut is_new = true;
    for word in command.split(' ') {
        if !is_new && line.len() + 1 + word.len() + 2 > Width::default().columns() {
            writeln!(out, "{line} \\")?;
            line = format!("{indent}  ");
            is_new = true;
        }
        if !is_new {
            line.push(' ');
        }
        line.push_str(word);
        is_new = false;
    }
    writeln!(out, "{line}")
}
