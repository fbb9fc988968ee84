//! Builds the "because" clause of an answer from the evidence behind a decision.

use crate::story::narration::{millis, the_slots, verb};
use crate::story::timeline::annotations::slots_of;
use crate::story::timeline::sentence::was_never_linked;
use crate::story::why::Explainer;
use crate::story::why::chain::Chain;
use crate::story::{Act, StoryEvent};
use sim_engine::network::NodeNo;
use sim_engine::world::View;
use sim_node::effect::Notice;
use sim_node::effect::notice::{
    Coverage, FailEvidence, ManualFailoverKind, NodeRole, PromotionBasis, Suspicion,
};
use sim_store::id::NodeIx;
use sim_store::rules::majority;

impl Explainer<'_> {
    /// Returns the view of every node just before an event.
    pub(super) fn view_before(&self, event: usize) -> View {
        let mut view = self.story.initial_view().clone();
        self.story.turns[..event].iter().for_each(|event| event.act.apply_to(&mut view));
        view
    }

    /// Returns a node's master at time zero. If the node was not a replica at that time, returns
    /// its master just before event `before`.
    pub(super) fn master_of(&self, node: NodeNo, before: usize) -> Option<NodeNo> {
        self.story.node(self.master_id_of(node, before)?)
    }

    /// Like [`Self::master_of`], but returns the ID, which the master may have lost since.
    pub(super) fn master_id_of(&self, node: NodeNo, before: usize) -> Option<NodeIx> {
        [self.hindsight.first.min(before), before].into_iter().find_map(|event| {
            match self.view_before(event).node(node).role() {
                NodeRole::Replica(master) => master,
                _ => None,
            }
        })
    }

    pub(super) fn name_of(&self, name: NodeIx) -> &str {
        self.story.node(name).map_or("an unknown node", |node| self.names.of_node(node))
    }

    /// Explains that too few masters flagged a peer as PFAIL to reach the quorum. Returns `None`
    /// unless all `targets` are PFAIL events.
    pub(super) fn too_few(&self, targets: &[usize]) -> Option<String> {
        let mut peer = None;
        let mut masters: Vec<NodeNo> = Vec::new();
        let view = self.view_before(*targets.last()?);
        for &target in targets {
            let Act::Notice(node, Notice::Pfail { about, .. }) = self.story.turns[target].act
            else {
                return None;
            };
            peer = Some(about);
            if view.node(node).role() == NodeRole::Master && !masters.contains(&node) {
                masters.push(node);
            }
        }
        let (peer, first) = (peer?, *masters.first()?);
        let (count, all) = (masters.len(), view.node(first).voters().len());
        let needed = majority(all);
        let flag = verb(count, "flags", "flag");
        let text = format!("{count} of {all} masters {flag} {} as PFAIL", self.name_of(peer));
        (count < needed).then(|| format!("only {text}, and the quorum is {needed}"))
    }

    /// Explains that another replica was promoted first. Returns `None` unless `targets` is a
    /// single promotion event.
    pub(super) fn rival(&self, targets: &[usize]) -> Option<String> {
        let [target] = targets else { return None };
        let Act::Notice(rival, Notice::Promoted { by, .. }) = self.story.turns[*target].act else {
            return None;
        };
        let rival = self.names.of_node(rival);
        Some(match by {
            PromotionBasis::Votes { from, needed } => {
                let count = self.story.named(from).len();
                format!("{rival} won the election first, with {count} of the {needed} votes needed")
            }
            PromotionBasis::Nobody => format!("{rival} took over with CLUSTER FAILOVER TAKEOVER"),
        })
    }

    /// Returns true if all the events are PFAIL events.
    pub(super) fn are_suspicions(&self, targets: &[usize]) -> bool {
        let is_match =
            |at: &usize| matches!(self.story.turns[*at].act, Act::Notice(_, Notice::Pfail { .. }));
        targets.iter().all(is_match)
    }

    /// Explains the events in `targets`. If `claim` starts with a node's name, the explanation
    /// refers to that node as "it".
    pub(super) fn because(
        &self,
        claim: &str,
        targets: &[usize],
        chain: &Chain<'_, '_>,
    ) -> Option<String> {
        let (&first, &last) = (targets.first()?, targets.last()?);
        let of_event = |at: usize| match self.story.turns[at].act {
            Act::Notice(node, notice) => {
                let name = self.names.of_node(node);
                let is_known = claim.split(' ').next() == Some(name);
                self.evidence(at, node, notice, chain, if is_known { "it" } else { name })
            }
            _ => None,
        };
        let is_refused = matches!(self.story.turns[last].act, Act::Refused(..));
        let state = self.causes.because(last).iter().copied().rev().filter(|_| is_refused);
        let found = state.chain([first]).find_map(of_event);
        found.or_else(|| chain.nearest(targets))
    }

    /// Describes the last of `events` if it is an obstacle. Any other event only shows how far the
    /// protocol got, so its causes would explain the opposite of `claim`.
    pub(super) fn recorded_obstacle(&self, claim: &str, events: &[usize]) -> Option<String> {
        let last = *events.last()?;
        match self.story.turns[last].act {
            Act::Ended(..)
            | Act::Crashed(_)
            | Act::Notice(
                _,
                Notice::DataTooOld { .. }
                | Notice::ElectionExpired { .. }
                | Notice::State { ok: false, .. },
            ) => self.because(claim, &[last], &Chain::of(self, &[last])),
            _ => None,
        }
    }

    /// Returns true if a recovery is traced only to the failure that it ends, which is no reason.
    fn follows_only_its_failure(&self, recovery: usize) -> bool {
        self.causes.because(recovery).iter().all(|&cause| {
            matches!(
                self.story.turns[cause].act,
                Act::Notice(_, Notice::Pfail { .. } | Notice::Fail { .. })
            )
        })
    }

    /// Returns an explanation if the node refuses clients because it has just started.
    pub(super) fn has_just_started(&self, claim: &str, event: usize) -> Option<String> {
        let node = self.story.turns[event].act.node()?;
        // Find the process start, skipping the notices for state that was loaded from disk.
        let is_on_node = |at: &usize| self.story.turns[*at].act.node() == Some(node);
        let start =
            (0..=event).rev().filter(is_on_node).find(|&at| !self.story.turns[at].is_found)?;
        if !matches!(self.story.turns[start].act, Act::Started(..)) {
            return None;
        }
        let mut view = self.view_before(start + 1);
        let loaded = self.story.turns[start + 1..].iter();
        let loaded = loaded.take_while(|event| event.act.node() != Some(node) || event.is_found);
        loaded.filter(|event| event.is_found).for_each(|event| event.act.apply_to(&mut view));
        let (node_view, name) = (view.node(node), self.names.of_node(node));
        let it = if claim.split(' ').next() == Some(name) { "it" } else { name };
        Some(match node_view.role() {
            _ if node_view.voters().is_empty() => {
                format!("{it} has just started and knows no other master")
            }
            NodeRole::Master => {
                format!("{it} has just started, and a master waits 2 s before serving")
            }
            NodeRole::Replica(_) | NodeRole::Unknown => format!("{it} has just started"),
        })
    }

    fn evidence(
        &self,
        at: usize,
        node: NodeNo,
        notice: Notice,
        chain: &Chain<'_, '_>,
        it: &str,
    ) -> Option<String> {
        let node_view = || self.view_before(at).node(node).clone();
        Some(match notice {
            Notice::Fail { about, .. } => {
                if let Some(reason) = self.other_id(about, chain) {
                    return Some(reason);
                }
                let counted = |event: &StoryEvent| match event.act {
                    Act::Notice(
                        _,
                        Notice::Fail { about: same, by: FailEvidence::Majority { reporters, .. } },
                    ) if same == about => Some(reporters),
                    _ => None,
                };
                let mut events = chain.turns().iter().rev();
                let reporters = events.find_map(|&event| counted(&self.story.turns[event]))?;
                let (count, masters) =
                    (self.story.named(reporters).len(), node_view().voters().len());
                format!("{count} of {masters} masters could not reach it")
            }
            Notice::Pfail { about, why: Suspicion::Silent { allowed, .. } } => {
                let silence = format!("within the node timeout of {}", millis(allowed));
                format!("{it} got no reply from {} {silence}", self.name_of(about))
            }
            Notice::PfailCleared(about) | Notice::FailCleared(about)
                if self.follows_only_its_failure(at) =>
            {
                format!("{it} got a reply from {}", self.name_of(about))
            }
            Notice::State { ok: true, why: Coverage::Served { reachable, masters } } => {
                let majority = format!("{it} reaches {reachable} of {masters} masters");
                if node_view().settings().require_full_coverage {
                    format!("{majority}, and every slot has a master that is not marked as FAIL")
                } else {
                    majority
                }
            }
            Notice::State { ok: false, why } => match why {
                Coverage::Minority { reachable, masters }
                    if self.has_stale_address(node, chain.turns().iter().copied()) =>
                {
                    let reaches = format!("reaches {reachable} of {masters} masters");
                    format!("{it} has stale addresses for its peers and {reaches}")
                }
                Coverage::Minority { masters: 0, .. } => format!("{it} knows no master with slots"),
                Coverage::Minority { reachable, masters } => {
                    let current = node_view();
                    let all = current.known().filter(|&it| current.role_of(it) == NodeRole::Master);
                    let kind = if all.count() > masters as usize { " with slots" } else { "" };
                    format!("{it} reaches {reachable} of {masters} masters{kind}, not a majority")
                }
                Coverage::OwnerFailed(owner) => {
                    let slots = slots_of(&node_view(), owner);
                    format!(
                        "{} are not served: their master {} is marked as FAIL",
                        the_slots(&slots),
                        self.name_of(owner)
                    )
                }
                Coverage::Unassigned(count) => format!("{count} slots are unassigned"),
                Coverage::Served { .. } => return None,
            },
            Notice::Promoted { over, by: PromotionBasis::Votes { from, .. }, .. } => {
                let (count, masters) = (self.story.named(from).len(), node_view().voters().len());
                let votes = format!("{count} of {masters} masters voted for {it}");
                let master = self.name_of(over);
                match self.manual_failover(node, at) {
                    Some(ManualFailoverKind::Coordinated) => {
                        format!("{it} received CLUSTER FAILOVER, and {votes}")
                    }
                    Some(ManualFailoverKind::Forced) => {
                        format!("{it} received CLUSTER FAILOVER FORCE, and {votes}")
                    }
                    Some(ManualFailoverKind::MasterShutdown) => {
                        format!("{master} requested a failover while shutting down, and {votes}")
                    }
                    None if node_view().marks_failed(over) => {
                        format!("{master} was marked as FAIL, and {votes}")
                    }
                    None => votes,
                }
            }
            Notice::Role { of, role: NodeRole::Replica(Some(master)) }
                if self.story.node(of) == Some(node) =>
            {
                self.switch_reason(node, master, at, it)?
            }
            Notice::Promoted { .. } => format!("{it} received CLUSTER FAILOVER TAKEOVER"),
            Notice::DataTooOld { age, .. } if was_never_linked(age) => {
                format!("{it} had not synced since it started or got this master")
            }
            Notice::DataTooOld { age, allowed } => {
                let node_timeout = node_view().node_timeout();
                let (age, allowed) = (millis(age + node_timeout), millis(allowed + node_timeout));
                match it {
                    "it" => format!("its data was {age} old, and the limit is {allowed}"),
                    _ => format!("{it}'s data was {age} old, and the limit is {allowed}"),
                }
            }
            Notice::ElectionExpired { votes, needed, .. } => {
                format!(
                    "{it} got only {votes} of the {needed} votes needed before the election timed out"
                )
            }
            _ => return None,
        })
    }
}
