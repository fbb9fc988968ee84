//! The remarks that follow the phases of an outage.

use std::collections::BTreeSet;

use crate::story::Story;
use crate::story::account::fact::Clients;
use crate::story::account::sentences::Printer;
use crate::story::account::{faults, length, service, suspicions};
use crate::story::narration::{Names, duration};
use crate::story::phases::{Outage, Phase, Wait};
use crate::story::shard::{Failover, FailoverKind};
use sim_engine::service::{DownReason, UnavailableCause};
use sim_engine::world::observe::LONG_STALL;
use sim_store::time::{Span, Time};

/// Returns a sentence on the longest phase of the outage at a time, if the protocol causes that.
#[must_use]
pub fn longest_phase(story: &Story<'_>, at: Time, names: &Names) -> Option<String> {
    let phase = Outage::at(story, at)?.steps().into_iter().max_by_key(Phase::length)?;
    if matches!(phase.wait, Wait::Obstacle(_) | Wait::Unexplained) {
        return None;
    }
    let name = phase.wait.name();
    Some(format!(
        "The longest phase is `{name}` ({}): {}.",
        length(phase.length()),
        phase.wait.reason(names)
    ))
}

/// Returns a remark on what the phases leave out about failure detection: masters that were
/// replaced although they were running, or else the flags that led nowhere.
#[must_use]
pub fn detection_remark(story: &Story<'_>, outages: &[Outage], names: &Names) -> Option<String> {
    let failovers = &story.failures.failovers;
    if !failovers.is_empty() {
        return live_masters(failovers, names);
    }

    // The phases may already say why a failover did not happen.
    let mut waits = outages.iter().flat_map(|outage| &outage.phases).map(|phase| phase.wait);
    if outages.is_empty() || waits.any(|wait| wait.is_about_failover()) {
        return None;
    }
    let closest = suspicions::collect(story).into_iter().next()?;
    Some(Printer::new(story, names).print(&[closest.fact], &[]))
}

/// Returns sentences on the harm that the phases do not show.
#[must_use]
pub fn remarks(story: &Story<'_>, names: &Names) -> Vec<String> {
    let record = &story.service;
    let mut sentences = Vec::new();
    let all = record.majority_history().downtime();
    let uncovered = all.filter(|period| {
        period.service.access.cause() == Some(UnavailableCause::ClusterDown(DownReason::Coverage))
    });
    if uncovered.total() >= LONG_STALL {
        let scope = if all.intervals().len() > 1 { " of the whole run" } else { "" };
        // A master is named if it refused keys for the whole of that time.
        let own = |node| uncovered.filter(|period| period.service.node == Some(node)).total();
        let nodes = uncovered.periods().iter().filter_map(|period| period.service.node);
        let mut nodes = Vec::from_iter(BTreeSet::from_iter(nodes));
        nodes.retain(|&node| uncovered.total() < own(node) + LONG_STALL);
        let who = if nodes.is_empty() { "at least one master".into() } else { names.list(&nodes) };
        sentences.push(format!(
            "For {}{scope}, {who} refused all keys (cluster-require-full-coverage).",
            duration(uncovered.total())
        ));
    }

    let longest_doomed = record.stale_periods.iter().max_by_key(|period| period.length());
    if let Some(doomed) = longest_doomed.filter(|period| period.length() >= LONG_STALL) {
        sentences.push(format!(
            "A client that stayed with {} would have lost {} of writes.",
            names.of_node(doomed.node),
            duration(doomed.length())
        ));
    }

    let downtime = record.clients.downtime();
    if service::differ(&all, &downtime) {
        let ending = if downtime.is_ongoing() { ", until the run ended" } else { "" };
        let faults = faults::collect(story);
        let others = match service::clients_of_majority(story, &faults, Time::ZERO, story.ended) {
            Clients::MajoritySide => "did not move to the majority side",
            Clients::OfNewMasters => "did not move to the new masters",
            Clients::OfConnectedMasters | Clients::All => "stayed with their masters",
        };
        let amount = match downtime.total() {
            Span::ZERO => "no".to_owned(),
            total => format!("{} of", duration(total)),
        };
        sentences.push(format!("Clients that {others} had {amount} downtime{ending}."));
    }
    sentences
}

/// Returns a sentence on the masters that were replaced although they were running.
fn live_masters(failovers: &[Failover], names: &Names) -> Option<String> {
    // A takeover ignores the state of the master.
    let elections = failovers.iter().filter(|failover| failover.kind != FailoverKind::Takeover);
    let live = Vec::from_iter(elections.filter(|failover| failover.is_of_live_master));
    Some(match live[..] {
        [] => return None,
        [&Failover { master: Some(master), .. }] => {
            format!("{} was still running when it was replaced.", names.of_node(master))
        }
        _ => format!("In {} of the failovers, the master was still running.", live.len()),
    })
}
