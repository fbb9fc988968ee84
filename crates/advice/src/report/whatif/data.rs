//! The parts of a what-if report that concern the size of the data and the write rate.

use std::collections::BTreeMap;
use std::io;

use crate::report::whatif::words::{
    WrappingWriter, approx_duration, names, slots_of, with_verb, write_labelled,
};
use crate::report::whatif::{WhatifCaseResult, WhatifReport};
use crate::report::words::join_names;
use crate::whatif::data::{self, FigureSource};
use crate::whatif::{self, Prediction};
use sim_analysis::trace::format::approx_bytes;
use sim_core::Span;
use sim_engine::NodeNo;
use sim_node::ExceededLimit;
use sim_scenario::step::Readiness;
use sim_store::keys::Ballast;

/// The range of speeds at which real servers save and load, in bytes per second.
const SLOWEST_SPEED: u64 = 50 << 20;
const FASTEST_SPEED: u64 = 400 << 20;
const SIZE_HINT: &str = "Add INFO to the listing, or use --set data.size=20gb.";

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
    let Prediction { plan, data_sources: sources, .. } = prediction;
    let is_wanted = |source: FigureSource| (source == FigureSource::Info) == are_observed;
    let rate = |node: NodeNo| data::of_node(plan, node).write_rate().bytes_per_second;

    let mut clauses = Vec::new();
    if !data::largest(plan).ballast.is_empty() && is_wanted(sources.size) {
        clauses.push(size_per_shard(prediction));
    }
    let has_rate = sources.writes != FigureSource::Assumed
        || plan.masters.iter().any(|master| rate(master.node) > 0);
    if has_rate && is_wanted(sources.writes) {
        let mut clause = per_shard(prediction, rate, "/s of writes");
        if sources.writes == FigureSource::Assumed {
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
    if let Some(slow) = &prediction.slow_load {
        return Some(match prediction.differing_slow_load() {
            Some(_) => "little data unless stated".to_owned(),
            None => format!("little data (much the same with {})", size_per_shard(slow)),
        });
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

/// Returns sentences, each after a space, about the cases in which the size of the data matters.
pub(super) fn case_sentences(tried: &[WhatifCaseResult]) -> String {
    let names_where = |is_wanted: fn(&Prediction) -> bool| {
        let cases = tried.iter().filter(|case| is_wanted(&case.prediction));
        join_names(&Vec::from_iter(cases.map(|case| case.name.clone())))
    };

    let mut text = String::new();
    if tried.iter().any(|case| case.prediction.runs_with_resync_loop() > 0) {
        let cases = names_where(|prediction| prediction.runs_with_resync_loop() > 0);
        text += &format!(" A replica never syncs again for {cases}.");
    }

    // The cases are grouped by size and outcome. The size follows the node timeout, which may vary.
    let mut by_size: BTreeMap<String, BTreeMap<String, Vec<String>>> = BTreeMap::new();
    for case in tried {
        let Some(slow) = case.prediction.differing_slow_load() else { continue };
        let outcomes = by_size.entry(size_per_shard(slow)).or_default();
        outcomes.entry(short_outcome(slow)).or_default().push(case.name.clone());
    }
    if by_size.is_empty() {
        return text;
    }

    text += " The table is for little data.";
    for (size, outcomes) in by_size {
        let clauses =
            outcomes.iter().map(|(outcome, cases)| format!("{outcome} for {}", join_names(cases)));
        text += &format!(" With {size}, {}.", Vec::from_iter(clauses).join("; "));
    }
    format!("{text} {SIZE_HINT}")
}

fn short_outcome(prediction: &Prediction) -> String {
    let mut clauses = Vec::new();
    let outage = prediction.trial.outage(&prediction.most_affected()).worst();
    if !prediction.is_survived() {
        clauses.push("slots can stay unavailable".to_owned());
    } else if outage == Span::ZERO {
        clauses.push("there is no outage".to_owned());
    } else {
        clauses.push(format!("the outage lasts up to {}", approx_duration(outage)));
    }
    if prediction.stalls() {
        clauses.push("the replacement of the pods STALLS".to_owned());
    }
    if prediction.loses_keys() {
        clauses.push("keys are LOST".to_owned());
    } else if prediction.rollbacks() > 0 {
        clauses.push("the writes since the last snapshot are LOST".to_owned());
    }
    join_names(&clauses)
}

/// Continues a sentence with `text`, whose first word may be the name of the server.
fn continued(opening: &str, text: &str, product: &str) -> String {
    let mut letters = text.chars();
    match letters.next() {
        Some(first) if !text.starts_with(product) => {
            format!("{opening}{}{}", first.to_ascii_lowercase(), letters.as_str())
        }
        _ => format!("{opening}{text}"),
    }
}

impl WhatifReport<'_> {
    /// Returns the headline. If the size of the data is unknown and matters, it covers both outcomes.
    pub(super) fn headline(&self) -> String {
        let own = self.outcome();
        let Some(slow) = self.prediction.differing_slow_load() else { return own };

        let product = self.prediction.plan.version().product();
        let other = WhatifReport { prediction: slow, ..*self }.outcome();
        format!(
            "{} {} {SIZE_HINT}",
            continued("With little data, ", &own, product),
            continued(&format!("With {}, ", size_per_shard(slow)), &other, product)
        )
    }

    /// Returns the sentence that follows the verdict if a resync loops, or an empty string.
    pub(super) fn resync_loop_sentence(&self) -> String {
        let runs = self.prediction.trial.runs();
        match self.prediction.runs_with_resync_loop() {
            0 => String::new(),
            looping if looping == runs => " A replica never syncs again.".to_owned(),
            looping => format!(" A replica never syncs again in {looping} of {runs} runs."),
        }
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
        if !shards.any(|shard| shard.replica_gap.has_lost_master && !shard.outages.is_empty()) {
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
        let Prediction { plan, trial, .. } = self.prediction;
        for run in trial.results() {
            let limit_of = |node: NodeNo| run.nodes[node.index()].phases.loop_limit;
            let replicas = Vec::from_iter(plan.roster.all().filter(|&it| limit_of(it).is_some()));
            let limit = match replicas.first().copied().and_then(limit_of) {
                Some(ExceededLimit::Hard(bytes)) => {
                    format!("hard limit of {}", approx_bytes(bytes))
                }
                Some(ExceededLimit::Soft(bytes)) => {
                    format!("soft limit of {}", approx_bytes(bytes))
                }
                None => continue,
            };
            let text = format!(
                "{} one full resync after another. The writes during each exceed the {limit} in \
                 client-output-buffer-limit replica, so the master drops the connection. Raise that \
                 limit.",
                with_verb(&names(plan, &replicas), "starts", "start")
            );
            return write_labelled(out, "Loop", &text);
        }
        Ok(())
    }

    /// States the speeds, if any node has saved, loaded or synced its data.
    fn explain_speeds(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Prediction { plan, trial, data_sources: sources, .. } = self.prediction;
        let is_involved = |node: &NodeNo| {
            let mut runs = trial.results().iter().map(|run| run.nodes[node.index()].phases);
            runs.any(|it| it.has_saved || it.has_loaded || it.has_synced || it.loop_limit.is_some())
        };
        let involved = plan.roster.all().filter(is_involved);
        let ballasts = involved.map(|node| data::of_node(plan, node).ballast);
        let Some(ballast) = ballasts.filter(|it| !it.is_empty()).max_by_key(|it| it.bytes) else {
            return Ok(());
        };

        let speed = |bytes_per_second: u64, source: FigureSource| {
            let speed = approx_bytes(bytes_per_second);
            match source {
                FigureSource::Assumed => format!("an assumed {speed}/s"),
                FigureSource::Info => format!("{speed}/s (INFO)"),
                FigureSource::Stated => format!("{speed}/s"),
            }
        };
        let mut text = format!(
            "Saving {} takes {} at {}, and loading it {} at {}. A full resync does both.",
            approx_bytes(ballast.bytes),
            approx_duration(ballast.save_time()),
            speed(ballast.save_speed, sources.save_speed),
            approx_duration(ballast.load_time()),
            speed(ballast.load_speed, sources.load_speed),
        );

        if has_key_delays(self.prediction) {
            text += " The delays per key add to that.";
        }

        // With `loading`, the time is given and the size is derived from it.
        let is_assumed = [sources.save_speed, sources.load_speed].contains(&FigureSource::Assumed);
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
