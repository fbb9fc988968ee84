//! The parts of a what-if report that concern the size of the data and the write rate.

use std::io;

use crate::report::whatif::words::{WrappingWriter, approx_duration, slots_of, write_labelled};
use crate::report::whatif::{WhatifCaseResult, WhatifReport};
use crate::report::words::join_names;
use crate::whatif::{self, Prediction, data};
use sim_analysis::trace::describe_sync_failure;
use sim_analysis::trace::format::approx_bytes;
use sim_analysis::unknowns::{FASTEST_SPEED, SLOWEST_SPEED};
use sim_engine::NodeNo;
use sim_scenario::Provenance;
use sim_scenario::step::Readiness;
use sim_store::keys::Ballast;

/// Returns a phrase such as `20 GB per shard`.
fn size_per_shard(prediction: &Prediction) -> String {
    per_shard(prediction, |node| data::of_node(&prediction.plan, node).ballast.bytes, "")
}

/// Describes a figure of the shards by its maximum. `suffix` follows the unit.
fn per_shard(prediction: &Prediction, figure: impl Fn(NodeNo) -> u64, suffix: &str) -> String {
    let owners = prediction.plan.masters.iter().filter(|master| !master.slots.is_empty());
    let figures = Vec::from_iter(owners.map(|master| figure(master.node)));
    let largest = figures.iter().copied().max().unwrap_or(0);
    let bound = if figures.iter().all(|&other| other == largest) { "" } else { "up to " };
    format!("{bound}{}{suffix} per shard", approx_bytes(largest))
}

/// Returns a clause for each figure that was taken from INFO, or for each of the others.
pub(super) fn figures(prediction: &Prediction, are_observed: bool) -> Vec<String> {
    let plan = &prediction.plan;
    let is_wanted = |fact: Provenance| (fact == Provenance::Observed) == are_observed;
    let rate = |node: NodeNo| data::of_node(plan, node).write_rate().bytes_per_second;

    let mut clauses = Vec::new();
    if !data::largest(plan).ballast.is_empty() && is_wanted(plan.facts.size) {
        clauses.push(size_per_shard(prediction));
    }
    let shards = || plan.masters.iter().map(|master| data::of_node(plan, master.node));
    let has_rate = shards().any(|data| data.writes.is_some() || data.write_rate().is_assumed);
    if has_rate && is_wanted(plan.facts.writes) {
        let mut clause = per_shard(prediction, rate, "/s of writes");
        if shards().any(|data| data.write_rate().is_assumed) {
            clause += " without overflowing an output buffer";
        }
        clauses.push(clause);
    }
    clauses
}

fn has_key_delays(prediction: &Prediction) -> bool {
    let mut configs = prediction.plan.nodes.iter().map(|node| &node.config);
    configs.any(|config| config.rdb_key_save_delay != 0 || config.key_load_delay != 0)
}

/// Returns the assumption that the data takes no time, as far as it holds and matters.
pub(super) fn instant_data_assumption(prediction: &Prediction) -> Option<String> {
    let plan = &prediction.plan;
    if prediction.with_much_data().is_some() {
        return Some("little data".to_owned());
    }
    if !data::largest(plan).ballast.is_empty() {
        return None;
    }

    let restarts = whatif::pods::steps(plan).next().is_some() || prediction.has_restarts();
    let loads = restarts && plan.nodes.iter().all(|node| node.config.key_load_delay == 0);
    let saves = (restarts || whatif::faults::stops_gracefully(plan))
        && plan.nodes.iter().all(|node| node.config.rdb_key_save_delay == 0);
    let verbs = match (loads, saves) {
        (true, true) => "loads and saves",
        (true, false) => "loads",
        (false, true) => "saves",
        (false, false) => return None,
    };
    Some(format!("data {verbs} instantly"))
}

/// Returns a sentence, after a space, about the cases in which a replica never syncs again.
pub(super) fn unsynced_cases(tried: &[WhatifCaseResult]) -> String {
    let unsynced =
        tried.iter().filter(|case| case.prediction.trial.runs_with_unsynced_replica() > 0);
    let names = Vec::from_iter(unsynced.map(|case| case.name.clone()));
    if names.is_empty() {
        return String::new();
    }
    format!(" A replica never syncs again for {}.", join_names(&names))
}

