//! The remarks that follow the phases of an outage.

use std::collections::BTreeSet;

use crate::trace::Trace;
use crate::trace::format::{DisplayNames, duration};
use crate::trace::phases::{Outage, OutagePhase, PhaseKind};
use crate::trace::shard::{Failover, FailoverKind};
use crate::trace::summary::fact::ClientScope;
use crate::trace::summary::sentences::FactPrinter;
use crate::trace::summary::{faults, format_duration, service, suspicions};
use sim_core::{Span, Time};
use sim_engine::LONG_STALL;
use sim_node::{DownReason, UnavailableCause};

/// Returns a sentence on the longest phase of the outage at a time, if the protocol causes that.
#[must_use]
pub fn longest_phase_remark(trace: &Trace<'_>, at: Time, names: &DisplayNames) -> Option<String> {
    let phases = Outage::at(trace, at)?.rounded_phases();
    phase_remark("The longest phase", &phases.into_iter().max_by_key(OutagePhase::length)?, names)
}

/// Returns a sentence on the phase that takes most of the last `length` of the run's last outage.
#[must_use]
pub fn final_phase_remark(trace: &Trace<'_>, length: Span, names: &DisplayNames) -> Option<String> {
    let outage = Outage::all(trace).pop()?;
    let start = Time(outage.to.0.saturating_sub(length.0));
    let phases = outage.rounded_phases().into_iter();
    let longest = phases.max_by_key(|phase| phase.to.since(phase.from.max(start)))?;
    phase_remark("The decisive phase", &longest, names)
}

fn phase_remark(subject: &str, phase: &OutagePhase, names: &DisplayNames) -> Option<String> {
    if matches!(phase.kind, PhaseKind::Obstacle(_) | PhaseKind::Unexplained) {
        return None;
    }
    let name = phase.kind.name();
    Some(format!(
        "{subject} is `{name}` ({}): {}.",
        format_duration(phase.length()),
        phase.kind.reason(names)
    ))
}

/// Returns a remark on what the phases leave out about failure detection: masters that were
/// replaced although they were running, or else the flags that led nowhere.
#[must_use]
pub(crate) fn detection_remark(
    trace: &Trace<'_>,
    outages: &[Outage],
    names: &DisplayNames,
) -> Option<String> {
    let failovers = &trace.failures.failovers;
    if !failovers.is_empty() {
        return live_master_remark(failovers, names);
    }

    // The phases may already say why a failover did not happen.
    let mut kinds = outages.iter().flat_map(|outage| &outage.phases).map(|phase| phase.kind);
    if outages.is_empty() || kinds.any(|kind| kind.is_about_failover()) {
        return None;
    }
    let closest = suspicions::collect(trace).into_iter().next()?;
    Some(FactPrinter::new(trace, names).print(&[closest.fact], &[]))
}

/// Returns sentences on the harm that the phases do not show.
#[must_use]
pub(crate) fn remarks(trace: &Trace<'_>, names: &DisplayNames) -> Vec<String> {
    let record = &trace.service;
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
        let subject =
            if nodes.is_empty() { "at least one master".into() } else { names.list(&nodes) };
        sentences.push(format!(
            "For {}{scope}, {subject} refused all keys (cluster-require-full-coverage).",
            duration(uncovered.total())
        ));
    }

    let longest_doomed = record.stale_periods.iter().max_by_key(|period| period.length());
    if let Some(doomed) = longest_doomed.filter(|period| period.length() >= LONG_STALL) {
        sentences.push(format!(
            "A client that stayed with {} would have lost {} of writes.",
            names.name(doomed.node),
            duration(doomed.length())
        ));
    }

    let downtime = record.clients.downtime();
    if service::differ_noticeably(&all, &downtime) {
        let ending = if downtime.is_ongoing() { ", until the run ended" } else { "" };
        let faults = faults::collect(trace);
        let others =
            match service::majority_client_scope(trace, &faults, Time::ZERO, trace.ended_at) {
                ClientScope::MajoritySide => "did not move to the majority side",
                ClientScope::UsingNewMasters => "did not move to the new masters",
                ClientScope::UsingConnectedMasters
                | ClientScope::StayingWithNodes
                | ClientScope::All => "stayed with their masters",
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
fn live_master_remark(failovers: &[Failover], names: &DisplayNames) -> Option<String> {
    // A takeover ignores the state of the master.
    let elections = failovers.iter().filter(|failover| failover.kind != FailoverKind::Takeover);
    let live = Vec::from_iter(elections.filter(|failover| failover.was_master_alive));
    Some(match live[..] {
        [] => return None,
        [&Failover { master: Some(master), .. }] => {
            format!("{} was still running when it was replaced.", names.name(master))
        }
        _ => format!("In {} of the failovers, the master was still running.", live.len()),
    })
}
