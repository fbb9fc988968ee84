//! Describes the state in which the simulated cluster starts.

use std::collections::BTreeMap;
use std::io;

use crate::report::whatif::WhatifReport;
use crate::report::whatif::words::{WrappingWriter, approx_duration, slots_of, write_labelled};
use crate::report::words::join_names;
use crate::whatif::{Prediction, names};
use sim_core::Span;
use sim_scenario::Provenance;
use sim_scenario::listing::{Disconnection, Link, LinkAge};
use sim_scenario::units::plural;

/// Returns the facts from the input that the simulation reproduces, one clause each.
pub(super) fn observations(prediction: &Prediction) -> Vec<String> {
    let mut observed = Vec::new();
    let connected = count_links(prediction, Link::Up);
    if connected > 0 {
        observed.push(format!("{} connected", plural(connected, "replica")));
    }

    let mut by_state: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for node in prediction.plan.roster.members() {
        if let Some(link) = prediction.disconnection(node) {
            by_state.entry(describe(link)).or_default().push(names::node(&prediction.plan, node));
        }
    }
    for (state, replicas) in by_state {
        observed.push(format!("{} {state}", join_names(&replicas)));
    }

    let settings = aof_settings(prediction);
    for has_aof in [true, false] {
        let count = settings.iter().filter(|it| it.is_observed && it.has_aof == has_aof).count();
        if count > 0 {
            observed.push(aof_clause(has_aof, count, "node"));
        }
    }
    if prediction.plan.facts.save_points == Provenance::Observed {
        observed.push("no save points, since a snapshot is long overdue".to_owned());
    }
    observed.extend(super::data::figures(prediction, true));
    observed
}

/// Returns a sentence with the observations that all cases share, or an empty string.
pub(super) fn observed_sentence(predictions: &[&Prediction]) -> String {
    let Some((first, others)) = predictions.split_first() else { return String::new() };
    let mut shared = observations(first);
    for prediction in others {
        let own = observations(prediction);
        shared.retain(|clause| own.contains(clause));
    }
    if shared.is_empty() { String::new() } else { format!(" Observed: {}.", shared.join("; ")) }
}

/// Returns the assumptions that complete the evidence about the replication links.
pub(super) fn link_assumptions(prediction: &Prediction) -> Vec<String> {
    let mut assumed = Vec::new();
    let links = prediction.start.nodes.iter().filter(|node| node.link.is_some()).count();
    match count_links(prediction, Link::Unknown) {
        0 => {}
        unknown if unknown == links => assumed.push("replicas in sync".to_owned()),
        unknown => assumed.push(format!("{} in sync", plural(unknown, "other replica"))),
    }

    let down: Vec<Disconnection> = prediction.start.disconnected().map(|(_, link)| link).collect();
    if !down.is_empty() {
        assumed.push("broken replication links stay down".to_owned());
    }
    if down.iter().any(|link| link.age == LinkAge::Unknown) {
        assumed.push("a link without a reported downtime broke long ago".to_owned());
    }
    if down.iter().any(|link| !link.is_empty) {
        assumed.push("a disconnected replica has the old keys unless shown to be empty".to_owned());
        assumed.push("the writes that it has missed so far are not counted".to_owned());
    }
    assumed
}

/// Returns the AOF setting of the nodes for which it was not observed. Returns `None` if one
/// assumed value applies to all nodes.
pub(super) fn aof_assumptions(prediction: &Prediction) -> Option<Vec<String>> {
    let all = aof_settings(prediction);
    let settings = Vec::from_iter(all.iter().filter(|it| !it.is_observed).map(|it| it.has_aof));
    let noun = if settings.len() < all.len() { "other node" } else { "node" };

    let mut assumed = Vec::new();
    for has_aof in [true, false] {
        let count = settings.iter().filter(|&&setting| setting == has_aof).count();
        if count == all.len() {
            return None;
        }
        if count > 0 {
            assumed.push(aof_clause(has_aof, count, noun));
        }
    }
    Some(assumed)
}

struct AofSetting {
    has_aof: bool,
    /// Whether the node's own INFO shows this setting.
    is_observed: bool,
}

/// Returns the setting of each running node.
fn aof_settings(prediction: &Prediction) -> Vec<AofSetting> {
    let Prediction { plan, cluster, .. } = prediction;
    let mut settings = Vec::new();
    for listed in cluster.nodes.iter().filter(|node| node.is_up) {
        let Some(node) = plan.roster.at(listed.address) else { continue };
        let has_aof = plan.nodes[node.index()].config.appendonly;
        let shown = listed.facts.info.as_ref().and_then(|info| info.is_aof_enabled);
        settings.push(AofSetting { has_aof, is_observed: shown == Some(has_aof) });
    }
    settings
}

fn aof_clause(has_aof: bool, count: usize, noun: &str) -> String {
    format!("{} on {}", if has_aof { "AOF" } else { "no AOF" }, plural(count, noun))
}

fn count_links(prediction: &Prediction, link: Link) -> usize {
    prediction.start.nodes.iter().filter(|node| node.link == Some(link)).count()
}

/// Completes "the replica is ...".
fn describe(link: Disconnection) -> String {
    let state = match link.age {
        LinkAge::Seconds(seconds) => {
            format!("disconnected for {}", approx_duration(Span::secs(seconds)))
        }
        LinkAge::Unknown | LinkAge::NeverUp => "not in sync".to_owned(),
    };
    if link.is_empty { format!("empty and {state}") } else { state }
}

impl WhatifReport<'_> {
    /// States the data that each disconnected replica of an affected shard lacks.
    pub(super) fn broken_links(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let plan = &self.prediction.plan;
        let mut text = String::new();
        for &shard in &self.prediction.affected_masters {
            for &replica in &plan.masters[shard].replicas {
                let Some(link) = self.prediction.disconnection(replica) else { continue };
                let slots = slots_of(plan, &[shard]);
                let loss = if link.is_empty {
                    format!("ALL KEYS of {slots}")
                } else {
                    format!("every write to {slots} since its last sync")
                };
                text += &format!(
                    "Replica {} is {}, so its promotion loses {loss}. ",
                    names::node(plan, replica),
                    describe(link)
                );
            }
        }
        if text.is_empty() {
            return Ok(());
        }

        text += "Restore replication before any maintenance.";
        if self.prediction.promotes_disconnected(&self.prediction.trial) {
            text += " After such a failover, copy the old master's files before it rejoins.";
        }
        write_labelled(out, "Link", &text)
    }
}
