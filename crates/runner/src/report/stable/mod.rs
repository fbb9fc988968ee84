//! The stable form of a transcript, which `[test] stable` selects.
//!
//! It omits the details that differ between two runs in which the cluster reaches the same states.
//! Real servers only provide text, so program output is rewritten after the run, when all node IDs
//! are known. Unrecognised lines are kept.

mod call_replies;
mod cluster_info;
mod cluster_manager;
mod cluster_nodes;
mod coverage;
mod log_lines;
mod names;
mod observer;
mod records;

#[cfg(test)]
mod tests;

pub(super) use names::StableNames;
pub use observer::StableOutput;
pub(super) use records::{StableRecords, mask_durations};

use crate::report::masking::is_reply_time;
use sim_scenario::plan::Plan;

/// The starts of the lines of CLUSTER INFO and nodes.conf that have nothing but epochs.
const EPOCH_LINES: [&str; 3] =
    ["cluster_current_epoch:", "cluster_my_epoch:", "vars currentEpoch "];

/// The treatment of config epochs and the current epoch, which `[test] omit-epochs` selects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EpochMode {
    Kept,
    Omitted,
}

impl EpochMode {
    pub(super) fn of(plan: &Plan) -> EpochMode {
        if plan.test.omits_epochs { EpochMode::Omitted } else { EpochMode::Kept }
    }
}

/// Rewrites the program output in a transcript.
pub(super) fn rewrite(transcript: &str, names: &StableNames, epochs: EpochMode) -> String {
    let mut lines: Vec<String> = transcript.lines().map(str::to_owned).collect();
    lines.retain(|line| !is_reply_time(line));
    cluster_nodes::rewrite(&mut lines, names, epochs);
    cluster_info::drop_statistics(&mut lines);
    if epochs == EpochMode::Omitted {
        lines.retain(|line| !EPOCH_LINES.iter().any(|start| line.starts_with(start)));
    }
    let lines = cluster_manager::rewrite(lines);

    sort_unordered(&finish(lines.iter().map(|line| names.replace_ids(line)).collect()))
}

/// Applies the rules that stable snapshots up to revision 6 may lack. Text in the current form does
/// not change.
pub(super) fn sort_unordered(text: &str) -> String {
    let mut lines = coverage::rewrite(text.lines());
    cluster_manager::sort_load_errors(&mut lines);
    call_replies::sort(&lines).into_iter().map(|line| line + "\n").collect()
}

/// Applies the rules that stable snapshots without a model revision lack. They come after the older
/// rules, so that they can be applied to such a snapshot.
pub(super) fn finish(mut lines: Vec<String>) -> String {
    log_lines::drop_prefixes(&mut lines);
    let lines = cluster_manager::rewrite_progress(lines);
    lines.into_iter().map(|line| line + "\n").collect()
}
