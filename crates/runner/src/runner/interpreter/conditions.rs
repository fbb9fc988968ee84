//! Evaluates conditions on a [`ClusterView`].
//!
//! Evaluation is generic over the view because the simulator repeats it after every event.
//! Descriptions and hints are only built on failure and use dynamic dispatch.

mod found;

use crate::runner::interpreter::reasons::{self, DownReason, Observed};
use crate::runner::interpreter::view::{ClusterView, KeyValue, PeerEntry, info_field, peers};
use sim_engine::network::NodeNo;
use sim_engine::world::ProcessStatus;
use sim_node::wire::flags::Flags;
use sim_scenario::condition::{Condition, Field, Operand, PeerStatus, State};
use sim_scenario::plan::Plan;
use sim_store::slot::Slot;

/// A condition that is evaluated repeatedly.
pub(crate) struct WatchedCondition<'a> {
    plan: &'a Plan,
    condition: &'a Condition,
    /// The last command's output.
    output: &'a str,
    /// The node that failed the condition last time. Checking it first usually avoids a scan of the
    /// whole cluster.
    last_failed: NodeNo,
}

impl<'a> WatchedCondition<'a> {
    pub(crate) fn new(
        plan: &'a Plan,
        condition: &'a Condition,
        output: &'a str,
    ) -> WatchedCondition<'a> {
        WatchedCondition { plan, condition, output, last_failed: NodeNo(0) }
    }

    /// Returns true if the condition holds.
    pub(crate) fn holds<V: ClusterView + ?Sized>(&mut self, view: &V) -> bool {
        self.evaluate(view, self.condition)
    }

    /// Returns true if `condition` holds. Remembers the node that fails it, to speed up the next
    /// call.
    fn evaluate<V: ClusterView + ?Sized>(&mut self, view: &V, condition: &Condition) -> bool {
        match condition {
            // Compound conditions.
            Condition::Not(inner) => !self.evaluate(view, inner),
            Condition::Every(per_node) => self.holds_for_active_nodes(view, per_node),
            Condition::Each(per_node) => per_node.iter().all(|(_, part)| self.evaluate(view, part)),
            Condition::All(parts) => parts.iter().all(|part| self.evaluate(view, part)),

            // Conditions on the whole cluster.
            Condition::Cluster(state) => {
                let expects_ok = *state == State::Ok;
                self.holds_on_all(view, |_, is_ok| is_ok == expects_ok)
            }
            Condition::EpochsDiffer => self.holds_on_all(view, |node, _| epochs_differ(view, node)),
            Condition::NodesAgree => self.slot_maps_agree(view),
            Condition::SlotOwner(slot, owner) => self.all_see_owner(view, *slot, *owner),
            Condition::RangeOwner(first, last, owner) => {
                // A reshard moves slots in ascending order, so checking the last slot first usually
                // avoids a full scan.
                self.all_see_owner(view, *last, *owner)
                    && first.up_to(*last).all(|slot| self.all_see_owner(view, slot, *owner))
            }

            // Conditions on one node.
            Condition::Running(node, running) => view.is_up(*node) == *running,
            Condition::State(node, state) => view.state_ok(*node) == Some(*state == State::Ok),
            Condition::SlotCount(node, comparison, count) => {
                let Some(myself) = view.myself(*node) else { return false };
                comparison.holds(myself.slot_count.into(), *count)
            }
            Condition::Knows(node, count) => {
                view.known_nodes(*node).is_some_and(|known| known as u64 == *count)
            }
            Condition::Sees(node, subject, status) => sees(view, *node, *subject, *status),
            Condition::Field(node, field, comparison, operand) => {
                let Some(info) = view.info(*node) else { return false };
                let operand_value = match operand {
                    Operand::Number(value) => *value,
                    Operand::Field(other) => number(&info, other),
                };
                comparison.holds(number(&info, field), operand_value)
            }
            Condition::Key(node, key, expected) => {
                let Some(KeyValue::String(actual)) = view.key(*node, key) else { return false };
                actual == expected.as_bytes()
            }

            Condition::Output(text) => self.output.contains(text.as_str()),
        }
    }

    /// Returns true if the condition of every active node holds, and there is at least one.
    fn holds_for_active_nodes<V: ClusterView + ?Sized>(
        &mut self,
        view: &V,
        per_node: &[(NodeNo, Condition)],
    ) -> bool {
        let mut has_active_node = false;
        for (node, condition) in per_node {
            if !is_active(self.plan, view, *node) {
                continue;
            }
            if !self.evaluate(view, condition) {
                return false;
            }
            has_active_node = true;
        }
        has_active_node
    }

    /// Returns true if all running members have the same slot map as the first one.
    fn slot_maps_agree<V: ClusterView + ?Sized>(&mut self, view: &V) -> bool {
        let first = self.plan.roster.members().find(|&node| is_active(self.plan, view, node));
        let Some(first) = first else { return false };
        if view.state_ok(first).is_none() {
            return false;
        }

        let expected = view.slot_ranges(first);
        self.holds_on_all(view, |node, _| view.slot_ranges(node) == expected)
    }

    /// Returns true if all running members assign `slot` to `owner`, where `None` means unassigned.
    fn all_see_owner<V: ClusterView + ?Sized>(
        &mut self,
        view: &V,
        slot: Slot,
        owner: Option<NodeNo>,
    ) -> bool {
        let Some(owner) = owner else {
            return self.holds_on_all(view, |node, _| view.owner(node, slot).is_none());
        };
        let id = view.id(owner);
        self.holds_on_all(view, |node, _| id.is_some() && view.owner(node, slot) == id)
    }

    /// Returns true if `holds` is true for every running cluster member, and there is at least one.
    /// The callback's second argument is true if the node's cluster state is `ok`.
    fn holds_on_all<V: ClusterView + ?Sized>(
        &mut self,
        view: &V,
        holds: impl Fn(NodeNo, bool) -> bool,
    ) -> bool {
        let is_counterexample = |node: NodeNo| {
            if !view.is_up(node) {
                return false;
            }
            let fails = match view.state_ok(node) {
                Some(is_ok) => !holds(node, is_ok),
                None => view.is_unresponsive(node),
            };
            fails && !was_removed(self.plan, view, node)
        };

        // The node that failed last time usually still does, which saves the scan.
        if is_counterexample(self.last_failed) {
            return false;
        }
        if let Some(node) = self.plan.roster.members().find(|&node| is_counterexample(node)) {
            self.last_failed = node;
            return false;
        }

        self.plan.roster.members().any(|node| view.is_up(node))
    }

    /// Describes the actual state for an error message, and adds a hint if one applies.
    pub(crate) fn found(&self, view: &dyn ClusterView) -> Observed {
        let hint = self.advice(view, self.condition);
        Observed { hint, ..Observed::found(&self.describe(view, self.condition)) }
    }

    /// Explains why a wait returned immediately. Adds a warning if the cluster looks healthy only
    /// because a failure has not been detected yet.
    pub(crate) fn already(&self, view: &dyn ClusterView) -> String {
        let is_about_health = match self.condition {
            Condition::Cluster(State::Ok) | Condition::State(_, State::Ok) => true,
            Condition::Every(each) => {
                each.iter().any(|(_, inner)| matches!(inner, Condition::State(_, State::Ok)))
            }
            _ => false,
        };

        if is_about_health && let Some(warning) = reasons::undetected(self.plan, view) {
            return format!("already true: {warning}");
        }
        "already true".to_owned()
    }

    /// Returns a running node that keeps a condition on the slot map false, because it has not
    /// joined the cluster that the others form.
    pub(crate) fn outsider(&self, view: &dyn ClusterView, condition: &Condition) -> Option<NodeNo> {
        if !matches!(
            condition,
            Condition::NodesAgree
                | Condition::SlotOwner(_, Some(_))
                | Condition::RangeOwner(_, _, Some(_))
        ) {
            return None;
        }

        let active: Vec<NodeNo> =
            self.plan.roster.members().filter(|&node| is_active(self.plan, view, node)).collect();
        if !active.iter().any(|&node| view.known_nodes(node) > Some(1)) {
            return None;
        }
        active.into_iter().find(|&node| view.known_nodes(node) == Some(1))
    }

    /// Returns a hint for a condition that does not hold.
    fn advice(&self, view: &dyn ClusterView, condition: &Condition) -> Option<String> {
        if let Some(node) = self.outsider(view, condition) {
            let name = self.plan.name(node);
            return Some(format!(
                "this condition includes {name}, which is running but has not joined the cluster"
            ));
        }

        match condition {
            Condition::Cluster(State::Ok) => {
                let node =
                    self.plan.roster.members().find(|&node| self.reports_fail(view, node))?;
                DownReason::of(self.plan, view, node)?.hint(self.plan, view)
            }
            Condition::State(node, State::Ok) if self.reports_fail(view, *node) => {
                DownReason::of(self.plan, view, *node)?.hint(self.plan, view)
            }
            Condition::Knows(node, _) | Condition::Sees(node, ..)
                if view.known_nodes(*node) == Some(1) =>
            {
                DownReason::Alone.hint(self.plan, view)
            }
            Condition::Sees(node, subject, PeerStatus::Pfail | PeerStatus::Fail)
                if node == subject =>
            {
                let name = self.plan.name(*node);
                Some(format!(
                    "a node never flags itself; `{name} is fail` checks only the other nodes"
                ))
            }
            Condition::State(node, State::Fail)
            | Condition::Sees(node, _, PeerStatus::Pfail | PeerStatus::Fail) => {
                // Waiting longer only helps if there is a failure left to detect.
                reasons::undetected(self.plan, view)?;
                reasons::detection_hint(view, *node)
            }
            Condition::Every(_) | Condition::Each(_) | Condition::All(_) => {
                self.first_false_part(view, condition).and_then(|inner| self.advice(view, inner))
            }
            _ => None,
        }
    }

    /// Narrows a false condition down to an elementary one that makes it false.
    pub(crate) fn obstacle(&self, view: &dyn ClusterView, condition: &Condition) -> Condition {
        if let Some(part) = self.first_false_part(view, condition) {
            return self.obstacle(view, part);
        }

        match condition {
            // A node that is down fails every condition on its state.
            Condition::Sees(node, ..)
            | Condition::State(node, _)
            | Condition::Knows(node, _)
            | Condition::SlotCount(node, ..)
            | Condition::Field(node, ..)
            | Condition::Key(node, ..)
                if !view.is_up(*node) =>
            {
                Condition::Running(*node, true)
            }
            Condition::RangeOwner(first, last, owner) => {
                match self.first_slot_not_owned_by(view, *first, *last, *owner) {
                    Some(slot) => Condition::SlotOwner(slot, *owner),
                    None => condition.clone(),
                }
            }
            Condition::Not(inner) => match parts(self.plan, view, inner).next() {
                // `not (not a and not b)` stands for `a or b`. Both are false, so explain `a`.
                Some(Condition::Not(alternative)) => self.obstacle(view, alternative),
                Some(part) => Condition::Not(Box::new(part.clone())),
                None => condition.clone(),
            },
            _ => condition.clone(),
        }
    }

    /// Returns the first slot of a range that some running member does not assign to `owner`.
    fn first_slot_not_owned_by(
        &self,
        view: &dyn ClusterView,
        first: Slot,
        last: Slot,
        owner: Option<NodeNo>,
    ) -> Option<Slot> {
        first.up_to(last).find(|&slot| {
            let is_owned = Condition::SlotOwner(slot, owner);
            !WatchedCondition::new(self.plan, &is_owned, self.output).holds(view)
        })
    }

    fn reports_fail(&self, view: &dyn ClusterView, node: NodeNo) -> bool {
        is_active(self.plan, view, node) && view.state_ok(node) == Some(false)
    }

    /// Returns the first subcondition that is false.
    fn first_false_part<'c>(
        &self,
        view: &dyn ClusterView,
        condition: &'c Condition,
    ) -> Option<&'c Condition> {
        parts(self.plan, view, condition)
            .find(|part| !WatchedCondition::new(self.plan, part, self.output).holds(view))
    }
}

