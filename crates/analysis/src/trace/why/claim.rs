//! Describes conditions in plain English.

use crate::trace::why::Explainer;
use sim_engine::NodeNo;
use sim_scenario::condition::{ClusterInfoState, Condition, PeerStatus};
use sim_scenario::step::Step;

impl Explainer<'_> {
    /// Returns a sentence stating that a condition holds or does not hold.
    pub(super) fn describe_condition(&self, condition: &Condition, holds: bool) -> String {
        let name = |node| self.names.name(node);
        match condition {
            Condition::Not(inner) => self.describe_condition(inner, !holds),
            Condition::PeerStatus(observer, peer, status) => {
                self.describe_peer_status(*observer, *peer, status, holds)
            }
            Condition::State(node, state) => {
                let is_ok = (*state == ClusterInfoState::Ok) == holds;
                let predicate = if is_ok { "reports cluster_state:ok" } else { "refuses clients" };
                format!("{} {predicate}", name(*node))
            }
            Condition::Cluster(ClusterInfoState::Ok) if holds => {
                "all running nodes report cluster_state:ok".to_owned()
            }
            Condition::Cluster(ClusterInfoState::Ok) => "not all nodes serve clients".to_owned(),
            Condition::Cluster(ClusterInfoState::Fail) if holds => {
                "all nodes refuse clients".to_owned()
            }
            Condition::Cluster(ClusterInfoState::Fail) => {
                "not all nodes report cluster_state:fail".to_owned()
            }
            Condition::Served if holds => "all slots are served".to_owned(),
            Condition::Served => "not all slots are served".to_owned(),
            Condition::Healthy if holds => "the cluster is healthy".to_owned(),
            Condition::Healthy => "the cluster is not healthy".to_owned(),
            Condition::Running(node, runs) => {
                let is = if *runs == holds { "is" } else { "is not" };
                format!("{} {is} running", name(*node))
            }
            Condition::NodesAgree if holds => "all nodes agree on the slot owners".to_owned(),
            Condition::NodesAgree => "the nodes disagree on the slot owners".to_owned(),
            Condition::SlotOwner(slot, Some(owner)) => {
                let belongs = if holds { "belongs" } else { "does not belong" };
                format!("slot {slot} {belongs} to {} in every node's view", name(*owner))
            }
            other => self.quote_condition(Step::Expect(other.clone()), holds),
        }
    }

    /// Returns a sentence stating that `peer` has or lacks a status in the view of `observer`.
    fn describe_peer_status(
        &self,
        observer: NodeNo,
        peer: NodeNo,
        status: &PeerStatus,
        holds: bool,
    ) -> String {
        let is_itself = observer == peer;
        let peer = self.names.name(peer);
        let has = if holds { "has" } else { "does not have" };
        let is = if holds { "is" } else { "is not" };
        let sees = if holds { "sees" } else { "does not see" };
        let has_role = if is_itself { is.to_owned() } else { format!("{sees} {peer} as") };

        let predicate = match status {
            PeerStatus::Fail => format!("{has} {peer} marked as FAIL"),
            PeerStatus::Pfail => format!("{has} {peer} flagged as PFAIL"),
            PeerStatus::Ok => format!("{sees} {peer} as healthy"),
            PeerStatus::Connected if holds => format!("has a link to {peer}"),
            PeerStatus::Disconnected if !holds => format!("has a link to {peer}"),
            PeerStatus::Connected | PeerStatus::Disconnected => format!("has no link to {peer}"),
            PeerStatus::Handshake => format!("{is} in a handshake with {peer}"),
            PeerStatus::Master => format!("{has_role} a master"),
            PeerStatus::Replica => format!("{has_role} a replica"),
            PeerStatus::ReplicaOf(master) => {
                format!("{has_role} a replica of {}", self.names.name(*master))
            }
            PeerStatus::Unknown if holds => format!("does not know {peer}"),
            PeerStatus::Unknown => format!("knows {peer}"),
        };
        format!("{} {predicate}", self.names.name(observer))
    }
}
