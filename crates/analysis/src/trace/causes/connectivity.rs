//! Determines why two nodes lost or regained contact with each other.

use crate::trace::EventKind;
use crate::trace::causes::facts::{Fact, is_repair};
use crate::trace::causes::{CauseTracer, NoReplyCause, ReplyWait};
use sim_core::{Millis, NodeIx, Time};
use sim_engine::{Fault, NodeNo, Site};
use sim_node::PfailReason;

/// The effect of a fault on one direction of the path between two nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PathEffect {
    Cut,
    Open,
}

impl CauseTracer<'_> {
    /// Finds out why a node flags a peer as PFAIL, after `elapsed` on its own clock.
    pub(super) fn cause_of_suspicion(
        &self,
        node: NodeNo,
        peer: NodeNo,
        elapsed: Millis,
        timeout: Millis,
    ) -> Vec<usize> {
        let now = self.trace.events[self.position].at;
        let outages = self.outage_events(node, peer, Time(now.0.saturating_sub(elapsed.span().0)));
        if !outages.is_empty() {
            return outages;
        }

        let since = silent_since(now, PfailReason::PingTimeout { elapsed, timeout });
        let wait = ReplyWait {
            node,
            peer,
            timeout: timeout.span(),
            since,
            active_after: since,
            now,
            event_count: self.position,
        };
        let mut returns =
            self.facts.latest_of([Fact::StartedOrResumed(node), Fact::StartedOrResumed(peer)]);
        returns.retain(|&event| self.trace.events[event].at >= since);

        match wait.impairment(self.trace) {
            Some(found) if found.cause == NoReplyCause::StaleAddress => {
                self.stale_addresses(node, peer)
            }
            Some(found) if returns.is_empty() || found.is_sufficient(&wait) => {
                Vec::from_iter(found.event)
            }
            // One of the nodes was down or paused for a part of the wait.
            _ if !returns.is_empty() => returns,
            // Several slight faults can add up.
            _ => self.last_impairment(node, peer),
        }
    }

    /// Finds out why a replication link, a migration or a manual failover has had no reply from a
    /// peer since the given time. These do not depend on the node timeout.
    pub(super) fn cause_of_timeout(&self, node: NodeNo, peer: NodeNo, since: Time) -> Vec<usize> {
        let outages = self.outage_events(node, peer, since);
        if outages.is_empty() { self.last_impairment(node, peer) } else { outages }
    }

    /// Returns the events that took a peer down, or cut it off at any time since `since`.
    fn outage_events(&self, node: NodeNo, peer: NodeNo, since: Time) -> Vec<usize> {
        // Each of these is sufficient by itself. Keep those that began first.
        let mut explanations = vec![
            Vec::from_iter(self.down_since(peer).or_else(|| self.busy_since(peer))),
            self.cut_events(node, peer, since),
            self.cut_events(peer, node, since),
        ];
        explanations.retain(|events| !events.is_empty());
        if let Some(first_event) = explanations.iter().map(|events| events[0]).min() {
            let earliest_time = self.trace.events[first_event].at;
            explanations.retain(|events| self.trace.events[events[0]].at == earliest_time);
        }
        explanations.concat()
    }

    fn stale_addresses(&self, node: NodeNo, peer: NodeNo) -> Vec<usize> {
        self.facts.latest_of_each([Fact::StaleAddress(node, peer), Fact::StaleAddress(peer, node)])
    }

    /// Returns the stale addresses of two nodes, or else the last event that delayed their messages.
    fn last_impairment(&self, node: NodeNo, peer: NodeNo) -> Vec<usize> {
        let stale_addresses = self.stale_addresses(node, peer);
        if !stale_addresses.is_empty() {
            return stale_addresses;
        }

        // If either node was stalled or down, the reply was not sent or not processed.
        let delays = [(node, peer), (peer, node)].into_iter().flat_map(|(from, to)| {
            [
                Fact::Stalled(from),
                Fact::StartedOrResumed(from),
                Fact::Degraded(from),
                Fact::DebugSleep(from),
                Fact::PathImpaired(from, to),
            ]
        });
        self.facts.latest_of(delays)
    }

    /// Returns the faults that cut the path from `from` to `to`, oldest first, if it was cut at any
    /// time since `since`. Overlapping cuts all count, because the first may have ended already.
    fn cut_events(&self, from: NodeNo, to: NodeNo, since: Time) -> Vec<usize> {
        let mut cuts = Vec::new();
        for &at in self.facts.cuts.iter().rev() {
            let event = &self.trace.events[at];
            let EventKind::Fault(fault) = &event.kind else { continue };
            match path_effect(fault, from, to) {
                Some(PathEffect::Cut) => cuts.push(at),
                Some(PathEffect::Open) if !cuts.is_empty() || event.at < since => break,
                Some(PathEffect::Open) | None => {}
            }
        }
        cuts.reverse();
        cuts
    }

    /// Returns the event in which a node first flagged a peer as PFAIL or FAIL. Flags that have
    /// since been cleared are ignored.
    pub(super) fn first_failure_flag(&self, node: NodeNo, about: NodeIx) -> Vec<usize> {
        let facts = &self.facts;
        let since = facts.last(Fact::FlagCleared(node, about));
        let failure_flags =
            facts.latest_of_each([Fact::PfailSet(node, about), Fact::FailSet(node, about)]);
        let lasting =
            failure_flags.iter().copied().filter(|&at| since.is_none_or(|since| since < at));
        lasting.min().or(failure_flags.last().copied()).into_iter().collect()
    }

    /// Returns the event that let a node clear a peer's failure flag. If there is none, the peer
    /// was just slow, so this returns the event that set the flag.
    pub(super) fn cause_of_clearing(&self, node: NodeNo, about: NodeIx) -> Vec<usize> {
        let flagged =
            self.facts.latest_of([Fact::PfailSet(node, about), Fact::FailSet(node, about)]);
        let Some(peer) = self.node_with_id(about) else { return flagged };

        let mut recoveries =
            self.facts.latest_of_each([Fact::StartedOrResumed(peer), Fact::StartedOrResumed(node)]);
        recoveries.extend(self.last_task_end(peer));
        recoveries.extend(self.last_heal(node, peer));
        recoveries.extend(self.last_repair(node, peer));

        match recoveries.into_iter().max() {
            Some(recovery) if flagged.iter().all(|&flag| flag < recovery) => vec![recovery],
            _ => flagged,
        }
    }

    /// Returns the latest event that opened the path between two nodes in either direction.
    fn last_heal(&self, node: NodeNo, peer: NodeNo) -> Option<usize> {
        self.facts.cuts.iter().copied().rfind(|&event| {
            let EventKind::Fault(fault) = &self.trace.events[event].kind else { return false };
            path_effect(fault, node, peer) == Some(PathEffect::Open)
                || path_effect(fault, peer, node) == Some(PathEffect::Open)
        })
    }

    /// Returns the latest event that ended an impairment of two nodes or of the path between them.
    fn last_repair(&self, node: NodeNo, peer: NodeNo) -> Option<usize> {
        let impairments = [
            Fact::PathImpaired(node, peer),
            Fact::PathImpaired(peer, node),
            Fact::Degraded(node),
            Fact::Degraded(peer),
        ];
        let events = &self.trace.events;
        impairments
            .into_iter()
            .filter_map(|fact| self.facts.last(fact))
            .filter(
                |&event| matches!(&events[event].kind, EventKind::Fault(fault) if is_repair(fault)),
            )
            .max()
    }

    /// Returns the events that put the ID `occupant` at the address of `about`. Either the node got
    /// a new ID, or another node moved to its address.
    pub(super) fn cause_of_lost_address(&self, about: NodeIx, occupant: NodeIx) -> Vec<usize> {
        let facts = &self.facts;
        let Some(node) = self.node_with_id(occupant) else { return Vec::new() };
        if self.node_with_id(about) != Some(node) {
            return facts
                .latest_of_each([Fact::AddressChanged(node), Fact::StartedOrResumed(node)]);
        }

        let was_reset_since_start =
            facts.last(Fact::Reset(node)) > facts.last(Fact::StartedOrResumed(node));
        if was_reset_since_start {
            facts.latest_of_each([Fact::Reset(node)])
        } else {
            facts.latest_of_each([
                Fact::ProcessDown(node),
                Fact::DiskChanged(node),
                Fact::StartedOrResumed(node),
            ])
        }
    }

    /// Returns the cause of a process stall.
    pub(super) fn cause_of_stall(&self, node: NodeNo) -> Vec<usize> {
        let facts = [
            Fact::DebugSleep(node),
            Fact::StartedOrResumed(node),
            Fact::Degraded(node),
            Fact::AdminCommand(node),
        ];
        self.facts.latest_of(facts)
    }
}

/// Returns the time from which a node that flags a peer at `flagged_at` has had no reply.
pub(crate) fn silent_since(flagged_at: Time, reason: PfailReason) -> Time {
    match reason {
        // The node's own measure can include a jump of its clock.
        PfailReason::PingTimeout { timeout, .. } => {
            Time(flagged_at.0.saturating_sub(timeout.span().0))
        }
        PfailReason::Inherited => flagged_at,
    }
}

/// Returns the effect of a fault on the path from `from` to `to`, if it has one.
fn path_effect(fault: &Fault, from: NodeNo, to: NodeNo) -> Option<PathEffect> {
    let path = (Site::Node(from), Site::Node(to));
    match fault {
        Fault::Partition(groups) => {
            let from_side = groups.iter().position(|group| group.contains(&from));
            let to_side = groups.iter().position(|group| group.contains(&to));
            if from_side == to_side { None } else { Some(PathEffect::Cut) }
        }
        Fault::Cut(paths) if paths.contains(&path) => Some(PathEffect::Cut),
        Fault::Mend(paths) if paths.contains(&path) => Some(PathEffect::Open),
        Fault::Heal => Some(PathEffect::Open),
        _ => None,
    }
}
