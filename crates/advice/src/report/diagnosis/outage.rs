//! Explains why a cluster may be down before any fault, for the commands that simulate faults.

use crate::diagnosis::Diagnosis;
use crate::report::diagnosis::{DiagnosisReport, outage_causes};

/// The evidence that a cluster may be down, and the next step.
#[derive(Debug)]
#[non_exhaustive]
pub struct PossibleOutage {
    /// The evidence, as complete sentences.
    pub reasons: Vec<String>,
    /// The commands that get another node's listing. Empty if every running node has one.
    pub commands: Vec<String>,
}

impl PossibleOutage {
    /// Describes the input of a cluster that has `may_be_down` set.
    #[must_use]
    pub fn of(diagnosis: &Diagnosis) -> PossibleOutage {
        let report = DiagnosisReport { diagnosis, findings: &[] };
        let mut reasons = outage_causes(diagnosis);

        if let Some(view) = diagnosis.view_without_quorum() {
            let flagged = view
                .entries
                .iter()
                .filter(|entry| !entry.slots.is_empty() && entry.flags.is_failing());
            reasons.push(format!(
                "{} flags {} as failing, so it reaches no majority of the masters. Either it is cut \
                 off, or the masters have lost quorum, in which case no replica can be elected.",
                report.source_name(view.queried_node()),
                report.names(&Vec::from_iter(flagged.map(|entry| entry.id)))
            ));
        }
        if let Some(quote) = diagnosis.cluster_down_quote() {
            reasons.push(format!("The input contains `{quote}`."));
        }
        if reasons.is_empty() {
            reasons.push("No listing shows a working master for every slot.".to_owned());
        }
        PossibleOutage { reasons, commands: diagnosis.request_for_another_view() }
    }

    /// Returns the next step. It introduces `commands`, if there are any.
    #[must_use]
    pub fn request(&self) -> &'static str {
        if self.commands.is_empty() {
            return "Pass the input to `sim diagnose`.";
        }
        "Add another node's listing to the input, and rerun this command or `sim diagnose`:"
    }
}