/// Returns true if conditions on all nodes include this one.
fn is_active<V: ClusterView + ?Sized>(plan: &Plan, view: &V, node: NodeNo) -> bool {
    view.is_up(node) && !was_removed(plan, view, node)
}

/// Returns true if a node was reset and the cluster has forgotten it, as after `del-node`. Such a
/// node keeps running, but never learns the slot map again.
fn was_removed<V: ClusterView + ?Sized>(plan: &Plan, view: &V, node: NodeNo) -> bool {
    let is_blank = view.known_nodes(node) == Some(1)
        && view.myself(node).is_some_and(|myself| myself.slot_count == 0);
    if !is_blank {
        return false;
    }

    let mut others_form_cluster = false;
    for other in plan.roster.members().filter(|&other| other != node && view.is_up(other)) {
        let still_knows_node = entries_for(view, other, node).next().is_some();
        if still_knows_node {
            return false;
        }
        if view.known_nodes(other).is_some_and(|known| known > 1) {
            others_form_cluster = true;
        }
    }
    if !others_form_cluster {
        return false;
    }

    // A soft reset keeps the current epoch, which is 0 on a node that has yet to join.
    view.info(node).is_some_and(|info| info_field(&info, "cluster_current_epoch") != Some("0"))
}

/// Returns the subconditions of a compound condition. For `Every`, nodes that are not running are
/// skipped.
fn parts<'v, 'c: 'v>(
    plan: &'v Plan,
    view: &'v dyn ClusterView,
    condition: &'c Condition,
) -> Box<dyn Iterator<Item = &'c Condition> + 'v> {
    // The iterator is lazy, because `is_active` may have to query a real server.
    match condition {
        Condition::Every(per_node) => {
            let active = per_node.iter().filter(|(node, _)| is_active(plan, view, *node));
            Box::new(active.map(|(_, part)| part))
        }
        Condition::Each(per_node) => Box::new(per_node.iter().map(|(_, part)| part)),
        Condition::All(parts) => Box::new(parts.iter()),
        _ => Box::new(std::iter::empty()),
    }
}

