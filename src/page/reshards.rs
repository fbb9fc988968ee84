//! The progress of the `redis-cli --cluster` commands that move slots.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::page::CliRun;
use crate::page::slot_changes::TimeGaps;
use sim_analysis::trace::{EventKind, Trace};
use sim_core::Time;
use sim_engine::NodeNo;
use sim_node::Notice;
use sim_scenario::step::{Operation, RedisCli, StepKind};

#[derive(Serialize)]
pub(super) struct PageReshard {
    at: u64,
    /// `None` if the command still runs at the end.
    until: Option<u64>,
    /// The number of slots that the user has asked for. `rebalance` and `fix` have none.
    requested: Option<u32>,
    legs: Vec<ReshardLeg>,
}

/// Consecutive moves between the same two masters.
#[derive(Serialize)]
struct ReshardLeg {
    from: u32,
    to: u32,
    /// The time at which the target takes each slot.
    times: TimeGaps,
}

impl PageReshard {
    pub(super) fn all(trace: &Trace<'_>, commands: &[CliRun]) -> Vec<PageReshard> {
        let mut reshards = Vec::from_iter(commands.iter().filter_map(PageReshard::without_moves));
        if reshards.is_empty() {
            return reshards;
        }

        let initial_ids = trace.initial_view().nodes().map(|(node, view)| (node, view.id()));
        let mut ids = BTreeMap::from_iter(initial_ids);
        // The slots that these nodes gain come from a failover.
        let mut promoted = BTreeSet::new();
        for event in &trace.events {
            let EventKind::Notice(node, notice) = event.kind else { continue };
            match notice {
                Notice::OwnId(id) => {
                    ids.insert(node, Some(id));
                }
                Notice::Promoted { .. } => {
                    promoted.insert(node);
                }
                Notice::AdminCommandReceived(_) | Notice::SlotsImported { .. } => {
                    promoted.remove(&node);
                }
                Notice::Slots { first, last, from: Some(from), to }
                    if ids.get(&node) == Some(&to) && !promoted.contains(&node) =>
                {
                    let running = reshards.iter_mut().rfind(|reshard| reshard.includes(event.at));
                    if let (Some(reshard), Some(source)) = (running, trace.node(from)) {
                        reshard.add_moves(event.at, source, node, first.up_to(last).len());
                    }
                }
                _ => {}
            }
        }
        reshards
    }

    fn without_moves(command: &CliRun) -> Option<PageReshard> {
        let cli = &command.start.as_ref()?.cli;
        if !cli.is_cluster_manager() || cli.kind() != StepKind::Operation(Operation::MoveSlots) {
            return None;
        }
        let requested = requested_slots(cli, &command.printed);
        Some(PageReshard { at: command.at, until: command.until, requested, legs: Vec::new() })
    }

    fn includes(&self, at: Time) -> bool {
        self.at <= at.0 && self.until.is_none_or(|until| at.0 <= until)
    }

    fn add_moves(&mut self, at: Time, NodeNo(from): NodeNo, NodeNo(to): NodeNo, count: usize) {
        if self.legs.last().is_none_or(|leg| (leg.from, leg.to) != (from, to)) {
            self.legs.push(ReshardLeg { from, to, times: TimeGaps::default() });
        }
        let leg = self.legs.last_mut().expect("a leg has been added");
        for _ in 0..count {
            leg.times.push(at);
        }
    }
}

/// Returns the value of `--cluster-slots`, or the answer to the prompt as redis-cli repeats it.
fn requested_slots(cli: &RedisCli, printed: &str) -> Option<u32> {
    let mut words = cli.words.iter().skip_while(|word| *word != "--cluster-slots");
    if let Some(number) = words.nth(1) {
        return number.parse().ok();
    }
    let (_, plan) = printed.split_once("Ready to move ")?;
    plan.split(' ').next()?.parse().ok()
}
