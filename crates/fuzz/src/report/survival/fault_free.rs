//! Reports the runs of a procedure without any fault.

use crate::campaign::existing_keys::keyed_case_id;
use crate::campaign::existing_keys::slow_load::SlowLoadHarm;
use crate::campaign::fault_free_harm::{
    ExistingKeyLoss, FaultFreeHarm, FaultFreeLoss, KeyLossKind, LongOutage,
};
use crate::campaign::procedure::{FailedLine, FaultFreeFailure, FaultFreeRuns};
use crate::report::abbreviated_list;
use crate::report::command::timeline_lines;
use crate::report::explanation::longest_outage_reason;
use crate::report::harm::format_rounded;
use crate::report::layout::{COLUMNS, wrap_with_indents};
use crate::report::survival::table::RowResult;
use crate::report::survival::{ScriptReport, numbered_step};
use sim_analysis::trace::format::{approx_bytes, slots_phrase};
use sim_core::{Span, Time};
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
            details += &format!(", {}, {}", describe_outage(harm), self.describe_losses(harm));
        }
        if let Some(failed) = intermittent_failure {
            details += &format!("; with seed {}, line {} fails", failed.first_seed, failed.line);
        }
        let stats = self.report.stats;
        let verdict = if stats.script_loss().is_some() {
            "loses data"
        } else if stats.unchecked_failure().is_some() {
            "step fails"
        } else if stats.long_outage().is_some() {
            "outage"
        } else if let Some(regression) = stats.regressions().iter().find(|it| it.case.is_none()) {
            details += &format!("; {}", regression.weakness.summary());
            "fails"
        } else {
            "ok"
        };
        Some(("as written".to_owned(), RowResult::new(verdict, details)))
    }

    pub(super) fn slow_load(&self) -> Option<&'a SlowLoadHarm> {
        self.report.stats.existing_keys.as_ref()?.slow_load.as_ref()
    }

    pub(super) fn slow_load_row(&self) -> Option<(String, RowResult)> {
        let slow = self.slow_load()?;
        let verdict = if slow.loses_data {
            "loses data"
        } else if !slow.is_finished {
            "step fails"
        } else if self.is_long_outage(slow) {
            "outage"
        } else {
            "ok"
        };
        let details = format!("{} per shard, {}", approx_bytes(slow.bytes), slow_load_outage(slow));
        Some(("with a slow load".to_owned(), RowResult::new(verdict, details)))
    }

    fn is_long_outage(&self, slow: &SlowLoadHarm) -> bool {
        let base = self.report.searched.and_then(|campaign| campaign.base.as_ref());
        slow.stays_down || base.is_some_and(|base| slow.longest_outage_us > base.timeout.0)
    }

    /// Returns a clause on the harm of the script with a slow load, if it is worse than without.
    pub(super) fn describe_slow_load(&self) -> Option<String> {
        let slow = self.slow_load()?;
        let own_outage_us = self.harm()?.longest_outage_us;
        let is_already_down = self.report.stats.has_endless_outage();
        let is_longer = slow.stays_down || slow.longest_outage_us > 2 * own_outage_us;

        let mut harms = Vec::new();
        if self.is_long_outage(slow) && is_longer && !is_already_down {
            harms.push(format!("causes {}", slow_load_outage(slow)));
        }
        if slow.loses_data && self.report.stats.script_loss().is_none() {
            harms.push("LOSES DATA".to_owned());
        }
        if !slow.is_finished {
            harms.push("does not finish".to_owned());
        }
        if harms.is_empty() {
            return None;
        }
        let size = approx_bytes(slow.bytes);
        Some(format!("with {size} per shard, the script {}", harms.join(" and ")))
    }

    fn harm(&self) -> Option<&'a FaultFreeHarm> {
        self.fault_free_runs()?.harm.as_ref()
    }

    fn has_keys(&self, harm: &FaultFreeHarm) -> bool {
        harm.has_keys || self.report.stats.existing_keys.is_some()
    }

    fn describe_losses(&self, harm: &FaultFreeHarm) -> String {
        match self.report.stats.script_loss() {
            None if self.has_keys(harm) => "no write lost".to_owned(),
            None => "no data to lose".to_owned(),
            Some(FaultFreeLoss { existing_keys: Some(loss), .. }) => {
                format!("{} lost", describe_extent(loss))
            }
            Some(FaultFreeLoss { keys: 0, writes, .. }) => {
                format!("{} lost", plural(*writes, "write"))
            }
            Some(FaultFreeLoss { keys, .. }) => format!("{} lost", plural(*keys, "key")),
        }
    }

    /// Returns a predicate on the outage that a procedure causes by itself.
    pub(super) fn describe_own_outage(&self) -> Option<String> {
        let harm = self.harm()?;
        Some(match harm.longest_outage_us {
            0 => "causes no outage".to_owned(),
            _ if self.report.stats.has_endless_outage() => {
                "causes an outage that never ends".to_owned()
            }
            _ => format!("causes an outage of up to {}", longest_outage(harm)),
        })
    }

    pub(in crate::report) fn describe_unplanned_outage(&self) -> Option<String> {
        let outage = self.describe_own_outage()?;
        self.report.stats.has_unplanned_outage().then(|| format!("the script {outage}"))
    }

    /// Returns a predicate on the outage and the loss that a procedure causes by itself.
    pub(super) fn describe_own_harm(&self) -> Option<String> {
        let loss = match self.describe_loss() {
            Some(loss) => loss,
            None if self.has_keys(self.harm()?) => "loses no key".to_owned(),
            None => "has no data to lose".to_owned(),
        };
        Some(format!("{} and {loss}", self.describe_own_outage()?))
    }

    /// Returns the verdict on a procedure that is down for longer than the node timeout.
    pub(super) fn outage_headline(&self) -> Option<String> {
        let harm = self.harm()?;
        let LongOutage { slots, first_line, last_line, is_from_wait, .. } =
            self.report.stats.long_outage()?;
        let loss = if self.has_keys(harm) { "no key is lost" } else { "there is no data to lose" };
        let reason = if *is_from_wait { ", because WAIT confirms no write" } else { "" };
        let start =
            format!("without any fault{reason}: it starts in {slots} after line {first_line}");
        let length = longest_outage(harm);
        Some(match last_line {
            None => format!("OUTAGE {start}, and never ends; {loss}"),
            Some(last) if last == first_line => format!("OUTAGE of {length} {start}; {loss}"),
            Some(last) => format!("OUTAGE of {length} {start}, and ends after line {last}; {loss}"),
        })
    }

    /// Returns a clause on the data that the script loses as written.
    pub(in crate::report) fn describe_script_loss(&self) -> Option<String> {
        Some(format!("the script {}", self.describe_loss()?))
    }

    fn describe_loss(&self) -> Option<String> {
        let FaultFreeLoss { keys, writes, existing_keys, .. } = self.report.stats.script_loss()?;
        let Some(loss) = existing_keys else {
            return Some(match keys {
                0 => format!("loses {}", plural(*writes, "acknowledged write")),
                _ => format!("erases {}", plural(*keys, "key")),
            });
        };
        let keys = describe_extent(loss);
        Some(match loss.kind {
            KeyLossKind::Flushed => format!("flushes {keys}"),
            KeyLossKind::Erased => format!("erases {keys}"),
            KeyLossKind::Stranded => format!("leaves {keys} where clients cannot read them"),
        })
    }

    pub(super) fn script_loss_paragraph(&self) -> Vec<String> {
        let Some(loss) = self.report.stats.script_loss() else { return Vec::new() };
        let FailedLine { first_seed, seed_count, line, step } = &loss.location;
        let mut text = loss.reason.clone();
        if let Some(written) = self.fault_free_runs()
            && *seed_count > 0
        {
            text += &format!(" Data is lost with {seed_count} of {} seeds.", written.seed_count);
        }

        let mut lines = numbered_step(*line, step);
        lines.extend(wrap_with_indents(&text, "  ", "  "));
        lines.extend(if loss.existing_keys.is_some() {
            self.report.context.replay.timeline_lines(&keyed_case_id(*first_seed), COLUMNS)
        } else {
            timeline_lines(self.report.base_args, *first_seed, COLUMNS)
        });
        lines
    }

    fn reason_for_outage(&self) -> Option<String> {
        let campaign = self.report.campaign?;
        let base = campaign.base.as_ref()?;
        let end = &base.failed_dry_runs().first()?.final_cluster;
        if end.unowned_slots.is_empty() {
            return longest_outage_reason(&campaign.script()?, Time::ZERO);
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
    match &harm.long_outage {
        Some(LongOutage { last_line: None, .. }) => "an outage that never ends".to_owned(),
        _ if harm.longest_outage_us == 0 => "no outage".to_owned(),
        _ => format!("longest outage {}", longest_outage(harm)),
    }
}

fn slow_load_outage(slow: &SlowLoadHarm) -> String {
    match slow.longest_outage_us {
        _ if slow.stays_down => "an outage that lasts to the end".to_owned(),
        0 => "no outage".to_owned(),
        micros => format!("an outage of {}", format_outage(micros)),
    }
}

fn longest_outage(harm: &FaultFreeHarm) -> String {
    format_outage(harm.longest_outage_us)
}

fn format_outage(micros: u64) -> String {
    format_rounded(Span::millis(micros.div_ceil(1_000)))
}

fn describe_extent(loss: &ExistingKeyLoss) -> String {
    match loss.shards {
        0 => format!("the keys of {}", plural(loss.moved_slots, "slot")),
        shards => format!("the keys of {}", plural(shards, "shard")),
    }
}
