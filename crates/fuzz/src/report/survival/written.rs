//! Reports the runs of a procedure without any fault.

use crate::campaign::own_harm::{OwnHarm, OwnLoss};
use crate::campaign::procedure::{FailedLine, WrittenFailure, WrittenRuns};
use crate::report::command::timeline_lines;
use crate::report::explanation::longest_outage_reason;
use crate::report::harm::rounded;
use crate::report::layout::{COLUMNS, indented};
use crate::report::shortened;
use crate::report::survival::table::RowResult;
use crate::report::survival::{ScriptReport, numbered_step};
use sim_runner::story::narration::slots_phrase;
use sim_scenario::units::plural;
use sim_store::time::Span;

impl<'a> ScriptReport<'a> {
    /// Returns `None` unless the script is a procedure.
    pub(super) fn written(&self) -> Option<&'a WrittenRuns> {
        self.report.tally.written.as_ref()
    }

    pub(super) fn written_failure(&self) -> Option<&'a WrittenFailure> {
        self.written()?.failure.as_ref()
    }

    pub(super) fn written_row(&self) -> Option<(String, RowResult)> {
        let WrittenRuns { seeds, unfinished, harm, .. } = self.written()?;
        let mut details = match unfinished {
            None => plural(*seeds, "seed"),
            Some(failed) => format!("{} of {seeds} seeds", seeds - failed.seeds),
        };
        if let Some(harm) = harm {
            details += &format!(", {}, {}", describe_outage(harm), describe_losses(harm));
        }
        if let Some(failed) = unfinished {
            details += &format!("; with seed {}, line {} fails", failed.seed, failed.line);
        }
        Some(("as written".to_owned(), RowResult::new("ok", details)))
    }

    /// Returns a clause on the data that the script loses without any fault.
    pub(super) fn own_loss(&self) -> Option<String> {
        let OwnLoss { keys, writes, .. } = self.report.tally.own_loss()?;
        Some(match keys {
            0 => format!("the script loses {}", plural(*writes, "acknowledged write")),
            _ => format!("the script erases {}", plural(*keys, "key")),
        })
    }

    pub(super) fn own_loss_paragraph(&self) -> Vec<String> {
        let (Some(written), Some(loss)) = (self.written(), self.report.tally.own_loss()) else {
            return Vec::new();
        };
        let FailedLine { seed, seeds, line, step } = &loss.place;
        let mut text = loss.reason.clone();
        if *seeds > 0 {
            text += &format!(" Data is lost with {seeds} of {} seeds.", written.seeds);
        }

        let mut lines = numbered_step(*line, step);
        lines.extend(indented(&text, "  ", "  "));
        lines.extend(timeline_lines(self.report.base_args, *seed, COLUMNS));
        lines
    }

    fn reason_for_outage(&self) -> Option<String> {
        let campaign = self.report.campaign?;
        let base = campaign.ground.as_ref()?;
        let end = &base.failed_rehearsals().first()?.end;
        if end.ownerless.is_empty() {
            return longest_outage_reason(&campaign.script()?);
        }

        let slots = slots_phrase(&end.ownerless);
        let names =
            Vec::from_iter(end.emptied.iter().map(|node| &base.topology.roster[node.index()].0));
        if names.is_empty() {
            return Some(format!("No running master has {slots} at the end."));
        }
        let state = if names.len() == 1 { "is a master" } else { "are masters" };
        let names = shortened(&names);
        Some(format!("No running master has {slots} at the end: {names} {state} without slots."))
    }

    /// Describes the failure of a procedure that needs no fault.
    pub(super) fn written_paragraph(&self) -> Option<Vec<String>> {
        let WrittenFailure { place, promise, error, is_down } = self.written_failure()?;
        let FailedLine { seed, seeds, line, step } = place;

        let mut sentences = Vec::new();
        if *is_down && let Some(promise) = promise {
            sentences.push(format!("An outage begins after this step, and `{promise}` fails."));
            sentences.extend(self.reason_for_outage());
        } else {
            sentences.push(format!("This step fails: {error}."));
        }
        sentences
            .push(format!("The script fails with {seeds} of {} seeds.", self.written()?.seeds));

        let mut lines = numbered_step(*line, step);
        lines.extend(indented(&sentences.join(" "), "  ", "  "));
        lines.extend(timeline_lines(self.report.base_args, *seed, COLUMNS));
        Some(lines)
    }
}

fn describe_outage(harm: &OwnHarm) -> String {
    match harm.longest_outage_us {
        0 => "no outage".to_owned(),
        micros => format!("longest outage {}", rounded(Span::millis(micros.div_ceil(1_000)))),
    }
}

fn describe_losses(harm: &OwnHarm) -> String {
    match &harm.loss {
        None if harm.has_keys => "no write lost".to_owned(),
        None => "no data to lose".to_owned(),
        Some(OwnLoss { keys: 0, writes, .. }) => format!("{} lost", plural(*writes, "write")),
        Some(OwnLoss { keys, .. }) => format!("{} lost", plural(*keys, "key")),
    }
}
