//! The sentences about lost keys in a what-if report.

use std::io;

use crate::report::whatif::words::{WrappingWriter, share, slots_of, with_verb, write_labelled};
use crate::report::whatif::{WhatifReport, display_names};
use crate::whatif::Prediction;
use sim_analysis::trace::format::capitalize;
use sim_analysis::trial::Outcome;
use sim_engine::NodeNo;

impl WhatifReport<'_> {
    /// Returns the sentence that follows the verdict if keys are lost, or an empty string.
    pub(super) fn key_loss(&self) -> String {
        let clause = key_loss_clause(self.prediction);
        clause.map_or_else(String::new, |clause| format!(" {}.", capitalize(&clause)))
    }

    /// Explains the loss of keys from the state of the affected shards' nodes.
    pub(super) fn explain_key_loss(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let plan = &self.prediction.plan;
        let Some(run) = self.prediction.trial.representative_run() else { return Ok(()) };

        let mut masters = Vec::new();
        let mut replicas: Vec<NodeNo> = Vec::new();
        for (master, outcome) in plan.masters.iter().zip(&run.shards) {
            if outcome.lost_keys() > 0 {
                masters.push(master.node);
                replicas.extend(&master.replicas);
            }
        }
        let Some(first_master) = masters.first() else { return Ok(()) };

        let mut text = String::new();
        let config = &plan.nodes[first_master.index()].config;
        if config.save.is_empty() && !config.appendonly {
            text += "Without RDB snapshots or AOF, a stopped process keeps no data. ";
        }

        let promotes_empty_replica =
            run.shards.iter().flat_map(|shard| &shard.successors).any(|&(_, node)| {
                self.prediction.disconnection(node).is_some_and(|link| link.is_empty)
            });
        if promotes_empty_replica {
            text += "An empty replica is promoted.";
        } else if masters.iter().all(|&master| has_returned(run, master)) {
            let names = display_names(plan, &masters);
            text += &format!("{} back empty", with_verb(&names, "comes", "come"));
            if replicas.iter().any(|&replica| self.prediction.disconnection(replica).is_some()) {
                text += ".";
            } else if replicas.iter().all(|replica| self.prediction.down_nodes.contains(replica)) {
                text += ", and no replica has kept the keys.";
            } else {
                text += " before a replica is promoted, and a full resync wipes the replicas too.";
            }
        } else {
            text += "No running node of the shard has the keys.";
        }
        write_labelled(out, "Loss", &text)
    }
}

pub(super) fn key_loss_clause(prediction: &Prediction) -> Option<String> {
    let (plan, trial) = (&prediction.plan, &prediction.trial);
    let shards = trial.shards_losing_keys();
    if shards.is_empty() {
        return None;
    }
    let amount = match trial.lost_share(&shards).worst() {
        100 => "ALL keys".to_owned(),
        percent => format!("up to {percent} % of the keys"),
    };
    let scope = match share(plan, &shards).as_str() {
        "100 %" => "the cluster".to_owned(),
        share => format!("{} ({share} of the slots)", slots_of(plan, &shards)),
    };
    let loses_keys = |run: &&Outcome| run.shards.iter().any(|shard| shard.lost_keys() > 0);
    let runs_with_loss = trial.results().iter().filter(loses_keys).count();
    let frequency = if runs_with_loss == trial.runs() {
        String::new()
    } else {
        format!(" in {runs_with_loss} of {} runs", trial.runs())
    };
    Some(format!("{amount} of {scope} are LOST{frequency}"))
}

fn has_returned(run: &Outcome, node: NodeNo) -> bool {
    let was_absent = run.down_periods.iter().any(|(_, nodes)| nodes.contains(&node));
    !run.down.contains(&node) && (was_absent || run.nodes[node.index()].has_new_id)
}
