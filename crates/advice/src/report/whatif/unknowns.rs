//! The sentences about the unknown facts on which the harm of a fault depends.

use std::cmp::Reverse;
use std::io;

use crate::report::whatif::words::{
    WrappingWriter, approx_duration, write_command, write_paragraph,
};
use crate::report::whatif::{WhatifCaseResult, WhatifReport, losses};
use crate::report::words::{join_all, join_names};
use crate::whatif::{FaultOutcome, Prediction};
use sim_analysis::unknowns::{self, End, Variant};
use sim_core::{SharedSort, Span};

const REQUEST: &str = "To find out, add the output of:";

impl WhatifReport<'_> {
    /// Returns the headline. If an unknown fact changes the harm, it has each outcome, the worst first.
    pub(super) fn headline(&self) -> String {
        let usual = self.prediction;
        let open = usual.open_questions();
        if open.is_empty() {
            return self.outcome();
        }

        let mut sentences = vec![(usual.seriousness(), with_usual_values(&open, &self.outcome()))];
        for alternative in usual.differing_alternatives() {
            let outcome = short_outcome(&alternative.prediction, usual);
            let sentence = format!("If {}, {outcome}.", alternative.variant.condition);
            sentences.push((alternative.prediction.seriousness(), sentence));
        }

        sentences.shared_sort_by(|(one, _), (other, _)| Reverse(one).cmp(&Reverse(other)));
        Vec::from_iter(sentences.into_iter().map(|(_, sentence)| sentence)).join(" ")
    }
}

/// Writes the commands that settle the unknown facts on which any of the predictions depends.
pub(super) fn write_request(
    predictions: &[&Prediction],
    out: &mut WrappingWriter<'_>,
) -> io::Result<()> {
    let commands = unknowns::commands(&open_questions(predictions));
    if commands.is_empty() {
        return Ok(());
    }
    write_paragraph(out, REQUEST)?;
    commands.iter().try_for_each(|command| write_command(out, command))
}

/// Returns one variant for each end. The cases of a table could send its commands to different masters.
fn open_questions(predictions: &[&Prediction]) -> Vec<Variant> {
    let mut open: Vec<Variant> = Vec::new();
    for variant in predictions.iter().flat_map(|prediction| prediction.open_questions()) {
        if open.iter().all(|other| other.end != variant.end) {
            open.push(variant);
        }
    }
    open
}

/// Adds to the headline of a table the cases whose harm depends on an unknown fact. The outcomes that
/// are worse than any in the table come first.
pub(super) fn with_other_outcomes(headline: &str, tried: &[WhatifCaseResult]) -> String {
    let predictions = Vec::from_iter(tried.iter().map(|case| &case.prediction));
    let open = open_questions(&predictions);
    let Some(worst_usual) =
        predictions.iter().map(|it| it.seriousness()).max().filter(|_| !open.is_empty())
    else {
        return headline.to_owned();
    };

    let mut groups: Vec<CaseGroup<'_>> = Vec::new();
    for case in tried {
        for alternative in case.prediction.differing_alternatives() {
            let Variant { end, condition, .. } = &alternative.variant;
            let prediction = &alternative.prediction;
            let outcome = summary(prediction, &case.prediction);
            match groups.iter_mut().find(|it| it.condition == condition && it.outcome == outcome) {
                Some(group) => group.add(&case.name, prediction),
                None => groups.push(CaseGroup {
                    end: *end,
                    condition,
                    outcome,
                    cases: vec![case.name.clone()],
                    worst: prediction,
                }),
            }
        }
    }
    groups.shared_sort_by_key(|group| (Reverse(group.worst.seriousness()), group.end));

    let mut sentences = Vec::from_iter(groups.iter().map(CaseGroup::sentence));
    let worse = groups.iter().filter(|group| group.worst.seriousness() > worst_usual).count();
    sentences.insert(worse, with_usual_values(&open, headline));
    sentences.join(" ")
}

/// The cases of a table that have the same kind of outcome at one end of an unknown fact.
struct CaseGroup<'a> {
    end: End,
    condition: &'a str,
    outcome: Vec<&'static str>,
    cases: Vec<String>,
    worst: &'a Prediction,
}

impl<'a> CaseGroup<'a> {
    fn add(&mut self, name: &str, prediction: &'a Prediction) {
        self.cases.push(name.to_owned());
        if prediction.longest_outages().worst() > self.worst.longest_outages().worst() {
            self.worst = prediction;
        }
    }

    fn sentence(&self) -> String {
        let mut clauses = Vec::from_iter(self.outcome.iter().map(|&clause| clause.to_owned()));
        if clauses.is_empty() {
            clauses.extend(outage_clause(self.worst));
        }
        format!("If {}, {} for {}.", self.condition, join_all(&clauses), join_names(&self.cases))
    }
}

fn short_outcome(prediction: &Prediction, usual: &Prediction) -> String {
    let mut clauses = Vec::from_iter(summary(prediction, usual).into_iter().map(str::to_owned));
    if let Some(loss) = losses::key_loss_clause(prediction) {
        clauses[0] = loss;
    }
    if clauses.is_empty() || usual.has_shorter_outage_than(prediction) {
        clauses.extend(outage_clause(prediction));
    }
    join_all(&clauses)
}

/// Returns a clause for each lasting harm of a variant, starting with its loss, and for each harm of the
/// `usual` prediction that it avoids.
fn summary(prediction: &Prediction, usual: &Prediction) -> Vec<&'static str> {
    let loses_writes = |it: &Prediction| it.rollbacks() > 0 || it.trial.lost_writes().median() > 0;
    let mut clauses = Vec::new();
    if prediction.loses_keys() {
        clauses.push("keys are LOST");
    } else if prediction.rollbacks() > 0 {
        clauses.push("every write since the last snapshot is LOST");
    } else if prediction.trial.lost_writes().worst() > 0 {
        clauses.push("some acknowledged writes are lost");
    } else if usual.loses_keys() || loses_writes(usual) {
        clauses.push("no write is lost");
    }

    if prediction.has_restart_loop() {
        clauses.push("a pod STALLS because a probe keeps stopping it");
    } else if prediction.stalls() {
        clauses.push("the replacement of the pods STALLS");
    } else if usual.has_restart_loop() {
        clauses.push("no pod is in a restart loop");
    } else if usual.stalls() {
        clauses.push("all pods are replaced");
    }
    if prediction.trial.runs_with_unsynced_replica() > 0 {
        clauses.push("a replica never syncs again");
    } else if usual.trial.runs_with_unsynced_replica() > 0 {
        clauses.push("every replica syncs");
    }

    let shares_outage = !usual.is_survived() && !clauses.is_empty();
    if shares_outage {
        return clauses;
    }
    if prediction.verdict == FaultOutcome::Stuck {
        clauses.push("the cluster does not recover on its own");
    } else if prediction.verdict == FaultOutcome::Undecided {
        clauses.push("it is undecided whether the cluster recovers");
    } else if !prediction.is_survived() {
        clauses.push("slots can stay unavailable");
    }
    clauses
}

/// Describes the longest outage, unless it never ends.
fn outage_clause(prediction: &Prediction) -> Option<String> {
    if !prediction.is_survived() {
        return None;
    }
    Some(match prediction.longest_outages().worst() {
        Span::ZERO => "there is no outage".to_owned(),
        outage => format!("the outage lasts up to {}", approx_duration(outage)),
    })
}

/// States the condition for the `outcome` that the rest of the report describes.
fn with_usual_values(open: &[Variant], outcome: &str) -> String {
    format!("With {} (assumed below): {outcome}", unknowns::usual_values(open))
}
