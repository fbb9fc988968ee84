//! Renders a chain of causes as timeline rows.

use std::collections::BTreeSet;

use crate::trace::timeline::RowContent;
use crate::trace::timeline::builder::{DraftRow, TimelineBuilder};
use crate::trace::why::Explainer;
use sim_core::Time;

/// The maximum number of rows in an explanation.
const LINES_MAX: usize = 9;

/// One step in a chain of causes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChainStep {
    /// The time of the step's first event.
    pub at: Time,
    /// The time of the step's last event.
    pub until: Time,
    pub text: String,
    /// The indices of this step's direct causes.
    pub causes: Vec<usize>,
}

/// The causal history of a set of events.
pub(super) struct CausalChain<'i, 's> {
    explainer: &'i Explainer<'s>,
    events: BTreeSet<usize>,
    drafts: Vec<DraftRow>,
    /// The direct causes of each row, as row indices.
    row_causes: Vec<Vec<usize>>,
}

impl<'i, 's> CausalChain<'i, 's> {
    pub(super) fn of(explainer: &'i Explainer<'s>, targets: &[usize]) -> CausalChain<'i, 's> {
        let events = explainer.causes.transitive_causes(targets.iter().copied());
        let mut builder =
            TimelineBuilder::new(explainer.trace, &explainer.annotations, Some(&events));
        for (at, event) in explainer.trace.events.iter().enumerate() {
            builder.push(at, event);
        }
        let mut drafts = std::mem::take(&mut builder.drafts);
        drop(builder);
        shorten(&mut drafts);
        let lines: Vec<&[usize]> =
            drafts.iter().map(|draft| draft.described_events.as_slice()).collect();
        let row_causes = explainer.causes.row_causes(&lines);
        CausalChain { explainer, events, drafts, row_causes }
    }

    /// Describes the most recent direct cause of `targets`. The text is meant to follow the word
    /// "because".
    pub(super) fn describe_nearest_cause(&self, targets: &[usize]) -> Option<String> {
        let text = self.text(self.nearest_row(targets)?);
        let is_sentence = text.starts_with("the ")
            || text.starts_with("traffic ")
            || text.starts_with(|c: char| c.is_ascii_digit());
        Some(if is_sentence { text } else { format!("of `{text}`") })
    }

    /// Returns the row of the last direct cause of `targets`, or else the last other row.
    fn nearest_row(&self, targets: &[usize]) -> Option<&DraftRow> {
        let is_target =
            |draft: &DraftRow| draft.described_events.iter().any(|event| targets.contains(event));
        if let Some(row) = self.drafts.iter().rposition(is_target)
            && let Some(&cause) = self.row_causes[row].last()
        {
            return Some(&self.drafts[cause]);
        }
        if let Some(other) = self.drafts.iter().rfind(|draft| !is_target(draft)) {
            return Some(other);
        }

        // Only a fault or a command can be its own explanation.
        let events = &self.explainer.trace.events;
        let is_external = targets.iter().any(|&target| events[target].is_external());
        if is_external { self.drafts.last() } else { None }
    }

    pub(super) fn events(&self) -> &BTreeSet<usize> {
        &self.events
    }

    fn text(&self, draft: &DraftRow) -> String {
        draft.text(self.explainer.trace, &self.explainer.names)
    }

    pub(super) fn steps(&self) -> Vec<ChainStep> {
        let step = |(draft, links): (&DraftRow, &Vec<usize>)| ChainStep {
            at: draft.at,
            until: draft.until,
            text: self.text(draft),
            causes: links.clone(),
        };
        self.drafts.iter().zip(&self.row_causes).map(step).collect()
    }
}

/// Drops the least important rows until at most `LINES_MAX` remain. The first and last rows are
/// always kept.
fn shorten(drafts: &mut Vec<DraftRow>) {
    for level in 0..=MAX_IMPORTANCE {
        let mut row = 1;
        while drafts.len() > LINES_MAX && row + 1 < drafts.len() {
            if importance(&drafts[row].content) <= level {
                drafts.remove(row);
            } else {
                row += 1;
            }
        }
    }
}

const MAX_IMPORTANCE: u8 = 5;

fn importance(content: &RowContent) -> u8 {
    match content {
        RowContent::FailureReports { .. } => 0,
        RowContent::ElectionScheduled { .. } => 1,
        RowContent::PfailSet { node_timeout: None, .. } => 2,
        RowContent::VotesRequested(..)
        | RowContent::FailReceived { .. }
        | RowContent::PfailCleared { .. } => 3,
        RowContent::VotesGranted { .. } | RowContent::FailCleared { .. } => 4,
        _ => MAX_IMPORTANCE,
    }
}
