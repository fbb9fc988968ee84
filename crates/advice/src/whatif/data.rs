//! The size of the data in a what-if question, and the second trial for an unknown size.

use crate::trial::SortedSample;
use crate::whatif::question::node_timeout;
use crate::whatif::{FaultOutcome, Prediction, WhatifQuestion, pods};
use sim_core::Span;
use sim_engine::NodeNo;
use sim_scenario::plan::{Plan, ShardData};

/// The maximum number of runs of the second trial. Each simulates many minutes.
const SLOW_LOAD_RUNS: u32 = 5;
/// Outages that differ by less than this, plus a quarter of the shorter one, count as equal.
const OUTAGE_TOLERANCE: Span = Span::secs(2);

/// Where a figure of the data comes from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum FigureSource {
    #[default]
    Assumed,
    Info,
    /// An override, or the pod option `loading`.
    Stated,
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct DataSources {
    pub(crate) size: FigureSource,
    pub(crate) writes: FigureSource,
    pub(crate) save_speed: FigureSource,
    pub(crate) load_speed: FigureSource,
}

/// Returns the data that a node has once the faults have begun.
pub(crate) fn of_node(plan: &Plan, node: NodeNo) -> ShardData {
    let data = plan.nodes[node.index()].data;
    match loading_option(plan) {
        Some(time) => data.loading_for(time),
        None => data,
    }
}

/// Returns the data of the largest shard.
pub(crate) fn largest(plan: &Plan) -> ShardData {
    let owners = plan.masters.iter().filter(|master| !master.slots.is_empty());
    let shards = owners.map(|master| of_node(plan, master.node));
    shards.max_by_key(|data| data.ballast.bytes).unwrap_or_default()
}

/// Returns the longest time that a pod step gives with `loading`.
pub(crate) fn loading_option(plan: &Plan) -> Option<Span> {
    pods::steps(plan).map(|step| step.options.loading).max().filter(|&time| time > Span::ZERO)
}

impl<'a> WhatifQuestion<'a> {
    pub(super) fn data_sources(&self, plan: &Plan) -> DataSources {
        let listed = self.cluster.data();
        let source = |key: &str, is_observed: bool| {
            if self.overrides.iter().any(|setting| sets_data_key(setting, key)) {
                FigureSource::Stated
            } else if is_observed {
                FigureSource::Info
            } else {
                FigureSource::Assumed
            }
        };

        let mut sources = DataSources {
            size: source("size", listed.is_size_known),
            writes: source("writes", listed.shared.writes.is_some()),
            save_speed: source("save-speed", listed.shared.save_speed.is_some()),
            load_speed: source("load-speed", false),
        };
        if loading_option(plan).is_some() {
            sources.size = FigureSource::Stated;
        }
        sources
    }

    /// Returns this question with enough data for a slow load, if `prediction` depends on a size
    /// that is unknown. Neither extreme is safe: little data loses writes, and much is down for longer.
    pub(super) fn with_slow_load(&self, prediction: &Prediction) -> Option<WhatifQuestion<'a>> {
        let plan = &prediction.plan;
        let restarts_server = pods::steps(plan).next().is_some() || prediction.has_restarts();
        if prediction.data_sources.size != FigureSource::Assumed
            || !restarts_server
            || prediction.verdict == FaultOutcome::AlreadyDown
            || prediction.trial.failure().is_some()
        {
            return None;
        }

        let data = largest(plan).with_slow_load(node_timeout(plan));
        let mut question = self.clone();
        question.overrides.push(format!("data.size=\"{}\"", data.ballast.bytes));
        question.runs = self.runs.min(SLOW_LOAD_RUNS);
        Some(question)
    }
}

/// Returns true if an override such as `data.size=20gb` or `data={ size = "20gb" }` sets `key`.
fn sets_data_key(setting: &str, key: &str) -> bool {
    let Some((path, value)) = setting.split_once('=') else { return false };
    let mut names = path.split('.').map(str::trim).skip_while(|&name| name != "data");
    match (names.next(), names.next()) {
        (Some(_), Some(name)) => name == key,
        (Some(_), None) => value.contains(key),
        (None, _) => false,
    }
}

impl Prediction {
    /// Returns the prediction for a slow load, if its outcome differs from this one.
    pub(crate) fn differing_slow_load(&self) -> Option<&Prediction> {
        let slow = self.slow_load.as_deref()?;
        let harm = |prediction: &Prediction| {
            [
                !prediction.is_survived(),
                prediction.stalls(),
                prediction.loses_keys(),
                prediction.rollbacks() > 0,
            ]
        };
        if harm(self) != harm(slow) {
            return Some(slow);
        }

        // An outage that never ends only reflects the length of the run.
        let (own, other) = (self.longest_outages(), slow.longest_outages());
        let differs = is_longer(&own, &other) || is_longer(&other, &own);
        (self.is_survived() && differs).then_some(slow)
    }

    fn longest_outages(&self) -> SortedSample<Span> {
        self.trial.outage(&[&self.affected_masters[..], &self.unaffected_masters[..]].concat())
    }

    /// Returns the shards whose replicas have all been out of sync for a while, in any run.
    pub(crate) fn shards_with_gap(&self) -> Vec<usize> {
        let mut shards = Vec::from_iter(0..self.plan.masters.len());
        shards.retain(|&shard| {
            self.trial.outcomes(shard).any(|outcome| outcome.replica_gap.longest > Span::ZERO)
        });
        shards
    }

    /// Returns the longest time of each run for which a shard had no synced replica, among the gaps
    /// that ended.
    pub(crate) fn replica_gaps(&self) -> SortedSample<Span> {
        let runs = self.trial.results().iter();
        runs.filter_map(|run| run.shards.iter().map(|shard| shard.replica_gap.longest).max())
            .collect()
    }

    /// Returns the number of runs that end with a full resync that loops.
    pub(crate) fn runs_with_resync_loop(&self) -> usize {
        let runs = self.trial.results().iter();
        runs.filter(|run| run.nodes.iter().any(|node| node.phases.loop_limit.is_some())).count()
    }
}

fn is_longer(outages: &SortedSample<Span>, others: &SortedSample<Span>) -> bool {
    let limit = others.worst();
    outages.median() > limit + Span(limit.0 / 4) + OUTAGE_TOLERANCE
}
