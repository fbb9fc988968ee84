//! The sentences about lost keys in a what-if report.

use std::io;

use crate::report::whatif::words::{WrappingWriter, share, slots_of, with_verb, wrapped};
use crate::report::whatif::{WhatifReport, display_names};
use crate::trial::Run;
use sim_engine::network::NodeNo;

impl WhatifReport<'_> {
    /// Returns true if the fault loses keys in any run.
    pub(super) fn loses_keys(&self) -> bool {
        !self.answer.trial.shards_losing_keys().is_empty()
    }

    /// Returns the sentence that follows the verdict if keys are lost, or an empty string.
    pub(super) fn key_loss(&self) -> String {
        let (plan, trial) = (&self.answer.plan, &self.answer.trial);
        let shards = trial.shards_losing_keys();
        if shards.is_empty() {
            return String::new();
        }
        let amount = match trial.lost_share(&shards).worst() {
            100 => "ALL keys".to_owned(),
            per_cent => format!("Up to {per_cent} % of the keys"),
        };
        let which = match share(plan, &shards).as_str() {
            "100 %" => "the cluster".to_owned(),
            share => format!("{} ({share} of the slots)", slots_of(plan, &shards)),
        };
        let loses = |run: &&Run| run.shards.iter().any(|shard| shard.lost_keys() > 0);
        let when = match trial.results().iter().filter(loses).count() {
            all if all == trial.runs() => String::new(),
            some => format!(" in {some} of {} runs", trial.runs()),
        };
        format!(" {amount} of {which} are LOST{when}.")
    }

    /// Explains the loss of keys from the state of the affected shards' nodes.
    pub(super) fn why_keys_are_lost(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let (plan, trial) = (&self.answer.plan, &self.answer.trial);
        let Some(run) = trial.witness() else { return Ok(()) };
        let lost = plan.masters.iter().zip(&run.shards).filter(|(_, shard)| shard.lost_keys() > 0);
        let lost: Vec<_> = lost.map(|(master, _)| master).collect();
        let masters: Vec<NodeNo> = lost.iter().map(|master| master.node).collect();
        let Some(first) = masters.first() else { return Ok(()) };
        let config = &plan.nodes[first.index()].config;
        let mut text = match config.save.is_empty() && !config.appendonly {
            true => "Without RDB snapshots or AOF, a stopped process keeps no data. ".to_owned(),
            false => String::new(),
        };
        let was_absent = |node: &NodeNo| run.absences.iter().any(|it| it.1.contains(node));
        let is_back = |node: &NodeNo| {
            !run.down.contains(node) && (was_absent(node) || run.nodes[node.index()].is_stranger)
        };
        let names = display_names(plan, &masters);
        if masters.iter().all(is_back) {
            text += &format!("{} back empty", with_verb(&names, "comes", "come"));
            let mut replicas = lost.iter().flat_map(|master| &master.replicas);
            text += match replicas.any(|node| !self.answer.away.contains(node)) {
                true => " before a replica is promoted, and a full resync wipes the replicas too.",
                false => ", and no replica has kept the keys.",
            };
        } else {
            text += "No running node of the shard has the keys.";
        }
        wrapped(out, "Loss", &text)
    }
}
