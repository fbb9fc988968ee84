//! The stable form of output from a run that is still in progress.

use crate::report::stable::{self, EpochMode, StableNames};
use sim_core::Ids;
use sim_engine::{Observer, RecordPayload, Subscription, View, WorldRecord};
use sim_node::Notice;
use sim_scenario::NodeDirectory;
use sim_scenario::plan::Plan;

/// An observer that collects the IDs of a run's nodes, in order to replace them with names.
#[derive(Debug)]
pub struct StableOutput {
    roster: NodeDirectory,
    names: StableNames,
    epochs: EpochMode,
}

impl StableOutput {
    #[must_use]
    pub fn new(plan: &Plan) -> StableOutput {
        // A listed node that is down from the start never reports its ID.
        let mut names = StableNames::default();
        for node in plan.absent() {
            if let Some(id) = plan.nodes[node.index()].id {
                names.add(&plan.roster, node, id);
            }
        }
        StableOutput { roster: plan.roster.clone(), names, epochs: EpochMode::of(plan) }
    }

    /// Returns the stable form of a program's output.
    #[must_use]
    pub fn rewrite(&self, output: &str) -> String {
        stable::rewrite(output, &self.names, self.epochs)
    }
}

impl Observer for StableOutput {
    fn subscription(&self) -> Subscription {
        View::BRIEF_SUBSCRIPTION
    }

    fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids) {
        if let RecordPayload::Notice { node, notice: Notice::OwnId(name) } = record.payload {
            self.names.add(&self.roster, node, ids.id(name));
        }
    }
}
