//! Builds the "because" clause of an answer from the evidence behind a decision.

use crate::trace::format::{millis, slots_phrase};
use crate::trace::shard::{Failover, FailoverKind, PhaseKind};
use crate::trace::timeline::annotations::slots_of;
use crate::trace::why::Explainer;
use crate::trace::why::chain::CausalChain;
use crate::trace::{EventKind, describe_sync_failure};
use sim_core::NodeIx;
use sim_engine::{NodeNo, View};
use sim_node::{
    Coverage, FailEvidence, ManualFailoverKind, NodeRole, Notice, PfailReason, PromotionBasis,
};

impl Explainer<'_> {
    /// Returns the view of every node just before an event.
    pub(super) fn view_before(&self, event: usize) -> View {
        let mut view = self.trace.initial_view().clone();
        for earlier in &self.trace.events[..event] {
            earlier.kind.apply_except_reports(&mut view);
        }
        view
    }

    /// Returns a node's master at time zero. If the node was not a replica at that time, returns
    /// its master just before event `before`.
    pub(super) fn master_of(&self, node: NodeNo, before: usize) -> Option<NodeNo> {
        self.trace.node(self.master_id_of(node, before)?)
    }

    /// Like [`Self::master_of`], but returns the ID, which the master may have lost since.
    pub(super) fn master_id_of(&self, node: NodeNo, before: usize) -> Option<NodeIx> {
        [self.annotations.first_action.min(before), before].into_iter().find_map(|event| match self
            .view_before(event)
            .node(node)
            .role()
        {
            NodeRole::Replica(master) => master,
            _ => None,
        })
    }

    pub(super) fn name_of(&self, name: NodeIx) -> &str {
        self.trace.node(name).map_or("an unknown node", |node| self.names.name(node))
    }

    /// Explains that another replica was promoted first, in `event`.
    pub(super) fn explain_rival_promotion(&self, event: usize) -> Option<String> {
        let EventKind::Notice(rival, Notice::Promoted { basis, .. }) =
            self.trace.events[event].kind
        else {
            return None;
        };
        let rival = self.names.name(rival);
        Some(match basis {
            PromotionBasis::Votes { from, needed } => {
                let count = self.trace.node_list(from).len();
                format!("{rival} won the election first, with {count} of the {needed} votes needed")
            }
            PromotionBasis::Takeover => format!("{rival} took over with CLUSTER FAILOVER TAKEOVER"),
        })
    }

    /// Explains the events in `targets`. If `claim` starts with a node's name, the explanation
    /// refers to that node as "it".
    pub(super) fn reason_for(
        &self,
        claim: &str,
        targets: &[usize],
        chain: &CausalChain<'_, '_>,
    ) -> Option<String> {
        let first_target = *targets.first()?;
        let last_target = *targets.last()?;

        // A refused command carries no evidence itself, so try its causes first, newest first.
        let refusal_causes = match self.trace.events[last_target].kind {
            EventKind::CommandRejected(..) => self.causes.direct_causes(last_target),
            _ => &[],
        };
        for &event in refusal_causes.iter().rev().chain([&first_target]) {
            let EventKind::Notice(node, notice) = self.trace.events[event].kind else { continue };
            let subject = self.name_or_pronoun(claim, node);
            if let Some(reason) = self.evidence(event, node, notice, chain, subject) {
                return Some(reason);
            }
        }

        chain.describe_nearest_cause(targets)
    }

    /// Returns "it" if `claim` starts with the node's name, and otherwise the name.
    fn name_or_pronoun(&self, claim: &str, node: NodeNo) -> &str {
        let name = self.names.name(node);
        if claim.split(' ').next() == Some(name) { "it" } else { name }
    }

    /// Describes the last of `events` if it is an obstacle. Any other event only shows how far the
    /// protocol got, so its causes would explain the opposite of `claim`.
    pub(super) fn recorded_obstacle(&self, claim: &str, events: &[usize]) -> Option<String> {
        let last = *events.last()?;
        match self.trace.events[last].kind {
            EventKind::Exited(..)
            | EventKind::Crashed(_)
            | EventKind::Notice(
                _,
                Notice::DataTooOld { .. }
                | Notice::ElectionExpired { .. }
                | Notice::State { ok: false, .. },
            ) => self.reason_for(claim, &[last], &CausalChain::of(self, &[last])),
            _ => None,
        }
    }

    /// Returns true if a recovery is traced only to the failure that it ends, which is no reason.
    fn is_caused_only_by_failure(&self, recovery: usize) -> bool {
        self.causes.direct_causes(recovery).iter().all(|&cause| {
            matches!(
                self.trace.events[cause].kind,
                EventKind::Notice(_, Notice::Pfail { .. } | Notice::Fail { .. })
            )
        })
    }

    /// Returns an explanation if the node refuses clients because it has just started.
    pub(super) fn explain_startup_refusal(&self, claim: &str, event: usize) -> Option<String> {
        let events = &self.trace.events;
        let node = events[event].kind.node()?;

        // Find the process start, skipping the notices for state that was loaded from disk.
        let start = events[..=event]
            .iter()
            .rposition(|earlier| earlier.kind.node() == Some(node) && !earlier.is_loaded_state)?;
        if !matches!(events[start].kind, EventKind::Started(..)) {
            return None;
        }

        // Apply the loaded state, up to the node's first event of another kind.
        let mut view = self.view_before(start + 1);
        for later in &events[start + 1..] {
            if later.is_loaded_state {
                later.kind.apply_except_reports(&mut view);
            } else if later.kind.node() == Some(node) {
                break;
            }
        }

        let node_view = view.node(node);
        let detail = if node_view.voters().is_empty() {
            " and knows no other master"
        } else if node_view.role() == NodeRole::Master {
            ", and a master waits 2 s before serving"
        } else {
            ""
        };
        Some(format!("{} has just started{detail}", self.name_or_pronoun(claim, node)))
    }

    /// Describes the evidence behind the `notice` that `node` emitted in `event`. The text refers to
    /// the node as `subject`, which is its name or "it".
    fn evidence(
        &self,
        event: usize,
        node: NodeNo,
        notice: Notice,
        chain: &CausalChain<'_, '_>,
        subject: &str,
    ) -> Option<String> {
        Some(match notice {
            // Failure detection.
            Notice::Fail { peer, .. } => self.evidence_of_failure(event, node, peer, chain)?,
            Notice::Pfail { peer, reason: PfailReason::PingTimeout { timeout: max_age, .. } } => {
                let silence = format!("within the node timeout of {}", millis(max_age));
                format!("{subject} got no reply from {} {silence}", self.name_of(peer))
            }
            Notice::PfailCleared(peer) | Notice::FailCleared(peer)
                if self.is_caused_only_by_failure(event) =>
            {
                format!("{subject} got a reply from {}", self.name_of(peer))
            }

            // Cluster state.
            Notice::State { ok: true, reason: Coverage::Served { reachable, masters } } => {
                let majority = format!("{subject} reaches {reachable} of {masters} masters");
                if self.view_before(event).node(node).settings().require_full_coverage {
                    format!("{majority}, and every slot has a master that is not marked as FAIL")
                } else {
                    majority
                }
            }
            Notice::State { ok: false, reason } => {
                self.evidence_of_outage(event, node, reason, chain, subject)?
            }

            // Role changes.
            Notice::Promoted { old_master, basis: PromotionBasis::Votes { from, .. }, .. } => {
                let votes = self.trace.node_list(from).len();
                self.evidence_of_election(event, node, old_master, votes, subject)
            }
            Notice::Promoted { .. } => format!("{subject} received CLUSTER FAILOVER TAKEOVER"),
            Notice::Role { node: of, role: NodeRole::Replica(Some(master)) }
                if self.trace.node(of) == Some(node) =>
            {
                self.explain_master_switch(node, master, event, subject)?
            }

            Notice::SyncFailure(failure) => describe_sync_failure(failure?),

            // Unsuccessful failovers.
            Notice::DataTooOld { age, max_age } => {
                let view = self.view_before(event);
                let pronoun = (subject == "it").then_some(node);
                let setback = self.trace.sync_setback(node, event).map(|(setback, _)| setback);
                PhaseKind::data_too_old(node, age, max_age, view.node(node), setback)
                    .reason_with_subject(pronoun, &self.names)
            }
            Notice::ElectionExpired { votes, needed, .. } => {
                format!(
                    "{subject} got only {votes} of the {needed} votes needed before the election timed out"
                )
            }
            _ => return None,
        })
    }

    /// Describes why `node` marked `peer` as FAIL in `event`.
    fn evidence_of_failure(
        &self,
        event: usize,
        node: NodeNo,
        peer: NodeIx,
        chain: &CausalChain<'_, '_>,
    ) -> Option<String> {
        if let Some(reason) = self.explain_id_mismatch(peer, chain) {
            return Some(reason);
        }

        // Another node may have counted the quorum, so search the whole chain.
        for &cause in chain.events().iter().rev() {
            if let EventKind::Notice(_, Notice::Fail { peer: about, evidence }) =
                self.trace.events[cause].kind
                && about == peer
                && let FailEvidence::Majority { reporters, .. } = evidence
            {
                let count = self.trace.node_list(reporters).len();
                let masters = self.view_before(event).node(node).voters().len();
                return Some(format!("{count} of {masters} masters could not reach it"));
            }
        }
        None
    }

    /// Describes why `node` entered `cluster_state:fail` in `event`.
    fn evidence_of_outage(
        &self,
        event: usize,
        node: NodeNo,
        coverage: Coverage,
        chain: &CausalChain<'_, '_>,
        subject: &str,
    ) -> Option<String> {
        Some(match coverage {
            Coverage::Minority { reachable, masters }
                if self.has_stale_address(node, chain.events().iter().copied()) =>
            {
                let reaches = format!("reaches {reachable} of {masters} masters");
                format!("{subject} has stale addresses for its peers and {reaches}")
            }
            Coverage::Minority { masters: 0, .. } => {
                format!("{subject} knows no master with slots")
            }
            Coverage::Minority { reachable, masters } => {
                let view = self.view_before(event);
                let node_view = view.node(node);
                let known_masters = node_view
                    .known()
                    .filter(|&id| node_view.role_of(id) == NodeRole::Master)
                    .count();
                let kind = if known_masters > masters as usize { " with slots" } else { "" };
                format!("{subject} reaches {reachable} of {masters} masters{kind}, not a majority")
            }
            Coverage::OwnerFailed(owner) => {
                let slots = slots_phrase(&slots_of(self.view_before(event).node(node), owner));
                let master = self.name_of(owner);
                format!("{slots} are not served: their master {master} is marked as FAIL")
            }
            Coverage::Unassigned(count) => format!("{count} slots are unassigned"),
            Coverage::Served { .. } => return None,
        })
    }

    /// Describes the trigger and the result of the election that `node` won in `event`.
    fn evidence_of_election(
        &self,
        event: usize,
        node: NodeNo,
        old_master: NodeIx,
        votes: usize,
        subject: &str,
    ) -> String {
        let view = self.view_before(event);
        let node_view = view.node(node);
        let result = format!("{votes} of {} masters voted for {subject}", node_view.voters().len());

        let master = self.name_of(old_master);
        let mut failovers = self.trace.failures.failovers.iter();
        let request = match failovers.find(|failover| failover.event == event) {
            Some(&Failover { kind: FailoverKind::Manual(request), .. }) => Some(request),
            _ => None,
        };
        let trigger = match request {
            Some(ManualFailoverKind::Coordinated) => format!("{subject} received CLUSTER FAILOVER"),
            Some(ManualFailoverKind::Forced) => {
                format!("{subject} received CLUSTER FAILOVER FORCE")
            }
            Some(ManualFailoverKind::MasterShutdown) => {
                format!("{master} requested a failover while shutting down")
            }
            None if node_view.marks_failed(old_master) => format!("{master} was marked as FAIL"),
            None => return result,
        };
        format!("{trigger}, and {result}")
    }
}
