//! Dates the loss of a write, for both the timeline and the page.
//!
//! A write is not lost while a node that may have it can still end up as the owner of its slot.

use std::collections::BTreeMap;

use crate::trace::writes::LostScriptWrite;
use crate::trace::{EventKind, PeerHealth, Playback, Trace, TraceEvent};
use sim_core::Time;
use sim_engine::{NodeNo, WriteLossCause};
use sim_node::Notice;

pub(in crate::trace) struct LossTimes<'a> {
    trace: &'a Trace<'a>,
    /// The result for each restart, which can lose many writes.
    restarts: BTreeMap<(NodeNo, Time), Option<Time>>,
}

impl<'a> LossTimes<'a> {
    pub(in crate::trace) fn new(trace: &'a Trace<'a>) -> LossTimes<'a> {
        LossTimes { trace, restarts: BTreeMap::new() }
    }

    /// Returns the time at which a write is lost, or `None` if the run ends before that is certain.
    pub(in crate::trace) fn of(&mut self, write: &LostScriptWrite) -> Option<Time> {
        let trace = self.trace;
        let at = match (write.cause, write.lost_at) {
            (WriteLossCause::Failover { .. } | WriteLossCause::StaleMaster { .. }, promoted_at) => {
                release_time(trace, write)?.max(promoted_at.unwrap_or(Time::ZERO))
            }
            (WriteLossCause::Restart(node), Some(at)) => {
                (*self.restarts.entry((node, at)).or_insert_with(|| end_of_race(trace, node, at)))?
            }
            (_, Some(at)) => at,
            (_, None) => release_time(trace, write).or(write.found_at).unwrap_or(trace.ended_at),
        };
        let (acknowledged_at, _) = write.acknowledged;
        Some(at.max(acknowledged_at))
    }
}

fn events_since<'a>(trace: &'a Trace<'_>, at: Time) -> impl Iterator<Item = &'a TraceEvent> {
    trace.events[trace.events.partition_point(|event| event.at < at)..].iter()
}

/// Returns the time at which the master that has executed a write gives up its slot or exits.
fn release_time(trace: &Trace<'_>, write: &LostScriptWrite) -> Option<Time> {
    let (_, master) = write.acknowledged;
    let slot = write.slot();
    let release = events_since(trace, write.applied_at).find(|event| match event.kind {
        _ if event.kind.node() != Some(master) => false,
        EventKind::Notice(_, Notice::Slots { first, last, from: Some(from), .. }) => {
            trace.node(from) == Some(master) && (first..=last).contains(&slot)
        }
        _ => event.kind.is_crash_or_exit(),
    })?;
    Some(release.at)
}

/// Returns the time from which no replica can replace a master that has restarted `at`, and keep
/// its own data. That is later only if a replica has flagged the master.
fn end_of_race(trace: &Trace<'_>, master: NodeNo, at: Time) -> Option<Time> {
    let mut playback = Playback::of(trace);
    playback.seek(at);

    let mut end = at;
    for replica in trace.plan.roster.members() {
        let is_candidate = playback.node(replica).is_running()
            && playback.master_of(replica) == Some(master)
            && playback.peer_health(replica, master) >= Some(PeerHealth::Suspected);
        if !is_candidate {
            continue;
        }

        let decision = events_since(trace, at).find(|event| match event.kind {
            _ if event.kind.node() != Some(replica) => false,
            EventKind::Notice(_, Notice::PfailCleared(peer) | Notice::FailCleared(peer)) => {
                trace.node(peer) == Some(master)
            }
            EventKind::Notice(_, Notice::Loaded | Notice::Promoted { .. }) => true,
            _ => event.kind.is_crash_or_exit(),
        })?;
        end = end.max(decision.at);
    }
    Some(end)
}