impl WhatifReport<'_> {
    /// Returns the sentence that follows the verdict if a replica never syncs, or an empty string.
    pub(super) fn unsynced_replica_sentence(&self) -> String {
        let runs = self.prediction.trial.runs();
        match self.prediction.trial.runs_with_unsynced_replica() {
            0 => String::new(),
            count if count == runs => " A replica never syncs again.".to_owned(),
            count => format!(" A replica never syncs again in {count} of {runs} runs."),
        }
    }

    /// Names the replicas whose sync fails for good, and the reason of the first.
    pub(super) fn explain_sync_failures(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Prediction { plan, trial, .. } = self.prediction;
        let mut runs = trial.results().iter();
        let Some((run, (_, failure))) =
            runs.find_map(|run| Some((run, run.sync_failures().next()?)))
        else {
            return Ok(());
        };

        let replicas = run.sync_failures().filter(|&(_, other)| other == failure);
        let names = Vec::from_iter(replicas.map(|(node, _)| whatif::names::node(plan, node)));
        let reason = describe_sync_failure(failure);
        write_labelled(out, "Link", &format!("{} cannot sync: {reason}.", join_names(&names)))
    }

    /// Returns a sentence, with a space after it, on the save and the load that keep the master of
    /// the only affected shard away. It is empty if there are none.
    pub(super) fn describe_slow_restart(&self) -> String {
        let Prediction { plan, trial, affected_masters, .. } = self.prediction;
        let (&[shard], Some(run)) = (&affected_masters[..], trial.representative_run()) else {
            return String::new();
        };
        let master = plan.masters[shard].node;
        let ballast = data::of_node(plan, master).ballast;
        if ballast.is_empty() || has_key_delays(self.prediction) {
            return String::new();
        }

        let phases = run.nodes[master.index()].phases;
        let size = approx_bytes(ballast.bytes);
        let save = approx_duration(ballast.save_time());
        let load = approx_duration(ballast.load_time());
        let needs = match (phases.has_saved, phases.has_loaded) {
            (true, true) => format!("{save} to save {size} and {load} to load it"),
            (true, false) => format!("{save} to save {size}"),
            (false, true) => format!("{load} to load {size}"),
            (false, false) => return String::new(),
        };
        format!("{} needs about {needs}. ", whatif::names::node(plan, master))
    }

    /// Writes what the data does to replication, and the speeds behind those times.
    pub(super) fn explain_data(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        self.explain_interrupted_sync(out)?;
        self.explain_resyncs(out)?;
        self.explain_resync_loop(out)?;

        let shards = self.prediction.shards_with_gap();
        let gap = self.prediction.replica_gaps().median();
        if gap > self.prediction.node_timeout() {
            let subject = match shards[..] {
                [_] => format!("The shard of {}", slots_of(&self.prediction.plan, &shards)),
                _ => "A shard".to_owned(),
            };
            let time = approx_duration(gap);
            let text = format!("{subject} has no synced replica for about {time}.");
            write_labelled(out, "Risk", &text)?;
        }
        self.explain_speeds(out)
    }

    fn explain_interrupted_sync(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Prediction { plan, trial, .. } = self.prediction;
        let Some(run) = trial.representative_run() else { return Ok(()) };
        let mut shards = run.shards.iter();
        if !shards.any(|shard| shard.replica_gap.has_lost_master && !shard.outages().is_empty()) {
            return Ok(());
        }

        let mut text = "A master exits while none of its replicas is in sync.".to_owned();
        let mut probes = whatif::pods::steps(plan)
            .filter(|step| step.options.is_sequential)
            .map(|step| step.options.readiness);
        if let Some(probe) = probes.find(|&it| matches!(it, Readiness::Ping | Readiness::ClusterOk))
        {
            text += &format!(
                " The {} readiness probe does not wait for a replica's full resync.",
                probe.keyword()
            );
        }
        write_labelled(out, "Sync", &text)
    }

    fn explain_resync_loop(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Prediction { trial, reason_names: names, .. } = self.prediction;
        let mut loops = trial.results().iter().map(|run| &run.recovery.resync_loops[..]);
        let Some([first, others @ ..]) = loops.find(|loops| !loops.is_empty()) else {
            return Ok(());
        };

        let mut text = format!(
            "{} does not sync, because {}.",
            names.name(first.replica),
            first.describe(names)
        );
        if !others.is_empty() {
            let replicas = Vec::from_iter(others.iter().map(|other| other.replica));
            text += &format!(" The same happens to {}.", names.list(&replicas));
        }
        write_labelled(out, "Loop", &text)
    }

    /// States the speeds, if any node has saved, loaded or synced its data.
    fn explain_speeds(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Prediction { plan, trial, .. } = self.prediction;
        let sources = plan.facts;
        let is_involved = |node: &NodeNo| {
            trial.results().iter().any(|run| run.nodes[node.index()].phases.has_moved_data())
        };
        let involved = plan.roster.all().filter(is_involved);
        let ballasts = involved.map(|node| data::of_node(plan, node).ballast);
        let Some(ballast) = ballasts.filter(|it| !it.is_empty()).max_by_key(|it| it.bytes) else {
            return Ok(());
        };

        let speed = |bytes_per_second: u64, fact: Provenance, source: &str| {
            let speed = approx_bytes(bytes_per_second);
            match fact {
                Provenance::Unknown => format!("an assumed {speed}/s"),
                Provenance::Observed => format!("{speed}/s ({source})"),
                Provenance::Stated => format!("{speed}/s"),
            }
        };
        let mut text = format!(
            "Saving {} takes {} at {}, and loading it {} at {}. A full resync does both.",
            approx_bytes(ballast.bytes),
            approx_duration(ballast.save_time()),
            speed(ballast.save_speed, sources.save_speed, "INFO"),
            approx_duration(ballast.load_time()),
            speed(ballast.load_speed, sources.load_speed, "log"),
        );

        let mut nodes = trial.results().iter().flat_map(|run| &run.nodes);
        if nodes.any(|node| node.phases.has_flushed) {
            let time = approx_duration(ballast.flush_time());
            text += &format!(" Flushing a replica's old data adds {time}.");
        }
        if has_key_delays(self.prediction) {
            text += " The delays per key add to that.";
        }

        // With `loading`, the time is given and the size is derived from it.
        let is_assumed = sources.load_speed == Provenance::Unknown;
        if is_assumed && data::loading_option(plan).is_none() {
            let time_at =
                |load_speed| approx_duration(Ballast { load_speed, ..ballast }.load_time());
            text += &format!(
                " Real servers reach {} to {} MB/s, which makes the load {} to {} (see `sim help data`).",
                SLOWEST_SPEED >> 20,
                FASTEST_SPEED >> 20,
                time_at(FASTEST_SPEED),
                time_at(SLOWEST_SPEED),
            );
        }
        write_labelled(out, "Data", &text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_two_digits() {
        let sizes = [0, 1_023, 100 << 10, 6_000 << 20, 20 << 30, 20_000_000_000];
        assert_eq!(
            sizes.map(approx_bytes),
            ["0 B", "1023 B", "100 kB", "5.9 GB", "20 GB", "19 GB"]
        );
    }
}
