//! Reports the runs of a procedure without any fault.

use crate::campaign::fault_free_harm::{FaultFreeHarm, FaultFreeLoss};
use crate::campaign::procedure::{FailedLine, FaultFreeFailure, FaultFreeRuns};
use crate::report::abbreviated_list;
use crate::report::command::timeline_lines;
use crate::report::explanation::longest_outage_reason;
use crate::report::harm::format_rounded;
use crate::report::layout::{COLUMNS, wrap_with_indents};
use crate::report::survival::table::RowResult;
use crate::report::survival::{ScriptReport, numbered_step};
use sim_analysis::trace::format::slots_phrase;
use sim_core::Span;
use sim_scenario::units::plural;

impl<'a> ScriptReport<'a> {
    /// Returns `None` unless the script is a procedure.
    pub(super) fn fault_free_runs(&self) -> Option<&'a FaultFreeRuns> {
        self.report.stats.fault_free_runs.as_ref()
    }

    pub(super) fn fault_free_failure(&self) -> Option<&'a FaultFreeFailure> {
        self.fault_free_runs()?.failure.as_ref()
    }

    pub(super) fn fault_free_row(&self) -> Option<(String, RowResult)> {
        let FaultFreeRuns { seed_count, intermittent_failure, harm, .. } =
            self.fault_free_runs()?;
        let mut details = match intermittent_failure {
            None => plural(*seed_count, "seed"),
            Some(failed) => format!("{} of {seed_count} seeds", seed_count - failed.seed_count),
        };
        if let Some(harm) = harm {
            details += &format!(", {}, {}", describe_outage(harm), describe_losses(harm));
        }
        if let Some(failed) = intermittent_failure {
            details += &format!("; with seed {}, line {} fails", failed.first_seed, failed.line);
        }
        Some(("as written".to_owned(), RowResult::new("ok", details)))
    }

    /// Returns a clause on the data that the script loses without any fault.
    pub(super) fn describe_fault_free_loss(&self) -> Option<String> {
        let FaultFreeLoss { keys, writes, .. } = self.report.stats.fault_free_loss()?;
        Some(match keys {
            0 => format!("the script loses {}", plural(*writes, "acknowledged write")),
            _ => format!("the script erases {}", plural(*keys, "key")),
        })
    }

    pub(super) fn fault_free_loss_paragraph(&self) -> Vec<String> {
        let (Some(written), Some(loss)) =
            (self.fault_free_runs(), self.report.stats.fault_free_loss())
        else {
            return Vec::new();
        };
        let FailedLine { first_seed, seed_count, line, step } = &loss.location;
        let mut text = loss.reason.clone();
        if *seed_count > 0 {
            text += &format!(" Data is lost with {seed_count} of {} seeds.", written.seed_count);
        }

        let mut lines = numbered_step(*line, step);
        lines.extend(wrap_with_indents(&text, "  ", "  "));
        lines.extend(timeline_lines(self.report.base_args, *first_seed, COLUMNS));
        lines
    }

    fn reason_for_outage(&self) -> Option<String> {
        let campaign = self.report.campaign?;
        let base = campaign.base.as_ref()?;
        let end = &base.failed_dry_runs().first()?.final_cluster;
        if end.unowned_slots.is_empty() {
            return longest_outage_reason(&campaign.script()?);
        }

        let slots = slots_phrase(&end.unowned_slots);
        let names = Vec::from_iter(
            end.emptied_nodes.iter().map(|node| &base.topology.roster[node.index()].0),
        );
        if names.is_empty() {
            return Some(format!("No running master has {slots} at the end."));
        }
        let state = if names.len() == 1 { "is a master" } else { "are masters" };
        let names = abbreviated_list(&names);
        Some(format!("No running master has {slots} at the end: {names} {state} without slots."))
    }

    /// Describes the failure of a procedure that needs no fault.
    pub(super) fn fault_free_paragraph(&self) -> Option<Vec<String>> {
        let FaultFreeFailure { location, promise, error, is_down } = self.fault_free_failure()?;
        let FailedLine { first_seed, seed_count, line, step } = location;

        let mut sentences = Vec::new();
        if *is_down && let Some(promise) = promise {
            sentences.push(format!("An outage begins after this step, and `{promise}` fails."));
            sentences.extend(self.reason_for_outage());
        } else {
            sentences.push(format!("This step fails: {error}."));
        }
        sentences.push(format!(
            "The script fails with {seed_count} of {} seeds.",
            self.fault_free_runs()?.seed_count
        ));

        let mut lines = numbered_step(*line, step);
        lines.extend(wrap_with_indents(&sentences.join(" "), "  ", "  "));
        lines.extend(timeline_lines(self.report.base_args, *first_seed, COLUMNS));
        Some(lines)
    }
}

fn describe_outage(harm: &FaultFreeHarm) -> String {
    match harm.longest_outage_us {
        0 => "no outage".to_owned(),
        micros => {
            format!("longest outage {}", format_rounded(Span::millis(micros.div_ceil(1_000))))
        }
    }
}

fn describe_losses(harm: &FaultFreeHarm) -> String {
    match &harm.loss {
        None if harm.has_keys => "no write lost".to_owned(),
        None => "no data to lose".to_owned(),
        Some(FaultFreeLoss { keys: 0, writes, .. }) => format!("{} lost", plural(*writes, "write")),
        Some(FaultFreeLoss { keys, .. }) => format!("{} lost", plural(*keys, "key")),
    }
}