/// Returns true if `subject` has the given status in the node table of `node`.
fn sees<V: ClusterView + ?Sized>(
    view: &V,
    node: NodeNo,
    subject: NodeNo,
    status: PeerStatus,
) -> bool {
    let has_node_table = view.state_ok(node).is_some();
    if !has_node_table {
        return false;
    }

    let is_match = |peer: PeerEntry| match status {
        // Any entry disproves `Unknown`, so the result is inverted below.
        PeerStatus::Unknown => true,
        PeerStatus::ReplicaOf(master) => {
            peer.flags.is_replica() && peer.master.is_some() && peer.master == view.id(master)
        }
        _ => has_status(&peer, status),
    };

    // Fast path: this code runs after every event, so try a lookup by ID before iterating.
    let is_found = match view.id(subject).and_then(|id| view.find(node, id)) {
        Some(peer) => is_match(peer),
        None => entries_for(view, node, subject).any(is_match),
    };
    if status == PeerStatus::Unknown { !is_found } else { is_found }
}

/// Returns the entries for `subject` in a node's table. Falls back to matching by address, because
/// a peer has a temporary ID during the handshake.
fn entries_for<V: ClusterView + ?Sized>(
    view: &V,
    node: NodeNo,
    subject: NodeNo,
) -> impl Iterator<Item = PeerEntry> {
    let by_id = view.id(subject).and_then(|id| view.find(node, id));
    let others = peers(view, node).take(if by_id.is_some() { 0 } else { usize::MAX });
    by_id.into_iter().chain(others.filter(move |peer| peer.address == Some(view.address(subject))))
}

