//! Runs the checks of protocol rules on nodes that are observed from outside.

use crate::invariants::safety::{self, EventContext, SafetyChecks};
use crate::invariants::state::ObservedState;
use crate::invariants::{Invariant, Report};
use crate::network::NodeNo;
use crate::network::graph::Paths;
use crate::world::View;
use crate::world::observe::WorldRecord;
use sim_core::Ids;
use sim_node::Epoch;
use sim_node::config::Config;

/// Applies the model's safety checks to records that were reconstructed from samples of the nodes'
/// state. A sample can combine several decisions, so the caller names the rules for which a record
/// is no evidence.
#[derive(Debug, Clone)]
pub struct SampledChecker {
    state: ObservedState,
    checks: SafetyChecks,
    report: Report,
}

impl SampledChecker {
    /// Creates a checker. `configs` lists the initial configuration of each node.
    #[must_use]
    pub fn new<'a>(paths: Paths, configs: impl Iterator<Item = &'a Config>) -> SampledChecker {
        let mut report = Report::default();
        report.is_sampled = true;
        let state = ObservedState::new(paths, configs);
        SampledChecker { state, checks: SafetyChecks::default(), report }
    }

    /// Returns the state that the records so far describe.
    #[must_use]
    pub fn view(&self) -> &View {
        &self.state.view
    }

    /// Processes a record, which neither passes nor violates the `uncertain` rules.
    pub fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids, uncertain: &[Invariant]) {
        let epoch_before = safety::epoch_before(&self.state.view, &record.payload);
        self.state.apply(record.at, &record.payload);

        let mut results = Report::default();
        let ctx = EventContext { record, ids, epoch_before, state: &self.state };
        self.checks.record(&ctx, &mut results);
        for &invariant in uncertain.iter().chain(&self.report.unobservable) {
            results.skip(invariant);
        }
        self.report.merge(results);
    }

    /// Notes the epochs in a nodes.conf that a node has synced.
    pub fn record_sync(&mut self, node: NodeNo, config_epoch: Epoch, last_vote: Epoch) {
        self.checks.epochs.record_sync(node, config_epoch, last_vote);
    }

    /// Stops checking rules for which the run provides no evidence. Earlier violations remain.
    pub fn mark_unobservable(&mut self, invariants: impl IntoIterator<Item = Invariant>) {
        self.report.unobservable.extend(invariants);
    }

    /// Returns the results so far, followed by those of the `properties`.
    #[must_use]
    pub fn report_with(&self, properties: Report) -> Report {
        let mut report = self.report.clone();
        report.merge(properties);
        report
    }
}