/// Returns true if no two masters in a node's table have the same config epoch.
fn epochs_differ<V: ClusterView + ?Sized>(view: &V, node: NodeNo) -> bool {
    let masters = peers(view, node).filter(|peer| peer.flags.is_master());
    let mut epochs: Vec<u64> = masters.map(|peer| peer.config_epoch).collect();
    epochs.sort_unstable();
    epochs.windows(2).all(|pair| pair[0] != pair[1])
}

/// Returns a numeric CLUSTER INFO field. Redis omits message counters that are zero, so a missing
/// field is 0 (§10.1).
pub(super) fn number(info: &str, field: &Field) -> u64 {
    info_field(info, &field.0).and_then(|value| value.parse().ok()).unwrap_or(0)
}

fn has_status(&PeerEntry { flags, is_connected, .. }: &PeerEntry, status: PeerStatus) -> bool {
    match status {
        PeerStatus::Fail => flags.any(Flags::FAIL),
        PeerStatus::Pfail => flags.any(Flags::PFAIL),
        PeerStatus::Handshake => flags.any(Flags::HANDSHAKE),
        PeerStatus::Master => flags.is_master(),
        PeerStatus::Replica | PeerStatus::ReplicaOf(_) => flags.is_replica(),
        PeerStatus::Connected => is_connected,
        PeerStatus::Disconnected => !is_connected,
        PeerStatus::Ok => !flags.is_failing() && !flags.any(Flags::HANDSHAKE | Flags::NOADDR),
        PeerStatus::Unknown => false,
    }
}

pub(crate) fn status_word(status: ProcessStatus) -> &'static str {
    match status {
        ProcessStatus::Down => "stopped",
        ProcessStatus::Starting => "starting",
        ProcessStatus::Running => "running",
        ProcessStatus::Paused => "paused",
        ProcessStatus::Blocked => "busy",
        ProcessStatus::Crashing => "crashing",
    }
}
